//! A byte stream under TLS, over any other byte stream.

use std::future::poll_fn;
use std::io::{self, BufRead, Write};
use std::net::SocketAddr;
use std::task::{Context, Poll, Waker, ready};

use env::Stream;
use rustls::Connection;
use rustls::pki_types::CertificateDer;

/// One end of a stream under TLS.
pub(crate) struct TlsStream {
    stream: Box<dyn Stream>,
    tls: Connection,
    /// Received bytes that are not decrypted yet.
    incoming: Vec<u8>,
    /// The number of those bytes already consumed.
    consumed: usize,
    /// Encrypted bytes waiting to be sent.
    outgoing: Vec<u8>,
    /// The number of those bytes already sent.
    sent: usize,
    /// Whether the peer has closed its side.
    ended: bool,
}

/// The size of one network read.
const CHUNK: usize = 16 << 10;

impl TlsStream {
    pub(super) fn new(stream: Box<dyn Stream>, tls: Connection) -> TlsStream {
        let incoming = Vec::new();
        let outgoing = Vec::new();
        TlsStream {
            stream,
            tls,
            incoming,
            consumed: 0,
            outgoing,
            sent: 0,
            ended: false,
        }
    }

    /// Makes the handshake.
    pub(super) async fn handshake(&mut self) -> io::Result<()> {
        poll_fn(|cx| {
            loop {
                ready!(self.poll_flush(cx))?;
                if !self.tls.is_handshaking() {
                    return Poll::Ready(Ok(()));
                }
                ready!(self.poll_fetch(cx))?;
            }
        })
        .await
    }

    /// The peer's certificate, which was verified.
    pub(super) fn certificate(&self) -> Option<CertificateDer<'static>> {
        Some(self.tls.peer_certificates()?.first()?.clone().into_owned())
    }

    /// Appends at most `max` decrypted bytes and returns their number; `None` if there are none yet.
    fn read_plaintext(&mut self, into: &mut Vec<u8>, max: usize) -> io::Result<Option<usize>> {
        let mut reader = self.tls.reader();
        match reader.fill_buf() {
            Ok(bytes) => {
                let bytes = bytes.get(..max).unwrap_or(bytes);
                into.extend_from_slice(bytes);
                let count = bytes.len();
                reader.consume(count);
                Ok(Some(count))
            }
            Err(error) if error.kind() == io::ErrorKind::WouldBlock => Ok(None),
            // EOF without close_notify is harmless: a truncated message can't be mistaken for a whole one.
            Err(error) if error.kind() == io::ErrorKind::UnexpectedEof => Ok(Some(0)),
            Err(error) => Err(error),
        }
    }

    /// Reads from the network and feeds TLS. All decrypted data must have been consumed before.
    fn poll_fetch(&mut self, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        if self.consumed >= self.incoming.len() {
            self.incoming = Vec::new();
            self.consumed = 0;
            if ready!(self.stream.poll_read(cx, &mut self.incoming, CHUNK))? == 0 {
                self.ended = true;
                let is_mid_handshake = self.tls.is_handshaking();
                return Poll::Ready(if is_mid_handshake {
                    Err(io::ErrorKind::UnexpectedEof.into())
                } else {
                    Ok(())
                });
            }
        }
        let handshaking = self.tls.is_handshaking();
        let mut rest = self.incoming.get(self.consumed..).unwrap_or_default();
        self.consumed += self.tls.read_tls(&mut rest)?;
        if let Err(error) = self.tls.process_new_packets() {
            // Send the alert.
            let _ = self.poll_flush(cx);
            return Poll::Ready(Err(io::Error::new(io::ErrorKind::InvalidData, error)));
        }
        if handshaking && !self.tls.is_handshaking() {
            // Wake the writer, which was blocked during the handshake.
            cx.waker().wake_by_ref();
        }
        Poll::Ready(Ok(()))
    }
}

impl Stream for TlsStream {
    fn local(&self) -> SocketAddr {
        self.stream.local()
    }

    fn remote(&self) -> SocketAddr {
        self.stream.remote()
    }

    fn poll_read(
        &mut self,
        cx: &mut Context<'_>,
        into: &mut Vec<u8>,
        max: usize,
    ) -> Poll<io::Result<usize>> {
        loop {
            if let Some(count) = self.read_plaintext(into, max)? {
                return Poll::Ready(Ok(count));
            }
            if self.ended {
                return Poll::Ready(Ok(0));
            }
            // TLS may have its own records to send: handshakes, alerts.
            if let Poll::Ready(Err(error)) = self.poll_flush(cx) {
                return Poll::Ready(Err(error));
            }
            ready!(self.poll_fetch(cx))?;
        }
    }

    fn poll_write(&mut self, cx: &mut Context<'_>, bytes: &[u8]) -> Poll<io::Result<usize>> {
        if self.tls.is_handshaking() {
            // The reader drives the handshake and wakes the task when it is done.
            return Poll::Pending;
        }
        ready!(self.poll_flush(cx))?;
        let count = self.tls.writer().write(bytes)?;
        match self.poll_flush(cx) {
            Poll::Ready(Err(error)) => Poll::Ready(Err(error)),
            // The rest leaves with the next flush.
            _ => Poll::Ready(Ok(count)),
        }
    }

    fn poll_flush(&mut self, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        loop {
            if self.sent >= self.outgoing.len() {
                self.outgoing = Vec::new();
                self.sent = 0;
                if !self.tls.wants_write() {
                    return Poll::Ready(Ok(()));
                }
                while self.tls.wants_write() {
                    self.tls.write_tls(&mut self.outgoing)?;
                }
            }
            let rest = self.outgoing.get(self.sent..).unwrap_or_default();
            match ready!(self.stream.poll_write(cx, rest))? {
                0 => return Poll::Ready(Err(io::ErrorKind::WriteZero.into())),
                count => self.sent += count,
            }
        }
    }
}

impl Drop for TlsStream {
    /// Sends close_notify (RFC 8446 §6.1) if there is room, so that the peer sees a clean close.
    fn drop(&mut self) {
        self.tls.send_close_notify();
        let _ = self.poll_flush(&mut Context::from_waker(Waker::noop()));
    }
}
