//! The files of the cluster's secrets: reading them, making a successor, and comparing them between nodes.

use std::collections::BTreeMap;
use std::fmt::Display;
use std::fs::{self, OpenOptions};
use std::io::{self, Write as _};
use std::os::unix::fs::{MetadataExt as _, OpenOptionsExt as _};
use std::path::Path;

use call::NodeId;
use cluster::link::{ClusterKey, ClusterKeys};
use config::NodeFile;
use node::world::SystemEntropy;
use node::{KeyReport, Problem, SecretReport};
use serde_json::json;

use crate::failure::{Failure, Result};
use crate::output::report::Report;

/// The secrets that a node file names.
pub fn cluster_keys(file: &NodeFile) -> Result<Option<ClusterKeys>> {
    let Some(cluster) = &file.cluster else {
        return Ok(None);
    };
    let Some(primary) = &cluster.secret_file else {
        return Ok(None);
    };
    let secondary = cluster.secondary_secret_file.as_ref();
    Ok(Some(ClusterKeys {
        primary: read("cluster.secret_file", primary)?,
        secondary: secondary
            .map(|path| read("cluster.secondary_secret_file", path))
            .transpose()?,
    }))
}

/// `banyan node new-secret`.
pub fn new_secret(current: &Path, new: &Path, report: Report) -> Result {
    let mut random = [0; 32];
    env::Entropy::fill(&SystemEntropy, &mut random);
    let text = read("the secret", current)?.successor(&random);
    create(new, &text).map_err(|error| Failure::cannot_write(new, &error))?;
    let fingerprint = read("the secret", new)?.fingerprint();
    let file = new.display().to_string();
    report.print(
        &format!(
            "{file}: secret {fingerprint}. Copy it to every node, as cluster.secondary_secret_file."
        ),
        &json!({"file": file, "secret": fingerprint}),
    );
    Ok(())
}

/// The fingerprints of a node's secrets.
pub(super) fn fingerprints(keys: &ClusterKeys) -> SecretReport {
    SecretReport {
        primary: keys.primary.fingerprint(),
        secondary: keys.secondary.as_ref().map(ClusterKey::fingerprint),
        call_key: keys.primary.call_key_fingerprint(),
    }
}

/// A warning if calls would not survive an exchange of the two secrets.
pub(super) fn secondary_warning(keys: &ClusterKeys) -> Option<Problem> {
    if keys.secondary.as_ref()?.call_key() == keys.primary.call_key() {
        return None;
    }
    let text = "cluster.secondary_secret_file has another call key than secret_file, so live calls and look-up keys \
        don't survive their exchange; to keep them, make the new secret with `banyan node new-secret`";
    Some(super::problem(false, text.to_owned()))
}

/// A warning for each node whose secret does not fit ours. With certificates of their own, such nodes still link.
pub(super) fn mismatches(
    own: &SecretReport,
    reports: &BTreeMap<NodeId, KeyReport>,
) -> Vec<Problem> {
    let mut warnings = Vec::new();
    for (node, report) in reports {
        let Some(other) = &report.secret else {
            continue;
        };
        let text = if other.primary != own.primary && own.secondary.as_ref() != Some(&other.primary)
        {
            format!(
                "node {node} uses the secret {}, which this node lacks; give all nodes the same secrets",
                other.primary
            )
        } else if other.call_key != own.call_key {
            format!(
                "node {node} has another call key, so calls don't survive a move; give all nodes the same secret_file"
            )
        } else {
            continue;
        };
        warnings.push(super::problem(true, text));
    }
    warnings
}

fn read(setting: &str, path: &Path) -> Result<ClusterKey> {
    let failed =
        |error: &dyn Display| Failure::General(format!("{setting} {}: {error}", path.display()));
    let bytes = fs::read(path).map_err(|error| failed(&error))?;
    let (mode, owner) = fs::metadata(path)
        .map(|meta| (meta.mode(), meta.uid()))
        .unwrap_or_default();
    // A node that is not root reads a file of root's, such as a Kubernetes Secret, through its group.
    if mode & if owner == 0 { 0o037 } else { 0o077 } != 0 {
        tracing::warn!(
            "{setting} {0} can be read by others (mode {1:o}): whoever has it can join; `chmod 600 {0}`",
            path.display(),
            mode & 0o777
        );
    }
    let key = ClusterKey::parse(&bytes).map_err(|error| failed(&error))?;
    if key.is_short() {
        tracing::warn!("{setting} is short: make one with `openssl rand -hex 32`");
    }
    Ok(key)
}

/// Never overwrites a file, which may be the only copy of a secret.
fn create(path: &Path, text: &str) -> io::Result<()> {
    let mut file = OpenOptions::new()
        .write(true)
        .create_new(true)
        .mode(0o600)
        .open(path)?;
    file.write_all(text.as_bytes())?;
    file.sync_all()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn keys(primary: &ClusterKey, secondary: Option<&ClusterKey>) -> ClusterKeys {
        ClusterKeys {
            primary: primary.clone(),
            secondary: secondary.cloned(),
        }
    }

    fn mismatch(own: &ClusterKeys, other: &ClusterKeys) -> String {
        let report = KeyReport {
            secret: Some(fingerprints(other)),
            ..KeyReport::default()
        };
        let warnings = mismatches(&fingerprints(own), &[(NodeId(2), report)].into());
        warnings
            .into_iter()
            .map(|warning| warning.message)
            .collect()
    }

    #[test]
    fn only_a_departure_from_the_procedure_gives_a_warning() {
        let old = ClusterKey::parse(b"old").unwrap();
        let plain = ClusterKey::parse(b"plain").unwrap();
        let new = ClusterKey::parse(old.successor(&[1; 32]).as_bytes()).unwrap();
        let rounds = [
            keys(&old, None),
            keys(&old, Some(&new)),
            keys(&new, Some(&old)),
            keys(&new, None),
        ];
        for pair in rounds.windows(2) {
            assert_eq!(
                mismatch(&pair[0], &pair[1]) + &mismatch(&pair[1], &pair[0]),
                ""
            );
            assert_eq!(secondary_warning(&pair[0]), None);
        }
        assert!(mismatch(&rounds[0], &rounds[2]).contains("which this node lacks"));
        assert!(mismatch(&rounds[3], &rounds[1]).contains("which this node lacks"));

        let before = keys(&old, Some(&plain));
        assert!(secondary_warning(&before).is_some());
        assert!(mismatch(&before, &keys(&plain, Some(&old))).contains("another call key"));
    }
}
