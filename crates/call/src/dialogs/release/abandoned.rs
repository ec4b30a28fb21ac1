//! Abandoned outgoing INVITEs: refused targets, cancelled attempts and losing forks (RFC 3261 §9.1, §13.2.2.4). A late
//! 2xx gets ACK and BYE.

use std::net::SocketAddr;

use crate::wire::context::settings;
use crate::wire::next_hop::routes;
use bytes::Bytes;
use machine::Instant;
use machine::museum::planted;
use record::{CallRecord, Flow, Phase};
use sip::{Buffer, Message, Method, Name, Writer};
use transaction::Output as Tx;

use crate::base::call_context::CallContext;
use crate::base::profile::CallProfile;
use crate::dialogs::attempt::invite::ClientInvite;
use crate::dialogs::in_dialog::exchange::Response;
use crate::dialogs::reachability::lost_connection::is_lost;
use crate::dialogs::release::dismissals::Dismissals;
use crate::wire::challenge::AccountAt;
use crate::wire::next_hop::target_address;

/// An outgoing INVITE whose result is not needed.
#[derive(Debug)]
pub(crate) struct AbandonedInvite {
    pub invite: ClientInvite,
    /// A 2xx came: other forks' may follow for 64·T1 (RFC 3261 §13.2.2.4).
    pub is_answered: bool,
    /// Whether the caller has left. Only then is the INVITE retransmitted, since it cannot be cancelled without a
    /// response (RFC 3261 §9.1). Otherwise its callee could ring beside the next target (I-41).
    pub is_last: bool,
    /// The account that we use at the callee.
    pub account: Option<AccountAt>,
}

impl AbandonedInvite {
    /// Sends what is due. Gives whether a new final response was delivered.
    fn pump(&mut self, cx: &mut CallContext) -> bool {
        let mut is_final = false;
        while let Some(output) = self.invite.poll(cx, self.is_last) {
            is_final |= matches!(output, Tx::Deliver { status: 200.. });
        }
        is_final
    }
}

/// The abandoned INVITEs of a call.
#[derive(Debug, Default)]
pub(crate) struct Abandoned {
    /// INVITEs that still have a client transaction.
    invites: Vec<AbandonedInvite>,
    /// Attempts that a previous owner ended.
    past: Box<[PastAttempt]>,
}

impl Abandoned {
    pub fn restore(record: &CallRecord, resources: &trunk::Resources) -> Abandoned {
        Abandoned {
            invites: Vec::new(),
            past: PastAttempt::of(record, resources),
        }
    }

    pub fn push(&mut self, cx: &mut CallContext, mut invite: AbandonedInvite) {
        invite.pump(cx);
        self.invites.push(invite);
    }

    /// Marks the INVITEs of a connection that has ended.
    pub fn connection_lost(&mut self, cx: &CallContext, lost: Flow) {
        for AbandonedInvite { invite, .. } in &mut self.invites {
            if is_lost(cx, invite.flow(), lost) {
                invite.connection_lost(cx.now());
            }
        }
    }

    /// Keeps the transaction of each INVITE whose CANCEL waits for a connection.
    pub fn await_connection(&mut self, cx: &CallContext, dismissals: &Dismissals) {
        for AbandonedInvite { invite, .. } in &mut self.invites {
            if dismissals.is_waiting(&invite.message().view()) {
                invite.await_connection(cx);
            }
        }
    }

    /// Whether an INVITE has no final response yet.
    pub fn is_open(&self) -> bool {
        self.invites
            .iter()
            .any(|abandoned| !abandoned.invite.client().is_final())
    }

    /// Removes terminated transactions. Gives whether the others keep the call alive.
    pub fn settle(&mut self) -> bool {
        self.invites
            .retain(|abandoned| !abandoned.invite.client().is_terminated());
        self.is_open() || self.invites.iter().any(|abandoned| abandoned.is_answered)
    }

    pub fn poll_timeout(&self) -> Option<Instant> {
        self.invites
            .iter()
            .filter_map(|abandoned| abandoned.invite.poll_timeout())
            .min()
    }

    pub fn handle_timeout(&mut self, cx: &mut CallContext) {
        for abandoned in &mut self.invites {
            abandoned.invite.handle_timeout(cx);
            abandoned.pump(cx);
        }
    }

    /// Handles a response to an abandoned INVITE or its CANCEL; `None` if it matches neither. For a late 2xx, returns
    /// the INVITE and the flow on which to send ACK and BYE.
    pub fn receive(
        &mut self,
        cx: &mut CallContext,
        response: &Message<'_>,
        of: &Response<'_>,
        flow: Flow,
    ) -> Option<Option<(&AbandonedInvite, Flow)>> {
        let abandoned = self
            .invites
            .iter_mut()
            .find(|abandoned| abandoned.invite.has_branch(of.branch))?;
        abandoned.invite.follow_response(cx, flow);
        if !abandoned.invite.receive(cx.now(), of) || !abandoned.pump(cx) {
            return Some(None);
        }
        if of.status >= 300 {
            abandoned.invite.acknowledge(cx, response, flow);
            abandoned.pump(cx);
            return Some(None);
        }
        abandoned.is_answered = true;
        // The connection that carried the response is open; the INVITE's may be closed.
        let flow = if flow.is_reliable() {
            flow
        } else {
            abandoned.invite.flow()
        };
        Some(Some((&*abandoned, flow)))
    }

    /// Acknowledges a failure response to an attempt that a previous owner ended without sending the ACK. The callee
    /// retransmits the response until it receives one (RFC 3261 §17.1.1.3, §17.2.1).
    pub fn refused_again(
        &self,
        cx: &mut CallContext,
        refusal: &Message<'_>,
        branch: &[u8],
        cseq: u32,
        flow: Flow,
    ) {
        if planted("redirect-ack-forgotten") {
            return;
        }
        let past = (0..)
            .zip(&self.past)
            .find(|(number, _)| cx.attempt_branch(*number) == branch);
        let Some((_, past)) = past else {
            return;
        };
        let PastAttempt { uri, routes, .. } = past;
        let mut flow = cx.flow_back(flow).unwrap_or(flow);
        // The ACK goes where its INVITE went (RFC 3261 §17.1.1.3), and a callee may respond from another port.
        if let Some(sent_to) = past.sent_to
            && sent_to.ip() == flow.remote.ip()
            && !flow.is_reliable()
        {
            flow.remote = sent_to;
        }
        let mut out = Buffer::new();
        let mut writer = Writer::request(&mut out, Method::Ack, uri.as_bytes());
        writer
            .header(
                Name::Via,
                &[&cx.via_value(record::Side::Egress, &flow, branch)],
            )
            .number(Name::MaxForwards, 70);
        for route in routes {
            writer.header(Name::Route, &[route.as_bytes()]);
        }
        writer
            .copy(refusal, Name::From)
            .copy(refusal, Name::To)
            .copy(refusal, Name::CallId);
        writer.cseq(cseq, Method::Ack).end();
        let ack = Bytes::from(out);
        cx.cache_response(refusal, flow, ack.clone());
        cx.send(flow, ack);
    }

    /// The account that we use at a callee whose 2xx came too late.
    pub fn account(&self, profile: &CallProfile, call_id: &[u8]) -> Option<AccountAt> {
        let has_call_id = |abandoned: &&AbandonedInvite| {
            abandoned
                .invite
                .message()
                .view()
                .call_id()
                .is_ok_and(|own| own == call_id)
        };
        if let Some(abandoned) = self.invites.iter().find(has_call_id) {
            return abandoned.account.clone();
        }
        let (_, attempt) = (0..)
            .zip(&self.past)
            .find(|(number, _)| profile.egress_call_id(*number) == *call_id)?;
        Some(attempt.account.clone())
    }
}

/// An attempt that a previous owner ended, with the fields needed to acknowledge its failure response.
#[derive(Debug)]
struct PastAttempt {
    uri: String,
    routes: Vec<String>,
    /// The address of its target, if the record has that.
    sent_to: Option<SocketAddr>,
    account: AccountAt,
}

impl PastAttempt {
    /// The attempts in a call record, by number. Includes the ringing one: a new owner that cannot resolve its host
    /// name moves on to the next target and has no transaction for it.
    fn of(record: &CallRecord, resources: &trunk::Resources) -> Box<[PastAttempt]> {
        // A flow answers the caller itself, so its last attempt has no leg.
        let has_callee = matches!(record.phase, Phase::Answered { .. }) && !record.is_in_flow();
        let answered = usize::from(has_callee);
        let past = record
            .attempts
            .iter()
            .take(record.attempts.len().saturating_sub(answered))
            .map(|tried| {
                let target = record.admit.plan.targets.get(usize::from(tried.target));
                let routes = target
                    .map(|target| routes(settings(resources, &target.party), target).into_owned())
                    .unwrap_or_default();
                let account = target.map_or_else(|| AccountAt::first(&tried.party), AccountAt::of);
                PastAttempt {
                    uri: tried.uri.to_string(),
                    routes,
                    sent_to: target.and_then(target_address),
                    account,
                }
            });
        past.collect()
    }
}
