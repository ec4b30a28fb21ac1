//! The states of the schedules on which a call depends, for `banyan route`.

use machine::WallTime;
use serde::{Deserialize, Serialize};
use trunk::{Opening, Resources, Schedule, Trunk};
use utoipa::ToSchema;

/// A schedule at the time of the call.
#[derive(Debug, Serialize, Deserialize, ToSchema)]
pub struct ScheduleState {
    pub name: String,
    pub is_open: bool,
    /// The holiday for which it is closed
    pub holiday: Option<String>,
    /// As `mon 2027-01-04 09:30`
    pub local_time: String,
    pub time_zone: String,
}

/// The schedules of a trunk's call to a number as it dials it.
pub(crate) fn of(
    resources: &Resources,
    trunk: &Trunk,
    dialled: &str,
    now: WallTime,
) -> Vec<ScheduleState> {
    let schedules = Schedule::of_call(
        resources,
        trunk,
        trunk::DialPlan::new(resources, trunk).target(dialled),
    );
    schedules
        .into_iter()
        .map(|schedule| state(schedule, now))
        .collect()
}

fn state(schedule: &Schedule, now: WallTime) -> ScheduleState {
    let opening = schedule.at(now);
    ScheduleState {
        name: schedule.name.to_string(),
        is_open: opening == Opening::Open,
        holiday: if let Opening::Holiday(holiday) = opening {
            Some(holiday.to_string())
        } else {
            None
        },
        local_time: schedule.local_time(now),
        time_zone: schedule.time_zone.to_string(),
    }
}
