//! The open media sockets that no call has: those of watched ports, and the idle ones of ended calls.
//!
//! The pool does not choose ports, so a port rests as long as it would without it. It keeps an idle pair only if the pair's last
//! rest was short, which it is on a busy node. Nothing that arrives for a pair here reaches a later call: a relay thread
//! reads it, and a pair that is not empty when it is needed is replaced.

use std::collections::{BTreeMap, VecDeque};
use std::io;
use std::net::{IpAddr, SocketAddr};
use std::time::Duration;

use machine::Instant;

use super::Shared;
use super::sockets::Pair;

/// The time after which an idle pair is closed.
pub(super) const IDLE_MAX: Duration = Duration::from_secs(10);

/// The most pairs that one sweep closes, which takes about a millisecond.
const EXPIRED_MAX: usize = 128;

/// The pairs that are watched, or were released within [`IDLE_MAX`].
#[derive(Default)]
pub(super) struct SocketPool {
    /// The port comes first, since an epoll event has no address.
    released: BTreeMap<(u16, IpAddr), Released>,
    /// The same in the order of their release. It also has pairs that were taken since.
    expiry: VecDeque<(Instant, SocketAddr)>,
    /// The number of open pairs in `released`.
    idle: usize,
    watched: BTreeMap<(u16, IpAddr), Pair>,
    /// Counts the calls of [`SocketPool::take_all`].
    generation: u64,
    /// The most pairs, idle or watched, that the limit on open files leaves room for.
    open_max: Option<usize>,
}

struct Released {
    at: Instant,
    /// `None` if it was closed.
    pair: Option<Pair>,
}

/// The permission for a pair to stay open after its call.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Reusable {
    generation: u64,
}

impl SocketPool {
    /// Takes what the pool has for an address: an empty pair, and the permission to return a pair there.
    pub(super) fn take(
        &mut self,
        now: Instant,
        local: SocketAddr,
    ) -> (Option<Pair>, Option<Reusable>) {
        let pair = self
            .watched
            .remove(&key(local))
            .or_else(|| self.take_idle(local));
        let released = self.released.remove(&key(local));
        let was_rest_short = released.is_some_and(|released| now.since(released.at) < IDLE_MAX);
        let reusable = was_rest_short.then_some(Reusable {
            generation: self.generation,
        });
        (pair.filter(Pair::is_empty), reusable)
    }

    fn take_idle(&mut self, local: SocketAddr) -> Option<Pair> {
        let pair = self.released.get_mut(&key(local))?.pair.take()?;
        self.idle -= 1;
        Some(pair)
    }

    /// Watches these ports of an address, which are in ascending order, and no others. Returns those that need a pair from
    /// [`SocketPool::add_watched`].
    pub(super) fn watch(&mut self, ip: IpAddr, ports: &[u16]) -> Vec<SocketAddr> {
        // The watched ports have the same order, so one pass over both finds the few differences.
        let mut wanted = ports.iter().copied().peekable();
        let mut added = Vec::new();
        self.watched.retain(|(port, at), _| {
            if *at != ip {
                return true;
            }
            // A wanted port below this one is not watched yet.
            while let Some(lower) = wanted.next_if(|wanted| wanted < port) {
                added.push(lower);
            }
            wanted.next_if_eq(port).is_some()
        });
        added.extend(wanted);

        let mut missing = Vec::new();
        for port in added {
            let local = SocketAddr::new(ip, port);
            match self.take_idle(local) {
                Some(pair) => self.add_watched(pair),
                None if self.has_room(missing.len()) => missing.push(local),
                None => {}
            }
        }
        missing
    }

    /// Adds a pair that a thread polls.
    pub(super) fn add_watched(&mut self, pair: Pair) {
        self.watched.insert(key(pair.local()), pair);
    }

    /// Takes the pair of a call that has ended. It is closed unless it may stay, and fewer than `room` pairs are idle.
    pub(super) fn release(&mut self, now: Instant, pair: Pair, room: usize) {
        let local = pair.local();
        let current = Reusable {
            generation: self.generation,
        };
        let may_stay = pair.reusable() == Some(current) && self.idle < room && self.has_room(0);
        let pair = if may_stay { make_idle(pair).ok() } else { None };
        self.idle += usize::from(pair.is_some());
        let replaced = self.released.insert(key(local), Released { at: now, pair });
        // Two interfaces can have the same link-local address.
        self.idle -= usize::from(replaced.is_some_and(|replaced| replaced.pair.is_some()));
        self.expiry.push_back((now, local));
    }

    /// Reads a packet of each socket on this RTP port and its neighbour, and notes its stream.
    pub(super) fn receive(&self, now: Instant, shared: &Shared, port: u16) {
        let keys = (port, IpAddr::from([0_u8; 4]))..=(port, IpAddr::from([u8::MAX; 16]));
        let watched = self.watched.range(keys.clone()).map(|(_, pair)| pair);
        let idle = self
            .released
            .range(keys)
            .filter_map(|(_, released)| released.pair.as_ref());
        for pair in watched.chain(idle) {
            pair.receive(|component, from, packet| {
                shared
                    .free_ports()
                    .observe(now, pair.local(), component, from, packet);
            });
        }
    }

    /// Closes some of the pairs that have been idle for [`IDLE_MAX`]. All at once would delay the thread's packets.
    pub(super) fn expire(&mut self, now: Instant) {
        let idle_before = self.idle;
        let is_expired = |(at, _): &(Instant, SocketAddr)| now.since(*at) >= IDLE_MAX;
        while idle_before - self.idle < EXPIRED_MAX && self.expiry.front().is_some_and(is_expired) {
            self.forget_oldest();
        }
    }

    /// Closes the oldest pairs until at most `room` are idle.
    pub(super) fn shrink_to(&mut self, room: usize) {
        while self.idle > room && !self.expiry.is_empty() {
            self.forget_oldest();
        }
    }

    /// Closes pairs until at most `open_max` are left, and keeps to that. Idle pairs go first, since they only save time.
    pub(super) fn limit(&mut self, open_max: usize) {
        self.open_max = Some(open_max);
        self.shrink_to(open_max.saturating_sub(self.watched.len()));
        while self.watched.len() > open_max {
            self.watched.pop_last();
        }
    }

    /// Whether another pair may be open beside `planned` further ones.
    fn has_room(&self, planned: usize) -> bool {
        self.open_max.is_none_or(|max| self.open() + planned < max)
    }

    /// Takes all idle pairs out. Those that are in use now are closed after their calls.
    pub(super) fn take_all(&mut self) -> SocketPool {
        let empty = SocketPool {
            generation: self.generation + 1,
            watched: std::mem::take(&mut self.watched),
            open_max: self.open_max,
            ..SocketPool::default()
        };
        std::mem::replace(self, empty)
    }

    /// The number of pairs that are open for later calls.
    pub(super) fn open(&self) -> usize {
        self.idle + self.watched.len()
    }

    fn forget_oldest(&mut self) {
        let Some((at, local)) = self.expiry.pop_front() else {
            return;
        };
        let key = key(local);
        if self.released.get(&key).is_some_and(|last| last.at == at)
            && let Some(released) = self.released.remove(&key)
        {
            self.idle -= usize::from(released.pair.is_some());
        }
    }
}

const fn key(local: SocketAddr) -> (u16, IpAddr) {
    (local.port(), local.ip())
}

/// Opens a pair to all sources. Its last thread still polls it, and reads what arrives.
fn make_idle(mut pair: Pair) -> io::Result<Pair> {
    pair.reset()?;
    Ok(pair)
}
