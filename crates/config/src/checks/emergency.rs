//! Warns of a trunk whose emergency calls would reach no carrier.

use std::collections::BTreeMap;

use trunk::{DialPlan, Draft, Name, Number, Resource, Resources, Row, Trunk};

use crate::load::Loaded;
use crate::syntax::problem::Problems;

/// Plans the emergency calls of each trunk that can call at all.
pub(crate) fn check(loaded: &Loaded, problems: &mut Problems<'_>) {
    let resources = routing_resources(loaded);
    for item in &loaded.items {
        let Resource::Trunk(trunk) = &item.resource else {
            continue;
        };
        if let Some((message, mut hint)) = emergency_problem(&resources, trunk) {
            if resources.gateways.is_empty() {
                hint = "these files have no [[gateway]]: add one, or check them together with its file"
                    .to_owned();
            }
            problems.warning(item.file, &item.name_span(), message, Some(hint));
        }
    }
}

/// A message and a hint, if a trunk can't reach all emergency numbers of its country.
pub fn emergency_problem(resources: &Resources, trunk: &Trunk) -> Option<(String, String)> {
    if trunk.accounts.is_empty()
        && trunk::Accounts(resources)
            .numbers(&trunk.name)
            .next()
            .is_none()
        && trunk.access.networks.is_empty()
        && trunk.access.hosts.is_empty()
    {
        return None;
    }
    let dial_plan = DialPlan::new(resources, trunk);
    let numbers = resources.gate().unreachable_emergency_numbers(trunk);
    if numbers.is_empty() {
        return None;
    }
    let message = format!(
        "trunk `{}` can't make emergency calls to {}",
        trunk.name,
        numbers.join(", ")
    );
    let mut hint = "add [emergency] with these `numbers` and its `gateways`".to_owned();
    if let Some(plan) = dial_plan.national_plan() {
        let with_country = Trunk {
            country: Some(plan.country.to_owned()),
            ..trunk.clone()
        };
        if resources
            .gate()
            .unreachable_emergency_numbers(&with_country)
            .is_empty()
        {
            hint = format!("set country = \"{}\", or {hint}", plan.country);
        }
    }
    Some((message, hint))
}

/// The resources of the set that decide such a call. Of the numbers, those are extensions and each trunk's first.
fn routing_resources(loaded: &Loaded) -> Resources {
    let mut draft = Draft::default();
    let mut put = |resource| {
        draft
            .put(Row::Resource(resource))
            .expect("only a password can be refused")
    };
    let mut first_numbers: BTreeMap<&Option<Name>, &Number> = BTreeMap::new();
    for item in &loaded.items {
        match &item.resource {
            Resource::Number(number) if trunk::international(&number.e164).is_some() => {
                let first = first_numbers.entry(&number.trunk).or_insert(number);
                if number.e164 < first.e164 {
                    *first = number;
                }
            }
            Resource::Trunk(trunk) => {
                let owner = Trunk {
                    tenant: trunk.tenant.clone(),
                    ..Trunk::new(trunk.name.clone())
                };
                put(Resource::Trunk(Box::new(owner)));
            }
            Resource::Gateway(gateway) => {
                let mut gateway = gateway.clone();
                gateway.accounts.clear();
                put(Resource::Gateway(gateway));
            }
            Resource::Sink(_) | Resource::Flow(_) => {}
            other => put(other.clone()),
        }
    }
    for number in first_numbers.into_values() {
        put(Resource::Number(number.clone()));
    }
    draft.into_unchecked()
}
