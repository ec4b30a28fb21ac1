//! Prefixes in dialled form that come before more specific international ones.

use std::collections::BTreeMap;

use smol_str::SmolStr;

use crate::billing::rating::pricing::Pricing;
use crate::model::index::carriers::{Carriers, PrefixTable, PstnRoutes};
use crate::model::resources::Resources;
use crate::numbering::national::NationalPlan;
use crate::numbering::number::{is_dialled_form, is_service_number};
use crate::value::name::Name;

/// Two prefixes that match the same calls, of which the less specific one wins.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct PrefixOverlap {
    /// The one that wins, such as `06`.
    pub dialled: String,
    /// The more specific one, such as `+3161`.
    pub international: String,
}

impl PrefixOverlap {
    /// The first among the rates of a tariff and its bases, for callers in a country.
    pub fn in_tariff(tariff: Pricing<'_>, plan: &NationalPlan) -> Option<PrefixOverlap> {
        if !tariff.chain().any(|link| link.rates.has_dialled_form()) {
            return None;
        }
        // A block of either form always counts.
        let prefixes = || {
            let priced = tariff
                .chain()
                .flat_map(|link| link.tariff().rates.iter())
                .filter(|rate| !rate.incoming && !rate.blocked);
            priced.map(|rate| rate.prefix.as_str())
        };
        let dialled: BTreeMap<String, &str> = prefixes()
            .filter_map(|prefix| Some((international_digits(prefix, plan)?, prefix)))
            .collect();
        if dialled.is_empty() {
            return None;
        }
        prefixes()
            .filter(|prefix| !is_dialled_form(prefix))
            .find_map(|prefix| {
                let digits = prefix.trim_start_matches('+');
                let (covered, winner) = (0..=digits.len())
                    .rev()
                    .find_map(|length| dialled.get_key_value(digits.get(..length)?))?;
                (covered != digits).then(|| PrefixOverlap {
                    dialled: (*winner).to_owned(),
                    international: prefix.to_owned(),
                })
            })
    }

    /// The first among a tenant's own routes and gateways, or without a tenant among the shared ones.
    pub fn in_routes(
        resources: &Resources,
        tenant: Option<&Name>,
        plan: &NationalPlan,
    ) -> Option<PrefixOverlap> {
        resources.index.carriers.overlap(tenant, plan)
    }

    /// The first in each tariff of a gateway.
    pub fn in_costs<'a>(
        resources: &'a Resources,
        plan: &NationalPlan,
    ) -> Vec<(&'a Name, PrefixOverlap)> {
        let names = resources.index.carriers.tariffs().keys();
        names
            .filter_map(|name| {
                Some((
                    name,
                    PrefixOverlap::in_tariff(resources.pricing(name)?, plan)?,
                ))
            })
            .collect()
    }
}

impl Carriers {
    /// The first overlap among a tenant's own routes and gateways, or among the shared ones.
    fn overlap(&self, tenant: Option<&Name>, plan: &NationalPlan) -> Option<PrefixOverlap> {
        let PstnRoutes { routes, gateways } = match tenant {
            Some(tenant) => self.own.get(tenant)?,
            None => &self.shared,
        };
        // A route comes before a gateway's prefix in any case, unless only the gateway has the dialled form.
        routes
            .overlap(routes, plan, |one, other| one.gateways == other.gateways)
            .or_else(|| gateways.overlap(gateways, plan, |one, other| one.name == other.name))
            .or_else(|| {
                gateways.overlap(routes, plan, |gateway, route| {
                    route.gateways.first() == Some(&gateway.name)
                })
            })
    }
}

impl<T> PrefixTable<T> {
    /// Its first prefix in dialled form that covers a longer one of `others`, unless both lead to the same gateways.
    fn overlap<U>(
        &self,
        others: &PrefixTable<U>,
        plan: &NationalPlan,
        is_same: impl Fn(&T, &U) -> bool,
    ) -> Option<PrefixOverlap> {
        // Digits sort after the plus.
        for (dialled, own) in self.table.range(SmolStr::new("0")..) {
            let Some(digits) = international_digits(dialled, plan) else {
                continue;
            };
            let start = format!("+{digits}");
            let longer = others.table.range(SmolStr::new(format!("{start}0"))..);
            for (international, theirs) in
                longer.take_while(|(prefix, _)| prefix.starts_with(&start))
            {
                if !theirs
                    .iter()
                    .all(|other| own.iter().any(|one| is_same(one, other)))
                {
                    return Some(PrefixOverlap {
                        dialled: dialled.to_string(),
                        international: international.to_string(),
                    });
                }
            }
        }
        None
    }
}

/// The international digits of a prefix, if it is written for the dialled form of long numbers.
fn international_digits(prefix: &str, plan: &NationalPlan) -> Option<String> {
    if !is_dialled_form(prefix) || is_service_number(prefix) {
        return None;
    }
    plan.read_prefix(prefix)
}
