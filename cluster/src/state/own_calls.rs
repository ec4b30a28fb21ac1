//! The calls that agents dial, or get at their extensions. Not stored, since it follows from the calls' records.
//!
//! They take no slots, so no limit refuses them. No shard keeps such a call.

use imbl::OrdMap;
use machine::museum::planted;
use record::{CallId, OwnCall};
use trunk::Name;

/// The index.
#[derive(Clone, Debug, Default)]
pub(super) struct OwnCalls {
    /// Whether each call of each agent is answered.
    calls: OrdMap<(Name, CallId), bool>,
    /// The agents that have changed since the table of members was last updated.
    changed: Vec<Name>,
}

impl OwnCalls {
    /// Follows a change of a call's record.
    pub(super) fn change(
        &mut self,
        call: CallId,
        before: [Option<OwnCall>; 2],
        after: [Option<OwnCall>; 2],
    ) {
        if planted("own-call-leaves-agent-free") {
            return;
        }
        if before == after {
            return;
        }
        for own in before.into_iter().flatten() {
            self.calls.remove(&(own.agent.clone(), call));
            self.changed.push(own.agent);
        }
        for own in after.into_iter().flatten() {
            self.calls
                .insert((own.agent.clone(), call), own.is_answered);
            self.changed.push(own.agent);
        }
    }

    /// The calls of an agent, each with whether it is answered.
    pub(super) fn of<'a>(&'a self, agent: &'a Name) -> impl Iterator<Item = (CallId, bool)> {
        let from = self.calls.range((agent.clone(), CallId(0))..);
        from.take_while(move |((of, _), _)| of == agent)
            .map(|((_, call), is_answered)| (*call, *is_answered))
    }

    pub(super) fn take_changed(&mut self) -> Vec<Name> {
        std::mem::take(&mut self.changed)
    }

    pub(super) fn has_same_calls(&self, other: &OwnCalls) -> bool {
        self.calls == other.calls
    }
}
