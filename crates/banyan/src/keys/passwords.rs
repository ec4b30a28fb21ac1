//! What the replicated state holds encrypted: the passwords of gateways, trunks and sinks, and the keys of ACME.

use config::NodeFile;
use node::{KeyReport, NodeHandle, PasswordCheck, Problem};

/// Checks that this node can decrypt the stored secrets, and moves them from its secondary secret to its primary one.
pub(super) struct Passwords {
    has_acme: bool,
    has_cluster: bool,
    /// The version of the resources that `check` is for.
    version: Option<u64>,
    check: PasswordCheck,
}

impl Passwords {
    pub(super) fn new(file: &NodeFile) -> Passwords {
        Passwords {
            has_acme: file.sip.tls.as_ref().is_some_and(|tls| tls.acme.is_some()),
            has_cluster: file.cluster.is_some(),
            version: None,
            check: PasswordCheck::default(),
        }
    }

    /// Adds the present state to a report. Returns a problem if a secret can't be decrypted.
    pub(super) async fn report(
        &mut self,
        node: &NodeHandle,
        report: &mut KeyReport,
    ) -> Option<Problem> {
        self.check_resources(node).await;
        let (_, shared) = node.cluster().read(cluster::State::certificate);
        let mut unreadable = self.check.unreadable.clone();
        if self.has_acme && acme::has_unreadable_key(node, &shared) {
            unreadable.insert(0, "the ACME certificate".to_owned());
        }
        let acme = acme::reencrypted(node, &shared);
        report.under_secondary = self.check.reencrypted.len() + usize::from(acme.is_some());
        report.unreadable = unreadable.len();
        warning(&unreadable, self.has_cluster)
    }

    /// Stores some of what the last report counted under the primary secret. If another change comes first, the next
    /// report counts it again.
    pub(super) async fn reencrypt(&self, node: &NodeHandle) {
        if let Some(batch) = self.check.reencrypted.chunks(BATCH_MAX).next() {
            match node.cluster().put_at(self.version, batch.to_vec()).await {
                Some(Ok(Ok(_))) => {
                    tracing::info!(
                        resources = batch.len(),
                        "passwords are encrypted under cluster.secret_file"
                    );
                }
                Some(Ok(Err(error))) => {
                    tracing::warn!(%error, "passwords stay under the secondary secret")
                }
                Some(Err(_)) | None => {}
            }
        }
        let (revision, shared) = node.cluster().read(cluster::State::certificate);
        if let Some(shared) = acme::reencrypted(node, &shared) {
            node.cluster().share_certificate(revision, &shared).await;
        }
    }

    async fn check_resources(&mut self, node: &NodeHandle) {
        let resources = node.cluster().read(|state| state.resources().clone());
        let version = Some(resources.version);
        if version == self.version {
            return;
        }
        // With thousands of gateways this would delay the main thread.
        let node = node.clone();
        let Ok(check) = tokio::task::spawn_blocking(move || node.check_passwords(&resources)).await
        else {
            return;
        };
        if check.unreadable != self.check.unreadable {
            for resource in check.unreadable.iter().skip(NAMES_MAX) {
                tracing::warn!("{resource}: its password can't be decrypted");
            }
        }
        self.version = version;
        self.check = check;
    }
}

fn warning(unreadable: &[String], has_cluster: bool) -> Option<Problem> {
    let mut names = unreadable.chunks(NAMES_MAX).next()?.join(", ");
    if unreadable.len() > NAMES_MAX {
        names += &format!(" and {} more (see the log)", unreadable.len() - NAMES_MAX);
    }
    let remedy = if has_cluster {
        "cluster.secondary_secret_file"
    } else {
        "secret.key in node.data_dir"
    };
    let text = format!(
        "the secrets of {names} can't be decrypted; restore the earlier secret as {remedy}, or apply each gateway, trunk and \
         sink again with its password"
    );
    Some(super::problem(true, text))
}

/// The most resources that one commit encrypts again.
const BATCH_MAX: usize = 200;
/// The most names in a warning.
const NAMES_MAX: usize = 10;

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_warning_names_ten_resources_and_counts_the_rest() {
        let text = |count| {
            let names: Vec<String> = (1..=count)
                .map(|number| format!("gateway g{number}"))
                .collect();
            warning(&names, true).map(|warning| warning.message)
        };
        assert_eq!(text(0), None);
        assert!(
            text(10)
                .unwrap()
                .contains("gateway g9, gateway g10 can't be decrypted")
        );
        assert!(
            text(12)
                .unwrap()
                .contains("gateway g10 and 2 more (see the log) can't")
        );
    }
}
