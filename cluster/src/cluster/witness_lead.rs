//! How long a witness leads. It must stand in elections, since it may be the only survivor with the newest entry. But it
//! must not stay leader: every commit would pass through its site, and the leader orders certificates.

use std::time::Duration;

use machine::Instant;

/// Decides when a witness transfers leadership.
#[derive(Debug, Default)]
pub(super) struct WitnessLead {
    /// When the next transfer is due, while the witness leads.
    due: Option<Instant>,
    last_transfer: Option<Instant>,
    /// The number of transfers in a row after which the witness soon led again.
    failures: u32,
}

impl WitnessLead {
    /// Whether to transfer leadership now. Call it periodically.
    pub(super) fn is_over(&mut self, now: Instant, leads: bool) -> bool {
        if !leads {
            self.due = None;
            return false;
        }
        let Some(due) = self.due else {
            // A transfer to a node that reaches no majority costs an election, so retries back off.
            self.failures = match self.last_transfer {
                Some(at) if now.since(at) < SUCCESS_AFTER => (self.failures + 1).min(DOUBLINGS_MAX),
                Some(_) | None => 0,
            };
            self.due = Some(now + LEAD * 2_u32.pow(self.failures));
            return false;
        };
        if now < due {
            return false;
        }
        self.due = None;
        self.last_transfer = Some(now);
        true
    }
}

/// Long enough for the takeover that follows an election: a next leader would wait for old leases again.
const LEAD: Duration = Duration::from_secs(5);
const SUCCESS_AFTER: Duration = Duration::from_secs(30);
const DOUBLINGS_MAX: u32 = 6;

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn transfers_back_off_until_one_succeeds() {
        let mut lead = WitnessLead::default();
        let mut transfers = Vec::new();
        for second in 0..110 {
            let leads = !(40..100).contains(&second);
            if lead.is_over(Instant::ZERO + Duration::from_secs(second), leads) {
                transfers.push(second);
            }
        }
        assert_eq!(transfers, [5, 16, 37, 105]);
    }
}
