//! A node's problems, the state of its networks, and its endpoints for probes.
//!
//! The body has lines of text: `problem ASPECT SEVERITY MESSAGE`, `probe ADDRESS 0|1 INTERFACE`, `misses ADDRESS,…`,
//! `link 0|1 NETWORK` and `route 0|1 NETWORK`. Lines of a newer release are skipped.

use std::fmt::Write as _;
use std::net::SocketAddr;

use crate::site::health::{Aspect, NetworkId, Networks, Problem, Severity};

#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct HealthReport {
    pub(crate) problems: Vec<Problem>,
    pub(crate) endpoints: Vec<Endpoint>,
    pub(crate) networks: Networks,
}

/// A node's probing socket, as it reports it to the others.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Endpoint {
    /// The name of its `[[interface]]`; empty for the node's first addresses.
    pub(crate) interface: String,
    pub(crate) at: SocketAddr,
    /// Whether one of its last two probes on any path was answered.
    pub(crate) reaches: bool,
    /// The sockets that have not answered its last two probes. Release 0.5 does not report them.
    pub(crate) misses: Option<Vec<SocketAddr>>,
}

impl Endpoint {
    /// Whether it shows that the link of another socket is at fault. A node replies only to the sockets that it probes, so
    /// its silence means nothing while it lacks their node's report.
    pub(crate) fn is_witness_against(&self, socket: SocketAddr) -> bool {
        self.reaches && self.misses.as_ref().is_none_or(|all| all.contains(&socket))
    }
}

pub(super) fn write(report: &HealthReport) -> Vec<u8> {
    let mut text = String::new();
    for Problem {
        aspect,
        severity,
        message,
    } in &report.problems
    {
        let message = message.replace('\n', " ");
        let severity = match severity {
            Severity::Note => "note",
            Severity::Urgent => "urgent",
            Severity::StopsCalls => "stops-calls",
        };
        let _ = writeln!(text, "problem {} {severity} {message}", aspect.name());
    }
    for Endpoint {
        interface,
        at,
        reaches,
        misses,
    } in &report.endpoints
    {
        let _ = writeln!(text, "probe {at} {} {interface}", u8::from(*reaches));
        if let Some(misses) = misses {
            let sockets: Vec<String> = misses.iter().map(ToString::to_string).collect();
            let _ = writeln!(text, "misses {}", sockets.join(","));
        }
    }
    let Networks { links, routes } = &report.networks;
    for (kind, states) in [("link", links), ("route", routes)] {
        for (NetworkId(network), works) in states {
            let _ = writeln!(text, "{kind} {} {network}", u8::from(*works));
        }
    }
    text.into_bytes()
}

pub(super) fn read(bytes: &[u8]) -> HealthReport {
    let mut report = HealthReport::default();
    for line in String::from_utf8_lossy(bytes).lines() {
        match line.splitn(4, ' ').collect::<Vec<_>>()[..] {
            ["problem", name, severity, message] => {
                let severity = match severity {
                    "stops-calls" => Severity::StopsCalls,
                    "urgent" => Severity::Urgent,
                    _ => Severity::Note,
                };
                if let Some(aspect) = Aspect::ALL.into_iter().find(|aspect| aspect.name() == name) {
                    report.problems.push(Problem {
                        aspect,
                        severity,
                        message: message.to_owned(),
                    });
                }
            }
            ["probe", at, flag, interface] => {
                if let Ok(at) = at.parse() {
                    report.endpoints.push(Endpoint {
                        interface: interface.to_owned(),
                        at,
                        reaches: flag == "1",
                        misses: None,
                    });
                }
            }
            ["misses", sockets] => {
                if let Some(endpoint) = report.endpoints.last_mut() {
                    let sockets = sockets.split(',').filter_map(|socket| socket.parse().ok());
                    endpoint.misses = Some(sockets.collect());
                }
            }
            ["link", flag, network] => {
                let network = NetworkId(network.to_owned());
                report.networks.links.insert(network, flag == "1");
            }
            ["route", flag, network] => {
                let network = NetworkId(network.to_owned());
                report.networks.routes.insert(network, flag == "1");
            }
            _ => {}
        }
    }
    report
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_report_is_read_back_and_unknown_lines_are_skipped() {
        let message = "eth0 has no link".to_owned();
        let report = HealthReport {
            problems: vec![Problem {
                aspect: Aspect::Interface,
                severity: Severity::StopsCalls,
                message,
            }],
            endpoints: vec![Endpoint {
                interface: String::new(),
                at: "[2001:db8::1]:40000".parse().unwrap(),
                reaches: false,
                misses: None,
            }],
            networks: Networks {
                links: [(NetworkId("IPv6/sip/0/".to_owned()), false)].into(),
                routes: [(NetworkId("IPv4/192.0.2.10".to_owned()), true)].into(),
            },
        };
        let body = write(&report);
        assert_eq!(
            &body[..],
            b"problem interface stops-calls eth0 has no link\nprobe [2001:db8::1]:40000 0 \n\
              link 0 IPv6/sip/0/\nroute 1 IPv4/192.0.2.10\n"
        );
        assert_eq!(
            read(&[&body[..], b"problem fan 1 stands\nprobe x 1 a\nnew\n\xff"].concat()),
            report
        );
    }

    #[test]
    fn the_sockets_that_an_endpoint_misses_follow_its_line() {
        let text = b"probe 192.0.2.1:1 1 \nmisses \nprobe 192.0.2.1:2 0 b\nmisses 192.0.2.2:1,192.0.2.3:1\n";
        let report = read(text);
        assert_eq!(report.endpoints[0].misses, Some(Vec::new()));
        assert_eq!(write(&report), text);
    }
}
