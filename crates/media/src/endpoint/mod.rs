//! Endpoints: the sources and destinations of a stream's packets. An endpoint knows nothing about the others.

mod clip;
mod digit_receiver;
mod dropped_hosts;
mod latch;
mod player;
mod prompt;
mod rebinding;
mod silence;
mod source_port;
mod srtp_context;
mod statistics;
mod udp;

pub(crate) use clip::{Clip, SAMPLES};
pub(crate) use player::Player;
pub use prompt::Prompt;
pub(crate) use udp::UdpEndpoint;

/// Identifies an endpoint within its stream.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct EndpointId(u8);

impl EndpointId {
    /// The id of the endpoint at this position in the stream's list.
    pub const fn new(index: u8) -> EndpointId {
        EndpointId(index)
    }

    #[inline]
    pub const fn index(self) -> usize {
        self.0 as usize
    }
}

/// A source and destination of packets.
#[derive(Debug)]
#[expect(
    clippy::large_enum_variant,
    reason = "boxing a UDP endpoint would add a cache miss to every packet"
)]
pub(crate) enum Endpoint {
    /// A peer on a pair of UDP ports.
    Udp(UdpEndpoint),
    /// Audio that the node generates itself.
    Player(Box<Player>),
    /// Transcoding, recording and streaming.
    Processor(Box<crate::processor::Processor>),
    /// A placeholder for an endpoint that has not been needed yet.
    Vacant,
}
