//! Rewrites the SDP that passes between the legs (RFC 3264), and configures the relay from it.

pub(crate) mod anchoring;
pub(crate) mod digits;
pub(crate) mod early_session;
pub(crate) mod latch;
mod offers;
mod place;
pub(crate) mod playback;
mod relay;
pub(crate) mod samples;
mod score;
pub(crate) mod security;
mod timeout;
pub(crate) mod transcoding;

use std::net::{IpAddr, SocketAddr};

use bytes::Bytes;
use machine::ClusterTime;
use record::{Admit, CallRecord, Flow, LegState, Mark, Phase, Ports, Side};
use sdp::{Anchor, Codecs, Direction, Origin, Rewrite, RewriteError, Session, Streams};
use sip::OwnedMessage;
use smallvec::SmallVec;

use crate::base::identity::Identity;
use crate::base::sides::Sides;
use crate::media::digits::{Events, has_digits, takes_events, without_events};
use crate::media::early_session::EarlySession;
use crate::media::latch::Latch;
use crate::media::place::Fallback;
use crate::media::samples::Samples;
use crate::media::security::{Said, is_secured_as};
use crate::media::timeout::Inactivity;
use crate::wire::allowed::Choice;
use crate::wire::interface::MediaPlace;
use crate::wire::reject;
use crate::wire::reject::Answer;
use crate::wire::sdp_lines::c_address;
use crate::wire::sdp_lines::{continued, has_fax, lines_of_media, o_address, o_version, under_version};

/// The media state of a call.
#[derive(Debug, Default)]
pub(crate) struct Media {
    /// Our RTP ports; absent where media goes directly. Once released, they stay for any SDP sent while the call ends.
    ports: Option<Ports>,
    relay: Relay,
    /// The interface of each side's ports.
    places: Sides<MediaPlace>,
    /// Ports at the node's own address, while or since the home's address was on its way.
    fallbacks: Option<Box<Sides<Option<Fallback>>>>,
    negotiation: Negotiation,
    /// The version of the `o=` line that each side saw last.
    versions: Sides<u64>,
    /// The address in our `o=` lines, where it is that of an earlier home: it stays (RFC 3264 §8).
    origins: Sides<Option<IpAddr>>,
    /// Whether media may be secured.
    secures: bool,
    /// Whether a side's signalling uses TLS; SRTP keys are sent only over TLS.
    under_tls: Sides<bool>,
    /// Whether callees are invited without an offer, so that a 2xx has theirs.
    asks_offer: bool,
    /// The number of offers that the current target has refused: the next is in clear, then has other codecs. Until the caller's ACK.
    refusals: u8,
    /// Whether the callee was offered other codecs than the caller's; from the answer on, whether the relay transcodes.
    is_recoding: bool,
    /// Whether the call has its part of the node's budget for G.722 and Opus.
    is_costly: bool,
    /// Whether the relay needs the formats although it may not transcode.
    describes_audio: bool,
    /// The need of the call's files and listeners for decoded audio.
    samples: Samples,
    /// Whether this is an emergency call. Kept until the caller's ACK.
    is_emergency: bool,
    /// A message that waits for ports.
    held: Option<Box<(OwnedMessage, Flow)>>,
    /// Upper bounds of the SRTP packet indices.
    marks: Vec<Mark>,
    /// Whether the call was restored from a record.
    resumed: bool,
    /// The peers' learned source addresses; absent if neither is behind NAT.
    latches: Option<Box<Sides<Latch>>>,
    /// Whether `media.timeout` may end the call: not an emergency call, whose caller may be unable to speak.
    may_time_out: bool,
    /// Present while `media.timeout` runs.
    inactivity: Option<Box<Inactivity>>,
}

/// What the relay has for a call.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
enum Relay {
    #[default]
    Unset,
    /// Entries, of which one may convert digits.
    Set {
        converts: bool,
    },
    Released,
}

/// The state of offer and answer.
#[derive(Debug)]
enum Negotiation {
    Open(Offers),
    /// The current SDP at both ends of the bridge.
    Agreed(Box<Sides<Described>>),
}

impl Default for Negotiation {
    fn default() -> Negotiation {
        Negotiation::Open(Offers::default())
    }
}

/// The SDP while callees are tried.
#[derive(Debug, Default)]
struct Offers {
    /// The caller's offer; empty if there is none.
    invited: Bytes,
    /// The offer in the current attempt's INVITE; empty if there is none.
    sent: Bytes,
    /// The SDP of the current attempt's early dialogs.
    early: Vec<EarlySession>,
    /// The session of a caller that the application has answered.
    suspended: Option<Box<Sides<Described>>>,
}

/// The last SDP exchanged with a side's peer.
#[derive(Debug, Default)]
pub(crate) struct Described {
    /// The SDP that we last sent.
    pub ours: Bytes,
    /// The SDP that the peer last sent.
    pub theirs: Bytes,
    /// The learned source address of its RTP, as far as it is committed.
    pub latched: Option<SocketAddr>,
}

impl Described {
    pub const fn new(ours: Bytes, theirs: Bytes) -> Described {
        Described { ours, theirs, latched: None }
    }
}

/// More SDP versions than any callee sends while it rings.
const UNKNOWN_VERSIONS: u64 = 64;
/// More milliseconds than a callee rings; those of 200 attempts fit into 31 bits.
const VERSIONS_OF_AN_ATTEMPT: u64 = 10_000_000;

impl Media {
    /// The media of a call that is admitted.
    pub fn new(identity: &Identity, admit: &Admit, offer: Bytes, secures: bool) -> Media {
        let ingress = identity.context().media_place(admit.ingress, c_address(&offer));
        let under_tls = Sides { ingress: admit.ingress.is_confidential(), egress: false };
        let (asks_offer, is_emergency) = (offer.is_empty(), admit.emergency);
        let negotiation = Negotiation::Open(Offers { invited: offer, ..Offers::default() });
        Media {
            ports: admit.ports.clone(),
            places: Sides { ingress, egress: ingress },
            negotiation,
            secures,
            under_tls,
            asks_offer,
            is_emergency,
            may_time_out: !is_emergency,
            ..Media::default()
        }
    }

    /// The media in a record. `offer` is the SDP of its INVITE.
    pub fn restore(identity: &Identity, record: &CallRecord, offer: Bytes) -> Media {
        let relay = if record.admit.ports.is_some() { Relay::Set { converts: false } } else { Relay::Unset };
        let (marks, refusals) = (record.marks.clone(), record.refusals());
        let mut media = Media {
            relay,
            marks,
            refusals,
            describes_audio: record.ivr.is_some(),
            samples: record.services.as_deref().map(Samples::of).unwrap_or_default(),
            resumed: true,
            ..Media::new(identity, &record.admit, offer, true)
        };
        let Phase::Answered { confirm, acked } = &record.phase else { return media };
        let (leg, is_in_flow) = (|side| confirm.leg(side), record.is_in_flow());
        media.asks_offer = confirm.delayed_offer;
        media.places =
            Sides::from_fn(|it| identity.context().media_place(leg(it).flow, c_address(&leg(it).remote_sdp)));
        media.under_tls =
            Sides::from_fn(|it| leg(it).flow.is_confidential() && !(it == Side::Egress && is_in_flow));
        media.versions = Sides::from_fn(|side| o_version(&leg(side).local_sdp));
        media.origins = Sides::from_fn(|side| o_address(&leg(side).local_sdp));
        let latches = || Box::new(Sides::from_fn(|side| Latch::restored(leg(side).latched)));
        media.latches = confirm.ingress.latched.or(confirm.egress.latched).map(|_| latches());
        media.negotiation = Negotiation::Agreed(Box::new(Sides::from_fn(|side| {
            let LegState { local_sdp, remote_sdp, latched, .. } = leg(side);
            Described { ours: local_sdp.clone(), theirs: remote_sdp.clone(), latched: *latched }
        })));
        if *acked {
            media.end_setup();
        }
        media
    }

    pub const fn end_setup(&mut self) {
        (self.refusals, self.is_emergency) = (0, false);
    }

    /// Whether media goes through the relay.
    pub const fn is_anchored(&self) -> bool {
        self.ports.is_some()
    }

    pub const fn is_resumed(&self) -> bool {
        self.resumed
    }

    pub const fn asks_offer(&self) -> bool {
        self.asks_offer
    }

    const fn offers(&self) -> Option<&Offers> {
        if let Negotiation::Open(offers) = &self.negotiation { Some(offers) } else { None }
    }

    const fn offers_mut(&mut self) -> Option<&mut Offers> {
        if let Negotiation::Open(offers) = &mut self.negotiation { Some(offers) } else { None }
    }

    fn early(&self) -> &[EarlySession] {
        self.offers().map_or(&[], |offers| &offers.early)
    }

    /// The caller's offer while callees are tried; else empty.
    pub fn invited(&self) -> Bytes {
        self.offers().map(|offers| offers.invited.clone()).unwrap_or_default()
    }

    /// The offer in the current attempt's INVITE; else empty.
    fn offer(&self) -> Bytes {
        self.offers().map(|offers| offers.sent.clone()).unwrap_or_default()
    }

    /// The last SDP exchanged with a side, from the answer on.
    pub fn described(&self, side: Side) -> Option<&Described> {
        if let Negotiation::Agreed(agreed) = &self.negotiation { Some(agreed.of(side)) } else { None }
    }

    /// The same, also for an answered caller while the application dials.
    pub fn leg(&self, side: Side) -> Option<&Described> {
        let parked = || Some(&self.offers()?.suspended.as_ref().filter(|_| side == Side::Ingress)?.ingress);
        self.described(side).or_else(parked)
    }

    fn described_mut(&mut self, side: Side) -> Option<&mut Described> {
        if let Negotiation::Agreed(agreed) = &mut self.negotiation { Some(agreed.of_mut(side)) } else { None }
    }

    /// The SDP last sent to a side's peer; empty before the callee's answer.
    pub fn ours(&self, side: Side) -> Bytes {
        self.described(side).map(|it| it.ours.clone()).unwrap_or_default()
    }

    /// The SDP last received from a side's peer; empty before the callee's answer.
    pub fn theirs(&self, side: Side) -> Bytes {
        self.described(side).map(|it| it.theirs.clone()).unwrap_or_default()
    }

    /// Stores the SDP sent to a side's peer, unless it is empty.
    pub fn sent(&mut self, side: Side, ours: Bytes) {
        if let Some(described) = self.described_mut(side).filter(|_| !ours.is_empty()) {
            described.ours = ours;
        }
    }

    /// Stores a copy of the SDP received from a side's peer, unless it is empty.
    pub fn received(&mut self, side: Side, theirs: &[u8]) {
        if let Some(described) = self.described_mut(side).filter(|_| !theirs.is_empty()) {
            described.theirs = Bytes::copy_from_slice(theirs);
        }
    }

    /// The call is answered: makes this the SDP at both ends. A caller that is answered already keeps its own.
    pub fn agree_on(&mut self, ingress: Described, egress: Described) {
        let ingress = self.offers_mut().and_then(|it| it.suspended.take()).map_or(ingress, |it| it.ingress);
        self.negotiation = Negotiation::Agreed(Box::new(Sides { ingress, egress }));
    }

    /// The application dials for an answered caller. Callees are offered the codecs that the caller has negotiated.
    pub fn suspend(&mut self) {
        if let Negotiation::Agreed(agreed) = std::mem::take(&mut self.negotiation) {
            let invited = in_use(&agreed.ingress);
            self.negotiation =
                Negotiation::Open(Offers { invited, suspended: Some(agreed), ..Offers::default() });
        }
    }

    /// The application has the answered caller again.
    pub fn resume(&mut self) {
        if let Some(agreed) = self.offers_mut().and_then(|offers| offers.suspended.take()) {
            self.negotiation = Negotiation::Agreed(agreed);
        }
    }

    /// The next version of a side's `o=` line.
    fn next_version(&mut self, side: Side) -> u64 {
        *self.versions.of_mut(side) += 1;
        *self.versions.of(side)
    }

    /// The far end is another: its session begins anew.
    pub fn restart(&mut self) {
        if let Some(it) = self.offers_mut() {
            (it.sent, it.early) = Default::default();
        }
        (self.versions.egress, self.under_tls.egress, self.is_recoding) = (0, false, false);
    }

    /// The caller's offer as a callee gets it along `flow`; empty where there is none. The same attempt offers the
    /// same, at a successor too.
    pub fn egress_offer(&mut self, identity: &Identity, flow: Flow) -> Result<Bytes, Answer> {
        self.restart();
        self.places.egress = identity.context().media_place(flow, None);
        let offer = self.invited();
        (self.asks_offer, self.under_tls.egress) = (offer.is_empty(), flow.is_confidential());
        let ours = if self.asks_offer && self.needs_offer(identity, Side::Egress) {
            self.asks_offer = false;
            self.first_offer(identity)?
        } else {
            self.describe(identity, Side::Egress, &offer, Said::Offer)?
        };
        if self.may_be_costly(identity, &ours) && !self.take_capacity(identity) {
            return Err(reject::no_codec_capacity());
        }
        // Copy the offer, so that the stored slice does not keep the whole INVITE alive.
        let ours = if ours.as_ptr() == offer.as_ptr() { Bytes::copy_from_slice(&ours) } else { ours };
        if let Some(offers) = self.offers_mut() {
            offers.sent = ours.clone();
        }
        Ok(ours)
    }

    /// Rebuilds the answer that went, or should have gone, into the callee's ACK: a retransmitted 2xx needs it again.
    pub fn restore_answer(&mut self, identity: &Identity, sdp: &Bytes) {
        let offer = self.theirs(Side::Egress);
        let answer = self.describe(identity, Side::Egress, sdp, Said::Answer(&offer));
        self.sent(Side::Egress, answer.unwrap_or_default());
    }

    /// Skips `o=` versions that the previous owner may have sent without committing them.
    fn skip_versions(&mut self, side: Side) {
        *self.versions.of_mut(side) += UNKNOWN_VERSIONS;
    }

    /// The SDP sent to the callee, with the highest `o=` version that the callee may have received. A new owner of the
    /// answered call continues from that version.
    fn numbered(&self, ours: Bytes) -> Bytes {
        if self.versions.egress > o_version(&ours) {
            under_version(&ours, self.versions.egress)
        } else {
            ours
        }
    }

    /// Raises the `o=` versions by the time since the attempt began, above any that were sent uncommitted. The caller's
    /// rises across attempts. The callee's stays until it has sent SDP, since its INVITE may be resent unchanged.
    pub fn pass_versions(&mut self, record: &CallRecord, time: ClusterTime) {
        let passed = u64::try_from(time.since(record.moments.attempt).as_millis()).unwrap_or_default();
        let before = u64::from(record.attempt) * VERSIONS_OF_AN_ATTEMPT;
        self.versions.ingress = self.versions.ingress.max(before + passed);
        if self.offers().is_none() || self.early().iter().any(|session| !session.callee.is_empty()) {
            self.versions.egress = self.versions.egress.max(passed);
        }
    }

    /// Rewrites the far side's SDP for `to`: our ports, the far side's codecs. An offer is cut to what both parties
    /// allow; an answer is not. SRTP follows the leg's own settings.
    pub fn describe(
        &mut self,
        identity: &Identity,
        to: Side,
        body: &Bytes,
        said: Said<'_>,
    ) -> Result<Bytes, Answer> {
        if let Said::Answer(offer) = said {
            self.follow_family(identity, to, offer);
        }
        self.described_as(identity, to, body, (said, true))
    }

    /// An offer of the far side's own codecs, or else of those that the relay can transcode them to.
    pub fn offer_natively(&mut self, identity: &Identity, to: Side, body: &Bytes) -> Result<Bytes, Answer> {
        self.described_as(identity, to, body, (Said::Offer, false))
            .or_else(|_| self.describe(identity, to, body, Said::Offer))
    }

    fn described_as(
        &mut self,
        identity: &Identity,
        to: Side,
        body: &Bytes,
        how: (Said<'_>, bool),
    ) -> Result<Bytes, Answer> {
        let ours = self.rewrite(identity, to, body, how)?;

        // After a transfer the far side's origin is another, and the peer's session goes on (RFC 3264 §8).
        Ok(if self.is_spliced(identity) { continued(&self.ours(to), ours) } else { ours })
    }

    fn rewrite(
        &mut self,
        identity: &Identity,
        to: Side,
        body: &Bytes,
        (said, may_translate): (Said<'_>, bool),
    ) -> Result<Bytes, Answer> {
        let is_limited = || matches!(said, Said::Offer) && !identity.allowed(to, false).is_everything();
        if body.is_empty()
            || (self.ports.is_none() && !is_limited() && !(identity.has_slow_fax() && has_fax(body)))
        {
            return Ok(body.clone()); // Direct media: there is nothing to change.
        }
        let session = Session::parse(body).map_err(|e| reject::malformed(format!("SDP: {e}")))?;
        if let Some(body) = self.as_many_lines(to, &session, said) {
            return self.rewrite(identity, to, &body, (said, may_translate));
        }
        let narrowed = self.narrowed(identity, to, &session, said)?;
        let narrowed = narrowed.as_deref().and_then(|it| Session::parse(it).ok());
        match &narrowed {
            Some(narrowed) => {
                self.translate_and_rewrite(identity, to, (body, narrowed), (said, may_translate))
            }
            None => self.translate_and_rewrite(identity, to, (body, &session), (said, may_translate)),
        }
    }

    fn translate_and_rewrite(
        &mut self,
        identity: &Identity,
        to: Side,
        (body, session): (&Bytes, &Session<'_>),
        (said, may_translate): (Said<'_>, bool),
    ) -> Result<Bytes, Answer> {
        let translated = (may_translate && self.ports.is_some())
            .then(|| self.translated(identity, to, session, said))
            .flatten();
        let parsed = translated.as_deref().and_then(|it| Session::parse(it).ok());
        self.is_recoding |= parsed.is_some() && matches!(said, Said::Offer) && self.offers().is_some();
        match &parsed {
            Some(translated) => self.rewrite_session(identity, to, (body, translated), (said, true)),
            None => self.rewrite_session(identity, to, (body, session), (said, false)),
        }
    }

    /// `session` is `body`, narrowed or translated where that is needed.
    fn rewrite_session(
        &mut self,
        identity: &Identity,
        to: Side,
        (body, session): (&Bytes, &Session<'_>),
        (said, is_translated): (Said<'_>, bool),
    ) -> Result<Bytes, Answer> {
        let allowed = identity.allowed(to, self.ports.is_some());
        let limited = matches!(said, Said::Offer) && !allowed.is_everything();
        let slow_fax = identity.has_slow_fax() && has_fax(body);
        let mut refused = match said {
            Said::Offer if self.ports.is_some() => self.refused_by(identity, to.other(), session)?,
            _ => Streams::default(),
        };
        if limited {
            allowed.refuse_fax(session, &mut refused)?;
        }
        let security = match self.ports {
            Some(_) => self.securities(identity, to, session, said)?,
            None => SmallVec::new(), // Direct media: keys go from end to end.
        };
        let events = match self.ports {
            Some(_) => Events::of(identity, to, session, said, |clock_rate| {
                self.events_told(to, clock_rate).flatten()
            }),
            None => Events::AsTheyAre,
        };
        let is_same = |ours: &Bytes| {
            is_secured_as(ours, &security) && events.are_in(session.body(), ours) && stands_for(ours, session)
        };
        if let Some(same) = self.described_before(identity, to, body).filter(is_same) {
            return Ok(same);
        }
        let choice = match (limited, events) {
            _ if is_translated => Choice::All,
            (true, _) => allowed.choose(session),
            (false, Events::Unsaid) => Choice::These(without_events(session)),
            (false, _) => Choice::All,
        };
        if self.ports.is_none() && matches!(choice, Choice::All) && refused.is_empty() && !slow_fax {
            return Ok(body.clone());
        }
        let codecs = match &choice {
            Choice::All => Codecs::Keep,
            Choice::These(payloads) => Codecs::Only(payloads),
            Choice::InOrder(list) => Codecs::Prefer(list),
        };
        let directions = self.two_way(identity, to, session.media().iter().map(sdp::Media::direction), said);
        let rewrite = Rewrite {
            codecs,
            security: &security,
            refused,
            slow_fax,
            directions: &directions,
            events: events.added(),
            ..Rewrite::default()
        };
        self.write(identity, to, session, rewrite)
    }

    /// Writes an SDP for a side: with the next version and our ports, where media is anchored.
    fn write(
        &mut self,
        identity: &Identity,
        to: Side,
        session: &Session<'_>,
        rewrite: Rewrite<'_>,
    ) -> Result<Bytes, Answer> {
        let version = self.next_version(to);
        let anchor = self.anchor(identity, to);
        match session.rewritten(&Rewrite {
            origin: anchor.map(|_| self.origin(identity, to, version)),
            anchor,
            ..rewrite
        }) {
            Ok(bytes) => Ok(bytes.into()),
            Err(RewriteError::NoCommonCodec) => Err(reject::no_common_codec(session)),
            Err(other) => Err(reject::media(format!("media.ports: {other}"))),
        }
    }

    /// The telephone-event for a clock rate, if any, in the SDP last sent to a side's peer. Outer `None`: no SDP was sent.
    fn events_told(&self, side: Side, clock_rate: u32) -> Option<Option<env::EventFormat>> {
        Some(transcoding::events_for(Session::parse(self.last_sent(side)?).ok()?.audio()?, clock_rate))
    }

    /// The SDP last sent to a side's peer, before or after the answer.
    fn last_sent(&self, side: Side) -> Option<&Bytes> {
        match (&self.negotiation, side) {
            (Negotiation::Agreed(agreed), side) => Some(&agreed.of(side).ours),
            (Negotiation::Open(offers), Side::Egress) => Some(&offers.sent),
            (Negotiation::Open(offers), Side::Ingress) => {
                offers.early.iter().map(|it| &it.to_caller).rfind(|it| !it.is_empty())
            }
        }
    }

    /// The far side's SDP with its `m=` lines adjusted, if needed: an answer has no more lines than the offer (RFC 3264
    /// §6), a new offer no fewer than the session had (§8).
    fn as_many_lines(&self, to: Side, theirs: &Session<'_>, said: Said<'_>) -> Option<Bytes> {
        self.ports.as_ref()?;
        match said {
            Said::Answer(offer) => {
                if theirs.media().len() <= lines_of_media(offer) {
                    return None; // Most answer what there is, and the offer need not be read for that.
                }
                let offered = Session::parse(offer).ok()?.media().len();
                (theirs.media().len() > offered).then(|| Bytes::copy_from_slice(theirs.first(offered)))
            }
            Said::Offer => {
                let before = Session::parse(&self.described(to)?.ours).ok()?;
                sdp::continued(theirs, &before).map(Bytes::from)
            }
        }
    }

    /// The `o=` line that a side sees.
    fn origin(&self, identity: &Identity, to: Side, version: u64) -> Origin {
        let known = *self.origins.of(to);
        Origin {
            id: identity.id().0 & 0x7FFF_FFFF_FFFF,
            version,
            address: known.unwrap_or_else(|| self.addresses(identity, to).1),
        }
    }

    /// Reuses our previous SDP if the far side's is unchanged, so that the version stays the same (RFC 3264 §8).
    fn described_before(&self, identity: &Identity, to: Side, body: &[u8]) -> Option<Bytes> {
        let (theirs, ours) = match &self.negotiation {
            Negotiation::Agreed(agreed) => (&agreed.of(to.other()).theirs, &agreed.of(to).ours),
            Negotiation::Open(offers) if to == Side::Ingress => {
                let early = offers.early.iter().find(|session| session.callee == body)?;
                (&early.callee, &early.to_caller)
            }
            Negotiation::Open(_) => return None,
        };
        (theirs == body && !ours.is_empty() && !self.is_spliced(identity)).then(|| ours.clone())
    }

    /// The answer to an offer that the far side accepted without usable SDP: built from its SDP `before` if that fits,
    /// else accepting the whole offer.
    pub fn assumed_answer(
        &mut self,
        identity: &Identity,
        to: Side,
        offer: &Bytes,
        before: &Bytes,
    ) -> Result<Bytes, Answer> {
        let is_active =
            |it: &Bytes| Session::parse(it).is_ok_and(|it| it.media().iter().any(sdp::Media::is_active));
        match self.own_answer(identity, to, offer, before) {
            Ok(answer) if is_active(&answer) => Ok(answer),
            _ if self.ports.is_some() => self.own_answer(identity, to, offer, &[]),
            _ => self.describe(identity, to, before, Said::Answer(offer)),
        }
    }

    /// Answers an offer from `to`'s peer on behalf of the far side, with that side's streams, codecs and payload types.
    /// `far` is empty if that side has sent no SDP; then everything allowed is accepted.
    pub fn own_answer(
        &mut self,
        identity: &Identity,
        to: Side,
        offer: &Bytes,
        far: &[u8],
    ) -> Result<Bytes, Answer> {
        let session = Session::parse(offer).map_err(|e| reject::malformed(format!("SDP: {e}")))?;
        if self.ports.is_none() {
            // Media is direct, and the new SDP cannot be sent to the other end.
            return Err(Answer::new(491, "media.mode: the far side can't be asked yet"));
        }
        self.follow_family(identity, to, offer);
        let narrowed = match Session::parse(far) {
            Ok(far) => self.narrowed(identity, to, &far, Said::Answer(offer))?,
            Err(_) => None,
        };
        let far = narrowed.as_deref().unwrap_or(far);
        let translated =
            Session::parse(far).ok().and_then(|far| self.translated(identity, to, &far, Said::Answer(offer)));
        let far = Session::parse(translated.as_deref().unwrap_or(far)).ok();
        let mut refused = self.refused_by(identity, to, &session)?;
        let (mut directions, mut payloads) = (SmallVec::<[Direction; 2]>::new(), SmallVec::<[u8; 16]>::new());
        for (index, media) in session.media().iter().enumerate() {
            let theirs = far.as_ref().and_then(|far| far.media().get(index));
            let theirs = theirs.filter(|theirs| theirs.is_active() && theirs.kind() == media.kind());
            if far.is_some() && theirs.is_none() {
                refused.insert(index);
            }
            let way = theirs.map_or(Direction::SendRecv, sdp::Media::direction);
            let asked = media.direction();
            directions.push(Direction::new(way.sends() && asked.receives(), way.receives() && asked.sends()));
            let known: Option<SmallVec<[_; 8]>> = theirs.map(|theirs| theirs.codecs().collect());
            payloads.extend(media.codecs().filter_map(|codec| {
                if codec.is_telephone_event() {
                    let is_had = takes_events(identity.settings(to)) && theirs.is_none_or(has_digits);
                    return is_had.then_some(codec.payload);
                }
                let same = |it: &sdp::Codec<'_>| it.payload == codec.payload && it.is(codec.name);
                known.as_ref().is_none_or(|known| known.iter().any(same)).then_some(codec.payload)
            }));
        }
        let security = self.securities(identity, to, &session, Said::Answer(offer))?;
        let (codecs, slow_fax) = (Codecs::Only(&payloads), identity.has_slow_fax());
        let two_way = self.two_way(identity, to, directions.iter().copied(), Said::Answer(offer));
        let directions = if two_way.is_empty() { directions } else { two_way };
        let rewrite = Rewrite {
            codecs,
            security: &security,
            refused,
            directions: &directions,
            slow_fax,
            ..Rewrite::default()
        };
        self.write(identity, to, &session, rewrite)
    }

    /// An answer as the offer that its author got wants it: line by line, what it can't have refused. `None`: it answers
    /// something else. With direct media it is the other end's business.
    pub fn fit(&self, offer: &[u8], answer: Bytes) -> Option<Bytes> {
        if self.ports.is_none() || answer.is_empty() || offer.is_empty() {
            return Some(answer);
        }
        let fitted = match (sdp::Session::parse(offer), sdp::Session::parse(&answer)) {
            (Ok(offer), Ok(read)) => sdp::fitted(&offer, &read).ok()?,
            _ => return None,
        };
        Some(fitted.map_or(answer, Bytes::from))
    }

    /// Whether a side's peer knows our media where it is.
    pub fn is_described(&self, identity: &Identity, side: Side) -> bool {
        self.anchor(identity, side).is_none_or(|it| names(&self.ours(side), it.address, it.ports))
    }

    /// Rebuilds our last SDP for this home. Direct media stays where it is.
    pub fn redescribe(&mut self, identity: &Identity, side: Side) {
        let body = self.moved(identity, side);
        self.sent(side, body.unwrap_or_default());
    }

    /// Our last SDP for a side with its present address and ports, the negotiated codecs and the next version.
    fn moved(&mut self, identity: &Identity, side: Side) -> Option<Bytes> {
        let known = self.ours(side);
        let ours = Session::parse(&known).ok().filter(|_| self.is_anchored())?;
        let payloads = negotiated(&ours, &self.theirs(side));
        let mut write = |codecs| self.write(identity, side, &ours, Rewrite { codecs, ..Rewrite::default() });
        write(Codecs::Only(&payloads)).or_else(|_| write(Codecs::Keep)).ok()
    }

    /// An answer that rejects every stream of an offer (RFC 3261 §13.2.1, RFC 3264 §6).
    pub fn refuse_all(&self, identity: &Identity, offer: &[u8]) -> Option<Vec<u8>> {
        let session = Session::parse(offer).ok()?;
        let mut refused = Streams::default();
        (0..session.media().len()).for_each(|index| refused.insert(index));
        let anchor = Some(Anchor { address: self.addresses(identity, Side::Egress).1, ports: &[] });
        let origin = Some(self.origin(identity, Side::Egress, 1));
        session.rewritten(&Rewrite { origin, anchor, refused, ..Rewrite::default() }).ok()
    }
}

/// Whether our SDP has the same streams as the far side's; an assumed answer may not.
fn stands_for(ours: &[u8], theirs: &Session<'_>) -> bool {
    let Ok(ours) = Session::parse(ours) else { return true };
    ours.media().iter().zip(theirs.media()).filter(|(ours, _)| ours.is_active()).all(|(ours, theirs)| {
        let has_codec = ours.payloads().next().is_none_or(|first| theirs.payloads().any(|it| it == first));
        (ours.kind(), ours.direction()) == (theirs.kind(), theirs.direction()) && has_codec
    })
}

/// Whether an SDP names these ports at this address. Unparsable SDP counts as a match, since it cannot be rewritten.
fn names(ours: &[u8], address: IpAddr, ports: &[u16]) -> bool {
    let Ok(session) = Session::parse(ours) else { return true };
    session.media().iter().enumerate().all(|(index, media)| {
        let at = media.endpoint().map_or(address, |endpoint| endpoint.rtp.ip());
        !media.is_active() || (at == address && ports.get(index) == Some(&media.port()))
    })
}

/// Our audio payload types whose codec names also appear in the peer's last SDP.
fn negotiated(ours: &Session<'_>, theirs: &[u8]) -> SmallVec<[u8; 16]> {
    let theirs = Session::parse(theirs).ok();
    let known = |name: &str| {
        let audio = theirs.as_ref().and_then(|session| session.audio());
        audio.is_none_or(|audio| audio.codecs().any(|codec| codec.is(name)))
    };
    let speech = ours.audio().into_iter().flat_map(|audio| audio.codecs());
    speech.filter(|codec| known(codec.name)).map(|codec| codec.payload).collect()
}

/// The caller's SDP, reduced to the negotiated codecs, since the caller gets no new offer.
fn in_use(caller: &Described) -> Bytes {
    let narrowed = || {
        let (ours, theirs) = (Session::parse(&caller.ours).ok()?, Session::parse(&caller.theirs).ok()?);
        let payloads: SmallVec<[u8; 4]> = ours.audio()?.codecs().map(|codec| codec.payload).collect();
        let codecs = Codecs::Only(&payloads);
        theirs.rewritten(&Rewrite { codecs, ..Rewrite::default() }).ok()
    };
    narrowed().map_or_else(|| caller.theirs.clone(), Bytes::from)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_version_of_a_description_changes() {
        let body = Bytes::from_static(b"v=0\r\no=- 7 1 IN IP4 192.0.2.1\r\ns=-\r\nt=0 0\r\n");
        let other: &[u8] = b"v=0\r\no=- 7 65 IN IP4 192.0.2.1\r\ns=-\r\nt=0 0\r\n";
        assert_eq!(under_version(&body, 65), other);
        assert_eq!((o_version(&body), o_version(other)), (1, 65));
    }
}
