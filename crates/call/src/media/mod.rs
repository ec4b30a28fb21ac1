//! The media state of a call: the SDP that each leg has negotiated (RFC 3264), and the relay's configuration from it.

mod addresses;
pub(crate) mod anchoring;
mod answers;
pub(crate) mod digits;
pub(crate) mod early_session;
pub(crate) mod indication;
pub(crate) mod latch;
mod leg_media;
mod offers;
pub(crate) mod playback;
mod relay;
pub(crate) mod restored_ports;
mod rewrite;
pub(crate) mod samples;
mod score;
pub(crate) mod security;
mod timeout;
pub(crate) mod transcoding;
mod versions;

use std::net::{IpAddr, SocketAddr};

use bytes::Bytes;
use machine::museum::planted;
use record::{Admit, CallRecord, Flow, ForeignStream, LegState, Mark, Phase, Ports, Side};
use sdp::{Codecs, Rewrite, Session, Streams};
use sip::OwnedMessage;
use smallvec::SmallVec;

use crate::base::profile::CallProfile;
use crate::base::sides::Sides;
use crate::media::early_session::EarlySession;
use crate::media::latch::Latch;
use crate::media::leg_media::LegMedia;
use crate::media::samples::Samples;
use crate::media::security::SdpRole;
use crate::media::timeout::Inactivity;
use crate::wire::reject::{self, LocalResponse};

/// The media state of a call.
#[derive(Debug, Default)]
pub(crate) struct Media {
    /// Our RTP ports; absent where media goes directly. Once released, they stay for any SDP sent while the call ends.
    ports: Option<Ports>,
    relay: Relay,
    legs: Sides<LegMedia>,
    /// The current SDP at both ends of the bridge, from the answer on.
    agreed: Option<Sides<Described>>,
    /// Present while callees are tried, which a flow also does for an answered caller.
    offers: Option<Offers>,
    /// Whether this owner of the call has written SDP for each side.
    has_written: Sides<bool>,
    /// Whether media may be secured.
    secures: bool,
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
    /// The state that a `record-aware` peer is sent, from the first recording on.
    indication: Option<indication::Indication>,
    /// A message that waits for ports.
    held: Option<Box<(OwnedMessage, Flow)>>,
    /// Upper bounds of the SRTP packet indices.
    marks: Vec<Mark>,
    /// The streams of earlier calls that the relay has reported.
    foreign: Vec<ForeignStream>,
    /// Whether the call was restored from a record.
    resumed: bool,
    /// The peers' learned source addresses; absent if neither is behind NAT.
    latches: Option<Box<Sides<Latch>>>,
    /// Whether `media.timeout` may end the call: not an emergency call, whose caller may be unable to speak.
    may_time_out: bool,
    /// Whether the API holds a party, which its SDP does not show.
    is_held_by_order: bool,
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

/// The SDP while callees are tried.
#[derive(Debug, Default)]
struct Offers {
    /// The caller's offer; empty if there is none.
    invited: Bytes,
    /// The offer in the current attempt's INVITE; empty if there is none.
    sent: Bytes,
    /// The SDP of the current attempt's early dialogs.
    early: Vec<EarlySession>,
    /// For an answered caller: the callee's flow and early dialog that the relay has.
    relayed: Option<Box<(Flow, Option<usize>)>>,
    /// Whether an answered caller has changed its session since `invited`.
    is_outdated: bool,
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
        Described {
            ours,
            theirs,
            latched: None,
        }
    }
}

impl Media {
    /// The media of a call that is admitted.
    pub fn new(profile: &CallProfile, admit: &Admit, offer: Bytes, secures: bool) -> Media {
        let ingress = LegMedia::new(profile, admit.ingress, &offer);
        let egress = LegMedia {
            interface: ingress.interface,
            ..LegMedia::default()
        };
        let asks_offer = offer.is_empty();
        let is_emergency = admit.emergency;
        Media {
            ports: admit.ports.clone(),
            legs: Sides { ingress, egress },
            offers: Some(Offers {
                invited: offer,
                ..Offers::default()
            }),
            secures,
            asks_offer,
            is_emergency,
            may_time_out: !is_emergency,
            ..Media::default()
        }
    }

    /// The media in a record. `offer` is the SDP of its INVITE.
    pub fn restore(profile: &CallProfile, record: &CallRecord, offer: Bytes) -> Media {
        let relay = if record.admit.ports.is_some() {
            Relay::Set { converts: false }
        } else {
            Relay::Unset
        };
        let mut marks = record.marks.clone();
        if planted("srtp-marks-forgotten") {
            marks.clear();
        }
        let refusals = record.refusals();
        // The relay's first entry must have the hold.
        let is_held_by_order = record
            .services
            .as_ref()
            .is_some_and(|services| services.hold.is_some());
        let mut media = Media {
            relay,
            marks,
            foreign: record.foreign.clone(),
            refusals,
            is_held_by_order,
            describes_audio: record.ivr.is_some() || is_held_by_order,
            samples: record
                .services
                .as_deref()
                .map(Samples::of)
                .unwrap_or_default(),
            resumed: true,
            ..Media::new(profile, &record.admit, offer, true)
        };
        let Phase::Answered { confirm, acked } = &record.phase else {
            return media;
        };
        let leg = |side| confirm.leg(side);
        media.asks_offer = confirm.delayed_offer;
        media.legs = Sides::from_fn(|side| {
            let leg = leg(side);
            LegMedia {
                is_record_aware: record.services.is_some()
                    && indication::attribute(&leg.local_sdp).is_some(),
                ..LegMedia::negotiated(profile, leg.flow, &leg.local_sdp, &leg.remote_sdp)
            }
        });
        if record.is_in_flow() {
            // That leg is the application's. A callee gets the origin of its own interface.
            media.legs.egress.origin = None;
            media.legs.egress.under_tls = false;
        }
        if confirm.ingress.latched.or(confirm.egress.latched).is_some() {
            media.latches = Some(Box::new(Sides::from_fn(|side| {
                Latch::restored(leg(side).latched)
            })));
        }
        media.offers = None;
        media.agreed = Some(Sides::from_fn(|side| {
            let LegState {
                local_sdp,
                remote_sdp,
                latched,
                ..
            } = leg(side);
            Described {
                ours: local_sdp.clone(),
                theirs: remote_sdp.clone(),
                latched: *latched,
            }
        }));
        if *acked {
            media.end_setup();
        }
        media
    }

    /// Takes the refusals of a flow's target from a record, so that its INVITE is repeated with the same offer. The
    /// caller's own set-up is over by then.
    pub fn restore_refusals(&mut self, record: &CallRecord) {
        self.refusals = record.refusals();
    }

    pub const fn end_setup(&mut self) {
        self.refusals = 0;
        self.is_emergency = false;
    }

    /// Whether media goes through the relay.
    pub const fn is_anchored(&self) -> bool {
        self.ports.is_some()
    }

    pub fn has_written_sdp(&self, side: Side) -> bool {
        *self.has_written.of(side)
    }

    /// A new leg is offered the ports of a side. A flow that has answered a late offer has written no SDP with them.
    pub fn note_offered(&mut self, side: Side) {
        if self.is_anchored() {
            *self.has_written.of_mut(side) = true;
        }
    }

    pub const fn is_held_by_order(&self) -> bool {
        self.is_held_by_order
    }

    pub const fn set_held_by_order(&mut self, is_held: bool) {
        self.is_held_by_order = is_held;
    }

    pub const fn is_resumed(&self) -> bool {
        self.resumed
    }

    pub const fn asks_offer(&self) -> bool {
        self.asks_offer
    }

    const fn offers(&self) -> Option<&Offers> {
        self.offers.as_ref()
    }

    const fn offers_mut(&mut self) -> Option<&mut Offers> {
        self.offers.as_mut()
    }

    fn early(&self) -> &[EarlySession] {
        self.offers().map_or(&[], |offers| &offers.early)
    }

    /// The caller's offer while callees are tried; else empty.
    pub fn invited(&self) -> Bytes {
        self.offers()
            .map(|offers| offers.invited.clone())
            .unwrap_or_default()
    }

    /// The offer in the current attempt's INVITE; else empty.
    fn offer(&self) -> Bytes {
        self.offers()
            .map(|offers| offers.sent.clone())
            .unwrap_or_default()
    }

    /// The last SDP exchanged with a side, from its answer on.
    pub fn described(&self, side: Side) -> Option<&Described> {
        if self.is_offering(side) {
            None
        } else {
            Some(self.agreed.as_ref()?.of(side))
        }
    }

    fn described_mut(&mut self, side: Side) -> Option<&mut Described> {
        if self.is_offering(side) {
            None
        } else {
            Some(self.agreed.as_mut()?.of_mut(side))
        }
    }

    /// Whether a side's first offer and answer are still open.
    const fn is_offering(&self, side: Side) -> bool {
        self.offers.is_some() && (matches!(side, Side::Egress) || self.agreed.is_none())
    }

    /// The SDP last sent to a side's peer; empty before the callee's answer.
    pub fn ours(&self, side: Side) -> Bytes {
        self.described(side)
            .map(|described| described.ours.clone())
            .unwrap_or_default()
    }

    /// The SDP last received from a side's peer; empty before the callee's answer.
    pub fn theirs(&self, side: Side) -> Bytes {
        self.described(side)
            .map(|described| described.theirs.clone())
            .unwrap_or_default()
    }

    /// Stores the SDP sent to a side's peer, unless it is empty.
    pub fn sent(&mut self, side: Side, ours: Bytes) {
        if !ours.is_empty()
            && let Some(described) = self.described_mut(side)
        {
            described.ours = ours;
        }
    }

    /// Stores a copy of the SDP received from a side's peer, unless it is empty.
    pub fn received(&mut self, side: Side, theirs: &[u8]) {
        if !theirs.is_empty()
            && let Some(described) = self.described_mut(side)
        {
            described.theirs = Bytes::copy_from_slice(theirs);
        }
    }

    /// The call is answered: makes this the SDP at both ends. A caller that is answered already keeps its own.
    pub fn agree_on(&mut self, ingress: Described, egress: Described) {
        let offers = self.offers.take();
        assert!(offers.is_some(), "an answer follows an offer");
        match &mut self.agreed {
            Some(agreed) => agreed.egress = egress,
            None => self.agreed = Some(Sides { ingress, egress }),
        }
    }

    /// The application dials for an answered caller. Callees are offered the codecs that the caller has negotiated, or
    /// `earlier` if it has changed its session since the first of them was called.
    pub fn open_offers(&mut self, earlier: Option<Bytes>) {
        assert!(self.offers.is_none(), "one dialer runs at a time");
        let caller = self
            .described(Side::Ingress)
            .expect("the caller is answered");
        let is_outdated = earlier.is_some();
        let invited = earlier.unwrap_or_else(|| in_use(caller));
        self.offers = Some(Offers {
            invited,
            is_outdated,
            ..Offers::default()
        });
    }

    /// No callee has answered, and the answered caller stays with the application.
    pub fn close_offers(&mut self) {
        assert!(self.agreed.is_some(), "the caller is answered");
        self.restart();
        self.offers = None;
    }

    /// The answered caller changes its session. Gives the SDP from which callees are offered theirs, if any are called.
    pub fn outdate_offers(&mut self) -> Option<Bytes> {
        let offers = self.offers.as_mut()?;
        offers.is_outdated = true;
        Some(offers.invited.clone())
    }

    /// Whether the offer to the callee may differ from the session that an answered caller has by now.
    pub fn is_offer_outdated(&self) -> bool {
        match (&self.offers, self.described(Side::Ingress)) {
            (Some(offers), Some(caller)) => offers.is_outdated || in_use(caller) != offers.invited,
            _ => false,
        }
    }

    /// Runs `work` on the session of the caller and the application, and leaves that of a ringing callee as it is.
    pub fn without_callee<T>(&mut self, work: impl FnOnce(&mut Media) -> T) -> T {
        let Some(offers) = self.offers.take() else {
            return work(self);
        };
        let application = LegMedia {
            under_tls: false,
            ..self.legs.egress.clone()
        };
        let callee = std::mem::replace(&mut self.legs.egress, application);
        let is_recoding = std::mem::take(&mut self.is_recoding);
        let result = work(self);
        self.offers = Some(offers);
        self.legs.egress = callee;
        self.is_recoding = is_recoding;
        result
    }

    /// A session without history, for a new leg's first offer or answer. `may_secure`: keys may be sent on that leg.
    pub fn fresh(
        &self,
        profile: &CallProfile,
        (side, flow): (Side, Flow),
        may_secure: bool,
    ) -> Media {
        let mut legs = self.legs.clone();
        *legs.of_mut(side) = LegMedia {
            under_tls: may_secure,
            ..LegMedia::new(profile, flow, &[])
        };
        Media {
            ports: self.ports.clone(),
            legs,
            secures: self.secures,
            samples: self.samples,
            offers: Some(Offers::default()),
            ..Media::default()
        }
    }

    /// A new leg has a side. Nothing that was learned of the old peer holds for it.
    pub fn replace(
        &mut self,
        profile: &CallProfile,
        (side, flow): (Side, Flow),
        described: Described,
    ) {
        *self.legs.of_mut(side) =
            LegMedia::negotiated(profile, flow, &described.ours, &described.theirs);
        self.marks.retain(|mark| mark.side != side);
        if let Some(latches) = &mut self.latches {
            *latches.of_mut(side) = Latch::default();
        }
        if let Some(known) = self.described_mut(side) {
            *known = described;
        }
    }

    /// Resets the session for a new callee.
    pub fn restart(&mut self) {
        if let Some(offers) = &mut self.offers {
            offers.sent = Bytes::new();
            offers.early = Vec::new();
            offers.relayed = None;
        }
        self.legs.egress.version = 0;
        self.legs.egress.under_tls = false;
        self.is_recoding = false;
    }

    /// The caller's offer as a callee gets it along `flow`; empty where there is none. The same attempt offers the
    /// same, at a successor too. `earlier` is the number of INVITEs before this one with the same Call-ID.
    pub fn egress_offer(
        &mut self,
        profile: &CallProfile,
        flow: Flow,
        earlier: u16,
    ) -> Result<Bytes, LocalResponse> {
        self.restart();
        if self.refusals > 0 {
            // The callee has refused another offer of this session (RFC 3264 §8).
            self.legs.egress.version = earlier.into();
        }
        self.choose_callee_interface(profile, flow);
        let offer = self.invited();
        self.asks_offer = offer.is_empty();
        self.legs.egress.under_tls = flow.is_confidential();
        let ours = if self.asks_offer && self.needs_offer(profile, Side::Egress) {
            self.asks_offer = false;
            self.first_offer(profile)?
        } else {
            self.describe(profile, Side::Egress, &offer, SdpRole::Offer)?
        };
        if self.may_be_costly(profile, &ours) && !self.take_capacity(profile) {
            return Err(reject::no_codec_capacity());
        }
        // Copy the offer, so that the stored slice does not keep the whole INVITE alive.
        let ours = if ours.as_ptr() == offer.as_ptr() {
            sip::shared_copy(&ours)
        } else {
            ours
        };
        if let Some(offers) = self.offers_mut() {
            offers.sent = ours.clone();
        }
        Ok(ours)
    }

    /// The telephone-event for a clock rate, if any, in the SDP last sent to a side's peer. Outer `None`: no SDP was sent.
    fn events_sent(&self, side: Side, clock_rate: u32) -> Option<Option<env::EventFormat>> {
        Some(transcoding::events_for(
            Session::parse(self.last_sent(side)?).ok()?.audio()?,
            clock_rate,
        ))
    }

    /// The SDP last sent to a side's peer, before or after the answer.
    fn last_sent(&self, side: Side) -> Option<&Bytes> {
        if let Some(described) = self.described(side) {
            return Some(&described.ours);
        }
        let offers = self.offers.as_ref()?;
        match side {
            Side::Egress => Some(&offers.sent),
            Side::Ingress => offers
                .early
                .iter()
                .map(|session| &session.to_caller)
                .rfind(|sdp| !sdp.is_empty()),
        }
    }

    /// Whether our last SDP to a side has the present address and ports.
    pub fn is_described(&self, profile: &CallProfile, side: Side) -> bool {
        self.anchor(profile, side)
            .is_none_or(|anchor| names(&self.ours(side), anchor.address, anchor.ports))
    }

    /// Rebuilds our last SDP for this home. Direct media stays where it is.
    pub fn redescribe(&mut self, profile: &CallProfile, side: Side) {
        let body = self.moved(profile, side);
        self.sent(side, body.unwrap_or_default());
    }

    /// Our last SDP for a side with its present address and ports, the negotiated codecs and the next version.
    fn moved(&mut self, profile: &CallProfile, side: Side) -> Option<Bytes> {
        if !self.is_anchored() {
            return None;
        }
        let known = self.ours(side);
        let ours = Session::parse(&known).ok()?;
        let payloads = negotiated(&ours, &self.theirs(side));
        // SDP from the time of direct media has a peer's keys, and may have streams that the relay can't carry.
        let (security, refused) = if self.was_direct(profile, side) {
            (
                self.securities(profile, side, &ours, SdpRole::Offer).ok()?,
                self.refused_by(profile, side, &ours).ok()?,
            )
        } else {
            (SmallVec::new(), Streams::default())
        };
        let mut write = |codecs| {
            self.write(
                profile,
                side,
                &ours,
                Rewrite {
                    codecs,
                    security: &security,
                    refused,
                    ..Rewrite::default()
                },
            )
        };
        write(Codecs::Only(&payloads))
            .or_else(|_| write(Codecs::Keep))
            .ok()
    }
}

/// Whether an SDP names these ports at this address. Unparsable SDP counts as a match, since it cannot be rewritten.
fn names(ours: &[u8], address: IpAddr, ports: &[u16]) -> bool {
    let Ok(session) = Session::parse(ours) else {
        return true;
    };
    session.media().iter().enumerate().all(|(index, media)| {
        let at = media
            .endpoint()
            .map_or(address, |endpoint| endpoint.rtp.ip());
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
    let codecs = ours.audio().into_iter().flat_map(|audio| audio.codecs());
    codecs
        .filter(|codec| known(codec.name))
        .map(|codec| codec.payload)
        .collect()
}

/// The caller's SDP, reduced to the negotiated codecs, since the caller gets no new offer.
fn in_use(caller: &Described) -> Bytes {
    let narrowed = || {
        let ours = Session::parse(&caller.ours).ok()?;
        let theirs = Session::parse(&caller.theirs).ok()?;
        let payloads: SmallVec<[u8; 4]> =
            ours.audio()?.codecs().map(|codec| codec.payload).collect();
        let codecs = Codecs::Only(&payloads);
        theirs
            .rewritten(&Rewrite {
                codecs,
                ..Rewrite::default()
            })
            .ok()
    };
    narrowed().map_or_else(|| caller.theirs.clone(), Bytes::from)
}
