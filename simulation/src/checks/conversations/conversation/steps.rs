//! I-72: the steps and the outcome of an incoming call agree with what its parties have done.

use serde_json::Value;

use super::legs::Role;
use super::route::Stage;
use super::{Context, Conversation};
use crate::checks::Clause;
use crate::checks::conversations::oracle::MENU_KEY;
use crate::parties::Ending;
use crate::world::plan::numbers::{Number, Party};
use crate::world::plan::script::Feature;

/// `records` are those of the conversation.
pub(super) fn judge_steps(conversation: &mut Conversation, cx: &Context<'_>, records: &[&Value]) {
    let is_incoming = conversation
        .legs
        .first()
        .is_some_and(|leg| leg.role == Role::Customer && leg.phone.is_caller);
    // The record of a call that was lost with its shard has no attempts.
    let first = records.iter().find(|record| {
        record["direction"] == "in"
            && record["linked_id"].is_null()
            && !record["answered_at"].is_null()
            && record["attempts"][0].is_object()
    });
    let (true, Some(first)) = (is_incoming, first) else {
        return;
    };
    // Steps are ordered by their times.
    if cx.conditions.has_wrong_clock {
        return;
    }
    let record = api::with_steps(Value::clone(first));
    for fact in contradicted(conversation, cx, &record) {
        let found = format!(
            "{fact}, but it is {} with {}",
            record["outcome"], record["steps"]
        );
        conversation.verdict.fail(Clause::Steps, found);
    }
}

/// What the parties have observed, and the record does not agree with.
fn contradicted(
    conversation: &Conversation,
    cx: &Context<'_>,
    record: &Value,
) -> Vec<&'static str> {
    let steps = |kind: &str| -> Vec<&Value> {
        let all = record["steps"].as_array().into_iter().flatten();
        all.filter(|step| step["kind"] == kind).collect()
    };
    let mut facts = Vec::new();
    let menu_key = MENU_KEY.to_string();
    let is_secret = |key: &&Value| {
        key["name"].as_str() != (key["result"] == "chosen").then_some(menu_key.as_str())
    };
    if steps("key").iter().any(is_secret) {
        facts.push("the menu has one choice");
    }
    let mut callees = conversation.legs.iter().skip(1);
    if callees.all(|leg| leg.phone.answered.is_none()) {
        if record["outcome"] == "answered" || !steps("talk").is_empty() {
            facts.push("nobody has answered");
        }
        if has_left_queue(conversation)
            && record["hangup_by"] == "caller"
            && record["outcome"] != "abandoned"
        {
            facts.push("the caller has hung up in the queue");
        }
    }
    if !conversation.reached.contains(&0) {
        return facts;
    }
    if record["outcome"] != "answered" || steps("talk").len() != 1 {
        facts.push("the caller has reached a person");
    }
    // The flow of a deleted trunk skips its steps.
    if cx
        .operator
        .may_have_applied(&[Feature::Delete], conversation.began)
        || !steps("omitted").is_empty()
    {
        return facts;
    }
    let route = conversation
        .script
        .routes()
        .next()
        .expect("a script has a route");
    if steps("key").len() != usize::from(route.has(Feature::Menu)) {
        facts.push("the caller has passed its route's menu once");
    }
    let waits: Vec<&str> = steps("queue")
        .into_iter()
        .filter_map(|wait| wait["result"].as_str())
        .collect();
    let expected: &[&str] = match (route.has(Feature::Overflow), route.has(Feature::Queue)) {
        (true, _) => &["overflowed"],
        (false, true) => &["answered"],
        (false, false) => &[],
    };
    if waits != expected {
        facts.push("the caller has passed its route's queue once");
    }
    let had_bot = conversation
        .streams
        .iter()
        .any(|stream| stream.is_bot() && stream.number.route == 0);
    if had_bot && steps("bot").is_empty() {
        facts.push("a bot had the call");
    }
    let has_rung = conversation
        .legs
        .iter()
        .any(|leg| leg.role == Role::Absent(0));
    if has_rung && !steps("ring").into_iter().any(is_in_vain) {
        facts.push("a telephone has rung unanswered");
    }
    facts
}

/// Whether the customer has hung up in a queue that it could not have left in another way.
fn has_left_queue(conversation: &Conversation) -> bool {
    let (Some(route), Some(customer)) = (&conversation.route, conversation.legs.first()) else {
        return false;
    };
    // A successor may go back to the step before the queue.
    conversation.verdict.disturbed_at.is_none()
        && conversation.script.routes().count() == 1
        && route.features.has(Feature::Queue)
        && !route.features.has(Feature::Overflow)
        && route.stage().0 >= Stage::Hunt
        && matches!(customer.phone.ended, Some((_, Ending::Left)))
}

fn is_in_vain(ring: &Value) -> bool {
    let called = ring["target"].as_str().and_then(Number::find);
    called.is_some_and(|number| number.party == Party::Absent) && ring["result"] != "answered"
}
