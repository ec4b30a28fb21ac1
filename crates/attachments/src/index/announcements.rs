//! The recordings whose files this node or another was about to write lately.

use std::collections::{BTreeMap, VecDeque};

use machine::Instant;

use super::AGE_MAX;

#[derive(Default)]
pub(super) struct Announcements {
    now: Instant,
    days: BTreeMap<String, Queue>,
}

#[derive(Clone)]
pub(super) struct Announcement {
    /// It counts from 0 in each day.
    pub number: usize,
    pub at: Instant,
    pub recording: String,
}

#[derive(Default)]
struct Queue {
    recent: VecDeque<Announcement>,
    count: usize,
}

impl Announcements {
    pub const fn now(&self) -> Instant {
        self.now
    }

    pub fn add(&mut self, recording: &str) {
        let day = recording.split_inclusive('/').next().unwrap_or_default();
        let queue = self.days.entry(day.to_owned()).or_default();
        if queue.recent.len() >= RECENT_MAX {
            queue.recent.pop_front();
        }
        queue.recent.push_back(Announcement {
            number: queue.count,
            at: self.now,
            recording: recording.to_owned(),
        });
        queue.count += 1;
    }

    pub fn expire(&mut self, now: Instant) {
        self.now = now;
        for Queue { recent, .. } in self.days.values_mut() {
            let old = recent.partition_point(|first| now.since(first.at) >= AGE_MAX);
            recent.drain(..old);
            if recent.is_empty() {
                recent.shrink_to_fit();
            }
        }
    }

    /// The number of a day's next announcement.
    pub fn count(&self, day: &str) -> usize {
        self.days.get(day).map_or(0, |queue| queue.count)
    }

    /// Those of a day from a number on that have not expired.
    pub fn since(&self, day: &str, number: usize) -> Vec<Announcement> {
        let Some(Queue { recent, .. }) = self.days.get(day) else {
            return Vec::new();
        };
        let seen = recent.partition_point(|first| first.number < number);
        recent.range(seen..).cloned().collect()
    }
}

/// A day that has missed any is read again.
const RECENT_MAX: usize = 50_000;
