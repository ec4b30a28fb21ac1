//! PS: a redirect server that chooses the PBX.

use std::time::Duration;

use serde_json::json;
use tests::ladder::{DOMAIN, Ladder, Leg, Peer, node_sip};

use super::{assert_has, carrier, seconds};

pub(super) const TOLL_FREE: &str = "+80032555939";
pub(super) const FIRST: &str = "<sip:12035554433@192.0.2.61>";
const SECOND: &str = "<sip:12065551201@192.0.2.62>";
const UNTRUSTED: &str = "<sip:12035554433@198.51.100.77>";

/// The carrier, the redirect server and the two trusted PBXs.
pub(super) struct Peers<'a> {
    pub(super) carrier: Peer<'a>,
    pub(super) server: Peer<'a>,
    pub(super) first: Peer<'a>,
    pub(super) second: Peer<'a>,
}

impl<'a> Peers<'a> {
    pub(super) fn of(ladder: &'a Ladder) -> Peers<'a> {
        let [server, first, second] =
            ["192.0.2.60", "192.0.2.61", "192.0.2.62"].map(|at| ladder.udp(at));
        Peers {
            carrier: carrier(ladder),
            server,
            first,
            second,
        }
    }

    /// The carrier calls, and the server responds with 302 and this Contact. Returns the carrier's leg.
    #[track_caller]
    pub(super) fn redirected(&self, contact: &str) -> Leg<'a> {
        self.redirected_by(302, contact)
    }

    #[track_caller]
    fn redirected_by(&self, status: u16, contact: &str) -> Leg<'a> {
        let a = self.carrier.calls(TOLL_FREE);
        self.server
            .is_called()
            .response(status)
            .with(&format!("Contact: {contact}"))
            .send();
        a
    }
}

#[test]
fn ps1_ps2_ps3_ps7_ps8_ps9_ps19_ps21_the_worked_example() {
    let ladder = Ladder::example("portasip");
    let peers = Peers::of(&ladder);
    for (contact, pbx) in [(FIRST, peers.first), (SECOND, peers.second)] {
        let a = peers.carrier.calls("80032555939");
        let asked = peers.server.is_called();
        assert_eq!(asked.first().uri(), "sip:+80032555939@192.0.2.60:5060");
        asked
            .response(302)
            .with(&format!("Contact: {contact}"))
            .send();
        let b = pbx.is_called().responds(180);
        assert_eq!(format!("<{}>", b.first().uri()), contact);
        a.receives(180);
        ladder.wait(seconds(5));
        assert!(asked.is_refusal_acknowledged());
        b.answers(a);
        ladder.wait(Duration::from_millis(19_500));
        a.hangs_up_on(b);
    }
    let records = ladder.records();
    assert_eq!(records.len(), 2);
    for (record, pbx) in records.iter().zip(["192.0.2.61", "192.0.2.62"]) {
        // 20 s at 0.03 a minute.
        let fields = ["trunk", "direction", "tariff", "amount", "redirect_verdict"]
            .map(|name| &record[name]);
        assert_eq!(fields, ["easycall", "in", "toll-free", "0.01", "trusted"]);
        assert_has(&record["redirect_server"], "192.0.2.60");
        assert_has(&record["redirected_to"], pbx);
        assert_has(&record["redirect_rule"], pbx);
    }
}

#[test]
fn ps4_a_trusted_domain_is_called_at_its_present_address() {
    let ladder = Ladder::example("portasip");
    ladder.set("trunk easycall", "redirect.trusted = ['pbx.example.com']");
    let peers = Peers::of(&ladder);
    for (address, pbx) in [("192.0.2.61", peers.first), ("192.0.2.62", peers.second)] {
        ladder.outside().host("pbx.example.com", address);
        ladder.wait(seconds(3));
        pbx.answers(peers.redirected("<sip:desk@pbx.example.com:5060>"));
    }
    peers.redirected("<sip:desk@pbx.example.com:5060;maddr=192.0.2.61>");
    peers.first.is_not_called();
}

#[test]
fn ps5_an_untrusted_contact_is_authorised_and_billed_as_a_new_call() {
    let ladder = Ladder::example("portasip");
    let peers = Peers::of(&ladder);
    let untrusted = ladder.udp("198.51.100.77");
    let a = peers.redirected(UNTRUSTED);
    let b = peers.carrier.answers(a);
    assert_eq!(b.first().user(), "+12035554433");
    ladder.wait(Duration::from_millis(29_500));
    a.hangs_up_on(b);
    let records = ladder.records();
    let forwarded = records
        .iter()
        .find(|record| record["direction"] == "forward")
        .expect("a second record");
    // 30 s at 0.02 a minute.
    assert_eq!(
        (&forwarded["trunk"], &forwarded["amount"]),
        (&json!("easycall"), &json!("0.01"))
    );

    peers
        .redirected("<sip:+88213000000@198.51.100.77>")
        .receives(480);
    ladder.set("trunk easycall", "destinations.deny_prefixes = ['+1203']");
    peers.redirected(UNTRUSTED).receives(480);
    assert_has(&ladder.record()["reason"], "destinations.deny_prefixes");
    peers.carrier.is_not_called();
    untrusted.is_not_called();
}

#[test]
fn ps6_ps11_only_an_account_with_the_policy_follows_redirects() {
    let ladder = Ladder::example("portasip");
    ladder.add("[[trunk]]\nname = 'other'\ndelivery.targets = ['sip:192.0.2.60:5060']\n[[number]]\ne164 = '+80032555940'\ntrunk = 'other'");
    let peers = Peers::of(&ladder);
    let a = peers.carrier.calls("+80032555940");
    peers
        .server
        .is_called()
        .response(302)
        .with(&format!("Contact: {FIRST}"))
        .send();
    a.receives(480);
    peers.first.is_not_called();
    peers.first.answers(peers.redirected(FIRST));
    ladder.set("trunk easycall", "redirect.follow = false");
    peers.redirected(FIRST).receives(480);
}

#[test]
fn ps10_a_change_of_the_trusted_list_applies_to_the_next_call_on_every_node() {
    let ladder = Ladder::example("portasip");
    let peers = Peers::of(&ladder);
    let third = ladder.udp("192.0.2.63");
    ladder.set(
        "trunk easycall",
        "redirect = { trusted = ['192.0.2.63'], untrusted = 'reject' }",
    );
    for node in 1..=3 {
        peers.carrier.to((node_sip(node), 5060));
        third.answers(peers.redirected("<sip:desk@192.0.2.63>"));
        peers.redirected(FIRST).receives(480);
    }
}

#[test]
fn ps12_contacts_are_tried_by_q_and_each_is_checked() {
    let ladder = Ladder::example("portasip");
    let peers = Peers::of(&ladder);
    let untrusted = ladder.udp("198.51.100.77");
    let a = peers.redirected(&format!(
        "{FIRST};q=0.2, <sip:desk@198.51.100.77>;q=0.5, {SECOND};q=0.9"
    ));
    let b = peers.second.is_called();
    peers.first.is_not_called();
    b.responds(503);
    peers.first.answers(a);
    untrusted.is_not_called();
}

#[test]
fn ps13_a_chain_of_redirects_stops_at_the_limit() {
    let ladder = Ladder::example("portasip");
    let peers = Peers::of(&ladder);
    let twice = || {
        let a = peers.redirected(FIRST);
        peers
            .first
            .is_called()
            .response(302)
            .with(&format!("Contact: {SECOND}"))
            .send();
        a
    };
    twice().receives(480);
    peers.second.is_not_called();
    ladder.set("trunk easycall", "redirect.max_hops = 2");
    peers.second.answers(twice());
}

#[test]
fn ps14_private_denied_and_invalid_contacts_are_refused_unless_trusted() {
    let ladder = Ladder::example("portasip");
    ladder.set("trunk easycall", "redirect.deny = ['198.51.100.77']");
    let peers = Peers::of(&ladder);
    let private = ladder.udp("192.168.1.5");
    for contact in [
        "<sip:12035554433@192.168.1.5>",
        UNTRUSTED,
        "<sip:@@>",
        "<mailto:desk@example.com>",
    ] {
        peers.redirected(contact).receives(480);
    }
    private.is_not_called();
    peers.carrier.is_not_called();
    // The deviation: the cluster's own domain means a forward.
    peers
        .carrier
        .answers(peers.redirected(&format!("<sip:+12035554433@{DOMAIN}>")));
    ladder.set("trunk easycall", "redirect.trusted = ['192.168.1.0/24']");
    private.answers(peers.redirected("<sip:12035554433@192.168.1.5>"));
}

#[test]
fn ps15_embedded_headers_are_dropped_unless_they_are_honoured() {
    let ladder = Ladder::example("portasip");
    let peers = Peers::of(&ladder);
    let invite = || {
        peers
            .first
            .answers(
                peers.redirected("<sip:desk@192.0.2.61?X-Queue=7&Route=%3Csip:198.51.100.77%3E>"),
            )
            .first()
    };
    invite().lacks("X-Queue").lacks("198.51.100.77");
    ladder.set("trunk easycall", "redirect.embedded_headers = 'honour'");
    invite().has("X-Queue: 7").lacks("198.51.100.77");
}

#[test]
fn ps16_ps23_a_silent_server_fails_over_and_a_stop_code_does_not() {
    let ladder = Ladder::example("portasip");
    ladder.set(
        "trunk easycall",
        "delivery.failover = ['sip:192.0.2.62:5060']",
    );
    let peers = Peers::of(&ladder);
    for status in [486, 603] {
        let a = peers.redirected(&format!("{FIRST};q=0.9, {SECOND};q=0.5"));
        peers.first.is_called().responds(status);
        a.receives(status);
    }
    peers.second.is_not_called();
    let a = peers.carrier.calls(TOLL_FREE);
    peers.server.is_called();
    peers.second.within(5).answers(a);
}

#[test]
fn ps17_a_redirect_after_ringing_is_followed_only_if_the_trunk_allows_it() {
    let ladder = Ladder::example("portasip");
    let peers = Peers::of(&ladder);
    let rings_and_redirects = || {
        let a = peers.carrier.calls(TOLL_FREE);
        let b = peers.server.is_called().responds(180);
        a.receives(180);
        b.response(302).with(&format!("Contact: {FIRST}")).send();
        a
    };
    rings_and_redirects().receives(480);
    peers.first.is_not_called();
    ladder.set("trunk easycall", "redirect.after_progress = 'continue'");
    peers.first.answers(rings_and_redirects());
}

#[test]
fn ps18_300_and_301_are_followed_and_305_and_380_refused() {
    let ladder = Ladder::example("portasip");
    let peers = Peers::of(&ladder);
    for status in [300, 301] {
        peers.first.answers(peers.redirected_by(status, FIRST));
    }
    for status in [305, 380] {
        peers.redirected_by(status, FIRST).receives(480);
    }
    peers.first.is_not_called();
}

#[test]
fn ps20_a_trusted_redirect_holds_one_slot_and_a_forward_also_one_of_its_account() {
    let ladder = Ladder::example("portasip");
    ladder.add("[[trunk]]\nname = 'forwards'\nprofile = 'portasip'\ndefault_caller_id = '+80032555939'\nlimits.concurrent = 1");
    ladder.set(
        "trunk easycall",
        "limits.concurrent = 3\nredirect.reauthorize_as = 'forwards'",
    );
    let peers = Peers::of(&ladder);
    peers.first.answers(peers.redirected(FIRST));
    peers.carrier.answers(peers.redirected(UNTRUSTED));
    let second_forward = peers.redirected(UNTRUSTED).next().expect("a response");
    assert!(second_forward.name() >= "400", "{second_forward:?}");
    peers.first.answers(peers.redirected(FIRST));
    peers.carrier.calls(TOLL_FREE).receives(486);
}

/// The node dies at each of the first milliseconds after the 302.
#[test]
fn ps22_a_node_that_dies_after_the_302_leads_to_one_invite_at_most() {
    for delay in (0..24).step_by(3) {
        let ladder = Ladder::example("portasip");
        let peers = Peers::of(&ladder);
        let a = peers.redirected(&format!("{FIRST};q=0.9, {SECOND};q=0.5"));
        ladder.wait(Duration::from_millis(delay));
        ladder.kill(ladder.holder());
        match peers.first.within(4).next_call() {
            Some(b) => {
                b.responds(200).within(5).receives("ACK");
                a.within(5).receives(200).sends("ACK");
            }
            None => assert!(
                a.within(40)
                    .next()
                    .is_some_and(|message| message.name() >= "400"),
                "after {delay} ms"
            ),
        }
        peers.first.is_not_called();
        peers.second.is_not_called();
    }
}
