//! The kernel's part of the media relay: loads `bpf/relay.c`, attaches it to interfaces, and keeps its rules.
//!
//! The program is a tc filter, which outlives the process together with its maps. The next process does not open those maps, which
//! would need CAP_SYS_ADMIN or a mounted BPF file system. It fills its own, and replaces the filter in one step.
//!
//! A stream gets no rule where the host would translate or encrypt it, or where its packets do not reach the program.
//!
//! Absent by design: which streams are plain. `node::relay` decides that.

mod filters;
mod nat;
mod obstacles;
mod probes;
mod routes;
mod rule;
mod watcher;

use std::io;
use std::net::{IpAddr, SocketAddr};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use aya::maps::{Array, HashMap, MapData};
use aya::programs::SchedClassifier;
use machine::Instant;
use media::{Offload, Position};
use thiserror::Error;

pub use filters::FilterId;
use filters::Filters;
use nat::{Nat, Verdict};
use obstacles::{Obstacle, Obstacles};
use probes::{Probes, Reach};
use routes::{Interface, Routes};
pub use rule::{Clocks, Counters};
use rule::{Key, Rule, Value};
use watcher::Watcher;

/// The loaded program.
pub struct Forwarder {
    filters: Arc<Mutex<Filters>>,
    routes: Routes,
    watcher: Watcher,
    has_ipsec: bool,
    nat: Nat,
    /// The number of changes of the host.
    revision: u64,
    probes: Probes,
    obstacles: Obstacles,
    expired_at: Instant,
    rules: HashMap<MapData, Key, Value>,
    leases: Array<MapData, [u64; 2]>,
    /// The local addresses, by their index in `leases`.
    senders: Vec<IpAddr>,
    is_forced: bool,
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

/// Why the kernel can't forward media.
#[derive(Debug, Error)]
#[non_exhaustive]
pub enum LoadError {
    /// The capabilities of the process can't be read.
    #[error("{0}")]
    Capabilities(io::Error),
    /// The process lacks a capability.
    #[error("the process needs CAP_BPF and CAP_NET_ADMIN")]
    NotPermitted,
    /// The kernel rejects the program or one of its maps.
    #[error(
        "the kernel refuses the eBPF program ({cause}); it needs Linux 5.11 or later, outside a user namespace"
    )]
    Refused {
        /// The first line of the innermost error.
        cause: String,
    },
    /// The object file lacks a map.
    #[error("relay.o lacks a map")]
    MissingMap,
    /// The object file lacks the program.
    #[error("relay.o lacks its program")]
    MissingProgram,
    /// The netlink socket for routes can't be opened.
    #[error("routes can't be read: {0}")]
    Routes(io::Error),
    /// The NAT rules can't be read, or their thread can't be started.
    #[error("the host's NAT rules can't be watched: {0}")]
    Watcher(io::Error),
}

impl Forwarder {
    /// Loads the program. It is attached from [`Forwarder::start`] on. If `is_forced`, it also forwards on loopback
    /// and past NAT. Forwarded packets get `traffic_class` as their TOS octet or Traffic Class.
    ///
    /// # Errors
    /// The reason why the kernel can't forward, with its remedy.
    pub fn load(id: FilterId, is_forced: bool, traffic_class: u8) -> Result<Forwarder, LoadError> {
        use rustix::thread::CapabilitySet as Set;
        let capabilities = rustix::thread::capabilities(None)
            .map_err(|errno| LoadError::Capabilities(errno.into()))?
            .effective;
        if !capabilities.contains(Set::NET_ADMIN)
            || !capabilities.intersects(Set::BPF | Set::SYS_ADMIN)
        {
            return Err(LoadError::NotPermitted);
        }
        let refused = |error: &dyn std::error::Error| {
            // A verifier's log follows the first line.
            let cause = std::iter::successors(Some(error), |error| error.source())
                .last()
                .map(ToString::to_string);
            let cause = cause.unwrap_or_default();
            LoadError::Refused {
                cause: cause.lines().next().unwrap_or_default().to_owned(),
            }
        };
        let mut loaded = aya::EbpfLoader::new()
            .btf(None)
            .load(OBJECT)
            .map_err(|error| refused(&error))?;
        let mut map = |name| loaded.take_map(name).ok_or(LoadError::MissingMap);
        let passed = map("passed")?.try_into().map_err(|error| refused(&error))?;
        let rules = map("rules")?.try_into();
        let leases = map("leases")?.try_into();
        let rules = rules.map_err(|error| refused(&error))?;
        let leases = leases.map_err(|error| refused(&error))?;
        program(&mut loaded)
            .ok_or(LoadError::MissingProgram)?
            .load()
            .map_err(|error| refused(&error))?;
        let routes = Routes::open(is_forced, traffic_class).map_err(LoadError::Routes)?;
        let filters = Arc::new(Mutex::new(Filters::new(id, loaded)));
        let (watcher, host) = Watcher::start(Arc::clone(&filters)).map_err(LoadError::Watcher)?;
        Ok(Forwarder {
            filters,
            routes,
            watcher,
            has_ipsec: host.has_ipsec,
            nat: Nat::new(host.nat),
            revision: 0,
            probes: Probes::new(passed),
            obstacles: Obstacles::default(),
            expired_at: Instant::ZERO,
            rules,
            leases,
            senders: Vec::new(),
            is_forced,
            traffic_class,
        })
    }

    /// Removes the filters that an earlier process has left, as far as this one may.
    pub fn remove_filters(id: FilterId) {
        filters::detach_except(id, &|_| false);
    }

    /// Replaces the filters of an earlier process, so that only the rules of this one count.
    pub fn start(&mut self) {
        lock(&self.filters).start();
    }

    /// Applies changes of the host's NAT rules and IPsec policies.
    /// Returns a number that grows when [`Forwarder::route`] must be asked again for each rule.
    pub fn poll_host(&mut self, now: Instant) -> u64 {
        if let Some(host) = self.watcher.poll_change() {
            if host.has_ipsec && !self.has_ipsec {
                tracing::warn!("the process relays all media: {IPSEC}");
            }
            self.has_ipsec = host.has_ipsec;
            self.nat.set_ruleset(host.nat);
            self.obstacles.forget(Obstacle::is_nat);
            self.revision += 1;
        }
        if now.since(self.expired_at) >= EXPIRE_EVERY {
            self.expired_at = now;
            self.nat.expire(now);
            self.probes.expire(now);
            self.obstacles.expire(now);
        }
        self.revision
    }

    /// The conditions on this host that keep plain streams from getting a rule.
    pub fn obstacle(&self) -> Option<String> {
        if self.has_ipsec {
            Some(IPSEC.to_owned())
        } else {
            self.obstacles.describe()
        }
    }

    /// The index of the interface through which a rule sends, if the kernel can follow the rule.
    pub fn route(&mut self, now: Instant, offload: &Offload) -> Option<u32> {
        if self.has_ipsec || offload.source.is_ipv4() != offload.destination.is_ipv4() {
            return None;
        }
        let ingress = self
            .routes
            .to(now, offload.receiver.ip(), offload.source.ip())?;
        let egress = self
            .routes
            .to(now, offload.sender.ip(), offload.destination.ip())?;
        match self.nat.check(now, offload) {
            Verdict::Translated(obstacle) if self.is_forced => {
                self.obstacles.note_ignored(now, &obstacle)
            }
            Verdict::Translated(obstacle) => {
                self.obstacles.note(now, obstacle);
                return None;
            }
            Verdict::Undecided if !self.is_forced => return None,
            Verdict::Undecided | Verdict::Unchanged => {}
        }
        if let Err(obstacle) = self.check_ingress(now, offload, &ingress) {
            self.obstacles.note(now, obstacle);
            return None;
        }
        Some(egress.index)
    }

    /// Whether a stream's packets reach the filter.
    fn check_ingress(
        &mut self,
        now: Instant,
        offload: &Offload,
        ingress: &Interface,
    ) -> Result<(), Obstacle> {
        let mut filters = lock(&self.filters);
        filters.attach(ingress)?;
        self.obstacles.forget(
            |obstacle| matches!(obstacle, Obstacle::Unattached { interface, .. } if *interface == ingress.name),
        );
        match self.probes.reach(now, offload.receiver) {
            Reach::Blocked => return Err(filters.unreached(ingress)),
            Reach::Restored => self.obstacles.forget(
                |obstacle| matches!(obstacle, Obstacle::Unreached { interface, .. } if *interface == ingress.name),
            ),
            Reach::Assumed => {}
        }
        Ok(())
    }

    /// Notes that a packet from a rule's source has arrived at the socket of this local port.
    pub fn missed(&mut self, now: Instant, receiver: SocketAddr) {
        if lock(&self.filters).is_started() {
            self.probes.missed(now, receiver);
        }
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
        let lease = match self.senders.iter().position(|known| *known == sender) {
            Some(index) => index,
            None => {
                self.senders.push(sender);
                self.senders.len() - 1
            }
        };
        let rule = Rule {
            offload,
            interface,
            lease: lease as u32,
            position,
            until,
            traffic_class: self.traffic_class,
        };
        self.rules
            .insert(rule::address(offload.receiver), rule.encode(clocks), 0)
            .map_err(io::Error::other)
    }

    /// The counters of the rule for a local port.
    pub fn read(&self, receiver: SocketAddr) -> Option<Counters> {
        self.rules
            .get(&rule::address(receiver), 0)
            .ok()
            .map(|bytes| Counters::decode(&bytes))
    }

    /// Removes the rule for a local port, and gives its last counters.
    pub fn remove(&mut self, receiver: SocketAddr) -> Option<Counters> {
        let counters = self.read(receiver);
        self.rules.remove(&rule::address(receiver)).ok()?;
        counters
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
            let _ = self.leases.set(
                index,
                [clocks.to_kernel(lease.until), lease.needs_process.into()],
                0,
            );
        }
    }
}

fn program(loaded: &mut aya::Ebpf) -> Option<&mut SchedClassifier> {
    loaded.program_mut("banyan_relay")?.try_into().ok()
}

/// Locks, also after a panic elsewhere: each change of the filters leaves them consistent.
fn lock(filters: &Mutex<Filters>) -> MutexGuard<'_, Filters> {
    filters.lock().unwrap_or_else(PoisonError::into_inner)
}

const IPSEC: &str = "this host has IPsec policies, which the kernel path would bypass";
const EXPIRE_EVERY: Duration = Duration::from_secs(1);
const OBJECT: &[u8] = aya::include_bytes_aligned!("../bpf/relay.o");

#[cfg(test)]
mod tests {
    use sha2::{Digest as _, Sha256};

    #[test]
    fn the_object_is_built_from_the_present_source() {
        let digest = format!("{:x}", Sha256::digest(include_bytes!("../bpf/relay.c")));
        assert!(
            super::OBJECT
                .windows(64)
                .any(|window| window == digest.as_bytes()),
            "run `cargo xtask ebpf`"
        );
    }
}
