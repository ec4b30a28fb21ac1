//! The checks of a call against the block lists.

use smol_str::SmolStr;

use crate::model::blocklists::{Blocklists, ListKind};
use crate::model::reject::Reject;
use crate::model::resources::Resources;
use crate::numbering::canonical::without_surplus_digits;
use crate::policy::dial_plan::Called;
use crate::policy::identity::Caller;
use crate::routing::plan::Plan;
use crate::value::name::Name;
use crate::value::party::Party;

impl Blocklists {
    /// Rejects a call whose caller is on the global list, or on that of another tenant whose number is called.
    pub fn check_caller(
        all: &Resources,
        from: &Party,
        plan: &Plan,
        caller: &Caller,
    ) -> Result<(), Reject> {
        if all.blocklists.is_empty() || plan.emergency {
            return Ok(());
        }
        let called = all
            .number(&plan.called)
            .and_then(|number| all.trunk_of(number)?.tenant.as_ref());
        // A tenant's list does not block calls from its own trunks.
        let tenant =
            called.filter(|tenant| from.trunk().is_none() || plan.tenant.as_ref() != Some(*tenant));
        let is_blocked =
            |number: &&SmolStr| all.blocklists.blocks(ListKind::Callers, tenant, number);
        if [&caller.number, &caller.asserted].iter().any(is_blocked) {
            return Err(Reject::BlockedCaller);
        }
        Ok(())
    }

    /// Whether a caller is on the global list, or on that of a tenant.
    pub fn blocks_caller(&self, tenant: &Name, caller: &Caller) -> bool {
        [&caller.number, &caller.asserted]
            .iter()
            .any(|number| self.blocks(ListKind::Callers, Some(tenant), number))
    }

    /// Rejects a destination that is on the global list, or on that of the tenant that calls it.
    pub(crate) fn check_destination(
        &self,
        tenant: Option<&Name>,
        called: &Called,
    ) -> Result<(), Reject> {
        // Many networks ignore surplus digits, so an entry for one number also blocks its longer forms.
        let shortened = called.readings().filter_map(without_surplus_digits);
        let mut forms = called.readings().chain(shortened);
        if !self.is_empty() && forms.any(|form| self.blocks(ListKind::Destinations, tenant, form)) {
            return Err(Reject::BlockedDestination {
                called: called.number.to_string(),
            });
        }
        Ok(())
    }
}
