//! What happens when a tenant is deleted, or a trunk passes to another tenant: the successor gets nothing of the former one.

use std::collections::BTreeSet;
use std::sync::Arc;

use trunk::{Name, Resources, Scope, Trunk};

use super::State;
use super::billing::JournalWriter;

/// The state, while it follows a change of owners.
pub(super) struct Succession<'a> {
    pub(super) state: &'a mut State,
}

impl Succession<'_> {
    /// Follows a change of the resources. `trunks` has the former state of at least those that are deleted or have another tenant.
    pub(super) fn follow(&mut self, before: &Resources, trunks: &[&Trunk]) {
        let after = self.state.resources.clone();
        let has_left = |old: &&Trunk| {
            after
                .trunks
                .get(&old.name)
                .is_none_or(|new| new.tenant != old.tenant)
        };
        let trunks: Vec<&Trunk> = trunks.iter().copied().filter(has_left).collect();
        // Only a deletion removes a tenant.
        let has_deleted_tenants = after.tenants.len() < before.tenants.len();
        let has_reused_names =
            after.tenants.len() > before.tenants.len() && after.later_tenant().is_some();
        if !self.state.version().separates_tenants()
            || (trunks.is_empty() && !has_deleted_tenants && !has_reused_names)
        {
            return;
        }
        let live = self.state.live();
        self.state
            .former_owners
            .follow(&live, &self.state.closing, before, &after);
        let version = self.state.version();
        self.state.deleted_parties.keep(
            &self.state.calls,
            &self.state.closing,
            before,
            &after,
            version,
        );
        for old in trunks {
            // A trunk that gets its first tenant stays with the same customer.
            let Some(tenant) = &old.tenant else { continue };
            Arc::make_mut(&mut self.state.resources)
                .former_tenants
                .release_trunk(&old.name, before.tenant_id(tenant));
            if after.trunks.contains_key(&old.name) {
                self.clear_trunk(old);
            }
        }
        if has_deleted_tenants {
            for name in before
                .tenants
                .keys()
                .filter(|name| !after.tenants.contains_key(*name))
            {
                JournalWriter::of(self.state).clear_alerts(name);
                Arc::make_mut(&mut self.state.resources)
                    .former_tenants
                    .retire(name);
            }
        }
    }

    /// Ends the registrations of a trunk that has changed hands, and forgets the calls that count against its limits.
    fn clear_trunk(&mut self, old: &Trunk) {
        self.state.windows.remove(&Scope::Trunk(old.name.clone()));
        for account in self.state.bindings.accounts_of(&old.name) {
            self.state.unbind(&old.name, account, None);
        }
    }

    /// Retires the ids of the tenants that were deleted before version 16. They are known by their journals, or by
    /// the entries that the audit log still has.
    pub(super) fn retire_deleted_tenants(&mut self) -> bool {
        let audited = self
            .state
            .deeds()
            .filter_map(|(_, deed)| deed.tenant.as_ref());
        let is_deleted = |name: &&Name| !self.state.resources.tenants.contains_key(*name);
        let deleted: BTreeSet<Name> = self
            .state
            .journals()
            .keys()
            .chain(audited)
            .filter(is_deleted)
            .cloned()
            .collect();
        for name in &deleted {
            Arc::make_mut(&mut self.state.resources)
                .former_tenants
                .retire(name);
        }
        !deleted.is_empty()
    }
}
