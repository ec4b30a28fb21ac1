//! The control state of a media session: what it has in effect in the relay.

/// The state of a media actor. An entry changes after the relay has, so a panic leaves it true.
#[derive(Debug, Default, PartialEq, Eq)]
pub(super) struct State {
    /// The playback that was started last, until it is stopped.
    pub(super) playback: Option<Numbered<u32>>,
    pub(super) attachments: Vec<Numbered<u16>>,
    /// The index of the paused stream.
    pub(super) paused: Option<u8>,
    /// Whether the session was rebuilt before.
    pub(super) is_restored: bool,
}

/// A playback or an attachment.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Numbered<N> {
    /// The index of its stream.
    pub(super) stream: u8,
    pub(super) number: N,
}

impl State {
    /// Notes the start of the playback with this number on a stream; `None` for a stop.
    pub(super) fn set_playback(&mut self, stream: u8, number: Option<u32>) {
        if let Some(number) = number {
            self.playback = Some(Numbered { stream, number });
        } else if self
            .playback
            .is_some_and(|playback| playback.stream == stream)
        {
            self.playback = None;
        }
    }

    /// Notes that the attachment with this number is added, or removed.
    pub(super) fn set_attached(&mut self, stream: u8, number: u16, is_attached: bool) {
        let attachment = Numbered { stream, number };
        self.attachments.retain(|known| *known != attachment);
        if is_attached {
            self.attachments.push(attachment);
        }
    }

    /// Takes the state from an actor that stops. That of a plain call is empty, and needs no memory.
    pub(super) fn passivate(&mut self) -> Option<Box<State>> {
        if *self == State::default() {
            return None;
        }
        Some(Box::new(std::mem::take(self)))
    }
}
