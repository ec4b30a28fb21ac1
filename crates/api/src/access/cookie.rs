//! The session cookie (RFC 6265), and the protection against cross-site request forgery (CSRF).

use std::net::IpAddr;

use axum::http::{HeaderMap, HeaderValue, Method, header};
use cluster::UserOrder;
use node::NodeHandle;

use crate::access::auth::{constant_time_eq, digest, hex};
use crate::access::{Client, Credential, accounts};
use crate::problem::Problem;

const NAME: &str = "banyan_session";
/// With this prefix a browser accepts a cookie only over HTTPS, and from this very host.
const SECURE: &str = "__Host-";
const CSRF_HEADER: &str = "x-csrf-token";

/// The secret in a request's session cookie.
pub(crate) fn read(headers: &HeaderMap) -> Option<&str> {
    let pairs = || {
        let fields = headers
            .get_all(header::COOKIE)
            .iter()
            .filter_map(|field| field.to_str().ok());
        fields
            .flat_map(|field| field.split(';'))
            .filter_map(|pair| pair.trim().split_once('='))
    };
    let secure = pairs().find(|(name, _)| name.strip_prefix(SECURE) == Some(NAME));
    secure
        .or_else(|| pairs().find(|(name, _)| *name == NAME))
        .map(|(_, value)| value)
        .filter(|value| !value.is_empty())
}

/// The client of a session's cookie. Records the session's use at intervals.
pub(crate) fn client_of(
    node: &NodeHandle,
    secret: &str,
    from: Option<IpAddr>,
) -> Result<Client, Problem> {
    let digest = digest(secret.as_bytes());
    let now = node.wall();
    let (found, tenant_ids) = node.cluster().read(|state| {
        let found = state
            .users()
            .session(&digest)
            .map(|(user, session)| (user.clone(), session));
        (found, state.resources().former_tenants.clone())
    });
    let (user, session) = found
        .filter(|(_, session)| session.ends_at() > now)
        .ok_or_else(|| Problem::unauthorized("the session has ended: sign in again"))?;
    // Without a majority, commands would pile up.
    if session.records_use_at(now) && node.cluster().may_send() {
        let node = node.clone();
        tokio::spawn(async move {
            accounts::commit_own(node.cluster(), UserOrder::Use(digest, now)).await
        });
    }
    Ok(Client {
        who: user.name,
        from,
        role: user.role,
        tenant: user.tenant,
        credential: Credential::Session(digest),
        tenant_ids,
    })
}

/// The value of Set-Cookie. An empty secret removes the cookie.
pub(crate) fn set(secret: &str, is_secure: bool) -> HeaderValue {
    let (prefix, secure) = if is_secure {
        (SECURE, "; Secure")
    } else {
        ("", "")
    };
    let expiry = if secret.is_empty() { "; Max-Age=0" } else { "" };
    let text =
        format!("{prefix}{NAME}={secret}; Path=/; HttpOnly; SameSite=Strict{secure}{expiry}");
    HeaderValue::try_from(text).expect("a secret is hexadecimal")
}

/// Whether the page that sent a request came over HTTPS, also through a proxy that ends TLS.
pub(crate) fn is_https(headers: &HeaderMap) -> bool {
    headers
        .get(header::ORIGIN)
        .is_some_and(|origin| origin.as_bytes().starts_with(b"https://"))
}

/// The token that a session's changes must carry. Another site can read neither it nor the cookie.
pub(crate) fn csrf_token(secret: &str) -> String {
    hex(&digest(format!("csrf {secret}").as_bytes()))
}

/// Refuses a request that another site's page has sent, and a change without the session's token.
pub(crate) fn check_csrf(
    method: &Method,
    headers: &HeaderMap,
    secret: &str,
) -> Result<(), Problem> {
    check_site(headers)?;
    let given = headers
        .get(CSRF_HEADER)
        .map(HeaderValue::as_bytes)
        .unwrap_or_default();
    if method.is_safe() || constant_time_eq(given, csrf_token(secret).as_bytes()) {
        return Ok(());
    }
    Err(Problem::forbidden(
        "send `csrf_token` of GET /v1/session as X-CSRF-Token",
    ))
}

/// Refuses a request whose Fetch Metadata says that another origin has sent it.
pub(crate) fn check_site(headers: &HeaderMap) -> Result<(), Problem> {
    match headers.get("sec-fetch-site").map(HeaderValue::as_bytes) {
        None | Some(b"same-origin" | b"none") => Ok(()),
        Some(_) => Err(Problem::forbidden(
            "a session serves only the console's own page",
        )),
    }
}
