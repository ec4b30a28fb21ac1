//! Datagrams and streams, as a node sees them.

use std::io;
use std::net::SocketAddr;
use std::sync::Arc;
use std::task::{Context, Poll, Waker};

use bytes::Bytes;

use crate::BoxFuture;

/// One datagram to send.
#[derive(Clone, Debug)]
pub struct Outgoing {
    /// The destination.
    pub to: SocketAddr,
    /// The payload.
    pub bytes: Bytes,
}

/// Datagrams that arrived together. Reused between calls: `clear` keeps the memory.
#[derive(Debug, Default)]
pub struct Batch {
    buffer: Vec<u8>,
    spans: Vec<(SocketAddr, usize, usize)>,
}

impl Batch {
    /// Empties the batch.
    pub fn clear(&mut self) {
        self.buffer.clear();
        self.spans.clear();
    }

    /// Adds a datagram.
    pub fn push(&mut self, from: SocketAddr, bytes: &[u8]) {
        let start = self.buffer.len();
        self.buffer.extend_from_slice(bytes);
        self.spans.push((from, start, self.buffer.len()));
    }

    /// The number of datagrams.
    pub fn len(&self) -> usize {
        self.spans.len()
    }

    /// Whether there is none.
    pub fn is_empty(&self) -> bool {
        self.spans.is_empty()
    }

    /// The datagrams in the order of their arrival.
    pub fn iter(&self) -> impl Iterator<Item = (SocketAddr, &[u8])> {
        self.spans
            .iter()
            .map(|&(from, start, end)| (from, self.buffer.get(start..end).unwrap_or_default()))
    }
}

/// A bound datagram socket.
pub trait Datagrams: Send + Sync + 'static {
    /// The address that it is bound to, port filled in.
    fn local(&self) -> SocketAddr;
    /// Receives pending datagrams, up to the implementation's batch size, and appends them to `batch`.
    ///
    /// # Errors
    /// The socket has failed permanently. Transient errors (ICMP) are only counted.
    fn poll_recv(&self, cx: &mut Context<'_>, batch: &mut Batch) -> Poll<io::Result<()>>;
    /// The same without waiting. Until the next `poll_recv`, an arriving datagram need not wake any thread.
    ///
    /// # Errors
    /// As `poll_recv`.
    fn try_recv(&self, batch: &mut Batch) -> io::Result<()> {
        match self.poll_recv(&mut Context::from_waker(Waker::noop()), batch) {
            Poll::Ready(result) => result,
            Poll::Pending => Ok(()),
        }
    }
    /// Sends datagrams in order and returns how many were accepted. A full send buffer drops the rest, as a network
    /// would.
    fn send(&self, datagrams: &[Outgoing]) -> usize;
}

/// One end of a byte stream.
pub trait Stream: Send + 'static {
    /// Our address.
    fn local(&self) -> SocketAddr;
    /// The peer's address.
    fn remote(&self) -> SocketAddr;
    /// Reads what is there, appending at most `max` bytes to `into`; `Ok(0)` is the end.
    fn poll_read(
        &mut self,
        cx: &mut Context<'_>,
        into: &mut Vec<u8>,
        max: usize,
    ) -> Poll<io::Result<usize>>;
    /// Writes some of `bytes`.
    fn poll_write(&mut self, cx: &mut Context<'_>, bytes: &[u8]) -> Poll<io::Result<usize>>;
    /// Flushes written bytes, if the stream buffers them.
    fn poll_flush(&mut self, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        let _ = cx;
        Poll::Ready(Ok(()))
    }
}

/// A listening stream socket.
pub trait Listener: Send + 'static {
    /// The address that it is bound to.
    fn local(&self) -> SocketAddr;
    /// The next connection.
    fn poll_accept(&mut self, cx: &mut Context<'_>) -> Poll<io::Result<Box<dyn Stream>>>;
    /// Drops further connection attempts without a response, so that their SYN is retransmitted to the next holder of
    /// the address. A closed listener would refuse them.
    fn ignore_attempts(&mut self) {}
}

/// A TCP connection that an earlier process had, and that its peer may still believe to be open.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct LostConnection {
    /// Our address and port.
    pub local: SocketAddr,
    /// The peer's.
    pub remote: SocketAddr,
    /// Whether the peer has opened it.
    pub is_inbound: bool,
}

/// A node's network.
pub trait Network: Send + Sync + 'static {
    /// Binds a datagram socket.
    ///
    /// # Errors
    /// The address is taken or not ours.
    fn bind(&self, at: SocketAddr) -> io::Result<Arc<dyn Datagrams>>;
    /// Listens for streams.
    ///
    /// # Errors
    /// The address is taken or not ours.
    fn listen(&self, at: SocketAddr) -> io::Result<Box<dyn Listener>>;
    /// Opens a stream from `from`'s address (any port) to `to`. The error is `AddrNotAvailable` while this machine
    /// lacks that address.
    fn dial(
        &self,
        from: SocketAddr,
        to: SocketAddr,
    ) -> BoxFuture<'static, io::Result<Box<dyn Stream>>>;
    /// The source address that the routing table gives for a peer. No packet is sent.
    fn source_towards(&self, _peer: SocketAddr) -> Option<std::net::IpAddr> {
        None
    }
    /// Makes the peers of these connections close them. Packets can be lost, so the caller repeats it.
    ///
    /// # Errors
    /// The system does not allow that.
    fn reset(&self, _connections: &[LostConnection]) -> io::Result<()> {
        Err(io::ErrorKind::Unsupported.into())
    }
}
