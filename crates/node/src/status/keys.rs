//! The state of the certificates and secrets of this node and of the others.
//!
//! The binary checks the keys. A node that has its result sends it beside each status report.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex};

use call::NodeId;

use crate::lock;
use crate::messages::keys::{CertificateExpiry, KeyReport};
use crate::observe::encoder::{Encoder, encode};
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
    pub(crate) fn write_metrics(&self, out: &mut Encoder) {
        let report = self.own().unwrap_or_default();
        let help =
            "when the first certificate in the file of a setting expires, in seconds since 1970";
        let mut family = out.gauge("certificate_expiry_seconds", help);
        for CertificateExpiry { setting, expires } in &report.certificates {
            let setting = setting.replace(['"', '\\', '\n'], "_");
            family.sample(&[("setting", &setting)], expires.0 / 1_000);
        }
        encode! { out;
            /// gateways, sinks, ACME keys and users' second factors whose secrets this node can't decrypt
            gauge secrets_unreadable = report.unreadable;
            /// nodes whose cluster secret does not fit this one's
            gauge secrets_differing = report.mismatches;
        }
    }

    pub(crate) fn own(&self) -> Option<KeyReport> {
        lock(&self.reports).get(&self.site.cluster.node()).cloned()
    }
}
