//! The periodic check of a node's keys. Its warnings go to the log and to the node's list of problems.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use call::NodeId;
use cluster::link::ClusterKeys;
use config::NodeFile;
use machine::WallTime;
use node::{Documents, KeyReport, NodeHandle, Problem};

use super::passwords::Passwords;
use super::second_factors::SecondFactorCheck;
use super::{CertificateFile, referenced, secret};
use crate::keys::tls::Certificates;

/// Checks the keys of one node.
pub struct Monitor {
    /// The files that are read only at the start.
    files: Vec<CertificateFile>,
    sip: Option<Certificates>,
    referenced: Vec<referenced::Latest>,
    keys: Option<ClusterKeys>,
    passwords: Passwords,
    second_factors: SecondFactorCheck,
    /// The current warnings, and when each was last logged.
    logged: BTreeMap<String, WallTime>,
}

impl Monitor {
    /// Logs the warnings about certificates at once: with an expired one, the node may never join its cluster.
    pub fn new(
        file: &NodeFile,
        sip: Option<Certificates>,
        keys: Option<ClusterKeys>,
        now: WallTime,
    ) -> Monitor {
        let mut monitor = Monitor {
            files: CertificateFile::read_at_start(file),
            sip,
            keys,
            referenced: Vec::new(),
            passwords: Passwords::new(file),
            second_factors: SecondFactorCheck::default(),
            logged: BTreeMap::new(),
        };
        monitor.log(&monitor.check_certificates(now).1, now);
        monitor
    }

    /// Checks once, and then periodically in a task.
    pub async fn start(mut self, node: NodeHandle, web: Option<Arc<dyn Documents>>) {
        self.referenced.push(referenced::watch_sinks(node.clone()));
        self.referenced
            .extend(web.map(|web| referenced::watch_stir(node.clone(), web)));
        self.check(&node).await;
        tokio::spawn(async move {
            loop {
                tokio::time::sleep(INTERVAL).await;
                if self.check(&node).await && node.cluster().may_send() {
                    // Without a majority the commit would wait, and the checks with it.
                    let commits = async {
                        self.passwords.reencrypt(&node).await;
                        self.second_factors.reencrypt(&node).await;
                    };
                    let _ = tokio::time::timeout(COMMIT_MAX, commits).await;
                }
            }
        });
    }

    /// Publishes a new report. Returns whether it is time to encrypt passwords again.
    async fn check(&mut self, node: &NodeHandle) -> bool {
        let now = node.wall();
        let (mut report, mut warnings) = self.check_certificates(now);
        warnings.extend(self.passwords.report(node, &mut report).await);
        warnings.extend(self.second_factors.report(node, &mut report).await);
        let mut is_due = false;
        if let Some(keys) = &self.keys {
            let own = secret::fingerprints(keys);
            let reports = node.key_reports();
            let mismatches = secret::mismatches(&own, &reports);
            report.mismatches = mismatches.len();
            warnings.extend(
                mismatches
                    .into_iter()
                    .chain(secret::secondary_warning(keys)),
            );
            // While nodes differ, each would undo the work of another.
            let has_our_secret = |id: NodeId| {
                let secret = reports.get(&id).and_then(|report| report.secret.as_ref());
                secret.is_some_and(|secret| secret.primary == own.primary)
            };
            is_due = report.under_secondary > 0
                && node
                    .cluster()
                    .read(|state| state.nodes().all(|(id, _)| has_our_secret(id)));
            report.secret = Some(own);
        }
        self.log(&warnings, now);
        node.set_key_report(report, warnings);
        is_due
    }

    fn check_certificates(&self, now: WallTime) -> (KeyReport, Vec<Problem>) {
        let mut others = self
            .sip
            .as_ref()
            .map(Certificates::in_use)
            .unwrap_or_default();
        others.extend(
            self.referenced
                .iter()
                .flat_map(|latest| latest.borrow().clone()),
        );
        let mut report = KeyReport::default();
        let mut warnings = Vec::new();
        for file in self.files.iter().chain(&others) {
            report.certificates.extend(file.expiry(now));
            warnings.extend(file.warning(now));
        }
        (report, warnings)
    }

    /// Logs each warning when it is new, and then daily.
    fn log(&mut self, warnings: &[Problem], now: WallTime) {
        self.logged.retain(|text, at| {
            now.0.abs_diff(at.0) < REPEAT_MS
                && warnings.iter().any(|warning| warning.message == *text)
        });
        for warning in warnings {
            if !self.logged.contains_key(&warning.message) {
                tracing::warn!("{}", warning.message);
                self.logged.insert(warning.message.clone(), now);
            }
        }
    }
}

const INTERVAL: Duration = Duration::from_secs(1);
const COMMIT_MAX: Duration = Duration::from_secs(10);
const REPEAT_MS: u64 = 86_400_000;
