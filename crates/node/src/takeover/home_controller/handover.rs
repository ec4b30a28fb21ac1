//! Planned moves: gives a home to another node when the cluster rebalances, a network fails, or this node stops.

use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use call::{CallId, HomeId};
use machine::Instant;
use machine::museum::planted;

use super::{HomeController, Release};
use crate::lock;
use crate::site::drain_wait::RINGING_WAIT;
use crate::site::home::Home;
use crate::site::replica::Leaving;

/// Before a home is released, the time to wait for abandoned INVITEs whose callee may still ring, and for re-INVITEs
/// that have begun since the move was decided.
const OPEN_ENDS_MAX: Duration = Duration::from_secs(1);
const OPEN_ENDS_POLL: Duration = Duration::from_millis(20);
/// The number of rounds of waiting for its calls' proposals. The outcome of one can cause another.
const LAST_ROUNDS: usize = 2;
/// The time for which an unacknowledged rejection delays releasing an address: it has been sent three times by then
/// (RFC 3261 §17.2.1).
const REFUSALS_MAX: Duration = Duration::from_secs(2);
/// The time in which other nodes commit that the same failure of a network has hit them too. Calls at a node's own address
/// stay until then, since a move can lose those that ring.
const OTHERS_REPORT_WITHIN: Duration = Duration::from_millis(200);

impl HomeController {
    /// Hands a home to the node that should have it: stops sending first, then commits that it is free. Calls of a
    /// floating home are unaffected; those of this node's own address are adopted by other nodes, which send a
    /// re-INVITE. False if the home stays.
    pub(crate) async fn hand_over_home(&self) -> bool {
        let _one_at_a_time = self.moves.handover.lock().await;
        // The last attempt may have been given up halfway.
        self.site.readiness.set_closing(false);
        let mut leaving = self.site.cluster.to_yield();
        if leaving.is_none()
            && self.site.health.disconnected_for(self.site.now()) >= Some(OTHERS_REPORT_WITHIN)
        {
            leaving = self.site.cluster.to_evacuate();
        }
        let Some(Leaving { id, epoch, is_own }) = leaving else {
            *lock(&self.moves.movable_since) = None;
            *lock(&self.moves.ringing_until) = None;
            self.site.drain_wait.end();
            return false;
        };
        let must_wait = if is_own {
            self.site.drain_wait.end();
            !self.may_close(id) || self.waits_for_remote_ringing() || self.waits_for_reinvites(id)
        } else {
            self.waits_for_ringing(id)
        };
        if must_wait {
            return false;
        }
        self.site.readiness.set_closing(is_own);
        // The next holder then finds all calls in the main group, and need not wait for a shard.
        self.site.cluster.cluster().shards().gather(id).await;
        if planted("yielding-home-left-early") {
            *lock(&self.moves.yielding) = Some(id);
        }
        self.quiesce(id).await;
        // Not sooner: `reconcile_homes` leaves such a home whenever any other moves.
        *lock(&self.moves.yielding) = Some(id);
        // A hook takes long to move the address, and peers send here meanwhile.
        if let Some(home) = self.homes.get(id)
            && home.has_hook
        {
            home.linger();
        }
        self.leave(id, Release::Planned).await;
        let moved = self.site.cluster.yield_home(id, epoch).await;
        *lock(&self.moves.yielding) = None;
        self.site.readiness.set_closing(false);
        self.site.drain_wait.end();
        if !moved {
            tracing::info!("no other node can take the home, so it stays here");
        }
        self.wake();
        moved
    }

    /// Gives the homes away as soon as a network fails, since their calls are silent meanwhile. Never returns.
    pub(crate) async fn evacuate(self: Arc<HomeController>) {
        loop {
            self.site.health.disconnected.notified().await;
            if self.has_departed() {
                continue;
            }
            self.site.report_impairment();
            // The homes to yield follow from the state, so the report must be applied first.
            self.site.cluster.barrier().await;
            while self.hand_over_home().await {}
            self.site.sleep(OTHERS_REPORT_WITHIN).await;
            while self.hand_over_home().await {}
        }
    }

    /// Whether the move of a floating home waits for calls on its connections that ring or have an open re-INVITE.
    pub(crate) fn waits_for_ringing(&self, id: HomeId) -> bool {
        let Some(home) = self.homes.get(id) else {
            return false;
        };
        // A node that refuses new calls must not keep the address.
        if self.site.is_impaired() || self.site.readiness.is_draining() {
            return false;
        }
        let now = self.site.now();
        let ordered = self.site.drain_wait.begin(now, id);
        if now >= ordered.unwrap_or_else(|| self.limit_ringing_wait(RINGING_WAIT)) {
            return false;
        }
        let forwarding = &self.switch.forwarding;
        if forwarding.has_ringing(|flow| flow.is_reliable() && home.listens_at(flow.local)) {
            return true;
        }
        if self.has_open_reinvite(&home) {
            return true;
        }
        let connections = lock(&self.switch.transport.connection_calls);
        connections
            .at(|local| home.listens_at(local))
            .any(|call| self.calls.is_in_setup(call) || (home.spreads() && self.is_ringing(call)))
    }

    /// Whether a call of any node is unanswered.
    fn is_ringing(&self, call: CallId) -> bool {
        self.site.cluster.read(|state| {
            state
                .live_call(call)
                .is_some_and(|live| live.answered_at().is_none())
        })
    }

    /// Whether this node keeps its own address for a re-INVITE on its connections.
    fn waits_for_reinvites(&self, id: HomeId) -> bool {
        let Some(home) = self.homes.get(id) else {
            return false;
        };
        self.has_open_reinvite(&home) && self.site.now() < self.limit_ringing_wait(RINGING_WAIT)
    }

    /// Whether a call on a home's connections is passing a re-INVITE on. Sofia-SIP fails its re-INVITE when the
    /// connection ends, and then sends BYE.
    fn has_open_reinvite(&self, home: &Home) -> bool {
        // This node may be unable to complete it.
        if self.site.is_impaired() {
            return false;
        }
        let calls: Vec<_> = lock(&self.switch.transport.connection_calls)
            .at(|local| home.listens_at(local))
            .collect();
        calls
            .into_iter()
            .filter_map(|call| self.site.cluster.record(call))
            .any(|record| record.reinvite.is_some())
    }

    /// Whether this node keeps its own address for the calls of other nodes that ring from there. The wait is limited,
    /// because new ones come for as long as a peer is registered at that address.
    pub(crate) fn waits_for_remote_ringing(&self) -> bool {
        !self.site.health.is_disconnected()
            && self
                .switch
                .forwarding
                .has_ringing(|flow| self.site.config.is_own(flow.local.ip()))
            && self.site.now() < self.limit_ringing_wait(RINGING_WAIT)
    }

    /// Limits the wait for ringing calls to `limit` from now. Returns its deadline.
    pub(crate) fn limit_ringing_wait(&self, limit: Duration) -> Instant {
        let latest = self.site.now() + limit.min(RINGING_WAIT);
        let mut until = lock(&self.moves.ringing_until);
        let end = until.map_or(latest, |until| until.min(latest));
        *until = Some(end);
        end
    }

    /// Whether this node's own address may be released: no call begins or rings there, and every party accepts the
    /// re-INVITE of an adopting node. Until then its calls are left to end by themselves, unless its link is dead.
    fn may_close(&self, home: HomeId) -> bool {
        let readiness = &self.site.readiness;
        let cluster = &self.site.cluster;
        let now = self.site.now();
        if self.site.health.is_disconnected() {
            return true;
        }
        let may_move =
            (readiness.is_drained() || readiness.is_draining()) && !self.has_staying_call(home);
        // A call in set-up without a record is about to get one, or was rejected and waits for its ACK.
        let mut since = lock(&self.moves.movable_since);
        *since = (may_move && cluster.may_send()).then(|| since.unwrap_or(now));
        let has_waited = since.is_some_and(|at| now.since(at) >= REFUSALS_MAX);
        if planted("refusal-holds-the-home") {
            return may_move && self.calls.in_setup() == 0;
        }
        may_move && (self.calls.in_setup() == 0 || has_waited)
    }

    /// Whether a home has a call that no other could adopt without loss.
    fn has_staying_call(&self, home: HomeId) -> bool {
        if planted("drain-moves-ringing-call") {
            return false;
        }
        let known = *lock(&self.moves.staying_call);
        let staying = self.site.cluster.staying_call(home, known);
        *lock(&self.moves.staying_call) = staying;
        staying.is_some()
    }

    /// Stops receiving at a home, waits for pending proposals to be applied, and sends the resulting messages.
    /// Otherwise a BYE whose end is committed would get 481 from the next holder.
    async fn quiesce(&self, id: HomeId) {
        if planted("sentences-cut-short") {
            return;
        }
        let Some(home) = self.homes.get(id) else {
            return;
        };
        let deadline = self.site.now() + OPEN_ENDS_MAX;
        while (home.has_open_ends() || self.has_open_reinvite(&home))
            && self.site.now() < deadline
            && !self.site.health.is_disconnected()
        {
            if planted("abandoned-callee-left") {
                break;
            }
            self.site.sleep(OPEN_ENDS_POLL).await;
        }
        self.transport
            .streams
            .ignore_attempts(|local| home.listens_at(local));
        // Connections that are established already are accepted, so that they are closed with the others.
        tokio::task::yield_now().await;
        home.stop_receiving();
        for _ in 0..LAST_ROUNDS {
            self.calls.settle().await;
            self.site.cluster.barrier().await;
        }
        self.calls.settle().await;
    }

    /// Handles the removal of this node: it stops sending and gives up its homes.
    pub(crate) fn depart(self: &Arc<HomeController>) {
        self.site.readiness.leave();
        let controller = self.clone();
        let task = async move {
            tracing::info!(
                "this node is being removed from the cluster: it takes no calls any more"
            );
            controller.leave_cluster().await;
        };
        self.site.spawn("depart", task);
    }

    /// Whether this node has announced that it stops, and so requests no more homes.
    pub(crate) fn has_departed(&self) -> bool {
        self.moves.departed.load(Ordering::Relaxed)
    }

    /// Releases all homes and announces that this node stops. Only the first call has an effect.
    pub(crate) async fn leave_cluster(&self) {
        self.site.readiness.drain();
        if self.moves.departed.swap(true, Ordering::Relaxed) {
            return;
        }
        let has_others = self.site.cluster.read(|state| state.nodes().len() > 1);
        if !has_others {
            return;
        }
        for home in self.homes.all() {
            self.leave(home.id, Release::Planned).await;
        }
        if !self.site.cluster.cluster().leave().await {
            tracing::info!(
                "could not announce the shutdown; the other nodes will detect it by timeout"
            );
        }
    }
}
