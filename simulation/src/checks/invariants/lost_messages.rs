//! Finds the messages that were lost with a node's own address, or refused by a node that could not commit or that
//! diverts calls. Only their calls have an excuse.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;
use std::sync::Arc;
use std::time::Duration;

use machine::Instant;
use node::NodeHandle;

use super::{Invariant, Sent, View};
use crate::world::fault::{Effects, Exception, Kind};
use crate::world::plan::{Plan, node_at};
use crate::world::sip_text::{SipText, Start, headers, number_in};

/// Records those messages in the effects. It reports no violation itself.
#[derive(Debug)]
pub(super) struct LostMessages {
    effects: Arc<Effects>,
    /// The open transactions at nodes' own addresses, each with its machine. That of an INVITE includes its ACK.
    open: BTreeMap<Transaction, u64>,
    /// The transactions that were completed since the last inspection, by a message that may still be in transit.
    completed: BTreeSet<Transaction>,
    inspected_at: Instant,
    /// The times of the drains that were told to divert calls.
    diversions: Vec<Range<Instant>>,
}

#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
struct Transaction {
    number: u32,
    call_id: String,
    from_tag: String,
    cseq: u32,
    method: String,
}

impl LostMessages {
    pub(super) fn new(plan: &Plan, effects: Arc<Effects>) -> LostMessages {
        for call in plan.calls.iter().filter(|call| node_at(call.to).is_some()) {
            effects.use_fixed_home(call.number);
        }
        let diversions = plan
            .faults
            .iter()
            .filter(|fault| fault.kind == Kind::DrainAndResume && fault.amount > 0)
            .map(|fault| fault.from..fault.until + RESUMED_WITHIN)
            .collect();
        LostMessages {
            effects,
            open: BTreeMap::new(),
            completed: BTreeSet::new(),
            inspected_at: Instant::ZERO,
            diversions,
        }
    }
}

impl Invariant for LostMessages {
    fn sent(&mut self, sent: &Sent<'_>) -> Option<String> {
        let message = sent.message?;
        let number = message.number?;
        let (cseq, method) = message.cseq;
        if matches!(message.start, Start::Response(500 | 503))
            && sent
                .node(sent.process.node())
                .is_some_and(is_unable_to_commit)
        {
            self.effects
                .lose(sent.at, number, method, Exception::Unavailable);
        }
        if is_diverted(sent, &message) && self.diversions.iter().any(|time| time.contains(&sent.at))
        {
            self.effects
                .lose(sent.at, number, method, Exception::Unavailable);
        }
        let machine = node_at(sent.from.ip()).or(node_at(sent.to.ip()))?;
        self.effects.use_fixed_home(number);
        let transaction = Transaction {
            number,
            call_id: message.call_id.to_owned(),
            from_tag: message.from_tag.to_owned(),
            cseq,
            method: if method == "ACK" { "INVITE" } else { method }.to_owned(),
        };
        if completes(&message) {
            self.completed.insert(transaction.clone());
        }
        self.open.insert(transaction, machine);
        None
    }

    fn inspect(&mut self, view: &View<'_>) -> Option<String> {
        let since = std::mem::replace(&mut self.inspected_at, view.at);
        let mut lost: BTreeSet<u64> = self.open.values().copied().collect();
        lost.retain(|machine| !serves(view, *machine));
        for (transaction, _) in self
            .open
            .extract_if(.., |_, machine| lost.contains(machine))
        {
            self.effects.lose(
                since,
                transaction.number,
                &transaction.method,
                Exception::FixedHomeLost,
            );
        }
        for transaction in std::mem::take(&mut self.completed) {
            self.open.remove(&transaction);
        }
        None
    }
}

/// Records that a node without a working disk refuses the INVITE of a transfer, or that of a placed call's second half.
/// Such an INVITE does not pass the network.
pub(crate) fn note_shed_transfer(now: Instant, node: &NodeHandle, number: u32, effects: &Effects) {
    let cluster = node.cluster();
    // Without a lease, the INVITE waits.
    if !cluster.may_send() || !is_unable_to_commit(node) {
        return;
    }
    let is_dialling = cluster.read(|state| {
        state.calls().any(|record| {
            number_in(record.admit.facts.to.as_bytes()) == Some(number)
                && state.home(record.home).and_then(|home| home.holder) == Some(cluster.node())
                && record
                    .transfers
                    .as_ref()
                    .is_some_and(|transfers| transfers.is_dialling())
        })
    });
    if is_dialling && effects.lost_transaction(number, "INVITE", now).is_none() {
        effects.lose(now, number, "INVITE", Exception::Unavailable);
    }
}

fn completes(message: &SipText<'_>) -> bool {
    match message.start {
        Start::Request(method) => method == "ACK",
        Start::Response(status) => status >= 200 && message.cseq.1 != "INVITE",
    }
}

/// Whether a node is not ready for another reason than a drain, during which its floating homes must go on serving.
fn is_unable_to_commit(node: &NodeHandle) -> bool {
    !node.is_ready() && !is_drained(node)
}

fn is_drained(node: &NodeHandle) -> bool {
    let cluster = node.cluster();
    cluster.read(|state| {
        state
            .node(cluster.node())
            .is_some_and(|entry| entry.drained.is_some())
    })
}

/// Whether a drained node sends a caller to another floating home, as `node drain --divert` may.
fn is_diverted(sent: &Sent<'_>, message: &SipText<'_>) -> bool {
    if message.is_final_to_invite() != Some(503)
        || sent.connection.is_none()
        || !headers(sent.bytes, "Warning").any(|warning| warning.contains(DIVERTED))
    {
        return false;
    }
    let Some(node) = sent.node(sent.process.node()) else {
        return false;
    };
    is_drained(node) && node.config().floating.len() > 1
}

/// The time in which a node learns of the end of its drain.
const RESUMED_WITHIN: Duration = Duration::from_secs(2);
/// The beginning of such a refusal's Warning text.
pub(super) const DIVERTED: &str = "this address is about to move";

/// Whether the node of a machine keeps the calls at its own address. It does so during another node's election too.
fn serves(view: &View<'_>, machine: u64) -> bool {
    let mut nodes = view.nodes.iter();
    let Some(node) = nodes.find(|node| node_at(node.config().media) == Some(machine)) else {
        return false;
    };
    let id = node.cluster().node();
    let has_evicted = |other: &NodeHandle| {
        other.cluster().read(|state| {
            state
                .nodes()
                .any(|(known, entry)| known == id && !entry.alive)
        })
    };
    let awaits_lease = !node.cluster().may_send();
    (node.is_ready() || awaits_lease) && !view.nodes.iter().any(has_evicted)
}
