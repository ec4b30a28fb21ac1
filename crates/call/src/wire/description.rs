//! Finds and replaces the SDP in messages (RFC 3261 §13.2.1, RFC 5621), and counts the streams of an INVITE.

use bytes::Bytes;
use sdp::Session;
use sip::{Message, Name, OwnedMessage, Writer};

/// The SDP of a message: its body, or the first SDP part of a multipart body.
pub(crate) fn description<'a>(message: &Message<'a>) -> Option<&'a [u8]> {
    message
        .session_description()
        .filter(|body| !body.is_empty())
}

/// The SDP as a shared slice of the message; empty if there is none.
pub(crate) fn described(message: &OwnedMessage) -> Bytes {
    description(&message.view())
        .map(|body| message.bytes().slice_ref(body))
        .unwrap_or_default()
}

/// Writes the body of a message relayed from `like`: our SDP replaces the original SDP, alone or within a multipart
/// body; a body without SDP is copied. `parts`: the recipient accepts multipart bodies.
pub(crate) fn finish(writer: &mut Writer<'_>, like: &Message<'_>, ours: &[u8], parts: bool) {
    let body = like.body();
    let theirs = description(like);
    if ours.is_empty() {
        if theirs.is_some() || body.is_empty() {
            return writer.end();
        }
        writer.copy(like, Name::ContentType);
        return writer.body_only(body);
    }
    match theirs.filter(|theirs| parts && theirs.len() < body.len()) {
        None => writer.body(b"application/sdp", ours),
        Some(theirs) => {
            let at = (theirs.as_ptr() as usize).saturating_sub(body.as_ptr() as usize);
            let before = body.get(..at);
            let after = body.get(at + theirs.len()..);
            writer.copy(like, Name::ContentType);
            writer
                .body_only(&[before.unwrap_or_default(), ours, after.unwrap_or_default()].concat());
        }
    }
}

/// Whether the sender of a request accepts multipart bodies: it lists them in Accept or sends one (RFC 5621 §3.1).
pub(crate) fn accepts_multipart(request: &Message<'_>) -> bool {
    let is_multipart = |value: &[u8]| {
        value
            .get(..10)
            .is_some_and(|kind| kind.eq_ignore_ascii_case(b"multipart/"))
    };
    request.values(Name::Accept).any(is_multipart)
        || request.get(Name::ContentType).is_some_and(is_multipart)
}

/// Whether a new description has another address than the old one, and the same streams and directions.
pub(crate) fn only_moves(old: &[u8], new: &[u8]) -> bool {
    let (Ok(old), Ok(new)) = (Session::parse(old), Session::parse(new)) else {
        return false;
    };
    let pairs = || old.media().iter().zip(new.media());
    old.media().len() == new.media().len()
        && pairs().all(|(old, new)| {
            (old.kind(), old.direction(), old.is_active())
                == (new.kind(), new.direction(), new.is_active())
        })
        && pairs().any(|(old, new)| {
            old.endpoint().map(|endpoint| endpoint.rtp)
                != new.endpoint().map(|endpoint| endpoint.rtp)
        })
}

/// Whether an offer keeps the first audio codec of its sender that both descriptions of the last exchange had, under
/// the same payload type. It does if there is no such codec.
pub(crate) fn keeps_codec(ours: &[u8], theirs: &[u8], offer: &[u8]) -> bool {
    let [Ok(ours), Ok(theirs), Ok(offer)] = [ours, theirs, offer].map(Session::parse) else {
        return true;
    };
    let (Some(ours), Some(theirs), Some(offer)) = (ours.audio(), theirs.audio(), offer.audio())
    else {
        return true;
    };
    let negotiated = theirs
        .codecs()
        .find(|codec| codec.is_primary() && ours.codecs().any(|known| known.is(codec.name)));
    negotiated.is_none_or(|negotiated| {
        offer
            .codecs()
            .any(|codec| codec.is(negotiated.name) && codec.payload == negotiated.payload)
    })
}

/// Whether two descriptions both have audio, but no codec in common.
pub(crate) fn lacks_common_codec(ours: &[u8], theirs: &[u8]) -> bool {
    let (Ok(ours), Ok(theirs)) = (Session::parse(ours), Session::parse(theirs)) else {
        return false;
    };
    let (Some(ours), Some(theirs)) = (ours.audio(), theirs.audio()) else {
        return false;
    };
    !theirs
        .codecs()
        .any(|codec| codec.is_primary() && ours.codecs().any(|known| known.is(codec.name)))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn audio(formats: &str) -> Vec<u8> {
        format!(
            "v=0\r\no=a 1 1 IN IP4 192.0.2.1\r\ns=-\r\nc=IN IP4 192.0.2.1\r\nt=0 0\r\n\
             m=audio 4000 RTP/AVP {formats} 101\r\na=rtpmap:101 telephone-event/8000\r\n\
             a=rtpmap:96 opus/48000/2\r\na=rtpmap:97 opus/48000/2\r\n"
        )
        .into_bytes()
    }

    #[test]
    fn an_offer_keeps_the_codec_only_if_it_has_the_negotiated_one() {
        for (ours, theirs, offer, is_kept) in [
            ("8", "8", "8", true),
            ("8", "8", "0 8", true),
            ("97", "96", "96", true),
            ("8", "8", "0", false),
            ("8 0", "8", "0", false),
            ("8", "8 0", "0", false),
            ("8 0", "8 0", "0", false),
            ("96", "96", "97", false),
        ] {
            let found = keeps_codec(&audio(ours), &audio(theirs), &audio(offer));
            assert_eq!(found, is_kept, "{ours}; {theirs}; {offer}");
        }
    }
}
