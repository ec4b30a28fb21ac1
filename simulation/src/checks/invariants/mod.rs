//! The invariants, one per file. Each sees every datagram as it is sent and inspects all live nodes every few
//! milliseconds; the first violation of each is kept.

mod acks;
mod all;
mod availability;
mod billing;
mod bindings;
mod call_outcomes;
mod cdr_files;
mod cdrs;
mod claimants;
mod commit_before_send;
mod committed_entries;
mod credentials;
mod dead_links;
pub(crate) mod deadlines;
mod decks;
mod digests;
mod down_targets;
mod drained_nodes;
mod durability;
pub(crate) mod durations;
mod election;
mod emergencies;
mod equal_states;
mod failing_hooks;
mod final_responses;
mod fixed_homes;
mod flows;
mod full_ports;
mod grace_period;
mod hops;
mod interfaces;
mod keep_floating;
mod leaders;
mod leases;
pub(crate) mod legs;
mod limits;
mod lost_messages;
pub mod media;
mod minority;
mod monotonic;
mod nat_rebinding;
mod offers;
pub(crate) mod one_sided_calls;
mod open_dialogs;
mod outages;
mod owners;
mod paid_legs;
mod prepaid_credit;
mod queues;
mod rates;
mod redirects;
mod refusals;
mod registrants;
pub(crate) mod restored_calls;
mod restored_states;
mod second_rings;
mod senders;
mod sequence;
mod shard_handover;
mod shards;
mod slots;
mod spread;
mod stalled_shards;
mod takeovers;
mod tenant_limit;
mod topology_hiding;
pub mod two_way_audio;
mod unknown_sources;
mod unleased_proposals;
mod versions;
mod windows;
mod witnesses;

use std::collections::BTreeMap;
use std::net::{IpAddr, SocketAddr};
use std::sync::Arc;

use call::{CallRecord, Phase, Side};
use cluster::{CdrFilter, LiveCall, State};
use env::Clock as _;
use machine::Instant;
use node::NodeHandle;

use crate::world::World;
use crate::world::links::Links;
use crate::world::members::Members;
use crate::world::network::Hop;
use crate::world::plan::{device_name, is_peer};
use crate::world::process::Process;
use crate::world::sip_text::{SipText, header, number_in};

pub use all::Checks;
pub use call_outcomes::{JudgedCalls, judge};
pub use decks::deck;
pub(crate) use lost_messages::note_shed_transfer;

/// A message as it is sent.
#[derive(Clone, Copy)]
pub struct Sent<'a> {
    /// The send time.
    pub at: Instant,
    /// The sender.
    pub process: &'a Process,
    /// The source address.
    pub from: SocketAddr,
    /// The destination address.
    pub to: SocketAddr,
    /// The connection's serial; `None` for a datagram.
    pub connection: Option<u64>,
    /// The payload.
    pub bytes: &'a [u8],
    /// The parsed payload, if it is SIP.
    pub message: Option<SipText<'a>>,
    /// The nodes, as they were at the last inspection.
    pub nodes: &'a [NodeHandle],
}

impl Sent<'_> {
    /// The handle of a node. It has none until it has started, although it may already send.
    pub(crate) fn node(&self, id: u64) -> Option<&NodeHandle> {
        self.nodes.iter().find(|node| node.cluster().node().0 == id)
    }

    /// Whether the home of a call belongs to a node without a handle, for which the sender relays.
    pub(crate) fn is_for_starting_node(&self, record: &CallRecord) -> bool {
        let holder =
            |node: &NodeHandle| node.cluster().read(|state| state.home(record.home)?.holder);
        self.node(self.process.node())
            .and_then(holder)
            .is_some_and(|holder| self.node(holder.0).is_none())
    }

    /// Whether it belongs to a conversation's call to 112.
    pub(crate) fn is_of_emergency_conversation(&self) -> bool {
        ["From", "To"]
            .into_iter()
            .filter_map(|name| header(self.bytes, name))
            .any(|value| value.contains("sip:112@"))
    }

    /// Whether it is from or for a party of a conversation.
    pub(crate) fn is_of_conversation(&self) -> bool {
        crate::checks::conversations::is_party(Hop {
            from: self.from,
            to: self.to,
            connection: self.connection,
        })
    }
}

/// A snapshot of the world between two steps.
#[derive(Clone, Copy)]
pub struct View<'a> {
    /// The time of the snapshot.
    pub at: Instant,
    /// The nodes that are up.
    pub nodes: &'a [NodeHandle],
    /// Those of them whose replica has changed since the last inspection.
    pub changed: &'a [NodeHandle],
    /// The ids of those that are up or starting, and not halted.
    pub up: &'a [u64],
    /// The status messages of the nodes that are starting.
    pub waiting: &'a [(u64, String)],
    /// Their links.
    pub links: &'a Links,
}

impl<'a> View<'a> {
    /// Shows the present state of a world to `check`.
    pub(crate) fn with<T>(
        world: &World,
        members: &Members,
        check: impl FnOnce(&View<'_>) -> T,
    ) -> T {
        let nodes = members.alive();
        check(&View {
            at: world.clock.now(),
            nodes: &nodes,
            changed: &nodes,
            up: &members.up(),
            waiting: &members.waiting(),
            links: &world.links,
        })
    }

    /// The node that has applied most.
    fn newest(&self) -> Option<&'a NodeHandle> {
        let nodes = self.nodes.iter();
        nodes.max_by_key(|node| node.cluster().applied())
    }
}

/// A condition that must always hold.
pub trait Invariant: Send {
    /// Checks a datagram as it is sent. Returns the violation, if any.
    fn sent(&mut self, sent: &Sent<'_>) -> Option<String> {
        let _ = sent;
        None
    }
    /// Checks the live nodes between two steps. Returns the violation, if any.
    fn inspect(&mut self, view: &View<'_>) -> Option<String> {
        let _ = view;
        None
    }
    /// Checks the final, quiet state. Returns the violation, if any.
    fn end(&mut self, view: &View<'_>) -> Option<String> {
        self.inspect(view)
    }
}

/// The call number of a record, unless it is a call of a conversation.
pub(crate) fn number_of(record: &CallRecord) -> Option<u32> {
    number_in(record.admit.facts.to.as_bytes())
        .filter(|number| crate::world::plan::numbers::conversation_of(*number).is_none())
}

/// The call number of any record. One of a transfer may have it only as its caller.
fn call_number(record: &CallRecord) -> Option<u32> {
    let facts = &record.admit.facts;
    number_in(facts.to.as_bytes()).or_else(|| number_in(facts.from.as_bytes()))
}

/// The side of a record whose present leg has this Call-ID.
fn leg_of(record: &CallRecord, call_id: &str) -> Option<Side> {
    match &record.phase {
        Phase::Ringing { .. } => (record.admit.facts.call_id == call_id).then_some(Side::Ingress),
        Phase::Answered { confirm, .. } => Side::BOTH
            .into_iter()
            .find(|side| *confirm.leg(*side).dialog.call_id == *call_id),
    }
}

/// Whether no callee has answered a record yet.
fn is_dialling(record: &CallRecord) -> bool {
    matches!(record.phase, Phase::Ringing { .. }) || record.is_in_flow()
}

/// Whether a host makes or takes calls. Recorders and portability servers do neither.
fn is_party(address: IpAddr) -> bool {
    let is_other = |name: &str| matches!(name, "Recorder" | "Portability");
    is_peer(address) || device_name(address).is_some_and(|name| !is_other(&name))
}

/// Shows a check a request of call #1 that node 1 sends to this port of the first callee.
#[cfg(test)]
fn check_request(check: &mut dyn Invariant, method: &str, port: u16, body: &str) -> Option<String> {
    let text = format!(
        "{method} sip:+31300000001@x SIP/2.0\r\nVia: SIP/2.0/UDP x;branch=z9hG4bK1\r\nFrom: <sip:a@x>;tag=1\r\n\
         To: <sip:+31300000001@x>\r\nCall-ID: a\r\nCSeq: 1 {method}\r\n\r\n{body}"
    );
    check.sent(&Sent {
        at: Instant::ZERO,
        process: &Process::new(1, 1),
        from: ([10, 0, 0, 1], 5060).into(),
        to: ([10, 0, 2, 1], port).into(),
        connection: None,
        bytes: text.as_bytes(),
        message: SipText::read(text.as_bytes()),
        nodes: &[],
    })
}

/// The call number of a live call.
pub(crate) fn live_number(call: LiveCall<'_>) -> Option<u32> {
    number_in(call.numbers()[1].as_bytes())
}

/// A call's record in a replica of the main group.
pub(crate) fn record_of(state: &State, number: u32) -> Option<&Arc<CallRecord>> {
    state
        .calls()
        .find(|record| number_of(record) == Some(number))
}

/// The records of a node's own calls that its shards keep.
pub(crate) fn in_shards(node: &NodeHandle) -> Vec<Arc<CallRecord>> {
    let shards = node.cluster().shards();
    let incarnation = node.cluster().booted().incarnation;
    let mut own = Vec::new();
    shards.read(|_, _, state| {
        own.extend(
            state
                .calls()
                .filter(|record| record.id.incarnation() == incarnation)
                .cloned(),
        )
    });
    own.retain(|record| {
        shards
            .record(record.id)
            .is_some_and(|current| Arc::ptr_eq(record, &current))
    });
    own
}

/// A node's records: its own in shards, the frozen ones that it has taken over, and those in the main group.
pub(crate) fn records(node: &NodeHandle) -> Vec<Arc<CallRecord>> {
    let mut records = in_shards(node);
    let cluster = node.cluster();
    let held = cluster.read(|state| state.held(cluster.node()));
    for held in held
        .into_iter()
        .filter(|record| cluster.shards().has_read_frozen_calls(record.home))
    {
        let mut all = cluster.shards().records(held.home);
        cluster.read(|state| {
            all.retain(|record| record.epoch < held.epoch && state.summary(record.id).is_some())
        });
        records.extend(all);
    }
    node.cluster()
        .read(|state| records.extend(state.calls().cloned()));
    records
}

/// The CDRs on a node's disk that no check has seen, by number. A lagging replica may create and drop one at once.
pub(crate) fn unseen_cdrs(
    node: &NodeHandle,
    is_seen: impl Fn(u64) -> bool,
) -> Vec<(u64, serde_json::Value)> {
    if (1..=node.cluster().read(State::cdrs_made)).all(&is_seen) {
        return Vec::new();
    }
    let written = node
        .cluster()
        .cdrs(&CdrFilter::default())
        .unwrap_or_default()
        .into_iter();
    written
        .filter_map(|cdr| Some((cdr["seq"].as_u64().filter(|seq| !is_seen(*seq))?, cdr)))
        .collect()
}

/// Each replica's applied index at the last check. A replica that applies several entries at once hides the states
/// between them, such as a limit that was lowered and raised again.
#[derive(Debug, Default)]
pub(crate) struct AppliedIndexes(BTreeMap<u64, u64>);

impl AppliedIndexes {
    /// Whether a replica has advanced by more entries than one check can follow.
    pub(crate) fn has_skipped(&mut self, node: u64, applied: u64) -> bool {
        let before = self.0.insert(node, applied).unwrap_or(0);
        applied.saturating_sub(before) > 2
    }
}
