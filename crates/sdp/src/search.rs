//! Text searches in a body, for questions that need neither a parsed nor a valid description.

use memchr::{memchr, memchr_iter};

/// The values of the lines of one type, such as `b'm'`. A value keeps the CR of its line ending.
pub fn line_values(body: &[u8], kind: u8) -> impl Iterator<Item = &[u8]> {
    memchr_iter(kind, body).filter_map(|at| {
        let (before, line) = body.split_at_checked(at)?;
        let ([] | [.., b'\n'], [_, b'=', rest @ ..]) = (before, line) else {
            return None;
        };
        rest.get(..memchr(b'\n', rest).unwrap_or(rest.len()))
    })
}

/// Whether a word of the body begins with `telephone-event`, in any case.
pub fn mentions_events(body: &[u8]) -> bool {
    const NAME: &[u8] = b"telephone-event";
    // The hyphen is rare, and has no case.
    memchr_iter(b'-', body)
        .filter_map(|hyphen| body.split_at_checked(hyphen.checked_sub("telephone".len())?))
        .any(|(before, word)| {
            matches!(before, [] | [.., b' '])
                && word
                    .get(..NAME.len())
                    .is_some_and(|prefix| prefix.eq_ignore_ascii_case(NAME))
        })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_type_counts_only_at_the_start_of_a_line() {
        let body = b"m=first\r\na=x m=inner\r\nmm=no\nm=\nm=last";
        let values: Vec<&[u8]> = line_values(body, b'm').collect();
        assert_eq!(values, [&b"first\r"[..], b"", b"last"]);
    }

    #[test]
    fn events_are_found_at_the_start_of_a_word_in_any_case() {
        assert!(mentions_events(b"s=-\r\na=rtpmap:97 Telephone-Event/8000"));
        assert!(!mentions_events(
            b"s=-\r\na=rtpmap:97 xtelephone-event/8000"
        ));
        assert!(!mentions_events(b"a=rtpmap:97 telephone-even"));
    }
}
