//! A call's media, decided packet by packet: the accepted sources, the destinations, the quality, and the ports in use.
//!
//! [`RelaySession`] is the state machine of one relayed stream: it takes packets and returns verdicts, latches a peer's
//! real address where that is allowed, detects silence, and keeps the statistics for [`Quality`]. Inside, *endpoints*
//! (a UDP peer, the player, the processor) are connected by *links* (unchanged, or through a conversion). [`PortPool`] allocates
//! port pairs.
//!
//! Absent by design: sockets, threads and clocks (the shell has them), and rewriting of packets: sequence numbers,
//! SSRCs and payloads pass unchanged, unless the sides use different codecs or DTMF methods.

mod capture;
mod dtmf;
mod earlier_streams;
mod endpoint;
mod events;
mod link;
mod mos;
mod offload;
mod packet;
mod ports;
mod processor;
mod quality;
mod reception;
mod resample;
mod router;
mod session;
mod srtp;
mod translation;
mod verdict;
mod wave;

pub use capture::CapturedPacket;
pub use codec::{decode, encode};
pub use dtmf::converter::REPLACED_MAX;
pub use dtmf::tones::ToneDetector;
pub use earlier_streams::EarlierStreams;
pub use endpoint::Prompt;
pub use mos::{codec_mos_x100, mos_x100};
pub use offload::{Forwarded, Offload, Position};
pub use packet::{Component, RtpHeader, is_rtcp, read_rtp};
pub use ports::{Capacity, PortPair, PortPool, PortRangeError};
pub use quality::{DirectionQuality, Quality};
pub use reception::Reception;
pub use session::{RelaySession, Transmit};
pub use srtp::{GROWTH_MAX, Receiver, Refused, Sender, Unsent};
pub use verdict::{DropReason, Verdict};
pub use wave::{WaveError, WaveSize, measure_wave, read_wave, write_wave};
