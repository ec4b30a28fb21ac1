//! API tokens: create, list, change and revoke. A secret is shown once and never stored.

use axum::Extension;
use axum::extract::{Path, State};
use axum::response::Json;
use cluster::{AccountChange, Principal, Role, Token};
use machine::WallTime;
use node::NodeHandle;
use serde::{Deserialize, Serialize};
use trunk::{Managed, Name, Word};
use utoipa::ToSchema;

use crate::access::auth::{NEUTRAL_TOKEN_PREFIX, TOKEN_PREFIX, digest, hex};
use crate::access::rights::{self, Rights, RightsChange};
use crate::access::{Client, accounts};
use crate::http::{JsonBody, Paging, Query, time};
use crate::problem::Problem;

/// A request for a new token.
#[derive(Debug, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct NewToken {
    /// Its name, as shown in lists and in the audit log
    pub name: String,
    /// read, operate or admin
    pub role: String,
    /// The tenant that it is restricted to; left out: the client's tenant, or else all tenants
    #[serde(default)]
    pub tenant: Option<String>,
    /// When it ends: a time, or a time span as 90d; left out: when it is withdrawn
    #[serde(default)]
    pub expires: Option<String>,
    /// Whether it may list, play and download recordings
    #[serde(skip_serializing_if = "Option::is_none")]
    pub play_recordings: Option<bool>,
    /// Whether it may list and delete recordings
    #[serde(skip_serializing_if = "Option::is_none")]
    pub delete_recordings: Option<bool>,
}

/// A change of a token's rights. One that is left out stays as it is.
#[derive(Debug, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct TokenChange {
    /// Whether it may list, play and download recordings
    #[serde(skip_serializing_if = "Option::is_none")]
    pub play_recordings: Option<bool>,
    /// Whether it may list and delete recordings
    #[serde(skip_serializing_if = "Option::is_none")]
    pub delete_recordings: Option<bool>,
}

/// A token, without its secret.
#[derive(Debug, Serialize, ToSchema)]
pub(crate) struct TokenRow {
    name: String,
    role: &'static str,
    tenant: Option<String>,
    made_at: String,
    expires_at: Option<String>,
    /// Whether it has ended
    expired: bool,
    #[serde(flatten)]
    rights: Rights,
}

/// A token that was just made.
#[derive(Debug, Serialize, ToSchema)]
pub(crate) struct MadeToken {
    #[serde(flatten)]
    token: TokenRow,
    /// The value to send as `Authorization: Bearer`; it is not shown again
    secret: String,
}

/// All tokens.
#[derive(Debug, Serialize, ToSchema)]
pub(crate) struct TokenList {
    items: Vec<TokenRow>,
    next: Option<u64>,
}

fn row(state: &cluster::State, token: &Token, now: WallTime) -> TokenRow {
    TokenRow {
        name: token.name.to_string(),
        role: token.role.word(),
        tenant: token.tenant.as_ref().map(ToString::to_string),
        made_at: token.made_at.to_rfc3339(),
        expires_at: token.ends_at.map(WallTime::to_rfc3339),
        expired: token.ends_at.is_some_and(|end| end <= now),
        rights: Rights::stored(state, &token.into()),
    }
}

/// GET /v1/tokens.
pub(crate) async fn list(
    State(node): State<NodeHandle>,
    Extension(client): Extension<Client>,
    Query(paging): Query<Paging>,
) -> Result<Json<TokenList>, Problem> {
    accounts::require(&node, &client, Managed::Tokens)?;
    let now = node.wall();
    let (items, next) = node.cluster().read(|state| {
        let visible = state
            .tokens()
            .filter(|token| client.can_see(token.tenant.as_ref()));
        paging.page((1_u64..).zip(visible.map(|token| row(state, token, now))))
    })?;
    Ok(Json(TokenList { items, next }))
}

/// GET /v1/tokens/{name}.
pub(crate) async fn by_name(
    State(node): State<NodeHandle>,
    Extension(client): Extension<Client>,
    Path(name): Path<String>,
) -> Result<Json<TokenRow>, Problem> {
    Ok(Json(current_row(&node, &find(&node, &client, &name)?)))
}

/// POST /v1/tokens.
pub(crate) async fn create(
    State(node): State<NodeHandle>,
    Extension(client): Extension<Client>,
    JsonBody(body): JsonBody<NewToken>,
) -> Result<Json<MadeToken>, Problem> {
    accounts::require(&node, &client, Managed::Tokens)?;
    if !node.cluster().read(|state| state.version().has_tokens()) {
        return Err(Problem::upgrade_needed(
            "a node runs an older program, which does not support tokens: upgrade all nodes first",
        ));
    }
    let secret = generate_secret(&node);
    let token = read(&body, node.wall(), digest(secret.as_bytes()))?;
    let token = restrict(&node, &client, token)?;
    let rights = RightsChange::check(
        &node,
        &client,
        None,
        body.play_recordings,
        body.delete_recordings,
    )
    .await?;
    let grant = AccountChange::Grant(token.clone());
    accounts::commit(&node, &client, token.tenant.as_ref(), grant).await?;
    client
        .audit(
            &node,
            "created",
            "token",
            &token.name,
            token.tenant.as_ref(),
        )
        .await;
    rights
        .commit(
            &node,
            &client,
            &Principal::from(&token),
            token.tenant.as_ref(),
        )
        .await?;
    Ok(Json(MadeToken {
        token: current_row(&node, &token),
        secret,
    }))
}

/// PATCH /v1/tokens/{name}.
pub(crate) async fn change(
    State(node): State<NodeHandle>,
    Extension(client): Extension<Client>,
    Path(name): Path<String>,
    JsonBody(TokenChange {
        play_recordings,
        delete_recordings,
    }): JsonBody<TokenChange>,
) -> Result<Json<TokenRow>, Problem> {
    let token = find(&node, &client, &name)?;
    let principal = Principal::from(&token);
    let rights = RightsChange::check(
        &node,
        &client,
        Some(&principal),
        play_recordings,
        delete_recordings,
    )
    .await?;
    rights
        .commit(&node, &client, &principal, token.tenant.as_ref())
        .await?;
    Ok(Json(current_row(&node, &token)))
}

/// DELETE /v1/tokens/{name}.
pub(crate) async fn revoke(
    State(node): State<NodeHandle>,
    Extension(client): Extension<Client>,
    Path(name): Path<String>,
) -> Result<Json<TokenRow>, Problem> {
    let token = find(&node, &client, &name)?;
    let withdrawal = AccountChange::Withdraw(token.name.clone());
    accounts::commit(&node, &client, token.tenant.as_ref(), withdrawal).await?;
    client
        .audit(
            &node,
            "withdrawn",
            "token",
            &token.name,
            token.tenant.as_ref(),
        )
        .await;
    Ok(Json(current_row(&node, &token)))
}

/// Restricts a token that a tenant makes to that tenant, and to the lifetime of the client's own token.
fn restrict(node: &NodeHandle, client: &Client, mut token: Token) -> Result<Token, Problem> {
    let Some(tenant) = &client.tenant else {
        return Ok(token);
    };
    token.tenant = accounts::owner_of_new(client, token.tenant.take())?;
    Managed::Tokens.check_name(tenant, &token.name)?;
    rights::check_playback_name(node, client, &Principal::from(&token))?;
    if let Some(end) = accounts::expiry(node, client) {
        if token.ends_at > Some(end) {
            return Err(Problem::forbidden(format!(
                "`expires`: your own token expires at {}: write an earlier time, or leave it out",
                end.to_rfc3339()
            )));
        }
        token.ends_at = token.ends_at.or(Some(end));
    }
    Ok(token)
}

fn find(node: &NodeHandle, client: &Client, name: &str) -> Result<Token, Problem> {
    accounts::require(node, client, Managed::Tokens)?;
    let token = node
        .cluster()
        .read(|state| state.tokens().find(|token| *token.name == *name).cloned());
    token
        .filter(|token| client.can_see(token.tenant.as_ref()))
        .ok_or_else(|| unknown(name))
}

fn current_row(node: &NodeHandle, token: &Token) -> TokenRow {
    let now = node.wall();
    node.cluster().read(|state| row(state, token, now))
}

fn unknown(name: &str) -> Problem {
    Problem::not_found(format!(
        "no token is called {}; `banyan token list` shows them",
        trunk::clipped(name)
    ))
}

/// 192 random bits, with a prefix by which secret scanners can find a leaked token.
fn generate_secret(node: &NodeHandle) -> String {
    let has_name = node.cluster().read(|state| state.brand().name.is_some());
    let prefix = if has_name {
        NEUTRAL_TOKEN_PREFIX
    } else {
        TOKEN_PREFIX
    };
    format!("{prefix}{}", hex(&node.draw::<24>()))
}

fn read(wanted: &NewToken, now: WallTime, digest: [u8; 32]) -> Result<Token, Problem> {
    let name = |field, text: &str| {
        Name::new(text.trim()).map_err(|error| Problem::field(field, error.to_string()))
    };
    let role = parse_role(&wanted.role)?;
    let ends_at = wanted
        .expires
        .as_deref()
        .map(|text| parse_expiry(text.trim(), now))
        .transpose()?;
    if ends_at.is_some_and(|end| end <= now) {
        return Err(Problem::field(
            "expires",
            format!(
                "`expires`: {} is in the past; write a later time, or a time span such as 90d",
                trunk::clipped(wanted.expires.as_deref().unwrap_or_default())
            ),
        ));
    }
    let tenant = wanted
        .tenant
        .as_deref()
        .map(|tenant| name("tenant", tenant))
        .transpose()?;
    Ok(Token {
        name: name("name", &wanted.name)?,
        digest,
        role,
        tenant,
        made_at: now,
        ends_at,
    })
}

pub(crate) fn parse_role(text: &str) -> Result<Role, Problem> {
    Role::from_word(&text.trim().to_ascii_lowercase()).ok_or_else(|| {
        let words: Vec<&str> = Role::ALL.iter().map(|role| role.word()).collect();
        Problem::field(
            "role",
            format!(
                "`{}` is not a role; choose one of {}",
                trunk::clipped(text),
                words.join(", ")
            ),
        )
    })
}

pub(crate) fn parse_expiry(text: &str, now: WallTime) -> Result<WallTime, Problem> {
    let span = trunk::span::parse(text).and_then(|span| i64::try_from(span.as_millis()).ok());
    if let Some(span) = span {
        return Ok(WallTime(now.0.saturating_add(span)));
    }
    time::read(text).ok_or_else(|| {
        Problem::field(
            "expires",
            format!(
                "`expires`: `{}` is neither a time span such as 90d nor {}",
                trunk::clipped(text),
                time::FORMATS
            ),
        )
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    /// 2026-12-20T00:00:00Z.
    const NOW: WallTime = WallTime(1_797_724_800_000);

    fn read_of(role: &str, expires: Option<&str>) -> Result<Token, String> {
        let expires = expires.map(str::to_owned);
        let wanted = NewToken {
            name: "n".to_owned(),
            role: role.to_owned(),
            tenant: None,
            expires,
            play_recordings: None,
            delete_recordings: None,
        };
        read(&wanted, NOW, [0; 32]).map_err(|problem| format!("{problem:?}"))
    }

    #[test]
    fn a_token_ends_at_a_time_or_after_a_span() {
        let ends = |text| {
            read_of("read", Some(text))
                .unwrap()
                .ends_at
                .map(WallTime::to_rfc3339)
        };
        assert_eq!(ends("90d").as_deref(), Some("2027-03-20T00:00:00.000Z"));
        assert_eq!(
            ends("2027-01-31").as_deref(),
            Some("2027-01-31T00:00:00.000Z")
        );
        assert!(
            read_of("read", Some("2026-01-31"))
                .unwrap_err()
                .contains("is in the past")
        );
        assert!(
            read_of("read", Some("soon"))
                .unwrap_err()
                .contains("neither a time span")
        );
    }

    #[test]
    fn a_role_is_one_of_three() {
        assert_eq!(read_of(" Admin", None).unwrap().role, Role::Admin);
        assert!(
            read_of("root", None)
                .unwrap_err()
                .contains("`root` is not a role; choose one of read, operate, admin")
        );
    }
}
