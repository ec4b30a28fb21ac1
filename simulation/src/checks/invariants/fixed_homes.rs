//! Fixed homes: only a node itself sends from its own address. The peers of an established call whose home is lost get
//! a re-INVITE with the new address, unless their party forbids that.

use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;
use std::sync::Arc;
use std::time::Duration;

use call::{CallId, CallRecord, HomeId, NodeId, Phase};
use cluster::{HomeKind, State};
use machine::Instant;
use node::NodeHandle;

use super::{Invariant, Sent, View, call_number, number_of};
use crate::world::fault::{Adoption, Effects, Exception};
use crate::world::plan::{Plan, Spread, is_callee, is_caller, node_at};
use crate::world::sip_text::{SipText, Start, header};
use crate::world::time::TRANSACTION_TIMEOUT;

/// Checks the use of a node's own address, and the adoption of its calls when it is lost.
#[derive(Debug, Default)]
pub struct Rehomed {
    effects: Arc<Effects>,
    nodes: u64,
    /// When the last fault ends.
    faults_end: Instant,
    /// The highest applied index that was checked.
    newest: u64,
    /// Whether callers, and callees, forbid re-INVITEs.
    forbid: [bool; 2],
    /// Whether there are calls that can lose their home.
    has_fixed_homes: bool,
    /// Whether some of them are spread.
    is_spread: bool,
    /// Which home each live call had when it was last seen, whose own address that is, and the call's number.
    homes: BTreeMap<CallId, (HomeId, Option<NodeId>, Option<u32>)>,
    /// The node whose own address the peers of an adopted call use until they get a re-INVITE.
    known: BTreeMap<u32, Option<NodeId>>,
    /// Adopted calls that have returned to that address.
    returned: BTreeSet<u32>,
    /// The node whose own address each call was placed to.
    called: BTreeMap<u32, u64>,
    /// Calls whose callers were sent a 2xx.
    answered: BTreeSet<u32>,
    /// When the caller, and the callee, of a call last got a re-INVITE from a node.
    reinvited: BTreeMap<u32, [Option<Instant>; 2]>,
    /// The node that sends from each machine: the original one, or its latest replacement.
    owners: BTreeMap<u64, u64>,
    /// By Call-ID and machine, the CSeq of the re-INVITE that was open when its leg lost that address.
    open_at_loss: BTreeMap<(String, u64), u32>,
    /// By call and side, the machine in such a re-INVITE's Contact and its time, until another replaces that Contact.
    lost_contacts: BTreeMap<(u32, usize), (u64, Instant)>,
}

impl Rehomed {
    /// Creates the check for a plan. Records adopted calls and unavailable nodes in `effects`.
    pub fn new(plan: &Plan, effects: Arc<Effects>) -> Rehomed {
        let Plan {
            nodes,
            variety,
            ref calls,
            ..
        } = *plan;
        let called = calls
            .iter()
            .filter_map(|call| Some((call.number, node_at(call.to)?)))
            .collect();
        let forbid = [variety.trunk_forbids, variety.gateways_forbid];
        let homes = BTreeMap::new();
        let has_fixed_homes = plan.has_calls_at_nodes();
        Rehomed {
            effects,
            nodes,
            faults_end: plan.calm,
            forbid,
            has_fixed_homes,
            is_spread: plan.spread == Spread::Nodes,
            homes,
            called,
            ..Rehomed::default()
        }
    }

    /// Finds the adoptions in the newest of these replicas, and returns it, unless it has been checked.
    fn inspect_newest<'a>(
        &mut self,
        at: Instant,
        nodes: &'a [NodeHandle],
    ) -> Option<&'a NodeHandle> {
        // A lagging replica would show calls in their former homes.
        let applied = |node: &&NodeHandle| node.cluster().applied();
        let newest = nodes
            .iter()
            .max_by_key(applied)
            .filter(|node| applied(node) > self.newest)?;
        self.newest = applied(&newest);
        newest.cluster().read(|state| self.find_adopted(at, state));
        Some(newest)
    }

    /// Finds calls whose home changed since the last check. A node that was forgotten while it was down has a new home
    /// at its old address, which needs no re-INVITE.
    fn find_adopted(&mut self, at: Instant, state: &State) {
        for record in state.calls() {
            let owner = owner(state, record.home);
            let read = || (record.home, owner, number_of(record));
            let (home, home_owner, number) = self.homes.entry(record.id).or_insert_with(read);
            let previous_home = std::mem::replace(home, record.home);
            let previous_owner = std::mem::replace(home_owner, owner);
            if previous_home != record.home && record.admit.carried_in.is_some() {
                note_lost_attempt(&self.effects, at, record);
            }
            if previous_home != record.home
                && (owner.is_none() || previous_owner != owner)
                && let Some(number) = *number
            {
                let known = *self.known.entry(number).or_insert(previous_owner);
                if owner.is_some() && known == owner {
                    self.returned.insert(number);
                } else {
                    self.returned.remove(&number);
                }
                let answered = matches!(record.phase, Phase::Answered { .. });
                self.effects.adopt(number, Adoption { at, answered });
            }
        }
    }

    /// Whether an end, caller or callee, is overdue for the re-INVITE after an adoption.
    fn lacks_reinvite(&self, number: u32, adoption: &Adoption, side: usize) -> bool {
        let reinvited = self
            .reinvited
            .get(&number)
            .and_then(|reinvited| reinvited[side]);
        // An adoption is noticed only at the next check.
        let reinvited = reinvited.is_some_and(|reinvited| reinvited + CHECK_SLACK >= adoption.at);
        !reinvited && !self.forbid[side]
    }

    /// Whether a re-INVITE may have been written before the address in its Contact was lost, which is not that of the
    /// call's own node. Its retransmissions are unchanged (RFC 3261 §17.1.1.2), and a leg has only one open.
    fn was_open_at_loss(
        &mut self,
        at: Instant,
        message: &SipText<'_>,
        number: u32,
        machine: u64,
    ) -> bool {
        let since = at - TRANSACTION_TIMEOUT.min(at.since(Instant::ZERO));
        if self.called.get(&number) == Some(&machine)
            || !self.effects.was_unavailable(machine, since, at)
        {
            return false;
        }
        let (cseq, _) = message.cseq;
        let key = (message.call_id.to_owned(), machine);
        *self.open_at_loss.entry(key).or_insert(cseq) == cseq
    }

    /// Reports a live call whose peer has kept such a Contact, although that address did not return at once.
    fn kept_lost_contact(&self, at: Instant, state: &State) -> Option<String> {
        for (&(number, side), &(machine, sent_at)) in &self.lost_contacts {
            let returned_by = sent_at + RETURNED_WITHIN;
            let is_owed = !self.forbid[side]
                && at.since(sent_at) > REINVITED_WITHIN
                && self
                    .effects
                    .was_unavailable(machine, returned_by, returned_by)
                && state
                    .calls()
                    .any(|record| number_of(record) == Some(number));
            let lost = self.effects.lost_message(number, sent_at, at);
            if is_owed
                && !self.effects.excuses(
                    number,
                    lost.filter(|cause| *cause != Exception::FixedHomeLost),
                )
            {
                return Some(format!(
                    "a peer of call #{number} keeps the Contact of node {machine}"
                ));
            }
        }
        None
    }

    fn missing_reinvite(&self, at: Instant, state: &State) -> Option<String> {
        if at.since(self.faults_end) < REINVITED_WITHIN {
            return None;
        }
        if let Some(found) = self.kept_lost_contact(at, state) {
            return Some(found);
        }
        state.calls().find_map(|record| {
            let number = number_of(record)?;
            let adoption = self
                .effects
                .adoption(number)
                .filter(|adoption| adoption.answered && at.since(adoption.at) > REINVITED_WITHIN)?;
            if self.returned.contains(&number) {
                return None;
            }
            let side = (0..2).find(|side| self.lacks_reinvite(number, &adoption, *side))?;
            // What was lost with the address must not keep the re-INVITE back.
            let lost = self.effects.lost_message(number, adoption.at, at);
            if self.effects.is_corrupted(number)
                || self.effects.excuses(
                    number,
                    lost.filter(|cause| *cause != Exception::FixedHomeLost),
                )
            {
                return None;
            }
            let who = ["caller", "callee"][side];
            let ms = adoption.at.as_nanos() / 1_000_000;
            Some(format!(
                "call #{number} was adopted at {ms} ms, and its {who} was never told"
            ))
        })
    }
}

/// An adopted spread call cancels the INVITE that it has open, and calls again. That ends its early dialogs, and an
/// answer that the callee has sent to the lost node meanwhile.
fn note_lost_attempt(effects: &Effects, at: Instant, record: &CallRecord) {
    let is_ringing = matches!(record.phase, Phase::Ringing { .. });
    let is_dialling = record.ivr.as_ref().is_some_and(|ivr| ivr.connecting);
    // With direct media the callee rings on.
    if (is_ringing || is_dialling)
        && record.admit.ports.is_some()
        && let Some(number) = call_number(record)
    {
        effects.allow_redial(number);
        for method in ["INVITE", "UPDATE", "PRACK"] {
            effects.lose(at, number, method, Exception::FixedHomeLost);
        }
    }
}

/// The host in the Contact of a message.
fn contact(bytes: &[u8]) -> Option<IpAddr> {
    let host = header(bytes, "Contact")?.split("sip:").nth(1)?;
    let host = host.split_once('@').map_or(host, |(_, host)| host);
    host.split([':', ';', '>']).next()?.parse().ok()
}

/// The node whose own address a home is; `None` for a floating home.
fn owner(state: &State, home: HomeId) -> Option<NodeId> {
    match state.home(home)?.kind {
        HomeKind::Fixed { of } => Some(of),
        HomeKind::Floating(_) => None,
    }
}

impl Invariant for Rehomed {
    fn sent(&mut self, sent: &Sent<'_>) -> Option<String> {
        let node = sent.process.node();
        let from = sent.from.ip();
        if let Some(machine) = node_at(from) {
            let owner = self.owners.entry(machine).or_insert(machine);
            // Only a newer node may stand in for another, which is then gone permanently.
            if node < *owner || (node != *owner && node <= self.nodes) {
                return Some(format!("node {node} sends from {from}"));
            }
            *owner = node;
        }
        if node == 0 {
            return None;
        }
        let message = sent.message?;
        let number = message.number?;
        if self.is_spread && matches!(message.start, Start::Request("INVITE" | "CANCEL")) {
            // These requests of an adopted call can leave before the next inspection.
            self.inspect_newest(sent.at, sent.nodes);
        }
        if is_caller(sent.to.ip())
            && message
                .is_final_to_invite()
                .is_some_and(|status| status < 300)
        {
            self.answered.insert(number);
        }
        let elsewhere = self
            .called
            .get(&number)
            .is_some_and(|called| node_at(from) != Some(*called));
        if elsewhere && self.effects.adoption(number).is_none() {
            // It may be adopted and end between two checks.
            self.effects.adopt(
                number,
                Adoption {
                    at: sent.at,
                    answered: self.answered.contains(&number),
                },
            );
        }
        if message.start != Start::Request("INVITE") || message.to_tag.is_empty() {
            return None;
        }
        let side = match (is_caller(sent.to.ip()), is_callee(sent.to.ip())) {
            (true, _) => 0,
            (_, true) => 1,
            _ => return None,
        };
        let named = contact(sent.bytes);
        if named != Some(from)
            && let Some(machine) = named.and_then(node_at)
            && self.was_open_at_loss(sent.at, &message, number, machine)
        {
            self.lost_contacts
                .insert((number, side), (machine, sent.at));
            return None;
        }
        self.lost_contacts.remove(&(number, side));
        self.reinvited.entry(number).or_default()[side] = Some(sent.at);
        self.known.remove(&number);
        self.returned.remove(&number);
        let is_wrong = named != Some(from) && !self.effects.is_corrupted(number);
        is_wrong.then(|| format!("a re-INVITE of call #{number} from {from} names {named:?}"))
    }

    fn inspect(&mut self, view: &View<'_>) -> Option<String> {
        for node in view.changed {
            let mut kept = Vec::new();
            node.cluster().shards().read(|_, _, state| {
                kept.extend(
                    state
                        .calls()
                        .filter(|record| !self.homes.contains_key(&record.id))
                        .cloned(),
                )
            });
            node.cluster().read(|state| {
                for record in &kept {
                    let entry = (record.home, owner(state, record.home), number_of(record));
                    self.homes.insert(record.id, entry);
                }
            });
        }

        let serves = |node: &NodeHandle, machine: u64| {
            node_at(node.config().media) == Some(machine)
                && node
                    .addresses()
                    .iter()
                    .any(|(_, at)| node_at(at.ip()) == Some(machine))
        };
        let accepts_calls = |machine: &u64| {
            let here = view.nodes.iter().find(|node| serves(node, *machine));
            here.is_some_and(|node| node.is_ready() && view.up.contains(&node.cluster().node().0))
        };
        for id in 1..=self.nodes {
            if !accepts_calls(&id) {
                self.effects.record_unavailable(id, view.at);
            }
        }
        if !view.nodes.iter().any(|node| node.cluster().may_send()) {
            self.effects.record_outage(view.at);
        }
        if !self.has_fixed_homes {
            return None;
        }
        let newest = self.inspect_newest(view.at, view.changed)?;
        newest
            .cluster()
            .read(|state| self.missing_reinvite(view.at, state))
    }
}

/// An address that returns within this time may do so before its Contact is replaced.
const RETURNED_WITHIN: Duration = Duration::from_secs(2);
/// A little more than the interval between two checks.
const CHECK_SLACK: Duration = Duration::from_millis(10);
/// Time without faults after which every peer has had its re-INVITE. Includes the wait for a missing ACK.
const REINVITED_WITHIN: Duration = Duration::from_secs(5);
