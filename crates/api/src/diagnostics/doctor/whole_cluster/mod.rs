//! The checks of a whole cluster before it goes live. They send nothing to any peer.

mod customers;
mod ports;
mod redundancy;
mod tls;

use axum::Extension;
use axum::extract::State;
use axum::response::Json;
use node::NodeHandle;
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
    // This plans the emergency calls of every trunk.
    blocking::off_thread(move || diagnose(&node, cut_off))
        .await
        .map(Json)
}

fn diagnose(node: &NodeHandle, cut_off: Vec<Warning>) -> ClusterDiagnosis {
    let resources = node.cluster().read(|state| state.resources().clone());
    let mut findings = redundancy::findings(node);
    findings.push(ports::finding(node, &resources));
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
    ClusterDiagnosis {
        domain: node.domain().to_owned(),
        well: findings
            .iter()
            .all(|finding| finding.result != Outcome::Failed),
        findings: findings.into_iter().map(Finding::row).collect(),
    }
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
