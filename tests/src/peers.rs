//! The scripted user agent on real UDP sockets: [`Peers`] for a test's own steps, and [`Running`] for a script on a thread.

use std::cell::RefCell;
use std::fmt::Display;
use std::io;
use std::net::{SocketAddr, UdpSocket};
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::{Arc, LazyLock, Mutex, MutexGuard, PoisonError};
use std::task::{Context, Poll};
use std::thread;
use std::time::{Duration, Instant};

use env::{AudioCodec, Batch, BoxFuture, Datagrams, Listener, Network, Outgoing, Stream};
use simulation::parties::agent::{Agent, MediaPorts, Message};
use trunk::Transport;

use crate::ladder::{Leg, Peer, Runner};
use crate::wait;

/// The port in the SDP of an [`agent`].
pub const RTP_PORT: u16 = 6_000;

/// The peers of a scenario, with the steps of a ladder. They receive and retransmit only during a step of any of them.
#[derive(Default)]
pub struct Peers(RefCell<Vec<Agent>>);

impl Peers {
    /// The peer at an address, which is bound at its first use. [`Peer::to`] tells it where to call.
    pub fn at(&self, local: impl Into<SocketAddr>) -> Peer<'_> {
        let local = local.into();
        let known = self
            .0
            .borrow()
            .iter()
            .position(|agent| agent.address() == local);
        match known {
            Some(index) => Peer::of(Runner::Real(self), index),
            None => self.add(agent(local)),
        }
    }

    /// Adds an agent, such as one of another network namespace.
    pub fn add(&self, agent: Agent) -> Peer<'_> {
        let mut agents = self.0.borrow_mut();
        agents.push(agent);
        Peer::of(Runner::Real(self), agents.len() - 1)
    }

    pub(crate) fn with<T>(&self, act: impl FnOnce(&mut [Agent]) -> T) -> T {
        let mut agents = self.0.borrow_mut();
        for agent in agents.iter_mut() {
            poll(agent);
        }
        act(agents.as_mut_slice())
    }

    pub(crate) fn until<T>(
        &self,
        limit: Duration,
        mut found: impl FnMut(&mut [Agent]) -> Option<T>,
    ) -> Option<T> {
        let began = wait::now();
        loop {
            let waited = began.elapsed();
            let found = self.with(&mut found);
            if found.is_some() || waited >= limit {
                return found;
            }
            // Most messages come within a millisecond, and a long wait must cost little.
            wait::pass((waited / 4).clamp(Duration::from_micros(100), Duration::from_millis(10)));
        }
    }
}

/// A script that takes a step every 2 ms. Its thread ends when this is dropped.
pub struct Running<T>(Arc<Mutex<T>>);

impl<T: Send + 'static> Running<T> {
    /// Starts the thread.
    pub fn start(script: T, step: fn(&mut T)) -> Running<T> {
        let script = Arc::new(Mutex::new(script));
        let weak = Arc::downgrade(&script);
        thread::spawn(move || {
            while let Some(running) = weak.upgrade().map(Running) {
                step(&mut running.lock());
                drop(running);
                wait::pass(Duration::from_millis(2));
            }
        });
        Running(script)
    }

    /// The script, between two steps.
    pub fn lock(&self) -> MutexGuard<'_, T> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// An agent that has only PCMA, and binds no media port. One that calls still needs its `server`.
pub fn agent(local: SocketAddr) -> Agent {
    let server = ("banyan.test", local);
    let mut agent = Agent::new(unique(), Arc::new(Sockets), (Transport::Udp, local), server);
    "+31201234567".clone_into(&mut agent.user);
    agent.profile.codecs = vec![AudioCodec::Pcma];
    agent.profile.lacks_events = true;
    agent.media_ports = MediaPorts::Unbound(RTP_PORT);
    poll(&mut agent);
    agent
}

/// Lets an agent receive and retransmit, by the real clock.
pub fn poll(agent: &mut Agent) {
    static BEGAN: LazyLock<Instant> = LazyLock::new(wait::now);
    agent.poll(machine::Instant::ZERO + BEGAN.elapsed());
}

/// Answers a request that was just taken with 200, or acknowledges the 200 to an INVITE.
pub fn accept(agent: &mut Agent, dialog: usize, message: &Message) {
    match (message.status(), message.cseq().1) {
        (Some(200), "INVITE") => agent.send_request(dialog, "ACK"),
        (Some(_), _) | (None, "ACK") => {}
        (None, _) => agent.respond(dialog, 200),
    }
}

/// Calls through a home that may not be served yet, and again after each 503. Returns the caller's and the callee's leg.
#[track_caller]
pub fn ring<'a>(caller: Peer<'a>, number: &str, callee: Peer<'a>) -> (Leg<'a>, Leg<'a>) {
    let mut call = caller.calls(number);
    let called = wait::for_some(|| {
        if let Some(response) = call.within(0).next() {
            assert_eq!(response.status(), Some(503), "{response:?}");
            wait::pass(Duration::from_millis(500));
            call = caller.calls(number);
        }
        callee.within(0).next_call()
    });
    (call, called.expect("the callee gets an INVITE"))
}

/// The callee is busy, and both legs end.
#[track_caller]
pub fn refuse(caller: Leg<'_>, callee: Leg<'_>) {
    callee.responds(486);
    caller.receives(486);
    wait::until("the refusal is acknowledged", || {
        callee.is_refusal_acknowledged()
    });
}

/// Registers an account for this many seconds, after the challenge that it must get.
#[track_caller]
pub fn register(local: SocketAddr, node: SocketAddr, account: (&str, &str), seconds: u32) {
    let peers = Peers::default();
    let device = peers.at(local).to(node).named(account.0);
    let challenge = device.register(seconds).send().receives(401).last();
    let credentials = challenge.credentials(account, "REGISTER", "sip:banyan.test");
    let request = device.register(seconds).with(&credentials);
    request.send().receives(200);
}

/// The text of an OPTIONS, for a test whose subject is the socket itself: its marks, its errors, or that it is not read.
pub fn options(transport: &str, from: impl Display, to: impl Display) -> String {
    let id = unique();
    format!(
        "OPTIONS sip:{to} SIP/2.0\r\nVia: SIP/2.0/{transport} {from};rport;branch=z9hG4bK{id}\r\nMax-Forwards: 70\r\n\
         From: <sip:pbx@{from}>;tag=1\r\nTo: <sip:{to}>\r\nCall-ID: {id}\r\nCSeq: 1 OPTIONS\r\nContent-Length: 0\r\n\r\n"
    )
}

/// A later agent at the same address must not repeat a branch or a Call-ID.
fn unique() -> usize {
    static NEXT: AtomicUsize = AtomicUsize::new(0);
    NEXT.fetch_add(1, Ordering::Relaxed)
}

/// UDP without a runtime. It wakes no task, since an agent is polled.
struct Sockets;

impl Network for Sockets {
    fn bind(&self, at: SocketAddr) -> io::Result<Arc<dyn Datagrams>> {
        let socket = UdpSocket::bind(at)?;
        socket.set_nonblocking(true)?;
        Ok(Arc::new(Udp(socket)))
    }

    fn listen(&self, _: SocketAddr) -> io::Result<Box<dyn Listener>> {
        Err(io::ErrorKind::Unsupported.into())
    }

    fn dial(
        &self,
        _: SocketAddr,
        _: SocketAddr,
    ) -> BoxFuture<'static, io::Result<Box<dyn Stream>>> {
        Box::pin(async { Err(io::ErrorKind::Unsupported.into()) })
    }
}

struct Udp(UdpSocket);

impl Datagrams for Udp {
    fn local(&self) -> SocketAddr {
        self.0.local_addr().expect("it is bound")
    }

    fn poll_recv(&self, _: &mut Context<'_>, batch: &mut Batch) -> Poll<io::Result<()>> {
        let mut buffer = [0; 8_192];
        let Ok((length, source)) = self.0.recv_from(&mut buffer) else {
            return Poll::Pending;
        };
        batch.push(source, &buffer[..length]);
        Poll::Ready(Ok(()))
    }

    fn send(&self, datagrams: &[Outgoing]) -> usize {
        for Outgoing { to, bytes } in datagrams {
            self.0.send_to(bytes, to).expect("there is a route");
        }
        datagrams.len()
    }
}
