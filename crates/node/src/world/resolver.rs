//! The node's one resolver, for SIP, bots and look-ups: a cache, one query at a time for each question, and stale records
//! while name servers fail (RFC 8767).

use std::collections::BTreeMap;
use std::net::IpAddr;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use env::{BoxFuture, Clock, Hosts, Spawn};
use futures::future::{Either, select};
use machine::Instant;
use tokio::sync::oneshot;
use trunk::locate::RecordKind;
use trunk::{AddressFamily, Answer, Cached, Names, Question, Records};

use crate::{Resolve, lock};

/// A caching resolver. Its clones share the cache.
#[derive(Clone)]
pub struct Resolver {
    servers: Arc<dyn Resolve>,
    clock: Arc<dyn Clock>,
    spawn: Arc<dyn Spawn>,
    state: Arc<Mutex<State>>,
    /// The state of [`Resolver::past_denials`], which has other answers to the same questions.
    state_past_denials: Arc<Mutex<State>>,
    /// If this resolver makes the second pass: the state of the first.
    first_pass: Option<Arc<Mutex<State>>>,
}

#[derive(Default)]
struct State {
    names: Names,
    /// The queries in flight, with the look-ups that wait for each.
    queries: BTreeMap<Question, Vec<oneshot::Sender<Records>>>,
    /// The answers that were used since `take_used`.
    used: BTreeMap<Question, Records>,
    /// When the recent queries failed that left nothing in the cache. Their lack of records is no denial.
    unanswered: BTreeMap<Question, Instant>,
}

impl State {
    fn note_use(&mut self, question: &Question, records: &Records) {
        if self.used.len() < USED_MAX && !self.used.contains_key(question) {
            self.used.insert(question.clone(), records.clone());
        }
    }
}

impl Resolver {
    /// A resolver with an empty cache, whose queries run as tasks of `spawn`.
    pub fn new(
        servers: Arc<dyn Resolve>,
        clock: Arc<dyn Clock>,
        spawn: Arc<dyn Spawn>,
    ) -> Resolver {
        Resolver {
            servers,
            clock,
            spawn,
            state: Arc::default(),
            state_past_denials: Arc::default(),
            first_pass: None,
        }
    }

    /// The same resolver with a cache of its own.
    pub(crate) fn with_own_cache(&self) -> Resolver {
        Resolver {
            state: Arc::default(),
            state_past_denials: Arc::default(),
            ..self.clone()
        }
    }

    /// The resolver for a name that this one leaves without an address: it takes a later server's records where an earlier
    /// server has none. `None` if there is only one server.
    pub(crate) fn past_denials(&self) -> Option<Resolver> {
        Some(Resolver {
            servers: self.servers.past_denials(DENIAL_WAIT)?,
            state: self.state_past_denials.clone(),
            first_pass: Some(self.state.clone()),
            ..self.clone()
        })
    }

    /// The time after which a chain of look-ups that begins now takes stale records instead of waiting.
    pub(crate) fn deadline(&self) -> Instant {
        self.clock.now() + STALE_AFTER
    }

    /// The records for a question. After `deadline`, stale ones are returned while the query goes on.
    pub(crate) fn look_up(
        &self,
        question: Question,
        deadline: Instant,
    ) -> BoxFuture<'static, Records> {
        let mut state = lock(&self.state);
        let stale = match state.names.lookup(self.clock.now(), &question) {
            Cached::Usable(records) => {
                // Without records, it may be that no server has ever answered.
                if records != Records::default() {
                    state.note_use(&question, &records);
                }
                return Box::pin(std::future::ready(records));
            }
            // A name that no server knows must not cost every call the wait for a slow one.
            Cached::Expired(records)
                if self.first_pass.is_some() && records == Records::default() =>
            {
                Some((records, deadline.min(self.clock.now() + USUAL_DENIAL_WAIT)))
            }
            Cached::Expired(records) => Some((records, deadline)),
            Cached::Failing(records) => Some((records, self.clock.now())),
            // All servers have just had their time for this question.
            Cached::Unknown if self.is_unanswered_in_first_pass(&question) => {
                return Box::pin(std::future::ready(Records::default()));
            }
            Cached::Unknown => None,
        };
        let (sender, receiver) = oneshot::channel();
        let is_in_flight = state.queries.contains_key(&question);
        state
            .queries
            .entry(question.clone())
            .or_default()
            .push(sender);
        drop(state);
        if !is_in_flight {
            self.spawn
                .spawn("dns", Box::pin(self.clone().query(question, stale)));
        }
        Box::pin(async move { receiver.await.unwrap_or_default() })
    }

    fn is_unanswered_in_first_pass(&self, question: &Question) -> bool {
        self.first_pass
            .as_ref()
            .is_some_and(|first| lock(first).unanswered.contains_key(question))
    }

    /// Sends a query whose answer is not cached here, and for which a denial is a usual result, as in ENUM.
    pub(crate) fn query_uncached(&self, question: Question) -> BoxFuture<'static, Answer> {
        // A public name server that is listed first denies every name of a private tree.
        let servers = self.servers.past_denials(USUAL_DENIAL_WAIT);
        servers.as_ref().unwrap_or(&self.servers).look_up(question)
    }

    /// The answers that were used since the last call.
    pub(crate) fn take_used(&self) -> BTreeMap<Question, Records> {
        std::mem::take(&mut lock(&self.state).used)
    }

    /// Keeps another node's answer for the case that the servers fail, unless this node has a current one.
    pub(crate) fn keep_stale(&self, question: &Question, records: Records) {
        let now = self.clock.now();
        let mut state = lock(&self.state);
        if !matches!(state.names.lookup(now, question), Cached::Usable(known) if known != Records::default())
        {
            state.names.insert_stale(now, question, records);
        }
    }

    async fn query(self, question: Question, stale: Option<(Records, Instant)>) {
        let mut query = self.servers.look_up(question.clone());
        let was_unknown = stale.is_none();
        let answer = match stale {
            None => query.await,
            Some((records, deadline)) => {
                match select(&mut query, self.spawn.sleep_until(deadline)).await {
                    Either::Left((answer, _)) => answer,
                    Either::Right(_) => {
                        let waiting = lock(&self.state)
                            .queries
                            .insert(question.clone(), Vec::new());
                        reply(waiting, &records);
                        query.await
                    }
                }
            }
        };
        let now = self.clock.now();
        let mut state = lock(&self.state);
        state.unanswered.remove(&question);
        if was_unknown && is_unanswered(&answer) {
            state
                .unanswered
                .retain(|_, at| now.since(*at) < UNANSWERED_LIFETIME);
            state.unanswered.insert(question.clone(), now);
        }

        let is_resolved = matches!(answer, Answer::Resolved(..));
        let is_partial = matches!(answer, Answer::Partial { .. });
        let records = state.names.insert(now, &question, answer);
        if is_resolved || (is_partial && !records.addresses.is_empty()) {
            state.note_use(&question, &records);
        }
        reply(state.queries.remove(&question), &records);
    }
}

impl Hosts for Resolver {
    fn addresses(&self, host: &str) -> BoxFuture<'static, Vec<IpAddr>> {
        let host = host.trim_matches(['[', ']']);
        if let Ok(address) = host.parse() {
            return Box::pin(std::future::ready(vec![address]));
        }
        let question = Question {
            name: host.to_ascii_lowercase(),
            kind: RecordKind::Host,
        };
        let records = self.look_up(question.clone(), self.deadline());
        let resolver = self.clone();
        Box::pin(async move {
            let addresses = records.await.addresses;
            if addresses.is_empty()
                && let Some(later) = resolver.past_denials()
            {
                return later.look_up(question, later.deadline()).await.addresses;
            }
            addresses
        })
    }
}

/// Whether all servers have failed. Some never answer AAAA (RFC 4074 §4), so for addresses the A query decides.
fn is_unanswered(answer: &Answer) -> bool {
    match answer {
        Answer::Resolved(..) => false,
        Answer::Partial { failed, .. } => *failed == AddressFamily::V4,
        Answer::Failed => true,
    }
}

fn reply(waiting: Option<Vec<oneshot::Sender<Records>>>, records: &Records) {
    for sender in waiting.into_iter().flatten() {
        // Its call may have ended.
        let _ = sender.send(records.clone());
    }
}

/// The client response timer of RFC 8767 §5. It is shorter than the suggested 1.8 s, since a look-up service has 2 s in all.
const STALE_AFTER: Duration = Duration::from_secs(1);
/// How long a denial waits for the records of a later server in the second pass.
const DENIAL_WAIT: Duration = Duration::from_secs(1);
/// The same where a denial is expected, so that call after call would wait.
const USUAL_DENIAL_WAIT: Duration = Duration::from_millis(50);
/// The shortest time for which a failed query is cached. It is longer than one pass over the name servers.
const UNANSWERED_LIFETIME: Duration = Duration::from_secs(15);
const USED_MAX: usize = 256;

#[cfg(test)]
mod tests {
    use super::*;
    use crate::world::clock::SystemClock;
    use crate::world::runtime::TokioSpawn;

    /// Two name servers, of which the second is dead.
    struct Servers {
        is_first_dead: bool,
        denial_wait: Duration,
    }

    impl Resolve for Servers {
        fn look_up(&self, _: Question) -> BoxFuture<'static, Answer> {
            let (answer, wait) = if self.is_first_dead {
                (Answer::Failed, Duration::from_secs(2))
            } else {
                let denial = Answer::Resolved(Records::default(), Duration::from_secs(5));
                (denial, self.denial_wait)
            };
            Box::pin(async move {
                tokio::time::sleep(wait).await;
                answer
            })
        }

        fn past_denials(&self, denial_wait: Duration) -> Option<Arc<dyn Resolve>> {
            Some(Arc::new(Servers {
                denial_wait,
                ..*self
            }))
        }
    }

    /// How long each of two look-ups of an unknown host takes, in milliseconds, with ten seconds between them.
    async fn waits(is_first_dead: bool) -> Vec<u128> {
        let servers = Arc::new(Servers {
            is_first_dead,
            denial_wait: Duration::ZERO,
        });
        let clock = Arc::new(SystemClock::start());
        let resolver = Resolver::new(servers, clock.clone(), Arc::new(TokioSpawn::new(clock)));
        let mut waits = Vec::new();
        for _ in 0..2 {
            let began = tokio::time::Instant::now();
            assert!(resolver.addresses("gone.example").await.is_empty());
            waits.push(began.elapsed().as_millis());
            tokio::time::sleep(Duration::from_secs(10)).await;
        }
        waits
    }

    #[tokio::test(start_paused = true)]
    async fn a_question_that_no_server_answers_gets_no_second_pass() {
        assert_eq!(waits(true).await, [2_000, 2_000]);
    }

    #[tokio::test(start_paused = true)]
    async fn only_the_first_denial_of_a_name_waits_long_for_later_servers() {
        assert_eq!(waits(false).await, [1_000, 50]);
    }
}
