//! The media ports of a home, with the reserve for emergency calls and the shares of tenants and of waiting callers.

mod port_watch;

use std::collections::BTreeMap;
use std::ops::RangeInclusive;
use std::sync::{Arc, Mutex};

use ::media::{PortPair, PortPool};
use call::{CallId, Ports};
use env::PortUse;
use machine::Instant;
use smallvec::SmallVec;
use trunk::settings::PortRange;
use trunk::{Name, Resources, Share};

use self::port_watch::FIRST_WATCH;
pub(crate) use self::port_watch::PortWatch;
use crate::lock;
use crate::runtime::pool::{Permit, Pool};

/// The port pairs of a call: two for each stream.
pub(crate) type Pairs = SmallVec<[PortPair; 4]>;

/// The port pairs of one home.
pub(crate) struct HomePorts {
    pool: Mutex<PortPool>,
    /// It is changed under the lock of `pool`, so that no pair is watched once a call has it.
    watch: Mutex<PortWatch>,
    /// The time from which the next free ports have been watched for long enough.
    ready_at: Mutex<Instant>,
    /// The pairs that were taken for recorded calls whose actors have not run yet.
    reserved: Mutex<BTreeMap<CallId, Pairs>>,
    /// The pairs that each tenant's calls hold.
    tenants: Pool,
    /// The pairs that each customer's callers hold in flows, queues and voice bots.
    waiting: Pool<Customer>,
}

impl HomePorts {
    pub(crate) fn new(pool: PortPool, watch: PortWatch) -> Arc<HomePorts> {
        Arc::new(HomePorts {
            pool: Mutex::new(pool),
            watch: Mutex::new(watch),
            ready_at: Mutex::new(Instant::ZERO),
            reserved: Mutex::default(),
            tenants: Pool::new(Share::NINE_TENTHS),
            waiting: Pool::new(Share::THREE_QUARTERS),
        })
    }

    /// Takes `count` pairs within each of `ranges`, in their order; none if there are too few. An emergency call may take
    /// the reserve, and any other port if its range is used up.
    pub(crate) fn take(
        &self,
        now: Instant,
        count: usize,
        ranges: &[RangeInclusive<u16>],
        is_emergency: bool,
    ) -> Option<Pairs> {
        let mut pool = lock(&self.pool);
        let wanted = count * ranges.len();
        if !is_emergency && pool.unreserved() < wanted {
            return None;
        }
        let mut watch = lock(&self.watch);
        let mut taken = Pairs::with_capacity(wanted);
        for range in ranges
            .iter()
            .flat_map(|range| std::iter::repeat_n(range, count))
        {
            let mut pair = pool.allocate(now, range, |pair| watch.is_receiving(now, pair));
            if pair.is_none() && is_emergency {
                pair = pool.allocate(now, &(0..=u16::MAX), |pair| watch.is_receiving(now, pair));
            }
            let Some(pair) = pair else {
                for pair in taken {
                    pool.release(now, pair);
                }
                watch.outdate();
                return None;
            };
            taken.push(pair);
        }
        watch.assign(&taken, PortUse::New);
        Some(taken)
    }

    /// Begins to watch the free ports, now that the home's packets arrive here.
    pub(crate) fn start_watch(&self, now: Instant, resources: &Resources) {
        let trunks = resources.trunks.values().map(|trunk| &trunk.settings);
        let gateways = resources.gateways.values().map(|gateway| &gateway.settings);
        for range in trunks
            .chain(gateways)
            .filter_map(|settings| settings.media.ports)
        {
            self.watch_range(range);
        }
        self.refresh_watch(now);
        *lock(&self.ready_at) = now + FIRST_WATCH;
    }

    /// Watches the next free ports within the range of a trunk or gateway too.
    pub(crate) fn watch_range(&self, range: PortRange) {
        lock(&self.watch).add_range(range);
    }

    /// Moves the watch to the ports that are next now.
    pub(crate) fn refresh_watch(&self, now: Instant) {
        let mut pool = lock(&self.pool);
        lock(&self.watch).refresh(now, &mut pool);
    }

    /// Closes the watched ports, because the home leaves this node.
    pub(crate) fn stop_watch(&self) {
        lock(&self.watch).stop();
    }

    /// The time before which no new call should take a port.
    pub(crate) fn ready_at(&self) -> Instant {
        *lock(&self.ready_at)
    }

    /// Reserves the ports in a call's record for it, unless another call has one of them.
    pub(crate) fn reserve(&self, now: Instant, call: CallId, ports: &Ports) {
        let mut reserved = lock(&self.reserved);
        if reserved.contains_key(&call) {
            return;
        }
        let mut pool = lock(&self.pool);
        let claimed: Pairs = ports.pairs().filter(|pair| pool.claim(*pair)).collect();
        // All or none: a call that lacks one pair draws new ports for every stream.
        if claimed.len() < ports.ingress.len() + ports.egress.len() {
            for pair in claimed {
                pool.release(now, pair);
            }
            return;
        }
        lock(&self.watch).assign(&claimed, PortUse::Continued);
        reserved.insert(call, claimed);
    }

    /// Takes the pairs that are reserved for a call, which must release them.
    pub(crate) fn take_reserved(&self, call: CallId) -> Option<Pairs> {
        lock(&self.reserved).remove(&call)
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
        lock(&self.watch).note_release();
    }

    /// The numbers of free and of all pairs.
    pub(crate) fn free(&self, now: Instant) -> (usize, usize) {
        let mut pool = lock(&self.pool);
        (pool.free(now), pool.size())
    }

    /// The further calls of one stream for which there are ports, without the reserve for emergency calls.
    pub(crate) fn room(&self) -> usize {
        self.unreserved() / 2
    }

    /// The pairs that calls other than emergency calls may still take.
    pub(crate) fn unreserved(&self) -> usize {
        lock(&self.pool).unreserved()
    }

    /// Frees the pairs that were reserved for calls from a shard, since no more will come.
    pub(crate) fn end_reservations(&self, now: Instant) {
        if lock(&self.pool).end_reservations(now) {
            lock(&self.watch).outdate();
        }
    }

    /// Whether there are pairs for `streams` more streams, but not within a tenant's share.
    pub(crate) fn exceeds_share(&self, tenant: &Name, streams: usize) -> bool {
        let wanted = 2 * streams;
        let free = lock(&self.pool).unreserved();
        (1..=free).contains(&wanted) && !self.tenants.allows(tenant, wanted, free)
    }

    /// Counts the pairs of a tenant's call, until the result is dropped.
    pub(crate) fn count(&self, tenant: &Name, pairs: usize) -> Permit {
        self.tenants.hold(Some(tenant.clone()), pairs)
    }

    /// Whether one more caller may wait for a trunk.
    ///
    /// Waiting callers have a smaller share than their tenant, so that a full queue leaves ports for its other calls too.
    pub(crate) fn has_waiting_room(&self, trunk: &Name, resources: &Resources) -> bool {
        let customer = Customer::of(trunk, resources);
        let free = lock(&self.pool).unreserved();
        if self.waiting.allows(&customer, 0, free) {
            return true;
        }
        // The share protects other customers, so the only one may exceed it.
        resources
            .trunks
            .keys()
            .all(|other| Customer::of(other, resources) == customer)
    }

    /// Counts the pairs of a caller that waits for a trunk, until the result is dropped.
    pub(crate) fn count_waiting(
        &self,
        trunk: &Name,
        resources: &Resources,
        pairs: usize,
    ) -> WaitingCaller {
        let permit = self
            .waiting
            .hold(Some(Customer::of(trunk, resources)), pairs);
        WaitingCaller {
            trunk: trunk.clone(),
            permit,
        }
    }
}

/// The pairs of one caller in its customer's share.
pub(crate) struct WaitingCaller {
    trunk: Name,
    permit: Permit<Customer>,
}

impl WaitingCaller {
    /// Whether it counts this many pairs for this trunk.
    pub(crate) fn is(&self, trunk: &Name, pairs: usize) -> bool {
        self.trunk == *trunk && self.permit.amount() == pairs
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
        match resources
            .trunks
            .get(trunk)
            .and_then(|trunk| trunk.tenant.clone())
        {
            Some(tenant) => Customer::Tenant(tenant),
            None => Customer::Trunk(trunk.clone()),
        }
    }
}
