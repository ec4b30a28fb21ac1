//! One stream: bytes in, messages out; messages queued, bytes out.

use std::collections::VecDeque;
use std::future::poll_fn;
use std::io;
use std::net::SocketAddr;
use std::sync::atomic::Ordering;
use std::sync::{Arc, Mutex};
use std::task::{Context, Poll};
use std::time::Duration;

use bytes::Bytes;
use env::Stream;
use futures::task::AtomicWaker;
use machine::Instant;
use machine::museum::planted;
use rustls::pki_types::CertificateDer;
use sip::{Frame, FrameError, Framer};

use crate::streams::{ClosedBy, OpenConnection, Peer, Shared, SourceStatus};
use crate::tls::{ClientCertificate, Names, Verified, is_alert};
use crate::{Counters, StreamLimits, lock};

/// One open stream. Its task owns the socket; other tasks only queue messages or close it.
pub(crate) struct Connection {
    pub(crate) id: u64,
    pub(crate) local: SocketAddr,
    pub(crate) remote: SocketAddr,
    /// Our end. It differs from `local` if we have dialled, or listen on all addresses.
    bound: SocketAddr,
    is_dialled: bool,
    auth: RemoteAuth,
    waker: AtomicWaker,
    state: Mutex<State>,
}

/// The authentication state of the remote end.
pub(crate) enum RemoteAuth {
    /// Plain TCP: only its address is known.
    Address,
    /// An inbound TLS connection, with the client's certificate if it has presented a valid one.
    Inbound(Verified),
    /// An outbound TLS connection with a verified certificate, and the one that we were to present.
    Outbound(CertificateDer<'static>, ClientCertificate),
}

/// An outbound TLS connection that its peer has refused. In TLS 1.3 a client learns that after its own handshake is over
/// (RFC 8446 §4.4.2.4).
pub(crate) struct Refusal {
    pub(crate) error: io::Error,
    /// The messages for it, none of which the peer has read.
    pub(crate) messages: VecDeque<Bytes>,
}

struct State {
    queue: VecDeque<Bytes>,
    queued_bytes: usize,
    closed: bool,
    /// Whether it was closed because the peer does not read, or does not finish a message.
    has_failed: bool,
    /// A message from a known source arrived, or we opened the connection.
    known: bool,
    /// The time of the last byte sent or received; initially, of opening.
    active_at: Instant,
    has_received: bool,
    /// The time since which a message has been incomplete.
    partial_since: Option<Instant>,
    /// The time of the peer's end of stream.
    ended_at: Option<Instant>,
    /// The messages written to an outbound TLS connection, until the peer sends its first bytes.
    unconfirmed: Option<VecDeque<Bytes>>,
}

/// The prefix of every response (RFC 3261 §7.2).
const RESPONSE: &[u8] = b"SIP/2.0 ";

/// Why a connection's task ends.
enum Close {
    /// It was closed locally.
    Local,
    /// The peer is gone.
    Gone,
    /// The received bytes can't be framed.
    Unframeable,
    /// The peer has sent a TLS alert in place of its first bytes.
    Refused(io::Error),
}

impl Connection {
    pub(crate) fn new(
        peer: Peer,
        bound: SocketAddr,
        auth: RemoteAuth,
        now: Instant,
        is_dialled: bool,
    ) -> Connection {
        let state = State {
            queue: VecDeque::new(),
            queued_bytes: 0,
            closed: false,
            has_failed: false,
            known: is_dialled,
            active_at: now,
            has_received: is_dialled,
            partial_since: None,
            ended_at: None,
            unconfirmed: matches!(auth, RemoteAuth::Outbound(..)).then(VecDeque::new),
        };
        let Peer {
            connection: id,
            local,
            remote,
            ..
        } = peer;
        Connection {
            id,
            local,
            remote,
            bound,
            is_dialled,
            auth,
            waker: AtomicWaker::new(),
            state: Mutex::new(state),
        }
    }

    pub(crate) const fn is_inbound(&self) -> bool {
        !self.is_dialled
    }

    pub(crate) const fn addresses(&self) -> OpenConnection {
        OpenConnection {
            listening: self.local,
            local: self.bound,
            remote: self.remote,
        }
    }

    /// Whether it is under TLS.
    pub(crate) fn is_secure(&self) -> bool {
        !matches!(self.auth, RemoteAuth::Address)
    }

    /// Whether this connection may carry a message for a peer at its address. Under TLS an address proves nothing: the
    /// message must be meant for the inbound connection, or name a host that the certificate covers (RFC 5923 §9.1).
    pub(crate) fn may_carry_for(
        &self,
        peer: Peer,
        names: Option<&Names>,
        ours: &ClientCertificate,
    ) -> bool {
        let is_for_inbound = peer.connection == Peer::INBOUND;
        match &self.auth {
            RemoteAuth::Address => !peer.secure,
            RemoteAuth::Inbound(_) => peer.secure && is_for_inbound,
            RemoteAuth::Outbound(certificate, presented) => {
                !is_for_inbound
                    && presented == ours
                    && names.is_some_and(|names| names.match_certificate(certificate))
            }
        }
    }

    /// Whether the peer has presented a valid certificate for this name.
    pub(crate) fn is_certified_as(&self, name: &str) -> bool {
        let certificate = match &self.auth {
            RemoteAuth::Address => None,
            RemoteAuth::Inbound(verified) => verified.get(),
            RemoteAuth::Outbound(certificate, _) => Some(certificate),
        };
        certificate.is_some_and(|certificate| Names::host(name).match_certificate(certificate))
    }

    /// Queues a message. A peer that does not read loses its connection, and the message is reported as
    /// unreachable.
    pub(crate) fn push(&self, shared: &Shared, message: Bytes) {
        let mut state = lock(&self.state);
        let fits = state.queued_bytes + message.len() <= shared.limits.write_queue_bytes_max;
        if !state.closed && fits {
            state.queued_bytes += message.len();
            state.queue.push_back(message);
            drop(state);
            Counters::count(&shared.counters.stream_messages_out);
            self.waker.wake();
            return;
        }
        if !state.closed {
            Counters::count(&shared.counters.congested);
            state.has_failed = true;
        }
        state.closed = true;
        drop(state);
        self.waker.wake();
        shared.sink.unreachable(self.peer(), message);
    }

    /// Closes the connection when its task next runs.
    pub(crate) fn close(&self) {
        lock(&self.state).closed = true;
        self.waker.wake();
    }

    /// Whether the connection can still carry a message. A peer that has closed its side may be waiting for a response,
    /// but if it closed fully, a request written to it would be lost silently.
    pub(crate) fn can_send(&self, message: &[u8]) -> bool {
        message.starts_with(RESPONSE) || lock(&self.state).ended_at.is_none()
    }

    /// Whether the peer has closed its side and the time for sending our remaining data has passed.
    pub(crate) fn has_lingered(&self, now: Instant, limits: &StreamLimits) -> bool {
        let state = lock(&self.state);
        let limit = if state.queue.is_empty() {
            limits.linger
        } else {
            limits.message
        };
        state
            .ended_at
            .is_some_and(|ended_at| now.since(ended_at) > limit)
    }

    /// Whether the peer has exceeded the time limit for a message, or the idle limit.
    pub(crate) fn is_overdue(&self, now: Instant, limits: &StreamLimits) -> bool {
        let mut state = lock(&self.state);
        let exceeds = |since: Instant, limit: Duration| now.since(since) > limit;
        if let Some(since) = state.partial_since
            && exceeds(since, limits.message)
        {
            state.has_failed = true;
            return true;
        }
        let idle = match (state.known, state.has_received) {
            (true, _) => limits.idle,
            (false, true) => limits.stranger_idle,
            (false, false) => limits.first_byte,
        };
        exceeds(state.active_at, idle)
    }

    /// Serves the stream until it ends. Returns a refusal if the peer has rejected our TLS handshake.
    pub(crate) async fn run(
        self: Arc<Connection>,
        shared: Arc<Shared>,
        mut stream: Box<dyn Stream>,
    ) -> Option<Refusal> {
        shared.counters.open.fetch_add(1, Ordering::Relaxed);
        let mut reader = Reader {
            framer: Framer::default(),
            buffer: Vec::new(),
        };
        let mut written = 0;
        let close = poll_fn(|cx| {
            // Registered first: a message queued from here on wakes the task again.
            self.waker.register(cx.waker());
            if let Poll::Ready(close) = self.poll_write(cx, &shared, stream.as_mut(), &mut written)
            {
                return Poll::Ready(close);
            }
            let read = self.poll_read(cx, &shared, stream.as_mut(), &mut reader);
            if read.is_ready() {
                // Send what is already queued, such as the 400 for a framing error.
                let _ = self.poll_write(cx, &shared, stream.as_mut(), &mut written);
            }
            read
        })
        .await;
        if matches!(close, Close::Unframeable) {
            Counters::count(&shared.counters.unframeable);
        }
        // First, so that a connection that has left the table has sent its FIN.
        drop(stream);
        lock(&shared.table).remove(&self);
        shared.counters.open.fetch_sub(1, Ordering::Relaxed);
        let (written, unsent) = {
            let mut state = lock(&self.state);
            state.closed = true;
            (state.unconfirmed.take(), std::mem::take(&mut state.queue))
        };
        match close {
            Close::Refused(error) => {
                shared.sink.closed(self.peer(), ClosedBy::Us);
                return Some(Refusal {
                    error,
                    messages: written.into_iter().flatten().chain(unsent).collect(),
                });
            }
            Close::Gone | Close::Unframeable => shared
                .sink
                .closed(self.peer(), ClosedBy::Peer(unsent.into())),
            Close::Local => {
                let has_failed = lock(&self.state).has_failed;
                let by = if has_failed {
                    ClosedBy::Peer(Vec::new())
                } else {
                    ClosedBy::Us
                };
                shared.sink.closed(self.peer(), by);
                for message in unsent {
                    shared.sink.unreachable(self.peer(), message);
                }
            }
        }
        None
    }

    fn peer(&self) -> Peer {
        Peer {
            local: self.local,
            remote: self.remote,
            connection: self.id,
            secure: self.is_secure(),
        }
    }

    /// Writes what is queued. Pending when there is nothing left to do for now.
    fn poll_write(
        &self,
        cx: &mut Context<'_>,
        shared: &Shared,
        stream: &mut dyn Stream,
        written: &mut usize,
    ) -> Poll<Close> {
        let mut state = lock(&self.state);
        if state.closed {
            return Poll::Ready(Close::Local);
        }
        while let Some(front) = state.queue.front() {
            let rest = front.slice((*written).min(front.len())..);
            match stream.poll_write(cx, &rest) {
                Poll::Pending => return Poll::Pending,
                Poll::Ready(Err(_) | Ok(0)) => return Poll::Ready(Close::Gone),
                Poll::Ready(Ok(n)) => {
                    *written += n;
                    state.active_at = shared.clock.now();
                    if n == rest.len() {
                        *written = 0;
                        let done = state.queue.pop_front().unwrap_or_default();
                        state.queued_bytes = state.queued_bytes.saturating_sub(done.len());
                        shared.sink.sent(self.peer(), &done);
                        if let Some(unconfirmed) = &mut state.unconfirmed
                            && unconfirmed.len() < shared.limits.dial_queue_max
                        {
                            unconfirmed.push_back(done.clone());
                        }
                    }
                }
            }
        }
        match stream.poll_flush(cx) {
            Poll::Ready(Err(_)) => Poll::Ready(Close::Gone),
            _ => Poll::Pending,
        }
    }

    /// Reads a bounded amount of the available bytes, and passes their messages to the sink.
    fn poll_read(
        &self,
        cx: &mut Context<'_>,
        shared: &Shared,
        stream: &mut dyn Stream,
        reader: &mut Reader,
    ) -> Poll<Close> {
        {
            let state = lock(&self.state);
            // A peer that does not read its answers is not read from either.
            if state.ended_at.is_some()
                || state.queued_bytes > shared.limits.write_queue_bytes_max / 2
            {
                return Poll::Pending;
            }
        }
        reader.buffer.clear();
        match stream.poll_read(cx, &mut reader.buffer, shared.limits.read_bytes_max) {
            Poll::Pending => return Poll::Pending,
            Poll::Ready(Err(error))
                if is_alert(&error) && lock(&self.state).unconfirmed.is_some() =>
            {
                return Poll::Ready(Close::Refused(error));
            }
            Poll::Ready(Err(error)) => {
                let is_tls_error = error
                    .get_ref()
                    .is_some_and(|inner| inner.is::<rustls::Error>());
                if is_tls_error {
                    Counters::count(&shared.counters.handshakes_failed);
                    tracing::debug!(remote = %self.remote, %error, "TLS failed");
                }
                return Poll::Ready(Close::Gone);
            }
            Poll::Ready(Ok(0)) => {
                lock(&self.state).ended_at = Some(shared.clock.now());
                shared.sink.closed(self.peer(), ClosedBy::Peer(Vec::new()));
                return Poll::Pending;
            }
            Poll::Ready(Ok(_)) => {}
        }
        let result = self.deliver_messages(shared, reader);
        // More may be waiting. Yield to other tasks before reading it.
        cx.waker().wake_by_ref();
        match result {
            Ok(()) => Poll::Pending,
            Err(close) => Poll::Ready(close),
        }
    }

    /// Frames what was read, and passes each message to the sink.
    fn deliver_messages(&self, shared: &Shared, reader: &mut Reader) -> Result<(), Close> {
        reader.framer.push(&reader.buffer);
        let mut messages = 0;
        let mut known = false;
        let result = loop {
            match reader.framer.next() {
                Some(Ok(Frame::Message(message))) => {
                    messages += 1;
                    known |= shared.sink.message(self.peer(), message) == SourceStatus::Known;
                }
                Some(Ok(Frame::Ping)) if planted("empty-lines-end-a-stream") => {
                    break Err(Close::Unframeable);
                }
                // A keep-alive is answered at once (RFC 5626 §4.4.1).
                Some(Ok(Frame::Ping)) => self.push(shared, Bytes::from_static(b"\r\n")),
                Some(Err(FrameError { error, head })) => {
                    shared.sink.unframeable(self.peer(), error, head);
                    break Err(Close::Unframeable);
                }
                None => break Ok(()),
            }
        };
        Counters::add(&shared.counters.stream_messages_in, messages);
        let now = shared.clock.now();
        let mut state = lock(&self.state);
        state.active_at = now;
        state.unconfirmed = None;
        state.has_received |= messages > 0;
        state.partial_since = match (reader.framer.pending(), messages) {
            (0, _) => None,
            // A new message has begun since the last whole one.
            (_, 1..) => Some(now),
            (_, 0) => state.partial_since.or(Some(now)),
        };
        if known && !state.known {
            state.known = true;
            drop(state);
            lock(&shared.table).promote(&shared.limits, self);
        }
        result
    }
}

struct Reader {
    framer: Framer,
    buffer: Vec<u8>,
}
