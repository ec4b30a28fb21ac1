//! The seam at which the simulation replaces rustls. No setting of a node selects it.

use std::io;

use env::{BoxFuture, Stream};
use rustls::pki_types::CertificateDer;

/// A replacement for the TLS handshake and record layer.
pub trait Handshake: Send + Sync + 'static {
    /// Our side of a connection that a peer opened. The peer counts as having no certificate.
    fn accept(&self, stream: Box<dyn Stream>) -> Box<dyn Stream>;

    /// Our side of a connection that we opened, once its peer has proved to have one of these names.
    fn connect(
        &self,
        stream: Box<dyn Stream>,
        names: &[String],
    ) -> BoxFuture<'static, io::Result<Connected>>;
}

/// An outbound connection after its handshake, and the peer's verified certificate.
pub type Connected = (Box<dyn Stream>, CertificateDer<'static>);
