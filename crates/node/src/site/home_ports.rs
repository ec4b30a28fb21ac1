//! The media ports of a home, with the reserve for emergency calls and each customer's share for waiting callers.

use std::collections::BTreeMap;
use std::ops::RangeInclusive;
use std::sync::{Arc, Mutex};

use ::media::{PortPair, PortPool};
use machine::Instant;
use trunk::{Name, Resources};

use crate::lock;

/// The port pairs of one home.
pub(crate) struct HomePorts {
    pool: Mutex<PortPool>,
    /// The pairs that each customer's callers hold in flows, queues and voice bots.
    waiting: Mutex<BTreeMap<Customer, usize>>,
}

impl HomePorts {
    pub(crate) fn new(pool: PortPool) -> Arc<HomePorts> {
        Arc::new(HomePorts { pool: Mutex::new(pool), waiting: Mutex::default() })
    }

    /// Takes `count` pairs within each of `ranges`, in their order; none if there are too few. An emergency call may take
    /// the reserve, and any other port if its range is used up.
    pub(crate) fn take(
        &self,
        now: Instant,
        count: usize,
        ranges: &[RangeInclusive<u16>],
        is_emergency: bool,
    ) -> Option<Vec<PortPair>> {
        let mut pool = lock(&self.pool);
        let wanted = count * ranges.len();
        if !is_emergency && pool.unreserved() < wanted {
            return None;
        }
        let mut taken = Vec::with_capacity(wanted);
        for range in ranges.iter().flat_map(|range| std::iter::repeat_n(range, count)) {
            let mut pair = pool.allocate_within(now, range);
            if pair.is_none() && is_emergency {
                pair = pool.allocate(now);
            }
            let Some(pair) = pair else {
                for pair in taken {
                    pool.release(now, pair);
                }
                return None;
            };
            taken.push(pair);
        }
        Some(taken)
    }

    /// Takes those of the given pairs that are free.
    pub(crate) fn claim(&self, pairs: impl Iterator<Item = PortPair>) -> Vec<PortPair> {
        let mut pool = lock(&self.pool);
        pairs.filter(|pair| pool.claim(*pair)).collect()
    }

    /// Releases pairs into quarantine.
    pub(crate) fn release(&self, now: Instant, pairs: &[PortPair]) {
        if pairs.is_empty() {
            return;
        }
        let mut pool = lock(&self.pool);
        for pair in pairs {
            pool.release(now, *pair);
        }
    }

    /// The numbers of free and of all pairs.
    pub(crate) fn free(&self, now: Instant) -> (usize, usize) {
        let mut pool = lock(&self.pool);
        (pool.free(now), pool.size())
    }

    /// Whether calls are still to come from a shard.
    pub(crate) fn awaits_calls(&self) -> bool {
        lock(&self.pool).awaits_calls()
    }

    /// Frees the pairs that were reserved for calls from a shard, since no more will come.
    pub(crate) fn end_reservations(&self, now: Instant) {
        lock(&self.pool).end_reservations(now);
    }

    /// Whether one more caller may wait for a trunk.
    ///
    /// The share is relative to the free pairs. One customer's callers stop at three quarters of them, and the next
    /// customer's at three quarters of the rest, so a full queue shuts out neither calls nor other queues.
    pub(crate) fn has_waiting_room(&self, trunk: &Name, resources: &Resources) -> bool {
        let customer = Customer::of(trunk, resources);
        let held = lock(&self.waiting).get(&customer).copied().unwrap_or(0);
        if held <= HELD_PER_FREE_MAX * lock(&self.pool).unreserved() {
            return true;
        }
        resources.trunks.keys().all(|other| Customer::of(other, resources) == customer)
    }

    /// Counts the pairs of a caller that waits for a trunk, until the result is dropped.
    pub(crate) fn count_waiting(
        self: &Arc<Self>,
        trunk: &Name,
        resources: &Resources,
        pairs: usize,
    ) -> WaitingCaller {
        let customer = Customer::of(trunk, resources);
        *lock(&self.waiting).entry(customer.clone()).or_default() += pairs;
        WaitingCaller { ports: self.clone(), trunk: trunk.clone(), customer, pairs }
    }
}

/// The pairs of one caller in its customer's share.
pub(crate) struct WaitingCaller {
    ports: Arc<HomePorts>,
    trunk: Name,
    customer: Customer,
    pairs: usize,
}

impl WaitingCaller {
    /// Whether it counts this many pairs for this trunk.
    pub(crate) fn is(&self, trunk: &Name, pairs: usize) -> bool {
        self.trunk == *trunk && self.pairs == pairs
    }
}

impl Drop for WaitingCaller {
    fn drop(&mut self) {
        let mut waiting = lock(&self.ports.waiting);
        let left = waiting.remove(&self.customer).unwrap_or(0) - self.pairs;
        if left > 0 {
            waiting.insert(self.customer.clone(), left);
        }
    }
}

/// A tenant, or a trunk that has none.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord)]
enum Customer {
    Tenant(Name),
    Trunk(Name),
}

impl Customer {
    fn of(trunk: &Name, resources: &Resources) -> Customer {
        match resources.trunks.get(trunk).and_then(|trunk| trunk.tenant.clone()) {
            Some(tenant) => Customer::Tenant(tenant),
            None => Customer::Trunk(trunk.clone()),
        }
    }
}

/// The most pairs that a customer's waiting callers hold for each free pair.
const HELD_PER_FREE_MAX: usize = 3;
