//! The national numbering plans: dialling prefixes and short numbers. `build.rs` generates the table.

use crate::country::{countries, has_area_code, has_possible_length};
use crate::number::is_extension;

/// How numbers are dialled in one country.
#[derive(Debug, PartialEq, Eq)]
pub struct NationalPlan {
    /// The ISO 3166 code.
    pub country: &'static str,
    /// The calling code, without a plus.
    pub(crate) code: &'static str,
    /// Whether it is the largest of the countries that share its calling code.
    is_main: bool,
    /// Longest first.
    pub(super) international_prefixes: &'static [&'static str],
    pub(super) national_prefix: Option<&'static str>,
    /// Whether a national number can be dialled without that prefix.
    is_prefix_optional: bool,
    /// Numbers, separated by spaces.
    emergency: &'static str,
    /// Numbers and ranges such as `116000-116999`, separated by spaces.
    toll_free: &'static str,
    other_short: &'static str,
}

impl NationalPlan {
    /// The plan of a country, by its ISO 3166 code.
    pub fn of(country: &str) -> Option<&'static NationalPlan> {
        PLANS.get(PLANS.binary_search_by(|plan| plan.country.cmp(country)).ok()?)
    }

    /// The plan of the country that an international number is in.
    pub fn of_number(number: &str) -> Option<&'static NationalPlan> {
        let digits = number.strip_prefix('+').filter(|digits| !is_extension(digits))?;
        let candidates = countries(digits);
        candidates.iter().filter_map(|country| NationalPlan::of(country)).max_by_key(|plan| plan.is_main)
    }

    /// The country's emergency numbers.
    pub fn emergency_numbers(&self) -> impl Iterator<Item = &'static str> + use<> {
        self.emergency.split_ascii_whitespace()
    }

    /// Whether a short number is free of charge, such as a helpline.
    pub(super) fn is_toll_free(&self, digits: &str) -> bool {
        is_in(self.toll_free, digits)
    }

    /// Whether a short number is a public service other than an emergency number.
    pub(super) fn is_public_short(&self, digits: &str) -> bool {
        self.is_toll_free(digits) || is_in(self.other_short, digits)
    }

    /// The international digits of a whole national number.
    pub(super) fn read_national(&self, digits: &str) -> Option<String> {
        // German numbers have almost any length, and 010 begins the code of a carrier.
        if self.code == "49" && digits.starts_with("010") {
            return None;
        }
        let complete = |national: &str| {
            let number = format!("{}{national}", self.code_of(national));
            has_possible_length(&number, false).then_some(number)
        };
        if let Some(number) = self.national_prefix.and_then(|prefix| complete(digits.strip_prefix(prefix)?)) {
            return Some(number);
        }
        // Australia's 1300 and 1800 numbers have no prefix.
        let is_service = self.code == "61" && digits.starts_with('1');
        if !self.is_prefix_optional && !is_service {
            return None;
        }
        let number = complete(digits)?;
        // The same digits may be an international number without its plus.
        let is_unlikely = if self.code == "1" {
            !has_area_code(&number)
        } else {
            digits.starts_with(self.code) && digits.len() > 10
        };
        if is_unlikely && has_possible_length(digits, false) {
            return None;
        }
        Some(number)
    }

    /// The calling code of a national number. France and its overseas departments have one plan and several codes.
    fn code_of(&self, national: &str) -> &'static str {
        if !["33", "262", "590", "594", "596"].contains(&self.code) {
            return self.code;
        }
        match national.get(..3) {
            Some("262" | "263" | "269" | "639" | "692" | "693") => "262",
            Some("590" | "690" | "691") => "590",
            Some("594" | "694") => "594",
            Some("596" | "696" | "697") => "596",
            _ => "33",
        }
    }
}

fn is_in(ranges: &str, digits: &str) -> bool {
    let contains = |range: &str| {
        let (first, last) = range.split_once('-').unwrap_or((range, range));
        first.len() == digits.len() && (first..=last).contains(&digits)
    };
    digits.bytes().all(|byte| byte.is_ascii_digit()) && ranges.split_ascii_whitespace().any(contains)
}

/// In the order of their ISO codes.
static PLANS: &[NationalPlan] = include!(concat!(env!("OUT_DIR"), "/plans.rs"));
