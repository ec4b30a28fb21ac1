//! Whether faults disturb the world. The oracle's deadlines run only while they don't.

use std::ops::Range;
use std::time::Duration;

use machine::Instant;

use crate::world::DETECT;
use crate::world::fault::{Fault, Kind, Who};
use crate::world::members::Members;
use crate::world::plan::Plan;
use crate::world::plan::script::Outage;
use crate::world::services::{Health, Service};

/// The faults and outages of a world so far.
pub(super) struct Conditions {
    faults: Vec<Fault>,
    outages: Vec<Outage>,
    /// Whether a wall clock is set at some time.
    pub has_wrong_clock: bool,
    /// The times in which a fault lasted, or the cluster changed or lacked a holder for a floating home, each with its recovery.
    disturbances: Vec<Range<Instant>>,
    /// The id and process number of each ready node, its leader, and the sum of the epochs of all homes.
    cluster: Vec<(u64, u64, Option<u64>, u64)>,
    /// When that changed.
    changes: Vec<Instant>,
}

impl Conditions {
    pub fn new(plan: &Plan) -> Conditions {
        Conditions {
            faults: plan.faults.clone(),
            outages: plan.outages.clone(),
            has_wrong_clock: plan.has_wrong_clock(),
            disturbances: Vec::new(),
            cluster: Vec::new(),
            changes: Vec::new(),
        }
    }

    pub fn observe(&mut self, now: Instant, members: &Members) {
        let mut cluster = Vec::new();
        let mut is_serving = true;
        for id in members.up() {
            let Some(node) = members.handle(id).filter(|node| node.is_ready()) else {
                continue;
            };
            let epochs = node.cluster().read(|state| {
                is_serving &= state
                    .homes()
                    .all(|(_, home)| home.floating().is_none() || home.holder.is_some());
                state.homes().map(|(_, home)| home.epoch.0).sum()
            });
            let process_number = members.process(id).map_or(0, |process| process.number());
            cluster.push((
                id,
                process_number,
                node.cluster().status().leader.map(|leader| leader.0),
                epochs,
            ));
        }
        let has_begun = self
            .faults
            .iter()
            .any(|fault| fault.from <= now && !is_harmless(fault));
        let has_changed = cluster != self.cluster || cluster.is_empty() || !is_serving;
        if has_begun && has_changed || self.faults.iter().any(|fault| disturbs(fault, now)) {
            match self.disturbances.last_mut() {
                Some(last) if now <= last.end => last.end = now + RECOVERY,
                _ => self.disturbances.push(now..now + RECOVERY),
            }
        }
        if cluster != self.cluster {
            self.changes.push(now);
        }
        self.cluster = cluster;
    }

    /// Whether the cluster has had the time to recover from the last fault. A node may be down meanwhile.
    pub fn is_calm(&self, now: Instant) -> bool {
        self.disturbances.last().is_none_or(|last| now > last.end)
    }

    /// Whether a fault of one of these kinds lasted at some time of an interval.
    pub fn had_fault(&self, kinds: &[Kind], from: Instant, until: Instant) -> bool {
        self.faults.iter().any(|fault| {
            kinds.contains(&fault.kind) && fault.from <= until && from <= end_of(fault)
        })
    }

    /// The end of the long outage that explains why a transaction has timed out at this time.
    pub fn outage_of_timeout(&self, at: Instant) -> Option<Instant> {
        self.faults
            .iter()
            .find(|fault| fault.explains_timeout(at))
            .map(|fault| fault.until)
    }

    /// The disturbances that may have delayed a message of this time, or else an empty range there.
    pub fn disturbance_at(&self, at: Instant) -> Range<Instant> {
        // A pause or a partition shows only when it is detected, and a retransmission may follow the recovery.
        self.disturbances
            .iter()
            .filter(|span| (span.start - DETECT..span.end + RECOVERY).contains(&at))
            .fold(at..at, |all, span| {
                all.start.min(span.start)..span.end + RECOVERY
            })
    }

    /// The health of a service; `None` stands for the recorders.
    pub fn health(&self, service: Option<Service>, now: Instant) -> Health {
        let is_now = |outage: &&Outage| {
            outage.service == service && (outage.from..outage.until).contains(&now)
        };
        self.outages
            .iter()
            .find(is_now)
            .map_or(Health::Good, |outage| outage.health)
    }

    /// Whether a service failed or hung at some time of an interval. Slowness excuses nothing.
    pub fn had_outage(&self, service: Option<Service>, from: Instant, until: Instant) -> bool {
        let mut outages = self
            .outages
            .iter()
            .filter(|outage| matches!(outage.health, Health::Failing | Health::Hanging));
        outages.any(|outage| {
            outage.service == service && outage.from <= until && from <= outage.until + RECOVERY
        })
    }

    /// The services that are not in good health.
    pub fn unhealthy(&self, now: Instant) -> impl Iterator<Item = Option<Service>> {
        self.outages
            .iter()
            .filter(move |outage| (outage.from..outage.until).contains(&now))
            .map(|outage| outage.service)
    }

    /// Whether a node, the leader or a home changed in an interval, or in the recovery after it.
    pub fn has_cluster_changed(&self, from: Instant, until: Instant) -> bool {
        self.changes
            .iter()
            .any(|at| (from..=until + RECOVERY).contains(at))
    }
}

/// Faults that the parties of conversations must not notice.
const fn is_harmless(fault: &Fault) -> bool {
    fault.kind.needs_names() || matches!(fault.who, Who::Peer(_)) || fault.kind.is_unnoticed()
}

fn disturbs(fault: &Fault, now: Instant) -> bool {
    // Their effect shows as a change of the cluster, so their node's downtime is no excuse.
    let is_observed = matches!(
        fault.kind,
        Kind::Crash
            | Kind::CrashAtSync
            | Kind::LongPause
            | Kind::OldProgram
            | Kind::CopyRestored
            | Kind::GuardMute
    );
    !is_harmless(fault)
        && !is_observed
        && (fault.from..=end_of(fault) + Duration::from_millis(100)).contains(&now)
}

/// The end of a fault's direct effects.
fn end_of(fault: &Fault) -> Instant {
    match fault.kind {
        Kind::Delay => fault.until + Duration::from_micros(fault.amount.unsigned_abs()),
        Kind::TcpHalfOpen => fault.from,
        Kind::Corruption => fault.until + Duration::from_secs(5),
        _ => fault.until,
    }
}

/// A takeover, and a retransmission after it.
const RECOVERY: Duration = Duration::from_millis(2_500);
