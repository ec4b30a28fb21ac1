//! The rate limits of gateways, calls a second, paid legs, and the channel of a placed call.

use std::time::Duration;

use serde_json::json;
use tests::ladder::{Ladder, Peer};

use super::{NUMBER, cluster};

const OTHER: &str = "+31307654321";

fn parties(ladder: &Ladder) -> [Peer<'_>; 3] {
    ["192.0.2.1", "198.51.100.1", "198.51.100.2"]
        .map(|at| ladder.udp(at).answers_by_itself(&["OPTIONS"]))
}

#[test]
fn a_gateways_excess_goes_to_the_next_carrier_also_after_a_takeover() {
    let ladder = cluster(1);
    ladder.set(
        "gateway first",
        "limits.per_minute = 2\naccount = [{ username = 'us', password = 'a-long-secret-4711' }]",
    );
    ladder.set("gateway second", "limits.per_hour = 1");
    let [pbx, first, second] = parties(&ladder);
    // Credentials are no further call.
    let caller = pbx.calls(NUMBER);
    let callee = first
        .is_called()
        .response(401)
        .with("WWW-Authenticate: Digest realm=\"c\", nonce=\"n\"")
        .send();
    caller.hangs_up_on(callee.receives("INVITE").answers(caller));
    let caller = pbx.calls(NUMBER);
    caller.hangs_up_on(first.answers(caller));
    ladder.take_over();
    let caller = pbx.calls(NUMBER);
    caller.hangs_up_on(second.answers(caller));
    pbx.calls(NUMBER)
        .receives(503)
        .last()
        .has("limits.per_minute: first")
        .lacks("Retry-After");
    ladder.wait(Duration::from_secs(60));
    first.answers(pbx.calls(NUMBER));
}

#[test]
fn a_failover_counts_at_the_gateway_that_it_reaches() {
    let ladder = cluster(1);
    ladder.set("gateway second", "limits.per_day = 1");
    let [pbx, first, second] = parties(&ladder);
    let caller = pbx.calls(NUMBER);
    first.is_called().responds(500);
    second.answers(caller);
    let caller = pbx.calls(NUMBER);
    first.is_called().responds(500);
    caller.receives(503).with("limits.per_day: second");
}

#[test]
fn a_trunk_has_its_calls_in_each_second() {
    let ladder = cluster(1);
    ladder.set("trunk pbx", "limits.per_second = 1");
    let [pbx, first, _] = parties(&ladder);
    pbx.calls(NUMBER);
    first.is_called().responds(180);
    pbx.calls(NUMBER)
        .receives(503)
        .with("limits.per_second")
        .with("Retry-After: 1");
    ladder.wait(Duration::from_secs(1));
    first.answers(pbx.calls(NUMBER));
}

#[test]
fn transfers_stay_within_the_paid_legs_and_an_emergency_call_passes() {
    let ladder = cluster(1);
    ladder.set("trunk pbx", "limits = { concurrent = 1, paid_legs = 2 }");
    ladder.add("[emergency]\nnumbers = ['112']\ngateways = ['second']");
    let [pbx, first, second] = parties(&ladder);
    let caller = pbx.calls(NUMBER);
    let callee = first.answers(caller);
    let api = ladder.api();
    api.order(&api.only_call(), "transfer", &json!({ "to": OTHER }));
    let target = first.is_called().responds(200).receives("ACK");
    caller.receives("BYE").responds(200);
    ladder.take_over();
    assert_eq!(ladder.channels("pbx"), 0);
    pbx.calls(NUMBER)
        .receives(503)
        .with("limits.paid_legs: pbx has 2 legs");
    let caller = pbx.calls("112");
    caller.hangs_up_on(second.answers(caller));
    callee.hangs_up_on(target);
    ladder.wait(Duration::from_secs(1));
    first.answers(pbx.calls(NUMBER));
}

#[test]
fn a_placed_call_holds_one_channel_whichever_party_is_the_trunks_own() {
    const DESK: &str = "sip:desk@192.0.2.1";
    for (from, to) in [(NUMBER, OTHER), (NUMBER, DESK), (DESK, NUMBER)] {
        let ladder = cluster(1);
        ladder.set(
            "trunk pbx",
            "limits.concurrent = 1\ndefault_caller_id = '+14155551234'",
        );
        let [pbx, carrier, _] = parties(&ladder);
        let peer = |target| if target == DESK { pbx } else { carrier };
        let place = |key| {
            let wanted = json!({ "trunk": "pbx", "from": from, "to": to });
            ladder
                .api()
                .with_key(key)
                .request("POST", "/v1/calls", &wanted.to_string());
        };
        place("one");
        let one = peer(from).is_called().responds(180);
        assert_eq!(ladder.channels("pbx"), 1, "{from} rings");
        one.responds(200).receives("ACK");
        let other = peer(to).is_called().responds(200).receives("ACK");
        ladder.take_over();
        assert_eq!(ladder.channels("pbx"), 1, "{from} talks with {to}");
        place("two");
        peer(from).is_not_called();
        one.hangs_up_on(other);
        ladder.wait(Duration::from_secs(1));
        assert_eq!(ladder.channels("pbx"), 0);
    }
}

#[test]
fn a_placed_call_that_has_the_only_channel_or_paid_leg_waits_in_its_queue_until_max_wait() {
    let outside = format!("number:{OTHER}");
    for (limit, from, agent) in [
        ("concurrent", "sip:desk@192.0.2.1", "sip:agent@192.0.2.1"),
        ("paid_legs", NUMBER, &outside),
    ] {
        let ladder = cluster(1);
        let queue = format!("queue = {{ targets = ['{agent}'], max_wait = '10s' }}");
        ladder.add(&format!(
            "flow = [{{ name = 'line', steps = [{{ {queue} }}, {{ hangup = {{}} }}] }}]"
        ));
        ladder.set(
            "trunk pbx",
            &format!("limits.{limit} = 1\ndefault_caller_id = '+14155551234'"),
        );
        let [pbx, carrier, _] = parties(&ladder);
        let wanted = json!({ "trunk": "pbx", "from": from, "to": "flow:line" });
        ladder
            .api()
            .with_key("one")
            .request("POST", "/v1/calls", &wanted.to_string());
        let first = if from == NUMBER { carrier } else { pbx };
        let customer = first.is_called().responds(200).receives("ACK");
        pbx.is_not_called();
        carrier.is_not_called();
        let queues = ladder.api().get("/v1/queues");
        assert_eq!(queues[0]["waiting"], 1, "{limit}: {queues}");
        customer.receives_nothing(7).receives("BYE").responds(200);
        ladder.wait(Duration::from_secs(1));
        assert_eq!(ladder.channels("pbx"), 0, "{limit}");
    }
}

#[test]
fn a_placed_call_keeps_its_channel_when_its_own_pbx_fails_over() {
    let ladder = cluster(1);
    let delivery =
        format!("delivery = {{ targets = ['sip:192.0.2.1'], failover = ['number:{OTHER}'] }}");
    ladder.set(
        "trunk pbx",
        &format!("limits.concurrent = 1\ndefault_caller_id = '+14155551234'\n{delivery}"),
    );
    ladder.add("[[number]]\ne164 = '+14155551234'\ntrunk = 'pbx'");
    let [pbx, carrier, _] = parties(&ladder);
    ladder.api().with_key("one").post(
        "/v1/calls",
        &json!({ "trunk": "pbx", "from": NUMBER, "to": "+14155551234" }),
    );
    carrier.is_called().responds(200).receives("ACK");
    pbx.is_called().responds(500);
    carrier.is_called().responds(200).receives("ACK");
    assert_eq!(ladder.channels("pbx"), 1);
}

#[test]
fn a_call_that_is_forwarded_to_an_emergency_number_passes_a_gateways_rate() {
    let ladder = cluster(1);
    ladder.set("gateway second", "limits.per_day = 0");
    ladder.add("[emergency]\nnumbers = ['112']\ngateways = ['second']");
    ladder.add("[[number]]\ne164 = '+14155551234'\ntrunk = 'pbx'\ndelivery = ['number:112']");
    let [_, first, second] = parties(&ladder);
    second.answers(first.calls("+14155551234"));
}
