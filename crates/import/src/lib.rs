//! Rate decks, and lists of numbers, agents and blocked numbers, read as carriers and spreadsheets write them: CSV, XLSX and zip.
//!
//! Reading has three steps. `source` turns bytes into sheets of text cells. `table` finds the header and gives each column a
//! role. `deck`, `numbers`, `agents` and `blocklist` read the rows. What is ambiguous is an error that names the option which decides it.
//!
//! Absent by design: files, clocks and the cluster. Callers hand in bytes, the time and the present resources.

mod agents;
mod blocklist;
mod blocks;
mod budget;
mod cell;
mod copies;
mod countries;
mod date;
mod deck;
mod delimited;
mod doubts;
mod entry_parts;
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

pub use agents::{AgentRow, read_agents};
pub use blocklist::read_blocklist;
pub use budget::{Reserve, memory_to_copy};
pub use cell::{Quoted, parse_bool};
pub use deck::{Deck, Target, read_deck};
pub use error::{FileError, MergeError, OptionError, ReadError, RowError};
pub use export::{prices_to_csv, tariff_to_csv};
pub use merge::{RateChange, RateChanges, merge};
pub use numbers::{NumberRow, read_numbers};
pub use options::{AgentOptions, BlocklistOptions, NumberOptions, RateOptions};
pub use reading::{Assumption, ColumnRole, Reading};

/// Receives the number of rows that are read, and the number of all rows.
pub type Progress<'a> = &'a dyn Fn(usize, usize);
