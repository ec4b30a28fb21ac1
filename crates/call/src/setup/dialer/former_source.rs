//! Tries a target again from its former source (`base::profile::sources`), if it has refused or ignored the present one.

use machine::museum::planted;
use record::{Attempt, CallRecord, CdrEvent, Side};
use sip::{Message, OwnedMessage};
use trunk::Target;

use crate::base::call_context::CallContext;
use crate::media::Media;
use crate::setup::dialer::Dialer;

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
        if !(is_lost || self.may_concern_source(failure, has_rung))
            || !cx.has_former_source(target, flow)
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
    pub(super) fn deciding_failure(&mut self, failure: Failure, has_rung: bool) -> Failure {
        let is_second = self
            .target()
            .is_some_and(|target| target.from_former_source.is_some());
        match self.first_failure.take() {
            Some(first) if is_second && self.may_concern_source(&failure, has_rung) => first,
            _ => failure,
        }
    }

    /// Whether the current attempt has failed as it would at a peer that does not admit its source.
    fn may_concern_source(&self, failure: &Failure, has_rung: bool) -> bool {
        match failure.response {
            Some(_) => failure.status == 403 && !has_rung,
            None => !self.has_response(),
        }
    }
}
