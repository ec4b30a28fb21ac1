//! The prefixes and origins of a row, from whichever columns a deck has for them.

use std::borrow::Cow;
use std::collections::BTreeSet;

use trunk::SmolStr;

use super::callers::{self, Callers, Groups};
use crate::cell::{self, is_blank, is_digits, quoted};
use crate::error::{OptionError, ReadError, RowError};
use crate::options::RateOptions;
use crate::phone;
use crate::prefix::{self, DIGITS_MAX, Part};
use crate::sheet::Row;
use crate::table::Table;

/// Reads the prefixes and origins of one table.
#[derive(Debug)]
pub(super) struct Destinations {
    form: Form,
    /// The country code of all rows, by the user's option.
    code: Option<String>,
    origins: Option<usize>,
    /// The column that says whether prefixes are stored as they are written.
    exact: Option<usize>,
    /// The column with the last prefix of a range.
    end: Option<usize>,
    /// Whether a dash stands between a country code and the rest, and marks no range.
    dash_joins: bool,
    /// The names that origins may have.
    pub(super) groups: Groups,
    /// The lines whose area code `0` is a digit: another row has their whole country for the same calls.
    zero_lines: BTreeSet<u32>,
}

#[derive(Debug, Clone, Copy)]
enum Form {
    /// One column with whole prefixes.
    Whole(usize),
    /// A country code, by a column or the option, and what follows it.
    Split {
        code: Option<usize>,
        area: Option<usize>,
    },
    /// North America: NPA and NXX in one column or in two.
    Exchange { npa: usize, nxx: Option<usize> },
}

/// The callers that a row is for.
#[derive(Debug)]
pub(super) enum Origins {
    /// Sorted; none: all callers.
    Listed(Vec<String>),
    /// Those outside a group. They get the rate without origins.
    Outside,
    /// Those of the destination's country.
    Local,
}

impl Destinations {
    pub(super) fn new(table: &Table, options: &RateOptions) -> Result<Destinations, ReadError> {
        let given = options.country_code.as_deref();
        let code = given
            .filter(|code| *code != "none")
            .map(|code| code.trim_start_matches(['+', '0']));
        if let Some(code) = code.filter(|code| trunk::calling_code_of(code) != Some(code)) {
            return Err(OptionError::InvalidCountryCode { code: quoted(code) }.into());
        }
        let form = form(
            table,
            given.is_some() || table.column("exact_prefix").is_some(),
            code,
        )?;
        Ok(Destinations {
            form,
            end: table.column("prefix_end"),
            dash_joins: matches!(form, Form::Whole(at) if dash_joins(table, at)),
            code: code.map(str::to_owned),
            origins: table.column("origins"),
            exact: table.column("exact_prefix"),
            groups: Groups::default(),
            zero_lines: zero_lines(table, form),
        })
    }

    /// The columns that a row's prefixes come from.
    pub(super) fn columns(&self) -> [Option<usize>; 2] {
        match self.form {
            Form::Whole(at) => [Some(at), None],
            Form::Split { code, area } => [code, area],
            Form::Exchange { npa, nxx } => [Some(npa), nxx],
        }
    }

    pub(super) fn prefixes(&self, row: Row<'_>) -> Result<Vec<SmolStr>, RowError> {
        let digits = match self.form {
            Form::Whole(at) if cell::parse_bool(row.get(self.exact))? => {
                return Ok(vec![exact(row.get(at))?.into()]);
            }
            Form::Whole(at) if self.dash_joins && split_at_dash(row.get(at)).is_some() => {
                prefix::list(
                    &self.with_end(&row.get(at).replace('-', ""), row),
                    Part::Whole,
                )?
            }
            Form::Whole(at) => prefix::list(&self.with_end(row.get(at), row), Part::Whole)?,
            Form::Split { code, area } => self.joined(
                row.get(code),
                &self.with_end(row.get(area), row),
                row.line(),
            )?,
            Form::Exchange { .. } if !is_blank(row.get(self.end)) => {
                return Err(RowError::ExchangeWithRangeEnd);
            }
            Form::Exchange { npa, nxx } => exchanges(row.get(npa), nxx.map(|at| row.get(at)))?,
        };
        if digits.is_empty() {
            return Err(RowError::MissingPrefix);
        }
        digits
            .iter()
            .map(|digits| international(digits).map(SmolStr::from))
            .collect()
    }

    /// A prefix, as a range if the row has an end for it.
    fn with_end<'a>(&self, first: &'a str, row: Row<'_>) -> Cow<'a, str> {
        match row.get(self.end) {
            last if is_blank(last) || last == first => Cow::Borrowed(first),
            last => Cow::Owned(format!("{first} - {last}")),
        }
    }

    pub(super) fn origins(&self, row: Row<'_>) -> Result<Origins, RowError> {
        let text = row.get(self.origins);
        if is_blank(text) || text == "*" {
            return Ok(Origins::Listed(Vec::new()));
        }
        let is_name = text.contains(char::is_alphabetic);
        if is_name && callers::key(text) == "local" && !self.groups.has(text) {
            return Ok(Origins::Local);
        }
        if !cell::parse_bool(row.get(self.exact))? {
            return Ok(match self.groups.callers(text)? {
                Callers::Inside(origins) => Origins::Listed(origins),
                Callers::Outside(_) => Origins::Outside,
            });
        }
        let mut origins = Vec::new();
        for origin in text.split(',').map(str::trim) {
            if trunk::is_origin_name(origin) {
                origins.extend(self.groups.callers(origin)?.into_origins());
            } else {
                origins.push(exact(origin)?.to_owned());
            }
            if origins.len() > OF_A_ROW_MAX {
                return Err(RowError::TooManyPrefixesInRow { max: OF_A_ROW_MAX });
            }
        }
        origins.sort();
        origins.dedup();
        Ok(Origins::Listed(origins))
    }

    fn joined(&self, code: &str, area: &str, line: u32) -> Result<Vec<String>, RowError> {
        let codes = match &self.code {
            Some(given) if code.is_empty() => vec![given.clone()],
            _ => prefix::list(code, Part::Whole)?,
        };
        let [code] = codes.as_slice() else {
            return Err(if codes.is_empty() {
                RowError::MissingCountryCode
            } else {
                RowError::SeveralCountryCodes
            });
        };
        if area.starts_with('+') {
            return prefix::list(area, Part::Whole);
        }
        if matches!(area, "" | "-" | "*") || (area == "0" && !self.zero_lines.contains(&line)) {
            return Ok(codes);
        }
        let joined = |area: String| match area.strip_prefix('0') {
            Some("") => Ok(format!("{code}0")),
            Some(rest) if rest.starts_with('0') => Err(RowError::NotAnAreaCode {
                text: quoted(&area),
            }),
            Some(rest) if phone::drops_zero(code) => Ok(format!("{code}{rest}")),
            _ => Ok(format!("{code}{area}")),
        };
        prefix::list(area, Part::Area)?
            .into_iter()
            .map(joined)
            .collect()
    }
}

/// `is_decided`: the user or an export has specified whether the prefixes have a country code.
fn form(table: &Table, is_decided: bool, code: Option<&str>) -> Result<Form, ReadError> {
    let [prefix, country, area, npanxx, npa, nxx] = [
        "prefix",
        "country_code",
        "area_code",
        "npanxx",
        "npa",
        "nxx",
    ]
    .map(|role| table.column(role));
    let npa = if nxx.is_some() { npa.or(area) } else { npa };
    match (prefix, npanxx, npa) {
        (Some(at), ..) if table.is_given(at) || npanxx.is_none() => {
            whole(table, at, is_decided, code)
        }
        (_, Some(npa), _) => Ok(Form::Exchange { npa, nxx: None }),
        (_, _, Some(npa)) => Ok(Form::Exchange { npa, nxx }),
        _ => match (country, area) {
            (Some(at), None) => Ok(Form::Whole(at)),
            (None, Some(at)) if code.is_none() && (is_decided || has_country_codes(table, at)) => {
                Ok(Form::Whole(at))
            }
            (None, Some(at)) if code.is_none() => Err(ReadError::AreaCodesOnly {
                column: table.describe(at),
            }),
            _ => Ok(Form::Split {
                code: country,
                area,
            }),
        },
    }
}

fn zero_lines(table: &Table, form: Form) -> BTreeSet<u32> {
    let Form::Split { code, area } = form else {
        return BTreeSet::new();
    };
    let [start, origins, direction] =
        ["effective_from", "origins", "direction"].map(|role| table.column(role));
    let key_columns = [code, start, origins, direction];
    let rows_with = |text: &'static str| table.body().filter(move |row| row.get(area) == text);
    if rows_with("0").next().is_none() {
        return BTreeSet::new();
    }
    let whole: BTreeSet<[&str; 4]> = rows_with("")
        .map(|row| key_columns.map(|at| row.get(at)))
        .collect();
    rows_with("0")
        .filter(|row| whole.contains(&key_columns.map(|at| row.get(at))))
        .map(Row::line)
        .collect()
}

/// The form of a column that is called a prefix. US decks leave out the 1 without saying so.
fn whole(
    table: &Table,
    at: usize,
    is_decided: bool,
    code: Option<&str>,
) -> Result<Form, ReadError> {
    let mut numbers = table.values(at).filter(|text| cell::is_numeric(text));
    let is_exchange = |text: &str| {
        let digits = text.replace(['-', ' '], "");
        matches!(digits.as_bytes(), [b'2'..=b'9', _, _, b'2'..=b'9', _, _, ..] if digits.len() <= 7 && is_digits(&digits))
    };
    let has_states = table.column("intrastate").is_some();
    let is_american = |text: &str| {
        is_exchange(text) || (has_states && (text.len() == 3 || text.starts_with('1')))
    };
    match code {
        Some("1") => Ok(Form::Exchange { npa: at, nxx: None }),
        Some(_) => Ok(Form::Split {
            code: None,
            area: Some(at),
        }),
        None if is_decided || !numbers.clone().any(is_exchange) => Ok(Form::Whole(at)),
        None if has_states && numbers.clone().all(is_american) => {
            Ok(Form::Exchange { npa: at, nxx: None })
        }
        None if has_states || (numbers.clone().nth(1).is_some() && numbers.all(is_american)) => {
            Err(ReadError::MaybeNpaNxx {
                column: table.describe(at),
            })
        }
        None => Ok(Form::Whole(at)),
    }
}

/// The country code and the rest of a cell such as `93-70`. In `1264-581`, the code has its NPA.
fn split_at_dash(text: &str) -> Option<(&str, &str)> {
    let (code, rest) = text.trim_start_matches('+').split_once('-')?;
    let has_npa = code.len() == 4 && code.starts_with('1') && !rest.starts_with('1');
    (is_digits(code) && is_digits(rest) && (code.len() <= 3 || has_npa)).then_some((code, rest))
}

/// Whether a column has a cell such as `93-70`, which can't be a range, and no cell that can only be a range.
fn dash_joins(table: &Table, at: usize) -> bool {
    let mut dashed = table
        .values(at)
        .filter(|text| text.contains('-') && cell::is_numeric(text));
    // `1-242` is usual in any deck.
    let is_no_range = |(code, rest): (&str, &str)| {
        (2..=3).contains(&code.len()) && (code.len() != rest.len() || rest < code)
    };
    dashed.clone().filter_map(split_at_dash).any(is_no_range)
        && dashed.all(|text| split_at_dash(text).is_some() || text.matches('-').count() > 1)
}

/// Whether most cells of a column of area codes begin with a country code and a dash.
fn has_country_codes(table: &Table, at: usize) -> bool {
    dash_joins(table, at) && table.most_values_are(at, |text| split_at_dash(text).is_some())
}

/// No NPA begins with 1, so a 1 before it is the country code.
fn exchanges(npa: &str, nxx: Option<&str>) -> Result<Vec<String>, RowError> {
    if npa.starts_with('+') && nxx.is_none() {
        return prefix::list(npa, Part::Whole);
    }
    let exchanges = prefix::list(
        nxx.filter(|nxx| !is_blank(nxx)).unwrap_or_default(),
        Part::Area,
    )?;
    let mut all = Vec::new();
    for first in prefix::list(npa, Part::Exchange)? {
        let national = first.strip_prefix('1').unwrap_or(&first);
        if national.starts_with(['0', '1'])
            || (1..3).contains(&national.len())
            || (nxx.is_some() && npa.contains(','))
        {
            return Err(RowError::NotAnNpa { text: quoted(npa) });
        }
        if exchanges.is_empty() {
            all.push(format!("1{national}"));
        }
        all.extend(exchanges.iter().map(|nxx| format!("1{national}{nxx:0>3}")));
        if all.len() > OF_A_ROW_MAX {
            return Err(RowError::TooManyPrefixesInRow { max: OF_A_ROW_MAX });
        }
    }
    Ok(all)
}

pub(super) fn international(digits: &str) -> Result<String, RowError> {
    if digits.len() > DIGITS_MAX {
        return Err(RowError::PrefixTooLong {
            text: quoted(digits),
            max: DIGITS_MAX,
        });
    }
    Ok(["+", digits].concat())
}

fn exact(text: &str) -> Result<&str, RowError> {
    let digits = text.strip_prefix('+').unwrap_or(text);
    if is_digits(digits) && digits.len() <= DIGITS_MAX {
        Ok(text)
    } else {
        Err(RowError::NotAPrefix { text: quoted(text) })
    }
}

pub(super) const OF_A_ROW_MAX: usize = 100_000;
