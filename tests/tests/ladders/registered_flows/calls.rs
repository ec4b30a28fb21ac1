//! Each kind of call and request, while all nodes run.

use serde_json::json;
use tests::ladder::{HOME, node_media};

use super::*;

#[test]
fn a_call_through_each_address_is_changed_and_ended_by_either_side() {
    with_each_peer(&Homes::BOTH, |site| {
        for address in site.addresses {
            let [caller, callee] = site.answered(address);
            holds_and_resumes(caller, callee);
            holds_and_resumes(callee, caller);
            caller.talks_with(callee).hangs_up_on(callee);
            site.assert_flow(callee);

            let media = callee.first().media().ip();
            let of_call_node = [address.ip(), node_media(site.ladder.node_at(address.ip()))];
            assert!(of_call_node.contains(&media), "{media}");

            let [caller, callee] = site.answered(address);
            callee.hangs_up_on(caller);
            site.assert_flow(callee);
        }
        site.ladder.all_is_over_and_recorded(6);
    });
}

#[test]
fn a_call_through_each_address_is_cancelled_or_refused() {
    with_each_peer(&Homes::BOTH, |site| {
        for address in site.addresses {
            let [caller, cancelled] = site.ringing(address);
            caller.sends("CANCEL").receives(200).receives(487);
            cancelled.receives("CANCEL").responds(200).responds(487);

            let [caller, busy] = site.ringing(address);
            busy.responds(486);
            caller.receives(486);
            for callee in [cancelled, busy] {
                assert!(callee.receives_nothing(1).is_refusal_acknowledged());
                site.assert_flow(callee);
            }
        }
        site.ladder.all_is_over_and_recorded(6);
    });
}

/// RFC 3261 §9.1. The call's record has ended when the answer arrives at the other node.
#[test]
fn an_answer_that_crosses_a_cancel_gets_ack_and_bye() {
    with_each_peer(&[Homes::Floating], |site| {
        let caller = site.desk.to(site.elsewhere()).calls(site.number);
        let callee = site.peer.is_called();
        caller.sends("CANCEL").receives(200).receives(487);
        site.ladder.wait(seconds(1));
        callee
            .responds(200)
            .receives("ACK")
            .receives("BYE")
            .responds(200);
        site.assert_flow(callee);
    });
}

#[test]
fn an_emergency_call_through_each_address_reaches_the_carrier() {
    for homes in Homes::BOTH {
        let ladder = homes.cluster();
        let site = Site::new(&ladder, homes, Strict::Carrier);
        for address in site.addresses {
            let caller = site.desk.to(address).calls("112");
            let callee = site.peer.answers(caller);
            callee.talks_with(caller).hangs_up_on(caller);
            site.assert_flow(callee);
        }
    }
}

#[test]
fn a_pbx_that_registers_at_a_second_port_is_called_from_there() {
    for homes in Homes::BOTH {
        let ladder = homes.cluster();
        let addresses = homes.addresses();
        let registered = SocketAddr::new(addresses[0].ip(), 5160);
        let site = Site {
            ladder: &ladder,
            desk: desk(&ladder),
            peer: pbx(&ladder).behind_nat().to(registered).registered(),
            number: PBX_NUMBER,
            registered,
            addresses,
        };
        for address in addresses {
            let [caller, callee] = site.answered(address);
            holds_and_resumes(callee, caller);
            caller.hangs_up_on(callee);
            site.assert_flow(callee);
        }
    }
}

#[test]
fn a_pbx_that_registers_at_a_second_port_is_probed_from_there() {
    let ladder = Homes::Floating.cluster();
    ladder.set("trunk pbx", "probe.interval = '5s'");
    let registered = SocketAddr::new(Homes::Floating.addresses()[0].ip(), 5160);
    let pbx = pbx(&ladder).behind_nat().to(registered).registered();
    ladder.wait(seconds(12));
    let refused = pbx.not_admitted();
    assert!(refused.is_empty(), "{refused:?}");
}

#[test]
fn the_target_of_a_transfer_is_called_from_its_registration() {
    with_each_peer(&Homes::BOTH, |site| {
        let [transferor, transferee] = site.answered(site.elsewhere());
        let refer_to = format!("Refer-To: <sip:{}@sip.example.net>", site.number);
        transferor
            .request("REFER")
            .with(&refer_to)
            .send()
            .receives(202);
        transferor.receives("NOTIFY").responds(200);
        let target = site.peer.is_called().responds(200).receives("ACK");
        transferor
            .receives("NOTIFY")
            .with("SIP/2.0 200")
            .responds(200);
        transferor.sends("BYE").receives(200);
        target.talks_with(transferee).hangs_up_on(transferee);
        site.assert_flow(transferee);
        site.assert_flow(target);
    });
}

#[test]
fn each_attempt_of_a_queue_comes_from_the_registration() {
    with_each_peer(&Homes::BOTH, |site| {
        site.ladder.add(&format!(
            "[[flow]]
            name = 'line'
            steps = [{{ answer = {{}} }}, {{ queue = {{ targets = ['number:{}'], retry = '1s' }} }}]
            [[number]]
            e164 = '+31201110003'
            trunk = 'desk'
            delivery = ['flow:line']",
            site.number
        ));
        let caller = site.desk.to(site.elsewhere()).calls("+31201110003");
        caller.receives(200).sends("ACK");
        let busy = site.peer.is_called().responds(486);
        let agent = site
            .peer
            .within(4)
            .is_called()
            .responds(200)
            .receives("ACK");
        agent.talks_with(caller).hangs_up_on(caller);
        site.assert_flow(busy);
        site.assert_flow(agent);
    });
}

#[test]
fn both_legs_of_a_placed_call_come_from_the_registration() {
    with_each_peer(&Homes::BOTH, |site| {
        let order = json!({ "trunk": "desk", "from": site.number, "to": site.number });
        for node in 1..=3 {
            site.ladder
                .api()
                .at(node)
                .with_key(&node.to_string())
                .post("/v1/calls", &order);
            let first = site.peer.is_called().responds(200).receives("ACK");
            let second = site.peer.is_called().responds(200).receives("ACK");
            first
                .receives_nothing(1)
                .talks_with(second)
                .hangs_up_on(second);
            site.assert_flow(first);
            site.assert_flow(second);
        }
    });
}

#[test]
fn a_placed_call_uses_the_only_virtual_ip_whichever_node_is_asked() {
    let ladder = Ladder::new(1, RESOURCES);
    let peers = [desk(&ladder), carrier(&ladder)];
    let order = json!({ "trunk": "desk", "from": "sip:a@192.0.2.2", "to": FAR });
    for node in 1..=3 {
        ladder
            .api()
            .at(node)
            .with_key(&node.to_string())
            .post("/v1/calls", &order);
        let [first, second] = peers.map(|peer| peer.is_called().responds(200).receives("ACK"));
        for leg in [first, second] {
            assert_eq!(leg.first().source().ip(), HOME, "asked at node {node}");
        }
        first
            .receives_nothing(1)
            .talks_with(second)
            .hangs_up_on(second);
    }
}

#[test]
fn only_a_registration_at_another_node_costs_messages_and_none_costs_a_commit() {
    let without_registration = {
        let ladder = Homes::Floating.cluster();
        commits_per_call(&ladder, [desk(&ladder), carrier(&ladder)], FAR)
    };
    with_each_peer(&[Homes::Floating], |site| {
        for address in site.addresses {
            let before = site.ladder.forwarded();
            let peers = [site.desk.to(address), site.peer];
            let commits = commits_per_call(site.ladder, peers, site.number);
            // Any callee behind NAT, registered or not, leaves an event about its private address.
            let events = u64::from(site.number == PBX_NUMBER);
            assert_eq!(commits, without_registration + events, "at {address}");
            // INVITE, 200, ACK, BYE and 200.
            let messages = if address == site.registered { 0 } else { 5 };
            assert_eq!(site.ladder.forwarded() - before, messages, "at {address}");
        }
    });
}

/// Makes one call, and returns the number of its commands.
fn commits_per_call(ladder: &Ladder, [from, to]: [Peer<'_>; 2], number: &str) -> u64 {
    let before = ladder.commands_of_calls();
    let caller = from.calls(number);
    let callee = to.answers(caller);
    ladder.wait(seconds(1));
    caller.hangs_up_on(callee);
    ladder.wait(seconds(1));
    let count = ladder.commands_of_calls() - before;
    assert!(count >= 3, "its admission, answer and end are committed");
    count
}
