//! Certificates and names on the TLS connections of a trunk or gateway.

use crate::declare::{TextKind, settings};

settings! {
    /// Certificates and names on its TLS connections: [TLS](../connect/tls.md).
    Tls {
        /// Its requests must come over TLS, from a peer whose certificate is valid for one of these names. This adds to
        /// `access.auth`. None: no certificate is demanded.
        1 peer_names: Vec<String> = Vec::new(), Text(TextKind::Host), since 14;
        /// The certificate that we present when we connect to it: `node`, `none`, or the name of a `[[sip.tls.client]]`.
        /// `auto`: the node's; if that lacks clientAuth, only after the peer has refused a connection without one.
        2 client_certificate: String = "auto".to_owned(), Text(TextKind::Token), since 14;
        /// Our name in Contact and Via over TLS, also in OPTIONS. None: the advertised address.
        3 contact_name: Option<String> = None, Text(TextKind::Host), since 14;
        /// Whether its new requests must have `contact_name` as the host of their Request-URI. This tells apart the
        /// customers of a service who share its addresses and its certificate.
        4 requires_contact_name: bool = false, Any, since 14;
        /// Whether our requests in a call may use a connection that it has opened. If not, we connect to its Route or Contact.
        5 reuse_inbound: bool = true, Any, since 14;
    }
}
