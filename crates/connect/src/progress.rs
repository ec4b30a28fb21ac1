//! An HTTP client for slow links, whose requests time out only without progress.
//!
//! A timeout for each read and write is not enough: the kernel takes megabytes at once, and the wait for the response begins
//! long before they have been sent.

use std::io::{self, ErrorKind, Read as _, Write as _};
use std::os::fd::AsFd as _;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use ureq::config::Config;
use ureq::unversioned::resolver::DefaultResolver;
use ureq::unversioned::transport::{
    Buffers, ConnectProxyConnector, ConnectionDetails, Connector, Either, NextTimeout,
    RustlsConnector, Transport,
};
use ureq::{Agent, Error};

use crate::http::{Connection, time_left};

/// A count that grows while any connection of a client transfers data.
#[derive(Clone, Debug, Default)]
pub struct Progress(Arc<AtomicU64>);

impl Progress {
    /// Its present value.
    pub fn count(&self) -> u64 {
        self.0.load(Ordering::Relaxed)
    }

    fn advance(&self) {
        self.0.fetch_add(1, Ordering::Relaxed);
    }
}

/// An HTTP client whose `timeout_per_read` and `timeout_per_write` begin again whenever the server acknowledges data.
pub fn agent_with_progress(config: Config, progress: Progress) -> Agent {
    let connector =
        ().chain(ConnectProxyConnector::default())
            .chain(WatchingConnector(progress))
            .chain(RustlsConnector::default());
    Agent::with_parts(config, connector, DefaultResolver::default())
}

#[derive(Debug)]
struct WatchingConnector(Progress);

impl<In: Transport> Connector<In> for WatchingConnector {
    type Out = Either<In, WatchedConnection>;

    fn connect(
        &self,
        details: &ConnectionDetails,
        chained: Option<In>,
    ) -> Result<Option<Self::Out>, Error> {
        if chained.is_some() {
            return Ok(chained.map(Either::A));
        }
        let connection = Connection::open(details)?;
        connection.stream.set_read_timeout(Some(TICK))?;
        connection.stream.set_write_timeout(Some(TICK))?;
        Ok(Some(Either::B(WatchedConnection {
            connection,
            progress: self.0.clone(),
            written: 0,
            stall: None,
        })))
    }
}

#[derive(Debug)]
struct WatchedConnection {
    connection: Connection,
    progress: Progress,
    /// The bytes that the kernel has taken.
    written: u64,
    /// `None` if nothing has blocked since the last input.
    stall: Option<Stall>,
}

/// A time without progress.
#[derive(Debug)]
struct Stall {
    acknowledged: u64,
    duration: Duration,
    /// The last count of the client's [`Progress`], and for how long it has been the same.
    shared_count: u64,
    shared_duration: Duration,
}

impl WatchedConnection {
    /// A read or write has blocked for a tick. Fails if the request is to be given up.
    fn tick(&mut self, timeout: NextTimeout) -> Result<(), Error> {
        let queued = syscall::unacknowledged_bytes(self.connection.stream.as_fd())?;
        let acknowledged = self.written.saturating_sub(queued);
        // The first tick never counts as progress, since the kernel of a hung server acknowledges a request too.
        let stall = self.stall.get_or_insert(Stall {
            acknowledged,
            duration: Duration::ZERO,
            shared_count: self.progress.count(),
            shared_duration: Duration::ZERO,
        });
        stall.duration += TICK;
        stall.shared_duration += TICK;
        if acknowledged > stall.acknowledged {
            stall.acknowledged = acknowledged;
            stall.duration = Duration::ZERO;
            self.progress.advance();
        }
        if self.progress.count() != stall.shared_count {
            stall.shared_count = self.progress.count();
            stall.shared_duration = Duration::ZERO;
        }
        let limit = time_left(timeout)?.unwrap_or(Duration::MAX);
        if stall.shared_duration >= limit || stall.duration >= limit.max(STARVATION_MAX) {
            return Err(Error::Timeout(timeout.reason));
        }
        Ok(())
    }

    /// Fails unless the read or write is to be repeated.
    fn handle_error(&mut self, error: io::Error, timeout: NextTimeout) -> Result<(), Error> {
        match error.kind() {
            ErrorKind::WouldBlock => self.tick(timeout),
            ErrorKind::Interrupted => Ok(()),
            _ => Err(Error::Io(error)),
        }
    }
}

impl Transport for WatchedConnection {
    fn buffers(&mut self) -> &mut dyn Buffers {
        &mut self.connection.buffers
    }

    fn transmit_output(&mut self, amount: usize, timeout: NextTimeout) -> Result<(), Error> {
        let mut sent = 0;
        while sent < amount {
            let Connection { stream, buffers } = &mut self.connection;
            match stream.write(&buffers.output()[sent..amount]) {
                Ok(length) => {
                    sent += length;
                    self.written += length as u64;
                    if sent < amount {
                        self.tick(timeout.for_write())?;
                    }
                }
                // A server may refuse a request without reading its body, and the response says why (RFC 9112 §9.5).
                Err(error)
                    if matches!(
                        error.kind(),
                        ErrorKind::BrokenPipe | ErrorKind::ConnectionReset
                    ) =>
                {
                    break;
                }
                Err(error) => self.handle_error(error, timeout.for_write())?,
            }
        }
        Ok(())
    }

    fn await_input(&mut self, timeout: NextTimeout) -> Result<bool, Error> {
        loop {
            let Connection { stream, buffers } = &mut self.connection;
            match stream.read(buffers.input_append_buf()) {
                Ok(0) => return Ok(false),
                Ok(length) => {
                    buffers.input_appended(length);
                    self.stall = None;
                    self.progress.advance();
                    return Ok(true);
                }
                Err(error) => self.handle_error(error, timeout.for_read())?,
            }
        }
    }

    fn is_open(&mut self) -> bool {
        self.connection.is_open()
    }
}

const TICK: Duration = Duration::from_millis(250);
/// On a full link, TCP can back off for this long while the client's other connections make progress.
const STARVATION_MAX: Duration = Duration::from_secs(30);

#[cfg(test)]
mod tests {
    use std::io::{Read as _, Write as _};
    use std::net::TcpListener;
    use std::time::Duration;

    use ureq::{Agent, Error};

    use super::{Progress, agent_with_progress};

    #[test]
    fn a_refusal_before_the_end_of_an_upload_is_read() {
        let listener = TcpListener::bind("127.0.0.1:0").unwrap();
        let url = format!("http://{}/", listener.local_addr().unwrap());
        std::thread::spawn(move || {
            let (mut stream, _) = listener.accept().unwrap();
            stream.read_exact(&mut [0; 1_000]).unwrap();
            stream
                .write_all(b"HTTP/1.1 403 Forbidden\r\nContent-Length: 0\r\n\r\n")
                .unwrap();
        });
        let agent = agent_with_progress(
            Agent::config_builder().proxy(None).build(),
            Progress::default(),
        );
        let body = vec![0_u8; 16 << 20];
        assert!(matches!(
            agent.put(&url).send(&body[..]),
            Err(Error::StatusCode(403))
        ));
    }

    #[test]
    fn an_upload_times_out_only_without_progress() {
        let listener = TcpListener::bind("127.0.0.1:0").unwrap();
        socket2::SockRef::from(&listener)
            .set_recv_buffer_size(4_096)
            .unwrap();
        let url = format!("http://{}/", listener.local_addr().unwrap());
        // It reads the first request for twice the timeout, and the second not at all.
        let server = std::thread::spawn(move || {
            let (mut stream, _) = listener.accept().unwrap();
            for _ in 0..40 {
                std::thread::sleep(Duration::from_millis(100));
                stream.read_exact(&mut [0; 4_000]).unwrap();
            }
            stream
                .write_all(b"HTTP/1.1 204 No Content\r\n\r\n")
                .unwrap();
            (listener, stream)
        });
        let upload = |timeout_ms| {
            let timeout = Some(Duration::from_millis(timeout_ms));
            let config = Agent::config_builder()
                .proxy(None)
                .timeout_per_read(timeout)
                .timeout_per_write(timeout);
            agent_with_progress(config.build(), Progress::default())
                .put(&url)
                .send(&[0_u8; 160_000][..])
        };
        assert_eq!(upload(2_000).unwrap().status(), 204);
        let _open = server.join().unwrap();
        assert!(matches!(upload(250), Err(Error::Timeout(_))));
    }
}
