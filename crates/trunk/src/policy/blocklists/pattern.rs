//! One entry of a block list, in eight bytes.

use std::fmt;

use serde::{Deserialize, Serialize};

use crate::numbering::dial_plan::NationalPlan;
use crate::numbering::number::{clipped, compact};

/// An international number, or a prefix of such numbers.
///
/// Each of up to 15 digits takes four bits from the top, as its value plus one, so that entries sort by their digits.
/// The lowest bit marks a prefix.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct Pattern(u64);

impl Pattern {
    /// Reads `+31612345678`, or the prefix `+882*`; `00` stands for the plus. `country_code`, such as `+31` or `+` alone, is
    /// put before an entry that has neither, in place of the national prefix.
    ///
    /// # Errors
    /// A message that says how to write the entry.
    pub fn parse(written: &str, country_code: Option<&str>) -> Result<Pattern, String> {
        let wrong = |why: &str| Err(format!("`{}` {why}", clipped(written)));
        let text = compact(written);
        let (text, is_prefix) = text
            .strip_suffix('*')
            .map_or((&*text, false), |rest| (rest, true));
        let global = text.strip_prefix('+').or_else(|| text.strip_prefix("00"));
        let given = global.unwrap_or(text);
        if given.is_empty() || !given.bytes().all(|b| b.is_ascii_digit()) {
            return wrong("is not a number or prefix: write +31612345678, or +882* for a prefix");
        }
        let number = match (
            global,
            country_code.map(|code| code.trim_start_matches('+')),
        ) {
            (Some(_), _) | (None, Some("")) => given.to_owned(),
            (None, Some(code)) => match NationalPlan::of_code(code) {
                Some(plan) if is_prefix => plan.with_code(text),
                Some(plan) => plan
                    .read_written(text)
                    .unwrap_or_else(|| plan.with_code(text)),
                None => [code, text.strip_prefix('0').unwrap_or(text)].concat(),
            },
            (None, None) => {
                return wrong(
                    "has no +: add it, or give --country-code (+31, or + if the entries have theirs)",
                );
            }
        };
        match number.len() {
            _ if number.starts_with('0') => wrong("has no country code: none begins with 0"),
            length if length > DIGITS_MAX => wrong("has more than 15 digits"),
            length if length < DIGITS_MIN && !is_prefix => {
                wrong("is too short for a number: end a prefix with *")
            }
            _ => Ok(Pattern(
                packed_prefixes(number.bytes()).last().unwrap_or_default() | u64::from(is_prefix),
            )),
        }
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
