//! Authentication and rate limiting of API requests.

use std::collections::BTreeMap;
use std::net::{IpAddr, SocketAddr};
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use axum::extract::{ConnectInfo, Request, State};
use axum::http::{HeaderMap, HeaderValue, header};
use axum::middleware::Next;
use axum::response::{IntoResponse, Response};
use cluster::{Role, Token};
use env::Clock;
use machine::Instant;
use node::NodeHandle;
use sha2::{Digest, Sha256};

use crate::access::{AccessScope, Client, Credential, accounts, cookie};
use crate::problem::Problem;

/// Authenticates and rate-limits the requests to all routes but the probes.
pub(crate) struct Authenticator {
    token: Option<String>,
    per_minute: u32,
    clock: Arc<dyn Clock>,
    /// By the names of tokens.
    windows: Mutex<BTreeMap<String, Window>>,
}

#[derive(Default)]
struct Window {
    since: Instant,
    count: u32,
}

const MINUTE: Duration = Duration::from_secs(60);

/// A user gets this multiple of the rate limit of a token: each open tab of the console polls.
const USER_FACTOR: u32 = 5;

/// The prefix of our tokens' secrets.
pub(crate) const TOKEN_PREFIX: &str = "banyan_";
/// That of a provider who has set its own name.
pub(crate) const NEUTRAL_TOKEN_PREFIX: &str = "sipapi_";
/// The client name for the token that the node file configures.
const FILE_TOKEN_NAME: &str = "http.token_file";
/// The client name for a local request that needs no token.
const LOCAL_CLIENT_NAME: &str = "local";

/// The hash under which a token's secret is stored.
pub(crate) fn digest(secret: &[u8]) -> [u8; 32] {
    Sha256::digest(secret).into()
}

pub(crate) fn hex(bytes: &[u8]) -> String {
    bytes.iter().map(|byte| format!("{byte:02x}")).collect()
}

impl Authenticator {
    pub(crate) fn new(
        token: Option<String>,
        per_minute: u32,
        clock: Arc<dyn Clock>,
    ) -> Authenticator {
        Authenticator {
            token,
            per_minute,
            clock,
            windows: Mutex::default(),
        }
    }

    /// Authenticates a request. Returns the client and, if it is rate-limited, its quota for this minute.
    fn check(
        &self,
        request: &Request,
        from: Option<IpAddr>,
        node: &NodeHandle,
    ) -> Result<(Client, Option<Quota>), Problem> {
        let headers = request.headers();
        let given = headers
            .get(header::AUTHORIZATION)
            .map(HeaderValue::as_bytes)
            .and_then(bearer);
        if let (None, Some(secret)) = (given, cookie::read(headers)) {
            let client = cookie::client_of(node, secret, from)?;
            cookie::check_csrf(request.method(), headers, secret)?;
            // No token has a space in its name.
            let quota = self.count_request_with_limit(
                &format!("user {}", client.who),
                self.per_minute.saturating_mul(USER_FACTOR),
            );
            return Ok((client, Some(quota)));
        }
        let digest = given.map(digest);
        let (known, has_tokens, tenant_ids) = node.cluster().read(|state| {
            let known = digest.and_then(|digest| state.token_with_secret(&digest).cloned());
            let tenant_ids = state.resources().former_tenants.clone();
            (known, state.tokens().len() > 0, tenant_ids)
        });
        let client = |who: &str, credential| Client {
            who: who.to_owned(),
            from,
            role: Role::Admin,
            tenant: None,
            credential,
            tenant_ids,
        };
        if let (Some(given), Some(token)) = (given, &self.token)
            && constant_time_eq(given, token.as_bytes())
        {
            return Ok((
                client(FILE_TOKEN_NAME, Credential::File),
                Some(self.count_request(FILE_TOKEN_NAME)),
            ));
        }
        if let Some(token) = known {
            if let Some(end) = token.ends_at.filter(|end| *end <= node.wall()) {
                return Err(Problem::unauthorized(format!(
                    "the token {} expired at {}: create a new one (`banyan token create`) with a valid token, such as \
                     the one in the node's http.token_file, or ask an administrator",
                    token.name,
                    end.to_rfc3339()
                )));
            }
            let quota = self.count_request(&token.name);
            let Token {
                name,
                role,
                tenant,
                digest,
                ..
            } = token;
            let client = Client {
                role,
                tenant,
                ..client(&name, Credential::Token(digest))
            };
            return Ok((client, Some(quota)));
        }
        // A revoked token must never gain rights, even if it was the last token.
        let is_ours = given.is_some_and(|given| {
            [TOKEN_PREFIX, NEUTRAL_TOKEN_PREFIX]
                .iter()
                .any(|prefix| given.starts_with(prefix.as_bytes()))
        });
        if self.token.is_some() || is_ours || (given.is_some() && has_tokens) {
            return Err(Problem::unauthorized(match given {
                None => "send Authorization: Bearer TOKEN",
                Some(_) => {
                    "unknown or revoked token: use the one in the node's http.token_file, or ask an administrator \
                     for a new one"
                }
            }));
        }
        // Without a token we listen on loopback only. A web page must not reach the API through a local browser.
        if is_local(headers) {
            Ok((client(LOCAL_CLIENT_NAME, Credential::Local), None))
        } else {
            Err(Problem::forbidden(
                "without a token, Host must be an IP address or localhost, and Origin must match it",
            ))
        }
    }

    /// Counts a request against a token's quota for this minute.
    fn count_request(&self, who: &str) -> Quota {
        self.count_request_with_limit(who, self.per_minute)
    }

    fn count_request_with_limit(&self, who: &str, limit: u32) -> Quota {
        let now = self.clock.now();
        let mut windows = self.windows.lock().unwrap_or_else(PoisonError::into_inner);
        windows.retain(|_, window| now.since(window.since) < MINUTE);
        let window = windows.entry(who.to_owned()).or_insert(Window {
            since: now,
            count: 0,
        });
        window.count = window.count.saturating_add(1);
        let remaining = limit.saturating_sub(window.count);
        let reset = MINUTE.saturating_sub(now.since(window.since));
        Quota {
            is_over: window.count > limit,
            limit,
            remaining,
            reset_s: reset.as_secs() + 1,
        }
    }
}

/// The token after `Bearer`, which is case-insensitive (RFC 9110 §11.1).
fn bearer(value: &[u8]) -> Option<&[u8]> {
    let (scheme, token) = value.split_at_checked(b"Bearer ".len())?;
    scheme
        .eq_ignore_ascii_case(b"Bearer ")
        .then(|| token.trim_ascii())
}

struct Quota {
    is_over: bool,
    limit: u32,
    remaining: u32,
    reset_s: u64,
}

/// The state of the middleware before one route.
#[derive(Clone)]
pub(crate) struct AuthState {
    pub(crate) authenticator: Arc<Authenticator>,
    pub(crate) node: NodeHandle,
    pub(crate) needs: (Role, AccessScope),
}

/// Admits or rejects a request.
pub(crate) async fn authenticate(
    State(auth): State<AuthState>,
    mut request: Request,
    next: Next,
) -> Response {
    let AuthState {
        authenticator,
        node,
        needs,
    } = auth;
    let from = request
        .extensions()
        .get::<ConnectInfo<SocketAddr>>()
        .map(|peer| peer.0.ip());
    let (client, quota) = match authenticator.check(&request, from, &node) {
        Ok(known) => known,
        Err(problem) => return problem.into_response(),
    };
    let mut allowed = client.authorize(needs);
    if allowed.is_ok() && needs.1 == AccessScope::SelfService {
        allowed = accounts::require_any(&node, &client);
    }
    let tenant = client.tenant_id();
    request.extensions_mut().insert(client);
    let admitted = match &quota {
        Some(quota) if quota.is_over => Err(Problem::rate_limited(quota.limit, quota.reset_s)),
        _ => allowed,
    };
    let mut response = match admitted {
        Err(problem) => problem.into_response(),
        Ok(()) => next.run(request).await,
    };
    // A request can wait for its body or for a permit. What it has read by name since may be a later tenant's.
    if let Some(id) = tenant
        && !node
            .cluster()
            .read(|state| state.resources().has_tenant(&id))
    {
        response =
            Problem::unauthorized(format!("the tenant {id} has been deleted")).into_response();
    }
    let Some(quota) = quota else { return response };
    let headers = response.headers_mut();
    headers.insert("x-ratelimit-limit", quota.limit.into());
    headers.insert("x-ratelimit-remaining", quota.remaining.into());
    headers.insert("x-ratelimit-reset", quota.reset_s.into());
    if quota.is_over {
        headers.insert(header::RETRY_AFTER, quota.reset_s.into());
    }
    response
}

/// Compares in constant time.
pub(crate) fn constant_time_eq(given: &[u8], token: &[u8]) -> bool {
    let mut difference = u8::from(given.len() != token.len());
    for (index, byte) in token.iter().enumerate() {
        difference |= byte ^ given.get(index).copied().unwrap_or(!byte);
    }
    difference == 0
}

/// Whether the Host is an address or `localhost`, and the Origin, if any, is the same.
fn is_local(headers: &HeaderMap) -> bool {
    let text = |name| {
        headers
            .get(name)
            .and_then(|value: &HeaderValue| value.to_str().ok())
    };
    let Some(host) = text(header::HOST) else {
        return true;
    };
    let name = match host.rsplit_once(':') {
        Some((name, port)) if port.parse::<u16>().is_ok() => name,
        _ => host,
    };
    let bare = name.trim_start_matches('[').trim_end_matches(']');
    let is_address = bare.parse::<IpAddr>().is_ok() || host.parse::<SocketAddr>().is_ok();
    let is_ours = |origin: &str| {
        ["http://", "https://"]
            .iter()
            .any(|scheme| origin.strip_prefix(scheme) == Some(host))
    };
    let same_origin = text(header::ORIGIN).is_none_or(is_ours);
    (is_address || bare == "localhost") && same_origin
}

#[cfg(test)]
mod tests {
    use super::*;
    use machine::WallTime;

    struct Frozen;

    impl Clock for Frozen {
        fn now(&self) -> Instant {
            Instant::ZERO
        }

        fn wall(&self) -> WallTime {
            WallTime(0)
        }
    }

    fn headers(pairs: &[(header::HeaderName, &'static str)]) -> HeaderMap {
        pairs
            .iter()
            .map(|(name, value)| (name.clone(), HeaderValue::from_static(value)))
            .collect()
    }

    #[test]
    fn a_partial_token_does_not_match() {
        assert!(constant_time_eq(b"secret", b"secret"));
        for wrong in [&b""[..], b"secre", b"secrets", b"Secret"] {
            assert!(!constant_time_eq(wrong, b"secret"));
        }
    }

    #[test]
    fn the_token_follows_the_bearer_scheme() {
        for value in [&b"Bearer secret"[..], b"bearer secret", b"BEARER  secret "] {
            assert_eq!(bearer(value), Some(&b"secret"[..]));
        }
        for other in [&b"Basic secret"[..], b"Bearer", b"secret", b""] {
            assert_eq!(bearer(other), None);
        }
    }

    #[test]
    fn cross_origin_requests_are_not_local() {
        assert!(is_local(&headers(&[(header::HOST, "127.0.0.1:8080")])));
        assert!(is_local(&headers(&[(header::HOST, "[::1]:8080")])));
        assert!(is_local(&headers(&[(header::HOST, "localhost")])));
        // DNS rebinding: the name of a site that points here.
        assert!(!is_local(&headers(&[(header::HOST, "evil.example:8080")])));
        let page = [
            (header::HOST, "127.0.0.1:8080"),
            (header::ORIGIN, "https://evil.example"),
        ];
        assert!(!is_local(&headers(&page)));
        let own = [
            (header::HOST, "127.0.0.1:8080"),
            (header::ORIGIN, "http://127.0.0.1:8080"),
        ];
        assert!(is_local(&headers(&own)));
    }

    #[test]
    fn the_quota_of_a_minute_runs_out() {
        let authenticator = Authenticator::new(Some("t".to_owned()), 2, Arc::new(Frozen));
        assert_eq!(
            (
                authenticator.count_request("a").remaining,
                authenticator.count_request("a").is_over
            ),
            (1, false)
        );
        let third = authenticator.count_request("a");
        assert!(third.is_over && third.remaining == 0 && third.reset_s == 61);
        assert_eq!(
            authenticator.count_request("b").remaining,
            1,
            "each token has its own"
        );
    }
}
