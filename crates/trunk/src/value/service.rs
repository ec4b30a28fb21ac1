//! The addresses of services that take part in calls: voice bots, routing look-ups and recorders.
//!
//! An address that a tenant has set is *restricted*: it may lead to public addresses only. That is kept with the address, and is
//! no part of its text.

use std::fmt;

use serde::{Deserialize, Serialize};

use crate::value::target::{Host, SipTarget, TargetError, host_and_port};

/// The URL of a WebSocket or a web service.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct ServiceUrl {
    text: String,
    /// Whether a tenant has set it.
    pub is_restricted: bool,
}

impl ServiceUrl {
    /// Reads a `ws` or `wss` URL.
    pub fn of_stream(text: &str) -> Result<ServiceUrl, TargetError> {
        ServiceUrl::parse(text, "ws").ok_or(TargetError::Stream)
    }

    /// Reads an `http` or `https` URL.
    pub fn of_lookup(text: &str) -> Result<ServiceUrl, TargetError> {
        ServiceUrl::parse(text, "http").ok_or(TargetError::Lookup)
    }

    fn parse(text: &str, plain: &str) -> Option<ServiceUrl> {
        let (scheme, rest) = text.split_once("://")?;
        let scheme = scheme.to_ascii_lowercase();
        if scheme != plain && scheme.strip_suffix('s') != Some(plain) {
            return None;
        }
        let url = ServiceUrl {
            text: format!("{scheme}://{rest}"),
            is_restricted: false,
        };
        let is_valid = text.len() <= URL_MAX
            && text.bytes().all(|byte| byte.is_ascii_graphic())
            && url.host().is_some();
        is_valid.then_some(url)
    }

    /// The scheme, the host with its port, and all that follows.
    fn parts(&self) -> (&str, &str, &str) {
        let (scheme, rest) = self.text.split_once("://").unwrap_or_default();
        let (authority, rest) = rest.split_at(rest.find(['/', '?', '#']).unwrap_or(rest.len()));
        let host = authority
            .rsplit_once('@')
            .map_or(authority, |(_, host)| host);
        (scheme, host, rest)
    }

    /// Its host.
    pub fn host(&self) -> Option<Host> {
        host_and_port(self.parts().1).ok().map(|(host, _)| host)
    }

    /// The URL to connect to: all before a `#`.
    pub fn address(&self) -> &str {
        self.text.split('#').next().unwrap_or_default()
    }

    /// The URL as the server sees it: without the user, and with `/` for an empty path (RFC 6455 §3).
    pub fn requested(&self) -> String {
        let (scheme, host, rest) = self.parts();
        let resource = rest.split('#').next().unwrap_or_default();
        format!(
            "{scheme}://{host}/{}",
            resource.strip_prefix('/').unwrap_or(resource)
        )
    }

    /// The URL for records and logs, without the user and the query, which may be secret.
    pub fn redacted(&self) -> String {
        let (scheme, host, rest) = self.parts();
        format!(
            "{scheme}://{host}{}",
            rest.split(['?', '#']).next().unwrap_or_default()
        )
    }

    /// The pairs `name=value&…` after a `#`, still percent-encoded.
    pub fn parameters(&self) -> impl Iterator<Item = (&str, &str)> {
        let pairs = self
            .text
            .split_once('#')
            .map_or("", |(_, pairs)| pairs)
            .split('&');
        pairs
            .filter(|pair| !pair.is_empty())
            .map(|pair| pair.split_once('=').unwrap_or((pair, "")))
    }
}

impl fmt::Display for ServiceUrl {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.text)
    }
}

impl fmt::Debug for ServiceUrl {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.redacted())
    }
}

/// The SIP URI of a SIPREC recorder.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct RecorderUri {
    /// The URI.
    pub target: SipTarget,
    /// Whether a tenant has set it.
    pub is_restricted: bool,
}

const URL_MAX: usize = 2_048;
