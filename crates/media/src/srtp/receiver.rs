//! Decryption of a peer's packets, with a rollover counter and a replay window per source (RFC 3711 §3.3).

use std::collections::VecDeque;
use std::fmt;

use env::{SrtpCount, SrtpKey, SrtpMark};

use super::cipher::{Cipher, Packet};
use super::control::ControlReceiver;
use super::window::{FIRST_MARK, Window, half_of, is_near_next_half, resume};
use crate::packet::{RtpHeader, header_length};

/// Why a packet of a peer's is dropped.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Refused {
    /// Its tag is wrong.
    Forged,
    /// It came before, or comes too late.
    Replayed,
}

/// One peer's packets under one master key.
pub struct Receiver {
    key: SrtpKey,
    cipher: Cipher,
    control: ControlReceiver,
    /// The newest sources are last.
    sources: VecDeque<Source>,
    /// The rollover position of each SSRC, from the previous key or from the call's record.
    recorded: Vec<SrtpMark>,
}

struct Source {
    ssrc: u32,
    window: Window,
    /// The last checkpoint that was requested.
    requested_mark: u32,
    /// It began in an earlier round than expected: it restarted its count under this key, or its first packet was a replay.
    is_behind: bool,
}

impl fmt::Debug for Receiver {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Receiver")
            .field("key", &self.key)
            .finish_non_exhaustive()
    }
}

impl Receiver {
    /// A receiver that has received nothing. `recorded`: the checkpoints of the call's earlier owners.
    pub fn new(key: SrtpKey, recorded: Vec<SrtpMark>) -> Receiver {
        let control = ControlReceiver::new(&key);
        Receiver {
            cipher: Cipher::rtp(&key),
            control,
            key,
            sources: VecDeque::new(),
            recorded,
        }
    }

    /// The receiver for the peer's next key. Some peers keep counting rollovers (RFC 3711 §3.3.1), others begin at 0.
    pub fn rekeyed(&self, key: SrtpKey) -> Receiver {
        let mark = |source: &Source| SrtpMark {
            count: SrtpCount::Received(source.ssrc),
            value: half_of(source.window.highest()),
        };
        let is_inactive = |mark: &&SrtpMark| {
            self.sources
                .iter()
                .all(|source| SrtpCount::Received(source.ssrc) != mark.count)
        };
        let marks = self
            .sources
            .iter()
            .map(mark)
            .chain(self.recorded.iter().filter(is_inactive).copied());
        Receiver::new(key, marks.take(MARKS_MAX).collect())
    }

    /// The master key.
    pub const fn key(&self) -> &SrtpKey {
        &self.key
    }

    /// Authenticates and decrypts an SRTP packet in place. Returns its new length, and a checkpoint to commit for its
    /// source.
    ///
    /// # Errors
    /// The packet fails authentication or is a replay.
    pub fn open_rtp(
        &mut self,
        bytes: &mut [u8],
        header: &RtpHeader,
    ) -> Result<(usize, Option<SrtpMark>), Refused> {
        let header_bytes = header_length(bytes).ok_or(Refused::Forged)?;
        let at = self
            .sources
            .iter()
            .rposition(|source| source.ssrc == header.ssrc);
        let Some(at) = at else {
            let length = self.open_first(bytes, header, header_bytes, 0)?;
            return Ok((length, None));
        };
        let estimate = match self.sources.get(at) {
            Some(source) if source.is_behind => source.window.estimate(header.sequence),
            _ => return self.open_next(at, bytes, header, header_bytes),
        };
        // A replayed packet must not tie the source to a round that it has left.
        let mut copy = SecuredPacket::from_slice(bytes);
        self.open_next(at, bytes, header, header_bytes)
            .or_else(|refused| {
                let length = self
                    .open_first(&mut copy, header, header_bytes, estimate + 1)
                    .map_err(|_| refused)?;
                bytes.copy_from_slice(&copy);
                Ok((length, None))
            })
    }

    fn open_next(
        &mut self,
        at: usize,
        bytes: &mut [u8],
        header: &RtpHeader,
        header_bytes: usize,
    ) -> Result<(usize, Option<SrtpMark>), Refused> {
        let source = self.sources.get_mut(at).ok_or(Refused::Forged)?;
        let index = source.window.estimate(header.sequence);
        if !source.window.is_fresh(index) {
            return Err(Refused::Replayed);
        }
        let packet = Packet::Rtp {
            header: header_bytes,
            ssrc: header.ssrc,
            index,
        };
        let length = self.cipher.open(packet, bytes).ok_or(Refused::Forged)?;
        source.window.mark_used(index);
        let next = half_of(index) + 1;
        let wanted = is_near_next_half(index) && next > source.requested_mark;
        if wanted {
            source.requested_mark = next;
        }
        let mark = SrtpMark {
            count: SrtpCount::Received(header.ssrc),
            value: next,
        };
        Ok((length, wanted.then_some(mark)))
    }

    /// Decrypts the first packet of a source, with an index from `lowest` on. The tag shows which rollover counter is
    /// right.
    fn open_first(
        &mut self,
        bytes: &mut [u8],
        header: &RtpHeader,
        header_bytes: usize,
        lowest: u64,
    ) -> Result<usize, Refused> {
        let count = SrtpCount::Received(header.ssrc);
        let recorded = self
            .recorded
            .iter()
            .find(|mark| mark.count == count)
            .map(|mark| mark.value);
        let mark = recorded.unwrap_or(FIRST_MARK).max(FIRST_MARK);
        let expected = resume(mark, header.sequence);
        // The peer may be one round further: reception does not wait for checkpoints, and all packets before its first
        // wrap may have been lost. A mark also outlives its key.
        let earlier = (0..(expected / ROUND).min(ROUNDS_MAX))
            .map(|round| round * ROUND + u64::from(header.sequence));
        let secured = SecuredPacket::from_slice(bytes);
        let mut indices = [expected, expected + ROUND]
            .into_iter()
            .chain(earlier)
            .filter(|index| *index >= lowest);
        let opened = indices.find_map(|index| {
            bytes.copy_from_slice(&secured);
            let packet = Packet::Rtp {
                header: header_bytes,
                ssrc: header.ssrc,
                index,
            };
            let length = self.cipher.open(packet, bytes)?;
            Some((length, index))
        });
        let (length, index) = opened.ok_or(Refused::Forged)?;
        self.sources.retain(|source| source.ssrc != header.ssrc);
        if self.sources.len() == SOURCES_MAX {
            self.sources.pop_front();
        }
        // The mark may come from the previous key on this node, and so may not be committed.
        let window = Window::new(index);
        let requested_mark = half_of(index).max(FIRST_MARK);
        self.sources.push_back(Source {
            ssrc: header.ssrc,
            window,
            requested_mark,
            is_behind: index < expected,
        });
        Ok(length)
    }

    /// Authenticates and decrypts an SRTCP packet in place, and returns its new length.
    ///
    /// # Errors
    /// The packet fails authentication or is a replay.
    pub fn open_rtcp(&mut self, bytes: &mut [u8]) -> Result<usize, Refused> {
        self.control.open(bytes)
    }
}

/// A peer that changes its source more often has the oldest forgotten.
pub(super) const SOURCES_MAX: usize = 16;
const MARKS_MAX: usize = 64;
/// Indices of one rollover.
const ROUND: u64 = 1 << 16;
/// The number of earlier SRTP rollover counters that are tried: a day of 20 ms packets.
const ROUNDS_MAX: u64 = 64;

/// A packet as it came: a failed attempt to open it may overwrite it.
type SecuredPacket = smallvec::SmallVec<[u8; 512]>;
