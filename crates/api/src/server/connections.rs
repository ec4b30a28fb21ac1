//! Accepts HTTP connections. Their number is limited and idle ones are closed, so that they can't use up the files that
//! calls need.

use std::collections::BTreeMap;
use std::convert::Infallible;
use std::net::SocketAddr;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use axum::Router;
use axum::body::Body;
use axum::extract::{ConnectInfo, Request};
use http_body_util::BodyExt as _;
use hyper::body::Incoming;
use hyper::server::conn::http1;
use hyper_util::rt::{TokioIo, TokioTimer};
use tokio::io::{AsyncRead, AsyncWrite};
use tokio::net::{TcpListener, TcpStream};
use tokio::task::{Id, JoinSet};
use tokio::time::{Instant, sleep, timeout};
use tower::ServiceExt as _;

use crate::server::https::Https;
use crate::server::proxies::TrustedProxies;

/// Serves connections for as long as it is polled.
pub(crate) async fn serve(
    listener: TcpListener,
    https: Option<Https>,
    proxies: TrustedProxies,
    app: Router,
) -> Infallible {
    let mut tasks = JoinSet::new();
    let mut open = BTreeMap::<Id, (tokio::task::AbortHandle, Activity)>::new();
    loop {
        while let Some(ended) = tasks.try_join_next_with_id() {
            open.remove(&ended.map_or_else(|error| error.id(), |(id, ())| id));
        }
        if open.len() >= CONNECTIONS_MAX {
            // The connection that is idle for longest makes room.
            let idle = open
                .iter()
                .filter_map(|(id, (_, activity))| Some((activity.idle_since()?, *id)));
            if let Some((since, id)) = idle.min()
                && since.elapsed() >= IDLE_MIN
                && let Some((task, _)) = open.remove(&id)
            {
                task.abort();
            } else {
                sleep(ACCEPT_BACKOFF).await;
            }
            continue;
        }
        let Ok((stream, from)) = listener.accept().await else {
            // Too many files are open, for instance.
            sleep(ACCEPT_BACKOFF).await;
            continue;
        };
        let activity = Activity(Arc::new(Mutex::new(Some(Instant::now()))));
        let connection = Connection {
            from,
            proxies: proxies.clone(),
            app: app.clone(),
            activity: activity.clone(),
        };
        let task = tasks.spawn(connection.run(stream, https.clone()));
        open.insert(task.id(), (task, activity));
    }
}

/// Since when a connection is without a request; `None` while one is served.
#[derive(Clone)]
struct Activity(Arc<Mutex<Option<Instant>>>);

impl Activity {
    fn idle_since(&self) -> Option<Instant> {
        *self.lock()
    }

    /// A request is served until the result is dropped.
    fn begin(&self) -> Serving {
        *self.lock() = None;
        Serving(self.clone())
    }

    fn lock(&self) -> MutexGuard<'_, Option<Instant>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

struct Serving(Activity);

impl Drop for Serving {
    fn drop(&mut self) {
        *self.0.lock() = Some(Instant::now());
    }
}

struct Connection {
    from: SocketAddr,
    proxies: TrustedProxies,
    app: Router,
    activity: Activity,
}

impl Connection {
    async fn run(self, stream: TcpStream, https: Option<Https>) {
        let Some(https) = https else {
            return self.serve(stream).await;
        };
        match timeout(HANDSHAKE_MAX, https.acceptor().accept(stream)).await {
            Ok(Ok(stream)) => self.serve(stream).await,
            Ok(Err(error)) => {
                tracing::debug!(from = %self.from, %error, "HTTPS: a handshake failed")
            }
            Err(_) => tracing::debug!(from = %self.from, "HTTPS: a handshake took too long"),
        }
    }

    async fn serve(self, stream: impl AsyncRead + AsyncWrite + Unpin + Send + 'static) {
        let Connection {
            from,
            proxies,
            app,
            activity,
        } = self;
        let service = hyper::service::service_fn(move |mut request: Request<Incoming>| {
            let client = proxies.client(from.ip(), request.headers());
            request
                .extensions_mut()
                .insert(ConnectInfo(SocketAddr::new(client, from.port())));
            let serving = activity.begin();
            let app = app.clone();
            async move {
                // The body owns `serving`, so a stream of events counts as served until it ends.
                let keep = move |error: axum::Error| {
                    let _ = &serving;
                    error
                };
                Ok::<_, Infallible>(
                    app.oneshot(request)
                        .await?
                        .map(|body| Body::new(body.map_err(keep))),
                )
            }
        });
        let mut http = http1::Builder::new();
        http.timer(TokioTimer::new())
            .header_read_timeout(IDLE_MAX)
            .max_buf_size(BUFFER_BYTES);
        if let Err(error) = http.serve_connection(TokioIo::new(stream), service).await {
            tracing::debug!(%from, %error, "HTTP: a connection has ended");
        }
    }
}

/// Above the limit on streams of events, and well below the usual limit of 1,024 open files.
pub(super) const CONNECTIONS_MAX: usize = 512;
/// A client has this long to send its request, even when others wait.
const IDLE_MIN: Duration = Duration::from_millis(500);
/// A connection is closed when the header of its next request takes longer.
const IDLE_MAX: Duration = Duration::from_secs(20);
/// What a connection reads ahead, and so the longest header section.
const BUFFER_BYTES: usize = 64 << 10;
const HANDSHAKE_MAX: Duration = Duration::from_secs(10);
const ACCEPT_BACKOFF: Duration = Duration::from_millis(20);
