//! The network of the operating system: batched datagrams, and streams.

use std::collections::BTreeSet;
use std::io;
use std::net::{IpAddr, SocketAddr, UdpSocket};
use std::os::fd::AsFd;
use std::pin::Pin;
use std::sync::{Arc, Mutex};
use std::task::{Context, Poll, ready};
use std::time::Duration;

use env::{Batch, BoxFuture, Datagrams, Listener, LostConnection, Network, Outgoing, Stream};
use socket2::{Domain, Protocol, SockFilter, SockRef, Socket, TcpKeepalive, Type};
use syscall::RecvBatch;
use tokio::io::unix::AsyncFd;
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};
use tokio::net::{TcpListener, TcpStream};

use crate::lock;

/// Sockets of the operating system. Used inside a tokio runtime.
#[derive(Clone, Debug, Default)]
pub struct SystemNetwork {
    floating: Arc<BTreeSet<IpAddr>>,
    traffic_class: u8,
}

impl SystemNetwork {
    /// A network in which these addresses can be bound before the machine has them (ip(7), IP_FREEBIND).
    pub fn with_floating(floating: BTreeSet<IpAddr>) -> SystemNetwork {
        SystemNetwork {
            floating: Arc::new(floating),
            traffic_class: 0,
        }
    }

    /// Sets the TOS octet or Traffic Class of all sent packets. An accepted connection inherits it from its listener.
    pub fn with_traffic_class(mut self, traffic_class: u8) -> SystemNetwork {
        self.traffic_class = traffic_class;
        self
    }

    /// A socket that is about to be bound to `local`.
    fn socket(&self, local: SocketAddr, kind: Type, protocol: Protocol) -> io::Result<Socket> {
        let socket = Socket::new(Domain::for_address(local), kind, Some(protocol))?;
        socket.set_nonblocking(true)?;
        if local.is_ipv6() {
            socket.set_only_v6(true)?;
        }
        set_traffic_class(&socket, local.ip(), self.traffic_class)?;
        if self.floating.contains(&local.ip()) {
            set_freebind(&socket, local.ip())?;
        }
        Ok(socket)
    }
}

/// Whether this machine has an address now. Nothing is sent.
fn has_address(address: IpAddr) -> bool {
    // With `ip_nonlocal_bind` every bind succeeds, but no route is found from a missing address.
    UdpSocket::bind((address, 0))
        .and_then(|socket| socket.connect(socket.local_addr()?))
        .is_ok()
}

/// Lets a socket be bound to an address that the machine does not have yet.
pub(crate) fn set_freebind(socket: &Socket, address: IpAddr) -> io::Result<()> {
    match address {
        IpAddr::V4(_) => socket.set_freebind_v4(true),
        IpAddr::V6(_) => socket.set_freebind_v6(true),
    }
}

/// Sets the TOS octet or Traffic Class of a new socket for this address.
pub(crate) fn set_traffic_class(
    socket: &Socket,
    address: IpAddr,
    traffic_class: u8,
) -> io::Result<()> {
    match address {
        IpAddr::V4(_) => socket.set_tos_v4(traffic_class.into()),
        IpAddr::V6(_) => socket.set_tclass_v6(traffic_class.into()),
    }
}

/// Datagrams per system call.
const BATCH: usize = 64;
/// The largest datagram that UDP carries.
const DATAGRAM_MAX: usize = 65_535;
/// The receive buffer that absorbs bursts. With the kernel's default, SIP servers lose calls at a third of a core.
const RECEIVE_BUFFER: usize = 4 << 20;
/// Connections that may wait to be accepted.
const BACKLOG: i32 = 1_024;
/// Bytes read from a stream at once.
const CHUNK: usize = 16 << 10;
/// The idle time before TCP keep-alive probes, and their interval. A vanished peer is detected when the first probe is
/// older than `USER_TIMEOUT`: within a minute.
const KEEPALIVE: Duration = Duration::from_secs(30);
const KEEPALIVE_INTERVAL: Duration = Duration::from_secs(10);
/// Unacknowledged data ends a connection after this long: half-open peers don't hold queues.
const USER_TIMEOUT: Duration = Duration::from_secs(20);
/// The classic BPF program `ret #0`, which drops every packet of a socket.
const DROP_ALL: SockFilter = SockFilter::new(0x06, 0, 0, 0);

impl Network for SystemNetwork {
    fn source_towards(&self, peer: SocketAddr) -> Option<IpAddr> {
        let socket = Socket::new(
            Domain::for_address(peer),
            Type::DGRAM.cloexec(),
            Some(Protocol::UDP),
        )
        .ok()?;
        socket.connect(&peer.into()).ok()?;
        Some(socket.local_addr().ok()?.as_socket()?.ip())
    }

    fn bind(&self, at: SocketAddr) -> io::Result<Arc<dyn Datagrams>> {
        let socket = self.socket(at, Type::DGRAM, Protocol::UDP)?;
        socket.bind(&at.into())?;
        syscall::set_receive_buffer(socket.as_fd(), RECEIVE_BUFFER)?;
        let socket = Arc::new(UdpSocket::from(socket));
        let reader = Mutex::new(Reader {
            batch: RecvBatch::new(BATCH, DATAGRAM_MAX),
            registration: None,
        });
        Ok(Arc::new(Udp {
            local: socket.local_addr()?,
            socket,
            reader,
        }))
    }

    fn listen(&self, at: SocketAddr) -> io::Result<Box<dyn Listener>> {
        let socket = self.socket(at, Type::STREAM, Protocol::TCP)?;
        // A restarted node must get its port back although old connections linger in TIME_WAIT.
        socket.set_reuse_address(true)?;
        socket.bind(&at.into())?;
        socket.listen(BACKLOG)?;
        let listener = TcpListener::from_std(socket.into())?;
        Ok(Box::new(Tcp {
            local: listener.local_addr()?,
            listener,
        }))
    }

    fn dial(
        &self,
        from: SocketAddr,
        to: SocketAddr,
    ) -> BoxFuture<'static, io::Result<Box<dyn Stream>>> {
        let socket = self.socket(from, Type::STREAM, Protocol::TCP);
        let is_floating = self.floating.contains(&from.ip());
        Box::pin(async move {
            let socket = socket?;
            let mut any_port = from;
            any_port.set_port(0);
            socket.bind(&any_port.into())?;
            // The guard adds and removes the address at any time, so it is looked for before and after the attempt.
            let was_missing = is_floating && !has_address(from.ip());
            let connected = tokio::net::TcpSocket::from_std_stream(socket.into())
                .connect(to)
                .await;
            match connected {
                Ok(stream) => Ok(Box::new(TcpConnection::new(stream)?) as Box<dyn Stream>),
                // With IP_FREEBIND, Linux reports a missing source address as a missing route.
                Err(error)
                    if error.kind() == io::ErrorKind::NetworkUnreachable
                        && is_floating
                        && (was_missing || !has_address(from.ip())) =>
                {
                    Err(io::ErrorKind::AddrNotAvailable.into())
                }
                Err(error) => Err(error),
            }
        })
    }

    fn reset(&self, connections: &[LostConnection]) -> io::Result<()> {
        super::tcp_reset::provoke(connections, self.traffic_class)
    }
}

struct Udp {
    local: SocketAddr,
    socket: Arc<UdpSocket>,
    reader: Mutex<Reader>,
}

struct Reader {
    batch: RecvBatch,
    /// The socket's entry in epoll. Without it, a datagram wakes no thread.
    registration: Option<AsyncFd<Arc<UdpSocket>>>,
}

impl Udp {
    /// Appends the datagrams that are waiting. Returns whether more may be.
    fn read(&self, batch: &mut RecvBatch, into: &mut Batch) -> io::Result<bool> {
        match syscall::recv_batch(self.socket.as_fd(), batch) {
            Ok(count) => {
                for (from, bytes) in batch.iter() {
                    into.push(from, bytes);
                }
                Ok(count == BATCH)
            }
            Err(error) if error.kind() == io::ErrorKind::WouldBlock => Ok(false),
            // ICMP errors of earlier sends: nothing to do with what waits to be received.
            Err(error) if is_transient(&error) => Ok(true),
            Err(error) => Err(error),
        }
    }
}

impl Datagrams for Udp {
    fn local(&self) -> SocketAddr {
        self.local
    }

    fn poll_recv(&self, cx: &mut Context<'_>, into: &mut Batch) -> Poll<io::Result<()>> {
        let Reader {
            batch,
            registration,
        } = &mut *lock(&self.reader);
        let registration = match registration {
            Some(registration) => registration,
            None => registration.insert(syscall::watch_readable(self.socket.clone())?),
        };
        let before = into.len();
        while into.len() == before {
            let mut ready = ready!(registration.poll_read_ready(cx))?;
            // A short batch has emptied the queue, so the next datagram triggers a new edge. This saves a system call that
            // would find nothing.
            if !self.read(batch, into)? {
                ready.clear_ready();
            }
        }
        Poll::Ready(Ok(()))
    }

    fn try_recv(&self, into: &mut Batch) -> io::Result<()> {
        let mut reader = lock(&self.reader);
        reader.registration = None;
        self.read(&mut reader.batch, into)?;
        Ok(())
    }

    fn send(&self, datagrams: &[Outgoing]) -> usize {
        let datagrams = datagrams.iter().map(|out| (out.to, out.bytes.as_ref()));
        syscall::send_batch(self.socket.as_fd(), datagrams).unwrap_or(0)
    }
}

fn is_transient(error: &io::Error) -> bool {
    use io::ErrorKind::{ConnectionRefused, ConnectionReset, HostUnreachable, NetworkUnreachable};
    matches!(
        error.kind(),
        ConnectionRefused | ConnectionReset | HostUnreachable | NetworkUnreachable
    )
}

struct Tcp {
    local: SocketAddr,
    listener: TcpListener,
}

impl Listener for Tcp {
    fn local(&self) -> SocketAddr {
        self.local
    }

    fn poll_accept(&mut self, cx: &mut Context<'_>) -> Poll<io::Result<Box<dyn Stream>>> {
        let (stream, _) = ready!(self.listener.poll_accept(cx))?;
        Poll::Ready(TcpConnection::new(stream).map(|stream| Box::new(stream) as Box<dyn Stream>))
    }

    fn ignore_attempts(&mut self) {
        if let Err(error) = SockRef::from(&self.listener).attach_filter(&[DROP_ALL]) {
            tracing::warn!(local = %self.local, %error, "cannot filter connection attempts");
        }
    }
}

struct TcpConnection {
    local: SocketAddr,
    remote: SocketAddr,
    stream: TcpStream,
}

impl TcpConnection {
    fn new(stream: TcpStream) -> io::Result<TcpConnection> {
        stream.set_nodelay(true)?;
        let socket = SockRef::from(&stream);
        socket.set_tcp_keepalive(
            &TcpKeepalive::new()
                .with_time(KEEPALIVE)
                .with_interval(KEEPALIVE_INTERVAL),
        )?;
        socket.set_tcp_user_timeout(Some(USER_TIMEOUT))?;
        Ok(TcpConnection {
            local: stream.local_addr()?,
            remote: stream.peer_addr()?,
            stream,
        })
    }
}

impl Stream for TcpConnection {
    fn local(&self) -> SocketAddr {
        self.local
    }

    fn remote(&self) -> SocketAddr {
        self.remote
    }

    fn poll_read(
        &mut self,
        cx: &mut Context<'_>,
        into: &mut Vec<u8>,
        max: usize,
    ) -> Poll<io::Result<usize>> {
        // Through the stack, so that an idle connection holds no buffer.
        let mut chunk = [std::mem::MaybeUninit::uninit(); CHUNK];
        let room = chunk.get_mut(..max.min(CHUNK)).unwrap_or_default();
        let mut read = ReadBuf::uninit(room);
        ready!(Pin::new(&mut self.stream).poll_read(cx, &mut read))?;
        into.extend_from_slice(read.filled());
        Poll::Ready(Ok(read.filled().len()))
    }

    fn poll_write(&mut self, cx: &mut Context<'_>, bytes: &[u8]) -> Poll<io::Result<usize>> {
        Pin::new(&mut self.stream).poll_write(cx, bytes)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn a_dial_from_a_missing_floating_address_blames_that_address() {
        let listener = std::net::TcpListener::bind("127.0.0.1:0").unwrap();
        let from: SocketAddr = "203.0.113.254:5060".parse().unwrap();
        let network = SystemNetwork::with_floating(BTreeSet::from([from.ip()]));
        let dialled = network.dial(from, listener.local_addr().unwrap()).await;
        assert_eq!(
            dialled.err().map(|error| error.kind()),
            Some(io::ErrorKind::AddrNotAvailable)
        );
    }
}
