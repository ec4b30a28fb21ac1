//! Finds the tenants whose new calls load a node, so that theirs are shed before those of the others.

use std::collections::BTreeMap;
use std::time::Duration;

use machine::Instant;
use trunk::Name;

/// The recent new calls of a node that is under pressure.
#[derive(Debug, Default)]
pub(crate) struct Floods {
    /// When the counts were last halved.
    halved_at: Instant,
    total: u32,
    by_tenant: BTreeMap<Name, u32>,
}

impl Floods {
    /// Counts a new call. Returns whether its tenant makes more than its share of them.
    pub(crate) fn count(&mut self, now: Instant, tenant: Option<&Name>) -> bool {
        self.decay(now);
        self.total = self.total.saturating_add(1);
        let Some(tenant) = tenant else { return false };
        let count = self.by_tenant.entry(tenant.clone()).or_default();
        *count = count.saturating_add(1);
        *count > CALLS_MIN && *count > self.total / PARTS
    }

    /// Halves the counts for each period that has passed.
    fn decay(&mut self, now: Instant) {
        let periods = now.since(self.halved_at).as_millis() / PERIOD.as_millis();
        if periods == 0 {
            return;
        }
        let halve = |count: u32| count >> periods.min(31);
        self.halved_at = now;
        self.total = halve(self.total);
        for count in self.by_tenant.values_mut() {
            *count = halve(*count);
        }
        self.by_tenant.retain(|_, count| *count > 0);
    }
}

const PERIOD: Duration = Duration::from_millis(500);
/// A tenant's share is one of this many parts.
const PARTS: u32 = 10;
/// A tenant with at most this many recent calls is never shed first.
const CALLS_MIN: u32 = 20;

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_tenant_with_many_recent_calls_floods() {
        let [shop, cafe] = ["shop", "cafe"].map(|name| Name::new(name).unwrap());
        let mut floods = Floods::default();
        let passed = (0..1_000)
            .filter(|_| !floods.count(Instant::ZERO, Some(&shop)))
            .count();
        assert_eq!(passed, 20);
        // 100 of 1,100 are less than a tenth.
        assert!((0..100).all(|_| !floods.count(Instant::ZERO, Some(&cafe))));
        assert!(!floods.count(Instant::ZERO, None));
        assert!(floods.count(Instant::ZERO + PERIOD, Some(&shop)));
        assert!(!floods.count(Instant::ZERO + Duration::from_secs(5), Some(&shop)));
    }
}
