//! Checks a finished conversation: its records with their prices and events, and the copies of its audio.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use machine::Instant;
use serde_json::Value;

use super::legs::Leg;
use super::{Context, Conversation, restrictions, steps};
use crate::checks::Clause;
use crate::checks::conversations::oracle::{
    CarrierLeg, CopyKind, Recording, judge_prices, millionths,
};
use crate::parties::tone::Detector;
use crate::parties::{Receiver, Recorder};
use crate::world::fault::{Exception, Kind};
use crate::world::plan::numbers::Number;
use crate::world::plan::script::Feature;

/// `records` and `files` are those of the whole world.
pub(in crate::checks::conversations) fn judge_records(
    conversation: &mut Conversation,
    cx: &Context<'_>,
    records: &[Value],
    files: &BTreeMap<String, Vec<[i16; 2]>>,
    recorder: &Recorder,
) {
    let names_conversation = |field: &Value| {
        field
            .as_str()
            .and_then(Number::find)
            .is_some_and(|number| number.conversation == conversation.script.id)
    };
    let is_named =
        |record: &Value| names_conversation(&record["from"]) || names_conversation(&record["to"]);
    // An emergency call that is transferred to a flow has the trunk's main number at both ends.
    let is_linked = |record: &Value| {
        records
            .iter()
            .any(|first| first["id"] == record["linked_id"] && is_named(first))
    };
    let records: Vec<&Value> = records
        .iter()
        .filter(|record| is_named(record) || is_linked(record))
        .collect();
    for record in &records {
        tracing::debug!(call = conversation.call_number(), %record);
    }
    if records.is_empty() && was_admitted_without_majority(conversation, cx) {
        conversation
            .verdict
            .violations
            .retain(|(_, clause, _)| clause.is_unconditional());
        conversation
            .verdict
            .exceptions
            .insert(Exception::EmergencyWithoutMajority);
        return;
    }
    let legs: Vec<CarrierLeg> = conversation
        .legs
        .iter()
        .filter_map(|leg| carrier_leg(conversation, cx, leg))
        .collect();
    judge_prices(&legs, &records, &mut conversation.verdict);
    judge_links(conversation, &records);
    steps::judge_steps(conversation, cx, &records);
    restrictions::judge_silent_failures(conversation, &records);
    for record in records
        .iter()
        .filter(|record| millionths(&record["amount"]) != 0)
    {
        if record["tenant"] != cx.hosts.name().as_str() {
            conversation.verdict.fail(
                Clause::Priced,
                format!("the tenant {} is charged", record["tenant"]),
            );
        }
    }

    judge_events_and_copies(conversation, cx, &records, files, recorder);
}

/// Checks the events in the conversation's own `records`, and the copies of its audio, whose loss an event may excuse.
fn judge_events_and_copies(
    conversation: &mut Conversation,
    cx: &Context<'_>,
    records: &[&Value],
    files: &BTreeMap<String, Vec<[i16; 2]>>,
    recorder: &Recorder,
) {
    let events: Vec<&str> = records
        .iter()
        .filter_map(|record| record["events"].as_array())
        .flatten()
        .filter_map(Value::as_str)
        .collect();
    let has_event = |name: &&str| events.iter().any(|event| event.starts_with(*name));
    for missing in conversation.events.iter().filter(|name| !has_event(name)) {
        conversation.verdict.fail(
            Clause::Events,
            format!("`{missing}` is missing: {events:?}"),
        );
    }

    let mut copies = live_copies(conversation, cx, records, recorder);
    let is_own_file = |name: &str| {
        records
            .iter()
            .filter_map(|record| record["id"].as_str())
            .any(|id| name.contains(id))
    };
    copies.extend(
        files
            .iter()
            .filter(|(name, _)| is_own_file(name))
            .map(|(_, frames)| read_file(frames)),
    );
    let is_disturbed = conversation.verdict.disturbed_at.is_some();
    let ended = conversation.ended(cx);
    let explain = |kind: CopyKind, missing: u32| {
        // The spools outlast an outage of the storage, and the loss of a node during it.
        let had_outage = kind != CopyKind::File
            && cx
                .conditions
                .had_outage(kind.service(), conversation.began, ended);
        let is_reported = kind.failure_events().iter().any(has_event);
        let is_siprec = kind == CopyKind::Siprec;
        let has_just_stalled = kind == CopyKind::Listener
            && Duration::from_millis(20) * missing <= STALL_FOUND_WITHIN
            && !cx.conditions.had_outage(
                kind.service(),
                conversation.began,
                ended - STALL_FOUND_WITHIN,
            );
        match (had_outage || is_siprec && is_disturbed, is_reported) {
            _ if is_siprec
                && cx
                    .conditions
                    .had_fault(&[Kind::Corruption], conversation.began, ended) =>
            {
                Ok(Exception::Storm)
            }
            (true, true) => Ok(Exception::ServiceOutage),
            (true, false) if has_just_stalled => Ok(Exception::ServiceOutage),
            (true, false) if had_outage => Err("after an outage that no event reports".to_owned()),
            _ => Err(format!("with the events {events:?}")),
        }
    };
    conversation.copies.judge(
        conversation.script.id,
        &copies,
        explain,
        &mut conversation.verdict,
    );
}

/// Whether a node may have carried an emergency call without a commit. Such a call ends with its node, and has no record.
fn was_admitted_without_majority(conversation: &Conversation, cx: &Context<'_>) -> bool {
    let answered = conversation.legs.first().and_then(|leg| leg.phone.answered);
    // Its node may die while the carrier still rings.
    let routed = conversation.legs.get(1).map(|leg| leg.phone.began);
    conversation.has(Feature::Emergency)
        && answered
            .or(routed)
            .is_some_and(|at| cx.effects.any_unavailable(conversation.began, at))
}

fn carrier_leg(conversation: &Conversation, cx: &Context<'_>, leg: &Leg) -> Option<CarrierLeg> {
    let phone = &leg.phone;
    // A caller may have missed its answer.
    if phone.answered.is_none() && !(phone.is_caller && leg.is_timing_disturbed) {
        return None;
    }
    let answered = phone.answered.unwrap_or(phone.began);
    let change = cx
        .operator
        .changes
        .iter()
        .find(|change| change.action == Feature::Reprice);
    Some(CarrierLeg {
        rate: leg.rate?,
        is_resold: cx.hosts.has(Feature::Resold),
        is_certain: phone.is_confirmed && (phone.is_caller || leg.was_connected),
        is_repriced: match change {
            _ if leg.is_timing_disturbed && change.is_some() => None,
            Some(change)
                if change
                    .confirmed
                    .is_some_and(|at| at + Duration::from_secs(1) < conversation.began) =>
            {
                Some(true)
            }
            Some(change) if change.requested <= answered + Duration::from_secs(1) => None,
            _ => Some(false),
        },
    })
}

/// I-62: the answered records of a conversation are linked to its first, unless a consultation was not joined.
fn judge_links(conversation: &mut Conversation, records: &[&Value]) {
    let is_root =
        |record: &&&Value| !record["answered_at"].is_null() && record["linked_id"].is_null();
    let steps = conversation
        .script
        .steps
        .iter()
        .filter(|step| step.action.is_transfer());
    let consultations = (1..).zip(steps).filter(|(route, step)| {
        matches!(step.action, Feature::Attended | Feature::HandOver)
            && !conversation.reached.contains(route)
    });
    for link in records
        .iter()
        .map(|record| &record["linked_id"])
        .filter(|link| !link.is_null())
    {
        if records.iter().all(|record| record["id"] != *link) {
            conversation.verdict.fail(
                Clause::TransferChannels,
                format!("a record is linked to {link}, which is not of this call"),
            );
        }
    }
    let roots = records.iter().filter(is_root).count();
    if roots > 1 + consultations.count() {
        conversation.verdict.fail(
            Clause::TransferChannels,
            format!("{roots} answered records have no link"),
        );
    }
}

/// The copies at recorders and listeners, which must have been closed. I-64.
fn live_copies(
    conversation: &mut Conversation,
    cx: &Context<'_>,
    records: &[&Value],
    recorder: &Recorder,
) -> Vec<Recording> {
    let mut copies = Vec::new();
    let mut calls = BTreeSet::new();
    let closed = conversation.ended(cx) + Duration::from_secs(4);
    let outage = |kind: CopyKind| {
        cx.conditions
            .had_outage(kind.service(), conversation.began, closed)
            .then_some(Exception::ServiceOutage)
    };
    let corruption = cx
        .conditions
        .had_fault(&[Kind::Corruption], conversation.began, closed)
        .then_some(Exception::Storm);
    for session in &recorder.sessions {
        // The metadata of an emergency call with its trunk's default caller ID names no conversation.
        let has_record = records.iter().any(|record| record["id"] == session.call);
        if !has_record && session.conversation != Some(conversation.script.id) {
            continue;
        }
        if session.is_acknowledged && !calls.insert(&session.call) {
            conversation.verdict.fail_unless(
                outage(CopyKind::Siprec).or(corruption),
                Clause::OneRecorder,
                format!("call {} has two dialogs", session.call),
            );
        }
        if session.is_acknowledged && !session.is_ended {
            let exception =
                outage(CopyKind::Siprec).or(conversation.exception(cx, conversation.began));
            conversation.verdict.fail_unless(
                exception,
                Clause::Released,
                "the recorder is not released".to_owned(),
            );
        }
        copies.push(copy_of(CopyKind::Siprec, &session.tracks));
    }
    for stream in &conversation.streams {
        if stream.peer.is_open() {
            conversation.verdict.fail_unless(
                outage(CopyKind::Listener),
                Clause::Released,
                "a stream is not closed".to_owned(),
            );
        }
        if !stream.is_bot() {
            copies.push(copy_of(CopyKind::Listener, &stream.tracks));
        }
    }
    copies
}

fn copy_of(kind: CopyKind, tracks: &[Receiver; 2]) -> Recording {
    let keys = tracks.iter().flat_map(|track| {
        track
            .digits
            .iter()
            .map(|(key, _)| key)
            .chain(&track.detector.keys)
    });
    Recording {
        kind,
        keys: keys.copied().collect(),
        tracks: tracks.each_ref().map(|track| track.detector.frames.clone()),
    }
}

fn read_file(frames: &[[i16; 2]]) -> Recording {
    let [left, right] = [0, 1].map(|channel| {
        let mut detector = Detector::default();
        detector.push(Instant::ZERO, frames.iter().map(|frame| frame[channel]));
        detector
    });
    Recording {
        kind: CopyKind::File,
        keys: [left.keys, right.keys].concat(),
        tracks: [left.frames, right.frames],
    }
}

/// A listener is pinged every 200 ms, and has 1 s to respond.
const STALL_FOUND_WITHIN: Duration = Duration::from_millis(1_200);
