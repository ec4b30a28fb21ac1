//! Reports a trunk's calls whose audio was bad, and from which side.

use serde_json::Value;

use super::{Finding, Outcome};

/// One side of a call, with the suffix of its fields in a CDR.
type Side = (&'static str, &'static str);

const CALLER: Side = ("caller", "a");
const CALLEE: Side = ("callee", "b");

/// A finding for the trunk's own side and one for the far side, where they have calls with bad audio. `records` has the
/// newest last, and `describe` names a call.
pub(super) fn findings(
    trunk: &str,
    records: &[Value],
    describe: impl Fn(&Value) -> String,
) -> Vec<Finding> {
    let answered: Vec<&Value> = records
        .iter()
        .filter(|record| !record["answered_at"].is_null())
        .collect();
    let mut findings = Vec::new();
    for is_own in [true, false] {
        let bad: Vec<(&Value, Side)> = answered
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
        let is_current = answered
            .last()
            .is_some_and(|newest| newest["id"] == last["id"]);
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
    records: &[Value],
    describe: impl Fn(&Value) -> String,
) -> Vec<Finding> {
    let newest = records
        .iter()
        .rfind(|record| !record["answered_at"].is_null());
    let mut findings = Vec::new();
    for (side, suffix) in [CALLER, CALLEE] {
        let Some(record) = records
            .iter()
            .rfind(|record| !dropped_sources(record, side).is_empty())
        else {
            continue;
        };
        // Beside the peer's own audio, it was probably not the peer's.
        let has_audio = record[format!("packets_{suffix}")].as_u64() > Some(0);
        let outcome = if newest == Some(record) && !has_audio {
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
fn dropped_sources<'a>(record: &'a Value, side: &str) -> Vec<&'a str> {
    let name = format!("media-dropped-from-{side}");
    let events = record["events"].as_array().into_iter().flatten();
    events
        .filter_map(|event| event.as_str()?.strip_prefix(name.as_str()))
        .map(|detail| detail.strip_prefix(':').unwrap_or("a third address"))
        .collect()
}

/// The side of a call that is the trunk's own, or one that is not, if its audio was bad. A forwarded call has two far sides.
fn bad_side(record: &Value, is_own: bool) -> Option<Side> {
    let own = match record["direction"].as_str() {
        Some("out") => Some(CALLER),
        Some("in") => Some(CALLEE),
        _ => None,
    };
    let is_bad = |side: Side| record["bad_audio"] == side.0 || record["bad_audio"] == "both";
    [CALLER, CALLEE]
        .into_iter()
        .find(|side| is_bad(*side) && (own == Some(*side)) == is_own)
}

fn figures(record: &Value, (name, suffix): Side) -> String {
    let events = record["events"].as_array();
    let was_silent =
        events.is_some_and(|events| events.contains(&format!("no-audio-from-{name}").into()));
    let figure = |field: &str| record[format!("{field}_{suffix}")].as_f64();
    match (figure("loss_percent"), figure("jitter_ms")) {
        (Some(loss), Some(jitter)) if !was_silent => {
            format!("{loss:.1} % loss and {jitter:.1} ms jitter")
        }
        _ => "no audio".to_owned(),
    }
}

const FREQUENT_PERCENT: usize = 10;
