//! What the handlers of users and tokens share: who may manage them, and the commit of a change.

use std::collections::BTreeMap;

use cluster::{AccountChange, Cluster, CodeError, Principal, Refused, Role, UserOrder};
use machine::WallTime;
use node::NodeHandle;
use serde::Serialize;
use trunk::{Managed, Name, SelfServiceError, Word as _};
use utoipa::ToSchema;

use crate::access::{Client, Credential};
use crate::commit::{await_commit, fenced};
use crate::problem::{Code, Problem};

/// What a tenant's administrator may add of one kind.
#[derive(Serialize, ToSchema)]
pub(crate) struct Allowance {
    /// The most that the tenant may have
    limit: u32,
    /// The beginning of each new name
    prefix: String,
}

/// The kinds that a tenant's administrator manages. Other clients get none.
pub(crate) fn allowances(node: &NodeHandle, client: &Client) -> BTreeMap<String, Allowance> {
    let mut allowances = BTreeMap::new();
    let (Some(tenant), Role::Admin) = (&client.tenant, client.role) else {
        return allowances;
    };
    let all = node.cluster().read(|state| state.resources().clone());
    for kind in Managed::ALL {
        if let Ok(limit) = kind.limit(&all, tenant) {
            let prefix = kind.prefix(tenant);
            allowances.insert(kind.to_string(), Allowance { limit, prefix });
        }
    }
    allowances
}

/// Refuses a tenant that manages nothing itself.
pub(crate) fn require_any(node: &NodeHandle, client: &Client) -> Result<(), Problem> {
    match &client.tenant {
        Some(tenant) if allowances(node, client).is_empty() => Err(Problem::forbidden(format!(
            "this requires the provider's staff or a token for the whole cluster: the provider has not set \
             `self_service` for the tenant {tenant}"
        ))),
        _ => Ok(()),
    }
}

/// Refuses a tenant that does not manage this kind.
pub(crate) fn require(node: &NodeHandle, client: &Client, kind: Managed) -> Result<(), Problem> {
    if let Some(tenant) = &client.tenant {
        node.cluster()
            .read(|state| kind.limit(state.resources(), tenant))?;
    }
    Ok(())
}

/// The tenant of a new user or token whose request names `wanted`.
pub(crate) fn owner_of_new(client: &Client, wanted: Option<Name>) -> Result<Option<Name>, Problem> {
    match (&client.tenant, wanted) {
        (None, wanted) => Ok(wanted),
        (Some(own), Some(wanted)) if wanted != *own => Err(Problem::forbidden(format!(
            "`tenant`: you can add only to the tenant {own}: leave it out"
        ))),
        (Some(own), _) => Ok(Some(own.clone())),
    }
}

/// The expiry of a tenant's token. No secret that it obtains may be valid for longer.
pub(crate) fn expiry(node: &NodeHandle, client: &Client) -> Option<WallTime> {
    let (Some(_), Credential::Token(digest)) = (&client.tenant, &client.credential) else {
        return None;
    };
    node.cluster()
        .read(|state| state.token_with_secret(digest)?.ends_at)
}

/// The client's stored user or token.
pub(crate) fn principal(node: &NodeHandle, client: &Client) -> Option<Principal> {
    node.cluster().read(|state| match &client.credential {
        Credential::Local | Credential::File => None,
        Credential::Token(digest) => state.token_with_secret(digest).map(Principal::from),
        Credential::Session(digest) => Some(Principal::from(state.users().session(digest)?.0)),
    })
}

/// Commits a change of a user or token of `owner`.
pub(crate) async fn commit(
    node: &NodeHandle,
    client: &Client,
    owner: Option<&Name>,
    change: AccountChange,
) -> Result<(), Problem> {
    let cluster = client.cluster_for(node, owner);
    let outcome = if client.tenant.is_some() {
        let author = principal(node, client)
            .ok_or_else(|| Problem::unauthorized("the token or the session has just ended"))?;
        await_commit(cluster.change_account_by(author, change)).await?
    } else {
        await_commit(cluster.change_account(change)).await?
    };
    outcome.ok_or_else(fenced)?.map_err(refusal)
}

/// The response to a change of users or tokens that the cluster has refused.
pub(crate) fn refusal(why: Refused) -> Problem {
    match why {
        Refused::SelfService(error) => error.into(),
        Refused::NotAdministrator | Refused::LacksRight => Problem::forbidden(why.to_string()),
        Refused::UnknownUser(_) | Refused::UnknownToken(_) | Refused::UnknownTenant(_) => {
            Problem::not_found(why.to_string())
        }
        Refused::UnknownInvitation => Problem::not_found(why.to_string()),
        Refused::Code(error) => error.into(),
        _ => Problem::conflict(why.to_string()),
    }
}

impl From<CodeError> for Problem {
    fn from(error: CodeError) -> Problem {
        let detail = error.to_string();
        match error {
            CodeError::Missing => Problem::new(Code::FactorRequired, detail),
            CodeError::Required => Problem::new(Code::EnrolmentRequired, detail),
            CodeError::Wrong | CodeError::Used => {
                Problem::new(Code::FactorRefused, detail).at("code")
            }
            CodeError::Locked { wait_s } => Problem::new(Code::SignInThrottled, detail)
                .retry_after(u32::try_from(wait_s).unwrap_or(u32::MAX)),
        }
    }
}

impl From<SelfServiceError> for Problem {
    fn from(error: SelfServiceError) -> Problem {
        let detail = error.to_string();
        match error {
            SelfServiceError::NotAllowed(_) => Problem::forbidden(detail),
            SelfServiceError::LimitReached(..) => Problem::conflict(detail),
            SelfServiceError::ForeignName(..) => Problem::forbidden(detail).at("name"),
        }
    }
}

/// Commits a change that needs no tenant's permission, such as a user's change of its own sessions or password.
pub(crate) async fn commit_own(cluster: &Cluster, order: UserOrder) -> Result<(), Problem> {
    require_users(cluster).await?;
    await_commit(cluster.order_users(order))
        .await?
        .ok_or_else(fenced)?
        .map_err(refusal)
}

pub(crate) async fn require_users(cluster: &Cluster) -> Result<(), Problem> {
    cluster.version_agreed().await;
    if !cluster.read(|state| state.version().has_users()) {
        return Err(Problem::upgrade_needed(
            "a node runs an older program, which has no users: upgrade all nodes first",
        ));
    }
    Ok(())
}
