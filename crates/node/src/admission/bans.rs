//! Sources that guess passwords: after a few wrong ones, a source that no trunk names is banned for a while. Each node bans
//! for itself, and remembers a bounded number of sources.
//!
//! A ban spares emergency calls, and accounts that have authenticated from that address. Their wrong passwords are
//! rate-limited instead: each account by itself, and all other emergency calls of the source together.
//!
//! Pure.

use std::collections::BTreeMap;
use std::net::IpAddr;
use std::time::Duration;

use machine::Instant;

/// The wrong passwords of each source.
#[derive(Debug, Default)]
pub(crate) struct Bans {
    sources: BTreeMap<IpAddr, Guesses>,
    /// By user name; only accounts that exist get here.
    accounts: BTreeMap<String, Proven>,
}

/// The last successful authentication of an account.
#[derive(Debug)]
struct Proven {
    source: IpAddr,
    at: Instant,
    wrong: Failures,
}

/// A leaky bucket of wrong passwords; one expires every few seconds.
#[derive(Debug, Clone, Copy, Default)]
struct Failures {
    /// The time at which the last one expires.
    until: Instant,
}

impl Failures {
    fn add(&mut self, now: Instant) {
        self.until = self.until.max(now) + LEAK_INTERVAL;
    }

    fn are_too_many(self, now: Instant) -> bool {
        self.until.since(now) > LEAK_INTERVAL * BURST_MAX
    }
}

#[derive(Debug, Clone, Copy)]
struct Guesses {
    /// The wrong passwords of emergency calls during a ban.
    wrong: Failures,
    /// The end of the ban.
    banned: Option<Instant>,
}

impl Guesses {
    fn is_banned(&self, now: Instant) -> bool {
        self.banned.is_some_and(|until| now < until)
    }
}

impl Bans {
    /// Counts a wrong password. Returns whether it starts a ban.
    pub(crate) fn wrong(&mut self, now: Instant, source: IpAddr) -> bool {
        if !self.has_room(now) {
            return false;
        }
        let guesses = self.sources.entry(network(source)).or_insert(Guesses {
            wrong: Failures::default(),
            banned: None,
        });
        guesses.wrong.add(now);
        if guesses.is_banned(now) || !guesses.wrong.are_too_many(now) {
            return false;
        }
        *guesses = Guesses {
            wrong: Failures::default(),
            banned: Some(now + BAN),
        };
        true
    }

    /// Counts a wrong password for this username. Returns whether it starts a ban.
    pub(crate) fn wrong_for(
        &mut self,
        now: Instant,
        source: IpAddr,
        username: Option<&str>,
    ) -> bool {
        let is_spared = self.is_banned(now, source) && self.proven(now, source, username).is_some();
        if is_spared && let Some(account) = username.and_then(|name| self.accounts.get_mut(name)) {
            account.wrong.add(now);
            return false;
        }
        self.wrong(now, source)
    }

    /// An account has authenticated.
    pub(crate) fn proved(&mut self, now: Instant, source: IpAddr, username: &str) {
        let source = network(source);
        if let Some(known) = self.accounts.get_mut(username) {
            known.source = source;
            known.at = now;
            return;
        }
        // Accounts may have been deleted. Pruning at each power of two keeps the amortised cost constant.
        if self.accounts.len().is_power_of_two() {
            self.accounts
                .retain(|_, account| now.since(account.at) < EXEMPT_FOR);
        }
        self.accounts.insert(
            username.to_owned(),
            Proven {
                source,
                at: now,
                wrong: Failures::default(),
            },
        );
    }

    /// Whether a request of a banned source is handled all the same.
    pub(crate) fn is_exempt(
        &self,
        now: Instant,
        source: IpAddr,
        username: Option<&str>,
        is_emergency: bool,
    ) -> bool {
        match self.proven(now, source, username) {
            Some(account) => !account.wrong.are_too_many(now),
            None => {
                is_emergency
                    && self
                        .sources
                        .get(&network(source))
                        .is_none_or(|guesses| !guesses.wrong.are_too_many(now))
            }
        }
    }

    fn proven(&self, now: Instant, source: IpAddr, username: Option<&str>) -> Option<&Proven> {
        self.accounts.get(username?).filter(|account| {
            account.source == network(source) && now.since(account.at) < EXEMPT_FOR
        })
    }

    /// Whether a source is banned now.
    pub(crate) fn is_banned(&self, now: Instant, source: IpAddr) -> bool {
        !self.sources.is_empty()
            && self
                .sources
                .get(&network(source))
                .is_some_and(|guesses| guesses.is_banned(now))
    }

    /// Frees an entry, if that is possible without lifting a penalty.
    fn has_room(&mut self, now: Instant) -> bool {
        if self.sources.len() >= SOURCES_MAX {
            self.sources
                .retain(|_, guesses| guesses.wrong.until > now || guesses.is_banned(now));
        }
        if self.sources.len() >= SOURCES_MAX {
            self.sources.retain(|_, guesses| guesses.is_banned(now));
        }
        self.sources.len() < SOURCES_MAX
    }
}

/// The key of a source. An IPv6 host controls its whole /64.
fn network(source: IpAddr) -> IpAddr {
    match source.to_canonical() {
        IpAddr::V6(ip) => IpAddr::V6((u128::from(ip) & !u128::from(u64::MAX)).into()),
        v4 => v4,
    }
}

/// The number of wrong passwords tolerated in a burst; one more starts a ban.
const BURST_MAX: u32 = 10;
/// The time after which one wrong password expires.
const LEAK_INTERVAL: Duration = Duration::from_secs(6);
/// The duration of a ban.
pub(crate) const BAN: Duration = Duration::from_secs(300);
/// The time for which a correct password exempts its account from bans; longer than any registration.
const EXEMPT_FOR: Duration = Duration::from_secs(24 * 3_600);
/// The maximum number of sources tracked.
const SOURCES_MAX: usize = 10_000;

#[cfg(test)]
mod tests {
    use super::*;

    fn at(s: u64) -> Instant {
        Instant::ZERO + Duration::from_secs(s)
    }

    fn source(text: &str) -> IpAddr {
        text.parse().unwrap()
    }

    #[test]
    fn the_eleventh_wrong_password_within_a_minute_begins_a_ban_of_five() {
        let mut bans = Bans::default();
        let guesser = source("192.0.2.9");
        for _ in 0..10 {
            assert!(!bans.wrong(at(1), guesser));
        }
        assert!(!bans.is_banned(at(1), guesser));
        assert!(bans.wrong(at(2), guesser));
        assert!(bans.is_banned(at(301), guesser));
        assert!(!bans.is_banned(at(302), guesser));
        assert!(
            !bans.is_banned(at(2), source("192.0.2.10")),
            "its neighbour"
        );
    }

    #[test]
    fn ten_a_minute_are_never_banned_and_eleven_are() {
        for (every_ms, banned) in [(6_000, false), (5_000, true)] {
            let mut bans = Bans::default();
            let guesser = source("192.0.2.9");
            let begins = (0..200)
                .any(|i| bans.wrong(Instant::ZERO + Duration::from_millis(every_ms) * i, guesser));
            assert_eq!(begins, banned, "every {every_ms} ms");
        }
    }

    #[test]
    fn a_network_of_ipv6_is_one_source_and_a_mapped_address_its_ipv4() {
        let mut bans = Bans::default();
        for host in 1..=11 {
            bans.wrong(at(1), source(&format!("2001:db8::{host}")));
            bans.wrong(at(1), source("::ffff:192.0.2.9"));
        }
        assert!(bans.is_banned(at(1), source("2001:db8::77")));
        assert!(!bans.is_banned(at(1), source("2001:db8:0:1::77")));
        assert!(bans.is_banned(at(1), source("192.0.2.9")));
    }

    #[test]
    fn a_flood_of_sources_is_bounded_and_lifts_no_ban() {
        let mut bans = Bans::default();
        let guesser = source("192.0.2.9");
        for _ in 0..11 {
            bans.wrong(at(1), guesser);
        }
        for number in 0..30_000_u32 {
            bans.wrong(at(1), IpAddr::V4((0x0a00_0000 + number).into()));
            assert!(bans.sources.len() <= SOURCES_MAX);
        }
        assert!(bans.is_banned(at(1), guesser));
    }

    #[test]
    fn a_ban_exempts_authenticated_accounts_and_emergency_calls_within_a_limit() {
        let mut bans = Bans::default();
        let shared = source("192.0.2.9");
        bans.proved(at(0), shared, "doctor");
        bans.proved(at(0), source("192.0.2.10"), "elsewhere");
        assert!((0..11).any(|_| bans.wrong_for(at(1), shared, Some("bakery"))));
        let exempt = |bans: &Bans, now, name| {
            [false, true].map(|sos| bans.is_exempt(at(now), shared, Some(name), sos))
        };
        assert_eq!(
            ["doctor", "bakery", "elsewhere"].map(|name| exempt(&bans, 2, name)),
            [[true; 2], [false, true], [false, true]]
        );
        // Eleven at once, and then one every six seconds.
        for n in 0..11 {
            assert!(!bans.wrong_for(at(2), shared, Some(&format!("guess{n}"))));
        }
        assert_eq!(
            [exempt(&bans, 2, "bakery"), exempt(&bans, 2, "doctor")],
            [[false; 2], [true; 2]]
        );
        assert_eq!(exempt(&bans, 8, "bakery"), [false, true]);
        for _ in 0..11 {
            assert!(!bans.wrong_for(at(8), shared, Some("doctor")));
        }
        assert_eq!(
            [exempt(&bans, 8, "doctor"), exempt(&bans, 14, "doctor")],
            [[false; 2], [true; 2]]
        );
    }
}
