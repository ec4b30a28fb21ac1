//! I-42: while both ends of a call are answered and neither holds the other, audio flows both ways, from the answer on
//! and after a takeover; and a held end knows that it is held.

use std::collections::BTreeMap;
use std::net::SocketAddr;

use machine::Instant;

use super::media::{gap_violation, is_skipped, is_too_long};
use crate::checks::Clause;
use crate::checks::oracle::Oracle;
use crate::parties::rtp::{RtpNetwork, RtpReception};
use crate::world::fault::Effects;
use crate::world::plan::Plan;

type Span = (Instant, Instant);

/// Compares the RTP that each call's ends expected and received, at the end of the run.
pub fn judge(
    oracle: &Oracle,
    at: Instant,
    rtp_network: &RtpNetwork,
    effects: &Effects,
    plan: &Plan,
) {
    let received = rtp_network.received();
    let mut calls: BTreeMap<u32, Vec<(SocketAddr, &RtpReception)>> = BTreeMap::new();
    for ((number, end), reception) in &received.ends {
        calls.entry(*number).or_default().push((*end, reception));
    }
    for (number, ends) in calls {
        // Where an abandoned callee has answered too, I-41 and the check after recovery apply.
        let [(one, ours), (other, theirs)] = ends[..] else {
            continue;
        };
        let spans = common(&spans(ours, at), &spans(theirs, at));
        for (end, reception) in [(one, ours), (other, theirs)] {
            if is_skipped(plan, number, end, effects) {
                continue;
            }
            let silent = spans.iter().find_map(|span| {
                silence(reception, *span, |gap| {
                    is_too_long(number, reception, gap, effects, plan)
                })
            });
            if let Some(gap) = silent {
                oracle.report(gap_violation(
                    at,
                    Clause::TwoWayAudio,
                    (number, end),
                    gap,
                    plan,
                ));
            }
        }
        for (end, reception, far) in [(one, ours, theirs), (other, theirs, ours)] {
            let mut held = unaware(&self::spans(reception, at), &self::spans(far, at));
            let held = held.find(|span| is_too_long(number, reception, *span, effects, plan));
            if let Some((from, until)) = held {
                let ms = until.since(from).as_millis();
                let from = from.as_nanos() / 1_000_000;
                let found = format!(
                    "call #{number}: {end} is held, and talks on for {ms} ms from {from} ms on"
                );
                oracle.found(at, Clause::HoldNotified, found);
            }
        }
    }
}

/// The intervals in which an end expected RTP.
fn spans(reception: &RtpReception, at: Instant) -> Vec<Span> {
    reception
        .spans
        .iter()
        .copied()
        .chain(reception.since.map(|since| (since, at)))
        .collect()
}

/// The intervals in which both ends expected RTP.
fn common(ours: &[Span], theirs: &[Span]) -> Vec<Span> {
    let pairs = ours
        .iter()
        .flat_map(|one| theirs.iter().map(move |other| (one, other)));
    let both = pairs.map(|(one, other)| (one.0.max(other.0), one.1.min(other.1)));
    both.filter(|(from, until)| from < until).collect()
}

/// The first silence within a span that is longer than any that is allowed.
fn silence(
    reception: &RtpReception,
    (from, until): Span,
    is_too_long: impl Fn(Span) -> bool,
) -> Option<Span> {
    let received = reception
        .times
        .iter()
        .copied()
        .filter(|at| from < *at && *at < until);
    let times: Vec<Instant> = [from].into_iter().chain(received).chain([until]).collect();
    let mut gaps = times.iter().copied().zip(times.iter().copied().skip(1));
    gaps.find(|gap| is_too_long(*gap))
}

/// The intervals in which an end expected RTP while the far end held it: between two spans of the far end.
fn unaware(ours: &[Span], theirs: &[Span]) -> impl Iterator<Item = Span> + use<> {
    let holds = theirs
        .iter()
        .zip(theirs.iter().skip(1))
        .map(|(before, after)| (before.1, after.0));
    let holds: Vec<Span> = holds.collect();
    common(ours, &holds).into_iter()
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::*;
    use crate::world::plan::Cut;

    fn at(ms: u64) -> Instant {
        Instant::ZERO + Duration::from_millis(ms)
    }

    fn span(from: u64, until: u64) -> Span {
        (at(from), at(until))
    }

    #[test]
    fn i42_silence_counts_from_the_answer_to_the_end_except_on_hold() {
        let mut plan = Plan::of(1, &Cut::default());
        plan.faults.clear();
        let mut reception = RtpReception::every(Duration::from_secs(1));
        let until = |reception: &RtpReception, ms| {
            let is_long = |gap| is_too_long(1, reception, gap, &Effects::default(), &plan);
            silence(reception, span(0, ms), is_long)
        };
        assert_eq!(until(&reception, 2_000), None);
        assert_eq!(until(&reception, 9_000), Some(span(0, 9_000)), "no RTP");
        reception.times = (1..9).map(|second| at(second * 1_000)).collect();
        assert_eq!(until(&reception, 9_000), None);
        assert_eq!(until(&reception, 12_000), Some(span(8_000, 12_000)));
        let ours = [span(0, 3_000), span(6_000, 9_000)];
        let theirs = [span(100, 9_100)];
        assert_eq!(
            common(&ours, &theirs),
            [span(100, 3_000), span(6_000, 9_000)]
        );
    }

    #[test]
    fn i42_a_held_party_that_was_not_notified_is_found() {
        let holds = [span(0, 3_000), span(9_000, 12_000)];
        let held = |ours: &[Span]| unaware(ours, &holds).collect::<Vec<_>>();
        assert_eq!(held(&[span(0, 12_000)]), [span(3_000, 9_000)]);
        assert_eq!(
            held(&[span(0, 3_050), span(9_010, 12_000)]),
            [span(3_000, 3_050)]
        );
    }
}
