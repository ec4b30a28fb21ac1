//! The report of how a file was read.

use std::fmt::Display;

use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

/// How a file was read. If reading fails, it has what was found until then.
#[derive(Debug, Clone, Default, Serialize, Deserialize, ToSchema)]
pub struct Reading {
    /// XLSX, or CSV with its encoding and separator
    pub format: String,
    /// The sheet or member of an archive that was read
    pub sheet: Option<String>,
    /// All values for `sheet`
    pub sheets: Vec<String>,
    /// The line of the headings
    pub header_line: Option<u32>,
    /// The columns that have a heading or a value
    pub columns: Vec<ColumnRole>,
    /// All roles for `columns`
    pub roles: Vec<String>,
    /// The number of data rows, with the bad ones
    pub rows: usize,
    /// The number of bad rows
    pub bad_rows: usize,
    /// The first 100 of them, each with its line
    pub problems: Vec<String>,
    /// The first 100 lines below the headings that are no data: notes, totals and repeated headings
    pub ignored_lines: Vec<u32>,
    /// Assumptions, and parts of the file that have no effect
    pub warnings: Vec<String>,
    /// What a deck's prices are taken to be, and why
    pub assumptions: Vec<Assumption>,
}

/// Something that holds for a whole deck.
#[derive(Debug, Clone, Serialize, Deserialize, ToSchema)]
pub struct Assumption {
    /// Such as unit, currency, increments, surcharges, layout or options
    pub subject: String,
    /// What it is taken to be
    pub value: String,
    /// The column, line or option that says so, the tariff, or the default
    pub source: String,
}

/// A column of the file, and what it was taken for.
#[derive(Debug, Clone, Serialize, Deserialize, ToSchema)]
pub struct ColumnRole {
    /// Its letter, as in a spreadsheet
    pub column: String,
    /// Its heading
    pub heading: String,
    /// Its role; absent if it is not used
    pub role: Option<String>,
    /// Its first values
    pub examples: Vec<String>,
}

impl Reading {
    /// Records a bad row.
    pub fn refuse(&mut self, line: u32, why: &(impl Display + ?Sized)) {
        self.bad_rows += 1;
        if self.problems.len() < LISTED_MAX {
            self.problems.push(format!("line {line}: {why}"));
        }
    }

    /// Records a warning, once.
    pub fn warn(&mut self, warning: &str) {
        if self.warnings.len() < LISTED_MAX && !self.warnings.iter().any(|known| known == warning) {
            self.warnings.push(warning.to_owned());
        }
    }

    /// Adds a role with a name in it, such as `during:peak`, to those that a column can be given.
    pub fn offer_role(&mut self, role: &str) {
        if self.roles.len() < LISTED_MAX && !self.roles.iter().any(|known| known == role) {
            self.roles.push(role.to_owned());
        }
    }

    pub(crate) fn assume(&mut self, subject: &'static str, value: &str, source: &str) {
        let is_same = |known: &Assumption| {
            known.subject == subject && known.value == value && known.source == source
        };
        if self.assumptions.len() == LISTED_MAX || self.assumptions.iter().any(is_same) {
            return;
        }
        self.assumptions.push(Assumption {
            subject: subject.to_owned(),
            value: value.to_owned(),
            source: source.to_owned(),
        });
    }

    pub(crate) fn ignore(&mut self, line: u32) {
        if self.ignored_lines.len() < LISTED_MAX {
            self.ignored_lines.push(line);
        }
    }
}

const LISTED_MAX: usize = 100;
