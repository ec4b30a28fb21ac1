//! API tokens, roles and the audit log.

use std::net::IpAddr;
use std::sync::Arc;

use machine::WallTime;
use serde::{Deserialize, Serialize};
use trunk::{Kind, Name, Resource, TenantId, Word};

/// The permissions of a token. Each role includes those before it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Role {
    /// Read-only access.
    Read,
    /// Operations: end calls, drain nodes, record payments.
    Operate,
    /// Configuration changes.
    Admin,
    /// Less than all others: a user who sees and changes only one agent's presence. Since version 18.
    Agent,
}

impl Ord for Role {
    fn cmp(&self, other: &Role) -> std::cmp::Ordering {
        // The variants have the order of the stored format.
        let rank = |role: &Role| (*role != Role::Agent, *role as u8);
        rank(self).cmp(&rank(other))
    }
}

impl PartialOrd for Role {
    fn partial_cmp(&self, other: &Role) -> Option<std::cmp::Ordering> {
        Some(self.cmp(other))
    }
}

impl Word for Role {
    /// The roles that any user or token can have.
    const ALL: &'static [Role] = &[Role::Read, Role::Operate, Role::Admin];

    fn word(self) -> &'static str {
        match self {
            Role::Read => "read",
            Role::Operate => "operate",
            Role::Admin => "admin",
            Role::Agent => "agent",
        }
    }
}

/// A stored API token: enough to verify its secret, but not to recover it.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Token {
    /// The token's name.
    pub name: Name,
    /// SHA-256 of its secret, which is drawn at random and too long to be guessed.
    pub digest: [u8; 32],
    /// The token's role.
    pub role: Role,
    /// The tenant that the token is restricted to; `None` for all tenants.
    pub tenant: Option<Name>,
    /// When it was made.
    pub made_at: WallTime,
    /// Expiry time; `None` if it is valid until revoked.
    pub ends_at: Option<WallTime>,
}

/// A permission that no role includes.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub enum Right {
    /// To list, play and download recordings.
    PlayRecordings,
    /// To list and delete recordings.
    DeleteRecordings,
}

impl Right {
    /// Every right.
    pub const ALL: [Right; 2] = [Right::PlayRecordings, Right::DeleteRecordings];
}

/// A user or a token, by its name and the time of its creation. Another one of the same name does not inherit its rights.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub enum Principal {
    /// A user.
    User(String, WallTime),
    /// A token.
    Token(Name, WallTime),
}

impl From<&Token> for Principal {
    fn from(token: &Token) -> Principal {
        Principal::Token(token.name.clone(), token.made_at)
    }
}

/// An entry of the audit log.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Deed {
    /// The time, by the clock of the node that received the request.
    pub at: WallTime,
    /// The name of the token that was presented, or a substitute if there was none.
    pub who: String,
    /// The source address of the request.
    pub from: Option<IpAddr>,
    /// The action. From version 14 on, each key that it changed follows on a line of its own.
    pub what: String,
    /// The kind of the changed object.
    pub kind: String,
    /// The name of the changed object.
    pub name: String,
    /// The tenant that owns the object.
    pub tenant: Option<Name>,
}

impl Deed {
    /// The action, without its keys.
    pub fn action(&self) -> &str {
        self.what.lines().next().unwrap_or_default()
    }

    /// The keys that it changed.
    pub fn keys(&self) -> impl Iterator<Item = &str> {
        self.what.lines().skip(1)
    }

    /// Adds a key that it changed.
    pub fn push_key(&mut self, key: &str) {
        self.what.push('\n');
        self.what.extend(key.chars().filter(|c| !c.is_control()));
    }
}

/// An entry of the audit log with what `apply` has added to it.
#[derive(Clone, Debug)]
pub(crate) struct NotedDeed {
    pub(crate) deed: Arc<Deed>,
    /// Since version 16.
    pub(crate) attribution: Option<Attribution>,
}

/// The owner of an entry of the audit log.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Attribution {
    /// The tenant that may read it.
    pub(crate) owner: Option<TenantId>,
    /// Whether a token or user of that tenant has made the change.
    pub(crate) is_by_owner: bool,
}

/// A change to the API tokens, to rights or to the brand, or new audit log entries.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum AccessOrder {
    /// Adds a token.
    Grant(Token),
    /// Revokes a token.
    Withdraw(Name),
    /// Appends entries to the audit log.
    Note(Vec<Deed>),
    /// Grants a right to a user or token, or withdraws it. Since version 16.
    SetRight(Principal, Right, bool),
    /// Appends entries that a token or user of this tenant has made, or one of the provider. Since version 16.
    NoteBy(Option<Name>, Vec<Deed>),
    /// The proposer has the audit log up to this number in its files. Since version 16.
    AuditDurable(u64),
    /// Appends entries with the ids of their tenants. Since version 17.
    NoteFor(Vec<(Deed, Attribution)>),
    /// Changes the join tokens. Since version 17.
    Join(Box<super::join_token::JoinOrder>),
    /// A change that this administrator of a tenant makes, if it may. Since version 17.
    ByTenant(Principal, Box<AccountChange>),
    /// Replaces the brand under which users see the console. Since version 18.
    SetBrand(Arc<super::brand::Brand>),
}

/// A change of one user or token.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum AccountChange {
    /// See [`AccessOrder::Grant`].
    Grant(Token),
    /// See [`AccessOrder::Withdraw`].
    Withdraw(Name),
    /// See [`AccessOrder::SetRight`].
    SetRight(Principal, Right, bool),
    /// Adds, changes or removes a user.
    User(super::user::UserOrder),
}

/// A conditional change of resources: it applies only if their version is still the one that the client read.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub enum Edit {
    /// Puts them in place, all or nothing, if the resources are still at this version.
    Put(u64, Vec<Resource>),
    /// Removes one, if the resources are still at this version.
    Delete(u64, Kind, String),
    /// Removes numbers, all or none, if the resources are still at this version. Since version 14.
    DeleteNumbers(u64, Vec<Name>),
}
