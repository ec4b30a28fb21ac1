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
        match self.value.iter().position(|byte| *byte == b':') {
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
#[derive(Clone)]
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

    /// Skips a line that is not `<type>=<value>`. Gives whether it is blank, or the NUL that ends a C string.
    #[cold]
    fn skip_blank(&mut self) -> bool {
        let end = memchr::memchr(b'\n', self.rest).map_or(self.rest.len(), |lf| lf + 1);
        let (raw, rest) = self.rest.split_at(end);
        self.rest = rest;
        raw.iter()
            .all(|byte| matches!(byte, b' ' | b'\t' | b'\r' | b'\n' | 0))
    }
}

impl<'a> Iterator for Lines<'a> {
    type Item = Result<Line<'a>, ParseError>;

    #[inline]
    fn next(&mut self) -> Option<Self::Item> {
        while !self.rest.is_empty() {
            self.number = self.number.saturating_add(1);
            let number = self.number;
            // A value may not contain NUL or CR (byte-string, RFC 4566 §9), so one scan finds its end and checks it.
            let stop = memchr::memchr3(b'\n', b'\r', 0, self.rest).unwrap_or(self.rest.len());
            let (text, after) = self.rest.split_at(stop);
            let next = match after {
                [b'\r', b'\n', next @ ..] | [b'\n', next @ ..] => Some(next),
                [b'\r'] | [] => Some(&[][..]),
                _ => None,
            };
            if let ([kind @ b'a'..=b'z', b'=', value @ ..], Some(next)) = (text, next) {
                let (raw, rest) = self.rest.split_at(self.rest.len() - next.len());
                self.rest = rest;
                return Some(Ok(Line {
                    kind: *kind,
                    value,
                    raw,
                    number,
                }));
            }
            if !self.skip_blank() {
                self.rest = &[];
                return Some(Err(match next {
                    Some(_) => ParseError::NotALine { line: number },
                    None => ParseError::ForbiddenByte { line: number },
                }));
            }
        }
        None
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
