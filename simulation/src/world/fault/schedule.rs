//! The fault schedule of a run, drawn from its seed: a few kinds of fault, each repeated several times. So many pairs
//! of kinds overlap, and each kind has several chances to take effect.

use std::time::Duration;

use machine::{Instant, Rng};

use super::{Fault, Kind, Who, storm, wan};
use crate::world::plan::variety::Homes;
use crate::world::plan::{CALM, FIRST, Plan};

/// The fault profile of a storm.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Profile {
    /// Many faults, of any kinds.
    Heavy,
    /// A few.
    Light,
    /// Only operator orders, among many calls.
    Orders,
    /// The kinds that seldom take effect.
    Rare,
}

impl Profile {
    fn of(plan: &Plan) -> Profile {
        match (plan.seed % 7, (plan.seed / 7).is_multiple_of(2)) {
            (3, true) => Profile::Light,
            (3, false) => Profile::Orders,
            (4, _) => Profile::Rare,
            _ => Profile::Heavy,
        }
    }
}

/// The faults of a run, by their beginning.
pub fn draw(rng: &mut Rng, plan: &Plan) -> Vec<Fault> {
    if wan::is_far_apart(plan) {
        return wan::far_apart(plan);
    }
    let mut faults = Vec::new();
    let (drawn, rare): (u64, &[Kind]) = match Profile::of(plan) {
        Profile::Heavy => (1 + rng.below(SERIES_MAX), &[]),
        Profile::Light => (1 + rng.below(LIGHT_SERIES_MAX), &[]),
        Profile::Orders => (
            0,
            std::slice::from_ref(&ORDERS[(plan.seed / 14 % 3) as usize]),
        ),
        Profile::Rare => (
            0,
            if (plan.seed / 7).is_multiple_of(2) {
                RARE[0]
            } else {
                RARE[1]
            },
        ),
    };
    for _ in 0..drawn {
        let kind = kind(rng);
        draw_series(rng, plan, kind, &mut faults);
    }
    for kind in rare.iter() {
        draw_series(rng, plan, *kind, &mut faults);
    }
    faults.extend(connection_faults(plan));
    faults.extend(mistakes(plan));
    faults.extend(wan::rebindings(plan, false));
    faults.extend(shard_faults(plan));
    faults.extend(site_faults(plan));
    faults.sort_by_key(|fault| (fault.from, fault.kind));
    faults
}

/// The faults of a service world: one, or two with the time to recover between them.
pub fn draw_for_service(rng: &mut Rng, plan: &Plan) -> Vec<Fault> {
    let mut faults = Vec::new();
    let mut from = FIRST + Duration::from_millis(500 + rng.below(7_000));
    while faults.len() < 2 && from + Duration::from_secs(2) < CALM {
        let kind = match OF_SERVICE[rng.below(OF_SERVICE.len() as u64) as usize] {
            _ if rng.below(3) == 0 => Kind::Crash,
            Kind::TcpReset if !plan.has_streams() => Kind::Crash,
            kind => kind,
        };
        let mut fault = fault(rng, plan, kind, from);
        // Conversations can aim their steps at the death of the holder.
        if matches!(fault.who, Who::Node(_)) && plan.variety.homes == Homes::Floating {
            fault.who = Who::Holder;
        }
        faults.push(fault);
        // A stopping node may wait for ringing calls until the faults are over.
        if kind == Kind::Restart {
            break;
        }
        let settled = storm::settled_after(&fault).expect("its kind is within the promise");
        from = settled + Duration::from_millis(1_000 + rng.below(3_000));
    }
    faults
}

/// Whether calls come many times as often as elsewhere.
pub fn is_busy(plan: &Plan) -> bool {
    Profile::of(plan) == Profile::Orders
}

/// Faults of one kind only.
pub fn draw_only(rng: &mut Rng, plan: &Plan, kind: Kind) -> Vec<Fault> {
    let mut faults = Vec::new();
    if kind == Kind::FarApart {
        faults = wan::far_apart(plan);
    } else if kind == Kind::NatRebinding {
        faults = wan::rebindings(plan, true);
    } else if !kind.is_peer_behaviour() {
        // A torn write is what a crash may leave.
        let kind = if kind == Kind::TornWrite {
            Kind::CrashAtSync
        } else {
            kind
        };
        draw_series(rng, plan, kind, &mut faults);
    }
    faults.sort_by_key(|fault| (fault.from, fault.kind));
    faults
}

/// Draws a kind; those that act once are more likely than those that affect every datagram.
fn kind(rng: &mut Rng) -> Kind {
    let kinds = || Kind::all().filter(|kind| is_drawn(*kind));
    let all: u64 = kinds().map(weight).sum();
    let mut drawn = rng.below(all);
    let mut found = kinds().skip_while(|kind| {
        let over = drawn >= weight(*kind);
        drawn = drawn.saturating_sub(weight(*kind));
        over
    });
    found.next().unwrap_or(Kind::Loss)
}

/// Connection faults and operator mistakes are drawn separately, and torn writes result from crashes.
fn is_drawn(kind: Kind) -> bool {
    !kind.is_peer_behaviour()
        && !kind.is_mistake()
        && !kind.needs_shards()
        && !matches!(
            kind,
            Kind::TornWrite
                | Kind::TcpReset
                | Kind::TcpHalfOpen
                | Kind::FarApart
                | Kind::NatRebinding
                | Kind::DeadLink
                | Kind::LongOutage
                | Kind::HookFails
        )
}

const fn weight(kind: Kind) -> u64 {
    match kind {
        Kind::Reordering
        | Kind::Delay
        | Kind::Mtu
        | Kind::PeerCut
        | Kind::Isolation
        | Kind::OneWay
        | Kind::Flapping
        | Kind::SlowLink
        | Kind::SlowDisk
        | Kind::DiskFull
        | Kind::Overload => 1,
        Kind::Loss | Kind::Duplication | Kind::Reapplication => 2,
        Kind::ShortPause
        | Kind::Crash
        | Kind::CrashOfTwo
        | Kind::DnsNxdomain
        | Kind::ClockJump
        | Kind::LimitLowered
        | Kind::DnsEmpty => 4,
        Kind::ClockDrift | Kind::CrashAtSync | Kind::OldProgram => 7,
        Kind::LongPause | Kind::Restart | Kind::FsyncError => 9,
        Kind::GuardDead | Kind::GuardMute | Kind::DnsFlip => 9,
        // Operator tasks run one at a time, and the target is not always present.
        Kind::RollingUpgrade | Kind::LeaderDeposed => 13,
        Kind::BitFlip => 16,
        Kind::DiskLost => 24,
        Kind::MemberRemoved => 26,
        _ => 3,
    }
}

/// The maximum number of repetitions of a kind.
const fn repeats_max(kind: Kind) -> u64 {
    match kind {
        Kind::LongOutage | Kind::HookFails => 1,
        Kind::Overload
        | Kind::Reapplication
        | Kind::PowerCut
        | Kind::ShardCrashAtInvite
        | Kind::DeadLink => 2,
        Kind::DiskWiped | Kind::IdReused | Kind::WrongRemoved | Kind::CopyRestored => 2,
        Kind::ClockDrift | Kind::DnsEmpty | Kind::DnsFlip | Kind::DnsNxdomain => 3,
        Kind::ShortPause | Kind::ClockJump | Kind::OldProgram | Kind::Restart => 8,
        Kind::Loss
        | Kind::Duplication
        | Kind::Reordering
        | Kind::Delay
        | Kind::Corruption
        | Kind::Mtu => 3,
        _ => 6,
    }
}

fn draw_series(rng: &mut Rng, plan: &Plan, kind: Kind, faults: &mut Vec<Fault>) {
    let count = 1 + rng.below(repeats_max(kind));
    let phase_ms = CALM.since(FIRST).as_millis() as u64 - 1_000;
    // Spread the faults over the fault phase, so that one need not overlap the aftermath of the last.
    let share = phase_ms / count;
    for index in 0..count {
        let from = FIRST + Duration::from_millis(share * index + rng.below(share));
        faults.push(fault(rng, plan, kind, from));
    }
}

/// Draws connection faults, if the world uses TCP, from a separate random stream.
fn connection_faults(plan: &Plan) -> Vec<Fault> {
    let mut rng = Rng::from_u64(plan.seed ^ STREAMS);
    let count = match (plan.has_streams(), Profile::of(plan)) {
        (false, _) => 0,
        (_, Profile::Light) => rng.below(3),
        (_, Profile::Orders) => 0,
        _ => 4 + rng.below(20),
    };
    let peers = (plan.callers.len() + plan.callees.len()) as u64;
    let faults = (0..count).map(|_| {
        let kind = if rng.below(3) == 0 {
            Kind::TcpReset
        } else {
            Kind::TcpHalfOpen
        };
        let from =
            FIRST + Duration::from_millis(rng.below(CALM.since(FIRST).as_millis() as u64 - 1_000));
        let until = (from + Duration::from_millis(rng.below(6_000))).min(CALM);
        let hits_all = rng.below(3) == 0 || plan.variety.tcp == 0;
        let who = if hits_all {
            Who::All
        } else {
            Who::Peer(rng.below(peers) as usize)
        };
        Fault {
            kind,
            from,
            until,
            who,
            amount: 300 + rng.below(3_000) as i64,
        }
    });
    faults.collect()
}

/// Draws operator mistakes for one world in three, from a separate random stream.
fn mistakes(plan: &Plan) -> Vec<Fault> {
    let mut rng = Rng::from_u64(plan.seed ^ MISTAKES);
    let count = match Profile::of(plan) {
        Profile::Orders => 0,
        _ if rng.below(3) > 0 => 0,
        Profile::Light => 1,
        Profile::Heavy | Profile::Rare => 1 + rng.below(3),
    };
    let kinds: Vec<Kind> = Kind::all().filter(|kind| kind.is_mistake()).collect();
    let phase_ms = CALM.since(FIRST).as_millis() as u64 - 1_000;
    let one = |_| {
        let kind = kinds[rng.below(kinds.len() as u64) as usize];
        let from = FIRST + Duration::from_millis(rng.below(phase_ms));
        fault(&mut rng, plan, kind, from)
    };
    (0..count).map(one).collect()
}

/// Draws shard faults, if the world has shards, from a separate random stream.
fn shard_faults(plan: &Plan) -> Vec<Fault> {
    let mut rng = Rng::from_u64(plan.seed ^ SHARDS);
    let mut faults = Vec::new();
    let kinds = [
        (Kind::ShardMoved, 2),
        (Kind::ShardSplit, 2),
        (Kind::ShardCrash, 4),
        (Kind::ShardCrashAtInvite, 8),
    ];
    for (kind, one_of) in kinds {
        let fits = kind == Kind::ShardMoved || Profile::of(plan) != Profile::Orders;
        if plan.shard_size > 0 && fits && rng.below(one_of) == 0 {
            draw_series(&mut rng, plan, kind, &mut faults);
        }
    }
    faults
}

/// Draws dead links, a long outage and a failing hook for some worlds each, from a separate random stream.
fn site_faults(plan: &Plan) -> Vec<Fault> {
    let mut rng = Rng::from_u64(plan.seed ^ SITES);
    let mut faults = Vec::new();
    // A hook's failure is timed only where few other faults overlap it.
    let is_light = Profile::of(plan) == Profile::Light;
    let kinds = [
        (Kind::DeadLink, 4),
        (Kind::LongOutage, 12),
        (Kind::HookFails, if is_light { 2 } else { 12 }),
    ];
    for (kind, one_of) in kinds {
        if rng.below(one_of) == 0 && Profile::of(plan) != Profile::Orders {
            draw_series(&mut rng, plan, kind, &mut faults);
        }
    }
    faults
}

fn fault(rng: &mut Rng, plan: &Plan, kind: Kind, from: Instant) -> Fault {
    let (least, most) = duration_bounds_ms(kind);
    let lasting = Duration::from_millis(least + rng.below(most - least + 1));
    let (from, until) = match kind {
        Kind::ClockDrift => (Instant::ZERO, CALM),
        Kind::LongOutage => (CALM, CALM + lasting),
        // It must last until the successor has given up.
        Kind::HookFails => (CALM - lasting, CALM),
        _ => (from, (from + lasting).min(CALM)),
    };
    Fault {
        kind,
        from,
        until,
        who: who(kind, rng, plan),
        amount: match kind {
            Kind::DrainAndResume => diverting_wait_s(plan, from),
            _ => amount(kind, rng, plan),
        },
    }
}

/// Lets half of the drains divert calls, if the world uses TCP. It draws from a separate random stream.
fn diverting_wait_s(plan: &Plan, from: Instant) -> i64 {
    let mut rng = Rng::from_u64(plan.seed ^ DRAINS ^ from.as_nanos());
    if !plan.has_streams() {
        return 0;
    }
    [0, 0, 2, 15][rng.below(4) as usize]
}

/// The minimum and maximum duration of a fault.
const fn duration_bounds_ms(kind: Kind) -> (u64, u64) {
    match kind {
        Kind::PeerCut => (100, 8_000),
        Kind::Isolation | Kind::OneWay => (100, 10_000),
        Kind::Crash | Kind::CrashAtSync | Kind::GuardDead | Kind::GuardMute => (200, 8_000),
        Kind::CrashOfTwo | Kind::ShardCrash | Kind::ShardSplit => (200, 6_000),
        // For longer than a home waits for its calls, and than a caller takes to repeat its INVITE then.
        Kind::ShardCrashAtInvite => (4_000, 9_000),
        Kind::PowerCut => (200, 5_000),
        Kind::LongOutage => (35_000, 125_000),
        Kind::HookFails => (11_000, 14_000),
        Kind::ShortPause => (10, 200),
        Kind::LongPause => (250, 12_000),
        Kind::DiskFull => (200, 6_000),
        Kind::DrainAndResume => (500, 6_000),
        Kind::LeaderDeposed => (1_000, 3_000),
        Kind::Overload => (500, 2_000),
        Kind::MemberAdded => (2_000, 8_000),
        Kind::OldProgram => (1_000, 4_000),
        Kind::ReadError => (200, 4_000),
        Kind::MemberRemoved | Kind::ForcedRemoval | Kind::DiskLost | Kind::BitFlip => (0, 0),
        Kind::Restart | Kind::ClockJump | Kind::RollingUpgrade | Kind::ShardMoved => (0, 0),
        Kind::DiskWiped | Kind::IdReused | Kind::WrongRemoved | Kind::ClockWrong => (0, 0),
        Kind::CopyRestored => (1_000, 14_000),
        _ => (500, 12_000),
    }
}

fn who(kind: Kind, rng: &mut Rng, plan: &Plan) -> Who {
    match kind {
        Kind::PeerCut => {
            Who::Peer(rng.below((plan.callers.len() + plan.callees.len()) as u64) as usize)
        }
        Kind::LeaderDeposed => Who::Leader,
        Kind::ClockDrift => Who::Node(1 + rng.below(plan.nodes)),
        Kind::DeadLink if rng.below(2) == 0 => Who::Holder,
        Kind::DeadLink => Who::Node(1 + rng.below(plan.nodes)),
        // Guards matter where there are addresses, and calls come there.
        Kind::GuardDead | Kind::GuardMute | Kind::HookFails | Kind::ShardCrashAtInvite => {
            Who::Holder
        }
        Kind::Isolation
        | Kind::OneWay
        | Kind::Flapping
        | Kind::SlowLink
        | Kind::Crash
        | Kind::CrashAtSync
        | Kind::CrashOfTwo
        | Kind::ShortPause
        | Kind::LongPause
        | Kind::Restart
        | Kind::DrainAndResume
        | Kind::SlowDisk
        | Kind::DiskFull
        | Kind::MemberRemoved
        | Kind::ForcedRemoval
        | Kind::DiskLost
        | Kind::BitFlip
        | Kind::FsyncError
        | Kind::ReadError
        | Kind::OldProgram
        | Kind::DiskWiped
        | Kind::IdReused
        | Kind::WrongRemoved
        | Kind::CopyRestored
        | Kind::ClockWrong
        | Kind::ShardSplit
        | Kind::ShardCrash
        | Kind::ShardMoved
        | Kind::ClockJump => match rng.below(4) {
            0 => Who::Leader,
            1 => Who::Holder,
            _ => Who::Node(1 + rng.below(plan.nodes)),
        },
        _ => Who::All,
    }
}

/// Draws the size of a fault, in the kind's own unit.
fn amount(kind: Kind, rng: &mut Rng, plan: &Plan) -> i64 {
    let mut within = |least: u64, most: u64| (least + rng.below(most - least + 1)) as i64;
    match kind {
        Kind::Loss | Kind::Duplication => within(10_000, 300_000),
        Kind::Reordering => within(50_000, 500_000),
        Kind::Corruption => within(10_000, 100_000),
        // Most delays are short, a few are very long.
        Kind::Delay => {
            let most = [200_000, 1_000_000, 5_000_000][within(0, 2) as usize];
            within(50_000, most)
        }
        Kind::Mtu => within(500, 900),
        Kind::Flapping => within(20, 400),
        Kind::TcpReset | Kind::TcpHalfOpen => within(300, 3_300),
        Kind::SlowLink => within(20_000, 1_000_000),
        Kind::ClockJump => within(0, 7_200_000) - 3_600_000,
        // Hours either way, up to four weeks.
        Kind::ClockWrong => (within(2, 1_344) - 672) * 3_600_000,
        Kind::ClockDrift => within(0, 20_000) - 10_000,
        Kind::ShardSplit | Kind::ShardCrash | Kind::ShardCrashAtInvite | Kind::LimitLowered => {
            within(0, 3)
        }
        Kind::FsyncError | Kind::ReadError | Kind::GuardDead => within(0, 1),
        Kind::DnsEmpty | Kind::DnsFlip => within(0, plan.callees.len() as u64 - 1),
        _ => 0,
    }
}

/// Separates the random stream for connection faults.
const STREAMS: u64 = 0x57EA_0157_EA01_57EA;
/// Separates the random stream for operator mistakes.
const MISTAKES: u64 = 0x0095_1A4E_0095_1A4E;
/// Separates the random stream for shard faults.
const SHARDS: u64 = 0x05A4_D505_A4D5_05A4;
/// Separates the random stream for dead links and long outages.
const SITES: u64 = 0x0051_7E50_0051_7E50;
/// Separates the random stream for the options of drains.
const DRAINS: u64 = 0x0D4A_1250_0D4A_1250;
/// The maximum number of fault series in a run.
const SERIES_MAX: u64 = 34;
const LIGHT_SERIES_MAX: u64 = 2;
/// The faults of service worlds, besides crashes.
const OF_SERVICE: [Kind; 19] = [
    Kind::CrashAtSync,
    Kind::GuardMute,
    Kind::Isolation,
    Kind::LeaderDeposed,
    Kind::ShortPause,
    Kind::LongPause,
    Kind::Restart,
    Kind::DrainAndResume,
    Kind::DeadLink,
    Kind::MemberAdded,
    Kind::MemberRemoved,
    Kind::DiskLost,
    Kind::SlowDisk,
    Kind::DiskFull,
    Kind::ClockJump,
    Kind::Loss,
    Kind::Duplication,
    Kind::Reordering,
    Kind::TcpReset,
];
const ORDERS: [Kind; 3] = [Kind::DrainAndResume, Kind::Restart, Kind::MemberRemoved];
/// Separate groups, since faults that kill nodes leave no target for the others.
const RARE: [&[Kind]; 2] = [
    &[
        Kind::Reapplication,
        Kind::BitFlip,
        Kind::BitFlip,
        Kind::RollingUpgrade,
        Kind::RollingUpgrade,
        Kind::RollingUpgrade,
        Kind::MemberRemoved,
        Kind::MemberRemoved,
        Kind::LeaderDeposed,
        Kind::LeaderDeposed,
        Kind::LimitLowered,
        Kind::GuardMute,
        Kind::DiskLost,
        Kind::BitFlip,
        Kind::MemberRemoved,
    ],
    &[
        Kind::BitFlip,
        Kind::BitFlip,
        Kind::GuardMute,
        Kind::GuardMute,
        Kind::GuardDead,
        Kind::Crash,
        Kind::CrashAtSync,
        Kind::OldProgram,
        Kind::LongPause,
        Kind::ShortPause,
        Kind::Restart,
        Kind::DrainAndResume,
        Kind::DiskLost,
        Kind::DiskFull,
        Kind::MemberRemoved,
        Kind::GuardDead,
        Kind::Crash,
    ],
];

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;

    use super::*;

    #[test]
    fn every_kind_with_a_time_is_drawn_and_no_other() {
        let mut rng = Rng::from_u64(1);
        let mut drawn: BTreeMap<Kind, u64> = BTreeMap::new();
        for _ in 0..20_000 {
            *drawn.entry(kind(&mut rng)).or_default() += 1;
        }
        for kind in Kind::all() {
            let found = drawn.get(&kind).is_some_and(|times| *times > 50);
            assert_eq!(found, is_drawn(kind), "{kind}");
        }
    }
}
