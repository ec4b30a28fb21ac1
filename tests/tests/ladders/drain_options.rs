//! The options of a drain, for calls that ring over TCP or TLS.

use std::net::{IpAddr, Ipv4Addr};
use std::time::Duration;

use cluster::FloatingHome;
use tests::ladder::{HOME, Ladder, Leg, Peer};
use trunk::Name;

use super::NUMBER;

const SECOND_HOME: IpAddr = IpAddr::V4(Ipv4Addr::new(203, 0, 113, 101));
const RESOURCES: &str = "
[[trunk]]
name = 'pbx'
default_caller_id = '+31201234567'
access.networks = ['192.0.2.0/24']
[[gateway]]
name = 'carrier'
targets = ['sip:198.51.100.1:5060']
probe.interval = '0s'
";

/// A cluster with two floating homes, at different nodes.
fn two_homes() -> Ladder {
    let ladder = Ladder::configured(1, RESOURCES, |mut config| {
        config.floating.push(FloatingHome {
            name: Name::new("second").expect("a name"),
            address: SECOND_HOME,
            ..config.floating[0].clone()
        });
        config
    });
    while ladder.node_at(HOME) == ladder.node_at(SECOND_HOME) {
        assert!(ladder.elapsed() < Duration::from_secs(120));
        ladder.wait(Duration::from_secs(1));
    }
    ladder.wait(Duration::from_secs(1));
    ladder
}

/// Orders a drain at another node, and returns the status.
fn drain(ladder: &Ladder, node: u64, query: &str) -> u16 {
    let path = format!("/v1/nodes/{node}/drain{query}");
    let status = ladder
        .api()
        .at(node % 3 + 1)
        .request("POST", &path, "")
        .status;
    ladder.wait(Duration::from_secs(1));
    status
}

fn ring<'a>(pbx: Peer<'a>, carrier: Peer<'a>) -> [Leg<'a>; 2] {
    let caller = pbx.calls(NUMBER);
    let callee = carrier.is_called().responds(180);
    [caller.receives(180), callee]
}

#[test]
fn a_drain_diverts_new_calls_until_the_last_ringing_one_is_answered() {
    let ladder = two_homes();
    let pbx = ladder.tcp("192.0.2.1");
    let carrier = ladder.udp("198.51.100.1");
    let holder = ladder.node_at(HOME);
    let [caller, callee] = ring(pbx, carrier);
    assert_eq!(
        drain(&ladder, holder, "?divert=true&ringing_wait_s=60"),
        200
    );

    pbx.calls(NUMBER).receives(503).last().lacks("Retry-After");
    let admitted = [
        ladder
            .tcp("192.0.2.2")
            .to((SECOND_HOME, 5060))
            .invite(NUMBER),
        ladder.udp("192.0.2.3").invite(NUMBER),
        pbx.invite("112"),
        pbx.invite(NUMBER).with("Priority: psap-callback"),
        // This trunk does not serve transfers, so the INVITE begins a call.
        pbx.invite(NUMBER)
            .with("Replaces: a@192.0.2.1;to-tag=1;from-tag=2"),
    ];
    for invite in admitted {
        let call = invite.send();
        carrier.answers(call).hangs_up_on(call);
    }

    ladder.wait(Duration::from_secs(20));
    assert_eq!(ladder.node_at(HOME), holder);
    callee.answers(caller);
    ladder.wait(Duration::from_secs(2));
    assert_ne!(ladder.node_at(HOME), holder);
    caller.talks_with(callee);
    carrier.answers(pbx.calls(NUMBER));
}

#[test]
fn the_options_of_a_drain_end_with_it_or_with_the_next_order() {
    for resumes in [true, false] {
        let ladder = two_homes();
        let pbx = ladder.tcp("192.0.2.1");
        let carrier = ladder.udp("198.51.100.1");
        let holder = ladder.node_at(HOME);
        ring(pbx, carrier);
        assert_eq!(
            drain(&ladder, holder, "?divert=true&ringing_wait_s=60"),
            200
        );
        if resumes {
            ladder.resume(holder);
            ladder.wait(Duration::from_secs(1));
            // This command has no options that could replace the others.
            ladder.drain(holder);
            ladder.wait(Duration::from_secs(1));
        } else {
            assert_eq!(drain(&ladder, holder, ""), 200);
        }
        carrier.answers(pbx.calls(NUMBER));
        ladder.wait(Duration::from_secs(16));
        assert_ne!(ladder.node_at(HOME), holder);
    }
}

#[test]
fn two_drained_nodes_do_not_divert_calls_to_each_other() {
    let ladder = two_homes();
    let carrier = ladder.udp("198.51.100.1");
    let callers = [("192.0.2.1", HOME), ("192.0.2.2", SECOND_HOME)].map(|(address, home)| {
        let pbx = ladder.tcp(address).to((home, 5060));
        ring(pbx, carrier);
        assert_eq!(drain(&ladder, ladder.node_at(home), "?divert=true"), 200);
        pbx
    });
    for pbx in callers {
        carrier.answers(pbx.calls(NUMBER));
    }
}

#[test]
fn a_single_home_can_wait_longer_but_not_divert() {
    let ladder = Ladder::new(1, RESOURCES);
    let holder = ladder.holder();
    ring(ladder.tcp("192.0.2.1"), ladder.udp("198.51.100.1"));
    assert_eq!(drain(&ladder, holder, "?divert=true"), 409);
    assert_eq!(drain(&ladder, holder, "?ringing_wait_s=601"), 400);
    assert_eq!(drain(&ladder, holder, "?ringing_wait_s=20"), 200);
    ladder.wait(Duration::from_secs(18));
    assert_eq!(ladder.holder(), holder);
    ladder.wait(Duration::from_secs(3));
    assert_ne!(ladder.holder(), holder);
}

#[test]
fn a_cluster_of_version_16_drains_only_without_options() {
    let ladder = Ladder::with_versions(1, RESOURCES, [16; 3]);
    assert_eq!(drain(&ladder, 1, "?ringing_wait_s=20"), 409);
    assert_eq!(drain(&ladder, 1, ""), 200);
}
