//! Rate decks and number lists, read as carriers and spreadsheets write them: CSV, XLSX and zip.
//!
//! Reading has three steps. `source` turns bytes into sheets of text cells. `table` finds the header and gives each column a
//! role. `deck` and `numbers` read the rows. What is ambiguous is an error that names the option which decides it.
//!
//! Absent by design: files, clocks and the cluster. Callers hand in bytes, the time and the present resources.

mod blocks;
mod budget;
mod cell;
mod date;
mod deck;
mod delimited;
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
pub use cell::truth;
pub use deck::{Deck, read_deck};
pub use export::tariff_to_csv;
pub use merge::{RateChange, RateChanges, merge};
pub use numbers::{NumberRow, read_numbers};
pub use options::{NumberOptions, RateOptions};
pub use reading::{ColumnRole, Reading};

/// Receives the number of rows that are read, and the number of all rows.
pub type Progress<'a> = &'a dyn Fn(usize, usize);

/// A value, or a message for the user.
type Result<T> = std::result::Result<T, String>;
