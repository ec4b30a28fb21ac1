//! Recovery of the newest CDR file. A tail torn by a crash is truncated; the state still has those CDRs. A damaged line
//! followed by valid ones can't result from a crash: it is moved aside and the valid lines start a new file, so that
//! the missing CDRs form a gap between two files and are fetched from other nodes.

use std::collections::BTreeMap;
use std::io;

use env::{Disk, DiskOp, Lane};

use super::{File, ProjectionError, Series, whole_number};
use crate::log::{perform, read_file};

/// Repairs the last file if necessary. Returns the number of its last line.
pub(super) async fn newest(
    disk: &dyn Disk,
    series: Series,
    files: &mut BTreeMap<u64, File>,
) -> Result<u64, ProjectionError> {
    let Some((mut first, file)) = files
        .last_key_value()
        .map(|(first, file)| (*first, file.clone()))
    else {
        return Ok(0);
    };
    let mut name = file.name;
    let failed = |error| ProjectionError {
        series,
        file: series.file(first).to_string(),
        error,
    };
    let mut bytes = read_file(disk, &name).map_err(failed)?;
    loop {
        let failed = |error| ProjectionError {
            series,
            file: name.to_string(),
            error,
        };
        let (whole, last) = whole_lines(&bytes, first);
        let tail = bytes.split_off(whole);
        files.insert(first, File::new(name.clone(), whole as u64));
        if tail.is_empty() {
            return Ok(last);
        }
        let Some((damaged, next)) = damaged(&tail, last) else {
            tracing::warn!(file = %name, cut = tail.len(), "the torn tail of the newest {series} file is cut off");
            truncate(disk, &name, whole).await.map_err(failed)?;
            return Ok(last);
        };
        let line = bytes.iter().filter(|byte| **byte == b'\n').count() + 1;
        let aside = format!("damaged-{next}-{name}");
        tracing::error!(
            "{name}:{line}: the {} between {last} and {next} are damaged: moved them to {aside}, and \
             fetching them from the other nodes",
            series.plural()
        );
        let valid = tail.get(damaged..).unwrap_or_default().to_vec();
        let damaged_lines = tail.get(..damaged).unwrap_or_default().to_vec();
        let after = series.file(next);
        write(disk, &aside, damaged_lines).await.map_err(failed)?;
        write(disk, &after, valid.clone()).await.map_err(failed)?;
        truncate(disk, &name, whole).await.map_err(failed)?;
        first = next;
        name = after;
        bytes = valid;
    }
}

async fn write(disk: &dyn Disk, file: &str, bytes: Vec<u8>) -> io::Result<()> {
    let chunks = Box::new(std::iter::once(bytes));
    perform(
        disk,
        Lane::Bulk,
        DiskOp::WriteWhole {
            file: file.into(),
            chunks,
        },
    )
    .await
}

async fn truncate(disk: &dyn Disk, file: &str, len: usize) -> io::Result<()> {
    perform(
        disk,
        Lane::Bulk,
        DiskOp::Truncate {
            file: file.into(),
            len: len as u64,
        },
    )
    .await
}

/// The byte length of the leading valid lines whose numbers rise from `first`, and the number of the last.
fn whole_lines(bytes: &[u8], first: u64) -> (usize, u64) {
    let mut whole = 0;
    let mut last = first.saturating_sub(1);
    for line in bytes.split_inclusive(|byte| *byte == b'\n') {
        match valid_number(line).filter(|number| *number > last) {
            Some(number) => {
                whole += line.len();
                last = number;
            }
            None => break,
        }
    }
    (whole, last)
}

/// The number of damaged bytes before the next valid line, and that line's number. Bytes that a crash left unwritten
/// read as zeros, and everything after them is ignored.
fn damaged(bytes: &[u8], last: u64) -> Option<(usize, u64)> {
    let mut len = 0;
    for line in bytes.split_inclusive(|byte| *byte == b'\n') {
        match valid_number(line).filter(|number| *number > last) {
            Some(number) => return Some((len, number)),
            None if line.contains(&0) => return None,
            None => len += line.len(),
        }
    }
    None
}

/// The number of a line that is whole and can be read.
fn valid_number(line: &[u8]) -> Option<u64> {
    let number = whole_number(line)?;
    let is_json = serde_json::from_slice::<serde::de::IgnoredAny>(line).is_ok();
    is_json.then_some(number)
}

#[cfg(test)]
mod tests {
    use super::*;

    /// 16 bytes each.
    fn line(number: u64) -> String {
        format!("{{\"seq\":{number},\"a\":1}}\n")
    }

    #[test]
    fn a_torn_or_repeated_line_ends_the_file_and_a_gap_does_not() {
        let lines = |text: &str| whole_lines(text.as_bytes(), 3);
        assert_eq!(lines(&(line(3) + &line(7))), (32, 7));
        assert_eq!(lines(&(line(3) + "{\"seq\":4,\"a\":1}")), (16, 3));
        assert_eq!(lines(&(line(3) + &line(3))), (16, 3));
        assert_eq!(lines(&line(2)), (0, 2));
        assert_eq!(lines(&(line(3) + "\0\0}\n")), (16, 3));
    }

    #[test]
    fn damage_before_a_valid_line_is_distinguished_from_a_torn_tail() {
        let tail = |text: &str| damaged(text.as_bytes(), 3);
        assert_eq!(
            tail(&("{\"seq\":4,\"a\"*1}\n".to_owned() + &line(5))),
            Some((16, 5))
        );
        assert_eq!(
            tail(&("{\"seq\":4,\"a\"".to_owned() + "\0\0\0\n" + &line(5))),
            None
        );
        assert_eq!(tail("{\"seq\":4,\"a\"*1}\n"), None);
        assert_eq!(tail(&line(3)), None, "repeated, and nothing behind it");
    }
}
