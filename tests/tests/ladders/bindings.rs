//! Several devices register with one account (RFC 3261 §10.3).

use tests::ladder::{Ladder, Peer, node_sip};

const NUMBER: &str = "+31201110001";

fn cluster(seed: u64) -> Ladder {
    let resources = "
        [[trunk]]
        name = 'shop'
        account = [{ username = 'shop-1', password = 'canary' }]
        access.bindings = 3
        [[number]]
        e164 = '+31201110001'
        trunk = 'shop'
        [[gateway]]
        name = 'carrier'
        targets = ['sip:198.51.100.1:5060']
        networks = ['198.51.100.1/32']";
    Ladder::new(seed, resources)
}

/// A device at an address registers this Contact.
fn device<'a>(ladder: &'a Ladder, at: &str, contact: &str) -> Peer<'a> {
    let device = ladder.udp(at).account("shop-1", "canary");
    device
        .register(600)
        .with(&format!("Contact: {contact}"))
        .send()
        .receives(200);
    device
}

#[test]
fn devices_are_called_in_turn_by_q_also_after_a_takeover() {
    let ladder = cluster(1);
    let carrier = ladder.udp("198.51.100.1");
    let first = device(&ladder, "192.0.2.1", "<sip:a@192.0.2.1>");
    let third = device(&ladder, "192.0.2.3", "<sip:c@192.0.2.3>;q=0.1");
    let second = device(&ladder, "192.0.2.2", "<sip:b@192.0.2.2>;q=0.5");
    let listed = first
        .register(600)
        .without("Contact")
        .send()
        .receives(200)
        .last();
    let contacts: Vec<_> = listed
        .headers("Contact")
        .iter()
        .map(|contact| contact.split('>').next().unwrap())
        .collect();
    assert_eq!(
        contacts,
        ["<sip:a@192.0.2.1", "<sip:b@192.0.2.2", "<sip:c@192.0.2.3"]
    );
    listed.has(";q=0.500");
    ladder.take_over();

    let a = carrier.calls(NUMBER);
    first.is_called().responds(480);
    let b = second.is_called().responds(180);
    a.receives(180);
    b.responds(480);
    let c = third.answers(a);
    a.talks_with(c).hangs_up_on(c);

    // A device that is busy or declines answers for the account.
    for status in [486, 603] {
        let a = carrier.calls(NUMBER);
        first.is_called().responds(status);
        a.receives(status);
        second.is_not_called();
    }

    first
        .register(0)
        .with("Contact: <sip:a@192.0.2.1>")
        .send()
        .receives(200)
        .last()
        .lacks("sip:a@")
        .has("sip:b@");
    second.answers(carrier.calls(NUMBER));
    first.is_not_called();
}

#[test]
fn a_call_follows_its_own_device_behind_nat_and_no_other() {
    let ladder = cluster(2);
    let desk = device(
        &ladder,
        "192.0.2.1:40001",
        "<sip:shop-1@10.0.0.2>;+sip.instance=\"<urn:uuid:1>\"",
    );
    let a = ladder.udp("198.51.100.1").calls(NUMBER);
    let b = desk
        .is_called()
        .response(200)
        .with("Contact: <sip:shop-1@10.0.0.2>")
        .send()
        .is_acknowledged_by(a);
    let other = device(
        &ladder,
        "192.0.2.9:40001",
        "<sip:shop-1@10.0.0.2>;+sip.instance=\"<urn:uuid:2>\"",
    );
    a.request("INVITE")
        .media("m=audio PORT RTP/AVP 8\na=sendonly")
        .send();
    b.receives("INVITE")
        .response(200)
        .with("Contact: <sip:shop-1@10.0.0.2>")
        .send()
        .is_acknowledged_by(a);

    let moved = device(
        &ladder,
        "192.0.2.1:40002",
        "<sip:shop-1@10.0.0.2>;+sip.instance=\"<urn:uuid:1>\"",
    );
    assert_eq!(
        moved
            .register(600)
            .without("Contact")
            .send()
            .receives(200)
            .last()
            .headers("Contact")
            .len(),
        2
    );
    other
        .register(600)
        .with("Contact: <sip:shop-1@10.0.0.2>;+sip.instance=\"<urn:uuid:2>\"")
        .send()
        .receives(200);
    a.sends("BYE").receives(200);
    b.receives_nothing(1);
    other.is_not_called();
    moved.receives("BYE");
}

/// RFC 3327 §5.2.
#[test]
fn an_edge_proxy_may_require_path() {
    let ladder = cluster(3);
    let [edge, carrier] = ["192.0.2.1", "198.51.100.1"].map(|at| ladder.udp(at));
    let register = edge
        .account("shop-1", "canary")
        .register(600)
        .with("Contact: <sip:a@10.0.0.2>");
    register
        .with("Path: <sip:192.0.2.1;lr>")
        .with("Require: path")
        .send()
        .receives(200)
        .last()
        .has("Path:");
    edge.answers(carrier.calls(NUMBER))
        .first()
        .has("Route: <sip:192.0.2.1;lr>");
    carrier
        .invite(NUMBER)
        .with("Require: path")
        .send()
        .receives(420);
}

/// RFC 5626 §5.3. Nothing listens at the device's Contact, so only its own connection reaches it.
#[test]
fn a_device_is_called_over_its_connection_to_another_home() {
    for node in 1..=3 {
        let ladder = cluster(7);
        let device = ladder
            .tls("192.0.2.1:5061")
            .to((node_sip(node), 443))
            .account("shop-1", "canary");
        device
            .register(600)
            .with("Contact: <sip:a@192.168.7.7:5061;transport=tls>")
            .send()
            .receives(200);
        let caller = ladder.udp("198.51.100.1").calls(NUMBER);
        let callee = device.is_called().responds(180);
        caller.receives(180);
        callee.answers(caller);
        caller.hangs_up_on(callee);

        // The caller does not wait for `timers.no_response`.
        device.disconnects();
        ladder.wait(std::time::Duration::from_secs(1));
        ladder
            .udp("198.51.100.1:5062")
            .calls(NUMBER)
            .within(1)
            .receives(480);
    }
}

/// RFC 3261 §12.2.1.1: the requests of a dialog do not depend on a binding.
#[test]
fn a_device_that_has_unregistered_gets_its_bye_over_its_connection_to_another_home() {
    const CONTACT: &str = "Contact: <sip:a@192.168.7.7:5061;transport=tls>";
    let ladder = cluster(7);
    let device = ladder
        .tls("192.0.2.1:5061")
        .to((node_sip(ladder.idle_node()), 443))
        .account("shop-1", "canary");
    device.register(600).with(CONTACT).send().receives(200);
    let caller = ladder.udp("198.51.100.1").calls(NUMBER);
    let callee = device.answers(caller);
    device.register(0).with(CONTACT).send().receives(200);
    callee.receives_nothing(1);
    caller.hangs_up_on(callee);
    assert_eq!(callee.last().source(), callee.first().source());
}

#[test]
fn a_pbx_that_is_down_and_registers_again_is_probed_at_once() {
    let ladder = cluster(1);
    ladder.set("trunk shop", "probe.interval = '30s'");
    let down = || ladder.at(1, |node| node.cluster().read(cluster::State::targets_down));
    let pbx = device(&ladder, "192.0.2.1", "<sip:a@192.0.2.1>").answers_by_itself(&[]);
    ladder.udp("198.51.100.1");
    ladder.wait(std::time::Duration::from_secs(150));
    assert_eq!(down(), 1);
    pbx.answers_by_itself(&["OPTIONS"])
        .register(600)
        .with("Contact: <sip:a@192.0.2.1>")
        .send()
        .receives(200);
    ladder.wait(std::time::Duration::from_secs(1));
    assert_eq!(down(), 0);
}

/// The rounds of the log that the cluster has made.
fn rounds(ladder: &Ladder) -> f64 {
    let of_node = |node| {
        let metrics = ladder.at(node, node::NodeHandle::metrics);
        tests::metrics::sum(&metrics, "banyan_log_rounds_total").expect("a node counts its rounds")
    };
    (1..=3).map(of_node).sum()
}

#[test]
fn refreshes_share_a_round_and_new_or_moved_bindings_do_not_wait() {
    for bindings in [1, 2] {
        let trunk = |number| {
            format!(
                "[[trunk]]
                 name = 'agent-{number}'
                 account = [{{ username = 'agent-{number}', password = 'canary' }}]
                 access.bindings = {bindings}
                "
            )
        };
        let ladder = Ladder::new(1, &(1..=100).map(trunk).collect::<String>());
        let phones_at = |port: u16| {
            let phone = |number| {
                let phone = ladder.udp(&format!("192.0.2.{number}:{port}"));
                phone.account(&format!("agent-{number}"), "canary")
            };
            (1..=100).map(phone).collect::<Vec<_>>()
        };
        // The phones register within a second.
        let rounds_for = |phones: &[Peer<'_>]| {
            let before = rounds(&ladder);
            let mut registers = Vec::new();
            for phone in phones {
                registers.push(phone.register(60).send());
                ladder.wait(std::time::Duration::from_millis(10));
            }
            for register in registers {
                register.receives(200);
            }
            rounds(&ladder) - before
        };
        let phones = phones_at(5060);
        let new = rounds_for(&phones);
        let refreshed = rounds_for(&phones);
        let moved = rounds_for(&phones_at(5062));
        println!("rounds: {new} new, {refreshed} refreshed, {moved} moved");
        // One round in 100 ms, and the nodes' own few.
        assert!(refreshed <= 15.0, "{refreshed}");
        assert!(new >= 80.0 && moved >= 80.0, "{new} and {moved}");
    }
}
