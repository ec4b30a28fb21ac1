//! Chooses among the answers of several name servers. All are asked at once, so that a dead one costs little time, but their
//! order decides (resolv.conf(5)): an inside server has names that a public one denies. If that order leaves a target no
//! address, it is looked up again past the denials, since the public server may be the first.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering::Relaxed};
use std::time::Duration;

use futures::stream::FuturesUnordered;
use futures::{FutureExt as _, StreamExt as _};
use tokio::task::JoinHandle;
use tokio::time::{Instant, timeout_at};
use trunk::{Answer, Records};

/// Whether a name server responds.
#[derive(Default)]
pub(super) struct Responsiveness {
    responses: AtomicU64,
    /// A query has timed out, and the server has sent nothing since that began.
    is_silent: AtomicBool,
}

/// What a server's denial of a name means.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) enum Denial {
    /// The servers after it do not count.
    #[default]
    Decides,
    /// It counts only if no server sends records within this time.
    Yields(Duration),
}

/// A query to one server.
pub(super) struct Query {
    answer: JoinHandle<Answer>,
    was_silent: bool,
}

impl Responsiveness {
    /// Runs a query to its end, even if its answer is not needed, to learn whether the server responds.
    pub(super) fn start(
        self: &Arc<Self>,
        query: impl Future<Output = Answer> + Send + 'static,
    ) -> Query {
        let server = self.clone();
        let was_silent = self.is_silent.load(Relaxed);
        let responses = self.responses.load(Relaxed);
        let began = Instant::now();
        let answer = tokio::spawn(async move {
            let answer = query.await;
            if answer != Answer::Failed || began.elapsed() < RECORDS_WAIT {
                server.responses.fetch_add(1, Relaxed);
            }
            server
                .is_silent
                .store(server.responses.load(Relaxed) == responses, Relaxed);
            answer
        });
        Query { answer, was_silent }
    }
}

/// The answer of the first server that does not fail (RFC 1034 §5.3.3). Records may overtake a slow server; a negative
/// answer only a silent one.
pub(super) async fn answer_in_order(queries: Vec<Query>, denial: Denial) -> Answer {
    let began = Instant::now();
    let mut servers = Vec::new();
    let mut pending = FuturesUnordered::new();
    for (index, Query { answer, was_silent }) in queries.into_iter().enumerate() {
        servers.push(if was_silent {
            Progress::Silent
        } else {
            Progress::Awaited
        });
        pending.push(answer.map(move |answer| (index, answer.unwrap_or(Answer::Failed))));
    }
    loop {
        let best = match denial {
            Denial::Decides => choose(&servers),
            Denial::Yields(wait) => choose_past_denials(&servers, wait),
        };
        let next = match best {
            Some((answer, Duration::ZERO)) => return answer,
            Some((answer, wait)) => match timeout_at(began + wait, pending.next()).await {
                Ok(next) => next,
                Err(_) => return answer,
            },
            None => pending.next().await,
        };
        let Some((index, answer)) = next else {
            return Answer::Failed;
        };
        servers[index] = Progress::Done(answer);
    }
}

#[derive(Clone)]
enum Progress {
    Awaited,
    Silent,
    Done(Answer),
}

/// The best answer so far, and how long the servers before it have in all. `None`: there is none, or they must end first.
fn choose(servers: &[Progress]) -> Option<(Answer, Duration)> {
    let mut wait = Duration::ZERO;
    let mut is_awaited = false;
    for (index, server) in servers.iter().enumerate() {
        match server {
            Progress::Awaited => {
                is_awaited = true;
                wait = RECORDS_WAIT;
            }
            Progress::Silent => wait = wait.max(SILENT_WAIT),
            Progress::Done(Answer::Resolved(records, ttl)) => {
                if is_awaited && *records == Records::default() {
                    return None;
                }
                let ttl = if index == 0 {
                    *ttl
                } else {
                    FALLBACK_TTL_MAX.min(*ttl)
                };
                return Some((Answer::Resolved(records.clone(), ttl), wait));
            }
            Progress::Done(_) => {}
        }
    }
    None
}

/// Like [`choose`], but a denial counts as a failure while any server has records, or may still send some.
fn choose_past_denials(servers: &[Progress], denial_wait: Duration) -> Option<(Answer, Duration)> {
    let without_denials: Vec<Progress> = servers
        .iter()
        .map(|server| match server {
            Progress::Done(Answer::Resolved(records, _)) if *records == Records::default() => {
                Progress::Done(Answer::Failed)
            }
            other => other.clone(),
        })
        .collect();
    if let Some(found) = choose(&without_denials) {
        return Some(found);
    }
    let (Answer::Resolved(none, mut ttl), mut wait) = choose(servers)? else {
        return None;
    };
    for server in servers {
        match server {
            Progress::Done(Answer::Resolved(_, other)) => ttl = ttl.min(*other),
            Progress::Done(_) => ttl = ttl.min(FALLBACK_TTL_MAX),
            Progress::Silent => {
                ttl = ttl.min(FALLBACK_TTL_MAX);
                wait = wait.max(SILENT_WAIT);
            }
            Progress::Awaited => {
                ttl = ttl.min(FALLBACK_TTL_MAX);
                wait = wait.max(denial_wait);
            }
        }
    }
    Some((Answer::Resolved(none, ttl), wait))
}

/// How long the records of a later server wait for an earlier one.
const RECORDS_WAIT: Duration = Duration::from_millis(500);
/// How long any answer waits for a server that has been silent, which may be back.
const SILENT_WAIT: Duration = Duration::from_millis(50);
/// The longest TTL of a later server's answer, so that the first one decides again soon after it recovers.
const FALLBACK_TTL_MAX: Duration = Duration::from_secs(5);

#[cfg(test)]
mod tests {
    use super::*;

    fn found(hosts: &[u8], ttl_s: u64) -> Answer {
        let addresses = hosts.iter().map(|last| [192, 0, 2, *last].into()).collect();
        Answer::Resolved(
            Records {
                addresses,
                ..Records::default()
            },
            Duration::from_secs(ttl_s),
        )
    }

    #[tokio::test(start_paused = true)]
    async fn the_first_server_decides_unless_it_fails() {
        let servers: [Arc<Responsiveness>; 2] = Default::default();
        // The second server answers at once.
        for (first, after_ms, second, expected, expected_ms) in [
            (
                found(&[1], 60),
                1_500,
                found(&[], 60),
                found(&[1], 60),
                1_500,
            ),
            (found(&[1], 60), 30, found(&[2], 60), found(&[1], 60), 30),
            (found(&[], 60), 30, found(&[2], 60), found(&[], 60), 30),
            (found(&[1], 60), 900, found(&[2], 60), found(&[2], 5), 500),
            (Answer::Failed, 30, Answer::Failed, Answer::Failed, 30),
            // Only one query waits for a silent server, until that responds again.
            (Answer::Failed, 2_000, found(&[], 60), found(&[], 5), 2_000),
            (Answer::Failed, 2_000, found(&[], 60), found(&[], 5), 50),
            (found(&[1], 60), 200, found(&[], 60), found(&[], 5), 50),
            (found(&[1], 60), 200, found(&[], 60), found(&[1], 60), 200),
        ] {
            let began = Instant::now();
            let slow = tokio::time::sleep(Duration::from_millis(after_ms)).map(move |()| first);
            let queries = vec![
                servers[0].start(slow),
                servers[1].start(std::future::ready(second)),
            ];
            let answer = answer_in_order(queries, Denial::Decides).await;
            assert_eq!(
                (answer, began.elapsed().as_millis()),
                (expected, expected_ms)
            );
            tokio::time::sleep(Duration::from_secs(5)).await;
        }
    }

    #[tokio::test(start_paused = true)]
    async fn a_denial_that_yields_waits_a_second_for_later_records() {
        let servers: [Arc<Responsiveness>; 2] = Default::default();
        // The first server answers at once.
        for (first, second, after_ms, expected, expected_ms) in [
            (found(&[1], 60), found(&[2], 60), 30, found(&[1], 60), 0),
            (found(&[], 60), found(&[2], 60), 900, found(&[2], 5), 900),
            (found(&[], 60), found(&[], 20), 30, found(&[], 20), 30),
            (found(&[], 60), Answer::Failed, 2_000, found(&[], 5), 1_000),
            (found(&[], 60), Answer::Failed, 2_000, found(&[], 5), 50),
        ] {
            let began = Instant::now();
            let slow = tokio::time::sleep(Duration::from_millis(after_ms)).map(move |()| second);
            let queries = vec![
                servers[0].start(std::future::ready(first)),
                servers[1].start(slow),
            ];
            let answer = answer_in_order(queries, Denial::Yields(Duration::from_secs(1))).await;
            assert_eq!(
                (answer, began.elapsed().as_millis()),
                (expected, expected_ms)
            );
            tokio::time::sleep(Duration::from_secs(5)).await;
        }
    }
}
