//! The settings that a program declares. In a stored resource, only one that the release lacks is an added field: others
//! are omitted while they are not set.

use std::collections::BTreeSet;

use serde_json::{Map, Value};

use super::journal::Journal;
use super::node::Node;
use super::output::items;
use crate::shell::Failure;

/// Records their paths, such as `tariff.rates.blocked`.
pub fn observe(node: &Node, journal: &mut Journal) -> Result<(), Failure> {
    let document = node
        .get("/openapi.json")?
        .require("reading the settings")?
        .json();
    let mut paths = Map::new();
    for kind in SCHEMAS.split(' ') {
        add_paths(
            &kind.to_lowercase(),
            &document["components"]["schemas"][kind],
            &mut paths,
        );
    }
    journal.record(NAME.to_owned(), Value::Object(paths));
    Ok(())
}

/// The paths that only the new program has.
pub fn added(old: &Journal, new: &Journal) -> BTreeSet<String> {
    &declared(new) - &declared(old)
}

fn declared(journal: &Journal) -> BTreeSet<String> {
    let paths = journal.get(NAME).and_then(Value::as_object);
    paths.into_iter().flat_map(Map::keys).cloned().collect()
}

fn add_paths(path: &str, schema: &Value, paths: &mut Map<String, Value>) {
    for (key, property) in schema["properties"].as_object().into_iter().flatten() {
        let path = format!("{path}.{key}");
        add_paths(&path, property, paths);
        paths.insert(path, Value::Bool(true));
    }
    for inner in items(&schema["anyOf"]).iter().chain(schema.get("items")) {
        add_paths(path, inner, paths);
    }
}

const NAME: &str = "settings: declared";
const SCHEMAS: &str =
    "Cnam Emergency Flow Gateway Number Region Route Schedule Sink Stir Tariff Tenant Trunk";
