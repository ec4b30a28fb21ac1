//! The permit to parse a file and store its contents, with the memory that this may take.

use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

use tokio::sync::OwnedSemaphorePermit;

use super::{SMALL_FILE_BYTES, Upload, acquire};
use crate::http::blocking;
use crate::problem::Problem;

/// The permit to process one file. It is released when the last reference is dropped.
pub(crate) struct FilePermit {
    reserved: AtomicUsize,
    bytes_max: usize,
    /// Whether the node's free memory has lowered `bytes_max`.
    is_memory_short: bool,
    is_small: bool,
    upload: Upload,
    _permits: Vec<OwnedSemaphorePermit>,
}

impl Upload {
    /// Waits for a permit for a file that takes this much memory.
    pub(crate) async fn permit(&self, bytes: usize) -> Result<Arc<FilePermit>, Problem> {
        let permit = self.permit_up_to(bytes).await;
        permit.reserve(bytes).map_err(Problem::too_large)?;
        Ok(permit)
    }

    /// Waits for a permit for a file that may take up to this much memory. Its reader reserves what it needs.
    pub(crate) async fn permit_up_to(&self, bytes: usize) -> Arc<FilePermit> {
        let is_small = bytes <= SMALL_FILE_BYTES;
        let mut permits = Vec::new();
        // A tenant's own share comes first, so that it has one large file in the queue of all tenants.
        for share in std::iter::once(&self.own).chain(&self.common) {
            let (semaphore, count) = if is_small {
                (&share.small_files, bytes)
            } else {
                (&share.large_file, 1)
            };
            permits.push(acquire(semaphore, count).await);
        }
        // Both large permits together leave memory for calls.
        let (limit, available) = match (is_small, self.is_tenants()) {
            (true, _) => (SMALL_FILE_BYTES, usize::MAX),
            (false, true) => (TENANT_BYTES_MAX, self.free_memory() / 4),
            (false, false) => (PROVIDER_BYTES_MAX, self.free_memory() / 3 * 2),
        };
        Arc::new(FilePermit {
            reserved: AtomicUsize::new(0),
            bytes_max: limit.min(available),
            is_memory_short: available < limit,
            is_small,
            upload: self.clone(),
            _permits: permits,
        })
    }
}

impl FilePermit {
    /// Takes bytes from the permit's memory. After one refusal, all further ones are refused.
    pub(crate) fn reserve(&self, bytes: usize) -> Result<(), String> {
        let before = self
            .reserved
            .fetch_add(bytes.min(self.bytes_max + 1), Ordering::Relaxed);
        if before.saturating_add(bytes) <= self.bytes_max {
            return Ok(());
        }
        let mib = self.bytes_max >> 20;
        let cause = match (self.is_memory_short, self.upload.is_tenants()) {
            (true, _) => {
                "all that this node can spare now: send it later, in parts, or to a node with more memory"
            }
            (false, true) => "the budget of a tenant's file: send it in parts",
            (false, false) => "the budget of one file: send it in parts",
        };
        if before <= self.bytes_max {
            tracing::warn!(
                mib,
                is_node_short = self.is_memory_short,
                "a file is refused: it needs more memory than its budget"
            );
        }
        Err(format!(
            "the file needs more than {mib} MiB of memory, which is {cause}"
        ))
    }

    /// Takes more bytes than the size of the body suggested. A small permit is exchanged for one that has them.
    pub(crate) async fn extend(self: Arc<Self>, bytes: usize) -> Result<Arc<FilePermit>, Problem> {
        if self.is_small && bytes > 0 {
            let upload = self.upload.clone();
            let reserved = self.reserved.load(Ordering::Relaxed);
            drop(self);
            return upload.permit(reserved + bytes).await;
        }
        self.reserve(bytes).map_err(Problem::too_large)?;
        Ok(self)
    }

    /// Does work off the HTTP thread. That work goes on if the client leaves, and keeps the permit until it ends.
    pub(crate) async fn run<T: Send + 'static>(
        self: &Arc<Self>,
        work: impl FnOnce(&FilePermit) -> T + Send + 'static,
    ) -> Result<T, Problem> {
        let permit = self.clone();
        blocking::off_thread(move || work(&permit)).await
    }
}

const PROVIDER_BYTES_MAX: usize = 3 << 30;
const TENANT_BYTES_MAX: usize = 256 << 20;
