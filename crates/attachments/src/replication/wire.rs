//! The frames that the spools of two nodes exchange: the length of a JSON text in four bytes, little-endian; that text; and
//! the audio of its messages.

use std::ops::Range;

use serde::{Deserialize, Serialize};

use crate::audio::{FRAME_BYTES, FRAMES_MAX};
use crate::names::call_of;

/// A frame. One without messages is a heartbeat.
#[derive(Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Frame {
    pub header: Header,
    pub messages: Vec<Message>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Header {
    /// Distinguishes the sender's process from earlier ones.
    pub boot: u64,
    /// The bytes of audio that the sender's process has sent to this node so far.
    pub sent: u64,
    /// The last `sent` that the sender has received from this node.
    pub received: u64,
    /// Whether the sender's spool takes copies.
    pub has_room: bool,
}

#[derive(Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Message {
    pub recording: String,
    pub body: Body,
}

#[derive(Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(crate) enum Body {
    /// To the second node: audio for its copy.
    Audio(Chunk),
    /// To the second node: the owner lives and has these frames, of which it has sent those before `position`. It
    /// `hands_over` the upload if its spool is torn, or if the call is over and it can't reach the storage.
    Renew {
        frames: Vec<Range<u64>>,
        position: u64,
        hands_over: bool,
    },
    /// To the owner: the copy lacks the frame at `position`.
    Rewind { position: u64 },
    /// To the second node: its copy is not needed.
    Release,
    /// To the owner: the storage has these frames, and perhaps the finished file.
    Stored {
        frames: Vec<Range<u64>>,
        has_file: bool,
    },
    /// To all: the sender wants to write the file.
    Claim { round: u64, has_audio: bool },
    /// A response to a claim: the claimant may write.
    Grant { round: u64 },
    /// A response to a claim: the sender is storing its audio or writing the file. A node that can do neither does not respond.
    Busy,
    /// To all: the sender continues this recording.
    AskEnd,
    /// The response: the frame after the last one that the sender knows.
    End { end: u64 },
}

/// Consecutive frames of audio.
#[derive(Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Chunk {
    pub frames: Range<u64>,
    #[serde(skip)]
    pub bytes: Vec<u8>,
}

impl Frame {
    pub fn encode(&self) -> Vec<u8> {
        let text = serde_json::to_vec(self).expect("a frame has no map");
        let mut bytes = (text.len() as u32).to_le_bytes().to_vec();
        bytes.extend_from_slice(&text);
        for message in &self.messages {
            if let Body::Audio(chunk) = &message.body {
                bytes.extend_from_slice(&chunk.bytes);
            }
        }
        bytes
    }

    /// `None` for a malformed frame. Names are checked, since they become those of files.
    pub fn decode(bytes: &[u8]) -> Option<Frame> {
        let (length, rest) = bytes.split_first_chunk()?;
        let (text, mut audio) = rest.split_at_checked(u32::from_le_bytes(*length) as usize)?;
        let mut frame: Frame = serde_json::from_slice(text).ok()?;
        for message in &mut frame.messages {
            call_of(&message.recording)?;
            match &mut message.body {
                Body::Audio(chunk) if chunk.frames.is_empty() || chunk.frames.end > FRAMES_MAX => {
                    return None;
                }
                Body::Audio(chunk) => {
                    let length = (chunk.frames.end - chunk.frames.start) * FRAME_BYTES;
                    chunk.bytes = audio.split_off(..length as usize)?.to_vec();
                }
                Body::End { end } if *end > FRAMES_MAX => return None,
                _ => {}
            }
        }
        Some(frame)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const NAME: &str = "2026-03-01/shop/00000000000000a1.wav";

    fn frame(recording: &str, frames: Range<u64>) -> Frame {
        let body = Body::Audio(Chunk {
            frames,
            bytes: b"llrrLLRR".to_vec(),
        });
        Frame {
            header: Header {
                boot: 4,
                sent: 8,
                received: 0,
                has_room: true,
            },
            messages: vec![Message {
                recording: recording.to_owned(),
                body,
            }],
        }
    }

    #[test]
    fn a_frame_is_a_length_a_text_and_audio() {
        let text = r#"{"header":{"boot":4,"sent":8,"received":0,"has_room":true},"messages":[{"recording":"2026-03-01/shop/00000000000000a1.wav","body":{"audio":{"frames":{"start":5,"end":7}}}}]}"#;
        let bytes = [&[text.len() as u8, 0, 0, 0], text.as_bytes(), b"llrrLLRR"].concat();
        assert_eq!(frame(NAME, 5..7).encode(), bytes);
        assert_eq!(Frame::decode(&bytes), Some(frame(NAME, 5..7)));
        for length in 0..bytes.len() {
            assert_eq!(Frame::decode(&bytes[..length]), None);
        }
    }

    #[test]
    fn foreign_names_and_impossible_ranges_are_rejected() {
        for wrong in [
            frame("../../raft/log", 5..7),
            frame(NAME, Range { start: 7, end: 5 }),
            frame(NAME, u64::MAX - 2..u64::MAX),
        ] {
            assert_eq!(Frame::decode(&wrong.encode()), None, "{wrong:?}");
        }
    }
}
