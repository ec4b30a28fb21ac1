//! Keeps a call on codecs that the relay can decode while a file, a listener or the conversion of DTMF tones needs its samples.

use bytes::Bytes;
use env::AudioCodec;
use record::{ServiceRecord, Side};
use sdp::{Codec, Codecs, MediaKind, Rewrite, Session};
use trunk::settings::{Dtmf, RecordingFormat};

use crate::base::profile::CallProfile;
use crate::media::Media;
use crate::media::offers::EVERY_CODEC;
use crate::media::security::SdpRole;
use crate::media::transcoding::{audio_of, for_relay, is_listed};
use crate::wire::reject::{self, LocalResponse};

/// How much a call depends on decoded audio.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Samples {
    #[default]
    Unused,
    /// Another codec is used only if a peer has no choice.
    Preferred,
    /// An offer that has only other codecs is refused.
    Required,
}

impl Samples {
    /// The need of a call's files and listeners.
    pub fn of(services: &ServiceRecord) -> Samples {
        if services.files.iter().any(|file| file.is_required) {
            Samples::Required
        } else if services.files.is_empty() && services.listeners.is_empty() {
            Samples::Unused
        } else {
            Samples::Preferred
        }
    }
}

impl Media {
    /// Sets the need of the files and listeners that are attached.
    pub const fn set_samples(&mut self, samples: Samples) {
        self.samples = samples;
    }

    /// The need of the attachments and of the parties' settings.
    fn samples(&self, profile: &CallProfile) -> Samples {
        if !self.is_anchored() || profile.is_emergency() {
            return Samples::Unused;
        }
        let settings = Side::BOTH.map(|side| profile.settings(side));
        let mut samples = self.samples;
        let obliged = profile.obliged_to_record().map(|trunk| &trunk.recording);
        for recording in settings
            .iter()
            .flatten()
            .map(|party| &party.recording)
            .chain(obliged)
        {
            if recording.file != RecordingFormat::Off {
                samples = samples.max(if recording.required {
                    Samples::Required
                } else {
                    Samples::Preferred
                });
            }
        }
        if let [Some(caller), Some(callee)] =
            Side::BOTH.map(|side| super::digits::mode(profile, side))
            && (caller == Dtmf::Inband) != (callee == Dtmf::Inband)
        {
            samples = samples.max(Samples::Preferred);
        }
        samples
    }

    /// Whether the relay can decode the codecs that the legs have negotiated. `None` while the caller has none.
    pub fn is_decodable(&self) -> Option<bool> {
        let of_leg = |side| {
            let leg = self.described(side)?;
            let ours = Session::parse(&leg.ours).ok()?;
            let theirs = Session::parse(&leg.theirs).ok()?;
            let codec = for_relay(audio_of(&theirs)?.1, Some(audio_of(&ours)?.1), None)?;
            Some(has_decoder(&codec))
        };
        Some(of_leg(Side::Ingress)? && of_leg(Side::Egress) != Some(false))
    }

    /// The far side's SDP without the codecs that `to` should not use; `None` if it needs no change.
    ///
    /// # Errors
    /// A recording is required, and an offer has no codec for it.
    pub fn narrowed(
        &self,
        profile: &CallProfile,
        to: Side,
        theirs: &Session<'_>,
        role: SdpRole<'_>,
    ) -> Result<Option<Bytes>, LocalResponse> {
        let samples = self.samples(profile);
        let is_futile = || self.codec_refusals(profile) > 0 || self.is_decodable() == Some(false);
        if samples == Samples::Unused || (samples == Samples::Preferred && is_futile()) {
            return Ok(None);
        }
        let Some(audio) = undecodable_audio(theirs) else {
            return Ok(None);
        };
        if self.has_alternative(profile, to, audio, role) {
            return Ok(without_undecodable(theirs));
        }
        if samples == Samples::Required && matches!(role, SdpRole::Offer) {
            return Err(reject::media(
                "recording.required: a file needs PCMA, PCMU, G.722 or Opus",
            ));
        }
        Ok(None)
    }

    /// Whether a stream has a decodable codec that can reach `to`.
    fn has_alternative(
        &self,
        profile: &CallProfile,
        to: Side,
        audio: &sdp::Media<'_>,
        role: SdpRole<'_>,
    ) -> bool {
        let mut decodable = audio.codecs().filter(has_decoder);
        if let SdpRole::Answer(offer) = role {
            let Ok(offer) = Session::parse(offer) else {
                return false;
            };
            let Some((_, offered)) = audio_of(&offer) else {
                return false;
            };
            return decodable.any(|codec| offered.codecs().any(|known| known.is(codec.name)));
        }
        let own = profile.settings(to);
        let far = profile.settings(to.other());
        let can_transcode = self.may_transcode(profile)
            && AudioCodec::ALL
                .iter()
                .any(|codec| is_listed(own, codec.name()));
        decodable.any(|codec| {
            is_listed(far, codec.name) && (can_transcode || is_listed(own, codec.name))
        })
    }

    /// Whether the first offer to a callee lacks a codec that it is offered after a 488.
    pub(super) fn withholds_codecs(&self, profile: &CallProfile) -> bool {
        if self.samples(profile) != Samples::Preferred {
            return false;
        }
        let invited = self.invited();
        let is_ours = invited.is_empty() && self.needs_offer(profile, Side::Egress);
        let Ok(offer) = Session::parse(if is_ours { EVERY_CODEC } else { &invited }) else {
            return false;
        };
        let Some(audio) = undecodable_audio(&offer) else {
            return false;
        };
        let is_allowed = |codec: Codec<'_>| {
            Side::BOTH
                .iter()
                .all(|side| is_listed(profile.settings(*side), codec.name))
        };
        audio.codecs().filter(lacks_decoder).any(is_allowed)
            && self.has_alternative(profile, Side::Egress, audio, SdpRole::Offer)
    }

    /// Whether a callee that has sent 488 gets another INVITE, with the codecs that were withheld.
    pub fn retry_with_all_codecs(&mut self, profile: &CallProfile) -> bool {
        if self.codec_refusals(profile) > 0 || !self.withholds_codecs(profile) {
            return false;
        }
        self.refusals += 1;
        true
    }
}

/// The audio stream of an SDP, if one of its codecs can't be decoded.
fn undecodable_audio<'s, 'a>(session: &'s Session<'a>) -> Option<&'s sdp::Media<'a>> {
    let (_, audio) = audio_of(session)?;
    audio
        .codecs()
        .any(|codec| lacks_decoder(&codec))
        .then_some(audio)
}

fn without_undecodable(session: &Session<'_>) -> Option<Bytes> {
    let codecs = session
        .media()
        .iter()
        .filter(|media| media.kind() == MediaKind::Audio)
        .flat_map(sdp::Media::codecs);
    let payloads: Vec<u8> = codecs
        .filter(|codec| !lacks_decoder(codec))
        .map(|codec| codec.payload)
        .collect();
    let rewrite = Rewrite {
        codecs: Codecs::Only(&payloads),
        ..Rewrite::default()
    };
    session.rewritten(&rewrite).ok().map(Bytes::from)
}

fn has_decoder(codec: &Codec<'_>) -> bool {
    AudioCodec::from_name(codec.name).is_some()
}

/// Telephone events and comfort noise need no decoder.
fn lacks_decoder(codec: &Codec<'_>) -> bool {
    codec.is_primary() && !has_decoder(codec)
}
