//! What is wrong, each with its next step.

use std::collections::{BTreeMap, BTreeSet};

use api::response::{HomeRow, NodeRow, Status};
use serde::Serialize;

use super::snapshot::{ReportedAlert, Snapshot};

/// A problem or a notice.
#[derive(Debug, Serialize)]
pub(super) struct Alert {
    /// `bad` or `note`, as in the API.
    level: String,
    /// The kind of object that it is about.
    kind: String,
    /// The name of that object, unless it is about several.
    name: Option<String>,
    /// A sentence that names its subject.
    pub(super) what: String,
    pub(super) next_step: String,
}

impl Alert {
    fn new(level: &str, kind: &str, what: String, next_step: &str) -> Alert {
        Alert {
            level: level.to_owned(),
            kind: kind.to_owned(),
            name: None,
            what,
            next_step: next_step.to_owned(),
        }
    }

    fn of_nodes(level: &str, nodes: &[&NodeRow], what: String, next_step: &str) -> Alert {
        let alert = Alert::new(level, "node", what, next_step);
        match nodes {
            [node] => Alert {
                name: node.name.clone(),
                next_step: next_step.replace("NODE", &node.id.to_string()),
                ..alert
            },
            _ => alert,
        }
    }

    pub(super) fn is_problem(&self) -> bool {
        self.level == BAD
    }
}

/// All alerts, the problems first.
pub(super) fn of(snapshot: &Snapshot) -> Vec<Alert> {
    let status = &snapshot.overview.status;
    let mut alerts = Vec::new();
    if !status.quorum {
        alerts.push(no_majority(status));
    }
    let blocked_by = snapshot.overview.blocked_by.iter();
    alerts.extend(blocked_by.map(|cause| blocked(cause)));
    alerts.extend(node_states(status));
    if status.quorum && !snapshot.is_of_tenant() {
        alerts.extend(whole_cluster(status));
        alerts.extend(snapshot.virtual_ips.iter().filter_map(virtual_ip));
    }
    alerts.extend(node_problems(status));
    for reported in &snapshot.overview.alerts {
        // The API has one alert for each node. Those above name the nodes that share a fault together.
        let is_covered = reported.kind == "node" || reported.what == status.message;
        if !is_covered {
            alerts.push(with_next_step(reported, snapshot.is_of_tenant()));
        }
    }
    alerts.sort_by_key(|alert| !alert.is_problem());
    alerts
}

fn no_majority(status: &Status) -> Alert {
    let (Some(node), Some(seen), Some(voters)) = (status.node, status.voters_seen, status.voters)
    else {
        let what = "the service is disrupted".to_owned();
        return Alert::new(BAD, "cluster", what, "contact your provider");
    };
    let needed = voters / 2 + 1;
    let what = if seen < needed {
        format!("node {node} reaches {seen} of {voters} voters, and {needed} are needed")
    } else {
        format!("node {node} reaches {seen} of {voters} voters, but they have no leader")
    };
    let next_step = "start the missing nodes; if they run, check the network, and ask one of them with --endpoint";
    Alert::new(BAD, "cluster", what, next_step)
}

/// The reasons why a tenant's calls are refused.
fn blocked(cause: &str) -> Alert {
    let (what, next_step) = match cause {
        "suspension" => (
            "your account is suspended, so its calls are refused",
            "contact your provider",
        ),
        "balance" => (
            "your balance is used up, so calls that cost money are refused",
            "pay your provider",
        ),
        other => (other, "contact your provider"),
    };
    Alert::new(BAD, "tenant", what.to_owned(), next_step)
}

/// One alert for all nodes that are in the same state.
fn node_states(status: &Status) -> Vec<Alert> {
    let mut by_state: BTreeMap<&str, Vec<&NodeRow>> = BTreeMap::new();
    for node in status.nodes.iter().filter(|node| node.state != "ready") {
        by_state.entry(&node.state).or_default().push(node);
    }
    let mut alerts = Vec::new();
    for (state, nodes) in by_state {
        let (level, next_step) = match state {
            // A node can be removed only by a majority.
            "dead" if status.quorum => (
                BAD,
                "start the service there; if the machine is lost for good, run `banyan node remove NODE --force`",
            ),
            "dead" | "silent" => (BAD, "check the machine, its service and its network"),
            "not ready" => (BAD, "read the reason at /readyz of that node"),
            "stopped" => (
                NOTE,
                "start the service there; if it is no longer needed, run `banyan node remove NODE`",
            ),
            "drained" | "draining" => {
                (NOTE, "after the maintenance, run `banyan node resume NODE`")
            }
            _ => (NOTE, "see `banyan node status NODE`"),
        };
        let verb = if nodes.len() == 1 { "is" } else { "are" };
        let what = format!("{} {verb} {state}", subject(&nodes));
        alerts.push(Alert::of_nodes(level, &nodes, what, next_step));
    }
    alerts
}

/// One alert for all nodes that report the same problem.
fn node_problems(status: &Status) -> Vec<Alert> {
    let mut by_problem: BTreeMap<(&str, &str), Vec<&NodeRow>> = BTreeMap::new();
    for node in status.nodes.iter() {
        for problem in &node.problems {
            let key = (problem.level.as_str(), problem.message.as_str());
            by_problem.entry(key).or_default().push(node);
        }
    }
    let mut alerts = Vec::new();
    for ((level, message), nodes) in by_problem {
        let what = format!("{}: {message}", subject(&nodes));
        let next_step = "correct it on that machine; docs/operate/health.md explains each problem";
        alerts.push(Alert::of_nodes(level, &nodes, what, next_step));
    }
    alerts
}

/// What follows from the states of all nodes together.
fn whole_cluster(status: &Status) -> Vec<Alert> {
    let mut alerts = Vec::new();
    let takes_calls = |node: &NodeRow| node.state == "ready" && !node.witness;
    if !status.nodes.iter().any(takes_calls) {
        let what = "no node is ready for new calls".to_owned();
        alerts.push(Alert::new(BAD, "cluster", what, "start or resume a node"));
    }
    let voters = status.voters.unwrap_or(0);
    let is_dead_voter = |node: &&NodeRow| node.voter && !node.alive;
    let living = voters.saturating_sub(status.nodes.iter().filter(is_dead_voter).count());
    // A voter counts as seen for some seconds after its death.
    let seen = status.voters_seen.map_or(living, |seen| seen.min(living));
    if seen < voters && seen <= voters / 2 + 1 {
        let what =
            format!("{seen} of {voters} voters answer, so one more failure stops the cluster");
        let next_step = "bring the missing nodes back before you stop another";
        alerts.push(Alert::new(BAD, "cluster", what, next_step));
    }
    let versions: BTreeSet<&str> = status
        .nodes
        .iter()
        .filter_map(|node| node.version.as_deref())
        .collect();
    if versions.len() > 1 {
        let versions = Vec::from_iter(versions).join(", ");
        let what = format!("the nodes run different versions: {versions}");
        let next_step = "finish the upgrade; `banyan node status` shows each node's version";
        alerts.push(Alert::new(NOTE, "cluster", what, next_step));
    }
    alerts
}

fn virtual_ip(home: &HomeRow) -> Option<Alert> {
    let hook_error = home.hook.as_ref().and_then(|hook| hook.error.as_ref());
    let (fault, next_step) = if home.holder.is_none() {
        (
            "has no node".to_owned(),
            "start or resume a node that has this [[home]] in its node file",
        )
    } else if let Some(error) = hook_error {
        (
            format!("has a failing hook: {error}"),
            "see docs/operate/clouds.md#when-a-hook-fails",
        )
    } else if home.ports_room == Some(0) {
        (
            "has no media ports left".to_owned(),
            "widen its media_ports, or see docs/operate/scale-out.md",
        )
    } else {
        return None;
    };
    let address = home.address.as_deref().unwrap_or(&home.name);
    let what = format!("virtual IP {address} {fault}");
    Some(Alert {
        name: Some(home.name.clone()),
        ..Alert::new(BAD, "home", what, next_step)
    })
}

fn with_next_step(reported: &ReportedAlert, is_of_tenant: bool) -> Alert {
    let ReportedAlert { level, kind, .. } = reported;
    let name = reported.name.as_deref().unwrap_or_default();
    let next_step = match kind.as_str() {
        "gateway" => {
            format!("see its targets and last failures with `banyan describe gateway {name}`")
        }
        "sink" => format!("check the receiver; `banyan describe sink {name}` shows the last error"),
        "flow" => format!("run `banyan edit flow {name}`"),
        "group" => format!("log an agent in; see `banyan member list --group {name}`"),
        "member" => "log it in, or check its PBX; see `banyan member list`".to_owned(),
        "trunk" => format!("see `banyan doctor {name}`"),
        // The only notice about a tenant is its low balance.
        "tenant" if level == NOTE && is_of_tenant => "pay your provider".to_owned(),
        "tenant" if level == NOTE => "ask for a payment, and enter it with `banyan pay`".to_owned(),
        "tenant" if is_of_tenant => {
            "look for fraud with `banyan get cdrs --since 1h`, and tell your provider".to_owned()
        }
        "tenant" => format!(
            "look for fraud with `banyan get cdrs --tenant {name} --since 1h`; `banyan suspend tenant {name}` stops it"
        ),
        _ if is_of_tenant => "contact your provider".to_owned(),
        _ => "see `banyan node status` and `banyan doctor`".to_owned(),
    };
    let what = match &reported.name {
        Some(name) => format!("{kind} {name}: {}", reported.what),
        None => reported.what.clone(),
    };
    Alert {
        name: reported.name.clone(),
        ..Alert::new(level, kind, what, &next_step)
    }
}

/// `node 2`, or `nodes 2, 5, 7`.
fn subject(nodes: &[&NodeRow]) -> String {
    let ids: Vec<String> = nodes.iter().map(|node| node.id.to_string()).collect();
    let noun = if ids.len() == 1 { "node" } else { "nodes" };
    format!("{noun} {}", ids.join(", "))
}

const BAD: &str = "bad";
const NOTE: &str = "note";
