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
    #[error("cannot listen on {transport}://{at}: {error}; is another process using it?")]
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
    /// An actor could not be started.
    #[error("cannot start the root actor: {0}")]
    Actor(#[from] ractor::SpawnErr),
}
