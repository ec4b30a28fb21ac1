//! Playback: audio that the node itself sends on a stream (IVR prompts, ringback), and DTMF detection meanwhile.

use std::sync::Arc;
use std::time::Duration;

use crate::relay::RelaySide;

/// A playback to one side of a stream.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Playback {
    /// Increases with each playback of a call, on either side. [`crate::RelayEvent::PlaybackFinished`] refers to it.
    pub number: u32,
    /// The endpoint that the player sends to, and whose DTMF is reported.
    pub to: RelaySide,
    /// The G.711 law that this endpoint receives. If its format has another codec, the audio is encoded in that.
    pub law: Law,
    /// The payload type of the endpoint's telephone events (RFC 4733), if it sends any.
    pub events: Option<u8>,
    /// Whether tones that break the limits of ITU-T Q.24 count as digits, too.
    pub relaxed: bool,
    /// The SSRC of our packets. It differs after each takeover, because the new owner has its own counters.
    pub ssrc: u32,
    /// The audio to play.
    pub sound: Sound,
}

impl Playback {
    /// The name of the audio file, if the sound is a prompt.
    pub fn file(&self) -> Option<&str> {
        match &self.sound {
            Sound::Prompt { name, .. } | Sound::Music { name, .. } => Some(name),
            Sound::Silence | Sound::Ringing => None,
        }
    }
}

/// The audio to play.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Sound {
    /// Silence; packets are still sent.
    Silence,
    /// Ringback tone.
    Ringing,
    /// An audio file, played from an offset.
    Prompt {
        /// The file name, relative to the prompts folder.
        name: String,
        /// The tenant whose uploaded prompt of this name takes precedence.
        tenant: Option<String>,
        /// The offset at which playback starts.
        from: Duration,
    },
    /// An audio file that is repeated without end.
    Music {
        /// As for a prompt.
        name: String,
        /// As for a prompt.
        tenant: Option<String>,
        /// The time for which it has been playing.
        from: Duration,
    },
}

/// The audio of a prompt that was uploaded to the cluster.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct UploadedAudio {
    /// Identifies the audio.
    pub digest: u64,
    /// G.711 µ-law at 8 kHz, in order.
    pub pieces: Vec<Arc<[u8]>>,
}

/// The two laws of G.711, by their static payload types (RFC 3551 §6).
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Law {
    /// PCMU.
    Mu,
    /// PCMA.
    A,
}

impl Law {
    /// Its payload type.
    pub const fn payload(self) -> u8 {
        match self {
            Law::Mu => 0,
            Law::A => 8,
        }
    }
}
