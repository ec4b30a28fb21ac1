//! Exports every SIP message of a call to a collector such as Homer, as HEP3 over UDP. A dedicated thread sends them;
//! if it falls behind, messages are dropped and calls are unaffected.

use std::collections::BTreeMap;
use std::io;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr, ToSocketAddrs, UdpSocket};
use std::sync::mpsc::sync_channel;
use std::sync::{Arc, Weak};
use std::thread;

use call::CallId;
use trace::{Head, Line, hep, mask};

use crate::NodeHandle;
use crate::site::Site;

/// The capacity of the queue.
const WAITING_MAX: usize = 10_000;
/// The number of calls whose caller's Call-ID is cached, which also covers a short time after their end.
const CALLS_MAX: usize = 10_000;
/// The interval at which the collector's name is looked up.
const RESOLVE_US: u64 = 60_000_000;

/// Starts the export, which runs as long as the node exists.
///
/// # Errors
/// The thread can't be created.
pub fn start(node: &NodeHandle, to: &str) -> io::Result<()> {
    let site = &node.parts.site;
    let Some(trace_buffer) = &site.trace_buffer else {
        return Ok(());
    };
    let mut target = Target {
        name: to.to_owned(),
        resolved_at_us: None,
        addresses: Vec::new(),
        socket: None,
    };
    let (sender, receiver) = sync_channel::<(Head, Vec<u8>)>(WAITING_MAX);
    let agent = u32::try_from(site.config.id.0).unwrap_or(u32::MAX);
    // The thread must not keep the node alive: the last owner of the node has to wait for its pending disk writes.
    let mut call_ids = CallIdCache {
        site: Arc::downgrade(site),
        known: BTreeMap::new(),
    };
    let work = move || {
        for (head, mut message) in receiver {
            mask(&mut message);
            let correlation = call_ids.call_id(&Line::of(&message));
            if let Some(datagram) = hep(&head, agent, &correlation, &message) {
                target.send(&datagram, head.at_us);
            }
        }
    };
    thread::Builder::new()
        .name("banyan-hep".to_owned())
        .spawn(work)?;
    trace_buffer.mirror_to(sender);
    Ok(())
}

/// The collector, whose name may get another address.
struct Target {
    name: String,
    resolved_at_us: Option<u64>,
    /// The one in use is first.
    addresses: Vec<SocketAddr>,
    socket: Option<(UdpSocket, SocketAddr)>,
}

impl Target {
    fn send(&mut self, datagram: &[u8], now_us: u64) {
        if self
            .resolved_at_us
            .is_none_or(|at| now_us.abs_diff(at) >= RESOLVE_US)
        {
            self.resolved_at_us = Some(now_us);
            // After a failed look-up the last address stays in use.
            if let Err(error) = self.resolve() {
                tracing::warn!(%error, "trace.hep {}: cannot resolve the collector; check its name and DNS", self.name);
            }
        }
        // Over UDP, only an ICMP error shows that an address is dead. It fails the next send on that socket, which may
        // be long after the collector is back, so the first address gets a second attempt.
        for _ in 0..=self.addresses.len() {
            if self.addresses.is_empty() || self.send_to_first(datagram).is_ok() {
                return;
            }
            self.addresses.rotate_left(1);
        }
    }

    fn send_to_first(&mut self, datagram: &[u8]) -> io::Result<()> {
        let to = *self.addresses.first().ok_or(io::ErrorKind::NotFound)?;
        let socket = match self.socket.take() {
            Some((socket, known)) if known == to => socket,
            _ => {
                let any: IpAddr = if to.is_ipv4() {
                    Ipv4Addr::UNSPECIFIED.into()
                } else {
                    Ipv6Addr::UNSPECIFIED.into()
                };
                let socket = UdpSocket::bind((any, 0))?;
                socket.connect(to)?;
                socket
            }
        };
        socket.send(datagram)?;
        self.socket = Some((socket, to));
        Ok(())
    }

    fn resolve(&mut self) -> io::Result<()> {
        self.addresses = self.name.to_socket_addrs()?.collect();
        // Collectors listen on IPv4 by default. The order starts anew, because the address in use may be a silent one.
        self.addresses
            .sort_by_key(|address| (address.is_ipv6(), *address));
        Ok(())
    }
}

/// Finds the Call-ID of the caller's leg, which correlates both legs.
struct CallIdCache {
    site: Weak<Site>,
    known: BTreeMap<CallId, String>,
}

impl CallIdCache {
    fn call_id(&mut self, line: &Line) -> String {
        let Some(call) = line.call else {
            return line.call_id.clone();
        };
        if let Some(id) = self.known.get(&call) {
            return id.clone();
        }
        let record = |site: Arc<Site>| site.cluster.call_id(call);
        let Some(id) = self.site.upgrade().and_then(record) else {
            return line.call_id.clone();
        };
        if self.known.len() >= CALLS_MAX {
            // Ids rise: the first is the oldest.
            self.known.pop_first();
        }
        self.known.insert(call, id.clone());
        id
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::*;

    #[test]
    fn the_next_address_is_used_if_one_refuses() {
        let [closed, open] = [(); 2].map(|()| UdpSocket::bind("127.0.0.1:0").unwrap());
        let addresses = vec![closed.local_addr().unwrap(), open.local_addr().unwrap()];
        // It keeps its port, but refuses the datagrams of others.
        closed.connect(addresses[1]).unwrap();
        let mut target = Target {
            name: String::new(),
            resolved_at_us: Some(0),
            addresses,
            socket: None,
        };
        open.set_read_timeout(Some(Duration::from_millis(10)))
            .unwrap();
        assert!((0..500).any(|_| {
            target.send(b"HEP3", 0);
            open.recv(&mut [0; 8]).is_ok()
        }));
    }

    #[test]
    fn the_name_of_a_collector_is_looked_up_once_a_minute() {
        let collectors = [(); 2].map(|()| UdpSocket::bind("127.0.0.1:0").expect("a free port"));
        let name = |at: usize| {
            format!(
                "localhost:{}",
                collectors[at].local_addr().expect("it is bound").port()
            )
        };
        let mut target = Target {
            name: name(0),
            resolved_at_us: None,
            addresses: Vec::new(),
            socket: None,
        };
        for (at_s, receiver) in [(0, 0), (59, 0), (60, 1)] {
            target.send(b"HEP3", at_s * 1_000_000);
            target.name = name(1);
            collectors[receiver]
                .set_read_timeout(Some(Duration::from_secs(5)))
                .expect("a timeout");
            assert_eq!(
                collectors[receiver].recv(&mut [0; 8]).ok(),
                Some(4),
                "at {at_s} s"
            );
        }
    }
}
