//! Probes between the nodes' addresses for SIP and media. They find a link that is up and passes nothing.
//!
//! A node sends UDP probes from each of its addresses to up to four other nodes, which send them back. Both ends of a path
//! probe it, so that a stateful firewall passes them. A node blames its own link only if all its paths have failed, while
//! a node at the end of one still reaches another, and has no reply from this one either.

use std::collections::BTreeMap;
use std::net::{IpAddr, SocketAddr};
use std::sync::atomic::Ordering;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use bytes::Bytes;
use call::NodeId;
use env::{Batch, Datagrams, Outgoing};
use machine::museum::planted;

use crate::lock;
use crate::messages::health::Endpoint;
use crate::site::Site;
use crate::site::health::{Aspect, Problem, Severity};

/// Whether a datagram is a probe between nodes, or the reply to one.
pub fn is_probe(bytes: &[u8]) -> bool {
    bytes == REQUEST || bytes == REPLY
}

/// The endpoint of another node, and the age of the report about it.
pub(crate) type Reported = (NodeId, Endpoint, Duration);

/// The probing sockets of this node.
pub(crate) struct Reachability {
    site: Arc<Site>,
    probers: Vec<Arc<Prober>>,
}

struct Prober {
    interface: String,
    socket: Arc<dyn Datagrams>,
    paths: Mutex<Paths>,
}

impl Reachability {
    /// Binds a socket at each of the node's own addresses, if it has a cluster.
    pub(crate) fn new(site: Arc<Site>) -> Reachability {
        let mut addresses: BTreeMap<IpAddr, String> = BTreeMap::new();
        if site.config.cluster.is_some()
            && let Ok(home) = site.config.own_home()
        {
            for interface in &home.interfaces {
                let name = interface
                    .name
                    .as_ref()
                    .map(ToString::to_string)
                    .unwrap_or_default();
                let address = if interface.bound.is_unspecified() {
                    interface.media
                } else {
                    interface.bound
                };
                if !address.is_unspecified() && !address.is_loopback() {
                    addresses.entry(address).or_insert(name);
                }
            }
        }
        let mut probers = Vec::new();
        for (address, interface) in addresses {
            match site.world.network.bind(SocketAddr::new(address, 0)) {
                Ok(socket) => probers.push(Arc::new(Prober {
                    interface,
                    socket,
                    paths: Mutex::default(),
                })),
                Err(error) => {
                    tracing::warn!(%address, %error, "the link of this address can't be probed")
                }
            }
        }
        Reachability { site, probers }
    }

    /// Starts to receive probes and replies. Returns whether there is any socket.
    pub(crate) fn start(&self) -> bool {
        for prober in &self.probers {
            self.site.spawn("probes", prober.clone().receive());
        }
        !self.probers.is_empty()
    }

    pub(crate) fn endpoints(&self) -> Vec<Endpoint> {
        let endpoint = |prober: &Arc<Prober>| {
            let paths = lock(&prober.paths);
            Endpoint {
                interface: prober.interface.clone(),
                at: prober.socket.local(),
                reaches: paths.reaches(),
                misses: Some(paths.misses()),
            }
        };
        self.probers.iter().map(endpoint).collect()
    }

    /// Judges the probes so far, and sends the next. `others` is ordered by node.
    pub(crate) fn probe(&self, others: &[Reported]) {
        let mut problems = Vec::new();
        let mut is_unproven = false;
        for prober in &self.probers {
            let local = prober.socket.local();
            let is_peer = |(_, endpoint, _): &&Reported| {
                endpoint.interface == prober.interface && endpoint.at.is_ipv4() == local.is_ipv4()
            };
            let neighbours = neighbours(
                self.site.cluster.node(),
                others.iter().filter(is_peer).collect(),
            );
            let verdict = lock(&prober.paths).next_round(local, &neighbours);
            let request = |(_, endpoint, _): &&Reported| Outgoing {
                to: endpoint.at,
                bytes: Bytes::from_static(REQUEST),
            };
            prober
                .socket
                .send(&neighbours.iter().map(request).collect::<Vec<_>>());
            problems.extend(verdict.problem(local.ip()));
            is_unproven |= verdict == Verdict::Unproven;
        }
        self.site
            .health
            .is_unproven
            .store(is_unproven, Ordering::Relaxed);
        self.site
            .health
            .set(self.site.now(), Aspect::Reachability, problems);
    }
}

impl Prober {
    async fn receive(self: Arc<Prober>) {
        let mut batch = Batch::default();
        while std::future::poll_fn(|cx| self.socket.poll_recv(cx, &mut batch))
            .await
            .is_ok()
        {
            for (from, bytes) in batch.iter() {
                if bytes == REPLY {
                    lock(&self.paths).answered(from);
                } else if bytes == REQUEST && lock(&self.paths).contains(from) {
                    self.socket.send(&[Outgoing {
                        to: from,
                        bytes: Bytes::from_static(REPLY),
                    }]);
                }
            }
            batch.clear();
            // A flood at this port must not starve the other tasks.
            tokio::task::yield_now().await;
        }
    }
}

/// The endpoints of the two nodes before this one and the two after it, in a ring. The relation is symmetric.
fn neighbours(own: NodeId, mut others: Vec<&Reported>) -> Vec<&Reported> {
    let before = others.partition_point(|(node, ..)| *node < own);
    others.rotate_left(before);
    if others.len() > 4 {
        others.drain(2..others.len() - 2);
    }
    others
}

/// The paths from one socket.
#[derive(Debug, Default)]
struct Paths {
    by_address: BTreeMap<SocketAddr, Path>,
    /// Whether any probe was ever answered. If not, a firewall may drop them all.
    has_worked: bool,
    /// Whether another node's link has been seen to work since the last reply. That node may have failed since.
    has_witness: bool,
}

#[derive(Clone, Copy, Debug, Default)]
struct Path {
    /// The number of probes since the last reply.
    unanswered: u32,
    has_worked: bool,
}

/// What the probes from one socket show.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Verdict {
    /// Nothing is wrong, or nothing is known.
    Good,
    /// All paths have failed, and the other nodes may be no better off.
    Unclear,
    /// No path has worked since the start, and another node's link works. A firewall may drop only the probes.
    Unproven,
    /// All paths have failed, and another node's link works.
    Dead,
}

impl Paths {
    fn contains(&self, address: SocketAddr) -> bool {
        self.by_address.contains_key(&address)
    }

    fn answered(&mut self, from: SocketAddr) {
        if let Some(path) = self.by_address.get_mut(&from) {
            *path = Path {
                unanswered: 0,
                has_worked: true,
            };
            self.has_worked = true;
            self.has_witness = false;
        }
    }

    fn reaches(&self) -> bool {
        self.by_address
            .values()
            .any(|path| path.has_worked && path.unanswered <= 1)
    }

    fn misses(&self) -> Vec<SocketAddr> {
        self.by_address
            .iter()
            .filter(|(_, path)| path.unanswered > 1)
            .map(|(address, _)| *address)
            .collect()
    }

    /// Counts a probe to each neighbour, and judges those before. Probes are counted and not timed, so that a pause of
    /// this process is no failure.
    fn next_round(&mut self, local: SocketAddr, neighbours: &[&Reported]) -> Verdict {
        let mut paths = BTreeMap::new();
        for (_, endpoint, _) in neighbours {
            let path = self
                .by_address
                .get(&endpoint.at)
                .copied()
                .unwrap_or_default();
            paths.insert(
                endpoint.at,
                Path {
                    unanswered: path.unanswered.saturating_add(1),
                    ..path
                },
            );
        }
        self.by_address = paths;
        if neighbours.is_empty() {
            self.has_witness = false;
            return Verdict::Good;
        }
        if self
            .by_address
            .values()
            .all(|path| path.unanswered > UNANSWERED_MAX)
        {
            self.has_witness |= neighbours.iter().any(|(_, endpoint, age)| {
                endpoint.is_witness_against(local) && *age <= WITNESS_AGE_MAX
            });
        } else if !self.has_witness {
            return Verdict::Good;
        }
        if planted("link-blamed-without-witness") {
            self.has_witness = true;
        }
        if planted("dead-link-tolerated") {
            self.has_witness = false;
        }
        match (self.has_worked, self.has_witness) {
            (true, true) => Verdict::Dead,
            (true, false) => Verdict::Unclear,
            (false, true) => Verdict::Unproven,
            (false, false) => Verdict::Good,
        }
    }
}

impl Verdict {
    fn problem(self, address: IpAddr) -> Option<Problem> {
        let advice = match self {
            Verdict::Good => return None,
            Verdict::Unclear => "check the network and its firewalls",
            Verdict::Dead | Verdict::Unproven => {
                "the others reach each other, so check this machine's link and firewall"
            }
        };
        let message = format!("no other node answers UDP probes from {address}: {advice}");
        let severity = match self {
            Verdict::Dead => Severity::StopsCalls,
            Verdict::Unproven => Severity::Urgent,
            Verdict::Good | Verdict::Unclear => Severity::Note,
        };
        Some(Problem {
            aspect: Aspect::Reachability,
            severity,
            message,
        })
    }
}

/// The interval between probes.
pub(crate) const PROBE_INTERVAL: Duration = Duration::from_millis(500);
/// A path has failed after this many probes in a row have had no reply.
const UNANSWERED_MAX: u32 = 6;
/// A report of at most this age shows a reply that came after those probes began to fail.
const WITNESS_AGE_MAX: Duration = Duration::from_millis(1_500);
const REQUEST: &[u8] = b"banyan probe?";
const REPLY: &[u8] = b"banyan probe!";

#[cfg(test)]
mod tests {
    use super::*;

    const OWN: SocketAddr =
        SocketAddr::new(IpAddr::V4(std::net::Ipv4Addr::new(192, 0, 2, 1)), 40_000);

    fn reported(node: u64, reaches: bool) -> Reported {
        let at = SocketAddr::from(([192, 0, 2, node as u8], 40_000));
        (
            NodeId(node),
            Endpoint {
                interface: String::new(),
                at,
                reaches,
                misses: Some(vec![OWN]),
            },
            Duration::ZERO,
        )
    }

    #[test]
    fn each_node_is_a_neighbour_of_its_neighbours() {
        for count in 1..=9 {
            let all: Vec<Reported> = (1..=count).map(|node| reported(node, true)).collect();
            let of = |own: u64| {
                let others = all.iter().filter(|(node, ..)| node.0 != own).collect();
                neighbours(NodeId(own), others)
                    .iter()
                    .map(|(node, ..)| node.0)
                    .collect::<Vec<_>>()
            };
            for own in 1..=count {
                assert_eq!(of(own).len() as u64, (count - 1).min(4));
                assert!(
                    of(own).iter().all(|other| of(*other).contains(&own)),
                    "{own} of {count}"
                );
            }
        }
    }

    #[test]
    fn a_link_is_dead_only_if_it_has_worked_and_another_still_does() {
        let working = reported(2, true);
        let failed = reported(2, false);
        let stale = (working.0, working.1.clone(), Duration::from_secs(2));
        let mut paths = Paths::default();
        assert!((0..20).all(|_| paths.next_round(OWN, &[&failed]) == Verdict::Good));
        assert_eq!(paths.next_round(OWN, &[&working]), Verdict::Unproven);
        assert!(!paths.reaches());
        paths.answered(working.1.at);
        assert!(paths.reaches());
        assert!((0..6).all(|_| paths.next_round(OWN, &[&working]) == Verdict::Good));
        assert_eq!(paths.next_round(OWN, &[&failed]), Verdict::Unclear);
        assert_eq!(paths.next_round(OWN, &[&stale]), Verdict::Unclear);
        // A node that has just started has not been probed long enough.
        assert_eq!(
            paths.next_round(OWN, &[&working, &reported(3, true)]),
            Verdict::Good
        );
        assert_eq!(paths.next_round(OWN, &[&working]), Verdict::Dead);
        // Only a reply ends that.
        assert_eq!(
            paths.next_round(OWN, &[&failed, &reported(3, true)]),
            Verdict::Dead
        );
        paths.answered(failed.1.at);
        assert_eq!(paths.next_round(OWN, &[&failed]), Verdict::Good);
    }

    #[test]
    fn a_node_that_does_not_probe_this_one_is_no_witness() {
        let mut other = reported(2, true);
        other.1.misses = Some(Vec::new());
        let mut paths = Paths::default();
        paths.next_round(OWN, &[&other]);
        paths.answered(other.1.at);
        assert!(paths.misses().is_empty());
        assert!((0..20).all(|_| paths.next_round(OWN, &[&other]) != Verdict::Dead));
        assert_eq!(paths.misses(), [other.1.at]);
        // A node of release 0.5 is taken to probe it.
        other.1.misses = None;
        assert_eq!(paths.next_round(OWN, &[&other]), Verdict::Dead);
    }
}
