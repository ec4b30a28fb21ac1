//! Limits the requests of `lookup:` targets that have no response yet. Each takes a thread while it lasts.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, Weak};

use call::LookupRequest;
use thiserror::Error;
use trunk::{Name, Share};

use crate::lock;
use crate::runtime::pool::{Permit, Pool};

/// The look-ups in progress at this node.
pub(crate) struct LookupPermits {
    all: Pool,
    /// A slow host must not take the threads of the others.
    by_host: Mutex<BTreeMap<String, Weak<Pool>>>,
}

/// Counts a look-up until it is dropped.
pub(crate) struct LookupPermit {
    _host: Arc<Pool>,
    _permits: [Permit; 2],
}

/// Why a look-up is not sent.
#[derive(Debug, Error)]
pub(crate) enum LookupLimit {
    /// Too many requests to this host are in progress.
    #[error("{PER_HOST_MAX} look-ups at this host have no answer yet")]
    Host,
    /// The tenant would exceed its share, at the host or at the node.
    #[error("the tenant {0} has its share of the look-ups without an answer")]
    Tenant(Name),
}

impl Default for LookupPermits {
    fn default() -> LookupPermits {
        LookupPermits {
            all: Pool::new(Share::THREE_QUARTERS),
            by_host: Mutex::default(),
        }
    }
}

impl LookupPermits {
    /// Takes a permit for a look-up.
    pub(crate) fn take(
        &self,
        lookup: &LookupRequest,
        has_shares: bool,
    ) -> Result<LookupPermit, LookupLimit> {
        let mut by_host = lock(&self.by_host);
        by_host.retain(|_, pool| pool.strong_count() > 0);
        let name = lookup
            .url
            .host()
            .map(|host| host.to_string())
            .unwrap_or_default();
        let known = by_host.entry(name).or_default();
        let host = known
            .upgrade()
            .unwrap_or_else(|| Arc::new(Pool::new(Share::THREE_QUARTERS)));
        *known = Arc::downgrade(&host);

        let free_at_host = host.free(PER_HOST_MAX);
        if free_at_host == 0 {
            return Err(LookupLimit::Host);
        }
        if has_shares
            && let Some(tenant) = &lookup.tenant
            && !(host.allows(tenant, 1, free_at_host)
                && self.all.allows(tenant, 1, self.all.free(THREADS)))
        {
            return Err(LookupLimit::Tenant(tenant.clone()));
        }
        let permits = [&*host, &self.all].map(|pool| pool.hold(lookup.tenant.clone(), 1));
        Ok(LookupPermit {
            _host: host,
            _permits: permits,
        })
    }
}

const PER_HOST_MAX: usize = 64;
/// Tokio's 512 blocking threads, without the 64 that fetch certificates and callers' names.
const THREADS: usize = 448;

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use trunk::ServiceUrl;

    use super::*;

    /// Takes permits for a tenant's look-ups at a host until one is refused.
    fn fill(
        permits: &LookupPermits,
        tenant: &str,
        host: &str,
        has_shares: bool,
    ) -> Vec<LookupPermit> {
        let lookup = LookupRequest {
            attempt: 0,
            tenant: Name::new(tenant).ok(),
            url: ServiceUrl::of_lookup(&format!("https://{host}/route")).expect("a URL"),
            body: Vec::new(),
            signature: String::new(),
            timeout: Duration::ZERO,
        };
        std::iter::from_fn(|| permits.take(&lookup, has_shares).ok()).collect()
    }

    #[test]
    fn a_tenant_leaves_look_ups_to_others_at_its_host_and_at_the_node() {
        let permits = LookupPermits::default();
        assert_eq!(fill(&permits, "shop", "crm.example", false).len(), 64);
        let shop: Vec<_> = (0..9)
            .map(|n| fill(&permits, "shop", &format!("crm{n}.example"), true))
            .collect();
        assert_eq!(
            shop.iter().map(Vec::len).collect::<Vec<_>>(),
            [48, 48, 48, 48, 48, 48, 48, 0, 0]
        );
        assert_eq!(fill(&permits, "cafe", "crm0.example", true).len(), 12);
        assert_eq!(fill(&permits, "cafe", "other.example", true).len(), 48);
    }
}
