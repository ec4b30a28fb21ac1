//! A PBX that challenges our requests (RFC 3261 §22.2).

use tests::ladder::Ladder;

use super::{NUMBER, cluster};

fn with_credentials() -> Ladder {
    let ladder = cluster(1);
    ladder.set(
        "trunk pbx",
        "delivery.targets = ['sip:192.0.2.1:5060']\ncredentials = { username = 'us', password = 'a-long-secret-4711' }",
    );
    ladder.add(&format!("[[number]]\ne164 = '{NUMBER}'\ntrunk = 'pbx'"));
    ladder
}

fn challenge(nonce: &str) -> String {
    format!("WWW-Authenticate: Digest realm=\"pbx\", nonce=\"{nonce}\"")
}

#[test]
fn a_called_pbx_gets_credentials_in_the_invite_and_after_a_takeover() {
    let ladder = with_credentials();
    let [pbx, carrier] = ["192.0.2.1", "198.51.100.1"].map(|at| ladder.udp(at));
    let caller = carrier.calls(NUMBER);
    let callee = pbx.is_called();
    callee.response(401).with(&challenge("one")).send();
    // Computed with Python's hashlib by RFC 2617 §3.2.2.1.
    callee
        .receives("INVITE")
        .with("response=\"e5ae716228f974146fc6f811880767f3\"")
        .answers(caller);
    ladder.take_over();
    caller.sends("BYE");
    callee.receives("BYE").with("nonce=\"one\"");
    callee.response(401).with(&challenge("two")).send();
    callee.receives("BYE").with("nonce=\"two\"").responds(200);
}

#[test]
fn a_calling_pbx_gets_credentials_in_its_dialog_and_a_carrier_never_does() {
    let ladder = with_credentials();
    let [pbx, carrier] = ["192.0.2.1", "198.51.100.1"].map(|at| ladder.udp(at));
    let caller = pbx.calls("+31612345678");
    carrier.answers(caller).sends("BYE");
    caller
        .receives("BYE")
        .response(401)
        .with(&challenge("one"))
        .send();
    caller.receives("BYE").with("username=\"us\"").responds(200);

    let caller = pbx.calls("+31612345678");
    carrier
        .is_called()
        .response(401)
        .with(&challenge("one"))
        .send();
    caller.receives(403);
}

#[test]
fn a_refused_password_is_sent_only_once() {
    let ladder = with_credentials();
    let [pbx, carrier] = ["192.0.2.1", "198.51.100.1"].map(|at| ladder.udp(at));
    let caller = carrier.calls(NUMBER);
    let callee = pbx.is_called();
    callee.response(401).with(&challenge("one")).send();
    callee
        .receives("INVITE")
        .response(401)
        .with(&challenge("two"))
        .send();
    caller.receives(403);
    let reason = ladder.record()["reason"].to_string();
    assert!(
        reason.contains("trunk pbx does not take the credentials"),
        "{reason}"
    );
}
