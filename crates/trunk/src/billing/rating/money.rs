//! Amounts of money, and the finer prices from which they are calculated.

use serde::{Deserialize, Serialize};

/// An amount, in millionths of the currency's unit.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize, Default)]
pub struct Money(pub u64);

impl Money {
    /// Reads `0.0120`: at most six decimals.
    pub fn parse(text: &str) -> Option<Money> {
        scaled(text, 6).map(Money)
    }
}

impl std::fmt::Display for Money {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        let units = self.0 / 1_000_000;
        let millionths = self.0 % 1_000_000;
        if millionths == 0 {
            return write!(f, "{units}");
        }
        let decimals = format!("{millionths:06}");
        write!(f, "{units}.{}", decimals.trim_end_matches('0'))
    }
}

/// An amount that may be below zero, in millionths of the currency's unit.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize, Default)]
pub struct Sum(pub i64);

impl Sum {
    /// Reads `-4.5`: at most six decimals.
    pub fn parse(text: &str) -> Option<Sum> {
        let (sign, digits) = match text.strip_prefix('-') {
            Some(digits) => (-1, digits),
            None => (1, text),
        };
        let amount = i64::try_from(Money::parse(digits)?.0).ok()?;
        Some(Sum(sign * amount))
    }

    /// The sum after subtracting `cost`.
    #[must_use]
    pub fn less(self, cost: Money) -> Sum {
        Sum(self
            .0
            .saturating_sub(i64::try_from(cost.0).unwrap_or(i64::MAX)))
    }
}

impl std::fmt::Display for Sum {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        let sign = if self.0 < 0 { "-" } else { "" };
        write!(f, "{sign}{}", Money(self.0.unsigned_abs()))
    }
}

/// The price of a minute or of a call, in billionths of the currency's unit.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize, Default)]
pub struct UnitPrice(pub u64);

impl UnitPrice {
    /// Reads `0.00560000`: at most nine decimals, not counting zeros at the end.
    pub fn parse(text: &str) -> Option<UnitPrice> {
        scaled(text, 9).map(UnitPrice)
    }

    /// The same amount in millionths, if it has no further decimals.
    pub fn exactly(self) -> Option<Money> {
        self.0
            .is_multiple_of(1_000)
            .then_some(Money(self.0 / 1_000))
    }
}

impl From<Money> for UnitPrice {
    fn from(money: Money) -> UnitPrice {
        UnitPrice(money.0.saturating_mul(1_000))
    }
}

impl std::fmt::Display for UnitPrice {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        let text = format!("{}.{:09}", self.0 / 1_000_000_000, self.0 % 1_000_000_000);
        f.write_str(text.trim_end_matches('0').trim_end_matches('.'))
    }
}

/// A margin or a discount, in millionths of a percent.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, Default)]
pub struct Percent(i64);

impl Percent {
    const WHOLE: i64 = 100_000_000;

    /// Reads `12.5` or `-10`: from -100 to 10,000.
    pub fn parse(text: &str) -> Option<Percent> {
        let Sum(millionths) = Sum::parse(text)?;
        (-Percent::WHOLE..=100 * Percent::WHOLE)
            .contains(&millionths)
            .then_some(Percent(millionths))
    }

    /// A price with this percentage added, rounded to a billionth, a half up.
    pub(crate) fn add_to(self, price: UnitPrice) -> UnitPrice {
        let whole = i128::from(Percent::WHOLE);
        let scaled = i128::from(price.0) * (whole + i128::from(self.0));
        UnitPrice(u64::try_from((scaled + whole / 2) / whole).unwrap_or(u64::MAX))
    }
}

impl std::fmt::Display for Percent {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "{}", Sum(self.0))
    }
}

/// A decimal number times ten to the power of `places`, if that is a whole number.
fn scaled(text: &str, places: u8) -> Option<u64> {
    let (units, decimals) = text.split_once('.').unwrap_or((text, "0"));
    let all_digits = |part: &str| !part.is_empty() && part.bytes().all(|b| b.is_ascii_digit());
    let significant = decimals.trim_end_matches('0');
    let zeros = usize::from(places).checked_sub(significant.len())?;
    if !all_digits(units) || !all_digits(decimals) {
        return None;
    }
    let mut digits = units
        .bytes()
        .chain(significant.bytes())
        .chain(std::iter::repeat_n(b'0', zeros));
    digits.try_fold(0_u64, |sum, digit| {
        sum.checked_mul(10)?.checked_add(u64::from(digit - b'0'))
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn money_reads_and_prints_decimals() {
        let check = |text: &str, expected: Option<(u64, &str)>| {
            let got = Money::parse(text).map(|money| (money.0, money.to_string()));
            assert_eq!(
                got,
                expected.map(|(raw, print)| (raw, print.to_owned())),
                "{text}"
            );
        };
        check("0.0120", Some((12_000, "0.012")));
        check("0", Some((0, "0")));
        check("12", Some((12_000_000, "12")));
        check("1.000001", Some((1_000_001, "1.000001")));
        check("1.0000001", None);
        check("-1", None);
        check(".5", None);
        check("1.", None);
        check("18446744073709551615", None);
    }

    #[test]
    fn a_sum_may_be_below_zero() {
        let check = |text: &str, expected: Option<(i64, &str)>| {
            let got = Sum::parse(text).map(|sum| (sum.0, sum.to_string()));
            assert_eq!(
                got,
                expected.map(|(raw, print)| (raw, print.to_owned())),
                "{text}"
            );
        };
        check("-4.50", Some((-4_500_000, "-4.5")));
        check("50", Some((50_000_000, "50")));
        check("-0", Some((0, "0")));
        check("--1", None);
        check("-", None);
        // 2^63 millionths are one too many.
        check("9223372036854.775808", None);
        assert_eq!(Sum(1_000_000).less(Money(1_500_000)).to_string(), "-0.5");
    }

    #[test]
    fn a_price_has_nine_decimals() {
        for (text, expected) in [
            ("0.00560000", Some((5_600_000, "0.0056"))),
            ("0.000000001", Some((1, "0.000000001"))),
            ("10.000000000000", Some((10_000_000_000, "10"))),
            ("0", Some((0, "0"))),
            ("0.0000000001", None),
            ("1e-3", None),
            ("18446744074", None),
        ] {
            let got = UnitPrice::parse(text).map(|price| (price.0, price.to_string()));
            assert_eq!(
                got,
                expected.map(|(raw, print)| (raw, print.to_owned())),
                "{text}"
            );
        }
    }
}
