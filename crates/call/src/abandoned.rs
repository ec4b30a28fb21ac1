//! INVITEs of ours that nobody waits for any more: refused targets, cancelled ones, and the forks that lost
//! (RFC 3261 §9.1, §13.2.2.4). Whatever still answers is acknowledged and sent BYE.

use std::collections::VecDeque;

use bytes::Bytes;
use machine::museum::planted;
use machine::{Instant, Machine};
use sip::{Message, Method, Name, OwnedMessage, Writer};
use transaction::{ClientInput, InviteClient, NonInviteClient, Output as Tx};
use trunk::{Party, Transport};

use crate::attempt::start_cancel;
use crate::challenge::AccountAt;
use crate::exchange::Response;
use crate::identity::Identity;
use crate::io::Output;
use crate::live::{CallRecord, Phase};
use crate::queue::Queue;
use crate::record::{Flow, Side};

/// An INVITE that nobody waits for.
#[derive(Debug)]
pub(crate) struct AbandonedInvite {
    pub client: InviteClient,
    pub flow: Flow,
    pub branch: crate::route::Branch,
    pub invite: OwnedMessage,
    pub cancel: Option<NonInviteClient>,
    /// A 2xx came: other forks' may follow for 64·T1 (RFC 3261 §13.2.2.4).
    pub answered: bool,
    /// Whether its caller has left, so that no other target rings beside it.
    pub is_last: bool,
    /// With which account its callee knows us.
    pub account: Option<AccountAt>,
}

impl AbandonedInvite {
    /// Whether nothing of it is left.
    pub fn is_over(&self) -> bool {
        self.client.is_terminated()
    }

    /// Whether the call must live on for it.
    pub fn is_busy(&self) -> bool {
        !self.client.is_final() || self.answered
    }

    /// When it wants to be called next.
    pub fn poll_timeout(&self) -> Option<Instant> {
        let cancel = self.cancel.as_ref().and_then(Machine::poll_timeout);
        self.client.poll_timeout().into_iter().chain(cancel).min()
    }
}

/// What nobody waits for any more.
#[derive(Debug, Default)]
pub(crate) struct Abandoned {
    /// INVITEs of ours.
    pub invites: Vec<AbandonedInvite>,
    /// Attempts that a predecessor has ended.
    pub left: Box<[Left]>,
}

impl Abandoned {
    /// Nobody waits for this INVITE any more.
    pub fn push(&mut self, now: Instant, identity: &Identity, queue: &mut Queue, invite: AbandonedInvite) {
        self.invites.push(invite);
        self.pump_all(now, identity, queue);
    }

    /// A response that may belong to an abandoned INVITE or its CANCEL. `None`: it does not. A callee that answers after all
    /// is to be dismissed: gives what it got, and where it is.
    pub fn receive(
        &mut self,
        now: Instant,
        identity: &Identity,
        queue: &mut Queue,
        response: &Message<'_>,
        of: &Response<'_>,
        flow: Flow,
    ) -> Option<Option<(OwnedMessage, Flow)>> {
        let Response { branch, status, method } = *of;
        let index = self.invites.iter().position(|fading| fading.branch == branch)?;
        let fading = self.invites.get_mut(index)?;
        let input = ClientInput::Response { status };
        if method == Method::Cancel {
            if let Some(cancel) = fading.cancel.as_mut() {
                cancel.handle(now, input);
            }
            return Some(None);
        }
        fading.client.handle(now, input);
        Some(if self.pump_all(now, identity, queue) {
            self.answered(now, identity, queue, index, response, flow)
        } else {
            None
        })
    }

    /// Fires the timers of what fades.
    pub fn handle_timeout(&mut self, now: Instant, identity: &Identity, queue: &mut Queue) {
        for fading in &mut self.invites {
            fading.client.handle_timeout(now);
            if let Some(cancel) = fading.cancel.as_mut() {
                cancel.handle_timeout(now);
            }
        }
        self.pump_all(now, identity, queue);
    }

    /// Carries out what fading transactions want. Gives whether a final response is news.
    fn pump_all(&mut self, now: Instant, identity: &Identity, queue: &mut Queue) -> bool {
        let (times, reason) = (identity.times(), identity.reason_for(Side::Egress));
        let mut answered = false;
        for fading in &mut self.invites {
            let flow = fading.flow;
            while let Some(output) = fading.client.poll_output() {
                match output {
                    // A callee that receives the INVITE only now would ring beside the next target (I-41). The last one gets its
                    // copies: without a response to one it can't be cancelled (RFC 3261 §9.1).
                    Tx::Send(bytes) if !fading.is_last && fading.client.invite() == Some(&bytes) => {}
                    Tx::Send(bytes) => queue.send(flow, bytes),
                    Tx::SendCancel => {
                        let invite = (&fading.invite.view(), &reason[..]);
                        fading.cancel = Some(start_cancel(now, times, flow, invite, &mut queue.outputs));
                    }
                    Tx::Deliver { status: 200.. } => answered = true,
                    // Nobody waits for it, so nobody minds how it failed.
                    Tx::Deliver { .. }
                    | Tx::Acknowledged
                    | Tx::TimedOut(_)
                    | Tx::TransportFailed
                    | Tx::Terminated => {}
                }
            }
            if let Some(cancel) = fading.cancel.as_mut() {
                pump(cancel, flow, &mut queue.outputs);
            }
        }
        answered
    }

    /// A final response to an INVITE that nobody waits for.
    fn answered(
        &mut self,
        now: Instant,
        identity: &Identity,
        queue: &mut Queue,
        index: usize,
        response: &Message<'_>,
        flow: Flow,
    ) -> Option<(OwnedMessage, Flow)> {
        let fading = self.invites.get_mut(index)?;
        if response.status().is_some_and(|status| status < 300) {
            fading.answered = true;
            // A connection on which the peer speaks stands; that of the INVITE may not.
            let flow = if flow.transport == Transport::Udp { fading.flow } else { flow };
            return Some((fading.invite.clone(), flow));
        }
        let ack = refusal_ack(&fading.invite.view(), response);
        fading.client.handle(now, ClientInput::Acknowledge(ack.clone()));
        queue.remain(identity, response, flow, ack);
        self.pump_all(now, identity, queue);
        None
    }

    /// A refusal of an attempt that a predecessor has ended, and was lost before it said ACK: whoever refused repeats it until
    /// it hears one (RFC 3261 §17.1.1.3, §17.2.1).
    pub fn refused_again(
        &mut self,
        identity: &Identity,
        queue: &mut Queue,
        refusal: &Message<'_>,
        (branch, cseq): (&[u8], u32),
        flow: Flow,
    ) {
        if planted("redirect-ack-forgotten") {
            return;
        }
        let mut left = (0..).zip(&self.left);
        let Some((_, Left { uri, routes, .. })) =
            left.find(|(number, _)| identity.attempt_branch(*number) == branch)
        else {
            return;
        };
        let flow = identity.flow_here(flow).unwrap_or(flow);
        let mut out = Vec::with_capacity(320);
        let mut writer = Writer::request(&mut out, Method::Ack, uri.as_bytes());
        writer.header(Name::Via, &[&identity.via_value(&flow, branch)]);
        writer.number(Name::MaxForwards, 70);
        for route in routes {
            writer.header(Name::Route, &[route.as_bytes()]);
        }
        writer.copy(refusal, Name::From).copy(refusal, Name::To).copy(refusal, Name::CallId);
        writer.cseq(cseq, Method::Ack);
        writer.end();
        let ack = Bytes::from(out);
        queue.remain(identity, refusal, flow, ack.clone());
        queue.send(flow, ack);
    }

    /// With which account a callee knows us whose answer came too late.
    pub fn account(&self, identity: &Identity, call_id: &[u8]) -> Option<AccountAt> {
        let is_its =
            |fading: &&AbandonedInvite| fading.invite.view().call_id().is_ok_and(|own| own == call_id);
        let fading = self.invites.iter().find(is_its).map(|fading| fading.account.clone());
        let left = || (0..).zip(&self.left).find(|(number, _)| identity.egress_call_id(*number) == *call_id);
        fading.or_else(|| Some(left()?.1.account.clone())).flatten()
    }
}

/// An attempt that a predecessor has ended: what the ACK of its refusal needs.
#[derive(Debug)]
pub(crate) struct Left {
    uri: String,
    routes: Vec<String>,
    account: Option<AccountAt>,
}

impl Left {
    /// Those of a call's record, by their numbers. The one that rings is among them: a successor that finds no address for
    /// its name goes on to the next, and has no transaction for it.
    pub fn of(record: &CallRecord) -> Box<[Left]> {
        let answered = usize::from(matches!(record.phase, Phase::Answered { .. }));
        let left = record.attempts.iter().take(record.attempts.len().saturating_sub(answered)).map(|tried| {
            let target = record.admit.plan.targets.get(usize::from(tried.target));
            let registered = target.and_then(|target| target.registered.as_ref());
            let routes = registered.map_or_else(Vec::new, |registered| registered.route.clone());
            let account = match (&tried.party, target) {
                (_, Some(target)) => AccountAt::of(target),
                (Party::Gateway { name }, None) => Some(AccountAt::first(name)),
                (Party::Trunk { .. }, None) => None,
            };
            Left { uri: tried.uri.clone(), routes, account }
        });
        left.collect()
    }
}

/// The ACK of a refusal.
pub(crate) fn refusal_ack(invite: &Message<'_>, response: &Message<'_>) -> Bytes {
    let mut out = Vec::with_capacity(320);
    dialog::write_refusal_ack(&mut out, invite, response);
    out.into()
}

/// Sends what a client transaction wants sent; nobody waits for its answer.
pub(crate) fn pump(client: &mut NonInviteClient, flow: Flow, outputs: &mut VecDeque<Output>) {
    while let Some(output) = client.poll_output() {
        if let Tx::Send(bytes) = output {
            outputs.push_back(Output::Send { flow, bytes });
        }
    }
}
