//! Decides whether to try the next target after a failed attempt.

use crate::settings::{AfterProgress, Delivery, StatusPattern};

/// The outcome of an attempt that did not end with a 2xx.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Outcome {
    /// A final response.
    Status(u16),
    /// No response, or ringing without a final response.
    NoAnswer,
    /// It could not be sent: no route, no connection, no address.
    Unreachable,
}

/// The action after a failed attempt.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Next {
    /// The next target is tried.
    NextTarget,
    /// No further target is tried; the caller gets this outcome.
    Stop,
}

impl Delivery {
    /// Whether the account's next device is tried after an attempt: unless the callee has declined (RFC 3261 §16.7).
    pub fn tries_next_device(&self, outcome: Outcome) -> bool {
        match outcome {
            Outcome::NoAnswer | Outcome::Unreachable => true,
            Outcome::Status(status) => {
                status < 600 && !self.stop_on.iter().any(|pattern| pattern.matches(status))
            }
        }
    }

    /// Whether a response ends the hunt through the targets of a flow's step. The default list ends none: a busy agent
    /// must not block a queue.
    pub fn ends_hunt(&self, status: u16) -> bool {
        self.stop_on.iter().any(|pattern| pattern.matches(status))
            && self.stop_on != Delivery::default().stop_on
    }

    /// The action after an attempt. `progressed`: a provisional response other than 100 was relayed.
    ///
    /// A 6xx ends the search (RFC 3261 §16.7 step 5), unless `failover_on` lists that code: some carriers block with 603.
    pub fn after(&self, outcome: Outcome, progressed: bool) -> Next {
        // Ringing twice confuses the caller, and early media of two targets can't be merged.
        if progressed && self.after_progress == AfterProgress::Stop {
            return Next::Stop;
        }
        let status = match outcome {
            Outcome::NoAnswer | Outcome::Unreachable => return Next::NextTarget,
            Outcome::Status(status) => status,
        };
        let listed = |list: &[StatusPattern]| list.iter().any(|pattern| pattern.matches(status));
        let is_global = status >= 600 && !self.failover_on.contains(&StatusPattern::Code(status));
        if is_global || listed(&self.stop_on) || !listed(&self.failover_on) {
            return Next::Stop;
        }
        Next::NextTarget
    }
}
