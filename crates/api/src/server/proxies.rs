//! The address of a client behind trusted proxies, from `Forwarded` (RFC 7239) or `X-Forwarded-For`.
//!
//! Each proxy appends the address of its own peer, so only the end of a list can be believed: the client writes its beginning.

use std::net::IpAddr;
use std::sync::Arc;

use axum::http::{HeaderMap, header};
use ipnet::IpNet;

/// The networks of `http.trusted_proxies`.
#[derive(Clone)]
pub(crate) struct TrustedProxies(Arc<[IpNet]>);

impl TrustedProxies {
    pub(crate) fn new(networks: Vec<IpNet>) -> TrustedProxies {
        TrustedProxies(networks.into())
    }

    /// The client of a request that has come from `peer`.
    pub(crate) fn client(&self, peer: IpAddr, headers: &HeaderMap) -> IpAddr {
        if !self.contains(peer) {
            return peer;
        }
        let standard = joined(headers, header::FORWARDED.as_str()).map(|list| {
            self.last_untrusted(
                peer,
                split_from_end(&list, ',').into_iter().map(forwarded_for),
            )
        });
        let customary = joined(headers, "x-forwarded-for").map(|list| {
            let nodes = list
                .rsplit(',')
                .map(str::trim)
                .filter(|node| !node.is_empty());
            self.last_untrusted(peer, nodes.map(address))
        });
        match (standard, customary) {
            // The proxy writes one field and passes on the other as the client has written it. Which one is not known.
            (Some(one), Some(other)) if one != other => peer,
            (one, other) => one.or(other).unwrap_or(peer),
        }
    }

    /// Follows `hops`, the nearest first, to the first that is no trusted proxy. It stops before one without an address.
    fn last_untrusted(&self, peer: IpAddr, hops: impl Iterator<Item = Option<IpAddr>>) -> IpAddr {
        let mut client = peer;
        for hop in hops {
            match hop {
                Some(hop) if self.contains(client) => client = hop,
                _ => break,
            }
        }
        client
    }

    fn contains(&self, address: IpAddr) -> bool {
        self.0
            .iter()
            .any(|network| network.contains(&address.to_canonical()))
    }
}

/// All lines of a field as one list (RFC 9110 §5.3), if there is any.
fn joined(headers: &HeaderMap, name: &str) -> Option<String> {
    let lines: Vec<_> = headers
        .get_all(name)
        .iter()
        .map(|line| String::from_utf8_lossy(line.as_bytes()))
        .collect();
    (!lines.is_empty()).then(|| lines.join(","))
}

/// The parts that are not empty between separators outside quoted strings, the last first. It reads from the end, so that a
/// quote that the client has left open does not hide what a proxy has appended.
fn split_from_end(text: &str, separator: char) -> Vec<&str> {
    let mut parts = Vec::new();
    let mut rest = text;
    let mut is_quoted = false;
    for (at, character) in text.char_indices().rev() {
        let (before, from_here) = rest.split_at(at);
        if character == '"' && !(is_quoted && before.ends_with('\\')) {
            is_quoted = !is_quoted;
        } else if character == separator && !is_quoted {
            parts.push(from_here.trim_start_matches(separator).trim());
            rest = before;
        }
    }
    parts.push(rest.trim());
    parts.retain(|part| !part.is_empty());
    parts
}

/// The address in the parameter `for` of an element (RFC 7239 §4, §5.2).
fn forwarded_for(element: &str) -> Option<IpAddr> {
    let mut pairs = split_from_end(element, ';')
        .into_iter()
        .filter_map(|pair| pair.split_once('='));
    let (_, value) = pairs.find(|(name, _)| name.eq_ignore_ascii_case("for"))?;
    address(value.trim_matches('"'))
}

/// The address of a node, which may have a port (RFC 7239 §6). `unknown` and obfuscated names have none.
fn address(node: &str) -> Option<IpAddr> {
    let host = match node.strip_prefix('[') {
        Some(bracketed) => bracketed.split_once(']')?.0,
        // `X-Forwarded-For` has IPv6 addresses without brackets.
        None if node.matches(':').count() > 1 => node,
        None => node.split(':').next()?,
    };
    host.parse::<IpAddr>()
        .ok()
        .map(|address| address.to_canonical())
}

#[cfg(test)]
mod tests {
    use axum::http::HeaderName;

    use super::*;

    const PROXY: &str = "10.0.0.1";

    #[track_caller]
    fn check(peer: &str, lines: &[&str], expected: &str) {
        let proxies = TrustedProxies::new(vec!["10.0.0.0/8".parse().expect("a network")]);
        let mut headers = HeaderMap::new();
        for (name, value) in lines.iter().filter_map(|line| line.split_once(": ")) {
            headers.append(
                name.parse::<HeaderName>().expect("a name"),
                value.parse().expect("a value"),
            );
        }
        assert_eq!(
            proxies
                .client(peer.parse().expect("an address"), &headers)
                .to_string(),
            expected,
            "{lines:?}"
        );
    }

    /// The values are from RFC 7239 §4, §6 and §7.
    #[test]
    fn forwarded_names_the_client() {
        for (value, expected) in [
            (r#"For="[2001:db8:cafe::17]:4711""#, "2001:db8:cafe::17"),
            ("for=192.0.2.60;proto=http;by=203.0.113.43", "192.0.2.60"),
            ("for=192.0.2.43, for=198.51.100.17", "198.51.100.17"),
            (r#"for="192.0.2.43:47011""#, "192.0.2.43"),
            (r#"for="_gazonk""#, PROXY),
            (
                r#"for=192.0.2.43,for="[2001:db8:cafe::17]",for=unknown"#,
                PROXY,
            ),
            ("for=192.0.2.43,, for=10.0.0.2", "192.0.2.43"),
            ("for=192.0.2.43, proto=https", PROXY),
            ("", PROXY),
        ] {
            check(PROXY, &[&format!("Forwarded: {value}")], expected);
        }
    }

    #[test]
    fn x_forwarded_for_names_the_client() {
        for (value, expected) in [
            ("192.0.2.43, 2001:db8:cafe::17", "2001:db8:cafe::17"),
            ("192.0.2.43:5000,10.0.0.2", "192.0.2.43"),
            ("[2001:db8::1]:5000", "2001:db8::1"),
            ("10.0.0.3, 10.0.0.2", "10.0.0.3"),
            ("192.0.2.43, unknown, 10.0.0.2", "10.0.0.2"),
        ] {
            check(PROXY, &[&format!("X-Forwarded-For: {value}")], expected);
        }
        check(
            "::ffff:10.0.0.1",
            &["X-Forwarded-For: 192.0.2.1", "X-Forwarded-For: 192.0.2.2"],
            "192.0.2.2",
        );
    }

    #[test]
    fn a_client_does_not_choose_its_address() {
        check(
            "192.0.2.9",
            &["Forwarded: for=192.0.2.1", "X-Forwarded-For: 192.0.2.1"],
            "192.0.2.9",
        );
        check(
            PROXY,
            &[r#"Forwarded: for=192.0.2.1;é=", for=192.0.2.9"#],
            "192.0.2.9",
        );
        check(
            PROXY,
            &[r#"Forwarded: for=192.0.2.9;host="a\",for=192.0.2.1;b=\\""#],
            "192.0.2.9",
        );
        check(
            PROXY,
            &["Forwarded: for=192.0.2.1", "X-Forwarded-For: 192.0.2.9"],
            PROXY,
        );
        check(
            PROXY,
            &[
                "Forwarded: for=192.0.2.9",
                "X-Forwarded-For: 192.0.2.1, 192.0.2.9",
            ],
            "192.0.2.9",
        );
    }
}
