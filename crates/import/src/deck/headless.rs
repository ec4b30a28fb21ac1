//! Decks without headings, whose values show the roles of their columns.

use trunk::NationalPlan;

use super::{code_columns, increments};
use crate::cell;
use crate::sheet::Row;
use crate::table::Table;
use crate::{countries, date, money};

/// Gives roles to the columns that have only one reading. Roles that the user has given stay.
pub(super) fn infer_roles(table: &mut Table) {
    let has_prefix = super::headings::PREFIX_ROLES
        .iter()
        .any(|role| table.column(role).is_some());
    let has_price = table.column("per_minute").is_some();
    // A first row without numbers has headings in words that are unknown, and those may contradict the values.
    let first_row = table.body().find(|row| row.filled().nth(1).is_some());
    if (has_prefix && has_price) || !first_row.is_some_and(|row| row.cells().any(cell::is_numeric))
    {
        return;
    }
    if !has_prefix
        && !has_price
        && let Some(roles) = kazoo_roles(table)
    {
        for (at, role) in roles.iter().enumerate() {
            table.set_known(at, *role);
        }
        table.set_layout("Kazoo");
        return;
    }

    if !has_price && let [at] = decimal_columns(table).as_slice() {
        table.set(*at, Some("per_minute"));
    }
    if !has_prefix {
        infer_prefix(table);
    }
    let names = matching(table, |text| {
        text.contains(char::is_alphabetic) && !date::is_date(text)
    });
    if table.column("destination").is_none()
        && let Some(at) = names.first()
    {
        table.set(*at, Some("destination"));
    }
    table.set_layout("no headings");
}

/// Takes the only column of codes, or a column of country codes and the next.
fn infer_prefix(table: &mut Table) {
    let mut codes = matching(table, |text| {
        cell::is_numeric(text)
            && text.contains(|c| ('1'..='9').contains(&c))
            && !money::has_decimals(text)
            && !date::is_date(text)
            && !date::is_never(text)
            && !increments::is_usual_pair(text)
    });
    codes.retain(|at| !table.values(*at).all(date::is_eight_digit_date));
    // Increments and fees of zero follow the prefix. A small number before it may be its country code.
    if let Some(&first) = codes.first() {
        let is_increment =
            |text: &str| increments::seconds(text) == Ok(None) || increments::is_usual(text);
        codes.retain(|at| *at == first || !table.values(*at).all(is_increment));
    }
    match *codes.as_slice() {
        [at] => table.set(at, Some("prefix")),
        [code, next] if next == code + 1 && is_code_and_rest(table, code, next) => {
            table.set(code, Some("country_code"));
            table.set(next, Some("prefix"));
        }
        _ => {}
    }
}

/// Whether a column has country codes, and the next has whole prefixes or area codes. Identifiers have no lists, and
/// origins are country codes themselves.
fn is_code_and_rest(table: &Table, code: usize, next: usize) -> bool {
    let mut rows = table.body().filter(|row| cell::is_numeric(row.get(code)));
    if !rows
        .clone()
        .all(|row| code_columns::is_country_code(row.get(code)))
    {
        return false;
    }
    if rows
        .clone()
        .all(|row| row.get(next).starts_with(row.get(code)))
    {
        return true;
    }
    let is_origin = |text: &str| {
        text.split([',', ';', ' '])
            .filter(|item| !item.is_empty())
            .all(code_columns::is_country_code)
    };
    rows.any(|row| row.get(next).contains([',', ';'])) && !table.most_values_are(next, is_origin)
}

/// The unused columns in which most values pass a test.
fn matching(table: &Table, test: fn(&str) -> bool) -> Vec<usize> {
    let mut columns = table.unused();
    columns.retain(|at| table.most_values_are(*at, test));
    columns
}

/// The unused columns of prices, of which some have decimals.
pub(super) fn decimal_columns(table: &Table) -> Vec<usize> {
    let is_price = |text: &str| money::is_price(text) && !date::is_date(text);
    let has_prices = |at: &usize| {
        table.most_values_are(*at, is_price)
            && table
                .values(*at)
                .any(|text| is_price(text) && money::has_decimals(text))
    };
    table.unused().into_iter().filter(has_prices).collect()
}

/// The roles in Kazoo's forms without headings. Each begins with a prefix, its country's ISO code and a description.
fn kazoo_roles(table: &Table) -> Option<Vec<Option<&'static str>>> {
    let has_its_country = |row: Row<'_>| {
        let iso = row.get(1).split('-').next().unwrap_or_default();
        NationalPlan::of(iso)
            .is_some_and(|plan| row.get(0).starts_with(&countries::calling_code(plan)))
            && !cell::is_numeric(row.get(2))
    };
    let sample = table.body().take(SAMPLE_ROWS);
    let width = sample.clone().map(Row::width).max()?;
    if sample.clone().any(|row| row.width() != width)
        || sample.clone().filter(|row| has_its_country(*row)).count() * 10 < sample.count() * 9
    {
        return None;
    }
    // `None` stands for the operator's own costs, and for the pattern that repeats the prefix.
    let setup = Some("setup");
    let price = Some("per_minute");
    let rest: &[Option<&str>] = match width {
        4 => &[price],
        5 => &[None, price],
        6 => &[setup, None, price],
        7 => &[None, setup, None, price],
        11 => &[
            None,
            setup,
            None,
            price,
            None,
            Some("next_increment"),
            Some("first_increment"),
            Some("direction"),
        ],
        _ => return None,
    };
    let is_price =
        |text: &str| money::is_price(text) && !date::is_date(text) && !text.contains('/');
    let price_at = width.min(7) - 1;
    // Increments behind a price are not Kazoo's: its last price is the rate.
    let has_prices = (3..=price_at).all(|at| table.values(at).take(SAMPLE_ROWS).all(is_price))
        && table.values(price_at).any(money::has_decimals);
    has_prices.then(|| [&[Some("prefix"), None, Some("destination")], rest].concat())
}

const SAMPLE_ROWS: usize = 100;
