//! The thread that serves HTTP.

mod connections;
pub(crate) mod https;
pub(crate) mod in_memory;
mod pages;
mod proxies;
mod router;
mod routes;
mod shares;

use std::io;
use std::net::{SocketAddr, TcpListener};
use std::sync::{Arc, OnceLock};
use std::thread;
#[cfg(target_os = "linux")]
use std::time::Duration;

use axum::extract::{DefaultBodyLimit, Request};
use axum::http::{HeaderValue, StatusCode, header};
use axum::middleware::{Next, from_fn};
use axum::response::{IntoResponse, Response};
use axum::{Extension, Router};
use env::Clock;
use node::NodeHandle;
use thiserror::Error;
use tokio::sync::oneshot;
use tower::ServiceExt;

use crate::access::auth::Authenticator;
use crate::billing::usage;
use crate::login::sessions;
use crate::monitoring::events;
use crate::problem::Problem;
use crate::server::https::Https;
use crate::{cdrs, uploads};

/// Options of the HTTP server.
#[derive(Clone)]
pub struct Options {
    /// The listen address.
    pub listen: SocketAddr,
    /// The token that clients must present; without one only loopback is served.
    pub token: Option<String>,
    /// Requests per minute and token.
    pub per_minute: u32,
    /// The networks of the proxies whose header fields name a request's client.
    pub trusted_proxies: Vec<ipnet::IpNet>,
    /// The certificate, where it is served under TLS.
    pub https: Option<Https>,
    /// The clock for the rate limit.
    pub clock: Arc<dyn Clock>,
}

/// Why HTTP can't be served.
#[derive(Debug, Error)]
#[non_exhaustive]
pub enum ServeError {
    /// An address other than loopback needs a token.
    #[error("http.listen {0} is not loopback: set http.token_file, or listen on 127.0.0.1")]
    TokenNeeded(SocketAddr),
    /// The port is taken, or the address is not ours.
    #[error("cannot listen on http://{at}: {error}; {}", node::bind_advice(.error, "http.listen"))]
    Listen {
        /// The listen address.
        at: SocketAddr,
        /// The operating system's error.
        error: io::Error,
    },
    /// No thread or runtime.
    #[error("cannot start the HTTP thread: {0}")]
    Thread(io::Error),
}

/// A running server; it stops when this is dropped.
pub struct Server {
    local: SocketAddr,
    stop: Option<oneshot::Sender<()>>,
    thread: Option<thread::JoinHandle<()>>,
}

/// A connection is closed when its client reads nothing of a response for this long.
#[cfg(target_os = "linux")]
const UNREAD_TIMEOUT: Duration = Duration::from_secs(30);

/// The maximum number of blocking threads for all clients. Further tasks wait.
const BLOCKING_MAX: usize = 4;
/// The stack of a blocking thread. The TOML parser builds, and drops by recursion, tables that are up to 6,400 deep.
const STACK_BYTES: usize = 8 << 20;
/// The number of task polls between checks for new requests. Each poll may send a quarter of a megabyte.
const EVENT_INTERVAL: u32 = 4;

impl Server {
    /// The bound address, with the actual port.
    pub fn local(&self) -> SocketAddr {
        self.local
    }
}

impl Drop for Server {
    fn drop(&mut self) {
        if let Some(stop) = self.stop.take() {
            // The thread may have ended by itself.
            let _ = stop.send(());
        }
        if let Some(thread) = self.thread.take() {
            let _ = thread.join();
        }
    }
}

/// A bound HTTP port that is not served yet. Connections wait in the backlog.
pub struct Bound {
    listener: TcpListener,
    local: SocketAddr,
    authenticator: Arc<Authenticator>,
    https: Option<Https>,
    proxies: proxies::TrustedProxies,
    waiting: cluster::Waiting,
}

/// Binds the port.
///
/// # Errors
/// It is in use, or the address is not loopback and no token is set.
pub fn bind(options: Options) -> Result<Bound, ServeError> {
    if options.token.is_none() && !options.listen.ip().is_loopback() {
        return Err(ServeError::TokenNeeded(options.listen));
    }
    let at = options.listen;
    let listener = TcpListener::bind(at)
        .and_then(|listener| {
            listener.set_nonblocking(true)?;
            // Its connections inherit that.
            #[cfg(target_os = "linux")]
            socket2::SockRef::from(&listener).set_tcp_user_timeout(Some(UNREAD_TIMEOUT))?;
            Ok(listener)
        })
        .map_err(|error| ServeError::Listen { at, error })?;
    let local = listener
        .local_addr()
        .map_err(|error| ServeError::Listen { at, error })?;
    let authenticator = Arc::new(Authenticator::new(
        options.token,
        options.per_minute,
        options.clock,
    ));
    let proxies = proxies::TrustedProxies::new(options.trusted_proxies);
    Ok(Bound {
        listener,
        local,
        authenticator,
        https: options.https,
        proxies,
        waiting: cluster::Waiting::default(),
    })
}

impl Bound {
    /// Sets the source of the status that is reported while the node starts.
    #[must_use]
    pub fn with_start_status(self, waiting: cluster::Waiting) -> Bound {
        Bound { waiting, ..self }
    }

    /// Serves a node on a dedicated thread, from when this returns. Until the node has started, which may require other
    /// nodes, responses report that it is starting.
    ///
    /// # Errors
    /// The thread can't be created.
    pub fn serve(self, node: Arc<OnceLock<NodeHandle>>) -> Result<Server, ServeError> {
        let Bound {
            listener,
            local,
            authenticator,
            https,
            proxies,
            waiting,
        } = self;
        let runtime = tokio::runtime::Builder::new_current_thread()
            .enable_all()
            .max_blocking_threads(BLOCKING_MAX)
            .thread_stack_size(STACK_BYTES)
            .event_interval(EVENT_INTERVAL)
            .build()
            .map_err(ServeError::Thread)?;
        let (stop, stopped) = oneshot::channel::<()>();
        let work = move || {
            node::world::lower_thread_priority();
            runtime.block_on(async move {
                let listener = match tokio::net::TcpListener::from_std(listener) {
                    Ok(listener) => listener,
                    Err(error) => return tracing::error!(%error, "cannot serve HTTP"),
                };
                let app = until_ready(node, authenticator, waiting);
                tokio::select! {
                    biased;
                    _ = stopped => {}
                    never = connections::serve(listener, https, proxies, app) => match never {},
                }
            });
        };
        let thread = thread::Builder::new()
            .name("banyan-http".to_owned())
            .spawn(work)
            .map_err(ServeError::Thread)?;
        Ok(Server {
            local,
            stop: Some(stop),
            thread: Some(thread),
        })
    }
}

/// A router that reports the start-up status until the node is ready, and then serves the node.
fn until_ready(
    node: Arc<OnceLock<NodeHandle>>,
    authenticator: Arc<Authenticator>,
    waiting: cluster::Waiting,
) -> Router {
    let ready: Arc<OnceLock<Router>> = Arc::default();
    let handler = move |request: Request| {
        let node = node.clone();
        let authenticator = authenticator.clone();
        let ready = ready.clone();
        let waiting = waiting.clone();
        async move {
            match node.get() {
                Some(node) => {
                    let budget = || uploads::Budget::new(node::world::machine::free_memory);
                    let app = ready
                        .get_or_init(|| app(node.clone(), authenticator, budget()))
                        .clone();
                    app.oneshot(request).await.into_response()
                }
                None => starting(request.uri().path(), &waiting.message()),
            }
        }
    };
    Router::new().fallback(handler)
}

fn starting(path: &str, reason: &str) -> Response {
    let why = if reason.is_empty() { STARTING } else { reason };
    match path {
        "/livez" => "ok\n".into_response(),
        "/readyz" => (
            StatusCode::SERVICE_UNAVAILABLE,
            format!("not ready: {why}\n"),
        )
            .into_response(),
        _ => Problem::unavailable(why).into_response(),
    }
}

/// The usual reasons why a node with a log is slow to start.
const STARTING: &str = "the node is starting; it waits for a majority of the cluster's voters, or for `banyan node join`. \
    Its log says why other nodes can't be reached, such as another secret in cluster.secret_file";

fn app(node: NodeHandle, authenticator: Arc<Authenticator>, budget: uploads::Budget) -> Router {
    router::router(&node, authenticator, budget)
        // The console's files have nothing that is secret.
        .merge(pages::routes())
        .layer(Extension(cdrs::ReadPermits::default()))
        .layer(Extension(events::Events::default()))
        .layer(Extension(usage::Queries::default()))
        .layer(Extension(
            crate::billing::statement::close::Unfinished::default(),
        ))
        .layer(Extension(sessions::Attempts::default()))
        .layer(DefaultBodyLimit::disable())
        .layer(from_fn(add_security_headers))
        .with_state(node)
}

/// Adds the header fields that keep browsers from running foreign content in our pages, or framing them.
async fn add_security_headers(request: Request, next: Next) -> Response {
    let mut response = next.run(request).await;
    let headers = response.headers_mut();
    let policy = "default-src 'none'; script-src 'self'; style-src 'self'; connect-src 'self'; \
                  img-src 'self' data:; media-src 'self' blob:; frame-ancestors 'none'; base-uri 'none'; form-action 'none'; \
                  require-trusted-types-for 'script'; trusted-types 'none'";
    headers
        .entry(header::CONTENT_SECURITY_POLICY)
        .or_insert(HeaderValue::from_static(policy));
    headers.insert(
        header::X_CONTENT_TYPE_OPTIONS,
        HeaderValue::from_static("nosniff"),
    );
    // A sign-in needs Origin, which `no-referrer` may turn into `null`.
    headers.insert(
        header::REFERRER_POLICY,
        HeaderValue::from_static("same-origin"),
    );
    headers.insert(
        "cross-origin-opener-policy",
        HeaderValue::from_static("same-origin"),
    );
    headers.insert(
        "cross-origin-resource-policy",
        HeaderValue::from_static("same-origin"),
    );
    headers.insert(header::CACHE_CONTROL, HeaderValue::from_static("no-store"));
    response
}
