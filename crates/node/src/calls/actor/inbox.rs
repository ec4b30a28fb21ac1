//! The messages that wait for a call's actor.
//!
//! ractor boxes every message that has a size. So a message waits in the call's entry of the table, and the actor gets a
//! [`Next`] for each.

use std::collections::VecDeque;
use std::sync::Arc;

use call::CallId;
use ractor::{ActorId, ActorRef};

use crate::calls::Calls;
use crate::calls::actor::call::Msg;

/// The message that makes a call's actor handle the next message of its inbox.
pub(crate) struct Next;

/// A call's actor and its messages.
pub(crate) struct Inbox {
    actor: ActorRef<Next>,
    /// It has a buffer only while it has messages, because most actors are waiting.
    messages: VecDeque<Msg>,
}

/// The buffers of a thread's empty inboxes.
#[derive(Default)]
pub(crate) struct SpareBuffers(Vec<VecDeque<Msg>>);

impl Inbox {
    pub(crate) const fn new(actor: ActorRef<Next>) -> Inbox {
        Inbox {
            actor,
            messages: VecDeque::new(),
        }
    }

    pub(crate) const fn actor(&self) -> &ActorRef<Next> {
        &self.actor
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.messages.is_empty()
    }

    /// Adds a message. False if the actor has ended.
    pub(crate) fn push(&mut self, msg: Msg, spare: &mut SpareBuffers) -> bool {
        if self.actor.send_message(Next).is_err() {
            return false;
        }
        if self.messages.is_empty() {
            self.messages = spare.0.pop().unwrap_or_default();
        }
        self.messages.push_back(msg);
        true
    }

    /// Takes the oldest message.
    pub(crate) fn pop(&mut self, spare: &mut SpareBuffers) -> Option<Msg> {
        let msg = self.messages.pop_front()?;
        if self.messages.is_empty() {
            let buffer = std::mem::take(&mut self.messages);
            if spare.0.len() < SPARE_BUFFERS_MAX && buffer.capacity() <= SPARE_CAPACITY_MAX {
                spare.0.push(buffer);
            }
        }
        Some(msg)
    }
}

/// The address for a result that one actor of a call waits for. A successor of that actor must not get it.
pub(crate) struct ReplyTo {
    pub(crate) calls: Arc<Calls>,
    pub(crate) call: CallId,
    pub(crate) actor: ActorId,
}

impl ReplyTo {
    pub(crate) fn send(&self, msg: Msg) {
        self.calls.reply(self.call, self.actor, msg);
    }
}

const SPARE_BUFFERS_MAX: usize = 32;
/// A buffer that a burst has made larger is freed.
const SPARE_CAPACITY_MAX: usize = 4;
