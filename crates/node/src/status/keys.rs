//! The state of the certificates and secrets of this node and of the others.
//!
//! The binary checks the keys. A node that has its result sends it beside each status report.

use std::collections::BTreeMap;
use std::fmt::Write as _;
use std::sync::{Arc, Mutex};

use call::NodeId;

use crate::lock;
use crate::messages::keys::{CertificateExpiry, KeyReport};
use crate::observe::metrics::{gauge, header};
use crate::site::Site;

/// The last key report of each node.
pub(crate) struct KeyReports {
    site: Arc<Site>,
    reports: Mutex<BTreeMap<NodeId, KeyReport>>,
}

impl KeyReports {
    pub(crate) fn new(site: Arc<Site>) -> KeyReports {
        KeyReports {
            site,
            reports: Mutex::default(),
        }
    }

    /// Replaces this node's report.
    pub(crate) fn set_own(&self, report: KeyReport) {
        lock(&self.reports).insert(self.site.cluster.node(), report);
    }

    /// The reports of the cluster's nodes.
    pub(crate) fn all(&self) -> BTreeMap<NodeId, KeyReport> {
        let mut reports = lock(&self.reports).clone();
        self.site
            .cluster
            .read(|state| reports.retain(|node, _| state.node(*node).is_some()));
        reports
    }

    /// Stores another node's report.
    pub(crate) fn receive(&self, from: NodeId, report: KeyReport) {
        lock(&self.reports).insert(from, report);
    }

    /// Appends this node's metrics.
    pub(crate) fn write_metrics(&self, out: &mut String) {
        let report = self.own().unwrap_or_default();
        let help =
            "when the first certificate in the file of a setting expires, in seconds since 1970";
        header(out, "certificate_expiry_seconds", help, "gauge");
        for CertificateExpiry { setting, expires } in &report.certificates {
            let setting = setting.replace(['"', '\\', '\n'], "_");
            let seconds = expires.0 / 1_000;
            let _ = writeln!(
                out,
                "banyan_certificate_expiry_seconds{{setting=\"{setting}\"}} {seconds}"
            );
        }
        let help = "gateways, sinks and ACME keys whose secrets this node can't decrypt";
        gauge(out, "secrets_unreadable", help, report.unreadable as u64);
        let help = "nodes whose cluster secret does not fit this one's";
        gauge(out, "secrets_differing", help, report.mismatches as u64);
    }

    pub(crate) fn own(&self) -> Option<KeyReport> {
        lock(&self.reports).get(&self.site.cluster.node()).cloned()
    }
}
