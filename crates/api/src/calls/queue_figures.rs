//! GET /v1/queues/figures.

use std::collections::BTreeMap;

use axum::Extension;
use axum::extract::State;
use axum::response::Json;
use call::{QueueOutcome, WAIT_BOUNDS_MS};
use cluster::{QueueFigures, QueueHistory, QueueInterval};
use machine::WallTime;
use node::NodeHandle;
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use crate::access::Client;
use crate::http::{Query, time};
use crate::problem::Problem;
use crate::view;

const DAY_MS: i64 = 24 * 3_600 * 1_000;
/// The usual threshold of a contact centre's service level.
const WITHIN_S_DEFAULT: u64 = 20;

/// Which figures are wanted.
#[derive(Debug, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub(crate) struct QueueReportQuery {
    /// Callers that joined from this time on, or within this span back from now, such as 8h. Default: 24h
    since: Option<String>,
    /// Callers that joined before this time. Default: now
    until: Option<String>,
    /// The queues of this tenant
    tenant: Option<String>,
    /// The queues of this trunk
    trunk: Option<String>,
    /// The queues in this flow
    flow: Option<String>,
    /// The queues with this name
    name: Option<String>,
    /// The threshold of the service level in seconds: 5, 10, 15, 20 (the default), 30, 45, 60, 90, 120 or 300
    within_s: Option<u64>,
    /// quarter, hour or day: the length of the `intervals`, which count from `since`. Left out: no intervals
    by: Option<String>,
}

/// The figures of the queues that had callers in a period.
#[derive(Debug, Serialize, ToSchema)]
pub(crate) struct QueueReport {
    /// The start of the period, rounded down to a quarter of an hour
    since: String,
    /// Its end, rounded up
    until: String,
    within_s: u64,
    items: Vec<QueueSummary>,
}

/// The figures of one queue.
#[derive(Debug, Serialize, ToSchema)]
pub(crate) struct QueueSummary {
    trunk: String,
    flow: String,
    /// Counted from 1. A queue with a name has its present step
    step: u32,
    /// The queue's name, if it has one
    name: Option<String>,
    /// The id of the tenant that had the trunk
    tenant_id: Option<String>,
    #[serde(flatten)]
    sums: QueueSums,
    /// The intervals that had callers, oldest first
    intervals: Vec<QueueIntervalSums>,
}

/// The figures of a queue in one interval.
#[derive(Debug, Serialize, ToSchema)]
pub(crate) struct QueueIntervalSums {
    start: String,
    #[serde(flatten)]
    sums: QueueSums,
}

/// Sums over the `queues` of the records of calls that have ended.
#[derive(Debug, Serialize, ToSchema)]
pub(crate) struct QueueSums {
    /// The sum of the next four
    offered: u64,
    answered: u64,
    /// The caller hung up
    abandoned: u64,
    /// The queue was full, `max_wait` had passed, or the API took the caller elsewhere
    overflowed: u64,
    /// The cluster or the API ended the call
    ended: u64,
    /// Answered within `within_s`
    answered_in_time: u64,
    /// `answered_in_time` in percent of `offered`
    service_level: f64,
    /// The mean wait of the answered callers
    mean_wait_ms: Option<u64>,
    /// The mean wait of the callers that hung up
    mean_abandon_ms: Option<u64>,
    longest_wait_ms: u64,
}

impl QueueSums {
    fn new(figures: &QueueFigures, within_ms: u64) -> QueueSums {
        let answered_in_time = figures
            .answered_within(within_ms)
            .expect("the threshold has been checked");
        QueueSums {
            offered: figures.offered(),
            answered: figures.visits(QueueOutcome::Answered),
            abandoned: figures.visits(QueueOutcome::Abandoned),
            overflowed: figures.visits(QueueOutcome::Overflowed),
            ended: figures.visits(QueueOutcome::Ended),
            answered_in_time,
            service_level: (1_000.0 * answered_in_time as f64 / figures.offered().max(1) as f64)
                .round()
                / 10.0,
            mean_wait_ms: figures.mean_wait_ms(QueueOutcome::Answered),
            mean_abandon_ms: figures.mean_wait_ms(QueueOutcome::Abandoned),
            longest_wait_ms: figures.longest_wait_ms(),
        }
    }
}

pub(crate) async fn report(
    State(node): State<NodeHandle>,
    Extension(client): Extension<Client>,
    Query(query): Query<QueueReportQuery>,
) -> Result<Json<QueueReport>, Problem> {
    let tenant = view::requested_tenant(&node, &client, query.tenant.as_deref())?;
    let (since, until) = query.period(node.wall())?;
    let within_ms = query.within_ms()?;
    let interval_ms = query.interval_ms()?;
    let (history, resources) = node
        .cluster()
        .read(|state| (state.queue_history().clone(), state.resources().clone()));

    let mut queues = BTreeMap::new();
    for (interval, figures) in history.between(since, until) {
        let is_visible = tenant.is_none() || interval.tenant == tenant;
        if !is_visible || !query.includes(interval) {
            continue;
        }
        let key = interval.queue.key(interval.name.as_ref());
        let (latest, sums) = queues
            .entry((key, interval.tenant.as_ref()))
            .or_insert_with(|| (interval, Sums::default()));
        *latest = interval;
        sums.total.add(figures);
        if let Some(interval_ms) = interval_ms {
            let start = WallTime(interval.start.0 - (interval.start.0 - since.0) % interval_ms);
            sums.intervals.entry(start).or_default().add(figures);
        }
    }

    let interval = |(start, figures): (&WallTime, &QueueFigures)| QueueIntervalSums {
        start: start.to_rfc3339(),
        sums: QueueSums::new(figures, within_ms),
    };
    let items = queues.values().map(|(latest, sums)| QueueSummary {
        trunk: latest.queue.trunk.to_string(),
        flow: latest.queue.flow.to_string(),
        step: latest
            .queue
            .present_step_number(latest.name.as_ref(), &resources),
        name: latest.name.as_ref().map(ToString::to_string),
        tenant_id: latest.tenant.as_ref().map(ToString::to_string),
        sums: QueueSums::new(&sums.total, within_ms),
        intervals: sums.intervals.iter().map(interval).collect(),
    });
    Ok(Json(QueueReport {
        since: since.to_rfc3339(),
        until: until.to_rfc3339(),
        within_s: within_ms / 1_000,
        items: items.collect(),
    }))
}

#[derive(Default)]
struct Sums {
    total: QueueFigures,
    intervals: BTreeMap<WallTime, QueueFigures>,
}

impl QueueReportQuery {
    fn includes(&self, interval: &QueueInterval) -> bool {
        let queue = &interval.queue;
        self.trunk
            .as_deref()
            .is_none_or(|trunk| queue.trunk.as_str() == trunk)
            && self
                .flow
                .as_deref()
                .is_none_or(|flow| queue.flow.as_str() == flow)
            && (self.name.is_none() || self.name.as_deref() == interval.name.as_deref())
    }

    /// The period, widened to whole intervals.
    fn period(&self, now: WallTime) -> Result<(WallTime, WallTime), Problem> {
        let read = |name: &str, text: &str| {
            time::read_past(text, now).ok_or_else(|| {
                let text = trunk::clipped(text);
                let message = format!(
                    "{name}: `{text}` is not {}, or a time span back from now such as 8h",
                    time::FORMATS
                );
                Problem::parameter(name, message)
            })
        };
        let until = match &self.until {
            Some(text) => read("until", text)?,
            None => WallTime(now.0 + 1),
        };
        let since = match &self.since {
            Some(text) => read("since", text)?,
            None => WallTime(until.0 - DAY_MS),
        };
        if since > until {
            return Err(Problem::parameter(
                "since",
                "since: the period ends before it begins",
            ));
        }
        let end = QueueHistory::interval_of(WallTime(until.0 + QueueHistory::INTERVAL_MS - 1));
        Ok((QueueHistory::interval_of(since), end))
    }

    fn within_ms(&self) -> Result<u64, Problem> {
        let within_ms = self
            .within_s
            .unwrap_or(WITHIN_S_DEFAULT)
            .saturating_mul(1_000);
        if !WAIT_BOUNDS_MS.contains(&within_ms) {
            let known = WAIT_BOUNDS_MS
                .map(|bound| (bound / 1_000).to_string())
                .join(", ");
            return Err(Problem::parameter(
                "within_s",
                format!("within_s: choose one of {known}"),
            ));
        }
        Ok(within_ms)
    }

    fn interval_ms(&self) -> Result<Option<i64>, Problem> {
        match self.by.as_deref() {
            None => Ok(None),
            Some("quarter") => Ok(Some(QueueHistory::INTERVAL_MS)),
            Some("hour") => Ok(Some(DAY_MS / 24)),
            Some("day") => Ok(Some(DAY_MS)),
            Some(_) => Err(Problem::parameter("by", "by: choose quarter, hour or day")),
        }
    }
}
