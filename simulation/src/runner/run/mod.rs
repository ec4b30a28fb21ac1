//! One run of a plan: builds its world, nodes and peers, plays its phases, and collects violations and statistics.
//! The seed determines everything.

mod phases;

use std::collections::BTreeMap;
use std::future::poll_fn;
use std::sync::{Arc, Mutex, OnceLock};
use std::task::Poll;
use std::time::Duration;

use env::Clock as _;
use machine::Instant;
use peer::Manner;

use crate::checks::Clause;
use crate::checks::branches::Branches;
use crate::checks::conversations::{CentreFigures, Played};
use crate::checks::eavesdropper::Eavesdropper;
use crate::checks::invariants::deadlines;
use crate::checks::invariants::legs::Legs;
use crate::checks::invariants::restored_calls::RestoredCalls;
use crate::checks::invariants::{
    Checks, JudgedCalls, View, durations, judge, media, one_sided_calls, two_way_audio,
};
use crate::checks::journal::Journal;
use crate::checks::known_failures::{self, KnownFailure};
use crate::checks::logged_errors;
use crate::checks::oracle::{Oracle, Violation};
use crate::checks::peer_behaviour::PeerBehaviour;
use crate::parties::peers::{self, Peer, PeerState};
use crate::parties::rtp::RtpNetwork;
use crate::runner::injector::Injector;
use crate::world::World;
use crate::world::fault::{Fault, Kind, Who, storm_start};
use crate::world::members::Members;
use crate::world::moments::Passed;
use crate::world::network::lock;
use crate::world::plan::{self, Plan, accounts, config};
use crate::world::sip_text::SipText;
use crate::world::time::VirtualClock;
use phases::run_phases;

/// The result of running a plan.
#[derive(Debug)]
pub struct Run {
    /// Every message and every fault, line by line; empty unless requested.
    pub trace: String,
    /// The digest of the trace.
    pub hash: u64,
    /// The first violation of each invariant.
    pub violations: Vec<Violation>,
    /// The violations that a known failure explains. They are not among `violations`.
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
    /// Calls that were live when faults stopped.
    pub survived: usize,
    /// How strictly the placed calls were judged.
    pub judged: JudgedCalls,
    /// CDRs made.
    pub cdrs: u64,
    /// The number of effects of each kind of fault.
    pub effects: Vec<(Kind, u64)>,
    /// The count of each branch of the state machine.
    pub branches: BTreeMap<String, u64>,
    /// The conversations, which count as placed calls too.
    pub conversations: Vec<Played>,
    /// The conversations that never began, because an older program stayed in the cluster.
    pub not_played: usize,
    /// How far those were judged.
    pub judged_conversations: JudgedCalls,
    /// The calls of the contact centre, which count as placed calls too.
    pub centre: Option<CentreFigures>,
    /// The number of steps: messages and other events.
    pub steps: u64,
    /// The duration of the run, in simulated milliseconds.
    pub lasted_ms: u64,
    /// The duration of recovery, in simulated milliseconds.
    pub healed_ms: u64,
    /// The messages and commits of a call flow, up to its cut.
    pub moments: Vec<Passed>,
}

/// How a run is observed. No option changes what happens in its world.
#[derive(Default)]
pub(crate) struct RunOptions {
    /// Whether the trace keeps its lines.
    pub lines: bool,
    pub journal: Option<Journal>,
    /// Whether the run ends at its first violation that is no known failure, without the final checks.
    pub stops_at_violation: bool,
}

impl Run {
    /// Runs a plan, once per process. Without `lines` the trace keeps only its digest.
    pub fn of(plan: &Plan, lines: bool) -> Run {
        let options = RunOptions {
            lines,
            ..RunOptions::default()
        };
        Run::with(plan, &options)
    }

    /// The same, with further options.
    pub(crate) fn with(plan: &Plan, options: &RunOptions) -> Run {
        let panic = catch_first_panic();
        let runtime = crate::world::time::paused_runtime()
            .on_thread_unpark(VirtualClock::note_jump)
            .build()
            .expect("a runtime without input and output needs nothing of the system");
        let mut run = runtime.block_on(play(plan, options));
        if let Some(found) = panic.get().cloned() {
            let at = Instant::ZERO + Duration::from_millis(run.figures.lasted_ms);
            run.violations.push(Violation {
                step: run.figures.steps,
                ..Violation::new(at, Clause::NoPanic, found)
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

    /// Whether no invariant was violated, apart from known failures.
    pub fn is_good(&self) -> bool {
        self.violations.is_empty()
    }
}

/// Keeps the message of the first panic, since a panic ends a task or an actor silently.
fn catch_first_panic() -> Arc<OnceLock<String>> {
    let first = Arc::new(OnceLock::new());
    let before = std::panic::take_hook();
    let kept = first.clone();
    std::panic::set_hook(Box::new(move |panic| {
        let panic_text = panic.to_string();
        // openraft panics when a task of a killed process waits for its core, which is already dropped.
        if !panic_text.contains("RaftCore should have already quit") {
            kept.get_or_init(|| panic_text);
            before(panic);
        }
    }));
    first
}

fn oracle(plan: &Plan, world: &mut World, checks: Checks) -> Arc<Oracle> {
    let oracle = Arc::new(Oracle::new(checks, world.trace.clone()));
    // The records of older format versions lack some of a call's state.
    if !plan.old {
        world.call_observer = Some(Arc::new(RestoredCalls {
            clock: world.clock.clone(),
            oracle: oracle.clone(),
            faults: plan.faults.clone(),
        }));
    }
    let watch = oracle.clone();
    let behaviour = Mutex::new(PeerBehaviour::new(world.effects.clone()));
    let eavesdropper = plan
        .account()
        .map(|_| Mutex::new(Eavesdropper::new(plan, world.wire.clone())));
    world.wire.watch(Arc::new(move |at, process, hop, bytes| {
        // Invariants know each node and home by one address.
        let hop = hop.with_primary_addresses();
        let message = SipText::read(bytes);
        if let Some((eavesdropper, message)) = eavesdropper.as_ref().zip(message.as_ref()) {
            let found = lock(eavesdropper).observe(at, process.node(), hop, (message, bytes));
            if let Some(found) = found {
                watch.found(at, Clause::NoReplay, found);
            }
        }
        if Eavesdropper::is_party(hop) {
            return;
        }
        watch.sent(at, process, hop, bytes);
        if let Some(message) = message
            && !crate::checks::conversations::is_party(hop)
        {
            lock(&behaviour).observe(&message, process.node() == 0);
        }
    }));
    oracle
}

fn create_peers(plan: &Plan, world: &mut World) -> Vec<Peer> {
    // The peers of a call flow must decide alike however many nodes have drawn before them.
    let mut own = machine::Rng::from_u64(plan.seed);
    let mut rng = || match plan.call_flow {
        Some(_) => own.fork(),
        None => world.rng(),
    };
    let callers = plan.callers.iter().enumerate().map(|(index, mix)| {
        let mut calls = plan.calls.clone();
        calls.retain(|call| call.caller == index);
        let tcp = plan.variety.is_caller_over_tcp(index);
        (plan::caller(index), tcp, mix, calls, None)
    });
    let callees = plan.callees.iter().enumerate().map(|(index, mix)| {
        let tcp = plan.variety.is_callee_over_tcp(index) && plan.desk() != Some(index);
        // A callee checks credentials only if its gateway or trunk has them.
        let challenges = plan.variety.manners.has(Manner::Challenge) && index < plan.gateways();
        let is_guarded_desk = plan.desk() == Some(index)
            && plan
                .variety
                .accounts
                .is_some_and(|accounts| accounts.at_desk);
        let guard = (challenges || is_guarded_desk).then(|| accounts::guard(index));
        (plan::callee(index), tcp, mix, Vec::new(), guard)
    });
    let peers = callers.chain(callees).map(|(at, tcp, mix, calls, guard)| {
        let transport = if tcp {
            peer::Transport::Tcp
        } else {
            peer::Transport::Udp
        };
        let sends_internal_headers = plan.variety.insides;
        let account = plan.account().filter(|_| plan::is_caller(at.ip()));
        Peer {
            at,
            transport,
            mix: mix.clone(),
            rng: rng(),
            calls,
            sends_internal_headers,
            guard,
            account,
        }
    });
    peers.collect()
}

/// The world of a plan, without nodes and peers.
fn world(plan: &Plan, lines: bool) -> World {
    crate::world::entropy::seed_system_call(plan.seed);
    let guarded = if plan.guarded { plan.homes } else { 0 };
    let floats = (0..guarded).flat_map(|index| plan.deployment.bound(plan::home(index)));
    let mut world = World::with((plan.seed, plan.timing), lines, floats);
    world.effects.expect_storm(storm_start(&plan.faults));
    world.threads = plan.threads;
    world.kernel_relay = plan.deployment.kernel_relay;
    world.wire.deploy(plan.deployment);
    world
}

/// Starts the nodes, and applies the plan's resources.
async fn found_cluster(plan: &Plan, world: &mut World) -> Members {
    let ppm = |id: u64| {
        let is_drift =
            |fault: &&Fault| (fault.kind, fault.who) == (Kind::ClockDrift, Who::Node(id));
        let drift = plan.faults.iter().find(is_drift);
        drift.map_or(0, |fault| fault.amount)
    };
    let links = |id: u64| std::net::SocketAddr::new(plan::node(id), 7000);
    let configs = (1..=plan.nodes)
        .map(|id| (links(id), ppm(id), config(plan, id, plan::node(id))))
        .collect();
    let members = Members::found(world, configs)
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
    members
}

async fn play(plan: &Plan, options: &RunOptions) -> Run {
    let mut world = world(plan, options.lines);
    let account_parties = crate::parties::accounts::start_parties(plan, &world);
    let legs = Arc::new(Mutex::new(Legs::default()));
    let mut checks = Checks::of(plan, &world, account_parties.as_ref());
    checks.observe(legs.clone());
    if let Some(journal) = &options.journal {
        checks.observe(journal.observer(&world));
    }
    let oracle = oracle(plan, &mut world, checks);
    let mut members = found_cluster(plan, &mut world).await;
    let rtp_network = RtpNetwork::new(&world, plan);
    let peer_state = PeerState::new(plan.variety.media.then_some(rtp_network));
    let peers = create_peers(plan, &mut world);
    let environment = world.peers();
    let running_peers = futures::future::join_all(
        peers
            .into_iter()
            .map(|peer| peers::run(&environment, peer, &peer_state)),
    );
    let clock = world.clock.clone();
    let effects = world.effects.clone();
    let mut figures = Figures::default();
    let mut injector = Injector::new(&mut world, &mut members, &oracle, plan);
    injector.reports_at_once = options.stops_at_violation;
    let phases = run_phases(&mut injector, &peer_state, &mut figures);
    tokio::select! {
        biased;
        _ = async { tokio::join!(biased; running_peers, phases) } => {}
        violations = first_violation(&oracle), if options.stops_at_violation => {
            return conclude(&world, violations, figures);
        }
    }
    let nodes = members.alive();
    if let Some(rtp_network) = &peer_state.rtp_network {
        media::judge(&oracle, clock.now(), rtp_network, &effects, plan);
        two_way_audio::judge(&oracle, clock.now(), rtp_network, &effects, plan);
    }
    figures.branches = replay_log(&members, &oracle, clock.now());
    for event in lock(&world.snapshots).drain(..) {
        *figures.branches.entry(event).or_default() += 1;
    }
    let histories = peer_state.histories.into_inner();
    let at = clock.now();
    judge(&oracle, at, &histories, &effects, plan);
    if let Some(node) = nodes.first() {
        durations::judge(&oracle, at, node, &lock(&legs), &histories, &effects, plan);
    }
    logged_errors::judge(&oracle, plan);
    one_sided_calls::judge(&oracle, at, &lock(&legs), &effects, plan);
    deadlines::judge(&oracle, at, &lock(&legs), &effects, plan);
    let violations = View::with(&world, &members, |view| oracle.end(view));
    let of_centre = figures.centre.iter().flat_map(|centre| &centre.placed);
    let calls: Vec<u32> = histories.calls.keys().chain(of_centre).copied().collect();
    figures.placed = calls.len() + figures.conversations.len();
    let conversations = figures.conversations.iter().map(|played| played.number);
    figures.judged_conversations = JudgedCalls::count(&effects, conversations.clone());
    figures.judged = JudgedCalls::count(&effects, calls.into_iter().chain(conversations));
    let answered =
        |history: &&peers::CallHistory| history.callees.iter().any(|end| end.answered.is_some());
    figures.answered = histories.calls.values().filter(answered).count();
    let made = nodes
        .iter()
        .map(|node| node.cluster().read(cluster::State::cdrs_made));
    figures.cdrs = made.max().unwrap_or_default();
    conclude(&world, violations, figures)
}

/// Waits for a violation that is no known failure, and returns all so far.
async fn first_violation(oracle: &Oracle) -> Vec<Violation> {
    // The injector wakes this task for each inspection.
    poll_fn(|_| {
        let violations = oracle.violations();
        let is_new = |violation| known_failures::described_by(violation).is_none();
        if violations.iter().any(is_new) {
            Poll::Ready(violations)
        } else {
            Poll::Pending
        }
    })
    .await
}

/// The result of a run that ends now.
fn conclude(world: &World, violations: Vec<Violation>, mut figures: Figures) -> Run {
    let World {
        clock,
        trace,
        effects,
        ..
    } = world;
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

/// Replays the longest whole log and compares the result with its node's state. Returns the branches that were taken.
fn replay_log(members: &Members, oracle: &Oracle, at: Instant) -> BTreeMap<String, u64> {
    let mut written = members.alive();
    // A node without a vote applies entries before it writes them.
    written.retain(|node| node.cluster().durable() > node.cluster().applied());
    written.sort_by_key(|node| node.cluster().applied());
    let replayed = written.iter().rev().find_map(|node| {
        let disk = members.disk(node.cluster().node().0)?;
        Some((node, Branches::of(disk, node.cluster().applied())?))
    });
    let Some((node, branches)) = replayed else {
        return BTreeMap::new();
    };
    let id = node.cluster().node();
    let applied = node.cluster().applied();
    let made = branches.state.digest();
    let held = node.cluster().read(cluster::State::digest);
    if made != held {
        let found =
            format!("node {id} holds {held:016x} at {applied}, and its log makes {made:016x}");
        oracle.found(at, Clause::LogMakesState, found);
    }
    if let Some(early) = branches.refused_early {
        oracle.found(at, Clause::QuotaRecalled, early);
    }
    if let Some(twice) = branches.twice {
        oracle.found(at, Clause::AppliedOnce, twice);
    }
    branches.taken
}

const STEP: Duration = Duration::from_millis(100);
