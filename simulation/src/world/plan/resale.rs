//! Tariffs that are another one plus a margin, with a time band and a minimum charge. The oracles calculate their prices
//! from the constants here, and use none of the product's rating.

use machine::{Rng, WallTime};

use crate::world::plan::Plan;
use crate::world::plan::prepaid::Prepaid;
use crate::world::plan::script::Feature;

/// Gives some of a world's payers such a tariff.
pub(crate) fn draw(plan: &mut Plan) {
    let mut rng = Rng::from_u64(plan.seed ^ SALT);
    if rng.below(2) == 0 {
        return;
    }
    plan.variety.prepaid = match plan.variety.prepaid {
        Some(Prepaid::Calls(calls)) => Some(Prepaid::Minimums(calls)),
        Some(Prepaid::Time) => Some(Prepaid::Bands),
        other => other,
    };
    for tenant in &mut plan.tenants {
        if rng.below(2) == 0 {
            tenant.trunk.0.insert(Feature::Resold);
        }
    }
}

/// The factor of the price of a second in a call with this answer: 2 in the band, and else 1.
pub(crate) const fn peak_factor(answered: WallTime) -> u64 {
    match answered.0.div_euclid(60_000).rem_euclid(24 * 60) {
        0 | 2 | 4 => 2,
        _ => 1,
    }
}

/// A rate of the base as TOML, within and outside the band. The amounts are in millionths, and include the margin.
pub(crate) fn rates(name: &str, keys: &str, setup: u64, per_second: u64, minimum: u64) -> String {
    let cost = |price: u64| {
        let billionths = price * 800;
        format!(
            "{}.{:09}",
            billionths / 1_000_000_000,
            billionths % 1_000_000_000
        )
    };
    let keys = format!(
        "{keys}, setup = '{}', minimum = '{}'",
        cost(setup),
        cost(minimum)
    );
    format!(
        "{{ {keys}, per_minute = '{}', band = '{name}-peak' }}, {{ {keys}, per_minute = '{}' }}",
        cost(120 * per_second),
        cost(60 * per_second)
    )
}

/// The tariff with its base and its schedule. A world begins at midnight in UTC, which is 05:45 in Nepal.
///
/// `keys` are further lines of the tariff with the margin.
pub(crate) fn toml(name: &str, rates: &str, keys: &str) -> String {
    format!(
        "[[schedule]]\nname = '{name}-peak'\ntime_zone = 'Asia/Kathmandu'\n\
         hours = ['05:45-05:46', '05:47-05:48', '05:49-05:50']\n\
         [[tariff]]\nname = '{name}-cost'\ncurrency = 'EUR'\nbands = ['{name}-peak']\nrates = [{rates}]\n\
         [[tariff]]\nname = '{name}'\ncurrency = 'EUR'\nbase = '{name}-cost'\nmargin_percent = 25\nrates = []\n{keys}"
    )
}

/// Separates this random stream from the others of a seed.
const SALT: u64 = 0x07E5_A1E0_0000_0025;
