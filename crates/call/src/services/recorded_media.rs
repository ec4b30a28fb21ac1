//! What a call's record says about its media session, for a media actor that has failed.

use env::Playback;

use super::{NUMBER_MAX, PLAYBACKS};

/// The playback, the attachments and the pause that a call's record has.
#[derive(Debug)]
pub struct RecordedMedia {
    /// The prompt or the hold music of an order, with the index of its stream.
    pub playback: Option<(u8, Playback)>,
    /// The numbers of the recorders, files and listeners.
    pub attachments: Vec<u16>,
    /// The index of the stream that they are attached to.
    pub stream: u8,
    /// Whether any of them is paused.
    pub is_paused: bool,
}

impl RecordedMedia {
    /// Whether the playback with this number is that of an order. The record has none of a flow or of a transfer.
    pub const fn is_ordered_playback(number: u32) -> bool {
        number >= PLAYBACKS
    }

    /// Whether the attachment with this number has ended. That of a bot belongs to its flow, and is not listed.
    pub fn has_ended(&self, number: u16) -> bool {
        number <= NUMBER_MAX && !self.attachments.contains(&number)
    }
}
