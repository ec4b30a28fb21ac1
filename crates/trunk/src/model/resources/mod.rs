//! All resources of the cluster, as one snapshot.

mod error;

use std::collections::BTreeSet;
use std::ops::Bound;
use std::sync::Arc;

use machine::WallTime;
use serde::{Deserialize, Serialize};

use self::error::MENTIONS_MAX;
pub use self::error::{ApplyError, DeleteError};
use crate::billing::rating::pricing::Pricing;
use crate::model::blocklists::Blocklists;
use crate::model::former_tenants::FormerTenants;
use crate::model::group::{Group, Member};
use crate::model::index::{Hosts, Index, Parties, Sources, TrunkTargets};
use crate::model::reject::Reject;
use crate::model::resource::{
    Cnam, Emergency, Flow, Gateway, Number, Rate, Region, Resource, Stir, Tariff, Tenant, Trunk,
};
use crate::model::route::Route;
use crate::model::sink::Sink;
use crate::model::suspension::Suspensions;
use crate::schedule::{Opening, Schedule};
use crate::value::kind::Kind;
use crate::value::name::Name;
use crate::value::party::{Scope, Side};
use crate::value::table::Table;
use crate::value::target::SipTarget;
use crate::value::tenant_id::TenantId;
use crate::value::words::words;

/// Everything that operators have put into the cluster. A clone costs the same however much that is.
#[derive(Debug, Clone, Default)]
pub struct Resources {
    /// Rises by one with each change.
    pub version: u64,
    /// Customers.
    pub tenants: Table<Tenant>,
    /// Customers' trunks.
    pub trunks: Table<Trunk>,
    /// Carriers.
    pub gateways: Table<Gateway>,
    /// Numbers, by E.164.
    pub numbers: Table<Number>,
    /// Flows.
    pub flows: Table<Flow>,
    /// Tariffs.
    pub tariffs: Table<Tariff>,
    /// Regions.
    pub regions: Table<Region>,
    /// Emergency numbers.
    pub emergency: Option<Arc<Emergency>>,
    /// Name look-up.
    pub cnam: Option<Arc<Cnam>>,
    /// Signing.
    pub stir: Option<Arc<Stir>>,
    /// CDR destinations.
    pub sinks: Table<Sink>,
    /// Which gateways some numbers leave through.
    pub routes: Table<Route>,
    /// Blocked callers and destinations. Their changes leave `version` as it is.
    pub blocklists: Blocklists,
    /// Opening hours.
    pub schedules: Table<Schedule>,
    /// Groups of PBXs or agents.
    pub groups: Table<Group>,
    /// PBXs and agents.
    pub members: Table<Member>,
    /// What is kept of deleted tenants. Its changes leave `version` as it is.
    pub former_tenants: FormerTenants,
    /// Look-up tables made from all of the above; never stored.
    pub(crate) index: Index,
}

/// Two snapshots are equal if what is stored is.
impl PartialEq for Resources {
    fn eq(&self, other: &Resources) -> bool {
        self.version == other.version
            && self.same_content(other)
            && self.former_tenants == other.former_tenants
    }
}

/// A resource that refers to another.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct ResourceRef {
    /// Its kind.
    pub kind: Kind,
    /// Its name.
    pub name: String,
}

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
    /// Whether tenants are held to their [shares](crate::Share). The only tenant of a cluster may use all of a pool.
    pub fn has_shares(&self) -> bool {
        self.tenants.len() > 1
    }

    /// A copy of one resource.
    pub fn get(&self, kind: Kind, name: &str) -> Option<Resource> {
        match kind {
            Kind::Region => self
                .regions
                .get(name)
                .map(|region| Resource::Region((**region).clone())),
            Kind::Tenant => self
                .tenants
                .get(name)
                .map(|tenant| Resource::Tenant(Box::new((**tenant).clone()))),
            Kind::Gateway => self
                .gateways
                .get(name)
                .map(|gateway| Resource::Gateway(Box::new((**gateway).clone()))),
            Kind::Trunk => self
                .trunks
                .get(name)
                .map(|trunk| Resource::Trunk(Box::new((**trunk).clone()))),
            Kind::Number => self
                .numbers
                .get(name)
                .map(|number| Resource::Number((**number).clone())),
            Kind::Flow => self
                .flows
                .get(name)
                .map(|flow| Resource::Flow((**flow).clone())),
            Kind::Tariff => self
                .tariffs
                .get(name)
                .map(|tariff| Resource::Tariff((**tariff).clone())),
            Kind::Emergency => self
                .emergency
                .as_ref()
                .map(|emergency| Resource::Emergency((**emergency).clone())),
            Kind::Cnam => self
                .cnam
                .as_ref()
                .map(|cnam| Resource::Cnam((**cnam).clone())),
            Kind::Stir => self
                .stir
                .as_ref()
                .map(|stir| Resource::Stir((**stir).clone())),
            Kind::Sink => self
                .sinks
                .get(name)
                .map(|sink| Resource::Sink(Box::new((**sink).clone()))),
            Kind::Route => self
                .routes
                .get(name)
                .map(|route| Resource::Route((**route).clone())),
            Kind::Schedule => self
                .schedules
                .get(name)
                .map(|schedule| Resource::Schedule(Box::new((**schedule).clone()))),
            Kind::Group => self
                .groups
                .get(name)
                .map(|group| Resource::Group((**group).clone())),
            Kind::Member => self
                .members
                .get(name)
                .map(|member| Resource::Member(Box::new((**member).clone()))),
        }
    }

    /// Every resource of a kind, by name.
    pub fn all(&self, kind: Kind) -> Vec<Resource> {
        self.page(kind, "", usize::MAX)
    }

    /// The resources of a kind that follow a name, copied lazily.
    pub fn each(
        self: Arc<Self>,
        kind: Kind,
        after: &str,
    ) -> impl Iterator<Item = Resource> + Send + use<> {
        let mut after = after.to_owned();
        let pages = std::iter::from_fn(move || {
            let page = self.page(kind, &after, PAGE);
            page.last()?.name().clone_into(&mut after);
            Some(page)
        });
        pages.flatten()
    }

    /// The number of resources of a kind.
    pub fn count(&self, kind: Kind) -> usize {
        match kind {
            Kind::Region => self.regions.len(),
            Kind::Tenant => self.tenants.len(),
            Kind::Gateway => self.gateways.len(),
            Kind::Trunk => self.trunks.len(),
            Kind::Number => self.numbers.len(),
            Kind::Flow => self.flows.len(),
            Kind::Tariff => self.tariffs.len(),
            Kind::Sink => self.sinks.len(),
            Kind::Route => self.routes.len(),
            Kind::Schedule => self.schedules.len(),
            Kind::Group => self.groups.len(),
            Kind::Member => self.members.len(),
            Kind::Emergency | Kind::Cnam | Kind::Stir => usize::from(self.contains(kind, "")),
        }
    }

    /// The trunk that owns a number; `None` for unassigned stock.
    pub fn trunk_of(&self, number: &Number) -> Option<&Arc<Trunk>> {
        self.trunks.get(number.trunk.as_ref()?)
    }

    /// The id of the tenant of this name, or of the next one that is given it.
    pub fn tenant_id(&self, name: &Name) -> TenantId {
        self.former_tenants.present_id(name)
    }

    /// The id of the tenant of this name, or else of the last one that had it.
    pub fn last_tenant_id(&self, name: &Name) -> TenantId {
        match self.former_tenants.deleted_id(name) {
            Some(deleted) if !self.tenants.contains_key(name) => deleted,
            _ => self.tenant_id(name),
        }
    }

    /// The id of a trunk's tenant.
    pub fn tenant_id_of_trunk(&self, trunk: &str) -> Option<TenantId> {
        Some(self.tenant_id(self.trunks.get(trunk)?.tenant.as_ref()?))
    }

    /// Whether the tenant with this id exists.
    pub fn has_tenant(&self, id: &TenantId) -> bool {
        self.tenants.contains_key(id.name()) && self.tenant_id(id.name()) == *id
    }

    /// The tenant that a client means by an id or a name. A name that no tenant has means the last one that had it.
    pub fn find_tenant(&self, text: &str) -> Option<TenantId> {
        let id = TenantId::parse(text)?;
        Some(if id.name().as_str() == text {
            self.last_tenant_id(id.name())
        } else {
            id
        })
    }

    /// A tenant that is not the first of its name, if there is one.
    pub fn later_tenant(&self) -> Option<TenantId> {
        let mut ids = self.former_tenants.names().map(|name| self.tenant_id(name));
        ids.find(|id| !id.is_first() && self.has_tenant(id))
    }

    /// The owner that a trunk's look-up key is derived from. `None` while its first tenant has it, if that is the first of
    /// its name.
    pub fn lookup_key_owner(&self, trunk: &Trunk) -> Option<String> {
        self.former_tenants.key_owner(
            &trunk.name,
            trunk.tenant.as_ref().map(|name| self.tenant_id(name)),
        )
    }

    /// Which trunks and tenants are suspended.
    pub fn suspensions(&self) -> Suspensions<'_> {
        Suspensions::of(self)
    }

    /// The tariff of this name, ready to price calls.
    pub fn pricing(&self, name: &str) -> Option<Pricing<'_>> {
        let tariff = self.tariffs.get(name)?;
        Some(Pricing::within(tariff, &self.tariffs, &self.schedules))
    }

    /// Whether a schedule is open (`is_during`) or closed. Neither holds for one that does not exist.
    pub(crate) fn schedule_holds(&self, schedule: &Name, is_during: bool, now: WallTime) -> bool {
        self.schedules
            .get(schedule)
            .is_some_and(|schedule| (schedule.at(now) == Opening::Open) == is_during)
    }

    /// The numbers of a trunk, in order.
    pub fn numbers_of(&self, trunk: &str) -> impl Iterator<Item = &Arc<Number>> {
        let names = self.index.links.numbers_of(trunk).into_iter().flatten();
        names.filter_map(|name| self.numbers.get(name))
    }

    /// The count of a trunk's numbers, with each number of its blocks.
    pub fn count_numbers_of(&self, trunk: &str) -> usize {
        let within = self.trunks.get(trunk).map_or(0, |trunk| {
            self.index.ranges.count_within(&self.numbers, &trunk.name)
        });
        let numbers = self.index.links.numbers_of(trunk);
        within + numbers.map_or(0, |numbers| numbers.len())
    }

    /// Whether any trunk or gateway has `trace = "disk"`.
    pub fn is_any_traced(&self) -> bool {
        self.index.is_any_traced()
    }

    /// The same resources, seen with these addresses of host names: a node's own view, for [`Resources::identify`]
    /// and [`Resources::admits`]. Plans never depend on it.
    pub fn with_hosts(&self, hosts: Hosts) -> Resources {
        let mut seen = self.clone();
        seen.index.sources.set_hosts(hosts);
        seen
    }

    /// The same with the addresses of an earlier view. It costs only what has changed in trunks and gateways since.
    pub fn with_hosts_of(&self, earlier: &Resources) -> Resources {
        let mut seen = self.clone();
        seen.index.sources = Sources::with_hosts_of(self, earlier);
        seen
    }

    /// The host names whose addresses [`Resources::with_hosts`] wants: those that are admitted, and those of gateways'
    /// targets.
    pub fn host_names(&self) -> BTreeSet<String> {
        self.index.sources.host_names()
    }

    /// Whether a tenant has put this target into a list of a trunk or of one of its numbers.
    pub fn is_tenant_target(&self, trunk: &Name, target: &SipTarget) -> bool {
        let restricted = &self.index.targets.restricted;
        !restricted.is_empty() && restricted.contains_key(&(target.clone(), trunk.clone()))
    }

    /// Whether the provider has given a trunk a target with this host and port.
    pub fn is_provider_peer(&self, trunk: &Name, target: &SipTarget) -> bool {
        match target.address() {
            Some(at) => self.index.targets.addresses.has(at, trunk),
            None => self
                .index
                .targets
                .names
                .contains_key(&(target.peer(), trunk.clone())),
        }
    }

    /// The targets whose addresses [`crate::KnownAddresses::resolved_targets`] gives.
    pub fn named_targets(&self) -> &TrunkTargets {
        &self.index.targets.names
    }

    /// The rejection of a call at this concurrency limit, with the owner's response settings.
    pub fn full(&self, scope: &Scope, side: Side) -> Reject {
        let settings = match scope {
            Scope::Trunk(name) | Scope::PaidLegs(name) => {
                self.trunks.get(name).map(|trunk| &trunk.settings)
            }
            Scope::Gateway(name) => self.gateways.get(name).map(|gateway| &gateway.settings),
            Scope::Member(name) => self
                .members
                .get(name)
                .and_then(|member| self.trunks.get(&member.trunk))
                .map(|trunk| &trunk.settings),
            Scope::Group(_) => None,
        };
        Reject::Full {
            scope: scope.clone(),
            limit: settings
                .and_then(|settings| settings.limits.concurrent)
                .unwrap_or_default(),
            side,
            answers: settings
                .map(|settings| settings.answers.clone())
                .unwrap_or_default(),
        }
    }

    /// The value of the limit that a slot is counted against; `None`: there is none.
    pub fn concurrent(&self, scope: &Scope) -> Option<u32> {
        match scope {
            Scope::Trunk(name) => self.trunks.get(name)?.limits.concurrent,
            Scope::Gateway(name) => self.gateways.get(name)?.limits.concurrent,
            Scope::PaidLegs(name) => self.trunks.get(name)?.limits.paid_legs,
            Scope::Member(name) => self.members.get(name)?.limit(),
            Scope::Group(_) => None,
        }
    }

    /// A trunk's tenant and its `concurrent`, if it has that limit.
    pub fn tenant_limit(&self, trunk: &Name) -> Option<(&Name, u32)> {
        let tenant = self.trunks.get(trunk)?.tenant.as_ref()?;
        Some((tenant, self.tenants.get(tenant)?.concurrent?))
    }

    /// The limits of a scope that has rate windows.
    pub fn rate_limits(&self, scope: &Scope) -> Option<&crate::settings::Limits> {
        match scope {
            Scope::Trunk(name) => Some(&self.trunks.get(name)?.limits),
            Scope::Gateway(name) => Some(&self.gateways.get(name)?.limits),
            Scope::PaidLegs(_) | Scope::Member(_) | Scope::Group(_) => None,
        }
    }

    /// Whether there are none.
    pub fn is_empty(&self) -> bool {
        self.same_content(&Resources::default())
    }

    fn same_content(&self, other: &Resources) -> bool {
        self.tenants == other.tenants
            && self.trunks == other.trunks
            && self.gateways == other.gateways
            && self.numbers == other.numbers
            && self.flows == other.flows
            && self.tariffs == other.tariffs
            && self.regions == other.regions
            && self.emergency == other.emergency
            && self.cnam == other.cnam
            && self.stir == other.stir
            && self.sinks == other.sinks
            && self.routes == other.routes
            && self.blocklists == other.blocklists
            && self.schedules == other.schedules
            && self.groups == other.groups
            && self.members == other.members
    }

    fn page(&self, kind: Kind, after: &str, limit: usize) -> Vec<Resource> {
        fn page<T: Clone>(
            table: &Table<T>,
            after: &str,
            limit: usize,
            of: fn(T) -> Resource,
        ) -> Vec<Resource> {
            let rest = table.range::<_, str>((Bound::Excluded(after), Bound::Unbounded));
            rest.take(limit)
                .map(|(_, resource)| of(T::clone(resource)))
                .collect()
        }
        match kind {
            Kind::Region => page(&self.regions, after, limit, Resource::Region),
            Kind::Tenant => page(&self.tenants, after, limit, |tenant| {
                Resource::Tenant(Box::new(tenant))
            }),
            Kind::Gateway => page(&self.gateways, after, limit, |gateway| {
                Resource::Gateway(Box::new(gateway))
            }),
            Kind::Trunk => page(&self.trunks, after, limit, |trunk| {
                Resource::Trunk(Box::new(trunk))
            }),
            Kind::Number => page(&self.numbers, after, limit, Resource::Number),
            Kind::Flow => page(&self.flows, after, limit, Resource::Flow),
            Kind::Tariff => page(&self.tariffs, after, limit, Resource::Tariff),
            Kind::Sink => page(&self.sinks, after, limit, |sink| {
                Resource::Sink(Box::new(sink))
            }),
            Kind::Route => page(&self.routes, after, limit, Resource::Route),
            Kind::Group => page(&self.groups, after, limit, Resource::Group),
            Kind::Member => page(&self.members, after, limit, |member| {
                Resource::Member(Box::new(member))
            }),
            Kind::Schedule => page(&self.schedules, after, limit, |schedule| {
                Resource::Schedule(Box::new(schedule))
            }),
            Kind::Emergency | Kind::Cnam | Kind::Stir => self
                .get(kind, "")
                .into_iter()
                .filter(|resource| resource.name() > after)
                .collect(),
        }
    }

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
        resource.shrink();
        match &mut resource {
            Resource::Number(number) => {
                // The numbers of a trunk share one copy of its name.
                if let Some(trunk) = self.trunk_of(number) {
                    number.trunk = Some(trunk.name.clone());
                }
            }
            Resource::Trunk(trunk) => trunk.settings.rare.share(&mut self.index.recent_settings),
            _ => {}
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

    /// Gives a resource what its file can't state: stored passwords, the number of a member's account, and what
    /// imports have stored with a tariff.
    pub(crate) fn keep_stored(&self, mut resource: Resource) -> Result<Resource, ApplyError> {
        if let Resource::Tariff(tariff) = &mut resource
            && tariff.imports.is_none()
            && let Some(stored) = self.tariffs.get(&tariff.name)
        {
            tariff.imports.clone_from(&stored.imports);
        }
        if let Resource::Member(member) = &mut resource {
            member.account_number = crate::Accounts(self).number_for(member);
            if member.account.is_some() && member.account_number.is_none() {
                let trunk = member.trunk.clone();
                return Err(ApplyError::TooManyAccounts { trunk });
            }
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
                self.tenants.insert(tenant.name.clone(), Arc::from(tenant));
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
            Resource::Group(group) => {
                self.groups.insert(group.name.clone(), Arc::new(group));
            }
            Resource::Member(member) => {
                self.members.insert(member.name.clone(), Arc::from(member));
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
            Kind::Group => {
                self.groups.remove(name);
            }
            Kind::Member => {
                self.members.remove(name);
            }
        }
    }
}

/// The number of resources that [`Resources::each`] copies at a time.
const PAGE: usize = 256;
