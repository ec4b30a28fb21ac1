//! Checks a trunk's latest CDRs.

use cluster::CdrFilter;
use node::NodeHandle;
use trunk::Trunk;

use super::{Finding, Outcome, audio};
use crate::record::Record;
use crate::steps::CallOutcome;
use crate::view::{self, TenantView};

/// Checks the trunk's latest CDRs: whether calls arrived, and from which sides audio was received.
pub(super) fn findings(
    node: &NodeHandle,
    trunk: &Trunk,
    view: Option<&TenantView>,
) -> Vec<Finding> {
    let filter = CdrFilter {
        trunk: Some(trunk.name.to_string()),
        limit: Some(CALLS_MAX),
        ..CdrFilter::default()
    };
    let records = view::latest_records(node, filter, view);
    let Some(last) = records.last() else {
        let advice =
            "place a call to one of its numbers and one from it, then run this check again";
        return vec![Finding::new(
            "call",
            Outcome::Unknown,
            "there was no call yet".to_owned(),
            advice,
        )];
    };
    let answered = records.iter().rfind(|record| record.answered_at.is_some());
    let describe_call = |record: &Record| {
        let from = record.from.as_deref().unwrap_or_default();
        format!(
            "the call from {from} to {} at {}",
            record.to, record.started_at
        )
    };
    let mut findings = Vec::new();
    findings.push(match answered {
        Some(record) => Finding::new(
            "call",
            Outcome::Ok,
            format!("{} was answered", describe_call(record)),
            "",
        ),
        None => {
            let found = format!(
                "{} ended with {}: {}",
                describe_call(last),
                last.sip_status,
                last.reason
            );
            Finding::new(
                "call",
                Outcome::Failed,
                found,
                format!("`banyan trace {}` shows it", last.id),
            )
        }
    });
    if let Some((record, flow)) = records
        .iter()
        .rev()
        .find_map(|record| Some((record, flows(record).next()?)))
    {
        findings.push(Finding::new(
            "flow",
            Outcome::Ok,
            format!("{} reached flow {flow}", describe_call(record)),
            "",
        ));
    }
    if let Some(record) = answered {
        let finding = check_audio(record, &describe_call(record), ended_in_flow(node, record));
        // Audio that arrived, but damaged, has a finding of its own.
        if finding.result != Outcome::Ok || record.bad_audio.is_none() {
            findings.push(finding);
        }
    }
    findings.extend(audio::dropped_media(&records, describe_call));
    findings.extend(audio::findings(&trunk.name, &records, describe_call));
    for side in ["caller", "callee"] {
        let hidden = records
            .iter()
            .rfind(|record| record.has_event(&format!("private-address-from-{side}")));
        if let Some(record) = hidden {
            let found = format!(
                "the {side} named a private address in {}",
                describe_call(record)
            );
            let advice = "configure that device's public address, or switch off its SIP ALG; the node used the source address of its packets instead";
            findings.push(Finding::new("address", Outcome::Failed, found, advice));
        }
    }
    findings
}

/// The flows among the attempts of a call.
fn flows(record: &Record) -> impl Iterator<Item = &str> {
    let attempts = record.attempts.iter();
    attempts.filter_map(|attempt| attempt.target.strip_prefix("flow:"))
}

/// Whether an answered call had no SIP callee at its end. It reads the whole CDR, since a tenant's view lacks the flows of
/// other tenants.
fn ended_in_flow(node: &NodeHandle, shown: &Record) -> bool {
    let filter = CdrFilter {
        after: Some(shown.seq.saturating_sub(1)),
        limit: Some(1),
        ..CdrFilter::default()
    };
    let whole = view::latest_records(node, filter, None);
    CallOutcome::parse(&whole.first().unwrap_or(shown).outcome) != Some(CallOutcome::Answered)
}

/// Whether the relay received RTP from both sides of an answered call.
fn check_audio(record: &Record, call: &str, ended_in_flow: bool) -> Finding {
    let has_event = |side: &str| record.has_event(&format!("no-audio-from-{side}"));
    let advice = "open the firewall there as described below, and check `media.nat`";
    let failed = |side: &str| {
        Finding::new(
            "sound",
            Outcome::Failed,
            format!("no audio from the {side} in {call}"),
            advice,
        )
    };
    match [record.packets_a, record.packets_b] {
        _ if has_event("caller") => failed("caller"),
        _ if has_event("callee") && !ended_in_flow => failed("callee"),
        [None, None] => {
            let found = format!(
                "no packets were counted in {call}: its media may have gone from end to end"
            );
            Finding::new(
                "sound",
                Outcome::Todo,
                found,
                "ask both sides of a call whether they hear each other",
            )
        }
        [None | Some(0), None | Some(0)] => Finding::new(
            "sound",
            Outcome::Unknown,
            format!("no audio at all in {call}"),
            "let a test call last longer",
        ),
        [None | Some(0), _] => failed("caller"),
        [Some(caller), _] if ended_in_flow => Finding::new(
            "sound",
            Outcome::Ok,
            format!("{caller} RTP packets came from the caller in {call}"),
            "",
        ),
        [_, None | Some(0)] => failed("callee"),
        [Some(caller), Some(callee)] => {
            let found =
                format!("both sides sent audio in {call}: {caller} and {callee} RTP packets");
            Finding::new("sound", Outcome::Ok, found, "")
        }
    }
}

const CALLS_MAX: usize = 200;
