//! A grid of text cells, in one allocation for its text. Empty rows are not stored.

use crate::budget::Budget;
use crate::cell;
use crate::error::FileError;

/// A CSV file or a worksheet.
#[derive(Debug, Default)]
pub(crate) struct Sheet {
    name: String,
    format: String,
    text: String,
    /// The end of each cell in `text`.
    ends: Vec<u32>,
    /// The line of each row, and the index of its first cell.
    rows: Vec<(u32, u32)>,
}

/// One row of a sheet.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Row<'a> {
    line: u32,
    text: &'a str,
    start: u32,
    ends: &'a [u32],
}

impl Sheet {
    pub(crate) fn new(name: &str, format: String) -> Sheet {
        Sheet {
            name: cell::one_line(name).into_owned(),
            format,
            ..Sheet::default()
        }
    }

    /// Empty for a CSV file outside an archive.
    pub(crate) fn name(&self) -> &str {
        &self.name
    }

    pub(crate) fn format(&self) -> &str {
        &self.format
    }

    /// Appends a row, unless all its cells are empty.
    pub(crate) fn push<'a>(
        &mut self,
        line: u32,
        cells: impl Iterator<Item = &'a str>,
        budget: &mut Budget<'_>,
    ) -> Result<(), FileError> {
        let text = self.text.len();
        let first = self.ends.len();
        for cell in cells.take(COLUMNS_MAX).map(cell::trimmed) {
            self.text.push_str(cell);
            // The budget is less than 4 GiB.
            self.ends.push(self.text.len() as u32);
        }
        if self.text.len() == text {
            self.ends.truncate(first);
            return Ok(());
        }
        self.rows.push((line, first as u32));
        let offsets = (self.ends.len() - first) * size_of::<u32>() + size_of::<(u32, u32)>();
        budget.count_row(self.text.len() - text + offsets)
    }

    pub(crate) fn len(&self) -> usize {
        self.rows.len()
    }

    pub(crate) fn row(&self, at: usize) -> Option<Row<'_>> {
        let (line, first) = self
            .rows
            .get(at)
            .map(|(line, first)| (*line, *first as usize))?;
        let end = self
            .rows
            .get(at + 1)
            .map_or(self.ends.len(), |(_, next)| *next as usize);
        let start = first
            .checked_sub(1)
            .and_then(|before| self.ends.get(before))
            .copied()
            .unwrap_or(0);
        Some(Row {
            line,
            text: &self.text,
            start,
            ends: self.ends.get(first..end)?,
        })
    }

    /// The rows from an index on.
    pub(crate) fn rows(&self, from: usize) -> impl DoubleEndedIterator<Item = Row<'_>> + Clone {
        (from..self.len()).filter_map(|at| self.row(at))
    }
}

impl<'a> Row<'a> {
    /// Its line in the file, or its row number in the worksheet.
    pub(crate) fn line(self) -> u32 {
        self.line
    }

    /// The number of its cells, with the empty ones.
    pub(crate) fn width(self) -> usize {
        self.ends.len()
    }

    /// The text of a cell; empty if there is no such column.
    pub(crate) fn get(self, column: impl Into<Option<usize>>) -> &'a str {
        let cell = |column: usize| {
            let start = column
                .checked_sub(1)
                .map_or(Some(&self.start), |before| self.ends.get(before))?;
            self.text
                .get(*start as usize..*self.ends.get(column)? as usize)
        };
        column.into().and_then(cell).unwrap_or_default()
    }

    pub(crate) fn cells(self) -> impl Iterator<Item = &'a str> {
        (0..self.width()).map(move |column| self.get(column))
    }

    /// The cells that are not empty.
    pub(crate) fn filled(self) -> impl Iterator<Item = &'a str> {
        self.cells().filter(|cell| !cell.is_empty())
    }
}

/// Further columns are not read.
pub(crate) const COLUMNS_MAX: usize = 256;
