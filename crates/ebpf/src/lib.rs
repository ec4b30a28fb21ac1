//! The kernel's part of the media relay: loads `bpf/relay.c`, attaches it to interfaces, and keeps its rules.
//!
//! The program is a tc filter, which outlives the process together with its maps. The next process does not open those maps, which
//! would need CAP_SYS_ADMIN or a mounted BPF file system. It fills its own, and replaces the filter in one step.
//!
//! Absent by design: which streams get a rule. `node::relay` decides that.

mod filters;
mod routes;
mod rule;

use std::io;
use std::net::{IpAddr, SocketAddr};

use aya::maps::{Array, HashMap, MapData};
use aya::programs::SchedClassifier;
use machine::Instant;
use media::{Offload, Position};

pub use filters::FilterId;
use filters::Filters;
use routes::Routes;
pub use rule::{Clocks, Counters};
use rule::{Key, Rule, Value};

/// The loaded program.
pub struct Forwarder {
    filters: Filters,
    routes: Routes,
    rules: HashMap<MapData, Key, Value>,
    leases: Array<MapData, [u64; 2]>,
    /// The local addresses, by their index in `leases`.
    senders: Vec<IpAddr>,
    traffic_class: u8,
}

/// The right of a local address to send.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Lease {
    /// Its end.
    pub until: Instant,
    /// Whether it also ends with the process.
    pub needs_process: bool,
}

impl Forwarder {
    /// Loads the program. It is attached from [`Forwarder::start`] on, to loopback only if `takes_loopback`. Forwarded
    /// packets get `traffic_class` as their TOS octet or Traffic Class.
    ///
    /// # Errors
    /// The reason why the kernel can't forward, with its remedy.
    pub fn load(id: FilterId, takes_loopback: bool, traffic_class: u8) -> Result<Forwarder, String> {
        use rustix::thread::CapabilitySet as Set;
        let has = rustix::thread::capabilities(None).map_err(|it| it.to_string())?.effective;
        if !has.contains(Set::NET_ADMIN) || !has.intersects(Set::BPF | Set::SYS_ADMIN) {
            return Err("the process needs CAP_BPF and CAP_NET_ADMIN".to_owned());
        }
        let refused = |error: &dyn std::error::Error| {
            // A verifier's log follows the first line.
            let cause = std::iter::successors(Some(error), |it| it.source()).last().map(ToString::to_string);
            let cause = cause.unwrap_or_default();
            format!(
                "the kernel refuses the eBPF program ({}); it needs Linux 5.11 or later, outside a user namespace",
                cause.lines().next().unwrap_or_default()
            )
        };
        let mut loaded = aya::EbpfLoader::new().btf(None).load(OBJECT).map_err(|it| refused(&it))?;
        let mut map = |name| loaded.take_map(name).ok_or("relay.o lacks a map");
        let (rules, leases) = (map("rules")?.try_into(), map("leases")?.try_into());
        let (rules, leases) = (rules.map_err(|it| refused(&it))?, leases.map_err(|it| refused(&it))?);
        program(&mut loaded).ok_or("relay.o lacks its program")?.load().map_err(|it| refused(&it))?;
        let routes = Routes::open(takes_loopback, traffic_class)
            .map_err(|error| format!("routes can't be read: {error}"))?;
        Ok(Forwarder {
            filters: Filters::new(id, loaded),
            routes,
            rules,
            leases,
            senders: Vec::new(),
            traffic_class,
        })
    }

    /// Removes the filters that an earlier process has left, as far as this one may.
    pub fn remove_filters(id: FilterId) {
        filters::detach_except(id, &|_| false);
    }

    /// Replaces the filters of an earlier process, so that only the rules of this one count.
    pub fn start(&mut self) {
        self.filters.start();
    }

    /// The reason why no stream can get a rule now.
    pub fn obstacle(&self) -> Option<String> {
        self.routes.obstacle().map(str::to_owned).or_else(|| self.filters.failure())
    }

    /// The index of the interface through which a rule sends, if the kernel can follow the rule.
    pub fn route(&mut self, now: Instant, offload: &Offload) -> Option<u32> {
        let ingress = self.routes.to(now, offload.receiver.ip(), offload.source.ip())?;
        let egress = self.routes.to(now, offload.sender.ip(), offload.destination.ip())?;
        let is_possible =
            offload.source.is_ipv4() == offload.destination.is_ipv4() && self.filters.attach(&ingress);
        is_possible.then_some(egress.index)
    }

    /// Adds a rule. It forwards under its sender's [`Lease`], and not after `until`.
    ///
    /// # Errors
    /// The kernel has no room for it.
    pub fn insert(
        &mut self,
        clocks: Clocks,
        (offload, interface): (&Offload, u32),
        position: Option<Position>,
        until: Option<Instant>,
    ) -> io::Result<()> {
        let sender = offload.sender.ip();
        let lease = self.senders.iter().position(|it| *it == sender).unwrap_or_else(|| {
            self.senders.push(sender);
            self.senders.len() - 1
        });
        let rule = Rule {
            offload,
            interface,
            lease: lease as u32,
            position,
            until,
            traffic_class: self.traffic_class,
        };
        self.rules.insert(rule::address(offload.receiver), rule.encode(clocks), 0).map_err(io::Error::other)
    }

    /// The counters of the rule for a local port.
    pub fn read(&self, receiver: SocketAddr) -> Option<Counters> {
        self.rules.get(&rule::address(receiver), 0).ok().map(|it| Counters::decode(&it))
    }

    /// Removes the rule for a local port, and gives its last counters.
    pub fn remove(&mut self, receiver: SocketAddr) -> Option<Counters> {
        let counters = self.read(receiver);
        self.rules.remove(&rule::address(receiver)).ok().and(counters)
    }

    /// Whether a rule has sent from this address before, so that [`Forwarder::renew`] covers it.
    pub fn has_sender(&self, local: IpAddr) -> bool {
        self.senders.contains(&local)
    }

    /// Sets the lease of each address that rules send from.
    pub fn renew(&mut self, clocks: Clocks, lease_of: impl Fn(IpAddr) -> Lease) {
        for (index, sender) in (0..).zip(&self.senders) {
            let lease = lease_of(*sender);
            // Past the map's end there is no lease, and the packets go to user space.
            let _ = self.leases.set(index, [clocks.to_kernel(lease.until), lease.needs_process.into()], 0);
        }
    }
}

fn program(loaded: &mut aya::Ebpf) -> Option<&mut SchedClassifier> {
    loaded.program_mut("banyan_relay")?.try_into().ok()
}

const OBJECT: &[u8] = aya::include_bytes_aligned!("../bpf/relay.o");

#[cfg(test)]
mod tests {
    use sha2::{Digest as _, Sha256};

    #[test]
    fn the_object_is_built_from_the_present_source() {
        let digest = format!("{:x}", Sha256::digest(include_bytes!("../bpf/relay.c")));
        assert!(super::OBJECT.windows(64).any(|it| it == digest.as_bytes()), "run `cargo xtask ebpf`");
    }
}
