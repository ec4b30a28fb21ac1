//! SDP answers that the call builds or corrects itself, where the far side has given none that fits (RFC 3264 §6).

use bytes::Bytes;
use record::Side;
use sdp::{Anchor, Codecs, Direction, Rewrite, Session, Streams};
use smallvec::SmallVec;
use trunk::settings::Dtmf;

use crate::base::profile::CallProfile;
use crate::media::Media;
use crate::media::digits::{has_digits, mode, takes_events};
use crate::media::security::SdpRole;
use crate::wire::reject::{self, LocalResponse};

impl Media {
    /// Rebuilds the answer that went, or should have gone, into the callee's ACK: a retransmitted 2xx needs it again.
    pub fn restore_answer(&mut self, profile: &CallProfile, sdp: &Bytes) {
        let offer = self.theirs(Side::Egress);
        // If the caller's SDP is no usable answer, the first ACK had no body either, and its copies must be the same.
        if let Ok(answer) = self.describe(profile, Side::Egress, sdp, SdpRole::Answer(&offer)) {
            self.sent(Side::Egress, answer);
        }
    }

    /// The answer to an offer that the far side accepted without usable SDP: built from its SDP `before` if that fits,
    /// else accepting the whole offer.
    pub fn assumed_answer(
        &mut self,
        profile: &CallProfile,
        to: Side,
        offer: &Bytes,
        before: &Bytes,
    ) -> Result<Bytes, LocalResponse> {
        let is_active = |body: &Bytes| {
            Session::parse(body)
                .is_ok_and(|session| session.media().iter().any(sdp::Media::is_active))
        };
        match self.own_answer(profile, to, offer, before) {
            Ok(answer) if is_active(&answer) => Ok(answer),
            _ if self.ports.is_some() => self.own_answer(profile, to, offer, &[]),
            _ => self.describe(profile, to, before, SdpRole::Answer(offer)),
        }
    }

    /// Answers an offer from `to`'s peer on behalf of the far side, with that side's streams, codecs and payload types.
    /// `far` is empty if that side has sent no SDP; then everything allowed is accepted.
    pub fn own_answer(
        &mut self,
        profile: &CallProfile,
        to: Side,
        offer: &Bytes,
        far: &[u8],
    ) -> Result<Bytes, LocalResponse> {
        let session =
            Session::parse(offer).map_err(|error| reject::malformed(format!("SDP: {error}")))?;
        if self.ports.is_none() {
            // Media is direct, and the new SDP cannot be sent to the other end.
            return Err(LocalResponse::new(
                491,
                "media.mode: the far side can't be asked yet",
            ));
        }
        self.follow_family(profile, to, offer);
        let narrowed = match Session::parse(far) {
            Ok(far) => self.narrowed(profile, to, &far, SdpRole::Answer(offer))?,
            Err(_) => None,
        };
        let far = narrowed.as_deref().unwrap_or(far);
        let translated = Session::parse(far)
            .ok()
            .and_then(|far| self.translated(profile, to, &far, SdpRole::Answer(offer)));
        let far = Session::parse(translated.as_deref().unwrap_or(far)).ok();
        let mut refused = self.refused_by(profile, to, &session)?;
        let mut directions = SmallVec::<[Direction; 2]>::new();
        let mut payloads = SmallVec::<[u8; 16]>::new();
        for (index, media) in session.media().iter().enumerate() {
            let theirs = far.as_ref().and_then(|far| far.media().get(index));
            let theirs =
                theirs.filter(|theirs| theirs.is_active() && theirs.kind() == media.kind());
            if far.is_some() && theirs.is_none() {
                refused.insert(index);
            }
            let direction = theirs.map_or(Direction::SendRecv, sdp::Media::direction);
            let offered_direction = media.direction();
            directions.push(Direction::new(
                direction.sends() && offered_direction.receives(),
                direction.receives() && offered_direction.sends(),
            ));
            let known: Option<SmallVec<[_; 8]>> = theirs.map(|theirs| theirs.codecs().collect());
            payloads.extend(media.codecs().filter_map(|codec| {
                if codec.is_telephone_event() {
                    let has_far_digits = theirs.is_none_or(has_digits)
                        || mode(profile, to.other()) == Some(Dtmf::Info);
                    let is_kept = takes_events(profile.settings(to)) && has_far_digits;
                    return is_kept.then_some(codec.payload);
                }
                let same =
                    |other: &sdp::Codec<'_>| other.payload == codec.payload && other.is(codec.name);
                known
                    .as_ref()
                    .is_none_or(|known| known.iter().any(same))
                    .then_some(codec.payload)
            }));
        }
        let security = self.securities(profile, to, &session, SdpRole::Answer(offer))?;
        let codecs = Codecs::Only(&payloads);
        let slow_fax = profile.has_slow_fax();
        let two_way = self.two_way(
            profile,
            to,
            directions.iter().copied(),
            SdpRole::Answer(offer),
        );
        let directions = if two_way.is_empty() {
            directions
        } else {
            two_way
        };
        let rewrite = Rewrite {
            codecs,
            security: &security,
            refused,
            directions: &directions,
            slow_fax,
            ..Rewrite::default()
        };
        self.write(profile, to, &session, rewrite)
    }

    /// Aligns the `m=` lines of an answer with its offer, and rejects the streams that don't match. `None`: it can't be
    /// aligned. Direct media is left to the other end.
    pub fn fit(&self, offer: &[u8], answer: Bytes) -> Option<Bytes> {
        if self.ports.is_none() || answer.is_empty() || offer.is_empty() {
            return Some(answer);
        }
        fitted(&Session::parse(offer).ok()?, answer)
    }

    /// An answer that rejects every stream of an offer (RFC 3261 §13.2.1, RFC 3264 §6).
    pub fn refuse_all(&self, profile: &CallProfile, offer: &[u8]) -> Option<Vec<u8>> {
        let session = Session::parse(offer).ok()?;
        let mut refused = Streams::default();
        for index in 0..session.media().len() {
            refused.insert(index);
        }
        let anchor = Some(Anchor {
            address: self.addresses(profile, Side::Egress).1,
            ports: &[],
        });
        let origin = Some(self.origin(profile, Side::Egress, 1));
        session
            .rewritten(&Rewrite {
                origin,
                anchor,
                refused,
                ..Rewrite::default()
            })
            .ok()
    }
}

/// [`Media::fit`] for an offer that is parsed already, and an answer that is not empty.
pub(super) fn fitted(offer: &Session<'_>, answer: Bytes) -> Option<Bytes> {
    let fitted = sdp::fitted(offer, &Session::parse(&answer).ok()?).ok()?;
    Some(fitted.map_or(answer, Bytes::from))
}
