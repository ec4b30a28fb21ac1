//! What a search examines. That of a change follows from the indexes, so it does not grow with the cluster.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use imbl::ordmap::DiffItem;

use super::Snapshot;
use super::budget::Budget;
use super::reach::{Planner, Reach};
use crate::model::index::has_indirect_target;
use crate::{Kind, Member, Name, Number, Resources, Route, Table};

/// The calls that a search examines.
#[derive(Debug, Default)]
pub struct Extent {
    /// Each is examined with all its numbers.
    pub(super) trunks: BTreeSet<Name>,
    pub(super) numbers: BTreeSet<Name>,
    /// Trunks whose members are examined, also if their numbers are not.
    pub(super) member_trunks: BTreeSet<Name>,
    /// Prefixes of calls to carriers, each with the tenant that dials it.
    pub(super) prefixes: BTreeSet<(Option<Name>, String)>,
    pub(super) has_emergency_calls: bool,
    /// Whether numbers were left out.
    pub(super) is_partial: bool,
}

/// A resource whose users are not yet in the extent.
type Pending = BTreeSet<(Kind, Name)>;

impl Extent {
    /// The calls to one trunk.
    pub fn of_trunk(name: &Name) -> Extent {
        Extent {
            trunks: BTreeSet::from([name.clone()]),
            ..Extent::default()
        }
    }

    /// The calls to all trunks, and those of all routes.
    pub fn of_cluster(resources: &Resources) -> Extent {
        let mut extent = Extent {
            trunks: resources.trunks.keys().cloned().collect(),
            ..Extent::default()
        };
        for route in resources.routes.values() {
            extent.add_route(route);
        }
        extent
    }

    /// The calls that depend on some resources of one kind.
    pub fn of_users(resources: &Resources, kind: Kind, names: &[Name]) -> Extent {
        let mut extent = Extent::default();
        let pending = names.iter().map(|name| (kind, name.clone())).collect();
        extent.add_users(resources, pending);
        extent
    }

    /// The calls that need a member who is absent in this snapshot: those that name it, or a group that has no other.
    pub fn of_absence(snapshot: Snapshot<'_>, member: &Member) -> Extent {
        let resources = snapshot.resources;
        let budget = Budget::default();
        let planner = Planner::new(snapshot, &budget);
        let mut pending = Pending::new();
        for group in &member.groups {
            if planner.of_group(group) != Reach::Reachable {
                pending.insert((Kind::Group, group.clone()));
            }
        }
        let flows = resources.flows_naming(Kind::Member, &member.name);
        pending.extend(flows.map(|flow| (Kind::Flow, flow.clone())));
        let users = resources.index.links.users(Kind::Member, &member.name);
        pending.extend(
            users
                .take(NUMBERS_MAX + 1)
                .map(|(kind, name)| (kind, name.clone())),
        );
        let mut extent = Extent::default();
        extent.add_users(resources, pending);
        extent
    }

    /// The calls that depend on what differs between two snapshots. It skips the memory that they share.
    pub fn of_change(before: &Resources, after: &Resources) -> Extent {
        let mut extent = Extent::default();
        let mut pending = Pending::new();
        pending.extend(changed(Kind::Tenant, &before.tenants, &after.tenants));
        pending.extend(changed(Kind::Trunk, &before.trunks, &after.trunks));
        pending.extend(changed(Kind::Flow, &before.flows, &after.flows));
        pending.extend(changed(Kind::Schedule, &before.schedules, &after.schedules));
        pending.extend(changed(Kind::Group, &before.groups, &after.groups));
        pending.extend(changed(Kind::Member, &before.members, &after.members));
        for old in replaced(&before.members, &after.members) {
            pending.extend(old.groups.iter().map(|name| (Kind::Group, name.clone())));
        }
        extent.add_changed_numbers(before, after, &mut pending);

        for old in replaced(&before.routes, &after.routes) {
            extent.add_route(old);
        }
        for old in replaced(&before.gateways, &after.gateways) {
            let all = old.prefixes.is_empty().then(String::new);
            for prefix in old.prefixes.iter().cloned().chain(all) {
                extent.prefixes.insert((old.tenant.clone(), prefix));
            }
        }
        // The first route that applies is final, so a new one can take calls away too.
        for new in replaced(&after.routes, &before.routes) {
            extent.add_route(new);
        }
        pending.extend(changed(Kind::Gateway, &before.gateways, &after.gateways));
        for tariff in crate::changed_tariffs(before, after) {
            let gateways = after
                .index
                .links
                .naming((Kind::Tariff, tariff), Kind::Gateway);
            pending.extend(gateways.map(|name| (Kind::Gateway, name.clone())));
        }
        let changes_carriers = !extent.prefixes.is_empty();
        extent.has_emergency_calls = changes_carriers || before.emergency != after.emergency;
        if changes_carriers || replaced(&before.tariffs, &after.tariffs).next().is_some() {
            pending.extend(after.index.indirect.forwarders().take(NUMBERS_MAX + 1));
        }
        extent.add_users(after, pending);
        extent
    }

    fn add_changed_numbers(
        &mut self,
        before: &Resources,
        after: &Resources,
        pending: &mut Pending,
    ) {
        let mut plain: BTreeMap<&Option<Name>, usize> = BTreeMap::new();
        let mut withdrawn: Vec<&Number> = Vec::new();
        for difference in before.numbers.diff(&after.numbers) {
            let new = match difference {
                DiffItem::Add(_, new) => new,
                DiffItem::Update {
                    old: (_, old),
                    new: (_, new),
                } => {
                    if old.trunk != new.trunk || old.last != new.last {
                        withdrawn.push(old);
                    }
                    new
                }
                DiffItem::Remove(_, old) => {
                    withdrawn.push(old);
                    continue;
                }
            };
            if has_indirect_target(new) {
                self.add_number(&new.e164);
            } else if new.delivery.is_empty() {
                // These have the targets of their trunk, so a few stand for all.
                let count = plain.entry(&new.trunk).or_default();
                *count += 1;
                if *count <= EXAMPLES_MAX {
                    self.add_number(&new.e164);
                }
            }
        }
        let forwarders = after.index.indirect.forwarders_to(&withdrawn);
        pending.extend(forwarders.take(NUMBERS_MAX + 1));
    }

    /// Adds some resources, and all that lead to them.
    fn add_users(&mut self, resources: &Resources, mut pending: Pending) {
        let mut seen = BTreeSet::new();
        self.is_partial |= pending.len() > NUMBERS_MAX;
        while let Some((kind, name)) = pending.pop_first() {
            if kind == Kind::Number {
                self.add_number(&name);
                continue;
            }
            if !seen.insert((kind, name.clone())) {
                continue;
            }
            match kind {
                Kind::Trunk => {
                    self.trunks.insert(name.clone());
                }
                Kind::Route if let Some(route) = resources.routes.get(&name) => {
                    self.add_route(route);
                }
                Kind::Member if let Some(member) = resources.members.get(&name) => {
                    self.member_trunks.insert(member.trunk.clone());
                    let groups = member.groups.iter();
                    pending.extend(groups.map(|group| (Kind::Group, group.clone())));
                }
                _ => {}
            }
            let flows = resources.flows_naming(kind, &name);
            pending.extend(flows.map(|flow| (Kind::Flow, flow.clone())));
            for (user_kind, user) in resources.index.links.users(kind, &name) {
                match user_kind {
                    Kind::Number if self.is_partial => break,
                    Kind::Number => self.add_number(user),
                    // A member names its groups, but no call goes that way.
                    Kind::Member if kind == Kind::Group => {}
                    _ => {
                        pending.insert((user_kind, user.clone()));
                    }
                }
            }
        }
    }

    fn add_number(&mut self, number: &Name) {
        if self.numbers.len() < NUMBERS_MAX {
            self.numbers.insert(number.clone());
        } else {
            self.is_partial = true;
        }
    }

    fn add_route(&mut self, route: &Route) {
        for prefix in route.table_prefixes() {
            self.prefixes
                .insert((route.tenant.clone(), prefix.to_owned()));
        }
    }
}

/// The resources that are new, changed or deleted.
fn changed<T: Eq>(kind: Kind, before: &Table<T>, after: &Table<T>) -> Vec<(Kind, Name)> {
    let names = before.diff(after).map(|difference| match difference {
        DiffItem::Add(name, _) => name.clone(),
        DiffItem::Update { old: (name, _), .. } | DiffItem::Remove(name, _) => name.clone(),
    });
    names.map(|name| (kind, name)).collect()
}

/// The former versions of those that are changed or deleted.
fn replaced<'a, T: Eq>(
    before: &'a Table<T>,
    after: &'a Table<T>,
) -> impl Iterator<Item = &'a Arc<T>> {
    before
        .diff(after)
        .filter_map(|difference| match difference {
            DiffItem::Add(..) => None,
            DiffItem::Update { old: (_, old), .. } | DiffItem::Remove(_, old) => Some(old),
        })
}

const NUMBERS_MAX: usize = 100_000;
const EXAMPLES_MAX: usize = 4;
