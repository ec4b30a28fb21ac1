//! SIP over TLS (RFC 3261 §26.3, RFC 5922): our certificate, the trusted CAs, and TLS streams.
//!
//! Connections keep the credentials that they were opened with; a replacement applies to new ones.

mod budget;
mod clients;
mod credentials;
mod handshake;
mod names;
mod network;
mod pinned;
mod servers;
mod stream;
mod validity;

use std::fmt;
use std::io;
use std::sync::{Arc, Mutex};

use env::{Clock, Stream};
use machine::WallTime;
use rustls::{ClientConnection, ServerConnection};

pub(crate) use budget::Budget;
pub(crate) use clients::Verified;
use credentials::Credentials;
pub use credentials::{Authorities, ClientCertificate, TlsError, TlsFiles};
pub use handshake::{Connected, Handshake};
pub(crate) use names::Names;
pub use network::TlsNetwork;
use stream::TlsStream;

pub use validity::{Validity, expires as certificate_expiry};

use crate::lock;

/// A node's certificate and its trusted CAs. Clones share them.
#[derive(Clone)]
pub struct Tls(Arc<Inner>);

struct Inner {
    clock: Arc<dyn Clock>,
    credentials: Mutex<Arc<Credentials>>,
    /// Replaces rustls in the simulation.
    handshake: Option<Box<dyn Handshake>>,
}

impl fmt::Debug for Tls {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Tls")
    }
}

impl Tls {
    /// Loads these files; certificate validity is checked against this clock's wall time.
    ///
    /// # Errors
    /// The certificate or key is missing, or they don't match.
    pub fn new(files: &TlsFiles, clock: Arc<dyn Clock>) -> Result<Tls, TlsError> {
        let credentials = Mutex::new(Arc::new(Credentials::read(files, &clock)?));
        Ok(Tls(Arc::new(Inner {
            clock,
            credentials,
            handshake: None,
        })))
    }

    /// As [`Tls::new`], but connections are made by `handshake` instead of rustls. Only for the simulation.
    ///
    /// # Errors
    /// As [`Tls::new`].
    pub fn with_handshake(
        files: &TlsFiles,
        clock: Arc<dyn Clock>,
        handshake: Box<dyn Handshake>,
    ) -> Result<Tls, TlsError> {
        let credentials = Mutex::new(Arc::new(Credentials::read(files, &clock)?));
        Ok(Tls(Arc::new(Inner {
            clock,
            credentials,
            handshake: Some(handshake),
        })))
    }

    /// Uses these files for new connections; open connections continue.
    ///
    /// # Errors
    /// As [`Tls::new`]; then nothing changes.
    pub fn replace(&self, files: &TlsFiles) -> Result<(), TlsError> {
        let credentials = Arc::new(Credentials::read(files, &self.0.clock)?);
        *lock(&self.0.credentials) = credentials;
        Ok(())
    }

    /// The expiry time of our certificate, if it can be parsed.
    pub fn expires(&self) -> Option<WallTime> {
        self.validity().map(|validity| validity.ends)
    }

    /// The validity period of our certificate; `None` for an interim one.
    pub fn validity(&self) -> Option<Validity> {
        let credentials = self.current();
        if credentials.is_interim {
            return None;
        }
        credentials.validity()
    }

    /// Whether our certificate is valid for a host name or an address.
    pub fn covers(&self, host: &str) -> bool {
        self.current().covers(host)
    }

    /// Whether our certificate is self-signed, until a CA has issued one.
    pub fn is_interim(&self) -> bool {
        self.current().is_interim
    }

    /// The validity periods of the further client certificates, by name.
    pub fn client_validities(&self) -> Vec<(String, Validity)> {
        self.current().client_validities()
    }

    /// Whether this choice presents no certificate at first, and the node's to a peer that insists.
    pub(crate) fn withholds(&self, ours: &ClientCertificate) -> bool {
        *ours == ClientCertificate::Auto && self.current().lacks_client_auth
    }

    /// Our side of a connection that a peer opened; its handshake is made as it is read. `asks`: a client certificate is
    /// requested even if none is required.
    pub(crate) fn accept(
        &self,
        stream: Box<dyn Stream>,
        asks: bool,
    ) -> io::Result<(Box<dyn Stream>, Verified)> {
        let verified = Verified::default();
        if let Some(handshake) = &self.0.handshake {
            return Ok((handshake.accept(stream), verified));
        }
        let server = self.current().server(asks, verified.clone());
        let connection = server
            .and_then(ServerConnection::new)
            .map_err(io::Error::other)?;
        Ok((
            Box::new(TlsStream::new(stream, connection.into())),
            verified,
        ))
    }

    /// Our side of a connection that we opened, once its peer has proved to have one of these names.
    /// Also returns the peer's certificate.
    pub(crate) async fn connect(
        &self,
        stream: Box<dyn Stream>,
        names: &Names,
        ours: &ClientCertificate,
    ) -> io::Result<Connected> {
        if let Some(handshake) = &self.0.handshake {
            return handshake.connect(stream, names.as_slice()).await;
        }
        let (config, name) = self.current().client(names, ours)?;
        let connection = ClientConnection::new(config, name).map_err(io::Error::other)?;
        let mut stream = TlsStream::new(stream, connection.into());
        stream.handshake().await?;
        let certificate = stream.certificate().ok_or(io::ErrorKind::InvalidData)?;
        Ok((Box::new(stream), certificate))
    }

    fn current(&self) -> Arc<Credentials> {
        lock(&self.0.credentials).clone()
    }
}

/// Advice for the operator about a failed outbound connection; `None` if TLS is not the cause.
pub(crate) fn advice(error: &io::Error) -> Option<&'static str> {
    use rustls::{CertificateError as Bad, Error};
    let inner = error.get_ref()?;
    match inner.downcast_ref::<TlsError>() {
        Some(TlsError::NoAuthority) => {
            return Some("install Debian's ca-certificates, or name a CA file in sip.tls.ca");
        }
        Some(TlsError::NoClient(_)) => {
            return Some("add it as [[sip.tls.client]] to the file of every node");
        }
        _ => {}
    }
    Some(match inner.downcast_ref::<Error>()? {
        Error::InvalidCertificate(Bad::UnknownIssuer | Bad::BadSignature) => {
            "its certificate is from an unknown CA: add that CA to the file of sip.tls.ca"
        }
        Error::InvalidCertificate(Bad::NotValidForName | Bad::NotValidForNameContext { .. }) => {
            "its certificate does not match the name: use a host name that the certificate lists"
        }
        Error::InvalidCertificate(
            Bad::Expired
            | Bad::ExpiredContext { .. }
            | Bad::NotValidYet
            | Bad::NotValidYetContext { .. },
        ) => {
            "its certificate is not valid today: its operator must renew it, unless the clock here is wrong"
        }
        error if pinned::is_ca_as_end_entity(error) => {
            "its certificate is self-signed: add that certificate to the file of sip.tls.ca"
        }
        Error::AlertReceived(_) => {
            "it rejected the handshake: if it demands a client certificate with clientAuth or of its own CA, set tls.client_certificate"
        }
        Error::InvalidMessage(_) => "it does not use TLS on this port: check the port",
        _ => "try `openssl s_client -connect` from here",
    })
}

/// Whether the peer has ended a connection with an alert.
pub(crate) fn is_alert(error: &io::Error) -> bool {
    matches!(
        error.get_ref().and_then(|inner| inner.downcast_ref()),
        Some(rustls::Error::AlertReceived(_))
    )
}
