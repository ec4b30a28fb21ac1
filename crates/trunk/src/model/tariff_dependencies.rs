//! What a tariff depends on: its base, the schedules of its bands, and the names that its rates use.

use std::collections::BTreeSet;

use serde::{Deserialize, Serialize};
use thiserror::Error;

use crate::billing::rating::pricing::{BASES_MAX, Pricing};
use crate::billing::tariff::terms::EEA;
use crate::model::resources::{ApplyError, Resources};
use crate::value::kind::Kind;
use crate::value::name::Name;
use crate::value::table::changed_keys;

/// Why a tariff can't price calls.
#[derive(Debug, Clone, PartialEq, Eq, Error, Serialize, Deserialize)]
#[non_exhaustive]
pub enum TariffError {
    /// Its chain of bases does not end in time.
    #[error(
        "its bases form a loop, or a chain of more than {}: change `base`",
        BASES_MAX
    )]
    Chain,
    /// This base has another currency.
    #[error("its base {0} has another currency, and prices are not converted")]
    Currency(Name),
    /// A rate has this band, which the tariff does not list.
    #[error("a rate has the band {0}: add that schedule to `bands`")]
    UnlistedBand(Name),
    /// A tenant could change its own prices, or those of others, by this schedule.
    #[error("its band {0} is a schedule that a tenant may change: use one without `tenant`")]
    TenantsBand(Name),
    /// A rate has this origin, which the tariff does not define.
    #[error("a rate has the origin `{0}`: add it to `origin_groups`, or write `EEA` or a prefix")]
    UnknownOrigin(String),
}

/// The tariffs whose prices may differ between two snapshots.
pub fn changed_tariffs(before: &Resources, after: &Resources) -> BTreeSet<Name> {
    affected(after, changed_terms(before, after).collect())
}

/// The tariffs and schedules that differ between two snapshots.
pub(crate) fn changed_terms<'a>(
    before: &'a Resources,
    after: &'a Resources,
) -> impl Iterator<Item = (Kind, Name)> {
    let tariffs =
        changed_keys(&before.tariffs, &after.tariffs).map(|name| (Kind::Tariff, name.clone()));
    let schedules = changed_keys(&before.schedules, &after.schedules)
        .map(|name| (Kind::Schedule, name.clone()));
    tariffs.chain(schedules)
}

/// Checks the tariffs that the changes since the last check affect.
pub(crate) fn check_tariffs(resources: &Resources) -> Result<(), ApplyError> {
    let changed = resources.index.unchecked_terms.iter().cloned().collect();
    for name in affected(resources, changed) {
        if let Some(tariff) = resources.pricing(&name)
            && let Err(why) = check(tariff)
        {
            return Err(ApplyError::Tariff { name, why });
        }
    }
    Ok(())
}

/// The tariffs among some resources, and all that depend on any of those.
fn affected(resources: &Resources, mut pending: Vec<(Kind, Name)>) -> BTreeSet<Name> {
    let mut tariffs = BTreeSet::new();
    while let Some((kind, name)) = pending.pop() {
        if kind == Kind::Tariff && !tariffs.insert(name.clone()) {
            continue;
        }
        let users = resources.index.links.naming((kind, name), Kind::Tariff);
        pending.extend(users.map(|user| (Kind::Tariff, user.clone())));
    }
    tariffs
}

fn check(tariff: Pricing<'_>) -> Result<(), TariffError> {
    if tariff.chain().all(|link| link.base.is_some()) {
        return Err(TariffError::Chain);
    }
    if let Some(base) = tariff.chain().find(|base| base.currency != tariff.currency) {
        return Err(TariffError::Currency(base.name.clone()));
    }
    if let Some(band) = tariff
        .rates
        .bands()
        .find(|band| !tariff.bands.contains(band))
    {
        return Err(TariffError::UnlistedBand(band.clone()));
    }
    for schedule in tariff.bands.iter().filter_map(|band| tariff.schedule(band)) {
        if schedule.tenant.is_some() {
            return Err(TariffError::TenantsBand(schedule.name.clone()));
        }
    }
    for origin in tariff.rates.origin_names() {
        if origin != EEA && !tariff.origin_groups.contains_key(origin) {
            return Err(TariffError::UnknownOrigin(origin.to_owned()));
        }
    }
    Ok(())
}
