//! Counts the messages and commits of a world's calls, and stops one of their nodes exactly after one of them.

use std::fmt;
use std::net::IpAddr;
use std::sync::{Arc, Mutex};

use call::CallRecord;
use machine::Instant;
use node::NodeHandle;
use serde::{Deserialize, Serialize};
use tokio::sync::Notify;

use crate::world::network::{Hop, lock};
use crate::world::plan::{self, FIRST, Plan, device_name};
use crate::world::process::Process;
use crate::world::sip_text::{SipText, Start};

/// A moment of a call flow. Each kind is counted from 1, and from [`FIRST`] on.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Moment {
    /// A node or a peer has sent this SIP message.
    Message(usize),
    /// The node that carries the calls has applied this change of them, and has sent nothing since.
    Commit(usize),
}

impl fmt::Display for Moment {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Moment::Message(number) => write!(f, "message {number}"),
            Moment::Commit(number) => write!(f, "commit {number}"),
        }
    }
}

/// A moment that a run has passed.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Passed {
    /// Which one.
    pub moment: Moment,
    /// When.
    pub at: Instant,
    /// The message and its peer, or the group that has committed.
    pub what: String,
}

impl Passed {
    /// Parses a line of a run's report.
    pub(crate) fn read(line: &str) -> Option<Passed> {
        let (head, what) = line.split_once(" ms: ")?;
        let (moment, ms) = head.split_once(" at ")?;
        let moment = match moment.split_once(' ')? {
            ("message", number) => Moment::Message(number.parse().ok()?),
            ("commit", number) => Moment::Commit(number.parse().ok()?),
            _ => return None,
        };
        Some(Passed {
            moment,
            at: Instant::ZERO + std::time::Duration::from_millis(ms.parse().ok()?),
            what: what.to_owned(),
        })
    }

    pub(crate) fn is_in_shard(&self) -> bool {
        self.what == IN_SHARD
    }
}

impl fmt::Display for Passed {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let ms = self.at.since(Instant::ZERO).as_millis();
        write!(f, "{} at {ms} ms: {}", self.moment, self.what)
    }
}

/// Counts the moments of a run, up to its cut.
pub(crate) struct MomentCounter {
    cut_after: Option<Moment>,
    /// The end of the fault, which can't begin later than that.
    until: Option<Instant>,
    /// The process that dies at the cut. It is stopped at once, since the injector runs only between tasks.
    victim: Option<Arc<Process>>,
    reached: Notify,
    state: Mutex<State>,
}

#[derive(Default)]
struct State {
    /// The node that carries the calls; `None` after the cut.
    holder: Option<NodeHandle>,
    messages: usize,
    commits: usize,
    passed: Vec<Passed>,
    /// The sum of the holder's applied indexes when `calls` was read.
    applied: u64,
    calls: Calls,
}

/// What the replicas of one node have of calls.
#[derive(Default, PartialEq)]
struct Calls {
    in_shards: Vec<Arc<CallRecord>>,
    in_main_group: Vec<Arc<CallRecord>>,
    summaries: Vec<cluster::shard::CallSummary>,
    cdrs: u64,
}

impl MomentCounter {
    /// Counts the commits at `holder`. `process` is that of the fault's node.
    pub(crate) fn new(plan: &Plan, holder: NodeHandle, process: Arc<Process>) -> MomentCounter {
        let fault = plan.faults.first();
        let is_killed = fault.is_some_and(|fault| fault.kind.kills());
        MomentCounter {
            cut_after: plan::cuts::cut_after(plan),
            until: fault.map(|fault| fault.until),
            victim: is_killed.then_some(process),
            reached: Notify::new(),
            state: Mutex::new(State {
                holder: Some(holder),
                ..State::default()
            }),
        }
    }

    /// Counts a commit if the holder's calls have changed. The wire calls it before each delivery and each send, so
    /// neither a message nor another round of consensus comes between a commit and its count.
    pub(crate) fn count_commit(&self, now: Instant) {
        let mut state = lock(&self.state);
        let Some(holder) = &state.holder else { return };
        let mut applied = holder.cluster().applied();
        let shards = holder.cluster().shards();
        shards.read(|_, (index, _), _| applied += index);
        if applied == state.applied {
            return;
        }
        let calls = Calls::of(holder);
        let before = std::mem::replace(&mut state.calls, calls);
        state.applied = applied;
        if state.calls == before || !self.counts_at(now) {
            return;
        }
        let group = if state.calls.in_shards == before.in_shards {
            "in the main group"
        } else {
            IN_SHARD
        };
        state.commits += 1;
        let moment = Moment::Commit(state.commits);
        self.pass(&mut state, now, moment, group.to_owned());
    }

    /// Counts a message that is sent, if it belongs to a call.
    pub(crate) fn count_message(&self, now: Instant, sender: &Process, hop: Hop, bytes: &[u8]) {
        let mut state = lock(&self.state);
        if state.holder.is_none() || !self.counts_at(now) {
            return;
        }
        let Some(message) = SipText::read(bytes) else {
            return;
        };
        let method = message.cseq.1;
        if matches!(method, "OPTIONS" | "REGISTER") && message.number.is_none() {
            return;
        }
        let name = match message.start {
            Start::Request(_) => method.to_owned(),
            Start::Response(status) => format!("{status} {method}"),
        };
        let what = match sender.node() {
            0 => format!("{name} from {}", peer_name(hop.from.ip())),
            _ => format!("{name} to {}", peer_name(hop.to.ip())),
        };
        state.messages += 1;
        let moment = Moment::Message(state.messages);
        self.pass(&mut state, now, moment, what);
    }

    /// Whether a process is past the moment of its death.
    pub(crate) fn has_stopped(&self, process: &Process) -> bool {
        let victim = self.victim.as_deref();
        victim.is_some_and(|victim| std::ptr::eq(victim, process))
            && lock(&self.state).holder.is_none()
    }

    /// Waits for the moment of the cut.
    pub(crate) async fn reached(&self) {
        self.reached.notified().await;
    }

    /// The moments so far.
    pub(crate) fn passed(&self) -> Vec<Passed> {
        lock(&self.state).passed.clone()
    }

    fn counts_at(&self, now: Instant) -> bool {
        now >= FIRST && self.until.is_none_or(|until| now < until)
    }

    fn pass(&self, state: &mut State, at: Instant, moment: Moment, what: String) {
        state.passed.push(Passed { moment, at, what });
        if self.cut_after != Some(moment) {
            return;
        }
        state.holder = None;
        if let Some(victim) = &self.victim {
            victim.halt();
        }
        self.reached.notify_one();
    }
}

impl Calls {
    fn of(node: &NodeHandle) -> Calls {
        let mut in_shards: Vec<Arc<CallRecord>> = Vec::new();
        let shards = node.cluster().shards();
        shards.read(|_, _, state| in_shards.extend(state.calls().cloned()));
        node.cluster().read(|state| Calls {
            summaries: in_shards
                .iter()
                .filter_map(|record| state.summary(record.id).cloned())
                .collect(),
            in_shards,
            in_main_group: state.calls().cloned().collect(),
            cdrs: state.cdrs_made(),
        })
    }
}

fn peer_name(address: IpAddr) -> String {
    match address {
        IpAddr::V4(ip) if plan::is_caller(address) => format!("Caller{}", ip.octets()[3] - 1),
        IpAddr::V4(ip) if plan::is_callee(address) => format!("Callee{}", ip.octets()[3] - 1),
        _ => device_name(address).unwrap_or_else(|| address.to_string()),
    }
}

const IN_SHARD: &str = "in a shard";
