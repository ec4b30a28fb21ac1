//! I-9: no message is sent before the change it depends on is committed, emergency calls aside: no 100 before the
//! admission or the re-INVITE, no INVITE before its attempt, no 200 to the caller and no ACK to the callee before the
//! answer, no refusal and no 200 to a BYE before the end, no 200 to a CANCEL before the cancellation.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use call::{CallId, CallRecord, Phase, Side};
use machine::Instant;
use machine::museum::planted;
use node::NodeHandle;
use trunk::Target;

use super::{
    Invariant, Sent, View, call_number, in_shards, is_dialling, is_party, leg_of, records,
};
use crate::world::fault::Effects;
use crate::world::plan::variety::Variety;
use crate::world::plan::{Plan, node_at};
use crate::world::sip_text::{SipText, Start};

/// I-9: compares each message that a node sends with the state applied there.
#[derive(Debug, Default)]
pub struct CommitBeforeSend {
    effects: Arc<Effects>,
    variety: Variety,
    /// The branches of INVITEs to callees, by Call-ID: an ACK with one of them is of a refusal.
    invites: BTreeMap<String, BTreeSet<String>>,
    /// The branches of initial INVITEs, by call: each is an attempt.
    attempts: BTreeMap<u32, BTreeSet<String>>,
    /// The Call-ID of the last of them.
    newest: BTreeMap<u32, String>,
    /// The branches of INVITEs to other hosts. If DNS names a callee later, its copy is no fresh INVITE.
    misdirected: BTreeSet<String>,
    /// Calls that some replica has had, and since when.
    admitted: BTreeMap<u32, Instant>,
    /// The most attempts that each record of a call has had. A conversation has several records.
    committed: BTreeMap<u32, BTreeMap<CallId, usize>>,
    /// The INVITEs of each call whose records have no number.
    uncounted: BTreeMap<u32, usize>,
    /// Calls that some callee has answered or refused: their CANCEL comes too late.
    decided: BTreeSet<u32>,
    /// The peers' re-INVITEs, by Call-ID and CSeq.
    reinvites: BTreeSet<(String, u32)>,
    /// Whether floating addresses are kept without a majority, and so carry emergency calls too.
    keeps_floating: bool,
    /// The early ACKs, by Call-ID and To tag. A callee that was given up rightly gets one, and then a BYE follows at once.
    early_acks: BTreeMap<(String, String), EarlyAck>,
    /// The dialogs that have had our BYE. Each copy of their 2xx still gets an ACK (RFC 3261 §13.2.2.4).
    released: BTreeSet<(String, String)>,
    /// When each node last had no lease.
    unleased_at: BTreeMap<u64, Instant>,
}

/// An ACK that is a violation unless a BYE follows.
#[derive(Debug)]
struct EarlyAck {
    violation: String,
    bye_due: Instant,
}

/// The state of a message's leg in a node's replica.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Known {
    Rings,
    /// The caller has given up: an answer that crosses it is acknowledged and ended at once.
    GivenUp,
    Answered,
    /// The same, and the record has the message's re-INVITE.
    Reinvited,
    Nothing,
}

/// The commitment that a message implies.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Promise {
    /// To the caller: its call is known.
    Trying,
    /// To either: a successor completes its re-INVITE.
    Reinvite,
    /// To the callee: the attempt with this number exists.
    Invite(usize),
    /// To the caller: it is answered.
    Answer,
    /// To the callee: its answer stands.
    Ack,
    /// To the caller: the call has failed.
    Refusal,
    /// To either: the call is over.
    Bye,
    /// To the caller: the cancellation survives the node that received it.
    Cancel,
}

impl Promise {
    /// Whether the replica's state allows this commitment. `attempts`: the number of those that are committed.
    const fn is_allowed_by(self, known: Known, attempts: usize) -> bool {
        match self {
            Promise::Trying => !matches!(known, Known::Nothing),
            Promise::Reinvite => !matches!(known, Known::Answered),
            // The INVITE of an attempt abandoned while its node had no lease may leave after another was answered.
            Promise::Invite(count) => count <= attempts && !matches!(known, Known::Nothing),
            Promise::Answer | Promise::Ack | Promise::Cancel => !matches!(known, Known::Rings),
            Promise::Refusal => !matches!(known, Known::Rings | Known::GivenUp),
            Promise::Bye => !matches!(known, Known::Answered | Known::Reinvited),
        }
    }
}

/// The record of a message's leg in a node's replica of the main group, or else in the shard that carries it. No record
/// names an attempt's Call-ID, so a request takes any of its call, and first one that dials.
fn record_for(
    node: &NodeHandle,
    sent: &Sent<'_>,
    message: &SipText<'_>,
) -> Option<Arc<CallRecord>> {
    let mut records: Vec<_> = sent.nodes.iter().flat_map(in_shards).collect();
    node.cluster().read(|state| {
        records.retain(|record| {
            state
                .home(record.home)
                .is_some_and(|home| home.epoch <= record.epoch)
        });
        records.splice(..0, state.calls().cloned());
    });
    let of_leg = records
        .iter()
        .find(|record| leg_of(record, message.call_id).is_some());
    let is_request = matches!(message.start, Start::Request(_));
    // A transfer of an emergency call has the number of its call in neither of its own.
    let is_of_call = |number| Some(number) == message.number;
    let of_call = records
        .iter()
        .filter(|record| is_request && call_number(record).is_none_or(is_of_call));
    of_leg
        .or_else(|| of_call.min_by_key(|record| !is_dialling(record)))
        .cloned()
}

fn known(record: &CallRecord, message: &SipText<'_>) -> Known {
    let is_request_of =
        |bytes| SipText::read(bytes).is_some_and(|request| request.branch == message.branch);
    let confirm = match &record.phase {
        // An INVITE that its caller has followed by another is refused or challenged, whatever comes of the next.
        Phase::Ringing { .. }
            if message.is_final_to_invite() >= Some(300)
                && !is_request_of(&record.admit.invite) =>
        {
            return Known::Nothing;
        }
        Phase::Ringing {
            cancelled: true, ..
        } => return Known::GivenUp,
        // A flow answers at once, so its CANCEL comes too late.
        Phase::Ringing { .. }
            if message.cseq.1 == "CANCEL"
                && record.target().is_some_and(Target::is_application) =>
        {
            return Known::GivenUp;
        }
        Phase::Ringing { .. } => return Known::Rings,
        Phase::Answered { confirm, .. } => confirm,
    };
    let Some(side) = leg_of(record, message.call_id) else {
        return if is_dialling(record) {
            Known::Rings
        } else {
            Known::Answered
        };
    };
    // A transfer continues without its transferor.
    let transfer = record
        .transfers
        .as_ref()
        .and_then(|all| all.dialling.as_ref());
    let has_left = transfer.is_some_and(|transfer| transfer.has_left && transfer.side == side);
    let is_other_dialog =
        message.cseq.1 == "BYE" && *confirm.leg(side).dialog.remote_tag != *message.from_tag;
    match &record.reinvite {
        _ if has_left || is_other_dialog => Known::Nothing,
        Some(pending) if is_request_of(&pending.request) => Known::Reinvited,
        _ => Known::Answered,
    }
}

impl CommitBeforeSend {
    /// Creates the check for a plan. Skips calls whose bytes the network corrupted.
    pub fn new(plan: &Plan, effects: Arc<Effects>) -> CommitBeforeSend {
        CommitBeforeSend {
            effects,
            variety: plan.variety,
            keeps_floating: plan.keeps_floating().is_some(),
            ..CommitBeforeSend::default()
        }
    }

    /// Notes a record, and returns the number of attempts that its call has committed.
    fn note(&mut self, now: Instant, record: &CallRecord) -> usize {
        let Some(number) = call_number(record) else {
            return usize::MAX;
        };
        self.admitted.entry(number).or_insert(now);
        let of_call = self.committed.entry(number).or_default();
        let most = of_call.entry(record.id).or_default();
        *most = record.attempts.len().max(*most);
        of_call.values().sum::<usize>() + self.uncounted.get(&number).unwrap_or(&0)
    }

    /// The commitment that a message implies, if any.
    fn promise(&mut self, message: &SipText<'_>) -> Option<Promise> {
        let reinvite = (message.call_id.to_owned(), message.cseq.0);
        match (message.start, message.cseq.1) {
            (Start::Request("INVITE"), _) => {
                let known = self.invites.entry(message.call_id.to_owned()).or_default();
                known.insert(message.branch.to_owned());
                if !message.to_tag.is_empty() {
                    return None;
                }
                let number = message.number?;
                let attempts = self.attempts.entry(number).or_default();
                let fresh = attempts.insert(message.branch.to_owned());
                if !fresh {
                    return None;
                }
                let promise = Promise::Invite(attempts.len());
                self.newest.insert(number, message.call_id.to_owned());
                Some(promise)
            }
            (Start::Request("ACK"), _) => {
                let refusal = self
                    .invites
                    .get(message.call_id)
                    .is_some_and(|branches| branches.contains(message.branch));
                // A callee that was abandoned as unresponsive, and answers while the next one rings, gets ACK and BYE
                // (RFC 3261 §13.2.2.4). Under packet loss there need not be a next one.
                let next = message.number.and_then(|number| self.newest.get(&number));
                let next = if planted("abandoned-callee-unexcused") {
                    None
                } else {
                    next
                };
                let given_up = next.is_some_and(|call_id| call_id != message.call_id);
                (!refusal && !given_up).then_some(Promise::Ack)
            }
            (Start::Response(status), "INVITE") if self.reinvites.contains(&reinvite) => {
                (status < 200).then_some(Promise::Reinvite)
            }
            (Start::Response(..200), "INVITE") => Some(Promise::Trying),
            (Start::Response(200..300), "INVITE") => Some(Promise::Answer),
            (Start::Response(300..), "INVITE") => Some(Promise::Refusal),
            (Start::Response(200..300), "BYE") => Some(Promise::Bye),
            (Start::Response(200..300), "CANCEL") => Some(Promise::Cancel),
            _ => None,
        }
    }

    /// Whether a message is allowed regardless of the replica's state.
    fn needs_no_commit(&self, promise: Promise, number: u32, known: Known, branch: &str) -> bool {
        match promise {
            // It was admitted, and may be over: a copy of its INVITE came late.
            Promise::Trying => self.admitted.contains_key(&number),
            // An earlier copy could not leave its machine, or went to another host or to a dead node, and the call has ended since.
            Promise::Invite(_) => {
                known == Known::Nothing
                    && self.admitted.contains_key(&number)
                    && (self.effects.is_affected(number) || self.misdirected.contains(branch))
            }
            Promise::Cancel => self.decided.contains(&number),
            _ => false,
        }
    }

    /// Whether a rule of `docs/internals/quorum-loss.md` allows a message that no replica supports.
    fn is_allowed_without_majority(
        &self,
        promise: Promise,
        number: u32,
        sent: &Sent<'_>,
        sender: &NodeHandle,
    ) -> bool {
        let is_own_address = node_at(sent.from.ip()).is_some();
        if (self.variety.is_emergency(number) || sent.is_of_emergency_conversation())
            && (self.keeps_floating || is_own_address)
            && self.effects.any_unavailable(Instant::ZERO, sent.at)
        {
            return true;
        }
        match promise {
            Promise::Bye => self.keeps_floating && is_own_address && !sender.cluster().may_send(),
            // A caller that waited this long for a commit is refused.
            Promise::Refusal => self
                .admitted
                .get(&number)
                .is_some_and(|at| sent.at.since(*at) >= OVERDUE),
            _ => false,
        }
    }

    /// When the BYE after an early ACK is due. Without a lease, an ACK over UDP waits, and its BYE is retransmitted.
    fn bye_due(&self, sent: &Sent<'_>, node: u64, is_forwarded: bool) -> Instant {
        let was_held = sent.connection.is_none()
            && self.unleased_at.get(&node) >= Some(&(sent.at - RELEASED_WITHIN));
        if was_held {
            sent.at + OVERDUE
        } else if is_forwarded {
            sent.at + FORWARDED_APART_MAX
        } else {
            sent.at
        }
    }
}

impl Invariant for CommitBeforeSend {
    fn sent(&mut self, sent: &Sent<'_>) -> Option<String> {
        let message = sent.message?;
        let node = sent.process.node();
        // A callee's response to the CANCEL itself decides nothing.
        if node == 0
            && message
                .is_final_to_invite()
                .is_some_and(|status| status != 487)
        {
            self.decided.extend(message.number);
        }
        let is_invite = message.start == Start::Request("INVITE");
        if node == 0 && is_invite && !message.to_tag.is_empty() {
            self.reinvites
                .insert((message.call_id.to_owned(), message.cseq.0));
        }
        let is_astray = || !is_party(sent.to.ip()) || self.effects.was_node_lost_near(sent.at);
        if node != 0 && is_invite && is_astray() {
            self.misdirected.insert(message.branch.to_owned());
        }
        if node == 0 || !is_party(sent.to.ip()) {
            return None;
        }
        let number = message.number?;
        let dialog = || (message.call_id.to_owned(), message.to_tag.to_owned());
        // The BYE counts also if the network has corrupted the ACK before it.
        if message.start == Start::Request("BYE") {
            self.early_acks.remove(&dialog());
            self.released.insert(dialog());
        }
        if self.effects.is_corrupted(number) {
            return None;
        }
        let promise = self.promise(&message)?;
        let sender = sent.node(node)?;
        if promise == Promise::Reinvite
            && !sender
                .cluster()
                .read(|state| state.version().records_reinvites())
        {
            return None;
        }
        // A message relayed for the node that adopted the call is checked against that node's replica.
        let applied = sender.cluster().applied();
        let others = sent
            .nodes
            .iter()
            .filter(|other| other.cluster().applied() >= applied);
        for other in others {
            let record = record_for(other, sent, &message);
            let attempts = record
                .as_ref()
                .map_or(0, |record| self.note(sent.at, record));
            let known = record.map_or(Known::Nothing, |record| known(&record, &message));
            if promise.is_allowed_by(known, attempts) {
                // A later record of this call may have a number, and must not be blamed for this INVITE.
                if attempts == usize::MAX && matches!(promise, Promise::Invite(_)) {
                    *self.uncounted.entry(number).or_default() += 1;
                }
                return None;
            }
        }
        let record = record_for(sender, sent, &message);
        let known = record
            .as_ref()
            .map_or(Known::Nothing, |record| known(record, &message));
        if self.needs_no_commit(promise, number, known, message.branch)
            || self.is_allowed_without_majority(promise, number, sent, sender)
            || record
                .as_ref()
                .is_some_and(|record| sent.is_for_starting_node(record))
        {
            return None;
        }
        let holder = sender
            .cluster()
            .read(|state| state.home(record.as_ref()?.home)?.holder);
        let found = format!(
            "call #{number}: node {node} promises {} {promise:?}: {known:?}",
            sent.to
        );
        // A flow gives up a target when its time to ring is over. Any call may have done so if it has a dismissal.
        let may_be_given_up = record
            .is_some_and(|call| call.ivr.is_some() || !call.dismissals.is_empty())
            || self
                .effects
                .lost_message(number, sent.at, sent.at)
                .is_some()
            || self.effects.counts().keys().any(|kind| kind.needs_names());
        if matches!(promise, Promise::Ack) && may_be_given_up {
            if self.released.contains(&dialog()) {
                return None;
            }
            let is_forwarded = holder.is_some_and(|holder| holder.0 != node);
            let bye_due = self.bye_due(sent, node, is_forwarded);
            self.early_acks.entry(dialog()).or_insert(EarlyAck {
                violation: found,
                bye_due,
            });
            return None;
        }
        Some(found)
    }

    fn inspect(&mut self, view: &View<'_>) -> Option<String> {
        for node in view.nodes.iter().filter(|node| !node.cluster().may_send()) {
            self.unleased_at.insert(node.cluster().node().0, view.at);
        }
        let overdue = self
            .early_acks
            .extract_if(.., |_, ack| ack.bye_due <= view.at)
            .next();
        if let Some((_, ack)) = overdue {
            return Some(ack.violation);
        }
        for record in view.changed.iter().flat_map(records) {
            self.note(view.at, &record);
            // A callee that becomes a leg was not given up, whenever its BYE follows.
            if let Phase::Answered { confirm, .. } = &record.phase {
                let dialog = &confirm.leg(Side::Egress).dialog;
                let key = (dialog.call_id.to_string(), dialog.remote_tag.to_string());
                if let Some(ack) = self.early_acks.remove(&key) {
                    return Some(ack.violation);
                }
            }
        }
        None
    }
}

/// Two messages that a call sends at once may leave another node this far apart.
const FORWARDED_APART_MAX: Duration = Duration::from_millis(100);
/// A node sends a held ACK within this time after its lease has returned.
const RELEASED_WITHIN: Duration = Duration::from_millis(100);
/// A little less than 64·T1.
const OVERDUE: Duration = Duration::from_secs(31);

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn i9_only_a_callee_that_is_given_up_is_acknowledged_before_an_answer_is_committed() {
        let mut early = CommitBeforeSend::new(&Plan::default(), Arc::default());
        let mut sends = |start, method, call_id, branch, to_tag| {
            let message = SipText {
                start,
                call_id,
                cseq: (1, method),
                from_tag: "f",
                to_tag,
                branch,
                number: Some(1),
            };
            early.promise(&message)
        };
        assert_eq!(
            sends(Start::Request("INVITE"), "INVITE", "a", "a1", ""),
            Some(Promise::Invite(1))
        );
        assert_eq!(
            sends(Start::Request("ACK"), "ACK", "a", "a2", "t"),
            Some(Promise::Ack)
        );
        assert_eq!(
            sends(Start::Request("INVITE"), "INVITE", "b", "b1", ""),
            Some(Promise::Invite(2))
        );
        assert_eq!(
            sends(Start::Request("ACK"), "ACK", "a", "a2", "t"),
            None,
            "the first target is given up"
        );
        assert_eq!(
            sends(Start::Request("ACK"), "ACK", "b", "b2", "t"),
            Some(Promise::Ack)
        );
    }

    #[test]
    fn i9_each_message_requires_its_commit() {
        let all = [
            Known::Nothing,
            Known::Rings,
            Known::GivenUp,
            Known::Answered,
        ];
        let is_allowed_by = |promise: Promise| all.map(|known| promise.is_allowed_by(known, 1));
        assert_eq!(is_allowed_by(Promise::Trying), [false, true, true, true]);
        assert_eq!(is_allowed_by(Promise::Invite(1)), [false, true, true, true]);
        assert_eq!(is_allowed_by(Promise::Invite(2)), [false; 4]);
        assert_eq!(is_allowed_by(Promise::Answer), [true, false, true, true]);
        assert_eq!(is_allowed_by(Promise::Ack), [true, false, true, true]);
        assert_eq!(is_allowed_by(Promise::Refusal), [true, false, false, true]);
        assert_eq!(is_allowed_by(Promise::Bye), [true, true, true, false]);
        assert_eq!(is_allowed_by(Promise::Cancel), [true, false, true, true]);
    }

    #[test]
    fn i9_a_bye_explains_an_early_ack_that_the_network_has_corrupted() {
        let mut early = CommitBeforeSend::new(&Plan::default(), Arc::default());
        early.early_acks.insert(
            ("a".to_owned(), String::new()),
            EarlyAck {
                violation: String::new(),
                bye_due: Instant::ZERO,
            },
        );
        early.effects.harm(
            crate::world::fault::Kind::Corruption,
            b"ACK sip:+31300000001@x",
        );
        assert!(early.effects.is_corrupted(1));
        crate::checks::invariants::check_request(&mut early, "BYE", 5060, "");
        assert!(early.early_acks.is_empty());
    }
}
