//! The trunks and gateways of live and closing calls that are deleted or have changed hands. A restored call continues with their former settings.

use imbl::OrdMap;
use record::{CallId, Side};
use trunk::{Party, PartyResource, Resources, Scope, changed_keys};

use super::calls::Calls;
use super::{ClosingCalls, LiveCall};
use crate::model::version::Version;

/// The deleted parties of each call that has any.
#[derive(Clone, Debug, Default)]
pub(super) struct DeletedParties(OrdMap<CallId, Vec<PartyResource>>);

impl DeletedParties {
    /// Those of a call.
    pub(super) fn of(&self, call: CallId) -> &[PartyResource] {
        self.0.get(&call).map_or(&[], Vec::as_slice)
    }

    /// Keeps the parties of live calls that a change from `before` to `after` has deleted.
    pub(super) fn follow(
        &mut self,
        calls: &Calls,
        closing: &ClosingCalls,
        before: &Resources,
        after: &Resources,
        version: Version,
    ) {
        // One change either deletes resources or puts them.
        if after.trunks.len() >= before.trunks.len()
            && after.gateways.len() >= before.gateways.len()
        {
            return;
        }
        self.keep(calls, closing, before, after, version);
    }

    /// Keeps the parties of live calls that a change has deleted or given to another tenant.
    pub(super) fn keep(
        &mut self,
        calls: &Calls,
        closing: &ClosingCalls,
        before: &Resources,
        after: &Resources,
        version: Version,
    ) {
        let trunks = changed_keys(&before.trunks, &after.trunks)
            .cloned()
            .map(Scope::Trunk);
        let gateways = changed_keys(&before.gateways, &after.gateways)
            .cloned()
            .map(Scope::Gateway);
        let ended = closing.iter().map(|row| LiveCall::Full(&row.record));
        for call in ended.chain(calls.of_parties(trunks.chain(gateways))) {
            let mut owners = recorders_owners(call);
            if version.keeps_recording_trunks() {
                owners.extend(recording_trunks(call, before));
            }
            for party in parties(call).chain(&owners) {
                let Some(resource) = PartyResource::find(before, party) else {
                    continue;
                };
                if PartyResource::find(after, party)
                    .is_some_and(|new| new.tenant() == resource.tenant())
                {
                    continue;
                }
                let kept = self.0.entry(call.id()).or_default();
                if !kept.iter().any(|known| known.is_of(party)) {
                    kept.push(resource);
                }
            }
        }
    }

    /// Forgets those of a call that has ended and owes nothing.
    pub(super) fn remove(&mut self, call: CallId) {
        if self.0.contains_key(&call) {
            self.0.remove(&call);
        }
    }

    pub(super) fn put(&mut self, call: CallId, parties: Vec<PartyResource>) {
        self.0.insert(call, parties);
    }

    pub(super) fn into_rows(self) -> impl Iterator<Item = (CallId, Vec<PartyResource>)> + Send {
        self.0.into_iter()
    }
}

/// The parties at the present legs of a call.
fn parties(call: LiveCall<'_>) -> impl Iterator<Item = &Party> {
    let parties = match call {
        LiveCall::Full(record) => [
            record.party(Side::Ingress),
            // A flow may be calling a target.
            record
                .party(Side::Egress)
                .or_else(|| Some(&record.attempts.last()?.party)),
        ],
        LiveCall::Summary(summary) => [Some(&summary.caller), Some(&summary.callee)],
    };
    parties.into_iter().flatten()
}

/// The parties whose account a recorder of the call demands, also after their leg is replaced. A recorder names its owner
/// without the kind. Challenges are recorded from version 17 on, so an older log gives the same state as before.
fn recorders_owners(call: LiveCall<'_>) -> Vec<Party> {
    let LiveCall::Full(record) = call else {
        return Vec::new();
    };
    let recorders = record
        .services
        .iter()
        .flat_map(|services| &services.recorders);
    recorders
        .filter(|leg| !leg.challenges.is_empty())
        .flat_map(|leg| {
            let trunk = Party::Trunk {
                name: leg.party.clone(),
                account: None,
            };
            let gateway = Party::Gateway {
                name: leg.party.clone(),
            };
            [trunk, gateway]
        })
        .collect()
}

/// The trunks with a recording that have placed, forwarded or delivered the call. They may have no leg in it.
fn recording_trunks(call: LiveCall<'_>, resources: &Resources) -> Vec<Party> {
    let LiveCall::Full(record) = call else {
        return Vec::new();
    };
    let mut names = Vec::from_iter(record.admit.party.trunk());
    if let Some(attempt) = record.attempts.last() {
        names.extend(attempt.forwarded.as_ref().map(|forwarded| &forwarded.trunk));
        names.extend(&attempt.delivered_by);
    }
    names
        .into_iter()
        .filter_map(|name| resources.trunks.get(name))
        .filter(|trunk| trunk.recording.is_on())
        .map(|trunk| Party::Trunk {
            name: trunk.name.clone(),
            account: None,
        })
        .collect()
}
