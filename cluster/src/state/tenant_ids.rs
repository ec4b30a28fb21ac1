//! Checks that the names in a command still mean the tenants that its request was for.

use machine::museum::planted;
use trunk::{Kind, Name};

use super::State;
use crate::command::{ForTenants, Refused, TenantCommand};
use crate::model::access::AccessOrder;
use crate::model::user::UserOrder;

/// Refuses a command if one of its tenants has been deleted, or if its object has another owner.
pub(super) fn check(state: &State, order: &ForTenants) -> Result<(), Refused> {
    if planted("late-command-by-name") {
        return Ok(());
    }
    for id in &order.tenants {
        if state.resources.tenant_id(id.name()) != *id {
            return Err(Refused::TenantDeleted(id.clone()));
        }
    }
    match owner_of_object(state, &order.command) {
        Some(owner)
            if order
                .tenants
                .iter()
                .all(|id| owner.as_ref() != Some(id.name())) =>
        {
            Err(Refused::OwnerChanged)
        }
        _ => Ok(()),
    }
}

/// The `tenant` of the trunk, member, user or token that a command names without its owner, if that object exists.
fn owner_of_object<'a>(state: &'a State, command: &TenantCommand) -> Option<&'a Option<Name>> {
    let trunks = &state.resources.trunks;
    match command {
        TenantCommand::Register(register) => Some(&trunks.get(&register.trunk)?.tenant),
        TenantCommand::Presence(crate::SetPresence { member, .. })
        | TenantCommand::Pause(crate::Pause { member, .. }) => {
            let member = state.resources.members.get(member)?;
            Some(&trunks.get(&member.trunk)?.tenant)
        }
        TenantCommand::Unbind(trunk, ..) => Some(&trunks.get(trunk)?.tenant),
        TenantCommand::DeleteResource(Kind::Trunk, name) => {
            Some(&trunks.get(name.as_str())?.tenant)
        }
        TenantCommand::Access(order) => match &**order {
            AccessOrder::Withdraw(name) => Some(&state.token(name)?.tenant),
            _ => None,
        },
        TenantCommand::User(order) => match &**order {
            UserOrder::Delete(name)
            | UserOrder::SetRole(name, _)
            | UserOrder::ResetSecondFactor(name)
            | UserOrder::Invite(name, _)
            | UserOrder::SetPassword(name, ..) => Some(&state.users.get(name)?.tenant),
            _ => None,
        },
        _ => None,
    }
}
