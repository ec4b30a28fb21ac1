//! TOML values that are missing, or lack their closing quote.
//!
//! The parser's errors have no kinds, so these are recognised by the text around an error.

use std::ops::Range;

/// A value that ends too early.
pub(super) struct Incomplete {
    /// What is written of it.
    pub(super) span: Range<usize>,
    pub(super) message: String,
    pub(super) hint: String,
}

impl Incomplete {
    /// The incomplete value that explains a syntax error at this offset, if there is one.
    pub(super) fn at(text: &str, at: usize) -> Option<Incomplete> {
        let (before, after) = text.split_at_checked(at)?;
        let line_start = before.rfind('\n').map_or(0, |newline| newline + 1);
        let line = before.get(line_start..)?.trim_end_matches('\r');
        let line_end = line_start + line.len();
        for quotes in ["\"\"\"", "'''"] {
            if after.is_empty() && before.matches(quotes).count() % 2 == 1 {
                return Some(Incomplete::unclosed(before.rfind(quotes)?..at, quotes));
            }
            if line.contains(quotes) {
                return None;
            }
        }
        let is_line_end = after.is_empty() || after.starts_with(['\r', '\n']);
        match scan(line) {
            Position::InString { start } if is_line_end => {
                let quote = line.get(start..=start)?;
                Some(Incomplete::unclosed(line_start + start..line_end, quote))
            }
            Position::Outside if is_line_end || after.starts_with(['#', ',', '}']) => {
                let key = line
                    .trim_end()
                    .strip_suffix('=')?
                    .rsplit(['{', ','])
                    .next()?
                    .trim();
                let is_bare = |c: char| c.is_ascii_alphanumeric() || matches!(c, '_' | '-' | '.');
                let message =
                    if (1..=KEY_BYTES_MAX).contains(&key.len()) && key.chars().all(is_bare) {
                        format!("`{key}` has no value")
                    } else {
                        "a value is missing".to_owned()
                    };
                Some(Incomplete {
                    span: line_end..line_end,
                    message,
                    hint: "write one after `=`, or delete the key".to_owned(),
                })
            }
            Position::InString { .. } | Position::Outside | Position::InComment => None,
        }
    }

    fn unclosed(span: Range<usize>, quote: &str) -> Incomplete {
        Incomplete {
            span,
            message: "the closing quote is missing".to_owned(),
            hint: format!("end the text with `{quote}`"),
        }
    }
}

/// Where the first part of a line ends.
enum Position {
    Outside,
    InString { start: usize },
    InComment,
}

fn scan(line: &str) -> Position {
    let mut open = None;
    let mut bytes = line.bytes().enumerate();
    while let Some((at, byte)) = bytes.next() {
        match (open, byte) {
            (None, b'#') => return Position::InComment,
            (None, b'"' | b'\'') => open = Some((at, byte)),
            (Some((_, b'"')), b'\\') => {
                bytes.next();
            }
            (Some((_, quote)), _) if byte == quote => open = None,
            // No other byte begins or ends a string.
            _ => {}
        }
    }
    match open {
        Some((start, _)) => Position::InString { start },
        None => Position::Outside,
    }
}

/// A longer key is not quoted in a message.
const KEY_BYTES_MAX: usize = 60;
