//! The parties of a call, and the limits that a call counts against.

use serde::{Deserialize, Serialize};
use smallvec::SmallVec;

use crate::value::name::Name;
use crate::value::words::words;

words! {
    /// A SIP transport.
    Transport {
        /// Datagrams.
        Udp = "udp",
        /// A plain stream.
        Tcp = "tcp",
        /// A stream under TLS.
        Tls = "tls",
    }
}

impl Transport {
    /// The port that a URI without one means (RFC 3261 §19.1.2).
    pub const fn default_port(self) -> u16 {
        match self {
            Transport::Udp | Transport::Tcp => 5060,
            Transport::Tls => 5061,
        }
    }
}

words! {
    /// The caller's or the callee's side of a call.
    Side {
        /// The caller's.
        Ingress = "ingress",
        /// The callee's.
        Egress = "egress",
    }
}

words! {
    /// A call's direction, as written in its CDR.
    Direction {
        /// From a gateway to one of our numbers.
        In = "in",
        /// From a trunk.
        Out = "out",
        /// Sent on by a redirect.
        Forward = "forward",
    }
}

/// A trunk or a gateway, as one end of a call.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub enum Party {
    /// A customer's trunk.
    Trunk {
        /// Its name.
        name: Name,
        /// Which of its accounts, counted from one, where one is known. Those of its members follow its own two.
        account: Option<u16>,
    },
    /// A carrier.
    Gateway {
        /// Its name.
        name: Name,
    },
}

impl Party {
    /// The name of the trunk or gateway.
    pub fn name(&self) -> &Name {
        match self {
            Party::Trunk { name, .. } | Party::Gateway { name } => name,
        }
    }

    /// The scope that its calls count against.
    pub fn scope(&self) -> Scope {
        match self {
            Party::Trunk { name, .. } => Scope::Trunk(name.clone()),
            Party::Gateway { name } => Scope::Gateway(name.clone()),
        }
    }

    /// The trunk's name, if this is one.
    pub fn trunk(&self) -> Option<&Name> {
        match self {
            Party::Trunk { name, .. } => Some(name),
            Party::Gateway { .. } => None,
        }
    }

    /// Its account, if it is this trunk.
    pub fn account_at(&self, trunk: &Name) -> Option<u16> {
        match self {
            Party::Trunk { name, account } if name == trunk => *account,
            Party::Trunk { .. } | Party::Gateway { .. } => None,
        }
    }
}

/// The concurrency limit that a slot counts against.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub enum Scope {
    /// A trunk's `limits.concurrent`.
    Trunk(Name),
    /// A gateway's `concurrent`.
    Gateway(Name),
    /// A trunk's `limits.paid_legs`. Since version 16.
    PaidLegs(Name),
    /// A member's limit. Since version 17, as is the next.
    Member(Name),
    /// Any member of a group. Callers in queues wait for it, but no slot has it.
    Group(Name),
}

impl Scope {
    /// The name of its resource.
    pub fn name(&self) -> &Name {
        match self {
            Scope::Trunk(name)
            | Scope::Gateway(name)
            | Scope::PaidLegs(name)
            | Scope::Member(name)
            | Scope::Group(name) => name,
        }
    }

    /// Whether it is a member or a group.
    pub const fn is_of_members(&self) -> bool {
        matches!(self, Scope::Member(_) | Scope::Group(_))
    }

    /// The kind of its resource.
    pub const fn kind(&self) -> &'static str {
        match self {
            Scope::Trunk(_) | Scope::PaidLegs(_) => "trunk",
            Scope::Gateway(_) => "gateway",
            Scope::Member(_) => "member",
            Scope::Group(_) => "group",
        }
    }
}

/// The slots of a plan, a target or a call. A call usually holds two: its caller's and its callee's.
pub type SlotList = SmallVec<[Slot; 2]>;

/// One unit of a concurrency limit. A call has at most one for each scope and side, so a slot's identity in
/// replicated state is (scope, call, side), and taking or releasing it twice changes nothing.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct Slot {
    /// The limit that it counts against.
    pub scope: Scope,
    /// For which side of the call.
    pub side: Side,
}
