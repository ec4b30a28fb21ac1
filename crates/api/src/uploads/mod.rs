//! The memory budget of request bodies.
//!
//! `body` receives each body within its sender's share. A handler that reads a file then waits for a [`FilePermit`], and its reader
//! reserves memory from that. The provider has one share, the tenants together another, and each tenant a part of theirs.

mod body;
mod permit;

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, PoisonError, Weak};

use tokio::sync::{OwnedSemaphorePermit, Semaphore};
use trunk::Name;

pub(crate) use body::receive;
pub(crate) use permit::FilePermit;

/// A resource file may be as large as this.
pub const BODY_MAX: usize = 32 << 20;
/// A backup may be as large as this: more than a cluster at all its limits writes.
pub const BACKUP_MAX: usize = 2 << 30;

/// The budget of one node.
pub(crate) struct Budget {
    provider: Arc<Share>,
    all_tenants: Arc<Share>,
    /// The tenants that have a request in progress.
    tenants: Mutex<BTreeMap<Name, Weak<Share>>>,
    free_memory: FreeMemory,
}

/// Returns the bytes that the process can still allocate, if that is known.
type FreeMemory = fn() -> Option<u64>;

/// What some clients may use at once.
struct Share {
    /// A permit for each byte of a body.
    bodies: Arc<Semaphore>,
    /// A permit for each byte that reading small files takes.
    small_files: Arc<Semaphore>,
    /// One permit, for reading a large file.
    large_file: Arc<Semaphore>,
}

/// A request's part of the budget. Its body counts until the last clone is dropped.
#[derive(Clone)]
pub(crate) struct Upload {
    own: Arc<Share>,
    /// For a tenant, the share of all tenants.
    common: Option<Arc<Share>>,
    free_memory: FreeMemory,
    body: Vec<Arc<OwnedSemaphorePermit>>,
}

impl Budget {
    pub(crate) fn new(free_memory: FreeMemory) -> Budget {
        Budget {
            provider: Share::new(COMMON_BODIES_BYTES, 2 * SMALL_FILE_BYTES),
            all_tenants: Share::new(COMMON_BODIES_BYTES, 2 * SMALL_FILE_BYTES),
            tenants: Mutex::default(),
            free_memory,
        }
    }

    fn begin(&self, tenant: Option<&Name>) -> Upload {
        Upload {
            own: tenant.map_or_else(|| self.provider.clone(), |tenant| self.share_of(tenant)),
            common: tenant.map(|_| self.all_tenants.clone()),
            free_memory: self.free_memory,
            body: Vec::new(),
        }
    }

    fn share_of(&self, tenant: &Name) -> Arc<Share> {
        let mut tenants = self.tenants.lock().unwrap_or_else(PoisonError::into_inner);
        if let Some(share) = tenants.get(tenant).and_then(Weak::upgrade) {
            return share;
        }
        tenants.retain(|_, share| share.strong_count() > 0);
        let share = Share::new(BODY_MAX, SMALL_FILE_BYTES);
        tenants.insert(tenant.clone(), Arc::downgrade(&share));
        share
    }
}

impl Share {
    fn new(bodies: usize, small_files: usize) -> Arc<Share> {
        let [bodies, small_files, large_file] =
            [bodies, small_files, 1].map(|permits| Arc::new(Semaphore::new(permits)));
        Arc::new(Share {
            bodies,
            small_files,
            large_file,
        })
    }
}

impl Upload {
    /// The bytes that the process can still allocate.
    pub(crate) fn free_memory(&self) -> usize {
        (self.free_memory)()
            .and_then(|free| free.try_into().ok())
            .unwrap_or(usize::MAX)
    }

    fn is_tenants(&self) -> bool {
        self.common.is_some()
    }
}

async fn acquire(semaphore: &Arc<Semaphore>, permits: usize) -> OwnedSemaphorePermit {
    semaphore
        .clone()
        .acquire_many_owned(permits as u32)
        .await
        .expect("the budget is never closed")
}

/// The bodies of the provider, and those of all tenants together.
const COMMON_BODIES_BYTES: usize = 3 * BODY_MAX;
/// A file that takes no more memory is read beside a large one.
const SMALL_FILE_BYTES: usize = 32 << 20;

#[cfg(test)]
mod tests;
