//! A node dies at some moment of a transfer. The transfer happens once, and channels and money are exact.

use std::time::Duration;

use tests::ladder::node_sip;

use super::*;

/// Milliseconds from a peer's message to the kill. The commits that the message causes fall between them.
const DELAYS: [u64; 8] = [0, 2, 4, 6, 8, 12, 20, 300];

fn kill_after(ladder: &Ladder, node: u64, delay: u64) {
    println!("node {node} dies after {delay} ms");
    ladder.wait(Duration::from_millis(delay));
    ladder.kill(node);
}

/// The agent gets the final NOTIFY and a BYE, and the two others talk until one hangs up.
#[track_caller]
fn is_done(ladder: &Ladder, [customer, agent, target]: [Leg<'_>; 3]) {
    let [_, of_agent, _] = settle(ladder, [customer, agent, target], 12);
    assert!(
        of_agent
            .iter()
            .any(|notify| notify.body().starts_with("SIP/2.0 200")),
        "{of_agent:?}"
    );
    assert!(names(&of_agent).contains(&"BYE"), "{of_agent:?}");
    assert_eq!(ladder.channels("pbx"), 0);
    customer.talks_with(target).hangs_up_on(target);
    assert_charged(ladder, &[(OWN, "0.01"), (TARGET, "0.6")], "-0.61");
}

#[test]
fn after_the_refer() {
    for delay in DELAYS {
        let ladder = Ladder::new(delay, RESOURCES);
        let peers = Peers::of(&ladder);
        let (customer, agent) = peers.incoming();
        ladder.wait(Duration::from_secs(1));
        refer(agent, TARGET).send();
        kill_after(&ladder, ladder.holder(), delay);
        let target = peers.carrier.within(8).is_called().responds(200);
        is_done(&ladder, [customer, agent, target]);
        peers.carrier.is_not_called();
    }
}

/// A ringing call keeps the node at its own address, with the answered one.
#[test]
fn a_drained_node_transfers_the_calls_that_it_still_has() {
    let ladder = Ladder::new(1, RESOURCES);
    let node = ladder.idle_node();
    let mut peers = Peers::of(&ladder);
    peers.pbx = peers.pbx.to((node_sip(node), 5060));
    let (agent, customer) = peers.outgoing(CUSTOMER);
    peers.pbx.calls("+31600000000");
    peers.carrier.is_called().responds(180);
    ladder.wait(Duration::from_secs(1));
    ladder.drain(node);
    ladder.wait(Duration::from_secs(2));

    refer(agent, TARGET).send().receives(202);
    let target = peers.carrier.is_called().responds(200).receives("ACK");
    assert_eq!(target.first().user(), TARGET);
    is_notified(agent, 200);
    customer.talks_with(target);
}

/// The 202 is lost with its node, and a later request reaches the successor before the REFER's next copy.
#[test]
fn an_accepted_refer_gets_202_also_out_of_order() {
    let ladder = Ladder::new(1, RESOURCES);
    let peers = Peers::of(&ladder);
    let (_, agent) = peers.incoming();
    ladder.wait(Duration::from_secs(1));
    refer(agent, TARGET).send();
    ladder.wait(Duration::from_millis(1));
    ladder.lose_datagrams_of("192.0.2.1", Duration::from_millis(100));
    peers.carrier.within(0).is_called().responds(180);
    ladder.kill(ladder.holder());
    ladder.lose_datagrams_of("192.0.2.1", Duration::from_secs(2));
    agent.sends("OPTIONS");

    let [received] = settle(&ladder, [agent], 3);
    let responses = received.iter().filter(|message| message.is_response());
    assert_eq!(
        responses.map(Message::name).collect::<Vec<_>>(),
        ["200", "202"]
    );
}

#[test]
fn after_the_answer_of_the_target() {
    for delay in DELAYS {
        let ladder = Ladder::new(delay, RESOURCES);
        let peers = Peers::of(&ladder);
        let (customer, agent) = peers.incoming();
        refer(agent, TARGET).send().receives(202);
        let target = peers.carrier.is_called().responds(180);
        is_notified(agent, 180);
        target.responds(200);
        kill_after(&ladder, ladder.holder(), delay);
        is_done(&ladder, [customer, agent, target]);
        peers.carrier.is_not_called();
    }
}

/// The two calls are on different nodes, and `victim` picks the one that dies.
fn attended(victim: fn([u64; 2]) -> u64) {
    for delay in DELAYS {
        let ladder = Ladder::new(delay, RESOURCES);
        let peers = Peers::of(&ladder);
        let nodes = [ladder.holder(), ladder.idle_node()];
        let (customer, agent) = peers.incoming();
        peers.pbx.to((node_sip(nodes[1]), 5060));
        let (consultation, target) = peers.outgoing(TARGET);
        ladder.wait(Duration::from_secs(1));
        refer_replacing(agent, consultation).send();
        kill_after(&ladder, victim(nodes), delay);
        let [.., of_consultation] = settle(&ladder, [customer, target, consultation], 8);
        assert!(
            names(&of_consultation).contains(&"BYE"),
            "{of_consultation:?}"
        );
        is_done(&ladder, [customer, agent, target]);
    }
}

#[test]
fn of_the_transferred_call_in_an_attended_transfer() {
    attended(|[transferred, _]| transferred);
}

#[test]
fn of_the_consultation_call_in_an_attended_transfer() {
    attended(|[_, consultation]| consultation);
}

#[test]
fn after_an_invite_with_replaces() {
    for delay in DELAYS {
        let ladder = Ladder::new(delay, RESOURCES);
        let peers = Peers::of(&ladder);
        let (customer, agent) = peers.incoming();
        ladder.wait(Duration::from_secs(1));
        let colleague = peers
            .pbx
            .invite(CUSTOMER)
            .with(&format!("Replaces: {}", agent.replaces()))
            .send();
        kill_after(&ladder, ladder.holder(), delay);
        colleague.within(8).receives(200).sends("ACK");
        let [_, of_agent, _] = settle(&ladder, [customer, agent, colleague], 8);
        assert!(names(&of_agent).contains(&"BYE"), "{of_agent:?}");
        assert_eq!(ladder.channels("pbx"), 1);
        customer.talks_with(colleague).hangs_up_on(colleague);
        assert_charged(&ladder, &[(OWN, "0.01")], "-0.01");
    }
}

#[test]
fn a_node_that_is_cut_off_does_not_refuse_an_invite_with_replaces_that_it_has_passed_on() {
    let ladder = Ladder::new(1, RESOURCES);
    ladder.set_round_trip(Duration::from_millis(20));
    let (customer, agent) = Peers::of(&ladder).incoming();
    ladder.wait(Duration::from_secs(1));
    let entry = ladder.idle_node();
    let colleague = ladder
        .udp("192.0.2.2")
        .to((node_sip(entry), 5060))
        .named(OWN)
        .invite(CUSTOMER)
        .with(&format!("Replaces: {}", agent.replaces()))
        .send();
    ladder.wait(Duration::from_millis(15));
    ladder.isolate(entry);
    ladder.lose_datagrams_of("192.0.2.2", Duration::from_millis(100));
    let status = colleague.first_status(Duration::from_secs(4));
    assert_ne!(status, Some(503));
    ladder.heal();
    colleague.within(8).receives(200).sends("ACK");
    settle(&ladder, [customer, agent, colleague], 8);
    colleague.talks_with(customer);
}

/// The first 200 is lost with its node. The retransmitted INVITE has a nonce that it has used up itself.
#[test]
fn an_invite_with_replaces_is_not_challenged_again() {
    let ladder = Ladder::new(1, RESOURCES);
    ladder.set(
        "trunk pbx",
        "access.auth = ['digest']\naccount = [{ username = 'desk-1', password = 'canary-4711' }]",
    );
    let (_, agent) = Peers::of(&ladder).incoming();
    ladder.wait(Duration::from_secs(1));
    let desk = ladder
        .udp("192.0.2.2")
        .named(OWN)
        .account("desk-1", "canary-4711");
    let nonces = || {
        ladder.at(ladder.holder(), |node| {
            node.cluster().read(|state| state.nonces())
        })
    };
    let colleague = desk
        .invite(CUSTOMER)
        .with(&format!("Replaces: {}", agent.replaces()))
        .send();
    for _ in 0..500 {
        if nonces() == 0 {
            ladder.wait(Duration::from_millis(1));
        }
    }
    ladder.lose_datagrams_of("192.0.2.2", Duration::from_millis(200));
    ladder.kill(ladder.holder());

    let mut received = std::iter::from_fn(|| colleague.within(8).next());
    let response = received
        .find(|message| message.is_response())
        .expect("the INVITE gets a response");
    assert_eq!((response.name(), response.cseq().0), ("200", 2));
}

/// The node that has authenticated it lives on. If the call's node dies between the commits of the nonce and of the
/// replacement, the successor can't tell the retransmission from a replay, and RFC 7616 §3.3 lets it ask again.
#[test]
fn an_invite_with_replaces_gets_a_new_nonce_if_a_takeover_has_undone_it() {
    let mut attempts_max = 0;
    for delay in (10..=90).step_by(10) {
        let ladder = Ladder::new(1, RESOURCES);
        ladder.set(
            "trunk pbx",
            "access.auth = ['digest']\naccount = [{ username = 'desk-1', password = 'canary-4711' }]",
        );
        ladder.set_round_trip(Duration::from_millis(20));
        let (customer, agent) = Peers::of(&ladder).incoming();
        ladder.wait(Duration::from_secs(1));
        let colleague = ladder
            .udp("192.0.2.2")
            .to((node_sip(ladder.idle_node()), 5060))
            .named(OWN)
            .account("desk-1", "canary-4711")
            .invite(CUSTOMER)
            .with(&format!("Replaces: {}", agent.replaces()))
            .send();
        kill_after(&ladder, ladder.holder(), delay);

        let mut received = std::iter::from_fn(|| colleague.within(8).next());
        let response = received
            .find(|message| message.is_response())
            .expect("the INVITE gets a response");
        assert_eq!(response.name(), "200", "after {delay} ms");
        attempts_max = attempts_max.max(response.cseq().0);
        settle(&ladder, [colleague.sends("ACK"), customer], 2);
        colleague.talks_with(customer);
    }
    assert_eq!(attempts_max, 3, "some kill falls between the two commits");
}
