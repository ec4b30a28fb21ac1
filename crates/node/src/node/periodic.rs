//! The periodic tasks of a running node.

use std::sync::Arc;
use std::time::Duration;

use call::Input;

use crate::admission::relay_room;
use crate::calls::actor::call::Msg;
use crate::calls::paid_calls;
use crate::calls::suspended_calls::SuspendedCalls;
use crate::parts::Parts;
use crate::status::addresses;
use crate::status::port_shortages::PortShortages;
use crate::takeover::moved_sources::MovedSources;

/// The interval at which relay events are polled and scheduling delay is measured.
const TICK: Duration = Duration::from_millis(40);
/// The interval of periodic maintenance.
const HOUSEKEEPING: Duration = Duration::from_millis(250);

/// Starts the background tasks.
pub(super) fn spawn_all(parts: &Arc<Parts>) {
    let spawn = &parts.site.world.spawn;
    spawn.spawn("lease", Box::pin(enforce_lease(parts.clone())));
    spawn.spawn("tick", Box::pin(tick(parts.clone())));
    spawn.spawn("report", Box::pin(parts.reporter.clone().report()));
    spawn.spawn("housekeeping", Box::pin(housekeeping(parts.clone())));
    spawn.spawn(
        "evacuate",
        Box::pin(parts.home_controller.clone().evacuate()),
    );
    let reporter = parts.reporter.clone();
    spawn.spawn(
        "reachability",
        Box::pin(async move { reporter.health.probe().await }),
    );
    if parts.site.config.has_hooks() {
        let checks = parts.reporter.hook_checks.clone();
        spawn.spawn("hook check", Box::pin(checks.repeat()));
    }
    let streams = parts.transport.streams.clone();
    spawn.spawn("tcp sweep", Box::pin(async move { streams.sweep().await }));
}

/// Enforces the lease periodically. Never returns.
async fn enforce_lease(parts: Arc<Parts>) {
    let mut timer = parts.site.world.spawn.clone().timer();
    loop {
        // This runs before the lease restores the addresses, so held messages are sent one check later.
        parts.transport.check_held();
        if parts.lease.propagate() {
            parts.emergencies.propose_stored();
        }
        let due = parts.site.now().next_tick(parts.lease.check_interval());
        timer.sleep_until(due).await;
    }
}

/// Measures scheduling delay and the relay's load, watches free ports and other homes, and passes relay events and queue turns to their calls. Never returns.
async fn tick(parts: Arc<Parts>) {
    let mut events = Vec::new();
    let mut moved_sources = MovedSources::default();
    let mut measure_relay_at = parts.site.now();
    let mut timer = parts.site.world.spawn.clone().timer();
    loop {
        let due = parts.site.now().next_tick(TICK);
        timer.sleep_until(due).await;
        parts.overload.tick(due);
        if due >= measure_relay_at {
            parts.overload.measure_relay();
            measure_relay_at = due + relay_room::INTERVAL;
        }
        parts.calls.tick();
        moved_sources.check(&parts.switch);
        parts.switch.follow_handed_invites();
        parts.switch.repeat_stream_requests();
        parts
            .transport
            .repeat_forwarded(|call| parts.calls.has(call));
        // Without a lease, a floating home's ports may be another process's already.
        let has_lease = parts.site.cluster.may_send();
        for home in parts.homes.all() {
            if has_lease || parts.site.config.is_own(home.media) {
                home.ports.refresh_watch(parts.site.now());
            }
        }
        if !parts.calls.common.sessions.is_empty() {
            parts.site.world.relay.poll_events(&mut events);
            for event in events.drain(..) {
                parts.calls.common.sessions.handle_event(event);
            }
            for call in parts.site.cluster.read(cluster::State::queue_turns) {
                parts.calls.send(call, Msg::Input(Input::QueueTurn));
            }
        }
    }
}

/// Runs periodic maintenance. Never returns.
async fn housekeeping(parts: Arc<Parts>) {
    let site = &parts.site;
    let mut suspended_calls = SuspendedCalls::default();
    let mut port_shortages = PortShortages::default();
    loop {
        let due = site.now().next_tick(HOUSEKEEPING);
        site.world.spawn.sleep_until(due).await;
        site.follow_clocks(parts.reporter.clocks().survey());
        parts.responses.expire(site.now());
        parts.transport.expire();
        addresses::report(site, &parts.home_controller.failed);
        parts.home_controller.hand_over_home().await;
        if !parts.home_controller.has_departed() {
            site.report_impairment();
            if !site.health.is_disconnected() {
                site.cluster.reclaim().await;
            }
            site.cluster.cluster().set_placement(&site.config.seat);
        }
        parts.home_controller.end_reservations();
        parts.home_controller.note_holders();
        parts.trunks.reconcile();
        parts
            .trunks
            .probe_contacts(&parts.calls.common.silent_contacts);
        if !site.config.is_witness {
            parts.source_names.refresh();
            parts.shared_names.share();
        }
        parts.signing.refresh();
        parts.refusals.report();
        port_shortages.log(site, &parts.homes);
        paid_calls::enforce(site, &parts.calls);
        suspended_calls.tick(site, &parts.calls);
        parts.calls.common.kept_ends.report(site, &parts.calls);
        parts.calls.common.closed.report(site);
        site.readiness.set_drained(site.cluster.is_drained());
        if site.cluster.cluster().is_removed() && !site.cluster.may_send() {
            parts.leave();
        }
        let writable = site.cluster.is_writable();
        if site.readiness.set_writable(writable) {
            tracing::warn!(writable, health = ?site.cluster.cluster().health(), "the log's writability changed; new calls are accepted only while it is writable");
        }
    }
}
