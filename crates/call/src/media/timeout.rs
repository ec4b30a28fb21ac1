//! Ends an answered call whose media has stopped in both directions (`media.timeout`).
//!
//! The call asks the relay for the time of the last packet several times per timeout, and adds up the intervals without one. Only
//! an interval that this node has observed counts, so a paused process, a lost lease or a takeover does not use up the time.

use std::time::Duration;

use machine::Instant;
use record::Side;
use record::reason::MEDIA_TIMEOUT;
use sdp::{Direction, MediaKind, Session};

use crate::base::call_context::{CallContext, CallTimer};
use crate::base::hangup::Hangup;
use crate::base::io::RelayChange;
use crate::media::Media;

/// The time without media of one call.
#[derive(Debug)]
pub(super) struct Inactivity {
    limit: Duration,
    /// The last packet, or the last offer and answer if that is later.
    last_alive: Instant,
    /// The observed time without a packet, as of the last check.
    observed: Duration,
}

impl Inactivity {
    /// The time from one check to the next.
    fn interval(&self) -> Duration {
        (self.limit / CHECKS).min(self.limit.saturating_sub(self.observed))
    }
}

impl Media {
    /// Starts the timeout again after an offer and answer, or stops it. `is_bridged`: the call has two peers.
    pub(super) fn restart_timeout(&mut self, cx: &mut CallContext, is_bridged: bool) {
        self.inactivity = None;
        if let Some(limit) = cx.media_timeout()
            && is_bridged
            && self.may_time_out
            && self.holds_ports()
            && !self.is_on_hold()
            && !self.is_held_by_order
        {
            self.inactivity = Some(Box::new(Inactivity {
                limit: limit.clamp(LIMIT_MIN, LIMIT_MAX),
                last_alive: cx.now(),
                observed: Duration::ZERO,
            }));
        }
        match &self.inactivity {
            Some(inactivity) => cx.set_timer(CallTimer::MediaTimeout, inactivity.interval()),
            None => cx.timers().clear(CallTimer::MediaTimeout),
        }
    }

    /// Forgets the time without media, because packets may not have reached this node.
    pub fn interrupt_timeout(&mut self, cx: &mut CallContext, now: Instant) {
        if cx.is_answered()
            && let Some(inactivity) = &mut self.inactivity
        {
            inactivity.observed = Duration::ZERO;
            cx.timers()
                .set(CallTimer::MediaTimeout, now + inactivity.interval());
        }
    }

    /// A check is due. `is_suspended`: the peers may not know where to send yet.
    pub fn check_timeout(&mut self, cx: &mut CallContext, is_suspended: bool) {
        if is_suspended {
            self.interrupt_timeout(cx, cx.now())
        } else {
            cx.relay(RelayChange::LastPacket)
        }
    }

    /// Takes the relay's answer to a check. The hangup is dated back to the last packet.
    pub fn last_packet(&mut self, cx: &mut CallContext, last: Option<Instant>) -> Option<Hangup> {
        if !cx.is_answered() {
            return None;
        }
        let inactivity = self.inactivity.as_mut()?;
        inactivity.observed = match last.filter(|last| *last > inactivity.last_alive) {
            Some(last) => {
                inactivity.last_alive = last;
                cx.now().since(last).min(inactivity.limit / CHECKS)
            }
            None => inactivity.observed + inactivity.interval(),
        };
        if inactivity.observed < inactivity.limit {
            cx.set_timer(CallTimer::MediaTimeout, inactivity.interval());
            return None;
        }
        Some(Hangup {
            at: Some(cx.wall_at(inactivity.last_alive)),
            ..Hangup::ours(MEDIA_TIMEOUT)
        })
    }

    /// Whether a side's peer has relayed audio that nobody holds. `is_bridged`: the call has two peers.
    pub fn expects_audio(&self, side: Side, is_bridged: bool) -> bool {
        self.holds_ports()
            && self.has_open_audio(side)
            && (!is_bridged || self.has_open_audio(side.other()))
    }

    fn has_open_audio(&self, side: Side) -> bool {
        let body = self.theirs(side);
        let Ok(session) = Session::parse(&body) else {
            return false;
        };
        session
            .media()
            .iter()
            .any(|media| media.kind() == MediaKind::Audio && is_open(media))
    }

    /// Whether no stream is `sendrecv` at both peers.
    fn is_on_hold(&self) -> bool {
        let bodies = Side::BOTH.map(|side| self.theirs(side));
        let [Ok(caller), Ok(callee)] = bodies.each_ref().map(|body| Session::parse(body)) else {
            return true;
        };
        !caller
            .media()
            .iter()
            .zip(callee.media())
            .any(|(caller, callee)| is_open(caller) && is_open(callee))
    }
}

fn is_open(media: &sdp::Media<'_>) -> bool {
    media.is_active() && media.direction() == Direction::SendRecv
}

/// The number of checks per timeout.
const CHECKS: u32 = 4;
const LIMIT_MIN: Duration = Duration::from_secs(1);
/// Keeps deadlines within the range of the clock.
const LIMIT_MAX: Duration = Duration::from_secs(365 * 86_400);
