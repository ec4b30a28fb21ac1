//! The rights to play and to delete recordings. They belong to a user or token, and no role includes them.

use cluster::{AccountChange, Principal, Right};
use node::NodeHandle;
use serde::{Deserialize, Serialize};
use trunk::Name;
use utoipa::ToSchema;

use crate::access::{Client, Credential, accounts};
use crate::problem::Problem;

/// The rights of a user or token.
#[derive(Clone, Copy, Debug, Serialize, Deserialize, ToSchema)]
pub struct Rights {
    /// Whether it may list, play and download recordings
    #[serde(default)]
    #[schema(required)]
    pub play_recordings: bool,
    /// Whether it may list and delete recordings
    #[serde(default)]
    #[schema(required)]
    pub delete_recordings: bool,
}

impl Rights {
    /// The rights that are stored in the cluster.
    pub(crate) fn stored(state: &cluster::State, principal: &Principal) -> Rights {
        Rights {
            play_recordings: state.has_right(principal, Right::PlayRecordings),
            delete_recordings: state.has_right(principal, Right::DeleteRecordings),
        }
    }

    /// The rights of a client at this node, whose file may name it in `recording.playback`.
    pub(crate) fn of(node: &NodeHandle, client: &Client) -> Rights {
        match accounts::principal(node, client) {
            Some(principal) => Rights::at_node(node, &principal),
            None => {
                let has_all = matches!(client.credential, Credential::Local | Credential::File);
                Rights {
                    play_recordings: has_all,
                    delete_recordings: has_all,
                }
            }
        }
    }

    fn at_node(node: &NodeHandle, principal: &Principal) -> Rights {
        let (kind, name) = kind_and_name(principal);
        let mut rights = node
            .cluster()
            .read(|state| Rights::stored(state, principal));
        rights.play_recordings |= node.config().playback.contains(&format!("{kind}:{name}"));
        rights
    }

    /// The rights that a client can pass on. A tenant does not extend one from a node file to the whole cluster.
    fn grantable(node: &NodeHandle, client: &Client) -> Rights {
        match accounts::principal(node, client) {
            Some(principal) if client.tenant.is_some() => node
                .cluster()
                .read(|state| Rights::stored(state, &principal)),
            _ => Rights::of(node, client),
        }
    }

    const fn has(self, right: Right) -> bool {
        match right {
            Right::PlayRecordings => self.play_recordings,
            Right::DeleteRecordings => self.delete_recordings,
        }
    }
}

/// Fails unless the client has this right.
pub(crate) fn require(node: &NodeHandle, client: &Client, right: Right) -> Result<(), Problem> {
    if Rights::of(node, client).has(right) {
        return Ok(());
    }
    let kind = if matches!(client.credential, Credential::Session(_)) {
        "user"
    } else {
        "token"
    };
    let flag = key(right).replace('_', "-");
    Err(Problem::forbidden(format!(
        "this requires a separate right: ask the operator for `banyan {kind} set {} --{flag}`",
        client.who
    )))
}

/// Fails if a tenant would obtain the secret of a name to which `recording.playback` gives a right that it lacks.
pub(crate) fn check_playback_name(
    node: &NodeHandle,
    client: &Client,
    principal: &Principal,
) -> Result<(), Problem> {
    if client.tenant.is_some()
        && Rights::at_node(node, principal).play_recordings
        && !Rights::of(node, client).play_recordings
    {
        let (kind, name) = kind_and_name(principal);
        return Err(Problem::forbidden(format!(
            "the {kind} {name} may play recordings, and you may not: ask the provider"
        )));
    }
    Ok(())
}

/// Fails if a user has a right that the client lacks, since the client could sign in with a password that it sets.
pub(crate) fn check_password_change(
    node: &NodeHandle,
    client: &Client,
    user: &Principal,
) -> Result<(), Problem> {
    match lacking_right(node, client, user) {
        None => check_playback_name(node, client, user),
        Some(right) => Err(Problem::forbidden(format!(
            "the user has the right `{}`, and {} has not: withdraw it before you set the password",
            key(right),
            client.who
        ))),
    }
}

/// Fails if a user has a right that the client lacks, since the client may know the password that then suffices.
pub(crate) fn check_second_factor_reset(
    node: &NodeHandle,
    client: &Client,
    user: &Principal,
) -> Result<(), Problem> {
    match lacking_right(node, client, user) {
        None => check_playback_name(node, client, user),
        Some(right) => Err(Problem::forbidden(format!(
            "the user has the right `{}`, and {} has not: withdraw it before you reset the second factor, or {}",
            key(right),
            client.who,
            remedy(client)
        ))),
    }
}

/// A right that a user has, and the client has not.
fn lacking_right(node: &NodeHandle, client: &Client, user: &Principal) -> Option<Right> {
    let own = Rights::of(node, client);
    let theirs = node.cluster().read(|state| Rights::stored(state, user));
    Right::ALL
        .into_iter()
        .find(|right| theirs.has(*right) && !own.has(*right))
}

/// What a client can do that lacks a right. A tenant has no access to a node's files.
const fn remedy(client: &Client) -> &'static str {
    if client.tenant.is_some() {
        "ask the provider"
    } else {
        "ask someone who has it, or use the token of http.token_file"
    }
}

/// The rights that a request grants or withdraws.
pub(crate) struct RightsChange(Vec<(Right, bool)>);

impl RightsChange {
    /// Checks the request's fields for a user or token, or for a new one. A client grants only rights that it has.
    pub(crate) async fn check(
        node: &NodeHandle,
        client: &Client,
        principal: Option<&Principal>,
        play_recordings: Option<bool>,
        delete_recordings: Option<bool>,
    ) -> Result<RightsChange, Problem> {
        let own = Rights::grantable(node, client);
        // A new token gets the client's expiry, and a new user is refused.
        let outlasts_client = principal.is_some_and(|principal| outlasts(node, client, principal));
        let mut changes = Vec::new();
        for (right, wanted) in Right::ALL
            .into_iter()
            .zip([play_recordings, delete_recordings])
        {
            let has_it = principal.is_some_and(|principal| {
                node.cluster()
                    .read(|state| state.has_right(principal, right))
            });
            if wanted != Some(!has_it) {
                continue;
            }
            if !has_it && !own.has(right) {
                return Err(Problem::forbidden(format!(
                    "`{}`: only a user or token with this right can grant it; {}",
                    key(right),
                    remedy(client)
                )));
            }
            if !has_it && outlasts_client {
                return Err(Problem::forbidden(format!(
                    "`{}`: your token expires, so it grants rights only to tokens that expire no later",
                    key(right)
                )));
            }
            changes.push((right, !has_it));
        }
        if !changes.is_empty() {
            node.cluster().version_agreed().await;
            if !node.cluster().read(|state| state.version().has_rights()) {
                return Err(Problem::upgrade_needed(
                    "a node runs an older program, which stores no rights: upgrade all nodes first, or use recording.playback",
                ));
            }
        }
        Ok(RightsChange(changes))
    }

    /// Commits the change, and adds it to the audit log.
    pub(crate) async fn commit(
        self,
        node: &NodeHandle,
        client: &Client,
        principal: &Principal,
        tenant: Option<&Name>,
    ) -> Result<(), Problem> {
        let (kind, name) = kind_and_name(principal);
        for (right, is_granted) in self.0 {
            let change = AccountChange::SetRight(principal.clone(), right, is_granted);
            accounts::commit(node, client, tenant, change).await?;
            let verb = if is_granted { "granted" } else { "withdrew" };
            client
                .audit(node, &format!("{verb} {}", key(right)), kind, name, tenant)
                .await;
        }
        Ok(())
    }
}

/// Whether a user or token is still valid when the client, a tenant's token, has expired.
fn outlasts(node: &NodeHandle, client: &Client, principal: &Principal) -> bool {
    let Some(own_end) = accounts::expiry(node, client) else {
        return false;
    };
    let end = match principal {
        Principal::User(..) => None,
        Principal::Token(name, _) => node.cluster().read(|state| state.token(name)?.ends_at),
    };
    end.is_none_or(|end| end > own_end)
}

/// A right's field in requests and responses.
const fn key(right: Right) -> &'static str {
    match right {
        Right::PlayRecordings => "play_recordings",
        Right::DeleteRecordings => "delete_recordings",
    }
}

fn kind_and_name(principal: &Principal) -> (&'static str, &str) {
    match principal {
        Principal::User(name, _) => ("user", name.as_str()),
        Principal::Token(name, _) => ("token", name.as_str()),
    }
}
