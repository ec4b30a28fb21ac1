//! The two kinds of numbered lines that every node keeps in files.

use std::fmt;
use std::sync::Arc;

use record::Cdr;

use super::filter::Facts;
use super::{audit, line};

/// What a [`Projection`](super::Projection) stores.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Series {
    Cdrs,
    Audit,
}

/// A value that is stored as one line of a file.
pub(crate) trait Entry: Send + Sync {
    /// Appends a JSON object whose first field is `seq`, without a newline.
    fn push_line(&self, number: u64, out: &mut Vec<u8>);
}

impl Series {
    /// The file whose first line has this number.
    pub(super) fn file(self, first: u64) -> Arc<str> {
        format!("{}-{first:012}.jsonl", self.prefix()).into()
    }

    /// The index of that file.
    pub(super) fn index_file(self, first: u64) -> Arc<str> {
        format!("{}-{first:012}.index", self.prefix()).into()
    }

    /// The file that stores the number of the last removed line.
    pub(super) fn removed_file(self) -> Arc<str> {
        format!("{}-removed", self.prefix()).into()
    }

    /// The number of the first line in a file of this name.
    pub(super) fn first_number(self, name: &str) -> Option<u64> {
        name.strip_prefix(self.prefix())?
            .strip_prefix('-')?
            .strip_suffix(".jsonl")?
            .parse()
            .ok()
    }

    /// The fields of a line by which it is found and expires.
    pub(super) fn facts(self, line: &[u8]) -> Option<Facts<'_>> {
        match self {
            Series::Cdrs => Facts::read(line),
            Series::Audit => audit::facts(line),
        }
    }

    /// The name of its lines in log messages.
    pub(super) const fn plural(self) -> &'static str {
        match self {
            Series::Cdrs => "call detail records",
            Series::Audit => "entries of the audit log",
        }
    }

    const fn prefix(self) -> &'static str {
        match self {
            Series::Cdrs => "cdrs",
            Series::Audit => "audit",
        }
    }
}

impl fmt::Display for Series {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Series::Cdrs => "CDR",
            Series::Audit => "audit log",
        })
    }
}

impl Entry for Cdr {
    fn push_line(&self, number: u64, out: &mut Vec<u8>) {
        line::push(number, self, out);
    }
}
