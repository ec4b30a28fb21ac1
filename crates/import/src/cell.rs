//! The text of cells: what spreadsheets and word processors add to it, and its words.

use std::borrow::Cow;
use std::fmt;

use crate::error::RowError;

/// A cell without its padding, and without the marks that keep a spreadsheet from converting it: `="0031"`, `'+31`.
pub(crate) fn trimmed(text: &str) -> &str {
    if let [] | [b'0'..=b'9' | b'A'..=b'z', .., b'0'..=b'9' | b'A'..=b'z'] = text.as_bytes() {
        return text;
    }
    let text = text.trim_matches(|c: char| c.is_whitespace() || c == '\0' || is_invisible(c));
    let literal = text
        .strip_prefix("=\"")
        .and_then(|rest| rest.strip_suffix('"'));
    let marked = text
        .strip_prefix('\'')
        .filter(|rest| rest.starts_with(['=', '+', '-', '@']));
    literal.or(marked).unwrap_or(text)
}

/// Replaces typographic dashes, special spaces and full-width forms by ASCII.
pub(crate) fn normalized(text: &str) -> Cow<'_, str> {
    if text.is_ascii() {
        return Cow::Borrowed(text);
    }
    let ascii = |c: char| match c {
        '\u{2010}'..='\u{2015}' | '\u{2212}' => '-',
        '\u{ff01}'..='\u{ff5e}' => char::from_u32(u32::from(c) - 0xfee0).unwrap_or(c),
        space if space.is_whitespace() && !space.is_ascii() => ' ',
        other => other,
    };
    Cow::Owned(
        text.chars()
            .filter(|c| !is_invisible(*c))
            .map(ascii)
            .collect(),
    )
}

/// The runs of letters and digits, in lower case and without accents.
pub(crate) fn words(text: &str) -> Vec<String> {
    let text = normalized(text);
    let letters = text
        .chars()
        .take(WORDS_CHARS_MAX)
        .filter(|c| !('\u{300}'..='\u{36f}').contains(c));
    let folded: String = letters
        .flat_map(char::to_lowercase)
        .map(unaccented)
        .collect();
    folded
        .split(|c: char| !c.is_alphanumeric())
        .filter(|word| !word.is_empty())
        .map(str::to_owned)
        .collect()
}

/// Whether a space-separated list contains a word.
pub(crate) fn is_in(list: &str, word: &str) -> bool {
    list.split_ascii_whitespace().any(|known| known == word)
}

/// Whether it has digits and nothing else.
pub(crate) fn is_digits(text: &str) -> bool {
    !text.is_empty() && text.bytes().all(|b| b.is_ascii_digit())
}

/// Whether it has a digit before any letter, and no letter but that of an exponent or a wildcard.
pub(crate) fn is_numeric(text: &str) -> bool {
    text.chars()
        .find(|c| c.is_alphanumeric())
        .is_some_and(char::is_numeric)
        && !text.contains(|c: char| c.is_alphabetic() && !matches!(c, 'e' | 'E' | 'x' | 'X'))
}

/// Whether it stands for no value.
pub(crate) fn is_blank(text: &str) -> bool {
    match text.as_bytes() {
        [] => return true,
        [b'0'..=b'9', ..] => return false,
        _ => {}
    }
    [
        "-", "--", "\u{2013}", "\u{2014}", "n/a", "na", "n.a.", "null", "none", "\\N",
    ]
    .iter()
    .any(|blank| blank.eq_ignore_ascii_case(text))
}

/// Reads a boolean cell.
///
/// # Errors
/// The cell is neither true nor false.
pub fn parse_bool(text: &str) -> Result<bool, RowError> {
    if is_blank(text) {
        return Ok(false);
    }
    match words(&integer_text(text).unwrap_or_default())
        .concat()
        .as_str()
    {
        word if is_in(
            "true t yes y x 1 ja j wahr waar oui vrai si verdadero",
            word,
        ) =>
        {
            Ok(true)
        }
        word if is_in("false f no n 0 nein nee falsch onwaar non faux falso", word) => Ok(false),
        _ => Err(RowError::NotABoolean { text: quoted(text) }),
    }
}

/// The digits of a whole number that a spreadsheet wrote as `31.0` or `4.9E+01`; other text stays as it is.
///
/// # Errors
/// It has an exponent and fewer digits than the number had.
pub(crate) fn integer_text(text: &str) -> Result<Cow<'_, str>, RowError> {
    let is_zeros = |text: &str| !text.is_empty() && text.bytes().all(|b| b == b'0');
    let Some((mantissa, exponent)) = text.split_once(['e', 'E']) else {
        let whole = text
            .split_once('.')
            .filter(|(whole, rest)| is_digits(whole) && rest.len() <= 2 && is_zeros(rest));
        return Ok(Cow::Borrowed(whole.map_or(text, |(whole, _)| whole)));
    };
    let (first, rest) = mantissa.split_once(['.', ',']).unwrap_or((mantissa, ""));
    let digits = format!("{first}{rest}");
    match exponent.parse::<usize>() {
        Ok(exponent) if is_digits(&digits) && exponent == rest.len() => Ok(Cow::Owned(digits)),
        Ok(_) if is_digits(&digits) => Err(RowError::DigitsLost { text: quoted(text) }),
        _ => Ok(Cow::Borrowed(text)),
    }
}

/// Free text on one line.
pub(crate) fn one_line(text: &str) -> Cow<'_, str> {
    if text.contains(char::is_control) {
        Cow::Owned(text.replace("\r\n", " ").replace(char::is_control, " "))
    } else {
        Cow::Borrowed(text)
    }
}

/// The start of a text, for a report.
pub(crate) fn clipped(text: &str) -> String {
    let start: String = text.chars().take(QUOTED_CHARS_MAX).collect();
    let more = if start.len() < text.len() { "…" } else { "" };
    format!("{}{more}", one_line(&start))
}

/// The start of a value, which a message prints in backticks.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Quoted(String);

impl fmt::Display for Quoted {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "`{}`", self.0)
    }
}

/// Quotes a value for a message.
pub(crate) fn quoted(text: &str) -> Quoted {
    Quoted(clipped(text))
}

fn is_invisible(c: char) -> bool {
    matches!(
        c,
        '\u{200b}' | '\u{200e}' | '\u{200f}' | '\u{202a}'..='\u{202e}' | '\u{2060}' | '\u{feff}'
    )
}

fn unaccented(c: char) -> char {
    match c {
        'à'..='å' => 'a',
        'ç' => 'c',
        'è'..='ë' => 'e',
        'ì'..='ï' => 'i',
        'ñ' => 'n',
        'ò'..='ö' | 'º' => 'o',
        'ù'..='ü' => 'u',
        other => other,
    }
}

const QUOTED_CHARS_MAX: usize = 60;
const WORDS_CHARS_MAX: usize = 300;
