//! The other sheets of a deck's file, sorted by what they hold.

use std::collections::{BTreeMap, BTreeSet};

use super::callers::{self, Groups, key};
use super::headings::{self, PREFIX_ROLES};
use super::notes::{NOTES_MAX, Notes};
use super::settled::{self, Ignored};
use super::status::{self, Status};
use super::subjects::{Subject, Subjects};
use super::{headless, increments, surcharges};
use crate::budget::Budget;
use crate::cell::{self, quoted};
use crate::error::ReadError;
use crate::options::{self, Layout};
use crate::reading::Reading;
use crate::sheet::{Row, Sheet};
use crate::table::Table;
use crate::{Reserve, date, money};

/// A sheet whose rows change rates.
pub(super) struct TermSheet {
    pub(super) table: Table,
    pub(super) kind: Kind,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Kind {
    /// With the column of the amounts.
    Surcharges(usize),
    Increments,
    /// Removed or blocked codes, with the status that the sheet's name gives them.
    Codes(Status),
}

/// Finds a deck's table. If it has prices by destination, and another sheet their codes, the two are joined.
pub(super) fn find_table(
    bytes: &[u8],
    layout: Layout<'_>,
    reading: &mut Reading,
    reserve: Reserve<'_>,
) -> Result<Table, ReadError> {
    let vocabulary = headings::vocabulary();
    let mut table = Table::search(bytes, layout, &vocabulary, reading, reserve)?;
    if !matches!(table.doubt, Some(ReadError::MissingRole { .. })) {
        return Ok(table);
    }
    let is_named = |table: &Table| table.has_header() && table.column("destination").is_some();
    let has_prices = |table: &Table| {
        is_named(table) && !has_codes(table) && table.column("per_minute").is_some()
    };
    let has_only_codes = |table: &Table| {
        is_named(table)
            && has_codes(table)
            && headless::decimal_columns(table).is_empty()
            && table.column("per_minute").is_none()
            && status_in_name(table) == Status::Unknown
    };
    let all = || std::iter::once(&table).chain(&table.others);
    let mut prices: Vec<&Table> = all().filter(|sheet| has_prices(sheet)).collect();
    if layout.sheet.is_some() && has_prices(&table) {
        prices.truncate(1);
    }
    let codes: Vec<&Table> = all().filter(|sheet| has_only_codes(sheet)).collect();
    let (&[prices], &[codes]) = (prices.as_slice(), codes.as_slice()) else {
        return Ok(table);
    };
    let sheet = join(prices, codes, reading, reserve)?;
    let used = [prices.name().to_owned(), codes.name().to_owned()];
    let mut joined = Table::of(
        sheet,
        &options::pairs("--column", layout.columns)?,
        &vocabulary,
    );
    joined.others = std::mem::take(&mut table.others);
    joined.others.push(table);
    joined
        .others
        .retain(|other| used.iter().all(|name| name != other.name()));
    joined.report(reading);
    Ok(joined)
}

/// Repeats each row of prices for each row of codes with its destination.
fn join(
    prices: &Table,
    codes: &Table,
    reading: &mut Reading,
    reserve: Reserve<'_>,
) -> Result<Sheet, ReadError> {
    let mut budget = Budget::new(reserve);
    let mut by_name: BTreeMap<String, Vec<Row<'_>>> = BTreeMap::new();
    for row in codes.body().filter(|row| row.cells().any(cell::is_numeric)) {
        budget.reserve(INDEX_BYTES)?;
        by_name
            .entry(key(row.get(codes.column("destination"))))
            .or_default()
            .push(row);
    }
    let added: Vec<usize> = (0..codes.width())
        .filter(|at| codes.role(*at) != Some("destination"))
        .collect();
    let mut unpriced: BTreeSet<&String> = by_name.keys().collect();
    let mut sheet = Sheet::new(prices.name(), reading.format.clone());
    let header = prices.title_rows().count();
    for (index, row) in prices.rows().enumerate() {
        let own = (0..prices.width()).map(|at| row.get(at));
        let name = key(row.get(prices.column("destination")));
        if index == header {
            sheet.push(
                row.line(),
                own.chain(added.iter().map(|at| codes.heading(*at))),
                &mut budget,
            )?;
        } else if let Some(matches) = by_name.get(&name)
            && index > header
        {
            unpriced.remove(&name);
            for code in matches {
                sheet.push(
                    row.line(),
                    own.clone().chain(added.iter().map(|at| code.get(*at))),
                    &mut budget,
                )?;
            }
        } else {
            sheet.push(row.line(), own, &mut budget)?;
        }
    }
    reading.assume("prefixes", "those of each destination", &describe(codes));
    if !unpriced.is_empty() {
        reading.warn(&format!(
            "{} destination(s) on {} have no price",
            unpriced.len(),
            describe(codes)
        ));
    }
    Ok(sheet)
}

/// Returns the sheets with terms. The text of the others is added to `notes`, and their origin groups to `groups`.
pub(super) fn sort(
    main: &mut Table,
    notes: &mut Notes,
    groups: &mut Groups,
    ignored: &mut Ignored<'_>,
    is_chosen: bool,
    reading: &mut Reading,
) -> Result<Vec<TermSheet>, ReadError> {
    let mut others = std::mem::take(&mut main.others);
    let main = &*main;
    others.retain(|other| !ignored.has_sheet(other.name(), reading));
    let is_other_deck = |other: &Table| kind(other).is_none() && is_deck(other);
    let decks = others.iter().filter(|other| is_other_deck(other));
    let subjects = Subjects::new(main.name(), decks.map(Table::name));
    others.retain(|other| {
        if is_other_deck(other) {
            let rows = other.rows().count();
            reading.warn(&format!("{} with {rows} rows is not read", describe(other)));
            return false;
        }
        let subject = if kind(other).is_some() && is_about_messages(other) {
            Subject::Other
        } else {
            subjects.of(other.name())
        };
        match subject {
            Subject::Other => reading.warn(&format!(
                "{} is not read, since it is about something else than {}: give any terms for these rates as options",
                describe(other),
                describe(main)
            )),
            Subject::Unknown if is_chosen => reading.warn(&format!(
                "{} counts as a part of {}: if it is about something else, leave it out with {}",
                describe(other),
                describe(main),
                settled::ignore_option(other.name())
            )),
            Subject::Unknown | Subject::Same => {}
        }
        if subject == Subject::Other {
            notes.add_skipped_sheet(other);
        }
        subject != Subject::Other
    });
    let mut sheets = Vec::new();
    let mut rest = Vec::new();
    for table in others {
        match kind(&table) {
            Some(kind) => sheets.push(TermSheet { table, kind }),
            None => rest.push(table),
        }
    }
    let mut names = BTreeSet::from(["eea".to_owned()]);
    for table in sheets.iter().map(|sheet| &sheet.table).chain([main]) {
        if !rest.is_empty() {
            names.extend(origin_names(table));
        }
    }
    names.retain(|name| !groups.has(name));
    for table in &rest {
        if !read_groups(table, &names, groups, reading)? {
            notes.add_sheet(table, |_| true);
            let rows = table.rows().count();
            if has_codes(table) || rows > NOTES_MAX {
                reading.warn(&format!("{} with {rows} rows is not read", describe(table)));
            } else {
                reading.assume("notes", &format!("{rows} line(s)"), &describe(table));
            }
        }
    }
    for sheet in sheets.iter().filter(|sheet| sheet.kind == Kind::Increments) {
        notes.add_sheet(&sheet.table, |row| !is_data(&sheet.table, row));
    }
    Ok(sheets)
}

pub(super) fn describe(table: &Table) -> String {
    format!("the sheet {}", quoted(table.name()))
}

/// Whether a row is below the header, and has a number and a further cell, or a code.
pub(super) fn is_data(table: &Table, row: Row<'_>) -> bool {
    let has_number = |text: &str| text.starts_with(char::is_numeric) || money::is_price(text);
    table
        .body()
        .next()
        .is_some_and(|first| first.line() <= row.line())
        && row.cells().any(has_number)
        && (row.filled().nth(1).is_some() || row.cells().any(cell::is_numeric))
}

pub(super) fn has_codes(table: &Table) -> bool {
    let mut columns = PREFIX_ROLES.iter().filter_map(|role| table.column(role));
    columns.any(|at| table.most_values_are(at, cell::is_numeric))
}

fn kind(table: &Table) -> Option<Kind> {
    let has = |role: &str| table.column(role).is_some();
    let has_places = has_codes(table) || has("destination") || has("country");
    if let Some(at) = charges(table) {
        return Some(Kind::Surcharges(at));
    }
    let named = status_in_name(table);
    if named != Status::Unknown && has_codes(table) {
        return Some(Kind::Codes(named));
    }
    if is_deck(table) {
        return None;
    }
    let mut steps = ["increments", "first_increment", "next_increment"]
        .into_iter()
        .filter_map(|role| table.column(role));
    let are_increments = |text: &str| increments::pair(text).is_ok();
    if has_places
        && (table.has_header() || has_codes(table))
        && steps.any(|at| table.most_values_are(at, are_increments))
    {
        return Some(Kind::Increments);
    }
    let has_seconds = |at: &usize| {
        table.most_values_are(*at, increments::is_usual)
            && table.values(*at).any(|text| text != "1")
    };
    if has_places
        && ["increment", "interval", "takt", "rounding"]
            .iter()
            .any(|stem| key(own_name(table)).contains(stem))
        && table.unused().iter().any(has_seconds)
    {
        return Some(Kind::Increments);
    }
    (has_codes(table) && has("status")).then_some(Kind::Codes(Status::Unknown))
}

/// The column of a sheet's charges by origin or by destination.
fn charges(table: &Table) -> Option<usize> {
    let has = |role: &str| table.column(role).is_some();
    let is_headed = |at: usize| surcharges::is_named_in(table.heading(at));
    let has_amounts = |at: &usize| {
        let has_prefixes = table
            .role(*at)
            .is_some_and(|role| role == "origins" || PREFIX_ROLES.contains(&role));
        let is_charged = |text: &str| {
            money::has_decimals(text)
                || (is_headed(*at) && text.contains(|c| ('1'..='9').contains(&c)))
        };
        !has_prefixes && table.most_values_are(*at, is_amount) && table.values(*at).any(is_charged)
    };
    let amounts: Vec<usize> = (0..table.width()).filter(has_amounts).collect();
    let at = *amounts
        .iter()
        .find(|at| is_headed(**at))
        .or(amounts.first())?;
    // `Description` heads fees of all kinds, which are read as notes.
    let has_destinations =
        has_codes(table) || key(table.heading(table.column("destination"))).starts_with("dest");
    if !has_destinations && !has("country") && !has("origins") {
        return None;
    }
    // Numbers have a set-up fee too, beside their monthly one.
    let is_monthly = |at: usize| {
        ["month", "mrc"]
            .iter()
            .any(|stem| key(table.heading(at)).contains(stem))
    };
    let is_fee = has_destinations
        && super::unit::is_for_a_call(table, at)
        && !(0..table.width()).any(is_monthly);
    let is_whole_deck = has_codes(table) && has("per_minute");
    let is_charge = is_headed(at) || has("origins") || is_fee;
    (surcharges::is_named_in(own_name(table)) || (is_charge && !is_whole_deck)).then_some(at)
}

/// Whether it has the charges of text messages, and not of calls.
fn is_about_messages(table: &Table) -> bool {
    let headings = (0..table.width()).map(|at| table.heading(at));
    let words: Vec<String> = headings
        .chain([own_name(table)])
        .flat_map(cell::words)
        .collect();
    let has = |list: &str| words.iter().any(|word| cell::is_in(list, word));
    has("sms mms") && !has("voice call calls min minute")
}

fn is_amount(text: &str) -> bool {
    money::is_price(text) && !date::is_date(text)
}

/// Whether it is a table of prices, such as that of another product.
fn is_deck(table: &Table) -> bool {
    let is_rate = |row: &Row<'_>| {
        row.cells().filter(|text| is_amount(text)).count() > 1
            && row.cells().any(money::has_decimals)
    };
    let sample = table.body().take(NOTES_MAX);
    (table.has_header() && has_codes(table) && table.column("per_minute").is_some())
        || sample.clone().filter(is_rate).count() * 3 > sample.count()
}

/// The status in a name such as `Removed codes`.
fn status_in_name(table: &Table) -> Status {
    let name = own_name(table).to_lowercase();
    let name = name.trim_end_matches(".csv").replace("prefixes", "prefix");
    match status::of_whole_text(name.trim_end_matches('s')) {
        status @ (Status::Removed | Status::Blocked) => status,
        Status::Priced | Status::Unknown => Status::Unknown,
    }
}

/// A sheet's name without its folder and workbook.
pub(super) fn own_name(table: &Table) -> &str {
    table.name().rsplit('/').next().unwrap_or_default()
}

/// The keys of the origins that a table names by a word.
fn origin_names(table: &Table) -> Vec<String> {
    let mut names = BTreeSet::new();
    let cells = table
        .column("origins")
        .into_iter()
        .flat_map(|at| table.values(at));
    let roles = (0..table.width()).filter_map(|at| Some(table.role(at)?.split_once(':')?.1));
    for name in cells.chain(roles) {
        if name.starts_with(char::is_alphabetic) && names.len() < GROUPS_MAX {
            names.insert(name);
        }
    }
    names.into_iter().map(key).collect()
}

/// Reads a sheet that lists the prefixes of origins with these names. Returns whether it is such a sheet.
fn read_groups(
    table: &Table,
    names: &BTreeSet<String>,
    groups: &mut Groups,
    reading: &mut Reading,
) -> Result<bool, ReadError> {
    let rows = table.body().filter(|row| row.cells().any(cell::is_numeric));
    let sample = rows.clone().take(NOTES_MAX);
    let mut numeric: Vec<usize> = (0..table.width()).collect();
    numeric.retain(|at| {
        sample
            .clone()
            .any(|row| cell::is_numeric(row.get(*at)) && !date::is_date(row.get(*at)))
    });
    let &[codes] = numeric.as_slice() else {
        return Ok(false);
    };
    let title = key(own_name(table).trim_end_matches(".csv"));
    let is_about_origins = table.column("origins").is_some()
        || ["origin", "group", "zone"]
            .iter()
            .any(|stem| title.contains(stem));
    let has_names = |at: &usize| sample.clone().any(|row| names.contains(&key(row.get(*at))));
    let column = (0..table.width()).find(has_names);
    if !(names.contains(&title) || (is_about_origins && column.is_some())) {
        return Ok(false);
    }
    let mut found: BTreeMap<String, BTreeSet<String>> = BTreeMap::new();
    let mut name = title;
    let mut count = 0;
    for row in rows {
        // A merged cell has its text in its first row.
        if !row.get(column).is_empty() {
            name = key(row.get(column));
        }
        if !names.contains(&name) {
            continue;
        }
        // The deck may not need the group. If it does, its rows are refused with the name.
        let Ok(listed) = callers::prefixes(row.get(codes)) else {
            return Ok(false);
        };
        count += listed.len();
        if count > super::destinations::OF_A_ROW_MAX {
            return Ok(false);
        }
        found.entry(name.clone()).or_default().extend(listed);
    }
    reading.assume(
        "origins",
        &format!("{} group(s) with {count} prefixes", found.len()),
        &describe(table),
    );
    for (name, origins) in found {
        groups.define(&name, origins.into_iter().collect())?;
    }
    Ok(true)
}

const GROUPS_MAX: usize = 1_000;
/// The memory of a row in the index of codes.
const INDEX_BYTES: usize = 400;
