//! The limit and the pause of a PBX that a redirect server names.

use std::time::Duration;

use serde_json::json;
use tests::ladder::{Ladder, Leg, Peer};

use super::contact_centre::{NUMBER, RESOURCES, peers};

const EAST: &str = "192.0.2.61";
const WEST: &str = "192.0.2.62";

/// The trunk's target is a redirect server. Its PBX `east` has this target, and takes one call.
fn with_east_at(target: &str) -> Ladder {
    let ladder = Ladder::new(1, RESOURCES);
    let dns = ladder.outside();
    dns.host("east.example", EAST);
    dns.host("east.example.", EAST);
    dns.host("alias.example", EAST);
    dns.host("west.example", WEST);
    dns.srv("_sip._udp.pool.example", (1, 1), "east.example", 5060);
    dns.srv("_sip._udp.pool.example", (2, 1), "west.example", 5060);
    ladder.set(
        "trunk desk",
        "redirect = { follow = true, max_hops = 2, trusted = ['192.0.2.0/24', '::ffff:0:0/96', 'east.example', 'alias.example', 'pool.example'] }
        access.networks = ['192.0.2.0/24']
        account = [{ username = 'east', password = 'a-long-secret-4711' }]",
    );
    ladder.add(&format!(
        "member = [{{ name = 'east', trunk = 'desk', target = '{target}', concurrent = 1 }}]"
    ));
    ladder.wait(Duration::from_secs(2));
    ladder
}

fn redirected<'a>([carrier, server]: [Peer<'a>; 2], contacts: &str) -> Leg<'a> {
    let caller = carrier.calls(NUMBER);
    server
        .is_called()
        .response(302)
        .with(&format!("Contact: {contacts}"))
        .send();
    caller
}

#[test]
fn a_full_pbx_gets_no_call_in_any_spelling_of_its_address() {
    for target in ["sip:192.0.2.61", "sip:7@east.example:5060", "account:1"] {
        let ladder = with_east_at(target);
        let parties = peers(&ladder);
        let east = ladder
            .udp(EAST)
            .named("east")
            .account("east", "a-long-secret-4711")
            .registered();
        east.answers(redirected(parties, "<sip:7@alias.example>"));
        for contact in [
            "<sip:7@192.0.2.61>",
            "<sip:%37@192.0.2.61:5060;transport=TCP;x=y>",
            "<sip:7@[::ffff:192.0.2.61]>",
            "<sip:7@elsewhere.example;maddr=192.0.2.61>",
            "<sip:7@EAST.example.>",
            "<sip:7@alias.example:5060>",
        ] {
            redirected(parties, contact)
                .receives(486)
                .with("member.concurrent");
        }
        let neighbour = ladder.udp("192.0.2.61:5070");
        neighbour.answers(redirected(parties, "<sip:7@192.0.2.61:5070>"));
        east.is_not_called();
    }
}

#[test]
fn a_paused_or_full_pbx_is_skipped_for_the_next_contact_or_host() {
    for contacts in [
        "<sip:7@192.0.2.61>, <sip:7@192.0.2.62>",
        "<sip:7@pool.example>",
    ] {
        let ladder = with_east_at("sip:192.0.2.61");
        let parties = peers(&ladder);
        let [east, west] = [EAST, WEST].map(|at| ladder.udp(at));
        let caller = redirected(parties, contacts);
        let callee = east.is_called().responds(180);
        caller.receives(180);
        ladder.take_over();
        west.answers(redirected(parties, contacts));
        caller.hangs_up_on(callee.answers(caller));
        for (presence, pbx) in [("paused", west), ("ready", east)] {
            ladder
                .api()
                .post("/v1/presence/east", &json!({ "presence": presence }));
            pbx.answers(redirected(parties, contacts));
        }
    }
}

#[test]
fn a_pbx_that_redirects_a_call_is_free_for_the_next() {
    let ladder = with_east_at("sip:192.0.2.61");
    ladder.set(&format!("number {NUMBER}"), "delivery = ['member:east']");
    let [carrier, _] = peers(&ladder);
    let [east, west] = [EAST, WEST].map(|at| ladder.udp(at));
    west.answers(redirected([carrier, east], "<sip:7@192.0.2.62>"));
    east.answers(carrier.calls(NUMBER));
}

#[test]
fn keys_that_a_pbx_or_an_agent_ignores_get_warnings() {
    let ladder = with_east_at("sip:192.0.2.61");
    let ignored = |key: &str| {
        ladder
            .warnings()
            .concat()
            .contains(&format!("`{key}` has no effect"))
    };
    let keys = ["concurrent", "wrap_up", "retry"];
    ladder.set(
        "member east",
        "concurrent = 2\nwrap_up = '5s'\nretry = '5s'",
    );
    assert_eq!(keys.map(ignored), [false, true, true]);
    ladder.set("member east", "agent = true");
    assert_eq!(keys.map(ignored), [true, false, false]);
}

#[test]
fn an_agent_cannot_forward_a_call_to_a_full_member() {
    for contact in ["<sip:7@192.0.2.61>", "<sip:7@alias.example>"] {
        let ladder = with_east_at("sip:192.0.2.61");
        let parties = peers(&ladder);
        let east = ladder.udp(EAST);
        east.answers(redirected(parties, contact));
        ladder.add("member = [{ name = 'anna', trunk = 'desk', target = 'sip:anna@192.0.2.20', agent = true }]");
        ladder.set(&format!("number {NUMBER}"), "delivery = ['member:anna']");
        ladder
            .api()
            .post("/v1/presence/anna", &json!({ "presence": "ready" }));
        let caller = redirected(parties, contact);
        east.is_not_called();
        caller.receives(486);
    }
}

#[test]
fn the_next_host_of_a_name_follows_a_failed_redirect_of_the_first() {
    let ladder = with_east_at("sip:192.0.2.61");
    let [east, west, third] = [EAST, WEST, "192.0.2.63"].map(|at| ladder.udp(at));
    let caller = redirected(peers(&ladder), "<sip:7@pool.example>");
    east.is_called()
        .response(302)
        .with("Contact: <sip:7@192.0.2.63>")
        .send();
    third.is_called().responds(500);
    west.answers(caller);
}
