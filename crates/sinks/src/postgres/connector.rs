//! Connects to one of a database's servers, with TLS as libpq's `sslmode` asks (PostgreSQL manual, "SSL Support").

use std::error::Error as _;
use std::io;
use std::net::{IpAddr, SocketAddr};
use std::sync::Arc;
use std::time::Duration;

use config::postgres::{Connection, Server, SslMode};
use ring::rand::{SystemRandom, generate};
use tokio_postgres::config::{LoadBalanceHosts, SslMode as Attempt, SslNegotiation};
use tokio_postgres::error::SqlState;
use tokio_postgres::{Client, Config, Error};

use super::error::{ConnectError, OpenError, ServerError};
use super::stream::MakeRustlsConnect;
use crate::tls::{Check, Trust};

/// The servers of a database, and how to connect to them.
pub(super) struct Connector {
    servers: Vec<Server>,
    /// The parameters that all servers share.
    config: Config,
    mode: SslMode,
    check: Check,
    trust: Trust,
}

impl Connector {
    /// `system` has the system's CAs, in PEM form.
    pub(super) fn new(
        connection: &str,
        password: Option<String>,
        system: &[u8],
    ) -> Result<Connector, OpenError> {
        let Connection {
            servers,
            ssl_mode: mode,
            files,
            parameters,
        } = Connection::parse(connection).map_err(|error| OpenError::Connection(error.into()))?;
        let pairs: Vec<String> = parameters
            .iter()
            .filter_map(|(key, value)| driver_parameter(key, value))
            .collect();
        let mut config: Config = pairs.join(" ").parse().map_err(OpenError::Parameters)?;
        if let Some(password) = password {
            config.password(password);
        }
        if config.get_application_name().is_none() {
            config.application_name("banyan");
        }
        let timeout = config
            .get_connect_timeout()
            .map_or(CONNECT_TIMEOUT, |timeout| CONNECT_TIMEOUT.min(*timeout));
        config.connect_timeout(timeout);
        let check = match (mode, &files.ca) {
            // Anybody gets a certificate from a public CA, so the issuer alone would prove nothing.
            (SslMode::VerifyFull, _) | (SslMode::VerifyCa, None) => Check::Name,
            (SslMode::Disable, _) | (_, None) => Check::Nothing,
            (_, Some(_)) => Check::Issuer,
        };
        let files = if mode == SslMode::Disable {
            trunk::SinkTls::default()
        } else {
            files
        };
        Ok(Connector {
            servers,
            config,
            mode,
            check,
            trust: Trust::new(files, system),
        })
    }

    /// A connection to the first server that accepts one.
    ///
    /// # Errors
    /// Why each server failed.
    pub(super) async fn connect(&self) -> Result<Client, ConnectError> {
        let mut tls = self.trust.rustls(self.check)?;
        if self.config.get_ssl_negotiation() == SslNegotiation::Direct {
            tls.alpn_protocols = vec![b"postgresql".to_vec()];
        }
        let tls_connector = MakeRustlsConnect(Arc::new(tls));
        let mut servers: Vec<&Server> = self.servers.iter().collect();
        self.balance(&mut servers);
        let mut failures = Vec::new();
        for server in servers {
            let error = match tokio::time::timeout(
                CONNECT_TIMEOUT,
                self.connect_to(server, &tls_connector),
            )
            .await
            {
                Ok(Ok(client)) => return Ok(client),
                Ok(Err(error)) => error,
                Err(_) => ServerError::Timeout(CONNECT_TIMEOUT),
            };
            failures.push((server.host.clone(), error));
        }
        Err(ConnectError::NoServer(failures))
    }

    /// Shuffles servers or addresses, if `load_balance_hosts` asks for that.
    fn balance<T>(&self, list: &mut [T]) {
        if self.config.get_load_balance_hosts() == LoadBalanceHosts::Random {
            list.sort_by_cached_key(|_| {
                generate::<[u8; 4]>(&SystemRandom::new())
                    .map(|random| random.expose())
                    .ok()
            });
        }
    }

    /// Tries each address of a server that accepts connections, because some may be standbys.
    async fn connect_to(
        &self,
        server: &Server,
        tls_connector: &MakeRustlsConnect,
    ) -> Result<Client, ServerError> {
        let mut addresses = addresses_of(server).await;
        self.balance(&mut addresses);
        if addresses.len() < 2 {
            return self.connect_at(server, server.address, tls_connector).await;
        }
        let limit = *self
            .config
            .get_connect_timeout()
            .unwrap_or(&CONNECT_TIMEOUT);
        let mut failure = None;
        loop {
            let address = match tokio::time::timeout(limit, connect::reachable(&addresses)).await {
                Ok(Ok(address)) => address,
                Ok(Err(error)) => return Err(failure.unwrap_or(ServerError::Unreachable(error))),
                Err(_) => return Err(failure.unwrap_or(ServerError::Timeout(limit))),
            };
            match self
                .connect_at(server, Some(address.ip()), tls_connector)
                .await
            {
                Ok(client) => return Ok(client),
                Err(error) => failure = Some(error),
            }
            addresses.retain(|other| *other != address);
        }
    }

    async fn connect_at(
        &self,
        server: &Server,
        address: Option<IpAddr>,
        tls_connector: &MakeRustlsConnect,
    ) -> Result<Client, ServerError> {
        let mut config = self.config.clone();
        config.host(&server.host).port(server.port);
        if let Some(address) = address {
            config.hostaddr(address);
        }
        let (first, second) = match self.mode {
            // A Unix socket has no TLS.
            _ if server.host.starts_with('/') && server.address.is_none() => {
                (Attempt::Disable, None)
            }
            SslMode::Disable => (Attempt::Disable, None),
            SslMode::Allow => (Attempt::Disable, Some((Attempt::Require, "with TLS"))),
            SslMode::Prefer => (Attempt::Prefer, Some((Attempt::Disable, "without TLS"))),
            SslMode::Require | SslMode::VerifyCa | SslMode::VerifyFull => (Attempt::Require, None),
        };
        match (attempt(config.ssl_mode(first), tls_connector).await, second) {
            (Err(error), Some((second, how))) if may_depend_on_tls(&error) => {
                let retry = attempt(config.ssl_mode(second), tls_connector).await;
                retry.map_err(|second| ServerError::BothAttempts {
                    first: error,
                    how,
                    second,
                })
            }
            (result, _) => result.map_err(ServerError::Attempt),
        }
    }
}

/// The addresses of a server that is given by name. If the name does not resolve, the driver reports that.
async fn addresses_of(server: &Server) -> Vec<SocketAddr> {
    if server.address.is_some() || server.host.starts_with('/') {
        return Vec::new();
    }
    let found = tokio::net::lookup_host((server.host.as_str(), server.port)).await;
    found.into_iter().flatten().collect()
}

async fn attempt(config: &Config, tls_connector: &MakeRustlsConnect) -> Result<Client, Error> {
    let (client, connection) = config.connect(tls_connector.clone()).await?;
    // A connection ends with its client; the client's next query reports any error.
    tokio::spawn(async move {
        let _ = connection.await;
    });
    Ok(client)
}

/// Whether the handshake failed, or `pg_hba.conf` refused the connection. PgBouncer refuses with a protocol violation.
fn may_depend_on_tls(error: &Error) -> bool {
    let refusals = [
        SqlState::INVALID_AUTHORIZATION_SPECIFICATION,
        SqlState::PROTOCOL_VIOLATION,
    ];
    let cause = error
        .source()
        .and_then(|source| source.downcast_ref::<io::Error>())
        .and_then(io::Error::get_ref);
    error.code().is_some_and(|code| refusals.contains(code))
        || cause.is_some_and(|cause| cause.is::<rustls::Error>())
        // The driver shows the kind of an error only in its text.
        || error.to_string().contains("TLS handshake")
}

/// A parameter in the form of `tokio-postgres`; `None` if the driver needs none.
fn driver_parameter(key: &str, value: &str) -> Option<String> {
    let (key, value) = match (key, value) {
        // Both values allow a connection without GSSAPI.
        ("gssencmode", _) => return None,
        ("keepalives_count", _) => ("keepalives_retries", value),
        ("target_session_attrs", "primary") => (key, "read-write"),
        _ => (key, value),
    };
    Some(format!(
        "{key}='{}'",
        value.replace('\\', "\\\\").replace('\'', "\\'")
    ))
}

/// The time for one server.
const CONNECT_TIMEOUT: Duration = Duration::from_secs(10);

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_driver_takes_every_parameter_that_check_accepts() {
        let all = r"host=h user='a\'b\\' dbname=d options='-c x=y' application_name=n sslmode=require sslnegotiation=direct
            gssencmode=prefer channel_binding=require target_session_attrs=primary load_balance_hosts=random
            connect_timeout=3 tcp_user_timeout=1 keepalives=1 keepalives_idle=1 keepalives_interval=1 keepalives_count=4";
        let config = Connector::new(all, None, b"").expect("it is valid").config;
        assert_eq!(
            (config.get_user(), config.get_options()),
            (Some(r"a'b\"), Some("-c x=y"))
        );
        assert_eq!(config.get_keepalives_retries(), Some(4));
        assert_eq!(config.get_connect_timeout(), Some(&Duration::from_secs(3)));
    }
}
