//! The streams that a port pair has received before its present call advertised it.
//!
//! A peer that has missed its BYE keeps sending, and its address may be that of the next call's peer: a gateway, or an
//! office's NAT. No peer can know a port before our SDP has left, so whatever arrives until then is *foreign*.
//!
//! A stream is its source address, port and SSRC. RFC 3550 §8 wants a random SSRC, but some devices use one SSRC and one
//! port for call after call. So a stream that has paused counts as new if the peer's SDP names the same device, or if its
//! sequence numbers begin again.

use std::net::SocketAddr;
use std::time::Duration;

use env::{RelayRemote, RtpSource};
use machine::Instant;

use crate::packet::{Component, is_rtcp, read_rtp};

/// The streams of earlier calls at one port pair.
#[derive(Debug, Default)]
pub struct EarlierStreams(Vec<Stream>);

#[derive(Clone, Copy, Debug)]
struct Stream {
    last: Arrival,
    /// The RTP address in the SDP of its own call, if this node carried that.
    signalled: Option<SocketAddr>,
    state: State,
    /// The packets that it has sent while no call had advertised the port.
    stray_packets: u8,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum State {
    /// It has sent nothing since its call.
    Ended,
    /// It has sent while no call had advertised the port.
    Stray,
    /// Its first packet since our SDP followed a pause, and the peer's SDP has not arrived yet.
    Resumed { has_new_sequence: bool },
    /// It is dropped for the rest of the call.
    Foreign,
}

/// What identifies the stream of a received datagram.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Arrival {
    pub at: Instant,
    pub from: SocketAddr,
    /// `None` if it is neither RTP nor RTCP, as with T.38.
    pub ssrc: Option<u32>,
    pub sequence: u16,
}

/// What the present call knows of its peer.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Peer {
    pub signalled: Option<RelayRemote>,
    /// Its last RTP packet.
    pub last: Option<Arrival>,
}

/// The decision about a datagram at an advertised port.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Screening {
    Pass,
    Drop,
    /// Drop it, and report that this stream is foreign.
    Report(RtpSource),
}

impl EarlierStreams {
    /// Notes a datagram that has arrived while no call had advertised the port.
    pub fn observe(&mut self, now: Instant, component: Component, from: SocketAddr, bytes: &[u8]) {
        self.insert(Stream {
            last: Arrival::read(now, component, from, bytes),
            signalled: None,
            state: State::Stray,
            stray_packets: 1,
        });
    }

    /// Whether a stream still arrives, although its call has ended.
    pub fn is_receiving(&self, now: Instant) -> bool {
        self.0.iter().any(|stream| {
            stream.state == State::Stray && now.since(stream.last.at) < RECEIVING_WITHIN
        })
    }

    /// Whether there are none.
    #[inline]
    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// Adds those of `other` that have sent within the last five minutes.
    pub fn merge(&mut self, now: Instant, other: EarlierStreams) {
        for stream in other.0 {
            if now.since(stream.last.at) < REMEMBERED_FOR {
                self.insert(stream);
            }
        }
    }

    /// Drops a stream that an earlier owner of the call has found to be foreign.
    pub(crate) fn block(&mut self, now: Instant, source: RtpSource) {
        self.insert(Stream {
            last: Arrival {
                at: now,
                from: source.address,
                ssrc: Some(source.ssrc),
                sequence: 0,
            },
            signalled: None,
            state: State::Foreign,
            stray_packets: STRAY_PACKETS_MIN,
        });
    }

    /// The streams that the next call must know of, now that the call with this peer has ended.
    pub(crate) fn after_call(mut self, now: Instant, peer: Peer) -> EarlierStreams {
        // A stream that was silent for a whole call has really ended.
        if peer.last.is_some() {
            self.0.retain(|stream| stream.state != State::Ended);
        }
        for stream in &mut self.0 {
            if matches!(stream.state, State::Resumed { .. } | State::Foreign) {
                // A connected socket hides other sources, so presume that it still sends.
                stream.state = State::Stray;
                stream.last.at = now;
            }
        }
        if let Some(last) = peer.last {
            self.insert(Stream {
                last,
                signalled: peer.signalled.map(|signalled| signalled.rtp),
                state: State::Ended,
                stray_packets: 0,
            });
        }
        self
    }

    /// The streams that have outlasted their calls, and have paused since our SDP.
    pub(crate) fn paused(&self) -> impl Iterator<Item = RtpSource> {
        let paused = self.0.iter().filter(|stream| {
            stream.state == State::Stray && stream.stray_packets >= STRAY_PACKETS_MIN
        });
        paused.filter_map(|stream| {
            Some(RtpSource {
                address: stream.last.from,
                ssrc: stream.last.ssrc?,
            })
        })
    }

    /// Checks a datagram at the advertised RTP port.
    pub(crate) fn screen_rtp(&mut self, arrival: Arrival, peer: Peer) -> Screening {
        let Some(stream) = self.find(arrival) else {
            return Screening::Pass;
        };
        let Some(ssrc) = arrival.ssrc else {
            // Without an SSRC, only the source tells one call's fax from another's.
            let is_peer = peer.sends_from(arrival.from) || stream.is_device_of(peer);
            return if is_peer {
                Screening::Pass
            } else {
                Screening::Drop
            };
        };
        let state = stream.state_after(arrival);
        let before = std::mem::replace(&mut stream.state, state);
        stream.last = arrival;
        match state {
            State::Resumed { .. } if peer.signalled.is_none() => Screening::Drop,
            State::Resumed { has_new_sequence }
                if (has_new_sequence || stream.is_device_of(peer))
                    && !peer.runs_beside(arrival) =>
            {
                self.0.retain(|stream| !stream.last.is_same_stream(arrival));
                Screening::Pass
            }
            _ if before == State::Foreign => Screening::Drop,
            _ => {
                stream.state = State::Foreign;
                Screening::Report(RtpSource {
                    address: arrival.from,
                    ssrc,
                })
            }
        }
    }

    /// Checks a datagram at the advertised RTCP port. A NAT maps that port separately, so the host and the SSRC decide.
    pub(crate) fn screen_rtcp(&self, arrival: Arrival, peer: Peer) -> Screening {
        let is_peer = match peer.last {
            Some(last) => last.ssrc == arrival.ssrc,
            None => peer
                .signalled
                .is_some_and(|signalled| signalled.rtcp == arrival.from),
        };
        let is_known = self.0.iter().any(|stream| {
            stream.last.from.ip() == arrival.from.ip() && stream.last.ssrc == arrival.ssrc
        });
        if is_known && !is_peer {
            Screening::Drop
        } else {
            Screening::Pass
        }
    }

    fn find(&mut self, arrival: Arrival) -> Option<&mut Stream> {
        self.0
            .iter_mut()
            .find(|stream| stream.last.is_same_stream(arrival))
    }

    fn insert(&mut self, stream: Stream) {
        if let Some(known) = self.find(stream.last) {
            *known = Stream {
                signalled: stream.signalled.or(known.signalled),
                stray_packets: stream.stray_packets.saturating_add(known.stray_packets),
                ..stream
            };
        } else if self.0.len() < STREAMS_MAX {
            // Nearly every port has exactly one, that of its last call.
            self.0.reserve_exact(1);
            self.0.push(stream);
        } else if let Some(oldest) = self.0.iter_mut().min_by_key(|known| known.last.at) {
            *oldest = stream;
        }
    }
}

impl Stream {
    /// Only the first packet since our SDP can show a pause. Later pauses are suppressed silence.
    fn state_after(&self, arrival: Arrival) -> State {
        let unseen = arrival.at.since(self.last.at);
        let has_paused = unseen >= PAUSE_MIN;
        let step = u64::from(arrival.sequence.wrapping_sub(self.last.sequence));
        // It may have kept sending while the port was closed.
        let step_max = SEQUENCE_STEP_MAX + PACKETS_PER_S_MAX * unseen.as_secs();
        match self.state {
            State::Ended | State::Stray if has_paused => State::Resumed {
                has_new_sequence: step > step_max,
            },
            // The port was used again at once, so a device's next call has had no time for a pause.
            State::Ended => State::Resumed {
                has_new_sequence: false,
            },
            State::Stray => State::Foreign,
            State::Resumed { .. } | State::Foreign => self.state,
        }
    }

    /// Whether the peer's SDP names this stream's source or, behind NAT, what the SDP of its own call named.
    fn is_device_of(&self, peer: Peer) -> bool {
        peer.signalled.is_some_and(|signalled| {
            signalled.rtp == self.last.from || Some(signalled.rtp) == self.signalled
        })
    }
}

impl Arrival {
    pub fn read(at: Instant, component: Component, from: SocketAddr, bytes: &[u8]) -> Arrival {
        let (ssrc, sequence) = match component {
            Component::Rtp => {
                read_rtp(bytes).map_or((None, 0), |header| (Some(header.ssrc), header.sequence))
            }
            Component::Rtcp => (rtcp_sender(bytes), 0),
        };
        Arrival {
            at,
            from,
            ssrc,
            sequence,
        }
    }

    fn is_same_stream(self, other: Arrival) -> bool {
        self.ssrc == other.ssrc && self.from == other.from
    }
}

impl Peer {
    fn sends_from(self, source: SocketAddr) -> bool {
        self.last.is_some_and(|last| last.from == source)
    }

    /// Whether the peer is sending another stream from the same port.
    fn runs_beside(self, arrival: Arrival) -> bool {
        self.last
            .is_some_and(|last| last.from == arrival.from && arrival.at.since(last.at) < PAUSE_MIN)
    }
}

/// The SSRC of a report's sender (RFC 3550 §6.4), which SRTCP leaves unencrypted.
fn rtcp_sender(bytes: &[u8]) -> Option<u32> {
    let ssrc = bytes.get(4..)?.first_chunk()?;
    is_rtcp(bytes).then_some(u32::from_be_bytes(*ssrc))
}

/// The most streams that are kept for one port pair.
const STREAMS_MAX: usize = 8;
/// Shorter than a port's quarantine, so that the packets which cross a BYE do not count when that ends.
const RECEIVING_WITHIN: Duration = Duration::from_millis(1_500);
/// More than the packets that cross a BYE.
const STRAY_PACKETS_MIN: u8 = 10;
/// Longer than jitter, and shorter than the time between two calls of one telephone.
const PAUSE_MIN: Duration = Duration::from_millis(500);
/// The largest step within one sequence (`MAX_DROPOUT` of RFC 3550 A.1).
const SEQUENCE_STEP_MAX: u64 = 3_000;
const PACKETS_PER_S_MAX: u64 = 100;
const REMEMBERED_FOR: Duration = Duration::from_secs(300);
