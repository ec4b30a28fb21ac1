//! Requests to other nodes and their answers, over [`Frames`].

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::task::{Context, Poll};

use env::{BoxFuture, Clock, Frames, Purpose, Spawn};
use futures::StreamExt;
use futures::channel::mpsc::{UnboundedReceiver, UnboundedSender, unbounded};
use machine::Instant;

use super::encoded_entries::EncodedEntries;
use super::followers::Followers;
use super::frame::{Answer, Frame, Request, Ticket};
use crate::model::shard::ShardId;

/// Matches responses to outstanding requests.
pub(super) struct Exchange {
    pub(super) shard: ShardId,
    frames: Option<Arc<dyn Frames>>,
    clock: Arc<dyn Clock>,
    spawn: Arc<dyn Spawn>,
    open: Mutex<Open>,
    encoded: Mutex<EncodedEntries>,
    /// Those to which this node sends entries, if it leads.
    pub(super) followers: Followers,
}

struct Open {
    next: u64,
    channels: BTreeMap<u64, Waiting>,
    /// When each node last answered to a chunk of a snapshot.
    snapshot_answers: BTreeMap<u64, Instant>,
}

struct Waiting {
    to: u64,
    sender: UnboundedSender<(u32, Answer)>,
}

impl Exchange {
    /// `first` is random: see [`Ticket`].
    pub(super) fn new(
        shard: ShardId,
        frames: Option<Arc<dyn Frames>>,
        clock: Arc<dyn Clock>,
        spawn: Arc<dyn Spawn>,
        first: u64,
    ) -> Arc<Exchange> {
        let open = Mutex::new(Open {
            next: first,
            channels: BTreeMap::new(),
            snapshot_answers: BTreeMap::new(),
        });
        Arc::new(Exchange {
            shard,
            frames,
            clock,
            spawn,
            open,
            encoded: Mutex::default(),
            followers: Followers::default(),
        })
    }

    /// Opens a channel for requests to a node.
    pub(super) fn open(self: &Arc<Self>, to: u64) -> Channel {
        let (sender, answers) = unbounded();
        let mut open = self.lock();
        let id = open.next;
        open.next = open.next.wrapping_add(1);
        open.channels.insert(id, Waiting { to, sender });
        Channel {
            exchange: self.clone(),
            id,
            to,
            number: 0,
            answers,
        }
    }

    /// Sends a frame; `false` if it is lost.
    pub(super) fn send(&self, to: u64, purpose: Purpose, frame: &Frame) -> bool {
        self.frames
            .as_ref()
            .is_some_and(|frames| frames.send(to, purpose, frame.encode(self.shard)))
    }

    /// Sends a request; `false` if it is lost.
    fn ask(&self, to: u64, purpose: Purpose, ticket: Ticket, request: Request) -> bool {
        let Request::Append(append) = request else {
            return self.send(to, purpose, &Frame::Ask(ticket, request));
        };
        let mut known = self.encoded.lock().unwrap_or_else(PoisonError::into_inner);
        let bytes = Frame::encode_append(self.shard, ticket, append, &mut known);
        drop(known);
        self.frames
            .as_ref()
            .is_some_and(|frames| frames.send(to, purpose, bytes))
    }

    /// A node has answered to a chunk of a snapshot.
    pub(super) fn note_snapshot_answer(&self, from: u64) {
        self.lock().snapshot_answers.insert(from, self.now());
    }

    /// Whether a node has answered to a chunk of a snapshot since then.
    pub(super) fn takes_snapshot(&self, node: u64, since: Instant) -> bool {
        self.lock()
            .snapshot_answers
            .get(&node)
            .is_some_and(|at| *at >= since)
    }

    /// Passes a response to the channel that waits for it.
    pub(super) fn answered(&self, from: u64, ticket: Ticket, answer: Answer) {
        if let Answer::Appended(response) = &answer {
            self.followers
                .answered(from, ticket, response.is_success(), self.now());
        }
        let open = self.lock();
        if let Some(waiting) = open
            .channels
            .get(&ticket.channel)
            .filter(|waiting| waiting.to == from)
        {
            // The receiver may just have been dropped.
            let _ = waiting.sender.unbounded_send((ticket.number, answer));
        }
    }

    /// Cancels the outstanding requests to a node whose link is down.
    pub(super) fn lost(&self, node: u64) {
        self.lock().channels.retain(|_, waiting| waiting.to != node);
    }

    /// The node's clock.
    pub(super) fn now(&self) -> Instant {
        self.clock.now()
    }

    /// Sleeps on the node's clock.
    pub(super) fn sleep_until(&self, at: Instant) -> BoxFuture<'static, ()> {
        self.spawn.sleep_until(at)
    }

    fn lock(&self) -> MutexGuard<'_, Open> {
        self.open.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// A sequence of requests to one node. The responses arrive in any order.
pub(super) struct Channel {
    exchange: Arc<Exchange>,
    id: u64,
    to: u64,
    number: u32,
    answers: UnboundedReceiver<(u32, Answer)>,
}

impl Channel {
    /// Sends a request. Returns its number, or `None` if it can't be sent.
    pub(super) fn ask(&mut self, purpose: Purpose, request: Request) -> Option<u32> {
        let number = self.number;
        self.number = self.number.wrapping_add(1);
        let ticket = Ticket {
            channel: self.id,
            number,
        };
        if let Request::Append(append) = &request {
            let is_awaited = append
                .entries
                .last()
                .is_some_and(|entry| Some(entry.log_id) > append.leader_commit);
            self.exchange.followers.sent(
                self.to,
                ticket,
                append.vote.leader_id.term,
                self.now(),
                is_awaited,
            );
        }
        self.exchange
            .ask(self.to, purpose, ticket, request)
            .then_some(number)
    }

    /// The next answer; `None` when the link is gone.
    pub(super) fn poll_answer(&mut self, cx: &mut Context<'_>) -> Poll<Option<(u32, Answer)>> {
        self.answers.poll_next_unpin(cx)
    }

    /// The replication state of this node's followers.
    pub(super) fn followers(&self) -> &Followers {
        &self.exchange.followers
    }

    pub(super) fn now(&self) -> Instant {
        self.exchange.clock.now()
    }

    pub(super) fn sleep_until(&self, at: Instant) -> BoxFuture<'static, ()> {
        self.exchange.spawn.sleep_until(at)
    }

    /// Sends a request and waits for its answer; `None` if either is lost.
    pub(super) async fn once(mut self, purpose: Purpose, request: Request) -> Option<Answer> {
        let asked = self.ask(purpose, request)?;
        loop {
            let (number, answer) = self.answers.next().await?;
            if number == asked {
                return Some(answer);
            }
        }
    }
}

impl Drop for Channel {
    fn drop(&mut self) {
        self.exchange.lock().channels.remove(&self.id);
    }
}
