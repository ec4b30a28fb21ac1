//! Removal of segments before they are full, for a log whose old entries must leave the disk.

use super::format::{Record, push_record};
use super::{Log, Next};

/// The progress of [`Log::remove_segments`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Removal {
    /// A write or an allocation is in progress. Ask again.
    Pending,
    /// The segments have entries up to this index, which must be purged first.
    NeedsPurge(u64),
    /// The segments' files are removed, or being removed.
    Done,
}

impl Log {
    /// The number of the segment that is being written.
    pub(crate) fn segment(&self) -> u64 {
        self.shared.lock().segment
    }

    /// Takes the next step to remove the segments up to `last_segment`, and moves on to a new one if that is still written.
    pub(crate) fn remove_segments(&self, last_segment: u64) -> Removal {
        let mut inner = self.shared.lock();
        let has_any = inner
            .segments
            .front()
            .is_some_and(|segment| segment.number <= last_segment);
        if !has_any || inner.end == 0 {
            return Removal::Done;
        }
        if inner.segment <= last_segment {
            inner.is_closing = true;
            if inner.next == Next::Missing {
                self.shared.allocate_next(&mut inner);
            }
            // Only a write moves on to the next segment, and an idle log has none.
            if inner.next == Next::Ready
                && inner.writing.is_none()
                && let Some(vote) = inner.vote
            {
                push_record(&mut inner.filling, &Record::Vote(vote));
                self.shared.flush_with(inner, Box::new(|_| {}));
            }
            return Removal::Pending;
        }
        let last_index = inner
            .segments
            .iter()
            .filter(|segment| segment.number <= last_segment)
            .filter_map(|segment| segment.last)
            .max();
        let purged = inner.purged;
        if let Some(last_index) = last_index
            && purged.is_none_or(|purged| purged.index < last_index)
        {
            return Removal::NeedsPurge(last_index);
        }
        let Some(purged) = purged else {
            return Removal::Done;
        };
        // The purge may have come while the segment was still written, and then it has not removed it.
        if inner.writing.is_none() {
            drop(inner);
            self.purge(purged, Box::new(|_| {}));
        }
        Removal::Pending
    }
}
