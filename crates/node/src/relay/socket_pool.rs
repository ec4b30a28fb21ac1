//! Keeps the media sockets of ended calls open for the next calls on the same ports.
//!
//! The pool does not choose ports, so a port rests as long as it would without it. It keeps a pair only if the pair's last
//! rest was short, which it is on a busy node. Nothing that arrives for an idle pair reaches a later call: a relay thread
//! discards it, and a pair that is not empty when it is needed is replaced.

use std::collections::{BTreeMap, VecDeque};
use std::io;
use std::net::{IpAddr, SocketAddr};
use std::time::Duration;

use machine::Instant;

use super::sockets::Pair;

/// The time after which an idle pair is closed.
pub(super) const IDLE_MAX: Duration = Duration::from_secs(10);

/// The most pairs that one sweep closes, which takes about a millisecond.
const EXPIRED_MAX: usize = 128;

/// The pairs that were released within [`IDLE_MAX`].
#[derive(Default)]
pub(super) struct SocketPool {
    /// The port comes first, since it is all that an epoll key has.
    released: BTreeMap<(u16, IpAddr), Released>,
    /// The same in the order of their release. It also has pairs that were taken since.
    expiry: VecDeque<(Instant, SocketAddr)>,
    /// The number of open pairs in `released`.
    idle: usize,
    /// Counts the calls of [`SocketPool::take_all`].
    generation: u64,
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
        let Some(Released { at, pair }) = self.released.remove(&key(local)) else {
            return (None, None);
        };
        self.idle -= usize::from(pair.is_some());
        let reusable = (now.since(at) < IDLE_MAX).then_some(Reusable {
            generation: self.generation,
        });
        (pair.filter(Pair::is_empty), reusable)
    }

    /// Takes the pair of a call that has ended. It is closed unless it may stay, and fewer than `room` pairs are idle.
    pub(super) fn release(&mut self, now: Instant, pair: Pair, room: usize) {
        let local = pair.local();
        let current = Reusable {
            generation: self.generation,
        };
        let may_stay = pair.reusable() == Some(current) && self.idle < room;
        let pair = if may_stay { make_idle(pair).ok() } else { None };
        self.idle += usize::from(pair.is_some());
        let replaced = self.released.insert(key(local), Released { at: now, pair });
        // Two interfaces can have the same link-local address.
        self.idle -= usize::from(replaced.is_some_and(|replaced| replaced.pair.is_some()));
        self.expiry.push_back((now, local));
    }

    /// Discards a packet of each idle socket on this RTP port and its neighbour.
    pub(super) fn discard(&self, port: u16) {
        let lowest = IpAddr::from([0; 4]);
        for (_, released) in self
            .released
            .range((port, lowest)..)
            .take_while(|((found, _), _)| *found == port)
        {
            if let Some(pair) = &released.pair {
                pair.discard();
            }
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

    /// Takes all idle pairs out. Those that are in use now are closed after their calls.
    pub(super) fn take_all(&mut self) -> SocketPool {
        let empty = SocketPool {
            generation: self.generation + 1,
            ..SocketPool::default()
        };
        std::mem::replace(self, empty)
    }

    /// The number of idle pairs.
    pub(super) const fn idle(&self) -> usize {
        self.idle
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

/// Opens a pair to all sources, and has its thread discard what arrives.
fn make_idle(mut pair: Pair) -> io::Result<Pair> {
    pair.reset()?;
    pair.set_keys([IDLE_KEY | u64::from(pair.local().port()); 2])?;
    Ok(pair)
}

/// The RTP port in an epoll key, if that is the key of an idle pair.
pub(super) fn idle_port(key: u64) -> Option<u16> {
    u16::try_from(key ^ IDLE_KEY).ok()
}

/// The bit that distinguishes the epoll key of an idle pair from that of a stream.
const IDLE_KEY: u64 = 1 << 62;
