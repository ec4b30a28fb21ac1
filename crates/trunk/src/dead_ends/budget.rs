//! Bounds the work of one search, whatever the size of the cluster.

use std::cell::Cell;

/// The steps that a search has taken. One is about as much work as planning one target.
#[derive(Default)]
pub(super) struct Budget(Cell<usize>);

impl Budget {
    pub(super) fn spend(&self, steps: usize) {
        self.0.set(self.0.get().saturating_add(steps));
    }

    pub(super) fn is_spent(&self) -> bool {
        self.0.get() > STEPS_MAX
    }
}

const STEPS_MAX: usize = 500_000;
