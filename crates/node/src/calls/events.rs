//! Logs and counts the events that calls report.

use call::{CallId, Event};

use crate::lock;
use crate::observe::metrics::{Metrics, add};

/// Logs and counts an event of a call.
pub(super) fn log_event(metrics: &Metrics, id: CallId, event: Event) {
    match event {
        Event::Admitted => {
            add(&metrics.admitted);
            tracing::debug!(call = %id, "admitted");
        }
        Event::Ringing => tracing::debug!(call = %id, "ringing"),
        Event::Answered => {
            add(&metrics.answered);
            tracing::debug!(call = %id, "answered");
        }
        Event::Ended(status) => {
            add(&metrics.ended);
            tracing::debug!(call = %id, status, "ended");
        }
        Event::Refused(status) => {
            metrics.refused(status);
            tracing::debug!(call = %id, status, "refused");
        }
        Event::PeerError(what) => {
            add(&metrics.peer_errors);
            tracing::warn!(call = %id, what, "a peer broke the protocol");
        }
        Event::HostFailed(host, failure) => {
            tracing::debug!(call = %id, %host, ?failure, "a carrier's host has failed")
        }
        Event::ContactSilent { host, .. } => {
            tracing::warn!(call = %id, host = %host.address, "a recorder or a redirect's Contact does not respond, and calls will skip it");
        }
        Event::ContactResponded(host) => {
            tracing::info!(call = %id, host = %host.address, "a recorder or a redirect's Contact responds again")
        }
        Event::GatewayResponded(..) => {}
        Event::Reconnected { from, to } => {
            tracing::debug!(call = %id, %from, to = %to.remote, "a registered peer has another connection");
        }
        Event::Rehomed => {
            add(&metrics.rehomed);
            tracing::info!(call = %id, "both peers accepted the call's new address");
        }
        Event::NotRehomed(side) => {
            add(&metrics.not_rehomed);
            tracing::warn!(call = %id, ?side, "a peer did not accept the call's new address; check that it allows re-INVITEs");
        }
        Event::RetryAfterReceived(host, seconds) => {
            tracing::info!(call = %id, %host, seconds, "the host sent Retry-After; other hosts are tried first");
        }
        Event::PbxFailed(pbx, setback) => {
            let reason = setback.reason();
            tracing::info!(call = %id, %pbx, reason, "a PBX has failed a call; other PBXs are tried first");
        }
        Event::RecorderFailed(why) => {
            lock(&metrics.services).recorders.add(why);
            tracing::warn!(call = %id, why, "a SIPREC recorder has failed");
        }
        Event::BotFailed(why) => lock(&metrics.services).bots.add(why),
        Event::ListenerFailed(why) => lock(&metrics.services).listeners.add(why),
        Event::ListenerStalled => {
            lock(&metrics.services).listener_stalls += 1;
            tracing::warn!(call = %id, "a listen-only stream is stalled; check its receiver");
        }
        Event::ForeignStream(from) => {
            tracing::warn!(call = %id, %from, "dropping the RTP of an earlier call on this port; its sender may have missed a BYE");
        }
        Event::MediaDropped(side, from) => {
            tracing::warn!(call = %id, ?side, %from, "dropping media from an unknown address; if it is the peer's, add it to media.latch_networks");
        }
        Event::OneWayAudio(side) => {
            add(&metrics.one_way_audio);
            tracing::warn!(call = %id, ?side, "one-way audio: no RTP from one side; check its NAT and firewall");
        }
    }
}
