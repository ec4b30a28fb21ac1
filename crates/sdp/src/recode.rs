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
            streams += usize::from(line.kind == b'm');
            let name = line.attribute().map(|(name, _)| name);
            match line.kind {
                b'm' if streams == index + 1 => {
                    out.extend_from_slice(b"m=");
                    out.extend(words(line.value).take(3).collect::<Vec<_>>().join(&b' '));
                    for codec in codecs {
                        _ = write!(out, " {}", codec.payload);
                    }
                    out.extend_from_slice(b"\r\n");
                }
                b'm' if streams == index + 2 => {
                    describe(&mut out, codecs);
                    out.extend_from_slice(line.raw);
                }
                b'b' if streams == index + 1 => {}
                b'a' if streams == index + 1
                    && name.is_some_and(|name| OF_FORMATS.contains(&name)) => {}
                _ => out.extend_from_slice(line.raw),
            }
        }
        if streams == index + 1 {
            describe(&mut out, codecs);
        }
        out
    }
}

fn describe(out: &mut Vec<u8>, codecs: &[Codec<'_>]) {
    if !out.ends_with(b"\n") {
        out.extend_from_slice(b"\r\n");
    }
    for codec @ Codec {
        payload,
        name,
        clock_rate,
    } in codecs
    {
        // RFC 7587 §7: Opus always names two channels.
        let _ = write!(
            out,
            "a=rtpmap:{payload} {name}/{clock_rate}{}\r\n",
            if codec.is("opus") { "/2" } else { "" }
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
const OF_FORMATS: [&[u8]; 9] = [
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
