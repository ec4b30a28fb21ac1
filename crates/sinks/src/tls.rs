//! The client side of TLS for sinks: which servers are accepted, and the client certificate. Files are read for each new
//! connection, so a renewed certificate needs no restart.

use std::sync::Arc;
use std::{fs, io};

use rustls::client::danger::{HandshakeSignatureValid, ServerCertVerified, ServerCertVerifier};
use rustls::client::{verify_server_cert_signed_by_trust_anchor, verify_server_name};
use rustls::crypto::{WebPkiSupportedAlgorithms, ring, verify_tls13_signature_with_raw_key};
use rustls::pki_types::pem::PemObject;
use rustls::pki_types::{
    CertificateDer, PrivateKeyDer, ServerName, SubjectPublicKeyInfoDer, UnixTime,
};
use rustls::server::ParsedCertificate;
use rustls::sign::{CertifiedKey, SingleCertAndKey};
use rustls::{
    CertificateError, ClientConfig, DigitallySignedStruct, Error, RootCertStore, SignatureScheme,
};
use trunk::SinkTls;
use ureq::tls::{Certificate, ClientCert, PrivateKey, RootCerts, TlsConfig};
use x509_parser::parse_x509_certificate;

/// The TLS files of a sink, and the CAs of the system.
#[derive(Clone, Default)]
pub(crate) struct Trust {
    files: SinkTls,
    system: Arc<[u8]>,
}

/// What a server's certificate must prove.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Check {
    /// Nothing: the connection is only encrypted.
    Nothing,
    /// That a trusted CA has issued it.
    Issuer,
    /// That, and the server's name.
    Name,
}

/// Why the TLS files of a sink can't be used.
#[derive(Debug, thiserror::Error)]
pub(crate) enum TlsError {
    #[error("{path}: {error}; every node needs this file")]
    Unreadable { path: String, error: io::Error },
    #[error("{path} has no certificate in PEM form")]
    NoCertificate { path: String },
    #[error("{path} has no unencrypted RSA, ECDSA or Ed25519 key in PEM form")]
    NoKey { path: String },
    #[error("the key in {key_path} does not belong to the first certificate in {path}")]
    KeyMismatch { key_path: String, path: String },
    #[error("`certificate` can't be used: {0}")]
    UnusableCertificate(Error),
    #[error("`certificate` can't be used: {0}")]
    UnusableKey(ureq::Error),
    #[error(transparent)]
    ProtocolVersions(Error),
}

/// A client certificate.
struct Identity {
    certified: CertifiedKey,
    key_pem: Vec<u8>,
}

impl Trust {
    /// `system` is PEM.
    pub(crate) fn new(files: SinkTls, system: &[u8]) -> Trust {
        Trust {
            files,
            system: system.into(),
        }
    }

    /// The configuration for a database or a broker.
    pub(crate) fn rustls(&self, check: Check) -> Result<ClientConfig, TlsError> {
        let provider = Arc::new(ring::default_provider());
        let authorities = if check == Check::Nothing {
            Vec::new()
        } else {
            self.authorities()?
        };
        let mut roots = RootCertStore::empty();
        roots.add_parsable_certificates(authorities.iter().cloned());
        let own = if self.files.ca.is_some() {
            authorities
        } else {
            Vec::new()
        };
        let verifier = Verifier {
            check,
            roots,
            own,
            algorithms: provider.signature_verification_algorithms,
        };
        let builder = ClientConfig::builder_with_provider(provider)
            .with_safe_default_protocol_versions()
            .map_err(TlsError::ProtocolVersions)?
            .dangerous()
            .with_custom_certificate_verifier(Arc::new(verifier));
        Ok(match self.identity()? {
            Some(identity) => builder
                .with_client_cert_resolver(Arc::new(SingleCertAndKey::from(identity.certified))),
            None => builder.with_no_client_auth(),
        })
    }

    /// The configuration for a webhook.
    pub(crate) fn ureq(&self) -> Result<TlsConfig, TlsError> {
        let owned = |all: &[CertificateDer<'_>]| -> Vec<Certificate<'static>> {
            all.iter()
                .map(|der| Certificate::from_der(der).to_owned())
                .collect()
        };
        let client = self.identity()?.map(|Identity { certified, key_pem }| {
            // ureq panics on a certificate that fails this check.
            certified
                .keys_match()
                .map_err(TlsError::UnusableCertificate)?;
            let key = PrivateKey::from_pem(&key_pem).map_err(TlsError::UnusableKey)?;
            Ok::<_, TlsError>(ClientCert::new_with_certs(&owned(&certified.cert), key))
        });
        let roots = RootCerts::Specific(Arc::new(owned(&self.authorities()?)));
        Ok(TlsConfig::builder()
            .root_certs(roots)
            .client_cert(client.transpose()?)
            .build())
    }

    fn authorities(&self) -> Result<Vec<CertificateDer<'static>>, TlsError> {
        match &self.files.ca {
            Some(path) => certificates(path),
            None => Ok(CertificateDer::pem_slice_iter(&self.system)
                .filter_map(Result::ok)
                .collect()),
        }
    }

    fn identity(&self) -> Result<Option<Identity>, TlsError> {
        let Some(path) = &self.files.certificate else {
            return Ok(None);
        };
        let chain = certificates(path)?;
        let key_path = self.files.key.as_ref().unwrap_or(path);
        let key_pem = read(key_path)?;
        let key = PrivateKeyDer::from_pem_slice(&key_pem)
            .ok()
            .and_then(|key| ring::sign::any_supported_type(&key).ok());
        let key = key.ok_or_else(|| TlsError::NoKey {
            path: key_path.clone(),
        })?;
        if chain.first().and_then(|first| public_key(first).ok()) != key.public_key() {
            return Err(TlsError::KeyMismatch {
                key_path: key_path.clone(),
                path: path.clone(),
            });
        }
        Ok(Some(Identity {
            certified: CertifiedKey::new(chain, key),
            key_pem,
        }))
    }
}

fn read(path: &str) -> Result<Vec<u8>, TlsError> {
    fs::read(path).map_err(|error| TlsError::Unreadable {
        path: path.to_owned(),
        error,
    })
}

fn certificates(path: &str) -> Result<Vec<CertificateDer<'static>>, TlsError> {
    let all: Vec<_> = CertificateDer::pem_slice_iter(&read(path)?)
        .filter_map(Result::ok)
        .collect();
    if all.is_empty() {
        Err(TlsError::NoCertificate {
            path: path.to_owned(),
        })
    } else {
        Ok(all)
    }
}

/// Also of an X.509 version 1 certificate, which webpki does not parse and `openssl x509 -req` issues.
fn public_key<'a>(
    certificate: &'a CertificateDer<'_>,
) -> Result<SubjectPublicKeyInfoDer<'a>, Error> {
    let (_, parsed) =
        parse_x509_certificate(certificate).map_err(|_| CertificateError::BadEncoding)?;
    Ok(parsed.tbs_certificate.subject_pki.raw.into())
}

#[derive(Debug)]
struct Verifier {
    check: Check,
    roots: RootCertStore,
    /// The certificates of the sink's own CA file; none if the system's CAs are trusted.
    own: Vec<CertificateDer<'static>>,
    algorithms: WebPkiSupportedAlgorithms,
}

impl ServerCertVerifier for Verifier {
    fn verify_server_cert(
        &self,
        certificate: &CertificateDer<'_>,
        intermediates: &[CertificateDer<'_>],
        name: &ServerName<'_>,
        _ocsp: &[u8],
        now: UnixTime,
    ) -> Result<ServerCertVerified, Error> {
        if self.check == Check::Nothing {
            return Ok(ServerCertVerified::assertion());
        }
        let parsed = ParsedCertificate::try_from(certificate)?;
        match verify_server_cert_signed_by_trust_anchor(
            &parsed,
            &self.roots,
            intermediates,
            now,
            self.algorithms.all,
        ) {
            // `openssl req -x509` marks a self-signed certificate as a CA. webpki has checked its dates by then.
            Err(error)
                if is_ca_as_end_entity(&error) && self.own.iter().any(|own| own == certificate) => {
            }
            result => result?,
        }
        // libpq and Kafka's own client accept the common name, and private CAs rely on that.
        let has_common_name =
            !self.own.is_empty() && has_only_common_name(certificate, &name.to_str());
        if self.check == Check::Name && !has_common_name {
            verify_server_name(&parsed, name)?;
        }
        Ok(ServerCertVerified::assertion())
    }

    fn verify_tls12_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signature: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        let key = public_key(certificate)?;
        let key = webpki::RawPublicKeyEntity::try_from(&key)
            .map_err(|_| CertificateError::BadEncoding)?;
        // In TLS 1.2 an ECDSA scheme does not name its curve, so it has several algorithms.
        let offered = self
            .algorithms
            .mapping
            .iter()
            .filter(|(scheme, _)| *scheme == signature.scheme);
        let mut algorithms = offered.flat_map(|(_, algorithms)| *algorithms);
        if algorithms.any(|algorithm| {
            key.verify_signature(*algorithm, message, signature.signature())
                .is_ok()
        }) {
            Ok(HandshakeSignatureValid::assertion())
        } else {
            Err(CertificateError::BadSignature.into())
        }
    }

    fn verify_tls13_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signature: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        verify_tls13_signature_with_raw_key(
            message,
            &public_key(certificate)?,
            signature,
            &self.algorithms,
        )
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        self.algorithms.supported_schemes()
    }
}

fn is_ca_as_end_entity(error: &Error) -> bool {
    let Error::InvalidCertificate(CertificateError::Other(other)) = error else {
        return false;
    };
    matches!(
        other.0.downcast_ref(),
        Some(webpki::Error::CaUsedAsEndEntity)
    )
}

/// Whether a certificate has no subjectAltName, and this common name.
fn has_only_common_name(certificate: &[u8], name: &str) -> bool {
    parse_x509_certificate(certificate).is_ok_and(|(_, parsed)| {
        let common = parsed
            .subject()
            .iter_common_name()
            .next()
            .and_then(|common| common.as_str().ok());
        matches!(parsed.subject_alternative_name(), Ok(None))
            && common.is_some_and(|common| common.eq_ignore_ascii_case(name))
    })
}
