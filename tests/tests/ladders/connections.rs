//! Calls over TCP and TLS whose connections end, by themselves or with their node.

use std::time::Duration;

use node::HomeNetwork;
use tests::ladder::{Ladder, Peer};

const OURS: &str = "+31201234567";
const FAR: &str = "+493012345678";
const PARTIES: &str = "
[[trunk]]
name = 'pbx'
default_caller_id = '+31201234567'
access.networks = ['192.0.2.0/24']
delivery.targets = ['sip:192.0.2.1:5060;transport=tcp']
probe.interval = '0s'
[[number]]
e164 = '+31201234567'
trunk = 'pbx'
[[gateway]]
name = 'carrier'
targets = ['sip:198.51.100.1:5060']
probe.interval = '0s'
";
const REGISTERING: &str = "
[[trunk]]
name = 'pbx'
default_caller_id = '+31201234567'
account = [{ username = 'office', password = 'a long secret' }]
delivery.targets = ['account:1']
[[number]]
e164 = '+31201234567'
trunk = 'pbx'
[[gateway]]
name = 'carrier'
targets = ['sip:198.51.100.1:5060']
probe.interval = '0s'
";

/// A PBX on TCP whose probes the ladder sees, and a carrier on UDP.
fn peers(ladder: &Ladder) -> [Peer<'_>; 2] {
    [
        ladder.tcp("192.0.2.1").answers_by_itself(&[]),
        ladder.udp("198.51.100.1"),
    ]
}

/// A cluster in which no FIN leaves a killed node, because its address is gone first.
fn with_moving_address(resources: &str) -> Ladder {
    Ladder::configured(1, resources, |mut config| {
        let network = HomeNetwork {
            has_hook: true,
            ..HomeNetwork::default()
        };
        config
            .home_networks
            .insert(config.floating[0].name.clone(), network);
        config
    })
}

#[test]
fn a_successor_resets_the_connections_of_a_dead_node() {
    let ladder = with_moving_address(PARTIES);
    let pbx = ladder.tcp("192.0.2.1");
    let options = pbx.request("OPTIONS", "ping").send().receives(200);
    ladder.wait(Duration::from_secs(1));
    ladder.kill(ladder.holder());
    ladder.wait(Duration::from_millis(1));
    assert!(options.is_connected(), "no FIN has left the dead node");
    ladder.wait(Duration::from_secs(3));
    assert!(!options.is_connected());
}

#[test]
fn a_successor_resets_the_connections_of_a_paused_node() {
    let ladder = with_moving_address(PARTIES);
    let pbx = ladder.tcp("192.0.2.1");
    let options = pbx.request("OPTIONS", "ping").send().receives(200);
    ladder.wait(Duration::from_secs(1));
    ladder.while_halted(ladder.holder(), || {
        assert!(options.is_connected());
        ladder.wait(Duration::from_secs(5));
        assert!(!options.is_connected());
    });
}

#[test]
fn a_drain_closes_its_connections_before_the_address_leaves() {
    // Version 15 records no connections, so the successor resets none.
    let ladder = Ladder::configured(1, PARTIES, |mut config| {
        let network = HomeNetwork {
            has_hook: true,
            ..HomeNetwork::default()
        };
        config
            .home_networks
            .insert(config.floating[0].name.clone(), network);
        node::NodeConfig {
            supports: 15,
            ..config
        }
    });
    let options = ladder
        .tcp("192.0.2.1")
        .request("OPTIONS", "ping")
        .send()
        .receives(200);
    ladder.drain(ladder.holder());
    ladder.wait(Duration::from_secs(1));
    assert!(!options.is_connected());
}

#[test]
fn an_invite_that_meets_the_end_of_its_connection_is_sent_again() {
    let ladder = Ladder::new(1, PARTIES);
    let [pbx, carrier] = peers(&ladder);
    let a = carrier.calls(OURS);
    let b = pbx.is_called();
    pbx.disconnects();
    ladder.wait(Duration::from_millis(500));
    b.answers(a).hangs_up_on(a);

    // The fourth loss ends the attempt, before `timers.no_response`.
    let a = carrier.calls(OURS);
    pbx.is_called();
    for _ in 0..4 {
        pbx.disconnects();
        ladder.wait(Duration::from_millis(200));
    }
    a.within(1).receives(480);
}

#[test]
fn a_hang_up_that_is_lost_with_its_connection_is_found_and_billed_until_the_last_packet() {
    let ladder = Ladder::new(1, PARTIES);
    let [pbx, carrier] = peers(&ladder);
    let a = pbx.calls(FAR);
    let b = carrier.answers(a);
    ladder.wait(Duration::from_secs(10));
    a.talks_with(b);
    ladder.wait(Duration::from_secs(20));
    pbx.disconnects();
    a.receives("OPTIONS").responds(481);
    b.receives("BYE").responds(200);
    let duration = ladder.record()["duration_ms"].as_u64().unwrap();
    assert!((10_000..12_000).contains(&duration), "{duration}");
}

#[test]
fn a_peer_that_closes_every_connection_is_not_probed_without_a_pause() {
    let ladder = Ladder::new(1, PARTIES);
    let [pbx, carrier] = peers(&ladder);
    let a = pbx.calls(FAR);
    let b = carrier.answers(a);
    for _ in 0..4 {
        ladder.wait(Duration::from_millis(100));
        pbx.disconnects();
        a.receives("OPTIONS").responds(200);
    }
    ladder.wait(Duration::from_millis(100));
    pbx.disconnects();
    a.receives_nothing(25)
        .within(10)
        .receives("OPTIONS")
        .responds(200);
    a.hangs_up_on(b);
}

#[test]
fn a_ringing_call_is_cancelled_only_if_its_caller_has_given_it_up() {
    for (is_takeover, status) in [(false, 481), (false, 200), (true, 481), (true, 200)] {
        let ladder = Ladder::new(1, PARTIES);
        let [pbx, carrier] = peers(&ladder);
        let a = pbx.calls(FAR);
        let b = carrier.is_called().responds(180);
        a.receives(180);
        if is_takeover {
            ladder.take_over();
        } else {
            pbx.disconnects();
        }
        a.within(4)
            .receives(180)
            .receives("OPTIONS")
            .responds(status);
        if status == 200 {
            b.receives_nothing(10).answers(a).hangs_up_on(a);
            continue;
        }
        b.receives("CANCEL").responds(200).responds(487);
        let record = ladder.record();
        assert_eq!(record["sip_status"], 487);
        assert!(
            record["events"].to_string().contains("caller-gone"),
            "{record}"
        );
    }
}

#[test]
fn a_caller_that_was_gone_before_the_answer_is_not_billed() {
    let ladder = Ladder::new(1, PARTIES);
    let [pbx, carrier] = peers(&ladder);
    let a = pbx.calls(FAR);
    let b = carrier.is_called().responds(100);
    pbx.disconnects();
    ladder.wait(Duration::from_secs(1));
    b.responds(200).receives("ACK");
    a.within(5).receives(200).receives("OPTIONS").responds(481);
    b.receives("BYE").responds(200);
    assert_eq!(ladder.record()["duration_ms"], 0);
}

#[test]
fn a_drain_waits_a_bounded_time_for_a_call_that_rings_on_a_stream() {
    for is_answered in [true, false] {
        let ladder = Ladder::new(1, PARTIES);
        let pbx = ladder.tcp("192.0.2.1");
        let carrier = ladder.udp("198.51.100.1");
        let holder = ladder.holder();
        let a = pbx.calls(FAR);
        let b = carrier.is_called().responds(180);
        a.receives(180);
        ladder.drain(holder);
        ladder.wait(Duration::from_secs(10));
        assert_eq!(ladder.holder(), holder);
        if is_answered {
            b.answers(a);
        }
        ladder.wait(Duration::from_secs(if is_answered { 1 } else { 6 }));
        assert_ne!(ladder.holder(), holder);
    }
}

#[test]
fn a_bye_waits_for_a_pbx_behind_nat_that_registers_again_after_a_minute() {
    let ladder = Ladder::new(1, REGISTERING);
    let pbx = ladder.tcp("192.0.2.1").account("office", "a long secret");
    let carrier = ladder.udp("198.51.100.1");
    let contact = "Contact: <sip:office@10.0.0.9;transport=tcp>";
    pbx.register(600).with(contact).send().receives(200);
    let a = carrier.calls(OURS);
    let b = pbx
        .is_called()
        .response(200)
        .with(contact)
        .send()
        .is_acknowledged_by(a);
    ladder.take_over();
    a.sends("BYE").receives(200);
    b.receives_nothing(62);
    pbx.register(600).with(contact).send().receives(200);
    b.within(1).receives("BYE").responds(200);
}

#[test]
fn a_request_in_one_call_makes_a_pbx_behind_nat_reachable_for_all() {
    let ladder = Ladder::new(1, REGISTERING);
    let pbx = ladder.tcp("192.0.2.1").account("office", "a long secret");
    let carrier = ladder.udp("198.51.100.1");
    let contact = "Contact: <sip:office@10.0.0.9;transport=tcp>";
    pbx.register(600).with(contact).send().receives(200);
    let [first, second] = [(); 2].map(|()| {
        let a = carrier.calls(OURS);
        (
            a,
            pbx.is_called()
                .response(200)
                .with(contact)
                .send()
                .is_acknowledged_by(a),
        )
    });
    ladder.take_over();
    first.0.sends("BYE").receives(200);
    first.1.receives_nothing(10);
    second.1.hangs_up_on(second.0);
    first.1.within(1).receives("BYE").responds(200);
    carrier.calls(OURS);
    pbx.is_called();
}

#[test]
fn a_successor_calls_a_ringing_pbx_at_its_contact_when_the_connection_of_its_registration_is_gone()
{
    let ladder = Ladder::new(1, REGISTERING);
    let pbx = ladder.tcp("192.0.2.1").account("office", "a long secret");
    let carrier = ladder.udp("198.51.100.1");
    pbx.register(600).send().receives(200);
    let a = carrier.calls(OURS);
    let b = pbx.is_called().responds(180);
    a.receives(180);
    ladder.take_over();
    ladder.wait(Duration::from_secs(5));
    b.answers(a).hangs_up_on(a);
}

#[test]
fn a_pbx_whose_contact_names_a_lost_connection_gets_its_bye_at_its_target() {
    let ladder = Ladder::new(1, PARTIES);
    let pbx = ladder.tcp("192.0.2.1");
    let carrier = ladder.udp("198.51.100.1");
    let a = pbx
        .invite(FAR)
        .with("Contact: <sip:192.0.2.1:50001;transport=tcp;ob>")
        .send();
    let b = carrier.answers(a);
    ladder.take_over();
    b.hangs_up_on(a);
}

#[test]
fn a_caller_behind_nat_that_is_answered_right_after_a_takeover_is_checked_on_its_new_connection() {
    let ladder = Ladder::new(1, REGISTERING);
    let pbx = ladder
        .tcp("192.0.2.1")
        .account("office", "a long secret")
        .answers_by_itself(&[]);
    let contact = "Contact: <sip:office@10.0.0.9;transport=tcp>";
    pbx.register(600).with(contact).send().receives(200);
    let a = pbx.invite(FAR).with(contact).send();
    let b = ladder.udp("198.51.100.1").is_called().responds(180);
    a.receives(180);
    ladder.take_over();
    b.responds(200).receives("ACK");
    pbx.register(600).with(contact).send().receives(200);
    a.within(3).receives(200).receives("OPTIONS").responds(481);
    b.receives("BYE").responds(200);
}

#[test]
fn a_carrier_with_an_address_in_its_contact_is_verified_by_the_name_of_its_gateway() {
    let ladder = Ladder::new(1, PARTIES);
    ladder.outside().host("sip.carrier.example", "198.51.100.1");
    ladder.set(
        "gateway carrier",
        "targets = ['sip:sip.carrier.example:5061;transport=tls']",
    );
    ladder.wait(Duration::from_secs(2));
    let pbx = ladder.tcp("192.0.2.1");
    let carrier = ladder.tls_as("198.51.100.1:5061", &["sip.carrier.example"], None);
    // It is admitted by its address, from a port of its own choice.
    let a = carrier
        .invite(OURS)
        .with("From: <sip:+493012345678@198.51.100.1>;tag=1")
        .send();
    let b = pbx.answers(a);
    carrier.disconnects();
    ladder.wait(Duration::from_secs(1));
    b.hangs_up_on(a);
}

#[test]
fn the_tls_name_of_a_home_is_its_contact_over_tls_alone() {
    let ladder = Ladder::configured(1, PARTIES, |mut config| {
        let network = HomeNetwork {
            tls_name: Some("sip.example.net".to_owned()),
            ..HomeNetwork::default()
        };
        config
            .home_networks
            .insert(config.floating[0].name.clone(), network);
        config
    });
    let a = ladder.tls("192.0.2.1:5061").calls(FAR);
    let b = ladder.udp("198.51.100.1").is_called().responds(200);
    b.last().lacks("sip.example.net:");
    let contact = a.receives(200).last().header("Contact").to_owned();
    assert!(contact.contains("sip.example.net:443"), "{contact}");
}
