//! Attended transfer (RFC 5589 §7) and INVITE with Replaces (RFC 3891 §3).

use tests::ladder::node_sip;

use super::*;

/// The agent holds the customer, consults the target through `server`, and joins them.
fn consult_and_join(ladder: &Ladder, server: Option<u64>) {
    let peers = Peers::of(ladder);
    let (customer, agent) = peers.incoming();
    holds(agent, customer);
    if let Some(node) = server {
        peers.pbx.to((node_sip(node), 5060));
    }
    let (consultation, target) = peers.outgoing(TARGET);
    holds(consultation, target);
    assert_eq!(ladder.channels("pbx"), 2);

    refer_replacing(agent, consultation).send().receives(202);
    let [_, of_agent, of_consultation, _] =
        settle(ladder, [customer, agent, consultation, target], 4);
    assert_eq!(names(&of_consultation), ["BYE"]);
    assert_eq!(names(&of_agent).last(), Some(&"BYE"));
    of_agent[of_agent.len() - 2].has("SIP/2.0 200 OK");
    for resumed in [customer, target] {
        assert_eq!(resumed.last().name(), "ACK");
    }
    peers.carrier.is_not_called();
    customer.talks_with(target);
    assert_eq!(ladder.channels("pbx"), 0);

    customer.hangs_up_on(target);
    assert_charged(ladder, &[(OWN, "0.01"), (TARGET, "0.6")], "-0.61");
    let records = ladder.records();
    let [first, second] = [OWN, TARGET].map(|to| {
        records
            .iter()
            .find(|record| record["to"] == to)
            .expect("a record")
    });
    assert_eq!(second["linked_id"], first["id"]);
}

#[test]
fn two_calls_of_one_node_are_joined() {
    consult_and_join(&Ladder::new(1, RESOURCES), None);
}

#[test]
fn two_calls_of_different_nodes_are_joined() {
    let ladder = Ladder::new(2, RESOURCES);
    consult_and_join(&ladder, Some(ladder.idle_node()));
}

#[test]
fn an_invite_with_replaces_takes_the_place_of_a_leg() {
    let ladder = Ladder::new(3, RESOURCES);
    let peers = Peers::of(&ladder);
    let (customer, agent) = peers.incoming();
    // The other node finds the dialog once it has applied the answer.
    ladder.wait(std::time::Duration::from_millis(200));
    // Another telephone of the same trunk, at another node.
    let telephone = ladder
        .udp("192.0.2.2")
        .named(OWN)
        .to((node_sip(ladder.idle_node()), 5060));
    let colleague = telephone
        .invite(CUSTOMER)
        .with(&format!("Replaces: {}", agent.replaces()));
    let colleague = colleague
        .with("Require: replaces")
        .send()
        .receives(200)
        .sends("ACK");
    agent.receives("BYE").responds(200);
    customer.talks_with(colleague);
    assert_eq!(ladder.channels("pbx"), 1);
    customer.hangs_up_on(colleague);
    assert_charged(&ladder, &[(OWN, "0.01")], "-0.01");
}

#[test]
fn a_hold_that_crosses_an_invite_with_replaces_ends_with_its_leg() {
    let ladder = Ladder::new(1, RESOURCES);
    let (customer, agent) = Peers::of(&ladder).incoming();
    agent
        .request("INVITE")
        .media("m=audio PORT RTP/AVP 8 101\na=rtpmap:101 telephone-event/8000\na=sendonly")
        .send();
    customer.receives("INVITE").with("a=sendonly");
    let telephone = ladder.udp("192.0.2.2").named(OWN);
    let colleague = telephone
        .invite(CUSTOMER)
        .with(&format!("Replaces: {}", agent.replaces()))
        .send()
        .receives(200)
        .sends("ACK");
    agent.receives(487);
    customer.responds(200);

    let [of_customer, _, of_colleague] = settle(&ladder, [customer, agent, colleague], 3);
    assert_eq!(names(&of_customer), ["ACK", "INVITE", "ACK"]);
    assert!(of_colleague.is_empty(), "{:?}", names(&of_colleague));
    customer.talks_with(colleague);
}

#[test]
fn a_leg_keeps_its_own_connection_when_that_of_its_registration_is_lost() {
    const CONTACT: &str = "Contact: <sip:a@192.168.7.7:5060;transport=tcp>";
    let ladder = Ladder::new(3, RESOURCES);
    ladder.set(
        "trunk pbx",
        "account = [{ username = 'pbx-1', password = 'canary' }]",
    );
    ladder.set(
        "trunk pbx",
        "access.methods = ['INVITE', 'BYE', 'OPTIONS', 'REFER', 'NOTIFY', 'REGISTER']",
    );
    let node = ladder.idle_node();
    let [first, second] =
        ["192.0.2.1:5070", "192.0.2.1:5072"].map(|at| ladder.tcp(at).account("pbx-1", "canary"));
    let carrier = ladder.udp("198.51.100.1");
    first.to((node_sip(node), 5060));
    first.register(600).with(CONTACT).send().receives(200);
    let agent = first.invite(CUSTOMER).with(CONTACT).send();
    let customer = carrier.answers(agent);
    ladder.wait(Duration::from_millis(200));
    let colleague = second
        .invite(CUSTOMER)
        .with(CONTACT)
        .with(&format!("Replaces: {}", agent.replaces()))
        .send()
        .receives(200)
        .sends("ACK");
    settle(&ladder, [customer, agent, colleague], 1);

    ladder.kill(node);
    let [_, moved] = settle(&ladder, [customer, colleague], 4);
    assert_eq!(names(&moved), ["INVITE", "ACK"]);
    customer.talks_with(colleague).hangs_up_on(colleague);
}

#[test]
fn replaces_of_a_foreign_unknown_early_or_ended_dialog_is_refused() {
    let ladder = Ladder::new(4, RESOURCES);
    ladder.add(
        "[[trunk]]
        name = 'other'
        caller_ids = ['+14155551234']
        access.networks = ['192.0.3.0/24']
        access.methods = ['INVITE', 'BYE', 'REFER']",
    );
    let peers = Peers::of(&ladder);
    let (customer, agent) = peers.incoming();
    let replacing = |peer: Peer<'_>, value: String, status: u16| {
        peer.invite(CUSTOMER)
            .with(&format!("Replaces: {value}"))
            .send()
            .receives(status);
    };
    replacing(ladder.udp("192.0.3.1"), agent.replaces(), 403);
    replacing(peers.pbx, customer.replaces(), 403);
    replacing(
        peers.pbx,
        "unknown@192.0.2.1;to-tag=1;from-tag=2".to_owned(),
        481,
    );
    replacing(peers.pbx, format!("{}x", agent.replaces()), 481);
    replacing(peers.pbx, format!("{};early-only", agent.replaces()), 486);
    replacing(peers.pbx, "without-tags".to_owned(), 400);

    let ringing = peers.pbx.calls(TARGET);
    let target = peers.carrier.is_called().responds(180);
    replacing(peers.pbx, ringing.receives(180).replaces(), 481);
    target.responds(486);

    customer.talks_with(agent).hangs_up_on(agent);
    let late = peers
        .pbx
        .invite(CUSTOMER)
        .with(&format!("Replaces: {}", agent.replaces()))
        .send();
    assert!(["481", "603"].contains(&late.next().unwrap().name()));
    assert_eq!(ladder.channels("pbx"), 0);
}
