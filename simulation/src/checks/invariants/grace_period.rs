//! Detects conditions that are allowed briefly but must not persist.

use std::collections::BTreeMap;
use std::time::Duration;

use machine::Instant;

/// The time since which each item has been present at every check.
#[derive(Debug)]
pub(super) struct GracePeriod<T> {
    since: BTreeMap<T, Instant>,
    duration: Duration,
}

impl<T: Clone + Ord> GracePeriod<T> {
    pub(super) const fn new(duration: Duration) -> GracePeriod<T> {
        GracePeriod {
            since: BTreeMap::new(),
            duration,
        }
    }

    /// Records the items present now. Returns one that has persisted too long.
    pub(super) fn observe(&mut self, now: Instant, seen: Vec<T>) -> Option<T> {
        self.since.retain(|key, _| seen.contains(key));
        for key in seen {
            self.since.entry(key).or_insert(now);
        }
        let mut all = self.since.iter();
        let (key, _) = all.find(|(_, since)| now.since(**since) > self.duration)?;
        Some(key.clone())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_lasting_wait_is_found_and_a_break_resets_it() {
        let at = |ms| Instant::ZERO + Duration::from_millis(ms);
        let mut lasting = GracePeriod::new(Duration::from_millis(1_500));
        assert_eq!(lasting.observe(at(0), vec!['a', 'b']), None);
        assert_eq!(lasting.observe(at(800), vec!['b']), None);
        assert_eq!(lasting.observe(at(1_500), vec!['a', 'b']), None);
        assert_eq!(lasting.observe(at(1_501), vec!['a', 'b']), Some('b'));
    }
}
