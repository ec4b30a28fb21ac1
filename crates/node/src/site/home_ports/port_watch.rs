//! Has the relay watch the free ports that a home's next calls will get, so that the streams of earlier calls are known
//! before a port is advertised. Watching all free ports would take 10,000 sockets for an idle home.

use std::collections::BTreeSet;
use std::net::{IpAddr, SocketAddr};
use std::sync::Arc;
use std::time::Duration;

use ::media::{PortPair, PortPool};
use env::{PortUse, Relay};
use machine::Instant;
use trunk::settings::PortRange;

/// The watch over one home's free ports.
pub(crate) struct PortWatch {
    relay: Arc<dyn Relay>,
    /// The media addresses of the home's interfaces. A call's port may be used at any of them.
    ips: BTreeSet<IpAddr>,
    /// The ranges of trunks and gateways, each of which has its own next ports.
    ranges: BTreeSet<PortRange>,
    /// The pairs that new calls have taken since the last refresh.
    taken: usize,
    /// Whether calls have taken or released pairs since then.
    has_changed: bool,
    /// The pairs that were next in the pool when it was last searched.
    watched: Vec<PortPair>,
    /// Whether the pool must be searched again.
    is_outdated: bool,
    /// The refreshes that are still due after the last change.
    refreshes_left: u8,
}

impl PortWatch {
    pub(crate) fn new(relay: Arc<dyn Relay>, ips: BTreeSet<IpAddr>) -> PortWatch {
        PortWatch {
            relay,
            ips,
            ranges: BTreeSet::new(),
            taken: 0,
            has_changed: false,
            watched: Vec::new(),
            is_outdated: true,
            refreshes_left: SETTLING_REFRESHES,
        }
    }

    /// Watches the next ports within this range too.
    pub(crate) fn add_range(&mut self, range: PortRange) {
        if self.ranges.len() < RANGES_MAX && self.ranges.insert(range) {
            self.outdate();
        }
    }

    /// Notes that the pool's next ports may be others now.
    pub(crate) const fn outdate(&mut self) {
        self.is_outdated = true;
        self.refreshes_left = SETTLING_REFRESHES;
    }

    /// Notes that a call has released pairs.
    pub(crate) const fn note_release(&mut self) {
        self.has_changed = true;
    }

    /// Whether a stream still arrives at a free pair.
    pub(crate) fn is_receiving(&self, now: Instant, pair: PortPair) -> bool {
        self.addresses(pair)
            .any(|local| self.relay.is_receiving(now, local))
    }

    /// Ends the watch of pairs that a call has taken.
    pub(crate) fn assign(&mut self, pairs: &[PortPair], port_use: PortUse) {
        for local in pairs.iter().flat_map(|pair| self.addresses(*pair)) {
            self.relay.assign(local, port_use);
        }
        self.has_changed = true;
        match port_use {
            PortUse::New => self.taken += pairs.len(),
            PortUse::Continued => self.outdate(),
        }
    }

    /// Whether the watched pairs still serve the next calls. A refresh for every call would add a quarter to its cost.
    fn has_lead(&self, now: Instant, pool: &mut PortPool) -> bool {
        // Up to an eighth of the pairs are spare ones, which go last.
        let is_roomy = pool.free(now) >= pool.size() / 8 + 2 * PAIRS_MIN;
        is_roomy && self.ranges.is_empty() && self.taken < PAIRS_MIN / 4
    }

    /// Watches the pairs that are next in the pool. It is due every 40 ms.
    pub(crate) fn refresh(&mut self, now: Instant, pool: &mut PortPool) {
        if std::mem::take(&mut self.has_changed) && !self.has_lead(now, pool) {
            self.outdate();
        }
        if self.refreshes_left == 0 {
            return;
        }
        self.refreshes_left -= 1;
        // While the watch has a lead, only a stream at one of its pairs is a reason to reach further.
        let is_receiving = |pair: &PortPair| self.is_receiving(now, *pair);
        if self.is_outdated || !self.has_lead(now, pool) || self.watched.iter().any(is_receiving) {
            self.rebuild(now, pool);
        }
    }

    /// Searches the pool for its next pairs, and has the relay watch them.
    fn rebuild(&mut self, now: Instant, pool: &mut PortPool) {
        let lead = LEAD_REFRESHES * std::mem::take(&mut self.taken);
        let is_receiving = |pair| self.is_receiving(now, pair);
        let mut pairs = pool.upcoming(
            now,
            &(0..=u16::MAX),
            lead.clamp(PAIRS_MIN, PAIRS_MAX),
            is_receiving,
        );
        for range in &self.ranges {
            let count = lead.clamp(RANGE_PAIRS_MIN, PAIRS_MIN);
            pairs.extend(pool.upcoming(now, &(range.first..=range.last), count, is_receiving));
        }
        let ports: Vec<u16> = pairs.iter().map(|pair| pair.rtp()).collect();
        if self.watched.len() != pairs.len() {
            self.refreshes_left = SETTLING_REFRESHES;
        }
        self.watched = pairs;
        let mut is_complete = true;
        for ip in &self.ips {
            // The session of a call that has just ended may still have its sockets.
            is_complete &= self.relay.watch(*ip, &ports);
        }
        if is_complete {
            self.is_outdated = false;
        } else {
            self.outdate();
        }
    }

    /// Closes all watched ports, for good.
    pub(crate) fn stop(&mut self) {
        for ip in std::mem::take(&mut self.ips) {
            self.relay.watch(ip, &[]);
        }
    }

    fn addresses(&self, pair: PortPair) -> impl Iterator<Item = SocketAddr> {
        self.ips
            .iter()
            .map(move |ip| SocketAddr::new(*ip, pair.rtp()))
    }
}

/// The time for which a home's new holder watches before its first new call. Packets are at most 60 ms apart.
pub(crate) const FIRST_WATCH: Duration = Duration::from_millis(80);
/// The watched pairs are enough for this many refreshes at the present call rate.
const LEAD_REFRESHES: usize = 4;
/// A newly watched pair may turn out to receive within this many refreshes. The watch then reaches further.
const SETTLING_REFRESHES: u8 = 4;
const PAIRS_MIN: usize = 128;
const PAIRS_MAX: usize = 1_024;
const RANGE_PAIRS_MIN: usize = 8;
/// Each range costs a search of the pool at each refresh.
const RANGES_MAX: usize = 32;
