//! Which branches of the state a run has taken: command by outcome, and for calls phase by change. Read from the log
//! of a node, which holds every command that was committed, by applying it once more.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt::{self, Write as _};

use call::{CallCommand, CallRecord, Change, Limited, LimitedBy, Phase};
use cluster::log::{Position, Record, scan};
use cluster::shard::{Order, ShardCommand};
use cluster::state::Shard;
use cluster::{Batch, Command, Delta, Outcome, Refused, Stamped, State, Verdict, codec};
use env::Disk as _;
use trunk::Scope;

use crate::world::disk::MemDisk;

/// The count of each branch taken, and the resulting state.
#[derive(Debug, Default)]
pub struct Branches {
    /// By name.
    pub taken: BTreeMap<String, u64>,
    /// The state rebuilt from the log alone.
    pub state: State,
    /// The numbers of the batches that were applied, by the node and the incarnation that proposed them.
    applied: BTreeSet<(u64, u64, u64)>,
    /// The first batch that was applied twice.
    pub twice: Option<String>,
    /// The first call that was refused although the capacity was only granted to a shard and not revoked.
    pub refused_early: Option<String>,
}

impl Branches {
    /// Applies the entries of a disk's log up to an index; `None` if a snapshot has replaced some of them.
    pub fn of(disk: &MemDisk, applied: u64) -> Option<Branches> {
        let mut entries: Vec<(Position, Vec<u8>)> = Vec::new();
        let truncate = |entries: &mut Vec<(Position, Vec<u8>)>, from: u64| {
            while entries.last().is_some_and(|(at, _)| at.index >= from) {
                entries.pop();
            }
        };
        let files = disk.list().unwrap_or_default();
        for file in files.iter().filter(|file| file.name.starts_with("log-")) {
            let bytes = disk.file(&file.name)?;
            let seen = scan(&bytes, |record, _| match record {
                Record::Entry(at, payload) => {
                    truncate(&mut entries, at.index);
                    entries.push((at, payload.to_vec()));
                }
                Record::Truncated(from) => truncate(&mut entries, from),
                Record::Vote(_) | Record::Committed(_) | Record::Purged(_) => {}
            });
            seen.ok()?;
        }
        let last = entries.last()?.0.index;
        if last < applied || last + 1 != entries.len() as u64 {
            return None;
        }
        let mut branches = Branches::default();
        for (at, payload) in entries.iter().filter(|(at, _)| at.index <= applied) {
            branches.state.enter_term(at.term);
            if let Some((&NORMAL, rest)) = payload.split_first() {
                branches.apply(&codec::decode_entry(rest).ok()?);
            }
        }
        Some(branches)
    }

    fn apply(&mut self, stamped: &Stamped) {
        let before = phases(&self.state, &stamped.batch);
        let mut deltas = Vec::new();
        let verdict = self.state.apply(stamped, &mut deltas);
        for delta in deltas {
            match delta {
                Delta::Summary(summary) if summary.answered_at.is_none() => {
                    self.count("shard-call=admitted".to_owned())
                }
                Delta::Decided(_) => self.count("shard-call=decided".to_owned()),
                Delta::HandedOver(_) => self.count("shard-call=handed-over".to_owned()),
                _ => {}
            }
        }
        let outcomes = match verdict {
            Verdict::Applied(outcomes) => outcomes,
            Verdict::Repeated => return self.count("batch=repeated".to_owned()),
            Verdict::Gap { .. } => return self.count("batch=gap".to_owned()),
            Verdict::Fenced => return self.count("batch=fenced".to_owned()),
        };
        self.check_applied_once(&stamped.batch);
        let mut applied = stamped.batch.commands.iter().zip(&outcomes);
        let last = applied
            .rfind(|(command, _)| !matches!(command, Command::Closed(_) | Command::Opened(_)));
        // A retransmitted INVITE gets the first one's outcome, and leaves no CDR.
        if let Some((Command::Call { call, .. }, outcome)) = last
            && let Outcome::Call(call::Outcome::Limited(limited)) = outcome
            && self.state.cdrs().any(|(_, cdr)| cdr.id == *call)
        {
            self.check_quota_recalled(limited);
        }
        self.count("batch=applied".to_owned());
        for ((command, outcome), phase) in stamped.batch.commands.iter().zip(&outcomes).zip(before)
        {
            self.count(format!(
                "{}={}",
                name(command, phase),
                outcome_name(outcome)
            ));
        }
    }

    /// Each batch of an incarnation counts once, however often it was sent. A boot begins one and has no number.
    fn check_applied_once(&mut self, batch: &Batch) {
        let node = batch.node.0;
        let incarnation = batch.incarnation.0;
        let number = batch.seq;
        if incarnation != 0 && !self.applied.insert((node, incarnation.into(), number)) {
            let found = || {
                format!("batch {number} of node {node} in its life {incarnation} is applied twice")
            };
            self.twice.get_or_insert_with(found);
        }
    }

    /// Checks that lent quota was recalled before a call was refused. The state is that of the refusal.
    fn check_quota_recalled(&mut self, limited: &Limited) {
        let scope = Scope::Trunk(limited.scope.clone());
        let used = self.state.usage(&scope).concurrent;
        let recall = Order::Recall(scope.clone());
        let is_not_recalled =
            |shard: &Shard| shard.lent(&scope) > 0 && !shard.orders(0).messages.contains(&recall);
        if limited.kind == LimitedBy::Concurrent
            && used < limited.limit
            && self
                .state
                .shards()
                .iter()
                .any(|(_, shard)| is_not_recalled(shard))
        {
            self.refused_early.get_or_insert_with(|| {
                format!("{} is full with {used} of {}", limited.scope, limited.limit)
            });
        }
    }

    fn count(&mut self, branch: String) {
        *self.taken.entry(branch).or_default() += 1;
    }
}

/// The phase of each command's call before the batch; of the second command of one call it is not known.
fn phases(state: &State, batch: &Batch) -> Vec<&'static str> {
    let mut seen = BTreeSet::new();
    let phase = |command: &Command| match command {
        Command::Call { call, .. } if seen.insert(*call) => {
            state.call(*call).map_or("gone", |live| phase(live))
        }
        _ => "then",
    };
    batch.commands.iter().map(phase).collect()
}

fn phase(record: &CallRecord) -> &'static str {
    match &record.phase {
        Phase::Ringing {
            cancelled: true, ..
        } => "cancelled",
        Phase::Ringing { early, .. } if early.is_empty() => "trying",
        Phase::Ringing { .. } => "ringing",
        Phase::Answered { acked: false, .. } => "answered",
        Phase::Answered { acked: true, .. } => "talking",
    }
}

fn name(command: &Command, phase: &str) -> String {
    let name = match command {
        Command::Call { command, .. } => match command {
            CallCommand::Change(Change::Ivr(_)) => return format!("{phase}+flow"),
            CallCommand::Change(change) => return format!("{phase}+{}", variant(change)),
            other => return variant(other),
        },
        Command::PutResources(_) => "put",
        Command::DeleteResource { .. } => "delete",
        Command::AdoptCdrs(..) => "cdrs-durable",
        Command::EvictWith(_) => "evict",
        Command::DrainWith(..) => "drain",
        Command::RegistrationUpdate(_) => "enrol",
        Command::NodePlacement(_) => "seat",
        Command::Pause(_) => "presence",
        Command::Shard(command) if matches!(**command, ShardCommand::Events(..)) => "shard-news",
        Command::Shard(command) => return format!("shard-{}", variant(command)),
        Command::ForTenants(order) => return name(&order.command.clone().into(), phase),
        other => return variant(other),
    };
    name.to_owned()
}

/// The name of an enum's variant, such as `own-invite`.
fn variant(value: &impl fmt::Debug) -> String {
    struct Name(String);
    impl fmt::Write for Name {
        fn write_str(&mut self, text: &str) -> fmt::Result {
            text.clone_into(&mut self.0);
            // A derived `Debug` writes the name first, and the fields may be large.
            Err(fmt::Error)
        }
    }
    let mut name = Name(String::new());
    let _ = write!(name, "{value:?}");
    let dashed = name.0.chars().flat_map(|letter| {
        letter
            .is_uppercase()
            .then_some('-')
            .into_iter()
            .chain([letter])
    });
    String::from_iter(dashed.skip(1)).to_lowercase()
}

const fn outcome_name(outcome: &Outcome) -> &'static str {
    match outcome {
        Outcome::Booted(_) => "booted",
        Outcome::Elsewhere => "elsewhere",
        Outcome::Lent => "lent",
        Outcome::Requested(_) => "requested",
        Outcome::Call(call::Outcome::Target(_) | call::Outcome::Member(..)) => "target",
        Outcome::Call(call::Outcome::Limited(_)) => "limited",
        Outcome::Call(call::Outcome::Duplicate(_)) => "duplicate",
        Outcome::Call(call::Outcome::Refused(_)) => "refused-before",
        Outcome::Call(call::Outcome::Merged) => "merged",
        Outcome::Call(call::Outcome::Replayed) => "replayed",
        Outcome::Registered(_) => "registered",
        Outcome::Call(call::Outcome::Done)
        | Outcome::Done
        | Outcome::Put(Ok(_))
        | Outcome::Deleted(Ok(())) => "done",
        Outcome::Call(call::Outcome::Stale) | Outcome::Refused(Refused::Stale) => "stale",
        Outcome::Refused(Refused::TooOld { .. }) => "too-old",
        Outcome::Refused(_) | Outcome::Put(Err(_)) | Outcome::Deleted(Err(_)) => "refused",
    }
}

/// Branches that a sweep should take; others that it takes are shown too. What belongs to no phase (`then`) is left
/// out.
pub const WANTED: [&str; 62] = [
    "snapshot=started-from",
    "snapshot=installed",
    "shard-snapshot=started-from",
    "shard-snapshot=installed",
    "batch=applied",
    "batch=repeated",
    "batch=gap",
    "batch=fenced",
    "boot=booted",
    "boot=too-old",
    "put=done",
    "put=refused",
    "delete=done",
    "delete=refused",
    "cdrs-durable=done",
    "tick=done",
    "evict=done",
    "evict=stale",
    "leave=done",
    "return=done",
    "yield=done",
    "yield=stale",
    "yield=refused",
    "drain=done",
    "drain=refused",
    "resume=done",
    "resume=refused",
    "remove=done",
    "remove=refused",
    "raise-version=done",
    "raise-version=refused",
    "admit=target",
    "admit=limited",
    "admit=duplicate",
    "admit=merged",
    "admit=stale",
    "refuse=done",
    "refuse=stale",
    "trying+attempt=target",
    "trying+attempt=limited",
    "trying+progress=done",
    "trying+cancel=done",
    "trying+confirm=done",
    "trying+end=done",
    "ringing+attempt=target",
    "ringing+progress=done",
    "ringing+cancel=done",
    "ringing+confirm=done",
    "ringing+end=done",
    "ringing+rehome=done",
    "cancelled+confirm=done",
    "cancelled+end=done",
    "answered+acked=done",
    "answered+update=done",
    "answered+end=done",
    "talking+update=done",
    "talking+advance=done",
    "talking+rehome=done",
    "talking+end=done",
    "talking+end=stale",
    "gone+end=stale",
    "gone+confirm=stale",
];

/// The log's tag for an entry that holds a batch.
const NORMAL: u8 = 1;
