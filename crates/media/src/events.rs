//! The queue in which endpoints and links report events.

use std::collections::VecDeque;
use std::net::IpAddr;
use std::time::Duration;

use env::{RelayRemote, RtpSource, SrtpMark};
use machine::Instant;

use crate::endpoint::EndpointId;

/// An event of one endpoint.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Event {
    /// The peer's address was latched.
    Latched(RelayRemote),
    /// A stream of an earlier call arrives.
    Foreign(RtpSource),
    /// Media from this unknown host is dropped.
    Dropped(IpAddr),
    /// The peer has stopped sending.
    Silent,
    /// The peer sends again after a reported silence.
    Resumed,
    /// This many packets failed SRTP authentication since the last report.
    Forged(u64),
    /// An SRTP checkpoint must be committed.
    Mark(SrtpMark),
    /// The peer sent a DTMF digit that another endpoint needs as SIP INFO.
    Info { digit: char, ms: u16 },
    /// The player has finished a prompt.
    Finished { number: u32, had_audio: bool },
    /// The player received a DTMF digit.
    Digit(char),
    /// The voice bot with this number has closed, and its audio has been played.
    Finishing(u16),
    /// The attachment with this number lacks a peer's audio, which can't be decoded.
    Undecodable(u16),
}

/// Events in the order in which they occurred.
#[derive(Debug)]
pub(crate) struct Events {
    queue: VecDeque<(EndpointId, Event)>,
    /// The start of the second in which `marks` are counted.
    marks_since: Instant,
    marks: u32,
}

impl Events {
    pub fn new(now: Instant) -> Events {
        Events {
            queue: VecDeque::new(),
            marks_since: now,
            marks: 0,
        }
    }

    pub fn push(&mut self, endpoint: EndpointId, event: Event) {
        self.queue.push_back((endpoint, event));
    }

    /// Requests an SRTP checkpoint, subject to a rate limit: each one is a commit, and a peer that changes its SSRC with
    /// every packet must not cause a commit per packet.
    pub fn request_mark(&mut self, now: Instant, endpoint: EndpointId, mark: SrtpMark) {
        if now.since(self.marks_since) >= Duration::from_secs(1) {
            self.marks_since = now;
            self.marks = 0;
        }
        if self.marks < MARKS_PER_S_MAX {
            self.marks += 1;
            self.push(endpoint, Event::Mark(mark));
        }
    }

    #[inline]
    pub fn pop(&mut self) -> Option<(EndpointId, Event)> {
        self.queue.pop_front()
    }
}

const MARKS_PER_S_MAX: u32 = 8;
