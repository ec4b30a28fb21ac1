//! Reports a trunk's calls whose audio was bad, and from which side.

use super::{Finding, Outcome};
use crate::record::Record;

/// One side of a call, as a CDR names it.
type Side = &'static str;

const CALLER: Side = "caller";
const CALLEE: Side = "callee";

/// A finding for the trunk's own side and one for the far side, where they have calls with bad audio. `records` has the
/// newest last, and `describe` names a call.
pub(super) fn findings(
    trunk: &str,
    records: &[Record],
    describe: impl Fn(&Record) -> String,
) -> Vec<Finding> {
    let answered: Vec<&Record> = records
        .iter()
        .filter(|record| record.answered_at.is_some())
        .collect();
    let mut findings = Vec::new();
    for is_own in [true, false] {
        let bad: Vec<(&Record, Side)> = answered
            .iter()
            .filter_map(|record| Some((*record, bad_side(record, is_own)?)))
            .collect();
        let Some(&(last, side)) = bad.last() else {
            continue;
        };
        let (source, cause) = if is_own {
            (
                "this trunk's PBX",
                "the line between the PBX and the cluster is the cause: check its load, and give RTP priority",
            )
        } else {
            (
                "the far side",
                "the cause is beyond the cluster, at the carrier or the other party",
            )
        };
        let found = format!(
            "{} of the last {} answered calls had bad audio from {source}; {} in {}",
            bad.len(),
            answered.len(),
            figures(last, side),
            describe(last)
        );
        // An occasional bad call in the past does not mean that the trunk is broken.
        let is_current = answered.last().is_some_and(|newest| newest.id == last.id);
        let is_frequent = bad.len() * 100 >= answered.len() * FREQUENT_PERCENT;
        let outcome = if is_current || is_frequent {
            Outcome::Failed
        } else {
            Outcome::Todo
        };
        let advice =
            format!("{cause}; `banyan get cdrs --trunk {trunk} --bad-audio` lists the calls");
        findings.push(Finding::new("sound", outcome, found, advice));
    }
    findings
}

/// A finding for the last call in which media was dropped at the caller's port, and one for the callee's.
pub(super) fn dropped_media(
    records: &[Record],
    describe: impl Fn(&Record) -> String,
) -> Vec<Finding> {
    let newest = records.iter().rfind(|record| record.answered_at.is_some());
    let mut findings = Vec::new();
    for side in [CALLER, CALLEE] {
        let Some(record) = records
            .iter()
            .rfind(|record| !dropped_sources(record, side).is_empty())
        else {
            continue;
        };
        // Beside the peer's own audio, it was probably not the peer's.
        let has_audio = match side {
            CALLER => record.packets_a > Some(0),
            _ => record.packets_b > Some(0),
        };
        let outcome = if newest.is_some_and(|newest| newest.seq == record.seq) && !has_audio {
            Outcome::Failed
        } else {
            Outcome::Todo
        };
        let found = format!(
            "media from {} was dropped at the {side}'s port in {}",
            dropped_sources(record, side).join(" and "),
            describe(record)
        );
        let advice = format!(
            "if that address is the {side}'s, the provider adds it to `media.latch_networks` of the {side}'s trunk or gateway"
        );
        findings.push(Finding::new("sound", outcome, found, advice));
    }
    findings
}

/// The sources of the media that was dropped at one side's port. A tenant's record lacks the addresses.
fn dropped_sources<'a>(record: &'a Record, side: &str) -> Vec<&'a str> {
    let name = format!("media-dropped-from-{side}");
    let events = record.events.iter();
    events
        .filter_map(|event| event.strip_prefix(name.as_str()))
        .map(|detail| detail.strip_prefix(':').unwrap_or("a third address"))
        .collect()
}

/// The side of a call that is the trunk's own, or one that is not, if its audio was bad. A forwarded call has two far sides.
fn bad_side(record: &Record, is_own: bool) -> Option<Side> {
    let own = match record.direction.as_str() {
        "out" => Some(CALLER),
        "in" => Some(CALLEE),
        _ => None,
    };
    let bad = record.bad_audio.as_deref()?;
    let is_bad = |side: Side| bad == side || bad == "both";
    [CALLER, CALLEE]
        .into_iter()
        .find(|side| is_bad(*side) && (own == Some(*side)) == is_own)
}

fn figures(record: &Record, side: Side) -> String {
    let was_silent = record.has_event(&format!("no-audio-from-{side}"));
    let figures = match side {
        CALLER => (record.loss_percent_a, record.jitter_ms_a),
        _ => (record.loss_percent_b, record.jitter_ms_b),
    };
    match figures {
        (Some(loss), Some(jitter)) if !was_silent => {
            format!("{loss:.1} % loss and {jitter:.1} ms jitter")
        }
        _ => "no audio".to_owned(),
    }
}

const FREQUENT_PERCENT: usize = 10;
