//! CSV (RFC 4180) in any usual encoding, with any usual separator.

use std::borrow::Cow;
use std::collections::BTreeMap;

use chardetng::{EncodingDetector, Iso2022JpDetection, Utf8Detection};
use encoding_rs::{Encoding, UTF_8, UTF_16BE, UTF_16LE, WINDOWS_1252};

use crate::budget::{Budget, SHEET_BYTES};
use crate::cell::quoted;
use crate::error::FileError;
use crate::options::Layout;
use crate::sheet::{Row, Sheet};

/// The number of known headings in a sheet.
pub(crate) type HeadingCount<'a> = &'a dyn Fn(&Sheet) -> usize;

pub(crate) fn read(
    name: &str,
    bytes: &[u8],
    layout: Layout<'_>,
    count_headings: HeadingCount<'_>,
    budget: &mut Budget<'_>,
) -> Result<Sheet, FileError> {
    let (text, encoding) = decode(bytes, layout.encoding, budget)?;
    let start = text
        .get(..text.floor_char_boundary(SAMPLE_BYTES))
        .unwrap_or_default();
    if start
        .chars()
        .filter(|c| c.is_control() && !c.is_whitespace() && *c != '\0')
        .count()
        * 20
        > start.len()
    {
        return Err(FileError::NotText);
    }
    let by_lines = (layout.has_row_per_line)(&text);
    let separator = match (
        layout.separator,
        start
            .strip_prefix("sep=")
            .and_then(|rest| rest.bytes().next()),
    ) {
        (Some("tab" | "\\t"), _) => b'\t',
        (Some(given), _) => match given.as_bytes() {
            [byte] if !matches!(byte, b'"' | b'\n' | b'\r') => *byte,
            _ => {
                return Err(FileError::InvalidSeparator {
                    separator: quoted(given),
                });
            }
        },
        (None, Some(declared)) if SEPARATORS.contains(&declared) => declared,
        (None, _) => detect_separator(start, by_lines, count_headings),
    };
    budget.reserve(SHEET_BYTES + text.len())?;
    let (text, outcome) = normalize(&text, separator, by_lines);
    outcome?;
    let between = if separator == b'\t' {
        "tabs".to_owned()
    } else {
        format!("`{}`", char::from(separator))
    };
    let sheet = Sheet::new(
        name,
        format!("CSV in {}, separated by {between}", encoding.name()),
    );
    parse_rows(sheet, &text, separator, budget)
}

fn decode<'a>(
    bytes: &'a [u8],
    label: Option<&str>,
    budget: &Budget<'_>,
) -> Result<(Cow<'a, str>, &'static Encoding), FileError> {
    let zeros = |offset: usize| {
        bytes
            .iter()
            .take(200)
            .skip(offset)
            .step_by(2)
            .filter(|byte| **byte == 0)
            .count()
    };
    let most = bytes.len().min(200) / 4;
    let encoding = match label {
        Some(label) => {
            Encoding::for_label(label.as_bytes()).ok_or_else(|| FileError::UnknownEncoding {
                label: quoted(label),
            })?
        }
        None if zeros(1) > most => UTF_16LE,
        None if zeros(0) > most => UTF_16BE,
        None if std::str::from_utf8(bytes).is_ok() => UTF_8,
        None => {
            let rest = bytes
                .get(Encoding::ascii_valid_up_to(bytes).saturating_sub(16)..)
                .unwrap_or_default();
            let mut detector = EncodingDetector::new(Iso2022JpDetection::Deny);
            detector.feed(
                rest.get(..SAMPLE_BYTES).unwrap_or(rest),
                rest.len() <= SAMPLE_BYTES,
            );
            let guess = detector.guess(None, Utf8Detection::Allow);
            // The byte 0xA3 is `£` in Windows-1252, but chardetng often reads it as `Ł` of Windows-1250.
            if guess.is_single_byte() && has_pound_signs(bytes) {
                WINDOWS_1252
            } else {
                guess
            }
        }
    };
    if encoding != UTF_8 || std::str::from_utf8(bytes).is_err() {
        budget.reserve(DECODED_FACTOR * bytes.len())?;
    }
    // A byte order mark overrides the encoding.
    let (text, encoding, is_malformed) = encoding.decode(bytes);
    if is_malformed {
        let line = text
            .split('\u{fffd}')
            .next()
            .unwrap_or_default()
            .matches('\n')
            .count()
            + 1;
        return Err(FileError::WrongEncoding {
            line,
            encoding: encoding.name(),
        });
    }
    Ok((text, encoding))
}

/// Whether the byte of `£` in Windows-1252 occurs, and never inside a word.
fn has_pound_signs(bytes: &[u8]) -> bool {
    let is_letter = |byte: u8| byte.is_ascii_alphabetic() || byte >= 0xc0;
    let mut places = bytes.windows(3).filter(|three| three[1] == 0xa3).peekable();
    places.peek().is_some() && places.all(|three| !is_letter(three[0]) && !is_letter(three[2]))
}

/// The separator that gives the most known headings, and then the most rows of one width.
fn detect_separator(start: &str, by_lines: bool, count_headings: HeadingCount<'_>) -> u8 {
    let score = |separator: &u8| {
        let sheet = parse_rows(
            Sheet::default(),
            &normalize(start, *separator, by_lines).0,
            *separator,
            &mut Budget::new(&|_| Ok(())),
        );
        let sheet = sheet.unwrap_or_default();
        // A spreadsheet pads some rows with empty cells, and others have empty cells of their own.
        let padded = most_rows_of_one_width(sheet.rows(0).map(Row::width));
        let filled = most_rows_of_one_width(sheet.rows(0).map(|row| row.filled().count()));
        (count_headings(&sheet), padded.max(filled))
    };
    SEPARATORS.into_iter().max_by_key(score).unwrap_or(b',')
}

fn most_rows_of_one_width(widths: impl Iterator<Item = usize>) -> Option<usize> {
    let mut counts: BTreeMap<usize, usize> = BTreeMap::new();
    for width in widths.filter(|width| *width > 1) {
        *counts.entry(width).or_default() += 1;
    }
    counts.into_values().max()
}

/// The text with `\n` as its only line end, and without spaces before an opening quote. With it, whether the parser can
/// read it: that reads each row whole, and all rows behind an unclosed quote as one cell.
/// `by_lines`: the end of a line closes a quote.
fn normalize(text: &str, separator: u8, by_lines: bool) -> (Vec<u8>, Result<(), FileError>) {
    let mut out = Vec::with_capacity(text.len() + 1);
    let mut line = 1;
    let mut opened = None;
    let mut unclosed = None;
    // The start of the present cell in `out`, while it has only spaces.
    let mut blank_from = Some(0);
    let mut row_from = 0;
    let mut bytes = text.bytes().chain(by_lines.then_some(b'\n')).peekable();
    while let Some(byte) = bytes.next() {
        let byte = match byte {
            b'\r' if bytes.peek() == Some(&b'\n') => continue,
            b'\r' => b'\n',
            other => other,
        };
        line += usize::from(byte == b'\n');
        if by_lines && byte == b'\n' && opened.is_some() {
            out.push(b'"');
            opened = None;
        }
        match (byte, opened, blank_from) {
            (b'"', Some(_), _) if bytes.next_if_eq(&b'"').is_some() => out.push(b'"'),
            (b'"', Some(first), _) => {
                let ends_cell = bytes
                    .peek()
                    .is_none_or(|next| b" \r\n".contains(next) || *next == separator);
                unclosed = unclosed.or((first < line && !ends_cell).then_some(first));
                opened = None;
            }
            (b'"', None, Some(start)) => {
                out.truncate(start);
                opened = Some(line);
                blank_from = None;
            }
            (_, Some(_), _) => {}
            _ if byte == separator || byte == b'\n' => blank_from = Some(out.len() + 1),
            (b' ', ..) => {}
            _ => blank_from = None,
        }
        out.push(byte);
        if opened.is_none() && unclosed.is_none() {
            if out.len() - row_from > ROW_MIB_MAX << 20 {
                let line = line - usize::from(byte == b'\n');
                return (
                    out,
                    Err(FileError::RowTooLong {
                        line,
                        mib_max: ROW_MIB_MAX,
                    }),
                );
            }
            if byte == b'\n' {
                row_from = out.len();
            }
        }
    }
    let outcome = match unclosed.or(opened) {
        Some(line) => Err(FileError::UnclosedQuote { line }),
        None => Ok(()),
    };
    (out, outcome)
}

fn parse_rows(
    mut sheet: Sheet,
    text: &[u8],
    separator: u8,
    budget: &mut Budget<'_>,
) -> Result<Sheet, FileError> {
    let mut reader = csv::ReaderBuilder::new()
        .has_headers(false)
        .flexible(true)
        .delimiter(separator)
        .from_reader(text);
    let mut record = csv::StringRecord::new();
    while reader.read_record(&mut record)? {
        let Some(position) = record.position() else {
            continue;
        };
        // The position of a record is before the empty lines that precede it.
        let rest = text.get(position.byte() as usize..).unwrap_or_default();
        let line =
            position.line() as usize + rest.iter().take_while(|byte| **byte == b'\n').count();
        sheet.push(line as u32, record.iter(), budget)?;
    }
    Ok(sheet)
}

/// Of two that fit equally well, the later one is taken.
const SEPARATORS: [u8; 4] = *b",|;\t";
const SAMPLE_BYTES: usize = 64 << 10;
/// Enough for a cell that lists 100,000 numbers.
const ROW_MIB_MAX: usize = 2;
/// A byte may become three in UTF-8, and the decoder first tries a smaller buffer.
const DECODED_FACTOR: usize = 5;
