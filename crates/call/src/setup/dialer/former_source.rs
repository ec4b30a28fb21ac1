//! Tries a target again from its former source (`base::profile::sources`), if it has refused or ignored the present one.

use machine::museum::planted;
use record::{Attempt, CallRecord, CdrEvent, Flow, Side};
use sip::{Message, OwnedMessage};
use trunk::{Hop, Party, Target};

use crate::base::call_context::CallContext;
use crate::media::Media;
use crate::setup::dialer::Dialer;
use crate::wire::challenge::AccountAt;

/// The end of an attempt: its final response, or only the equivalent status.
#[derive(Clone, Debug)]
pub(crate) struct Failure {
    pub status: u16,
    pub response: Option<Box<OwnedMessage>>,
}

impl Failure {
    pub(super) fn view(&self) -> Option<Message<'_>> {
        self.response.as_deref().map(OwnedMessage::view)
    }

    /// The failure that has led to the current target of a record, if that is tried from its former source.
    pub(super) fn before_former_source(record: &CallRecord) -> Option<Failure> {
        record.target()?.from_former_source?;
        let current = record.attempts.last()?.target;
        let before = record
            .attempts
            .iter()
            .rfind(|tried| tried.target != current)?;
        Some(Failure {
            status: before.ended?.status,
            response: None,
        })
    }
}

impl Dialer {
    /// Makes `next` an attempt at the current target from its former source, if this failure calls for that. Returns
    /// whether it does.
    pub(super) fn tries_former_source(
        &mut self,
        cx: &mut CallContext,
        media: &Media,
        failure: &Failure,
        has_rung: bool,
        next: &mut Attempt,
    ) -> bool {
        let Some((target, invite)) = self.target().zip(self.invite()) else {
            return false;
        };
        let flow = invite.flow();
        let is_lost =
            failure.response.is_none() && !cx.context().can_send_from(flow.transport, flow.local);
        if !(is_lost || self.may_concern_source(cx, failure, has_rung))
            || !cx.has_former_source(target, flow)
        {
            return false;
        }
        // A carrier that admits this address and is silent now is dead, and the caller need not wait for it twice.
        if !is_lost
            && failure.response.is_none()
            && has_lately_responded(cx, target, flow)
            && self.has_next_target(cx)
        {
            return false;
        }
        if planted("former-source-untried") {
            return false;
        }
        next.from_target += 1;
        next.onward = vec![Target {
            from_former_source: Some(()),
            ..target.clone()
        }];
        next.owners = cx.owners_of(&next.onward);
        self.first_failure = Some(failure.clone());
        cx.note(CdrEvent::FormerSource);
        if cx.placed_by().is_some() {
            // A firewall that drops the virtual IP drops its media too. The ports arrive before the attempt is granted.
            cx.allow_fallback();
            media.has_fallback(cx, Side::Egress);
        }
        true
    }

    /// The failure by which the call goes on. If the former source is not admitted either, that is the first one: a NAT's
    /// silence must not hide a PBX's 403, nor a carrier's 403 stop the failover after its silence.
    pub(super) fn deciding_failure(
        &mut self,
        cx: &CallContext,
        failure: Failure,
        has_rung: bool,
    ) -> Failure {
        let is_second = self
            .target()
            .is_some_and(|target| target.from_former_source.is_some());
        match self.first_failure.take() {
            Some(first) if is_second && self.may_concern_source(cx, &failure, has_rung) => first,
            _ => failure,
        }
    }

    /// The flow of the current attempt's INVITE, if that went to a gateway.
    pub fn flow_to_gateway(&self) -> Option<Flow> {
        let is_gateway = matches!(self.target()?.party, Party::Gateway { .. });
        is_gateway.then_some(self.invite()?.flow())
    }

    /// Whether the current attempt has failed as it would at a peer that does not admit its source.
    fn may_concern_source(&self, cx: &CallContext, failure: &Failure, has_rung: bool) -> bool {
        if failure.response.is_none() {
            return !self.has_response();
        }
        match failure.status {
            _ if has_rung => false,
            403 => true,
            // Many PBXs challenge each address that they don't know. A wrong password is not sent twice.
            401 | 407 => self
                .target()
                .is_some_and(|target| cx.account(&AccountAt::of(target)).is_none()),
            _ => false,
        }
    }
}

/// Whether a target is a carrier that has lately responded at our end of this flow: to the REGISTER of a binding that
/// still lasts, to a probe or to a call.
fn has_lately_responded(cx: &CallContext, target: &Target, flow: Flow) -> bool {
    if !matches!(target.party, Party::Gateway { .. }) {
        return false;
    }
    let host = Hop {
        transport: flow.transport,
        address: flow.remote,
    };
    cx.registered_local(target, host) == Some(flow.local)
        || cx.context().health.has_responded(flow.local.ip(), host)
}
