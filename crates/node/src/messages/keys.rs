//! What a node reports about its certificates and secrets. The body is JSON.

use machine::WallTime;
use serde::{Deserialize, Serialize};

/// The state of one node's certificates and secrets. It holds no secret.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct KeyReport {
    /// Its certificate files.
    pub certificates: Vec<CertificateExpiry>,
    /// Its cluster secrets; `None` without `[cluster]`.
    pub secret: Option<SecretReport>,
    /// The number of other nodes whose secret does not fit its own.
    pub mismatches: usize,
    /// The number of gateways, sinks, ACME keys and users' second factors that need its secondary secret.
    pub under_secondary: usize,
    /// The number of gateways, sinks, ACME keys and users' second factors whose secrets it can't decrypt.
    pub unreadable: usize,
}

/// The fingerprints of a node's cluster secrets.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct SecretReport {
    /// Of `cluster.secret_file`.
    pub primary: String,
    /// Of `cluster.secondary_secret_file`.
    pub secondary: Option<String>,
    /// Of the call key in use.
    pub call_key: String,
}

/// When a file of certificates expires.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct CertificateExpiry {
    /// The setting that names the file.
    pub setting: String,
    /// The first expiry in it.
    pub expires: WallTime,
}
