//! The start-up order, the public handle and the shutdown of a node.

use std::collections::{BTreeMap, BTreeSet};
use std::net::SocketAddr;
use std::sync::mpsc::Receiver;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use call::reject::Answer;
use call::{CallId, Context, Input, NodeId};

use env::BoxFuture;
use machine::Rng;
use machine::museum::planted;
use trunk::{Party, Plan, Resource, SipTarget, Transport};

use crate::apply_listener::ApplyListener;
use crate::calls::actor::call::Msg;
use crate::calls::paid_calls;
use crate::calls::suspended_calls::SuspendedCalls;
use crate::observe::call_watch::{CallChange, CallWatch};
use crate::observe::ended_calls::{Audience, EndedCalls};
use crate::observe::shed_reason::ShedReason;
use crate::observe::trace_buffer::TraceBuffer;
use crate::parts::Parts;
use crate::site::Site;
use crate::site::home::Sockets;
use crate::site::networks::Published;
use crate::site::random::Random;
use crate::site::readiness::Readiness;
use crate::site::replica::{Opened, Replica};
use crate::status::traces::TraceReply;
use crate::trunks::services::Examined;
use crate::{Metrics, NodeConfig, Refused, StartError, World};

/// Starts nodes.
pub struct Node;

/// A running node. Clones are the same node; it ends with [`NodeHandle::stop`].
#[derive(Clone)]
pub struct NodeHandle {
    pub(crate) parts: Arc<Parts>,
}

/// The interval at which relay events are polled and scheduling delay is measured.
const TICK: Duration = Duration::from_millis(40);
/// The interval of periodic maintenance.
const HOUSEKEEPING: Duration = Duration::from_millis(250);
/// The interval at which a draining node checks whether its calls have ended.
const DRAIN_POLL: Duration = Duration::from_millis(100);
/// The time limit for moving homes.
const MOVE_MAX: Duration = Duration::from_secs(10);
/// The time that calls get to complete their BYE when a drain hangs them up.
const HANGUP_TIMEOUT: Duration = Duration::from_secs(4);

impl Node {
    /// Starts a node: binds its addresses, opens its log, announces itself, restores the calls of its previous process,
    /// and only then reads from its sockets.
    ///
    /// # Errors
    /// An address is in use, or the disk or the log is unusable.
    pub fn start(
        world: World,
        config: NodeConfig,
    ) -> BoxFuture<'static, Result<NodeHandle, StartError>> {
        // Boxed, so that the crates that start nodes don't each compile one.
        Box::pin(Self::started(world, config))
    }

    async fn started(world: World, config: NodeConfig) -> Result<NodeHandle, StartError> {
        let own = config.own_home().map_err(StartError::Name)?;
        let sockets = Sockets::bind(&world, &own, config.tls.is_some())?;
        let mut seed = [0; 32];
        world.entropy.fill(&mut seed);
        let mut rng = Rng::seeded(seed);
        let listener = ApplyListener::default();
        let opened = Replica::open(&world, &config, &mut rng, listener.clone()).await?;
        let Opened {
            replica: cluster,
            incarnation,
            secret,
        } = opened;
        for (held, _) in cluster
            .held()
            .iter()
            .filter(|(_, floating)| floating.is_none())
        {
            cluster.cluster().shards().handed_over(held.home).await;
        }
        let metrics = Metrics::default();
        let readiness = Readiness::new();
        let random = Random::new(rng, incarnation, config.first_id);
        let refused = Mutex::default();
        let is_traced = config.trace_bytes > 0 || config.collector.is_some() || config.trace_disk;
        let trace_buffer = || {
            TraceBuffer::new(
                world.clock.clone(),
                config.trace_bytes,
                config.trace_file.as_deref(),
            )
        };
        let trace_buffer = is_traced.then(trace_buffer);
        let ended_calls = EndedCalls::default();
        let call_watch = CallWatch::default();
        let site = Site {
            world,
            config,
            secret,
            cluster,
            metrics,
            random,
            readiness,
            health: Arc::default(),
            time: Mutex::default(),
            refused,
            trace_buffer,
            ended_calls,
            call_watch,
        };
        let parts = Arc::new(Parts::new(site));
        parts.signing.refresh();
        parts.calls.start().await?;
        parts.trunks.start()?;
        listener.attach(&parts);
        let node = NodeHandle { parts };
        node.parts
            .site
            .follow_clocks(node.parts.reporter.clocks().survey());
        node.run_background();
        let held = node.parts.site.cluster.held();
        let fixed = held
            .iter()
            .find(|(held, floating)| held.name == own.name && floating.is_none());
        let (held, _) = fixed.ok_or(StartError::NoHome)?;
        node.parts.keeper.enter(&own, held, sockets).await?;
        let keeper = node.parts.keeper.clone();
        keeper.wake();
        node.parts
            .site
            .spawn("homes", async move { keeper.keep_homes(own).await });
        // An operator's drain outlasts a restart.
        node.parts
            .site
            .readiness
            .set_drained(node.parts.site.cluster.is_drained());
        node.parts.site.readiness.start();
        Ok(node)
    }
}

impl NodeHandle {
    /// Whether the call with this hexadecimal id is known to be over. Without a lease the node may not know of a live call.
    pub fn has_call_ended(&self, id: &str) -> bool {
        let Some(id) = call::CallId::from_hex(id.as_bytes()) else {
            return false;
        };
        self.cluster().may_send() && self.cluster().read(|state| state.live_call(id).is_none())
    }

    /// The other nodes, as far as recordings depend on them.
    pub fn recording_membership(&self) -> attachments::Membership {
        /// Older programs don't probe their storage, and close a link that carries a spool's frame.
        const SPOOL_SINCE: u32 = 16;
        let own = self.config().id;
        self.cluster().read(|state| {
            let others = || state.nodes().filter(|(id, _)| *id != own);
            let probing = others().filter(|(_, node)| node.alive && node.supports >= SPOOL_SINCE);
            let replicating = if state.apply_version() >= SPOOL_SINCE {
                others().map(|(id, _)| id.0).collect()
            } else {
                Vec::new()
            };
            attachments::Membership {
                is_shared: others().next().is_some(),
                probing: probing.map(|(id, _)| id.0).collect(),
                replicating,
                has_shares: state.resources().has_shares(),
            }
        })
    }

    /// The way to the spools of the other nodes.
    pub fn spool_link(&self) -> attachments::SendFrame {
        let node = self.clone();
        Arc::new(move |to, frame| {
            node.cluster()
                .send(call::NodeId(to), env::Purpose::Spool, frame)
        })
    }

    /// Publishes what is wrong with the storage or the spool of recordings.
    pub fn set_recording_problems(&self, messages: Vec<String>) {
        let aspect = crate::Aspect::Recording;
        let problem = |message| crate::Problem {
            aspect,
            severity: crate::Severity::Urgent,
            message,
        };
        self.parts.site.health.set(
            self.parts.site.now(),
            aspect,
            messages.into_iter().map(problem).collect(),
        );
    }

    /// Whether new calls are accepted.
    pub fn is_ready(&self) -> bool {
        self.parts.site.is_ready()
    }

    /// The number of rules by which the kernel forwards RTP.
    ///
    /// # Errors
    /// The reason why only the process relays.
    pub fn kernel_rules(&self) -> Result<usize, String> {
        self.parts.site.world.relay.kernel_rules()
    }

    /// What on this host keeps the kernel from forwarding some or all plain streams.
    pub fn kernel_obstacle(&self) -> Option<String> {
        self.parts.site.world.relay.kernel_obstacle()
    }

    /// The reason why new calls are not accepted.
    pub fn why_not_ready(&self) -> &'static str {
        let parts = &self.parts;
        if let Some(why) = parts.site.readiness.leaves() {
            return why;
        }
        if parts.site.readiness.is_draining() {
            return "the node drains";
        }
        if parts.site.readiness.is_drained() {
            return "the node is drained: `banyan node resume` lets it take calls again";
        }
        if let Some(fault) = parts.site.cluster.log_fault() {
            return fault;
        }
        if !parts.site.cluster.may_send() {
            return "no majority of the nodes can be reached";
        }
        if parts.site.health.is_disconnected() {
            return "a network for SIP and media does not work: `banyan node status` says which";
        }
        parts
            .site
            .metrics
            .system
            .out()
            .and_then(ShedReason::lacks)
            .unwrap_or("the node starts")
    }

    /// The problems of this node, and of each other node that has reported recently.
    pub fn problems(&self) -> BTreeMap<NodeId, Vec<crate::Problem>> {
        self.parts.reporter.health.problems()
    }

    /// This node's handle on the replicated state.
    pub fn cluster(&self) -> &cluster::Cluster {
        self.parts.site.cluster.cluster()
    }

    /// Converts resources to the form in which the cluster stores them, which keeps only as much of each password as is
    /// needed.
    pub fn with_passwords_protected(&self, set: Vec<Resource>) -> Vec<Resource> {
        let realm = &self.parts.site.config.domain;
        let seal = &self.parts.seal;
        set.into_iter()
            .map(|resource| resource.with_passwords_protected(realm, seal))
            .collect()
    }

    /// The digest realm, over which trunks' passwords are hashed.
    pub fn domain(&self) -> &str {
        &self.parts.site.config.domain
    }

    /// A sink with its passwords in clear; `None` if they were encrypted under another cluster's secret.
    pub fn open_sink(&self, sink: &trunk::Sink) -> Option<trunk::Sink> {
        sink.opened(&self.parts.seal)
    }

    /// Cryptographically random bytes.
    pub fn draw<const N: usize>(&self) -> [u8; N] {
        let mut drawn = [0; N];
        self.parts.site.world.entropy.fill(&mut drawn);
        drawn
    }

    /// Encrypts a text that the nodes share, under the cluster's secret. The ciphertext is bound to `owner` and `what`.
    pub fn seal(&self, owner: &str, what: &str, text: &str) -> Vec<u8> {
        self.parts.seal.close(owner, what, text)
    }

    /// Decrypts a sealed text; `None` if it was encrypted under another cluster's secret, or for another `owner` or
    /// `what`.
    pub fn unseal(
        &self,
        owner: &str,
        what: &str,
        sealed: &[u8],
    ) -> Option<zeroize::Zeroizing<String>> {
        self.parts.seal.open(owner, what, sealed)
    }

    /// Calendar time, which follows a majority of the nodes' wall clocks.
    pub fn wall(&self) -> machine::WallTime {
        self.parts.site.wall()
    }

    /// The wall clocks of all nodes.
    pub fn clocks(&self) -> crate::Clocks {
        self.parts.reporter.clocks()
    }

    /// Decrypts the passwords of all gateways and sinks.
    pub fn check_passwords(&self, resources: &trunk::Resources) -> crate::PasswordCheck {
        crate::PasswordCheck::of(resources, &self.parts.seal)
    }

    /// The node's configuration.
    pub fn config(&self) -> &NodeConfig {
        &self.parts.site.config
    }

    /// The SIP listen addresses, with the ports that were actually bound.
    pub fn addresses(&self) -> Vec<(Transport, SocketAddr)> {
        self.parts
            .homes
            .all()
            .iter()
            .flat_map(|home| home.context().addresses.clone())
            .collect()
    }

    /// Every address of the cluster as peers see it: those of all floating homes, and of each node that has reported its own.
    pub fn published(&self) -> BTreeSet<Published> {
        self.parts
            .reporter
            .published()
            .into_iter()
            .chain(self.published_floating())
            .collect()
    }

    /// The addresses of the floating homes alone.
    pub fn published_floating(&self) -> BTreeSet<Published> {
        self.cluster().read(|state| {
            let floating = state.homes().filter_map(|(_, home)| home.floating());
            floating
                .flat_map(|home| self.config().floating_home(home).published())
                .collect()
        })
    }

    /// The last run of each hook on each node that reports some.
    pub fn hooks(&self) -> std::collections::BTreeMap<call::NodeId, Vec<crate::HookReport>> {
        self.parts.reporter.hooks.all()
    }

    /// Publishes the state of this node's certificates and secrets.
    pub fn set_key_report(&self, report: crate::KeyReport, problems: Vec<crate::Problem>) {
        self.parts
            .site
            .health
            .replace(self.parts.site.now(), crate::Aspect::Keys, problems);
        self.parts.reporter.keys.set_own(report);
    }

    /// The last such report of each node that has sent one.
    pub fn key_reports(&self) -> BTreeMap<NodeId, crate::KeyReport> {
        self.parts.reporter.keys.all()
    }

    /// The number of calls on this node.
    pub fn calls(&self) -> usize {
        self.parts.calls.len()
    }

    /// The numbers of timers, media port pairs and media sessions in use. All are zero without calls.
    pub fn leftovers(&self) -> [usize; 3] {
        let (free, size) = self.parts.homes.free_ports(self.parts.site.now());
        [
            self.parts.calls.timers(),
            size - free,
            self.parts.calls.common.sessions.len(),
        ]
    }

    /// Ends a call on behalf of an operator, on whichever node it runs. False if no node has it, or that node is
    /// unreachable.
    pub fn hang_up(&self, call: CallId) -> bool {
        self.parts.reporter.hang_up_anywhere(call)
    }

    /// Gives an order to a call on any node; false if no node carries it. The call's record shows the decision.
    pub fn control(&self, call: CallId, order: &call::Control) -> bool {
        self.parts.reporter.control_anywhere(call, order)
    }

    /// Sends the INVITE of a call that the API places, and gives its key. It may be sent again, on any node.
    pub fn place(&self, placing: &call::Placing) -> Option<call::InviteKey> {
        self.parts.switch.place(placing)
    }

    /// The key that signs a trunk's look-ups.
    pub fn lookup_key(&self, trunk: &trunk::Trunk) -> String {
        self.parts.site.secret.lookup_key(
            trunk,
            &self.cluster().read(|state| state.resources().clone()),
        )
    }

    /// The key that signs a trunk's streams, and with which a bot ends the trunk's calls.
    pub fn stream_key(&self, trunk: &trunk::Trunk) -> String {
        self.parts.site.secret.stream_key(
            trunk,
            &self.cluster().read(|state| state.resources().clone()),
        )
    }

    /// The From tag of a call's attempt, by which a trace tells its legs apart.
    pub fn attempt_tag(&self, call: CallId, attempt: u16) -> call::route::Tag {
        call::route::egress_tag(&self.parts.site.secret, call, attempt)
    }

    /// The sources that the cluster's nodes have rejected.
    pub async fn refused(&self) -> Refused {
        self.parts.refusals.everywhere().await
    }

    /// Checks a target now: resolves its name and sends it OPTIONS. `party`: the trunk whose tenant has named it.
    pub async fn examine(&self, target: &SipTarget, party: Option<&Party>) -> Examined {
        self.parts.trunks.examine(target, party).await
    }

    /// Why the tenant of a party may not name an address. A node that holds no address leaves that to the call.
    pub fn barred(&self, party: &Party, at: SocketAddr) -> Option<trunk::Barred> {
        self.parts
            .homes
            .all()
            .first()?
            .context()
            .check_owner(party, at)
            .err()
    }

    /// The addresses that a name in `access.hosts` admits.
    pub async fn source_addresses(&self, name: &str) -> Vec<std::net::IpAddr> {
        self.parts.source_names.addresses_of(name).await
    }

    /// Runs the portability look-ups that a call from a party would get now.
    pub async fn look_up_numbers(
        &self,
        caller: &Party,
        called: &str,
        caller_id: &str,
    ) -> Vec<trunk::LookedUp> {
        let Some(first) = self.parts.homes.all().into_iter().next() else {
            return Vec::new();
        };
        let home = self.parts.homes.serving(
            &first,
            &call::concerned(caller, called, &first.context().resources),
        );
        let context = home.context();
        let queries = {
            let routing = context.routing(0, self.wall());
            trunk::NumberQuery::of_call(
                &context.resources,
                caller,
                called,
                trunk::Routing {
                    caller: caller_id,
                    ..routing
                },
            )
        };
        match self.parts.numbers.start(&home, queries) {
            futures::future::Either::Left(cached) => cached,
            futures::future::Either::Right(pending) => pending.await,
        }
    }

    /// The plan that a call from a party would get now, or the rejection, together with the call's context. `None` if
    /// this node holds no address.
    pub fn plan(
        &self,
        caller: &Party,
        called: &str,
        caller_id: &str,
        numbers: &[trunk::LookedUp],
    ) -> Option<(Arc<Context>, Result<Plan, Answer>)> {
        self.plan_at(caller, called, caller_id, self.wall(), numbers)
    }

    /// The same with the schedules and rates of another time.
    pub fn plan_at(
        &self,
        caller: &Party,
        called: &str,
        caller_id: &str,
        at: machine::WallTime,
        numbers: &[trunk::LookedUp],
    ) -> Option<(Arc<Context>, Result<Plan, Answer>)> {
        let homes = &self.parts.homes;
        let first = homes.all().into_iter().next()?;
        let parties = call::concerned(caller, called, &first.context().resources);
        let context = homes.serving(&first, &parties).context();
        let plan = call::planned(&context, caller, called, caller_id, at, numbers);
        Some((context, plan))
    }

    /// The SIP messages of a call that each node has stored; `name` is the call's id or the Call-ID of a leg.
    pub async fn trace(&self, name: &str) -> BTreeMap<NodeId, TraceReply> {
        self.parts.reporter.traces.trace(name).await
    }

    /// The audio of these calls that each node has stored, as unencrypted RTP packets.
    pub async fn sound(&self, calls: &BTreeSet<CallId>) -> BTreeMap<NodeId, TraceReply> {
        self.parts.reporter.traces.sound(calls).await
    }

    /// Subscribes to the calls that end on this node. At most `waiting_max` are queued.
    pub fn ended_calls(&self, waiting_max: usize) -> Audience {
        self.parts.site.ended_calls.listen(waiting_max)
    }

    /// Subscribes to changes of all calls in the cluster, replacing any earlier subscriber. The stream ends when more
    /// than `waiting_max` are queued.
    pub fn watch_calls(&self, waiting_max: usize) -> Receiver<CallChange> {
        self.parts.site.call_watch.begin(waiting_max)
    }

    /// All metrics, in the Prometheus text format.
    pub fn metrics(&self) -> String {
        self.parts.metrics_text()
    }

    /// Counters, for tests.
    pub fn counters(&self) -> &crate::Metrics {
        &self.parts.site.metrics
    }

    /// Stops accepting calls, waits at most `limit` for the live ones to end, then hangs up those that no other node
    /// can adopt.
    pub async fn drain(&self, limit: Duration) {
        let parts = &self.parts;
        // Homes move first, with their calls. Each accepts new calls until it has moved.
        if self.move_homes(limit).await.is_none() {
            tracing::warn!("the homes could not be moved; is there a majority of the nodes?");
        }
        parts.site.readiness.drain();
        while parts.keeper.lingers() {
            parts.site.sleep(DRAIN_POLL).await;
        }
        if self.wait_for_calls(limit).await {
            return;
        }
        let cluster = &parts.site.cluster;
        let own = cluster
            .to_yield()
            .filter(|home| home.is_own && cluster.may_send());
        let calls = own
            .map(|home| cluster.mobility(home.id))
            .unwrap_or_default();
        if calls.movable == 0 || !self.end_calls(calls.staying).await {
            self.end_calls(parts.calls.ids()).await;
        }
    }

    /// Gives the floating homes away, after a wait of at most `limit` for ringing calls. `None` if a commit is overdue.
    async fn move_homes(&self, limit: Duration) -> Option<()> {
        let cluster = &self.parts.site.cluster;
        let keeper = &self.parts.keeper;
        self.within(MOVE_MAX, cluster.drain()).await?;
        keeper.limit_ringing_wait(limit);
        while let Some(home) = cluster.to_yield().filter(|home| !home.is_own) {
            if keeper.waits_for_ringing(home.id) {
                self.parts.site.sleep(DRAIN_POLL).await;
            } else if !self.within(MOVE_MAX, keeper.share_homes()).await?
                && !keeper.waits_for_ringing(home.id)
            {
                break;
            }
        }
        Some(())
    }

    /// Hangs up the given calls. Returns whether the node has no calls at all shortly afterwards.
    async fn end_calls(&self, calls: Vec<CallId>) -> bool {
        if !calls.is_empty() {
            tracing::warn!(calls = calls.len(), "drain: ending the calls that are left");
        }
        for call in calls {
            self.parts
                .calls
                .send(call, Msg::input(Input::Hangup("node drains")));
        }
        self.wait_for_calls(HANGUP_TIMEOUT).await
    }

    /// Ends the node: actors stop, the log is closed.
    pub async fn stop(&self) {
        self.parts.site.readiness.stop();
        self.parts.transport.flush();
        self.parts.keeper.leave_cluster().await;
        self.parts.site.cluster.cluster().close().await;
        self.parts.transport.streams.close();
        self.parts.calls.stop();
        self.parts.trunks.stop();
    }

    async fn wait_for_calls(&self, limit: Duration) -> bool {
        let world = &self.parts.site.world;
        let deadline = world.clock.now() + limit;
        while self.parts.calls.len() > 0 {
            // There may have been no majority, or an operator has resumed this node since.
            let mut is_requested = self.parts.site.cluster.gives_up();
            if planted("drain-requested-once") {
                is_requested = true;
            }
            if !is_requested {
                self.within(MOVE_MAX, self.parts.site.cluster.drain()).await;
            }
            // The node's own address moves last, when none of its calls is ringing any more.
            if self.parts.site.cluster.to_yield().is_some() {
                self.within(MOVE_MAX, self.parts.keeper.share_homes()).await;
            }
            if world.clock.now() >= deadline {
                return false;
            }
            world
                .spawn
                .sleep_until(world.clock.now() + DRAIN_POLL)
                .await;
        }
        true
    }

    /// Starts the background tasks.
    fn run_background(&self) {
        let spawn = &self.parts.site.world.spawn;
        spawn.spawn("lease", Box::pin(keep_lease(self.parts.clone())));
        spawn.spawn("tick", Box::pin(tick(self.parts.clone())));
        spawn.spawn("report", Box::pin(self.parts.reporter.clone().report()));
        spawn.spawn("housekeeping", Box::pin(housekeeping(self.parts.clone())));
        spawn.spawn("evacuate", Box::pin(self.parts.keeper.clone().evacuate()));
        let reporter = self.parts.reporter.clone();
        spawn.spawn(
            "reachability",
            Box::pin(async move { reporter.health.probe().await }),
        );
        let streams = self.parts.transport.streams.clone();
        spawn.spawn("tcp sweep", Box::pin(async move { streams.sweep().await }));
    }
}

/// Enforces the lease periodically. Never returns.
async fn keep_lease(parts: Arc<Parts>) {
    loop {
        // This runs before the lease restores the addresses, so held messages are sent one check later.
        parts.transport.check_held();
        if parts.lease.propagate() {
            parts.emergencies.report();
        }
        parts
            .site
            .world
            .spawn
            .sleep_until(parts.site.now().next_tick(parts.lease.every()))
            .await;
    }
}

async fn tick(parts: Arc<Parts>) {
    let mut events = Vec::new();
    loop {
        let due = parts.site.now().next_tick(TICK);
        parts.site.world.spawn.sleep_until(due).await;
        parts.overload.tick(due);
        parts.calls.tick();
        if !parts.calls.common.sessions.is_empty() {
            parts.site.world.relay.poll_events(&mut events);
            for event in events.drain(..) {
                parts.calls.common.sessions.noticed(event);
            }
            for call in parts.site.cluster.read(cluster::State::queue_turns) {
                parts.calls.send(call, Msg::input(Input::Turn));
            }
        }
    }
}

async fn housekeeping(parts: Arc<Parts>) {
    let mut suspended_calls = SuspendedCalls::default();
    loop {
        parts
            .site
            .world
            .spawn
            .sleep_until(parts.site.now().next_tick(HOUSEKEEPING))
            .await;
        parts.site.follow_clocks(parts.reporter.clocks().survey());
        parts.responses.expire(parts.site.now());
        parts.transport.expire();
        parts.keeper.share_homes().await;
        if !parts.keeper.has_departed() {
            parts.site.report_impairment();
            if !parts.site.health.is_disconnected() {
                parts.site.cluster.reclaim().await;
            }
            parts
                .site
                .cluster
                .cluster()
                .set_placement(&parts.site.config.seat);
        }
        parts.keeper.end_reservations();
        parts.keeper.note_holders();
        parts.trunks.reconcile();
        parts
            .trunks
            .probe_contacts(&parts.calls.common.silent_contacts);
        parts.source_names.refresh();
        parts.shared_names.share();
        parts.signing.refresh();
        parts.refusals.report();
        paid_calls::enforce(&parts.site, &parts.calls);
        suspended_calls.tick(&parts.site, &parts.calls);
        parts
            .calls
            .common
            .kept_ends
            .report(&parts.site, &parts.calls);
        parts
            .site
            .readiness
            .set_drained(parts.site.cluster.is_drained());
        if parts.site.cluster.cluster().is_removed() && !parts.site.cluster.may_send() {
            parts.leave();
        }
        let writable = parts.site.cluster.is_writable();
        if parts.site.readiness.set_writable(writable) {
            tracing::warn!(writable, health = ?parts.site.cluster.cluster().health(), "the log's writability changed; new calls are accepted only while it is writable");
        }
    }
}
