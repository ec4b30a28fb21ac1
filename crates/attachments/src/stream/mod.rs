//! The client of a WebSocket in Twilio's Media Streams format.

mod message;
mod stall;

use std::io;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD as BASE64;
use env::{
    AttachmentEvent, AttachmentOutput, BotCommand, Consumer, Feedback, Hosts, MediaStream,
    RelaySide,
};
use futures::{SinkExt as _, StreamExt as _};
use ipnet::IpNet;
use rustls::pki_types::pem::PemObject as _;
use rustls::pki_types::{CertificateDer, ServerName};
use serde_json::{Value, json};
use thiserror::Error;
use tokio::io::{AsyncRead, AsyncWrite};
use tokio::sync::mpsc;
use tokio::time::{Instant, sleep_until, timeout};
use tokio_rustls::TlsConnector;
use tokio_tungstenite::WebSocketStream;
use tokio_tungstenite::tungstenite::client::IntoClientRequest as _;
use tokio_tungstenite::tungstenite::handshake::client::Request;
use tokio_tungstenite::tungstenite::http::Uri;
use tokio_tungstenite::tungstenite::{Message, protocol::WebSocketConfig};
use tracing::Instrument as _;
use trunk::ServiceUrl;

use message::{Media, MediaMessage, parse_command};
pub use stall::StallWatch;

/// All streams of a node, on one thread.
pub(crate) struct Streams {
    runtime: tokio::runtime::Handle,
    tls: TlsConnector,
    allowed: Arc<[IpNet]>,
    hosts: Arc<dyn Hosts>,
}

trait Connection: AsyncRead + AsyncWrite + Unpin + Send {}
impl<T: AsyncRead + AsyncWrite + Unpin + Send> Connection for T {}
type Socket = WebSocketStream<Box<dyn Connection>>;

impl Streams {
    pub fn start(
        authorities: &[u8],
        allowed: Vec<IpNet>,
        hosts: Arc<dyn Hosts>,
    ) -> io::Result<Streams> {
        let mut roots = rustls::RootCertStore::empty();
        roots.add_parsable_certificates(CertificateDer::pem_slice_iter(authorities).flatten());
        let config = rustls::ClientConfig::builder_with_provider(Arc::new(
            rustls::crypto::ring::default_provider(),
        ));
        let config = config
            .with_safe_default_protocol_versions()
            .map_err(io::Error::other)?;
        let tls = TlsConnector::from(Arc::new(
            config.with_root_certificates(roots).with_no_client_auth(),
        ));
        let runtime = tokio::runtime::Builder::new_current_thread()
            .enable_all()
            .build()?;
        let handle = runtime.handle().clone();
        std::thread::Builder::new()
            .name("streams".into())
            .spawn(move || runtime.block_on(std::future::pending::<()>()))?;
        Ok(Streams {
            runtime: handle,
            tls,
            allowed: allowed.into(),
            hosts,
        })
    }

    pub fn open(&self, stream: MediaStream, feedback: Arc<dyn Feedback>) -> Box<dyn Consumer> {
        let (sender, outputs) = mpsc::channel(QUEUED_MAX);
        let tls = self.tls.clone();
        let allowed = self.allowed.clone();
        let hosts = self.hosts.clone();
        let task = async move {
            let mut watch = StallWatch::new(Instant::now(), &stream, feedback.clone());
            let mut client = Client {
                stream,
                feedback,
                outputs,
                sequence: 0,
                chunks: [0; 2],
            };
            let connecting = connect(&client.stream, tls, &allowed, &*hosts);
            let result = match watch
                .handshake(timeout(client.stream.connect_timeout, connecting))
                .await
            {
                Ok(Ok(socket)) => client.run(socket, watch).await,
                Ok(Err(error)) => Err(error),
                Err(_) => Err(StreamError::Timeout),
            };
            if let Err(error) = result {
                let why = error.reason();
                tracing::warn!(
                    call = client.stream.call,
                    why,
                    "a WebSocket media stream has failed"
                );
                client.feedback.report(AttachmentEvent::Failed(why));
            }
        };
        self.runtime.spawn(task.in_current_span());
        Box::new(Queue(sender))
    }
}

/// Why a stream has failed.
#[derive(Clone, Copy, Debug, Error)]
#[error("{}", self.reason())]
enum StreamError {
    /// The URL is malformed.
    BadUrl,
    /// A tenant's URL resolves to an address that it may not reach.
    PrivateAddress,
    /// The TCP connection failed.
    Unreachable,
    /// The TLS handshake failed.
    Tls,
    /// The WebSocket handshake failed.
    Refused,
    /// The peer did not accept in time, or has stopped responding.
    Timeout,
    /// The peer sends more than a bot may.
    Flood,
    /// A write took too long.
    Slow,
    /// The connection ended without a Close frame.
    ConnectionLost,
}

impl StreamError {
    /// The reason in the call's event.
    const fn reason(self) -> &'static str {
        match self {
            StreamError::BadUrl => "bad-url",
            StreamError::PrivateAddress => "private-address",
            StreamError::Unreachable => "unreachable",
            StreamError::Tls => "tls",
            StreamError::Refused => "refused",
            StreamError::Timeout => "timeout",
            StreamError::Flood => "flood",
            StreamError::Slow => "slow",
            StreamError::ConnectionLost => "connection-lost",
        }
    }
}

/// The relay's end of a stream.
struct Queue(mpsc::Sender<AttachmentOutput>);

impl Consumer for Queue {
    fn take(&self, output: AttachmentOutput) {
        // The queue fills only while a write hangs, which ends the stream, or while a listener takes over 10 s to accept.
        let _ = self.0.try_send(output);
    }
}

async fn connect(
    stream: &MediaStream,
    tls: TlsConnector,
    allowed: &[IpNet],
    hosts: &dyn Hosts,
) -> Result<Socket, StreamError> {
    let request = upgrade_request(stream).ok_or(StreamError::BadUrl)?;
    let uri = request.uri();
    let is_secure = stream.url.starts_with("wss:");
    let host = uri
        .host()
        .unwrap_or_default()
        .trim_matches(['[', ']'])
        .to_owned();
    let port = uri.port_u16().unwrap_or(if is_secure { 443 } else { 80 });
    let found: Vec<_> = hosts
        .addresses(&host)
        .await
        .into_iter()
        .map(|address| SocketAddr::new(address, port))
        .collect();
    if stream.is_restricted
        && !found
            .iter()
            .all(|address| trunk::may_reach(address.ip(), allowed))
    {
        return Err(StreamError::PrivateAddress);
    }
    let tcp = connect::tcp(&found)
        .await
        .map_err(|_| StreamError::Unreachable)?;
    let _ = tcp.set_nodelay(true);
    let connection: Box<dyn Connection> = if is_secure {
        let name = ServerName::try_from(host).map_err(|_| StreamError::BadUrl)?;
        Box::new(tls.connect(name, tcp).await.map_err(|_| StreamError::Tls)?)
    } else {
        Box::new(tcp)
    };
    let config = WebSocketConfig::default()
        .read_buffer_size(8 << 10)
        .max_message_size(Some(MESSAGE_MAX))
        .max_frame_size(Some(MESSAGE_MAX));
    let handshake = tokio_tungstenite::client_async_with_config(request, connection, Some(config));
    let (socket, _) = handshake.await.map_err(|_| StreamError::Refused)?;
    Ok(socket)
}

/// The opening handshake, with the URL's user and password, and the signature. `None` if the URL is malformed.
fn upgrade_request(stream: &MediaStream) -> Option<Request> {
    let mut request = ServiceUrl::of_stream(&stream.url)
        .ok()?
        .requested()
        .into_client_request()
        .ok()?;
    let written: Uri = stream.url.parse().ok()?;
    if let Some((user, _)) = written.authority()?.as_str().rsplit_once('@') {
        let value = format!("Basic {}", BASE64.encode(sip::decode(user.as_bytes())));
        request
            .headers_mut()
            .insert("authorization", value.parse().ok()?);
    }
    if let Some(signature) = stream.signature {
        request
            .headers_mut()
            .insert("x-twilio-signature", BASE64.encode(signature).parse().ok()?);
    }
    Some(request)
}

struct Client {
    stream: MediaStream,
    feedback: Arc<dyn Feedback>,
    outputs: mpsc::Receiver<AttachmentOutput>,
    sequence: u64,
    chunks: [u64; 2],
}

impl Client {
    async fn run(&mut self, mut socket: Socket, mut watch: StallWatch) -> Result<(), StreamError> {
        let connected = json!({ "event": "connected", "protocol": "Call", "version": "1.0.0" });
        send(&mut socket, Message::text(connected.to_string())).await?;
        send(&mut socket, self.start()).await?;
        let mut received_at = Instant::now();
        let mut received_bytes = 0;
        let mut pings = tokio::time::interval_at(Instant::now() + PING, PING);
        loop {
            let deadline = watch.poll_timeout();
            tokio::select! {
                output = self.outputs.recv() => {
                    let Some(output) = output else { break };
                    if let Some(message) = self.encode(output) {
                        send(&mut socket, message).await?;
                    }
                }
                message = socket.next() => match message {
                    Some(Ok(Message::Close(_))) => {
                        let _ = timeout(PING, socket.flush()).await;
                        report_close(&self.stream, &*self.feedback);
                        return Ok(());
                    }
                    Some(Ok(message)) => {
                        received_at = Instant::now();
                        received_bytes += message.len() + 256;
                        if message.is_pong() {
                            watch.confirmed(received_at);
                        }
                        if received_bytes > RECEIVED_MAX || !self.execute(&message) {
                            return Err(StreamError::Flood);
                        }
                        tokio::task::yield_now().await;
                    }
                    Some(Err(_)) | None => return Err(StreamError::ConnectionLost),
                },
                () = sleep_until(deadline.unwrap_or(received_at)), if deadline.is_some() => {
                    if watch.handle_timeout(Instant::now()) {
                        send(&mut socket, Message::Ping(Vec::new().into())).await?;
                    }
                }
                _ = pings.tick() => {
                    if received_at.elapsed() > SILENCE_MAX {
                        return Err(StreamError::Timeout);
                    }
                    received_bytes = 0;
                    send(&mut socket, Message::Ping(Vec::new().into())).await?;
                }
            }
        }
        let stop = self.message(
            "stop",
            json!({ "accountSid": self.stream.account, "callSid": self.stream.call }),
        );
        let _ = send(&mut socket, stop).await;
        let _ = send(&mut socket, Message::Close(None)).await;
        let _ = timeout(PING, async {
            while socket.next().await.is_some_and(|message| message.is_ok()) {}
        })
        .await;
        Ok(())
    }

    fn start(&mut self) -> Message {
        let MediaStream {
            account,
            call,
            stream,
            tracks,
            parameters,
            ..
        } = &self.stream;
        let tracks: Vec<_> = TRACKS
            .iter()
            .zip(tracks)
            .filter_map(|(name, is_on)| is_on.then_some(name))
            .collect();
        let parameters: serde_json::Map<_, _> = parameters
            .iter()
            .map(|(name, value)| (name.clone(), json!(value)))
            .collect();
        let format = json!({ "encoding": "audio/x-mulaw", "sampleRate": 8_000, "channels": 1 });
        let start = json!({
            "accountSid": account, "streamSid": stream, "callSid": call, "tracks": tracks, "mediaFormat": format, "customParameters": parameters,
        });
        self.message("start", start)
    }

    fn encode(&mut self, output: AttachmentOutput) -> Option<Message> {
        Some(match output {
            AttachmentOutput::Frame { from, at_ms, audio } => {
                let (track, chunk) = TRACKS
                    .iter()
                    .zip(&mut self.chunks)
                    .nth(usize::from(from == RelaySide::Egress))?;
                *chunk += 1;
                self.sequence += 1;
                let message = MediaMessage {
                    sequence_number: self.sequence,
                    media: Media {
                        track,
                        chunk: *chunk,
                        timestamp: at_ms,
                        payload: &audio,
                    },
                    stream_sid: &self.stream.stream,
                };
                let mut json = Vec::with_capacity(MEDIA_BYTES);
                serde_json::to_writer(&mut json, &message).ok()?;
                Message::text(String::from_utf8(json).ok()?)
            }
            AttachmentOutput::Digit(digit) => {
                self.message("dtmf", json!({ "track": "inbound_track", "digit": digit }))
            }
            AttachmentOutput::Mark(name) => self.message("mark", json!({ "name": name })),
            AttachmentOutput::Part { .. } => return None,
        })
    }

    fn message(&mut self, event: &str, content: Value) -> Message {
        self.sequence += 1;
        let message = json!({ "event": event, "sequenceNumber": self.sequence.to_string(), event: content, "streamSid": self.stream.stream });
        Message::text(message.to_string())
    }

    /// Executes a bot's message; a malformed one is ignored. False if its queue is full.
    fn execute(&self, message: &Message) -> bool {
        if !self.stream.is_two_way {
            // A listener has no commands.
            return true;
        }
        match message.to_text().ok().and_then(parse_command) {
            Some(command) => self.feedback.command(command),
            None => true,
        }
    }
}

/// Reports to the call that the peer has closed a stream. A bot's queued audio is played before its call continues.
pub fn report_close(stream: &MediaStream, feedback: &dyn Feedback) {
    if stream.is_two_way {
        feedback.command(BotCommand::Finish);
    } else {
        feedback.report(AttachmentEvent::Closed);
    }
}

async fn send(socket: &mut Socket, message: Message) -> Result<(), StreamError> {
    timeout(PING, socket.send(message))
        .await
        .map_err(|_| StreamError::Slow)?
        .map_err(|_| StreamError::ConnectionLost)
}

const TRACKS: [&str; 2] = ["inbound", "outbound"];
/// The interval between pings, and the longest time that a write may take.
pub const PING: Duration = Duration::from_secs(5);
/// A stream fails at the first ping after its peer has sent nothing for this long.
pub const SILENCE_MAX: Duration = Duration::from_secs(15);
/// The outputs that may wait to be sent: two tracks for longer than a write may take.
pub const QUEUED_MAX: usize = 1_024;
/// Room for a `media` message.
const MEDIA_BYTES: usize = 384;
const MESSAGE_MAX: usize = 4 << 20;
/// Between two pings: several times the audio that a bot may queue.
const RECEIVED_MAX: usize = 16 << 20;
