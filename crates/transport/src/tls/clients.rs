//! Verification of the certificates of peers that connect to us.
//!
//! Public CAs issue certificates for `serverAuth` alone, and a SIP peer has one certificate for both roles. So either usage
//! is accepted (RFC 5924 §5 leaves that to local policy).

use std::sync::{Arc, OnceLock};

use rustls::client::danger::HandshakeSignatureValid;
use rustls::client::verify_server_cert_signed_by_trust_anchor;
use rustls::crypto::CryptoProvider;
use rustls::pki_types::{CertificateDer, UnixTime};
use rustls::server::danger::{ClientCertVerified, ClientCertVerifier};
use rustls::server::{ParsedCertificate, WebPkiClientVerifier};
use rustls::{DigitallySignedStruct, DistinguishedName, Error, RootCertStore, SignatureScheme};

use super::pinned::Pinned;

/// A client's certificate, once its chain is verified. No message is read before the client has also proved its key.
pub(crate) type Verified = Arc<OnceLock<CertificateDer<'static>>>;

/// The CAs of clients.
#[derive(Debug)]
pub(super) struct ClientRoots {
    verifier: Arc<dyn ClientCertVerifier>,
    roots: Arc<RootCertStore>,
    pinned: Pinned,
    provider: Arc<CryptoProvider>,
}

impl ClientRoots {
    /// `None` without a CA.
    pub(super) fn new(
        roots: Arc<RootCertStore>,
        pinned: Pinned,
        provider: Arc<CryptoProvider>,
    ) -> Option<ClientRoots> {
        let verifier = WebPkiClientVerifier::builder_with_provider(roots.clone(), provider.clone())
            .build()
            .ok()?;
        Some(ClientRoots {
            verifier,
            roots,
            pinned,
            provider,
        })
    }

    fn verify(
        &self,
        certificate: &CertificateDer<'_>,
        chain: &[CertificateDer<'_>],
        now: UnixTime,
    ) -> Result<(), Error> {
        let Err(error) = self.verifier.verify_client_cert(certificate, chain, now) else {
            return Ok(());
        };
        if self.pinned.overrides(certificate, &error) {
            return Ok(());
        }
        let parsed = ParsedCertificate::try_from(certificate)?;
        let algorithms = self.provider.signature_verification_algorithms.all;
        verify_server_cert_signed_by_trust_anchor(&parsed, &self.roots, chain, now, algorithms)
            .map_err(|_| error)
    }
}

/// The verifier of one connection.
#[derive(Debug)]
pub(super) struct ClientVerifier {
    pub(super) roots: Arc<ClientRoots>,
    /// If not, a client without a valid certificate connects too: it may belong to a trunk that demands none.
    pub(super) is_required: bool,
    pub(super) verified: Verified,
}

impl ClientCertVerifier for ClientVerifier {
    fn client_auth_mandatory(&self) -> bool {
        self.is_required
    }

    fn root_hint_subjects(&self) -> &[DistinguishedName] {
        // The names of the system's CAs fill more than one record; an empty list means any (RFC 5246 §7.4.4).
        if self.is_required {
            self.roots.verifier.root_hint_subjects()
        } else {
            &[]
        }
    }

    fn verify_client_cert(
        &self,
        certificate: &CertificateDer<'_>,
        intermediates: &[CertificateDer<'_>],
        now: UnixTime,
    ) -> Result<ClientCertVerified, Error> {
        match self.roots.verify(certificate, intermediates, now) {
            Ok(()) => {
                self.verified
                    .get_or_init(|| certificate.clone().into_owned());
            }
            Err(error) if self.is_required => return Err(error),
            Err(error) => tracing::debug!(%error, "a client certificate is not valid"),
        }
        Ok(ClientCertVerified::assertion())
    }

    fn verify_tls12_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signature: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        self.roots
            .verifier
            .verify_tls12_signature(message, certificate, signature)
    }

    fn verify_tls13_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signature: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        self.roots
            .verifier
            .verify_tls13_signature(message, certificate, signature)
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        self.roots.verifier.supported_verify_schemes()
    }
}
