//! `maddr`, header fields and dead hosts in the Contacts of a redirect.

use std::time::Duration;

use tests::ladder::{Ladder, Leg, Peer};
use tests::record::Record;

use super::{NUMBER, cluster};

/// The first gateway is a redirect server.
fn redirecting(settings: &str) -> Ladder {
    let ladder = cluster(1);
    ladder.set(
        "gateway first",
        &format!("redirect = {{ follow = true, trusted = ['203.0.113.0/28'], {settings} }}"),
    );
    ladder
}

fn redirected<'a>([pbx, server]: [Peer<'a>; 2], contacts: &str) -> Leg<'a> {
    let caller = pbx.calls(NUMBER);
    server
        .is_called()
        .response(302)
        .with(&format!("Contact: {contacts}"))
        .send();
    caller
}

fn last_events(ladder: &Ladder) -> Vec<String> {
    ladder.wait(Duration::from_secs(1));
    let record = Record(ladder.records().pop().expect("a call has ended"));
    record.events().into_iter().map(str::to_owned).collect()
}

/// RFC 3261 §19.1.1.
#[test]
fn maddr_is_called_and_judged_in_place_of_the_host() {
    let ladder = redirecting("deny = ['203.0.113.2']");
    let [pbx, server, trusted, denied, stranger] = [
        "192.0.2.1",
        "198.51.100.1",
        "203.0.113.1",
        "203.0.113.2",
        "203.0.113.99",
    ]
    .map(|at| ladder.udp(at));
    let contacts = "<sip:1@203.0.113.1;maddr=203.0.113.99>, <sip:1@203.0.113.1;maddr=203.0.113.2>, \
        <sip:1@elsewhere.example;maddr=203.0.113.1>";
    let caller = redirected([pbx, server], contacts);
    trusted
        .is_called()
        .with("INVITE sip:1@elsewhere.example;maddr=203.0.113.1 ")
        .answers(caller);
    denied.is_not_called();
    stranger.is_not_called();
}

#[test]
fn a_passport_reaches_the_callee_and_a_dropped_field_is_recorded() {
    let passport = "p".repeat(700);
    for (setting, passes) in [("honour", true), ("drop", false)] {
        let ladder = redirecting(&format!("embedded_headers = '{setting}'"));
        let [pbx, server] = ["192.0.2.1", "198.51.100.1"].map(|at| ladder.udp(at));
        let carrier = ladder.tcp("203.0.113.1");
        let contact =
            format!("<sip:1@203.0.113.1;transport=tcp?Identity={passport}&From=sip:bank>");
        let caller = redirected([pbx, server], &contact);
        let callee = carrier.is_called();
        assert_eq!(callee.first().header("Identity") == passport, passes);
        caller.hangs_up_on(callee.answers(caller));
        let dropped = [
            "redirect-header-dropped:From",
            "redirect-header-dropped:Identity",
        ];
        assert_eq!(last_events(&ladder), dropped[..if passes { 1 } else { 2 }]);
    }
}

#[test]
fn a_silent_contact_is_skipped_until_it_responds_unless_it_is_the_last_target() {
    let ladder = redirecting("max_hops = 1");
    let [pbx, server, live] = ["192.0.2.1", "198.51.100.1", "203.0.113.2"].map(|at| ladder.udp(at));
    let wait_ms = |callee: Peer<'_>| {
        let began = ladder.elapsed();
        let caller = redirected(
            [pbx, server],
            "<sip:1@203.0.113.1>, <sip:1@203.0.113.2>;q=0.5",
        );
        let leg = callee.within(10).is_called();
        let waited = ladder.elapsed() - began;
        caller.hangs_up_on(leg.answers(caller));
        waited.as_millis()
    };
    assert!(wait_ms(live) >= 4_000);
    assert!(wait_ms(live) < 500);
    assert_eq!(last_events(&ladder), ["redirect-skipped"]);
    ladder.wait(Duration::from_secs(100));
    assert!(wait_ms(live) < 500);

    let recovered = ladder.udp("203.0.113.1");
    ladder.set("gateway second", "prefixes = ['+44']");
    let caller = redirected([pbx, server], "<sip:1@203.0.113.1>");
    caller.hangs_up_on(recovered.answers(caller));
    assert!(wait_ms(recovered) < 500);
}

#[test]
fn a_silent_contact_is_called_again_once_it_responds_to_options() {
    let ladder = redirecting("max_hops = 1");
    let [pbx, server, live] = ["192.0.2.1", "198.51.100.1", "203.0.113.2"].map(|at| ladder.udp(at));
    let call = || {
        redirected(
            [pbx, server],
            "<sip:1@203.0.113.1>, <sip:1@203.0.113.2>;q=0.5",
        )
    };
    live.within(10).answers(call());
    let recovered = ladder.udp("203.0.113.1");
    ladder.wait(Duration::from_secs(6));
    recovered.answers(call());
}
