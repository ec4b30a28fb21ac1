//! The ids and parties of a call, and the settings of its legs.

mod flows;
pub(crate) mod leg_party;
pub(crate) mod policy;
mod sources;

use std::sync::Arc;

use dialog::DialogState;
use machine::WallTime;
use machine::museum::planted;
use record::{AddedLeg, Admit, CallId, CallRecord, Flow, NodeId, Phase, Side, TrunkOwner};
use sip::Message;
use transaction::Times;
use trunk::settings::Settings;
use trunk::{Caller, Gateway, Name, Party, PartyResource, Resources, Target, Trunk};

use crate::base::credentials::DigestState;
use crate::base::profile::leg_party::LegParty;
use crate::base::sides::Sides;
use crate::wire::context::{Context, Secret, settings};
use crate::wire::next_hop::target_address;
use crate::wire::ports::{Ranges, ranges};
use crate::wire::route;
use crate::wire::route::{Branch, Tag};

/// The ids, parties and shared context of a call.
#[derive(Debug)]
pub(crate) struct CallProfile {
    id: CallId,
    context: Arc<Context>,
    /// Drawn by the node that admitted it: everything random in the call follows from it.
    seed: u64,
    legs: Sides<LegParty>,
    /// The tenant in whose shares of the node's pools the call counts.
    admitted_tenant: Option<Name>,
    /// Whether the caller has asked for privacy.
    is_private: bool,
    /// Whether the dialog with the present callee has an anonymous From, as also for a number that it can't be shown.
    has_anonymous_from: bool,
    /// The number of attempts started.
    attempts: u16,
    /// The header lines of a BYE, or the Reason of a CANCEL (RFC 3326), for the far leg.
    bye_reason: Vec<u8>,
    /// The digest state for carriers that have challenged us.
    pub(super) digests: Vec<DigestState>,
    /// The number of transfers in a row that have led to this call.
    transfers_before: u8,
    /// Whether the callee is a carrier to which a trunk has forwarded the call.
    is_forwarded_outside: bool,
    passed: Passed,
    /// The trunk that delivers the call to its callee, if that is a member.
    delivered_by: Option<Name>,
    /// The queue whose targets are being called.
    queue: Option<QueueName>,
    /// Whether the API has chosen the target, so that the called number is only the trunk's default caller ID.
    is_chosen: bool,
    is_emergency: bool,
    /// Whether the API has placed the call.
    is_placed: bool,
    /// The node whose API has placed the call, or the one that has led to it, at another node's virtual IP.
    placed_by: Option<NodeId>,
    /// Whether the callee is called from its former source.
    uses_former_source: bool,
    /// The day of its INVITE, counted from 1970.
    day: u16,
}

/// The trunks through which a call passes on the way to its callee.
#[derive(Debug, Default)]
struct Passed {
    /// The trunk that had the called number at the admission.
    called: Option<Name>,
    /// Those that forward the call to its present callee.
    forwarders: Box<[Name]>,
    /// Those that were obliged to record the call when they were deleted or changed hands.
    former: Box<[Arc<Trunk>]>,
}

/// The value of the placeholder `{queue.name}`.
#[derive(Debug)]
pub(crate) struct QueueName {
    /// The name of the queue, or else that of its flow.
    pub name: Name,
    /// The trunk whose number runs that flow.
    pub owner: Name,
}

impl CallProfile {
    /// The profile of a call whose INVITE arrived on `ingress`, before any attempt.
    pub fn new(
        context: Arc<Context>,
        id: CallId,
        seed: u64,
        party: Party,
        ingress: Flow,
    ) -> CallProfile {
        CallProfile {
            id,
            context,
            seed,
            legs: Sides {
                ingress: LegParty::of_caller(party, ingress.is_internal()),
                egress: LegParty::default(),
            },
            admitted_tenant: None,
            is_private: false,
            has_anonymous_from: false,
            attempts: 0,
            bye_reason: Vec::new(),
            digests: Vec::new(),
            transfers_before: 0,
            is_forwarded_outside: false,
            passed: Passed::default(),
            delivered_by: None,
            queue: None,
            is_chosen: false,
            is_emergency: false,
            is_placed: false,
            placed_by: None,
            uses_former_source: false,
            day: 0,
        }
    }

    /// The profile in a record. Its current attempt counts as begun.
    pub fn restore(context: Arc<Context>, record: &CallRecord) -> CallProfile {
        let admit = &record.admit;
        let mut profile = CallProfile::new(
            context.of_record(record),
            record.id,
            admit.seed,
            admit.party.clone(),
            admit.ingress,
        );
        profile.note_admission(admit);
        profile.attempts = record.attempt + 1;
        if !record.is_in_flow() {
            let callee = record.attempts.last().map(|attempt| attempt.party.clone());
            profile.legs.egress.set_callee(callee);
            let last = record.attempts.last();
            profile.delivered_by = last.and_then(|attempt| attempt.delivered_by.clone());
        }
        profile.is_forwarded_outside = record
            .attempts
            .last()
            .is_some_and(|attempt| attempt.forwarded.is_some() && attempt.party.trunk().is_none());
        for side in Side::BOTH {
            if let Some(added) = record
                .transfers
                .as_ref()
                .and_then(|transfers| transfers.added(side))
            {
                profile.replace_leg(side, added.clone());
            }
        }
        if let Phase::Answered { confirm, .. } = &record.phase {
            profile.note_changed_ports(Side::Ingress, confirm.ingress.flow.remote);
            profile.note_changed_ports(Side::Egress, confirm.egress.flow.remote);
        }
        profile.uses_former_source = sources::is_at_former_source(record);
        profile.retain_deleted_parties();
        profile.hide_handed_over_trunks();
        profile.restore_obliged(record.target());
        profile.restore_credentials(record);
        profile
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
            self.legs.of_mut(side).retain(resource);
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

    pub const fn shared_context(&self) -> &Arc<Context> {
        &self.context
    }

    /// The resources by which new legs are planned.
    pub fn resources(&self) -> &Resources {
        &self.context.resources
    }

    /// Plans further legs by these resources. The present legs keep the settings that they have.
    pub fn update_resources(&mut self, resources: Arc<Resources>) {
        // A change of a block list keeps the version.
        if Arc::ptr_eq(&resources, &self.context.resources) && !self.has_handed_over_trunks() {
            return;
        }
        for side in Side::BOTH {
            if self.retained(side).is_none() {
                let resource = self
                    .party_of(side)
                    .and_then(|party| PartyResource::find(self.resources(), party));
                self.legs.of_mut(side).retain(resource);
            }
        }
        self.keeping_obliged(|profile| {
            profile.context = Arc::new(Context {
                resources,
                ..Context::clone(&profile.context)
            });
            profile.hide_handed_over_trunks();
        });
    }

    /// Whether one of its trunks has passed to another tenant. A late admission or attempt shows that only once it is applied,
    /// which changes no resources.
    pub fn has_handed_over_trunks(&self) -> bool {
        !self.resources().former_tenants.is_empty()
            && !self.context.calls.handed_over_trunks(self.id).is_empty()
    }

    /// The owners of the trunks of targets that have just been planned, if the cluster can store them.
    pub fn owners_of(&self, targets: &[Target]) -> Vec<TrunkOwner> {
        if !self.context.features().carries_tenant_ids {
            return Vec::new();
        }
        TrunkOwner::of_targets(targets, self.resources())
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
        self.leg(side).retained()
    }

    /// The settings of a party: those of its leg, if it has one.
    pub fn settings_of(&self, party: &Party) -> Option<&Settings> {
        let mut retained = Side::BOTH
            .into_iter()
            .filter_map(|side| self.retained(side));
        match retained.find(|resource| resource.is_of(party)) {
            Some(resource) => Some(resource.settings()),
            None => settings(self.resources(), party)
                .or_else(|| Some(&self.former_trunk(party.trunk()?)?.settings)),
        }
    }

    /// A trunk, as its leg has it or else as it is now.
    pub fn trunk(&self, name: &Name) -> Option<&Trunk> {
        self.shared_trunk(name).map(Arc::as_ref)
    }

    fn shared_trunk(&self, name: &Name) -> Option<&Arc<Trunk>> {
        let retained = Side::BOTH
            .into_iter()
            .find_map(|side| match self.retained(side)? {
                PartyResource::Trunk(trunk) if trunk.name == *name => Some(trunk),
                _ => None,
            });
        retained.or_else(|| self.resources().trunks.get(name))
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
        self.legs
            .ingress
            .original()
            .expect("a call begins with its caller")
    }

    /// The tenant of the calling trunk, or else of the called one.
    pub fn tenant(&self) -> Option<&Name> {
        let trunk = self
            .caller()
            .trunk()
            .or_else(|| self.legs.egress.original()?.trunk())?;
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
            self.caller(),
            self.legs.egress.original(),
            self.is_emergency,
        )
    }

    /// The number of the next attempt.
    pub const fn attempts(&self) -> u16 {
        self.attempts
    }

    pub fn begin_attempt(&mut self, number: u16, target: &Target) {
        self.attempts = number + 1;
        self.legs.egress.set_callee(Some(target.party.clone()));
        if let Some(remote) = target_address(target) {
            self.note_changed_ports(Side::Egress, remote);
        }
        self.is_forwarded_outside = target.forwarded.is_some() && target.party.trunk().is_none();
        self.note_forwarders(target);
        self.delivered_by.clone_from(&target.delivered_by);
        self.uses_former_source = target.from_former_source.is_some();
    }

    /// The trunks that record the call even if neither leg is theirs. One is the [delivering](Self::delivering_trunk)
    /// trunk. With `recording.required`, others are that of the called number, those that forward the call, and the one
    /// for which the API has placed it.
    pub fn obliged_to_record(&self) -> impl Iterator<Item = &Arc<Trunk>> {
        let placing = if self.is_placed() {
            self.caller().trunk()
        } else {
            None
        };
        let passed = &self.passed;
        let names = passed.called.iter().chain(placing);
        names
            .chain(&passed.forwarders)
            .filter_map(|name| self.recording_trunk(name))
            .filter(|trunk| trunk.recording.is_required())
            .chain(self.delivering_trunk())
    }

    /// The trunk that delivers the call to a member. It records the call as if the member were its own PBX.
    pub fn delivering_trunk(&self) -> Option<&Arc<Trunk>> {
        // The API calls its members for a placed call, or for a transferred one that has its recordings already.
        if self.is_chosen {
            return None;
        }
        self.recording_trunk(self.delivered_by.as_ref()?)
    }

    /// As [`Self::trunk`], or else a trunk that is gone and still has to record the call.
    pub fn recording_trunk(&self, name: &Name) -> Option<&Arc<Trunk>> {
        self.shared_trunk(name).or_else(|| self.former_trunk(name))
    }

    fn former_trunk(&self, name: &Name) -> Option<&Arc<Trunk>> {
        if planted("deleted-trunk-stops-recording") {
            return None;
        }
        self.passed.former.iter().find(|trunk| trunk.name == *name)
    }

    fn note_called_trunk(&mut self, admit: &Admit) {
        if !self.is_chosen {
            let number = self.resources().number(&admit.plan.called);
            self.passed.called = number.and_then(|number| number.trunk.clone());
        }
    }

    fn note_forwarders(&mut self, target: &Target) {
        // The numbers of a deleted trunk are gone too, but the target names the trunk that pays.
        let payer = target.forwarded.as_ref().map(|forwarded| &forwarded.trunk);
        self.passed.forwarders = target
            .recording_forwarders(self.resources())
            .chain(payer.filter(|name| self.former_trunk(name).is_some()))
            .cloned()
            .collect();
    }

    /// Runs a change of the call's resources, and keeps the obliged trunks that it removes.
    fn keeping_obliged(&mut self, change: impl FnOnce(&mut CallProfile)) {
        let obliged: Vec<_> = self
            .obliged_to_record()
            .map(|trunk| (Arc::clone(trunk), self.tenant_id_of(trunk)))
            .collect();
        change(self);
        let mut former = Vec::new();
        for (trunk, owner) in obliged {
            // If the call has lost track of a deleted tenant, the recording would go to the next one of that name.
            if !self.resources().trunks.contains_key(&trunk.name)
                && self.tenant_id_of(&trunk) == owner
            {
                former.push(trunk);
            }
        }
        self.passed.former = former.into();
    }

    /// Gives a restored call the obliged trunks that the cluster has kept for it.
    fn restore_obliged(&mut self, target: Option<&Target>) {
        let deleted = self.context.calls.deleted_parties(self.id);
        let trunks = deleted.into_iter().filter_map(|resource| match resource {
            PartyResource::Trunk(trunk) => Some(trunk),
            PartyResource::Gateway(_) => None,
        });
        self.passed.former = trunks.collect();
        if let Some(target) = target {
            self.note_forwarders(target);
        }
        // The cluster keeps the trunks of legs too.
        self.passed.former = self
            .obliged_to_record()
            .filter(|trunk| !self.resources().trunks.contains_key(&trunk.name))
            .cloned()
            .collect();
    }

    fn tenant_id_of(&self, trunk: &Trunk) -> Option<trunk::TenantId> {
        Some(self.tenant_id(trunk.tenant.as_ref()?))
    }

    /// The next attempts are those of this queue, or of none.
    pub fn note_queue(&mut self, queue: Option<QueueName>) {
        self.queue = queue;
    }

    /// The name of the queue, unless the party is another customer's trunk.
    pub fn queue_name_for(&self, party: &Party) -> Option<String> {
        let queue = self.queue.as_ref()?;
        let tenant = |trunk: &Name| self.trunk(trunk)?.tenant.as_ref();
        let is_own = party
            .trunk()
            .is_none_or(|trunk| tenant(trunk) == tenant(&queue.owner));
        is_own.then(|| queue.name.to_string())
    }

    pub fn is_forwarded_outside(&self) -> bool {
        self.is_forwarded_outside && self.added(Side::Egress).is_none()
    }

    /// Notes the identity that a side asserts. Gives whether it has another number than before, or a new name.
    pub fn note_connected(&mut self, side: Side, party: &Caller) -> bool {
        self.legs.of_mut(side).note_connected(party)
    }

    /// The application has the call, and no callee is being tried.
    pub fn forget_callee(&mut self) {
        self.legs.egress.set_callee(None);
        self.delivered_by = None;
    }

    /// The trunk whose flow has joined the caller to another call counts as the callee, as it does in the record.
    pub fn note_flow_owner(&mut self, owner: Party) {
        self.legs.egress.set_original(owner);
    }

    pub const fn is_emergency(&self) -> bool {
        self.is_emergency
    }

    /// Whether the API has placed the call.
    pub const fn was_placed(&self) -> bool {
        self.is_placed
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

    /// Whether the callee may not learn the caller's number.
    pub const fn is_withheld(&self) -> bool {
        self.is_private || self.has_anonymous_from
    }

    /// Notes whether the original callee was sent an anonymous From (RFC 3323 §4.1.1.3).
    pub fn note_callee_dialog(&mut self, dialog: &DialogState) {
        if self.added(Side::Egress).is_none() {
            self.has_anonymous_from = dialog.local.contains("@anonymous.invalid");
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
        self.leg(side).added()
    }

    pub fn leg(&self, side: Side) -> &LegParty {
        self.legs.of(side)
    }

    /// Runs `work` as if a side had this leg.
    pub fn with_leg<T>(
        &mut self,
        side: Side,
        leg: LegParty,
        work: impl FnOnce(&CallProfile) -> T,
    ) -> T {
        let present = std::mem::replace(self.legs.of_mut(side), leg);
        let result = work(self);
        *self.legs.of_mut(side) = present;
        result
    }

    /// Keeps what is needed of the admission after the set-up.
    pub fn note_admission(&mut self, admit: &Admit) {
        let caller = if admit.caller.restricted_to.is_none() {
            &*admit.caller.number
        } else {
            ""
        };
        self.legs.ingress.set_number(caller);
        self.legs.ingress.has_changed_ports = admit.has_changed_ports == Some(true);
        self.legs.egress.set_number(admit.plan.called.as_str());
        self.is_private = admit.caller.private;
        self.admitted_tenant.clone_from(&admit.plan.tenant);
        self.is_chosen =
            admit.party.trunk().is_some() && admit.plan.direction == trunk::Direction::In;
        self.note_called_trunk(admit);
        self.is_emergency = admit.emergency;
        self.is_placed = admit.key.is_placed();
        self.placed_by = admit.placed_by;
        self.day = u16::try_from(admit.started_at.0 / DAY_MS).unwrap_or_default();
        self.note_connected(Side::Ingress, &admit.caller);
        self.transfers_before = admit.facts.link.map_or(0, |link| link.depth);
    }

    /// Another leg has a side from now on.
    pub fn replace_leg(&mut self, side: Side, added: AddedLeg) {
        *self.legs.of_mut(side) = self.leg(side).replaced_by(added);
        if side == Side::Egress {
            // The record loses the former callee's dialog, so a successor could not know its From.
            self.has_anonymous_from = false;
        }
    }

    /// The number of the party of a side; empty if it is not known.
    pub fn number(&self, side: Side) -> &str {
        self.leg(side).number()
    }

    /// Whether the leg of a side leads to another call of the cluster.
    pub fn is_internal(&self, side: Side) -> bool {
        self.added(side).is_some_and(|added| added.party.is_none())
    }

    /// The party of a side; the callee's is known from the first attempt on.
    pub fn party_of(&self, side: Side) -> Option<&Party> {
        self.leg(side).party()
    }

    /// The settings of the party of a side.
    pub fn settings(&self, side: Side) -> Option<&Settings> {
        match self.retained(side) {
            Some(resource) => Some(resource.settings()),
            None => settings(&self.context.resources, self.party_of(side)?),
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

    /// The key that matches a request with its retransmissions.
    pub fn transaction_key(&self, request: &Message<'_>) -> u64 {
        route::transaction_key(&self.context.secret, request).unwrap_or_default()
    }
}

const DAY_MS: i64 = 86_400_000;
