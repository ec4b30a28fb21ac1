//! Digits and prices where a transfer has joined two calls.

use super::*;

#[test]
fn a_digit_by_info_reaches_the_target_as_an_event() {
    let ladder = Ladder::new(1, RESOURCES);
    ladder.set("gateway carrier", "media.dtmf = 'info'");
    let peers = Peers::of(&ladder);
    let (customer, agent) = peers.incoming();
    refer(agent, OWN).send().receives(202);
    let colleague = peers.pbx.is_called().with("telephone-event").responds(200);
    settle(&ladder, [customer, agent, colleague], 4);

    let info = customer
        .request("INFO")
        .body("Signal=7\r\nDuration=160\r\n")
        .with("Content-Type: application/dtmf-relay");
    info.send().receives(200).sends_tone(440.0, 500);
    let packets = colleague.receives_nothing(1).packets();
    assert!(
        packets
            .iter()
            .any(|packet| packet.format == 101 && packet.payload[0] == 7)
    );
}

#[test]
fn a_transfer_to_a_flow_has_no_incoming_rate() {
    let ladder = Ladder::new(1, RESOURCES);
    ladder.add("flow = [{ name = 'menu', steps = [{ gather = { timeout = '30s' } }] }]");
    ladder.set("trunk pbx", &format!("default_caller_id = '{OWN}'"));
    let (customer, agent) = Peers::of(&ladder).incoming();
    let api = ladder.api();
    api.order(
        &api.only_call(),
        "transfer",
        &serde_json::json!({ "to": "flow:menu" }),
    );
    settle(&ladder, [customer, agent], 3);
    customer.sends("BYE").receives(200);
    assert_charged(&ladder, &[(OWN, ""), (OWN, "0.01")], "-0.01");
}

#[test]
fn a_forwarded_call_has_its_incoming_rate_even_if_the_tariff_changes() {
    let ladder = Ladder::new(1, RESOURCES);
    ladder.set(
        &format!("number {OWN}"),
        &format!("delivery = ['number:{TARGET}']"),
    );
    let carrier = Peers::of(&ladder).carrier;
    let customer = carrier.calls(OWN);
    let target = carrier.answers(customer);
    ladder.set(
        "tariff retail",
        "rates = [{ prefix = '+49', per_minute = '9' }]",
    );
    customer.hangs_up_on(target);
    assert_charged(&ladder, &[(OWN, "0.01"), (TARGET, "0.6")], "-0.61");
}

#[test]
fn a_call_whose_trunk_is_deleted_while_it_rings_is_charged() {
    let ladder = Ladder::new(1, RESOURCES);
    let peers = Peers::of(&ladder);
    let agent = peers.pbx.calls(TARGET);
    let target = peers.carrier.is_called().responds(180);
    for path in ["/v1/numbers/%2B31201234567", "/v1/trunks/pbx"] {
        assert!(ladder.api().request("DELETE", path, "").status < 300);
    }
    agent.receives(180);
    target.answers(agent);
    agent.hangs_up_on(target);
    assert_charged(&ladder, &[(TARGET, "0.6")], "-0.6");
}

#[test]
fn a_leg_keeps_the_rate_of_its_admission_while_it_rings() {
    let ladder = Ladder::new(1, RESOURCES);
    let peers = Peers::of(&ladder);
    let agent = peers.pbx.calls(TARGET);
    let target = peers.carrier.is_called().responds(180);
    ladder.set(
        "tariff retail",
        "rates = [{ prefix = '+49', per_minute = '9' }]",
    );
    target.answers(agent.receives(180));
    agent.hangs_up_on(target);
    assert_charged(&ladder, &[(TARGET, "0.6")], "-0.6");
}
