//! Every route that reads, as the provider and as a tenant, and the commands that print JSON and CSV.

use std::collections::BTreeMap;

use serde_json::{Map, Value, json};

use crate::compare::journal::Journal;
use crate::compare::node::{Node, PROVIDER_TOKEN};
use crate::compare::output::{Output, items, plain};
use crate::shell::Failure;

/// Reads from a node that has carried calls.
pub fn observe(node: &Node, journal: &mut Journal) -> Result<(), Failure> {
    let token = json!({"name": "portal", "role": "admin", "tenant": "bakery"});
    let token = node
        .send("POST", "/v1/tokens", &token)?
        .require("creating a token")?
        .json();
    let token = plain(&token["secret"]);
    node.send_as(&token, "GET", "/v1/session", &Value::Null)?
        .require("using a token")?;
    let user = json!({"name": "ada", "role": "read", "password": "only-for-comparing"});
    node.send("POST", "/v1/users", &user)?
        .require("creating a user")?;
    let call = plain(&node.get("/v1/cdrs?after=0")?.json()["items"][0]["id"]);

    // A route that the new program lacks is absent from its journal.
    let document = node
        .get("/openapi.json")?
        .require("reading the routes")?
        .json();
    for (route, methods) in document["paths"].as_object().into_iter().flatten() {
        // The stream of events does not end.
        if methods["get"].is_null() || route == "/v1/events" {
            continue;
        }
        let path = path_of(node, route, &call)?;
        for (reader, token) in [("provider", PROVIDER_TOKEN), ("tenant", &token)] {
            let response = node.send_as(token, "GET", &path, &Value::Null)?;
            journal.record(
                format!("read as {reader}: {route}"),
                response.result_with("body", body(route, &response)),
            );
        }
        let response = node.get(&format!("{path}?_=1"))?;
        journal.record(
            format!("unknown parameter: {route}"),
            response.result_with("body", Value::Null),
        );
    }

    exports(node, journal)?;
    for line in COMMANDS {
        command(node, journal, "command", line)?;
    }
    node.write("deck.csv", "Prefix,Rate\n31,0.07\n49,0.11\n")?;
    node.command("import rates deck.csv --tariff retail --amend")?
        .require("importing a deck")?;
    for line in ["rate", "rate --tariff retail"] {
        command(node, journal, "after a new deck", line)?;
    }
    Ok(())
}

fn exports(node: &Node, journal: &mut Journal) -> Result<(), Failure> {
    let path = "/v1/tariffs/retail?format=csv";
    journal.record(
        format!("text: {path}"),
        node.get(path)?.require(path)?.csv(),
    );
    let line = "get all -o toml";
    journal.record(
        format!("text: {line}"),
        toml_lines(&node.command(line)?.require(line)?.text),
    );
    Ok(())
}

/// The lines of a TOML file by their table and key, so that a new setting is an added field.
fn toml_lines(text: &str) -> Value {
    let mut values: BTreeMap<String, Vec<&str>> = BTreeMap::new();
    let mut table = "";
    for line in text
        .lines()
        .filter(|line| !line.is_empty() && !line.starts_with('#'))
    {
        if line.starts_with('[') {
            table = line;
        } else {
            let (key, value) = line.split_once(" = ").unwrap_or(("", line));
            values
                .entry(format!("{table} {key}"))
                .or_default()
                .push(value);
        }
    }
    json!(values)
}

fn command(node: &Node, journal: &mut Journal, subject: &str, line: &str) -> Result<(), Failure> {
    let json = node.command(&format!("{line} -o json"))?;
    journal.record(format!("{subject}: {line} -o json"), json.result());
    let csv = node.command(&format!("{line} -o csv"))?;
    journal.record(
        format!("{subject}: {line} -o csv"),
        csv.result_with("rows", csv.csv()),
    );
    Ok(())
}

/// Fills in a route's parameters. A name without an example is that of the first item of its list.
fn path_of(node: &Node, route: &str, call: &str) -> Result<String, Failure> {
    let mut path = route.replace("{id}", call);
    for (parameter, example) in EXAMPLES {
        path = path.replace(parameter, example);
    }
    if let Some((list, _)) = path.split_once("/{name}") {
        let page = node.get(list)?.json();
        path = path.replace(
            "{name}",
            page["items"][0]["name"].as_str().unwrap_or("none"),
        );
    }
    Ok(path)
}

/// The part of a response that programs depend on.
fn body(route: &str, response: &Output) -> Value {
    match route {
        _ if !response.is_success() => response.json_or_lines(),
        "/metrics" => metrics(&response.text),
        "/openapi.json" => parameters(&response.json()),
        // Their content is stored data, which the upgrade tests read.
        "/v1/backup" | "/v1/backup/records" | "/v1/backup/usage" => Value::Null,
        "/v1/forms/{kind}" => keyed(response.json(), "fields", &["key"]),
        "/v1/doctor" | "/v1/doctor/{trunk}" => keyed(response.json(), "findings", &["check"]),
        "/v1/trace/{id}" => keyed(response.json(), "messages", &["leg", "method", "status"]),
        _ => response.json_or_lines(),
    }
}

/// Turns a list into a table of the first item of each key. A new setting, a new check or a retransmission is then no
/// difference.
fn keyed(mut parent: Value, list: &str, keys: &[&str]) -> Value {
    if let Some(list_items) = parent.get_mut(list) {
        let mut table = Map::new();
        for item in items(list_items) {
            let key: Vec<String> = keys.iter().map(|key| plain(&item[key])).collect();
            table
                .entry(key.join(" "))
                .or_insert_with(|| keyed(item.clone(), list, keys));
        }
        *list_items = Value::Object(table);
    }
    parent
}

/// The type of each metric, and the counts of calls.
fn metrics(text: &str) -> Value {
    let mut metrics = Map::new();
    for (name, value) in text.lines().filter_map(|line| line.rsplit_once(' ')) {
        if name.starts_with("# TYPE") || name.starts_with("banyan_calls_") {
            metrics.insert(name.to_owned(), json!(value));
        }
    }
    Value::Object(metrics)
}

/// The parameters of all routes, and whether they are required.
fn parameters(document: &Value) -> Value {
    let mut routes = Map::new();
    for (route, methods) in document["paths"].as_object().into_iter().flatten() {
        for (method, operation) in methods.as_object().into_iter().flatten() {
            let parameters = items(&operation["parameters"])
                .iter()
                .map(|parameter| (plain(&parameter["name"]), parameter["required"] == true))
                .collect();
            routes.insert(format!("{method} {route}"), parameters);
        }
    }
    Value::Object(routes)
}

const EXAMPLES: [(&str, &str); 9] = [
    ("{trunk}", "office"),
    ("{tenant}", "bakery"),
    ("{number}", "+4930123456"),
    ("{kind}", "trunks"),
    ("{list}", "destinations"),
    ("{source}", "127.0.0.2"),
    ("numbers/{name}", "numbers/+31205550101"),
    ("tariffs/{name}", "tariffs/retail"),
    ("emergency/{name}", "emergency/emergency"),
];

const COMMANDS: [&str; 16] = [
    "get tenants",
    "get trunks",
    "get numbers",
    "get gateways",
    "get tariff retail",
    "get balances",
    "get cdrs --tenant clinic",
    "get cdrs --status 4xx --trunk office",
    "get cdrs --number +31612345678",
    "blocklist show destinations",
    "route office 0612345678",
    "usage --by tenant",
    "usage --by gateway",
    "usage --tenant bakery --by direction",
    "statement bakery",
    "rate --tariff cost",
];
