//! Web pages and files: a model of `node::world::Web` and the servers behind it.

use std::collections::BTreeMap;
use std::io;
use std::sync::Mutex;
use std::time::Duration;

use env::BoxFuture;
use node::{Documents, Page};

use super::NodeServices;
use super::health::Condition;
use crate::world::network::lock;

/// The pages, and the requests for them.
#[derive(Default)]
pub(super) struct Pages {
    pub(super) condition: Condition,
    pub(super) bodies: Mutex<BTreeMap<String, Vec<u8>>>,
    pub(super) fetched: Mutex<Vec<String>>,
    pub(super) posted: Mutex<Vec<call::LookupRequest>>,
}

impl Pages {
    fn request(
        &self,
        url: &str,
        timeout: Duration,
        bytes_max: u64,
    ) -> BoxFuture<'static, Result<Option<Vec<u8>>, String>> {
        let condition = self.condition.clone();
        let body = lock(&self.bodies).get(url).cloned();
        Box::pin(async move {
            condition
                .respond(timeout)
                .await
                .map_err(|error| error.to_string())?;
            if body
                .as_ref()
                .is_some_and(|body| body.len() as u64 > bytes_max)
            {
                return Err(format!("the answer has more than {bytes_max} bytes"));
            }
            Ok(body)
        })
    }
}

impl Documents for NodeServices {
    fn fetch(&self, page: Page) -> BoxFuture<'static, Result<Option<Vec<u8>>, String>> {
        let pages = &self.services.pages;
        lock(&pages.fetched).push(page.url.clone());
        pages.request(&page.url, page.timeout, page.bytes_max)
    }

    fn post(&self, question: call::LookupRequest) -> BoxFuture<'static, Result<Vec<u8>, String>> {
        if question.url.is_restricted && self.is_private(&question.url) {
            return Box::pin(async { Err("the host has a private address".to_owned()) });
        }
        let pages = &self.services.pages;
        let response = pages.request(question.url.address(), question.timeout, ANSWER_BYTES_MAX);
        lock(&pages.posted).push(question);
        Box::pin(async {
            response
                .await?
                .ok_or_else(|| "the answer was 404 Not Found".to_owned())
        })
    }

    fn read(&self, path: &str) -> io::Result<Vec<u8>> {
        lock(&self.services.pages.bodies)
            .get(path)
            .cloned()
            .ok_or(io::ErrorKind::NotFound.into())
    }
}

const ANSWER_BYTES_MAX: u64 = 64 << 10;
