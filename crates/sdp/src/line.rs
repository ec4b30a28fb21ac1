//! Lines of a session description (RFC 4566 §5): `<type>=<value>`, ended by CRLF or, as parsers should tolerate, by a
//! bare LF. Blank lines are ignored.

use crate::session::ParseError;

/// The longest body that is read, in bytes.
pub const BODY_MAX: usize = 64 * 1024;

/// One line and its position.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Line<'a> {
    /// Its type character.
    pub kind: u8,
    /// The text after `=`, without the line ending.
    pub value: &'a [u8],
    /// The whole line as in the body, with its line ending.
    pub raw: &'a [u8],
    /// Its number, from 1.
    pub number: u16,
}

impl<'a> Line<'a> {
    /// The attribute's name and, after a colon, its value; `None` for any other type of line.
    pub(crate) fn attribute(&self) -> Option<(&'a [u8], Option<&'a [u8]>)> {
        if self.kind != b'a' {
            return None;
        }
        match memchr::memchr(b':', self.value) {
            Some(colon) => Some((self.value.get(..colon)?, self.value.get(colon + 1..))),
            None => Some((self.value.trim_ascii_end(), None)),
        }
    }

    /// The line's end: CRLF, LF or nothing.
    pub(crate) fn end(&self) -> &'a [u8] {
        self.raw.get(2 + self.value.len()..).unwrap_or_default()
    }
}

/// The lines of a body, each checked for its shape.
pub(crate) struct Lines<'a> {
    rest: &'a [u8],
    number: u16,
}

impl<'a> Lines<'a> {
    pub(crate) fn of(body: &'a [u8]) -> Lines<'a> {
        Lines {
            rest: body,
            number: 0,
        }
    }

    fn read_line(&mut self) -> Option<Result<Line<'a>, ParseError>> {
        while !self.rest.is_empty() {
            // A value may not contain NUL or CR (byte-string, RFC 4566 §9), so most lines need only one scan.
            let stop = memchr::memchr3(b'\n', b'\r', 0, self.rest).unwrap_or(self.rest.len());
            let (end, is_clean) = match self.rest.get(stop..) {
                Some([b'\r', b'\n', ..]) => (stop + 2, true),
                Some([b'\n', ..]) => (stop + 1, true),
                Some([_, after @ ..]) => (
                    memchr::memchr(b'\n', after).map_or(self.rest.len(), |lf| stop + lf + 2),
                    false,
                ),
                _ => (self.rest.len(), true),
            };
            let (raw, rest) = self.rest.split_at(end);
            self.rest = rest;
            self.number = self.number.saturating_add(1);
            let text = raw.strip_suffix(b"\n").unwrap_or(raw);
            let text = text.strip_suffix(b"\r").unwrap_or(text);
            // Skip blank lines, and the NUL that ends a C string.
            if text.iter().all(|b| matches!(b, b' ' | b'\t' | b'\r' | 0)) {
                continue;
            }
            let is_clean = is_clean || memchr::memchr2(0, b'\r', text).is_none();
            return Some(if is_clean {
                parse_line(text, raw, self.number)
            } else {
                Err(ParseError::ForbiddenByte { line: self.number })
            });
        }
        None
    }
}

fn parse_line<'a>(text: &'a [u8], raw: &'a [u8], number: u16) -> Result<Line<'a>, ParseError> {
    let [kind @ b'a'..=b'z', b'=', value @ ..] = text else {
        return Err(ParseError::NotALine { line: number });
    };
    Ok(Line {
        kind: *kind,
        value,
        raw,
        number,
    })
}

impl<'a> Iterator for Lines<'a> {
    type Item = Result<Line<'a>, ParseError>;

    fn next(&mut self) -> Option<Self::Item> {
        let item = self.read_line();
        if !matches!(item, Some(Ok(_))) {
            self.rest = &[];
        }
        item
    }
}

/// The words of a value. RFC 4566 separates them by one space; more are tolerated.
pub(crate) fn words(value: &[u8]) -> impl Iterator<Item = &[u8]> {
    value.split(|b| *b == b' ').filter(|word| !word.is_empty())
}

/// A decimal number that fits `T`; signs, spaces and overflow are refused.
pub(crate) fn number<T: TryFrom<u64>>(digits: &[u8]) -> Option<T> {
    let add = |sum: u64, digit: &u8| {
        let digit = digit.is_ascii_digit().then(|| u64::from(digit - b'0'))?;
        sum.checked_mul(10)?.checked_add(digit)
    };
    if digits.is_empty() {
        return None;
    }
    let sum = digits.iter().try_fold(0, add)?;
    T::try_from(sum).ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn read(body: &[u8]) -> Result<Vec<(u8, &[u8])>, ParseError> {
        Lines::of(body)
            .map(|line| line.map(|line| (line.kind, line.value)))
            .collect()
    }

    #[test]
    fn lines_end_with_crlf_or_lf_or_the_body() {
        assert_eq!(
            read(b"v=0\r\ns=a b\nt=0 0"),
            Ok(vec![(b'v', &b"0"[..]), (b's', b"a b"), (b't', b"0 0")])
        );
    }

    #[test]
    fn blank_lines_are_ignored() {
        let lines = Ok(vec![(b'v', &b"0"[..]), (b's', b"-")]);
        assert_eq!(read(b"v=0\r\n\r\ns=-\r\n\r\n"), lines);
        assert_eq!(read(b"v=0\n \ns=-\r\n\0"), lines);
        assert_eq!(
            read(b"v=0\r\n\r\nsilly"),
            Err(ParseError::NotALine { line: 3 })
        );
    }

    #[test]
    fn a_malformed_line_is_rejected() {
        for bad in [
            &b"v"[..],
            b"v 0",
            b"=0",
            b"V=0",
            b"v= \0",
            b"v=0\rs=-\r\n",
            b" v=0",
        ] {
            assert!(read(bad).is_err(), "{bad:?}");
        }
    }

    #[test]
    fn numbers_are_digits_that_fit() {
        assert_eq!(number::<u16>(b"65535"), Some(65535));
        for bad in [&b"65536"[..], b"", b"+1", b"-1", b" 1", b"1 ", b"0x1"] {
            assert_eq!(number::<u16>(bad), None, "{bad:?}");
        }
    }
}
