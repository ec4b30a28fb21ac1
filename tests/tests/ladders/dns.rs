//! The address of a target follows its DNS record when the TTL has passed.

use std::time::Duration;

use super::{NUMBER, cluster};

/// A ladder's records have a TTL of 2 s.
#[test]
fn fr30_a_name_is_resolved_again_after_its_ttl_and_kept_while_dns_is_down() {
    let ladder = cluster(1);
    let dns = ladder.outside();
    let [pbx, old, new] = ["192.0.2.1", "198.51.100.31", "198.51.100.32"].map(|at| ladder.udp(at));
    dns.host("carrier.example.com", "198.51.100.31");
    ladder.set(
        "gateway first",
        "targets = ['sip:carrier.example.com:5060']",
    );
    old.answers(pbx.calls(NUMBER));

    dns.host("carrier.example.com", "198.51.100.32");
    ladder.wait(Duration::from_millis(1_500));
    old.answers(pbx.calls(NUMBER));
    ladder.wait(Duration::from_millis(600));
    new.answers(pbx.calls(NUMBER));

    dns.stop_dns();
    ladder.wait(Duration::from_secs(10));
    new.answers(pbx.calls(NUMBER));
    old.is_not_called();
}

/// RFC 8767 §5. The name has no port, so each call needs NAPTR, SRV and address records.
#[test]
fn only_the_first_call_waits_for_silent_name_servers_and_a_successor_has_the_answers() {
    let ladder = cluster(1);
    let dns = ladder.outside();
    let [pbx, carrier] = ["192.0.2.1", "198.51.100.1"].map(|at| ladder.udp(at));
    dns.srv("_sip._udp.pbx.example.com", (10, 0), "a.example.com", 5060);
    dns.host("a.example.com", "192.0.2.1");
    ladder.set(
        "trunk pbx",
        "delivery.targets = ['srv:pbx.example.com']\nprobe.interval = '0s'",
    );
    ladder.add(&format!("[[number]]\ne164 = '{NUMBER}'\ntrunk = 'pbx'"));
    let wait_ms = || {
        let began = ladder.elapsed();
        let caller = carrier.calls(NUMBER);
        let callee = pbx.is_called();
        let waited = ladder.elapsed() - began;
        caller.hangs_up_on(callee.answers(caller));
        ladder.wait(Duration::from_secs(6));
        waited.as_millis()
    };
    wait_ms();
    dns.silence_dns();
    let waits = [wait_ms(), wait_ms(), wait_ms()];
    assert!(matches!(waits, [1_000..1_300, ..300, ..300]), "{waits:?}");
    ladder.take_over();
    let waits = [wait_ms(), wait_ms()];
    assert!(matches!(waits, [..1_300, ..300]), "{waits:?}");
}

#[test]
fn credentials_go_to_the_challenging_host_even_after_a_dns_change() {
    const CHALLENGE: &str = "WWW-Authenticate: Digest realm=\"carrier\", nonce=\"at-old\"";
    let ladder = cluster(1);
    let dns = ladder.outside();
    let [pbx, old, new] = ["192.0.2.1", "198.51.100.31", "198.51.100.32"].map(|at| ladder.udp(at));
    let rotate = || {
        dns.host("carrier.example.com", "198.51.100.32");
        ladder.wait(Duration::from_secs(3));
    };
    dns.host("carrier.example.com", "198.51.100.31");
    let gateway = "targets = ['sip:carrier.example.com:5060']\naccount = [{ username = 'us', password = 'a-long-secret-4711' }]";
    ladder.set("gateway first", gateway);
    pbx.calls(NUMBER);
    let callee = old.is_called().responds(100);
    rotate();
    callee.response(401).with(CHALLENGE).send();
    callee.receives("INVITE").with("nonce=\"at-old\"");
    // The successor has no response either, and sends that INVITE again.
    ladder.take_over();
    new.is_not_called();

    dns.host("carrier.example.com", "198.51.100.31");
    ladder.wait(Duration::from_secs(3));
    ladder.set("gateway first", "register = true");
    let register = old.receives("REGISTER");
    rotate();
    register.response(401).with(CHALLENGE).send();
    register.receives("REGISTER").with("nonce=\"at-old\"");
}
