//! The canonical form of a dialled number: a plus and its international digits (E.164).

use super::national::NationalPlan;
use crate::country::{calling_code, has_possible_length};
use crate::dialled::KEEP_THEIR_ZERO;
use crate::number::is_extension;

/// The canonical form of a number, if it is known and differs from `dialled`. `plan` gives the caller's country.
pub(super) fn of(dialled: &str, plan: impl FnOnce() -> Option<&'static NationalPlan>) -> Option<String> {
    let number = without_service_codes(dialled);
    if let Some(digits) = number.strip_prefix('+') {
        if digits.starts_with('0') {
            return international_digits(digits, None).map(|digits| format!("+{digits}"));
        }
        return match without_trunk_zero(digits) {
            Some(digits) => Some(format!("+{digits}")),
            None => (number != dialled).then(|| number.to_owned()),
        };
    }
    if is_extension(number) {
        return None;
    }
    let digits = international_digits(number, plan())?;
    Some(format!("+{}", without_trunk_zero(&digits).unwrap_or(digits)))
}

/// A number without the code that hides or shows the caller ID, and without the `#` that ends dialling.
pub(super) fn without_service_codes(dialled: &str) -> &str {
    let number = CALLER_ID_CODES.iter().find_map(|code| dialled.strip_prefix(code)).unwrap_or(dialled);
    number.strip_suffix('#').unwrap_or(number)
}

/// A number behind an international prefix may have any length, since many networks ignore surplus digits.
fn international_digits(number: &str, plan: Option<&NationalPlan>) -> Option<String> {
    let behind = |prefix: &&str| {
        number.strip_prefix(prefix).filter(|rest| rest.starts_with(|c| matches!(c, '1'..='9')))
    };
    let own_prefixes = plan.map(|plan| plan.international_prefixes).unwrap_or_default();
    if let Some(digits) =
        own_prefixes.iter().filter_map(behind).find(|digits| has_possible_length(digits, true))
    {
        return Some(digits.to_owned());
    }
    if let Some(digits) = plan.and_then(|plan| plan.read_national(number)) {
        return Some(digits);
    }
    if let Some(digits) = own_prefixes.iter().chain(&USUAL_PREFIXES).find_map(behind) {
        // Outside North America 011 may begin a national number that the plan does not describe.
        let may_be_national =
            number.starts_with("011") && plan.is_some_and(|plan| plan.national_prefix == Some("0"));
        return (!may_be_national || has_possible_length(digits, true)).then(|| digits.to_owned());
    }
    let has_own_code = plan.is_some_and(|plan| number.starts_with(plan.code));
    (number.len() + usize::from(has_own_code) >= UNMARKED_DIGITS_MIN && has_possible_length(number, false))
        .then(|| number.to_owned())
}

/// The international numbers that a carrier might reach by a number without a canonical form: a number of a wrong
/// length, or one behind a code that selects a carrier or a service. They may refuse a call, but never allow or price it.
pub(super) fn suspected(dialled: &str, plan: Option<&NationalPlan>) -> Vec<String> {
    let number = without_service_codes(dialled);
    let is_long = number.len() > UNMARKED_DIGITS_MIN;
    let mut readings = Vec::from_iter(number.strip_prefix("011").map(|digits| format!("+{digits}")));
    match (plan, number.strip_prefix('0')) {
        // North America calls through the operator by 01 abroad, and by 0 at home.
        (Some(plan), Some(rest)) if plan.code == "1" && rest.starts_with('1') => {
            readings.push(rest.replacen('1', "+", 1))
        }
        (Some(plan), Some(rest)) => readings.push(format!("+{}{rest}", plan.code)),
        (_, None) if is_long => readings.push(format!("+{number}")),
        _ => {}
    }
    for rest in (1..=CODE_DIGITS_MAX).filter_map(|length| number.get(length..)) {
        if rest.starts_with('0') && rest.len() >= UNMARKED_DIGITS_MIN {
            readings.extend(international_digits(rest, plan).map(|digits| format!("+{digits}")));
        }
    }
    readings
}

/// International digits without the 0 of `+31 020…`, which many carriers ignore; `None` if they have none.
pub(crate) fn without_trunk_zero(digits: &str) -> Option<String> {
    (1..=3).find_map(|length| {
        let (code, rest) = digits.split_at_checked(length)?;
        let national = rest.strip_prefix('0')?;
        let has_trunk_zero = calling_code(code).is_some() && !KEEP_THEIR_ZERO.contains(&code);
        has_trunk_zero.then(|| format!("{code}{national}"))
    })
}

/// International prefixes that count in any country: Australia's, that of the ITU, and North America's.
const USUAL_PREFIXES: [&str; 3] = ["0011", "00", "011"];
/// 3GPP TS 22.030, ISDN, and the North American vertical service codes.
const CALLER_ID_CODES: [&str; 5] = ["#31#", "*31#", "*31*", "*67", "*82"];
/// Fewer digits without a prefix are more likely a local number than an international one.
const UNMARKED_DIGITS_MIN: usize = 10;
/// The longest code before a number: North America selects a carrier by 101 and four digits.
const CODE_DIGITS_MAX: usize = 7;
