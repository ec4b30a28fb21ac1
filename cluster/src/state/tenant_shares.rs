//! The tenants' shares of the tokens and users. The proposer checks them, and since version 17 `apply` does too. A backup
//! is restored whole.

use trunk::{Name, Share};

use super::tokens::Tokens;
use super::{State, users};
use crate::command::{Refused, TenantCommand};
use crate::model::access::AccessOrder;

/// Refuses a command that adds a token or user beyond its tenant's share.
pub(super) fn check(state: &State, command: &TenantCommand) -> Result<(), Refused> {
    if let TenantCommand::Access(order) = command
        && let AccessOrder::Grant(token) = &**order
        && let Some(tenant) = &token.tenant
    {
        return check_token_share(state, tenant);
    }
    if let TenantCommand::User(order) = command
        && let Some(user) = order.new_user()
        && let Some(tenant) = &user.tenant
    {
        return check_user_share(state, tenant);
    }
    Ok(())
}

/// Checks that one more token is within a tenant's share.
pub(crate) fn check_token_share(state: &State, tenant: &Name) -> Result<(), Refused> {
    let owners = state.tokens().map(|token| token.tenant.as_ref());
    check_share(
        state,
        tenant,
        "tokens",
        owners,
        Tokens::capacity(state.version()),
    )
}

/// Checks that one more user is within a tenant's share.
pub(crate) fn check_user_share(state: &State, tenant: &Name) -> Result<(), Refused> {
    let owners = state.users.iter().map(|user| user.tenant.as_ref());
    check_share(state, tenant, "users", owners, users::USERS_MAX)
}

/// `owners` has the tenant of each place that is in use.
fn check_share<'a>(
    state: &State,
    tenant: &Name,
    what: &'static str,
    owners: impl Iterator<Item = Option<&'a Name>>,
    capacity: usize,
) -> Result<(), Refused> {
    if !state.resources.has_shares() {
        return Ok(());
    }
    let mut held = 0;
    let mut free = capacity;
    for owner in owners {
        held += usize::from(owner == Some(tenant));
        free = free.saturating_sub(1);
    }
    // `apply` refuses it if none is free.
    if free == 0 || Share::THREE_QUARTERS.allows(held as u64, 1, free as u64) {
        return Ok(());
    }
    Err(Refused::ShareUsed {
        tenant: tenant.clone(),
        held,
        what,
    })
}
