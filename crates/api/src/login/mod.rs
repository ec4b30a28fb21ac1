//! Sign-in to the console: users with passwords, and their sessions.

pub(crate) mod cookie;
mod passwords;
pub(crate) mod routes;
pub(crate) mod sessions;
mod throttle;
pub(crate) mod users;

use cluster::{Cluster, UserOrder};

use crate::access::accounts;
use crate::commit::{await_commit, fenced};
use crate::problem::Problem;

/// Commits a user's change of its own sessions or password.
async fn commit(cluster: &Cluster, order: UserOrder) -> Result<(), Problem> {
    require_users(cluster).await?;
    await_commit(cluster.order_users(order))
        .await?
        .ok_or_else(fenced)?
        .map_err(accounts::refusal)
}

async fn require_users(cluster: &Cluster) -> Result<(), Problem> {
    cluster.version_agreed().await;
    if !cluster.read(|state| state.version().has_users()) {
        return Err(Problem::upgrade_needed(
            "a node runs an older program, which has no users: upgrade all nodes first",
        ));
    }
    Ok(())
}

/// A name as it is stored.
fn normalize_name(name: &str) -> String {
    name.trim().to_lowercase()
}

fn hex(bytes: &[u8]) -> String {
    bytes.iter().map(|byte| format!("{byte:02x}")).collect()
}
