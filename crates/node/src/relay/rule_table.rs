//! The seam between the relay and the kernel's forwarding rules.

use std::io;
use std::net::{IpAddr, SocketAddr};

use ebpf::{Clocks, Counters, Forwarder, Lease};
use env::Clock;
use machine::Instant;
use media::{Offload, Position};

/// The rules of the eBPF program, or the simulation's model of them. Times are those of the node's clock.
pub trait RuleTable: Send {
    /// See [`Forwarder::start`].
    fn start(&mut self);
    /// See [`Forwarder::poll_host`]. A model has no host that changes.
    fn poll_host(&mut self, _now: Instant) -> u64 {
        0
    }
    /// See [`Forwarder::missed`]. A model sees every packet.
    fn missed(&mut self, _now: Instant, _receiver: SocketAddr) {}
    /// See [`Forwarder::obstacle`].
    fn obstacle(&self) -> Option<String>;
    /// See [`Forwarder::route`].
    fn route(&mut self, now: Instant, offload: &Offload) -> Option<u32>;
    /// See [`Forwarder::insert`].
    fn insert(
        &mut self,
        clock: &dyn Clock,
        route: (&Offload, u32),
        position: Option<Position>,
        until: Option<Instant>,
    ) -> io::Result<()>;
    /// See [`Forwarder::read`].
    fn read(&self, receiver: SocketAddr) -> Option<Counters>;
    /// See [`Forwarder::remove`].
    fn remove(&mut self, receiver: SocketAddr) -> Option<Counters>;
    /// See [`Forwarder::has_sender`].
    fn has_sender(&self, local: IpAddr) -> bool;
    /// See [`Forwarder::renew`].
    fn renew(&mut self, clock: &dyn Clock, lease_of: &dyn Fn(IpAddr) -> Lease);
}

impl RuleTable for Forwarder {
    fn start(&mut self) {
        Forwarder::start(self);
    }

    fn poll_host(&mut self, now: Instant) -> u64 {
        Forwarder::poll_host(self, now)
    }

    fn missed(&mut self, now: Instant, receiver: SocketAddr) {
        Forwarder::missed(self, now, receiver);
    }

    fn obstacle(&self) -> Option<String> {
        Forwarder::obstacle(self)
    }

    fn route(&mut self, now: Instant, offload: &Offload) -> Option<u32> {
        Forwarder::route(self, now, offload)
    }

    fn insert(
        &mut self,
        clock: &dyn Clock,
        route: (&Offload, u32),
        position: Option<Position>,
        until: Option<Instant>,
    ) -> io::Result<()> {
        Forwarder::insert(
            self,
            Clocks::compare(|| clock.now()),
            route,
            position,
            until,
        )
    }

    fn read(&self, receiver: SocketAddr) -> Option<Counters> {
        Forwarder::read(self, receiver)
    }

    fn remove(&mut self, receiver: SocketAddr) -> Option<Counters> {
        Forwarder::remove(self, receiver)
    }

    fn has_sender(&self, local: IpAddr) -> bool {
        Forwarder::has_sender(self, local)
    }

    fn renew(&mut self, clock: &dyn Clock, lease_of: &dyn Fn(IpAddr) -> Lease) {
        Forwarder::renew(self, Clocks::compare(|| clock.now()), lease_of);
    }
}
