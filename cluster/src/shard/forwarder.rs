//! Forwards messages between a shard and the main group. The shard's leader does this; any other replica takes over
//! when messages are delayed too long, since the leader may be partitioned from the main group.

use std::time::Duration;

use machine::Instant;
use machine::museum::planted;

use super::member::Member;
use super::{MainGroup, Order, ShardCommand, ShardEvent};
use crate::command::{Batch, Command};
use crate::model::shard::BATCH_MESSAGES_MAX;
use crate::raft::Leader;
use crate::replica::proposer::Urgency;

/// One node's forwarding state for one shard.
#[derive(Debug, Default)]
pub(super) struct Forwarder {
    events: Wait,
    orders: Wait,
    /// The time at which non-urgent events are next sent.
    events_due: Instant,
    /// The number of directives that this process has proposed to the shard.
    ordered: u64,
    /// The time of the next acknowledgement, which lets the shard discard delivered messages.
    receipt_due: Instant,
}

/// The next unread message, and the time since which it has been next.
#[derive(Debug, Default)]
struct Wait(Option<(u64, Instant)>);

impl Wait {
    /// The time for which the next unread message has waited, if there is one.
    fn waited(&mut self, now: Instant, read: u64, written: u64) -> Option<Duration> {
        self.0 = match self.0 {
            _ if read >= written => None,
            Some((before, since)) if before == read => Some((before, since)),
            _ => Some((read, now)),
        };
        self.0.map(|(_, since)| now.since(since))
    }
}

impl Forwarder {
    /// Forwards the messages that are due. At most one full batch in each direction is on its way.
    pub(super) fn round(&mut self, now: Instant, main: &MainGroup, member: &Member) {
        let leads = member.outbox.group.leader().0 == Leader::Me;
        let should_forward = |waited: Duration| {
            if planted("only-the-leader-carries") {
                return leads;
            }
            leads || waited >= FALLBACK_DELAY
        };
        let Some((read, forwarded)) = member.delivered() else {
            return;
        };
        let (written, awaited, confirmed, orders_read) = member.read(|state| {
            (
                state.post.written(),
                state.awaited,
                state.post.confirmed,
                state.post.read,
            )
        });
        let is_full = written.saturating_sub(read) >= BATCH_MESSAGES_MAX as u64;
        let is_due = awaited > read || is_full || now >= self.events_due;
        let waited = self.events.waited(now, read, written);
        if waited.is_some_and(should_forward) {
            let is_first = forwarded <= read;
            // Further events cost no round if they join those that wait for the main group's beat.
            let can_join = !is_first && !is_full && main.is_busy() && main.proposer.is_idle();
            let is_for_queue = || !is_full && delays_a_queue(main, member, read.max(forwarded));
            if (is_first && is_due) || can_join || is_for_queue() {
                member.forward_events();
                self.events_due = now.next_tick(EVENTS_EVERY);
            }
            if awaited > read {
                main.proposer.hurry();
            }
        }
        let owes_receipt =
            leads && confirmed < read && now >= self.receipt_due && !member.is_stalled();
        let batch = main.replica.read(|state| {
            let post = &state.shards().get(member.id)?.post;
            let has_orders = self
                .orders
                .waited(now, orders_read, post.written())
                .is_some_and(should_forward);
            ((has_orders || owes_receipt) && self.ordered <= orders_read)
                .then(|| post.batch(orders_read))
        });
        if let Some(batch) = batch {
            let is_awaited = batch
                .messages
                .iter()
                .any(|order| !matches!(order, Order::Lend(..) | Order::Forget(_)));
            let urgency = if is_awaited {
                Urgency::Urgent
            } else {
                Urgency::Lazy
            };
            self.ordered = batch.after + batch.messages.len() as u64;
            self.receipt_due = now + RECEIPT_EVERY;
            member
                .outbox
                .proposer
                .submit(Command::Orders(Box::new(batch)), urgency);
        }
    }
}

/// Whether a caller in a queue waits for one of the events after this number.
fn delays_a_queue(main: &MainGroup, member: &Member, after: u64) -> bool {
    let mut slots_left = Vec::new();
    let has_request = member.read(|state| {
        for event in state.post.after(after) {
            match event {
                ShardEvent::Requested(_) => return true,
                ShardEvent::Ended(cdr, _) => slots_left.push((cdr.id, 0)),
                ShardEvent::Changed(call, slots, _) => slots_left.push((*call, slots.len())),
                _ => {} // These release no slot.
            }
        }
        false
    });
    has_request
        || main.replica.read(|state| {
            slots_left
                .iter()
                .any(|(call, kept)| state.is_release_awaited(*call, *kept))
        })
}

/// The number of batches that reach the main group together with a given one: all shards send their events at once,
/// and so do all nodes of a busy cluster.
pub(crate) fn concurrent_batches(main: &MainGroup) -> impl Fn(&Batch) -> usize + use<> {
    let replica = main.replica.clone();
    let proposer = main.proposer.clone();
    let is_events = |command: &Command| match command {
        Command::Shard(command) => matches!(**command, ShardCommand::Events(..)),
        _ => false,
    };
    move |batch| {
        if proposer.has_beat() && !batch.commands.iter().any(Command::concerns_all) {
            return replica.read(|state| state.nodes().len());
        }
        let mut commands = batch.commands.iter();
        let last = commands.rfind(|command| !matches!(command, Command::Closed(_)));
        if last.is_some_and(is_events) {
            replica.read(|state| state.shards().iter().count())
        } else {
            1
        }
    }
}

/// Well within T1 (RFC 3261 §17.1.1.1): every node knows of a call before its INVITE is repeated.
const EVENTS_EVERY: Duration = Duration::from_millis(100);
/// The delay after which a replica other than the leader forwards.
const FALLBACK_DELAY: Duration = Duration::from_millis(300);
const RECEIPT_EVERY: Duration = Duration::from_secs(1);
