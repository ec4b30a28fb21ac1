//! A cloud takes many seconds to move a home's address to its new holder. Meanwhile each answered leg is offered the
//! node's own address by re-INVITE. A leg that does not accept it stays on the home's address, and is not ended.

use std::time::Duration;

use record::{CdrEvent, Flow, Side};
use sip::{Message, Method};

use crate::base::call_context::{CallContext, CallTimer};
use crate::dialogs::Dialogs;
use crate::dialogs::in_dialog::exchange::{Exchange, Kind};
use crate::dialogs::leg::{Ack, Fallback};
use crate::dialogs::message::sdp_body;
use crate::media::Media;

/// The interval at which a leg that is busy, or has no CSeq yet, is tried again.
const AGAIN: Duration = Duration::from_millis(25);
/// The wait after glare (RFC 3261 §14.1).
const AFTER_GLARE: Duration = Duration::from_secs(2);
/// How long the relay uses offered ports without a response. A peer may send to them before its 200 arrives (RFC 3264 §5.1).
const TRIAL: Duration = Duration::from_secs(1);

impl Dialogs {
    /// Sends the re-INVITE to each leg that can take it now.
    pub fn offer_fallbacks(&mut self, cx: &mut CallContext, media: &mut Media) {
        let mut is_busy = false;
        for side in Side::BOTH {
            if media
                .fallback_trial(side)
                .is_some_and(|until| until <= cx.now())
            {
                self.end_trial(cx, media, side);
            }

            let Some(leg) = self
                .legs
                .get_mut(side)
                .filter(|leg| leg.fallback == Fallback::Untried)
            else {
                continue;
            };
            let home = leg.flow;
            let own = cx.context().fallback.as_ref();
            // A spread call keeps its SIP at the entry, and only its media waits for this home's address.
            let is_at_entry = cx.context().is_entry(home.transport, home.local);
            let (local, is_waiting) = if is_at_entry {
                let is_silent =
                    media.is_anchored() && cx.context().status.awaits_address().is_some();
                (own.map(|_| home.local), is_silent)
            } else {
                let local = own.zip(cx.party_of(side)).and_then(|(own, party)| {
                    own.address_towards(party, home.transport, home.remote)
                });
                (local, cx.awaits_address(home))
            };
            // A NAT drops packets from an address to which its client has not sent.
            let may_offer = cx.is_answered()
                && is_waiting
                && cx.may_reinvite(side)
                && leg.binding.is_none()
                && !leg.is_behind_nat(cx, home);
            let local = match local {
                Some(local) if may_offer => local,
                _ => {
                    leg.fallback = Fallback::Settled;
                    continue;
                }
            };
            let flow = Flow::new(home.transport, local, home.remote);
            if leg.ack == Ack::Awaited {
                // Its ACK goes to the home's address. A re-INVITE confirms the dialog just as well.
                leg.dialog.ack_timed_out();
            }
            if leg.ack == Ack::Owed
                || leg.dialog.state().cseq.left() == 0
                || leg.dialog.may_send(Method::Invite, true).is_err()
            {
                is_busy = true;
            } else if media.has_fallback(cx, side) {
                self.offer_fallback(cx, media, side, flow);
            }
        }
        let trial = Side::BOTH
            .into_iter()
            .filter_map(|side| media.fallback_trial(side))
            .min();
        if is_busy {
            cx.set_timer(CallTimer::Fallback, AGAIN);
        } else if let Some(until) = trial {
            cx.set_timer(CallTimer::Fallback, until.since(cx.now()));
        }
    }

    /// Returns the relay to the home's ports for a side that has not accepted the offered ones.
    fn end_trial(&self, cx: &mut CallContext, media: &mut Media, side: Side) {
        if media.fallback_trial(side).is_some() {
            media.use_fallback(side, false, None);
            self.relay_answered(cx, media);
        }
    }

    fn offer_fallback(
        &mut self,
        cx: &mut CallContext,
        media: &mut Media,
        side: Side,
        flow: Flow,
    ) -> Option<()> {
        let leg = self.legs.get_mut(side)?;
        leg.fallback = Fallback::Settled;
        let offer = media
            .fallback_offer(cx, side, flow)
            .filter(|offer| !offer.is_empty())?;
        let home = std::mem::replace(&mut leg.flow, flow);
        let sent = self.start_request(cx, side, Method::Invite, Vec::new(), sdp_body(&offer));
        let leg = self.legs.get_mut(side)?;
        leg.flow = home;
        self.exchanges.open_own(cx, Kind::Invite, sent?);
        leg.fallback = Fallback::Offered;
        media.use_fallback(side, true, Some(cx.now() + TRIAL));
        self.relay_answered(cx, media);

        Some(())
    }

    /// Takes the ports that a side has got at the node's own address, if any were free.
    pub fn borrowed(
        &mut self,
        cx: &mut CallContext,
        media: &mut Media,
        side: Side,
        ports: Option<Vec<u16>>,
    ) {
        match (ports, self.legs.get_mut(side)) {
            (Some(ports), _) => media.borrowed(side, ports),
            (None, Some(leg)) => leg.fallback = Fallback::Settled,
            (None, None) => {}
        }
        cx.set_timer(CallTimer::Fallback, Duration::ZERO);
    }

    /// Takes a response to an exchange, or its timeout. Gives whether it is a fallback offer that has failed:
    /// then the leg stays as it was.
    pub(in crate::dialogs) fn fallback_fails(
        &mut self,
        cx: &mut CallContext,
        mut media: Option<&mut Media>,
        index: usize,
        response: Option<&Message<'_>>,
    ) -> bool {
        let Some(Exchange {
            kind: Kind::Invite,
            received: None,
            sent: Some(sent),
            ..
        }) = self.exchanges.get_mut(index)
        else {
            return false;
        };
        let status = response.and_then(Message::status).unwrap_or(408);
        let leg = self
            .legs
            .get_mut(sent.side)
            .filter(|leg| leg.fallback == Fallback::Offered && status >= 200);
        let Some(leg) = leg else { return false };
        leg.fallback = if status == 491 {
            Fallback::Untried
        } else {
            Fallback::Settled
        };
        let side = sent.side;
        if status < 300
            && let Some(media) = media.as_deref_mut()
        {
            leg.flow = Flow::new(leg.flow.transport, sent.flow.local, leg.flow.remote);
            media.use_fallback(side, true, None);
            // The peer sends to the new ports already, so the relay does not wait for the commit.
            self.relay_answered(cx, media);
            self.peer_moved(cx, media, side);
            cx.note(CdrEvent::MovedToNodeAddress);
            return false;
        }
        if let Some(response) = response {
            sent.acknowledge_refusal(cx.now(), response);
        }
        leg.dialog.request_failed(cx.now(), Method::Invite, 503);
        if status == 491 {
            cx.set_timer(CallTimer::Fallback, AFTER_GLARE);
        }
        if let Some(media) = media {
            self.end_trial(cx, media, side);
        }

        self.exchanges.pump(cx);
        true
    }
}
