//! Numbers: escapes of a URI's user part (RFC 3261 §25.1), and the forms that a profile can demand (E.164).

use std::borrow::Cow;

use crate::numbering::country::{countries, may_begin_a_number};
use crate::settings::NumberFormat;
use crate::value::target::is_user_byte;

/// Fewest digits of an international number.
const DIGITS_MIN: usize = 7;
/// Most digits of an international number (E.164 §6).
const DIGITS_MAX: usize = 15;

/// The text that a URI's user part stands for. Escapes that make no UTF-8 stay as they are.
pub(crate) fn unescape(user: &str) -> Cow<'_, str> {
    if !user.contains('%') {
        return Cow::Borrowed(user);
    }
    let mut bytes = Vec::with_capacity(user.len());
    let mut rest = user.as_bytes();
    while let Some((&byte, tail)) = rest.split_first() {
        match (byte, tail) {
            (b'%', [high, low, after @ ..])
                if high.is_ascii_hexdigit() && low.is_ascii_hexdigit() =>
            {
                bytes.push(nibble(*high) << 4 | nibble(*low));
                rest = after;
            }
            _ => {
                bytes.push(byte);
                rest = tail;
            }
        }
    }
    String::from_utf8(bytes).map_or(Cow::Borrowed(user), Cow::Owned)
}

/// A text as the user part of a URI.
pub fn escape(text: &str) -> Cow<'_, str> {
    if text.bytes().all(is_user_byte) {
        return Cow::Borrowed(text);
    }
    let mut escaped = String::with_capacity(text.len() + 8);
    for byte in text.bytes() {
        if is_user_byte(byte) {
            escaped.push(char::from(byte));
        } else {
            escaped.push('%');
            for digit in [byte >> 4, byte & 15] {
                escaped
                    .extend(char::from_digit(u32::from(digit), 16).map(|c| c.to_ascii_uppercase()));
            }
        }
    }
    Cow::Owned(escaped)
}

/// Truncates a text for a CDR or a reason, and replaces control characters.
pub fn clipped(text: &str) -> String {
    text.chars()
        .take(CLIPPED_CHARS_MAX)
        .map(|c| if c.is_control() { '\u{fffd}' } else { c })
        .collect()
}

/// Most characters of a text from outside that are kept.
const CLIPPED_CHARS_MAX: usize = 128;

/// Whether a number is toll-free in North America. A caller that presents one is billed on another number.
pub fn is_toll_free(number: &str) -> bool {
    let area = number
        .trim_start_matches('+')
        .strip_prefix('1')
        .and_then(|rest| rest.get(..3));
    area.is_some_and(|area| ["800", "833", "844", "855", "866", "877", "888"].contains(&area))
}

/// The kind of a number, if CNAM databases have no names for that kind.
pub(crate) fn has_no_name(number: &str) -> Option<&'static str> {
    let digits = number.trim_start_matches('+');
    if is_toll_free(number) {
        Some("a toll-free number")
    } else if countries(digits) == ["CA"] {
        Some("a Canadian number")
    } else if digits.starts_with("883") {
        Some("an iNum")
    } else {
        None
    }
}

fn nibble(hex: u8) -> u8 {
    match hex {
        b'0'..=b'9' => hex - b'0',
        b'a'..=b'f' => hex - b'a' + 10,
        b'A'..=b'F' => hex - b'A' + 10,
        _ => 0,
    }
}

/// A number as it is sent and recorded, if it has the form demanded: `+` and digits for the international forms, the text
/// itself for `any`.
pub(crate) fn in_format(text: &str, format: NumberFormat) -> Option<Cow<'_, str>> {
    match format {
        NumberFormat::Any => (!text.is_empty()).then_some(Cow::Borrowed(text)),
        NumberFormat::PlusE164 if text.starts_with('+') => international(text),
        NumberFormat::PlusE164 => None,
        NumberFormat::E164 => international(text),
    }
}

/// `+` and digits, if the text is an international number. Parameters and visual separators (RFC 3966 §5.1.1) are
/// left out.
pub fn international(text: &str) -> Option<Cow<'_, str>> {
    let number = text.split_once(';').map_or(text, |(number, _)| number);
    let body = number.strip_prefix('+').unwrap_or(number);
    let is_separator = |b: u8| matches!(b, b'-' | b'.' | b'(' | b')');
    let has_plus = body.len() < number.len();
    let digits = body.bytes().filter(u8::is_ascii_digit).count();
    let clean = body
        .bytes()
        .all(|b| b.is_ascii_digit() || (has_plus && is_separator(b)));
    let is_valid = clean && (DIGITS_MIN..=DIGITS_MAX).contains(&digits) && !body.starts_with('0');
    if !is_valid {
        return None;
    }
    if has_plus && digits == body.len() {
        return Some(Cow::Borrowed(number));
    }
    let mut plain = String::with_capacity(digits + 1);
    plain.push('+');
    plain.extend(body.chars().filter(char::is_ascii_digit));
    Some(Cow::Owned(plain))
}

/// Whether a called user means something inside a PBX only: a name, or fewer digits than a public number has.
pub fn is_extension(called: &str) -> bool {
    let is_dialled = called
        .bytes()
        .all(|b| b.is_ascii_digit() || matches!(b, b'*' | b'#'));
    let is_short = called.bytes().filter(u8::is_ascii_digit).count() < DIGITS_MIN;
    !called.starts_with('+') && (!is_dialled || is_short)
}

/// The digits of a number that follow a matching prefix. Of prefixes that match different forms of one number, such as
/// `06` and `+31`, the one that leaves fewer is the more specific.
pub(crate) fn digits_after(prefix: &str, number: &str) -> usize {
    let digits = |text: &str| text.bytes().filter(u8::is_ascii_digit).count();
    if prefix.is_empty() {
        usize::MAX
    } else {
        digits(number).saturating_sub(digits(prefix))
    }
}

/// Whether a prefix is written for the dialled form of numbers, such as `06`: no international number begins with it.
pub(crate) fn is_dialled_form(prefix: &str) -> bool {
    !prefix.starts_with('+') && !may_begin_a_number(prefix)
}

/// Whether digits without a plus stand for a service, not for the start of long numbers: 112, 999, 988, or a North American
/// code from 211 to 911. Other short numbers, such as 190 or 1345, are also common prefixes.
///
/// Stored prices depend on this list, so a change needs a new [`Matching`](crate::Matching).
pub(crate) fn is_service_number(digits: &str) -> bool {
    matches!(
        digits.as_bytes(),
        b"112" | b"988" | b"999" | [b'2'..=b'9', b'1', b'1']
    )
}

/// A number as people write it, without its spaces, punctuation and `(0)`: `+31 (0)20 555-0101` is `+31205550101`.
pub fn compact(written: &str) -> Cow<'_, str> {
    let is_separator = |c: char| {
        c.is_whitespace()
            || matches!(c, '-' | '.' | '/' | '(' | ')' | '\u{2010}'..='\u{2015}' | '\u{202a}'..='\u{202e}')
    };
    if !written.contains(is_separator) {
        return Cow::Borrowed(written);
    }
    Cow::Owned(written.replace("(0)", "").replace(is_separator, ""))
}

/// Whether two numbers are the same, with or without the plus.
pub(crate) fn same(a: &str, b: &str) -> bool {
    a.strip_prefix('+').unwrap_or(a) == b.strip_prefix('+').unwrap_or(b)
}

/// The readings under which a denied prefix must be looked for: a plus, and the usual international prefixes, are
/// other ways to write the same number.
pub(crate) fn international_readings(called: &str) -> impl Iterator<Item = &str> {
    let plain = called.strip_prefix('+').unwrap_or(called);
    [
        Some(plain),
        plain.strip_prefix("00"),
        plain.strip_prefix("011"),
    ]
    .into_iter()
    .flatten()
}

/// Eight digits and `*`, `#` or `%23` at the start of a user part, as it was written: the digits, and how many
/// bytes both take.
pub(crate) fn tech_prefix(user: &str) -> Option<(&str, usize)> {
    let digits = user
        .get(..8)
        .filter(|head| head.bytes().all(|b| b.is_ascii_digit()))?;
    let rest = user.get(8..)?;
    let delimiter = ["*", "#", "%23", "%2A", "%2a"]
        .into_iter()
        .find(|mark| rest.starts_with(mark))?;
    Some((digits, 8 + delimiter.len()))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn escaping_round_trips() {
        assert_eq!(unescape("a%23b"), "a#b");
        assert_eq!(unescape("a%2"), "a%2");
        assert_eq!(unescape("%zz%41"), "%zzA");
        assert_eq!(unescape("%ff"), "%ff");
        assert_eq!(escape("a#b@c"), "a%23b%40c");
        assert_eq!(escape("+31;x=1"), "+31;x=1");
        assert_eq!(escape("é"), "%C3%A9");
    }

    #[test]
    fn international_numbers_have_seven_to_fifteen_digits() {
        let check = |text: &str, expected: Option<&str>| {
            assert_eq!(international(text).as_deref(), expected, "{text}");
        };
        check("+31201234567", Some("+31201234567"));
        check("31201234567", Some("+31201234567"));
        check("+31-20-123.45(67)", Some("+31201234567"));
        check("31-20-1234567", None);
        check("+31201234567;phone-context=x", Some("+31201234567"));
        check("0201234567", None);
        check("+0201234567", None);
        check("+123456", None);
        check("+123456789012345", Some("+123456789012345"));
        check("+1234567890123456", None);
        check("alice", None);
        check("", None);
        check("++31201234567", None);
    }

    #[test]
    fn a_tech_prefix_is_eight_digits_and_a_separator() {
        let check = |user: &str, expected: Option<(&str, usize)>| {
            assert_eq!(tech_prefix(user), expected, "{user}")
        };
        check("12345678*+12066418000", Some(("12345678", 9)));
        check("12345678#+12066418000", Some(("12345678", 9)));
        check("12345678%23+12066418000", Some(("12345678", 11)));
        check("1234567*+12066418000", None);
        check("123456789*+12066418000", None);
        check("12345678", None);
        check("1234567é*1", None);
    }
}
