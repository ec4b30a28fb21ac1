//! Waits for the cluster to commit a request's change, and names the ways in which that fails.

use std::pin::pin;
use std::time::Duration;

use node::NodeHandle;

use crate::problem::{Code, Problem};

/// Awaits the cluster's decision, with a timeout.
pub(crate) async fn await_commit<T>(commit: impl Future<Output = T>) -> Result<T, Problem> {
    tokio::time::timeout(COMMIT_TIMEOUT, commit)
        .await
        .map_err(|_| undecided())
}

/// Awaits the cluster's decision on a change that may be staged, or may wait for another staged change.
pub(crate) async fn await_large_commit<T>(
    node: &NodeHandle,
    commit: impl Future<Output = T>,
) -> Result<T, Problem> {
    let progress = || {
        node.cluster().read(|state| {
            state
                .stage_progress()
                .map(|progress| (progress, state.time()))
        })
    };
    let mut commit = pin!(commit);
    loop {
        let before = progress();
        if let Ok(outcome) = tokio::time::timeout(COMMIT_TIMEOUT, &mut commit).await {
            return Ok(outcome);
        }
        match (before, progress()) {
            (None, None) => return Err(undecided()),
            (before, after) if before == after && !node.cluster().may_send() => {
                return Err(Problem::unavailable(
                    "no majority of the voters can be reached in the middle of a large change; no part of it is applied \
                     alone: send it again when a majority is back. `banyan node status` shows which voters are missing",
                ));
            }
            // A staged change is making progress, so keep waiting.
            _ => {}
        }
    }
}

/// 503: the commit has timed out.
fn undecided() -> Problem {
    Problem::new(
        Code::Undecided,
        "no majority of the voters can be reached, so nothing is decided; the request may still take effect when a majority is back. \
         `banyan node status` shows which voters are missing",
    )
}

/// 503: this node may not propose changes any more.
pub(crate) fn fenced() -> Problem {
    Problem::unavailable(
        "another process runs as this node, or this node was removed from the cluster",
    )
}

/// 503: each of [`TRIES`] attempts has met a concurrent change.
pub(crate) fn busy() -> Problem {
    Problem::unavailable(
        "concurrent changes of resources keep interfering, and nothing was changed: try again",
    )
}

const COMMIT_TIMEOUT: Duration = Duration::from_secs(10);
/// The maximum number of attempts at a change that conflicts with concurrent changes.
pub(crate) const TRIES: usize = 50;
