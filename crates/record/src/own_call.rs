//! The agents that take part in a call without being its member: they have dialled it, or are called at their extension.

use trunk::Name;

use crate::{CallRecord, Phase, Side};

/// An agent's part in a call of its own.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct OwnCall {
    /// The agent.
    pub agent: Name,
    /// Whether its leg is answered.
    pub is_answered: bool,
}

impl OwnCall {
    /// Those of the caller's and the callee's side. An agent's part ends with its leg.
    pub fn of(record: &CallRecord) -> [Option<OwnCall>; 2] {
        Side::BOTH.map(|side| OwnCall::of_side(record, side))
    }

    fn of_side(record: &CallRecord, side: Side) -> Option<OwnCall> {
        let is_answered = matches!(record.phase, Phase::Answered { .. });
        let (agent, is_answered) = match side {
            Side::Ingress => (record.admit.calling_agent.as_ref()?, is_answered),
            Side::Egress => {
                // A flow keeps its last attempt while it goes on with other steps.
                let is_dialled = record.ivr.as_ref().is_none_or(|ivr| ivr.connecting);
                let tried = record.attempts.last().filter(|_| is_dialled)?;
                (tried.agent.as_ref()?, is_answered && !record.is_in_flow())
            }
        };
        let transfers = record.transfers.as_ref();
        if transfers.is_some_and(|transfers| transfers.added(side).is_some()) {
            return None;
        }
        Some(OwnCall {
            agent: agent.clone(),
            is_answered,
        })
    }
}
