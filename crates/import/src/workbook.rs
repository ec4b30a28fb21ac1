//! XLSX: the visible worksheets, cell by cell, as text that has one reading.

use std::fmt::Write as _;
use std::io::Cursor;

use calamine::{DataRef, Reader, SheetType, SheetVisible, Xlsx};

use crate::budget::{Budget, GROWTH, SHEET_BYTES};
use crate::error::FileError;
use crate::sheet::{COLUMNS_MAX, Sheet};

/// The value of [`Sheet::format`] for a worksheet.
pub(crate) const FORMAT: &str = "XLSX";

/// `member` is the workbook's name in an archive, or empty.
pub(crate) fn read(
    member: &str,
    bytes: &[u8],
    budget: &mut Budget<'_>,
) -> Result<Vec<Sheet>, FileError> {
    let mut workbook: Xlsx<_> = Xlsx::new(Cursor::new(bytes)).map_err(damaged)?;
    let visible = workbook.sheets_metadata().iter();
    let visible = visible.filter(|sheet| {
        sheet.typ == SheetType::WorkSheet && sheet.visible == SheetVisible::Visible
    });
    let names: Vec<String> = visible.map(|sheet| sheet.name.clone()).collect();
    if names.len() > SHEETS_MAX {
        return Err(FileError::TooManySheets { max: SHEETS_MAX });
    }
    let mut sheets = Vec::new();
    for name in names {
        let title = if member.is_empty() {
            name.clone()
        } else {
            format!("{member}/{name}")
        };
        budget.reserve(SHEET_BYTES + GROWTH * title.len())?;
        let mut sheet = Sheet::new(&title, FORMAT.to_owned());
        let mut reader = workbook.worksheet_cells_reader(&name).map_err(damaged)?;
        let mut cells: Vec<String> = Vec::new();
        let mut line: u32 = 0;
        while let Some(cell) = reader.next_cell().map_err(damaged)? {
            let (row, column) = cell.get_position();
            if row.saturating_add(1) != line {
                sheet.push(line, cells.iter().map(String::as_str), budget)?;
                cells.clear();
                line = row.saturating_add(1);
            }
            let column = column as usize;
            let text = text(cell.get_value());
            if column < COLUMNS_MAX && !text.is_empty() {
                cells.resize(cells.len().max(column + 1), String::new());
                cells[column] = text;
            }
        }
        sheet.push(line, cells.iter().map(String::as_str), budget)?;
        sheets.push(sheet);
    }
    Ok(sheets)
}

fn text(value: &DataRef<'_>) -> String {
    // Excel's own limit; a shared string may be in any number of cells.
    let bounded = |text: &str| {
        text.get(..text.floor_char_boundary(32_767))
            .unwrap_or_default()
            .to_owned()
    };
    match value {
        DataRef::Empty => String::new(),
        DataRef::SharedString(text) => bounded(text),
        DataRef::String(text) | DataRef::DateTimeIso(text) | DataRef::DurationIso(text) => {
            bounded(text)
        }
        DataRef::Int(number) => number.to_string(),
        DataRef::Float(number) => decimal(*number),
        DataRef::Bool(truth) => truth.to_string(),
        DataRef::Error(error) => error.to_string(),
        DataRef::DateTime(time) if !(0.0..LAST_DAY).contains(&time.as_f64()) => {
            decimal(time.as_f64())
        }
        DataRef::DateTime(time) => {
            let (year, month, day, hour, minute, second, _) = time.to_ymd_hms_milli();
            let is_time = time.as_f64() < 1.0;
            let mut text = if is_time {
                String::new()
            } else {
                format!("{year:04}-{month:02}-{day:02} ")
            };
            if is_time || (hour, minute, second) != (0, 0, 0) {
                let _ = write!(text, "{hour:02}:{minute:02}:{second:02}");
            }
            text
        }
    }
}

/// The 15 significant digits that a spreadsheet shows. Three decimals get a fourth, so that they are no group of thousands.
fn decimal(number: f64) -> String {
    let mut text = number.to_string();
    if text.len() > 15 && number.fract() != 0.0 {
        text = format!("{number:.14e}")
            .parse()
            .unwrap_or(number)
            .to_string();
    }
    if text
        .split_once('.')
        .is_some_and(|(whole, decimals)| whole != "0" && decimals.len() == 3)
    {
        text.push('0');
    }
    text
}

fn damaged(error: calamine::XlsxError) -> FileError {
    FileError::DamagedWorkbook {
        cause: crate::cell::clipped(&error.to_string()),
    }
}

const SHEETS_MAX: usize = 100;
/// The serial number of 10000-01-01.
const LAST_DAY: f64 = 2_958_466.0;
