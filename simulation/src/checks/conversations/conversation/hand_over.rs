//! A warm hand-over: a bot briefs a person in a placed call, and the API joins the caller of a flow to that call.

use serde_json::json;

use super::hold::{self, Hold};
use super::legs::Role;
use super::orders::{self, Order};
use super::route::Stage;
use super::{Context, Conversation, audio};
use crate::checks::conversations::oracle::Endpoint;
use crate::parties::tone::{Speaker, Tone};
use crate::world::plan::numbers::Party;

/// Keeps the caller at the present step of its first flow. Returns whether that is possible.
pub(super) fn detain_caller(conversation: &mut Conversation, cx: &Context<'_>) -> bool {
    let is_joined = conversation.is_joined();
    match &mut conversation.route {
        Some(route) if route.index == 0 && !is_joined && route.waits_for_party(cx.now) => {
            route.is_detained = true;
            true
        }
        _ => false,
    }
}

/// Gives the next order: the hold, the briefing, and the join once the person of route `index` hears the bot.
pub(super) fn poll_hand_over(conversation: &mut Conversation, cx: &Context<'_>, index: usize) {
    let person = conversation
        .legs
        .iter()
        .rposition(|leg| leg.role == Role::Staff(index));
    let bot = Tone::Voice(conversation.script.id, Speaker::Bot);
    let is_briefed =
        person.is_some_and(|leg| audio::tone_at(conversation, cx, Endpoint::Leg(leg)) == Some(bot));
    let is_at_bot = conversation
        .route
        .as_ref()
        .is_some_and(|route| route.stage().0 == Stage::Bot);
    let transfer = conversation.transfer.as_mut().expect("it has begun");
    transfer.consultation = person;
    if !conversation.orders.is_ready() {
        return;
    }
    match &transfer.briefing {
        None if is_at_bot && conversation.hold == Hold::Off => {
            hold::begin_hold(conversation, cx, "caller")
        }
        None => {
            let number = conversation.number(Party::Staff, index).to_string();
            let bot = format!("stream:wss://bot.example.com/{number}");
            orders::place_between(conversation, cx, Order::Brief, &number, &bot);
        }
        Some(id) if is_briefed => {
            let body = json!({ "call": id });
            transfer.is_requested = true;
            orders::post_order(conversation, cx, Order::Transfer, "transfer", &body);
        }
        Some(_) => {}
    }
}
