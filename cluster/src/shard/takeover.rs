//! The takeover of a home whose answered calls are frozen in shards. Its holder reads their records from the shards and
//! carries the calls at once. It then moves them to the main group, a batch at a time.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use machine::Instant;
use machine::museum::planted;
use record::{CallId, CallRecord, Epoch, HomeId, NodeId};

use super::frozen::Reading;
use super::member::Member;
use super::{FrozenCalls, FrozenRange, MainGroup, ShardCommand, ShardId};
use crate::model::shard::RECORDS_MAX;
use crate::state::{LiveCall, State};

/// One home in one epoch.
pub(super) struct Takeover {
    home: HomeId,
    epoch: Epoch,
    phase: Phase,
    records: BTreeMap<CallId, Arc<CallRecord>>,
    /// The calls whose move to the main group is not proposed yet.
    unfetched: BTreeMap<CallId, Arc<CallRecord>>,
}

enum Phase {
    /// The records are being read.
    Reading {
        shards: BTreeMap<ShardId, Source>,
        last_progress: Instant,
    },
    /// The records are complete; the next batch moves at this time.
    Moving(Instant),
    /// All have been proposed.
    Moved,
    /// They could not be read, and come through the main group.
    Failed,
}

/// Where the records of one shard come from.
enum Source {
    /// This node's own replica, which has yet to apply the fence. Others are asked from this time on.
    Own(Instant),
    /// Other replicas.
    Others(Reading),
    /// All are read. The main group must have read this many of the shard's events.
    Done(u64),
}

impl Takeover {
    pub(super) fn new(now: Instant, home: HomeId, epoch: Epoch) -> Takeover {
        let phase = Phase::Reading {
            shards: BTreeMap::new(),
            last_progress: now,
        };
        Takeover {
            home,
            epoch,
            phase,
            records: BTreeMap::new(),
            unfetched: BTreeMap::new(),
        }
    }

    pub(super) const fn epoch(&self) -> Epoch {
        self.epoch
    }

    /// Whether this node has the record of every call of the home.
    pub(super) const fn is_complete(&self) -> bool {
        matches!(self.phase, Phase::Moving(_) | Phase::Moved)
    }

    /// The record of a call that only a shard stores.
    pub(super) fn record(&self, state: &State, call: CallId) -> Option<Arc<CallRecord>> {
        if !self.is_complete() {
            return None;
        }
        let record = self.records.get(&call)?;
        Some(state.summary(call)?.reconcile(record.clone()))
    }

    /// The records of all such calls.
    pub(super) fn records(&self, state: &State) -> impl Iterator<Item = Arc<CallRecord>> {
        self.records
            .keys()
            .filter_map(|call| self.record(state, *call))
    }

    /// Proposes the move of a call to the main group, unless that is done. The call's commands must follow it.
    pub(super) fn fetch(&mut self, main: &MainGroup, call: CallId) {
        if planted("frozen-call-unfetched") {
            self.unfetched.remove(&call);
        }
        if let Some(record) = self.unfetched.remove(&call) {
            main.submit(ShardCommand::FetchFrozen(vec![record]));
        }
    }

    /// The same for a batch of calls. Returns their number.
    pub(super) fn fetch_batch(&mut self, main: &MainGroup) -> usize {
        let calls = std::iter::from_fn(|| self.unfetched.pop_first()).take(RECORDS_MAX);
        let records: Vec<_> = calls.map(|(_, record)| record).collect();
        let count = records.len();
        if count > 0 {
            main.submit(ShardCommand::FetchFrozen(records));
        }
        count
    }

    /// Handles another replica's response.
    pub(super) fn receive(&mut self, now: Instant, range: FrozenRange, calls: Option<FrozenCalls>) {
        if let Phase::Reading {
            shards,
            last_progress,
        } = &mut self.phase
            && let Some(Source::Others(reading)) = shards.get_mut(&range.shard)
            && reading.receive(now, range, calls.as_ref())
        {
            *last_progress = now;
            for record in calls.into_iter().flat_map(|calls| calls.records) {
                self.records.insert(record.id, record);
            }
        }
    }

    /// Does what is due. Returns when to be called again.
    pub(super) fn round(
        &mut self,
        main: &MainGroup,
        members: &BTreeMap<ShardId, Arc<Member>>,
    ) -> Option<Instant> {
        let now = main.now();
        let detect = main.config.detect;
        match self.phase {
            // A node without shards proposes directly to the main group, so it can't put a record before a command.
            Phase::Reading { .. } if main.config.shard_size == 0 => {
                self.finish(main, Phase::Failed)
            }
            Phase::Reading { last_progress, .. } => {
                if self.read(main, members) {
                    self.unfetched = self.records.clone();
                    // The calls are rebuilt first.
                    self.phase = Phase::Moving(now + detect);
                } else if now.since(last_progress) >= detect * READ_TIMEOUT_FACTOR {
                    tracing::warn!(
                        home = self.home.0,
                        "can't read a home's calls from its shards; requesting them through the main group"
                    );
                    self.finish(main, Phase::Failed);
                }
            }
            Phase::Moving(due) if now >= due => {
                self.phase = Phase::Moving(now + MOVE_EVERY);
                if main.proposer.backlog().commands < BACKLOG_MAX && self.fetch_batch(main) == 0 {
                    self.finish(main, Phase::Moved);
                }
            }
            Phase::Moving(_) | Phase::Moved | Phase::Failed => {}
        }
        match self.phase {
            Phase::Reading { .. } => Some(now + POLL),
            Phase::Moving(due) => Some(due),
            Phase::Moved | Phase::Failed => None,
        }
    }

    /// The shards hand over whatever is left, and the main group's claim ends.
    fn finish(&mut self, main: &MainGroup, phase: Phase) {
        debug_assert!(self.unfetched.is_empty(), "carried calls move first");
        self.phase = phase;
        main.submit(ShardCommand::HandOver(self.home));
    }

    /// Continues reading. Returns whether every call of the home is known.
    fn read(&mut self, main: &MainGroup, members: &BTreeMap<ShardId, Arc<Member>>) -> bool {
        let Phase::Reading { shards, .. } = &mut self.phase else {
            return false;
        };
        let now = main.now();
        let mut is_complete = true;
        let claims: Vec<_> = main.replica.read(|state| {
            let claims = state.shards().iter().filter_map(|(id, shard)| {
                let all = FrozenRange::all(id, self.home, shard.claim(self.home)?);
                Some((all, shard.post.read))
            });
            claims.collect()
        });
        for (all, events_read) in claims {
            let own = members.get(&all.shard);
            let wait = if own.is_some() {
                main.config.detect
            } else {
                Duration::ZERO
            };
            let source = shards.entry(all.shard).or_insert(Source::Own(now + wait));
            if let Source::Own(until) = *source {
                if let Some(calls) =
                    own.and_then(|member| member.read(|state| state.frozen(&all, usize::MAX)))
                {
                    *source = Source::Done(calls.events);
                    self.records
                        .extend(calls.records.into_iter().map(|record| (record.id, record)));
                } else if now >= until {
                    *source = Source::Others(from_others(main, all));
                }
            }
            if let Source::Others(reading) = source {
                while let Some((node, range)) = reading.poll_request(now) {
                    main.group.ask_frozen(node, range);
                }
                if let Some(events) = reading.finished() {
                    *source = Source::Done(events);
                }
            }
            // A record is used only with its summary, which the main group learns from these events.
            is_complete &= matches!(source, Source::Done(events) if *events <= events_read);
        }
        is_complete
    }
}

/// Starts reading from a shard's other living replicas.
fn from_others(main: &MainGroup, all: FrozenRange) -> Reading {
    let (live, sources) = main.replica.read(|state| {
        let replicas = state
            .shards()
            .get(all.shard)
            .into_iter()
            .flat_map(|shard| shard.replicas.iter().copied());
        let is_source =
            |id: &NodeId| *id != main.config.node && state.node(*id).is_some_and(|node| node.alive);
        (state.live(), replicas.filter(is_source).collect())
    });
    let is_frozen = |call: &LiveCall<'_>| match call {
        LiveCall::Summary(summary) => summary.home == all.home && summary.shard == all.shard,
        LiveCall::Full(_) => false,
    };
    let known: Vec<CallId> = live.iter().filter(is_frozen).map(LiveCall::id).collect();
    Reading::new(all, &known, sources, main.config.detect)
}

/// The time without progress after which reading is given up, as a multiple of `cluster.detect`.
const READ_TIMEOUT_FACTOR: u32 = 3;
const POLL: Duration = Duration::from_millis(5);
/// 2,560 calls a second.
const MOVE_EVERY: Duration = Duration::from_millis(50);
/// No batch moves while this many of the node's commands wait for the main group.
const BACKLOG_MAX: usize = RECORDS_MAX * 4;
