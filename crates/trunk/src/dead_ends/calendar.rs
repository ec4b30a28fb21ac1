//! The times at which calls must be planned, so that every state of some schedules is seen.

use std::collections::{BTreeMap, BTreeSet};

use machine::WallTime;

use super::ScheduleState;
use super::budget::Budget;
use crate::{Name, Opening, Resources, Schedule};

/// Each combination of states that occurs, with its first time.
pub(super) type Moments = BTreeMap<Vec<ScheduleState>, WallTime>;

/// The moments of the year from `now`. Without schedules, that is `now` alone.
pub(super) fn moments(
    resources: &Resources,
    names: &BTreeSet<Name>,
    now: WallTime,
    budget: &Budget,
) -> Moments {
    let schedules: Vec<&Schedule> = names
        .iter()
        .filter_map(|name| Some(&**resources.schedules.get(name)?))
        .collect();
    let combinations = 1_usize << schedules.len().min(16);
    let mut moments = Moments::new();
    let mut at = now;
    loop {
        let mut states = Vec::new();
        for schedule in &schedules {
            budget.spend(1 + (schedule.hours.len() + schedule.holidays.len()) / ENTRIES_PER_STEP);
            states.push(ScheduleState {
                schedule: schedule.name.clone(),
                is_open: schedule.at(at) == Opening::Open,
            });
        }
        moments.entry(states).or_insert(at);
        if moments.len() == combinations || budget.is_spent() {
            return moments;
        }
        let boundaries = schedules.iter().map(|schedule| schedule.next_boundary(at));
        match boundaries.min() {
            Some(next) if next.0 - now.0 < YEAR_MS => at = next,
            _ => return moments,
        }
    }
}

const YEAR_MS: i64 = 366 * 86_400_000;
const ENTRIES_PER_STEP: usize = 32;
