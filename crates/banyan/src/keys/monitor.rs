//! The periodic check of a node's keys. Its warnings go to the log, and in a report to all nodes.

use std::collections::BTreeMap;
use std::time::Duration;

use config::NodeFile;
use machine::WallTime;
use node::{KeyReport, KeyWarning, NodeHandle};

use super::CertificateFile;
use super::passwords::Passwords;
use crate::tls::Certificates;

/// Checks the keys of one node.
pub struct Monitor {
    /// The files that are read only at the start.
    files: Vec<CertificateFile>,
    sip: Option<Certificates>,
    passwords: Passwords,
    /// The current warnings, and when each was last logged.
    logged: BTreeMap<String, WallTime>,
}

impl Monitor {
    /// Logs the warnings about certificates at once: with an expired one, the node may never join its cluster.
    pub fn new(file: &NodeFile, sip: Option<Certificates>, now: WallTime) -> Monitor {
        let mut monitor = Monitor {
            files: CertificateFile::read_at_start(file),
            sip,
            passwords: Passwords::new(file),
            logged: BTreeMap::new(),
        };
        monitor.log(&monitor.certificate_report(now).warnings, now);
        monitor
    }

    /// Checks once, and then periodically in a task.
    pub async fn start(mut self, node: NodeHandle) {
        self.check(&node).await;
        tokio::spawn(async move {
            loop {
                tokio::time::sleep(INTERVAL).await;
                self.check(&node).await;
            }
        });
    }

    async fn check(&mut self, node: &NodeHandle) {
        let now = node.wall();
        let mut report = self.certificate_report(now);
        self.passwords.report(node, &mut report).await;
        self.log(&report.warnings, now);
        node.set_key_report(report);
    }

    fn certificate_report(&self, now: WallTime) -> KeyReport {
        let sip = self.sip.as_ref().map(Certificates::in_use).unwrap_or_default();
        let mut report = KeyReport::default();
        for file in self.files.iter().chain(&sip) {
            report.certificates.extend(file.expiry(now));
            report.warnings.extend(file.warning(now));
        }
        report
    }

    /// Logs each warning when it is new, and then daily.
    fn log(&mut self, warnings: &[KeyWarning], now: WallTime) {
        self.logged.retain(|text, at| {
            now.0.abs_diff(at.0) < REPEAT_MS && warnings.iter().any(|warning| warning.text == *text)
        });
        for warning in warnings {
            if !self.logged.contains_key(&warning.text) {
                tracing::warn!("{}", warning.text);
                self.logged.insert(warning.text.clone(), now);
            }
        }
    }
}

const INTERVAL: Duration = Duration::from_secs(1);
const REPEAT_MS: u64 = 86_400_000;
