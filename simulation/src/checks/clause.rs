//! The rules that a world can break. `docs/internals/invariants.md` explains them by their numbers.

use std::fmt;

macro_rules! clauses {
    ($($name:ident: $text:literal,)*) => {
        /// An invariant, or the part of one that a check covers.
        #[derive(Clone, Copy, Debug, PartialEq, Eq)]
        pub enum Clause {
            $(#[doc = $text] $name,)*
        }

        impl fmt::Display for Clause {
            fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                f.write_str(match self {
                    $(Clause::$name => $text,)*
                })
            }
        }
    };
}

clauses! {
    ChannelLimit: "I-1 active calls never exceed the limit",
    TenantLimit: "I-1 a tenant's channels never exceed its limit",
    RateLimit: "I-1 calls never exceed their rate",
    PaidLegLimit: "I-1 paid legs never exceed their limit",
    CountedOnce: "I-1 each call counts once in its trunk's windows",
    NoFalseRefusal: "I-2 no refusal while a slot is free",
    NoFalsePortRefusal: "I-2 no refusal while a media port is free",
    QuotaRecalled: "I-2 lent room is recalled before a call is refused",
    Slots: "I-3 I-4 I-5 slots are those of live calls",
    OneSender: "I-7 one sender per home and epoch",
    OneClaimant: "I-7 at most one node may send for a home",
    NoLongLease: "I-7 no lease outlasts what its leader counts on",
    OneInterface: "I-7 a floating address is on one machine",
    CallSurvives: "I-8 an answered call survives",
    ConversationSurvives: "I-8 a conversation ends as its parties decide",
    ShortSilence: "I-8 a takeover is a short silence",
    Rehomed: "I-8 who talks in an adopted call is told where it lives",
    BindingReplicated: "I-8 an account that was registered stays so on every node",
    Durable: "I-8 what is applied is on the disks of a majority",
    CommitBeforeSend: "I-9 nothing is promised before it is committed",
    BothLegsEnd: "I-10 I-11 both legs end",
    Owned: "I-11 no work waits for a node that is out of service",
    RightNumber: "I-11 a call goes to the number that was dialled",
    NoStray: "I-11 no peer receives a stray message",
    Sequence: "I-12 CSeq rises and tags stay",
    SdpVersion: "I-12 changed SDP has a new version",
    OneFinal: "I-13 one INVITE, one answer, one call",
    Acknowledged: "I-14 a callee's answer is acknowledged as often as it comes",
    PlannedEnd: "I-15 I-16 I-41 a call ends as its ends decide",
    NewConnection: "I-19 in-dialog requests use the newest connection",
    NewPort: "I-19 requests follow a peer to another port",
    TopologyHidden: "I-20 I-38 neither side sees the other's topology",
    Registered: "I-22 every account is registered, two from two nodes",
    OneRegistrant: "I-23 one node registers an account, and not in a storm",
    LiveFirst: "I-24 targets that are down are tried last",
    Redirected: "I-25 a redirect is followed once, to trusted targets only",
    NoAttemptAfterRinging: "I-26 no target is called after an 18x",
    EmergencyPasses: "I-27 no limit and no rule refuses an emergency call",
    OneCdr: "I-28 exactly one CDR per admitted call",
    CdrsWritten: "I-29 no CDR is lost",
    NoNegativeBill: "I-30 no bill is negative",
    EqualDigests: "I-31 equal state at equal index",
    Monotonic: "I-31 what is recorded never goes back",
    LogMakesState: "I-31 the log alone makes the state",
    SnapshotMakesState: "I-31 a snapshot restores the state",
    AppliedOnce: "I-31 a batch is applied once",
    DamageRefused: "I-31 a damaged log is refused, with its reason",
    FreshIndex: "I-100 no SRTCP index is used twice",
    OneLeader: "I-32 at most one leader per term",
    SilentMinority: "I-33 a minority sends nothing",
    VersionSupported: "I-34 every member supports the version of the commands",
    OwnCredentials: "I-35 credentials go to their own gateway and realm only",
    StrangerIgnored: "I-36 a stranger hears nothing and leaves nothing",
    MediaApart: "I-37 media goes to the other end of the call alone",
    OneRing: "I-41 never two rings at once",
    TwoWayAudio: "I-42 audio flows both ways unless a call is on hold",
    HoldNotified: "I-42 a held party is notified",
    NextHop: "I-43 each message goes to the right next hop",
    Released: "I-44 a leg that has no partner any more is released",
    NothingLost: "I-45 no committed change is lost",
    EqualStates: "I-46 nodes that serve have equal states",
    Available: "I-47 no running node is unavailable for over 5 s",
    OneDisk: "I-48 a node id belongs to one disk forever",
    ConnectionLasts: "I-49 a connection stays open while its data can be parsed",
    WithinCredit: "I-50 no tenant spends more than it has, and each call what it costs",
    Balance: "I-50 a tenant's balance and cap agree with its records",
    MenuKept: "I-51 a caller keeps its position in a menu",
    WithinGrant: "I-52 a shard admits calls only within its quota",
    EqualShards: "I-53 the nodes of a shard agree, on their disks",
    NoReplay: "I-54 replayed credentials admit no call",
    NoShardStall: "I-55 a shard that does not answer holds nothing up",
    NoUnleasedProposal: "I-56 a node without a lease proposes nothing to a shard",
    CallsAwaited: "I-57 a home waits for the calls that a shard has",
    PayersRules: "I-58 each new leg obeys its payer's present rules",
    LeaderElected: "I-59 a connected majority has a leader within six seconds",
    WholeChange: "I-60 a large change is seen whole or not at all",
    Transfer: "I-61 a transfer is done or undone, once",
    TransferChannels: "I-62 a transfer leaves exact channels and records",
    KeptAddress: "I-63 a kept address only answers, and yields to an announcement",
    OneRecorder: "I-64 a call has one recording dialog",
    QueueOrder: "I-65 a queue serves its callers in order",
    LongestWait: "I-65 a member goes to the caller that has waited longest",
    PartnersAudio: "I-66 each party receives its partner's audio and no other",
    NoForeignAudio: "I-66 I-68 no party and no copy has audio of another call",
    OneDigit: "I-67 a digit arrives once",
    Recorded: "I-68 a recording has the conversation",
    Paused: "I-69 no copy has anything of a pause",
    Served: "I-70 a caller does not wait while a target is free",
    Priced: "I-71 each carrier leg has one price",
    Duration: "I-71 a record has the duration of its call",
    Events: "I-72 a record has the events of its call",
    Steps: "I-72 a record has the steps and the outcome of its call",
    Requests: "I-73 a valid request is carried out",
    Exported: "I-75 every CDR reaches the sink, in order",
    Restorable: "I-76 a restored cluster has what was backed up",
    OutageCounts: "I-78 the windows of limits count an outage",
    LeavesDeadLink: "I-79 a home leaves a dead link, and no other",
    TenantsApart: "I-80 a tenant receives no private value of another",
    Statements: "I-81 statements are numbered without a gap, and never change",
    RegisteredFlow: "I-82 a leg uses the flow of its registration",
    NothingLeftOpen: "I-83 no peer keeps a dialog or a transaction",
    NoLoggedError: "I-84 no node logs an unexpected error",
    TrueHistory: "I-85 the history of takeovers is true",
    OnlyVotes: "I-86 a witness only votes",
    MemberLimit: "I-90 no member has more calls than its limit",
    MemberBusy: "I-91 a member is busy only with the calls that it has",
    MemberServes: "I-92 no caller waits or is refused while a member is free",
    MemberReady: "I-93 only a ready member of the group is called",
    MemberBilled: "I-94 the trunk of the called number pays",
    LeavesFailingHook: "I-95 a home leaves a node whose hook fails",
    OneSipAddress: "I-96 a spread call keeps its SIP address",
    MemberChosen: "I-97 a group chooses by health, priority and strategy",
    RestoredEqual: "I-98 a restored call equals the running one",
    OnTime: "I-99 a deadline fires when it would have without a takeover",
    DrainedIsEmpty: "a drained node gives its homes away",
    Recovery: "liveness: all is well 30 s after faults have stopped",
    SurvivorsTalk: "liveness: surviving calls talk both ways",
    NoPanic: "nothing panics",
    CallFlow: "a call flow does what its plan describes",
}

impl Clause {
    /// Whether it holds even for a conversation that the network has corrupted, or that no majority knew.
    pub(crate) const fn is_unconditional(self) -> bool {
        matches!(
            self,
            Clause::NoForeignAudio | Clause::Paused | Clause::Balance
        )
    }
}
