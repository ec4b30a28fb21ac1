//! Telephone numbers as people write them, and ranges of them.

use trunk::NationalPlan;

use crate::cell::{self, is_digits, quoted};
use crate::error::{OptionError, RowError};
use crate::prefix;

/// Reads the numbers of one file.
#[derive(Debug, Clone, Copy)]
pub(crate) struct NumberParser {
    /// The country of numbers in national form.
    country: Option<&'static NationalPlan>,
}

impl NumberParser {
    pub(crate) fn new(country: Option<&str>) -> Result<NumberParser, OptionError> {
        let plan = |iso: &str| {
            NationalPlan::of(&iso.to_ascii_uppercase()).ok_or_else(|| OptionError::UnknownCountry {
                country: quoted(iso),
            })
        };
        Ok(NumberParser {
            country: country.map(plan).transpose()?,
        })
    }

    pub(crate) fn of(country: &'static NationalPlan) -> NumberParser {
        NumberParser {
            country: Some(country),
        }
    }

    pub(crate) fn has_country(self) -> bool {
        self.country.is_some()
    }

    /// The numbers of a cell in E.164 form: one number, a range, or a list of both.
    pub(crate) fn list(self, text: &str) -> Result<Vec<String>, RowError> {
        let plain = cell::normalized(text);
        let plain = cell::integer_text(&plain)?;
        let mut all = Vec::new();
        for item in plain
            .split([',', ';', '\n'])
            .map(str::trim)
            .filter(|item| !item.is_empty())
        {
            all.extend(self.item(item)?);
            if all.len() > OF_A_CELL_MAX {
                return Err(too_many(text));
            }
        }
        if all.is_empty() {
            Err(RowError::MissingNumber)
        } else {
            Ok(all)
        }
    }

    /// The numbers from `first` to `last`. `last` may be only the digits that differ.
    pub(crate) fn range(self, first: &str, last: &str) -> Result<Vec<String>, RowError> {
        let both = format!("{first} - {last}");
        let first = cell::normalized(first);
        let last = cell::normalized(last);
        let first = self.one(&cell::integer_text(&first)?)?;
        let last = cell::integer_text(&last)?;
        // In a range such as 5550100-99, the end gives only the digits that differ.
        let is_suffix = is_digits(&last) && last.len() <= 4;
        let last = match first.len().checked_sub(last.len()) {
            Some(kept) if is_suffix => format!("{}{last}", &first[..kept]),
            _ => self.one(&last)?,
        };
        if first.len() != last.len() || first > last {
            return Err(RowError::InvalidNumberRange {
                text: quoted(&both),
            });
        }
        let all = prefix::between(&first[1..], &last[1..], OF_A_CELL_MAX)
            .ok_or_else(|| too_many(&both))?;
        Ok(all.into_iter().map(|digits| format!("+{digits}")).collect())
    }

    fn item(self, item: &str) -> Result<Vec<String>, RowError> {
        let count = |text: &str| text.bytes().filter(u8::is_ascii_digit).count();
        let marks = [
            " to ", " bis ", " t/m ", " tot ", "...", "..", "\u{2026}", "~",
        ];
        if let Some((first, last)) = marks.into_iter().find_map(|mark| item.split_once(mark)) {
            return self.range(first.trim(), last.trim());
        }
        // A dash also separates the parts of one number: `020 - 555 01 03`, `+1-206-555-0100`.
        let mut halves = item
            .match_indices('-')
            .map(|(at, _)| (item[..at].trim(), item[at + 1..].trim()));
        if let Some((first, last)) =
            halves.find(|(first, last)| count(first) >= 7 && count(last) >= count(first).min(9))
        {
            return self.range(first, last);
        }
        let stem = item.trim_end_matches(['x', 'X']);
        if (1..=4).contains(&(item.len() - stem.len())) {
            let wild = item.len() - stem.len();
            return self.range(&format!("{stem}{}", "0".repeat(wild)), &"9".repeat(wild));
        }
        let Some((first, last)) = item
            .rsplit_once(['-', '/'])
            .map(|(first, last)| (first.trim(), last.trim()))
        else {
            return Ok(vec![self.one(item)?]);
        };
        let whole = self.one(item);
        let is_valid = |number: &str| trunk::is_valid_number(number.trim_start_matches('+'));
        if count(last) > 4
            || whole.as_deref().is_ok_and(is_valid)
            || !self.one(first).as_deref().is_ok_and(is_valid)
        {
            return Ok(vec![whole?]);
        }
        // A valid number with further digits, which make it invalid: `+31205550110-19`.
        self.range(first, last)
    }

    fn one(self, text: &str) -> Result<String, RowError> {
        let bare = text
            .trim_start_matches("tel:")
            .trim_start_matches(['\'', '(']);
        let has_plus = bare.starts_with('+');
        let marked = if has_plus || bare.starts_with("00") {
            bare.replace("(0)", "")
        } else {
            bare.to_owned()
        };
        let digits = marked
            .trim_start_matches('+')
            .replace([' ', '-', '.', '/', '(', ')'], "");
        if !is_digits(&digits) || digits.len() > WRITTEN_DIGITS_MAX {
            return Err(RowError::NotANumber { text: quoted(text) });
        }
        let found = match digits.strip_prefix("00") {
            // E.164 as it is stored.
            _ if has_plus && text.len() == digits.len() + 1 => Some(digits.clone()),
            _ if has_plus => Some(without_trunk_prefix(&digits)),
            Some(rest) if self.country.is_none() => Some(without_trunk_prefix(rest)),
            _ => self.without_plus(&digits),
        };
        match found
            .and_then(|digits| trunk::international(&digits).map(|number| number.into_owned()))
        {
            Some(number) => Ok(number),
            None if has_plus => Err(RowError::InvalidE164 { text: quoted(text) }),
            None if self.country.is_none() => Err(RowError::NationalNumber { text: quoted(text) }),
            None => Err(RowError::InvalidNationalNumber { text: quoted(text) }),
        }
    }

    /// A valid national number is taken as such; else it may be an international one that has lost its plus.
    fn without_plus(self, digits: &str) -> Option<String> {
        let national = self.country.and_then(|plan| plan.read_written(digits));
        match national {
            Some(national) if trunk::is_valid_number(&national) => Some(national),
            // A North American number that is not assigned yet is still no foreign one.
            Some(national)
                if digits.len() == 10
                    && national.strip_prefix('1') == Some(digits)
                    && !trunk::is_valid_number(digits) =>
            {
                Some(national)
            }
            _ if trunk::has_possible_length(digits, false) => Some(digits.to_owned()),
            _ => national
                .or_else(|| Some(self.country?.with_code(digits)))
                .filter(|national| trunk::has_possible_length(national, false)),
        }
    }
}

/// Expands a row's single number to the given quantity. A row that has a range must have that quantity already.
pub(crate) fn consecutive(numbers: Vec<String>, quantity: &str) -> Result<Vec<String>, RowError> {
    let count = cell::integer_text(quantity)?
        .parse::<u32>()
        .ok()
        .filter(|count| *count > 0);
    let count = count.ok_or_else(|| RowError::NotAQuantity {
        text: quoted(quantity),
    })?;
    match numbers.as_slice() {
        all if all.len() == count as usize || count == 1 => Ok(numbers),
        [first] => {
            let first = first.trim_start_matches('+');
            let last = (first.parse::<u64>().unwrap_or(0) + u64::from(count) - 1).to_string();
            if last.len() != first.len() {
                return Err(too_many(quantity));
            }
            let all = prefix::between(first, &last, OF_A_CELL_MAX);
            Ok(all
                .ok_or_else(|| too_many(quantity))?
                .into_iter()
                .map(|digits| format!("+{digits}"))
                .collect())
        }
        all => Err(RowError::WrongQuantity {
            numbers: all.len(),
            quantity: count,
        }),
    }
}

/// Whether a leading zero of a national number is left out behind this country code. In Italy it stays.
pub(crate) fn drops_zero(code: &str) -> bool {
    NationalPlan::of_code(code).is_some_and(|plan| plan.national_prefix == Some("0"))
}

/// `31 020 555 0101` without its zero.
fn without_trunk_prefix(digits: &str) -> String {
    trunk::without_trunk_zero(digits).unwrap_or_else(|| digits.to_owned())
}

fn too_many(text: &str) -> RowError {
    RowError::TooManyNumbers {
        text: quoted(text),
        max: OF_A_CELL_MAX,
    }
}

const OF_A_CELL_MAX: usize = 100_000;
/// An international prefix and the 15 digits of E.164.
const WRITTEN_DIGITS_MAX: usize = 19;
