//! Further prices in a row: for some callers, during a time band, or as a surcharge. Only an option gives a column such
//! a role, and a refusal proposes that option.

use trunk::Name;

use super::callers::{Callers, Groups, Side};
use super::headless;
use crate::cell::{self, is_in, quoted};
use crate::error::{OptionError, ReadError, RowError};
use crate::reading::Reading;
use crate::table::{Table, letter};

/// The beginnings of their roles, as in `from:EEA`.
pub(super) const FAMILIES: &[&str] = &["from:", "during:", "surcharge:"];

/// What a column's prices are for.
#[derive(Debug, Clone)]
pub(super) enum Variant {
    From(Vec<String>),
    During(Name),
    Surcharge(Callers),
}

pub(super) fn columns(table: &Table) -> impl Iterator<Item = usize> {
    (0..table.width()).filter(move |at| table.role(*at).is_some_and(|role| role.contains(':')))
}

/// The variant of each such column.
pub(super) fn of(table: &Table, groups: &Groups) -> Result<Vec<(usize, Variant)>, OptionError> {
    let invalid = |cause: RowError| OptionError::InvalidValue {
        option: "--column",
        cause,
    };
    let mut variants = Vec::new();
    for at in columns(table) {
        let variant = match table.role(at).and_then(|role| role.split_once(':')) {
            Some(("during", name)) => Variant::During(schedule(name).map_err(invalid)?),
            Some(("from", name)) => {
                let origins = groups.callers(name).map_err(invalid)?.into_origins();
                if origins.is_empty() {
                    return Err(OptionError::PriceOfOtherCallers { letter: letter(at) });
                }
                Variant::From(origins)
            }
            Some((_, name)) => Variant::Surcharge(groups.callers(name).map_err(invalid)?),
            None => continue,
        };
        variants.push((at, variant));
    }
    Ok(variants)
}

pub(super) fn schedule(name: &str) -> Result<Name, RowError> {
    Name::new(name).map_err(|_| RowError::NotASchedule { text: quoted(name) })
}

/// The band that a heading mentions, as the name of a schedule.
pub(super) fn band_in(heading: &str) -> Option<String> {
    let words = cell::words(heading);
    if words.concat().contains("offpeak") {
        return Some("off-peak".to_owned());
    }
    words
        .into_iter()
        .find(|word| is_in("peak day daytime evening night weekend", word))
}

/// Whether the user has taken the peak price for all times, as releases without time bands advised.
pub(super) fn is_peak_only(table: &Table) -> bool {
    let price = table.column("per_minute");
    price.is_some_and(|at| table.is_given(at))
        && columns(table).next().is_none()
        && band_in(table.heading(price)).is_none_or(|band| is_in("peak day daytime", &band))
}

/// Proposes roles for the columns of prices, if they need some. The table gets them, so that further doubts show.
pub(super) fn propose(table: &mut Table, reading: &mut Reading) -> Option<ReadError> {
    let main = table.column("per_minute");
    let mut prices = headless::decimal_columns(table);
    prices.retain(|at| super::unused::may_be_a_further_price(table, *at));
    if prices.is_empty() {
        return None;
    }
    prices.extend(main);
    prices.sort_unstable();
    let (roles, what) = if let Some(roles) = by_origin(table, &prices) {
        (
            roles,
            "the prices may depend on the caller: confirm that".to_owned(),
        )
    } else if let Some(roles) = by_band(table, &prices) {
        let names: Vec<&str> = roles
            .iter()
            .filter_map(|(_, role)| role.strip_prefix("during:"))
            .collect();
        let what = format!(
            "the prices may depend on the time: apply a schedule with the carrier's hours for `{}`, and import",
            names.join("` and `")
        );
        (roles, what)
    } else if let ([only], None) = (prices.as_slice(), main) {
        let what = format!(
            "if {} has the prices of a minute, name it",
            table.describe(*only)
        );
        (vec![(*only, "per_minute".to_owned())], what)
    } else {
        return None;
    };
    let cause = match (main, roles.iter().find(|(at, _)| Some(*at) != main)) {
        (Some(_), Some((at, _))) => format!("{} may hold prices", table.describe(*at)),
        _ => "no column has the role per_minute".to_owned(),
    };
    let mut options = Vec::new();
    for (at, role) in roles {
        options.push(format!("--column {role}={}", letter(at)));
        table.set(at, Some(&role));
        reading.offer_role(&role);
    }
    Some(ReadError::ProposedRoles {
        cause,
        what,
        options: options.join(" "),
    })
}

fn by_origin(table: &Table, prices: &[usize]) -> Option<Vec<(usize, String)>> {
    let main = table.column("per_minute");
    let with = |side: Side| {
        prices
            .iter()
            .copied()
            .find(|at| Side::of(table.heading(*at)) == Some(side))
    };
    let inside = with(Side::Inside).or(main)?;
    let outside = with(Side::Outside).or(main)?;
    if inside == outside || main.is_some_and(|at| at != inside && at != outside) {
        return None;
    }
    let roles = if super::surcharges::is_named_in(table.heading(outside)) {
        [(inside, "per_minute"), (outside, "surcharge:non-EEA")]
    } else if super::surcharges::is_named_in(table.heading(inside)) {
        [(inside, "surcharge:EEA"), (outside, "per_minute")]
    } else {
        [(inside, "from:EEA"), (outside, "per_minute")]
    };
    Some(roles.map(|(at, role)| (at, role.to_owned())).to_vec())
}

fn by_band(table: &Table, prices: &[usize]) -> Option<Vec<(usize, String)>> {
    let main = table.column("per_minute");
    let mut bands: Vec<(usize, String)> = Vec::new();
    for &at in prices {
        match band_in(table.heading(at)) {
            Some(band) if bands.iter().any(|(_, known)| *known == band) => return None,
            Some(band) => bands.push((at, band)),
            None if Some(at) == main => bands.push((at, String::new())),
            None => {}
        }
    }
    if bands.len() < 2 || is_peak_only(table) {
        return None;
    }
    // This one applies while no schedule is open.
    let rest = ["", "off-peak", "night", "evening"]
        .iter()
        .find_map(|name| bands.iter().position(|(_, band)| band == name))
        .unwrap_or(0);
    for (index, (_, band)) in bands.iter_mut().enumerate() {
        *band = if index == rest {
            "per_minute".to_owned()
        } else {
            format!("during:{band}")
        };
    }
    Some(bands)
}
