//! Chooses the attempt that follows a failed one: the same target again, its next host, a redirect or the next target.

use std::collections::BTreeSet;
use std::str;

use machine::museum::planted;
use record::{Attempt, AttemptEnd, CdrEvent, Challenged, Change, Side};
use sip::{Message, OwnedMessage};
use trunk::settings::RingTimeoutResponse;
use trunk::{Hop, LookedUp, Lookups, Party, Target, Unfollowed};

use crate::base::call_context::CallContext;
use crate::base::io::Event;
use crate::base::profile::CallProfile;
use crate::dialogs::attempt::failure_response::FailureResponse;
use crate::media::Media;
use crate::setup::dialer::former_source::Failure;
use crate::setup::dialer::screening::is_trusted_redirect;
use crate::setup::dialer::{AttemptState, Dialer, hunt, member_contact, setback};
use crate::setup::portability;
use crate::wire::challenge::{ANSWERS_MAX, AccountAt, is_stale, lines, topmost};
use crate::wire::context::settings;
use crate::wire::forwarding::Redirection;
use crate::wire::number_parameters::pass_called;
use crate::wire::redirect::offered;
use crate::wire::redirect_fields::{copy_from_response, dropped_from_contacts};
use crate::wire::reject;
use crate::wire::reject::LocalResponse;

impl Dialer {
    /// Notes the end of the current attempt. Gives whether it was open. A response that comes later still needs its ACK.
    pub fn fail(&mut self, cx: &CallContext, response: Option<Box<OwnedMessage>>) -> bool {
        let is_calling = self.is_calling(cx);
        let Some(attempt) = &mut self.attempt else {
            return false;
        };
        let was_open = attempt.is_open() && is_calling;
        attempt.state = match (
            response,
            std::mem::replace(&mut attempt.state, AttemptState::Open),
        ) {
            (Some(response), _)
            | (None, AttemptState::Held(response, _) | AttemptState::Response(response)) => {
                AttemptState::Response(response)
            }
            (None, _) => AttemptState::Silent,
        };
        attempt.respond_by = None;
        attempt.ring_until = None;
        was_open
    }

    /// Proposes the attempt after a failure, or gives the response for the caller if there is none. `has_rung`: the
    /// failed attempt has an early dialog. `keeps_status`: the attempt's status is committed even if it is the call's.
    pub fn try_next(
        &mut self,
        cx: &mut CallContext,
        media: &mut Media,
        mut failure: Failure,
        has_rung: bool,
        keeps_status: bool,
        numbers: &[LookedUp],
    ) -> Option<FailureResponse> {
        let (number, target) = self
            .attempt
            .as_ref()
            .map(|attempt| (attempt.number + 1, attempt.target))?;
        if self
            .target()
            .is_some_and(|target| target.lookup().is_some())
            && failure.status != 404
        {
            cx.note(CdrEvent::LookupFailed);
        }
        let ended = AttemptEnd {
            status: failure.status,
            at: cx.wall(),
        };
        let mut next = Attempt::plain(number, target, ended);
        let mut unfollowed = None;
        if self.hunt.is_some() {
            // An earlier person's ringing must not stop the failover of this one.
            self.has_progressed = has_rung;
        }
        if self.hunt.is_some_and(|hunt| hunt.is_over(cx.now())) {
            next.from_target = u16::MAX;
        } else if !self.retries(cx, media, failure.view().as_ref())
            && !self.redials(cx, &mut next)
            && !self.tries_next_host(failure.status, failure.response.is_some(), has_rung)
            && !self.tries_former_source(cx, media, &failure, has_rung, &mut next)
        {
            failure = self.deciding_failure(cx, failure, has_rung);
            let status = failure.status;
            let view = failure.view();
            if status / 100 == 3
                && let Some(response) = &view
            {
                match self.redirected(cx, target, response, numbers) {
                    Some(Ok(targets)) => {
                        next.owners = cx.owners_of(&targets);
                        next.onward = targets;
                    }
                    Some(Err(why)) => unfollowed = Some(why),
                    None => {}
                }
            }
            let after = if next.onward.is_empty() {
                self.next_after_failure(cx, target, status, view.is_some())
            } else {
                Some(target + 1)
            };
            next.from_target = after.unwrap_or(u16::MAX);
            if next.onward.is_empty() {
                self.report_setback(cx, &failure, has_rung, &mut next);
            }
        }
        if next.from_target != u16::MAX {
            if next.onward.is_empty() && self.is_further_choice(next.from_target) {
                let response = self.response_for(cx, failure, unfollowed);
                self.member_failure = Some(Box::new((ended, response)));
            }
            self.propose(
                cx,
                Attempt {
                    session_expires: self.session_expires,
                    challenge: self.challenge.clone(),
                    ..next
                },
            );
            return None;
        }
        let failure = self.response_for(cx, failure, unfollowed);
        if failure.status() != ended.status || keeps_status || next.setback.is_some() {
            cx.lazy(Change::Attempt(next));
        }
        Some(failure)
    }

    /// Tells the next calls that the current target has failed: those of this node, and those of its groups.
    fn report_setback(
        &self,
        cx: &mut CallContext,
        failure: &Failure,
        has_rung: bool,
        next: &mut Attempt,
    ) {
        let (Some(attempt), Some(target)) = (&self.attempt, self.target()) else {
            return;
        };
        let Some(setback) = setback::of(attempt, failure, has_rung) else {
            return;
        };
        if let Some(pbx) = target.pbx()
            && setback.lasts().is_some()
        {
            cx.report(Event::PbxFailed(Box::new(pbx), setback));
        }
        // A member has failed only when its last device or try has.
        let following = self.admit.plan.targets.get(usize::from(next.from_target));
        if target.member().is_some()
            && following.and_then(Target::member) != target.member()
            && cx.context().features().follows_members
        {
            next.setback = Some(setback);
        }
    }

    /// The caller's response if no attempt follows a failure. `unfollowed`: why a redirect was not followed.
    fn response_for(
        &self,
        cx: &mut CallContext,
        failure: Failure,
        unfollowed: Option<String>,
    ) -> FailureResponse {
        let Failure { status, response } = failure;
        let wants_480 = cx.settings(Side::Ingress).is_some_and(|settings| {
            settings.timers.ring_timeout_response == RingTimeoutResponse::Unavailable
        });
        match response {
            _ if status == 408 && self.has_progressed && wants_480 => {
                FailureResponse::Local(reject::unanswered())
            }
            Some(response) if matches!(status, 401 | 407) => FailureResponse::Local(
                cx.challenge_refusal(cx.party_of(Side::Egress), &response.view()),
            ),
            Some(response) if status / 100 != 3 => FailureResponse::Relayed(response),
            _ => FailureResponse::Local(LocalResponse {
                recorded: unfollowed,
                ..reject::unreached(status)
            }),
        }
    }

    /// Whether the same host gets another INVITE: with the interval that it demands (RFC 4028 §7.3), with credentials
    /// (RFC 3261 §22.3), without SRTP, or with other codecs.
    fn retries(
        &mut self,
        cx: &CallContext,
        media: &mut Media,
        response: Option<&Message<'_>>,
    ) -> bool {
        let status = response.and_then(Message::status).unwrap_or_default();
        let demanded = match response {
            Some(response) if status == 422 => response.min_se().ok().flatten(),
            _ => None,
        };
        if let Some(mut challenge) = response.and_then(|response| self.challenged(cx, response)) {
            if self.located.is_some() && cx.context().features().records_events {
                challenge.host = self
                    .invite()
                    .map(|invite| (invite.flow().transport, invite.flow().remote));
            }
            self.challenge = Some(Box::new(challenge));
            return true;
        }
        // A target that the operator wants after 488 comes before transcoding.
        let is_last = || {
            self.target_index()
                .and_then(|index| self.next_target(cx, index, status, true))
                .is_none_or(|next| self.is_further_choice(next))
        };
        if demanded > self.session_expires
            || media.retry_in_clear(cx, status)
            || (status == 488
                && is_last()
                && (media.retry_with_all_codecs(cx) || media.retry_transcoded(cx)))
        {
            self.session_expires = self.session_expires.max(demanded);
            if let Some(challenge) = &mut self.challenge {
                challenge.use_again();
            }
            return true;
        }
        self.challenge = None;
        media.offer_srtp_again();
        false
    }

    /// The challenge that the next INVITE to this target answers, if one may be answered.
    fn challenged(&self, profile: &CallProfile, response: &Message<'_>) -> Option<Challenged> {
        let (lines, by_proxy) = lines(response.status()?)?;
        let account = AccountAt::of(self.target()?);
        profile.account(&account)?;
        let had = self.challenge.as_deref();
        let mut challenge = topmost(response, lines, by_proxy, had.map(|had| had.realm.as_str()))?;
        if profile.context().features().records_accounts {
            challenge.account = account.registered;
        }
        // A second challenge means a wrong password, unless the nonce was stale (RFC 7616 §3.3).
        let Some(had) = had else {
            return Some(challenge);
        };
        (is_stale(response, lines) && had.answers() < ANSWERS_MAX).then(|| challenge.after(had))
    }

    /// Whether to fail over to the target's next host; if so, counts the failed host. There is no failover once a
    /// callee has rung: the target is reachable, and its response is final.
    fn tries_next_host(&mut self, status: u16, is_response: bool, has_rung: bool) -> bool {
        let fails_over = self.attempt.as_ref().is_some_and(|attempt| {
            let has_failed = if is_response {
                status == 503 && !has_rung
            } else {
                matches!(status, 408 | 503) && !attempt.has_response
            };
            has_failed && !attempt.hops.is_empty()
        });
        if fails_over {
            self.hosts.passed += 1;
        }
        fails_over
    }

    /// Whether the current target is a Contact that the call skips: each of its hosts is silent or has sent
    /// Retry-After, and another target follows.
    pub(super) fn skips_contact(&self, cx: &CallContext, media: &Media, hops: &[Hop]) -> bool {
        let Some(attempt) = &self.attempt else {
            debug_assert!(false, "hosts are chosen for the current attempt");
            return false;
        };
        // A predecessor may have sent this INVITE already.
        let is_new = self.series == Some((attempt.target, attempt.number)) && !media.is_resumed();
        let health = &cx.context().health;
        is_new
            && self.is_at_contact()
            && hops
                .iter()
                .all(|hop| health.is_silent(*hop) || health.is_overloaded(hop.address))
            && self
                .next_after_failure(cx, attempt.target, 503, false)
                .is_some()
    }

    /// Whether another target would be tried if the current one were unreachable.
    pub fn has_next_target(&self, profile: &CallProfile) -> bool {
        self.target_index()
            .and_then(|current| self.next_after_failure(profile, current, 503, false))
            .is_some()
    }

    /// Whether the current target is a trusted Contact of a redirect.
    pub fn is_at_contact(&self) -> bool {
        self.target().is_some_and(is_trusted_redirect)
    }

    /// The target that follows a failed one: by the rules of failover, and in a hunt the next person.
    fn next_after_failure(
        &self,
        profile: &CallProfile,
        current: u16,
        status: u16,
        is_response: bool,
    ) -> Option<u16> {
        let failover = self.next_target(profile, current, status, is_response);
        let targets = &self.admit.plan.targets;
        let next_person = match self.hunt {
            Some(_) => hunt::next_person(targets, current),
            None => hunt::next_member(profile.resources(), targets, current),
        };
        if self.hunt.is_none() && next_person.is_none() {
            return failover;
        }
        if is_response && hunt::is_stopped(profile.resources(), targets, current, status) {
            // Another route to the same person still follows the rules of failover.
            return failover.filter(|next| next_person.is_none_or(|person| *next < person));
        }
        failover.or(next_person)
    }

    /// The first target after `current` that may be tried after `status`.
    pub fn next_target(
        &self,
        profile: &CallProfile,
        current: u16,
        status: u16,
        is_response: bool,
    ) -> Option<u16> {
        let targets = &self.admit.plan.targets;
        targets.get(usize::from(current) + 1)?;
        // A deleted trunk or gateway has no rules of failover.
        let Some(settings) = profile.settings_of(&targets.get(usize::from(current))?.party) else {
            return Some(current + 1);
        };
        let delivery = &settings.delivery;
        let outcome = match status {
            408 => trunk::Outcome::NoAnswer,
            488 | 503 | 504 if !is_response => trunk::Outcome::Unreachable,
            // An unfollowed redirect counts as unreachable: try the next target, else send 480.
            300..400 => trunk::Outcome::Unreachable,
            status => trunk::Outcome::Status(status),
        };
        if targets.get(usize::from(current))?.lookup().is_some()
            || delivery.after(outcome, self.has_progressed) == trunk::Next::NextTarget
        {
            return Some(current + 1);
        }
        let device = next_device(targets, current)?;
        delivery.tries_next_device(outcome).then_some(device)
    }

    /// The targets to which the current target's 3xx redirects the call, or why it is not followed, for the CDR.
    fn redirected(
        &self,
        cx: &mut CallContext,
        current: u16,
        response: &Message<'_>,
        numbers: &[LookedUp],
    ) -> Option<Result<Vec<Target>, String>> {
        let plan = &self.admit.plan;
        let (mut tried, mut waiting) = plan.targets.split_at_checked(usize::from(current) + 1)?;
        // Each target of a hunt is a new request: the redirects of earlier targets and rounds are no loop.
        let first = self
            .hunt
            .and_then(|_| tried.iter().rposition(|target| target.redirected.is_none()))
            .unwrap_or(0);
        tried = tried.get(first..)?;
        let target = tried.last()?;
        let resources = cx.resources();
        if planted("redirect-waiting-contact-twice") {
            waiting = &[];
        }
        // A URI to which the call was sent before, and that is still to be tried, is in the target set (RFC 3261 §8.1.3.4).
        let waiting = waiting.iter().filter(|target| target.redirected.is_some());
        let known: Vec<&str> = tried
            .iter()
            .chain(waiting)
            .map(|target| target.uri.as_str())
            .collect();
        let refusal = std::cell::OnceCell::new();
        let forwards = |trunk: &_, user: &str| {
            let forwarded =
                resources.forward(trunk, &target.party, user, self.routing(cx, numbers));
            let mut forwarded = forwarded
                .map_err(|reject| refusal.set(reject.to_string()))
                .ok()?;
            let written = portability::passed_user(Lookups::Done(numbers), user, &forwarded);
            pass_called(resources, &target.party, &written, &mut forwarded);
            // Do not forward to a URI that is already in the plan.
            forwarded.targets.retain(|target| {
                plan.targets
                    .iter()
                    .skip(first)
                    .all(|known| known.uri != target.uri)
            });
            Some(forwarded)
        };
        let settings = settings(resources, &target.party)?;
        let offered = offered(response, settings.outbound.proxy.is_some());
        let contact = offered
            .first()
            .map(|target| format!(" (Contact {})", trunk::clipped(&target.uri)))
            .unwrap_or_default();
        let dialled = plan.called.as_str();
        let has_rung = self.has_progressed;
        let mut followed = settings.redirect.follow(
            response.status()?,
            has_rung,
            &member_contact::redirecting(resources, target),
            offered.clone(),
            &known,
            &forwards,
        );
        let redirection = Redirection {
            resources,
            from: target,
            settings,
            dialled,
            response,
            has_rung,
        };
        for target in followed.iter_mut().flatten() {
            portability::note_forwarded(Lookups::Done(numbers), target);
            if target
                .redirected
                .as_ref()
                .is_some_and(|redirected| !redirected.reauthorized)
            {
                member_contact::assign(cx.context(), target);
                settings.outbound.send_to_proxy(target);
            }
            if cx.context().features().has_numbered_fields {
                redirection.note(target);
            }
        }
        let unfollowed = match followed {
            Ok(mut targets) => {
                let mut dropped = copy_from_response(settings, target, response, &mut targets);
                dropped.extend(dropped_from_contacts(settings, &offered, &targets));
                note_dropped_headers(cx, dropped);
                return Some(Ok(targets));
            }
            Err(unfollowed) => unfollowed,
        };
        if let Some(event) = redirect_event(unfollowed) {
            cx.note(event);
        }
        let reason = match refusal.into_inner() {
            Some(reason) if unfollowed == Unfollowed::Unauthorized => reason,
            _ => unfollowed.reason().to_owned(),
        };
        Some(Err(reason + &contact))
    }
}

/// Records the header fields of a redirect that its targets will not get.
fn note_dropped_headers(cx: &mut CallContext, names: BTreeSet<String>) {
    for (index, name) in names.into_iter().enumerate() {
        if index < DROPPED_MAX || name == "Identity" {
            cx.note_with(CdrEvent::RedirectHeaderDropped, trunk::clipped(&name));
        }
    }
}

/// The most dropped header fields of one redirect that a CDR names, beside Identity.
const DROPPED_MAX: usize = 8;

/// The event for a redirect that is not followed, unless the settings ask for that.
const fn redirect_event(unfollowed: Unfollowed) -> Option<CdrEvent> {
    match unfollowed {
        Unfollowed::NotWanted => None,
        Unfollowed::Progressed => Some(CdrEvent::RedirectAfterRinging),
        Unfollowed::TooManyHops => Some(CdrEvent::RedirectHops),
        Unfollowed::Untrusted => Some(CdrEvent::RedirectUntrusted),
        Unfollowed::Unauthorized => Some(CdrEvent::RedirectUnauthorized),
        Unfollowed::Loop => Some(CdrEvent::RedirectLoop),
    }
}

/// The first later target that is another binding of the current target's account, and has not been tried.
fn next_device(targets: &[Target], current: u16) -> Option<u16> {
    let (tried, later) = targets.split_at_checked(usize::from(current) + 1)?;
    let account = &tried
        .last()
        .filter(|last| {
            matches!(
                last.party,
                Party::Trunk {
                    account: Some(_),
                    ..
                }
            )
        })?
        .party;
    let is_tried = |next: &Target| {
        tried.iter().any(|earlier| {
            (&earlier.party, &earlier.uri, &earlier.host, earlier.port)
                == (account, &next.uri, &next.host, next.port)
        })
    };
    let is_device = |candidate: &Target| {
        candidate.party == *account
            && candidate.registered.is_some()
            && candidate.redirected.is_none()
    };
    let found = later
        .iter()
        .position(|candidate| is_device(candidate) && !is_tried(candidate))?;
    u16::try_from(tried.len() + found).ok()
}
