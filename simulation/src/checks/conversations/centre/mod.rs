//! A contact centre: many short calls compete for the members of a few groups, which pause, wrap up and miss calls.

mod bills;
mod calls;
mod choice;
mod oracle;
mod resources;
mod supervisor;

use std::fmt;
use std::sync::Arc;

use crate::checks::Clause;
use crate::world::plan::centre::CentreScript;

use super::Tick;
use super::oracle::Verdict;
use crate::checks::invariants::live_number;
use calls::Calls;
use oracle::CentreOracle;
use supervisor::Supervisor;

/// The parties of a centre, and their oracle.
pub(super) struct Centre {
    script: CentreScript,
    supervisor: Supervisor,
    calls: Calls,
    oracle: CentreOracle,
}

/// What became of a centre's calls.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct CentreFigures {
    /// The number of each call.
    pub(crate) placed: Vec<u32>,
    answered: usize,
    judged_in_full: usize,
}

impl Centre {
    pub fn new(script: &CentreScript, network: &Arc<dyn env::Network>) -> Centre {
        Centre {
            script: script.clone(),
            supervisor: Supervisor::new(script),
            calls: Calls::new(script, network),
            oracle: CentreOracle::new(script),
        }
    }

    pub fn is_over(&self) -> bool {
        self.supervisor.is_done() && self.calls.are_over() && self.oracle.is_done()
    }

    /// Lets the supervisor and the telephones do what is due.
    pub fn poll(&mut self, tick: &Tick<'_>) {
        let refusal = self.supervisor.poll(tick);
        self.oracle.observe(tick.now, &self.supervisor.presence);
        if let Some(refusal) = refusal {
            self.oracle.verdict.fail(Clause::Requests, refusal);
        }
        self.calls.poll(tick.now, &self.script);
        if self.supervisor.has_created_centre() {
            self.calls.place(tick.now, &self.script);
        }
    }

    pub fn check(&mut self, tick: &Tick<'_>) {
        self.oracle.check(tick, &self.script, &self.calls);
        self.clear_corrupted_calls(tick);
    }

    /// Its time is up.
    pub fn close(&mut self) {
        if !self.is_over() {
            self.oracle.verdict.fail(
                Clause::Requests,
                "the centre does not come to an end".to_owned(),
            );
        }
    }

    /// Checks its CDRs among those of the whole world.
    pub fn judge_records(&mut self, records: &[serde_json::Value]) {
        bills::judge(&self.script, records, &mut self.oracle.verdict);
    }

    pub const fn verdict(&self) -> &Verdict {
        &self.oracle.verdict
    }

    pub fn figures(&self) -> CentreFigures {
        let calls = &self.calls.all;
        CentreFigures {
            placed: calls.iter().map(|call| call.number).collect(),
            answered: calls.iter().filter(|call| call.has_talked()).count(),
            judged_in_full: calls.len() - self.oracle.excused_calls(),
        }
    }

    /// A call whose dialog was corrupted may never get its BYE, so the operator ends it once its caller has left.
    fn clear_corrupted_calls(&self, tick: &Tick<'_>) {
        for call in &self.calls.all {
            if call.caller.is_live() || !tick.effects.is_corrupted(call.number) {
                continue;
            }
            for node in tick.members.alive() {
                let live = node.cluster().read(cluster::State::live);
                for left in live
                    .iter()
                    .filter(|left| live_number(*left) == Some(call.number))
                {
                    node.hang_up(left.id());
                }
            }
        }
    }
}

impl fmt::Display for CentreFigures {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(
            f,
            "placed {} answered {} judged_in_full {}",
            self.placed.len(),
            self.answered,
            self.judged_in_full
        )
    }
}
