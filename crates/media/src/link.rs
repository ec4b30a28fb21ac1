//! A link carries packets from one endpoint to another, unchanged or through a transform.

use env::DigitsAs;

use crate::dtmf::converter::{Converter, EventId};
use crate::dtmf::reports::Omitted;
use crate::endpoint::EndpointId;
use crate::events::{Event, Events};
use crate::packet::{Component, Packet};
use crate::translation::Translation;
use crate::verdict::DropReason;

/// One direction between two endpoints.
#[derive(Debug)]
pub(crate) struct Link {
    from: EndpointId,
    to: EndpointId,
    transform: Transform,
    /// An event that an earlier conversion has delivered. Its remaining packets would repeat the digit.
    delivered: Option<EventId>,
    /// A paused link carries RTCP but no RTP.
    is_paused: bool,
    /// A cut link carries nothing: the processor terminates both RTP and RTCP.
    is_cut: bool,
}

#[derive(Debug)]
enum Transform {
    /// Packets pass unchanged.
    Pass,
    /// DTMF is converted from the source's method to the destination's.
    Dtmf(Box<Converter>),
    /// G.711 is translated to the other law.
    Law(Box<Translation>),
}

impl Link {
    /// A link that passes packets unchanged.
    pub const fn new(from: EndpointId, to: EndpointId) -> Link {
        Link {
            from,
            to,
            transform: Transform::Pass,
            delivered: None,
            is_paused: false,
            is_cut: false,
        }
    }

    #[inline]
    pub const fn from(&self) -> EndpointId {
        self.from
    }

    #[inline]
    pub const fn to(&self) -> EndpointId {
        self.to
    }

    /// Whether [`Link::carry`] may change the buffer.
    #[inline]
    pub const fn has_transform(&self) -> bool {
        !matches!(self.transform, Transform::Pass)
    }

    /// Whether it carries RTP unchanged.
    pub const fn is_plain(&self) -> bool {
        !self.has_transform() && !self.is_paused && !self.is_cut && self.delivered.is_none()
    }

    /// The packets that the transform has omitted from the source's stream.
    pub fn omitted(&self) -> Option<Omitted> {
        match &self.transform {
            Transform::Pass | Transform::Law(_) => None,
            Transform::Dtmf(converter) => converter.omitted(),
        }
    }

    /// The key whose tone the transform is sending as an event.
    pub fn running_key(&self) -> Option<char> {
        match &self.transform {
            Transform::Pass | Transform::Law(_) => None,
            Transform::Dtmf(converter) => converter.running_key(),
        }
    }

    /// Sets the DTMF methods of the source and the destination; `None`: no conversion.
    pub fn convert_dtmf(&mut self, methods: Option<(DigitsAs, DigitsAs)>) {
        if let Transform::Dtmf(converter) = &self.transform
            && !methods.is_some_and(|(from, to)| converter.has_methods(from, to))
        {
            self.delivered = converter.delivered_event().or(self.delivered);
        }
        match (methods, &mut self.transform) {
            (None, transform) => *transform = Transform::Pass,
            (Some((from, to)), Transform::Dtmf(converter)) => converter.change(from, to),
            (Some((from, to)), transform) => {
                *transform = Transform::Dtmf(Box::new(Converter::new(from, to)))
            }
        }
    }

    /// Translates between the laws of G.711, until the DTMF methods are set again.
    pub fn translate(&mut self, translation: Translation) {
        self.transform = Transform::Law(Box::new(translation));
    }

    pub const fn set_cut(&mut self, is_cut: bool) {
        self.is_cut = is_cut;
    }

    /// Pauses or resumes RTP. A pause discards pending digits, which would otherwise be sent long after they were pressed.
    pub fn set_paused(&mut self, is_paused: bool) {
        if is_paused
            && !self.is_paused
            && let Transform::Dtmf(converter) = &mut self.transform
        {
            converter.reset();
        }
        self.is_paused = is_paused;
    }

    /// Queues a digit that the source sent by SIP INFO.
    pub fn press(&mut self, digit: char, ms: u16) {
        if !self.is_paused
            && let Transform::Dtmf(converter) = &mut self.transform
        {
            converter.press(digit, ms);
        }
    }

    /// Applies the transform in place and returns the packet for the destination.
    #[inline]
    pub fn carry(
        &mut self,
        packet: Packet,
        buffer: &mut [u8],
        events: &mut Events,
    ) -> Result<Packet, DropReason> {
        if self.is_paused && packet.component() == Component::Rtp {
            return Err(DropReason::Playback);
        }
        if self.is_cut {
            return Err(DropReason::Transcoded);
        }
        if let Some(event) = self.delivered
            && let Some(header) = packet.header()
        {
            if event.has(&header) {
                return Err(DropReason::Converted);
            }
            if event.is_past(&header) {
                self.delivered = None;
            }
        }
        let (converter, header) = match (&mut self.transform, packet.header()) {
            (Transform::Dtmf(converter), Some(header)) => (converter, header),
            (Transform::Law(translation), Some(header)) => {
                let header = buffer
                    .get_mut(..packet.length())
                    .and_then(|bytes| translation.apply(header, bytes))
                    .ok_or(DropReason::Transcoded)?;
                return Ok(Packet::new(Component::Rtp, Some(header), packet.length()));
            }
            _ => return Ok(packet),
        };
        let converted = converter.convert(header, buffer, packet.length());
        while let Some((digit, ms)) = converter.poll_info() {
            events.push(self.from, Event::Info { digit, ms });
        }
        let (header, length) = converted.ok_or(DropReason::Converted)?;
        Ok(Packet::new(Component::Rtp, Some(header), length))
    }
}
