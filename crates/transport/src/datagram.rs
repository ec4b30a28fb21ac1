//! Datagrams in: whole batches, so that one wake-up serves many messages.

use std::future::poll_fn;
use std::io;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use env::{Batch, Clock, Datagrams, Spawn};
use machine::Instant;

use crate::Counters;

/// After a batch of this size, more datagrams may be waiting in the socket.
pub const BATCH_FULL: usize = 64;

/// Receives until the socket is gone, passing every datagram and its source to `on_datagram`, and the size of each batch to
/// `on_batch`. Then the task yields, so that the work triggered by the datagrams runs before the next batch is read.
///
/// # Errors
/// The socket is gone for good.
pub async fn receive(
    socket: Arc<dyn Datagrams>,
    (clock, spawn): (Arc<dyn Clock>, Arc<dyn Spawn>),
    counters: Arc<Counters>,
    on_datagram: impl Fn(SocketAddr, &[u8]) + Send,
    mut on_batch: impl FnMut(usize) + Send,
) -> io::Result<()> {
    let mut batch = Batch::default();
    let mut pacing = Pacing::default();
    let mut timer = spawn.timer();
    let mut next = Read::OnArrival;
    loop {
        batch.clear();
        match next {
            Read::OnArrival => poll_fn(|cx| socket.poll_recv(cx, &mut batch)).await?,
            Read::Now | Read::At(_) => socket.try_recv(&mut batch)?,
        }
        next = pacing.after(clock.now(), batch.len());
        Counters::add(&counters.datagrams_in, batch.len());
        for (from, bytes) in batch.iter() {
            on_datagram(from, bytes);
        }
        on_batch(batch.len());
        match next {
            Read::At(at) => timer.sleep_until(at).await,
            Read::OnArrival | Read::Now => tokio::task::yield_now().await,
        }
    }
}

/// When to read next.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Read {
    OnArrival,
    Now,
    At(Instant),
}

/// Decides when to read. Waking a thread costs more than handling a SIP message, so a busy socket is read at intervals.
#[derive(Default)]
struct Pacing {
    window_ends: Instant,
    /// The datagrams of the current window, and of the one before it.
    count: usize,
    count_before: usize,
}

impl Pacing {
    /// When to read next, after a batch of `count` datagrams.
    fn after(&mut self, now: Instant, count: usize) -> Read {
        if now >= self.window_ends {
            self.count_before = if now < self.window_ends + WINDOW {
                self.count
            } else {
                0
            };
            self.window_ends = now + WINDOW;
            self.count = 0;
        }
        self.count += count;
        if self.count_before < BUSY {
            Read::OnArrival
        } else if count >= BATCH_FULL {
            Read::Now
        } else {
            Read::At(now.next_tick(INTERVAL))
        }
    }
}

const WINDOW: Duration = Duration::from_millis(100);
/// From this many datagrams in a window on, a socket is busy: about 670 calls a second. At 500 calls a second,
/// reading at intervals saves no measurable CPU time, and adds 2 ms to the post-dial delay.
const BUSY: usize = 400;
/// A third of the interval at which a busy node commits. Half of it would add a millisecond to the post-dial delay.
const INTERVAL: Duration = Duration::from_millis(2);

#[cfg(test)]
mod tests {
    use super::*;

    fn at(ms: u64) -> Instant {
        Instant::ZERO + Duration::from_millis(ms)
    }

    #[test]
    fn a_socket_is_read_at_intervals_only_while_it_has_4_000_datagrams_a_second() {
        let mut pacing = Pacing::default();
        assert_eq!(pacing.after(at(0), 399), Read::OnArrival);
        assert_eq!(pacing.after(at(100), 400), Read::OnArrival);
        assert_eq!(pacing.after(at(200), 1), Read::At(at(202)));
        assert_eq!(pacing.after(at(202), 64), Read::Now);
        assert_eq!(pacing.after(at(203), 0), Read::At(at(204)));
        assert_eq!(pacing.after(at(300), 0), Read::OnArrival);
    }

    /// How the socket is read after a second of calls at this rate. A plain call brings six datagrams.
    fn read_at_rate(calls_per_s: u64) -> Read {
        let mut pacing = Pacing::default();
        for call in 0..calls_per_s {
            pacing.after(at(call * 1_000 / calls_per_s), 6);
        }
        pacing.after(at(1_000), 6)
    }

    #[test]
    fn reads_are_on_arrival_at_500_calls_a_second_and_batched_at_2_000() {
        assert_eq!(read_at_rate(500), Read::OnArrival);
        assert_eq!(read_at_rate(2_000), Read::At(at(1_002)));
    }

    #[test]
    fn a_burst_that_silence_follows_delays_nothing() {
        let mut pacing = Pacing::default();
        pacing.after(at(0), 1_000);
        assert_eq!(pacing.after(at(200), 1), Read::OnArrival);
    }
}
