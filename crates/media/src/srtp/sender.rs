//! Encryption of packets for a peer. No index of a source is used twice (RFC 3711 §9.1), not even by two nodes.
//!
//! Plain RTP may restart its sequence numbers (RFC 3550 A.1). Such a source continues under another SSRC, which follows from
//! its own and is recorded before it is used. An offset for the numbers would be lost in a takeover.

use std::collections::VecDeque;
use std::fmt;

use env::{SrtpCount, SrtpKey, SrtpMark};
use machine::museum::planted;

use super::cipher::{Cipher, Packet};
use super::control::ControlSender;
use super::receiver::SOURCES_MAX;
use super::window::{FIRST_MARK, Window, half_of, is_near_next_half, resume};
use crate::packet::{RtpHeader, header_length};

/// Why a packet can't go to the peer.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Unsent {
    /// Its index was used before, or is long past.
    Repeated,
    /// The checkpoint for this half-round is not committed yet. The packet is dropped, not queued.
    Unrecorded(u32),
    /// It has no header, or no room to grow.
    Malformed,
}

/// Encrypts the packets for one peer under one of our master keys.
pub struct Sender {
    key: SrtpKey,
    cipher: Cipher,
    control: ControlSender,
    /// The newest sources are last.
    sources: VecDeque<Source>,
    /// The checkpoints of the call's earlier owners.
    recorded: Vec<SrtpMark>,
    /// The checkpoint to request at the next poll.
    wanted: Option<SrtpMark>,
}

struct Source {
    ssrc: u32,
    /// The number of times that it has restarted its sequence numbers.
    restarts: u32,
    /// The sequence number that would confirm another restart.
    confirms: Option<u16>,
    window: Window,
    /// The half-round that may be used up to; `None` until its new SSRC is recorded.
    mark: Option<u32>,
    requested_mark: u32,
}

impl Source {
    /// A source that resumes at a checkpoint, and the index of its next packet, `header`.
    fn new(header: &RtpHeader, restarts: u32, mark: Option<u32>) -> (Source, u64) {
        let index = resume(mark.unwrap_or(FIRST_MARK), header.sequence);
        // The index itself is not used yet; the one before it counts as used.
        let window = Window::new(index.saturating_sub(1));
        let source = Source {
            ssrc: header.ssrc,
            restarts,
            confirms: None,
            window,
            mark,
            requested_mark: mark.unwrap_or(0),
        };
        (source, index)
    }

    /// The index for a packet; `None` if it was used.
    fn index(&mut self, header: &RtpHeader) -> Option<u64> {
        let index = self.window.estimate(header.sequence);
        let confirms = self.confirms.take();
        if self.window.is_fresh(index) {
            return Some(index);
        }
        if !self.window.is_too_old(index) || self.restarts >= RESTARTS_MAX {
            return None;
        }
        // RFC 3550 A.1: two packets in sequence show a restart.
        if confirms != Some(header.sequence) {
            self.confirms = Some(header.sequence.wrapping_add(1));
            return None;
        }
        let (restarted, index) = Source::new(header, self.restarts + 1, None);
        *self = restarted;
        Some(index)
    }

    const fn sent_as(&self) -> u32 {
        sent_as(self.ssrc, self.restarts)
    }
}

/// The SSRC under which a source is sent after so many restarts.
const fn sent_as(ssrc: u32, restarts: u32) -> u32 {
    ssrc.wrapping_add(restarts.wrapping_mul(0x9E37_79B1))
}

/// After so many restarts under one key, packets with used numbers are dropped.
const RESTARTS_MAX: u32 = 256;

impl fmt::Debug for Sender {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Sender")
            .field("key", &self.key)
            .finish_non_exhaustive()
    }
}

impl Sender {
    /// A sender that has sent nothing. `recorded`: the checkpoints of the call's earlier owners; `None` if there were
    /// none.
    pub fn new(key: SrtpKey, recorded: Option<Vec<SrtpMark>>) -> Sender {
        let mut before = recorded.as_ref().map(|marks| {
            let control = marks.iter().find(|mark| mark.count == SrtpCount::Control);
            control.map_or(0, |mark| mark.value)
        });
        if planted("srtcp-index-restarts") {
            before = None;
        }
        Sender {
            cipher: Cipher::rtp(&key),
            control: ControlSender::new(&key, before),
            key,
            sources: VecDeque::new(),
            recorded: recorded.unwrap_or_default(),
            wanted: None,
        }
    }

    /// The master key.
    pub const fn key(&self) -> &SrtpKey {
        &self.key
    }

    /// Encrypts the RTP packet in the first `length` octets in place, and returns its new length.
    ///
    /// # Errors
    /// It can't be sent.
    pub fn seal_rtp(
        &mut self,
        buffer: &mut [u8],
        length: usize,
        header: &RtpHeader,
    ) -> Result<usize, Unsent> {
        let header_bytes =
            header_length(buffer.get(..length).unwrap_or_default()).ok_or(Unsent::Malformed)?;
        let known = self
            .sources
            .iter()
            .rposition(|source| source.ssrc == header.ssrc);
        let (at, index) = match known {
            Some(at) => {
                let source = self.sources.get_mut(at).ok_or(Unsent::Repeated)?;
                (at, source.index(header).ok_or(Unsent::Repeated)?)
            }
            None => self.begin(header),
        };
        let source = self.sources.get_mut(at).ok_or(Unsent::Malformed)?;
        let half = half_of(index);
        let ssrc = source.sent_as();
        let next = if is_near_next_half(index) {
            half + 1
        } else {
            half
        }
        .max(FIRST_MARK);
        // The request is repeated periodically, because it is lost if the call's actor fails.
        let repeat_mask = if source.mark.is_some() { 0x1FF } else { 0xF };
        if Some(next) > source.mark && (next > source.requested_mark || index & repeat_mask == 0) {
            source.requested_mark = next;
            self.wanted = Some(SrtpMark {
                count: SrtpCount::Sent(ssrc),
                value: next,
            });
        }
        if Some(half) > source.mark {
            return Err(Unsent::Unrecorded(half));
        }
        buffer
            .get_mut(8..12)
            .ok_or(Unsent::Malformed)?
            .copy_from_slice(&ssrc.to_be_bytes());
        let packet = Packet::Rtp {
            header: header_bytes,
            ssrc,
            index,
        };
        let length = self
            .cipher
            .seal(packet, buffer, length)
            .ok_or(Unsent::Malformed)?;
        source.window.mark_used(index);
        Ok(length)
    }

    /// Adds a source that this sender has not sent yet. It continues under the last SSRC that an earlier owner
    /// committed for it.
    fn begin(&mut self, header: &RtpHeader) -> (usize, u64) {
        let recorded = |restarts| {
            let count = SrtpCount::Sent(sent_as(header.ssrc, restarts));
            self.recorded
                .iter()
                .find(|mark| mark.count == count)
                .map(|mark| (restarts, mark.value))
        };
        let (restarts, mark) = (0..=RESTARTS_MAX)
            .rev()
            .find_map(recorded)
            .unwrap_or((0, FIRST_MARK));
        let (source, index) = Source::new(header, restarts, Some(mark));
        if self.sources.len() == SOURCES_MAX {
            self.sources.pop_front();
        }
        self.sources.push_back(source);
        (self.sources.len() - 1, index)
    }

    /// Replaces the SSRC of a restarted source in reports, SDES and BYE by the one that it is sent as. In each packet of a
    /// compound one the SSRC follows the first word (RFC 3550 §6.4 to §6.6).
    fn rewrite_ssrcs(&self, mut compound: &mut [u8]) {
        while let Some(&[_, _, high, low]) = compound.first_chunk::<4>() {
            let length = (usize::from(u16::from_be_bytes([high, low])) + 1) * 4;
            let Some((packet, rest)) = std::mem::take(&mut compound).split_at_mut_checked(length)
            else {
                return;
            };
            if let Some(field) = packet.get_mut(4..8)
                && let Some(source) = self
                    .sources
                    .iter()
                    .find(|source| source.ssrc.to_be_bytes() == *field)
            {
                field.copy_from_slice(&source.sent_as().to_be_bytes());
            }
            compound = rest;
        }
    }

    /// Encrypts the RTCP packet in the first `length` octets in place, and returns its new length.
    ///
    /// # Errors
    /// It can't be sent.
    pub fn seal_rtcp(&mut self, buffer: &mut [u8], length: usize) -> Result<usize, Unsent> {
        self.rewrite_ssrcs(buffer.get_mut(..length).unwrap_or_default());
        let sealed = self.control.seal(buffer, length);
        if let Err(Unsent::Unrecorded(value)) = sealed {
            self.wanted = Some(SrtpMark {
                count: SrtpCount::Control,
                value,
            });
        }
        sealed
    }

    /// A checkpoint has been committed: packets may be sent up to it.
    pub fn recorded(&mut self, mark: SrtpMark) {
        match mark.count {
            SrtpCount::Control => self.control.recorded(mark.value),
            SrtpCount::Received(_) => {}
            SrtpCount::Sent(ssrc) => {
                if let Some(source) = self
                    .sources
                    .iter_mut()
                    .find(|source| source.sent_as() == ssrc)
                {
                    source.mark = source.mark.max(Some(mark.value));
                }
            }
        }
    }

    /// The checkpoint that must be committed before more packets can be sent.
    pub fn poll_wanted(&mut self) -> Option<SrtpMark> {
        self.wanted.take()
    }
}
