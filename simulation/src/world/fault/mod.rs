//! The kinds of fault, and each fault's time, target and size. All of it is drawn from the seed.

mod delivery;
mod effects;
mod exception;
mod schedule;
mod storm;
mod wan;

use std::fmt;

use machine::Instant;

pub use effects::{Adoption, Effects};
pub use exception::Exception;
pub use schedule::{draw, draw_for_service, draw_only, is_busy};
pub use storm::storm_start;

/// A kind of fault.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Kind {
    /// Datagrams are lost.
    Loss,
    /// Datagrams are duplicated.
    Duplication,
    /// Some datagrams are overtaken by later ones.
    Reordering,
    /// All datagrams take up to seconds.
    Delay,
    /// Bytes of datagrams change.
    Corruption,
    /// Datagrams beyond a length are lost.
    Mtu,
    /// A caller or callee can neither send nor receive.
    PeerCut,
    /// Connections of a peer are reset.
    TcpReset,
    /// A peer's connections become half-open: they carry nothing, and the node gets no reset.
    TcpHalfOpen,
    /// A node is partitioned from the others in both directions.
    Isolation,
    /// Nothing passes from one node to another.
    OneWay,
    /// A link breaks and heals several times a second.
    Flapping,
    /// Frames between two nodes take up to seconds.
    SlowLink,
    /// All links and all disks are slow.
    FarApart,
    /// The NAT of a caller gives its SIP another port.
    NatRebinding,
    /// A node's link for SIP and media passes nothing, while its links to the other nodes work.
    DeadLink,
    /// A process dies and is started again.
    Crash,
    /// A process dies while its log is being written.
    CrashAtSync,
    /// A write in progress when a process died is only partly stored.
    TornWrite,
    /// Two processes die within a moment.
    CrashOfTwo,
    /// All processes die within a moment.
    PowerCut,
    /// All processes die, and stay down for longer than transactions and most windows last.
    LongOutage,
    /// A process is paused for less than its lease.
    ShortPause,
    /// A process is paused for longer than its lease.
    LongPause,
    /// A process is stopped gracefully, hands over, and is started again.
    Restart,
    /// A node is drained, and takes homes again later. With an amount, it diverts calls for up to so many seconds.
    DrainAndResume,
    /// Writes take 5 to 80 ms.
    SlowDisk,
    /// A disk is full.
    DiskFull,
    /// A node's wall clock jumps by up to an hour.
    ClockJump,
    /// A node's clocks run up to 1 % too fast or too slow.
    ClockDrift,
    /// The leader is cut off until another is elected.
    LeaderDeposed,
    /// A limit is set below what is in use.
    LimitLowered,
    /// Resources are applied again every second.
    Reapplication,
    /// Ten times the calls that were planned.
    Overload,
    /// A node joins the cluster.
    MemberAdded,
    /// A node is drained and removed, and comes back as a new one.
    MemberRemoved,
    /// A dead node is removed by force.
    ForcedRemoval,
    /// A node comes back with an empty disk, and is replaced.
    DiskLost,
    /// A bit of a dead node's log flips.
    BitFlip,
    /// A disk fails during a write.
    FsyncError,
    /// A disk can't be read.
    ReadError,
    /// The guard of a node's floating addresses is killed, with the node or alone.
    GuardDead,
    /// A process dies, and its guard's notification is lost.
    GuardMute,
    /// The holder of a floating home dies, and the hook of its successor fails.
    HookFails,
    /// Nodes of an older program are replaced by newer ones, one by one.
    RollingUpgrade,
    /// A node comes back with an older program.
    OldProgram,
    /// A host name has no address for a while.
    DnsEmpty,
    /// A host name resolves to another address every second time.
    DnsFlip,
    /// No host name resolves, and the failure is slow.
    DnsNxdomain,
    /// A disk is wiped, and its node started with the file that it had.
    DiskWiped,
    /// A new machine gets the id of one that is gone.
    IdReused,
    /// A live node is removed instead of a dead one.
    WrongRemoved,
    /// An older copy of a whole data directory is put back.
    CopyRestored,
    /// The clock of a machine is wrong by hours or days, permanently.
    ClockWrong,
    /// Links inside a shard, or between it and the others, are cut.
    ShardSplit,
    /// Most nodes of a shard die while it holds quota.
    ShardCrash,
    /// The same, between the write of an admission and its commit: no other node knows of the call, nor its caller.
    ShardCrashAtInvite,
    /// A shard is closed, and another founded.
    ShardMoved,
    /// Callers send CANCEL during ringing.
    Cancel,
    /// Callees answer the INVITE when they receive its CANCEL.
    LateAnswer,
    /// The first ACK of an answer is lost.
    LostAck,
    /// Both ends hang up at once.
    Glare,
    /// Callees refuse.
    Refusal,
    /// Callers send a re-INVITE during the call.
    Reinvite,
}

use Kind::{
    BitFlip, Cancel, ClockDrift, ClockJump, ClockWrong, CopyRestored, Corruption, Crash,
    CrashAtSync, CrashOfTwo, DeadLink, Delay, DiskFull, DiskLost, DiskWiped, DnsEmpty, DnsFlip,
    DnsNxdomain, DrainAndResume, Duplication, FarApart, Flapping, ForcedRemoval, FsyncError, Glare,
    GuardDead, GuardMute, HookFails, IdReused, Isolation, LateAnswer, LeaderDeposed, LimitLowered,
    LongOutage, LongPause, Loss, LostAck, MemberAdded, MemberRemoved, Mtu, NatRebinding,
    OldProgram, OneWay, Overload, PeerCut, PowerCut, ReadError, Reapplication, Refusal, Reinvite,
    Reordering, Restart, RollingUpgrade, ShardCrash, ShardCrashAtInvite, ShardMoved, ShardSplit,
    ShortPause, SlowDisk, SlowLink, TcpHalfOpen, TcpReset, TornWrite, WrongRemoved,
};

/// Each kind in its order, with its name and what it does.
static CATALOGUE: [(Kind, &str, &str); 64] = [
    (Loss, "loss", "1-30 % of SIP datagrams are lost"),
    (
        Duplication,
        "duplication",
        "1-30 % of SIP datagrams are duplicated",
    ),
    (
        Reordering,
        "reordering",
        "5-50 % of SIP datagrams are up to 200 ms late",
    ),
    (Delay, "delay", "every SIP datagram is up to 50 ms-5 s late"),
    (
        Corruption,
        "corruption",
        "1-10 % of SIP datagrams have a byte changed",
    ),
    (Mtu, "mtu", "SIP datagrams beyond 500-900 bytes are lost"),
    (
        PeerCut,
        "peer-cut",
        "a caller or callee is cut off for 0.1-8 s",
    ),
    (
        TcpReset,
        "tcp-reset",
        "connections of a peer, or of all, are reset, now and then",
    ),
    (
        TcpHalfOpen,
        "tcp-half-open",
        "a peer loses its connections, and nodes get no reset for 20 s",
    ),
    (
        Isolation,
        "isolation",
        "a node is partitioned from the others for 0.1-10 s",
    ),
    (
        OneWay,
        "one-way",
        "a link between nodes is blocked in one direction for 0.1-10 s",
    ),
    (
        Flapping,
        "flapping",
        "a link between nodes breaks and heals every 20-400 ms",
    ),
    (
        SlowLink,
        "slow-link",
        "frames between two nodes take up to 20 ms-1 s",
    ),
    (
        FarApart,
        "far-apart",
        "all round trips take 60-150 ms and all writes up to 100 ms, and the leader dies",
    ),
    (
        NatRebinding,
        "nat-rebinding",
        "the NAT of a caller gives its SIP another port, and drops what comes to the old one",
    ),
    (
        DeadLink,
        "dead-link",
        "a node's link for SIP and media passes nothing for 0.5-12 s",
    ),
    (Crash, "crash", "a process is killed; back after 0.2-8 s"),
    (
        CrashAtSync,
        "crash-at-sync",
        "a process dies while a write of its log is under way",
    ),
    (
        TornWrite,
        "torn-write",
        "a write that a crash interrupts is only partly stored",
    ),
    (
        CrashOfTwo,
        "crash-of-two",
        "two processes die within 50 ms: no quorum for 0.2-6 s",
    ),
    (
        PowerCut,
        "power-cut",
        "all processes die within 50 ms; back after 0.2-5 s",
    ),
    (
        LongOutage,
        "long-outage",
        "all processes die after the other faults; back after 35-125 s",
    ),
    (
        ShortPause,
        "short-pause",
        "a process is paused for 10-200 ms",
    ),
    (LongPause, "long-pause", "a process is paused for 0.25-12 s"),
    (
        Restart,
        "restart",
        "a process is stopped gracefully and restarted",
    ),
    (
        DrainAndResume,
        "drain-resume",
        "a node is drained, and resumed after 0.5-6 s",
    ),
    (SlowDisk, "slow-disk", "a node's writes take 5-80 ms"),
    (DiskFull, "disk-full", "a node's disk is full for 0.2-6 s"),
    (
        ClockJump,
        "clock-jump",
        "a node's wall clock jumps forward or back by up to an hour",
    ),
    (
        ClockDrift,
        "clock-drift",
        "a node's clocks drift by up to 1 %",
    ),
    (
        LeaderDeposed,
        "leader-deposed",
        "the leader is cut off until another leads",
    ),
    (
        LimitLowered,
        "limit-lowered",
        "the trunk's limit is set below what is in use",
    ),
    (
        Reapplication,
        "reapplication",
        "all resources are applied again every second",
    ),
    (
        Overload,
        "overload",
        "ten times the planned calls for 0.5-2 s",
    ),
    (
        MemberAdded,
        "member-added",
        "a new node joins, and may be removed again",
    ),
    (
        MemberRemoved,
        "member-removed",
        "a node is drained and removed, and joins as a new one",
    ),
    (
        ForcedRemoval,
        "forced-removal",
        "a node dies, is removed by force, and joins as a new one",
    ),
    (
        DiskLost,
        "disk-lost",
        "a node loses its disk, is removed by force and joins anew",
    ),
    (
        BitFlip,
        "bit-flip",
        "a bit of a dead node's log flips; it refuses to start and is replaced",
    ),
    (
        FsyncError,
        "fsync-error",
        "a write to a node's log or CDR files fails",
    ),
    (
        ReadError,
        "read-error",
        "a node's disk can't be read for 0.2-4 s, as it runs or as it starts",
    ),
    (
        GuardDead,
        "guard-dead",
        "a guard is killed, alone or with its server: addresses linger 3 s",
    ),
    (
        GuardMute,
        "guard-mute",
        "a process dies, and its guard removes the addresses but the notification is lost",
    ),
    (
        HookFails,
        "hook-fails",
        "a home's holder dies, and its successor's hook fails for 11-14 s",
    ),
    (
        RollingUpgrade,
        "rolling-upgrade",
        "nodes of an older release are upgraded one by one",
    ),
    (
        OldProgram,
        "old-program",
        "a node restarts with an older release, which an upgraded cluster refuses",
    ),
    (
        DnsEmpty,
        "dns-empty",
        "a callee's name has no address for 0.5-12 s",
    ),
    (
        DnsFlip,
        "dns-flip",
        "a callee's name leads to a dead host first, every second time",
    ),
    (
        DnsNxdomain,
        "dns-nxdomain",
        "all DNS queries fail with NXDOMAIN after up to 1.5 s",
    ),
    (
        DiskWiped,
        "disk-wiped",
        "a disk is wiped, and its node started with its old file and id",
    ),
    (
        IdReused,
        "id-reused",
        "a new machine gets the id of a node that was removed",
    ),
    (
        WrongRemoved,
        "wrong-removed",
        "the operator removes a live node instead of the dead one",
    ),
    (
        CopyRestored,
        "copy-restored",
        "a data directory is replaced by a copy that is 1-14 s old",
    ),
    (
        ClockWrong,
        "clock-wrong",
        "a node's wall clock is set wrong by hours or weeks",
    ),
    (
        ShardSplit,
        "shard-split",
        "links inside a shard, or between it and the others, are cut",
    ),
    (
        ShardCrash,
        "shard-crash",
        "most of a shard dies with its quota, perhaps during a write; back after 0.2-6 s",
    ),
    (
        ShardCrashAtInvite,
        "shard-crash-at-invite",
        "most of a shard dies while it admits a call; back after 4-9 s",
    ),
    (
        ShardMoved,
        "shard-moved",
        "a shard is closed while it has calls, and another founded",
    ),
    (
        Cancel,
        "cancel",
        "callers send CANCEL during ringing, or crossing the 200",
    ),
    (
        LateAnswer,
        "late-answer",
        "callees answer a CANCEL by a 200 to the INVITE",
    ),
    (LostAck, "lost-ack", "callers lose the first ACK"),
    (Glare, "glare", "both ends hang up at once"),
    (Refusal, "refusal", "callees refuse"),
    (
        Reinvite,
        "reinvite",
        "callers send a re-INVITE during the call",
    ),
];

impl Kind {
    /// All of them.
    pub fn all() -> impl Iterator<Item = Kind> {
        CATALOGUE.iter().map(|(kind, ..)| *kind)
    }

    /// Its name and description.
    pub const fn describe(self) -> (&'static str, &'static str) {
        let (_, name, what) = CATALOGUE[self as usize];
        (name, what)
    }

    /// Whether it is a peer behaviour rather than a timed fault.
    pub const fn is_peer_behaviour(self) -> bool {
        self as u8 >= Cancel as u8
    }

    /// Whether it kills a process, at once or later.
    pub const fn kills(self) -> bool {
        matches!(
            self,
            Crash
                | CrashAtSync
                | CrashOfTwo
                | PowerCut
                | LongOutage
                | ShardCrash
                | ShardCrashAtInvite
                | ForcedRemoval
                | DiskLost
                | BitFlip
                | FsyncError
                | ReadError
                | GuardDead
                | GuardMute
                | HookFails
                | OldProgram
                | DiskWiped
                | IdReused
                | WrongRemoved
                | CopyRestored
        )
    }

    /// Whether an operator makes it by mistake.
    pub const fn is_mistake(self) -> bool {
        matches!(
            self,
            DiskWiped | IdReused | WrongRemoved | CopyRestored | ClockWrong
        )
    }

    /// Whether it needs callees that are known by name.
    pub const fn needs_names(self) -> bool {
        matches!(self, DnsEmpty | DnsFlip | DnsNxdomain)
    }

    /// Whether it needs floating addresses on interfaces.
    pub const fn needs_guards(self) -> bool {
        matches!(self, GuardDead | GuardMute | HookFails)
    }

    /// Whether it happens only where there are shards.
    pub const fn needs_shards(self) -> bool {
        matches!(
            self,
            ShardSplit | ShardCrash | ShardCrashAtInvite | ShardMoved
        )
    }

    /// Its name.
    pub const fn name(self) -> &'static str {
        self.describe().0
    }

    /// The kind of a name.
    pub fn named(name: &str) -> Option<Kind> {
        Kind::all().find(|kind| kind.name() == name)
    }
}

impl fmt::Display for Kind {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.name())
    }
}

/// The target of a fault. Leaders and holders are looked up when it begins.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Who {
    /// The network, the resources, or the peers.
    All,
    /// A node.
    Node(u64),
    /// The leader at that time.
    Leader,
    /// The holder of the first home at that time.
    Holder,
    /// A caller or callee, by its index.
    Peer(usize),
}

/// A fault.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Fault {
    /// The kind.
    pub kind: Kind,
    /// The start.
    pub from: Instant,
    /// The end.
    pub until: Instant,
    /// The target.
    pub who: Who,
    /// The size, in the kind's own unit (parts per million, microseconds, bytes, milliseconds, calls), or the choice
    /// among several variants.
    pub amount: i64,
}

impl Fault {
    /// Whether it is a long outage in which a transaction that times out at this time was still unanswered.
    pub fn explains_timeout(&self, at: Instant) -> bool {
        self.kind == Kind::LongOutage && (self.from..self.until + LAST_RETRANSMISSION).contains(&at)
    }
}

/// The last retransmission precedes a timeout by up to T2 (RFC 3261 §17.1.2.2), and the nodes need as long to serve again.
const LAST_RETRANSMISSION: std::time::Duration = std::time::Duration::from_secs(8);

impl fmt::Display for Fault {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let ms = |at: Instant| at.as_nanos() / 1_000_000;
        let from = ms(self.from);
        let until = ms(self.until);
        write!(
            f,
            "{} {from}-{until} ms {:?} {}",
            self.kind, self.who, self.amount
        )
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_kind_is_in_the_catalogue_once_and_found_by_its_name() {
        for (index, kind) in Kind::all().enumerate() {
            assert_eq!(kind as usize, index);
            assert_eq!(Kind::named(kind.name()), Some(kind));
        }
        assert_eq!(Kind::named("bad luck"), None);
    }
}
