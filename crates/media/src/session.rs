//! A two-sided relayed stream: maps a [`RelayEntry`] to two UDP endpoints and two links, and a playback to a player.

mod offloading;
mod processing;

use std::net::SocketAddr;

use env::{
    AttachmentEvent, Audio, Playback, RelayEntry, RelayEvent, RelayFigures, RelayId, RelayRemote,
    RelaySide, RtpSource, SideConfig, SrtpMark, Tap,
};
use machine::Instant;

use crate::capture::{Capture, CapturedPacket};
use crate::earlier_streams::EarlierStreams;
use crate::endpoint::{Endpoint, EndpointId, Player, Prompt, UdpEndpoint};
use crate::events::Event;
use crate::link::Link;
use crate::packet::Component;
use crate::router::Router;
use crate::verdict::{DropReason, Verdict};

pub use processing::Transmit;

/// The state machine of one relayed stream.
#[derive(Debug)]
pub struct RelaySession {
    id: RelayId,
    unleased: bool,
    tap: Tap,
    router: Router,
    audio: Option<Box<Audio>>,
}

impl RelaySession {
    /// A stream as it has been signalled so far.
    pub fn new(now: Instant, id: RelayId, entry: RelayEntry) -> RelaySession {
        let mut router = Router::new(now);
        for (side, config) in sides(&entry) {
            let resumed = resumed(&entry, side);
            router.add(|id| {
                Endpoint::Udp(UdpEndpoint::new(
                    now,
                    id,
                    entry.kind,
                    config,
                    entry.silence,
                    resumed,
                ))
            });
        }
        router.link(INGRESS, EGRESS);
        router.link(EGRESS, INGRESS);
        let mut session = RelaySession {
            id,
            unleased: entry.unleased,
            tap: entry.tap,
            router,
            audio: None,
        };
        session.apply_formats(now, entry);
        session
    }

    /// Enables [`RelaySession::poll_captured`].
    pub fn with_capture(mut self) -> RelaySession {
        self.router.start_capture(Capture::new(self.tap));
        self
    }

    /// Applies the entry of a new offer or answer. A side that signals another address is received and served only there from
    /// now on. Every latch opens again, but a learned address stays in use until another is learned.
    pub fn update(&mut self, now: Instant, entry: RelayEntry) {
        self.unleased = entry.unleased;
        self.tap = entry.tap;
        if let Some(capture) = self.router.capture_mut() {
            capture.set_tap(entry.tap);
        }
        let listener = self.playback_side();
        let mut is_listener_resumed = false;
        for (side, config) in sides(&entry) {
            if let Some(endpoint) = self.router.udp_mut(endpoint_of(side)) {
                is_listener_resumed |=
                    listener == Some(side) && config.receives && !endpoint.receives();
                let resumed = resumed(&entry, side);
                endpoint.update(now, entry.kind, config, entry.silence, resumed);
            }
        }
        self.apply_formats(now, entry);
        // During hold, the listener's decoder has missed frames.
        if is_listener_resumed && let Some(player) = self.router.player_mut(PLAYER) {
            player.repeat_lead_in();
        }
    }

    fn apply_formats(&mut self, now: Instant, entry: RelayEntry) {
        let running = [RelaySide::Ingress, RelaySide::Egress].map(|side| self.running_tone(side));
        let methods = entry.digits.map(|digits| (digits.ingress, digits.egress));
        let reversed = methods.map(|(ingress, egress)| (egress, ingress));
        for (side, methods) in [(RelaySide::Ingress, methods), (RelaySide::Egress, reversed)] {
            if let Some(link) = self.link_from(side) {
                link.convert_dtmf(methods);
            }
        }
        if entry.audio.is_some() || self.audio.is_some() {
            self.set_audio(now, entry.audio);
        }
        if let Some(processor) = self.router.processor_mut(PROCESSOR)
            && processor.transcodes()
        {
            for (side, key) in running.into_iter().flatten() {
                processor.continue_tone(now, side, key);
            }
        }
    }

    /// A side's tone that its link is sending as an event. A processor that takes over must not detect it again.
    fn running_tone(&mut self, from: RelaySide) -> Option<(RelaySide, char)> {
        Some((from, self.link_from(from)?.running_key()?))
    }

    /// Handles the datagram in the first `length` octets of `buffer`, which is decrypted and encrypted in place. SRTP needs
    /// room for `GROWTH_MAX` more octets. With DTMF conversion the buffer must hold at least `REPLACED_MAX + GROWTH_MAX`.
    pub fn received(
        &mut self,
        now: Instant,
        side: RelaySide,
        component: Component,
        from: SocketAddr,
        buffer: &mut [u8],
        length: usize,
    ) -> Verdict {
        // A recorder's RTCP comes to the ports that its streams are sent from.
        if let Some(processor) = self.router.processor(PROCESSOR)
            && processor.is_recorder(from)
        {
            return Verdict::Drop(DropReason::UnknownSource);
        }
        // Each side has one link to a peer, so there is one delivery, and it is in `buffer`.
        let mut verdict = Verdict::Drop(DropReason::NoDestination);
        let port = (endpoint_of(side), component);
        let received = self
            .router
            .received(now, port, from, buffer, length, |_, delivery| {
                verdict = match delivery {
                    Ok((to, bytes)) => Verdict::Forward {
                        to,
                        length: bytes.len(),
                    },
                    Err(reason) => Verdict::Drop(reason),
                };
            });
        match received {
            Ok(()) => verdict,
            Err(reason) => Verdict::Drop(reason),
        }
    }

    /// Queues a DTMF digit that a side sent by SIP INFO.
    pub fn press(&mut self, now: Instant, side: RelaySide, digit: char, ms: u16) {
        if let Some(processor) = self.router.processor_mut(PROCESSOR) {
            processor.press(now, side.other(), (digit, ms), true);
        }
        if let Some(link) = self.link_from(side) {
            link.press(digit, ms);
        }
    }

    /// Starts or changes the playback; `None` stops it. During a playback, the side that is played to receives no RTP from
    /// the other side, and its DTMF is reported.
    pub fn set_playback(&mut self, now: Instant, playback: Option<Playback>) {
        match (playback, self.router.player_mut(PLAYER)) {
            (Some(playback), Some(player)) => player.change(now, playback),
            (Some(playback), None) => self.router.put(
                PLAYER,
                Endpoint::Player(Box::new(Player::new(now, playback))),
            ),
            (None, Some(player)) => player.stop(),
            (None, None) => {}
        }
        self.relink(now);
    }

    /// Supplies the audio of the playback with this number; `None` if its file cannot be played.
    pub fn load(&mut self, number: u32, prompt: Option<Prompt>) {
        if let Some(player) = self.router.player_mut(PLAYER) {
            player.load(number, prompt);
        }
    }

    /// The side that is being played to. Playback packets are sent from that side's RTP port.
    pub fn playback_side(&self) -> Option<RelaySide> {
        self.router.player(PLAYER)?.side()
    }

    /// Writes the next playback packet that is due into `buffer`, and returns its destination and length.
    pub fn poll_playback(
        &mut self,
        now: Instant,
        buffer: &mut [u8],
    ) -> Option<(SocketAddr, usize)> {
        let mut next = None;
        // Packets that cannot be sent are skipped, so that playback advances during hold.
        while next.is_none() {
            let is_due = self.router.play(now, PLAYER, buffer, |_, delivery| {
                next = delivery.ok().map(|(to, bytes)| (to, bytes.len()));
            });
            if !is_due {
                break;
            }
        }
        next
    }

    /// The last received RTP packet, decrypted. Each packet is returned once.
    pub fn poll_captured(&mut self) -> Option<CapturedPacket<'_>> {
        self.router.capture_mut()?.poll()
    }

    /// Confirms that the checkpoint requested by `RelayEvent::Mark` is committed.
    pub fn recorded(&mut self, side: RelaySide, mark: SrtpMark) {
        if let Some(endpoint) = self.router.udp_mut(endpoint_of(side)) {
            endpoint.recorded(mark);
        }
    }

    /// Reports the sides that are silent at `now`, and forged packets.
    pub fn handle_timeout(&mut self, now: Instant) {
        self.router.handle_timeout(now);
    }

    /// The earliest time at which `handle_timeout` could report silence.
    pub fn poll_timeout(&self) -> Option<Instant> {
        self.router.poll_timeout()
    }

    /// The next event.
    #[inline]
    pub fn poll_event(&mut self) -> Option<RelayEvent> {
        // The player's events name no side.
        let side = |endpoint| {
            if endpoint == EGRESS {
                RelaySide::Egress
            } else {
                RelaySide::Ingress
            }
        };
        let next = self
            .router
            .poll_event()
            .map(|(endpoint, event)| (side(endpoint), event));
        let id = self.id;
        let (side, event) = next.or_else(|| self.router.processor_mut(PROCESSOR)?.poll_event())?;
        Some(match event {
            Event::Latched(remote) => RelayEvent::Latched { id, side, remote },
            Event::Foreign(source) => RelayEvent::Foreign { id, side, source },
            Event::Dropped(host) => RelayEvent::Dropped { id, side, host },
            Event::Silent => RelayEvent::Silent { id, side },
            Event::Resumed => RelayEvent::Resumed { id, side },
            Event::Forged(packets) => RelayEvent::Forged { id, side, packets },
            Event::Mark(mark) => RelayEvent::Mark { id, side, mark },
            Event::Info { digit, ms } => RelayEvent::InfoDigit {
                id,
                side,
                digit,
                ms,
            },
            Event::Finished { number, had_audio } => RelayEvent::PlaybackFinished {
                id,
                number,
                had_audio,
            },
            Event::Digit(digit) => RelayEvent::Digit { id, digit },
            Event::Undecodable(number) => RelayEvent::Attachment {
                id,
                number,
                event: AttachmentEvent::UNDECODABLE,
            },
            Event::Finishing(number) => RelayEvent::Attachment {
                id,
                number,
                event: AttachmentEvent::Closed,
            },
        })
    }

    /// Whether the stream is relayed even without a lease.
    pub const fn is_unleased(&self) -> bool {
        self.unleased
    }

    /// The statistics so far.
    pub fn figures(&self) -> RelayFigures {
        let figures = |id| {
            self.router
                .udp(id)
                .map(UdpEndpoint::figures)
                .unwrap_or_default()
        };
        RelayFigures {
            ingress: figures(INGRESS),
            egress: figures(EGRESS),
        }
    }

    /// The address at which a side steadily sends and receives RTP. The shell may `connect` its socket to it, which is cheaper
    /// and filters out other sources. `None` as soon as the side stops sending, since it may have moved to another port; the
    /// socket must then be disconnected.
    pub fn steady(&self, now: Instant, side: RelaySide) -> Option<SocketAddr> {
        self.router.udp(endpoint_of(side))?.steady(now)
    }

    /// The addresses that a side's media is currently sent to.
    pub fn remote(&self, side: RelaySide) -> Option<RelayRemote> {
        self.router.udp(endpoint_of(side))?.remote()
    }

    /// The address of a side's RTP port.
    pub fn local(&self, side: RelaySide) -> SocketAddr {
        self.router
            .udp(endpoint_of(side))
            .expect("each side has a UDP endpoint")
            .local()
    }

    /// Adds the streams that a side's port has received before this session had it.
    pub fn inherit(&mut self, now: Instant, side: RelaySide, streams: EarlierStreams) {
        self.endpoint(side).earlier_streams().merge(now, streams);
    }

    /// See [`env::Relay::set_advertised`].
    pub fn set_advertised(&mut self, side: RelaySide, is_advertised: bool) {
        self.endpoint(side).set_advertised(is_advertised);
    }

    /// See [`env::Relay::block`].
    pub fn block(&mut self, now: Instant, side: RelaySide, source: RtpSource) {
        self.endpoint(side).earlier_streams().block(now, source);
    }

    /// At the end of the session, takes the streams that the next one on a side's port must inherit.
    pub fn take_streams(&mut self, now: Instant, side: RelaySide) -> EarlierStreams {
        self.endpoint(side).take_streams(now)
    }

    fn endpoint(&mut self, side: RelaySide) -> &mut UdpEndpoint {
        self.router
            .udp_mut(endpoint_of(side))
            .expect("each side has a UDP endpoint")
    }

    /// The link from this side to the other.
    fn link_from(&mut self, side: RelaySide) -> Option<&mut Link> {
        self.router
            .link_mut(endpoint_of(side), endpoint_of(side.other()))
    }
}

const fn endpoint_of(side: RelaySide) -> EndpointId {
    match side {
        RelaySide::Ingress => INGRESS,
        RelaySide::Egress => EGRESS,
    }
}

const fn sides(entry: &RelayEntry) -> [(RelaySide, &SideConfig); 2] {
    [
        (RelaySide::Ingress, &entry.ingress),
        (RelaySide::Egress, &entry.egress),
    ]
}

/// The SRTP checkpoints that earlier owners of the call committed for one side.
fn resumed(entry: &RelayEntry, side: RelaySide) -> Option<Vec<SrtpMark>> {
    let marks = entry.resumed.as_ref()?;
    let own = marks.iter().filter(|(at, _)| *at == side);
    Some(own.map(|(_, mark)| *mark).collect())
}

// The endpoints, in the order in which they are added.
const INGRESS: EndpointId = EndpointId::new(0);
const EGRESS: EndpointId = EndpointId::new(1);
const PLAYER: EndpointId = EndpointId::new(2);
const PROCESSOR: EndpointId = EndpointId::new(3);

#[cfg(test)]
mod digit_tests;
#[cfg(test)]
mod late_decoder_tests;
#[cfg(test)]
mod playback_tests;
#[cfg(test)]
mod report_tests;
#[cfg(test)]
mod screening_tests;
#[cfg(test)]
mod tests;
#[cfg(test)]
mod third_host_tests;
#[cfg(test)]
mod transfer_tests;
