//! The files that one day had when it was read, in a file on the node's disk. A page is found by binary search.
//!
//! After the header come the rows in the order of their times, and then the rows' numbers in the order of tenants and times.
//! A row has a time, a length and a name that is padded with spaces. All numbers have 8 bytes.

use std::fs::File;
use std::io::{self, BufWriter, Write as _};
use std::ops::Range;
use std::os::unix::fs::FileExt as _;
use std::path::Path;
use std::sync::Arc;

use machine::WallTime;

use crate::store::Object;

/// Such a file, open for reading.
pub(super) struct Table {
    file: File,
    rows: u64,
    row_bytes: u64,
    /// The storage's version of the day before it was read, or 0.
    pub version: i64,
}

/// A file's place in the order of a day.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Position {
    pub modified: WallTime,
    pub name: Arc<str>,
}

/// A part of a day.
#[derive(Clone, Copy)]
pub(crate) struct Selection<'a> {
    /// The name of a tenant's folder.
    pub tenant: Option<&'a str>,
    pub before: Option<&'a Position>,
    pub limit: usize,
}

impl Table {
    /// Writes the table of objects that are [sorted](sort).
    pub fn write(file: &File, objects: &[Object], version: i64) -> io::Result<()> {
        let widths = objects.iter().map(|object| object.name.len());
        let width = widths.max().unwrap_or(0);
        let mut out = BufWriter::with_capacity(256 << 10, file);
        out.write_all(&MAGIC)?;
        out.write_all(&version.to_le_bytes())?;
        out.write_all(&(objects.len() as u64).to_le_bytes())?;
        out.write_all(&(width as u64 + 16).to_le_bytes())?;
        for object in objects {
            out.write_all(&object.modified.0.to_le_bytes())?;
            out.write_all(&object.length.to_le_bytes())?;
            write!(out, "{:width$}", object.name)?;
        }
        let mut by_tenant: Vec<(&str, u64)> = objects.iter().map(tenant_in).zip(0..).collect();
        by_tenant.sort_unstable();
        for (_, row) in by_tenant {
            out.write_all(&row.to_le_bytes())?;
        }
        out.flush()?;
        file.sync_data()
    }

    pub fn open(path: &Path) -> io::Result<Table> {
        let file = File::open(path)?;
        let mut header = [[0; 8]; 4];
        file.read_exact_at(header.as_flattened_mut(), 0)?;
        let [magic, version, rows, row_bytes] = header;
        let rows = u64::from_le_bytes(rows);
        let row_bytes = u64::from_le_bytes(row_bytes);
        let body = rows.saturating_mul(row_bytes.saturating_add(8));
        if magic != MAGIC || body.saturating_add(HEADER_BYTES) != file.metadata()?.len() {
            return Err(io::ErrorKind::InvalidData.into());
        }
        Ok(Table {
            file,
            rows,
            row_bytes,
            version: i64::from_le_bytes(version),
        })
    }

    /// The newest rows of a selection, without those that are outdated.
    pub fn newest(
        &self,
        selection: Selection<'_>,
        is_outdated: impl Fn(&Object) -> bool,
    ) -> io::Result<Vec<Object>> {
        let read = |index: u64| match selection.tenant {
            Some(_) => self.row_by_tenant(index),
            None => self.row(index),
        };
        let all = match selection.tenant {
            Some(tenant) => self.rows_of(tenant)?,
            None => 0..self.rows,
        };
        let end = partition_point(all.clone(), |index| Ok(selection.has(&read(index)?)))?;
        let mut objects = Vec::new();
        for index in (all.start..end).rev() {
            if objects.len() >= selection.limit {
                break;
            }
            let object = read(index)?;
            if !is_outdated(&object) {
                objects.push(object);
            }
        }
        Ok(objects)
    }

    /// Whether a row has the name and the time of an object.
    pub fn contains(&self, object: &Object) -> io::Result<bool> {
        let index = partition_point(0..self.rows, |index| {
            Ok(key(&self.row(index)?) < key(object))
        })?;
        Ok(index < self.rows && key(&self.row(index)?) == key(object))
    }

    /// A tenant's part of the second order.
    pub fn rows_of(&self, tenant: &str) -> io::Result<Range<u64>> {
        let start = partition_point(0..self.rows, |index| {
            Ok(tenant_in(&self.row_by_tenant(index)?) < tenant)
        })?;
        let end = partition_point(start..self.rows, |index| {
            Ok(tenant_in(&self.row_by_tenant(index)?) == tenant)
        })?;
        Ok(start..end)
    }

    fn row(&self, index: u64) -> io::Result<Object> {
        if index >= self.rows {
            return Err(io::ErrorKind::InvalidData.into());
        }
        let mut row = vec![0; self.row_bytes as usize];
        self.file
            .read_exact_at(&mut row, HEADER_BYTES + index * self.row_bytes)?;
        parse_row(&row).ok_or_else(|| io::ErrorKind::InvalidData.into())
    }

    fn row_by_tenant(&self, index: u64) -> io::Result<Object> {
        let mut number = [0; 8];
        let offset = HEADER_BYTES + self.rows * self.row_bytes + index * 8;
        self.file.read_exact_at(&mut number, offset)?;
        self.row(u64::from_le_bytes(number))
    }
}

impl Position {
    pub fn of(object: &Object) -> Position {
        Position {
            modified: object.modified,
            name: object.name.as_str().into(),
        }
    }
}

impl Selection<'_> {
    /// Its part of some objects, which are given newest first.
    pub(super) fn take<'o>(self, objects: impl Iterator<Item = &'o Object>) -> Vec<Object> {
        let selected = objects.filter(|object| self.has(object));
        selected.take(self.limit).cloned().collect()
    }

    fn has(self, object: &Object) -> bool {
        self.tenant.is_none_or(|tenant| tenant_in(object) == tenant)
            && self
                .before
                .is_none_or(|before| key(object) < (before.modified, &*before.name))
    }
}

/// Puts the oldest first.
pub(super) fn sort(objects: &mut [Object]) {
    objects.sort_by(|a, b| key(a).cmp(&key(b)));
}

fn key(object: &Object) -> (WallTime, &str) {
    (object.modified, &object.name)
}

fn tenant_in(object: &Object) -> &str {
    object.name.split('/').nth(1).unwrap_or_default()
}

fn parse_row(row: &[u8]) -> Option<Object> {
    let (modified, rest) = row.split_first_chunk()?;
    let (length, name) = rest.split_first_chunk()?;
    Some(Object {
        name: std::str::from_utf8(name).ok()?.trim_end().to_owned(),
        length: u64::from_le_bytes(*length),
        modified: WallTime(i64::from_le_bytes(*modified)),
    })
}

/// The first index for which `is_before` is false.
fn partition_point(
    mut range: Range<u64>,
    is_before: impl Fn(u64) -> io::Result<bool>,
) -> io::Result<u64> {
    while !range.is_empty() {
        let middle = range.start.midpoint(range.end);
        if is_before(middle)? {
            range.start = middle + 1;
        } else {
            range.end = middle;
        }
    }
    Ok(range.start)
}

/// A table with another one is made again, so the format is free to change.
const MAGIC: [u8; 8] = *b"BANYANI1";
const HEADER_BYTES: u64 = 32;
