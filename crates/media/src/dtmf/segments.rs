//! Splits a telephone event that is too long for its duration field into segments (RFC 4733 §2.5.1.3). That takes 8.2 s at
//! 8 kHz, but only 1.37 s at 48 kHz.

/// The progress of one outgoing event.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Segments {
    /// The ticks of the finished segments.
    finished: u32,
    /// The number of times that the current segment's final packet has been sent.
    finals: u8,
}

/// The content of one event packet.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Segment {
    /// The ticks from the start of the event to the packet's timestamp.
    pub offset: u32,
    pub duration: u16,
    /// Whether another segment follows. If so, the packet must not have the E bit.
    pub is_continued: bool,
}

impl Segments {
    /// The next packet of an event that has lasted `ticks`.
    pub fn advance(&mut self, ticks: u32) -> Segment {
        let offset = self.finished;
        if let Ok(duration) = u16::try_from(ticks.saturating_sub(offset)) {
            return Segment {
                offset,
                duration,
                is_continued: false,
            };
        }
        self.finals += 1;
        if self.finals == FINALS {
            self.finished += SEGMENT_TICKS;
            self.finals = 0;
        }
        Segment {
            offset,
            duration: u16::MAX,
            is_continued: true,
        }
    }
}

/// The duration of a full segment.
pub(crate) const SEGMENT_TICKS: u32 = 0xFFFF;
/// The number of times that the final packet of a segment is sent (§2.5.1.4).
const FINALS: u8 = 3;
