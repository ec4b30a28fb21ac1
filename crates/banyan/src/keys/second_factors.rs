//! The secrets of users' second factors, which the replicated state holds encrypted.

use cluster::state::SecondFactors;
use cluster::{Reencrypted, SecondFactor, UserOrder};
use node::{KeyReport, NodeHandle, Problem};

/// Checks that this node can decrypt them, and moves them from its secondary secret to its primary one.
#[derive(Default)]
pub(super) struct SecondFactorCheck {
    /// Of the secrets that were checked.
    digest: u64,
    /// The users whose secrets can't be decrypted.
    unreadable: Vec<String>,
    reencrypted: Vec<Reencrypted>,
}

impl SecondFactorCheck {
    /// Adds the present state to a report. Returns a problem if a secret can't be decrypted.
    pub(super) async fn report(
        &mut self,
        node: &NodeHandle,
        report: &mut KeyReport,
    ) -> Option<Problem> {
        let factors = node
            .cluster()
            .read(|state| state.users().second_factors().clone());
        if factors.secrets_digest() != self.digest {
            // With thousands of users this would delay the main thread.
            let node = node.clone();
            let work = move || SecondFactorCheck::of(&node, &factors);
            if let Ok(check) = tokio::task::spawn_blocking(work).await {
                *self = check;
            }
        }
        report.under_secondary += self.reencrypted.len();
        report.unreadable += self.unreadable.len();
        let first = self.unreadable.first()?;
        let text = format!(
            "the second factor of the user {first} can't be decrypted ({} in all); restore the earlier secret, or run \
             `banyan user set NAME --reset-second-factor`",
            self.unreadable.len()
        );
        Some(super::problem(true, text))
    }

    /// Stores some of what the last report counted under the primary secret.
    pub(super) async fn reencrypt(&self, node: &NodeHandle) {
        if let Some(batch) = self.reencrypted.chunks(BATCH_MAX).next() {
            let order = UserOrder::Reencrypt(batch.to_vec());
            node.cluster().order_users(order).await;
        }
    }

    fn of(node: &NodeHandle, factors: &SecondFactors) -> SecondFactorCheck {
        let mut check = SecondFactorCheck {
            digest: factors.secrets_digest(),
            ..SecondFactorCheck::default()
        };
        for (user, factor) in factors.iter() {
            let Some(clear) = node.unseal(SecondFactor::SEAL_OWNER, &user, &factor.secret) else {
                check.unreadable.push(user);
                continue;
            };
            let new = node.seal(SecondFactor::SEAL_OWNER, &user, &clear);
            if new != factor.secret {
                let old = factor.secret.clone();
                check.reencrypted.push(Reencrypted { user, old, new });
            }
        }
        check
    }
}

/// The most secrets that one commit encrypts again.
const BATCH_MAX: usize = 1_000;
