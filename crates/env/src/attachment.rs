//! Consumers of a stream's audio beside its two peers: SIPREC recorders, recording files and WebSocket streams.
//!
//! Each gets two tracks of 8 kHz: the audio from the caller, and the audio sent to the caller.

use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use crate::playback::Law;
use crate::relay::{RelayRemote, RelaySide};
use crate::srtp::SrtpKey;

/// A consumer of a stream's audio.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Attachment {
    /// RTP to a recorder: the caller's track, then the other. A track that the recorder does not take is `None`.
    Fork([Option<ForkTrack>; 2]),
    /// A recording.
    Recording(FileRecording),
    /// A WebSocket in the Media Streams format.
    Stream(MediaStream),
}

/// One RTP stream to a recorder.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ForkTrack {
    /// The side whose port numbers send it.
    pub from: RelaySide,
    /// The RTP address that sends it. The relay binds it if the side is on another interface.
    pub local: SocketAddr,
    /// The recorder's addresses.
    pub remote: RelayRemote,
    /// The law in which decoded audio is sent, if the recorder takes one.
    pub law: Option<Law>,
    /// The payload type of a codec that the relay can't decode, and passes unchanged.
    pub passed: Option<u8>,
    /// Our SRTP key.
    pub key: Option<SrtpKey>,
}

/// A recording, as one owner of the call continues it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct FileRecording {
    /// Its name in the storage: `DATE/TENANT/CALL.wav` or `.opus`.
    pub name: String,
    /// Its length at the time of attachment; zero for the first owner.
    pub offset: Duration,
}

/// A WebSocket to a voice bot or a listener.
#[derive(Clone, PartialEq, Eq)]
pub struct MediaStream {
    /// The URL, which may contain credentials.
    pub url: String,
    /// Whether a tenant has chosen the URL, so that it may not lead to a private address.
    pub is_restricted: bool,
    /// The HMAC for `X-Twilio-Signature`. A stream without a trunk has none.
    pub signature: Option<[u8; 20]>,
    /// The time allowed for DNS, TCP, TLS and the WebSocket handshake together.
    pub connect_timeout: Duration,
    /// Whether the peer's audio is played to the caller. Such a stream gets digits, and is never paused.
    pub is_two_way: bool,
    /// Whether it gets the caller's track, and the other.
    pub tracks: [bool; 2],
    /// `accountSid`.
    pub account: String,
    /// `callSid`.
    pub call: String,
    /// `streamSid`.
    pub stream: String,
    /// `customParameters`.
    pub parameters: Vec<(String, String)>,
}

impl std::fmt::Debug for MediaStream {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("MediaStream")
            .field("stream", &self.stream)
            .finish_non_exhaustive()
    }
}

/// The relay's output for a file or a stream.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum AttachmentOutput {
    /// A piece of a recording.
    Part {
        /// The number of stereo frames before it.
        offset: u64,
        /// Interleaved samples, the caller on the left.
        samples: Vec<i16>,
    },
    /// 20 ms of a track.
    Frame {
        /// The side that it comes from.
        from: RelaySide,
        /// The time since the stream's start.
        at_ms: u64,
        /// G.711 µ-law.
        audio: Vec<u8>,
    },
    /// The caller has pressed a key.
    Digit(char),
    /// The audio before this mark has been played or cleared.
    Mark(String),
}

/// A command from a voice bot.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum BotCommand {
    /// Queue this µ-law audio.
    Play(Vec<u8>),
    /// Report when the queue has been played up to here.
    Mark(String),
    /// Empty the queue.
    Clear,
    /// The bot has closed the connection. The stream ends once the queue has been played.
    Finish,
}

/// A change in the state of a file or a stream.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum AttachmentEvent {
    /// The stream's peer has closed the connection.
    Closed,
    /// The stream has ended by a fault, or the storage takes no audio. The text is the reason in the CDR.
    Failed(&'static str),
    /// The storage has refused a part, which is tried again, or a listener has stalled. The attachment continues.
    Delayed,
    /// The recording lacks the audio between these milliseconds.
    Gap(u32, u32),
}

impl AttachmentEvent {
    /// The attachment gets no audio, because the relay can't decode it.
    pub const UNDECODABLE: AttachmentEvent = AttachmentEvent::Failed("codec");
}

/// Opens the storage of recordings and the WebSockets of streams.
pub trait AttachmentServices: Send + Sync + 'static {
    /// Begins a file or a stream without waiting. Dropping the result ends it.
    fn open(
        &self,
        attachment: &Attachment,
        feedback: Arc<dyn Feedback>,
    ) -> Option<Box<dyn Consumer>>;
}

/// The receiving end of a file or a stream.
pub trait Consumer: Send + Sync {
    /// Queues an output without waiting. If the queue is full, the output is dropped and the loss is reported.
    fn take(&self, output: AttachmentOutput);
}

/// The channel from a file or a stream back to its call.
pub trait Feedback: Send + Sync {
    /// Executes a bot's command. False if its queue is full.
    fn command(&self, command: BotCommand) -> bool;

    /// Reports an event to the call.
    fn report(&self, event: AttachmentEvent);
}
