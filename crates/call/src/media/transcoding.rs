//! Transcoding: the codecs that each peer is offered and answered where they share none, and the formats for the relay.
//!
//! The far side's SDP is first *translated*: its audio stream gets the codecs that the recipient is to see. It is then rewritten
//! like any other. Whether a stream is transcoded follows from the current SDP, so it is the same after a takeover.

use bytes::Bytes;
use env::{Audio, AudioCodec, AudioFormat, DigitMethod, EventFormat, OpusParameters};
use record::Side;
use sdp::{Codec, MediaKind, Session};
use trunk::settings::{Dtmf, Settings, Srtp, Transcode};

use crate::base::profile::CallProfile;
use crate::base::sides::Sides;
use crate::media::Media;
use crate::media::digits::takes_events;
use crate::media::security::SdpRole;

impl Media {
    /// Whether the call may be transcoded at all. No setting forbids it in an emergency call (I-27).
    pub(super) fn may_transcode(&self, profile: &CallProfile) -> bool {
        let forbids = |side| {
            profile
                .settings(side)
                .is_some_and(|settings| settings.media.transcode == Transcode::Never)
        };
        self.is_anchored()
            && (profile.is_emergency() || !Side::BOTH.into_iter().any(forbids))
            && profile.context().features().has_numbered_fields
    }

    /// The far side's SDP with the audio codecs that `to` is to see; `None` if it needs no others.
    pub(super) fn translated(
        &self,
        profile: &CallProfile,
        to: Side,
        theirs: &Session<'_>,
        role: SdpRole<'_>,
    ) -> Option<Bytes> {
        let (index, audio) = audio_of(theirs)?;
        let own = profile.settings(to);
        let far = profile.settings(to.other());
        let far_filter = profile.codec_filter(to.other());
        let is_usable = |codec: &Codec<'_>| {
            is_listed(far_filter, codec.name) && AudioCodec::from_name(codec.name).is_some()
        };
        let codecs = match role {
            SdpRole::Offer => self.offered(profile, to, audio)?,
            SdpRole::Answer(offer) => {
                let is_strict = self.is_recoding || wants_all([own, far]);
                answered(own, profile.codec_filter(to), audio, offer, is_strict)?
            }
        };
        (audio.codecs().any(|codec| is_usable(&codec)) && self.may_transcode(profile))
            .then(|| theirs.with_codecs(index, &codecs).into())
    }

    /// The codecs of an offer to `to`, if they are not simply those of the far side that both allow.
    fn offered(
        &self,
        profile: &CallProfile,
        to: Side,
        audio: &sdp::Media<'_>,
    ) -> Option<Vec<Codec<'static>>> {
        let own = profile.settings(to);
        let far = profile.settings(to.other());
        let own_filter = self.recipient_filter(profile, to);
        let far_filter = profile.codec_filter(to.other());
        let is_shared = |codec: &Codec<'_>| {
            codec.is_primary()
                && is_listed(own_filter, codec.name)
                && is_listed(far_filter, codec.name)
        };
        let is_first = self.offers().is_some();
        let is_retry = is_first && self.is_retry(profile);
        let adds = is_first && wants_all([own, far]);
        let keeps = self.is_recoding && !is_first;
        if !is_retry && !adds && !keeps && audio.codecs().any(|codec| is_shared(&codec)) {
            return None;
        }
        let is_offered = |codec: AudioCodec| {
            audio
                .codecs()
                .any(|offered| is_shared(&offered) && offered.is(codec.name()))
        };
        let listed = own?
            .media
            .codecs
            .iter()
            .filter_map(|name| AudioCodec::from_name(name));
        let mut wanted: Vec<AudioCodec> = if own?.media.codecs.is_empty() {
            AudioCodec::ALL.to_vec()
        } else {
            listed.collect()
        };
        let before = self.described(to).and_then(|described| {
            Session::parse(&described.theirs)
                .ok()
                .zip(Session::parse(&described.ours).ok())
        });
        let before = before
            .as_ref()
            .and_then(|(theirs, ours)| Some((audio_of(theirs)?.1, audio_of(ours)?.1)));
        // A peer keeps the codec that it has, with its payload type (RFC 3264 §8.3.2).
        if keeps && let Some((theirs, ours)) = before {
            let used = in_use(theirs, Some(ours), own)?;
            return Some(with_events(
                vec![named(AudioCodec::from_name(used.name)?, used.payload)],
                own,
                &[ours, audio],
            ));
        }
        wanted.retain(|codec| !is_retry || !is_offered(*codec));
        wanted.sort_by_key(|codec| !is_offered(*codec));
        if adds
            && wanted.first().is_some_and(|codec| is_offered(*codec))
            && !self.has_capacity(profile)
        {
            return None;
        }
        let mut codecs: Vec<Codec<'static>> = Vec::new();
        for codec in wanted {
            let known = audio
                .codecs()
                .find(|offered| offered.is(codec.name()))
                .map(|offered| offered.payload);
            let payload = known
                .or(static_payload(codec))
                .or_else(|| free_payload(&codecs, &[audio], 111))?;
            codecs.push(named(codec, payload));
        }
        (!codecs.is_empty()).then(|| with_events(codecs, own, &[audio]))
    }

    /// Whether the current target has refused all of the caller's own codecs.
    fn is_retry(&self, profile: &CallProfile) -> bool {
        let refusals = self.codec_refusals(profile);
        refusals > 1 || (refusals == 1 && !self.withholds_codecs(profile))
    }

    /// The number of offers that the current target has refused for their codecs. A first refusal of SRTP is about that.
    pub(super) fn codec_refusals(&self, profile: &CallProfile) -> u8 {
        let offers_keys = self.can_secure(Side::Egress)
            && self.srtp_policy(profile, Side::Egress) == Srtp::Optional;
        self.refusals.saturating_sub(u8::from(offers_keys))
    }

    /// Whether a callee that has sent 488 gets another INVITE, with the codecs that it was not offered.
    pub fn retry_transcoded(&mut self, profile: &CallProfile) -> bool {
        if self.is_retry(profile) || self.is_recoding {
            return false;
        }
        let refusals = self.refusals;
        self.refusals += 1;
        let invited = self.invited();
        let offer = Session::parse(&invited)
            .ok()
            .and_then(|session| self.translated(profile, Side::Egress, &session, SdpRole::Offer));
        if offer.is_none() || wants_all(Side::BOTH.map(|side| profile.settings(side))) {
            self.refusals = refusals;
        }
        self.refusals != refusals
    }

    /// Whether the node has room for a call that needs G.722 or Opus. An emergency call, or a call that it has taken
    /// over, is never refused.
    fn has_capacity(&self, profile: &CallProfile) -> bool {
        self.resumed
            || self.is_costly
            || profile.is_emergency()
            || profile
                .context()
                .status
                .has_codec_capacity(profile.admitted_tenant())
    }

    /// Takes the call's part of that budget, if there is room.
    pub fn take_capacity(&mut self, profile: &CallProfile) -> bool {
        self.is_costly = self.has_capacity(profile);
        self.is_costly
    }

    /// Whether the attempt's offer has other codecs than the caller's.
    pub const fn is_recoding(&self) -> bool {
        self.is_recoding
    }

    /// Whether an offer to a callee may lead to work on G.722 or Opus.
    pub(super) fn may_be_costly(&self, profile: &CallProfile, offer: &[u8]) -> bool {
        let modes = Side::BOTH.map(|side| {
            profile
                .settings(side)
                .is_some_and(|settings| settings.media.dtmf == Dtmf::Inband)
        });
        let is_costly = |body: &[u8]| {
            let first = Session::parse(body).ok().and_then(|session| {
                audio_of(&session)?
                    .1
                    .codecs()
                    .find_map(|codec| AudioCodec::from_name(codec.name))
            });
            first.is_some_and(|codec| codec.law().is_none())
        };
        (self.is_recoding && is_costly(&self.invited()))
            || ((self.is_recoding || modes == [true, false] || modes == [false, true])
                && is_costly(offer))
    }

    /// From now on the relay is given the formats. Gives whether it was not before.
    pub const fn describe_audio(&mut self) -> bool {
        !std::mem::replace(&mut self.describes_audio, true)
    }

    /// The formats of the stream at `index`, if the relay needs them. `theirs` is that stream in each peer's last SDP.
    pub(super) fn audio(
        &self,
        profile: &CallProfile,
        index: usize,
        theirs: Sides<Option<&sdp::Media<'_>>>,
    ) -> Option<Box<Audio>> {
        let theirs = Sides::from_fn(|side| theirs.of(side).filter(|media| is_audio(media)));
        let settings = Sides::from_fn(|side| profile.settings(side));
        let filters = Sides::from_fn(|side| profile.codec_filter(side));
        let has_tones = |side| {
            settings
                .of(side)
                .is_some_and(|settings| settings.media.dtmf == Dtmf::Inband)
        };
        let mixes_digits = has_tones(Side::Ingress) != has_tones(Side::Egress);
        let is_plain = || {
            theirs
                .ingress
                .zip(theirs.egress)
                .is_none_or(|(a, b)| is_answer(a, b, filters) || is_answer(b, a, filters))
        };
        // A flow may have answered with fewer codecs than the peers share. After a takeover only our own SDP shows that.
        if !self.resumed
            && !self.describes_audio
            && !self.is_recoding
            && !mixes_digits
            && is_plain()
        {
            return None;
        }
        let sent = Sides::from_fn(|side| self.last_sent(side));
        let sent = Sides::from_fn(|side| sent.of(side).and_then(|body| Session::parse(body).ok()));
        let ours = Sides::from_fn(|side| {
            sent.of(side)
                .as_ref()?
                .media()
                .get(index)
                .filter(|media| is_audio(media))
        });
        let format = |side| {
            format(
                (*theirs.of(side))?,
                *ours.of(side),
                *settings.of(side),
                *filters.of(side),
            )
        };
        let ingress = format(Side::Ingress);
        let egress = format(Side::Egress);
        let is_foreign = |side: Side, codec: AudioCodec| {
            let known = ours.of(side).or(*theirs.of(side));
            !known.is_some_and(|media| media.codecs().any(|other| other.is(codec.name())))
                || (ours.of(side).is_none() && !is_listed(*filters.of(side), codec.name()))
        };
        let is_transcoded = match (&ingress, &egress) {
            (Some(a), Some(b)) => {
                let converts_tones =
                    mixes_digits && a.digits != b.digits && b.codec.law().is_none();
                let is_foreign = is_foreign(Side::Ingress, b.codec)
                    || (ours.ingress.is_some() && is_foreign(Side::Egress, a.codec));
                (is_foreign || converts_tones) && self.may_transcode(profile)
            }
            // The offer reserves its part of the budget.
            (Some(_), None) => self.is_costly && theirs.egress.is_none() && self.offers().is_some(),
            _ => false,
        };
        let seed = profile.secret().digest(&[
            b"audio",
            &profile.id().0.to_be_bytes(),
            &profile.context().epoch.0.to_be_bytes(),
        ]);
        let is_needed = is_transcoded
            || (self.describes_audio && (theirs.ingress.is_some() || theirs.egress.is_some()));
        is_needed.then(|| {
            Box::new(Audio {
                ingress,
                egress,
                is_transcoded,
                is_held: self.is_held_by_order,
                seed: seed as u32,
            })
        })
    }
}

/// The codecs of an answer to `offer`, if the far side's answer can't stand for it. `is_strict`: its first codec must be shared.
/// `filter` limits the codecs of `offer`.
fn answered(
    own: Option<&Settings>,
    filter: Option<&Settings>,
    answer: &sdp::Media<'_>,
    offer: &[u8],
    is_strict: bool,
) -> Option<Vec<Codec<'static>>> {
    // Most answers begin with a codec of the offer. That is seen without parsing it.
    let first = answer.codec()?;
    if is_listed(filter, first.name)
        && static_format(first).is_some_and(|text| lists_payload(offer, text))
    {
        return None;
    }
    let offer = Session::parse(offer).ok()?;
    let (_, offered) = audio_of(&offer)?;
    let is_shared = |codec: Codec<'_>| {
        is_listed(filter, codec.name) && offered.codecs().any(|known| known.is(codec.name))
    };
    if answer
        .codecs()
        .filter(Codec::is_primary)
        .take(if is_strict { 1 } else { usize::MAX })
        .any(is_shared)
    {
        return None;
    }
    let chosen = in_use(offered, None, filter)?;
    let events = if takes_events(own) {
        events_for(offered, chosen.clock_rate)
    } else {
        None
    };
    let codec = named(AudioCodec::from_name(chosen.name)?, chosen.payload);
    Some([codec].into_iter().chain(events.map(event)).collect())
}

/// The payload type of a G.711 or G.722 codec as text, if it is the static one.
fn static_format(codec: Codec<'_>) -> Option<&'static [u8]> {
    let formats: [(u8, &[u8]); 3] = [(0, b"0"), (8, b"8"), (9, b"9")];
    formats
        .into_iter()
        .find(|(payload, _)| *payload == codec.payload)
        .map(|(_, text)| text)
}

/// Whether the first audio line of an SDP has this format.
fn lists_payload(body: &[u8], text: &[u8]) -> bool {
    let line = sdp::line_values(body, b'm')
        .find(|value| value.starts_with(b"audio "))
        .unwrap_or_default();
    line.trim_ascii()
        .split(|byte| *byte == b' ')
        .skip(3)
        .any(|listed| listed == text)
}

/// Whether `answer` has only codecs of `offer`, and begins with one that both parties allow.
fn is_answer(
    answer: &sdp::Media<'_>,
    offer: &sdp::Media<'_>,
    settings: Sides<Option<&Settings>>,
) -> bool {
    let is_allowed = answer.codec().is_none_or(|codec| {
        is_listed(settings.ingress, codec.name) && is_listed(settings.egress, codec.name)
    });
    is_allowed
        && answer
            .codecs()
            .filter(Codec::is_primary)
            .all(|codec| offer.codecs().any(|known| known.is(codec.name)))
}

/// The first codec of a peer that is in our SDP for it, or else that the relay knows and its party allows.
fn in_use<'a>(
    theirs: &sdp::Media<'a>,
    ours: Option<&sdp::Media<'_>>,
    settings: Option<&Settings>,
) -> Option<Codec<'a>> {
    theirs
        .codecs()
        .filter(Codec::is_primary)
        .find(|codec| match ours {
            Some(ours) => ours.codecs().any(|known| known.is(codec.name)),
            None => AudioCodec::from_name(codec.name).is_some() && is_listed(settings, codec.name),
        })
}

/// As [`in_use`]. If the relay lacks that codec, the first shared one in our order, which the peer should send (RFC 3264 §7).
pub(super) fn for_relay<'a>(
    theirs: &sdp::Media<'a>,
    ours: Option<&sdp::Media<'_>>,
    settings: Option<&Settings>,
) -> Option<Codec<'a>> {
    let used = in_use(theirs, ours, settings)?;
    if AudioCodec::from_name(used.name).is_some() {
        return Some(used);
    }
    let first = in_use(ours?, Some(theirs), settings)?;
    theirs.codecs().find(|codec| codec.is(first.name))
}

fn format(
    theirs: &sdp::Media<'_>,
    ours: Option<&sdp::Media<'_>>,
    settings: Option<&Settings>,
    filter: Option<&Settings>,
) -> Option<AudioFormat> {
    let used = for_relay(theirs, ours, filter)?;
    let codec = AudioCodec::from_name(used.name)?;
    // A peer should send with the payload types of our SDP. Some use their own.
    let all = || {
        ours.into_iter()
            .chain([theirs])
            .flat_map(sdp::Media::codecs)
    };
    let is_agreed = |codec: &Codec<'_>| {
        theirs.codecs().any(|known| known.is(codec.name))
            && ours.map_or(codec.is(used.name), |ours| {
                ours.codecs().any(|known| known.is(codec.name))
            })
    };
    let has_events = takes_events(settings) && ours.is_none_or(|media| media.events().is_some());
    let digits = match events_for(theirs, used.clock_rate) {
        Some(events) if has_events => DigitMethod::Events(events),
        _ if settings.is_some_and(|settings| settings.media.dtmf == Dtmf::Info) => {
            DigitMethod::Info
        }
        _ => DigitMethod::Tones,
    };
    let opus = match (codec, theirs.format_parameters(used.payload)) {
        (AudioCodec::Opus, Some(text)) => OpusParameters::parse(text),
        _ => OpusParameters::default(),
    };
    Some(AudioFormat {
        codec,
        payload: used.payload,
        ptime_ms: theirs.ptime_ms().unwrap_or(20),
        opus,
        received: all()
            .filter(is_agreed)
            .filter_map(|codec| Some((codec.payload, AudioCodec::from_name(codec.name)?)))
            .collect(),
        received_events: all()
            .filter(Codec::is_telephone_event)
            .map(event_format)
            .collect(),
        digits,
        is_relaxed: settings.is_some_and(|settings| settings.media.dtmf_relaxed),
    })
}

/// A stream's events at the clock rate of its audio (RFC 4733 §2.1), or else at any.
pub(crate) fn events_for(media: &sdp::Media<'_>, clock_rate: u32) -> Option<EventFormat> {
    media
        .codecs()
        .filter(Codec::is_telephone_event)
        .min_by_key(|codec| codec.clock_rate != clock_rate)
        .map(event_format)
}

/// Adds events for each clock rate among the codecs, with the payload types of the `known` streams where those have them.
fn with_events(
    mut codecs: Vec<Codec<'static>>,
    to: Option<&Settings>,
    known: &[&sdp::Media<'_>],
) -> Vec<Codec<'static>> {
    for (clock_rate, usual) in [(8_000, 101), (48_000, 110)] {
        if takes_events(to) && codecs.iter().any(|codec| codec.clock_rate == clock_rate) {
            let is_free = |format: &EventFormat| {
                format.clock_rate == clock_rate
                    && codecs.iter().all(|used| used.payload != format.payload)
            };
            let before = known
                .iter()
                .find_map(|media| events_for(media, clock_rate).filter(is_free))
                .map(|format| format.payload);
            let payload = before.or_else(|| free_payload(&codecs, known, usual));
            if let Some(payload) = payload {
                codecs.push(event(EventFormat {
                    payload,
                    clock_rate,
                }));
            }
        }
    }
    codecs
}

fn free_payload(codecs: &[Codec<'_>], known: &[&sdp::Media<'_>], usual: u8) -> Option<u8> {
    let used = || {
        codecs
            .iter()
            .map(|codec| codec.payload)
            .chain(known.iter().flat_map(|media| media.payloads()))
    };
    [usual]
        .into_iter()
        .chain(96..=127)
        .find(|payload| used().all(|taken| taken != *payload))
}

/// RFC 3551 §6.
const fn static_payload(codec: AudioCodec) -> Option<u8> {
    match codec {
        AudioCodec::Pcmu => Some(0),
        AudioCodec::Pcma => Some(8),
        AudioCodec::G722 => Some(9),
        AudioCodec::Opus => None,
    }
}

const fn named(codec: AudioCodec, payload: u8) -> Codec<'static> {
    Codec::standard(payload, codec.name(), codec.clock_rate())
}

const fn event(format: EventFormat) -> Codec<'static> {
    Codec::standard(format.payload, "telephone-event", format.clock_rate)
}

const fn event_format(codec: Codec<'_>) -> EventFormat {
    EventFormat {
        payload: codec.payload,
        clock_rate: codec.clock_rate,
    }
}

fn wants_all(settings: [Option<&Settings>; 2]) -> bool {
    settings
        .into_iter()
        .flatten()
        .any(|settings| settings.media.transcode == Transcode::Always)
}

/// Whether a party allows a codec.
pub(crate) fn is_listed(settings: Option<&Settings>, name: &str) -> bool {
    let is_match = |listed: &String| listed.eq_ignore_ascii_case(name);
    settings.is_none_or(|settings| {
        settings.media.codecs.is_empty() || settings.media.codecs.iter().any(is_match)
    })
}

fn is_audio(media: &sdp::Media<'_>) -> bool {
    media.is_active() && media.kind() == MediaKind::Audio && media.transport().is_rtp()
}

/// The first audio stream of an SDP, with its index.
pub(crate) fn audio_of<'s, 'a>(session: &'s Session<'a>) -> Option<(usize, &'s sdp::Media<'a>)> {
    session
        .media()
        .iter()
        .enumerate()
        .find(|(_, media)| is_audio(media))
}
