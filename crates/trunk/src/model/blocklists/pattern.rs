//! One entry of a block list, in eight bytes.

use std::fmt;

use serde::{Deserialize, Serialize};
use thiserror::Error;

use crate::numbering::national::NationalPlan;
use crate::numbering::number::{clipped, compact};

/// An international number, or a prefix of such numbers.
///
/// Each of up to 15 digits takes four bits from the top, as its value plus one, so that entries sort by their digits.
/// The lowest bit marks a prefix.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct Pattern(u64);

/// Why a text is not an entry of a block list. Each variant has the text, clipped.
#[derive(Debug, Clone, PartialEq, Eq, Error)]
#[non_exhaustive]
pub enum PatternError {
    /// It is empty, or has other characters than digits.
    #[error("`{0}` is not a number or prefix: write +31612345678, or +882* for a prefix")]
    NotANumber(String),
    /// It is not international, and no country code was given.
    #[error(
        "`{0}` has no +: add it, or give --country-code (+31, or + if the entries have theirs)"
    )]
    NoPlus(String),
    /// Its country code would begin with 0.
    #[error("`{0}` has no country code: none begins with 0")]
    NoCountryCode(String),
    /// It is longer than E.164 allows.
    #[error("`{0}` has more than 15 digits")]
    TooLong(String),
    /// It is too short for a number, and is not marked as a prefix.
    #[error("`{0}` is too short for a number: end a prefix with *")]
    TooShort(String),
}

impl Pattern {
    /// Reads `+31612345678`, or the prefix `+882*`; `00` stands for the plus. `country_code`, such as `+31` or `+` alone, is
    /// put before an entry that has neither, in place of the national prefix.
    ///
    /// # Errors
    /// The text is not a number or a prefix.
    pub fn parse(written: &str, country_code: Option<&str>) -> Result<Pattern, PatternError> {
        let text = compact(written);
        let (text, is_prefix) = match text.strip_suffix('*') {
            Some(rest) => (rest, true),
            None => (&*text, false),
        };
        let global = text.strip_prefix('+').or_else(|| text.strip_prefix("00"));
        let given = global.unwrap_or(text);
        if given.is_empty() || !given.bytes().all(|b| b.is_ascii_digit()) {
            return Err(PatternError::NotANumber(clipped(written)));
        }
        let country_code = country_code.map(|code| code.trim_start_matches('+'));
        let number = match (global, country_code) {
            (Some(_), _) | (None, Some("")) => given.to_owned(),
            (None, Some(code)) => match NationalPlan::of_code(code) {
                Some(plan) if is_prefix => plan.with_code(text),
                Some(plan) => plan
                    .read_written(text)
                    .unwrap_or_else(|| plan.with_code(text)),
                None => [code, text.strip_prefix('0').unwrap_or(text)].concat(),
            },
            (None, None) => return Err(PatternError::NoPlus(clipped(written))),
        };
        if number.starts_with('0') {
            return Err(PatternError::NoCountryCode(clipped(written)));
        }
        if number.len() > DIGITS_MAX {
            return Err(PatternError::TooLong(clipped(written)));
        }
        if number.len() < DIGITS_MIN && !is_prefix {
            return Err(PatternError::TooShort(clipped(written)));
        }
        let packed = packed_prefixes(number.bytes()).last().unwrap_or_default();
        Ok(Pattern(packed | u64::from(is_prefix)))
    }

    /// The entries that would match a number of these digits: each of its prefixes, and itself.
    pub(super) fn matching(digits: &str) -> impl Iterator<Item = Pattern> {
        let is_whole = digits.len() <= DIGITS_MAX && digits.bytes().all(|b| b.is_ascii_digit());
        let own = if is_whole {
            packed_prefixes(digits.bytes()).last()
        } else {
            None
        };
        packed_prefixes(digits.bytes())
            .map(|packed| packed | 1)
            .chain(own)
            .map(Pattern)
    }

    /// The lowest and the highest entry that begin with these digits.
    pub(super) fn bounds(digits: &str) -> (Pattern, Pattern) {
        let (count, low) = packed_prefixes(digits.bytes())
            .enumerate()
            .last()
            .map_or((0, 0), |(at, packed)| (at + 1, packed));
        (Pattern(low), Pattern(low | (u64::MAX >> (4 * count))))
    }
}

impl fmt::Display for Pattern {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("+")?;
        let digits =
            (0..DIGITS_MAX).map_while(|at| ((self.0 >> (60 - 4 * at)) & 15).checked_sub(1));
        for digit in digits {
            write!(f, "{digit}")?;
        }
        f.write_str(if self.0 & 1 == 1 { "*" } else { "" })
    }
}

/// The packed form of the first digit, of the first two, and so on.
fn packed_prefixes(text: impl Iterator<Item = u8>) -> impl Iterator<Item = u64> {
    text.take_while(u8::is_ascii_digit)
        .take(DIGITS_MAX)
        .enumerate()
        .scan(0, |packed, (at, digit)| {
            *packed |= u64::from(digit - b'0' + 1) << (60 - 4 * at);
            Some(*packed)
        })
}

const DIGITS_MIN: usize = 7;
/// E.164 §6.
const DIGITS_MAX: usize = 15;
