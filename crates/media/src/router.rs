//! The endpoints of one stream and the links between them.
//!
//! A packet is validated and decrypted once, by the endpoint that receives it, and then follows every link from that
//! endpoint. It is copied only for a link that changes it (a transform, or SRTP at the destination) while a later link still
//! needs the original.

use std::net::SocketAddr;

use env::RelaySide;
use machine::Instant;
use smallvec::SmallVec;

use crate::capture::Capture;
use crate::dtmf::converter::REPLACED_MAX;
use crate::dtmf::reports;
use crate::endpoint::{Endpoint, EndpointId, Player, UdpEndpoint};
use crate::events::{Event, Events};
use crate::link::Link;
use crate::offload::{Forwarded, Offload};
use crate::packet::{Component, Packet};
use crate::processor::Processor;
use crate::srtp::GROWTH_MAX;
use crate::verdict::DropReason;

/// The outcome of one link to a UDP endpoint: the destination address and the datagram to send.
pub(crate) type Delivery<'a> = Result<(SocketAddr, &'a [u8]), DropReason>;

/// Routes packets between any number of endpoints.
#[derive(Debug)]
pub(crate) struct Router {
    endpoints: SmallVec<[Endpoint; 2]>,
    links: SmallVec<[Link; 2]>,
    events: Events,
    capture: Option<Box<Capture>>,
    /// The buffer for copies; empty until the first one.
    scratch: Vec<u8>,
}

impl Router {
    pub fn new(now: Instant) -> Router {
        Router {
            endpoints: SmallVec::new(),
            links: SmallVec::new(),
            events: Events::new(now),
            capture: None,
            scratch: Vec::new(),
        }
    }

    /// Adds the endpoint that `build` makes for the next id. Ids count up from 0.
    pub fn add(&mut self, build: impl FnOnce(EndpointId) -> Endpoint) -> EndpointId {
        let id = EndpointId::new(
            u8::try_from(self.endpoints.len()).expect("a stream has few endpoints"),
        );
        self.endpoints.push(build(id));
        id
    }

    /// Sets the endpoint with this id.
    pub fn put(&mut self, id: EndpointId, endpoint: Endpoint) {
        if self.endpoints.len() <= id.index() {
            self.endpoints
                .resize_with(id.index() + 1, || Endpoint::Vacant);
        }
        self.endpoints[id.index()] = endpoint;
    }

    /// Adds a link without a transform. A link from a player pauses the RTP of all other peers to the same endpoint.
    pub fn link(&mut self, from: EndpointId, to: EndpointId) {
        // Players and processors only read. With their links first, the last link to a peer can work in place.
        let at = if self.udp(to).is_none() {
            0
        } else {
            self.links.len()
        };
        self.links.insert(at, Link::new(from, to));
        self.update_pauses();
    }

    /// Removes all links from and to an endpoint.
    pub fn unlink(&mut self, endpoint: EndpointId) {
        self.links
            .retain(|link| link.from() != endpoint && link.to() != endpoint);
        self.update_pauses();
    }

    fn update_pauses(&mut self) {
        let is_player =
            |id: EndpointId| matches!(self.endpoints.get(id.index()), Some(Endpoint::Player(_)));
        let played_to: SmallVec<[EndpointId; 2]> = self
            .links
            .iter()
            .filter(|link| is_player(link.from()))
            .map(Link::to)
            .collect();
        for link in &mut self.links {
            link.set_paused(!is_player(link.from()) && played_to.contains(&link.to()));
        }
    }

    /// Handles the datagram in the first `length` octets of `buffer`, which arrived on a port of `endpoint`. Calls `deliver`
    /// once for each link to a UDP endpoint. The last link's datagram stays in `buffer`.
    #[inline]
    pub fn received(
        &mut self,
        now: Instant,
        (endpoint, component): (EndpointId, Component),
        from: SocketAddr,
        buffer: &mut [u8],
        length: usize,
        deliver: impl FnMut(EndpointId, Delivery<'_>),
    ) -> Result<(), DropReason> {
        let Some(Endpoint::Udp(source)) = self.endpoints.get_mut(endpoint.index()) else {
            return Err(DropReason::UnknownSource);
        };
        let bytes = buffer.get_mut(..length).ok_or(DropReason::Invalid)?;
        let packet = source.receive(now, component, from, bytes, &mut self.events)?;
        if let (Some(capture), Some(header)) = (&mut self.capture, packet.header()) {
            capture.record(source.local(), packet.bytes(buffer), header.payload);
        }
        if component == Component::Rtcp {
            self.correct_reports(
                endpoint,
                buffer.get_mut(..packet.length()).unwrap_or_default(),
            );
        }
        let is_sent = self.forward(now, endpoint, packet, buffer, deliver);
        if is_sent
            && component == Component::Rtp
            && let Some(source) = self.udp_mut(endpoint)
        {
            source.count_relayed();
        }
        Ok(())
    }

    /// Corrects the RTCP from an endpoint for the DTMF conversion on the links from and to it.
    fn correct_reports(&self, endpoint: EndpointId, compound: &mut [u8]) {
        let sent = self
            .links
            .iter()
            .filter(|link| link.from() == endpoint)
            .find_map(Link::omitted);
        let received = self
            .links
            .iter()
            .filter(|link| link.to() == endpoint)
            .find_map(Link::omitted);
        if sent.is_some() || received.is_some() {
            reports::correct(compound, sent, received);
        }
    }

    /// Generates a player's next packet in `buffer` and delivers it like a received one. Returns false if none is due.
    pub fn play(
        &mut self,
        now: Instant,
        endpoint: EndpointId,
        buffer: &mut [u8],
        deliver: impl FnMut(EndpointId, Delivery<'_>),
    ) -> bool {
        let Some(Endpoint::Player(player)) = self.endpoints.get_mut(endpoint.index()) else {
            return false;
        };
        let next = player.poll(now, buffer);
        if let Some((number, had_audio)) = player.poll_finished() {
            self.events
                .push(endpoint, Event::Finished { number, had_audio });
        }
        let Some((header, length)) = next else {
            return false;
        };
        let packet = Packet::new(Component::Rtp, Some(header), length);
        // A processor also needs the clip, which a packet does not carry.
        for link in self.links.iter().filter(|link| link.from() == endpoint) {
            let ends = [endpoint.index(), link.to().index()];
            if let Ok([Endpoint::Player(player), Endpoint::Processor(processor)]) =
                self.endpoints.as_mut_slice().get_disjoint_mut(ends)
            {
                processor.play(now, &header, packet.payload(buffer), player.last_frame());
            }
        }
        self.forward(now, endpoint, packet, buffer, deliver);
        true
    }

    /// Carries a decrypted packet over every link from `source`. Returns true if a datagram is to be sent.
    #[inline]
    fn forward(
        &mut self,
        now: Instant,
        source: EndpointId,
        packet: Packet,
        buffer: &mut [u8],
        mut deliver: impl FnMut(EndpointId, Delivery<'_>),
    ) -> bool {
        let Router {
            endpoints,
            links,
            events,
            scratch,
            ..
        } = self;
        // A processor serves the first two endpoints. It gets a player's packets in `play`.
        let side = [RelaySide::Ingress, RelaySide::Egress]
            .get(source.index())
            .copied();
        let mut rest = links.as_mut_slice();
        let mut is_sent = false;
        while let [link, later @ ..] = rest {
            rest = later;
            if link.from() != source {
                continue;
            }
            match endpoints.get_mut(link.to().index()) {
                Some(Endpoint::Udp(destination)) => {
                    let rewrites = link.has_transform() || destination.uses_srtp();
                    let needs_copy = rewrites && rest.iter().any(|later| later.from() == source);
                    let buffer = if needs_copy {
                        copy(packet.bytes(buffer), scratch)
                    } else {
                        &mut *buffer
                    };
                    let sent = link
                        .carry(packet, buffer, events)
                        .and_then(|packet| destination.send(now, packet, buffer, events));
                    is_sent |= sent.is_ok();
                    deliver(
                        link.to(),
                        sent.map(|(to, length)| (to, buffer.get(..length).unwrap_or_default())),
                    );
                }
                Some(Endpoint::Player(player)) => {
                    let digit = packet
                        .header()
                        .and_then(|header| player.detect(now, &header, packet.payload(buffer)));
                    if let Some(digit) = digit {
                        events.push(link.to(), Event::Digit(digit));
                    }
                }
                Some(Endpoint::Processor(processor)) => {
                    if let Some(side) = side {
                        processor.receive(now, side, packet, buffer);
                        is_sent |= processor.transcodes();
                    }
                }
                Some(Endpoint::Vacant) | None => {}
            }
        }
        is_sent
    }

    /// Prepares a generated packet for a peer, and gives its destination and length.
    pub fn send(
        &mut self,
        now: Instant,
        to: EndpointId,
        packet: Packet,
        buffer: &mut [u8],
    ) -> Option<(SocketAddr, usize)> {
        let Endpoint::Udp(destination) = self.endpoints.get_mut(to.index())? else {
            return None;
        };
        destination.send(now, packet, buffer, &mut self.events).ok()
    }

    /// The rule for an endpoint's RTP, if that follows one plain link and is not captured.
    pub fn offload(&self, from: EndpointId) -> Option<Offload> {
        let mut links = self.links.iter().filter(|link| link.from() == from);
        let link = links.next()?;
        if !link.is_plain() || links.next().is_some() || self.capture.is_some() {
            return None;
        }
        self.udp(from)?.offload(self.udp(link.to())?)
    }

    /// Takes the kernel's report of an endpoint's RTP.
    pub fn forwarded(&mut self, from: EndpointId, forwarded: &Forwarded) {
        if let Some(Endpoint::Udp(endpoint)) = self.endpoints.get_mut(from.index()) {
            endpoint.forwarded(forwarded, &mut self.events);
        }
    }

    /// Lets every endpoint report silence and authentication failures.
    pub fn handle_timeout(&mut self, now: Instant) {
        for endpoint in &mut self.endpoints {
            if let Endpoint::Udp(endpoint) = endpoint {
                endpoint.handle_timeout(now, &mut self.events);
            }
        }
    }

    /// The earliest time at which an endpoint will count as silent.
    pub fn poll_timeout(&self) -> Option<Instant> {
        let deadline = |endpoint: &Endpoint| match endpoint {
            Endpoint::Udp(endpoint) => endpoint.poll_timeout(),
            Endpoint::Player(_) | Endpoint::Processor(_) | Endpoint::Vacant => None,
        };
        self.endpoints.iter().filter_map(deadline).min()
    }

    #[inline]
    pub fn poll_event(&mut self) -> Option<(EndpointId, Event)> {
        self.events.pop()
    }

    /// From now on, keeps the last received RTP packet of any endpoint.
    pub fn start_capture(&mut self, capture: Capture) {
        self.capture = Some(Box::new(capture));
    }

    pub fn capture_mut(&mut self) -> Option<&mut Capture> {
        self.capture.as_deref_mut()
    }

    pub fn link_mut(&mut self, from: EndpointId, to: EndpointId) -> Option<&mut Link> {
        self.links
            .iter_mut()
            .find(|link| (link.from(), link.to()) == (from, to))
    }

    pub fn udp(&self, id: EndpointId) -> Option<&UdpEndpoint> {
        if let Endpoint::Udp(endpoint) = self.endpoints.get(id.index())? {
            Some(endpoint)
        } else {
            None
        }
    }

    #[inline]
    pub fn udp_mut(&mut self, id: EndpointId) -> Option<&mut UdpEndpoint> {
        if let Endpoint::Udp(endpoint) = self.endpoints.get_mut(id.index())? {
            Some(endpoint)
        } else {
            None
        }
    }

    #[inline]
    pub fn processor(&self, id: EndpointId) -> Option<&Processor> {
        if let Endpoint::Processor(processor) = self.endpoints.get(id.index())? {
            Some(processor)
        } else {
            None
        }
    }

    #[inline]
    pub fn processor_mut(&mut self, id: EndpointId) -> Option<&mut Processor> {
        if let Endpoint::Processor(processor) = self.endpoints.get_mut(id.index())? {
            Some(processor)
        } else {
            None
        }
    }

    pub fn player(&self, id: EndpointId) -> Option<&Player> {
        if let Endpoint::Player(player) = self.endpoints.get(id.index())? {
            Some(player)
        } else {
            None
        }
    }

    pub fn player_mut(&mut self, id: EndpointId) -> Option<&mut Player> {
        if let Endpoint::Player(player) = self.endpoints.get_mut(id.index())? {
            Some(player)
        } else {
            None
        }
    }
}

/// Copies a packet into `scratch`, with room for DTMF conversion and SRTP.
fn copy<'a>(packet: &[u8], scratch: &'a mut Vec<u8>) -> &'a mut [u8] {
    scratch.clear();
    scratch.extend_from_slice(packet);
    scratch.resize(packet.len().max(REPLACED_MAX) + GROWTH_MAX, 0);
    scratch
}

#[cfg(test)]
mod tests;
