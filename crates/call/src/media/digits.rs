//! The DTMF mode of each leg, set by its party's `media.dtmf`: events (RFC 4733), in-band tones or INFO. If the legs
//! differ, the relay converts, and each peer gets SDP that matches its mode. The conversion is derived from the current
//! SDP, so it is the same after a takeover.

use std::mem::discriminant;

use env::{Digits, DigitsAs, EventFormat, Law};
use record::Side;
use sdp::{Codec, Media, MediaKind, Session};
use sip::{Message, Method};
use smallvec::SmallVec;
use trunk::settings::{Dtmf, Settings};

use crate::base::identity::Identity;
use crate::media::playback::law_of;
use crate::media::security::Said;
use crate::media::transcoding::events_for;

/// Whether digits may go to a party as events.
pub(crate) fn takes_events(settings: Option<&Settings>) -> bool {
    settings.is_none_or(|settings| settings.media.dtmf == Dtmf::Rfc4733)
}

/// The DTMF mode of a side's leg; `None` if it has none. An internal leg always carries events, so each of two joined
/// calls converts for its own party.
pub(crate) fn mode(identity: &Identity, side: Side) -> Option<Dtmf> {
    if identity.is_internal(side) {
        Some(Dtmf::Rfc4733)
    } else {
        Some(identity.settings(side)?.media.dtmf)
    }
}

fn takes_info(settings: Option<&Settings>) -> bool {
    settings.is_some_and(|settings| settings.media.dtmf == Dtmf::Info)
}

/// The treatment of telephone-event in the SDP sent to one side.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Events {
    /// Keep it as in the original SDP.
    AsTheyAre,
    /// Remove it.
    Unsaid,
    /// Add it in this format, although the original SDP has none.
    Under(EventFormat),
}

impl Events {
    /// Chooses the treatment for SDP sent to `to` when media goes through our relay. `told`: the event payload type in
    /// our current SDP to that side.
    pub fn of(
        identity: &Identity,
        to: Side,
        theirs: &Session<'_>,
        said: Said<'_>,
        told: impl Fn(u32) -> Option<EventFormat>,
    ) -> Events {
        let (own, far) = (mode(identity, to), mode(identity, to.other()));
        let known = theirs.audio().and_then(Media::events);
        let wanted = own.is_none_or(|mode| mode == Dtmf::Rfc4733);
        // INFO works with any codec. Tones in G.722 and Opus need transcoding, which only `inband` asks for.
        let has_tones =
            |name: &str| far == Some(Dtmf::Inband) && env::AudioCodec::from_name(name).is_some();
        let is_convertible = |codec: Codec<'_>| {
            law_of(codec.name).is_some() || far == Some(Dtmf::Info) || has_tones(codec.name)
        };
        let has_both = || own.is_some() && far.is_some();
        match (said, known) {
            (Said::Offer, Some(_)) if wanted => Events::AsTheyAre,
            (Said::Answer(offer), Some(_)) if wanted && has_events(offer) => Events::AsTheyAre,
            (_, Some(_)) => Events::Unsaid,
            (_, None) if !wanted || !has_both() => Events::AsTheyAre,
            (Said::Offer, None) => {
                let speech = theirs.media().iter().filter(|media| is_speech(media));
                let codecs = speech.flat_map(Media::codecs).filter(Codec::is_primary);
                // RFC 4733 §2.1: events have the clock rate of the audio. Of several rates, every peer takes 8 kHz.
                let added = codecs
                    .filter(|it| is_convertible(*it))
                    .min_by_key(|it| it.clock_rate != 8_000)
                    .and_then(|Codec { clock_rate, .. }| {
                        let known = told(clock_rate).filter(|it| it.clock_rate == clock_rate);
                        let usual = (clock_rate != 8_000).then_some(WIDEBAND_PAYLOAD);
                        let payload = free(theirs, known.map(|it| it.payload).or(usual))?;
                        Some(EventFormat {
                            payload,
                            clock_rate,
                        })
                    });
                added.map_or(Events::AsTheyAre, Events::Under)
            }
            (Said::Answer(offer), None) => {
                let in_use = theirs
                    .audio()
                    .and_then(Media::codec)
                    .filter(|codec| is_convertible(*codec));
                let offered = |codec: Codec<'_>| {
                    events_for(Session::parse(offer).ok()?.audio()?, codec.clock_rate)
                };
                let added = in_use.filter(|_| has_events(offer)).and_then(offered);
                let is_free = |it: &EventFormat| free(theirs, Some(it.payload)) == Some(it.payload);
                added
                    .filter(is_free)
                    .map_or(Events::AsTheyAre, Events::Under)
            }
        }
    }

    /// The payload type and clock rate that are added.
    pub fn added(self) -> Option<(u8, u32)> {
        match self {
            Events::Under(it) => Some((it.payload, it.clock_rate)),
            Events::AsTheyAre | Events::Unsaid => None,
        }
    }

    /// Whether `ours`, built from the same original SDP `theirs`, already has this treatment.
    pub fn are_in(self, theirs: &[u8], ours: &[u8]) -> bool {
        let expected = match self {
            Events::AsTheyAre => has_events(theirs),
            Events::Unsaid => false,
            Events::Under(_) => true,
        };
        has_events(ours) == expected
    }
}

fn is_speech(media: &Media<'_>) -> bool {
    media.is_active() && media.kind() == MediaKind::Audio && media.transport().is_rtp()
}

/// The audio payload types of an SDP, except telephone-event.
pub(crate) fn without_events(session: &Session<'_>) -> SmallVec<[u8; 16]> {
    let codecs = session
        .media()
        .iter()
        .filter(|it| it.kind() == MediaKind::Audio)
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
            .any(|media| media.payloads().any(|it| it == *payload))
    };
    known
        .into_iter()
        .chain([101])
        .chain(96..=127)
        .find(|payload| !is_used(payload))
}

/// Whether an SDP has telephone-event. A text search, to avoid parsing.
fn has_events(body: &[u8]) -> bool {
    const NAME: &[u8] = b"telephone-event";
    body.split(|octet| *octet == b' ').any(|word| {
        word.get(..NAME.len())
            .is_some_and(|it| it.eq_ignore_ascii_case(NAME))
    })
}

/// Whether this stream can carry DTMF to its peer, as events or as tones from the relay.
pub(crate) fn has_digits(media: &Media<'_>) -> bool {
    media.events().is_some()
        || media
            .codec()
            .is_some_and(|codec| law_of(codec.name).is_some())
}

/// The DTMF conversion between two peers, given the stream in each peer's last SDP; `None` if none is needed. `told`:
/// the event payload type in our last SDP to a side, if there is one.
pub(crate) fn conversion(
    identity: &Identity,
    (caller, callee): (Option<&Media<'_>>, Option<&Media<'_>>),
    told: impl Fn(Side, u32) -> Option<Option<EventFormat>>,
) -> Option<Digits> {
    let (caller, callee) = (
        caller.filter(|it| is_speech(it))?,
        callee.filter(|it| is_speech(it))?,
    );
    let way = |side: Side, media: &Media<'_>| {
        let settings = identity.settings(side);
        match media.events().filter(|_| takes_events(settings)) {
            Some(said) => Way::Events {
                heard: said,
                said,
                clock_rate: 8_000,
            },
            None if takes_info(settings) => Way::Info,
            None => Way::Tones,
        }
    };
    // The modes usually match, and then our own SDP need not be parsed.
    let differ = |ways: &(Way, Way)| discriminant(&ways.0) != discriminant(&ways.1);
    let ways = Some((way(Side::Ingress, caller), way(Side::Egress, callee))).filter(differ)?;
    let in_use = callee
        .codecs()
        .find(|it| it.is_primary() && caller.codecs().any(|known| known.is(it.name)));
    let audio_rate = in_use.map_or(8_000, |it| it.clock_rate);
    let as_told = |side: Side, media: &Media<'_>, way: Way| {
        let (Way::Events { .. }, Some(own)) = (way, events_for(media, audio_rate)) else {
            return way;
        };
        match told(side, own.clock_rate).unwrap_or(Some(own)) {
            Some(EventFormat {
                payload: heard,
                clock_rate,
            }) => Way::Events {
                heard,
                said: events_for(media, clock_rate).unwrap_or(own).payload,
                clock_rate,
            },
            None => Way::Tones,
        }
    };
    let ways = Some((
        as_told(Side::Ingress, caller, ways.0),
        as_told(Side::Egress, callee, ways.1),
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
    let digits = |side: Side, way: Way| {
        Some(match way {
            Way::Events {
                heard,
                said,
                clock_rate,
            } => DigitsAs::Events {
                heard,
                said,
                clock_rate,
            },
            Way::Info => DigitsAs::Info,
            Way::Tones => {
                let relaxed = identity
                    .settings(side)
                    .is_some_and(|settings| settings.media.dtmf_relaxed);
                DigitsAs::Tones { law: law?, relaxed }
            }
        })
    };
    Some(Digits {
        ingress: digits(Side::Ingress, ways.0)?,
        egress: digits(Side::Egress, ways.1)?,
    })
}

/// A bitmask of the payload types on which the relay receives the events that it converts.
pub(crate) fn events_heard(digits: Option<Digits>) -> u128 {
    let sides = digits
        .map(|digits| [digits.ingress, digits.egress])
        .into_iter()
        .flatten();
    sides.fold(0, |all, side| match side {
        DigitsAs::Events { heard, .. } => all | 1u128.checked_shl(heard.into()).unwrap_or_default(),
        DigitsAs::Tones { .. } | DigitsAs::Info => all,
    })
}

/// The DTMF mode of a leg.
#[derive(Clone, Copy)]
enum Way {
    /// As events: sent by the peer under the one payload type, and wanted under the other.
    Events {
        heard: u8,
        said: u8,
        clock_rate: u32,
    },
    Tones,
    Info,
}

/// The digit and its duration in milliseconds from a side's INFO, if the far side uses another DTMF mode.
pub(crate) fn to_convert(
    identity: &Identity,
    side: Side,
    request: &Message<'_>,
) -> Option<(char, u16)> {
    match (mode(identity, side), mode(identity, side.other())) {
        (Some(Dtmf::Info), Some(Dtmf::Rfc4733 | Dtmf::Inband)) => digit_in(request),
        _ => None,
    }
}

/// The digit in an INFO, as telephones write it, and for how many milliseconds it was pressed: `Signal=5` and `Duration=160`, or
/// the digit alone.
pub(crate) fn digit_in(request: &Message<'_>) -> Option<(char, u16)> {
    request.method().filter(|method| *method == Method::Info)?;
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
    fn a_digit_is_read_as_telephones_write_it() {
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
