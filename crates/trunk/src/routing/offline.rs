//! The answers that routing and policy get without a running cluster.

use std::net::{IpAddr, SocketAddr};

use crate::{
    Claims, Demotion, Hop, Host, KnownAddresses, Name, Party, Registered, Registration,
    Registrations, SipTarget, TargetHealth,
};

/// Nothing is registered, every target is healthy, and only the resources own addresses.
#[derive(Debug, Clone, Copy)]
pub struct Offline;

impl Registrations for Offline {
    fn bindings(&self, _: &Name, _: u16) -> Vec<(u32, Registered)> {
        Vec::new()
    }

    fn local_ends(&self, _: &Party, _: Hop) -> Vec<SocketAddr> {
        Vec::new()
    }

    fn at_gateway(&self, _: &Name, _: &SipTarget) -> Option<Registration> {
        None
    }
}

impl TargetHealth for Offline {
    fn is_down(&self, _: &SipTarget) -> bool {
        false
    }

    fn demotion(&self, _: &Name) -> Option<Demotion> {
        None
    }

    fn is_overloaded(&self, _: SocketAddr) -> bool {
        false
    }

    fn is_silent(&self, _: Hop) -> bool {
        false
    }

    fn has_responded(&self, _: IpAddr, _: Hop) -> bool {
        false
    }

    fn may_connect_by_tcp(&self, _: SocketAddr) -> bool {
        true
    }
}

impl KnownAddresses for Offline {
    fn may_reach(&self, address: IpAddr) -> bool {
        crate::is_public(address)
    }

    fn registered_sources(&self) -> Claims {
        Claims::default()
    }

    fn sources_registered_via(&self, _: &Name, _: &Host) -> Vec<IpAddr> {
        Vec::new()
    }

    fn resolved_targets(&self) -> Claims {
        Claims::default()
    }

    fn addresses_of(&self, _: &Name, _: &SipTarget) -> Vec<SocketAddr> {
        Vec::new()
    }

    fn is_cluster_address(&self, _: IpAddr) -> bool {
        false
    }
}
