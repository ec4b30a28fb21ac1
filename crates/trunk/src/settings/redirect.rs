//! Redirect settings (RFC 3261 §8.1.3.4).

use crate::declare::{TextKind, settings};
use std::net::IpAddr;

use ipnet::IpNet;
use machine::museum::planted;
use serde::{Deserialize, Serialize};

use crate::settings::AfterProgress;
use crate::value::name::Name;
use crate::value::target::{Host, is_dns_name};
use crate::value::words::words;

settings! {
    /// Handling of 3xx responses from its targets.
    Redirect {
        /// Whether it is followed.
        1 follow: bool = false, Any;
        /// Addresses, networks and domains to which a call may be sent on.
        2 trusted: Vec<HostPattern> = Vec::new(), Any;
        /// The treatment of any other Contact: `reject` it, or `reauthorize` the number in it as a call of the trunk
        /// that forwards.
        3 untrusted: Untrusted = Untrusted::Reject, OneOf;
        /// The trunk that such a call is admitted and limited as. None: the trunk itself.
        4 reauthorize_as: Option<Name> = None, Any;
        /// Addresses, networks and domains that are never called, whatever leads there.
        5 deny: Vec<HostPattern> = Vec::new(), Any;
        /// The maximum number of consecutive redirects that are followed.
        6 max_hops: u8 = 1, Within(0, 20);
        /// Header fields inside a Contact: `drop` them, or `honour` those that do no harm.
        7 embedded_headers: EmbeddedHeaders = EmbeddedHeaders::Drop, OneOf;
        /// Whether a redirect is followed once ringing has been relayed to the caller.
        8 after_progress: AfterProgress = AfterProgress::Stop, OneOf;
        /// Header fields of the 3xx itself that are copied into the INVITE to a trusted Contact, such as `Identity`.
        9 copy_headers: Vec<String> = Vec::new(), Text(TextKind::PolicyHeader), since 17;
    }
}

/// A host in a redirect list.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub enum HostPattern {
    /// An address or a network.
    Network(IpNet),
    /// A domain.
    Domain(String),
}

impl HostPattern {
    /// Reads an address, a network or a domain.
    pub fn parse(text: &str) -> Option<HostPattern> {
        if let Some(network) = parse_network(text) {
            return Some(HostPattern::Network(network));
        }
        is_dns_name(text).then(|| HostPattern::Domain(text.to_ascii_lowercase()))
    }

    /// Whether a host is meant: an address by a network that holds it, a name by the same name.
    pub fn covers(&self, host: &Host) -> bool {
        match (self, host) {
            (HostPattern::Network(network), Host::Ip(ip)) => network.contains(ip),
            (HostPattern::Domain(domain), Host::Name(name)) => {
                let bare = |name: &str| name.strip_suffix('.').unwrap_or(name).to_ascii_lowercase();
                if planted("redirect-trusted-by-its-ending") {
                    return bare(name).ends_with(&bare(domain));
                }
                bare(domain) == bare(name)
            }
            _ => false,
        }
    }
}

impl std::fmt::Display for HostPattern {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        match self {
            HostPattern::Network(network) => write!(f, "{network}"),
            HostPattern::Domain(domain) => f.write_str(domain),
        }
    }
}

/// Reads `192.0.2.0/24`, or an address alone as a network of one. Host bits are cleared.
pub fn parse_network(text: &str) -> Option<IpNet> {
    if let Ok(network) = text.parse::<IpNet>() {
        return Some(network.trunc());
    }
    text.parse::<IpAddr>().ok().map(IpNet::from)
}

words! {
    /// The treatment of a redirect to an untrusted host.
    Untrusted {
        /// The call is authorised again, as a new forwarded call.
        Reauthorize = "reauthorize",
        /// It is refused.
        Reject = "reject",
    }
}

words! {
    /// The treatment of header fields inside a redirect's Contact.
    EmbeddedHeaders {
        /// They are dropped.
        Drop = "drop",
        /// They are put into the request.
        Honour = "honour",
    }
}
