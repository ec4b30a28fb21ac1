//! The commands of the replicated state machine, and their outcomes.
//!
//! Variants are added at the end and never reordered. `tests/suite/golden.rs` holds their bytes.

mod positional;
mod tenant;

use std::num::NonZeroU32;

use machine::ClusterTime;
use record::{CallCommand, CallId, Epoch, HomeId, Incarnation, NodeId};
use serde::{Deserialize, Serialize};
use smallvec::SmallVec;
use thiserror::Error;
use trunk::{Applied, ApplyError, DeleteError, Kind, Money, Name, Resource, TenantId};

use crate::model::access::{AccessOrder, Edit};
use crate::model::balance::BalanceOrder;
use crate::model::billing::BillingOrder;
use crate::model::certificate::CertificateNote;
use crate::model::health::Turned;
use crate::model::outbound_registration::RegistrationUpdate;
use crate::model::prompt::PromptKey;
use crate::model::registration::{Register, Registered};
use crate::model::shard::{MessageBatch, Order, ShardCommand};
use crate::model::sink::SinkReport;
use crate::model::stage::StageOrder;
use crate::model::takeover::{Eviction, HomeOpened};
use crate::model::version::APPLY_VERSION;
use crate::v2::OldRestore;

pub use crate::model::home::FloatingHome;
pub(crate) use positional::has_positional_form;
pub use tenant::{ForTenants, TenantCommand};

/// Commands of one node, in their order. Applied whole or not at all.
#[derive(Clone, Debug, PartialEq)]
pub struct Batch {
    /// The proposing node.
    pub node: NodeId,
    /// The proposer's incarnation; 0 for the batch that holds only `Boot`.
    pub incarnation: Incarnation,
    /// Rises by one with each batch of an incarnation, from 1.
    pub seq: u64,
    /// Which shard it is for; 0: the main group.
    pub shard: u32,
    /// The encoding of the commands on disk and on the wire.
    pub encoding: Encoding,
    /// The commands, in order.
    pub commands: Vec<Command>,
}

/// The form of the resources, calls and CDRs in a batch.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Encoding {
    /// Fields by position, as programs before version 14 read them.
    Positional,
    /// Numbered, optional fields.
    Numbered,
}

/// A batch as the leader put it into the log.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Stamped {
    /// The leader's time.
    pub time: ClusterTime,
    /// The commands.
    pub batch: Batch,
}

/// One command. A node that does not know a command of the log stops: none is ever skipped.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub enum Command {
    /// A process has started: its first command.
    Boot(Boot),
    /// Admits, changes or ends a call.
    Call {
        /// Which call.
        call: CallId,
        /// The home that its peers see.
        home: HomeId,
        /// The epoch in which the proposer holds that home.
        epoch: Epoch,
        /// The operation on the call.
        command: CallCommand,
    },
    /// Puts resources in place, all or nothing.
    PutResources(Vec<Resource>),
    /// Removes a resource, unless others name it.
    DeleteResource {
        /// Its kind.
        kind: Kind,
        /// Its name.
        name: String,
    },
    /// The proposer has the CDRs up to this number on its disk.
    CdrsDurable(u64),
    /// Only advances cluster time.
    Tick,
    /// A node is considered dead, and its lease has ended: its homes go to others.
    Evict {
        /// Which node.
        node: NodeId,
        /// Its incarnation.
        incarnation: Incarnation,
        /// The term of the leader that decided it. In another term it is stale: that leader may have granted
        /// the node a lease since.
        term: u64,
    },
    /// The proposer has stopped sending: its homes go to other nodes.
    Leave,
    /// The proposer was evicted but is alive, and requests to be reinstated.
    Return,
    /// The proposer has stopped sending for one of its homes, so that another node can take it.
    Yield {
        /// Which home.
        home: HomeId,
        /// The epoch in which it held it.
        epoch: Epoch,
    },
    /// Moves a node's homes away and lets it take none.
    Drain {
        /// Which node.
        node: NodeId,
        /// For how long.
        until: DrainedUntil,
    },
    /// Lets a drained node take homes again.
    Resume(NodeId),
    /// Forgets a node for good.
    Remove(NodeId),
    /// Raises the version that defines the semantics of commands.
    RaiseVersion(u32),
    /// An account of a trunk registers.
    Register(Box<Register>),
    /// Updates an outbound registration with a carrier.
    RegistrationUpdate(Box<RegistrationUpdate>),
    /// Restores a backup into an empty cluster.
    Restore(Box<OldRestore>),
    /// A target does not answer any more, or answers again.
    Health(Box<Turned>),
    /// Reports a successful or failed delivery to a sink.
    Sink(Box<SinkReport>),
    /// Changes a tenant's balance.
    Balance(Box<BalanceOrder>),
    /// Changes the API tokens or appends to the audit log.
    Access(Box<AccessOrder>),
    /// A change of resources that is conditional on their version.
    Edit(Box<Edit>),
    /// Updates the shared certificate.
    Certificate(Box<CertificateNote>),
    /// Sets the proposer's zone and weight.
    NodePlacement(NodePlacement),
    /// A command to the main group about shards.
    Shard(Box<ShardCommand>),
    /// Directives from the main group to a shard.
    Orders(Box<MessageBatch<Order>>),
    /// Whether the proposer is out of disk, files or memory. Since version 14.
    Exhausted(bool),
    /// Ends the binding with this id of a trunk's account, or all its bindings. Since version 14.
    Unbind(Name, u16, Option<u32>),
    /// A step of a change that is too large for one command. Since version 14.
    Stage(StageOrder),
    /// Changes a block list. Since version 14.
    Blocklist(Box<trunk::ListChange>),
    /// Records tenants' holdings, statements, or alerts about their money. Since version 14.
    Billing(Box<BillingOrder>),
    /// Deletes an uploaded prompt. Since version 14.
    DeletePrompt(PromptKey),
    /// Changes users or sessions. Since version 14.
    User(Box<crate::UserOrder>),
    /// Updates the TCP connections of a home. Since version 16.
    Connections(Box<crate::ConnectionUpdate>),
    /// The leader reports calendar time. Since version 16.
    Calendar(Box<crate::CalendarReport>),
    /// The proposer's restored files have the CDRs up to this number, among which these numbers are skipped. Since version 17.
    AdoptCdrs(u64, Box<crate::Skipped>),
    /// A command with the ids of its tenants. Since version 17.
    ForTenants(Box<ForTenants>),
    /// These ended calls owe nothing more. That stays true when their homes move, so it has no epoch. Since version 17.
    Closed(SmallVec<[CallId; 2]>),
    /// Drains a node until it is resumed, with options for its ringing calls. Since version 17.
    DrainWith(NodeId, DrainOptions),
    /// `Evict`, with what the history of takeovers needs. Since version 17.
    EvictWith(Eviction),
    /// The proposer has begun to receive at a home that it took over. Since version 17.
    Opened(HomeOpened),
    /// Logs a member in or out, or pauses it. Since version 17.
    Presence(crate::SetPresence),
    /// Whether the proposer has failed to bring up the address of this floating home. Since version 18.
    AddressFailed(Name, bool),
    /// Pauses a member with a reason. Since version 18.
    Pause(crate::Pause),
}

impl Command {
    /// Whether every node must apply it promptly: it changes ownership, configuration or access rights.
    pub(crate) fn concerns_all(&self) -> bool {
        match self {
            Command::Boot(_)
            | Command::PutResources(_)
            | Command::DeleteResource { .. }
            | Command::Evict { .. }
            | Command::EvictWith(_)
            | Command::Leave
            | Command::Return
            | Command::Yield { .. }
            | Command::Drain { .. }
            | Command::DrainWith(..)
            | Command::Resume(_)
            | Command::Remove(_)
            | Command::RaiseVersion(_)
            | Command::Restore(_)
            | Command::Access(_)
            | Command::Edit(_)
            | Command::Certificate(_)
            | Command::Calendar(_)
            | Command::Exhausted(_)
            | Command::AddressFailed(..)
            | Command::Unbind(..)
            | Command::Presence(_)
            | Command::Pause(_)
            | Command::Blocklist(_)
            | Command::Stage(_)
            | Command::DeletePrompt(_)
            | Command::User(_)
            | Command::NodePlacement(_) => true,
            Command::ForTenants(order) => !matches!(order.command, TenantCommand::Register(_)),
            Command::Billing(order) => {
                matches!(
                    **order,
                    BillingOrder::Close(_)
                        | BillingOrder::DeleteStatements(_)
                        | BillingOrder::Adjust(_)
                        | BillingOrder::CloseAdjusted(_)
                )
            }
            Command::Call { .. }
            | Command::CdrsDurable(_)
            | Command::AdoptCdrs(..)
            | Command::Tick
            | Command::Closed(_)
            | Command::Opened(_)
            | Command::Register(_)
            | Command::RegistrationUpdate(_)
            | Command::Health(_)
            | Command::Connections(_)
            | Command::Sink(_)
            | Command::Shard(_)
            | Command::Orders(_)
            | Command::Balance(_) => false,
        }
    }
}

/// The end of a drain, during which a node takes no homes.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum DrainedUntil {
    /// Until the node's next boot: its process is about to exit.
    Boot,
    /// Until an operator resumes the node.
    Resume,
}

/// How a drained node waits for calls that ring over TCP or TLS. The state does not keep this: it concerns the
/// connections of one process.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct DrainOptions {
    /// The longest wait for each floating home, if it is not the default.
    pub ringing_wait_s: Option<u16>,
    /// Whether new calls on a home's connections get 503 during its wait.
    pub divert: bool,
}

/// A process has started.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Boot {
    /// Drawn by the process, so that a repeated `Boot` is known as such.
    pub nonce: u64,
    /// The node's name.
    pub name: String,
    /// The fixed homes that it brings, by name. A home that it had and no longer names keeps its calls and
    /// its holder.
    pub homes: Vec<Name>,
    /// The floating homes that its node file names: it may hold no others.
    pub floating: Vec<FloatingHome>,
    /// The node's region.
    pub region: Option<Name>,
    /// The newest version of `apply` that its program knows.
    pub supports: u32,
}

impl Default for Boot {
    /// A nameless process of this program, without homes.
    fn default() -> Boot {
        Boot {
            nonce: 0,
            name: String::new(),
            homes: Vec::new(),
            floating: Vec::new(),
            region: None,
            supports: APPLY_VERSION,
        }
    }
}

/// A node's zone and weight, for the placement of homes.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct NodePlacement {
    /// The node's failure domain. All nodes without a zone count as one zone.
    pub zone: Option<Name>,
    /// Its share of the homes, beside the weights of the others.
    pub weight: NonZeroU32,
}

impl Default for NodePlacement {
    fn default() -> NodePlacement {
        NodePlacement {
            zone: None,
            weight: NonZeroU32::MIN,
        }
    }
}

/// The result of applying a batch.
#[derive(Clone, Debug, PartialEq)]
pub enum Verdict {
    /// It was applied: an outcome per command.
    Applied(Vec<Outcome>),
    /// It was applied before.
    Repeated,
    /// A batch before it is missing; nothing was applied.
    Gap {
        /// The number that must come next.
        expected: u64,
    },
    /// The proposer's process has been succeeded by another; nothing was applied.
    Fenced,
}

/// The result of applying a command.
#[derive(Clone, Debug, PartialEq)]
pub enum Outcome {
    /// Of a `Boot`.
    Booted(Booted),
    /// Of a call's command.
    Call(record::Outcome),
    /// Of `PutResources`.
    Put(Result<Vec<Applied>, ApplyError>),
    /// Of `DeleteResource`.
    Deleted(Result<(), DeleteError>),
    /// Of a `Register`.
    Registered(Registered),
    /// The command was applied and has no result value.
    Done,
    /// A command about nodes, homes or the version was refused; nothing changed.
    Refused(Refused),
    /// A shard can't decide a call's command; nothing changed. The main group can.
    Elsewhere,
    /// The capacity that a call needs is granted to shards and is being revoked; nothing else changed.
    Lent,
    /// A shard has asked the main group to decide a call's change, in its event of this number; nothing else changed.
    Requested(u64),
}

/// Why a command about nodes, homes or the version was refused.
#[derive(Clone, Debug, PartialEq, Eq, Error)]
#[non_exhaustive]
pub enum Refused {
    /// No such node.
    #[error("no node has the id {0}")]
    UnknownNode(NodeId),
    /// The command refers to an outdated incarnation, epoch or leader term.
    #[error("the cluster has changed since this request was made: try again")]
    Stale,
    /// No other node could hold homes.
    #[error("node {0} is the last that can hold homes; resume or start another first")]
    LastNode(NodeId),
    /// A node that holds homes can't be forgotten.
    #[error("node {0} still holds homes; drain it first")]
    HoldsHomes(NodeId),
    /// Its calls have nowhere to go.
    #[error("no other node can take over the calls of home {}: start or resume one", .0.0)]
    NoTaker(HomeId),
    /// A restore would overwrite existing resources or calls.
    #[error(
        "the cluster holds resources or calls already; restore a backup into an empty one, \
         started with empty data_dirs"
    )]
    NotEmpty,
    /// Some node's program is too old for a version, or it is not above the present one.
    #[error("the cluster can't go from version {from} to {to}: its nodes support {supported}")]
    Version {
        /// The present one.
        from: u32,
        /// The one asked for.
        to: u32,
        /// The newest that every node supports.
        supported: u32,
    },
    /// The program of a booting node is too old for this cluster.
    #[error(
        "this cluster needs a program that supports version {needed}; node {node} supports {supported}"
    )]
    TooOld {
        /// Which node.
        node: NodeId,
        /// The cluster's version.
        needed: u32,
        /// The newest version that the node's program supports.
        supported: u32,
    },
    /// The booting node was removed; a node id is bound to one disk and never reused.
    #[error("node {0} was removed from the cluster")]
    Removed(NodeId),
    /// No such tenant.
    #[error("no tenant is called {0}; `banyan get tenants` lists them")]
    UnknownTenant(Name),
    /// A tenant of a command was deleted before the command was applied.
    #[error(
        "the tenant {0} has just been deleted, and nothing was changed: send the request again only if it is for a new tenant of that name"
    )]
    TenantDeleted(TenantId),
    /// The trunk, user or token that a command names is not its tenant's any more.
    #[error("it has just passed to another owner, and nothing was changed")]
    OwnerChanged,
    /// The id of a payment was used for another one.
    #[error("payment id {id} was already used for {paid}: use another id")]
    PaymentIdReused {
        /// The id.
        id: String,
        /// Its amount and currency.
        paid: String,
    },
    /// A balance has one currency.
    #[error("the balance of {tenant} is in {currency}")]
    OtherCurrency {
        /// The tenant.
        tenant: Name,
        /// The currency of its balance.
        currency: String,
    },
    /// A refund exceeds the available amount.
    #[error(
        "{tenant} has only {free} that is neither spent nor reserved for calls: refund at most that"
    )]
    RefundTooLarge {
        /// The tenant.
        tenant: Name,
        /// The largest possible refund.
        free: Money,
    },
    /// Two tokens would have one name.
    #[error("there is a token {0} already: withdraw it first, or take another name")]
    TokenExists(Name),
    /// No such token.
    #[error("no token is called {0}; `banyan token list` shows them")]
    UnknownToken(Name),
    /// There are too many.
    #[error("the limit of {0} tokens is reached: withdraw some first")]
    TooManyTokens(usize),
    /// Another large change is in progress.
    #[error("another large change is being loaded: try again when it is done")]
    Busy,
    /// A chunk of a large change can't be decoded.
    #[error("a part of the change is damaged, and nothing of it was applied: apply it again")]
    DamagedChunk,
    /// A prompt is above a limit.
    #[error(
        "it lasts {length_s} s, and {what} may last {max_s} s in all: shorten it, or delete another"
    )]
    PromptTooLong {
        /// Its length.
        length_s: usize,
        /// The subject of the limit.
        what: &'static str,
        /// The limit.
        max_s: usize,
    },
    /// No balance is that large.
    #[error("the balance would overflow: use a smaller amount")]
    BalanceOverflow,
    /// Two users would have one name.
    #[error("there is a user {0} already: take another name")]
    UserExists(String),
    /// No such user.
    #[error("no user is called {0}; `banyan user list` shows them")]
    UnknownUser(String),
    /// There are too many.
    #[error("the limit of {0} users is reached: delete some first")]
    TooManyUsers(usize),
    /// A tenant's `self_service` does not allow a change.
    #[error(transparent)]
    SelfService(#[from] trunk::SelfServiceError),
    /// The author of a change has been removed, or has another role or tenant.
    #[error("only an administrator of the tenant can do this")]
    NotAdministrator,
    /// The author of a change would pass on or gain a right that it lacks.
    #[error("this needs a right to recordings that you do not have: ask the provider")]
    LacksRight,
    /// A tenant has its share of the tokens or users.
    #[error(
        "the tenant {tenant} has {held} {what}, which is its share while other tenants need some too: delete some first"
    )]
    ShareUsed {
        /// The tenant.
        tenant: Name,
        /// The number that it has.
        held: usize,
        /// What is counted, in the plural.
        what: &'static str,
    },
    /// A user's second factor stands in the way.
    #[error(transparent)]
    Code(#[from] crate::CodeError),
    /// No invitation has this secret.
    #[error("this link has expired, or has been used: ask an administrator for a new one")]
    UnknownInvitation,
}

/// The result of a process's `Boot`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Booted {
    /// Its incarnation.
    pub incarnation: Incarnation,
    /// The homes that it holds now.
    pub homes: Vec<Held>,
}

/// A home that a node holds.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Held {
    /// Which home.
    pub home: HomeId,
    /// Its name.
    pub name: Name,
    /// The epoch that its commands must carry.
    pub epoch: Epoch,
}
