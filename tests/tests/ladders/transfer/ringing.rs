//! An attended transfer while its target still rings (RFC 5589 §7.6).

use super::*;

/// The legs of the customer, the agent, the agent's consultation and the ringing target, after the REFER.
fn refer_to_ringing(peers: Peers<'_>) -> [Leg<'_>; 4] {
    let (customer, agent) = peers.incoming();
    let consultation = peers.pbx.calls(TARGET);
    let target = peers.carrier.is_called().responds(180);
    consultation.receives(180);
    refer_replacing(agent, consultation).send().receives(202);
    is_notified(agent, 180);
    [customer, agent, consultation, target]
}

#[test]
fn the_customer_is_connected_when_the_target_answers() {
    for is_taken_over in [false, true] {
        let ladder = Ladder::new(1, RESOURCES);
        let [customer, agent, consultation, target] = refer_to_ringing(Peers::of(&ladder));
        if is_taken_over {
            ladder.take_over();
        }
        settle(&ladder, [agent, target], 8);
        target.responds(200).receives("ACK");
        consultation.receives(200).sends("ACK");
        let [_, of_agent, of_consultation, _] =
            settle(&ladder, [customer, agent, consultation, target], 4);
        assert!(
            of_agent
                .iter()
                .any(|message| message.body().starts_with("SIP/2.0 200"))
        );
        assert_eq!(names(&of_consultation), ["BYE"]);
        customer.talks_with(target).hangs_up_on(target);
        assert_charged(&ladder, &[(OWN, "0.01"), (TARGET, "0.6")], "-0.61");
    }
}

#[test]
fn the_transferor_is_notified_of_the_targets_refusal() {
    let ladder = Ladder::new(1, RESOURCES);
    let [customer, agent, consultation, target] = refer_to_ringing(Peers::of(&ladder));
    target.responds(486);
    consultation.receives(486);
    is_notified(agent, 486);
    customer.talks_with(agent);
}

#[test]
fn the_target_is_called_again_if_the_transferor_cancels_its_call() {
    let ladder = Ladder::new(1, RESOURCES);
    let peers = Peers::of(&ladder);
    let [customer, agent, consultation, target] = refer_to_ringing(peers);
    consultation.sends("CANCEL");
    target.receives("CANCEL").responds(200);
    let again = peers
        .carrier
        .is_called()
        .with(&format!("INVITE sip:{TARGET}"))
        .responds(200);
    settle(&ladder, [customer, agent, again], 4);
    customer.talks_with(again);
}

#[test]
fn the_transferor_keeps_its_call_to_the_target_if_the_customer_hangs_up() {
    let ladder = Ladder::new(1, RESOURCES);
    let [customer, agent, consultation, target] = refer_to_ringing(Peers::of(&ladder));
    customer.sends("BYE").receives(200);
    settle(&ladder, [agent], 1);
    target.answers(consultation).receives_nothing(6);
    consultation.talks_with(target).hangs_up_on(target);
}
