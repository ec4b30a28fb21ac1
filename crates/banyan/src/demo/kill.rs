//! Finds the node that holds the live calls, and kills it.

use std::io::IsTerminal;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};

use api::response::HomeRow;
use peer::load::Progress;
use serde::Serialize;

use super::POLL;
use super::environment::Environment;
use super::nodes::Nodes;
use crate::failure::{Failure, Result};

/// The node that was killed.
#[derive(Debug, Clone, PartialEq, Serialize)]
pub(super) struct Killed {
    /// Its id.
    pub(super) node: u64,
    /// The home of the calls that it held.
    pub(super) home: String,
    /// The number of calls that it held.
    pub(super) calls: u64,
    /// The time since the first call.
    pub(super) after_s: f64,
}

/// Waits for the middle of the run, asks the cluster who holds the calls, and kills that node. None: the run was
/// over before.
///
/// # Errors
/// The cluster does not answer, or the node can't be killed.
#[allow(clippy::disallowed_methods)] // the demo runs in real time
pub(super) fn kill_busiest_at(
    environment: &Environment,
    nodes: &Nodes,
    middle: Duration,
    progress: &Progress,
    is_over: &AtomicBool,
) -> Result<Option<Killed>> {
    let mut began = None;
    while !is_over.load(Ordering::Relaxed) {
        std::thread::sleep(POLL);
        if began.is_none() && progress.placed.load(Ordering::Relaxed) > 0 {
            began = Some(Instant::now());
        }
        let Some(elapsed) = began
            .map(|at| at.elapsed())
            .filter(|elapsed| *elapsed >= middle)
        else {
            continue;
        };
        let Some((node, home, calls)) = busiest(&environment.first().homes()?) else {
            continue;
        };
        nodes.kill(node)?;
        let after_s = (elapsed.as_secs_f64() * 10.0).round() / 10.0;
        announce(&format!(
            "{after_s} s: node {node} held {home} and {calls} live calls; it was killed with SIGKILL"
        ));
        return Ok(Some(Killed {
            node,
            home,
            calls,
            after_s,
        }));
    }
    Ok(None)
}

/// The node and home with the most calls, and their count.
fn busiest(homes: &[HomeRow]) -> Option<(u64, String, u64)> {
    let used = homes.iter().filter(|home| home.calls > 0);
    used.filter_map(|home| Some((home.holder?, home.name.clone(), home.calls as u64)))
        .max_by_key(|(.., calls)| *calls)
}

fn announce(line: &str) {
    // The progress bar draws itself anew below.
    let clear = if std::io::stderr().is_terminal() {
        "\r\u{1b}[2K"
    } else {
        ""
    };
    eprintln!("{clear}{line}");
}

/// The error for a node that holds the calls but is not one of the demo's.
pub(super) fn unknown(node: u64) -> Failure {
    Failure::General(format!(
        "node {node} holds the calls and is not one of the demo's nodes"
    ))
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::json;

    #[test]
    fn the_holder_of_most_calls_is_found() {
        let home = |holder: Option<u64>, name: &str, calls: u64| -> HomeRow {
            crate::client::typed(&json!({"holder": holder, "name": name, "calls": calls})).unwrap()
        };
        let homes = [
            home(Some(1), "a", 1),
            home(Some(2), "b", 2),
            home(None, "c", 3),
        ];
        assert_eq!(busiest(&homes), Some((2, "b".to_owned(), 2)));
        assert_eq!(busiest(&[home(Some(1), "a", 0)]), None);
    }
}
