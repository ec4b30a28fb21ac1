//! The errors that prevent a node from starting.

use std::io;
use std::net::{IpAddr, SocketAddr};

use media::PortRangeError;
use thiserror::Error;
use trunk::Transport;

/// Why a node can't start.
#[derive(Debug, Error)]
#[non_exhaustive]
pub enum StartError {
    /// A port is taken, or an address is not this machine's.
    #[error("cannot listen on {transport}://{at}: {error}; {}", bind_advice(.error, SIP_SETTINGS))]
    Listen {
        /// Which transport.
        transport: Transport,
        /// The address.
        at: SocketAddr,
        /// The system's error.
        error: io::Error,
    },
    /// No address to listen on for SIP.
    #[error("sip.listen names no address")]
    NothingToListenOn,
    /// TLS without a certificate.
    #[error(
        "tls://{at}: there is no certificate; this node's file needs [sip.tls] with certificate and key"
    )]
    NoCertificate {
        /// The address.
        at: SocketAddr,
    },
    /// A floating address can't be added to this machine.
    #[error("cannot add the floating address {at} to this machine: {error}")]
    Address {
        /// The address.
        at: IpAddr,
        /// The system's error.
        error: io::Error,
    },
    /// The media ports hold no pair.
    #[error("media.ports: {0}")]
    MediaPorts(#[from] PortRangeError),
    /// The log can't be opened or written.
    #[error(transparent)]
    Cluster(#[from] cluster::OpenError),
    /// The node's name can't be a home's.
    #[error("node.name: {0}")]
    Name(trunk::NameError),
    /// The key of tags and branches can't be read or written.
    #[error("secret.key in node.data_dir: {0}")]
    Secret(io::Error),
    /// The cluster gave this node no home.
    #[error("the cluster gave this node no home; is another node of the same name running?")]
    NoHome,
    /// A member with a home was started as a witness.
    #[error(
        "node.witness: this node has a home, so it can't become a witness; remove it from the cluster, and add the witness with a new id"
    )]
    WitnessWithHome,
    /// Another member's program knows no witnesses.
    #[error(
        "node.witness: node {0} runs a release before 0.6; upgrade it, and start the witness again"
    )]
    TooOldForWitness(call::NodeId),
    /// An actor could not be started.
    #[error("cannot start the root actor: {0}")]
    Actor(#[from] ractor::SpawnErr),
}

/// The cause of a failure to bind an address, and the next step. `setting` is the setting or flag that has the address.
pub fn bind_advice(error: &io::Error, setting: &str) -> String {
    match error.kind() {
        io::ErrorKind::AddrNotAvailable => {
            format!(
                "this machine does not have that IP address: add the address, or correct {setting}"
            )
        }
        io::ErrorKind::AddrInUse => {
            format!(
                "another process uses that port: stop that process, or change the port in {setting}"
            )
        }
        io::ErrorKind::PermissionDenied => {
            format!(
                "a port below 1024 needs CAP_NET_BIND_SERVICE: grant that, or change the port in {setting}"
            )
        }
        _ => format!("check {setting}"),
    }
}

/// The settings that SIP addresses come from.
const SIP_SETTINGS: &str = "sip.listen (or its [[interface]] or [[home]])";

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_failure_to_listen_names_its_cause_and_the_setting() {
        for (kind, cause) in [
            (
                io::ErrorKind::AddrNotAvailable,
                "this machine does not have that IP address",
            ),
            (io::ErrorKind::AddrInUse, "another process uses that port"),
            (io::ErrorKind::PermissionDenied, "CAP_NET_BIND_SERVICE"),
            (io::ErrorKind::Other, "check"),
        ] {
            let error = StartError::Listen {
                transport: Transport::Udp,
                at: SocketAddr::from(([192, 0, 2, 77], 5060)),
                error: kind.into(),
            };
            let text = error.to_string();
            assert!(
                text.starts_with("cannot listen on udp://192.0.2.77:5060: "),
                "{text}"
            );
            assert!(
                text.contains(cause) && text.contains("sip.listen"),
                "{text}"
            );
        }
    }
}
