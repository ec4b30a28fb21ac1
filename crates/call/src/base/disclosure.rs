//! Keeps the names and settings of others out of the Warning that a tenant's peer is sent.

use machine::museum::planted;
use record::{Side, reason};
use trunk::{Name, Party};

use crate::base::profile::CallProfile;
use crate::wire::reject::LocalResponse;

impl CallProfile {
    /// A refusal as the party of a side may see it. The provider's own trunks and gateways get the whole reason.
    pub fn disclosed(&self, side: Side, mut refusal: LocalResponse) -> LocalResponse {
        let Some(tenant) = self.party_of(side).and_then(|party| self.owner_of(party)) else {
            return refusal;
        };
        if planted("warning-names-callee") {
            return refusal;
        }

        let is_own = |name: &str| {
            let Ok(name) = Name::new(name) else {
                return false;
            };
            name == *tenant
                || self
                    .trunk(&name)
                    .is_some_and(|trunk| trunk.tenant.as_ref() == Some(tenant))
                || self
                    .gateway(&name)
                    .is_some_and(|gateway| gateway.tenant.as_ref() == Some(tenant))
        };
        let is_shared =
            self.attempts() > 0 && side == Side::Ingress && self.reaches_another_owner(tenant);
        refusal.text =
            reason::for_tenant(&refusal.text, is_shared && !refusal.text.is_empty(), is_own)
                .into_owned();
        refusal
    }

    /// Whether the called number or the called trunk is not this tenant's.
    pub fn reaches_another_owner(&self, tenant: &Name) -> bool {
        let called = self
            .resources()
            .number(self.number(Side::Egress))
            .and_then(|number| number.trunk.as_ref());
        let mut trunks = called
            .into_iter()
            .chain(self.party_of(Side::Egress).and_then(Party::trunk));
        trunks.any(|trunk| {
            self.trunk(trunk)
                .is_none_or(|trunk| trunk.tenant.as_ref() != Some(tenant))
        })
    }

    /// The tenant of a party.
    pub fn owner_of(&self, party: &Party) -> Option<&Name> {
        match party {
            Party::Trunk { name, .. } => self.trunk(name)?.tenant.as_ref(),
            Party::Gateway { name } => self.gateway(name)?.tenant.as_ref(),
        }
    }
}
