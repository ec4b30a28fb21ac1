//! HTTP under TLS, with the node's own certificate.

use std::io;
use std::sync::{Arc, PoisonError, RwLock};

use rustls::ServerConfig;
use rustls::pki_types::pem::PemObject;
use rustls::pki_types::{CertificateDer, PrivateKeyDer};
use tokio_rustls::TlsAcceptor;

/// The certificate that clients are shown.
#[derive(Clone)]
pub struct Https(Arc<RwLock<Arc<ServerConfig>>>);

impl Https {
    /// Takes a certificate with its CA chain, and its key, in PEM form.
    ///
    /// # Errors
    /// They are invalid, or do not belong together.
    pub fn new(certificate: &[u8], key: &[u8]) -> Result<Https, rustls::Error> {
        Ok(Https(Arc::new(RwLock::new(read(certificate, key)?))))
    }

    /// Replaces the certificate and key for new connections.
    ///
    /// # Errors
    /// As [`Https::new`]; then nothing changes.
    pub fn replace(&self, certificate: &[u8], key: &[u8]) -> Result<(), rustls::Error> {
        *self.0.write().unwrap_or_else(PoisonError::into_inner) = read(certificate, key)?;
        Ok(())
    }

    pub(crate) fn acceptor(&self) -> TlsAcceptor {
        self.0
            .read()
            .unwrap_or_else(PoisonError::into_inner)
            .clone()
            .into()
    }
}

/// Why a client's TLS handshake with a node has failed.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum HandshakeFailure {
    /// The response is not TLS, as from a node without `http.tls`.
    NotTls,
    /// The node's certificate is not accepted.
    Certificate,
}

impl HandshakeFailure {
    /// The failure that rustls has wrapped in an I/O error, if it is one of these.
    pub fn of(error: &io::Error) -> Option<HandshakeFailure> {
        match error.get_ref()?.downcast_ref::<rustls::Error>()? {
            rustls::Error::InvalidMessage(rustls::InvalidMessage::InvalidContentType) => {
                Some(HandshakeFailure::NotTls)
            }
            rustls::Error::InvalidCertificate(_) => Some(HandshakeFailure::Certificate),
            _ => None,
        }
    }
}

fn read(certificate: &[u8], key: &[u8]) -> Result<Arc<ServerConfig>, rustls::Error> {
    let invalid_pem =
        |error: rustls::pki_types::pem::Error| rustls::Error::General(error.to_string());
    let chain = CertificateDer::pem_slice_iter(certificate)
        .collect::<Result<_, _>>()
        .map_err(invalid_pem)?;
    let key = PrivateKeyDer::from_pem_slice(key).map_err(invalid_pem)?;
    let provider = Arc::new(rustls::crypto::ring::default_provider());
    let builder =
        ServerConfig::builder_with_provider(provider).with_safe_default_protocol_versions()?;
    let mut config = builder.with_no_client_auth().with_single_cert(chain, key)?;
    config.alpn_protocols = vec![b"http/1.1".to_vec()];
    Ok(Arc::new(config))
}
