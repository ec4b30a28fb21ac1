//! Amounts in the minor unit of their currency (ISO 4217).

use iso_currency::Currency;
use trunk::Money;

/// A decimal amount, rounded half away from zero and written with the decimals of its currency. Any other text is
/// returned as it is.
pub fn rounded_sum(amount: &str, currency: &str) -> String {
    match millionths(amount) {
        Some(exact) => minor_text(to_minor(exact, currency), currency),
        None => amount.to_owned(),
    }
}

/// Rounds the lines of a sum so that they add up to `total`, which is that sum rounded up or down.
///
/// This is the method of the largest remainder: a line moves by less than one minor unit, and an even one stays.
pub(super) fn apportion(lines: Vec<&mut String>, total: &str, currency: &str) {
    let unit = 10_i128.pow(6 - decimals(currency));
    let mut lines: Vec<(i128, &mut String)> = lines
        .into_iter()
        .filter_map(|line| Some((millionths(line)?, line)))
        .collect();
    let floors: i128 = lines.iter().map(|(exact, _)| exact.div_euclid(unit)).sum();
    let mut missing = millionths(total).map_or(0, |total| total / unit - floors);
    lines.sort_by_key(|(exact, _)| -exact.rem_euclid(unit));
    for (exact, line) in lines {
        let mut shown = exact - exact.rem_euclid(unit);
        if missing > 0 && shown != exact {
            shown += unit;
            missing -= 1;
        }
        *line = minor_text(to_minor(shown, currency), currency);
    }
}

/// Reads a decimal amount such as `-4.5`.
pub(super) fn millionths(amount: &str) -> Option<i128> {
    match amount.strip_prefix('-') {
        Some(digits) => Money::parse(digits).map(|money| -i128::from(money.0)),
        None => Money::parse(amount).map(|money| i128::from(money.0)),
    }
}

/// An amount in millionths, rounded half away from zero to the currency's minor unit.
pub(crate) fn to_minor(millionths: i128, currency: &str) -> i64 {
    let unit = 10_i128.pow(6 - decimals(currency));
    let rounded = (millionths.abs() + unit / 2) / unit * millionths.signum();
    rounded.clamp(i64::MIN.into(), i64::MAX.into()) as i64
}

/// An amount in the minor unit as a decimal number, with all decimals of its currency.
pub(super) fn minor_text(minor: i64, currency: &str) -> String {
    let decimals = decimals(currency);
    if decimals == 0 {
        return minor.to_string();
    }
    let sign = if minor < 0 { "-" } else { "" };
    let unit = 10_u64.pow(decimals);
    let width = decimals as usize;
    format!(
        "{sign}{}.{:0width$}",
        minor.unsigned_abs() / unit,
        minor.unsigned_abs() % unit
    )
}

/// A code that the standard does not have, or that has no minor unit there, gets two decimals.
pub(super) fn decimals(currency: &str) -> u32 {
    Currency::from_code(currency)
        .and_then(Currency::exponent)
        .map_or(2, u32::from)
        .min(6)
}

#[cfg(test)]
mod tests {
    use super::*;

    /// In ISO 4217 the euro has two decimals, the yen none and the Kuwaiti dinar three.
    #[test]
    fn a_total_is_rounded_once_to_the_decimals_of_its_currency() {
        for (millionths, currency, minor, text) in [
            (12_344_999, "EUR", 1_234, "12.34"),
            (12_345_000, "EUR", 1_235, "12.35"),
            (-5_000, "EUR", -1, "-0.01"),
            (7_000_000, "EUR", 700, "7.00"),
            (1_499_500_000, "JPY", 1_500, "1500"),
            (12_345_500, "KWD", 12_346, "12.346"),
            (1_005_000, "ABC", 101, "1.01"),
        ] {
            assert_eq!(to_minor(millionths, currency), minor);
            assert_eq!(minor_text(minor, currency), text);
        }
    }
}
