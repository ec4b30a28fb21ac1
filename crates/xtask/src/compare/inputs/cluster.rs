//! Three nodes with a virtual IP: where calls come from, and how many attempts precede their answer.

use std::net::IpAddr;

use serde_json::{Value, json};

use super::calls;
use crate::compare::journal::Journal;
use crate::compare::node::{Node, VIRTUAL_IP};
use crate::compare::output::{items, plain};
use crate::compare::party::Party;
use crate::compare::side::Side;
use crate::shell::Failure;

/// Places calls by the API, and dials past carriers that have died.
pub fn observe(side: &Side, journal: &mut Journal) -> Result<(), Failure> {
    let nodes = Node::start_three(side)?;
    let carrier = Party::answering("127.0.0.20")?;
    placed_calls(&nodes, &carrier, journal)?;
    dead_carriers(side, &nodes, &carrier, journal)
}

/// A PBX admits only the nodes' own addresses, and the call is placed at a node without the virtual IP.
fn placed_calls(nodes: &[Node], carrier: &Party, journal: &mut Journal) -> Result<(), Failure> {
    let mut resources = CARRIER_AND_OFFICE.to_owned();
    for host in (30..).take(RESPONSES.len()) {
        resources += &format!(
            "[[trunk]]\nname = 'pbx-{host}'\ndefault_caller_id = '+312055501{host}'\n\
             access.networks = ['127.0.0.{host}/32']\ndelivery.targets = ['sip:127.0.0.{host}:5060']\n{IMPATIENT}"
        );
    }
    let node = without_virtual_ip(nodes)?;
    node.apply(&resources)?.require("applying trunks")?;
    for (host, response) in (30..).zip(RESPONSES) {
        let pbx = Party::start(&format!("127.0.0.{host}"), move |source| {
            if source == VIRTUAL_IP {
                response
            } else {
                Some(200)
            }
        })?;
        let order = json!({
            "trunk": format!("pbx-{host}"),
            "from": format!("sip:127.0.0.{host}:5060"),
            "to": "+31301112233",
        });
        let placed = node
            .place_call(&format!("call-{host}"), &order)?
            .require("placing a call")?;
        let path = format!("/v1/calls/{}", plain(&placed.json()["id"]));
        // Either the carrier answers, or the call ends.
        let calls = node.wait_for("/v1/calls", |calls| {
            let calls = calls.json();
            let is_with_carrier =
                |call: &Value| call["gateway"] == "carrier" && call["answered_at"].is_string();
            let calls = items(&calls["items"]);
            calls.is_empty() || calls.iter().any(is_with_carrier)
        })?;
        let is_connected = !items(&calls.json()["items"]).is_empty();
        node.send("DELETE", &path, &Value::Null)?;
        node.wait_for("/v1/calls", |calls| {
            items(&calls.json()["items"]).is_empty()
        })?;
        let response = response.map_or_else(|| "silence".to_owned(), |status| status.to_string());
        journal.record(
            format!("placed call: the PBX gives the virtual IP {response}"),
            json!({
                "call": if is_connected { "connected" } else { "failed" },
                "PBX is called from": sources(&pbx, node),
                "carrier is called from": sources(carrier, node),
            }),
        );
    }
    Ok(())
}

/// Each call meets a carrier of its own, which accepts registrations but is silent to calls. Then it tries `carrier`.
fn dead_carriers(
    side: &Side,
    nodes: &[Node],
    carrier: &Party,
    journal: &mut Journal,
) -> Result<(), Failure> {
    let mut resources = String::new();
    let mut dead = Vec::new();
    for host in 40..43 {
        dead.push(Party::start(&format!("127.0.0.{host}"), |_| None)?);
        resources += &format!(
            "[[gateway]]\nname = 'dead-{host}'\ntargets = ['sip:127.0.0.{host}:5060']\nregister = true\n\
             account = [{{ username = 'line', password = 'only-for-comparing' }}]\nprefixes = ['+49{host}']\n{IMPATIENT}\
             [[route]]\nname = 'via-{host}'\nprefixes = ['+49{host}']\ngateways = ['dead-{host}', 'carrier']\n"
        );
    }
    resources += "[emergency]\nnumbers = ['112']\ngateways = ['dead-42', 'carrier']\n";
    let node = without_virtual_ip(nodes)?;
    node.apply(&resources)?.require("applying gateways")?;
    node.wait_for("/v1/registrations", |registrations| {
        let registrations = registrations.json();
        let registered = items(&registrations["items"])
            .iter()
            .filter(|registration| registration["state"] == "registered");
        registered.count() == dead.len()
    })?;
    let calls = [
        ("+49401234567", "the virtual IP", VIRTUAL_IP),
        ("+49411234567", "another node", node.address()),
        ("112", "another node", node.address()),
    ];
    for ((number, place, address), dead) in calls.into_iter().zip(&dead) {
        let outcome = calls::dial(side, node, &address.to_string(), number)?;
        journal.record(
            format!("dead carrier: {number} is dialled at {place}"),
            json!({
                "call": outcome,
                "silent attempts": dead.take_attempts().len(),
                "next carrier is called from": sources(carrier, node),
            }),
        );
    }
    Ok(())
}

fn without_virtual_ip(nodes: &[Node]) -> Result<&Node, Failure> {
    let home = nodes[0].wait_for("/v1/homes/sip", |home| home.json()["holder"].is_u64())?;
    Ok(if home.json()["holder"] == 1 {
        &nodes[1]
    } else {
        &nodes[0]
    })
}

/// The sources of a party's attempts, by their roles, since any node may hold the virtual IP.
fn sources(party: &Party, node: &Node) -> String {
    let role = |source: IpAddr| match source {
        VIRTUAL_IP => "the virtual IP",
        _ if source == node.address() => "the call's node",
        _ => "a third address",
    };
    let roles: Vec<&str> = party.take_attempts().into_iter().map(role).collect();
    roles.join(", then ")
}

/// A PBX's responses to requests from the virtual IP. With `None`, it sends none.
const RESPONSES: [Option<u16>; 8] = [
    Some(200),
    Some(401),
    Some(403),
    Some(404),
    Some(407),
    Some(503),
    Some(603),
    None,
];

const IMPATIENT: &str = "timers.no_response = '2s'\nprobe.interval = '0s'\n";

const CARRIER_AND_OFFICE: &str = "
[[gateway]]
name = 'carrier'
targets = ['sip:127.0.0.20:5060']
probe.interval = '0s'

[[trunk]]
name = 'office'
default_caller_id = '+31205550100'
access.networks = ['127.0.0.2/32']
";
