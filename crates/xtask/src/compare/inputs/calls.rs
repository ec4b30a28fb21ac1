//! Calls through the provider of `provider.toml`: what their parties see, and their CDRs.

use std::thread;

use serde_json::{Value, json};

use super::{PROVIDER, reads};
use crate::compare::journal::Journal;
use crate::compare::node::Node;
use crate::compare::output::{items, plain};
use crate::compare::side::Side;
use crate::shell::Failure;

/// Places one call after the other, and reads from the node that has their records.
pub fn observe(side: &Side, journal: &mut Journal) -> Result<(), Failure> {
    let node = Node::start(side)?;
    node.apply(PROVIDER)?.require("applying provider.toml")?;
    for line in [
        "pay bakery 500 EUR --id first",
        "blocklist add destinations +49900*",
        "blocklist add callers +31699999999 --tenant bakery",
    ] {
        node.command(line)?.require(line)?;
    }
    let mut seq = json!(0);
    for caller in CALLERS {
        caller.call(side, &node, journal, &mut seq)?;
    }
    thread::scope(|scope| {
        let line = format!("{LOAD} --hold 30 --to 0201234567 {PHONE}");
        let node = &node;
        scope.spawn(move || node.command_of(&side.peer, &line));
        read_and_end_live_call(node, journal)
    })?;
    journal.record(
        "live call: its CDRs".to_owned(),
        json!(records_after(&node, &mut seq)?),
    );
    reads::observe(&node, journal)?;
    for caller in LATE_CALLERS {
        caller.call(side, &node, journal, &mut seq)?;
    }
    Ok(())
}

/// Dials from 127.0.0.2 at an address of the cluster, hangs up after the answer, and returns the outcome.
pub fn dial(side: &Side, node: &Node, address: &str, number: &str) -> Result<String, Failure> {
    let line = format!(
        "load --target {address}:5060 --listen 127.0.0.2:5070 --from +31205550100 --to {number} --calls 1 --hold 0.2 -o json"
    );
    let output = node.command_of(&side.peer, &line)?;
    let report = output.json();
    if report.is_null() {
        output.require(&line)?;
    }
    Ok(outcome(&report))
}

fn outcome(report: &Value) -> String {
    if report["completed"] == 1 {
        "completed".to_owned()
    } else {
        format!("failed {}", report["failed"]).replace('"', "")
    }
}

fn read_and_end_live_call(node: &Node, journal: &mut Journal) -> Result<(), Failure> {
    let calls = node.wait_for("/v1/calls", |calls| {
        calls.json()["items"][0]["answered_at"].is_string()
    })?;
    let id = plain(&calls.json()["items"][0]["id"]);
    for (method, route) in [
        ("GET", "/v1/calls"),
        ("GET", "/v1/calls/{id}"),
        ("GET", "/v1/registrations"),
        ("GET", "/v1/registrations/phone"),
        ("DELETE", "/v1/calls/{id}"),
    ] {
        let response = node.send(method, &route.replace("{id}", &id), &Value::Null)?;
        journal.record(format!("live call: {method} {route}"), response.result());
    }
    Ok(())
}

/// Waits for the records of the last call, and advances `seq`. A forwarded call has two.
fn records_after(node: &Node, seq: &mut Value) -> Result<Vec<Value>, Failure> {
    node.wait_for("/v1/status", |status| status.json()["calls"] == 0)?;
    let page = node.wait_for(&format!("/v1/cdrs?after={seq}"), |page| {
        !items(&page.json()["items"]).is_empty()
    })?;
    let records = items(&page.json()["items"]).to_vec();
    *seq = records.last().expect("the page is not empty")["seq"].clone();
    Ok(records)
}

struct Caller {
    name: &'static str,
    /// For `banyan load`.
    options: &'static str,
    numbers: &'static str,
}

impl Caller {
    fn call(
        &self,
        side: &Side,
        node: &Node,
        journal: &mut Journal,
        seq: &mut Value,
    ) -> Result<(), Failure> {
        for number in self.numbers.split_whitespace() {
            let line = format!("{LOAD} --hold 0.2 --to {number} {}", self.options);
            let report = node.command_of(&side.peer, &line)?.json();
            let result = json!({
                "call": outcome(&report),
                "received": report["received"],
                "cdrs": records_after(node, seq)?,
            });
            journal.record(format!("call: {} to {number}", self.name), result);
        }
        Ok(())
    }
}

const LOAD: &str = "load --target 127.0.0.1:5060 --callee 127.0.0.9:5080 --calls 1 -o json";
const PHONE: &str =
    "--listen 127.0.0.5:5070 --username phone --password only-for-comparing --register";

const CALLERS: [Caller; 7] = [
    Caller {
        name: "office",
        options: "--listen 127.0.0.2:5070 --from +31205550100",
        numbers: "+31612345678 0612345678 0201234567 004930123456 +12025550123 +5352345678 09001234567 \
                  +499001234567 112 911 999 116000 204 4711 +31205550101 +33123456742",
    },
    Caller {
        name: "office with a foreign caller ID",
        options: "--listen 127.0.0.2:5070 --from +442079460123",
        numbers: "+31612345678",
    },
    Caller {
        name: "ward",
        options: "--listen 127.0.0.3:5070 --from 0123456701",
        numbers: "0612345678 +12025550123 15 204 +31205550100",
    },
    Caller {
        name: "unpaid",
        options: "--listen 127.0.0.4:5070 --from +442079460123",
        numbers: "+31612345678 112 911",
    },
    Caller {
        name: "carrier",
        options: "--listen 127.0.0.11:5070 --from +4930123456",
        numbers: "+31205550100 31205550100 +31205550101 +31205550102 +33123456799 +31205550999",
    },
    Caller {
        name: "blocked caller",
        options: "--listen 127.0.0.11:5070 --from +31699999999",
        numbers: "+31205550100 +33123456700",
    },
    Caller {
        name: "phone",
        options: PHONE,
        numbers: "0201234567 204",
    },
];

/// Calls whose results differ between releases. They follow the reads, since they would change every sum.
const LATE_CALLERS: [Caller; 2] = [
    Caller {
        name: "ward",
        options: "--listen 127.0.0.3:5070 --from 0123456701",
        numbers: "0712340001",
    },
    Caller {
        name: "unpaid",
        options: "--listen 127.0.0.4:5070 --from +442079460123",
        numbers: "999",
    },
];
