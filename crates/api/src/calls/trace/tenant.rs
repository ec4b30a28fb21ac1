//! Limits a trace and its audio to what one tenant may see.

use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;

use ::trace::{Line, MessageDirection};
use call::CallId;
use node::NodeHandle;

use super::TracedMessage;
use super::legs::legs;
use crate::http::blocking;
use crate::view::{OwnLegs, TenantView};

/// Keeps only one tenant's legs. Peers choose Call-IDs, so one that several tenants' calls used is hidden from all.
/// Returns the calls that it has received from other owners.
pub(super) async fn retain_own_calls(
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
    let own = blocking::run(move || {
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
        if traced.head.direction != MessageDirection::In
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

/// Removes the legs to carriers, and then the calls whose remaining legs do not match `id`.
pub(super) fn remove_carrier_legs(
    node: &NodeHandle,
    view: &TenantView,
    id: &str,
    all: &mut Vec<TracedMessage<'_>>,
) {
    all.sort_by_key(|traced| {
        (
            traced.head.at_us,
            traced.head.direction != MessageDirection::In,
        )
    });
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
                    traced.head.direction != MessageDirection::In
                        && has_withheld_number(traced.message)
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

/// Removes the source of the packets that came to a port which none of these messages of ours has offered.
pub(super) fn hide_far_sources(messages: &[TracedMessage<'_>], packets: &mut [TracedMessage<'_>]) {
    let mut offered = BTreeSet::new();
    for traced in messages
        .iter()
        .filter(|traced| traced.head.direction == MessageDirection::Out)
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

/// The maximum number of calls that are examined for one number.
const CALLS_MAX: usize = 200;
