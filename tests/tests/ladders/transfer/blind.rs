//! A blind transfer that the cluster performs (RFC 5589 §6).

use std::time::Duration;

use super::*;

#[test]
fn the_caller_is_joined_to_the_target_and_each_call_is_priced_once() {
    let ladder = Ladder::new(1, RESOURCES);
    let peers = Peers::of(&ladder);
    let (customer, agent) = peers.incoming();
    refer(agent, TARGET)
        .with("Referred-By: <sip:agent@pbx.example.com>")
        .send()
        .receives(202);
    let first = is_notified(agent, 100);
    first
        .has("Event: refer;id=1\r\n")
        .has("Subscription-State: active;expires=")
        .has("Contact: <");
    assert_eq!(first.header("Content-Type"), "message/sipfrag;version=2.0");

    let target = peers.carrier.is_called().responds(180);
    let invite = target.first();
    assert_eq!([invite.user(), invite.user_in("From")], [TARGET, CUSTOMER]);
    invite
        .has("Referred-By: <sip:agent@pbx.example.com>")
        .lacks("Banyan-");
    is_notified(agent, 180);

    target.responds(200).receives("ACK");
    is_notified(agent, 200).has("Subscription-State: terminated;reason=noresource");
    agent.sends("BYE").receives(200);
    customer.talks_with(target).receives_nothing(1);
    assert_eq!(ladder.channels("pbx"), 0);

    target.hangs_up_on(customer);
    assert_charged(&ladder, &[(OWN, "0.01"), (TARGET, "0.6")], "-0.61");
    let records = ladder.records();
    let [first, second] =
        [OWN, TARGET].map(|to| records.iter().find(|record| record["to"] == to).unwrap());
    assert_eq!(second["linked_id"], first["id"]);
    assert!(
        first["events"].to_string().contains("transferred"),
        "{first}"
    );
}

#[test]
fn the_caller_of_an_outgoing_call_transfers_it_and_never_hangs_up() {
    let ladder = Ladder::new(2, RESOURCES);
    let peers = Peers::of(&ladder);
    let (agent, customer) = peers.outgoing(CUSTOMER);
    refer(agent, TARGET).send().receives(202);
    let target = peers.carrier.is_called().responds(200).receives("ACK");
    is_notified(agent, 200);
    agent.within(3).receives("BYE").responds(200);
    customer.talks_with(target).hangs_up_on(target);
    assert_charged(&ladder, &[(CUSTOMER, "0.06"), (TARGET, "0.6")], "-0.66");
}

#[test]
fn a_held_party_is_resumed() {
    let ladder = Ladder::new(3, RESOURCES);
    let peers = Peers::of(&ladder);
    let (customer, agent) = peers.incoming();
    holds(agent, customer);
    refer(agent, TARGET).send().receives(202);
    let target = peers.carrier.is_called();
    target.first().lacks("a=recvonly").lacks("a=sendonly");
    target.responds(200).receives("ACK");
    customer.receives("INVITE").last().lacks("a=sendonly");
    customer.responds(200).receives("ACK").talks_with(target);
}

#[test]
fn the_call_continues_if_the_target_is_busy_and_a_second_transfer_succeeds() {
    let ladder = Ladder::new(4, RESOURCES);
    let peers = Peers::of(&ladder);
    let (customer, agent) = peers.incoming();
    refer(agent, TARGET).send().receives(202);
    peers.carrier.is_called().responds(486);
    is_notified(agent, 486).has("Subscription-State: terminated");
    customer.talks_with(agent);
    assert_eq!(ladder.channels("pbx"), 1);

    refer(agent, TARGET).send().receives(202);
    let target = peers.carrier.is_called().responds(200).receives("ACK");
    is_notified(agent, 200).has("Event: refer;id=2\r\n");
    agent.sends("BYE").receives(200);
    customer.talks_with(target).hangs_up_on(target);
    ladder.all_is_over_and_recorded(3);
}

#[test]
fn a_transferor_may_hang_up_at_once() {
    let ladder = Ladder::new(5, RESOURCES);
    let peers = Peers::of(&ladder);
    let (customer, agent) = peers.incoming();
    refer(agent, TARGET)
        .with("Refer-Sub: false")
        .send()
        .receives(202)
        .with("Refer-Sub: false");
    agent.sends("BYE").receives(200);
    let target = peers
        .carrier
        .is_called()
        .responds(180)
        .receives_nothing(5)
        .responds(200)
        .receives("ACK");
    customer.talks_with(target).hangs_up_on(target);
    agent.receives_nothing(3);
    assert_charged(&ladder, &[(OWN, "0.01"), (TARGET, "0.6")], "-0.61");
}

/// After a 481 the customer would end its own dialog (RFC 3261 §12.2.1.2).
#[test]
fn a_reinvite_that_crosses_the_transferors_bye_is_to_be_tried_again() {
    let ladder = Ladder::new(5, RESOURCES);
    let peers = Peers::of(&ladder);
    let (customer, agent) = peers.incoming();
    customer
        .request("INVITE")
        .media("m=audio PORT RTP/AVP 8 101\na=rtpmap:101 telephone-event/8000\na=sendonly")
        .send();
    agent.receives("INVITE");
    refer(agent, TARGET).with("Refer-Sub: false").send();
    let target = peers.carrier.is_called().responds(180);
    agent.responds(481);
    customer.receives(491);
    target.responds(200).receives("ACK");
    settle(&ladder, [customer, agent], 2);
    customer.talks_with(target).hangs_up_on(target);
}

#[test]
fn the_call_ends_if_the_transferor_has_left_and_the_target_fails() {
    let ladder = Ladder::new(6, RESOURCES);
    let peers = Peers::of(&ladder);
    let (customer, agent) = peers.incoming();
    refer(agent, TARGET).send().receives(202);
    is_notified(agent, 100);
    agent.sends("BYE").receives(200);
    peers.carrier.is_called().responds(404);
    customer.receives("BYE").responds(200);
    assert_eq!(ladder.channels("pbx"), 0);
    ladder.all_is_over_and_recorded(2);
}

#[test]
fn the_target_is_cancelled_if_the_transferee_hangs_up() {
    let ladder = Ladder::new(7, RESOURCES);
    let peers = Peers::of(&ladder);
    let (customer, agent) = peers.incoming();
    refer(agent, TARGET).send().receives(202);
    let target = peers.carrier.is_called().responds(180);
    is_notified(agent, 180);
    customer.sends("BYE").receives(200);
    target.receives("CANCEL").responds(200).responds(487);
    let [received] = settle(&ladder, [agent], 2);
    assert!(names(&received).contains(&"BYE"), "{received:?}");
    assert_eq!(ladder.channels("pbx"), 0);
    ladder.all_is_over_and_recorded(2);
}

#[test]
fn a_full_trunk_transfers_to_a_carrier() {
    let ladder = Ladder::new(8, RESOURCES);
    ladder.set("trunk pbx", "limits.concurrent = 1");
    let peers = Peers::of(&ladder);
    let (customer, agent) = peers.incoming();
    refer(agent, TARGET).send().receives(202);
    let target = peers.carrier.is_called().responds(200).receives("ACK");
    is_notified(agent, 200);
    agent.sends("BYE").receives(200);
    customer.talks_with(target);
    // Its channel is free for the next call.
    peers.incoming();
}

#[test]
fn a_transfer_needs_credit() {
    let ladder = Ladder::new(9, RESOURCES);
    ladder.set("tenant acme", "credit = '0.05'");
    let peers = Peers::of(&ladder);
    let (customer, agent) = peers.incoming();
    refer(agent, TARGET).send().receives(202);
    is_notified(agent, 402);
    peers.carrier.is_not_called();
    customer.talks_with(agent);
}

#[test]
fn a_target_with_another_codec_has_the_transferee_renegotiated() {
    let ladder = Ladder::new(10, RESOURCES);
    let peers = Peers::of(&ladder);
    let (customer, agent) = peers.incoming();
    refer(agent, TARGET).send().receives(202);
    let target = peers
        .carrier
        .is_called()
        .response(200)
        .audio("0 101")
        .send()
        .receives("ACK");
    assert_eq!(
        customer.receives("INVITE").last().formats(),
        "RTP/AVP 0 101"
    );
    customer.responds(200).receives("ACK").talks_with(target);
}

#[test]
fn srtp_of_the_transferee_continues() {
    let ladder = Ladder::new(11, RESOURCES);
    ladder.set("gateway carrier", "networks = ['198.51.100.0/24']");
    let peers = Peers::of(&ladder);
    let customer = ladder
        .tls("198.51.100.2")
        .named(CUSTOMER)
        .invite(OWN)
        .srtp()
        .send();
    let agent = peers.pbx.answers(customer);
    customer.talks_with(agent);
    refer(agent, TARGET).send().receives(202);
    let target = peers
        .carrier
        .is_called()
        .responds(180)
        .receives_nothing(1)
        .responds(200)
        .receives("ACK");
    assert_eq!(target.first().formats(), "RTP/AVP 8 0 101");
    customer.talks_with(target);
}

#[test]
fn direct_media_is_moved_by_reinvite() {
    let ladder = Ladder::new(12, RESOURCES);
    ladder.set("trunk pbx", "media.mode = 'direct'");
    let peers = Peers::of(&ladder);
    let (customer, agent) = peers.incoming();
    assert_eq!(agent.first().media(), customer.media());
    refer(agent, TARGET).send().receives(202);
    let target = peers.carrier.is_called().responds(200).receives("ACK");
    let [of_customer, ..] = settle(&ladder, [customer, agent, target], 1);
    // RFC 3264 §8: the session keeps its origin, and its version rises by one.
    assert_eq!(of_customer[0].sdp_line("o="), "- 1 2 IN IP4 192.0.2.1");
    customer.talks_with(target);
}

#[test]
fn a_call_is_transferred_twice() {
    let ladder = Ladder::new(13, RESOURCES);
    let peers = Peers::of(&ladder);
    let (customer, agent) = peers.incoming();
    refer(agent, OWN).send().receives(202);
    let colleague = peers.pbx.is_called().responds(200).receives("ACK");
    is_notified(agent, 200);
    agent.sends("BYE").receives(200);
    customer.talks_with(colleague);
    assert_eq!(ladder.channels("pbx"), 1);

    refer(colleague, TARGET).send().receives(202);
    let target = peers.carrier.is_called().responds(200).receives("ACK");
    assert_eq!(target.first().user_in("From"), CUSTOMER);
    is_notified(colleague, 200);
    colleague.sends("BYE").receives(200);
    customer.talks_with(target);
    holds(customer, target);
    customer.hangs_up_on(target);
    assert_eq!(ladder.channels("pbx"), 0);
    ladder.all_is_over_and_recorded(3);
}

#[test]
fn the_api_of_another_node_transfers_a_call() {
    let ladder = Ladder::new(14, RESOURCES);
    let peers = Peers::of(&ladder);
    let (customer, agent) = peers.incoming();
    ladder.wait(Duration::from_millis(200));
    let api = ladder.api().at(ladder.idle_node());
    api.order(
        &api.only_call(),
        "transfer",
        &serde_json::json!({ "to": TARGET }),
    );
    let target = peers.carrier.is_called().responds(200).receives("ACK");
    agent.receives("BYE").responds(200);
    customer.talks_with(target).hangs_up_on(target);
    assert_charged(&ladder, &[(OWN, "0.01"), (TARGET, "0.6")], "-0.61");
}

#[test]
fn a_repeated_order_gets_the_same_response_while_its_target_rings() {
    let ladder = Ladder::new(1, RESOURCES);
    let peers = Peers::of(&ladder);
    peers.incoming();
    ladder.wait(std::time::Duration::from_secs(1));
    let path = format!("/v1/calls/{}/transfer", ladder.api().only_call());
    let body = serde_json::json!({ "to": TARGET }).to_string();
    let status = |key| {
        ladder
            .api()
            .with_key(key)
            .request("POST", &path, &body)
            .status
    };
    assert_eq!(status("first"), 200);
    peers.carrier.is_called().responds(180);
    assert_eq!([status("first"), status("second")], [200, 409]);
    peers.carrier.is_not_called();
}
