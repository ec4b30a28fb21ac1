//! Sends this node's status report to the other nodes, stores theirs, and sends them orders.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, Mutex};
use std::time::Duration;

use call::{CallId, Control, Input, NodeId};
use cluster::Mark;
use cluster::log::{SYNC_BOUNDS_US, SyncSample};
use machine::Instant;
use machine::museum::planted;

use crate::calls::actor::call::Msg;
use crate::calls::dispatcher::Dispatcher;
use crate::lock;
use crate::messages::NodeMessage;
use crate::messages::report::{Report, Reports};
use crate::sip::forwarding::socket_directory::SocketDirectory;
use crate::site::Site;
use crate::site::networks::{Published, SipSocket};
use crate::site::place::Place;
use crate::status::clocks::{Clocks, ReportedClocks};
use crate::status::health::HealthReports;
use crate::status::hook_checks::HookChecks;
use crate::status::hooks::Hooks;
use crate::status::keys::KeyReports;
use crate::status::queries::Queries;
use crate::status::traces::Traces;
use crate::takeover::home_controller::HomeController;

/// The reports that a node has stored.
#[derive(Default)]
struct NodeReports {
    received: BTreeMap<NodeId, (Report, Instant)>,
    /// The addresses of each node's own home. Those of a dead node stay.
    addresses: BTreeMap<NodeId, Vec<Published>>,
    /// The URL of each node's console and API.
    urls: BTreeMap<NodeId, String>,
    comparison: StateComparison,
    /// The commit histogram at the start of the current window.
    window_start: SyncSample,
    /// The same for the previous window.
    previous_window_start: SyncSample,
    window_began_at: Instant,
    /// Whether the node had started at the last report.
    counts_commits: bool,
}

/// The interval between reports.
const REPORT_INTERVAL: Duration = Duration::from_secs(1);
/// The interval at which a node repeats its addresses. The calls of other nodes need them, and a frame can be lost.
const ADDRESSES_INTERVAL: Duration = Duration::from_secs(5);
/// The longest that a starting node's calls wait for those addresses. Their audio has stopped meanwhile.
const ADDRESSES_WAIT_MAX: Duration = Duration::from_millis(250);
const ADDRESSES_POLL: Duration = Duration::from_millis(2);
/// The window for commit times; a report covers one to two of these.
const COMMIT_WINDOW: Duration = Duration::from_secs(10);

/// Sends this node's report to the other nodes, and receives theirs.
pub(crate) struct Reporter {
    site: Arc<Site>,
    calls: Arc<Dispatcher>,
    home_controller: Arc<HomeController>,
    reports: Mutex<NodeReports>,
    pub(crate) queries: Arc<Queries>,
    pub(crate) traces: Traces,
    pub(crate) hook_checks: Arc<HookChecks>,
    pub(crate) hooks: Hooks,
    pub(crate) health: HealthReports,
    pub(crate) keys: KeyReports,
}

impl Reporter {
    /// Creates it with no reports.
    pub(crate) fn new(
        site: Arc<Site>,
        calls: Arc<Dispatcher>,
        home_controller: Arc<HomeController>,
    ) -> Reporter {
        let queries = Arc::new(Queries::new(site.clone()));
        let traces = Traces::new(site.clone(), queries.clone());
        let hook_checks = Arc::new(HookChecks::new(
            site.clone(),
            home_controller.failed.clone(),
        ));
        let hooks = Hooks::new(site.clone());
        let health = HealthReports::new(site.clone());
        let keys = KeyReports::new(site.clone());
        Reporter {
            site,
            calls,
            home_controller,
            reports: Mutex::default(),
            queries,
            traces,
            hook_checks,
            hooks,
            health,
            keys,
        }
    }

    /// Sends the report periodically. Never returns.
    pub(crate) async fn report(self: Arc<Reporter>) {
        let began = self.site.now();
        let mut informed = BTreeMap::new();
        let home = self.site.config.own_home();
        let published = home.expect("the start has checked its name").published();
        lock(&self.reports)
            .addresses
            .insert(self.site.cluster.node(), published);
        loop {
            let now = self.site.now();
            let report = self.own_report(now.since(began));
            self.health.compare_interfaces();
            let own = self.site.cluster.node();
            let hooks = self.hooks.own();
            let frames = [
                Some(NodeMessage::Report(report.clone())),
                (!hooks.is_empty()).then_some(NodeMessage::Hooks(hooks)),
                self.health.own().map(NodeMessage::Health),
                self.keys.own().map(NodeMessage::Keys),
                self.url(own).map(NodeMessage::Url),
            ]
            .map(|message| message.as_ref().map(NodeMessage::encode));
            lock(&self.reports).received.insert(own, (report, now));
            for node in self.site.cluster.other_nodes() {
                for frame in frames.iter().flatten() {
                    self.site.cluster.send_query(node, frame.clone());
                }
                let is_due = informed
                    .get(&node)
                    .is_none_or(|at| now.since(*at) >= ADDRESSES_INTERVAL);
                if is_due && self.send_addresses(node) {
                    informed.insert(node, now);
                }
            }
            let due = now.next_tick(REPORT_INTERVAL);
            self.site.world.spawn.sleep_until(due).await;
        }
    }

    /// Sends a node this one's own addresses. Returns whether the frame has left.
    fn send_addresses(&self, to: NodeId) -> bool {
        let own = self.site.cluster.node();
        let Some(published) = lock(&self.reports).addresses.get(&own).cloned() else {
            return false;
        };
        let sockets = self.sockets().of_node(own).to_vec();
        let frame = NodeMessage::Addresses(published, sockets).encode();
        self.site.cluster.send_query(to, frame)
    }

    /// Waits briefly until the living nodes have answered this one's first report with their addresses. A restored leg
    /// whose peer is registered at one of those would otherwise take that address for lost, and leave it.
    pub(crate) async fn await_addresses(&self) {
        if planted("restored-before-addresses") {
            return;
        }
        let deadline = self.site.now() + ADDRESSES_WAIT_MAX;
        while self.lacks_addresses() && self.site.now() < deadline {
            self.site.sleep(ADDRESSES_POLL).await;
        }
    }

    fn lacks_addresses(&self) -> bool {
        let living: Vec<NodeId> = self.site.cluster.read(|state| {
            let workers = state.workers().filter(|(_, node)| node.alive);
            workers.map(|(id, _)| id).collect()
        });
        let reports = lock(&self.reports);
        living.iter().any(|id| !reports.addresses.contains_key(id))
    }

    /// The URL of a node's console and API.
    pub(crate) fn url(&self, node: NodeId) -> Option<String> {
        lock(&self.reports).urls.get(&node).cloned()
    }

    pub(crate) fn set_url(&self, node: NodeId, url: String) {
        lock(&self.reports).urls.insert(node, url);
    }

    fn sockets(&self) -> &SocketDirectory {
        &self.home_controller.switch.forwarding.sockets
    }

    fn own_report(&self, up: Duration) -> Report {
        let status = self.site.cluster.cluster().status();
        let now = self.site.now();
        let has_started = self.site.readiness.has_started();
        let recent = lock(&self.reports).since_start(status.commits, now, has_started);
        let homes = self.home_controller.homes.all();
        let ports_room = homes.iter().map(|home| (home.id, home.ports.room() as u32));
        Report {
            version: env!("CARGO_PKG_VERSION").to_owned(),
            up_s: up.as_secs(),
            ready: self.site.is_ready(),
            lease: self.site.cluster.may_send(),
            applied: status.applied,
            commit_p50_us: quantile_us(&recent, 500),
            commit_p99_us: quantile_us(&recent, 990),
            waiting: status.backlog.commands as u64,
            lights: self.site.cluster.cluster().lease_status().lights,
            marks: self.site.cluster.cluster().marks(),
            wall: Some(self.site.world.clock.wall()),
            counted: self.site.counted_time(),
            room: Some(self.room() as u64),
            relay_percent: Some(self.site.world.relay.usage().percent()),
            ports_room: ports_room.collect(),
        }
    }

    /// The further calls that this node could take now. The home with the fewest free ports counts, since an idle home
    /// does not help the callers of a full one.
    pub(crate) fn room(&self) -> usize {
        let homes = self.home_controller.homes.all();
        let by_ports = homes.iter().map(|home| home.ports.room()).min();
        by_ports
            .unwrap_or(0)
            .min(self.home_controller.overload.room())
    }

    /// Compares another node's state with this one's at the indexes that both know. A node that differs from a majority
    /// exits and sets its files aside.
    fn compare(self: &Arc<Reporter>, with: NodeId, marks: &[Mark]) {
        let cluster = self.site.cluster.cluster();
        let nodes = cluster.read(|state| state.nodes().count());
        let same = marks
            .iter()
            .filter_map(|mark| Some((mark.index, cluster.digest_at(mark.index)? == mark.digest)));
        let same: Vec<(u64, bool)> = same.collect();
        let diverged_after = lock(&self.reports).comparison.note(with, &same, nodes);
        if let Some(agreed) = diverged_after {
            tracing::error!(
                agreed,
                "this node's state differs from the majority's, so it exits; its files are kept"
            );
            let site = self.site.clone();
            let task = async move { site.cluster.cluster().mark_diverged(agreed).await };
            self.site.spawn("condemn", task);
        }
    }

    /// Drops the report of a removed node.
    pub(crate) fn forget(&self, node: NodeId) {
        lock(&self.reports).forget(node);
        self.health.forget(node);
    }

    /// The number of nodes whose state differs from this one's.
    pub(crate) fn differing(&self) -> usize {
        lock(&self.reports).comparison.differing.len()
    }

    /// The addresses of the nodes' own homes.
    pub(crate) fn published(&self) -> BTreeSet<Published> {
        lock(&self.reports)
            .addresses
            .values()
            .flatten()
            .cloned()
            .collect()
    }

    /// The newest reports of all nodes.
    pub(crate) fn reports(&self) -> Reports {
        let now = self.site.now();
        let reports = lock(&self.reports);
        reports
            .received
            .iter()
            .map(|(node, (report, at))| (*node, (report.clone(), now.since(*at))))
            .collect()
    }

    /// The wall clocks in those reports.
    pub(crate) fn clocks(&self) -> Clocks {
        let now = self.site.now();
        let mut reported = BTreeMap::new();
        for (node, (report, at)) in &lock(&self.reports).received {
            if let Some(wall) = report.wall {
                reported.insert(
                    *node,
                    ReportedClocks {
                        wall,
                        counted: report.counted,
                        age: now.since(*at),
                    },
                );
            }
        }
        Clocks::read(&self.site, &reported)
    }

    /// Ends a call, wherever it is; false if no node carries it.
    pub(crate) fn hang_up_anywhere(&self, call: CallId) -> bool {
        self.calls.hang_up(call) || self.send_to_holder(call, &NodeMessage::HangUp(call))
    }

    /// Gives an order to a call on any node; false if no node carries it.
    pub(crate) fn control_anywhere(&self, call: CallId, order: &Control) -> bool {
        let order = Box::new(order.clone());
        if self.calls.has(call) {
            return self.calls.send(call, Msg::Input(Input::Control(order)));
        }
        self.send_to_holder(call, &NodeMessage::Control(call, order))
    }

    fn send_to_holder(&self, call: CallId, message: &NodeMessage) -> bool {
        let Place::Live(holder) = self.site.cluster.locate(call) else {
            return false;
        };
        self.site.cluster.send_query(holder, message.encode())
    }

    /// Notifies a node, which may be this one, that it is being removed.
    pub(crate) fn notify_removal(self: &Arc<Reporter>, node: NodeId) {
        if node == self.site.cluster.node() {
            self.home_controller.depart();
        } else {
            // If the frame is lost, the node that runs the removal sees that the target stays.
            let frame = NodeMessage::Depart.encode();
            self.site.cluster.send_query(node, frame);
        }
    }

    pub(crate) fn receive_report(self: &Arc<Reporter>, from: NodeId, report: Report) {
        self.home_controller.note_report(from);
        let candidates = &self.home_controller.switch.invites.candidates;
        candidates.note_room(from, report.room.unwrap_or(0));
        self.compare(from, &report.marks);
        // A node that has just started waits for them. Its next reports make up for a lost frame.
        if report.up_s < 3 {
            self.send_addresses(from);
        }
        let now = self.site.now();
        lock(&self.reports).received.insert(from, (report, now));
    }

    pub(crate) fn set_addresses(&self, node: NodeId, all: Vec<Published>, sockets: Vec<SipSocket>) {
        self.sockets().insert(node, sockets);
        lock(&self.reports).addresses.insert(node, all);
    }
}

impl NodeReports {
    fn forget(&mut self, node: NodeId) {
        self.received.remove(&node);
        self.addresses.remove(&node);
        self.urls.remove(&node);
        self.comparison.differing.remove(&node);
    }

    /// The recent commits, without those of the node's start. They wait for an election, and would make a healthy
    /// node look slow.
    fn since_start(&mut self, sample: SyncSample, now: Instant, has_started: bool) -> SyncSample {
        if !self.counts_commits {
            self.previous_window_start = sample;
            self.window_start = sample;
            self.window_began_at = now;
            self.counts_commits = has_started;
        }
        self.recent(sample, now)
    }

    /// The histogram of recent commits.
    fn recent(&mut self, sample: SyncSample, now: Instant) -> SyncSample {
        if now.since(self.window_began_at) >= COMMIT_WINDOW {
            self.previous_window_start = self.window_start;
            self.window_start = sample;
            self.window_began_at = now;
        }
        let mut recent = sample;
        for (bucket, before) in recent
            .buckets
            .iter_mut()
            .zip(self.previous_window_start.buckets)
        {
            *bucket = bucket.saturating_sub(before);
        }
        recent.count = recent.buckets.iter().sum();
        recent
    }
}

/// The comparison of this node's state with the others'.
#[derive(Debug, Default)]
struct StateComparison {
    /// The last index at which some other node had the same.
    agreed: u64,
    differing: BTreeSet<NodeId>,
    has_diverged: bool,
}

impl StateComparison {
    /// Records for some indexes whether both nodes had the same state. Returns the last agreed index once a majority of
    /// the nodes differs from this one.
    fn note(&mut self, with: NodeId, same: &[(u64, bool)], nodes: usize) -> Option<u64> {
        let mut differs = false;
        for &(index, is_same) in same {
            if is_same {
                self.agreed = self.agreed.max(index);
            } else {
                differs = true;
            }
        }
        if differs {
            self.differing.insert(with);
        } else if !same.is_empty() {
            self.differing.remove(&with);
        }
        let is_outvoted = self.differing.len() * 2 > nodes && !self.has_diverged;
        self.has_diverged |= is_outvoted;
        is_outvoted.then_some(self.agreed)
    }
}

/// A quantile in microseconds, as the upper bound of its bucket.
fn quantile_us(sample: &SyncSample, permille: u64) -> u64 {
    let wanted = (sample.count * permille).div_ceil(1000);
    let mut seen = 0;
    for (index, count) in sample.buckets.iter().enumerate() {
        seen += count;
        if seen >= wanted && wanted > 0 {
            return SYNC_BOUNDS_US
                .get(index)
                .or(SYNC_BOUNDS_US.last())
                .copied()
                .unwrap_or(0);
        }
    }
    0
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_node_that_differs_from_a_majority_has_diverged() {
        let two = NodeId(2);
        let three = NodeId(3);
        let mut good = StateComparison::default();
        assert_eq!(good.note(two, &[(32, true), (48, true)], 3), None);
        assert_eq!(
            good.note(three, &[(48, false)], 3),
            None,
            "one of three is not most of them"
        );
        assert_eq!(good.differing.len(), 1);
        let mut bad = StateComparison::default();
        bad.note(two, &[(48, true), (64, false)], 3);
        assert_eq!(bad.note(three, &[(64, false)], 3), Some(48));
        assert_eq!(bad.note(two, &[(80, false)], 3), None, "once is enough");
    }

    #[test]
    fn a_commit_that_waited_for_the_first_election_is_in_no_percentile() {
        let at = |s| Instant::ZERO + Duration::from_secs(s);
        let mut reports = NodeReports::default();
        let mut sample = SyncSample::default();
        reports.since_start(sample, at(0), false);
        // The bounds of these buckets are 1 s and 2 ms.
        sample.buckets[13] = 1;
        reports.since_start(sample, at(1), true);
        sample.buckets[8] = 1;
        let recent = reports.since_start(sample, at(2), true);
        assert_eq!(quantile_us(&recent, 990), 2_000);
        sample.buckets[13] = 2;
        let recent = reports.since_start(sample, at(3), true);
        assert_eq!(quantile_us(&recent, 990), 1_000_000);
    }

    #[test]
    fn percentiles_are_the_bounds_of_their_buckets_over_the_last_spans() {
        let at = |s| Instant::ZERO + Duration::from_secs(s);
        let mut sample = SyncSample::default();
        // 98 commits within 200 us, two within 8 ms: by hand, the 50th of 100 is in the fourth bucket, the 99th
        // in the eleventh.
        sample.buckets[3] = 98;
        sample.buckets[10] = 2;
        sample.count = 100;
        let mut reports = NodeReports::default();
        let recent = reports.recent(sample, at(1));
        assert_eq!(
            (quantile_us(&recent, 500), quantile_us(&recent, 990)),
            (200, 8_000)
        );
        // Commits older than two windows no longer count.
        reports.recent(sample, at(11));
        reports.recent(sample, at(22));
        assert_eq!(quantile_us(&reports.recent(sample, at(33)), 500), 0);
    }
}
