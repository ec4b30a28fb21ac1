//! Judges what the parties of a conversation observe, and its records. Nothing here reads a node's state.

mod copies;
mod deadlines;
mod digits;
mod prices;

use std::collections::BTreeSet;

use machine::Instant;

pub(super) use copies::{Copies, CopyKind, Recording};
pub(super) use deadlines::{Deadlines, Expectation, RETRANSMISSION};
pub(super) use digits::{Digits, Endpoint, MENU_KEY, SECRET_KEY};
pub(super) use prices::{CarrierLeg, Rate, judge_prices, millionths};

use crate::checks::Clause;
use crate::world::fault::Exception;
use crate::world::plan::script::Features;

/// The result of one conversation so far.
#[derive(Default)]
pub(crate) struct Verdict {
    /// Each violation with its time and its invariant.
    pub violations: Vec<(Instant, Clause, String)>,
    pub exceptions: BTreeSet<Exception>,
    /// The features that have taken effect.
    pub features: Features,
    /// The last moment at which a fault, or the recovery from one, affected the conversation.
    pub disturbed_at: Option<Instant>,
    /// The same for a storm.
    pub storm_at: Option<Instant>,
    /// The time of the present step.
    pub now: Instant,
}

impl Verdict {
    pub fn fail(&mut self, clause: Clause, found: String) {
        if self.violations.iter().all(|(_, _, known)| *known != found) {
            self.violations.push((self.now, clause, found));
        }
    }

    /// Counts the exception if there is one, and otherwise a violation.
    pub fn fail_unless(&mut self, exception: Option<Exception>, clause: Clause, found: String) {
        match exception {
            Some(exception) => {
                self.exceptions.insert(exception);
            }
            None => self.fail(clause, found),
        }
    }

    /// [`Exception::Storm`], if one has affected the conversation at or after a time.
    pub fn storm(&self, since: Instant) -> Option<Exception> {
        (self.storm_at >= Some(since)).then_some(Exception::Storm)
    }

    /// The same; or else the excuse, if a single fault has affected it since then.
    pub fn if_disturbed(&self, since: Instant, excuse: Exception) -> Option<Exception> {
        self.storm(since)
            .or((self.disturbed_at >= Some(since)).then_some(excuse))
    }
}
