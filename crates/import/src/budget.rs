//! The limits of one file, and estimates of the memory that its parts take until they are stored, with all copies on the
//! way. Memory is reserved before it is allocated.

use trunk::Tariff;

use crate::error::FileError;
use crate::numbers::NumberRow;

/// Takes bytes from a memory budget, or returns why it has too few.
pub type Reserve<'a> = &'a dyn Fn(usize) -> Result<(), String>;

/// A file's usage of its limits.
pub(crate) struct Budget<'a> {
    reserve: Reserve<'a>,
    unpacked_bytes: usize,
    cell_bytes: usize,
    rows: usize,
}

impl<'a> Budget<'a> {
    pub(crate) fn new(reserve: Reserve<'a>) -> Budget<'a> {
        Budget {
            reserve,
            unpacked_bytes: 0,
            cell_bytes: 0,
            rows: 0,
        }
    }

    pub(crate) fn reserve(&self, bytes: usize) -> Result<(), FileError> {
        (self.reserve)(bytes).map_err(FileError::Memory)
    }

    /// Counts a member of an archive.
    pub(crate) fn count_unpacked(&mut self, bytes: usize) -> Result<(), FileError> {
        self.unpacked_bytes = self.unpacked_bytes.saturating_add(bytes);
        if self.unpacked_bytes > UNPACKED_MIB_MAX << 20 {
            return Err(FileError::UnpackedTooLarge {
                mib_max: UNPACKED_MIB_MAX,
            });
        }
        Ok(())
    }

    /// Counts a row that takes so many bytes in its sheet.
    pub(crate) fn count_row(&mut self, bytes: usize) -> Result<(), FileError> {
        self.rows += 1;
        if self.rows > ROWS_MAX {
            return Err(FileError::TooManyRows { max: ROWS_MAX });
        }
        self.cell_bytes += bytes;
        if self.cell_bytes > CELLS_MIB_MAX << 20 {
            return Err(FileError::CellsTooLarge {
                mib_max: CELLS_MIB_MAX,
            });
        }
        self.reserve(GROWTH * bytes)
    }
}

/// The memory for a changed copy of a tariff.
pub fn memory_to_copy(tariff: &Tariff) -> usize {
    let former = tariff
        .history()
        .into_iter()
        .flat_map(|history| history.ended.iter().chain(history.starts.iter()));
    tariff
        .rates
        .iter()
        .chain(former)
        .map(|rate| memory_of_rate(rate.origins.len()) / 2)
        .sum()
}

/// The memory of one rate of a deck.
pub(crate) fn memory_of_rate(origins: usize) -> usize {
    RATE_BYTES + origins * ORIGIN_BYTES
}

/// Each number of a range gets a copy of the row's settings.
pub(crate) fn memory_of_numbers(row: &NumberRow) -> usize {
    let settings = row.settings.iter().map(|(_, text)| text);
    row.numbers
        .len()
        .saturating_mul(memory_of_settings(settings))
}

/// The same for one resource with these settings.
pub(crate) fn memory_of_settings<'a>(settings: impl Iterator<Item = &'a String>) -> usize {
    let of_setting = |text: &String| {
        SETTING_BYTES
            + TEXT_COPIES * text.len()
            + ITEM_BYTES * text.matches([',', '[', '{']).count()
    };
    NUMBER_BYTES + settings.map(of_setting).sum::<usize>()
}

/// A growing vector has its old and its doubled allocation for a moment.
pub(crate) const GROWTH: usize = 3;
/// For the columns of a sheet.
pub(crate) const SHEET_BYTES: usize = 32 << 10;
const RATE_BYTES: usize = 900;
const ORIGIN_BYTES: usize = 160;
const NUMBER_BYTES: usize = 1_500;
const SETTING_BYTES: usize = 80;
const ITEM_BYTES: usize = 500;
const TEXT_COPIES: usize = 5;

const UNPACKED_MIB_MAX: usize = 256;
const CELLS_MIB_MAX: usize = 256;
const ROWS_MAX: usize = 3_000_000;
