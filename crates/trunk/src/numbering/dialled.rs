//! One value for a number, however it is written: separators, escapes and parameters (RFC 3966 §3, RFC 3261 §19.1.6),
//! the context of a local number, and the national forms that a trunk's `dial_prefixes` name.
//!
//! Records and messages have this value. Rules, routes and tariffs also get its canonical form from the `DialPlan`.

use std::borrow::Cow;
use std::collections::BTreeMap;

use machine::museum::planted;

use crate::numbering::country::calling_code;
use crate::numbering::national::{NationalPlan, without_trunk_zero};
use crate::numbering::number::unescape;
use crate::numbering::valid::{calling_code_of, is_valid_number};
use crate::settings::Identity;

/// A parsed called or calling party.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum Dialled<'a> {
    /// Digits, `*` and `#`, with a plus before them where the number is global.
    Number {
        /// The number, without anything else.
        digits: Cow<'a, str>,
        /// The calling code of the country in which a local number is valid, if its context names one.
        context: Option<&'static str>,
    },
    /// A service URN in lower case, without its components.
    Service(String),
    /// Any other text, as it is: an extension's name, a queue, `anonymous`.
    Name(Cow<'a, str>),
    /// Not callable: empty, malformed or too long.
    Invalid,
}

impl<'a> Dialled<'a> {
    /// Reads the user part of a sip URI, what follows `tel:`, or a whole URN, escapes included.
    pub(crate) fn read(written: &'a str) -> Dialled<'a> {
        if written.len() > WRITTEN_MAX {
            return Dialled::Invalid;
        }
        let digits = written.strip_prefix('+').unwrap_or(written);
        if digits.bytes().all(|b| b.is_ascii_digit()) && is_dialled(written) {
            return Dialled::Number {
                digits: Cow::Borrowed(written),
                context: None,
            };
        }
        match unescape(written) {
            // The escapes are malformed, or are not UTF-8.
            Cow::Borrowed(text) if text.contains('%') => Dialled::Invalid,
            Cow::Borrowed(text) => read_text(text),
            Cow::Owned(text) => read_text(&text).into_owned(),
        }
    }

    /// The normalised value: an international form where `prefixes` or the context lead to one, else what was dialled.
    /// Empty where there is none.
    pub(crate) fn value(self, prefixes: &BTreeMap<String, String>) -> Cow<'a, str> {
        match self {
            Dialled::Number { digits, context } => {
                let global = if digits.starts_with('+') {
                    None
                } else {
                    global(&digits, context, prefixes)
                };
                global.map_or(digits, Cow::Owned)
            }
            Dialled::Service(urn) => Cow::Owned(urn),
            Dialled::Name(name) => name,
            Dialled::Invalid => Cow::Borrowed(""),
        }
    }

    fn into_owned(self) -> Dialled<'static> {
        let owned = |text: Cow<'_, str>| Cow::Owned(text.into_owned());
        match self {
            Dialled::Number { digits, context } => Dialled::Number {
                digits: owned(digits),
                context,
            },
            Dialled::Service(urn) => Dialled::Service(urn),
            Dialled::Name(name) => Dialled::Name(owned(name)),
            Dialled::Invalid => Dialled::Invalid,
        }
    }
}

impl Identity {
    /// The normalised value of what a party writes into the user part of a sip URI, or behind `tel:`; empty where that is neither a
    /// number nor a name.
    pub fn number<'a>(&self, written: &'a str) -> Cow<'a, str> {
        Dialled::read(written).value(&self.dial_prefixes)
    }

    /// Rewrites a called number for this party by the longest matching entry of `sent_prefixes`.
    pub fn sent<'a>(&self, number: &'a str) -> Cow<'a, str> {
        with_prefix(&self.sent_prefixes, number)
    }
}

/// Replaces the longest prefix of a number that is in a table.
pub(crate) fn with_prefix<'a>(
    prefixes: &BTreeMap<String, String>,
    number: &'a str,
) -> Cow<'a, str> {
    let is_number = || {
        number
            .strip_prefix('+')
            .unwrap_or(number)
            .starts_with(|c: char| c.is_ascii_digit())
    };
    if prefixes.is_empty() || !is_number() {
        return Cow::Borrowed(number);
    }
    let fitting = prefixes
        .iter()
        .filter(|(first, _)| number.starts_with(first.as_str()));
    match fitting.max_by_key(|(first, _)| first.len()) {
        Some((first, sent)) => {
            let rest = number.get(first.len()..).unwrap_or_default();
            Cow::Owned(format!("{sent}{rest}"))
        }
        None => Cow::Borrowed(number),
    }
}

/// The international form of a local number, where one is known.
fn global(
    digits: &str,
    context: Option<&str>,
    prefixes: &BTreeMap<String, String>,
) -> Option<String> {
    if let Some(code) = context {
        return in_country(code, digits);
    }
    // The longest prefix is the one that was meant: `00` before `0`.
    let fits = prefixes
        .iter()
        .filter(|(prefix, _)| digits.starts_with(prefix.as_str()));
    let (prefix, meaning) = fits.max_by_key(|(prefix, _)| prefix.len())?;
    // Without any prefix it may as well be an extension.
    let is_long_enough = !prefix.is_empty() || digits.len() >= UNMARKED_MIN;
    let global = format!("{meaning}{}", digits.get(prefix.len()..)?);
    (is_long_enough && is_global(&global)).then_some(global)
}

/// The international form of a number as it is dialled in a country. A context does not make every local number global
/// (RFC 3966 §5.1.5: 911 in `+1` is not +1 911), so extensions and short codes stay unchanged.
fn in_country(code: &str, digits: &str) -> Option<String> {
    let plan = NationalPlan::of_code(code)?;
    let read = plan.read_written(digits);
    let global = match read {
        Some(global) if digits.len() >= LOCAL_MIN => global,
        // As short as an extension, as all numbers are in Greenland.
        Some(global)
            if digits.len() >= SHORT_NATIONAL_MIN
                && plan.national_prefix.is_none()
                && is_valid_number(&global) =>
        {
            global
        }
        None if digits.len() >= LOCAL_MIN => {
            match digits.strip_prefix(if code == "1" { "011" } else { "00" }) {
                Some(abroad) => abroad.to_owned(),
                None => plan.with_code(digits),
            }
        }
        _ => return None,
    };
    let global = format!("+{global}");
    is_global(&global).then_some(global)
}

/// Whether a text is a plus and an international number: 7 to 15 digits (E.164 §6), 11 in the countries of +1.
fn is_global(text: &str) -> bool {
    let Some(digits) = text.strip_prefix('+') else {
        return false;
    };
    let good_length = if digits.starts_with('1') {
        digits.len() == 11
    } else {
        (7..=15).contains(&digits.len())
    };
    good_length && !digits.starts_with('0') && digits.bytes().all(|b| b.is_ascii_digit())
}

fn read_text(text: &str) -> Dialled<'_> {
    // RFC 8141 §2, RFC 5031 §4.2: scheme, namespace and labels are case-insensitive.
    if text
        .get(..4)
        .is_some_and(|scheme| scheme.eq_ignore_ascii_case("urn:"))
    {
        let name = text.split([';', '?', '#']).next().unwrap_or(text);
        return Dialled::Service(name.to_ascii_lowercase());
    }
    let (subscriber, parameters) = text.split_once(';').unwrap_or((text, ""));
    match digits_of(subscriber) {
        Some(digits) if is_dialled(&digits) => Dialled::Number {
            digits,
            context: context_of(parameters),
        },
        Some(_) => Dialled::Invalid,
        // A plus begins numbers only, and no name has control characters.
        None if text.is_empty() || text.starts_with('+') || text.contains(char::is_control) => {
            Dialled::Invalid
        }
        None => Dialled::Name(Cow::Borrowed(text)),
    }
}

/// Whether the length is possible for a number.
fn is_dialled(digits: &str) -> bool {
    match digits.strip_prefix('+') {
        Some(global) => {
            global.starts_with(|c: char| c.is_ascii_digit()) && global.len() <= GLOBAL_MAX
        }
        None => (1..=LOCAL_MAX).contains(&digits.len()),
    }
}

/// The text without separators, if it has only digits, `*`, `#` and a leading plus.
fn digits_of(text: &str) -> Option<Cow<'_, str>> {
    let is_digit = |c: char| c.is_ascii_digit() || matches!(c, '*' | '#');
    let mut digits = String::new();
    let mut is_clean = true;
    for c in text.chars() {
        match c {
            _ if is_digit(c) => {}
            '+' if digits.is_empty() => {}
            _ if is_separator(c) => {
                is_clean = false;
                continue;
            }
            _ => return None,
        }
        digits.push(c);
    }
    if is_clean || digits.is_empty() {
        return (!digits.is_empty()).then_some(Cow::Borrowed(text));
    }
    // `+31 (0)20`: the zero is for those who dial without the country's code.
    let keeps_zero = |global: &str| {
        let national = calling_code_of(global).and_then(|code| global.strip_prefix(code));
        national.is_some_and(|national| national.starts_with('0'))
            && without_trunk_zero(global).is_none()
    };
    if digits
        .strip_prefix('+')
        .is_some_and(|global| !keeps_zero(global))
        && let Some((code, rest)) = text.split_once("(0)")
    {
        digits = [code, rest].concat();
        digits.retain(|c| !is_separator(c));
    }
    Some(Cow::Owned(digits))
}

/// The calling code in `phone-context`. A domain or a longer prefix does not determine how a number is dialled.
fn context_of(parameters: &str) -> Option<&'static str> {
    if planted("phone-context-ignored") {
        return None;
    }
    let value = parameters.split(';').find_map(|parameter| {
        let (name, value) = parameter.split_once('=')?;
        name.eq_ignore_ascii_case("phone-context").then_some(value)
    })?;
    let digits = digits_of(value)?;
    calling_code(digits.strip_prefix('+')?)
}

/// Whether a character is a visual separator (RFC 3966 §5.1.1), a space, a slash, or a formatting character from a
/// number copied out of a document.
fn is_separator(c: char) -> bool {
    matches!(
        c,
        '-' | '.'
            | '('
            | ')'
            | ' '
            | '/'
            | '\u{a0}'
            | '\u{202f}'
            | '\u{2060}'
            | '\u{2212}'
            | '\u{feff}'
    ) || matches!(c, '\u{2009}'..='\u{2015}' | '\u{202a}'..='\u{202e}' | '\u{2066}'..='\u{2069}')
}

/// Longest text that is looked at: a number with every parameter that a network adds.
const WRITTEN_MAX: usize = 512;
/// Most digits of a global number: the 15 of E.164, and what is dialled through to extensions behind them.
const GLOBAL_MAX: usize = 20;
/// Most digits of a local number: a service code may have a number and more inside.
const LOCAL_MAX: usize = 40;
/// Fewest digits of a local number that a country's code may stand before.
const LOCAL_MIN: usize = 7;
/// The same, if it is a valid number of a country without a national prefix.
const SHORT_NATIONAL_MIN: usize = 5;
/// Fewest digits of a number that an empty prefix stands for.
const UNMARKED_MIN: usize = 8;

#[cfg(test)]
mod tests {
    use super::*;

    fn value(written: &str) -> String {
        Identity::default().number(written).into_owned()
    }

    fn with(prefixes: &[(&str, &str)], written: &str) -> String {
        let dial_prefixes = prefixes
            .iter()
            .map(|(from, to)| ((*from).into(), (*to).into()))
            .collect();
        Identity {
            dial_prefixes,
            ..Identity::default()
        }
        .number(written)
        .into_owned()
    }

    #[test]
    fn a_clean_number_is_not_copied() {
        let identity = Identity::default();
        for clean in ["+31201234567", "31201234567", "112"] {
            assert!(matches!(identity.number(clean), Cow::Borrowed(text) if text == clean));
        }
    }

    /// RFC 3966 §5.1.1 (separators), §3 (parameters), RFC 4694 (`npdi`, `rn`), RFC 3261 §19.1.2 (escapes).
    #[test]
    fn every_spelling_of_a_number_is_one_value() {
        for written in [
            "+31-20-123.45(67)",
            "+31%2D20%2d1234567",
            "%2B31201234567",
            "%2B%33%31201234567",
            "+31%2020%20123%204567",
            "+31/20/1234567",
            "+31201234567;npdi;rn=+3197012",
            "+31201234567;cpc=ordinary",
            "+31-20-123-4567;postd=pp22",
            "+31201234567%3Bext=12",
            "+31201234567;phone-context=example.com",
            "+31(0)201234567",
            "+31%20(0)20%20123%204567",
            // Copied from a document: direction marks, a narrow space, a long hyphen.
            "%E2%80%AD+31%E2%80%AF20%E2%80%9112345%E2%80%8B67%E2%80%AC",
        ] {
            assert_eq!(value(written), "+31201234567", "{written}");
        }
        // Rome's zero belongs to the number (ITU-T E.164, national plan of Italy).
        assert_eq!(value("+39(0)612345678"), "+390612345678");
    }

    #[test]
    fn a_name_is_left_unchanged() {
        for (written, expected) in [
            ("101", "101"),
            ("101;phone-context=+31", "101"),
            ("*21#", "*21#"),
            ("%2A21%23", "*21#"),
            ("MainQueue", "MainQueue"),
            ("anna.b%20c", "anna.b c"),
            ("alice;day=tuesday", "alice;day=tuesday"),
            ("0201234567", "0201234567"),
            ("0031201234567", "0031201234567"),
            ("URN:Service:SOS.Police", "urn:service:sos.police"),
        ] {
            assert_eq!(value(written), expected, "{written}");
        }
    }

    #[test]
    fn a_malformed_user_has_an_empty_value() {
        let long = "3".repeat(65_000);
        let digits = "1".repeat(41);
        for written in [
            "",
            "+",
            "++31201234567",
            "+31abc",
            "+*21",
            "31%00900",
            "a%0D%0Ab",
            "%ff900",
            &digits,
            &long,
        ] {
            assert_eq!(Dialled::read(written), Dialled::Invalid, "{:.20}", written);
        }
        assert_eq!(
            Dialled::read("+312012345678901234567"),
            Dialled::Invalid,
            "21 digits"
        );
    }

    /// ITU-T E.164, national plans: 00 and 0 in the Netherlands, 011 and 1 in the United States.
    #[test]
    fn dial_prefixes_expand_numbers_without_a_plus() {
        let dutch = [("00", "+"), ("0", "+31")];
        assert_eq!(with(&dutch, "0201234567"), "+31201234567");
        assert_eq!(with(&dutch, "020-123 45 67"), "+31201234567");
        assert_eq!(with(&dutch, "0049301234567"), "+49301234567");
        for same in [
            "+31201234567",
            "112",
            "101",
            "0",
            "0800",
            "31201234567",
            "*21*0201234567#",
            "MainQueue",
        ] {
            assert_eq!(with(&dutch, same), same);
        }
        let american = [("011", "+"), ("1", "+1"), ("", "+1")];
        assert_eq!(with(&american, "01131201234567"), "+31201234567");
        assert_eq!(with(&american, "12065550100"), "+12065550100");
        assert_eq!(with(&american, "(206) 555-0100"), "+12065550100");
        for same in ["911", "5550100", "2001", "31201234567"] {
            assert_eq!(with(&american, same), same);
        }
    }

    /// RFC 3966 §5.1.5: the context defines where a local number is valid.
    #[test]
    fn a_countrys_context_makes_a_national_number_international() {
        for (written, expected) in [
            ("0201234567;phone-context=+31", "+31201234567"),
            ("201234567;Phone-Context=%2B31", "+31201234567"),
            ("0049301234567;phone-context=+31", "+49301234567"),
            ("0612345678;phone-context=+39", "+390612345678"),
            ("206-555-0100;phone-context=+1", "+12065550100"),
            ("1-206-555-0100;phone-context=+1", "+12065550100"),
            ("5550100;phone-context=+1-206", "5550100"),
            ("911;phone-context=+1", "911"),
        ] {
            assert_eq!(value(written), expected, "{written}");
        }
    }
}
