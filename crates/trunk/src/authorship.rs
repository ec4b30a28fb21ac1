//! Which SIP targets of a trunk or number the provider has set, and which its tenant has.

use std::collections::BTreeSet;

use crate::resource::Resource;
use crate::target::{SipTarget, TargetSpec};

impl Resource {
    /// The entries of a trunk's or number's delivery lists.
    pub fn delivery_entries(&self) -> impl Iterator<Item = &TargetSpec> {
        let lists: [&[TargetSpec]; 2] = match self {
            Resource::Trunk(trunk) => [&trunk.delivery.targets, &trunk.delivery.failover],
            Resource::Number(number) => [&number.delivery, &[]],
            _ => [&[], &[]],
        };
        lists.into_iter().flatten()
    }

    /// Records who has set each SIP target of a resource that replaces `old`.
    ///
    /// A tenant's target stays the tenant's when the provider sends it again. One of the provider's that a tenant has removed
    /// is remembered until the provider changes the targets, so that the tenant can go back to it.
    pub fn record_authors(&mut self, old: Option<&Resource>, is_by_tenant: bool) {
        let targets = self.sip_targets();
        let has_moved = match (old, &*self) {
            (Some(Resource::Number(old)), Resource::Number(new)) => old.trunk != new.trunk,
            (Some(Resource::Trunk(old)), Resource::Trunk(new)) => old.tenant != new.tenant,
            _ => false,
        };
        let providers = match old {
            Some(old) if is_by_tenant || (old.sip_targets() == targets && !has_moved) => {
                old.provider_targets()
            }
            Some(old) => &targets - &old.tenant_targets(),
            None => targets.clone(),
        };
        let stored = (providers != targets).then(|| providers.into_iter().collect());
        match self {
            Resource::Trunk(trunk) => trunk.provider_targets = stored,
            Resource::Number(number) => number.provider_targets = stored,
            _ => {}
        }
    }

    pub(crate) fn provider_targets(&self) -> BTreeSet<SipTarget> {
        let stored = match self {
            Resource::Trunk(trunk) => trunk.provider_targets.as_deref(),
            Resource::Number(number) => number.provider_targets.as_deref(),
            _ => None,
        };
        stored.map_or_else(|| self.sip_targets(), |it| it.iter().cloned().collect())
    }

    pub(crate) fn tenant_targets(&self) -> BTreeSet<SipTarget> {
        &self.sip_targets() - &self.provider_targets()
    }

    fn sip_targets(&self) -> BTreeSet<SipTarget> {
        self.delivery_entries().filter_map(TargetSpec::sip_target).collect()
    }
}
