//! Prices and currencies as they stand in cells: `0,0060`, `$0.001`, `1.2 ct/min`, `9.00E-02`.

use trunk::UnitPrice;

use crate::cell::{self, is_in, quoted};
use crate::error::RowError;

/// Reads the prices of one file.
#[derive(Debug, Clone, Copy)]
pub(crate) struct PriceParser {
    /// The decimal separator by the user's option.
    given: Option<char>,
    /// The one that all unambiguous prices of the file have.
    usual: Option<char>,
}

/// The price in a cell.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct Amount {
    pub(crate) price: UnitPrice,
    /// An ISO code, or `$`.
    pub(crate) currency: Option<&'static str>,
    /// Whether the cell itself says that it is in hundredths.
    pub(crate) names_cents: bool,
    pub(crate) is_rounded: bool,
}

impl PriceParser {
    pub(crate) fn new<'a>(
        given: Option<char>,
        cells: impl Iterator<Item = &'a str>,
    ) -> PriceParser {
        let mut separators = cells.filter_map(|text| match text.as_bytes() {
            [b'0', separator @ (b'.' | b','), ..] => Some(char::from(*separator)),
            _ => parts(text)
                .filter(|(_, number, _)| !is_ambiguous(number))?
                .1
                .chars()
                .rfind(|c| matches!(c, '.' | ',')),
        });
        let first = separators.next();
        PriceParser {
            given,
            usual: first.filter(|first| separators.all(|other| other == *first)),
        }
    }

    /// With `in_cents`, the column is in hundredths of its currency.
    pub(crate) fn read(self, text: &str, in_cents: bool) -> Result<Amount, RowError> {
        if let Some(price) = Some(text)
            .filter(|text| text.starts_with("0.") && !in_cents)
            .and_then(UnitPrice::parse)
        {
            return Ok(Amount {
                price,
                currency: None,
                names_cents: false,
                is_rounded: false,
            });
        }
        let no_price = || RowError::NotAPrice { text: quoted(text) };
        let plain = cell::normalized(text);
        let (before, number, after) = parts(&plain).ok_or_else(no_price)?;
        if before.contains(['-', '(']) || after.starts_with('-') {
            return Err(RowError::NegativePrice { text: quoted(text) });
        }
        let (currency, has_cents) = match (before, after) {
            ("", "") => (None, false),
            _ => unit(&format!("{before} {after}")).ok_or_else(no_price)?,
        };
        let (mantissa, exponent) = number.split_once(['e', 'E']).unwrap_or((number, "0"));
        let exponent = i32::from(exponent.parse::<i8>().map_err(|_| no_price())?);
        let (whole, decimals) = self
            .split(mantissa, is_ambiguous(number))?
            .ok_or_else(no_price)?;
        let digits: u128 = format!("{whole}{decimals}")
            .parse()
            .map_err(|_| no_price())?;
        let shift =
            DECIMALS + exponent - decimals.len() as i32 - if in_cents || has_cents { 2 } else { 0 };
        let factor = 10u128
            .checked_pow(shift.unsigned_abs())
            .ok_or_else(no_price)?;
        let (units, is_rounded) = if shift < 0 {
            let rounded = digits.saturating_add(factor / 2) / factor;
            (Some(rounded), !digits.is_multiple_of(factor))
        } else {
            (digits.checked_mul(factor), false)
        };
        let units = units.and_then(|units| u64::try_from(units).ok());
        let units = units.ok_or_else(|| RowError::PriceTooLarge { text: quoted(text) })?;
        Ok(Amount {
            price: UnitPrice(units),
            currency,
            names_cents: has_cents,
            is_rounded,
        })
    }

    /// The digits before and behind the decimal separator.
    fn split(self, number: &str, is_ambiguous: bool) -> Result<Option<(String, &str)>, RowError> {
        let Some(at) = number.rfind(['.', ',']) else {
            // `0900` is the second half of a price that a comma has split.
            let is_whole =
                cell::is_digits(number) && (!number.starts_with('0') || number.len() == 1);
            return Ok(is_whole.then(|| (number.to_owned(), "")));
        };
        let (whole, rest) = number.split_at(at);
        let separator = if rest.starts_with('.') { '.' } else { ',' };
        let decimals = &rest[1..];
        if is_ambiguous && self.given.is_some_and(|given| given != separator) {
            return Ok(Some((format!("{whole}{decimals}"), "")));
        }
        if is_ambiguous && self.given.or(self.usual) != Some(separator) {
            return Err(RowError::AmbiguousDecimal {
                text: quoted(number),
            });
        }
        let mut groups = whole.split(if separator == '.' { ',' } else { '.' });
        let is_number = groups
            .next()
            .is_some_and(|first| first.bytes().all(|b| b.is_ascii_digit()))
            && groups.all(|group| group.len() == 3 && cell::is_digits(group));
        Ok((is_number && cell::is_digits(decimals))
            .then(|| (whole.replace(['.', ','], ""), decimals)))
    }
}

/// Whether a cell has the form of a price.
pub(crate) fn is_price(text: &str) -> bool {
    cell::is_numeric(text)
        || parts(text)
            .is_some_and(|(before, _, after)| unit(&format!("{before} {after}")).is_some())
}

/// Whether a price has digits other than zero behind its decimal separator.
pub(crate) fn has_decimals(text: &str) -> bool {
    let Some((_, number, _)) = parts(text) else {
        return false;
    };
    let is_fraction =
        |(_, rest): (&str, &str)| cell::is_digits(rest) && rest.contains(|c| c != '0');
    number.split_once(['.', ',']).is_some_and(is_fraction)
        || number.contains("E-")
        || number.contains("e-")
}

/// The currency that a heading or a cell names, if it names exactly one: its ISO code, or `$`.
pub(crate) fn currency(text: &str) -> Option<&'static str> {
    currency_by(text, |word| {
        currency_word(word)
            .or(any_currency_word(word).filter(|code| text.contains(code) && *code != "ALL"))
    })
}

/// The same for free text, in which a rare code is more likely a word or a name.
pub(crate) fn common_currency(text: &str) -> Option<&'static str> {
    currency_by(text, currency_word)
}

fn currency_by(text: &str, code_of: impl Fn(&str) -> Option<&'static str>) -> Option<&'static str> {
    let words = cell::words(text);
    let mut named = words.iter().filter_map(|word| code_of(word));
    let signs = [
        ("€", "EUR"),
        ("£", "GBP"),
        ("US$", "USD"),
        ("R$", "BRL"),
        ("$", "$"),
    ];
    match named.next() {
        Some(first) => named.all(|other| other == first).then_some(first),
        None => signs
            .into_iter()
            .find(|(sign, _)| text.contains(sign))
            .map(|(_, code)| code),
    }
}

pub(crate) fn currency_word(word: &str) -> Option<&'static str> {
    let word = if is_in("euro euros eurocent eurocents", word) {
        "eur"
    } else {
        word
    };
    let word = if word == "gbx" { "gbp" } else { word };
    CURRENCIES
        .split_ascii_whitespace()
        .find(|code| code.eq_ignore_ascii_case(word))
}

/// The same with the codes of [`RARE_CURRENCIES`].
pub(crate) fn any_currency_word(word: &str) -> Option<&'static str> {
    currency_word(word).or_else(|| {
        RARE_CURRENCIES
            .split_ascii_whitespace()
            .find(|code| code.eq_ignore_ascii_case(word))
    })
}

/// Whether a cell names hundredths of a currency, as `EUR cents`, `1.2 ct` and `GBp` do.
pub(crate) fn names_hundredths(text: &str) -> bool {
    let is_hundredths = |word: &String| {
        is_cents(word.trim_start_matches(|c: char| c.is_ascii_digit())) || word == "gbx"
    };
    text.contains('¢')
        || text.contains("GBp")
        || (text.contains(char::is_alphabetic) && cell::words(text).iter().any(is_hundredths))
}

/// Whether a price with this code or sign can be in a currency.
pub(crate) fn is_compatible(named: &str, currency: &str) -> bool {
    named == currency
        || (named == "$" && (currency.ends_with('D') || is_in("MXN ARS CLP COP UYU DOP", currency)))
}

pub(crate) fn is_cents(word: &str) -> bool {
    is_in(
        "c ct cts cent cents eurocent eurocents centime centimes centimos centavos rp rappen pence ppm",
        word,
    )
}

/// The text before a number, the number, and the text behind it.
fn parts(text: &str) -> Option<(&str, &str, &str)> {
    let is_digit = |c: char| c.is_ascii_digit();
    let first = text.find(is_digit)?;
    let last = text.rfind(is_digit)?;
    let before = &text[..first];
    let start = before
        .strip_suffix(['.', ','])
        .filter(|rest| !rest.ends_with(char::is_alphabetic))
        .map_or(first, str::len);
    Some((&text[..start], &text[start..=last], &text[last + 1..]))
}

/// The currency of a unit such as `ct/min` or `US$`, and whether it means hundredths. `None` if it is no such unit.
fn unit(text: &str) -> Option<(Option<&'static str>, bool)> {
    let words = cell::words(text);
    let is_known = |word: &String| {
        any_currency_word(word)
            .is_some_and(|code| currency_word(word).is_some() || text.contains(code))
            || is_cents(word)
            || is_in("us r per pro par por min minute minuut minuto call", word)
    };
    let has_only_signs = text
        .chars()
        .all(|c| c.is_alphabetic() || " /.+$€£¥₹¢".contains(c));
    let has_cents = text.contains('¢') || words.iter().any(|word| is_cents(word));
    (has_only_signs && words.iter().all(is_known)).then(|| (currency(text), has_cents))
}

/// `1.234` and `12,500`: one separator, before three digits.
fn is_ambiguous(number: &str) -> bool {
    number.split_once(['.', ',']).is_some_and(|(whole, rest)| {
        (1..=3).contains(&whole.len())
            && !whole.starts_with('0')
            && rest.len() == 3
            && cell::is_digits(rest)
    })
}

/// The decimals of a [`UnitPrice`].
const DECIMALS: i32 = 9;
/// Codes of ISO 4217 that are recognised in any text.
const CURRENCIES: &str = "EUR USD GBP CHF CAD AUD NZD SGD HKD JPY CNY INR SEK NOK DKK PLN CZK HUF BGN RUB UAH ZAR BRL MXN ARS \
    CLP AED SAR ILS KRW THB MYR IDR NGN KES";
/// Further codes. Many are also words or names, so they count only in capitals, and not in free text.
const RARE_CURRENCIES: &str = "ALL AMD AZN BAM BDT BHD BOB BYN COP CRC DOP DZD EGP GEL GHS GTQ HRK IQD IRR ISK JOD KWD KZT LBP \
    LKR MAD MDL MKD NPR OMR PEN PHP PKR PYG QAR RON RSD TND TRY TWD TZS UGX UYU UZS VND XAF XOF";
