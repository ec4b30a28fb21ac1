//! Chains of tokens: one for the caller, then a `div` token for each change of the called number (RFC 8946 §4.2).

use std::collections::VecDeque;

use machine::WallTime;

use crate::{Invalid, Kind, Token, is_same_number};

/// Finds the shortest chain from the caller `orig` to a number that `is_called` accepts, by the claims alone. Returns
/// the indexes of its tokens, the caller's first.
///
/// # Errors
/// There is none: the tokens are stale or name other numbers.
pub fn chain(
    tokens: &[Token],
    orig: &str,
    is_called: impl Fn(&str) -> bool,
    now: WallTime,
) -> Result<Vec<usize>, Invalid> {
    search(tokens, orig, &is_called, now, FRESH_S)
}

/// The number at the end of a chain that a further `div` token can continue, if `is_ours` accepts one.
pub fn divertible<'a>(
    tokens: &'a [Token],
    orig: &str,
    is_ours: impl Fn(&str) -> bool,
    now: WallTime,
) -> Option<&'a str> {
    let chain = search(tokens, orig, &is_ours, now, FORWARDED_FRESH_S).ok()?;
    tokens
        .get(*chain.last()?)?
        .called()
        .find(|number| is_ours(number))
}

fn search(
    tokens: &[Token],
    orig: &str,
    is_end: &dyn Fn(&str) -> bool,
    now: WallTime,
    end_fresh_s: u64,
) -> Result<Vec<usize>, Invalid> {
    let mut chains = VecDeque::new();
    let mut diversions = Vec::new();
    let mut error = Invalid::Called;
    for (index, token) in tokens.iter().enumerate() {
        match token.kind() {
            _ if token.age_s(now) > FORWARDED_FRESH_S => error = Invalid::Stale,
            _ if !is_same_number(token.caller(), orig) => error = Invalid::Caller,
            Kind::Shaken => chains.push_front((token, vec![index])),
            Kind::Plain => chains.push_back((token, vec![index])),
            Kind::Div => diversions.push((token, index)),
        }
    }
    while let Some((last, chain)) = chains.pop_front() {
        if last.called().any(is_end) {
            if last.age_s(now) <= end_fresh_s {
                return Ok(chain);
            }
            error = Invalid::Stale;
        }
        // Each token is used once, so a loop of diversions ends.
        diversions.retain(|(next, index)| {
            let follows = last
                .called()
                .any(|number| is_same_number(next.signed_for(), number));
            if follows {
                chains.push_back((*next, [&chain[..], &[*index]].concat()));
            }
            !follows
        });
    }
    Err(error)
}

/// The maximum difference between the last token's time and ours (RFC 8224 §6.2, step 4).
const FRESH_S: u64 = 60;
/// The same for the tokens before it: a call may ring for a while before it is forwarded (RFC 8946 §4.2, step 4).
const FORWARDED_FRESH_S: u64 = 300;

#[cfg(test)]
mod tests {
    use super::*;
    use crate::fixture::NOW;
    use crate::signer::tests::KEY;
    use crate::{Attestation, Claims, Diversion, Signer};

    /// A token of the caller `orig` to `dest`, so many seconds old; with `div`, a diversion from that number.
    fn token(orig: &str, div: Option<&str>, dest: &str, age_s: i64) -> Token {
        let signer = Signer::new(KEY.as_bytes(), "https://a.example/c.pem").expect("a key");
        let iat = NOW.0 / 1_000 - age_s;
        let value = match div {
            Some(div) => signer.divert(&Diversion {
                orig,
                div,
                dest,
                iat,
            }),
            None => signer.sign(&Claims {
                attestation: Attestation::A,
                orig,
                dest,
                iat,
                origid: "x",
            }),
        };
        Token::read(&value.expect("signed"))
            .expect("well-formed")
            .expect("known")
    }

    fn to(tokens: &[Token], called: &str) -> Result<Vec<usize>, Invalid> {
        chain(tokens, "+1", |number| is_same_number(number, called), NOW)
    }

    /// RFC 8224 §6.2.
    #[test]
    fn a_token_is_for_one_caller_one_number_and_one_minute() {
        for (age_s, expected) in [
            (60, Ok(vec![0])),
            (61, Err(Invalid::Stale)),
            (-60, Ok(vec![0])),
            (-61, Err(Invalid::Stale)),
        ] {
            assert_eq!(
                to(&[token("1", None, "2", age_s)], "+2"),
                expected,
                "{age_s}"
            );
        }
        assert_eq!(to(&[token("9", None, "2", 0)], "2"), Err(Invalid::Caller));
        assert_eq!(to(&[token("1", None, "2", 0)], "3"), Err(Invalid::Called));
        assert_eq!(
            chain(&[token("", None, "2", 0)], "anonymous", |_| true, NOW),
            Err(Invalid::Caller)
        );
    }

    /// RFC 8946 §4.2.
    #[test]
    fn diversions_are_followed_in_any_order_and_without_a_gap() {
        let base = token("1", None, "2", 0);
        let second = token("1", Some("2"), "3", 0);
        let third = token("1", Some("3"), "4", 0);
        assert_eq!(
            to(&[third.clone(), base.clone(), second.clone()], "4"),
            Ok(vec![1, 2, 0])
        );
        assert_eq!(
            to(&[base.clone(), third.clone()], "4"),
            Err(Invalid::Called)
        );
        assert_eq!(to(&[second.clone(), third], "4"), Err(Invalid::Called));
        assert_eq!(
            to(&[base.clone(), token("9", Some("2"), "3", 0)], "3"),
            Err(Invalid::Caller)
        );
        assert_eq!(
            to(&[base, second, token("1", Some("3"), "2", 0)], "4"),
            Err(Invalid::Called)
        );
    }

    #[test]
    fn a_call_may_ring_for_five_minutes_before_it_is_forwarded() {
        let forwarded = |first_s, last_s| {
            to(
                &[
                    token("1", None, "2", first_s),
                    token("1", Some("2"), "3", last_s),
                ],
                "3",
            )
        };
        assert_eq!(forwarded(300, 60), Ok(vec![0, 1]));
        assert_eq!(forwarded(301, 0), Err(Invalid::Stale));
        assert_eq!(forwarded(100, 61), Err(Invalid::Stale));
        assert_eq!(
            divertible(&[token("1", None, "2", 300)], "1", |_| true, NOW),
            Some("2")
        );
        assert_eq!(
            divertible(&[token("1", None, "2", 301)], "1", |_| true, NOW),
            None
        );
    }
}
