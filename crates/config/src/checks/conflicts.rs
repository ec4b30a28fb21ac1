//! Warnings about a change that only the resources of the whole cluster show.

use std::collections::{BTreeMap, BTreeSet};

use trunk::{Kind, Name, Number, Resource, Resources};

use crate::checks::source_addresses::{by_address, overlap, trunk_by_address};

/// Warnings about applying `set` to a cluster that has `all`: a source that another trunk or gateway already claims,
/// and a number that changes tenant.
pub fn conflicts(set: &[Resource], all: &Resources) -> Vec<String> {
    let mut warnings = shared_sources(set, all);
    warnings.extend(set.iter().filter_map(|resource| {
        resume_warning(resource, all).or_else(|| block_warning(resource, all))
    }));
    warnings.extend(
        set.iter()
            .filter_map(|resource| rates_warning(resource, all)),
    );
    warnings.extend(moved_numbers(set, all));
    warnings
}

/// Warnings about numbers that move to another trunk or tenant.
fn moved_numbers(set: &[Resource], all: &Resources) -> Vec<String> {
    // The tenant of each trunk of the set.
    let in_set: BTreeMap<&Name, Option<&Name>> = set
        .iter()
        .filter_map(|resource| match resource {
            Resource::Trunk(trunk) => Some((&trunk.name, trunk.tenant.as_ref())),
            _ => None,
        })
        .collect();
    let before = |trunk: &Name| all.trunks.get(trunk).map(|trunk| trunk.tenant.as_ref());
    let describe = |tenant: Option<&Name>| {
        tenant.map_or_else(
            || "no tenant".to_owned(),
            |tenant| format!("tenant `{tenant}`"),
        )
    };
    let mut warnings = Vec::new();
    for resource in set {
        if let Resource::Number(new) = resource
            && let Some(old) = all.numbers.get(&new.e164)
            && old.trunk != new.trunk
            && old
                .trunk
                .as_ref()
                .is_some_and(|trunk| !in_set.contains_key(trunk))
        {
            warnings.extend(stale_caller_ids(old, all));
        }
    }
    for resource in set {
        let (what, from, to) = match resource {
            Resource::Number(new) => {
                let from = all
                    .number(&new.e164)
                    .and_then(|old| before(old.trunk.as_ref()?));
                let to = |trunk: &Name| in_set.get(trunk).copied().or_else(|| before(trunk));
                ("number", from, new.trunk.as_ref().map_or(Some(None), to))
            }
            Resource::Trunk(new) => (
                "every number of trunk",
                before(&new.name),
                Some(new.tenant.as_ref()),
            ),
            _ => continue,
        };
        if let (Some(from @ Some(_)), Some(to)) = (from, to)
            && from != to
        {
            warnings.push(format!(
                "{what} {} moves from {} to {}",
                resource.name(),
                describe(from),
                describe(to)
            ));
        }
    }
    warnings
}

/// Warnings about taking a number from its trunk, if that trunk lists it as a caller ID.
pub fn stale_caller_ids(number: &Number, all: &Resources) -> Vec<String> {
    let Some(trunk) = all.trunk_of(number) else {
        return Vec::new();
    };
    let default = trunk
        .default_caller_id
        .iter()
        .map(|written| ("default_caller_id", written));
    let listed = default.chain(
        trunk
            .caller_ids
            .iter()
            .map(|written| ("caller_ids", written)),
    );
    let is_this_number = |written: &str| {
        all.number(&trunk.identity.number(written))
            .is_some_and(|found| found.e164 == number.e164)
    };
    let stale = listed.filter(|(_, written)| is_this_number(written));
    stale
        .map(|(key, written)| {
            format!(
                "trunk `{}` still presents {written}: change its `{key}`",
                trunk.name
            )
        })
        .collect()
}

/// A warning if a resource replaces one that is suspended, and is not.
fn resume_warning(new: &Resource, all: &Resources) -> Option<String> {
    let is_resumed = match new {
        Resource::Trunk(new) => !new.suspended && all.trunks.get(&new.name)?.suspended,
        Resource::Tenant(new) => !new.suspended && all.tenants.get(&new.name)?.suspended,
        _ => false,
    };
    is_resumed.then(|| {
        format!(
            "{} `{}` is suspended, and this resumes it: `suspended = true` keeps it so",
            new.kind(),
            new.name()
        )
    })
}

/// A warning if a tariff loses all its rates, or keeps them in another currency.
fn rates_warning(new: &Resource, all: &Resources) -> Option<String> {
    let Resource::Tariff(new) = new else {
        return None;
    };
    let old = all
        .tariffs
        .get(&new.name)
        .filter(|old| !old.rates.is_empty())?;
    let name = &new.name;
    if new.rates.is_empty() && new.base.is_none() {
        return Some(format!(
            "tariff `{name}` loses all its rates: a file without `rates` keeps them"
        ));
    }
    let is_relabelled = new.currency != old.currency && new.rates == old.rates;
    is_relabelled.then(|| {
        format!(
            "tariff `{name}` changes from {} to {}, and its rates are not converted",
            old.currency, new.currency
        )
    })
}

/// A warning if a single number has the name of a block, and so replaces all of it.
fn block_warning(new: &Resource, all: &Resources) -> Option<String> {
    let Resource::Number(number @ Number { e164, .. }) = new else {
        return None;
    };
    if number.last.is_some() {
        return None;
    }
    let last = all.numbers.get(e164)?.last.as_ref()?;
    Some(format!(
        "number {e164} has no `last`, so the rest of its block up to {last} is removed"
    ))
}

fn shared_sources(set: &[Resource], all: &Resources) -> Vec<String> {
    let mut claimed: BTreeMap<_, Vec<_>> = BTreeMap::new();
    for (new, access) in set
        .iter()
        .filter_map(|resource| Some((resource, by_address(resource)?)))
    {
        for network in &access.networks {
            claimed.entry(*network).or_default().push((new, access));
        }
    }
    if claimed.is_empty() {
        return Vec::new();
    }
    // Those of the set were compared with each other when it was read.
    let replaced: BTreeSet<(Kind, &str)> = set
        .iter()
        .map(|resource| (resource.kind(), resource.name()))
        .collect();
    let trunks = all
        .trunks
        .values()
        .map(|trunk| (Kind::Trunk, trunk.name.as_str(), trunk_by_address(trunk)));
    let others = trunks.chain(
        all.gateways
            .values()
            .map(|gateway| (Kind::Gateway, gateway.name.as_str(), Some(&gateway.access))),
    );
    let mut warnings = Vec::new();
    for (kind, name, theirs) in others.filter(|(kind, name, _)| !replaced.contains(&(*kind, name)))
    {
        let Some(theirs) = theirs else { continue };
        for network in &theirs.networks {
            let tied = claimed
                .get(network)
                .into_iter()
                .flatten()
                .filter(|(_, ours)| overlap(ours, theirs));
            warnings.extend(tied.map(|(new, _)| {
                format!(
                    "{} `{}`: {network} is also {kind} `{name}`: the source address alone can't distinguish them",
                    new.kind(),
                    new.name()
                )
            }));
        }
    }
    warnings
}
