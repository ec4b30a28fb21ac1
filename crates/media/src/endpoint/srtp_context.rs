//! The SRTP state of one endpoint.

use env::{SideKeys, SrtpMark};
use machine::museum::planted;

use crate::packet::RtpHeader;
use crate::srtp::{Receiver, Refused, Sender, Unsent};

/// Decrypts an endpoint's packets and encrypts those for it. Without keys, packets pass unchanged.
#[derive(Debug)]
pub(super) struct SrtpContext {
    keys: Option<SideKeys>,
    receiver: Option<Box<Receiver>>,
    /// A sender for every key used so far, the current one first. A key that is used again continues its indices.
    senders: Vec<Sender>,
    /// The checkpoints of the call's earlier owners.
    recorded: Option<Vec<SrtpMark>>,
}

impl SrtpContext {
    /// `recorded`: the checkpoints that earlier owners of the call committed for this endpoint.
    pub const fn new(recorded: Option<Vec<SrtpMark>>) -> SrtpContext {
        SrtpContext {
            keys: None,
            receiver: None,
            senders: Vec::new(),
            recorded,
        }
    }

    /// Whether the endpoint currently uses SRTP.
    #[inline]
    pub const fn is_enabled(&self) -> bool {
        self.keys.is_some()
    }

    /// Takes the checkpoints that a restored call has now.
    pub fn resume(&mut self, marks: Vec<SrtpMark>) {
        if self.receiver.is_none() && self.senders.is_empty() {
            self.recorded = Some(marks);
            return;
        }
        if planted("former-legs-rollovers-kept") {
            return;
        }
        // A transfer has dropped those of the former leg. The new peer counts its rollovers from 0 (RFC 3711 §3.3.1).
        if let Some(recorded) = &mut self.recorded {
            recorded.retain(|earlier| marks.iter().any(|mark| mark.count == earlier.count));
        }
    }

    /// Applies the negotiated keys. An unchanged key keeps its state (RFC 4568 §7.1.4).
    pub fn update(&mut self, keys: Option<SideKeys>) {
        self.keys = keys;
        let Some(keys) = keys else { return };
        if let Some(key) = keys.receive
            && self
                .receiver
                .as_ref()
                .is_none_or(|receiver| *receiver.key() != key)
        {
            self.receiver = Some(Box::new(match &self.receiver {
                Some(before) => before.rekeyed(key),
                None => Receiver::new(key, self.recorded.clone().unwrap_or_default()),
            }));
        }
        let Some(key) = keys.send else { return };
        match self.senders.iter().position(|sender| *sender.key() == key) {
            Some(known) => self.senders.swap(0, known),
            None => {
                self.senders.truncate(KEYS_MAX - 1);
                self.senders
                    .insert(0, Sender::new(key, self.recorded.clone()));
            }
        }
    }

    /// Authenticates and decrypts a packet in place (`header` is `None` for RTCP). Returns its new length, and a
    /// checkpoint to commit.
    #[inline]
    pub fn open(
        &mut self,
        bytes: &mut [u8],
        header: Option<&RtpHeader>,
    ) -> Result<(usize, Option<SrtpMark>), Refused> {
        let Some(keys) = &self.keys else {
            return Ok((bytes.len(), None));
        };
        if keys.receive.is_none() {
            return Err(Refused::Forged);
        }
        let receiver = self.receiver.as_mut().ok_or(Refused::Forged)?;
        match header {
            Some(header) => receiver.open_rtp(bytes, header),
            None => receiver.open_rtcp(bytes).map(|length| (length, None)),
        }
    }

    /// Encrypts the packet in the first `length` octets and returns its new length.
    pub fn seal(
        &mut self,
        buffer: &mut [u8],
        length: usize,
        header: Option<&RtpHeader>,
    ) -> Result<usize, Unsent> {
        let Some(keys) = &self.keys else {
            return Ok(length);
        };
        if keys.send.is_none() {
            return Err(Unsent::Malformed);
        }
        let sender = self.senders.first_mut().ok_or(Unsent::Malformed)?;
        match header {
            Some(header) => sender.seal_rtp(buffer, length, header),
            None => sender.seal_rtcp(buffer, length),
        }
    }

    /// A checkpoint has been committed.
    pub fn recorded(&mut self, mark: SrtpMark) {
        for sender in &mut self.senders {
            sender.recorded(mark);
        }
    }

    /// The checkpoint that must be committed before more packets can be sent.
    pub fn poll_wanted(&mut self) -> Option<SrtpMark> {
        self.senders.first_mut()?.poll_wanted()
    }
}

/// The most senders that are kept: one for each suite, and some for attempts that failed.
const KEYS_MAX: usize = 8;

#[cfg(test)]
mod tests {
    use env::{SrtpCount, SrtpKey, SrtpSuite};

    use super::*;
    use crate::packet::read_rtp;
    use crate::srtp::GROWTH_MAX;

    /// One packet under the key that consists of this byte.
    fn seal(context: &mut SrtpContext, byte: u8) -> Vec<u8> {
        let suite = SrtpSuite::ALL[0];
        let send = SrtpKey::new(suite, &vec![byte; suite.key_length() + suite.salt_length()]);
        context.update(Some(SideKeys {
            send,
            receive: None,
        }));
        let mut packet = vec![0x80, 8, 0, 9, 0, 0, 0, 160, 0, 0, 0, 7, 0xD5];
        let (length, header) = (packet.len(), read_rtp(&packet).unwrap());
        packet.resize(length + GROWTH_MAX, 0);
        context.seal(&mut packet, length, Some(&header)).unwrap();
        packet
    }

    #[test]
    fn a_leg_that_is_added_after_a_takeover_counts_its_rollovers_from_0() {
        let mut restored = SrtpContext::new(Some(vec![SrtpMark {
            count: SrtpCount::Sent(7),
            value: 2,
        }]));
        assert_ne!(seal(&mut restored, 1), seal(&mut SrtpContext::new(None), 1));
        restored.resume(Vec::new());
        assert_eq!(seal(&mut restored, 2), seal(&mut SrtpContext::new(None), 2));
    }
}
