//! Codecs: what a payload type means (RFC 3551 §6, `a=rtpmap`), and lists of them in order of preference.

/// A payload type and what it stands for.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Codec<'a> {
    /// The payload type, 0 to 127.
    pub payload: u8,
    /// The encoding's name for comparing, without case. A variant such as `G729a` has the registered name here.
    pub name: &'a str,
    /// The name as written in `a=rtpmap` or fixed by RFC 3551, for SDP and CDRs.
    pub spelling: &'a str,
    /// Ticks per second of its RTP timestamp.
    pub clock_rate: u32,
}

impl<'a> Codec<'a> {
    /// A codec by its registered name.
    pub const fn standard(payload: u8, name: &'a str, clock_rate: u32) -> Codec<'a> {
        Codec {
            payload,
            name,
            spelling: name,
            clock_rate,
        }
    }

    /// Whether both are one encoding at one rate. G.722 has only one, but some devices write its sampling rate in place
    /// of its clock rate (RFC 3551 §4.5.2).
    pub(crate) fn is_same_format(&self, other: &Codec<'_>) -> bool {
        self.is(other.name) && (self.clock_rate == other.clock_rate || self.is("G722"))
    }

    /// Whether this is the named encoding; names do not depend on case (RFC 4855 §3).
    pub fn is(&self, name: &str) -> bool {
        // The exact comparison is several times faster, and nearly always decides a match.
        self.name == name || self.name.eq_ignore_ascii_case(name)
    }

    /// Whether it carries DTMF as named events (RFC 4733).
    pub fn is_telephone_event(&self) -> bool {
        self.is("telephone-event")
    }

    /// Whether it is comfort noise (RFC 3389).
    pub fn is_comfort_noise(&self) -> bool {
        self.is("CN")
    }

    /// Whether it carries speech or pictures; telephone events and comfort noise only accompany such a codec.
    pub fn is_primary(&self) -> bool {
        !self.is_telephone_event() && !self.is_comfort_noise()
    }

    /// A payload type without `a=rtpmap`: what the RFC assigns, or a codec without a name.
    pub(crate) fn unnamed(payload: u8) -> Codec<'a> {
        Codec::fixed(payload).unwrap_or(Codec::standard(payload, "", 8000))
    }

    /// The static assignment of RFC 3551 §6 for a payload type without `a=rtpmap`.
    fn fixed(payload: u8) -> Option<Codec<'a>> {
        let (name, clock_rate) = match payload {
            0 => ("PCMU", 8000),
            3 => ("GSM", 8000),
            4 => ("G723", 8000),
            5 => ("DVI4", 8000),
            6 => ("DVI4", 16000),
            7 => ("LPC", 8000),
            8 => ("PCMA", 8000),
            9 => ("G722", 8000),
            10 | 11 => ("L16", 44100),
            12 => ("QCELP", 8000),
            13 => ("CN", 8000),
            14 => ("MPA", 90000),
            15 => ("G728", 8000),
            16 => ("DVI4", 11025),
            17 => ("DVI4", 22050),
            18 => ("G729", 8000),
            25 => ("CelB", 90000),
            26 => ("JPEG", 90000),
            28 => ("nv", 90000),
            31 => ("H261", 90000),
            32 => ("MPV", 90000),
            33 => ("MP2T", 90000),
            34 => ("H263", 90000),
            _ => return None,
        };
        Some(Codec::standard(payload, name, clock_rate))
    }
}

/// Codecs that a trunk may use, the preferred one first.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct CodecList {
    names: Vec<String>,
    /// Whether telephone-event is excluded.
    excludes_events: bool,
}

impl CodecList {
    /// A list of encoding names.
    pub fn new<S: Into<String>>(names: impl IntoIterator<Item = S>) -> CodecList {
        CodecList {
            names: names.into_iter().map(Into::into).collect(),
            excludes_events: false,
        }
    }

    /// The same list where digits are tones in the audio, and not telephone-event.
    #[must_use]
    pub fn without_events(self) -> CodecList {
        CodecList {
            excludes_events: true,
            ..self
        }
    }

    /// The names, the preferred one first.
    pub fn names(&self) -> impl Iterator<Item = &str> {
        self.names.iter().map(String::as_str)
    }

    /// The codec's rank: 0 is best, `None` if it is not listed. Comfort noise ranks after all codecs, wherever it is listed.
    /// Telephone-event ranks last, and need not be listed.
    pub fn rank(&self, codec: &Codec<'_>) -> Option<usize> {
        if codec.is_telephone_event() {
            return (!self.excludes_events).then_some(usize::MAX);
        }
        if codec.is_comfort_noise() {
            return self
                .names()
                .any(|name| codec.is(name))
                .then_some(usize::MAX - 1);
        }
        self.names().position(|name| codec.is(name))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn names_compare_without_case_and_rank_in_order() {
        let list = CodecList::new(["PCMA", "PCMU", "G729"]);
        let codec = |name| Codec::standard(96, crate::standard_codec_name(name), 8000);
        assert_eq!(list.rank(&codec("pcma")), Some(0));
        assert_eq!(list.rank(&codec("PCMU")), Some(1));
        assert_eq!(list.rank(&codec("G729a")), Some(2));
        assert_eq!(list.rank(&codec("opus")), None);
        assert_eq!(list.rank(&codec("telephone-event")), Some(usize::MAX));
        assert_eq!(list.without_events().rank(&codec("telephone-event")), None);
    }

    #[test]
    fn fr26_the_static_payload_types_are_those_of_rfc_3551() {
        for (payload, name) in [(0, "PCMU"), (8, "PCMA"), (18, "G729")] {
            assert_eq!(
                Codec::fixed(payload),
                Some(Codec::standard(payload, name, 8000))
            );
        }
        assert_eq!(Codec::fixed(96), None);
        assert_eq!(Codec::fixed(101), None);
    }
}
