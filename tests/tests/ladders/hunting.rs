//! Queues and menus call the next target when one is busy or absent.

use std::time::Duration;

use tests::ladder::{Ladder, Leg, Peer, node_sip};

const NUMBER: &str = "+31201234567";
/// `account:1` is not registered.
const AGENTS: &str =
    "targets = ['account:1', 'sip:one@192.0.2.1', 'sip:two@192.0.2.2'], ring = '10s'";

/// A cluster whose number leads to a flow that answers and then runs this step.
fn cluster(step: &str) -> Ladder {
    let resources = format!(
        "[[flow]]
        name = 'line'
        steps = [{{ answer = {{}} }}, {{ {step} }}]
        [[trunk]]
        name = 'desk'
        access.networks = ['192.0.2.0/24']
        redirect = {{ follow = true, trusted = ['192.0.2.2'] }}
        [[number]]
        e164 = '{NUMBER}'
        trunk = 'desk'
        delivery = ['flow:line']
        [[gateway]]
        name = 'carrier'
        priority = 1
        targets = ['sip:198.51.100.1:5060']
        networks = ['198.51.100.0/24']"
    );
    Ladder::new(1, &resources)
}

fn agents(ladder: &Ladder) -> [Peer<'_>; 2] {
    ["192.0.2.1", "192.0.2.2"].map(|address| ladder.udp(address))
}

fn call(carrier: Peer<'_>) -> Leg<'_> {
    carrier.calls(NUMBER).receives(200).sends("ACK")
}

#[test]
fn the_doctor_expects_no_audio_from_an_agent_that_only_rang() {
    let ladder = cluster(&format!("queue = {{ {AGENTS} }}"));
    let [first, _] = agents(&ladder);
    let caller = call(ladder.udp("198.51.100.1"));
    first.is_called().responds(180);
    caller.sends_audio(vec![vec![0xff; 160]; 20]);
    caller.sends("BYE").receives(200);
    ladder.wait(Duration::from_secs(40));
    let diagnosis = ladder.api().get("/v1/doctor/desk").to_string();
    assert!(
        diagnosis.contains("RTP packets came from the caller"),
        "{diagnosis}"
    );
}

#[test]
fn the_second_agent_is_called_whatever_the_first_responds() {
    for step in ["queue", "connect"] {
        let ladder = cluster(&format!("{step} = {{ {AGENTS} }}"));
        let [first, second] = agents(&ladder);
        let carrier = ladder.udp("198.51.100.1");
        for status in [486, 600, 603, 480, 404, 180] {
            let caller = call(carrier);
            let absent = first.is_called().responds(status);
            if status == 180 {
                absent.within(11).receives("CANCEL");
            }
            second
                .is_called()
                .responds(200)
                .receives("ACK")
                .talks_with(caller)
                .hangs_up_on(caller);
        }
    }
}

#[test]
fn a_trunks_own_stop_on_ends_the_hunt_only_for_its_statuses() {
    for step in ["queue", "connect"] {
        let ladder = cluster(&format!("{step} = {{ {AGENTS} }}"));
        ladder.set("trunk desk", "delivery.stop_on = ['603']");
        let [first, second] = agents(&ladder);
        let carrier = ladder.udp("198.51.100.1");
        let caller = call(carrier);
        first.is_called().responds(486);
        second
            .is_called()
            .responds(200)
            .receives("ACK")
            .hangs_up_on(caller);

        call(carrier);
        first.is_called().responds(603);
        ladder.wait(Duration::from_secs(1));
        second.is_not_called();
    }
}

#[test]
fn stop_on_of_the_flows_trunk_or_of_the_gateway_holds_for_targets_elsewhere() {
    for (resource, first_target, address) in [
        ("trunk desk", "number:+31612345671", "198.51.100.1"),
        ("gateway carrier", "number:+31612345671", "198.51.100.1"),
        ("trunk desk", "number:+31201110002", "203.0.113.77"),
        ("trunk home", "number:+31201110002", "203.0.113.77"),
    ] {
        let ladder = cluster(&format!(
            "connect = ['{first_target}', 'sip:two@192.0.2.2']"
        ));
        ladder.add(
            "trunk = [{ name = 'home', delivery.targets = ['sip:203.0.113.77'] }]
             number = [{ e164 = '+31201110002', trunk = 'home' }]",
        );
        let [carrier, second] = ["198.51.100.1", "192.0.2.2"].map(|at| ladder.udp(at));
        let first = if address == "198.51.100.1" {
            carrier
        } else {
            ladder.udp(address)
        };
        ladder.set(resource, "delivery.stop_on = ['6xx']");
        call(carrier);
        first.is_called().responds(603);
        ladder.wait(Duration::from_secs(1));
        second.is_not_called();
    }
}

#[test]
fn a_successor_continues_the_hunt_with_the_same_ring_timeout() {
    let ladder = cluster(&format!("queue = {{ {AGENTS} }}"));
    let [first, second] = agents(&ladder);
    call(ladder.udp("198.51.100.1"));
    first.is_called().responds(180);
    ladder.take_over();
    second.within(10).is_called().responds(200).receives("ACK");
}

#[test]
fn a_number_is_called_through_a_second_carrier_only_if_the_first_fails() {
    let ladder = cluster("connect = ['number:+31612345671', 'number:+31612345672']");
    ladder.add("[[gateway]]\nname = 'spare'\npriority = 2\ntargets = ['sip:203.0.113.77:5060']");
    let [carrier, spare] = ["198.51.100.1", "203.0.113.77"].map(|address| ladder.udp(address));
    call(carrier);
    carrier
        .is_called()
        .with("INVITE sip:+31612345671")
        .responds(180)
        .responds(486);
    carrier
        .is_called()
        .with("INVITE sip:+31612345672")
        .responds(503);
    spare.is_called().with("INVITE sip:+31612345672");
}

#[test]
fn a_redirect_is_followed_in_each_round() {
    let ladder = cluster("queue = { targets = ['sip:one@192.0.2.1'], retry = '1s' }");
    let [first, second] = agents(&ladder);
    call(ladder.udp("198.51.100.1"));
    for status in [486, 200] {
        first
            .is_called()
            .response(302)
            .with("Contact: <sip:two@192.0.2.2>")
            .send();
        second.is_called().responds(status);
    }
}

#[test]
fn max_wait_ends_while_an_agent_rings() {
    let ladder = cluster(&format!(
        "queue = {{ {AGENTS}, max_wait = '3s', overflow = 'sip:192.0.2.3' }}"
    ));
    let [first, second] = agents(&ladder);
    let overflow = ladder.udp("192.0.2.3");
    call(ladder.udp("198.51.100.1"));
    first.is_called().responds(180).within(4).receives("CANCEL");
    overflow.is_called().responds(200).receives("ACK");
    second.is_not_called();
}

#[test]
fn an_overflow_rings_again_when_the_calls_address_is_lost() {
    let ladder = cluster(&format!(
        "queue = {{ {AGENTS}, max_wait = '3s', overflow = 'sip:192.0.2.3' }}"
    ));
    let [first, _second] = agents(&ladder);
    let overflow = ladder.udp("192.0.2.3");
    let node = ladder.idle_node();
    let caller = call(ladder.udp("198.51.100.1").to((node_sip(node), 5060)));
    first.is_called().responds(180).within(4).receives("CANCEL");
    overflow.is_called().responds(180);
    ladder.wait(Duration::from_millis(300));
    ladder.kill(node);
    caller
        .within(3)
        .receives("INVITE")
        .responds(200)
        .receives("ACK");
    first.is_not_called();
    overflow
        .is_called()
        .responds(200)
        .receives("ACK")
        .talks_with(caller);
}

#[test]
fn many_busy_agents_do_not_end_the_wait_early() {
    let targets: Vec<_> = (0..20)
        .map(|agent| format!("sip:{agent}@192.0.2.1"))
        .collect();
    let ladder = cluster(&format!(
        "queue = {{ targets = {targets:?}, retry = '1s', max_wait = '30s', overflow = 'sip:last@192.0.2.1' }}"
    ));
    let pbx = ladder.udp("192.0.2.1").within(10);
    let began = ladder.elapsed();
    call(ladder.udp("198.51.100.1"));
    while pbx.is_called().responds(486).first().user() != "last" {}
    assert!(ladder.elapsed() - began >= Duration::from_secs(30));
}

#[test]
fn a_busy_agent_does_not_hide_the_failover_of_the_next() {
    let ladder = cluster("queue = { targets = ['sip:one@192.0.2.1', 'number:+31201110002'] }");
    ladder.add(
        "trunk = [{ name = 'home', delivery.failover = ['number:+31612345678'] }]
         number = [{ e164 = '+31201110002', trunk = 'home' }]",
    );
    let [first, _] = agents(&ladder);
    let carrier = ladder.udp("198.51.100.1");
    call(carrier);
    first.is_called().responds(486);
    assert_eq!(carrier.is_called().first().user(), "+31612345678");
}

#[test]
fn a_flow_whose_target_is_full_does_not_begin_again_after_a_takeover() {
    for delay_ms in (0..60).step_by(2) {
        let ladder = cluster(
            "queue = { targets = ['account:1'], max_wait = '8s' } }, { connect = 'sip:one@192.0.2.1' }, { hangup = {}",
        );
        let caller = call(ladder.udp("198.51.100.1").answers_by_itself(&["OPTIONS"]));
        let kill_at = ladder.elapsed() + Duration::from_millis(7_990 + delay_ms);
        ladder.set("trunk desk", "limits.concurrent = 0");
        ladder.wait(kill_at - ladder.elapsed());
        ladder.kill(ladder.holder());
        caller.within(5).receives("BYE").responds(200);
        let events = ladder.record()["events"].to_string();
        assert_eq!(events.matches("flow-limited:").count(), 1, "{events}");
    }
}

#[test]
fn the_step_after_a_refusal_is_not_skipped_by_a_takeover() {
    for delay_ms in 0..30 {
        let ladder = cluster("connect = 'sip:one@192.0.2.1' }, { connect = 'sip:two@192.0.2.2'");
        let [first, second] = agents(&ladder);
        call(ladder.udp("198.51.100.1").answers_by_itself(&["OPTIONS"]));
        first.is_called().responds(486);
        ladder.wait(Duration::from_millis(delay_ms));
        ladder.kill(ladder.holder());
        second.within(5).is_called();
    }
}
