//! A newcomer's requests to the members that its token names.

use std::io::{self, BufRead, BufReader, ErrorKind, Write};
use std::net::{SocketAddr, TcpStream};
use std::sync::Arc;
use std::time::Duration;

use api::Invitation;
use cluster::link::{Certificates, join_tls};
use rustls::pki_types::ServerName;
use rustls::{ClientConfig, ClientConnection, StreamOwned};
use serde::de::DeserializeOwned;
use socket2::{Domain, Socket, Type};

use super::protocol::{Refusal, Request, Step};
use super::sponsor::EXCHANGE_MAX;
use crate::failure::{Failure, Result};

/// Sends requests to a cluster that has proved to be the token's.
pub(super) struct MemberClient {
    invitation: Invitation,
    tls: Arc<ClientConfig>,
    /// This machine's cluster address.
    at: SocketAddr,
}

impl MemberClient {
    pub(super) fn new(
        invitation: &Invitation,
        at: SocketAddr,
        own: Option<&Certificates>,
    ) -> Result<MemberClient> {
        let tls = join_tls::client(invitation.pin, own)
            .map_err(|error| Failure::Usage(error.to_string()))?;
        Ok(MemberClient {
            invitation: invitation.clone(),
            tls: Arc::new(tls),
            at,
        })
    }

    /// Asks one member after another. The failure is `Unreachable` if a later attempt may succeed.
    pub(super) fn ask<T: DeserializeOwned>(&self, step: Step) -> Result<T> {
        let mut causes = Vec::new();
        let mut may_succeed = false;
        for member in &self.invitation.members {
            if *member == self.at {
                continue;
            }
            let refusal = match self.exchange::<T>(*member, step) {
                Ok(Ok(response)) => return Ok(response),
                Ok(Err(Refusal::Final(why))) => return Err(Failure::General(why)),
                Ok(Err(refusal)) => refusal,
                Err(error) => explain(&error),
            };
            may_succeed |= matches!(refusal, Refusal::Temporary(_));
            let (Refusal::Final(why) | Refusal::Temporary(why)) = refusal;
            causes.push(format!("{member}: {why}"));
        }
        if causes.is_empty() {
            causes.push("the join token names only this machine: use it on another one".to_owned());
        }
        if may_succeed {
            Err(Failure::Unreachable(causes.join("\n")))
        } else {
            Err(Failure::General(causes.join("\n")))
        }
    }

    fn exchange<T: DeserializeOwned>(
        &self,
        member: SocketAddr,
        step: Step,
    ) -> io::Result<std::result::Result<T, Refusal>> {
        let socket = Socket::new(Domain::for_address(member), Type::STREAM, None)?;
        socket.bind(&SocketAddr::new(self.at.ip(), 0).into())?;
        socket.connect_timeout(&member.into(), CONNECT_MAX)?;
        let mut socket = TcpStream::from(socket);
        socket.set_nodelay(true)?;
        socket.set_read_timeout(Some(CONNECT_MAX))?;
        let name = ServerName::IpAddress(member.ip().into());
        let mut connection =
            ClientConnection::new(self.tls.clone(), name).map_err(io::Error::other)?;
        connection.complete_io(&mut socket)?;
        socket.set_read_timeout(Some(EXCHANGE_MAX))?;

        let mut stream = StreamOwned::new(connection, socket);
        let mut request = serde_json::to_vec(&Request {
            secret: self.invitation.secret,
            at: self.at,
            supports: cluster::APPLY_VERSION,
            step,
        })?;
        request.push(b'\n');
        // If the member has rejected our certificate and closed, the read gives its alert.
        let _ = stream.write_all(&request);
        let mut line = String::new();
        BufReader::new(stream).read_line(&mut line)?;
        Ok(serde_json::from_str(&line)?)
    }
}

fn explain(error: &io::Error) -> Refusal {
    let tls = error
        .get_ref()
        .and_then(|inner| inner.downcast_ref::<rustls::Error>());
    match (tls, error.kind()) {
        (Some(rustls::Error::InvalidCertificate(_)), _) => Refusal::Final(
            "the join token is of another cluster, or the secret was replaced since; make a new one with `banyan cluster \
             invite` on a node"
                .to_owned(),
        ),
        (Some(rustls::Error::AlertReceived(alert)), _) => Refusal::Final(format!(
            "it rejects the handshake ({alert:?}); --certificate must be valid, and from the CA in its cluster.ca"
        )),
        (_, ErrorKind::UnexpectedEof | ErrorKind::ConnectionReset | ErrorKind::BrokenPipe) => Refusal::Temporary(
            "it has closed the connection, as a cluster does whose join tokens have all expired; check `banyan cluster tokens` there, \
             and --certificate if you use one"
                .to_owned(),
        ),
        _ => Refusal::Temporary(format!(
            "no response ({error}); check that its node runs, and that the firewalls admit this port for TCP and UDP"
        )),
    }
}

const CONNECT_MAX: Duration = Duration::from_secs(10);
