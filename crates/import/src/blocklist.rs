//! A block list: one number or prefix in each row.

use trunk::Pattern;

use crate::cell::{self, is_in, quoted};
use crate::entry_parts::{self, AREA_CODE, COUNTRY_CODE, EntryParts};
use crate::error::{FileError, ReadError, RowError};
use crate::options::{BlocklistOptions, Layout};
use crate::reading::Reading;
use crate::sheet::Row;
use crate::table::{Table, Vocabulary, letter};
use crate::{Reserve, date};

/// Reads a block list. Its entries are sorted, and each is there once. Bad rows are in `reading`.
///
/// # Errors
/// The file as a whole can't be read, or an option is wrong.
pub fn read_blocklist(
    bytes: &[u8],
    options: &BlocklistOptions,
    reading: &mut Reading,
    reserve: Reserve<'_>,
) -> Result<Vec<Pattern>, ReadError> {
    let vocabulary = Vocabulary {
        roles: vec![ENTRY, AREA_CODE, COUNTRY_CODE],
        families: &[],
        role_of,
        repeatable: &[AREA_CODE, COUNTRY_CODE],
        needed: &[&[ENTRY]],
        refine,
        join: None,
    };
    let layout = Layout {
        has_row_per_line,
        ..options.layout()
    };
    let mut table = match Table::search(bytes, layout, &vocabulary, reading, reserve) {
        Err(ReadError::EmptyFile) => return Ok(Vec::new()),
        other => other?,
    };
    if let Some(doubt) = table.doubt.take() {
        return Err(doubt);
    }
    if options.sheet.is_none() {
        table.warn_of_others(reading);
    }
    let column = table.column(ENTRY).expect("a table has its needed roles");
    let codes = EntryParts::of(&table, options.country_code.as_deref());
    codes.check(&table, column)?;
    reserve(ENTRY_BYTES * table.rows().count()).map_err(FileError::Memory)?;
    let mut entries = Vec::new();
    for row in table.rows() {
        let text = first_part(row.get(column));
        let is_comment = row
            .filled()
            .next()
            .is_some_and(|first| first.starts_with('#'));
        // Titles and headings end at the first entry. Below it, any other text is a mistake.
        let is_title = reading.rows == 0 && !begins_like_an_entry(text);
        if is_comment || is_title {
            continue;
        }
        reading.rows += 1;
        match entry(row, column, table.heading(column).is_empty(), &codes) {
            Ok(entry) => entries.push(entry),
            Err(why) => reading.refuse(row.line(), &why),
        }
    }
    if reading.rows == 0
        && table
            .body()
            .filter(|row| !row.get(0).starts_with('#'))
            .nth(1)
            .is_some()
    {
        return Err(ReadError::NoEntries {
            column: table.describe(column),
        });
    }
    entries.sort_unstable();
    entries.dedup();
    // Such entries stay, because unwanted callers do send impossible numbers.
    let step = entries.len() / CHECKED_MAX + 1;
    if let Some(entry) = entries
        .iter()
        .step_by(step)
        .find(|entry| !entry_parts::has_possible_length(**entry))
    {
        reading.warn(&format!(
            "some entries, such as {entry}, have a length that no number of their country has"
        ));
    }
    Ok(entries)
}

/// Whether each line below the titles begins with an entry or `#`. A lone quote in a remark then does not join lines.
fn has_row_per_line(text: &str) -> bool {
    if !text.contains('"') {
        return false;
    }
    let lines = text
        .split(['\n', '\r'])
        .filter(|line| parts(line).any(|part| !part.is_empty()));
    let titles = lines.clone().take_while(|line| !has_entry_first(line));
    // A heading or cell of several lines opens its quote in one of them, and closes it in another.
    let lone_quotes = titles
        .filter(|line| line.matches('"').count() % 2 == 1)
        .count();
    let mut rows = lines.skip_while(|line| !has_entry_first(line)).peekable();
    let lone_quotes_max = usize::from(rows.peek().is_some());
    lone_quotes <= lone_quotes_max && rows.all(has_entry_first)
}

/// Whether a line begins with an entry, and is unlikely to continue a quoted remark.
fn has_entry_first(line: &str) -> bool {
    let text = first_part(line);
    let digits = text.bytes().filter(u8::is_ascii_digit).count();
    let written = line
        .split([',', ';', '\t', '|', '#'])
        .next()
        .unwrap_or_default();
    let closes_quote = written.trim_end().ends_with('"') && written.matches('"').count() == 1;
    cell::is_numeric(text)
        && (digits >= 5 || text.ends_with('*'))
        && !is_date(text)
        && !closes_quote
}

/// `may_be_a_list`: no heading says what the next cell is, so it may be a further entry.
fn entry(
    row: Row<'_>,
    column: usize,
    may_be_a_list: bool,
    codes: &EntryParts<'_>,
) -> Result<Pattern, RowError> {
    let text = row.get(column);
    let first = first_part(text);
    let mut following = parts(text).skip(1).chain([first_part(row.get(column + 1))]);
    let second = following.next().unwrap_or_default();
    // With a decimal comma, the exponent is in the next cell.
    let has_exponent =
        |part: &str| part.starts_with(|c: char| c.is_ascii_digit()) && part.contains("E+");
    if has_exponent(first) || has_exponent(second) {
        let written = if has_exponent(first) {
            first.to_owned()
        } else {
            format!("{first},{second}")
        };
        return Err(RowError::DigitsCut {
            text: quoted(&written),
        });
    }
    let is_in_cell = parts(text).nth(1).is_some();
    if (may_be_a_list || is_in_cell) && !second.is_empty() && Pattern::parse(second, None).is_ok() {
        return Err(RowError::SecondEntry {
            text: quoted(second),
        });
    }
    if first.is_empty() {
        return Err(RowError::MissingEntry {
            letter: letter(column),
        });
    }
    if is_date(first) {
        return Err(RowError::EntryIsDate {
            text: quoted(first),
        });
    }
    codes.entry(first, row)
}

/// The parts of a cell before its `#` comment. Lists that are written by hand mix their separators.
fn parts(text: &str) -> impl Iterator<Item = &str> {
    let is_mark = |c: char| c.is_whitespace() || matches!(c, '"' | '\'' | '=');
    let before_comment = text.split('#').next().unwrap_or_default();
    before_comment
        .split([',', ';', '\t', '|'])
        .map(move |part| part.trim_matches(is_mark))
}

fn first_part(text: &str) -> &str {
    parts(text).next().unwrap_or_default()
}

fn begins_like_an_entry(text: &str) -> bool {
    text.starts_with('+')
        || cell::is_numeric(text)
        || text.bytes().filter(u8::is_ascii_digit).count() >= 7 && !has_words(text)
}

fn has_words(text: &str) -> bool {
    text.split_whitespace()
        .any(|part| part.starts_with(char::is_alphabetic) && !part.contains(char::is_numeric))
}

/// Whether it is a date with its century. Shorter ones, such as `02-12-34`, may be numbers.
fn is_date(text: &str) -> bool {
    let is_year =
        |part: &str| part.len() == 4 && (part.starts_with("19") || part.starts_with("20"));
    let mut fields = text.split(['-', '/', '.', ' ', 'T']);
    !text.starts_with('+')
        && fields.clone().count() >= 3
        && fields.any(is_year)
        && date::is_date(text)
}

fn role_of(heading: &str) -> Option<(&'static str, u8)> {
    is_in(HEADINGS, &cell::words(heading).concat()).then_some((ENTRY, 0))
}

/// Chooses the column of entries by the values, and by the headings if several columns have numbers.
fn refine(table: &mut Table) -> Result<(), ReadError> {
    // A list of prefixes may have only a column of codes.
    for at in 0..table.width() {
        if !table.is_given(at) && table.role(at) != Some(ENTRY) {
            table.set(at, None);
        }
    }
    let named: Vec<usize> = table.all(ENTRY).collect();
    if named.iter().any(|at| table.is_given(*at)) {
        return Ok(());
    }
    for at in &named {
        table.set(*at, None);
    }
    let is_entry = |text: &str| {
        let text = first_part(text);
        let digits = text.bytes().filter(u8::is_ascii_digit).count();
        let is_compact_date =
            text.len() == 8 && text.starts_with("20") && date::is_compact_date(text);
        cell::is_numeric(text)
            && (digits >= 7 || text.ends_with('*'))
            && !is_date(text)
            && !is_compact_date
    };
    let has_entries = |at: &usize| {
        let sample = table
            .values(*at)
            .filter(|text| text.contains(char::is_numeric))
            .take(SAMPLE_ROWS);
        sample.clone().filter(|text| is_entry(text)).count() * 2 > sample.count()
    };
    let unused = table.unused();
    let candidates: Vec<usize> = unused.iter().copied().filter(has_entries).collect();
    let has_pluses = |at: usize| table.most_values_are(at, |text| text.starts_with('+'));
    let named_candidate = candidates.iter().find(|at| named.contains(at));
    let column = match (candidates.as_slice(), named_candidate) {
        ([], _) => named.first().or(unused.first()),
        ([first @ 0, ..], _) if has_pluses(0) || !has_serial_numbers(table, 0) => Some(first),
        (_, Some(named)) => Some(named),
        ([only], None) | ([only @ 0, ..], None) => Some(only),
        ([first, second, ..], None) => {
            return Err(ReadError::AmbiguousEntryColumn {
                first: table.describe(*first),
                second: table.describe(*second),
                letter: letter(*first),
            });
        }
    };
    if let Some(at) = column {
        table.set(*at, Some(ENTRY));
    }
    Ok(())
}

/// Whether a column has identifiers or timestamps, which may be as long as telephone numbers.
fn has_serial_numbers(table: &Table, at: usize) -> bool {
    let words = cell::words(table.heading(at));
    let is_serial = |word: &String| is_in(SERIAL_WORDS, word);
    let is_short = |text: &str| cell::is_digits(text) && text.len() < 10 && !text.starts_with('0');
    role_of(table.heading(at)).is_none()
        && words.iter().any(is_serial)
        && (words.iter().all(is_serial) || table.most_values_are(at, is_short))
}

const SERIAL_WORDS: &str =
    "id ticket case complaint record row ref reference timestamp time date added created at";
const ENTRY: &str = "entry";
const HEADINGS: &str = "number numbers phone phonenumber telephone telephonenumber e164 tn msisdn caller callerid callernumber \
    calleridnumber cli ani prefix destination nummer rufnummer telefonnummer telefoonnummer numero telefono";
const CHECKED_MAX: usize = 10_000;
const SAMPLE_ROWS: usize = 100;
/// The memory of an entry, until it is stored.
const ENTRY_BYTES: usize = 64;
