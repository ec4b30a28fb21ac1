//! Spreads the new calls of one SIP address over the nodes.
//!
//! The *entry*, the home that has received an INVITE, identifies the caller, because only it has the connection and the
//! client certificate. It hands the INVITE to another home, which admits and carries the call, or returns the INVITE.

use std::sync::Arc;

use bytes::Bytes;
use call::{CallId, Flow, InviteKey, NodeId, PartyAssertion, Proof, SecondInvite, route};
use machine::museum::planted;
use sip::{Message, Method};
use transport::SourceStatus;

use crate::admission::candidates::{Candidate, Needs, is_callback};
use crate::lock;
use crate::messages::forwarded::{Forwarded, HandedCall};
use crate::observe::metrics::add;
use crate::routing::forwarded::parse;
use crate::routing::invite::{Caller, Invites, Pass};
use crate::sip::forwarding::handed_invites::{HandedInvite, LaterInvite, Step, Unanswered};
use crate::sip::incoming::Incoming;
use crate::site::home::Home;

/// Where a new call begins.
pub(super) enum Start {
    /// At this home of this node.
    Here(Arc<Home>),
    /// Another node has been sent its INVITE.
    Elsewhere,
}

impl Invites {
    /// Whether some home could take the call of an INVITE that this node would shed.
    pub(super) fn has_room_elsewhere(&self, incoming: &Incoming<'_>, key: &InviteKey) -> bool {
        let needs = Needs {
            avoids_this_node: true,
            ..Needs::default()
        };
        // The caller of a refused INVITE has failed over, so a late copy must not ring anywhere.
        self.candidates.choose(incoming, &needs).is_some() && !self.overload.has_refused(key)
    }

    /// Chooses the home of a new call, and hands the INVITE over if that is another node's.
    pub(super) fn spread(
        &self,
        incoming: &Incoming<'_>,
        key: InviteKey,
        caller: &Caller,
        pass: Pass,
    ) -> Start {
        let entry = Start::Here(incoming.home.clone());
        if !incoming.home.spreads() || pass.handed >= TRIES_MAX {
            return entry;
        }
        let Some(mut needs) = Needs::of_call(incoming, &caller.party, caller.strip) else {
            return entry;
        };
        needs.avoids_this_node = pass.shed.is_some();
        needs.avoided_node = pass.last_node;
        // Without a majority, only the entry can keep an emergency service's callback. But another node beats a 503.
        if is_callback(incoming) && pass.shed.is_none() && incoming.home.ports.room() > 0 {
            return entry;
        }
        while let Some(chosen) = self.candidates.choose(incoming, &needs) {
            if chosen.node == self.site.cluster.node() {
                return self.homes.get(chosen.home).map_or(entry, Start::Here);
            }
            if self.hand_over(incoming, key, caller, chosen, pass.handed + 1) {
                return Start::Elsewhere;
            }
            // Without a link the frame has not left, so another home may be chosen.
            self.candidates.note_full(chosen.node);
        }
        entry
    }

    fn hand_over(
        &self,
        incoming: &Incoming<'_>,
        key: InviteKey,
        caller: &Caller,
        to: Candidate,
        tries: u8,
    ) -> bool {
        let proof = caller.proof.as_ref();
        let call = HandedCall {
            home: to.home,
            epoch: to.epoch,
            resources: incoming.context.resources.version,
            strip: u16::try_from(caller.strip).unwrap_or(u16::MAX),
            caller: PartyAssertion::new(caller.party.clone(), proof.map(|proof| proof.used)),
            challenge: proof.map_or(&[], |proof| &proof.again),
            invite: incoming.message.bytes(),
        };
        let frame = Forwarded::Begin(incoming.flow, call).encode();
        if !self.site.cluster.forward(to.node, frame.clone()) {
            return false;
        }
        add(&self.site.metrics.spread);
        self.candidates.take_room(to.node);
        let (now, times) = (self.site.now(), self.site.config.times);
        let invite = Bytes::copy_from_slice(incoming.message.bytes());
        let handed = HandedInvite {
            entry: (incoming.home.id, incoming.home.epoch),
            node: to.node,
            home: to.home,
            epoch: to.epoch,
            tries,
            flow: incoming.flow,
            unanswered: Some(Unanswered { invite, frame }),
            cancel: None,
            later: Vec::new(),
            repeat_at: now + times.t1,
            expires: now + times.give_up(),
        };
        lock(&self.handed).insert(key, handed);
        true
    }

    /// Whether this is a copy of a handed INVITE. Once that has had a response, its node must send the response again.
    pub(super) fn repeats_handed(&self, key: &InviteKey, incoming: &Incoming<'_>) -> bool {
        let all = lock(&self.handed);
        let Some(handed) = all.get(key) else {
            return false;
        };
        if handed.unanswered.is_none() {
            self.forwarding.forward_to(handed.node, incoming);
        }
        true
    }

    /// Forwards the CANCEL of a handed INVITE. False if it is for another.
    pub(super) fn cancel_handed(&self, key: Option<InviteKey>, incoming: &Incoming<'_>) -> bool {
        let mut all = lock(&self.handed);
        let Some(handed) = key.and_then(|key| all.get_mut(&key)) else {
            return false;
        };
        let bytes = Bytes::copy_from_slice(incoming.message.bytes());
        handed.cancel = Some((incoming.flow, bytes));
        self.forwarding.forward_to(handed.node, incoming);
        true
    }

    /// Keeps a caller's second INVITE until the handed INVITE before it is decided. Only then can the
    /// state name the call that the second may continue.
    pub(super) fn keep_behind_handed(&self, incoming: &Incoming<'_>, key: InviteKey) -> bool {
        if planted("second-invite-overtakes-handed") {
            return false;
        }
        let mut all = lock(&self.handed);
        if all.is_empty() {
            return false;
        }
        for earlier in SecondInvite::first_keys(&self.site.secret, &incoming.message, incoming.flow)
        {
            let [first, last] = [0, u64::MAX].map(|branch| InviteKey { branch, ..earlier });
            for (_, handed) in all.range_mut(first..=last) {
                // The forks of a proxy share a connection, and need not wait for each other.
                if handed.flow.connection != incoming.flow.connection
                    && handed.later.len() < LATER_MAX
                {
                    handed.later.push(LaterInvite {
                        key,
                        flow: incoming.flow,
                        bytes: Bytes::copy_from_slice(incoming.message.bytes()),
                    });
                    return true;
                }
            }
        }
        false
    }

    /// Lets go of such an INVITE before that.
    pub(super) fn take_later(&self, key: &InviteKey) -> Option<LaterInvite> {
        for handed in lock(&self.handed).values_mut() {
            if let Some(index) = handed.later.iter().position(|later| later.key == *key) {
                return Some(handed.later.remove(index));
            }
        }
        None
    }

    /// Notes a response that another node sends through this one.
    pub(super) fn note_response(&self, response: &Message<'_>) {
        let mut all = lock(&self.handed);
        if all.is_empty() {
            return;
        }
        let key = route::invite_key(&self.site.secret, response);
        match (key.and_then(|key| all.get_mut(&key)), response.cseq()) {
            (Some(handed), Ok((_, Method::Invite))) => handed.unanswered = None,
            (Some(handed), Ok((_, Method::Cancel))) => handed.cancel = None,
            _ => {}
        }
    }

    /// Begins a call that the holder of its entry has handed to this node, or returns its INVITE.
    pub(super) fn carry(&self, from: NodeId, flow: Flow, call: HandedCall<'_>) {
        // Not returned: this home may have admitted an earlier copy in that epoch. The entry learns that from the state.
        let Some(home) = self.homes.in_epoch(call.home, call.epoch) else {
            return;
        };
        let context = home.context().entered_at(flow.local);
        let entry = context.entry.as_ref().map(|entry| entry.home);
        let is_from_holder = |entry| {
            let holder = self.site.cluster.read(|state| state.home(entry)?.holder);
            holder == Some(from)
        };
        // The entry's next holder decides about the INVITE anew.
        if !entry.is_none_or(is_from_holder) {
            return;
        }
        let Some(message) = parse(flow, call.invite) else {
            return;
        };
        let Some(key) = route::invite_key(&context.secret, &message) else {
            return;
        };
        let incoming = Incoming {
            message,
            flow: self.forwarding.remote_flow(from, flow),
            home: &home,
            context: &context,
        };
        if let Some(known) = self.calls.by_key(&key) {
            return incoming.deliver(&self.calls, known);
        }
        if self.responder.replay(&incoming) == SourceStatus::Known
            || self.site.cluster.call_of(&key).is_some()
        {
            return;
        }
        let caller = Caller {
            party: call.caller.party,
            strip: call.strip.into(),
            proof: call.caller.proof.map(|used| Proof {
                used,
                again: call.challenge.to_vec(),
            }),
        };
        // A node whose file lacks the entry's address can carry none of its calls.
        let is_full = entry.is_none() || self.is_full(&home);
        // Under other resources, the caller's trunk may be unknown, or another tenant's.
        let takes_call = !is_full
            && context.resources.version == call.resources
            && !self.overload.has_refused(&key)
            && !lock(&self.returned).has(&key)
            && self
                .flood_reason(&incoming, &caller.party, caller.strip)
                .is_none();
        if takes_call {
            let spread = Some(context.clone());
            return self.start(&incoming, key, caller, home.clone(), spread, false);
        }
        // A late copy of the frame must be returned too, because the entry chooses again. The caller has not been refused,
        // so its own copy is a new call if this node takes over the entry.
        lock(&self.returned).insert(self.site.now(), self.site.config.times.give_up(), key);
        let frame = Forwarded::Returned { key, is_full }.encode();
        self.site.cluster.forward(from, frame);
    }

    fn is_full(&self, home: &Home) -> bool {
        self.lease.is_cut_off()
            || self.overload.shed_reason().is_some()
            || home.ports.room() == 0
            || home.awaits_address()
    }

    /// Lets go of an INVITE that a node has returned, so that it can be routed again.
    pub(super) fn take_back(
        &self,
        from: NodeId,
        key: &InviteKey,
        is_full: bool,
    ) -> Option<HandedInvite> {
        let mut all = lock(&self.handed);
        // A node returns each copy of the frame, and the INVITE may be at the next one by now.
        if all.get(key)?.node != from {
            return None;
        }
        let handed = all.remove(key);
        drop(all);
        add(&self.site.metrics.spread_returned);
        // One tenant's flood must not close the node to the others.
        if is_full {
            self.candidates.note_full(from);
        }
        handed
    }

    /// Repeats the frames of handed INVITEs, and returns those that are decided or lost, to be routed again.
    pub(super) fn follow_handed(&self) -> Vec<HandedInvite> {
        let now = self.site.now();
        let mut finished = Vec::new();
        let all = std::mem::take(&mut *lock(&self.handed));
        for (key, mut handed) in all {
            let has_lost_entry = self
                .homes
                .in_epoch(handed.entry.0, handed.entry.1)
                .is_none();
            match self
                .site
                .cluster
                .read(|state| handed.step(now, &key, state))
            {
                Step::Wait => {}
                // The entry's next holder may have refused a copy, also if this node holds the entry again by now.
                Step::Repeat | Step::Lost if has_lost_entry => continue,
                Step::Repeat => self.repeat(&mut handed),
                Step::Decided(call) => {
                    self.note_connection(call, handed.flow);
                    if !key.is_placed() {
                        finished.push(handed);
                    }
                    continue;
                }
                Step::Lost => {
                    finished.push(handed);
                    continue;
                }
                // Its caller has given up, but may still wait for a later INVITE.
                Step::Expired => {
                    handed.unanswered = None;
                    handed.cancel = None;
                    finished.push(handed);
                    continue;
                }
            }
            lock(&self.handed).insert(key, handed);
        }
        finished
    }

    fn repeat(&self, handed: &mut HandedInvite) {
        let cluster = &self.site.cluster;
        handed.repeat_at = self.site.now() + self.site.config.times.t1;
        if let Some(unanswered) = &handed.unanswered {
            cluster.forward(handed.node, unanswered.frame.clone());
        }
        if let Some((flow, cancel)) = &handed.cancel {
            cluster.forward(handed.node, Forwarded::Received(*flow, cancel).encode());
        }
    }

    /// Lets a call learn of the end of its caller's connection. Its 100 has no tag by which this node could know that.
    fn note_connection(&self, call: CallId, flow: Flow) {
        if !flow.is_reliable() {
            return;
        }
        if self.transport.is_open(flow.connection) {
            let is_live = |call| self.calls.has(call) || self.forwarding.node_of(call).is_some();
            lock(&self.transport.connection_calls).insert(flow, call, is_live);
        } else {
            self.forwarding.report_closed(call, flow);
        }
    }
}

/// After this many homes, the entry carries the call itself or refuses it.
const TRIES_MAX: u8 = 2;
/// The INVITEs that wait behind a handed one. A further one becomes a call of its own.
const LATER_MAX: usize = 4;
