//! Block lists: pages of entries, single entries, and files.

use axum::Extension;
use axum::body::Bytes;
use axum::extract::{Path, State};
use axum::response::Json;
use import::{BlocklistOptions, Reading};
use node::NodeHandle;
use serde::{Deserialize, Serialize};
use trunk::{
    Blocklist, Blocklists, DialPlan, Kind, ListChange, ListId, ListKind, NationalPlan, Pattern,
    PatternError, Word as _,
};
use utoipa::ToSchema;

use crate::access::Client;
use crate::commit::{await_commit, fenced};
use crate::http::{Query, blocking};
use crate::problem::{Code, Problem};
use crate::resources::imports::ANY_SIZE;
use crate::resources::numbers::{international_prefix, require_version};
use crate::uploads::Upload;

/// Query parameters of a page.
#[derive(Debug, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub(crate) struct PageQuery {
    /// This tenant's list; else the global one, or that of the token's tenant
    tenant: Option<String>,
    /// Entries that begin so
    prefix: Option<String>,
    /// The entries that match this number
    number: Option<String>,
    /// Those that follow this entry: `next` of the page before
    after: Option<String>,
    /// At most so many: 1,000 if left out, 100,000 at most
    limit: Option<usize>,
}

/// Query parameters of one entry.
#[derive(Debug, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub(crate) struct EntryQuery {
    /// This tenant's list; else the global one, or that of the token's tenant
    tenant: Option<String>,
}

/// Query parameters of a file.
#[derive(Debug, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub(crate) struct FileQuery {
    /// This tenant's list; else the global one, or that of the token's tenant
    tenant: Option<String>,
    /// add (the default), remove or replace
    mode: Option<String>,
    /// For entries without a plus: +31, or + if they have their country code
    country_code: Option<String>,
    /// Roles of columns, by heading or letter: `entry=C,country_code=A,area_code=B`
    columns: Option<String>,
    /// The sheet of a workbook, or the member of an archive
    sheet: Option<String>,
    /// The character between cells, or `tab`
    separator: Option<String>,
    /// The encoding of a CSV file, such as windows-1252
    encoding: Option<String>,
    /// Report what would change, and change nothing
    #[serde(default)]
    dry_run: bool,
    /// Load the good rows of a file that has bad ones
    #[serde(default)]
    skip_bad_rows: bool,
}

/// A page of a list.
#[derive(Debug, Serialize, ToSchema)]
pub(crate) struct BlocklistPage {
    items: Vec<BlocklistEntry>,
    next: Option<String>,
    /// The entries of the whole list
    total: usize,
}

/// A number, or a prefix that ends in `*`.
#[derive(Debug, Serialize, ToSchema)]
pub(crate) struct BlocklistEntry {
    entry: String,
}

/// The effect of a change.
#[derive(Debug, Serialize, Deserialize, ToSchema)]
pub struct BlocklistChange {
    pub added: usize,
    pub removed: usize,
    /// The entries of the list afterwards
    pub total: usize,
    /// With `skip_bad_rows`, the number of bad rows
    #[serde(skip_serializing_if = "Option::is_none")]
    pub skipped: Option<usize>,
    /// The first skipped rows, and likely mistakes in the file; absent if there are none
    #[serde(skip_serializing_if = "Option::is_none")]
    pub warnings: Option<Vec<String>>,
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Mode {
    Add,
    Remove,
    Replace,
}

/// GET /v1/blocklists/{list}.
pub(crate) async fn page(
    State(node): State<NodeHandle>,
    Extension(client): Extension<Client>,
    Path(list): Path<String>,
    Query(query): Query<PageQuery>,
) -> Result<Json<BlocklistPage>, Problem> {
    let id = list_id(&node, &client, &list, query.tenant.as_deref())?;
    let list = node
        .cluster()
        .read(|state| state.resources().blocklists.list(&id));
    let total = list.count();
    let limit = query.limit.unwrap_or(1_000).clamp(1, PAGE_MAX);
    let after = query
        .after
        .map(|text| Pattern::parse(&text, Some("+")))
        .transpose()
        .map_err(|error| Problem::bad_request(error.to_string()))?;
    let prefix = query
        .prefix
        .as_deref()
        .map(international_prefix)
        .transpose()?
        .unwrap_or_default();
    let mut entries: Vec<Pattern> = match query
        .number
        .as_deref()
        .map(international_prefix)
        .transpose()?
    {
        Some(number) => {
            let all: std::collections::BTreeSet<Pattern> = list.matches(&number).collect();
            all.into_iter()
                .filter(|pattern| {
                    Some(*pattern) > after && pattern.to_string().starts_with(&prefix)
                })
                .collect()
        }
        None => list.page(&prefix, after).take(limit + 1).collect(),
    };
    let has_more = entries.len() > limit;
    entries.truncate(limit);
    let next = if has_more {
        entries.last().map(Pattern::to_string)
    } else {
        None
    };
    let items = entries
        .iter()
        .map(|pattern| BlocklistEntry {
            entry: pattern.to_string(),
        })
        .collect();
    Ok(Json(BlocklistPage { items, next, total }))
}

/// PUT and DELETE /v1/blocklists/{list}/{entry}.
pub(crate) async fn entry(
    State(node): State<NodeHandle>,
    Extension(client): Extension<Client>,
    method: axum::http::Method,
    Path((list, entry)): Path<(String, String)>,
    Query(query): Query<EntryQuery>,
) -> Result<Json<BlocklistChange>, Problem> {
    let id = list_id(&node, &client, &list, query.tenant.as_deref())?;
    // A prefix is never read as national: `882*` must not block +31882.
    let national = match Pattern::parse(&entry, None) {
        Err(PatternError::NoPlus(_)) if !entry.contains('*') => {
            national_plan(&node, &id).and_then(|plan| plan.read_written(&trunk::compact(&entry)))
        }
        _ => None,
    };
    let entry = national.map_or(entry, |digits| format!("+{digits}"));
    let entry = Pattern::parse(&entry, None).map_err(|error| match error {
        PatternError::NoPlus(text) => Problem::bad_request(format!(
            "`{text}` has no + and country code: write +31612345678, or +882* for a prefix"
        )),
        other => Problem::bad_request(other.to_string()),
    })?;
    let mode = if method == axum::http::Method::DELETE {
        Mode::Remove
    } else {
        Mode::Add
    };
    change(&node, &client, id, (mode, vec![entry]), false).await
}

/// POST /v1/blocklists/{list}.
pub(crate) async fn load(
    State(node): State<NodeHandle>,
    Extension(client): Extension<Client>,
    Path(list): Path<String>,
    Query(query): Query<FileQuery>,
    Extension(upload): Extension<Upload>,
    body: Bytes,
) -> Result<Json<BlocklistChange>, Problem> {
    let id = list_id(&node, &client, &list, query.tenant.as_deref())?;
    let mode = match query.mode.as_deref() {
        None | Some("add") => Mode::Add,
        Some("remove") => Mode::Remove,
        Some("replace") => Mode::Replace,
        Some(_) => {
            return Err(Problem::parameter(
                "mode",
                "`mode` is add, remove or replace",
            ));
        }
    };
    let code = match query.country_code.as_deref().map(str::trim) {
        Some("+" | "") => Some("+".to_owned()),
        other => other.map(international_prefix).transpose()?,
    };
    let options = BlocklistOptions {
        country_code: code,
        columns: query.columns,
        sheet: query.sheet,
        separator: query.separator,
        encoding: query.encoding,
    };
    let skips = query.skip_bad_rows;
    let is_packed = body.starts_with(b"PK");
    let permit = upload
        .permit_up_to(if is_packed {
            ANY_SIZE
        } else {
            MEMORY_PER_BYTE * body.len() + MEMORY_BASE
        })
        .await;
    let entries = permit.run(move |permit| {
        let mut reading = Reading::default();
        let entries = import::read_blocklist(&body, &options, &mut reading, &|bytes| {
            permit.reserve(bytes)
        });
        let entries = entries.map_err(|error| vec![error.to_string()])?;
        reading.problems.truncate(PROBLEMS_MAX);
        if reading.bad_rows == 0 || (skips && !entries.is_empty()) {
            return Ok((entries, reading));
        }
        if !entries.is_empty()
            && let Some(last) = reading.problems.last_mut()
        {
            last.push_str("; --skip-bad-rows loads the good rows");
        }
        Err(reading.problems)
    });
    let (entries, reading) = entries.await?.map_err(Problem::invalid_file)?;
    if entries.is_empty() {
        return Err(Problem::bad_request(
            "the file has no entries, and nothing was changed",
        ));
    }
    let Json(mut done) = change(&node, &client, id, (mode, entries), query.dry_run).await?;
    let skipped = reading
        .problems
        .iter()
        .map(|problem| format!("skipped {problem}"));
    let warnings: Vec<String> = skipped.chain(reading.warnings).collect();
    done.skipped = skips.then_some(reading.bad_rows);
    done.warnings = (!warnings.is_empty()).then_some(warnings);
    Ok(Json(done))
}

/// The plan for national numbers in a tenant's list, unless its trunks are in several countries.
fn national_plan(node: &NodeHandle, list: &ListId) -> Option<&'static NationalPlan> {
    let tenant = list.tenant.as_ref()?;
    let all = node.cluster().read(|state| state.resources().clone());
    if let Some(country) = &all.tenants.get(tenant)?.country {
        return NationalPlan::of(country);
    }
    let mut plans = all
        .mentions(Kind::Tenant, tenant)
        .filter(|by| by.kind == Kind::Trunk)
        .filter_map(|by| DialPlan::new(&all, all.trunks.get(by.name.as_str())?).national_plan());
    let first = plans.next()?;
    plans
        .all(|plan| plan.country == first.country)
        .then_some(first)
}

/// The list that a request is about.
fn list_id(
    node: &NodeHandle,
    client: &Client,
    list: &str,
    tenant: Option<&str>,
) -> Result<ListId, Problem> {
    let kind = ListKind::from_word(list)
        .ok_or_else(|| Problem::not_found("the block lists are callers and destinations"))?;
    let Some(name) = tenant else {
        return Ok(ListId {
            tenant: client.tenant.clone(),
            kind,
        });
    };
    let found = node.cluster().read(|state| {
        state
            .resources()
            .tenants
            .get(name)
            .map(|tenant| tenant.name.clone())
    });
    match found.filter(|tenant| client.can_see(Some(tenant))) {
        None => Err(Problem::not_found(format!(
            "no tenant is called {}",
            trunk::clipped(name)
        ))),
        tenant => Ok(ListId { tenant, kind }),
    }
}

async fn change(
    node: &NodeHandle,
    client: &Client,
    id: ListId,
    (mode, entries): (Mode, Vec<Pattern>),
    dry_run: bool,
) -> Result<Json<BlocklistChange>, Problem> {
    require_version(node).await?;
    let all = node
        .cluster()
        .read(|state| state.resources().blocklists.clone());
    let list = all.list(&id);
    let old = all.list(&id);
    let (add, remove) = blocking::off_thread(move || difference(&old, mode, entries)).await?;
    let added = add.len();
    let removed = remove.len();
    let total = list.count() + added - removed;
    if added > removed {
        let (count, limit) = match client.tenant {
            Some(_) if total > TENANT_ENTRIES_MAX => (total, TENANT_ENTRIES_MAX),
            _ => (all.count() + added - removed, Blocklists::ENTRIES_MAX),
        };
        if count > limit {
            return Err(Problem::conflict(format!(
                "this would make {count} entries, and the limit is {limit}"
            )));
        }
    }
    if !dry_run {
        let cluster = client.cluster_for(node, &id.tenant);
        let result = commit_in_parts(&cluster, &id, &add, &remove).await;
        audit_change(node, client, &id, &add, &remove, result.is_ok()).await;
        result?;
    }
    Ok(Json(BlocklistChange {
        added,
        removed,
        total,
        skipped: None,
        warnings: None,
    }))
}

/// The entries to add to a list and to remove from it. `entries` is sorted.
fn difference(list: &Blocklist, mode: Mode, entries: Vec<Pattern>) -> (Vec<Pattern>, Vec<Pattern>) {
    let remove = match mode {
        Mode::Add => Vec::new(),
        Mode::Remove => entries
            .iter()
            .copied()
            .filter(|entry| list.contains(*entry))
            .collect(),
        Mode::Replace => list
            .clone()
            .page("", None)
            .filter(|entry| entries.binary_search(entry).is_err())
            .collect(),
    };
    (
        entries
            .into_iter()
            .filter(|entry| mode != Mode::Remove && !list.contains(*entry))
            .collect(),
        remove,
    )
}

/// Commits a change part by part, so that commands of calls go in between. Additions come first: a number that both the
/// old and the new list match is blocked throughout.
async fn commit_in_parts(
    cluster: &cluster::Cluster,
    list: &ListId,
    add: &[Pattern],
    remove: &[Pattern],
) -> Result<(), Problem> {
    for (entries, adds) in [(add, true), (remove, false)] {
        for part in entries.chunks(ListChange::ENTRIES_MAX) {
            let (add, remove) = if adds {
                (part.to_vec(), Vec::new())
            } else {
                (Vec::new(), part.to_vec())
            };
            let order = await_commit(cluster.change_blocklist(ListChange {
                list: list.clone(),
                add,
                remove,
            }))
            .await;
            let outcome = order.map_err(|_| {
                Problem::new(
                    Code::Undecided,
                    "no majority of the voters can be reached, and a part may have been applied: send it again. \
                     `banyan node status` shows which voters are missing",
                )
            })?;
            outcome
                .ok_or_else(fenced)?
                .map_err(|error| Problem::conflict(error.to_string()))?;
        }
    }
    Ok(())
}

/// Records a change in the audit log: a few entries by name, more by their count.
async fn audit_change(
    node: &NodeHandle,
    client: &Client,
    list: &ListId,
    add: &[Pattern],
    remove: &[Pattern],
    is_complete: bool,
) {
    for (what, entries) in [("added", add), ("removed", remove)] {
        let named = match entries.len() {
            0 => continue,
            1..=5 => entries
                .iter()
                .map(Pattern::to_string)
                .collect::<Vec<_>>()
                .join(" "),
            count => format!("{count} entries"),
        };
        let what = if is_complete {
            format!("{what} {named}")
        } else {
            format!("{what} a part of {named}")
        };
        let name = list.tenant.as_ref().map_or_else(
            || list.kind.to_string(),
            |tenant| format!("{} of {tenant}", list.kind),
        );
        client
            .audit(node, &what, "blocklist", &name, list.tenant.as_ref())
            .await;
    }
}

/// The most memory that a byte of a text file takes until its entries are stored, and what any file takes.
const MEMORY_PER_BYTE: usize = 70;
const MEMORY_BASE: usize = 64 << 10;
/// The maximum number of bad lines that are reported.
const PROBLEMS_MAX: usize = 20;
const PAGE_MAX: usize = 100_000;
/// The most entries to which a tenant's token can fill one list.
const TENANT_ENTRIES_MAX: usize = 100_000;
