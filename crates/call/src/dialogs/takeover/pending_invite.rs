//! Keeps a re-INVITE that is being passed on across a takeover.
//!
//! After a 100, its sender neither retransmits it nor times out (RFC 3261 §17.1.1.2). So the request is committed before
//! that 100, and stays in the record until its final response is acknowledged. A refusal is committed before it is
//! sent too, or a successor would pass the request on again and might accept it.

use std::time::Duration;

use bytes::Bytes;
use machine::museum::planted;
use record::{Change, PendingInvite};
use sip::{Framing, Message, Method, OwnedMessage};

use crate::base::call_context::{CallContext, Waiting};
use crate::dialogs::Dialogs;
use crate::dialogs::in_dialog::exchange::{HeldRefusal, Incoming, Inherited, Reply, Step};
use crate::media::Media;
use crate::wire::description::description;

/// Proposes the re-INVITE of an exchange. Its 100 follows the commit.
pub(in crate::dialogs) fn propose(dialogs: &mut Dialogs, cx: &mut CallContext, index: usize) {
    if !cx.context().features().records_reinvites {
        return dialogs.exchanges.respond_trying(cx.now(), index);
    }
    let exchange = dialogs.exchanges.get(index).expect("it is being passed on");
    let received = exchange
        .received
        .as_ref()
        .expect("only a received request is passed on");
    let far_cseq = match dialogs.legs.get(received.side.other()) {
        Some(far) if far.flow.is_reliable() && cx.context().features().records_reinvite_details => {
            let mut numbers = far.dialog.state().cseq;
            numbers.take().ok()
        }
        _ => None,
    };
    let pending = PendingInvite {
        side: received.side,
        flow: received.flow,
        request: received.request.bytes().clone(),
        far_cseq,
        refusal: None,
    };
    dialogs.pending_invite = Some(exchange.number);
    cx.propose(
        Change::Reinvite(Some(Box::new(pending))),
        Waiting::Reinvite(exchange.number),
    );
    if planted("reinvite-trying-before-commit") {
        dialogs.exchanges.respond_trying(cx.now(), index);
    }
}

/// The re-INVITE of the exchange with this number is committed.
pub(crate) fn committed(dialogs: &mut Dialogs, cx: &mut CallContext, number: u32) {
    let mut exchanges = dialogs.exchanges.iter();
    if let Some(index) =
        exchanges.position(|exchange| exchange.number == number && exchange.is_unanswered())
    {
        dialogs.exchanges.respond_trying(cx.now(), index);
        dialogs.exchanges.pump(cx);
    }
}

/// Proposes a reply that refuses the recorded re-INVITE. Returns whether the exchange waits for such a commit.
pub(in crate::dialogs) fn hold_refusal(
    dialogs: &mut Dialogs,
    cx: &mut CallContext,
    index: usize,
    reply: &Reply<'_>,
) -> bool {
    let Some(exchange) = dialogs.exchanges.get_mut(index) else {
        return false;
    };
    if dialogs.pending_invite != Some(exchange.number) || !exchange.is_unanswered() {
        return false;
    }
    match exchange.step {
        Step::Open => {}
        Step::Refusing(_) => return true,
        Step::Refreshed | Step::Accepted(_) | Step::Answering(_) => return false,
    }
    // 408 and 481 end the call, and must precede its BYE.
    if matches!(reply.status, ..300 | 408 | 481)
        || cx.has_ended()
        || !cx.context().features().records_reinvite_details
    {
        return false;
    }
    let received = exchange.received.as_mut().expect("it is unanswered");
    received.is_refusal_open = true;
    let pending = PendingInvite {
        side: received.side,
        flow: received.flow,
        request: received.request.bytes().clone(),
        far_cseq: exchange
            .inherited
            .as_ref()
            .and_then(|inherited| inherited.far_cseq),
        refusal: Some(reply.status),
    };
    exchange.step = Step::Refusing(Box::new(HeldRefusal::new(reply)));
    cx.propose(
        Change::Reinvite(Some(Box::new(pending))),
        Waiting::Exchange(exchange.number),
    );
    true
}

/// Removes the re-INVITE from the record once it is complete.
pub(in crate::dialogs) fn remove_completed(dialogs: &mut Dialogs, cx: &mut CallContext) {
    let Some(number) = dialogs.pending_invite else {
        return;
    };
    let exchange = dialogs
        .exchanges
        .iter()
        .find(|exchange| exchange.number == number);
    if exchange.is_some_and(|exchange| {
        exchange.is_unanswered() || exchange.awaits_ack() || exchange.awaits_refusal_ack()
    }) {
        return;
    }
    dialogs.pending_invite = None;
    if !cx.has_ended() {
        cx.lazy(Change::Reinvite(None));
    }
}

/// Completes the re-INVITE of a restored call. `local_sdp` is the committed SDP of its leg.
pub(crate) fn resume(
    dialogs: &mut Dialogs,
    cx: &mut CallContext,
    media: &mut Media,
    pending: &PendingInvite,
    local_sdp: &Bytes,
) {
    if planted("reinvite-forgotten") {
        return;
    }
    let Some(request) = restore(dialogs, cx, pending) else {
        return cx.lazy(Change::Reinvite(None));
    };
    let view = request.message.view();
    // It was passed on because it had a new offer, or none. If the record has that offer now, the other leg has accepted it.
    let needs_other_leg =
        pending.refusal.is_none() && !dialogs.is_refresh(media, pending.side, &view);
    let index = dialogs.exchanges.len();
    if needs_other_leg {
        let left_over = dialogs.serve(cx, media, request);
        assert!(
            left_over.is_none(),
            "a re-INVITE between two legs needs no other part of the call"
        );
    } else {
        dialogs.exchanges.open(cx.times(), request, true);
    }
    let exchange = dialogs
        .exchanges
        .get_mut(index)
        .expect("it was just opened");
    exchange.inherited = Some(Box::new(Inherited {
        far_cseq: pending.far_cseq,
        ..Inherited::default()
    }));
    dialogs.pending_invite = Some(exchange.number);
    if let Some(status) = pending.refusal {
        let received = exchange.received.as_mut().expect("it was just opened");
        received.is_refusal_open = true;
        dialogs.respond_now(cx, index, &Reply::of(status));
    } else if !needs_other_leg {
        dialogs.accept_again(cx, index, local_sdp.clone());
    }
}

/// The status that the re-INVITE of the record has or gets, if the call ends now (RFC 3261 §15.1.2).
pub(crate) fn final_status(dialogs: &Dialogs) -> Option<u16> {
    let index = dialogs.exchanges.find(dialogs.pending_invite?)?;
    let exchange = dialogs.exchanges.get(index)?;
    Some(match (&exchange.received.as_ref()?.last, &exchange.step) {
        (Some((status, _)), _) => *status,
        (None, Step::Refusing(refusal)) => refusal.reply().status,
        (None, Step::Refreshed | Step::Accepted(_)) => 200,
        (None, Step::Open | Step::Answering(_)) => 487,
    })
}

/// Whether the call has ended with this re-INVITE unanswered. It must get 487, which a successor would send too.
pub(in crate::dialogs) fn is_terminated(dialogs: &Dialogs, cx: &CallContext, index: usize) -> bool {
    let number = dialogs.exchanges.get(index).map(|exchange| exchange.number);
    cx.has_ended() && dialogs.pending_invite == number && final_status(dialogs) == Some(487)
}

/// Sends that response for a call that has ended at another node.
pub(crate) fn finish(
    dialogs: &mut Dialogs,
    cx: &mut CallContext,
    media: &Media,
    pending: &PendingInvite,
    status: u16,
) {
    let Some(request) = restore(dialogs, cx, pending) else {
        return;
    };
    let index = dialogs.exchanges.open(cx.times(), request, true);
    if status < 300 {
        dialogs.accept_again(cx, index, media.ours(pending.side));
    } else {
        dialogs.respond_with(cx, index, status);
    }
}

/// A peer that still has the previous owner's INVITE refuses another (RFC 3261 §14.2). Returns whether the re-INVITE of an
/// exchange is sent again for that reason.
pub(in crate::dialogs) fn schedule_retry(
    dialogs: &mut Dialogs,
    cx: &CallContext,
    index: usize,
    refusal: &Message<'_>,
) -> bool {
    let Some(inherited) = dialogs
        .exchanges
        .get_mut(index)
        .and_then(|exchange| exchange.inherited.as_mut())
    else {
        return false;
    };
    if !matches!(refusal.status(), Some(491 | 500)) || inherited.retries == RETRIES_MAX {
        return false;
    }
    inherited.retries += 1;
    inherited.retry_at = Some(cx.now() + RETRY * u32::from(inherited.retries));
    true
}

/// Acknowledges the previous owner's re-INVITE, once the far leg is known to have completed it. On a stream, the copies
/// of its 2xx may not reach us (`response_poll`), and the peer would end the call after 64·T1.
pub(crate) fn acknowledge_inherited(
    dialogs: &mut Dialogs,
    cx: &mut CallContext,
    media: &Media,
) -> Option<()> {
    let index = dialogs.exchanges.find(dialogs.pending_invite?)?;
    let exchange = dialogs.exchanges.get_mut(index)?;
    if exchange.is_unanswered() {
        return None;
    }
    let cseq = exchange.inherited.as_mut()?.far_cseq.take()?;
    let received = exchange.received.as_ref()?;
    let far = dialogs.legs.get(received.side.other())?;
    let answer = match description(&received.request.view()) {
        Some(_) => Bytes::new(),
        None => media.ours(far.side()),
    };
    far.send_ack(cx, far.flow, cseq, &answer);
    Some(())
}

/// Sends a retry that is due.
pub(crate) fn handle_timeout(dialogs: &mut Dialogs, cx: &mut CallContext, media: &mut Media) {
    for index in 0..dialogs.exchanges.len() {
        let inherited = dialogs
            .exchanges
            .get_mut(index)
            .and_then(|exchange| exchange.inherited.as_mut());
        let due = inherited.and_then(|inherited| inherited.retry_at.take_if(|at| *at <= cx.now()));
        if due.is_some() && cx.is_answered() {
            dialogs.relay_request(cx, media, index);
        }
    }
}

/// Acknowledges a 2xx that has an offer because the previous owner's re-INVITE had none. The answer is the present SDP
/// (RFC 3261 §13.2.2.4). Returns whether it is such a 2xx.
pub(crate) fn answer_late_offer(
    dialogs: &Dialogs,
    cx: &mut CallContext,
    media: &Media,
    ok: &Message<'_>,
    cseq: u32,
) -> bool {
    let inherited = dialogs
        .exchanges
        .iter()
        .find(|exchange| exchange.inherited.is_some());
    let Some(received) = inherited.and_then(|exchange| exchange.received.as_ref()) else {
        return false;
    };
    let Some(far) = dialogs.legs.get(received.side.other()) else {
        return false;
    };
    if description(&received.request.view()).is_some() || !far.dialog.owns(ok) {
        return false;
    }
    far.send_ack(cx, far.flow, cseq, &media.ours(far.side()));
    true
}

/// The request as if it had arrived at this home; `None` if its leg has been replaced or can't be reached from here.
fn restore(dialogs: &Dialogs, cx: &CallContext, pending: &PendingInvite) -> Option<Incoming> {
    let message = OwnedMessage::parse(pending.request.clone(), Framing::Datagram).ok()?;
    let leg = dialogs.legs.get(pending.side)?;
    let view = message.view();
    if view.method() != Some(Method::Invite)
        || !leg.dialog.owns(&view)
        || dialogs.legs.has_application()
    {
        return None;
    }
    // The connection has closed with the previous owner.
    let flow = if pending.flow.is_reliable() {
        leg.flow
    } else {
        cx.flow_of(pending.side, pending.flow)?
    };
    Some(Incoming {
        key: cx.transaction_key(&message.view()),
        message,
        flow,
        side: pending.side,
    })
}

/// The pause before the first retry, by which each further one grows.
const RETRY: Duration = Duration::from_secs(1);
const RETRIES_MAX: u8 = 3;
