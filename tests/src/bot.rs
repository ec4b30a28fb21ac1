//! Servers of Twilio's Media Streams format: a bot that sends back the audio that it receives, and one that a test drives.

use std::net::{SocketAddr, TcpListener, TcpStream};
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex};
use std::thread;

use serde_json::{Value, json};
use tokio_tungstenite::tungstenite::{self, Message, WebSocket};

use crate::wait;

/// The bot. It closes its streams after [`EchoBot::hand_over`].
#[derive(Debug, Clone)]
pub struct EchoBot {
    address: SocketAddr,
    starts: Arc<Mutex<Vec<Value>>>,
    is_done: Arc<AtomicBool>,
}

impl EchoBot {
    /// Listens until the test's process ends.
    ///
    /// # Panics
    /// When the address is in use.
    pub fn start(at: SocketAddr) -> EchoBot {
        let listener = TcpListener::bind(at).expect("the bot's address");
        let bot = EchoBot {
            address: listener.local_addr().expect("it is bound"),
            starts: Arc::default(),
            is_done: Arc::default(),
        };
        let accepting = bot.clone();
        thread::spawn(move || {
            for stream in listener.incoming().flatten() {
                let bot = accepting.clone();
                thread::spawn(move || bot.serve(stream));
            }
        });
        bot
    }

    /// The address at which it listens.
    pub const fn address(&self) -> SocketAddr {
        self.address
    }

    /// The content of each `start` message.
    pub fn starts(&self) -> Vec<Value> {
        self.starts
            .lock()
            .map(|starts| starts.clone())
            .unwrap_or_default()
    }

    /// Closes its streams.
    pub fn hand_over(&self) {
        self.is_done.store(true, Ordering::Relaxed);
    }

    fn serve(&self, stream: TcpStream) -> Option<()> {
        let mut socket = tungstenite::accept(stream).ok()?;
        while !self.is_done.load(Ordering::Relaxed) {
            let Message::Text(text) = socket.read().ok()? else {
                continue;
            };
            let message: Value = serde_json::from_str(&text).ok()?;
            if let Some(start) = message.get("start") {
                self.starts.lock().ok()?.push(start.clone());
            }
            if let Some(payload) = message.pointer("/media/payload") {
                let echo = json!({ "event": "media", "streamSid": message.get("streamSid"), "media": { "payload": payload } });
                socket.send(Message::text(echo.to_string())).ok()?;
            }
        }
        socket.close(None).ok()?;
        while socket.read().is_ok() {}
        Some(())
    }
}

/// A server whose streams the test drives itself.
#[derive(Debug)]
pub struct StreamServer(TcpListener);

/// One stream of a [`StreamServer`].
#[derive(Debug)]
pub struct Stream(WebSocket<TcpStream>);

impl StreamServer {
    /// # Panics
    /// When the address is in use.
    pub fn bind(at: SocketAddr) -> StreamServer {
        let listener = TcpListener::bind(at).expect("the bot's address");
        listener.set_nonblocking(true).expect("it is open");
        StreamServer(listener)
    }

    /// The next connection, before its handshake.
    ///
    /// # Panics
    /// When none comes.
    pub fn connection(&self) -> TcpStream {
        let (stream, _) = wait::for_some(|| self.0.accept().ok()).expect("a node connects");
        stream
            .set_read_timeout(Some(wait::DEADLINE))
            .expect("it is open");
        stream
    }

    /// The next stream.
    ///
    /// # Panics
    /// When none comes.
    pub fn accept(&self) -> Stream {
        Stream::accept(self.connection())
    }

    /// The next stream, and the head of its upgrade request.
    ///
    /// # Panics
    /// When none comes.
    pub fn accept_with_request(&self) -> (Stream, String) {
        let connection = self.connection();
        let head = wait::for_some(|| {
            let mut buffer = [0; 4_096];
            let length = connection.peek(&mut buffer).ok()?;
            let head = String::from_utf8_lossy(buffer.get(..length)?).into_owned();
            head.ends_with("\r\n\r\n").then_some(head)
        });
        (
            Stream::accept(connection),
            head.expect("an upgrade request"),
        )
    }
}

impl Stream {
    /// Answers the upgrade request on a connection.
    ///
    /// # Panics
    /// When the handshake fails.
    pub fn accept(connection: TcpStream) -> Stream {
        Stream(tungstenite::accept(connection).expect("a WebSocket handshake"))
    }

    /// Sends a text. False once the node has closed the connection.
    pub fn send(&mut self, text: &impl ToString) -> bool {
        self.0.send(Message::text(text.to_string())).is_ok()
    }

    /// The next message.
    ///
    /// # Panics
    /// When the stream ends.
    pub fn receive(&mut self) -> Value {
        loop {
            if let Message::Text(text) = self.0.read().expect("the stream continues") {
                return serde_json::from_str(&text).expect("JSON");
            }
        }
    }

    /// The next message with this event, and the number of messages before it.
    ///
    /// # Panics
    /// When it is not among the next 20 s of audio.
    pub fn receive_event(&mut self, event: &str) -> (Value, usize) {
        let found = (0..1_000)
            .map(|before| (self.receive(), before))
            .find(|(message, _)| message["event"] == event);
        assert!(found.is_some(), "no {event}");
        found.unwrap_or_default()
    }
}
