//! Next-hop rules, implemented a second time to check the node (RFC 3261 §12.2.1.1, §18.2.2; RFC 3581 §4). Headers are
//! parsed by rsip; no code is shared with the node.

use std::net::{IpAddr, SocketAddr};

use rsip::Uri;
use rsip::common::uri::Param;
use rsip::headers::{ToTypedHeader, UntypedHeader, Via};

use crate::message::uri_of;

/// The expected routing of an in-dialog request.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Hop {
    /// Its Request-URI.
    pub uri: String,
    /// Its Route values, the first hop first.
    pub routes: Vec<String>,
    /// The destination address; `None` if the next hop is a host name.
    pub to: Option<SocketAddr>,
}

impl Hop {
    /// Routes a request to this remote target through this route set (RFC 3261 §12.2.1.1).
    pub fn of(target: &str, routes: &[String]) -> Hop {
        let Some((first, others)) = routes.split_first() else {
            return Hop {
                uri: target.to_owned(),
                routes: Vec::new(),
                to: address(target),
            };
        };
        let hop = uri_of(first);
        if is_loose(hop) {
            return Hop {
                uri: target.to_owned(),
                routes: routes.to_vec(),
                to: address(hop),
            };
        }
        // A strict router takes its own URI off the Request-URI, and the next one off the list.
        let last = format!("<{target}>");
        let routes = others.iter().cloned().chain([last]).collect();
        Hop {
            uri: hop.to_owned(),
            routes,
            to: address(hop),
        }
    }
}

/// The destination of the response to a UDP request from `source`, given its topmost Via as sent (RFC 3261 §18.2.2, RFC
/// 3581 §4). An `maddr` is not followed.
pub fn of_response(via: &str, source: SocketAddr) -> Option<SocketAddr> {
    let via = Via::new(via).typed().ok()?;
    let asks = via.params.iter().any(|param| match param {
        Param::Other(name, _) => name.to_string().eq_ignore_ascii_case("rport"),
        _ => false,
    });
    let port = via
        .uri
        .host_with_port
        .port
        .as_ref()
        .and_then(|port| port.to_string().parse().ok());
    // Always the source IP: `received` overrides a sent-by that differs.
    Some(if asks {
        source
    } else {
        SocketAddr::new(source.ip(), port.unwrap_or(SIP))
    })
}

/// Whether a route is that of a loose router (§16.12).
fn is_loose(uri: &str) -> bool {
    let uri = Uri::try_from(uri);
    uri.is_ok_and(|uri| uri.params.contains(&Param::Lr))
}

/// The host and port of a URI, where the host is an address.
fn address(uri: &str) -> Option<SocketAddr> {
    let place = Uri::try_from(uri).ok()?.host_with_port.to_string();
    place
        .parse()
        .ok()
        .or_else(|| Some(SocketAddr::new(place.parse::<IpAddr>().ok()?, SIP)))
}

/// The default SIP port (§19.1.2).
const SIP: u16 = 5060;

#[cfg(test)]
mod tests {
    use super::*;

    fn at(text: &str) -> Option<SocketAddr> {
        text.parse().ok()
    }

    /// The route sets of RFC 3261 §16.12.1.
    #[test]
    fn a_request_goes_by_its_routes_loose_or_strict() {
        let target = "sip:callee@192.0.2.4:5070";
        let routes = |all: &[&str]| {
            all.iter()
                .map(|route| (*route).to_owned())
                .collect::<Vec<_>>()
        };
        let direct = Hop::of(target, &[]);
        assert_eq!(
            (direct.uri.as_str(), direct.to),
            (target, at("192.0.2.4:5070"))
        );
        let loose = routes(&["<sip:192.0.2.1;lr>", "<sip:192.0.2.2:5062;lr>"]);
        let hop = Hop::of(target, &loose);
        assert_eq!(
            (hop.uri.as_str(), &hop.routes, hop.to),
            (target, &loose, at("192.0.2.1:5060"))
        );
        let strict = routes(&["<sip:192.0.2.1:5062>", "<sip:192.0.2.2;lr>"]);
        let hop = Hop::of(target, &strict);
        assert_eq!(
            (hop.uri.as_str(), hop.to),
            ("sip:192.0.2.1:5062", at("192.0.2.1:5062"))
        );
        assert_eq!(
            hop.routes,
            routes(&["<sip:192.0.2.2;lr>", "<sip:callee@192.0.2.4:5070>"])
        );
    }

    #[test]
    fn a_response_goes_to_the_via_port_unless_rport_is_requested() {
        let source = "192.0.2.7:40000".parse().expect("literal");
        let check =
            |via: &str, expected: &str| assert_eq!(of_response(via, source), at(expected), "{via}");
        check(
            "SIP/2.0/UDP 192.0.2.7:5070;branch=z9hG4bKa",
            "192.0.2.7:5070",
        );
        check("SIP/2.0/UDP 192.0.2.7;branch=z9hG4bKa", "192.0.2.7:5060");
        check(
            "SIP/2.0/UDP 10.1.1.1:5080;branch=z9hG4bKa",
            "192.0.2.7:5080",
        ); // RFC 3261 §18.2.1: received
        check(
            "SIP/2.0/UDP 10.1.1.1:5080;rport;branch=z9hG4bKa",
            "192.0.2.7:40000",
        ); // RFC 3581 §4
        assert_eq!(of_response("nonsense", source), None);
    }
}
