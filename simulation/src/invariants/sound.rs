//! I-42: while both ends of a call are answered and neither holds the other, audio flows both ways, from the answer on
//! and after a takeover; and a held end knows that it is held.

use std::collections::BTreeMap;
use std::net::SocketAddr;

use machine::Instant;

use super::talk::{is_skipped, is_too_long};
use super::{Exception, Oracle};
use crate::fault::Effects;
use crate::plan::{Plan, is_caller};
use crate::talk::{Air, RtpReception};

const PASSES: &str = "I-42 sound passes both ways while nobody holds";
const HELD: &str = "I-42 who is held knows it";

type Span = (Instant, Instant);

/// Compares the RTP that each call's ends expected and received, at the end of the run.
pub fn judge(oracle: &Oracle, at: Instant, air: &Air, effects: &Effects, plan: &Plan) {
    let heard = air.heard();
    let mut calls: BTreeMap<u32, Vec<(SocketAddr, &RtpReception)>> = BTreeMap::new();
    for ((number, end), hearing) in &heard.ends {
        calls.entry(*number).or_default().push((*end, hearing));
    }
    for (number, ends) in calls {
        // A call that was redirected or tried twice may have several answered callees.
        if ends.iter().filter(|(end, _)| !is_caller(end.ip())).count() > 1 {
            effects.except(number, Exception::SeveralAnswers);
            continue;
        }
        let [(one, its), (other, theirs)] = ends[..] else {
            continue;
        };
        if effects.excuses(number, effects.harm_to(number)) {
            continue;
        }
        let spans = common(&spans(its, at), &spans(theirs, at));
        for (end, hearing) in [(one, its), (other, theirs)] {
            if is_skipped(plan, number, end, effects) {
                continue;
            }
            let silent = spans.iter().find_map(|span| {
                silence(hearing, *span, |gap| {
                    is_too_long(number, hearing, gap, effects, plan)
                })
            });
            if let Some((from, until)) = silent {
                let (from, ms) = (from.as_nanos() / 1_000_000, until.since(from).as_millis());
                let found =
                    format!("call #{number}: {end} hears nothing for {ms} ms from {from} ms on");
                oracle.found(at, PASSES, found);
            }
        }
        for (end, hearing, far) in [(one, its, theirs), (other, theirs, its)] {
            let mut held = unaware(&self::spans(hearing, at), &self::spans(far, at));
            let held = held.find(|span| is_too_long(number, hearing, *span, effects, plan));
            if let Some((from, until)) = held {
                let (from, ms) = (from.as_nanos() / 1_000_000, until.since(from).as_millis());
                let found = format!(
                    "call #{number}: {end} is held, and talks on for {ms} ms from {from} ms on"
                );
                oracle.found(at, HELD, found);
            }
        }
    }
}

/// The intervals in which an end expected RTP.
fn spans(hearing: &RtpReception, at: Instant) -> Vec<Span> {
    hearing
        .spans
        .iter()
        .copied()
        .chain(hearing.since.map(|since| (since, at)))
        .collect()
}

/// The intervals in which both ends expected RTP.
fn common(its: &[Span], theirs: &[Span]) -> Vec<Span> {
    let pairs = its
        .iter()
        .flat_map(|one| theirs.iter().map(move |other| (one, other)));
    let both = pairs.map(|(one, other)| (one.0.max(other.0), one.1.min(other.1)));
    both.filter(|(from, until)| from < until).collect()
}

/// The first silence within a span that is longer than any that is allowed.
fn silence(
    hearing: &RtpReception,
    (from, until): Span,
    is_too_long: impl Fn(Span) -> bool,
) -> Option<Span> {
    let heard = hearing
        .times
        .iter()
        .copied()
        .filter(|at| from < *at && *at < until);
    let times: Vec<Instant> = [from].into_iter().chain(heard).chain([until]).collect();
    let mut gaps = times.iter().copied().zip(times.iter().copied().skip(1));
    gaps.find(|gap| is_too_long(*gap))
}

/// The intervals in which an end expected RTP while the far end held it: between two spans of the far end.
fn unaware(its: &[Span], theirs: &[Span]) -> impl Iterator<Item = Span> + use<> {
    let holds = theirs
        .iter()
        .zip(theirs.iter().skip(1))
        .map(|(before, after)| (before.1, after.0));
    let holds: Vec<Span> = holds.collect();
    common(its, &holds).into_iter()
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::*;
    use crate::plan::Cut;

    fn at(ms: u64) -> Instant {
        Instant::ZERO + Duration::from_millis(ms)
    }

    fn span(from: u64, until: u64) -> Span {
        (at(from), at(until))
    }

    #[test]
    fn i42_a_silence_counts_from_the_answer_to_the_end_and_not_while_somebody_holds() {
        let mut plan = Plan::of(1, &Cut::default());
        plan.faults.clear();
        let mut hearing = RtpReception::every(Duration::from_secs(1));
        assert_eq!(
            silence(&hearing, span(0, 2_000), |gap| is_too_long(
                1,
                &hearing,
                gap,
                &Effects::default(),
                &plan
            )),
            None
        );
        assert_eq!(
            silence(&hearing, span(0, 9_000), |gap| is_too_long(
                1,
                &hearing,
                gap,
                &Effects::default(),
                &plan
            )),
            Some(span(0, 9_000)),
            "it never heard"
        );
        hearing.times = (1..9).map(|second| at(second * 1_000)).collect();
        assert_eq!(
            silence(&hearing, span(0, 9_000), |gap| is_too_long(
                1,
                &hearing,
                gap,
                &Effects::default(),
                &plan
            )),
            None
        );
        assert_eq!(
            silence(&hearing, span(0, 12_000), |gap| is_too_long(
                1,
                &hearing,
                gap,
                &Effects::default(),
                &plan
            )),
            Some(span(8_000, 12_000))
        );
        let (its, theirs) = ([span(0, 3_000), span(6_000, 9_000)], [span(100, 9_100)]);
        assert_eq!(
            common(&its, &theirs),
            [span(100, 3_000), span(6_000, 9_000)]
        );
    }

    #[test]
    fn i42_who_is_held_and_does_not_know_it_is_found() {
        let holds = [span(0, 3_000), span(9_000, 12_000)];
        let held = |its: &[Span]| unaware(its, &holds).collect::<Vec<_>>();
        assert_eq!(held(&[span(0, 12_000)]), [span(3_000, 9_000)]);
        assert_eq!(
            held(&[span(0, 3_050), span(9_010, 12_000)]),
            [span(3_000, 3_050)]
        );
    }
}
