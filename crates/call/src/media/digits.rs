//! The DTMF mode of each leg, set by its party's `media.dtmf`: events (RFC 4733), in-band tones or INFO. If the legs
//! differ, the relay converts, and each peer gets SDP that matches its mode. The conversion is derived from the current
//! SDP, so it is the same after a takeover.

use std::mem::discriminant;

use env::{Digits, DigitsAs, EventFormat, Law};
use record::Side;
use sdp::{Codec, Media, MediaKind, Session, mentions_events};
use sip::{Message, Method};
use smallvec::SmallVec;
use trunk::settings::{Dtmf, Settings};

use crate::base::profile::CallProfile;
use crate::media::playback::law_of;
use crate::media::security::SdpRole;
use crate::media::transcoding::events_for;

/// Whether digits may go to a party as events.
pub(crate) fn takes_events(settings: Option<&Settings>) -> bool {
    settings.is_none_or(|settings| settings.media.dtmf == Dtmf::Rfc4733)
}

/// The DTMF mode of a side's leg; `None` if it has none. An internal leg always carries events, so each of two joined
/// calls converts for its own party.
pub(crate) fn mode(profile: &CallProfile, side: Side) -> Option<Dtmf> {
    if profile.is_internal(side) {
        Some(Dtmf::Rfc4733)
    } else {
        Some(profile.settings(side)?.media.dtmf)
    }
}

fn takes_info(settings: Option<&Settings>) -> bool {
    settings.is_some_and(|settings| settings.media.dtmf == Dtmf::Info)
}

/// The treatment of telephone-event in the SDP sent to one side.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Events {
    /// Keep it as in the original SDP.
    Keep,
    /// Remove it.
    Remove,
    /// Add it in this format, although the original SDP has none.
    Add(EventFormat),
}

impl Events {
    /// Chooses the treatment for SDP sent to `to` when media goes through our relay. `our_events`: the event payload type in
    /// our current SDP to that side.
    pub fn of(
        profile: &CallProfile,
        to: Side,
        theirs: &Session<'_>,
        role: SdpRole<'_>,
        our_events: impl Fn(u32) -> Option<EventFormat>,
    ) -> Events {
        let own = mode(profile, to);
        let far = mode(profile, to.other());
        let known = theirs.audio().and_then(Media::events);
        let wanted = own.is_none_or(|mode| mode == Dtmf::Rfc4733);
        // INFO works with any codec. Tones in G.722 and Opus need transcoding, which only `inband` asks for.
        let has_tones =
            |name: &str| far == Some(Dtmf::Inband) && env::AudioCodec::from_name(name).is_some();
        let is_convertible = |codec: Codec<'_>| {
            law_of(codec.name).is_some() || far == Some(Dtmf::Info) || has_tones(codec.name)
        };
        let has_both = || own.is_some() && far.is_some();
        match (role, known) {
            (SdpRole::Offer, Some(_)) if wanted => Events::Keep,
            (SdpRole::Answer(offer), Some(_)) if wanted && mentions_events(offer) => Events::Keep,
            (_, Some(_)) => Events::Remove,
            (_, None) if !wanted || !has_both() => Events::Keep,
            (SdpRole::Offer, None) => {
                let audio = theirs.media().iter().filter(|media| is_audio(media));
                let codecs = audio.flat_map(Media::codecs).filter(Codec::is_primary);
                // RFC 4733 §2.1: events have the clock rate of the audio. Of several rates, every peer takes 8 kHz.
                let added = codecs
                    .filter(|codec| is_convertible(*codec))
                    .min_by_key(|codec| codec.clock_rate != 8_000)
                    .and_then(|Codec { clock_rate, .. }| {
                        let known =
                            our_events(clock_rate).filter(|format| format.clock_rate == clock_rate);
                        let usual = (clock_rate != 8_000).then_some(WIDEBAND_PAYLOAD);
                        let payload = free(theirs, known.map(|format| format.payload).or(usual))?;
                        Some(EventFormat {
                            payload,
                            clock_rate,
                        })
                    });
                added.map_or(Events::Keep, Events::Add)
            }
            (SdpRole::Answer(offer), None) => {
                let in_use = theirs
                    .audio()
                    .and_then(Media::codec)
                    .filter(|codec| is_convertible(*codec));
                let offered = |codec: Codec<'_>| {
                    events_for(Session::parse(offer).ok()?.audio()?, codec.clock_rate)
                };
                let added = if in_use.is_some() && mentions_events(offer) {
                    in_use.and_then(offered)
                } else {
                    None
                };
                let is_free = |format: &EventFormat| {
                    free(theirs, Some(format.payload)) == Some(format.payload)
                };
                added.filter(is_free).map_or(Events::Keep, Events::Add)
            }
        }
    }

    /// The payload type and clock rate that are added.
    pub fn added(self) -> Option<(u8, u32)> {
        match self {
            Events::Add(format) => Some((format.payload, format.clock_rate)),
            Events::Keep | Events::Remove => None,
        }
    }

    /// Whether `ours`, built from the same original SDP `theirs`, already has this treatment.
    pub fn are_in(self, theirs: &[u8], ours: &[u8]) -> bool {
        let expected = match self {
            Events::Keep => mentions_events(theirs),
            Events::Remove => false,
            Events::Add(_) => true,
        };
        mentions_events(ours) == expected
    }
}

fn is_audio(media: &Media<'_>) -> bool {
    media.is_active() && media.kind() == MediaKind::Audio && media.transport().is_rtp()
}

/// The audio payload types of an SDP, except telephone-event.
pub(crate) fn without_events(session: &Session<'_>) -> SmallVec<[u8; 16]> {
    let codecs = session
        .media()
        .iter()
        .filter(|media| media.kind() == MediaKind::Audio)
        .flat_map(Media::codecs);
    codecs
        .filter(|codec| !codec.is_telephone_event())
        .map(|codec| codec.payload)
        .collect()
}

/// A payload type that no audio stream uses: `known` if it is free (RFC 3264 §8.3.2), else the customary one.
fn free(session: &Session<'_>, known: Option<u8>) -> Option<u8> {
    let is_used = |payload: &u8| {
        session
            .media()
            .iter()
            .any(|media| media.payloads().any(|used| used == *payload))
    };
    known
        .into_iter()
        .chain([101])
        .chain(96..=127)
        .find(|payload| !is_used(payload))
}

/// Whether this stream can carry DTMF to its peer, as events or as tones from the relay.
pub(crate) fn has_digits(media: &Media<'_>) -> bool {
    media.events().is_some()
        || media
            .codec()
            .is_some_and(|codec| law_of(codec.name).is_some())
}

/// The DTMF conversion between two peers, given the stream in each peer's last SDP; `None` if none is needed. `our_events`:
/// the event payload type in our last SDP to a side, if there is one.
pub(crate) fn conversion(
    profile: &CallProfile,
    (caller, callee): (Option<&Media<'_>>, Option<&Media<'_>>),
    our_events: impl Fn(Side, u32) -> Option<Option<EventFormat>>,
) -> Option<Digits> {
    let caller = caller.filter(|media| is_audio(media))?;
    let callee = callee.filter(|media| is_audio(media))?;
    let leg_mode = |side: Side, media: &Media<'_>| {
        let settings = profile.settings(side);
        match media.events() {
            Some(payload) if takes_events(settings) => LegMode::Events {
                inbound: payload,
                outbound: payload,
                clock_rate: 8_000,
            },
            _ if takes_info(settings) => LegMode::Info,
            _ => LegMode::Tones,
        }
    };
    // The modes usually match, and then our own SDP need not be parsed.
    let differ = |modes: &(LegMode, LegMode)| discriminant(&modes.0) != discriminant(&modes.1);
    let modes = Some((
        leg_mode(Side::Ingress, caller),
        leg_mode(Side::Egress, callee),
    ))
    .filter(differ)?;
    let in_use = callee
        .codecs()
        .find(|codec| codec.is_primary() && caller.codecs().any(|known| known.is(codec.name)));
    let audio_rate = in_use.map_or(8_000, |codec| codec.clock_rate);
    let negotiated = |side: Side, media: &Media<'_>, leg_mode: LegMode| {
        let (LegMode::Events { .. }, Some(own)) = (leg_mode, events_for(media, audio_rate)) else {
            return leg_mode;
        };
        match our_events(side, own.clock_rate).unwrap_or(Some(own)) {
            Some(EventFormat {
                payload: inbound,
                clock_rate,
            }) => LegMode::Events {
                inbound,
                outbound: events_for(media, clock_rate).unwrap_or(own).payload,
                clock_rate,
            },
            None => LegMode::Tones,
        }
    };
    let modes = Some((
        negotiated(Side::Ingress, caller, modes.0),
        negotiated(Side::Egress, callee, modes.1),
    ))
    .filter(differ)?;
    // The codec in use is one that both have.
    let law = callee
        .codecs()
        .filter_map(|codec| law_of(codec.name))
        .find(|law: &Law| {
            caller
                .codecs()
                .any(|codec| law_of(codec.name) == Some(*law))
        });
    let digits = |side: Side, leg_mode: LegMode| {
        Some(match leg_mode {
            LegMode::Events {
                inbound,
                outbound,
                clock_rate,
            } => DigitsAs::Events {
                inbound,
                outbound,
                clock_rate,
            },
            LegMode::Info => DigitsAs::Info,
            LegMode::Tones => {
                let relaxed = profile
                    .settings(side)
                    .is_some_and(|settings| settings.media.dtmf_relaxed);
                DigitsAs::Tones { law: law?, relaxed }
            }
        })
    };
    Some(Digits {
        ingress: digits(Side::Ingress, modes.0)?,
        egress: digits(Side::Egress, modes.1)?,
    })
}

/// A bitmask of the payload types on which the relay receives the events that it converts.
pub(crate) fn received_event_payloads(digits: Option<Digits>) -> u128 {
    let sides = digits
        .map(|digits| [digits.ingress, digits.egress])
        .into_iter()
        .flatten();
    sides.fold(0, |all, side| match side {
        DigitsAs::Events { inbound, .. } => {
            all | 1u128.checked_shl(inbound.into()).unwrap_or_default()
        }
        DigitsAs::Tones { .. } | DigitsAs::Info => all,
    })
}

/// The DTMF mode of a leg.
#[derive(Clone, Copy)]
enum LegMode {
    /// As events: sent by the peer under the one payload type, and wanted under the other.
    Events {
        inbound: u8,
        outbound: u8,
        clock_rate: u32,
    },
    Tones,
    Info,
}

/// The digit and its duration in milliseconds from a side's INFO, if the far side uses another DTMF mode.
pub(crate) fn to_convert(
    profile: &CallProfile,
    side: Side,
    request: &Message<'_>,
) -> Option<(char, u16)> {
    match (mode(profile, side), mode(profile, side.other())) {
        (Some(Dtmf::Info), Some(Dtmf::Rfc4733 | Dtmf::Inband)) => digit_in(request),
        _ => None,
    }
}

/// The digit in an INFO, as telephones write it, and for how many milliseconds it was pressed: `Signal=5` and `Duration=160`, or
/// the digit alone.
pub(crate) fn digit_in(request: &Message<'_>) -> Option<(char, u16)> {
    if request.method() != Some(Method::Info) {
        return None;
    }
    let body = std::str::from_utf8(request.body()).ok()?;
    let value = |name: &str| {
        body.lines().find_map(|line| {
            let (key, value) = line.split_once('=')?;
            key.trim().eq_ignore_ascii_case(name).then(|| value.trim())
        })
    };
    let signal = value("signal").unwrap_or(body.trim());
    let digit = match signal.parse::<u8>() {
        // Some write the event's number.
        Ok(event @ 10..=15) => char::from(*b"*#ABCD".get(usize::from(event) - 10)?),
        _ => signal.parse::<char>().ok()?.to_ascii_uppercase(),
    };
    let ms = value("duration")
        .and_then(|value| value.parse::<u16>().ok())
        .unwrap_or(PRESSED_MS);
    (digit.is_ascii_digit() || "*#ABCD".contains(digit))
        .then(|| (digit, ms.clamp(PRESSED_MIN, PRESSED_MAX)))
}

/// The body of an INFO with a digit.
pub(crate) fn written(digit: char, ms: u16) -> String {
    format!("Signal={digit}\r\nDuration={ms}\r\n")
}

/// The Content-Type of that body.
pub(crate) const RELAYED: &[u8] = b"application/dtmf-relay";

/// The customary payload type of events at another rate than 8 kHz.
const WIDEBAND_PAYLOAD: u8 = 110;
/// The duration of a digit whose INFO gives none.
const PRESSED_MS: u16 = 160;
/// Bounds of a digit's duration: the shortest detectable tone (ITU-T Q.24), and longer than any deliberate press.
const PRESSED_MIN: u16 = 50;
const PRESSED_MAX: u16 = 5_000;

#[cfg(test)]
mod tests {
    use sip::{Framing, OwnedMessage};

    use super::*;

    fn read(body: &str) -> Option<(char, u16)> {
        let head = "INFO sip:a@192.0.2.1 SIP/2.0\r\nVia: SIP/2.0/UDP 192.0.2.1;branch=z9hG4bK1\r\nFrom: <sip:a@h>;tag=1\r\n\
                    To: <sip:b@h>;tag=2\r\nCall-ID: c\r\nCSeq: 2 INFO\r\n";
        let text = format!("{head}Content-Length: {}\r\n\r\n{body}", body.len());
        let message = OwnedMessage::parse(text.into_bytes().into(), Framing::Datagram).unwrap();
        digit_in(&message.view())
    }

    #[test]
    fn dtmf_info_bodies_are_parsed() {
        for (body, digit) in [
            ("Signal=5\r\nDuration=250\r\n", Some(('5', 250))),
            ("signal = a\nduration = 100\n", Some(('A', 100))),
            ("Signal=11\r\n", Some(('#', 160))),
            ("*", Some(('*', 160))),
            ("7\r\n", Some(('7', 160))),
            ("Signal=5\r\nDuration=0\r\n", Some(('5', 50))),
            ("Signal=16\r\n", None),
            ("Signal=!\r\n", None),
            ("55", None),
            ("", None),
        ] {
            assert_eq!(read(body), digit, "{body:?}");
        }
        assert_eq!(read(&written('#', 120)), Some(('#', 120)));
    }
}
