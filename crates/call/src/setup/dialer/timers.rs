//! The response timer and the ring timer of an attempt.

use std::time::Duration;

use machine::Instant;
use record::Side;

use super::{CurrentAttempt, Dialer, DialerEvent};
use crate::base::call_context::CallContext;
use crate::base::deadline::earliest;
use crate::media::Media;

impl Dialer {
    /// The next deadline of the current attempt or its transaction.
    pub fn poll_timeout(&self, cx: &CallContext) -> Option<Instant> {
        let attempt = self.attempt.as_ref()?;
        let transaction = attempt
            .invite
            .as_ref()
            .and_then(|invite| invite.poll_timeout());
        if !self.is_calling(cx) {
            return transaction;
        }
        earliest(&[transaction, attempt.respond_by, attempt.ring_until])
    }

    /// Fires the timers of the current attempt that are due.
    pub fn handle_timeout(
        &mut self,
        cx: &mut CallContext,
        media: &mut Media,
    ) -> Option<DialerEvent> {
        if !self.is_calling(cx) {
            return None;
        }
        let attempt = self.attempt.as_mut()?;
        if attempt.ring_until.take_if(|at| *at <= cx.now()).is_some() {
            // A member whose ringing is cut short by `max_wait` has not missed the call.
            let is_cancelled = attempt.has_response
                && self.hunt.is_some_and(|hunt| hunt.is_over(cx.now()))
                && self
                    .target()
                    .is_some_and(|target| target.member().is_some());
            return Some(DialerEvent::Failed(if is_cancelled { 487 } else { 408 }));
        }
        attempt.respond_by.take_if(|at| *at <= cx.now())?;
        if attempt.is_tcp_for_size() && !attempt.has_response {
            self.next_host(cx, media)
        } else {
            Some(DialerEvent::Failed(408))
        }
    }

    /// Lets no timer of the attempt fire before `earliest`.
    pub fn postpone_timers(&mut self, earliest: Instant) {
        let Some(attempt) = &mut self.attempt else {
            return;
        };
        for at in [&mut attempt.respond_by, &mut attempt.ring_until]
            .into_iter()
            .flatten()
        {
            *at = earliest.max(*at);
        }
    }

    /// Sets the ring timer to the time that remains (kamailio#4938), but at least T2: a callee that answered during the
    /// takeover retransmits its 2xx within T2 (RFC 3261 §13.3.1.4), and an INVITE that waits for DNS precedes its
    /// CANCEL.
    pub fn keep_ringing(&mut self, cx: &CallContext, rang: Duration) {
        let earliest = cx.now() + cx.times().t2 + cx.times().t1;
        if let Some(CurrentAttempt {
            ring_until: Some(at),
            ..
        }) = &mut self.attempt
        {
            *at = (*at).min(earliest.max(*at - rang));
        }
    }
}

impl CurrentAttempt {
    /// The first response ends `timers.no_response`. If it is a 100, `timers.progress` runs until any other response.
    pub(super) fn responded(&mut self, cx: &CallContext, status: u16) {
        let is_first = !std::mem::replace(&mut self.has_response, true);
        // The timer does not run for a call that rang before a takeover.
        if self.respond_by.is_none() || (status == 100 && !is_first) {
            return;
        }
        let progress = cx
            .settings(Side::Egress)
            .and_then(|settings| settings.timers.progress);
        self.respond_by = if status == 100 {
            progress.map(|progress| cx.now() + progress)
        } else {
            None
        };
    }
}
