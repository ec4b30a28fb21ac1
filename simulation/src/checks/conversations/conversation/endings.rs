//! The ends of legs. I-8: each needs a reason.

use std::time::Duration;

use machine::Instant;

use super::legs::Role;
use super::restrictions::{Failure, Restriction, add_earlier_failures, judge_failure};
use super::route::{Route, Stage};
use super::{BANS, Context, Conversation, Phase, flows, transfer};
use crate::checks::Clause;
use crate::checks::conversations::oracle::Expectation;
use crate::parties::Ending;
use crate::world::fault::Exception;
use crate::world::plan::Device;
use crate::world::plan::script::Feature;
use crate::world::time::TRANSACTION_TIMEOUT;

impl Context<'_> {
    /// Whether the operator or the spending cap may have forbidden a new leg since a time.
    pub(super) fn is_restricted(&self, since: Instant) -> bool {
        self.operator.may_have_applied(&BANS, since) || self.is_near_cap
    }
}

impl Conversation {
    /// All parties hang up.
    pub fn abandon(&mut self, cx: &mut Context<'_>) {
        self.end(cx);
        for leg in 0..self.legs.len() {
            self.hang_up(cx, leg);
        }
    }

    /// From now on all legs must end. A consultation is a call of its own, so its caller hangs up.
    pub(super) fn end(&mut self, cx: &mut Context<'_>) {
        if self.phase != Phase::Running {
            return;
        }
        self.phase = Phase::Ending(cx.now);
        if let Some(consultation) = self
            .transfer
            .take()
            .and_then(|transfer| transfer.consultation)
        {
            self.hang_up(cx, consultation);
        }
    }

    /// Records that a party's message never arrived, because all nodes were off for longer than it is repeated.
    pub(super) fn note_timeouts(&mut self, cx: &Context<'_>) {
        let mut timeouts = self.legs.iter().filter_map(|leg| leg.phone.timed_out);
        if let Some(end) = timeouts.find_map(|at| cx.conditions.outage_of_timeout(at)) {
            self.outage_end = Some(end);
        }
    }

    /// Whether the cluster may still wait for a target whose answer was lost in an outage. No ring timer counts that time.
    pub(super) fn may_ring_after_outage(&self, now: Instant) -> bool {
        let mut targets = self.legs.iter().filter(|leg| !leg.phone.is_caller);
        let Some(end) = self.outage_end else {
            return false;
        };
        // A party that hangs up ends that wait.
        let mut endings = self.legs.iter().filter_map(|leg| leg.phone.ended.as_ref());
        now < end + RING
            && !endings.any(|(at, ending)| *at > end && *ending == Ending::Left)
            && targets.any(|leg| leg.phone.timed_out.is_some() && !leg.phone.is_confirmed)
    }

    pub(super) fn handle_end(&mut self, cx: &mut Context<'_>, index: usize) {
        self.note_timeouts(cx);
        let leg = &self.legs[index];
        let (_, ending) = leg.phone.ended.clone().expect("it has ended");
        // The INVITE of a deleted trunk gets no response (I-36).
        let is_unanswered =
            leg.phone.device == Device::Pbx && leg.phone.is_caller && leg.phone.answered.is_none();
        let is_ignored = is_unanswered
            && cx
                .operator
                .may_have_applied(&[Feature::Delete], leg.phone.began);
        let description = format!("{} ends with {ending:?}", leg.role);
        let failure = match &ending {
            // A flow that is left without a target names no rule, so its record must.
            Ending::Refused(480, warning)
                if warning.contains("\"flow ") || warning.contains("ended by the cluster") =>
            {
                Failure::silent(&description)
            }
            Ending::Refused(status, warning) => Failure::refused(*status, warning, description),
            _ => Failure::silent(&description),
        };
        let is_pending = |role| {
            self.transfer
                .as_ref()
                .and_then(|transfer| transfer.route.as_ref())
                .is_some_and(|route| role == Role::Staff(route.index))
        };
        let is_under_way = self
            .transfer
            .as_ref()
            .is_some_and(|transfer| transfer.is_under_way());
        let is_essential = match leg.role {
            // An attempt that was given up has a successor, or the route fails.
            Role::Customer => {
                leg.phone.is_caller
                    || self.customer().is_none()
                        && (leg.phone.is_confirmed || ending == Ending::Left)
            }
            Role::Staff(0) if self.reached.is_empty() => leg.phone.is_caller,
            Role::Staff(_) => self.partner == Some(index) && !is_under_way,
            Role::Absent(_) | Role::Consultation => false,
        };
        let fails_transfer = match leg.role {
            Role::Consultation => {
                !is_under_way
                    && self.transfer.as_ref().is_some_and(|transfer| {
                        transfer.consultation == Some(index) && transfer.route.is_some()
                    })
            }
            role => is_pending(role) && leg.phone.is_caller,
        };
        if matches!(ending, Ending::TimedOut(_)) && !is_ignored {
            let sent = cx.now - TRANSACTION_TIMEOUT;
            // A request outlasts a storm, so recovery must bring its response.
            let exception = if leg.phone.is_confirmed && self.outage_end.is_none() {
                self.lost_message(cx, sent)
            } else {
                self.exception(cx, sent)
            };
            self.verdict
                .fail_unless(exception, Clause::ConversationSurvives, failure.to_string());
        }
        match ending {
            _ if self.phase != Phase::Running => {}
            _ if fails_transfer => transfer::fail_transfer(self, cx, &failure),
            _ if !is_essential => {}
            Ending::Left | Ending::TimedOut(_) => self.end(cx),
            Ending::Released | Ending::Refused(..) | Ending::Unknown(_) => {
                self.explain_end(cx, &failure)
            }
        }
    }

    /// The route has failed, and the conversation with it.
    pub(super) fn fail_route(&mut self, cx: &mut Context<'_>, failure: &Failure) {
        let (since, features) = self
            .route
            .as_ref()
            .map_or((self.began, String::new()), |route| {
                (route.began, route.features.to_string())
            });
        let needs_two_channels = cx.hosts.has(Feature::OneChannel)
            && (self.has(Feature::Placed)
                || self.route.as_ref().is_some_and(|route| route.index > 0));
        let is_emergency = self.has(Feature::Emergency)
            && self.reached.is_empty()
            && !cx.operator.may_have_applied(&[Feature::Delete], since);
        // Blocked destinations and the spending cap do not concern a free call to the PBX.
        let is_free = self.route.as_ref().is_some_and(|route| route.index == 0)
            && !self.script.is_outgoing()
            && !self.has(Feature::Placed)
            && !self.has(Feature::Forward)
            && !cx.hosts.has(Feature::TollFree);
        let mut restrictions = cx.restrictions(since);
        if is_free {
            restrictions.retain(|restriction| {
                !matches!(restriction, Restriction::Block | Restriction::Cap)
            });
        }
        if let Some(route) = &self.route {
            add_earlier_failures(&mut restrictions, route);
        }
        if needs_two_channels {
            restrictions.insert(Restriction::Channel);
        }
        if self.is_unknown_source(cx) {
            restrictions.insert(Restriction::UnknownSource);
        }
        if is_emergency {
            restrictions.clear();
        }
        let found = format!("the route ({features}) fails: {failure}");
        let index = self.route.as_ref().map_or(0, |route| route.index);
        judge_failure(
            self,
            (index, failure),
            restrictions,
            self.exception(cx, since),
            (Clause::ConversationSurvives, found),
        );
        self.end(cx);
    }

    /// Handles an overdue route whose failure is signalled to no party. Returns whether it is one.
    pub(super) fn fail_silently(&mut self, cx: &mut Context<'_>) -> bool {
        if let Some(transfer) = self
            .transfer
            .as_ref()
            .filter(|transfer| transfer.route.is_some())
        {
            let is_silent = transfer.is_unreported()
                || transfer.is_result_overtaken(self, cx)
                || self.lost_message(cx, transfer.began).is_some()
                || cx.is_restricted(transfer.began);
            if is_silent {
                transfer::fail_transfer(self, cx, &Failure::silent("nothing happens"));
            }
            return is_silent;
        }
        let Some(route) = &self.route else {
            return false;
        };
        // Only a stored plan has such a call.
        if route.stage().0 == Stage::Hunt && self.waits_for_itself(cx, route) {
            self.abandon(cx);
            return true;
        }
        // A NAT drops the refusal that another node sends in place of the lost one.
        let is_caller_stranded = self.stranded_at.is_some()
            && self.legs.iter().any(|leg| {
                leg.phone.is_caller
                    && leg.phone.is_calling()
                    && cx.devices[leg.phone.device].checks_source(leg.phone.dialog)
            });
        let may_have_missed_refusal = is_caller_stranded
            || cx
                .effects
                .lost_message(self.call_number(), self.began, cx.now)
                == Some(Exception::ConnectionLost);
        // A spending cap outlasts the run, and with it a queue whose only agent is outside.
        let waits_for_cap =
            cx.is_near_cap && route.has_queue() && route.features.has(Feature::Forward);
        let is_silent = waits_for_cap
            || self.may_be_back_in_flow(cx)
            || self.customer().is_none()
                && (self.has(Feature::Placed)
                    || self.is_unknown_source(cx)
                    || may_have_missed_refusal);
        if is_silent {
            self.fail_route(cx, &Failure::silent("nothing happens"));
            self.abandon(cx);
        }
        is_silent
    }

    pub(super) fn waits_for_itself(&self, cx: &Context<'_>, route: &Route) -> bool {
        let tenant = &cx.hosts.script;
        route.has_queue() && tenant.needs_own_channel(&self.script, &route.features)
    }

    /// A flow continues with its next step if the target that the API has named is lost or refused.
    pub(super) fn may_be_back_in_flow(&self, cx: &Context<'_>) -> bool {
        self.route.as_ref().is_some_and(|route| {
            route.follows_flow
                && (self.lost_message(cx, route.began).is_some()
                    || !cx.restrictions(route.began).is_empty()
                    || self.is_joined() && cx.hosts.has(Feature::OneChannel))
        })
    }

    /// Whether the PBX's INVITE may have come while its trunk was deleted.
    pub(super) fn is_unknown_source(&self, cx: &Context<'_>) -> bool {
        self.route.as_ref().is_some_and(|route| {
            self.script.is_outgoing()
                && route.index == 0
                && route.stage().0 == Stage::Start
                && cx
                    .operator
                    .may_have_applied(&[Feature::Delete], route.began)
        })
    }

    /// The legs that have no part in the conversation any more.
    pub(super) fn expected_ends(&self, cx: &Context<'_>) -> Vec<Expectation> {
        // The INVITE of a deleted trunk gets no response (I-36), so the cluster has no leg to release.
        let is_ignored = |leg: &super::Leg| {
            leg.phone.device == Device::Pbx
                && leg.phone.is_calling()
                && !cx.devices[Device::Pbx].dialogs[leg.phone.dialog].is_trying
                && cx.operator.may_have_applied(&[Feature::Delete], self.began)
        };
        let mut unmet = Vec::new();
        for (index, leg) in self
            .legs
            .iter()
            .enumerate()
            .filter(|(_, leg)| leg.phone.is_live() && !is_ignored(leg))
        {
            if !self.has_part(index) || self.phase != Phase::Running {
                unmet.push(Expectation {
                    clause: Clause::Released,
                    // Each leg has a deadline of its own.
                    text: format!("{} is not released from leg {index}", leg.role),
                    within: PATIENCE,
                });
            }
        }
        unmet
    }

    fn has_part(&self, leg: usize) -> bool {
        let pending = self
            .transfer
            .as_ref()
            .and_then(|transfer| transfer.route.as_ref());
        match self.legs[leg].role {
            Role::Customer => self.customer().is_none_or(|customer| customer == leg),
            Role::Consultation => pending.is_some(),
            Role::Staff(route) | Role::Absent(route) => {
                self.partner == Some(leg)
                    || self
                        .route
                        .iter()
                        .chain(pending)
                        .any(|known| known.index == route)
            }
        }
    }

    /// The exception for a step that began at a time and has failed. The takeover of a floating home is no reason for that.
    pub(super) fn exception(&self, cx: &Context<'_>, since: Instant) -> Option<Exception> {
        self.verdict
            .storm(since)
            .or_else(|| self.lost_message(cx, since))
            .or((cx.tls_binding_lost >= Some(since)).then_some(Exception::FlowLost))
    }

    /// The excuse of a lost message whose transaction may have lasted until a time.
    pub(super) fn lost_message(&self, cx: &Context<'_>, since: Instant) -> Option<Exception> {
        let was_refused = |device| {
            cx.effects
                .was_refused(cx.hosts.address(device).ip(), since, cx.now)
        };
        if let Some(excuse) = cx.effects.lost_message(self.call_number(), since, cx.now) {
            Some(excuse)
        } else if self.legs.iter().any(|leg| was_refused(leg.phone.device)) {
            Some(Exception::FixedHomeLost)
        } else {
            flows::has_lost_flow(self, cx, since).then_some(Exception::FlowLost)
        }
    }

    /// The cluster has ended a leg without which the conversation can't continue.
    fn explain_end(&mut self, cx: &mut Context<'_>, failure: &Failure) {
        let is_ordered = self.orders.has_ended_call
            || cx
                .operator
                .may_have_applied(&[Feature::SuspendHangUp], cx.now - RELEASED_WITHIN);
        let has_left = |leg: usize| !self.legs[leg].phone.is_live();
        let had_recorder_outage = cx.conditions.had_outage(None, self.began, cx.now);
        let lacks_recorder = cx.hosts.has(Feature::Siprec)
            && (had_recorder_outage || self.verdict.disturbed_at.is_some());
        if is_ordered {
            return self.end(cx);
        }
        if cx.hosts.has(Feature::Required) && lacks_recorder {
            self.verdict.exceptions.insert(Exception::ServiceOutage);
        } else if self.transfer.as_ref().is_some_and(|transfer| {
            transfer.is_under_way() && transfer.transferor.is_none_or(has_left)
        }) {
            transfer::fail_transfer(self, cx, failure);
        } else if self.route.is_some() {
            self.fail_route(cx, failure);
        } else {
            let stranded = self.stranded_at.and(Some(Exception::FlowLost));
            // Even in a storm, the cluster does not hang up on parties that have lost no message.
            let lost = cx.effects.lost_message(self.call_number(), cx.now, cx.now);
            let exception = lost
                .filter(|cause| *cause != Exception::FixedHomeLost)
                .or(stranded)
                .or(self.outage_end.and(Some(Exception::Storm)));
            self.verdict
                .fail_unless(exception, Clause::ConversationSurvives, failure.to_string());
        }
        self.end(cx);
    }
}

/// A transferor that stays gets its BYE after 2 s.
const RELEASED_WITHIN: Duration = Duration::from_secs(4);
/// A party that is left alone hangs up by itself, but only after I-44 has failed.
const PATIENCE: Duration = Duration::from_secs(8);
/// The default of `timers.ring`.
const RING: Duration = Duration::from_secs(60);
