//! I-9: no message is sent before the change it depends on is committed, emergency calls aside: no 100 before the
//! admission, no INVITE before its attempt, no 200 to the caller and no ACK to the callee before the answer, no refusal
//! and no 200 to a BYE before the end, no 200 to a CANCEL before the cancellation.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use call::{CallRecord, Phase};

use machine::Instant;
use machine::museum::planted;
use node::NodeHandle;

use super::{Invariant, Sent, View, in_shards, number_of, record_of, records};
use crate::world::fault::Effects;
use crate::world::plan::variety::Variety;
use crate::world::plan::{is_callee, is_caller, node_at};
use crate::world::sip_text::{SipText, Start};

/// I-9: compares each message that a node sends with the state applied there.
#[derive(Debug)]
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
    /// Calls that some callee has answered or refused: their CANCEL comes too late.
    decided: BTreeSet<u32>,
    /// The CSeq of each caller's newest INVITE outside a dialog.
    invite_cseq: BTreeMap<u32, u32>,
    /// Whether floating addresses are kept without a majority, and so carry emergency calls too.
    keeps_floating: bool,
    /// The early ACKs, by Call-ID and To tag. A callee that was given up rightly gets one, and then a BYE follows at once.
    early_acks: BTreeMap<(String, String), EarlyAck>,
    /// The dialogs that have had our BYE. Each copy of their 2xx still gets an ACK (RFC 3261 §13.2.2.4).
    released: BTreeSet<(String, String)>,
}

/// An ACK that is a violation unless a BYE follows.
#[derive(Debug)]
struct EarlyAck {
    violation: String,
    bye_due: Instant,
}

/// The state of a call in a node's replica.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Known {
    /// Ringing, with the number of attempts.
    Rings(usize),
    /// The caller has given up: an answer that crosses it is acknowledged and ended at once.
    GivenUp(usize),
    /// Answered, with the number of attempts.
    Answered(usize),
    Nothing,
}

/// The commitment that a message implies.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Promise {
    /// To the caller: its call is known.
    Trying,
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
    const fn description(self) -> &'static str {
        match self {
            Promise::Trying => "a provisional answer to the caller",
            Promise::Invite(_) => "a fresh INVITE to the callee",
            Promise::Answer => "a 200 to the caller",
            Promise::Ack => "an ACK to the callee",
            Promise::Refusal => "a refusal to the caller",
            Promise::Bye => "a 200 to a BYE",
            Promise::Cancel => "a 200 to a CANCEL",
        }
    }

    /// Whether the replica's state allows this commitment.
    const fn is_allowed_by(self, known: Known) -> bool {
        match (self, known) {
            (Promise::Trying, known) => !matches!(known, Known::Nothing),
            // The INVITE of an attempt abandoned while its node had no lease may leave after another was answered.
            (
                Promise::Invite(count),
                Known::Rings(attempts) | Known::GivenUp(attempts) | Known::Answered(attempts),
            ) => count <= attempts,
            (Promise::Invite(_), Known::Nothing) => false,
            (Promise::Answer | Promise::Ack | Promise::Cancel, known) => {
                !matches!(known, Known::Rings(_))
            }
            (Promise::Refusal, known) => !matches!(known, Known::Rings(_) | Known::GivenUp(_)),
            (Promise::Bye, known) => !matches!(known, Known::Answered(_)),
        }
    }
}

/// The state of a call in a node's replica of the main group, or else in the shard that carries it.
fn known(node: &NodeHandle, nodes: &[NodeHandle], number: u32) -> Known {
    let is_current = |record: &CallRecord| {
        node.cluster().read(|state| {
            state
                .home(record.home)
                .is_some_and(|home| home.epoch <= record.epoch)
        })
    };
    let in_shard = || {
        nodes
            .iter()
            .flat_map(in_shards)
            .find(|record| number_of(record) == Some(number) && is_current(record))
    };
    let Some(record) = node
        .cluster()
        .read(|state| record_of(state, number).cloned())
        .or_else(in_shard)
    else {
        return Known::Nothing;
    };
    match &record.phase {
        Phase::Ringing {
            cancelled: true, ..
        } => Known::GivenUp(record.attempts.len()),
        Phase::Ringing { .. } => Known::Rings(record.attempts.len()),
        Phase::Answered { .. } => Known::Answered(record.attempts.len()),
    }
}

impl CommitBeforeSend {
    /// Creates the check for this variety. Skips calls whose bytes the network corrupted.
    pub fn new(effects: Arc<Effects>, variety: Variety) -> CommitBeforeSend {
        CommitBeforeSend {
            effects,
            variety,
            invites: BTreeMap::new(),
            attempts: BTreeMap::new(),
            newest: BTreeMap::new(),
            misdirected: BTreeSet::new(),
            admitted: BTreeMap::new(),
            decided: BTreeSet::new(),
            invite_cseq: BTreeMap::new(),
            keeps_floating: false,
            early_acks: BTreeMap::new(),
            released: BTreeSet::new(),
        }
    }

    /// The same, for nodes that may keep floating addresses.
    pub fn keeping(self, keeps_floating: bool) -> CommitBeforeSend {
        CommitBeforeSend {
            keeps_floating,
            ..self
        }
    }

    /// The commitment that a message implies, if any.
    fn promise(&mut self, message: &SipText<'_>, to_callee: bool) -> Option<Promise> {
        match (message.start, message.cseq.1) {
            (Start::Request("INVITE"), _) if to_callee => {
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
            (Start::Request("ACK"), _) if to_callee => {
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
            (Start::Response(..200), "INVITE") if !to_callee => Some(Promise::Trying),
            (Start::Response(200..300), "INVITE") if !to_callee => Some(Promise::Answer),
            // An INVITE without credentials, or with stale ones, is asked for them again, whatever came of the next.
            (Start::Response(407), "INVITE") if self.is_superseded(message) => None,
            (Start::Response(300..), "INVITE") if !to_callee => Some(Promise::Refusal),
            (Start::Response(200..300), "BYE") => Some(Promise::Bye),
            (Start::Response(200..300), "CANCEL") if !to_callee => Some(Promise::Cancel),
            _ => None,
        }
    }

    /// Whether a response is to the first INVITE of a call, or to one that its caller has followed by another.
    fn is_superseded(&self, message: &SipText<'_>) -> bool {
        let newest = message
            .number
            .and_then(|number| self.invite_cseq.get(&number));
        message.cseq.0 == 1 || newest.is_some_and(|newest| message.cseq.0 < *newest)
    }

    /// Whether a message is allowed regardless of the replica's state.
    fn needs_no_commit(&self, promise: Promise, number: u32, known: Known) -> bool {
        match promise {
            // It was admitted, and may be over: a copy of its INVITE came late.
            Promise::Trying => self.admitted.contains_key(&number),
            // An earlier copy could not leave its machine, and the call has ended since.
            Promise::Invite(_) => {
                known == Known::Nothing
                    && self.admitted.contains_key(&number)
                    && self.effects.is_affected(number)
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
        if self.variety.is_emergency(number)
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
}

impl Invariant for CommitBeforeSend {
    fn clause(&self) -> &'static str {
        "I-9 nothing is promised before it is committed"
    }

    fn sent(&mut self, sent: &Sent<'_>) -> Option<String> {
        let message = sent.message?;
        let node = sent.process.node();
        let to_caller = is_caller(sent.to.ip());
        let to_callee = is_callee(sent.to.ip());
        // A callee's response to the CANCEL itself decides nothing.
        if node == 0
            && message
                .is_final_to_invite()
                .is_some_and(|status| status != 487)
        {
            self.decided.extend(message.number);
        }
        if node == 0 && message.start == Start::Request("INVITE") && message.to_tag.is_empty() {
            self.invite_cseq
                .extend(message.number.map(|number| (number, message.cseq.0)));
        }
        if node != 0 && !to_caller && !to_callee && message.start == Start::Request("INVITE") {
            self.misdirected.insert(message.branch.to_owned());
        }
        if node == 0 || !(to_caller || to_callee) {
            return None;
        }
        let number = message.number?;
        let dialog = || (message.call_id.to_owned(), message.to_tag.to_owned());
        // The BYE counts also if the network has corrupted the ACK before it.
        if message.start == Start::Request("BYE") {
            self.early_acks.remove(&dialog());
            self.released.insert(dialog());
        }
        // The emergency call of a conversation tries every gateway, also those of plain calls.
        if self.effects.is_corrupted(number)
            || crate::world::plan::numbers::conversation_of(number).is_some()
        {
            return None;
        }
        let promise = self.promise(&message, to_callee)?;
        let sender = sent.node(node)?;
        let known = known(sender, sent.nodes, number);
        // The call has ended since the first copy went to another host.
        if matches!((promise, known), (Promise::Invite(_), Known::Nothing))
            && self.admitted.contains_key(&number)
            && self.misdirected.contains(message.branch)
        {
            return None;
        }
        // A message relayed for the node that adopted the call is checked against that node's replica.
        let applied = sender.cluster().applied();
        let is_allowed_by = |handle: &NodeHandle| {
            let cluster = handle.cluster();
            cluster.applied() >= applied
                && promise.is_allowed_by(self::known(handle, sent.nodes, number))
        };
        let is_violation = !sent.nodes.iter().any(is_allowed_by)
            && !self.needs_no_commit(promise, number, known)
            && !self.is_allowed_without_majority(promise, number, sent, sender);
        if !is_violation {
            return None;
        }
        let record = sender
            .cluster()
            .read(|state| record_of(state, number).cloned());
        let holder = sender
            .cluster()
            .read(|state| state.home(record.as_ref()?.home)?.holder);
        if record.is_some_and(|record| sent.is_for_starting_node(&record)) {
            return None;
        }
        let found = format!(
            "node {node} sends {} of call #{number}: {known:?}",
            promise.description()
        );
        let may_be_given_up = self
            .effects
            .lost_message(number, sent.at, sent.at)
            .is_some()
            || self.effects.counts().keys().any(|kind| kind.needs_names());
        if matches!(promise, Promise::Ack) && may_be_given_up {
            if self.released.contains(&dialog()) {
                return None;
            }
            let is_forwarded = holder.is_some_and(|holder| holder.0 != node);
            let bye_due = if is_forwarded {
                sent.at + FORWARDED_APART_MAX
            } else {
                sent.at
            };
            self.early_acks.entry(dialog()).or_insert(EarlyAck {
                violation: found,
                bye_due,
            });
            return None;
        }
        Some(found)
    }

    fn inspect(&mut self, view: &View<'_>) -> Option<String> {
        let overdue = self
            .early_acks
            .extract_if(.., |_, ack| ack.bye_due <= view.at)
            .next();
        if let Some((_, ack)) = overdue {
            return Some(ack.violation);
        }
        for number in view
            .changed
            .iter()
            .flat_map(records)
            .filter_map(|record| number_of(&record))
        {
            self.admitted.entry(number).or_insert(view.at);
        }
        None
    }
}

/// Two messages that a call sends at once may leave another node this far apart.
const FORWARDED_APART_MAX: Duration = Duration::from_millis(100);
/// A little less than 64·T1.
const OVERDUE: Duration = Duration::from_secs(31);

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn i9_only_a_callee_that_is_given_up_is_acknowledged_before_an_answer_is_committed() {
        let mut early = CommitBeforeSend::new(Arc::default(), Variety::plain());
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
            early.promise(&message, true)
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
            Known::Rings(1),
            Known::GivenUp(1),
            Known::Answered(1),
        ];
        let is_allowed_by = |promise: Promise| all.map(|known| promise.is_allowed_by(known));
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
        let mut early = CommitBeforeSend::new(Arc::default(), Variety::plain());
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
