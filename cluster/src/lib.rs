//! The replicated [`State`], its Raft log, and each node's stream of proposals.
//!
//! A cluster of one takes the same path as a cluster of three: a proposal becomes a log entry, the log makes it
//! durable, a quorum (here: the node itself) commits it, `apply` changes the state, and the outcome returns to the
//! proposer. There is no separate fast path.
//!
//! Absent by design: SIP. openraft is named only in `raft/`, bincode only in `codec.rs`.

mod cluster;
pub mod codec;
pub mod command;
mod config;
pub mod link;
mod liveness;
pub mod log;
mod model;
mod projection;
mod raft;
mod replica;
mod seams;
mod services;
pub mod shard;
pub mod state;
mod v2;

pub use cluster::billing_watch::BillingWatch;
pub use cluster::dispatch::FrameSink;
pub use cluster::{Cluster, Health, Status};
pub use command::{
    Batch, Boot, Booted, Command, DrainOptions, DrainedUntil, Encoding, ForTenants, Held,
    NodePlacement, Outcome, Refused, Stamped, TenantCommand, Verdict,
};
pub use config::Config;
pub use liveness::{detector, fence, lease};
pub use model::access::{
    AccessOrder, AccountChange, Attribution, Deed, Edit, Principal, Right, Role, Token,
};
pub use model::adjustment::Adjustment;
pub use model::balance::{Balance, BalanceOrder, Payment};
pub use model::billing::{AlertKind, BillingOrder, DAY_MS, Excess, Holding, Journal, TenantAlert};
pub use model::brand::{Brand, Logo};
pub use model::calendar::CalendarReport;
pub use model::certificate::{CertificateExpired, CertificateNote, SharedCertificate, Wanted};
pub use model::connections::{Connection, ConnectionUpdate};
pub use model::health::{Down, ProbeAssignment, Turn, Turned};
pub use model::home::{FloatingHome, HomeKind};
pub use model::join_token::{JoinClaim, JoinOrder, JoinToken};
pub use model::member::{
    Activity, AgentDay, MemberStatus, Pause, Presence, PresenceChanged, SetPresence,
};
pub use model::outbound_registration::{
    OutboundRegistration, RegistrationRoute, RegistrationStep, RegistrationUpdate,
};
pub use model::prompt::PromptKey;
pub use model::quality::AttemptSums;
pub use model::registration::{
    Binding, ContactUpdate, Device, Place, Rebind, Register, Registered,
};
pub use model::second_factor::{
    Code, CodeAttempt, CodeError, CodePurpose, Reencrypted, RequiredOf, SecondFactor,
};
pub use model::seq_gap::SeqGap;
pub use model::shard::QueuedCaller;
pub use model::sink::{SinkProgress, SinkReport, SinkStep};
pub use model::skipped::{Sequence, Skipped};
pub use model::stage::{Activation, StageOrder};
pub use model::statement::{ClosedStatement, SavedUsage, Statements, UsageExtent, UsageSum};
pub use model::takeover::{
    Eviction, HOOK_WAIT, HomeOpened, Successor, TakeoverCause, TakeoverEntry,
};
pub use model::unpriced::UnpricedCall;
pub use model::user::{Invitation, PasswordHash, Session, User, UserOrder};
pub use model::version::APPLY_VERSION;
pub use projection::{
    AuditEntry, CdrFilter, CdrSearch, Projection, ProjectionError, Retention, Unwritten,
    is_same_number, is_withheld, to_json,
};
pub use projection::{Dimension, Figures, Period, UsageError, UsageQuery, UsageReport, UsageRow};
pub use projection::{RecordFiles, RollupFile};
pub use raft::removal::Removal;
pub use raft::{
    ChangeError, Member, OlderCopy, OpenError, RaftError, Repair, RepairError, Stopped,
    UnusableSnapshot, Waiting,
};
pub use replica::Applied;
pub use replica::elapsed::Elapsed;
pub use replica::marks::Mark;
pub use replica::proposer::{Backlog, Pace, Proposer, Urgency};
pub use seams::Seams;
pub use services::lease_service::LeaseStatus;
pub use state::{
    AgentDays, Calendar, ClaimError, Delta, Demand, LiveCall, LiveCallCounts, LiveCalls, Owners,
    QueueFigures, QueueHistory, QueueInterval, Restore, SavedDeed, SnapshotError, State, Usage,
};

pub use state::{Placement, Prompt, Prompts};
pub use v2::OldRestore;
