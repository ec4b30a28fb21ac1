//! One connection to a broker, with one request at a time (<https://kafka.apache.org/protocol>). The crate
//! `kafka-protocol` encodes the messages.

use std::io;
use std::net::SocketAddr;
use std::sync::Arc;

use bytes::Bytes;
use kafka_protocol::ResponseError;
use kafka_protocol::messages::api_versions_response::ApiVersion;
use kafka_protocol::messages::{
    ApiVersionsRequest, RequestHeader, ResponseHeader, SaslAuthenticateRequest,
    SaslHandshakeRequest,
};
use kafka_protocol::protocol::{
    Decodable as _, Encodable as _, HeaderVersion as _, Request, StrBytes, VersionRange,
};
use rsasl::prelude::{Mechname, SASLClient, SASLConfig};
use rustls::ClientConfig;
use rustls::pki_types::ServerName;
use tokio::io::{AsyncRead, AsyncReadExt as _, AsyncWrite, AsyncWriteExt as _};
use tokio_rustls::TlsConnector;
use trunk::Sasl;

use super::error::ConnectionError;

/// An authenticated connection.
pub(super) struct Connection {
    stream: Box<dyn Stream>,
    /// The versions of each request that the broker accepts.
    offered: Vec<ApiVersion>,
    correlation_id: i32,
}

/// What each connection of a sink is secured with.
pub(super) struct Security {
    pub(super) tls: Option<Arc<ClientConfig>>,
    pub(super) login: Option<Login>,
}

/// The credentials for SASL.
#[derive(Clone)]
pub(crate) struct Login {
    pub(crate) mechanism: Sasl,
    pub(crate) user: String,
    pub(crate) password: String,
}

trait Stream: AsyncRead + AsyncWrite + Unpin + Send {}

impl<S: AsyncRead + AsyncWrite + Unpin + Send> Stream for S {}

impl Connection {
    /// Connects to `HOST:PORT`. It has no timeout.
    pub(super) async fn open(
        broker: &str,
        security: &Security,
    ) -> Result<Connection, ConnectionError> {
        let stream = connect(broker, security)
            .await
            .map_err(|error| ConnectionError::Connect {
                broker: broker.to_owned(),
                error,
            })?;
        let mut connection = Connection {
            stream,
            offered: Vec::new(),
            correlation_id: 0,
        };
        // Every broker accepts version 0 of this request.
        let versions = connection
            .exchange(&ApiVersionsRequest::default(), 0)
            .await?;
        connection.offered = versions.api_keys;
        if let Some(login) = &security.login {
            connection.authenticate(login).await?;
        }
        Ok(connection)
    }

    /// Sends a request in the highest of these versions that the broker accepts. After an error, drop the connection.
    pub(super) async fn request<R: Request>(
        &mut self,
        request: &R,
        versions: VersionRange,
    ) -> Result<R::Response, ConnectionError> {
        let common = self
            .offered
            .iter()
            .find(|offered| offered.api_key == R::KEY)
            .map(|offered| {
                versions.intersect(&VersionRange {
                    min: offered.min_version,
                    max: offered.max_version,
                })
            });
        match common {
            Some(common) if !common.is_empty() => self.exchange(request, common.max).await,
            _ => Err(ConnectionError::NoVersion { key: R::KEY }),
        }
    }

    async fn exchange<R: Request>(
        &mut self,
        request: &R,
        version: i16,
    ) -> Result<R::Response, ConnectionError> {
        self.correlation_id = self.correlation_id.wrapping_add(1);
        let header = RequestHeader::default()
            .with_request_api_key(R::KEY)
            .with_request_api_version(version)
            .with_correlation_id(self.correlation_id)
            .with_client_id(Some(StrBytes::from_static_str("banyan")));
        let mut message = Vec::new();
        header
            .encode(&mut message, R::header_version(version))
            .and_then(|()| request.encode(&mut message, version))
            .map_err(|error| ConnectionError::Encode(error.into()))?;
        let length =
            u32::try_from(message.len()).map_err(|error| ConnectionError::Encode(error.into()))?;
        self.stream
            .write_all(&[&length.to_be_bytes()[..], &message].concat())
            .await?;
        self.stream.flush().await?;

        let length = self.stream.read_u32().await? as usize;
        // The first bytes of a TLS alert or of an HTTP response also look like a huge length.
        if length > RESPONSE_BYTES_MAX {
            return Err(ConnectionError::NotKafka);
        }
        let mut response = vec![0; length];
        self.stream.read_exact(&mut response).await?;
        let mut response = Bytes::from(response);
        let header = ResponseHeader::decode(&mut response, R::Response::header_version(version));
        if !header.is_ok_and(|header| header.correlation_id == self.correlation_id) {
            return Err(ConnectionError::NotKafka);
        }
        R::Response::decode(&mut response, version)
            .map_err(|error| ConnectionError::Decode(error.into()))
    }

    async fn authenticate(&mut self, login: &Login) -> Result<(), ConnectionError> {
        let name = match login.mechanism {
            Sasl::Plain => "PLAIN",
            Sasl::Scram256 => "SCRAM-SHA-256",
            Sasl::Scram512 => "SCRAM-SHA-512",
        };
        let handshake =
            SaslHandshakeRequest::default().with_mechanism(StrBytes::from_static_str(name));
        let response = self.request(&handshake, SASL_HANDSHAKE).await?;
        check_login(response.error_code)?;

        let mechanism = Mechname::parse(name.as_bytes()).expect("these names are registered");
        let mut session =
            SASLConfig::with_credentials(None, login.user.clone(), login.password.clone())
                .and_then(|config| SASLClient::new(config).start_suggested(&[mechanism]))
                .map_err(|error| ConnectionError::Sasl(error.into()))?;
        let mut challenge: Option<Bytes> = None;
        loop {
            let mut message = Vec::new();
            let state = session
                .step(challenge.as_deref(), &mut message)
                .map_err(|error| ConnectionError::Sasl(error.into()))?;
            if state.has_sent_message() {
                let request = SaslAuthenticateRequest::default().with_auth_bytes(message.into());
                let response = self.request(&request, SASL_AUTHENTICATE).await?;
                check_login(response.error_code)?;
                challenge = Some(response.auth_bytes);
            }
            if state.is_finished() {
                return Ok(());
            }
        }
    }
}

async fn connect(broker: &str, security: &Security) -> io::Result<Box<dyn Stream>> {
    let (host, port) = broker
        .rsplit_once(':')
        .and_then(|(host, port)| Some((host.trim_matches(['[', ']']), port.parse::<u16>().ok()?)))
        .ok_or(io::ErrorKind::InvalidInput)?;
    let addresses: Vec<SocketAddr> = tokio::net::lookup_host((host, port)).await?.collect();
    let stream = connect::tcp(&addresses).await?;
    stream.set_nodelay(true)?;
    let Some(tls) = &security.tls else {
        return Ok(Box::new(stream));
    };
    let name = ServerName::try_from(host.to_owned()).map_err(io::Error::other)?;
    let stream = TlsConnector::from(tls.clone())
        .connect(name, stream)
        .await?;
    Ok(Box::new(stream))
}

fn check_login(error_code: i16) -> Result<(), ConnectionError> {
    match ResponseError::try_from_code(error_code) {
        Some(error) => Err(ConnectionError::Login(error)),
        None => Ok(()),
    }
}

/// Version 0 is followed by SASL messages without Kafka's framing.
const SASL_HANDSHAKE: VersionRange = VersionRange { min: 1, max: 1 };
const SASL_AUTHENTICATE: VersionRange = VersionRange { min: 0, max: 2 };
/// The longest response: the metadata of a topic with very many partitions.
const RESPONSE_BYTES_MAX: usize = 16 << 20;
