//! An agent's own account and own calls, its misses, and the figures of its day.

use cluster::Presence;
use serde_json::Value;

use super::*;

const AGENTS: &str = "
    group = [{ name = 'support', strategy = 'in-order' }]
    flow = [{ name = 'line', steps = [{ queue = { name = 'orders', targets = ['group:support'], ring = '20s' } }] }]
    member = [
        { name = 'anna', trunk = 'desk', target = 'sip:201@192.0.2.20:5060', groups = ['support'], agent = true },
        { name = 'ben', trunk = 'desk', account = { username = 'ben', password = 'Qm3-vL8x-Tz5r' }, groups = ['support'], agent = true },
    ]";
const CUSTOMER: &str = "+12025550177";

/// Only `anna` is logged in.
fn with_agents() -> Ladder {
    let ladder = Ladder::new(1, RESOURCES);
    ladder.add(AGENTS);
    deliver_to(&ladder, &["flow:line"]);
    ladder.set_presence("anna", Presence::Ready);
    ladder
}

fn waits(carrier: Peer<'_>) -> Leg<'_> {
    carrier.calls(NUMBER).receives(200).sends("ACK")
}

fn state(ladder: &Ladder, agent: &str) -> Value {
    ladder.api().get(&format!("/v1/presence/{agent}"))
}

#[test]
fn an_agent_that_dials_gets_no_caller_also_after_a_takeover() {
    let ladder = with_agents();
    let [carrier, desk] = peers(&ladder);
    let own = desk.named("201").calls(CUSTOMER);
    let customer = carrier.answers(own);
    assert_eq!(state(&ladder, "anna")["activity"], "talking");
    ladder.take_over();
    waits(carrier);
    desk.is_not_called();

    // It is never refused for being busy.
    let second = desk.calls(CUSTOMER);
    second.hangs_up_on(carrier.answers(second));
    desk.is_not_called();
    own.hangs_up_on(customer);
    desk.is_called();
}

#[test]
fn a_call_of_another_extension_or_a_shared_one_is_nobodys() {
    let twin = "member = [{ name = 'night', trunk = 'desk', target = 'sip:201@192.0.2.20:5060', agent = true }]";
    for (user, more) in [("202", None), ("201", Some(twin))] {
        let ladder = with_agents();
        more.inspect(|more| ladder.add(more));
        let [carrier, desk] = peers(&ladder);
        carrier.answers(desk.named(user).calls(CUSTOMER));
        assert_eq!(state(&ladder, "anna")["activity"], "idle", "{user}");
    }
}

#[test]
fn an_agent_registers_its_own_account_and_learns_the_queue() {
    let ladder = with_agents();
    ladder.set(
        "trunk desk",
        "access.networks = []\nheaders.rule = [{ header = 'X-Queue', value = '{queue.name} {call.to}' }]",
    );
    ladder.set_presence("anna", Presence::LoggedOut);
    ladder.set_presence("ben", Presence::Ready);
    assert_eq!(state(&ladder, "ben")["activity"], "unreachable");
    let [carrier, _] = peers(&ladder);
    let phone = ladder
        .udp("203.0.113.7")
        .account("ben", "Qm3-vL8x-Tz5r")
        .registered();

    let caller = waits(carrier);
    let leg = phone.is_called().with("X-Queue: orders +12025550100");
    caller.hangs_up_on(leg.responds(200).receives("ACK"));
    carrier.answers(phone.calls(CUSTOMER));
    assert_eq!(state(&ladder, "ben")["activity"], "talking");
}

#[test]
fn an_agent_in_the_office_is_known_by_its_registration() {
    let ladder = with_agents();
    let [carrier, desk] = peers(&ladder);
    let phone = desk.account("ben", "Qm3-vL8x-Tz5r").registered();
    carrier.answers(phone.named("ben").calls(CUSTOMER));
    assert_eq!(state(&ladder, "ben")["activity"], "talking");
}

#[test]
fn a_long_ring_that_the_caller_gives_up_is_a_miss_and_misses_pause() {
    let ladder = with_agents();
    ladder.set("member anna", "pause_after = 2\nretry = '1s'");
    let [carrier, desk] = peers(&ladder);
    for (rings_s, presence) in [(5, "ready"), (16, "ready"), (5, "ready"), (16, "paused")] {
        let caller = waits(carrier);
        let agent = desk.is_called().responds(180);
        ladder.wait(seconds(rings_s));
        caller.sends("BYE").receives(200);
        agent.receives("CANCEL");
        ladder.wait(seconds(2));
        assert_eq!(state(&ladder, "anna")["presence"], presence);
    }
    assert_eq!(state(&ladder, "anna")["reason"], "missed-calls");
    assert_eq!(ladder.api().get("/v1/agent-days")["items"][0]["missed"], 2);
}

#[test]
fn a_ring_that_ends_with_its_node_is_no_miss() {
    let ladder = with_agents();
    ladder.set("member anna", "pause_after = 1");
    let [carrier, desk] = peers(&ladder);
    let node = ladder.idle_node();
    let caller = waits(carrier.to((tests::ladder::node_sip(node), 5060)));
    desk.is_called().responds(180);
    ladder.wait(seconds(1));
    ladder.kill(node);
    caller.receives("INVITE").responds(200);
    desk.within(10).is_called();
    assert_eq!(ladder.api().get("/v1/agent-days")["items"][0]["missed"], 0);
}

#[test]
fn callers_overflow_when_the_last_agent_has_left_but_not_while_it_talks() {
    let ladder = with_agents();
    ladder.set(
        "flow line",
        "steps = [{ queue = { targets = ['group:support'], when_empty = 'overflow', overflow = 'sip:192.0.2.3' } }]",
    );
    let [carrier, desk] = peers(&ladder);
    let mailbox = ladder.udp("192.0.2.3");
    waits(carrier);
    desk.is_called().responds(200).receives("ACK");
    waits(carrier);
    ladder.wait(seconds(20));
    mailbox.is_not_called();
    ladder.set_presence("anna", Presence::LoggedOut);
    mailbox.within(10).is_called();
}

#[test]
fn click_to_dial_passes_a_pause_only_on_request() {
    let ladder = with_agents();
    let [carrier, desk] = peers(&ladder);
    ladder.set_presence("anna", Presence::Paused);
    let mut call = json!({"trunk": "desk", "from": "member:anna", "to": CUSTOMER});
    let api = ladder.api();
    api.with_key("one")
        .request("POST", "/v1/calls", &call.to_string());
    desk.is_not_called();
    call["ignore_pause"] = true.into();
    api.with_key("two").post("/v1/calls", &call);
    desk.is_called().responds(200).receives("ACK");
    carrier.is_called();
    assert_eq!(state(&ladder, "anna")["presence"], "paused");
}

#[test]
fn the_figures_of_a_day_outlive_a_node() {
    let ladder = with_agents();
    ladder.set("member anna", "wrap_up = '5s'");
    let [carrier, desk] = peers(&ladder);
    let caller = waits(carrier);
    let agent = desk.is_called().responds(200).receives("ACK");
    ladder.wait(seconds(40));
    caller.hangs_up_on(agent);
    ladder.wait(seconds(10));
    let lunch = json!({"presence": "paused", "reason": "Lunch"});
    ladder.api().post("/v1/presence/anna", &lunch);
    let paused_at = ladder.elapsed();
    ladder.take_over();
    ladder.wait(seconds(60) - (ladder.elapsed() - paused_at));
    ladder.set_presence("anna", Presence::LoggedOut);
    ladder.wait(seconds(100));

    let days = ladder.api().get("/v1/agent-days");
    let [day] = &days["items"].as_array().unwrap()[..] else {
        panic!("{days}");
    };
    assert_eq!(
        [&day["answered"], &day["missed"], &day["pauses"]],
        [1, 0, 1]
    );
    for (field, expected_s) in [
        ("/talk_ms", 40),
        ("/wrap_up_ms", 5),
        ("/paused_ms", 60),
        ("/paused_ms_by_reason/Lunch", 60),
        ("/logged_in_ms", 110),
    ] {
        let ms = day.pointer(field).and_then(Value::as_u64).unwrap();
        assert!(ms.abs_diff(expected_s * 1_000) < 1_500, "{field}: {day}");
    }
}
