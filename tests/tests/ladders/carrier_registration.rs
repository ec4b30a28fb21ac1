//! Banyan registers with a carrier.

use std::time::Duration;

use serde_json::Value;
use tests::ladder::{HOME, Ladder, Leg, Peer, node_sip};

const FAR: &str = "+493012345678";
const CUSTOMER: &str = "
[[trunk]]
name = 'pbx'
default_caller_id = '+31201234567'
access.networks = ['192.0.2.0/24']
delivery.targets = ['sip:192.0.2.1:5060']
probe.interval = '0s'
[[number]]
e164 = '+31201234567'
trunk = 'pbx'
";

/// Adds a gateway that registers at a target, with further keys.
fn add_gateway(ladder: &Ladder, target: &str, keys: &str) {
    ladder.add(&format!(
        "[[gateway]]\nname = 'carrier'\ntargets = ['{target}']\nregister = true\n\
         account = [{{ username = 'line-7', password = 'a long secret' }}]\n{keys}"
    ));
}

/// Two servers of `carrier.example`, of which the first is preferred.
fn two_servers(ladder: &Ladder) -> [Peer<'_>; 2] {
    let dns = ladder.outside();
    [
        (1, "a.example", "198.51.100.1"),
        (2, "b.example", "198.51.100.2"),
    ]
    .map(|(priority, host, address)| {
        dns.srv("_sip._udp.carrier.example", (priority, 1), host, 5060);
        dns.host(host, address);
        ladder.udp(address)
    })
}

fn registration(ladder: &Ladder) -> Value {
    ladder.api().get("/v1/registrations")["items"][0].clone()
}

fn via_host(request: Leg<'_>) -> String {
    request
        .last()
        .header("Via")
        .split([' ', ':'])
        .nth(1)
        .expect("a Via has a host")
        .to_owned()
}

#[test]
fn registrations_and_probes_come_from_the_floating_address_with_the_from_of_calls() {
    let ladder = Ladder::new(1, CUSTOMER);
    let carriers: Vec<_> = (1..=6)
        .map(|host| ladder.udp(&format!("198.51.100.{host}")))
        .collect();
    for (carrier, host) in carriers.iter().zip(1..) {
        ladder.add(&format!(
            "[[gateway]]\nname = 'carrier-{host}'\ntargets = ['sip:198.51.100.{host}']\nregister = true\n\
             probe.interval = '2s'\noutbound = {{ from_user = '{{account}}', from_domain = 'carrier.example' }}\n\
             account = [{{ username = 'line-{host}', password = 'a long secret' }}]"
        ));
        carrier
            .receives("REGISTER")
            .with(&format!("<sip:line-{host}@{HOME}:5060>"))
            .responds(200);
    }
    ladder.take_over();
    ladder.wait(Duration::from_secs(2));
    for (carrier, host) in carriers.iter().zip(1..) {
        carrier
            .last_probe()
            .unwrap()
            .has(&format!("UDP {HOME}:"))
            .has(&format!("From: <sip:line-{host}@carrier.example>"));
    }
}

#[test]
fn a_carrier_that_ignores_the_floating_address_gets_the_nodes_own_until_it_admits_that() {
    let ladder = Ladder::new(1, CUSTOMER);
    let carrier = ladder.udp("198.51.100.1");
    let own = node_sip(ladder.holder()).to_string();
    add_gateway(&ladder, "sip:198.51.100.1", "probe.interval = '0s'");
    let register = carrier.receives("REGISTER");
    assert_eq!(via_host(register), HOME.to_string());
    assert_eq!(via_host(register.within(5).receives("REGISTER")), own);
    register
        .with(&format!("<sip:line-7@{own}:5060>;expires=3600"))
        .responds(200);
    ladder.wait(Duration::from_secs(1));
    assert_eq!(registration(&ladder)["state"], "registered");

    assert_eq!(
        via_host(register.within(11).receives("REGISTER")),
        HOME.to_string()
    );
    register
        .with(&format!("<sip:line-7@{own}:5060>;expires=3600"))
        .responds(200);
    register
        .within(3)
        .receives("REGISTER")
        .with(&format!("<sip:line-7@{HOME}:5060>;expires=3600"));
    register.with(&format!("<sip:line-7@{own}:5060>;expires=0"));
}

#[test]
fn a_carrier_that_refuses_credentials_from_the_floating_address_keeps_the_binding_of_the_own() {
    let ladder = Ladder::new(1, CUSTOMER);
    let carrier = ladder.udp("198.51.100.1");
    let own = node_sip(ladder.holder()).to_string();
    add_gateway(&ladder, "sip:198.51.100.1", "probe.interval = '0s'");
    let register = carrier.receives("REGISTER");
    let refuse = || {
        assert_eq!(via_host(register), HOME.to_string());
        register
            .response(401)
            .with("WWW-Authenticate: Digest realm=\"carrier\", nonce=\"1\"")
            .send();
        register.receives("REGISTER").responds(403);
    };
    refuse();
    assert_eq!(via_host(register.within(61).receives("REGISTER")), own);
    register.responds(200).within(11).receives("REGISTER");
    refuse();
    assert_eq!(via_host(register.within(1).receives("REGISTER")), own);
    assert_eq!(registration(&ladder)["state"], "registered");
    register.responds(200);
    assert_eq!(via_host(register.within(3_500).receives("REGISTER")), own);
}

#[test]
fn only_the_second_503_of_a_registrar_leads_to_the_nodes_own_address() {
    let ladder = Ladder::new(1, CUSTOMER);
    let carrier = ladder.udp("198.51.100.1");
    let own = node_sip(ladder.holder()).to_string();
    add_gateway(&ladder, "sip:198.51.100.1", "probe.interval = '0s'");
    let register = carrier.receives("REGISTER");
    for expected in [HOME.to_string(), own] {
        register.responds(503).within(5).receives("REGISTER");
        assert_eq!(via_host(register), expected);
    }
}

#[test]
fn a_home_with_a_transport_that_its_node_lacks_backs_off_after_a_refusal() {
    let ladder = Ladder::configured(1, CUSTOMER, |mut config| {
        config
            .listen
            .retain(|(transport, _)| *transport == trunk::Transport::Udp);
        config
    });
    let carrier = ladder.tcp("198.51.100.1");
    add_gateway(
        &ladder,
        "sip:198.51.100.1;transport=tcp",
        "probe.interval = '0s'",
    );
    carrier.receives("REGISTER").responds(403);
    ladder.wait(Duration::from_secs(20));
    assert_eq!(registration(&ladder)["state"], "failed");
}

#[test]
fn a_registrar_that_fails_a_call_is_left_for_the_next() {
    let ladder = Ladder::new(1, CUSTOMER);
    let [first, second] = two_servers(&ladder);
    add_gateway(
        &ladder,
        "sip:carrier.example;transport=udp",
        "probe.interval = '0s'",
    );
    first.receives("REGISTER").responds(200);
    ladder.wait(Duration::from_secs(60));
    let a = ladder.udp("192.0.2.1").calls(FAR);
    second.within(5).is_called().responds(403);
    a.next();
    let register = second.within(10).receives("REGISTER");
    assert_eq!(registration(&ladder)["state"], "failed");
    register.responds(200);
    ladder.wait(Duration::from_secs(1));
    assert_eq!(registration(&ladder)["state"], "registered");

    // A successor stays at the server that has the binding.
    ladder.take_over();
    second.receives("REGISTER");
}

#[test]
fn a_registrar_that_fails_only_its_probes_is_left_too() {
    let ladder = Ladder::new(1, CUSTOMER);
    let [first, second] = two_servers(&ladder);
    first.answers_by_itself(&["OPTIONS", "REGISTER"]);
    add_gateway(
        &ladder,
        "sip:carrier.example;transport=udp",
        "probe.interval = '2s'",
    );
    ladder.wait(Duration::from_secs(60));
    assert!(second.last_probe().is_none());
    first.answers_by_itself(&["REGISTER"]);
    second.within(20).receives("REGISTER");
}

#[test]
fn the_server_that_has_our_binding_is_admitted_after_a_change_in_dns() {
    let ladder = Ladder::new(1, CUSTOMER);
    let pbx = ladder.udp("192.0.2.1");
    let old = ladder.udp("198.51.100.1");
    ladder.outside().host("carrier.example", "198.51.100.1");
    add_gateway(&ladder, "sip:carrier.example:5060", "probe.interval = '0s'");
    old.receives("REGISTER").responds(200);
    ladder.outside().host("carrier.example", "198.51.100.2");
    ladder.wait(Duration::from_secs(10));
    pbx.answers(old.calls("+31201234567"));
}

/// RFC 5626 §4.5: the binding went with its connection, although a probe opens another at once.
#[test]
fn a_closed_connection_is_registered_again_when_a_probe_has_replaced_it() {
    let ladder = Ladder::new(1, "[[tenant]]\nname = 'a'");
    let carrier = ladder
        .tcp("198.51.100.1")
        .answers_by_itself(&["OPTIONS", "REGISTER"]);
    ladder.add(
        "[[gateway]]
        name = 'carrier'
        targets = ['sip:198.51.100.1:5060;transport=tcp']
        register = true
        probe.interval = '1s'
        account = [{ username = 'line-7', password = 'a long secret' }]",
    );
    let registers = || {
        ladder.wait(Duration::from_secs(30));
        let counted = |node| ladder.at(node, |running| running.metrics());
        let count = |text: String| {
            text.lines().find_map(|line| {
                line.strip_prefix("banyan_carrier_registers_total ")?
                    .parse::<u64>()
                    .ok()
            })
        };
        (1..=3).filter_map(|node| count(counted(node))).sum::<u64>()
    };
    assert_eq!(registers(), 1);
    for expected in [2, 3] {
        carrier.disconnects();
        assert_eq!(registers(), expected);
    }
}

#[test]
fn a_call_through_the_second_account_keeps_its_credentials_after_a_takeover() {
    let ladder = Ladder::new(1, CUSTOMER);
    let [pbx, carrier] = ["192.0.2.1", "198.51.100.1"].map(|at| ladder.udp(at));
    ladder.add(
        "[[gateway]]\nname = 'carrier'\ntargets = ['sip:198.51.100.1']\nregister = true\nprobe.interval = '0s'\n\
         account = [{ username = 'line-7', password = 'a long secret' }, { username = 'line-8', password = 'another secret' }]",
    );
    for _ in 0..2 {
        let register = carrier.receives("REGISTER");
        let is_second = register.last().header("To").contains("line-8");
        register.responds(if is_second { 200 } else { 403 });
    }
    ladder.wait(Duration::from_secs(1));
    let caller = pbx.calls(FAR);
    let callee = carrier
        .is_called()
        .response(407)
        .with("Proxy-Authenticate: Digest realm=\"carrier\", nonce=\"1\"")
        .send()
        .receives("INVITE")
        .with("username=\"line-8\"")
        .answers(caller);
    ladder.take_over();
    caller.sends("BYE").receives(200);
    callee.receives("BYE").with("username=\"line-8\"");
}
