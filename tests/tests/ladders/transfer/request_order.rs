//! I-12: the requests of a leg arrive in the order of their CSeq.

use super::*;

fn cluster(seed: u64) -> Ladder {
    let ladder = Ladder::new(seed, RESOURCES);
    let methods = "access.methods = ['INVITE', 'BYE', 'OPTIONS', 'INFO', 'REFER', 'NOTIFY']";
    ladder.set("gateway carrier", methods);
    ladder.set("trunk pbx", methods);
    ladder.set("trunk pbx", "transfer.mode = 'pass'");
    ladder
}

#[test]
fn a_request_waits_behind_a_refer_whose_cseq_is_being_committed() {
    let ladder = cluster(1);
    let peers = Peers {
        pbx: ladder.tcp("192.0.2.1").named(OWN),
        carrier: ladder.udp("198.51.100.1"),
    };
    let (agent, customer) = peers.outgoing(CUSTOMER);
    ladder.wait(Duration::from_secs(1));
    // Over TCP both arrive in order, and within the time of a commit.
    refer(agent, TARGET).send().sends("INFO");
    let [received] = settle(&ladder, [customer], 1);
    assert_eq!(names(&received), ["REFER", "INFO"]);
    assert!(received[0].cseq().0 < received[1].cseq().0);
}

#[test]
fn a_bye_does_not_wait_for_an_unanswered_request() {
    let ladder = cluster(2);
    let (agent, customer) = Peers::of(&ladder).outgoing(CUSTOMER);
    refer(agent, TARGET).send();
    customer.receives("REFER");
    agent.sends("BYE");
    ladder.wait(Duration::from_millis(20));
    customer.within(0).receives("BYE");
}

#[test]
fn a_lost_request_is_repeated_before_a_later_one() {
    let ladder = cluster(3);
    let (agent, customer) = Peers::of(&ladder).outgoing(CUSTOMER);
    refer(agent, TARGET).send();
    ladder.lose_datagrams_of("198.51.100.1", Duration::from_millis(100));
    customer.receives_nothing(0);
    agent.sends("INFO");
    // The retransmission timer of the REFER has not fired yet.
    ladder.wait(Duration::from_millis(20));
    customer.within(0).receives("REFER").receives("INFO");
}
