//! Signing in and out, and changing one's own password.

use std::collections::BTreeMap;
use std::net::{IpAddr, SocketAddr};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use axum::Extension;
use axum::body::Bytes;
use axum::extract::{ConnectInfo, State};
use axum::http::{HeaderMap, header};
use axum::response::{AppendHeaders, IntoResponse, Json, Response};
use cluster::{Code, CodePurpose, Session, User, UserOrder};
use node::{NodeHandle, Permit, Pool};
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use trunk::{Share, Word};
use utoipa::ToSchema;

use super::throttle::{Throttle, source_of};
use super::totp::Enrolment;
use super::{normalize_name, passwords, second_factor};
use crate::access::accounts::{self, Allowance};
use crate::access::auth::{digest, hex};
use crate::access::rights::Rights;
use crate::access::{Client, Credential, cookie};
use crate::http::read_json;
use crate::problem::Problem;

/// A sign-in.
#[derive(Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub(crate) struct SignIn {
    name: String,
    password: String,
    /// Of a user with a second factor: the code of its authenticator app, or a recovery code
    code: Option<String>,
    /// Sets up or replaces the second factor, which ends the user's other sessions
    enrolment: Option<Enrolment>,
}

/// A change of one's own password.
#[derive(Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub(crate) struct PasswordChange {
    current: String,
    password: String,
}

/// Who sends a request.
#[derive(Serialize, ToSchema)]
pub(crate) struct Identity {
    name: String,
    /// user, token, or local where no token is needed
    kind: &'static str,
    role: &'static str,
    tenant: Option<String>,
    /// Of a user: the value of X-CSRF-Token in requests that change something
    csrf_token: Option<String>,
    #[serde(flatten)]
    rights: Rights,
    /// Of a tenant's administrator: which of users, tokens, flows, schedules, members and groups it may add
    #[serde(skip_serializing_if = "Option::is_none")]
    self_service: Option<BTreeMap<String, Allowance>>,
    /// After an enrolment: each works once in place of a code. They are not shown again
    #[serde(skip_serializing_if = "Option::is_none")]
    recovery_codes: Option<Vec<String>>,
}

/// The sign-ins at this node.
#[derive(Clone)]
pub(crate) struct Attempts {
    failed: Arc<Mutex<Throttle>>,
    /// Those whose password waits to be verified, by source.
    waiting: Pool<IpAddr>,
}

impl Default for Attempts {
    fn default() -> Attempts {
        Attempts {
            failed: Arc::default(),
            waiting: Pool::new(Share::THREE_QUARTERS),
        }
    }
}

impl Attempts {
    /// The user, if this is its password.
    pub(super) async fn verify(
        &self,
        node: &NodeHandle,
        name: &str,
        password: String,
        from: Option<IpAddr>,
    ) -> Result<Option<User>, Problem> {
        let name = normalize_name(name);
        let _place = self.join_queue(from)?;
        self.lock()
            .admit(&name, from, node.wall())
            .map_err(Problem::too_many_failures)?;
        let user = node
            .cluster()
            .read(|state| state.users().get(&name).cloned());
        let is_right =
            passwords::verify(user.as_ref().map(|user| user.password.clone()), password).await;
        if matches!(is_right, Ok(false)) {
            tracing::warn!(
                user = user.as_ref().map(|user| user.name.as_str()),
                ?from,
                "a sign-in has failed"
            );
            return Ok(None);
        }
        self.lock().record_success(&name, from);
        is_right.map(|_| user)
    }

    /// One source leaves a part of the queue to the others.
    pub(super) fn join_queue(&self, from: Option<IpAddr>) -> Result<Permit<IpAddr>, Problem> {
        let source = from.map(source_of);
        let free = self.waiting.free(passwords::WAITING_MAX);
        if source.is_some_and(|source| !self.waiting.allows(&source, 1, free)) {
            return Err(Problem::unavailable(
                "too many concurrent sign-ins from this address: try again",
            ));
        }
        Ok(self.waiting.hold(source, 1))
    }

    fn lock(&self) -> MutexGuard<'_, Throttle> {
        self.failed.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// POST /v1/session.
pub(crate) async fn sign_in(
    State(node): State<NodeHandle>,
    Extension(attempts): Extension<Attempts>,
    ConnectInfo(peer): ConnectInfo<SocketAddr>,
    headers: HeaderMap,
    body: Bytes,
) -> Result<Response, Problem> {
    let given: SignIn = read_anonymous(&headers, &body)?;
    let from = Some(peer.ip());
    let user = attempts.verify(&node, &given.name, given.password, from);
    let user = user.await?.ok_or_else(wrong_password)?;
    let secret = hex(&node.draw::<32>());
    let now = node.wall();
    let session = Session {
        digest: digest(secret.as_bytes()),
        made_at: now,
        used_at: now,
    };
    let (purpose, recovery_codes) = match &given.enrolment {
        Some(enrolment) => {
            second_factor::require_version(&node).await?;
            let (factor, codes) = enrolment.confirm(&node, &user.name)?;
            (CodePurpose::Enrol(factor, session), Some(codes))
        }
        None => (CodePurpose::SignIn(session), None),
    };
    let attempt = second_factor::attempt(&node, &user, given.code.as_deref(), purpose)?;
    let code = attempt.code.map(|(_, code)| code);
    // Older programs know only this order. `apply` refuses it if the user needs a second factor.
    let order = if code.is_none() && recovery_codes.is_none() {
        UserOrder::SignIn(user.name.clone(), user.password, session)
    } else {
        UserOrder::Attempt(attempt)
    };
    if let Err(problem) = accounts::commit_own(node.cluster(), order).await {
        if code.is_some() {
            tracing::warn!(user = user.name, ?from, "a sign-in with a code has failed");
        }
        return Err(problem);
    }
    let client = cookie::client_of(&node, &secret, from)?;
    if matches!(code, Some(Code::Recovery(_))) {
        client.audit_own(&node, "used a recovery code").await;
    }
    if recovery_codes.is_some() {
        client.audit_own(&node, "set up a second factor").await;
    }
    tracing::info!(user = client.who, from = %peer.ip(), "a user has signed in");
    let cookie = [(
        header::SET_COOKIE,
        cookie::set(&secret, cookie::is_https(&headers)),
    )];
    let identity = Identity {
        recovery_codes,
        ..identity(&node, &client, Some(&secret))
    };
    Ok((cookie, Json(identity)).into_response())
}

/// Reads the body of a request that needs no session, unless a page of another site may have sent it.
pub(super) fn read_anonymous<T: DeserializeOwned>(
    headers: &HeaderMap,
    body: &Bytes,
) -> Result<T, Problem> {
    cookie::check_site(headers)?;
    // A form of another site can't send this type.
    if !headers
        .get(header::CONTENT_TYPE)
        .is_some_and(|value| value.as_bytes().starts_with(b"application/json"))
    {
        return Err(Problem::bad_request("send Content-Type: application/json"));
    }
    read_json(body)
}

pub(super) fn wrong_password() -> Problem {
    Problem::unauthorized("the name or the password is wrong")
}

/// GET /v1/session.
pub(crate) async fn get(
    State(node): State<NodeHandle>,
    Extension(client): Extension<Client>,
    headers: HeaderMap,
) -> Json<Identity> {
    Json(identity(&node, &client, cookie::read(&headers)))
}

/// DELETE /v1/session. It also removes the cookie of a session that has ended.
pub(crate) async fn sign_out(
    State(node): State<NodeHandle>,
    headers: HeaderMap,
) -> Result<Response, Problem> {
    cookie::check_site(&headers)?;
    let digest = cookie::read(&headers).map(|secret| digest(secret.as_bytes()));
    if let Some(digest) = digest
        && node
            .cluster()
            .read(|state| state.users().session(&digest).is_some())
    {
        accounts::commit_own(node.cluster(), UserOrder::SignOut(digest)).await?;
    }
    let removed = [false, true].map(|is_secure| (header::SET_COOKIE, cookie::set("", is_secure)));
    Ok((AppendHeaders(removed), Json(serde_json::json!({}))).into_response())
}

/// PUT /v1/session/password.
pub(crate) async fn change_password(
    State(node): State<NodeHandle>,
    Extension(attempts): Extension<Attempts>,
    Extension(client): Extension<Client>,
    headers: HeaderMap,
    body: Bytes,
) -> Result<Json<Identity>, Problem> {
    let Credential::Session(session) = client.credential else {
        return Err(Problem::bad_request(
            "a token has no password; PATCH /v1/users/{name} sets that of a user",
        ));
    };
    let change: PasswordChange = read_json(&body)?;
    attempts
        .verify(&node, &client.who, change.current, client.from)
        .await?
        .ok_or_else(|| Problem::field("current", "current: wrong password"))?;
    let password = passwords::hash(&node, &client.who, change.password).await?;
    accounts::commit_own(
        &client.cluster_for(&node, &client.tenant),
        UserOrder::SetPassword(client.who.clone(), password, Some(session)),
    )
    .await?;
    client.audit_own(&node, "set the password").await;
    Ok(Json(identity(&node, &client, cookie::read(&headers))))
}

fn identity(node: &NodeHandle, client: &Client, secret: Option<&str>) -> Identity {
    let (kind, secret) = match client.credential {
        Credential::Session(_) => ("user", secret),
        Credential::Token(_) | Credential::File => ("token", None),
        Credential::Local => ("local", None),
    };
    let allowances = accounts::allowances(node, client);
    Identity {
        name: client.who.clone(),
        kind,
        role: client.role.word(),
        tenant: client.tenant.as_ref().map(ToString::to_string),
        csrf_token: secret.map(cookie::csrf_token),
        rights: Rights::of(node, client),
        self_service: (!allowances.is_empty()).then_some(allowances),
        recovery_codes: None,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn one_source_leaves_a_quarter_of_the_queue_of_passwords() {
        let attempts = Attempts::default();
        let join = |last: u8| attempts.join_queue(Some([192, 0, 2, last].into())).ok();
        let held: Vec<_> = std::iter::from_fn(|| join(1)).collect();
        assert_eq!(held.len(), 24);
        assert!(join(2).is_some());
    }
}
