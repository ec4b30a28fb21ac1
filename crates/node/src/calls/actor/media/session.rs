//! The ids of a call's streams in the relay, and the node's table of media sessions.

use std::collections::BTreeMap;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex};

use env::{RelayEvent, RelayId};
use ractor::ActorId;

use super::{MediaHandle, Msg};
use crate::calls::Calls;
use crate::lock;

/// The maximum number of streams of one call.
pub(crate) const STREAMS_MAX: u8 = 16;

/// Identifies the streams of one call in the relay.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Session {
    /// The call.
    pub(crate) call: ::call::CallId,
    /// Its number on this node.
    pub(crate) number: u64,
}

impl Session {
    /// The relay's id for a stream.
    pub(crate) fn stream(self, index: u8) -> RelayId {
        RelayId(u64::from(index & 0xF) << 56 | self.number)
    }

    /// The stream index in a relay id.
    pub(crate) const fn index_of(id: RelayId) -> u8 {
        (id.0 >> 56) as u8 & 0xF
    }

    /// The session number in a relay id.
    pub(crate) const fn number_of(id: RelayId) -> u64 {
        id.0 & 0xFF_FFFF_FFFF_FFFF
    }
}

/// The media sessions of all threads, by number.
#[derive(Default)]
pub(crate) struct MediaSessions {
    handles: Mutex<BTreeMap<u64, MediaHandle>>,
    last_number: AtomicU64,
}

impl MediaSessions {
    /// Allocates the id of a new session.
    pub(crate) fn allocate(&self, call: ::call::CallId) -> Session {
        Session {
            call,
            number: self.last_number.fetch_add(1, Ordering::Relaxed) + 1,
        }
    }

    /// Adds a session of a thread.
    pub(crate) fn insert(&self, session: Session, calls: &Arc<Calls>) -> MediaHandle {
        let handle = MediaHandle::new(session, calls);
        lock(&self.handles).insert(session.number, handle.clone());
        handle
    }

    /// Removes a session. False if it was removed before.
    pub(super) fn remove(&self, session: Session) -> bool {
        lock(&self.handles).remove(&session.number).is_some()
    }

    /// The sessions that have this actor, or this supervisor. A linear search, used only after a failure.
    pub(crate) fn under(&self, id: ActorId) -> Vec<MediaHandle> {
        let is_under = |handle: &&MediaHandle| {
            handle
                .actor()
                .is_some_and(|(actor, parent)| actor == id || parent == id)
        };
        lock(&self.handles)
            .values()
            .filter(is_under)
            .cloned()
            .collect()
    }

    /// Routes an event of the relay to its session.
    pub(crate) fn handle_event(&self, event: RelayEvent) {
        use RelayEvent::{
            Attachment, Digit, Dropped, Foreign, Forged, InfoDigit, Latched, Mark,
            PlaybackFinished, Silent,
        };
        let (Latched { id, .. }
        | Silent { id, .. }
        | Foreign { id, .. }
        | Dropped { id, .. }
        | Forged { id, .. }
        | Mark { id, .. }
        | PlaybackFinished { id, .. }
        | InfoDigit { id, .. }
        | Attachment { id, .. }
        | Digit { id, .. }) = event
        else {
            // No call uses `Resumed`.
            return;
        };
        let handle = lock(&self.handles).get(&Session::number_of(id)).cloned();
        if let Some(handle) = handle
            && let Some(calls) = handle.calls()
        {
            calls.run_on_thread(move |_| handle.send(Msg::Event(event)));
        }
    }

    /// Whether no media is relayed.
    pub(crate) fn is_empty(&self) -> bool {
        lock(&self.handles).is_empty()
    }

    /// The calls that have a session.
    pub(crate) fn calls(&self) -> Vec<::call::CallId> {
        lock(&self.handles)
            .values()
            .map(|handle| handle.session().call)
            .collect()
    }

    /// The number of sessions.
    pub(crate) fn len(&self) -> usize {
        lock(&self.handles).len()
    }
}
