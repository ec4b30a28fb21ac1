//! A node's ordered stream of proposals. Commands are collected into batches, and one batch is in flight at a time.
//! A batch is resent until it is applied; `apply` recognises a duplicate by its sequence number.

use std::collections::BTreeSet;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use env::Clock;
use futures::channel::oneshot;
use machine::museum::planted;
use machine::{ClusterTime, Instant};
use record::{CallCommand, CallId, Epoch, HomeId, Incarnation, NodeId};
use smallvec::SmallVec;
use tokio::sync::Notify;

use crate::command::{Batch, Command, Encoding, Outcome, Stamped, Verdict, has_positional_form};
use crate::log::{SyncMetrics, SyncSample};
use crate::model::shard::ShardId;
use crate::model::takeover::HomeOpened;
use crate::state::State;

/// The longest that a command may wait to be batched with others.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Urgency {
    /// A caller is waiting for the outcome.
    Urgent,
    /// A caller is waiting, but not for its first response: batched for [`Pace::soon`] at most.
    Soon,
    /// Sent with the next batch, after [`Pace::lazy`] at most.
    Lazy,
    /// A peer is waiting, but nothing that it does depends on the outcome. Sent with the next batch, or [`Pace::refresh`]
    /// after the previous one, and so at once by an idle node.
    Refresh,
}

/// When batches are sent.
#[derive(Clone, Copy, Debug)]
pub struct Pace {
    /// Below this many commands per 100 ms, an urgent command is sent as soon as no batch is in flight.
    pub quiet: u32,
    /// Above that, urgent commands are sent at multiples of this interval, so that they share a write.
    pub interval: Duration,
    /// The longest that a command waits which is wanted soon.
    pub soon: Duration,
    /// The longest that a lazy command waits.
    pub lazy: Duration,
    /// The time after a batch in which refreshes start no other. It is well below SIP's T1, so no peer retransmits.
    pub refresh: Duration,
    /// When a batch without an answer is sent again the first time; the pause doubles up to 16 times this.
    pub resend: Duration,
}

/// The instants at which the nodes of a group send their non-urgent commands, so that their batches share a round.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Beat {
    pub(crate) interval: Duration,
    /// The time after each multiple of the interval.
    pub(crate) offset: Duration,
}

impl Beat {
    fn next(self, now: Instant) -> Instant {
        let ahead = self.interval.saturating_sub(self.offset);
        (now + ahead).next_tick(self.interval) - ahead
    }
}

impl Default for Pace {
    fn default() -> Pace {
        Pace {
            quiet: 100,
            interval: Duration::from_millis(6),
            soon: Duration::from_millis(6),
            lazy: Duration::from_millis(20),
            refresh: Duration::from_millis(100),
            resend: Duration::from_millis(500),
        }
    }
}

/// The commands that wait to be committed.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Backlog {
    /// Commands proposed and not applied.
    pub commands: usize,
    /// The age of the batch in flight.
    pub oldest: Duration,
}

/// Takes a node's proposals. Cheap to clone; all clones feed one stream.
#[derive(Clone)]
pub struct Proposer {
    shared: Arc<Shared>,
}

struct Shared {
    clock: Arc<dyn Clock>,
    pace: Pace,
    wake: Notify,
    /// Batch latency from first transmission to `apply`; the byte counter counts commands.
    commits: Arc<SyncMetrics>,
    stream: Mutex<Stream>,
}

/// A command's index in its batch, and the channel for its outcome.
type Ask = (usize, oneshot::Sender<Outcome>);

struct Stream {
    /// Whether the cluster is at a version with numbered fields.
    numbered: Arc<AtomicBool>,
    shard: ShardId,
    node: NodeId,
    incarnation: Incarnation,
    seq: u64,
    open: Vec<Command>,
    /// The calls for a `Closed` at the end of the next batch. They start no batch.
    closed: SmallVec<[CallId; 2]>,
    /// The same for `Opened`, each with the time since which it waits.
    opened: Vec<(Instant, HomeOpened)>,
    asks: Vec<Ask>,
    /// If set, it takes the place of [`Pace::soon`] and [`Pace::lazy`].
    beat: Option<Beat>,
    urgent: bool,
    wanted_by: Instant,
    in_flight: Option<InFlightBatch>,
    sent_at: Instant,
    rate: CommandRate,
    /// Whether another process has booted as this node. Nothing more is sent then.
    fenced: bool,
}

/// The number of commands per [`RATE_WINDOW`].
#[derive(Default)]
struct CommandRate {
    window_start: Instant,
    current: u32,
    previous: u32,
}

struct InFlightBatch {
    stamped: Arc<Stamped>,
    asks: Vec<Ask>,
    since: Instant,
    resend_at: Instant,
    resends: u32,
}

/// The next action of the task that sends batches.
pub(crate) enum Step {
    /// Send this batch to the leader. `true` if it is a retransmission, whose timestamp is out of date.
    Send(Arc<Stamped>, bool),
    /// Poll again at this time, or when woken.
    Wait(Instant),
    /// Poll again when woken.
    Idle,
}

impl Proposer {
    pub(crate) fn new(clock: Arc<dyn Clock>, pace: Pace, node: NodeId) -> Proposer {
        Proposer::with_metrics(Arc::default(), Arc::default(), clock, pace, node)
    }

    /// Another stream of the same node, whose commits are counted with these.
    pub(crate) fn sibling(&self, pace: Pace) -> Proposer {
        let (node, numbered) = {
            let stream = self.lock();
            (stream.node, stream.numbered.clone())
        };
        Proposer::with_metrics(
            self.shared.commits.clone(),
            numbered,
            self.shared.clock.clone(),
            pace,
            node,
        )
    }

    /// All streams of this node write numbered fields from now on, if every member reads them.
    pub(crate) fn follow_version(&self, state: &State) {
        if state.version().has_numbered_fields() {
            self.lock().numbered.store(true, Ordering::Relaxed);
        }
    }

    fn with_metrics(
        commits: Arc<SyncMetrics>,
        numbered: Arc<AtomicBool>,
        clock: Arc<dyn Clock>,
        pace: Pace,
        node: NodeId,
    ) -> Proposer {
        let stream = Stream {
            numbered,
            shard: ShardId::MAIN,
            node,
            incarnation: Incarnation(0),
            seq: 0,
            open: Vec::new(),
            closed: SmallVec::new(),
            opened: Vec::new(),
            asks: Vec::new(),
            beat: None,
            urgent: false,
            wanted_by: Instant::ZERO,
            in_flight: None,
            sent_at: Instant::ZERO,
            rate: CommandRate::default(),
            fenced: false,
        };
        let wake = Notify::new();
        let stream = Mutex::new(stream);
        Proposer {
            shared: Arc::new(Shared {
                clock,
                pace,
                wake,
                commits,
                stream,
            }),
        }
    }

    /// Directs the stream to a shard, once the process has booted.
    pub(crate) fn begin_in(&self, shard: ShardId, incarnation: Incarnation) {
        let mut stream = self.lock();
        stream.shard = shard;
        stream.incarnation = incarnation;
    }

    /// Sets when further non-urgent commands are sent.
    pub(crate) fn set_beat(&self, beat: Option<Beat>) {
        self.lock().beat = beat;
    }

    pub(crate) fn has_beat(&self) -> bool {
        self.lock().beat.is_some()
    }

    /// Makes the commands that wait urgent.
    pub(crate) fn hurry(&self) {
        let mut stream = self.lock();
        if !stream.open.is_empty() && !stream.urgent {
            stream.urgent = true;
            drop(stream);
            self.shared.wake.notify_one();
        }
    }

    /// Whether all commands are applied, apart from those that wait for a beat.
    pub(crate) fn is_idle(&self) -> bool {
        let stream = self.lock();
        let awaits_beat = stream.beat.is_some() && !stream.urgent;
        stream.in_flight.is_none() && (stream.open.is_empty() || awaits_beat)
    }

    /// The node whose stream it is.
    pub(crate) fn node(&self) -> NodeId {
        self.lock().node
    }

    /// Which group the stream goes to.
    pub(crate) fn shard(&self) -> ShardId {
        self.lock().shard
    }

    /// The batch that is in flight.
    pub(crate) fn in_flight(&self) -> Option<Arc<Stamped>> {
        Some(self.lock().in_flight.as_ref()?.stamped.clone())
    }

    /// The commands of a kind that are not applied yet, in their order.
    pub(crate) fn pending(&self, is_selected: impl Fn(&Command) -> bool) -> Vec<Command> {
        let stream = self.lock();
        let in_flight = stream
            .in_flight
            .iter()
            .flat_map(|batch| &batch.stamped.batch.commands);
        in_flight
            .chain(&stream.open)
            .filter(|command| is_selected(command))
            .cloned()
            .collect()
    }

    /// Proposes a call's command. Its outcome comes through [`crate::Applied`], in the order of proposals.
    pub fn propose(
        &self,
        home: HomeId,
        epoch: Epoch,
        call: CallId,
        command: CallCommand,
        urgency: Urgency,
    ) {
        self.push(
            Command::Call {
                call,
                home,
                epoch,
                command,
            },
            urgency,
            None,
        );
    }

    /// Proposes a command and waits for its outcome; `None` if this process was fenced off meanwhile, or was so
    /// far behind that the outcome is lost.
    pub async fn ask(&self, command: Command) -> Option<Outcome> {
        self.ask_with(command, Urgency::Urgent).await
    }

    /// The same for a command that may wait for others.
    pub(crate) async fn ask_with(&self, command: Command, urgency: Urgency) -> Option<Outcome> {
        let (sender, receiver) = oneshot::channel();
        self.push(command, urgency, Some(sender));
        receiver.await.ok()
    }

    /// Proposes a command without waiting for its outcome.
    pub(crate) fn submit(&self, command: Command, urgency: Urgency) {
        self.push(command, urgency, None);
    }

    /// Reports with the next batch that a call has closed.
    pub(crate) fn note_closed(&self, call: CallId) {
        self.lock().closed.push(call);
    }

    /// Starts a batch for the closed calls, if there are any and no batch has started for `idle`.
    pub(crate) fn flush_closed(&self, idle: Duration) {
        let mut stream = self.lock();
        if stream.closed.is_empty() || self.shared.clock.now().since(stream.sent_at) < idle {
            return;
        }
        let calls = std::mem::take(&mut stream.closed);
        drop(stream);
        self.submit(Command::Closed(calls), Urgency::Urgent);
    }

    /// Reports with the next batch that this node receives at a home.
    pub(crate) fn note_opened(&self, report: HomeOpened) {
        let now = self.shared.clock.now();
        self.lock().opened.push((now, report));
    }

    /// Starts a batch for such reports, if the last has found none for `wait`.
    pub(crate) fn flush_opened(&self, wait: Duration) {
        let now = self.shared.clock.now();
        let due = self.lock().opened.pop_if(|(at, _)| now.since(*at) >= wait);
        if let Some((_, report)) = due {
            self.submit(Command::Opened(report), Urgency::Lazy);
        }
    }

    /// The closed calls whose report is not applied yet.
    pub(crate) fn pending_closed(&self) -> BTreeSet<CallId> {
        let mut calls: BTreeSet<CallId> = self.lock().closed.iter().copied().collect();
        for command in self.pending(|command| matches!(command, Command::Closed(_))) {
            if let Command::Closed(proposed) = command {
                calls.extend(proposed);
            }
        }
        calls
    }

    /// The current backlog. A node refuses new calls while it is large: the log is slow or full.
    pub fn backlog(&self) -> Backlog {
        let stream = self.lock();
        let mut commands = stream.open.len();
        let mut oldest = Duration::ZERO;
        if let Some(in_flight) = &stream.in_flight {
            commands += in_flight.stamped.batch.commands.len();
            oldest = self.shared.clock.now().since(in_flight.since);
        }
        Backlog { commands, oldest }
    }

    /// The latency of batches, from first transmission to local apply.
    pub(crate) fn commits(&self) -> SyncSample {
        self.shared.commits.sample()
    }

    /// Whether another process has taken this node's place.
    pub fn is_fenced(&self) -> bool {
        self.lock().fenced
    }

    /// Whether a batch is the Boot that this process has in flight.
    pub(crate) fn is_booting(&self, batch: &Batch) -> bool {
        let stream = self.lock();
        stream.incarnation.0 == 0
            && stream
                .in_flight
                .as_ref()
                .is_some_and(|sent| sent.stamped.batch == *batch)
    }

    /// Waits until there may be another step.
    pub(crate) async fn woken(&self) {
        self.shared.wake.notified().await;
    }

    /// The next step. `stamp` gives the leader's time.
    pub(crate) fn next(&self, now: Instant, stamp: impl FnOnce() -> ClusterTime) -> Step {
        let pace = &self.shared.pace;
        let mut stream = self.lock();
        if stream.fenced {
            return Step::Idle;
        }
        if let Some(in_flight) = &mut stream.in_flight {
            if now < in_flight.resend_at {
                return Step::Wait(in_flight.resend_at);
            }
            if planted("batch-abandoned") && in_flight.stamped.batch.incarnation.0 != 0 {
                stream.in_flight = None;
                stream.seq -= 1;
                return Step::Wait(now);
            }
            in_flight.resends = (in_flight.resends + 1).min(4);
            in_flight.resend_at = now + pace.resend * (1 << in_flight.resends);
            return Step::Send(in_flight.stamped.clone(), true);
        }
        if stream.open.is_empty() {
            return Step::Idle;
        }
        let due = if !stream.urgent {
            stream.wanted_by
        } else if stream.rate.previous < pace.quiet || stream.open.len() >= BATCH_MAX {
            stream.sent_at
        } else {
            // Under load, urgent commands wait for the next interval, so that they share a write.
            stream.sent_at.next_tick(pace.interval)
        };
        if now < due && stream.sent_at != Instant::ZERO {
            return Step::Wait(due);
        }
        Step::Send(stream.seal(now, pace, stamp()), false)
    }

    /// The batch in flight is sent again at `at`, unless it is applied before.
    pub(crate) fn retry(&self, at: Instant) {
        let mut stream = self.lock();
        let Some(in_flight) = stream.in_flight.as_mut().filter(|sent| sent.resend_at > at) else {
            return;
        };
        in_flight.resend_at = at;
        drop(stream);
        self.shared.wake.notify_one();
    }

    /// As [`Proposer::retry`], if the batch in flight is the one that the leader has refused.
    pub(crate) fn refused(&self, incarnation: Incarnation, seq: u64, at: Instant) {
        if self.lock().is_in_flight(incarnation, seq) {
            self.retry(at);
        }
    }

    /// Drops the batch in flight if it is this one, which was already applied. Its outcomes are lost.
    pub(crate) fn forget(&self, batch: &Batch) -> bool {
        let mut stream = self.lock();
        if batch.incarnation.0 == 0 || !stream.is_in_flight(batch.incarnation, batch.seq) {
            return false;
        }
        // Waiting callers see their channels close.
        stream.in_flight = None;
        drop(stream);
        self.shared.wake.notify_one();
        true
    }

    /// Handles the verdict on a batch of this node's. Returns the outcomes, or `None` if the batch is not the one in
    /// flight.
    pub(crate) fn applied(&self, batch: &Batch, verdict: Verdict) -> Option<Vec<Outcome>> {
        let mut stream = self.lock();
        // The log may still deliver the Boots of earlier incarnations, and no Boot has a sequence number.
        let ours = stream.incarnation == batch.incarnation
            && stream.in_flight.as_ref().is_some_and(|sent| {
                sent.stamped.batch.seq == batch.seq
                    && (batch.incarnation.0 != 0 || sent.stamped.batch == *batch)
            });
        let outcomes = match verdict {
            Verdict::Applied(outcomes) if ours => outcomes,
            Verdict::Fenced if ours => {
                // Waiting callers see their channels close.
                stream.fenced = true;
                stream.in_flight = None;
                stream.open.clear();
                stream.asks.clear();
                return None;
            }
            // A duplicate, or a batch of another incarnation.
            _ => return None,
        };
        let in_flight = stream.in_flight.take()?;
        if let [Outcome::Booted(booted)] = outcomes.as_slice() {
            // Later proposals belong to this incarnation.
            stream.incarnation = booted.incarnation;
            stream.seq = 0;
        }
        let wake = !stream.open.is_empty();
        drop(stream);
        self.shared.commits.record(
            self.shared.clock.now().since(in_flight.since),
            outcomes.len(),
        );
        for (index, ask) in in_flight.asks {
            debug_assert!(index < outcomes.len(), "each command has an outcome");
            if let Some(outcome) = outcomes.get(index) {
                // The receiver may have been dropped.
                let _ = ask.send(outcome.clone());
            }
        }
        if wake {
            self.shared.wake.notify_one();
        }
        Some(outcomes)
    }

    fn push(&self, command: Command, urgency: Urgency, ask: Option<oneshot::Sender<Outcome>>) {
        let mut stream = self.lock();
        if stream.fenced {
            return;
        }
        let first = stream.open.is_empty();
        // A full batch has no reason to wait.
        let is_urgent = urgency == Urgency::Urgent || stream.open.len() + 1 >= BATCH_MAX;
        let now = self.shared.clock.now();
        let pace = &self.shared.pace;
        let wanted_by = match (stream.beat, urgency) {
            (_, Urgency::Urgent) => now,
            (_, Urgency::Refresh) => stream.sent_at + pace.refresh,
            (Some(beat), _) => beat.next(now),
            (None, Urgency::Soon) => now + pace.soon,
            (None, Urgency::Lazy) => now + pace.lazy,
        };
        let sooner = wanted_by < stream.wanted_by || (is_urgent && !stream.urgent);
        let fills = stream.open.len() + 1 == BATCH_MAX;
        if first || sooner {
            stream.wanted_by = wanted_by;
        }
        stream.urgent |= is_urgent;
        if let Some(ask) = ask {
            let index = stream.open.len();
            stream.asks.push((index, ask));
        }
        stream.open.push(command);
        // While a batch is in flight its end wakes the sender.
        let wake = (first || sooner || fills) && stream.in_flight.is_none();
        drop(stream);
        if wake {
            self.shared.wake.notify_one();
        }
    }

    fn lock(&self) -> MutexGuard<'_, Stream> {
        self.shared
            .stream
            .lock()
            .unwrap_or_else(PoisonError::into_inner)
    }
}

impl CommandRate {
    fn count(&mut self, now: Instant, commands: usize) {
        let elapsed = now.since(self.window_start);
        if elapsed >= RATE_WINDOW {
            self.previous = if elapsed < RATE_WINDOW * 2 {
                self.current
            } else {
                0
            };
            self.window_start = now;
            self.current = 0;
        }
        self.current = self
            .current
            .saturating_add(u32::try_from(commands).unwrap_or(u32::MAX));
    }
}

impl Stream {
    fn is_in_flight(&self, incarnation: Incarnation, seq: u64) -> bool {
        self.in_flight.as_ref().is_some_and(|sent| {
            let batch = &sent.stamped.batch;
            batch.incarnation == incarnation && batch.seq == seq
        })
    }

    /// Turns the oldest open commands into the batch in flight.
    fn seal(&mut self, now: Instant, pace: &Pace, time: ClusterTime) -> Arc<Stamped> {
        debug_assert!(self.in_flight.is_none(), "one batch is in flight at a time");
        debug_assert!(!self.fenced, "a fenced process proposes nothing");
        // A Boot has no sequence number: it starts the incarnation that numbers its batches.
        if self.incarnation.0 != 0 {
            self.seq += 1;
        }
        if !self.closed.is_empty() {
            let calls = std::mem::take(&mut self.closed);
            self.open.push(Command::Closed(calls));
        }
        for (_, report) in self.opened.drain(..) {
            self.open.push(Command::Opened(report));
        }
        let mut weight = 0;
        let fits = |command: &&Command| {
            let before = weight;
            weight += command.weight();
            before < BATCH_MAX
        };
        let taken = self.open.iter().take_while(fits).count();
        debug_assert!(taken > 0, "a batch has a command");
        // `open` keeps its memory, so that it does not grow anew for each batch.
        let commands: Vec<Command> = self.open.drain(..taken).collect();
        self.open.shrink_to(BATCH_MAX);
        let (mine, later) = std::mem::take(&mut self.asks)
            .into_iter()
            .partition(|(at, _)| *at < taken);
        self.asks = later;
        for (at, _) in &mut self.asks {
            *at -= taken;
        }
        self.urgent &= !self.open.is_empty();
        self.rate.count(now, commands.len());
        self.sent_at = now;
        let node = self.node;
        let incarnation = self.incarnation;
        let seq = self.seq;
        // A node that lags may forward what a shard stored after the version rose. Then every member reads numbered fields.
        let is_numbered = self.numbered.load(Ordering::Relaxed) || !has_positional_form(&commands);
        let encoding = if is_numbered {
            Encoding::Numbered
        } else {
            Encoding::Positional
        };
        let stamped = Arc::new(Stamped {
            time,
            batch: Batch {
                node,
                incarnation,
                seq,
                shard: self.shard.0,
                encoding,
                commands,
            },
        });
        // Right after an election the first write may find no leader yet.
        let resend_after = if incarnation.0 == 0 {
            BOOT_RESEND
        } else {
            pace.resend
        };
        self.in_flight = Some(InFlightBatch {
            stamped: stamped.clone(),
            asks: mine,
            since: now,
            resend_at: now + resend_after,
            resends: 0,
        });
        stamped
    }
}

/// The weight at which a batch is full: at 8 KiB for an INVITE, a batch stays below 8 MiB.
const BATCH_MAX: usize = 512;
/// The window over which load is measured.
const RATE_WINDOW: Duration = Duration::from_millis(100);
const BOOT_RESEND: Duration = Duration::from_millis(5);

#[cfg(test)]
mod tests;
