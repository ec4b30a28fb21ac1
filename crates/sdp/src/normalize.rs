//! Normalises SDP with misplaced or missing lines to the form of RFC 4566 §5, for peers with stricter parsers.

use crate::line::{Line, Lines};
use crate::media::Media;
use crate::reader::{MANDATORY, is_readable, may_repeat, media_rank, session_rank};

/// Sorts the lines of a parsed body, adds missing mandatory ones, and omits unreadable ones.
pub(crate) fn normalized(body: &[u8]) -> Vec<u8> {
    let mut lines: Vec<(Position, Line<'_>)> = Vec::new();
    let mut stream = 0;
    for line in Lines::of(body).map_while(Result::ok).filter(is_readable) {
        if line.kind == b'm' {
            stream += 1;
        }
        let position = Position::of(line.kind, stream);
        let is_duplicate =
            |(known, before): &(Position, Line<'_>)| *known == position && before.kind == line.kind;
        if may_repeat(line.kind, position.stream > 0)
            || line.kind == b'm'
            || !lines.iter().any(is_duplicate)
        {
            lines.push((position, line));
        }
    }
    for kind in MANDATORY {
        if !lines.iter().any(|(_, line)| line.kind == kind) {
            let value: &[u8] = match kind {
                b'v' => b"0",
                b'o' => b"- 0 0 IN IP4 0.0.0.0",
                b's' => b"-",
                _ => b"0 0",
            };
            lines.push((
                Position::of(kind, 0),
                Line {
                    kind,
                    value,
                    raw: b"",
                    number: 0,
                },
            ));
        }
    }
    // Stable: lines of one kind keep their order.
    lines.sort_by_key(|(position, _)| *position);
    let mut out = Vec::with_capacity(body.len() + 64);
    for (_, line) in lines {
        out.extend_from_slice(&[line.kind, b'=']);
        if line.kind == b'm'
            && Media::read(line.value).is_some_and(|media| media.formats.is_empty())
        {
            out.extend_from_slice(line.value.trim_ascii_end());
            out.extend_from_slice(b" 0");
        } else {
            out.extend_from_slice(line.value);
        }
        out.extend_from_slice(b"\r\n");
    }
    out
}

/// The sort key of a line: session lines come before those of the first stream.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
struct Position {
    stream: u8,
    rank: u8,
}

impl Position {
    fn of(kind: u8, stream: u8) -> Position {
        match media_rank(kind) {
            Some(rank) if stream > 0 => Position { stream, rank },
            _ if kind == b'm' => Position { stream, rank: 0 },
            _ => Position {
                stream: 0,
                rank: session_rank(kind).unwrap_or(u8::MAX),
            },
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::Session;

    fn check(body: &str, expected: &str) {
        let session =
            Session::parse(body.as_bytes()).unwrap_or_else(|e| unreachable!("{e}: {body}"));
        assert!(session.is_irregular, "{body}");
        assert_eq!(
            String::from_utf8_lossy(&normalized(body.as_bytes())),
            expected
        );
        assert!(
            !Session::parse(expected.as_bytes())
                .expect("tidy")
                .is_irregular
        );
        assert!(
            sdp_types::Session::parse(expected.as_bytes()).is_ok(),
            "a strict reader takes it"
        );
    }

    const HEAD: &str = "v=0\r\no=- 1 2 IN IP4 h\r\ns=-\r\n";
    const C: &str = "c=IN IP4 192.0.2.1\r\n";
    const M: &str = "m=audio 4000 RTP/AVP 8\r\n";

    /// RFC 4566 §5: the order in which lines stand.
    #[test]
    fn lines_are_sorted_into_rfc_order() {
        let normal = format!("{HEAD}{C}t=0 0\r\na=tool:x\r\n{M}{C}b=AS:64\r\na=ptime:20\r\n");
        check(
            &format!("{HEAD}t=0 0\r\n{C}a=tool:x\r\n{M}a=ptime:20\r\nb=AS:64\r\n{C}"),
            &normal,
        );
        check(
            &format!("{HEAD}{C}a=tool:x\r\nt=0 0\r\n{M}b=AS:64\r\n{C}a=ptime:20\r\n"),
            &normal,
        );
        // Session-only lines after a media section.
        check(
            &format!(
                "v=0\r\n{C}{M}{C}b=AS:64\r\na=ptime:20\r\ns=-\r\nt=0 0\r\no=- 1 2 IN IP4 h\r\n"
            ),
            &{ normal.replace("a=tool:x\r\n", "") },
        );
    }

    #[test]
    fn mandatory_lines_are_added_and_unreadable_ones_removed() {
        let normal = format!("v=0\r\no=- 0 0 IN IP4 0.0.0.0\r\ns=-\r\n{C}t=0 0\r\n{M}");
        check(&format!("{C}{M}"), &normal);
        check(
            &format!("v=0\r\no=me\r\ns=-\r\n{C}t=now\r\nb=much\r\n{M}b=64\r\n"),
            &normal,
        );
        // A refused stream without a format.
        check(&format!("{HEAD}{C}t=0 0\r\n{M}m=video 0 RTP/AVP\r\n"), &{
            format!("{HEAD}{C}t=0 0\r\n{M}m=video 0 RTP/AVP 0\r\n")
        });
        // A malformed address in a refused stream.
        for nowhere in ["c=", "c=?", "c=IN IP4", "c=A:B IP4 h"] {
            check(
                &format!("{HEAD}{C}t=0 0\r\n{M}m=video 0 RTP/AVP 31\r\n{nowhere}\r\n"),
                &{ format!("{HEAD}{C}t=0 0\r\n{M}m=video 0 RTP/AVP 31\r\n") },
            );
        }
    }
}
