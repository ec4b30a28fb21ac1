//! One track as RTP and RTCP to a SIPREC recorder (RFC 7866 §8). Telephone events are never sent.

use std::collections::VecDeque;
use std::net::SocketAddr;

use codec::encode_all;
use env::{ForkTrack, SrtpKey};
use machine::Instant;

use super::reports::Reports;
use super::source::Source;
use super::{Chunk, Generated};
use crate::packet::{Component, RtpHeader, read_rtp};
use crate::srtp::{GROWTH_MAX, Sender};

/// The two ends of a packet to a recorder.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct ForkPath {
    /// The RTP address of the pair of ports that sends it.
    pub local: SocketAddr,
    pub remote: SocketAddr,
}

#[derive(Debug)]
pub(super) struct Fork {
    track: ForkTrack,
    source: Source,
    reports: Reports,
    sender: Option<Box<Sender>>,
    /// The source and the timestamp of the last packet that was passed unchanged.
    passed: Option<(u32, u32)>,
    /// Whether chunks may have been left out, so that the next one's pause is not known.
    is_interrupted: bool,
}

impl Fork {
    pub fn new(now: Instant, track: ForkTrack, ssrc: u32) -> Fork {
        let sender = track.key.map(|key| Box::new(Sender::new(key, None)));
        Fork {
            track,
            source: Source::new(now, ssrc, 8_000),
            reports: Reports::new(now),
            sender,
            passed: None,
            is_interrupted: true,
        }
    }

    pub const fn key(&self) -> Option<SrtpKey> {
        self.track.key
    }

    pub const fn local(&self) -> SocketAddr {
        self.track.local
    }

    /// Applies a new answer with the same key.
    pub const fn update(&mut self, track: ForkTrack) {
        self.track = track;
    }

    pub const fn interrupt(&mut self) {
        self.is_interrupted = true;
        self.passed = None;
    }

    /// Whether this is an address of the recorder.
    pub fn is_at(&self, address: SocketAddr) -> bool {
        [self.track.remote.rtp, self.track.remote.rtcp].contains(&address)
    }

    pub fn write(&mut self, now: Instant, chunk: Chunk<'_>, out: &mut VecDeque<Generated>) {
        let Some(law) = self.track.law else { return };
        let mut pause = chunk.pause;
        if pause.is_some() && self.is_interrupted {
            self.is_interrupted = false;
            pause = None;
        }
        self.source
            .skip(self.source.pause_before(now, Chunk { pause, ..chunk }));
        for samples in chunk.samples.chunks(PACKET_MAX) {
            let bytes = self.source.packet(law.payload(), None, |packet| {
                encode_all(law, samples, packet);
            });
            self.source.advance(samples.len() as u32);
            self.send(Component::Rtp, bytes, out);
        }
        self.source.touch(now);
    }

    /// Whether the recorder takes this payload type unchanged.
    pub fn passes(&self, payload: u8) -> bool {
        self.track.passed == Some(payload)
    }

    /// Passes a packet of a codec that can't be decoded, if the recorder takes it.
    pub fn pass(
        &mut self,
        now: Instant,
        header: &RtpHeader,
        payload: &[u8],
        out: &mut VecDeque<Generated>,
    ) {
        if !self.passes(header.payload) {
            return;
        }
        let before = self
            .passed
            .replace((header.ssrc, header.timestamp))
            .filter(|(ssrc, _)| *ssrc == header.ssrc);
        let elapsed = match before {
            Some((_, timestamp)) => header.timestamp.wrapping_sub(timestamp),
            None => {
                let empty = Chunk {
                    samples: &[],
                    pause: None,
                };
                self.source.pause_before(now, empty)
            }
        };
        self.source.advance(elapsed);
        self.source.touch(now);
        let bytes = self.source.packet(header.payload, None, |packet| {
            packet.extend_from_slice(payload)
        });
        self.send(Component::Rtp, bytes, out);
    }

    pub fn tick(&mut self, now: Instant, out: &mut VecDeque<Generated>) {
        if let Some(bytes) = self.reports.poll(now, &self.source) {
            self.send(Component::Rtcp, bytes, out);
        }
    }

    fn send(&mut self, component: Component, mut bytes: Vec<u8>, out: &mut VecDeque<Generated>) {
        if let Some(sender) = &mut self.sender {
            let length = bytes.len();
            let header = match component {
                Component::Rtp => read_rtp(&bytes),
                Component::Rtcp => None,
            };
            bytes.resize(length + GROWTH_MAX, 0);
            let sealed = match header {
                Some(header) => sender.seal_rtp(&mut bytes, length, &header),
                None => sender.seal_rtcp(&mut bytes, length),
            };
            // No other owner of the call has this SSRC, so a checkpoint needs no commit.
            if let Some(mark) = sender.poll_wanted() {
                sender.recorded(mark);
            }
            let Ok(length) = sealed else { return };
            bytes.truncate(length);
        }
        let to = if component == Component::Rtp {
            self.track.remote.rtp
        } else {
            self.track.remote.rtcp
        };
        out.push_back(Generated {
            side: self.track.from,
            component,
            to: Some(ForkPath {
                local: self.track.local,
                remote: to,
            }),
            bytes,
        });
    }
}

/// 60 ms.
const PACKET_MAX: usize = 480;
