//! Portability look-ups: asks redirect servers (RFC 4694) or ENUM (RFC 6116) for the routing numbers of a call.

use std::sync::{Arc, Mutex};
use std::time::Duration;

use call::client_request::ClientRequest;
use call::number_query::{self, NumberInvite};
use env::BoxFuture;
use futures::FutureExt as _;
use futures::future::{Either, join_all};
use machine::Instant;
use sip::Method;
use tokio::sync::oneshot;
use trunk::locate::RecordKind;
use trunk::{Answer, Listing, LookedUp, NumberQuery, Question, SipTarget};

use crate::lock;
use crate::observe::metrics::add;
use crate::sip::client_request::ClientRequests;
use crate::sip::lookups::listings::{Listings, Outcome, Pending};
use crate::sip::lookups::locator::Locator;
use crate::sip::lookups::lookup_cache::until;
use crate::site::Site;
use crate::site::home::Home;

/// Performs portability look-ups, and caches their results.
pub(crate) struct NumberLookups {
    site: Arc<Site>,
    locator: Arc<Locator>,
    requests: Arc<ClientRequests>,
    cache: Mutex<Listings>,
}

/// The home and the context of the call that needs a result.
#[derive(Clone)]
pub(crate) struct Asker {
    pub(crate) home: Arc<Home>,
    pub(crate) context: Arc<call::Context>,
}

/// Results that are all in the cache, or those to wait for.
pub(crate) type Started = Either<Vec<LookedUp>, BoxFuture<'static, Vec<LookedUp>>>;

impl NumberLookups {
    /// Creates it with an empty cache.
    pub(crate) fn new(
        site: Arc<Site>,
        locator: Arc<Locator>,
        requests: Arc<ClientRequests>,
    ) -> NumberLookups {
        NumberLookups {
            site,
            locator,
            requests,
            cache: Mutex::default(),
        }
    }

    /// Starts the look-ups that are not cached, side by side. Redirect servers are asked from the call's address.
    pub(crate) fn start(self: &Arc<Self>, asker: &Asker, queries: Vec<NumberQuery>) -> Started {
        let all: Vec<(Pending, NumberQuery)> = queries
            .into_iter()
            .map(|query| (self.cached_or_start(asker, &query), query))
            .collect();
        let cached = all
            .iter()
            .map(|(lookup, query)| Some(query.ended(lookup.peek()?.0.clone())));
        match cached.collect() {
            Some(results) => Either::Left(results),
            None => {
                let awaited = all
                    .into_iter()
                    .map(|(lookup, query)| lookup.map(move |(result, _)| query.ended(result)));
                Either::Right(join_all(awaited).boxed())
            }
        }
    }

    fn cached_or_start(self: &Arc<Self>, asker: &Asker, query: &NumberQuery) -> Pending {
        let servers = query
            .service
            .servers
            .iter()
            .map(|server| server.uri(&query.user()));
        let service = query.enum_name().unwrap_or_else(|| servers.collect());
        // A shorter `cache` takes effect at once.
        let key = format!("{} {service} {}", query.e164, query.service.cache.as_secs());
        let mut cache = lock(&self.cache);
        cache.get(&key, self.site.now()).unwrap_or_else(|| {
            let lookup = self
                .clone()
                .look_up(asker.clone(), query.clone())
                .boxed()
                .shared();
            cache.insert(key.into(), lookup.clone());
            // It must end even if its call does not wait for it.
            self.site.spawn("number look-up", lookup.clone().map(drop));
            lookup
        })
    }

    async fn look_up(self: Arc<Self>, asker: Asker, query: NumberQuery) -> Outcome {
        add(&self.site.metrics.number_lookups);
        let end = self.site.now() + query.service.timeout;
        let cache = query.service.cache;
        let found = match query.enum_name() {
            Some(name) => until(&self.site, end, self.query_enum(name, &query.e164)).await,
            None => self
                .query_servers(&asker, &query, end)
                .await
                .map(|listing| (listing, cache)),
        };
        match found {
            Ok((listing, ttl)) => (Ok(listing), self.site.now() + ttl.min(cache)),
            Err(why) => {
                add(&self.site.metrics.number_lookup_failures);
                (Err(why.to_string()), Instant::ZERO)
            }
        }
    }

    async fn query_enum(&self, name: String, e164: &str) -> Result<(Listing, Duration), Arc<str>> {
        let question = Question {
            name,
            kind: RecordKind::Naptr,
        };
        match self.site.world.resolver.query_uncached(question).await {
            Answer::Resolved(records, ttl) => {
                let listing = Listing::in_records(e164, &records.naptr);
                Ok((
                    listing.ok_or("the ENUM record has no usable routing number")?,
                    ttl,
                ))
            }
            Answer::Partial { .. } | Answer::Failed => Err("no name server answers".into()),
        }
    }

    async fn query_servers(
        self: &Arc<Self>,
        asker: &Asker,
        query: &NumberQuery,
        end: Instant,
    ) -> Result<Listing, Arc<str>> {
        let servers = &query.service.servers;
        let mut result = Err("there is no server".into());
        for (index, server) in servers.iter().enumerate() {
            let now = self.site.now();
            let end = now + end.since(now) / (servers.len() - index) as u32;
            result = until(&self.site, end, self.query_hosts(asker, server, query, end)).await;
            if result.is_ok() {
                break;
            }
        }
        result
    }

    /// Asks the hosts of a server in turn (RFC 3263 §4.3). A query may have a price, so each gets its share of the time first.
    async fn query_hosts(
        self: &Arc<Self>,
        asker: &Asker,
        server: &SipTarget,
        query: &NumberQuery,
        end: Instant,
    ) -> Result<Listing, Arc<str>> {
        const UNREACHABLE: &str = "the server can't be reached";
        let flows = self.locator.flows_from(&asker.context, server).await;
        let share = end.since(self.site.now()) / flows.len().clamp(1, 3) as u32;
        let mut attempts = Vec::new();
        for flow in flows {
            attempts.push(async move {
                let (sender, receiver) = oneshot::channel();
                self.site.spawn(
                    "number query",
                    self.clone().query_server(
                        asker.clone(),
                        server.clone(),
                        flow,
                        query.clone(),
                        end,
                        sender,
                    ),
                );
                receiver.await.unwrap_or_else(|_| Err(UNREACHABLE.into()))
            });
        }
        let delay = || self.site.world.spawn.sleep_until(self.site.now() + share);
        connect::race(attempts, delay)
            .await
            .unwrap_or_else(|| Err(UNREACHABLE.into()))
    }

    /// Runs one INVITE transaction, which outlasts the wait for its result.
    async fn query_server(
        self: Arc<Self>,
        asker: Asker,
        server: SipTarget,
        flow: call::Flow,
        query: NumberQuery,
        end: Instant,
        sender: oneshot::Sender<Result<Listing, Arc<str>>>,
    ) {
        let Asker { home, context } = asker;
        let user = query.user();
        let series = self.site.random.unique_id();
        let requests = |id, cseq| {
            let request = ClientRequest {
                context: &context,
                id,
                flow,
                target: &server,
                series,
                cseq,
            };
            NumberInvite {
                request,
                user: &user,
            }
        };
        let initial =
            [Method::Invite, Method::Cancel].map(|method| requests(series, 1).initial(method));
        let mut sender = Some(sender);
        let on_final = |response: &sip::Message<'_>| {
            let is_call = response.status().is_some_and(|status| status < 300);
            if let Some(sender) = sender.take() {
                // Nobody waits for a late result.
                let _ = sender.send(
                    number_query::listing(&query.e164, response)
                        .map_err(|error| Arc::from(error.to_string())),
                );
                if is_call {
                    let id = self.site.random.unique_id();
                    let pending = self.requests.clone();
                    let bye = requests(id, 2).after(Method::Bye, response);
                    self.site.spawn("number query", async move {
                        pending.send(id, flow, bye).await;
                    });
                }
            }
            // The ACK of a 2xx is a transaction of its own (RFC 3261 §17.1.1.3).
            let id = if is_call {
                self.site.random.unique_id()
            } else {
                series
            };
            requests(id, 1).after(Method::Ack, response)
        };
        self.requests
            .invite(&home, (series, flow), initial, end, on_final)
            .await;
    }
}
