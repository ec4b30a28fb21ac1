//! Decks without headings, whose values show the roles of their columns.

use trunk::NationalPlan;

use super::increments;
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

    let matching = |table: &Table, test: fn(&str) -> bool| -> Vec<usize> {
        table
            .unused()
            .into_iter()
            .filter(|at| table.most_values_are(*at, test))
            .collect()
    };
    if !has_price && let [at] = decimal_columns(table).as_slice() {
        table.set(*at, Some("per_minute"));
    }
    let mut numbers = matching(table, |text| {
        cell::integer_text(text.trim_start_matches('+')).is_ok_and(|text| cell::is_digits(&text))
    });
    // Increments and fees of zero follow the prefix. A small number before it may be its country code.
    if let Some(&first) = numbers.first() {
        let is_increment =
            |text: &str| increments::seconds(text) == Ok(None) || increments::is_usual(text);
        numbers.retain(|at| *at == first || !table.values(*at).all(is_increment));
    }
    if !has_prefix && let [at] = numbers.as_slice() {
        table.set(*at, Some("prefix"));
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

/// The unused columns of prices, of which some have decimals.
fn decimal_columns(table: &Table) -> Vec<usize> {
    let is_price = |text: &str| money::is_price(text) && !date::is_date(text);
    let has_prices = |at: &usize| {
        table.most_values_are(*at, is_price) && table.values(*at).any(money::has_decimals)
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
