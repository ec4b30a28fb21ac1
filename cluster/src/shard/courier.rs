//! Carries the mail between a shard and the main group. The shard's leader does; any other of its nodes steps in when letters
//! lie for too long, since the leader may be cut off from the main group.

use std::sync::Arc;
use std::time::Duration;

use machine::Instant;
use machine::museum::planted;

use super::member::Member;
use super::{MainGroup, Order, ShardCommand};
use crate::command::{Batch, Command};
use crate::proposer::Urgency;
use crate::raft::Leader;
use crate::replica::Replica;

/// What one node remembers of one shard's mail.
#[derive(Debug, Default)]
pub(super) struct Courier {
    news: Wait,
    orders: Wait,
    /// When news that nobody waits for go next.
    news_due: Instant,
    /// How many orders this process has put into its stream to the shard.
    ordered: u64,
    /// When the shard is told next which of its letters it need not keep.
    receipt_due: Instant,
}

/// Since when the same letter is the next to be read.
#[derive(Debug, Default)]
struct Wait(Option<(u64, Instant)>);

impl Wait {
    /// For how long it has lain, if there is one.
    fn lain(&mut self, now: Instant, read: u64, written: u64) -> Option<Duration> {
        self.0 =
            (read < written).then(|| self.0.filter(|(before, _)| *before == read).unwrap_or((read, now)));
        self.0.map(|(_, since)| now.since(since))
    }
}

impl Courier {
    /// Carries what is due: one parcel each way at a time.
    pub(super) fn round(&mut self, now: Instant, main: &MainGroup, member: &Member) {
        let leads = member.outbox.group.leader().0 == Leader::Me;
        let is_mine = |lain: Duration| leads || (lain >= STEP_IN && !planted("only-the-leader-carries"));
        let Some((read, carried)) = member.delivered() else { return };
        let (written, awaited, confirmed, obeyed) =
            member.read(|it| (it.post.written(), it.awaited, it.post.confirmed, it.post.read));
        let is_full = written.saturating_sub(read) >= super::mail::PARCEL_MAX as u64;
        let is_due = awaited > read || is_full || now >= self.news_due;
        if self.news.lain(now, read, written).is_some_and(is_mine) && carried <= read && is_due {
            member.carry();
            self.news_due = now.next_beat(NEWS_EVERY);
        }
        let owes_receipt = leads && confirmed < read && now >= self.receipt_due && !member.is_stalled();
        let parcel = main.replica.read(|state| {
            let post = &state.shards().get(member.id)?.post;
            let has_orders = self.orders.lain(now, obeyed, post.written()).is_some_and(is_mine);
            ((has_orders || owes_receipt) && self.ordered <= obeyed).then(|| post.parcel(obeyed))
        });
        if let Some(parcel) = parcel {
            let is_awaited =
                parcel.letters.iter().any(|it| !matches!(it, Order::Lend(..) | Order::Forget(_)));
            let urgency = if is_awaited { Urgency::Urgent } else { Urgency::Lazy };
            (self.ordered, self.receipt_due) =
                (parcel.after + parcel.letters.len() as u64, now + RECEIPT_EVERY);
            member.outbox.proposer.tell(Command::Orders(Box::new(parcel)), urgency);
        }
    }
}

/// How many batches reach the main group together with one: all shards send their news on the same beat.
pub(crate) fn news_company(replica: Arc<Replica>) -> impl Fn(&Batch) -> usize {
    let is_news =
        |command: &Command| matches!(command, Command::Shard(it) if matches!(**it, ShardCommand::News(..)));
    move |batch| match batch.commands.last().is_some_and(is_news) {
        true => replica.read(|state| state.shards().iter().count()),
        false => 1,
    }
}

/// Well within T1 (RFC 3261 §17.1.1.1): every node knows of a call before its INVITE is repeated.
const NEWS_EVERY: Duration = Duration::from_millis(100);
/// After so long another node than the leader carries.
const STEP_IN: Duration = Duration::from_millis(300);
const RECEIPT_EVERY: Duration = Duration::from_secs(1);
