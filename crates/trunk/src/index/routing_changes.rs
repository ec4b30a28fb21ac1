//! The routes and gateways that may make routing ambiguous, so that a change is checked without reading all others.

use imbl::OrdSet;

use crate::name::Name;
use crate::resource::{Kind, Resource};
use crate::resources::Resources;

/// The routes and gateways that have changed since the last check, or that were stored with a conflict.
#[derive(Debug, Clone, Default)]
pub(crate) struct RoutingChanges {
    /// Whether a gateway, route or tariff has changed since the last check.
    is_changed: bool,
    routes: OrdSet<Name>,
    /// Only those of a tenant, since any route may name the others.
    gateways: OrdSet<Name>,
    /// Whether the currencies of the gateways' tariffs may differ.
    has_new_currency: bool,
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
                self.has_new_currency |= gateway.tariff.is_some();
            }
            Resource::Tariff(_) => self.has_new_currency = true,
            _ => return,
        }
        self.is_changed = true;
    }

    pub(crate) fn note_change(&mut self, kind: Kind) {
        self.is_changed |= matches!(kind, Kind::Gateway | Kind::Route | Kind::Tariff);
    }

    /// Whether routing has changed and has a conflict, also an older one.
    pub(crate) fn has_conflict(&self, resources: &Resources) -> bool {
        if !self.is_changed {
            return false;
        }
        let conflicts = self.conflicts(resources);
        !conflicts.routes.is_empty() || !conflicts.gateways.is_empty() || conflicts.has_new_currency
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
            has_new_currency: self.has_new_currency && resources.check_currencies().is_err(),
        }
    }
}
