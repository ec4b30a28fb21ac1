//! The figures of each agent's last days: its calls, and how it has spent its time.

use std::collections::BTreeMap;

use imbl::OrdMap;
use machine::WallTime;
use serde::{Deserialize, Serialize};
use trunk::{Member, Name};

use super::digest_of;
use crate::model::member::{Activity, AgentDay, Presence};
use crate::state::State;

/// The figures of all agents.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct AgentDays {
    /// What each agent does now. Its time is added to a day when it ends.
    spells: OrdMap<Name, Spell>,
    /// By agent, and by the day in its time zone, counted from 1970.
    days: OrdMap<(Name, i32), AgentDay>,
    digest: u64,
}

/// A time in which an agent does one thing.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(in crate::state) struct Spell {
    pub(super) presence: Presence,
    pub(super) activity: Activity,
    pub(super) pause_reason: Option<String>,
    /// Whether it is logged in, or finishes a call that it has taken before it logged out.
    pub(super) is_at_work: bool,
    pub(super) since: WallTime,
}

impl AgentDays {
    /// The number of days that are kept, with today.
    pub const KEPT: i32 = 8;

    /// A copy of the state's figures, which is cheap.
    pub fn of(state: &State) -> AgentDays {
        state.members.days.clone()
    }

    /// The figures of an agent up to `now`, by day. A day without work has none.
    pub fn until(&self, agent: &Member, now: WallTime) -> BTreeMap<i32, AgentDay> {
        let first = agent.time_zone.day_at(now).0 - AgentDays::KEPT + 1;
        let name = &agent.name;
        let stored = self
            .days
            .range((name.clone(), first)..=(name.clone(), i32::MAX));
        let mut days: BTreeMap<i32, AgentDay> = stored
            .map(|((_, day), figures)| (*day, figures.clone()))
            .collect();
        if let Some(spell) = self.spells.get(name) {
            for (day, ms) in spell.by_day(agent, now) {
                spell.add_to(days.entry(day).or_default(), ms);
            }
        }
        days.split_off(&first)
    }

    pub(super) fn digest(&self) -> u64 {
        self.digest
    }

    /// Begins a spell, unless the agent does the same already. Returns whether it was new.
    pub(super) fn begin(&mut self, agent: &Member, spell: &Spell) -> bool {
        let now = spell.since;
        if let Some(old) = self.spells.get(&agent.name).cloned() {
            let continued = Spell {
                since: now,
                ..old.clone()
            };
            if continued == *spell {
                return false;
            }
            for (day, ms) in old.by_day(agent, now) {
                self.update(&agent.name, day, |figures| old.add_to(figures, ms));
            }
        }
        self.put_spell(&agent.name, Some(spell.clone()));
        true
    }

    /// Changes the figures of today.
    pub(super) fn count(&mut self, agent: &Member, now: WallTime, change: fn(&mut AgentDay)) {
        self.update(&agent.name, agent.time_zone.day_at(now).0, change);
    }

    /// Forgets an agent.
    pub(super) fn remove(&mut self, agent: &Name) {
        self.put_spell(agent, None);
        self.forget_until(agent, i32::MAX);
    }

    pub(super) fn put_spell(&mut self, agent: &Name, spell: Option<Spell>) {
        if let Some(old) = self.spells.remove(agent) {
            self.digest = self.digest.wrapping_sub(digest_of(agent, &old));
        }
        if let Some(spell) = spell {
            self.digest = self.digest.wrapping_add(digest_of(agent, &spell));
            self.spells.insert(agent.clone(), spell);
        }
    }

    pub(super) fn put_day(&mut self, agent: &Name, day: i32, figures: AgentDay) {
        self.digest = self.digest.wrapping_add(digest_of(agent, &(day, &figures)));
        self.days.insert((agent.clone(), day), figures);
    }

    pub(super) fn into_tables(self) -> (OrdMap<Name, Spell>, OrdMap<(Name, i32), AgentDay>) {
        (self.spells, self.days)
    }

    fn update(&mut self, agent: &Name, day: i32, change: impl FnOnce(&mut AgentDay)) {
        let mut figures = self.take_day(agent, day).unwrap_or_else(|| {
            self.forget_until(agent, day - AgentDays::KEPT);
            AgentDay::default()
        });
        change(&mut figures);
        self.put_day(agent, day, figures);
    }

    fn take_day(&mut self, agent: &Name, day: i32) -> Option<AgentDay> {
        let figures = self.days.remove(&(agent.clone(), day))?;
        self.digest = self.digest.wrapping_sub(digest_of(agent, &(day, &figures)));
        Some(figures)
    }

    fn forget_until(&mut self, agent: &Name, last: i32) {
        let old = self
            .days
            .range((agent.clone(), i32::MIN)..=(agent.clone(), last));
        let old: Vec<i32> = old.map(|((_, day), _)| *day).collect();
        for day in old {
            self.take_day(agent, day);
        }
    }
}

impl Spell {
    /// Its milliseconds of work on each of the days that are kept.
    fn by_day(&self, agent: &Member, until: WallTime) -> Vec<(i32, u64)> {
        let mut parts = Vec::new();
        // A leap of the calendar must not make this loop long.
        let earliest = until
            .0
            .saturating_sub(i64::from(AgentDays::KEPT + 1) * DAY_MS);
        let mut from = self.since.max(WallTime(earliest));
        while self.is_at_work && from < until {
            let (day, next_day) = agent.time_zone.day_at(from);
            let end = if next_day > from {
                next_day.min(until)
            } else {
                until
            };
            parts.push((day, end.0.abs_diff(from.0)));
            from = end;
        }
        parts
    }

    fn add_to(&self, figures: &mut AgentDay, ms: u64) {
        figures.logged_in_ms += ms;
        match self.activity {
            Activity::Talking => figures.talk_ms += ms,
            Activity::WrapUp => figures.wrap_up_ms += ms,
            Activity::Paused => {
                let paused = &mut figures.paused_ms;
                // Reasons are free text, so their number needs a bound.
                let reason = self
                    .pause_reason
                    .clone()
                    .filter(|reason| paused.len() < REASONS_MAX || paused.contains_key(reason));
                *paused.entry(reason.unwrap_or_default()).or_default() += ms;
            }
            Activity::LoggedOut
            | Activity::Unreachable
            | Activity::Ringing
            | Activity::Missed
            | Activity::Idle => {}
        }
    }
}

const DAY_MS: i64 = 24 * 3_600 * 1_000;
/// The most reasons that one day keeps apart.
const REASONS_MAX: usize = 12;
