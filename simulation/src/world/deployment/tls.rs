//! A model of TLS that leaves SIP readable on the wire. An outbound handshake takes a round trip, and its peer has a
//! certificate for its address and for the names by which it was dialled. Clients present no certificate.

use std::io;
use std::sync::Arc;
use std::time::Duration;

use env::{BoxFuture, Stream};
use transport::{Authorities, Connected, Handshake, Tls, TlsFiles};

use crate::world::plan::DOMAIN;
use crate::world::time::VirtualClock;

/// The TLS of a node in this thread's world.
pub(super) fn modelled() -> Tls {
    let own = rcgen::generate_simple_self_signed([DOMAIN.to_owned()]).expect("a valid name");
    let certificate = own.cert.pem().into_bytes();
    let key = own.signing_key.serialize_pem().into_bytes();
    let files = TlsFiles::new(certificate.clone(), key, Authorities::File(certificate));
    let (clock, _) = VirtualClock::running().expect("nodes are configured inside a world");
    Tls::with_handshake(&files, Arc::new(clock), Box::new(PlainText))
        .expect("a certificate and its key")
}

struct PlainText;

impl Handshake for PlainText {
    fn accept(&self, stream: Box<dyn Stream>) -> Box<dyn Stream> {
        stream
    }

    fn connect(
        &self,
        stream: Box<dyn Stream>,
        names: &[String],
    ) -> BoxFuture<'static, io::Result<Connected>> {
        let mut names = names.to_vec();
        names.push(stream.remote().ip().to_string());
        Box::pin(async move {
            tokio::time::sleep(ROUND_TRIP).await;
            let peer = rcgen::generate_simple_self_signed(names).map_err(io::Error::other)?;
            Ok((stream, peer.cert.der().clone()))
        })
    }
}

const ROUND_TRIP: Duration = Duration::from_millis(4);
