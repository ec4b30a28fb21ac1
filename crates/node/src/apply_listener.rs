//! Routes the cluster's callbacks (applied batches, and frames from other nodes) to the parts of the node that they
//! concern.

use std::sync::{Arc, OnceLock, Weak};

use call::{CallId, CallRecord, Input, NodeId};
use cluster::{Applied, Batch, Command, Delta, FrameSink, Outcome};
use machine::museum::planted;

use crate::calls::actor::call::Msg;
use crate::lock;
use crate::messages::NodeMessage;
use crate::messages::traces::{Subject, TraceQuery, TraceReply};
use crate::observe::call_watch::CallChange;
use crate::observe::metrics::add;
use crate::parts::Parts;

/// Receives the cluster's callbacks, and forwards them once the node's parts are attached.
#[derive(Clone, Default)]
pub(crate) struct ApplyListener(Arc<OnceLock<Weak<Parts>>>);

impl ApplyListener {
    /// Forwards all further callbacks to `parts`.
    pub(crate) fn attach(&self, parts: &Arc<Parts>) {
        // Attached once; a second node would have a listener of its own.
        let _ = self.0.set(Arc::downgrade(parts));
    }

    fn parts(&self) -> Option<Arc<Parts>> {
        self.0.get()?.upgrade()
    }
}

impl Applied for ApplyListener {
    fn outcomes(&mut self, batch: &Batch, outcomes: Vec<Outcome>) {
        let Some(parts) = self.parts() else { return };
        for (command, outcome) in batch.commands.iter().zip(outcomes) {
            if let (Command::Call { call, .. }, Outcome::Call(outcome)) = (command, outcome) {
                parts.calls.applied(*call, outcome);
            }
        }
    }

    fn deltas(&mut self, _: u64, deltas: &[Delta]) {
        let mut ended = None;
        for delta in deltas {
            let Some(parts) = self.parts() else { return };
            match delta {
                Delta::Call(record) => parts
                    .site
                    .call_watch
                    .publish(|| CallChange::Changed(record.clone())),
                Delta::Summary(summary) => parts
                    .site
                    .call_watch
                    .publish(|| CallChange::Summary(summary.clone())),
                Delta::Presence(change) => parts
                    .site
                    .call_watch
                    .publish(|| CallChange::Presence(change.clone())),
                Delta::Cdr(seq, cdr) => {
                    parts
                        .site
                        .call_watch
                        .publish(|| CallChange::Recorded(*seq, cdr.clone()));
                }
                _ => {}
            }
            match delta {
                Delta::Resources(resources) => {
                    parts.source_names.publish();
                    if let Some(archive) = parts.site.archive() {
                        archive.reconfigure(resources);
                    }
                    if planted("lowered-limit-drops-calls")
                        && parts.site.cluster.is_beyond_a_limit()
                    {
                        for call in parts.calls.ids() {
                            parts.calls.hang_up(call);
                        }
                    }
                }
                Delta::Retired(resources) => crate::world::drop_in_background(resources.clone()),
                Delta::HomeMoved { from, to, .. } => {
                    if from.is_some() && *to == Some(parts.site.cluster.node()) {
                        add(&parts.site.metrics.takeovers);
                    }
                    parts.home_controller.wake();
                }
                Delta::Availability(node) if *node == parts.site.cluster.node() => {
                    parts.site.drain_wait.clear();
                }
                Delta::DrainOptions(node, options) if *node == parts.site.cluster.node() => {
                    parts.site.drain_wait.set(*options);
                }
                Delta::Evicted(_) => add(&parts.site.metrics.evictions),
                Delta::CallEnded(record) => ended = Some(record),
                Delta::Cdr(_, cdr) if cdr.node_end == parts.site.cluster.node() => {
                    lock(&parts.site.metrics.tally).add(cdr);
                    parts.unmatched.note(parts.site.now(), cdr);
                    parts.site.ended_calls.publish(cdr, ended);
                    if let Some(archive) = parts.site.archive().filter(|archive| archive.is_on()) {
                        archive.end(cdr, &parts.site.cluster.resources());
                    }
                }
                Delta::ClosingMoved(_) if planted("adopted-end-unattended") => {}
                Delta::ClosingMoved(home) => parts.home_controller.adopt_closing(*home),
                Delta::Shards => parts.home_controller.wake(),
                Delta::HandedOver(record) if parts.calls.has(record.id) => {
                    parts.calls.send(record.id, Msg::Wake);
                }
                Delta::Adopted { record, .. } | Delta::HandedOver(record) => {
                    parts.home_controller.adopt(record)
                }
                Delta::Removed(node) if *node == parts.site.cluster.node() => {
                    parts.leave();
                }
                Delta::Removed(node) => parts.reporter.forget(*node),
                _ => {}
            }
        }
    }

    fn ended(&mut self, record: &Arc<CallRecord>) {
        if let Some(parts) = self.parts() {
            parts.site.ended_calls.expect(record);
        }
    }

    fn queue_turn(&mut self, call: CallId) {
        if let Some(parts) = self.parts() {
            parts.calls.send(call, Msg::Input(Input::QueueTurn));
        }
    }

    fn replaced(&mut self, _: u64) {
        let Some(parts) = self.parts() else { return };
        parts.source_names.publish_replaced();
        // The snapshot may have skipped the end of the drain.
        if !parts.site.cluster.is_drain_committed() {
            parts.site.drain_wait.clear();
        }
        let resources = parts.site.cluster.resources();
        if let Some(archive) = parts.site.archive() {
            archive.reconfigure(&resources);
        }
        parts.home_controller.adopt_all();
    }

    fn frozen_calls_read(&mut self) {
        if let Some(parts) = self.parts() {
            parts.home_controller.adopt_frozen();
        }
    }

    fn unknown(&mut self, batch: &Batch) {
        let Some(parts) = self.parts() else { return };
        for command in &batch.commands {
            if let Command::Call {
                call, home, epoch, ..
            } = command
            {
                parts.calls.outcome_lost(*call, *home, *epoch);
            }
        }
    }

    fn fenced(&mut self) {
        if let Some(parts) = self.parts() {
            parts.site.fence();
        }
    }
}

impl FrameSink for ApplyListener {
    fn forwarded(&self, from: NodeId, bytes: Vec<u8>) {
        if let Some(parts) = self.parts() {
            parts.switch.forwarded(from, &bytes);
        }
    }

    fn asked(&self, from: NodeId, bytes: Vec<u8>) {
        let Some(parts) = self.parts() else { return };
        let Some(message) = NodeMessage::decode(&bytes) else {
            return; // From a newer release.
        };
        let calls = &parts.calls;
        let reporter = &parts.reporter;
        match message {
            NodeMessage::Report(report) => reporter.receive_report(from, report),
            NodeMessage::HangUp(call) => {
                calls.hang_up(call);
            }
            NodeMessage::Depart => parts.home_controller.depart(),
            NodeMessage::TraceQuery(of, query) => answer(parts.clone(), from, of, query),
            NodeMessage::TraceReply(id, reply) => reporter.queries.store_reply(id, from, reply),
            NodeMessage::Control(call, order) => {
                calls.send(call, Msg::Input(Input::Control(order)));
            }
            NodeMessage::Hooks(reports) => reporter.hooks.receive(from, reports),
            NodeMessage::Addresses(all, sockets) => reporter.set_addresses(from, all, sockets),
            NodeMessage::HostFailed(host, failure) => calls.common.failed_hosts.note(host, failure),
            NodeMessage::Health(report) => reporter.health.receive(from, report),
            NodeMessage::Names(answers) => parts.shared_names.receive(answers),
            NodeMessage::RefusalsQuery(id) => parts.refusals.receive_query(from, id),
            NodeMessage::RefusalsReply(id, all) => parts.refusals.receive_reply(from, id, all),
            NodeMessage::Keys(report) => reporter.keys.receive(from, report),
            NodeMessage::Url(url) => reporter.set_url(from, url),
        }
    }

    fn spool_frame(&self, from: NodeId, bytes: Vec<u8>) {
        if let Some(parts) = self.parts()
            && let Some(recordings) = &parts.site.config.recordings
        {
            recordings.receive(from.0, bytes);
        }
    }
}

/// Answers the query of another node.
fn answer(parts: Arc<Parts>, from: NodeId, subject: Subject, query: TraceQuery) {
    let site = parts.site.clone();
    site.spawn("trace", async move {
        let reporter = &parts.reporter;
        let reply = match subject {
            Subject::Sip => reporter.traces.find_messages(query.names).await,
            Subject::Audio => reporter.traces.find_audio(query.names).await,
            Subject::LiveCdr => reporter.traces.find_cdr(&query.names),
            Subject::HookCheck => TraceReply::json(&reporter.hook_checks.run().await),
            Subject::Probe => match serde_json::from_slice(&query.names.concat()) {
                Ok(probe) => TraceReply::json(&parts.trunks.examine(&probe).await),
                Err(_) => TraceReply::Off,
            },
        };
        // If the reply is lost, the requester lists this node as silent.
        let frame = NodeMessage::TraceReply(query.number, reply).encode();
        parts.site.cluster.send_query(from, frame);
    });
}
