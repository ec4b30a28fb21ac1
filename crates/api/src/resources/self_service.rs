//! The flows, schedules, members and groups that a tenant adds and removes. Its changes are committed only at the version of the resources that
//! these checks have read, so its limits are exact.

use std::collections::BTreeSet;

use trunk::{Flow, Group, Kind, Managed, Member, Name, Resource, Resources, Schedule};

use crate::access::Client;
use crate::problem::Problem;

/// Gives the client's tenant to the flows, schedules and groups that name none, if it manages them.
pub(super) fn fill_tenant(client: &Client, set: &mut [Resource], all: &Resources) {
    let Some(tenant) = &client.tenant else { return };
    for resource in set {
        let (kind, owner) = match resource {
            Resource::Flow(flow) => (Managed::Flows, &mut flow.tenant),
            Resource::Schedule(schedule) => (Managed::Schedules, &mut schedule.tenant),
            Resource::Group(group) => (Managed::Groups, &mut group.tenant),
            _ => continue,
        };
        if owner.is_none() && kind.limit(all, tenant).is_ok() {
            *owner = Some(tenant.clone());
        }
    }
}

/// An empty resource of a kind that tenants add, with the name of `new`. To add one is checked as a change of this.
pub(super) fn blank(new: &Resource, tenant: Option<&Name>) -> Option<Resource> {
    let tenant = Some(tenant?.clone());
    match new {
        Resource::Flow(flow) => Some(Resource::Flow(Flow {
            name: flow.name.clone(),
            tenant,
            ..Flow::default()
        })),
        Resource::Schedule(schedule) => Some(Resource::Schedule(Box::new(Schedule {
            name: schedule.name.clone(),
            tenant,
            ..Schedule::default()
        }))),
        Resource::Group(group) => Some(Resource::Group(Group {
            name: group.name.clone(),
            tenant,
            ..Group::default()
        })),
        Resource::Member(member) => Some(Resource::Member(Box::new(Member {
            name: member.name.clone(),
            trunk: member.trunk.clone(),
            ..Member::default()
        }))),
        _ => None,
    }
}

/// Checks the names and the number of the resources that a tenant's set adds, and returns them.
pub(super) fn check_additions<'a>(
    client: &Client,
    set: &'a [Resource],
    all: &Resources,
) -> Result<BTreeSet<(Kind, &'a str)>, Problem> {
    let mut added = BTreeSet::new();
    let Some(tenant) = &client.tenant else {
        return Ok(added);
    };
    for (kind, managed) in [
        (Kind::Flow, Managed::Flows),
        (Kind::Schedule, Managed::Schedules),
        (Kind::Group, Managed::Groups),
        (Kind::Member, Managed::Members),
    ] {
        let mut count = 0;
        for new in set.iter().filter(|new| new.kind() == kind) {
            let name = new.name();
            if is_visible(client, kind, name, all) {
                continue;
            }
            // These come first, so that the response does not depend on the names of others.
            managed.limit(all, tenant)?;
            managed.check_name(tenant, name)?;
            if let Resource::Member(member) = new
                && !client.can_see_trunk(&member.trunk, all)
            {
                let detail = format!(
                    "member {name}: the tenant {tenant} has no trunk {}",
                    member.trunk
                );
                return Err(Problem::forbidden(detail).at("trunk"));
            }
            if all.contains(kind, name) || is_named_by_others(client, kind, name, all) {
                return Err(Problem::conflict(format!(
                    "{kind} {name}: the provider uses this name: choose another"
                )));
            }
            added.insert((kind, name));
            count += 1;
        }
        if count > 0 {
            managed.check_count(all, tenant, count_held(kind, tenant, all) + count)?;
        }
    }
    Ok(added)
}

fn count_held(kind: Kind, tenant: &Name, all: &Resources) -> usize {
    let own = all.mentions(Kind::Tenant, tenant);
    if kind != Kind::Member {
        return own.filter(|by| by.kind == kind).count();
    }
    let trunks = own.filter(|by| by.kind == Kind::Trunk);
    trunks
        .filter_map(|trunk| Name::new(&trunk.name).ok())
        .map(|trunk| all.members_of(Kind::Trunk, &trunk).count())
        .sum()
}

/// Checks that the client may delete a resource. After this, an error or warning can name only what the client sees.
pub(super) fn check_deletion(
    client: &Client,
    kind: Kind,
    name: &str,
    all: &Resources,
) -> Result<(), Problem> {
    let Some(tenant) = &client.tenant else {
        return Ok(());
    };
    let managed = Managed::of(kind).ok_or_else(|| {
        Problem::forbidden(format!("only the provider deletes {}", kind.plural()))
    })?;
    managed.limit(all, tenant)?;
    if !is_visible(client, kind, name, all) {
        return Err(Problem::not_found(format!("there is no {kind} {name}")));
    }
    if is_named_by_others(client, kind, name, all) {
        return Err(Problem::conflict(format!(
            "the provider's settings use {kind} {name}, so it can't be deleted: ask the provider"
        )));
    }
    Ok(())
}

fn is_visible(client: &Client, kind: Kind, name: &str, all: &Resources) -> bool {
    all.get(kind, name)
        .is_some_and(|stored| client.can_see_resource(&stored, all))
}

fn is_named_by_others(client: &Client, kind: Kind, name: &str, all: &Resources) -> bool {
    let Ok(name) = Name::new(name) else {
        return false;
    };
    let mut lists = all.mentions(kind, &name);
    let mut flows = all.flows_naming(kind, &name);
    lists.any(|by| !is_visible(client, by.kind, &by.name, all))
        || flows.any(|flow| !is_visible(client, Kind::Flow, flow, all))
}
