//! Notifies the node that maintains a registration when its registrar has failed a call or a probe.
//!
//! A frame is `HOST_FAILED is_silent(1) address(19)`. Nothing is committed: a frame that is lost is replaced by the next
//! failure.

use std::collections::{BTreeMap, BTreeSet};
use std::net::SocketAddr;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use call::{HostFailure, NodeId};
use machine::Instant;
use trace::{push_address, read_address};

use crate::lock;
use crate::site::Site;

/// The recent failures of carriers' hosts.
pub(crate) struct FailedHosts {
    site: Arc<Site>,
    /// When this node last reported each.
    reported: Mutex<Failures>,
    /// When each was last reported to this node.
    received: Mutex<Failures>,
}

type Failures = BTreeMap<(SocketAddr, HostFailure), Instant>;

impl FailedHosts {
    pub(crate) fn new(site: Arc<Site>) -> FailedHosts {
        FailedHosts {
            site,
            reported: Mutex::default(),
            received: Mutex::default(),
        }
    }

    /// Reports a failure to the nodes that are registered at that host.
    pub(crate) fn report(&self, host: SocketAddr, failure: HostFailure) {
        let now = self.site.now();
        {
            let mut reported = lock(&self.reported);
            reported.retain(|_, at| now.since(*at) < REPORT_INTERVAL);
            if reported.contains_key(&(host, failure)) {
                return;
            }
            reported.insert((host, failure), now);
        }
        for node in self.registered_at(host) {
            if node == self.site.cluster.node() {
                self.note(host, failure);
            } else {
                let mut frame = vec![HOST_FAILED, u8::from(failure == HostFailure::Silent)];
                push_address(&mut frame, host);
                self.site.cluster.send_query(node, frame);
            }
        }
    }

    /// Handles a frame from another node. Returns whether it is a report.
    pub(crate) fn receive(&self, frame: &[u8]) -> bool {
        let [HOST_FAILED, is_silent, address @ ..] = frame else {
            return false;
        };
        if let Some(host) = read_address(address) {
            let failure = if *is_silent == 1 {
                HostFailure::Silent
            } else {
                HostFailure::Rejected
            };
            self.note(host, failure);
        }
        true
    }

    /// Whether a host has failed in this way after `since`.
    pub(crate) fn has_failed(
        &self,
        host: SocketAddr,
        failure: HostFailure,
        since: Instant,
    ) -> bool {
        lock(&self.received)
            .get(&(host, failure))
            .is_some_and(|at| *at > since)
    }

    fn note(&self, host: SocketAddr, failure: HostFailure) {
        let now = self.site.now();
        let mut received = lock(&self.received);
        received.retain(|_, at| now.since(*at) < KEPT);
        received.insert((host, failure), now);
    }

    fn registered_at(&self, host: SocketAddr) -> BTreeSet<NodeId> {
        self.site.cluster.read(|state| {
            let mut nodes = BTreeSet::new();
            for (_, _, registration) in state.outbound_registrations() {
                if registration
                    .way
                    .as_ref()
                    .is_some_and(|(route, _)| route.address == host)
                {
                    nodes.insert(registration.node);
                }
            }
            nodes
        })
    }
}

/// The kind of query frame; `status/reporter.rs` has the others.
const HOST_FAILED: u8 = 26;
/// The least time between two reports of one failure.
const REPORT_INTERVAL: Duration = Duration::from_secs(1);
/// Longer than a registration waits before it acts on a failure.
const KEPT: Duration = Duration::from_secs(120);
