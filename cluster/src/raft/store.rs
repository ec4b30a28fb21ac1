//! openraft's log storage over [`Log`]: the newest entries in memory, all of them on disk.

use std::collections::VecDeque;
use std::fmt::Debug;
use std::io;
use std::ops::{Bound, RangeBounds};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use ::machine::museum::planted;
use futures::channel::oneshot;
use openraft::entry::RaftEntry;
use openraft::storage::{IOFlushed, LogState, RaftLogReader, RaftLogStorage};
use openraft::type_config::alias::{EntryOf, LogIdOf, VoteOf};
use openraft::{EntryPayload, OptionalSend};
use record::NodeId;

use super::types::{Entry, Place, TypeConfig, from_position, from_vote, to_position, to_vote};
use crate::codec;
use crate::command::{Command, Stamped};
use crate::log::{Done, Log};

/// The log as openraft sees it.
#[derive(Clone)]
pub(super) struct Store {
    log: Log,
    recent: Arc<Mutex<VecDeque<EntryOf<TypeConfig>>>>,
    /// This node, if there may be followers, which want its entries again.
    linked: Option<NodeId>,
}

impl Store {
    pub(super) fn new(log: Log, linked: Option<NodeId>) -> Store {
        Store {
            log,
            recent: Arc::default(),
            linked,
        }
    }

    /// Evicts the oldest entries from memory.
    fn trim(&self, recent: &mut VecDeque<EntryOf<TypeConfig>>) {
        let leader = recent
            .back()
            .map(|entry| NodeId(entry.log_id.leader_id.node_id));
        let recent_max = if leader == self.linked {
            RECENT_LEADING_MAX
        } else {
            RECENT_MAX
        };
        if recent.len() > recent_max {
            // Only what can be read back from disk may be forgotten, and what is not committed is still to be applied.
            let needed = self
                .log
                .durable()
                .min(self.log.committed().map_or(0, |at| at.index));
            while recent.len() > recent_max
                && recent.front().is_some_and(|entry| entry.index() < needed)
            {
                recent.pop_front();
            }
        }
    }

    fn recent(&self) -> MutexGuard<'_, VecDeque<EntryOf<TypeConfig>>> {
        self.recent.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn read_back(&self, first: u64, last: u64) -> io::Result<Vec<EntryOf<TypeConfig>>> {
        let entries = self.log.read(first, last)?;
        entries
            .iter()
            .map(|(at, payload)| {
                Ok(EntryOf::<TypeConfig>::new(
                    from_position(*at),
                    decode(payload)?,
                ))
            })
            .collect()
    }
}

impl RaftLogReader<TypeConfig> for Store {
    async fn try_get_log_entries<RB: RangeBounds<u64> + Clone + Debug + OptionalSend>(
        &mut self,
        range: RB,
    ) -> Result<Vec<EntryOf<TypeConfig>>, io::Error> {
        let first = match range.start_bound() {
            Bound::Included(n) => *n,
            Bound::Excluded(n) => n + 1,
            Bound::Unbounded => 0,
        };
        let end = match range.end_bound() {
            Bound::Included(n) => n + 1,
            Bound::Excluded(n) => *n,
            Bound::Unbounded => u64::MAX,
        };
        let (mut entries, from) = {
            let recent = self.recent();
            let from = recent.front().map_or(u64::MAX, RaftEntry::index);
            let skip = usize::try_from(first.saturating_sub(from)).unwrap_or(usize::MAX);
            let inside = recent
                .iter()
                .skip(skip)
                .take_while(|entry| entry.index() < end);
            (inside.cloned().collect::<Vec<_>>(), from)
        };
        if first < from && end > first {
            // These entries are no longer in memory: this node has restarted, or a follower lags.
            let mut older = self.read_back(first, from.min(end) - 1)?;
            older.append(&mut entries);
            entries = older;
        }
        Ok(entries)
    }

    async fn limited_get_log_entries(
        &mut self,
        start: u64,
        end: u64,
    ) -> Result<Vec<EntryOf<TypeConfig>>, io::Error> {
        let mut entries = self.try_get_log_entries(start..end).await?;
        let mut weight = 0;
        let mut taken = 0;
        for entry in &entries {
            weight += weigh(&entry.payload);
            // The first entry is always sent, whatever it weighs.
            if taken > 0 && weight > WEIGHT_MAX {
                break;
            }
            taken += 1;
        }
        entries.truncate(taken);
        Ok(entries)
    }

    async fn read_vote(&mut self) -> Result<Option<VoteOf<TypeConfig>>, io::Error> {
        Ok(self.log.vote().map(from_vote))
    }
}

impl RaftLogStorage<TypeConfig> for Store {
    type LogReader = Store;

    async fn get_log_state(&mut self) -> Result<LogState<TypeConfig>, io::Error> {
        let last_purged_log_id = self.log.purged().map(from_position);
        Ok(LogState {
            last_purged_log_id,
            last_log_id: self.log.last().map(from_position),
        })
    }

    async fn get_log_reader(&mut self) -> Store {
        self.clone()
    }

    async fn save_vote(&mut self, vote: &VoteOf<TypeConfig>) -> Result<(), io::Error> {
        if planted("vote-forgotten") {
            return Ok(());
        }
        let (done, durable) = completion();
        self.log.save_vote(to_vote(vote), done);
        durable.await
    }

    async fn save_committed(
        &mut self,
        committed: Option<LogIdOf<TypeConfig>>,
    ) -> Result<(), io::Error> {
        if let Some(at) = committed {
            self.log.save_committed(to_position(&at));
        }
        Ok(())
    }

    async fn read_committed(&mut self) -> Result<Option<LogIdOf<TypeConfig>>, io::Error> {
        // The commit record can't be ahead of the entries, since both are written to one log in order.
        Ok(self.log.committed().map(from_position))
    }

    async fn append<I>(
        &mut self,
        entries: I,
        callback: IOFlushed<TypeConfig>,
    ) -> Result<(), io::Error>
    where
        I: IntoIterator<Item = EntryOf<TypeConfig>> + OptionalSend,
        I::IntoIter: OptionalSend,
    {
        let mut recent = self.recent();
        let fill = |appender: &mut crate::log::Appender<'_>| {
            for entry in entries {
                appender.push(to_position(&entry.log_id), |out| {
                    encode(&entry.payload, out)
                });
                recent.push_back(entry);
            }
        };
        self.log
            .append(fill, Box::new(move |result| callback.io_completed(result)));
        self.trim(&mut recent);
        Ok(())
    }

    async fn truncate_after(&mut self, last: Option<LogIdOf<TypeConfig>>) -> Result<(), io::Error> {
        let from = last.map_or(0, |at| at.index + 1);
        {
            let mut recent = self.recent();
            while recent.back().is_some_and(|entry| entry.index() >= from) {
                recent.pop_back();
            }
        }
        let (done, durable) = completion();
        self.log.truncate(from, done);
        durable.await
    }

    async fn purge(&mut self, at: LogIdOf<TypeConfig>) -> Result<(), io::Error> {
        {
            let mut recent = self.recent();
            while recent
                .front()
                .is_some_and(|entry| entry.index() <= at.index)
            {
                recent.pop_front();
            }
        }
        let (done, durable) = completion();
        self.log.purge(to_position(&at), done);
        durable.await
    }
}

/// A callback for a write to the log, and a future of that write's result.
fn completion() -> (Done, impl Future<Output = io::Result<()>>) {
    let (sender, receiver) = oneshot::channel();
    // The receiver may have been dropped.
    let done: Done = Box::new(move |result| {
        let _ = sender.send(result);
    });
    let result = async move {
        receiver
            .await
            .unwrap_or_else(|_| Err(io::ErrorKind::BrokenPipe.into()))
    };
    (done, result)
}

pub(super) type Payload = EntryPayload<Entry, u64, Place>;

/// The size of an entry, in units of at most one INVITE.
pub(super) fn weigh(payload: &Payload) -> usize {
    let EntryPayload::Normal(entry) = payload else {
        return 1;
    };
    entry
        .0
        .batch
        .commands
        .iter()
        .map(Command::weight)
        .sum::<usize>()
        .max(1)
}

fn encode(payload: &Payload, out: &mut Vec<u8>) {
    match payload {
        EntryPayload::Blank => out.push(BLANK),
        EntryPayload::Normal(entry) => {
            out.push(NORMAL);
            codec::encode_entry(&entry.0, out);
        }
        EntryPayload::Membership(membership) => {
            out.push(MEMBERSHIP);
            codec::encode(membership, out);
        }
    }
}

/// The batches that a log has on disk from an index on, committed or not.
pub(crate) fn written_from(log: &Log, first: u64) -> io::Result<Vec<Arc<Stamped>>> {
    let mut batches = Vec::new();
    for (_, bytes) in log.read(first, u64::MAX)? {
        if let EntryPayload::Normal(Entry(stamped)) = decode(&bytes)? {
            batches.push(stamped);
        }
    }
    Ok(batches)
}

pub(super) fn decode(bytes: &[u8]) -> io::Result<Payload> {
    let invalid = |error| io::Error::new(io::ErrorKind::InvalidData, error);
    match bytes.split_first() {
        Some((&BLANK, [])) => Ok(EntryPayload::Blank),
        Some((&NORMAL, rest)) => {
            let stamped = codec::decode_entry(rest).map_err(invalid)?;
            Ok(EntryPayload::Normal(Entry(Arc::new(stamped))))
        }
        Some((&MEMBERSHIP, rest)) => Ok(EntryPayload::Membership(
            codec::decode(rest).map_err(invalid)?,
        )),
        _ => Err(invalid(codec::DecodeError::Malformed)),
    }
}

const BLANK: u8 = 0;
const NORMAL: u8 = 1;
const MEMBERSHIP: u8 = 2;
/// Entries kept in memory: enough for `apply`, which follows at once. Few, so that what is dropped is still in
/// the processor's cache.
const RECENT_MAX: usize = 64;
/// By a leader: enough for a follower that lags by a second or two.
const RECENT_LEADING_MAX: usize = 1024;
/// The maximum weight of one request to a follower. With the largest units, INVITEs of 8 KiB, that is 4 MiB; even with
/// the entry that exceeds it, a frame stays below [`env::FRAME_MAX`].
pub(super) const WEIGHT_MAX: usize = 512;
