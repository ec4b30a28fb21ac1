//! Why a change of the resources is refused.

use serde::{Deserialize, Serialize};
use thiserror::Error;

use super::ResourceRef;
use crate::model::tariff_dependencies::TariffError;
use crate::value::kind::Kind;
use crate::value::name::Name;

/// Why resources can't be applied. After an error, nothing has changed.
#[derive(Debug, Clone, PartialEq, Eq, Error, Serialize, Deserialize)]
#[non_exhaustive]
pub enum ApplyError {
    /// A resource names one that is neither in the set nor in the cluster.
    #[error("{by_kind} {by_name} names {kind} {name}, which does not exist", by_kind = by.kind, by_name = by.name)]
    Dangling {
        /// The one that names.
        by: ResourceRef,
        /// The kind named.
        kind: Kind,
        /// The name.
        name: String,
    },
    /// Two trunks have an account of the same name.
    #[error("trunks {first} and {second} both have the account {username}")]
    SharedUsername {
        /// The account's name.
        username: String,
        /// One trunk.
        first: Name,
        /// The other.
        second: Name,
    },
    /// `password_stored = true`, but none is.
    #[error("{kind} {name} has no stored password for {username}")]
    NoStoredPassword {
        /// The resource's kind.
        kind: Kind,
        /// Its name.
        name: String,
        /// The account's name.
        username: String,
    },
    /// A kind that older programs don't know, while a node of the cluster runs one.
    #[error(
        "not every node knows resources of this kind yet, so {name} is not taken: upgrade all of them first"
    )]
    NewKind {
        /// The resource's name.
        name: String,
    },
    /// A route names a gateway that is not for its calls.
    #[error("route {route} names gateway {gateway}, which is tenant {tenant}'s alone")]
    ForeignGateway {
        /// The route.
        route: Name,
        /// The gateway.
        gateway: Name,
        /// The tenant that owns the gateway.
        tenant: Name,
    },
    /// Two routes have the same prefix.
    #[error("routes {first} and {second} are both for {}", if prefix.is_empty() { "all other numbers" } else { prefix })]
    SharedPrefix {
        /// The prefix; empty for all numbers.
        prefix: String,
        /// One route.
        first: Name,
        /// The other.
        second: Name,
    },
    /// Prices in two currencies: none is the lower one.
    #[error(
        "the tariffs of gateways {first} and {second} are in two currencies, so that neither is the cheaper one"
    )]
    Currencies {
        /// One gateway.
        first: Name,
        /// The other.
        second: Name,
    },
    /// The cluster would be above one of its limits.
    #[error(
        "this would make {count} {what}, and a cluster holds at most {limit}: delete some first"
    )]
    TooMany {
        /// Trunks, numbers or rates.
        what: String,
        /// The resulting count.
        count: usize,
        /// The maximum count.
        limit: usize,
    },
    /// One resource is above the limit.
    #[error(
        "{kind} {name} is too large: it takes {bytes} bytes, and one resource may take {limit}"
    )]
    TooLarge {
        /// The resource's kind.
        kind: Kind,
        /// Its name.
        name: String,
        /// Its encoded size.
        bytes: usize,
        /// The most that is taken.
        limit: usize,
    },
    /// The change needs several commands, while a node of the cluster runs a program that takes only one.
    #[error(
        "the change is too large while a node runs an older program: it takes {bytes} bytes of at most {limit}; upgrade all nodes first, or apply it in parts"
    )]
    TooLargeForOlder {
        /// Its encoded size.
        bytes: usize,
        /// The most that is taken.
        limit: usize,
    },
    /// A key that older programs can't read, while a node of the cluster runs one.
    #[error("{kind} {name} has {key}, which not every node knows yet: upgrade all of them first")]
    TooNew {
        /// The key, with its table.
        key: String,
        /// The resource's kind.
        kind: Kind,
        /// Its name.
        name: String,
    },
    /// Two blocks have a number in common.
    #[error(
        "the blocks of numbers that begin at {first} and at {second} overlap: change `last` of {first}"
    )]
    BlocksOverlap {
        /// The lower block.
        first: Name,
        /// The higher one.
        second: Name,
    },
    /// A tariff does not agree with its rates, its base or its schedules.
    #[error("tariff {name}: {why}")]
    Tariff {
        /// The tariff.
        name: Name,
        /// What is wrong.
        why: TariffError,
    },
    /// A member's account has the name of another account.
    #[error("member {member}: the username {username} is taken: choose another")]
    TakenUsername {
        /// The account's name.
        username: String,
        /// The member.
        member: Name,
    },
    /// A trunk has no number left for a member's account.
    #[error("trunk {trunk} has 65,535 accounts: put further agents on another trunk")]
    TooManyAccounts {
        /// The trunk.
        trunk: Name,
    },
}

/// Why a resource can't be deleted.
#[derive(Debug, Clone, PartialEq, Eq, Error, Serialize, Deserialize)]
#[non_exhaustive]
pub enum DeleteError {
    /// There is none of this name.
    #[error("there is no {kind} {name}")]
    Unknown {
        /// The kind.
        kind: Kind,
        /// The name.
        name: String,
    },
    /// Others name it.
    #[error("{kind} {name} is named by {}", list(by))]
    Named {
        /// The kind.
        kind: Kind,
        /// The name.
        name: String,
        /// Which others.
        by: Vec<ResourceRef>,
    },
}

fn list(mentions: &[ResourceRef]) -> String {
    let all: Vec<String> = mentions
        .iter()
        .take(MENTIONS_MAX)
        .map(|mention| format!("{} {}", mention.kind, mention.name))
        .collect();
    let mut text = all.join(", ");
    if mentions.len() > MENTIONS_MAX {
        text.push_str(" and others");
    }
    text
}

/// The most referring resources that an error lists.
pub(super) const MENTIONS_MAX: usize = 20;
