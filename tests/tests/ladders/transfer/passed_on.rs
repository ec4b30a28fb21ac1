//! A REFER that the other party performs.

use super::*;

fn cluster(seed: u64, mode: &str) -> Ladder {
    let ladder = Ladder::new(seed, RESOURCES);
    ladder.set(
        "gateway carrier",
        "access.methods = ['INVITE', 'BYE', 'OPTIONS', 'REFER', 'NOTIFY']",
    );
    ladder.set("trunk pbx", &format!("transfer.mode = '{mode}'"));
    ladder
}

#[test]
fn event_ids_are_those_of_each_leg_also_after_a_takeover() {
    let ladder = cluster(1, "pass");
    let (agent, customer) = Peers::of(&ladder).outgoing(CUSTOMER);
    refer(agent, TARGET).with("CSeq: 70 REFER").send();
    let passed = customer.receives("REFER").last();
    assert_eq!(
        passed.uri_in("Refer-To"),
        format!("sip:{TARGET}@198.51.100.1:5060")
    );
    customer.responds(202);
    agent.receives(202);

    ladder.take_over();
    let notify = customer
        .request("NOTIFY")
        .body("SIP/2.0 200 OK\r\n")
        .with("Content-Type: message/sipfrag");
    notify
        .with(&format!("Event: refer;id={}", passed.cseq().0))
        .with("Subscription-State: terminated")
        .send();
    agent
        .receives("NOTIFY")
        .with("Event: refer;id=70\r\n")
        .responds(200);
    customer.receives(200);
}

#[test]
fn replaces_names_the_dialog_that_the_carrier_knows() {
    let ladder = cluster(2, "pass");
    let peers = Peers::of(&ladder);
    let (customer, agent) = peers.incoming();
    let (consultation, target) = peers.outgoing(TARGET);
    refer_replacing(agent, consultation).send();
    let refer_to = customer
        .receives("REFER")
        .last()
        .uri_in("Refer-To")
        .to_owned();
    let unescaped = refer_to
        .replace("%40", "@")
        .replace("%3B", ";")
        .replace("%3D", "=");
    let invite = target.first();
    let tag = invite.header("From").split_once(";tag=").unwrap().1;
    assert!(
        unescaped.contains(&format!("?Replaces={};to-tag=t", invite.header("Call-ID"))),
        "{refer_to}"
    );
    assert!(
        unescaped.ends_with(&format!(";from-tag={tag}")),
        "{refer_to}"
    );
}

#[test]
fn auto_passes_on_only_what_costs_nothing() {
    let ladder = cluster(3, "auto");
    ladder.add(
        "[[trunk]]
        name = 'free'
        caller_ids = ['+14155551234']
        access.networks = ['192.0.3.0/24']
        access.methods = ['INVITE', 'BYE', 'REFER', 'NOTIFY']",
    );
    let peers = Peers::of(&ladder);
    let free = ladder.udp("192.0.3.1").calls(CUSTOMER);
    let customer = peers.carrier.answers(free);
    refer(free, TARGET).send();
    customer.receives("REFER").responds(202);

    let (agent, customer) = peers.outgoing(CUSTOMER);
    refer(agent, TARGET).send().receives(202);
    peers.carrier.is_called();
    customer.receives_nothing(1);
}
