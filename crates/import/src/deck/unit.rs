//! The unit of a deck's prices: whole or hundredths of the currency, and for a minute, another time or a call.

use super::bare_prices;
use super::notes::Notes;
use crate::cell::{self, is_in, quoted};
use crate::error::{ReadError, RowError};
use crate::money;
use crate::options::{self, RateOptions};
use crate::table::{Table, letter};

/// The billing unit of a price.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Period {
    Seconds(u32),
    Call,
}

impl Period {
    pub(super) const MINUTE: Period = Period::Seconds(60);
}

/// The values of the option `unit`.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Given {
    Whole,
    Cents,
    PerSecond,
}

/// The units of a table's prices, as far as its rows do not state their own.
#[derive(Debug)]
pub(super) struct Units {
    /// The columns whose prices are in hundredths.
    in_cents: Vec<usize>,
    /// Those of them whose heading says so.
    headed_in_cents: Vec<usize>,
    /// The columns whose heading names a currency that the unit of `per_minute` does not change.
    with_own_unit: Vec<usize>,
    /// Whether there is an option.
    pub(super) is_given: bool,
    pub(super) period: Period,
    /// The source of the unit of `per_minute`; `None` if there is none, or it is the option.
    pub(super) source: Option<String>,
    /// Names a column that is taken in whole units beside prices in cents.
    pub(super) warning: Option<String>,
}

impl Units {
    /// `currency` is the one that the prices are expected in.
    pub(super) fn of(
        table: &Table,
        options: &RateOptions,
        notes: &Notes,
        currency: Option<&str>,
    ) -> Result<Units, ReadError> {
        let words = [
            ("whole", Given::Whole),
            ("cents", Given::Cents),
            ("per-second", Given::PerSecond),
        ];
        let given = options::choice("--unit", options.unit.as_deref(), &words)?;
        let period = if given == Some(Given::PerSecond) {
            Period::Seconds(1)
        } else {
            Period::MINUTE
        };
        let mut units = Units {
            in_cents: Vec::new(),
            headed_in_cents: Vec::new(),
            with_own_unit: Vec::new(),
            is_given: given.is_some(),
            period,
            source: None,
            warning: None,
        };
        let Some(main) = table.column("per_minute") else {
            return Ok(units);
        };
        let headed_period = period_in_heading(table.heading(main));
        for at in price_columns(table) {
            if !is_for_a_call(table, at)
                && period_in_heading(table.heading(at)).unwrap_or(Period::MINUTE)
                    != headed_period.unwrap_or(Period::MINUTE)
            {
                return Err(ReadError::DifferentPeriods {
                    first: table.describe(main),
                    second: table.describe(at),
                });
            }
        }
        if let Some(period) = headed_period
            && given != Some(Given::PerSecond)
        {
            units.period = period;
            units.source = Some(format!("the heading {}", quoted(table.heading(main))));
        }
        let labelled = if given.is_none() {
            notes.labelled_cents()
        } else {
            None
        };
        let prices = price_columns(table);
        let is_in_pence = given.is_none() && currency == Some("GBP") && !is_ov500(table);
        for &at in &prices {
            let heading = table.heading(at);
            // `Intrastate (USD)` has the unit of `Interstate (USD)`.
            let is_like_main =
                !is_for_a_call(table, at) && money::currency(table.heading(main)).is_some();
            let has_own_unit = !is_like_main && money::currency(heading).is_some();
            if has_own_unit {
                units.with_own_unit.push(at);
            }
            if is_in_pence && has_p_as_unit(heading) && money::currency(heading).is_some() {
                return Err(ReadError::PenceOrPounds {
                    column: table.describe(at),
                });
            }
            let source = if names_cents(heading, currency) || (is_in_pence && names_pence(heading))
            {
                units.headed_in_cents.push(at);
                Some(format!("the heading {}", quoted(heading)))
            } else if has_own_unit || (given != Some(Given::Cents) && labelled.is_none()) {
                continue;
            } else {
                labelled.clone()
            };
            units.in_cents.push(at);
            if at == main && source.is_some() {
                units.source = source;
            }
        }
        if given.is_none() {
            units.check(table, notes, main)?;
            units.warning = bare_prices::check(table, notes, &units, currency, is_in_pence)?;
        }
        Ok(units)
    }

    /// Stops if something suggests another unit than the one that would be used.
    fn check(&self, table: &Table, notes: &Notes, main: usize) -> Result<(), ReadError> {
        let heading = table.heading(main);
        let has_unit_column = table.column("unit").is_some();
        for at in std::iter::once(main).chain(super::variants::columns(table)) {
            let words = cell::words(table.heading(at));
            let has_period = has_unit_column || period_in_heading(table.heading(at)).is_some();
            if words.iter().any(|word| is_in(SECOND, word)) && !has_period {
                return Err(ReadError::MaybePerSecond {
                    column: table.describe(at),
                });
            }
        }
        if !names_minutes(heading) && !has_unit_column {
            if let Some(note) = notes.about_seconds().next() {
                return Err(ReadError::NoteSuggestsPerSecond { note: note.text });
            }
            if let Some(note) = notes.skipped().find(|note| note.has_seconds_as_unit())
                && bare_prices::may_be_for_a_second(table, self, main)
            {
                let note = note.conflict_about_seconds().text;
                return Err(ReadError::NoteSuggestsPerSecond { note });
            }
        }
        if self.is_in_cents(main) {
            return Ok(());
        }
        let names_cents = |role: &str| {
            table
                .column(role)
                .is_some_and(|at| table.values(at).any(money::names_hundredths))
        };
        match notes.about_cents().next() {
            Some(note)
                if !names_cents("currency")
                    && !names_cents("unit")
                    && !names_cents("per_minute") =>
            {
                Err(ReadError::NoteSuggestsCents { note: note.text })
            }
            _ => Ok(()),
        }
    }

    pub(super) fn is_in_cents(&self, column: usize) -> bool {
        self.in_cents.contains(&column)
    }

    pub(super) fn is_headed_in_cents(&self, column: usize) -> bool {
        self.headed_in_cents.contains(&column)
    }

    pub(super) fn has_own_unit(&self, column: usize) -> bool {
        self.with_own_unit.contains(&column)
    }
}

/// All columns with amounts of money.
pub(super) fn price_columns(table: &Table) -> Vec<usize> {
    let roles = PRICE_ROLES.into_iter().chain(["minimum_charge"]);
    roles
        .filter_map(|role| table.column(role))
        .chain(super::variants::columns(table))
        .collect()
}

/// Whether a column's amounts do not depend on a call's duration.
pub(super) fn is_for_a_call(table: &Table, at: usize) -> bool {
    matches!(table.role(at), Some("setup" | "minimum_charge"))
}

/// The period in a cell of the column `unit`, such as `per call`, `ct/min` or `60s`.
///
/// `is_for_a_minute`: the price's heading says so.
pub(super) fn period(text: &str, column: usize, is_for_a_minute: bool) -> Result<Period, RowError> {
    let mut words = cell::words(text);
    let is_per = |word: &String| is_in("per pro par por", word);
    let has_per = text.contains('/') || words.iter().any(is_per);
    words.retain(|word| {
        !is_per(word) && !money::is_cents(word) && money::any_currency_word(word).is_none()
    });
    let rest = words.concat();
    let name = rest.trim_start_matches(|c: char| c.is_ascii_digit());
    let count = rest
        .strip_suffix(name)
        .and_then(|digits| digits.parse::<u16>().ok())
        .map(u32::from);
    let period = match (count, name) {
        (Some(0), _) => None,
        (None | Some(60), "") => Some(Period::MINUTE),
        (count, name) if is_in(MINUTE, name) || name == "m" => {
            Some(Period::Seconds(60 * count.unwrap_or(1)))
        }
        (None, name) if is_in("call anruf verbindung gesprek appel llamada", name) => {
            Some(Period::Call)
        }
        // `Seconds` alone may be the unit of the increments.
        (count, name) if (is_in(SECOND, name) || name == "s") && (count.is_some() || has_per) => {
            Some(Period::Seconds(count.unwrap_or(1)))
                .filter(|period| !is_for_a_minute || *period == Period::MINUTE)
        }
        _ => None,
    };
    period.ok_or_else(|| RowError::NotAUnit {
        text: quoted(text),
        letter: letter(column),
    })
}

/// The time in a heading such as `Rate/30s`, `Price per 100 min` or `Price per hour`. `Rate per second` gives none,
/// because many such prices are for a minute that is billed by the second.
fn period_in_heading(heading: &str) -> Option<Period> {
    let words = cell::words(&heading.replace('/', " per "));
    let per = words
        .iter()
        .position(|word| is_in("per pro par por", word))?;
    let has_digit = |word: &String| word.contains(char::is_numeric);
    let before = &words[..per];
    let after = &words[per + 1..];
    // `30s/6s` are increments.
    if before.iter().any(has_digit) || after.iter().filter(|word| has_digit(word)).count() > 1 {
        return None;
    }
    let rest = match after {
        [count, name, ..] if cell::is_digits(count) => format!("{count}{name}"),
        [word, ..] => word.clone(),
        [] => return None,
    };
    let name = rest.trim_start_matches(|c: char| c.is_ascii_digit());
    if is_in("hour stunde uur heure hora", &rest) {
        return Some(Period::Seconds(3_600));
    }
    let count = u32::from(rest.strip_suffix(name)?.parse::<u16>().ok()?);
    match name {
        _ if count <= 1 => None,
        name if is_in(MINUTE, name) => Some(Period::Seconds(60 * count)),
        name if is_in(SECOND, name) || name == "s" => Some(Period::Seconds(count)),
        _ => None,
    }
}

/// Whether a heading says that its prices are for a minute.
pub(super) fn names_minutes(heading: &str) -> bool {
    cell::words(heading).iter().any(|word| is_in(MINUTE, word))
}

/// `Rate C` is the third of some rates, and `Rp` is also the rupiah.
pub(super) fn names_cents(heading: &str, currency: Option<&str>) -> bool {
    let lower = heading.to_lowercase();
    let is_cents = |word: &String| match word.as_str() {
        "c" => ["(c", "[c", "c/", "c)", "in c", "€c"]
            .iter()
            .any(|form| lower.contains(form)),
        "rp" => currency != Some("IDR"),
        "ppm" => false,
        word => money::is_cents(word),
    };
    heading.contains('¢') || cell::words(heading).iter().any(is_cents)
}

/// In British decks, `p/min`, and pence per minute and per call.
pub(super) fn names_pence(heading: &str) -> bool {
    has_p_as_unit(heading)
        || cell::words(heading)
            .iter()
            .any(|word| word == "ppm" || word == "ppc")
}

/// `Rate (p/min)`, but not `Rate P`, which may be the peak rate.
fn has_p_as_unit(heading: &str) -> bool {
    let lower = heading.to_lowercase();
    cell::words(heading).iter().any(|word| word == "p")
        && ["p/", "p /", "(p)", "[p]", "p per", "in p"]
            .iter()
            .any(|form| lower.contains(form))
}

/// OV500 has `ppm` for the price per minute, in any currency.
fn is_ov500(table: &Table) -> bool {
    table
        .heading(table.column("next_increment"))
        .eq_ignore_ascii_case("resolution")
}

pub(super) const PRICE_ROLES: [&str; 5] = [
    "per_minute",
    "setup",
    "intrastate",
    "indeterminate",
    "next_per_minute",
];
pub(super) const SECOND: &str =
    "sec secs second seconds sek sekunde sekunden seconde secondes segundo";
const MINUTE: &str = "min mins minute minutes minuten minuut minuto";
