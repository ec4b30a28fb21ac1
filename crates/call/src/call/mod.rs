//! The state machine of one call: its parts, its beginning, and what its actor may ask of it.

mod admitted;
mod closing;
mod connections;
mod control;
mod dispatch;
mod ending;
mod flow;
mod hand_over;
mod inbound;
mod restore;
mod ringing;
mod settle;

use std::sync::Arc;

use machine::museum::planted;
use machine::{Instant, WallTime};
use record::{CallCommand, CallId, CdrEvent, Refuse, Side};
use sip::Method;
use trunk::Resources;

use crate::base::call_context::{CallContext, CallState, Waiting};
use crate::base::deadline::earliest;
use crate::base::hangup::Hangup;
use crate::base::io::{Arrival, Input, Output, TakePorts};
use crate::base::profile::CallProfile;
use crate::call::connections::ConnectionChecks;
use crate::dialogs::Dialogs;
use crate::dialogs::attempt::failure_response::FailureResponse;
use crate::dialogs::in_dialog::deferred::Deferred;
use crate::dialogs::release::abandoned::Abandoned;
use crate::flow::application::Application;
use crate::media::Media;
use crate::services::Services;
use crate::setup::admission;
use crate::setup::admission::{Refused, Screened};
use crate::setup::dialer::Dialer;
use crate::setup::early::Ringing;
use crate::setup::invitation::Invitation;
use crate::setup::lookup::Lookup;
use crate::setup::retry::Retrying;
use crate::transfer::{Transferring, Transfers};
use crate::wire::context::Context;
use crate::wire::description::described;
use crate::wire::retry::SecondInvite;

/// One call: its legs and their bridge, and whatever makes further legs.
#[derive(Debug)]
pub struct Call {
    cx: CallContext,
    /// The caller's INVITE, until its final response is acknowledged.
    invitation: Option<Box<Invitation>>,
    /// While callees are tried.
    dialer: Option<Box<Dialer>>,
    application: Option<Box<Application>>,
    dialogs: Dialogs,
    abandoned: Abandoned,
    media: Media,
    /// Requests that came early.
    deferred: Deferred,
    transfers: Option<Box<Transfers>>,
    services: Option<Box<Services>>,
    /// A hangup that waits for the commit of the admission or of an answer.
    postponed: Option<Box<Hangup>>,
    /// Present once a connection was lost.
    connection_checks: Option<Box<ConnectionChecks>>,
    /// The caller's second INVITE, until the call has taken or declined it.
    second_invite: Option<Box<SecondInvite>>,
    /// Whether its end leaves a closing row, for which this machine is responsible.
    has_row: bool,
    /// Until then, a restored or forked call that is over still waits for retransmissions.
    lingers_until: Instant,
}

impl Call {
    /// A call begins.
    pub fn new(
        now: Instant,
        wall: WallTime,
        context: Arc<Context>,
        id: CallId,
        arrival: Arrival,
        ports: &mut dyn TakePorts,
    ) -> Call {
        let screened = admission::screen(&context, wall, &arrival, ports);
        let lookup = Lookup::of(&arrival);
        let Arrival {
            invite,
            flow,
            party,
            seed,
            proof,
            secures,
            ..
        } = arrival;
        let cx = CallContext::new(
            now,
            wall,
            CallProfile::new(context, id, seed, party, flow),
            CallState::Admitting,
        );
        let (used, challenge) = proof.map(|proof| (proof.used, proof.again)).unzip();
        let mut invitation = Box::new(Invitation::new(
            &cx,
            invite.clone(),
            flow,
            challenge.unwrap_or_default(),
        ));
        let mut call = Call::empty(cx, Media::default());
        let Call {
            cx, media, dialer, ..
        } = &mut call;
        match screened {
            Screened::Admit(admit) => {
                *media = Media::new(cx, &admit, described(&invite), secures);
                media.note_record_aware(Side::Ingress, &invite.view());
                cx.note_admission(&admit);
                if cx
                    .source(Side::Ingress, flow)
                    .has_unreachable_address(&invite.view())
                {
                    cx.note(CdrEvent::PrivateAddressFromCaller);
                }
                *dialer = Some(Dialer::new(admit.clone(), invite, flow).after(lookup));
                cx.command(CallCommand::Admit(admit), Waiting::Admit);
                if planted("trying-before-admission") {
                    invitation.send_provisional(cx, 100);
                }
            }
            Screened::Refuse(refused) => {
                let Refused {
                    key,
                    tenant,
                    facts,
                    refusal,
                } = *refused;
                let party = cx.caller().clone();
                let status = refusal.status;
                let reason = refusal.text.clone();
                let refuse = Refuse {
                    key,
                    party,
                    tenant,
                    facts,
                    status,
                    reason,
                    started_at: wall,
                    proof: used,
                };
                invitation.decide(FailureResponse::Local(refusal));
                cx.command(CallCommand::Refuse(Box::new(refuse)), Waiting::Refuse);
            }
        }
        cx.await_commit();
        call.invitation = Some(invitation);
        call
    }

    fn empty(cx: CallContext, media: Media) -> Call {
        Call {
            cx,
            invitation: None,
            dialer: None,
            application: None,
            dialogs: Dialogs::default(),
            abandoned: Abandoned::default(),
            media,
            deferred: Deferred::default(),
            transfers: None,
            services: None,
            postponed: None,
            connection_checks: None,
            second_invite: None,
            has_row: false,
            lingers_until: Instant::ZERO,
        }
    }

    /// The call's id.
    pub fn id(&self) -> CallId {
        self.cx.id()
    }

    /// Its context, which has its entry if it was spread.
    pub fn context(&self) -> &Arc<Context> {
        self.cx.shared_context()
    }

    /// Whether the next input or timer may lead to a new leg, so that the call needs the present resources.
    pub fn plans_legs(&self, input: Option<&Input>) -> bool {
        let may_transfer = match input {
            Some(Input::Control(_)) => true,
            Some(Input::Received { message, .. }) => {
                self.transfers.is_some()
                    || matches!(
                        message.view().method(),
                        Some(Method::Refer | Method::Invite)
                    )
            }
            _ => false,
        };
        may_transfer || self.dialer.is_some() || self.application.is_some()
    }

    /// Whether an input is the answer of the callee that is being called.
    pub fn is_answer(&self, input: &Input) -> bool {
        let Input::Received { message, .. } = input else {
            return false;
        };
        let message = message.view();
        matches!(message.status(), Some(200..300))
            && matches!(message.cseq(), Ok((_, Method::Invite)))
            && self
                .dialer
                .as_ref()
                .is_some_and(|dialer| dialer.open_attempt().is_some())
    }

    /// Whether neither a callee nor a flow has answered yet.
    pub fn is_trying(&self) -> bool {
        self.cx.is_trying()
    }

    /// Gives the call the resources by which it plans further legs.
    pub fn update_resources(&mut self, resources: Arc<Resources>) {
        self.cx.update_resources(resources);
    }

    /// Whether the call's end is decided, committed or not.
    pub const fn has_ended(&self) -> bool {
        self.cx.has_ended()
    }

    /// The next thing to do.
    pub fn poll_output(&mut self) -> Option<Output> {
        self.cx
            .poll_output(|| self.invitation.is_none() && self.dialogs.exchanges().len() == 0)
    }

    /// The next deadline for `handle_timeout`.
    pub fn poll_timeout(&self) -> Option<Instant> {
        if matches!(self.cx.state(), CallState::Gone) {
            return None;
        }
        let deadlines = [
            self.cx.next_timer(),
            self.deferred.poll_timeout(),
            self.transfers
                .as_ref()
                .and_then(|transfers| transfers.poll_timeout(&self.cx)),
            self.invitation
                .as_ref()
                .and_then(|invitation| invitation.poll_timeout()),
            self.dialer
                .as_ref()
                .and_then(|dialer| dialer.poll_timeout(&self.cx)),
            self.dialogs.poll_timeout(),
            self.abandoned.poll_timeout(),
            self.is_lingering().then_some(self.lingers_until),
            self.connection_checks
                .as_ref()
                .and_then(|checks| checks.poll_timeout()),
            self.services
                .as_ref()
                .and_then(|services| services.poll_timeout(&self.cx)),
            self.application
                .as_ref()
                .and_then(|application| application.poll_timeout(&self.cx)),
        ];
        earliest(&deadlines)
    }

    /// Whether the call is ending or over while an abandoned INVITE has no final response. That INVITE is in no record,
    /// so only this machine can cancel it when it starts ringing, or acknowledge its response.
    pub fn has_open_end(&self) -> bool {
        let current = self.dialer.as_ref().and_then(|dialer| dialer.invite());
        self.cx.has_ended()
            && (self.abandoned.is_open()
                || current.is_some_and(|invite| !invite.client().is_final()))
    }

    /// Whether the call is a plain answered one without an open transaction: it sends nothing before its next input or deadline.
    pub fn is_idle(&self) -> bool {
        let is_plain =
            self.application.is_none() && self.transfers.is_none() && self.services.is_none();
        self.cx.is_answered() && self.invitation.is_none() && is_plain && self.dialogs.is_idle()
    }

    /// The trunk in whose flow, queue or voice bot the caller is.
    pub fn waits_for(&self) -> Option<&trunk::Name> {
        if self.cx.is_over() {
            return None;
        }
        Some(self.application.as_ref()?.owner())
    }

    /// Whether a new call has written SDP for a side. Until then, no peer knows that side's ports.
    pub fn has_written_sdp(&self, side: Side) -> bool {
        self.media.has_written_sdp(side)
    }

    /// Whether the call is answered and waits for no commit.
    pub fn is_settled(&self) -> bool {
        self.cx.is_answered() && self.cx.waiting().next().is_none()
    }

    /// Whether the call is admitted, has not ended, and waits for no commit. Its record then has all that it will get.
    pub fn is_committed(&self) -> bool {
        self.cx.is_active() && self.cx.waiting().next().is_none()
    }

    fn ringing(&mut self) -> Option<Ringing<'_>> {
        let Call {
            cx,
            media,
            dialogs,
            dialer,
            invitation,
            ..
        } = self;
        Some(Ringing {
            cx,
            media,
            dialogs,
            dialer: dialer.as_mut()?,
            invitation: invitation.as_deref_mut(),
        })
    }

    fn retrying(&mut self) -> Retrying<'_> {
        Retrying {
            cx: &mut self.cx,
            media: &mut self.media,
            dialogs: &mut self.dialogs,
            dialer: self.dialer.as_deref_mut(),
            invitation: &mut self.invitation,
            second_invite: &mut self.second_invite,
        }
    }

    fn transferring(&mut self) -> Transferring<'_> {
        let Call {
            cx,
            media,
            dialogs,
            transfers,
            application,
            ..
        } = self;
        Transferring {
            state: transfers.get_or_insert_default(),
            cx,
            media,
            dialogs,
            is_in_flow: application
                .as_ref()
                .is_some_and(|application| !application.is_suspended()),
        }
    }

    /// The set-up is over: the caller has acknowledged its final response, or never will.
    fn end_setup(&mut self) {
        self.invitation = None;
        self.dialer = None;
        self.dialogs.end_setup();
        self.media.end_setup();
    }
}
