//! The checks of a set of resources that depend on the client or on the stored resources.

use std::collections::BTreeSet;

use config::Severity;
use node::NodeHandle;
use trunk::{Name, Resource, Resources};

use super::{LISTED_MAX, flows, reserved, self_service};
use crate::access::Client;
use crate::http::etag::Condition;
use crate::problem::Problem;
use crate::resources::reserved::OwnAddresses;

/// A resource as it is stored before a change. It is boxed, so that a large set of new ones needs no room for it.
pub(crate) type Stored = Option<Box<Resource>>;

/// Checks that the client may apply these resources, and returns their previous versions. With them come warnings
/// about the mistakes that a flow has already.
pub(super) fn check_allowed(
    client: &Client,
    set: &config::ResourceSet,
    resources: &Resources,
    condition: &Condition,
) -> Result<(Vec<Stored>, Vec<String>), Problem> {
    condition.check_version(resources.version)?;
    let added = self_service::check_additions(client, &set.resources, resources)?;
    let before: Vec<Stored> = set
        .resources
        .iter()
        .map(|new| {
            resources
                .get(new.kind(), new.name())
                .map(|old| Box::new(client.redact(old)))
        })
        .collect();
    let pairs = || before.iter().map(Option::as_deref).zip(&set.resources);
    let forbidden: Vec<String> = pairs()
        .filter_map(|(old, new)| {
            let blank = self_service::blank(new, client.tenant.as_ref());
            client.refusal_of_change(old.or(blank.as_ref()), new, resources, &added)
        })
        .take(LISTED_MAX)
        .collect();
    if !forbidden.is_empty() {
        return Err(Problem::forbidden(forbidden.join("\n")));
    }
    for (old, new) in pairs() {
        condition.check(old, new.kind(), new.name())?;
    }
    let (in_steps, known): (Vec<_>, Vec<_>) = flows::mistakes(client, set, resources)
        .into_iter()
        .partition(|mistake| mistake.severity == Severity::Error);
    let mut errors = set.unresolved(|kind, name| resources.contains(kind, name));
    errors.extend(in_steps);
    if !errors.is_empty() {
        return Err(Problem::resources(&errors));
    }
    flows::check_complete(&set.resources, resources)?;
    let known = known.iter().map(ToString::to_string).collect();
    let refused = cnam_conflicts(&set.resources, resources);
    if refused.is_empty() {
        Ok((before, known))
    } else {
        Err(Problem::invalid_file(refused))
    }
}

/// Refuses a tenant's targets at addresses that it may not name.
pub(super) fn check_targets(
    node: &NodeHandle,
    tenant: &Name,
    before: &[Stored],
    set: &[Resource],
    all: &Resources,
) -> Result<(), Problem> {
    let own = OwnAddresses::of(node);
    let mut refused = Vec::new();
    for (old, new) in before.iter().zip(set) {
        let blank = self_service::blank(new, Some(tenant));
        match (old.as_deref().or(blank.as_ref()), new) {
            (Some(Resource::Flow(old)), Resource::Flow(new)) => {
                refused.extend(flows::refused(node, old, new, all, &own))
            }
            (Some(old), new) => refused.extend(
                reserved::refused(node, old, new, all, &own)
                    .or_else(|| reserved::refused_service(node, old, new, all, &own)),
            ),
            (None, _) => {}
        }
    }
    if refused.is_empty() {
        Ok(())
    } else {
        Err(Problem::forbidden(refused.join("\n")))
    }
}

/// The numbers with a `cnam` that a stored trunk does not allow. Trunks of the set itself were checked when it was parsed.
fn cnam_conflicts(set: &[Resource], resources: &Resources) -> Vec<String> {
    let in_set: BTreeSet<&Name> = set
        .iter()
        .filter_map(|resource| match resource {
            Resource::Trunk(trunk) => Some(&trunk.name),
            _ => None,
        })
        .collect();
    let refused = set.iter().filter_map(|resource| match resource {
        Resource::Number(number)
            if number
                .trunk
                .as_ref()
                .is_some_and(|trunk| !in_set.contains(trunk)) =>
        {
            let kind = number.stored_name_conflict(resources.trunk_of(number)?)?;
            Some(format!(
                "number {}: no name can be stored for {kind}; leave cnam out",
                number.e164
            ))
        }
        _ => None,
    });
    refused.collect()
}
