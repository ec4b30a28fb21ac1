//! Prices without a unit, in a file that names cents somewhere else. A deck often names its unit once for all columns.

use super::notes::{Note, Notes};
use super::unit::{self, Units};
use crate::cell;
use crate::error::ReadError;
use crate::money::{self, PriceParser};
use crate::sheet::Row;
use crate::table::Table;

/// Stops at a column whose bare prices may be in cents too. Returns a warning if they are too small for that.
///
/// `is_in_pence`: `p` and `ppm` stand for pence.
pub(super) fn check(
    table: &Table,
    notes: &Notes,
    units: &Units,
    currency: Option<&str>,
    is_in_pence: bool,
) -> Result<Option<String>, ReadError> {
    let prices = Prices::new(table, units, currency, is_in_pence);
    let Some(cents) = prices.find_cents(notes) else {
        return Ok(None);
    };
    let columns = unit::price_columns(table);
    let mut warning = None;
    for &at in &columns {
        let is_for_a_minute = !is_fee(table, at);
        if !prices.has_bare(at) || (!is_for_a_minute && cents.scope == Scope::OtherSheet) {
            continue;
        }
        let doubt = ReadError::MaybeInCents {
            column: table.describe(at),
            other: cents.place.clone(),
        };
        let is_small = prices.are_mostly_below(at, LOWEST_CENTS)
            || (is_for_a_minute
                && cents.scope != Scope::Rates
                && prices.are_usual_in_whole_units(at));
        // A fee's size says nothing about the price of a minute.
        let is_apart = columns
            .iter()
            .filter(|other| !(is_for_a_minute && is_fee(table, **other)))
            .flat_map(|other| {
                let in_cents = prices.written(*other, Stated::Cents);
                ratios(in_cents, prices.written(at, Stated::Nothing))
            })
            .all(|ratio| ratio >= APART_FACTOR);
        if !(is_small && is_apart) {
            return Err(doubt);
        }
        warning = Some(format!(
            "small prices are taken in whole units, although {doubt}"
        ));
    }
    Ok(warning)
}

/// Whether most prices of a minute are so small that they may be those of a second.
pub(super) fn may_be_for_a_second(table: &Table, units: &Units, main: usize) -> bool {
    Prices::new(table, units, None, false).are_mostly_below(main, ONE / 100)
}

/// `Rates in cents` or `Rates (ct)`, but not `Cent Telecom`, `Zone C` or `Stamford (CT)`.
fn sheet_names_cents(name: &str) -> bool {
    let lower = name.to_lowercase();
    let mut words = cell::words(name);
    words.retain(|word| word != "euro");
    words.windows(2).any(|two| {
        let is_enclosed = two[1].len() > 2 && lower.contains(&format!("({}", two[1]));
        money::is_cents(&two[1]) && (two[0] == "in" || is_enclosed)
    }) || name.contains("(ct)")
}

/// Where a file names cents.
struct Cents {
    place: String,
    scope: Scope,
}

/// What the cents are named for.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Scope {
    Rates,
    /// Many decks in whole units have their fees in cents.
    Fees,
    /// A sheet that is skipped.
    OtherSheet,
}

/// The prices of a table, by what it states about their unit.
struct Prices<'a> {
    table: &'a Table,
    units: &'a Units,
    currency: Option<&'a str>,
    is_in_pence: bool,
    /// The columns `currency` and `unit`, if they name cents in some row.
    row_units: Vec<usize>,
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Stated {
    Cents,
    WholeUnits,
    Nothing,
}

impl<'a> Prices<'a> {
    fn new(
        table: &'a Table,
        units: &'a Units,
        currency: Option<&'a str>,
        is_in_pence: bool,
    ) -> Prices<'a> {
        let row_units = ["currency", "unit"]
            .into_iter()
            .filter_map(|role| table.column(role))
            .filter(|at| table.values(*at).any(money::names_hundredths))
            .collect();
        Prices {
            table,
            units,
            currency,
            is_in_pence,
            row_units,
        }
    }

    /// The column or note with cents that is most likely to apply to the bare prices.
    fn find_cents(&self, notes: &Notes) -> Option<Cents> {
        let table = self.table;
        let main = table.column("per_minute")?;
        let found = |place: String, scope: Scope| {
            let place = format!("the unit in {place}");
            Some(Cents { place, scope })
        };
        if self.units.is_in_cents(main) {
            return Some(Cents {
                place: "the price".to_owned(),
                scope: Scope::Rates,
            });
        }
        let used = unit::price_columns(table);
        let has_cents = |at: &usize| {
            (self.is_headed_in_cents(*at) && table.values(*at).any(money::is_price))
                || table.values(*at).any(money::names_hundredths)
        };
        let (fees, rates): (Vec<usize>, Vec<usize>) =
            used.iter().copied().partition(|at| is_fee(table, *at));
        let column = rates
            .into_iter()
            .find(has_cents)
            .or(self.row_units.first().copied())
            .or_else(|| {
                (0..table.width()).find(|at| !used.contains(at) && self.may_share_unit(*at, main))
            });
        if let Some(at) = column {
            return found(table.describe(at), Scope::Rates);
        }
        let names_cents = |note: &&Note| note.abbreviates_cents(self.is_in_pence);
        if let Some(note) = notes.iter().find(names_cents) {
            return found(note.place(), Scope::Rates);
        }
        if sheet_names_cents(table.name()) {
            let place = format!("the name {}", cell::quoted(table.name()));
            return found(place, Scope::Rates);
        }
        if let Some(at) = fees.into_iter().find(has_cents) {
            return found(table.describe(at), Scope::Fees);
        }
        let mut skipped = notes.skipped();
        let note = skipped.find(|note| note.may_name_cents(self.is_in_pence))?;
        found(note.place(), Scope::OtherSheet)
    }

    /// Whether an unused column, such as that of another product, is in cents and has numbers like the bare ones of `main`.
    fn may_share_unit(&self, unused: usize, main: usize) -> bool {
        if !self.is_headed_in_cents(unused) {
            return false;
        }
        let its = self.numbers(unused).map(|price| Some(price?.0));
        let (mut near, mut far) = (0, 0);
        for ratio in ratios(its, self.written(main, Stated::Nothing)) {
            if ratio < OTHER_UNIT_FACTOR {
                near += 1;
            } else {
                far += 1;
            }
        }
        near > 0 && near >= far
    }

    fn has_bare(&self, at: usize) -> bool {
        self.written(at, Stated::Nothing)
            .any(|price| price.is_some())
    }

    fn are_mostly_below(&self, at: usize, bound: u64) -> bool {
        let (below, all) = self.count_below(at, bound);
        below * 2 > all
    }

    /// Whether the bare prices are like those of a deck for the world. In cents, many of those would be above 1.
    fn are_usual_in_whole_units(&self, at: usize) -> bool {
        let (low, all) = self.count_below(at, LOW_CENTS);
        let (below_one, _) = self.count_below(at, ONE);
        low * 2 >= all && below_one * 10 >= all * 9
    }

    /// Returns the number of a column's bare prices below a bound, and the number of all of them.
    fn count_below(&self, at: usize, bound: u64) -> (usize, usize) {
        let bare = self.written(at, Stated::Nothing).flatten();
        bare.fold((0, 0), |(below, all), price| {
            (below + usize::from(price < bound), all + 1)
        })
    }

    fn is_headed_in_cents(&self, at: usize) -> bool {
        let heading = self.table.heading(at);
        let is_named = unit::names_cents(heading, self.currency)
            || (self.is_in_pence && unit::names_pence(heading))
            || heading.contains("GBp")
            || heading.contains("GBX");
        is_named && !heading.to_lowercase().contains("per cent")
    }

    /// Each row's number in a column, if its cell has this statement.
    fn written(&self, at: usize, wanted: Stated) -> impl Iterator<Item = Option<u64>> {
        self.numbers(at).map(move |number| {
            let (price, stated) = number?;
            (stated == wanted).then_some(price)
        })
    }

    /// Each row's number in a column as it is written, if it is above zero.
    fn numbers(&self, at: usize) -> impl Iterator<Item = Option<(u64, Stated)>> {
        let table = self.table;
        let parser = PriceParser::new(None, table.values(at));
        let of_column = if self.units.is_in_cents(at) {
            Stated::Cents
        } else if money::currency(table.heading(at)).is_some() && !self.is_headed_in_cents(at) {
            Stated::WholeUnits
        } else {
            Stated::Nothing
        };
        table.body().map(move |row| {
            let text = row.get(at);
            // `1.234` is at least 1, whichever separator it has.
            let (price, stated) = match parser.read(text, false) {
                Ok(amount) if amount.names_cents => {
                    (amount.price.0.saturating_mul(100), Stated::Cents)
                }
                Ok(amount) if amount.currency.is_some() => (amount.price.0, Stated::WholeUnits),
                Ok(amount) => (amount.price.0, self.stated_in(row, of_column)),
                Err(_) if money::has_decimals(text) => (ONE, self.stated_in(row, of_column)),
                Err(_) => return None,
            };
            (price > 0).then_some((price, stated))
        })
    }

    fn stated_in(&self, row: Row<'_>, of_column: Stated) -> Stated {
        let mut cells = self.row_units.iter().map(|at| row.get(*at));
        if of_column != Stated::Nothing {
            of_column
        } else if cells.clone().any(money::names_hundredths) {
            Stated::Cents
        } else if cells.all(cell::is_blank) {
            Stated::Nothing
        } else {
            Stated::WholeUnits
        }
    }
}

/// Whether a column's amounts are charged beside the price of a minute.
fn is_fee(table: &Table, at: usize) -> bool {
    let is_surcharge = |role: &str| role.starts_with("surcharge");
    unit::is_for_a_call(table, at) || table.role(at).is_some_and(is_surcharge)
}

/// The number in cents divided by the bare one, in each row that has both.
fn ratios(
    in_cents: impl Iterator<Item = Option<u64>>,
    bare: impl Iterator<Item = Option<u64>>,
) -> impl Iterator<Item = u64> {
    in_cents
        .zip(bare)
        .filter_map(|(in_cents, bare)| in_cents?.checked_div(bare?))
}

const ONE: u64 = 1_000_000_000;
/// Hardly any call costs less than a tenth of a cent.
const LOWEST_CENTS: u64 = ONE / 10;
const LOW_CENTS: u64 = ONE / 10 * 3;
/// A number that is nearer than this to one in cents in its row may have the same unit.
const APART_FACTOR: u64 = 20;
/// A retail price may be 20 times the cost, so an unused column must be further away.
const OTHER_UNIT_FACTOR: u64 = 50;
