//! Whom one entry of a list of targets reaches, and on which schedules that depends.

use std::cell::{OnceCell, RefCell};
use std::collections::{BTreeMap, BTreeSet};
use std::net::{Ipv4Addr, SocketAddr};

use machine::WallTime;

use super::Snapshot;
use super::budget::Budget;
use crate::{
    DialPlan, Features, Hop, Host, InFlow, Kind, Name, Party, Registered, Registration,
    Registrations, Resources, Route, Routing, SipTarget, Target, TargetSpec, Transport, Trunk,
};

/// Plans calls in one snapshot.
pub(super) struct Planner<'a> {
    snapshot: Snapshot<'a>,
    budget: &'a Budget,
    scheduled_routes: OnceCell<Vec<&'a Route>>,
    groups: RefCell<BTreeMap<Name, Reach>>,
}

/// Whom a call reaches, from the worst to the best.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Reach {
    NoTarget,
    /// Members with `concurrent = 0`.
    NoChannel,
    /// Members that are paused or logged out.
    AbsentMembers,
    Reachable,
}

/// What lies behind an entry.
#[derive(Default)]
pub(super) struct Dependencies {
    pub(super) schedules: BTreeSet<Name>,
    /// Each trunk with a flow that runs for it.
    pub(super) flows: Vec<(Name, Name)>,
    entries: usize,
    /// Whether it is too long to plan, or leads to a trunk that the asking tenant may learn nothing about.
    is_opaque: bool,
}

impl<'a> Planner<'a> {
    pub(super) fn new(snapshot: Snapshot<'a>, budget: &'a Budget) -> Planner<'a> {
        Planner {
            snapshot,
            budget,
            scheduled_routes: OnceCell::new(),
            groups: RefCell::default(),
        }
    }

    pub(super) fn dependencies(&self, owner: &Trunk, entry: &TargetSpec) -> Dependencies {
        let mut dependencies = Dependencies::default();
        self.follow(owner, entry, &mut Vec::new(), &mut dependencies);
        self.budget.spend(dependencies.entries);
        dependencies
    }

    /// Whom an entry with these dependencies reaches at a time.
    pub(super) fn reach(
        &self,
        owner: &Trunk,
        entry: &TargetSpec,
        dependencies: &Dependencies,
        at: WallTime,
    ) -> Reach {
        let resources = self.snapshot.resources;
        self.budget.spend(dependencies.entries);
        if let TargetSpec::Scheduled(scheduled) = entry
            && !resources.schedule_holds(&scheduled.schedule, scheduled.is_during, at)
        {
            return Reach::NoTarget;
        }
        if dependencies.is_opaque || self.budget.is_spent() {
            return Reach::Reachable;
        }
        self.plan(&owner.name, entry.plain(), at)
    }

    /// The schedules of the routes that may carry a tenant's call to a number.
    pub(super) fn route_schedules(&self, tenant: Option<&Name>, number: &str) -> BTreeSet<Name> {
        let resources = self.snapshot.resources;
        let routes = self.scheduled_routes.get_or_init(|| {
            let all = resources.routes.values().map(|route| &**route);
            all.filter(|route| route.is_scheduled()).collect()
        });
        let mut schedules = BTreeSet::new();
        let mut prefixes = 0;
        for route in routes {
            prefixes += 1 + route.prefixes.len();
            if (route.tenant.is_none() || route.tenant.as_ref() == tenant)
                && route
                    .table_prefixes()
                    .any(|prefix| number.starts_with(prefix))
            {
                schedules.extend(route.during.iter().chain(&route.outside).cloned());
            }
        }
        self.budget.spend(prefixes / PREFIXES_PER_STEP);
        schedules
    }

    /// Takes every way that routing can take, so that `dependencies.entries` bounds the work of a plan.
    fn follow(
        &self,
        owner: &Trunk,
        entry: &TargetSpec,
        path: &mut Vec<(Name, TargetSpec)>,
        dependencies: &mut Dependencies,
    ) {
        let resources = self.snapshot.resources;
        dependencies.entries += 1;
        dependencies.schedules.extend(entry.schedule().cloned());
        let (next, entries): (&Trunk, Vec<&TargetSpec>) = match entry.plain() {
            TargetSpec::Flow(name) => {
                dependencies.flows.push((owner.name.clone(), name.clone()));
                return;
            }
            TargetSpec::Trunk { name, .. } if let Some(trunk) = resources.trunks.get(name) => {
                (&**trunk, trunk.delivery.targets.iter().collect())
            }
            TargetSpec::Number(written) => {
                let called = DialPlan::new(resources, owner).target(written);
                let hosted = called
                    .hosted(resources)
                    .and_then(|(number, _)| Some((number, resources.trunk_of(number)?)));
                let Some((number, trunk)) = hosted else {
                    for form in called.forms() {
                        dependencies
                            .schedules
                            .extend(self.route_schedules(owner.tenant.as_ref(), form));
                    }
                    return;
                };
                (
                    &**trunk,
                    number
                        .targets(trunk)
                        .chain(&trunk.delivery.failover)
                        .collect(),
                )
            }
            _ => return,
        };
        let step = (next.name.clone(), entry.plain().clone());
        if path.contains(&step) {
            return;
        }
        if !self.snapshot.shows(next.tenant.as_ref()) {
            dependencies.is_opaque = true;
            return;
        }
        path.push(step);
        for entry in entries {
            if dependencies.entries >= ENTRIES_MAX {
                dependencies.is_opaque = true;
                break;
            }
            self.follow(next, entry, path, dependencies);
        }
        path.pop();
    }

    fn plan(&self, owner: &Name, entry: &TargetSpec, at: WallTime) -> Reach {
        let resources = self.snapshot.resources;
        let registrations = AllRegistered(resources);
        let call = InFlow {
            ingress: None,
            is_before_queue: false,
            owner,
            called: "",
            is_failover: false,
            routing: Routing {
                registrations: &registrations,
                features: Features::ALL,
                ..Routing::offline(0, at)
            },
        };
        let targets = call.connected(resources, std::slice::from_ref(entry));
        let reaches = targets.iter().map(|target| self.of_target(target));
        reaches.max().unwrap_or(Reach::NoTarget)
    }

    fn of_target(&self, target: &Target) -> Reach {
        let resources = self.snapshot.resources;
        if let Some(group) = target.group().and_then(|name| resources.groups.get(name)) {
            return self.of_group(&group.name);
        }
        match target.member().and_then(|name| resources.members.get(name)) {
            Some(member) if member.limit() == Some(0) => Reach::NoChannel,
            Some(member) if !self.snapshot.availability.is_ready(member) => Reach::AbsentMembers,
            _ => Reach::Reachable,
        }
    }

    pub(super) fn of_group(&self, group: &Name) -> Reach {
        if let Some(known) = self.groups.borrow().get(group) {
            return *known;
        }
        let mut best = Reach::NoTarget;
        for member in self.snapshot.resources.members_of(Kind::Group, group) {
            self.budget.spend(1);
            if best == Reach::AbsentMembers && !self.snapshot.availability.is_ready(member) {
                continue;
            }
            let entry = TargetSpec::Member(member.name.clone());
            best = best.max(self.plan(&member.trunk, &entry, self.snapshot.now));
            if best == Reach::Reachable {
                break;
            }
        }
        self.groups.borrow_mut().insert(group.clone(), best);
        best
    }
}

/// Every account that exists has a binding.
#[derive(Debug)]
struct AllRegistered<'a>(&'a Resources);

impl Registrations for AllRegistered<'_> {
    fn bindings(&self, trunk: &Name, account: u16) -> Vec<(u32, Registered)> {
        if crate::Accounts(self.0).get(trunk, account).is_none() {
            return Vec::new();
        }
        let binding = Registered {
            uri: String::new(),
            host: Host::Ip(Ipv4Addr::UNSPECIFIED.into()),
            port: None,
            transport: Transport::Udp,
            route: Vec::new(),
            is_source: false,
            is_lost_before_call: false,
            local: None,
        };
        vec![(0, binding)]
    }

    fn at_gateway(&self, _: &Name, _: &SipTarget) -> Option<Registration> {
        None
    }

    fn local_ends(&self, _: &Party, _: Hop) -> Vec<SocketAddr> {
        Vec::new()
    }
}

/// The most entries that are followed from one.
const ENTRIES_MAX: usize = 256;
const PREFIXES_PER_STEP: usize = 100;
