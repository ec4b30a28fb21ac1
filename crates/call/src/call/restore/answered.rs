//! Continues an answered call.

use std::time::Duration;

use machine::museum::planted;
use machine::{ClusterTime, WallTime};
use record::reason::{NO_ACK, NO_PORTS};
use record::{CallRecord, Confirm, Side, suspension};
use trunk::Transport;

use super::lacks_answer_to_callee;
use crate::base::call_context::{CallState, CallTimer, UnacknowledgedOk, Waiting};
use crate::base::hangup::Hangup;
use crate::base::sides::Sides;
use crate::call::Call;
use crate::dialogs::Dialogs;
use crate::dialogs::takeover::{lost_acks, pending_invite};
use crate::flow::application::Application;
use crate::flow::ivr::IvrEvent;
use crate::media::restored_ports::{RestoredPorts, advertised_ports};
use crate::services::Services;

/// The committed answer of a call that is restored.
#[derive(Clone, Copy)]
pub(super) struct Answer<'a> {
    pub(super) confirm: &'a Confirm,
    /// Whether the caller's ACK is committed too.
    pub(super) is_acked: bool,
    pub(super) age: Duration,
}

impl Call {
    /// Restores the legs, then their session, and then what uses that session.
    pub(super) fn restore_answered(
        &mut self,
        time: ClusterTime,
        record: &CallRecord,
        answer: Answer<'_>,
        ports: RestoredPorts,
    ) {
        self.dialogs = Dialogs::restore(&mut self.cx, time, record, answer.confirm);
        self.dialogs.restore_dismissals(&mut self.cx, record);
        if lost_acks::may_be_owed(&self.cx, record, time) {
            // A 2xx may lack its ACK, also if the call ends before the next copy.
            self.linger(Duration::ZERO);
        }
        lost_acks::resume(&mut self.dialogs, &mut self.cx, record, time);
        // The session may send an offer, whose version must be above any of the previous owner.
        self.media.advance_versions(record, time);
        self.resume_session(record, answer, ports);

        // Services, orders and the application play into that session, so they follow it.
        self.services = record
            .services
            .as_ref()
            .map(|services| Services::restore(&self.cx, &self.media, services, time));
        if let Some(mut serving) = self.serving() {
            serving.resume();
        }
        if let Some(order) = record.order {
            self.restore_order(order);
        }
        if ports != RestoredPorts::Unavailable {
            self.restore_answered_application(time, record, answer.is_acked);
        }
        self.restore_transfers(record);

        // New recordings come last, since any step above may have ended the call.
        if self.cx.is_active() {
            self.start_recordings();
            if let Some(mut serving) = self.serving() {
                serving.tolerate_inherited_failure();
            }
        }
    }

    /// Resumes the media, and repeats the caller's 200 if that has no ACK.
    fn resume_session(&mut self, record: &CallRecord, answer: Answer<'_>, ports: RestoredPorts) {
        let Call {
            cx,
            media,
            dialogs,
            invitation,
            ..
        } = self;
        let confirm = answer.confirm;
        cx.enter(CallState::Answered);
        cx.limit_duration(record.admit.plan.max_duration, answer.age);
        if ports == RestoredPorts::Unavailable {
            // A repeated 200 would advertise the recorded ports.
            *invitation = None;
            for side in Side::BOTH {
                dialogs.replenish_cseqs(cx, side);
            }
            return self.hang_up(Hangup::ours(NO_PORTS));
        }
        let has_new_ports = media.is_anchored()
            && (ports == RestoredPorts::Changed
                || advertised_ports(cx.context(), record).is_none());
        let to_rehome = dialogs.legs_to_rehome(cx, media, has_new_ports);
        let has_expired = !answer.is_acked && answer.age >= cx.times().give_up();
        if answer.is_acked || has_expired {
            *invitation = None;
        }
        if planted("answer-not-repeated") {
            *invitation = None;
        }
        let mut again = None;
        if let Some(invitation) = invitation {
            dialogs.hold_ack();
            if let Some(dialog) = dialogs.dialog_mut(Side::Ingress) {
                dialog.await_ack();
            }
            let bytes = invitation.own_ok(
                cx,
                confirm.status,
                &confirm.ingress.dialog,
                &media.ours(Side::Ingress),
            );
            again = Some(Box::new(UnacknowledgedOk {
                bytes,
                lasted: answer.age,
                at: cx.now(),
            }));
        }
        if answer.is_acked && lacks_answer_to_callee(confirm) {
            media.restore_answer(cx, &confirm.ingress.remote_sdp);
        }
        dialogs.relay_answered(cx, media);
        if ports == RestoredPorts::Changed
            && let Some(caller) = dialogs.legs().get(Side::Ingress)
        {
            let local = cx.home_address(caller.flow());
            media.propose_ports(cx, local, Waiting::Lazy);
        }
        // No peer may see an SDP that the next holder would not find in the record.
        let mut commits_first = media.is_anchored() && to_rehome != Sides::default();
        if planted("moved-sdp-uncommitted") {
            commits_first = false;
        }
        if commits_first {
            dialogs.propose_descriptions(
                cx,
                media,
                again.map_or(Waiting::Lazy, Waiting::Described),
            );
        } else if let Some(again) = again {
            self.repeat_ok(*again);
        }
        // Commit a new CSeq block above the previous owner's before using any number.
        for side in Side::BOTH {
            self.dialogs.replenish_cseqs(&mut self.cx, side);
        }
        if has_expired {
            // RFC 3261 §13.3.1.4: a caller that never acknowledged is sent BYE.
            return self.hang_up(Hangup::ours(NO_ACK));
        }
        self.resume_legs(record, answer, to_rehome);
    }

    /// Checks the peers of a restored call, completes its pending re-INVITE, and moves the `to_rehome` to this home.
    fn resume_legs(&mut self, record: &CallRecord, answer: Answer<'_>, to_rehome: Sides<bool>) {
        let Call {
            cx, media, dialogs, ..
        } = self;
        let confirm = answer.confirm;
        // A peer may have hung up unnoticed at any time since the former holder was last seen.
        let attended = match cx.context().status.former_holder_seen_at() {
            Some(_) if planted("billed-until-takeover") => answer.age,
            Some(at) => answer.age.saturating_sub(cx.now().since(at)),
            None => answer.age,
        };
        let attended_ms = i64::try_from(attended.as_millis()).unwrap_or(i64::MAX);
        let last_alive = WallTime(confirm.answered_at.0.saturating_add(attended_ms));
        dialogs.check_liveness(cx, last_alive, to_rehome);
        dialogs.follow_bindings(cx, media, Sides::from_fn(|_| true));
        dialogs.repeat_recent_acks(cx, media, Side::Egress);
        lost_acks::repeat_first(dialogs, cx, media, record, to_rehome.egress);
        if let Some(pending) = &record.reinvite {
            pending_invite::resume(
                dialogs,
                cx,
                media,
                pending,
                &confirm.leg(pending.side).local_sdp,
            );
        }
        if let Some(wait) = cx.context().status.awaits_address() {
            cx.set_timer(CallTimer::Fallback, wait);
        }
        if !confirm.delayed_offer {
            dialogs.request_sdp(cx, media);
        }
        if let Some(hangup) = dialogs.begin_rehoming(cx, media, to_rehome) {
            self.hang_up(hangup);
        }
    }

    /// Restores the application that has answered the caller, and the INVITE that it had sent to a target.
    fn restore_answered_application(
        &mut self,
        time: ClusterTime,
        record: &CallRecord,
        acked: bool,
    ) {
        if !record.is_in_flow() {
            return;
        }
        self.application = Application::restore(&self.cx, record, time).map(Box::new);
        // The caller's ACK comes first.
        if !acked {
            return;
        }
        let is_suspended = self.is_suspended(record);
        let Some(mut runner) = self.runner() else {
            return;
        };
        if runner.dialogs.is_rehoming() || has_lost_its_attempt(record) {
            runner.begin_step_again(record);
        } else if !runner.app.is_connecting() {
            self.run(|runner| runner.receive(IvrEvent::Begun));
        } else if has_no_attempt_since_step(record) {
            // To resume the last attempt would begin the flow again.
            self.run(|runner| runner.resume_untried_step(record));
        } else if is_suspended {
            self.dialogs.cancel_previous_invite(&mut self.cx, record);
            self.hang_up(Hangup::ours(suspension::REASON));
        } else if runner.cx.is_answered() {
            runner.play_while_ringing();
            self.open_dialer();
            self.media.restore_refusals(record);
            let dialer = self.dialer.as_mut().expect("it was just made");
            let application = self.application.as_ref().expect("it is dialling");
            application.configure(&mut self.cx, dialer);
            dialer.restore(record);
            // The record of an answered call has no early dialogs. An agent that only its own connection reaches may be
            // ringing, and needs the time to register again.
            let may_ring = record.target().is_some_and(|target| {
                let has_address = target
                    .registered
                    .as_ref()
                    .is_some_and(|known| known.local.is_some());
                target.is_account() && target.transport != Transport::Udp && !has_address
            });
            self.dial(|dialer, cx, media| dialer.resume(cx, media, record, None, may_ring));
            self.check_restored_ringing(may_ring);
            self.keep_ringing(time, record);
        }
    }

    /// The caller's 200 is repeated for what is left of 64·T1. In a call that ends meanwhile too: its caller gets no BYE
    /// before its ACK (RFC 3261 §15).
    pub(in crate::call) fn repeat_ok(&mut self, again: UnacknowledgedOk) {
        let Some(invitation) = &mut self.invitation else {
            return;
        };
        self.dialogs.await_ack();
        if invitation.resume_ok(&mut self.cx, again) {
            self.never_acknowledged();
        }
    }
}

/// Whether a previous owner has cancelled the attempt of a flow that is still dialling.
fn has_lost_its_attempt(record: &CallRecord) -> bool {
    record
        .ivr
        .as_ref()
        .is_some_and(|ivr| ivr.connecting && ivr.lost_attempt == Some(record.attempt))
}

/// Whether the last attempt of a record is still the one that has led to its flow, or one to a member that it has released.
fn has_no_attempt_since_step(record: &CallRecord) -> bool {
    if planted("refused-step-restarts-flow") {
        return false;
    }
    record
        .target()
        .is_some_and(|target| target.flow().is_some() || target.member() != record.member())
        && record
            .ivr
            .as_ref()
            .is_some_and(|ivr| ivr.since > record.moments.attempt)
}
