//! Searches CDRs and streams them as they are read. Blocking threads read one chunk at a time, after the client has
//! taken the previous one. The number of chunks in flight is limited across all clients, so that the HTTP thread can
//! serve other requests.

pub(crate) mod routes;
mod schema;
mod step_filter;

use std::sync::Arc;
use std::time::Duration;

use axum::Extension;
use axum::body::{Body, Bytes};
use axum::extract::{Path, Query, State};
use axum::http::{HeaderValue, header};
use axum::response::{IntoResponse, Json, Response};
use cluster::{CdrFilter, CdrSearch, ProjectionError};
use machine::WallTime;
use node::NodeHandle;
use serde_json::Value;
use thiserror::Error;
use tokio::sync::{AcquireError, OwnedSemaphorePermit, Semaphore};

use crate::access::Client;
use crate::http::{blocking, time};
use crate::problem::Problem;
use crate::record::Record;
use crate::view::{self, RecordView, TenantView};
use step_filter::StepFilter;

/// The default `limit`.
const LIMIT_DEFAULT: usize = 1_000;

/// The accepted query parameters.
pub(crate) const PARAMETERS: &[&str] = &[
    "after",
    "before",
    "since",
    "until",
    "limit",
    "newest",
    "trunk",
    "tenant",
    "gateway",
    "number",
    "status",
    "bad_audio",
    "outcome",
    "queue",
    "takeover",
    "call_id",
    "id",
];

/// Permits to read one chunk each, granted in FIFO order.
#[derive(Clone)]
pub(crate) struct ReadPermits(Arc<Semaphore>);

impl Default for ReadPermits {
    fn default() -> ReadPermits {
        ReadPermits(Arc::new(Semaphore::new(READERS_MAX)))
    }
}

/// The start of a response body.
const BODY_PREFIX: &str = "{\"items\":[";
/// The maximum number of chunks in flight. One thread sends them all, and two keep it busy.
const READERS_MAX: usize = 2;
/// The pause between chunks, so that an export does not starve calls. One list still reaches 30 MB a second.
const CHUNK_PAUSE: Duration = Duration::from_millis(4);

/// GET /v1/cdrs.
pub(crate) async fn list(
    State(node): State<NodeHandle>,
    Extension(read_permits): Extension<ReadPermits>,
    Extension(client): Extension<Client>,
    Query(query): Query<Vec<(String, String)>>,
) -> Result<Response, Problem> {
    let tenant = query
        .iter()
        .find(|(name, _)| name == "tenant")
        .map(|(_, value)| value.as_str());
    let filter = restrict_to_client(&node, read(&query, node.wall())?, &client, tenant)?;
    // The filter would reveal which of the provider's gateways carried a tenant's call.
    if let Some(name) = &filter.gateway
        && !node
            .cluster()
            .read(|state| client.can_see_gateway(name, state.resources()))
    {
        return Err(Problem::forbidden(
            "a tenant's token finds records only by the tenant's own gateways".to_owned(),
        ));
    }
    let is_newest = filter.after.is_none() && (filter.since.is_none() || filter.takes_newest);
    let mut search = node.cluster().search_cdrs(&filter);
    let view = RecordView::new(&filter, TenantView::of(&node, &client));
    if let Some(wanted) = StepFilter::read(&query, &view)? {
        search.require(move |line| wanted.has(line));
    }
    // Read the first chunk before responding, so that a failure becomes an error response.
    let Chunk { search, lines, .. } = read_permits
        .next_lines(search, &view, BODY_PREFIX, Duration::ZERO)
        .await
        .map_err(|error| Problem::internal(error.to_string()))?;
    let first = Some(lines.unwrap_or_else(|| BODY_PREFIX.into()));
    let begin = Listing {
        read_permits,
        search,
        view,
        first,
        is_newest,
        is_finished: false,
    };
    let body = Body::from_stream(futures::stream::try_unfold(begin, Listing::next_piece));
    let kind = HeaderValue::from_static("application/json");
    Ok(([(header::CONTENT_TYPE, kind)], body).into_response())
}

/// Limits a filter to the client's tenant, or else to the one that it asks for.
fn restrict_to_client(
    node: &NodeHandle,
    filter: CdrFilter,
    client: &Client,
    asked: Option<&str>,
) -> Result<CdrFilter, Problem> {
    let tenant = view::requested_tenant(node, client, asked)?;
    Ok(CdrFilter {
        tenant,
        includes_received: true,
        hides_withheld: client.tenant.is_some(),
        ..filter
    })
}

/// GET /v1/cdrs/{id}.
pub(crate) async fn by_id(
    State(node): State<NodeHandle>,
    Extension(read_permits): Extension<ReadPermits>,
    Extension(client): Extension<Client>,
    Path(id): Path<String>,
) -> Result<Json<Value>, Problem> {
    let filter = CdrFilter {
        call_id: Some(id.clone()),
        limit: Some(1),
        ..CdrFilter::default()
    };
    find(&node, &read_permits, &client, filter, None)
        .await?
        .pop()
        .map(Json)
        .ok_or_else(|| Problem::not_found(format!("no call detail record has the id {id}")))
}

/// The record of a call's id or a Call-ID, as the client sees it.
pub(crate) async fn of_call(
    node: &NodeHandle,
    read_permits: ReadPermits,
    client: &Client,
    id: String,
) -> Result<Record, Problem> {
    let client = Extension(client.clone());
    let Json(item) = by_id(
        State(node.clone()),
        Extension(read_permits),
        client,
        Path(id),
    )
    .await?;
    typed(&item)
}

pub(crate) fn typed(item: &Value) -> Result<Record, Problem> {
    Record::of(item).map_err(|error| Problem::internal(format!("a CDR can't be read: {error}")))
}

/// The few records that a filter selects, oldest first, as the client sees them. `tenant` is the one that it asks for.
pub(crate) async fn find(
    node: &NodeHandle,
    read_permits: &ReadPermits,
    client: &Client,
    filter: CdrFilter,
    tenant: Option<&str>,
) -> Result<Vec<Value>, Problem> {
    let filter = restrict_to_client(node, filter, client, tenant)?;
    let view = RecordView::new(&filter, TenantView::of(node, client));
    let mut search = node.cluster().search_cdrs(&filter);
    let mut found = Vec::new();
    while filter.limit.is_none_or(|limit| found.len() < limit) {
        let chunk = read_permits
            .next_lines(search, &view, "[", Duration::ZERO)
            .await
            .map_err(|error| Problem::internal(error.to_string()))?;
        let Some(mut lines) = chunk.lines else { break };
        lines.push(b']');
        found.extend(serde_json::from_slice::<Vec<Value>>(&lines).unwrap_or_default());
        search = chunk.search;
    }
    Ok(found)
}

/// A response in progress, `{"items": […], "next": …}`.
struct Listing {
    read_permits: ReadPermits,
    search: CdrSearch,
    view: RecordView,
    /// The chunk read before the response began, until it is sent.
    first: Option<Vec<u8>>,
    is_newest: bool,
    is_finished: bool,
}

/// One chunk and its permit, which is released on drop.
struct Chunk {
    search: CdrSearch,
    /// `None` at the end of the search.
    lines: Option<Vec<u8>>,
    _permit: OwnedSemaphorePermit,
}

/// Why a search can't continue.
#[derive(Debug, Error)]
enum SearchError {
    #[error(transparent)]
    Closed(#[from] AcquireError),
    #[error("the search failed; see the node's log")]
    Panicked,
    #[error(transparent)]
    Read(#[from] ProjectionError),
}

impl Listing {
    /// The next piece of the response.
    async fn next_piece(mut self) -> Result<Option<(Bytes, Listing)>, SearchError> {
        if self.is_finished {
            return Ok(None);
        }
        if let Some(first) = self.first.take() {
            return Ok(Some((first.into(), self)));
        }
        // Release the permit once the chunk is handed over, so that a stalled client does not block others.
        let Chunk {
            search,
            lines,
            _permit,
        } = self
            .read_permits
            .next_lines(self.search, &self.view, ",", CHUNK_PAUSE)
            .await
            .inspect_err(|why| {
                tracing::error!(%why, "aborted a list of call detail records");
            })?;
        self.is_finished = lines.is_none();
        let next = if self.is_newest { None } else { search.next() };
        let lines =
            lines.unwrap_or_else(|| format!("],\"next\":{}}}", Value::from(next)).into_bytes());
        Ok(Some((lines.into(), Listing { search, ..self })))
    }
}

impl ReadPermits {
    /// Searches until there are lines, or no more. The lines are prefixed with `before` and joined
    /// with commas here, to keep that work off the HTTP thread.
    async fn next_lines(
        &self,
        mut search: CdrSearch,
        view: &RecordView,
        before: &'static str,
        pause: Duration,
    ) -> Result<Chunk, SearchError> {
        loop {
            // Queue behind the other readers before each step.
            let permit = self.0.clone().acquire_owned().await?;
            tokio::time::sleep(pause).await;
            let view = view.clone();
            let step = move || {
                let found = search
                    .step()
                    .map(|lines| lines.map(|lines| with_commas(view.render(&lines), before)));
                (search, found)
            };
            let (resumed, found): (_, Result<_, ProjectionError>) = blocking::run(step)
                .await
                .map_err(|_| SearchError::Panicked)?;
            let lines = found?;
            search = resumed;
            if lines.as_ref().is_none_or(|lines| !lines.is_empty()) {
                return Ok(Chunk {
                    search,
                    lines,
                    _permit: permit,
                });
            }
        }
    }
}

fn with_commas(mut lines: Vec<u8>, before: &str) -> Vec<u8> {
    if lines.pop_if(|last| *last == b'\n').is_some() {
        // A line of JSON contains no raw newline.
        for byte in &mut lines {
            if *byte == b'\n' {
                *byte = b',';
            }
        }
        lines.splice(0..0, before.bytes());
    }
    lines
}

/// Parses the query into a filter.
fn read(query: &[(String, String)], now: WallTime) -> Result<CdrFilter, Problem> {
    let mut filter = CdrFilter {
        limit: Some(LIMIT_DEFAULT),
        ..CdrFilter::default()
    };
    for (n, (name, value)) in query.iter().enumerate() {
        if query.iter().take(n).any(|(before, _)| before == name) {
            return Err(Problem::parameter(name, format!("{name} is given twice")));
        }
        let text = || Some(value.clone());
        let wrong = |what: &str| {
            Problem::parameter(
                name,
                format!("{name}: `{}` is not {what}", truncated(value)),
            )
        };
        let parse_time = || {
            time::read_past(value, now).map(Some).ok_or_else(|| {
                wrong(&format!(
                    "{}, or a time span back from now such as 1h",
                    time::FORMATS
                ))
            })
        };
        match name.as_str() {
            "after" => {
                filter.after = Some(
                    value
                        .parse()
                        .map_err(|_| wrong("the seq of a record, a number"))?,
                );
            }
            "before" => {
                filter.before = Some(
                    value
                        .parse()
                        .map_err(|_| wrong("the seq of a record, a number"))?,
                );
            }
            "since" => filter.since = parse_time()?,
            "until" => filter.until = parse_time()?,
            "limit" => {
                filter.limit = Some(value.parse().map_err(|_| wrong("a number of records"))?)
            }
            "newest" => filter.takes_newest = value.parse().map_err(|_| wrong("true or false"))?,
            "trunk" => filter.trunk = text(),
            // These depend on the client.
            "tenant" | "outcome" | "queue" | "takeover" => {}
            "gateway" => filter.gateway = text(),
            "number" => filter.number = text(),
            "status" => {
                let expected = "a SIP status as 486, or a class of them as 4xx";
                filter.status = Some(statuses(value).ok_or_else(|| wrong(expected))?);
            }
            "bad_audio" => {
                filter.only_bad_audio = value.parse().map_err(|_| wrong("true or false"))?
            }
            "call_id" => filter.call_id = text(),
            "id" => filter.id = text(),
            unknown => {
                let hint = config::nearest_hint(unknown, PARAMETERS);
                return Err(Problem::bad_request(format!(
                    "there is no parameter `{}`; {hint}",
                    truncated(unknown)
                )));
            }
        }
    }
    Ok(filter)
}

/// `486`, or `4xx`: from 400 to 499.
fn statuses(text: &str) -> Option<(u16, u16)> {
    if let Some(class) = text.strip_suffix("xx").or_else(|| text.strip_suffix("XX")) {
        let class: u16 = class.parse().ok().filter(|class| (1..=6).contains(class))?;
        return Some((class * 100, class * 100 + 99));
    }
    let status = text
        .parse()
        .ok()
        .filter(|status| (100..700).contains(status))?;
    Some((status, status))
}

/// Shortens a text for an error message.
fn truncated(text: &str) -> String {
    text.chars().take(40).filter(|c| !c.is_control()).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn asked(query: &[(&str, &str)]) -> Result<CdrFilter, String> {
        let query: Vec<_> = query
            .iter()
            .map(|(name, value)| ((*name).to_owned(), (*value).to_owned()))
            .collect();
        read(&query, WallTime(1_795_237_200_000)).map_err(|problem| format!("{problem:?}"))
    }

    #[test]
    fn an_invalid_query_gets_the_expected_format() {
        let error_of = |query: &[(&str, &str)]| asked(query).unwrap_err();
        assert!(
            error_of(&[("sinse", "2026-11-21")])
                .contains("no parameter `sinse`; did you mean `since`?")
        );
        assert!(
            error_of(&[("since", "yesterday")])
                .contains("`yesterday` is not a time as 2026-11-21T05:00:00Z")
        );
        assert!(error_of(&[("after", "-1")]).contains("the seq of a record"));
        assert!(error_of(&[("limit", "many")]).contains("a number of records"));
        assert!(error_of(&[("trunk", "a"), ("trunk", "b")]).contains("trunk is given twice"));
        for wrong in ["", "99", "700", "7xx", "xx", "4x", "busy"] {
            assert!(
                error_of(&[("status", wrong)]).contains("a SIP status as 486"),
                "{wrong}"
            );
        }
    }

    #[test]
    fn a_status_stands_for_itself_and_a_class_for_a_hundred() {
        let status = |text| asked(&[("status", text)]).unwrap().status;
        assert_eq!(
            (status("486"), status("4xx")),
            (Some((486, 486)), Some((400, 499)))
        );
        assert_eq!(asked(&[]).unwrap().limit, Some(1_000));
    }

    #[test]
    fn a_time_may_be_a_span_a_month_or_without_an_offset() {
        let since = |text| {
            asked(&[("since", text)])
                .unwrap()
                .since
                .map(WallTime::to_rfc3339)
                .unwrap()
        };
        // The time of `asked` is 2026-11-21T05:00:00Z.
        assert_eq!(since("1h30m"), "2026-11-21T03:30:00.000Z");
        assert_eq!(since("2026-12"), "2026-12-01T00:00:00.000Z");
        assert_eq!(since("2026-12-26 08:00"), "2026-12-26T08:00:00.000Z");
        assert_eq!(since("2026-12-26 08:00 01:00"), "2026-12-26T07:00:00.000Z");
        for wrong in ["2026-13", "2026", "1 hour", "12/26"] {
            assert!(asked(&[("since", wrong)]).is_err(), "{wrong}");
        }
    }
}
