//! The start-up order of a node, and its public handle.

mod periodic;
mod shutdown;

use std::collections::{BTreeMap, BTreeSet};
use std::net::SocketAddr;
use std::sync::mpsc::Receiver;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use call::reject::LocalResponse;
use call::{CallId, Context, NodeId};
use env::BoxFuture;
use futures::future::{Either, select};
use machine::Rng;
use machine::museum::planted;
use trunk::locate::{RecordKind, Records};
use trunk::{Answer, Party, Plan, Question, Resource, Transport};

use crate::apply_listener::ApplyListener;
use crate::messages::traces::{Subject, TraceReply};
use crate::observe::call_watch::{CallChange, CallWatch};
use crate::observe::ended_calls::{EndedCalls, Subscription};
use crate::observe::shed_reason::ShedReason;
use crate::observe::trace_buffer::TraceBuffer;
use crate::parts::Parts;
use crate::sip::lookups::number_lookups::Asker;
use crate::site::Site;
use crate::site::drain_wait::DrainWait;
use crate::site::home::Sockets;
use crate::site::networks::Published;
use crate::site::random::Random;
use crate::site::readiness::Readiness;
use crate::site::replica::{Opened, Replica};
use crate::trunks::services::{ProbeRequest, ProbeResult};
use crate::{Metrics, NodeConfig, Refused, StartError, World};

/// Starts nodes.
pub struct Node;

/// A running node. Clones are the same node; it ends with [`NodeHandle::stop`].
#[derive(Clone)]
pub struct NodeHandle {
    pub(crate) parts: Arc<Parts>,
}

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
        Box::pin(Self::start_unboxed(world, config))
    }

    async fn start_unboxed(world: World, config: NodeConfig) -> Result<NodeHandle, StartError> {
        let own = config.own_home().map_err(StartError::Name)?;
        let sockets = if config.is_witness {
            None
        } else {
            Some(Sockets::bind(&world, &own, config.tls.is_some())?)
        };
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
        if config.is_witness
            && let Err(error) = cluster.check_witness()
        {
            // Other nodes then take its calls and sinks at once.
            cluster.cluster().leave().await;
            return Err(error);
        }
        for (held, floating) in cluster.held() {
            if floating.is_none() {
                cluster.cluster().shards().handed_over(held.home).await;
            }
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
            drain_wait: DrainWait::default(),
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
        let site = &parts.site;
        site.follow_clocks(parts.reporter.clocks().survey());
        periodic::spawn_all(&parts);
        if let Some(sockets) = sockets {
            let has_calls = |held: &cluster::Held| !site.cluster.records(held.home).is_empty();
            if site.cluster.held().iter().any(|(held, _)| has_calls(held)) {
                parts.reporter.await_addresses().await;
            }
            let held = site.cluster.held();
            let fixed = held
                .iter()
                .find(|(held, floating)| held.name == own.name && floating.is_none());
            let controller = parts.home_controller.clone();
            if let Some((held, _)) = fixed {
                controller.enter(&own, held, sockets).await?;
            } else {
                if planted("evicted-start-fails") {
                    return Err(StartError::NoHome);
                }
                if !site.cluster.has_fixed_home(&own.name) {
                    return Err(StartError::NoHome);
                }
                // The node was evicted after its boot. The controller binds the sockets again once it is back.
                drop(sockets);
            }
            controller.wake();
            site.spawn("homes", async move { controller.run(own).await });
        }
        // An operator's drain outlasts a restart.
        site.readiness.set_drained(site.cluster.is_drained());
        site.readiness.start();
        Ok(NodeHandle { parts })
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
        const SLOTS_SINCE: u32 = 17;
        let own = self.config().id;
        self.cluster().read(|state| {
            let others = || state.workers().filter(|(id, _)| *id != own);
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
                allows_slots: state.apply_version() >= SLOTS_SINCE,
            }
        })
    }

    /// A function that sends frames to the spools of the other nodes.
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

    /// Whether new calls are accepted; of a witness, whether it takes part in the cluster.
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
        if let Some(why) = parts.site.readiness.removal_reason() {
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
        let exhausted = parts.site.metrics.system.out();
        exhausted
            .and_then(ShedReason::exhausted_resource)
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

    /// Lets the hooks of all living nodes check themselves now. A node has `None` if that takes too long.
    pub async fn check_hooks(
        &self,
    ) -> std::collections::BTreeMap<call::NodeId, Option<Vec<crate::CheckedHook>>> {
        if !self.config().has_hooks() {
            return Default::default();
        }
        let reporter = &self.parts.reporter;
        reporter.hook_checks.run_everywhere(&reporter.queries).await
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

    /// The calls of which this node keeps an actor, a timer or a media session.
    pub fn kept_calls(&self) -> BTreeSet<CallId> {
        let calls = &self.parts.calls;
        let mut kept = BTreeSet::from_iter(calls.ids());
        kept.extend(calls.with_timers());
        kept.extend(calls.common.sessions.calls());
        kept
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

    /// As [`place`](Self::place), but never at another node's virtual IP.
    pub fn place_here(&self, placing: &call::Placing) -> Option<call::InviteKey> {
        self.parts.switch.place_here(placing)
    }

    /// The key that signs a trunk's look-ups.
    pub fn lookup_key(&self, trunk: &trunk::Trunk) -> String {
        let resources = self.cluster().read(|state| state.resources().clone());
        self.parts.site.secret.lookup_key(trunk, &resources)
    }

    /// The key that signs a trunk's streams, and with which a bot ends the trunk's calls.
    pub fn stream_key(&self, trunk: &trunk::Trunk) -> String {
        let resources = self.cluster().read(|state| state.resources().clone());
        self.parts.site.secret.stream_key(trunk, &resources)
    }

    /// The From tag of a call's attempt, by which a trace tells its legs apart.
    pub fn attempt_tag(&self, call: CallId, attempt: u16) -> call::route::Tag {
        call::route::egress_tag(&self.parts.site.secret, call, attempt)
    }

    /// The sources that the cluster's nodes have rejected.
    pub async fn refused(&self) -> Refused {
        self.parts.refusals.collect_from_all().await
    }

    /// Checks a target now: resolves its name and sends it OPTIONS. `party`: the trunk whose tenant has named it.
    pub async fn examine(&self, probe: &ProbeRequest) -> ProbeResult {
        let cluster = &self.parts.site.cluster;
        // A PBX's router may admit only the address at which it has registered.
        let holder = cluster.read(|state| {
            let home = state.home(probe.registered_at?)?;
            home.holder
                .filter(|_| state.version().examines_for_others())
        });
        if let Some(holder) = holder.filter(|holder| *holder != cluster.node()) {
            let queries = &self.parts.reporter.queries;
            let replies = queries.ask_json(Subject::Probe, [holder].into(), probe, PROBE_WAIT);
            if let Some(Some(result)) = replies.await.remove(&holder) {
                return result;
            }
        }
        self.parts.trunks.examine(probe).await
    }

    /// Why the tenant of a party may not name an address. A node that holds no address leaves that to the call.
    pub fn barred(&self, party: &Party, at: SocketAddr) -> Option<trunk::Barred> {
        let context = self.parts.homes.all().first()?.context();
        context.check_owner(party, at).err()
    }

    /// The addresses that a name in `access.hosts` admits.
    pub async fn source_addresses(&self, name: &str) -> Vec<std::net::IpAddr> {
        self.parts.source_names.addresses_of(name).await
    }

    /// The records of one kind that a name has now. `None` if the name servers fail, or take more than two seconds.
    pub async fn dns_records(&self, name: &str, kind: RecordKind) -> Option<Records> {
        let world = &self.parts.site.world;
        let query = world.resolver.query_uncached(Question {
            name: name.to_owned(),
            kind,
        });
        let timeout = world.spawn.sleep_until(world.clock.now() + DNS_WAIT);
        match select(query, timeout).await {
            Either::Left((Answer::Resolved(records, _), _)) => Some(records),
            Either::Left(_) | Either::Right(_) => None,
        }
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
        let parties = call::concerned(caller, called, &first.context().resources);
        let home = self.parts.homes.serving(&first, &parties);
        let context = home.context();
        let queries = {
            let routing = trunk::Routing {
                caller: caller_id,
                ..context.routing(0, self.wall())
            };
            trunk::NumberQuery::of_call(&context.resources, caller, called, routing)
        };
        let asker = Asker {
            context: home.context(),
            home: home.clone(),
        };
        match self.parts.numbers.start(&asker, queries) {
            Either::Left(cached) => cached,
            Either::Right(pending) => pending.await,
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
    ) -> Option<(Arc<Context>, Result<Plan, LocalResponse>)> {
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
    ) -> Option<(Arc<Context>, Result<Plan, LocalResponse>)> {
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

    /// The CDR of a live call so far, as JSON; `None` if it has ended, or its node does not reply.
    pub async fn cdr_so_far(&self, call: CallId) -> Option<serde_json::Value> {
        self.parts.reporter.traces.cdr_so_far(call).await
    }

    /// Subscribes to the calls that end on this node. At most `waiting_max` are queued.
    pub fn ended_calls(&self, waiting_max: usize) -> Subscription {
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
}

/// How long another node may take for a probe, which has a timeout of 4 s.
const PROBE_WAIT: Duration = Duration::from_secs(5);
/// How long an operator waits for a name server that hangs.
const DNS_WAIT: Duration = Duration::from_secs(2);
