//! Messages between the main group and a shard. Each side keeps its outgoing messages, numbered, in its own state until
//! the other has them, so any node may forward them any number of times. Encoded by position, as commands are.

use std::collections::VecDeque;
use std::sync::Arc;

use machine::museum::planted;
use machine::{ClusterTime, WallTime};
use record::{AdmittedOwners, CallId, CallRecord, Cdr, Closing, Epoch, HomeId, NodeId};
use serde::{Deserialize, Serialize};
use trunk::{Scope, Slot};

use super::{Admitted, CallStatus, Request, ShardId};

/// A command to the main group about shards.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub enum ShardCommand {
    /// The proposer requests a shard of this many nodes for its calls; 0 for none.
    Wish(u8),
    /// Creates a shard.
    Found {
        /// Its replicas, which never change.
        replicas: Vec<NodeId>,
        /// Those of them that put their calls there.
        users: Vec<NodeId>,
    },
    /// A shard takes no more calls, and is gone once it has none.
    Close(ShardId),
    /// Revokes the quota granted for these trunks and gateways.
    Recall(Vec<(Scope, ShardId)>),
    /// Events from a shard.
    Events(ShardId, MessageBatch<ShardEvent>),
    /// Moves these calls to the main group. Proposed by their holder or, for a lost shard, by a surviving replica.
    Fetch(Vec<Arc<CallRecord>>),
    /// Withdraws a call's admission request from an unresponsive shard; the main group decides instead.
    Withdraw(ShardId, CallId),
    /// Abandons a lost shard: no further events are expected from it.
    WriteOff(ShardId),
    /// Moves calls that a shard has frozen to the main group. Since version 14.
    FetchFrozen(Vec<Arc<CallRecord>>),
    /// Asks the shards to hand over the frozen calls that they still have of a home. Since version 14.
    HandOver(HomeId),
    /// Moves closing calls from a shard to the main group. Since version 17.
    FetchClosing(ShardId, Vec<Arc<Closing>>),
}

impl ShardCommand {
    /// The number of items that it contains, at least 1.
    pub(crate) fn weight(&self) -> usize {
        match self {
            ShardCommand::Events(_, batch) => batch.messages.len().max(1),
            ShardCommand::Fetch(calls) | ShardCommand::FetchFrozen(calls) => calls.len().max(1),
            ShardCommand::FetchClosing(_, rows) => rows.len().max(1),
            _ => 1,
        }
    }
}

/// A directive from the main group to a shard.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Order {
    /// Grants this many more tokens of a trunk or gateway.
    Lend(Scope, u32),
    /// Revokes its remaining tokens of a trunk or gateway.
    Recall(Scope),
    /// Revokes its right to use a nonce.
    RecallNonce(Nonce),
    /// A home has entered this epoch. The shard refuses commands of earlier epochs, and hands their calls over.
    Fence(HomeId, Epoch),
    /// The main group has this call.
    Forget(CallId),
    /// Like `Fence`, but the answered calls stay, unchanged, for the home's holder to read. Since version 14.
    Freeze(HomeId, Epoch),
}

/// An event that a shard reports to the main group.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub enum ShardEvent {
    /// It has admitted a call.
    Admitted(Admitted),
    /// A call was answered at this time.
    Answered(CallId, WallTime, ClusterTime),
    /// A call is over: its record, not rated yet, and its status if it was never answered.
    Ended(Arc<Cdr>, Option<u16>),
    /// It hands over a call whose home has changed hands.
    HandedOver(Arc<CallRecord>),
    /// It has handed over all calls of a home from before this epoch.
    Cleared(HomeId, Epoch),
    /// It has returned all its tokens of a trunk or gateway.
    Returned(Scope),
    /// It has returned a nonce.
    ReturnedNonce(Nonce),
    /// It has admitted a free call, with a token of its gateway in place of its trunk's. Since version 16, as are the next two.
    AdmittedFree(Admitted),
    /// A call has these slots and this status now.
    Changed(CallId, Vec<Slot>, Box<CallStatus>),
    /// A call waits for a decision.
    Requested(Box<Request>),
    /// It has admitted a call in a cluster with tenants. Since version 17.
    AdmittedWithOwners {
        /// The call.
        admitted: Admitted,
        /// Whether it is admitted as in `AdmittedFree`.
        is_free: bool,
        /// The owners that its node knew.
        owners: Box<AdmittedOwners>,
    },
    /// It hands over a closing call whose home has changed hands. Since version 17.
    HandedOverClosing(Arc<Closing>),
}

/// A nonce: when it was issued, and its salt.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct Nonce(pub ClusterTime, pub u64);

impl Nonce {
    /// The nonce of a digest.
    pub(crate) const fn of(proof: &auth::Use) -> Nonce {
        Nonce(proof.issued, proof.salt)
    }

    /// A use of this nonce, for checks that ignore the nonce count.
    pub(crate) const fn any_use(self) -> auth::Use {
        auth::Use {
            issued: self.0,
            salt: self.1,
            nc: 0,
        }
    }
}

/// A batch of consecutive messages.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct MessageBatch<T> {
    /// The number of messages before the first of these.
    pub after: u64,
    /// The messages.
    pub messages: Vec<T>,
    /// Acknowledgement: the number of the receiver's messages that the sender has read.
    pub read: u64,
}

/// One group's end of the message channel between two groups.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct ChannelEnd<T> {
    /// The number of its messages that the other group has acknowledged.
    pub(crate) confirmed: u64,
    /// The unacknowledged messages.
    pub(crate) messages: VecDeque<T>,
    /// The number of the other group's messages that it has read.
    pub(crate) read: u64,
}

impl<T> Default for ChannelEnd<T> {
    fn default() -> ChannelEnd<T> {
        ChannelEnd {
            confirmed: 0,
            messages: VecDeque::new(),
            read: 0,
        }
    }
}

impl<T: Clone> ChannelEnd<T> {
    /// Queues a message.
    pub(crate) fn write(&mut self, message: T) {
        self.messages.push_back(message);
    }

    /// The total number of messages ever queued.
    pub(crate) fn written(&self) -> u64 {
        self.confirmed + self.messages.len() as u64
    }

    /// The messages after the first `after`.
    pub(crate) fn after(&self, after: u64) -> impl Iterator<Item = &T> {
        let known = after.clamp(self.confirmed, self.written()) - self.confirmed;
        self.messages.range(known as usize..)
    }

    /// The next batch for a reader that has read `after` messages.
    pub(crate) fn batch(&self, after: u64) -> MessageBatch<T> {
        let after = after.clamp(self.confirmed, self.written());
        MessageBatch {
            after,
            messages: self
                .after(after)
                .take(BATCH_MESSAGES_MAX)
                .cloned()
                .collect(),
            read: self.read,
        }
    }

    /// Returns the unread messages of a batch; none if earlier messages are missing.
    pub(crate) fn open<'a, U>(&mut self, batch: &'a MessageBatch<U>) -> &'a [U] {
        let confirmed = batch.read.clamp(self.confirmed, self.written());
        self.messages.drain(..(confirmed - self.confirmed) as usize);
        self.confirmed = confirmed;
        let known = self
            .read
            .checked_sub(batch.after)
            .and_then(|known| usize::try_from(known).ok());
        let new = known
            .and_then(|known| batch.messages.get(known..))
            .unwrap_or_default();
        self.read += new.len() as u64;
        if planted("letters-read-twice") {
            return &batch.messages;
        }
        new
    }

    /// Skips any messages that are missing before a batch: they are permanently lost.
    pub(crate) fn skip_to<U>(&mut self, batch: &MessageBatch<U>) {
        self.read = self.read.max(batch.after);
    }
}

/// The maximum number of messages in a batch.
pub(crate) const BATCH_MESSAGES_MAX: usize = 512;
/// The maximum number of full records in a batch or a fetch: about 256 KiB. Heartbeats and other calls wait while the
/// leader sends them to every node, and a slow batch is forwarded a second time.
pub(crate) const RECORDS_MAX: usize = 128;

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_message_is_read_once_and_in_order_however_batches_arrive() {
        let mut writer = ChannelEnd::default();
        let mut reader = ChannelEnd::<char>::default();
        for letter in "ab".chars() {
            writer.write(letter);
        }
        let early = writer.batch(0);
        for letter in "cd".chars() {
            writer.write(letter);
        }
        assert_eq!(
            reader.open(&writer.batch(3)),
            [],
            "three before it are missing"
        );
        assert_eq!(reader.open(&early), ['a', 'b']);
        assert_eq!(reader.open(&writer.batch(1)), ['c', 'd']);
        assert_eq!(reader.open(&early), []);
        writer.write('e');
        writer.open(&reader.batch(0));
        assert_eq!(
            writer.batch(0),
            MessageBatch {
                after: 4,
                messages: vec!['e'],
                read: 0
            }
        );
    }
}
