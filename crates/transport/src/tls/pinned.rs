//! Peers whose own certificate is in a file of CAs. `openssl req -x509` marks a self-signed certificate as a CA, and webpki
//! refuses a CA as an end entity; OpenSSL and Go accept it where it is itself trusted.

use std::sync::Arc;

use rustls::pki_types::CertificateDer;
use rustls::{CertificateError, Error};

/// The certificates of a file of CAs.
#[derive(Clone, Debug, Default)]
pub(super) struct Pinned(Arc<[CertificateDer<'static>]>);

impl Pinned {
    pub(super) fn new(certificates: Vec<CertificateDer<'static>>) -> Pinned {
        Pinned(certificates.into())
    }

    /// Whether a certificate is one of these, and was refused only for being a CA. webpki has checked its validity by then.
    pub(super) fn overrides(&self, certificate: &CertificateDer<'_>, error: &Error) -> bool {
        is_ca_as_end_entity(error) && self.0.iter().any(|pinned| pinned == certificate)
    }
}

pub(super) fn is_ca_as_end_entity(error: &Error) -> bool {
    let Error::InvalidCertificate(CertificateError::Other(other)) = error else {
        return false;
    };
    matches!(
        other.0.downcast_ref(),
        Some(webpki::Error::CaUsedAsEndEntity)
    )
}
