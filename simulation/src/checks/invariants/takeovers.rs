//! I-85: the history of takeovers agrees with what the faults have done to the processes.

use std::collections::BTreeMap;
use std::time::Duration;

use call::{CallId, Cdr, HomeId, Phase};
use cluster::{State, TakeoverCause, TakeoverEntry};
use machine::Instant;

use super::{Invariant, View};
use crate::world::fault::{Fault, Kind, storm_start};
use crate::world::plan::Plan;
use crate::world::time::EPOCH;

/// I-85.
#[derive(Default)]
pub(super) struct TrueHistory {
    faults: Vec<Fault>,
    detect: Duration,
    has_shards: bool,
    /// The node of each process, by its incarnation, and when the process was last seen to exist.
    processes: BTreeMap<u32, (u64, Instant)>,
    /// The newest index that a replica has applied, and the holders there.
    index: u64,
    holdings: BTreeMap<HomeId, Holding>,
    /// When the former holder died, by the number of the entry.
    deaths: BTreeMap<u64, Instant>,
    /// The entries of the deaths that each call has survived.
    survived: BTreeMap<CallId, Vec<u64>>,
}

/// A home with a holder.
struct Holding {
    node: u64,
    incarnation: u32,
    epoch: u64,
    calls: usize,
    /// Whether it is a node's own address at which a call rings.
    must_stay: bool,
    /// Those of its calls that are in the main group.
    records: Vec<CallId>,
}

impl TrueHistory {
    pub(super) fn new(plan: &Plan, detect: Duration) -> TrueHistory {
        TrueHistory {
            faults: plan.faults.clone(),
            detect,
            has_shards: plan.shard_size > 0,
            ..TrueHistory::default()
        }
    }

    /// Checks the entry of each epoch that has ended since the last state.
    fn follow(&mut self, now: Instant, index: u64, state: &State) -> Option<String> {
        let is_next = std::mem::replace(&mut self.index, index) + 1 == index;
        for (home, was) in std::mem::replace(&mut self.holdings, holdings(state)) {
            if state
                .home(home)
                .is_some_and(|found| found.epoch.0 == was.epoch)
            {
                continue;
            }
            let all = state.takeovers().iter();
            let entries: Vec<_> = all
                .filter(|entry| entry.home == home && entry.epoch.0 == was.epoch)
                .collect();
            let [entry] = entries[..] else {
                return Some(format!(
                    "{home:?} has left node {}, and has {} entries for that",
                    was.node,
                    entries.len()
                ));
            };
            if let Some(fault) = self.check(now, &was, entry, is_next) {
                return Some(format!("{fault}: {entry:?}"));
            }
            if is_next
                && entry.cause == TakeoverCause::Crashed
                && state.version().records_call_takeovers()
            {
                for call in was.records.iter().filter(|id| state.call(**id).is_some()) {
                    self.survived.entry(*call).or_default().push(entry.seq);
                }
            }
        }
        state.cdrs().find_map(|(_, cdr)| self.check_cdr(cdr))
    }

    /// The CDR of a call that has survived its node names that takeover, and the node that admitted the call.
    fn check_cdr(&mut self, cdr: &Cdr) -> Option<String> {
        let survived = self.survived.remove(&cdr.id)?;
        let (admitted_by, _) = self.processes.get(&cdr.id.incarnation().0)?;
        let is_named = |seq: &u64| {
            let name = format!("taken-over:{seq}:");
            cdr.events.iter().any(|event| event.starts_with(&name))
        };
        (cdr.node_start.0 != *admitted_by || !survived.iter().all(is_named)).then(|| {
            format!("a call of node {admitted_by} survived takeovers {survived:?}, but has {cdr:?}")
        })
    }

    /// `is_next` tells that no batch lies between `was` and the entry.
    fn check(
        &mut self,
        now: Instant,
        was: &Holding,
        entry: &TakeoverEntry,
        is_next: bool,
    ) -> Option<String> {
        use TakeoverCause::{Crashed, Drained, Rebalanced, Restarted, Unreachable};
        if entry.from.0 != was.node {
            return Some(format!("node {} held the home", was.node));
        }
        if entry.cause != Rebalanced && self.faults.iter().all(|fault| fault.from > now) {
            return Some("no fault has begun".to_owned());
        }
        let is_alone = storm_start(&self.faults).is_none_or(|start| start > now);
        if entry.cause == Drained && is_next && is_alone && was.must_stay {
            return Some("a call still rang there".to_owned());
        }
        let is_measured = matches!(entry.cause, Crashed | Unreachable);
        if !is_measured && !entry.cause.is_unobserved() {
            return None;
        }
        // A shard reports its last calls later, and another eviction in the batch can add adopted calls.
        if is_next && is_alone && !self.has_shards && entry.calls as usize != was.calls {
            return Some(format!("the home had {} calls", was.calls));
        }
        let (_, died) = *self.processes.get(&was.incarnation)?;
        if died == now {
            let claims_end = matches!(entry.cause, Crashed | Restarted);
            return claims_end.then(|| "the process still runs".to_owned());
        }
        self.deaths.insert(entry.seq, died);
        // In a storm, the node may have been cut off before its death, and the eviction's commit may take long.
        let error = now
            .since(died)
            .abs_diff(Duration::from_millis(entry.silent_ms));
        (is_measured && is_alone && error > self.detect * 3 / 4)
            .then(|| format!("the process died {:?} ago", now.since(died)))
    }

    /// Whether the dates must be right: processes die once, and nothing else happens to nodes or clocks.
    fn has_plain_death(&self) -> bool {
        let counts = |kind: &Kind| {
            !kind.is_unnoticed()
                || matches!(kind, Kind::ClockJump | Kind::ClockWrong | Kind::ClockDrift)
        };
        let kinds: Vec<Kind> = self
            .faults
            .iter()
            .map(|fault| fault.kind)
            .filter(counts)
            .collect();
        matches!(
            kinds[..],
            [
                Kind::Crash
                    | Kind::GuardMute
                    | Kind::CrashOfTwo
                    | Kind::PowerCut
                    | Kind::LongOutage
            ]
        )
    }

    fn check_date(&self, entry: &TakeoverEntry) -> Option<String> {
        let died = self.deaths.get(&entry.seq)?.since(Instant::ZERO);
        let recorded_ms = (entry.date.0 - EPOCH.0).saturating_sub_unsigned(entry.silent_ms);
        let mut tolerance = CLOCKS_AGREE_WITHIN;
        if entry.cause.is_unobserved() {
            tolerance += IDLE_TICK;
        }
        let error = Duration::from_millis(recorded_ms.abs_diff(died.as_millis() as i64));
        (error > tolerance)
            .then(|| format!("the process died at {died:?}, not at {recorded_ms} ms: {entry:?}"))
    }
}

impl Invariant for TrueHistory {
    fn inspect(&mut self, view: &View<'_>) -> Option<String> {
        for node in view.nodes {
            let incarnation = node.cluster().booted().incarnation.0;
            self.processes
                .insert(incarnation, (node.cluster().node().0, view.at));
        }
        let newest = view
            .changed
            .iter()
            .max_by_key(|node| node.cluster().applied())?;
        let index = newest.cluster().applied();
        if index <= self.index {
            return None;
        }
        newest
            .cluster()
            .read(|state| self.follow(view.at, index, state))
    }

    fn end(&mut self, view: &View<'_>) -> Option<String> {
        if !self.has_plain_death() {
            return None;
        }
        let node = view.nodes.first()?;
        node.cluster().read(|state| {
            state
                .takeovers()
                .iter()
                .find_map(|entry| self.check_date(entry))
        })
    }
}

/// The homes whose next move must be recorded.
fn holdings(state: &State) -> BTreeMap<HomeId, Holding> {
    let mut holdings = BTreeMap::new();
    if !state.version().records_takeovers() {
        return holdings;
    }
    for (id, home) in state.homes() {
        if let Some(holder) = home.holder
            && let Some(node) = state.node(holder)
        {
            let records = || state.calls().filter(|record| record.home == id);
            let rings = records().any(|record| matches!(record.phase, Phase::Ringing { .. }));
            let holding = Holding {
                must_stay: rings && home.floating().is_none(),
                records: records().map(|record| record.id).collect(),
                node: holder.0,
                incarnation: node.incarnation.0,
                epoch: home.epoch.0,
                calls: state.call_counts().of_home(id),
            };
            holdings.insert(id, holding);
        }
    }
    holdings
}

const CLOCKS_AGREE_WITHIN: Duration = Duration::from_secs(2);
/// The error of an estimate that docs/internals/takeover.md states.
const IDLE_TICK: Duration = Duration::from_secs(11);
