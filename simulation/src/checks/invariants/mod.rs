//! The invariants, one per file. Each sees every datagram as it is sent and inspects all live nodes every few
//! milliseconds; the first violation of each is kept.

mod acks;
mod availability;
mod billing;
mod bindings;
mod call_outcomes;
mod cdr_files;
mod cdrs;
mod claimants;
mod commit_before_leg;
mod commit_before_send;
mod committed_entries;
mod credentials;
mod dead_links;
mod decks;
mod digests;
mod down_targets;
mod drained_nodes;
mod durability;
pub mod durations;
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
mod limits;
mod lost_messages;
pub mod media;
mod minority;
mod monotonic;
mod nat_rebinding;
mod offers;
pub mod one_sided_calls;
mod open_dialogs;
mod outages;
mod paid_legs;
mod prepaid_credit;
mod queues;
mod rates;
mod redirects;
mod refusals;
mod registrants;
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
use std::time::Duration;

use call::CallRecord;
use cluster::{CdrFilter, LiveCall, State};
use machine::Instant;
use node::NodeHandle;

use crate::parties::accounts::AccountParties;
use crate::world::World;
use crate::world::fault::Kind;
use crate::world::links::Links;
use crate::world::network::Hop;
use crate::world::plan::{self, Plan, accounts};
use crate::world::process::Process;
use crate::world::sip_text::{SipText, header, number_in};

pub use acks::Acknowledged;
pub use availability::NodesAreAvailable;
pub use billing::NoNegativeBill;
pub use bindings::BindingReplicated;
pub use cdrs::OneCdrPerCall;
pub use claimants::OneClaimant;
pub use commit_before_send::CommitBeforeSend;
pub use committed_entries::NothingLost;
pub use credentials::NoLeak;
pub use decks::deck;
pub use digests::EqualDigests;
pub use down_targets::LiveFirst;
pub use drained_nodes::DrainedIsEmpty;
pub use durability::Durable;
pub use emergencies::EmergencyCallsPass;
pub use equal_states::EqualStates;
pub use final_responses::OneFinal;
pub use flows::NewFlow;
pub use hops::RightNextHop;
pub use interfaces::OneInterface;
pub use keep_floating::ExceptKept;
pub use leaders::OneLeader;
pub use leases::NoLongLease;
pub use limits::Limits;
pub(crate) use lost_messages::note_shed_transfer;
pub use minority::SilentMinority;
pub use monotonic::Monotonic;
pub use offers::OneOffer;
pub use prepaid_credit::WithinCredit;
pub use shard_handover::CallsAwaited;
pub use stalled_shards::NoShardStall;
pub use topology_hiding::TopologyHidden;
pub use unleased_proposals::NoProposalWithoutLease;

pub use call_outcomes::{JudgedCalls, judge};
pub use cdr_files::CdrsWritten;
pub use fixed_homes::Rehomed;
pub use redirects::Redirected;
pub use refusals::NoFalseRefusal;
pub use registrants::{CorruptionCheck, OneRegistrant, Registered};
pub use senders::OneSender;
pub use sequence::Sequence;
pub use shards::{EqualShards, WithinGrant};
pub use slots::Slots;
pub use unknown_sources::UnknownSourcesIgnored;
pub use versions::VersionSupported;
pub use windows::CountedOnce;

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

/// A condition that must always hold.
pub trait Invariant: Send {
    /// Its number and statement, as reports show them.
    fn clause(&self) -> &'static str;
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

/// The invariants checked at every step of a run of this plan. Leases last half of `detect`.
pub fn all(plan: &Plan, detect: Duration, world: &World) -> Vec<Box<dyn Invariant>> {
    let effects = &world.effects;
    let homes: Vec<IpAddr> = (0..plan.homes).map(plan::home).collect();
    let minority = SilentMinority::new(homes.clone(), detect / 2, effects.clone());
    let keeps = plan.keeps_floating().is_some();
    let commit_before_send = CommitBeforeSend::new(effects.clone(), plan.variety).keeping(keeps);
    let mut all = channel_invariants();
    all.extend(attempt_invariants(plan, world));
    all.extend::<[Box<dyn Invariant>; _]>([
        Box::new(CountedOnce::new(plan)),
        Box::new(NoFalseRefusal::new(effects.clone())),
        Box::new(full_ports::FullPortRange::new(plan, effects.clone())),
        Box::new(ExceptKept::new(
            plan,
            world,
            |_| true,
            OneSender::new(homes.clone(), plan.has_hooks()),
        )),
        Box::new(OneClaimant),
        Box::new(NoLongLease::new(detect / 2)),
        Box::new(ExceptKept::new(plan, world, |_| true, minority)),
        Box::new(ExceptKept::new(
            plan,
            world,
            keep_floating::is_ok_to_bye,
            commit_before_send,
        )),
        Box::new(Sequence::new(effects.clone(), keeps)),
        // Before the checks that need to know of adoptions.
        Box::new(Rehomed::new(plan, effects.clone())),
        Box::new(OneFinal::new(effects.clone(), plan.variety)),
        Box::new(Acknowledged::new(&plan.faults, effects.clone())),
        Box::new(OneOffer::new(effects.clone())),
        Box::new(OneCdrPerCall::new(effects.clone())),
        Box::new(NoNegativeBill),
        Box::new(NewFlow::new(effects.clone())),
        Box::new(CdrsWritten),
        Box::new(spread::OneSipAddress::new(plan, effects.clone())),
        Box::new(EqualStates),
        Box::new(NothingLost::default()),
        Box::new(NodesAreAvailable::default()),
        Box::new(EqualDigests::default()),
        Box::new(Monotonic::default()),
        Box::new(DrainedIsEmpty::default()),
        Box::new(OneLeader::default()),
        Box::new(Durable::new(plan)),
        Box::new(VersionSupported),
        Box::new(takeovers::TrueHistory::new(plan, detect)),
        Box::new(LiveFirst::default()),
        Box::new(EmergencyCallsPass::new(plan.variety)),
        Box::new(TopologyHidden::new(effects.clone())),
    ]);
    if let Some(prepaid) = plan.prepaid() {
        all.push(Box::new(WithinCredit::new(prepaid, plan.variety)));
    }
    if let Some(check) = election::LeaderIsElected::new(plan) {
        all.push(Box::new(check));
    }
    if plan.witness {
        all.push(Box::new(witnesses::OnlyVotes::new(plan)));
    }
    all.extend(open_dialogs::check(plan, world));
    all.extend(keep_floating::checks(plan, world));
    if let Some(check) = dead_links::LeavesDeadLink::new(plan, world.wire.clone()) {
        all.push(Box::new(check));
    }
    match failing_hooks::LeavesFailingHook::new(plan, world.guards.clone()) {
        Some(check) => all.push(Box::new(check)),
        // With hooks the cloud decides where packets go, and a former holder keeps the address while it relays.
        None => all.push(Box::new(OneInterface::new(world.guards.clone()))),
    }
    if let Some(check) = outages::OutageCounts::new(plan) {
        all.push(Box::new(check));
    }
    all.extend(limit_invariants(plan, world));
    if plan.variety.decks {
        all.push(Box::new(decks::DeckIsWhole));
    }
    if !plan.old
        && plan
            .faults
            .iter()
            .any(|fault| fault.kind == Kind::NatRebinding)
    {
        all.push(Box::new(nat_rebinding::FollowsRebinding::default()));
    }
    if plan.shard_size > 0 {
        all.push(Box::new(WithinGrant::default()));
        all.push(Box::new(EqualShards::new(plan)));
        all.push(Box::new(NoShardStall::new(plan)));
        all.push(Box::new(NoProposalWithoutLease::default()));
        all.push(Box::new(CallsAwaited::default()));
    }
    // Peers without manners receive at their source address, so next hops need no check.
    if !plan.variety.manners.is_empty() {
        all.push(Box::new(RightNextHop::new(effects.clone())));
    }
    all.push(Box::new(Redirected::new(plan, effects.clone())));
    all
}

/// The invariants about the channels that calls hold and wait for.
fn channel_invariants() -> Vec<Box<dyn Invariant>> {
    vec![
        Box::new(Limits::default()),
        Box::new(Slots::default()),
        Box::new(queues::InOrder::default()),
    ]
}

/// The invariants about the limits that only some plans have.
fn limit_invariants(plan: &Plan, world: &World) -> Vec<Box<dyn Invariant>> {
    let effects = &world.effects;
    let mut all: Vec<Box<dyn Invariant>> = Vec::new();
    if plan.limits != crate::world::plan::limits::Limits::default() {
        all.push(Box::new(rates::Rates::new(plan, effects.clone())));
    }
    if plan.limits.tenant_channels.is_some() {
        all.push(Box::new(tenant_limit::TenantLimit));
        all.push(Box::new(NoFalseRefusal::for_tenant(effects.clone())));
    }
    if plan.limits.paid_legs.is_some()
        || plan.tenants.iter().any(|tenant| tenant.paid_legs.is_some())
    {
        all.push(Box::new(paid_legs::PaidLegs));
    }
    all
}

/// The observer of lost messages, and I-9 for the legs of calls with parties of their own.
fn attempt_invariants(plan: &Plan, world: &World) -> Vec<Box<dyn Invariant>> {
    let legs = commit_before_leg::CommitBeforeLeg::new(world.effects.clone());
    vec![
        Box::new(lost_messages::LostMessages::new(
            plan,
            world.effects.clone(),
        )),
        Box::new(ExceptKept::new(
            plan,
            world,
            keep_floating::is_ok_to_bye,
            legs,
        )),
    ]
}

/// The additional invariants of a world with accounts.
pub fn of_accounts(
    plan: &Plan,
    settled: &AccountParties,
    world: &World,
) -> Vec<Box<dyn Invariant>> {
    let AccountParties {
        accounts,
        registrar,
        desk,
    } = settled;
    let effects = world.effects.clone();
    let corruption_check = CorruptionCheck(Box::new(move || {
        effects.counts().contains_key(&Kind::Corruption)
    }));
    let from = accounts::settled(plan, accounts);
    let mut all: Vec<Box<dyn Invariant>> = vec![
        Box::new(OneRegistrant::default()),
        Box::new(Registered::new(
            registrar.clone(),
            *accounts,
            from,
            corruption_check,
        )),
        Box::new(NoLeak::new(plan, accounts)),
        Box::new(UnknownSourcesIgnored),
    ];
    all.extend(
        desk.iter()
            .map(|desk| Box::new(BindingReplicated::new(desk.clone())) as Box<dyn Invariant>),
    );
    all
}
