//! The quality of gateways over the whole cluster, for `describe`, the overview and alerts.

use std::cmp::Reverse;
use std::time::Duration;

use cluster::{CdrFilter, State};
use node::NodeHandle;
use serde::Serialize;
use serde_json::{Value, json};
use trunk::Name;
use utoipa::ToSchema;

use crate::access::Client;
use crate::record::Record;
use crate::view::{self, TenantView};

/// The attempts at a gateway in the last hour.
#[derive(Debug, Serialize, ToSchema)]
pub(crate) struct GatewayQuality {
    gateway: String,
    attempts: u64,
    answered: u64,
    /// Attempts that the carrier failed
    failed: u64,
    /// Answered attempts, in per cent of all
    asr: Option<f64>,
    /// The mean duration of answered calls that have ended, in seconds
    acd_s: Option<f64>,
    /// The mean time until the first 18x or the answer
    pdd_ms: Option<u64>,
    /// Why it is tried last, and for how long
    demoted: Option<String>,
}

/// The quality of one gateway.
pub(crate) fn of(state: &State, gateway: &Name) -> GatewayQuality {
    let sums = state.attempt_sums(gateway, HOUR);
    let tenths =
        |sum: u64, count: u64| (count > 0).then(|| (sum as f64 / count as f64).round() / 10.0);
    GatewayQuality {
        gateway: gateway.to_string(),
        attempts: sums.attempts,
        answered: sums.answered,
        failed: sums.failed,
        asr: tenths(sums.answered * 1_000, sums.attempts),
        acd_s: tenths(sums.duration_ms, sums.durations * 100),
        pdd_ms: sums.delay_ms.checked_div(sums.delays),
        demoted: state.demotion(gateway).map(|demotion| demotion.to_string()),
    }
}

/// The gateways with the most attempts.
pub(crate) fn busiest(state: &State, client: &Client, limit: usize) -> Vec<GatewayQuality> {
    let mut rows: Vec<_> = visible_gateways(state, client)
        .map(|gateway| of(state, gateway))
        .filter(|row| row.attempts > 0)
        .collect();
    rows.sort_by_key(|row| Reverse(row.attempts));
    rows.truncate(limit);
    rows
}

/// Gateways that fail or are demoted. The texts stay the same while an alert lasts, so that it is one event.
pub(crate) fn alerts<'a>(
    state: &'a State,
    client: &'a Client,
) -> impl Iterator<Item = (&'a Name, String)> {
    visible_gateways(state, client).flat_map(|gateway| {
        let sums = state.attempt_sums(gateway, ALERT_SPAN);
        let fails = sums.failed >= FAILURES_MIN && sums.failed * 10 > sums.attempts * 3;
        let fails = fails.then(|| "fails more than 30 % of its attempts".to_owned());
        let demoted = state
            .demotion(gateway)
            .map(|demotion| format!("is demoted: {}", demotion.shortfall));
        fails
            .into_iter()
            .chain(demoted)
            .map(move |what| (gateway, what))
    })
}

fn visible_gateways<'a>(state: &'a State, client: &'a Client) -> impl Iterator<Item = &'a Name> {
    state
        .attempted_gateways()
        .filter(|gateway| client.can_see_gateway(gateway, state.resources()))
}

/// The latest calls that a gateway did not connect, newest first, also those that another gateway then connected.
pub(crate) fn recent_failures(
    node: &NodeHandle,
    gateway: &Name,
    view: Option<&TenantView>,
) -> Value {
    let filter = CdrFilter {
        gateway: Some(gateway.to_string()),
        limit: Some(200),
        ..CdrFilter::default()
    };
    let records = view::latest_records(node, filter, view);
    records
        .iter()
        .rev()
        .filter_map(|cdr| failure(cdr, gateway))
        .take(5)
        .collect()
}

/// The row of a call that was not answered.
pub(crate) fn unanswered(cdr: &Record) -> Option<Value> {
    let row = || json!({"ended_at": cdr.ended_at, "to": cdr.to, "sip_status": cdr.sip_status, "reason": cdr.reason});
    cdr.answered_at.is_none().then(row)
}

fn failure(cdr: &Record, gateway: &str) -> Option<Value> {
    let mut attempts = cdr.attempts.iter();
    let Some(at) = attempts.rposition(|attempt| attempt.gateway() == Some(gateway)) else {
        // A call from the gateway.
        return unanswered(cdr);
    };
    let attempt = cdr.attempts.get(at)?;
    // The attempts of a forwarded call are in both of its records.
    if cdr.direction == "in" || attempt.status < Some(300) {
        return None;
    }
    let reason = match cdr.attempts.get(at + 1) {
        Some(_) => "the next target was tried",
        None => &cdr.reason,
    };
    Some(
        json!({"ended_at": attempt.ended_at, "to": cdr.to, "sip_status": attempt.status, "reason": reason}),
    )
}

const HOUR: Duration = Duration::from_secs(3_600);
const ALERT_SPAN: Duration = Duration::from_secs(900);
/// Fewer failures raise no alert.
const FAILURES_MIN: u64 = 5;
