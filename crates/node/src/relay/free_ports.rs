//! What arrives at media ports between two calls. The session of a call leaves its streams here, the sockets of watched
//! ports add theirs, and the next session takes them all.

use std::collections::BTreeMap;
use std::net::{IpAddr, SocketAddr};

use env::PortUse;
use machine::Instant;
use machine::museum::planted;
use media::{Component, EarlierStreams};

/// The earlier streams of the port pairs that no session has, by their RTP addresses.
#[derive(Default)]
pub struct FreePorts {
    streams: BTreeMap<SocketAddr, EarlierStreams>,
    /// The ports are in ascending order.
    watched: BTreeMap<IpAddr, Vec<u16>>,
}

impl FreePorts {
    /// See [`env::Relay::watch`]. The ports are in ascending order, each once.
    pub fn watch(&mut self, ip: IpAddr, ports: Vec<u16>) {
        debug_assert!(ports.is_sorted_by(|port, next| port < next));
        self.watched.insert(ip, ports);
    }

    /// Notes a datagram at a pair without a session.
    pub fn observe(
        &mut self,
        now: Instant,
        local: SocketAddr,
        component: Component,
        from: SocketAddr,
        bytes: &[u8],
    ) {
        if planted("free-ports-unwatched") {
            return;
        }
        // A pair that is assigned may be advertised before its session has it, and then receives its own peer.
        if self
            .watched
            .get(&local.ip())
            .is_some_and(|ports| ports.binary_search(&local.port()).is_ok())
        {
            self.streams
                .entry(local)
                .or_default()
                .observe(now, component, from, bytes);
        }
    }

    /// See [`env::Relay::is_receiving`].
    pub fn is_receiving(&self, now: Instant, local: SocketAddr) -> bool {
        self.streams
            .get(&local)
            .is_some_and(|streams| streams.is_receiving(now))
    }

    /// See [`env::Relay::assign`].
    pub fn assign(&mut self, local: SocketAddr, port_use: PortUse) {
        if let Some(ports) = self.watched.get_mut(&local.ip())
            && let Ok(at) = ports.binary_search(&local.port())
        {
            ports.remove(at);
        }
        if port_use == PortUse::Continued {
            self.streams.remove(&local);
        }
    }

    /// Takes the streams of a pair for its session.
    pub(super) fn take(&mut self, local: SocketAddr) -> Option<EarlierStreams> {
        if planted("earlier-stream-forwarded") {
            return None;
        }
        self.streams.remove(&local)
    }

    /// Keeps the streams of a session that has ended.
    pub(super) fn put(&mut self, now: Instant, local: SocketAddr, streams: EarlierStreams) {
        if !streams.is_empty() {
            self.streams.entry(local).or_default().merge(now, streams);
        }
    }
}
