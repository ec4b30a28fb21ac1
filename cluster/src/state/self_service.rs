//! Checks a tenant's change of its own users and tokens. `apply` runs the checks, so they hold for concurrent requests and at
//! a node that lags behind. Since version 17.

use trunk::{Managed, Name};

use super::State;
use super::tenant_shares::{check_token_share, check_user_share};
use crate::command::Refused;
use crate::model::access::{AccountChange, Principal, Right, Role};
use crate::model::user::UserOrder;

/// Refuses a change unless its author is a tenant's administrator who may make it.
pub(super) fn check(
    state: &State,
    author: &Principal,
    change: &AccountChange,
) -> Result<(), Refused> {
    let tenant = administered_tenant(state, author).ok_or(Refused::NotAdministrator)?;
    let administrator = Administrator {
        state,
        principal: author,
        tenant,
    };
    administrator.check(change)
}

struct Administrator<'a> {
    state: &'a State,
    principal: &'a Principal,
    tenant: &'a Name,
}

impl Administrator<'_> {
    fn check(&self, change: &AccountChange) -> Result<(), Refused> {
        match change {
            AccountChange::Grant(token) if self.owns(token.tenant.as_ref()) => {
                let owners = self.state.tokens().map(|other| other.tenant.as_ref());
                self.check_addition(Managed::Tokens, &token.name, owners)?;
                check_token_share(self.state, self.tenant)
            }
            AccountChange::User(UserOrder::Create(user) | UserOrder::CreateAgent(user, _))
                if self.owns(user.tenant.as_ref()) =>
            {
                let owners = self.state.users.iter().map(|other| other.tenant.as_ref());
                self.check_addition(Managed::Users, &user.name, owners)?;
                check_user_share(self.state, self.tenant)
            }
            AccountChange::Withdraw(name) => self.own_token(name).map(drop),
            AccountChange::User(UserOrder::Delete(name) | UserOrder::SetRole(name, _)) => {
                self.own_user(name).map(drop)
            }
            // Each of these could let the author sign in as that user.
            AccountChange::User(
                UserOrder::SetPassword(name, ..)
                | UserOrder::Invite(name, _)
                | UserOrder::ResetSecondFactor(name),
            ) => {
                let user = self.own_user(name)?;
                for right in Right::ALL {
                    if self.state.has_right(&user, right) {
                        self.require(right)?;
                    }
                }
                Ok(())
            }
            AccountChange::SetRight(principal, right, is_granted) => {
                match principal {
                    Principal::User(name, _) => self.own_user(name)?,
                    Principal::Token(name, _) => self.own_token(name)?,
                };
                if *is_granted {
                    self.require(*right)?;
                }
                Ok(())
            }
            AccountChange::Grant(_) | AccountChange::User(_) => Err(Refused::NotAdministrator),
        }
    }

    /// `owners` has the tenant of each object of that kind.
    fn check_addition<'o>(
        &self,
        kind: Managed,
        name: &str,
        owners: impl Iterator<Item = Option<&'o Name>>,
    ) -> Result<(), Refused> {
        kind.check_name(self.tenant, name)?;
        let held = owners.filter(|owner| self.owns(*owner)).count();
        kind.check_count(&self.state.resources, self.tenant, held + 1)?;
        Ok(())
    }

    fn own_token(&self, name: &Name) -> Result<Principal, Refused> {
        Managed::Tokens.limit(&self.state.resources, self.tenant)?;
        match self.state.token(name) {
            Some(token) if self.owns(token.tenant.as_ref()) => Ok(token.into()),
            _ => Err(Refused::UnknownToken(name.clone())),
        }
    }

    fn own_user(&self, name: &str) -> Result<Principal, Refused> {
        Managed::Users.limit(&self.state.resources, self.tenant)?;
        match self.state.users.get(name) {
            Some(user) if self.owns(user.tenant.as_ref()) => Ok(user.into()),
            _ => Err(Refused::UnknownUser(name.to_owned())),
        }
    }

    fn owns(&self, owner: Option<&Name>) -> bool {
        owner == Some(self.tenant)
    }

    fn require(&self, right: Right) -> Result<(), Refused> {
        if self.state.has_right(self.principal, right) {
            Ok(())
        } else {
            Err(Refused::LacksRight)
        }
    }
}

/// Users and tokens are deleted with their tenant, so this is never a later tenant of the same name.
fn administered_tenant<'a>(state: &'a State, author: &Principal) -> Option<&'a Name> {
    match author {
        Principal::User(name, made_at) => state
            .users
            .get(name)
            .filter(|user| user.made_at == *made_at && user.role == Role::Admin)?
            .tenant
            .as_ref(),
        Principal::Token(name, made_at) => state
            .token(name)
            .filter(|token| token.made_at == *made_at && token.role == Role::Admin)?
            .tenant
            .as_ref(),
    }
}
