//! Limits the requests of `lookup:` targets that have no response yet. Each takes a thread while it lasts.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, Weak};

use call::Question;
use trunk::Share;

use crate::lock;
use crate::runtime::pool::{Place, Pool};

/// The look-ups in progress at this node.
pub(crate) struct LookupPlaces {
    all: Pool,
    /// A slow host must not take the threads of the others.
    by_host: Mutex<BTreeMap<String, Weak<Pool>>>,
}

/// Counts a look-up until it is dropped.
pub(crate) struct LookupPlace {
    _host: Arc<Pool>,
    _places: [Place; 2],
}

impl Default for LookupPlaces {
    fn default() -> LookupPlaces {
        LookupPlaces {
            all: Pool::new(Share::THREE_QUARTERS),
            by_host: Mutex::default(),
        }
    }
}

impl LookupPlaces {
    /// Takes a place for a look-up, or gives the reason for the log.
    pub(crate) fn take(
        &self,
        question: &Question,
        has_shares: bool,
    ) -> Result<LookupPlace, String> {
        let mut by_host = lock(&self.by_host);
        by_host.retain(|_, pool| pool.strong_count() > 0);
        let name = question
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
            return Err(format!(
                "{PER_HOST_MAX} look-ups at this host have no answer yet"
            ));
        }
        if has_shares
            && let Some(tenant) = &question.tenant
            && !(host.allows(tenant, 1, free_at_host)
                && self.all.allows(tenant, 1, self.all.free(THREADS)))
        {
            return Err(format!(
                "the tenant {tenant} has its share of the look-ups without an answer"
            ));
        }
        let places = [&*host, &self.all].map(|pool| pool.hold(question.tenant.clone(), 1));
        Ok(LookupPlace {
            _host: host,
            _places: places,
        })
    }
}

const PER_HOST_MAX: usize = 64;
/// Tokio's 512 blocking threads, without the 64 that fetch certificates and callers' names.
const THREADS: usize = 448;

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use trunk::{Name, ServiceUrl};

    use super::*;

    /// Takes places for a tenant's look-ups at a host until one is refused.
    fn fill(places: &LookupPlaces, tenant: &str, host: &str, has_shares: bool) -> Vec<LookupPlace> {
        let question = Question {
            attempt: 0,
            tenant: Name::new(tenant).ok(),
            url: ServiceUrl::of_lookup(&format!("https://{host}/route")).expect("a URL"),
            body: Vec::new(),
            signature: String::new(),
            timeout: Duration::ZERO,
        };
        std::iter::from_fn(|| places.take(&question, has_shares).ok()).collect()
    }

    #[test]
    fn a_tenant_leaves_look_ups_to_others_at_its_host_and_at_the_node() {
        let places = LookupPlaces::default();
        assert_eq!(fill(&places, "shop", "crm.example", false).len(), 64);
        let shop: Vec<_> = (0..9)
            .map(|n| fill(&places, "shop", &format!("crm{n}.example"), true))
            .collect();
        assert_eq!(
            shop.iter().map(Vec::len).collect::<Vec<_>>(),
            [48, 48, 48, 48, 48, 48, 48, 0, 0]
        );
        assert_eq!(fill(&places, "cafe", "crm0.example", true).len(), 12);
        assert_eq!(fill(&places, "cafe", "other.example", true).len(), 48);
    }
}
