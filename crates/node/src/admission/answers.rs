//! A cache for the results of external look-ups. Concurrent look-ups of one key share a single request.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use env::BoxFuture;
use futures::FutureExt as _;
use futures::future::{Either, Shared, select};
use machine::Instant;

use crate::site::Site;
use crate::{Page, lock};

/// The result of a look-up, or the reason for its failure.
pub(crate) type Answer<T> = Result<T, Arc<str>>;

/// Cached results by key.
pub(crate) struct Answers<T> {
    good_for: Duration,
    kept: Mutex<BTreeMap<String, Kept<T>>>,
}

struct Kept<T> {
    asked: Instant,
    answer: Shared<BoxFuture<'static, Answer<T>>>,
}

impl<T: Clone + Send + Sync + 'static> Answers<T> {
    /// An empty cache whose entries live for `good_for`.
    pub(crate) fn good_for(good_for: Duration) -> Answers<T> {
        Answers {
            good_for,
            kept: Mutex::default(),
        }
    }

    /// The result for a key. Calls `ask` unless a result is cached or pending.
    pub(crate) fn of(
        &self,
        site: &Site,
        question: &str,
        ask: impl FnOnce() -> BoxFuture<'static, Answer<T>>,
    ) -> Shared<BoxFuture<'static, Answer<T>>> {
        let now = site.now();
        let mut kept = lock(&self.kept);
        if let Some(known) = kept.get(question).filter(|it| self.is_good(it, now)) {
            return known.answer.clone();
        }
        if kept.len() >= KEPT_MAX {
            kept.retain(|_, it| self.is_good(it, now));
        }
        if kept.len() >= KEPT_MAX {
            kept.pop_first();
        }
        let answer = ask().shared();
        kept.insert(
            question.to_owned(),
            Kept {
                asked: now,
                answer: answer.clone(),
            },
        );
        // Completes the look-up even if the caller stops waiting, so that the next call finds the result.
        site.spawn("inquiry", answer.clone().map(drop));
        answer
    }

    /// Drops a result that has turned out wrong, unless it is as new as a cached failure. Returns whether it did.
    pub(crate) fn forget(&self, site: &Site, question: &str) -> bool {
        let mut kept = lock(&self.kept);
        kept.get(question)
            .is_some_and(|it| site.now() >= it.asked + AGAIN)
            && kept.remove(question).is_some()
    }

    fn is_good(&self, it: &Kept<T>, now: Instant) -> bool {
        let good_for = if matches!(it.answer.peek(), Some(Err(_))) {
            AGAIN
        } else {
            self.good_for
        };
        now < it.asked + good_for
    }
}

/// Fetches a page; `None` if it is empty or does not exist.
pub(crate) fn fetch(site: &Site, page: Page) -> BoxFuture<'static, Answer<Option<Vec<u8>>>> {
    match &site.world.documents {
        Some(documents) => documents
            .fetch(page)
            .map(|body| body.map_err(Arc::from))
            .boxed(),
        None => std::future::ready(Ok(None)).boxed(),
    }
}

/// Fetches a page that must exist, from a URL that is not the operator's. A late one still serves the next call.
pub(crate) fn fetch_foreign(
    site: &Site,
    url: &str,
    bytes_max: u64,
) -> BoxFuture<'static, Answer<Vec<u8>>> {
    let page = Page {
        address: url.to_owned(),
        patience: FETCH_TIMEOUT,
        bytes_max,
        is_ours: false,
    };
    fetch(site, page)
        .map(|body| body?.ok_or_else(|| "there is none".into()))
        .boxed()
}

/// A result, if it arrives in time.
pub(crate) async fn until<T>(
    site: &Site,
    end: Instant,
    answer: impl Future<Output = Answer<T>>,
) -> Answer<T> {
    match select(std::pin::pin!(answer), site.world.spawn.sleep_until(end)).await {
        Either::Left((answer, _)) => answer,
        Either::Right(_) => Err("no answer in time".into()),
    }
}

const FETCH_TIMEOUT: Duration = Duration::from_secs(10);
/// The time for which a failed look-up is cached.
const AGAIN: Duration = Duration::from_secs(10);
/// The maximum number of entries.
const KEPT_MAX: usize = 10_000;
