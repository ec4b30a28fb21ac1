//! The `a=record` attribute in our SDP for a party that supports `record-aware` (RFC 7866 §7.1.2).

use bytes::Bytes;
use record::Side;
use sip::{Message, Name};

use crate::media::Media;

/// The state of a call's recording.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Indication {
    Off,
    On,
    Paused,
}

impl Indication {
    const fn line(self) -> &'static [u8] {
        match self {
            Indication::Off => b"a=record:off",
            Indication::On => b"a=record:on",
            Indication::Paused => b"a=record:paused",
        }
    }
}

impl Media {
    /// Notes whether the INVITE or 2xx that makes a side's leg has the option tag.
    pub fn note_record_aware(&mut self, side: Side, message: &Message<'_>) {
        self.legs.of_mut(side).is_record_aware =
            message.has_token(Name::Supported, b"record-aware");
    }

    /// Sets the state for SDP that is written from now on. A call that was never recorded has none.
    pub fn set_indication(&mut self, indication: Indication) {
        if indication != Indication::Off || self.indication.is_some() {
            self.indication = Some(indication);
        }
    }

    /// Whether a side's peer should be sent a state that its SDP does not have.
    pub fn lacks_indication(&self, side: Side) -> bool {
        self.indication_for(side).is_some_and(|wanted| {
            let ours = self.ours(side);
            self.holds_ports() && !ours.is_empty() && attribute(&ours) != Some(wanted.line())
        })
    }

    /// An SDP for a side, with the present state in place of any other.
    pub(super) fn indicated(&self, side: Side, sdp: sip::Buffer) -> Bytes {
        let Some(indication) = self.indication_for(side) else {
            return sdp.into();
        };
        let mut out = sip::Buffer::new();
        let mut is_written = false;
        for line in sdp
            .split_inclusive(|byte| *byte == b'\n')
            .filter(|line| !line.starts_with(PREFIX))
        {
            if line.starts_with(b"m=") && !is_written {
                out.extend_from_slice(indication.line());
                out.extend_from_slice(b"\r\n");
                is_written = true;
            }
            out.extend_from_slice(line);
        }
        out.into()
    }

    fn indication_for(&self, side: Side) -> Option<Indication> {
        if self.legs.of(side).is_record_aware {
            self.indication
        } else {
            None
        }
    }
}

/// The `a=record` line of an SDP.
pub(super) fn attribute(sdp: &[u8]) -> Option<&[u8]> {
    sdp.split(|byte| *byte == b'\n')
        .find(|line| line.starts_with(PREFIX))
        .map(<[u8]>::trim_ascii_end)
}

const PREFIX: &[u8] = b"a=record:";
