//! Reads a node's metrics, and reports from them whether a failed test was starved of CPU.

use std::io;

use crate::http::Response;
use crate::process;

/// The sum of a metric over its labels; `None` when it is not exported.
pub fn sum(metrics: &str, name: &str) -> Option<f64> {
    let values = metrics.lines().filter_map(|line| {
        let rest = line
            .strip_prefix(name)
            .filter(|rest| rest.starts_with(['{', ' ']))?;
        rest.rsplit(' ').next()?.parse::<f64>().ok()
    });
    values.reduce(|sum, value| sum + value)
}

/// A node's report for a failed test: its shed calls, elections and stalls, and the end of its log.
pub fn failure_report(id: u8, metrics: io::Result<Response>, log: &str) -> String {
    let metrics = metrics.map(|answer| answer.body).unwrap_or_default();
    let count =
        |name: &str| sum(&metrics, name).map_or("unknown".to_owned(), |value| value.to_string());
    let shed = count("banyan_invites_shed_total");
    let reasons: String = metrics
        .lines()
        .filter_map(|line| line.strip_prefix("banyan_invites_shed_total"))
        .filter(|series| !series.ends_with(" 0"))
        .map(|series| format!(" {series}"))
        .collect();
    // Each election begins a term.
    let elections = count("banyan_raft_term");
    // The log also covers the node's earlier processes.
    // Its lease and its watch of the machine may both report one stall.
    let stalls = log
        .matches("node stood still")
        .count()
        .max(log.matches("process stood still").count());
    format!(
        "node {id}: shed calls: {shed}{reasons}; elections: {elections}; stalls: {stalls}. Its log ends:\n{}",
        process::tail(log, 30)
    )
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_failure_report_has_shed_calls_elections_and_stalls() {
        let body = "banyan_invites_shed_total{reason=\"busy\"} 0\nbanyan_invites_shed_total{reason=\"late\"} 7\nbanyan_raft_term 3\n";
        let metrics = Ok(Response {
            status: 200,
            body: body.to_owned(),
        });
        assert_eq!(
            failure_report(2, metrics, "this node stood still"),
            "node 2: shed calls: 7 {reason=\"late\"} 7; elections: 3; stalls: 1. Its log ends:\nthis node stood still"
        );
    }

    #[test]
    fn counts_of_a_dead_node_are_unknown_and_not_zero() {
        let report = failure_report(1, Err(io::ErrorKind::ConnectionRefused.into()), "");
        assert!(
            report.starts_with("node 1: shed calls: unknown; elections: unknown;"),
            "{report}"
        );
    }
}
