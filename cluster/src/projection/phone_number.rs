//! Compares phone numbers whatever their formatting, for the search of CDRs.

use std::borrow::Cow;

/// Whether two texts name one number, each in any usual spelling.
pub fn is_same_number(one: &str, other: &str) -> bool {
    is_same(&normalize(one), &normalize(other))
}

/// Strips the formatting from a number, so that `+31 (0)20 123-4567`, `0031201234567`, `tel:+31201234567` and `020
/// 1234567` end alike. Other text, such as `anonymous`, is converted to lower case.
pub(super) fn normalize(text: &str) -> Cow<'_, str> {
    let text = text.trim();
    let bare = ["sip:", "sips:", "tel:"].into_iter().find_map(|scheme| {
        text.get(..scheme.len())
            .filter(|begin| begin.eq_ignore_ascii_case(scheme))?;
        text.get(scheme.len()..)?.split(['@', ';']).next()
    });
    let text = bare.unwrap_or(text);
    let is_plain = !text.starts_with('0') && text.bytes().all(|byte| byte.is_ascii_digit());
    if is_plain {
        return Cow::Borrowed(text);
    }
    let is_number = text
        .bytes()
        .all(|b| b.is_ascii_digit() || b" +-.()/".contains(&b))
        && text.bytes().any(|byte| byte.is_ascii_digit());
    if !is_number {
        return Cow::Owned(text.to_lowercase());
    }
    let text = text.replace("(0)", "");
    let digits: String = text.chars().filter(char::is_ascii_digit).collect();
    let significant = digits.trim_start_matches('0');
    Cow::Owned(if significant.is_empty() {
        digits
    } else {
        significant.to_owned()
    })
}

/// The prefix that a text asks for: digits before a `*`, or a `+` with too few digits for a whole number.
pub(super) fn prefix(text: &str) -> Option<String> {
    let text = text.trim();
    match text.strip_suffix('*') {
        Some(begin) => dialled(begin),
        None => {
            dialled(text).filter(|digits| text.starts_with('+') && digits.len() < LOCAL_DIGITS_MIN)
        }
    }
}

/// The digits of a number without `+` or `00`. A national number keeps its zero, so that `0316…` does not begin as `+316…` does.
pub(super) fn dialled(text: &str) -> Option<String> {
    let is_number = text
        .bytes()
        .all(|b| b.is_ascii_digit() || b" +-.()/".contains(&b));
    let digits: String = text
        .replace("(0)", "")
        .chars()
        .filter(char::is_ascii_digit)
        .collect();
    let digits = digits.strip_prefix("00").unwrap_or(&digits);
    (is_number && !digits.is_empty()).then(|| digits.to_owned())
}

/// Whether two normalized numbers are the same: one may lack the code of its country or region.
pub(super) fn is_same(one: &str, other: &str) -> bool {
    let (short, long) = if one.len() < other.len() {
        (one, other)
    } else {
        (other, one)
    };
    let are_digits = || {
        one.bytes()
            .chain(other.bytes())
            .all(|byte| byte.is_ascii_digit())
    };
    short == long || short.len() >= LOCAL_DIGITS_MIN && long.ends_with(short) && are_digits()
}

/// The suffix that all spellings of the same number share.
pub(super) fn tail(normalized: &str) -> &str {
    let is_long =
        normalized.len() > LOCAL_DIGITS_MIN && normalized.bytes().all(|byte| byte.is_ascii_digit());
    if is_long {
        normalized
            .get(normalized.len() - LOCAL_DIGITS_MIN..)
            .unwrap_or(normalized)
    } else {
        normalized
    }
}

/// A shorter number is an extension or a service: it matches only exactly.
const LOCAL_DIGITS_MIN: usize = 7;

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_number_is_the_same_in_every_usual_spelling() {
        let usual = [
            "+31201234567",
            "0031201234567",
            "31201234567",
            "020 123 45 67",
            "+31 (0)20 123-4567",
            "tel:+31-20-1234567",
            "sip:+31201234567@example.net;user=phone",
            " 31201234567",
            "(020) 1234567",
        ];
        for one in usual {
            for other in usual {
                assert!(is_same(&normalize(one), &normalize(other)), "{one} {other}");
                assert_eq!(tail(&normalize(one)), "1234567");
            }
            for other in ["+31201234568", "112", "4567", "anonymous", "", "0"] {
                assert!(
                    !is_same(&normalize(one), &normalize(other)),
                    "{one} {other}"
                );
            }
        }
        // An extension is not the end of a number, and 112 not that of 5112.
        assert!(
            is_same(&normalize("112"), &normalize("112"))
                && !is_same(&normalize("5112"), &normalize("112"))
        );
        assert!(is_same(&normalize("Anonymous"), &normalize("anonymous")));
        assert!(
            is_same(&normalize("0"), &normalize("0"))
                && !is_same(&normalize("0"), &normalize("00"))
        );
    }
}
