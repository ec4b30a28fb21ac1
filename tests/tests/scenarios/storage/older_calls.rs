//! The calls in the data directories of releases from 0.4 on (`tests/data`) continue where their node was killed.

use std::collections::VecDeque;
use std::iter;

use serde_json::{Value, json};
use simulation::parties::agent::{Agent, Message};
use tests::loopback::LoopbackBlock;
use tests::node::Node;
use tests::peers::{self, Running};
use tests::{http, netns, wait};

use crate::scenarios::storage::older_data::{Sample, compare, get_json};

/// The SIP addresses that the stored calls have.
const NODE: &str = "127.0.27.1:5060";
const CARRIER: &str = "127.0.27.20:5060";
const CLINIC: &str = "127.0.27.21:5060";
const DESKS: &str = "127.0.27.23:5060";

/// The first call of the transfer, whose callee has sent REFER, and the call to the target, which rings.
const TRANSFERRED: &str = "00000122c529e7b1";
const TRANSFER_TARGET: &str = "00000122c529e7b2";
/// The call that the API has placed, and the call to its second target.
const PLACED: &str = "00000122c529e7a2";
const PLACED_TARGET: &str = "00000122c529e7a3";
/// The call that occupies the only channel of the trunk `desks`, and the two callers who wait for it.
const SERVED: &str = "00000122c529e7ab";
const QUEUED: [(&str, &str); 2] = [
    ("00000122c529e7ac", "+31612349991"),
    ("00000122c529e7ad", "+31612349992"),
];
/// In the data of 0.5: a call whose tenant was deleted, and one between two tenants.
const OF_DELETED_TENANT: &str = "00000222d353c4e0";
const BETWEEN_TENANTS: &str = "00000222d353c4e1";
/// In the data of 0.6: a call on hold whose tariff has a margin, a call to a group's PBX, an agent's call, and the caller who
/// waits for that agent.
const RESOLD: &str = "00000322e2399f10";
const WITH_MEMBER: &str = "00000322e2399f11";
const WITH_AGENT: &str = "00000322e2399f12";
const AWAITS_AGENT: &str = "00000322e2399f13";
/// The members of that release's groups.
const CENTRE: &str = "127.0.27.52:5060";

#[test]
fn a_half_transferred_call_of_the_fourth_release_is_completed() {
    netns::isolate();
    let carrier = Peer::bind(CARRIER);
    let transferor = Peer::bind(CLINIC);
    let sample = open("fourth", &[TRANSFERRED, TRANSFER_TARGET]);
    let node = &sample.nodes[0];

    let legs = &sample.expected["more"]["up"]["Transferring"];
    let text = |pointer: &str| {
        legs.pointer(pointer)
            .and_then(Value::as_str)
            .expect("it was recorded")
    };
    carrier.answer(text("/far/asked/0"), text("/far/local"));
    carrier.receive("ACK ", &[text("/far/call_id")]);
    let call_id = text("/transferor/call_id");
    transferor.receive("NOTIFY ", &[call_id, "\r\n\r\nSIP/2.0 200"]);
    transferor.receive("BYE ", &[call_id]);

    hang_up(node, TRANSFERRED);
    let events = await_cdr(node, TRANSFERRED)["events"].clone();
    assert!(
        events
            .as_array()
            .expect("a list")
            .contains(&json!("transferred")),
        "{events}"
    );
    let target = await_cdr(node, TRANSFER_TARGET);
    assert_eq!(target["linked_id"], TRANSFERRED);
    assert_eq!(target["canonical_number"], "+33612340010");
    // One increment of an hour at 0.01 a minute.
    assert_eq!(target["amount"], "0.6");
}

#[test]
fn a_placed_call_of_the_fourth_release_keeps_its_key_and_both_parties() {
    netns::isolate();
    let carrier = Peer::bind(CARRIER);
    let agent = Peer::bind(CLINIC);
    let sample = open("fourth", &[PLACED, PLACED_TARGET]);
    let node = &sample.nodes[0];

    let order =
        json!({ "trunk": "clinic", "from": format!("sip:agent@{CLINIC}"), "to": "+33612340004" });
    let headers = "Content-Type: application/json\r\nIdempotency-Key: sample-key\r\n";
    let repeated = http::request_with(
        node.http(),
        "POST",
        "/v1/calls",
        headers,
        &order.to_string(),
    );
    let repeated: Value = serde_json::from_str(&repeated.expect("a response").body).expect("JSON");
    assert_eq!(repeated["id"], PLACED, "{repeated}");

    hang_up(node, PLACED);
    let legs = &sample.expected["more"]["up"]["Placed"];
    agent.receive(
        "BYE ",
        &[legs["agent"]["call_id"].as_str().expect("it was recorded")],
    );
    carrier.receive(
        "BYE ",
        &[legs["far"]["call_id"].as_str().expect("it was recorded")],
    );
    let target = await_cdr(node, PLACED_TARGET);
    assert_eq!(target["linked_id"], PLACED);
    assert_eq!(target["amount"], "0.6");
}

#[test]
fn queued_callers_of_the_fourth_release_are_served_in_their_order() {
    netns::isolate();
    let _carrier = Peer::bind(CARRIER);
    let desks = Peer::bind(DESKS);
    let sample = open("fourth", &[SERVED, QUEUED[0].0, QUEUED[1].0]);
    let node = &sample.nodes[0];

    let mut served = SERVED;
    for (call, caller) in QUEUED {
        hang_up(node, served);
        let (dialog, invite) = desks.receive("INVITE sip:desk@", &[]);
        assert!(
            invite.header("From").contains(caller),
            "{caller} is next:\n{invite:?}"
        );
        desks.0.lock().agent.respond(dialog, 200);
        desks.receive("ACK ", &[invite.header("Call-ID")]);
        served = call;
    }
}

#[test]
fn calls_of_the_fifth_release_are_billed_to_their_tenants() {
    netns::isolate();
    let sample = open("fifth", &[OF_DELETED_TENANT, BETWEEN_TENANTS]);
    let node = &sample.nodes[0];
    for (call, tenant) in [
        (OF_DELETED_TENANT, "kiosk@2"),
        (BETWEEN_TENANTS, "bakery@2"),
    ] {
        hang_up(node, call);
        let cdr = await_cdr(node, call);
        assert_eq!(cdr["tenant_id"], tenant);
        assert_eq!(cdr["amount"], "0.6");
    }
}

#[test]
fn calls_of_the_sixth_release_keep_their_margin_members_and_queue() {
    netns::isolate();
    let centre = Peer::bind(CENTRE);
    let sample = open("sixth", &[RESOLD, WITH_MEMBER, WITH_AGENT, AWAITS_AGENT]);
    let node = &sample.nodes[0];

    hang_up(node, RESOLD);
    let cdr = await_cdr(node, RESOLD);
    // One increment of an hour at 0.02 a minute, plus 25 % and 0.001 a minute.
    assert_eq!(cdr["amount"], "1.56");
    assert_eq!(cdr["band"], "peak");

    hang_up(node, WITH_MEMBER);
    assert_eq!(await_cdr(node, WITH_MEMBER)["answered_by"], "main");

    let presence = get_json(node, "/v1/presence?group=advisers");
    let activity_of = |name: &str| {
        let members = presence["items"].as_array().expect("a list");
        let member = members.iter().find(|member| member["name"] == name);
        member.expect("it is in the group")["activity"].clone()
    };
    assert_eq!(
        ["ready", "paused", "absent"].map(activity_of),
        ["talking", "paused", "logged-out"]
    );
    hang_up(node, WITH_AGENT);
    let (dialog, invite) = centre.receive("INVITE sip:ready@", &["+3237770013"]);
    centre.0.lock().agent.respond(dialog, 200);
    centre.receive("ACK ", &[invite.header("Call-ID")]);
    hang_up(node, AWAITS_AGENT);
    let cdr = await_cdr(node, AWAITS_AGENT);
    assert_eq!(cdr["answered_by"], "ready");
    assert_eq!(cdr["queues"][0]["name"], "advice");
}

/// Starts the killed node at its SIP address, and asserts that it lists these calls as the release did.
fn open(release: &str, calls: &[&str]) -> Sample {
    let sample = Sample::start(release, "killed", 1, with_own_http_address);
    let recorded = sample.expected["calls"]
        .as_array()
        .expect("calls were up at the kill");
    let mut lost = Vec::new();
    for id in calls {
        let then = recorded
            .iter()
            .find(|call| call["id"] == *id)
            .expect("the call was recorded");
        compare(
            id,
            then,
            Some(&get_json(&sample.nodes[0], &format!("/v1/calls/{id}"))),
            &mut lost,
        );
    }
    assert!(lost.is_empty(), "{}", lost.join("\n"));
    sample
}

fn with_own_http_address(line: &str, loopback: &LoopbackBlock) -> String {
    line.replace("127.0.27.1:8080", &format!("{}:8080", loopback.address(1)))
}

fn hang_up(node: &Node, call: &str) {
    let response =
        http::request(node.http(), "DELETE", &format!("/v1/calls/{call}"), "").expect("a response");
    assert!(response.status < 300, "{call}: {}", response.body);
}

fn await_cdr(node: &Node, call: &str) -> Value {
    let found = wait::for_some(|| {
        node.get("cdrs", &[])
            .into_iter()
            .find(|cdr| cdr["id"] == call)
    });
    found.expect("an ended call has a CDR")
}

/// A party to the stored calls. It accepts every request inside a dialog by itself.
struct Peer(Running<Script>);

struct Script {
    agent: Agent,
    /// Each with its dialog.
    received: VecDeque<(usize, Message)>,
}

impl Peer {
    fn bind(address: &str) -> Peer {
        let script = Script {
            agent: peers::agent(address.parse().expect("an address")),
            received: VecDeque::new(),
        };
        Peer(Running::start(script, |Script { agent, received }| {
            peers::poll(agent);
            while let Some((dialog, request)) = agent.take() {
                if request.name() != "ACK" && request.has_to_tag() {
                    agent.respond(dialog, 200);
                }
                received.push_back((dialog, request));
            }
        }))
    }

    /// Skips messages until one has this start and contains these texts.
    #[track_caller]
    fn receive(&self, start: &str, texts: &[&str]) -> (usize, Message) {
        let matches = |message: &str| {
            message.starts_with(start) && texts.iter().all(|text| message.contains(text))
        };
        let next = || self.0.lock().received.pop_front();
        let found =
            wait::for_some(|| iter::from_fn(next).find(|(_, message)| matches(message.text())));
        assert!(found.is_some(), "no {start} with {texts:?} has arrived");
        found.expect("it was checked")
    }

    /// Answers an INVITE that the older release has sent. `to` is the To header with its tag.
    fn answer(&self, invite: &str, to: &str) {
        let node = NODE.parse().expect("an address");
        self.0.lock().agent.replay(node, invite.to_owned());
        let via = invite.lines().find(|line| line.starts_with("Via: "));
        let (dialog, _) = self.receive("INVITE ", &[via.expect("a Via")]);
        let mut script = self.0.lock();
        let mut response = script.agent.response(dialog, 200);
        response.set(&format!("To: {to}"));
        script.agent.send(dialog, &response);
    }
}
