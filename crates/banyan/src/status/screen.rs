//! The status for people. It fits one screen, however large the cluster is.

use api::response::{HomeRow, NodeRow, Status};

use super::Verdict;
use super::alerts::Alert;
use super::snapshot::{Calls, Snapshot, Takeover};
use crate::output::duration;

/// The verdict, and below it the sections that the client may see.
pub(super) fn draw(snapshot: &Snapshot, alerts: &[Alert], verdict: Verdict) -> String {
    let is_of_provider = !snapshot.is_of_tenant();
    let mut text = headline(snapshot, alerts, verdict) + "\n\n";
    if is_of_provider {
        text += &section("Nodes", &nodes(&snapshot.overview.status));
        text += &section("Virtual IPs", &virtual_ips(snapshot));
    }
    text += &section("Calls", &[calls(&snapshot.overview.calls)]);
    text += &section("Alerts", &alert_lines(alerts));
    if is_of_provider {
        text += &section("Takeovers", &takeovers(snapshot));
    }
    text
}

fn headline(snapshot: &Snapshot, alerts: &[Alert], verdict: Verdict) -> String {
    let node = snapshot.overview.status.node;
    let subject = match node {
        Some(_) => "The cluster",
        None => "Your service",
    };
    let problems = alerts.iter().filter(|alert| alert.is_problem()).count();
    match (verdict, node) {
        (Verdict::Well, _) if alerts.is_empty() => format!("{subject} is well."),
        (Verdict::Well, _) => format!("{subject} is well, with {}.", count(alerts.len(), "notice")),
        (Verdict::Problems, _) => format!("{subject} has {}.", count(problems, "problem")),
        (Verdict::NoMajority, None) => {
            "Your service is disrupted: new calls and changes may fail.".to_owned()
        }
        (Verdict::NoMajority, Some(node)) => format!(
            "Node {node} has no majority: it takes no changes, and only emergency calls.\n\
             What follows is the last state that it knows."
        ),
    }
}

/// The lines beside their label. Names and errors come from users and peers, so they lose their control characters.
fn section(label: &str, lines: &[String]) -> String {
    let mut text = String::new();
    for (position, line) in lines.iter().enumerate() {
        let label = if position == 0 { label } else { "" };
        text += &format!("{label:13}{}\n", line.replace(char::is_control, " "));
    }
    text
}

fn nodes(status: &Status) -> Vec<String> {
    let all = &status.nodes;
    let ready = all.iter().filter(|node| node.state == "ready").count();
    let mut summary = format!("{ready} of {} ready", all.len());
    if all.len() > LISTED_MAX {
        // The alerts name those that are not ready.
        return vec![summary + "; `banyan node status` lists them"];
    }
    if all.len() == 1 {
        summary += "; no other node can take over its calls";
    }
    let mut lines = vec![summary];
    lines.extend(all.iter().map(node_line));
    lines
}

fn node_line(node: &NodeRow) -> String {
    let mut line = format!("node {}", node.id);
    if let Some(name) = &node.name
        && *name != format!("node-{}", node.id)
    {
        line += &format!(" ({name})");
    }
    line += &format!(": {}", node.state);
    if node.witness {
        line += ", witness";
    } else if node.alive || node.calls > 0 {
        line += &format!(", {}", count(node.calls, "call"));
    }
    if let (true, Some(up_s)) = (node.alive, node.up_s) {
        line += &format!(", up for {}", roughly(up_s.saturating_mul(1_000)));
    }
    line
}

fn virtual_ips(snapshot: &Snapshot) -> Vec<String> {
    let all = &snapshot.virtual_ips;
    if all.is_empty() {
        return vec!["none".to_owned()];
    }
    if all.len() > LISTED_MAX {
        let held = all.iter().filter(|home| home.holder.is_some()).count();
        return vec![format!(
            "{held} of {} have a node; `banyan get homes` lists them",
            all.len()
        )];
    }
    all.iter().map(virtual_ip_line).collect()
}

fn virtual_ip_line(home: &HomeRow) -> String {
    let address = home.address.as_deref().unwrap_or(&home.name);
    match home.holder {
        Some(node) => format!("{address} at node {node}, {}", count(home.calls, "call")),
        None => format!("{address} has no node"),
    }
}

fn calls(calls: &Calls) -> String {
    let Calls {
        answered, ringing, ..
    } = calls;
    match calls.queued {
        Some(queued @ 1..) => {
            format!("{answered} answered ({queued} in queues), {ringing} ringing")
        }
        _ => format!("{answered} answered, {ringing} ringing"),
    }
}

fn alert_lines(alerts: &[Alert]) -> Vec<String> {
    if alerts.is_empty() {
        return vec!["none".to_owned()];
    }
    let mut lines = Vec::new();
    for alert in alerts.iter().take(LISTED_MAX) {
        let level = if alert.is_problem() {
            "problem:"
        } else {
            "notice:"
        };
        lines.push(format!("{level:9}{}", alert.what));
        lines.push(format!("{:9}do: {}", "", alert.next_step));
    }
    if alerts.len() > LISTED_MAX {
        let more = alerts.len() - LISTED_MAX;
        lines.push(format!("and {more} more; `banyan get alerts` lists them"));
    }
    lines
}

fn takeovers(snapshot: &Snapshot) -> Vec<String> {
    if snapshot.takeovers.is_empty() {
        return vec!["none in the last 24 hours".to_owned()];
    }
    let all = snapshot.failures();
    if all.is_empty() {
        let line = "only planned moves in the last 24 hours; `banyan get takeovers` lists them";
        return vec![line.to_owned()];
    }
    let mut lines = Vec::new();
    for event in all.iter().take(TAKEOVERS_MAX) {
        let age = roughly(snapshot.age_ms(&event[0].at).unwrap_or(0));
        lines.push(format!("{age} ago, {}", failure_line(event)));
    }
    if all.len() > TAKEOVERS_MAX {
        let more = all.len() - TAKEOVERS_MAX;
        lines.push(format!(
            "and {more} more in the last 24 hours; `banyan get takeovers` lists them"
        ));
    }
    lines
}

/// Names one address, if possible a virtual IP, and counts the calls of all.
fn failure_line(event: &[&Takeover]) -> String {
    let floating = event.iter().find(|takeover| takeover.address.is_some());
    let takeover = floating.unwrap_or(&event[0]);
    let cause = match takeover.cause.as_str() {
        "unreachable" => "fell silent",
        "absent" => "did not return",
        "impaired" => "had a fault",
        "drained" => "was drained",
        "rebalanced" => "had more than its share",
        other => other,
    };
    let mut line = format!("node {} {cause}", takeover.from);
    match (&takeover.address, takeover.to) {
        (Some(address), Some(to)) => line += &format!(": {address} went to node {to}"),
        (Some(address), None) => line += &format!(": {address} has no node yet"),
        (None, Some(_)) => line += ": its own address was back",
        (None, None) => line += ": its own address is away",
    }
    if let Some(away_ms) = takeover.away_ms {
        let accuracy = match takeover.accuracy.as_deref() {
            Some("estimated") => "about ",
            Some("at-least") => "at least ",
            _ => "",
        };
        line += &format!(" after {accuracy}{}", duration::of_ms(away_ms));
    }
    if event.len() > 1 {
        line += &format!(" (one of {} addresses)", event.len());
    }
    let continued: usize = event
        .iter()
        .map(|moved| moved.calls_continued as usize)
        .sum();
    let lost: usize = event.iter().map(|moved| moved.calls_lost as usize).sum();
    if continued > 0 || lost > 0 {
        line += &format!("; {} continued, {lost} lost", count(continued, "call"));
    }
    line
}

/// A duration in whole seconds, and from a minute on in whole minutes.
fn roughly(ms: u64) -> String {
    let unit_ms = if ms < 60_000 { 1_000 } else { 60_000 };
    duration::of_ms(ms - ms % unit_ms)
}

fn count(number: usize, noun: &str) -> String {
    let plural = if number == 1 { "" } else { "s" };
    format!("{number} {noun}{plural}")
}

/// The nodes, the virtual IPs and the alerts that get lines of their own.
const LISTED_MAX: usize = 5;
const TAKEOVERS_MAX: usize = 3;
