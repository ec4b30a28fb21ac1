//! A new INVITE: the checks that it passes, in order, until it becomes a call with an actor.

use std::sync::{Arc, Mutex};

use call::{
    Arrival, CallId, CallRecord, Context, Entry, Findings, Input, InviteKey, NodeId,
    PartyAssertion, Proof, SecondInvite, route,
};
use machine::museum::planted;
use sip::{Framing, Message};
use transport::SourceStatus;
use trunk::{Name, Party, Transport, Trunk};

use crate::admission::authenticator::{Admission, Authenticator, Identification, may_be_emergency};
use crate::admission::candidates::{Candidates, is_callback};
use crate::admission::inquiries::Inquiries;
use crate::admission::overload::Overload;
use crate::admission::recent_invites::RecentInvites;
use crate::admission::responder::Responder;
use crate::calls::NewCall;
use crate::calls::actor::call::Msg;
use crate::calls::dispatcher::Dispatcher;
use crate::calls::emergency::EmergencyCalls;
use crate::observe::metrics::{Drop, add};
use crate::observe::shed_reason::ShedReason;
use crate::routing::spread::Start;
use crate::sip::forwarding::Forwarding;
use crate::sip::forwarding::handed_invites::HandedInvites;
use crate::sip::incoming::Incoming;
use crate::sip::sending::transport_layer::TransportLayer;
use crate::site::Site;
use crate::site::drain_wait::has_other_home;
use crate::site::home::{Home, Homes};
use crate::site::lease::Lease;
use crate::site::place::Place;

/// Admits new calls.
pub(crate) struct Invites {
    pub(crate) site: Arc<Site>,
    pub(crate) lease: Arc<Lease>,
    pub(crate) transport: Arc<TransportLayer>,
    pub(crate) forwarding: Arc<Forwarding>,
    pub(crate) responder: Arc<Responder>,
    pub(crate) authenticator: Arc<Authenticator>,
    pub(crate) overload: Arc<Overload>,
    pub(crate) emergencies: Arc<EmergencyCalls>,
    pub(crate) inquiries: Arc<Inquiries>,
    pub(crate) calls: Arc<Dispatcher>,
    pub(crate) homes: Arc<Homes>,
    pub(crate) candidates: Arc<Candidates>,
    pub(crate) handed: Mutex<HandedInvites>,
    /// The INVITEs that this node has returned to their entry.
    pub(crate) returned: Mutex<RecentInvites>,
}

/// What is known of an INVITE on its way through the checks. One that a call or another node returns passes them again.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Pass {
    /// The call that the replicated state has for it.
    pub(super) recorded: Option<CallId>,
    /// Whether the call of its caller's first INVITE has declined it.
    pub(super) is_declined: bool,
    /// The number of homes to which it has been handed.
    pub(super) handed: u8,
    /// The node of the last of those.
    pub(super) last_node: Option<NodeId>,
    /// Why this node refuses it, unless another takes it.
    pub(super) shed: Option<ShedReason>,
    /// Whether it is an emergency call that begins without a majority.
    pub(super) without_quorum: bool,
}

/// An identified caller.
pub(super) struct Caller {
    pub(super) party: Party,
    /// The length of its tech prefix.
    pub(super) strip: usize,
    pub(super) proof: Option<Proof>,
}

/// The classification of an INVITE that arrives without a majority.
enum Emergency {
    /// Not an emergency call, or one that takes the normal path.
    No,
    /// An emergency call whose caller must authenticate first.
    Challenged(Vec<u8>),
    /// An emergency call that is left to its retransmission, since a successor may be about to take the address.
    Early,
    /// An emergency call from an identified caller.
    Call(Admission),
}

impl Invites {
    /// Handles an INVITE outside a dialog. The order of the checks matters:
    ///
    /// 1. Retransmissions come first. They are most frequent when this node is overloaded or isolated, and a caller
    ///    that already has a call or a response must not get a 503 now.
    /// 2. Emergency calls come before the majority check, because they need no majority.
    /// 3. The majority check comes before overload: an overloaded node rejects under its lease, and without a majority
    ///    it has none.
    /// 4. Overload comes before authentication, because verifying a digest costs more than rejecting. Emergency numbers
    ///    are exempt (I-27), and so are calls that another node can carry.
    /// 5. Authentication comes before a tenant's share of the load and the trunk's rules, because it determines the trunk.
    /// 6. A caller's second INVITE goes to the call of its first, and needs no admission unless that call declines it.
    pub(crate) fn receive(&self, incoming: &Incoming<'_>) {
        self.screen(incoming, Pass::default());
    }

    /// Handles a second INVITE that the call of the first has declined.
    pub(crate) fn receive_declined(&self, incoming: &Incoming<'_>) {
        let pass = Pass {
            is_declined: true,
            ..Pass::default()
        };
        self.screen(incoming, pass);
    }

    pub(super) fn screen(&self, incoming: &Incoming<'_>, mut pass: Pass) {
        let Some(key) = route::invite_key(&incoming.context.secret, &incoming.message) else {
            return self.site.metrics.dropped(Drop::Malformed);
        };
        pass.recorded = self.site.cluster.call_of(&key);
        if self.is_retransmission(incoming, &key, pass.recorded) {
            return;
        }
        if incoming.flow.is_internal() {
            return self.receive_internal(incoming, key, pass);
        }
        match self.emergency(incoming) {
            Emergency::Call(admission) => {
                pass.without_quorum = true;
                return self.begin(incoming, key, admission, pass);
            }
            Emergency::Challenged(challenges) => {
                return self.challenge_unleased(incoming, &challenges);
            }
            Emergency::Early => return self.site.metrics.dropped(Drop::Ignored),
            Emergency::No => {}
        }
        let was_passed_on = self.authenticator.replacing.has(&key);
        if self.lease.is_cut_off() {
            if was_passed_on {
                return self.site.metrics.dropped(Drop::Ignored);
            }
            return self.overload.refuse_unleased(incoming);
        }
        let shed_reason = self.shed_reason(incoming, &key).filter(|_| !was_passed_on);
        let is_spread = shed_reason.is_some_and(|why| self.may_spread(incoming, &key, why));
        if let Some(why) = shed_reason
            && !is_spread
            && !self.has_room_for_emergency(incoming, &key)
        {
            return self.refuse(incoming, &key, why);
        }
        let caller = self.authenticator.identify(incoming);
        if let Identification::Admitted(admission) = &caller {
            let Admission { party, strip, .. } = admission;
            let refusal = shed_reason
                .filter(|_| !is_spread)
                .or_else(|| self.flood_reason(incoming, party, *strip));
            if let Some(why) = refusal
                && !was_passed_on
                && !is_emergency(incoming, admission)
            {
                return self.refuse(incoming, &key, why);
            }
            if !pass.is_declined
                && (self.keep_behind_handed(incoming, key)
                    || self.pass_to_first(incoming, admission))
            {
                return;
            }
            pass.shed = shed_reason.filter(|_| !self.is_exempt(incoming, &key, admission));
        }
        match caller {
            Identification::Admitted(admission) if self.is_diverted(incoming, &key, &admission) => {
                self.overload.divert(incoming)
            }
            Identification::Admitted(admission) => self.begin(incoming, key, admission, pass),
            Identification::Challenged(challenges) => {
                self.responder.send_challenge(incoming, &challenges)
            }
            Identification::Refused(answer) => self.responder.refuse_with(incoming, &answer),
            Identification::Unknown => self.site.metrics.dropped(Drop::UnknownSource),
            Identification::Banned => self.site.metrics.dropped(Drop::Banned),
        }
    }

    /// The INVITE of a transfer: it replaces a leg of another call, or begins a call of the transferor.
    fn receive_internal(&self, incoming: &Incoming<'_>, key: InviteKey, mut pass: Pass) {
        let Some(PartyAssertion { party, .. }) =
            PartyAssertion::read(&incoming.context.secret, &incoming.message)
        else {
            return;
        };
        let resources = &incoming.context.resources;
        if call::Placing::is_for_other_tenant(&incoming.message, &party, resources) {
            return self.site.metrics.dropped(Drop::Ignored);
        }
        let admission = Admission {
            party,
            strip: 0,
            proof: None,
        };
        if call::replaced_call(&incoming.message).is_some() {
            // It adds no call, so it is never shed.
            return self.replace(incoming, key);
        }
        pass.shed = self
            .shed_reason(incoming, &key)
            .filter(|_| !self.is_exempt(incoming, &key, &admission));
        let readiness = &self.site.readiness;
        // The transferred call is about to move, or was restored while the node starts. It sends this INVITE again.
        let is_repeated = !key.is_placed() && (readiness.is_closing() || !readiness.has_started());
        match pass.shed {
            Some(ShedReason::Stopping) if is_repeated => {
                self.site.metrics.dropped(Drop::Ignored);
            }
            Some(why) if !(key.is_placed() && self.may_spread(incoming, &key, why)) => {
                self.refuse(incoming, &key, why);
            }
            _ => self.begin(incoming, key, admission, pass),
        }
    }

    /// Whether this node takes an emergency call that it would otherwise shed.
    fn is_exempt(&self, incoming: &Incoming<'_>, key: &InviteKey, admission: &Admission) -> bool {
        is_emergency(incoming, admission) && self.has_room_for_emergency(incoming, key)
    }

    /// Whether an INVITE that this node would shed is worth identifying, because another node may carry its call.
    fn may_spread(&self, incoming: &Incoming<'_>, key: &InviteKey, why: ShedReason) -> bool {
        why.spares_signalling() && self.has_room_elsewhere(incoming, key)
    }

    /// Hands an INVITE with Replaces to the call that it names (RFC 3891 §3).
    fn replace(&self, incoming: &Incoming<'_>, key: InviteKey) {
        if !call::has_valid_replaces(&incoming.message) {
            return self.responder.refuse_with_status(incoming, 400);
        }
        let Some(call) = call::replaced_call(&incoming.message) else {
            return self.responder.refuse_with_status(incoming, 481);
        };
        match self.site.cluster.locate(call) {
            _ if self.calls.has(call) => incoming.deliver(&self.calls, call),
            place if self.forwarding.forward(call, place, incoming) => {}
            // A live call that can't be reached is about to be restored, and gets the retransmission.
            Place::Live(_) | Place::Restoring => return,
            // A call that has ended since it accepted an earlier copy still repeats its 200.
            place @ Place::Closing(_)
                if self.authenticator.replacing.has(&key)
                    && self.forwarding.forward_late(call, place, incoming) => {}
            _ => return self.responder.refuse_with_status(incoming, 481),
        }
        self.authenticator.replacing.insert(&self.site, key);
    }

    /// Hands an INVITE to the live call that has its Call-ID and From tag, if there is one. Only that call knows whether
    /// its caller has lost its connection.
    fn pass_to_first(&self, incoming: &Incoming<'_>, admission: &Admission) -> bool {
        let (cluster, secret) = (&self.site.cluster, &incoming.context.secret);
        let Admission { party, proof, .. } = admission;
        let Some(call) = self.first_call(incoming, party) else {
            return false;
        };
        let challenge = proof.map(|used| self.build_proof(incoming, party, used).again);
        let assertion = PartyAssertion::new(party.clone(), *proof);
        let challenge = challenge.unwrap_or_default();
        let Some(second) =
            SecondInvite::write(secret, &incoming.message, call, &assertion, &challenge)
        else {
            return false;
        };
        if self.calls.has(call) {
            let input = Input::Received {
                message: second,
                flow: incoming.flow,
            };
            return self.calls.send(call, Msg::Input(input));
        }
        let second = Incoming {
            message: second.view(),
            ..*incoming
        };
        // Nothing retransmits it. So it becomes a new call, unless it can be kept until a holder of the first responds.
        let place = cluster.locate(call);
        let is_kept = matches!(place, Place::Live(_) | Place::InTransit | Place::Restoring)
            && self.forwarding.keep_request(call, &second, None);
        if is_kept {
            self.forwarding.forward(call, place, &second);
        }
        is_kept
    }

    /// The live call of a caller's first INVITE. Of a proxy's forks, it is the one for the same number.
    fn first_call(&self, incoming: &Incoming<'_>, party: &Party) -> Option<CallId> {
        let cluster = &self.site.cluster;
        if !incoming.flow.is_reliable() || !cluster.read(|state| state.version().records_retries())
        {
            return None;
        }
        let keys =
            SecondInvite::first_keys(&incoming.context.secret, &incoming.message, incoming.flow);
        let mut calls: Vec<CallId> = cluster.read(|state| {
            keys.iter()
                .flat_map(|key| state.live_calls_of(key))
                .collect()
        });
        // The state lacks a call that still waits for its admission.
        calls.extend(self.calls.in_setup_of(&keys));
        let resources = &incoming.context.resources;
        let called = call::called_number(&incoming.message, party, 0, resources);
        calls.into_iter().find(|call| {
            // This node may lack the record of a shard's call.
            cluster.record(*call).is_none_or(|record| {
                let first = Message::parse(&record.admit.invite, Framing::Datagram);
                first.is_ok_and(|first| {
                    call::called_number(&first, party, 0, resources) == called
                        && !self.still_waits(&record, &first, incoming)
                })
            })
        })
    }

    /// Whether the caller of a spread call still waits on the connection of its `first` INVITE. Only this node knows that.
    fn still_waits(&self, record: &CallRecord, first: &Message<'_>, second: &Incoming<'_>) -> bool {
        let flow = record
            .retry_flow
            .as_deref()
            .unwrap_or(&record.admit.ingress);
        record.admit.carried_in.is_some()
            && !SecondInvite::has_left((first, *flow), (&second.message, second.flow))
            && self
                .transport
                .connection_used_by(record.id, *flow)
                .is_some()
    }

    /// Whether this is a retransmission. If so, it has been handed to its call or answered from the cache, here or on
    /// another node.
    fn is_retransmission(
        &self,
        incoming: &Incoming<'_>,
        key: &InviteKey,
        recorded: Option<CallId>,
    ) -> bool {
        if planted("copy-admitted") {
            return false;
        }
        if planted("copy-answered") {
            return false;
        }
        let Some(call) = self.calls.by_key_or_recorded(key, recorded) else {
            return self.responder.replay(incoming) == SourceStatus::Known
                || self.repeats_handed(key, incoming)
                || self.forwarding.forward_retransmission(recorded, incoming)
                || self.forwarding.forward_to_ended(Some(*key), incoming);
        };
        let may_refuse =
            self.lease.answers_at(incoming.flow.local.ip()) && !self.calls.is_unrecorded(call);
        if may_refuse && self.lease.is_cut_off() && self.site.cluster.record(call).is_none() {
            // The caller need not wait any longer. If a majority admits the call after all, it ends.
            self.calls
                .send(call, Msg::Input(Input::Hangup("no quorum")));
            self.overload.refuse_unleased(incoming);
        } else {
            incoming.deliver(&self.calls, call);
        }
        true
    }

    /// Whether this is an emergency call to our own address or a kept one, while there is no majority or the log can't
    /// be written.
    fn emergency(&self, incoming: &Incoming<'_>) -> Emergency {
        let local = incoming.flow.local.ip();
        let is_here = self.lease.answers_at(local) && self.site.readiness.has_started();
        if planted("emergency-needs-the-log") && self.site.cluster.may_send() {
            return Emergency::No;
        }
        if (self.site.cluster.may_send() && self.site.readiness.is_writable()) || !is_here {
            return Emergency::No;
        }
        if !may_be_emergency(incoming) {
            return Emergency::No;
        }
        // A connection ends with the address, and its requests are not retransmitted.
        if self.lease.keeps(local)
            && !self.lease.is_cut_off()
            && incoming.flow.transport == Transport::Udp
        {
            return Emergency::Early;
        }
        match self.authenticator.identify(incoming) {
            Identification::Admitted(admission) if is_emergency(incoming, &admission) => {
                Emergency::Call(admission)
            }
            Identification::Challenged(challenges) => Emergency::Challenged(challenges),
            _ => Emergency::No,
        }
    }

    /// Sends 407 to an emergency call. It commits to nothing, so it needs no lease.
    fn challenge_unleased(&self, incoming: &Incoming<'_>, challenges: &[u8]) {
        let Some(flow) = self.responder.response_flow(incoming) else {
            return;
        };
        add(&self.site.metrics.challenges);
        self.site.metrics.refused(407);
        let bytes = incoming
            .stateless()
            .challenge(&incoming.message, 407, challenges);
        self.transport.send_unleased(flow, bytes);
    }

    /// The reason to shed this INVITE, now or when it was first received.
    fn shed_reason(&self, incoming: &Incoming<'_>, key: &InviteKey) -> Option<ShedReason> {
        let reason = if incoming.flow.is_internal() && !key.is_placed() {
            self.overload.linked_shed_reason()
        } else {
            self.overload.shed_reason()
        };
        reason.or_else(|| self.overload.has_refused(key).then_some(ShedReason::Busy))
    }

    /// Whether a drain sends this INVITE to another home, because its connection is about to end.
    fn is_diverted(&self, incoming: &Incoming<'_>, key: &InviteKey, admission: &Admission) -> bool {
        let home = incoming.home.id;
        if !incoming.flow.is_reliable() || !self.site.drain_wait.diverts(home) {
            return false;
        }
        let cluster = &self.site.cluster;
        // A false claim to be an emergency service's callback (RFC 7090) only risks the caller's own call.
        !is_emergency(incoming, admission)
            && !is_callback(incoming)
            && incoming.message.find(b"Replaces").is_none()
            && cluster.call_of(key).is_none()
            && cluster.read(|state| has_other_home(state, cluster.node(), home))
    }

    /// The reason to shed this INVITE so that other tenants can still call.
    pub(super) fn flood_reason(
        &self,
        incoming: &Incoming<'_>,
        party: &Party,
        strip: usize,
    ) -> Option<ShedReason> {
        if !incoming.context.resources.has_shares() {
            return None;
        }
        self.overload
            .flooded_by(|| tenant_of(incoming, party, strip))
    }

    /// Overload and resource limits leave a reserve for emergency calls. These still need a running node that can write
    /// its log, and a retransmission of a rejected INVITE gets the same response.
    fn has_room_for_emergency(&self, incoming: &Incoming<'_>, key: &InviteKey) -> bool {
        may_be_emergency(incoming)
            && self.site.readiness.takes_calls()
            && !self.overload.has_refused(key)
    }

    fn refuse(&self, incoming: &Incoming<'_>, key: &InviteKey, why: ShedReason) {
        let is_floating = !self.site.config.is_own(incoming.flow.local.ip());
        if why == ShedReason::Disk
            && is_floating
            && may_be_emergency(incoming)
            && self.site.cluster.read(|state| state.workers().count() > 1)
        {
            // The home is about to move, and its next holder answers the retransmission.
            return self.site.metrics.dropped(Drop::Ignored);
        }
        if self.site.cluster.call_of(key).is_some() {
            // The call exists and is about to be rebuilt here; it will answer the next retransmission.
            return self.site.metrics.dropped(Drop::Ignored);
        }
        if !incoming.flow.is_reliable() && !self.lease.may_send_from(incoming.flow.local) {
            // The 503 would not leave, but be remembered. The retransmission may find a node that has recovered.
            return self.site.metrics.dropped(Drop::Ignored);
        }
        self.overload.refuse(incoming, why);
    }

    /// Applies the last check, the rules of the identified caller's trunk, and chooses the call's home.
    fn begin(&self, incoming: &Incoming<'_>, key: InviteKey, admission: Admission, pass: Pass) {
        if let Some(call) = pass.recorded
            && !self.site.cluster.is_live(call)
        {
            // A late copy of an answered call's INVITE must not be refused by rules that have changed since.
            return self.site.metrics.dropped(Drop::Ignored);
        }
        self.transport
            .protect_connection(incoming.flow, || is_emergency(incoming, &admission));
        let Admission {
            party,
            strip,
            proof,
        } = admission;
        let proof = proof.map(|used| self.build_proof(incoming, &party, used));
        if !incoming.flow.is_internal()
            && let Some(trunk) = trunk_of(incoming, &party)
        {
            let access = &trunk.settings.access;
            if !access.methods.iter().any(|method| method == "INVITE") {
                return self.responder.refuse_method(incoming, Some(access));
            }
            if !self.responder.accepts_from(incoming, access) {
                return;
            }
        }
        if !pass.without_quorum
            && !incoming.flow.is_internal()
            && call::takes_replaces(incoming.context, &party, &incoming.message)
        {
            let assertion = PartyAssertion::new(party, proof.as_ref().map(|proof| proof.used));
            let challenge = proof.map(|proof| proof.again).unwrap_or_default();
            let secret = &incoming.context.secret;
            let Some(asserted) =
                assertion.attach_with_challenge(secret, &incoming.message, &challenge)
            else {
                return;
            };
            let asserted = Incoming {
                message: asserted.view(),
                ..*incoming
            };
            return self.replace(&asserted, key);
        }
        let caller = Caller {
            party,
            strip,
            proof,
        };
        if pass.without_quorum {
            return self.start(incoming, key, caller, incoming.home.clone(), None, true);
        }
        let mut home = self.home_of(incoming, &caller.party, strip);
        let mut entry = None;
        if incoming.flow.is_internal() && !key.is_placed() {
            // The call of a transfer stays with the call that it continues.
            entry = Entry::named_in(&incoming.message);
        } else if home.id == incoming.home.id {
            match self.spread(incoming, key, &caller, pass) {
                Start::Elsewhere => return,
                Start::Here(chosen) if chosen.id == home.id => {}
                Start::Here(chosen) => {
                    home = chosen;
                    entry = Some(incoming.flow.local);
                }
            }
        }
        if let Some(why) = pass.shed {
            return self.refuse(incoming, &key, why);
        }
        let spread = entry.map(|entry| home.context().entered_at(entry));
        self.start(incoming, key, caller, home, spread, false);
    }

    /// Gives a call its actor in a home. `spread` is its context, if it has an entry. With `without_quorum` it needs no
    /// majority.
    pub(super) fn start(
        &self,
        incoming: &Incoming<'_>,
        key: InviteKey,
        caller: Caller,
        home: Arc<Home>,
        spread: Option<Arc<Context>>,
        without_quorum: bool,
    ) {
        let Caller {
            party,
            strip,
            proof,
        } = caller;
        let (id, seed) = self.site.random.call();
        if without_quorum && !self.emergencies.begin(id, incoming.home.id) {
            return self.overload.refuse_unleased(incoming);
        }
        add(&self.site.metrics.invites);
        let party_name = party.name().clone();
        let invite = incoming.message.to_owned();
        let secures = self.site.cluster.secures();
        let has_details = self.site.cluster.has_details();
        let findings = Findings::default();
        let flow = incoming.flow;
        let arrival = Arrival {
            invite,
            flow,
            party,
            strip,
            seed,
            proof,
            secures,
            has_details,
            findings,
        };
        let received_in = spread.as_ref().unwrap_or(incoming.context);
        let begin = self.inquiries.begin(&home, received_in, arrival);
        let context = spread.unwrap_or_else(|| home.context());
        self.calls.begin(NewCall {
            id,
            key,
            party: party_name,
            context,
            home,
            begin,
        });
    }

    /// The home that serves a call: the one that received it, unless another home of this node has the addresses that
    /// the parties' regions require.
    fn home_of(&self, incoming: &Incoming<'_>, party: &Party, strip: usize) -> Arc<Home> {
        let resources = &incoming.context.resources;
        if resources.regions.is_empty() {
            return incoming.home.clone();
        }
        let called = call::called_number(&incoming.message, party, strip, resources);
        self.homes
            .serving(incoming.home, &call::concerned(party, &called, resources))
    }

    /// Builds a proof, with the challenge to send if its nonce use turns out to be a replay.
    fn build_proof(&self, incoming: &Incoming<'_>, party: &Party, used: auth::Use) -> Proof {
        let offered = trunk_of(incoming, party).map(|trunk| trunk.access.digest.clone());
        let offered = offered.unwrap_or_default();
        let again = self
            .authenticator
            .challenge_lines(incoming, &offered, 0, true);
        Proof { used, again }
    }
}

fn is_emergency(incoming: &Incoming<'_>, admission: &Admission) -> bool {
    call::is_emergency(
        &incoming.message,
        &admission.party,
        admission.strip,
        &incoming.context.resources,
    )
}

/// The tenant of the calling trunk, or else of the called number.
fn tenant_of<'a>(incoming: &'a Incoming<'_>, party: &Party, strip: usize) -> Option<&'a Name> {
    let resources = &incoming.context.resources;
    let trunk = match party {
        Party::Trunk { name, .. } => resources.trunks.get(name)?,
        Party::Gateway { name } => {
            let called = call::called_number(&incoming.message, party, strip, resources);
            let called = resources.gateways.get(name)?.identity.number(&called);
            resources.trunk_of(resources.number(&called)?)?
        }
    };
    trunk.tenant.as_ref()
}

fn trunk_of<'a>(incoming: &'a Incoming<'_>, party: &Party) -> Option<&'a Arc<Trunk>> {
    incoming.context.resources.trunks.get(party.trunk()?)
}
