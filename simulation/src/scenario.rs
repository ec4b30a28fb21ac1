//! A run: nodes, floating homes, callers and callees, and all that the plan lets go wrong; then calm, in which
//! everything must be well again. Everything follows from the seed.

use std::net::IpAddr;
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use call::{NodeId, Secret};
use cluster::{APPLY_VERSION, FloatingHome, State};
use env::Clock as _;
use machine::Instant;
use node::{ClusterConfig, NodeConfig};
use peer::Manner;
use trunk::Name;
use trunk::settings::PortRange;

use crate::accounts::{self, Settled};
use crate::backup::{self, Backup};
use crate::branches::Branches;
use crate::conversations::Played;
use crate::eavesdropper::{self, Eavesdropper};
use crate::fault::{Kind, Site, perform};
use crate::healing::{Progress, find_problem};
use crate::invariants::{
    JudgedCalls, Oracle, View, Violation, all, judge, live_number, of_accounts, one_sided_calls,
    talk, two_way_audio,
};
use crate::known_failures::{self, KnownFailure};
use crate::members::Members;
use crate::peer_behaviour::PeerBehaviour;
use crate::peers::{Peer, PeerState, Wish, live};
use crate::plan::{self, Plan};
use crate::sip_text::SipText;
use crate::variety::Homes;
use crate::world::{DETECT, World};

/// The result of running a plan.
#[derive(Debug)]
pub struct Run {
    /// Every message and every fault, line by line; empty unless requested.
    pub trace: String,
    /// The digest of the trace.
    pub hash: u64,
    /// The first breach of each invariant.
    pub violations: Vec<Violation>,
    /// The breaches that a known failure explains. They are not among `violations`.
    pub known: Vec<(&'static KnownFailure, Violation)>,
    /// The run's statistics.
    pub figures: Figures,
}

/// The outcome of a run in figures.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Figures {
    /// Calls placed.
    pub placed: usize,
    /// Calls that a callee's end answered.
    pub answered: usize,
    /// Calls that lived when faults stopped.
    pub survived: usize,
    /// How strictly the placed calls were judged.
    pub judged: JudgedCalls,
    /// CDRs made.
    pub cdrs: u64,
    /// The number of effects of each kind of fault.
    pub effects: Vec<(Kind, u64)>,
    /// The count of each branch of the state machine.
    pub branches: Vec<(String, u64)>,
    /// The conversations, which count as placed calls too.
    pub conversations: Vec<Played>,
    /// The conversations that never began, because an older program stayed in the cluster.
    pub not_played: usize,
    /// How far those were judged.
    pub judged_conversations: JudgedCalls,
    /// The number of steps: messages and other events.
    pub steps: u64,
    /// The duration of the run, in simulated milliseconds.
    pub lasted_ms: u64,
    /// The duration of recovery, in simulated milliseconds.
    pub healed_ms: u64,
}

impl Run {
    /// The run of a plan, once per process; its trace keeps its lines, or their digest only.
    pub fn of(plan: &Plan, lines: bool) -> Run {
        let panics = collect_panics();
        let runtime = tokio::runtime::Builder::new_current_thread()
            .enable_time()
            .start_paused(true)
            .build()
            .expect("a runtime without input and output needs nothing of the system");
        let mut run = runtime.block_on(play(plan, lines));
        let first = panics
            .lock()
            .unwrap_or_else(PoisonError::into_inner)
            .first()
            .cloned();
        if let Some(found) = first {
            let at = Instant::ZERO + Duration::from_millis(run.figures.lasted_ms);
            run.violations.push(Violation {
                at,
                step: run.figures.steps,
                clause: "nothing panics",
                found,
            });
        }
        for violation in std::mem::take(&mut run.violations) {
            match known_failures::find(&violation, &run.figures.effects) {
                Some(known) => run.known.push((known, violation)),
                None => run.violations.push(violation),
            }
        }
        run
    }

    /// Whether nothing was wrong, apart from known failures.
    pub fn is_good(&self) -> bool {
        self.violations.is_empty()
    }
}

/// Collects panic messages, since a panic ends a task or an actor silently.
fn collect_panics() -> Arc<Mutex<Vec<String>>> {
    let collected = Arc::new(Mutex::new(Vec::new()));
    let before = std::panic::take_hook();
    let kept = collected.clone();
    std::panic::set_hook(Box::new(move |panic| {
        let panic_text = panic.to_string();
        // openraft's own, where a task of a process that was killed asks for one that is gone.
        if !panic_text.contains("RaftCore should have already quit") {
            kept.lock()
                .unwrap_or_else(PoisonError::into_inner)
                .push(panic_text);
            before(panic);
        }
    }));
    collected
}

/// The configuration of a node of the plan that serves SIP at this address.
pub(crate) fn config(plan: &Plan, id: u64, at: IpAddr) -> NodeConfig {
    let links = |id: u64| std::net::SocketAddr::new(plan::node(id), 7000);
    let peers = (1..=plan.nodes)
        .map(|node| env::Peer {
            node,
            at: links(node),
        })
        .collect();
    let listen = plan
        .transports()
        .into_iter()
        .map(|(over, port)| (over, (at, port).into()))
        .collect();
    let home = |place: u8| FloatingHome {
        name: Name::new(&format!("h{place}")).expect("a letter and a digit"),
        address: plan::home(place),
        sip: plan.transports(),
        media_ports: PortRange {
            first: 20_000,
            last: 20_999,
        },
        nodes: Vec::new(),
        region: None,
    };
    let mut config = NodeConfig {
        domain: plan::DOMAIN.into(),
        media: at,
        even_threads: true,
        seat: plan.seat(id),
        floating: (0..plan.homes).map(home).collect(),
        cluster: Some(ClusterConfig {
            peers,
            detect: DETECT,
            keeps: plan.keeps_floating().is_some(),
            keeps_floating: plan.keeps_floating(),
            shard_size: plan.shard_size,
            secret: Secret::new(plan::SECRET),
            password_key: Secret::new(plan::SECRET),
            secondary_password_key: None,
        }),
        supports: if plan.old {
            plan.old_version
        } else {
            APPLY_VERSION
        },
        // Making and reading files of the usual length would be a quarter of a world's work.
        segment_len: Some(4 << 20),
        trace_bytes: if plan.neighbours.is_some() {
            1 << 20
        } else {
            0
        },
        ..NodeConfig::new(NodeId(id), &format!("n{id}"), listen)
    };
    plan.deployment.configure(&mut config);
    config
}

fn oracle(plan: &Plan, world: &World, settled: Option<&Settled>) -> Arc<Oracle> {
    let mut invariants = all(plan, DETECT, world);
    invariants.extend(
        settled
            .into_iter()
            .flat_map(|settled| of_accounts(plan, settled, world)),
    );
    let oracle = Arc::new(Oracle::new(invariants, world.trace.clone()));
    let watch = oracle.clone();
    let ways = Mutex::new(PeerBehaviour::new(world.effects.clone()));
    let eavesdropper = plan
        .account()
        .map(|_| Mutex::new(Eavesdropper::new(plan, world.wire.clone())));
    world.wire.watch(Arc::new(move |at, life, way, bytes| {
        // Invariants know each node and home by one address.
        let way = way.with_primary_addresses();
        let message = SipText::read(bytes);
        if let Some((eavesdropper, message)) = eavesdropper.as_ref().zip(message.as_ref()) {
            let found = eavesdropper
                .lock()
                .unwrap_or_else(PoisonError::into_inner)
                .sees(at, life.node(), way, (message, bytes));
            if let Some(found) = found {
                watch.found(at, eavesdropper::CLAUSE, found);
            }
        }
        if Eavesdropper::is_party(way) {
            return;
        }
        watch.sent(at, life, way, bytes);
        if let Some(message) = message
            && !crate::conversations::is_party(way)
        {
            ways.lock()
                .unwrap_or_else(PoisonError::into_inner)
                .sees(&message, life.node() == 0);
        }
    }));
    oracle
}

fn peer_state(plan: &Plan, world: &mut World) -> Vec<Peer> {
    let mut rng = || world.rng();
    let callers = plan.callers.iter().enumerate().map(|(place, mix)| {
        let calls = plan
            .calls
            .iter()
            .filter(|call| call.caller == place)
            .copied()
            .collect();
        (
            plan::caller(place),
            plan.variety.is_caller_over_tcp(place),
            mix,
            calls,
            None,
        )
    });
    let callees = plan.callees.iter().enumerate().map(|(place, mix)| {
        let tcp = plan.variety.is_callee_over_tcp(place) && plan.desk() != Some(place);
        // Only gateways have accounts with which a node can answer a challenge.
        let challenges = plan.variety.manners.has(Manner::Challenge) && place < plan.gateways();
        let guard = challenges.then(|| accounts::guard(place));
        (plan::callee(place), tcp, mix, Vec::new(), guard)
    });
    let peers = callers.chain(callees).map(|(at, tcp, mix, calls, guard)| {
        let transport = if tcp {
            peer::Transport::Tcp
        } else {
            peer::Transport::Udp
        };
        let shows_inside = plan.variety.insides;
        let account = if plan::is_caller(at.ip()) {
            plan.account()
        } else {
            None
        };
        Peer {
            at,
            transport,
            mix: mix.clone(),
            rng: rng(),
            calls,
            shows_inside,
            guard,
            account,
        }
    });
    peers.collect()
}

/// The world of a plan, without nodes and peers.
fn world(plan: &Plan, lines: bool) -> World {
    crate::entropy::seed_system_call(plan.seed);
    let guarded = if plan.guarded { plan.homes } else { 0 };
    let floats = (0..guarded).flat_map(|place| plan.deployment.bound(plan::home(place)));
    let mut world = World::with((plan.seed, plan.timing), lines, floats);
    world.threads = plan.threads;
    world.kernel_relay = plan.deployment.kernel_relay;
    world.wire.deploy(plan.deployment);
    world
}

async fn play(plan: &Plan, lines: bool) -> Run {
    let mut world = world(plan, lines);
    let settled = accounts::settle(plan, &world);
    let oracle = oracle(plan, &world, settled.as_ref());
    let drift = |id: u64| {
        plan.faults
            .iter()
            .filter(move |fault| fault.who == crate::fault::Who::Node(id))
    };
    let ppm = |id: u64| {
        drift(id)
            .find(|fault| fault.kind == Kind::ClockDrift)
            .map_or(0, |fault| fault.amount)
    };
    let links = |id: u64| std::net::SocketAddr::new(plan::node(id), 7000);
    let configs = (1..=plan.nodes)
        .map(|id| (links(id), ppm(id), config(plan, id, plan::node(id))))
        .collect();
    let mut members = Members::found(&mut world, configs)
        .await
        .expect("nodes start on empty disks");
    let first = members.alive().into_iter().next().expect("all are up");
    while plan.prepaid().is_some()
        && !first
            .cluster()
            .read(|state| state.version().bills_forwards())
    {
        tokio::time::sleep(STEP).await;
    }
    first
        .cluster()
        .put(plan.resources(None))
        .await
        .expect("it was not fenced off")
        .expect("good resources");
    let peer_state = PeerState::new(plan.variety.media.then(|| world.rtp_network()));
    let peers = self::peer_state(plan, &mut world);
    let seams = world.peers();
    let lives = futures::future::join_all(
        peers
            .into_iter()
            .map(|peer| live(&seams, peer, &peer_state)),
    );
    let clock = world.clock.clone();
    let trace = world.trace.clone();
    let effects = world.effects.clone();
    let mut figures = Figures::default();
    let mut site = Site::new(&mut world, &mut members, &oracle, plan);
    let phases = run_phases(&mut site, &peer_state, &mut figures);
    tokio::join!(biased; lives, phases);
    let nodes = members.alive();
    if let Some(rtp_network) = &peer_state.rtp_network {
        talk::judge(&oracle, clock.now(), rtp_network, &effects, plan);
        two_way_audio::judge(&oracle, clock.now(), rtp_network, &effects, plan);
    }
    figures.branches = once_more(&members, &oracle, clock.now());
    let histories = peer_state.histories.into_inner();
    judge(&oracle, clock.now(), &histories, &effects, plan);
    one_sided_calls::judge(&oracle, clock.now(), &histories, &effects, plan);
    let at = clock.now();
    let up = members.up();
    let waiting = members.waiting();
    let links = &*world.links;
    let violations = oracle.end(&View {
        at,
        nodes: &nodes,
        moved: &nodes,
        up: &up,
        waiting: &waiting,
        links,
    });
    figures.placed = histories.calls.len() + figures.conversations.len();
    let conversations = figures.conversations.iter().map(|played| played.number);
    figures.judged_conversations = JudgedCalls::count(&effects, conversations.clone());
    figures.judged = JudgedCalls::count(
        &effects,
        histories.calls.keys().copied().chain(conversations),
    );
    let answered = |history: &&crate::peers::CallHistory| {
        history.callees.iter().any(|end| end.answered.is_some())
    };
    figures.answered = histories.calls.values().filter(answered).count();
    let made = nodes
        .iter()
        .map(|node| node.cluster().read(cluster::State::cdrs_made));
    figures.cdrs = made.max().unwrap_or_default();
    figures.effects = effects.counts().into_iter().collect();
    figures.steps = trace.steps();
    figures.lasted_ms = clock.now().as_nanos() / 1_000_000;
    Run {
        hash: trace.hash(),
        trace: trace.text(),
        violations,
        known: Vec::new(),
        figures,
    }
}

/// Applies the longest log once more: the log alone must make the state. Gives the branches that were taken.
fn once_more(members: &Members, oracle: &Oracle, at: Instant) -> Vec<(String, u64)> {
    let alive = members.alive();
    // A node without a vote applies entries before it writes them.
    let written = alive
        .iter()
        .filter(|node| node.cluster().durable() > node.cluster().applied());
    let Some(node) = written.max_by_key(|node| node.cluster().applied()) else {
        return Vec::new();
    };
    let id = node.cluster().node();
    let applied = node.cluster().applied();
    let Some(branches) = members
        .disk(id.0)
        .and_then(|disk| Branches::of(disk, applied))
    else {
        return Vec::new();
    };
    let made = branches.state.digest();
    let held = node.cluster().read(cluster::State::digest);
    if made != held {
        let found =
            format!("node {id} holds {held:016x} at {applied}, and its log makes {made:016x}");
        oracle.found(at, "I-31 the log alone makes the state", found);
    }
    if let Some(early) = branches.refused_early {
        oracle.found(
            at,
            "I-2 lent room is recalled before a call is refused",
            early,
        );
    }
    if let Some(twice) = branches.twice {
        oracle.found(at, "I-31 a batch is applied once", twice);
    }
    branches.taken.into_iter().collect()
}

/// Faults, then calm, healing, a probe of what survived, and the end of all calls.
async fn run_phases(site: &mut Site<'_>, peer_state: &PeerState, figures: &mut Figures) {
    let clock = site.world.clock.clone();
    site.backup = Backup::prepare(site.plan, site.members).await;
    site.pass(plan::FIRST - STEP).await;
    let before = tasks(site);
    perform(site).await;
    site.calm();
    let calm = clock.now();
    let healed = heal(site, HEAL_MAX, true).await;
    figures.healed_ms = clock.now().since(calm).as_millis() as u64;
    let alive = site.members.alive();
    let live = alive
        .iter()
        .map(|node| node.cluster().read(|state| state.call_counts().all()));
    figures.survived = live.max().unwrap_or_default();
    if let Err(problem) = healed {
        site.oracle.found(clock.now(), HEALS, problem);
    }
    if site.plan.variety.homes != Homes::Floating {
        site.pass(site.plan.calm + SETTLE).await;
    }
    if let Some(accounts) = &site.plan.variety.accounts {
        site.pass(accounts::settled(site.plan, accounts) + REGISTERED)
            .await;
    }
    if let Some(rtp_network) = &peer_state.rtp_network {
        site.pass(clock.now() + TALK).await;
        talk::check_all_receive(
            site.oracle,
            clock.now(),
            rtp_network,
            peer_state,
            &site.world.effects,
            site.plan,
        );
    }
    for (wish, wait) in [
        (Wish::CallersProbe, PROBE),
        (Wish::CalleesProbe, PROBE),
        (Wish::CallersHangUp, PROBE),
    ] {
        if figures.survived > 0 || wish == Wish::CallersHangUp {
            peer_state.wish.set(wish);
            site.pass(clock.now() + wait).await;
        }
    }
    peer_state.wish.set(Wish::CalleesHangUp);
    finish_conversations(site).await;
    let deadline = clock.now() + END_MAX;
    while clock.now() < deadline && !(peer_state.histories.borrow().are_over() && is_empty(site)) {
        site.pass(clock.now() + STEP).await;
    }
    if let Err(problem) = heal(site, LINGER_MAX, false).await {
        site.oracle.found(
            clock.now(),
            HEALS,
            format!("when all calls had ended: {problem}"),
        );
    }
    if !is_empty(site) {
        let left =
            left(site).map_or_else(|| "a call".to_owned(), |number| format!("call #{number}"));
        site.oracle.found(
            clock.now(),
            HEALS,
            format!("{left} lives on, and no end of it does"),
        );
    }
    if let Some(lent) = loans_left(site).await {
        site.oracle.found(clock.now(), HEALS, lent);
    }
    if let Some(left) = leftovers(site, &before).await {
        site.oracle.found(
            clock.now(),
            HEALS,
            format!("when all calls had ended: {left}"),
        );
    }
    finish_uploads(site).await;
    figures.conversations = site
        .conversations
        .judge(site.world, site.members, site.oracle);
    let planned: usize = site
        .plan
        .tenants
        .iter()
        .map(|tenant| tenant.conversations.len())
        .sum();
    figures.not_played = planned - figures.conversations.len();
    crate::export::judge(site).await;
    backup::judge(site).await;
    peer_state.wish.set(Wish::Leave);
}

/// Lets the conversations play their scripts to the end.
async fn finish_conversations(site: &mut Site<'_>) {
    let deadline = site.world.clock.now() + CONVERSATIONS_MAX;
    while site.world.clock.now() < deadline && !site.conversations.are_over() {
        site.pass(site.world.clock.now() + STEP).await;
    }
    site.conversations.close(site.world, site.members);
}

/// Reports a shard that keeps quota although no call has needed it for longer than its lease.
async fn loans_left(site: &mut Site<'_>) -> Option<String> {
    let borrower = |state: &State| {
        state
            .shards()
            .iter()
            .find(|(_, shard)| !shard.is_empty())
            .map(|(id, _)| id)
    };
    let deadline = site.world.clock.now() + HEAL_MAX;
    loop {
        let shard = site
            .members
            .alive()
            .iter()
            .find_map(|node| node.cluster().read(borrower))?;
        if site.world.clock.now() >= deadline {
            return Some(format!(
                "shard {shard} does not give back what it has borrowed"
            ));
        }
        site.pass(site.world.clock.now() + STEP).await;
    }
}

/// The number of tasks of each node.
fn tasks(site: &Site<'_>) -> Vec<usize> {
    let ids = site.members.ids().into_iter();
    ids.filter_map(|id| site.members.life(id))
        .map(|life| life.tasks())
        .collect()
}

/// Reports call state that nodes keep after the last call, once ports have rested and old deadlines have passed. Tasks
/// of homes, links and connections vary with those, and are unchanged only in a run without faults.
async fn leftovers(site: &mut Site<'_>, before: &[usize]) -> Option<String> {
    let deadline = site.world.clock.now() + LINGER_MAX;
    let rests = |site: &Site<'_>| {
        site.members
            .alive()
            .iter()
            .all(|node| node.leftovers() == [0; 3])
    };
    while !rests(site) && site.world.clock.now() < deadline {
        site.pass(site.world.clock.now() + STEP * 10).await;
    }
    let now = tasks(site);
    if site.plan.faults.is_empty()
        && site.plan.variety.tcp == 0
        && site.plan.tenants.is_empty()
        && now != before
    {
        return Some(format!("the nodes had {before:?} tasks, and have {now:?}"));
    }
    site.members.alive().iter().find_map(|node| {
        let [timers, pairs, sessions] = node.leftovers();
        let id = node.cluster().node();
        (timers + pairs + sessions > 0).then(|| {
            format!(
                "node {id} keeps {timers} deadlines, {pairs} pairs of ports and {sessions} media sessions"
            )
        })
    })
}

/// Waits until the audio in the spools is in its files. What is missing then is judged as lost.
async fn finish_uploads(site: &mut Site<'_>) {
    let is_uploading = |site: &Site<'_>| {
        site.members
            .alive()
            .iter()
            .filter_map(|node| node.config().recordings.as_ref())
            .any(|recordings| {
                let status = recordings.status();
                status.spool_bytes > 0 || status.copy_bytes > 0 || status.backlog > 0
            })
    };
    let deadline = site.world.clock.now() + LINGER_MAX;
    while is_uploading(site) && site.world.clock.now() < deadline {
        site.pass(site.world.clock.now() + STEP * 10).await;
    }
}

/// Waits until all is well again.
async fn heal(site: &mut Site<'_>, at_most: Duration, lingering: bool) -> Result<(), String> {
    let clock = site.world.clock.clone();
    let deadline = clock.now() + at_most;
    let mut before = None;
    loop {
        if lingering && before.is_none() && clock.now() + CATCH_UP >= deadline {
            before = Progress::of(&site.members.alive());
        }
        let Some(problem) = find_problem(
            &site.members.alive(),
            &site.members.ids(),
            lingering,
            before,
        ) else {
            return Ok(());
        };
        if clock.now() >= deadline {
            return Err(problem);
        }
        site.resume_drained();
        // Beside shards the main group is seldom without an entry that some copy lacks.
        site.pass(
            clock.now()
                + if site.plan.shard_size > 0 {
                    STEP
                } else {
                    STEP * 10
                },
        )
        .await;
    }
}

fn is_empty(site: &Site<'_>) -> bool {
    site.members
        .alive()
        .iter()
        .all(|node| node.cluster().read(|state| state.call_counts().all()) == 0)
}

/// A call that some node still has.
fn left(site: &Site<'_>) -> Option<u32> {
    let first = |node: &node::NodeHandle| {
        node.cluster()
            .read(|state| state.live().iter().find_map(live_number))
    };
    site.members.alive().iter().find_map(first)
}

const HEALS: &str = "liveness: all is well 30 s after faults have stopped";
const HEAL_MAX: Duration = Duration::from_secs(30);
/// Copies that were never level until so shortly before that need only come as far as the foremost is then.
const CATCH_UP: Duration = Duration::from_secs(2);
/// A 2xx that nobody acknowledges is repeated for 64·T1, and the BYE that must wait for that (RFC 3261 §15) as long again.
const LINGER_MAX: Duration = Duration::from_secs(70);
/// Time for which accounts are observed to stay registered.
const REGISTERED: Duration = Duration::from_secs(3);
/// Time for which ends send RTP before two-way audio is checked.
const TALK: Duration = Duration::from_millis(2_500);
/// Time for the peers of adopted calls to learn the new address.
const SETTLE: Duration = Duration::from_millis(5_500);
/// Long conversations may wait for one channel, one after another.
const CONVERSATIONS_MAX: Duration = Duration::from_secs(360);
const STEP: Duration = Duration::from_millis(100);
/// Time allowed for a request through both legs, or for a BYE.
const PROBE: Duration = Duration::from_secs(2);
/// A peer without a response gives up after 64·T1; the node may begin as long after it.
const END_MAX: Duration = Duration::from_secs(80);
