//! GET /v1/agent-days.

use std::collections::BTreeMap;

use axum::Extension;
use axum::extract::State;
use axum::response::Json;
use cluster::{AgentDay, AgentDays};
use jiff::SignedDuration;
use jiff::civil::Date;
use node::NodeHandle;
use serde::{Deserialize, Serialize};
use trunk::{Member, Name};
use utoipa::ToSchema;

use super::list::{PAGE_MAX, candidates, has_text};
use crate::access::Client;
use crate::http::{Paging, Query};
use crate::problem::Problem;

/// Which agents and days are wanted.
#[derive(Debug, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub(crate) struct DayQuery {
    /// A date such as 2027-01-05, in each agent's time zone; today (the default); or all, for the last eight days
    day: Option<String>,
    /// The agents of this group
    group: Option<String>,
    /// Those of this trunk
    trunk: Option<String>,
    /// Those of this tenant
    tenant: Option<String>,
    /// Those with this text in their name or display name, in any case
    search: Option<String>,
    /// Those that follow this name: `next` of the page before
    after: Option<String>,
    /// At most so many agents; 1,000 if left out, and never more
    limit: Option<usize>,
}

/// What an agent has done on one day, up to now.
#[derive(Debug, Serialize, Deserialize, ToSchema)]
pub struct AgentDayRow {
    pub member: String,
    pub display_name: Option<String>,
    /// The date in `time_zone`
    pub day: String,
    pub time_zone: String,
    /// The calls to it or its groups that it has answered
    pub answered: u32,
    /// Those that it has missed or refused
    pub missed: u32,
    /// The pauses that it has begun
    pub pauses: u32,
    /// Its time at work, which includes the next three
    pub logged_in_ms: u64,
    /// Its time in answered calls, also in its own
    pub talk_ms: u64,
    pub wrap_up_ms: u64,
    pub paused_ms: u64,
    /// The parts of `paused_ms` that have a reason
    pub paused_ms_by_reason: BTreeMap<String, u64>,
}

/// The days of a page of agents, by name and date. An agent that has not worked on a day has no row.
#[derive(Debug, Serialize, Deserialize, ToSchema)]
pub struct AgentDayRows {
    pub items: Vec<AgentDayRow>,
    /// The value of `after` for the next page, if there is one
    pub next: Option<String>,
}

enum Wanted {
    Today,
    Day(i32),
    All,
}

pub(super) async fn list(
    State(node): State<NodeHandle>,
    Extension(client): Extension<Client>,
    Query(query): Query<DayQuery>,
) -> Result<Json<AgentDayRows>, Problem> {
    let wanted = query.wanted()?;
    let (days, resources, now) = node.cluster().read(|state| {
        let now = state.calendar().date(node.cluster().time());
        (AgentDays::of(state), state.resources().clone(), now)
    });
    let mut found = Vec::new();
    for member in candidates(
        query.trunk.as_deref(),
        query.group.as_deref(),
        &resources,
        &client,
    )? {
        // Other requests are served meanwhile.
        tokio::task::coop::consume_budget().await;
        let tenant = resources.tenant_of_member(member);
        if !member.agent || !client.can_see(tenant) || !query.includes(member, tenant) {
            continue;
        }
        let mut own = days.until(member, now);
        match wanted {
            Wanted::Today => own.retain(|day, _| *day == member.time_zone.day_at(now).0),
            Wanted::Day(wanted) => own.retain(|day, _| *day == wanted),
            Wanted::All => {}
        }
        if !own.is_empty() {
            found.push((member.name.to_string(), (member, own)));
        }
    }
    let paging = Paging {
        after: query.after,
        limit: Some(query.limit.unwrap_or(PAGE_MAX).min(PAGE_MAX)),
    };
    let (page, next) = paging.select(found)?;
    let mut items = Vec::new();
    for (member, own) in page {
        items.extend(
            own.into_iter()
                .map(|(day, figures)| AgentDayRow::new(member, day, figures)),
        );
    }
    Ok(Json(AgentDayRows { items, next }))
}

impl DayQuery {
    fn wanted(&self) -> Result<Wanted, Problem> {
        match self.day.as_deref().unwrap_or("today") {
            "today" => Ok(Wanted::Today),
            "all" => Ok(Wanted::All),
            text => {
                let hint = "day: write a date such as 2027-01-05, `today` or `all`";
                let date: Date = text.parse().map_err(|_| Problem::parameter("day", hint))?;
                Ok(Wanted::Day(
                    (date.duration_since(FIRST_DAY).as_hours() / 24) as i32,
                ))
            }
        }
    }

    fn includes(&self, member: &Member, tenant: Option<&Name>) -> bool {
        let is = |wanted: &Option<String>, own: Option<&str>| {
            wanted.is_none() || wanted.as_deref() == own
        };
        is(&self.trunk, Some(&member.trunk))
            && is(&self.tenant, tenant.map(Name::as_str))
            && self
                .search
                .as_deref()
                .is_none_or(|text| has_text(member, text))
    }
}

impl AgentDayRow {
    pub(super) fn new(agent: &Member, day: i32, mut figures: AgentDay) -> AgentDayRow {
        let paused_ms = figures.paused_ms.values().sum();
        figures.paused_ms.remove("");
        let date = FIRST_DAY.saturating_add(SignedDuration::from_hours(i64::from(day) * 24));
        AgentDayRow {
            member: agent.name.to_string(),
            display_name: agent.display_name.clone(),
            day: date.to_string(),
            time_zone: agent.time_zone.to_string(),
            answered: figures.answered,
            missed: figures.missed,
            pauses: figures.pauses,
            logged_in_ms: figures.logged_in_ms,
            talk_ms: figures.talk_ms,
            wrap_up_ms: figures.wrap_up_ms,
            paused_ms,
            paused_ms_by_reason: figures.paused_ms,
        }
    }
}

const FIRST_DAY: Date = Date::constant(1970, 1, 1);
