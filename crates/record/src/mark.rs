//! Upper bounds of SRTP packet indices, from which a new owner continues a stream.

use serde::{Deserialize, Serialize};

use crate::Side;

/// An upper bound of an SRTP stream's packet index. Committed before the sequence number wraps (RFC 3711 §3.3.1), so
/// that a new owner knows the rollover count.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Mark {
    /// On which leg.
    pub side: Side,
    /// The index of its `m=` line.
    pub stream: u8,
    /// The counter.
    pub count: Count,
    /// The counter's upper bound.
    pub value: u32,
}

/// The counter that a mark bounds.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Count {
    /// Half cycles of the sequence number of this SSRC, towards the peer.
    Sent(u32),
    /// The same, from the peer.
    Heard(u32),
    /// Blocks of 2¹⁶ SRTCP indices, towards the peer.
    Control,
}

impl Mark {
    /// Adds it to a call's marks, replacing a lower one of the same counter.
    pub fn note(self, marks: &mut Vec<Mark>) {
        let same = |mark: &Mark| {
            (mark.side, mark.stream, mark.count) == (self.side, self.stream, self.count)
        };
        let before = marks.iter().position(same).map(|at| marks.remove(at).value);
        if marks.len() == MARKS_MAX {
            marks.remove(0);
        }
        let value = before.map_or(self.value, |before| before.max(self.value));
        marks.push(Mark { value, ..self });
    }
}

/// If a peer changes its SSRC more often than this, the oldest marks are dropped.
const MARKS_MAX: usize = 64;
