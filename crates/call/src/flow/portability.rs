//! The application's wait for the portability look-ups of the numbers that it is about to dial.

use trunk::{Chosen, InFlow, LookedUp, NumberQuery, Target};

use super::application::{Application, Runner};
use super::ivr::IvrAction;
use super::orders::Missed;
use crate::base::order::{Action, Control};
use crate::setup::portability;

/// What is repeated with the results.
#[derive(Debug)]
pub(crate) enum Deferred {
    Action(IvrAction),
    /// The caller's turn in its queue.
    Turn,
    /// With the events that have arrived after it.
    Order(Box<Control>, Vec<Missed>),
}

impl Application {
    /// Takes what has waited, and keeps the results for it.
    pub fn take_deferred(&mut self, numbers: Vec<LookedUp>) -> Option<Box<Deferred>> {
        let deferred = self.deferred.take()?;
        self.numbers = numbers;
        Some(deferred)
    }

    /// Whether the caller's next targets are decided, and wait for their look-ups.
    pub(super) fn is_about_to_dial(&self) -> bool {
        matches!(
            self.deferred.as_deref(),
            Some(Deferred::Action(_) | Deferred::Order(..))
        )
    }

    /// The list of events that wait for the outcome of an order, while there is one.
    pub(super) fn missed_mut(&mut self) -> Option<&mut Vec<Missed>> {
        match self.deferred.as_deref_mut() {
            Some(Deferred::Order(_, events)) => Some(events),
            _ => self.missed.as_mut(),
        }
    }
}

impl Runner<'_> {
    /// The look-ups that are missing for some targets.
    pub(super) fn queries(
        &self,
        targets: impl FnOnce(&InFlow<'_>) -> Vec<Target>,
    ) -> Vec<NumberQuery> {
        let call = self.in_flow(false);
        NumberQuery::missing(self.cx.resources(), call.routing, |routing| {
            targets(&InFlow { routing, ..call })
        })
    }

    /// The same for an action. The flow is not `connecting` while it has any: a successor would find no attempt, and skip
    /// the step.
    pub(super) fn prepare(&mut self, action: &IvrAction) -> Vec<NumberQuery> {
        let queries = match action {
            IvrAction::Connect(connect) => {
                self.queries(|call| call.connected_by(self.cx.resources(), connect))
            }
            IvrAction::Fallout => self.queries(|call| self.fallout_targets(call)),
            _ => return Vec::new(),
        };
        self.app.ivr.state.connecting = queries.is_empty();
        queries
    }

    /// Lets an order wait for the look-ups of its target. Returns whether it is undecided for now.
    pub fn defer_order(&mut self, order: &Control) -> bool {
        let Action::Connect(spec) = &order.action else {
            return false;
        };
        // The API repeats an order until it is decided.
        if matches!(self.app.deferred.as_deref(), Some(Deferred::Order(..))) {
            return true;
        }
        let is_queue_ringing = self.app.ivr.state.queue.is_some() && self.dialer.is_some();
        if self.check_free().is_err() && !is_queue_ringing {
            return false;
        }
        let chosen = Chosen {
            spec,
            is_restricted: order.tenant.is_some(),
        };
        let queries = self.queries(|call| chosen.targets(self.cx.resources(), call));
        if !portability::request(self.cx, queries) {
            return false;
        }
        self.app.deferred = Some(Box::new(Deferred::Order(
            Box::new(order.clone()),
            Vec::new(),
        )));
        true
    }
}
