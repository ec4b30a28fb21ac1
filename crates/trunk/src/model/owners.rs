//! The tenant that owns each resource, now or once a set of resources is applied.

use std::collections::{BTreeMap, BTreeSet};

use crate::model::resource::{FalloutVia, Flow, Kind, Resource};
use crate::model::resources::Resources;
use crate::value::field_path::FieldPath;
use crate::value::name::Name;

/// The owners of the stored resources and of a set that replaces some of them.
#[derive(Debug)]
pub struct Owners<'a> {
    stored: &'a Resources,
    /// The `tenant` of each resource of the set that has this key.
    in_set: BTreeMap<(Kind, Name), Option<Name>>,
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
        Owners {
            stored,
            in_set: set.iter().filter_map(entry).collect(),
        }
    }

    /// The tenant of a trunk, gateway, flow or schedule; `None` if it has none, or does not exist.
    pub fn of_named(&self, kind: Kind, name: &Name) -> Option<&Name> {
        if let Some(tenant) = self.in_set.get(&(kind, name.clone())) {
            return tenant.as_ref();
        }
        match kind {
            Kind::Trunk => self.stored.trunks.get(name)?.tenant.as_ref(),
            Kind::Gateway => self.stored.gateways.get(name)?.tenant.as_ref(),
            Kind::Flow => self.stored.flows.get(name)?.tenant.as_ref(),
            Kind::Schedule => self.stored.schedules.get(name)?.tenant.as_ref(),
            _ => None,
        }
    }

    /// The tenant of a resource. That of a number is its trunk's.
    pub fn of<'r>(&'r self, resource: &'r Resource) -> Option<&'r Name> {
        match resource {
            Resource::Number(number) => self.of_named(Kind::Trunk, number.trunk.as_ref()?),
            other => tenant_key(other)?.as_ref(),
        }
    }

    /// Where the set mixes a tenant's flow with the resources of others. Such a flow [serves](Flow::serves) only its tenant.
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
        _ => None,
    }
}
