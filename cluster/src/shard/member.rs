//! A node's part in one shard: its copy, its log, and its stream of proposals.

use std::collections::{BTreeMap, BTreeSet};
use std::future::poll_fn;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::task::Poll;

use env::{Chunks, Task};
use futures::StreamExt as _;
use futures::channel::mpsc::{UnboundedReceiver, UnboundedSender, unbounded};
use machine::Instant;
use machine::museum::planted;
use record::{CallId, CallRecord, Incarnation, NodeId};
use tokio::sync::Notify;

use super::files::Files;
use super::{Listeners, MainGroup, SHARD_BEAT, ShardCommand, ShardId, ShardState};
use crate::command::{Command, Stamped, Verdict};
use crate::log::{Log, LogHealth};
use crate::raft::{
    Group, GroupParams, OpenError, RaftError, Received, find_snapshot, of_shard, written_from,
};
use crate::replica::proposer::{Pace, Proposer, Urgency};
use crate::replica::{Install, Replicated};
use crate::seams::{Seams, seeded_rng};
use crate::services::outbox::Outbox;
use crate::services::rounds::Rounds;
use crate::state::SnapshotError;

/// This node in a shard.
pub(crate) struct Member {
    pub(super) id: ShardId,
    pub(crate) outbox: Outbox,
    pub(super) log: Log,
    main: Arc<MainGroup>,
    copy: Arc<ShardCopy>,
    /// The number of the shard's messages that this process has proposed to the main group.
    forwarded: Mutex<u64>,
    /// The closing calls that this process has moved to the main group, and that the shard may still have.
    pub(super) moved_closing: Mutex<BTreeSet<CallId>>,
    running: Mutex<Running>,
}

#[derive(Default)]
struct Running {
    tasks: Vec<Box<dyn Task>>,
    frames: Option<UnboundedSender<(NodeId, Vec<u8>)>>,
    /// The time of the last frame from each other node in this shard.
    last_frame_at: BTreeMap<NodeId, Instant>,
}

/// This node's replica of the shard's state, and its listeners.
struct ShardCopy {
    node: NodeId,
    state: Mutex<ShardState>,
    applied: AtomicU64,
    proposer: Proposer,
    listeners: Listeners,
    round_ended: Notify,
}

impl Member {
    /// Opens what the disk holds of a shard. It takes no part before [`Member::begin`].
    pub(super) async fn open(main: Arc<MainGroup>, id: ShardId) -> Result<Member, OpenError> {
        let config = &main.config;
        let node = main.config.node;
        let seams = Seams {
            disk: Arc::new(Files::new(main.seams.disk.clone(), id)),
            ..main.seams.clone()
        };
        let mut rng = seeded_rng(&seams);
        let log = Log::open(
            seams.disk.clone(),
            seams.clock.clone(),
            config.segment_len,
            rng.next_u64(),
        );
        let log = log.await.map_err(RaftError::Log)?;
        log.syncs().count_in(&main.syncs);
        let (state, snapshot) = find_snapshot(&*seams.disk, ShardState::from_snapshot)?;
        // There are no heartbeats to repeat a lost commit notification.
        let proposer = main.proposer.sibling(Pace {
            resend: config.detect / 2,
            ..config.pace
        });
        proposer.set_beat(Some(SHARD_BEAT));
        let state = Mutex::new(state);
        let applied = AtomicU64::new(0);
        let listeners = main.listeners.clone();
        let copy = Arc::new(ShardCopy {
            node,
            state,
            applied,
            proposer: proposer.clone(),
            listeners,
            round_ended: Notify::new(),
        });
        let params = GroupParams {
            node,
            shard: id,
            detect: config.detect,
            entries_kept: config.entries_kept,
            log: log.clone(),
            seams: seams.clone(),
            rng,
            replicated: copy.clone(),
            snapshot,
        };
        let group = Group::start_without_heartbeats(params)
            .await
            .map_err(RaftError::Stopped)?;
        let replica = main.replica.clone();
        let users =
            replica.read(|state| state.shards().get(id).map_or(1, |shard| shard.users.len()));
        let rounds = Rounds::new(move |_| users);
        let outbox = Outbox {
            proposer,
            group,
            rounds,
            time: Arc::new(move |_| replica.time()),
            seams,
        };
        Ok(Member {
            id,
            outbox,
            log,
            main,
            copy,
            forwarded: Mutex::default(),
            moved_closing: Mutex::default(),
            running: Mutex::default(),
        })
    }

    /// Starts taking part, as this incarnation of the node.
    pub(super) fn begin(self: &Arc<Self>, incarnation: Incarnation) {
        let outbox = &self.outbox;
        let listeners = self.main.listeners.clone();
        outbox.proposer.begin_in(self.id, incarnation);
        let (frames, incoming) = unbounded();
        let mut tasks = outbox.begin();
        tasks.push(outbox.spawn("shard frames", self.clone().listen(incoming)));
        tasks.push(outbox.spawn(
            "shard leader",
            outbox.clone().follow(move || listeners.wake()),
        ));
        *lock(&self.running) = Running {
            tasks,
            frames: Some(frames),
            last_frame_at: BTreeMap::new(),
        };
    }

    /// Stops this node's tasks and its Raft group for the shard.
    pub(super) async fn stop(&self) {
        let running = std::mem::take(&mut *lock(&self.running));
        for task in &running.tasks {
            task.abort();
        }
        // Close the channel of frames before the group stops.
        drop(running);
        self.outbox.group.stop().await;
    }

    /// A frame has come for this shard.
    pub(super) fn receive(&self, from: NodeId, bytes: Vec<u8>) {
        let mut running = lock(&self.running);
        running
            .last_frame_at
            .insert(from, self.outbox.seams.clock.now());
        if let Some(frames) = &running.frames {
            // The receiver is gone once the member has stopped.
            let _ = frames.unbounded_send((from, bytes));
        }
    }

    async fn listen(self: Arc<Self>, mut frames: UnboundedReceiver<(NodeId, Vec<u8>)>) {
        let outbox = &self.outbox;
        let mut answers = self.outbox.group.answers();
        let read = poll_fn(|cx| {
            while let Poll::Ready(Some((from, bytes))) = frames.poll_next_unpin(cx) {
                let Some((_, frame)) = of_shard(&bytes) else {
                    continue;
                };
                match outbox
                    .group
                    .receive(&mut answers, from, frame, cx, || self.probe())
                {
                    Some(Received::Proposed(stamped)) => outbox.take(from, stamped),
                    Some(Received::Refused(incarnation, seq)) => outbox.refused(incarnation, seq),
                    _ => {}
                }
            }
            answers.poll(cx);
            Poll::<()>::Pending
        });
        outbox.group.scope(read).await;
    }

    /// Proposes a tick to check that the shard can commit. A leader announces its commit index only on a new commit.
    pub(super) fn probe(&self) {
        if self.outbox.proposer.backlog().commands == 0 {
            self.outbox.proposer.submit(Command::Tick, Urgency::Urgent);
        }
    }

    /// The time of the last frame from a node in this shard.
    pub(super) fn last_frame_at(&self, node: NodeId) -> Instant {
        lock(&self.running)
            .last_frame_at
            .get(&node)
            .copied()
            .unwrap_or_default()
    }

    /// Reads this node's replica.
    pub(super) fn read<R>(&self, reader: impl FnOnce(&ShardState) -> R) -> R {
        reader(&lock(&self.copy.state))
    }

    /// The calls of a shard that will never decide again, with all that this node's log has of them. A log learns only with
    /// its next write that its last entries were committed, and those that were not have had no effect that they could contradict.
    pub(super) fn last_records(&self) -> BTreeMap<CallId, Arc<CallRecord>> {
        let mut state = self.read(ShardState::clone);
        let mut records: BTreeMap<_, _> = state
            .calls()
            .map(|record| (record.id, record.clone()))
            .collect();
        let written = written_from(&self.log, self.applied() + 1).unwrap_or_else(|error| {
            tracing::warn!(shard = %self.id, %error, "the last changes of a lost shard's calls can't be read");
            Vec::new()
        });
        for stamped in &written {
            if planted("salvaged-without-the-last-entries") {
                break;
            }
            if state.apply(stamped, &mut Vec::new()) != Verdict::Repeated {
                records.extend(state.calls().map(|record| (record.id, record.clone())));
            }
        }
        records
    }

    /// The index of the last batch that this process has applied.
    pub(super) fn applied(&self) -> u64 {
        self.copy.applied.load(Ordering::Relaxed)
    }

    /// Waits until this node has applied further batches.
    pub(super) async fn round_ended(&self) {
        self.copy.round_ended.notified().await;
    }

    /// Whether a batch has waited for longer than an election takes.
    pub(super) fn is_stalled(&self) -> bool {
        self.outbox.proposer.backlog().oldest >= self.main.config.detect
    }

    /// Why this node can't take part any more, if that is so.
    pub(super) fn failure(&self) -> Option<String> {
        match self.log.health() {
            LogHealth::Failed(kind) => Some(format!("its log can't be written: {kind}")),
            LogHealth::ReadOnly => Some("the disk is read-only".to_owned()),
            _ => self.outbox.group.stopped().map(|why| why.to_string()),
        }
    }

    /// The number of the shard's messages that the main group has read, and the number that this process has sent.
    pub(super) fn delivered(&self) -> Option<(u64, u64)> {
        let read = self
            .main
            .replica
            .read(|state| Some(state.shards().get(self.id)?.post.read))?;
        Some((read, *lock(&self.forwarded)))
    }

    /// Sends the next batch of events to the main group; `false` if there are none.
    pub(super) fn forward_events(&self) -> bool {
        let Some((read, _)) = self.delivered() else {
            return false;
        };
        let mut forwarded = lock(&self.forwarded);
        let batch = self.read(|state| state.events(read.max(*forwarded)));
        let has_events = !batch.messages.is_empty();
        if has_events {
            *forwarded = batch.after + batch.messages.len() as u64;
            self.main
                .submit_batched(ShardCommand::Events(self.id, batch));
        }
        has_events
    }

    /// Sends all events, so that the main group has them before this node's next proposal.
    pub(super) fn forward_all_events(&self) {
        while self.forward_events() {}
    }
}

impl Replicated for ShardCopy {
    fn apply(&self, index: u64, _: u64, stamped: &Stamped) -> bool {
        let batch = &stamped.batch;
        let mut ended = Vec::new();
        let (verdict, is_awaited) = {
            let mut state = lock(&self.state);
            let before = state.awaited;
            (state.apply(stamped, &mut ended), state.awaited != before)
        };
        self.applied.store(index, Ordering::Relaxed);
        if batch.node == self.node
            && let Some(outcomes) = self.proposer.applied(batch, verdict)
        {
            self.listeners.ended(&ended);
            self.listeners.applied(batch, outcomes);
        }
        if is_awaited {
            self.listeners.wake();
        }
        is_awaited
    }

    fn end_round(&self) -> Vec<NodeId> {
        self.round_ended.notify_one();
        Vec::new()
    }

    fn pack(&self, label: Vec<u8>) -> Chunks {
        Box::new(lock(&self.state).clone().into_snapshot(label))
    }

    fn unpack(self: Arc<Self>, bytes: &[u8]) -> Result<Install, SnapshotError> {
        let (_, state) = ShardState::from_snapshot(bytes)?;
        Ok(Arc::new(move |(_, index)| {
            *lock(&self.state) = state.clone();
            self.applied.store(index, Ordering::Relaxed);
            if let Some(own) = self
                .proposer
                .in_flight()
                .filter(|sent| state.has_applied(&sent.batch))
            {
                self.proposer.forget(&own.batch);
                self.listeners.lost(&own.batch);
            }
        }))
    }
}

pub(super) fn lock<T: ?Sized>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}
