//! The ACME certificate (RFC 8555) that all nodes share, and the schedule for ordering the next one.

use std::time::Duration;

use machine::WallTime;
use serde::{Deserialize, Serialize};
use thiserror::Error;

/// The certificate that the node files request.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Wanted {
    /// The URL of the CA's ACME directory.
    pub directory: String,
    /// The names that the certificate covers.
    pub names: Vec<String>,
    /// The CA's certificate profile; `None`: its default.
    pub profile: Option<String>,
}

/// The certificate that all nodes use, and the result of the last order. Later versions add fields.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct SharedCertificate {
    /// The ACME account, encrypted.
    pub account: Vec<u8>,
    /// The CA that the account belongs to: [`Wanted::directory`].
    pub account_of: String,
    /// The key identifier of the external account that it is bound to.
    pub external_account: Option<String>,
    /// The thumbprint of the account key (RFC 7638), used in challenge responses. Not secret.
    pub thumbprint: String,
    /// The certificate chain in PEM form; empty until the first certificate is issued.
    pub chain: String,
    /// Its key, encrypted.
    pub key: Vec<u8>,
    /// The request that this certificate was issued for.
    pub of: Wanted,
    /// The time at which it was received.
    pub since: WallTime,
    /// Its expiry time.
    pub ends: WallTime,
    /// The time of renewal that the CA suggests for it (RFC 9773).
    pub suggested: Option<WallTime>,
    /// The request of the last order.
    pub asked: Wanted,
    /// The start time of the last order.
    pub asked_at: WallTime,
    /// No order begins before this, unless another certificate is wanted.
    pub not_before: WallTime,
    /// The number of failed orders since the last certificate, counting the one in progress.
    pub tries: u32,
    /// Why the last one failed, and when.
    pub error: Option<(String, WallTime)>,
}

impl SharedCertificate {
    /// Whether it is time for an order.
    pub fn is_due(&self, now: WallTime, wanted: &Wanted) -> bool {
        if !self.chain.is_empty() && self.of == *wanted && now < self.renews_at() {
            return false;
        }
        // An operator who changed the node files is waiting for the certificate, so skip the backoff.
        let earliest = if self.asked == *wanted {
            self.not_before
        } else {
            later(self.asked_at, RETRY_MIN)
        };
        let was_set_back = later(now, RETRY_MIN) < self.asked_at;
        now >= earliest || was_set_back
    }

    /// The renewal time: as the CA suggests, else after two thirds of the certificate's lifetime. No suggestion makes a node
    /// order without pause, or renew so late that failed orders leave no time.
    pub fn renews_at(&self) -> WallTime {
        let life = (self.ends.0 - self.since.0).max(0);
        let after = self.suggested.map_or(life / 3 * 2, |at| {
            at.0.saturating_sub(self.since.0)
                .clamp((life / 10).min(HOUR_MS), life / 5 * 4)
        });
        WallTime(self.since.0 + after)
    }

    /// Records the start of an order. No other node orders until the backoff ends, even if the ordering node dies.
    pub fn begin(&mut self, now: WallTime, wanted: &Wanted) {
        if self.asked != *wanted {
            self.tries = 0;
            self.asked = wanted.clone();
        }
        // 5, 10, 20 minutes and so on. Let's Encrypt takes five failures an hour for each name.
        let pause = BACKOFF
            .saturating_mul(1 << self.tries.min(10))
            .min(BACKOFF_MAX);
        self.tries = self.tries.saturating_add(1);
        self.asked_at = now;
        self.not_before = later(now, pause);
    }

    /// Ends the backoff once the cause of the last failure is fixed. `false` if there is nothing to shorten.
    pub fn skip_backoff(&mut self, now: WallTime) -> bool {
        let can_skip =
            self.error.is_some() && now < self.not_before && now >= later(self.asked_at, RETRY_MIN);
        if can_skip {
            self.not_before = now;
        }
        can_skip
    }

    /// Records a failed order. `pause` is the retry delay that the CA requested, if any.
    pub fn fail(&mut self, now: WallTime, why: String, pause: Option<Duration>) {
        self.not_before = self
            .not_before
            .max(later(now, pause.unwrap_or_default().min(BACKOFF_MAX * 14)));
        self.error = Some((why, now));
    }

    /// Stores the issued certificate and its encrypted key.
    ///
    /// # Errors
    /// The certificate has already expired; it is not stored.
    pub fn take(
        &mut self,
        now: WallTime,
        chain: String,
        key: Vec<u8>,
        ends: WallTime,
    ) -> Result<(), CertificateExpired> {
        if ends <= now {
            return Err(CertificateExpired { ends });
        }
        self.chain = chain;
        self.key = key;
        self.of = self.asked.clone();
        self.since = now;
        self.ends = ends;
        self.not_before = now;
        self.tries = 0;
        self.error = None;
        self.suggested = None;
        Ok(())
    }
}

/// The CA has issued a certificate that has already expired by this node's clock.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Error)]
#[error("the certificate expired at {}: check this node's clock", .ends.to_rfc3339())]
pub struct CertificateExpired {
    ends: WallTime,
}

/// A compare-and-swap update of the shared certificate.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct CertificateNote {
    /// The number of earlier updates.
    pub follows: u64,
    /// A [`SharedCertificate`] as JSON, so that older programs can keep what they can't read.
    pub text: String,
}

fn later(at: WallTime, by: Duration) -> WallTime {
    WallTime(at.0.saturating_add(i64::try_from(by.as_millis()).unwrap_or(i64::MAX)))
}

const HOUR_MS: i64 = 3_600_000;
const RETRY_MIN: Duration = Duration::from_secs(10);
const BACKOFF: Duration = Duration::from_secs(300);
const BACKOFF_MAX: Duration = Duration::from_secs(43_200);

#[cfg(test)]
mod tests {
    use super::*;

    const MINUTE: i64 = 60_000;
    const DAY: i64 = 86_400_000;

    fn wanted(name: &str) -> Wanted {
        Wanted {
            directory: "https://ca.test/dir".to_owned(),
            names: vec![name.to_owned()],
            profile: None,
        }
    }

    /// A certificate issued at time 0 and valid for 90 days.
    fn issued() -> SharedCertificate {
        let mut shared = SharedCertificate::default();
        shared.begin(WallTime(0), &wanted("a"));
        shared
            .take(WallTime(0), "chain".to_owned(), vec![1], WallTime(90 * DAY))
            .expect("it counts");
        shared
    }

    #[test]
    fn the_next_certificate_is_ordered_a_month_before_the_end() {
        let shared = issued();
        assert!(!shared.is_due(WallTime(60 * DAY - 1), &wanted("a")));
        assert!(shared.is_due(WallTime(60 * DAY), &wanted("a")));
    }

    /// Let's Encrypt refuses a name after five failures within an hour.
    #[test]
    fn failed_orders_back_off_exponentially() {
        let mut shared = SharedCertificate::default();
        let wanted = wanted("a");
        let mut begun = Vec::new();
        for minute in 0..3_000 {
            let now = WallTime(DAY + minute * MINUTE);
            if shared.is_due(now, &wanted) {
                shared.begin(now, &wanted);
                shared.fail(now, "no".to_owned(), None);
                begun.push(minute);
            }
        }
        // 5, 10, 20, 40, 80, 160, 320, 640 minutes, and then every twelve hours.
        assert_eq!(
            begun,
            [0, 5, 15, 35, 75, 155, 315, 635, 1_275, 1_995, 2_715]
        );
    }

    #[test]
    fn the_retry_delay_of_the_ca_is_honoured() {
        let mut shared = SharedCertificate::default();
        let wanted = wanted("a");
        shared.begin(WallTime(DAY), &wanted);
        shared.fail(
            WallTime(DAY),
            "too many".to_owned(),
            Some(Duration::from_secs(7_200)),
        );
        assert!(!shared.is_due(WallTime(DAY + 119 * MINUTE), &wanted));
        assert!(shared.is_due(WallTime(DAY + 120 * MINUTE), &wanted));
    }

    #[test]
    fn the_backoff_can_be_shortened_but_not_below_ten_seconds() {
        let mut shared = SharedCertificate::default();
        let wanted = wanted("a");
        assert!(!shared.skip_backoff(WallTime(DAY)), "nothing has failed");
        shared.begin(WallTime(DAY), &wanted);
        shared.fail(WallTime(DAY + 1), "no".to_owned(), None);
        let now = WallTime(DAY + 10_000);
        assert!(!shared.skip_backoff(WallTime(now.0 - 1)));
        assert!(shared.skip_backoff(now) && shared.is_due(now, &wanted));
    }

    /// The ordering node may have died: another node retries, after the backoff.
    #[test]
    fn an_unfinished_order_is_repeated_later() {
        let mut shared = issued();
        shared.begin(WallTime(60 * DAY), &wanted("a"));
        assert!(!shared.is_due(WallTime(60 * DAY + 4 * MINUTE), &wanted("a")));
        assert!(shared.is_due(WallTime(60 * DAY + 5 * MINUTE), &wanted("a")));
    }

    #[test]
    fn other_names_are_ordered_at_once_and_the_last_certificate_stays_meanwhile() {
        let mut shared = issued();
        let now = WallTime(DAY);
        assert!(shared.is_due(now, &wanted("b")));
        shared.begin(now, &wanted("b"));
        shared.fail(now, "no".to_owned(), None);
        assert_eq!((shared.chain.as_str(), &shared.of), ("chain", &wanted("a")));
        assert!(!shared.is_due(WallTime(now.0 + MINUTE), &wanted("b")));
        assert!(
            !shared.is_due(WallTime(30 * DAY), &wanted("a")),
            "it is there"
        );
    }

    #[test]
    fn an_expired_certificate_is_refused() {
        let mut shared = issued();
        let ended = shared.take(WallTime(DAY), "other".to_owned(), vec![2], WallTime(DAY));
        assert_eq!(
            ended.map_err(|error| error.to_string()),
            Err(
                "the certificate expired at 1970-01-02T00:00:00.000Z: check this node's clock"
                    .to_owned()
            )
        );
        assert_eq!(shared.chain, "chain");
    }

    #[test]
    fn the_ca_may_move_the_renewal_within_bounds() {
        let mut shared = issued();
        for (suggested, renewed) in [
            (5 * DAY, 5 * DAY),
            (70 * DAY, 70 * DAY),
            (-DAY, 60 * MINUTE),
            (95 * DAY, 72 * DAY),
        ] {
            shared.suggested = Some(WallTime(suggested));
            assert!(!shared.is_due(WallTime(renewed - 1), &wanted("a")));
            assert!(shared.is_due(WallTime(renewed), &wanted("a")));
        }
        shared
            .take(
                WallTime(72 * DAY),
                "next".to_owned(),
                vec![2],
                WallTime(162 * DAY),
            )
            .unwrap();
        assert_eq!(
            shared.renews_at(),
            WallTime(132 * DAY),
            "the suggestion was for its predecessor"
        );
    }
}
