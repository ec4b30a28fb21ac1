//! Each tenant's last events among those that newer ones have displaced. A tenant's client can resume from them.

use std::collections::{BTreeMap, BTreeSet, VecDeque};

use trunk::TenantId;

/// The displaced events of all tenants.
#[derive(Default)]
pub(super) struct Displaced {
    /// Events up to this number are unknown.
    begin: u64,
    tenants: BTreeMap<TenantId, TenantEvents>,
    /// The numbers of all that are kept, with their tenants.
    order: BTreeSet<(u64, TenantId)>,
}

#[derive(Default)]
struct TenantEvents {
    /// The number of its last event that is gone.
    dropped: u64,
    events: VecDeque<DisplacedEvent>,
}

/// An event as one tenant sees it.
pub(super) struct DisplacedEvent {
    pub(super) seq: u64,
    pub(super) kind: &'static str,
    pub(super) data: String,
}

impl Displaced {
    /// An empty store for the events that follow this number.
    pub(super) fn after(begin: u64) -> Displaced {
        Displaced {
            begin,
            ..Displaced::default()
        }
    }

    /// Keeps a tenant's next event.
    pub(super) fn push(&mut self, tenant: TenantId, event: DisplacedEvent) {
        self.order.insert((event.seq, tenant.clone()));
        let own = self.tenants.entry(tenant.clone()).or_default();
        own.events.push_back(event);
        if own.events.len() > TENANT_EVENTS_MAX {
            self.drop_oldest(tenant);
        } else if self.order.len() > KEPT_MAX {
            let (_, oldest) = self.order.first().expect("it is not empty");
            self.drop_oldest(oldest.clone());
        }
    }

    /// A tenant's events after a number; `None` if some of them are gone.
    pub(super) fn since(
        &self,
        tenant: &TenantId,
        seq: u64,
    ) -> Option<impl Iterator<Item = &DisplacedEvent>> {
        let own = self.tenants.get(tenant);
        if seq < own.map_or(0, |own| own.dropped).max(self.begin) {
            return None;
        }
        Some(
            own.into_iter()
                .flat_map(|own| &own.events)
                .filter(move |event| event.seq > seq),
        )
    }

    fn drop_oldest(&mut self, tenant: TenantId) {
        let own = self
            .tenants
            .get_mut(&tenant)
            .expect("the tenant has an event");
        own.dropped = own.events.pop_front().expect("the tenant has an event").seq;
        self.order.remove(&(own.dropped, tenant));
    }
}

const KEPT_MAX: usize = 10_000;
const TENANT_EVENTS_MAX: usize = 200;
