//! PCMA to PCMU and back, in place. Sequence numbers, timestamps and RTCP need no change.

use env::{AudioFormat, DigitMethod};
use machine::museum::planted;

use crate::packet::{RtpHeader, header_length};

/// The translation of one direction.
#[derive(Debug)]
pub(crate) struct Translation {
    /// For each payload type that the source may send: the destination's, and the table if the law differs.
    payloads: Vec<(u8, u8, Option<&'static [u8; 256]>)>,
}

impl Translation {
    pub fn new(from: &AudioFormat, to: &AudioFormat) -> Translation {
        let audio = from.received.iter().map(|(payload, codec)| {
            let table = if *codec == to.codec {
                None
            } else {
                codec.law().map(codec::translation)
            };
            (*payload, to.payload, table)
        });
        let sent = if let DigitMethod::Events(format) = to.digits {
            Some(format.payload)
        } else {
            None
        };
        let events = from
            .received_events
            .iter()
            .filter_map(|event| Some((event.payload, sent?, None)));
        Translation {
            payloads: events.chain(audio).collect(),
        }
    }

    /// Translates the packet in `bytes`. `None`: the destination has not negotiated its payload type.
    #[inline]
    pub fn apply(&self, header: RtpHeader, bytes: &mut [u8]) -> Option<RtpHeader> {
        let &(_, payload, table) = self
            .payloads
            .iter()
            .find(|(known, ..)| *known == header.payload)?;
        let is_padded = bytes.first().is_some_and(|flags| flags & 0x20 != 0);
        let padding = match bytes.last() {
            Some(count) if is_padded => usize::from(*count),
            _ => 0,
        };
        let start = header_length(bytes)?;
        let end = bytes.len().checked_sub(padding)?;
        if let Some(kind) = bytes.get_mut(1) {
            *kind = *kind & 0x80 | payload;
        }
        if planted("other-law-dropped") {
            return None;
        }
        if let Some(table) = table {
            for octet in bytes.get_mut(start..end)? {
                *octet = table.get(usize::from(*octet)).copied().unwrap_or_default();
            }
        }
        Some(RtpHeader { payload, ..header })
    }
}
