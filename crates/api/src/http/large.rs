//! Large requests: they are worked on off the thread that serves the others, for as long as it makes progress.

use std::pin::pin;

use node::NodeHandle;

use crate::problem::Problem;
use crate::resources::DECIDED_MAX;

/// Does work that may take seconds.
pub(crate) async fn off_thread<T: Send + 'static>(
    work: impl FnOnce() -> T + Send + 'static,
) -> Result<T, Problem> {
    crate::http::blocking::run(work)
        .await
        .map_err(|error| Problem::internal(error.to_string()))
}

/// Awaits the cluster's decision on a change that may be staged, or may wait for another staged change.
pub(crate) async fn decided<T>(
    node: &NodeHandle,
    order: impl Future<Output = T>,
) -> Result<T, Problem> {
    let progress = || {
        node.cluster().read(|state| {
            state
                .stage_progress()
                .map(|progress| (progress, state.time()))
        })
    };
    let mut order = pin!(order);
    loop {
        let before = progress();
        if let Ok(outcome) = tokio::time::timeout(DECIDED_MAX, &mut order).await {
            return Ok(outcome);
        }
        match (before, progress()) {
            (None, None) => return Err(crate::resources::undecided()),
            (before, after) if before == after && !node.cluster().may_send() => {
                return Err(Problem::unavailable(
                    "no majority of the voters can be reached in the middle of a large change; no part of it is applied \
                     alone: send it again when a majority is back",
                ));
            }
            _ => {}
        }
    }
}
