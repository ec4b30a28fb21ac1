//! What a running node knows about addresses, beyond the resources.

use std::fmt::Debug;
use std::net::{IpAddr, SocketAddr};

use crate::model::address_claims::Claims;
use crate::value::name::Name;
use crate::value::target::{Host, SipTarget};

/// The facts from which [`Ownership`](crate::Ownership) decides whose an address is.
pub trait KnownAddresses: Debug + Send + Sync {
    /// Whether an address that a tenant has chosen may lead there.
    fn may_reach(&self, address: IpAddr) -> bool;

    /// The addresses from which trunks are registered.
    fn registered_sources(&self) -> Claims;

    /// The source addresses of a trunk's registrations that have this host as their next hop.
    fn sources_registered_via(&self, trunk: &Name, next_hop: &Host) -> Vec<IpAddr>;

    /// The addresses of the host names that the provider has given trunks as targets.
    fn resolved_targets(&self) -> Claims;

    /// Those of one such target.
    fn addresses_of(&self, trunk: &Name, target: &SipTarget) -> Vec<SocketAddr>;

    /// Whether a node or a floating home has this address.
    fn is_cluster_address(&self, address: IpAddr) -> bool;
}
