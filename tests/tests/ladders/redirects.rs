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

#[test]
fn listed_fields_of_a_302_pass_along_a_chain_and_a_lost_identity_is_recorded() {
    for (listed, passes) in [("'identity', 'X-Route'", true), ("'X-Route'", false)] {
        let ladder = redirecting(&format!("max_hops = 2, copy_headers = [{listed}]"));
        let [pbx, signer, router, carrier] =
            ["192.0.2.1", "198.51.100.1", "203.0.113.1", "203.0.113.2"].map(|at| ladder.udp(at));
        let caller = pbx.calls(NUMBER);
        signer
            .is_called()
            .response(302)
            .with("Contact: <sip:1@203.0.113.1>")
            .with("y: a.b.c;ppt=shaken")
            .with("Identity: d.e.f;ppt=div")
            .with("X-Route: old")
            .send();
        router
            .is_called()
            .response(302)
            .with("Contact: <sip:1@203.0.113.2>")
            .with("X-Route: new")
            .with("X-Unlisted: 1")
            .send();
        let callee = carrier.is_called();
        let invite = callee.first();
        assert_eq!(invite.headers("X-Route"), ["new"]);
        invite.lacks("X-Unlisted");
        caller.hangs_up_on(callee.answers(caller));
        if passes {
            assert_eq!(
                invite.headers("Identity"),
                ["a.b.c;ppt=shaken", "d.e.f;ppt=div"]
            );
            assert!(last_events(&ladder).is_empty());
        } else {
            invite.lacks("ppt=");
            assert_eq!(last_events(&ladder), ["redirect-header-dropped:Identity"]);
        }
    }
}

/// RFC 3261 §8.3, RFC 3966 §5.1.
#[test]
fn a_tel_contact_is_forwarded_as_a_number_without_the_fields_of_its_302() {
    let ladder = cluster(1);
    ladder.set(
        "trunk pbx",
        "delivery.targets = ['sip:192.0.2.1:5060']\nredirect.follow = true",
    );
    ladder.add(&format!("[[number]]\ne164 = '{NUMBER}'\ntrunk = 'pbx'"));
    let [pbx, carrier] = ["192.0.2.1", "198.51.100.1"].map(|at| ladder.udp(at));
    redirected([carrier, pbx], "<tel:+31612345678>").receives(480);
    assert_eq!(last_events(&ladder), ["redirect-untrusted"]);

    ladder.set(
        "trunk pbx",
        "redirect.untrusted = 'reauthorize'\nredirect.copy_headers = ['X-Route']",
    );
    for contact in [
        "<tel:+31-6-1234.5678>",
        "tel:+31612345678",
        "<tel:612345678;phone-context=+31>",
    ] {
        let caller = carrier.calls(NUMBER);
        pbx.is_called()
            .response(302)
            .with(&format!("Contact: {contact}"))
            .with("X-Route: free")
            .send();
        let callee = carrier.is_called().with("INVITE sip:+31612345678@");
        callee.first().lacks("X-Route");
        caller.hangs_up_on(callee.answers(caller));
    }
}
