//! A user's own second factor, and who must have one.

use std::net::SocketAddr;

use axum::Extension;
use axum::body::Bytes;
use axum::extract::{ConnectInfo, State};
use axum::http::HeaderMap;
use axum::response::Json;
use cluster::{CodeAttempt, CodePurpose, RequiredOf, User, UserOrder};
use node::NodeHandle;
use serde::{Deserialize, Serialize};
use trunk::Word;
use utoipa::ToSchema;

use super::sessions::{Attempts, read_anonymous, wrong_password};
use super::totp::{self, NewSecret};
use crate::access::{Client, Credential, accounts};
use crate::http::JsonBody;
use crate::problem::Problem;

/// A user's name and password.
#[derive(Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub(crate) struct NameAndPassword {
    name: String,
    password: String,
}

/// Both factors of the signed-in user.
#[derive(Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub(crate) struct BothFactors {
    password: String,
    /// The code of the authenticator app, or a recovery code
    code: String,
}

/// The second factor of the signed-in user.
#[derive(Serialize, ToSchema)]
pub(crate) struct OwnSecondFactor {
    /// When it was set up; null if there is none
    made_at: Option<String>,
    recovery_codes_left: usize,
    /// Whether the user must have one
    required: bool,
}

/// Who must have a second factor.
#[derive(Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct SecondFactorPolicy {
    /// nobody, staff (the users without a tenant) or everybody
    pub required_of: String,
}

/// GET /v1/session/second-factor.
pub(crate) async fn get(
    State(node): State<NodeHandle>,
    Extension(client): Extension<Client>,
) -> Result<Json<OwnSecondFactor>, Problem> {
    Ok(Json(describe(&node, &own_user(&node, &client)?)))
}

/// POST /v1/session/second-factor. It needs no session, since a user who must have a second factor gets none without it.
pub(crate) async fn begin(
    State(node): State<NodeHandle>,
    Extension(attempts): Extension<Attempts>,
    ConnectInfo(peer): ConnectInfo<SocketAddr>,
    headers: HeaderMap,
    body: Bytes,
) -> Result<Json<NewSecret>, Problem> {
    let NameAndPassword { name, password } = read_anonymous(&headers, &body)?;
    let user = attempts
        .verify(&node, &name, password, Some(peer.ip()))
        .await?
        .ok_or_else(wrong_password)?;
    require_version(&node).await?;
    Ok(Json(NewSecret::draw(&node, &user.name)?))
}

/// POST /v1/session/second-factor/remove.
pub(crate) async fn remove(
    State(node): State<NodeHandle>,
    Extension(attempts): Extension<Attempts>,
    Extension(client): Extension<Client>,
    JsonBody(body): JsonBody<BothFactors>,
) -> Result<Json<OwnSecondFactor>, Problem> {
    let own = describe(&node, &own_user(&node, &client)?);
    if own.made_at.is_none() {
        return Err(Problem::conflict("you have no second factor"));
    }
    if own.required {
        return Err(Problem::conflict(
            "the provider requires a second factor: you can replace it, but not remove it",
        ));
    }
    let user = attempts
        .verify(&node, &client.who, body.password, client.from)
        .await?
        .ok_or_else(|| Problem::field("password", "password: it is wrong"))?;
    let attempt = attempt(&node, &user, Some(&body.code), CodePurpose::Remove)?;
    accounts::commit_own(node.cluster(), UserOrder::Attempt(attempt)).await?;
    client.audit_own(&node, "removed the second factor").await;
    Ok(Json(describe(&node, &user)))
}

/// GET /v1/second-factor.
pub(crate) async fn get_policy(State(node): State<NodeHandle>) -> Json<SecondFactorPolicy> {
    let required_of = node
        .cluster()
        .read(|state| state.users().second_factors().required_of());
    Json(SecondFactorPolicy {
        required_of: required_of.word().to_owned(),
    })
}

/// PATCH /v1/second-factor.
pub(crate) async fn set_policy(
    State(node): State<NodeHandle>,
    Extension(client): Extension<Client>,
    JsonBody(body): JsonBody<SecondFactorPolicy>,
) -> Result<Json<SecondFactorPolicy>, Problem> {
    let given = body.required_of.trim();
    let required_of = RequiredOf::ALL
        .iter()
        .find(|known| known.word().eq_ignore_ascii_case(given))
        .ok_or_else(|| {
            Problem::field(
                "required_of",
                "required_of: write nobody, staff or everybody",
            )
        })?;
    require_version(&node).await?;
    accounts::commit_own(node.cluster(), UserOrder::RequireSecondFactor(*required_of)).await?;
    let what = format!("required of {}", required_of.word());
    client
        .audit(&node, &what, "sign-in", "second factor", None)
        .await;
    Ok(get_policy(State(node)).await)
}

/// The request of a user whose password has been verified, with the code that it has typed.
pub(super) fn attempt(
    node: &NodeHandle,
    user: &User,
    typed: Option<&str>,
    purpose: CodePurpose,
) -> Result<CodeAttempt, Problem> {
    let factor = node
        .cluster()
        .read(|state| state.users().second_factors().get(&user.name).cloned());
    let code = match (factor, typed) {
        (Some(factor), Some(typed)) if !typed.trim().is_empty() => {
            let code = totp::recognise(node, &user.name, &factor, typed)?;
            Some((factor.made_at, code))
        }
        _ => None,
    };
    Ok(CodeAttempt {
        user: user.name.clone(),
        password: user.password.clone(),
        at: node.wall(),
        code,
        purpose,
    })
}

/// Fails while a node could not apply the commands of second factors and invitations.
pub(super) async fn require_version(node: &NodeHandle) -> Result<(), Problem> {
    let cluster = node.cluster();
    cluster.version_agreed().await;
    if !cluster.read(|state| state.version().has_second_factors()) {
        return Err(Problem::upgrade_needed(
            "a node runs an older program, which has no second factors or invitations: upgrade all nodes first",
        ));
    }
    Ok(())
}

fn own_user(node: &NodeHandle, client: &Client) -> Result<User, Problem> {
    let Credential::Session(digest) = client.credential else {
        return Err(Problem::bad_request(
            "a token has no second factor; PATCH /v1/users/{name} resets that of a user",
        ));
    };
    node.cluster()
        .read(|state| Some(state.users().session(&digest)?.0.clone()))
        .ok_or_else(|| Problem::unauthorized("the session has ended: sign in again"))
}

fn describe(node: &NodeHandle, user: &User) -> OwnSecondFactor {
    node.cluster().read(|state| {
        let factors = state.users().second_factors();
        let factor = factors.get(&user.name);
        OwnSecondFactor {
            made_at: factor.map(|factor| factor.made_at.to_rfc3339()),
            recovery_codes_left: factor.map_or(0, |factor| factor.recovery_codes.len()),
            required: factors.required_of().includes(user),
        }
    })
}
