//! The API takes a caller from a bot, a menu or a queue to a person.

use serde_json::Value;
use simulation::world::services::StreamPeer;

use super::super::transfer::settle;
use super::hold::hold;
use super::waiting::with_flow;
use super::*;

const EXPERT: &str = "sip:expert@192.0.2.3";
const BOT: &str =
    "{ connect = 'stream:ws://bot.example/' }, { connect = 'sip:agent@192.0.2.20:5060' }";
const MENU: &str = "{ gather = { timeout = '30s', '1' = 'sip:agent@192.0.2.20:5060' } }";

/// A placed call in which a bot talks to the expert.
struct Briefing<'a> {
    id: String,
    expert: Leg<'a>,
    bot: StreamPeer,
}

impl Briefing<'_> {
    fn place(ladder: &Ladder) -> Briefing<'_> {
        let phone = ladder.udp("192.0.2.3");
        let body =
            json!({ "trunk": "desk", "from": EXPERT, "to": "stream:ws://bot.example/brief" });
        let placed = ladder.api().with_key("brief").post("/v1/calls", &body);
        Briefing {
            id: placed["id"].as_str().expect("an id").to_owned(),
            expert: phone.is_called().responds(200).receives("ACK"),
            bot: ladder.accept_stream(),
        }
    }

    fn join(&self, ladder: &Ladder, call: &str) {
        ladder
            .api()
            .order(call, "transfer", &json!({ "call": self.id }));
    }

    /// The caller talks to the expert, on one channel and without the bot.
    #[track_caller]
    fn assert_joined(&self, ladder: &Ladder, caller: Leg<'_>) {
        settle(ladder, [caller, self.expert], 6);
        assert_two_way_audio(caller, self.expert);
        assert!(!self.bot.is_open());
        assert_eq!(ladder.channels("desk"), 1);
    }
}

fn call_in(carrier: Peer<'_>) -> Leg<'_> {
    carrier.calls(NUMBER).receives(200).sends("ACK")
}

fn record_of(ladder: &Ladder, field: &str, value: &str) -> Value {
    let mut records = ladder.records().into_iter();
    records
        .find(|record| record[field] == value)
        .expect("a record")
}

/// The body of the 409 to an order.
#[track_caller]
fn refusal(ladder: &Ladder, id: &str, route: &str, body: &Value) -> String {
    let response = ladder.api().request(
        "POST",
        &format!("/v1/calls/{id}/{route}"),
        &body.to_string(),
    );
    assert_eq!(response.status, 409, "{}", response.body);
    response.body
}

#[test]
fn a_bot_holds_briefs_and_joins_whenever_its_node_dies() {
    for kill_after_ms in [None, Some(0), Some(500)] {
        let ladder = with_flow(BOT);
        let [carrier, desk] = peers(&ladder);
        let caller = call_in(carrier);
        let answered = ladder.elapsed();
        let bot = ladder.accept_stream();
        let id = hold(&ladder, "caller");
        let briefing = Briefing::place(&ladder);
        briefing.bot.send(play(SECRET_HERTZ, 1));
        ladder.wait(seconds(2));
        briefing.expert.received_audio().has(SECRET_HERTZ, 900);
        caller
            .received_audio()
            .has(FIRST_HERTZ, 1_900)
            .lacks(SECRET_HERTZ);

        briefing.join(&ladder, &id);
        if let Some(ms) = kill_after_ms {
            ladder.wait(Duration::from_millis(ms));
            ladder.kill(ladder.holder());
        }
        briefing.assert_joined(&ladder, caller);
        assert!(!bot.is_open());
        desk.is_not_called();
        caller.hangs_up_on(briefing.expert);
        let lasted = ladder.elapsed() - answered;
        ladder.all_is_over_and_recorded(3);
        let billed = record_of(&ladder, "id", &id)["duration_ms"]
            .as_u64()
            .unwrap();
        assert!(
            Duration::from_millis(billed).abs_diff(lasted) < seconds(1),
            "{billed} ms, {lasted:?}"
        );
        assert_eq!(record_of(&ladder, "id", &briefing.id)["linked_id"], id);
        assert!(
            Record(record_of(&ladder, "id", &id))
                .events()
                .contains(&"transferred")
        );
    }
}

#[test]
fn a_caller_from_a_menu_is_not_displaced_by_another_and_can_be_transferred_again() {
    let ladder = with_flow(MENU);
    let [carrier, desk] = peers(&ladder);
    let caller = call_in(carrier);
    let id = ladder.api().only_call();
    let briefing = Briefing::place(&ladder);
    briefing.join(&ladder, &id);
    briefing.assert_joined(&ladder, caller);
    caller.sends_event(1);
    desk.is_not_called();

    call_in(carrier).receives_nothing(1);
    let mut others = ladder.api().of_calls("id");
    others.retain(|other| *other != id && *other != briefing.id);
    refusal(
        &ladder,
        &others[0],
        "transfer",
        &json!({ "call": briefing.id }),
    );

    ladder.api().order(&id, "transfer", &json!({ "to": AGENT }));
    let agent = desk.is_called().responds(200).receives("ACK");
    briefing.expert.receives("BYE").responds(200);
    settle(&ladder, [caller, agent], 1);
    assert_two_way_audio(caller, agent);
}

#[test]
fn a_join_cancels_the_mobile_that_a_queue_calls_and_that_leg_stays_unanswered() {
    let ladder = with_flow("{ queue = { targets = ['number:+12025550199'], ring = '30s' } }");
    let [carrier, _] = peers(&ladder);
    let caller = call_in(carrier);
    let mobile = carrier.is_called().responds(180);
    let id = ladder.api().only_call();
    let briefing = Briefing::place(&ladder);
    briefing.join(&ladder, &id);
    mobile.receives("CANCEL");
    briefing.assert_joined(&ladder, caller);
    assert_eq!(ladder.api().get("/v1/queues"), json!([]));
    caller.hangs_up_on(briefing.expert);

    let forwarded = record_of(&ladder, "direction", "forward");
    assert_eq!(forwarded["answered_at"], Value::Null);
    assert_eq!(forwarded["sip_status"], 487);
}

/// The other call's node is dead, so the join takes seconds. It fails if that call is being transferred.
#[test]
fn a_flow_takes_no_step_during_a_join_and_continues_after_its_failure() {
    for (does_fail, does_bot_close) in [(false, true), (true, true), (true, false)] {
        let ladder = with_flow(BOT);
        let [carrier, desk] = peers(&ladder);
        let third = ladder.udp("192.0.2.4");
        let node = ladder.idle_node();
        let caller = call_in(carrier.to((tests::ladder::node_sip(node), 5060)));
        let bot = ladder.accept_stream();
        let api = ladder.api().at(node);
        let id = hold(&ladder, "caller");
        let briefing = Briefing::place(&ladder);
        if does_fail {
            api.order(&briefing.id, "transfer", &json!({ "to": "sip:192.0.2.4" }));
            third.is_called().responds(180);
        }
        ladder.wait(seconds(1));
        ladder.kill(ladder.holder());
        api.order(&id, "transfer", &json!({ "call": briefing.id }));
        if does_bot_close {
            bot.close();
        }
        if !does_fail {
            briefing.assert_joined(&ladder, caller);
            desk.is_not_called();
            continue;
        }
        if does_bot_close {
            let agent = desk.within(8).is_called().responds(200).receives("ACK");
            assert_two_way_audio(caller, agent);
            caller.hangs_up_on(agent);
        } else {
            caller.receives_nothing(8).packets();
            caller
                .receives_nothing(1)
                .received_audio()
                .has(FIRST_HERTZ, 900);
            api.order(&id, "hold", &json!({ "action": "stop" }));
            bot.send(play(SECOND_HERTZ, 1));
            caller
                .receives_nothing(2)
                .received_audio()
                .has(SECOND_HERTZ, 900);
            caller.sends("BYE").receives(200);
        }
        assert!(
            Record(record_of(&ladder, "id", &id))
                .events()
                .contains(&"transfer-failed")
        );
    }
}

#[test]
fn a_transfer_cancels_the_target_of_a_queue_unless_it_is_refused() {
    for (version, is_taken_over) in [(16, false), (cluster::APPLY_VERSION, true)] {
        let ladder = Ladder::with_versions(1, RESOURCES, [version; 3]);
        ladder.add(&format!("flow = [{{ name = 'line', steps = [{{ queue = {{ targets = ['{AGENT}'], ring = '30s' }} }}] }}]"));
        deliver_to(&ladder, &["flow:line"]);
        let [carrier, desk] = peers(&ladder);
        let phone = ladder.udp("192.0.2.3");
        let caller = call_in(carrier);
        let agent = desk.is_called().responds(180);
        if is_taken_over {
            ladder.take_over();
        }
        let id = ladder.api().only_call();
        refusal(&ladder, &id, "transfer", &json!({ "to": "account:1" }));
        agent.receives_nothing(1);

        ladder
            .api()
            .order(&id, "transfer", &json!({ "to": EXPERT }));
        agent.receives("CANCEL");
        let expert = phone.is_called().responds(200).receives("ACK");
        assert_two_way_audio(caller, expert);
        caller.hangs_up_on(expert);
        let record = ladder.record();
        assert_eq!(record["attempts"][1]["status"], 487);
        assert_eq!(record["queues"][0]["outcome"], "overflowed");
    }
}

#[test]
fn a_cluster_at_version_16_refuses_hold_and_join_and_the_bot_keeps_its_caller() {
    let ladder = Ladder::with_versions(1, RESOURCES, [16; 3]);
    deliver_to(&ladder, &["stream:ws://bot.example/"]);
    let [carrier, _] = peers(&ladder);
    let caller = call_in(carrier);
    let bot = ladder.accept_stream();
    let id = ladder.api().only_call();
    let briefing = Briefing::place(&ladder);
    for (route, body) in [
        ("hold", json!({ "action": "start" })),
        ("transfer", json!({ "call": briefing.id })),
    ] {
        assert!(refusal(&ladder, &id, route, &body).contains("upgrade_needed"));
    }
    bot.send(play(SECOND_HERTZ, 1));
    caller
        .receives_nothing(2)
        .received_audio()
        .has(SECOND_HERTZ, 900);
}

#[test]
fn a_briefing_is_not_joined_to_itself() {
    let ladder = cluster("");
    let briefing = Briefing::place(&ladder);
    ladder.wait(seconds(1));
    let mut calls = ladder.api().of_calls("id");
    calls.retain(|id| *id != briefing.id);
    let body = refusal(
        &ladder,
        &calls[0],
        "transfer",
        &json!({ "call": briefing.id }),
    );
    assert!(body.contains("connected already"), "{body}");
}

#[test]
fn a_caller_takes_the_place_of_the_trunk_in_a_call_that_was_not_placed() {
    let ladder = with_flow(MENU);
    let [carrier, desk] = peers(&ladder);
    let caller = call_in(carrier);
    let id = ladder.api().only_call();
    let agent = desk.calls("+12025550199");
    let expert = carrier.answers(agent);
    ladder.wait(seconds(1));
    let mut others = ladder.api().of_calls("id");
    others.retain(|other| *other != id);
    ladder
        .api()
        .order(&id, "transfer", &json!({ "call": others[0] }));
    agent.receives("BYE").responds(200);
    settle(&ladder, [caller, expert], 1);
    assert_two_way_audio(caller, expert);
}
