//! The sources of a trunk, and how they authenticate.

use ipnet::IpNet;

use crate::Name;
use crate::declare::{TextKind, settings};
use crate::value::party::Transport;
use crate::value::words::words;

settings! {
    /// Which sources are this trunk's, and what they must show.
    Access {
        /// Addresses that may call as this trunk. None, and no `hosts`: every source that authenticates.
        1 networks: Vec<IpNet> = Vec::new(), AtGatewayTop;
        /// Host names whose addresses may call, as those of `networks`. They are followed through DNS.
        2 hosts: Vec<String> = Vec::new(), Text(TextKind::Host);
        /// Our ports that serve it. None: all.
        3 ports: Vec<u16> = Vec::new(), Any;
        /// Transports that serve it.
        4 transports: Vec<Transport> = vec![Transport::Udp, Transport::Tcp, Transport::Tls], SomeOf;
        /// Whether IPv6 sources and targets are served.
        5 ipv6: bool = true, Any;
        /// Proofs; any one of them suffices.
        6 auth: Vec<AuthMethod> = vec![AuthMethod::Digest, AuthMethod::Address, AuthMethod::Prefix], SomeOf;
        /// Algorithms, in the order in which they are offered. Many devices fail when SHA-256 is offered at all.
        7 digest: Vec<DigestAlgorithm> = vec![DigestAlgorithm::Md5], SomeOf;
        /// `optional`: a device that knows the older form of digest alone (RFC 2069) gets in, too. `required`: each answer
        /// must count its uses of a nonce.
        8 qop: Qop = Qop::Optional, OneOf, since 13;
        /// Eight digits before `*` or `#` in the called number.
        9 tech_prefix: Option<String> = None, Text(TextKind::TechPrefix);
        /// The response to a missing or wrong prefix: `challenge` 407, `reject` 403.
        10 on_bad_prefix: OnBadPrefix = OnBadPrefix::Challenge, OneOf;
        /// A header field that must name the tenant's `account_sid` where it stands. It never authorises.
        11 account_header: Option<String> = None, Text(TextKind::PolicyHeader);
        /// The host that From must have; `{account_sid}` is the tenant's.
        12 from_domain: Option<String> = None, Text(TextKind::FromDomain);
        /// Whether REGISTER is served.
        13 register: bool = true, Any;
        /// Methods that are served. ACK and CANCEL always are.
        14 methods: Vec<String> = METHODS.map(String::from).to_vec(), Text(TextKind::Method);
        /// The response to any other method: `405`, or `ignore` for no response.
        15 unsupported_method: UnsupportedMethod = UnsupportedMethod::Refuse, OneOf;
        /// Option tags (RFC 3261 §19.2) that are understood and offered.
        16 extensions: Vec<String> = ["timer", "100rel"].map(String::from).to_vec(), Text(TextKind::Token);
        /// Whether Max-Forwards and Contact are demanded too.
        17 strict_headers: bool = false, Any;
        /// The shortest registration, in seconds.
        18 expires_min: u32 = 30, Within(1, 86_400);
        /// The longest, in seconds; 60 over TCP, TLS and NAT. For a gateway: what we ask for.
        19 expires_max: u32 = 3600, Within(1, 86_400);
        /// A DNS label such as `pstn`: a From host `ACCOUNT.pstn.…` must have the tenant's `account_sid` as its first label. Other
        /// From hosts are served.
        20 from_account: Option<String> = None, Text(TextKind::Token), since 14;
        /// Whether OPTIONS from a source that has not authenticated yet is challenged. If not, it gets 200.
        21 challenge_options: bool = true, Any, since 14;
        /// The `[[interface]]` from which it is sent requests. None, or one that a home lacks: the one that the routing table chooses.
        23 interface: Option<Name> = None, Any, since 14;
        /// The number of devices that can be registered with each account. A further one replaces the binding that was refreshed
        /// longest ago.
        22 bindings: u8 = 1, Within(1, 10), since 14;
    }
}

const METHODS: [&str; 8] = [
    "INVITE", "ACK", "CANCEL", "BYE", "REGISTER", "OPTIONS", "PRACK", "UPDATE",
];

impl Access {
    /// Whether requests of this method are served.
    pub fn serves(&self, method: &str) -> bool {
        matches!(method, "ACK" | "CANCEL") || self.methods.iter().any(|served| served == method)
    }

    /// Whether this authentication method is allowed.
    pub fn takes(&self, method: AuthMethod) -> bool {
        self.auth.contains(&method)
    }
}

words! {
    /// An authentication method for a trunk's requests.
    AuthMethod {
        /// RFC 8760 digest.
        Digest = "digest",
        /// Its address.
        Address = "address",
        /// Its tech prefix, from an address of its own.
        Prefix = "prefix",
    }
}

words! {
    /// A digest algorithm (RFC 8760).
    DigestAlgorithm {
        /// MD5.
        Md5 = "MD5",
        /// SHA-256.
        Sha256 = "SHA-256",
    }
}

impl DigestAlgorithm {
    /// As `auth` knows it.
    pub const fn algorithm(self) -> auth::Algorithm {
        match self {
            DigestAlgorithm::Md5 => auth::Algorithm::Md5,
            DigestAlgorithm::Sha256 => auth::Algorithm::Sha256,
        }
    }
}

words! {
    /// Whether a digest must have `qop=auth` (RFC 7616 §3.4).
    Qop {
        /// It may be one of RFC 2069, whose nonce is then good for one request.
        Optional = "optional",
        /// It must.
        Required = "required",
    }
}

words! {
    /// The response to a missing or wrong tech prefix.
    OnBadPrefix {
        /// 407, so that digest can be tried.
        Challenge = "challenge",
        /// 403.
        Reject = "reject",
    }
}

words! {
    /// The response to a method outside the profile.
    UnsupportedMethod {
        /// 405 with Allow.
        Refuse = "405",
        /// No response.
        Ignore = "ignore",
    }
}
