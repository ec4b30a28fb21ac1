//! The changing part of a shard's call that all nodes know: its place in a queue, and whether it is recorded.

use machine::ClusterTime;
use record::{CallRecord, IvrState, QueueId, QueueVisits};
use serde::{Deserialize, Serialize};
use trunk::Scope;

/// The status of a call that has a flow or a recording.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct CallStatus {
    /// Whether a flow has answered the caller, and no callee has yet.
    pub is_in_flow: bool,
    /// Whether a file or a recorder gets the call.
    pub is_recorded: bool,
    /// Its place in a queue.
    pub queued: Option<QueuedCaller>,
    /// Its visits to queues.
    pub visits: QueueVisits,
}

impl CallStatus {
    pub(crate) fn of(record: &CallRecord) -> CallStatus {
        CallStatus {
            is_in_flow: record.is_in_flow(),
            is_recorded: record
                .services
                .as_ref()
                .is_some_and(|services| services.is_recording()),
            queued: QueuedCaller::of(record),
            visits: record.queues.clone(),
        }
    }
}

/// A caller in a queue.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct QueuedCaller {
    /// The queue.
    pub queue: QueueId,
    /// The limits in which it waits for a channel.
    pub scopes: Vec<Scope>,
    /// When it joined. This orders the callers.
    pub since: ClusterTime,
    /// Whether a target is being called for it.
    pub is_connecting: bool,
    /// Whether it holds a channel for a target.
    pub has_channel: bool,
}

impl QueuedCaller {
    /// The caller of a record, if it is in a queue.
    pub(crate) fn of(record: &CallRecord) -> Option<QueuedCaller> {
        let caller = QueuedCaller::at(record.ivr.as_ref()?)?;
        Some(QueuedCaller {
            has_channel: record.has_target_slots(),
            ..caller
        })
    }

    /// A caller without a channel whose IVR has this state.
    pub(crate) fn at(ivr: &IvrState) -> Option<QueuedCaller> {
        let place = ivr.queue.as_ref()?;
        Some(QueuedCaller {
            queue: QueueId::of(ivr),
            scopes: place.scopes.clone(),
            since: place.since,
            is_connecting: ivr.connecting,
            has_channel: false,
        })
    }
}
