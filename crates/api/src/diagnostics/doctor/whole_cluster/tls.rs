//! Whether SIP and the API are offered over TLS.

use std::net::IpAddr;

use axum::http::Uri;
use node::{NodeHandle, Published};
use trunk::Transport;

use super::{Finding, Outcome, listed};

pub(super) fn findings(node: &NodeHandle) -> Vec<Finding> {
    let mut findings = vec![sip_over_tls(node)];
    let mut plain = Vec::new();
    let mut unreported = Vec::new();
    let mut result = Outcome::Todo;
    for member in node.cluster().status().members {
        let Some(url) = node.url_of(member.node) else {
            unreported.push(member.node);
            continue;
        };
        let of_url = judge_url(&url);
        if of_url == Outcome::Failed {
            result = Outcome::Failed;
        }
        if of_url != Outcome::Ok {
            plain.push(url);
        }
    }
    if !plain.is_empty() {
        let found = format!(
            "tokens and passwords travel unencrypted to {}",
            listed(&plain)
        );
        let advice = "set http.tls, or keep http.listen in a private network that you trust";
        findings.push(Finding::new("http-tls", result, found, advice));
    }
    if !unreported.is_empty() {
        let found = format!("these nodes have reported no URL: {}", listed(&unreported));
        findings.push(Finding::new(
            "http-tls",
            Outcome::Unknown,
            found,
            "check http.tls in their files",
        ));
    }
    if plain.is_empty() && unreported.is_empty() {
        let found = "each node's URL has TLS, or is on loopback".to_owned();
        findings.push(Finding::new("http-tls", Outcome::Ok, found, ""));
    }
    findings
}

fn sip_over_tls(node: &NodeHandle) -> Finding {
    let mut sockets = Vec::new();
    for published in node.published() {
        if let Published::Sip(Transport::Tls, host, port) = published {
            sockets.push(format!("{host}:{port}"));
        }
    }
    if sockets.is_empty() {
        let found = "no address offers SIP over TLS, which SRTP needs too".to_owned();
        let advice =
            "if peers connect over the internet, add [sip.tls] and a TLS socket to each node file";
        return Finding::new("sip-tls", Outcome::Todo, found, advice);
    }
    let found = format!("SIP over TLS is offered at {}", listed(&sockets));
    Finding::new("sip-tls", Outcome::Ok, found, "")
}

/// Plain HTTP fails only at a public address. A host name may lead to a private one.
fn judge_url(url: &str) -> Outcome {
    let Ok(uri) = url.parse::<Uri>() else {
        return Outcome::Todo;
    };
    if uri.scheme_str() == Some("https") {
        return Outcome::Ok;
    }
    let host = uri.host().unwrap_or_default().trim_matches(['[', ']']);
    match host.parse::<IpAddr>() {
        Ok(ip) if ip.is_loopback() => Outcome::Ok,
        Ok(ip) if trunk::is_public(ip) => Outcome::Failed,
        _ => Outcome::Todo,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn plain_http_fails_only_at_a_public_address() {
        for (url, expected) in [
            ("https://1.2.3.4:8080/", Outcome::Ok),
            ("http://[::1]:8080/", Outcome::Ok),
            ("http://10.0.0.11:8080/", Outcome::Todo),
            ("http://sip.example.net/", Outcome::Todo),
            ("http://1.2.3.4:8080/", Outcome::Failed),
            ("http://[2a00::1]:8080/", Outcome::Failed),
        ] {
            assert!(judge_url(url) == expected, "{url}");
        }
    }
}
