//! SDP for a party that takes only some forms of offer and answer: `media.late_offer` and `media.hold_inactive`.

use bytes::Bytes;
use record::Side;
use sdp::{Codecs, Direction, Rewrite, Session};
use smallvec::SmallVec;

use crate::base::profile::CallProfile;
use crate::media::Media;
use crate::media::security::SdpRole;
use crate::wire::allowed::Choice;
use crate::wire::reject::{self, LocalResponse};

/// The direction of each stream.
pub(super) type Directions = SmallVec<[Direction; 2]>;

impl Media {
    /// Whether an INVITE to a side needs an offer of our own if the far side has made none.
    pub fn needs_offer(&self, profile: &CallProfile, to: Side) -> bool {
        self.is_anchored()
            && profile
                .settings(to)
                .is_some_and(|settings| !settings.media.late_offer)
    }

    /// An offer for a callee whose caller has made none. The callee's answer becomes the offer to the caller.
    pub(super) fn first_offer(&mut self, profile: &CallProfile) -> Result<Bytes, LocalResponse> {
        let narrowed =
            self.narrowed(profile, Side::Egress, &parse(EVERY_CODEC)?, SdpRole::Offer)?;
        let session = parse(narrowed.as_deref().unwrap_or(EVERY_CODEC))?;
        // The caller has sent no SDP, so its list is all that is known of its codecs, in an emergency call too.
        let mut allowed = profile.allowed(Side::Egress, true);
        if !allowed.keeps_audio_codec(&session) {
            allowed = self.allowed(profile, Side::Egress, &session);
        }
        let choice = allowed.choose(&session);
        let codecs = match &choice {
            Choice::All => Codecs::Keep,
            Choice::These(payloads) => Codecs::Only(payloads),
            Choice::InOrder(list) => Codecs::Prefer(list),
        };
        let security = self.securities(profile, Side::Egress, &session, SdpRole::Offer)?;
        self.write(
            profile,
            Side::Egress,
            &session,
            Rewrite {
                codecs,
                security: &security,
                ..Rewrite::default()
            },
        )
    }

    /// An offer in place of a re-INVITE without one: the current session, off hold (RFC 6337 §5.3).
    pub fn renewed_offer(
        &mut self,
        profile: &CallProfile,
        to: Side,
    ) -> Result<Bytes, LocalResponse> {
        let ours = self.ours(to);
        let ours = self
            .narrowed(profile, to, &parse(&ours)?, SdpRole::Offer)?
            .unwrap_or_else(|| ours.clone());
        let session = parse(&ours)?;
        let directions: Directions = session
            .media()
            .iter()
            .map(|_| Direction::SendRecv)
            .collect();
        let security = self.securities(profile, to, &session, SdpRole::Offer)?;
        self.write(
            profile,
            to,
            &session,
            Rewrite {
                directions: &directions,
                security: &security,
                ..Rewrite::default()
            },
        )
    }

    /// The directions for a side that knows no one-way stream; empty for any other side. An offer holds with `inactive`. So
    /// does an answer, unless `sendrecv` was offered: then early media and music stay audible.
    pub(super) fn two_way(
        &self,
        profile: &CallProfile,
        to: Side,
        directions: impl Iterator<Item = Direction>,
        role: SdpRole<'_>,
    ) -> Directions {
        if !self.is_anchored()
            || !profile
                .settings(to)
                .is_some_and(|settings| settings.media.hold_inactive)
        {
            return Directions::new();
        }
        let offer = if let SdpRole::Answer(offer) = role {
            Session::parse(offer).ok()
        } else {
            None
        };
        let offered = |index: usize| Some(offer.as_ref()?.media().get(index)?.direction());
        let two_way = |(index, direction): (usize, Direction)| {
            if direction.sends() == direction.receives() {
                direction
            } else if offered(index) == Some(Direction::SendRecv) {
                Direction::SendRecv
            } else {
                Direction::Inactive
            }
        };
        directions.enumerate().map(two_way).collect()
    }
}

fn parse(body: &[u8]) -> Result<Session<'_>, LocalResponse> {
    Session::parse(body).map_err(|error| reject::malformed(format!("SDP: {error}")))
}

/// The codecs with a static payload type (RFC 3551 §6), and telephone events. Addresses and the port are replaced.
pub(super) const EVERY_CODEC: &[u8] = b"v=0\r\no=- 0 0 IN IP4 192.0.2.1\r\ns=-\r\nc=IN IP4 192.0.2.1\r\nt=0 0\r\n\
    m=audio 9 RTP/AVP 8 0 9 18 101\r\na=rtpmap:8 PCMA/8000\r\na=rtpmap:0 PCMU/8000\r\na=rtpmap:9 G722/8000\r\n\
    a=rtpmap:18 G729/8000\r\na=rtpmap:101 telephone-event/8000\r\na=fmtp:101 0-15\r\na=ptime:20\r\na=sendrecv\r\n";
