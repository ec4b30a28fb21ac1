//! The stored types of a call: its record, the commands that change it, their outcomes, and its CDR.
//!
//! `call` proposes the commands and `cluster` applies them; neither depends on the other. docs/internals/storage.md
//! describes how to add a field or a variant.
//!
//! Absent by design: SIP messages and timers.

mod admission;
mod application;
mod attempt;
mod callee;
mod cdr;
mod closing;
mod command;
mod conversation;
mod end;
mod event;
mod facts;
mod fingerprint;
mod flow;
mod flow_note;
mod foreign_stream;
mod gateway_attempt;
mod id;
mod ivr;
mod leg;
pub mod limit;
mod live;
mod mark;
mod own_call;
mod owners;
mod pause;
mod queue;
pub mod reason;
mod relay;
mod retry;
mod services;
mod session;
mod setback;
pub mod suspension;
mod transfers;

pub use passport::{Attestation, Verstat};

pub use crate::admission::{Admit, InviteKey, Refuse};
pub use crate::attempt::{Attempt, AttemptEnd, Challenged, Progress};
pub use crate::callee::CdrCallee;
pub use crate::cdr::{Cdr, CdrAttempt, CdrRedirect};
pub use crate::closing::{Closing, Dismissal, Owed};
pub use crate::command::{CallCommand, Change, Limited, LimitedBy, Outcome, ShardCallCommand};
pub use crate::end::{End, HangupBy, LegQuality};
pub use crate::event::CdrEvent;
pub use crate::facts::{Details, Facts, Identified};
pub use crate::fingerprint::Fingerprint;
pub use crate::flow::{Connection, Flow};
pub use crate::flow_note::{FlowNote, MenuInput, MenuKey};
pub use crate::foreign_stream::ForeignStream;
pub use crate::gateway_attempt::{AttemptResult, GatewayAttempt};
pub use crate::id::{CallId, Epoch, HomeId, Incarnation, NodeId, hex};
pub use crate::ivr::IvrState;
pub use crate::leg::{LegState, Ports, Side};
pub use crate::live::{CallRecord, Moments, Phase, Tried, slots_for, uncounted};
pub use crate::mark::{Count, Mark};
pub use crate::own_call::OwnCall;
pub use crate::owners::{AdmittedOwners, CalledTenant, CdrOwners, TrunkOwner};
pub use crate::pause::TakeoverPause;
pub use crate::queue::{
    QueueId, QueueKey, QueueOutcome, QueueTarget, QueueVisit, QueueVisits, WAIT_BOUNDS_MS,
};
pub use crate::retry::Retry;
pub use crate::services::{
    DoneOrder, Hold, Listener, Music, Playing, QueuePlace, RecordedFile, RecorderChallenge,
    RecorderContact, RecorderLeg, RecorderSession, ServiceRecord, recording_name,
};
pub use crate::session::{Confirm, OwnInvite, PendingInvite, Rehome, Update};
pub use crate::setback::Setback;
pub use crate::transfers::{
    AddedLeg, Dialling, FormerLeg, Link, PassedRefer, Replacement, Subscription, TransferRecord,
};
