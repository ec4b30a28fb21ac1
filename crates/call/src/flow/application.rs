//! The IVR as a call's application: applies the actions of its steps to the call.
//!
//! Until the IVR answers, the caller waits as for any callee. From then on its leg is bridged to the application. To
//! connect the caller, the application asks the call for a dialer. It goes on serving the caller's requests until a callee
//! answers and takes its place on the bridge.

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use env::Sound;
use machine::museum::planted;
use machine::{ClusterTime, Instant};
use record::{
    Admit, Attempt, AttemptEnd, CallRecord, CdrEvent, Change, FlowNote, IvrState, LimitedBy, Phase,
    Side,
};
use sip::Method;
use trunk::{InFlow, LookedUp, Lookups, Name, Party, Target, TargetSpec};

use crate::base::call_context::{CallContext, CallTimer, Waiting};
use crate::base::io::RelayChange;
use crate::base::order::Control;
use crate::base::profile::QueueName;
use crate::base::profile::leg_party::LegParty;
use crate::dialogs::Dialogs;
use crate::dialogs::leg::Leg;
use crate::flow::bot::Bot;
use crate::flow::ivr::{Ivr, IvrAction, IvrEvent};
use crate::flow::orders::Missed;
use crate::flow::portability::Deferred;
use crate::flow::queue::Wait;
use crate::flow::session;
use crate::media::digits::digit_in;
use crate::media::{Described, Media, playback};
use crate::setup::dialer::Dialer;
use crate::setup::dialer::hunt::Hunt;
use crate::setup::invitation::Invitation;
use crate::setup::portability;
use crate::wire::description::described;
use crate::wire::reject;
use crate::wire::reject::LocalResponse;

/// The length of prompt that is replayed after a takeover.
const REPEATED: Duration = Duration::from_secs(1);

/// Stands for the attempt in what is derived from one, where the application answers.
pub(crate) const NO_ATTEMPT: u16 = u16::MAX;

/// The application of a call.
#[derive(Debug)]
pub(crate) struct Application {
    pub(super) ivr: Ivr,
    /// The state last proposed for the call record.
    pub(super) recorded: Option<IvrState>,
    /// The admission, with every target that the IVR has dialled since.
    pub(super) admit: Arc<Admit>,
    /// Whether the IVR has answered the caller.
    has_answered: bool,
    /// The stream and the number of the last playback.
    playback: Option<(u8, u32)>,
    /// The result of the last attempt, once it has ended.
    pub(super) ended: Option<AttemptEnd>,
    /// The action to run once the failure to connect is committed.
    next: Option<IvrAction>,
    /// The part of the prompt that was played before the takeover.
    played: Duration,
    /// While a voice bot has the call.
    pub(super) bot: Option<Bot>,
    /// While the caller is in a queue.
    pub(super) wait: Option<Box<Wait>>,
    /// Whether the last targets were not called at all, because a limit was reached.
    pub(super) was_limited: bool,
    /// The target that is to be called again, after a move to another home.
    again: Option<u16>,
    /// An order that waits for a queue. It is not stored, because the API repeats it.
    pub(super) order: Option<Box<Control>>,
    /// Present while it is suspended.
    pub(super) missed: Option<Vec<Missed>>,
    /// Present while portability look-ups are awaited.
    pub(super) deferred: Option<Box<Deferred>>,
    /// Their results, until they are used. Only the node caches them.
    pub(super) numbers: Vec<LookedUp>,
}

impl Application {
    /// The application for the flow or the voice bot that a dialer has reached. It follows `before`, unless it can't be begun.
    /// A bot is a part of the step that has called it.
    pub fn begin(
        cx: &CallContext,
        dialer: &Dialer,
        before: Option<&Application>,
    ) -> Option<Application> {
        let target = dialer.target()?;
        let owner = target.party.name();
        let bot = target
            .stream()
            .and(dialer.target_index())
            .map(|target| Bot {
                target,
                attached: None,
            });
        let ivr = if bot.is_some() {
            let mut ivr =
                before.map_or_else(|| Ivr::without_flow(owner), |before| before.ivr.clone());
            ivr.state.connecting = true;
            ivr.state.queue = None;
            ivr.state.offer = None;
            ivr
        } else {
            Ivr::begin(
                cx.resources().flows.get(target.flow()?)?,
                owner,
                before.map(|before| &before.ivr),
            )?
        };
        Some(Application {
            ivr,
            recorded: None,
            admit: dialer.admit().clone(),
            has_answered: before.is_some_and(|app| app.has_answered),
            playback: before.and_then(|app| app.playback),
            ended: None,
            next: None,
            played: Duration::ZERO,
            bot,
            wait: None,
            was_limited: false,
            again: None,
            order: None,
            deferred: None,
            numbers: Vec::new(),
            missed: None,
        })
    }

    /// The application in a record, if there is one.
    pub fn restore(
        cx: &CallContext,
        record: &CallRecord,
        time: ClusterTime,
    ) -> Option<Application> {
        let recorded = record.ivr.as_deref()?.clone();
        let mut state = recorded.clone();
        if planted("menu-begins-anew") {
            state.step = 0;
            state.connecting = false;
            state.since = time;
        }
        let is_acked = matches!(record.phase, Phase::Answered { acked: true, .. });
        let is_joining = record
            .transfers
            .as_ref()
            .is_some_and(|transfers| transfers.is_dialling());
        let is_at_bot = state.connecting
            && record
                .target()
                .is_some_and(|target| target.stream().is_some());
        let at_bot = if is_at_bot {
            record.attempts.last()
        } else {
            None
        };
        let flow = cx.resources().flows.get(&recorded.flow).map(|flow| &**flow);
        let ivr = Ivr::resume(flow, state.clone(), is_acked);
        // Playback begins with the ACK. The time in any other step must not shorten a later prompt.
        let mut is_playing = is_acked && ivr.is_at_prompt();
        if planted("ringing-shortens-prompt") {
            is_playing = is_acked;
        }
        Some(Application {
            bot: at_bot.map(|attempt| Bot {
                target: attempt.target,
                attached: None,
            }),
            wait: state
                .queue
                .as_ref()
                .map(|place| Box::new(Wait::new(cx.now(), time.since(place.since)))),
            was_limited: false,
            again: None,
            order: None,
            deferred: None,
            numbers: Vec::new(),
            missed: is_joining.then(Vec::new),
            played: if is_playing {
                time.since(state.since)
            } else {
                Duration::ZERO
            },
            ivr,
            recorded: Some(recorded),
            admit: record.admit.clone(),
            has_answered: record.is_in_flow(),
            playback: None,
            ended: record.attempts.last().and_then(|tried| tried.ended),
            next: None,
        })
    }

    /// The admission, with every target that has been dialled.
    pub const fn admit(&self) -> &Arc<Admit> {
        &self.admit
    }

    /// The SDP from which the current targets are offered theirs, if the caller's has changed since.
    pub fn earlier_offer(&self) -> Option<Bytes> {
        self.ivr.state.offer.clone()
    }

    /// Gives a dialer the rules of the current step.
    pub fn configure(&self, cx: &mut CallContext, dialer: &mut Dialer) {
        dialer.set_rules(self.ivr.ring(), self.hunt());
        cx.note_queue(self.queue_name());
    }

    /// The queue that the caller is in.
    pub fn queue_name(&self) -> Option<QueueName> {
        let name = self.ivr.queue()?.name.as_ref();
        Some(QueueName {
            name: name.unwrap_or(&self.ivr.state.flow).clone(),
            owner: self.ivr.state.owner.clone(),
        })
    }

    pub fn hunt(&self) -> Option<Hunt> {
        if planted("longest-wait-ignored-while-ringing") {
            return self.ivr.is_at_step().then_some(Hunt { deadline: None });
        }
        let deadline = self
            .wait
            .as_ref()
            .zip(self.ivr.queue())
            .map(|(wait, queue)| wait.deadline(queue));
        self.ivr.is_at_step().then_some(Hunt { deadline })
    }

    /// Notes the result of an attempt for the next one.
    pub const fn attempt_ended(&mut self, ended: AttemptEnd) {
        self.ended = Some(ended);
    }

    /// Whether a target is being dialled.
    pub const fn is_connecting(&self) -> bool {
        self.ivr.state.connecting && self.next.is_none() && self.bot.is_none()
    }

    /// Whether its caller is being joined to another call.
    pub const fn is_suspended(&self) -> bool {
        self.missed.is_some()
    }

    /// Whether it is not suspended, and no target is being dialled or has just failed.
    pub(super) fn is_idle(&self) -> bool {
        !self.ivr.state.connecting
            && self.next.is_none()
            && !self.is_suspended()
            && !self.is_about_to_dial()
    }

    /// Takes the order that has waited for a queue, to be tried again.
    pub const fn take_order(&mut self) -> Option<Box<Control>> {
        self.order.take()
    }

    pub const fn has_bot(&self) -> bool {
        self.bot.is_some()
    }

    /// The trunk whose call it is.
    pub const fn owner(&self) -> &Name {
        &self.ivr.state.owner
    }

    /// That trunk as a party.
    pub fn party(&self) -> Party {
        Party::Trunk {
            name: self.owner().clone(),
            account: None,
        }
    }

    /// Notes the limit that has refused the proposed attempt, if any.
    pub fn attempt_decided(&mut self, cx: &mut CallContext, limit: Option<LimitedBy>) {
        self.was_limited = limit.is_some();
        // Waiting for a channel is what a queue is for.
        if let Some(limit) = limit
            && (!matches!(
                limit,
                LimitedBy::Concurrent
                    | LimitedBy::TenantConcurrent
                    | LimitedBy::MemberBusy
                    | LimitedBy::NoMember
            ) || self.ivr.state.queue.is_none())
        {
            cx.note_with(CdrEvent::FlowLimited, limit.word());
        }
    }

    /// The next deadline of a caller that waits in a queue.
    pub fn poll_timeout(&self, cx: &CallContext) -> Option<Instant> {
        if !self.is_idle() || !self.ivr.answered || !cx.is_answered() {
            return None;
        }
        self.wait.as_ref()?.poll_timeout()
    }

    pub const fn has_answered(&self) -> bool {
        self.has_answered
    }

    /// Stops playback, because the callee sends early media or has answered.
    pub fn stop_playback(&mut self, cx: &mut CallContext) {
        if let Some(wait) = &mut self.wait {
            wait.is_silent = true;
        }
        if let Some((stream, _)) = self.playback {
            cx.relay(RelayChange::PlayAudio(stream, None));
        }
    }
}

/// What the call must do next for its application.
#[derive(Debug)]
pub(crate) enum Next {
    /// Refuse the caller, who has not been answered.
    Refuse(LocalResponse),
    /// End the answered call.
    HangUp,
    /// Commit the application's answer to the caller.
    Confirm,
    /// Propose this attempt. Each target rings for so long, or else for its own `timers.ring`.
    Dial(Box<Attempt>, Option<Duration>),
}

/// The application with the parts of the call that its actions change.
pub(crate) struct Runner<'a> {
    pub app: &'a mut Application,
    pub cx: &'a mut CallContext,
    pub media: &'a mut Media,
    pub dialogs: &'a mut Dialogs,
    pub invitation: Option<&'a mut Invitation>,
    pub dialer: Option<&'a Dialer>,
}

impl Runner<'_> {
    /// Passes an event to the IVR, and commits its progress lazily.
    pub fn receive(&mut self, event: IvrEvent) -> Option<Next> {
        if self.app.next.is_some() || !(self.cx.is_trying() || self.cx.is_answered()) {
            return None;
        }
        if let Some(missed) = self.app.missed_mut() {
            // A caller may send any number of digits.
            if !matches!(event, IvrEvent::Digit(_)) {
                missed.push(Missed::Ivr(event));
            }
            return None;
        }
        if self.app.is_about_to_dial() {
            return None;
        }
        // The step stays as it is while its target rings.
        if self.app.is_connecting()
            && matches!(
                event,
                IvrEvent::Digit(_) | IvrEvent::Played | IvrEvent::Silence
            )
        {
            return None;
        }
        if self.app.bot.is_some() || self.app.again.is_some() {
            self.app.ivr.answered |= event == IvrEvent::Answered;
            if self.app.ivr.answered
                && let Some(target) = self.app.again.take()
            {
                return self.dial_from(target);
            }
            if self.app.bot.is_some() && matches!(event, IvrEvent::Begun | IvrEvent::Answered) {
                return self.serve_bot();
            }
            return None;
        }
        let action = self.app.ivr.handle(event);
        let next = self.advance(action);
        self.app.played = Duration::ZERO;
        next
    }

    /// Commits the IVR's progress lazily and performs its action, once the numbers that it dials are looked up.
    pub fn advance(&mut self, action: IvrAction) -> Option<Next> {
        let queries = self.prepare(&action);
        let has_changed =
            self.app.recorded.as_ref() != Some(&self.app.ivr.state) || self.app.ivr.input.is_some();
        // The state does not show a menu's choice or an overflow, so a successor is better off with the one before.
        if has_changed && (queries.is_empty() || self.app.ivr.dials_at_once()) {
            self.record(Waiting::Lazy);
        }
        if portability::request(self.cx, queries) {
            self.app.deferred = Some(Box::new(Deferred::Action(action)));
            return None;
        }
        self.perform(action)
    }

    pub(super) fn record(&mut self, waiting: Waiting) {
        self.app.recorded = Some(self.app.ivr.state.clone());
        let mut state = Box::new(self.app.ivr.state.clone());
        let input = self.app.ivr.input.take();
        if self.cx.context().features().records_flow_notes {
            // The next attempt has the result of the last, if there is one.
            let ended = if state.connecting {
                None
            } else {
                self.app.ended
            };
            state.note = Some(Box::new(FlowNote {
                at: self.cx.wall(),
                input,
                failure: ended.filter(|end| end.status >= 300),
            }));
        }
        self.cx.propose(Change::Ivr(state), waiting);
    }

    /// Handles the end of a playback.
    pub fn played(&mut self, number: u32, was_found: bool) -> Option<Next> {
        if !was_found {
            self.cx.note(CdrEvent::PromptMissing);
        }
        if self.app.playback.is_none_or(|(_, last)| last != number) {
            return None;
        }
        if self.app.wait.is_some() {
            self.play_music();
            return None;
        }
        self.receive(IvrEvent::Played)
    }

    /// Detects when the caller's answer is complete. After a move to another home, it also needs the new address.
    pub fn drive(&mut self) -> Option<Next> {
        if self.app.order.is_none() {
            self.app.numbers.clear();
        }
        if self.app.ivr.answered
            || self.app.is_suspended()
            || !self.cx.is_answered()
            || self.invitation.is_some()
            || self.dialogs.is_rehoming()
        {
            return self.drive_queue();
        }
        self.app.has_answered = true;
        self.receive(IvrEvent::Answered)
    }

    pub(super) fn perform(&mut self, action: IvrAction) -> Option<Next> {
        if self.app.ivr.state.queue.is_none() {
            self.app.wait = None;
        }
        match action {
            IvrAction::Wait => {}
            IvrAction::Answer if self.cx.is_trying() => {
                return Some(self.answer().map_or_else(Next::Refuse, |()| Next::Confirm));
            }
            // The caller is answered, and its ACK is awaited.
            IvrAction::Answer => {}
            IvrAction::Play(name) => self.play(Sound::Prompt {
                name,
                tenant: self.tenant(),
                from: self.app.played.saturating_sub(REPEATED),
            }),
            IvrAction::Queue(queue) => self.wait_in(queue),
            IvrAction::Listen(timeout) => {
                self.play(Sound::Silence);
                self.cx.set_timer(CallTimer::Digits, timeout);
            }
            IvrAction::Connect(connect) => {
                // A queue overflows because its trunk is full, so the overflow counts as a failover.
                let mut call = self.in_flow(self.app.ivr.has_queue());
                call.is_failover |= self.app.ivr.is_at_queue();
                let targets = call.connected_by(self.cx.resources(), &connect);
                if !targets.is_empty() && self.has_refused_number(&call, &connect.targets) {
                    self.cx.note(CdrEvent::ForwardRefused);
                }
                return self.dial(targets, connect.ring);
            }
            IvrAction::Fallout => {
                let targets = self.fallout_targets(&self.in_flow(false));
                return self.dial(targets, None);
            }
            IvrAction::Hangup(_) if self.cx.is_answered() => {
                if self.app.ivr.lacks_steps() {
                    self.cx.note(CdrEvent::FlowWithoutTarget);
                }
                return Some(Next::HangUp);
            }
            IvrAction::Hangup(status) => {
                return Some(Next::Refuse(LocalResponse::new(
                    status,
                    format!("flow {}", self.app.ivr.state.flow),
                )));
            }
        }
        None
    }

    pub(super) fn fallout_targets(&self, call: &InFlow<'_>) -> Vec<Target> {
        let resources = self.cx.resources();
        match resources.flows.get(&self.app.ivr.state.flow) {
            Some(flow) => call.fallout_targets(resources, flow),
            None => Vec::new(),
        }
    }

    /// Bridges the caller to the application. Its 200 is sent after the commit.
    fn answer(&mut self) -> Result<(), LocalResponse> {
        let Runner {
            cx,
            media,
            dialogs,
            invitation,
            dialer,
            ..
        } = self;
        let invitation = invitation
            .as_mut()
            .expect("an unanswered call has its INVITE");
        let dialer = dialer.expect("an unanswered call has its dialer");
        cx.forget_callee();
        dialogs.clear_early();
        media.restart();
        let offer = Bytes::copy_from_slice(&media.invited());
        let (ours, own) = session::negotiate(cx, media, &offer)?;
        if invitation.is_cancelled() {
            return Err(reject::cancelled());
        }
        let mut dialog = dialer
            .caller_dialog(cx, media, NO_ATTEMPT, b"flow")
            .ok_or_else(|| LocalResponse::new(500, ""))?;
        dialog.responded(cx.now(), Method::Invite, 200, true);
        invitation.prepare_ok(invitation.own_ok(cx, 200, dialog.state(), &ours));
        dialogs.connect(
            cx,
            Leg::new(Side::Ingress, dialog, invitation.flow()),
            None,
            false,
        );
        media.agree_on(Described::new(ours, offer), own);
        Ok(())
    }

    /// Answers a request of the caller: a change of the session after its commit, any other at once.
    pub fn serve(&mut self, index: usize) -> Option<Next> {
        let (_, request, _) = self
            .dialogs
            .exchanges()
            .request(index)
            .expect("the request has just arrived");
        let request = request.clone();
        if matches!(
            request.view().method(),
            Some(Method::Invite | Method::Update)
        ) {
            self.change_session(index, &described(&request));
            return None;
        }
        self.dialogs.respond_with(self.cx, index, 200);
        let (digit, ms) = digit_in(&request.view())?;
        if let Some(Bot {
            attached: Some((stream, _)),
            ..
        }) = self.app.bot
        {
            self.cx
                .relay(RelayChange::ConvertDigit(stream, Side::Ingress, digit, ms));
            return None;
        }
        self.receive(IvrEvent::Digit(digit))
    }

    fn change_session(&mut self, index: usize, offer: &Bytes) {
        let Runner { cx, media, .. } = self;
        // The application has no party, whichever callee is being tried.
        let negotiated = cx.with_leg(Side::Egress, LegParty::default(), |profile| {
            media.without_callee(|media| {
                let (ours, own) = session::negotiate(profile, media, offer)?;
                media.sent(Side::Ingress, ours);
                media.received(Side::Ingress, offer);
                media.sent(Side::Egress, own.ours);
                media.received(Side::Egress, &own.theirs);
                Ok(())
            })
        });
        if let Err(refusal) = negotiated {
            return self.dialogs.refuse(self.cx, index, &refusal);
        }
        // A successor must repeat the INVITE to a ringing target with the offer that it had.
        if let Some(earlier) = self.media.outdate_offers()
            && self.app.ivr.state.offer.is_none()
            && self.app.is_connecting()
            && self.cx.context().features().records_events
        {
            self.app.ivr.state.offer = Some(earlier);
            self.record(Waiting::Lazy);
        }
        self.dialogs.refresh_locally(self.cx, self.media, index);
    }

    /// The tenant whose prompts take precedence.
    pub(super) fn tenant(&self) -> Option<String> {
        let trunk = self.cx.trunk(self.app.owner())?;
        Some(trunk.tenant.as_ref()?.to_string())
    }

    /// The context that decides where the IVR may route the call.
    pub(super) fn in_flow(&self, is_before_queue: bool) -> InFlow<'_> {
        let admit = &self.app.admit;
        let state = &self.app.ivr.state;
        let target = admit
            .plan
            .targets
            .iter()
            .rfind(|target| target.flow() == Some(state.flow.as_str()));
        InFlow {
            is_failover: target.is_some_and(|target| target.is_failover && target.slots.is_empty()),
            ingress: (!admit.ingress.is_internal()).then(|| self.cx.caller()),
            is_before_queue,
            owner: &state.owner,
            called: &admit.plan.called,
            routing: trunk::Routing {
                draw: admit.seed.wrapping_add(u64::from(state.step)),
                lookups: Lookups::Done(&self.app.numbers),
                ..self.cx.routing(&admit.facts)
            },
        }
    }

    /// Whether one of a step's targets is a number that the flow's trunk can't call now.
    pub(super) fn has_refused_number(&self, call: &InFlow<'_>, specs: &[TargetSpec]) -> bool {
        let mut numbers = specs
            .iter()
            .filter(|spec| matches!(spec, TargetSpec::Number(_)));
        numbers.any(|spec| {
            call.connected(self.cx.resources(), std::slice::from_ref(spec))
                .is_empty()
        })
    }

    /// Calls the first of these that can be reached.
    pub(super) fn dial(&mut self, targets: Vec<Target>, ring: Option<Duration>) -> Option<Next> {
        if targets.is_empty() {
            self.cx.note(CdrEvent::FlowWithoutTarget);
            return self.receive(IvrEvent::Unconnected);
        }
        let attempt = self.attempt_at(targets);
        Some(self.begin_dialling(attempt, ring))
    }

    /// The attempt that adds these targets to the plan.
    pub(super) fn attempt_at(&mut self, mut onward: Vec<Target>) -> Attempt {
        // The header fields of a look-up are for whoever answers in the end.
        let reached = self.app.admit.plan.targets.iter().rfind(|target| {
            let state = &self.app.ivr.state;
            if state.has_flow() {
                target.flow() == Some(state.flow.as_str())
            } else {
                target.stream().is_some()
            }
        });
        for target in &mut onward {
            target.headers = reached.and_then(|reached| reached.headers.clone());
        }
        let status = if self.cx.is_answered() { 200 } else { 302 };
        let ended = self.app.ended.take().unwrap_or(AttemptEnd {
            status,
            at: self.cx.wall(),
        });
        let from_target = u16::try_from(self.app.admit.plan.targets.len()).unwrap_or(u16::MAX);
        Attempt {
            owners: self.cx.owners_of(&onward),
            onward,
            ..Attempt::plain(self.cx.attempts(), from_target, ended)
        }
    }

    pub(super) fn begin_dialling(&mut self, attempt: Attempt, ring: Option<Duration>) -> Next {
        self.play_while_ringing();
        Next::Dial(Box::new(attempt), ring)
    }

    /// Plays a queue's music to an answered caller while a target rings, or else the ringing tone.
    pub fn play_while_ringing(&mut self) {
        if !self.cx.is_answered() {
            return;
        }
        match &self.app.wait {
            None => self.play(Sound::Ringing),
            Some(wait) if wait.is_silent => self.play_music(),
            Some(_) => {}
        }
    }

    /// No target answered. A failure response is acknowledged once this is committed.
    pub fn unconnected(&mut self) {
        assert!(
            self.app.is_connecting(),
            "only a step that dials can fail to connect"
        );
        self.app.ivr.state.offer = None;
        let action = self.app.ivr.handle(IvrEvent::Unconnected);
        // The next step dials only after this commit. A successor would take the failed attempt for that step's.
        self.app.ivr.state.connecting = false;
        self.app.next = Some(action);
        self.record(Waiting::Ivr);
        self.cx.await_commit();
    }

    /// The failure to connect is committed, and its attempt is over: the IVR continues. `admit` has the dialled targets.
    pub fn continue_after_failure(&mut self, admit: Arc<Admit>) -> Option<Next> {
        let action = self.app.next.take().expect("it has waited for this commit");
        self.app.admit = admit;
        self.advance(action)
    }

    /// Plays audio to the caller and listens for DTMF.
    pub(super) fn play(&mut self, sound: Sound) {
        let number = self.app.playback.map_or(1, |(_, last)| last + 1);
        if let Some((stream, playback)) =
            playback::to(self.cx, self.media, Side::Ingress, (number, sound), b"")
        {
            self.app.playback = Some((stream, number));
            self.cx
                .relay(RelayChange::PlayAudio(stream, Some(Box::new(playback))));
        }
    }

    /// Continues a restored step that dials and has no attempt. A limit has refused that, or its node has died first.
    pub fn resume_untried_step(&mut self, record: &CallRecord) -> Option<Next> {
        if planted("refused-step-unreported") {
            return self.receive(IvrEvent::Unconnected);
        }
        if self.app.ivr.state.queue.is_some() {
            return self.receive(IvrEvent::Unconnected);
        }
        if self.app.ivr.dials_at_once() {
            return self.receive(IvrEvent::Begun);
        }
        // The record lacks the targets of a menu's choice, a queue's overflow or an order.
        let limited = CdrEvent::FlowLimited.with("");
        if !record
            .events
            .iter()
            .any(|event| event.starts_with(&limited))
        {
            self.cx.note_with(CdrEvent::FlowLimited, "unknown");
        }
        self.receive(IvrEvent::Unconnected)
    }

    /// Restarts the step after a move to another home. The dialled target would respond to the lost address, so its
    /// INVITE is cancelled; it is called again once the caller has our new address. A queue begins a new round instead.
    pub fn begin_step_again(&mut self, record: &CallRecord) {
        if self.app.is_connecting() {
            // Otherwise the CANCEL is among the record's dismissals, or has been accepted.
            if self.app.ivr.state.lost_attempt != Some(record.attempt) {
                self.dialogs.cancel_previous_invite(self.cx, record);
                self.record_lost_attempt(record.attempt);
            }
            let was_ringing = self.app.ended.is_none()
                && record
                    .target()
                    .is_some_and(|target| target.flow().is_none());
            if was_ringing {
                self.app.ended = Some(AttemptEnd {
                    status: 503,
                    at: self.cx.wall(),
                });
            }
            // The step alone does not tell a menu's choice, a queue's overflow or the target of an order.
            let state = &self.app.ivr.state;
            if !state.has_flow() || (was_ringing && state.queue.is_none()) {
                self.app.again = record.attempts.last().map(|attempt| attempt.target);
            }
            self.app.ivr.state.connecting = self.app.again.is_some();
            self.app.ivr.state.offer = None;
        }
        self.app.ivr.answered = false;
    }

    /// Once the new ports are committed, a successor at this home would otherwise take the attempt for one of its own, and
    /// repeat the INVITE with other SDP (I-12).
    fn record_lost_attempt(&mut self, number: u16) {
        if planted("lost-attempt-resumed") {
            return;
        }
        if self.cx.context().features().records_flow_notes {
            self.app.ivr.state.lost_attempt = Some(number);
            self.record(Waiting::Lazy);
        }
    }
}
