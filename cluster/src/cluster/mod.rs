//! A node's cluster membership: recovery from disk, consensus, proposals and reads of the state.

mod audit;
pub(crate) mod billing_watch;
pub(crate) mod dispatch;
pub(crate) mod loader;
mod orders;
mod records;

use std::net::SocketAddr;
use std::pin::pin;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use env::{BoxFuture, Purpose, Task};
use futures::future::Either;
use machine::{ClusterTime, Instant, Rng};
use record::{Incarnation, NodeId};
use tokio::sync::Notify;
use trunk::Kind;

use crate::command::{Boot, Booted, Command, Outcome, Refused};
use crate::config::Config;
use crate::log::{Log, LogHealth, SyncSample};
use crate::projection::{Projection, Series};
use crate::raft::removal::{self, Removal};
use crate::raft::{
    Change, ChangeError, GroupParams, Leader, Member, OpenError, Place, Raft, RaftError, condemn,
    find_snapshot, read_divergence, read_older_copy, report_durable,
};
use crate::replica::marks::Mark;
use crate::replica::proposer::{Backlog, Proposer, Urgency};
use crate::replica::{Applied, Replica};
use crate::seams::{Seams, seeded_rng};
use crate::services::lease_service::{LeaseService, Standing};
use crate::shard::{Listeners, MainGroup, ShardId, Shards};
use crate::state::State;
use dispatch::{Dispatch, FrameSink};

/// The health of a node's membership.
#[derive(Clone, Debug)]
pub enum Health {
    /// It takes proposals.
    Ready,
    /// The disk is full: nothing is committed until there is room. Calls go on; new ones are refused.
    DiskFull,
    /// Like `DiskFull`, for a read-only file system. A node with peers exits instead, and they take over its calls.
    DiskReadOnly,
    /// A write has been under way for seconds.
    DiskHangs,
    /// A million CDRs wait to be written.
    CdrsPile,
    /// It has stopped permanently: the process should exit with this message.
    Failed(String),
}

/// The status of a node's membership, for metrics.
#[derive(Clone, Debug)]
pub struct Status {
    /// Its health.
    pub health: Health,
    /// Whether this node leads.
    pub leads: bool,
    /// The leader, if known.
    pub leader: Option<NodeId>,
    /// In which term.
    pub term: u64,
    /// The members of the cluster.
    pub members: Vec<Member>,
    /// The index of the last batch that was applied.
    pub applied: u64,
    /// Commands that wait to be committed.
    pub backlog: Backlog,
    /// Write statistics of this node's logs.
    pub syncs: SyncSample,
    /// The latency of this node's batches, from first transmission to local apply. `bytes` counts commands here.
    pub commits: SyncSample,
    /// CDRs that too few nodes have on disk.
    pub cdrs_waiting: usize,
}

/// A node's membership. Cheap to clone.
///
/// Methods that call into openraft return boxed futures: every crate that polls an `async fn` compiles it again.
#[derive(Clone)]
pub struct Cluster {
    shared: Arc<Shared>,
}

struct Shared {
    node: NodeId,
    booted: Booted,
    seams: Seams,
    log: Log,
    raft: Raft,
    replica: Arc<Replica>,
    proposer: Proposer,
    projection: Arc<Projection>,
    shards: Arc<Shards>,
    leases: Arc<LeaseService>,
    tasks: Mutex<Vec<Box<dyn Task>>>,
    snapshot_every: u64,
    /// The id of this process's next staged change.
    stages: AtomicU64,
    progress: MembershipProgress,
    failed: Mutex<Option<String>>,
    failing: Notify,
}

impl Cluster {
    /// Recovers from disk, joins the cluster and boots. `sink` receives everything that is applied from the boot on;
    /// `frames` receives the frames that other nodes send for the upper layers.
    ///
    /// # Errors
    /// The data on disk is unusable, or another process runs as this node.
    pub fn open(
        config: Config,
        seams: Seams,
        sink: Box<dyn Applied>,
        frames: Arc<dyn FrameSink>,
    ) -> BoxFuture<'static, Result<Cluster, OpenError>> {
        Box::pin(Self::open_inner(config, seams, sink, frames))
    }

    async fn open_inner(
        config: Config,
        seams: Seams,
        sink: Box<dyn Applied>,
        frames: Arc<dyn FrameSink>,
    ) -> Result<Cluster, OpenError> {
        let mut rng = seeded_rng(&seams);
        let listeners = Listeners::new(sink);
        let Recovered {
            log,
            place,
            proposer,
            projection,
            replica,
        } = recover(&config, &seams, Box::new(listeners.clone()), &mut rng).await?;
        let nonce = rng.next_u64();
        let waiting = config.waiting.clone();
        // Upkeep is not running yet, so without these retries a write to a full disk would wait forever.
        let _retries = Retries::begin(&log, &seams);
        let node = config.node;
        let shard = ShardId::MAIN;
        let detect = config.detect;
        let replicated = replica.clone();
        let begin = GroupParams {
            node,
            shard,
            detect,
            log: log.clone(),
            seams: seams.clone(),
            rng,
            replicated,
            place,
        };
        let raft = Raft::start(begin, replica.clone(), &config.peers, waiting.clone()).await?;
        let main = MainGroup::new(&config, &seams, &raft.group, &replica, &proposer, listeners);
        log.syncs().count_in(&main.syncs);
        let dispatch = Dispatch::open(main, raft.clone(), frames).await;
        let leases = dispatch.leases.clone();
        let shards = dispatch.shards.clone();
        let tasks = dispatch.begin();
        seams.spawn.spawn(
            "newcomer",
            Box::pin(raft.clone().discover_cluster(config.peers, config.joins)),
        );
        let Config {
            name,
            homes,
            floating,
            region,
            supports,
            ..
        } = config;
        let asked = proposer.ask(Command::Boot(Boot {
            nonce,
            name,
            homes,
            floating,
            region,
            supports,
        }));
        let failed = removal::start_failed(node, &raft, &log, waiting.clone(), &seams);
        let removed = || waiting.set(removal::own(node, &raft, &seams).to_string());
        let booted = match boot(node, asked, failed, removed).await {
            Ok(booted) => booted,
            Err(why) => {
                for task in &tasks {
                    task.abort();
                }
                futures::join!(raft.group.stop(), shards.stop());
                return Err(why);
            }
        };
        leases.begin(booted.incarnation);
        records::check_numbers(&projection, &replica);
        tracing::info!(%node, incarnation = booted.incarnation.0, "joined the cluster");
        let shared = Arc::new(Shared {
            node,
            booted,
            log,
            raft,
            replica,
            proposer,
            projection,
            shards,
            leases,
            tasks: Mutex::new(tasks),
            snapshot_every: config.snapshot_every,
            stages: AtomicU64::new(0),
            progress: MembershipProgress::default(),
            failed: Mutex::default(),
            failing: Notify::new(),
            seams,
        });
        shared.start_tasks();
        Ok(Cluster { shared })
    }

    /// Which node this is.
    pub fn node(&self) -> NodeId {
        self.shared.node
    }

    /// Whether a peer has reported that this node was removed.
    pub fn is_removed(&self) -> bool {
        removal::reported(self.shared.node, &self.shared.seams).is_some()
    }

    /// The error that this node exits with once it is removed.
    pub fn removal(&self) -> Removal {
        removal::own(self.shared.node, &self.shared.raft, &self.shared.seams)
    }

    /// The result of this process's boot: its incarnation, and the homes that it holds.
    pub fn booted(&self) -> &Booted {
        &self.shared.booted
    }

    /// The shards that record this node's calls.
    pub fn shards(&self) -> &Shards {
        &self.shared.shards
    }

    /// This node's proposer for the main group.
    pub fn proposer(&self) -> &Proposer {
        &self.shared.proposer
    }

    /// Reads the state. Keep it short: `apply` blocks meanwhile. For long work, clone the state's `Arc`s.
    pub fn read<R>(&self, look: impl FnOnce(&State) -> R) -> R {
        self.shared.replica.read(look)
    }

    /// Whether this node holds a lease and may send for its homes. Checked before each batch of sends. Always true for
    /// a node without links.
    pub fn may_send(&self) -> bool {
        self.shared.seams.frames.is_none() || self.shared.leases.may_send()
    }

    /// The time until which this node may currently send for its homes. A node without links has no limit: each call
    /// returns a later time.
    pub fn sends_until(&self) -> Option<Instant> {
        match self.shared.seams.frames {
            Some(_) => self.shared.leases.sends_until(),
            None => Some(self.shared.seams.clock.now() + ALONE_FOR),
        }
    }

    /// The remaining time of this node's lease by its own clock, if it may send now.
    pub fn lease_left(&self) -> Option<Duration> {
        self.shared.leases.lease_left()
    }

    /// If this node leads: the time for which `node` may still hold a lease, and so is not evicted.
    pub fn lease_of(&self, node: NodeId) -> Option<Duration> {
        self.shared.leases.lease_of(node)
    }

    /// The newest state digest at each level of log indexes.
    pub fn marks(&self) -> Vec<Mark> {
        self.shared
            .replica
            .marks()
            .newest()
            .into_iter()
            .filter(|mark| mark.index > 0)
            .collect()
    }

    /// The state digest at a log index, if it is still retained.
    pub fn digest_at(&self, index: u64) -> Option<u64> {
        self.shared.replica.marks().at(index)
    }

    /// Stops this node because its state diverged, and bars a restart from this disk. `agreed` is the last index at
    /// which the states matched.
    pub async fn condemn(&self, agreed: u64) {
        self.shared.leases.relinquish();
        let why = match condemn(&*self.shared.seams.disk, agreed).await {
            Ok(()) => OpenError::Differs(agreed).to_string(),
            Err(error) => format!(
                "{}; this can't be recorded on disk: {error}",
                OpenError::Differs(agreed)
            ),
        };
        self.shared
            .failed
            .lock()
            .unwrap_or_else(PoisonError::into_inner)
            .get_or_insert(why);
    }

    /// Entries of the log below this index are on this node's disk.
    pub fn durable(&self) -> u64 {
        self.shared.log.durable()
    }

    /// Records a guard's death notice, which the caller has authenticated: this incarnation has ended and its floating
    /// addresses are removed, so it may be evicted at once. A repeated or outdated notice has no effect.
    pub fn died(&self, node: NodeId, incarnation: Incarnation) {
        self.shared.leases.died(node, incarnation);
    }

    /// This node's lease status, and the liveness of the other nodes.
    pub fn standing(&self) -> Standing {
        self.shared.leases.standing()
    }

    /// Sends a frame to another node's [`FrameSink`]. `false` if it is lost: that node can't be reached now.
    pub fn send(&self, to: NodeId, purpose: Purpose, bytes: Vec<u8>) -> bool {
        self.shared
            .seams
            .frames
            .as_ref()
            .is_some_and(|frames| frames.send(to.0, purpose, bytes))
    }

    /// Whether a node can be reached now.
    pub fn is_linked(&self, node: NodeId) -> bool {
        self.shared
            .seams
            .frames
            .as_ref()
            .is_some_and(|frames| frames.is_up(node.0))
    }

    /// This node's estimate of cluster time: the time of the last batch plus the time elapsed since.
    pub fn time(&self) -> ClusterTime {
        self.shared.replica.time()
    }

    /// Stops sending permanently and proposes `Leave`, so that other nodes take over without waiting for failure
    /// detection. `false` if `Leave` was not committed.
    pub async fn leave(&self) -> bool {
        self.shared.leases.relinquish();
        let deadline = self.shared.seams.clock.now() + LEAVE_MAX;
        tokio::select! {
            biased;
            outcome = self.shared.proposer.ask(Command::Leave) => matches!(outcome, Some(Outcome::Done)),
            () = self.shared.seams.spawn.sleep_until(deadline) => {
                self.shared.progress.leave_failed.store(true, Ordering::Relaxed);
                false
            }
        }
    }

    /// Adds a node to the cluster as a learner; it becomes a voter if there are fewer than five. Its process must be
    /// running, with [`Config::joins`].
    ///
    /// # Errors
    /// The members can't change now.
    pub fn join(&self, node: NodeId, at: SocketAddr) -> BoxFuture<'_, Result<(), ChangeError>> {
        Box::pin(self.change(Change::Join(node, at)))
    }

    /// Removes a node from the members permanently. Drain it first: this does not check what it holds.
    ///
    /// # Errors
    /// The members can't change now, or the node is not a member.
    pub fn remove(&self, node: NodeId) -> BoxFuture<'_, Result<(), ChangeError>> {
        Box::pin(self.change(Change::Remove(node)))
    }

    async fn change(&self, change: Change) -> Result<(), ChangeError> {
        let clock = &self.shared.seams.clock;
        let spawn = &self.shared.seams.spawn;
        let deadline = clock.now() + CHANGE_MAX;
        loop {
            let result = match self.shared.raft.group.leader().0 {
                Leader::Me => self.shared.raft.change(change).await,
                Leader::Other(leader) => self.shared.raft.change_at(leader, change).await,
                Leader::Unknown => Err(ChangeError::NoLeader),
            };
            match result {
                // An election or another change takes a moment.
                Err(ChangeError::NoLeader | ChangeError::Busy) if clock.now() < deadline => {
                    spawn.sleep_until(clock.now() + CHANGE_AGAIN).await;
                }
                result => return result,
            }
        }
    }

    /// Removes a resource. `None` if this process was fenced off meanwhile.
    pub async fn delete(&self, kind: Kind, name: String) -> Option<Result<(), trunk::DeleteError>> {
        if !self.read(|state| state.version().knows(kind)) {
            return Some(Err(trunk::DeleteError::Unknown { kind, name }));
        }
        match self
            .shared
            .proposer
            .ask(Command::DeleteResource { kind, name })
            .await?
        {
            Outcome::Deleted(result) => Some(result),
            _ => None,
        }
    }

    /// The health of the membership.
    pub fn health(&self) -> Health {
        self.shared.health()
    }

    /// The index of the last batch that was applied.
    pub fn applied(&self) -> u64 {
        self.shared.replica.applied()
    }

    /// The term in which this node leads, if it does.
    pub fn leads(&self) -> Option<u64> {
        let (leader, term) = self.shared.raft.group.leader();
        (leader == Leader::Me).then_some(term)
    }

    /// The status of the membership.
    pub fn status(&self) -> Status {
        let (leader, term) = self.shared.raft.group.leader();
        Status {
            health: self.health(),
            leads: leader == Leader::Me,
            leader: match leader {
                Leader::Me => Some(self.shared.node),
                Leader::Other(node) => Some(node),
                Leader::Unknown => None,
            },
            term,
            members: self.shared.raft.members(),
            applied: self.shared.replica.applied(),
            backlog: self.shared.shards.backlog(),
            syncs: self.shared.shards.syncs(),
            commits: self.shared.proposer.commits(),
            cdrs_waiting: self.read(|state| state.cdrs().len()),
        }
    }

    /// Waits until the membership has failed permanently; returns the exit message.
    pub async fn failed(&self) -> String {
        loop {
            let failing = self.shared.failing.notified();
            if let Health::Failed(why) = self.health() {
                return why;
            }
            failing.await;
        }
    }

    /// Writes what is left to write and ends. Proposals that are under way are found again at the next start.
    pub fn close(&self) -> BoxFuture<'_, ()> {
        Box::pin(self.end())
    }

    async fn end(&self) {
        let deadline = self.shared.seams.clock.now() + CLOSE_MAX;
        while self.shared.seams.clock.now() < deadline {
            self.shared.shards.forward_all_events();
            self.shared.projection.flush();
            let made = self.read(State::cdrs_made);
            // If even `Leave` was not committed, nothing else will be.
            let is_settled = self.shared.progress.leave_failed.load(Ordering::Relaxed)
                || self.shared.shards.backlog().commands == 0;
            if is_settled && self.shared.projection.durable() >= made {
                break;
            }
            self.shared
                .seams
                .spawn
                .sleep_until(self.shared.seams.clock.now() + CLOSE_STEP)
                .await;
        }
        self.shared.raft.transfer_leadership().await;
        for task in self
            .shared
            .tasks
            .lock()
            .unwrap_or_else(PoisonError::into_inner)
            .drain(..)
        {
            task.abort();
        }
        // Writes that wait for space on a full disk never complete. The process exits without them, as in a crash.
        let end = self
            .shared
            .seams
            .spawn
            .sleep_until(self.shared.seams.clock.now() + CLOSE_MAX);
        let stop = futures::future::join(self.shared.raft.group.stop(), self.shared.shards.stop());
        futures::future::select(pin!(stop), end).await;
    }
}

/// Progress markers of a membership.
#[derive(Default)]
struct MembershipProgress {
    /// The number of log bytes written at the time of the newest snapshot.
    snapshot_at: AtomicU64,
    /// Whether this node's `Leave` was not committed.
    leave_failed: AtomicBool,
}

impl Shared {
    /// The health of the membership.
    fn health(&self) -> Health {
        let failed = self
            .failed
            .lock()
            .unwrap_or_else(PoisonError::into_inner)
            .clone();
        match (failed, self.log.health()) {
            (Some(why), _) => Health::Failed(why),
            (None, LogHealth::Full) => Health::DiskFull,
            (None, LogHealth::ReadOnly) if self.seams.frames.is_none() => Health::DiskReadOnly,
            (None, LogHealth::ReadOnly) => Health::Failed("the disk is read-only".to_owned()),
            (None, LogHealth::Hangs) => Health::DiskHangs,
            (None, LogHealth::Failed(kind)) => {
                Health::Failed(format!("the log can't be written: {kind}"))
            }
            (None, LogHealth::Writing)
                if self.replica.read(|state| state.cdrs().len()) >= CDRS_MAX =>
            {
                Health::CdrsPile
            }
            (None, LogHealth::Writing) => Health::Ready,
        }
    }

    /// Starts the tasks that run for the node's lifetime.
    fn start_tasks(self: &Arc<Shared>) {
        // Raise the version now, so that the first call does not have to wait for it.
        self.lead();
        let spawn = &self.seams.spawn;
        let weak = || Arc::downgrade(self);
        let upkeep = spawn.spawn("upkeep", Box::pin(run_upkeep(weak(), self.seams.clone())));
        let pulse = spawn.spawn(
            "pulse",
            Box::pin(watch_failures(weak(), self.seams.clone())),
        );
        let shards = self
            .raft
            .group
            .clone()
            .run_critical("shards", self.shards.clone().run(self.booted.incarnation));
        let shards = spawn.spawn("shards", Box::pin(shards));
        self.tasks
            .lock()
            .unwrap_or_else(PoisonError::into_inner)
            .extend([upkeep, pulse, shards]);
    }

    /// A dead node that is in the state but is not a member. Versions below 5 let a node boot again while it was being
    /// removed.
    fn stale_node(&self) -> Option<NodeId> {
        let members: Vec<NodeId> = self
            .raft
            .members()
            .into_iter()
            .map(|member| member.node)
            .collect();
        self.replica.read(|state| {
            let mut dead = state
                .nodes()
                .filter(|(_, node)| !node.alive)
                .map(|(id, _)| id);
            dead.find(|id| !members.contains(id) && state.held(*id).is_empty())
        })
    }

    /// The leader's periodic work.
    fn lead(&self) {
        if self.raft.group.leader().0 != Leader::Me || self.proposer.backlog().commands > 0 {
            return;
        }
        if let Some(version) = self.replica.read(State::version_to_raise) {
            tracing::info!(version, "raising the format version: all nodes support it");
            self.proposer
                .submit(Command::RaiseVersion(version), Urgency::Urgent);
        } else if let Some(node) = self.stale_node() {
            tracing::info!(%node, "removing a former member from the state");
            self.proposer.submit(Command::Remove(node), Urgency::Urgent);
        } else if self
            .seams
            .clock
            .now()
            .since(self.replica.last_batch_time().1)
            >= self.replica.read(State::idle_max)
        {
            // Windows and cached responses must expire in an idle cluster too.
            self.proposer.submit(Command::Tick, Urgency::Lazy);
        }
    }
}

/// The parts that a process recovers from disk before it joins the cluster.
struct Recovered {
    log: Log,
    place: Place,
    proposer: Proposer,
    projection: Arc<Projection>,
    replica: Arc<Replica>,
}

/// Opens what the disk holds.
async fn recover(
    config: &Config,
    seams: &Seams,
    sink: Box<dyn Applied>,
    rng: &mut Rng,
) -> Result<Recovered, OpenError> {
    if let Some(agreed) = read_divergence(&*seams.disk)? {
        return Err(OpenError::Differs(agreed));
    }
    if let Some(found) = read_older_copy(&*seams.disk)? {
        return Err(found.into());
    }
    let disk = seams.disk.clone();
    let clock = seams.clock.clone();
    let log = Log::open(
        disk.clone(),
        clock.clone(),
        config.segment_len,
        rng.next_u64(),
    )
    .await
    .map_err(RaftError::Log)?;
    let (state, place) = find_snapshot(&*disk, State::from_snapshot)?;
    let projection = Projection::open(disk.clone(), config.cdr_file_len).await?;
    let audit_files = Projection::open_series(Series::Audit, disk, config.cdr_file_len).await?;
    let proposer = Proposer::new(clock.clone(), config.pace, config.node);

    let replica = Arc::new(Replica::new(
        config.node,
        clock,
        state,
        sink,
        proposer.clone(),
        projection.clone(),
        audit_files,
    ));
    Ok(Recovered {
        log,
        place,
        proposer,
        projection,
        replica,
    })
}

/// Waits until a node is part of the cluster, or can't be.
async fn boot(
    node: NodeId,
    asked: impl Future<Output = Option<Outcome>>,
    failed: impl Future<Output = OpenError>,
    report_removed: impl FnOnce(),
) -> Result<Booted, OpenError> {
    match futures::future::select(pin!(asked), pin!(failed)).await {
        Either::Left((Some(Outcome::Booted(booted)), _)) => Ok(booted),
        Either::Left((Some(Outcome::Refused(Refused::Removed(_))), failed)) => {
            report_removed();
            // The node is still a Raft member, and its vote may be needed to complete its removal.
            Err(failed.await)
        }
        Either::Left((refused, _)) => Err(boot_error(node, refused)),
        Either::Right((failed, _)) => Err(failed),
    }
}

fn boot_error(node: NodeId, refused: Option<Outcome>) -> OpenError {
    match refused {
        Some(Outcome::Refused(refused)) => OpenError::Refused(refused),
        _ => OpenError::Fenced(node),
    }
}

/// Retries writes to a full disk until it is dropped.
struct Retries(Box<dyn Task>);

impl Retries {
    fn begin(log: &Log, seams: &Seams) -> Retries {
        let log = log.clone();
        let spawn = seams.spawn.clone();
        let clock = seams.clock.clone();
        let retries = async move {
            loop {
                spawn.sleep_until(clock.now() + UPKEEP).await;
                log.retry();
            }
        };
        Retries(seams.spawn.spawn("retries", Box::pin(retries)))
    }
}

impl Drop for Retries {
    fn drop(&mut self) {
        self.0.abort();
    }
}

/// Detects promptly that consensus or the log has stopped. A separate task, since upkeep may block on a response.
async fn watch_failures(shared: std::sync::Weak<Shared>, seams: Seams) {
    loop {
        seams
            .spawn
            .sleep_until(seams.clock.now().next_tick(FAILURE_CHECK))
            .await;
        let Some(shared) = shared.upgrade() else {
            return;
        };
        if let Some(why) = shared
            .raft
            .stopped()
            .map(|stopped| stopped.to_string())
            .or_else(|| shared.shards.failure())
        {
            let mut failed = shared.failed.lock().unwrap_or_else(PoisonError::into_inner);
            failed.get_or_insert(why);
        }
        if matches!(shared.health(), Health::Failed(_)) {
            shared.failing.notify_waiters();
        }
    }
}

/// Periodic upkeep: writes CDRs, retries a full disk and requests snapshots.
async fn run_upkeep(shared: std::sync::Weak<Shared>, seams: Seams) {
    let mut was_joint = false;
    let mut reported = 0;
    let mut ticks_until_report = 0;
    let mut cdrs_due = Instant::ZERO;
    loop {
        seams
            .spawn
            .sleep_until(seams.clock.now().next_tick(UPKEEP))
            .await;
        let Some(shared) = shared.upgrade() else {
            return;
        };
        let is_joint = shared.raft.group.leader().0 == Leader::Me && shared.raft.is_joint_config();
        if is_joint && was_joint {
            shared.raft.end_change().await;
        }
        was_joint = is_joint;
        shared.raft.adjust_voters().await;
        let kept = shared
            .replica
            .applied()
            .min(shared.log.durable().saturating_sub(1));
        if kept != reported || ticks_until_report == 0 {
            report_durable(&shared.raft, kept);
            reported = kept;
            ticks_until_report = REPORT_AGAIN;
        }
        ticks_until_report -= 1;
        removal::notify_links(shared.node, &shared.raft, &shared.replica, &seams);
        shared.lead();
        // With shards, flush less often: the resulting reports would be most of the main group's entries.
        if seams.clock.now() >= cdrs_due || shared.replica.read(|state| state.shards().is_empty()) {
            cdrs_due = seams.clock.now().next_tick(CDRS_BESIDE_SHARDS);
            shared.projection.flush();
        }
        let peers: Vec<u64> = shared.raft.peers().iter().map(|peer| peer.node).collect();
        shared
            .projection
            .skip_to(shared.replica.read(State::cdrs_released));
        if let Some((node, span)) = shared.projection.wants(seams.clock.now(), &peers) {
            shared.raft.ask_cdrs(NodeId(node), span);
        }
        shared.sync_audit_files(&peers);
        shared.log.retry();
        let durable = shared.projection.durable();
        let known = shared.replica.read(|state| {
            state
                .nodes()
                .find(|(id, _)| *id == shared.node)
                .map_or(0, |(_, node)| node.cdrs_durable)
        });
        if durable > known && shared.proposer.backlog().commands < REPORT_MAX {
            shared
                .proposer
                .submit(Command::CdrsDurable(durable), Urgency::Lazy);
        }
        let written = shared.log.syncs().sample().bytes + shared.replica.replay_surcharge();
        if written.saturating_sub(shared.progress.snapshot_at.load(Ordering::Relaxed))
            >= shared.snapshot_every
        {
            shared
                .progress
                .snapshot_at
                .store(written, Ordering::Relaxed);
            if let Err(error) = shared.raft.group.snapshot().await {
                tracing::warn!(%error, "can't take a snapshot; the log keeps growing until the next one");
            }
        }
    }
}

/// The lease duration that a node without links reports.
const ALONE_FOR: Duration = Duration::from_secs(2);
const FAILURE_CHECK: Duration = Duration::from_millis(100);
const UPKEEP: Duration = Duration::from_millis(250);
const CHANGE_MAX: Duration = Duration::from_secs(5);
const CHANGE_AGAIN: Duration = Duration::from_millis(50);
/// An unchanged durable index is resent after this many upkeep ticks, because a restarted peer has lost it.
const REPORT_AGAIN: u32 = 8;
const LEAVE_MAX: Duration = Duration::from_secs(1);
const CLOSE_MAX: Duration = Duration::from_secs(5);
const CLOSE_STEP: Duration = Duration::from_millis(10);
/// While the log is slow, reports of CDRs do not add to it.
const REPORT_MAX: usize = 1000;
const CDRS_BESIDE_SHARDS: Duration = Duration::from_secs(1);
/// The number of unwritten CDRs at which the node stops being ready.
const CDRS_MAX: usize = 1_000_000;
