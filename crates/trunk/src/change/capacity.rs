//! Limits on the number of resources in a cluster. Only new input is checked; stored resources always load.

use crate::model::resource::Resource;
use crate::model::resources::{ApplyError, Resources};
use crate::value::kind::Kind;

/// The most trunks of a cluster.
pub const TRUNKS_MAX: usize = 250_000;
/// The most numbers of a cluster.
pub const NUMBERS_MAX: usize = 10_000_000;
/// The most rates of all tariffs together.
pub const RATES_MAX: usize = 10_000_000;

/// Refuses a set that would take a cluster with these resources above a limit.
pub fn check_capacity(all: &Resources, set: &[Resource]) -> Result<(), ApplyError> {
    check(all, set, [TRUNKS_MAX, NUMBERS_MAX, RATES_MAX])
}

fn check(
    all: &Resources,
    set: &[Resource],
    [trunks, numbers, rates]: [usize; 3],
) -> Result<(), ApplyError> {
    let within = |what: &str, before: usize, after: usize, limit: usize| {
        // A cluster that is already above a limit may keep its size.
        if after > limit.max(before) {
            return Err(ApplyError::TooMany {
                what: what.to_owned(),
                count: after,
                limit,
            });
        }
        Ok(())
    };
    for (kind, limit) in [(Kind::Trunk, trunks), (Kind::Number, numbers)] {
        let new = set
            .iter()
            .filter(|resource| resource.kind() == kind && !all.contains(kind, resource.name()))
            .count();
        within(kind.plural(), all.count(kind), all.count(kind) + new, limit)?;
    }
    let mut added = 0;
    let mut replaced = 0;
    for resource in set {
        if let Resource::Tariff(tariff) = resource {
            added += tariff.rates.len();
            replaced += all
                .tariffs
                .get(&tariff.name)
                .map_or(0, |old| old.rates.len());
        }
    }
    if added <= replaced {
        return Ok(());
    }
    let before = all.tariffs.values().map(|tariff| tariff.rates.len()).sum();
    within("rates", before, before + added - replaced, rates)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{Money, Name, Rate, Tariff, Trunk};

    fn trunk(name: &str) -> Resource {
        Resource::Trunk(Box::new(Trunk::new(Name::new(name).unwrap())))
    }

    fn tariff(name: &str, rates: u32) -> Resource {
        let rate = |n: u32| Rate {
            incoming: false,
            prefix: n.to_string().into(),
            per_minute: Money(1).into(),
            setup: Money(0).into(),
            ..Default::default()
        };
        let name = Name::new(name).unwrap();
        let rates = (0..rates).map(rate).collect();
        Resource::Tariff(Tariff {
            name,
            currency: "EUR".into(),
            increments: [1, 1],
            rates,
            ..Default::default()
        })
    }

    #[test]
    fn only_added_resources_count_towards_a_limit() {
        let mut all = Resources::default();
        all.apply(vec![trunk("a"), trunk("b"), tariff("t", 8)])
            .unwrap();
        let refusal = |set: &[Resource], limits| {
            check(&all, set, limits)
                .err()
                .map(|error| error.to_string())
        };
        assert_eq!(
            refusal(&[trunk("a"), trunk("c"), tariff("t", 10)], [3, 0, 10]),
            None
        );
        // Above a limit already, it can still be changed.
        assert_eq!(refusal(&[trunk("a"), tariff("t", 7)], [1, 0, 5]), None);
        assert_eq!(
            refusal(&[trunk("c"), trunk("d")], [3, 0, 10]).unwrap(),
            "this would make 4 trunks, and a cluster holds at most 3: delete some first"
        );
        assert!(
            refusal(&[tariff("u", 3)], [3, 0, 10])
                .unwrap()
                .starts_with("this would make 11 rates")
        );
    }
}
