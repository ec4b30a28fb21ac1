//! I-63: under `keep-floating`, an address outlasts its lease only unannounced, until another machine's announcement
//! reaches it, and for the limit at most. Its node only answers and forwards there. The new holder repeats its
//! announcement, and a call that was hung up there is recorded with that time.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use machine::Instant;

use super::{Invariant, Sent, View};

use crate::world::World;
use crate::world::guards::{Guards, Holding};
use crate::world::plan::Plan;
use crate::world::plan::variety::Variety;
use crate::world::sip_text::Start;

/// I-63.
pub(super) struct KeptSafely {
    guards: Arc<Guards>,
    limit: Duration,
    variety: Variety,
    /// When a peer last sent a message of each call.
    peers_sent: BTreeMap<u32, Instant>,
    /// The calls in which a peer has sent BYE.
    hung_up: BTreeSet<u32>,
    /// For each call whose BYE was answered at a kept address: by which incarnation, and since when that has a lease.
    answered: BTreeMap<(u32, call::CallId), (call::Incarnation, Option<Instant>)>,
    /// Whether nothing but partitions and crashes happens, so that a node with a lease reaches the others at once.
    has_no_delays: bool,
    /// When each node was last seen with a lease.
    leased_at: BTreeMap<u64, Instant>,
}

impl KeptSafely {
    pub(super) fn new(plan: &Plan, guards: Arc<Guards>) -> Option<KeptSafely> {
        use crate::world::fault::Kind::{Crash, CrashOfTwo, Isolation};
        let has_no_delays = plan
            .faults
            .iter()
            .all(|fault| matches!(fault.kind, Crash | CrashOfTwo | Isolation));
        let limit = plan.keeps_floating()?;
        let variety = plan.variety;

        Some(KeptSafely {
            guards,
            limit,
            variety,
            peers_sent: BTreeMap::new(),
            hung_up: BTreeSet::new(),
            answered: BTreeMap::new(),
            has_no_delays,
            leased_at: BTreeMap::new(),
        })
    }

    /// Checks that calls end in the state soon after the node that answered their BYE has rejoined.
    fn unrecorded_end(&mut self, view: &View<'_>) -> Option<String> {
        let clusters = || view.nodes.iter().map(node::NodeHandle::cluster);
        for ((number, id), (answered_by, since)) in &mut self.answered {
            let rejoined = clusters()
                .find(|cluster| cluster.booted().incarnation == *answered_by && cluster.may_send());
            let is_live = |state: &cluster::State| state.live().iter().any(|call| call.id() == *id);
            let is_still_live = rejoined.is_some_and(|cluster| cluster.read(is_live));
            *since = is_still_live.then(|| since.unwrap_or(view.at));
            if since.is_some_and(|since| view.at.since(since) > REPORTED_WITHIN) {
                return Some(format!(
                    "call #{number} lives on, though the node that answered its BYE has rejoined"
                ));
            }
        }
        None
    }
}

/// The violation, if any, of an address that is on its interface without a lease.
fn judge(now: Instant, limit: Duration, kept: &Holding, all: &[Holding]) -> Option<String> {
    let Holding {
        node,
        address,
        until,
        observed,
    } = *kept;
    let is_silent = |holding: &&Holding| {
        holding.address == address
            && now < holding.until
            && now.since(holding.observed.announced) > ANNOUNCEMENT_GAP_MAX
    };
    if observed.announced >= until {
        Some(format!("node {node} announces {address} without a lease"))
    } else if observed.is_claimed {
        Some(format!(
            "node {node} keeps {address}, which another machine has announced"
        ))
    } else if now.since(until) > limit {
        Some(format!(
            "node {node} keeps {address} for longer than {limit:?}"
        ))
    } else {
        all.iter().find(is_silent).map(|holding| {
            format!(
                "node {node} keeps {address}, and node {} does not announce it",
                holding.node
            )
        })
    }
}

impl Invariant for KeptSafely {
    fn sent(&mut self, sent: &Sent<'_>) -> Option<String> {
        let message = sent.message?;
        let node = sent.process.node();
        if node == 0 {
            self.peers_sent
                .extend(message.number.map(|number| (number, sent.at)));
            if message.start == Start::Request("BYE") {
                self.hung_up.extend(message.number);
            }
            return None;
        }
        let incarnation = unleased_sender(&self.guards, sent)?;
        let Some(number) = message.number else {
            // A connection's task writes what was queued under the lease.
            let was_queued = sent.connection.is_some()
                && self
                    .leased_at
                    .get(&node)
                    .is_some_and(|at| sent.at.since(*at) <= WRITE_DELAY);
            // An ACK only reacts to a response. That of a number look-up names no call.
            let is_request = matches!(message.start, Start::Request(method) if method != "ACK");
            return (is_request && !was_queued)
                .then(|| format!("node {node} sends {:?} from {}", message.start, sent.from));
        };
        if self.variety.is_emergency(number) || sent.is_of_emergency_conversation() {
            return None;
        }
        // Several calls can have one number.
        if self.has_no_delays
            && is_ok_to_bye(sent)
            && let Some((id, _)) = call::route::call_of_tag(message.to_tag.as_bytes())
        {
            self.answered
                .entry((number, id))
                .or_insert((incarnation, None));
        }
        let is_reaction = self
            .peers_sent
            .get(&number)
            .is_some_and(|at| sent.at.since(*at) <= REACTION);
        // A fault may have delayed the peer's message, or the node's handling of it. `ExceptKept` counts the call.
        let is_excused = self.hung_up.contains(&number) || !self.has_no_delays;
        (!is_reaction && !is_excused).then(|| {
            format!(
                "node {node} sends {:?} of call #{number} from {} unasked",
                message.start, sent.from
            )
        })
    }

    fn inspect(&mut self, view: &View<'_>) -> Option<String> {
        let clusters = view.nodes.iter().map(node::NodeHandle::cluster);
        for cluster in clusters.filter(|cluster| cluster.may_send()) {
            self.leased_at.insert(cluster.node().0, view.at);
        }
        let all = self.guards.holdings();
        let mut kept = all.iter().filter(|holding| view.at >= holding.until);
        kept.find_map(|holding| judge(view.at, self.limit, holding, &all))
            .or_else(|| self.unrecorded_end(view))
    }
}

/// The sender's incarnation, if it has no lease and its guard keeps the source address.
fn unleased_sender(guards: &Guards, sent: &Sent<'_>) -> Option<call::Incarnation> {
    let node = sent.process.node();
    let cluster = sent
        .nodes
        .iter()
        .map(node::NodeHandle::cluster)
        .find(|cluster| cluster.node().0 == node)?;
    let is_there = || {
        guards
            .holdings()
            .iter()
            .any(|holding| holding.node == node && holding.address == sent.from.ip())
    };
    (!cluster.may_send() && (is_there() || guards.was_just_killed(node)))
        .then(|| cluster.booted().incarnation)
}

/// Whether this is the 200 to a BYE.
pub fn is_ok_to_bye(sent: &Sent<'_>) -> bool {
    sent.message
        .is_some_and(|message| message.start == Start::Response(200) && message.cseq.1 == "BYE")
}

/// An invariant that does not see some of the datagrams from kept addresses, because I-63 covers them.
pub struct ExceptKept {
    guards: Option<Arc<Guards>>,
    is_excepted: fn(&Sent<'_>) -> bool,
    inner: Box<dyn Invariant>,
}

impl ExceptKept {
    /// Wraps an invariant. It sees everything if the plan keeps no addresses.
    pub fn new(
        plan: &Plan,
        world: &World,
        is_excepted: fn(&Sent<'_>) -> bool,
        inner: impl Invariant + 'static,
    ) -> ExceptKept {
        ExceptKept {
            guards: plan.keeps_floating().map(|_| world.guards.clone()),
            is_excepted,
            inner: Box::new(inner),
        }
    }
}

impl Invariant for ExceptKept {
    fn sent(&mut self, sent: &Sent<'_>) -> Option<String> {
        let is_kept = |guards: &Arc<Guards>| {
            (self.is_excepted)(sent) && unleased_sender(guards, sent).is_some()
        };
        if !self.guards.as_ref().is_some_and(is_kept) {
            return self.inner.sent(sent);
        }
        None
    }

    fn inspect(&mut self, view: &View<'_>) -> Option<String> {
        self.inner.inspect(view)
    }

    fn end(&mut self, view: &View<'_>) -> Option<String> {
        self.inner.end(view)
    }
}

/// A new holder announces once a second.
const ANNOUNCEMENT_GAP_MAX: Duration = Duration::from_millis(1_100);
/// The transit of a message, and the delay of a late thread in both directions.
const REACTION: Duration = Duration::from_millis(100);
/// The delay of a late task, and the interval of the inspections.
const WRITE_DELAY: Duration = Duration::from_millis(15);
/// The time for a takeover and a report. A holder that is not notified probes the peers only after 5 s.
const REPORTED_WITHIN: Duration = Duration::from_secs(2);
