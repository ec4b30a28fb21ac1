//! Decides which legs use SRTP, and with which keys (SDES, RFC 4568). Each leg is independent: a peer's key stops at
//! the relay, and each peer is sent a key that we generate.
//!
//! Keys are exchanged only over TLS. Ours are derived from the call's seed and the cluster's key, like tags and
//! branches, so a new owner sends the same ones; if the peer's key is also unchanged, it continues the SRTP stream.

use bytes::Bytes;
use env::{SideKeys, SrtpKey, SrtpSuite};
use record::{CallId, Side};
use sdp::{Crypto, Security, Session, Streams};
use smallvec::SmallVec;
use trunk::Features;
use trunk::settings::{Settings, Srtp};

use crate::base::profile::CallProfile;
use crate::media::Media;
use crate::wire::context::Context;
use crate::wire::reject;
use crate::wire::reject::LocalResponse;

impl Media {
    /// The SRTP setting of each stream when the far side's SDP is sent to `to`.
    pub fn securities(
        &self,
        profile: &CallProfile,
        to: Side,
        theirs: &Session<'_>,
        role: SdpRole<'_>,
    ) -> Result<Securities, LocalResponse> {
        let offer = match role {
            SdpRole::Offer => None,
            // Keys are accepted only over TLS, so the answer has none.
            SdpRole::Answer(_) if !self.can_secure(to) => return Ok(in_clear(theirs)),
            SdpRole::Answer(offer) => Some(Session::parse(offer).ok()),
        };
        let mut all = Securities::new();
        for (index, media) in theirs.media().iter().enumerate() {
            all.push(match &offer {
                _ if !is_ours(media) => Security::Keep,
                None => self.offering(profile, to, index)?,
                Some(offer) => self.answering(
                    profile,
                    to,
                    index,
                    offer.as_ref().and_then(|offer| offer.media().get(index)),
                )?,
            });
        }
        Ok(all)
    }

    /// The security of a stream in our answer: the offered form, with the suite of the first usable key.
    fn answering(
        &self,
        profile: &CallProfile,
        to: Side,
        index: usize,
        offered: Option<&sdp::Media<'_>>,
    ) -> Result<Security, LocalResponse> {
        let Some(offered) = offered.filter(|offered| offered.is_active()) else {
            return Ok(Security::Keep);
        };
        let form = match offered.transport() {
            _ if offered.is_sdes() => Security::Sdes,
            _ if offered.is_opportunistic() && self.accepts_avp_keys(profile, to) => {
                Security::Opportunistic
            }
            sdp::Transport::Rtp => return Ok(Security::Plain),
            _ => return Ok(Security::Keep),
        };
        let chosen = offered.cryptos().next().ok_or_else(no_usable_key)?;
        let key = self.key(profile, to, index, chosen.key.suite());
        Ok(form(SmallVec::from_elem(
            Crypto {
                tag: chosen.tag,
                key,
            },
            1,
        )))
    }

    /// The security with which a stream is offered: an existing stream stays as it is, a new one follows the party's settings.
    fn offering(
        &self,
        profile: &CallProfile,
        to: Side,
        index: usize,
    ) -> Result<Security, LocalResponse> {
        let keys = || {
            let crypto = |(tag, suite)| Crypto {
                tag,
                key: self.key(profile, to, index, suite),
            };
            (1..).zip(OFFERED).map(crypto).collect()
        };
        let known = self
            .described(to)
            .and_then(|described| Session::parse(&described.theirs).ok());
        let known = known
            .as_ref()
            .and_then(|session| session.media().get(index));
        if let Some(known) = known.filter(|media| is_ours(media)) {
            return Ok(if known.is_sdes() {
                Security::Sdes(keys())
            } else if self.uses_avp_keys(profile, to, index, known) {
                Security::Opportunistic(keys())
            } else {
                Security::Plain
            });
        }
        let can_secure = self.can_secure(to);
        let is_secured = match self.srtp_policy(profile, to) {
            Srtp::Required if !can_secure => return Err(reject::media(NEEDS_TLS)),
            Srtp::Required => true,
            Srtp::Optional => can_secure && !(to == Side::Egress && self.refusals > 0),
            Srtp::Off => false,
        };
        if !is_secured {
            return Ok(Security::Plain);
        }
        if profile
            .settings(to)
            .is_some_and(|settings| settings.media.srtp_as_avp)
        {
            return Ok(Security::Opportunistic(keys()));
        }
        Ok(Security::Sdes(keys()))
    }

    /// Whether keys that a side offers with RTP/AVP are accepted. An older node would relay such a call as plain RTP.
    fn accepts_avp_keys(&self, profile: &CallProfile, side: Side) -> bool {
        self.can_secure(side)
            && self.srtp_policy(profile, side) != Srtp::Off
            && profile.context().features().has_numbered_fields
    }

    /// Whether a stream that a side describes as RTP/AVP uses SRTP: both its SDP and ours have keys (RFC 8643).
    fn uses_avp_keys(
        &self,
        profile: &CallProfile,
        side: Side,
        index: usize,
        theirs: &sdp::Media<'_>,
    ) -> bool {
        if !theirs.is_opportunistic() || !profile.context().features().has_numbered_fields {
            return false;
        }
        let Some(ours) = self
            .last_sent(side)
            .and_then(|ours| Session::parse(ours).ok())
        else {
            // It is an offer, and the answer is still to be written.
            return self.accepts_avp_keys(profile, side);
        };
        // A peer without SRTP may copy the lines of our offer into its answer.
        let is_copied = |ours: Crypto| theirs.cryptos().any(|crypto| crypto.key == ours.key);
        ours.media()
            .get(index)
            .is_some_and(|ours| ours.has_keys() && !ours.cryptos().any(is_copied))
    }

    pub(super) fn srtp_policy(&self, profile: &CallProfile, side: Side) -> Srtp {
        if profile.is_internal(side) {
            Srtp::Optional
        } else {
            srtp_policy(profile.settings(side), self.can_secure(side))
        }
    }

    /// Whether the leg of a side has SRTP.
    pub fn is_secured(&self, profile: &CallProfile, side: Side) -> bool {
        let ours = self.ours(side);
        let theirs = self.theirs(side);
        let has_avp_keys = |theirs: Session<'_>| {
            theirs
                .media()
                .iter()
                .enumerate()
                .any(|(index, media)| self.uses_avp_keys(profile, side, index, media))
        };
        Session::parse(&ours).is_ok_and(|session| {
            session
                .media()
                .iter()
                .any(|media| media.is_active() && media.is_sdes())
        }) || Session::parse(&theirs).is_ok_and(has_avp_keys)
    }

    /// Whether SRTP keys may be sent on this leg.
    pub(super) fn can_secure(&self, side: Side) -> bool {
        self.secures && self.legs.of(side).under_tls
    }

    /// Whether a callee has refused an offer of RTP/SAVP (488) that is now made in clear.
    pub fn retry_in_clear(&mut self, profile: &CallProfile, status: u16) -> bool {
        let may = status == 488
            && self.srtp_policy(profile, Side::Egress) == Srtp::Optional
            && is_secured(&self.offer());
        if !may || self.refusals > 0 {
            return false;
        }
        self.refusals = 1;
        true
    }

    /// The next attempt goes to another host, which may take SRTP and the caller's codecs.
    pub const fn offer_srtp_again(&mut self) {
        self.refusals = 0;
    }

    /// The streams of a peer's offer that the relay can't carry, or that its settings forbid.
    pub(super) fn forbidden_streams(
        &self,
        profile: &CallProfile,
        from: Side,
        offer: &Session<'_>,
    ) -> Result<Streams, LocalResponse> {
        // A session that was admitted with plain RTP may continue with it.
        let srtp_policy = match self.srtp_policy(profile, from) {
            Srtp::Required
                if self
                    .described(from)
                    .is_some_and(|described| !is_secured(&described.ours)) =>
            {
                Srtp::Optional
            }
            srtp_policy => srtp_policy,
        };
        refused(
            offer,
            srtp_policy,
            self.can_secure(from),
            self.is_emergency,
            profile.context().features(),
        )
    }

    /// The streams of a peer's offer that it can't have.
    pub fn refused_by(
        &self,
        profile: &CallProfile,
        from: Side,
        offer: &Session<'_>,
    ) -> Result<Streams, LocalResponse> {
        let mut refused = self.forbidden_streams(profile, from, offer)?;
        let ports = self.ports.as_ref().map_or(0, |ports| ports.ingress.len());
        let mut left = (0..offer.media().len()).filter(|index| !refused.contains(*index));
        let is_active = |index: usize| offer.media().get(index).is_some_and(sdp::Media::is_active);
        if offer.media().iter().any(sdp::Media::is_active)
            && !left.any(|index| index < ports && is_active(index))
        {
            return Err(reject::no_ports());
        }
        for index in ports..offer.media().len() {
            refused.insert(index);
        }
        Ok(refused)
    }

    /// Whether a callee's answer is as secure as its party's settings demand.
    pub fn is_secure_enough(&self, profile: &CallProfile, answer: &[u8]) -> bool {
        let demanded = self.srtp_policy(profile, Side::Egress) == Srtp::Required;
        let is_in_clear = |(index, media): (usize, &sdp::Media<'_>)| {
            media.is_active()
                && media.transport() == sdp::Transport::Rtp
                && !self.uses_avp_keys(profile, Side::Egress, index, media)
        };
        !demanded
            || self.ports.is_none()
            || !Session::parse(answer)
                .is_ok_and(|session| session.media().iter().enumerate().any(is_in_clear))
    }

    /// The SRTP keys that the relay needs for one stream of a side.
    pub fn keys(
        &self,
        profile: &CallProfile,
        side: Side,
        index: usize,
        theirs: Option<&sdp::Media<'_>>,
    ) -> Option<SideKeys> {
        let theirs = theirs.filter(|media| media.is_active())?;
        if theirs.is_sdes() || self.uses_avp_keys(profile, side, index, theirs) {
            let chosen = theirs.cryptos().next().map(|crypto| crypto.key);
            let send = chosen.map(|chosen| self.key(profile, side, index, chosen.suite()));
            return Some(SideKeys {
                receive: chosen,
                send,
            });
        }
        // A peer that answers with plain RTP where SRTP is required gets no media.
        let demanded =
            self.srtp_policy(profile, side) == Srtp::Required && self.has_sent_keys(side);
        let is_closed = demanded && theirs.transport() == sdp::Transport::Rtp;
        is_closed.then_some(SideKeys {
            receive: None,
            send: None,
        })
    }

    fn has_sent_keys(&self, side: Side) -> bool {
        (side == Side::Egress || !self.is_offering(side))
            && self.last_sent(side).is_some_and(|body| is_secured(body))
    }

    /// Our key for a stream of a side: another for each attempt, since each is a session of its own.
    fn key(&self, profile: &CallProfile, side: Side, index: usize, suite: SrtpSuite) -> SrtpKey {
        let attempt = match profile.added(side) {
            // Above the number of any attempt.
            Some(added) => 0x8000 | added.number,
            None if side == Side::Egress => profile.attempts(),
            None => 0,
        };
        our_key(
            profile.context(),
            (profile.id(), profile.seed()),
            (side, attempt, index),
            suite,
        )
    }
}

/// The offer/answer role of an SDP that we send.
#[derive(Clone, Copy)]
pub(crate) enum SdpRole<'a> {
    /// An offer.
    Offer,
    /// Our answer to this offer of the same peer.
    Answer(&'a [u8]),
}

/// The SRTP setting of each stream of an SDP.
pub(crate) type Securities = SmallVec<[Security; 2]>;

/// The suites that we offer, the preferred one first: what every peer has, then what is cheaper.
const OFFERED: [SrtpSuite; 3] = [
    SrtpSuite::AesCm80,
    SrtpSuite::AesGcm256,
    SrtpSuite::AesGcm128,
];

/// Checks that an INVITE without an offer can meet its party's SRTP policy. `can_secure`: keys may be agreed on this leg.
pub(crate) fn check_late_offer(
    settings: Option<&Settings>,
    can_secure: bool,
) -> Result<(), LocalResponse> {
    if srtp_policy(settings, can_secure) == Srtp::Required && !can_secure {
        Err(reject::media(NEEDS_TLS))
    } else {
        Ok(())
    }
}

/// The streams of an offer to reject (RFC 3264 §6): those that the relay cannot carry or the offerer's settings forbid,
/// and the second of two alternatives for the same media, which phones offer as two lines with one port.
///
/// # Errors
/// No stream is left; the error gives the reason.
pub(crate) fn refused(
    offer: &Session<'_>,
    srtp_policy: Srtp,
    can_secure: bool,
    is_emergency: bool,
    features: Features,
) -> Result<Streams, LocalResponse> {
    offer
        .check_relayable()
        .map_err(|error| reject::media(format!("media.mode: {error}")))?;
    let unrelayable = offer.unrelayable();
    let mut refused = unrelayable;
    let mut why = None;
    let mut taken = SmallVec::<[_; 2]>::new();
    let active = offer
        .media()
        .iter()
        .enumerate()
        .filter(|(_, media)| media.is_active());
    for (index, media) in active.filter(|(index, _)| !unrelayable.contains(*index)) {
        let kind_and_port = (media.kind(), media.port());
        let has_avp_keys = can_secure && media.is_opportunistic() && features.has_numbered_fields;
        let checked = if has_avp_keys {
            Ok(())
        } else {
            check(media, srtp_policy, can_secure)
        };
        match checked {
            Ok(()) if taken.contains(&kind_and_port) => refused.insert(index),
            Ok(()) => taken.push(kind_and_port),
            Err(refusal) => {
                refused.insert(index);
                why.get_or_insert(refusal);
            }
        }
    }
    match why {
        // An emergency call is better unencrypted than refused.
        Some(_) if taken.is_empty() && is_emergency => Ok(unrelayable),
        Some(refusal) if taken.is_empty() => Err(refusal),
        _ => Ok(refused),
    }
}

/// Whether a stream is secured as its author's settings want it.
fn check(media: &sdp::Media<'_>, srtp_policy: Srtp, can_secure: bool) -> Result<(), LocalResponse> {
    let is_clear = media.transport() == sdp::Transport::Rtp;
    match (media.is_sdes(), srtp_policy) {
        (false, Srtp::Required) if is_clear && !can_secure => Err(reject::media(NEEDS_TLS)),
        (false, Srtp::Required) if is_clear => Err(reject::media(
            "media.srtp: required, and RTP/AVP was offered",
        )),
        (false, _) => Ok(()),
        (true, Srtp::Off) => Err(reject::media("media.srtp: off, and RTP/SAVP was offered")),
        (true, _) if !can_secure => Err(reject::media(
            "media.srtp: RTP/SAVP needs signalling over TLS",
        )),
        (true, _) if media.cryptos().next().is_none() => Err(no_usable_key()),
        (true, _) => Ok(()),
    }
}

const NEEDS_TLS: &str = "media.srtp: required, and keys travel under TLS alone";

fn no_usable_key() -> LocalResponse {
    reject::media("media.srtp: no usable a=crypto")
}

/// A party's effective SRTP policy on a leg. `can_secure`: keys may be exchanged on that leg.
pub(crate) fn srtp_policy(settings: Option<&Settings>, can_secure: bool) -> Srtp {
    match settings.map(|settings| &settings.media) {
        Some(media) if media.srtp == Srtp::Optional && media.srtp_with_tls && can_secure => {
            Srtp::Required
        }
        Some(media) => media.srtp,
        None => Srtp::Off,
    }
}

/// Whether a stream is one that we may secure.
fn is_ours(media: &sdp::Media<'_>) -> bool {
    media.is_active() && media.transport().is_rtp()
}

/// Every stream that we may secure, in clear.
fn in_clear(session: &Session<'_>) -> Securities {
    let each = |media| {
        if is_ours(media) {
            Security::Plain
        } else {
            Security::Keep
        }
    };
    session.media().iter().map(each).collect()
}

/// Whether an SDP has SRTP keys.
fn is_secured(body: &[u8]) -> bool {
    Session::parse(body).is_ok_and(|session| {
        session
            .media()
            .iter()
            .any(|media| media.is_active() && media.has_keys())
    })
}

/// Whether our SDP secures its streams as `securities` specifies.
pub(crate) fn is_secured_as(ours: &Bytes, securities: &[Security]) -> bool {
    let Ok(ours) = Session::parse(ours) else {
        return false;
    };
    ours.media()
        .iter()
        .zip(securities)
        .filter(|(media, _)| media.is_active())
        .all(|(media, security)| match security {
            Security::Keep => true,
            Security::Plain => !media.has_keys(),
            Security::Opportunistic(keys) => {
                !media.is_sdes() && media.cryptos().eq(keys.iter().copied())
            }
            Security::Sdes(keys) => media.is_sdes() && media.cryptos().eq(keys.iter().copied()),
        })
}

/// Our SRTP key, derived from the call's seed. Any holder of the cluster's key can compute it.
pub(crate) fn our_key(
    context: &Context,
    (call, seed): (CallId, u64),
    (side, attempt, stream): (Side, u16, usize),
    suite: SrtpSuite,
) -> SrtpKey {
    let root = auth::derive(context.secret.bytes(), b"banyan srtp");
    let mut label = Vec::with_capacity(64);
    label.extend_from_slice(&call.0.to_be_bytes());
    label.extend_from_slice(&seed.to_be_bytes());
    label.push(u8::from(side == Side::Egress));
    label.extend_from_slice(&attempt.to_be_bytes());
    label.extend_from_slice(&(stream as u64).to_be_bytes());
    label.extend_from_slice(suite.name().as_bytes());
    let mut bytes = [0; 64];
    for (part, half) in (0u8..).zip(bytes.chunks_mut(32)) {
        label.push(part);
        half.copy_from_slice(&auth::derive(&root, &label));
        label.pop();
    }
    let length = suite.key_length() + suite.salt_length();
    SrtpKey::new(suite, bytes.get(..length).unwrap_or_default())
        .expect("64 bytes are enough for any suite")
}
