//! REFERs that are refused. The call continues, and no channel stays in use.

use super::*;

#[test]
fn each_bad_refer_has_its_status() {
    let ladder = Ladder::new(1, RESOURCES);
    let peers = Peers::of(&ladder);
    let (customer, agent) = peers.incoming();
    // RFC 3515 §2.4.2.
    agent.sends("REFER").receives(400);
    refer(agent, TARGET)
        .and("Refer-To: <sip:+31612345678@sip.example.net>")
        .send()
        .receives(400);
    refer(agent, TARGET)
        .with("Refer-To: <https://example.com/>")
        .send()
        .receives(416);
    refer(agent, TARGET)
        .with("Refer-To: <sip:1@a;method=BYE>")
        .send()
        .receives(403);
    refer(agent, "+499001234567").send().receives(403);
    refer(agent, "nobody").send().receives(404);
    refer_replacing(agent, agent).send().receives(403);
    // The carrier's `access.methods` lacks REFER.
    refer(customer, TARGET).send().receives(405);
    peers.carrier.is_not_called();
    customer.talks_with(agent).hangs_up_on(agent);
    assert_charged(&ladder, &[(OWN, "0.01")], "-0.01");
}

#[test]
fn a_refer_during_another_transfer_gets_491() {
    let ladder = Ladder::new(2, RESOURCES);
    let peers = Peers::of(&ladder);
    let (customer, agent) = peers.incoming();
    refer(agent, TARGET).send().receives(202);
    let target = peers.carrier.is_called().responds(180);
    is_notified(agent, 180);
    refer(agent, CUSTOMER).send().receives(491);
    peers.carrier.is_not_called();
    target.responds(200).receives("ACK").talks_with(customer);
}

#[test]
fn a_refer_before_the_answer_is_declined() {
    let ladder = Ladder::new(3, RESOURCES);
    let peers = Peers::of(&ladder);
    let agent = peers.pbx.calls(CUSTOMER);
    let customer = peers.carrier.is_called().responds(180);
    refer(agent.receives(180), TARGET).send().receives(603);
    customer.answers(agent).talks_with(agent).hangs_up_on(agent);
    assert_charged(&ladder, &[(CUSTOMER, "0.06")], "-0.06");
}
