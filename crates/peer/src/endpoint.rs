//! An agent on the network, through the traits of `env`: the same code runs over real sockets and in the simulation.

use std::future::poll_fn;
use std::io;
use std::net::SocketAddr;
use std::sync::Arc;
use std::task::{Context, Poll};

use bytes::Bytes;
use env::{Batch, BoxFuture, Clock, Datagrams, Listener, Network, Outgoing, Spawn, Stream};
use machine::Instant;

use crate::agent::Agent;
use crate::framer::first_message;
use crate::local::{Flow, Output, Transport, address_of};

/// The environment in which peers run.
#[derive(Clone)]
pub struct World {
    /// The clock.
    pub clock: Arc<dyn Clock>,
    /// Tasks and sleeping.
    pub spawn: Arc<dyn Spawn>,
    /// Sockets.
    pub network: Arc<dyn Network>,
}

/// An agent and its sockets.
pub struct Endpoint {
    agent: Agent,
    address: SocketAddr,
    network: Arc<dyn Network>,
    datagrams: Option<Arc<dyn Datagrams>>,
    /// Additional listening sockets.
    extra_listeners: Vec<Arc<dyn Datagrams>>,
    /// The sending socket, if it differs from the listening one.
    source: Option<Arc<dyn Datagrams>>,
    batch: Batch,
    outgoing: Vec<Outgoing>,
    listener: Option<Box<dyn Listener>>,
    connections: Vec<Connection>,
    accepted: u64,
}

/// One stream, open or being opened.
struct Connection {
    flow: Flow,
    state: ConnectionState,
    received: Vec<u8>,
    unsent: Vec<u8>,
}

enum ConnectionState {
    Dialling(BoxFuture<'static, io::Result<Box<dyn Stream>>>),
    Open(Box<dyn Stream>),
    Closed,
}

impl Endpoint {
    /// Binds the agent's sockets at `address`, which is where its Via and Contact point.
    ///
    /// # Errors
    /// The address is taken or not ours.
    pub fn open(
        world: &World,
        transport: Transport,
        address: SocketAddr,
        agent: Agent,
    ) -> io::Result<Endpoint> {
        let mut datagrams = None;
        let mut listener = None;
        let mut extra_listeners = Vec::new();
        let mut source = None;
        match transport {
            Transport::Udp => {
                let local = agent.local();
                datagrams = Some(world.network.bind(address)?);
                source = local
                    .source
                    .map(|source| world.network.bind(source))
                    .transpose()?;
                for extra in &local.extra_listeners {
                    extra_listeners.push(world.network.bind(*extra)?);
                }
            }
            Transport::Tcp | Transport::Tls => listener = Some(world.network.listen(address)?),
        }
        Ok(Endpoint {
            agent,
            address,
            network: world.network.clone(),
            datagrams,
            extra_listeners,
            source,
            batch: Batch::default(),
            outgoing: Vec::new(),
            listener,
            connections: Vec::new(),
            accepted: 0,
        })
    }

    /// The agent.
    pub fn agent(&mut self) -> &mut Agent {
        &mut self.agent
    }

    /// Fires the agent's timers, sends its messages, and passes its other outputs to `sink`.
    fn pump(&mut self, now: Instant, sink: &mut dyn FnMut(Instant, Output)) {
        self.agent.handle_timeout(now);
        while let Some(output) = self.agent.poll_output() {
            match output {
                Output::Send { flow, bytes } => self.send(flow, bytes),
                other => sink(now, other),
            }
        }
        if let Some(datagrams) = &self.datagrams
            && !self.outgoing.is_empty()
        {
            // A datagram dropped by a full buffer is ordinary loss; retransmission recovers it.
            self.source
                .as_ref()
                .unwrap_or(datagrams)
                .send(&self.outgoing);
            self.outgoing.clear();
        }
    }

    fn send(&mut self, flow: Flow, bytes: Bytes) {
        let pings = self.agent.local().pings;
        let bytes = match flow {
            Flow::Datagram(_) => bytes,
            // RFC 3261 §7.5: empty lines before a message are ignored.
            _ if pings => [EMPTY_LINES, &bytes[..]].concat().into(),
            _ => bytes,
        };
        match (flow, &self.datagrams) {
            (Flow::Datagram(to), Some(_)) => {
                if pings {
                    let bytes = Bytes::from_static(EMPTY_LINES);
                    self.outgoing.push(Outgoing { to, bytes });
                }
                self.outgoing.push(Outgoing { to, bytes });
            }
            (Flow::Datagram(_), None) => {}
            (Flow::Dialled(to), _) => {
                let found = self
                    .connections
                    .iter_mut()
                    .find(|connection| connection.flow == flow);
                match found {
                    Some(connection) => connection.unsent.extend_from_slice(&bytes),
                    None => {
                        let dial = self.network.dial(SocketAddr::new(self.address.ip(), 0), to);
                        let mut connection = Connection::new(flow, ConnectionState::Dialling(dial));
                        connection.unsent.extend_from_slice(&bytes);
                        self.connections.push(connection);
                    }
                }
            }
            (Flow::Accepted(_), _) => {
                let found = self
                    .connections
                    .iter_mut()
                    .find(|connection| connection.flow == flow);
                match (found, next_hop(&bytes)) {
                    (Some(connection), _) => connection.unsent.extend_from_slice(&bytes),
                    (None, Some(to)) => self.send(Flow::Dialled(to), bytes),
                    // No destination: the call will time out.
                    (None, None) => {}
                }
            }
        }
    }

    /// Receives and writes without blocking; ready when the agent got a message.
    fn poll(&mut self, cx: &mut Context<'_>, clock: &dyn Clock) -> Poll<io::Result<()>> {
        let mut busy = false;
        // Discard datagrams that arrive on the send-only socket.
        if let Some(source) = &self.source {
            while source.poll_recv(cx, &mut self.batch).is_ready() {}
        }
        for datagrams in self.datagrams.iter().chain(&self.extra_listeners) {
            self.batch.clear();
            if let Poll::Ready(result) = datagrams.poll_recv(cx, &mut self.batch) {
                result?;
                let now = clock.now();
                for (from, bytes) in self.batch.iter() {
                    self.agent.receive(now, Flow::Datagram(from), bytes);
                }
                busy = true;
            }
        }
        if let Some(listener) = &mut self.listener {
            while let Poll::Ready(stream) = listener.poll_accept(cx) {
                let flow = Flow::Accepted(self.accepted);
                self.accepted += 1;
                self.connections
                    .push(Connection::new(flow, ConnectionState::Open(stream?)));
            }
        }
        for connection in &mut self.connections {
            busy |= connection.poll(cx, clock, &mut self.agent);
        }
        self.connections
            .retain(|connection| !matches!(connection.state, ConnectionState::Closed));
        if busy {
            Poll::Ready(Ok(()))
        } else {
            Poll::Pending
        }
    }
}

/// The next hop of a message whose connection is closed: the Request-URI for a request (RFC 3261 §18.1.1), the Via
/// sent-by for a response (§18.2.2).
fn next_hop(bytes: &[u8]) -> Option<SocketAddr> {
    // Empty lines may precede the message.
    let text = std::str::from_utf8(bytes).ok()?.trim_start();
    let mut lines = text.split("\r\n");
    let first = lines.next()?;
    if !first.starts_with("SIP/2.0 ") {
        return address_of(first.split(' ').nth(1)?);
    }
    let via = lines.find_map(|line| line.strip_prefix("Via: "))?;
    via.split(' ').nth(1)?.split(';').next()?.parse().ok()
}

impl Connection {
    fn new(flow: Flow, state: ConnectionState) -> Connection {
        Connection {
            flow,
            state,
            received: Vec::new(),
            unsent: Vec::new(),
        }
    }

    /// Dials, writes and reads without blocking. Returns whether the agent received a message.
    fn poll(&mut self, cx: &mut Context<'_>, clock: &dyn Clock, agent: &mut Agent) -> bool {
        if let ConnectionState::Dialling(dial) = &mut self.state {
            match dial.as_mut().poll(cx) {
                Poll::Ready(Ok(stream)) => self.state = ConnectionState::Open(stream),
                Poll::Ready(Err(_)) => self.state = ConnectionState::Closed,
                Poll::Pending => return false,
            }
        }
        let ConnectionState::Open(stream) = &mut self.state else {
            return false;
        };
        while !self.unsent.is_empty() {
            match stream.poll_write(cx, &self.unsent) {
                Poll::Ready(Ok(written)) if written > 0 => {
                    self.unsent.drain(..written);
                }
                Poll::Ready(_) => {
                    self.state = ConnectionState::Closed;
                    return false;
                }
                Poll::Pending => break,
            }
        }
        let mut closed = false;
        while self.received.len() < READ_AHEAD {
            match stream.poll_read(cx, &mut self.received, READ_AHEAD) {
                Poll::Ready(Ok(read)) if read > 0 => {}
                Poll::Ready(_) => {
                    closed = true;
                    break;
                }
                Poll::Pending => break,
            }
        }
        let mut used = 0;
        while let Some(length) = self.received.get(used..).and_then(first_message) {
            let message = self.received.get(used..used + length).unwrap_or_default();
            agent.receive(clock.now(), self.flow, message.trim_ascii_start());
            used += length;
        }
        self.received.drain(..used);
        if closed {
            self.state = ConnectionState::Closed;
        }
        used > 0
    }
}

/// Runs endpoints until the time `until`. Outputs that are not messages go to `sink`.
///
/// # Errors
/// A socket has failed.
pub async fn drive(
    world: &World,
    endpoints: &mut [Endpoint],
    until: Instant,
    sink: &mut dyn FnMut(Instant, Output),
) -> io::Result<()> {
    let mut is_last_round = false;
    loop {
        let now = world.clock.now();
        let mut wake = until;
        for endpoint in &mut *endpoints {
            endpoint.pump(now, sink);
            wake = endpoint
                .agent
                .poll_timeout()
                .map_or(wake, |at| wake.min(at));
        }
        if is_last_round {
            return Ok(());
        }
        let mut sleep = None;
        poll_fn(|cx| {
            let mut busy = false;
            for endpoint in &mut *endpoints {
                match endpoint.poll(cx, &*world.clock) {
                    Poll::Ready(Err(error)) => return Poll::Ready(Err(error)),
                    Poll::Ready(Ok(())) => busy = true,
                    Poll::Pending => {}
                }
            }
            // Even a caller that is late reads once: placing calls must not starve their answers.
            if busy || now >= until {
                return Poll::Ready(Ok(()));
            }
            // Created lazily, since a busy endpoint never waits.
            let sleep = sleep.get_or_insert_with(|| world.spawn.sleep_until(wake));
            sleep.as_mut().poll(cx).map(Ok)
        })
        .await?;
        is_last_round = world.clock.now() >= until;
    }
}

/// A keep-alive (RFC 5626 §3.5.1).
const EMPTY_LINES: &[u8] = b"\r\n\r\n";
/// The most bytes read from a stream before parsing.
const READ_AHEAD: usize = 256 * 1024;

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_message_is_delivered_after_its_stream_has_closed() {
        let bye = b"BYE sip:192.0.2.7:5070;transport=tcp SIP/2.0\r\nVia: SIP/2.0/TCP 192.0.2.1:5060\r\n\r\n";
        assert_eq!(next_hop(bye), "192.0.2.7:5070".parse().ok());
        let ok = b"SIP/2.0 200 OK\r\nVia: SIP/2.0/TCP 192.0.2.1:5060;branch=z9hG4bKa\r\n\r\n";
        assert_eq!(next_hop(ok), "192.0.2.1:5060".parse().ok());
        assert_eq!(next_hop(b"SIP/2.0 200 OK\r\n\r\n"), None);
    }
}
