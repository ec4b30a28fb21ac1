//! The trunks that record a call although neither leg is theirs.

use std::sync::Arc;

use machine::museum::planted;
use record::Admit;
use trunk::{Name, PartyResource, Target, TenantId, Trunk};

use super::CallProfile;

/// The trunks through which a call passes on the way to its callee.
#[derive(Debug, Default)]
pub(super) struct Passed {
    /// The trunk that had the called number at the admission.
    called: Option<Name>,
    /// Those that forward the call to its present callee.
    forwarders: Box<[Name]>,
    /// Those that were obliged to record the call when they were deleted or changed hands.
    former: Box<[Arc<Trunk>]>,
}

impl CallProfile {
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

    pub(super) fn former_trunk(&self, name: &Name) -> Option<&Arc<Trunk>> {
        if planted("deleted-trunk-stops-recording") {
            return None;
        }
        self.passed.former.iter().find(|trunk| trunk.name == *name)
    }

    pub(super) fn note_called_trunk(&mut self, admit: &Admit) {
        if !self.is_chosen {
            let number = self.resources().number(&admit.plan.called);
            self.passed.called = number.and_then(|number| number.trunk.clone());
        }
    }

    pub(super) fn note_forwarders(&mut self, target: &Target) {
        // The numbers of a deleted trunk are gone too, but the target names the trunk that pays.
        let payer = target.forwarded.as_ref().map(|forwarded| &forwarded.trunk);
        self.passed.forwarders = target
            .recording_forwarders(self.resources())
            .chain(payer.filter(|name| self.former_trunk(name).is_some()))
            .cloned()
            .collect();
    }

    /// Runs a change of the call's resources, and keeps the obliged trunks that it removes.
    pub(super) fn keeping_obliged(&mut self, change: impl FnOnce(&mut CallProfile)) {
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
    pub(super) fn restore_obliged(&mut self, target: Option<&Target>) {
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

    fn tenant_id_of(&self, trunk: &Trunk) -> Option<TenantId> {
        Some(self.tenant_id(trunk.tenant.as_ref()?))
    }
}
