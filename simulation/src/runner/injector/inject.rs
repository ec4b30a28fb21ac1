//! Fault injection: each fault begins and ends at its time, and is counted where it took effect.

use std::net::IpAddr;
use std::sync::Arc;
use std::time::Duration;

use cluster::{Command, DrainOptions, DrainedUntil};
use env::Clock as _;
use machine::Instant;
use node::NodeHandle;

use super::{Done, Injector, shards, sites};
use crate::world::fault::{Fault, Kind, Who};
use crate::world::moments::MomentCounter;
use crate::world::network::Latency;
use crate::world::packet_faults::PacketFault;
use crate::world::plan::{self, cuts};

/// A point in the course of a fault.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Due {
    Begin,
    Step(u64),
    End,
}

/// Injects the plan's faults, and returns when the last has ended.
pub async fn perform(injector: &mut Injector<'_>) {
    let mut due = agenda(&injector.plan.faults);
    due.sort_unstable();
    if injector.plan.call_flow.is_some() {
        count_moments(injector);
    }
    if cuts::cut_after(injector.plan).is_some() {
        due.retain(|(_, _, what)| *what != Due::Begin);
    }
    for (at, index, what) in due {
        injector.run_until(at).await;
        let fault = injector.plan.faults[index];
        injector.world.trace.note(at, &format!("{what:?} {fault}"));
        match what {
            Due::Begin => begin(injector, index, &fault),
            Due::Step(step) => repeat(injector, index, &fault, step),
            Due::End => end(injector, index, &fault),
        }
    }
    injector.run_until(injector.plan.calm).await;
}

/// Starts to count the moments of a call flow.
fn count_moments(injector: &mut Injector<'_>) {
    let members = &injector.members;
    let Some(node) = members.alive().first().and_then(holder) else {
        return;
    };
    let carrying = injector.plan.carrying_node.unwrap_or(node);
    let victim = match injector.plan.faults.first().map(|fault| fault.who) {
        Some(Who::Node(id)) => id,
        _ => node,
    };
    let (Some(handle), Some(process)) = (members.handle(carrying), members.process(victim)) else {
        return;
    };
    let new = || {
        Arc::new(MomentCounter::new(
            injector.plan,
            handle.clone(),
            process.clone(),
        ))
    };
    let counter = injector.world.wire.moments.get_or_init(new).clone();
    injector.pending.push(Box::pin(async move {
        counter.reached().await;
        Done::CutReached
    }));
}

/// Begins the only fault of a call flow.
pub(super) fn begin_cut(injector: &mut Injector<'_>) {
    let fault = injector.plan.faults[0];
    let now = injector.world.clock.now();
    injector
        .world
        .trace
        .note(now, &format!("{:?} {fault}", Due::Begin));
    begin(injector, 0, &fault);
}

fn agenda(faults: &[Fault]) -> Vec<(Instant, usize, Due)> {
    let mut due = Vec::new();
    for (index, fault) in faults.iter().enumerate() {
        due.push((fault.from, index, Due::Begin));
        due.push((fault.until, index, Due::End));
        let every = match fault.kind {
            Kind::Flapping => Duration::from_millis(fault.amount.unsigned_abs()),
            Kind::Reapplication => Duration::from_secs(1),
            Kind::TcpReset => Duration::from_millis(fault.amount.unsigned_abs()),
            _ => continue,
        };
        let steps = (1..)
            .map(|n: u32| (n, fault.from + every * n))
            .take_while(|(_, at)| *at < fault.until);
        due.extend(steps.map(|(n, at)| (at, index, Due::Step(u64::from(n)))));
    }
    due
}

/// Performs the armed kills whose moment has come.
pub(super) fn fire_armed(injector: &mut Injector<'_>) {
    for (index, nodes) in std::mem::take(&mut injector.armed) {
        let kind = injector.plan.faults[index].kind;
        let is_due = |node: &u64| match kind {
            Kind::ShardCrashAtInvite => shards::is_admitting_call(injector, *node),
            _ => injector
                .members
                .disk(*node)
                .is_some_and(|disk| disk.waiting(env::Lane::Log) > 0),
        };
        if nodes.first().is_some_and(is_due) {
            injector.kill_all(index, kind, nodes);
        } else {
            injector.armed.push((index, nodes));
        }
    }
}

/// The nodes that a fault affects.
fn find_victims(injector: &Injector<'_>, fault: &Fault) -> Vec<u64> {
    let alive = injector.members.alive();
    let newest = alive.iter().max_by_key(|node| node.cluster().applied());
    let one = match fault.who {
        Who::Node(node) => Some(node),
        Who::Leader => newest
            .and_then(|node| node.cluster().status().leader)
            .map(|node| node.0),
        Who::Holder => newest.and_then(holder),
        Who::All | Who::Peer(_) => None,
    };
    one.into_iter().collect()
}

/// Picks `count` nodes: `first`, if given, and random others.
fn pick_nodes(injector: &mut Injector<'_>, first: Option<u64>, count: usize) -> Vec<u64> {
    let mut left = injector.members.ids();
    let mut chosen: Vec<u64> = first.into_iter().collect();
    left.retain(|node| !chosen.contains(node));
    while chosen.len() < count && !left.is_empty() {
        chosen.push(left.remove(injector.rng.below(left.len() as u64) as usize));
    }
    chosen
}

fn begin(injector: &mut Injector<'_>, index: usize, fault: &Fault) {
    load_deck(injector, index);
    let victims = find_victims(injector, fault);
    let victim = victims.first().copied();
    match fault.kind {
        Kind::TcpReset | Kind::TcpHalfOpen => break_streams(injector, fault),
        Kind::FarApart | Kind::NatRebinding => super::wan::begin(injector, fault),
        Kind::Crash => injector.kill_all(index, fault.kind, victims),
        Kind::HookFails => {
            injector.world.guards.break_next_hook();
            injector.kill_all(index, Kind::Crash, victims);
        }
        Kind::CrashAtSync => injector.armed.push((index, victims)),
        Kind::CrashOfTwo => {
            let two = pick_nodes(injector, victim, injector.plan.nodes as usize / 2 + 1);
            injector.kill_all(index, fault.kind, two);
        }
        Kind::PowerCut => {
            let all = injector.members.ids();
            injector.kill_all(index, fault.kind, all);
        }
        Kind::LongOutage => sites::switch_off(injector, index),
        Kind::DeadLink => sites::break_service_links(injector, index, victims),
        Kind::Restart => {
            for node in victims {
                injector.stop_gracefully(node, Kind::Restart);
            }
        }
        Kind::ShortPause | Kind::LongPause => halt(injector, index, victims),
        Kind::ClockDrift => injector.world.effects.count(fault.kind),
        Kind::ClockJump => injector.set_clock(fault, victim),
        Kind::SlowDisk | Kind::DiskFull => break_disk(injector, index, fault, victims),
        Kind::DrainAndResume => {
            if let Some(node) = victim {
                drain(injector, call::NodeId(node), fault.amount);
                injector.affected.insert(index, vec![node]);
                injector.world.effects.count(fault.kind);
            }
        }
        Kind::LimitLowered => lower_limit(injector, fault),
        Kind::Reapplication => repeat(injector, index, fault, 0),
        Kind::Overload => count_overload(injector, fault),
        Kind::Isolation | Kind::LeaderDeposed | Kind::OneWay | Kind::Flapping | Kind::SlowLink => {
            break_links(injector, index, fault, victim);
        }
        Kind::MemberAdded
        | Kind::MemberRemoved
        | Kind::ForcedRemoval
        | Kind::DiskLost
        | Kind::BitFlip
        | Kind::RollingUpgrade
        | Kind::OldProgram => operate(injector, index, fault, victim),
        Kind::DiskWiped
        | Kind::IdReused
        | Kind::WrongRemoved
        | Kind::CopyRestored
        | Kind::ClockWrong => {
            injector.make_mistake(index, fault, victim);
        }
        Kind::FsyncError | Kind::ReadError | Kind::GuardDead | Kind::GuardMute => {
            break_machine(injector, index, fault, victim);
        }
        Kind::Loss
        | Kind::Duplication
        | Kind::Reordering
        | Kind::Corruption
        | Kind::Delay
        | Kind::Mtu
        | Kind::PeerCut
        | Kind::DnsEmpty
        | Kind::DnsFlip
        | Kind::DnsNxdomain => begin_network_fault(injector, index, fault),
        Kind::ShardSplit | Kind::ShardCrash | Kind::ShardCrashAtInvite | Kind::ShardMoved => {
            for node in victims {
                shards::begin(injector, index, fault, node);
            }
        }
        // Torn writes result from crashes, and peer behaviours from the peers' plans.
        _ => {}
    }
}

/// Only counts the extra calls: the plan already contains them.
fn count_overload(injector: &Injector<'_>, fault: &Fault) {
    let calls = injector.plan.calls.iter();
    let extra = calls.filter(|call| call.extra && fault.from <= call.at && call.at < fault.until);
    injector
        .world
        .effects
        .count_many(fault.kind, extra.count() as u64);
}

/// Sets the trunk's limit below its current number of calls.
fn lower_limit(injector: &mut Injector<'_>, fault: &Fault) {
    let used = active_calls(injector);
    injector.put(Some((used.saturating_sub(1)).min(fault.amount as u32)));
    if used > 0 {
        injector.world.effects.count(fault.kind);
    }
}

/// Drains a node. With a wait, it diverts calls, if the cluster's version has that option.
fn drain(injector: &mut Injector<'_>, node: call::NodeId, wait_s: i64) {
    let has_options = |handle: &NodeHandle| {
        handle
            .cluster()
            .read(|state| state.version().has_drain_options())
    };
    if wait_s > 0 && injector.members.alive().first().is_some_and(has_options) {
        let options = DrainOptions {
            ringing_wait_s: u16::try_from(wait_s).ok(),
            divert: true,
        };
        injector.propose(Command::DrainWith(node, options));
    } else {
        let until = DrainedUntil::Resume;
        injector.propose(Command::Drain { node, until });
    }
}

/// Starts a fault of the network or of DNS.
fn begin_network_fault(injector: &mut Injector<'_>, index: usize, fault: &Fault) {
    match fault.kind {
        Kind::Loss | Kind::Duplication | Kind::Reordering | Kind::Corruption => {
            let packet_fault = PacketFault::Probability(fault.kind, fault.amount.unsigned_abs());
            injector
                .world
                .wire
                .set_packet_fault(index, Some(packet_fault));
        }
        Kind::Delay => {
            let packet_fault =
                PacketFault::Late(Duration::from_micros(fault.amount.unsigned_abs()));
            injector
                .world
                .wire
                .set_packet_fault(index, Some(packet_fault));
        }
        Kind::Mtu => injector
            .world
            .wire
            .set_packet_fault(index, Some(PacketFault::Mtu(fault.amount as usize))),
        Kind::PeerCut => {
            let Who::Peer(peer) = fault.who else { return };
            let packet_fault = PacketFault::Cut(peer_address(injector, peer));
            injector
                .world
                .wire
                .set_packet_fault(index, Some(packet_fault));
        }
        Kind::DnsEmpty | Kind::DnsFlip | Kind::DnsNxdomain => {
            injector
                .world
                .names
                .set(index, Some((fault.kind, fault.amount as usize)));
        }
        _ => {}
    }
}

/// Performs the next step of a periodic fault.
fn repeat(injector: &mut Injector<'_>, index: usize, fault: &Fault, step: u64) {
    match (fault.kind, injector.affected.get(&index).map(Vec::as_slice)) {
        (Kind::TcpReset, _) => break_streams(injector, fault),
        (Kind::Reapplication, _) => {
            injector.put(None);
            injector.world.effects.count(fault.kind);
        }
        (Kind::Flapping, Some(&[a, b])) => {
            // Odd steps heal what the beginning, or the step before, has cut.
            let change = if step % 2 == 1 {
                crate::Links::heal
            } else {
                crate::Links::cut
            };
            change(&injector.world.links, a, b);
            change(&injector.world.links, b, a);
            injector.before.insert(index, step % 2);
            injector.world.effects.count(fault.kind);
        }
        _ => {}
    }
}

fn end(injector: &mut Injector<'_>, index: usize, fault: &Fault) {
    injector.armed.retain(|(armed, _)| *armed != index);
    let affected = injector.affected.remove(&index).unwrap_or_default();
    let before = injector.before.remove(&index);
    match fault.kind {
        Kind::Loss
        | Kind::Duplication
        | Kind::Reordering
        | Kind::Corruption
        | Kind::Delay
        | Kind::Mtu
        | Kind::PeerCut => injector.world.wire.set_packet_fault(index, None),
        Kind::Crash
        | Kind::CrashAtSync
        | Kind::CrashOfTwo
        | Kind::PowerCut
        | Kind::ShardCrash
        | Kind::ShardCrashAtInvite => {
            for node in affected {
                injector.start(node);
            }
        }
        Kind::HookFails => sites::repair_hooks(injector, affected),
        Kind::LongOutage => sites::switch_on(injector, &affected),
        Kind::DeadLink => sites::restore_service_links(injector, &affected),
        Kind::ShortPause | Kind::LongPause => {
            end_pause(injector, fault.kind, affected, before.unwrap_or_default())
        }
        Kind::SlowDisk | Kind::DiskFull => {
            restore_disk(injector, fault, affected, before.unwrap_or_default())
        }
        Kind::DrainAndResume => {
            for node in affected {
                injector.propose(Command::Resume(call::NodeId(node)));
            }
        }
        Kind::LimitLowered => injector.put(None),
        Kind::FarApart => super::wan::end(injector),
        Kind::ShardSplit => shards::set_links(&injector.world.links, &affected, crate::Links::heal),
        Kind::MemberAdded => {
            for node in affected {
                injector.remove_added_node(node);
            }
        }
        Kind::OldProgram => {
            for node in affected {
                injector.upgrade_again(node);
            }
        }
        Kind::CopyRestored => injector.restore_copy(index),
        Kind::GuardDead | Kind::GuardMute => {
            for node in affected {
                injector.start(node);
            }
        }
        Kind::FsyncError | Kind::ReadError => {
            restore_machine(injector, fault, affected, before.unwrap_or_default())
        }
        Kind::DnsEmpty | Kind::DnsFlip | Kind::DnsNxdomain => injector.world.names.set(index, None),
        Kind::Isolation | Kind::LeaderDeposed | Kind::OneWay | Kind::Flapping | Kind::SlowLink => {
            restore_links(injector, fault, &affected, before.unwrap_or_default());
        }
        _ => {}
    }
}

fn break_streams(injector: &mut Injector<'_>, fault: &Fault) {
    let peer = match fault.who {
        Who::Peer(peer) => Some(peer_address(injector, peer)),
        _ => None,
    };
    let broken = injector.world.wire.break_streams(fault.kind, peer);
    // A half-open connection is counted later, when it drops bytes.
    if fault.kind == Kind::TcpReset {
        for _ in 0..broken {
            injector.world.effects.count(fault.kind);
        }
    }
}

fn halt(injector: &mut Injector<'_>, index: usize, nodes: Vec<u64>) {
    for node in &nodes {
        let Some(process) = injector
            .members
            .process(*node)
            .filter(|process| !process.is_over())
        else {
            continue;
        };
        process.halt();
        injector.before.insert(index, process.number());
        set_links_of(injector, *node, crate::Links::cut);
    }
    injector.affected.insert(index, nodes);
}

fn end_pause(injector: &mut Injector<'_>, kind: Kind, nodes: Vec<u64>, number: u64) {
    for node in nodes {
        set_links_of(injector, node, crate::Links::heal);
        // If another pause of the same process is still on, the first to end ends both.
        let process = injector
            .members
            .process(node)
            .filter(|process| process.number() == number && process.is_halted());
        if let Some(process) = process
            && process.resume() > 0
        {
            injector.world.effects.count(kind);
        }
    }
}

/// Cuts, or heals, all links of a node.
fn set_links_of(injector: &Injector<'_>, node: u64, change: fn(&Arc<crate::Links>, u64, u64)) {
    for other in injector
        .members
        .ids()
        .into_iter()
        .filter(|other| *other != node)
    {
        change(&injector.world.links, node, other);
        change(&injector.world.links, other, node);
    }
}

fn break_links(injector: &mut Injector<'_>, index: usize, fault: &Fault, victim: Option<u64>) {
    let Some(node) = victim else { return };
    let two = pick_nodes(injector, victim, 2);
    injector
        .before
        .insert(index, injector.world.links.held_up());
    match (fault.kind, two.as_slice()) {
        (Kind::Isolation | Kind::LeaderDeposed, _) => {
            set_links_of(injector, node, crate::Links::cut);
            injector.affected.insert(index, vec![node]);
        }
        (Kind::OneWay, &[a, b]) => {
            injector.world.links.cut(a, b);
            injector.affected.insert(index, two);
        }
        (Kind::Flapping, &[a, b]) => {
            injector.world.links.cut(a, b);
            injector.world.links.cut(b, a);
            injector.before.insert(index, 0);
            injector.affected.insert(index, two);
        }
        (Kind::SlowLink, &[a, b]) => {
            let max = Duration::from_micros(fault.amount.unsigned_abs());
            injector
                .world
                .links
                .slow(a, b, Latency { min: max / 4, max });
            injector.affected.insert(index, two);
        }
        _ => {}
    }
}

fn restore_links(injector: &mut Injector<'_>, fault: &Fault, affected: &[u64], before: u64) {
    let held = injector.world.links.held_up().saturating_sub(before);
    match (fault.kind, affected) {
        (Kind::Isolation, &[node]) => {
            set_links_of(injector, node, crate::Links::heal);
            injector.world.effects.count_many(fault.kind, held);
        }
        (Kind::LeaderDeposed, &[node]) => {
            set_links_of(injector, node, crate::Links::heal);
            let leads = |handle: &NodeHandle| {
                handle.cluster().node().0 != node && handle.cluster().leads().is_some()
            };
            if injector.members.alive().iter().any(leads) {
                injector.world.effects.count(fault.kind);
            }
        }
        (Kind::OneWay, &[a, b]) => {
            injector.world.links.heal(a, b);
            injector.world.effects.count_many(fault.kind, held);
        }
        (Kind::Flapping, &[a, b]) if before == 0 => {
            injector.world.links.heal(a, b);
            injector.world.links.heal(b, a);
        }
        (Kind::SlowLink, &[a, b]) => {
            let slow = injector.world.links.restore_latency(a, b);
            injector.world.effects.count_many(fault.kind, slow);
        }
        _ => {}
    }
}

fn break_disk(injector: &mut Injector<'_>, index: usize, fault: &Fault, nodes: Vec<u64>) {
    let Some(disk) = nodes.first().and_then(|node| injector.members.disk(*node)) else {
        return;
    };
    let counts = disk.counts();
    if fault.kind == Kind::DiskFull {
        disk.set_full(true);
        injector.before.insert(index, counts.refused);
    } else {
        disk.set_latency(Some((Duration::from_millis(5), Duration::from_millis(80))));
        injector.before.insert(index, counts.performed);
    }
    injector.affected.insert(index, nodes);
}

fn restore_disk(injector: &mut Injector<'_>, fault: &Fault, nodes: Vec<u64>, before: u64) {
    let Some(disk) = nodes.first().and_then(|node| injector.members.disk(*node)) else {
        return;
    };
    let counts = disk.counts();
    let now = if fault.kind == Kind::DiskFull {
        disk.set_full(false);
        counts.refused
    } else {
        disk.set_latency(None);
        counts.performed
    };
    injector
        .world
        .effects
        .count_many(fault.kind, now.saturating_sub(before));
}

/// Makes a machine's disk or its guard fail.
fn break_machine(injector: &mut Injector<'_>, index: usize, fault: &Fault, victim: Option<u64>) {
    let Some(node) = victim else { return };
    let disk = injector.members.disk(node).cloned();
    match (fault.kind, disk) {
        (Kind::FsyncError, Some(disk)) => {
            injector.before.insert(index, disk.counts().failed);
            disk.fail_next(lane_of(fault), Some(injector.rng.fork()));
        }
        (Kind::ReadError, Some(disk)) => {
            injector.before.insert(index, disk.counts().unread);
            disk.set_unreadable(true);
            if fault.amount == 0 && injector.members.kill(injector.world, node) {
                injector.start(node);
            }
        }
        (Kind::GuardDead | Kind::GuardMute, Some(_)) if injector.world.guards.keeps(node) => {
            if fault.kind == Kind::GuardDead {
                injector.world.guards.kill(node);
            } else {
                injector.world.guards.mute(node);
            }
            injector.world.effects.count(fault.kind);
            let alone = fault.kind == Kind::GuardDead && fault.amount == 0;
            if alone || !injector.members.kill(injector.world, node) {
                return;
            }
        }
        _ => return,
    }
    injector.affected.insert(index, vec![node]);
}

fn restore_machine(injector: &mut Injector<'_>, fault: &Fault, affected: Vec<u64>, before: u64) {
    for disk in affected
        .into_iter()
        .filter_map(|node| injector.members.disk(node))
    {
        let now = if fault.kind == Kind::FsyncError {
            disk.fail_next(lane_of(fault), None);
            disk.counts().failed
        } else {
            disk.set_unreadable(false);
            disk.counts().unread
        };
        injector
            .world
            .effects
            .count_many(fault.kind, now.saturating_sub(before));
    }
}

fn operate(injector: &mut Injector<'_>, index: usize, fault: &Fault, victim: Option<u64>) {
    match (fault.kind, victim) {
        (Kind::RollingUpgrade, _) => injector.upgrade(),
        (Kind::OldProgram, Some(node)) => injector.downgrade(index, node),
        _ => injector.start_task(index, fault, victim),
    }
}

/// In a world with rate decks, starts loading one when the fault at this index begins.
fn load_deck(injector: &mut Injector<'_>, index: usize) {
    if injector.plan.variety.decks
        && !injector.plan.old
        && let Some(node) = injector.members.alive().into_iter().cycle().nth(index)
    {
        injector.pending.push(Box::pin(async move {
            // The deck may or may not be loaded: both are valid.
            let deck = crate::checks::invariants::deck(index as u64);
            let _ = node.cluster().put(vec![deck]).await;
            Done::Proposed
        }));
    }
}

/// The trunk's current number of calls, according to the newest replica.
fn active_calls(injector: &Injector<'_>) -> u32 {
    injector.members.newest().map_or(0, |node| {
        node.cluster().read(|state| state.call_counts().all()) as u32
    })
}

fn peer_address(injector: &Injector<'_>, index: usize) -> IpAddr {
    match index.checked_sub(injector.plan.callers.len()) {
        None => plan::caller(index).ip(),
        Some(index) => plan::callee(index).ip(),
    }
}

/// The holder of the first home, according to a node.
fn holder(node: &NodeHandle) -> Option<u64> {
    node.cluster().read(|state| {
        let floating = state
            .homes()
            .find_map(|(_, home)| home.floating().and(home.holder));
        let held = floating.or_else(|| state.homes().find_map(|(_, home)| home.holder));
        held.map(|node| node.0)
    })
}

/// The lane whose writes fail: the log's, or that of all other files.
const fn lane_of(fault: &Fault) -> env::Lane {
    LANES[(fault.amount & 1) as usize]
}

pub(super) const LANES: [env::Lane; 2] = [env::Lane::Log, env::Lane::Bulk];
