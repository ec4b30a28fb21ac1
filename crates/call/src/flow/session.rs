//! The SDP of an IVR: one audio stream with a codec that the relay has, and telephone events.

use crate::media::transcoding::events_for;
use std::net::IpAddr;

use bytes::Bytes;
use record::Side;
use sdp::{Anchor, Codecs, Direction, MediaKind, Origin, Rewrite, Session, Streams};
use smallvec::SmallVec;

use crate::base::profile::CallProfile;
use crate::media::playback::law_of;
use crate::media::security::SdpRole;
use crate::media::{Described, Media};
use crate::wire::reject;
use crate::wire::reject::LocalResponse;

/// The session id in the `o=` line of its SDP.
const SESSION: u64 = 1;
/// The discard port (RFC 863). The caller gets the relay's in its place.
const PORT: u16 = 9;

/// Answers a caller's offer, or makes an offer if it is empty. Gives the SDP for the caller, and that of the IVR's end.
///
/// # Errors
/// The offer has no codec that is allowed and that the IVR supports.
pub(super) fn negotiate(
    profile: &CallProfile,
    media: &mut Media,
    offered: &Bytes,
) -> Result<(Bytes, Described), LocalResponse> {
    let allowed = media.describe(profile, Side::Egress, offered, SdpRole::Offer)?;
    let address = media.addresses(profile, Side::Egress).1;
    let (own, role) = if offered.is_empty() {
        (Bytes::from(offer(address)), SdpRole::Offer)
    } else {
        (
            Bytes::from(accepted(&allowed, address)?),
            SdpRole::Answer(offered),
        )
    };
    let is_costly = Session::parse(&own).is_ok_and(|session| {
        session
            .audio()
            .and_then(sdp::Media::codec)
            .is_some_and(|codec| law_of(codec.name).is_none())
    });
    if is_costly && !media.take_capacity(profile) {
        return Err(reject::no_codec_capacity());
    }
    let to_caller = media.describe(profile, Side::Ingress, &own, role)?;
    Ok((to_caller, Described::new(allowed, own)))
}

/// The answer to an offer: its first audio stream, with G.711 or else G.722 or Opus, and telephone-event.
fn accepted(offer: &[u8], address: IpAddr) -> Result<Vec<u8>, LocalResponse> {
    let session =
        Session::parse(offer).map_err(|error| reject::malformed(format!("SDP: {error}")))?;
    let mut refused = Streams::default();
    let mut payloads = SmallVec::<[u8; 4]>::new();
    let mut directions = SmallVec::<[Direction; 2]>::new();
    let mut ports = SmallVec::<[u16; 2]>::new();
    let audio = session
        .media()
        .iter()
        .position(|media| media.is_active() && media.kind() == MediaKind::Audio);
    for (index, media) in session.media().iter().enumerate() {
        directions.push(media.direction().reversed());
        ports.push(PORT);
        if Some(index) != audio {
            refused.insert(index);
            continue;
        }
        let chosen = media.codecs().find(|codec| law_of(codec.name).is_some());
        let chosen = chosen.or_else(|| {
            media
                .codecs()
                .find(|codec| env::AudioCodec::from_name(codec.name).is_some())
        });
        let chosen = chosen.ok_or_else(|| reject::no_common_codec(&session))?;
        let events = events_for(media, chosen.clock_rate)
            .filter(|events| [8_000, chosen.clock_rate].contains(&events.clock_rate));
        payloads.extend(
            [chosen.payload]
                .into_iter()
                .chain(events.map(|events| events.payload)),
        );
    }
    let answer = session.rewritten(&Rewrite {
        origin: Some(Origin {
            id: SESSION,
            version: 1,
            address,
        }),
        anchor: Some(Anchor {
            address,
            ports: &ports,
        }),
        codecs: Codecs::Only(&payloads),
        refused,
        directions: &directions,
        ..Rewrite::default()
    });
    answer.map_err(|_| reject::no_common_codec(&session))
}

/// The offer for a request that has none.
fn offer(address: IpAddr) -> Vec<u8> {
    let kind = if address.is_ipv4() { "IP4" } else { "IP6" };
    format!(
        "v=0\r\no=- {SESSION} 1 IN {kind} {address}\r\ns=-\r\nc=IN {kind} {address}\r\nt=0 0\r\n\
         m=audio {PORT} RTP/AVP 8 0 101\r\na=rtpmap:101 telephone-event/8000\r\na=fmtp:101 0-15\r\n"
    )
    .into_bytes()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn answered(media: &str) -> Result<String, u16> {
        let offer = format!(
            "v=0\r\no=a 1 1 IN IP4 192.0.2.1\r\ns=-\r\nc=IN IP4 192.0.2.1\r\nt=0 0\r\n{media}"
        );
        let answer = accepted(offer.as_bytes(), "203.0.113.1".parse().unwrap());
        let lines = |answer: Vec<u8>| {
            let text = String::from_utf8(answer).unwrap();
            text.split_once("m=")
                .map(|(_, media)| format!("m={media}"))
                .unwrap_or_default()
        };
        answer.map(lines).map_err(|answer| answer.status)
    }

    #[test]
    fn the_first_g711_codec_is_taken_with_events_and_nothing_else() {
        let offer = "m=audio 4000 RTP/AVP 9 0 8 101 96\r\na=rtpmap:96 telephone-event/48000\r\n\
                     a=rtpmap:101 telephone-event/8000\r\na=sendonly\r\nm=video 4002 RTP/AVP 31\r\n";
        let expected = "m=audio 9 RTP/AVP 0 101\r\na=rtpmap:101 telephone-event/8000\r\na=recvonly\r\n\
                        m=video 0 RTP/AVP 31\r\n";
        assert_eq!(answered(offer).as_deref(), Ok(expected));
        assert_eq!(answered("m=audio 4000 RTP/AVP 18\r\n"), Err(488));
    }
}
