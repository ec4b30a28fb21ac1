//! A tenant's spending cap is one amount, so its trunks need tariffs in one currency.

use std::collections::{BTreeMap, BTreeSet};

use trunk::{Kind, Name, Resource, Resources, Tariff, Tenant, Trunk};

use crate::problem::Problem;

/// Refuses a set that gives a tenant with a cap a second currency. Returns a warning for each that had two before.
pub(crate) fn check(set: &[Resource], all: &Resources) -> Result<Vec<String>, Problem> {
    let Mixed { known, new } = find(set, all);
    if new.is_empty() {
        Ok(known)
    } else {
        Err(Problem::invalid_file(new))
    }
}

/// A warning for each tenant with a cap that has two currencies after a set.
pub(crate) fn warnings(set: &[Resource], all: &Resources) -> Vec<String> {
    let Mixed { known, new } = find(set, all);
    [new, known].concat()
}

/// A line for each such tenant, by whether it had these currencies before.
#[derive(Default)]
struct Mixed {
    known: Vec<String>,
    new: Vec<String>,
}

fn find(set: &[Resource], all: &Resources) -> Mixed {
    let before = View::new(&[], all);
    let after = View::new(set, all);
    let mut mixed = Mixed::default();
    for tenant in after.touched_tenants() {
        let currencies = after.capped_currencies(&tenant);
        if currencies.len() < 2 {
            continue;
        }
        let is_known = currencies.is_subset(&before.capped_currencies(&tenant));
        let line = format!(
            "tenant {tenant}: it has a spending cap, and trunks with tariffs in {}. A cap can't count two currencies: \
             give these trunks tariffs in one currency, or make a tenant for each",
            currencies.into_iter().collect::<Vec<_>>().join(" and ")
        );
        if is_known {
            mixed.known.push(line);
        } else {
            mixed.new.push(line);
        }
    }
    mixed
}

/// The resources as they are after a set is applied.
struct View<'a> {
    all: &'a Resources,
    tenants: BTreeMap<&'a Name, &'a Tenant>,
    tariffs: BTreeMap<&'a Name, &'a Tariff>,
    trunks: BTreeSet<&'a Name>,
    trunks_by_tenant: BTreeMap<&'a Name, Vec<&'a Trunk>>,
}

impl<'a> View<'a> {
    fn new(set: &'a [Resource], all: &'a Resources) -> View<'a> {
        let mut view = View {
            all,
            tenants: BTreeMap::new(),
            tariffs: BTreeMap::new(),
            trunks: BTreeSet::new(),
            trunks_by_tenant: BTreeMap::new(),
        };
        for resource in set {
            match resource {
                Resource::Tenant(tenant) => {
                    view.tenants.insert(&tenant.name, tenant);
                }
                Resource::Tariff(tariff) => {
                    view.tariffs.insert(&tariff.name, tariff);
                }
                Resource::Trunk(trunk) => {
                    view.trunks.insert(&trunk.name);
                    if let Some(tenant) = &trunk.tenant {
                        view.trunks_by_tenant.entry(tenant).or_default().push(trunk);
                    }
                }
                _ => {}
            }
        }
        view
    }

    /// The tenants whose cap or currencies the set may change.
    fn touched_tenants(&self) -> BTreeSet<Name> {
        let mut tenants: BTreeSet<Name> = self
            .tenants
            .keys()
            .chain(self.trunks_by_tenant.keys())
            .map(|name| (*name).clone())
            .collect();
        for (name, tariff) in &self.tariffs {
            if self
                .all
                .tariffs
                .get(*name)
                .is_some_and(|old| old.currency != tariff.currency)
            {
                tenants.extend(
                    self.stored_trunks(Kind::Tariff, name)
                        .filter_map(|trunk| trunk.tenant.clone()),
                );
            }
        }
        tenants
    }

    /// The currencies of a tenant's trunks; none if it has no cap.
    fn capped_currencies(&self, name: &Name) -> BTreeSet<&'a str> {
        let tenant = self
            .tenants
            .get(name)
            .copied()
            .or_else(|| Some(&**self.all.tenants.get(name)?));
        if tenant.is_none_or(|tenant| tenant.cap_per_hour.or(tenant.cap_per_day).is_none()) {
            return BTreeSet::new();
        }
        let kept = self
            .stored_trunks(Kind::Tenant, name)
            .filter(|trunk| !self.trunks.contains(&trunk.name));
        let new = self
            .trunks_by_tenant
            .get(name)
            .into_iter()
            .flatten()
            .copied();
        let currency = |trunk: &Trunk| {
            let name = trunk.tariff.as_ref()?;
            let tariff = self
                .tariffs
                .get(name)
                .copied()
                .or_else(|| Some(&**self.all.tariffs.get(name)?))?;
            Some(tariff.currency.as_str())
        };
        kept.chain(new)
            .filter_map(currency)
            .filter(|currency| !currency.is_empty())
            .collect()
    }

    /// The stored trunks that name a resource.
    fn stored_trunks(&self, kind: Kind, name: &Name) -> impl Iterator<Item = &'a Trunk> + use<'a> {
        let naming = self
            .all
            .mentions(kind, name)
            .filter(|by| by.kind == Kind::Trunk);
        let trunks: Vec<&Trunk> = naming
            .filter_map(|by| Some(&**self.all.trunks.get(by.name.as_str())?))
            .collect();
        trunks.into_iter()
    }
}
