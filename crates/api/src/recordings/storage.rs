//! Waits for the storage of recordings, which may block for ever.

use std::io;
use std::pin::pin;
use std::sync::Arc;
use std::time::Duration;

use attachments::{Playback, Recordings};
use node::NodeHandle;

use crate::http::blocking;
use crate::problem::Problem;

/// The storage of this node.
#[derive(Clone)]
pub(super) struct Storage(Arc<Recordings>);

impl Storage {
    pub(super) fn of(node: &NodeHandle) -> Result<Storage, Problem> {
        let recordings = node.config().recordings.clone();
        recordings
            .map(Storage)
            .ok_or_else(|| Problem::not_found(super::NO_STORAGE))
    }

    /// Whether its last probe has failed.
    pub(super) fn is_failing(&self) -> bool {
        self.0.status().store_failure.is_some()
    }

    /// Runs work for as long as the storage responds. Any failure is a 503.
    pub(super) async fn run<T: Send + 'static>(
        &self,
        work: impl FnOnce(&Playback) -> io::Result<T> + Send + 'static,
    ) -> Result<T, Problem> {
        self.run_with_timeout(SILENCE_MAX, work)
            .await
            .map_err(unavailable)
    }

    /// Runs work until the storage has responded to no request for `timeout`.
    pub(super) async fn run_with_timeout<T: Send + 'static>(
        &self,
        timeout: Duration,
        work: impl FnOnce(&Playback) -> io::Result<T> + Send + 'static,
    ) -> io::Result<T> {
        let recordings = self.0.clone();
        // `Playback` limits the number of threads that wait.
        let mut task = pin!(blocking::run_on_new_thread(move || work(
            recordings.playback()
        )));
        for _ in 0..WAITS_MAX {
            let responses = self.0.playback().responses();
            if let Ok(result) = tokio::time::timeout(timeout, &mut task).await {
                return result?;
            }
            if self.0.playback().responses() == responses {
                break;
            }
        }
        Err(io::ErrorKind::TimedOut.into())
    }
}

pub(super) fn unavailable(error: io::Error) -> Problem {
    tracing::warn!(%error, "a request to the storage of recordings has failed; see [recording] in the node file");
    Problem::unavailable(format!(
        "the storage of recordings can't be used ({}); see the node's log",
        error.kind()
    ))
}

const SILENCE_MAX: Duration = Duration::from_secs(4);
/// Four minutes, in which the checksum of a long file is calculated.
const WAITS_MAX: u32 = 60;
