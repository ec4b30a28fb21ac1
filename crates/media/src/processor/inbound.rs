//! Turns one peer's RTP into samples: drops late packets, conceals losses and measures pauses.

use codec::{Decoder, Rate, Resampler};
use env::AudioCodec;

use super::Chunk;
use crate::packet::RtpHeader;

#[derive(Debug, Default)]
pub(super) struct Inbound {
    /// The codec that the audio is transcoded to.
    other: Option<AudioCodec>,
    decoder: Option<(AudioCodec, Decoder)>,
    resampler: Option<Resampler>,
    /// The source and its last sequence number.
    last: Option<(u32, u16)>,
    /// The timestamp that follows the last audio.
    expected: Option<u32>,
    /// Whether a packet was lost or damaged since then.
    has_loss: bool,
    samples: Vec<i16>,
    narrow: Vec<i16>,
}

/// The audio of one packet, after any concealed loss.
pub(super) struct Decoded<'a> {
    pub narrow: Chunk<'a>,
    /// The same at 16 kHz, if the codec has that.
    pub wide: Option<&'a [i16]>,
}

impl Inbound {
    pub fn set_other(&mut self, other: Option<AudioCodec>) {
        self.other = other;
        self.decoder
            .take_if(|(codec, decoder)| Rate::of(*codec, other) != decoder.rate());
    }

    /// Leaves out a packet whose audio is not needed. The next one is decoded as the first of its source.
    pub const fn skip(&mut self) {
        self.last = None;
    }

    /// Takes any RTP packet of the peer. `codec` is that of its payload type, if it carries audio.
    pub fn decode(
        &mut self,
        header: &RtpHeader,
        payload: &[u8],
        codec: Option<AudioCodec>,
    ) -> Option<Decoded<'_>> {
        let last = self.last.filter(|(ssrc, _)| *ssrc == header.ssrc);
        match last.map(|(_, sequence)| header.sequence.wrapping_sub(sequence).cast_signed()) {
            // A duplicate, or a late packet.
            Some(-100..=0) => return None,
            Some(step @ 1..3_000) => self.has_loss |= step > 1,
            // A new source, or one that has restarted (RFC 3550 A.1).
            _ => {
                self.expected = None;
                // G.722 and Opus predict from earlier audio, and that of another stream would distort this one.
                self.decoder = None;
            }
        }
        self.last = Some((header.ssrc, header.sequence));
        if payload.is_empty() {
            return None;
        }
        let codec = codec?;
        if self.decoder.take_if(|(known, _)| *known != codec).is_some() {
            self.expected = None;
        }
        let (_, decoder) = self
            .decoder
            .get_or_insert_with(|| (codec, Decoder::new(codec, Rate::of(codec, self.other))));
        let ticks_per_sample = codec.clock_rate() / 8_000;
        let missing = self
            .expected
            .map(|expected| header.timestamp.wrapping_sub(expected) / ticks_per_sample);
        let mut pause = missing.filter(|samples| *samples < PAUSE_MAX);
        self.samples.clear();
        if let Some(missing) = pause
            && self.has_loss
            && (8..=CONCEALED_MAX).contains(&missing)
        {
            decoder.conceal(missing as usize / 8, payload, &mut self.samples);
            pause = Some(missing % 8);
        }
        let concealed = self.samples.len();
        self.has_loss = !decoder.decode(payload, &mut self.samples);
        if self.has_loss {
            return None;
        }
        let decoded = (self.samples.len() - concealed) * 8 / decoder.rate().per_ms();
        self.expected = Some(
            header
                .timestamp
                .wrapping_add(decoded as u32 * ticks_per_sample),
        );
        if decoder.rate() == Rate::Narrow {
            return Some(Decoded {
                narrow: Chunk {
                    samples: &self.samples,
                    pause,
                },
                wide: None,
            });
        }
        self.narrow = self
            .resampler
            .get_or_insert_with(|| Resampler::new(Rate::Wide))
            .convert(&self.samples);
        Some(Decoded {
            narrow: Chunk {
                samples: &self.narrow,
                pause,
            },
            wide: Some(&self.samples),
        })
    }
}

/// A loss of more than 120 ms stays a pause.
const CONCEALED_MAX: u32 = 960;
/// A timestamp that is ten minutes ahead, or behind, is a jump of the source's clock.
const PAUSE_MAX: u32 = 600 * 8_000;

#[cfg(test)]
mod tests {
    use codec::Encoder;

    use super::*;

    /// Decodes half a second of a tone from a source with an encoder of its own.
    fn decode_tone(inbound: &mut Inbound, ssrc: u32, hertz: f64) -> Vec<i16> {
        let wave = |sample: u32| {
            7_000.0 * (f64::from(sample) * hertz * std::f64::consts::TAU / 8_000.0).sin()
        };
        let frame: Vec<i16> = (0..160).map(|sample| wave(sample) as i16).collect();
        let mut encoder = Encoder::new(AudioCodec::Opus, Rate::Narrow);
        let mut samples = Vec::new();
        for sequence in 0..25 {
            let mut payload = Vec::new();
            encoder.encode(&frame, &mut payload);
            let header = RtpHeader {
                payload: 111,
                sequence,
                timestamp: u32::from(sequence) * 960,
                ssrc,
            };
            let decoded = inbound
                .decode(&header, &payload, Some(AudioCodec::Opus))
                .unwrap();
            samples.extend_from_slice(decoded.narrow.samples);
        }
        samples
    }

    #[test]
    fn a_new_source_is_decoded_as_if_it_were_the_first() {
        let mut inbound = Inbound::default();
        decode_tone(&mut inbound, 1, 1_500.0);
        assert!(
            decode_tone(&mut inbound, 2, 1_550.0)
                == decode_tone(&mut Inbound::default(), 2, 1_550.0)
        );
    }
}
