//! Pipelined replication to one follower: several requests in flight at a time, paced by `followers.rs`.

use std::collections::VecDeque;
use std::future::Future;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll};
use std::time::Duration;

use env::Purpose;
use futures::{Stream, StreamExt};
use machine::Instant;
use openraft::error::{RPCError, Unreachable};
use openraft::raft::{AppendEntriesRequest, AppendEntriesResponse, StreamAppendResult};
use openraft::type_config::alias::LogIdOf;

use super::PAYLOAD_ENTRIES_MAX;
use super::exchange::Channel;
use super::followers::{Bell, REST};
use super::frame::{Answer, Request};
use super::store::{WEIGHT_MAX, weigh};
use super::types::TypeConfig;

type LogId = Option<LogIdOf<TypeConfig>>;

/// The answers to a stream of requests, in their order.
pub(super) struct Pipeline<S> {
    channel: Channel,
    to: u64,
    /// `None` once it has ended.
    input: Option<S>,
    window: VecDeque<Sent>,
    /// Up to where answers have come or will come.
    covered: Option<LogId>,
    /// The response timeout.
    patience: Duration,
    alarm: Option<Alarm>,
    /// Of a heartbeat there is none: it goes at once.
    turn: Option<Turn>,
    over: bool,
}

type Alarm = Pin<Box<dyn Future<Output = ()> + Send>>;

/// Schedules the entries and commit notifications for one follower.
struct Turn {
    bell: Arc<Bell>,
    /// Whether it waits for something that has happened since the last request.
    is_called: bool,
    /// When one that is not close gets its next entries.
    due: Instant,
    /// A commit of entries that it has, and until when that may wait for the next entries.
    news: Option<(AppendEntriesRequest<TypeConfig>, Instant)>,
    alarm: Option<Alarm>,
}

impl Turn {
    fn new(bell: Arc<Bell>) -> Turn {
        Turn {
            bell,
            is_called: false,
            due: Instant::ZERO,
            news: None,
            alarm: None,
        }
    }

    /// Whether it is to get what there is.
    fn has_come(&mut self, channel: &Channel, to: u64, cx: &mut Context<'_>) -> bool {
        self.is_called |= self.bell.has_rung(cx);
        self.is_called
            || channel.followers().is_close(to, channel.now())
            || Self::passed(&mut self.alarm, self.due, channel, cx)
    }

    /// The deferred commit notification, once it is due.
    fn take_news(
        &mut self,
        channel: &Channel,
        cx: &mut Context<'_>,
    ) -> Option<AppendEntriesRequest<TypeConfig>> {
        let (_, until) = self.news.as_ref()?;
        let is_time = self.is_called || Self::passed(&mut self.alarm, *until, channel, cx);
        self.news.take_if(|_| is_time).map(|(news, _)| news)
    }

    /// Whether it is so late; if not, the task is woken then.
    fn passed(
        alarm: &mut Option<Alarm>,
        at: Instant,
        channel: &Channel,
        cx: &mut Context<'_>,
    ) -> bool {
        while channel.now() < at {
            // One that was set for an earlier moment rings too early; it is set again only then.
            let ringing = alarm.get_or_insert_with(|| channel.sleep_until(at));
            if ringing.as_mut().poll(cx).is_pending() {
                return false;
            }
            *alarm = None;
        }
        true
    }

    fn sent(&mut self, request: &AppendEntriesRequest<TypeConfig>, now: Instant) {
        let weight: usize = request
            .entries
            .iter()
            .map(|entry| weigh(&entry.payload))
            .sum();
        let is_full = weight >= WEIGHT_MAX || request.entries.len() as u64 >= PAYLOAD_ENTRIES_MAX;
        self.due = if is_full { now } else { now + REST };
        (self.is_called, self.news) = (false, None);
    }
}

/// A request that awaits its answer.
struct Sent {
    number: u32,
    at: Instant,
    prev: LogId,
    last: LogId,
}

impl<S> Pipeline<S>
where
    S: Stream<Item = AppendEntriesRequest<TypeConfig>> + Unpin,
{
    pub(super) fn new(
        channel: Channel,
        input: S,
        to: u64,
        patience: Duration,
        is_heartbeat: bool,
    ) -> Pipeline<S> {
        let turn = (!is_heartbeat).then(|| Turn::new(channel.followers().bell(to)));
        Pipeline {
            channel,
            to,
            input: Some(input),
            window: VecDeque::new(),
            covered: None,
            patience,
            alarm: None,
            turn,
            over: false,
        }
    }

    /// Whether a request only announces the commit of entries whose acknowledgement has arrived or will arrive.
    fn is_news(&self, request: &AppendEntriesRequest<TypeConfig>) -> bool {
        request.entries.is_empty()
            && self
                .covered
                .is_some_and(|covered| covered >= request.prev_log_id)
    }

    /// Defers a commit notification that is not awaited; returns any other request.
    fn put_off(
        &mut self,
        request: AppendEntriesRequest<TypeConfig>,
    ) -> Option<AppendEntriesRequest<TypeConfig>> {
        let is_news = self.is_news(&request);
        match &mut self.turn {
            Some(turn) if is_news && !turn.is_called => {
                let rest = || self.channel.now() + NEWS_REST;
                let until = turn.news.take().map_or_else(rest, |(_, until)| until);
                turn.news = Some((request, until));
                None
            }
            _ => Some(request),
        }
    }

    /// Sends one request; `false` if it is lost.
    fn send(&mut self, request: AppendEntriesRequest<TypeConfig>) -> bool {
        let is_news = self.is_news(&request);
        let prev = request.prev_log_id;
        let last = request.entries.last().map(|entry| entry.log_id).or(prev);
        let at = self.channel.now();
        if let Some(turn) = &mut self.turn {
            turn.sent(&request, at);
        }
        // A commit notification needs no response: the entries themselves are acknowledged anyway.
        if is_news {
            return self
                .channel
                .ask(Purpose::Raft, Request::Mention(request))
                .is_some();
        }
        let Some(number) = self.channel.ask(Purpose::Raft, Request::Append(request)) else {
            return false;
        };
        self.covered = self.covered.max(Some(last));
        self.window.push_back(Sent {
            number,
            at,
            prev,
            last,
        });
        true
    }

    /// Takes an answer: to the oldest request, or that a mention failed.
    fn settle(
        &mut self,
        number: u32,
        response: AppendEntriesResponse<TypeConfig>,
    ) -> Result<StreamAppendResult<TypeConfig>, RPCError<TypeConfig>> {
        let is_success = response.is_success();
        let (prev, last) = match self.window.iter().position(|sent| sent.number == number) {
            Some(at) => {
                // Earlier responses were lost, but this one is cumulative.
                let sent = self.window.drain(..=at).next_back();
                sent.map_or((None, None), |sent| (sent.prev, sent.last))
            }
            // A mention failed: what it followed conflicts.
            None if !is_success => (self.covered.flatten(), None),
            None => return self.fail(),
        };
        if response.is_conflict() && prev.is_none() {
            // Nothing can conflict with nothing.
            return self.fail();
        }
        self.over = !is_success;
        Ok(response.into_stream_result(prev, last))
    }

    /// Ends the conversation.
    fn fail<T>(&mut self) -> Result<T, RPCError<TypeConfig>> {
        self.over = true;
        Err(Unreachable::from_string(format_args!("node {} gives no answer", self.to)).into())
    }

    /// Whether the oldest answer has taken too long.
    fn is_late(&mut self, cx: &mut Context<'_>) -> bool {
        loop {
            let Some(oldest) = self.window.front() else {
                self.alarm = None;
                return false;
            };
            let due = oldest.at + self.patience;
            if self.channel.now() >= due {
                return true;
            }
            // An alarm that was set for an earlier request rings too early; it is set again only then.
            let alarm = self
                .alarm
                .get_or_insert_with(|| self.channel.sleep_until(due));
            if alarm.as_mut().poll(cx).is_pending() {
                return false;
            }
            self.alarm = None;
        }
    }
}

impl<S> Stream for Pipeline<S>
where
    S: Stream<Item = AppendEntriesRequest<TypeConfig>> + Unpin,
{
    type Item = Result<StreamAppendResult<TypeConfig>, RPCError<TypeConfig>>;

    fn poll_next(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<Option<Self::Item>> {
        let this = &mut *self;
        if this.over {
            return Poll::Ready(None);
        }
        match this.channel.poll_answer(cx) {
            Poll::Ready(Some((number, Answer::Appended(response)))) => {
                return Poll::Ready(Some(this.settle(number, response)));
            }
            Poll::Ready(_) => {
                return Poll::Ready(Some(this.fail()));
            }
            Poll::Pending => {}
        }
        while this.window.len() < WINDOW
            && let Some(input) = &mut this.input
            && this
                .turn
                .as_mut()
                .is_none_or(|turn| turn.has_come(&this.channel, this.to, cx))
        {
            match input.poll_next_unpin(cx) {
                Poll::Ready(Some(request)) => {
                    if let Some(request) = this.put_off(request)
                        && !this.send(request)
                    {
                        return Poll::Ready(Some(this.fail()));
                    }
                }
                Poll::Ready(None) => this.input = None,
                Poll::Pending => break,
            }
        }
        if let Some(turn) = &mut this.turn
            && let Some(news) = turn.take_news(&this.channel, cx)
            && !this.send(news)
        {
            return Poll::Ready(Some(this.fail()));
        }
        if this.input.is_none() && this.window.is_empty() {
            this.over = true;
            return Poll::Ready(None);
        }
        if this.is_late(cx) {
            return Poll::Ready(Some(this.fail()));
        }
        Poll::Pending
    }
}

/// The longest that a commit notification waits for entries to be sent with.
const NEWS_REST: Duration = Duration::from_millis(20);
/// Requests under way to one follower.
const WINDOW: usize = 32;
