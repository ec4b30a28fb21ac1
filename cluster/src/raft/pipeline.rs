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
use super::followers::{BATCH_DELAY, Signal};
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
    /// The last entry that was sent in a request that gets a response.
    covered: Option<LogId>,
    /// The response timeout.
    response_timeout: Duration,
    alarm: Option<Timer>,
    /// `None` for heartbeats, which are sent at once.
    schedule: Option<Schedule>,
    is_finished: bool,
}

type Timer = Pin<Box<dyn Future<Output = ()> + Send>>;

/// Schedules the entries and commit notifications for one follower.
struct Schedule {
    signal: Arc<Signal>,
    /// Whether it waits for something that has happened since the last request.
    is_signalled: bool,
    /// When the next entries are sent, unless the follower gets them at once.
    due: Instant,
    /// A commit of entries that it has, and until when that may wait for the next entries.
    commit_notice: Option<(AppendEntriesRequest<TypeConfig>, Instant)>,
    alarm: Option<Timer>,
}

impl Schedule {
    fn new(signal: Arc<Signal>) -> Schedule {
        Schedule {
            signal,
            is_signalled: false,
            due: Instant::ZERO,
            commit_notice: None,
            alarm: None,
        }
    }

    /// Whether the pending entries are to be sent now.
    fn is_due(&mut self, now: Instant, channel: &Channel, to: u64, cx: &mut Context<'_>) -> bool {
        self.is_signalled |= self.signal.take_raised(cx);
        self.is_signalled
            || channel.followers().is_close(to, now)
            || Self::has_passed(now, &mut self.alarm, self.due, channel, cx)
    }

    /// The deferred commit notification, once it is due.
    fn take_commit_notice(
        &mut self,
        now: Instant,
        channel: &Channel,
        cx: &mut Context<'_>,
    ) -> Option<AppendEntriesRequest<TypeConfig>> {
        let (_, until) = self.commit_notice.as_ref()?;
        let is_time =
            self.is_signalled || Self::has_passed(now, &mut self.alarm, *until, channel, cx);
        if !is_time {
            return None;
        }
        self.commit_notice.take().map(|(request, _)| request)
    }

    /// Whether the time `at` has passed. If not, the task is woken then.
    fn has_passed(
        mut now: Instant,
        alarm: &mut Option<Timer>,
        at: Instant,
        channel: &Channel,
        cx: &mut Context<'_>,
    ) -> bool {
        while now < at {
            // A timer that was set for an earlier time fires early, and is only then set again.
            let timer = alarm.get_or_insert_with(|| channel.sleep_until(at));
            if timer.as_mut().poll(cx).is_pending() {
                return false;
            }
            *alarm = None;
            now = channel.now();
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
        self.due = if is_full { now } else { now + BATCH_DELAY };
        self.is_signalled = false;
        self.commit_notice = None;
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
        response_timeout: Duration,
        is_heartbeat: bool,
    ) -> Pipeline<S> {
        let schedule = (!is_heartbeat).then(|| Schedule::new(channel.followers().signal(to)));
        Pipeline {
            channel,
            to,
            input: Some(input),
            window: VecDeque::new(),
            covered: None,
            response_timeout,
            alarm: None,
            schedule,
            is_finished: false,
        }
    }

    /// Whether a request only announces the commit of entries whose acknowledgement has arrived or will arrive.
    fn is_commit_notice(&self, request: &AppendEntriesRequest<TypeConfig>) -> bool {
        request.entries.is_empty()
            && self
                .covered
                .is_some_and(|covered| covered >= request.prev_log_id)
    }

    /// Defers a commit notification that is not awaited; returns any other request.
    fn defer(
        &mut self,
        request: AppendEntriesRequest<TypeConfig>,
    ) -> Option<AppendEntriesRequest<TypeConfig>> {
        let is_commit_notice = self.is_commit_notice(&request);
        match &mut self.schedule {
            Some(schedule) if is_commit_notice && !schedule.is_signalled => {
                let deadline = || self.channel.now() + COMMIT_NOTICE_DELAY;
                let until = schedule
                    .commit_notice
                    .take()
                    .map_or_else(deadline, |(_, until)| until);
                schedule.commit_notice = Some((request, until));
                None
            }
            _ => Some(request),
        }
    }

    /// Sends one request; `false` if it is lost.
    fn send(&mut self, request: AppendEntriesRequest<TypeConfig>) -> bool {
        let is_commit_notice = self.is_commit_notice(&request);
        let prev = request.prev_log_id;
        let last = request.entries.last().map(|entry| entry.log_id).or(prev);
        let at = self.channel.now();
        if let Some(schedule) = &mut self.schedule {
            schedule.sent(&request, at);
        }
        // A commit notification needs no response: the entries themselves are acknowledged anyway.
        if is_commit_notice {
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

    /// Handles the response to the oldest request, or the rejection of a commit notification.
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
            // A commit notification was rejected: the entries before it conflict.
            None if !is_success => (self.covered.flatten(), None),
            None => return self.fail(),
        };
        if response.is_conflict() && prev.is_none() {
            // A request without a previous entry has nothing to conflict with, so the response is invalid.
            return self.fail();
        }
        self.is_finished = !is_success;
        Ok(response.into_stream_result(prev, last))
    }

    /// Ends the stream with an error.
    fn fail<T>(&mut self) -> Result<T, RPCError<TypeConfig>> {
        self.is_finished = true;
        Err(Unreachable::from_string(format_args!("node {} does not respond", self.to)).into())
    }

    /// Whether the oldest answer has taken too long.
    fn is_late(&mut self, mut now: Instant, cx: &mut Context<'_>) -> bool {
        loop {
            let Some(oldest) = self.window.front() else {
                self.alarm = None;
                return false;
            };
            let due = oldest.at + self.response_timeout;
            if now >= due {
                return true;
            }
            // A timer that was set for an earlier request fires early, and is only then set again.
            let alarm = self
                .alarm
                .get_or_insert_with(|| self.channel.sleep_until(due));
            if alarm.as_mut().poll(cx).is_pending() {
                return false;
            }
            self.alarm = None;
            now = self.channel.now();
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
        if this.is_finished {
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
        let now = this.channel.now();
        while this.window.len() < WINDOW
            && let Some(input) = &mut this.input
            && this
                .schedule
                .as_mut()
                .is_none_or(|schedule| schedule.is_due(now, &this.channel, this.to, cx))
        {
            match input.poll_next_unpin(cx) {
                Poll::Ready(Some(request)) => {
                    if let Some(request) = this.defer(request)
                        && !this.send(request)
                    {
                        return Poll::Ready(Some(this.fail()));
                    }
                }
                Poll::Ready(None) => this.input = None,
                Poll::Pending => break,
            }
        }
        if let Some(schedule) = &mut this.schedule
            && let Some(commit_notice) = schedule.take_commit_notice(now, &this.channel, cx)
            && !this.send(commit_notice)
        {
            return Poll::Ready(Some(this.fail()));
        }
        if this.input.is_none() && this.window.is_empty() {
            this.is_finished = true;
            return Poll::Ready(None);
        }
        if this.is_late(now, cx) {
            return Poll::Ready(Some(this.fail()));
        }
        Poll::Pending
    }
}

/// The longest that a commit notification waits for entries to be sent with.
const COMMIT_NOTICE_DELAY: Duration = Duration::from_millis(20);
/// Requests in progress to one follower.
const WINDOW: usize = 32;
