//! The state machine of one call: its parts, the dispatch of inputs to them, and its termination.

mod closing;
mod connections;
mod control;
mod flow;
mod inbound;
mod restore;
mod ringing;

use crate::services::Services;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use machine::museum::planted;
use machine::{Instant, WallTime};
use record::{
    CallCommand, CallId, CdrEvent, Change, End, HangupBy, LegQuality, Outcome, Refuse, Side,
};
use sip::Method;
use trunk::Resources;

use crate::base::call_context::{CallContext, CallState, CallTimer, Waiting};
use crate::base::hangup::Hangup;
use crate::base::io::{Arrival, Event, Input, Output, TakePorts};
use crate::base::profile::CallProfile;
use crate::base::sides::Sides;
use crate::call::connections::ConnectionChecks;
use crate::dialogs::Dialogs;
use crate::dialogs::abandoned::Abandoned;
use crate::dialogs::deferred::Deferred;
use crate::dialogs::exchange::Kind;
use crate::dialogs::failure_response::FailureResponse;
use crate::dialogs::{lost_acks, pending_invite, request_order};
use crate::flow::application::Application;
use crate::flow::ivr::IvrEvent;
use crate::media::Media;
use crate::setup::admission;
use crate::setup::admission::{Refused, Screened};
use crate::setup::dialer::Dialer;
use crate::setup::early::Ringing;
use crate::setup::invitation::Invitation;
use crate::setup::lookup::Lookup;
use crate::transfer::{Transferring, Transfers};
use crate::wire::context::Context;
use crate::wire::description::described;
use crate::wire::reject::LocalResponse;

/// The longest wait for the relay's statistics at the end of a call.
const MEASURED_WITHIN: Duration = Duration::from_secs(1);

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
    /// Whether its end leaves a closing row, for which this machine is responsible.
    has_row: bool,
    /// Until then, a restored call that is over still waits for retransmissions.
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
            has_row: false,
            lingers_until: Instant::ZERO,
        }
    }

    /// The call's id.
    pub fn id(&self) -> CallId {
        self.cx.id()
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

    /// Begins the handling of an input or timer. Gives whether the call still exists.
    fn begin(&mut self, now: Instant, wall: WallTime) -> bool {
        self.cx.set_time(now, wall);
        if matches!(self.cx.state(), CallState::Gone) {
            return false;
        }
        self.dialogs
            .follow_bindings(&mut self.cx, &mut self.media, Sides::default());
        self.dialogs.follow_local_addresses(&self.cx);
        self.follow_caller();
        true
    }

    /// Takes one input.
    pub fn handle(&mut self, now: Instant, wall: WallTime, input: Input) {
        if !self.begin(now, wall) {
            return;
        }
        let Call {
            cx, media, dialogs, ..
        } = self;
        match input {
            Input::Received { message, flow } => {
                if let Some(held) = media.hold(cx, message, flow) {
                    self.receive(held, flow);
                }
            }
            Input::Ports(more) => self.ports_drawn(more),
            Input::Borrowed(side, ports) => dialogs.borrowed(cx, media, side, ports),
            Input::Found(findings) => self.found(*findings),
            Input::Applied(outcome) => self.applied(outcome),
            Input::Unreachable(flow) => self.unreachable(flow),
            Input::Disconnected(flow) => self.disconnected(flow),
            Input::SourceMoved(side) => self.source_moved(side),
            Input::InviteLost(flow) => self.invite_lost(flow),
            Input::Located(hops) => self.dial(|dialer, cx, media| dialer.located(cx, media, hops)),
            Input::PeerLocated(name, hops) => {
                dialogs.peer_located(cx, &name, &hops);
                if let Some(services) = &mut self.services {
                    services.located(&name, &hops);
                }
            }
            Input::Hangup(reason) => self.hang_up(Hangup::ours(reason)),
            Input::Latched(side, stream, address) => media.latched(cx, side, stream, address),
            Input::Counted { ingress, egress } => self.counted(Sides { ingress, egress }),
            Input::LastPacket(at) => {
                if let Some(hangup) = media.last_packet(cx, at) {
                    self.hang_up(hangup);
                }
            }
            Input::CutOff if cx.has_ended() && dialogs.legs().is_bridged() => {
                dialogs.accept_all(cx, &Kind::Bye)
            }
            Input::CutOff => {}
            Input::ReceivedCutOff { message, flow } => self.receive_cut_off(message, flow),
            Input::HungUp(side, at) if cx.is_answered() => self.hang_up(Hangup {
                at: Some(at),
                ..Hangup::of(side, crate::dialogs::BYE)
            }),
            Input::HungUp(..) => {}
            Input::Silent(side) => {
                cx.note(CdrEvent::OneWayAudio);
                cx.note(if side == Side::Ingress {
                    CdrEvent::NoAudioFromCaller
                } else {
                    CdrEvent::NoAudioFromCallee
                });
                cx.report(Event::OneWayAudio(side));
                self.check_silent_peer(side);
            }
            Input::Foreign(stream) => media.propose_foreign(cx, stream),
            Input::MediaDropped(side, host) => Media::note_dropped(cx, side, host),
            Input::Mark(mark) => Media::propose_mark(cx, mark),
            Input::Forged => cx.note(CdrEvent::SrtpForged), // Packets with a wrong tag: the call stays.
            Input::Quality { ingress, egress } => self.measured(ingress, egress),
            Input::PlaybackFinished(number, was_found) => self.played(number, was_found),
            Input::InfoDigit(side, digit, ms) if dialogs.dialog(side.other()).is_none() => {
                if let Some(mut ringing) = self.ringing() {
                    ringing.send_digit(side.other(), None, digit, ms);
                }
            }
            Input::InfoDigit(side, digit, ms) => dialogs.send_digit(cx, side.other(), digit, ms),
            Input::Digit(digit) => self.run(|runner| runner.receive(IvrEvent::Digit(digit))),
            Input::Control(order) => self.control(&order),
            Input::Routed(attempt, body) => {
                self.dial(|dialer, cx, _| dialer.routed(cx, attempt, body.as_deref()))
            }
            Input::QueueTurn => self.run(|runner| runner.turn()),
            Input::Attachment(number, event) => {
                if let Some(mut serving) = self.serving() {
                    serving.attachment_event(number, event);
                }
                self.run(|runner| runner.bot_event(number, event));
            }
        }
        self.settle();
    }

    /// Extends the attempt's timers after this node could neither send nor receive for a while. A callee that answered
    /// meanwhile retransmits its 2xx within T2 (RFC 3261 §13.3.1.4), so no other target is tried before then.
    /// `media.timeout` starts again.
    pub fn resume_after_stall(&mut self, now: Instant) {
        self.media.interrupt_timeout(&mut self.cx, now);
        if let Some(dialer) = &mut self.dialer {
            dialer.postpone_timers(now + self.cx.times().t2 + self.cx.times().t1);
        }
    }

    /// Ends the call if it has reached `delivery.max_duration`, and fires no other timer. Returns whether it did.
    pub fn end_if_too_long(&mut self, now: Instant, wall: WallTime) -> bool {
        let is_due = self
            .cx
            .timers()
            .get(CallTimer::MaxDuration)
            .is_some_and(|at| at <= now);
        if is_due && self.begin(now, wall) {
            self.cx.timers().clear(CallTimer::MaxDuration);
            self.hang_up(Hangup::ours("delivery.max_duration"));
            self.settle();
        }
        is_due
    }

    /// Whether the call's end is decided, committed or not.
    pub const fn has_ended(&self) -> bool {
        self.cx.has_ended()
    }

    /// Fires every timer that is due.
    pub fn handle_timeout(&mut self, now: Instant, wall: WallTime) {
        if !self.begin(now, wall) {
            return;
        }
        self.dialogs.reconnect(&mut self.cx);
        self.dialogs.liveness_timeout(&mut self.cx);
        if let Some(dialer) = &mut self.dialer
            && let Some(event) = dialer.handle_timeout(&mut self.cx, &mut self.media)
        {
            self.handle_dialer_events(Some(event), None);
        }
        while let Some(timer) = self.cx.timers().expired(now) {
            match timer {
                CallTimer::Cancelled => self.end_as_cancelled(),
                CallTimer::MaxDuration => self.hang_up(Hangup::ours("delivery.max_duration")),
                CallTimer::MediaTimeout => {
                    let is_suspended = self.is_media_moving();
                    self.media.check_timeout(&mut self.cx, is_suspended);
                }
                CallTimer::DialogCheck(side) => {
                    let is_suspended = self.is_media_moving();
                    self.dialogs
                        .dialog_check_due(&mut self.cx, side, is_suspended);
                }
                CallTimer::Unmeasured => self.measured(None, None),
                CallTimer::Uncommitted => self.commit_overdue(),
                CallTimer::Fallback => self.dialogs.offer_fallbacks(&mut self.cx, &mut self.media),
                CallTimer::Digits => self.run(|runner| runner.receive(IvrEvent::Silence)),
                CallTimer::InheritedAck(side) => {
                    lost_acks::acknowledge(&self.dialogs, &mut self.cx, side)
                }
                CallTimer::Rehome(side) => self.dialogs.rehome_due(&mut self.cx, &self.media, side),
            }
        }
        self.setup_timeouts();
        pending_invite::handle_timeout(&mut self.dialogs, &mut self.cx, &mut self.media);
        if let Some(hangup) = self.dialogs.exchange_timeouts(&mut self.cx) {
            self.hang_up(hangup);
        }
        for side in Side::BOTH {
            if let Some(hangup) = self.dialogs.leg_timeout(&mut self.cx, &self.media, side) {
                self.hang_up(hangup);
            }
        }
        self.abandoned.handle_timeout(&mut self.cx);
        self.dialogs.release_dismissals(&mut self.cx, None);
        self.dialogs.dismissals().handle_timeout(&mut self.cx);
        self.settle();
    }

    /// Whether a takeover or a transfer is in progress, so that missing media proves nothing.
    fn is_media_moving(&self) -> bool {
        self.dialogs.is_checking_liveness()
            || self.dialogs.is_rehoming()
            || self.cx.context().status.awaits_address().is_some()
            || self
                .transfers
                .as_ref()
                .is_some_and(|transfers| transfers.is_busy())
    }

    /// Takes the times of the peers' last packets.
    fn counted(&mut self, last_packet: Sides<Option<Instant>>) {
        if let Some(hangup) = self.dialogs.counted(&mut self.cx, &self.media, last_packet) {
            self.hang_up(hangup);
        }
        for side in Side::BOTH {
            let at = *last_packet.of(side);
            if let Some(hangup) = self
                .dialogs
                .check_dialog(&mut self.cx, &self.media, side, at)
            {
                self.hang_up(hangup);
            }
        }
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
        deadlines.into_iter().flatten().min()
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

    fn applied(&mut self, outcome: Outcome) {
        // A call that has passed to another owner has forgotten its proposals.
        let Some(waiting) = self.cx.applied() else {
            return;
        };
        if outcome == Outcome::Stale && !self.cx.is_over() {
            // Another node owns the home or the call now. Send nothing more (I-7).
            return self.end_silently();
        }
        match waiting {
            Waiting::Admit => self.admitted(outcome),
            Waiting::Refuse => self.refused(None),
            Waiting::Attempt(_) => self.attempt_granted(outcome),
            Waiting::Identified(target) => self.identified(target),
            Waiting::Lazy => {}
            Waiting::Services => self.inherit_first_pause(),
            Waiting::Progress(progress) => {
                if let Some(mut ringing) = self.ringing() {
                    ringing.progress_committed(*progress);
                }
            }
            // The CANCEL, or the BYE that meant one, gets its 200.
            Waiting::Cancel => {
                self.dialogs.accept_all(&mut self.cx, &Kind::Cancel);
                self.dialogs.accept_all(&mut self.cx, &Kind::Bye);
            }
            Waiting::Confirm => self.confirmed(),
            Waiting::DelayedAck(sdp) => self.answer_committed(&sdp),
            Waiting::Exchange(number) => self.exchange_committed(number),
            Waiting::Reinvite(number) => {
                pending_invite::committed(&mut self.dialogs, &mut self.cx, number)
            }
            Waiting::OwnInvite(side, cseq) => {
                lost_acks::committed(&mut self.dialogs, &mut self.cx, &mut self.media, side, cseq)
            }
            Waiting::Advance(side, to) => {
                self.dialogs
                    .advanced(&mut self.cx, &mut self.media, side, to)
            }
            Waiting::Ports => self.receive_held(),
            Waiting::Mark(mark) => self.media.mark_committed(&mut self.cx, mark),
            Waiting::Described(again) => self.repeat_ok(*again),
            Waiting::Ivr if self.cx.is_active() => self.continue_flow(),
            Waiting::Queue if matches!(outcome, Outcome::Limited(_)) => {
                self.run(|runner| runner.queue_is_full())
            }
            Waiting::Ivr | Waiting::Queue => {}
            Waiting::Transfer(invite) => self
                .transferring()
                .applied(invite, outcome == Outcome::Replayed),
            Waiting::Dismissal(bye) => self.dialogs.release_dismissals(&mut self.cx, Some(&bye)),
            Waiting::End => self.ended(),
        }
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
            is_in_flow: application.is_some(),
        }
    }

    /// Lets the application, the transfers and the services react to the call's new state.
    fn drive(&mut self) {
        self.connect_placed();
        self.run(|runner| runner.drive());
        self.run_ringing_checks();
        pending_invite::acknowledge_inherited(&mut self.dialogs, &mut self.cx, &self.media);
        self.drive_waiting_join();
        // A replacement is checked when it is committed, before its audio flows, and when it is proposed, for a successor.
        self.inherit_pause_of_new_leg();
        while self.transfers.is_some()
            && let Some(hangup) = self.transferring().drive()
        {
            self.hang_up(hangup);
        }
        self.inherit_pause_of_new_leg();
        while let Some(mut serving) = self.serving()
            && let Some(hangup) = serving.drive()
        {
            self.hang_up(hangup);
        }
    }

    fn drive_waiting_join(&mut self) {
        if self.transfers.is_none() {
            return;
        }
        if self.transferring().is_ack_overdue() {
            self.cx.lazy(Change::Acked(None));
            self.end_setup();
        }
        let final_status = self.final_status();
        self.transferring().drive_waiting_join(final_status);
    }

    /// Ends the handling of an input or timer, and the call once no work is left.
    fn settle(&mut self) {
        while let Some(request) = self.deferred.poll(&self.cx, &self.dialogs) {
            self.serve(request);
        }
        self.drive();
        // A repeated CANCEL gets 200 only while its INVITE is known.
        if self.cx.is_over()
            && !self.is_lingering()
            && self
                .invitation
                .as_ref()
                .is_some_and(|invitation| invitation.is_refused())
        {
            self.end_setup();
        }
        let of_transfers = self
            .transfers
            .iter()
            .flat_map(|transfers| transfers.requests());
        request_order::repeat_earlier(
            &mut self.cx,
            self.dialogs.exchanges().requests().chain(of_transfers),
        );
        if let Some(ok) = self
            .invitation
            .as_deref()
            .and_then(Invitation::unacknowledged_ok)
        {
            self.dialogs.send_ok_before_probes(&mut self.cx, ok);
        }
        let has_requests = self.dialogs.settle(&mut self.cx);
        let has_invites = self.abandoned.settle();
        let is_busy = || {
            self.invitation.is_some()
                || self.is_lingering()
                || self.cx.waiting().next().is_some()
                || self
                    .transfers
                    .as_ref()
                    .is_some_and(|transfers| transfers.is_busy())
                || self
                    .services
                    .as_ref()
                    .is_some_and(|services| services.is_busy())
        };
        if self.cx.is_over() && !has_requests && !has_invites && !is_busy() {
            self.cx
                .finish(self.dialogs.exchanges().cached_responses(&self.cx));
        }
    }

    /// The set-up is over: the caller has acknowledged its final response, or never will.
    fn end_setup(&mut self) {
        self.invitation = None;
        self.dialer = None;
        self.dialogs.end_setup();
        self.media.end_setup();
    }

    /// Ends without sending anything, because the call has another owner.
    fn end_silently(&mut self) {
        self.media.release(&mut self.cx);
        self.cx.relinquish();
        self.has_row = false;
        self.lingers_until = Instant::ZERO;
        self.services = None;
        self.connection_checks = None;
        self.invitation = None;
        self.dialer = None;
        self.dialogs = Dialogs::default();
        self.abandoned = Abandoned::default();
        self.deferred = Deferred::default();
        self.transfers = None;
    }

    /// Ends the call on a local decision or a received BYE. Ends already decided are sent at once.
    fn hang_up(&mut self, hangup: Hangup) {
        // A transfer goes on without its transferor.
        if self.transfers.is_some()
            && let Some(side) = hangup.from
            && self.transferring().transferor_leaves(side)
        {
            return;
        }
        match self.cx.state() {
            // Wait for the outcome of the proposal in flight before undoing it.
            CallState::Admitting | CallState::Confirming => self.postponed = Some(Box::new(hangup)),
            CallState::Answered if self.cx.is_confirming() => {
                self.postponed = Some(Box::new(hangup))
            }
            CallState::Trying => {
                self.cancel_attempt();
                self.end_unanswered(
                    FailureResponse::Local(LocalResponse::new(503, hangup.reason)),
                    hangup.by,
                );
            }
            CallState::Answered => self.end_answered(hangup),
            CallState::Measuring(_) | CallState::Ending | CallState::Over | CallState::Gone => {}
        }
    }

    fn end_answered(&mut self, hangup: Hangup) {
        self.cx.enter(CallState::Ending);
        self.cx.timers().clear_all();
        if self.transfers.is_some() {
            self.transferring().abort();
        }
        if self.final_status().is_some() {
            self.cx.await_commit();
        }
        if self.dialogs.owes_ack() {
            // The caller's answer will not come any more; the callee's 2xx is acknowledged before its BYE.
            self.acknowledge_callee(&Bytes::new());
        }
        self.dialogs.hang_up(&mut self.cx, &hangup);
        self.end(200, hangup.reason.into_owned(), hangup.by, hangup.at);
    }

    /// Releases the media, and proposes the end once the relay has given its statistics.
    fn end(&mut self, status: u16, reason: String, by: HangupBy, at: Option<WallTime>) {
        let at = at.map_or(self.cx.wall(), |at| at.min(self.cx.wall()));
        let end = Box::new(End {
            status,
            reason,
            by,
            at,
            ingress_quality: None,
            egress_quality: None,
            events: Vec::new(),
            owed: None,
        });
        if self.media.release(&mut self.cx) {
            self.cx.set_timer(CallTimer::Unmeasured, MEASURED_WITHIN);
            self.cx.enter(CallState::Measuring(end));
        } else {
            self.propose_end(end);
        }
    }

    fn measured(&mut self, ingress: Option<LegQuality>, egress: Option<LegQuality>) {
        // The statistics may come after the time that they were awaited.
        if matches!(self.cx.state(), CallState::Measuring(_))
            && let CallState::Measuring(mut end) = self.cx.enter(CallState::Ending)
        {
            let [ingress, egress] = self.media.scored([ingress, egress]);
            end.ingress_quality = ingress;
            end.egress_quality = egress;
            self.cx.timers().clear(CallTimer::Unmeasured);
            self.propose_end(end);
        }
    }

    /// The status of the failure response to the caller, once it is decided.
    fn final_status(&self) -> Option<u16> {
        self.invitation
            .as_ref()?
            .failure()
            .map(FailureResponse::status)
    }

    /// `End` is committed: sends the messages that waited for it.
    fn ended(&mut self) {
        self.cx.enter(CallState::Over);
        self.cx.timers().clear(CallTimer::Uncommitted);
        self.cx
            .report(Event::Ended(self.final_status().unwrap_or(200)));
        self.leave_attempt();
        self.send_failure();
        // An unacknowledged 200 is still retransmitted to the caller; the BYE follows.
        if self.final_status().is_none() && !self.dialogs.awaits_ack() {
            self.end_setup();
        }
        self.dialogs.close(&mut self.cx, &mut self.media);
    }
}
