//! Transfers by and to other kinds of party.

use super::*;

#[test]
fn a_registered_account_transfers_over_tcp_and_its_replaces_is_challenged() {
    let ladder = Ladder::new(1, RESOURCES);
    ladder.add(
        "[[trunk]]
        name = 'desk'
        tenant = 'acme'
        account = [{ username = 'desk-1', password = 'canary-4711' }]
        access.methods = ['INVITE', 'BYE', 'REGISTER', 'OPTIONS', 'REFER']
        [[number]]
        e164 = '+31207654321'
        trunk = 'desk'",
    );
    let carrier = Peers::of(&ladder).carrier;
    let desk = ladder
        .tcp("192.0.3.1")
        .named("+31207654321")
        .account("desk-1", "canary-4711")
        .registered();
    let customer = carrier.calls("+31207654321");
    let first = desk.answers(customer);
    let replaces = format!("Replaces: {}", first.replaces());
    ladder
        .tcp("192.0.3.2")
        .invite(CUSTOMER)
        .with(&replaces)
        .send()
        .receives(407);
    let second = desk
        .invite(CUSTOMER)
        .with(&replaces)
        .send()
        .receives(200)
        .sends("ACK");
    first.receives("BYE").responds(200);
    customer.talks_with(second);

    second
        .request("REFER")
        .with(&format!("r: <tel:{TARGET}>"))
        .send()
        .receives(202);
    let target = carrier.is_called().responds(200).receives("ACK");
    is_notified(second, 200);
    second.sends("BYE").receives(200);
    customer.talks_with(target).hangs_up_on(target);
    ladder.all_is_over_and_recorded(2);
}

#[test]
fn the_target_is_a_menu() {
    let ladder = Ladder::new(2, RESOURCES);
    ladder.add(
        "[[flow]]
        name = 'survey'
        steps = [{ answer = {} }, { connect = 'sip:survey@192.0.2.2:5060' }]
        [[number]]
        e164 = '+31207654321'
        trunk = 'pbx'
        delivery = ['flow:survey']",
    );
    let survey = ladder.udp("192.0.2.2");
    let (customer, agent) = Peers::of(&ladder).incoming();
    refer(agent, "+31207654321").send().receives(202);
    is_notified(agent, 200);
    agent.sends("BYE").receives(200);
    survey
        .is_called()
        .responds(200)
        .receives("ACK")
        .talks_with(customer)
        .hangs_up_on(customer);
    assert_eq!(ladder.channels("pbx"), 0);
    ladder.all_is_over_and_recorded(2);
}

/// Nobody would pay for a call from one carrier to another.
#[test]
fn a_carrier_transfers_to_our_numbers_only() {
    let ladder = Ladder::new(3, RESOURCES);
    ladder.set(
        "gateway carrier",
        "access.methods = ['INVITE', 'BYE', 'OPTIONS', 'REFER']\ntransfer.mode = 'local'",
    );
    let peers = Peers::of(&ladder);
    let (agent, customer) = peers.outgoing(CUSTOMER);
    refer(customer, TARGET).send().receives(404);
    refer(customer, OWN).send().receives(202);
    let colleague = peers.pbx.is_called().responds(200).receives("ACK");
    is_notified(customer, 200);
    customer.sends("BYE").receives(200);
    agent.talks_with(colleague).hangs_up_on(colleague);
    ladder.all_is_over_and_recorded(2);
}

/// RFC 3323 §4.1, RFC 3325 §7.
#[test]
fn a_withheld_number_is_not_shown_to_the_target() {
    let ladder = Ladder::new(4, RESOURCES);
    let peers = Peers::of(&ladder);
    let invite = peers
        .carrier
        .invite(OWN)
        .with("From: <sip:anonymous@anonymous.invalid>;tag=1")
        .with("Privacy: id");
    let customer = invite
        .with(&format!(
            "P-Asserted-Identity: <sip:{CUSTOMER}@198.51.100.1>"
        ))
        .send();
    let agent = peers.pbx.answers(customer);
    refer(agent, OWN).send().receives(202);
    peers.pbx.is_called().first().lacks(&CUSTOMER[1..]);
}

/// RFC 4733: events pass both relays.
#[test]
fn digits_reach_the_target() {
    let ladder = Ladder::new(5, RESOURCES);
    let peers = Peers::of(&ladder);
    let (customer, agent) = peers.incoming();
    refer(agent, TARGET).send().receives(202);
    let target = peers.carrier.is_called().responds(200).receives("ACK");
    customer.talks_with(target).sends_event(7);
    assert!(
        target
            .packets()
            .iter()
            .any(|packet| packet.format == 101 && packet.payload[0] == 7)
    );
}

#[test]
fn a_transferred_call_ends_when_its_credit_is_spent() {
    let ladder = Ladder::new(6, RESOURCES);
    ladder.set("tenant acme", "credit = '1.23'");
    let peers = Peers::of(&ladder);
    let (customer, agent) = peers.incoming();
    refer(agent, TARGET).send().receives(202);
    let target = peers.carrier.is_called().responds(200).receives("ACK");
    is_notified(agent, 200);
    agent.sends("BYE").receives(200);
    // 1.23 pays for two minutes at 0.60 and three at 0.01.
    customer
        .receives_nothing(110)
        .within(15)
        .receives("BYE")
        .responds(200);
    target.receives("BYE").responds(200);
    ladder.all_is_over_and_recorded(2);
}
