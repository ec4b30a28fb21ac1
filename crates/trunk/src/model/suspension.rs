//! Suspended trunks and tenants. They get and make no calls other than emergency calls.

use crate::model::reject::Reject;
use crate::model::resource::{Resource, Trunk};
use crate::model::resources::Resources;
use crate::value::kind::Kind;
use crate::value::name::Name;

/// The suspensions of one snapshot of the resources.
#[derive(Clone, Copy, Debug)]
pub struct Suspensions<'a>(&'a Resources);

impl<'a> Suspensions<'a> {
    pub(crate) fn of(resources: &'a Resources) -> Suspensions<'a> {
        Suspensions(resources)
    }

    /// Rejects a call of a trunk that is suspended, or whose tenant is.
    pub fn check(self, trunk: &Trunk) -> Result<(), Reject> {
        if self.0.index.suspended.all == 0 {
            return Ok(());
        }
        if trunk.suspended {
            return Err(Reject::Suspended {
                kind: Kind::Trunk,
                name: trunk.name.clone(),
            });
        }
        if let Some(name) = &trunk.tenant
            && let Some(tenant) = self.0.tenants.get(name)
            && tenant.suspended
        {
            return Err(Reject::Suspended {
                kind: Kind::Tenant,
                name: tenant.name.clone(),
            });
        }
        Ok(())
    }

    /// Whether any suspension ends calls in progress.
    pub fn ends_any_calls(self) -> bool {
        self.0.index.suspended.hanging_up > 0
    }

    /// Whether the calls in progress of this trunk are to be ended.
    pub fn ends_calls_of(self, trunk: &Name) -> bool {
        let Some(trunk) = self.0.trunks.get(trunk) else {
            return false;
        };
        (trunk.suspended && trunk.hang_up)
            || trunk
                .tenant
                .as_ref()
                .is_some_and(|name| self.ends_calls_of_tenant(name))
    }

    /// Whether the calls in progress of this tenant are to be ended.
    pub fn ends_calls_of_tenant(self, tenant: &Name) -> bool {
        self.0
            .tenants
            .get(tenant)
            .is_some_and(|tenant| tenant.suspended && tenant.hang_up)
    }
}

/// Counts of suspended trunks and tenants, so that calls look nothing up while there are none.
#[derive(Debug, Clone, Default)]
pub(crate) struct Suspended {
    all: usize,
    hanging_up: usize,
}

impl Suspended {
    pub(crate) fn add(&mut self, resource: &Resource) {
        let (suspended, hang_up) = flags(resource);
        self.all += usize::from(suspended);
        self.hanging_up += usize::from(suspended && hang_up);
    }

    pub(crate) fn remove(&mut self, resource: &Resource) {
        let (suspended, hang_up) = flags(resource);
        self.all -= usize::from(suspended);
        self.hanging_up -= usize::from(suspended && hang_up);
    }
}

fn flags(resource: &Resource) -> (bool, bool) {
    match resource {
        Resource::Trunk(trunk) => (trunk.suspended, trunk.hang_up),
        Resource::Tenant(tenant) => (tenant.suspended, tenant.hang_up),
        _ => (false, false),
    }
}
