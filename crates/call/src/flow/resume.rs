//! A step that dials, after its call has been restored from the record.

use machine::museum::planted;
use record::{AttemptEnd, CallRecord, CdrEvent};

use crate::base::call_context::Waiting;
use crate::flow::application::{Next, Runner};
use crate::flow::ivr::IvrEvent;

impl Runner<'_> {
    /// Continues a restored step that dials and has no attempt. A limit has refused that, or its node has died first.
    pub fn resume_untried_step(&mut self, record: &CallRecord) -> Option<Next> {
        if planted("refused-step-unreported") {
            return self.receive(IvrEvent::Unconnected);
        }
        if self.app.ivr.state.queue.is_some() {
            return self.receive(IvrEvent::Unconnected);
        }
        if self.app.ivr.dials_at_once() {
            return self.receive(IvrEvent::Begun);
        }
        // The record lacks the targets of a menu's choice, a queue's overflow or an order.
        let limited = CdrEvent::FlowLimited.with("");
        if !record
            .events
            .iter()
            .any(|event| event.starts_with(&limited))
        {
            self.cx.note_with(CdrEvent::FlowLimited, "unknown");
        }
        self.receive(IvrEvent::Unconnected)
    }

    /// Restarts the step after a move to another home. The dialled target would respond to the lost address, so its
    /// INVITE is cancelled; it is called again once the caller has our new address. A queue begins a new round instead.
    pub fn begin_step_again(&mut self, record: &CallRecord) {
        if self.app.is_connecting() {
            // Otherwise the CANCEL is among the record's dismissals, or has been accepted.
            if self.app.ivr.state.lost_attempt != Some(record.attempt) {
                self.dialogs.cancel_previous_invite(self.cx, record);
                self.record_lost_attempt(record.attempt);
            }
            let was_ringing = self.app.ended.is_none()
                && record
                    .target()
                    .is_some_and(|target| target.flow().is_none());
            if was_ringing {
                self.app.ended = Some(AttemptEnd {
                    status: 503,
                    at: self.cx.wall(),
                });
            }
            // The step alone does not tell a menu's choice, a queue's overflow or the target of an order.
            let state = &self.app.ivr.state;
            if !state.has_flow() || (was_ringing && state.queue.is_none()) {
                self.app.again = record.attempts.last().map(|attempt| attempt.target);
            }
            self.app.ivr.state.connecting = self.app.again.is_some();
            self.app.ivr.state.offer = None;
        }
        self.app.ivr.answered = false;
    }

    /// Once the new ports are committed, a successor at this home would otherwise take the attempt for one of its own, and
    /// repeat the INVITE with other SDP (I-12).
    fn record_lost_attempt(&mut self, number: u16) {
        if planted("lost-attempt-resumed") {
            return;
        }
        if self.cx.context().features().records_flow_notes {
            self.app.ivr.state.lost_attempt = Some(number);
            self.record(Waiting::Lazy);
        }
    }
}
