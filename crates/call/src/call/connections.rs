//! Finds out whether a peer is still in the call after its connection was lost, by itself or with a node.
//!
//! Many PBXs give up an unanswered INVITE with its connection, and send no CANCEL or response. So a ringing caller gets
//! OPTIONS in its early dialog, and a ringing callee gets its INVITE again. `dialogs::reachability::liveness` checks answered peers.

use std::net::SocketAddr;
use std::time::Duration;

use machine::museum::planted;
use machine::{Instant, WallTime};
use record::{CdrEvent, Connection, End, Flow, HangupBy, Outcome, Side};
use sip::{Message, OwnedMessage};

use crate::base::sides::Sides;
use crate::call::Call;
use crate::dialogs::attempt::invite::ClientInvite;
use crate::dialogs::leg::Role;
use crate::dialogs::reachability::connection_wait::RECONNECT;
use crate::dialogs::reachability::liveness::RESET_WITHIN;
use crate::dialogs::reachability::lost_connection::{HALF_CLOSED, is_lost};
use crate::dialogs::reachability::nat::KnownPeer;
use crate::setup::invitation::{Invitation, Prack};
use crate::setup::retry::Retried;

/// The checks of a call that has lost a connection.
#[derive(Debug, Default)]
pub(super) struct ConnectionChecks {
    /// The number of connections that the call has lost.
    losses: u8,
    /// Whether another home, at which a leg had its connection, has changed its holder.
    has_source_moved: bool,
    /// The peers that are checked before the answer.
    ringing: Sides<Option<RingingCheck>>,
    /// Present from the loss of a ringing caller's connection, or from a 200 that could not leave, until its ACK.
    lost_caller: Option<LostCaller>,
}

/// A caller that may never get its 200. Its response to a probe proves nothing: baresip accepts OPTIONS in any dialog.
#[derive(Clone, Copy, Debug)]
enum LostCaller {
    Ringing,
    /// The call was answered at this time.
    Answered(WallTime),
}

#[derive(Clone, Copy, Debug)]
struct RingingCheck {
    next: Next,
    /// When a peer that can't be reached counts as gone. Absent until the first request.
    deadline: Option<Instant>,
    /// The attempt during which the check began.
    attempt: u16,
    /// Whether our responses may go into the old connection until the first request.
    is_half_closed: bool,
    /// Whether the last copy of the INVITE has found no connection.
    is_unsent: bool,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Next {
    /// A request is sent at this time.
    Send(Instant),
    /// The caller has no early dialog yet in which it could be asked, or its refusal is not committed yet.
    AwaitProgress,
    /// The OPTIONS of the exchange with this number is pending.
    AwaitResponse(u32),
}

impl ConnectionChecks {
    pub(super) fn poll_timeout(&self) -> Option<Instant> {
        let due = |side| match self.ringing.of(side).as_ref()?.next {
            Next::Send(at) => Some(at),
            Next::AwaitProgress | Next::AwaitResponse(_) => None,
        };
        Side::BOTH.into_iter().filter_map(due).min()
    }
}

impl Call {
    /// The peer or the network has closed a connection that this call has used.
    pub(super) fn disconnected(&mut self, lost: Flow) {
        let sides = Sides {
            ingress: self.has_lost(Side::Ingress, lost),
            egress: self.has_lost(Side::Egress, lost),
        };
        self.dialogs.connection_lost(&self.cx, lost);
        if self.transfers.is_some() {
            self.transferring().connection_lost(lost);
        }
        self.abandoned.connection_lost(&self.cx, lost);
        if let Some(invite) = self.dialer.as_mut().and_then(|dialer| dialer.invite_mut())
            && (sides.egress || invite.flow().has_same_ends(lost))
        {
            invite.connection_lost(self.cx.now());
        }
        if sides.ingress && self.final_status().is_some() {
            self.check_ringing(Side::Ingress, PEER_REACTION, true);
        }
        if sides == Sides::default() || !self.cx.is_active() {
            return;
        }
        self.dialogs
            .follow_bindings(&mut self.cx, &mut self.media, sides);
        let checks = self.connection_checks.get_or_insert_default();
        checks.losses = checks.losses.saturating_add(1);
        // A peer that closes each connection after its response must not be probed without a pause.
        let is_prompt = checks.losses <= PROMPT_CHECKS_MAX;
        let delay = if is_prompt {
            PEER_REACTION
        } else {
            LATER_CHECKS
        };
        for side in Side::BOTH.into_iter().filter(|side| *sides.of(*side)) {
            if is_prompt {
                self.dialogs
                    .repeat_recent_acks(&mut self.cx, &self.media, side);
            }
            if self.dialogs.legs().with_role(Role::of(side)).is_none() {
                let is_half_closed = side == Side::Ingress;
                self.check_ringing(
                    side,
                    if is_half_closed {
                        delay.max(HALF_CLOSED)
                    } else {
                        delay
                    },
                    is_half_closed,
                );
            } else if side == Side::Ingress && self.dialogs.awaits_ack() {
                // The caller must first get a retransmission of the 200.
                let times = self.cx.times();
                self.dialogs
                    .check_peer(&self.cx, side, delay.max(times.t2 + times.t1));
            } else {
                self.dialogs.check_peer(&self.cx, side, delay);
            }
        }
    }

    /// The other home through which a side's messages pass has lost its connections, and perhaps its address.
    pub(super) fn source_moved(&mut self, side: Side) {
        let Some(flow) = self.flow_mut(side).copied() else {
            return;
        };
        if !self.cx.is_active() {
            // The caller's refusal may be lost with its connection.
            if side == Side::Ingress && flow.is_reliable() {
                self.disconnected(flow);
            }
            return;
        }
        if self.dialogs.replace_lost_contact(&mut self.cx, side) {
            return;
        }
        if side == Side::Egress
            && let Some(dialer) = &mut self.dialer
            && dialer.is_calling(&self.cx)
        {
            if !self.cx.context().can_send_from(flow.transport, flow.local) {
                // The callee would respond to the lost address.
                return self.attempt_failed(503, None);
            }
            if !dialer.has_response() {
                // No copy of the INVITE may have left yet.
                dialer.postpone_timers(self.cx.now() + self.cx.times().t2);
            }
        }
        if flow.is_reliable() {
            self.connection_checks
                .get_or_insert_default()
                .has_source_moved = true;
            self.disconnected(flow);
        }
    }

    /// Probes a peer on a stream whose audio stops after a takeover. A connection that the former holder had not recorded
    /// yet is never reset, and may have swallowed its BYE.
    pub(super) fn check_silent_peer(&mut self, side: Side) {
        let leg = self.dialogs.legs().get(side);
        let checks = self.connection_checks.as_ref();
        let had_takeover =
            self.media.is_resumed() || checks.is_some_and(|checks| checks.has_source_moved);
        if had_takeover && self.cx.is_answered() && leg.is_some_and(|leg| leg.flow().is_reliable())
        {
            self.dialogs.check_peer(&self.cx, side, Duration::ZERO);
        }
    }

    /// Fails the attempt whose INVITE is lost. Its transaction goes on, so that a late response gets CANCEL or BYE.
    pub(super) fn invite_lost(&mut self, lost: Flow) {
        let unanswered = self
            .dialer
            .as_ref()
            .filter(|dialer| !dialer.has_response() && !dialer.is_tcp_for_size())
            .and_then(|dialer| dialer.invite());
        if unanswered.is_some_and(|invite| invite.flow().has_same_ends(lost)) {
            self.attempt_failed(503, None);
        } else {
            self.unreachable(lost);
        }
    }

    /// The 200 to a registered caller goes where its leg has moved.
    pub(super) fn follow_caller(&mut self) {
        if let Some(invitation) = &mut self.invitation
            && let Some(flow) = self.dialogs.flow_mut(Side::Ingress)
            && flow.connection == Connection::Inbound
        {
            *invitation.flow_mut() = *flow;
        }
    }

    /// Whether the peer of a side was on a lost connection, or may have been.
    fn has_lost(&mut self, side: Side, lost: Flow) -> bool {
        let Some(known) = self.flow_mut(side).copied() else {
            return false;
        };
        is_lost(&self.cx, known, lost)
    }

    /// Checks the peers on streams of a ringing call that is restored.
    pub(super) fn check_restored_ringing(&mut self, is_callee_ringing: bool) {
        if self
            .invitation
            .as_ref()
            .is_some_and(|invitation| invitation.flow().is_reliable())
        {
            self.check_ringing(Side::Ingress, RESET_WITHIN, false);
        }
        if is_callee_ringing
            && self
                .flow_mut(Side::Egress)
                .is_none_or(|flow| flow.is_reliable())
        {
            // The dialer has just sent the INVITE again, perhaps before the callee has noticed the reset.
            self.check_ringing(Side::Egress, RESET_WITHIN, false);
        }
    }

    fn check_ringing(&mut self, side: Side, delay: Duration, is_half_closed: bool) {
        let check = RingingCheck {
            next: Next::Send(self.cx.now() + delay),
            deadline: None,
            attempt: self.cx.attempts(),
            is_half_closed,
            is_unsent: false,
        };
        let checks = self.connection_checks.get_or_insert_default();
        *checks.ringing.of_mut(side) = Some(check);
        if side == Side::Ingress && !self.cx.is_answered() {
            checks.lost_caller.get_or_insert(LostCaller::Ringing);
        }
    }

    /// Notes the answer to a caller that has lost its connection, and its ACK.
    pub(super) fn track_lost_caller(&mut self) {
        let Some(checks) = &mut self.connection_checks else {
            return;
        };
        if self.cx.is_answered() && !self.dialogs.awaits_ack() {
            checks.lost_caller = None;
        } else if matches!(checks.lost_caller, Some(LostCaller::Ringing))
            && !self.cx.is_trying()
            && self.dialogs.legs().with_role(Role::Caller).is_some()
        {
            checks.lost_caller = Some(LostCaller::Answered(self.cx.wall()));
        }
    }

    /// Without a lease, the caller's 200 waits in this node, perhaps until the call has ended.
    pub(super) fn note_missing_lease(&mut self) {
        if planted("unsent-answer-billed") {
            return;
        }
        if self.cx.context().status.has_lease() {
            return;
        }
        let checks = self.connection_checks.get_or_insert_default();
        checks
            .lost_caller
            .get_or_insert(LostCaller::Answered(self.cx.wall()));
    }

    /// Ends a call at its answer, if a lost caller has sent no ACK, no BYE and no media since.
    pub(super) fn backdate_for_lost_caller(&self, end: &mut End) {
        let checks = self.connection_checks.as_ref();
        let Some(LostCaller::Answered(at)) = checks.and_then(|checks| checks.lost_caller) else {
            return;
        };
        // Only the callee's packets show that the relay has counted at all.
        let is_silent = end.ingress_quality.is_none() && end.egress_quality.is_some();
        if is_silent && !matches!(end.by, HangupBy::Caller) {
            end.at = end.at.min(at);
        }
    }

    /// Acts on a caller's second INVITE.
    pub(super) fn drive_second_invite(&mut self) {
        match self.retrying().drive() {
            None => {}
            Some(Retried::Taken) => {
                if let Some(checks) = &mut self.connection_checks {
                    checks.ringing.ingress = None;
                    checks.lost_caller = None;
                }
            }
            Some(Retried::Incompatible) => self.give_up_caller(),
        }
    }

    /// Ends a call whose caller has left its INVITE for another call.
    fn give_up_caller(&mut self) {
        if self.cx.is_trying() {
            self.caller_is_gone();
        } else {
            self.never_acknowledged();
        }
    }

    /// Sends the second INVITE what the first has got.
    pub(super) fn retry_committed(
        &mut self,
        outcome: &Outcome,
        (first, flow): (OwnedMessage, Flow),
    ) {
        if matches!(outcome, Outcome::Duplicate(_)) {
            // A copy has become a call of its own, which responds to it.
            self.invitation = Some(Box::new(Invitation::new(&self.cx, first, flow, Vec::new())));
            self.give_up_caller();
        } else if self.cx.is_trying() {
            if let Some(mut ringing) = self.ringing() {
                ringing.repeat_progress();
            }
        } else if let Some(invitation) = &mut self.invitation
            && self.dialogs.awaits_ack()
        {
            invitation.send_ok(&mut self.cx);
        }
    }

    fn take_ringing_check(&mut self, side: Side) -> Option<RingingCheck> {
        self.connection_checks.as_mut()?.ringing.of_mut(side).take()
    }

    /// Sends the requests that are due.
    pub(super) fn run_ringing_checks(&mut self) {
        for side in Side::BOTH {
            let Some(check) = self.take_ringing_check(side) else {
                continue;
            };
            let next = match side {
                Side::Ingress => self.check_caller(check),
                Side::Egress => self.check_callee(check),
            };
            *self
                .connection_checks
                .get_or_insert_default()
                .ringing
                .of_mut(side) = next;
        }
    }

    fn check_caller(&mut self, check: RingingCheck) -> Option<RingingCheck> {
        if self.dialogs.legs().with_role(Role::Caller).is_some() && self.cx.is_active() {
            // A callee or a flow has answered first. If the caller is gone, the call has no duration.
            let times = self.cx.times();
            let now = self.cx.now();
            let delay = match check.next {
                Next::Send(at) if now < at && check.is_half_closed => times.t2 + times.t1,
                Next::Send(at) => at.since(now).max(AFTER_ANSWER),
                Next::AwaitProgress | Next::AwaitResponse(_) => AFTER_ANSWER,
            };
            self.dialogs.check_peer(&self.cx, Side::Ingress, delay);
            self.dialogs.follow_bindings(
                &mut self.cx,
                &mut self.media,
                Sides {
                    ingress: true,
                    egress: false,
                },
            );
            return None;
        }
        if self.cx.has_ended() || self.invitation.as_ref()?.is_cancelled() {
            return self.repeat_refusal(check);
        }
        match check.next {
            Next::Send(at) if self.cx.now() < at => return Some(check),
            Next::AwaitResponse(number) if self.dialogs.exchanges().is_pending(number) => {
                return Some(check);
            }
            Next::AwaitResponse(_) => return self.caller_probe_failed(check),
            Next::Send(_) | Next::AwaitProgress => {}
        }
        let Some(fork) = self.dialogs.early().len().checked_sub(1) else {
            return Some(RingingCheck {
                next: Next::AwaitProgress,
                ..check
            });
        };
        self.follow_ringing_binding(Side::Ingress);
        let Call {
            cx,
            media,
            dialogs,
            invitation,
            ..
        } = self;
        let invitation = invitation.as_mut()?;
        let dialog = dialogs.early().get(Side::Ingress, fork)?;
        // The last 18x may be lost too, and the caller would respond with 481 in a dialog that it does not know.
        if invitation.prack() != Prack::Required {
            let status = if media
                .early_session(fork)
                .is_some_and(|session| session.recorded().is_some())
            {
                183
            } else {
                180
            };
            let response = cx.early_response(
                &invitation.message().view(),
                invitation.flow(),
                status,
                dialog.state(),
            );
            cx.send(invitation.response_flow(cx), response);
        }
        let exchange = dialogs.probe_caller(cx, fork, invitation.flow())?;
        let deadline = check.deadline.or(Some(cx.now() + UNREACHABLE_MAX));
        Some(RingingCheck {
            next: Next::AwaitResponse(exchange),
            deadline,
            ..check
        })
    }

    /// Repeats the caller's failure response until its ACK. On a stream, its transaction sends it only once.
    fn repeat_refusal(&mut self, check: RingingCheck) -> Option<RingingCheck> {
        let now = self.cx.now();
        if !self.cx.is_over() {
            return Some(RingingCheck {
                next: Next::AwaitProgress,
                ..check
            });
        }
        self.final_status()?;
        let at = match check.next {
            Next::Send(at) if now < at => at,
            Next::Send(_) => {
                self.follow_ringing_binding(Side::Ingress);
                self.invitation.as_mut()?.repeat(&mut self.cx);
                now + REPEAT_INTERVAL
            }
            Next::AwaitProgress | Next::AwaitResponse(_) => now + RECONNECT,
        };
        Some(RingingCheck {
            next: Next::Send(at),
            ..check
        })
    }

    /// The probe of a ringing caller has timed out or could not be sent. Returns the check, if it goes on.
    fn caller_probe_failed(&mut self, check: RingingCheck) -> Option<RingingCheck> {
        let now = self.cx.now();
        if check.deadline.is_none_or(|deadline| now < deadline) {
            return Some(RingingCheck {
                next: Next::Send(now + RECONNECT),
                ..check
            });
        }
        // The emergency service may still want to know of the call.
        if !self.cx.is_emergency() {
            self.caller_is_gone();
        }
        None
    }

    fn check_callee(&mut self, check: RingingCheck) -> Option<RingingCheck> {
        let now = self.cx.now();
        let dialer = self.dialer.as_ref()?;
        let Some(invite) = dialer.invite() else {
            // A restored attempt has no INVITE until DNS has answered.
            let is_open = dialer.open_attempt().is_some() && check.attempt == self.cx.attempts();
            return (is_open && !self.cx.has_ended()).then_some(RingingCheck {
                next: Next::Send(now + REPEAT_INTERVAL),
                ..check
            });
        };
        // The transport sends an INVITE again that has no response at all.
        let is_ringing = dialer.open_attempt().is_some()
            && dialer.has_response()
            && invite.flow().is_reliable()
            && !invite.client().is_final()
            && check.attempt == self.cx.attempts();
        let is_cancelled = self
            .invitation
            .as_ref()
            .is_some_and(|invitation| invitation.is_cancelled());
        if !is_ringing || is_cancelled || !dialer.is_calling(&self.cx) {
            return None;
        }
        if matches!(check.next, Next::Send(at) if now < at) {
            return Some(check);
        }
        // While this node was stalled, the callee's silence proves nothing.
        let was_stalled = matches!(check.next, Next::Send(at) if now.since(at) > REPEAT_INTERVAL);
        let deadline = match check.deadline {
            Some(deadline) if !was_stalled => deadline,
            _ => now + UNREACHABLE_MAX,
        };
        if now >= deadline + REPEAT_INTERVAL && !check.is_unsent {
            // Even the last copy has no response, so an answer would not arrive either.
            // An emergency service may still answer on a connection of its own (RFC 3261 §18.2.2).
            if !self.cx.is_emergency() && self.dialer.as_mut()?.request_redial() {
                self.attempt_failed(408, None);
            }
            return None;
        }
        self.follow_ringing_binding(Side::Egress);
        let invite = self.dialer.as_ref()?.invite()?;
        self.cx
            .send(invite.flow(), invite.message().bytes().clone());
        // A callee that has not noticed the loss yet sends its response into the old connection.
        Some(RingingCheck {
            next: Next::Send(now + REPEAT_INTERVAL),
            deadline: Some(deadline),
            is_unsent: false,
            ..check
        })
    }

    /// Fails the attempt at a registered callee that may be ringing, and can't be reached along `flow`. Returns whether
    /// it does. A transport error would end its transaction, and no CANCEL would wait for its next connection.
    pub(super) fn give_up_registered_callee(&mut self, flow: Flow) -> bool {
        let Some(dialer) = &self.dialer else {
            return false;
        };
        let Some(invite) = dialer.invite().filter(|invite| invite.may_ring()) else {
            return false;
        };
        let known = invite.flow();
        if !known.is_reliable() || (known.remote, known.transport) != (flow.remote, flow.transport)
        {
            return false;
        }
        if known.connection != Connection::Inbound
            && self.ringing_binding(Side::Egress, known).is_none()
        {
            return false;
        }
        // If the caller has cancelled, the CANCEL has just failed, and must wait from now on.
        dialer.propose_cancel(&mut self.cx, &self.media, &mut self.dialogs);
        self.attempt_failed(503, None);
        true
    }

    /// Moves the flow of a ringing callee that has lost its connection to its registration.
    pub(super) fn follow_lost_callee(&mut self) {
        let invite = self.dialer.as_ref().and_then(|dialer| dialer.invite());
        if invite.is_some_and(ClientInvite::has_lost_connection) && self.is_dialling() {
            self.follow_ringing_binding(Side::Egress);
        }
    }

    /// Moves the flow of a ringing peer to the connection of its registration. Returns whether it has one.
    fn follow_ringing_binding(&mut self, side: Side) -> bool {
        let Some(flow) = self.flow_mut(side).copied() else {
            return false;
        };
        let Some(remote) = self.ringing_binding(side, flow) else {
            return false;
        };
        if !self.cx.context().status.is_open(flow.connection) {
            *self.flow_mut(side).expect("the side has a flow") =
                Flow { remote, ..flow }.on(Connection::Inbound);
        }
        true
    }

    /// The source of the registration of a ringing peer that was last on `flow`, if it is reachable only there.
    fn ringing_binding(&self, side: Side, flow: Flow) -> Option<SocketAddr> {
        let invite = match side {
            Side::Ingress => self
                .invitation
                .as_ref()
                .map(|invitation| invitation.message().view()),
            Side::Egress => self
                .dialer
                .as_ref()
                .and_then(|dialer| Some(dialer.invite()?.message().view())),
        };
        let peer = KnownPeer {
            party: self.cx.party_of(side),
            has_called: side == Side::Ingress,
            flow,
            binding: None,
            contact: contact_of(side, invite.as_ref()?)?,
        };
        let (_, remote) = peer.binding(&self.cx, true)?;
        Some(remote)
    }

    /// The callee has responded to its INVITE. That counts only after the check's own copy of it.
    pub(super) fn callee_responded(&mut self) {
        if let Some(checks) = &mut self.connection_checks {
            checks
                .ringing
                .egress
                .take_if(|check| check.deadline.is_some());
        }
    }

    /// Takes the response to the request of an exchange. Returns whether that is the probe of a ringing caller.
    pub(super) fn caller_responded(&mut self, index: usize, status: u16) -> bool {
        let check = self
            .connection_checks
            .as_ref()
            .and_then(|checks| checks.ringing.ingress);
        let Some(RingingCheck {
            next: Next::AwaitResponse(number),
            ..
        }) = check
        else {
            return false;
        };
        if self.dialogs.exchanges().find(number) != Some(index) {
            return false;
        }
        if status >= 200 {
            self.take_ringing_check(Side::Ingress);
        }
        if matches!(status, 408 | 481) {
            self.caller_is_gone();
        }
        true
    }

    /// A message could not be sent along a flow. Returns whether a ringing callee there gets time to connect again.
    pub(super) fn ringing_peer_unreachable(&mut self, flow: Flow) -> bool {
        let now = self.cx.now();
        let mut callee_waits = false;
        for side in Side::BOTH {
            if !self
                .flow_mut(side)
                .is_some_and(|known| known.has_same_ends(flow))
            {
                continue;
            }
            let Some(check) = self.take_ringing_check(side) else {
                continue;
            };
            let grace = self.registration_grace();
            let has_time = check.deadline.is_none_or(|deadline| now < deadline + grace);
            let next = match (side, check.next) {
                (Side::Ingress, Next::AwaitResponse(_)) => match self.caller_probe_failed(check) {
                    Some(check) => check.next,
                    None => continue,
                },
                (Side::Ingress, next) => next,
                (Side::Egress, _) if has_time && self.follow_ringing_binding(side) => {
                    callee_waits = true;
                    Next::Send(now + RECONNECT)
                }
                (Side::Egress, _) => continue,
            };
            *self
                .connection_checks
                .get_or_insert_default()
                .ringing
                .of_mut(side) = Some(RingingCheck {
                next,
                is_unsent: side == Side::Egress,
                ..check
            });
        }
        callee_waits
    }

    /// The further time that a ringing callee gets to register again. It delays no emergency call and no next target.
    fn registration_grace(&self) -> Duration {
        let has_next_target = self
            .dialer
            .as_ref()
            .is_some_and(|dialer| dialer.has_next_target(&self.cx));
        if has_next_target || self.cx.is_emergency() {
            Duration::ZERO
        } else {
            REGISTRATION_GRACE
        }
    }

    fn caller_is_gone(&mut self) {
        if self.cx.is_trying()
            && self
                .invitation
                .as_ref()
                .is_some_and(|invitation| !invitation.is_cancelled())
        {
            self.cx.note(CdrEvent::CallerGone);
            self.withdraw();
        }
    }
}

/// The Contact of a side's peer, given the INVITE from or to it.
fn contact_of<'a>(side: Side, invite: &Message<'a>) -> Option<&'a str> {
    let uri = match side {
        Side::Ingress => invite.contact().ok()??.uri,
        Side::Egress => invite.uri()?,
    };
    std::str::from_utf8(uri).ok()
}

/// The number of lost connections after each of which a call checks its peers promptly, and the delay after further ones.
const PROMPT_CHECKS_MAX: u8 = 4;
const LATER_CHECKS: Duration = Duration::from_secs(30);
/// The time in which a peer ends the calls that it gives up with a connection. Asterisk needs up to 220 ms.
const PEER_REACTION: Duration = Duration::from_secs(1);
/// How long a ringing peer has to become reachable.
const UNREACHABLE_MAX: Duration = Duration::from_secs(8);
/// What a registered callee gets beyond that. PJSIP registers again up to 10 s after the end of its connection.
const REGISTRATION_GRACE: Duration = Duration::from_secs(4);
/// The interval at which a callee gets its INVITE again, and a caller its refusal.
const REPEAT_INTERVAL: Duration = Duration::from_secs(2);
/// The time that a caller gets to receive its 200, before it is probed.
const AFTER_ANSWER: Duration = Duration::from_secs(1);
