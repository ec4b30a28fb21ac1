//! What every part of a call is given: the time, the call's profile and state, its timers and its outputs.

use std::collections::VecDeque;
use std::fmt::Display;
use std::ops::{Deref, DerefMut};
use std::str;
use std::time::Duration;

use bytes::Bytes;
use machine::museum::planted;
use machine::{Instant, Timers, WallTime};
use record::{CallCommand, CdrEvent, Change, End, Flow, Mark, Side};
use sip::OwnedMessage;
use smallvec::SmallVec;

use crate::base::io::{CachedResponse, Event, Output, RelayChange};
use crate::base::profile::CallProfile;
use crate::wire::reject::LocalResponse;
use crate::wire::route;

/// The state of a call. It only moves forward, and only `Call` moves it.
#[derive(Debug)]
pub(crate) enum CallState {
    /// `Admit` or `Refuse` is proposed; no response has been sent to the caller.
    Admitting,
    /// The caller waits for its final response.
    Trying,
    /// The `Confirm` that answers the caller is proposed.
    Confirming,
    /// The caller is answered, by a callee or by the application. That may go on to call others.
    Answered,
    /// The call has ended, and the relay's statistics are awaited.
    Measuring(Box<End>),
    /// `End` is proposed.
    Ending,
    /// `End` is committed; transactions finish.
    Over,
    /// `Output::Ended` is given.
    Gone,
}

impl CallState {
    const fn rank(&self) -> u8 {
        match self {
            CallState::Admitting => 0,
            CallState::Trying => 1,
            CallState::Confirming => 2,
            CallState::Answered => 3,
            // An answered call is `Ending` from its hangup on, and measures in between.
            CallState::Measuring(_) | CallState::Ending => 4,
            CallState::Over => 5,
            CallState::Gone => 6,
        }
    }
}

/// The action that waits for a proposal in flight.
#[derive(Debug)]
pub(crate) enum Waiting {
    Admit,
    Refuse,
    /// An attempt, from this target on.
    Attempt(u16),
    /// The first attempt goes to this target, with the results of slow lookups.
    Identified(u16),
    /// No action waits for it.
    Lazy,
    /// A reliable 18x of an attempt is acknowledged and relayed.
    Progress(Box<(u16, usize, OwnedMessage, Flow)>),
    /// The caller's CANCEL gets its 200.
    Cancel,
    Confirm,
    /// The ACK to the callee, with the answer to its offer.
    DelayedAck(Bytes),
    /// An exchange, by its number, goes on.
    Exchange(u32),
    /// The re-INVITE of an exchange gets its 100.
    Reinvite(u32),
    /// A re-INVITE of our own is sent to a side, with this CSeq.
    OwnInvite(Side, u32),
    /// CSeqs of a side.
    Advance(Side, u32),
    /// The SDP to send to the peers from a new home; the caller's 200 is then resent.
    Described(Box<UnacknowledgedOk>),
    /// Ports for streams that a peer adds; the held message is then processed.
    Ports,
    /// An upper bound of an SRTP packet index.
    Mark(Mark),
    /// A change of the transfer state; or the digest of this INVITE with Replaces.
    Transfer(Option<Box<(OwnedMessage, Flow)>>),
    /// The digest of the caller's second INVITE.
    RetryProof,
    /// The caller's second INVITE gets its responses. This is the first, in case the second has a call of its own.
    Retry(Box<(OwnedMessage, Flow)>),
    /// No target of the IVR answered.
    Ivr,
    /// A place in a queue, which may be full.
    Queue,
    /// A change of the services.
    Services,
    /// The ACK for a 2xx that is of no use, and this BYE.
    Dismissal(Bytes),
    End,
}

/// The call's own timers.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum CallTimer {
    /// The callee never answered its CANCEL; the caller has waited long enough.
    Cancelled,
    /// The longest that a call may last (`delivery.max_duration`).
    MaxDuration,
    /// The next check for `media.timeout`.
    MediaTimeout,
    /// The next step of `timers.dialog_check` for a side's leg.
    DialogCheck(Side),
    /// The relay never reported its figures.
    Unmeasured,
    /// The commit that the caller waits for is overdue.
    Uncommitted,
    /// The wait for the caller's next digit is over.
    Digits,
    /// The re-INVITE that moves a peer to the new home may be retried.
    Rehome(Side),
    /// A previous owner's re-INVITE to a side is acknowledged once more, or undone.
    InheritedInvite(Side),
    /// The home's address may still be on its way: legs are offered the node's own.
    Fallback,
}

/// An answered call has four timers: its duration, its media, and the check of each dialog.
pub(crate) type CallTimers = Timers<CallTimer, 4>;

/// What all parts of a call share, as `cx`. It dereferences to the call's profile.
#[derive(Debug)]
pub(crate) struct CallContext {
    now: Instant,
    wall: WallTime,
    profile: CallProfile,
    state: CallState,
    timers: CallTimers,
    outputs: VecDeque<Output>,
    /// The action waiting for each proposal in flight, oldest first.
    waiting: SmallVec<[Waiting; 3]>,
    /// Events for the CDR.
    events: Vec<String>,
    /// Responses for retransmissions that arrive when the call is gone.
    cached_responses: Vec<CachedResponse>,
    /// The position in the call's pseudo-random sequence.
    drawn: u64,
}

impl Deref for CallContext {
    type Target = CallProfile;

    fn deref(&self) -> &CallProfile {
        &self.profile
    }
}

impl DerefMut for CallContext {
    fn deref_mut(&mut self) -> &mut CallProfile {
        &mut self.profile
    }
}

impl CallContext {
    pub fn new(
        now: Instant,
        wall: WallTime,
        profile: CallProfile,
        state: CallState,
    ) -> CallContext {
        CallContext {
            now,
            wall,
            profile,
            state,
            timers: Timers::default(),
            outputs: VecDeque::new(),
            waiting: SmallVec::new(),
            events: Vec::new(),
            cached_responses: Vec::new(),
            drawn: 0,
        }
    }

    /// Sets the time of the input that is handled next.
    pub const fn set_time(&mut self, now: Instant, wall: WallTime) {
        self.now = now;
        self.wall = wall;
    }

    pub const fn now(&self) -> Instant {
        self.now
    }

    pub const fn wall(&self) -> WallTime {
        self.wall
    }

    /// The wall time of an earlier instant.
    pub fn wall_at(&self, at: Instant) -> WallTime {
        let ago = i64::try_from(self.now.since(at).as_millis()).unwrap_or(i64::MAX);
        WallTime(self.wall.0.saturating_sub(ago))
    }

    /// The inputs for planning a further leg of a call with these facts.
    pub fn routing<'a>(&'a self, facts: &'a record::Facts) -> trunk::Routing<'a> {
        let caller = facts.presented.as_deref().unwrap_or_default();
        trunk::Routing {
            caller,
            ..self.context().routing(self.seed(), self.wall)
        }
    }

    pub const fn state(&self) -> &CallState {
        &self.state
    }

    /// Enters a state, and gives the one before.
    pub fn enter(&mut self, state: CallState) -> CallState {
        assert!(
            state.rank() >= self.state.rank(),
            "{:?} can't be followed by {state:?}",
            self.state
        );
        std::mem::replace(&mut self.state, state)
    }

    /// Whether the caller waits for its final response, and none is being committed.
    pub const fn is_trying(&self) -> bool {
        matches!(self.state, CallState::Trying)
    }

    /// Whether an answer is being committed: the first one, or that of a flow's target.
    pub fn is_confirming(&self) -> bool {
        match self.state {
            CallState::Confirming => true,
            CallState::Answered => self.has_confirm_in_flight(),
            _ => false,
        }
    }

    /// Whether the caller is answered, and the other end of its bridge is committed.
    pub fn is_answered(&self) -> bool {
        matches!(self.state, CallState::Answered) && !self.has_confirm_in_flight()
    }

    fn has_confirm_in_flight(&self) -> bool {
        self.waiting()
            .any(|waiting| matches!(waiting, Waiting::Confirm))
    }

    /// Whether the call is admitted and has not ended.
    pub const fn is_active(&self) -> bool {
        matches!(
            self.state,
            CallState::Trying | CallState::Confirming | CallState::Answered
        )
    }

    /// Whether the call has ended, committed or not.
    pub const fn has_ended(&self) -> bool {
        !self.is_active() && !matches!(self.state, CallState::Admitting)
    }

    /// Whether the end is committed.
    pub const fn is_over(&self) -> bool {
        matches!(self.state, CallState::Over | CallState::Gone)
    }

    /// The next number that follows from the call's seed (SplitMix64): for waits, not for secrets.
    pub fn draw(&mut self) -> u64 {
        self.drawn = self.drawn.wrapping_add(0x9E37_79B9_7F4A_7C15);
        let mut z = self.drawn ^ self.seed();
        z = (z ^ (z >> 30)).wrapping_mul(0xBF58_476D_1CE4_E5B9);
        z = (z ^ (z >> 27)).wrapping_mul(0x94D0_49BB_1331_11EB);
        z ^ (z >> 31)
    }

    pub fn output(&mut self, output: Output) {
        self.outputs.push_back(output);
    }

    /// The next output. An answered call is idle for most of its life, and frees the queue's memory meanwhile.
    pub fn poll_output(&mut self, is_idle: impl FnOnce() -> bool) -> Option<Output> {
        let next = self.outputs.pop_front();
        if next.is_none() && self.is_answered() && self.waiting.is_empty() && is_idle() {
            self.outputs = VecDeque::new();
        }
        next
    }

    /// Reports an event for logs and metrics.
    pub fn report(&mut self, event: Event) {
        self.output(Output::Event(event));
    }

    pub fn relay(&mut self, change: RelayChange) {
        self.output(Output::Relay(change));
    }

    pub fn send(&mut self, flow: Flow, bytes: Bytes) {
        self.output(Output::Send { flow, bytes });
    }

    /// The position among the pending outputs at which this buffer is first sent.
    pub fn position_of_send(&self, message: &Bytes) -> Option<usize> {
        self.outputs.iter().position(
            |output| matches!(output, Output::Send { bytes, .. } if bytes.as_ptr() == message.as_ptr()),
        )
    }

    /// Makes sure that `message` is sent before `later`, which is among the pending outputs.
    pub fn send_before(&mut self, flow: Flow, message: &Bytes, later: &Bytes) {
        let before = self
            .position_of_send(later)
            .expect("the later message is pending");
        match self.position_of_send(message) {
            Some(position) if position < before => {}
            Some(position) => self.outputs.make_contiguous()[before..=position].rotate_right(1),
            None => self.outputs.insert(
                before,
                Output::Send {
                    flow,
                    bytes: message.clone(),
                },
            ),
        }
    }

    /// Proposes a command, and stores the action that waits for its commit.
    pub fn command(&mut self, command: CallCommand, waiting: Waiting) {
        self.waiting.push(waiting);
        self.output(Output::Propose(command));
    }

    pub fn propose(&mut self, change: Change, waiting: Waiting) {
        self.command(CallCommand::Change(change), waiting);
    }

    /// Proposes a change that no action waits for.
    pub fn lazy(&mut self, change: Change) {
        self.propose(change, Waiting::Lazy);
    }

    /// The actions that wait for proposals in flight.
    pub fn waiting(&self) -> impl Iterator<Item = &Waiting> {
        self.waiting.iter()
    }

    /// The oldest proposal was applied: gives the action that waited for it.
    pub fn applied(&mut self) -> Option<Waiting> {
        (!self.waiting.is_empty()).then(|| self.waiting.remove(0))
    }

    /// Whether a `Confirm` is in flight. Until it is committed, no callee's 2xx is acknowledged.
    pub fn awaits_confirm(&self) -> bool {
        if planted("ack-before-commit") {
            return false;
        }
        self.has_confirm_in_flight()
    }

    /// Up to where CSeqs of a side are being reserved.
    pub fn reserving(&self, side: Side) -> Option<u32> {
        self.waiting().find_map(|waiting| match waiting {
            Waiting::Advance(of, reserved_to) if *of == side => Some(*reserved_to),
            _ => None,
        })
    }

    /// Rejects a request without a transaction.
    pub fn refuse(&mut self, message: &OwnedMessage, flow: Flow, refusal: &LocalResponse) {
        let bytes = self.plain_response(&message.view(), flow, refusal);
        self.send(
            self.response_flow(Side::Ingress, &message.view(), flow),
            bytes,
        );
    }

    /// Keeps a response for retransmissions of `message` that arrive when the call is gone.
    pub fn cache_response(&mut self, message: &sip::Message<'_>, flow: Flow, bytes: Bytes) {
        if let Some(key) = route::transaction_key(self.secret(), message) {
            self.cached_responses
                .push(CachedResponse { key, flow, bytes });
        }
    }

    /// Adds an event to the CDR, once.
    pub fn note(&mut self, event: CdrEvent) {
        self.add_event(event.name());
    }

    /// The same for an event with a detail.
    pub fn note_with(&mut self, event: CdrEvent, detail: impl Display) {
        self.add_event(&event.with(detail));
    }

    fn add_event(&mut self, event: &str) {
        if self.events.iter().any(|known| known == event) {
            return;
        }
        self.events.push(event.to_owned());
        // It precedes the proposals that follow from the same cause, so a successor that has those has the event.
        if self.is_active() && self.context().features().records_events {
            self.lazy(Change::Event(event.to_owned()));
        }
    }

    /// Proposes the events that were noted before the call had a record.
    pub fn propose_first_events(&mut self) {
        assert!(self.is_active(), "the call has a record");
        for event in std::mem::take(&mut self.events) {
            self.add_event(&event);
        }
    }

    /// Takes the events that a restored call has committed.
    pub fn restore_events(&mut self, events: &[String]) {
        self.events = events.to_vec();
    }

    /// Proposes the end, with the events that were noted.
    pub fn propose_end(&mut self, mut end: Box<End>) {
        self.enter(CallState::Ending);
        end.events = std::mem::take(&mut self.events);
        self.propose(Change::End(end), Waiting::End);
    }

    /// Another node has the call: nothing is awaited any more.
    pub fn relinquish(&mut self) {
        self.state = CallState::Over;
        self.waiting.clear();
        self.timers.clear_all();
    }

    /// Gives the last output of the call.
    pub fn finish(&mut self, mut cached_responses: Vec<CachedResponse>) {
        self.state = CallState::Gone;
        cached_responses.append(&mut self.cached_responses);
        self.output(Output::Ended(cached_responses));
    }

    pub const fn timers(&mut self) -> &mut CallTimers {
        &mut self.timers
    }

    pub fn next_timer(&self) -> Option<Instant> {
        self.timers.next()
    }

    pub fn set_timer(&mut self, timer: CallTimer, after: Duration) {
        self.timers.set(timer, self.now + after);
    }

    /// Starts `delivery.max_duration` for a call that has lasted so long; zero is no limit.
    pub fn limit_duration(&mut self, max: Duration, lasted: Duration) {
        if !max.is_zero() {
            self.set_timer(CallTimer::MaxDuration, max.saturating_sub(lasted));
        }
    }

    /// The caller waits for a commit from here on, if it did not already. The wait ends after 64·T1, when
    /// a callee that answered has stopped repeating its 2xx too (RFC 3261 §13.3.1.4).
    pub fn await_commit(&mut self) {
        let until = self
            .timers
            .get(CallTimer::Uncommitted)
            .unwrap_or(self.now + self.times().give_up());
        self.timers.clear(CallTimer::Cancelled);
        self.timers.clear(CallTimer::Digits);
        self.timers.set(CallTimer::Uncommitted, until);
    }
}

/// The 200 to a caller that has not acknowledged it.
#[derive(Debug)]
pub(crate) struct UnacknowledgedOk {
    pub bytes: Bytes,
    /// The time since it was first sent.
    pub lasted: Duration,
    /// As seen from here.
    pub at: Instant,
}
