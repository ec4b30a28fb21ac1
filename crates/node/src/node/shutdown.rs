//! Drains and stops a node.

use std::time::Duration;

use call::{CallId, Input};
use machine::museum::planted;

use super::NodeHandle;
use crate::calls::actor::call::Msg;

/// The interval at which a draining node checks whether its calls have ended.
const DRAIN_POLL: Duration = Duration::from_millis(100);
/// The time limit for moving homes.
const MOVE_MAX: Duration = Duration::from_secs(10);
/// The time that calls get to complete their BYE when a drain hangs them up.
const HANGUP_TIMEOUT: Duration = Duration::from_secs(4);

impl NodeHandle {
    /// Stops accepting calls, waits at most `limit` for the live ones to end, then hangs up those that no other node
    /// can adopt.
    pub async fn drain(&self, limit: Duration) {
        let parts = &self.parts;
        // Homes move first, with their calls. Each accepts new calls until it has moved.
        if self.move_homes(limit).await.is_none() {
            tracing::warn!("the homes could not be moved; is there a majority of the nodes?");
        }
        parts.site.readiness.drain();
        let deadline = parts.site.now() + limit;
        while parts.home_controller.lingers()
            || (parts.site.now() < deadline && parts.home_controller.waits_for_remote_ringing())
        {
            parts.site.sleep(DRAIN_POLL).await;
        }
        if self.wait_for_calls(deadline.since(parts.site.now())).await {
            return;
        }
        let cluster = &parts.site.cluster;
        let own = cluster
            .to_yield()
            .filter(|home| home.is_own && cluster.may_send());
        let calls = own
            .map(|home| cluster.adoptability(home.id))
            .unwrap_or_default();
        if calls.movable == 0 || !self.end_calls(calls.staying).await {
            self.end_calls(parts.calls.ids()).await;
        }
    }

    /// Gives the floating homes away, after a wait of at most `limit` for ringing calls. `None` if a commit is overdue.
    async fn move_homes(&self, limit: Duration) -> Option<()> {
        let cluster = &self.parts.site.cluster;
        let home_controller = &self.parts.home_controller;
        self.within(MOVE_MAX, cluster.drain()).await?;
        home_controller.limit_ringing_wait(limit);
        while let Some(home) = cluster.to_yield().filter(|home| !home.is_own) {
            // The options of an operator's drain must not outlast the process's own limit.
            self.parts.site.drain_wait.clear();
            if home_controller.waits_for_ringing(home.id) {
                self.parts.site.sleep(DRAIN_POLL).await;
            } else if !self
                .within(MOVE_MAX, home_controller.hand_over_home())
                .await?
                && !home_controller.waits_for_ringing(home.id)
            {
                break;
            }
        }
        Some(())
    }

    /// Hangs up the given calls. Returns whether the node has no calls at all shortly afterwards.
    async fn end_calls(&self, calls: Vec<CallId>) -> bool {
        if !calls.is_empty() {
            tracing::warn!(calls = calls.len(), "drain: ending the calls that are left");
        }
        for call in calls {
            self.parts
                .calls
                .send(call, Msg::Input(Input::Hangup("node drains")));
        }
        self.wait_for_calls(HANGUP_TIMEOUT).await
    }

    /// Ends the node: actors stop, the log is closed.
    pub async fn stop(&self) {
        self.parts.site.readiness.stop();
        self.parts.transport.flush();
        self.parts.home_controller.leave_cluster().await;
        self.parts.site.cluster.cluster().close().await;
        self.parts.transport.streams.close();
        self.parts.calls.stop();
        self.parts.trunks.stop();
    }

    async fn wait_for_calls(&self, limit: Duration) -> bool {
        let world = &self.parts.site.world;
        let deadline = world.clock.now() + limit;
        while self.parts.calls.len() > 0 {
            // There may have been no majority, or an operator has resumed this node since.
            let mut is_requested = self.parts.site.cluster.is_drain_committed();
            if planted("drain-requested-once") {
                is_requested = true;
            }
            if !is_requested {
                self.within(MOVE_MAX, self.parts.site.cluster.drain()).await;
            }
            // The node's own address moves last, when none of its calls is ringing any more.
            if self.parts.site.cluster.to_yield().is_some() {
                self.within(MOVE_MAX, self.parts.home_controller.hand_over_home())
                    .await;
            }
            if world.clock.now() >= deadline {
                return false;
            }
            world
                .spawn
                .sleep_until(world.clock.now() + DRAIN_POLL)
                .await;
        }
        true
    }
}
