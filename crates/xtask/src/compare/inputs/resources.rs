//! The release's example files and the examples of its manual: checked, applied, renamed and deleted.

use serde_json::{Value, json};

use super::PROVIDER;
use crate::compare::journal::Journal;
use crate::compare::node::Node;
use crate::compare::output::{items, plain};
use crate::compare::side::Side;
use crate::compare::{release, settings};
use crate::shell::Failure;

/// Gives each file to a node of its own.
pub fn observe(side: &Side, journal: &mut Journal) -> Result<(), Failure> {
    settings::observe(&Node::start(side)?, journal)?;
    life_cycle(&Node::start(side)?, journal, "provider.toml", PROVIDER)?;
    for file in release::files(&side.release, "deploy", ".toml")? {
        life_cycle(&Node::start(side)?, journal, &file.name, &file.text)?;
    }
    for page in release::files(&side.release, "docs", ".md")? {
        for block in page.toml_blocks() {
            let node = Node::start(side)?;
            node.apply(CONTEXT)?.require("applying the context")?;
            life_cycle(&node, journal, &block.name, &completed(&block.text))?;
        }
    }
    flows_that_name_each_other(&Node::start(side)?, journal)
}

fn life_cycle(node: &Node, journal: &mut Journal, name: &str, text: &str) -> Result<(), Failure> {
    // A sink must not write outside the node's directory.
    let text = text.replace("files = \"/", "files = \"/proc/self/cwd/");
    node.write("checked.toml", &text)?;
    journal.record(
        format!("check: {name}"),
        node.command("check checked.toml")?.result(),
    );
    if !apply(node, journal, format!("apply: {name}"), &text)? {
        return Ok(());
    }
    let export = node.command("get all -o toml")?.text;
    journal.record(
        format!("apply the export: {name}"),
        node.apply(&export)?.result(),
    );

    for kind in ["tenant", "trunk"] {
        let mut renamed = text.clone();
        for resource in names(node, kind)? {
            for key in [format!("[[{kind}]]\nname"), kind.to_owned()] {
                renamed = renamed.replace(
                    &format!("{key} = \"{resource}\""),
                    &format!("{key} = \"{resource}-2\""),
                );
            }
        }
        if renamed != text {
            apply(
                node,
                journal,
                format!("rename the {kind}s: {name}"),
                &renamed,
            )?;
        }
    }

    // The first round also meets resources that others still name.
    for round in 1..=2 {
        for kind in KINDS {
            // What the other deletes have done to numbers and trunks shows only while those exist.
            if round == 1 && kind == "number" {
                journal.record(
                    format!("after deletes: {name}, before the numbers"),
                    json!({"stored": stored(node)?}),
                );
            }
            for resource in names(node, kind)? {
                let response =
                    node.send("DELETE", &format!("/v1/{kind}s/{resource}"), &Value::Null)?;
                journal.record(
                    format!("delete: {name}, round {round}, {kind} {resource}"),
                    response.result(),
                );
            }
        }
    }
    journal.record(
        format!("after deletes: {name}, at the end"),
        json!({"stored": stored(node)?}),
    );
    Ok(())
}

/// Records the result with all that is then stored, and returns whether the file was taken.
fn apply(node: &Node, journal: &mut Journal, name: String, text: &str) -> Result<bool, Failure> {
    let output = node.apply(text)?;
    let mut result = output.result();
    result["stored"] = stored(node)?;
    journal.record(name, result);
    Ok(output.is_success())
}

fn stored(node: &Node) -> Result<Value, Failure> {
    Ok(node.command("get all -o json")?.require("get all")?.json())
}

fn names(node: &Node, kind: &str) -> Result<Vec<String>, Failure> {
    let key = if kind == "number" { "e164" } else { "name" };
    let page = node
        .get(&format!("/v1/{kind}s"))?
        .require("listing resources")?
        .json();
    Ok(items(&page["items"])
        .iter()
        .map(|resource| plain(&resource[key]))
        .collect())
}

/// Adds the beginning that an example of the manual leaves out.
fn completed(example: &str) -> String {
    let table = example.trim_start_matches('[');
    let start = if table.starts_with("trunk.") {
        "[[trunk]]\nname = \"office\"\ntenant = \"bakery\"\n"
    } else if table.starts_with("gateway.") {
        "[[gateway]]\nname = \"carrier-a\"\ntargets = [\"sip:127.0.0.11\"]\n"
    } else if NODE_TABLES.iter().any(|name| table.starts_with(name)) {
        "[node]\nid = 1\n"
    } else {
        ""
    };
    format!("{start}{example}")
}

fn flows_that_name_each_other(node: &Node, journal: &mut Journal) -> Result<(), Failure> {
    let flows = [("main", "flow:sales"), ("sales", "flow:main")]
        .map(|(name, next)| json!({"name": name, "steps": [{"gather": {"1": next}}]}));
    for flow in &flows {
        let path = format!("/v1/flows/{}", plain(&flow["name"]));
        journal.record(
            format!("flows in a circle: PUT {path}"),
            node.send("PUT", &path, flow)?.result(),
        );
    }
    node.prepare(&json!({"flow": flows}))?;
    for flow in &flows {
        let path = format!("/v1/flows/{}", plain(&flow["name"]));
        journal.record(
            format!("flows in a circle: DELETE {path}"),
            node.send("DELETE", &path, &Value::Null)?.result(),
        );
    }
    Ok(())
}

const KINDS: [&str; 9] = [
    "tariff", "flow", "schedule", "gateway", "tenant", "route", "sink", "number", "trunk",
];
const NODE_TABLES: [&str; 8] = [
    "sip",
    "media",
    "record",
    "cluster",
    "home",
    "interface",
    "http",
    "trace",
];

/// The resources that the manual's examples name without defining them.
const CONTEXT: &str = r#"
tenant = [{ name = "bakery" }, { name = "easycall" }]
trunk = [{ name = "office", tenant = "bakery" }, { name = "easycall-ams", tenant = "easycall" }]
tariff = [{ name = "retail", currency = "EUR" }, { name = "carrier-a", currency = "EUR" }]
gateway = [
  { name = "carrier-a", targets = ["sip:127.0.0.11"] },
  { name = "carrier-b", targets = ["sip:127.0.0.12"] },
  { name = "carrier-c", targets = ["sip:127.0.0.13"] },
]
"#;
