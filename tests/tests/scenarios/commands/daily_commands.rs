//! An operator's daily commands, against one node with two customers.

use std::fs;

use serde_json::{Value, json};
use tests::node::Node;

/// Two customers. The bakery pays 0.6 a minute, and the barn has a password.
fn customers(node: &Node) -> String {
    let shop = node.loopback().address(2);
    let yard = node.loopback().address(3);
    format!(
        r#"emergency = {{ numbers = ["112"] }}
[[tariff]]
name = "retail"
currency = "EUR"
increments = [60, 60]
rates = [{{ prefix = "+31", per_minute = "0.6" }}]
[[tenant]]
name = "bakery"
credit = "5"
[[tenant]]
name = "barn"
[[trunk]]
name = "shop"
tenant = "bakery"
tariff = "retail"
access = {{ networks = ["{shop}/32"] }}
[[trunk]]
name = "yard"
tenant = "barn"
account = [{{ username = "yard", password = "canary-4f1c-92be" }}]
delivery = {{ targets = ["sip:{yard}:5080"] }}
[[number]]
e164 = "+31207654321"
trunk = "shop"
[[number]]
e164 = "+31201234567"
trunk = "yard"
"#
    )
}

fn text(node: &Node, line: &str) -> String {
    let output = node.banyan(line.split_whitespace());
    assert!(output.status.success(), "{line}: {output:?}");
    String::from_utf8_lossy(&output.stdout).into_owned()
}

fn json(node: &Node, line: &str) -> Value {
    serde_json::from_str(&text(node, &format!("{line} -o json"))).expect("one JSON value")
}

/// The shop calls the yard.
fn call(node: &Node) {
    let sip = node.sip();
    let shop = node.loopback().address(2);
    let yard = node.loopback().address(3);
    let peers = format!("--target {sip} --listen {shop}:5080 --callee {yard}:5080");
    text(
        node,
        &format!("load {peers} --calls 1 --hold 0.1 --from +31207654321 --to +31201234567"),
    );
    node.settle(1);
}

#[test]
fn a_call_between_two_customers_has_one_record_that_both_see() {
    let node = Node::with_resources(customers);
    let [bakery, barn] = ["bakery", "barn"].map(|tenant| {
        let made = json(&node, &format!("token create {tenant} --tenant {tenant}"));
        format!("--token {}", made["secret"].as_str().expect("its secret"))
    });
    call(&node);
    let seen = |options: &str| -> Value {
        let fields = ["direction", "trunk", "from", "amount", "callee_trunk"];
        let records = json(&node, &format!("get cdrs {options}"));
        let records = records.as_array().expect("a list").iter();
        records
            .map(|record| {
                fields
                    .iter()
                    .map(|field| record[field].clone())
                    .collect::<Value>()
            })
            .collect()
    };
    assert_eq!(
        seen("--since 1h --number +3120"),
        json!([["out", "shop", "+31207654321", "0.6", "yard"]])
    );
    assert_eq!(
        seen(&bakery),
        json!([["out", "shop", "+31207654321", "0.6", null]])
    );
    for options in [barn.as_str(), "--trunk yard", "--tenant barn"] {
        assert_eq!(
            seen(options),
            json!([["in", "yard", "+31207654321", null, "yard"]]),
            "{options}"
        );
    }
    assert_eq!(seen(&format!("{barn} --trunk shop")), json!([]));
    let id = json(&node, "get cdrs")[0]["id"]
        .as_str()
        .expect("an id")
        .to_owned();
    let shown = json(&node, &format!("get cdr {id} {barn}")).to_string();
    assert!(
        !["shop", "bakery", "retail"]
            .iter()
            .any(|word| shown.contains(word)),
        "{shown}"
    );
    // The called tenant's trace has its own leg alone.
    let trace = json(&node, &format!("trace {id} {barn}")).to_string();
    let [shop, yard] = [2, 3].map(|host| format!("{}:5080", node.loopback().address(host)));
    assert!(trace.contains(&yard) && !trace.contains(&shop), "{trace}");
    assert_eq!(
        json(&node, "describe tenant bakery")["balance"]["balance"],
        "-0.6"
    );
    for (line, balance) in [
        ("get balances", "-0.60"),
        ("describe tenant bakery", "-0.6"),
        ("get balance bakery", "-0.6"),
    ] {
        let shown = text(&node, line);
        let mut words = shown.split_whitespace();
        assert!(words.any(|word| word == balance), "{line}: {shown}");
    }
}

#[test]
fn all_resources_are_printed_and_the_audit_log_names_what_changed() {
    let node = Node::with_resources(customers);
    let all = text(&node, "get all -o toml");
    fs::write(node.dir().join("all.toml"), &all).expect("written");
    let applied = json(&node, "apply -f all.toml");
    let changes: Vec<&Value> = applied
        .as_array()
        .expect("a list")
        .iter()
        .map(|entry| &entry["change"])
        .collect();
    assert_eq!(changes, [&json!("unchanged"); 8], "{all}");
    let all = json(&node, "get all");
    assert_eq!(
        (&all["emergency"]["numbers"], &all["trunk"][1]["name"]),
        (&json!(["112"]), &json!("yard"))
    );
    assert!(
        text(&node, "get emergency").contains("112")
            && text(&node, "get all").contains("# numbers")
    );
    assert_eq!(json(&node, "check all.toml")["ok"], true);

    let rates: String = (40..70)
        .map(|code| format!("{{ prefix = \"+{code}\", per_minute = \"1\" }}, "))
        .collect();
    let changed = customers(&node).replace("rates = [", &format!("rates = [{rates}"));
    node.apply(
        &changed
            .replace("canary-4f1c", "canary-77d0")
            .replace("credit = \"5\"", "credit = \"6\""),
    );
    for _ in 0..2 {
        json(&node, "pay bakery 5 EUR --id INV-1");
    }
    assert_eq!(
        json(&node, "delete number +31207654321")["change"],
        "deleted"
    );
    let audit = json(&node, "get audit --after 8");
    let entry = |name: &str| {
        audit
            .as_array()
            .expect("a list")
            .iter()
            .find(|item| item["name"] == name)
            .expect("listed")
    };
    assert_eq!(
        (&entry("yard")["what"], &entry("yard")["keys"]),
        (&json!("put"), &json!(["account.password"]))
    );
    assert_eq!(
        (&entry("bakery")["keys"], &entry("retail")["keys"][20]),
        (&json!(["credit"]), &json!("10 more"))
    );
    let audit = audit.to_string();
    assert!(
        audit.matches("INV-1").count() == 1 && !audit.contains("canary"),
        "{audit}"
    );
}

#[test]
fn a_restore_names_another_domain_and_repeats_no_call_id() {
    let mut node = Node::with_resources(customers);
    call(&node);
    let id = |node: &Node| json(node, "get cdrs")[0]["id"].clone();
    let before = id(&node);
    assert_eq!(json(&node, "backup backup")["file"], "backup");
    let file = node.default_node_file();
    for (file, warns) in [
        (file.replace("banyan.test", "other.test"), true),
        (file, false),
    ] {
        node.kill();
        fs::remove_dir_all(node.data_dir()).expect("the disk is lost");
        node.write_node_file(&file);
        node.start();
        let restore = node.banyan(["restore", "backup"]);
        let warning = "1 trunk(s) can't authenticate: their passwords are hashed over the sip.domain `banyan.test`";
        assert_eq!(
            String::from_utf8_lossy(&restore.stderr).contains(warning),
            warns,
            "{restore:?}"
        );
    }
    call(&node);
    assert!(id(&node).is_string() && id(&node) != before);
}
