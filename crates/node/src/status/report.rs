//! The status report that each node sends to the others every second, so that any node can show the status of all.
//!
//! A frame is `REPORT count(1) number(8)… lights(1) [node(8) light(1)]… version`. Numbers may be appended; a node reads
//! those that it knows.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, Mutex};
use std::time::Duration;

use call::{CallId, NodeId};
use call::{Control, Input};
use cluster::Mark;
use cluster::detector::Liveness;
use cluster::log::{SYNC_BOUNDS_US, SyncSample};
use machine::{ClusterTime, Instant, WallTime};

use crate::calls::actor::call::Msg;
use crate::calls::dispatcher::Dispatcher;
use crate::lock;
use crate::site::Site;
use crate::site::networks::Published;
use crate::status::addresses::{self, ADDRESSES};
use crate::status::clocks::{Clocks, ReportedClocks};
use crate::status::health::{HEALTH, HealthReports};
use crate::status::hooks::{HOOKS, Hooks};
use crate::status::keys::{KEYS, KeyReports};
use crate::status::traces::{SOUND, TRACE, TRACED, Traces};
use crate::takeover::home_keeper::HomeKeeper;

/// The status report of a node.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Report {
    /// The release of its program.
    pub version: String,
    /// The uptime of its process, in seconds.
    pub up_s: u64,
    /// Whether it takes new calls.
    pub ready: bool,
    /// Whether it has the lease to send from its homes.
    pub lease: bool,
    /// The index of the last batch that it has applied.
    pub applied: u64,
    /// The median of its recent commit times in microseconds; 0 if there were no commits.
    pub commit_p50_us: u64,
    /// The 99th percentile of the same.
    pub commit_p99_us: u64,
    /// Commands that wait for their commit.
    pub waiting: u64,
    /// Its view of the other nodes' liveness. Only the leader has contact with all of them.
    pub lights: Vec<(NodeId, Liveness)>,
    /// The digests of its state at some log indexes.
    pub marks: Vec<Mark>,
    /// Its wall clock. Releases up to 0.3 do not report it.
    pub wall: Option<WallTime>,
    /// The cluster's elapsed time with outages, by its monotonic clock. `None` if it has not known that since its start.
    pub counted: Option<ClusterTime>,
}

/// The newest reports, and how long ago each came.
pub type Reports = BTreeMap<NodeId, (Report, Duration)>;

/// The reports that a node has stored.
#[derive(Default)]
struct NodeReports {
    received: BTreeMap<NodeId, (Report, Instant)>,
    /// The addresses of each node's own home. Those of a dead node stay.
    addresses: BTreeMap<NodeId, Vec<Published>>,
    compared: Compared,
    /// The commit histograms at the start of the current and of the previous window, and the start time of the current
    /// one.
    commits: (SyncSample, SyncSample, Instant),
}

/// The kinds of query frames between nodes; `refusals.rs`, `failed_hosts.rs` and `shared_names.rs` have more.
const REPORT: u8 = 0;
const HANG_UP: u8 = 1;
const DEPART: u8 = 2;
const CONTROL: u8 = 16;
/// The maximum number of indexes that are compared: one of each kind.
const MARKS_MAX: usize = 5;
/// The interval between reports.
const EVERY: Duration = Duration::from_secs(1);
/// The interval at which a node repeats its addresses.
const ADDRESSES_EVERY: Duration = Duration::from_secs(60);
/// The window for commit times; a report covers one to two of these.
const SPAN: Duration = Duration::from_secs(10);

/// Sends this node's report to the other nodes, and receives theirs.
pub(crate) struct Reporter {
    site: Arc<Site>,
    calls: Arc<Dispatcher>,
    keeper: Arc<HomeKeeper>,
    reports: Mutex<NodeReports>,
    pub(crate) traces: Arc<Traces>,
    pub(crate) hooks: Hooks,
    pub(crate) health: HealthReports,
    pub(crate) keys: KeyReports,
}

impl Reporter {
    /// Creates it with no reports.
    pub(crate) fn new(
        site: Arc<Site>,
        calls: Arc<Dispatcher>,
        keeper: Arc<HomeKeeper>,
    ) -> Reporter {
        let traces = Arc::new(Traces::new(site.clone()));
        let hooks = Hooks::new(site.clone());
        let health = HealthReports::new(site.clone());
        let keys = KeyReports::new(site.clone());
        Reporter {
            site,
            calls,
            keeper,
            reports: Mutex::default(),
            traces,
            hooks,
            health,
            keys,
        }
    }

    /// Sends the report periodically. Never returns.
    pub(crate) async fn report(self: Arc<Reporter>) {
        let began = self.site.now();
        let mut informed = BTreeMap::new();
        let published = self
            .site
            .config
            .own_home()
            .map(|home| home.published())
            .unwrap_or_default();
        lock(&self.reports)
            .addresses
            .insert(self.site.cluster.node(), published.clone());
        loop {
            let now = self.site.now();
            let report = self.own_report(now.since(began));
            self.health.compare_interfaces();
            let frames = [
                Some(write(&report)),
                self.hooks.frame(),
                self.health.frame(),
                self.keys.frame(),
            ];
            let own = self.site.cluster.node();
            lock(&self.reports).received.insert(own, (report, now));
            let others = self
                .site
                .cluster
                .read(|state| state.nodes().map(|(id, _)| id).collect::<Vec<_>>());
            for node in others.into_iter().filter(|node| *node != own) {
                for frame in frames.iter().flatten() {
                    self.site.cluster.ask(node, frame.clone());
                }
                // A node that has just started, or has missed the frame, gets it soon.
                let is_new = lock(&self.reports)
                    .received
                    .get(&node)
                    .is_some_and(|(report, _)| report.up_s < 3);
                let is_due = informed
                    .get(&node)
                    .is_none_or(|at| now.since(*at) >= ADDRESSES_EVERY);
                if (is_new || is_due) && self.site.cluster.ask(node, addresses::write(&published)) {
                    informed.insert(node, now);
                }
            }
            self.site
                .world
                .spawn
                .sleep_until(now.next_tick(EVERY))
                .await;
        }
    }

    fn own_report(&self, up: Duration) -> Report {
        let status = self.site.cluster.cluster().status();
        let now = self.site.now();
        let recent = lock(&self.reports).recent(status.commits, now);
        Report {
            version: env!("CARGO_PKG_VERSION").to_owned(),
            up_s: up.as_secs(),
            ready: self.site.is_ready(),
            lease: self.site.cluster.may_send(),
            applied: status.applied,
            commit_p50_us: within(&recent, 500),
            commit_p99_us: within(&recent, 990),
            waiting: status.backlog.commands as u64,
            lights: self.site.cluster.cluster().standing().lights,
            marks: self.site.cluster.cluster().marks(),
            wall: Some(self.site.world.clock.wall()),
            counted: self.site.counted_time(),
        }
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
        let condemned = lock(&self.reports).compared.note(with, &same, nodes);
        if let Some(agreed) = condemned {
            tracing::error!(
                agreed,
                "this node's state differs from the majority's, so it exits; its files are kept"
            );
            let site = self.site.clone();
            let task = async move { site.cluster.cluster().condemn(agreed).await };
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
        lock(&self.reports).compared.differing.len()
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
        if self.calls.hang_up(call) {
            return true;
        }
        let Some(holder) = self.site.cluster.holder_of(call) else {
            return false;
        };
        let mut frame = vec![HANG_UP];
        frame.extend(call.0.to_be_bytes());
        self.site.cluster.ask(holder, frame)
    }

    /// Gives an order to a call on any node; false if no node carries it.
    pub(crate) fn control_anywhere(&self, call: CallId, order: &Control) -> bool {
        if self.calls.has(call) {
            return self
                .calls
                .send(call, Msg::input(Input::Control(Box::new(order.clone()))));
        }
        let frame = [
            &[CONTROL][..],
            &call.0.to_be_bytes(),
            &serde_json::to_vec(order).unwrap_or_default(),
        ]
        .concat();
        self.site
            .cluster
            .holder_of(call)
            .is_some_and(|holder| self.site.cluster.ask(holder, frame))
    }

    /// Notifies a node, which may be this one, that it is being removed.
    pub(crate) fn notify_removal(self: &Arc<Reporter>, node: NodeId) {
        if node == self.site.cluster.node() {
            self.keeper.depart();
        } else {
            // If the frame is lost, the node that runs the removal sees that the target stays.
            self.site.cluster.ask(node, vec![DEPART]);
        }
    }

    /// A frame came from another node.
    pub(crate) fn asked(self: &Arc<Reporter>, from: NodeId, bytes: &[u8]) {
        match bytes.split_first() {
            Some((&REPORT, rest)) => {
                if let Some(report) = read(rest) {
                    self.keeper.note_report(from);
                    self.compare(from, &report.marks);
                    lock(&self.reports)
                        .received
                        .insert(from, (report, self.site.now()));
                }
            }
            Some((&HANG_UP, rest)) => {
                if let Some(call) = rest.first_chunk().map(|id| CallId(u64::from_be_bytes(*id))) {
                    self.calls.hang_up(call);
                }
            }
            Some((&CONTROL, rest)) => {
                if let Some((id, Some(order))) = rest
                    .split_first_chunk()
                    .map(|(id, order)| (id, serde_json::from_slice::<Control>(order).ok()))
                {
                    self.calls.send(
                        CallId(u64::from_be_bytes(*id)),
                        Msg::input(Input::Control(Box::new(order))),
                    );
                }
            }
            Some((&ADDRESSES, rest)) => {
                lock(&self.reports)
                    .addresses
                    .insert(from, addresses::read(rest));
            }
            Some((&DEPART, _)) => self.keeper.depart(),
            Some((&HEALTH, rest)) => self.health.receive(from, rest),
            Some((&HOOKS, rest)) => self.hooks.receive(from, rest),
            Some((&KEYS, rest)) => self.keys.receive(from, rest),
            Some((&what @ (TRACE | SOUND), rest)) => {
                let Some(answer) = self.traces.question(what, rest) else {
                    return;
                };
                let site = self.site.clone();
                // If the reply is lost, the requester lists this node as silent.
                let task = async move {
                    site.cluster.ask(from, answer.await);
                };
                self.site.spawn("trace", task);
            }
            Some((&TRACED, rest)) => self.traces.answer(from, rest),
            // An unknown query from a newer release.
            _ => {}
        }
    }
}

impl NodeReports {
    fn forget(&mut self, node: NodeId) {
        self.received.remove(&node);
        self.addresses.remove(&node);
        self.compared.differing.remove(&node);
    }

    /// The histogram of recent commits.
    fn recent(&mut self, sample: SyncSample, now: Instant) -> SyncSample {
        if now.since(self.commits.2) >= SPAN {
            self.commits = (sample, self.commits.0, now);
        }
        let mut recent = sample;
        for (bucket, before) in recent.buckets.iter_mut().zip(self.commits.1.buckets) {
            *bucket = bucket.saturating_sub(before);
        }
        recent.count = recent.buckets.iter().sum();
        recent
    }
}

/// The comparison of this node's state with the others'.
#[derive(Debug, Default)]
struct Compared {
    /// The last index at which some other node had the same.
    agreed: u64,
    differing: BTreeSet<NodeId>,
    is_condemned: bool,
}

impl Compared {
    /// Records for some indexes whether both nodes had the same state. Returns the last agreed index once a majority of
    /// the nodes differs from this one.
    fn note(&mut self, with: NodeId, same: &[(u64, bool)], nodes: usize) -> Option<u64> {
        let (agreed, other) = same
            .iter()
            .partition::<Vec<(u64, bool)>, _>(|(_, same)| *same);
        self.agreed = agreed
            .iter()
            .map(|(index, _)| *index)
            .chain([self.agreed])
            .max()
            .unwrap_or_default();
        if !other.is_empty() {
            self.differing.insert(with);
        } else if !same.is_empty() {
            self.differing.remove(&with);
        }
        let is_outvoted = self.differing.len() * 2 > nodes && !self.is_condemned;
        self.is_condemned |= is_outvoted;
        is_outvoted.then_some(self.agreed)
    }
}

/// A quantile in microseconds, as the upper bound of its bucket.
fn within(sample: &SyncSample, permille: u64) -> u64 {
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

fn write(report: &Report) -> Vec<u8> {
    let numbers = [
        report.up_s,
        u64::from(report.ready),
        u64::from(report.lease),
        report.applied,
        report.commit_p50_us,
        report.commit_p99_us,
        report.waiting,
    ];
    let marks = report
        .marks
        .iter()
        .take(MARKS_MAX)
        .flat_map(|mark| [mark.index, mark.digest]);
    let marks = marks.chain(std::iter::repeat(0)).take(2 * MARKS_MAX);
    let wall = report.wall.map(|wall| wall.0.cast_unsigned());
    let counted = wall.map(|_| report.counted.map_or(0, |time| time.0));
    let numbers: Vec<u64> = numbers
        .into_iter()
        .chain(marks)
        .chain(wall)
        .chain(counted)
        .collect();
    let mut out = vec![REPORT, numbers.len() as u8];
    for number in &numbers {
        out.extend(number.to_be_bytes());
    }
    let lights = &report.lights[..report.lights.len().min(usize::from(u8::MAX))];
    out.push(lights.len() as u8);
    for (node, light) in lights {
        out.extend(node.0.to_be_bytes());
        out.push(*light as u8);
    }
    out.extend(report.version.as_bytes());
    out
}

fn read(bytes: &[u8]) -> Option<Report> {
    let (count, rest) = bytes.split_first()?;
    let (numbers, rest) = rest.split_at_checked(usize::from(*count) * 8)?;
    let mut numbers = numbers
        .chunks_exact(8)
        .filter_map(|chunk| Some(u64::from_be_bytes(chunk.try_into().ok()?)));
    let mut number = || numbers.next().unwrap_or(0);
    let (count, rest) = rest.split_first()?;
    let (lights, version) = rest.split_at_checked(usize::from(*count) * 9)?;
    let light = |chunk: &[u8]| {
        let (node, light) = chunk.split_first_chunk::<8>()?;
        let light = match light {
            [0] => Liveness::Alive,
            [1] => Liveness::Suspect,
            _ => Liveness::Dead,
        };
        Some((NodeId(u64::from_be_bytes(*node)), light))
    };
    let up_s = number();
    let ready = number() != 0;
    let lease = number() != 0;
    let applied = number();
    let commit_p50_us = number();
    let commit_p99_us = number();
    let waiting = number();
    // An index is never 0, so a shorter report from an older release yields no marks.
    let marks = std::iter::repeat_with(|| Mark {
        index: number(),
        digest: number(),
    });
    let marks = marks
        .take(MARKS_MAX)
        .filter(|mark| mark.index > 0)
        .collect();
    let wall = numbers.next().map(|wall| WallTime(wall.cast_signed()));
    let counted = numbers.next().filter(|ms| *ms > 0).map(ClusterTime);
    Some(Report {
        counted,
        up_s,
        ready,
        lease,
        applied,
        commit_p50_us,
        commit_p99_us,
        waiting,
        marks,
        wall,
        lights: lights.chunks_exact(9).filter_map(light).collect(),
        version: String::from_utf8(version.to_vec()).ok()?,
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    fn report() -> Report {
        Report {
            version: "1.2.3".to_owned(),
            up_s: 7,
            ready: true,
            lease: false,
            applied: 1 << 40,
            commit_p50_us: 300,
            commit_p99_us: 4_000,
            waiting: 3,
            lights: vec![(NodeId(1), Liveness::Alive), (NodeId(3), Liveness::Dead)],
            marks: (1..=5)
                .map(|step| Mark {
                    index: step * 16,
                    digest: u64::MAX - step,
                })
                .collect(),
            wall: Some(WallTime(1_767_225_600_000)),
            counted: Some(ClusterTime(9_000)),
        }
    }

    #[test]
    fn a_report_round_trips_and_a_truncated_one_is_rejected() {
        let bytes = write(&report());
        assert_eq!(bytes.first(), Some(&REPORT));
        assert_eq!(read(&bytes[1..]), Some(report()));
        let fixed = bytes.len() - "1.2.3".len();
        assert!((1..fixed).all(|len| read(&bytes[1..len]).is_none()));
    }

    #[test]
    fn the_clock_is_optional_and_follows_any_number_of_marks() {
        for report in [
            Report {
                wall: None,
                counted: None,
                ..report()
            },
            Report {
                counted: None,
                ..report()
            },
            Report {
                marks: Vec::new(),
                ..report()
            },
        ] {
            assert_eq!(read(&write(&report)[1..]), Some(report));
        }
    }

    #[test]
    fn extra_numbers_of_a_newer_release_are_ignored() {
        let mut bytes = write(&report());
        bytes[1] += 1;
        let after_numbers = 2 + 19 * 8;
        bytes.splice(after_numbers..after_numbers, [9; 8]);
        assert_eq!(read(&bytes[1..]), Some(report()));
    }

    #[test]
    fn a_node_that_differs_from_most_others_is_the_one_that_is_wrong() {
        let two = NodeId(2);
        let three = NodeId(3);
        let mut good = Compared::default();
        assert_eq!(good.note(two, &[(32, true), (48, true)], 3), None);
        assert_eq!(
            good.note(three, &[(48, false)], 3),
            None,
            "one of three is not most of them"
        );
        assert_eq!(good.differing.len(), 1);
        let mut bad = Compared::default();
        bad.note(two, &[(48, true), (64, false)], 3);
        assert_eq!(bad.note(three, &[(64, false)], 3), Some(48));
        assert_eq!(bad.note(two, &[(80, false)], 3), None, "once is enough");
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
        assert_eq!((within(&recent, 500), within(&recent, 990)), (200, 8_000));
        // Commits older than two windows no longer count.
        reports.recent(sample, at(11));
        reports.recent(sample, at(22));
        assert_eq!(within(&reports.recent(sample, at(33)), 500), 0);
    }
}
