//! The stops that a media actor was sent. No record has them, so they are repeated if its mailbox is lost.

use super::Msg;

/// The playbacks and attachments whose last message has stopped them. To repeat a handled stop has no effect.
#[derive(Default)]
pub(super) struct Stops(Vec<Subject>);

/// What a message starts or stops, with the index of its stream.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Subject {
    Playback(u8),
    Attachment(u8, u16),
}

impl Stops {
    /// Notes a message that is sent to the actor.
    pub(super) fn note(&mut self, msg: &Msg) {
        let (subject, is_stop) = match msg {
            Msg::Play(index, playback) => (Subject::Playback(*index), playback.is_none()),
            Msg::Attach(index, number, attachment) => {
                (Subject::Attachment(*index, *number), attachment.is_none())
            }
            Msg::Attached(index, number) => (Subject::Attachment(*index, *number), false),
            _ => return,
        };
        self.0.retain(|known| *known != subject);
        if is_stop {
            self.0.push(subject);
        }
    }

    /// The messages that repeat the stops.
    pub(super) fn messages(&self) -> impl Iterator<Item = Msg> {
        self.0.iter().map(|subject| match *subject {
            Subject::Playback(index) => Msg::Play(index, None),
            Subject::Attachment(index, number) => Msg::Attach(index, number, None),
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_stop_is_repeated_unless_a_start_has_followed() {
        let mut stops = Stops::default();
        for msg in [
            Msg::Attach(0, 1, None),
            Msg::Attach(0, 2, None),
            Msg::Play(0, None),
            Msg::Resume(0),
            Msg::Attached(0, 1),
        ] {
            stops.note(&msg);
        }
        let repeated: Vec<Msg> = stops.messages().collect();
        assert!(matches!(
            repeated[..],
            [Msg::Attach(0, 2, None), Msg::Play(0, None)]
        ));
    }
}
