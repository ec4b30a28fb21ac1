//! The `a=rtpmap` attribute (RFC 4566 §6). It borrows nothing, so it holds for every copy of its body.

use crate::codec::Codec;
use crate::codec_name::mapped_name;
use crate::line::{number, words};
use crate::media::offset;

/// One `a=rtpmap` line.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Rtpmap {
    pub payload: u8,
    clock_rate: u32,
    /// The encoding's registered name, if it is a known one.
    name: Option<&'static str>,
    /// The place of its spelling in the section, unless that is one of [`COMMON`].
    spelling: Option<(u16, u16)>,
}

impl Rtpmap {
    /// Parses `<payload> <name>/<clock rate>[/<parameters>]`, which is a part of `section`. A missing clock rate defaults
    /// to that of telephony.
    pub fn read(section: &[u8], value: &[u8]) -> Option<Rtpmap> {
        let mut words = words(value);
        let payload = number::<u8>(words.next()?).filter(|payload| *payload <= 127)?;
        let mut encoding = words.next()?.split(|b| *b == b'/');
        let written = encoding.next().filter(|written| !written.is_empty())?;
        let clock_rate = encoding.next().map_or(Some(8000), number::<u32>)?;
        let (name, spelling) = match COMMON.iter().find(|name| name.as_bytes() == written) {
            Some(name) => (Some(*name), None),
            None => {
                let start = u16::try_from(offset(section, written)?).ok()?;
                let end = start.checked_add(u16::try_from(written.len()).ok()?)?;
                let name = mapped_name(payload, std::str::from_utf8(written).ok()?);
                (name, Some((start, end)))
            }
        };
        Some(Rtpmap {
            payload,
            clock_rate,
            name,
            spelling,
        })
    }

    /// Its codec. `section` has the bytes that it was read from.
    #[inline]
    pub fn codec(self, section: &[u8]) -> Codec<'_> {
        let spelling = self.spelling.and_then(|(start, end)| {
            std::str::from_utf8(section.get(start.into()..end.into())?).ok()
        });
        Codec {
            payload: self.payload,
            name: self.name.or(spelling).unwrap_or_default(),
            spelling: spelling.or(self.name).unwrap_or_default(),
            clock_rate: self.clock_rate,
        }
    }
}

/// Nearly every line of real SDP has one of these.
const COMMON: [&str; 6] = ["PCMA", "PCMU", "telephone-event", "G722", "G729", "opus"];
