//! The keys that keep their stored value when a file omits them.
//! A trunk, number or flow also keeps who has set each of its addresses.

use std::collections::BTreeSet;

use crate::declare::Declared;
use crate::model::group::{Group, Member};
use crate::model::resource::{
    Cnam, Emergency, Flow, Gateway, Number, Region, Resource, Stir, Tariff, Tenant, Trunk,
};
use crate::model::resources::{ResourceRef, Resources};
use crate::model::route::Route;
use crate::schedule::Schedule;
use crate::settings::Settings;
use crate::value::kind::Kind;
use crate::value::target::{SipTarget, TargetSpec};

impl Kind {
    /// The settings that have an `older` value, a tariff's rates, which imports write too, and a number's
    /// forward, which its customer sets.
    pub fn kept_keys(self) -> Vec<String> {
        match self {
            Kind::Region => Region::kept_keys(),
            Kind::Tenant => Tenant::kept_keys(),
            Kind::Gateway => [Gateway::kept_keys(), Settings::kept_keys()].concat(),
            Kind::Trunk => [Trunk::kept_keys(), Settings::kept_keys()].concat(),
            Kind::Number => [Number::kept_keys(), vec!["forward".to_owned()]].concat(),
            Kind::Flow => Flow::kept_keys(),
            Kind::Tariff => [Tariff::kept_keys(), vec!["rates".to_owned()]].concat(),
            Kind::Emergency => Emergency::kept_keys(),
            Kind::Cnam => Cnam::kept_keys(),
            Kind::Stir => Stir::kept_keys(),
            Kind::Sink => Vec::new(),
            Kind::Route => Route::kept_keys(),
            Kind::Schedule => Schedule::kept_keys(),
            Kind::Group => Group::kept_keys(),
            Kind::Member => Member::kept_keys(),
        }
    }
}

impl Resource {
    /// Gives a key the value that it has in `stored`, or else that of a new resource in a cluster at this `apply_version`.
    pub fn keep(&mut self, key: &str, stored: Option<&Resource>, version: u32) {
        macro_rules! source {
            ($kind:ident) => {
                &match stored {
                    Some(Resource::$kind(stored)) => stored.clone(),
                    _ => Declared::of_version(version),
                }
            };
        }
        match self {
            Resource::Region(region) => region.copy_key(key, source!(Region)),
            Resource::Tenant(tenant) => tenant.copy_key(key, source!(Tenant)),
            Resource::Gateway(gateway) => {
                let source = source!(Gateway);
                gateway.copy_key(key, source);
                gateway.settings.copy_key(key, &source.settings);
            }
            Resource::Trunk(trunk) => {
                let source = source!(Trunk);
                trunk.copy_key(key, source);
                trunk.settings.copy_key(key, &source.settings);
            }
            // A number in stock has no customer whose forward it could keep.
            Resource::Number(number) if number.trunk.is_none() && key == "forward" => {}
            Resource::Number(number) => number.copy_key(key, source!(Number)),
            Resource::Flow(flow) => flow.copy_key(key, source!(Flow)),
            Resource::Tariff(tariff) => tariff.copy_key(key, source!(Tariff)),
            Resource::Emergency(emergency) => emergency.copy_key(key, source!(Emergency)),
            Resource::Cnam(cnam) => cnam.copy_key(key, source!(Cnam)),
            Resource::Stir(stir) => stir.copy_key(key, source!(Stir)),
            Resource::Sink(_) => {}
            Resource::Route(route) => route.copy_key(key, source!(Route)),
            Resource::Schedule(schedule) => schedule.copy_key(key, source!(Schedule)),
            Resource::Group(group) => group.copy_key(key, source!(Group)),
            Resource::Member(member) => member.copy_key(key, source!(Member)),
        }
        self.shrink();
    }

    /// The entries of a trunk's or number's delivery lists, or a member's target.
    pub fn delivery_entries(&self) -> impl Iterator<Item = &TargetSpec> {
        let lists: [&[TargetSpec]; 2] = match self {
            Resource::Trunk(trunk) => [&trunk.delivery.targets, &trunk.delivery.failover],
            Resource::Number(number) => [&number.forward, &number.delivery],
            Resource::Member(member) => [std::slice::from_ref(&member.target), &[]],
            _ => [&[], &[]],
        };
        lists.into_iter().flatten()
    }

    /// Records who has set each SIP target of a resource that replaces `old`.
    ///
    /// A tenant's target stays the tenant's when the provider sends it again. One of the provider's that a tenant has removed
    /// is remembered until the provider changes the targets, so that the tenant can go back to it.
    pub fn record_authors(&mut self, old: Option<&Resource>, is_by_tenant: bool) {
        if let Resource::Flow(flow) = self {
            let old = match old {
                Some(Resource::Flow(old)) => Some(old),
                _ => None,
            };
            return flow.record_authors(old, is_by_tenant);
        }
        let targets = self.sip_targets();
        let has_moved = match (old, &*self) {
            (Some(Resource::Number(old)), Resource::Number(new)) => old.trunk != new.trunk,
            (Some(Resource::Trunk(old)), Resource::Trunk(new)) => old.tenant != new.tenant,
            _ => false,
        };
        let providers = match old {
            // The provider has not chosen that address for the member's new trunk.
            Some(Resource::Member(old))
                if is_by_tenant
                    && matches!(&*self, Resource::Member(new) if new.trunk != old.trunk) =>
            {
                BTreeSet::new()
            }
            None if is_by_tenant => BTreeSet::new(),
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
            Resource::Member(member) => member.provider_targets = stored,
            _ => {}
        }
        self.shrink();
    }

    /// Records the provider's flows and schedules that a tenant has taken out of a trunk or number that replaces `old`.
    /// They are remembered until the provider changes the targets, so that the tenant can go back to them.
    pub fn record_removed(&mut self, old: &Resource, is_by_tenant: bool, all: &Resources) {
        let removed: Box<[ResourceRef]> = if is_by_tenant {
            let mut before = old.providers_names(all);
            before.extend(old.removed_by_tenant().iter().cloned());
            before
                .difference(&self.providers_names(all))
                .cloned()
                .collect()
        } else if !old.removed_by_tenant().is_empty() && self.entry_texts() == old.entry_texts() {
            old.removed_by_tenant().into()
        } else {
            Box::default()
        };
        match self {
            Resource::Trunk(trunk) => trunk.removed_by_tenant = removed,
            Resource::Number(number) => number.removed_by_tenant = removed,
            _ => {}
        }
        self.shrink();
    }

    /// Records the `number:` targets that the tenant has set in a trunk or number that replaces `old`. They stay the
    /// tenant's when the provider sends them again. The first record takes all, because the tenant may have set them
    /// under an earlier release.
    pub fn record_tenant_numbers(&mut self, old: &Resource, is_by_tenant: bool) {
        let is_edit = is_by_tenant && self.entry_texts() != old.entry_texts();
        if !is_edit && old.tenant_numbers().is_none() {
            return;
        }
        let recorded = old.tenant_numbers();
        let known = old.number_targets();
        let numbers: Box<[String]> = self
            .number_targets()
            .into_iter()
            .filter(|number| {
                recorded.is_none_or(|own| own.contains(number))
                    || (is_edit && !known.contains(number))
            })
            .collect();
        match self {
            Resource::Trunk(trunk) => trunk.tenant_numbers = Some(numbers),
            Resource::Number(number) => number.tenant_numbers = Some(numbers),
            _ => {}
        }
    }

    /// The keys whose values its tenant has set.
    pub fn tenant_keys(&self) -> &[String] {
        match self {
            Resource::Trunk(trunk) => &trunk.tenant_keys,
            Resource::Gateway(gateway) => &gateway.tenant_keys,
            Resource::Number(number) => &number.tenant_keys,
            Resource::Flow(flow) => &flow.tenant_keys,
            Resource::Schedule(schedule) => &schedule.tenant_keys,
            Resource::Group(group) => &group.tenant_keys,
            Resource::Member(member) => &member.tenant_keys,
            _ => &[],
        }
    }

    /// Records the keys whose values its tenant has set.
    pub fn set_tenant_keys(&mut self, keys: Box<[String]>) {
        match self {
            Resource::Trunk(trunk) => trunk.tenant_keys = keys,
            Resource::Gateway(gateway) => gateway.tenant_keys = keys,
            Resource::Number(number) => number.tenant_keys = keys,
            Resource::Flow(flow) => flow.tenant_keys = keys,
            Resource::Schedule(schedule) => schedule.tenant_keys = keys,
            Resource::Group(group) => group.tenant_keys = keys,
            Resource::Member(member) => member.tenant_keys = keys,
            _ => {}
        }
        self.shrink();
    }

    pub(crate) fn tenant_numbers(&self) -> Option<&[String]> {
        match self {
            Resource::Trunk(trunk) => trunk.tenant_numbers.as_deref(),
            Resource::Number(number) => number.tenant_numbers.as_deref(),
            _ => None,
        }
    }

    fn number_targets(&self) -> BTreeSet<String> {
        self.delivery_entries()
            .filter_map(|target| match target.plain() {
                TargetSpec::Number(number) => Some(number.clone()),
                _ => None,
            })
            .collect()
    }

    /// The provider's flows and schedules that its tenant may put back into its targets.
    pub fn removed_by_tenant(&self) -> &[ResourceRef] {
        match self {
            Resource::Trunk(trunk) => &trunk.removed_by_tenant,
            Resource::Number(number) => &number.removed_by_tenant,
            _ => &[],
        }
    }

    /// The flows and schedules without an owner that its targets name.
    fn providers_names(&self, all: &Resources) -> BTreeSet<ResourceRef> {
        let owners = crate::Owners::after(all, &[]);
        let names = self.delivery_entries().flat_map(TargetSpec::names);
        let names = names
            .filter(|(kind, name)| *kind != Kind::Trunk && owners.of_named(*kind, name).is_none());
        names
            .map(|(kind, name)| ResourceRef {
                kind,
                name: name.to_string(),
            })
            .collect()
    }

    fn entry_texts(&self) -> Vec<String> {
        self.delivery_entries().map(ToString::to_string).collect()
    }

    pub(crate) fn provider_targets(&self) -> BTreeSet<SipTarget> {
        let stored = match self {
            Resource::Trunk(trunk) => trunk.provider_targets.as_deref(),
            Resource::Number(number) => number.provider_targets.as_deref(),
            Resource::Member(member) => member.provider_targets.as_deref(),
            _ => None,
        };
        match stored {
            Some(targets) => targets.iter().cloned().collect(),
            None => self.sip_targets(),
        }
    }

    pub(crate) fn tenant_targets(&self) -> BTreeSet<SipTarget> {
        &self.sip_targets() - &self.provider_targets()
    }

    fn sip_targets(&self) -> BTreeSet<SipTarget> {
        self.delivery_entries()
            .filter_map(TargetSpec::sip_target)
            .collect()
    }
}
