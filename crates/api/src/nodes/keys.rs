//! The certificates and secrets of the nodes, as part of the cluster's status.

use node::NodeHandle;
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

/// The keys of a node, as it last reported them.
#[derive(Debug, Serialize, Deserialize, ToSchema)]
pub struct KeyRow {
    pub node: u64,
    /// The fingerprint of `cluster.secret_file`
    pub secret: Option<String>,
    /// The fingerprint of `cluster.secondary_secret_file`
    pub secondary_secret: Option<String>,
    /// The gateways, sinks, ACME keys and users' second factors that are encrypted under the secondary secret
    pub under_secondary: usize,
    /// When the file of each setting expires
    pub certificates: Vec<ExpiryRow>,
}

/// When a file of certificates expires.
#[derive(Debug, Serialize, Deserialize, ToSchema)]
pub struct ExpiryRow {
    /// The setting that names the file
    pub setting: String,
    pub expires_at: String,
}

/// A row for each node that has reported its keys.
pub(crate) fn rows(node: &NodeHandle) -> Vec<KeyRow> {
    let expiry = |file: node::CertificateExpiry| ExpiryRow {
        setting: file.setting,
        expires_at: file.expires.to_rfc3339(),
    };
    let mut rows = Vec::new();
    for (id, report) in node.key_reports() {
        rows.push(KeyRow {
            node: id.0,
            secret: report.secret.as_ref().map(|secret| secret.primary.clone()),
            secondary_secret: report.secret.and_then(|secret| secret.secondary),
            under_secondary: report.under_secondary,
            certificates: report.certificates.into_iter().map(expiry).collect(),
        });
    }
    rows
}
