//! Warnings about settings that overrule others: an emergency number an extension, `stop_on` a queue, and a prefix in
//! dialled form a more specific one. They depend on several resources, so they are found in the cluster's.

use std::collections::BTreeSet;
use std::fmt;
use std::sync::Arc;

use trunk::{DialPlan, Kind, Name, PrefixOverlap, Resource, Resources, TargetSpec, Trunk};

use super::LISTED_MAX;
use crate::access::Client;
use crate::http::blocking;

/// A likely mistake in the resources.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Warning {
    /// The name of the check in `banyan doctor`.
    pub(crate) check: &'static str,
    pub(crate) found: String,
    pub(crate) advice: String,
}

impl fmt::Display for Warning {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}: {}", self.found, self.advice)
    }
}

/// The warnings about one trunk that a client may see.
pub(crate) fn of_trunk(all: &Resources, trunk: &Trunk, client: &Client) -> BTreeSet<Warning> {
    let mut warnings = BTreeSet::from_iter(hidden_extensions(all, trunk));
    warnings.extend(hidden_emergency_numbers(trunk));
    warnings.extend(stopped_queue(all, trunk));
    if client.tenant.is_none() {
        warnings.extend(overlaps(all, &[trunk]));
    }
    warnings
}

/// The warnings about the trunks that a set affects. `all` has the set already.
pub(super) async fn of_set(all: Arc<Resources>, client: &Client, set: &[Resource]) -> Vec<String> {
    let affected = Affected::by(set);
    let client = client.clone();
    let find = move || affected.warnings(&all, &client);
    // A failure here must not hide that the change is committed.
    let warnings = blocking::run(find).await.unwrap_or_default();
    warnings
        .iter()
        .take(LISTED_MAX)
        .map(ToString::to_string)
        .collect()
}

/// What a set has changed.
#[derive(Default)]
struct Affected {
    kinds: BTreeSet<Kind>,
    tenants: BTreeSet<Name>,
    /// Its trunks, and those of its numbers.
    trunks: BTreeSet<Name>,
}

impl Affected {
    fn by(set: &[Resource]) -> Affected {
        let mut affected = Affected::default();
        for resource in set {
            affected.kinds.insert(resource.kind());
            match resource {
                Resource::Tenant(tenant) => {
                    affected.tenants.insert(tenant.name.clone());
                }
                Resource::Trunk(trunk) => {
                    affected.trunks.insert(trunk.name.clone());
                }
                Resource::Number(number) => affected.trunks.extend(number.trunk.clone()),
                _ => {}
            }
        }
        affected
    }

    fn warnings(mut self, all: &Resources, client: &Client) -> BTreeSet<Warning> {
        for tenant in &self.tenants {
            let own = all
                .mentions(Kind::Tenant, tenant)
                .filter(|by| by.kind == Kind::Trunk);
            self.trunks
                .extend(own.filter_map(|by| Name::new(&by.name).ok()));
        }
        let mut warnings = BTreeSet::new();
        for trunk in DialPlan::trunks_with_hidden_extensions(all) {
            // All trunks of a customer share its extensions.
            if self.kinds.contains(&Kind::Emergency)
                || self
                    .trunks
                    .iter()
                    .any(|name| all.is_same_customer(trunk, name))
            {
                warnings.extend(hidden_extensions(all, trunk));
            }
        }
        for trunk in self.trunks(all, &[]) {
            warnings.extend(hidden_emergency_numbers(trunk));
        }
        for trunk in self.trunks(all, &[Kind::Flow]) {
            if client.can_see(trunk.tenant.as_ref()) {
                warnings.extend(stopped_queue(all, trunk));
            }
        }
        if client.tenant.is_none() {
            warnings.extend(overlaps(
                all,
                &self.trunks(all, &[Kind::Tariff, Kind::Route, Kind::Gateway]),
            ));
        }
        warnings
    }

    /// The affected trunks: all, if the set has a resource of a kind that any trunk may use.
    fn trunks<'a>(&self, all: &'a Resources, shared: &[Kind]) -> Vec<&'a Trunk> {
        if shared.iter().any(|kind| self.kinds.contains(kind)) {
            return all.trunks.values().map(|trunk| &**trunk).collect();
        }
        self.trunks
            .iter()
            .filter_map(|name| Some(&**all.trunks.get(name)?))
            .collect()
    }
}

/// A warning if calls of a trunk to its customer's extensions leave as emergency calls.
pub(crate) fn hidden_extensions(all: &Resources, trunk: &Trunk) -> Option<Warning> {
    let numbers = Vec::from_iter(DialPlan::new(all, trunk).hidden_extensions());
    if numbers.is_empty() {
        return None;
    }
    Some(Warning {
        check: "extensions",
        found: format!(
            "calls of trunk `{}` to {} go to an emergency service, not to the extension of that number",
            trunk.name,
            numbers.join(", ")
        ),
        advice: "renumber the extension, or list the number in the trunk's `destinations.prefer_extension` or \
                 `destinations.prefer_emergency`"
            .to_owned(),
    })
}

/// A warning if a trunk prefers an extension to 112 or 911, which people dial for help in any country.
fn hidden_emergency_numbers(trunk: &Trunk) -> Option<Warning> {
    let has = |list: &[String], number: &str| {
        list.iter()
            .any(|listed| listed.trim_start_matches('+') == number)
    };
    let mut numbers = vec!["112", "911"];
    numbers.retain(|number| {
        has(&trunk.destinations.prefer_extension, number)
            && !has(&trunk.destinations.prefer_emergency, number)
    });
    if numbers.is_empty() {
        return None;
    }
    Some(Warning {
        check: "extensions",
        found: format!(
            "calls of trunk `{}` to {} reach no emergency service while the customer has an extension of that number",
            trunk.name,
            numbers.join(", ")
        ),
        advice:
            "renumber the extension, and take the number out of `destinations.prefer_extension`"
                .to_owned(),
    })
}

/// A warning if one busy agent keeps a queue from calling the others.
fn stopped_queue(all: &Resources, trunk: &Trunk) -> Option<Warning> {
    if !trunk.delivery.ends_hunt(486) || !has_queue(all, trunk) {
        return None;
    }
    Some(Warning {
        check: "queue",
        found: format!(
            "`delivery.stop_on` of trunk `{}` covers 486, so a queue tries no further agent after a busy one",
            trunk.name
        ),
        advice: "take 486 out of that list, or leave the list at its default".to_owned(),
    })
}

/// Whether calls to a trunk can reach a queue, or a flow with a queue names the trunk.
fn has_queue(all: &Resources, trunk: &Trunk) -> bool {
    let naming = all.flows_naming(Kind::Trunk, &trunk.name);
    if naming
        .filter_map(|name| all.flows.get(name))
        .any(|flow| flow.has_queue())
    {
        return true;
    }
    let flow_of = |target: &TargetSpec| match target.plain() {
        TargetSpec::Flow(name) => Some(name.clone()),
        _ => None,
    };
    let of_numbers = all
        .numbers_of(&trunk.name)
        .flat_map(|number| number.targets(trunk));
    let own = trunk
        .delivery
        .targets
        .iter()
        .chain(&trunk.delivery.failover);
    let mut pending: Vec<Name> = own.chain(of_numbers).filter_map(flow_of).collect();
    let mut seen = BTreeSet::new();
    while let Some(name) = pending.pop() {
        if let Some(flow) = all.flows.get(&name)
            && seen.insert(name)
        {
            if flow.has_queue() {
                return true;
            }
            pending.extend(
                flow.outline()
                    .targets
                    .iter()
                    .filter_map(|(_, target)| flow_of(target)),
            );
        }
    }
    false
}

/// Warnings about the tariffs and routes of some trunks. Each is read once for a country.
fn overlaps(all: &Resources, trunks: &[&Trunk]) -> Vec<Warning> {
    let mut warnings = Vec::new();
    let mut countries = BTreeSet::new();
    let mut tariffs = BTreeSet::new();
    for trunk in trunks {
        let Some(plan) = DialPlan::new(all, trunk).national_plan() else {
            continue;
        };
        let mut warn = |place: &str, overlap: PrefixOverlap| {
            let PrefixOverlap {
                dialled,
                international,
            } = overlap;
            warnings.push(Warning {
                check: "prefixes",
                found: format!(
                    "in {place}, the prefix {dialled} comes before the more specific {international} for calls that are \
                     dialled with {dialled} in {}",
                    plan.country
                ),
                advice: "write all prefixes with a plus if the more specific one should win".to_owned(),
            });
        };
        if countries.insert(plan.country) {
            if let Some(overlap) = PrefixOverlap::in_routes(all, None, plan) {
                warn("the routes and gateways", overlap);
            }
            for (name, overlap) in PrefixOverlap::in_costs(all, plan) {
                warn(&format!("tariff `{name}`"), overlap);
            }
        }
        if let Some(tenant) = &trunk.tenant
            && let Some(overlap) = PrefixOverlap::in_routes(all, Some(tenant), plan)
        {
            warn(
                &format!("the routes and gateways of tenant `{tenant}`"),
                overlap,
            );
        }
        if let Some(name) = &trunk.tariff
            && tariffs.insert((name, plan.country))
            && let Some(tariff) = all.pricing(name)
            && let Some(overlap) = PrefixOverlap::in_tariff(tariff, plan)
        {
            warn(&format!("tariff `{name}`"), overlap);
        }
    }
    warnings
}
