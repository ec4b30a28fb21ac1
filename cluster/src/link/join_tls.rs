//! TLS 1.3 between a member and a machine that joins with a token.
//!
//! All members derive the same key from the cluster's secret. A token has its pin: the SHA-256 digest of its
//! SubjectPublicKeyInfo (RFC 7469 §2.4). The newcomer therefore authenticates the cluster before it sends anything.

use std::sync::Arc;

use rcgen::{CertificateParams, KeyPair, PublicKeyData};
use rustls::client::danger::{HandshakeSignatureValid, ServerCertVerified, ServerCertVerifier};
use rustls::crypto::WebPkiSupportedAlgorithms;
use rustls::pki_types::pem::PemObject;
use rustls::pki_types::{CertificateDer, PrivateKeyDer, PrivatePkcs8KeyDer, ServerName, UnixTime};
use rustls::server::{ParsedCertificate, WebPkiClientVerifier};
use rustls::{
    CertificateError, ClientConfig, DigitallySignedStruct, RootCertStore, ServerConfig,
    ServerConnection, SignatureScheme,
};

use super::cluster_key::derive;
use super::identity::{self, Certificates, IdentityError};

/// The pin of the cluster that has this [password key](super::ClusterKey::passwords).
pub fn pin(password_key: &[u8; 16]) -> [u8; 32] {
    sha256(&key(password_key).subject_public_key_info())
}

/// A member's configuration. With `ca`, it verifies a certificate that the newcomer presents. The handshake also
/// succeeds without one, so that the member can name the reason of its refusal: see [`certified_node`].
///
/// # Errors
/// `ca` can't be used.
pub fn server(password_key: &[u8; 16], ca: Option<&[u8]>) -> Result<ServerConfig, IdentityError> {
    let key = key(password_key);
    let params = CertificateParams::new(vec!["banyan".to_owned()])?;
    let chain = vec![params.self_signed(&key)?.der().clone()];
    let key = PrivateKeyDer::from(PrivatePkcs8KeyDer::from(key.serialize_der()));
    let provider = Arc::new(rustls::crypto::ring::default_provider());
    let verifier = match ca {
        Some(pem) => {
            let mut roots = RootCertStore::empty();
            for authority in CertificateDer::pem_slice_iter(pem) {
                roots.add(authority.map_err(IdentityError::Authority)?)?;
            }
            WebPkiClientVerifier::builder_with_provider(Arc::new(roots), provider.clone())
                .allow_unauthenticated()
                .build()?
        }
        None => WebPkiClientVerifier::no_client_auth(),
    };
    let mut config = ServerConfig::builder_with_provider(provider)
        .with_protocol_versions(&[&rustls::version::TLS13])?
        .with_client_cert_verifier(verifier)
        .with_single_cert(chain, key)?;
    config.alpn_protocols = vec![ALPN.to_vec()];
    config.send_tls13_tickets = 0;
    Ok(config)
}

/// A newcomer's configuration, which accepts only a member with this pin.
///
/// # Errors
/// Its own certificate can't be used.
pub fn client(pin: [u8; 32], own: Option<&Certificates>) -> Result<ClientConfig, IdentityError> {
    let provider = Arc::new(rustls::crypto::ring::default_provider());
    let algorithms = provider.signature_verification_algorithms;
    let builder = ClientConfig::builder_with_provider(provider)
        .with_protocol_versions(&[&rustls::version::TLS13])?
        .dangerous()
        .with_custom_certificate_verifier(Arc::new(PinVerifier { pin, algorithms }));
    let mut config = match own {
        Some(files) => {
            let (chain, key, _) = identity::read(files)?;
            builder.with_client_auth_cert(chain, key)?
        }
        None => builder.with_no_client_auth(),
    };
    config.alpn_protocols = vec![ALPN.to_vec()];
    Ok(config)
}

/// The node that the newcomer's verified certificate names, if it has presented one.
pub fn certified_node(connection: &ServerConnection) -> Option<u64> {
    identity::node_of(connection.peer_certificates()?.first()?)
}

/// The digest of a pinned key, or of a token's secret.
pub fn sha256(bytes: &[u8]) -> [u8; 32] {
    let mut digest = [0; 32];
    digest.copy_from_slice(ring::digest::digest(&ring::digest::SHA256, bytes).as_ref());
    digest
}

fn key(password_key: &[u8; 16]) -> KeyPair {
    identity::ed25519_key(&derive(password_key, b"join ed25519")).expect("any 32 bytes are a seed")
}

#[derive(Debug)]
struct PinVerifier {
    pin: [u8; 32],
    algorithms: WebPkiSupportedAlgorithms,
}

impl ServerCertVerifier for PinVerifier {
    fn verify_server_cert(
        &self,
        end_entity: &CertificateDer<'_>,
        _intermediates: &[CertificateDer<'_>],
        _server_name: &ServerName<'_>,
        _ocsp_response: &[u8],
        _now: UnixTime,
    ) -> Result<ServerCertVerified, rustls::Error> {
        let key = ParsedCertificate::try_from(end_entity)?.subject_public_key_info();
        if sha256(key.as_ref()) != self.pin {
            return Err(CertificateError::UnknownIssuer.into());
        }
        Ok(ServerCertVerified::assertion())
    }

    fn verify_tls12_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signature: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, rustls::Error> {
        rustls::crypto::verify_tls12_signature(message, certificate, signature, &self.algorithms)
    }

    fn verify_tls13_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signature: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, rustls::Error> {
        rustls::crypto::verify_tls13_signature(message, certificate, signature, &self.algorithms)
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        vec![SignatureScheme::ED25519]
    }
}

const ALPN: &[u8] = b"banyan-join/1";
