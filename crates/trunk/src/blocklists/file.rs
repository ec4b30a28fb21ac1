//! Files of blocked numbers: one entry on each line, in the first column.

use super::Pattern;
use crate::numbering::number::clipped;

/// The entries of a file, sorted and each once. Empty lines, `#` comments, a header line and further columns are ignored.
///
/// # Errors
/// The first lines that can't be read, each with its number.
pub fn read_blocklist(text: &str, country_code: Option<&str>) -> Result<Vec<Pattern>, Vec<String>> {
    let (mut entries, mut errors) = (Vec::new(), Vec::new());
    let lines = text.trim_start_matches('\u{feff}').lines().zip(1u64..);
    let rows = lines.map(|(line, number)| (line.split('#').next().unwrap_or_default(), number));
    for (at, (row, number)) in rows.filter(|(row, _)| cells(row).any(|it| !it.is_empty())).enumerate() {
        let is_header = at == 0 && !row.contains(|c: char| c.is_ascii_digit());
        match entry(row, country_code) {
            Ok(entry) => entries.push(entry),
            Err(_) if is_header => {}
            Err(why) => errors.push(format!("line {number}: {why}")),
        }
        if errors.len() == ERRORS_MAX {
            break;
        }
    }
    entries.sort_unstable();
    entries.dedup();
    if errors.is_empty() { Ok(entries) } else { Err(errors) }
}

fn entry(row: &str, country_code: Option<&str>) -> Result<Pattern, String> {
    let mut cells = cells(row);
    let (first, second) = (cells.next().unwrap_or_default(), cells.next().unwrap_or_default());
    // With a decimal comma, the exponent is in the second cell.
    let has_exponent = |cell: &str| cell.starts_with(|c: char| c.is_ascii_digit()) && cell.contains("E+");
    if has_exponent(first) || has_exponent(second) {
        return Err(format!(
            "a spreadsheet has cut digits off `{}`: format the column as text",
            clipped(row.trim())
        ));
    }
    if !second.is_empty() && Pattern::parse(second, None).is_ok() {
        return Err(format!("`{}` is a second entry: write one on each line", clipped(second)));
    }
    Pattern::parse(first, country_code)
}

/// The cells of a row, without the marks by which spreadsheets keep them text.
fn cells(row: &str) -> impl Iterator<Item = &str> {
    let is_mark = |c: char| c.is_whitespace() || matches!(c, '"' | '\'' | '=');
    row.split([',', ';', '\t', '|']).map(move |cell| cell.trim_matches(is_mark))
}

const ERRORS_MAX: usize = 20;
