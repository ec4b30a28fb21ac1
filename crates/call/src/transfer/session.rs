//! SDP for transfers: the remaining party's session as a new leg is offered it, and the reverse (RFC 3264 §8, RFC 3725).

use bytes::Bytes;
use record::Side;
use sdp::{Codecs, Direction, Rewrite, Session};

use crate::base::profile::CallProfile;
use crate::media::Media;
use crate::media::security::SdpRole;
use crate::wire::reject;
use crate::wire::reject::LocalResponse;

/// A description without its hold, which concerned the leg that leaves.
pub(super) fn resumed(body: &Bytes) -> Bytes {
    let rewritten = Session::parse(body).ok().and_then(|session| {
        let directions = vec![Direction::SendRecv; session.media().len()];
        session
            .rewritten(&Rewrite {
                directions: &directions,
                ..Rewrite::default()
            })
            .ok()
    });
    rewritten.map_or_else(|| body.clone(), Bytes::from)
}

/// A description with the directions of another; `None` if it has them already.
pub(super) fn with_directions_of(body: &Bytes, other: &Bytes) -> Option<Bytes> {
    let directions_of = |session: &Session<'_>| {
        session
            .media()
            .iter()
            .map(sdp::Media::direction)
            .collect::<Vec<_>>()
    };
    let session = Session::parse(body).ok()?;
    let directions = directions_of(&Session::parse(other).ok()?);
    if directions.len() != session.media().len() || directions == directions_of(&session) {
        return None;
    }
    session
        .rewritten(&Rewrite {
            directions: &directions,
            ..Rewrite::default()
        })
        .ok()
        .map(Bytes::from)
}

/// The payload type of the first audio codec of `own` that `other` has too.
fn common_codec(own: &Session<'_>, other: &Session<'_>) -> Option<u8> {
    let is_common = |name| {
        other
            .audio()
            .is_some_and(|audio| audio.codecs().any(|codec| codec.is(name)))
    };
    own.audio()?
        .codecs()
        .find(|codec| codec.is_primary() && is_common(codec.name))
        .map(|codec| codec.payload)
}

/// A description whose audio has one codec, and its telephone events and comfort noise.
fn narrowed(session: &Session<'_>, payload: u8) -> Option<Bytes> {
    let is_kept = |media: &sdp::Media<'_>, codec: &sdp::Codec<'_>| {
        media.kind() != sdp::MediaKind::Audio || codec.payload == payload || !codec.is_primary()
    };
    let kept = session
        .media()
        .iter()
        .flat_map(|media| media.codecs().filter(move |codec| is_kept(media, codec)));
    let payloads: Vec<u8> = kept.map(|codec| codec.payload).collect();
    session
        .rewritten(&Rewrite {
            codecs: Codecs::Only(&payloads),
            ..Rewrite::default()
        })
        .ok()
        .map(Bytes::from)
}

/// The answer to a new leg's offer, from the remaining party's description and whether its leg has SRTP.
pub(super) fn answer(
    media: &mut Media,
    profile: &CallProfile,
    side: Side,
    offer: &Bytes,
    (remaining, is_secured): (&Bytes, bool),
) -> Result<Bytes, LocalResponse> {
    let offered =
        Session::parse(offer).map_err(|error| reject::malformed(format!("SDP: {error}")))?;
    let remaining = resumed(remaining);
    let decodable = match Session::parse(&remaining) {
        Ok(far) => media.narrowed(profile, side, &far, SdpRole::Answer(offer))?,
        Err(_) => None,
    };
    let remaining = decodable.unwrap_or(remaining);
    let far = Session::parse(&remaining)
        .ok()
        .and_then(|far| narrowed(&far, common_codec(&far, &offered)?));
    // The relay may be able to transcode.
    let far = far.or_else(|| media.is_anchored().then(|| remaining.clone()));
    let far = far.ok_or_else(|| reject::no_common_codec(&offered))?;
    if media.is_anchored() {
        return media.own_answer(profile, side, offer, &far);
    }
    let has = |test: fn(&sdp::Media<'_>) -> bool| offered.media().iter().any(test);
    let fits = if is_secured {
        has(|stream| stream.has_keys())
    } else {
        !has(|stream| stream.is_sdes())
    };
    if !fits {
        return Err(reject::media(
            "transfer: with direct media, both parties or neither must use SRTP",
        ));
    }
    let fitted = Session::parse(&far)
        .ok()
        .and_then(|far| sdp::fitted(&offered, &far).ok()?);
    media.describe(
        profile,
        side,
        &fitted.map_or(far, Bytes::from),
        SdpRole::Answer(offer),
    )
}

/// The other side's description as an offer to `side`, if its peer has another codec, direction or, with direct media, address.
pub(super) fn offer_for(media: &Media, side: Side, in_any_case: bool) -> Option<Bytes> {
    let bodies = [
        media.ours(side),
        media.theirs(side),
        media.ours(side.other()),
        media.theirs(side.other()),
    ];
    let [ours, theirs, far_ours, far_theirs] =
        bodies.each_ref().map(|body| Session::parse(body).ok());
    let ours = ours?;
    let theirs = theirs?;
    let far_ours = far_ours?;
    let far_theirs = far_theirs?;
    let codec = common_codec(&far_theirs, &far_ours);
    let shape = |session: &Session<'_>| {
        let active = session.media().iter().filter(|stream| stream.is_active());
        active
            .map(|stream| {
                (
                    stream.kind(),
                    stream.direction(),
                    if media.is_anchored() {
                        None
                    } else {
                        stream.endpoint().map(|endpoint| endpoint.rtp)
                    },
                )
            })
            .collect::<Vec<_>>()
    };
    if !in_any_case && codec == common_codec(&theirs, &ours) && shape(&ours) == shape(&far_theirs) {
        return None;
    }
    codec
        .and_then(|codec| narrowed(&far_theirs, codec))
        .or_else(|| Some(media.theirs(side.other())))
}

/// With direct media, whether the peer of a side sends its audio to another address than the other side has now.
pub(super) fn has_stale_address(media: &Media, side: Side) -> bool {
    let address = |body: &Bytes| {
        let session = Session::parse(body).ok()?;
        Some(session.audio()?.endpoint()?.rtp)
    };
    address(&media.ours(side)) != address(&media.theirs(side.other()))
}
