//! The orders of the API that take a caller from its flow or bot.

use env::AttachmentEvent;
use record::Attempt;
use trunk::{Chosen, Target, TargetSpec};

use super::application::{Next, Runner};
use super::ivr::IvrEvent;
use crate::base::call_context::{CallTimer, Waiting};
use crate::base::order::{Control, OrderError};

/// An event that has arrived while the application was suspended.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Missed {
    Ivr(IvrEvent),
    Bot(u16, AttachmentEvent),
}

impl Runner<'_> {
    /// Keeps an order until a queue has stopped calling its target, and the caller's place is committed. Gives whether it does.
    pub fn postpone(&mut self, order: &Control) -> bool {
        let awaits_place = self
            .cx
            .waiting()
            .any(|waiting| matches!(waiting, Waiting::Queue));
        let must_wait =
            self.app.ivr.state.queue.is_some() && (self.dialer.is_some() || awaits_place);
        if must_wait {
            self.app.order = Some(Box::new(order.clone()));
        }
        must_wait
    }

    /// Whether the caller can be taken from the application now.
    pub(super) fn check_free(&self) -> Result<(), OrderError> {
        if !self.cx.is_answered()
            || !self.app.ivr.answered
            || self.dialer.is_some()
            || self.app.is_suspended()
            || self.app.is_about_to_dial()
        {
            return Err(OrderError::AlreadyDialling);
        }
        Ok(())
    }

    /// The targets that an order names. `is_restricted`: a tenant has given it.
    pub fn ordered_targets(
        &self,
        spec: &TargetSpec,
        is_restricted: bool,
    ) -> Result<Vec<Target>, OrderError> {
        let chosen = Chosen {
            spec,
            is_restricted,
        };
        let targets = chosen.targets(self.cx.resources(), &self.in_flow(false));
        if targets.is_empty() {
            return Err(OrderError::NoTarget);
        }
        Ok(targets)
    }

    /// Takes the caller to the targets of an order. If none answers, the next step follows.
    pub fn connect(&mut self, order: u64, targets: Vec<Target>) -> Result<Next, OrderError> {
        self.check_free()?;
        self.leave_bot();
        self.cx.timers().clear(CallTimer::Digits);
        self.app.ivr.state.connecting = true;
        self.app.ivr.state.queue = None;
        self.app.wait = None;
        self.record(Waiting::Lazy);
        let order = self.cx.context().features().records_events.then_some(order);
        let attempt = Attempt {
            order,
            ..self.attempt_at(targets)
        };
        Ok(self.begin_dialling(attempt, None))
    }

    /// Takes no step while the caller is being joined to another call.
    pub fn suspend(&mut self) -> Result<(), OrderError> {
        self.check_free()?;
        self.app.missed = Some(Vec::new());
        Ok(())
    }

    /// The join has failed. Gives the events for `catch_up`.
    pub fn resume(&mut self) -> Vec<Missed> {
        self.app.missed.take().expect("it is suspended")
    }

    pub fn catch_up(&mut self, missed: Missed) -> Option<Next> {
        match missed {
            Missed::Ivr(event) => self.receive(event),
            Missed::Bot(number, event) => self.bot_event(number, event),
        }
    }

    /// The leg to another call has taken the application's place.
    pub fn leave(&mut self) {
        self.leave_bot();
        if !self.media.is_held_by_order() {
            self.app.stop_playback(self.cx);
        }
        self.cx.timers().clear(CallTimer::Digits);
        self.cx.note_flow_owner(self.app.party());
    }
}
