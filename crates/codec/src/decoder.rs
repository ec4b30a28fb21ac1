//! Decoding, with concealment of lost and damaged packets.

use std::panic::{AssertUnwindSafe, catch_unwind};

use audio_codec::g722::G722Decoder;
use env::{AudioCodec, Law};
use opus_rs::OpusDecoder;

use crate::conceal::Concealer;
use crate::decimator::Decimator;
use crate::g711::decode_all;
use crate::rate::Rate;

/// Decodes one stream to mono samples.
pub struct Decoder {
    rate: Rate,
    state: State,
}

enum State {
    G711(Law, Concealer),
    G722(Box<G722Decoder>, Concealer),
    /// The decoder is absent after a failure, until the next packet. With a decimator it runs at 16 kHz.
    Opus(Option<Box<OpusDecoder>>, Option<Box<Decimator>>),
}

impl Decoder {
    /// `rate` is one that [`Rate::of`] gives for the codec.
    pub fn new(codec: AudioCodec, rate: Rate) -> Decoder {
        let state = match (codec.law(), codec) {
            (Some(law), _) => State::G711(law, Concealer::new(rate)),
            (None, AudioCodec::G722) => State::G722(Box::default(), Concealer::new(rate)),
            (None, _) => State::Opus(None, None),
        };
        Decoder { rate, state }
    }

    /// The rate of its samples.
    pub const fn rate(&self) -> Rate {
        self.rate
    }

    /// Appends the samples of a packet. False if it is damaged, or longer than 120 ms.
    pub fn decode(&mut self, payload: &[u8], out: &mut Vec<i16>) -> bool {
        let start = out.len();
        let concealer = match &mut self.state {
            State::Opus(decoder, decimator) => {
                // At 8 kHz the library down-samples such a packet without a filter. The stream stays at 16 kHz from
                // here on, since each change of rate loses the decoder's state.
                if self.rate == Rate::Narrow
                    && decimator.is_none()
                    && is_silk_above_narrowband(payload)
                {
                    *decoder = None;
                    *decimator = Some(Box::new(Decimator::new()));
                }
                return self.run_opus(PACKET_MS_MAX, out, |opus, size, to| {
                    opus.decode(payload, size, to)
                });
            }
            _ if payload.len() > PACKET_MS_MAX * 8 => return false,
            State::G711(law, concealer) => {
                decode_all(*law, payload, out);
                concealer
            }
            State::G722(decoder, concealer) => {
                out.extend(decoder.decode_frame(payload));
                concealer
            }
        };
        concealer.received(out.get_mut(start..).unwrap_or_default());
        true
    }

    /// Appends audio in place of so many lost milliseconds. Opus may find their end in `next`, the packet after them.
    pub fn conceal(&mut self, ms: usize, next: &[u8], out: &mut Vec<i16>) {
        let start = out.len();
        let count = ms * self.rate.per_ms();
        match &mut self.state {
            State::G711(_, concealer) | State::G722(_, concealer) => concealer.conceal(count, out),
            // Opus conceals whole frames of 10 ms; the rest is filled with silence below.
            State::Opus(..) if ms >= 10 => {
                _ = self.run_opus(ms / 10 * 10, out, |opus, size, to| {
                    opus.decode_fec(next, size, to)
                });
            }
            State::Opus(..) => {}
        }
        out.resize(start + count, 0);
    }

    fn run_opus(
        &mut self,
        ms: usize,
        out: &mut Vec<i16>,
        run: impl FnOnce(&mut OpusDecoder, usize, &mut [f32]) -> Result<usize, &'static str>,
    ) -> bool {
        let State::Opus(slot, decimator) = &mut self.state else {
            return false;
        };
        let rate = if decimator.is_some() {
            Rate::Wide
        } else {
            self.rate
        };
        let new = || OpusDecoder::new(rate.hertz(), 1).ok().map(Box::new);
        let Some(mut decoder) = slot.take().or_else(new) else {
            return false;
        };
        let mut samples = [0.0; PACKET_MS_MAX * 16];
        let size = (ms * rate.per_ms()).min(samples.len());
        // Peers choose the packets. A panic of the library must cost one packet, and not the thread's other calls.
        let Ok(result) = catch_unwind(AssertUnwindSafe(|| run(&mut decoder, size, &mut samples)))
        else {
            return false;
        };
        *slot = Some(decoder);
        let decoded = samples.get(..result.unwrap_or(0)).unwrap_or_default();
        let quantize = |sample: f32| (sample * 32_768.0) as i16;
        match decimator {
            Some(decimator) => out.extend(
                decoded
                    .as_chunks()
                    .0
                    .iter()
                    .map(|pair| quantize(decimator.convert(*pair))),
            ),
            None => out.extend(decoded.iter().copied().map(quantize)),
        }
        result.is_ok()
    }
}

impl std::fmt::Debug for Decoder {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Decoder")
            .field("rate", &self.rate)
            .finish_non_exhaustive()
    }
}

/// Whether an Opus packet has audio in a medium-band or wideband SILK mode, or in a hybrid one (RFC 6716 §3.1).
fn is_silk_above_narrowband(packet: &[u8]) -> bool {
    matches!(packet, [toc, _, ..] if (4..16).contains(&(toc >> 3)))
}

/// RFC 6716 §3.2.5.
const PACKET_MS_MAX: usize = 120;
