//! The owners of a call. They do not change if a tenant is deleted or a trunk changes hands during the call.

use std::sync::Arc;

use imbl::OrdMap;
use machine::WallTime;
use machine::museum::planted;
use record::{
    Admit, AdmittedOwners, AttemptEnd, CallId, CallRecord, CalledTenant, Cdr, CdrOwners, NodeId,
    Tried, TrunkOwner,
};
use serde::{Deserialize, Serialize};
use smallvec::smallvec;
use trunk::{Name, Party, Resources, TenantId};

use super::{ClosingCalls, LiveCall, LiveCalls};
use crate::model::shard::CallSummary;

/// The owners of live calls and of their legs at one moment. Cheap to clone.
#[derive(Clone, Debug)]
pub struct Owners {
    resources: Arc<Resources>,
    former: FormerOwners,
}

impl Owners {
    pub(super) fn new(resources: Arc<Resources>, former: FormerOwners) -> Owners {
        Owners { resources, former }
    }

    /// The resources of that moment.
    pub fn resources(&self) -> &Arc<Resources> {
        &self.resources
    }

    /// The id of the tenant that a call knows by this name, if it has been deleted during the call.
    pub fn deleted_tenant(&self, call: CallId, name: &Name) -> Option<TenantId> {
        let former = self.former.0.get(&call.original())?;
        former.tenants.iter().find(|id| id.name() == name).cloned()
    }

    /// The id of the tenant that a call knows by this name.
    pub fn tenant(&self, call: CallId, name: &Name) -> TenantId {
        self.deleted_tenant(call, name)
            .unwrap_or_else(|| self.resources.last_tenant_id(name))
    }

    /// The tenant of one of a call's trunks.
    pub fn of_trunk(&self, call: CallId, trunk: &Name) -> Option<TenantId> {
        let former = self.former.0.get(&call.original());
        match former.and_then(|former| former.trunks.iter().find(|(name, _)| name == trunk)) {
            Some((_, owner)) => owner.clone(),
            None => self.resources.tenant_id_of_trunk(trunk),
        }
    }

    /// The trunks of a call that exist, and have passed from its tenant to another during it.
    pub fn handed_over(&self, call: CallId) -> Vec<Name> {
        let trunks = self
            .former
            .0
            .get(&call.original())
            .into_iter()
            .flat_map(|former| &former.trunks);
        let has_passed = |(trunk, owner): &&(Name, Option<TenantId>)| {
            owner.is_some()
                && self.resources.trunks.contains_key(trunk)
                && self.resources.tenant_id_of_trunk(trunk) != *owner
        };
        trunks
            .filter(has_passed)
            .map(|(trunk, _)| trunk.clone())
            .collect()
    }

    /// The tenant that a call is billed to.
    pub fn of_call(&self, call: LiveCall<'_>) -> Option<TenantId> {
        Some(self.tenant(call.id(), call.tenant()?))
    }

    /// The owner of each attempt of a call. An attempt at a gateway belongs to the tenant that pays for it.
    pub fn of_attempts(&self, call: LiveCall<'_>) -> Vec<Option<TenantId>> {
        match call {
            LiveCall::Full(record) => {
                let attempts = record.attempts.iter();
                attempts
                    .map(|attempt| self.of_attempt(call, attempt))
                    .collect()
            }
            LiveCall::Summary(summary) => vec![self.of_callee(call, &summary.callee)],
        }
    }

    fn of_attempt(&self, call: LiveCall<'_>, attempt: &Tried) -> Option<TenantId> {
        match &attempt.forwarded {
            Some(forwarded) if attempt.party.trunk().is_none() => {
                Some(self.tenant(call.id(), forwarded.tenant.as_ref()?))
            }
            _ => self.of_callee(call, &attempt.party),
        }
    }

    fn of_callee(&self, call: LiveCall<'_>, callee: &Party) -> Option<TenantId> {
        match callee.trunk() {
            Some(trunk) => self.of_trunk(call.id(), trunk),
            None => self.of_call(call),
        }
    }

    /// The calls of deleted tenants.
    pub fn orphans(&self) -> impl Iterator<Item = CallId> {
        self.former
            .0
            .iter()
            .filter(|(_, former)| !former.tenants.is_empty())
            .map(|(call, _)| *call)
    }

    /// Gives a CDR the id of its tenant, and the owners of its parts. A refused call and a call of a shard have no `record`.
    pub(super) fn attribute(&self, cdr: &mut Arc<Cdr>, record: Option<&CallRecord>) {
        let tenant = cdr.tenant.as_ref().map(|name| self.tenant(cdr.id, name));
        let owners = match record {
            Some(record) => self.of_record(cdr, record),
            None => self.of_single_callee(cdr, tenant.as_ref()),
        };
        let is_shared = [&owners.caller, &owners.trunk]
            .into_iter()
            .chain(&owners.attempts)
            .any(|owner| *owner != tenant)
            || !owners.called.is_empty()
            || owners
                .events
                .iter()
                .any(|(owner, _)| Some(owner) != tenant.as_ref());
        let later_tenant = tenant.filter(|id| !id.is_first());
        // A shard's CDR is shared with the log, and is copied only if it changes.
        if is_shared || later_tenant.is_some() {
            let cdr = Arc::make_mut(cdr);
            cdr.later_tenant = later_tenant.map(Box::new);
            cdr.owners = is_shared.then(|| Box::new(owners));
        }
    }

    /// Gives a CDR the tenants of its called trunk and of its queues.
    pub(super) fn name_called_tenants(&self, cdr: &mut Arc<Cdr>) {
        let id = cdr.id;
        if let Some(tenant) = cdr
            .callee
            .as_ref()
            .and_then(|callee| self.of_trunk(id, &callee.trunk))
            && let Some(callee) = &mut Arc::make_mut(cdr).callee
        {
            callee.tenant = Some(tenant.name().clone());
        }
        if !cdr.queues.is_empty() {
            Arc::make_mut(cdr)
                .queues
                .set_tenants(|trunk| self.of_trunk(id, trunk));
        }
    }

    /// [`Cdr::so_far`] with the owners of its parts.
    pub fn cdr_so_far(&self, record: &CallRecord, now: WallTime, node: NodeId) -> Arc<Cdr> {
        let mut cdr = Arc::new(Cdr::so_far(record, now, node));
        self.attribute(&mut cdr, Some(record));
        self.name_called_tenants(&mut cdr);
        cdr
    }

    fn of_record(&self, cdr: &Cdr, record: &CallRecord) -> CdrOwners {
        let call = LiveCall::Full(record);
        let mut owners = self.of_caller(cdr, self.of_call(call));
        for attempt in &record.attempts {
            let owner = self.of_attempt(call, attempt);
            if !cdr.is_forward() {
                if let Some(called) = attempt.party.trunk() {
                    let trunk = attempt.delivered_by.as_ref().unwrap_or(called);
                    add_called(&mut owners, owner.clone(), trunk);
                }
            } else if attempt.forwarded.is_none() {
                continue;
            }
            owners.attempts.push(owner);
        }
        for called in &mut owners.called {
            called.missed = missed(record, cdr, &owners.attempts, &called.id);
        }
        for (name, event) in record
            .services
            .iter()
            .flat_map(|services| &services.tenant_events)
        {
            owners
                .events
                .push((self.tenant(record.id, name), event.clone()));
        }
        owners
    }

    /// All attempts of such a call are at one party.
    fn of_single_callee(&self, cdr: &Cdr, tenant: Option<&TenantId>) -> CdrOwners {
        let mut owners = self.of_caller(cdr, tenant.cloned());
        let called = match &cdr.callee {
            Some(callee) => Some(&callee.trunk),
            None if cdr.direction == trunk::Direction::In => cdr.trunk.as_ref(),
            None => None,
        };
        let mut owner = tenant.cloned();
        if let Some(trunk) = called {
            owner = self.of_trunk(cdr.id, trunk);
            add_called(&mut owners, owner.clone(), trunk);
        }
        owners.attempts = smallvec![owner; cdr.attempts.len()];
        owners
    }

    fn of_caller(&self, cdr: &Cdr, caller: Option<TenantId>) -> CdrOwners {
        let trunk = match &cdr.trunk {
            Some(trunk) if cdr.direction != trunk::Direction::Out => self.of_trunk(cdr.id, trunk),
            _ => caller.clone(),
        };
        CdrOwners {
            caller,
            trunk,
            ..CdrOwners::default()
        }
    }
}

/// The end of a tenant's last attempt, if the call has gone on without it. `attempts` has the owner of each attempt.
fn missed(
    record: &CallRecord,
    cdr: &Cdr,
    attempts: &[Option<TenantId>],
    tenant: &TenantId,
) -> Option<AttemptEnd> {
    let mut own = record
        .attempts
        .iter()
        .zip(attempts)
        .filter(|(_, owner)| owner.as_ref() == Some(tenant));
    let has_last = attempts
        .last()
        .is_some_and(|owner| owner.as_ref() == Some(tenant));
    let has_flow = own.clone().any(|(attempt, _)| {
        ["flow:", "stream:"]
            .iter()
            .any(|scheme| attempt.uri.starts_with(scheme))
    });
    if has_flow || (has_last && !record.is_in_flow()) {
        return None;
    }
    let (last, _) = own.next_back()?;
    // An attempt that still rings at the end of the call is cancelled.
    let cancelled = AttemptEnd {
        status: 487,
        at: cdr.ended_at,
    };
    let failure = last.ended.filter(|end| end.status >= 300);
    Some(failure.unwrap_or(cancelled))
}

fn add_called(owners: &mut CdrOwners, owner: Option<TenantId>, trunk: &Name) {
    if let Some(owner) = owner
        && owners.caller.as_ref() != Some(&owner)
        && owners.called.iter().all(|called| called.id != owner)
    {
        owners.called.push(CalledTenant {
            id: owner,
            trunk: trunk.clone(),
            missed: None,
        });
    }
}

/// The owners of live calls that differ from those in the current resources.
#[derive(Clone, Debug, Default)]
pub(super) struct FormerOwners(OrdMap<CallId, Former>);

/// The former owners of one call.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub(super) struct Former {
    /// Its deleted tenants.
    tenants: Vec<TenantId>,
    /// Its trunks that have been deleted or have changed hands, with the tenants that they had.
    trunks: Vec<(Name, Option<TenantId>)>,
}

impl FormerOwners {
    /// Keeps the owners that a change from `before` to `after` takes from live and closing calls.
    pub(super) fn follow(
        &mut self,
        calls: &LiveCalls,
        closing: &ClosingCalls,
        before: &Resources,
        after: &Resources,
    ) {
        let ended = closing.iter().map(|row| LiveCall::Full(&row.record));
        for call in calls.iter().chain(ended) {
            let mut former = self.0.get(&call.id()).cloned().unwrap_or_default();
            for trunk in trunks(call) {
                let Some(old) = before.trunks.get(trunk) else {
                    continue;
                };
                let has_left = after
                    .trunks
                    .get(trunk)
                    .is_none_or(|new| new.tenant != old.tenant);
                if has_left && former.trunks.iter().all(|(name, _)| name != trunk) {
                    former
                        .trunks
                        .push((trunk.clone(), before.tenant_id_of_trunk(trunk)));
                }
            }
            // A tenant is deleted only after its trunks.
            let of_trunks = former
                .trunks
                .iter()
                .filter_map(|(_, owner)| Some(owner.as_ref()?.name()));
            for name in call.tenant().into_iter().chain(of_trunks) {
                // A call may have begun as its tenant was deleted, or before the ids were kept.
                let has_changed =
                    before.tenants.contains_key(name) != after.tenants.contains_key(name);
                if has_changed && former.tenants.iter().all(|id| id.name() != name) {
                    former.tenants.push(before.last_tenant_id(name));
                }
            }
            if !former.trunks.is_empty() || !former.tenants.is_empty() {
                self.0.insert(call.id(), former);
            }
        }
    }

    /// Keeps the owners that a call had at its admission, if they changed before that was applied.
    pub(super) fn note_admission(&mut self, call: CallId, admit: &Admit, resources: &Resources) {
        let Some(admitted) = &admit.facts.owners else {
            return;
        };
        let trunks = admit
            .party
            .trunk()
            .into_iter()
            .chain(AdmittedOwners::trunks_of(&admit.plan));
        self.note(
            call,
            admitted,
            admit.plan.tenant.as_ref(),
            trunks,
            resources,
        );
    }

    /// The same for a call that the main group has no record of: it was refused, or was in a shard.
    pub(super) fn note_cdr(&mut self, cdr: &Cdr, resources: &Resources) {
        let Some(admitted) = &cdr.facts.owners else {
            return;
        };
        let trunks = cdr
            .trunk
            .iter()
            .chain(cdr.callee.as_ref().map(|callee| &callee.trunk));
        self.note(cdr.id, admitted, cdr.tenant.as_ref(), trunks, resources);
    }

    /// The same for a closing call that comes from a shard, where a call has only the trunks of its admission.
    pub(super) fn note_closing(&mut self, record: &CallRecord, resources: &Resources) {
        let admit = &record.admit;
        let Some(admitted) = &admit.facts.owners else {
            return;
        };
        let trunks = trunks(LiveCall::Full(record)).into_iter();
        self.note(
            record.id,
            admitted,
            admit.plan.tenant.as_ref(),
            trunks,
            resources,
        );
    }

    /// The same for a call that a shard has admitted.
    pub(super) fn note_summary(
        &mut self,
        summary: &CallSummary,
        admitted: &AdmittedOwners,
        resources: &Resources,
    ) {
        if planted("late-shard-call-by-name") {
            return;
        }
        let trunks = summary
            .caller
            .trunk()
            .into_iter()
            .chain(summary.callee.trunk());
        self.note(
            summary.id,
            admitted,
            summary.tenant.as_ref(),
            trunks,
            resources,
        );
    }

    /// The same for the trunks that an attempt adds. The owners that the call has already stay.
    pub(super) fn note_attempt(
        &mut self,
        call: CallId,
        planned: &[TrunkOwner],
        resources: &Resources,
    ) {
        if planted("late-attempt-by-name") {
            return;
        }
        for TrunkOwner { trunk, tenant } in planned {
            if *tenant == resources.tenant_id_of_trunk(trunk) {
                continue;
            }
            let former = self.0.entry(call).or_default();
            if former.trunks.iter().all(|(name, _)| name != trunk) {
                former.trunks.push((trunk.clone(), tenant.clone()));
            }
            if let Some(id) = tenant
                && !resources.has_tenant(id)
                && former.tenants.iter().all(|known| known.name() != id.name())
            {
                former.tenants.push(id.clone());
            }
        }
    }

    fn note<'a>(
        &mut self,
        call: CallId,
        admitted: &AdmittedOwners,
        tenant: Option<&Name>,
        trunks: impl Iterator<Item = &'a Name>,
        resources: &Resources,
    ) {
        if resources.former_tenants.is_empty() {
            return;
        }
        let mut former = self.0.get(&call).cloned().unwrap_or_default();
        let mut tenants: Vec<TenantId> = tenant
            .map(|name| admitted.tenant(name))
            .into_iter()
            .collect();
        for trunk in trunks {
            let owner = admitted.of_trunk(trunk, tenant);
            if owner != resources.tenant_id_of_trunk(trunk) {
                former.trunks.retain(|(name, _)| name != trunk);
                former.trunks.push((trunk.clone(), owner.clone()));
            }
            tenants.extend(owner);
        }
        for id in tenants.into_iter().filter(|id| !resources.has_tenant(id)) {
            former.tenants.retain(|known| known.name() != id.name());
            former.tenants.push(id);
        }
        if !former.trunks.is_empty() || !former.tenants.is_empty() {
            self.0.insert(call, former);
        }
    }

    /// Whether a call has a trunk that has left its owner.
    pub(super) fn has_left(&self, call: CallId, trunk: &Name) -> bool {
        let mut trunks = self
            .0
            .get(&call)
            .into_iter()
            .flat_map(|former| &former.trunks);
        trunks.any(|(name, owner)| name == trunk && owner.is_some())
    }

    /// Forgets those of a call that has ended and owes nothing.
    pub(super) fn remove(&mut self, call: CallId) {
        if self.0.contains_key(&call) {
            self.0.remove(&call);
        }
    }

    pub(super) fn put(&mut self, call: CallId, former: Former) {
        self.0.insert(call, former);
    }

    pub(super) fn into_rows(self) -> impl Iterator<Item = (CallId, Former)> + Send {
        self.0.into_iter()
    }
}

/// The trunks that a call has had a leg to, or has planned one to.
fn trunks(call: LiveCall<'_>) -> Vec<&Name> {
    let (caller, callee) = call.parties();
    let mut trunks: Vec<&Name> = caller
        .trunk()
        .into_iter()
        .chain(callee.and_then(Party::trunk))
        .collect();
    if let LiveCall::Full(record) = call {
        trunks.extend(record.called_trunks());
        trunks.extend(
            record
                .services
                .iter()
                .flat_map(|services| &services.parties)
                .map(|(name, _)| name),
        );
        trunks.extend(AdmittedOwners::trunks_of(&record.admit.plan));
    }
    trunks
}
