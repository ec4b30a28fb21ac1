//! The fields of a CDR from which its steps follow. A record of an earlier release lacks some.

use call::{CdrEvent, HangupBy, TakeoverPause};
use machine::WallTime;
use serde::{Deserialize, Serialize};

use super::{StepKind, StepResult};
use crate::http::time;

#[derive(Debug, Default, Deserialize)]
#[serde(default)]
pub(crate) struct Source {
    pub(super) started_at: Option<Time>,
    pub(super) answered_at: Option<Time>,
    /// Absent in a live call.
    pub(super) ended_at: Option<Time>,
    pub(super) transferred_at: Option<Time>,
    pub(super) sip_status: u16,
    pub(super) reason: String,
    pub(super) hangup_by: Option<HangupBy>,
    pub(super) attempts: Vec<Attempt>,
    pub(super) queues: Vec<Visit>,
    events: Vec<String>,
}

impl Source {
    /// A record that can't be read has no steps.
    pub(crate) fn of(line: &str) -> Source {
        serde_json::from_str(line).unwrap_or_default()
    }

    /// Whether the caller has been in the queue of this name.
    pub(crate) fn has_queue(&self, name: &str) -> bool {
        self.queues.iter().any(|visit| visit.name() == name)
    }

    /// Whether the last queue that the caller was in has this name.
    pub(crate) fn has_last_queue(&self, name: &str) -> bool {
        self.queues.last().is_some_and(|visit| visit.name() == name)
    }

    /// The call's pauses in takeovers.
    pub(crate) fn pauses(&self) -> impl Iterator<Item = TakeoverPause> {
        let events = self.events.iter();
        events.filter_map(|event| TakeoverPause::from_event(event))
    }

    pub(super) fn has_event(&self, wanted: CdrEvent) -> bool {
        self.events
            .iter()
            .any(|event| event.split(':').next() == Some(wanted.name()))
    }

    pub(super) fn is_ended_by_caller(&self) -> bool {
        self.hangup_by == Some(HangupBy::Caller)
    }
}

#[derive(Debug, Deserialize)]
pub(super) struct Attempt {
    pub(super) target: String,
    pub(super) status: Option<u16>,
    pub(super) started_at: Option<Time>,
    pub(super) ended_at: Option<Time>,
    pub(super) gateway: Option<String>,
    pub(super) member: Option<String>,
    #[serde(default)]
    pub(super) keys: Vec<Key>,
}

impl Attempt {
    /// `None` if it only stands for the choice of a group's member, or for a join.
    pub(super) fn kind(&self) -> Option<StepKind> {
        match self.target.split(':').next() {
            Some("flow") => Some(StepKind::Flow),
            Some("stream") => Some(StepKind::Bot),
            Some("lookup") => Some(StepKind::Lookup),
            Some("group" | "call") => None,
            _ => Some(StepKind::Ring),
        }
    }

    /// Whether another call has replaced the flow or the bot.
    pub(super) fn is_join(&self) -> bool {
        self.target.starts_with("call:")
    }

    pub(super) fn flow(&self) -> Option<&str> {
        self.target.strip_prefix("flow:")
    }

    /// Whether `next` is the same call with credentials, another session interval or another offer.
    pub(super) fn is_repeated_by(&self, next: &Attempt) -> bool {
        self.target == next.target && matches!(self.status, Some(401 | 407 | 422 | 488))
    }
}

#[derive(Debug, Deserialize)]
pub(super) struct Key {
    pub(super) at: Time,
    pub(super) result: StepResult,
    pub(super) key: Option<String>,
}

#[derive(Debug, Deserialize)]
pub(super) struct Visit {
    pub(super) flow: String,
    name: Option<String>,
    pub(super) joined_at: Time,
    pub(super) wait_ms: u64,
    pub(super) outcome: Option<StepResult>,
}

impl Visit {
    /// The queue's name, or else its flow's.
    pub(super) fn name(&self) -> &str {
        self.name.as_deref().unwrap_or(&self.flow)
    }

    /// Whether the caller has gone on from it.
    pub(super) const fn is_left(&self) -> bool {
        matches!(
            self.outcome,
            Some(StepResult::Answered | StepResult::Overflowed)
        )
    }
}

/// A time in the form of RFC 3339.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(try_from = "String", into = "String")]
pub(crate) struct Time(WallTime);

impl Time {
    pub(super) const fn plus_ms(self, ms: u64) -> Time {
        Time(WallTime(self.0.0.saturating_add_unsigned(ms)))
    }

    /// The milliseconds between two times, which may come from the clocks of two nodes.
    pub(super) fn between(from: Option<Time>, until: Option<Time>) -> Option<u64> {
        let (Time(from), Time(until)) = from.zip(until)?;
        Some(u64::try_from(until.0.saturating_sub(from.0)).unwrap_or(0))
    }
}

impl TryFrom<String> for Time {
    type Error = &'static str;

    fn try_from(text: String) -> Result<Time, &'static str> {
        time::read_own(&text).map(Time).ok_or("not a time")
    }
}

impl From<Time> for String {
    fn from(time: Time) -> String {
        time.0.to_rfc3339()
    }
}
