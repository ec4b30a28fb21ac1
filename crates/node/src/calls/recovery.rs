//! Restores a call from its record when its actor has failed, or when the outcome of its command is unknown.

use std::sync::Arc;

use call::{CallCommand, CallId, Change};
use ractor::{ActorId, ActorProcessingErr};

use crate::calls::actor::call::Msg;
use crate::calls::actor::media;
use crate::calls::{Calls, NewCall};
use crate::lock;
use crate::observe::metrics::add;

impl Calls {
    /// The supervisor has ended, and its actors with it. Replaces all of them.
    pub(crate) fn supervisor_lost(self: &Arc<Calls>, supervisor: ActorId) {
        self.restart_media(supervisor);
        let calls = lock(&self.table).ids();
        for call in calls {
            self.restore(call);
        }
    }

    /// Replaces a call actor or media actor that has failed.
    pub(crate) fn failed(self: &Arc<Calls>, actor: ActorId, error: &ActorProcessingErr) {
        let call = lock(&self.table).by_actor(actor);
        let affected = call.or_else(|| self.restart_media(actor));
        let party = affected.and_then(|id| Some(lock(&self.table).get(id)?.party.clone()));
        tracing::error!(party = party.as_ref().map(tracing::field::display), %error, "a call or media actor failed and is restarted; please report this bug");
        if let Some(call) = call {
            self.restore(call);
        }
    }

    /// Starts new actors for the media sessions that had this actor or supervisor. Returns the call of one of them.
    fn restart_media(&self, failed: ActorId) -> Option<CallId> {
        let sessions = self.common.sessions.under(failed);
        for session in &sessions {
            session.restart();
        }
        sessions.first().map(|media| media.session().call)
    }

    /// Rebuilds a call from its committed record, at most once. Pending proposals are applied first, so that the record
    /// is current.
    fn restore(self: &Arc<Calls>, id: CallId) {
        let (failed, has_failed_before) = {
            let mut table = lock(&self.table);
            let Some(live) = table.get_mut(id) else {
                return;
            };
            // A passivated call has no actor that could have failed.
            let Some(actor) = live.runner.actor() else {
                return;
            };
            (actor.get_id(), std::mem::replace(&mut live.restored, true))
        };
        let calls = self.clone();
        let task = async move {
            calls.site.cluster.barrier().await;
            // Through the main thread's queue, behind the outcomes that were meant for the failed actor.
            calls.run_on_thread(move |calls| {
                if calls.is_with(id, failed)
                    && (has_failed_before || !calls.restart_from_record(id))
                {
                    calls.release(id);
                }
            });
        };
        self.site.spawn("restore", task);
    }

    /// The outcome of a call's command is unknown: rebuilds the call from its record as in a takeover, or drops it if
    /// it has none.
    pub(crate) fn recall(self: &Arc<Calls>, id: CallId) {
        if self.actor(id).is_none() {
            // A passivated call gets an actor to replace.
            self.send(id, Msg::Wake);
        }
        let Some(actor) = self.actor(id) else { return };
        let calls = self.clone();
        let task = async move {
            // The old actor must send nothing more. Its pending command is in the record, or never will be.
            let _ = actor.stop_and_wait(None, None).await;
            if calls.is_with(id, actor.get_id()) && !calls.restart_from_record(id) {
                calls.forget(id, Vec::new());
            }
        };
        self.thread.spawn("recall", Box::pin(task));
    }

    /// Starts a new actor from the call's record. False if there is no record.
    fn restart_from_record(self: &Arc<Calls>, id: CallId) -> bool {
        let Some(record) = self.site.cluster.record(id) else {
            return false;
        };
        let Some(home) = self.common.homes.get(record.home) else {
            return false;
        };
        // An emergency call of a lost floating home is recorded at another home, and needs ports there.
        let has_moved = lock(&self.table)
            .get(id)
            .is_some_and(|live| live.home.id != home.id);
        if has_moved && let Some(media) = self.release_media(id) {
            media.send(media::Msg::Remove(None));
        }
        tracing::info!(call = %id, "call restored from its record");
        add(&self.site.metrics.restored);
        self.begin(NewCall::recorded(home, record));
        true
    }

    /// Ends a call that can't be restored, which frees its slots and writes its CDR.
    fn release(self: &Arc<Calls>, id: CallId) {
        tracing::error!(call = %id, "call ended because it could not be restored after its actor failed");
        if let Some(record) = self.site.cluster.record(id)
            && let Some(home) = self.common.homes.get(record.home)
        {
            let end = call::End {
                status: 500,
                reason: "the call failed twice".to_owned(),
                by: call::HangupBy::System,
                at: self.site.time_of_call(&record),
                ingress_quality: None,
                egress_quality: None,
                events: Vec::new(),
            };
            let end = CallCommand::Change(Change::End(Box::new(end)));
            self.propose(&self.common.emergencies.committer(id), id, &home, end);
        }
        self.forget(id, Vec::new());
    }
}
