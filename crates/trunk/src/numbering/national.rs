//! The national numbering plans: how numbers are dialled, and the short numbers. `build.rs` generates the table.

use crate::numbering::country::{countries, has_possible_length};
use crate::numbering::digit_pattern::DigitPattern::{
    self, Any, Capture, Digit, End, Literal, Repeat, Sequence,
};
use crate::numbering::number::is_extension;
use crate::numbering::valid::{Numbering, is_valid_number};

/// How numbers are dialled in one country.
#[derive(Debug)]
pub struct NationalPlan {
    /// The ISO 3166 code.
    pub country: &'static str,
    /// The calling code, without a plus.
    pub(crate) code: &'static str,
    /// Whether it is the largest of the countries that share its calling code.
    is_main: bool,
    /// Longest first.
    international_prefixes: &'static [&'static str],
    /// The usual prefix of a national number, such as 0.
    pub national_prefix: Option<&'static str>,
    /// All that may stand before a national number, with carrier selection codes. What it captures belongs to the number.
    prefixes: DigitPattern,
    /// The digits that precede such a captured part.
    inserted: &'static str,
    /// Numbers, separated by spaces.
    emergency: &'static str,
    /// The number of each [`Service`], or nothing.
    services: [&'static str; 4],
    /// Numbers and ranges such as `116000-116999`, separated by spaces.
    toll_free: &'static str,
    other_short: &'static str,
}

/// An emergency service (RFC 5031 §4.2).
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Service {
    General,
    Police,
    Fire,
    Ambulance,
}

/// The international digits of a dialled number, by the way in which it was dialled.
#[derive(Debug, PartialEq, Eq)]
pub(crate) enum Reading {
    /// Behind an international prefix.
    International(String),
    National(String),
    /// With its calling code, and no prefix.
    Unmarked(String),
}

impl NationalPlan {
    /// The plan of a country, by its ISO 3166 code.
    pub fn of(country: &str) -> Option<&'static NationalPlan> {
        let at = PLANS
            .binary_search_by(|plan| plan.country.cmp(country))
            .ok()?;
        PLANS.get(at)
    }

    /// The plan of the largest country that has a calling code.
    pub fn of_code(code: &str) -> Option<&'static NationalPlan> {
        let plans = countries(code)
            .iter()
            .filter_map(|country| NationalPlan::of(country));
        plans
            .filter(|plan| plan.code == code)
            .max_by_key(|plan| plan.is_main)
    }

    /// The plans of all countries.
    pub fn all() -> impl Iterator<Item = &'static NationalPlan> {
        PLANS.iter()
    }

    /// The plan of the country that an international number is in.
    pub fn of_number(number: &str) -> Option<&'static NationalPlan> {
        let digits = number
            .strip_prefix('+')
            .filter(|digits| !is_extension(digits))?;
        let candidates = countries(digits);
        candidates
            .iter()
            .filter_map(|country| NationalPlan::of(country))
            .max_by_key(|plan| plan.is_main)
    }

    /// The country's emergency numbers.
    pub fn emergency_numbers(&self) -> impl Iterator<Item = &'static str> + use<> {
        self.emergency.split_ascii_whitespace()
    }

    /// The number of an emergency service. One without a number of its own has the general one.
    pub(crate) fn service_number(&self, service: Service) -> &'static str {
        let own = [service, Service::General].map(|service| self.services[service as usize]);
        let universal = ["112", "911"]
            .into_iter()
            .find(|number| self.emergency_numbers().any(|own| own == *number));
        own.into_iter()
            .find(|number| !number.is_empty())
            .or(if self.code == "1" {
                Some("911")
            } else {
                universal
            })
            .or_else(|| self.services.into_iter().find(|number| !number.is_empty()))
            .or_else(|| self.emergency_numbers().next())
            .unwrap_or("112")
    }

    /// Whether a short number is free of charge, such as a helpline.
    pub(crate) fn is_toll_free(&self, digits: &str) -> bool {
        is_in(self.toll_free, digits)
    }

    /// Whether a short number is a public service other than an emergency number.
    pub(crate) fn is_public_short(&self, digits: &str) -> bool {
        self.is_toll_free(digits) || is_in(self.other_short, digits)
    }

    /// The international digits of a number in a list or a `phone-context`. Unlike a dialled one, it may lack its national
    /// prefix.
    pub fn read_written(&self, digits: &str) -> Option<String> {
        let whole = format!("{}{digits}", self.code);
        match self.read(digits) {
            Some(reading) if is_valid_number(reading.digits()) => Some(reading.into_digits()),
            _ if is_valid_number(&whole) => Some(whole),
            reading => reading.map(Reading::into_digits),
        }
    }

    /// The international digits of a national number or of its beginning, whether or not it exists.
    pub fn with_code(&self, digits: &str) -> String {
        let national = self
            .national_prefix
            .and_then(|prefix| digits.strip_prefix(prefix));
        // In Russia 8 is the prefix, and also the first digit of numbers.
        let national = match (national, digits.strip_prefix('0')) {
            (Some(national), _) if digits.starts_with('0') || !self.has_valid(digits) => national,
            (_, Some(national)) if !self.has_first_digits("0") => national,
            (_, _) => digits,
        };
        format!("{}{national}", self.code)
    }

    /// The international digits of a prefix that is written as it is dialled, such as `06` or `0049`.
    pub(crate) fn read_prefix(&self, prefix: &str) -> Option<String> {
        if let Some(abroad) = self
            .international_prefixes
            .iter()
            .find_map(|own| prefix.strip_prefix(own))
        {
            return Some(abroad.to_owned());
        }
        let is_national = self.code == "1"
            || self
                .national_prefix
                .is_none_or(|own| prefix.starts_with(own));
        is_national.then(|| self.with_code(prefix))
    }

    /// Reads a whole number as the country's networks do. A valid number comes before one that is only possible.
    pub(crate) fn read(&self, digits: &str) -> Option<Reading> {
        if let Some(abroad) = self
            .after_international_prefixes(digits)
            .find(|abroad| is_valid_number(abroad))
        {
            return Some(Reading::International(abroad.to_owned()));
        }
        // In Luxembourg the same digits can be a long national number.
        if digits.starts_with(self.code) && digits.len() > 10 && is_valid_number(digits) {
            return Some(Reading::Unmarked(digits.to_owned()));
        }
        if let Some(number) = self.read_national(digits, Numbering::is_valid) {
            return Some(Reading::National(number));
        }
        if let Some(abroad) = self
            .after_international_prefixes(digits)
            .find(|abroad| has_possible_length(abroad, true))
        {
            return Some(Reading::International(abroad.to_owned()));
        }
        let has_own_code = digits.starts_with(self.code) && has_possible_length(digits, false);
        let national = self.read_national(digits, Numbering::is_possible);
        // In North America the calling code is also the national prefix.
        let is_own_unmarked = self.code != "1" && has_own_code && digits.len() > 10;
        let is_foreign_unmarked = !digits.starts_with(self.code)
            && digits.len() >= UNMARKED_DIGITS_MIN
            && is_valid_number(digits);
        if is_own_unmarked || is_foreign_unmarked {
            return Some(Reading::Unmarked(digits.to_owned()));
        }
        national.map(Reading::National)
    }

    /// Reads a national number that has only a possible length, since its range may be newer than the table.
    pub(crate) fn read_by_length(&self, digits: &str) -> Option<Reading> {
        // German numbers have almost any length, and 010 selects a carrier.
        let selects_carrier = self.code == "49" && digits.starts_with("010");
        let is_abroad = self.after_international_prefixes(digits).next().is_some();
        if selects_carrier || is_abroad || !digits.bytes().all(|byte| byte.is_ascii_digit()) {
            return None;
        }
        self.read_national(digits, |numbering, national| {
            has_possible_length(&format!("{}{national}", numbering.code), false)
        })
        .map(Reading::National)
    }

    /// What follows each of the country's international prefixes that a number has, the longest prefix first.
    pub(crate) fn after_international_prefixes<'d>(
        &self,
        digits: &'d str,
    ) -> impl Iterator<Item = &'d str> + use<'d> {
        self.international_prefixes
            .iter()
            .filter_map(|prefix| strip_international_prefix(prefix, digits))
    }

    /// The international digits of a national number that passes a test.
    pub(crate) fn read_national(
        &self,
        digits: &str,
        exists: fn(&Numbering, &str) -> bool,
    ) -> Option<String> {
        let own = Numbering::of(self.code)?;
        let complete = |national: &str| {
            let overseas: &[&str] = if FRENCH_CODES.contains(&self.code) {
                &FRENCH_CODES
            } else {
                &[]
            };
            let mut others = overseas
                .iter()
                .filter_map(|code| Numbering::of(code))
                .filter(|other| other.is_valid(national));
            let numbering = if own.is_valid(national) {
                own
            } else {
                others.next().unwrap_or(own)
            };
            exists(numbering, national).then(|| format!("{}{national}", numbering.code))
        };
        if let Some(number) = self
            .without_prefix(digits)
            .and_then(|national| complete(&national))
        {
            return Some(number);
        }
        // Without its prefix, a number that needs one is a local number.
        let needs_prefix = match self.national_prefix {
            Some(_) if self.code != "1" => own
                .needs_prefix(digits)
                .unwrap_or_else(|| !own.is_valid(digits)),
            _ => false,
        };
        if needs_prefix { None } else { complete(digits) }
    }

    /// Whether a valid number begins as this national one does.
    pub(crate) fn has_first_digits(&self, national: &str) -> bool {
        Numbering::of(self.code).is_some_and(|numbering| numbering.has_first_digits(national))
    }

    fn has_valid(&self, national: &str) -> bool {
        Numbering::of(self.code).is_some_and(|numbering| numbering.is_valid(national))
    }

    /// A number without its national prefix and carrier selection code; `None` if it has neither.
    pub(crate) fn without_prefix(&self, digits: &str) -> Option<String> {
        let found = self
            .prefixes
            .find_at_start(digits.as_bytes())
            .filter(|found| found.end > 0)?;
        let rest = digits.get(found.end..)?;
        Some(match found.captured {
            Some(captured) => format!("{}{}{rest}", self.inserted, digits.get(captured)?),
            None => rest.to_owned(),
        })
    }
}

impl PartialEq for NationalPlan {
    fn eq(&self, other: &NationalPlan) -> bool {
        self.country == other.country
    }
}

impl Eq for NationalPlan {}

impl Reading {
    pub fn digits(&self) -> &str {
        let (Reading::International(digits)
        | Reading::National(digits)
        | Reading::Unmarked(digits)) = self;
        digits
    }

    pub fn into_digits(self) -> String {
        let (Reading::International(digits)
        | Reading::National(digits)
        | Reading::Unmarked(digits)) = self;
        digits
    }
}

/// International digits without the 0 of `+31 020…`, which many carriers ignore; `None` if they have none. In some
/// countries, such as Italy, a 0 begins the number itself.
pub fn without_trunk_zero(digits: &str) -> Option<String> {
    let (numbering, national) = Numbering::split(digits)?;
    let rest = national.strip_prefix('0')?;
    let prefix = NationalPlan::of_code(numbering.code)?
        .national_prefix
        .filter(|prefix| prefix.starts_with('0'));
    let is_kept = numbering.has_first_digits(if prefix.is_some() { national } else { "0" });
    let rest = prefix
        .and_then(|prefix| national.strip_prefix(prefix))
        .unwrap_or(rest);
    (!is_kept).then(|| format!("{}{}", numbering.code, rest.trim_start_matches('0')))
}

/// The digits behind an international prefix. No calling code begins with 0.
pub(crate) fn strip_international_prefix<'d>(prefix: &str, digits: &'d str) -> Option<&'d str> {
    digits
        .strip_prefix(prefix)
        .filter(|rest| rest.starts_with(|c| matches!(c, '1'..='9')))
}

fn is_in(ranges: &str, digits: &str) -> bool {
    let contains = |range: &str| {
        let (first, last) = range.split_once('-').unwrap_or((range, range));
        first.len() == digits.len() && (first..=last).contains(&digits)
    };
    digits.bytes().all(|byte| byte.is_ascii_digit())
        && ranges.split_ascii_whitespace().any(contains)
}

/// Fewer digits without a prefix are more likely a local number than an international one.
pub(crate) const UNMARKED_DIGITS_MIN: usize = 10;
/// France and its overseas departments call each other by national numbers, which the metadata does not say.
const FRENCH_CODES: [&str; 5] = ["33", "262", "590", "594", "596"];

/// In the order of their ISO codes.
static PLANS: &[NationalPlan] = include!(concat!(env!("OUT_DIR"), "/plans.rs"));
