//! Holds each tenant to its share of the requests that a node serves at once.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, PoisonError, Weak};

use axum::body::Body;
use axum::extract::{Request, State};
use axum::middleware::Next;
use axum::response::Response;
use http_body_util::BodyExt as _;
use node::{NodeHandle, Permit, Pool};
use tokio::sync::Semaphore;
use trunk::{Name, Share};

use super::BLOCKING_MAX;
use super::connections::CONNECTIONS_MAX;
use crate::access::Client;
use crate::monitoring::events::STREAMS_MAX;
use crate::problem::Problem;
use crate::route::RoutePool;

/// The requests in progress at one node. Each pool enforces its own capacity; this only keeps a part of it for others.
pub(crate) struct Shares {
    requests: SharedPool,
    event_streams: SharedPool,
    recordings: SharedPool,
    /// The read permits of the tenants that have a read in progress.
    reads: Mutex<BTreeMap<Name, Weak<Semaphore>>>,
}

struct SharedPool {
    pool: Pool,
    capacity: usize,
    /// What it counts, in the plural, for messages.
    what: &'static str,
}

/// Counts a request until its response is sent, or refuses it.
pub(crate) async fn admit(
    State((shares, node, pool)): State<(Arc<Shares>, NodeHandle, Option<RoutePool>)>,
    request: Request,
    next: Next,
) -> Result<Response, Problem> {
    let tenant = request
        .extensions()
        .get::<Client>()
        .and_then(|client| client.tenant.clone());
    let has_shares =
        tenant.is_some() && node.cluster().read(|state| state.resources().has_shares());
    let own_pool = pool.map(|pool| shares.pool(pool));
    let mut places = Vec::new();
    for shared in own_pool.into_iter().chain([&shares.requests]) {
        places.push(shared.take(tenant.as_ref(), has_shares)?);
    }
    let response = match &tenant {
        Some(tenant) if has_shares && own_pool.is_none() && request.method().is_safe() => {
            shares.with_read_permit(tenant, next.run(request)).await
        }
        _ => next.run(request).await,
    };
    // The body owns the places, so they are held until the response has been sent.
    let keep_places = move |error: axum::Error| {
        let _ = &places;
        error
    };
    Ok(response.map(|body| Body::new(body.map_err(keep_places))))
}

impl Shares {
    const fn pool(&self, pool: RoutePool) -> &SharedPool {
        match pool {
            RoutePool::EventStreams => &self.event_streams,
            RoutePool::Recordings => &self.recordings,
        }
    }

    /// Runs a read once few of the tenant's others run. Searches of records, usage and traces wait in queues that all clients
    /// share, and so no client waits there behind more than a few of one tenant.
    async fn with_read_permit<T>(&self, tenant: &Name, read: impl Future<Output = T>) -> T {
        let read_permits = self.read_permits_of(tenant);
        let _permit = read_permits.acquire().await;
        read.await
    }

    fn read_permits_of(&self, tenant: &Name) -> Arc<Semaphore> {
        let mut reads = self.reads.lock().unwrap_or_else(PoisonError::into_inner);
        if let Some(read_permits) = reads.get(tenant).and_then(Weak::upgrade) {
            return read_permits;
        }
        reads.retain(|_, read_permits| read_permits.strong_count() > 0);
        let read_permits = Arc::new(Semaphore::new(READS_MAX));
        reads.insert(tenant.clone(), Arc::downgrade(&read_permits));
        read_permits
    }
}

impl Default for Shares {
    fn default() -> Shares {
        let shared = |capacity, what| SharedPool {
            pool: Pool::new(Share::THREE_QUARTERS),
            capacity,
            what,
        };
        Shares {
            requests: shared(CONNECTIONS_MAX, "requests"),
            event_streams: shared(STREAMS_MAX, "event streams"),
            recordings: shared(
                attachments::Playback::READERS_MAX,
                "requests for recordings",
            ),
            reads: Mutex::default(),
        }
    }
}

impl SharedPool {
    fn take(&self, tenant: Option<&Name>, has_shares: bool) -> Result<Permit, Problem> {
        if has_shares
            && let Some(tenant) = tenant
            && !self.pool.allows(tenant, 1, self.pool.free(self.capacity))
        {
            let held = self.pool.held(tenant);
            let what = self.what;
            tracing::warn!(%tenant, held, "a request is refused: the tenant has its share of the {what}");
            let detail = format!(
                "the tenant {tenant} has {held} {what} open at this node, which is its share: end some, or ask another node"
            );
            return Err(Problem::unavailable(detail).retry_after(RETRY_AFTER_S));
        }
        Ok(self.pool.hold(tenant.cloned(), 1))
    }
}

/// One tenant's reads leave a blocking thread to the others.
const READS_MAX: usize = BLOCKING_MAX - 1;
const RETRY_AFTER_S: u32 = 5;

#[cfg(test)]
mod tests {
    use futures::FutureExt as _;

    use super::*;

    fn tenants() -> [Name; 2] {
        ["shop", "cafe"].map(|name| Name::new(name).expect("a name"))
    }

    #[test]
    fn a_fourth_read_waits_for_its_own_tenant_only() {
        let shares = Shares::default();
        let [shop, cafe] = tenants();
        let mut slow: Vec<_> = (0..3)
            .map(|_| Box::pin(shares.with_read_permit(&shop, std::future::pending::<()>())))
            .collect();
        assert!(slow.iter_mut().all(|read| read.now_or_never().is_none()));
        let runs = |tenant| {
            shares
                .with_read_permit(tenant, async {})
                .now_or_never()
                .is_some()
        };
        assert_eq!([runs(&shop), runs(&cafe)], [false, true]);
        slow.pop();
        assert!(runs(&shop));
    }

    #[test]
    fn a_tenant_leaves_a_quarter_of_the_readers_of_recordings() {
        let shares = Shares::default();
        let [shop, cafe] = tenants();
        let readers = shares.pool(RoutePool::Recordings);
        let held: Vec<_> = std::iter::from_fn(|| readers.take(Some(&shop), true).ok()).collect();
        assert_eq!(held.len(), 48);
        assert!(readers.take(Some(&cafe), true).is_ok());
    }
}
