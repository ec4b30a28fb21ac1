//! Audio that the relay itself sends to a peer: prompts and the ringing tone.

use crate::media::transcoding::audio_of;
use env::AudioCodec;
use env::{Law, Playback, Sound};
use record::Side;
use sdp::Session;

use crate::base::profile::CallProfile;
use crate::media::Media;

/// The playback of a sound to a side, with the index of its stream. There is none unless the relay has its codec. `source` selects
/// the SSRC, which also differs at each owner of the call.
pub(crate) fn to(
    profile: &CallProfile,
    media: &Media,
    side: Side,
    (number, sound): (u32, Sound),
    source: &[u8],
) -> Option<(u8, Playback)> {
    let crate::media::Described { ours, theirs, .. } = media.described(side)?;
    let ours = Session::parse(ours).ok()?;
    let theirs = Session::parse(theirs).ok()?;
    let stream = ours
        .media()
        .iter()
        .position(|media| media.is_active() && media.kind() == sdp::MediaKind::Audio)?;
    let ours = ours.audio()?;
    let theirs = theirs.audio()?;
    let is_theirs = |name: &str| theirs.codecs().any(|codec| codec.is(name));
    let id = profile.id().0.to_be_bytes();
    let epoch = profile.context().epoch.0.to_be_bytes();
    let codec = ours
        .codecs()
        .filter(|codec| is_theirs(codec.name))
        .find_map(|codec| AudioCodec::from_name(codec.name))?;
    let playback = Playback {
        number,
        to: side.into(),
        law: codec.law().unwrap_or(Law::Mu),
        events: ours
            .codecs()
            .find(sdp::Codec::is_telephone_event)
            .map(|codec| codec.payload),
        relaxed: profile
            .settings(side)
            .is_some_and(|settings| settings.media.dtmf_relaxed),
        ssrc: profile
            .context()
            .secret
            .digest(&[b"speech", &id, &epoch, source]) as u32,
        sound,
    };
    Some((u8::try_from(stream).ok()?, playback))
}

/// Whether the relay has the codec of a side's leg.
pub(crate) fn is_possible(media: &Media, side: Side) -> bool {
    codec(media, side).is_some()
}

/// The codec in which a side is sent our audio.
pub(crate) fn codec(media: &Media, side: Side) -> Option<AudioCodec> {
    let leg = media.described(side)?;
    let ours = Session::parse(&leg.ours).ok()?;
    let theirs = Session::parse(&leg.theirs).ok()?;
    let ours = audio_of(&ours)?.1;
    let theirs = audio_of(&theirs)?.1;
    let shared = theirs
        .codecs()
        .find(|codec| codec.is_primary() && ours.codecs().any(|known| known.is(codec.name)))?;
    AudioCodec::from_name(shared.name)
}

/// The index of the caller's audio stream.
pub(crate) fn stream(media: &Media) -> Option<u8> {
    let ours = Session::parse(&media.described(Side::Ingress)?.ours).ok()?;
    let (index, _) = audio_of(&ours)?;
    u8::try_from(index).ok()
}

/// The law of a G.711 codec.
pub(crate) fn law_of(name: &str) -> Option<Law> {
    let is = |other: &str| name.eq_ignore_ascii_case(other);
    if is("PCMA") {
        Some(Law::A)
    } else {
        is("PCMU").then_some(Law::Mu)
    }
}
