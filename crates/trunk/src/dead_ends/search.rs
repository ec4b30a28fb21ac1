//! Examines the calls of an extent in one snapshot.

use std::collections::{BTreeMap, BTreeSet};

use machine::WallTime;

use super::budget::Budget;
use super::calendar::{self, Moments};
use super::reach::{Planner, Reach};
use super::{Calls, DeadEnd, DeadEnds, Extent, Missing, Snapshot, flow_lists};
use crate::routing::carriers::{self, Prefixes, Routed};
use crate::{Flow, Kind, Member, Name, Rated, TargetSpec, Trunk};

/// One search for dead ends.
pub(super) struct Search<'a> {
    snapshot: Snapshot<'a>,
    budget: &'a Budget,
    planner: &'a Planner<'a>,
    moments: BTreeMap<BTreeSet<Name>, Moments>,
    /// Each trunk with a flow that its calls reach.
    seen_flows: BTreeSet<(Name, Name)>,
    /// Those that are not examined yet.
    pending_flows: Vec<(Name, Name)>,
    found: BTreeSet<DeadEnd>,
}

impl Search<'_> {
    pub(super) fn run(snapshot: Snapshot<'_>, extent: &Extent) -> DeadEnds {
        let resources = snapshot.resources;
        let budget = Budget::default();
        let planner = Planner::new(snapshot, &budget);
        let mut search = Search {
            snapshot,
            budget: &budget,
            planner: &planner,
            moments: BTreeMap::new(),
            seen_flows: BTreeSet::new(),
            pending_flows: Vec::new(),
            found: BTreeSet::new(),
        };
        // Only the provider can change carriers, or knows them.
        if snapshot.tenant.is_none() {
            if extent.has_emergency_calls {
                for trunk in resources.trunks.values() {
                    search.emergency_calls(trunk);
                }
            }
            for (tenant, prefix) in extent.prefixes.iter().take_while(|_| !budget.is_spent()) {
                search.outgoing_calls(tenant.as_ref(), prefix);
            }
        }
        let named = extent
            .trunks
            .iter()
            .filter_map(|name| resources.trunks.get(name));
        let trunks: Vec<_> = named.filter(|trunk| is_examined(snapshot, trunk)).collect();
        for trunk in &trunks {
            search.tenant_calls(trunk);
            search.incoming_calls(trunk, None, trunk.delivery.targets.iter());
        }
        let of_trunks = trunks
            .iter()
            .flat_map(|trunk| resources.index.indirect.numbers_of(&trunk.name))
            .filter(|number| !extent.numbers.contains(*number));
        let numbers = extent.numbers.iter().chain(of_trunks);
        for name in numbers.take_while(|_| !budget.is_spent()) {
            if let Some(number) = resources.numbers.get(name)
                && let Some(trunk) = resources.trunk_of(number)
                && is_examined(snapshot, trunk)
            {
                search.incoming_calls(trunk, Some(name), number.targets(trunk));
            }
        }
        for name in extent.trunks.union(&extent.member_trunks) {
            if let Some(trunk) = resources.trunks.get(name)
                && is_examined(snapshot, trunk)
            {
                search.members(trunk);
            }
        }
        DeadEnds {
            found: search.found,
            is_partial: extent.is_partial || budget.is_spent(),
        }
    }

    fn tenant_calls(&mut self, trunk: &Trunk) {
        if let Some(name) = &trunk.tenant
            && let Some(tenant) = self.snapshot.resources.tenants.get(name)
            && tenant.concurrent == Some(0)
        {
            let calls = Calls::OfTenant(name.clone());
            self.found
                .insert(always(self.snapshot, calls, Missing::Channel));
        }
    }

    /// Examines each member of a trunk, because a group hides a faulty one while another works.
    fn members(&mut self, trunk: &Trunk) {
        let snapshot = self.snapshot;
        let mut agents: BTreeMap<(&TargetSpec, Option<u16>), &Name> = BTreeMap::new();
        for member in snapshot.resources.members_of(Kind::Trunk, &trunk.name) {
            if member.agent {
                let first = *agents
                    .entry((&member.target, member.called_account()))
                    .or_insert(&member.name);
                if *first != member.name {
                    let calls = Calls::ToMember(member.name.clone());
                    let missing = Missing::OwnTarget(first.clone());
                    self.found.insert(always(snapshot, calls, missing));
                }
            }
            if matches!(member.target, TargetSpec::Number(_)) && !self.budget.is_spent() {
                self.member_calls(trunk, member);
            }
        }
    }

    fn member_calls(&mut self, trunk: &Trunk, member: &Member) {
        let planner = self.planner;
        let dependencies = planner.dependencies(trunk, &member.target);
        let entry = TargetSpec::Member(member.name.clone());
        let calls = Calls::ToMember(member.name.clone());
        self.record_gaps(&calls, dependencies.schedules.clone(), |at| {
            match planner.reach(trunk, &entry, &dependencies, at) {
                Reach::NoTarget => Reach::NoTarget,
                // A single member is taken out of service on purpose.
                Reach::NoChannel | Reach::AbsentMembers | Reach::Reachable => Reach::Reachable,
            }
        });
    }

    fn emergency_calls(&mut self, trunk: &Trunk) {
        self.budget.spend(1);
        let numbers = self
            .snapshot
            .resources
            .gate()
            .unreachable_emergency_numbers(trunk);
        if !numbers.is_empty() {
            let calls = Calls::Emergency {
                trunk: trunk.name.clone(),
                numbers,
            };
            self.found
                .insert(always(self.snapshot, calls, Missing::Target));
        }
    }

    fn outgoing_calls(&mut self, tenant: Option<&Name>, prefix: &str) {
        let resources = self.snapshot.resources;
        let calls = Calls::Outgoing {
            tenant: tenant.cloned(),
            prefix: prefix.to_owned(),
        };
        self.budget.spend(1);
        let schedules = self.planner.route_schedules(tenant, prefix);
        self.record_gaps(&calls, schedules, |at| {
            // The prefix stands for its numbers that no longer prefix matches.
            let routed = Routed {
                call: Rated::outgoing(prefix, "", at),
                country: None,
                reach: carriers::Reach::Public,
                prefixes: Prefixes::All,
            };
            if resources.carriers_of(tenant, routed, 0).is_empty() {
                Reach::NoTarget
            } else {
                Reach::Reachable
            }
        });
    }

    fn incoming_calls<'t>(
        &mut self,
        trunk: &'t Trunk,
        number: Option<&Name>,
        targets: impl Iterator<Item = &'t TargetSpec>,
    ) {
        let resources = self.snapshot.resources;
        let calls = Calls::Incoming {
            trunk: trunk.name.clone(),
            number: number.cloned(),
        };
        self.list(&calls, trunk, targets.chain(&trunk.delivery.failover));
        while let Some((owner, name)) = self.pending_flows.pop() {
            if let Some(owner) = resources.trunks.get(&owner)
                && let Some(flow) = resources.flows.get(&name)
                && flow.serves(owner)
                && !self.budget.is_spent()
            {
                self.flow(flow, owner);
            }
        }
    }

    fn flow(&mut self, flow: &Flow, trunk: &Trunk) {
        let snapshot = self.snapshot;
        self.budget.spend(flow.steps.len());
        self.found
            .extend(missing_prompts(snapshot, flow, Some(trunk)));
        for mistake in flow.mistakes(|kind, name| snapshot.resources.contains(kind, name)) {
            let calls = in_flow(flow, mistake.field.to_string(), None);
            self.found
                .insert(always(snapshot, calls, Missing::ValidStep(mistake.message)));
        }
        for list in flow_lists::of(flow, trunk) {
            self.list(
                &in_flow(flow, list.field, Some(trunk)),
                trunk,
                list.targets.iter(),
            );
        }
    }

    fn list<'t>(
        &mut self,
        calls: &Calls,
        trunk: &Trunk,
        entries: impl Iterator<Item = &'t TargetSpec>,
    ) {
        let planner = self.planner;
        let mut timed = Vec::new();
        let mut schedules = BTreeSet::new();
        let mut at_any_time = Reach::NoTarget;
        for entry in entries {
            if self.budget.is_spent() {
                return;
            }
            let dependencies = planner.dependencies(trunk, entry);
            for flow in &dependencies.flows {
                if self.seen_flows.insert(flow.clone()) {
                    self.pending_flows.push(flow.clone());
                }
            }
            if !dependencies.schedules.is_empty() {
                schedules.extend(dependencies.schedules.iter().cloned());
                timed.push((entry, dependencies));
            } else if at_any_time != Reach::Reachable {
                at_any_time =
                    at_any_time.max(planner.reach(trunk, entry, &dependencies, self.snapshot.now));
            }
        }
        if at_any_time == Reach::Reachable {
            return;
        }
        self.record_gaps(calls, schedules, |at| {
            let reaches = timed
                .iter()
                .map(|(entry, dependencies)| planner.reach(trunk, entry, dependencies, at));
            reaches.fold(at_any_time, Reach::max)
        });
    }

    /// Records the states of some schedules in which calls reach nobody.
    fn record_gaps(
        &mut self,
        calls: &Calls,
        schedules: BTreeSet<Name>,
        reach_at: impl Fn(WallTime) -> Reach,
    ) {
        let snapshot = self.snapshot;
        let budget = self.budget;
        let moments = self.moments.entry(schedules).or_insert_with_key(|names| {
            calendar::moments(snapshot.resources, names, snapshot.now, budget)
        });
        let mut found = Vec::new();
        for (states, at) in moments.iter().take_while(|_| !budget.is_spent()) {
            let missing = match reach_at(*at) {
                Reach::NoTarget => Missing::Target,
                Reach::NoChannel => Missing::Channel,
                Reach::AbsentMembers => Missing::ReadyMember,
                Reach::Reachable => continue,
            };
            found.push(DeadEnd {
                calls: calls.clone(),
                missing,
                states: states.clone(),
                next_at: *at,
            });
        }
        // With one moment, the schedules may be the cause: they never change.
        if let [first, _, ..] = found.as_slice()
            && found.len() == moments.len()
            && found.iter().all(|other| other.missing == first.missing)
        {
            self.found
                .insert(always(snapshot, calls.clone(), first.missing.clone()));
        } else {
            self.found.extend(found);
        }
    }
}

/// The prompts of a flow that no call can play, or none of a trunk.
pub(super) fn missing_prompts(
    snapshot: Snapshot<'_>,
    flow: &Flow,
    trunk: Option<&Trunk>,
) -> Vec<DeadEnd> {
    let availability = snapshot.availability;
    let mut found = Vec::new();
    for (field, name) in flow.outline().prompts {
        let tenant = trunk.map_or(&flow.tenant, |trunk| &trunk.tenant);
        if availability.has_prompt(tenant.as_ref(), &name) {
            continue;
        }
        // The provider's flow plays the prompts of whichever tenant is called.
        let others_have_it = flow.tenant.is_none() && availability.has_any_prompt(&name);
        if others_have_it && trunk.is_none() {
            continue;
        }
        let only_for = if others_have_it { trunk } else { None };
        let calls = in_flow(flow, field.to_string(), only_for);
        found.push(always(snapshot, calls, Missing::Prompt(name)));
    }
    found
}

/// A suspension is meant to refuse calls, so it is no dead end.
fn is_examined(snapshot: Snapshot<'_>, trunk: &Trunk) -> bool {
    snapshot.shows(trunk.tenant.as_ref()) && snapshot.resources.suspensions().check(trunk).is_ok()
}

fn in_flow(flow: &Flow, field: String, trunk: Option<&Trunk>) -> Calls {
    Calls::InFlow {
        flow: flow.name.clone(),
        field,
        trunk: trunk.map(|trunk| trunk.name.clone()),
    }
}

fn always(snapshot: Snapshot<'_>, calls: Calls, missing: Missing) -> DeadEnd {
    DeadEnd {
        calls,
        missing,
        states: Vec::new(),
        next_at: snapshot.now,
    }
}
