//! What `banyan-sim show` needs beyond the trace: whole messages, committed records, leases, holders and CDRs.
//!
//! The journal only reads, whenever the invariants do. It starts no task and draws no number, so the world keeps its timing.

mod call_log;
mod changes;

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, MutexGuard};
use std::time::Duration;

use call::{CallId, CallRecord, Cdr};
use cluster::State;
use cluster::shard::ShardId;
use machine::Instant;
use node::NodeHandle;
use serde_json::Value;

use crate::checks::invariants::{Invariant, Sent, View, unseen_cdrs};
use crate::world::World;
use crate::world::fault::{Effects, Fault, Kind};
use crate::world::trace::{self, Trace};
pub(crate) use call_log::CallLog;

/// The observations of one run. Clones share them.
#[derive(Clone, Default)]
pub(crate) struct Journal(Arc<Mutex<Entries>>);

/// A place in a run.
#[derive(Clone, Copy)]
pub(crate) struct Moment {
    pub at: Instant,
    /// The number of the trace's steps before it.
    pub step: u64,
}

/// The content of a journal.
#[derive(Default)]
pub(crate) struct Entries {
    /// The SIP messages, by their digest in the trace.
    pub messages: BTreeMap<u64, Vec<u8>>,
    /// Changes of leaders, leases and holders.
    pub cluster: Vec<(Moment, String)>,
    commits: Vec<Commit>,
    cdrs: BTreeMap<u64, Arc<Cdr>>,
    /// The CDRs that were found only in files.
    written_cdrs: BTreeMap<u64, Value>,
    /// The times at which a kind of fault had new effects.
    effects: Vec<(Instant, Kind)>,
}

/// A change of a call's record, as the first replica applied it.
struct Commit {
    seen: Moment,
    /// `None` for the main group.
    shard: Option<ShardId>,
    index: u64,
    call: CallId,
    /// `None` if it was deleted.
    record: Option<Arc<CallRecord>>,
}

impl Journal {
    /// The observer that writes this journal. It finds no violations.
    pub(crate) fn observer(&self, world: &World) -> impl Invariant + use<> {
        Observer {
            journal: self.clone(),
            trace: world.trace.clone(),
            effects: world.effects.clone(),
            effect_counts: BTreeMap::new(),
            groups: BTreeMap::new(),
            facts: BTreeMap::new(),
            term: 0,
        }
    }

    pub(crate) fn entries(&self) -> MutexGuard<'_, Entries> {
        self.0.lock().expect("no holder of this lock panics")
    }
}

impl Entries {
    /// Whether a fault took effect. Effects are counted by kind, and some only after their fault's end, so an effect
    /// belongs to the active faults of its kind and to the one that began last.
    pub fn took_effect(&self, fault: &Fault, all: &[Fault]) -> bool {
        let next = all
            .iter()
            .filter(|other| other.kind == fault.kind && other.from > fault.from)
            .map(|other| other.from)
            .min();
        self.effects.iter().any(|(at, kind)| {
            let is_last = next.is_none_or(|next| *at < next);
            *kind == fault.kind
                && *at >= fault.from
                && (*at <= fault.until + SEEN_WITHIN || is_last)
        })
    }
}

struct Observer {
    journal: Journal,
    trace: Arc<Trace>,
    effects: Arc<Effects>,
    effect_counts: BTreeMap<Kind, u64>,
    groups: BTreeMap<Option<ShardId>, Group>,
    /// The last statement about each subject, such as a node's lease.
    facts: BTreeMap<String, String>,
    term: u64,
}

/// The newest state of a Raft group that any replica has had.
#[derive(Default)]
struct Group {
    index: u64,
    records: BTreeMap<CallId, Arc<CallRecord>>,
}

impl Observer {
    fn observe(&mut self, now: Moment, nodes: &[NodeHandle]) {
        for cluster in nodes.iter().map(NodeHandle::cluster) {
            let id = cluster.node();
            if let Some(term) = cluster.leads()
                && term > self.term
            {
                self.term = term;
                self.note(now, "leader".to_owned(), format!("node {id}, term {term}"));
            }
            let lease = if cluster.may_send() { "held" } else { "none" };
            self.note(now, format!("lease of node {id}"), lease.to_owned());
            let index = cluster.applied();
            cluster.read(|state| {
                if self.note_records(now, None, index, state.calls()) {
                    self.note_main_group(now, state);
                }
            });
            cluster.shards().read(|shard, (index, _), state| {
                self.note_records(now, Some(shard), index, state.calls());
            });
        }
    }

    /// Notes the records that a replica has changed. Returns false if it is not ahead of all others.
    fn note_records<'a>(
        &mut self,
        seen: Moment,
        shard: Option<ShardId>,
        index: u64,
        records: impl Iterator<Item = &'a Arc<CallRecord>>,
    ) -> bool {
        let group = self.groups.entry(shard).or_default();
        if index <= group.index {
            return false;
        }
        let commit = |call, record| Commit {
            seen,
            shard,
            index,
            call,
            record,
        };
        let mut entries = self.journal.entries();
        let mut before = std::mem::take(&mut group.records);
        for record in records {
            if before.remove(&record.id).as_ref() != Some(record) {
                entries
                    .commits
                    .push(commit(record.id, Some(record.clone())));
            }
            group.records.insert(record.id, record.clone());
        }
        entries
            .commits
            .extend(before.into_keys().map(|call| commit(call, None)));
        group.index = index;
        true
    }

    fn note_main_group(&mut self, now: Moment, state: &State) {
        for (id, node) in state.nodes() {
            let status = match (node.alive, node.drained.is_some()) {
                (false, _) => "evicted",
                (true, true) => "drained",
                (true, false) => "in service",
            };
            self.note(now, format!("node {id}"), status.to_owned());
        }
        for (id, home) in state.homes() {
            let holder = match home.holder {
                Some(node) => format!("node {node}, epoch {}", home.epoch.0),
                None => "none".to_owned(),
            };
            self.note(now, format!("holder of {} ({id:?})", home.name), holder);
        }
        let cdrs = state.cdrs().map(|(number, cdr)| (number, cdr.clone()));
        self.journal.entries().cdrs.extend(cdrs);
    }

    /// Notes a statement, if it differs from the last one about its subject.
    fn note(&mut self, now: Moment, subject: String, statement: String) {
        if self.facts.get(&subject) != Some(&statement) {
            let line = format!("{subject}: {statement}");
            self.journal.entries().cluster.push((now, line));
            self.facts.insert(subject, statement);
        }
    }
}

impl Invariant for Observer {
    fn sent(&mut self, sent: &Sent<'_>) -> Option<String> {
        sent.message?;
        // The trace already has this message, and what is seen now has happened before it.
        let step = self.trace.steps().saturating_sub(1);
        self.observe(Moment { at: sent.at, step }, sent.nodes);
        let digest = trace::digest(sent.bytes);
        self.journal
            .entries()
            .messages
            .insert(digest, sent.bytes.to_vec());
        None
    }

    fn inspect(&mut self, view: &View<'_>) -> Option<String> {
        let step = self.trace.steps();
        self.observe(Moment { at: view.at, step }, view.nodes);
        for (kind, count) in self.effects.counts() {
            if self.effect_counts.insert(kind, count) != Some(count) {
                self.journal.entries().effects.push((view.at, kind));
            }
        }
        None
    }

    fn end(&mut self, view: &View<'_>) -> Option<String> {
        self.inspect(view);
        let mut entries = self.journal.entries();
        for node in view.nodes {
            let unseen = unseen_cdrs(node, |number| entries.cdrs.contains_key(&number));
            entries.written_cdrs.extend(unseen);
        }
        None
    }
}

/// The interval between inspections.
const SEEN_WITHIN: Duration = Duration::from_millis(5);
