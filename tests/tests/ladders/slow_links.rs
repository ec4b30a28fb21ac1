//! The nodes are far apart: a follower can commit without getting a lease, or be cut off before it learns of a commit.

use std::time::Duration;

use tests::ladder::{Ladder, Leg, Peer, node_sip};

use super::{NUMBER, cluster, peers};

/// Over UDP and TCP, a call fails over without a lease. `run` gets its caller and the second carrier.
fn after_failover(run: impl Fn(&Ladder, Leg<'_>, Peer<'_>)) {
    for is_tcp in [false, true] {
        let ladder = cluster(1);
        let [pbx, first] = ["192.0.2.1", "198.51.100.1"].map(|at| ladder.udp(at));
        let second = if is_tcp {
            let second = ladder.tcp("198.51.100.2");
            ladder.set(
                "gateway second",
                "targets = ['sip:198.51.100.2:5060;transport=tcp']",
            );
            second
        } else {
            ladder.udp("198.51.100.2")
        };
        let caller = pbx.to((node_sip(ladder.idle_node()), 5060)).calls(NUMBER);
        let refusing = first.is_called().responds(100);
        ladder.set_round_trip(Duration::from_millis(140));
        ladder.wait(Duration::from_millis(500));
        refusing.responds(503);
        second.is_not_called();
        run(&ladder, caller, second);
    }
}

#[test]
fn an_invite_leaves_with_the_next_lease() {
    after_failover(|ladder, caller, second| {
        ladder.set_round_trip(Duration::from_millis(1));
        second.answers(caller).talks_with(caller);
    });
}

#[test]
fn an_invite_that_is_cancelled_before_the_next_lease_never_leaves() {
    after_failover(|ladder, caller, second| {
        caller.sends("CANCEL");
        ladder.wait(Duration::from_secs(2));
        ladder.set_round_trip(Duration::from_millis(1));
        ladder.wait(Duration::from_secs(5));
        second.is_not_called();
        let record = ladder.record();
        assert_eq!(record["sip_status"], 487);
        assert_eq!(record["attempts"][1]["gateway"], "second");
    });
}

#[test]
fn a_caller_whose_200_waits_for_a_lease_pays_only_if_it_joins_the_call() {
    for has_joined in [false, true] {
        let ladder = cluster(1);
        let [pbx, carrier] = ["192.0.2.1", "198.51.100.1"].map(|at| ladder.udp(at));
        let caller = pbx.to((node_sip(ladder.idle_node()), 5060)).calls(NUMBER);
        let callee = carrier.is_called().responds(180);
        caller.receives(180);
        ladder.set_round_trip(Duration::from_millis(140));
        ladder.wait(Duration::from_millis(500));
        callee.responds(200);
        caller.receives_nothing(2);
        callee.sends_audio(vec![vec![0xd5; 160]; 10]);
        if has_joined {
            ladder.set_round_trip(Duration::from_millis(1));
            caller.receives(200).sends("ACK");
            ladder.wait(Duration::from_secs(1));
        }
        let api = ladder.api();
        let path = format!("/v1/calls/{}", api.only_call());
        api.request("DELETE", &path, "");
        ladder.wait(Duration::from_secs(2));
        let record = ladder.record();
        let duration = record["duration_ms"].as_u64().unwrap();
        if has_joined {
            assert!(duration >= 3_000, "{record}");
        } else {
            assert_eq!(duration, 0, "{record}");
        }
    }
}

#[test]
fn a_callee_is_not_given_up_for_its_silence_while_the_node_has_no_lease() {
    let ladder = cluster(1);
    let [pbx, first, second] =
        ["192.0.2.1", "198.51.100.1", "198.51.100.2"].map(|at| ladder.udp(at));
    let caller = pbx.to((node_sip(ladder.idle_node()), 5060)).calls(NUMBER);
    let callee = first.is_called();
    ladder.set_round_trip(Duration::from_millis(140));
    // Longer than `timers.no_response`.
    ladder.wait(Duration::from_secs(12));
    ladder.set_round_trip(Duration::from_millis(1));
    ladder.wait(Duration::from_secs(1));
    callee.responds(200);
    caller.receives(200).sends("ACK");
    second.is_not_called();
}

/// At some of these moments its boot is committed, and it learns of that together with its eviction.
#[test]
fn a_node_that_is_cut_off_while_it_starts_serves_afterwards() {
    for after_ms in (0..1_200).step_by(30) {
        let ladder = cluster(1);
        let node = ladder.idle_node();
        ladder.kill(node);
        ladder.wait(Duration::from_secs(3));
        ladder.set_round_trip(Duration::from_millis(40));
        let cut = Duration::from_millis(after_ms);
        ladder.restart_with_isolation(node, cut..cut + Duration::from_secs(4));
        ladder.set_round_trip(Duration::from_millis(1));
        ladder.wait(Duration::from_secs(3));
        let [pbx, carrier] = peers(&ladder);
        carrier.answers(pbx.to((node_sip(node), 5060)).calls(NUMBER));
    }
}
