//! Calls the targets of a plan in turn, until one answers (RFC 3261 §13.2).

mod asking;
mod failover;
mod host_failover;
pub(crate) mod hunt;
mod screening;
mod timers;

use crate::media::transcoding::is_listed;
use crate::wire::description::description;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use dialog::{Dialog, DialogState};
use env::AudioCodec;
use machine::museum::planted;
use machine::{Instant, WallTime};
use record::{Admit, Attempt, CallRecord, CdrEvent, Challenged, Change, Flow, Limited, Side};
use sip::{Framing, Message, Method, OwnedMessage};
use smallvec::SmallVec;
use transaction::{ClientInput, InviteClient, Output as Tx};
use trunk::{Hop, Target, Transport};

use crate::base::identity::Identity;
use crate::base::io::Output;
use crate::base::outgoing::Outgoing;
use crate::base::scope::{Scope, Waiting};
use crate::base::sides::Sides;
use crate::dialogs::Dialogs;
use crate::dialogs::abandoned::AbandonedInvite;
use crate::dialogs::early_dialogs::EarlyDialogs;
use crate::dialogs::invite::ClientInvite;
use crate::dialogs::leg::Leg;
use crate::dialogs::message::{invite_sent, session_request};
use crate::dialogs::new_invite;
use crate::media::Media;
use crate::media::early_session::Early;
use crate::setup::dialer::host_failover::HostFailover;
use crate::setup::dialer::hunt::Hunt;
use crate::setup::lookup::Lookup;
use crate::wire::challenge::AccountAt;
use crate::wire::context::settings;
use crate::wire::next_hop::{current_address, rings_at};
use crate::wire::reject;
use crate::wire::reject::Answer;

/// What the call must do for its dialer.
#[derive(Debug)]
pub(crate) enum Dialled {
    /// The current attempt failed without a response; this is the equivalent status (RFC 3261 §8.1.3.1).
    Failed(u16),
    /// A new response with this status arrived.
    Response(u16),
    /// The call can't go on: the caller gets this response.
    Refuse(Answer),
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
    attempt: Option<Try>,
    /// The target of the current attempt, and the first of the attempts that went there in a row.
    series: Option<(u16, u16)>,
    /// A Session-Expires that the current target demanded (RFC 4028 §7.3).
    session_expires: Option<u32>,
    /// The current target's challenge, which its INVITE answers.
    challenge: Option<Box<Challenged>>,
    hosts: HostFailover,
    /// The hosts that the name of the current target has led to. They stay the same for all of its attempts.
    located: Option<Box<[Hop]>>,
    /// Hosts of the current target that were overloaded or silent when it was first tried. They are tried last.
    resting: SmallVec<[SocketAddr; 1]>,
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
struct Try {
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
    rings: bool,
    /// The target's hosts that are left to try.
    hops: SmallVec<[Hop; 1]>,
    /// The host that gets the INVITE over TCP only because of its size. UDP is tried next.
    outgrown: Option<SocketAddr>,
    /// The deadline for any response (`timers.no_response`), and then for one other than 100 (`timers.progress`).
    respond_by: Option<Instant>,
    /// The end of `timers.ring`.
    ring_until: Option<Instant>,
    end: End,
}

#[derive(Debug)]
enum End {
    Open,
    /// The callee's 2xx waits while a reliable 18x with SDP has no PRACK (RFC 3262 §3).
    Held(Box<OwnedMessage>, Flow),
    /// It was given up without a final response.
    Silent,
    /// This final response waits for its ACK until the attempt's end is committed.
    Response(Box<OwnedMessage>),
}

impl Try {
    const fn is_open(&self) -> bool {
        matches!(self.end, End::Open | End::Held(..))
    }

    /// Whether it goes by TCP for its size alone.
    fn is_outgrown(&self) -> bool {
        let flow = self.invite.as_ref().map(ClientInvite::flow);
        flow.is_some_and(|flow| {
            flow.transport == Transport::Tcp && self.outgrown == Some(flow.remote)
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
            located: None,
            resting: SmallVec::new(),
            resolving: 0,
            has_progressed: false,
            ring: None,
            hunt: None,
            lookup: None,
            is_finished: false,
        })
    }

    /// Whether it still calls targets: none has answered, and the call has not ended.
    pub const fn is_calling(&self, cx: &Scope) -> bool {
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
    pub fn look_up(&mut self, cx: &mut Scope, event: impl FnOnce(&mut Lookup)) -> bool {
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
        self.has_progressed = record.ringing_at.is_some();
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
        let Some(Try {
            end: End::Response(response),
            ..
        }) = &self.attempt
        else {
            return false;
        };
        matches!(response.view().status(), Some(300..400))
    }

    /// Notes that an 18x is relayed. Gives whether it is the first.
    pub const fn progress(&mut self) -> bool {
        !std::mem::replace(&mut self.has_progressed, true)
    }

    /// The account that we use in the dialogs of the current target, if they have this Call-ID.
    pub fn account(&self, identity: &Identity, call_id: &[u8]) -> Option<AccountAt> {
        let (target, _) = self
            .series
            .filter(|(_, first)| identity.egress_call_id(*first) == *call_id)?;
        AccountAt::of(self.admit.plan.targets.get(usize::from(target))?)
    }

    /// The response configured for a limit that was reached.
    pub fn limited(&self, identity: &Identity, limited: &Limited) -> Answer {
        reject::limited(limited, identity.resources(), &self.admit.plan)
    }

    /// Proposes an attempt.
    pub fn propose(&mut self, cx: &mut Scope, mut attempt: Attempt) {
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
    fn refuse(&self, answer: Answer) -> Dialled {
        if self.hunt.is_some() {
            Dialled::Failed(answer.status)
        } else {
            Dialled::Refuse(answer)
        }
    }

    /// Begins a newly granted attempt.
    pub fn start(&mut self, cx: &mut Scope, media: &mut Media, target: u16) -> Option<Dialled> {
        let number = cx.attempts();
        self.open(cx, number, target, false);
        let chosen = self.target().expect("a granted target is in the plan");
        if number > 0 && cx.settings(Side::Egress).is_none() {
            // Its trunk or gateway has been deleted since the plan was made.
            if self.hunt.is_some() && usize::from(target) + 1 == self.admit.plan.targets.len() {
                cx.note(CdrEvent::FlowWithoutTarget);
            }
            return Some(Dialled::Failed(503));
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
                Dialled::Failed(503)
            });
        }
        self.call_target(cx, media, None)
    }

    /// Continues the current attempt of a record. `rings` is an early dialog of it.
    pub fn resume(
        &mut self,
        cx: &mut Scope,
        media: &mut Media,
        record: &CallRecord,
        rings: Option<&DialogState>,
    ) -> Option<Dialled> {
        let target = record.attempts.last()?.target;
        self.admit.plan.targets.get(usize::from(target))?;
        self.open(cx, record.attempt, target, rings.is_some());
        cx.retain_deleted_parties();
        self.call_target(cx, media, rings)
    }

    fn open(&mut self, cx: &mut Scope, number: u16, target: u16, rings: bool) {
        let chosen = self
            .admit
            .plan
            .targets
            .get(usize::from(target))
            .expect("a granted target is in the plan");
        cx.begin_attempt(number, chosen);
        self.hosts.turn_to(target);
        if self.series.is_none_or(|(known, _)| known != target) {
            self.series = Some((target, number));
            self.located = None;
        }
        self.attempt = Some(Try {
            number,
            target,
            began: cx.wall(),
            invite: None,
            has_response: rings,
            rings,
            hops: SmallVec::new(),
            outgrown: None,
            respond_by: None,
            ring_until: None,
            end: End::Open,
        });
    }

    fn current(&mut self) -> &mut Try {
        self.attempt.as_mut().expect("an attempt is open")
    }

    fn call_target(
        &mut self,
        cx: &mut Scope,
        media: &mut Media,
        rings: Option<&DialogState>,
    ) -> Option<Dialled> {
        let target = self.target_index().expect("an attempt is open");
        let admit = self.admit.clone();
        let chosen = &admit.plan.targets[usize::from(target)];
        if rings.is_none() && screening::blocks_caller(cx.resources(), &self.admit, chosen) {
            return Some(self.refuse(reject::policy(&trunk::Reject::BlockedCaller)));
        }
        if let Some(url) = chosen.lookup() {
            return self.ask(cx, url);
        }
        if chosen.is_application() {
            return Some(Dialled::Flow);
        }
        // Targets from a redirect or an IVR flow were not checked at admission.
        if cx.context().keeps_regions
            && !self.admit.emergency
            && cx.is_outside_region(Side::Egress, media.is_anchored())
        {
            cx.note(CdrEvent::OutsideRegion);
            return Some(Dialled::Failed(503));
        }
        media.restart();
        if let Some(ring) = cx
            .settings(Side::Egress)
            .map(|settings| self.ring.unwrap_or(settings.timers.ring))
        {
            let ring = self
                .hunt
                .map_or(ring, |hunt| hunt.limit_ring(cx.now(), ring));
            self.current().ring_until = Some(cx.now() + ring);
        }
        let fixed = current_address(&*cx.context().registrations, chosen).map(|address| Hop {
            transport: chosen.transport,
            address,
        });
        // A ringing callee's name may resolve differently by now.
        if let Some(hop) = fixed.or_else(|| rings_at(cx.resources(), rings?, chosen)) {
            return self.hosts_known(
                cx,
                media,
                SmallVec::from_elem(hop, 1),
                HostFailover::default(),
            );
        }
        if let Some(hops) = self.located.as_deref() {
            return self.hosts_known(cx, media, hops.into(), self.hosts);
        }
        let Some(wanted) = cx.resources().wanted(chosen) else {
            return Some(Dialled::Failed(503));
        };
        self.resolving += 1;
        cx.output(Output::Locate {
            wanted,
            draw: self.admit.seed.wrapping_add(u64::from(target)),
        });
        None
    }

    /// Handles a DNS result. Results for finished attempts are ignored.
    pub fn located(
        &mut self,
        cx: &mut Scope,
        media: &mut Media,
        hops: Vec<Hop>,
    ) -> Option<Dialled> {
        self.resolving = self.resolving.saturating_sub(1);
        if self.resolving > 0 || !self.is_calling(cx) {
            return None;
        }
        self.located = Some(hops.as_slice().into());
        self.hosts_known(cx, media, hops.into(), self.hosts)
    }

    /// The target's hosts are known: the first that has not failed yet is tried.
    fn hosts_known(
        &mut self,
        cx: &mut Scope,
        media: &mut Media,
        mut hops: SmallVec<[Hop; 1]>,
        hosts: HostFailover,
    ) -> Option<Dialled> {
        let was_found = !hops.is_empty();
        let barred = screening::screen_hosts(cx.context(), self.target()?, &mut hops);
        if let Some(barred) = barred {
            cx.note_with(CdrEvent::TargetRefused, barred.word());
        }
        let is_denied = was_found && hops.is_empty() && barred.is_none() && self.is_at_contact();
        if is_denied {
            cx.note(CdrEvent::RedirectUntrusted);
        }
        let context = cx.context();
        let leads_nowhere = hops.is_empty() && barred.is_none();
        hops.retain(|hop| context.address(hop.transport, hop.address).is_some());
        // Hosts under Retry-After go last, as do silent ones. The order stays fixed while the call is at this target.
        if hosts.passed == 0 {
            let is_contact = self.is_at_contact();
            let goes_last = |hop: &&Hop| {
                context.health.is_overloaded(hop.address)
                    || (is_contact && context.health.is_silent(**hop))
            };
            self.resting = hops
                .iter()
                .filter(goes_last)
                .map(|hop| hop.address)
                .collect();
        }
        hops.sort_by_key(|hop| self.resting.contains(&hop.address));
        hosts.pass(&mut hops);
        if let Some((transport, address)) =
            self.challenge.as_ref().and_then(|challenge| challenge.host)
            && self.located.is_some()
        {
            // After a takeover, DNS may give other hosts, or another order.
            hops.retain(|hop| hop.address != address);
            hops.insert(0, Hop { transport, address });
        }
        if hops.is_empty() {
            return Some(Dialled::Failed(if leads_nowhere { 504 } else { 503 }));
        }
        if self.skips_contact(cx, media, &hops) {
            cx.note(CdrEvent::RedirectSkipped);
            return Some(Dialled::Failed(503));
        }
        self.try_host(cx, media, hops)
    }

    /// The first of these hosts gets its INVITE; the others wait.
    fn try_host(
        &mut self,
        cx: &mut Scope,
        media: &mut Media,
        mut hops: SmallVec<[Hop; 1]>,
    ) -> Option<Dialled> {
        let attempt = self
            .attempt
            .as_mut()
            .filter(|attempt| attempt.invite.is_none() && attempt.is_open())?;
        let (target, later) = self
            .admit
            .plan
            .targets
            .get(usize::from(attempt.target)..)?
            .split_first()?;
        let Hop {
            transport,
            address: remote,
        } = hops.drain(..1).next()?;
        let local = cx
            .context()
            .address_towards(&target.party, transport, remote)?;
        let flow = Flow {
            transport,
            local,
            remote,
            connection: connection_to(target),
        };
        let first = self.series.map_or(attempt.number, |(_, first)| first);
        let offer = match media.egress_offer(cx, flow, attempt.number - first) {
            // Another carrier may take the caller's own codecs.
            Ok(_)
                if (media.is_recoding() || cx.is_emergency())
                    && has_better_carrier(cx, media, target, later) =>
            {
                return Some(Dialled::Failed(488));
            }
            Ok(offer) => offer,
            Err(answer)
                if answer.status == 488
                    && later.iter().any(|other| other.party != target.party) =>
            {
                return Some(Dialled::Failed(488));
            }
            Err(answer) => return Some(self.refuse(answer)),
        };
        let number = attempt.number;
        let session_expires = self.session_expires;
        let challenge = self.challenge.as_deref();
        let branch = cx.attempt_branch(number);
        let leg = Outgoing {
            number,
            first,
            target,
            flow,
            branch: &branch,
            session_expires,
            challenge,
            at: attempt.began,
        };
        let bytes = new_invite::write(cx, &self.admit, &self.invite.view(), &leg, &offer);
        let rings = std::mem::take(&mut attempt.rings);
        let is_outgrown = attempt.outgrown == Some(remote);
        if !rings && !is_outgrown && cx.outgrows_udp(target, flow, bytes.len()) {
            hops.insert_many(
                0,
                [Transport::Tcp, transport].map(|transport| Hop {
                    transport,
                    address: remote,
                }),
            );
            attempt.outgrown = Some(remote);
            return self.try_host(cx, media, hops);
        }
        let Ok(invite) = OwnedMessage::parse(bytes.clone(), Framing::Datagram) else {
            return Some(Dialled::Failed(503));
        };
        cx.store_credentials(target, challenge, &invite.view());
        // A stream connection to this address closed with the previous owner: resend the INVITE to get a response.
        let client = if rings && !flow.is_reliable() {
            InviteClient::proceed(cx.times(), false, bytes)
        } else {
            InviteClient::start(cx.now(), cx.times(), flow.is_reliable(), bytes)
        };
        attempt.invite = Some(ClientInvite::new(flow, branch, invite, client));
        attempt.hops = hops;
        // The timer starts when the INVITE is sent, so DNS time does not count against the host.
        if !rings && let Some(settings) = cx.settings(Side::Egress) {
            let wait = settings.timers.no_response;
            let wait = if attempt.is_outgrown() {
                wait.min(OUTGROWN_TIMEOUT)
            } else {
                wait
            };
            attempt.respond_by = Some(cx.now() + wait);
        }
        self.relay_early(cx, media, None);
        None
    }

    /// Drains the outputs of the attempt's transaction until one needs a decision by the call.
    pub fn poll(&mut self, cx: &mut Scope, media: &mut Media) -> Option<Dialled> {
        loop {
            let attempt = self.attempt.as_mut()?;
            match attempt.invite.as_mut()?.poll(cx, true)? {
                Tx::Deliver { status } => {
                    attempt.responded(cx, status);
                    return Some(Dialled::Response(status));
                }
                Tx::TimedOut(_) => return Some(Dialled::Failed(408)),
                Tx::TransportFailed if let Some(failed) = self.next_host(cx, media) => {
                    return Some(failed);
                }
                _ => {}
            }
        }
    }

    /// The host is unreachable: tries the target's next host, or fails the attempt.
    fn next_host(&mut self, cx: &mut Scope, media: &mut Media) -> Option<Dialled> {
        let is_calling = self.is_calling(cx);
        let attempt = self.attempt.as_mut()?;
        if attempt.hops.is_empty() || !attempt.is_open() || !is_calling {
            return Some(Dialled::Failed(503));
        }
        self.hosts.passed += u16::from(!attempt.is_outgrown());
        attempt.invite = None;
        let hops = std::mem::take(&mut attempt.hops);
        self.try_host(cx, media, hops)
    }

    /// Whether the INVITE went over TCP only for its size. Its copy over UDP has the same branch.
    pub fn is_outgrown(&self) -> bool {
        self.attempt.as_ref().is_some_and(Try::is_outgrown)
    }

    /// Configures the relay for early media: of an early dialog and the flow of its last message, or of the INVITE alone.
    pub fn relay_early(&self, cx: &mut Scope, media: &mut Media, early: Option<(usize, Flow)>) {
        if let Some(egress) = early
            .map(|(_, flow)| flow)
            .or(self.invite().map(ClientInvite::flow))
        {
            media.relay_ringing(
                cx,
                Sides {
                    ingress: self.caller,
                    egress,
                },
                early.map(|(index, _)| index),
            );
        }
    }

    /// The caller's side of the dialog that an attempt has with a callee's tag.
    pub fn mirror(
        &self,
        identity: &Identity,
        media: &Media,
        attempt: u16,
        remote_tag: &[u8],
    ) -> Option<Dialog> {
        let tag = identity.ingress_tag(&[&attempt.to_be_bytes(), remote_tag]);
        let view = self.invite.view();
        // A successor's numbers begin above those that its predecessors may have used while it rang.
        let epoch = if media.is_resumed() {
            identity.context().epoch.0 % EPOCHS
        } else {
            0
        };
        let first = 1 + u32::try_from(epoch).unwrap_or(0) * dialog::CSEQ_BLOCK;
        let has_sdp = description(&view).is_some();
        let settings = identity.dialog_settings(Side::Ingress);
        Dialog::from_invite(
            &view,
            std::str::from_utf8(&tag).ok()?,
            first,
            has_sdp,
            settings,
        )
        .ok()
    }

    /// Gives a response of the attempt to its early dialog.
    pub fn take_early(
        &self,
        cx: &Scope,
        media: &Media,
        early: &mut EarlyDialogs,
        response: &Message<'_>,
    ) -> Option<Early> {
        let number = self.attempt()?;
        let invite = self.invite()?.message().view();
        let sent = invite_sent(
            &invite,
            session_request(cx.settings(Side::Egress), self.session_expires),
        )?;
        let taken = early.receive(cx, &sent, response, || {
            self.mirror(
                cx,
                media,
                number,
                response.to_tag().ok().flatten().unwrap_or_default(),
            )
        })?;
        let proxy = cx
            .settings(Side::Egress)
            .zip(self.target())
            .and_then(|(settings, target)| settings.outbound.proxy_of(target));
        if let Some((proxy, dialog)) = proxy.zip(early.get_mut(Side::Egress, taken.index)) {
            dialog.set_default_route(&proxy.route());
        }
        Some(taken)
    }

    /// Holds a 2xx until the caller's PRACK.
    pub fn hold(&mut self, ok: OwnedMessage, flow: Flow) {
        if let Some(attempt) = &mut self.attempt {
            attempt.end = End::Held(Box::new(ok), flow);
        }
    }

    pub fn take_held(&mut self) -> Option<(OwnedMessage, Flow)> {
        let end = &mut self
            .attempt
            .as_mut()
            .filter(|attempt| attempt.is_open())?
            .end;
        if let End::Held(ok, flow) = std::mem::replace(end, End::Open) {
            Some((*ok, flow))
        } else {
            None
        }
    }

    /// Makes the legs of the early dialog that has answered along `flow`: the caller's, then the callee's.
    pub fn answered(
        &self,
        cx: &Scope,
        early: &mut EarlyDialogs,
        (index, flow): (usize, Flow),
        caller: Flow,
        has_sdp: bool,
    ) -> Option<(Leg, Leg)> {
        let flow = cx.flow_here(flow)?;
        let (mut ingress, egress) = early.take_winner(index)?;
        ingress.responded(cx.now(), Method::Invite, 200, has_sdp);
        Some((
            Leg::new(Side::Ingress, ingress, caller),
            Leg::new(Side::Egress, egress, flow),
        ))
    }

    /// Drops the current attempt, whose answer a leg has taken over.
    pub fn end_attempt(&mut self, dialogs: &mut Dialogs) {
        dialogs.clear_early();
        self.attempt = None;
    }

    /// Ends the current attempt: acknowledges its final response, or cancels it. `is_last`: the caller has left.
    pub fn abandon(
        &mut self,
        cx: &mut Scope,
        media: &Media,
        dialogs: &mut Dialogs,
        is_last: bool,
    ) -> Option<AbandonedInvite> {
        dialogs.clear_early();
        let account = self.target().and_then(AccountAt::of);
        let Try {
            invite: Some(mut invite),
            end,
            ..
        } = self.attempt.take()?
        else {
            return None;
        };
        let response = match &end {
            End::Held(response, _) | End::Response(response) => Some(response.view()),
            End::Open | End::Silent => None,
        };
        let is_answered = response
            .as_ref()
            .is_some_and(|response| response.status().is_some_and(|status| status < 300));
        match response {
            Some(ok) if is_answered => {
                dialogs.dismiss(cx, media, Some(invite.message()), &ok, invite.flow());
            }
            Some(_) if planted("refusal-unacknowledged") => {}
            Some(refusal) if invite.client().is_final() => {
                invite.acknowledge(cx, &refusal, invite.flow())
            }
            _ if invite.client().is_terminated() => return None,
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

/// Whether a target is a carrier that allows no codec of the caller, while a later one does. If the target would
/// get unlisted codecs, as only in an emergency call, a carrier that needs transcoding is better too.
fn has_better_carrier(
    identity: &Identity,
    media: &Media,
    target: &Target,
    later: &[Target],
) -> bool {
    let invited = media.invited();
    let Ok(offer) = sdp::Session::parse(&invited) else {
        return false;
    };
    let allows = |target: &Target, name: &str| {
        is_listed(settings(identity.resources(), &target.party), name)
    };
    let codecs = || {
        offer
            .audio()
            .into_iter()
            .flat_map(sdp::Media::codecs)
            .filter(sdp::Codec::is_primary)
    };
    let is_native = |target: &Target| {
        codecs().any(|codec| {
            allows(target, codec.name)
                && is_listed(identity.codec_filter(Side::Ingress), codec.name)
        })
    };
    let is_decodable =
        media.is_anchored() && codecs().any(|codec| AudioCodec::from_name(codec.name).is_some());
    let can_transcode = |target: &Target| {
        is_decodable
            && AudioCodec::ALL
                .iter()
                .any(|codec| allows(target, codec.name()))
    };
    let is_better =
        |target: &Target| is_native(target) || (!media.is_recoding() && can_transcode(target));
    // A tenant's own carrier knows the location of its emergency callers, which matters more than a codec.
    let tenant_of = |target: &Target| {
        identity
            .gateway(target.party.name())
            .map(|gateway| &gateway.tenant)
    };
    let may_replace = |other: &Target| {
        other.party.trunk().is_none()
            && (!identity.is_emergency() || tenant_of(other) == tenant_of(target))
    };
    target.party.trunk().is_none()
        && !is_native(target)
        && later
            .iter()
            .any(|other| may_replace(other) && is_better(other))
}

/// The connection to use for a target. A phone that registered over TLS has no certificate and need not listen, so it
/// is called over the connection that it opened (RFC 5626 §5.3).
fn connection_to(target: &trunk::Target) -> u64 {
    let is_account = matches!(target.party, trunk::Party::Trunk { .. });
    let came = is_account
        && target
            .registered
            .as_ref()
            .is_some_and(|registered| registered.route.is_empty());
    if came && target.transport == Transport::Tls {
        Flow::CAME
    } else {
        0
    }
}

/// The response timeout for an INVITE that was sent over TCP only because of its size. The UDP retry has the same
/// branch, so a host that was merely slow treats it as a retransmission.
const OUTGROWN_TIMEOUT: Duration = Duration::from_secs(1);

/// Numbers are 31 bits long (RFC 3261 §8.1.1.5), and each epoch of a home has a block of them.
const EPOCHS: u64 = 1 << 20;
