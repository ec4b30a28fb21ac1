//! The links between the calls of one conversation, and the tenants for which each call is recorded.

use std::collections::BTreeSet;

use trunk::Name;

use crate::id::CallId;
use crate::{CallRecord, LegState, Phase, ServiceRecord};

impl CallRecord {
    /// The calls at the far ends of its internal legs, once it is answered.
    pub fn linked_calls(&self) -> impl Iterator<Item = CallId> {
        let legs = match &self.phase {
            Phase::Answered { confirm, .. } => Some([&confirm.ingress, &confirm.egress]),
            Phase::Ringing { .. } => None,
        };
        legs.into_iter().flatten().filter_map(linked_call)
    }

    /// Whether any of its recordings are paused.
    pub fn is_paused(&self) -> bool {
        self.services
            .as_ref()
            .is_some_and(|services| services.is_paused)
    }

    /// Whether the recordings of a tenant are paused, or with `None` all of them.
    pub fn is_paused_by(&self, tenant: Option<&Name>) -> bool {
        self.services.as_ref().is_some_and(|services| match tenant {
            Some(_) => services.is_paused_for(tenant),
            None => {
                services.is_paused
                    && services.paused_for.is_empty()
                    && services.resumed_for.is_empty()
            }
        })
    }

    /// The tenants whose recordings are paused. `None` is the provider.
    pub fn paused_tenants(&self) -> BTreeSet<Option<Name>> {
        match &self.services {
            Some(services) if !services.is_paused => BTreeSet::new(),
            Some(services) if services.paused_for.is_empty() => self
                .recorded_for()
                .into_iter()
                .filter(|tenant| services.is_paused_for(tenant.as_ref()))
                .collect(),
            Some(services) => services.paused_for.iter().cloned().map(Some).collect(),
            None => BTreeSet::new(),
        }
    }

    /// The tenants for which its audio is copied, or else the owner of the call. `None` is the provider.
    pub fn recorded_for(&self) -> BTreeSet<Option<Name>> {
        let mut tenants: BTreeSet<_> = self
            .services
            .iter()
            .flat_map(|services| services.tenants())
            .map(Some)
            .collect();
        if tenants.is_empty() {
            tenants.insert(self.admit.plan.tenant.clone());
        }
        tenants
    }
}

impl ServiceRecord {
    /// The tenants that have a recorder, a file or a listener, with repetitions.
    pub fn tenants(&self) -> impl Iterator<Item = Name> {
        let of_parties = self.parties.iter().filter_map(|(_, tenant)| tenant.clone());
        of_parties.chain(self.copies().filter_map(|(_, tenant)| tenant))
    }
}

/// Each tag of the cluster begins with the id of its call.
pub(crate) fn linked_call(leg: &LegState) -> Option<CallId> {
    if !leg.flow.is_internal() {
        return None;
    }
    CallId::from_hex(leg.dialog.remote_tag.as_bytes().get(..16)?)
}
