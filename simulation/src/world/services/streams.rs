//! Streams to voice bots and listeners: a model of the WebSocket client in `attachments::stream`, with its timeouts and failures.

use std::collections::VecDeque;
use std::io;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use attachments::stream::{PING, QUEUED_MAX, SILENCE_MAX, StallWatch, report_close};
use env::{
    AttachmentEvent, AttachmentOutput, BotCommand, Consumer, Feedback, MediaStream, Spawn as _,
};
use tokio::time::Instant;
use trunk::ServiceUrl;

use super::{Health, NodeServices};
use crate::world::network::lock;
use crate::world::process::Process;

/// The end of a stream that a bot or a listener has.
#[derive(Clone)]
pub struct StreamPeer {
    stream: MediaStream,
    process: Arc<Process>,
    connection: Arc<Mutex<Connection>>,
}

#[derive(Default)]
struct Connection {
    to_peer: InTransit<AttachmentOutput>,
    to_node: InTransit<PeerMessage>,
    received: Vec<AttachmentOutput>,
    /// Whether the relay has ended the stream.
    is_dropped: bool,
    is_closed: bool,
}

enum PeerMessage {
    Command(BotCommand),
    Close,
    Reset,
}

impl StreamPeer {
    /// The URL and the content of the `start` message.
    pub const fn stream(&self) -> &MediaStream {
        &self.stream
    }

    /// The messages that have arrived since the last call.
    pub fn receive(&self) -> Vec<AttachmentOutput> {
        std::mem::take(&mut lock(&self.connection).received)
    }

    /// Sends a command. The node ignores those of a listener.
    pub fn send(&self, command: BotCommand) {
        match command {
            BotCommand::Finish => self.close(),
            command => self.write(PeerMessage::Command(command)),
        }
    }

    /// Closes the WebSocket properly.
    pub fn close(&self) {
        self.write(PeerMessage::Close);
    }

    /// Resets the connection.
    pub fn fail(&self) {
        self.write(PeerMessage::Reset);
    }

    /// False once either end has closed the stream, or the node has died. The node's close arrives after its last message.
    pub fn is_open(&self) -> bool {
        !self.process.is_over() && !lock(&self.connection).is_closed
    }

    fn write(&self, message: PeerMessage) {
        let mut connection = lock(&self.connection);
        if !connection.is_closed {
            connection.is_closed = !matches!(message, PeerMessage::Command(_));
            connection.to_node.sent.push(message);
        }
    }
}

/// Starts the client of a stream.
pub(super) fn open(
    node: &NodeServices,
    stream: &MediaStream,
    feedback: Arc<dyn Feedback>,
) -> Box<dyn Consumer> {
    let peer = StreamPeer {
        stream: stream.clone(),
        process: node.spawn.process.clone(),
        connection: Arc::default(),
    };
    let queue = Queue(peer.connection.clone());
    let client = Client {
        node: node.clone(),
        peer,
        feedback,
    };
    let task = async move {
        if let Err(reason) = client.run().await {
            client.feedback.report(AttachmentEvent::Failed(reason));
        }
        lock(&client.peer.connection).is_closed = true;
    };
    node.spawn.spawn("stream", Box::pin(task));
    Box::new(queue)
}

struct Queue(Arc<Mutex<Connection>>);

impl Consumer for Queue {
    fn take(&self, output: AttachmentOutput) {
        let mut connection = lock(&self.0);
        if !connection.is_closed && connection.to_peer.sent.len() < QUEUED_MAX {
            connection.to_peer.sent.push(output);
        }
    }
}

impl Drop for Queue {
    fn drop(&mut self) {
        lock(&self.0).is_dropped = true;
    }
}

struct Client {
    node: NodeServices,
    peer: StreamPeer,
    feedback: Arc<dyn Feedback>,
}

impl Client {
    async fn connect(&self) -> Result<(), &'static str> {
        let url = ServiceUrl::of_stream(&self.peer.stream.url).map_err(|_| "bad-url")?;
        if self.peer.stream.is_restricted && self.node.is_private(&url) {
            return Err("private-address");
        }
        match self
            .node
            .services
            .streams
            .respond(self.peer.stream.connect_timeout)
            .await
        {
            Ok(()) => Ok(()),
            Err(error) if error.kind() == io::ErrorKind::TimedOut => Err("timeout"),
            Err(_) => Err("unreachable"),
        }
    }

    async fn run(&self) -> Result<(), &'static str> {
        let mut watch = StallWatch::new(Instant::now(), &self.peer.stream, self.feedback.clone());
        watch.handshake(self.connect()).await?;
        lock(&self.node.services.connected).push_back(self.peer.clone());
        let mut responded_at = Instant::now();
        let mut ping_at = responded_at + PING;
        let mut watch_pinged_at = responded_at;
        loop {
            tokio::time::sleep(TICK).await;
            let now = Instant::now();
            let health = self.node.services.streams.get();
            let is_open = match health {
                Health::Good => self.exchange(now, Duration::ZERO)?,
                Health::Slow(delay) => self.exchange(now, delay)?,
                Health::Failing => return Err("connection-lost"),
                Health::Hanging => !lock(&self.peer.connection).is_dropped,
            };
            if !is_open {
                return Ok(());
            }
            if health != Health::Hanging {
                responded_at = now;
            }
            match health {
                Health::Good => watch.confirmed(now),
                Health::Slow(delay) if now >= watch_pinged_at + 2 * delay => watch.confirmed(now),
                Health::Slow(_) | Health::Failing | Health::Hanging => {}
            }
            if watch.handle_timeout(now) {
                watch_pinged_at = now;
            }
            if now >= ping_at {
                if now - responded_at > SILENCE_MAX {
                    return Err("timeout");
                }
                ping_at = now + PING;
            }
        }
    }

    /// Delivers the messages that are due in both directions. False if the stream has ended.
    fn exchange(&self, now: Instant, delay: Duration) -> Result<bool, &'static str> {
        let mut connection = lock(&self.peer.connection);
        let outputs = connection.to_peer.poll(now, delay);
        connection.received.extend(outputs);
        if connection.is_dropped {
            return Ok(!connection.to_peer.delayed.is_empty());
        }
        let messages = connection.to_node.poll(now, delay);
        drop(connection);
        for message in messages {
            match message {
                PeerMessage::Command(command) => {
                    if self.peer.stream.is_two_way && !self.feedback.command(command) {
                        return Err("flood");
                    }
                }
                PeerMessage::Close => {
                    report_close(&self.peer.stream, &*self.feedback);
                    return Ok(false);
                }
                PeerMessage::Reset => return Err("connection-lost"),
            }
        }
        Ok(true)
    }
}

/// The messages of one direction, in order.
struct InTransit<T> {
    /// Those since the last poll.
    sent: Vec<T>,
    /// Earlier ones, with the time of their arrival.
    delayed: VecDeque<(Instant, T)>,
}

impl<T> InTransit<T> {
    /// Delays the new messages, and returns all that have arrived.
    fn poll(&mut self, now: Instant, delay: Duration) -> Vec<T> {
        self.delayed
            .extend(self.sent.drain(..).map(|message| (now + delay, message)));
        let arrived = self.delayed.iter().take_while(|(at, _)| *at <= now).count();
        self.delayed
            .drain(..arrived)
            .map(|(_, message)| message)
            .collect()
    }
}

impl<T> Default for InTransit<T> {
    fn default() -> InTransit<T> {
        InTransit {
            sent: Vec::new(),
            delayed: VecDeque::new(),
        }
    }
}

/// The longest time that a message of a healthy stream takes.
const TICK: Duration = Duration::from_millis(20);
