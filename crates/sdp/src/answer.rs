//! Checks an answer against its offer (RFC 3264 §6), and repairs small mismatches.

use smallvec::SmallVec;
use thiserror::Error;

use crate::Codec;
use crate::media::{Media, Transport};
use crate::normalize::normalized;
use crate::rewrite::refuse;
use crate::session::Session;

/// A mismatch between an answer and its offer.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Error)]
#[non_exhaustive]
pub enum AnswerError {
    /// A line answers with another kind of media or another transport.
    #[error("m= line {index} of the answer is of another kind than the offer's")]
    Kind {
        /// Its index, from 0.
        index: usize,
    },
    /// A line accepts what the offer had refused.
    #[error("m= line {index} of the answer accepts a refused stream")]
    Refused {
        /// Its index, from 0.
        index: usize,
    },
    /// A line is secured by none of the offered keys (RFC 4568 §7.1.3).
    #[error("m= line {index} of the answer names no offered key")]
    Crypto {
        /// Its index, from 0.
        index: usize,
    },
    /// A line accepts none of the offered codecs.
    #[error("m= line {index} of the answer has no offered codec")]
    NoCommonCodec {
        /// Its index, from 0.
        index: usize,
    },
}

/// Repairs an answer to have one `m=` line per offered line, in the offer's order (RFC 3264 §6). Peers omit refused
/// streams, reorder streams or add some; streams that they accept but can't use are marked as refused. `None`: the
/// answer needs no repair.
///
/// # Errors
/// The answer accepts streams, but none of them is usable.
pub fn fitted(offer: &Session<'_>, answer: &Session<'_>) -> Result<Option<Vec<u8>>, AnswerError> {
    let offered = offer.media();
    let answered = answer.media();
    let fits = |(index, (offered, answered))| check(index, offered, answered).is_ok();
    if offered.len() == answered.len() && offered.iter().zip(answered).enumerate().all(fits) {
        return Ok(None);
    }
    if answer.is_irregular {
        let normal = normalized(answer.body());
        let repaired = match Session::parse(&normal) {
            Ok(session) if !session.is_irregular => Some(fitted(offer, &session)?),
            _ => None,
        };
        if let Some(arranged) = repaired {
            // If the normalised answer needs no further repair, it is the result.
            return Ok(Some(arranged.unwrap_or(normal)));
        }
    }
    let matches = match_streams(offered, answered);
    let is_accepted = |matched: &Option<usize>| {
        matched
            .and_then(|at| answered.get(at))
            .is_some_and(Media::is_active)
    };
    if answered.iter().any(Media::is_active) && !matches.iter().any(is_accepted) {
        for (index, (offered, answered)) in offered.iter().zip(answered).enumerate() {
            check(index, offered, answered)?;
        }
        return Err(AnswerError::Kind { index: 0 });
    }
    Ok(Some(arranged(offer, answer, &matches)))
}

/// Adds the dialog's earlier streams that a new offer omits, as refused (RFC 3264 §8 forbids removing an `m=` line).
/// `None` if none was omitted.
pub fn continued(offer: &Session<'_>, before: &Session<'_>) -> Option<Vec<u8>> {
    let omitted = before
        .media()
        .get(offer.media().len()..)
        .filter(|omitted| !omitted.is_empty())?;
    let mut out = if offer.is_irregular {
        normalized(offer.body())
    } else {
        offer.body().to_vec()
    };
    end_line(&mut out);
    for media in omitted {
        refuse(media, &mut out);
    }
    Some(out)
}

/// Maps each offered stream to an answered one: an exact match in place, else anywhere, else a compatible one.
fn match_streams(offered: &[Media<'_>], answered: &[Media<'_>]) -> SmallVec<[Option<usize>; 4]> {
    let mut matches = SmallVec::<[Option<usize>; 4]>::from_elem(None, offered.len());
    let mut used = SmallVec::<[bool; 4]>::from_elem(false, answered.len());
    for (is_exact, in_place) in [(true, true), (true, false), (false, true), (false, false)] {
        for (index, (matched, offered)) in matches.iter_mut().zip(offered).enumerate() {
            let is_match = |at: &usize| {
                if used.get(*at) != Some(&false) {
                    return false;
                }
                let Some(answered) = answered.get(*at) else {
                    return false;
                };
                let exact = offered.transport == answered.transport || !answered.is_active();
                (exact || !is_exact) && check(index, offered, answered).is_ok()
            };
            if matched.is_some() {
                continue;
            }
            *matched = if in_place {
                Some(index).filter(is_match)
            } else {
                (0..answered.len()).find(is_match)
            };
            if let Some(used) = matched.and_then(|at| used.get_mut(at)) {
                *used = true;
            }
        }
    }
    matches
}

/// The answer with its streams in the offer's order. An offered stream without a match is rejected.
fn arranged(offer: &Session<'_>, answer: &Session<'_>, matches: &[Option<usize>]) -> Vec<u8> {
    let body = answer.body();
    let session_end = answer
        .media()
        .first()
        .and_then(|first| crate::media::offset(body, first.line));
    let mut out = Vec::with_capacity(body.len() + 64);
    out.extend_from_slice(
        body.get(..session_end.unwrap_or(body.len()))
            .unwrap_or_default(),
    );
    for (matched, offered) in matches.iter().zip(offer.media()) {
        end_line(&mut out);
        match matched.and_then(|at| answer.media().get(at)) {
            Some(media) => {
                out.extend_from_slice(media.line);
                out.extend_from_slice(media.section);
            }
            None => refuse(offered, &mut out),
        }
    }
    out
}

fn end_line(out: &mut Vec<u8>) {
    if !out.ends_with(b"\n") {
        out.extend_from_slice(b"\r\n");
    }
}

/// Whether a line of an answer fits that of the offer.
fn check(index: usize, offered: &Media<'_>, answered: &Media<'_>) -> Result<(), AnswerError> {
    if offered.kind != answered.kind {
        return Err(AnswerError::Kind { index });
    }
    // A refusal needs to match in nothing else (RFC 3264 §6: port zero).
    if !answered.is_active() {
        return Ok(());
    }
    if !offered.is_active() {
        return Err(AnswerError::Refused { index });
    }
    // Many peers answer RTP/SAVP with plain RTP. Whether to accept that is decided outside this module.
    let is_downgraded = offered.is_sdes() && answered.transport == Transport::Rtp;
    // And many accept keys that were offered with RTP/AVP by RTP/SAVP.
    let is_upgraded = offered.is_opportunistic() && answered.is_sdes();
    if offered.transport != answered.transport && !is_downgraded && !is_upgraded {
        return Err(AnswerError::Kind { index });
    }
    let is_secured = answered.is_sdes() || (answered.has_crypto && offered.is_opportunistic());
    if is_secured && !selects_offered_key(offered, answered) {
        return Err(AnswerError::Crypto { index });
    }
    if offered.transport.is_rtp() && !share_codec(offered, answered) {
        return Err(AnswerError::NoCommonCodec { index });
    }
    Ok(())
}

/// Whether an answer takes one of the offered keys: its tag and its suite.
fn selects_offered_key(offered: &Media<'_>, answered: &Media<'_>) -> bool {
    let chosen = answered.cryptos().next();
    chosen.is_some_and(|chosen| {
        offered
            .cryptos()
            .any(|ours| ours.tag == chosen.tag && ours.key.suite() == chosen.key.suite())
    })
}

/// Whether two descriptions have a codec in common; by name, since the answerer may use another payload type.
fn share_codec(offered: &Media<'_>, answered: &Media<'_>) -> bool {
    // Digits and comfort noise only accompany audio; a stream of nothing else may be answered so.
    let has_primary = offered.codec().is_some();
    let counts = |codec: &Codec<'_>| !has_primary || codec.is_primary();
    let offered: SmallVec<[_; 8]> = offered.codecs().filter(counts).collect();
    answered.codecs().any(|theirs| {
        offered.iter().any(|ours| {
            theirs.is_same_format(ours)
                || (theirs.payload == ours.payload && theirs.name.is_empty())
        })
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    const HEAD: &str = "v=0\no=- 1 1 IN IP4 h\ns=-\nc=IN IP4 192.0.2.1\nt=0 0\n";

    /// The repaired answer, streams only.
    fn check(offer: &str, answer: &str) -> Result<Option<String>, AnswerError> {
        let offer = format!("{HEAD}{offer}");
        let answer = format!("{HEAD}{answer}");
        let read = |body: &'static str| Session::parse(body.as_bytes()).expect("valid");
        let fitted = fitted(&read(offer.leak()), &read(answer.leak()))?;
        Ok(fitted.map(|body| String::from_utf8(body).expect("text").split_off(HEAD.len())))
    }

    const AUDIO: &str = "m=audio 4000 RTP/AVP 0 8\n";
    const VIDEO: &str = "m=video 4002 RTP/AVP 31\n";

    /// RFC 3264 §6.1.
    #[test]
    fn telephone_events_alone_are_no_common_codec() {
        let with = |codec: u8| {
            format!("m=audio 9 RTP/AVP {codec} 13 101\na=rtpmap:101 telephone-event/8000\n")
        };
        assert_eq!(
            check(&with(0), &with(8)),
            Err(AnswerError::NoCommonCodec { index: 0 })
        );
        assert!(check(&with(0), &with(0)).is_ok());
    }

    #[test]
    fn kw31_an_answer_has_the_offers_streams_in_its_order() {
        // RFC 3264 §6: "exactly as many m= lines", matched one by one.
        let both = format!("{AUDIO}{VIDEO}");
        let taken = |text: &str| Ok(Some(text.to_owned()));
        assert_eq!(check(&both, &both), Ok(None));
        assert_eq!(
            check(&both, AUDIO),
            taken(&format!("{AUDIO}m=video 0 RTP/AVP 31\r\n"))
        );
        assert_eq!(
            check(&both, VIDEO),
            taken(&format!("m=audio 0 RTP/AVP 0 8\r\n{VIDEO}"))
        );
        assert_eq!(check(&both, &format!("{VIDEO}{AUDIO}")), taken(&both));
        assert_eq!(check(AUDIO, &both), taken(AUDIO));
        assert_eq!(
            check(AUDIO, "m=audio 9 RTP/SAVP 0\n"),
            Err(AnswerError::Kind { index: 0 })
        );
        assert_eq!(check(AUDIO, VIDEO), Err(AnswerError::Kind { index: 0 }));
    }

    #[test]
    fn an_answer_selects_one_of_two_offered_audio_transports() {
        let key =
            "a=crypto:1 AES_CM_128_HMAC_SHA1_80 inline:PS1uQCVeeCFCanVmcjkpPywjNWhcYD0mXXtxaVBR\n";
        let offer = format!("m=audio 4000 RTP/SAVP 8\n{key}m=audio 4000 RTP/AVP 8\n");
        let answer = "m=audio 6000 RTP/AVP 8\n";
        assert_eq!(
            check(&offer, answer),
            Ok(Some(format!("m=audio 0 RTP/SAVP 8\r\n{answer}")))
        );
    }

    #[test]
    fn only_the_unusable_stream_of_an_answer_is_refused() {
        let offer = format!("{AUDIO}{VIDEO}");
        let answer = format!("{AUDIO}m=video 4002 RTP/AVP 34\n");
        assert_eq!(
            check(&offer, &answer),
            Ok(Some(format!("{AUDIO}m=video 0 RTP/AVP 31\r\n")))
        );
    }

    #[test]
    fn a_secured_answer_names_an_offered_key() {
        let key = "inline:PS1uQCVeeCFCanVmcjkpPywjNWhcYD0mXXtxaVBR";
        let secured = |tag: u32, bits: u32| {
            format!("m=audio 9 RTP/SAVP 0\na=crypto:{tag} AES_CM_128_HMAC_SHA1_{bits} {key}\n")
        };
        let offer = format!(
            "{}a=crypto:2 AES_CM_128_HMAC_SHA1_32 {key}\n",
            secured(1, 80)
        );
        for good in [
            secured(1, 80),
            secured(2, 32),
            "m=audio 9 RTP/AVP 0\n".to_owned(),
        ] {
            assert_eq!(check(&offer, &good), Ok(None), "{good}");
        }
        for bad in [
            secured(1, 32),
            secured(3, 80),
            "m=audio 9 RTP/SAVP 0\n".to_owned(),
        ] {
            assert_eq!(
                check(&offer, &bad),
                Err(AnswerError::Crypto { index: 0 }),
                "{bad}"
            );
        }
    }

    #[test]
    fn a_refusal_fits_anything_and_a_refused_stream_cannot_be_accepted() {
        assert_eq!(
            check("m=audio 4000 RTP/AVP 0\n", "m=audio 0 RTP/AVP 18\n"),
            Ok(None)
        );
        let refused = check("m=audio 0 RTP/AVP 0\n", "m=audio 4000 RTP/AVP 0\n");
        assert_eq!(refused, Err(AnswerError::Refused { index: 0 }));
    }

    #[test]
    fn an_accepted_stream_takes_an_offered_codec_under_any_number() {
        let offer = "m=audio 4000 RTP/AVP 0 97\na=rtpmap:97 iLBC/8000\n";
        assert_eq!(check(offer, "m=audio 9 RTP/AVP 0\n"), Ok(None));
        assert_eq!(
            check(offer, "m=audio 9 RTP/AVP 99\na=rtpmap:99 ilbc/8000\n"),
            Ok(None)
        );
        assert_eq!(
            check(offer, "m=audio 9 RTP/AVP 8\n"),
            Err(AnswerError::NoCommonCodec { index: 0 })
        );
    }

    #[test]
    fn a_new_offer_keeps_every_media_line() {
        // RFC 3264 §8: "the number of m= lines in the new SDP MUST either equal or exceed".
        let read = |body: String| Session::parse(body.leak().as_bytes()).expect("valid");
        let one = read(format!("{HEAD}{AUDIO}"));
        let two = read(format!("{HEAD}{AUDIO}{VIDEO}"));
        let expected = format!("{HEAD}{AUDIO}m=video 0 RTP/AVP 31\r\n");
        assert_eq!(continued(&one, &two), Some(expected.into_bytes()));
        assert_eq!((continued(&two, &one), continued(&one, &one)), (None, None));
    }
}
