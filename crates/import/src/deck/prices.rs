//! The prices of a row, in whole units of the currency for a minute.

use trunk::UnitPrice;

use super::unit::{self, PRICE_ROLES, Period, Units};
use crate::cell::{self, is_blank, quoted};
use crate::error::{ReadError, RowError};
use crate::money::{self, PriceParser};
use crate::options::{self, RateOptions};
use crate::reading::Reading;
use crate::sheet::Row;
use crate::table::Table;

/// Reads the prices of one table.
pub(super) struct PriceReader<'a> {
    table: &'a Table,
    /// The column of each of [`PRICE_ROLES`].
    columns: [Option<usize>; 5],
    minimum_column: Option<usize>,
    currency_column: Option<usize>,
    unit_column: Option<usize>,
    /// The number of headings of a CSV file.
    width: Option<usize>,
    prices: PriceParser,
    units: Units,
    /// The cells of currency and unit in the row before, and their parsed values: most rows repeat them.
    last_unit: Option<((&'a str, &'a str), RowUnit)>,
    findings: Findings,
}

/// The properties of a table's prices, from its headings and cells.
#[derive(Debug, Default)]
pub(super) struct Findings {
    /// An ISO code or `$`, and where it stands.
    pub(super) currency: Option<(String, String)>,
    /// Whether some prices of a minute are in hundredths.
    pub(super) has_cents: bool,
    /// Whether some are for another time than a minute, or for a call.
    pub(super) has_other_periods: bool,
    /// The time that a price is for, in rows without a unit.
    pub(super) seconds: u32,
    /// The source of that decision; `None` if there is none, or it is the option.
    pub(super) unit_source: Option<String>,
}

/// The prices of one row.
#[derive(Debug, Default)]
pub(super) struct RowPrices {
    pub(super) per_minute: Option<UnitPrice>,
    pub(super) setup: UnitPrice,
    pub(super) minimum: Option<UnitPrice>,
    pub(super) intrastate: Option<UnitPrice>,
    pub(super) indeterminate: Option<UnitPrice>,
    /// The price of a minute after the first increment.
    pub(super) next_per_minute: Option<UnitPrice>,
}

#[derive(Debug, Clone, Copy)]
struct RowUnit {
    /// Whether its currency is in hundredths. That holds for all its prices.
    has_currency_in_cents: bool,
    /// Whether its prices of a minute are in hundredths, by its currency or its unit.
    is_in_cents: bool,
    period: Period,
}

impl<'a> PriceReader<'a> {
    pub(super) fn new(
        table: &'a Table,
        options: &RateOptions,
        units: Units,
    ) -> Result<PriceReader<'a>, ReadError> {
        let columns = PRICE_ROLES.map(|role| table.column(role));
        let decimals = [("point", '.'), ("comma", ','), (".", '.'), (",", ',')];
        let decimal = options::choice("--decimal", options.decimal.as_deref(), &decimals)?;
        let mut reader = PriceReader {
            table,
            columns,
            minimum_column: table.column("minimum_charge"),
            currency_column: table.column("currency"),
            unit_column: table.column("unit"),
            width: table.csv_width(),
            prices: PriceParser::new(
                decimal,
                unit::price_columns(table)
                    .into_iter()
                    .flat_map(|at| table.values(at)),
            ),
            findings: Findings {
                unit_source: units.source.clone(),
                seconds: match units.period {
                    Period::Seconds(seconds) => seconds,
                    Period::Call => 0,
                },
                ..Findings::default()
            },
            units,
            last_unit: None,
        };
        for at in unit::price_columns(table) {
            reader.note_currency(money::currency(table.heading(at)), at)?;
        }
        Ok(reader)
    }

    pub(super) fn finish(self) -> Findings {
        self.findings
    }

    /// `is_priced`: the row is neither blocked nor removed. Otherwise its cells may have words in place of prices.
    /// `variant` is a column that takes the place of `per_minute`.
    pub(super) fn read(
        &mut self,
        row: Row<'a>,
        variant: Option<usize>,
        is_priced: bool,
        reading: &mut Reading,
    ) -> Result<RowPrices, RowError> {
        let unit = self.unit(row)?;
        let mut columns = self.columns;
        columns[0] = variant.or(columns[0]);
        let mut read = [None; 6];
        for (price, column) in read
            .iter_mut()
            .zip(columns.into_iter().chain([self.minimum_column]))
        {
            let text = row.get(column);
            if let Some(at) = column
                && !is_blank(text)
                && (is_priced || money::is_price(text))
            {
                *price = Some(self.price(row, at, unit, reading)?);
            }
        }
        let [
            per_minute,
            setup,
            intrastate,
            indeterminate,
            next_per_minute,
            minimum,
        ] = read;
        let setup = setup.unwrap_or_default();
        self.findings.has_other_periods |= unit.period != Period::MINUTE;
        let Period::Seconds(seconds) = unit.period else {
            if intrastate.or(indeterminate).or(next_per_minute).is_some() {
                return Err(RowError::VaryingCallPrice);
            }
            let setup = UnitPrice(setup.0.saturating_add(per_minute.unwrap_or_default().0));
            return Ok(RowPrices {
                per_minute: per_minute.and(Some(UnitPrice(0))),
                setup,
                minimum,
                ..RowPrices::default()
            });
        };
        let for_a_minute =
            |price: Option<UnitPrice>| price.map(|price| scaled(price, 60, seconds)).transpose();
        Ok(RowPrices {
            per_minute: for_a_minute(per_minute)?,
            setup,
            minimum,
            intrastate: for_a_minute(intrastate)?,
            indeterminate: for_a_minute(indeterminate)?,
            next_per_minute: for_a_minute(next_per_minute)?,
        })
    }

    /// The unit by the row's own cells of currency and unit.
    fn unit(&mut self, row: Row<'a>) -> Result<RowUnit, RowError> {
        let cells = (row.get(self.currency_column), row.get(self.unit_column));
        if let Some((last_cells, unit)) = self.last_unit
            && last_cells == cells
        {
            return Ok(unit);
        }
        let mut unit = RowUnit {
            has_currency_in_cents: false,
            is_in_cents: false,
            period: self.units.period,
        };
        if let Some(at) = self.currency_column
            && !is_blank(cells.0)
        {
            unit.is_in_cents = money::names_hundredths(cells.0);
            unit.has_currency_in_cents = unit.is_in_cents;
            let code = money::currency(cells.0)
                .map_or_else(|| cells.0.to_ascii_uppercase(), str::to_owned);
            if code == "$" || (super::is_code(&code) && code != "CTS") {
                self.note_currency(Some(&code), at)?;
            } else if !unit.is_in_cents {
                return Err(RowError::NotACurrency {
                    text: quoted(cells.0),
                });
            }
            if unit.is_in_cents {
                self.findings.unit_source = Some(self.table.describe(at));
            }
        }
        if let Some(at) = self.unit_column
            && !is_blank(cells.1)
        {
            let is_for_a_minute = unit::names_minutes(self.table.heading(self.columns[0]));
            unit.period = unit::period(cells.1, at, is_for_a_minute)?;
            unit.is_in_cents |= money::names_hundredths(cells.1);
            self.note_currency(money::currency(cells.1), at)?;
            self.findings.unit_source = Some(self.table.describe(at));
        }
        self.last_unit = Some((cells, unit));
        Ok(unit)
    }

    fn price(
        &mut self,
        row: Row<'_>,
        at: usize,
        unit: RowUnit,
        reading: &mut Reading,
    ) -> Result<UnitPrice, RowError> {
        let text = row.get(at);
        let behind = row.get(at + 1);
        let is_split = self.width.is_some_and(|width| row.width() > width) && cell::is_digits(text);
        if is_split && behind.len() > 2 && cell::is_digits(behind) {
            return Err(RowError::SplitPrice {
                whole: text.to_owned(),
                decimals: behind.to_owned(),
            });
        }
        let is_setup = unit::is_for_a_call(self.table, at);
        let follows_row = unit.is_in_cents && !self.units.has_own_unit(at);
        // A unit such as `ct/min` does not apply to the price of a call.
        let is_unclear = follows_row && is_setup && !unit.has_currency_in_cents;
        let mut is_in_cents = (follows_row && !is_unclear) || self.units.is_in_cents(at);
        let mut amount = self.prices.read(text, is_in_cents)?;
        let is_bare = amount.currency.is_none() && !amount.names_cents;
        if is_unclear && is_bare && !is_in_cents && !self.units.is_given && amount.price.0 > 0 {
            return Err(RowError::MaybeInCents {
                column: self.table.describe(at),
            });
        }
        if is_in_cents && amount.currency.is_some() && !amount.names_cents {
            if self.units.is_headed_in_cents(at) || (follows_row && !is_setup) {
                return Err(RowError::WholeUnitsAmongCents { text: quoted(text) });
            }
            is_in_cents = false;
            amount = self.prices.read(text, false)?;
            if Some(at) == self.columns[0] {
                self.findings.unit_source = Some(self.table.describe(at));
            }
        }
        if amount.is_rounded {
            reading.warn("prices with more than nine decimals are rounded");
        }
        if Some(at) == self.columns[0] {
            self.findings.has_cents |= is_in_cents || amount.names_cents;
            if amount.names_cents && self.findings.unit_source.is_none() {
                self.findings.unit_source = Some(self.table.describe(at));
            }
        }
        self.note_currency(amount.currency, at)?;
        Ok(amount.price)
    }

    fn note_currency(&mut self, named: Option<&str>, column: usize) -> Result<(), RowError> {
        let Some(named) = named else { return Ok(()) };
        match &self.findings.currency {
            Some((known, _)) if money::is_compatible(named, known) => {}
            Some((known, _)) if !money::is_compatible(known, named) => {
                return Err(RowError::MixedCurrencies {
                    currency: named.to_owned(),
                    earlier: known.clone(),
                });
            }
            _ => self.findings.currency = Some((named.to_owned(), self.table.describe(column))),
        }
        Ok(())
    }
}

impl RowPrices {
    /// Makes one price of those for the first and the further increments. Every answered call pays the first increment
    /// whole, so the difference in its price becomes a part of the setup charge.
    pub(super) fn join_steps(
        &mut self,
        increments: Option<[u32; 2]>,
        reading: &mut Reading,
    ) -> Result<(), RowError> {
        let (Some(first), Some(next)) = (self.per_minute, self.next_per_minute) else {
            return Ok(());
        };
        if first == next {
            return Ok(());
        }
        let Some([seconds, _]) = increments else {
            return Err(RowError::FirstPriceWithoutLength);
        };
        let with_first = self.setup.0.saturating_add(scaled(first, seconds, 60)?.0);
        let setup = with_first.checked_sub(scaled(next, seconds, 60)?.0);
        let (Some(setup), None) = (setup, self.intrastate.or(self.indeterminate)) else {
            return Err(RowError::UnsupportedSteps { first, next });
        };
        self.setup = UnitPrice(setup);
        self.per_minute = Some(next);
        reading.warn("where the first increment has its own price, the difference is a part of `setup`: calls cost the same");
        Ok(())
    }
}

/// A price times a fraction, rounded half up.
fn scaled(price: UnitPrice, times: u32, divisor: u32) -> Result<UnitPrice, RowError> {
    let divisor = u128::from(divisor.max(1));
    let units = (u128::from(price.0) * u128::from(times) + divisor / 2) / divisor;
    u64::try_from(units)
        .map(UnitPrice)
        .map_err(|_| RowError::ScaledPriceTooLarge { price })
}
