//! The API's orders to a conversation, one at a time. I-73: an order to two connected parties is carried out.

use std::time::Duration;

use machine::Instant;
use serde_json::{Value, json};

use super::{Context, Conversation, Phase};
use crate::api::{Request, Response};
use crate::conversations::numbers::Party;
use crate::conversations::oracle::{CopyKind, Endpoint, REQUESTS, SECRET_KEY};
use crate::conversations::parties::{ApiCall, request};
use crate::conversations::resources::Delivery;
use crate::conversations::script::{Feature, Step};
use crate::conversations::tone::{Speaker, Tone};
use crate::fault::Kind;
use crate::invariants::Exception;

/// The state of a conversation's API client.
#[derive(Default)]
pub(super) struct Orders {
    /// The call's id.
    id: Option<String>,
    pending: Option<(Order, Instant, ApiCall)>,
    count: usize,
    search_at: Instant,
    pause: Pause,
    /// When a prompt was accepted, and who must hear it.
    prompt: Option<(Instant, Option<usize>)>,
    /// Whether the API was told to end the call.
    pub has_ended_call: bool,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Order {
    /// Lists the calls, to learn the id.
    Search,
    Place,
    Transfer,
    /// With the leg that must hear it.
    Play(Option<usize>),
    Digit(char),
    Record,
    Listen,
    Pause,
    Resume,
    HangUp,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
enum Pause {
    #[default]
    Off,
    /// An order about it has no response yet, or was refused.
    Unknown,
    /// The parties say what must not be recorded, until this time.
    Secret(Instant),
    /// They stopped at this time. The pause lasts until their packets have arrived.
    Draining(Instant),
}

impl Orders {
    /// Whether the next order can be given.
    pub const fn is_ready(&self) -> bool {
        self.id.is_some() && self.pending.is_none()
    }

    pub const fn is_idle(&self) -> bool {
        self.is_ready() && matches!(self.pause, Pause::Off | Pause::Unknown) && self.prompt.is_none()
    }

    pub fn may_be_paused(&self) -> bool {
        self.pause != Pause::Off
    }

    /// Whether a prompt may replace a party's audio.
    pub fn is_playing(&self, now: Instant) -> bool {
        matches!(self.pending, Some((Order::Play(_), ..)))
            || self.prompt.is_some_and(|(at, _)| now < at + PROMPT)
    }
}

impl Conversation {
    pub(super) fn place(&mut self, cx: &Context<'_>) {
        let to = Delivery::new(cx.hosts, self.script.id, 0, &self.script.features).target();
        let [from, caller_id] =
            [Party::Customer, Party::Staff].map(|party| self.number(party, 0).to_string());
        let body = json!({ "trunk": cx.hosts.name(), "from": from, "to": to, "caller_id": caller_id });
        self.send(cx, Order::Place, request("POST", "/v1/calls", body));
    }

    /// Returns whether the order could be given.
    pub(super) fn begin_order(&mut self, cx: &Context<'_>, step: &Step) -> bool {
        if !self.orders.is_ready() || self.customer().is_none() && step.action != Feature::ApiHangUp {
            return false;
        }
        let is_for_customer = step.is_for_customer() || self.partner.is_none();
        let is_customer_caller = !self.script.is_outgoing() && !self.has(Feature::Placed);
        let leg = if is_for_customer == is_customer_caller { "caller" } else { "callee" };
        match step.action {
            Feature::Play => {
                let listener = self.steady.and(if is_for_customer { self.customer() } else { self.partner });
                self.order(cx, Order::Play(listener), "play", &json!({ "prompt": "prompt.wav", "leg": leg }));
            }
            Feature::ApiDigit => {
                let Some(key) = self.expect_digit(cx, is_for_customer, "the API") else { return true };
                self.order(cx, Order::Digit(key), "digits", &json!({ "digits": key, "leg": leg }));
            }
            Feature::Record => self.order(cx, Order::Record, "recording", &json!({ "action": "start" })),
            Feature::Listen => {
                let url = format!("wss://listener.example.com/{}", self.number(Party::Staff, 0));
                self.order(cx, Order::Listen, "stream", &json!({ "action": "start", "url": url }));
            }
            Feature::Pause if self.copies.is_empty() || self.orders.may_be_paused() => return false,
            Feature::Pause => {
                self.orders.pause = Pause::Unknown;
                self.order(cx, Order::Pause, "recording", &json!({ "action": "pause" }));
            }
            Feature::ApiHangUp => {
                self.orders.has_ended_call = true;
                self.send(cx, Order::HangUp, request("DELETE", self.path(), ""));
            }
            _ => return false,
        }
        true
    }

    pub(super) fn order(&mut self, cx: &Context<'_>, order: Order, name: &str, body: &Value) {
        self.send(cx, order, request("POST", format!("{}/{name}", self.path()), body));
    }

    pub(super) fn poll_orders(&mut self, cx: &mut Context<'_>) {
        if let Some((order, since, mut call)) = self.orders.pending.take() {
            let response = call.poll(cx.now, cx.members);
            if let Some(Response { status, body, .. }) = &response {
                tracing::debug!("#{} {order:?} gets {status} {body}", self.call_number());
            }
            match response {
                Some(response) if response.status < 300 => self.handle_success(cx, order, &response),
                Some(response) => self.handle_refusal(cx, order, since, &response),
                None if cx.now.since(since.max(self.verdict.disturbed_at.unwrap_or(since)))
                    > RESPONSE_MAX =>
                {
                    self.handle_refusal(
                        cx,
                        order,
                        cx.now,
                        &Response { status: 503, body: String::new(), bytes: Default::default() },
                    );
                }
                None => self.orders.pending = Some((order, since, call)),
            }
        }
        if self.phase != Phase::Running {
            return;
        }
        if self.orders.id.is_none() && self.orders.pending.is_none() && cx.now >= self.orders.search_at {
            self.orders.search_at = cx.now + Duration::from_millis(400);
            let number = self.number(Party::Staff, 0).to_string().replace('+', "%2B");
            self.send(cx, Order::Search, request("GET", format!("/v1/calls?number={number}"), ""));
        }
        self.poll_pause(cx);
        if let Some((since, Some(listener))) = self.orders.prompt.take_if(|(at, _)| cx.now >= *at + PROMPT) {
            let phone = &self.legs[listener].phone;
            let is_owed = phone.is_stable()
                && phone.changed < since
                && self.transfer.is_none()
                && self.partner.is_some();
            if is_owed && !phone.receiver.detector.frames.contains_key(&Tone::Prompt) {
                let found = format!(
                    "{} does not hear the prompt{}",
                    self.legs[listener].role,
                    self.circumstances(cx)
                );
                self.verdict.fail_unless(
                    self.verdict.if_disturbed(since, Exception::AudioGap),
                    REQUESTS,
                    found,
                );
            }
        }
    }

    fn poll_pause(&mut self, cx: &Context<'_>) {
        match self.orders.pause {
            Pause::Secret(until) if cx.now >= until => {
                self.orders.pause = Pause::Draining(cx.now);
                for leg in &mut self.legs {
                    leg.phone.tone = Tone::Voice(self.script.id, leg.speaker);
                }
            }
            Pause::Draining(since) if self.orders.is_ready() && cx.now >= since + DRAINS => {
                // An INFO may be retransmitted until the faults are over.
                let is_delayed = self.verdict.disturbed_at == Some(cx.now)
                    || cx.conditions.had_fault(&[Kind::Delay], cx.now, cx.now);
                if !is_delayed {
                    self.orders.pause = Pause::Unknown;
                    self.order(cx, Order::Resume, "recording", &json!({ "action": "resume" }));
                }
            }
            _ => {}
        }
    }

    fn handle_success(&mut self, cx: &mut Context<'_>, order: Order, response: &Response) {
        let body: Value = serde_json::from_str(&response.body).unwrap_or_default();
        match order {
            Order::Search => return self.orders.id = body["items"][0]["id"].as_str().map(str::to_owned),
            Order::Place => self.orders.id = body["id"].as_str().map(str::to_owned),
            Order::Transfer => self.accept_transfer(cx),
            Order::Play(listener) => {
                self.orders.prompt = Some((cx.now, listener));
                self.note(Feature::Play);
            }
            Order::Digit(_) => self.note(Feature::ApiDigit),
            Order::Record => {
                self.copies.start(cx.now, CopyKind::File);
                self.note(Feature::Record);
            }
            Order::Listen => {
                self.copies.start(cx.now, CopyKind::Listener);
                self.note(Feature::Listen);
            }
            Order::Pause => self.send_pause_markers(cx),
            Order::Resume => self.orders.pause = Pause::Off,
            Order::HangUp => {
                self.note(Feature::ApiHangUp);
                self.end(cx);
            }
        }
        if cx.operator.token.is_some() {
            self.note(Feature::TenantToken);
        }
    }

    fn send_pause_markers(&mut self, cx: &mut Context<'_>) {
        self.note(Feature::Pause);
        self.events.push("recording-paused");
        self.orders.pause = Pause::Secret(cx.now + SECRET);
        for index in [self.customer(), self.partner].into_iter().flatten() {
            let phone = &mut self.legs[index].phone;
            if phone.is_up() {
                phone.tone = Tone::Voice(self.script.id, Speaker::Secret);
                phone.press(&mut cx.devices[phone.device], SECRET_KEY);
            }
        }
    }

    fn handle_refusal(&mut self, cx: &mut Context<'_>, order: Order, since: Instant, response: &Response) {
        let detail = serde_json::from_str::<Value>(&response.body).unwrap_or_default()["detail"].to_string();
        let found = format!("{order:?} gets {} {detail}", response.status);
        if matches!(response.status, 400 | 500) {
            self.verdict.fail(REQUESTS, format!("{found}{}", self.circumstances(cx)));
        }
        let is_connected = match order {
            Order::Search => return,
            Order::Place => return self.fail_route(cx, &found),
            Order::Transfer => return self.fail_transfer(cx, &found),
            Order::Play(listener) => listener.is_some() && self.partner.is_some() && self.transfer.is_none(),
            _ => matches!(self.steady, Some((Endpoint::Leg(_), steady)) if steady <= since),
        };
        if let Order::Digit(key) = order {
            self.digits.withdraw(key);
        }
        match (order, response.status) {
            (Order::Pause | Order::Resume, 503) => self.orders.pause = Pause::Draining(cx.now),
            (Order::Pause, _) => self.orders.pause = Pause::Off,
            _ => {}
        }
        let may_have_ended =
            self.orders.has_ended_call || cx.operator.may_have_applied(&[Feature::SuspendHangUp], since);
        let is_allowed = response.status == 409
            && (cx.hosts.has(Feature::Direct) || may_have_ended && detail.contains("has ended"));
        if is_connected && !is_allowed && self.phase == Phase::Running {
            let found = format!("{found}{}", self.circumstances(cx));
            self.verdict.fail_unless(
                self.verdict.if_disturbed(since, Exception::Unavailable),
                REQUESTS,
                found,
            );
        }
    }

    fn send(&mut self, cx: &Context<'_>, order: Order, request: Request) {
        assert!(self.orders.pending.is_none(), "one order at a time");
        tracing::debug!("#{} {order:?} {}", self.call_number(), request.body);
        self.orders.count += 1;
        let idempotency_key = Some(format!("{}-{}", self.script.id, self.orders.count));
        let request = Request { token: cx.operator.token.clone(), idempotency_key, ..request };
        self.orders.pending =
            Some((order, cx.now, ApiCall::new(request, self.orders.count + usize::from(self.script.id))));
    }

    fn path(&self) -> String {
        format!("/v1/calls/{}", self.orders.id.as_ref().expect("orders wait for the id"))
    }
}

const PROMPT: Duration = Duration::from_secs(1);
const SECRET: Duration = Duration::from_secs(4);
const DRAINS: Duration = Duration::from_millis(600);
/// The API gives up after 8 s, and is asked once more.
const RESPONSE_MAX: Duration = Duration::from_secs(18);
