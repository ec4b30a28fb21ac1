//! What is right for a moment, and wrong if it lasts.

use std::collections::BTreeMap;
use std::time::Duration;

use machine::Instant;

/// Since when things have been seen at every look.
#[derive(Debug)]
pub(super) struct Lasting<T> {
    since: BTreeMap<T, Instant>,
    patience: Duration,
}

impl<T: Copy + Ord> Lasting<T> {
    pub(super) const fn new(patience: Duration) -> Lasting<T> {
        Lasting { since: BTreeMap::new(), patience }
    }

    /// Takes what is seen now; gives one that has lasted for too long.
    pub(super) fn see(&mut self, now: Instant, seen: Vec<T>) -> Option<T> {
        self.since = seen.into_iter().map(|it| (it, self.since.get(&it).copied().unwrap_or(now))).collect();
        self.since.iter().find(|(_, since)| now.since(**since) > self.patience).map(|(it, _)| *it)
    }
}
