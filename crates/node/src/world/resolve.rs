//! DNS through hickory: the servers of `/etc/resolv.conf` or of the node file, and `/etc/hosts`. Nothing is cached
//! here; `resolver.rs` does that.

use std::net::{IpAddr, SocketAddr};
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use env::BoxFuture;
use futures::StreamExt as _;
use futures::stream::FuturesUnordered;
use hickory_resolver::TokioResolver;
use hickory_resolver::config::{ConnectionConfig, NameServerConfig, ResolverConfig};
use hickory_resolver::net::runtime::TokioRuntimeProvider;
use hickory_resolver::net::{DnsError, NetError};
use hickory_resolver::proto::op::ResponseCode;
use hickory_resolver::proto::rr::{Name, RData, RecordType};
use hickory_resolver::system_conf::read_system_conf;
use trunk::locate::{Naptr, RecordKind, Srv};
use trunk::{Answer, Question, Records};

use crate::Resolve;

/// The system's DNS resolver.
#[derive(Clone, Default)]
pub struct SystemResolve(Arc<Servers>);

#[derive(Default)]
struct Servers {
    /// None: those of the system.
    at: Vec<SocketAddr>,
    /// One for each server, created at the first query. A resolver for all would give up at the first error of any.
    resolvers: OnceLock<Vec<TokioResolver>>,
    /// A name with fewer dots is a short one (resolv.conf(5)).
    ndots: OnceLock<usize>,
}

/// The timeout of one round. All servers are queried at once, and there are two rounds.
const ROUND_TIMEOUT: Duration = Duration::from_secs(1);
/// The TTL of addresses that the system's resolver has found, and the longest that a host counts as unknown.
const SYSTEM_TTL: Duration = Duration::from_secs(5);
/// The TTL of a negative answer whose SOA gives none.
const NEGATIVE_TTL: Duration = Duration::from_secs(30);
/// The maximum TTL of a negative answer (RFC 2308 §5).
const NEGATIVE_TTL_MAX: Duration = Duration::from_secs(10_800);

impl SystemResolve {
    /// Uses these servers, or the system's if the list is empty.
    pub fn by(servers: Vec<SocketAddr>) -> SystemResolve {
        SystemResolve(Arc::new(Servers {
            at: servers,
            ..Servers::default()
        }))
    }
}

impl Resolve for SystemResolve {
    fn look_up(&self, question: Question) -> BoxFuture<'static, Answer> {
        let servers = self.0.clone();
        Box::pin(async move {
            let Question { name, kind } = &question;
            let answer = match kind {
                RecordKind::Naptr => servers.first_answer(name, RecordType::NAPTR).await,
                RecordKind::Srv => servers.first_answer(name, RecordType::SRV).await,
                RecordKind::Address => servers.addresses(name).await,
                RecordKind::Host => servers.host(name).await,
            };
            if answer == Answer::Failed {
                tracing::warn!(name, ?kind, "no name server answers");
            }
            answer
        })
    }
}

impl Servers {
    /// The first answer of any server. The error of one does not count while another may answer (RFC 1034 §5.3.3).
    async fn first_answer(&self, name: &str, kind: RecordType) -> Answer {
        let resolvers = self
            .resolvers
            .get_or_init(|| self.configs().into_iter().filter_map(resolver).collect());
        let mut answers: FuturesUnordered<_> = resolvers
            .iter()
            .map(|resolver| query(resolver, name, kind))
            .collect();
        while let Some(answer) = answers.next().await {
            if answer != Answer::Failed {
                return answer;
            }
        }
        Answer::Failed
    }

    async fn addresses(&self, name: &str) -> Answer {
        let (v4, v6) = futures::join!(
            self.first_answer(name, RecordType::A),
            self.first_answer(name, RecordType::AAAA)
        );
        merge(v4, v6)
    }

    /// The addresses of a URL's host. The system's resolver, which has the search list, comes first for a short name, and else
    /// if the servers have no address.
    async fn host(&self, name: &str) -> Answer {
        let has_address = |answer: &Answer| matches!(answer, Answer::Resolved(records, _) if !records.addresses.is_empty());
        let ndots = *self
            .ndots
            .get_or_init(|| read_system_conf().map_or(1, |(_, options)| options.ndots));
        let is_short = name.matches('.').count() < ndots;
        let first = if is_short {
            getaddrinfo(name).await
        } else {
            self.addresses(name).await
        };
        if has_address(&first) {
            return first;
        }
        let second = if is_short {
            self.addresses(name).await
        } else {
            getaddrinfo(name).await
        };
        match (first, second) {
            (_, second) if has_address(&second) => second,
            // The one that has failed may know the name.
            (Answer::Failed, _) | (_, Answer::Failed) => Answer::Failed,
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

/// Merges the A and AAAA answers. A failure of one is ignored if the other has addresses.
fn merge(v4: Answer, v6: Answer) -> Answer {
    match (v4, v6) {
        (Answer::Resolved(mut four, ttl), Answer::Resolved(six, other)) => {
            // The TTL of an empty answer does not limit that of the other.
            let ttl = match (four.addresses.is_empty(), six.addresses.is_empty()) {
                (false, true) => ttl,
                (true, false) => other,
                _ => ttl.min(other),
            };
            four.addresses.extend(six.addresses);
            Answer::Resolved(four, ttl)
        }
        (Answer::Resolved(found, ttl), Answer::Failed)
        | (Answer::Failed, Answer::Resolved(found, ttl))
            if !found.addresses.is_empty() =>
        {
            Answer::Resolved(found, ttl)
        }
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
        assert_eq!(merge(answer(None, 5), v6.clone()), v6);
        assert_eq!(merge(v4.clone(), Answer::Failed), v4);
        assert_eq!(merge(answer(None, 5), Answer::Failed), Answer::Failed);
        assert_eq!(merge(answer(None, 5), answer(None, 7)), answer(None, 5));
    }
}
