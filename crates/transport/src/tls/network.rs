//! A network that wraps every stream in TLS: listeners present a certificate, and dialled peers must present one. For
//! callers and callees that are unaware of TLS.

use std::io;
use std::net::SocketAddr;
use std::sync::Arc;
use std::task::{Context, Poll, ready};

use env::{BoxFuture, Datagrams, Listener, Network, Stream};

use super::{ClientCertificate, Names, Tls};

/// A network whose streams are all under TLS.
pub struct TlsNetwork {
    network: Arc<dyn Network>,
    tls: Tls,
    names: Names,
}

impl TlsNetwork {
    /// Every peer dialled over this network must present a certificate for `host`.
    pub fn new(network: Arc<dyn Network>, tls: Tls, host: &str) -> TlsNetwork {
        TlsNetwork {
            network,
            tls,
            names: Names::host(host),
        }
    }
}

impl Network for TlsNetwork {
    fn bind(&self, at: SocketAddr) -> io::Result<Arc<dyn Datagrams>> {
        self.network.bind(at)
    }

    fn listen(&self, at: SocketAddr) -> io::Result<Box<dyn Listener>> {
        let listener = self.network.listen(at)?;
        let tls = self.tls.clone();
        Ok(Box::new(TlsListener { listener, tls }))
    }

    fn dial(
        &self,
        from: SocketAddr,
        to: SocketAddr,
    ) -> BoxFuture<'static, io::Result<Box<dyn Stream>>> {
        let dialled = self.network.dial(from, to);
        let tls = self.tls.clone();
        let names = self.names.clone();
        Box::pin(async move {
            let (stream, _) = tls
                .connect(dialled.await?, &names, &ClientCertificate::Node)
                .await?;
            Ok(stream)
        })
    }
}

struct TlsListener {
    listener: Box<dyn Listener>,
    tls: Tls,
}

impl Listener for TlsListener {
    fn local(&self) -> SocketAddr {
        self.listener.local()
    }

    fn poll_accept(&mut self, cx: &mut Context<'_>) -> Poll<io::Result<Box<dyn Stream>>> {
        let stream = ready!(self.listener.poll_accept(cx))?;
        Poll::Ready(self.tls.accept(stream, false).map(|(stream, _)| stream))
    }
}
