//! Creates, lists, changes and deletes users.

use axum::Extension;
use axum::extract::{Path, State};
use axum::response::Json;
use cluster::{AccountChange, PasswordHash, Principal, Refused, Role, User, UserOrder};
use node::NodeHandle;
use serde::{Deserialize, Serialize};
use trunk::{Managed, Name, Word};
use utoipa::ToSchema;

use super::sessions::Attempts;
use super::{normalize_name, passwords, second_factor};
use crate::access::rights::{self, Rights, RightsChange};
use crate::access::tokens::parse_role;
use crate::access::{Client, accounts};
use crate::http::{JsonBody, Query};
use crate::problem::Problem;

/// A request for a new user.
#[derive(Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct NewUser {
    /// The sign-in name, such as an e-mail address; its case does not matter
    pub name: String,
    /// read, operate or admin; or agent, with `member`
    pub role: String,
    /// The agent as which the user signs in. It sees and changes nothing else
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub member: Option<String>,
    /// The tenant that the user is restricted to; left out: the client's tenant, or else all tenants
    pub tenant: Option<String>,
    /// 12 to 256 characters; left out: one is generated, and shown once
    pub password: Option<String>,
    /// Whether the user may list, play and download recordings
    #[serde(skip_serializing_if = "Option::is_none")]
    pub play_recordings: Option<bool>,
    /// Whether the user may list and delete recordings
    #[serde(skip_serializing_if = "Option::is_none")]
    pub delete_recordings: Option<bool>,
}

/// A change of a user. A new password ends the user's sessions.
#[derive(Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct UserChange {
    pub role: Option<String>,
    pub password: Option<String>,
    /// Generate a password, which is shown once
    #[serde(default)]
    pub reset_password: bool,
    /// Remove the second factor of another user, and end that user's sessions
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub reset_second_factor: bool,
    /// Whether the user may list, play and download recordings
    #[serde(skip_serializing_if = "Option::is_none")]
    pub play_recordings: Option<bool>,
    /// Whether the user may list and delete recordings
    #[serde(skip_serializing_if = "Option::is_none")]
    pub delete_recordings: Option<bool>,
}

/// Which users are wanted.
#[derive(Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub(crate) struct UserQuery {
    /// Those with this text in their name or tenant
    search: Option<String>,
    /// `next` of the page before
    after: Option<String>,
    /// At most so many
    limit: Option<usize>,
}

/// A user.
#[derive(Serialize, Deserialize, ToSchema)]
pub struct UserRow {
    pub name: String,
    pub role: String,
    pub tenant: Option<String>,
    /// The agent of a user of the role agent
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub member: Option<String>,
    pub made_at: String,
    #[serde(flatten)]
    pub rights: Rights,
    /// When its second factor was set up, if it has one
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub second_factor_at: Option<String>,
    /// Until when it can't sign in, after too many wrong codes
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub locked_until: Option<String>,
    /// When its unused invitation expires, or has expired
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub invitation_expires_at: Option<String>,
    /// A password that was just generated; it is not shown again
    #[serde(skip_serializing_if = "Option::is_none")]
    pub password: Option<String>,
}

/// Users, by name.
#[derive(Serialize, ToSchema)]
pub(crate) struct UserList {
    items: Vec<UserRow>,
    next: Option<String>,
}

/// GET /v1/users.
pub(crate) async fn list(
    State(node): State<NodeHandle>,
    Extension(client): Extension<Client>,
    Query(query): Query<UserQuery>,
) -> Result<Json<UserList>, Problem> {
    accounts::require(&node, &client, Managed::Users)?;
    let users = node.cluster().read(|state| state.users().clone());
    let search = normalize_name(query.search.as_deref().unwrap_or_default());
    let matches_search = |user: &User| {
        user.name.contains(&search)
            || user
                .tenant
                .as_ref()
                .is_some_and(|tenant| normalize_name(tenant).contains(&search))
    };
    let mut found = users
        .iter()
        .filter(|user| client.can_see(user.tenant.as_ref()))
        .filter(|user| Some(&user.name) > query.after.as_ref() && matches_search(user));
    let items: Vec<UserRow> = found
        .by_ref()
        .take(query.limit.unwrap_or(usize::MAX))
        .map(|user| row(&node, user, None))
        .collect();
    let next = found.next().and(items.last()).map(|user| user.name.clone());
    Ok(Json(UserList { items, next }))
}

/// GET /v1/users/{name}.
pub(crate) async fn get(
    State(node): State<NodeHandle>,
    Extension(client): Extension<Client>,
    Path(name): Path<String>,
) -> Result<Json<UserRow>, Problem> {
    Ok(Json(row(&node, &find(&node, &client, &name)?, None)))
}

/// POST /v1/users.
pub(crate) async fn create(
    State(node): State<NodeHandle>,
    Extension(client): Extension<Client>,
    Extension(attempts): Extension<Attempts>,
    JsonBody(body): JsonBody<NewUser>,
) -> Result<Json<UserRow>, Problem> {
    accounts::require(&node, &client, Managed::Users)?;
    let tenant = body
        .tenant
        .as_deref()
        .map(|name| Name::new(name.trim()))
        .transpose();
    let tenant = tenant.map_err(|why| Problem::field("tenant", format!("tenant: {why}")))?;
    let mut tenant = accounts::owner_of_new(&client, tenant)?;
    let member = member_of_new(&node, &client, &body, &mut tenant)?;
    let name = normalize_name(&body.name);
    if let Some(own) = &client.tenant {
        Managed::Users.check_name(own, &name)?;
    }
    check_characters(&name, tenant.as_ref())?;
    let role = match member {
        Some(_) => Role::Agent,
        None => parse_role(&body.role)?,
    };
    let generated = body.password.is_none().then(|| passwords::generate(&node));
    let rights = RightsChange::check(
        &node,
        &client,
        None,
        body.play_recordings,
        body.delete_recordings,
    )
    .await?;
    let password = hash_password(
        &node,
        &client,
        &attempts,
        &name,
        body.password.or(generated.clone()).unwrap_or_default(),
    )
    .await?;
    let user = User {
        name,
        password,
        role,
        tenant,
        made_at: node.wall(),
    };
    rights::check_playback_name(&node, &client, &Principal::from(&user))?;
    let order = match member {
        Some(member) => UserOrder::CreateAgent(user.clone(), member),
        None => UserOrder::Create(user.clone()),
    };
    commit(&node, &client, user.tenant.as_ref(), order).await?;
    client
        .audit(&node, "created", "user", &user.name, user.tenant.as_ref())
        .await;
    rights
        .commit(
            &node,
            &client,
            &Principal::from(&user),
            user.tenant.as_ref(),
        )
        .await?;
    Ok(Json(row(&node, &user, generated)))
}

/// The agent that a new user signs in as, if any. The user gets that agent's tenant.
fn member_of_new(
    node: &NodeHandle,
    client: &Client,
    body: &NewUser,
    tenant: &mut Option<Name>,
) -> Result<Option<Name>, Problem> {
    let name = match (&body.member, body.role == Role::Agent.word()) {
        (None, false) => return Ok(None),
        (Some(name), true) => name.trim(),
        _ => {
            return Err(Problem::field(
                "member",
                "member: the role agent needs it, and no other role has it",
            ));
        }
    };
    if body.play_recordings == Some(true) || body.delete_recordings == Some(true) {
        return Err(Problem::field("role", AGENTS_HAVE_NO_MORE));
    }
    crate::members::presence::check_version(node)?;
    let resources = node.cluster().read(|state| state.resources().clone());
    let found = resources.members.get(name).filter(|member| {
        let owner = resources.tenant_of_member(member);
        member.agent
            && client.can_see(owner)
            && tenant.as_ref().is_none_or(|given| Some(given) == owner)
    });
    let Some(member) = found else {
        let name = trunk::clipped(name);
        return Err(Problem::field(
            "member",
            format!("member: there is no agent {name}"),
        ));
    };
    *tenant = resources.tenant_of_member(member).cloned();
    Ok(Some(member.name.clone()))
}

/// PATCH /v1/users/{name}.
pub(crate) async fn change(
    State(node): State<NodeHandle>,
    Extension(client): Extension<Client>,
    Extension(attempts): Extension<Attempts>,
    Path(name): Path<String>,
    JsonBody(body): JsonBody<UserChange>,
) -> Result<Json<UserRow>, Problem> {
    let user = find(&node, &client, &name)?;
    let asks_for_more = body.role.is_some()
        || body.play_recordings == Some(true)
        || body.delete_recordings == Some(true);
    if user.role == Role::Agent && asks_for_more {
        return Err(Problem::field("role", AGENTS_HAVE_NO_MORE));
    }
    let principal = Principal::from(&user);
    let User { name, tenant, .. } = user;
    let rights = RightsChange::check(
        &node,
        &client,
        Some(&principal),
        body.play_recordings,
        body.delete_recordings,
    )
    .await?;
    let role = body.role.as_deref().map(parse_role).transpose()?;
    if role > Some(user.role) {
        require_no_expiry(&node, &client)?;
    }
    if body.reset_second_factor {
        check_reset(&node, &client, &principal).await?;
    }
    let generated =
        (body.reset_password && body.password.is_none()).then(|| passwords::generate(&node));
    if let Some(password) = body.password.or(generated.clone()) {
        rights::check_password_change(&node, &client, &principal)?;
        let password = hash_password(&node, &client, &attempts, &name, password).await?;
        commit(
            &node,
            &client,
            tenant.as_ref(),
            UserOrder::SetPassword(name.clone(), password, None),
        )
        .await?;
        client
            .audit(&node, "set the password", "user", &name, tenant.as_ref())
            .await;
    }
    if body.reset_second_factor {
        let order = UserOrder::ResetSecondFactor(name.clone());
        commit(&node, &client, tenant.as_ref(), order).await?;
        let what = "reset the second factor";
        client
            .audit(&node, what, "user", &name, tenant.as_ref())
            .await;
    }
    rights
        .commit(&node, &client, &principal, tenant.as_ref())
        .await?;
    if let Some(role) = role {
        commit(
            &node,
            &client,
            tenant.as_ref(),
            UserOrder::SetRole(name.clone(), role),
        )
        .await?;
        client
            .audit(
                &node,
                &format!("set the role {}", role.word()),
                "user",
                &name,
                tenant.as_ref(),
            )
            .await;
    }
    Ok(Json(row(&node, &find(&node, &client, &name)?, generated)))
}

/// Refuses a client that may not reset this user's second factor.
async fn check_reset(node: &NodeHandle, client: &Client, user: &Principal) -> Result<(), Problem> {
    if accounts::principal(node, client).as_ref() == Some(user) {
        return Err(Problem::forbidden(
            "you can't reset your own second factor: replace or remove it under Account, with your password and a \
             code, or ask another administrator",
        ));
    }
    require_no_expiry(node, client)?;
    rights::check_second_factor_reset(node, client, user)?;
    second_factor::require_version(node).await
}

/// DELETE /v1/users/{name}.
pub(crate) async fn delete(
    State(node): State<NodeHandle>,
    Extension(client): Extension<Client>,
    Path(name): Path<String>,
) -> Result<Json<UserRow>, Problem> {
    let user = find(&node, &client, &name)?;
    commit(
        &node,
        &client,
        user.tenant.as_ref(),
        UserOrder::Delete(user.name.clone()),
    )
    .await?;
    client
        .audit(&node, "deleted", "user", &user.name, user.tenant.as_ref())
        .await;
    Ok(Json(row(&node, &user, None)))
}

pub(super) async fn commit(
    node: &NodeHandle,
    client: &Client,
    owner: Option<&Name>,
    order: UserOrder,
) -> Result<(), Problem> {
    accounts::require_users(node.cluster()).await?;
    accounts::commit(node, client, owner, AccountChange::User(order)).await
}

/// Hashes a password that an administrator sets, if it may set one.
async fn hash_password(
    node: &NodeHandle,
    client: &Client,
    attempts: &Attempts,
    name: &str,
    password: String,
) -> Result<PasswordHash, Problem> {
    require_no_expiry(node, client)?;
    // Sign-ins wait in the same queue, so a tenant must not fill it.
    let _place = match client.tenant {
        Some(_) => Some(attempts.join_queue(client.from)?),
        None => None,
    };
    passwords::hash(node, name, password).await
}

/// Refuses a tenant's token that expires, which could otherwise keep its access through a user.
pub(super) fn require_no_expiry(node: &NodeHandle, client: &Client) -> Result<(), Problem> {
    if accounts::expiry(node, client).is_some() {
        return Err(Problem::forbidden(
            "your token expires and a user does not: sign in as a user, or use a token without an expiry",
        ));
    }
    Ok(())
}

/// Checks a new name, which may begin with the prefix of its tenant.
fn check_characters(name: &str, tenant: Option<&Name>) -> Result<(), Problem> {
    let prefix = tenant.map(|tenant| Managed::Users.prefix(tenant));
    let rest = prefix
        .and_then(|prefix| name.strip_prefix(prefix.as_str()))
        .unwrap_or(name);
    let is_plain = rest
        .chars()
        .all(|c| c.is_alphanumeric() || "@.+-_'".contains(c));
    if !is_plain || name.len() > NAME_MAX || !rest.starts_with(char::is_alphanumeric) {
        return Err(Problem::field(
            "name",
            format!(
                "name: write letters, digits and @ . + - _ ', at most {NAME_MAX}, a letter or digit first"
            ),
        ));
    }
    Ok(())
}

pub(super) fn find(node: &NodeHandle, client: &Client, name: &str) -> Result<User, Problem> {
    accounts::require(node, client, Managed::Users)?;
    let found = node
        .cluster()
        .read(|state| state.users().get(&normalize_name(name)).cloned());
    found
        .filter(|user| client.can_see(user.tenant.as_ref()))
        .ok_or_else(|| Problem::not_found(Refused::UnknownUser(trunk::clipped(name)).to_string()))
}

fn row(node: &NodeHandle, user: &User, password: Option<String>) -> UserRow {
    UserRow {
        name: user.name.clone(),
        role: user.role.word().to_owned(),
        tenant: user.tenant.as_ref().map(ToString::to_string),
        member: node
            .cluster()
            .read(|state| state.users().member_of(&user.name).map(ToString::to_string)),
        made_at: user.made_at.to_rfc3339(),
        rights: node
            .cluster()
            .read(|state| Rights::stored(state, &user.into())),
        second_factor_at: node.cluster().read(|state| {
            let factor = state.users().second_factors().get(&user.name)?;
            Some(factor.made_at.to_rfc3339())
        }),
        locked_until: node.cluster().read(|state| {
            let factor = state.users().second_factors().get(&user.name)?;
            let end = factor.locked_until()?;
            (end > node.wall()).then(|| end.to_rfc3339())
        }),
        invitation_expires_at: node.cluster().read(|state| {
            let invitation = state.users().invitation_of(&user.name)?;
            Some(invitation.ends_at.to_rfc3339())
        }),
        password,
    }
}

const AGENTS_HAVE_NO_MORE: &str =
    "role: an agent's sign-in has no other role and no rights: add another user for those";
/// In bytes; the longest e-mail address (RFC 5321 §4.5.3.1.3).
const NAME_MAX: usize = 254;
