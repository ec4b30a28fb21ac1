//! Calls over TCP and TLS whose connections end, by themselves or with their node.

use std::time::Duration;

use node::HomeNetwork;
use simulation::parties::agent::InviteCopies;
use tests::ladder::{Ladder, Leg, Peer, node_sip};

const OURS: &str = "+31201234567";
const FAR: &str = "+493012345678";
const HOLD: &str = "m=audio PORT RTP/AVP 8\na=sendonly";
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
fn a_callee_on_udp_is_cancelled_if_its_caller_rang_over_tcp_at_a_dead_nodes_own_address() {
    let ladder = Ladder::new(1, PARTIES);
    let [pbx, carrier] = peers(&ladder);
    let node = ladder.idle_node();
    let a = pbx.to((node_sip(node), 5060)).calls(FAR);
    let b = carrier.is_called().responds(180);
    a.receives(180);
    ladder.wait(Duration::from_secs(1));
    ladder.kill(node);
    let cancel = b.within(4).receives("CANCEL").last();
    assert_eq!(cancel.header("Via"), b.first().header("Via"));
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
fn a_caller_that_accepts_probes_after_a_lost_connection_is_billed_only_if_it_joins_the_call() {
    for (is_takeover, has_audio, has_ack) in [
        (true, false, false),
        (false, false, false),
        (false, true, false),
        (false, false, true),
    ] {
        let ladder = Ladder::new(1, PARTIES);
        let [pbx, carrier] = peers(&ladder);
        let a = pbx.calls(FAR);
        let b = carrier.is_called().responds(180);
        a.receives(180);
        end_connection(&ladder, pbx, is_takeover);
        a.within(4).receives(180).receives("OPTIONS").responds(200);
        ladder.wait(Duration::from_secs(1));
        b.responds(200).receives("ACK");
        a.receives(200);
        if has_ack {
            a.sends("ACK");
        }
        if has_audio {
            a.sends_audio(vec![vec![0xd5; 160]; 10]);
        }
        b.sends_audio(vec![vec![0xd5; 160]; 10]);
        if has_ack {
            b.receives_nothing(5).hangs_up_on(a);
        } else {
            b.within(35).receives("BYE").responds(200);
        }
        let record = ladder.record();
        let duration = record["duration_ms"].as_u64().unwrap();
        if has_audio || has_ack {
            assert!(duration >= 5_000, "{record}");
        } else {
            assert_eq!(record["reason"], "no ACK");
            assert_eq!(duration, 0, "{record}");
        }
    }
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
fn a_planned_move_waits_a_bounded_time_for_a_hold_on_a_stream() {
    for (is_stop, is_accepted) in [(false, true), (false, false), (true, true)] {
        let ladder = Ladder::new(1, PARTIES);
        let holder = ladder.holder();
        let a = ladder.tcp("192.0.2.1").calls(FAR);
        let b = ladder.udp("198.51.100.1").answers(a);
        a.request("INVITE").media(HOLD).send();
        b.receives("INVITE").responds(100);
        ladder.wait(Duration::from_millis(200));
        if is_stop {
            ladder.terminate(holder);
        } else {
            ladder.drain(holder);
        }
        ladder.wait(Duration::from_secs(3));
        assert_eq!(ladder.holder(), holder);
        assert!(a.is_connected());
        if is_accepted {
            b.answers(a);
        }
        ladder.wait(Duration::from_secs(if is_accepted { 2 } else { 15 }));
        assert_ne!(ladder.holder(), holder);
    }
}

#[test]
fn a_drained_node_keeps_its_own_address_for_a_hold_on_a_stream() {
    let ladder = Ladder::new(1, PARTIES);
    let node = ladder.idle_node();
    let pbx = ladder.tcp("192.0.2.1").to((node_sip(node), 5060));
    let a = pbx.calls(FAR);
    let b = ladder.udp("198.51.100.1").answers(a);
    a.request("INVITE").media(HOLD).send();
    b.receives("INVITE").responds(100);
    ladder.wait(Duration::from_millis(200));
    ladder.drain(node);
    ladder.wait(Duration::from_secs(3));
    assert!(a.is_connected());
    b.answers(a);
    // The node that adopts the call moves it.
    b.within(3).receives("INVITE");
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
fn a_reinvite_that_waits_for_a_pbx_is_not_sent_after_the_end_of_its_call() {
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
    a.request("INVITE").media(HOLD).send();
    b.receives_nothing(1);
    a.sends("BYE").receives(200).receives(487);
    pbx.register(600).with(contact).send().receives(200);
    b.within(1).receives("BYE").responds(200);
    b.receives_nothing(5);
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

/// A PBX on TCP that sends its new responses to the source of the first INVITE, and a carrier on UDP.
fn sofia_peers(ladder: &Ladder) -> [Peer<'_>; 2] {
    [
        ladder
            .tcp("192.0.2.1")
            .with_invite_copies(InviteCopies::Answered),
        ladder.udp("198.51.100.1"),
    ]
}

fn end_connection(ladder: &Ladder, peer: Peer<'_>, is_takeover: bool) {
    if is_takeover {
        ladder.take_over();
    } else {
        ladder.wait(Duration::from_millis(200));
        peer.disconnects();
    }
}

#[test]
fn a_ringing_callee_is_kept_by_a_successor_that_has_its_lease_before_its_address() {
    let ladder = with_moving_address(PARTIES);
    let [pbx, carrier] = sofia_peers(&ladder);
    let a = carrier.calls(OURS);
    let b = pbx.is_called().responds(180);
    a.receives(180);
    ladder.wait(Duration::from_secs(1));
    let first = ladder.holder();
    ladder.kill(first);
    // The simulated guard acts at once, so only its absence delays the address.
    for _ in 0..4 {
        for node in (1..=3).filter(|node| *node != first) {
            ladder.kill_guard(node);
        }
        ladder.wait(Duration::from_millis(500));
    }
    a.receives_nothing(5);
    b.responds(200);
    a.within(4).receives(200);
}

#[test]
fn a_final_response_is_fetched_long_after_the_end_of_its_connection() {
    for (is_takeover, status) in [(false, 200), (true, 200), (true, 486)] {
        let ladder = Ladder::new(1, PARTIES);
        let [pbx, carrier] = sofia_peers(&ladder);
        let a = carrier.calls(OURS);
        let b = pbx.is_called().responds(180);
        a.receives(180);
        end_connection(&ladder, pbx, is_takeover);
        a.receives_nothing(20);
        b.responds(status);
        a.within(2).receives(status);
    }
}

#[test]
fn an_answer_without_a_connection_that_crosses_the_cancel_gets_a_bye() {
    let ladder = Ladder::new(1, PARTIES);
    let [pbx, carrier] = sofia_peers(&ladder);
    let a = carrier.calls(OURS);
    let b = pbx.is_called().responds(180);
    a.receives(180);
    end_connection(&ladder, pbx, false);
    b.responds(200);
    a.sends("CANCEL").receives(200).receives(487);
    b.receives("CANCEL").responds(481);
    b.within(2).receives("ACK").receives("BYE").responds(200);
}

#[test]
fn the_response_to_our_reinvite_is_fetched_after_the_end_of_its_connection() {
    let ladder = Ladder::new(1, PARTIES);
    let [pbx, carrier] = sofia_peers(&ladder);
    let a = carrier.calls(OURS);
    let b = pbx.answers(a);
    a.request("INVITE").media(HOLD).send();
    b.receives("INVITE").responds(100);
    end_connection(&ladder, pbx, false);
    ladder.wait(Duration::from_secs(5));
    b.responds(200);
    a.within(2).receives(200);
}

#[test]
fn a_successor_acknowledges_the_reinvite_of_its_predecessor() {
    let ladder = Ladder::new(1, PARTIES);
    let [pbx, carrier] = sofia_peers(&ladder);
    let a = carrier.calls(OURS);
    let b = pbx.answers(a);
    a.request("INVITE").media(HOLD).send();
    b.receives("INVITE").with("CSeq: 2 INVITE").responds(100);
    ladder.wait(Duration::from_millis(200));
    ladder.kill(ladder.holder());
    b.responds(200);
    b.within(3).receives("INVITE").answers(a);
    b.receives("ACK").with("CSeq: 2 ACK");
}

#[test]
fn a_successor_acknowledges_the_session_refresh_of_its_predecessor() {
    let ladder = Ladder::new(1, PARTIES);
    ladder.set("trunk pbx", "timers.refresh = 'reinvite'");
    let [pbx, carrier] = sofia_peers(&ladder);
    let a = carrier.calls(OURS);
    let ok = pbx.is_called().response(200).with("Require: timer");
    let b = ok
        .with("Session-Expires: 90;refresher=uac")
        .send()
        .is_acknowledged_by(a);
    b.within(50).receives("INVITE").with("CSeq: 2 INVITE");
    ladder.kill(ladder.holder());
    b.responds(200);
    b.within(3).receives("ACK").with("CSeq: 2 ACK");
}

#[test]
fn a_reinvite_is_not_repeated_for_ever() {
    let ladder = Ladder::new(1, PARTIES);
    let [pbx, carrier] = sofia_peers(&ladder);
    let a = carrier.calls(OURS);
    let b = pbx.answers(a);
    a.request("INVITE").media(HOLD).send();
    b.receives("INVITE").responds(100);
    end_connection(&ladder, pbx, false);
    ladder.wait(Duration::from_secs(70));
    // Only a copy would fetch this response.
    b.responds(200);
    a.receives_nothing(3);
}

#[test]
fn the_response_to_a_hold_waits_for_a_pbx_behind_nat() {
    for (is_takeover, method, status) in [
        (true, "INVITE", 200),
        (false, "INVITE", 488),
        (false, "UPDATE", 200),
    ] {
        let ladder = Ladder::new(1, REGISTERING);
        let pbx = ladder
            .tcp("192.0.2.1")
            .account("office", "a long secret")
            .behind_nat()
            .registered();
        let a = pbx.calls(FAR);
        let b = ladder.udp("198.51.100.1").answers(a);
        a.request(method).media(HOLD).send();
        b.receives(method).responds(100);
        end_connection(&ladder, pbx, is_takeover);
        if is_takeover {
            b.receives(method);
        }
        b.responds(status);
        a.receives_nothing(if method == "INVITE" { 40 } else { 10 });
        pbx.registered();
        a.within(1).receives(status);
    }
}

#[test]
fn a_refusal_reaches_a_caller_behind_nat_that_has_registered_again() {
    let ladder = Ladder::new(1, REGISTERING);
    let pbx = ladder
        .tcp("192.0.2.1")
        .account("office", "a long secret")
        .behind_nat()
        .registered();
    let a = pbx.calls(FAR);
    let b = ladder.udp("198.51.100.1").is_called().responds(180);
    a.receives(180);
    pbx.disconnects();
    b.responds(486);
    a.receives_nothing(10);
    pbx.registered();
    a.within(3).receives(486);
}

#[test]
fn a_ringing_callee_that_stays_silent_after_a_takeover_is_called_anew() {
    let ladder = Ladder::new(1, PARTIES);
    let pbx = ladder
        .tcp("192.0.2.1")
        .with_invite_copies(InviteCopies::Ignored);
    let a = ladder.udp("198.51.100.1").calls(OURS);
    let first = pbx.is_called().responds(180);
    a.receives(180);
    ladder.take_over();
    first.receives_nothing(5).within(6).receives("CANCEL");
    let second = pbx.answers(a);
    assert_ne!(
        first.first().header("Call-ID"),
        second.first().header("Call-ID")
    );
    a.talks_with(second).hangs_up_on(second);
}

/// A PBX behind NAT that has registered over TCP, the leg of its caller, and its own, which rings.
fn ringing_behind_nat(ladder: &Ladder) -> (Peer<'_>, Leg<'_>, Leg<'_>) {
    let pbx = ladder
        .tcp("192.0.2.1")
        .account("office", "a long secret")
        .behind_nat()
        .registered();
    let a = ladder.udp("198.51.100.1").calls(OURS);
    let b = pbx.is_called().responds(180);
    (pbx, a.receives(180), b)
}

#[test]
fn an_agent_that_a_queue_is_calling_has_time_to_register_again() {
    let flow =
        "[[flow]]\nname = 'line'\nsteps = [{ queue = { targets = ['account:1'], ring = '60s' } }]";
    let ladder = Ladder::new(1, &format!("{REGISTERING}{flow}"));
    ladder.set("trunk pbx", "delivery.targets = ['flow:line']");
    let pbx = ladder
        .tcp("192.0.2.1")
        .account("office", "a long secret")
        .behind_nat()
        .registered();
    let a = ladder
        .udp("198.51.100.1")
        .calls(OURS)
        .receives(200)
        .sends("ACK");
    let b = pbx.is_called().responds(180);
    ladder.take_over();
    pbx.registered();
    b.receives_nothing(3).responds(200).receives("ACK");
    a.hangs_up_on(b);
}

#[test]
fn a_cancel_waits_for_a_ringing_pbx_that_registers_again() {
    for (is_takeover, away_s) in [(true, 6), (false, 6), (true, 62)] {
        let ladder = Ladder::new(1, REGISTERING);
        let (pbx, a, b) = ringing_behind_nat(&ladder);
        end_connection(&ladder, pbx, is_takeover);
        ladder.wait(Duration::from_millis(500));
        a.sends("CANCEL").receives(200).receives(487);
        b.receives_nothing(away_s);
        pbx.registered();
        b.within(1).receives("CANCEL").responds(200).responds(487);
        ladder.wait(Duration::from_secs(1));
        assert!(b.is_refusal_acknowledged());
    }
}

#[test]
fn a_successor_lets_an_inherited_cancel_wait_for_a_pbx() {
    let ladder = Ladder::new(1, REGISTERING);
    let (pbx, a, b) = ringing_behind_nat(&ladder);
    end_connection(&ladder, pbx, false);
    ladder.wait(Duration::from_millis(500));
    a.sends("CANCEL").receives(200).receives(487);
    ladder.take_over();
    b.receives_nothing(60);
    pbx.registered();
    b.within(1).receives("CANCEL").responds(200).responds(487);
}

#[test]
fn a_pbx_that_was_given_up_is_cancelled_when_it_returns_and_its_answer_is_ended() {
    let ladder = Ladder::new(1, REGISTERING);
    let (pbx, a, b) = ringing_behind_nat(&ladder);
    ladder.take_over();
    a.within(15).receives(480);
    b.receives_nothing(40);
    pbx.registered();
    b.within(1).receives("CANCEL").responds(200).responds(200);
    b.receives("ACK").receives("BYE").responds(200);
}

#[test]
fn a_ringing_pbx_that_registers_again_after_twelve_seconds_can_answer() {
    let ladder = Ladder::new(1, REGISTERING);
    let (pbx, a, b) = ringing_behind_nat(&ladder);
    // This takes three of those seconds.
    ladder.take_over();
    a.receives_nothing(9);
    pbx.registered();
    a.receives_nothing(5);
    b.answers(a).hangs_up_on(a);
}
