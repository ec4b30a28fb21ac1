//! Sign-in to the console: users with passwords, and their sessions.

pub(crate) mod cookie;
mod passwords;
pub(crate) mod routes;
pub(crate) mod sessions;
mod throttle;
pub(crate) mod users;

use cluster::{Cluster, Refused, UserOrder};

use crate::commit::{await_commit, fenced};
use crate::problem::Problem;

/// Commits a change of users or sessions.
async fn commit(cluster: &Cluster, order: UserOrder) -> Result<(), Problem> {
    cluster.version_agreed().await;
    if !cluster.read(|state| state.version().has_users()) {
        return Err(Problem::upgrade_needed(
            "a node runs an older program, which has no users: upgrade all nodes first",
        ));
    }
    await_commit(cluster.order_users(order))
        .await?
        .ok_or_else(fenced)?
        .map_err(|why| match why {
            Refused::UnknownUser(_) | Refused::UnknownTenant(_) => {
                Problem::not_found(why.to_string())
            }
            _ => Problem::conflict(why.to_string()),
        })
}

/// A name as it is stored.
fn normalize_name(name: &str) -> String {
    name.trim().to_lowercase()
}

fn hex(bytes: &[u8]) -> String {
    bytes.iter().map(|byte| format!("{byte:02x}")).collect()
}
