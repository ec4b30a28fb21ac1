//! Outbound registrations with carriers: their owners and their results (RFC 3261 §10.2).

use std::net::SocketAddr;

use machine::{ClusterTime, WallTime};
use record::{Epoch, HomeId, NodeId};
use serde::{Deserialize, Serialize};
use trunk::{Name, SipTarget, Transport};

/// An update of an outbound registration.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct RegistrationUpdate {
    /// The gateway.
    pub gateway: Name,
    /// Which of its accounts, counted from one.
    pub account: u8,
    /// The home from which it is made.
    pub home: HomeId,
    /// The epoch in which the proposer holds that home.
    pub epoch: Epoch,
    /// The update.
    pub step: RegistrationStep,
}

/// An event in the life of an outbound registration.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum RegistrationStep {
    /// The proposer claims the registration exclusively. Committed before any REGISTER is sent.
    Claim {
        /// The account's name.
        username: String,
        /// The Contact that it will register.
        contact: String,
    },
    /// The registrar accepted the registration.
    Bound {
        /// The gateway's target that accepted it.
        target: String,
        /// The granted expiry, in seconds.
        expires_s: u32,
        /// The wall-clock time, for display.
        at: WallTime,
    },
    /// The registration failed.
    Failed {
        /// The gateway's target that was asked.
        target: String,
        /// The response status; 408 for a timeout.
        status: u16,
        /// The wall-clock time, for display.
        at: WallTime,
    },
    /// The proposer has stopped sending for the registration, so that another node can claim it.
    Release,
    /// The registrar accepted the registration over this route. Replaces `Bound` since version 4.
    Led {
        /// The route that the REGISTER took.
        way: Box<RegistrationRoute>,
        /// The granted expiry, in seconds.
        expires_s: u32,
        /// The wall-clock time, for display.
        at: WallTime,
    },
}

/// The route of an outbound registration. Other requests to that carrier use it too.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct RegistrationRoute {
    /// The gateway's target that accepted it.
    pub target: SipTarget,
    /// The transport.
    pub transport: Transport,
    /// The address to which the target was resolved.
    pub address: SocketAddr,
    /// The registrar's Service-Route, next hop first (RFC 3608 §5).
    pub route: Vec<String>,
}

/// The replicated state of an outbound registration.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct OutboundRegistration {
    /// The account's name.
    pub username: String,
    /// The home from which it is made.
    pub home: HomeId,
    /// The home's epoch at the time of the claim. The claim is void in any other epoch.
    pub epoch: Epoch,
    /// The node that claimed it.
    pub node: NodeId,
    /// Whether that node has released its claim.
    pub released: bool,
    /// The Contact that the registrar has, or is about to get.
    pub contact: String,
    /// The Contacts of earlier homes, which the registrar may still have. The next REGISTER removes them.
    pub former: Vec<String>,
    /// The gateway's target that was asked last.
    pub target: Option<String>,
    /// The last response status; `None` before the first.
    pub status: Option<u16>,
    /// The expiry of the binding at the registrar.
    pub expires: ClusterTime,
    /// The wall-clock time of the last result, for display.
    pub at: Option<WallTime>,
    /// The route, and the expiry of the binding made over it. Not encoded here: since version 4 a snapshot stores it
    /// separately.
    #[serde(skip)]
    pub way: Option<(RegistrationRoute, ClusterTime)>,
}

impl OutboundRegistration {
    /// Whether the registrar has an unexpired binding.
    pub fn is_bound(&self, now: ClusterTime) -> bool {
        self.expires > now
    }
}
