//! Limits the failed sign-ins at one node: by source, by name, and by both together.

use std::collections::BTreeMap;
use std::net::{IpAddr, Ipv6Addr};

use machine::WallTime;

const WINDOW_MS: i64 = 15 * 60_000;
const COUNTS_MAX: usize = 100_000;

/// The failures in the current windows.
#[derive(Default)]
pub(super) struct Throttle {
    counts: BTreeMap<Key, Count>,
}

/// A name is held as its hash: it may be long, or a password in the wrong field.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Key {
    Both([u8; 32], Option<IpAddr>),
    Source(Option<IpAddr>),
    Name([u8; 32]),
}

struct Count {
    ends_at: WallTime,
    failures: u32,
}

impl Throttle {
    /// Counts an attempt as failed before it is verified, so that parallel attempts gain nothing.
    ///
    /// # Errors
    /// The seconds to wait.
    pub(super) fn admit(
        &mut self,
        name: &str,
        from: Option<IpAddr>,
        now: WallTime,
    ) -> Result<(), u64> {
        let keys = limits(name, from);
        let full = keys.iter().filter_map(|(key, limit)| {
            self.counts
                .get(key)
                .filter(|count| count.failures >= *limit)
        });
        let locked_until = full.map(|count| count.ends_at).max();
        if let Some(end) = locked_until
            && end > now
        {
            return Err(end.0.abs_diff(now.0).div_ceil(1_000));
        }
        if self.counts.len() >= COUNTS_MAX {
            self.make_room(now);
        }
        for (key, _) in keys {
            let new = Count {
                ends_at: WallTime(now.0.saturating_add(WINDOW_MS)),
                failures: 0,
            };
            let count = self
                .counts
                .remove(&key)
                .filter(|count| count.ends_at > now)
                .unwrap_or(new);
            self.counts.insert(
                key,
                Count {
                    failures: count.failures + 1,
                    ..count
                },
            );
        }
        Ok(())
    }

    /// Takes back the count of an attempt that did not fail.
    pub(super) fn record_success(&mut self, name: &str, from: Option<IpAddr>) {
        for (key, _) in limits(name, from) {
            if let Some(count) = self.counts.remove(&key).filter(|count| count.failures > 1) {
                self.counts.insert(
                    key,
                    Count {
                        failures: count.failures - 1,
                        ..count
                    },
                );
            }
        }
    }

    /// Forgets the expired counts, and then the lowest, until a tenth of the table is free. To refuse new sources instead
    /// would let a client with many addresses stop all sign-ins.
    fn make_room(&mut self, now: WallTime) {
        self.counts.retain(|_, count| count.ends_at > now);
        let excess = self
            .counts
            .len()
            .saturating_sub(COUNTS_MAX - COUNTS_MAX / 10);
        let mut ranked: Vec<_> = self
            .counts
            .iter()
            .map(|(key, count)| (count.failures, count.ends_at, *key))
            .collect();
        ranked.sort_unstable();
        for (_, _, key) in ranked.into_iter().take(excess) {
            self.counts.remove(&key);
        }
    }
}

/// An IPv4 address, or an IPv6 /64, since a subscriber has a whole one.
pub(super) fn source_of(address: IpAddr) -> IpAddr {
    match address.to_canonical() {
        IpAddr::V6(address) => Ipv6Addr::from_bits(address.to_bits() >> 64 << 64).into(),
        address => address,
    }
}

/// One source can't lock a user out: the limit of a name takes the failures of ten.
fn limits(name: &str, from: Option<IpAddr>) -> [(Key, u32); 3] {
    let source = from.map(source_of);
    let name = crate::access::auth::digest(name.as_bytes());
    [
        (Key::Both(name, source), 5),
        (Key::Source(source), 50),
        (Key::Name(name), 50),
    ]
}

#[cfg(test)]
mod tests {
    use super::*;

    fn ip(last: u8) -> Option<IpAddr> {
        Some([192, 0, 2, last].into())
    }

    #[test]
    fn five_failures_make_one_source_wait_for_the_rest_of_fifteen_minutes() {
        let mut throttle = Throttle::default();
        for _ in 0..5 {
            throttle.admit("anna", ip(1), WallTime(0)).unwrap();
        }
        assert_eq!(throttle.admit("anna", ip(1), WallTime(60_000)), Err(840));
        assert_eq!(throttle.admit("anna", ip(2), WallTime(60_000)), Ok(()));
        assert_eq!(throttle.admit("anna", ip(1), WallTime(900_000)), Ok(()));
    }

    #[test]
    fn many_names_or_many_sources_stop_at_fifty() {
        let mut names = Throttle::default();
        let mut sources = Throttle::default();
        assert_eq!(
            (0..99)
                .filter(|n| names.admit(&n.to_string(), ip(1), WallTime(0)).is_ok())
                .count(),
            50
        );
        assert_eq!(
            (0..99)
                .filter(|n| sources.admit("anna", ip(*n), WallTime(0)).is_ok())
                .count(),
            50
        );
    }

    #[test]
    fn sign_ins_that_succeed_do_not_count() {
        let mut throttle = Throttle::default();
        for _ in 0..99 {
            throttle.admit("anna", ip(1), WallTime(0)).unwrap();
            throttle.record_success("anna", ip(1));
        }
        assert!(throttle.counts.is_empty());
    }

    #[test]
    fn failures_from_very_many_addresses_stop_no_other_source_and_free_no_locked_one() {
        let mut throttle = Throttle::default();
        for _ in 0..5 {
            throttle.admit("anna", ip(1), WallTime(0)).unwrap();
        }
        for number in 0..40_000_u32 {
            let source = Some(IpAddr::V4((10 << 24 | number).into()));
            throttle
                .admit(&number.to_string(), source, WallTime(1))
                .unwrap();
        }
        assert!(throttle.counts.len() <= COUNTS_MAX + 2);
        assert_eq!(throttle.admit("ben", ip(2), WallTime(1)), Ok(()));
        assert_eq!(throttle.admit("anna", ip(1), WallTime(1)), Err(900));
    }
}
