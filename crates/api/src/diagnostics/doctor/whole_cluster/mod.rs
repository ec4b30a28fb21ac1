//! The checks of a whole cluster before it goes live. They send nothing to any peer.

mod customers;
mod ports;
mod redundancy;
mod spread;
mod srv;
mod tls;
mod virtual_ips;

use axum::Extension;
use axum::extract::State;
use axum::response::Json;
use futures::future::join;
use node::{Inviters, NodeHandle};
use serde::{Deserialize, Serialize};
use trunk::Trunk;
use utoipa::ToSchema;

use super::{Finding, FindingRow, Outcome, majority};
use crate::access::Client;
use crate::http::blocking;
use crate::json::Rows;
use crate::nodes::status;
use crate::problem::Problem;
use crate::resources::dead_ends;
use crate::resources::precedence::Warning;

/// The results of all checks of the cluster.
#[derive(Debug, Serialize, Deserialize, ToSchema)]
pub struct ClusterDiagnosis {
    /// The cluster's SIP domain
    pub domain: String,
    /// Whether nothing failed
    pub well: bool,
    #[schema(value_type = Vec<FindingRow>)]
    pub findings: Rows<FindingRow>,
}

/// GET /v1/doctor.
pub(crate) async fn examine(
    State(node): State<NodeHandle>,
    Extension(client): Extension<Client>,
) -> Result<Json<ClusterDiagnosis>, Problem> {
    // A witness's file lacks the homes.
    status::refuse_at_witness(&node)?;
    let cut_off = dead_ends::present(&node, &client, None).await;
    let (hooks, srv) = join(node.check_hooks(), srv::findings(&node)).await;
    let hooks = virtual_ips::hooks(&hooks);
    // This plans the emergency calls of every trunk.
    blocking::off_thread(move || diagnose(&node, cut_off, hooks, srv))
        .await
        .map(Json)
}

fn diagnose(
    node: &NodeHandle,
    cut_off: Vec<Warning>,
    hooks: Vec<Finding>,
    srv: Vec<Finding>,
) -> ClusterDiagnosis {
    let resources = node.cluster().read(|state| state.resources().clone());
    let mut findings = redundancy::findings(node, &status::status_of(node));
    findings.extend(hooks);
    findings.push(ports::finding(node, &resources));
    findings.extend(spread::finding(node));
    findings.push(customers::emergency(&resources));
    // A trunk with default settings may use every virtual IP.
    for finding in majority::findings(node, &Trunk::default()) {
        findings.push(Finding {
            check: "emergency",
            ..finding
        });
    }
    findings.extend(customers::spending(&resources));
    findings.extend(cut_off.into_iter().map(Finding::todo));
    findings.extend(tls::findings(node));
    findings.extend(srv);
    findings.extend(inviters(node));
    ClusterDiagnosis {
        domain: node.domain().to_owned(),
        well: findings
            .iter()
            .all(|finding| finding.result != Outcome::Failed),
        findings: findings.into_iter().map(Finding::row).collect(),
    }
}

/// Who can obtain the cluster's secret at this node.
fn inviters(node: &NodeHandle) -> Option<Finding> {
    let (result, who, advice) = match node.config().cluster.as_ref()?.inviters {
        Inviters::Admins => (
            Outcome::Todo,
            "any admin of the provider",
            "set invite = \"token-file\" in [cluster] of each node file",
        ),
        Inviters::TokenFile => (Outcome::Ok, "only the token of http.token_file", ""),
        Inviters::Nobody => (Outcome::Ok, "nobody", ""),
    };
    let found =
        format!("at this node, {who} can invite a machine, which gets the cluster's secret");
    Some(Finding::new("invite", result, found, advice))
}

/// A problem that a node reports.
fn problem_finding(check: &'static str, node: u64, problem: &status::NodeProblem) -> Finding {
    let result = if problem.level == "note" {
        Outcome::Todo
    } else {
        Outcome::Failed
    };
    Finding::new(
        check,
        result,
        format!("node {node}: {}", problem.message),
        "",
    )
}

/// The first names, and the number of the others.
fn listed(names: &[impl ToString]) -> String {
    let first: Vec<String> = names
        .iter()
        .take(NAMES_MAX)
        .map(ToString::to_string)
        .collect();
    match names.len() - first.len() {
        0 => first.join(", "),
        more => format!("{} and {more} more", first.join(", ")),
    }
}

const NAMES_MAX: usize = 10;
