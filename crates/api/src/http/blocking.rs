//! Work that blocks. A server runs it on other threads; a request in memory runs it in its own task.

use std::io;

use tokio::sync::oneshot;
use tokio::task::JoinError;

use crate::problem::Problem;

tokio::task_local! {
    static IN_PLACE: ();
}

/// Runs work that may block. Fails if it panics on another thread.
pub(crate) async fn run<T: Send + 'static>(
    work: impl FnOnce() -> T + Send + 'static,
) -> Result<T, JoinError> {
    if IN_PLACE.try_get().is_ok() {
        return Ok(work());
    }
    tokio::task::spawn_blocking(work).await
}

/// Like [`run`], for a handler: a panic becomes a 500.
pub(crate) async fn off_thread<T: Send + 'static>(
    work: impl FnOnce() -> T + Send + 'static,
) -> Result<T, Problem> {
    run(work)
        .await
        .map_err(|error| Problem::internal(error.to_string()))
}

/// Runs work that may block for ever, and so must not take one of the few threads of [`run`]. The caller limits their number.
pub(crate) async fn run_on_new_thread<T: Send + 'static>(
    work: impl FnOnce() -> T + Send + 'static,
) -> io::Result<T> {
    if IN_PLACE.try_get().is_ok() {
        return Ok(work());
    }
    let (sender, receiver) = oneshot::channel();
    std::thread::Builder::new()
        .name("banyan-storage".to_owned())
        .spawn(move || {
            // The request may have timed out.
            let _ = sender.send(work());
        })?;
    receiver.await.map_err(io::Error::other)
}

/// Runs a request whose blocking work uses no other thread.
pub(crate) async fn in_place<T>(request: impl Future<Output = T>) -> T {
    IN_PLACE.scope((), request).await
}
