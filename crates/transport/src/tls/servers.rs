//! Verification of the certificates of peers that we connect to.

use std::sync::Arc;

use rustls::client::WebPkiServerVerifier;
use rustls::client::danger::{HandshakeSignatureValid, ServerCertVerified, ServerCertVerifier};
use rustls::pki_types::{CertificateDer, ServerName, UnixTime};
use rustls::{CertificateError, DigitallySignedStruct, SignatureScheme};

use super::Names;
use super::pinned::Pinned;

/// Accepts a peer whose certificate has one of the names that it is called by (RFC 5922 §7.1, D-011).
#[derive(Debug)]
pub(super) struct ServerVerifier {
    pub(super) names: Names,
    pub(super) verifier: Arc<WebPkiServerVerifier>,
    pub(super) pinned: Pinned,
}

impl ServerCertVerifier for ServerVerifier {
    fn verify_server_cert(
        &self,
        certificate: &CertificateDer<'_>,
        intermediates: &[CertificateDer<'_>],
        _: &ServerName<'_>,
        ocsp: &[u8],
        now: UnixTime,
    ) -> Result<ServerCertVerified, rustls::Error> {
        let mut result = Err(rustls::Error::InvalidCertificate(
            CertificateError::NotValidForName,
        ));
        for name in self.names.iter() {
            result = self
                .verifier
                .verify_server_cert(certificate, intermediates, &name, ocsp, now);
            if result.is_ok() {
                break;
            }
        }
        match result {
            Err(error) if self.pinned.overrides(certificate, &error) => {
                if self.names.match_certificate(certificate) {
                    Ok(ServerCertVerified::assertion())
                } else {
                    Err(CertificateError::NotValidForName.into())
                }
            }
            result => result,
        }
    }

    fn verify_tls12_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signature: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, rustls::Error> {
        self.verifier
            .verify_tls12_signature(message, certificate, signature)
    }

    fn verify_tls13_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signature: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, rustls::Error> {
        self.verifier
            .verify_tls13_signature(message, certificate, signature)
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        self.verifier.supported_verify_schemes()
    }
}
