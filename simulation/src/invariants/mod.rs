//! The invariants, one per file. Each sees every datagram as it is sent and inspects all live nodes every few
//! milliseconds; the first violation of each is kept.

mod acknowledged;
mod availability;
mod awaited;
mod billing;
mod bindings;
mod cdrs;
mod claimants;
mod credentials;
mod dead_links;
mod decks;
mod digests;
mod down_targets;
mod drained;
mod durable;
mod early;
mod early_legs;
mod elected;
mod emergencies;
mod equal_states;
mod exceptions;
mod finals;
mod flows;
mod forward;
mod held_up;
mod hops;
mod interfaces;
mod kept;
mod lasting;
mod leaders;
mod leases;
mod limits;
mod lost;
mod minority;
mod offers;
pub mod one_sided_calls;
mod outages;
mod paid;
mod paid_legs;
mod promises;
mod queues;
mod rates;
mod rebound;
mod redirects;
mod refusals;
mod registrants;
mod rehomed;
mod resolutions;
mod senders;
mod sequence;
mod shards;
mod slots;
mod strangers;
pub mod talk;
mod topology_hiding;
pub mod two_way_audio;
mod unleased_proposals;
mod versions;
mod windows;
mod written;

use std::collections::BTreeMap;
use std::fmt;
use std::net::{IpAddr, SocketAddr};
use std::sync::{Arc, Mutex, MutexGuard};
use std::time::Duration;

use call::CallRecord;
use cluster::{CdrFilter, LiveCall, State};
use machine::Instant;
use node::NodeHandle;

use crate::accounts::{self, Settled};
use crate::fault::Kind;
use crate::frames::Links;
use crate::known_failures;
use crate::life::Life;
use crate::network::Hop;
use crate::plan::{self, Plan};
use crate::sip_text::{SipText, header, number_in};
use crate::trace::Trace;
use crate::world::World;

pub use acknowledged::Acknowledged;
pub use availability::NodesAreAvailable;
pub use awaited::CallsAwaited;
pub use billing::NoNegativeBill;
pub use bindings::Bound;
pub use cdrs::OneCdrPerCall;
pub use claimants::OneClaimant;
pub use credentials::NoLeak;
pub use decks::deck;
pub use digests::EqualDigests;
pub use down_targets::LiveFirst;
pub use drained::DrainedIsEmpty;
pub use durable::OnDisks;
pub use early::NothingEarly;
pub use emergencies::EmergencyCallsPass;
pub use equal_states::ServeAlike;
pub use exceptions::Exception;
pub use finals::OneFinal;
pub use flows::NewFlow;
pub use forward::OnlyForward;
pub use held_up::NothingHeldUp;
pub use hops::RightNextHop;
pub use interfaces::OneInterface;
pub use kept::ExceptKept;
pub use leaders::OneLeader;
pub use leases::NoLongLease;
pub use limits::Limits;
pub use lost::NothingLost;
pub use minority::SilentMinority;
pub use offers::OneOffer;
pub use paid::PaidFor;
pub use topology_hiding::Hidden;
pub use unleased_proposals::NoProposalWithoutLease;

pub use promises::{JudgedCalls, judge};
pub use redirects::Redirected;
pub use refusals::NoFalseRefusal;
pub use registrants::{Forged, OneRegistrant, Registered};
pub use rehomed::Rehomed;
pub use senders::OneSender;
pub use sequence::Sequence;
pub use shards::{EqualShards, WithinGrant};
pub use slots::Slots;
pub use strangers::UnknownSourcesIgnored;
pub use versions::Understood;
pub use windows::CountedOnce;
pub use written::CdrsWritten;

/// A datagram that leaves.
#[derive(Clone, Copy)]
pub struct Sent<'a> {
    /// The send time.
    pub at: Instant,
    /// The sender.
    pub life: &'a Life,
    /// The source address.
    pub from: SocketAddr,
    /// The destination address.
    pub to: SocketAddr,
    /// On which connection, if on one.
    pub line: Option<u64>,
    /// The payload.
    pub bytes: &'a [u8],
    /// The parsed payload, if it is SIP.
    pub message: Option<SipText<'a>>,
    /// The nodes, as they were at the last look.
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
        self.node(self.life.node())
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
        crate::conversations::is_party(Hop {
            from: self.from,
            to: self.to,
            line: self.line,
        })
    }
}

/// A snapshot of the world between two steps.
#[derive(Clone, Copy)]
pub struct View<'a> {
    /// When.
    pub at: Instant,
    /// The nodes that are up.
    pub nodes: &'a [NodeHandle],
    /// Those of them whose copy has moved on since the last look.
    pub moved: &'a [NodeHandle],
    /// The ids of those that are up or starting, and not halted.
    pub up: &'a [u64],
    /// The status messages of the nodes that are starting.
    pub waiting: &'a [(u64, String)],
    /// Their links.
    pub links: &'a Links,
}

/// A condition that must always hold.
pub trait Invariant: Send {
    /// Its number and its sentence.
    fn clause(&self) -> &'static str;
    /// Checks a datagram as it is sent. Returns the violation, if any.
    fn sent(&mut self, sent: &Sent<'_>) -> Option<String> {
        let _ = sent;
        None
    }
    /// Checks the live nodes between two steps. Returns the violation, if any.
    fn look(&mut self, view: &View<'_>) -> Option<String> {
        let _ = view;
        None
    }
    /// Checks the final, quiet state. Returns the violation, if any.
    fn end(&mut self, view: &View<'_>) -> Option<String> {
        self.look(view)
    }
}

/// The call number of a record, unless it is a call of a conversation.
pub(crate) fn number_of(record: &CallRecord) -> Option<u32> {
    number_in(record.admit.facts.to.as_bytes())
        .filter(|number| crate::conversations::conversation_of(*number).is_none())
}

/// The call number of a live call.
pub(crate) fn live_number(call: LiveCall<'_>) -> Option<u32> {
    number_in(call.numbers()[1].as_bytes())
}

/// A call's record in a copy of the main group's state.
pub(crate) fn record_of(state: &State, number: u32) -> Option<&Arc<CallRecord>> {
    state
        .calls()
        .find(|record| number_of(record) == Some(number))
}

/// The records of a node's own calls that its shards keep.
pub(crate) fn in_shards(node: &NodeHandle) -> Vec<Arc<CallRecord>> {
    let shards = node.cluster().shards();
    let life = node.cluster().booted().incarnation;
    let mut own = Vec::new();
    shards.read(|_, _, state| {
        own.extend(
            state
                .calls()
                .filter(|record| record.id.incarnation() == life)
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

/// Those, the frozen ones that it has taken over, and what its copy of the main group has.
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
pub(crate) struct Leaps(BTreeMap<u64, u64>);

impl Leaps {
    /// Whether a replica has advanced by more entries than one check can follow.
    pub(crate) fn has_leapt(&mut self, node: u64, applied: u64) -> bool {
        let before = self.0.insert(node, applied).unwrap_or(0);
        applied.saturating_sub(before) > 2
    }
}

/// A breach of an invariant.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Violation {
    /// When it was seen.
    pub at: Instant,
    /// After how many steps of the trace.
    pub step: u64,
    /// Which invariant.
    pub clause: &'static str,
    /// A description of the violation.
    pub found: String,
}

impl fmt::Display for Violation {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let ms = self.at.as_nanos() / 1_000_000;
        let us = self.at.as_nanos() / 1_000 % 1_000;
        write!(
            f,
            "step {}, {ms}.{us:03} ms: {}: {}",
            self.step, self.clause, self.found
        )
    }
}

/// Keeps watch over all invariants of a run.
pub struct Oracle(Mutex<Watch>);

struct Watch {
    invariants: Vec<Box<dyn Invariant>>,
    violations: Vec<Violation>,
    nodes: Vec<NodeHandle>,
    trace: Arc<Trace>,
    /// Up to where each node's copy was looked at.
    seen: BTreeMap<u64, u64>,
}

impl Watch {
    /// Takes the nodes as they are now; gives those whose copy has changed.
    fn move_on(&mut self, nodes: &[NodeHandle]) -> Vec<NodeHandle> {
        self.nodes = nodes.to_vec();
        self.seen
            .retain(|id, _| nodes.iter().any(|node| node.cluster().node().0 == *id));
        let seen = &mut self.seen;
        let moved = nodes.iter().filter(|node| {
            let mut applied = node.cluster().applied();
            node.cluster()
                .shards()
                .read(|_, (index, _), _| applied += index << 32);
            seen.insert(node.cluster().node().0, applied) != Some(applied)
        });
        moved.cloned().collect()
    }

    fn ask(&mut self, at: Instant, mut ask: impl FnMut(&mut dyn Invariant) -> Option<String>) {
        let Watch {
            invariants,
            violations,
            trace,
            ..
        } = self;
        for invariant in invariants {
            if let Some(found) = ask(&mut **invariant) {
                keep_first(
                    violations,
                    Violation {
                        at,
                        step: trace.steps(),
                        clause: invariant.clause(),
                        found,
                    },
                );
            }
        }
    }
}

/// Keeps the first violation of each invariant. A known failure does not hide another violation of its invariant.
fn keep_first(violations: &mut Vec<Violation>, new: Violation) {
    let key = |violation: &Violation| (violation.clause, known_failures::described_by(violation));
    if violations
        .iter()
        .all(|violation| key(violation) != key(&new))
    {
        violations.push(new);
    }
}

impl Oracle {
    /// Creates an oracle for these invariants, in a world with this trace.
    pub fn new(invariants: Vec<Box<dyn Invariant>>, trace: Arc<Trace>) -> Oracle {
        Oracle(Mutex::new(Watch {
            invariants,
            violations: Vec::new(),
            nodes: Vec::new(),
            trace,
            seen: BTreeMap::new(),
        }))
    }

    /// A datagram leaves.
    pub fn sent(&self, at: Instant, life: &Life, way: Hop, bytes: &[u8]) {
        // A keep-alive pong concerns only its own connection; it is not sent for a home (RFC 5626 §3.5.1).
        if bytes.iter().all(|byte| matches!(byte, b'\r' | b'\n')) {
            return;
        }
        let mut watch = self.lock();
        let nodes = std::mem::take(&mut watch.nodes);
        let message = SipText::read(bytes);
        let Hop { from, to, line } = way;
        let sent = Sent {
            at,
            life,
            from,
            to,
            line,
            bytes,
            message,
            nodes: &nodes,
        };
        watch.ask(at, |invariant| invariant.sent(&sent));
        watch.nodes = nodes;
    }

    /// Looks at the living nodes.
    pub fn look(&self, view: &View<'_>) {
        let mut watch = self.lock();
        let moved = watch.move_on(view.nodes);
        let view = View {
            moved: &moved,
            ..*view
        };
        watch.ask(view.at, |invariant| invariant.look(&view));
    }

    /// Records a violation found outside the watched invariants.
    pub fn found(&self, at: Instant, clause: &'static str, found: String) {
        let mut watch = self.lock();
        let violation = Violation {
            at,
            step: watch.trace.steps(),
            clause,
            found,
        };
        keep_first(&mut watch.violations, violation);
    }

    /// Runs the final checks. Returns the first violation of each invariant.
    pub fn end(&self, view: &View<'_>) -> Vec<Violation> {
        let mut watch = self.lock();
        let view = View {
            moved: view.nodes,
            ..*view
        };
        watch.ask(view.at, |invariant| invariant.end(&view));
        watch.violations.clone()
    }

    fn lock(&self) -> MutexGuard<'_, Watch> {
        self.0.lock().expect("no holder of this lock panics")
    }
}

/// The invariants checked at every step of a run of this plan. Leases last half of `detect`.
pub fn all(plan: &Plan, detect: Duration, world: &World) -> Vec<Box<dyn Invariant>> {
    let effects = &world.effects;
    let homes: Vec<IpAddr> = (0..plan.homes).map(plan::home).collect();
    let minority = SilentMinority::new(homes.clone(), detect / 2, effects.clone());
    let early =
        NothingEarly::new(effects.clone(), plan.variety).keeping(plan.keeps_floating().is_some());
    let mut all = of_channels();
    all.extend(of_attempts(plan, world));
    all.extend::<[Box<dyn Invariant>; _]>([
        Box::new(CountedOnce::new(plan)),
        Box::new(NoFalseRefusal::new(effects.clone())),
        Box::new(ExceptKept::new(
            plan,
            world,
            |_| true,
            OneSender::new(homes.clone()),
        )),
        Box::new(OneClaimant),
        Box::new(NoLongLease::new(detect / 2)),
        Box::new(ExceptKept::new(plan, world, |_| true, minority)),
        Box::new(ExceptKept::new(plan, world, kept::is_ok_to_bye, early)),
        Box::new(Sequence::new(effects.clone())),
        Box::new(OneFinal::new(effects.clone(), plan.variety)),
        Box::new(Acknowledged::new(&plan.faults, effects.clone())),
        Box::new(OneOffer::new(effects.clone())),
        Box::new(OneCdrPerCall::new(effects.clone())),
        Box::new(NoNegativeBill),
        Box::new(NewFlow::new(effects.clone())),
        Box::new(CdrsWritten),
        Box::new(Rehomed::new(plan, effects.clone())),
        Box::new(ServeAlike),
        Box::new(NothingLost::default()),
        Box::new(NodesAreAvailable::default()),
        Box::new(EqualDigests::default()),
        Box::new(OnlyForward::default()),
        Box::new(DrainedIsEmpty::default()),
        Box::new(OneLeader::default()),
        Box::new(OnDisks::new(plan)),
        Box::new(OneInterface::new(world.guards.clone())),
        Box::new(Understood),
        Box::new(LiveFirst::default()),
        Box::new(EmergencyCallsPass::new(plan.variety)),
        Box::new(Hidden::new(effects.clone())),
    ]);
    if let Some(prepaid) = plan.prepaid() {
        all.push(Box::new(PaidFor::new(prepaid, plan.variety)));
    }
    if let Some(check) = elected::LeaderIsElected::new(plan) {
        all.push(Box::new(check));
    }
    all.extend(kept::checks(plan, world));
    if let Some(check) = dead_links::LeavesDeadLink::new(plan, world.wire.clone()) {
        all.push(Box::new(check));
    }
    if let Some(check) = outages::OutageCounts::new(plan) {
        all.push(Box::new(check));
    }
    if plan.limits != crate::limits::Limits::default() {
        all.push(Box::new(rates::Rates::new(plan, effects.clone())));
    }
    if plan.limits.paid_legs.is_some()
        || plan.tenants.iter().any(|tenant| tenant.paid_legs.is_some())
    {
        all.push(Box::new(paid_legs::PaidLegs));
    }
    if plan.variety.decks {
        all.push(Box::new(decks::DeckIsWhole));
    }
    if !plan.old
        && plan
            .faults
            .iter()
            .any(|fault| fault.kind == Kind::NatRebinding)
    {
        all.push(Box::new(rebound::FollowsRebinding::default()));
    }
    if plan.shard_size > 0 {
        all.push(Box::new(WithinGrant::default()));
        all.push(Box::new(EqualShards::new(plan)));
        all.push(Box::new(NothingHeldUp::new(plan)));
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
fn of_channels() -> Vec<Box<dyn Invariant>> {
    vec![
        Box::new(Limits::default()),
        Box::new(Slots::default()),
        Box::new(queues::InOrder::default()),
    ]
}

/// The observer of DNS faults, and I-9 for the legs of calls with parties of their own.
fn of_attempts(plan: &Plan, world: &World) -> Vec<Box<dyn Invariant>> {
    let legs = early_legs::NoLegEarly::new(world.effects.clone());
    let mut all: Vec<Box<dyn Invariant>> = vec![Box::new(ExceptKept::new(
        plan,
        world,
        kept::is_ok_to_bye,
        legs,
    ))];
    if plan.faults.iter().any(|fault| fault.kind.needs_names()) {
        all.push(Box::new(resolutions::Resolutions::new(
            world.effects.clone(),
        )));
    }
    all
}

/// The additional invariants of a world with accounts.
pub fn of_accounts(plan: &Plan, settled: &Settled, world: &World) -> Vec<Box<dyn Invariant>> {
    let Settled {
        accounts,
        registrar,
        desk,
    } = settled;
    let effects = world.effects.clone();
    let forged = Forged(Box::new(move || {
        effects.counts().contains_key(&Kind::Corruption)
    }));
    let from = accounts::settled(plan, accounts);
    let mut all: Vec<Box<dyn Invariant>> = vec![
        Box::new(OneRegistrant::default()),
        Box::new(Registered::new(registrar.clone(), *accounts, from, forged)),
        Box::new(NoLeak::new(plan, accounts)),
        Box::new(UnknownSourcesIgnored),
    ];
    all.extend(
        desk.iter()
            .map(|desk| Box::new(Bound::new(desk.clone())) as Box<dyn Invariant>),
    );
    all
}
