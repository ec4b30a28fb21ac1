//! What a node supplies to order and install certificates.

use std::io;
use std::net::SocketAddr;
use std::sync::Arc;

use cluster::Wanted;
use env::Clock;

use crate::external::ExternalAccount;

/// Adds a TXT record to DNS (`add`) or removes it (`del`), by its name and value.
pub type Hook = Arc<dyn Fn(&str, &str, &str) -> io::Result<()> + Send + Sync>;

/// Installs a certificate and its key on a node, both in PEM form.
pub type Put = Box<dyn Fn(&str, &str) -> Result<(), String> + Send>;

/// The challenge that proves control of a name to the CA.
pub enum Proof {
    /// The CA sends an HTTP request, which any node answers at this address (http-01).
    Http(SocketAddr),
    /// The CA queries DNS (dns-01).
    Dns(Hook),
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
    pub proof: Proof,
    /// Installs a certificate.
    pub put: Put,
}
