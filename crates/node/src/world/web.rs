//! The production HTTP client and file reader. A URL that a caller supplied can't reach internal machines: it is
//! fetched only from public addresses, or from hosts that the operator has listed.

use std::io::{self, Read as _};
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use env::{BoxFuture, Hosts};
use ipnet::IpNet;
use tokio::sync::Semaphore;
use ureq::config::Config;
use ureq::http::{StatusCode, Uri};
use ureq::tls::{PemItem, RootCerts, TlsConfig, parse_pem};
use ureq::unversioned::resolver::{ResolvedSocketAddrs, Resolver};
use ureq::unversioned::transport::NextTimeout;
use ureq::{Agent, Error};

use crate::{Documents, Page};

/// The web, and the files of this machine.
pub struct Web {
    /// Connects to any address.
    unrestricted: Agent,
    /// Connects to public addresses only.
    public: Agent,
    hosts: Vec<String>,
    /// Each request has a thread while it lasts.
    threads: Arc<Semaphore>,
    /// Connects to public addresses and those allowed for tenants.
    tenants: Agent,
}

impl Web {
    /// Trusts these CAs, in PEM form. The `hosts` may have private addresses even if a caller supplies the URL, and
    /// the URLs of tenants may lead into `tenant_networks`.
    pub fn new(
        authorities: &[u8],
        hosts: Vec<String>,
        tenant_networks: Vec<IpNet>,
        names: &super::Resolver,
    ) -> Web {
        let config = Agent::config_builder()
            .tls_config(tls_config(authorities))
            .http_status_as_error(false)
            // The target of a redirect has not been checked.
            .max_redirects(0)
            // A proxy would resolve names itself and bypass the address check.
            .proxy(None)
            .user_agent("banyan")
            .build();
        let agent = |names, reach| connect::agent_with(config.clone(), Addresses { names, reach });
        Web {
            unrestricted: agent(names.clone(), Reach::Any),
            // Callers choose these names, so they must not displace others.
            public: agent(names.with_own_cache(), Reach::Public),
            tenants: agent(names.clone(), Reach::Tenant(tenant_networks)),
            hosts,
            threads: Arc::new(Semaphore::new(THREADS_MAX)),
        }
    }

    fn agent(&self, page: &Page) -> Agent {
        let is_named = self.is_listed(&page.url);
        if page.is_trusted || is_named {
            self.unrestricted.clone()
        } else {
            self.public.clone()
        }
    }
}

impl Documents for Web {
    fn fetch(&self, page: Page) -> BoxFuture<'static, Result<Option<Vec<u8>>, String>> {
        let agent = self.agent(&page);
        let threads = self.threads.clone();
        Box::pin(async move {
            let _permit = threads
                .acquire_owned()
                .await
                .map_err(|error| error.to_string())?;
            let fetched = tokio::task::spawn_blocking(move || get(&agent, &page)).await;
            let fetched = fetched.map_err(|error| error.to_string())?;
            fetched.map_err(|error| error.to_string())
        })
    }

    fn post(&self, lookup: call::LookupRequest) -> BoxFuture<'static, Result<Vec<u8>, String>> {
        let agent = if lookup.url.is_restricted {
            self.tenants.clone()
        } else {
            self.unrestricted.clone()
        };
        Box::pin(async move {
            let posted = tokio::task::spawn_blocking(move || post(&agent, &lookup)).await;
            let posted = posted.map_err(|error| error.to_string())?;
            posted.map_err(|error| error.to_string())
        })
    }

    fn is_listed(&self, url: &str) -> bool {
        let uri = url.parse::<Uri>().ok();
        let host = uri
            .as_ref()
            .and_then(Uri::host)
            .map(|host| host.trim_matches(['[', ']']));
        host.is_some_and(|host| {
            self.hosts
                .iter()
                .any(|listed| listed.eq_ignore_ascii_case(host))
        })
    }

    fn read(&self, path: &str) -> io::Result<Vec<u8>> {
        std::fs::read(path)
    }
}

/// Why an HTTP request has failed.
#[derive(Debug, thiserror::Error)]
enum HttpError {
    #[error(transparent)]
    Request(#[from] Error),
    #[error(transparent)]
    Body(#[from] io::Error),
    #[error("the answer was {0}")]
    Status(StatusCode),
    #[error("the answer has more than {bytes_max} bytes")]
    TooLarge { bytes_max: u64 },
}

fn get(agent: &Agent, page: &Page) -> Result<Option<Vec<u8>>, HttpError> {
    let request = agent
        .get(&page.url)
        .config()
        .timeout_global(Some(page.timeout))
        .build();
    let mut response = request.call()?;
    let status = response.status();
    if matches!(status.as_u16(), 204 | 404 | 410) {
        return Ok(None);
    }
    if !status.is_success() {
        return Err(HttpError::Status(status));
    }
    let mut body = Vec::new();
    let reader = response.body_mut().as_reader();
    let length = reader.take(page.bytes_max + 1).read_to_end(&mut body)?;
    if length as u64 > page.bytes_max {
        let bytes_max = page.bytes_max;
        return Err(HttpError::TooLarge { bytes_max });
    }
    Ok(Some(body))
}

fn post(agent: &Agent, lookup: &call::LookupRequest) -> Result<Vec<u8>, HttpError> {
    let request = agent
        .post(lookup.url.address())
        .config()
        .timeout_global(Some(lookup.timeout))
        .build();
    let request = request
        .content_type("application/json")
        .header("Banyan-Signature", &lookup.signature);
    let mut response = request.send(&lookup.body[..])?;
    if !response.status().is_success() {
        return Err(HttpError::Status(response.status()));
    }
    let body = response.body_mut().with_config().limit(64 << 10);
    Ok(body.read_to_vec()?)
}

/// A client that trusts these CAs, in PEM form, and has this timeout for each request.
pub fn agent(authorities: &[u8], timeout: Duration) -> ureq::Agent {
    let config = ureq::Agent::config_builder()
        .tls_config(tls_config(authorities))
        .timeout_global(Some(timeout))
        .http_status_as_error(false)
        // A POST that is sent elsewhere may become a GET on the way (RFC 9110 §15.4.2).
        .max_redirects(0)
        .user_agent("banyan")
        .build();
    connect::agent(config)
}

/// The TLS settings of a client that trusts these CAs, in PEM form.
fn tls_config(authorities: &[u8]) -> TlsConfig {
    let roots = parse_pem(authorities).filter_map(|item| match item {
        Ok(PemItem::Certificate(certificate)) => Some(certificate),
        _ => None,
    });
    let roots = RootCerts::Specific(Arc::new(roots.collect()));
    TlsConfig::builder().root_certs(roots).build()
}

/// Resolves hosts by the node's resolver, and rejects those that have an address out of reach.
struct Addresses {
    names: super::Resolver,
    reach: Reach,
}

#[derive(Debug)]
enum Reach {
    Any,
    Public,
    /// Public addresses, and the private networks that the operator allows tenants.
    Tenant(Vec<IpNet>),
}

impl std::fmt::Debug for Addresses {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        self.reach.fmt(f)
    }
}

impl Resolver for Addresses {
    fn resolve(&self, uri: &Uri, _: &Config, _: NextTimeout) -> Result<ResolvedSocketAddrs, Error> {
        let host = uri.host().ok_or(Error::HostNotFound)?;
        let port = uri
            .port_u16()
            .unwrap_or(if uri.scheme_str() == Some("https") {
                443
            } else {
                80
            });
        // Each request runs on a blocking thread of the runtime.
        let found = tokio::runtime::Handle::current().block_on(self.names.addresses(host));
        let rule = match &self.reach {
            Reach::Any => None,
            Reach::Public => Some((&[][..], "[sip.stir] hosts")),
            Reach::Tenant(networks) => Some((&networks[..], "media.tenant_networks")),
        };
        if let Some((allowed, setting)) = rule
            && !found
                .iter()
                .all(|address| trunk::may_reach(*address, allowed))
        {
            return Err(Error::Other(
                format!("{host} has a private address, and {setting} does not name it").into(),
            ));
        }
        let mut addresses = self.empty();
        for address in found.into_iter().take(ADDRESSES_MAX) {
            addresses.push(SocketAddr::new(address, port));
        }
        if addresses.is_empty() {
            Err(Error::HostNotFound)
        } else {
            Ok(addresses)
        }
    }
}

/// The capacity of `ResolvedSocketAddrs`.
const ADDRESSES_MAX: usize = 16;
/// The maximum number of concurrent requests.
const THREADS_MAX: usize = 64;

#[cfg(test)]
mod tests {
    use trunk::is_public;

    #[test]
    fn private_and_special_addresses_are_not_public() {
        for (text, expected) in [
            ("192.0.3.1", true),
            ("9.255.255.255", true),
            ("172.15.0.1", true),
            ("172.32.0.1", true),
            ("100.63.0.1", true),
            ("2606:4700::1", true),
            ("64:ff9b::909:909", true),
            ("0.0.0.0", false),
            ("10.0.0.1", false),
            ("100.64.0.1", false),
            ("127.0.0.1", false),
            ("169.254.169.254", false),
            ("172.16.0.1", false),
            ("172.31.255.255", false),
            ("192.168.1.1", false),
            ("198.19.0.1", false),
            ("224.0.0.1", false),
            ("255.255.255.255", false),
            ("::", false),
            ("::1", false),
            ("::ffff:127.0.0.1", false),
            ("::ffff:9.9.9.9", false),
            ("64:ff9b::7f00:1", false),
            ("64:ff9b:1::1", false),
            ("2001::1", false),
            ("2001:db8::1", false),
            ("2002:7f00:1::", false),
            ("fc00::1", false),
            ("fd12:3456::1", false),
            ("fe80::1", false),
            ("ff02::1", false),
        ] {
            assert_eq!(is_public(text.parse().unwrap()), expected, "{text}");
        }
    }
}
