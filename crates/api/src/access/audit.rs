//! The audit log of changes made through the API.

use std::collections::BTreeSet;

use axum::Extension;
use axum::extract::State;
use axum::response::Json;
use cluster::{AuditEntry, Deed};
use node::NodeHandle;
use serde::{Deserialize, Serialize};
use trunk::{Kind, Name, Resource, ResourceRef};
use utoipa::ToSchema;

use crate::access::Client;
use crate::commit::await_commit;
use crate::http::{Query, blocking};
use crate::problem::Problem;

/// Which changes are wanted.
#[derive(Debug, Default, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub(crate) struct ChangeQuery {
    /// Those that follow this seq
    after: Option<u64>,
    /// At most so many, and at most 10,000: the first after `after`, else the newest
    limit: Option<usize>,
}

/// A change, and who made it.
#[derive(Debug, Serialize, ToSchema)]
pub(crate) struct ChangeRow {
    seq: u64,
    at: String,
    /// The token's name, `http.token_file`, or `local` where no token is needed. A tenant gets `provider` for the
    /// provider's tokens and users
    who: String,
    /// The client's address; for a tenant, only that of its own tokens and users
    from: Option<String>,
    /// The action
    what: String,
    kind: String,
    name: String,
    tenant: Option<String>,
    /// The keys of a resource that changed, without values: at most 20, then `N more`. None for a new resource
    keys: Vec<String>,
}

/// The last changes, the oldest first.
#[derive(Debug, Serialize, ToSchema)]
pub(crate) struct ChangeList {
    items: Vec<ChangeRow>,
    /// The value of `after` for the next page, if there is one
    next: Option<u64>,
}

impl Client {
    /// Records one change in the audit log.
    pub(crate) async fn audit(
        &self,
        node: &NodeHandle,
        what: &str,
        kind: &str,
        name: &str,
        tenant: Option<&Name>,
    ) {
        self.audit_all(
            node,
            what,
            &[(kind.to_owned(), name.to_owned(), tenant.cloned())],
        )
        .await;
    }

    /// Records a user's change of its own account.
    pub(crate) async fn audit_own(&self, node: &NodeHandle, what: &str) {
        self.audit(node, what, "user", &self.who, self.tenant.as_ref())
            .await;
    }

    /// Records several changes in the audit log: the kind, name and tenant of each.
    pub(crate) async fn audit_all(
        &self,
        node: &NodeHandle,
        what: &str,
        all: &[(String, String, Option<Name>)],
    ) {
        self.audit_with_keys(node, what, all, all.len(), &[]).await;
    }

    /// Records `count` changes, with the keys that changed in each. `first` need not have more than [`AUDITED_MAX`] of them.
    pub(crate) async fn audit_with_keys(
        &self,
        node: &NodeHandle,
        what: &str,
        first: &[(String, String, Option<Name>)],
        count: usize,
        keys: &[Vec<String>],
    ) {
        let version = node.cluster().read(cluster::State::version);
        if first.is_empty() || !version.has_tokens() {
            return;
        }
        let deed = |kind: &str, name: &str, tenant: &Option<Name>| Deed {
            at: node.wall(),
            who: self.who.clone(),
            from: self.from,
            what: what.to_owned(),
            kind: kind.to_owned(),
            name: trunk::clipped(name),
            tenant: tenant.clone(),
        };
        let mut deeds: Vec<Deed> = first
            .iter()
            .take(AUDITED_MAX)
            .map(|(kind, name, tenant)| deed(kind, name, tenant))
            .collect();
        if version.audits_keys() {
            for (deed, keys) in deeds.iter_mut().zip(keys) {
                for key in keys {
                    deed.push_key(key);
                }
            }
        }
        if count > AUDITED_MAX {
            let more = format!("{} more", count - AUDITED_MAX);
            deeds.push(deed("resources", &more, &self.tenant));
        }
        let cluster = self.cluster_for(node, deeds.iter().flat_map(|deed| &deed.tenant));
        // The change is already applied, so the request succeeds even if the audit entry fails.
        if await_commit(cluster.note(self.tenant.clone(), deeds))
            .await
            .is_err()
        {
            tracing::warn!(
                who = self.who,
                what,
                "a change is missing from the audit log: the cluster has no quorum"
            );
        }
    }
}

/// GET /v1/audit.
pub(crate) async fn list(
    State(node): State<NodeHandle>,
    Extension(client): Extension<Client>,
    Query(query): Query<ChangeQuery>,
) -> Result<Json<ChangeList>, Problem> {
    let after = query.after;
    let limit = query.limit.unwrap_or(LIMIT_DEFAULT).min(LIMIT_MAX);
    let cluster = node.cluster().clone();
    let owner = client.tenant_id();
    // One more shows whether another page follows.
    let read =
        move || cluster.audit_log(owner.as_ref(), after, limit + usize::from(after.is_some()));
    let mut entries = blocking::off_thread(read)
        .await?
        .map_err(|error| Problem::internal(error.to_string()))?;
    let has_more = entries.len() > limit;
    entries.truncate(limit);
    let next = if has_more {
        entries.last().map(|entry| entry.seq)
    } else {
        None
    };
    let items = entries
        .into_iter()
        .map(|entry| row(&node, &client, entry))
        .collect();
    Ok(Json(ChangeList { items, next }))
}

/// The trunks and numbers whose targets these tenants have changed themselves, as far as the log shows.
pub(crate) async fn targets_edited_by(
    node: &NodeHandle,
    client: &Client,
    tenants: BTreeSet<Name>,
) -> Result<BTreeSet<ResourceRef>, Problem> {
    let is_target_list = |key: &String| {
        matches!(
            key.as_str(),
            "delivery" | "delivery.targets" | "delivery.failover"
        )
    };
    let mut edited = BTreeSet::new();
    for tenant in tenants {
        let cluster = node.cluster().clone();
        let id = client.tenant_ids.present_id(&tenant);
        let entries = blocking::off_thread(move || cluster.audit_log(Some(&id), None, LIMIT_MAX))
            .await?
            .map_err(|error| Problem::internal(error.to_string()))?;
        for entry in entries {
            if let Some(kind) = Kind::parse(&entry.kind)
                && entry.keys.iter().any(is_target_list)
                && is_by_tenant(node, &entry, &tenant)
            {
                edited.insert(ResourceRef {
                    kind,
                    name: entry.name,
                });
            }
        }
    }
    Ok(edited)
}

/// For the first changes of a request, each an old and a new resource, the keys that differ.
pub(crate) async fn changed_keys(
    changes: impl Iterator<Item = (Option<Resource>, Resource)>,
) -> Vec<Vec<String>> {
    let changes: Vec<_> = changes.take(AUDITED_MAX).collect();
    let each = move || {
        changes
            .iter()
            .map(|(old, new)| {
                old.as_ref()
                    .map(|old| differing_keys(old, new))
                    .unwrap_or_default()
            })
            .collect()
    };
    blocking::off_thread(each).await.unwrap_or_default()
}

fn differing_keys(old: &Resource, new: &Resource) -> Vec<String> {
    let differences = config::diff(Some(old), new);
    let more = differences
        .len()
        .checked_sub(KEYS_MAX)
        .filter(|more| *more > 0);
    let first = differences
        .iter()
        .take(KEYS_MAX)
        .map(|difference| trunk::clipped(&difference.key));
    first
        .chain(more.map(|more| format!("{more} more")))
        .collect()
}

fn is_by_tenant(node: &NodeHandle, entry: &AuditEntry, tenant: &Name) -> bool {
    entry
        .is_by_tenant
        .unwrap_or_else(|| node.cluster().read(|state| is_by(state, entry, tenant)))
}

fn row(node: &NodeHandle, client: &Client, entry: AuditEntry) -> ChangeRow {
    let shows_author = client
        .tenant
        .as_ref()
        .is_none_or(|tenant| is_by_tenant(node, &entry, tenant));
    let (who, from) = if shows_author {
        (entry.who, entry.from)
    } else {
        (PROVIDER.to_owned(), None)
    };
    ChangeRow {
        seq: entry.seq,
        at: entry.at,
        who,
        from: from.map(|from| from.to_string()),
        what: entry.what,
        keys: entry.keys,
        kind: entry.kind,
        name: entry.name,
        tenant: entry.tenant.map(|tenant| tenant.to_string()),
    }
}

/// Whether a tenant has made an entry from before version 16, which has only a name. That name must be the tenant's alone,
/// and must have been so at the time.
fn is_by(state: &cluster::State, entry: &AuditEntry, tenant: &Name) -> bool {
    let token = Name::new(&entry.who)
        .ok()
        .and_then(|name| state.token(&name));
    let token = token.map(|token| (&token.tenant, token.made_at));
    let user = state
        .users()
        .get(&entry.who)
        .map(|user| (&user.tenant, user.made_at));
    let authors: Vec<_> = token.into_iter().chain(user).collect();
    !authors.is_empty()
        && authors.iter().all(|(owner, made_at)| {
            owner.as_ref() == Some(tenant) && made_at.to_rfc3339() <= entry.at
        })
}

/// What a tenant reads in place of the name of a token or user that is not its own.
const PROVIDER: &str = "provider";
/// The most entries of one response.
const LIMIT_MAX: usize = 10_000;
/// The most keys that an entry lists.
const KEYS_MAX: usize = 20;
/// The default `limit`.
const LIMIT_DEFAULT: usize = 100;
/// The maximum number of changes of one request that get their own audit entry.
pub(crate) const AUDITED_MAX: usize = 50;
