//! Connects to a host that has several addresses, of which some may be dead (RFC 8305). It knows nothing of the node's
//! resolver, and checks no address: its callers do.

mod http;
mod progress;

use std::io;
use std::net::SocketAddr;
use std::pin::pin;
use std::time::Duration;

use futures::StreamExt as _;
use futures::future::{Either, select};
use futures::stream::FuturesUnordered;
use tokio::net::TcpStream;

pub use http::{agent, agent_with};
pub use progress::{Progress, agent_with_progress};

/// A connection to the first of these addresses that accepts one. It has no timeout.
///
/// # Errors
/// That of the last attempt, if all fail.
pub async fn tcp(addresses: &[SocketAddr]) -> io::Result<TcpStream> {
    let attempts = interleaved(addresses)
        .into_iter()
        .map(TcpStream::connect)
        .collect();
    let result = race(attempts, || tokio::time::sleep(ATTEMPT_DELAY)).await;
    result.unwrap_or_else(|| Err(io::ErrorKind::AddrNotAvailable.into()))
}

/// The address that [`tcp`] reaches, for a library that opens its own connections.
///
/// # Errors
/// As for [`tcp`].
pub async fn reachable(addresses: &[SocketAddr]) -> io::Result<SocketAddr> {
    tcp(addresses).await?.peer_addr()
}

/// The first success of any attempt, or else the last error; `None` without attempts. Each starts when an earlier one fails
/// or `delay` has passed, and the earlier ones go on (RFC 8305 §5).
pub async fn race<T, E, A, D>(attempts: Vec<A>, delay: impl Fn() -> D) -> Option<Result<T, E>>
where
    A: Future<Output = Result<T, E>>,
    D: Future<Output = ()>,
{
    let mut waiting = attempts.into_iter();
    let mut running = FuturesUnordered::new();
    loop {
        running.extend(waiting.next());
        let is_last = waiting.len() == 0;
        let result = if is_last {
            running.next().await?
        } else {
            match select(running.next(), pin!(delay())).await {
                Either::Left((result, _)) => result?,
                Either::Right(_) => continue,
            }
        };
        if result.is_ok() || (is_last && running.is_empty()) {
            return Some(result);
        }
    }
}

/// Alternates between IPv4 and IPv6, because a whole family may be unreachable (RFC 8305 §4).
fn interleaved(addresses: &[SocketAddr]) -> Vec<SocketAddr> {
    let prefers_v4 = addresses.first().is_some_and(SocketAddr::is_ipv4);
    let (preferred, others): (Vec<SocketAddr>, Vec<SocketAddr>) = addresses
        .iter()
        .partition(|address| address.is_ipv4() == prefers_v4);
    let mut others = others.into_iter();
    let mut all = Vec::new();
    for address in preferred {
        all.push(address);
        all.extend(others.next());
    }
    all.extend(others);
    all
}

/// The Connection Attempt Delay of RFC 8305 §8.
const ATTEMPT_DELAY: Duration = Duration::from_millis(250);

#[cfg(test)]
mod tests {
    use std::future::{pending, ready};

    use futures::FutureExt as _;

    use super::*;

    #[test]
    fn a_failure_starts_the_next_attempt_without_delay() {
        let run = |results: &[Result<u8, u8>]| {
            race(results.iter().copied().map(ready).collect(), pending)
                .now_or_never()
                .unwrap()
        };
        assert_eq!(run(&[Err(1), Ok(2), Ok(3)]), Some(Ok(2)));
        assert_eq!(run(&[Err(1), Err(2)]), Some(Err(2)));
        assert_eq!(run(&[]), None);
    }

    #[test]
    fn families_alternate() {
        let [a, b, c]: [SocketAddr; 3] =
            ["[::1]:1", "[::1]:2", "127.0.0.1:3"].map(|text| text.parse().unwrap());
        assert_eq!(interleaved(&[a, b, c]), [a, c, b]);
    }
}
