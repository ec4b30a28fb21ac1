//! HTTP clients that connect by [`crate::tcp`]. By itself, ureq spends over half of a request's time on a silent address.

use std::io::{self, ErrorKind, Read as _, Write as _};
use std::net::{SocketAddr, TcpStream};
use std::time::Duration;

use ureq::config::Config;
use ureq::unversioned::resolver::{DefaultResolver, Resolver};
use ureq::unversioned::transport::{
    Buffers, ConnectProxyConnector, ConnectionDetails, Connector, Either, LazyBuffers, NextTimeout,
    RustlsConnector, TcpConnector, Transport,
};
use ureq::{Agent, Error, Timeout};

/// An HTTP client that uses the system's resolver.
pub fn agent(config: Config) -> Agent {
    agent_with(config, DefaultResolver::default())
}

/// An HTTP client that uses this resolver.
pub fn agent_with(config: Config, resolver: impl Resolver) -> Agent {
    let connector =
        ().chain(ConnectProxyConnector::default())
            .chain(SeveralAddresses)
            .chain(TcpConnector::default())
            .chain(RustlsConnector::default());
    Agent::with_parts(config, connector, resolver)
}

/// Connects if there is a choice of addresses, and otherwise leaves that to the next connector.
#[derive(Debug)]
struct SeveralAddresses;

impl<In: Transport> Connector<In> for SeveralAddresses {
    type Out = Either<In, Connection>;

    fn connect(
        &self,
        details: &ConnectionDetails,
        chained: Option<In>,
    ) -> Result<Option<Self::Out>, Error> {
        let addresses: &[SocketAddr] = &details.addrs;
        if chained.is_some() || addresses.len() < 2 {
            return Ok(chained.map(Either::A));
        }
        Ok(Some(Either::B(Connection::open(details)?)))
    }
}

fn connect_blocking(addresses: &[SocketAddr], timeout: Duration) -> io::Result<TcpStream> {
    let connect = || -> io::Result<TcpStream> {
        let runtime = tokio::runtime::Builder::new_current_thread()
            .enable_all()
            .build()?;
        runtime.block_on(async {
            tokio::time::timeout(timeout, crate::tcp(addresses))
                .await??
                .into_std()
        })
    };
    // The caller's thread may be inside a runtime, which can't start another.
    std::thread::scope(|scope| {
        let thread = std::thread::Builder::new().spawn_scoped(scope, connect)?;
        thread
            .join()
            .unwrap_or_else(|panic| std::panic::resume_unwind(panic))
    })
}

/// A TCP connection for ureq, which does not export its own type for one.
#[derive(Debug)]
pub(crate) struct Connection {
    pub stream: TcpStream,
    pub buffers: LazyBuffers,
}

impl Connection {
    pub fn open(details: &ConnectionDetails) -> Result<Connection, Error> {
        let timeout = time_left(details.timeout)?.unwrap_or(Duration::MAX);
        let stream = connect_blocking(&details.addrs, timeout)
            .map_err(|error| to_error(error, Timeout::Connect))?;
        let config = details.config;
        stream.set_nonblocking(false)?;
        stream.set_nodelay(config.no_delay())?;
        let buffers = LazyBuffers::new(config.input_buffer_size(), config.output_buffer_size());
        Ok(Connection { stream, buffers })
    }
}

impl Transport for Connection {
    fn buffers(&mut self) -> &mut dyn Buffers {
        &mut self.buffers
    }

    fn transmit_output(&mut self, amount: usize, timeout: NextTimeout) -> Result<(), Error> {
        let timeout = timeout.for_write();
        self.stream.set_write_timeout(time_left(timeout)?)?;
        self.stream
            .write_all(&self.buffers.output()[..amount])
            .map_err(|error| to_error(error, timeout.reason))
    }

    fn await_input(&mut self, timeout: NextTimeout) -> Result<bool, Error> {
        let timeout = timeout.for_read();
        self.stream.set_read_timeout(time_left(timeout)?)?;
        loop {
            match self.stream.read(self.buffers.input_append_buf()) {
                Ok(length) => {
                    self.buffers.input_appended(length);
                    return Ok(length > 0);
                }
                Err(error) if error.kind() == ErrorKind::Interrupted => {}
                Err(error) => return Err(to_error(error, timeout.reason)),
            }
        }
    }

    fn is_open(&mut self) -> bool {
        // An idle connection that is readable has been closed, or is out of step.
        let peeked = self
            .stream
            .set_nonblocking(true)
            .and_then(|()| self.stream.peek(&mut [0]));
        peeked.is_err_and(|error| error.kind() == ErrorKind::WouldBlock)
            && self.stream.set_nonblocking(false).is_ok()
    }
}

/// `None` if there is no limit.
pub(crate) fn time_left(timeout: NextTimeout) -> Result<Option<Duration>, Error> {
    if timeout.after.is_zero() {
        return Err(Error::Timeout(timeout.reason));
    }
    Ok(timeout.not_zero().map(|left| *left))
}

fn to_error(error: io::Error, reason: Timeout) -> Error {
    match error.kind() {
        ErrorKind::TimedOut | ErrorKind::WouldBlock => Error::Timeout(reason),
        _ => Error::Io(error),
    }
}

#[cfg(test)]
mod tests {
    use std::io::{BufRead as _, BufReader};
    use std::net::TcpListener;

    use ureq::http::Uri;
    use ureq::unversioned::resolver::ResolvedSocketAddrs;

    use super::*;

    #[derive(Debug)]
    struct Fixed([SocketAddr; 2]);

    impl Resolver for Fixed {
        fn resolve(
            &self,
            _: &Uri,
            _: &Config,
            _: NextTimeout,
        ) -> Result<ResolvedSocketAddrs, Error> {
            let mut addresses = self.empty();
            for address in self.0 {
                addresses.push(address);
            }
            Ok(addresses)
        }
    }

    #[test]
    fn requests_reach_the_second_address_soon_if_the_first_is_silent() {
        let [silent, working] = [(); 2].map(|()| TcpListener::bind("127.0.0.1:0").unwrap());
        let addresses = [&silent, &working].map(|listener| listener.local_addr().unwrap());
        // Linux ignores a SYN while the queue of a listener is full.
        socket2::SockRef::from(&silent).listen(0).unwrap();
        let _queued = TcpStream::connect(addresses[0]).unwrap();
        // It accepts one connection, and responds to two requests.
        let server = std::thread::spawn(move || {
            let (mut stream, _) = working.accept().unwrap();
            let lines = BufReader::new(stream.try_clone().unwrap()).lines();
            for _ in lines.map_while(Result::ok).filter(String::is_empty).take(2) {
                stream
                    .write_all(b"HTTP/1.1 200 OK\r\nContent-Length: 2\r\n\r\nok")
                    .unwrap();
            }
            stream
        });
        let config = Agent::config_builder()
            .proxy(None)
            .timeout_global(Some(Duration::from_secs(30)));
        let agent = agent_with(config.build(), Fixed(addresses));
        let began = tokio::time::Instant::now();
        for _ in 0..2 {
            let mut response = agent.get("http://host.test/").call().unwrap();
            assert_eq!(response.body_mut().read_to_string().unwrap(), "ok");
        }
        assert!(began.elapsed() < Duration::from_secs(10));

        let _open = server.join().unwrap();
        let request = agent
            .get("http://host.test/")
            .config()
            .timeout_global(Some(Duration::from_millis(50)));
        assert!(matches!(request.build().call(), Err(Error::Timeout(_))));
    }
}
