//! The owners of the parts of a call, as its admission and its CDR record them.

use std::collections::BTreeSet;

use serde_indexed::{DeserializeIndexed, SerializeIndexed};
use smallvec::SmallVec;
use trunk::{Name, Plan, Resources, Target, TenantId};

use crate::AttemptEnd;

/// The owners of the parts of one CDR. `None` is the provider.
#[derive(Clone, Debug, Default, PartialEq, Eq, SerializeIndexed, DeserializeIndexed)]
pub struct CdrOwners {
    /// That of the caller's leg. A call from a gateway belongs to the tenant of the called number.
    #[serde(index = 1, skip_serializing_if = "Option::is_none")]
    pub caller: Option<TenantId>,
    /// That of the CDR's `trunk`.
    #[serde(index = 2, skip_serializing_if = "Option::is_none")]
    pub trunk: Option<TenantId>,
    /// That of each attempt. An attempt at a gateway belongs to the tenant that pays for it.
    #[serde(index = 3, skip_serializing_if = "SmallVec::is_empty")]
    pub attempts: SmallVec<[Option<TenantId>; 1]>,
    /// The other tenants that were called. They are shown the CDR as an incoming call.
    #[serde(index = 4, skip_serializing_if = "Vec::is_empty")]
    pub called: Vec<CalledTenant>,
    /// The events of each tenant's recordings and streams.
    #[serde(index = 5, skip_serializing_if = "Vec::is_empty")]
    pub events: Vec<(TenantId, String)>,
}

/// A tenant that another owner's call has reached.
#[derive(Clone, Debug, PartialEq, Eq, SerializeIndexed, DeserializeIndexed)]
pub struct CalledTenant {
    /// Its id.
    #[serde(index = 1)]
    pub id: TenantId,
    /// The first of its trunks that was called.
    #[serde(index = 2)]
    pub trunk: Name,
    /// The result of its last attempt, if it did not take the call and the call went on with others.
    #[serde(index = 3, skip_serializing_if = "Option::is_none")]
    pub missed: Option<AttemptEnd>,
}

/// The owners that a call's node knew at its admission. That node may lag behind a change of owners.
///
/// The usual case takes no room: each tenant is the first of its name, and each trunk belongs to the call's tenant.
#[derive(Clone, Debug, Default, PartialEq, Eq, SerializeIndexed, DeserializeIndexed)]
pub struct AdmittedOwners {
    /// The call's tenants that are not the first of their names.
    #[serde(index = 1, skip_serializing_if = "Vec::is_empty")]
    later_tenants: Vec<TenantId>,
    /// The call's trunks that do not belong to its tenant, with their owners.
    #[serde(index = 2, skip_serializing_if = "Vec::is_empty")]
    other_trunks: Vec<(Name, Option<Name>)>,
}

impl AdmittedOwners {
    /// Looks up the owners of a call of `tenant` and of its trunks.
    pub fn new<'a>(
        tenant: Option<&Name>,
        trunks: impl IntoIterator<Item = &'a Name>,
        resources: &Resources,
    ) -> AdmittedOwners {
        let mut owners = AdmittedOwners::default();
        owners.add_tenant(tenant, resources);
        for trunk in trunks {
            let owner = resources
                .trunks
                .get(trunk)
                .and_then(|trunk| trunk.tenant.as_ref());
            if owner != tenant && owners.other_trunks.iter().all(|(known, _)| known != trunk) {
                owners.other_trunks.push((trunk.clone(), owner.cloned()));
                owners.add_tenant(owner, resources);
            }
        }
        owners
    }

    /// The trunks that a plan calls, or that forward its call.
    pub fn trunks_of(plan: &Plan) -> impl Iterator<Item = &Name> {
        plan.targets.iter().flat_map(Target::trunks)
    }

    /// Whether all trunks of the call belong to its tenant.
    pub fn is_single(&self) -> bool {
        self.other_trunks.is_empty()
    }

    /// The id of one of the call's tenants.
    pub fn tenant(&self, name: &Name) -> TenantId {
        let later = self.later_tenants.iter().find(|id| id.name() == name);
        later.cloned().unwrap_or_else(|| TenantId::first(name))
    }

    /// The owner of one of the trunks of a call of `tenant`.
    pub fn of_trunk(&self, trunk: &Name, tenant: Option<&Name>) -> Option<TenantId> {
        let other = self.other_trunks.iter().find(|(name, _)| name == trunk);
        Some(self.tenant(other.map_or(tenant, |(_, owner)| owner.as_ref())?))
    }

    fn add_tenant(&mut self, name: Option<&Name>, resources: &Resources) {
        if let Some(id) = name.map(|name| resources.tenant_id(name))
            && !id.is_first()
            && !self.later_tenants.contains(&id)
        {
            self.later_tenants.push(id);
        }
    }
}

/// A trunk with the tenant that it had when a leg was planned.
#[derive(Clone, Debug, PartialEq, Eq, SerializeIndexed, DeserializeIndexed)]
pub struct TrunkOwner {
    /// The trunk.
    #[serde(index = 1)]
    pub trunk: Name,
    /// Its tenant; `None` for the provider.
    #[serde(index = 2, skip_serializing_if = "Option::is_none")]
    pub tenant: Option<TenantId>,
}

impl TrunkOwner {
    /// Looks up the owners of the trunks that these targets call, or that forward to them.
    pub fn of_targets(targets: &[Target], resources: &Resources) -> Vec<TrunkOwner> {
        let trunks: BTreeSet<&Name> = targets.iter().flat_map(Target::trunks).collect();
        let owners = trunks.into_iter().map(|trunk| TrunkOwner {
            trunk: trunk.clone(),
            tenant: resources.tenant_id_of_trunk(trunk),
        });
        owners.collect()
    }
}
