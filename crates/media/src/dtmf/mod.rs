//! DTMF: detection and generation of in-band tones, and conversion between tones, telephone events and SIP INFO.

pub(crate) mod converter;
mod renumbering;
pub(crate) mod reports;
pub(crate) mod segments;
pub(crate) mod tones;
