//! Maps each live call of this node to its thread. The main thread adds a call before the call's thread receives it, so
//! that the next message finds it; the call's thread removes it.

use std::collections::BTreeMap;

use call::{CallId, InviteKey};

/// All live calls of this node.
#[derive(Debug, Default)]
pub(crate) struct CallDirectory {
    by_id: BTreeMap<CallId, Entry>,
    by_key: BTreeMap<InviteKey, CallId>,
    in_setup: usize,
    closing: usize,
}

#[derive(Clone, Copy, Debug)]
struct Entry {
    thread: usize,
    stage: Stage,
}

/// How a call counts in the load of this node.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Stage {
    /// It is unanswered.
    Setup,
    /// It is answered, or has ended here.
    AfterSetup,
    /// It came to this node after its end, and does not count.
    Closing,
}

impl CallDirectory {
    /// Adds a call; `key` finds it for a retransmitted INVITE and for CANCEL.
    pub(crate) fn insert(&mut self, id: CallId, key: InviteKey, thread: usize, stage: Stage) {
        self.by_key.insert(key.without_callee(), id);
        let replaced = self.by_id.insert(id, Entry { thread, stage });
        debug_assert!(replaced.is_none(), "{id} runs twice on this node");
        self.in_setup += usize::from(stage == Stage::Setup);
        self.closing += usize::from(stage == Stage::Closing);
    }

    /// A call was answered, or is over.
    pub(crate) fn end_setup(&mut self, id: CallId) {
        if let Some(entry) = self.by_id.get_mut(&id)
            && entry.stage == Stage::Setup
        {
            entry.stage = Stage::AfterSetup;
            self.in_setup -= 1;
        }
    }

    /// Forgets a call.
    pub(crate) fn remove(&mut self, id: CallId, key: &InviteKey) {
        match self.by_id.remove(&id).map(|entry| entry.stage) {
            Some(Stage::Setup) => self.in_setup -= 1,
            Some(Stage::Closing) => self.closing -= 1,
            Some(Stage::AfterSetup) | None => {}
        }
        if self.by_key(key) == Some(id) {
            self.by_key.remove(&key.without_callee());
        }
        debug_assert!(
            self.in_setup <= self.by_id.len(),
            "only live calls count as unanswered"
        );
        debug_assert!(
            self.by_key.len() <= self.by_id.len(),
            "each INVITE key belongs to a live call"
        );
    }

    /// Whether a call is unanswered.
    pub(crate) fn is_in_setup(&self, id: CallId) -> bool {
        self.by_id
            .get(&id)
            .is_some_and(|entry| entry.stage == Stage::Setup)
    }

    /// The thread that carries a call.
    pub(crate) fn thread(&self, id: CallId) -> Option<usize> {
        self.by_id.get(&id).map(|entry| entry.thread)
    }

    /// The call that this INVITE began.
    pub(crate) fn by_key(&self, key: &InviteKey) -> Option<CallId> {
        self.by_key.get(&key.without_callee()).copied()
    }

    /// The unanswered calls whose INVITEs have the Call-ID, From tag and CSeq of this key.
    pub(crate) fn in_setup_of(&self, key: &InviteKey) -> impl Iterator<Item = CallId> {
        let [first, last] = [0, u64::MAX].map(|branch| InviteKey {
            branch,
            ..key.without_callee()
        });
        let calls = self.by_key.range(first..=last).map(|(_, id)| *id);
        calls.filter(|id| self.is_in_setup(*id))
    }

    /// All calls, oldest first.
    pub(crate) fn ids(&self) -> Vec<CallId> {
        self.by_id.keys().copied().collect()
    }

    /// The number of calls, and of those that are unanswered.
    pub(crate) fn load(&self) -> (usize, usize) {
        (self.by_id.len() - self.closing, self.in_setup)
    }
}
