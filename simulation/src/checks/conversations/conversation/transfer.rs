//! Transfers by REFER, Replaces and the API (RFC 5589). I-61: each is done or undone, and its transferor learns which.

use std::collections::BTreeSet;
use std::time::Duration;

use machine::Instant;
use serde_json::json;

use super::hold::Hold;
use super::legs::Role;
use super::orders::Order;
use super::restrictions::{Failure, Restriction, add_earlier_failures, judge_failure};
use super::route::{Route, Stage};
use super::{Context, Conversation, Phase, audio, hand_over, orders, route};
use crate::checks::Clause;
use crate::checks::conversations::oracle::Endpoint;
use crate::checks::conversations::resources::Delivery;
use crate::parties::tone::Tone;
use crate::parties::{Change, Event};
use crate::world::fault::{Exception, Kind};
use crate::world::plan::numbers::Party;
use crate::world::plan::script::{Feature, Step};
use crate::world::plan::{DOMAIN, Device};

/// A transfer, until its transferor's leg has ended or it has failed.
pub(super) struct Transfer {
    /// The route to its target. It becomes the call's once the customer receives its audio.
    pub route: Option<Route>,
    /// The transferor's leg; `None` if the API takes the caller from a flow.
    pub transferor: Option<usize>,
    /// The leg that ends the call to the target, if that is never joined.
    pub consultation: Option<usize>,
    /// The id of the placed call of a hand-over.
    pub briefing: Option<String>,
    pub began: Instant,
    step: Step,
    pub is_requested: bool,
    /// The CSeq of its REFER.
    refer: Option<u32>,
    is_accepted: bool,
    is_success_reported: bool,
    is_failure_reported: bool,
    is_passed_on: bool,
    /// The leg that was passed the REFER, and the CSeq of its final NOTIFY.
    passed_result: Option<(usize, u32)>,
}

impl Transfer {
    /// Whether it is requested and has no result yet.
    pub const fn is_under_way(&self) -> bool {
        self.is_requested && self.route.is_some()
    }

    /// Whether it is an INVITE with Replaces that has no result yet.
    pub fn is_replacing(&self) -> bool {
        self.step.action == Feature::Replaces && self.is_under_way()
    }

    /// Whether its failure would be signalled to no party.
    pub fn is_unreported(&self) -> bool {
        self.step.action == Feature::ApiTransfer || self.is_hand_over()
    }

    /// Whether a fault may have let a later request of the customer overtake its NOTIFY, which then gets 500
    /// (RFC 3261 §12.2.2).
    pub fn is_result_overtaken(&self, conversation: &Conversation, cx: &Context<'_>) -> bool {
        let Some((leg, cseq)) = self.passed_result else {
            return false;
        };
        let phone = &conversation.legs[leg].phone;
        cseq < cx.devices[phone.device].dialogs[phone.dialog].cseq()
            && conversation.verdict.disturbed_at >= Some(self.began)
    }

    fn is_hand_over(&self) -> bool {
        self.step.action == Feature::HandOver
    }
}

/// Returns whether the transfer could be begun.
pub(super) fn begin_transfer(
    conversation: &mut Conversation,
    cx: &mut Context<'_>,
    step: &Step,
    index: usize,
) -> bool {
    let is_able = match (step.action, conversation.partner) {
        (Feature::ApiTransfer, Some(_)) | (Feature::HandOver, _) => true,
        (Feature::ApiTransfer, None) => {
            let is_in_flow = |route: &Route| {
                route.has_flow()
                    && route.stage().0 < Stage::Ringing
                    && route.stage().0 > Stage::Start
            };
            conversation.route.as_ref().is_some_and(is_in_flow) && !step.route.has(Feature::Busy)
        }
        (_, partner) => {
            partner.is_some_and(|partner| conversation.legs[partner].phone.device == Device::Pbx)
        }
    };
    if !is_able
        || conversation.transfer.is_some()
        || !conversation.orders.is_ready()
        || conversation.customer().is_none()
        || conversation.hold != Hold::Off
    {
        return false;
    }
    if step.action == Feature::HandOver && !hand_over::detain_caller(conversation, cx) {
        return false;
    }
    let mut consultation = None;
    if step.action == Feature::Attended {
        let from = conversation.number(Party::Staff, 0).to_string();
        let to = Delivery::new(cx.hosts, conversation.script.id, index, &step.route)
            .dialled()
            .to_string();
        consultation = Some(conversation.call(
            cx,
            Role::Consultation,
            Device::Pbx,
            [&from, &to],
            Vec::new(),
        ));
    }
    if let Some(partner) = conversation.partner
        && step.action != Feature::ApiTransfer
        && step.variant < 6
    {
        conversation.legs[partner].phone.change(Change::Hold);
    }
    conversation.transfer = Some(Transfer {
        route: Some(Route::new(cx.now, index, &step.route)),
        transferor: conversation.partner,
        consultation,
        briefing: None,
        began: cx.now,
        step: step.clone(),
        is_requested: false,
        refer: None,
        is_accepted: false,
        is_success_reported: false,
        is_failure_reported: false,
        is_passed_on: false,
        passed_result: None,
    });
    poll_transfer(conversation, cx);
    true
}

pub(super) fn poll_transfer(conversation: &mut Conversation, cx: &mut Context<'_>) {
    let Some(transfer) = &conversation.transfer else {
        return;
    };
    let Some(route) = &transfer.route else {
        return conclude_transfer(conversation, cx);
    };
    if !transfer.is_requested && transfer.is_hand_over() {
        let index = route.index;
        hand_over::poll_hand_over(conversation, cx, index);
    } else if !transfer.is_requested {
        let has_consulted = transfer.consultation.is_none_or(|leg| {
            conversation.legs[leg].phone.is_stable()
                && route::speaker_of(
                    conversation,
                    audio::tone_at(conversation, cx, Endpoint::Leg(leg)),
                    route.index,
                )
                .is_some()
        });
        if transfer.is_unreported()
            || has_consulted
                && transfer
                    .transferor
                    .is_some_and(|leg| conversation.legs[leg].phone.is_stable())
        {
            request_transfer(conversation, cx, route.index);
        }
    } else if transfer.is_unreported() && route.features.has(Feature::Busy) {
        let is_over = route
            .offered
            .is_some_and(|at| cx.now.since(at) > Duration::from_secs(1));
        if is_over && transfer.is_accepted && cx.conditions.is_calm(cx.now) {
            fail_transfer(conversation, cx, &Failure::silent("the target is busy"));
        }
    }
}

/// A transfer is done when the customer receives audio from its target, or its target's flow.
pub(super) fn follow_transfer(
    conversation: &mut Conversation,
    cx: &Context<'_>,
    received_tone: Option<Tone>,
) {
    let Some(transfer) = conversation
        .transfer
        .as_ref()
        .filter(|transfer| transfer.is_requested)
    else {
        return;
    };
    let Some(route) = &transfer.route else { return };
    // An order to end the call releases the transferor too.
    let is_ended = conversation.orders.has_ended_call;
    let is_released = |leg: usize| conversation.legs[leg].phone.is_released() && !is_ended;
    let is_in_flow = transfer.transferor.is_some()
        && (route.stage().0 == Stage::Bot
            || matches!(received_tone, Some(Tone::Menu(_) | Tone::Music))
            || route.has_flow() && transfer.transferor.is_some_and(is_released));
    if is_in_flow || route::speaker_of(conversation, received_tone, route.index).is_some() {
        switch_route(conversation, cx);
    }
}

/// The REFER or the order was accepted.
pub(super) fn accept_transfer(conversation: &mut Conversation, cx: &mut Context<'_>) {
    let replaces_linked_flow = replaces_linked_flow(conversation, cx);
    let partner = conversation
        .partner
        .or_else(|| person_of_linked_flow(conversation));
    let Some(transfer) = &mut conversation.transfer else {
        return;
    };
    transfer.is_accepted = true;
    if transfer.is_hand_over() {
        return;
    }
    // A flow that takes an order calls nobody any more. So if its own person rings by now, the order's target has failed
    // and the next step has followed.
    let person = conversation
        .route
        .as_ref()
        .map(|route| Role::Staff(route.index));
    let has_flow_continued = transfer.route.is_some()
        && conversation.legs.iter().any(|leg| {
            Some(leg.role) == person
                && leg.phone.began >= transfer.began
                && leg.phone.is_live()
                && !leg.phone.is_up()
        });
    match transfer.transferor {
        None if partner.is_some() && transfer.route.is_some() => transfer.transferor = partner,
        None if has_flow_continued && !replaces_linked_flow => {
            fail_transfer(conversation, cx, &Failure::silent("its flow continues"))
        }
        None => switch_route(conversation, cx),
        // A transferor that leaves before a REFER has been passed on would end the call.
        Some(leg)
            if transfer.refer.is_some()
                && transfer.step.variant % 3 == 1
                && !cx.hosts.has(Feature::PassRefer) =>
        {
            conversation.hang_up(cx, leg)
        }
        Some(_) => {}
    }
}

/// The answered leg of a linked call's flow. An API order does not cancel it, and its audio may not have arrived yet.
fn person_of_linked_flow(conversation: &Conversation) -> Option<usize> {
    let person = Role::Staff(conversation.route.as_ref()?.index);
    let mut legs = conversation.legs.iter();
    legs.position(|leg| leg.role == person && leg.phone.is_up())
        .filter(|_| conversation.is_joined())
}

/// Whether a callee has answered so shortly before an order that the order's node may not know it.
fn follows_answer(conversation: &Conversation, transfer: &Transfer) -> bool {
    let callees = conversation.legs.iter().filter(|leg| !leg.phone.is_caller);
    callees
        .filter_map(|leg| leg.phone.answered)
        .any(|at| (at..at + APPLIED_WITHIN).contains(&transfer.began))
}

/// Whether a transfer that no rule forbids is to replace a linked call. The flow of that call knows nothing of it, and
/// calls its own targets until the new one answers.
fn replaces_linked_flow(conversation: &Conversation, cx: &Context<'_>) -> bool {
    let Some(transfer) = &conversation.transfer else {
        return false;
    };
    conversation.is_joined()
        && transfer.route.as_ref().is_some_and(|route| {
            transfer_restrictions(conversation, cx, transfer, route).is_empty()
        })
}

pub(super) fn handle_transfer_event(
    conversation: &mut Conversation,
    cx: &mut Context<'_>,
    leg: usize,
    event: Event,
) {
    if conversation.phase != Phase::Running {
        return;
    }
    let Some(transfer) = &mut conversation.transfer else {
        if matches!(event, Event::Notified { status: 200, .. }) && conversation.partner == Some(leg)
        {
            conversation.verdict.fail(
                Clause::Transfer,
                "success is reported after a failure".to_owned(),
            );
        }
        return;
    };
    match event {
        Event::Referred(cseq) => perform_passed_refer(conversation, cx, leg, cseq),
        _ if transfer.transferor != Some(leg) => {}
        Event::ReferResponse(..300, _) => accept_transfer(conversation, cx),
        Event::ReferResponse(status, warning) => {
            let failure =
                Failure::refused(status, &warning, format!("REFER gets {status} {warning}"));
            fail_transfer(conversation, cx, &failure);
        }
        Event::Notified { id, .. } if id.is_some() && id != transfer.refer => {
            // A successor may repeat the result of this leg's earlier REFER.
            if id < Some(crate::parties::FIRST_CSEQ)
                || id > transfer.refer && transfer.refer.is_some()
            {
                conversation
                    .verdict
                    .fail(Clause::Transfer, "a NOTIFY names another REFER".to_owned());
            }
        }
        Event::Notified { status: 200, .. } if transfer.is_passed_on => {
            conversation.end(cx);
            conversation.hang_up(cx, leg);
        }
        Event::Notified { status: 200, .. } => {
            transfer.is_success_reported = true;
            conversation.events.push("transferred");
            if transfer.step.variant % 3 != 2 {
                conversation.hang_up(cx, leg);
            }
            switch_route(conversation, cx);
        }
        Event::Notified { status, .. } => {
            transfer.is_failure_reported = true;
            fail_transfer(conversation, cx, &Failure::notified(status));
        }
        Event::Refused(..) | Event::Overtaken(..) => {}
    }
}

/// The transferor returns to the customer. The failure needs a reason.
pub(super) fn fail_transfer(
    conversation: &mut Conversation,
    cx: &mut Context<'_>,
    failure: &Failure,
) {
    let Some(transfer) = conversation.transfer.take() else {
        return;
    };
    let found = format!(
        "`{}` ({}) fails: {failure}",
        transfer.step.action.name(),
        transfer.step.route
    );
    let Some(route) = &transfer.route else {
        // An order that is repeated after its transfer can be refused.
        let exception = if transfer.is_unreported() {
            conversation
                .verdict
                .if_disturbed(transfer.began, Exception::Unavailable)
        } else {
            None
        };
        return conversation.verdict.fail_unless(
            exception,
            Clause::Transfer,
            format!("{found}, although it is done"),
        );
    };
    if transfer.is_hand_over() {
        return fail_hand_over(conversation, cx, &transfer, failure, found);
    }
    if transfer.is_unreported() && !transfer.is_accepted && route.offered.is_some() {
        // Only a 503 leaves the outcome of an order open.
        let exception = if failure.status() == Some(503) {
            conversation
                .verdict
                .if_disturbed(transfer.began, Exception::Unavailable)
        } else {
            None
        };
        conversation.verdict.fail_unless(
            exception,
            Clause::Transfer,
            format!("{found}, although its target is called"),
        );
        return conversation.abandon(cx);
    }
    let is_busy = route.features.has(Feature::Busy) && route.offered.is_some();
    if !transfer.is_passed_on && (transfer.is_failure_reported || is_busy) {
        conversation.transfers_seen_to_fail += 1;
    }
    if is_busy || route.features.has(Feature::Busy) && transfer.is_passed_on {
        conversation.note(Feature::Busy);
        conversation.note(transfer.step.action);
        if !transfer.is_passed_on
            && (transfer.is_failure_reported
                || conversation.verdict.disturbed_at < Some(transfer.began))
        {
            conversation.events.push("transfer-failed");
        }
    } else if transfer.transferor.is_none()
        && failure.status() == Some(409)
        && may_flow_refuse(conversation, cx, &transfer)
    {
        // The API takes no caller from a flow that calls a target outside a queue.
    } else {
        // The node that has received an order may die before it responds.
        let exception = if transfer.is_unreported() && !transfer.is_accepted {
            conversation
                .verdict
                .if_disturbed(transfer.began, Exception::Unavailable)
        } else {
            conversation.exception(cx, transfer.began)
        };
        let mut restrictions = transfer_restrictions(conversation, cx, &transfer, route);
        if failure.status() == Some(409) && follows_answer(conversation, &transfer) {
            restrictions.insert(Restriction::LeftFlow);
        }
        // A flow whose target is at a limit ends with 480, and only its record names that limit.
        let is_flow_limited = route.has_flow()
            && failure.status() == Some(480)
            && [Restriction::PaidLegs, Restriction::Channel]
                .iter()
                .any(|limit| restrictions.contains(limit));
        let unnamed = Failure::silent("its flow ends");
        let failure = if is_flow_limited { &unnamed } else { failure };
        judge_failure(
            conversation,
            (route.index, failure),
            restrictions,
            exception,
            (Clause::Transfer, found),
        );
    }
    if let Some(leg) = transfer.consultation {
        conversation.hang_up(cx, leg);
    }
    match transfer.transferor {
        Some(leg) if conversation.legs[leg].phone.is_live() => {
            conversation.legs[leg].resume_at = Some(cx.now)
        }
        Some(_) => conversation.end(cx),
        None => {}
    }
}

/// Whether a flow may have been calling a target that an order does not cancel.
fn may_flow_refuse(conversation: &Conversation, cx: &Context<'_>, transfer: &Transfer) -> bool {
    let Some(route) = &conversation.route else {
        return true;
    };
    route.may_have_called(cx.now)
        && (conversation.is_joined() || !route.is_queued_since(transfer.began))
}

/// No rule refuses a hand-over. Its parties hang up, since they have left the script of their flow.
fn fail_hand_over(
    conversation: &mut Conversation,
    cx: &mut Context<'_>,
    transfer: &Transfer,
    failure: &Failure,
    found: String,
) {
    let mut exception = conversation.exception(cx, transfer.began);
    if exception.is_none() && failure.status().is_some() {
        exception = conversation
            .verdict
            .if_disturbed(transfer.began, Exception::Unavailable);
    }
    if !conversation.orders.has_ended_call {
        conversation
            .verdict
            .fail_unless(exception, Clause::Transfer, found);
    }
    conversation.abandon(cx);
}

/// The rules of the manual that may refuse a transfer.
fn transfer_restrictions(
    conversation: &Conversation,
    cx: &Context<'_>,
    transfer: &Transfer,
    route: &Route,
) -> BTreeSet<Restriction> {
    let action = transfer.step.action;
    let needs_channel = action == Feature::Attended
        || action != Feature::Replaces && !route.features.has(Feature::External);
    let is_joined = conversation.is_joined();
    let mut restrictions = cx.restrictions(transfer.began);
    add_earlier_failures(&mut restrictions, route);
    let began = transfer.began;
    if cx.conditions.had_fault(&[Kind::DiskFull], began, began) {
        restrictions.insert(Restriction::FullDisk);
    }
    // A fault may delay either of the consultation's BYEs.
    let is_released = conversation.legs.iter().enumerate().any(|(index, leg)| {
        (transfer.consultation == Some(index) || leg.role == Role::Staff(route.index))
            && leg.phone.is_released()
    });
    if restrictions.contains(&Restriction::SuspensionHangUp)
        && transfer.consultation.is_some()
        && is_released
    {
        restrictions.insert(Restriction::EndedConsultation);
    }
    if let (Some(refer), Some(leg)) = (transfer.refer, transfer.transferor)
        && !transfer.is_accepted
        && refer < cx.devices[Device::Pbx].dialogs[conversation.legs[leg].phone.dialog].cseq()
        && conversation.verdict.disturbed_at >= Some(transfer.began)
    {
        restrictions.insert(Restriction::OvertakenRefer);
    }
    let awaits_response =
        action == Feature::Replaces || action == Feature::Attended && !transfer.is_requested;
    if awaits_response && restrictions.contains(&Restriction::Deletion) {
        restrictions.insert(Restriction::UnknownSource);
    }
    if conversation.orders.has_ended_call {
        restrictions.insert(Restriction::HangUp);
    }
    if cx.hosts.has(Feature::OneChannel) && (needs_channel || is_joined) {
        restrictions.insert(Restriction::Channel);
    }
    if action == Feature::Attended && conversation.orders.may_be_paused() && is_joined {
        restrictions.insert(Restriction::Pause);
    }
    restrictions
}

fn request_transfer(conversation: &mut Conversation, cx: &mut Context<'_>, index: usize) {
    let transfer = conversation.transfer.as_mut().expect("it has begun");
    transfer.is_requested = true;
    let delivery = Delivery::new(
        cx.hosts,
        conversation.script.id,
        index,
        &transfer.step.route,
    );
    let replaces = |leg: usize| {
        cx.devices[Device::Pbx].dialogs[conversation.legs[leg].phone.dialog].replaces()
    };
    match (transfer.step.action, transfer.transferor) {
        (Feature::Replaces, Some(transferor)) => {
            let fields = vec![format!("Replaces: {}", replaces(transferor))];
            let [from, to] = [
                conversation.number(Party::Staff, index),
                conversation.number(Party::Customer, 0),
            ]
            .map(|number| number.to_string());
            conversation.call(cx, Role::Staff(index), Device::Pbx, [&from, &to], fields);
        }
        (Feature::Blind | Feature::Attended, Some(transferor)) => {
            let escape = |text: String| {
                text.replace('@', "%40")
                    .replace(';', "%3B")
                    .replace('=', "%3D")
            };
            let header = transfer
                .consultation
                .map(|leg| format!("?Replaces={}", escape(replaces(leg))));
            let field = format!(
                "Refer-To: <sip:{}@{DOMAIN}{}>",
                delivery.dialled(),
                header.unwrap_or_default()
            );
            transfer.refer = Some(conversation.legs[transferor].phone.send(
                &mut cx.devices[Device::Pbx],
                "REFER",
                &[&field],
                "",
            ));
        }
        _ => {
            // Within a flow, a tenant may name only the flows of the number that was called.
            let needs_number = transfer.transferor.is_none() && cx.operator.token.is_some();
            let to = if needs_number {
                delivery.dialled().to_string()
            } else {
                delivery.target()
            };
            let body = json!({ "to": to });
            orders::post_order(conversation, cx, Order::Transfer, "transfer", &body);
        }
    }
}

/// The customer reports the result of a call that it makes elsewhere (RFC 3515 §2.4.4).
fn perform_passed_refer(
    conversation: &mut Conversation,
    cx: &mut Context<'_>,
    leg: usize,
    cseq: u32,
) {
    let transfer = conversation.transfer.as_mut().expect("it has begun");
    if std::mem::replace(&mut transfer.is_passed_on, true) {
        conversation
            .verdict
            .fail(Clause::Transfer, "the customer gets two REFERs".to_owned());
    }
    let result = if transfer.step.route.has(Feature::Busy) {
        "SIP/2.0 486 Busy Here\r\n"
    } else {
        "SIP/2.0 200 OK\r\n"
    };
    let event = format!("Event: refer;id={cseq}");
    let fields = [
        &event,
        "Subscription-State: terminated;reason=noresource",
        "Content-Type: message/sipfrag",
    ];
    let phone = &conversation.legs[leg].phone;
    phone.send(&mut cx.devices[phone.device], "NOTIFY", &fields, result);
    transfer.passed_result = Some((leg, cx.devices[phone.device].dialogs[phone.dialog].cseq()));
    conversation
        .verdict
        .features
        .0
        .extend([Feature::PassRefer, transfer.step.action]);
}

/// The transfer's route becomes the call's.
fn switch_route(conversation: &mut Conversation, cx: &Context<'_>) {
    let transfer = conversation.transfer.as_mut().expect("it has begun");
    let Some(mut route) = transfer.route.take() else {
        return;
    };
    if transfer.is_hand_over() {
        conversation.hold = Hold::Off;
        conversation.events.push("transferred");
    }
    if transfer.transferor.is_some() || transfer.is_hand_over() {
        conversation.transferred_at = Some(cx.now);
    } else {
        route.follows_flow = true;
        conversation.is_redirected_by_order = true;
        route.began = cx.now;
    }
    conversation.verdict.features.0.insert(transfer.step.action);
    conversation.route = Some(route);
    conversation.partner = None;
}

/// A transfer that is done is over once its transferor's leg has ended.
fn conclude_transfer(conversation: &mut Conversation, cx: &Context<'_>) {
    let has_left = |transfer: &mut Transfer| {
        transfer
            .transferor
            .is_none_or(|leg| !conversation.legs[leg].phone.is_live())
    };
    let Some(transfer) = conversation.transfer.take_if(has_left) else {
        return;
    };
    let has_waited = transfer
        .transferor
        .is_some_and(|leg| conversation.legs[leg].phone.is_released());
    if transfer.refer.is_some() && has_waited && !transfer.is_success_reported {
        let found = "it is done, and no result was reported".to_owned();
        conversation.verdict.fail_unless(
            conversation.exception(cx, transfer.began),
            Clause::Transfer,
            found,
        );
    }
}

/// The time in which a callee's answer is committed, and reaches a node that is no close follower.
const APPLIED_WITHIN: Duration = Duration::from_millis(250);
