//! The routes, gateways and tariffs that may make routing ambiguous, so that a change is checked without reading all others.

use imbl::OrdSet;

use crate::model::resource::Resource;
use crate::model::resources::Resources;
use crate::value::kind::Kind;
use crate::value::name::Name;

/// The routes, gateways and tariffs that have changed since the last check, or that were stored with a conflict.
#[derive(Debug, Clone, Default)]
pub(crate) struct RoutingChanges {
    /// Whether a gateway, route or tariff has changed since the last check.
    is_changed: bool,
    routes: OrdSet<Name>,
    /// Only those of a tenant, since any route may name the others.
    gateways: OrdSet<Name>,
    /// The tariffs that are new or have a new gateway. All other tariffs of gateways are in one currency.
    tariffs: OrdSet<Name>,
}

impl RoutingChanges {
    pub(super) fn add(&mut self, resource: &Resource) {
        match resource {
            Resource::Route(route) => {
                self.routes.insert(route.name.clone());
            }
            Resource::Gateway(gateway) => {
                if gateway.tenant.is_some() {
                    self.gateways.insert(gateway.name.clone());
                }
                self.tariffs.extend(gateway.tariff.clone());
            }
            Resource::Tariff(tariff) => {
                self.tariffs.insert(tariff.name.clone());
            }
            _ => return,
        }
        self.is_changed = true;
    }

    pub(crate) fn note_change(&mut self, kind: Kind) {
        self.is_changed |= matches!(kind, Kind::Gateway | Kind::Route | Kind::Tariff);
    }

    pub(crate) const fn set_changed(&mut self, is_changed: bool) {
        self.is_changed = is_changed;
    }

    /// Whether routing has changed and has a conflict, also an older one.
    pub(crate) fn has_conflict(&self, resources: &Resources) -> bool {
        if !self.is_changed {
            return false;
        }
        let conflicts = self.conflicts(resources);
        !conflicts.routes.is_empty()
            || !conflicts.gateways.is_empty()
            || !conflicts.tariffs.is_empty()
    }

    /// Those of the changes that have a conflict.
    pub(crate) fn conflicts(&self, resources: &Resources) -> RoutingChanges {
        let is_foreign = |route: &Name, gateway: &Name| match (
            resources.routes.get(route),
            resources.gateways.get(gateway),
        ) {
            (Some(route), Some(gateway)) => {
                gateway.tenant.is_some() && gateway.tenant != route.tenant
            }
            _ => false,
        };
        let routes = self
            .routes
            .iter()
            .filter_map(|name| resources.routes.get(name))
            .filter(|route| {
                route
                    .gateways
                    .iter()
                    .any(|gateway| is_foreign(&route.name, gateway))
                    || resources.index.carriers.shares_prefix(route)
            });
        let gateways = self.gateways.iter().filter(|gateway| {
            let naming = resources
                .mentions(Kind::Gateway, gateway)
                .filter(|by| by.kind == Kind::Route);
            let mut routes = naming.filter_map(|by| resources.routes.get(by.name.as_str()));
            routes.any(|route| is_foreign(&route.name, gateway))
        });
        RoutingChanges {
            is_changed: false,
            routes: routes.map(|route| route.name.clone()).collect(),
            gateways: gateways.cloned().collect(),
            tariffs: if self.has_two_currencies(resources) {
                self.tariffs.clone()
            } else {
                OrdSet::new()
            },
        }
    }

    /// Compares the changed tariffs of gateways with each other and with one that is unchanged.
    fn has_two_currencies(&self, resources: &Resources) -> bool {
        let in_use = resources.index.carriers.tariffs();
        let currency = |name: &Name| resources.tariffs.get(name).map(|tariff| &tariff.currency);
        let unchanged = in_use
            .keys()
            .filter(|name| !self.tariffs.contains(*name))
            .find_map(currency);
        let changed = self
            .tariffs
            .iter()
            .filter(|name| in_use.contains_key(*name))
            .filter_map(currency);
        let mut currencies = unchanged.into_iter().chain(changed);
        currencies
            .next()
            .is_some_and(|first| currencies.any(|other| other != first))
    }
}
