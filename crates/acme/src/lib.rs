//! Certificates from a CA by ACME (RFC 8555): one node orders, and all nodes use the result.
//!
//! `cluster::SharedCertificate` holds the shared state and decides when an order is due. This crate is the ACME client.

mod error;
mod external;
mod http01;
mod http_client;
mod options;
mod order;
mod renewal;
mod renewer;
mod secrets;

use std::io;

pub use external::{ExternalAccount, KeyFileError};
pub use options::{DnsHook, Install, Options, ValidationMethod};
pub use renewer::Certificates;
pub use secrets::{has_unreadable_key, reencrypted};

/// A self-signed certificate and its key, both in PEM form, for a node that has no other yet.
///
/// # Errors
/// A name is not valid in a certificate.
pub fn interim(names: &[String]) -> io::Result<(String, String)> {
    let made = rcgen::generate_simple_self_signed(names).map_err(io::Error::other)?;
    Ok((made.cert.pem(), made.signing_key.serialize_pem()))
}
