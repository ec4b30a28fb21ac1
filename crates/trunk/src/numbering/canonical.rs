//! The canonical form of a dialled number: a plus and its international digits (E.164).

use crate::numbering::country::has_possible_length;
use crate::numbering::national::{
    NationalPlan, Reading, UNMARKED_DIGITS_MIN, strip_international_prefix, without_trunk_zero,
};
use crate::numbering::number::is_extension;
use crate::numbering::valid::{Numbering, is_valid_number};

/// The canonical form of a number, if it is known and differs from `dialled`. `plan` gives the caller's country.
pub(crate) fn of(
    dialled: &str,
    plan: impl FnOnce() -> Option<&'static NationalPlan>,
) -> Option<String> {
    let number = without_service_codes(dialled);
    if let Some(digits) = number.strip_prefix('+') {
        if digits.starts_with('0') {
            return read(digits, None).map(with_plus);
        }
        return match without_trunk_zero(digits) {
            Some(digits) => Some(format!("+{digits}")),
            None => (number != dialled).then(|| number.to_owned()),
        };
    }
    if is_extension(number) {
        return None;
    }
    read(number, plan()).map(with_plus)
}

/// The canonical form of a reading.
pub(crate) fn with_plus(reading: Reading) -> String {
    let digits = reading.into_digits();
    format!("+{}", without_trunk_zero(&digits).unwrap_or(digits))
}

/// A number without the code that hides or shows the caller ID, and without the `#` that ends dialling.
pub(crate) fn without_service_codes(dialled: &str) -> &str {
    let number = split_caller_id_code(dialled).1;
    number.strip_suffix('#').unwrap_or(number)
}

/// The code that hides or shows the caller ID, which may be empty, and the rest of a number.
pub(crate) fn split_caller_id_code(dialled: &str) -> (&str, &str) {
    CALLER_ID_CODES
        .into_iter()
        .find_map(|code| Some((code, dialled.strip_prefix(code)?)))
        .unwrap_or(("", dialled))
}

/// Reads digits without a plus.
pub(crate) fn read(number: &str, plan: Option<&NationalPlan>) -> Option<Reading> {
    plan.and_then(|plan| plan.read(number))
        .or_else(|| read_international(number, plan))
        .or_else(|| plan?.read_by_length(number))
}

/// Reads digits that the plan does not describe. Behind an international prefix they may have any length, since many
/// networks ignore surplus digits.
fn read_international(number: &str, plan: Option<&NationalPlan>) -> Option<Reading> {
    // A prefix such as Finland's 990 can also begin a local number.
    let own = match plan {
        Some(plan) if number.starts_with('0') => plan.after_international_prefixes(number).next(),
        _ => None,
    };
    let usual = || {
        USUAL_PREFIXES
            .iter()
            .find_map(|prefix| strip_international_prefix(prefix, number))
    };
    if let Some(digits) = own.or_else(usual) {
        // Outside North America 011 may begin a national number that the plan does not describe.
        let may_be_national =
            number.starts_with("011") && plan.is_some_and(|plan| plan.national_prefix == Some("0"));
        return (!may_be_national || has_possible_length(digits, true))
            .then(|| Reading::International(digits.to_owned()));
    }
    let has_own_code = plan.is_some_and(|plan| number.starts_with(plan.code));
    let is_long_enough = number.len() + usize::from(has_own_code) >= UNMARKED_DIGITS_MIN;
    (is_long_enough && has_possible_length(number, false))
        .then(|| Reading::Unmarked(number.to_owned()))
}

/// The international numbers that a carrier might reach by digits that are no valid number: a number of a wrong length, or
/// one behind a code that selects a carrier or a service. They may refuse a call, but never allow or price it.
pub(crate) fn suspected(number: &str, plan: Option<&NationalPlan>) -> Vec<String> {
    let mut readings = Vec::from_iter(number.strip_prefix("011").map(str::to_owned));
    if number.len() > UNMARKED_DIGITS_MIN && !number.starts_with('0') {
        readings.push(number.to_owned());
    }
    if let Some(plan) = plan {
        if plan.code == "1" {
            // North America calls through the operator by 01 abroad, and by 0 at home, also behind a carrier's code.
            let rest = match number.get(CODE_DIGITS_MAX..) {
                Some(rest) if number.starts_with("101") => rest,
                _ => number,
            };
            readings.extend(rest.strip_prefix("01").map(str::to_owned));
            if rest.starts_with('0') {
                readings.push(plan.with_code(rest));
            }
        }
        readings.extend(plan.after_international_prefixes(number).map(str::to_owned));
        if number.starts_with('0') || plan.without_prefix(number).is_some() {
            readings.push(plan.with_code(number));
        }
        readings.extend(with_surplus_digits(number, plan));
    }
    for rest in (1..=CODE_DIGITS_MAX).filter_map(|length| number.get(length..)) {
        if rest.starts_with('0') && rest.len() >= UNMARKED_DIGITS_MIN {
            readings.extend(read(rest, plan).map(Reading::into_digits));
        }
        // Carrier selection codes begin with 0 or 1, and have at least three digits.
        if let Some(plan) = plan
            && number.starts_with(['0', '1'])
            && number.len() - rest.len() >= 3
        {
            readings.extend(with_surplus_digits(rest, plan));
        }
    }
    readings
        .into_iter()
        .map(|digits| format!("+{digits}"))
        .collect()
}

/// The longest valid number that an international one begins with, if it has surplus digits.
pub(crate) fn without_surplus_digits(number: &str) -> Option<&str> {
    let mut beginnings = (2..=number.len())
        .rev()
        .filter_map(|length| number.get(..length));
    beginnings
        .find(|start| start.strip_prefix('+').is_some_and(is_valid_number))
        .filter(|start| *start != number)
}

/// The longest valid national number that digits begin with, followed by their rest.
fn with_surplus_digits(number: &str, plan: &NationalPlan) -> Option<String> {
    (1..=number.len()).rev().find_map(|length| {
        let (start, surplus) = number.split_at_checked(length)?;
        Some(plan.read_national(start, Numbering::is_valid)? + surplus)
    })
}

/// International prefixes that count in any country: Australia's, that of the ITU, and North America's.
const USUAL_PREFIXES: [&str; 3] = ["0011", "00", "011"];
/// 3GPP TS 22.030, ISDN, and the North American vertical service codes.
const CALLER_ID_CODES: [&str; 5] = ["#31#", "*31#", "*31*", "*67", "*82"];
/// The longest code before a number: North America selects a carrier by 101 and four digits.
const CODE_DIGITS_MAX: usize = 7;
