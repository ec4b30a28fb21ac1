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
use trunk::{Answer, Cached, Names, Question, Records};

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
}

#[derive(Default)]
struct State {
    names: Names,
    /// The queries in flight, with the look-ups that wait for each.
    queries: BTreeMap<Question, Vec<oneshot::Sender<Records>>>,
    /// The answers that were used since `take_used`.
    used: BTreeMap<Question, Records>,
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
            servers: self.servers.past_denials()?,
            state: self.state_past_denials.clone(),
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
            Cached::Expired(records) => Some((records, deadline)),
            Cached::Failing(records) => Some((records, self.clock.now())),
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

    /// Sends a query whose answer is not cached here.
    pub(crate) fn query_uncached(&self, question: Question) -> BoxFuture<'static, Answer> {
        self.servers.look_up(question)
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
        let mut state = lock(&self.state);

        let is_resolved = matches!(answer, Answer::Resolved(..));
        let is_partial = matches!(answer, Answer::Partial { .. });
        let records = state.names.insert(self.clock.now(), &question, answer);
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
        let records = self.look_up(question, self.deadline());
        Box::pin(async move { records.await.addresses })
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
const USED_MAX: usize = 256;
