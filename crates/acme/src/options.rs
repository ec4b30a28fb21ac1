//! What a node supplies to order and install certificates.

use std::io;
use std::net::SocketAddr;
use std::sync::Arc;

use cluster::Wanted;
use env::Clock;

use crate::external::ExternalAccount;

/// Adds a TXT record to DNS (`add`) or removes it (`del`), by its name and value.
pub type DnsHook = Arc<dyn Fn(&str, &str, &str) -> io::Result<()> + Send + Sync>;

/// Installs a certificate and its key on a node, both in PEM form.
pub type Install =
    Box<dyn Fn(&str, &str) -> Result<(), Box<dyn std::error::Error + Send + Sync>> + Send>;

/// The challenge that proves control of a name to the CA.
pub enum ValidationMethod {
    /// The CA sends an HTTP request, which any node answers at this address (http-01).
    Http(SocketAddr),
    /// The CA queries DNS (dns-01).
    Dns(DnsHook),
}

/// Options for ordering certificates.
pub struct Options {
    /// The time.
    pub clock: Arc<dyn Clock>,
    /// The HTTP client for the CA.
    pub agent: ureq::Agent,
    /// The certificate that the node file requests.
    pub wanted: Wanted,
    /// The contact mail address for the CA.
    pub contact: Option<String>,
    /// The account that the CA demands, if it does.
    pub external: Option<ExternalAccount>,
    /// The challenge type.
    pub validation: ValidationMethod,
    /// Installs a certificate.
    pub install: Install,
}
