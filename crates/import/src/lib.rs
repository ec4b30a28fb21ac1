//! Rate decks, number lists and block lists, read as carriers and spreadsheets write them: CSV, XLSX and zip.
//!
//! Reading has three steps. `source` turns bytes into sheets of text cells. `table` finds the header and gives each column a
//! role. `deck`, `numbers` and `blocklist` read the rows. What is ambiguous is an error that names the option which decides it.
//!
//! Absent by design: files, clocks and the cluster. Callers hand in bytes, the time and the present resources.

mod blocklist;
mod blocks;
mod budget;
mod cell;
mod countries;
mod date;
mod deck;
mod delimited;
mod error;
mod export;
mod merge;
mod money;
mod numbers;
mod options;
mod phone;
mod prefix;
mod reading;
mod sheet;
mod source;
mod table;
#[cfg(test)]
mod tests;
mod workbook;
mod workbook_memory;

pub use budget::{Reserve, memory_to_copy};
pub use cell::{Quoted, truth};
pub use deck::{Deck, Target};
pub use error::{FileError, MergeError, OptionError, ReadError, RowError};
pub use export::tariff_to_csv;
pub use merge::{RateChange, RateChanges};
pub use numbers::NumberRow;
pub use options::{BlocklistOptions, NumberOptions, RateOptions};
pub use reading::{Assumption, ColumnRole, Reading};

/// Receives the number of rows that are read, and the number of all rows.
pub type Progress<'a> = &'a dyn Fn(usize, usize);

/// Reads a block list, with its error as text.
pub fn read_blocklist(
    bytes: &[u8],
    options: &BlocklistOptions,
    reading: &mut Reading,
    reserve: Reserve<'_>,
) -> Result<Vec<trunk::Pattern>, String> {
    blocklist::read_blocklist(bytes, options, reading, reserve).map_err(|error| error.to_string())
}

/// Reads a rate deck, with its error as text.
pub fn read_deck(
    bytes: &[u8],
    given: &RateOptions,
    target: Target<'_>,
    reading: &mut Reading,
    progress: Progress<'_>,
    reserve: Reserve<'_>,
) -> Result<Deck, String> {
    deck::read_deck(bytes, given, target, reading, progress, reserve)
        .map_err(|error| error.to_string())
}

/// Reads a list of numbers, with its error as text.
pub fn read_numbers(
    bytes: &[u8],
    options: &NumberOptions,
    known: (&[&str], &trunk::Resources),
    reading: &mut Reading,
    progress: Progress<'_>,
    reserve: Reserve<'_>,
) -> Result<Vec<NumberRow>, String> {
    numbers::read_numbers(bytes, options, known, reading, progress, reserve)
        .map_err(|error| error.to_string())
}

/// Merges a deck into a tariff, with its error as text.
pub fn merge(
    old: Option<&trunk::Tariff>,
    deck: &Deck,
    options: &RateOptions,
    now: machine::WallTime,
) -> Result<(trunk::Tariff, RateChanges), String> {
    merge::merge(old, deck, options, now).map_err(|error| error.to_string())
}
