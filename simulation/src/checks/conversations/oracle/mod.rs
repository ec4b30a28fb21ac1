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

use crate::world::fault::Exception;
use crate::world::plan::script::Features;

/// The result of one conversation so far.
#[derive(Default)]
pub(crate) struct Verdict {
    /// Each violation with its time and its invariant.
    pub violations: Vec<(Instant, &'static str, String)>,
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
    pub fn fail(&mut self, clause: &'static str, found: String) {
        if self.violations.iter().all(|(_, _, known)| *known != found) {
            self.violations.push((self.now, clause, found));
        }
    }

    /// Counts the exception if there is one, and otherwise a violation.
    pub fn fail_unless(
        &mut self,
        exception: Option<Exception>,
        clause: &'static str,
        found: String,
    ) {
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

pub(super) const SURVIVES: &str = "I-8 a conversation ends as its parties decide";
pub(super) const ENDS: &str = "I-44 no leg outlasts its conversation";
pub(super) const BALANCE: &str = "I-50 a tenant's balance and cap agree with its records";
pub(super) const MENU: &str = "I-51 a caller keeps its position in a menu";
pub(super) const RULES: &str = "I-58 each new leg obeys its payer's present rules";
pub(super) const TRANSFER: &str = "I-61 a transfer is done or undone, once";
pub(super) const CHANNELS: &str = "I-62 a transfer leaves exact channels and records";
pub(super) const RECORDER: &str = "I-64 a call has one recording dialog";
pub(super) const AUDIO: &str = "I-66 each party receives its partner's audio and no other";
pub(super) const FOREIGN: &str = "I-66 I-68 no party and no copy has audio of another call";
pub(super) const DIGITS: &str = "I-67 a digit arrives once";
pub(super) const RECORDED: &str = "I-68 a recording has the conversation";
pub(super) const PAUSED: &str = "I-69 no copy has anything of a pause";
pub(super) const SERVED: &str = "I-70 a caller does not wait while a target is free";
pub(super) const PRICED: &str = "I-71 each carrier leg has one price";
pub(super) const EVENTS: &str = "I-72 a record has the events of its call";
pub(super) const STEPS: &str = "I-72 a record has the steps and the outcome of its call";
pub(super) const REQUESTS: &str = "I-73 a valid request is carried out";
pub(super) const FLOW: &str = "I-82 a leg uses the flow of its registration";
pub(super) const BUSY: &str = "I-91 a member is busy only with the calls that it has";

/// The invariants that hold even for a call that the network has corrupted, or that no majority knew.
pub(super) const UNCONDITIONAL: [&str; 3] = [FOREIGN, PAUSED, BALANCE];
