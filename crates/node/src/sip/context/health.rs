//! The health of targets: the cluster's probes, and what this node's calls have seen.

use std::fmt;
use std::net::{IpAddr, SocketAddr};
use std::sync::Arc;

use cluster::Cluster;
use trunk::{Name, SipTarget, TargetHealth};

use crate::sip::peers::expiring_addresses::ExpiringAddresses;
use crate::sip::peers::responding_gateways::RespondingGateways;
use crate::sip::peers::silent_contacts::SilentContacts;

/// The health of targets, as this node knows it.
pub(crate) struct NodeHealth {
    pub(crate) cluster: Cluster,
    /// Addresses to which a TCP connection failed recently.
    pub(crate) tcp_failures: Arc<ExpiringAddresses>,
    /// Hosts that have sent 503 with Retry-After.
    pub(crate) overloaded: Arc<ExpiringAddresses>,
    pub(crate) failing_pbxs: Arc<ExpiringAddresses<SipTarget>>,
    pub(crate) silent_contacts: Arc<SilentContacts>,
    pub(crate) responding_gateways: RespondingGateways,
}

impl TargetHealth for NodeHealth {
    fn is_down(&self, target: &SipTarget) -> bool {
        let is_overloaded = || target.address().is_some_and(|at| self.overloaded.has(at));
        self.cluster.read(|state| state.down(target).is_some()) || is_overloaded()
    }

    fn is_failing(&self, pbx: &SipTarget) -> bool {
        self.failing_pbxs.has(pbx.clone())
    }

    fn demotion(&self, gateway: &Name) -> Option<trunk::Demotion> {
        self.cluster.read(|state| state.demotion(gateway))
    }

    fn is_overloaded(&self, address: SocketAddr) -> bool {
        self.overloaded.has(address)
    }

    fn is_silent(&self, host: trunk::Hop) -> bool {
        self.silent_contacts.contains(host)
    }

    fn has_responded(&self, local: IpAddr, host: trunk::Hop) -> bool {
        self.responding_gateways.contains(local, host.address)
    }

    fn may_connect_by_tcp(&self, address: SocketAddr) -> bool {
        !self.tcp_failures.has(address)
    }
}

impl fmt::Debug for NodeHealth {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("NodeHealth").finish_non_exhaustive()
    }
}
