//! Deadlines for what must happen soon. They run only while no fault is active.

use std::time::Duration;

use machine::Instant;

use crate::checks::Clause;
use crate::world::time::TRANSACTION;

/// Something that does not hold now.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Expectation {
    pub clause: Clause,
    /// The violation to report if it persists. Another text restarts the deadline.
    pub text: String,
    pub within: Duration,
}

/// The expectations that are not met.
#[derive(Default)]
pub(crate) struct Deadlines {
    /// Each with the start of its time.
    open: Vec<(Expectation, Instant)>,
    /// The last update during a fault.
    fault_at: Instant,
    /// The last update at which no earlier expectation was still unmet.
    met_at: Instant,
    is_recovering: bool,
}

impl Deadlines {
    /// Takes all that does not hold now. Returns what is overdue.
    pub fn update(
        &mut self,
        now: Instant,
        is_calm: bool,
        unmet: Vec<Expectation>,
    ) -> Option<&Expectation> {
        if self.open.iter().all(|(open, _)| !unmet.contains(open)) {
            self.met_at = now;
        }
        let start = |new: &Expectation| match self.open.iter().find(|(known, _)| known == new) {
            Some((_, since)) if is_calm => *since,
            _ => now,
        };
        self.open = unmet
            .into_iter()
            .map(|new| (new.clone(), start(&new)))
            .collect();
        if is_calm {
            self.is_recovering &= self.open.iter().any(|(_, since)| *since <= self.fault_at);
        } else {
            self.fault_at = now;
        }
        let extension = if self.is_recovering {
            TRANSACTION
        } else {
            Duration::ZERO
        };
        self.open
            .iter()
            .find(|(open, since)| now.since(*since) > open.within + extension)
            .map(|(open, _)| open)
    }

    /// A fault has affected a SIP transaction. Until what was open at its end is met, each deadline allows for its timeout.
    pub const fn extend(&mut self) {
        self.is_recovering = true;
    }

    /// What has taken longer than a retransmission explains. Only a lost message or a storm lets it use the extension.
    pub fn late(&self, now: Instant) -> Option<&Expectation> {
        let mut open = self.open.iter();
        let late = open.find(|(open, since)| now.since(*since) > open.within + RETRANSMISSION);
        late.map(|(open, _)| open)
    }

    /// Since when some expectation has been unmet.
    pub const fn unmet_since(&self) -> Instant {
        self.met_at
    }

    pub const fn is_recovering(&self) -> bool {
        self.is_recovering
    }

    pub const fn are_met(&self) -> bool {
        self.open.is_empty()
    }
}

/// T2, which is also the longest wait after glare (RFC 3261 §14.1).
pub(crate) const RETRANSMISSION: Duration = Duration::from_secs(4);

#[cfg(test)]
mod tests {
    use super::*;

    /// The second at which an expectation of 2 s is overdue.
    fn overdue_at(deadlines: &mut Deadlines, calm_from: u64) -> Option<u64> {
        let unmet = vec![Expectation {
            clause: Clause::Served,
            text: String::new(),
            within: Duration::from_secs(2),
        }];
        (0..100).find(|second| {
            let now = Instant::ZERO + Duration::from_secs(*second);
            deadlines
                .update(now, *second >= calm_from, unmet.clone())
                .is_some()
        })
    }

    #[test]
    fn time_counts_from_the_end_of_a_fault() {
        assert_eq!(overdue_at(&mut Deadlines::default(), 0), Some(3));
        assert_eq!(overdue_at(&mut Deadlines::default(), 11), Some(13));
    }

    #[test]
    fn an_extension_ends_after_recovery() {
        let mut deadlines = Deadlines::default();
        deadlines.extend();
        assert_eq!(overdue_at(&mut deadlines, 0), Some(39));
        deadlines.update(Instant::ZERO, true, Vec::new());
        assert_eq!(overdue_at(&mut deadlines, 0), Some(3));
    }
}
