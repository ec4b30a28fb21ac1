//! A node's calls in whichever group keeps them, and the shards in which it takes part.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, Mutex, OnceLock};
use std::time::Duration;

use env::Task;
use machine::Instant;
use machine::museum::planted;
use record::{CallCommand, CallId, CallRecord, Epoch, HomeId, Incarnation, NodeId, Ports};

use super::activity::Activity;
use super::frozen::RESPONSE_RECORDS_MAX;
use super::member::{Member, lock};
use super::router::Router;
use super::upkeep::{EarlyFrames, Upkeep};
use super::{
    ClosingRows, FrozenCalls, FrozenRange, Listeners, MAIN_BEAT, ShardCommand, ShardId, ShardState,
    files, next_step,
};
use crate::command::Command;
use crate::config::Config;
use crate::log::{SyncMetrics, SyncSample};
use crate::model::shard::RECORDS_MAX;
use crate::projection::Projection;
use crate::raft::{Group, Leader};
use crate::replica::Replica;
use crate::replica::proposer::{Backlog, Proposer, Urgency};
use crate::seams::Seams;
use crate::services::lease_service::LeaseService;
use crate::state::{LiveCall, State, is_revoking};

/// The main group on this node, as its shards need it.
pub(crate) struct MainGroup {
    pub(crate) config: Config,
    pub(crate) seams: Seams,
    pub(crate) group: Group,
    pub(crate) replica: Arc<Replica>,
    pub(crate) proposer: Proposer,
    pub(crate) projection: Arc<Projection>,
    pub(crate) listeners: Listeners,
    /// The writes of its log and of theirs.
    pub(crate) syncs: Arc<SyncMetrics>,
    leases: OnceLock<Arc<LeaseService>>,
}

impl MainGroup {
    pub(crate) fn new(
        config: &Config,
        seams: &Seams,
        group: &Group,
        replica: &Arc<Replica>,
        proposer: &Proposer,
        projection: &Arc<Projection>,
        listeners: Listeners,
    ) -> MainGroup {
        MainGroup {
            config: config.clone(),
            seams: seams.clone(),
            group: group.clone(),
            replica: replica.clone(),
            proposer: proposer.clone(),
            projection: projection.clone(),
            listeners,
            syncs: Arc::default(),
            leases: OnceLock::new(),
        }
    }

    pub(super) fn submit(&self, command: ShardCommand) {
        self.proposer
            .submit(Command::Shard(Box::new(command)), Urgency::Urgent);
    }

    /// Submits a command that waits for the next beat while the cluster is busy.
    pub(super) fn submit_batched(&self, command: ShardCommand) {
        let urgency = self.batched(Urgency::Urgent);
        self.proposer
            .submit(Command::Shard(Box::new(command)), urgency);
    }

    /// The urgency of a command that waits for the next beat while the cluster is busy.
    pub(super) fn batched(&self, when_quiet: Urgency) -> Urgency {
        if self.is_busy() {
            Urgency::Soon
        } else {
            when_quiet
        }
    }

    /// See [`Activity`].
    pub(super) fn is_busy(&self) -> bool {
        self.proposer.has_beat()
    }

    /// Whether this node has no lease. A shard would still commit changes that its calls can't send to their peers.
    pub(super) fn lacks_lease(&self) -> bool {
        if planted("shard-commits-for-the-mute") {
            return false;
        }
        self.leases.get().is_some_and(|leases| !leases.may_send())
    }

    pub(super) fn now(&self) -> Instant {
        self.seams.clock.now()
    }

    /// Runs a task for at most `limit`.
    pub(super) async fn with_timeout(&self, limit: Duration, task: impl Future) {
        futures::future::select(
            std::pin::pin!(task),
            self.seams.spawn.sleep_until(self.now() + limit),
        )
        .await;
    }

    async fn wait_while(&self, mut condition: impl FnMut() -> bool) {
        while condition() {
            self.seams.spawn.sleep_until(self.now() + POLL).await;
        }
    }

    /// The shards of which this node is a replica, each with all its replicas.
    fn own_shards(&self) -> Vec<(ShardId, Vec<NodeId>)> {
        self.replica.read(|state| {
            let own = state
                .shards()
                .iter()
                .filter(|(_, shard)| shard.replicas.contains(&self.config.node));
            own.map(|(id, shard)| (id, shard.replicas.clone()))
                .collect()
        })
    }
}

/// The groups that record a node's calls.
pub struct Shards {
    main: Arc<MainGroup>,
    router: Arc<Mutex<Router>>,
    /// Those that were read from disk before the node booted.
    opened: Mutex<BTreeMap<ShardId, (Member, Vec<NodeId>)>>,
    early: Arc<Mutex<EarlyFrames>>,
    upkeep: Mutex<BTreeMap<ShardId, Box<dyn Task>>>,
}

impl Shards {
    /// Reads the shards on disk. That is slow, so it happens before other nodes depend on this one.
    pub(crate) async fn open(main: MainGroup) -> Arc<Shards> {
        let main = Arc::new(main);
        let mut opened = BTreeMap::new();
        for (id, replicas) in main.own_shards() {
            // One that fails is tried again.
            if let Ok(member) = Member::open(main.clone(), id).await {
                opened.insert(id, (member, replicas));
            }
        }
        let router = Arc::new(Mutex::new(Router::new(main.clone())));
        if main.config.shard_size > 0 {
            main.listeners.attach(&router);
        }
        Arc::new(Shards {
            main,
            router,
            opened: Mutex::new(opened),
            early: Arc::default(),
            upkeep: Mutex::default(),
        })
    }

    /// From now on calls use shards only under a lease.
    pub(crate) fn require_lease(&self, leases: &Arc<LeaseService>) {
        self.main.leases.get_or_init(|| leases.clone());
    }

    /// Takes part in the shards that name this node, and, while it leads the main group, decides which there are.
    pub(crate) async fn run(self: Arc<Self>, incarnation: Incarnation) {
        futures::join!(self.run_shards(incarnation), self.take_over());
    }

    /// Takes over the frozen calls of this node's homes.
    async fn take_over(&self) {
        loop {
            let woken = self.main.listeners.woken();
            let (next, has_completed) = lock(&self.router).advance_takeovers();
            if has_completed {
                self.main.listeners.frozen_calls_read();
            }
            match next {
                Some(next) => {
                    self.main
                        .with_timeout(next.since(self.main.now()), woken)
                        .await
                }
                None => woken.await,
            }
        }
    }

    /// Responds to a node that asks for frozen calls.
    pub(crate) fn send_frozen(&self, to: NodeId, range: FrozenRange) {
        let member = lock(&self.router).members.get(&range.shard).cloned();
        let calls = member
            .and_then(|member| member.read(|state| state.frozen(&range, RESPONSE_RECORDS_MAX)));
        self.main.group.answer_frozen(to, range, calls);
    }

    /// Handles such a response.
    pub(crate) fn receive_frozen(&self, range: FrozenRange, calls: Option<FrozenCalls>) {
        if let Some(takeover) = lock(&self.router).takeovers.get_mut(&range.home) {
            takeover.receive(self.main.now(), range, calls);
        }
    }

    async fn run_shards(&self, incarnation: Incarnation) {
        let main = &self.main;
        let mut has_requested = false;
        let node = main.config.node;
        let size = main.config.shard_size;
        for (id, (member, replicas)) in std::mem::take(&mut *lock(&self.opened)) {
            self.start_upkeep(id, replicas, incarnation, Some(member));
        }
        if main
            .replica
            .read(|state| *state.shards() != crate::state::Shards::default())
        {
            let is_gone = |id| main.replica.read(|state| state.shards().get(id).is_none());
            files::sweep(&*main.seams.disk, |id| {
                is_gone(id) && !lock(&self.upkeep).contains_key(&id)
            });
        }
        let mut activity = Activity::new(main.now(), main.replica.read(Activity::count));
        loop {
            let woken = main.listeners.woken();
            let is_busy = main.replica.read(|state| {
                activity.update(main.now(), Activity::count(state)) && !state.shards().is_empty()
            });
            main.proposer.set_beat(is_busy.then_some(MAIN_BEAT));
            let (may_request, is_idle) = main.replica.read(|state| {
                let wishes = &state.shards().wishes;
                let may_request =
                    state.version().knows_shards() && (size > 0 || wishes.contains_key(&node));
                (
                    may_request,
                    size == 0 && wishes.is_empty() && state.shards().is_empty(),
                )
            });
            if is_idle {
                woken.await;
                continue;
            }
            if may_request && !has_requested {
                has_requested = true;
                main.submit(ShardCommand::Wish(size));
            }
            // The work for a shard that is gone ends by itself.
            lock(&self.upkeep)
                .retain(|id, _| main.replica.read(|state| state.shards().get(*id).is_some()));
            for (id, replicas) in main.own_shards() {
                self.start_upkeep(id, replicas, incarnation, None);
            }
            lock(&self.router).retry();
            let leads = main.group.leader().0 == Leader::Me;
            let now = main.replica.time();
            if leads && let Some(step) = main.replica.read(|state| next_step(state, now)) {
                if !matches!(step, ShardCommand::Recall(_)) {
                    tracing::info!(?step, "changing the shards");
                }
                main.proposer.ask(Command::Shard(Box::new(step))).await;
            }
            main.with_timeout(main.now().next_tick(PLAN_EVERY).since(main.now()), woken)
                .await;
        }
    }

    fn start_upkeep(
        &self,
        id: ShardId,
        replicas: Vec<NodeId>,
        incarnation: Incarnation,
        opened: Option<Member>,
    ) {
        lock(&self.upkeep).entry(id).or_insert_with(|| {
            let upkeep = Upkeep {
                main: self.main.clone(),
                router: self.router.clone(),
                early: self.early.clone(),
                id,
                replicas,
            };
            self.main.seams.spawn.spawn(
                "shard",
                Box::pin(
                    self.main
                        .group
                        .clone()
                        .run_critical("shard", upkeep.run(incarnation, opened)),
                ),
            )
        });
    }

    /// Stops all shards on this node.
    pub(crate) async fn stop(&self) {
        for task in lock(&self.upkeep).values() {
            task.abort();
        }
        let opened = std::mem::take(&mut *lock(&self.opened))
            .into_values()
            .map(|(member, _)| Arc::new(member));
        let all: Vec<_> = self.members().into_iter().chain(opened).collect();
        futures::future::join_all(all.iter().map(|member| member.stop())).await;
    }

    pub(crate) fn members(&self) -> Vec<Arc<Member>> {
        lock(&self.router).members.values().cloned().collect()
    }

    /// A frame has come for a shard.
    pub(crate) fn receive(&self, shard: ShardId, from: NodeId, bytes: Vec<u8>) {
        if let Some(member) = lock(&self.router).members.get(&shard) {
            member.receive(from, bytes);
        } else {
            let mut early = lock(&self.early);
            if early.len() == EARLY_MAX {
                early.remove(0);
            }
            early.push((shard, from, bytes));
        }
    }

    /// Why this node can't go on, if a shard is the reason.
    pub(crate) fn failure(&self) -> Option<String> {
        self.members()
            .iter()
            .find_map(|member| Some(format!("shard {}: {}", member.id, member.failure()?)))
    }

    /// Sends all events of this node's shards to the main group.
    pub(crate) fn forward_all_events(&self) {
        lock(&self.router).forward_all_events();
        if self.main.is_busy() {
            self.main.proposer.hurry();
        }
    }

    /// Waits until the shards that answer have given back what was recalled.
    pub(crate) async fn recalled(&self) {
        let replica = &self.main.replica;
        self.main
            .wait_while(|| replica.read(|state| is_revoking(state, replica.time())))
            .await;
    }

    /// Whether this node puts calls into shards.
    pub fn is_used(&self) -> bool {
        self.main.config.shard_size > 0
    }

    /// Proposes a call's command. Its outcome comes through [`crate::Applied`], in the order of the call's proposals.
    pub fn propose(
        &self,
        home: HomeId,
        epoch: Epoch,
        call: CallId,
        command: CallCommand,
        urgency: Urgency,
    ) {
        if self.is_used() {
            lock(&self.router).propose((home, epoch, call), command, urgency);
        } else {
            self.main
                .proposer
                .propose(home, epoch, call, command, urgency);
        }
    }

    /// The ended calls that still owe a message.
    pub fn closing(&self) -> ClosingRows<'_> {
        ClosingRows {
            main: &self.main,
            router: &self.router,
        }
    }

    /// The number of rounds that this process has led: of the main group, and of its present shards.
    pub fn rounds_led(&self) -> (u64, u64) {
        let members = self.members();
        let of_shards = members
            .iter()
            .map(|member| member.outbox.group.rounds_led());
        (self.main.group.rounds_led(), of_shards.sum())
    }

    /// The write statistics of all logs.
    pub(crate) fn syncs(&self) -> SyncSample {
        self.main.syncs.sample()
    }

    /// The commands that wait to be committed in responsive groups.
    pub fn backlog(&self) -> Backlog {
        let mut backlog = self.main.proposer.backlog();
        if self.is_used() {
            let router = lock(&self.router);
            let answering = router
                .members
                .values()
                .filter(|member| !member.is_stalled());
            backlog.commands += answering
                .map(|member| member.outbox.proposer.backlog().commands)
                .sum::<usize>();
        }
        backlog
    }

    /// The longest time that a call has been waiting for a shard.
    pub fn longest_wait(&self) -> Duration {
        let router = lock(&self.router);
        let awaited = router
            .members
            .values()
            .filter(|member| router.waits_for(member.id));
        awaited
            .map(|member| member.outbox.proposer.backlog().oldest)
            .max()
            .unwrap_or_default()
    }

    /// Waits until everything that was proposed before is applied. False if this process was fenced off.
    pub async fn barrier(&self) -> bool {
        let mut before: BTreeSet<_> = lock(&self.router).busy().collect();
        let is_busy = || {
            before = lock(&self.router)
                .busy()
                .filter(|key| before.contains(key))
                .collect();
            !before.is_empty() && !self.main.proposer.is_fenced()
        };
        self.main.wait_while(is_busy).await;
        self.closing().flush(Duration::ZERO);
        self.forward_all_events();
        self.main.proposer.ask(Command::Tick).await.is_some()
    }

    /// Takes the calls of a home to the main group while they go on, so that its next holder need not wait for them.
    pub async fn gather(&self, home: HomeId) {
        while lock(&self.router)
            .takeovers
            .get_mut(&home)
            .is_some_and(|takeover| takeover.fetch_batch(&self.main) > 0)
        {
            self.main.proposer.ask(Command::Tick).await;
        }
        for member in self.members() {
            while lock(&self.router).move_to_main(&member, Some(home), RECORDS_MAX) == RECORDS_MAX {
                self.main.proposer.ask(Command::Tick).await;
            }
        }
    }

    /// Whether a home should not be opened yet, since calls of it are on their way from a shard. One without a majority is not
    /// waited for long: its calls follow when it has one again.
    pub fn awaits(&self, home: HomeId) -> bool {
        if planted("home-opened-early") {
            return false;
        }
        let since = self
            .main
            .replica
            .read(|state| state.shards().awaited_since(state, home));
        since.is_some_and(|at| {
            self.main.replica.time().since(at) < self.main.config.detect * CLAIM_TIMEOUT_FACTOR
        }) && !self.has_read_frozen_calls(home)
    }

    /// Whether this node has read the calls of a home that shards have frozen.
    pub fn has_read_frozen_calls(&self, home: HomeId) -> bool {
        let router = lock(&self.router);
        self.main.replica.read(|state| {
            router
                .takeover(state, home)
                .is_some_and(|takeover| takeover.is_complete())
        })
    }

    /// Waits until the home may be opened; see [`Shards::awaits`].
    pub async fn handed_over(&self, home: HomeId) {
        self.main.wait_while(|| self.awaits(home)).await;
    }

    /// If a shard may still hand over calls of a home: the media ports of those that the main group knows of.
    pub fn awaited_ports(&self, home: HomeId) -> Option<Vec<Ports>> {
        let live = self
            .main
            .replica
            .read(|state| state.shards().claimed_at(home).map(|_| state.live()))?;
        let ports = live.iter().filter_map(|call| match call {
            LiveCall::Summary(summary) if summary.home == home => summary.ports.clone(),
            _ => None,
        });
        Some(ports.collect())
    }

    /// The salt of a nonce. The first use of one for a call is lent to the shard of the node that will admit the call.
    pub fn salt(&self, drawn: u64, for_call_at: Option<NodeId>) -> u64 {
        let router = lock(&self.router);
        self.main.replica.read(|state| {
            if state.shards().is_empty() {
                return drawn;
            }
            let shard = match for_call_at {
                Some(node) if node == self.main.config.node => router.own(state).map(|own| own.id),
                Some(node) => state.shards().used_by(node),
                None => None,
            };
            shard.unwrap_or(ShardId::MAIN).salt(drawn)
        })
    }

    /// The record of a call that the main group keeps, or that this node carries.
    pub fn record(&self, call: CallId) -> Option<Arc<CallRecord>> {
        let whole = |state: &State| state.call(call).cloned();
        if !self.is_used() {
            return self.main.replica.read(whole);
        }
        let router = lock(&self.router);
        let kept = router
            .members
            .values()
            .find_map(|member| member.read(|state| state.call(call).cloned()));
        let frozen = |state: &State| {
            router
                .takeover(state, state.summary(call)?.home)?
                .record(state, call)
        };
        self.main.replica.read(|state| {
            whole(state)
                .or(kept.filter(|record| router.is_current(state, record)))
                .or_else(|| frozen(state))
        })
    }

    /// The same for all calls of a home.
    pub fn records(&self, home: HomeId) -> Vec<Arc<CallRecord>> {
        let router = lock(&self.router);
        let mut records = Vec::new();
        for member in router.members.values() {
            member.read(|state| {
                records.extend(state.calls().filter(|record| record.home == home).cloned())
            });
        }
        self.main.replica.read(|state| {
            records.retain(|record| router.is_current(state, record));
            records.extend(
                router
                    .takeover(state, home)
                    .into_iter()
                    .flat_map(|takeover| takeover.records(state)),
            );
            records.extend(
                state
                    .calls()
                    .filter(|record| record.home == home)
                    .take(state.call_counts().of_home(home))
                    .cloned(),
            );
        });
        records
    }

    /// Looks at this node's copy of each of its shards, with the index of its last batch and how far its log is on disk.
    pub fn read(&self, mut look: impl FnMut(ShardId, (u64, u64), &ShardState)) {
        for member in self.members() {
            member.read(|state| look(member.id, (member.applied(), member.log.durable()), state));
        }
    }
}

const EARLY_MAX: usize = 32;
const POLL: Duration = Duration::from_millis(5);
const PLAN_EVERY: Duration = Duration::from_millis(200);
/// The longest that a home waits for its calls, as a multiple of `cluster.detect`.
const CLAIM_TIMEOUT_FACTOR: u32 = 6;
