//! The replicated [`State`], its Raft log, and each node's stream of proposals.
//!
//! A cluster of one takes the same path as a cluster of three: a proposal becomes a log entry, the log makes it
//! durable, a quorum (here: the node itself) commits it, `apply` changes the state, and the outcome returns to the
//! proposer. There is no separate fast path.
//!
//! Absent by design: SIP. openraft is named only in `raft/`, bincode only in `codec.rs`.

mod access;
mod balance;
mod billing;
mod billing_watch;
mod certificate;
mod cluster;
pub mod codec;
pub mod command;
mod connections;
pub mod detector;
mod dispatch;
mod enrolment;
pub mod fence;
mod health;
pub mod lease;
mod lease_service;
pub mod link;
pub mod log;
mod marks;
mod orders;
mod outbox;
mod peers;
mod projection;
mod proposer;
mod quality;
mod raft;
mod registration;
mod removal;
mod replica;
mod round_trip;
mod rounds;
mod sections;
pub mod shard;
mod sink;
pub mod state;
mod statement;
mod time;
mod unpriced;
mod user;
mod v2;

pub use access::{AccessOrder, Deed, Edit, Principal, Right, Role, Token};
pub use balance::{Balance, BalanceOrder, Payment};
pub use billing::{AlertKind, BillingOrder, DAY_MS, Excess, Holding, Journal, TenantAlert};
pub use billing_watch::BillingWatch;
pub use certificate::{CertificateNote, SharedCertificate, Wanted};
pub use cluster::{Cluster, Config, Health, OpenError, Seams, Status};
pub use command::{
    Batch, Boot, Booted, Command, DrainedUntil, Encoding, FloatingHome, Held, NodePlacement,
    Outcome, Refused, Stamped, Verdict,
};
pub use connections::{Connection, ConnectionUpdate};
pub use dispatch::FrameSink;
pub use enrolment::{
    OutboundRegistration, RegistrationRoute, RegistrationStep, RegistrationUpdate,
};
pub use health::{Down, Turn, Turned, Watched};
pub use lease_service::Standing;
pub use marks::Mark;
pub use projection::{
    AuditEntry, CdrFilter, CdrSearch, Projection, ProjectionError, Retention, Unwritten,
    is_same_number, is_withheld, to_json,
};
pub use projection::{Dimension, Figures, Period, UsageError, UsageQuery, UsageReport, UsageRow};
pub use projection::{RecordFiles, RollupFile};
pub use proposer::{Backlog, Pace, Proposer, Urgency};
pub use quality::AttemptSums;
pub use raft::{
    ChangeError, Member, OlderCopy, RaftError, Repair, RepairError, Stopped, UnusableSnapshot,
    Waiting,
};
pub use registration::{Binding, ContactUpdate, Device, Place, Rebind, Register, Registered};
pub use removal::Removal;
pub use replica::Applied;
pub use sink::{SinkProgress, SinkReport, SinkStep};
pub use state::{
    APPLY_VERSION, Activation, Calendar, CalendarReport, Delta, HomeKind, LiveCall, LiveCallCounts,
    LiveCalls, Owners, QueueFigures, QueueHistory, QueueInterval, Restore, SnapshotError,
    StageOrder, State, Usage,
};
pub use statement::{ClosedStatement, SavedUsage, Statements, UsageExtent, UsageSum};
pub use unpriced::UnpricedCall;
pub use user::{PasswordHash, Session, User, UserOrder};

pub use state::{Placement, Prompt, PromptKey, Prompts};
pub use v2::OldRestore;
