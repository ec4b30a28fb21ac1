//! The API puts the customer on hold. `audio` judges what the parties receive meanwhile.

use std::time::Duration;

use machine::Instant;
use serde_json::json;

use super::orders::{self, Order};
use super::{Context, Conversation};

/// The hold, as the API's client knows it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Hold {
    Off,
    /// An order about it has no definite response.
    Unknown,
    /// Since this time.
    On(Instant),
}

/// `leg` is the customer's, as the API names it.
pub(super) fn begin_hold(conversation: &mut Conversation, cx: &Context<'_>, leg: &str) {
    conversation.hold = Hold::Unknown;
    let body = json!({ "action": "start", "leg": leg, "music": "music.wav" });
    orders::post_order(conversation, cx, Order::Hold, "hold", &body);
}

/// Ends a hold once it has been judged without a fault. That of a hand-over must end by itself.
pub(super) fn poll_hold(conversation: &mut Conversation, cx: &Context<'_>) {
    let is_due = match conversation.hold {
        Hold::Off => false,
        Hold::Unknown => true,
        Hold::On(since) => {
            let calm_since = since.max(conversation.verdict.disturbed_at.unwrap_or(since));
            cx.now >= calm_since + HOLD_TIME && conversation.deadlines.are_met()
        }
    };
    if is_due && conversation.orders.is_ready() && conversation.transfer.is_none() {
        conversation.hold = Hold::Unknown;
        orders::post_order(
            conversation,
            cx,
            Order::StopHold,
            "hold",
            &json!({ "action": "stop" }),
        );
    }
}

const HOLD_TIME: Duration = Duration::from_secs(1);
