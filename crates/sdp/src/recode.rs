//! Replaces the formats of an audio stream, for a relay that transcodes it.

use std::io::Write as _;

use crate::codec::Codec;
use crate::line::{Lines, words};
use crate::session::Session;

impl Session<'_> {
    /// The description with these codecs in the stream at `index`, and without that stream's lines about its former codecs.
    pub fn with_codecs(&self, index: usize, codecs: &[Codec<'_>]) -> Vec<u8> {
        let mut out = Vec::with_capacity(self.body().len() + 128);
        let mut streams = 0;
        for line in Lines::of(self.body()).map_while(Result::ok) {
            if line.kind == b'm' {
                streams += 1;
            }
            let is_replaced = streams == index + 1;
            let name = line.attribute().map(|(name, _)| name);
            match line.kind {
                b'm' if is_replaced => {
                    out.extend_from_slice(b"m=");
                    out.extend(words(line.value).take(3).collect::<Vec<_>>().join(&b' '));
                    for codec in codecs {
                        _ = write!(out, " {}", codec.payload);
                    }
                    out.extend_from_slice(b"\r\n");
                }
                // The next stream begins, so the new attributes end the replaced one.
                b'm' if streams == index + 2 => {
                    write_format_attributes(&mut out, codecs);
                    out.extend_from_slice(line.raw);
                }
                b'b' if is_replaced => {}
                b'a' if is_replaced
                    && name.is_some_and(|name| FORMAT_ATTRIBUTES.contains(&name)) => {}
                _ => out.extend_from_slice(line.raw),
            }
        }
        if streams == index + 1 {
            write_format_attributes(&mut out, codecs);
        }
        out
    }
}

fn write_format_attributes(out: &mut Vec<u8>, codecs: &[Codec<'_>]) {
    if !out.ends_with(b"\n") {
        out.extend_from_slice(b"\r\n");
    }
    for codec in codecs {
        let Codec {
            payload,
            spelling,
            clock_rate,
            ..
        } = codec;
        // RFC 7587 §7: Opus always names two channels.
        let channels = if codec.is("opus") { "/2" } else { "" };
        let _ = write!(
            out,
            "a=rtpmap:{payload} {spelling}/{clock_rate}{channels}\r\n"
        );
        if codec.is("opus") {
            let _ = write!(
                out,
                "a=fmtp:{payload} maxplaybackrate=16000;useinbandfec=1\r\n"
            );
        } else if codec.is_telephone_event() {
            let _ = write!(out, "a=fmtp:{payload} 0-15\r\n");
        }
    }
    out.extend_from_slice(b"a=ptime:20\r\n");
}

/// The attributes that describe the author's formats and sources.
const FORMAT_ATTRIBUTES: [&[u8]; 9] = [
    b"rtpmap",
    b"fmtp",
    b"ptime",
    b"maxptime",
    b"rtcp-fb",
    b"ssrc",
    b"ssrc-group",
    b"extmap",
    b"silenceSupp",
];
