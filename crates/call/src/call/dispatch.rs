//! Passes each input, timer and commit to the part of the call that waits for it.

use machine::{Instant, WallTime};
use record::{CdrEvent, Outcome, Side};

use crate::base::call_context::{CallState, CallTimer, Waiting};
use crate::base::hangup::Hangup;
use crate::base::io::{Event, Input};
use crate::base::sides::Sides;
use crate::call::Call;
use crate::dialogs::in_dialog::exchange::Kind;
use crate::dialogs::takeover::{lost_acks, lost_offer, pending_invite};
use crate::flow::ivr::IvrEvent;
use crate::media::Media;
use crate::services::RecordedMedia;

impl Call {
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
                    services.located(cx, &name, &hops);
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
                self.dial(|dialer, cx, _| dialer.routed(cx, attempt, body.as_deref(), &[]))
            }
            Input::NumbersLookedUp(numbers) => self.numbers_looked_up(numbers),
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

    /// The media actor has failed. Repeats the relay's commands that follow from the record, and returns what else the
    /// record says about the session, if the call has services.
    pub fn restore_media(&mut self, now: Instant, wall: WallTime) -> Option<RecordedMedia> {
        if !self.cx.is_active() || !self.media.holds_ports() {
            return None;
        }
        self.cx.set_time(now, wall);
        self.media.repeat_marks(&mut self.cx);
        Some(self.serving()?.restore_media())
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

    /// Fires every timer that is due.
    pub fn handle_timeout(&mut self, now: Instant, wall: WallTime) {
        if !self.begin(now, wall) {
            return;
        }
        self.dialogs.reconnect(&mut self.cx);
        self.dialogs.liveness_timeout(&mut self.cx, &self.media);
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
                CallTimer::InheritedInvite(side) => {
                    lost_acks::acknowledge(&self.dialogs, &mut self.cx, side);
                    lost_offer::undo(&mut self.dialogs, &mut self.cx, &mut self.media, side);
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
            Waiting::RetryProof => self.retrying().proved(&outcome),
            Waiting::Retry(first) => self.retry_committed(&outcome, *first),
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
}
