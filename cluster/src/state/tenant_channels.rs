//! The channels that each tenant with a limit uses: the sum of its trunks' slots. Not stored, since it follows from the slots
//! and the resources. A new limit therefore counts the calls that are already in progress.

use imbl::{OrdMap, OrdSet};
use trunk::{Kind, Name, Resources, Scope, changed_keys};

/// The sums. Tenants without `concurrent` are not in it.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) struct TenantChannels {
    tenant_by_trunk: OrdMap<Name, Name>,
    tenants: OrdMap<Name, Sum>,
}

#[derive(Clone, Debug, Default, PartialEq, Eq)]
struct Sum {
    trunks: OrdSet<Name>,
    used: usize,
}

impl TenantChannels {
    /// Whether no trunk has a tenant with a limit.
    pub(super) fn is_empty(&self) -> bool {
        self.tenants.is_empty()
    }

    /// The tenant whose limit counts the slots of a scope.
    pub(super) fn tenant_of(&self, scope: &Scope) -> Option<&Name> {
        match scope {
            Scope::Trunk(trunk) => self.tenant_by_trunk.get(trunk),
            _ => None,
        }
    }

    pub(super) fn trunks(&self, tenant: &Name) -> Option<&OrdSet<Name>> {
        Some(&self.tenants.get(tenant)?.trunks)
    }

    pub(super) fn used(&self, tenant: &Name) -> usize {
        self.tenants.get(tenant).map_or(0, |sum| sum.used)
    }

    /// Counts a slot that is taken.
    pub(super) fn take(&mut self, scope: &Scope) {
        if let Some(sum) = self.sum_of(scope) {
            sum.used += 1;
        }
    }

    /// Counts a slot that is released.
    pub(super) fn release(&mut self, scope: &Scope) {
        if let Some(sum) = self.sum_of(scope) {
            sum.used -= 1;
        }
    }

    fn sum_of(&mut self, scope: &Scope) -> Option<&mut Sum> {
        if self.is_empty() {
            return None;
        }
        let tenant = self.tenant_of(scope)?.clone();
        self.tenants.get_mut(&tenant)
    }

    /// Follows a change of the resources. `used` gives the number of a scope's slots.
    pub(super) fn follow(
        &mut self,
        before: &Resources,
        after: &Resources,
        used: impl Fn(&Scope) -> usize,
    ) {
        let has_limit = |resources: &Resources, tenant: &Name| {
            let tenant = resources.tenants.get(tenant);
            tenant.is_some_and(|tenant| tenant.concurrent.is_some())
        };
        let of_tenants = changed_keys(&before.tenants, &after.tenants)
            .filter(|tenant| has_limit(before, tenant) != has_limit(after, tenant))
            .flat_map(|tenant| after.mentions(Kind::Tenant, tenant))
            .filter(|user| user.kind == Kind::Trunk)
            .filter_map(|user| Name::new(&user.name).ok());
        for trunk in of_tenants.chain(changed_keys(&before.trunks, &after.trunks).cloned()) {
            let channels = used(&Scope::Trunk(trunk.clone()));
            self.remove(&trunk, channels);
            if let Some((tenant, _)) = after.tenant_limit(&trunk) {
                let sum = self.tenants.entry(tenant.clone()).or_default();
                sum.used += channels;
                sum.trunks.insert(trunk.clone());
                self.tenant_by_trunk.insert(trunk, tenant.clone());
            }
        }
    }

    fn remove(&mut self, trunk: &Name, channels: usize) {
        if let Some(tenant) = self.tenant_by_trunk.remove(trunk)
            && let Some(sum) = self.tenants.get_mut(&tenant)
        {
            sum.used -= channels;
            sum.trunks.remove(trunk);
            if sum.trunks.is_empty() {
                self.tenants.remove(&tenant);
            }
        }
    }
}
