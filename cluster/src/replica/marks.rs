//! State digests at selected log indexes, so that nodes can compare states while at different positions in the log.

use std::collections::VecDeque;

/// The digest of the state once the entry at an index was applied.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Mark {
    /// The index.
    pub index: u64,
    /// The digest.
    pub digest: u64,
}

/// The newest marks at every index, at every 16th, every 256th and so on: an idle cluster compares its last entry, a busy one
/// finds an index that all have passed.
#[derive(Debug, Default)]
pub(crate) struct Marks([VecDeque<Mark>; LEVELS]);

impl Marks {
    /// The state after an entry.
    pub(crate) fn note(&mut self, mark: Mark) {
        for (level, marks) in self.0.iter_mut().enumerate() {
            if !mark.index.is_multiple_of(STEP.pow(level as u32)) {
                return;
            }
            if marks.len() >= KEPT {
                marks.pop_front();
            }
            marks.push_back(mark);
        }
    }

    /// The newest of each kind.
    pub(crate) fn newest(&self) -> [Mark; LEVELS] {
        self.0
            .each_ref()
            .map(|marks| marks.back().copied().unwrap_or_default())
    }

    /// The digest at an index, if it is still retained.
    pub(crate) fn at(&self, index: u64) -> Option<u64> {
        self.0
            .iter()
            .flatten()
            .find(|mark| mark.index == index)
            .map(|mark| mark.digest)
    }

    /// Drops all marks, because the state was replaced.
    pub(crate) fn clear(&mut self) {
        *self = Marks::default();
    }
}

const STEP: u64 = 16;
/// The number of index levels.
pub const LEVELS: usize = 5;
const KEPT: usize = 8;

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_node_far_ahead_retains_a_digest_for_comparison() {
        let mut ahead = Marks::default();
        let mut behind = Marks::default();
        let mark = |index| Mark {
            index,
            digest: index * 7,
        };
        for index in 1..=9_000 {
            ahead.note(mark(index));
        }
        for index in 1..=5_000 {
            behind.note(mark(index));
        }
        let common: Vec<u64> = behind
            .newest()
            .iter()
            .filter_map(|mark| ahead.at(mark.index))
            .collect();
        assert_eq!(common, [4096 * 7], "5000, 4992 and 4864 are forgotten");
        assert_eq!(
            ahead.newest().map(|mark| mark.index),
            [9_000, 8_992, 8_960, 8_192, 0]
        );
        ahead.clear();
        assert_eq!(ahead.at(4096), None);
    }
}
