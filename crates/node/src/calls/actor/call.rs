//! The actor of one call: drives `call::Call` and executes its outputs.

mod relay_changes;
mod tasks;

use std::net::SocketAddr;
use std::sync::{Arc, Weak};
use std::time::Duration;

use ::call::{
    Arrival, CachedResponse, Call, CallCommand, CallId, CallRecord, Change, Closing, Context,
    Findings, Input, Output, RelayChange,
};
use env::BoxFuture;
use futures::future::{Either, select};
use machine::museum::planted;
use machine::{Instant, WallTime};
use ractor::{Actor, ActorProcessingErr, ActorRef};
use tracing::Span;

use crate::calls::actor::inbox::{Next, ReplyTo};
use crate::calls::actor::kept::KeptAddressState;
use crate::calls::actor::media;
use crate::calls::emergency::Committer;
use crate::calls::ports::{self, PortsOf, UnadvertisedSides};
use crate::calls::{Calls, tenant_shares};
use crate::sip::lookups::number_lookups::Asker;
use crate::site::Site;
use crate::site::call_observer::CommittedCall;
use crate::site::home::{Home, OpenEnd};
use crate::site::home_ports::WaitingCaller;
use crate::site::place::Place;
use crate::site::time::later;

/// The messages of a call actor.
#[derive(Debug)]
#[expect(
    clippy::large_enum_variant,
    reason = "nearly all messages are inputs, and a box would cost each an allocation"
)]
pub(crate) enum Msg {
    /// An input of the call.
    Input(Input),
    /// A deadline of the call passed.
    Due,
    /// The results of the look-ups about the caller.
    Found(Box<Findings>),
    /// These look-ups are slow: the call is admitted without their results.
    Slow,
    /// No input, but a passivated call gets an actor, and withheld commands are proposed.
    Wake,
    /// The call's media actor has failed, and needs the record.
    MediaFailed,
    /// Passivates the actor, unless it has further messages.
    Passivate,
    /// Fails the actor: the planted panic of the supervision test.
    #[cfg(test)]
    Panic,
}

/// The origin of the actor's call.
pub(crate) enum Begin {
    /// An INVITE arrived.
    Arrival(Box<Arrival>),
    /// An INVITE arrived, and look-ups about its caller run first.
    Inquiry(Box<Arrival>, BoxFuture<'static, Findings>),
    /// The call is rebuilt from its committed record.
    Record(Arc<CallRecord>),
    /// The call has ended, and is rebuilt for the messages that it owes.
    Closing(Arc<Closing>),
}

/// The actor.
pub(crate) struct CallActor {
    calls: Arc<Calls>,
    id: CallId,
    span: Span,
}

impl CallActor {
    /// An actor for the call of this state.
    pub(crate) fn new(calls: Arc<Calls>, state: &State) -> CallActor {
        // At the highest level, so that a filter that passes any line of the call passes its span too.
        let span = tracing::error_span!(parent: None, "call", call = %state.id);
        CallActor {
            calls,
            id: state.id,
            span,
        }
    }
}

/// The call's state machine and its timer.
pub(crate) struct State {
    id: CallId,
    home: Arc<Home>,
    committer: Committer,
    /// The monotonic time and the call's own time at which this actor started.
    since: (Instant, WallTime),
    /// The record of a call that was restored before the length of an outage was known.
    before_outage: Option<Arc<CallRecord>>,
    begin: Option<(Arc<Context>, Begin)>,
    /// Inputs that arrived before the state machine existed.
    early: Vec<Input>,
    call: Option<Call>,
    deadline: Option<Instant>,
    /// Whether a deadline passed while this node had no lease.
    has_missed_deadline: bool,
    /// Whether the call has been noted as closed.
    is_closed: bool,
    open_end: Option<OpenEnd>,
    waiting: Option<Box<WaitingCaller>>,
    unadvertised: UnadvertisedSides,
    kept: KeptAddressState,
    /// While the call is idle and its record is frozen in a shard: its reservations of CSeqs. Proposing them would move the
    /// records of all such calls to the main group at once.
    withheld: Option<Vec<CallCommand>>,
    /// Whether `deadline` is that for passivation, and not the call's.
    is_idling: bool,
    /// Each task that will send its result to this actor holds a strong reference.
    tasks: Weak<()>,
}

impl State {
    /// The state of a call whose state machine does not exist yet.
    pub(crate) fn new(
        site: &Site,
        id: CallId,
        home: Arc<Home>,
        committer: Committer,
        begin: (Arc<Context>, Begin),
    ) -> Box<State> {
        let (_, origin) = &begin;
        let (wall, before_outage) = match origin {
            Begin::Record(record) => {
                let wall = site.time_of_call(record);
                let is_answered = matches!(record.phase, call::Phase::Answered { .. });
                // The answer of an emergency call waits for nothing.
                let awaits_outage =
                    (is_answered || !record.admit.emergency) && site.awaits_outage();
                (wall, awaits_outage.then(|| record.clone()))
            }
            Begin::Closing(row) => (site.time_of_call(&row.record), None),
            Begin::Arrival(_) | Begin::Inquiry(..) => (site.wall(), None),
        };
        Box::new(State {
            before_outage,
            id,
            home,
            committer,
            since: (site.now(), wall),
            begin: Some(begin),
            early: Vec::new(),
            call: None,
            deadline: None,
            has_missed_deadline: false,
            is_closed: false,
            open_end: None,
            waiting: None,
            unadvertised: UnadvertisedSides::default(),
            kept: KeptAddressState::default(),
            withheld: None,
            is_idling: false,
            tasks: Weak::new(),
        })
    }

    /// Adds an outage to the call's time, once its length is known.
    fn count_outage(&mut self, site: &Site, msg: &Msg) {
        let Some(record) = &self.before_outage else {
            return;
        };
        let now = site.now();
        let was_ringing = matches!(record.phase, call::Phase::Ringing { .. });
        if was_ringing && !self.call.as_ref().is_some_and(|call| call.is_trying()) {
            // A flow has answered since, so the outage is no part of the call's duration.
            self.before_outage = None;
        } else if !site.awaits_outage() {
            self.since = (now, site.time_of_call(record));
            self.before_outage = None;
        } else if let Msg::Input(Input::HungUp(_, at)) = *msg {
            // The former holder has kept the call through the outage, and knows that it has lasted until then.
            self.since = (now, later(self.since.1, now.since(self.since.0)).max(at));
        }
    }

    /// Whether an input would begin a billed leg while the call's time lacks an outage.
    fn is_early_answer(&self, input: &Input) -> bool {
        self.before_outage.is_some() && self.call.as_ref().is_some_and(|call| call.is_answer(input))
    }

    /// Its entry in the timer wheel.
    pub(crate) const fn deadline(&self) -> Option<Instant> {
        self.deadline
    }

    /// Whether every further message comes through [`Calls::send`], and none is expected soon.
    fn may_passivate(&self) -> bool {
        self.call.as_ref().is_some_and(|call| call.is_settled()) && self.tasks.strong_count() == 0
    }
}

impl Actor for CallActor {
    type Msg = Next;
    /// `None` once the call is passivated.
    type State = Option<Box<State>>;
    type Arguments = Box<State>;

    async fn pre_start(
        &self,
        _: ActorRef<Next>,
        state: Box<State>,
    ) -> Result<Self::State, ActorProcessingErr> {
        Ok(Some(state))
    }

    // The machine is made here and not in `pre_start`: from here on the supervisor learns of a failure.
    async fn post_start(
        &self,
        me: ActorRef<Next>,
        state: &mut Self::State,
    ) -> Result<(), ActorProcessingErr> {
        let state = state
            .as_mut()
            .expect("an actor starts with the state of its call");
        if let Some((_, Begin::Arrival(_) | Begin::Inquiry(..))) = state.begin {
            // A home's new holder must first see which of its free ports still receive.
            let ready_at = state.home.ports.ready_at();
            if self.calls.site.now() < ready_at {
                self.calls.thread.sleep_until(ready_at).await;
            }
        }
        match state.begin.take() {
            Some((context, Begin::Inquiry(arrival, findings))) => {
                let slow = arrival
                    .findings
                    .is_pending
                    .then(|| self.calls.site.sleep(LOOKUP_SLOW_AFTER));
                state.begin = Some((context, Begin::Arrival(arrival)));
                self.spawn_task(
                    "inquiry",
                    &mut state.tasks,
                    look_up(self.reply_to(&me), findings, slow),
                );
            }
            None => assert!(state.call.is_some(), "a passivated call has its machine"),
            begin => {
                state.begin = begin;
                self.span.in_scope(|| self.create_machine(&me, state));
            }
        }
        Ok(())
    }

    async fn handle(
        &self,
        me: ActorRef<Next>,
        _: Next,
        slot: &mut Self::State,
    ) -> Result<(), ActorProcessingErr> {
        if let Some(answer) = self.handle_next(&me, slot)
            && let Some(state) = slot
            && self.await_outage(&me, state).await
        {
            self.receive(&me, state, Msg::Input(*answer));
        }
        Ok(())
    }

    async fn post_stop(
        &self,
        _: ActorRef<Next>,
        state: &mut Self::State,
    ) -> Result<(), ActorProcessingErr> {
        if let Some(state) = state {
            self.calls.wheel.set(state.id, state.deadline.take(), None);
        }
        Ok(())
    }
}

/// Sends the results of look-ups to their call, and before them `Msg::Slow` if `slow` ends first.
async fn look_up(
    call: ReplyTo,
    mut findings: BoxFuture<'static, Findings>,
    slow: Option<impl Future<Output = ()> + Unpin>,
) {
    if let Some(slow) = slow {
        match select(&mut findings, slow).await {
            Either::Left((found, _)) => return call.send(Msg::Found(Box::new(found))),
            Either::Right(_) => call.send(Msg::Slow),
        }
    }
    let found = findings.await;
    call.send(Msg::Found(Box::new(found)));
}

/// The time after which a call is admitted without the results of its look-ups. It leaves 150 ms for the commit that
/// precedes the 100 (RFC 3261 §17.2.1).
const LOOKUP_SLOW_AFTER: Duration = Duration::from_millis(50);
/// The maximum number of inputs that are buffered during the look-ups.
const EARLY_MAX: usize = 16;
/// The interval at which an expired deadline is retried without a lease.
const LEASE_RETRY: Duration = Duration::from_millis(50);
/// The longest that an answer waits for the length of an outage. A new leader reports that within about 4 s.
const OUTAGE_WAIT_MAX: Duration = Duration::from_secs(5);

impl CallActor {
    /// Handles the next message. Returns an answer that must wait for the length of an outage; it is boxed, because every
    /// actor has room for what it holds while it waits.
    fn handle_next(
        &self,
        me: &ActorRef<Next>,
        slot: &mut Option<Box<State>>,
    ) -> Option<Box<Input>> {
        // A passivated call has taken its state along, and this actor is stopping.
        let state = slot.as_mut()?;
        match self.calls.next_message(self.id, me.get_id())? {
            msg if state.begin.is_some() => self.buffer_early(me, state, msg),
            Msg::Passivate if state.may_passivate() => self.calls.passivate(self.id, me, slot),
            Msg::Passivate => {}
            Msg::Due if state.is_idling => self.end_idling(state),
            Msg::Input(input) if state.is_early_answer(&input) => return Some(Box::new(input)),
            msg => self.receive(me, state, msg),
        }
        None
    }

    /// Waits until the length of an outage is known. If it were added after an answer, that leg would be billed for it.
    /// Returns whether the call still belongs to this actor.
    async fn await_outage(&self, me: &ActorRef<Next>, state: &mut State) -> bool {
        let site = &self.calls.site;
        let deadline = site.now() + OUTAGE_WAIT_MAX;
        while site.awaits_outage() {
            if site.now() >= deadline {
                state.before_outage = None;
                break;
            }
            self.calls
                .thread
                .sleep_until(site.now() + LEASE_RETRY)
                .await;
            if !self.calls.is_with(state.id, me.get_id()) {
                return false;
            }
        }
        true
    }

    /// Hands a message to the state machine.
    fn receive(&self, me: &ActorRef<Next>, state: &mut State, msg: Msg) {
        let _entered = self.span.enter();
        self.propose_withheld(state.id, &state.home, &state.committer, &mut state.withheld);
        state.count_outage(&self.calls.site, &msg);
        let (now, wall) = self.time(state.since);
        if matches!(msg, Msg::Due) {
            if planted("timer-outlives-its-call") {
                state.deadline = None;
            }
            // Another may have been set since this one passed.
            self.calls.wheel.set(state.id, state.deadline.take(), None);
            if self.lacks_lease(state) {
                // Audio goes on at a kept address, so the limit on its duration must too.
                if self.is_kept(state)
                    && let Some(call) = &mut state.call
                    && call.end_if_too_long(now, wall)
                {
                    self.pump(me, state);
                }
                let again = now + LEASE_RETRY;
                self.calls.wheel.set(state.id, state.deadline, Some(again));
                state.deadline = Some(again);
                state.has_missed_deadline = true;
                return;
            }
        }
        let is_kept = self.is_kept(state);
        if let Some(call) = &mut state.call {
            let input = match &msg {
                Msg::Input(input) => Some(input),
                _ => None,
            };
            if call.plans_legs(input) {
                call.update_resources(self.calls.site.cluster.resources());
            }
            let is_input = matches!(msg, Msg::Input(_));
            match msg {
                Msg::Input(input) if is_kept => {
                    let input = state
                        .kept
                        .receive(input, self.calls.common.lease.is_cut_off());
                    call.handle(now, wall, input);
                }
                Msg::Input(input) => call.handle(now, wall, input),
                Msg::Due => {
                    if std::mem::take(&mut state.has_missed_deadline) {
                        call.resume_after_stall(now);
                    }
                    call.handle_timeout(now, wall);
                }
                Msg::Found(findings) => call.handle(now, wall, Input::Found(findings)),
                Msg::MediaFailed => {
                    if let Some(recorded) = call.restore_media(now, wall) {
                        self.send_to_media(state.id, media::Msg::Restore(Box::new(recorded)));
                    }
                }
                Msg::Slow | Msg::Wake | Msg::Passivate => {}
                #[cfg(test)]
                Msg::Panic => std::panic::panic_any("planted"),
            }
            let acts_without_lease = if is_kept {
                state.kept.is_hanging_up(call)
            } else {
                is_input && self.calls.site.config.keeps_at(state.home.media)
            };
            if acts_without_lease && self.calls.common.lease.is_cut_off() {
                call.handle(now, wall, Input::CutOff);
            }
        }
        self.pump(me, state);
    }

    /// Restores the deadline of an idle call, and starts its passivation.
    fn end_idling(&self, state: &mut State) {
        assert!(
            state.early.is_empty(),
            "an idle call has handled its buffered inputs"
        );
        let next = state.call.as_ref().and_then(|call| call.poll_timeout());
        self.calls.wheel.set(state.id, state.deadline, next);
        state.deadline = next;
        state.is_idling = false;
        self.calls.prepare_passivation(state.id);
    }

    /// The current time. Within a call, wall time is the start time plus monotonic time: otherwise a clock change would
    /// alter the call's duration in its CDR and on the bill.
    fn time(&self, (began, wall): (Instant, WallTime)) -> (Instant, WallTime) {
        let now = self.calls.site.now();
        (now, later(wall, now.since(began)))
    }

    /// Creates the state machine.
    fn create_machine(&self, me: &ActorRef<Next>, state: &mut State) {
        let (now, wall) = self.time(state.since);
        assert!(state.call.is_none(), "a call has one machine");
        let (context, begin) = state.begin.take().expect("a machine is made once");
        // The call may have been abandoned before its actor first ran. The ports that its machine binds would then
        // leak.
        let mut is_abandoned = !self.calls.is_with(state.id, me.get_id());
        if planted("abandoned-call-begins") {
            is_abandoned = false;
        }
        if is_abandoned {
            me.stop(None);
            return;
        }
        if planted("call-leaks-memory") {
            std::hint::black_box(vec![1_u8; 2_048].leak());
        }
        let call = match begin {
            Begin::Arrival(arrival) | Begin::Inquiry(arrival, _) => {
                let mut ports = PortsOf::new(&self.calls, &state.home, state.id, now);
                // The call's start is the arrival of the INVITE, before the look-ups.
                let call = Call::new(now, state.since.1, context, state.id, *arrival, &mut ports);
                state.unadvertised = UnadvertisedSides::both(&self.calls, state.id);
                call
            }
            Begin::Record(record) => {
                if let Some(tenant) = &record.admit.plan.tenant {
                    tenant_shares::count_for(&self.calls, state.id, tenant);
                }
                let mut ports = PortsOf::new(&self.calls, &state.home, state.id, now);
                let time = self.calls.site.cluster.time();
                let call = Call::restore(now, wall, time, context, &record, &mut ports);
                // The home may have moved on since, and then this node must not act for the call either.
                let place = self.calls.site.cluster.locate(state.id);
                let is_frozen = matches!(place, Place::InTransit | Place::Live(_));
                state.withheld = (is_frozen && call.is_idle()).then(Vec::new);
                call
            }
            Begin::Closing(row) => {
                let time = self.calls.site.cluster.time();
                Call::restore_closing(now, wall, time, context, &row)
            }
        };
        state.call = Some(call);
        self.pump(me, state);
    }

    /// Buffers inputs until the look-ups about the caller have completed, or are slow.
    fn buffer_early(&self, me: &ActorRef<Next>, state: &mut State, msg: Msg) {
        let _entered = self.span.enter();
        match msg {
            Msg::Found(_) | Msg::Slow => {
                if let Msg::Found(findings) = msg
                    && let Some((_, Begin::Arrival(arrival))) = &mut state.begin
                {
                    arrival.findings = *findings;
                }
                self.create_machine(me, state);
                for input in std::mem::take(&mut state.early) {
                    let (now, wall) = self.time(state.since);
                    // An earlier input may have ended the call.
                    let Some(call) = &mut state.call else { return };
                    call.handle(now, wall, input);
                    self.pump(me, state);
                }
            }
            // Beyond the limit inputs are dropped; they are most likely retransmissions.
            Msg::Input(input) if state.early.len() < EARLY_MAX => state.early.push(input),
            _ => {}
        }
    }

    /// Whether the call's home may neither send nor receive, for lack of a lease. Deadlines are postponed meanwhile, or
    /// they would time out peers whose messages could not be received.
    fn lacks_lease(&self, state: &State) -> bool {
        if planted("deadlines-while-mute") {
            return false;
        }
        let local = SocketAddr::new(state.home.media, 0);
        let hangs_up = || {
            self.is_kept(state)
                && state
                    .call
                    .as_ref()
                    .is_some_and(|call| state.kept.is_hanging_up(call))
        };
        !self.calls.common.lease.may_send_from(local) && !state.committer.is_node() && !hangs_up()
    }

    /// Whether the call is a recorded one at a floating address that is kept without a lease.
    fn is_kept(&self, state: &State) -> bool {
        self.calls.common.lease.keeps(state.home.media)
            && !state.committer.is_node()
            && !state.home.is_left()
    }

    /// Executes the machine's outputs, then arms its next deadline.
    fn pump(&self, me: &ActorRef<Next>, state: &mut State) {
        let is_kept = self.is_kept(state);
        let Some(call) = &mut state.call else { return };
        let mut ended = None;
        while let Some(output) = call.poll_output() {
            if let Output::Send { .. } = output {
                state.unadvertised.update(&self.calls, state.id, call);
            }
            match output {
                Output::Send { flow, bytes } if state.committer.is_node() => {
                    self.calls.outlet.send_unleased(flow, bytes);
                }
                Output::Send { flow, bytes } if is_kept && state.kept.may_send(call) => {
                    self.calls.outlet.send_reaction(flow, bytes);
                }
                Output::Send { flow, bytes } => self.calls.outlet.send(&state.home, flow, bytes),
                Output::Decline { flow, bytes } => self.calls.outlet.decline(flow, bytes),
                Output::Propose(command @ CallCommand::Change(Change::Advance(..)))
                    if let Some(withheld) = &mut state.withheld =>
                {
                    withheld.push(command);
                }
                Output::Propose(command) => {
                    self.propose_withheld(
                        state.id,
                        &state.home,
                        &state.committer,
                        &mut state.withheld,
                    );
                    state.kept.proposes(&command);
                    self.calls
                        .propose(&state.committer, state.id, &state.home, command);
                }
                Output::Locate { wanted, draw } => {
                    self.locate(
                        (me, &mut state.tasks),
                        &state.home,
                        (wanted, draw),
                        Input::Located,
                    );
                }
                Output::LocatePeer { name, wanted, draw } => {
                    let found = |hops| Input::PeerLocated(name, hops);
                    self.locate((me, &mut state.tasks), &state.home, (wanted, draw), found);
                }
                Output::Relay(RelayChange::Add(streams, ranges)) => {
                    let more = ports::more(&self.calls, &state.home, state.id, streams, ranges);
                    let (now, wall) = self.time(state.since);
                    call.handle(now, wall, Input::Ports(more));
                }
                Output::Relay(RelayChange::Borrow(side, streams, ranges)) => {
                    let ports =
                        ports::borrow(&self.calls, &state.home, state.id, side, streams, ranges);
                    let (now, wall) = self.time(state.since);
                    call.handle(now, wall, Input::Borrowed(side, ports));
                }
                Output::Relay(RelayChange::Count) => {
                    let counted = media::counted(&self.calls.site, self.calls.session(state.id));
                    let (now, wall) = self.time(state.since);
                    call.handle(now, wall, counted);
                }
                Output::Relay(RelayChange::LastPacket) => {
                    self.report_last_packet(state.id, call, self.time(state.since));
                }
                Output::Lookup(lookup) => self.send_lookup(me, &mut state.tasks, *lookup),
                Output::LookUpNumbers(all) => {
                    let asker = Asker {
                        home: state.home.clone(),
                        context: call.context().clone(),
                    };
                    self.look_up(me, &mut state.tasks, &asker, all);
                }
                Output::Relay(change) => self.relay(me, state.id, &state.committer, change),
                Output::Event(event) => self.calls.handle_event(state.id, event),
                Output::Ended(cached) => {
                    assert!(ended.is_none(), "a call ends once");
                    assert_eq!(call.poll_timeout(), None, "an ended call has no deadline");
                    ended = Some(cached);
                }
            }
        }
        ports::track_waiting(
            &self.calls,
            &state.home,
            state.id,
            call.waits_for(),
            &mut state.waiting,
        );
        if let Some(end) = state.kept.finish() {
            self.calls.common.kept_ends.note(state.id, end);
        }
        let mut next = call.poll_timeout();
        if is_kept && state.kept.is_hanging_up(call) && !self.calls.common.lease.is_cut_off() {
            // The BYE is answered once the node is cut off, and over a stream no retransmission prompts that.
            let retry_at = self.calls.site.now() + LEASE_RETRY;
            next = Some(next.map_or(retry_at, |next| next.min(retry_at)));
        }
        self.show_to_observer(state);
        self.arm(me, state, next, ended);
    }

    fn show_to_observer(&self, state: &State) {
        let site = &self.calls.site;
        if let Some(observer) = &site.config.call_observer
            && let Some(call) = state.call.as_ref().filter(|call| call.is_committed())
            && !state.committer.is_node()
            // Without a lease, the record may be a successor's.
            && site.cluster.may_send()
            && let Some(record) = site.cluster.record(state.id)
        {
            let (now, wall) = self.time(state.since);
            observer.committed(&CommittedCall {
                call,
                record: &record,
                now,
                wall,
                continued: site.time_of_call(&record),
                time: site.cluster.time(),
            });
        }
    }

    fn report_last_packet(&self, id: CallId, call: &mut Call, (now, wall): (Instant, WallTime)) {
        // Without a lease, the peers may be sending to another node.
        if self.calls.site.cluster.may_send() {
            let input = media::last_packet(&self.calls.site, self.calls.session(id));
            call.handle(now, wall, input);
        } else {
            call.resume_after_stall(now);
        }
    }

    fn propose_withheld(
        &self,
        id: CallId,
        home: &Home,
        by: &Committer,
        withheld: &mut Option<Vec<CallCommand>>,
    ) {
        let Some(commands) = withheld.take() else {
            return;
        };
        for command in commands {
            self.calls.propose(by, id, home, command);
        }
    }

    /// When to passivate the actor. `None` if the call is busy, or its `next` deadline would soon start another actor.
    fn passivation_time(&self, state: &State, next: Option<Instant>) -> Option<Instant> {
        if !state.may_passivate() {
            return None;
        }
        // Rounded, so that many calls share the wake-up.
        let idle = self.calls.site.config.passivate_after;
        let at = self.calls.site.now().next_tick(idle) + idle;
        next.is_none_or(|next| next > at + idle).then_some(at)
    }

    /// Sets the call's next deadline, or stops the actor if the call has ended.
    fn arm(
        &self,
        me: &ActorRef<Next>,
        state: &mut State,
        next: Option<Instant>,
        ended: Option<Vec<CachedResponse>>,
    ) {
        let idle_at = self.passivation_time(state, next);
        state.is_idling = idle_at.is_some();
        let next = if ended.is_some() {
            None
        } else {
            idle_at.or(next)
        };
        if next != state.deadline {
            self.calls.wheel.set(state.id, state.deadline, next);
            state.deadline = next;
        }
        let is_open =
            ended.is_none() && state.call.as_ref().is_some_and(|call| call.has_open_end());
        if is_open != state.open_end.is_some() {
            state.open_end = is_open.then(|| OpenEnd::at(&state.home));
        }
        if !state.is_closed && state.call.as_ref().is_some_and(|call| call.has_closed()) {
            state.is_closed = true;
            let closed = &self.calls.common.closed;
            closed.note(&self.calls.site, state.id, &state.home);
        }
        if let Some(cached) = ended {
            state.call = None;
            self.calls.forget(state.id, cached);
            me.stop(None);
        }
    }
}
