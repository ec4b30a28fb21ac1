//! Prices without a unit, in a file that names cents somewhere else. A deck often names its unit once for all columns.

use trunk::UnitPrice;

use super::notes::Notes;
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
    let Some(other) = prices.place_of_cents(notes) else {
        return Ok(None);
    };
    let columns = unit::price_columns(table);
    let lowest_in_cents = columns
        .iter()
        .flat_map(|at| prices.written(*at, Stated::Cents))
        .min();
    let mut warning = None;
    for at in columns {
        let bare = || prices.written(at, Stated::Nothing);
        let Some((lowest, highest)) = bare().min().zip(bare().max()) else {
            continue;
        };
        let doubt = ReadError::MaybeInCents {
            column: table.describe(at),
            other: other.clone(),
        };
        // No deck in cents has only tiny prices for all callers, but the price of one band or origin may be tiny.
        let is_main = table.role(at) == Some("per_minute");
        let is_small = lowest < LOWEST_CENTS || (is_main && highest < LOW_CENTS);
        let is_apart = lowest_in_cents.is_none_or(|cents| cents.0 / APART_FACTOR >= lowest.0);
        if !(is_small && is_apart) {
            return Err(doubt);
        }
        warning = Some(format!(
            "small prices are taken in whole units, although {doubt}"
        ));
    }
    Ok(warning)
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

    /// The first column or note that names cents.
    fn place_of_cents(&self, notes: &Notes) -> Option<String> {
        let table = self.table;
        if table
            .column("per_minute")
            .is_some_and(|at| self.units.is_in_cents(at))
        {
            return Some("the price".to_owned());
        }
        // The unit may head a column that is not used, such as that of another product.
        let by_heading = (0..table.width())
            .find(|at| self.is_headed_in_cents(*at) && table.values(*at).any(money::is_price));
        let by_cells = || {
            let mut columns = unit::price_columns(table).into_iter();
            columns.find(|at| table.values(*at).any(money::names_hundredths))
        };
        match by_heading
            .or(self.row_units.first().copied())
            .or_else(by_cells)
        {
            Some(at) => Some(format!("the unit in {}", table.describe(at))),
            None => notes
                .iter()
                .find(|note| note.abbreviates_cents(self.is_in_pence))
                .map(|note| format!("the unit in {}", note.place())),
        }
    }

    fn is_headed_in_cents(&self, at: usize) -> bool {
        let heading = self.table.heading(at);
        let is_named = unit::names_cents(heading, self.currency)
            || (self.is_in_pence && unit::names_pence(heading))
            || heading.contains("GBp")
            || heading.contains("GBX");
        is_named && !heading.to_lowercase().contains("per cent")
    }

    /// The numbers above zero in a column, as they are written, in the cells with this statement.
    fn written(&self, at: usize, wanted: Stated) -> impl Iterator<Item = UnitPrice> {
        let table = self.table;
        let parser = PriceParser::new(None, table.values(at));
        let of_column = if self.units.is_in_cents(at) {
            Stated::Cents
        } else if money::currency(table.heading(at)).is_some() && !self.is_headed_in_cents(at) {
            Stated::WholeUnits
        } else {
            Stated::Nothing
        };
        table.body().filter_map(move |row| {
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
            (stated == wanted && price > 0).then_some(UnitPrice(price))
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

const ONE: u64 = 1_000_000_000;
/// Hardly any call costs less than a tenth of a cent.
const LOWEST_CENTS: UnitPrice = UnitPrice(ONE / 10);
const LOW_CENTS: UnitPrice = UnitPrice(ONE / 2);
/// Numbers that are nearer than this to those in cents have the same unit, as in a US deck.
const APART_FACTOR: u64 = 5;
