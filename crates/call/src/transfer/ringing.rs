//! An attended transfer whose target still rings (RFC 5589 §7.6). The other call's INVITE with Replaces waits for the answer.
//!
//! Nothing of this is stored: that call repeats its INVITE until it has a final response.

use std::time::Duration;

use machine::Instant;
use record::{Flow, Side};
use sip::{Message, Name, OwnedMessage, response_to};

use super::replaces::Replaces;
use super::{Transferring, is_committing};
use crate::wire::party_assertion::PartyAssertion;

/// The internal INVITE that is to replace the caller's leg once the callee has answered.
#[derive(Debug)]
pub(super) struct WaitingJoin {
    invite: OwnedMessage,
    flow: Flow,
    /// It is dropped then, unless it is repeated.
    expires: Instant,
    /// From the answer on: until when the transferor's ACK is awaited.
    ack_by: Option<Instant>,
    /// Whether its sender has been asked to repeat it now.
    is_prompted: bool,
}

impl WaitingJoin {
    pub fn poll_timeout(&self) -> Instant {
        self.ack_by.map_or(self.expires, |at| at.min(self.expires))
    }
}

impl Transferring<'_> {
    /// Whether a request's Replaces names an early dialog with the caller, and comes from that party.
    pub(super) fn names_ringing_call(
        &self,
        request: &Message<'_>,
        assertion: &PartyAssertion,
    ) -> bool {
        let Some(replaces) = Replaces::of(request) else {
            return false;
        };
        let early = self.dialogs.early();
        let mut dialogs = (0..early.len()).filter_map(|index| early.get(Side::Ingress, index));
        self.cx.is_trying()
            && self.is_sender(Side::Ingress, assertion)
            && dialogs.any(|dialog| replaces.names(dialog.state()))
    }

    /// Lets an internal INVITE wait if it joins this call while it rings. Gives whether it does.
    pub(super) fn wait_for_answer(
        &mut self,
        invite: &OwnedMessage,
        flow: Flow,
        assertion: &PartyAssertion,
    ) -> bool {
        let view = invite.view();
        let expires = self.cx.now() + REPEATED_WITHIN;
        let is_ready = self.is_ready_to_join();
        if let Some(join) = &mut self.state.waiting_join {
            if join.invite.view().call_id() != view.call_id() {
                return false;
            }
            if is_ready {
                self.state.waiting_join = None;
                // After a failover the leg has another tag than the early dialog that was named.
                self.replace(
                    invite,
                    flow,
                    &PartyAssertion {
                        names_call_only: true,
                        ..assertion.clone()
                    },
                );
                return true;
            }
            join.expires = expires;
        } else if flow.is_internal() && self.names_ringing_call(&view, assertion) {
            self.state.waiting_join = Some(WaitingJoin {
                invite: invite.clone(),
                flow,
                expires,
                ack_by: None,
                is_prompted: false,
            });
        } else {
            return false;
        }
        self.respond_to_join(invite, flow, 180);
        true
    }

    /// Whether a join has waited long enough for the ACK of a transferor, which may have dropped its call already.
    pub fn is_ack_overdue(&mut self) -> bool {
        let Some(join) = &mut self.state.waiting_join else {
            return false;
        };
        let now = self.cx.now();
        if !self.cx.is_answered() || !self.dialogs.awaits_ack() || self.dialogs.owes_ack() {
            join.ack_by = None;
            return false;
        }
        *join.ack_by.get_or_insert(now + self.cx.times().t1 * 2) <= now
    }

    fn is_ready_to_join(&self) -> bool {
        self.cx.is_answered() && !self.dialogs.awaits_ack() && !is_committing(self.cx)
    }

    /// Asks for the waiting INVITE again once the call is answered, or fails it with `final_status` once the call is over.
    ///
    /// Its CANCEL does not reach this call. So only a copy that arrives after the answer shows that it still holds.
    pub fn drive_waiting_join(&mut self, final_status: Option<u16>) {
        let Some(mut join) = self.state.waiting_join.take() else {
            return;
        };
        if self.cx.is_over() {
            // Many telephones cancel this call after their REFER. The other call then calls the target itself.
            let status = match final_status {
                Some(487) => 302,
                Some(status) => status,
                None => 603,
            };
            return self.respond_to_join(&join.invite, join.flow, status);
        }
        if self.is_ready_to_join() && !join.is_prompted {
            join.is_prompted = true;
            self.respond_to_join(&join.invite, join.flow, REPEAT_NOW);
        }
        if self.cx.now() < join.expires {
            self.state.waiting_join = Some(join);
        }
    }

    fn respond_to_join(&mut self, invite: &OwnedMessage, flow: Flow, status: u16) {
        let tag = self.cx.ingress_tag(&[b"join"]);
        let mut out = Vec::new();
        let mut writer = response_to(
            &mut out,
            &invite.view(),
            status,
            b"",
            Some(&tag),
            flow.remote,
        );
        if status == 302 {
            let called = trunk::escaped(self.cx.number(Side::Egress));
            writer.header(
                Name::Contact,
                &[format!("<sip:{called}@{}>", self.cx.context().domain).as_bytes()],
            );
        }
        writer.end();
        self.cx.send(flow, out.into());
    }
}

/// The other call repeats its INVITE every 2 s.
const REPEATED_WITHIN: Duration = Duration::from_secs(5);
/// The provisional response that asks it to do so at once. It is an unassigned code.
pub(super) const REPEAT_NOW: u16 = 189;
