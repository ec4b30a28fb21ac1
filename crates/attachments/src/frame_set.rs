//! A set of a recording's frames.

use std::ops::Range;

/// Ranges of frames, in order, no two of which touch.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct FrameSet(Vec<Range<u64>>);

impl FrameSet {
    pub fn insert(&mut self, mut new: Range<u64>) {
        if new.is_empty() {
            return;
        }
        let first = self.0.partition_point(|range| range.end < new.start);
        let last = self.0.partition_point(|range| range.start <= new.end);
        for range in self.0.drain(first..last) {
            new = new.start.min(range.start)..new.end.max(range.end);
        }
        self.0.insert(first, new);
    }

    pub fn contains(&self, frames: &Range<u64>) -> bool {
        self.missing(frames).is_empty()
    }

    /// Those of these frames that are not in the set.
    pub fn missing(&self, frames: &Range<u64>) -> Vec<Range<u64>> {
        let mut missing = Vec::new();
        let mut start = frames.start;
        for range in &self.0 {
            missing.push(start..range.start.min(frames.end));
            start = start.max(range.end);
        }
        missing.push(start..frames.end);
        missing.retain(|range| !range.is_empty());
        missing
    }

    pub fn ranges(&self) -> &[Range<u64>] {
        &self.0
    }
}

impl Extend<Range<u64>> for FrameSet {
    fn extend<T: IntoIterator<Item = Range<u64>>>(&mut self, ranges: T) {
        for range in ranges {
            self.insert(range);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn ranges_that_touch_or_overlap_are_merged() {
        let mut set = FrameSet::default();
        set.extend([20..30, 0..5, 40..50, 5..8, 7..7, 25..45, 60..61]);
        assert_eq!(set.ranges(), [0..8, 20..50, 60..61]);
        assert!(set.contains(&(29..41)));
        assert_eq!(set.missing(&(7..70)), [8..20, 50..60, 61..70]);
    }
}
