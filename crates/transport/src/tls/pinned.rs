//! Peers whose own certificate is in a file of CAs. `openssl req -x509` marks a self-signed certificate as a CA, and webpki
//! refuses a CA as an end entity; OpenSSL and Go accept it where it is itself trusted.

use std::sync::Arc;

use rustls::client::danger::HandshakeSignatureValid;
use rustls::pki_types::{CertificateDer, UnixTime};
use rustls::server::danger::{ClientCertVerified, ClientCertVerifier};
use rustls::{CertificateError, DigitallySignedStruct, DistinguishedName, Error, SignatureScheme};

/// The certificates of a file of CAs.
#[derive(Clone, Debug, Default)]
pub(super) struct Pinned(Arc<[CertificateDer<'static>]>);

impl Pinned {
    pub(super) fn new(certificates: Vec<CertificateDer<'static>>) -> Pinned {
        Pinned(certificates.into())
    }

    /// Whether a certificate is one of these, and was refused only for being a CA. webpki has checked its validity by then.
    pub(super) fn excuses(&self, certificate: &CertificateDer<'_>, error: &Error) -> bool {
        is_ca_as_end_entity(error) && self.0.iter().any(|it| it == certificate)
    }
}

pub(super) fn is_ca_as_end_entity(error: &Error) -> bool {
    let Error::InvalidCertificate(CertificateError::Other(other)) = error else { return false };
    matches!(other.0.downcast_ref(), Some(webpki::Error::CaUsedAsEndEntity))
}

/// Accepts the clients that a verifier accepts, and pinned ones.
#[derive(Debug)]
pub(super) struct Clients(pub(super) Arc<dyn ClientCertVerifier>, pub(super) Pinned);

impl ClientCertVerifier for Clients {
    fn root_hint_subjects(&self) -> &[DistinguishedName] {
        self.0.root_hint_subjects()
    }

    fn verify_client_cert(
        &self,
        certificate: &CertificateDer<'_>,
        intermediates: &[CertificateDer<'_>],
        now: UnixTime,
    ) -> Result<ClientCertVerified, Error> {
        match self.0.verify_client_cert(certificate, intermediates, now) {
            Err(error) if self.1.excuses(certificate, &error) => Ok(ClientCertVerified::assertion()),
            result => result,
        }
    }

    fn verify_tls12_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signature: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        self.0.verify_tls12_signature(message, certificate, signature)
    }

    fn verify_tls13_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signature: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        self.0.verify_tls13_signature(message, certificate, signature)
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        self.0.supported_verify_schemes()
    }
}
