//! Work that blocks. A server runs it on other threads; a request in memory runs it in its own task.

use tokio::task::JoinError;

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

/// Runs a request whose blocking work uses no other thread.
pub(crate) async fn in_place<T>(request: impl Future<Output = T>) -> T {
    IN_PLACE.scope((), request).await
}
