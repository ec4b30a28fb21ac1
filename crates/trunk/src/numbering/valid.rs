//! The numbers of each calling code. `build.rs` generates the table.

use crate::numbering::digit_pattern::DigitPattern::{self, Any, Digit, Literal, Repeat, Sequence};
use crate::numbering::digit_pattern::WILDCARD;

/// The national significant numbers (E.164 §6.2) of all countries that share a calling code.
#[derive(Debug)]
pub(crate) struct Numbering {
    pub code: &'static str,
    numbers: DigitPattern,
    /// The first that fits a number applies.
    formats: &'static [Format],
}

/// How a kind of number is written in its own country.
#[derive(Debug)]
struct Format {
    leading: DigitPattern,
    whole: DigitPattern,
    needs_prefix: bool,
}

impl Numbering {
    pub fn of(code: &str) -> Option<&'static Numbering> {
        let at = NUMBERINGS
            .binary_search_by(|numbering| numbering.code.cmp(code))
            .ok()?;
        NUMBERINGS.get(at)
    }

    /// The numbering of international digits, and their national part.
    pub fn split(digits: &str) -> Option<(&'static Numbering, &str)> {
        (1..=3).find_map(|length| {
            let (code, national) = digits.split_at_checked(length)?;
            Some((Numbering::of(code)?, national))
        })
    }

    /// Whether a number is in a range that is in use.
    pub fn is_valid(&self, national: &str) -> bool {
        self.numbers.matches(national.as_bytes())
    }

    /// Whether a valid number has the same length and first digits. The range may be newer than the table.
    pub fn is_possible(&self, national: &str) -> bool {
        let mut digits = national.as_bytes().to_vec();
        digits
            .get_mut(FIRST_DIGITS..)
            .unwrap_or_default()
            .fill(WILDCARD);
        national.bytes().all(|byte| byte.is_ascii_digit()) && self.numbers.matches(&digits)
    }

    /// Whether a valid number of any length has the same first digits.
    pub fn has_first_digits(&self, national: &str) -> bool {
        self.numbers
            .may_begin_with(national.get(..FIRST_DIGITS).unwrap_or(national).as_bytes())
    }

    /// Whether a number needs the national prefix when it is dialled in its country; `None` if no format says so.
    pub fn needs_prefix(&self, national: &str) -> Option<bool> {
        let digits = national.as_bytes();
        let fits = |format: &&Format| {
            format.leading.find_at_start(digits).is_some() && format.whole.matches(digits)
        };
        Some(self.formats.iter().find(fits)?.needs_prefix)
    }
}

/// Whether an international number is in a range that is in use. `digits` has no plus.
pub fn is_valid_number(digits: &str) -> bool {
    Numbering::split(digits).is_some_and(|(numbering, national)| numbering.is_valid(national))
}

/// The calling code that international digits begin with.
pub fn calling_code_of(digits: &str) -> Option<&'static str> {
    Some(Numbering::split(digits)?.0.code)
}

/// The digits that distinguish a new range of numbers from a service code or a carrier selection code.
const FIRST_DIGITS: usize = 2;

/// In the order of their codes' text.
static NUMBERINGS: &[Numbering] = include!(concat!(env!("OUT_DIR"), "/numberings.rs"));
