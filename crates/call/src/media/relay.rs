//! Configures the relay from the SDP of a call, and keeps its ports, learned addresses and SRTP marks.

use std::net::{IpAddr, SocketAddr};

use env::{RelayEntry, RelayKind, RelayRemote, RelaySide, SideConfig, SrtpMark, Tap};
use machine::museum::planted;
use record::{CdrEvent, Change, Flow, ForeignStream, Mark, Ports, Rehome, Side};
use sdp::{Direction, Session};
use sip::{Message, OwnedMessage};
use smallvec::SmallVec;
use trunk::settings::Nat;

use crate::base::call_context::{CallContext, Waiting};
use crate::base::io::{Event, RelayChange};
use crate::base::profile::CallProfile;
use crate::base::sides::Sides;
use crate::media::digits::{conversion, received_event_payloads, to_convert};
use crate::media::transcoding::audio_of;
use crate::media::{Media, Relay, latch};
use crate::wire::description::description;
use crate::wire::ports::STREAMS_MAX;
use crate::wire::sdp_lines::media_line_count;

impl Media {
    /// Configures the relay for the two ends of a bridge, by their signalling flows. The application has none.
    pub fn relay_answered(&mut self, cx: &mut CallContext, caller: Flow, callee: Option<Flow>) {
        // The early media of a flow's target goes on when the caller's session changes.
        if let Some(&(egress, early)) = self
            .offers
            .as_ref()
            .and_then(|offers| offers.relayed.as_deref())
        {
            return self.relay_ringing(
                cx,
                Sides {
                    ingress: caller,
                    egress,
                },
                early,
            );
        }
        let ingress = self.theirs(Side::Ingress);
        let egress = callee
            .map(|_| self.theirs(Side::Egress))
            .unwrap_or_default();
        let flows = Sides {
            ingress: caller,
            egress: callee.unwrap_or(caller.of_application()),
        };
        self.describes_audio |= callee.is_none();
        self.set_relay(
            cx,
            Sides {
                ingress: &ingress,
                egress: &egress,
            },
            flows,
            callee.is_some(),
        );
        self.restart_timeout(cx, callee.is_some());
    }

    /// Configures the relay from the current SDP of both peers. `answered`: silence detection starts now.
    /// `flows`: the signalling flow of each side.
    pub(super) fn set_relay(
        &mut self,
        cx: &mut CallContext,
        theirs: Sides<&[u8]>,
        flows: Sides<Flow>,
        answered: bool,
    ) {
        let ports = Sides::from_fn(|side| {
            self.anchor(cx, side)
                .map(|anchor| SmallVec::<[u16; 2]>::from_slice(anchor.ports))
                .unwrap_or_default()
        });
        if !self.holds_ports() {
            return;
        }
        let mut converts = false;
        let mut transcodes = false;
        let near = Session::parse(theirs.ingress).ok();
        let far = Session::parse(theirs.egress).ok();
        let mut is_first = true;
        for (index, (in_port, out_port)) in ports.ingress.iter().zip(&ports.egress).enumerate() {
            let caller = media_facts(near.as_ref(), index, flows.ingress);
            let callee = media_facts(far.as_ref(), index, flows.egress);
            let (is_rtp, clock_rate) = match callee.or(caller) {
                Some(facts) => (facts.is_rtp, facts.clock_rate),
                // A stream that has ended keeps its entry, and silence is expected on it.
                None if self.relay != Relay::Unset => (true, 8000),
                None => continue,
            };
            let is_over = near.is_some() && far.is_some() && (caller.is_none() || callee.is_none());
            let kind = if is_rtp {
                RelayKind::Rtp { clock_rate }
            } else {
                RelayKind::Datagrams
            };
            let keys = |side, session: Option<&Session<'_>>| {
                self.keys(
                    cx,
                    side,
                    index,
                    session.and_then(|session| session.media().get(index)),
                )
            };
            let silence = if answered && is_rtp && !is_over {
                cx.silence()
            } else {
                None
            };
            let streams = (media(&near, index), media(&far, index));
            let audio = self.audio(
                cx,
                index,
                Sides {
                    ingress: streams.0,
                    egress: streams.1,
                },
            );
            let is_transcoded = audio.as_ref().is_some_and(|audio| audio.is_transcoded);
            let digits = if is_transcoded {
                None
            } else {
                conversion(cx, streams, |side, rate| self.events_sent(side, rate))
            };
            converts = converts || digits.is_some();
            transcodes = transcodes || is_transcoded;
            let mut entry = RelayEntry {
                kind,
                ingress: SideConfig {
                    keys: keys(Side::Ingress, near.as_ref()),
                    ..self.relay_side(cx, Side::Ingress, *in_port, &flows.ingress, caller)
                },
                egress: SideConfig {
                    keys: keys(Side::Egress, far.as_ref()),
                    ..self.relay_side(cx, Side::Egress, *out_port, &flows.egress, callee)
                },
                unleased: false,
                resumed: self.resumed(index),
                silence,
                tap: Tap {
                    call: cx.id().0,
                    digits: event_payloads([&near, &far], index) | received_event_payloads(digits),
                },
                digits,
                audio,
            };
            self.relay = Relay::Set {
                converts: converts || transcodes,
            };
            let index = u8::try_from(index).unwrap_or(u8::MAX);
            if !is_over && std::mem::take(&mut is_first) {
                latch::signal(&mut self.latches, index, &mut entry);
            }
            cx.relay(RelayChange::Set(index, Box::new(entry)));
        }
        self.note_transcoding(cx, transcodes);
        self.propose_latches(cx);
    }

    /// The relay's configuration for one side of a stream, without its keys.
    fn relay_side(
        &self,
        profile: &CallProfile,
        side: Side,
        port: u16,
        flow: &Flow,
        media: Option<MediaFacts>,
    ) -> SideConfig {
        let config = side_config(
            self.addresses(profile, side).0,
            port,
            profile.nat(side, flow),
            flow.remote.ip(),
            media,
        );
        // The first packet of a peer corrects a wrong guess, so there is none for a peer that does not send.
        let named = config
            .remote
            .filter(|remote| config.sends && remote.rtp.ip() != flow.remote.ip());
        let latch_networks = match profile.settings(side) {
            Some(settings) if !flow.is_internal() => settings.media.latch_networks.clone(),
            _ => Vec::new(),
        };
        SideConfig {
            latch_networks,
            learned: named.and_then(|named| latch::presume(profile, side, flow, named.rtp)),
            ..config
        }
    }

    /// Keeps the result of a completed offer and answer.
    fn note_transcoding(&mut self, cx: &mut CallContext, transcodes: bool) {
        if self.offers().is_none() {
            self.is_recoding = transcodes;
            if transcodes {
                cx.note(CdrEvent::Transcoded);
            }
        }
    }

    /// The SRTP marks of a stream, which the relay needs for a restored call.
    fn resumed(&self, index: usize) -> Option<Vec<(RelaySide, SrtpMark)>> {
        let of_stream = |mark: &&Mark| usize::from(mark.stream) == index;
        let marks = self
            .marks
            .iter()
            .filter(of_stream)
            .map(|mark| (mark.side.into(), (*mark).into()));
        self.resumed.then(|| marks.collect())
    }

    /// Whether a side's peer should be sending media to the relay.
    pub fn is_expected_from(&self, side: Side) -> bool {
        let sends = |media: &sdp::Media<'_>| media.is_active() && media.direction().sends();
        self.holds_ports()
            && Session::parse(&self.theirs(side))
                .is_ok_and(|session| session.media().iter().any(sends))
    }

    /// Whether it has ports, and has not given them back.
    pub fn holds_ports(&self) -> bool {
        self.is_anchored() && self.relay != Relay::Released
    }

    /// The same session for a call that has ended at another node.
    pub fn without_relay(mut self) -> Media {
        self.relay = Relay::Released;
        self
    }

    /// Removes the call from the relay. Gives whether its statistics follow, as `Input::Quality`.
    pub fn release(&mut self, cx: &mut CallContext) -> bool {
        if self.holds_ports() {
            cx.relay(RelayChange::Remove);
        }
        let had_entries = matches!(self.relay, Relay::Set { .. });
        self.relay = Relay::Released;
        had_entries
    }

    /// The relay has learned where a side really sends from.
    pub fn latched(&mut self, cx: &mut CallContext, side: Side, stream: u8, address: SocketAddr) {
        if let Some(latches) = &mut self.latches {
            latches.of_mut(side).learn(stream, address);
        }
        self.propose_latches(cx);
        if cx.is_answered() {
            cx.note(CdrEvent::Latched);
        }
    }

    /// Commits the latched addresses: a new owner could not relearn that of a peer that only receives.
    fn propose_latches(&mut self, cx: &mut CallContext) {
        if self.latches.is_none() || !cx.is_answered() {
            return;
        }
        for side in Side::BOTH {
            let learned = self
                .latches
                .as_ref()
                .and_then(|latches| latches.of(side).learned());
            if let Some(described) = self.described_mut(side)
                && learned != described.latched
                && cx.context().features().records_moves
            {
                described.latched = learned;
                cx.lazy(Change::Latched(side, learned));
            }
        }
    }

    /// The command that sends the digit in a side's INFO to the far side, if that uses another DTMF mode.
    pub fn convert_info(
        &self,
        profile: &CallProfile,
        side: Side,
        request: &Message<'_>,
    ) -> Option<RelayChange> {
        if self.relay != (Relay::Set { converts: true }) {
            return None;
        }
        let (digit, ms) = to_convert(profile, side, request)?;
        let theirs = if self.described(side).is_some() {
            self.theirs(side)
        } else {
            self.invited()
        };
        let is_audio =
            |media: &sdp::Media<'_>| media.is_active() && media.kind() == sdp::MediaKind::Audio;
        let stream = Session::parse(&theirs)
            .ok()
            .and_then(|session| u8::try_from(session.media().iter().position(is_audio)?).ok());
        Some(RelayChange::ConvertDigit(
            stream.unwrap_or(0),
            side,
            digit,
            ms,
        ))
    }

    /// Holds a message whose SDP has more streams than there are ports, and asks for more. Gives any other back.
    pub fn hold(
        &mut self,
        cx: &mut CallContext,
        message: OwnedMessage,
        flow: Flow,
    ) -> Option<OwnedMessage> {
        if !cx.is_active() || self.held.is_some() {
            return Some(message);
        }
        let Some(missing) = self.missing_streams(&message.view()) else {
            return Some(message);
        };
        // The reserve is for the audio of emergency calls, not for streams that are added to it.
        let mut ranges = cx.ranges();
        ranges.is_emergency = ranges.is_emergency && self.lacks_audio_ports(&message.view());
        self.held = Some(Box::new((message, flow)));
        cx.relay(RelayChange::Add(missing, ranges));
        None
    }

    /// Whether the first audio stream of a message's SDP has no ports yet.
    fn lacks_audio_ports(&self, message: &Message<'_>) -> bool {
        let known = self.ports.as_ref().map_or(0, |ports| ports.ingress.len());
        let session = description(message).and_then(|body| Session::parse(body).ok());
        session
            .as_ref()
            .and_then(audio_of)
            .is_some_and(|(index, _)| index >= known)
    }

    fn missing_streams(&self, message: &Message<'_>) -> Option<usize> {
        let known = self.ports.as_ref()?.ingress.len();
        let body = description(message)?;
        let is_initial = message.is_request() && message.to_tag().ok().flatten().is_none();
        // Most SDP adds no stream and need not be parsed.
        if is_initial || media_line_count(body) <= known {
            return None;
        }
        let session = Session::parse(body).ok()?;
        let unrelayable = session.unrelayable();
        let is_carried = |stream: &usize| {
            session
                .media()
                .get(*stream)
                .is_some_and(sdp::Media::is_active)
                && !unrelayable.contains(*stream)
        };
        (known..session.media().len().min(STREAMS_MAX))
            .rfind(is_carried)
            .map(|last| last + 1 - known)
    }

    /// Proposes further ports. Gives whether the held message waits for that commit.
    pub fn add_ports(&mut self, cx: &mut CallContext, more: Ports, local: SocketAddr) -> bool {
        if self.relay == Relay::Released {
            return false;
        }
        let Some(ports) = self.ports.as_mut() else {
            return false;
        };
        let streams = more.ingress.len();
        ports.ingress.extend(more.ingress);
        ports.egress.extend(more.egress);
        self.extend_fallbacks(cx, streams);
        self.propose_ports(cx, local, Waiting::Ports);
        true
    }

    pub fn take_held(&mut self) -> Option<(OwnedMessage, Flow)> {
        self.held.take().map(|held| *held)
    }

    /// Commits the address and ports of the call in this home.
    pub fn propose_ports(&self, cx: &mut CallContext, local: SocketAddr, waiting: Waiting) {
        cx.propose(
            Change::Rehome(Box::new(Rehome {
                local,
                ports: self.ports.clone(),
            })),
            waiting,
        );
    }

    /// Records a stream of an earlier call, so that a successor drops it too.
    pub fn propose_foreign(&mut self, cx: &mut CallContext, stream: ForeignStream) {
        if !cx.is_active() || self.foreign.contains(&stream) || self.foreign.len() >= FOREIGN_MAX {
            return;
        }
        self.foreign.push(stream);
        cx.report(Event::ForeignStream(stream.from));
        if planted("foreign-stream-forgotten") {
            return;
        }
        if cx.context().features().records_foreign_streams {
            cx.lazy(Change::Foreign(stream));
        }
    }

    /// Names the source of dropped media in the log and the CDR.
    pub fn note_dropped(cx: &mut CallContext, side: Side, host: IpAddr) {
        cx.report(Event::MediaDropped(side, host));
        if cx.context().features().names_dropped_media {
            let event = match side {
                Side::Ingress => CdrEvent::MediaDroppedFromCaller,
                Side::Egress => CdrEvent::MediaDroppedFromCallee,
            };
            cx.note_with(event, host);
        }
    }

    /// Proposes a mark that the relay has asked for.
    pub fn propose_mark(cx: &mut CallContext, mark: Mark) {
        if cx.is_active()
            && !cx
                .waiting()
                .any(|waiting| matches!(waiting, Waiting::Mark(proposed) if *proposed == mark))
        {
            cx.propose(Change::Mark(mark), Waiting::Mark(mark));
        }
    }

    /// Confirms all committed marks again. The relay stops sending at a mark whose confirmation it lacks.
    pub fn repeat_marks(&self, cx: &mut CallContext) {
        for mark in &self.marks {
            cx.relay(RelayChange::Recorded(*mark));
        }
    }

    pub fn mark_committed(&mut self, cx: &mut CallContext, mark: Mark) {
        mark.note(&mut self.marks);
        cx.relay(RelayChange::Recorded(mark));
    }
}

/// What the relay needs to know of one stream of an SDP.
#[derive(Clone, Copy)]
struct MediaFacts {
    endpoint: Option<sdp::Endpoint>,
    direction: Direction,
    is_rtp: bool,
    clock_rate: u32,
    /// Whether the address is unconfirmed, because the SDP has a host name.
    is_guess: bool,
}

/// The relay's parameters for one stream of an SDP, if the stream is active.
fn media_facts(session: Option<&Session<'_>>, index: usize, flow: Flow) -> Option<MediaFacts> {
    let media = session?
        .media()
        .get(index)
        .filter(|media| media.is_active())?;
    let clock_rate = media.codec().map_or(8000, |codec| codec.clock_rate);
    // A host name (RFC 4566 §5.7) stands for the address of the peer's signalling.
    let named = media.named_endpoint(flow.remote.ip());
    Some(MediaFacts {
        endpoint: media.endpoint().or(named),
        direction: media.direction(),
        is_rtp: media.transport().is_rtp(),
        clock_rate,
        is_guess: named.is_some(),
    })
}

/// One stream of an SDP.
fn media<'s, 'a>(session: &'s Option<Session<'a>>, index: usize) -> Option<&'s sdp::Media<'a>> {
    session.as_ref()?.media().get(index)
}

/// A bitmask of the telephone-event payload types in either SDP.
fn event_payloads(sessions: [&Option<Session<'_>>; 2], index: usize) -> u128 {
    let media = sessions
        .into_iter()
        .flatten()
        .filter_map(|session| session.media().get(index));
    let digits = media
        .flat_map(|media| media.codecs())
        .filter(|codec| codec.is_telephone_event());
    digits.fold(0, |all, codec| {
        all | 1u128
            .checked_shl(u32::from(codec.payload))
            .unwrap_or_default()
    })
}

fn side_config(
    ours: IpAddr,
    port: u16,
    nat: Nat,
    signalled_from: IpAddr,
    media: Option<MediaFacts>,
) -> SideConfig {
    let endpoint = media.and_then(|media| media.endpoint);
    let direction = media.map(|media| media.direction);
    // Outside `media.latch_networks`, only the signalling address may be latched (I-37).
    let differs = media.is_some_and(|media| media.is_guess)
        || endpoint.is_some_and(|endpoint| endpoint.rtp.ip() != signalled_from);
    let latch = match nat {
        Nat::Never => None,
        Nat::Always => Some(signalled_from),
        Nat::Auto => differs.then_some(signalled_from),
    };

    SideConfig {
        local: SocketAddr::new(ours, port),
        remote: endpoint.map(|endpoint| RelayRemote {
            rtp: endpoint.rtp,
            rtcp: endpoint.rtcp,
        }),
        latch,
        latch_networks: Vec::new(),
        learned: None,
        sends: direction.is_some_and(sdp::Direction::sends),
        receives: direction.is_none_or(sdp::Direction::receives),
        keys: None,
    }
}

/// The most foreign streams that a call records. Anybody can send to its ports, and each costs a commit.
const FOREIGN_MAX: usize = 8;
