//! `banyan status` and `banyan get alerts`: whether the cluster is well, and what to do if it is not.

mod alerts;
mod screen;
mod snapshot;
#[cfg(test)]
mod tests;

use serde::Serialize;
use serde_json::json;

use crate::cli::Format;
use crate::client::Client;
use crate::failure::{Failure, Result};
use crate::output::report::Report;
use crate::output::{self, Column};
use alerts::Alert;
use snapshot::Snapshot;

/// The answer to whether the cluster is well.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "kebab-case")]
enum Verdict {
    /// There are at most notices.
    Well,
    Problems,
    NoMajority,
}

impl Verdict {
    fn of(snapshot: &Snapshot, alerts: &[Alert]) -> Verdict {
        if !snapshot.overview.status.quorum {
            Verdict::NoMajority
        } else if alerts.iter().any(Alert::is_problem) {
            Verdict::Problems
        } else {
            Verdict::Well
        }
    }
}

/// `banyan status`.
pub fn status(client: &Client, report: Report) -> Result {
    let snapshot = Snapshot::fetch(client).map_err(|failure| match failure {
        Failure::Unreachable(cause) => Failure::Unreachable(format!(
            "the cluster's state is unknown: {cause}\nOther nodes may still carry the calls. --endpoint takes several \
             nodes, with commas"
        )),
        other => other,
    })?;
    let alerts = alerts::of(&snapshot);
    let verdict = Verdict::of(&snapshot, &alerts);
    let status = &snapshot.overview.status;
    let object = json!({
        "verdict": verdict,
        "node": status.node,
        "nodes": status.nodes.sent,
        "virtual_ips": snapshot.virtual_ips.sent,
        "calls": snapshot.overview.calls,
        "alerts": alerts,
        "takeovers": snapshot.takeovers.sent,
    });
    report.print(&screen::draw(&snapshot, &alerts, verdict), &object);
    match verdict {
        Verdict::Well => Ok(()),
        Verdict::Problems => Err(Failure::Reported(1)),
        Verdict::NoMajority => Err(Failure::Reported(3)),
    }
}

/// `banyan get alerts`: also those that don't fit the screen of `banyan status`. The API sends at most 100, the
/// problems first.
pub fn list_alerts(client: &Client, format: Format, columns: &[Column]) -> Result {
    let alerts = alerts::of(&Snapshot::fetch(client)?);
    let items: Vec<_> = alerts.iter().map(|alert| json!(alert)).collect();
    output::list("alerts", &items, format, columns)
}
