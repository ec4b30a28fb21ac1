//! A call's SIP trace, collected from all nodes.

pub(crate) mod document;
mod legs;
mod tenant;

use std::collections::{BTreeMap, BTreeSet};

use ::trace::{Capture, Head, Line, MessageDirection, in_clear};
use axum::Extension;
use axum::extract::{Path, State};
use axum::http::{HeaderValue, header};
use axum::response::{IntoResponse, Json, Response};
use call::{CallId, NodeId};
use cluster::Role;
use machine::WallTime;
use node::{NodeHandle, TraceReply};
use serde::Deserialize;
use utoipa::ToSchema;

use self::tenant::{hide_far_sources, remove_carrier_legs, retain_own_calls};
use crate::access::{AccessScope, Client};
use crate::http::Query;
use crate::problem::Problem;
use crate::view::TenantView;

pub(crate) use document::Trace;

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
    Query(query): Query<TraceQuery>,
) -> Result<Response, Problem> {
    let is_capture = match query.format.as_deref() {
        None | Some("json") => false,
        Some("pcapng") => true,
        Some(other) => {
            return Err(Problem::parameter(
                "format",
                format!("format: json or pcapng, not {other}"),
            ));
        }
    };
    let with_audio = query.sound.unwrap_or_default();
    if with_audio && !is_capture {
        return Err(Problem::parameter(
            "sound",
            "audio is only available in a capture: add format=pcapng",
        ));
    }
    if with_audio {
        client.authorize((Role::Admin, AccessScope::Own))?;
    }
    let trace_replies = node.trace(&id).await;
    let mut all = traced_messages(&trace_replies);
    let mut received = BTreeSet::new();
    if let Some(view) = TenantView::of(&node, &client) {
        received = retain_own_calls(&node, &view, &mut all).await;
        remove_carrier_legs(&node, &view, &id, &mut all);
    }
    // Within one microsecond, a received message sorts before the messages that it caused.
    all.sort_by_key(|traced| {
        (
            traced.head.at_us,
            traced.head.direction != MessageDirection::In,
        )
    });
    if all.is_empty() {
        return Err(Problem::not_found(explain_no_messages(&id, &trace_replies)));
    }
    if !is_capture {
        return Ok(Json(document::build(&node, &all, &trace_replies)).into_response());
    }
    let file = if with_audio {
        let (calls, since_us) = calls_with_audio_access(&all, &received);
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
            .audit(&node, "heard", "call", &id, client.tenant.as_ref())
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

/// The calls of these messages whose audio may be given, and from which time. A tenant gets that of a call that it has
/// `received` only from its own answer on.
fn calls_with_audio_access(
    messages: &[TracedMessage<'_>],
    received: &BTreeSet<CallId>,
) -> (BTreeSet<CallId>, u64) {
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

/// A capture of the SIP messages, with the audio if there is any.
fn capture(node: &NodeHandle, all: &[TracedMessage<'_>], sound: &[TracedMessage<'_>]) -> Vec<u8> {
    let nodes: BTreeSet<NodeId> = all.iter().chain(sound).map(|traced| traced.node).collect();
    let names: Vec<String> = nodes.iter().map(|id| node_name(node, *id)).collect();
    let interfaces: BTreeMap<NodeId, u32> = nodes.into_iter().zip(0..).collect();
    let mut capture = Capture::new(names.iter().map(String::as_str));
    // Omit messages that were never sent.
    let messages = all
        .iter()
        .filter(|traced| traced.head.direction != MessageDirection::Unsent)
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
                format!("node {node} keeps messages since {}", rfc3339_us(*since))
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

fn node_name(node: &NodeHandle, id: NodeId) -> String {
    let name = node
        .cluster()
        .read(|state| state.node(id).map(|member| member.name.clone()));
    name.unwrap_or_else(|| format!("node-{id}"))
}

/// RFC 3339 with microseconds.
fn rfc3339_us(us: u64) -> String {
    let ms = WallTime(i64::try_from(us / 1_000).unwrap_or(i64::MAX)).to_rfc3339();
    format!("{}{:03}Z", ms.trim_end_matches('Z'), us % 1_000)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_time_has_its_microseconds() {
        assert_eq!(
            rfc3339_us(1_709_251_199_999_042),
            "2024-02-29T23:59:59.999042Z"
        );
    }
}
