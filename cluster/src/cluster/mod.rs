//! A node's cluster membership: the handle through which it proposes commands, reads the state and changes the members.

mod audit;
pub(crate) mod billing_watch;
pub(crate) mod dispatch;
pub(crate) mod loader;
mod orders;
mod records;
mod startup;
mod upkeep;
mod witness_lead;

use std::net::SocketAddr;
use std::pin::pin;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use env::{BoxFuture, Purpose, Task};
use machine::{ClusterTime, Instant};
use record::{Incarnation, NodeId};
use tokio::sync::Notify;

use crate::command::{Boot, Booted, Command, Outcome};
use crate::config::Config;
use crate::log::{Log, SyncSample};
use crate::projection::Projection;
use crate::raft::removal::{self, Removal};
use crate::raft::{
    Change, ChangeError, GroupParams, Leader, Member, OpenError, Raft, mark_diverged,
};
use crate::replica::marks::Mark;
use crate::replica::proposer::{Backlog, Proposer};
use crate::replica::{Applied, Replica};
use crate::seams::{Seams, seeded_rng};
use crate::services::lease_service::{LeaseService, LeaseStatus};
use crate::shard::{Listeners, MainGroup, ShardId, Shards};
use crate::state::State;
use dispatch::{Dispatch, FrameSink};
use startup::{Recovered, Retries, boot, propose_boot, recover};

/// The health of a node's membership.
#[derive(Clone, Debug)]
pub enum Health {
    /// It takes proposals.
    Ready,
    /// The disk is full: nothing is committed until there is room. Calls go on; new ones are refused.
    DiskFull,
    /// Like `DiskFull`, for a read-only file system. A node with peers exits instead, and they take over its calls.
    DiskReadOnly,
    /// A write has been in progress for seconds.
    DiskHangs,
    /// A million CDRs wait to be written.
    CdrBacklog,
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
    /// The current Raft term.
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
    /// See [`Cluster::for_tenants`].
    tenants: Box<[trunk::TenantId]>,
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
            snapshot,
            proposer,
            projection,
            replica,
        } = recover(&config, &seams, Box::new(listeners.clone()), &mut rng).await?;
        let nonce = rng.next_u64();
        let waiting = config.waiting.clone();
        // Upkeep is not running yet, so without these retries a write to a full disk would wait forever.
        let _retries = Retries::begin(&log, &seams);
        let node = config.node;
        let params = GroupParams {
            node,
            shard: ShardId::MAIN,
            detect: config.detect,
            entries_kept: config.entries_kept,
            log: log.clone(),
            seams: seams.clone(),
            rng,
            replicated: replica.clone(),
            snapshot,
        };
        let raft = Raft::start(params, replica.clone(), &config.peers, waiting.clone()).await?;
        let main = MainGroup::new(
            &config,
            &seams,
            &raft.group,
            &replica,
            &proposer,
            &projection,
            listeners,
        );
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
        let own = Boot {
            nonce,
            name,
            homes,
            floating,
            region,
            supports,
        };
        let asked = propose_boot(&raft, &proposer, own);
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
        Ok(Cluster {
            shared,
            tenants: Box::default(),
        })
    }

    /// This node's id.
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
    pub async fn mark_diverged(&self, agreed: u64) {
        self.shared.leases.relinquish();
        let why = match mark_diverged(&*self.shared.seams.disk, agreed).await {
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
    pub fn lease_status(&self) -> LeaseStatus {
        self.shared.leases.lease_status()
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

    /// This node's estimate of cluster time.
    pub fn time(&self) -> ClusterTime {
        self.shared.replica.time()
    }

    /// Notes for the history of takeovers that this node has begun to receive at a home.
    pub fn note_opened(&self, home: record::HomeId, epoch: record::Epoch) {
        let now = self.time();
        if let Some(report) = self.read(|state| state.takeovers().opening(now, home, epoch)) {
            self.shared.proposer.note_opened(report);
        }
    }

    /// Stops sending permanently and proposes `Leave`, so that other nodes take over without waiting for failure
    /// detection. `false` if `Leave` was not committed.
    pub async fn leave(&self) -> bool {
        self.shared.shards.closing().flush(Duration::ZERO);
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

    /// The newest term that this node knows of.
    pub fn term(&self) -> u64 {
        self.shared.raft.group.leader().1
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

    /// Writes the remaining CDRs and stops. Proposals in flight are recovered at the next start.
    pub fn close(&self) -> BoxFuture<'_, ()> {
        Box::pin(self.close_inner())
    }

    async fn close_inner(&self) {
        let shared = &self.shared;
        let Seams { clock, spawn, .. } = &shared.seams;
        let deadline = clock.now() + CLOSE_MAX;
        while clock.now() < deadline {
            shared.shards.forward_all_events();
            shared.shards.closing().flush(Duration::ZERO);
            shared.projection.flush();
            let made = self.read(State::cdrs_made);
            // If even `Leave` was not committed, nothing else will be.
            let is_settled = shared.progress.leave_failed.load(Ordering::Relaxed)
                || shared.shards.backlog().commands == 0;
            if is_settled && shared.projection.durable() >= made {
                break;
            }
            spawn.sleep_until(clock.now() + CLOSE_STEP).await;
        }

        shared.raft.transfer_leadership(|_| true).await;
        for task in shared
            .tasks
            .lock()
            .unwrap_or_else(PoisonError::into_inner)
            .drain(..)
        {
            task.abort();
        }

        // Writes that wait for space on a full disk never complete. The process exits without them, as in a crash.
        let timeout = spawn.sleep_until(clock.now() + CLOSE_MAX);
        let stop = futures::future::join(shared.raft.group.stop(), shared.shards.stop());
        futures::future::select(pin!(stop), timeout).await;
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

/// The lease duration that a node without links reports.
const ALONE_FOR: Duration = Duration::from_secs(2);
const CHANGE_MAX: Duration = Duration::from_secs(5);
const CHANGE_AGAIN: Duration = Duration::from_millis(50);
const LEAVE_MAX: Duration = Duration::from_secs(1);
const CLOSE_MAX: Duration = Duration::from_secs(5);
const CLOSE_STEP: Duration = Duration::from_millis(10);
/// While the log is slow, reports of CDRs do not add to it.
const REPORT_MAX: usize = 1000;
