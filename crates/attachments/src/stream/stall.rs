//! Detects a listener that has stopped reading its stream.

use std::pin::pin;
use std::sync::Arc;
use std::time::Duration;

use env::{AttachmentEvent, Feedback, MediaStream};
use tokio::time::{Instant, timeout_at};

/// Reports, once, that a listener does not take its audio.
///
/// A write succeeds for as long as TCP has buffers, and the call may end long before [`super::SILENCE_MAX`]. But a pong shows that the
/// peer has read everything before its ping (RFC 6455 §5.5.2).
pub struct StallWatch {
    state: WatchState,
    feedback: Arc<dyn Feedback>,
}

enum WatchState {
    /// The handshake or a ping must be answered by then.
    Waiting(Instant),
    /// The next ping is due then.
    Confirmed(Instant),
    /// The stream is a bot's, or its stall has been reported.
    Off,
}

impl StallWatch {
    /// The watch of a stream that begins to connect.
    pub fn new(now: Instant, stream: &MediaStream, feedback: Arc<dyn Feedback>) -> StallWatch {
        let state = if stream.is_two_way {
            WatchState::Off
        } else {
            WatchState::Waiting(now + STALL_TIMEOUT)
        };
        StallWatch { state, feedback }
    }

    /// Waits for the connection. Audio is queued meanwhile, so a slow handshake is a stall too.
    pub async fn handshake<T>(&mut self, connecting: impl Future<Output = T>) -> T {
        let mut connecting = pin!(connecting);
        if let Some(deadline) = self.poll_timeout() {
            if let Ok(result) = timeout_at(deadline, &mut connecting).await {
                self.confirmed(Instant::now());
                return result;
            }
            self.handle_timeout(deadline);
        }
        connecting.await
    }

    /// The peer has answered a ping.
    pub fn confirmed(&mut self, now: Instant) {
        if matches!(self.state, WatchState::Waiting(_)) {
            self.state = WatchState::Confirmed(now + LISTENER_PING_INTERVAL);
        }
    }

    /// When [`StallWatch::handle_timeout`] is due.
    pub const fn poll_timeout(&self) -> Option<Instant> {
        match self.state {
            WatchState::Waiting(at) | WatchState::Confirmed(at) => Some(at),
            WatchState::Off => None,
        }
    }

    /// Reports a stall if a response is overdue. Returns whether a ping must be sent.
    pub fn handle_timeout(&mut self, now: Instant) -> bool {
        match self.state {
            WatchState::Confirmed(at) if at <= now => {
                self.state = WatchState::Waiting(now + STALL_TIMEOUT);
                true
            }
            WatchState::Waiting(at) if at <= now => {
                self.state = WatchState::Off;
                self.feedback.report(AttachmentEvent::Delayed);
                false
            }
            WatchState::Confirmed(_) | WatchState::Waiting(_) | WatchState::Off => false,
        }
    }
}

/// The time from a listener's pong to its next ping.
const LISTENER_PING_INTERVAL: Duration = Duration::from_millis(200);
/// A listener that takes longer to answer has stalled.
const STALL_TIMEOUT: Duration = Duration::from_secs(1);
