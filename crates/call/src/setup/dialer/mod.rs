//! Calls the targets of a plan in turn, until one answers (RFC 3261 §13.2).

mod early;
mod failover;
pub(crate) mod former_source;
mod group;
mod host_failover;
mod http_lookup;
pub(crate) mod hunt;
mod invite;
mod member_contact;
pub(crate) mod portability;
mod redial;
mod screening;
mod setback;
mod timers;

use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use dialog::DialogState;
use machine::museum::planted;
use machine::{Instant, WallTime};
use record::{
    Admit, Attempt, AttemptEnd, CallRecord, CdrEvent, Challenged, Change, Dismissal, Flow, Limited,
    Side,
};
use sip::OwnedMessage;
use smallvec::SmallVec;
use transaction::ClientInput;
use trunk::{Hop, Target, Transport};

use crate::base::call_context::{CallContext, Waiting};
use crate::base::profile::CallProfile;
use crate::dialogs::Dialogs;
use crate::dialogs::attempt::failure_response::FailureResponse;
use crate::dialogs::attempt::invite::{ClientInvite, write_cancel};
use crate::dialogs::release::abandoned::AbandonedInvite;
use crate::media::Media;
use crate::setup::dialer::former_source::Failure;
use crate::setup::dialer::host_failover::HostFailover;
use crate::setup::dialer::hunt::Hunt;
use crate::setup::dialer::redial::Redial;
pub(crate) use crate::setup::dialer::redial::call_anew;
use crate::setup::lookup::Lookup;
use crate::wire::challenge::AccountAt;
use crate::wire::reject;
use crate::wire::reject::LocalResponse;

/// What the call must do for its dialer.
#[derive(Debug)]
pub(crate) enum DialerEvent {
    /// The current attempt failed without a response; this is the equivalent status (RFC 3261 §8.1.3.1).
    Failed(u16),
    /// A new response with this status arrived.
    Response(u16),
    /// The call can't go on: the caller gets this response.
    Refuse(LocalResponse),
    /// The target is an IVR flow or a voice bot.
    Flow,
}

/// A plan that is being dialled for a caller.
#[derive(Debug)]
pub(crate) struct Dialer {
    admit: Arc<Admit>,
    /// The admission with the targets of the proposed attempt, used once that is granted.
    onward: Option<Arc<Admit>>,
    /// The caller's INVITE, from which those to callees are written, and its flow.
    invite: OwnedMessage,
    caller: Flow,
    attempt: Option<CurrentAttempt>,
    /// The target of the current attempt, and the first of the attempts that went there in a row.
    series: Option<(u16, u16)>,
    /// A Session-Expires that the current target demanded (RFC 4028 §7.3).
    session_expires: Option<u32>,
    /// The current target's challenge, which its INVITE answers.
    challenge: Option<Box<Challenged>>,
    hosts: HostFailover,
    redial: Redial,
    /// While a target is tried from its former source: how it has failed before.
    first_failure: Option<Failure>,
    /// While a group chooses another member: how the last one has failed.
    member_failure: Option<Box<(AttemptEnd, FailureResponse)>>,
    /// The hosts that the name of the current target has led to. They stay the same for all of its attempts.
    located: Option<Box<[Hop]>>,
    /// Hosts of the current target that were overloaded or silent when it was first tried. They are tried last.
    deprioritized: SmallVec<[SocketAddr; 1]>,
    /// Names that are being looked up; only the answer to the last one counts.
    resolving: u32,
    /// Whether an 18x was relayed.
    has_progressed: bool,
    /// The ring timeout for each callee, if the application sets one.
    ring: Option<Duration>,
    /// Present while the targets are those of a queue or a menu.
    hunt: Option<Hunt>,
    /// The slow lookups about the caller that the first attempt waits for.
    lookup: Option<Box<Lookup>>,
    /// Whether a callee or the application has answered, so that no further target is called.
    is_finished: bool,
}

/// One attempt: an INVITE to one target.
#[derive(Debug)]
struct CurrentAttempt {
    /// Its number: branch, Call-ID and tag follow from it.
    number: u16,
    /// The target's index in the plan.
    target: u16,
    began: WallTime,
    /// Absent while the target's name is looked up.
    invite: Option<ClientInvite>,
    /// Whether the callee has sent any response, so that a CANCEL may be sent (RFC 3261 §9.1).
    has_response: bool,
    /// Whether the record shows that the callee has the INVITE, so that it gets no copy.
    is_ringing: bool,
    /// Whether a previous owner may have sent the INVITE.
    is_inherited: bool,
    /// The target's hosts that are left to try.
    hops: SmallVec<[Hop; 1]>,
    /// The host that gets the INVITE over TCP only because of its size. UDP is tried next.
    tcp_for_size: Option<SocketAddr>,
    /// The deadline for any response (`timers.no_response`), and then for one other than 100 (`timers.progress`).
    respond_by: Option<Instant>,
    /// The end of `timers.ring`.
    ring_until: Option<Instant>,
    /// Present while portability look-ups are awaited.
    deferred: Option<Box<portability::DeferredStep>>,
    state: AttemptState,
}

#[derive(Debug)]
enum AttemptState {
    Open,
    /// The callee's 2xx waits while a reliable 18x with SDP has no PRACK (RFC 3262 §3).
    Held(Box<OwnedMessage>, Flow),
    /// It was given up without a final response.
    Silent,
    /// This final response waits for its ACK until the attempt's end is committed.
    Response(Box<OwnedMessage>),
}

impl CurrentAttempt {
    const fn is_open(&self) -> bool {
        matches!(self.state, AttemptState::Open | AttemptState::Held(..))
    }

    /// Whether it goes by TCP for its size alone.
    fn is_tcp_for_size(&self) -> bool {
        let flow = self.invite.as_ref().map(ClientInvite::flow);
        flow.is_some_and(|flow| {
            flow.transport == Transport::Tcp && self.tcp_for_size == Some(flow.remote)
        })
    }
}

impl Dialer {
    /// A dialer for the plan of an admission.
    pub fn new(admit: Arc<Admit>, invite: OwnedMessage, caller: Flow) -> Box<Dialer> {
        Box::new(Dialer {
            admit,
            onward: None,
            invite,
            caller,
            attempt: None,
            series: None,
            session_expires: None,
            challenge: None,
            hosts: HostFailover::default(),
            redial: Redial::Unused,
            first_failure: None,
            member_failure: None,
            located: None,
            deprioritized: SmallVec::new(),
            resolving: 0,
            has_progressed: false,
            ring: None,
            hunt: None,
            lookup: None,
            is_finished: false,
        })
    }

    /// The caller's second INVITE takes the place of its first.
    pub fn set_caller(&mut self, invite: OwnedMessage, flow: Flow) {
        self.invite = invite;
        self.caller = flow;
    }

    /// Whether it still calls targets: none has answered, and the call has not ended.
    pub const fn is_calling(&self, cx: &CallContext) -> bool {
        !self.is_finished && cx.is_active()
    }

    /// An answer is being committed, so no further target is called.
    pub fn finish(&mut self) {
        assert!(!self.is_finished, "a dialer has one answer");
        self.is_finished = true;
    }

    /// The same, with a first attempt that waits for these lookups.
    pub fn after(mut self: Box<Dialer>, lookup: Option<Box<Lookup>>) -> Box<Dialer> {
        self.lookup = lookup;
        self
    }

    /// Passes an event to the lookups that it waits for. Returns whether there are any.
    pub fn look_up(&mut self, cx: &mut CallContext, event: impl FnOnce(&mut Lookup)) -> bool {
        let Some(lookup) = &mut self.lookup else {
            return false;
        };
        event(lookup);
        if lookup.propose(cx, &mut self.admit) {
            self.lookup = None;
        }
        true
    }

    /// Takes the state of the current target from a record.
    pub fn restore(&mut self, record: &CallRecord) {
        if planted("redirect-forgotten") {
            Arc::make_mut(&mut self.admit)
                .plan
                .targets
                .retain(|target| target.redirected.is_none());
        }
        self.series = record
            .attempts
            .last()
            .map(|tried| (tried.target, record.first_attempt()));
        self.session_expires = record.session_expires;
        self.challenge = record.challenge.clone();
        self.hosts = HostFailover::of(record);
        self.first_failure = Failure::before_former_source(record);
        self.has_progressed = record.ringing_at.is_some();
        if planted("ringing-forgotten") {
            self.has_progressed = false;
        }
    }

    pub const fn admit(&self) -> &Arc<Admit> {
        &self.admit
    }

    /// The number of the current attempt, if it has not failed.
    pub fn open_attempt(&self) -> Option<u16> {
        self.attempt
            .as_ref()
            .filter(|attempt| attempt.is_open())
            .map(|attempt| attempt.number)
    }

    /// The number of the current attempt.
    pub fn attempt(&self) -> Option<u16> {
        self.attempt.as_ref().map(|attempt| attempt.number)
    }

    /// The target of the current attempt.
    pub fn target(&self) -> Option<&Target> {
        self.admit
            .plan
            .targets
            .get(usize::from(self.attempt.as_ref()?.target))
    }

    /// The index of that target in the plan.
    pub fn target_index(&self) -> Option<u16> {
        self.attempt.as_ref().map(|attempt| attempt.target)
    }

    pub fn invite(&self) -> Option<&ClientInvite> {
        self.attempt.as_ref()?.invite.as_ref()
    }

    pub fn invite_mut(&mut self) -> Option<&mut ClientInvite> {
        self.attempt.as_mut()?.invite.as_mut()
    }

    pub fn has_response(&self) -> bool {
        self.attempt
            .as_ref()
            .is_some_and(|attempt| attempt.has_response)
    }

    /// Whether the current attempt has ended with a 3xx.
    pub fn was_redirected(&self) -> bool {
        let Some(CurrentAttempt {
            state: AttemptState::Response(response),
            ..
        }) = &self.attempt
        else {
            return false;
        };
        matches!(response.view().status(), Some(300..400))
    }

    /// Whether an 18x has been relayed.
    pub const fn has_rung(&self) -> bool {
        self.has_progressed
    }

    /// Notes that an 18x is relayed. Gives whether it is the first.
    pub const fn progress(&mut self) -> bool {
        !std::mem::replace(&mut self.has_progressed, true)
    }

    /// The account that we use in the dialogs of the current target, if they have this Call-ID.
    pub fn account(&self, profile: &CallProfile, call_id: &[u8]) -> Option<AccountAt> {
        let (target, _) = self
            .series
            .filter(|(_, first)| profile.egress_call_id(*first) == *call_id)?;
        self.admit
            .plan
            .targets
            .get(usize::from(target))
            .map(AccountAt::of)
    }

    /// The response configured for a limit that was reached.
    pub fn limited(&self, profile: &CallProfile, limited: &Limited) -> LocalResponse {
        reject::limited(limited, profile.resources(), &self.admit.plan)
    }

    /// Proposes an attempt.
    pub fn propose(&mut self, cx: &mut CallContext, mut attempt: Attempt) {
        assert!(
            self.is_calling(cx),
            "only a dialer that is calling makes an attempt"
        );
        if !self.admit.emergency {
            // The legs of an order of the API are started by the trunk that pays for them.
            let payer = attempt
                .onward
                .iter()
                .find_map(|target| Some(target.forwarded.as_ref()?.trunk.clone()));
            let starter = if attempt.order.is_some() {
                payer.as_ref()
            } else {
                self.admit.party.trunk()
            };
            cx.resources()
                .gate()
                .limit_paid_legs(starter, &mut attempt.onward);
        }
        self.onward = Some(attempt.admit(&self.admit));
        self.session_expires = attempt.session_expires;
        self.challenge.clone_from(&attempt.challenge);
        let waiting = Waiting::Attempt(attempt.from_target);
        cx.propose(Change::Attempt(attempt), waiting);
        cx.await_commit();
    }

    /// Sets the application's rules for its targets. Without `ring`, each target's own setting applies.
    pub const fn set_rules(&mut self, ring: Option<Duration>, hunt: Option<Hunt>) {
        self.ring = ring;
        self.hunt = hunt;
    }

    /// The proposed attempt is granted.
    pub fn granted(&mut self) {
        if let Some(onward) = self.onward.take() {
            self.admit = onward;
        }
    }

    /// The current target may not be called. That ends the call, unless it is one of a hunt.
    fn refuse(&self, refusal: LocalResponse) -> DialerEvent {
        if self.hunt.is_some() {
            DialerEvent::Failed(refusal.status)
        } else {
            DialerEvent::Refuse(refusal)
        }
    }

    /// Begins a newly granted attempt.
    pub fn start(
        &mut self,
        cx: &mut CallContext,
        media: &mut Media,
        target: u16,
    ) -> Option<DialerEvent> {
        let number = cx.attempts();
        self.open(cx, number, target, false);
        let chosen = self.target().expect("a granted target is in the plan");
        let may_be_outdated = number > 0 || (!self.admit.emergency && cx.has_handed_over_trunks());
        if may_be_outdated && cx.settings(Side::Egress).is_none() {
            // Its trunk or gateway has been deleted, or has changed hands, since the plan was made.
            if self.hunt.is_some() && usize::from(target) + 1 == self.admit.plan.targets.len() {
                cx.note(CdrEvent::FlowWithoutTarget);
            }
            return Some(DialerEvent::Failed(503));
        }
        // The first attempt has just been screened. A later one may have been planned minutes ago.
        if number > 0
            && !self.admit.emergency
            && let Err(reject) =
                screening::check_forward(cx.resources(), chosen, cx.routing(&self.admit.facts))
        {
            cx.note(CdrEvent::ForwardRefused);
            let is_last = usize::from(target) + 1 == self.admit.plan.targets.len();
            return Some(if is_last {
                self.refuse(reject::policy(&reject))
            } else {
                DialerEvent::Failed(503)
            });
        }
        self.call_target(cx, media, None)
    }

    /// Continues the current attempt of a record, under its own number. `early_dialog` is one of its dialogs.
    pub fn resume(
        &mut self,
        cx: &mut CallContext,
        media: &mut Media,
        record: &CallRecord,
        early_dialog: Option<&DialogState>,
        is_ringing: bool,
    ) -> Option<DialerEvent> {
        let target = record.attempts.last()?.target;
        self.admit.plan.targets.get(usize::from(target))?;
        self.open(cx, record.attempt, target, is_ringing);
        self.current().is_inherited = true;
        cx.retain_deleted_parties();
        self.call_target(cx, media, early_dialog)
    }

    fn open(&mut self, cx: &mut CallContext, number: u16, target: u16, is_ringing: bool) {
        let chosen = self
            .admit
            .plan
            .targets
            .get(usize::from(target))
            .expect("a granted target is in the plan");
        cx.begin_attempt(number, chosen);
        self.hosts.set_target(target);
        if self.series.is_none_or(|(known, _)| known != target) {
            self.series = Some((target, number));
            self.located = None;
        }
        self.attempt = Some(CurrentAttempt {
            number,
            target,
            began: cx.wall(),
            invite: None,
            has_response: is_ringing,
            is_ringing,
            is_inherited: false,
            hops: SmallVec::new(),
            tcp_for_size: None,
            respond_by: None,
            ring_until: None,
            deferred: None,
            state: AttemptState::Open,
        });
    }

    fn current(&mut self) -> &mut CurrentAttempt {
        self.attempt.as_mut().expect("an attempt is open")
    }

    /// Whether the INVITE went over TCP only for its size. Its copy over UDP has the same branch.
    pub fn is_tcp_for_size(&self) -> bool {
        self.attempt
            .as_ref()
            .is_some_and(CurrentAttempt::is_tcp_for_size)
    }

    /// Drops the current attempt, whose answer a leg has taken over.
    pub fn end_attempt(&mut self, dialogs: &mut Dialogs) {
        dialogs.clear_early();
        self.attempt = None;
    }

    /// The request by which `abandon` would release the current callee. One that has refused needs none.
    pub fn dismissal(
        &self,
        cx: &CallContext,
        media: &Media,
        dialogs: &Dialogs,
    ) -> Option<Dismissal> {
        let attempt = self.attempt.as_ref()?;
        let invite = attempt.invite.as_ref()?;
        if let AttemptState::Held(response, _) | AttemptState::Response(response) = &attempt.state
            && matches!(response.view().status(), Some(200..300))
        {
            return dialogs.write_dismissal(
                cx,
                media,
                Some(invite.message()),
                &response.view(),
                invite.flow(),
                self.target().map(|target| &target.party),
            );
        }
        if invite.client().is_final() || invite.is_withheld() {
            return None;
        }
        Some(Dismissal {
            flow: invite.flow(),
            request: write_cancel(&invite.message().view(), &cx.reason_for(Side::Egress)),
            ack: None,
            party: self.target().map(|target| target.party.clone()),
        })
    }

    /// Proposes the CANCEL of the current attempt, ahead of the change that gives that attempt up.
    pub fn propose_cancel(&self, cx: &mut CallContext, media: &Media, dialogs: &mut Dialogs) {
        if let Some(dismissal) = self.dismissal(cx, media, dialogs)
            && dismissal.ack.is_none()
        {
            dialogs.dismissals().record(cx, dismissal);
        }
    }

    /// Ends the current attempt: acknowledges its final response, or cancels it. `is_last`: the caller has left.
    pub fn abandon(
        &mut self,
        cx: &mut CallContext,
        media: &Media,
        dialogs: &mut Dialogs,
        is_last: bool,
    ) -> Option<AbandonedInvite> {
        dialogs.refuse_held_offers(cx);
        dialogs.set_has_rung(false);
        dialogs.clear_early();
        let account = self.target().map(AccountAt::of);
        let CurrentAttempt {
            invite: Some(mut invite),
            state,
            ..
        } = self.attempt.take()?
        else {
            return None;
        };
        // The CANCEL must leave even if the INVITE's address is lost.
        if let Some(flow) = cx.flow_back(invite.flow()) {
            *invite.flow_mut() = flow;
        }
        let response = match &state {
            AttemptState::Held(response, _) | AttemptState::Response(response) => {
                Some(response.view())
            }
            AttemptState::Open | AttemptState::Silent => None,
        };
        let is_answered = response
            .as_ref()
            .is_some_and(|response| response.status().is_some_and(|status| status < 300));
        match response {
            Some(ok) if is_answered => {
                let party = account.as_ref().map(|account| &account.party);
                dialogs.dismiss(cx, media, Some(invite.message()), &ok, invite.flow(), party);
            }
            Some(_) if planted("refusal-unacknowledged") => {}
            Some(refusal) if invite.client().is_final() => {
                invite.acknowledge(cx, &refusal, invite.flow())
            }
            _ if invite.client().is_terminated() || invite.is_withheld() => return None,
            _ => invite.handle(cx.now(), ClientInput::Cancel),
        }
        Some(AbandonedInvite {
            invite,
            is_answered,
            is_last,
            account,
        })
    }
}
