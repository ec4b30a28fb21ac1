//! A voice bot on Twilio's Media Streams format that sends back the audio that it receives.

use std::net::{SocketAddr, TcpListener, TcpStream};
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex};
use std::thread;

use serde_json::{Value, json};
use tokio_tungstenite::tungstenite::{self, Message};

/// The bot. It closes its streams once it is told to hand over.
#[derive(Debug, Clone, Default)]
pub struct EchoBot {
    starts: Arc<Mutex<Vec<Value>>>,
    is_done: Arc<AtomicBool>,
}

impl EchoBot {
    /// Listens until the test's process ends.
    ///
    /// # Panics
    /// When the address is in use.
    pub fn start(at: SocketAddr) -> EchoBot {
        let (listener, bot) = (TcpListener::bind(at).expect("the bot's address"), EchoBot::default());
        let accepting = bot.clone();
        thread::spawn(move || {
            for stream in listener.incoming().flatten() {
                let bot = accepting.clone();
                thread::spawn(move || bot.serve(stream));
            }
        });
        bot
    }

    /// The content of each `start` message.
    pub fn starts(&self) -> Vec<Value> {
        self.starts.lock().map(|it| it.clone()).unwrap_or_default()
    }

    /// Closes its streams.
    pub fn hand_over(&self) {
        self.is_done.store(true, Ordering::Relaxed);
    }

    fn serve(&self, stream: TcpStream) -> Option<()> {
        let mut socket = tungstenite::accept(stream).ok()?;
        while !self.is_done.load(Ordering::Relaxed) {
            let Message::Text(text) = socket.read().ok()? else { continue };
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
