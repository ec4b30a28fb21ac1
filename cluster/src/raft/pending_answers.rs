//! Pending responses to other nodes' requests, in order per node.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::future::Future;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll};

use env::Purpose;

use super::exchange::Exchange;
use super::frame::{Answer, Frame, Ticket};
use crate::codec::DecodeError;

/// A response that is being computed; `None` if there is none to give.
pub(super) type PendingAnswer = Pin<Box<dyn Future<Output = Option<Answer>> + Send>>;

/// The responses that are being computed.
pub(crate) struct PendingAnswers {
    exchange: Arc<Exchange>,
    pending: BTreeMap<u64, VecDeque<(Ticket, PendingAnswer)>>,
    /// Nodes for which an undecodable frame was logged.
    undecodable: BTreeSet<u64>,
}

impl PendingAnswers {
    pub(super) fn new(exchange: Arc<Exchange>) -> PendingAnswers {
        PendingAnswers {
            exchange,
            pending: BTreeMap::new(),
            undecodable: BTreeSet::new(),
        }
    }

    /// Adds the response to a request. It is polled at once, so that requests reach Raft in the order in which they came.
    pub(super) fn take(
        &mut self,
        from: u64,
        ticket: Ticket,
        mut pending: PendingAnswer,
        cx: &mut Context<'_>,
    ) {
        match pending.as_mut().poll(cx) {
            Poll::Ready(answer) => self.answer(from, ticket, answer),
            Poll::Pending => {
                let queue = self.pending.entry(from).or_default();
                if queue.len() >= PENDING_MAX {
                    // A disk is stuck, and the sender of so old a request has given up.
                    queue.pop_front();
                }
                queue.push_back((ticket, pending));
            }
        }
    }

    /// Logs an undecodable frame, once per node: a node that runs another version sends nothing else.
    pub(super) fn log_undecodable(&mut self, from: u64, error: DecodeError) {
        if self.undecodable.insert(from) {
            tracing::warn!(from, %error, "can't decode a node's frames; check that its release is compatible");
        }
    }

    /// Sends the responses that are ready.
    pub(crate) fn poll(&mut self, cx: &mut Context<'_>) {
        let PendingAnswers {
            exchange, pending, ..
        } = self;
        for (from, queue) in pending {
            queue.retain_mut(|(ticket, pending)| match pending.as_mut().poll(cx) {
                Poll::Ready(answer) => {
                    send_answer(exchange, *from, *ticket, answer);
                    false
                }
                Poll::Pending => true,
            });
        }
    }

    fn answer(&self, from: u64, ticket: Ticket, answer: Option<Answer>) {
        send_answer(&self.exchange, from, ticket, answer);
    }
}

fn send_answer(exchange: &Exchange, from: u64, ticket: Ticket, answer: Option<Answer>) {
    if let Some(answer) = answer {
        // If the response is lost, the request is repeated.
        exchange.send(from, Purpose::Raft, &Frame::Answer(ticket, answer));
    }
}

/// Requests of one node that are being answered at a time.
const PENDING_MAX: usize = 128;
