//! A tariff plan of CGRateS, whose prefixes and prices are in several files. They are joined to one table.

use std::collections::BTreeMap;

use super::increments;
use crate::Reserve;
use crate::budget::{Budget, SHEET_BYTES};
use crate::cell::{is_in, quoted};
use crate::error::FileError;
use crate::sheet::{Row, Sheet};

/// Replaces the files of a tariff plan by a sheet for each of its rating plans. Other sheets are returned as they are.
pub(super) fn join(sheets: Vec<Sheet>, reserve: Reserve<'_>) -> Result<Vec<Sheet>, FileError> {
    let (Some(destinations), Some(rates), Some(bindings)) = (
        file(&sheets, "destinations")?,
        file(&sheets, "rates")?,
        file(&sheets, "destinationrates")?,
    ) else {
        if sheets.iter().any(has_rates_without_prefixes) {
            return Err(FileError::CgratesRatesAlone);
        }
        return Ok(sheets);
    };
    let rows: usize = sheets.iter().map(Sheet::len).sum();
    reserve(INDEX_BYTES * rows).map_err(FileError::Memory)?;
    let mut plan = TariffPlan {
        destinations: by_id(destinations),
        rates: by_id(rates),
        budget: Budget::new(reserve),
    };
    let Some(rating_plans) = file(&sheets, "ratingplans")? else {
        let mut sheet = plan.new_sheet("")?;
        for binding in data(bindings) {
            plan.add(&mut sheet, binding, "")?;
        }
        return Ok(vec![sheet]);
    };
    let bindings = by_id(bindings);
    let mut joined = Vec::new();
    for (name, entries) in by_id(rating_plans) {
        let mut sheet = plan.new_sheet(name)?;
        for entry in entries {
            let timing = entry.get(2);
            let band = if is_in("*any always", &timing.to_lowercase()) {
                ""
            } else {
                timing
            };
            for binding in find(&bindings, entry.get(1), "DestinationRates.csv")? {
                plan.add(&mut sheet, *binding, band)?;
            }
        }
        joined.push(sheet);
    }
    Ok(joined)
}

/// The rows of a file by their first cell.
type Index<'a> = BTreeMap<&'a str, Vec<Row<'a>>>;

struct TariffPlan<'a> {
    destinations: Index<'a>,
    rates: Index<'a>,
    budget: Budget<'a>,
}

impl TariffPlan<'_> {
    fn new_sheet(&mut self, name: &str) -> Result<Sheet, FileError> {
        self.budget.reserve(SHEET_BYTES)?;
        let mut sheet = Sheet::new(name, FORMAT.to_owned());
        sheet.push(1, HEADINGS.into_iter(), &mut self.budget)?;
        Ok(sheet)
    }

    /// Appends a row for each prefix of a row of DestinationRates.csv, with the line of that row.
    fn add(
        &mut self,
        sheet: &mut Sheet,
        binding: Row<'_>,
        time_band: &str,
    ) -> Result<(), FileError> {
        let destination = binding.get(1);
        let prices = prices(find(&self.rates, binding.get(2), "Rates.csv")?);
        let prefixes: Vec<&str> = match destination {
            "*any" => vec![destination],
            id => find(&self.destinations, id, "Destinations.csv")?
                .iter()
                .map(|row| row.get(1))
                .collect(),
        };
        for prefix in prefixes {
            let cells = [prefix, destination]
                .into_iter()
                .chain(prices)
                .chain([binding.get(5), time_band]);
            sheet.push(binding.line(), cells, &mut self.budget)?;
        }
        Ok(())
    }
}

/// The cells from `ConnectFee` to `Next increment` for the steps of one rate. A step has the cells ID, ConnectFee, Rate,
/// RateUnit, RateIncrement and GroupIntervalStart.
fn prices<'a>(steps: &[Row<'a>]) -> [&'a str; 6] {
    let seconds = |step: &Row<'_>, column: usize| increments::seconds(step.get(column));
    let is_first = |step: &Row<'_>| seconds(step, 5) == Ok(None);
    match steps {
        [only] if is_first(only) => [
            only.get(1),
            only.get(2),
            only.get(2),
            only.get(3),
            only.get(4),
            only.get(4),
        ],
        [first, next]
            if is_first(first)
                && seconds(first, 4) == seconds(next, 5)
                && seconds(first, 3) == seconds(next, 3) =>
        {
            [
                first.get(1),
                first.get(2),
                next.get(2),
                first.get(3),
                first.get(4),
                next.get(4),
            ]
        }
        _ => [
            "",
            "steps beyond a first and a further increment",
            "",
            "",
            "",
            "",
        ],
    }
}

fn file<'a>(sheets: &'a [Sheet], name: &str) -> Result<Option<&'a Sheet>, FileError> {
    let is_named = |sheet: &&Sheet| {
        let last = sheet
            .name()
            .rsplit('/')
            .next()
            .unwrap_or_default()
            .to_lowercase();
        last.strip_suffix(".csv") == Some(name)
    };
    let mut found = sheets.iter().filter(is_named);
    match (found.next(), found.next()) {
        (Some(first), Some(second)) if name == "destinationrates" => {
            Err(FileError::SeveralTariffPlans {
                first: quoted(first.name()),
                second: quoted(second.name()),
            })
        }
        (first, _) => Ok(first),
    }
}

fn has_rates_without_prefixes(sheet: &Sheet) -> bool {
    let is_header = |row: Row<'_>| row.get(1) == "ConnectFee" && row.get(5) == "GroupIntervalStart";
    sheet
        .row(0)
        .is_some_and(|row| is_header(row) && row.get(0).starts_with('#') && row.width() == 6)
}

/// The rows that are neither comments nor headings.
fn data(sheet: &Sheet) -> impl Iterator<Item = Row<'_>> {
    sheet
        .rows(0)
        .filter(|row| !row.get(0).starts_with('#') && !is_in("Id ID Tag", row.get(0)))
}

fn by_id(sheet: &Sheet) -> Index<'_> {
    let mut index = Index::new();
    for row in data(sheet) {
        index.entry(row.get(0)).or_default().push(row);
    }
    index
}

fn find<'i, 'a>(index: &'i Index<'a>, id: &str, file: &str) -> Result<&'i [Row<'a>], FileError> {
    index
        .get(id)
        .map(Vec::as_slice)
        .ok_or_else(|| FileError::MissingInTariffPlan {
            file: file.to_owned(),
            id: quoted(id),
        })
}

const FORMAT: &str = "CGRateS tariff plan, by the lines of DestinationRates.csv";
/// The last two have no role, so that the import stops if they have values.
const HEADINGS: [&str; 10] = [
    "Prefix",
    "Destination",
    "ConnectFee",
    "Initial rate",
    "Next rate",
    "RateUnit",
    "First increment",
    "Next increment",
    "Max cost",
    "Time band",
];
/// The memory of a row in an [`Index`].
const INDEX_BYTES: usize = 300;
