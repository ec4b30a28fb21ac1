//! The tenant that owns each resource, now or once a set of resources is applied.

use std::collections::{BTreeMap, BTreeSet};

use crate::model::resource::{FalloutVia, Flow, Resource};
use crate::model::resources::Resources;
use crate::value::field_path::FieldPath;
use crate::value::kind::Kind;
use crate::value::name::Name;

/// The owners of the stored resources and of a set that replaces some of them.
#[derive(Debug)]
pub struct Owners<'a> {
    stored: &'a Resources,
    /// The `tenant` of each resource of the set that has this key.
    in_set: BTreeMap<(Kind, Name), Option<Name>>,
    /// The trunk of each member of the set.
    member_trunks: BTreeMap<Name, Name>,
}

/// A use of a tenant's flow by another party, or of another party's resource by such a flow.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ForeignUse {
    /// The position of the resource in its set.
    pub position: usize,
    /// The value that is at fault.
    pub field: FieldPath,
    /// What is wrong.
    pub message: String,
    /// A suggested fix.
    pub hint: &'static str,
}

impl<'a> Owners<'a> {
    /// The owners once `set` is applied to `stored`.
    pub fn after(stored: &'a Resources, set: &[Resource]) -> Owners<'a> {
        let entry = |resource: &Resource| {
            Some((
                (resource.kind(), resource.key()),
                tenant_key(resource)?.clone(),
            ))
        };
        let member_trunk = |resource: &Resource| match resource {
            Resource::Member(member) => Some((member.name.clone(), member.trunk.clone())),
            _ => None,
        };
        Owners {
            stored,
            in_set: set.iter().filter_map(entry).collect(),
            member_trunks: set.iter().filter_map(member_trunk).collect(),
        }
    }

    /// The tenant of a trunk, gateway, flow, schedule, group or member; `None` if it has none, or does not exist.
    pub fn of_named(&self, kind: Kind, name: &Name) -> Option<&Name> {
        if let Some(tenant) = self.in_set.get(&(kind, name.clone())) {
            return tenant.as_ref();
        }
        match kind {
            Kind::Trunk => self.stored.trunks.get(name)?.tenant.as_ref(),
            Kind::Gateway => self.stored.gateways.get(name)?.tenant.as_ref(),
            Kind::Flow => self.stored.flows.get(name)?.tenant.as_ref(),
            Kind::Schedule => self.stored.schedules.get(name)?.tenant.as_ref(),
            Kind::Group => self.stored.groups.get(name)?.tenant.as_ref(),
            Kind::Member => self.of_named(Kind::Trunk, self.trunk_of_member(name)?),
            _ => None,
        }
    }

    /// The tenant of a resource. That of a number or a member is its trunk's.
    pub fn of<'r>(&'r self, resource: &'r Resource) -> Option<&'r Name> {
        match resource {
            Resource::Number(number) => self.of_named(Kind::Trunk, number.trunk.as_ref()?),
            Resource::Member(member) => self.of_named(Kind::Trunk, &member.trunk),
            other => tenant_key(other)?.as_ref(),
        }
    }

    /// Where the set mixes a tenant's flow with the resources of others. Such a flow [serves](Flow::serves) only its tenant.
    /// So do groups and members.
    pub fn foreign_uses(&self, set: &[Resource]) -> Vec<ForeignUse> {
        let mut found = Vec::new();
        let mut replaced = None;
        for (position, resource) in set.iter().enumerate() {
            let mut add = |field, message, hint| {
                found.push(ForeignUse {
                    position,
                    field,
                    message,
                    hint,
                })
            };
            if let Some(member) = self.abandoned_member(resource) {
                add(
                    FieldPath::of(&["tenant"]),
                    format!("its member `{member}` belongs to its present tenant"),
                    "delete its members first, or apply them together with it",
                );
            }
            for (field, kind, name) in resource.named_members() {
                if self.has_known_owner(resource)
                    && self.is_known(kind, &name)
                    && self.of_named(kind, &name) != self.of(resource)
                {
                    add(
                        field,
                        format!("{kind} `{name}` does not have the same tenant"),
                        "give the group and all of its trunks one `tenant`",
                    );
                }
            }
            let Resource::Flow(flow) = resource else {
                for reference in resource
                    .references()
                    .iter()
                    .filter(|named| named.kind == Kind::Flow)
                {
                    if let Some(message) =
                        self.foreign(Kind::Flow, &reference.name, self.of(resource))
                    {
                        add(
                            reference.field(),
                            message,
                            "it takes only the calls of that tenant's trunks",
                        );
                    }
                }
                continue;
            };
            let Some(tenant) = &flow.tenant else { continue };
            for (field, kind, name) in flow
                .outline()
                .names()
                .filter(|(_, kind, _)| *kind == Kind::Flow)
            {
                if let Some(message) = self.foreign(kind, name, Some(tenant)) {
                    add(
                        field.clone(),
                        message,
                        "it takes only the calls of that tenant's trunks",
                    );
                }
            }
            if let FalloutVia::Gateway(gateway) = &flow.fallout_via
                && self.of_named(Kind::Gateway, gateway) != Some(tenant)
            {
                let message = format!("gateway `{gateway}` does not belong to tenant `{tenant}`");
                add(
                    FieldPath::of(&["fallout_via"]),
                    message,
                    "end the steps with `connect` to a `number:`",
                );
            }
            let replaced = replaced
                .get_or_insert_with(|| set.iter().map(|new| (new.kind(), new.name())).collect());
            if let Some(user) = self.foreign_user(flow, replaced) {
                let message =
                    format!("{user} uses this flow, and does not belong to tenant `{tenant}`");
                add(
                    FieldPath::of(&["tenant"]),
                    message,
                    "leave `tenant` out, or give each customer a copy",
                );
            }
        }
        found
    }

    /// A stored member that is not in the set, although its trunk or group changes its tenant.
    fn abandoned_member(&self, resource: &Resource) -> Option<&Name> {
        let former = match resource {
            Resource::Trunk(trunk) => &self.stored.trunks.get(&trunk.name)?.tenant,
            Resource::Group(group) => &self.stored.groups.get(&group.name)?.tenant,
            _ => return None,
        };
        if former.as_ref() == self.of(resource) {
            return None;
        }
        let members = self.stored.members_of(resource.kind(), &resource.key());
        members
            .map(|member| &member.name)
            .find(|name| !self.member_trunks.contains_key(*name))
    }

    fn trunk_of_member(&self, name: &Name) -> Option<&Name> {
        let stored = self.stored.members.get(name).map(|member| &member.trunk);
        self.member_trunks.get(name).or(stored)
    }

    /// Whether the resource that determines an owner is at hand. A file may be checked without the others.
    fn is_known(&self, kind: Kind, name: &Name) -> bool {
        if kind == Kind::Member {
            return self
                .trunk_of_member(name)
                .is_some_and(|trunk| self.is_known(Kind::Trunk, trunk));
        }
        self.in_set.contains_key(&(kind, name.clone())) || self.stored.contains(kind, name)
    }

    /// Whether it is known whose calls a resource takes. A flow without a tenant may take anyone's.
    fn has_known_owner(&self, resource: &Resource) -> bool {
        match resource {
            Resource::Number(number) => number
                .trunk
                .as_ref()
                .is_some_and(|trunk| self.is_known(Kind::Trunk, trunk)),
            Resource::Member(member) => self.is_known(Kind::Trunk, &member.trunk),
            Resource::Flow(flow) => flow.tenant.is_some(),
            _ => true,
        }
    }

    fn foreign(&self, kind: Kind, name: &Name, user: Option<&Name>) -> Option<String> {
        let owner = self
            .of_named(kind, name)
            .filter(|owner| Some(*owner) != user)?;
        Some(format!("{kind} `{name}` belongs to tenant `{owner}`"))
    }

    /// A stored resource of another party that would lose a flow which gets a new owner.
    fn foreign_user(&self, flow: &Flow, replaced: &BTreeSet<(Kind, &str)>) -> Option<String> {
        if self.stored.flows.get(&flow.name)?.tenant == flow.tenant {
            return None;
        }
        let lists = self
            .stored
            .mentions(Kind::Flow, &flow.name)
            .map(|by| (by.kind, by.name));
        let flows = self
            .stored
            .flows_naming(Kind::Flow, &flow.name)
            .map(|by| (Kind::Flow, by.to_string()));
        lists.chain(flows).find_map(|(kind, name)| {
            let user = self.stored.get(kind, &name)?;
            // A flow without an owner may lead to it, for the calls of that tenant.
            let is_served = self.of(&user) == flow.tenant.as_ref()
                || (kind == Kind::Flow && self.of(&user).is_none());
            (!is_served && !replaced.contains(&(kind, name.as_str())))
                .then(|| format!("{kind} `{name}`"))
        })
    }
}

/// The `tenant` key of a resource, if that key determines its owner.
fn tenant_key(resource: &Resource) -> Option<&Option<Name>> {
    match resource {
        Resource::Trunk(trunk) => Some(&trunk.tenant),
        Resource::Gateway(gateway) => Some(&gateway.tenant),
        Resource::Flow(flow) => Some(&flow.tenant),
        Resource::Schedule(schedule) => Some(&schedule.tenant),
        Resource::Group(group) => Some(&group.tenant),
        _ => None,
    }
}
