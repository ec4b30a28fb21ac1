//! The ids, parties, settings and addresses of a call, from which its messages are built.

use record::{AddedLeg, Admit, CallId, CallRecord, Flow, LegState, Side};

use machine::WallTime;
use std::sync::Arc;
use std::time::Duration;

use dialog::{DialogState, RefreshBy, SessionMode, SessionPolicy};
use machine::museum::planted;
use sip::{Message, Method, Uri};
use transaction::Times;
use trunk::settings::{Nat, Refresh, Reinvite, SessionTimer, Settings};
use trunk::{
    Caller, Gateway, Hop, Name, Party, PartyResource, Quirk, Resources, Target, Transport, Trunk,
};

use crate::base::credentials::DigestState;
use crate::base::sides::Sides;
use crate::wire::allowed::Allowed;
use crate::wire::context::{Context, Secret, settings};
use crate::wire::next_hop::PeerSource;
use crate::wire::ports::{Ranges, ranges};
use crate::wire::route;
use crate::wire::route::{Branch, Tag};

/// The ids, parties and shared context of a call.
#[derive(Debug)]
pub(crate) struct Identity {
    id: CallId,
    context: Arc<Context>,
    /// The trunks and gateways of the legs that are older than the resources in `context`.
    retained: Option<Box<Sides<Option<PartyResource>>>>,
    /// Drawn by the node that admitted it: everything random in the call follows from it.
    seed: u64,
    /// The calling party.
    party: Party,
    /// The tenant in whose shares of the node's pools the call counts.
    admitted_tenant: Option<Name>,
    /// The called party, from the first attempt on.
    callee: Option<Party>,
    /// Whether the callee may not learn the caller's number.
    is_withheld: bool,
    /// The number of attempts started.
    attempts: u16,
    /// The header lines of a BYE, or the Reason of a CANCEL (RFC 3326), for the far leg.
    bye_reason: Vec<u8>,
    /// The digest state for carriers that have challenged us.
    pub(super) digests: Vec<DigestState>,
    /// The legs that are internal, or have replaced the original ones.
    added: Sides<Option<Box<AddedLeg>>>,
    /// The number of transfers in a row that have led to this call.
    transfers_before: u8,
    /// The caller's and the callee's number; empty for a caller that has no right to its own.
    numbers: Sides<Box<str>>,
    /// Digests of the number and the name that each side has last asserted.
    connected: Sides<[u32; 2]>,
    /// Whether the callee is a carrier to which a trunk has forwarded the call.
    is_forwarded_outside: bool,
    /// The trunks that forward the call to its callee, and that require a recording.
    recording_forwarders: Box<[trunk::Name]>,
    /// Whether the API has chosen the target, so that the called number is only the trunk's default caller ID.
    is_chosen: bool,
    is_emergency: bool,
    /// Whether the API has placed the call.
    is_placed: bool,
    /// The day of its INVITE, counted from 1970.
    day: u16,
}

impl Identity {
    /// The identity of a call whose INVITE arrived on `ingress`, before any attempt.
    pub fn new(
        context: Arc<Context>,
        id: CallId,
        seed: u64,
        party: Party,
        ingress: Flow,
    ) -> Identity {
        let added = Sides {
            ingress: ingress.is_internal().then(Box::default),
            egress: None,
        };
        Identity {
            id,
            context,
            retained: None,
            seed,
            party,
            admitted_tenant: None,
            callee: None,
            is_withheld: false,
            attempts: 0,
            bye_reason: Vec::new(),
            digests: Vec::new(),
            added,
            transfers_before: 0,
            numbers: Sides::default(),
            connected: Sides::default(),
            is_forwarded_outside: false,
            recording_forwarders: Box::default(),
            is_chosen: false,
            is_emergency: false,
            is_placed: false,
            day: 0,
        }
    }

    /// The identity in a record. Its current attempt counts as begun.
    pub fn restore(context: Arc<Context>, record: &CallRecord) -> Identity {
        let admit = &record.admit;
        let mut identity = Identity::new(
            context,
            record.id,
            admit.seed,
            admit.party.clone(),
            admit.ingress,
        );
        identity.note_admission(admit);
        identity.attempts = record.attempt + 1;
        if !record.is_in_flow() {
            identity.callee = record.attempts.last().map(|attempt| attempt.party.clone());
        }
        identity.is_forwarded_outside = record
            .attempts
            .last()
            .is_some_and(|attempt| attempt.forwarded.is_some() && attempt.party.trunk().is_none());
        for side in Side::BOTH {
            if let Some(added) = record
                .transfers
                .as_ref()
                .and_then(|transfers| transfers.added(side))
            {
                identity.replace_leg(side, added.clone());
            }
        }
        if let Some(target) = record.target() {
            identity.note_forwarders(target);
        }
        identity.retain_deleted_parties();
        identity.hide_handed_over_trunks();
        identity.restore_credentials(record);
        identity
    }

    /// Gives the legs of a restored call the trunks and gateways that have been deleted or have changed hands since they began.
    pub fn retain_deleted_parties(&mut self) {
        let deleted = self.context.calls.deleted_parties(self.id);
        for side in Side::BOTH {
            let Some(party) = self.party_of(side) else {
                continue;
            };
            let resource = deleted
                .iter()
                .find(|resource| resource.is_of(party))
                .cloned();
            self.retain(side, resource);
        }
    }

    pub const fn id(&self) -> CallId {
        self.id
    }

    pub const fn seed(&self) -> u64 {
        self.seed
    }

    pub fn context(&self) -> &Context {
        &self.context
    }

    /// The resources by which new legs are planned.
    pub fn resources(&self) -> &Resources {
        &self.context.resources
    }

    /// Plans further legs by these resources. The present legs keep the settings that they have.
    pub fn update_resources(&mut self, resources: Arc<Resources>) {
        // A change of a block list keeps the version.
        if Arc::ptr_eq(&resources, &self.context.resources) {
            return;
        }
        for side in Side::BOTH {
            if self.retained(side).is_none() {
                let resource = self
                    .party_of(side)
                    .and_then(|party| PartyResource::find(self.resources(), party));
                self.retain(side, resource);
            }
        }
        self.context = Arc::new(Context {
            resources,
            ..Context::clone(&self.context)
        });
        self.hide_handed_over_trunks();
    }

    /// A trunk that has passed to another tenant counts as deleted, so that the call plans no leg for its new owner.
    fn hide_handed_over_trunks(&mut self) {
        let trunks = self.context.calls.handed_over_trunks(self.id);
        if trunks.is_empty() {
            return;
        }
        let mut resources = Resources::clone(self.resources());
        for trunk in &trunks {
            resources.trunks.remove(trunk);
        }
        self.context = Arc::new(Context {
            resources: Arc::new(resources),
            ..Context::clone(&self.context)
        });
    }

    fn retained(&self, side: Side) -> Option<&PartyResource> {
        self.retained.as_ref()?.of(side).as_ref()
    }

    fn retain(&mut self, side: Side, resource: Option<PartyResource>) {
        if resource.is_some() {
            *self.retained.get_or_insert_default().of_mut(side) = resource;
        }
    }

    /// Another leg takes a side, and has the present settings of its party.
    fn release_retained(&mut self, side: Side) -> Option<PartyResource> {
        self.retained.as_mut()?.of_mut(side).take()
    }

    /// The settings of a party: those of its leg, if it has one.
    pub fn settings_of(&self, party: &Party) -> Option<&Settings> {
        let mut retained = Side::BOTH
            .into_iter()
            .filter_map(|side| self.retained(side));
        match retained.find(|resource| resource.is_of(party)) {
            Some(resource) => Some(resource.settings()),
            None => settings(self.resources(), party),
        }
    }

    /// A trunk, as its leg has it or else as it is now.
    pub fn trunk(&self, name: &Name) -> Option<&Trunk> {
        let retained = Side::BOTH
            .into_iter()
            .find_map(|side| match self.retained(side)? {
                PartyResource::Trunk(trunk) if trunk.name == *name => Some(trunk),
                _ => None,
            });
        retained
            .or_else(|| self.resources().trunks.get(name))
            .map(Arc::as_ref)
    }

    /// A gateway, as its leg has it or else as it is now.
    pub fn gateway(&self, name: &Name) -> Option<&Gateway> {
        let retained = Side::BOTH
            .into_iter()
            .find_map(|side| match self.retained(side)? {
                PartyResource::Gateway(gateway) if gateway.name == *name => Some(gateway),
                _ => None,
            });
        retained
            .or_else(|| self.resources().gateways.get(name))
            .map(Arc::as_ref)
    }

    pub fn secret(&self) -> &Secret {
        &self.context.secret
    }

    /// The party that placed the call.
    pub const fn caller(&self) -> &Party {
        &self.party
    }

    /// The tenant of the calling trunk, or else of the called one.
    pub fn tenant(&self) -> Option<&Name> {
        let trunk = self
            .party
            .trunk()
            .or_else(|| self.callee.as_ref()?.trunk())?;
        self.trunk(trunk)?.tenant.as_ref()
    }

    /// The id of the tenant that the call knows by this name.
    pub fn tenant_id(&self, name: &Name) -> trunk::TenantId {
        self.context
            .calls
            .deleted_tenant(self.id, name)
            .unwrap_or_else(|| self.resources().tenant_id(name))
    }

    /// The tenant in whose shares of the node's pools the call counts. It stays the same when legs change.
    pub const fn admitted_tenant(&self) -> Option<&Name> {
        self.admitted_tenant.as_ref()
    }

    /// The port ranges of the parties that the call was set up between.
    pub fn ranges(&self) -> Ranges {
        ranges(
            self.resources(),
            &self.party,
            self.callee.as_ref(),
            self.is_emergency,
        )
    }

    /// The number of the next attempt.
    pub const fn attempts(&self) -> u16 {
        self.attempts
    }

    pub fn begin_attempt(&mut self, number: u16, target: &Target) {
        self.attempts = number + 1;
        self.callee = Some(target.party.clone());
        self.release_retained(Side::Egress);
        self.is_forwarded_outside = target.forwarded.is_some() && target.party.trunk().is_none();
        self.note_forwarders(target);
    }

    fn note_forwarders(&mut self, target: &Target) {
        self.recording_forwarders = target
            .recording_forwarders(self.resources())
            .cloned()
            .collect();
    }

    /// The trunks that must record the call even if neither leg is theirs: that of the called number, those that forward it, and
    /// the one for which the API has placed it.
    pub fn obliged_to_record(&self) -> impl Iterator<Item = &trunk::Trunk> {
        let resources = self.resources();
        let called = if self.is_chosen {
            None
        } else {
            resources.number(self.number(Side::Egress))
        };
        let placing = if self.is_placed() {
            self.party.trunk()
        } else {
            None
        };
        let names = called
            .and_then(|number| number.trunk.as_ref())
            .into_iter()
            .chain(placing)
            .chain(&self.recording_forwarders);
        names
            .filter_map(|name| self.trunk(name))
            .filter(|trunk| trunk.recording.is_required())
    }

    pub const fn is_forwarded_outside(&self) -> bool {
        self.is_forwarded_outside && self.added.egress.is_none()
    }

    /// Notes the identity that a side asserts. Gives whether it has another number than before, or a new name.
    pub fn note_connected(&mut self, side: Side, party: &Caller) -> bool {
        let [number, name] = self.connected.of_mut(side);
        let before = (*number, *name);
        *number = digest(&party.number) ^ u32::from(party.private);
        *name = party.display.as_deref().map_or(*name, digest);
        before != (*number, *name)
    }

    /// The application has the call, and no callee is being tried.
    pub fn forget_callee(&mut self) {
        self.callee = None;
        self.release_retained(Side::Egress);
    }

    pub const fn is_emergency(&self) -> bool {
        self.is_emergency
    }

    /// Whether the API has placed the call, and its caller's leg still leads nowhere.
    pub fn is_placed(&self) -> bool {
        self.is_placed
            && self
                .added(Side::Ingress)
                .is_none_or(|added| added.number == 0)
    }

    /// The start of the day on which the call began.
    pub fn started_on(&self) -> WallTime {
        WallTime(i64::from(self.day) * DAY_MS)
    }

    pub const fn is_withheld(&self) -> bool {
        self.is_withheld
    }

    /// Notes whether the original callee was sent an anonymous From (RFC 3323 §4.1.1.3).
    pub fn note_callee_dialog(&mut self, dialog: &DialogState) {
        if self.added.egress.is_none() {
            self.is_withheld |= dialog.local.contains("@anonymous.invalid");
        }
    }

    pub fn bye_reason(&self) -> &[u8] {
        &self.bye_reason
    }

    /// Keeps the header lines for the far leg's BYE or CANCEL, and gives those before.
    pub const fn set_bye_reason(&mut self, lines: Vec<u8>) -> Vec<u8> {
        std::mem::replace(&mut self.bye_reason, lines)
    }

    pub const fn transfers_before(&self) -> u8 {
        self.transfers_before
    }

    /// The leg of a side, if it is internal or has replaced the original one.
    pub fn added(&self, side: Side) -> Option<&AddedLeg> {
        self.added.of(side).as_deref()
    }

    /// Runs `work` as if this leg had the side already.
    pub fn assuming<T>(
        &mut self,
        side: Side,
        added: AddedLeg,
        work: impl FnOnce(&Identity) -> T,
    ) -> T {
        let before = self.added.of_mut(side).replace(Box::new(added));
        let retained = self.release_retained(side);
        let result = work(self);
        *self.added.of_mut(side) = before;
        self.retain(side, retained);
        result
    }

    /// Runs `work` as if no callee were being tried.
    pub fn without_callee<T>(&mut self, work: impl FnOnce(&Identity) -> T) -> T {
        let callee = self.callee.take();
        let retained = self.release_retained(Side::Egress);
        let result = work(self);
        self.callee = callee;
        self.retain(Side::Egress, retained);
        result
    }

    /// Keeps what is needed of the admission after the set-up.
    pub fn note_admission(&mut self, admit: &Admit) {
        let caller = if admit.caller.restricted_to.is_none() {
            &*admit.caller.number
        } else {
            ""
        };
        self.numbers = Sides {
            ingress: caller.into(),
            egress: admit.plan.called.as_str().into(),
        };
        self.is_withheld = admit.caller.private;
        self.admitted_tenant.clone_from(&admit.plan.tenant);
        self.is_chosen =
            admit.party.trunk().is_some() && admit.plan.direction == trunk::Direction::In;
        self.is_emergency = admit.emergency;
        self.is_placed = admit.key.is_placed();
        self.day = u16::try_from(admit.started_at.0 / DAY_MS).unwrap_or_default();
        self.note_connected(Side::Ingress, &admit.caller);
        self.connected.egress = [digest(&admit.plan.called), 0];
        self.transfers_before = admit.facts.link.map_or(0, |link| link.depth);
    }

    /// Another leg has a side from now on.
    pub fn replace_leg(&mut self, side: Side, added: AddedLeg) {
        if added.party.is_none() && added.number > 0 {
            *self.numbers.of_mut(side) = Box::default();
        }
        *self.added.of_mut(side) = Some(Box::new(added));
        self.release_retained(side);
    }

    /// The number of the party of a side; empty if it is not known.
    pub fn number(&self, side: Side) -> &str {
        self.numbers.of(side)
    }

    /// Whether the leg of a side leads to another call of the cluster.
    pub fn is_internal(&self, side: Side) -> bool {
        self.added
            .of(side)
            .as_ref()
            .is_some_and(|added| added.party.is_none())
    }

    /// The flow of an internal leg of this home.
    pub fn internal_flow(&self) -> Option<Flow> {
        let (_, local) = *self.context.addresses.first()?;
        Some(Flow {
            transport: Transport::Udp,
            local,
            remote: Flow::INTERNAL,
            connection: 0,
        })
    }

    /// Whether the party of a side may transfer the call: it is served REFER, and every node can store a transfer.
    pub fn may_transfer(&self, side: Side) -> bool {
        self.settings(side)
            .is_some_and(|settings| settings.access.serves("REFER"))
            && self.context.features().has_numbered_fields
    }

    /// The party of a side; the callee's is known from the first attempt on.
    pub fn party_of(&self, side: Side) -> Option<&Party> {
        match self.added.of(side) {
            Some(added) => added.party.as_ref(),
            None if side == Side::Ingress => Some(&self.party),
            None => self.callee.as_ref(),
        }
    }

    /// The settings of the party of a side.
    pub fn settings(&self, side: Side) -> Option<&Settings> {
        match self.retained(side) {
            Some(resource) => Some(resource.settings()),
            None => settings(&self.context.resources, self.party_of(side)?),
        }
    }

    /// The settings whose `media.codecs` limit what a side's peer may offer. An emergency call has no such limit (I-27).
    pub fn codec_filter(&self, side: Side) -> Option<&Settings> {
        if self.is_emergency {
            None
        } else {
            self.settings(side)
        }
    }

    /// The To tag that the caller sees.
    pub fn ingress_tag(&self, parts: &[&[u8]]) -> Tag {
        route::tag(&self.context.secret, self.id, Side::Ingress, parts)
    }

    /// The From tag of an attempt, and of those that follow it at the same target.
    pub fn egress_tag(&self, attempt: u16) -> Tag {
        route::egress_tag(&self.context.secret, self.id, attempt)
    }

    /// The Call-ID of an attempt, and of those that follow it at the same target.
    pub fn egress_call_id(&self, attempt: u16) -> [u8; 32] {
        route::call_id(&self.context.secret, self.id, self.seed, attempt)
    }

    /// The branch of an attempt's INVITE.
    pub fn attempt_branch(&self, attempt: u16) -> Branch {
        if planted("branch-drawn-anew") {
            let epoch = self.context.epoch.0.to_be_bytes();
            return route::branch(
                &self.context.secret,
                self.id,
                &[b"invite", &attempt.to_be_bytes(), &epoch],
            );
        }
        route::branch(
            &self.context.secret,
            self.id,
            &[b"invite", &attempt.to_be_bytes()],
        )
    }

    /// Standard timer lengths.
    pub fn times(&self) -> Times {
        self.context.times
    }

    /// The dialog settings for the party of a side.
    pub fn dialog_settings(&self, side: Side) -> dialog::Settings {
        dialog::Settings {
            t1: self.context.times.t1,
            session: session_policy(self.settings(side)),
        }
    }

    /// The key that matches a request with its retransmissions.
    pub fn transaction_key(&self, request: &Message<'_>) -> u64 {
        route::transaction_key(&self.context.secret, request).unwrap_or_default()
    }

    /// Whether a side's party serves a method.
    pub fn party_serves(&self, side: Side, method: Method<'_>) -> bool {
        if self.party_of(side).is_none() {
            return true; // A flow of ours has the call.
        }
        let settings = self.settings(side);
        let name = std::str::from_utf8(method.as_bytes()).unwrap_or_default();
        settings.is_some_and(|settings| settings.access.serves(name))
    }

    /// Whether the party of a side is served its request; INVITE and BYE always.
    pub fn is_served(&self, side: Side, request: &Message<'_>) -> bool {
        let Some(method) = request.method() else {
            return false;
        };
        let name = std::str::from_utf8(method.as_bytes()).unwrap_or_default();
        matches!(method, Method::Invite | Method::Bye)
            || self
                .settings(side)
                .is_none_or(|settings| settings.access.serves(name))
    }

    /// Whether both parties serve the method; INVITE and BYE always.
    pub fn serves(&self, request: &Message<'_>) -> bool {
        let Some(method) = request.method() else {
            return false;
        };
        if matches!(method, Method::Invite | Method::Bye) {
            return true;
        }
        self.party_serves(Side::Ingress, method) && self.party_serves(Side::Egress, method)
    }

    /// The flow to a peer from this home; unchanged if the home has its local address. `None` if no local address can
    /// reach the peer.
    pub fn flow_here(&self, flow: Flow) -> Option<Flow> {
        if flow.is_internal() {
            return self.internal_flow();
        }
        if self.context.has_socket(flow.transport, flow.local) {
            return Some(flow);
        }
        let local = self.context.address(flow.transport, flow.remote)?;
        // The connection of a registration is found from any home.
        let connection = if flow.connection == Flow::CAME {
            Flow::CAME
        } else {
            0
        };
        Some(Flow {
            local,
            connection,
            ..flow
        })
    }

    /// Whether a flow leaves from an address that a hook is still moving to this machine.
    pub fn awaits_address(&self, flow: Flow) -> bool {
        self.context
            .addresses
            .contains(&(flow.transport, flow.local))
            && !flow.is_internal()
            && self.context.status.awaits_address().is_some()
    }

    /// The last known flow of a restored leg, without its connection, which belonged to another process.
    pub fn leg_flow(&self, leg: &LegState) -> Flow {
        Flow {
            connection: 0,
            ..self.flow_here(leg.flow).unwrap_or(leg.flow)
        }
    }

    /// Whether a party may be sent a re-INVITE that moves a call (`media.reinvite`).
    pub fn may_reinvite(&self, side: Side) -> bool {
        let settings = self.settings(side);
        settings.is_none_or(|settings| settings.media.reinvite != Reinvite::Never)
    }

    /// The next hop in a side's dialog. `known` carried the peer's last message; `found` is the host of a name.
    pub fn next_hop(
        &self,
        side: Side,
        dialog: &DialogState,
        known: Flow,
        found: Option<Hop>,
    ) -> Flow {
        let Ok(uri) = Uri::parse(dialog.next_hop()) else {
            return known;
        };
        let reuses = known.transport != Transport::Tls
            || known.connection == Flow::CAME
            || self
                .settings(side)
                .is_none_or(|settings| settings.tls.reuse_inbound);
        // Without a number, the transport takes a connection that we have opened.
        let known = if reuses {
            known
        } else {
            Flow {
                connection: 0,
                ..known
            }
        };
        let next = self.source(side, known).request(&self.context, &uri, found);
        // A tenant's Contact or Record-Route must not lead our requests to another customer.
        let is_foreign = |party: &Party| {
            let ownership = self.context.ownership(party);
            party.trunk().is_some()
                && ownership.has_tenant()
                && ownership.check(next.remote) == Err(trunk::Barred::Customer)
        };
        if next.remote.ip() != known.remote.ip() && self.party_of(side).is_some_and(is_foreign) {
            return known;
        }
        next
    }

    /// The flow for the response to a side's request that arrived on `flow`.
    pub fn response_flow(&self, side: Side, request: &Message<'_>, flow: Flow) -> Flow {
        self.source(side, flow).answer(request)
    }

    /// The source of a side's messages, with the NAT setting of its party.
    pub fn source(&self, side: Side, flow: Flow) -> PeerSource {
        PeerSource::with(self.settings(side), flow)
    }

    /// Whether to send an INVITE over TCP to avoid UDP fragmentation (RFC 3261 §18.1.1). Never for a target that names
    /// its transport or is a registered Contact.
    pub fn outgrows_udp(&self, target: &Target, flow: Flow, length: usize) -> bool {
        let Context {
            resources, health, ..
        } = &*self.context;
        flow.transport == Transport::Udp
            && length > DATAGRAM_MAX
            && target.registered.is_none()
            && !resources.names_udp(target)
            && self.context.address(Transport::Tcp, flow.remote).is_some()
            && health.may_connect_by_tcp(flow.remote)
    }

    /// The media that both parties allow in an offer to a side. `is_anchored`: media goes through our relay.
    pub fn allowed(&self, side: Side, is_anchored: bool) -> Allowed<'_> {
        let of = |side| self.settings(side).map(|settings| &settings.media);
        Allowed::new(of(side), of(side.other()), is_anchored)
    }

    /// Whether this home's addresses are outside the region that a side's party allows (`trunk.region`).
    pub fn is_outside_region(&self, side: Side, is_anchored: bool) -> bool {
        self.party_of(side)
            .and_then(|party| self.context.outside_region(party, is_anchored))
            .is_some()
    }

    /// Whether the caller's trunk is served reliable provisional responses (RFC 3262).
    pub fn takes_100rel(&self) -> bool {
        let has = |settings: &Settings| {
            settings
                .access
                .extensions
                .iter()
                .any(|extension| extension == "100rel")
        };
        self.settings(Side::Ingress).is_none_or(has)
    }

    /// Whether a party of the call wants fax to be slow.
    pub fn has_slow_fax(&self) -> bool {
        let resources = &self.context.resources;
        let wants = |party| {
            Quirk::SlowFax.is_of(party, resources)
                || self
                    .settings_of(party)
                    .is_some_and(|settings| settings.media.t38_9600)
        };
        self.parties().any(wants)
    }

    /// The silence after which a peer is reported: the shortest setting among the call's trunks, in either direction. A
    /// gateway's setting applies only to calls without a trunk.
    pub fn silence(&self) -> Option<Duration> {
        let parties = || self.parties();
        let of = |party| {
            self.settings_of(party)
                .map(|settings| settings.media.silence)
        };
        let has_trunk = parties().any(|party| party.trunk().is_some());
        let counting = parties().filter(|party| !has_trunk || party.trunk().is_some());
        counting
            .filter_map(of)
            .filter(|silence| !silence.is_zero())
            .min()
    }

    /// The shorter `media.timeout` of the call's parties.
    pub fn media_timeout(&self) -> Option<Duration> {
        let of = |side| self.settings(side)?.media.timeout;
        Side::BOTH
            .into_iter()
            .filter_map(of)
            .filter(|timeout| !timeout.is_zero())
            .min()
    }

    fn parties(&self) -> impl Iterator<Item = &Party> {
        Side::BOTH
            .into_iter()
            .filter_map(|side| self.party_of(side))
    }

    pub fn nat(&self, side: Side) -> Nat {
        let usual = if self.is_internal(side) {
            Nat::Never
        } else {
            Nat::Auto
        };
        self.settings(side)
            .map_or(usual, |settings| settings.media.nat)
    }

    /// Whether the caller's INVITE came to another home.
    pub fn is_stranded(&self, record: &CallRecord) -> bool {
        let Flow {
            transport, local, ..
        } = record.admit.ingress;
        if record.admit.ingress.is_internal() {
            return self.context.addresses.iter().all(|(_, at)| *at != local);
        }
        !self.context.addresses.contains(&(transport, local))
    }
}

/// FNV-1a.
fn digest(text: &str) -> u32 {
    text.bytes().fold(0x811c_9dc5, |hash, byte| {
        (hash ^ u32::from(byte)).wrapping_mul(0x0100_0193)
    })
}

const DAY_MS: i64 = 86_400_000;

/// Larger requests go by TCP, where the target takes it.
const DATAGRAM_MAX: usize = 1_300;

/// The session timer policy from a party's settings.
pub(crate) fn session_policy(settings: Option<&Settings>) -> SessionPolicy {
    let Some(settings) = settings else {
        return SessionPolicy::default();
    };
    let mode = match settings.timers.session {
        SessionTimer::Off => SessionMode::Off,
        SessionTimer::Optional => SessionMode::Optional,
        SessionTimer::Required => SessionMode::Required,
    };
    // A party that may not send UPDATE is not sent UPDATE either.
    let by_update = settings.timers.refresh == Refresh::Update && settings.access.serves("UPDATE");
    SessionPolicy {
        mode,
        refresh_by: if by_update {
            RefreshBy::Update
        } else {
            RefreshBy::Invite
        },
        session_expires_s: settings.timers.session_expires,
        min_se_s: settings.timers.min_se,
    }
}
