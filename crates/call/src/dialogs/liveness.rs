//! Checks that the peers of a restored call are still in it, since a BYE may have arrived while no node was receiving.
//! A peer that sends no media is probed with an in-dialog OPTIONS; 481, 408 or a timeout means that it has left (RFC
//! 3261 §12.2.1.2).

use std::time::Duration;

use machine::museum::planted;
use machine::{Instant, WallTime};
use record::Side;

use crate::base::hangup::Hangup;
use crate::base::io::RelayChange;
use crate::base::scope::Scope;
use crate::base::sides::Sides;
use crate::dialogs::{Dialogs, Queued};
use crate::media::Media;

/// The wait for media after a restore, and the interval between checks.
const LOOK: Duration = Duration::from_secs(5);

/// The liveness of the peers since the call was restored.
#[derive(Debug)]
pub(crate) struct Liveness {
    /// Until when the call is known to have been up.
    last_alive: WallTime,
    restored: Instant,
    /// Peers that have given no sign of life since.
    unknown: Sides<bool>,
    next_look: Instant,
    /// When a peer that has answered no probe counts as gone.
    deadline: Instant,
}

impl Liveness {
    /// A message or media of a peer has arrived.
    pub fn received(&mut self, side: Side) {
        *self.unknown.of_mut(side) = false;
    }

    /// Notes a peer's response. 100, 408 and 481 prove nothing, since a proxy may have sent them.
    pub fn answered(&mut self, side: Side, status: u16) {
        if !matches!(status, 100 | 408 | 481) {
            self.received(side);
        }
    }

    /// Whether both peers may still talk through the former holder, beyond a split of the link. Then the call keeps its
    /// channels and credit, and that node reports its end.
    fn may_go_on_elsewhere(&self, cx: &Scope) -> bool {
        let limit = cx.context().bindings.kept_elsewhere_for();
        self.unknown.ingress && self.unknown.egress && limit.is_some_and(|it| cx.now() < self.restored + it)
    }

    /// Leaves time for a whole probe after the next check.
    fn postpone(&mut self, cx: &Scope) {
        self.deadline = cx.now() + LOOK * 2 + cx.times().give_up();
    }

    pub fn poll_timeout(&self) -> Instant {
        self.next_look
    }
}

impl Dialogs {
    /// Begins to check the peers of a call that was up at `last_alive`. Legs in `told` get a re-INVITE anyway.
    ///
    /// A message that a process read from a stream but did not commit is lost with it, and is not retransmitted, since
    /// TCP acknowledged it (RFC 3261 §17.1.2.1). A BYE lost like this would leave an orphaned call. So a leg on a stream
    /// is probed as soon as its CSeqs are reserved.
    pub fn check_liveness(&mut self, cx: &Scope, last_alive: WallTime, told: Sides<bool>) {
        if planted("left-unasked") {
            return;
        }
        let (unknown, next_look) = (Sides { ingress: true, egress: true }, cx.now() + LOOK);
        let deadline = next_look + cx.times().give_up();
        self.liveness =
            Some(Box::new(Liveness { last_alive, restored: cx.now(), unknown, next_look, deadline }));

        let on_streams = self.legs.iter().filter(|leg| leg.flow.is_reliable() && !told.of(leg.side()));
        self.queued.extend(on_streams.map(|leg| (leg.side(), Queued::Presence)));
    }

    /// Whether a peer has given no sign of life since the call was restored.
    pub const fn is_checking_liveness(&self) -> bool {
        self.liveness.is_some()
    }

    /// Asks for the relay's packet counters when the next check is due.
    pub fn liveness_timeout(&mut self, cx: &mut Scope) {
        if let Some(liveness) = self.liveness.as_mut().filter(|it| it.next_look <= cx.now()) {
            liveness.next_look = cx.now() + LOOK;
            cx.relay(RelayChange::Count);
        }
    }

    /// Takes those counters. A peer without media gets OPTIONS; past the deadline it counts as gone.
    pub fn counted(&mut self, cx: &mut Scope, media: &Media, has_sent: Sides<bool>) -> Option<Hangup> {
        for side in Side::BOTH {
            let liveness = self.liveness.as_mut()?;
            match self.legs.get(side).filter(|leg| !leg.dialog.is_ended() && !has_sent.of(side)) {
                _ if !liveness.unknown.of(side) => {}
                // Nothing can arrive from it, so its silence proves nothing.
                Some(leg) if cx.awaits_address(leg.flow) => liveness.postpone(cx),
                Some(_) if liveness.may_go_on_elsewhere(cx) => {
                    liveness.postpone(cx);
                    self.ask_presence(cx, side);
                }
                Some(_) if cx.now() < liveness.deadline => self.ask_presence(cx, side),
                // A peer on a stream that need not send media may just not have connected again.
                Some(leg) if !leg.flow.is_reliable() || media.is_expected_from(side) => {
                    return Some(
                        self.backdated(Hangup::silent(side, "no media and no answer to a probe"), side),
                    );
                }
                _ => liveness.received(side),
            }
        }
        self.liveness.take_if(|it| it.unknown == Sides::default());
        None
    }

    /// A peer has left without a BYE that was received. If that was before a restore, the call ended at its last sign
    /// of life.
    pub(super) fn backdated(&self, hangup: Hangup, side: Side) -> Hangup {
        Hangup {
            at: self.liveness.as_ref().filter(|it| *it.unknown.of(side)).map(|it| it.last_alive),
            ..hangup
        }
    }
}
