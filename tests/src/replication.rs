//! Waits until a change has reached all nodes, so that a test may change one node and read another.

use std::io::{self, ErrorKind};

use serde_json::Value;

use crate::http::Response;
use crate::lane::Lane;
use crate::{metrics, wait};

/// Waits until each reachable member has applied all that any of them has applied now.
///
/// `get` sends a GET to the node with an id. A member is reachable if node `origin` lists it as alive and it serves its API.
///
/// # Panics
/// When a node does not catch up.
pub fn await_applied(origin: u8, get: impl Fn(u8, &str) -> io::Result<Response>) {
    if Lane::current() == Lane::Bench {
        return;
    }
    let indexes =
        wait::for_some(|| applied_indexes(origin, &get).ok()).expect("all live nodes respond");
    let target = indexes.iter().max();
    if indexes.iter().min() == target {
        return;
    }
    wait::until(
        &format!("all nodes have applied the highest of {indexes:?}"),
        || {
            applied_indexes(origin, &get)
                .is_ok_and(|applied| applied.iter().all(|index| Some(index) >= target))
        },
    );
}

/// Waits until a cluster uses at least this apply version. A new cluster refuses newer features until then.
///
/// # Panics
/// When it does not.
pub fn await_version(version: u32, get: impl Fn(&str) -> io::Result<Response>) {
    if Lane::current() == Lane::Bench {
        return;
    }
    wait::until(&format!("the apply version is {version}"), || {
        let body = get("/v1/status")
            .map(|answer| answer.body)
            .unwrap_or_default();
        let status: Value = serde_json::from_str(&body).unwrap_or_default();
        status["apply_version"].as_u64() >= Some(version.into())
    });
}

/// The last applied log index of each reachable member. Fails if one is slow or paused, and not evicted yet.
fn applied_indexes(
    origin: u8,
    get: impl Fn(u8, &str) -> io::Result<Response>,
) -> io::Result<Vec<u64>> {
    let body = |id: u8, path: &str| match get(id, path) {
        Ok(Response { status: 200, body }) => Ok(Some(body)),
        // It is still starting, and `wait_ready` will wait for it.
        Ok(Response { status: 503, .. }) => Ok(None),
        Ok(answer) => Err(io::Error::other(answer.body)),
        Err(error) if matches!(error.kind(), ErrorKind::WouldBlock | ErrorKind::TimedOut) => {
            Err(error)
        }
        // The process is not running, or serves only HTTPS.
        Err(_) => Ok(None),
    };
    let mut indexes = Vec::new();
    let Some(members) = body(origin, "/v1/nodes")? else {
        return Ok(indexes);
    };
    let members: Value = serde_json::from_str(&members)?;
    for member in members["items"].as_array().expect("a list of nodes") {
        let id = member["id"].as_u64().expect("a member has an id") as u8;
        if member["alive"] == true
            && let Some(metrics) = body(id, "/metrics")?
        {
            let index = metrics::sum(&metrics, "banyan_log_applied_index")
                .ok_or(ErrorKind::UnexpectedEof)?;
            indexes.push(index as u64);
        }
    }
    Ok(indexes)
}
