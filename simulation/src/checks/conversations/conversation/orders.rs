//! The API's orders to a conversation, one at a time. I-73: an order to two connected parties is carried out.

use std::time::Duration;

use machine::Instant;
use serde_json::{Value, json};

use super::hold::{self, Hold};
use super::restrictions::Failure;
use super::{Context, Conversation, Phase, audio, transfer};
use crate::checks::Clause;
use crate::checks::conversations::oracle::{CopyKind, Endpoint, SECRET_KEY};
use crate::checks::conversations::resources::Delivery;
use crate::parties::tone::{Speaker, Tone};
use crate::parties::{ApiCall, request};
use crate::world::api::{Request, Response};
use crate::world::fault::{Exception, Kind};
use crate::world::plan::numbers::Party;
use crate::world::plan::script::{Feature, Step};

/// The state of a conversation's API client.
#[derive(Default)]
pub(super) struct Orders {
    /// The call's id.
    id: Option<String>,
    pending: Option<(Order, Instant, ApiCall)>,
    count: usize,
    search_at: Instant,
    pause: Pause,
    /// When a prompt was accepted, and who must receive it.
    prompt: Option<(Instant, Option<usize>)>,
    /// Whether the API was asked to end the call.
    pub has_ended_call: bool,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Order {
    /// Lists the calls, to learn the id.
    Search,
    Place,
    /// Places the call of a hand-over.
    Brief,
    Transfer,
    Hold,
    StopHold,
    /// With the leg that must receive it.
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
    /// Until this time, the parties send a tone that must not be recorded.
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
        self.is_ready()
            && matches!(self.pause, Pause::Off | Pause::Unknown)
            && self.prompt.is_none()
    }

    pub fn may_be_paused(&self) -> bool {
        self.pause != Pause::Off
    }

    /// Whether a prompt may replace a party's audio.
    pub fn is_playing(&self, now: Instant) -> bool {
        matches!(self.pending, Some((Order::Play(_), ..)))
            || self.prompt.is_some_and(|(at, _)| now < at + PROMPT_TIME)
    }
}

pub(super) fn place(conversation: &mut Conversation, cx: &Context<'_>) {
    let to = Delivery::new(
        cx.hosts,
        conversation.script.id,
        0,
        &conversation.script.features,
    )
    .target();
    let from = conversation.number(Party::Customer, 0).to_string();
    place_between(conversation, cx, Order::Place, &from, &to);
}

pub(super) fn place_between(
    conversation: &mut Conversation,
    cx: &Context<'_>,
    order: Order,
    from: &str,
    to: &str,
) {
    let caller_id = conversation.number(Party::Staff, 0).to_string();
    let body = json!({ "trunk": cx.hosts.name(), "from": from, "to": to, "caller_id": caller_id });
    send(conversation, cx, order, request("POST", "/v1/calls", body));
}

/// Returns whether the order could be given.
pub(super) fn begin_order(conversation: &mut Conversation, cx: &Context<'_>, step: &Step) -> bool {
    if !conversation.orders.is_ready()
        || conversation.customer().is_none() && step.action != Feature::ApiHangUp
    {
        return false;
    }
    let is_for_customer = step.is_for_customer() || conversation.partner.is_none();
    let leg = leg_name(conversation, is_for_customer);
    match step.action {
        Feature::Play | Feature::ApiHold if conversation.hold != Hold::Off => return false,
        Feature::ApiHold if is_talking(conversation) => {
            let leg = leg_name(conversation, true);
            hold::begin_hold(conversation, cx, leg);
        }
        Feature::Play => {
            let listener = conversation.steady.and(if is_for_customer {
                conversation.customer()
            } else {
                conversation.partner
            });
            post_order(
                conversation,
                cx,
                Order::Play(listener),
                "play",
                &json!({ "prompt": "prompt.wav", "leg": leg }),
            );
        }
        Feature::ApiDigit => {
            let Some(key) = audio::expect_digit(conversation, cx, is_for_customer, "the API")
            else {
                return true;
            };
            post_order(
                conversation,
                cx,
                Order::Digit(key),
                "digits",
                &json!({ "digits": key, "leg": leg }),
            );
        }
        Feature::Record => post_order(
            conversation,
            cx,
            Order::Record,
            "recording",
            &json!({ "action": "start" }),
        ),
        Feature::Listen => {
            let url = format!(
                "wss://listener.example.com/{}",
                conversation.number(Party::Staff, 0)
            );
            let body = json!({ "action": "start", "url": url });
            post_order(conversation, cx, Order::Listen, "stream", &body);
        }
        Feature::Pause if conversation.copies.is_empty() || conversation.orders.may_be_paused() => {
            return false;
        }
        Feature::Pause => {
            conversation.orders.pause = Pause::Unknown;
            let body = json!({ "action": "pause" });
            post_order(conversation, cx, Order::Pause, "recording", &body);
        }
        Feature::ApiHangUp => {
            conversation.orders.has_ended_call = true;
            send(
                conversation,
                cx,
                Order::HangUp,
                request("DELETE", path(conversation), ""),
            );
        }
        _ => return false,
    }
    true
}

/// The API's name for the leg of the customer, or for the other one.
fn leg_name(conversation: &Conversation, is_for_customer: bool) -> &'static str {
    let is_customer_caller =
        !conversation.script.is_outgoing() && !conversation.has(Feature::Placed);
    if is_for_customer == is_customer_caller {
        "caller"
    } else {
        "callee"
    }
}

/// Whether the customer talks to a person, and no transfer or prompt has just begun.
fn is_talking(conversation: &Conversation) -> bool {
    matches!(conversation.steady, Some((Endpoint::Leg(_), _)))
        && conversation.transfer.is_none()
        && conversation.orders.prompt.is_none()
}

pub(super) fn post_order(
    conversation: &mut Conversation,
    cx: &Context<'_>,
    order: Order,
    name: &str,
    body: &Value,
) {
    send(
        conversation,
        cx,
        order,
        request("POST", format!("{}/{name}", path(conversation)), body),
    );
}

pub(super) fn poll_orders(conversation: &mut Conversation, cx: &mut Context<'_>) {
    if let Some((order, since, mut call)) = conversation.orders.pending.take() {
        let response = call.poll(cx.now, cx.members);
        if let Some(Response { status, body, .. }) = &response {
            tracing::debug!(
                "#{} {order:?} gets {status} {body}",
                conversation.call_number()
            );
        }
        let waits_since = since.max(conversation.verdict.disturbed_at.unwrap_or(since));
        match response {
            Some(response) if response.status < 300 => {
                handle_success(conversation, cx, order, &response)
            }
            Some(response) => handle_refusal(conversation, cx, order, since, &response),
            None if cx.now.since(waits_since) > RESPONSE_MAX => {
                let timeout = Response {
                    status: 503,
                    body: String::new(),
                    bytes: Default::default(),
                };
                handle_refusal(conversation, cx, order, cx.now, &timeout);
            }
            None => conversation.orders.pending = Some((order, since, call)),
        }
    }
    if conversation.phase != Phase::Running {
        return;
    }
    if conversation.orders.id.is_none()
        && conversation.orders.pending.is_none()
        && cx.now >= conversation.orders.search_at
    {
        conversation.orders.search_at = cx.now + Duration::from_millis(400);
        let number = conversation
            .number(Party::Staff, 0)
            .to_string()
            .replace('+', "%2B");
        send(
            conversation,
            cx,
            Order::Search,
            request("GET", format!("/v1/calls?number={number}"), ""),
        );
    }
    poll_pause(conversation, cx);
    if let Some((since, Some(listener))) = conversation
        .orders
        .prompt
        .take_if(|(at, _)| cx.now >= *at + PROMPT_TIME)
    {
        let phone = &conversation.legs[listener].phone;
        let is_owed = phone.is_stable()
            && !phone.is_holding
            && phone.changed < since
            && conversation.transfer.is_none()
            && conversation.partner.is_some();
        if is_owed && !phone.receiver.detector.frames.contains_key(&Tone::Prompt) {
            let found = format!(
                "{} does not hear the prompt",
                conversation.legs[listener].role
            );
            let exception = conversation
                .verdict
                .if_disturbed(since, Exception::AudioGap);
            conversation
                .verdict
                .fail_unless(exception, Clause::Requests, found);
        }
    }
}

fn poll_pause(conversation: &mut Conversation, cx: &Context<'_>) {
    match conversation.orders.pause {
        Pause::Secret(until) if cx.now >= until => {
            conversation.orders.pause = Pause::Draining(cx.now);
            for leg in &mut conversation.legs {
                leg.phone.tone = Tone::Voice(conversation.script.id, leg.speaker);
            }
        }
        Pause::Draining(since)
            if conversation.orders.is_ready() && cx.now >= since + DRAIN_TIME =>
        {
            // An INFO may be retransmitted until the faults are over.
            let is_delayed = conversation.verdict.disturbed_at == Some(cx.now)
                || cx.conditions.had_fault(&[Kind::Delay], cx.now, cx.now);
            if !is_delayed {
                conversation.orders.pause = Pause::Unknown;
                let body = json!({ "action": "resume" });
                post_order(conversation, cx, Order::Resume, "recording", &body);
            }
        }
        _ => {}
    }
}

fn handle_success(
    conversation: &mut Conversation,
    cx: &mut Context<'_>,
    order: Order,
    response: &Response,
) {
    let body: Value = serde_json::from_str(&response.body).unwrap_or_default();
    match order {
        Order::Search => {
            conversation.orders.id = body["items"][0]["id"].as_str().map(str::to_owned);
            return;
        }
        Order::Place => conversation.orders.id = body["id"].as_str().map(str::to_owned),
        Order::Brief => {
            if let Some(transfer) = &mut conversation.transfer {
                transfer.briefing = body["id"].as_str().map(str::to_owned);
            }
        }
        Order::Hold => {
            conversation.hold = Hold::On(cx.now);
            conversation.note(Feature::ApiHold);
        }
        Order::StopHold => {
            conversation.hold = Hold::Off;
            conversation.hold_ended_at = Some(cx.now);
        }
        Order::Transfer => transfer::accept_transfer(conversation, cx),
        Order::Play(listener) => {
            conversation.orders.prompt = Some((cx.now, listener));
            conversation.note(Feature::Play);
        }
        Order::Digit(_) => conversation.note(Feature::ApiDigit),
        Order::Record => {
            conversation.copies.start(cx.now, CopyKind::File);
            conversation.note(Feature::Record);
        }
        Order::Listen => {
            conversation.copies.start(cx.now, CopyKind::Listener);
            conversation.note(Feature::Listen);
        }
        Order::Pause => send_pause_markers(conversation, cx),
        Order::Resume => conversation.orders.pause = Pause::Off,
        Order::HangUp => {
            conversation.note(Feature::ApiHangUp);
            conversation.end(cx);
        }
    }
    if cx.operator.token.is_some() {
        conversation.note(Feature::TenantToken);
    }
}

fn send_pause_markers(conversation: &mut Conversation, cx: &mut Context<'_>) {
    conversation.note(Feature::Pause);
    conversation.events.push("recording-paused");
    conversation.orders.pause = Pause::Secret(cx.now + SECRET_TIME);
    // A stranded leg's REFER may not have arrived. The partner is then still in another call, which is not paused.
    let is_joined = conversation.stranded_at.is_none();
    let partner = if is_joined {
        conversation.partner
    } else {
        None
    };
    for index in [conversation.customer(), partner].into_iter().flatten() {
        let phone = &mut conversation.legs[index].phone;
        if phone.is_up() {
            phone.tone = Tone::Voice(conversation.script.id, Speaker::Secret);
            phone.press(&mut cx.devices[phone.device], SECRET_KEY);
        }
    }
}

fn handle_refusal(
    conversation: &mut Conversation,
    cx: &mut Context<'_>,
    order: Order,
    since: Instant,
    response: &Response,
) {
    let problem: Value = serde_json::from_str(&response.body).unwrap_or_default();
    let detail = problem["detail"].to_string();
    let found = format!("{order:?} gets {} {detail}", response.status);
    if matches!(response.status, 400 | 500) {
        conversation.verdict.fail(Clause::Requests, found.clone());
    }
    // A placed call that a rule refuses has the status of its record.
    let sip_status = problem["sip_status"]
        .as_u64()
        .and_then(|status| u16::try_from(status).ok());
    let failure = Failure::refused(
        sip_status.unwrap_or(response.status),
        &detail,
        found.clone(),
    );
    let is_connected = match order {
        Order::Search => return,
        Order::Place => return conversation.fail_route(cx, &failure),
        // The response to its first try was lost with a node.
        Order::HangUp
            if response.status == 404 && conversation.verdict.disturbed_at >= Some(since) =>
        {
            return conversation.end(cx);
        }
        Order::Transfer | Order::Brief => {
            return transfer::fail_transfer(conversation, cx, &failure);
        }
        Order::Hold | Order::StopHold => true,
        Order::Play(listener) => {
            listener.is_some() && conversation.partner.is_some() && conversation.transfer.is_none()
        }
        _ => matches!(conversation.steady, Some((Endpoint::Leg(_), steady)) if steady <= since),
    };
    if let Order::Digit(key) = order {
        conversation.digits.withdraw(key);
    }
    match (order, response.status) {
        (Order::Pause | Order::Resume, 503) => conversation.orders.pause = Pause::Draining(cx.now),
        (Order::Hold, ..503) => conversation.hold = Hold::Off,
        (Order::Pause, _) => conversation.orders.pause = Pause::Off,
        _ => {}
    }
    let may_have_ended = conversation.orders.has_ended_call
        || cx
            .operator
            .may_have_applied(&[Feature::SuspendHangUp], since);
    let is_allowed = response.status == 409
        && (cx.hosts.has(Feature::Direct) || may_have_ended && detail.contains("has ended"));
    if is_connected && !is_allowed && conversation.phase == Phase::Running {
        let exception = conversation
            .verdict
            .if_disturbed(since, Exception::Unavailable);
        conversation
            .verdict
            .fail_unless(exception, Clause::Requests, found);
    }
}

fn send(conversation: &mut Conversation, cx: &Context<'_>, order: Order, request: Request) {
    assert!(conversation.orders.pending.is_none(), "one order at a time");
    tracing::debug!("#{} {order:?} {}", conversation.call_number(), request.body);
    conversation.orders.count += 1;
    let idempotency_key = Some(format!(
        "{}-{}",
        conversation.script.id, conversation.orders.count
    ));
    let request = Request {
        token: cx.operator.token.clone(),
        idempotency_key,
        ..request
    };
    let node_index = conversation.orders.count + usize::from(conversation.script.id);
    conversation.orders.pending = Some((order, cx.now, ApiCall::new(request, node_index)));
}

fn path(conversation: &Conversation) -> String {
    format!(
        "/v1/calls/{}",
        conversation
            .orders
            .id
            .as_ref()
            .expect("orders wait for the id")
    )
}

const PROMPT_TIME: Duration = Duration::from_secs(1);
const SECRET_TIME: Duration = Duration::from_secs(4);
const DRAIN_TIME: Duration = Duration::from_millis(600);
/// The API gives up after 8 s, and is asked once more.
const RESPONSE_MAX: Duration = Duration::from_secs(18);
