//! Converts certificates, keys and CAs from PEM files to rustls configurations.

use std::collections::BTreeMap;
use std::fmt;
use std::io;
use std::sync::Arc;
use std::time::Duration;

use env::Clock;

use rustls::client::{Resumption, WebPkiServerVerifier};
use rustls::crypto::CryptoProvider;
use rustls::pki_types::pem::PemObject;
use rustls::pki_types::{CertificateDer, PrivateKeyDer, ServerName, UnixTime};
use rustls::server::{NoServerSessionStorage, WebPkiClientVerifier};
use rustls::sign::{CertifiedKey, SingleCertAndKey};
use rustls::time_provider::TimeProvider;
use rustls::{ClientConfig, RootCertStore, ServerConfig};
use thiserror::Error;

use super::Names;
use super::clients::{ClientRoots, ClientVerifier, Verified};
use super::pinned::Pinned;
use super::servers::ServerVerifier;
use super::validity::{Validity, lacks_client_auth};

/// The contents of the files named in `[sip.tls]`.
#[derive(Clone)]
pub struct TlsFiles {
    /// Our certificate and its chain.
    pub certificate: Vec<u8>,
    /// Its private key.
    pub key: Vec<u8>,
    /// Whether that is a self-signed certificate in place of one that a CA has yet to issue.
    pub is_interim: bool,
    /// The CAs of client certificates; `None`: `authorities`.
    pub client_ca: Option<Vec<u8>>,
    /// Whether, with `client_ca`, every client must present a certificate.
    pub requires_client_certificate: bool,
    /// Further certificates that we present as a client, by name, each with its key.
    pub clients: BTreeMap<String, (Vec<u8>, Vec<u8>)>,
    /// The authorities of peers that we connect to.
    pub authorities: Authorities,
}

impl TlsFiles {
    /// A certificate, its key and the trusted CAs. No client certificate is required.
    pub const fn new(certificate: Vec<u8>, key: Vec<u8>, authorities: Authorities) -> TlsFiles {
        let clients = BTreeMap::new();
        TlsFiles {
            certificate,
            key,
            is_interim: false,
            client_ca: None,
            requires_client_certificate: true,
            clients,
            authorities,
        }
    }
}

/// The certificate that we present to a peer that we connect to, if it asks for one.
#[derive(Clone, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub enum ClientCertificate {
    /// The node's. One without `clientAuth` is presented only after the peer has refused a connection without it: OpenSSL
    /// rejects such a certificate even where it needs none.
    #[default]
    Auto,
    /// The node's, whatever its usages.
    Node,
    /// None.
    None,
    /// One of [`TlsFiles::clients`].
    Named(String),
}

impl fmt::Debug for TlsFiles {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("TlsFiles")
    }
}

/// The trusted CAs.
#[derive(Clone)]
pub enum Authorities {
    /// Only the CAs of a file.
    File(Vec<u8>),
    /// The system's CAs, as far as they can be read, and those of `client_ca`.
    System(Vec<u8>),
}

/// An error in the TLS files. No message quotes the contents of a key file.
#[derive(Debug, Error)]
#[non_exhaustive]
pub enum TlsError {
    /// No certificate.
    #[error("sip.tls.certificate holds no certificate in PEM form")]
    Certificate,
    /// No key.
    #[error("sip.tls.key holds no private key in PEM form (an encrypted one can't be used)")]
    Key,
    /// The key does not belong to the certificate.
    #[error("sip.tls.key is not the key of sip.tls.certificate")]
    Mismatch,
    /// No authority.
    #[error("sip.tls.{0} holds no CA certificate in PEM form")]
    Authority(&'static str),
    /// Neither a file nor the system names one.
    #[error("no trusted CA is available")]
    NoAuthority,
    /// A further client certificate can't be used.
    #[error(
        "sip.tls.client {0}: its files must hold a certificate and its unencrypted key, in PEM form"
    )]
    Client(String),
    /// A trunk or gateway names a client certificate that this node lacks.
    #[error("this node has no client certificate {0}")]
    NoClient(String),
    /// rustls rejects the configuration.
    #[error("sip.tls: {0}")]
    Tls(#[from] rustls::Error),
}

impl TlsError {
    /// The key of `[sip.tls]` whose file it is about.
    pub fn key(&self) -> &'static str {
        match self {
            TlsError::Certificate | TlsError::Tls(_) => "certificate",
            TlsError::Key | TlsError::Mismatch => "key",
            TlsError::Authority(key) => key,
            TlsError::NoAuthority => "ca",
            TlsError::Client(_) | TlsError::NoClient(_) => "client",
        }
    }
}

/// The TLS configurations for new connections.
pub(super) struct Credentials {
    provider: Arc<CryptoProvider>,
    wall_clock: Arc<dyn TimeProvider>,
    own: OwnCertificate,
    clients: BTreeMap<String, OwnCertificate>,
    client_roots: Option<Arc<ClientRoots>>,
    requires_client_certificate: bool,
    verifier: Option<Arc<WebPkiServerVerifier>>,
    pinned: Pinned,
    pub(super) is_interim: bool,
    pub(super) lacks_client_auth: bool,
}

/// A certificate of ours with its key.
struct OwnCertificate {
    pair: Arc<SingleCertAndKey>,
    validity: Option<Validity>,
    /// The first of its chain.
    leaf: Option<CertificateDer<'static>>,
}

impl OwnCertificate {
    fn read(
        certificate: &[u8],
        key: &[u8],
        provider: &CryptoProvider,
    ) -> Result<OwnCertificate, TlsError> {
        let chain = read_certificates(certificate).ok_or(TlsError::Certificate)?;
        let key = PrivateKeyDer::from_pem_slice(key).map_err(|_| TlsError::Key)?;
        let leaf = chain.first().cloned();
        let validity = leaf.as_ref().and_then(|leaf| Validity::of(leaf));
        let pair = CertifiedKey::from_der(chain, key, provider).map_err(mismatch)?;
        Ok(OwnCertificate {
            pair: Arc::new(pair.into()),
            validity,
            leaf,
        })
    }
}

impl Credentials {
    pub(super) fn read(files: &TlsFiles, clock: &Arc<dyn Clock>) -> Result<Credentials, TlsError> {
        let provider = Arc::new(rustls::crypto::ring::default_provider());
        let own = OwnCertificate::read(&files.certificate, &files.key, &provider)?;
        let client_ca = files
            .client_ca
            .as_deref()
            .map(|file| read_authorities(file, "client_ca"))
            .transpose()?;
        let servers = Arc::new(match &files.authorities {
            Authorities::File(file) => read_authorities(file, "ca")?,
            Authorities::System(known) => {
                let mut roots = client_ca.clone().unwrap_or_else(RootCertStore::empty);
                roots.add_parsable_certificates(
                    CertificateDer::pem_slice_iter(known).filter_map(Result::ok),
                );
                roots
            }
        });
        let pinned_in =
            |file: Option<&[u8]>| Pinned::new(file.and_then(read_certificates).unwrap_or_default());
        let pinned = pinned_in(match &files.authorities {
            Authorities::File(file) => Some(file),
            Authorities::System(_) => files.client_ca.as_deref(),
        });
        let client_roots = match client_ca {
            Some(roots) => {
                let roots = ClientRoots::new(
                    Arc::new(roots),
                    pinned_in(files.client_ca.as_deref()),
                    provider.clone(),
                );
                Some(roots.ok_or(TlsError::Authority("client_ca"))?)
            }
            None => ClientRoots::new(servers.clone(), pinned.clone(), provider.clone()),
        };
        let mut clients = BTreeMap::new();
        for (name, (certificate, key)) in &files.clients {
            let client = OwnCertificate::read(certificate, key, &provider)
                .map_err(|_| TlsError::Client(name.clone()))?;
            clients.insert(name.clone(), client);
        }
        Ok(Credentials {
            wall_clock: Arc::new(WallClock(clock.clone())),
            own,
            clients,
            client_roots: client_roots.map(Arc::new),
            requires_client_certificate: files.client_ca.is_some()
                && files.requires_client_certificate,
            verifier: WebPkiServerVerifier::builder_with_provider(servers, provider.clone())
                .build()
                .ok(),
            pinned,
            is_interim: files.is_interim,
            lacks_client_auth: CertificateDer::from_pem_slice(&files.certificate)
                .is_ok_and(|leaf| lacks_client_auth(&leaf)),
            provider,
        })
    }

    pub(super) const fn validity(&self) -> Option<Validity> {
        self.own.validity
    }

    pub(super) fn covers(&self, host: &str) -> bool {
        self.own
            .leaf
            .as_ref()
            .is_some_and(|leaf| Names::host(host).match_certificate(leaf))
    }

    pub(super) fn client_validities(&self) -> Vec<(String, Validity)> {
        self.clients
            .iter()
            .filter_map(|(name, own)| Some((name.clone(), own.validity?)))
            .collect()
    }

    /// The server configuration for one connection. `asks`: a certificate is requested even if none is required.
    pub(super) fn server(
        &self,
        asks: bool,
        verified: Verified,
    ) -> Result<Arc<ServerConfig>, rustls::Error> {
        let is_required = self.requires_client_certificate;
        let roots = if asks || is_required {
            self.client_roots.clone()
        } else {
            None
        };
        let verifier = match roots {
            Some(roots) => Arc::new(ClientVerifier {
                roots,
                is_required,
                verified,
            }),
            None => WebPkiClientVerifier::no_client_auth(),
        };
        let mut config =
            ServerConfig::builder_with_details(self.provider.clone(), self.wall_clock.clone())
                .with_safe_default_protocol_versions()?
                .with_client_cert_verifier(verifier)
                .with_cert_resolver(self.own.pair.clone());
        // No resumption: every connection verifies both sides, so that removing a CA takes effect.
        config.send_tls13_tickets = 0;
        config.session_storage = Arc::new(NoServerSessionStorage {});
        Ok(Arc::new(config))
    }

    /// The client configuration for a peer with these names, and the SNI name to send (RFC 6066 §3).
    pub(super) fn client(
        &self,
        names: &Names,
        ours: &ClientCertificate,
    ) -> io::Result<(Arc<ClientConfig>, ServerName<'static>)> {
        let verifier = self
            .verifier
            .clone()
            .ok_or_else(|| io::Error::other(TlsError::NoAuthority))?;
        let name = names.first().ok_or_else(|| {
            io::Error::other("there is no host name to verify its certificate against")
        })?;
        let own = match ours {
            ClientCertificate::Auto if self.lacks_client_auth => None,
            ClientCertificate::Auto | ClientCertificate::Node => Some(&self.own),
            ClientCertificate::None => None,
            ClientCertificate::Named(name) => Some(
                self.clients
                    .get(name)
                    .ok_or_else(|| io::Error::other(TlsError::NoClient(name.clone())))?,
            ),
        };
        let verifier = ServerVerifier {
            names: names.clone(),
            verifier,
            pinned: self.pinned.clone(),
        };
        let builder =
            ClientConfig::builder_with_details(self.provider.clone(), self.wall_clock.clone())
                .with_safe_default_protocol_versions()
                .map_err(io::Error::other)?
                .dangerous()
                .with_custom_certificate_verifier(Arc::new(verifier));
        let mut config = match own {
            Some(own) => builder.with_client_cert_resolver(own.pair.clone()),
            None => builder.with_no_client_auth(),
        };
        config.resumption = Resumption::disabled();
        Ok((Arc::new(config), name))
    }
}

fn mismatch(error: rustls::Error) -> TlsError {
    match error {
        rustls::Error::InconsistentKeys(_) => TlsError::Mismatch,
        other => TlsError::Tls(other),
    }
}

fn read_certificates(pem: &[u8]) -> Option<Vec<CertificateDer<'static>>> {
    let found = CertificateDer::pem_slice_iter(pem)
        .collect::<Result<Vec<_>, _>>()
        .ok()?;
    (!found.is_empty()).then_some(found)
}

fn read_authorities(pem: &[u8], key: &'static str) -> Result<RootCertStore, TlsError> {
    let mut roots = RootCertStore::empty();
    for authority in read_certificates(pem).ok_or(TlsError::Authority(key))? {
        roots.add(authority).map_err(|_| TlsError::Authority(key))?;
    }
    Ok(roots)
}

/// The node's wall clock, for rustls.
struct WallClock(Arc<dyn Clock>);

impl fmt::Debug for WallClock {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("WallClock")
    }
}

impl TimeProvider for WallClock {
    fn current_time(&self) -> Option<UnixTime> {
        let ms = u64::try_from(self.0.wall().0).ok()?;
        Some(UnixTime::since_unix_epoch(Duration::from_millis(ms)))
    }
}
