//! The current health of targets, as routing reads it.

use std::fmt::Debug;
use std::net::{IpAddr, SocketAddr};

use crate::Hop;
use crate::health::quality::Demotion;
use crate::value::name::Name;
use crate::value::target::SipTarget;

/// What probes and earlier calls have shown about targets.
pub trait TargetHealth: Debug + Send + Sync {
    /// Whether a target is known to be down, regardless of its user part.
    fn is_down(&self, target: &SipTarget) -> bool;

    /// Whether a PBX has lately been silent in a call of this node, or has sent Retry-After.
    fn is_failing(&self, _pbx: &SipTarget) -> bool {
        false
    }

    /// The demotion of a gateway, while it is in force.
    fn demotion(&self, gateway: &Name) -> Option<Demotion>;

    /// Whether a host's 503 with Retry-After is still in effect (RFC 3261 §21.5.4).
    fn is_overloaded(&self, address: SocketAddr) -> bool;

    /// Whether the host of a recorder or of a redirect's Contact has not responded to an INVITE, nor to a probe since.
    fn is_silent(&self, host: Hop) -> bool;

    /// Whether a gateway's host has lately responded to a probe or an INVITE from this address of ours.
    fn has_responded(&self, local: IpAddr, host: Hop) -> bool;

    /// Whether a TCP connection to an address may succeed: false if one has just failed.
    fn may_connect_by_tcp(&self, address: SocketAddr) -> bool;
}
