//! Judges a node's dead links and missing default routes, by comparing its networks with those of the other nodes.
//!
//! A fault that all nodes have must not keep them from serving the peers that they still reach.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use machine::Instant;

use crate::site::health::{Aspect, NetworkId, Networks, OtherNode, Problem, Severity};

/// The faults of this node's networks.
#[derive(Debug, Default)]
pub(super) struct NetworkFaults {
    /// Why each network's link does not work; `None` if it does.
    links: BTreeMap<NetworkId, Option<String>>,
    routes: BTreeMap<NetworkId, Route>,
}

/// The default route of a network.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Route {
    Present,
    /// It has been missing since this time.
    Lost(Instant),
    /// There has never been one, so the node may need none.
    NeverSeen,
}

impl NetworkFaults {
    pub(super) fn set_links(&mut self, links: BTreeMap<NetworkId, Option<String>>) {
        self.links = links;
    }

    pub(super) fn set_route(&mut self, now: Instant, network: &NetworkId, is_present: bool) {
        let route = self
            .routes
            .entry(network.clone())
            .or_insert(Route::NeverSeen);
        if is_present {
            *route = Route::Present;
        } else if *route == Route::Present {
            *route = Route::Lost(now);
        }
    }

    /// The networks that have a default route, or have had one.
    pub(super) fn routed(&self) -> impl Iterator<Item = &NetworkId> {
        self.routes
            .iter()
            .filter(|(_, route)| **route != Route::NeverSeen)
            .map(|(network, _)| network)
    }

    /// The state that the other nodes compare theirs with.
    pub(super) fn networks(&self) -> Networks {
        let mut networks = Networks::default();
        for (network, fault) in &self.links {
            networks.links.insert(network.clone(), fault.is_none());
        }
        for (network, route) in &self.routes {
            networks
                .routes
                .insert(network.clone(), *route == Route::Present);
        }
        networks
    }

    pub(super) fn problems(&self, now: Instant, others: &[OtherNode]) -> Vec<Problem> {
        let has_working_link = self.links.values().any(Option::is_none);
        let mut problems = Vec::new();
        for fault in self.links.values().flatten().collect::<BTreeSet<_>>() {
            let is_everywhere = others.iter().all(|other| self.shares_fault(other, fault));
            let severity = if has_working_link && is_everywhere {
                Severity::Urgent
            } else {
                Severity::StopsCalls
            };
            problems.push(problem(severity, fault.clone()));
        }
        for network in self.routes.keys() {
            if let Some(problem) = self.route_problem(now, network, others)
                && !problems.contains(&problem)
            {
                problems.push(problem);
            }
        }
        problems
    }

    /// Whether another node would be a better holder, because of a default route that this one lacks.
    pub(super) fn lacks_route_of(&self, others: &[OtherNode]) -> bool {
        let mut networks = self.routes.keys();
        networks.any(|network| self.routed_elsewhere_at(network, others).is_some())
    }

    /// Whether the networks that have this fault are dead at another node too, for whatever reason.
    fn shares_fault(&self, other: &OtherNode, fault: &str) -> bool {
        let work_there: Vec<bool> = self
            .links
            .iter()
            .filter(|(_, own)| own.as_deref() == Some(fault))
            .filter_map(|(network, _)| other.networks.links.get(network).copied())
            .collect();
        if work_there.is_empty() {
            // A node of release 0.5 reports only its messages.
            return other.messages.contains(fault);
        }
        !work_there.contains(&true)
    }

    fn route_problem(
        &self,
        now: Instant,
        network: &NetworkId,
        others: &[OtherNode],
    ) -> Option<Problem> {
        if matches!(self.links.get(network), Some(Some(_))) {
            // The dead link is the cause, and is reported.
            return None;
        }
        let elsewhere_at = self.routed_elsewhere_at(network, others);
        let family = network.family();
        match *self.routes.get(network)? {
            Route::Lost(at) if now >= at + ROUTE_GRACE => {
                // An earlier report may be from a node that was about to lose its route too.
                let severity = if elsewhere_at >= Some(at + ROUTE_GRACE) {
                    Severity::StopsCalls
                } else {
                    Severity::Urgent
                };
                let message = format!("the {family} default route is gone: add it again");
                Some(problem(severity, message))
            }
            Route::NeverSeen if elsewhere_at.is_some() => {
                let message = format!(
                    "there is no {family} default route, so virtual IPs prefer the nodes that have one: add it"
                );
                Some(problem(Severity::Note, message))
            }
            Route::Present | Route::Lost(_) | Route::NeverSeen => None,
        }
    }

    /// If a network has no default route here, the time of the latest report of a node that has one. A node that lacks
    /// another of this node's routes is no better, and does not count.
    fn routed_elsewhere_at(&self, network: &NetworkId, others: &[OtherNode]) -> Option<Instant> {
        if self.has_route(network) {
            return None;
        }
        others
            .iter()
            .filter(|other| other.networks.routes.get(network) == Some(&true))
            .filter(|other| !self.has_route_missing_at(other))
            .map(|other| other.reported_at)
            .max()
    }

    fn has_route_missing_at(&self, other: &OtherNode) -> bool {
        let mut routes = other.networks.routes.iter();
        routes.any(|(network, is_present)| !is_present && self.has_route(network))
    }

    fn has_route(&self, network: &NetworkId) -> bool {
        self.routes.get(network) == Some(&Route::Present)
    }
}

fn problem(severity: Severity, message: String) -> Problem {
    Problem {
        aspect: Aspect::Interface,
        severity,
        message,
    }
}

/// A default route that is back within this time moves no home.
const ROUTE_GRACE: Duration = Duration::from_secs(1);

#[cfg(test)]
mod tests {
    use super::*;
    use Severity::{Note, StopsCalls, Urgent};

    fn at(ms: u64) -> Instant {
        Instant::ZERO + Duration::from_millis(ms)
    }

    /// A value for each of two networks.
    fn both<T>(values: [T; 2]) -> BTreeMap<NetworkId, T> {
        let networks = ["IPv4/a", "IPv6/b"].map(|name| NetworkId(name.to_owned()));
        networks.into_iter().zip(values).collect()
    }

    fn severities(faults: &NetworkFaults, now_ms: u64, others: &[OtherNode]) -> Vec<Severity> {
        let problems = faults.problems(at(now_ms), others);
        problems.iter().map(|problem| problem.severity).collect()
    }

    fn with_routes(reported_ms: u64, routes: [bool; 2]) -> OtherNode {
        OtherNode {
            networks: Networks {
                routes: both(routes),
                ..Networks::default()
            },
            reported_at: at(reported_ms),
            ..OtherNode::default()
        }
    }

    fn set_routes(faults: &mut NetworkFaults, now_ms: u64, routes: [bool; 2]) {
        for (network, is_present) in both(routes) {
            faults.set_route(at(now_ms), &network, is_present);
        }
    }

    #[test]
    fn a_dead_link_stops_calls_unless_its_network_is_dead_everywhere_and_another_works() {
        let other = |message: &str, links| OtherNode {
            networks: Networks {
                links,
                ..Networks::default()
            },
            messages: [message.to_owned()].into(),
            ..OtherNode::default()
        };
        let same = || other("ens7", both([true, false]));
        let mut faults = NetworkFaults::default();
        faults.set_links(both([None, Some("eth2".to_owned())]));
        assert_eq!(severities(&faults, 0, &[]), [Urgent]);
        for (third, expected) in [
            (same(), Urgent),
            (other("eth2", both([false, true])), StopsCalls),
            (other("eth2", BTreeMap::new()), Urgent),
            (other("eth3", BTreeMap::new()), StopsCalls),
        ] {
            assert_eq!(severities(&faults, 0, &[same(), third]), [expected]);
        }
        faults.set_links(both([Some("eth2".to_owned()), Some("eth2".to_owned())]));
        assert_eq!(
            severities(&faults, 0, &[other("eth2", both([false, false]))]),
            [StopsCalls]
        );
    }

    #[test]
    fn a_lost_route_stops_calls_only_if_a_better_node_has_reported_since() {
        let mut faults = NetworkFaults::default();
        set_routes(&mut faults, 0, [true, true]);
        set_routes(&mut faults, 5_000, [false, true]);
        set_routes(&mut faults, 5_900, [false, true]);
        assert_eq!(
            severities(&faults, 5_900, &[with_routes(5_900, [true, true])]),
            []
        );
        for (other, expected) in [
            (with_routes(6_000, [true, true]), StopsCalls),
            (with_routes(5_900, [true, true]), Urgent),
            (with_routes(6_000, [false, true]), Urgent),
            (with_routes(6_000, [true, false]), Urgent),
            (OtherNode::default(), Urgent),
        ] {
            assert_eq!(severities(&faults, 6_000, &[other]), [expected]);
        }
        set_routes(&mut faults, 7_000, [true, true]);
        assert_eq!(severities(&faults, 7_000, &[]), []);
    }

    #[test]
    fn a_node_that_never_had_a_route_is_only_the_last_choice() {
        let mut faults = NetworkFaults::default();
        set_routes(&mut faults, 0, [false, false]);
        let alike = [with_routes(9_000, [false, false])];
        assert_eq!(severities(&faults, 9_000, &alike), []);
        assert!(!faults.lacks_route_of(&alike));
        let routed = [with_routes(9_000, [true, false])];
        assert_eq!(severities(&faults, 9_000, &routed), [Note]);
        assert!(faults.lacks_route_of(&routed));
    }
}
