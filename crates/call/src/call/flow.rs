//! Connects a call to its application: runs its steps, and commits the answer or starts the dialer that they ask for.

use record::{CdrEvent, HangupBy, Side};
use sip::{Framing, OwnedMessage};

use crate::base::call_context::CallTimer;
use crate::base::hangup::Hangup;
use crate::call::Call;
use crate::dialogs::attempt::failure_response::FailureResponse;
use crate::flow::application::{Application, NO_ATTEMPT, Next, Runner};
use crate::flow::ivr::IvrEvent;
use crate::setup::dialer::Dialer;

impl Call {
    pub(super) fn runner(&mut self) -> Option<Runner<'_>> {
        let Call {
            cx,
            media,
            dialogs,
            dialer,
            invitation,
            application,
            ..
        } = self;
        Some(Runner {
            app: application.as_mut()?,
            cx,
            media,
            dialogs,
            dialer: dialer.as_deref(),
            invitation: invitation.as_deref_mut(),
        })
    }

    /// Runs one step of the application, and does what it asks for.
    pub(super) fn run(&mut self, step: impl FnOnce(&mut Runner<'_>) -> Option<Next>) {
        match self.runner().and_then(|mut runner| step(&mut runner)) {
            None => {}
            Some(Next::Refuse(refusal)) => {
                self.application = None;
                self.end_unanswered(FailureResponse::Local(refusal), HangupBy::System);
            }
            Some(Next::HangUp) => self.hang_up(Hangup::ours(record::reason::FLOW_IS_OVER)),
            Some(Next::Confirm) => self.propose_confirm(NO_ATTEMPT, 200),
            Some(Next::Dial(attempt, ring)) => {
                if self.cx.is_answered() {
                    self.open_dialer();
                }
                let application = self.application.as_ref();
                let hunt = application.and_then(|application| application.hunt());
                self.cx
                    .note_queue(application.and_then(|application| application.queue_name()));
                let dialer = self
                    .dialer
                    .as_mut()
                    .expect("an unanswered call has its dialer");
                dialer.set_rules(ring, hunt);
                dialer.propose(&mut self.cx, *attempt);
            }
        }
    }

    /// Starts the IVR flow or the voice bot that is the granted target.
    pub(super) fn begin_application(&mut self) {
        let Call {
            cx,
            dialogs,
            application,
            dialer,
            ..
        } = self;
        let dialer = dialer.as_mut().expect("the dialer has reached this target");
        // No channel limit bounds such callers. A bot that a flow calls has passed this check with its flow.
        if let Some(target) = dialer.target()
            && target.slots.is_empty()
            && (application.is_none() || target.flow().is_some())
            && !cx.context().status.has_waiting_room(target.party.name())
        {
            cx.note(CdrEvent::WaitingShareUsed);
            return self.attempt_failed(503, None);
        }
        let Some(begun) = Application::begin(cx, dialer, application.as_deref()) else {
            return self.attempt_failed(503, None);
        };
        *application = Some(Box::new(begun));
        dialer.end_attempt(dialogs);
        self.close_dialer();
        self.run(|runner| runner.receive(IvrEvent::Begun));
    }

    /// The failure of a step's targets is committed.
    pub(super) fn continue_flow(&mut self) {
        self.cx.timers().clear(CallTimer::Uncommitted);
        self.leave_attempt();
        let admit = self
            .dialer
            .as_ref()
            .expect("it stays until this commit")
            .admit()
            .clone();
        self.close_dialer();
        self.run(|runner| runner.continue_after_failure(admit));
    }

    /// Makes a dialer for a caller that the application has answered.
    pub(super) fn open_dialer(&mut self) {
        assert!(self.dialer.is_none(), "one dialer runs at a time");
        let application = self
            .application
            .as_ref()
            .expect("only an application dials for an answered caller");
        let caller = self
            .dialogs
            .legs()
            .get(Side::Ingress)
            .expect("the caller is answered");
        let invite = OwnedMessage::parse(application.admit().invite.clone(), Framing::Datagram)
            .expect("a call in a flow keeps the INVITE that was admitted");
        self.dialer = Some(Dialer::new(
            application.admit().clone(),
            invite,
            caller.flow(),
        ));
        self.media.open_offers(application.earlier_offer());
    }

    /// Drops the dialer of an answered caller. An unanswered one keeps its dialer for the next step.
    fn close_dialer(&mut self) {
        if !self.cx.is_answered() {
            return;
        }
        let dialer = self.dialer.take().expect("the application was dialling");
        assert!(dialer.attempt().is_none(), "its last attempt is over");
        self.media.close_offers();
        self.cx.forget_callee();
        self.dialogs.relay_answered(&mut self.cx, &mut self.media);
    }

    /// Whether a flow has the caller, and with it the relay's player. A bot leaves that to the API.
    pub(super) fn is_in_menu(&self) -> bool {
        self.application
            .as_ref()
            .is_some_and(|application| !application.has_bot())
    }

    /// A playback has finished.
    pub(super) fn played(&mut self, number: u32, was_found: bool) {
        let is_in_menu = self.is_in_menu();
        if let Some(mut serving) = self.serving() {
            serving.played(number, was_found, is_in_menu);
        }
        self.run(|runner| runner.played(number, was_found));
    }
}
