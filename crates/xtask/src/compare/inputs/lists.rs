//! Number lists and block lists: those of the release's tests, and generated ones.

use serde_json::{Value, json};

use super::IMPORT_TESTS;
use crate::compare::journal::Journal;
use crate::compare::node::Node;
use crate::compare::output::items;
use crate::compare::release;
use crate::compare::side::Side;
use crate::shell::Failure;

/// Imports each list.
pub fn observe(side: &Side, journal: &mut Journal) -> Result<(), Failure> {
    let node = Node::start(side)?;
    node.apply(TRUNKS)?.require("applying the trunks")?;
    for file in release::files(&side.release, IMPORT_TESTS, ".rs")? {
        for list in file.literal_files() {
            if file.name.ends_with("/numbers.rs") {
                number_list(&node, journal, &list.name, &list.text)?;
            } else if file.name.ends_with("/blocklists.rs") {
                block_list(&node, journal, &list.name, &list.text)?;
            }
        }
    }
    for (name, remark) in REMARKS {
        let list = format!("+31611111111{remark}\n+3162*\n");
        block_list(&node, journal, &format!("{name}, once"), &list)?;
        block_list(
            &node,
            journal,
            &format!("{name}, twice"),
            &format!("{list}+31633333333{remark}\n"),
        )?;
    }
    Ok(())
}

fn number_list(node: &Node, journal: &mut Journal, name: &str, list: &str) -> Result<(), Failure> {
    node.write("list.csv", list)?;
    let mut stored = Value::Null;
    for options in ["--trunk north", "--country NL --skip-bad-rows"] {
        let output = node.command(&format!("import numbers list.csv {options}"))?;
        stored = node
            .get("/v1/numbers?limit=1000")?
            .require("listing numbers")?
            .json();
        journal.record(
            format!("number list: {name}, {options}"),
            output.result_with("stored", json!({"number": stored["items"]})),
        );
    }
    let numbers: Vec<&Value> = items(&stored["items"])
        .iter()
        .map(|number| &number["e164"])
        .collect();
    if !numbers.is_empty() {
        node.send("POST", "/v1/numbers/delete", &json!({"numbers": numbers}))?
            .require("deleting numbers")?;
    }
    Ok(())
}

fn block_list(node: &Node, journal: &mut Journal, name: &str, list: &str) -> Result<(), Failure> {
    node.write("list.csv", list)?;
    node.write("before.csv", "+3162*\n+882*\n")?;
    for options in ["--replace", "--remove", "--country-code +31"] {
        node.command("blocklist load callers before.csv --replace")?
            .require("resetting the block list")?;
        let output = node.command(&format!("blocklist load callers list.csv {options}"))?;
        let stored = node
            .get("/v1/blocklists/callers")?
            .require("reading the block list")?
            .json();
        journal.record(
            format!("block list: {name}, {options}"),
            output.result_with("list", stored),
        );
    }
    Ok(())
}

/// The trunks that the lists name.
const TRUNKS: &str = r#"
tenant = [{ name = "shop" }, { name = "bakery" }]
trunk = [
  { name = "north", tenant = "shop" },
  { name = "south", tenant = "shop" },
  { name = "oven", tenant = "bakery" },
]
"#;

/// What may follow an entry of a block list.
const REMARKS: [(&str, &str); 6] = [
    ("CRLF", "\r"),
    ("a comment", " # spam"),
    ("a remark", ";spam"),
    ("a quoted remark", ",\"spam, often\""),
    ("a lone quote in a remark", ",\"spam"),
    ("a lone quote in a comment", "\n# reported,\"spam"),
];
