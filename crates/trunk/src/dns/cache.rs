//! DNS cache. A response is kept for its TTL, and served stale for as long as no server responds (RFC 8767).
//! That holds for the A and for the AAAA records of a host, each alone.

use std::collections::BTreeMap;
use std::net::IpAddr;
use std::time::Duration;

use machine::Instant;

use crate::dns::locate::{Question, Records};

/// The result of a DNS query.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Answer {
    /// Records, or a negative response, with the TTL.
    Resolved(Records, Duration),
    /// The addresses of one family, or a negative response for it. The query for the other has failed.
    Partial {
        /// The addresses.
        records: Records,
        /// Their TTL.
        ttl: Duration,
        /// The other family.
        failed: AddressFamily,
    },
    /// No server answered, or none could.
    Failed,
}

/// The type of an address record.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum AddressFamily {
    /// A.
    V4,
    /// AAAA.
    V6,
}

impl AddressFamily {
    const fn of(address: IpAddr) -> AddressFamily {
        match address {
            IpAddr::V4(_) => AddressFamily::V4,
            IpAddr::V6(_) => AddressFamily::V6,
        }
    }
}

/// What the cache has for a question.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Cached {
    /// Records within their TTL, or stale ones while a query is in flight or has just failed.
    Usable(Records),
    /// A query is due. These stale records may be used if it is slow.
    Expired(Records),
    /// A query is due, but one has failed recently: use these stale records without waiting for it.
    Failing(Records),
    /// Nothing is cached; a query is needed.
    Unknown,
}

/// Cached DNS responses.
#[derive(Debug, Default)]
pub struct Names {
    known: BTreeMap<Question, Entry>,
}

#[derive(Debug)]
struct Entry {
    /// `None` if no server has ever responded.
    records: Option<Records>,
    /// No query is due before this.
    until: Instant,
    used_at: Instant,
    /// If the last query failed: until when no look-up waits for the next.
    failing_until: Option<Instant>,
}

/// The cache size. The entry that was used longest ago is evicted first.
const NAMES_MAX: usize = 4_096;
/// The lower bound on a TTL.
const TTL_MIN: Duration = Duration::from_secs(1);
/// The upper bound on a TTL.
const TTL_MAX: Duration = Duration::from_secs(86_400);
/// The time between two queries for stale records, unless one succeeds.
const RETRY_INTERVAL: Duration = Duration::from_secs(5);
/// How long after a failure no look-up waits for a query: the failure recheck timer of RFC 8767 §5.
const RECHECK: Duration = Duration::from_secs(30);

impl Names {
    /// Looks a question up. If a query is due, the caller must send it.
    pub fn lookup(&mut self, now: Instant, question: &Question) -> Cached {
        let Some(known) = self.known.get_mut(question) else {
            return Cached::Unknown;
        };
        known.used_at = now;
        if known.until > now {
            return Cached::Usable(known.records.clone().unwrap_or_default());
        }
        let Some(stale) = known.records.clone() else {
            return Cached::Unknown;
        };
        known.until = now + RETRY_INTERVAL;
        if known.failing_until.is_some_and(|until| now < until) {
            Cached::Failing(stale)
        } else {
            Cached::Expired(stale)
        }
    }

    /// Caches the result of a query and returns the records to use.
    pub fn insert(&mut self, now: Instant, question: &Question, answer: Answer) -> Records {
        let known = match answer {
            Answer::Resolved(records, ttl) => Entry {
                records: Some(records),
                until: now + ttl.clamp(TTL_MIN, TTL_MAX),
                used_at: now,
                failing_until: None,
            },
            Answer::Partial {
                records,
                ttl,
                failed,
            } => self.partial_entry(now, question, records, ttl, failed),
            Answer::Failed => {
                let records = self
                    .known
                    .get(question)
                    .and_then(|known| known.records.clone());
                let pause = if records.is_some() {
                    RETRY_INTERVAL
                } else {
                    TTL_MIN
                };
                Entry {
                    records,
                    until: now + pause,
                    used_at: now,
                    failing_until: Some(now + RECHECK),
                }
            }
        };
        let records = known.records.clone().unwrap_or_default();
        self.evict_if_full(question);
        self.known.insert(question.clone(), known);
        records
    }

    /// New addresses of one family, with the stale ones of the family that has `failed`.
    fn partial_entry(
        &self,
        now: Instant,
        question: &Question,
        mut records: Records,
        ttl: Duration,
        failed: AddressFamily,
    ) -> Entry {
        let valid = if records.addresses.is_empty() {
            RECHECK
        } else {
            ttl.clamp(TTL_MIN, TTL_MAX)
        };
        let known = self
            .known
            .get(question)
            .and_then(|known| known.records.as_ref());
        let stale = known.into_iter().flat_map(|known| &known.addresses);
        records
            .addresses
            .extend(stale.filter(|address| AddressFamily::of(**address) == failed));
        records.addresses.sort_by_key(IpAddr::is_ipv6);
        // Some servers never answer AAAA (RFC 4074 §4), so only missing IPv4 addresses are worth a wait.
        if records.addresses.iter().any(IpAddr::is_ipv4) {
            return Entry {
                records: Some(records),
                until: now + valid.min(RETRY_INTERVAL),
                used_at: now,
                failing_until: Some(now + valid),
            };
        }
        let is_stale_only = failed == AddressFamily::V6;
        Entry {
            records: (!records.addresses.is_empty()).then_some(records),
            until: now + TTL_MIN,
            used_at: now,
            failing_until: is_stale_only.then_some(now + valid),
        }
    }

    /// Caches records that have expired.
    pub fn insert_stale(&mut self, now: Instant, question: &Question, records: Records) {
        let failing_until = self
            .known
            .get(question)
            .and_then(|known| known.failing_until);
        self.evict_if_full(question);
        self.known.insert(
            question.clone(),
            Entry {
                records: Some(records),
                until: now,
                used_at: now,
                failing_until,
            },
        );
    }

    fn evict_if_full(&mut self, new: &Question) {
        if self.known.len() < NAMES_MAX || self.known.contains_key(new) {
            return;
        }
        let oldest = self
            .known
            .iter()
            .min_by_key(|(_, known)| known.used_at)
            .map(|(question, _)| question.clone());
        if let Some(oldest) = oldest {
            self.known.remove(&oldest);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::dns::locate::RecordKind;

    fn question(name: &str) -> Question {
        Question {
            name: name.to_owned(),
            kind: RecordKind::Address,
        }
    }

    fn records(last: u8) -> Records {
        Records {
            addresses: vec![[192, 0, 2, last].into()],
            ..Records::default()
        }
    }

    fn at(ms: u64) -> Instant {
        Instant::ZERO + Duration::from_millis(ms)
    }

    fn response(last: u8, seconds: u64) -> Answer {
        Answer::Resolved(records(last), Duration::from_secs(seconds))
    }

    #[test]
    fn a_response_is_cached_for_its_ttl() {
        let mut names = Names::default();
        let a = question("a");
        assert_eq!(names.lookup(at(0), &a), Cached::Unknown);
        assert_eq!(names.insert(at(0), &a, response(1, 60)), records(1));
        assert_eq!(names.lookup(at(59_999), &a), Cached::Usable(records(1)));
        assert_eq!(names.lookup(at(60_000), &a), Cached::Expired(records(1)));
        assert_eq!(names.insert(at(60_000), &a, response(2, 60)), records(2));
        // Negative responses are cached too (RFC 2308).
        let b = question("b");
        names.insert(
            at(0),
            &b,
            Answer::Resolved(Records::default(), Duration::from_secs(5)),
        );
        assert_eq!(
            names.lookup(at(4_000), &b),
            Cached::Usable(Records::default())
        );
        assert_eq!(
            names.lookup(at(5_000), &b),
            Cached::Expired(Records::default())
        );
    }

    #[test]
    fn a_ttl_is_clamped_between_a_second_and_a_day() {
        let mut names = Names::default();
        let a = question("a");
        names.insert(at(0), &a, response(1, 0));
        assert_eq!(names.lookup(at(999), &a), Cached::Usable(records(1)));
        assert_eq!(names.lookup(at(1_000), &a), Cached::Expired(records(1)));
        names.insert(at(0), &a, response(1, 1_000_000));
        assert_eq!(
            names.lookup(at(86_400_000), &a),
            Cached::Expired(records(1))
        );
    }

    #[test]
    fn stale_records_are_served_while_no_server_responds() {
        let mut names = Names::default();
        let a = question("a");
        names.insert(at(0), &a, response(1, 1));
        assert_eq!(names.lookup(at(1_000), &a), Cached::Expired(records(1)));
        // One lookup sends the query; concurrent lookups do not wait.
        assert_eq!(names.lookup(at(1_500), &a), Cached::Usable(records(1)));
        assert_eq!(names.insert(at(2_000), &a, Answer::Failed), records(1));
        assert_eq!(names.lookup(at(6_999), &a), Cached::Usable(records(1)));
        assert_eq!(names.lookup(at(7_000), &a), Cached::Failing(records(1)));
        assert_eq!(names.insert(at(7_000), &a, response(2, 1)), records(2));
        // A name that never resolved has no records, and is queried again soon.
        let b = question("b");
        assert_eq!(names.insert(at(0), &b, Answer::Failed), Records::default());
        assert_eq!(names.lookup(at(1_000), &b), Cached::Unknown);
    }

    /// RFC 8767 §5.
    #[test]
    fn a_look_up_waits_again_30_s_after_a_failure() {
        let mut names = Names::default();
        let a = question("a");
        names.insert(at(0), &a, response(1, 1));
        names.insert(at(3_000), &a, Answer::Failed);
        assert_eq!(names.lookup(at(32_999), &a), Cached::Failing(records(1)));
        assert_eq!(names.lookup(at(38_000), &a), Cached::Expired(records(1)));
    }

    /// RFC 8767 §4.
    #[test]
    fn a_failed_query_keeps_the_addresses_of_its_own_type() {
        let list = |text: &str| Records {
            addresses: text
                .split_whitespace()
                .map(|ip| ip.parse().unwrap())
                .collect(),
            ..Records::default()
        };
        let ttl = Duration::from_secs(300);
        for (failed, found, expected) in [
            (AddressFamily::V4, "2001:db8::2", "192.0.2.1 2001:db8::2"),
            (AddressFamily::V4, "", "192.0.2.1"),
            (AddressFamily::V6, "192.0.2.2", "192.0.2.2 2001:db8::1"),
            (AddressFamily::V6, "", "2001:db8::1"),
        ] {
            let mut names = Names::default();
            let a = question("a");
            names.insert(
                at(0),
                &a,
                Answer::Resolved(list("192.0.2.1 2001:db8::1"), TTL_MIN),
            );
            let partial = Answer::Partial {
                records: list(found),
                ttl,
                failed,
            };
            assert_eq!(names.insert(at(1_000), &a, partial), list(expected));
            // The failed query does not wait for the other type's TTL.
            assert_eq!(names.lookup(at(6_000), &a), Cached::Failing(list(expected)));
            assert_eq!(
                names.lookup(at(301_000), &a),
                Cached::Expired(list(expected))
            );
        }
    }

    #[test]
    fn the_cache_is_bounded() {
        let mut names = Names::default();
        for n in 0..NAMES_MAX + 10 {
            names.insert(at(n as u64), &question(&n.to_string()), response(1, 60));
        }
        assert_eq!(names.known.len(), NAMES_MAX);
        assert_eq!(names.lookup(at(1), &question("5")), Cached::Unknown);
        assert_eq!(
            names.lookup(at(1), &question("100")),
            Cached::Usable(records(1))
        );
    }
}
