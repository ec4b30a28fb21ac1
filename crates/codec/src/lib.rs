//! Audio codecs behind one interface: G.711, G.722 and Opus, with loss concealment and conversion between 8 and 16 kHz.
//!
//! G.722, Opus and the resampler are libraries. Absent by design: RTP, and any codec with patent or copyleft terms.

mod conceal;
mod decimator;
mod decoder;
mod encoder;
mod g711;
mod rate;
#[cfg(test)]
mod tests;

pub use decoder::Decoder;
pub use encoder::{Encoder, StereoOpus};
pub use g711::{decode, encode, encode_all, translation};
pub use rate::{Rate, Resampler};
