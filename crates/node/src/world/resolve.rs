//! DNS through hickory: the servers of `/etc/resolv.conf` or of the node file, and `/etc/hosts`. Nothing is cached
//! here; `resolver.rs` does that.

use std::net::{IpAddr, SocketAddr};
use std::pin::pin;
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use env::BoxFuture;
use futures::future::{Either, select};
use hickory_resolver::TokioResolver;
use hickory_resolver::config::{ConnectionConfig, NameServerConfig, ResolverConfig};
use hickory_resolver::net::runtime::TokioRuntimeProvider;
use hickory_resolver::net::{DnsError, NetError};
use hickory_resolver::proto::op::ResponseCode;
use hickory_resolver::proto::rr::{Name, RData, RecordType};
use hickory_resolver::system_conf::read_system_conf;
use trunk::locate::{Naptr, RecordKind, Srv};
use trunk::{AddressFamily, Answer, Question, Records};

use super::server_order::{Denial, Responsiveness, answer_in_order};
use crate::Resolve;

/// The system's DNS resolver.
#[derive(Clone, Default)]
pub struct SystemResolve {
    servers: Arc<Servers>,
    denial: Denial,
}

#[derive(Default)]
struct Servers {
    /// None: those of the system.
    at: Vec<SocketAddr>,
    /// One for each server, created at the first query. A resolver for all would give up at the first error of any.
    resolvers: OnceLock<Vec<(TokioResolver, Arc<Responsiveness>)>>,
    /// A name with fewer dots is a short one (resolv.conf(5)).
    ndots: OnceLock<usize>,
}

/// The timeout of one round. All servers are queried at once, and there are two rounds.
const ROUND_TIMEOUT: Duration = Duration::from_secs(1);
/// How long IPv4 addresses wait for the AAAA answer, which some servers never send (RFC 4074 §4.1).
const AAAA_WAIT: Duration = Duration::from_millis(500);
/// The TTL of addresses that the system's resolver has found, and the longest that a host counts as unknown.
const SYSTEM_TTL: Duration = Duration::from_secs(5);
/// The TTL of a negative answer whose SOA gives none.
const NEGATIVE_TTL: Duration = Duration::from_secs(30);
/// The maximum TTL of a negative answer (RFC 2308 §5).
const NEGATIVE_TTL_MAX: Duration = Duration::from_secs(10_800);

impl SystemResolve {
    /// Uses these servers, or the system's if the list is empty.
    pub fn by(servers: Vec<SocketAddr>) -> SystemResolve {
        SystemResolve {
            servers: Arc::new(Servers {
                at: servers,
                ..Servers::default()
            }),
            denial: Denial::Decides,
        }
    }
}

impl Resolve for SystemResolve {
    fn look_up(&self, question: Question) -> BoxFuture<'static, Answer> {
        let SystemResolve { servers, denial } = self.clone();
        Box::pin(async move {
            let Question { name, kind } = &question;
            let answer = match (kind, denial) {
                (RecordKind::Naptr, _) => {
                    servers.first_answer(name, RecordType::NAPTR, denial).await
                }
                (RecordKind::Srv, _) => servers.first_answer(name, RecordType::SRV, denial).await,
                (RecordKind::Address, Denial::Decides) => servers.addresses(name, denial).await,
                (RecordKind::Host, Denial::Decides) => servers.host(name).await,
                (RecordKind::Address | RecordKind::Host, Denial::Yields(_)) => {
                    servers.addresses_past_denials(name, denial).await
                }
            };
            let has_failed = match &answer {
                Answer::Resolved(..) => false,
                Answer::Partial {
                    failed: AddressFamily::V6,
                    ..
                } => !has_address(&answer),
                Answer::Partial { .. } | Answer::Failed => true,
            };
            if has_failed {
                tracing::warn!(name, ?kind, "no name server answers");
            }
            answer
        })
    }

    fn past_denials(&self, wait: Duration) -> Option<Arc<dyn Resolve>> {
        if self.servers.resolvers().len() < 2 {
            return None;
        }
        Some(Arc::new(SystemResolve {
            servers: self.servers.clone(),
            denial: Denial::Yields(wait),
        }))
    }
}

impl Servers {
    fn resolvers(&self) -> &[(TokioResolver, Arc<Responsiveness>)] {
        self.resolvers.get_or_init(|| {
            let resolvers = self.configs().into_iter().filter_map(resolver);
            resolvers
                .map(|resolver| (resolver, Arc::default()))
                .collect()
        })
    }

    /// The answer of the first server that gives one.
    async fn first_answer(&self, name: &str, kind: RecordType, denial: Denial) -> Answer {
        let mut queries = Vec::new();
        for (resolver, responsiveness) in self.resolvers() {
            let resolver = resolver.clone();
            let name = name.to_owned();
            queries.push(responsiveness.start(async move { query(&resolver, &name, kind).await }));
        }
        answer_in_order(queries, denial).await
    }

    async fn addresses(&self, name: &str, denial: Denial) -> Answer {
        let v4 = pin!(self.first_answer(name, RecordType::A, denial));
        let v6 = pin!(self.first_answer(name, RecordType::AAAA, denial));
        match select(v4, v6).await {
            Either::Left((v4, v6)) if has_address(&v4) => {
                let v6 = tokio::time::timeout(AAAA_WAIT, v6).await;
                merge(v4, v6.unwrap_or(Answer::Failed))
            }
            Either::Left((v4, v6)) => merge(v4, v6.await),
            Either::Right((v6, v4)) => merge(v4.await, v6),
        }
    }

    /// The addresses of the first server that has any.
    async fn addresses_past_denials(&self, name: &str, denial: Denial) -> Answer {
        // A later server must not add a second address family to a host that an earlier one knows.
        let answer = self.addresses(name, Denial::Decides).await;
        if has_address(&answer) || answer == Answer::Failed {
            return answer;
        }
        match (answer, self.addresses(name, denial).await) {
            (_, later) if has_address(&later) => later,
            (Answer::Resolved(none, ttl), Answer::Resolved(_, other)) => {
                Answer::Resolved(none, ttl.min(other))
            }
            (answer, _) => answer,
        }
    }

    /// The addresses of a URL's host. The system's resolver, which has the search list, comes first for a short name, and else
    /// if the servers have no address.
    async fn host(&self, name: &str) -> Answer {
        let ndots = *self
            .ndots
            .get_or_init(|| read_system_conf().map_or(1, |(_, options)| options.ndots));
        let is_short = name.matches('.').count() < ndots;
        let first = if is_short {
            getaddrinfo(name).await
        } else {
            self.addresses(name, Denial::Decides).await
        };
        if has_address(&first) {
            return first;
        }
        let second = if is_short {
            self.addresses(name, Denial::Decides).await
        } else {
            getaddrinfo(name).await
        };
        match (first, second) {
            (_, second) if has_address(&second) => second,
            // The one that has failed may know the name.
            (Answer::Failed, _) | (_, Answer::Failed) => Answer::Failed,
            (partial @ Answer::Partial { .. }, _) | (_, partial @ Answer::Partial { .. }) => {
                partial
            }
            _ => Answer::Resolved(Records::default(), SYSTEM_TTL),
        }
    }

    fn configs(&self) -> Vec<NameServerConfig> {
        if !self.at.is_empty() {
            return self.at.iter().map(server).collect();
        }
        match read_system_conf() {
            Ok((config, _)) => config.name_servers().to_vec(),
            Err(error) => {
                tracing::warn!(%error, "the system's name servers can't be read, so no name resolves: set sip.dns");
                Vec::new()
            }
        }
    }
}

/// The addresses that getaddrinfo(3) finds.
async fn getaddrinfo(name: &str) -> Answer {
    match tokio::time::timeout(2 * ROUND_TIMEOUT, tokio::net::lookup_host((name, 0))).await {
        Ok(Ok(found)) => {
            let addresses = found.map(|address| address.ip()).collect();
            Answer::Resolved(
                Records {
                    addresses,
                    ..Records::default()
                },
                SYSTEM_TTL,
            )
        }
        // The standard library has only the C library's text for EAI_AGAIN.
        Ok(Err(error))
            if !["Temporary failure", "Try again"]
                .iter()
                .any(|text| error.to_string().contains(text)) =>
        {
            Answer::Resolved(Records::default(), SYSTEM_TTL)
        }
        Ok(Err(_)) | Err(_) => Answer::Failed,
    }
}

fn resolver(server: NameServerConfig) -> Option<TokioResolver> {
    let config = ResolverConfig::from_name_servers(vec![server]);
    let mut builder = TokioResolver::builder_with_config(config, TokioRuntimeProvider::default());
    let options = builder.options_mut();
    options.cache_size = 0;
    options.timeout = ROUND_TIMEOUT;
    // The number of retries.
    options.attempts = 1;
    builder.build().ok()
}

fn server(at: &SocketAddr) -> NameServerConfig {
    let over = [ConnectionConfig::udp(), ConnectionConfig::tcp()].map(|mut connection| {
        connection.port = at.port();
        connection
    });
    NameServerConfig::new(at.ip(), true, over.into())
}

/// The records of one type.
async fn query(resolver: &TokioResolver, name: &str, kind: RecordType) -> Answer {
    let Ok(mut name) = Name::from_ascii(name) else {
        return Answer::Resolved(Records::default(), NEGATIVE_TTL);
    };
    // Names in resource files are fully qualified; a search list would misdirect `carrier.example`.
    name.set_fqdn(true);
    match resolver.lookup(name, kind).await {
        Ok(found) => {
            let ttl = found
                .answers()
                .iter()
                .map(|record| record.ttl)
                .min()
                .unwrap_or(0);
            let mut records = Records::default();
            for record in found.answers() {
                add_record(&mut records, &record.data);
            }
            Answer::Resolved(records, Duration::from_secs(ttl.into()))
        }
        Err(NetError::Dns(DnsError::NoRecordsFound(none)))
            if matches!(
                none.response_code,
                ResponseCode::NoError | ResponseCode::NXDomain
            ) =>
        {
            let ttl_of_soa = none.negative_ttl.map(|ttl| Duration::from_secs(ttl.into()));
            Answer::Resolved(
                Records::default(),
                ttl_of_soa.unwrap_or(NEGATIVE_TTL).min(NEGATIVE_TTL_MAX),
            )
        }
        Err(error) => {
            tracing::debug!(%error, "DNS query failed");
            Answer::Failed
        }
    }
}

fn add_record(records: &mut Records, data: &RData) {
    let text = |bytes: &[u8]| String::from_utf8_lossy(bytes).into_owned();
    match data {
        RData::A(ip) => records.addresses.push(IpAddr::V4(ip.0)),
        RData::AAAA(ip) => records.addresses.push(IpAddr::V6(ip.0)),
        RData::SRV(srv) => records.srv.push(Srv {
            priority: srv.priority,
            weight: srv.weight,
            port: srv.port,
            host: normalize(&srv.target),
        }),
        RData::NAPTR(naptr) => records.naptr.push(Naptr {
            order: naptr.order,
            preference: naptr.preference,
            flags: text(&naptr.flags),
            service: text(&naptr.services),
            regexp: text(&naptr.regexp),
            replacement: normalize(&naptr.replacement),
        }),
        _ => {}
    }
}

/// A name in the node's form: lower case, without a trailing dot. The root is empty.
fn normalize(name: &Name) -> String {
    name.to_ascii().trim_end_matches('.').to_ascii_lowercase()
}

fn has_address(answer: &Answer) -> bool {
    match answer {
        Answer::Resolved(records, _) | Answer::Partial { records, .. } => {
            !records.addresses.is_empty()
        }
        Answer::Failed => false,
    }
}

/// Merges the A and AAAA answers.
fn merge(v4: Answer, v6: Answer) -> Answer {
    match (v4, v6) {
        (Answer::Resolved(mut four, ttl), Answer::Resolved(six, other)) => {
            // Most hosts have no AAAA, which must not shorten the TTL of their A. An empty A answer keeps its own TTL.
            let is_v4_only = six.addresses.is_empty() && !four.addresses.is_empty();
            let ttl = if is_v4_only { ttl } else { ttl.min(other) };
            four.addresses.extend(six.addresses);
            Answer::Resolved(four, ttl)
        }
        (Answer::Resolved(records, ttl), _) => Answer::Partial {
            records,
            ttl,
            failed: AddressFamily::V6,
        },
        (_, Answer::Resolved(records, ttl)) => Answer::Partial {
            records,
            ttl,
            failed: AddressFamily::V4,
        },
        _ => Answer::Failed,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn answer(ip: Option<&str>, seconds: u64) -> Answer {
        let addresses = ip
            .map(|ip| ip.parse().expect("an address"))
            .into_iter()
            .collect();
        Answer::Resolved(
            Records {
                addresses,
                ..Records::default()
            },
            Duration::from_secs(seconds),
        )
    }

    #[test]
    fn a_and_aaaa_answers_are_merged() {
        let v4 = answer(Some("192.0.2.1"), 60);
        let v6 = answer(Some("2001:db8::1"), 30);
        let Answer::Resolved(records, ttl) = merge(v4.clone(), v6.clone()) else {
            panic!("both answered")
        };
        assert_eq!((records.addresses.len(), ttl), (2, Duration::from_secs(30)));
        assert_eq!(merge(v4.clone(), answer(None, 5)), v4);
        assert_eq!(
            merge(answer(None, 5), v6.clone()),
            answer(Some("2001:db8::1"), 5)
        );
        assert!(matches!(
            merge(v4, Answer::Failed),
            Answer::Partial {
                failed: AddressFamily::V6,
                ..
            }
        ));
        assert!(matches!(
            merge(Answer::Failed, v6),
            Answer::Partial {
                failed: AddressFamily::V4,
                ..
            }
        ));
        assert_eq!(merge(answer(None, 5), answer(None, 7)), answer(None, 5));
    }
}
