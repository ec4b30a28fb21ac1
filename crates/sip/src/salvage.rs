//! Recovers the request line and headers of a malformed request, so that it can be answered with a 400.

use crate::grammar::{at, cut, is_token, rest, skip_token, trim};
use crate::limits::{HEADERS_MAX, MESSAGE_BYTES_MAX};
use crate::scan::{Framing, Index, header_line, offset, skip_line_ends};

/// Reads what can still be read of a message that [`scan`](crate::scan::scan) refused: enough to answer 400.
/// Broken lines are left out, a body is not looked for. `None` where there is no request at all.
pub(crate) fn salvage(bytes: &[u8]) -> Option<Index> {
    let bytes = bytes.get(..MESSAGE_BYTES_MAX).unwrap_or(bytes);
    let start = skip_line_ends(bytes).ok()?;
    let mut lines = Lines { bytes, next: start };
    let (from, to) = lines.next()?;
    let line = trim(cut(bytes, from, to));
    let method = skip_token(line, 0);
    let last = memchr::memrchr(b' ', line)?;
    let version = rest(line, last + 1);
    let is_sip = version
        .split_at_checked(4)
        .is_some_and(|(name, _)| name.eq_ignore_ascii_case(b"SIP/"));
    if !is_token(cut(line, 0, method)) || at(line, method) != b' ' || last <= method || !is_sip {
        return None;
    }
    let mut index = Index {
        start: offset(from),
        ..Index::default()
    };
    index.split = offset(from + method);
    index.line_end = offset(from + last);
    for (from, to) in lines {
        if from == to || index.headers.len() == HEADERS_MAX {
            break;
        }
        if let Ok((entry, _)) = header_line(cut(bytes, 0, to), from, Framing::Datagram) {
            index.headers.push(entry);
        }
    }
    index.body = offset(bytes.len());
    index.end = index.body;
    Some(index)
}

/// Lines that end in CRLF or LF, folds joined.
struct Lines<'a> {
    bytes: &'a [u8],
    next: usize,
}

impl Iterator for Lines<'_> {
    type Item = (usize, usize);

    fn next(&mut self) -> Option<(usize, usize)> {
        if self.next >= self.bytes.len() {
            return None;
        }
        let from = self.next;
        let mut to = from;
        loop {
            let left = rest(self.bytes, to);
            to += memchr::memchr(b'\n', left).unwrap_or(left.len());
            self.next = to + 1;
            if !matches!(at(self.bytes, self.next), b' ' | b'\t') {
                break;
            }
            to = self.next;
        }
        if to > from && at(self.bytes, to - 1) == b'\r' {
            to -= 1;
        }
        Some((from, to))
    }
}
