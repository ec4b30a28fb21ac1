//! Recognises the retransmissions of INVITEs that have no call of their own.

use std::collections::{BTreeSet, VecDeque};
use std::time::Duration;

use call::InviteKey;
use machine::Instant;

/// The keys of INVITEs, kept while a retransmission may arrive. Bounded: under a flood the oldest are evicted.
#[derive(Debug, Default)]
pub(crate) struct RecentInvites {
    keys: BTreeSet<InviteKey>,
    queue: VecDeque<(Instant, InviteKey)>,
}

impl RecentInvites {
    /// Remembers an INVITE for at least `keep`.
    pub(crate) fn insert(&mut self, now: Instant, keep: Duration, key: InviteKey) {
        while self.queue.len() >= KEYS_MAX
            || self.queue.front().is_some_and(|(until, _)| *until <= now)
        {
            if let Some((_, key)) = self.queue.pop_front() {
                self.keys.remove(&key);
            }
        }
        if self.keys.insert(key) {
            self.queue.push_back((now + keep, key));
        }
    }

    /// Whether this INVITE is remembered.
    pub(crate) fn has(&self, key: &InviteKey) -> bool {
        self.keys.contains(key)
    }
}

/// The maximum number of keys: a few hundred KiB.
const KEYS_MAX: usize = 8_192;

#[cfg(test)]
mod tests {
    use super::*;

    fn key(dialog: u128) -> InviteKey {
        InviteKey { dialog, branch: 1 }
    }

    fn at(s: u64) -> Instant {
        Instant::ZERO + Duration::from_secs(s)
    }

    #[test]
    fn an_invite_is_known_for_its_time_and_no_longer() {
        let mut invites = RecentInvites::default();
        let keep = Duration::from_secs(32);
        invites.insert(at(0), keep, key(1));
        invites.insert(at(20), keep, key(1));
        invites.insert(at(31), keep, key(2));
        assert!(invites.has(&key(1)) && invites.has(&key(2)));
        invites.insert(at(32), keep, key(3));
        assert!(!invites.has(&key(1)) && invites.has(&key(2)));
    }

    #[test]
    fn a_flood_pushes_out_the_oldest() {
        let mut invites = RecentInvites::default();
        for n in 0..=KEYS_MAX as u128 {
            invites.insert(at(0), Duration::from_secs(32), key(n));
        }
        assert!(!invites.has(&key(0)) && invites.has(&key(1)));
        assert_eq!(invites.queue.len(), KEYS_MAX);
    }
}
