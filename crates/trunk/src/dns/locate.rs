//! Locates the servers of a target (RFC 3263 §4) and orders their hosts (RFC 2782), as a pure function of DNS records.
//! Queries and caching are done elsewhere.

use std::collections::BTreeMap;
use std::net::{IpAddr, SocketAddr};

use crate::value::draws::Draws;
use crate::value::party::Transport;
use crate::value::target::{Host, SipTarget};

/// The type of a DNS query.
#[derive(
    Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, serde::Serialize, serde::Deserialize,
)]
pub enum RecordKind {
    /// Which transports a domain prefers.
    Naptr,
    /// On which hosts a service of a domain is.
    Srv,
    /// A and AAAA.
    Address,
    /// The addresses of a host in a URL. A name that DNS lacks may be a short one, or known only to the system.
    Host,
}

/// A DNS query.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, serde::Serialize, serde::Deserialize)]
pub struct Question {
    /// The queried name.
    pub name: String,
    /// The record type.
    pub kind: RecordKind,
}

/// A DNS response: records of one type, or none.
#[derive(Debug, Clone, Default, PartialEq, Eq, serde::Serialize, serde::Deserialize)]
pub struct Records {
    /// To [`RecordKind::Naptr`].
    pub naptr: Vec<Naptr>,
    /// To [`RecordKind::Srv`].
    pub srv: Vec<Srv>,
    /// To [`RecordKind::Address`].
    pub addresses: Vec<IpAddr>,
}

/// A NAPTR record (RFC 3403 §4.1), as far as SIP and ENUM use it.
#[derive(Debug, Clone, PartialEq, Eq, serde::Serialize, serde::Deserialize)]
pub struct Naptr {
    /// Lower first; a higher one counts only where no lower one can be used.
    pub order: u16,
    /// Lower first, among those of one order.
    pub preference: u16,
    /// `s`, where SRV follows.
    pub flags: String,
    /// `SIP+D2U` and the like.
    pub service: String,
    /// The substitution expression, for ENUM.
    pub regexp: String,
    /// The name for the SRV query.
    pub replacement: String,
}

/// An SRV record.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, serde::Serialize, serde::Deserialize)]
pub struct Srv {
    /// Lower first.
    pub priority: u16,
    /// Share among those of one priority.
    pub weight: u16,
    /// The port.
    pub port: u16,
    /// The host; a single dot: the service is not there.
    pub host: String,
}

/// A name whose servers are wanted.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Wanted {
    /// The name.
    pub host: String,
    /// Its port, where one is given: no SRV then.
    pub port: Option<u16>,
    /// The transport, where one is given: no NAPTR then.
    pub transport: Option<Transport>,
    /// `sips:`: nothing but TLS.
    pub secure: bool,
}

/// One address of a target, with its transport.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Hop {
    /// The transport.
    pub transport: Transport,
    /// The address and port.
    pub address: SocketAddr,
}

/// The maximum number of hosts tried per target, and of records used per response.
pub const HOPS_MAX: usize = 16;

/// The hosts of a target in the order in which they are tried. `transports` are those that the node supports. `draw`
/// decides among weights: the same draw gives the same order.
///
/// # Errors
/// The DNS queries that must be answered first.
pub fn locate(
    wanted: &Wanted,
    transports: &[Transport],
    draw: u64,
    known: &BTreeMap<Question, Records>,
) -> Result<Vec<Hop>, Vec<Question>> {
    let mut search = Search {
        known,
        missing: Vec::new(),
        transports,
        draws: Draws::new(draw),
    };
    let found = search.servers(wanted);
    if !search.missing.is_empty() {
        return Err(search.missing);
    }
    let mut hops: Vec<Hop> = Vec::new();
    for hop in found {
        if hops.len() < HOPS_MAX && !hops.contains(&hop) {
            hops.push(hop);
        }
    }
    Ok(hops)
}

struct Search<'a> {
    known: &'a BTreeMap<Question, Records>,
    missing: Vec<Question>,
    transports: &'a [Transport],
    draws: Draws,
}

impl<'a> Search<'a> {
    /// The records for a query. If they are not known yet, the query is added to `missing`.
    fn lookup(&mut self, name: &str, kind: RecordKind) -> Option<&'a Records> {
        let question = Question {
            name: name.to_owned(),
            kind,
        };
        let records = self.known.get(&question);
        if records.is_none() && !self.missing.contains(&question) {
            self.missing.push(question);
        }
        records
    }

    fn servers(&mut self, wanted: &Wanted) -> Vec<Hop> {
        let default_transport = if wanted.secure {
            Transport::Tls
        } else {
            Transport::Udp
        };
        let host = &wanted.host;
        if let Some(port) = wanted.port {
            return self.hosts(host, port, wanted.transport.unwrap_or(default_transport));
        }
        if let Some(transport) = wanted.transport {
            return self
                .service(&service_name(transport, host), transport)
                .unwrap_or_else(|| self.hosts(host, transport.default_port(), transport));
        }
        let by_preference = self.by_naptr(host, wanted.secure);
        if !by_preference.is_empty() || !self.missing.is_empty() {
            return by_preference;
        }
        // §4.1: without NAPTR, the services of all transports that we have.
        let all: &[Transport] = if wanted.secure {
            &[Transport::Tls]
        } else {
            &[Transport::Udp, Transport::Tcp]
        };
        let mut found: Option<Vec<Hop>> = None;
        for transport in all
            .iter()
            .copied()
            .filter(|transport| self.transports.contains(transport))
        {
            if let Some(hops) = self.service(&service_name(transport, host), transport) {
                found.get_or_insert_default().extend(hops);
            }
        }
        if found.is_none() && self.missing.is_empty() {
            return self.hosts(host, default_transport.default_port(), default_transport);
        }
        found.unwrap_or_default()
    }

    /// By NAPTR (§4.1): of the lowest order that leads anywhere, by preference.
    fn by_naptr(&mut self, host: &str, secure: bool) -> Vec<Hop> {
        let Some(records) = self.lookup(host, RecordKind::Naptr) else {
            return Vec::new();
        };
        let leads_to_srv = |record: &&Naptr| {
            record.flags.eq_ignore_ascii_case("s") && !record.replacement.is_empty()
        };
        let supported = records
            .naptr
            .iter()
            .filter(leads_to_srv)
            .filter_map(|record| {
                let transport = transport_of(&record.service)?;
                let is_allowed = self.transports.contains(&transport)
                    && (!secure || transport == Transport::Tls);
                is_allowed.then_some((record, transport))
            });
        let mut usable: Vec<(&Naptr, Transport)> = supported.collect();
        usable.sort_by_key(|(record, _)| (record.order, record.preference));
        let mut found = Vec::new();
        let mut order = None;
        for (record, transport) in usable.into_iter().take(HOPS_MAX) {
            if order.is_some_and(|order| order != record.order) && !found.is_empty() {
                break;
            }
            order = Some(record.order);
            found.extend(
                self.service(&record.replacement, transport)
                    .unwrap_or_default(),
            );
            if !self.missing.is_empty() {
                break;
            }
        }
        found
    }

    /// The hosts of a service; `None` if it has no SRV record.
    fn service(&mut self, name: &str, transport: Transport) -> Option<Vec<Hop>> {
        let records = self.lookup(name, RecordKind::Srv)?;
        if records.srv.is_empty() {
            return None;
        }
        let mut found = Vec::new();
        for srv in ordered(&records.srv, &mut self.draws)
            .into_iter()
            .take(HOPS_MAX)
        {
            if !srv.host.is_empty() && srv.host != "." {
                found.extend(self.hosts(&srv.host, srv.port, transport));
            }
        }
        Some(found)
    }

    fn hosts(&mut self, host: &str, port: u16, transport: Transport) -> Vec<Hop> {
        let Some(records) = self.lookup(host, RecordKind::Address) else {
            return Vec::new();
        };
        let hop = |ip: &IpAddr| Hop {
            transport,
            address: SocketAddr::new(*ip, port),
        };
        records.addresses.iter().take(HOPS_MAX).map(hop).collect()
    }
}

/// RFC 3263 §4.1: the SRV name of a domain's service.
fn service_name(transport: Transport, host: &str) -> String {
    let service = match transport {
        Transport::Udp => "_sip._udp",
        Transport::Tcp => "_sip._tcp",
        Transport::Tls => "_sips._tcp",
    };
    format!("{service}.{host}")
}

fn transport_of(service: &str) -> Option<Transport> {
    let is = |word: &str| service.eq_ignore_ascii_case(word);
    if is("SIP+D2U") {
        Some(Transport::Udp)
    } else if is("SIP+D2T") {
        Some(Transport::Tcp)
    } else if is("SIPS+D2T") {
        Some(Transport::Tls)
    } else {
        None
    }
}

/// RFC 2782: by priority; within one, drawn by weight, with those of weight zero at the start of the list.
fn ordered<'a>(records: &'a [Srv], draws: &mut Draws) -> Vec<&'a Srv> {
    let mut remaining: Vec<&Srv> = records.iter().collect();
    remaining.sort_by_key(|srv| (srv.priority, srv.weight, &srv.host, srv.port));
    let mut order = Vec::with_capacity(remaining.len());
    while let Some(first) = remaining.first() {
        let weights: Vec<u16> = remaining
            .iter()
            .take_while(|srv| srv.priority == first.priority)
            .map(|srv| srv.weight)
            .collect();
        let sum: u64 = weights.iter().copied().map(u64::from).sum();
        order.push(remaining.remove(pick(&weights, draws.next() % (sum + 1))));
    }
    order
}

/// The first index whose running sum of weights reaches the draw.
fn pick(weights: &[u16], draw: u64) -> usize {
    let mut sum = 0;
    weights
        .iter()
        .position(|weight| {
            sum += u64::from(*weight);
            sum >= draw
        })
        .unwrap_or(0)
}

impl SipTarget {
    /// The name to resolve; `None` if the host is an address.
    pub fn wanted(&self) -> Option<Wanted> {
        let Host::Name(host) = &self.host else {
            return None;
        };
        let transport = if self.secure {
            self.transport.map(|_| Transport::Tls)
        } else {
            self.transport
        };
        Some(Wanted {
            host: host.clone(),
            port: self.port,
            transport,
            secure: self.secure,
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const ALL: [Transport; 3] = [Transport::Udp, Transport::Tcp, Transport::Tls];

    /// DNS records by query.
    #[derive(Default)]
    struct Zone(BTreeMap<Question, Records>);

    impl Zone {
        fn with(mut self, name: &str, kind: RecordKind, records: Records) -> Zone {
            self.0.insert(
                Question {
                    name: name.to_owned(),
                    kind,
                },
                records,
            );
            self
        }

        fn naptr(self, name: &str, lines: &[(u16, u16, &str, &str)]) -> Zone {
            let line =
                |&(order, preference, service, replacement): &(u16, u16, &str, &str)| Naptr {
                    regexp: String::new(),
                    order,
                    preference,
                    flags: "s".to_owned(),
                    service: service.to_owned(),
                    replacement: replacement.to_owned(),
                };
            let naptr = lines.iter().map(line).collect();
            self.with(
                name,
                RecordKind::Naptr,
                Records {
                    naptr,
                    ..Records::default()
                },
            )
        }

        fn srv(self, name: &str, lines: &[(u16, u16, u16, &str)]) -> Zone {
            let line = |&(priority, weight, port, host): &(u16, u16, u16, &str)| Srv {
                priority,
                weight,
                port,
                host: host.to_owned(),
            };
            let srv = lines.iter().map(line).collect();
            self.with(
                name,
                RecordKind::Srv,
                Records {
                    srv,
                    ..Records::default()
                },
            )
        }

        fn host(self, name: &str, last: &[u8]) -> Zone {
            let addresses = last.iter().map(|last| [192, 0, 2, *last].into()).collect();
            self.with(
                name,
                RecordKind::Address,
                Records {
                    addresses,
                    ..Records::default()
                },
            )
        }

        /// The hosts of a target, asking one round after the other; what is not in the zone has no records.
        fn find(&self, target: &str, may: &[Transport], draw: u64) -> Vec<String> {
            let wanted = SipTarget::parse(target).unwrap().wanted().expect("a name");
            let mut known = BTreeMap::new();
            for _ in 0..4 {
                match locate(&wanted, may, draw, &known) {
                    Ok(hops) => {
                        let show = |hop: &Hop| format!("{} {}", hop.transport, hop.address);
                        return hops.iter().map(show).collect();
                    }
                    Err(missing) => {
                        let answer = |question: Question| {
                            (
                                question.clone(),
                                self.0.get(&question).cloned().unwrap_or_default(),
                            )
                        };
                        known.extend(missing.into_iter().map(answer));
                    }
                }
            }
            panic!("four rounds are enough");
        }
    }

    /// The zone of RFC 3263 §4.1 and §4.2.
    fn example() -> Zone {
        Zone::default()
            .naptr(
                "example.com",
                &[
                    (50, 50, "SIPS+D2T", "_sips._tcp.example.com"),
                    (90, 50, "SIP+D2T", "_sip._tcp.example.com"),
                    (100, 50, "SIP+D2U", "_sip._udp.example.com"),
                ],
            )
            .srv(
                "_sip._tcp.example.com",
                &[
                    (0, 1, 5060, "server1.example.com"),
                    (0, 2, 5060, "server2.example.com"),
                ],
            )
            .srv(
                "_sip._udp.example.com",
                &[(0, 0, 5070, "server1.example.com")],
            )
            .srv(
                "_sips._tcp.example.com",
                &[(0, 0, 5061, "server1.example.com")],
            )
            .host("server1.example.com", &[1])
            .host("server2.example.com", &[2])
            .host("example.com", &[9])
    }

    /// FR30, RFC 3263 §4.1: a client that has TCP and UDP takes TCP, the lower order; one that has UDP alone takes that.
    #[test]
    fn fr30_the_order_of_naptr_decides_among_the_transports_that_we_have() {
        let both = example().find("sip:example.com", &[Transport::Udp, Transport::Tcp], 7);
        let mut sorted = both.clone();
        sorted.sort_unstable();
        assert_eq!(sorted, ["tcp 192.0.2.1:5060", "tcp 192.0.2.2:5060"]);
        assert_eq!(
            example().find("sip:example.com", &[Transport::Udp], 7),
            ["udp 192.0.2.1:5070"]
        );
        assert_eq!(
            example().find("sip:example.com", &ALL, 7),
            ["tls 192.0.2.1:5061"]
        );
        assert_eq!(
            example().find("sips:example.com", &ALL, 7),
            ["tls 192.0.2.1:5061"]
        );
    }

    /// §4.1, §4.2: with a transport no NAPTR, with a port no SRV either.
    #[test]
    fn fr30_an_explicit_port_or_transport_skips_its_query() {
        let udp = example().find("sip:example.com;transport=udp", &ALL, 7);
        assert_eq!(udp, ["udp 192.0.2.1:5070"]);
        assert_eq!(
            example().find("sip:example.com:5080", &ALL, 7),
            ["udp 192.0.2.9:5080"]
        );
        assert_eq!(
            example().find("sip:example.com:5080;transport=tcp", &ALL, 7),
            ["tcp 192.0.2.9:5080"]
        );
        assert_eq!(
            example().find("sips:example.com:5090", &ALL, 7),
            ["tls 192.0.2.9:5090"]
        );
    }

    /// §4.1: no NAPTR, SRV of each transport; §4.2: no SRV, the address with the port that the transport means.
    #[test]
    fn fr42_without_naptr_srv_is_tried_and_without_srv_the_address() {
        let plain = Zone::default().host("pbx.example", &[5]);
        assert_eq!(
            plain.find("sip:pbx.example", &ALL, 7),
            ["udp 192.0.2.5:5060"]
        );
        assert_eq!(
            plain.find("sip:pbx.example;transport=tls", &ALL, 7),
            ["tls 192.0.2.5:5061"]
        );
        assert_eq!(
            plain.find("sips:pbx.example", &ALL, 7),
            ["tls 192.0.2.5:5061"]
        );
        let tcp = plain
            .srv("_sip._tcp.pbx.example", &[(1, 0, 5070, "a.example")])
            .host("a.example", &[6]);
        assert_eq!(tcp.find("sip:pbx.example", &ALL, 7), ["tcp 192.0.2.6:5070"]);
        // RFC 2782: a target of "." means that the service is not available.
        let gone = Zone::default()
            .srv("_sip._udp.pbx.example", &[(0, 0, 0, ".")])
            .host("pbx.example", &[5]);
        assert_eq!(gone.find("sip:pbx.example;transport=udp", &ALL, 7), [""; 0]);
    }

    /// RFC 2782: lower priorities first, every host once, and the same draw, the same order.
    #[test]
    fn fr30_hosts_are_ordered_by_priority_with_every_address() {
        let zone = Zone::default()
            .srv(
                "_sip._udp.p.example",
                &[(20, 5, 5060, "c"), (10, 1, 5060, "a"), (10, 9, 5060, "b")],
            )
            .host("a", &[1, 11])
            .host("b", &[2])
            .host("c", &[3]);
        for draw in 0..50 {
            let hops = zone.find("sip:p.example;transport=udp", &ALL, draw);
            assert_eq!(hops, zone.find("sip:p.example;transport=udp", &ALL, draw));
            assert_eq!(hops.len(), 4);
            assert_eq!(hops[3], "udp 192.0.2.3:5060");
            let at = hops
                .iter()
                .position(|hop| hop == "udp 192.0.2.1:5060")
                .unwrap();
            assert_eq!(hops[at + 1], "udp 192.0.2.11:5060");
        }
    }

    /// RFC 2782: the record whose running sum is the first to reach the draw, which goes from 0 to the sum.
    #[test]
    fn the_running_sum_of_weights_decides() {
        let weights = [0, 1, 3];
        let picked: Vec<usize> = (0..=4).map(|draw| pick(&weights, draw)).collect();
        assert_eq!(picked, [0, 1, 2, 2, 2]);
        assert_eq!(pick(&[0, 0], 0), 0);
    }

    #[test]
    fn a_share_is_as_large_as_its_weight() {
        let records = [("a", 60), ("b", 20), ("c", 20)].map(|(host, weight)| Srv {
            priority: 1,
            weight,
            port: 5060,
            host: host.to_owned(),
        });
        let first = |draw| ordered(&records, &mut Draws::new(draw))[0].host.clone();
        let a = (0..1_000).filter(|draw| first(*draw) == "a").count();
        // 60 of 100, of a thousand draws: three standard deviations are 46.
        assert!((550..650).contains(&a), "{a} of 1,000");
    }

    /// The number of hosts tried is bounded, even with ten thousand SRV records.
    #[test]
    fn records_beyond_the_limit_are_ignored() {
        let lines: Vec<(u16, u16, u16, &str)> = (0..10_000).map(|port| (0, 0, port, "a")).collect();
        let zone = Zone::default()
            .srv("_sip._udp.p.example", &lines)
            .host("a", &[1]);
        assert_eq!(
            zone.find("sip:p.example;transport=udp", &ALL, 7).len(),
            HOPS_MAX
        );
    }
}
