//! What a call reads about other calls and about deleted resources.

use std::fmt;

use call::{CallId, InviteKey, LiveCalls};
use cluster::Cluster;
use trunk::Name;

/// The live calls in the replicated state.
pub(crate) struct ClusterCalls {
    pub(crate) cluster: Cluster,
}

impl LiveCalls for ClusterCalls {
    fn callees_of(&self, caller: &str) -> Vec<Name> {
        self.cluster.read(|state| state.callees_of(caller))
    }

    fn decided_call(&self, key: &InviteKey) -> Option<CallId> {
        self.cluster.read(|state| state.decided_call(key))
    }

    fn awaits_callback(&self, trunk: &Name) -> bool {
        self.cluster.read(|state| state.awaits_callback(trunk))
    }

    fn is_attended(&self, members: &trunk::Scope) -> bool {
        self.cluster
            .read(|state| cluster::Demand::is_attended(state, members))
    }

    fn paused_tenants(&self, call: CallId) -> Vec<Option<Name>> {
        self.cluster.read(cluster::State::live).paused_tenants(call)
    }

    fn deleted_parties(&self, call: CallId) -> Vec<trunk::PartyResource> {
        self.cluster
            .read(|state| state.deleted_parties(call).to_vec())
    }

    fn deleted_tenant(&self, call: CallId, name: &Name) -> Option<trunk::TenantId> {
        self.cluster
            .read(cluster::State::owners)
            .deleted_tenant(call, name)
    }

    fn handed_over_trunks(&self, call: CallId) -> Vec<Name> {
        self.cluster.read(cluster::State::owners).handed_over(call)
    }
}

impl fmt::Debug for ClusterCalls {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("ClusterCalls").finish_non_exhaustive()
    }
}
