//! Checks that the peers of an answered call are still in it, after a takeover or the loss of a connection. A BYE may
//! have been lost then. A peer on a stream, or one that sends no media, is probed with an in-dialog OPTIONS; 481, 408 or a
//! timeout means that it has left (RFC 3261 §12.2.1.2).

use std::time::Duration;

use machine::museum::planted;
use machine::{Instant, WallTime};
use record::Side;
use record::reason::PROBE_UNANSWERED;

use crate::base::call_context::CallContext;
use crate::base::hangup::Hangup;
use crate::base::io::RelayChange;
use crate::base::sides::Sides;
use crate::dialogs::reachability::connection_wait::CONNECTION_WAIT_MAX;
use crate::dialogs::{Dialogs, Queued};
use crate::media::Media;

/// The checks of a call's peers.
#[derive(Debug)]
pub(crate) struct Liveness {
    /// Absent for a peer that is not in doubt.
    checks: Sides<Option<Check>>,
    /// When the call was restored, if it was.
    restored: Option<Instant>,
    next_check: Instant,
}

/// The check of one peer.
#[derive(Clone, Copy, Debug)]
struct Check {
    /// Media that arrives from this time on is a sign of life.
    began: Instant,
    /// Until when the peer is known to have been in the call.
    last_alive: WallTime,
    /// Whether it has given no sign of life since `began`.
    is_unknown: bool,
    /// When it is probed, whatever signs it has given before.
    probe_at: Option<Instant>,
    /// When it counts as gone, if it has answered no probe.
    deadline: Instant,
}

impl Liveness {
    /// A message of a peer has arrived.
    pub fn received(&mut self, cx: &CallContext, side: Side) {
        if let Some(check) = self.checks.of_mut(side) {
            check.is_unknown = false;
            check.last_alive = cx.wall();
        }
    }

    /// Notes a peer's response. 100, 408 and 481 prove nothing, since a proxy may have sent them.
    pub fn answered(&mut self, cx: &CallContext, side: Side, status: u16) {
        if !matches!(status, 100 | 408 | 481) {
            self.received(cx, side);
        }
    }

    fn is_unknown(&self, side: Side) -> bool {
        self.checks.of(side).is_some_and(|check| check.is_unknown)
    }

    /// Whether both peers may still exchange media through the former holder, beyond a split of the link. Then the call keeps its
    /// channels and credit, and that node reports its end.
    fn may_continue_elsewhere(&self, cx: &CallContext) -> bool {
        let Some((restored, limit)) = self.restored.zip(cx.context().status.floating_retention())
        else {
            return false;
        };
        self.is_unknown(Side::Ingress)
            && self.is_unknown(Side::Egress)
            && cx.now() < restored + limit
    }

    /// Leaves time for a whole probe after the next check.
    fn postpone(&mut self, cx: &CallContext) {
        for side in Side::BOTH {
            if let Some(check) = self.checks.of_mut(side) {
                check.deadline = cx.now() + CHECK_INTERVAL * 2 + cx.times().give_up();
            }
        }
    }

    /// Postpones the probes of a call that is kept without a lease. A successor may have used higher CSeqs.
    fn await_lease(&mut self, cx: &CallContext) {
        self.postpone(cx);
        for side in Side::BOTH {
            if let Some(check) = self.checks.of_mut(side)
                && let Some(at) = &mut check.probe_at
            {
                *at = (*at).max(cx.now() + PROBE_POSTPONED);
            }
        }
    }

    pub fn poll_timeout(&self) -> Instant {
        let probes = Side::BOTH
            .into_iter()
            .filter_map(|side| self.checks.of(side).as_ref()?.probe_at);
        probes.fold(self.next_check, Instant::min)
    }
}

impl Check {
    fn new(cx: &CallContext, last_alive: WallTime, probe_at: Option<Instant>) -> Check {
        let deadline = cx.now() + CHECK_INTERVAL + cx.times().give_up();
        Check {
            began: cx.now(),
            last_alive,
            is_unknown: true,
            probe_at,
            deadline,
        }
    }

    /// Takes the time of the peer's last packet. `is_expected`: it would send media while it is in the call.
    fn note_packet(&mut self, cx: &CallContext, at: Instant, is_expected: bool) {
        if at >= self.began {
            self.is_unknown = false;
            self.last_alive = self.last_alive.max(cx.wall_at(at));
        } else if self.is_unknown && is_expected && self.began.since(at) <= UNNOTICED_MAX {
            // It may have hung up long before the loss of its connection showed here.
            self.last_alive = self.last_alive.min(cx.wall_at(at));
        }
    }
}

impl Dialogs {
    /// Begins to check the peers of a restored call that was up at `last_alive`. Legs in `reinvited` get a re-INVITE anyway.
    ///
    /// A message that a process read from a stream but did not commit is lost with it, and is not retransmitted, since
    /// TCP acknowledged it (RFC 3261 §17.1.2.1). A BYE lost like this would leave an orphaned call. So a leg on a stream
    /// is probed as soon as its CSeqs are reserved.
    pub fn check_liveness(
        &mut self,
        cx: &CallContext,
        last_alive: WallTime,
        reinvited: Sides<bool>,
    ) {
        if planted("left-unasked") {
            return;
        }
        let on_stream = Sides::from_fn(|side| {
            self.legs
                .get(side)
                .is_some_and(|leg| leg.flow.is_reliable())
                && !reinvited.of(side)
        });
        // The first probe may arrive before the peer has noticed the end of its old connection.
        let checks = Sides::from_fn(|side| {
            let probe_at = on_stream.of(side).then(|| cx.now() + RESET_WITHIN);
            Some(Check::new(cx, last_alive, probe_at))
        });
        self.liveness = Some(Box::new(Liveness {
            checks,
            restored: Some(cx.now()),
            next_check: cx.now() + CHECK_INTERVAL,
        }));
        for side in Side::BOTH.into_iter().filter(|side| *on_stream.of(*side)) {
            // A caller that lacks its 200 may be sending a second INVITE, and would respond with 481 until that is taken.
            if side == Side::Egress || !self.awaits_ack() {
                self.queued.push((side, Queued::Presence));
            }
        }
    }

    /// The caller has sent a second INVITE. It has left the dialog in which it was probed, but not the call.
    pub(in crate::dialogs) fn end_caller_check(&mut self) {
        self.exchanges.forget_probes(Side::Ingress);
        if let Some(liveness) = &mut self.liveness {
            liveness.checks.ingress = None;
        }
    }

    /// Probes the peer of a side after `delay`. Its connection is lost, or was while the call rang.
    pub fn check_peer(&mut self, cx: &CallContext, side: Side, delay: Duration) {
        let new = || {
            Box::new(Liveness {
                checks: Sides::default(),
                restored: None,
                next_check: cx.now() + CHECK_INTERVAL,
            })
        };
        let probe_at = cx.now() + delay;
        match self.liveness.get_or_insert_with(new).checks.of_mut(side) {
            Some(check) if check.is_unknown => {
                check.probe_at = Some(check.probe_at.map_or(probe_at, |at| at.min(probe_at)));
            }
            check => *check = Some(Check::new(cx, cx.wall(), Some(probe_at))),
        }
    }

    /// Whether a peer has given no sign of life since the call was restored, or since it lost its connection.
    pub fn is_checking_liveness(&self) -> bool {
        self.liveness
            .as_ref()
            .is_some_and(|liveness| Side::BOTH.into_iter().any(|side| liveness.is_unknown(side)))
    }

    /// Asks for the times of the peers' last packets when a check or a probe is due.
    pub fn liveness_timeout(&mut self, cx: &mut CallContext, media: &Media) {
        let Some(liveness) = self
            .liveness
            .as_mut()
            .filter(|liveness| liveness.poll_timeout() <= cx.now())
        else {
            return;
        };
        liveness.next_check = cx.now() + CHECK_INTERVAL;
        // An emergency call may have no record, and so no other owner.
        if !cx.context().status.has_lease() && !cx.is_emergency() {
            return liveness.await_lease(cx);
        }
        let mut due = Vec::new();
        for side in Side::BOTH {
            let Some(check) = liveness.checks.of_mut(side) else {
                continue;
            };
            if check.probe_at.is_none_or(|at| at > cx.now()) {
                continue;
            }
            if cx.is_answered() {
                if !check.is_unknown {
                    *check = Check::new(cx, check.last_alive, None);
                }
                check.probe_at = None;
                due.push(side);
            } else {
                // The answer is being committed, or a flow is dialling.
                *check = Check::new(cx, check.last_alive, Some(cx.now() + PROBE_POSTPONED));
            }
        }
        for side in due {
            // An ACK has no response, so nothing else repeats one that was sent before the entry's next holder was ready.
            if cx.context().entry.is_some() {
                self.repeat_recent_acks(cx, media, side);
            }
            self.probe_peer(cx, side);
        }
        cx.relay(RelayChange::Count);
    }

    /// Takes those times. A peer without media gets OPTIONS; past its deadline it counts as gone.
    pub fn counted(
        &mut self,
        cx: &mut CallContext,
        media: &Media,
        last_packet: Sides<Option<Instant>>,
    ) -> Option<Hangup> {
        for side in Side::BOTH {
            let liveness = self.liveness.as_mut()?;
            let Some(check) = liveness.checks.of_mut(side) else {
                continue;
            };
            if let Some(at) = *last_packet.of(side) {
                check.note_packet(cx, at, media.is_expected_from(side));
            }
            let check = *check;
            if !check.is_unknown || check.probe_at.is_some() || cx.now() < check.began + MEDIA_WAIT
            {
                continue;
            }
            match self.legs.get(side).filter(|leg| !leg.dialog.is_ended()) {
                // Nothing can arrive from it, so its silence proves nothing.
                Some(leg) if cx.awaits_address(leg.flow) => liveness.postpone(cx),
                Some(_) if liveness.may_continue_elsewhere(cx) => {
                    liveness.postpone(cx);
                    self.probe_peer(cx, side);
                }
                Some(_) if cx.now() < check.deadline => self.probe_peer(cx, side),
                // Only this peer can open a connection, and it may hold the call without media.
                Some(leg)
                    if leg.flow.is_reliable()
                        && leg.binding.is_some()
                        && cx.now() < check.deadline + CONNECTION_WAIT_MAX =>
                {
                    self.probe_peer(cx, side);
                }
                // A peer on a stream that need not send media may just not have connected again.
                Some(leg) if !leg.flow.is_reliable() || media.is_expected_from(side) => {
                    return Some(self.backdated(Hangup::silent(side, PROBE_UNANSWERED), side));
                }
                _ => liveness.received(cx, side),
            }
        }
        let is_settled = |check: &Option<Check>| {
            check.is_none_or(|check| !check.is_unknown && check.probe_at.is_none())
        };
        self.liveness.take_if(|liveness| {
            is_settled(&liveness.checks.ingress) && is_settled(&liveness.checks.egress)
        });
        None
    }

    /// A peer has left without a BYE that was received. If it was in doubt, the call ended at its last sign of life.
    pub fn backdated(&self, hangup: Hangup, side: Side) -> Hangup {
        let check = self
            .liveness
            .as_ref()
            .and_then(|liveness| *liveness.checks.of(side));
        Hangup {
            at: check
                .filter(|check| check.is_unknown)
                .map(|check| check.last_alive),
            ..hangup
        }
    }
}

/// The interval between checks of the media of a peer in doubt.
const CHECK_INTERVAL: Duration = Duration::from_secs(5);
/// The time for which a peer may be without media before that causes a probe.
const MEDIA_WAIT: Duration = Duration::from_secs(4);
/// By this time after a takeover, the former holder's connections are reset, and the peers have acted on that.
pub(crate) const RESET_WITHIN: Duration = Duration::from_secs(2);
const PROBE_POSTPONED: Duration = Duration::from_secs(1);
/// TCP keep-alives find a lost connection within this time.
const UNNOTICED_MAX: Duration = Duration::from_secs(60);
