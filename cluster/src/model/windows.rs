//! Rate windows: how many calls a trunk or gateway was admitted in the last second, minute, hour, day and week.
//!
//! The second and the minute slide exactly, over one ring of at most `limit` times. The longer ones slide in 60, 96 and 168
//! buckets; a bucket counts until it has wholly left the window, so a limit is never passed and reached early
//! by at most one bucket.

use std::collections::VecDeque;

use machine::ClusterTime;
use machine::museum::planted;
use record::LimitedBy;
use serde::{Deserialize, Serialize};
use trunk::settings::Limits;

/// The windows of one trunk or gateway.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Windows {
    /// When the latest calls were admitted, oldest first.
    minute: VecDeque<ClusterTime>,
    hour: Buckets,
    day: Buckets,
    week: Buckets,
}

/// Calls per bucket, oldest first; buckets without a call are left out.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
struct Buckets(VecDeque<(u64, u32)>);

/// The window that has no room, its limit, and when there is room again (1–60 s, for the second and the minute).
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Exceeded {
    pub(crate) kind: LimitedBy,
    pub(crate) limit: u32,
    pub(crate) retry_after_s: u32,
}

impl Windows {
    /// The number of further calls that all windows allow.
    pub(crate) fn room(&self, now: ClusterTime, limits: &Limits) -> u32 {
        let limits = [
            limits.per_second,
            limits.per_minute,
            limits.per_hour,
            limits.per_day,
            limits.per_week,
        ];
        if limits == [None; 5] {
            return u32::MAX;
        }
        let left = limits
            .into_iter()
            .zip(self.counts(now))
            .filter_map(|(limit, count)| Some(limit?.saturating_sub(count)));
        left.min().unwrap_or(u32::MAX)
    }

    /// The first window that has no room for another call, counting the `lent` calls that shards may admit.
    pub(crate) fn exceeded(
        &self,
        now: ClusterTime,
        limits: &Limits,
        lent: u32,
    ) -> Option<Exceeded> {
        let mut second_ms = SECOND;
        if planted("second-too-short") {
            second_ms /= 10;
        }
        let sliding = [
            (limits.per_minute, MINUTE, LimitedBy::Minute),
            (limits.per_second, second_ms, LimitedBy::Second),
        ];
        for (limit, window_ms, kind) in sliding {
            let Some(limit) = limit else { continue };
            let oldest = self
                .minute
                .len()
                .checked_sub(limit.saturating_sub(lent) as usize)
                .and_then(|at| self.minute.get(at));
            let frees_at = match oldest {
                // Shards hold the whole limit, and may use it at any moment.
                _ if limit <= lent => Some(now.0 + window_ms),
                Some(oldest) => Some(oldest.0 + window_ms).filter(|frees_at| *frees_at > now.0),
                None => None,
            };
            if let Some(frees_at) = frees_at {
                let retry_after_s = (frees_at - now.0).div_ceil(1000).clamp(1, 60) as u32;
                return Some(Exceeded {
                    kind,
                    limit,
                    retry_after_s,
                });
            }
        }
        let longer = [
            (limits.per_hour, &self.hour, HOUR, LimitedBy::Hour),
            (limits.per_day, &self.day, DAY, LimitedBy::Day),
            (limits.per_week, &self.week, WEEK, LimitedBy::Week),
        ];
        for (limit, buckets, shape, kind) in longer {
            let Some(limit) = limit else { continue };
            if buckets.count(now, shape) >= limit.saturating_sub(lent) {
                return Some(Exceeded {
                    kind,
                    limit,
                    retry_after_s: 0,
                });
            }
        }
        None
    }

    /// Counts an admitted call.
    pub(crate) fn count(&mut self, now: ClusterTime, limits: &Limits) {
        while self.minute.front().is_some_and(|at| at.0 + MINUTE <= now.0) {
            self.minute.pop_front();
        }
        if let Some(limit) = limits.per_minute.max(limits.per_second) {
            self.minute.push_back(now);
            while self.minute.len() > limit as usize {
                self.minute.pop_front();
            }
        }
        self.hour.add(now, HOUR);
        self.day.add(now, DAY);
        self.week.add(now, WEEK);
    }

    pub(crate) fn remove_last(&mut self) {
        self.minute.pop_back();
        self.hour.remove_last();
        self.day.remove_last();
        self.week.remove_last();
    }

    /// The same calls on a time scale that is `by_ms` ahead. Each goes to the nearest bucket.
    pub(crate) fn shifted(mut self, by_ms: i64) -> Windows {
        for at in &mut self.minute {
            at.0 = at.0.saturating_add_signed(by_ms);
        }
        self.hour.shift(by_ms, HOUR);
        self.day.shift(by_ms, DAY);
        self.week.shift(by_ms, WEEK);
        self
    }

    /// Calls in the second and the minute (capped by their limits), hour, day and week.
    pub(crate) fn counts(&self, now: ClusterTime) -> [u32; 5] {
        let within = |ms: u64| {
            (self.minute.len() - self.minute.partition_point(|at| at.0 + ms <= now.0)) as u32
        };
        [
            within(SECOND),
            within(MINUTE),
            self.hour.count(now, HOUR),
            self.day.count(now, DAY),
            self.week.count(now, WEEK),
        ]
    }
}

impl Buckets {
    fn remove_last(&mut self) {
        if let Some((bucket, calls)) = self.0.pop_back()
            && calls > 1
        {
            self.0.push_back((bucket, calls - 1));
        }
    }

    fn shift(&mut self, by_ms: i64, shape: Shape) {
        let bucket_ms = shape.bucket_ms.cast_signed();
        let by = by_ms.saturating_add(bucket_ms / 2).div_euclid(bucket_ms);
        for (bucket, _) in &mut self.0 {
            *bucket = bucket.saturating_add_signed(by);
        }
    }

    fn count(&self, now: ClusterTime, shape: Shape) -> u32 {
        self.0
            .iter()
            .filter(|(bucket, _)| shape.counts(*bucket, now))
            .map(|(_, calls)| calls)
            .sum()
    }

    fn add(&mut self, now: ClusterTime, shape: Shape) {
        while self
            .0
            .front()
            .is_some_and(|(bucket, _)| !shape.counts(*bucket, now))
        {
            self.0.pop_front();
        }
        let bucket = now.0 / shape.bucket_ms;
        match self.0.back_mut() {
            Some((last, calls)) if *last == bucket => *calls = calls.saturating_add(1),
            _ => self.0.push_back((bucket, 1)),
        }
    }
}

#[derive(Clone, Copy)]
struct Shape {
    bucket_ms: u64,
    window_ms: u64,
}

impl Shape {
    /// Whether any moment of a bucket still lies in the window that ends now.
    fn counts(self, bucket: u64, now: ClusterTime) -> bool {
        (bucket + 1) * self.bucket_ms + self.window_ms > now.0
    }
}

const SECOND: u64 = 1_000;
const MINUTE: u64 = 60_000;
const HOUR: Shape = Shape {
    bucket_ms: 60_000,
    window_ms: 3_600_000,
};
const DAY: Shape = Shape {
    bucket_ms: 900_000,
    window_ms: 86_400_000,
};
const WEEK: Shape = Shape {
    bucket_ms: 3_600_000,
    window_ms: 604_800_000,
};

#[cfg(test)]
mod tests {
    use super::*;

    fn limits(minute: Option<u32>, hour: Option<u32>) -> Limits {
        Limits {
            per_minute: minute,
            per_hour: hour,
            ..Limits::default()
        }
    }

    #[test]
    fn the_minute_slides_exactly() {
        let limits = limits(Some(2), None);
        let mut windows = Windows::default();
        windows.count(ClusterTime(1_000), &limits);
        assert_eq!(windows.exceeded(ClusterTime(1_000), &limits, 0), None);
        windows.count(ClusterTime(31_000), &limits);
        let full = |s| {
            Some(Exceeded {
                kind: LimitedBy::Minute,
                limit: 2,
                retry_after_s: s,
            })
        };
        assert_eq!(windows.exceeded(ClusterTime(31_000), &limits, 0), full(30));
        assert_eq!(windows.exceeded(ClusterTime(60_999), &limits, 0), full(1));
        // The first call is a minute old: it has left.
        assert_eq!(windows.exceeded(ClusterTime(61_000), &limits, 0), None);
        windows.count(ClusterTime(61_000), &limits);
        assert_eq!(windows.exceeded(ClusterTime(61_000), &limits, 0), full(30));
        assert_eq!(windows.counts(ClusterTime(61_000))[1], 2);
    }

    #[test]
    fn the_second_slides_exactly_beside_the_minute() {
        let limits = Limits {
            per_second: Some(2),
            ..limits(Some(3), None)
        };
        let mut windows = Windows::default();
        windows.count(ClusterTime(1_000), &limits);
        windows.count(ClusterTime(1_600), &limits);
        let full = Some(Exceeded {
            kind: LimitedBy::Second,
            limit: 2,
            retry_after_s: 1,
        });
        assert_eq!(windows.exceeded(ClusterTime(1_999), &limits, 0), full);
        assert_eq!(windows.exceeded(ClusterTime(2_000), &limits, 0), None);
        assert_eq!(windows.room(ClusterTime(2_000), &limits), 1);
        windows.count(ClusterTime(2_000), &limits);
        assert_eq!(
            windows
                .exceeded(ClusterTime(9_000), &limits, 0)
                .map(|full| full.kind),
            Some(LimitedBy::Minute)
        );
    }

    #[test]
    fn a_limit_of_none_never_refuses_and_of_zero_always() {
        let mut windows = Windows::default();
        let none = limits(None, None);
        for _ in 0..1000 {
            windows.count(ClusterTime(5), &none);
        }
        assert_eq!(windows.exceeded(ClusterTime(5), &none, 0), None);
        let zero = limits(Some(0), None);
        assert_eq!(
            Windows::default()
                .exceeded(ClusterTime(5), &zero, 0)
                .map(|e| e.retry_after_s),
            Some(60)
        );
        assert_eq!(
            Windows::default()
                .exceeded(ClusterTime(5), &limits(None, Some(0)), 0)
                .map(|e| e.kind),
            Some(LimitedBy::Hour)
        );
    }

    #[test]
    fn an_hours_bucket_counts_until_it_has_wholly_left() {
        let limits = limits(None, Some(1));
        let mut windows = Windows::default();
        windows.count(ClusterTime(59_999), &limits);
        // The call's bucket ends at 60 s; the hour after that ends at 3,660 s.
        let full = |at| windows.exceeded(ClusterTime(at), &limits, 0).is_some();
        assert!(full(3_600_000) && full(3_659_999));
        assert!(!full(3_660_000));
    }

    #[test]
    fn buckets_never_outnumber_their_window() {
        let limits = limits(Some(10), Some(10));
        let mut windows = Windows::default();
        for minute in 0..20_000 {
            windows.count(ClusterTime(minute * 60_000), &limits);
        }
        assert!(
            windows.hour.0.len() <= 61 && windows.day.0.len() <= 97 && windows.week.0.len() <= 169
        );
        assert!(windows.minute.len() <= 10);
        // 20,000 minutes are more than a week: 168 hours and the one in progress.
        assert_eq!(
            windows.counts(ClusterTime(19_999 * 60_000))[2..],
            [61, 96 * 15 + 5, 168 * 60 + 20]
        );
    }
}
