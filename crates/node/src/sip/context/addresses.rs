//! The addresses of registrations, of resolved targets and of the cluster itself.

use std::fmt;
use std::net::{IpAddr, SocketAddr};
use std::sync::Arc;

use cluster::Cluster;
use trunk::{Claims, Host, KnownAddresses, Name, SipTarget};

use crate::sip::lookups::target_names::TargetNames;

/// The addresses that this node knows beyond the resources.
pub(crate) struct NodeAddresses {
    pub(crate) cluster: Cluster,
    pub(crate) target_names: Arc<TargetNames>,
    /// The private networks that tenants may name.
    pub(crate) tenant_networks: Vec<ipnet::IpNet>,
}

impl KnownAddresses for NodeAddresses {
    fn may_reach(&self, address: IpAddr) -> bool {
        trunk::may_reach(address, &self.tenant_networks)
    }

    fn registered_sources(&self) -> Claims {
        self.cluster
            .read(|state| state.registered_sources().clone())
    }

    fn sources_registered_via(&self, trunk: &Name, next_hop: &Host) -> Vec<IpAddr> {
        self.cluster.read(|state| {
            state
                .bindings_of_trunk(trunk)
                .filter(|binding| binding.place.host == *next_hop)
                .map(|binding| binding.place.flow.remote.ip())
                .collect()
        })
    }

    fn resolved_targets(&self) -> Claims {
        self.target_names.claims()
    }

    fn addresses_of(&self, trunk: &Name, target: &SipTarget) -> Vec<SocketAddr> {
        self.target_names.addresses_of(trunk, target)
    }

    fn is_cluster_address(&self, address: IpAddr) -> bool {
        let is_floating = self.cluster.read(|state| {
            state
                .homes()
                .filter_map(|(_, home)| home.floating())
                .any(|home| home.address == address)
        });
        is_floating
            || self
                .cluster
                .status()
                .members
                .iter()
                .any(|member| member.at.is_some_and(|at| at.ip() == address))
    }
}

impl fmt::Debug for NodeAddresses {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("NodeAddresses").finish_non_exhaustive()
    }
}
