//! Emergency calls without a majority. A node that receives one at its own address, which no other node can hold,
//! commits it alone.
//!
//! The call's proposals take effect at once and are stored. When there is a majority again and the node holds its home,
//! they are all proposed in order; once they are applied, the call continues from its record like any other. If the
//! process exits before that, only the CDR is lost.
//!
//! The same holds at a floating address that the node keeps (`on_quorum_loss = "keep-floating"`). If another node has
//! got that home meanwhile, the call is recorded at a home of this node, and its peers are sent the new address.

use std::collections::BTreeMap;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex};

use call::{CallCommand, CallId, Change, HomeId, Outcome};

use crate::lock;
use crate::observe::metrics::add;
use crate::site::Site;
use crate::site::home::Homes;

/// The calls that no majority knows yet.
#[derive(Debug, Default)]
struct Unrecorded {
    calls: BTreeMap<CallId, Journal>,
}

/// The authority that commits a call's changes. It is chosen when the call begins.
#[derive(Clone, Debug)]
pub(crate) enum Committer {
    /// A majority of the nodes.
    Quorum,
    /// This node alone, until the flag is set because a majority has recorded the call.
    Node(Arc<AtomicBool>),
}

impl Committer {
    /// Whether the call is committed by this node alone.
    pub(crate) fn is_node(&self) -> bool {
        matches!(self, Committer::Node(recorded) if !recorded.load(Ordering::Relaxed))
    }
}

/// The commands that a call has proposed so far.
#[derive(Debug)]
struct Journal {
    home: HomeId,
    history: Vec<CallCommand>,
    /// The number of them that were proposed to the majority.
    proposed: usize,
    /// The number of outstanding outcomes.
    awaited: usize,
    /// Whether a majority has admitted the call.
    admitted: bool,
    /// Whether a command was rejected because another node held the home meanwhile.
    stale: bool,
    /// Set when the call is fully recorded.
    recorded: Arc<AtomicBool>,
}

impl Journal {
    fn new(home: HomeId) -> Journal {
        Journal {
            home,
            history: Vec::new(),
            proposed: 0,
            awaited: 0,
            admitted: false,
            stale: false,
            recorded: Arc::default(),
        }
    }
}

/// The meaning of an outcome for a call.
#[derive(Debug, PartialEq, Eq)]
pub(crate) enum Settled {
    /// An ordinary call; the outcome goes to its actor.
    Other,
    /// More outcomes are outstanding.
    Pending,
    /// All its commands are recorded, and the call continues.
    Recorded,
    /// All its commands are recorded, including its end.
    Over,
    /// The call was admitted and then its home was lost; the adopting node has it now.
    Lost,
}

impl Unrecorded {
    /// Stores a proposal and returns its local outcome, if the call is an unrecorded one.
    fn store(&mut self, id: CallId, command: &CallCommand) -> Option<Outcome> {
        let journal = self.calls.get_mut(&id)?;
        journal.history.push(command.clone());
        Some(match command {
            // As `apply` decides where no limit counts.
            CallCommand::Admit(_) => Outcome::Target(0),
            CallCommand::Change(Change::Attempt(attempt)) => Outcome::Target(attempt.from_target),
            CallCommand::Refuse(_) | CallCommand::Change(_) | CallCommand::InShard(_) => {
                Outcome::Done
            }
        })
    }

    /// The commands that the calls of this home still have to propose.
    fn unproposed(&mut self, home: HomeId) -> Vec<(CallId, Vec<CallCommand>)> {
        let mut unproposed = Vec::new();
        for (id, journal) in &mut self.calls {
            if journal.home != home || journal.awaited > 0 {
                continue;
            }
            debug_assert!(
                journal.proposed <= journal.history.len(),
                "a journal only grows"
            );
            let commands = journal
                .history
                .get(journal.proposed..)
                .unwrap_or_default()
                .to_vec();
            journal.proposed = journal.history.len();
            journal.awaited = commands.len();
            if !commands.is_empty() {
                unproposed.push((*id, commands));
            }
        }
        unproposed
    }

    /// Gives another home to the calls of lost homes of which nothing is proposed.
    fn rehome(&mut self, is_lost: impl Fn(HomeId) -> bool, to: HomeId) {
        for journal in self.calls.values_mut() {
            if journal.proposed == 0 && is_lost(journal.home) {
                journal.home = to;
            }
        }
    }

    /// A majority has decided on the next of a call's commands.
    fn settle(&mut self, id: CallId, outcome: &Outcome) -> Settled {
        let Some(journal) = self.calls.get_mut(&id) else {
            return Settled::Other;
        };
        let is_stale = *outcome == Outcome::Stale;
        journal.stale |= is_stale;
        journal.admitted |= !is_stale && journal.proposed == journal.awaited;
        journal.awaited = journal.awaited.saturating_sub(1);
        if journal.awaited > 0 {
            return Settled::Pending;
        }
        if std::mem::take(&mut journal.stale) {
            if journal.admitted {
                self.close(id);
                return Settled::Lost;
            }
            // Proposes everything again in the home's next epoch.
            journal.proposed = 0;
            return Settled::Pending;
        }
        if journal.proposed < journal.history.len() {
            return Settled::Pending;
        }
        let is_over = matches!(
            journal.history.last(),
            Some(CallCommand::Change(Change::End(_)) | CallCommand::Refuse(_))
        );
        self.close(id);
        if is_over {
            Settled::Over
        } else {
            Settled::Recorded
        }
    }

    /// The call is like any other from now on.
    fn close(&mut self, id: CallId) {
        if let Some(journal) = self.calls.remove(&id) {
            journal.recorded.store(true, Ordering::Relaxed);
        }
    }
}

/// The emergency calls of a node that no majority knows yet.
pub(crate) struct EmergencyCalls {
    site: Arc<Site>,
    homes: Arc<Homes>,
    unrecorded: Mutex<Unrecorded>,
}

impl EmergencyCalls {
    /// Creates it without calls.
    pub(crate) fn new(site: Arc<Site>, homes: Arc<Homes>) -> EmergencyCalls {
        EmergencyCalls {
            site,
            homes,
            unrecorded: Mutex::default(),
        }
    }

    /// Registers a call that begins without a majority. False if there are too many.
    pub(crate) fn begin(&self, id: CallId, home: HomeId) -> bool {
        let mut unrecorded = lock(&self.unrecorded);
        let has_room = unrecorded.calls.len() < UNRECORDED_MAX;
        if has_room {
            unrecorded.calls.insert(id, Journal::new(home));
            add(&self.site.metrics.solo);
            tracing::warn!(call = %id, "no quorum: an emergency call is routed anyway, and its CDR is written when the quorum returns");
        }
        has_room
    }

    /// The committer for a call that begins or is rebuilt now.
    pub(crate) fn committer(&self, id: CallId) -> Committer {
        let unrecorded = lock(&self.unrecorded);
        match unrecorded.calls.get(&id) {
            Some(journal) => Committer::Node(journal.recorded.clone()),
            None => Committer::Quorum,
        }
    }

    /// Stores a proposal and returns its local outcome, if this node commits the call alone.
    pub(crate) fn store(&self, id: CallId, command: &CallCommand) -> Option<Outcome> {
        lock(&self.unrecorded).store(id, command)
    }

    /// Proposes the stored commands, now that there is a majority.
    pub(crate) fn propose_stored(&self) {
        if lock(&self.unrecorded).calls.is_empty() {
            return;
        }
        let homes = self.homes.all();
        // This node's own home is preferred, since no other node can take it.
        let preferred = homes
            .iter()
            .max_by_key(|home| self.site.config.is_own(home.media));
        if let Some(to) = preferred {
            let cluster = &self.site.cluster;
            let node = Some(self.site.cluster.node());
            let is_elsewhere =
                |home: &cluster::state::Home| home.floating().is_some() && home.holder != node;
            let is_lost = |id| cluster.read(|state| state.home(id).is_none_or(is_elsewhere));
            lock(&self.unrecorded).rehome(is_lost, to.id);
        }
        for home in homes {
            let unproposed = lock(&self.unrecorded).unproposed(home.id);
            for (id, commands) in unproposed {
                for command in commands {
                    self.site.cluster.propose(id, home.id, home.epoch, command);
                }
            }
        }
    }

    /// Handles the outcome of a call's command, and returns its meaning for the call.
    pub(crate) fn settle(&self, id: CallId, outcome: &Outcome) -> Settled {
        lock(&self.unrecorded).settle(id, outcome)
    }
}

/// The maximum number of emergency calls without a majority. Each takes a few KiB.
const UNRECORDED_MAX: usize = 1_000;

#[cfg(test)]
mod tests {
    use call::{AttemptEnd, Incarnation};
    use machine::WallTime;

    use super::*;

    const HOME: HomeId = HomeId(3);

    fn id(counter: u64) -> CallId {
        CallId::new(Incarnation(1), counter)
    }

    fn solo() -> Unrecorded {
        Unrecorded {
            calls: [(id(1), Journal::new(HOME))].into(),
        }
    }

    fn cancel() -> CallCommand {
        CallCommand::Change(Change::Cancel(WallTime(0)))
    }

    fn attempt(from_target: u16) -> CallCommand {
        let ended = AttemptEnd {
            status: 503,
            at: WallTime(0),
        };
        let next = call::Attempt {
            number: 1,
            from_target,
            ended,
            session_expires: None,
            challenge: None,
            onward: Vec::new(),
            owners: Vec::new(),
            order: None,
            setback: None,
        };
        CallCommand::Change(Change::Attempt(next))
    }

    #[test]
    fn an_unrecorded_call_commits_locally_and_others_do_not() {
        let mut solo = solo();
        assert_eq!(solo.store(id(1), &attempt(2)), Some(Outcome::Target(2)));
        assert_eq!(solo.store(id(1), &cancel()), Some(Outcome::Done));
        assert_eq!(solo.store(id(2), &cancel()), None);
    }

    #[test]
    fn the_journal_is_proposed_once_and_in_order() {
        let mut solo = solo();
        solo.store(id(1), &attempt(1));
        solo.store(id(1), &cancel());
        assert!(solo.unproposed(HomeId(9)).is_empty());
        assert_eq!(solo.unproposed(HOME), [(id(1), vec![attempt(1), cancel()])]);
        assert!(solo.unproposed(HOME).is_empty());
        // Commands made meanwhile are proposed once the earlier ones are applied.
        solo.store(id(1), &attempt(2));
        assert_eq!(solo.settle(id(1), &Outcome::Done), Settled::Pending);
        assert!(solo.unproposed(HOME).is_empty());
        assert_eq!(solo.settle(id(1), &Outcome::Done), Settled::Pending);
        assert_eq!(solo.unproposed(HOME), [(id(1), vec![attempt(2)])]);
        assert_eq!(solo.settle(id(1), &Outcome::Done), Settled::Recorded);
        assert_eq!(solo.settle(id(1), &Outcome::Done), Settled::Other);
    }

    #[test]
    fn stale_commands_are_proposed_again_in_the_next_epoch() {
        let mut solo = solo();
        solo.store(id(1), &attempt(1));
        solo.store(id(1), &cancel());
        assert_eq!(solo.unproposed(HOME).len(), 1);
        assert_eq!(solo.settle(id(1), &Outcome::Stale), Settled::Pending);
        assert!(solo.unproposed(HOME).is_empty());
        assert_eq!(solo.settle(id(1), &Outcome::Stale), Settled::Pending);
        assert_eq!(solo.unproposed(HOME), [(id(1), vec![attempt(1), cancel()])]);
        assert_eq!(
            solo.settle(id(1), &Outcome::Duplicate(id(1))),
            Settled::Pending
        );
        assert_eq!(solo.settle(id(1), &Outcome::Done), Settled::Recorded);
    }

    #[test]
    fn an_adopted_call_is_given_up() {
        let mut solo = solo();
        solo.store(id(1), &attempt(1));
        solo.store(id(1), &cancel());
        assert_eq!(solo.unproposed(HOME).len(), 1);
        assert_eq!(solo.settle(id(1), &Outcome::Target(1)), Settled::Pending);
        assert_eq!(solo.settle(id(1), &Outcome::Stale), Settled::Lost);
        assert_eq!(solo.settle(id(1), &Outcome::Stale), Settled::Other);
    }

    #[test]
    fn a_call_of_a_lost_floating_home_is_recorded_at_another() {
        let mut solo = solo();
        solo.store(id(1), &attempt(1));
        assert_eq!(solo.unproposed(HOME).len(), 1);
        solo.rehome(|home| home == HOME, HomeId(9));
        assert_eq!(solo.settle(id(1), &Outcome::Stale), Settled::Pending);
        assert!(
            solo.unproposed(HomeId(9)).is_empty(),
            "its proposal might still have been applied"
        );
        solo.rehome(|home| home == HOME, HomeId(9));
        assert_eq!(solo.unproposed(HomeId(9)), [(id(1), vec![attempt(1)])]);
    }
}
