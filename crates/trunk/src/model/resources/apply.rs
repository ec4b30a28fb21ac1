//! Applies and deletes resources, and keeps the indexes in step with the tables.

use std::sync::Arc;

use serde::{Deserialize, Serialize};

use super::error::MENTIONS_MAX;
use super::{ApplyError, DeleteError, ResourceRef, Resources};
use crate::model::index::Parties;
use crate::model::resource::{Kind, Rate, Resource};
use crate::value::name::Name;
use crate::value::words::words;

words! {
    /// The effect of an apply on a resource.
    Change {
        /// It is new.
        Created = "created",
        /// It was there, and differs.
        Changed = "changed",
        /// It was there, the same.
        Unchanged = "unchanged",
    }
}

/// The result of an apply for one resource.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Applied {
    /// Its kind.
    pub kind: Kind,
    /// Its name.
    pub name: String,
    /// The effect on it.
    pub change: Change,
}

impl Resources {
    /// Applies a set of resources atomically. Each replaces the stored resource of its name.
    pub fn apply(&mut self, set: Vec<Resource>) -> Result<Vec<Applied>, ApplyError> {
        let mut next = self.clone();
        let mut applied = Vec::with_capacity(set.len());
        for resource in set {
            let resource = next.keep_stored(resource)?;
            let kind = resource.kind();
            let name = resource.name().to_owned();
            let change = next.insert(resource);
            applied.push(Applied { kind, name, change });
        }
        next.check()?;
        if applied
            .iter()
            .any(|applied| applied.change != Change::Unchanged)
        {
            next.version += 1;
            next.settle();
            *self = next;
        }
        Ok(applied)
    }

    /// Puts one resource in place.
    pub fn put(&mut self, resource: Resource) -> Result<Change, ApplyError> {
        let applied = self.apply(vec![resource])?;
        Ok(applied
            .first()
            .map_or(Change::Unchanged, |applied| applied.change))
    }

    /// Removes a resource, unless others name it.
    pub fn delete(&mut self, kind: Kind, name: &str) -> Result<(), DeleteError> {
        self.remove_unless_named(kind, name)?;
        self.version += 1;
        self.settle();
        Ok(())
    }

    /// Removes numbers, all or none.
    pub fn delete_numbers(&mut self, numbers: &[Name]) -> Result<(), DeleteError> {
        let mut next = self.clone();
        for number in numbers {
            next.remove_unless_named(Kind::Number, number)?;
        }
        next.version += 1;
        next.settle();
        *self = next;
        Ok(())
    }

    /// The effect that applying `new` would have on the stored resource of its name.
    pub fn change_by(&self, new: &Resource) -> Change {
        match self.get(new.kind(), new.name()) {
            None => Change::Created,
            Some(old) if self.keep_stored(new.clone()).is_ok_and(|new| new == old) => {
                Change::Unchanged
            }
            Some(_) => Change::Changed,
        }
    }

    /// Puts a resource into its table and the indexes. Its references are left to [`Resources::check`].
    pub(crate) fn insert(&mut self, mut resource: Resource) -> Change {
        let old = self.get(resource.kind(), resource.name());
        match &old {
            Some(old) if *old == resource => return Change::Unchanged,
            Some(old) => self.index.remove(
                old,
                Parties {
                    trunks: &self.trunks,
                    gateways: &self.gateways,
                    routes: &self.routes,
                },
            ),
            None => {}
        }
        if let Resource::Number(number) = &mut resource {
            number.rare.shrink();
            // The numbers of a trunk share one copy of its name.
            if let Some(trunk) = self.trunk_of(number) {
                number.trunk = Some(trunk.name.clone());
            }
        }
        self.store(resource.clone());
        self.index.add(
            &resource,
            Parties {
                trunks: &self.trunks,
                gateways: &self.gateways,
                routes: &self.routes,
            },
        );
        let mut flows = std::mem::take(&mut self.index.flows);
        flows.add(&resource, |kind, name| self.contains(kind, name));
        self.index.flows = flows;
        for reference in resource.references() {
            if !self.contains(reference.kind, &reference.name) {
                self.index.links.note_unresolved(reference);
            }
        }
        if old.is_some() {
            Change::Changed
        } else {
            Change::Created
        }
    }

    pub(crate) fn add_rates(&mut self, tariff: &Name, rates: Vec<Rate>) {
        if let Some(tariff) = self.tariffs.get_mut(tariff) {
            Arc::make_mut(tariff).rates.extend(rates);
            self.index.carriers.add_tariff(tariff);
            self.index.routing_changes.note_change(Kind::Tariff);
        }
    }

    pub(crate) fn add_history(&mut self, tariff: &Name, page: &crate::RateHistory) {
        if let Some(tariff) = self.tariffs.get_mut(tariff) {
            Arc::make_mut(tariff)
                .imports
                .get_or_insert_default()
                .history
                .add_page(page);
        }
    }

    /// Gives a resource what its file can't state: stored passwords, and what imports have stored with a tariff.
    pub(crate) fn keep_stored(&self, mut resource: Resource) -> Result<Resource, ApplyError> {
        if let Resource::Tariff(tariff) = &mut resource
            && tariff.imports.is_none()
            && let Some(stored) = self.tariffs.get(&tariff.name)
        {
            tariff.imports.clone_from(&stored.imports);
        }
        self.keep_stored_passwords(resource)
    }

    pub(crate) fn remove_unless_named(
        &mut self,
        kind: Kind,
        name: &str,
    ) -> Result<(), DeleteError> {
        let old = self.get(kind, name).ok_or_else(|| DeleteError::Unknown {
            kind,
            name: name.to_owned(),
        })?;
        let by: Vec<ResourceRef> = self
            .mentions(kind, &old.key())
            .take(MENTIONS_MAX + 1)
            .collect();
        if !by.is_empty() {
            return Err(DeleteError::Named {
                kind,
                name: name.to_owned(),
                by,
            });
        }
        self.index.remove(
            &old,
            Parties {
                trunks: &self.trunks,
                gateways: &self.gateways,
                routes: &self.routes,
            },
        );
        self.remove(kind, name);
        Ok(())
    }

    /// Ends a change: calls can be routed by the resources again.
    pub(crate) fn settle(&mut self) {
        self.index.clear_pending();
        self.index.routing_changes = self.index.routing_changes.conflicts(self);
    }

    fn store(&mut self, resource: Resource) {
        match resource {
            Resource::Region(region) => {
                self.regions.insert(region.name.clone(), Arc::new(region));
            }
            Resource::Tenant(tenant) => {
                self.tenants.insert(tenant.name.clone(), Arc::new(tenant));
            }
            Resource::Gateway(gateway) => {
                self.gateways
                    .insert(gateway.name.clone(), Arc::from(gateway));
            }
            Resource::Trunk(trunk) => {
                self.trunks.insert(trunk.name.clone(), Arc::from(trunk));
            }
            Resource::Number(number) => {
                self.numbers.insert(number.e164.clone(), Arc::new(number));
            }
            Resource::Flow(flow) => {
                self.flows.insert(flow.name.clone(), Arc::new(flow));
            }
            Resource::Tariff(tariff) => {
                self.tariffs.insert(tariff.name.clone(), Arc::new(tariff));
            }
            Resource::Emergency(emergency) => self.emergency = Some(Arc::new(emergency)),
            Resource::Cnam(cnam) => self.cnam = Some(Arc::new(cnam)),
            Resource::Stir(stir) => self.stir = Some(Arc::new(stir)),
            Resource::Sink(sink) => {
                self.sinks.insert(sink.name.clone(), Arc::from(sink));
            }
            Resource::Route(route) => {
                self.routes.insert(route.name.clone(), Arc::new(route));
            }
            Resource::Schedule(schedule) => {
                self.schedules
                    .insert(schedule.name.clone(), Arc::from(schedule));
            }
        }
    }

    fn remove(&mut self, kind: Kind, name: &str) {
        match kind {
            Kind::Region => {
                self.regions.remove(name);
            }
            Kind::Tenant => {
                self.tenants.remove(name);
                self.blocklists.remove_tenant(name);
            }
            Kind::Gateway => {
                self.gateways.remove(name);
            }
            Kind::Trunk => {
                self.trunks.remove(name);
            }
            Kind::Number => {
                self.numbers.remove(name);
            }
            Kind::Flow => {
                self.flows.remove(name);
            }
            Kind::Tariff => {
                self.tariffs.remove(name);
            }
            Kind::Emergency => self.emergency = None,
            Kind::Cnam => self.cnam = None,
            Kind::Stir => self.stir = None,
            Kind::Sink => {
                self.sinks.remove(name);
            }
            Kind::Route => {
                self.routes.remove(name);
            }
            Kind::Schedule => {
                self.schedules.remove(name);
            }
        }
    }
}
