//! Pauses and resumes the copies of a call's audio: those of one tenant, or all.

use record::{CdrEvent, Side};
use trunk::Name;

use super::{Serving, tenant_of};
use crate::base::io::RelayChange;
use crate::base::order::OrderError;

impl Serving<'_> {
    /// Carries out the order of a tenant, or of the operator. It is in effect before it is committed, and so before the API responds.
    pub(super) fn pause(
        &mut self,
        is_paused: bool,
        tenant: Option<&Name>,
    ) -> Result<(), OrderError> {
        let is_foreign = |(_, owner): &(Name, Option<Name>)| {
            tenant.is_some() && owner.is_some() && owner.as_ref() != tenant
        };
        if !self.cx.context().features().separates_tenants
            && self.state.record.parties.iter().any(is_foreign)
        {
            return Err(OrderError::PauseOfOtherTenant);
        }
        self.set_paused(is_paused, tenant);
        Ok(())
    }

    /// Pauses or resumes the copies of a tenant, or all copies.
    pub fn set_paused(&mut self, is_paused: bool, tenant: Option<&Name>) {
        let tenant = if self.cx.context().features().separates_tenants {
            tenant
        } else {
            None
        };
        let is_alone = tenant.is_some_and(|tenant| self.is_only_tenant(tenant));
        let record = &mut self.state.record;
        let is_paused_for_all = record.is_paused && record.paused_for.is_empty();
        match tenant {
            Some(tenant) if record.is_paused_for(Some(tenant)) == is_paused => {}
            Some(tenant) if is_paused_for_all && is_paused => {
                record.resumed_for.retain(|name| name != tenant)
            }
            Some(tenant) if is_paused_for_all && !is_alone => {
                record.resumed_for.push(tenant.clone())
            }
            Some(tenant) if is_paused => {
                record.is_paused = true;
                record.paused_for.push(tenant.clone());
            }
            Some(tenant) if !is_paused_for_all => {
                record.paused_for.retain(|name| name != tenant);
                record.is_paused = !record.paused_for.is_empty();
            }
            // The only tenant of a call can also end the operator's pause.
            Some(_) | None => {
                record.is_paused = is_paused;
                record.paused_for.clear();
                record.resumed_for.clear();
            }
        }
        self.state.is_changed = true;
        self.relay_pause();
        if is_paused {
            let tenants: Vec<Name> = match tenant {
                Some(tenant) => vec![tenant.clone()],
                None => self.state.record.tenants().collect(),
            };
            self.note(CdrEvent::RecordingPaused.name(), None);
            for tenant in &tenants {
                self.note(CdrEvent::RecordingPaused.name(), Some(tenant));
            }
        }
    }

    /// Whether no other tenant has a leg of the call, or a copy of it.
    fn is_only_tenant(&self, tenant: &Name) -> bool {
        let of_legs = Side::BOTH
            .into_iter()
            .filter_map(|side| tenant_of(self.cx, self.cx.party_of(side)?));
        of_legs
            .chain(self.state.record.tenants())
            .all(|name| name == *tenant)
    }

    /// Gives the relay the pause. A copy that is attached later is paused, until this is called again.
    pub(super) fn relay_pause(&mut self) {
        self.state.unpaused = self.unpaused();
        let stream = self.state.stream;
        let is_paused = self.state.record.is_paused;
        self.cx.relay(RelayChange::Pause(
            stream,
            is_paused,
            self.state.unpaused.as_slice().into(),
        ));
    }

    /// Exempts from the pause the copies that another tenant has attached during it.
    pub(super) fn follow_pause(&mut self) {
        if self.unpaused() != self.state.unpaused {
            self.relay_pause();
        }
    }

    /// The copies that the present pause does not apply to.
    fn unpaused(&self) -> Vec<u16> {
        let record = &self.state.record;
        if !record.is_paused {
            return Vec::new();
        }
        record
            .copies()
            .filter(|(_, tenant)| !record.is_paused_for(tenant.as_ref()))
            .map(|(number, _)| number)
            .collect()
    }
}
