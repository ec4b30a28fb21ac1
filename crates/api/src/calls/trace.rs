//! A call's SIP trace, collected from all nodes.

use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;

use ::trace::{Capture, Head, Line, MessageDirection, in_clear};
use axum::Extension;
use axum::extract::{Path, State};
use axum::http::{HeaderValue, header};
use axum::response::{IntoResponse, Json, Response};
use call::{CallId, NodeId, Side};
use cluster::Role;
use machine::WallTime;
use node::{NodeHandle, TraceReply};
use serde::{Deserialize, Serialize};
use trunk::Word;
use utoipa::ToSchema;

use crate::access::{Client, Reach};
use crate::http::Query;
use crate::problem::Problem;
use crate::view::{OwnLegs, TenantView};

/// Query parameters of a trace.
#[derive(Debug, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub(crate) struct TraceQuery {
    /// json or pcapng
    format: Option<String>,
    /// Include the audio in a capture
    sound: Option<bool>,
}

/// A message, and the node that recorded it.
struct TracedMessage<'a> {
    node: NodeId,
    head: Head,
    message: &'a [u8],
}

/// GET /v1/trace/{id}.
pub(crate) async fn trace(
    State(node): State<NodeHandle>,
    Extension(client): Extension<Client>,
    Path(id): Path<String>,
    Query(view): Query<TraceQuery>,
) -> Result<Response, Problem> {
    let is_capture = match view.format.as_deref() {
        None | Some("json") => false,
        Some("pcapng") => true,
        Some(other) => {
            return Err(Problem::parameter(
                "format",
                format!("format: json or pcapng, not {other}"),
            ));
        }
    };
    let with_audio = view.sound.unwrap_or_default();
    if with_audio && !is_capture {
        return Err(Problem::parameter(
            "sound",
            "audio is only available in a capture: add format=pcapng",
        ));
    }
    if with_audio {
        client.may((Role::Admin, Reach::Own))?;
    }
    let trace_replies = node.trace(&id).await;
    let mut all = traced_messages(&trace_replies);
    let mut received = BTreeSet::new();
    if let Some(view) = TenantView::of(&node, &client) {
        received = keep_own(&node, &view, &mut all).await;
        keep_own_legs(&node, &view, &id, &mut all);
    }
    // Within one microsecond, a received message sorts before the messages that it caused.
    all.sort_by_key(|traced| (traced.head.at_us, traced.head.way != MessageDirection::In));
    if all.is_empty() {
        return Err(Problem::not_found(explain_no_messages(&id, &trace_replies)));
    }
    if !is_capture {
        return Ok(Json(document(&node, &all, &trace_replies)).into_response());
    }
    let file = if with_audio {
        let (calls, since_us) = audible(&all, &received);
        let sound = node.sound(&calls).await;
        let mut packets = traced_messages(&sound);
        packets.retain(|packet| packet.head.at_us >= since_us);
        if client.tenant.is_some() {
            hide_far_sources(&all, &mut packets);
        }
        if packets.is_empty() {
            return Err(Problem::not_found(explain_no_audio(&id, &sound)));
        }
        tracing::info!(
            call = id,
            packets = packets.len(),
            "the audio of a call was downloaded"
        );
        client
            .note(&node, "heard", "call", &id, client.tenant.as_ref())
            .await;
        capture(&node, &all, &packets)
    } else {
        capture(&node, &all, &[])
    };
    let kind = HeaderValue::from_static("application/x-pcapng");
    let name = HeaderValue::from_static("attachment; filename=\"trace.pcapng\"");
    Ok((
        [
            (header::CONTENT_TYPE, kind),
            (header::CONTENT_DISPOSITION, name),
        ],
        file,
    )
        .into_response())
}

/// All that nodes have kept, except for internal messages: those only lead the search to the other call of a transfer.
fn traced_messages(trace_replies: &BTreeMap<NodeId, TraceReply>) -> Vec<TracedMessage<'_>> {
    let mut all = Vec::new();
    for (node, trace_reply) in trace_replies {
        if let TraceReply::Kept(found, _) = trace_reply {
            all.extend(
                found
                    .messages()
                    .filter(|(head, _)| head.remote != call::Flow::INTERNAL)
                    .map(|(head, message)| TracedMessage {
                        node: *node,
                        head,
                        message,
                    }),
            );
        }
    }
    all
}

/// Keeps only one tenant's legs. Peers choose Call-IDs, so one that several tenants' calls used is hidden from all.
/// Returns the calls that it has received from other owners.
async fn keep_own(
    node: &NodeHandle,
    view: &TenantView,
    all: &mut Vec<TracedMessage<'_>>,
) -> BTreeSet<CallId> {
    let lines: Vec<Line> = all.iter().map(|traced| Line::of(traced.message)).collect();
    let mut dialogs: BTreeMap<String, BTreeSet<CallId>> = BTreeMap::new();
    for line in &lines {
        let named = line.call.into_iter().chain(line.leg.map(|(call, _)| call));
        dialogs
            .entry(line.call_id.clone())
            .or_default()
            .extend(named.map(CallId::original));
    }
    let calls: BTreeSet<CallId> = dialogs.values().flatten().copied().collect();
    // While a call is set up, only its record knows both legs.
    node.cluster().read(|state| {
        for call in calls.iter().filter_map(|call| state.live_call(*call)) {
            dialogs
                .entry(call.call_id().to_owned())
                .or_default()
                .insert(call.id());
        }
    });
    let view = view.clone();
    let reader = node.clone();
    // Ended calls are looked up in the CDR files.
    let own = crate::http::blocking::run(move || {
        let legs = |call| Some((call, OwnLegs::of(&view, &reader, call)?));
        calls
            .into_iter()
            .take(CALLS_MAX)
            .filter_map(legs)
            .collect::<BTreeMap<CallId, OwnLegs>>()
    });
    let own = own.await.unwrap_or_default();
    let mut opened: BTreeSet<(&str, Vec<u8>)> = BTreeSet::new();
    for (traced, line) in all.iter().zip(&lines) {
        if traced.head.way != MessageDirection::In
            && line.status.is_none()
            && let Ok(message) = sip::Message::parse(traced.message, sip::Framing::Datagram)
            && let Ok(Some(tag)) = message.from_tag()
        {
            opened.insert((&line.call_id, tag.to_vec()));
        }
    }
    let is_own_leg = |call: &CallId, call_id: &str| match own.get(call) {
        Some(OwnLegs::All) => true,
        Some(OwnLegs::Some { caller, tags }) => {
            caller.as_deref() == Some(call_id)
                || tags
                    .iter()
                    .any(|tag| opened.contains(&(call_id, tag.to_vec())))
        }
        None => false,
    };
    let mut lines = lines.iter();
    all.retain(|_| {
        let Some(line) = lines.next() else {
            return false;
        };
        let calls = dialogs.get(&line.call_id);
        calls.is_some_and(|calls| {
            !calls.is_empty() && calls.iter().all(|call| is_own_leg(call, &line.call_id))
        })
    });
    own.into_iter()
        .filter(|(_, legs)| matches!(legs, OwnLegs::Some { caller: None, .. }))
        .map(|(call, _)| call)
        .collect()
}

/// The calls of these messages whose audio may be given, and from which time. A tenant gets that of a call that it has
/// `received` only from its own answer on.
fn audible(messages: &[TracedMessage<'_>], received: &BTreeSet<CallId>) -> (BTreeSet<CallId>, u64) {
    let mut calls = BTreeSet::new();
    let mut since_us = 0;
    for traced in messages {
        let line = Line::of(traced.message);
        let Some(call) = line.call.map(CallId::original) else {
            continue;
        };
        let is_answer = line.method == "INVITE"
            && line
                .status
                .is_some_and(|(status, _)| (200..300).contains(&status));
        if !received.contains(&call) {
            calls.insert(call);
        } else if is_answer && calls.insert(call) {
            since_us = traced.head.at_us;
        }
    }
    (calls, since_us)
}

/// Removes the source of the packets that came to a port which none of these messages of ours has offered.
fn hide_far_sources(messages: &[TracedMessage<'_>], packets: &mut [TracedMessage<'_>]) {
    let mut offered = BTreeSet::new();
    for traced in messages
        .iter()
        .filter(|traced| traced.head.way == MessageDirection::Out)
    {
        let text = String::from_utf8_lossy(traced.message);
        let media = text.lines().filter_map(|line| line.strip_prefix("m="));
        offered.extend(media.filter_map(|line| line.split(' ').nth(1)?.parse::<u16>().ok()));
    }
    for packet in packets {
        // RTCP has the odd port above that of RTP.
        if !offered.contains(&(packet.head.local.port() & !1)) {
            let unspecified = if packet.head.remote.is_ipv4() {
                IpAddr::from([0; 4])
            } else {
                IpAddr::from([0u16; 8])
            };
            packet.head.remote.set_ip(unspecified);
        }
    }
}

/// Leaves the legs of a tenant's calls that are not a carrier's, of those calls that they alone show to be asked for by `id`.
fn keep_own_legs(node: &NodeHandle, view: &TenantView, id: &str, all: &mut Vec<TracedMessage<'_>>) {
    all.sort_by_key(|traced| (traced.head.at_us, traced.head.way != MessageDirection::In));
    let lines: Vec<Line> = all.iter().map(|traced| Line::of(traced.message)).collect();
    let legs = legs(node, all, &lines);
    let hidden: BTreeSet<&str> = all
        .iter()
        .zip(&lines)
        .filter(|(traced, _)| {
            let remote = traced.head.remote;
            match view.gateway_at(remote.ip(), remote.port()) {
                Some(is_own) => !is_own,
                None => {
                    traced.head.way != MessageDirection::In && has_withheld_number(traced.message)
                }
            }
        })
        .map(|(_, line)| line.call_id.as_str())
        .collect();
    let call_of = |line: &Line| {
        if hidden.contains(line.call_id.as_str()) {
            return None;
        }
        legs.get(&line.call_id).map(|leg| &leg.call)
    };
    let is_asked = |line: &&Line| {
        let is_named = line.call_id == id || call_of(line).is_some_and(|call| call == id);
        is_named
            || [&line.from, &line.to]
                .iter()
                .any(|number| cluster::is_same_number(number, id))
    };
    let is_id = |line: &Line| {
        line.call_id == id
            || line.call.is_some_and(|call| {
                CallId::from_hex(id.as_bytes()).is_some_and(|asked| asked.original() == call)
            })
    };
    let by_id = lines.iter().any(is_id);
    let asked: BTreeSet<&String> = lines
        .iter()
        .filter(|line| by_id || is_asked(line))
        .filter_map(call_of)
        .collect();
    let mut lines = lines.iter();
    all.retain(|_| {
        lines
            .next()
            .and_then(call_of)
            .is_some_and(|call| asked.contains(call))
    });
}

/// Whether a message of ours has a withheld number. Only carriers are sent that, wherever a redirect has led.
fn has_withheld_number(message: &[u8]) -> bool {
    let Ok(message) = sip::Message::parse(message, sip::Framing::Datagram) else {
        return false;
    };
    let names = [sip::Name::PAssertedIdentity, sip::Name::RemotePartyId];
    message.get(sip::Name::Privacy).is_some()
        && names.iter().any(|name| message.get(*name).is_some())
}

/// A capture of the SIP messages, with the audio if there is any.
fn capture(node: &NodeHandle, all: &[TracedMessage<'_>], sound: &[TracedMessage<'_>]) -> Vec<u8> {
    let nodes: BTreeSet<NodeId> = all.iter().chain(sound).map(|traced| traced.node).collect();
    let names: Vec<String> = nodes.iter().map(|id| name_of(node, *id)).collect();
    let interfaces: BTreeMap<NodeId, u32> = nodes.into_iter().zip(0..).collect();
    let mut capture = Capture::new(names.iter().map(String::as_str));
    // Omit messages that were never sent.
    let messages = all
        .iter()
        .filter(|traced| traced.head.way != MessageDirection::Unsent)
        .map(|traced| (traced, !sound.is_empty()));
    let mut packets: Vec<_> = messages
        .chain(sound.iter().map(|traced| (traced, false)))
        .collect();
    packets.sort_by_key(|(traced, _)| traced.head.at_us);
    for (traced, is_with_audio) in packets {
        let clear = is_with_audio.then(|| in_clear(traced.message)).flatten();
        let interface = interfaces.get(&traced.node).copied().unwrap_or_default();
        capture.push(
            interface,
            &traced.head,
            clear.as_deref().unwrap_or(traced.message),
        );
    }
    capture.end()
}

/// Explains why there is no audio, and what to do about it.
fn explain_no_audio(id: &str, sound: &BTreeMap<NodeId, TraceReply>) -> String {
    if sound
        .values()
        .any(|trace_reply| matches!(trace_reply, TraceReply::Kept(..)))
    {
        return format!(
            "no audio of the call {id} is kept: it had none, or later calls have overwritten it"
        );
    }
    "no node keeps the audio of calls: set `sound_bytes` in [trace] of the node files, before the call"
        .to_owned()
}

/// Why there is nothing to show, and what to do about it.
fn explain_no_messages(id: &str, trace_replies: &BTreeMap<NodeId, TraceReply>) -> String {
    if trace_replies
        .values()
        .all(|reply| *reply == TraceReply::Off)
    {
        return "no node keeps SIP messages: set `bytes` in [trace] of the node files".to_owned();
    }
    let each = trace_replies
        .iter()
        .map(|(node, trace_reply)| match trace_reply {
            TraceReply::Kept(_, Some(since)) => {
                format!("node {node} keeps messages since {}", time(*since))
            }
            TraceReply::Kept(_, None) => format!("node {node} has seen no call yet"),
            TraceReply::Off => format!("node {node} keeps none ([trace] bytes = 0)"),
            TraceReply::Silent => format!("node {node} does not answer"),
        });
    format!(
        "no message of a call {id} is kept: {}",
        each.collect::<Vec<_>>().join(", ")
    )
}

/// The SIP trace of one or more calls.
#[derive(Debug, Serialize, ToSchema)]
pub(crate) struct Trace {
    calls: Vec<TraceCall>,
    nodes: Vec<TraceNode>,
    messages: Vec<TraceMessage>,
}

/// A call summary: caller, callee, and the final response to the caller.
#[derive(Debug, Serialize, ToSchema)]
pub(crate) struct TraceCall {
    id: String,
    at: String,
    source: String,
    from: String,
    to: String,
    status: Option<u16>,
    reason: Option<String>,
}

/// The state of one node's trace.
#[derive(Debug, Serialize, ToSchema)]
pub(crate) struct TraceNode {
    node: u64,
    name: String,
    /// kept, off or silent
    state: &'static str,
    since: Option<String>,
    /// Whether there was more
    cut: bool,
}

/// A SIP message. Passwords, keys and typed digits are masked.
#[derive(Debug, Serialize, ToSchema)]
pub(crate) struct TraceMessage {
    call: Option<String>,
    at: String,
    after_us: u64,
    node: u64,
    direction: &'static str,
    /// Whether it left
    sent: bool,
    transport: &'static str,
    source: String,
    destination: String,
    leg: &'static str,
    call_id: String,
    method: String,
    status: Option<u16>,
    phrase: Option<String>,
    cseq: Option<u32>,
    sdp: bool,
    reason: Option<String>,
    message: String,
}

fn document(
    node: &NodeHandle,
    all: &[TracedMessage<'_>],
    trace_replies: &BTreeMap<NodeId, TraceReply>,
) -> Trace {
    let lines: Vec<Line> = all.iter().map(|traced| Line::of(traced.message)).collect();
    let legs = legs(node, all, &lines);
    let began = all
        .first()
        .map(|traced| traced.head.at_us)
        .unwrap_or_default();
    let messages = all.iter().zip(&lines).map(|(traced, line)| {
        let (source, destination) = traced.head.ends();
        let leg = legs.get(&line.call_id);
        TraceMessage {
            call: leg.map(|leg| leg.call.clone()),
            at: time(traced.head.at_us),
            after_us: traced.head.at_us - began,
            node: traced.node.0,
            direction: if traced.head.way == MessageDirection::In {
                "in"
            } else {
                "out"
            },
            sent: traced.head.way != MessageDirection::Unsent,
            transport: traced.head.transport.word(),
            source: source.to_string(),
            destination: destination.to_string(),
            leg: if leg.is_some_and(|leg| leg.side == Side::Egress) {
                "egress"
            } else {
                "ingress"
            },
            call_id: line.call_id.clone(),
            method: line.method.clone(),
            status: line.status.as_ref().map(|(status, _)| *status),
            phrase: line.status.as_ref().map(|(_, phrase)| phrase.clone()),
            cseq: line.cseq,
            sdp: line.has_sdp,
            reason: line.reason.clone(),
            message: String::from_utf8_lossy(traced.message).into_owned(),
        }
    });
    let nodes = trace_replies.iter().map(|(id, trace_reply)| {
        let (state, since, cut) = match trace_reply {
            TraceReply::Kept(found, since) => ("kept", since.map(time), found.is_cut),
            TraceReply::Off => ("off", None, false),
            TraceReply::Silent => ("silent", None, false),
        };
        TraceNode {
            node: id.0,
            name: name_of(node, *id),
            state,
            since,
            cut,
        }
    });
    Trace {
        calls: calls(node, all, &lines, &legs),
        nodes: nodes.collect(),
        messages: messages.collect(),
    }
}

/// Each call in short.
fn calls(
    node: &NodeHandle,
    all: &[TracedMessage<'_>],
    lines: &[Line],
    legs: &BTreeMap<String, Leg>,
) -> Vec<TraceCall> {
    let mut calls: Vec<TraceCall> = Vec::new();
    for (traced, line) in all.iter().zip(lines) {
        let Some(leg) = legs.get(&line.call_id) else {
            continue;
        };
        if !calls.iter().any(|call| call.id == leg.call) {
            let (source, _) = traced.head.ends();
            calls.push(TraceCall {
                id: leg.call.clone(),
                at: time(traced.head.at_us),
                source: source.to_string(),
                from: line.from.clone(),
                to: line.to.clone(),
                status: None,
                reason: Some(unanswered(node, &traced.head)),
            });
        }
        let Some(call) = calls.iter_mut().find(|call| call.id == leg.call) else {
            continue;
        };
        if traced.head.way == MessageDirection::Out && call.status.is_none() {
            call.reason = None;
        }
        let final_status = line
            .status
            .as_ref()
            .filter(|(status, _)| *status >= 200 && line.method == "INVITE");
        if leg.side == Side::Ingress
            && let Some((status, phrase)) = final_status
        {
            call.status = Some(*status);
            call.reason = Some(line.reason.as_ref().unwrap_or(phrase).clone());
        }
    }
    calls
}

/// The likely reason why a request got no response.
fn unanswered(node: &NodeHandle, head: &Head) -> String {
    let resources = node.cluster().read(|state| state.resources().clone());
    let from = head.remote;
    let transport = head.transport;
    if resources.is_known(from, transport, head.local.port()) {
        return format!(
            "not answered: it is malformed, or its source is banned for wrong passwords; `banyan get refused {}` says which",
            from.ip()
        );
    }
    format!(
        "not answered: no trunk and no gateway admits {} over {transport}",
        from.ip()
    )
}

/// The leg that a Call-ID belongs to.
struct Leg {
    side: Side,
    /// The id of its call, or the Call-ID where it never became one.
    call: String,
}

/// The leg of each Call-ID, taken from our tags. Without a tag, a leg whose first message was received is the caller's.
fn legs(node: &NodeHandle, all: &[TracedMessage<'_>], lines: &[Line]) -> BTreeMap<String, Leg> {
    let mut legs: BTreeMap<String, Leg> = BTreeMap::new();
    for (traced, line) in all.iter().zip(lines) {
        let side = if traced.head.way == MessageDirection::In {
            Side::Ingress
        } else {
            Side::Egress
        };
        let leg = legs.entry(line.call_id.clone()).or_insert_with(|| Leg {
            side,
            call: line.call_id.clone(),
        });
        if let Some((call, side)) = line.leg {
            *leg = Leg {
                side,
                call: call.to_string(),
            };
        }
    }
    // While a call is set up, only its record knows both legs.
    let calls: BTreeSet<CallId> = lines.iter().filter_map(|line| line.call).collect();
    for call in calls {
        let caller = node
            .cluster()
            .read(|state| state.live_call(call).map(|live| live.call_id().to_owned()));
        if let Some(leg) = caller.and_then(|caller| legs.get_mut(&caller)) {
            leg.call = call.to_string();
        }
    }
    legs
}

fn name_of(node: &NodeHandle, id: NodeId) -> String {
    let name = node
        .cluster()
        .read(|state| state.node(id).map(|member| member.name.clone()));
    name.unwrap_or_else(|| format!("node-{id}"))
}

/// RFC 3339 with microseconds.
fn time(us: u64) -> String {
    let ms = WallTime(i64::try_from(us / 1_000).unwrap_or(i64::MAX)).to_rfc3339();
    format!("{}{:03}Z", ms.trim_end_matches('Z'), us % 1_000)
}

/// So many calls of a number are looked at.
const CALLS_MAX: usize = 200;

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_time_has_its_microseconds() {
        assert_eq!(time(1_709_251_199_999_042), "2024-02-29T23:59:59.999042Z");
    }
}
