//! The routes and gateways of each prefix. The tables follow each change of a gateway or route.

use std::sync::Arc;

use imbl::{OrdMap, OrdSet};
use smallvec::SmallVec;
use smol_str::SmolStr;

use crate::model::resource::{Gateway, Tariff};
use crate::model::route::Route;
use crate::value::name::Name;

/// Look-up tables over one snapshot of the resources. Clones share their memory.
#[derive(Debug, Clone, Default)]
pub(crate) struct Carriers {
    /// Shared by all tenants.
    pub(crate) shared: PstnRoutes,
    /// For tenants with their own gateways or routes.
    pub(crate) own: OrdMap<Name, PstnRoutes>,
    /// The number of gateways that have each tariff.
    tariffs: OrdMap<Name, usize>,
    /// The tariffs whose prices depend on the caller ID.
    caller_tariffs: OrdSet<Name>,
    /// The number of routes and gateways that look up ported numbers.
    lookups: usize,
}

/// The gateways and routes to the PSTN, of one tenant or shared.
#[derive(Debug, Clone, Default)]
pub(crate) struct PstnRoutes {
    /// The routes of a prefix: those with a schedule first, then by name.
    pub(crate) routes: PrefixTable<Route>,
    /// The gateways of a prefix, by name.
    pub(crate) gateways: PrefixTable<Gateway>,
}

impl Carriers {
    pub(crate) fn add_route(&mut self, route: &Arc<Route>) {
        self.lookups += usize::from(route.portability.is_on());
        let routes = &mut self.routes_mut(route.tenant.as_ref()).routes;
        for prefix in route.table_prefixes() {
            routes.insert(prefix, route, |route| {
                (!route.is_scheduled(), route.name.clone())
            });
        }
    }

    pub(crate) fn remove_route(&mut self, route: &Route) {
        self.lookups -= usize::from(route.portability.is_on());
        let routes = &mut self.routes_mut(route.tenant.as_ref()).routes;
        for prefix in route.table_prefixes() {
            routes.remove(prefix, |other| other.name == route.name);
        }
        self.drop_if_empty(route.tenant.as_ref());
    }

    pub(crate) fn add_gateway(&mut self, gateway: &Arc<Gateway>) {
        self.lookups += usize::from(gateway.portability.is_on());
        if let Some(tariff) = &gateway.tariff {
            *self.tariffs.entry(tariff.clone()).or_default() += 1;
        }
        let gateways = &mut self.routes_mut(gateway.tenant.as_ref()).gateways;
        for prefix in prefixes_of(gateway) {
            gateways.insert(prefix, gateway, |gateway| gateway.name.clone());
        }
    }

    pub(crate) fn remove_gateway(&mut self, gateway: &Gateway) {
        self.lookups -= usize::from(gateway.portability.is_on());
        if let Some(tariff) = &gateway.tariff
            && let Some(count @ 2..) = self.tariffs.remove(tariff)
        {
            self.tariffs.insert(tariff.clone(), count - 1);
        }
        let gateways = &mut self.routes_mut(gateway.tenant.as_ref()).gateways;
        for prefix in prefixes_of(gateway) {
            gateways.remove(prefix, |other| other.name == gateway.name);
        }
        self.drop_if_empty(gateway.tenant.as_ref());
    }

    /// The tariffs of gateways, each with the number of its gateways.
    pub(crate) const fn tariffs(&self) -> &OrdMap<Name, usize> {
        &self.tariffs
    }

    /// Notes a tariff that is new or has more rates.
    pub(crate) fn add_tariff(&mut self, tariff: &Tariff) {
        if tariff.rates.depend_on_caller() {
            self.caller_tariffs.insert(tariff.name.clone());
        }
    }

    pub(crate) fn remove_tariff(&mut self, tariff: &Tariff) {
        self.caller_tariffs.remove(&tariff.name);
    }

    /// Whether another route has one of this route's prefixes for the same calls.
    pub(crate) fn shares_prefix(&self, route: &Route) -> bool {
        let pstn = match &route.tenant {
            Some(tenant) => self.own.get(tenant),
            None => Some(&self.shared),
        };
        let mut others = route
            .table_prefixes()
            .filter_map(|prefix| pstn?.routes.table.get(prefix))
            .flatten();
        others.any(|other| other.name != route.name && other.scope() == route.scope())
    }

    pub(crate) const fn looks_up_numbers(&self) -> bool {
        self.lookups > 0
    }

    pub(crate) fn prices_depend_on_caller(&self) -> bool {
        !self.caller_tariffs.is_empty()
    }

    /// The tables of a tenant, or the shared ones.
    fn routes_mut(&mut self, tenant: Option<&Name>) -> &mut PstnRoutes {
        match tenant {
            Some(tenant) => self.own.entry(tenant.clone()).or_default(),
            None => &mut self.shared,
        }
    }

    fn drop_if_empty(&mut self, tenant: Option<&Name>) {
        let is_empty =
            |own: &PstnRoutes| own.routes.table.is_empty() && own.gateways.table.is_empty();
        if let Some(tenant) = tenant
            && self.own.get(tenant).is_some_and(is_empty)
        {
            self.own.remove(tenant);
        }
    }
}

/// A gateway without prefixes has the empty one, which matches all numbers.
fn prefixes_of(gateway: &Gateway) -> impl Iterator<Item = &str> {
    gateway
        .prefixes
        .iter()
        .map(String::as_str)
        .chain(gateway.prefixes.is_empty().then_some(""))
}

/// Sorted lists of resources, indexed by number prefix.
#[derive(Debug, Clone)]
pub(crate) struct PrefixTable<T> {
    pub(crate) table: OrdMap<SmolStr, SmallVec<[Arc<T>; 1]>>,
    /// No prefix is longer.
    pub(crate) bytes_max: usize,
}

impl<T> Default for PrefixTable<T> {
    fn default() -> Self {
        PrefixTable {
            table: OrdMap::new(),
            bytes_max: 0,
        }
    }
}

impl<T> PrefixTable<T> {
    /// Adds a resource to the list of a prefix, at the place of its key. One with that key is not added again.
    fn insert<K: Ord>(&mut self, prefix: &str, resource: &Arc<T>, key: impl Fn(&T) -> K) {
        self.bytes_max = self.bytes_max.max(prefix.len());
        let list = self.table.entry(prefix.into()).or_default();
        if let Err(place) = list.binary_search_by_key(&key(resource), |listed| key(listed)) {
            list.insert(place, resource.clone());
        }
    }

    fn remove(&mut self, prefix: &str, is_removed: impl Fn(&T) -> bool) {
        let Some(list) = self.table.get_mut(prefix) else {
            return;
        };
        list.retain(|listed| !is_removed(listed));
        if list.is_empty() {
            self.table.remove(prefix);
        }
    }
}
