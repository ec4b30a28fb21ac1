//! Continues the steps that have waited for portability look-ups.

use trunk::LookedUp;

use crate::call::Call;
use crate::flow::portability::Deferred;
use crate::setup::dialer::portability::DeferredStep;
use crate::setup::portability;

impl Call {
    /// Takes the results. A step for which they are not meant asks again.
    pub(super) fn numbers_looked_up(&mut self, numbers: Vec<LookedUp>) {
        if !self.cx.is_active() {
            return;
        }
        portability::note_failures(&mut self.cx, &numbers);
        self.continue_dialer(&numbers);
        let deferred = self
            .application
            .as_mut()
            .and_then(|application| application.take_deferred(numbers));
        match deferred.map(|deferred| *deferred) {
            None => {}
            Some(Deferred::Action(action)) => self.run(|runner| runner.advance(action)),
            Some(Deferred::Turn) => self.run(|runner| runner.turn()),
            Some(Deferred::Order(order, events)) => {
                self.control(&order);
                for event in events {
                    self.run(|runner| runner.catch_up(event));
                }
            }
        }
    }

    fn continue_dialer(&mut self, numbers: &[LookedUp]) {
        let has_step_ended = self
            .application
            .as_ref()
            .is_some_and(|application| !application.is_connecting());
        if has_step_ended || !self.is_dialling() {
            return;
        }
        let dialer = self.dialer.as_mut().expect("it is dialling");
        match dialer.take_deferred().map(|step| *step) {
            None => {}
            Some(DeferredStep::Routed(attempt, body)) => {
                self.dial(|dialer, cx, _| dialer.routed(cx, attempt, Some(&body), numbers));
            }
            Some(DeferredStep::Member) => dialer.call_member(&mut self.cx, numbers),
            Some(DeferredStep::Redirect(failure)) => self.continue_after(failure, numbers),
        }
    }
}
