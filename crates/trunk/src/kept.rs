//! The keys that keep their stored value when a file omits them.

use crate::declare::Declared;
use crate::resource::{
    Cnam, Emergency, Flow, Gateway, Kind, Number, Region, Resource, Stir, Tariff, Tenant, Trunk,
};
use crate::route::Route;
use crate::schedule::Schedule;
use crate::settings::Settings;

impl Kind {
    /// The settings that have an `older` value, and a tariff's rates, which imports write too.
    pub fn kept_keys(self) -> Vec<String> {
        match self {
            Kind::Region => Region::kept_keys(),
            Kind::Tenant => Tenant::kept_keys(),
            Kind::Gateway => [Gateway::kept_keys(), Settings::kept_keys()].concat(),
            Kind::Trunk => [Trunk::kept_keys(), Settings::kept_keys()].concat(),
            Kind::Number => Number::kept_keys(),
            Kind::Flow => Flow::kept_keys(),
            Kind::Tariff => [Tariff::kept_keys(), vec!["rates".to_owned()]].concat(),
            Kind::Emergency => Emergency::kept_keys(),
            Kind::Cnam => Cnam::kept_keys(),
            Kind::Stir => Stir::kept_keys(),
            Kind::Sink => Vec::new(),
            Kind::Route => Route::kept_keys(),
            Kind::Schedule => Schedule::kept_keys(),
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
            Resource::Number(number) => number.copy_key(key, source!(Number)),
            Resource::Flow(flow) => flow.copy_key(key, source!(Flow)),
            Resource::Tariff(tariff) => tariff.copy_key(key, source!(Tariff)),
            Resource::Emergency(emergency) => emergency.copy_key(key, source!(Emergency)),
            Resource::Cnam(cnam) => cnam.copy_key(key, source!(Cnam)),
            Resource::Stir(stir) => stir.copy_key(key, source!(Stir)),
            Resource::Sink(_) => {}
            Resource::Route(route) => route.copy_key(key, source!(Route)),
            Resource::Schedule(schedule) => schedule.copy_key(key, source!(Schedule)),
        }
    }
}
