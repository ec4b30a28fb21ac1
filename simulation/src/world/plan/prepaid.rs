//! Worlds in which the callers' tenant pays in advance: for a number of calls at one price, or by the second, with
//! credit reserved a minute at a time.

use cluster::State;
use config::{Notation, Passwords, Source};
use machine::{Rng, WallTime};
use trunk::{Money, Name, Rate, Resource, Tariff, Tenant};

use crate::world::plan::resale;

/// The tariff of the callers' prepaid tenant.
#[derive(Clone, Copy, Debug, PartialEq, Eq, serde::Serialize, serde::Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Prepaid {
    /// An answered call costs [`CALL`], however long it is, and there is money for this many.
    Calls(u8),
    /// Each second costs [`SECOND`], and there is more than enough money.
    Time,
    /// As `Calls`, but the price is a minimum charge with a margin.
    Minimums(u8),
    /// As `Time`, by a tariff with a margin. A second costs twice as much in its band, and a call at least three seconds.
    Bands,
}

/// The price of a call when billed per call, in millionths.
pub const CALL: u64 = 110_000;
/// The price of a second when billed per second, in millionths.
pub const SECOND: u64 = 10_000;

impl Prepaid {
    /// The prepaid mode of a seed's world; most have none. Drawn from a separate random stream.
    pub fn of(seed: u64) -> Option<Prepaid> {
        let mut rng = Rng::from_u64(seed ^ SALT);
        let is_prepaid = rng.below(6) == 0;
        let calls = 2 + u8::try_from(rng.below(14)).unwrap_or(0);
        let by_time = rng.below(3) == 0;
        is_prepaid.then_some(if by_time {
            Prepaid::Time
        } else {
            Prepaid::Calls(calls)
        })
    }

    /// The tenant's credit limit.
    pub fn credit(self) -> Money {
        match self {
            Prepaid::Calls(calls) | Prepaid::Minimums(calls) => Money(CALL * u64::from(calls)),
            Prepaid::Time | Prepaid::Bands => Money(1_000_000 * SECOND),
        }
    }

    /// The cost of an answered call of this duration.
    pub fn cost(self, answered: WallTime, ms: u64) -> u64 {
        // A second that has begun counts whole, and the first one always does.
        let for_time = SECOND * ms.div_ceil(1_000).max(1);
        match self {
            Prepaid::Calls(_) | Prepaid::Minimums(_) => CALL,
            Prepaid::Time => for_time,
            Prepaid::Bands => (for_time * resale::peak_factor(answered)).max(3 * SECOND),
        }
    }

    /// The tenant and its tariff.
    pub fn resources(self) -> Vec<Resource> {
        let tenant = Tenant {
            name: tenant(),
            credit: Some(self.credit()),
            ..Default::default()
        };
        let mut resources = vec![Resource::Tenant(Box::new(tenant))];
        match self {
            Prepaid::Calls(_) => resources.push(plain_tariff(Money(CALL), Money(0))),
            Prepaid::Time => resources.push(plain_tariff(Money(0), Money(60 * SECOND))),
            Prepaid::Minimums(_) => resources.extend(resold_tariff(1, CALL)),
            Prepaid::Bands => resources.extend(resold_tariff(SECOND, 3 * SECOND)),
        }
        resources
    }
}

fn resold_tariff(per_second: u64, minimum: u64) -> Vec<Resource> {
    let name = tariff();
    let rates = resale::rates(&name, "prefix = '+31'", 0, per_second, minimum);
    let source = Source {
        path: "tariff.toml".to_owned(),
        text: resale::toml(&name, &rates, ""),
    };
    config::read_resources(&[source], Notation::Toml, &Passwords::Refuse)
        .expect("the tariff is valid")
        .resources
}

fn plain_tariff(setup: Money, per_minute: Money) -> Resource {
    let rates = vec![Rate {
        incoming: false,
        prefix: "+31".into(),
        per_minute: per_minute.into(),
        setup: setup.into(),
        ..Default::default()
    }]
    .into();
    let tariff = Tariff {
        name: tariff(),
        currency: "EUR".to_owned(),
        increments: [1, 1],
        rates,
        ..Default::default()
    };
    Resource::Tariff(tariff)
}

/// The name of the paying tenant.
pub fn tenant() -> Name {
    Name::new("house").expect("a word")
}

/// The name of its tariff.
pub fn tariff() -> Name {
    Name::new("prices").expect("a word")
}

/// Whether the callers' tenant has no money left for another call, as a copy of the state has it.
pub fn is_spent(state: &State) -> bool {
    let tenants = state.resources().tenants.get(&tenant()).into_iter();
    let mut limited = tenants.filter_map(|tenant| Some((&tenant.name, tenant.credit?)));
    limited.any(|(name, credit)| {
        let (money, reserved) = state
            .balance(name)
            .map_or((0, 0), |balance| (balance.money.0, balance.reserved.0));
        i128::from(credit.0) + i128::from(money) - i128::from(reserved) < i128::from(CALL)
    })
}

/// Separates this random stream from those of the plan and its variety.
const SALT: u64 = 0x0C0F_FEE5_0000_0050;

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn one_seed_in_six_is_prepaid() {
        let drawn: Vec<Prepaid> = (1_000..1_600).filter_map(Prepaid::of).collect();
        assert!((70..130).contains(&drawn.len()), "{}", drawn.len());
        assert!(
            drawn.contains(&Prepaid::Time) && drawn.iter().any(|prepaid| *prepaid != Prepaid::Time)
        );
    }
}
