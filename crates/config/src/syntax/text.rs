//! Files as editors save them: in UTF-8 or UTF-16, with a byte-order mark or without, and with characters that only look like
//! those of TOML.

use std::fmt;

/// A file that is no text, at its first wrong character.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct NotText {
    line: usize,
    column: usize,
}

impl fmt::Display for NotText {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let NotText { line, column } = self;
        write!(
            f,
            "{line}:{column}: this character is not in UTF-8 (save the file as UTF-8)"
        )
    }
}

/// The text of a file. UTF-16 is known by its byte-order mark; lines may end in any way.
///
/// # Errors
/// It is in another encoding. The message begins with `line:column`.
pub fn text(bytes: &[u8]) -> Result<String, NotText> {
    let text = match bytes {
        [0xFF, 0xFE, rest @ ..] => decode_utf16(rest, u16::from_le_bytes)?,
        [0xFE, 0xFF, rest @ ..] => decode_utf16(rest, u16::from_be_bytes)?,
        [0xEF, 0xBB, 0xBF, rest @ ..] => decode_utf8(rest)?,
        rest => decode_utf8(rest)?,
    };
    // A carriage return alone is no end of a line in TOML.
    Ok(if text.contains('\n') {
        text
    } else {
        text.replace('\r', "\n")
    })
}

fn decode_utf8(bytes: &[u8]) -> Result<String, NotText> {
    let failed = |error: std::str::Utf8Error| {
        let before = bytes.get(..error.valid_up_to()).unwrap_or_default();
        error_after(&String::from_utf8_lossy(before))
    };
    std::str::from_utf8(bytes)
        .map(str::to_owned)
        .map_err(failed)
}

fn decode_utf16(bytes: &[u8], unit: fn([u8; 2]) -> u16) -> Result<String, NotText> {
    let (pairs, rest) = bytes.as_chunks::<2>();
    let mut text = String::with_capacity(pairs.len());
    for decoded in char::decode_utf16(pairs.iter().map(|pair| unit(*pair))) {
        text.push(decoded.map_err(|_| error_after(&text))?);
    }
    if rest.is_empty() {
        Ok(text)
    } else {
        Err(error_after(&text))
    }
}

/// The error at the position after the decoded text.
fn error_after(text: &str) -> NotText {
    let last = text.rsplit('\n').next().unwrap_or_default();
    NotText {
        line: text.matches('\n').count() + 1,
        column: last.chars().count() + 1,
    }
}

/// A hint about a lookalike character in the line of an error.
pub(crate) fn lookalike(text: &str, at: usize) -> Option<String> {
    let start = text.get(..at)?.rfind('\n').map_or(0, |newline| newline + 1);
    let line = text.get(start..)?.lines().next()?;
    if line.trim_start().starts_with("```") {
        return Some("``` is a Markdown fence: delete the line".to_owned());
    }
    let code = line.split('#').next()?;
    code.chars().find_map(|found| match found {
        '“' | '”' | '„' | '‟' | '«' | '»' | '″' | '‘' | '’' | '‚' | '‛' | '′' => {
            Some(format!("`{found}` is a typographic quote: write `\"`"))
        }
        '\0' => Some("there are zero bytes: save the file as UTF-8".to_owned()),
        '\u{200b}'..='\u{200f}' | '\u{2060}' | '\u{feff}' => Some(format!(
            "an invisible character, U+{:04X}, is in this line: delete it",
            u32::from(found)
        )),
        space if space.is_whitespace() && !space.is_ascii() => {
            let code = u32::from(space);
            Some(format!(
                "a special space, U+{code:04X}, is in this line: write a plain one"
            ))
        }
        _ => None,
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{Source, check};

    const FILE: &str = "[node]\nid = 1\nname = \"zürich\"\n";

    fn utf16(text: &str, unit: fn(u16) -> [u8; 2]) -> Vec<u8> {
        std::iter::once(0xFEFF)
            .chain(text.encode_utf16())
            .flat_map(unit)
            .collect()
    }

    #[test]
    fn a_file_is_the_same_however_an_editor_saves_it() {
        let marked = [b"\xEF\xBB\xBF", FILE.as_bytes()].concat();
        for bytes in [
            FILE.as_bytes().to_vec(),
            marked,
            utf16(FILE, u16::to_le_bytes),
            utf16(FILE, u16::to_be_bytes),
            FILE.replace('\n', "\r").into_bytes(),
        ] {
            assert_eq!(text(&bytes).as_deref(), Ok(FILE), "{bytes:x?}");
        }
        // TOML knows these ends of lines.
        let windows = FILE.replace('\n', "\r\n");
        assert_eq!(text(windows.as_bytes()), Ok(windows));
    }

    /// `ü` is FC in ISO 8859-1: the tenth character of the third line, after `name = "z`.
    #[test]
    fn another_encoding_is_refused_at_its_first_character() {
        let latin: Vec<u8> = FILE
            .chars()
            .map(|c| u8::try_from(u32::from(c)).unwrap())
            .collect();
        let refused = text(&latin).unwrap_err().to_string();
        assert_eq!(
            refused,
            "3:10: this character is not in UTF-8 (save the file as UTF-8)"
        );
        let mut torn = utf16(FILE, u16::to_le_bytes);
        torn.pop();
        assert_eq!(
            text(&torn),
            Err(NotText {
                line: 3,
                column: 16
            })
        );
    }

    #[test]
    fn a_character_that_only_looks_right_is_named() {
        for (written, hint) in [
            ("id = “1”", "`“` is a typographic quote: write `\"`"),
            (
                "id\u{a0}= 1",
                "a special space, U+00A0, is in this line: write a plain one",
            ),
            (
                "id = \u{200b}1",
                "an invisible character, U+200B, is in this line: delete it",
            ),
            ("```toml", "``` is a Markdown fence: delete the line"),
            ("i\0d\0 = 1", "there are zero bytes: save the file as UTF-8"),
        ] {
            let source = Source {
                path: "n.toml".to_owned(),
                text: format!("[node]\n{written}\n"),
            };
            let problems = check(&[source]).problems;
            let is_named = problems
                .iter()
                .any(|problem| problem.line == 2 && problem.hint.as_deref() == Some(hint));
            assert!(is_named, "{written:?}: {problems:?}");
        }
        // In a comment they do no harm, and a mistake beside them is another's.
        let source = Source {
            path: "n.toml".to_owned(),
            text: "[node]\nid = = 1 # “one”\n".to_owned(),
        };
        let problems = check(&[source]).problems;
        assert!(
            !format!("{problems:?}").contains("typographic"),
            "{problems:?}"
        );
    }
}
