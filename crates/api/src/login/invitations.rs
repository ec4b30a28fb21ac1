//! Links by which users choose their own passwords. A link expires, works once, and leaves a second factor as it is.

use std::net::SocketAddr;

use axum::Extension;
use axum::body::Bytes;
use axum::extract::{ConnectInfo, Path, State};
use axum::http::HeaderMap;
use axum::response::Json;
use cluster::{Invitation, Principal, Refused, User, UserOrder};
use machine::WallTime;
use node::NodeHandle;
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use super::sessions::{Attempts, read_anonymous};
use super::{passwords, second_factor, users};
use crate::access::auth::{digest, hex};
use crate::access::{Client, Credential, accounts, rights};
use crate::problem::Problem;

/// A new invitation.
#[derive(Serialize, ToSchema)]
pub(crate) struct MadeInvitation {
    /// The user's name
    name: String,
    /// The link is the console's address with `#invitation=SECRET`. It is not shown again
    secret: String,
    expires_at: String,
}

/// The use of an invitation.
#[derive(Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub(crate) struct InvitationUse {
    secret: String,
    /// 12 to 256 characters; left out: the invitation is only checked
    password: Option<String>,
}

/// The user of an invitation.
#[derive(Serialize, ToSchema)]
pub(crate) struct Invitee {
    /// The name with which it signs in
    name: String,
}

/// POST /v1/users/{name}/invitation.
pub(crate) async fn create(
    State(node): State<NodeHandle>,
    Extension(client): Extension<Client>,
    Path(name): Path<String>,
) -> Result<Json<MadeInvitation>, Problem> {
    let user = users::find(&node, &client, &name)?;
    // Whoever has the link can set the password.
    users::require_no_expiry(&node, &client)?;
    rights::check_password_change(&node, &client, &Principal::from(&user))?;
    second_factor::require_version(&node).await?;
    let secret = hex(&node.draw::<24>());
    let invitation = Invitation {
        digest: digest(secret.as_bytes()),
        ends_at: WallTime(node.wall().0.saturating_add(LIFE_MS)),
    };
    let tenant = user.tenant.as_ref();
    let order = UserOrder::Invite(user.name.clone(), invitation);
    users::commit(&node, &client, tenant, order).await?;
    client
        .audit(&node, "invited", "user", &user.name, tenant)
        .await;
    Ok(Json(MadeInvitation {
        name: user.name,
        secret,
        expires_at: invitation.ends_at.to_rfc3339(),
    }))
}

/// POST /v1/session/invitation. The secret is in the body, since proxies log paths.
pub(crate) async fn accept(
    State(node): State<NodeHandle>,
    Extension(attempts): Extension<Attempts>,
    ConnectInfo(peer): ConnectInfo<SocketAddr>,
    headers: HeaderMap,
    body: Bytes,
) -> Result<Json<Invitee>, Problem> {
    let body: InvitationUse = read_anonymous(&headers, &body)?;
    let digest = digest(body.secret.trim().as_bytes());
    let now = node.wall();
    let found = node.cluster().read(|state| {
        let User {
            name, role, tenant, ..
        } = state.users().invited(&digest, now)?.clone();
        Some(Client {
            who: name,
            from: Some(peer.ip()),
            role,
            tenant,
            // No session has this digest: the client is only the author of the audit entry.
            credential: Credential::Session(digest),
            tenant_ids: state.resources().former_tenants.clone(),
        })
    });
    let invitee = found.ok_or_else(|| accounts::refusal(Refused::UnknownInvitation))?;
    if let Some(password) = body.password {
        let place = attempts.join_queue(invitee.from)?;
        let password = passwords::hash(&node, &invitee.who, password).await?;
        drop(place);
        let order = UserOrder::AcceptInvitation(digest, now, password);
        accounts::commit_own(node.cluster(), order).await?;
        invitee.audit_own(&node, "accepted the invitation").await;
    }
    Ok(Json(Invitee { name: invitee.who }))
}

/// Three days, so that a link of Friday works on Monday.
const LIFE_MS: i64 = 72 * 3_600_000;
