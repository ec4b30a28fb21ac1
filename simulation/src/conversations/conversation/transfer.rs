//! Transfers by REFER, Replaces and the API (RFC 5589). I-61: each is done or undone, and its transferor learns which.

use std::time::Duration;

use machine::Instant;
use serde_json::json;

use super::legs::Role;
use super::orders::Order;
use super::route::{Route, Stage};
use super::{Context, Conversation, Phase};
use crate::conversations::numbers::Party;
use crate::conversations::oracle::{Endpoint, TRANSFER};
use crate::conversations::parties::{Change, Device, Ending, Event};
use crate::conversations::resources::Delivery;
use crate::conversations::script::{Feature, Step};
use crate::conversations::tone::Tone;
use crate::invariants::Exception;
use crate::plan::DOMAIN;

/// A transfer, until its transferor's leg has ended or it has failed.
pub(super) struct Transfer {
    /// The way to its target. It becomes the call's once the customer hears it.
    pub route: Option<Route>,
    /// The transferor's leg; `None` if the API takes the caller from a flow.
    pub transferor: Option<usize>,
    pub consultation: Option<usize>,
    pub began: Instant,
    step: Step,
    is_requested: bool,
    /// The CSeq of its REFER.
    refer: Option<u32>,
    is_accepted: bool,
    is_success_reported: bool,
    is_failure_reported: bool,
    is_passed_on: bool,
}

impl Transfer {
    /// Whether it is requested and has no result yet.
    pub const fn is_under_way(&self) -> bool {
        self.is_requested && self.route.is_some()
    }

    /// Whether nobody would be told of its failure.
    pub fn is_unreported(&self) -> bool {
        self.step.action == Feature::ApiTransfer
    }
}

impl Conversation {
    /// Returns whether the transfer could be begun.
    pub(super) fn begin_transfer(&mut self, cx: &mut Context<'_>, step: &Step, index: usize) -> bool {
        let is_able = match (step.action, self.partner) {
            (Feature::ApiTransfer, Some(_)) => true,
            (Feature::ApiTransfer, None) => {
                let is_in_flow = |route: &Route| {
                    route.has_flow() && route.stage().0 < Stage::Ringing && route.stage().0 > Stage::Start
                };
                self.route.as_ref().is_some_and(is_in_flow) && !step.route.has(Feature::Busy)
            }
            (_, partner) => partner.is_some_and(|partner| self.legs[partner].phone.device == Device::Pbx),
        };
        if !is_able || self.transfer.is_some() || !self.orders.is_ready() || self.customer().is_none() {
            return false;
        }
        let mut consultation = None;
        if step.action == Feature::Attended {
            let from = self.number(Party::Staff, 0).to_string();
            let to = Delivery::new(cx.hosts, self.script.id, index, &step.route).dialled().to_string();
            consultation = Some(self.call(cx, Role::Consultation, Device::Pbx, [&from, &to], Vec::new()));
        }
        if let (Some(partner), true) = (self.partner, step.action != Feature::ApiTransfer && step.variant < 6)
        {
            self.legs[partner].phone.change(Change::Hold);
        }
        self.transfer = Some(Transfer {
            route: Some(Route::new(cx.now, index, &step.route)),
            transferor: self.partner,
            consultation,
            began: cx.now,
            step: step.clone(),
            is_requested: false,
            refer: None,
            is_accepted: false,
            is_success_reported: false,
            is_failure_reported: false,
            is_passed_on: false,
        });
        self.poll_transfer(cx);
        true
    }

    pub(super) fn poll_transfer(&mut self, cx: &mut Context<'_>) {
        let Some(transfer) = &self.transfer else { return };
        let Some(route) = &transfer.route else { return self.conclude_transfer(cx) };
        if !transfer.is_requested {
            let has_consulted = transfer.consultation.is_none_or(|leg| {
                self.legs[leg].phone.is_stable()
                    && self.speaker_of(self.tone_at(cx, Endpoint::Leg(leg)), route.index).is_some()
            });
            if transfer.is_unreported()
                || has_consulted && transfer.transferor.is_some_and(|leg| self.legs[leg].phone.is_stable())
            {
                self.request_transfer(cx, route.index);
            }
        } else if transfer.is_unreported() && route.features.has(Feature::Busy) {
            let is_over = route.offered.is_some_and(|at| cx.now.since(at) > Duration::from_secs(1));
            if is_over && transfer.is_accepted && cx.conditions.is_calm(cx.now) {
                self.fail_transfer(cx, "the target is busy");
            }
        }
    }

    /// A transfer is done when the customer hears its target, or its target's flow.
    pub(super) fn follow_transfer(&mut self, cx: &Context<'_>, heard: Option<Tone>) {
        let Some(transfer) = self.transfer.as_ref().filter(|transfer| transfer.is_requested) else { return };
        let Some(route) = &transfer.route else { return };
        let is_released = |leg: usize| matches!(self.legs[leg].phone.ended, Some((_, Ending::Released)));
        let is_in_flow = transfer.transferor.is_some()
            && (route.stage().0 == Stage::Bot
                || matches!(heard, Some(Tone::Menu(_) | Tone::Music))
                || route.has_flow() && transfer.transferor.is_some_and(is_released));
        if is_in_flow || self.speaker_of(heard, route.index).is_some() {
            self.switch_route(cx);
        }
    }

    /// The REFER or the order was accepted.
    pub(super) fn accept_transfer(&mut self, cx: &mut Context<'_>) {
        let Some(transfer) = &mut self.transfer else { return };
        transfer.is_accepted = true;
        match transfer.transferor {
            None if self.partner.is_some() && transfer.route.is_some() => transfer.transferor = self.partner,
            None => self.switch_route(cx),
            // A transferor that leaves before a REFER has been passed on would end the call.
            Some(leg)
                if transfer.refer.is_some()
                    && transfer.step.variant % 3 == 1
                    && !cx.hosts.has(Feature::PassRefer) =>
            {
                self.hang_up(cx, leg)
            }
            Some(_) => {}
        }
    }

    pub(super) fn handle_transfer_event(&mut self, cx: &mut Context<'_>, leg: usize, event: Event) {
        if self.phase != Phase::Running {
            return;
        }
        let Some(transfer) = &mut self.transfer else {
            if matches!(event, Event::Notified { status: 200, .. }) && self.partner == Some(leg) {
                self.verdict
                    .fail(TRANSFER, format!("success is reported after a failure{}", self.circumstances(cx)));
            }
            return;
        };
        match event {
            Event::Referred(cseq) => self.perform_passed_refer(cx, leg, cseq),
            _ if transfer.transferor != Some(leg) => {}
            Event::ReferResponse(..300, _) => self.accept_transfer(cx),
            Event::ReferResponse(status, warning) => {
                self.fail_transfer(cx, &format!("REFER gets {status} {warning}"))
            }
            Event::Notified { id, .. } if id.is_some() && id != transfer.refer => {
                // A successor may repeat the result of this leg's earlier REFER.
                if id < Some(crate::conversations::parties::FIRST_CSEQ)
                    || id > transfer.refer && transfer.refer.is_some()
                {
                    self.verdict.fail(TRANSFER, "a NOTIFY names another REFER".to_owned());
                }
            }
            Event::Notified { status: 200, .. } if transfer.is_passed_on => {
                self.end(cx);
                self.hang_up(cx, leg);
            }
            Event::Notified { status: 200, .. } => {
                transfer.is_success_reported = true;
                self.events.push("transferred");
                if transfer.step.variant % 3 != 2 {
                    self.hang_up(cx, leg);
                }
                self.switch_route(cx);
            }
            Event::Notified { status, .. } => {
                transfer.is_failure_reported = true;
                self.fail_transfer(cx, &format!("NOTIFY reports {status}"));
            }
            Event::Refused(..) => {}
        }
    }

    /// The transferor returns to the customer. The failure needs a reason.
    pub(super) fn fail_transfer(&mut self, cx: &mut Context<'_>, how: &str) {
        let circumstances = self.circumstances(cx);
        let Some(transfer) = self.transfer.take() else { return };
        let found = format!(
            "`{}` ({}) fails: {how}{circumstances}",
            transfer.step.action.name(),
            transfer.step.route
        );
        let Some(route) = &transfer.route else {
            // An order that is repeated after its transfer can be refused.
            let exception = if transfer.is_unreported() {
                self.verdict.if_disturbed(transfer.began, Exception::Unavailable)
            } else {
                None
            };
            return self.verdict.fail_unless(exception, TRANSFER, format!("{found}, although it is done"));
        };
        if route.features.has(Feature::Busy) && (route.offered.is_some() || transfer.is_passed_on) {
            self.note(Feature::Busy);
            self.note(transfer.step.action);
            if !transfer.is_passed_on
                && (transfer.is_failure_reported || self.verdict.disturbed_at < Some(transfer.began))
            {
                self.events.push("transfer-failed");
            }
        } else if !self.may_refuse_transfer(cx, &transfer, route) {
            self.verdict.fail_unless(
                self.verdict.if_disturbed(transfer.began, Exception::Unavailable),
                TRANSFER,
                found,
            );
        }
        if let Some(leg) = transfer.consultation {
            self.hang_up(cx, leg);
        }
        match transfer.transferor {
            Some(leg) if self.legs[leg].phone.is_live() => self.legs[leg].resume_at = Some(cx.now),
            Some(_) => self.end(cx),
            None => {}
        }
    }

    /// Whether a rule of the manual refuses a transfer.
    fn may_refuse_transfer(&self, cx: &Context<'_>, transfer: &Transfer, route: &Route) -> bool {
        let action = transfer.step.action;
        let needs_channel = action == Feature::Attended
            || action != Feature::Replaces && !route.features.has(Feature::External);
        let is_joined = self.is_transferred || self.has(Feature::Placed);
        cx.may_refuse(transfer.began)
            || self.orders.has_ended_call
            || cx.hosts.has(Feature::OneChannel) && (needs_channel || is_joined)
            || action == Feature::Attended && self.orders.may_be_paused() && is_joined
            // A flow that is calling a target takes no order.
            || transfer.transferor.is_none() && self.route.as_ref().is_none_or(|route| route.offered.is_some())
    }

    fn request_transfer(&mut self, cx: &mut Context<'_>, index: usize) {
        let transfer = self.transfer.as_mut().expect("it has begun");
        transfer.is_requested = true;
        let delivery = Delivery::new(cx.hosts, self.script.id, index, &transfer.step.route);
        let replaces = |leg: usize| cx.devices[Device::Pbx].dialogs[self.legs[leg].phone.dialog].replaces();
        match (transfer.step.action, transfer.transferor) {
            (Feature::Replaces, Some(transferor)) => {
                let fields = vec![format!("Replaces: {}", replaces(transferor))];
                let [from, to] = [self.number(Party::Staff, index), self.number(Party::Customer, 0)]
                    .map(|number| number.to_string());
                self.call(cx, Role::Staff(index), Device::Pbx, [&from, &to], fields);
            }
            (Feature::Blind | Feature::Attended, Some(transferor)) => {
                let escape = |text: String| text.replace('@', "%40").replace(';', "%3B").replace('=', "%3D");
                let header = transfer.consultation.map(|leg| format!("?Replaces={}", escape(replaces(leg))));
                let field =
                    format!("Refer-To: <sip:{}@{DOMAIN}{}>", delivery.dialled(), header.unwrap_or_default());
                transfer.refer = Some(self.legs[transferor].phone.send(
                    &mut cx.devices[Device::Pbx],
                    "REFER",
                    &[&field],
                    "",
                ));
            }
            _ => {
                // Within a flow, a tenant may name only the flows of the number that was called.
                let needs_number = transfer.transferor.is_none() && cx.operator.token.is_some();
                let body = json!({ "to": if needs_number { delivery.dialled().to_string() } else { delivery.target() } });
                self.order(cx, Order::Transfer, "transfer", &body);
            }
        }
    }

    /// The customer reports the result of a call that it makes elsewhere (RFC 3515 §2.4.4).
    fn perform_passed_refer(&mut self, cx: &mut Context<'_>, leg: usize, cseq: u32) {
        let transfer = self.transfer.as_mut().expect("it has begun");
        if std::mem::replace(&mut transfer.is_passed_on, true) {
            self.verdict.fail(TRANSFER, "the customer gets two REFERs".to_owned());
        }
        let result = if transfer.step.route.has(Feature::Busy) {
            "SIP/2.0 486 Busy Here\r\n"
        } else {
            "SIP/2.0 200 OK\r\n"
        };
        let event = format!("Event: refer;id={cseq}");
        let fields =
            [&event, "Subscription-State: terminated;reason=noresource", "Content-Type: message/sipfrag"];
        let phone = &self.legs[leg].phone;
        phone.send(&mut cx.devices[phone.device], "NOTIFY", &fields, result);
        self.verdict.features.0.extend([Feature::PassRefer, transfer.step.action]);
    }

    /// The transfer's route becomes the call's.
    fn switch_route(&mut self, cx: &Context<'_>) {
        let transfer = self.transfer.as_mut().expect("it has begun");
        let Some(mut route) = transfer.route.take() else { return };
        if transfer.transferor.is_some() {
            self.is_transferred = true;
        } else {
            route.follows_flow = true;
            self.is_redirected_by_order = true;
            route.began = cx.now;
        }
        self.verdict.features.0.insert(transfer.step.action);
        self.route = Some(route);
        self.partner = None;
    }

    /// A transfer that is done is over once its transferor's leg has ended.
    fn conclude_transfer(&mut self, cx: &Context<'_>) {
        let has_left =
            |transfer: &mut Transfer| transfer.transferor.is_none_or(|leg| !self.legs[leg].phone.is_live());
        let Some(transfer) = self.transfer.take_if(has_left) else { return };
        let has_waited = transfer
            .transferor
            .is_some_and(|leg| matches!(self.legs[leg].phone.ended, Some((_, Ending::Released))));
        if transfer.refer.is_some() && has_waited && !transfer.is_success_reported {
            let found = format!("it is done, and no result was reported{}", self.circumstances(cx));
            self.verdict.fail_unless(self.lost_message(cx), TRANSFER, found);
        }
    }
}
