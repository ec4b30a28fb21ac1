//! A peer's SIP transport: a UDP socket, or a listener and connections.

use std::io;
use std::net::SocketAddr;
use std::sync::Arc;
use std::task::{Context, Poll, Waker};

use env::{Batch, BoxFuture, Datagrams, Listener, Network, Outgoing, Stream};
use trunk::Transport;

use super::message::Message;
use super::nat::Nat;
use crate::world::sip_text::message_length;

/// The source or destination of a message.
#[derive(Clone, Copy, Debug)]
pub(super) struct Remote {
    pub(super) address: SocketAddr,
    /// The connection that is used while it is open.
    pub(super) connection: Option<usize>,
    /// Whether it passes a mapping of the NAT, and not its forwarded port.
    pub(super) is_mapped: bool,
}

pub(super) struct Link {
    pub(super) network: Arc<dyn Network>,
    pub(super) transport: Transport,
    pub(super) at: SocketAddr,
    pub(super) nat: Option<Nat>,
    /// The number of messages sent and received.
    pub(super) messages: u64,
    socket: Option<Arc<dyn Datagrams>>,
    listener: Option<Box<dyn Listener>>,
    connections: Vec<Connection>,
}

struct Connection {
    remote: SocketAddr,
    is_dialled: bool,
    state: State,
    input: Vec<u8>,
    output: Vec<u8>,
}

enum State {
    Connecting(BoxFuture<'static, io::Result<Box<dyn Stream>>>),
    Open(Box<dyn Stream>),
    Closed,
}

impl Link {
    pub(super) fn new(network: Arc<dyn Network>, transport: Transport, at: SocketAddr) -> Link {
        let is_udp = transport == Transport::Udp;
        let socket = is_udp.then(|| network.bind(at).expect("each peer has a port of its own"));
        let listener =
            (!is_udp).then(|| network.listen(at).expect("each peer has a port of its own"));
        Link {
            network,
            transport,
            at,
            nat: None,
            messages: 0,
            socket,
            listener,
            connections: Vec::new(),
        }
    }

    /// Sends a message. Returns the connection that it takes, if any.
    pub(super) fn send(&mut self, hop: Remote, text: &str) -> Option<usize> {
        self.messages += 1;
        if self.transport == Transport::Udp {
            let datagram = Outgoing {
                to: hop.address,
                bytes: text.as_bytes().to_vec().into(),
            };
            if hop.is_mapped
                && let Some(nat) = &mut self.nat
            {
                nat.send(datagram);
            } else if let Some(socket) = &self.socket {
                socket.send(&[datagram]);
            }
            return None;
        }
        let is_open = |at: &usize| self.is_open(*at);
        let same_address =
            (0..self.connections.len()).filter(|at| self.connections[*at].remote == hop.address);
        let at = hop
            .connection
            .into_iter()
            .chain(same_address)
            .find(is_open)
            .unwrap_or_else(|| {
                let connecting = self
                    .network
                    .dial(SocketAddr::new(self.at.ip(), 0), hop.address);
                self.connections
                    .push(Connection::new(hop.address, State::Connecting(connecting)));
                self.connections.len() - 1
            });
        self.connections[at]
            .output
            .extend_from_slice(text.as_bytes());
        Some(at)
    }

    /// Takes back a message that still waits for its connection to be established.
    pub(super) fn withdraw(&mut self, connection: usize, text: &str) {
        let Connection { state, output, .. } = &mut self.connections[connection];
        if matches!(state, State::Connecting(_))
            && let Some(start) = output
                .windows(text.len())
                .position(|queued| queued == text.as_bytes())
        {
            output.drain(start..start + text.len());
        }
    }

    /// Whether an INFO with this Call-ID still waits for its connection to be established.
    pub(super) fn has_unsent_info(&self, call_id: &str) -> bool {
        self.connections.iter().any(|connection| {
            let output = String::from_utf8_lossy(&connection.output);
            let mut heads = output.split("\r\n\r\n");
            matches!(connection.state, State::Connecting(_))
                && heads.any(|head| head.contains("INFO sip") && head.contains(call_id))
        })
    }

    pub(super) fn is_open(&self, connection: usize) -> bool {
        !matches!(self.connections[connection].state, State::Closed)
    }

    /// Stops listening at its public address.
    pub(super) fn close_port(&mut self) {
        self.socket = None;
        self.listener = None;
    }

    /// Whether its NAT drops a request or a response that comes from there.
    pub(super) fn is_filtered(&self, hop: Remote, is_request: bool) -> bool {
        match &self.nat {
            Some(nat) if hop.is_mapped && hop.connection.is_none() => {
                !nat.admits(hop.address) || is_request && nat.passes_only_responses
            }
            _ => false,
        }
    }

    /// Closes every connection.
    pub(super) fn disconnect(&mut self) {
        for connection in &mut self.connections {
            connection.state = State::Closed;
        }
    }

    /// Writes what is queued, and returns the messages that have arrived.
    pub(super) fn poll(&mut self) -> Vec<Message> {
        let mut cx = Context::from_waker(Waker::noop());
        let message = |bytes: &[u8], hop| Message {
            text: String::from_utf8_lossy(bytes).into_owned(),
            hop,
        };
        let mut messages = Vec::new();
        let mapped = self.nat.as_ref().map(|nat| &nat.socket);
        for (socket, is_mapped) in [(self.socket.as_ref(), false), (mapped, true)] {
            let Some(socket) = socket else { continue };
            for (address, bytes) in datagrams(socket.as_ref()) {
                let hop = Remote {
                    address,
                    connection: None,
                    is_mapped,
                };
                messages.push(message(&bytes, hop));
            }
        }
        while let Some(Poll::Ready(Ok(stream))) = self
            .listener
            .as_mut()
            .map(|listener| listener.poll_accept(&mut cx))
        {
            self.connections
                .push(Connection::new(stream.remote(), State::Open(stream)));
        }
        for (at, connection) in self.connections.iter_mut().enumerate() {
            connection.poll(&mut cx);
            while let Some(length) = message_length(&connection.input) {
                let bytes: Vec<u8> = connection.input.drain(..length).collect();
                if bytes.trim_ascii().is_empty() {
                    continue;
                }
                messages.push(message(
                    &bytes,
                    Remote {
                        address: connection.remote,
                        connection: Some(at),
                        is_mapped: connection.is_dialled && self.nat.is_some(),
                    },
                ));
            }
        }
        self.messages += messages.len() as u64;
        // Keep-alives (RFC 5626 §3.5.1).
        messages.retain(|message| !message.text.trim().is_empty());
        messages
    }
}

impl Connection {
    const fn new(remote: SocketAddr, state: State) -> Connection {
        Connection {
            remote,
            is_dialled: matches!(state, State::Connecting(_)),
            state,
            input: Vec::new(),
            output: Vec::new(),
        }
    }

    fn poll(&mut self, cx: &mut Context<'_>) {
        if let State::Connecting(connecting) = &mut self.state
            && let Poll::Ready(connected) = connecting.as_mut().poll(cx)
        {
            self.state = connected.map_or(State::Closed, State::Open);
        }
        let State::Open(stream) = &mut self.state else {
            return;
        };
        while !self.output.is_empty()
            && let Poll::Ready(Ok(written @ 1..)) = stream.poll_write(cx, &self.output)
        {
            self.output.drain(..written);
        }
        // A failure shows in the read.
        let _ = stream.poll_flush(cx);
        while let Poll::Ready(read) = stream.poll_read(cx, &mut self.input, 1 << 16) {
            if !matches!(read, Ok(1..)) {
                self.state = State::Closed;
                return;
            }
        }
    }
}

/// The datagrams that a socket has received, with their sources.
pub(super) fn datagrams(socket: &dyn Datagrams) -> Vec<(SocketAddr, Vec<u8>)> {
    let mut batch = Batch::default();
    let mut cx = Context::from_waker(Waker::noop());
    while let Poll::Ready(Ok(())) = socket.poll_recv(&mut cx, &mut batch) {}
    batch
        .iter()
        .map(|(from, bytes)| (from, bytes.to_vec()))
        .collect()
}
