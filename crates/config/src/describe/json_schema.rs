//! The JSON Schema of resources, for generated clients. It is derived from the tables that read and write resources.

use std::ops::RangeInclusive;

use serde_json::{Map, Value, json};
use trunk::{FlowValue, Kind, Secret, Word as _};

use crate::describe::reference::{Meanings, meaning, meanings};
use crate::load::empty_resource;
use crate::schema;
use crate::schema::field::Field;
use crate::schema::visit::{Diagnostic, Rule, Visit};

/// The schema of a resource of this kind.
pub fn resource_schema(kind: Kind) -> Value {
    let meanings = meanings();
    let mut builder = SchemaBuilder::new(kind.word().to_owned(), &meanings);
    schema::resource(&mut empty_resource(kind), &mut builder);
    builder.finish()
}

/// The same, or null.
pub(crate) fn nullable(schema: Value) -> Value {
    match schema.get("type").and_then(Value::as_str) {
        Some(kind @ ("string" | "integer" | "boolean")) => json!({"type": [kind, "null"]}),
        _ => json!({"anyOf": [schema, {"type": "null"}]}),
    }
}

/// Collects the keys of one table.
struct SchemaBuilder<'a> {
    path: String,
    meanings: &'a Meanings,
    properties: Map<String, Value>,
    required: Vec<&'static str>,
}

impl<'a> SchemaBuilder<'a> {
    fn new(path: String, meanings: &'a Meanings) -> SchemaBuilder<'a> {
        SchemaBuilder {
            path,
            meanings,
            properties: Map::new(),
            required: Vec::new(),
        }
    }

    fn finish(self) -> Value {
        let mut schema = json!({"type": "object", "properties": self.properties});
        if !self.required.is_empty() {
            schema["required"] = json!(self.required);
        }
        schema
    }

    fn put(&mut self, key: &'static str, mut schema: Value, takes: &str) {
        let explanation = meaning(self.meanings, &self.path, key).unwrap_or_default();
        let description = [takes, explanation]
            .into_iter()
            .filter(|text| !text.is_empty())
            .collect::<Vec<_>>()
            .join(". ");
        if let Some(schema) = schema.as_object_mut()
            && !description.is_empty()
        {
            schema.insert("description".to_owned(), description.into());
        }
        self.properties.insert(key.to_owned(), schema);
    }

    fn within(&self, key: &str, visit: impl FnOnce(&mut Self)) -> Value {
        let mut below = SchemaBuilder::new(format!("{}.{key}", self.path), self.meanings);
        visit(&mut below);
        below.finish()
    }
}

impl Visit for SchemaBuilder<'_> {
    fn field<T: Field>(&mut self, key: &'static str, _value: &mut T) {
        self.put(key, T::schema(), &T::what());
    }

    fn required<T: Field>(&mut self, key: &'static str, _value: &mut T) {
        self.put(key, T::schema(), &T::what());
        self.required.push(key);
    }

    fn text(&mut self, key: &'static str, _value: &mut Option<String>, _rule: Rule) {
        self.put(key, Option::<String>::schema(), "");
    }

    fn texts(&mut self, key: &'static str, _value: &mut Vec<String>, _rule: Rule) {
        self.put(key, Vec::<String>::schema(), "");
    }

    fn number<T: Field + Copy + Into<i64>>(
        &mut self,
        key: &'static str,
        _value: &mut T,
        bounds: RangeInclusive<i64>,
    ) {
        self.put(
            key,
            T::schema(),
            &format!("{} to {}", bounds.start(), bounds.end()),
        );
    }

    fn table(&mut self, key: &'static str, visit: impl FnOnce(&mut Self)) {
        let schema = self.within(key, visit);
        self.put(key, schema, "");
    }

    fn checked(&mut self, key: &'static str, _value: &mut String, _rule: Rule) {
        self.put(key, String::schema(), "");
    }

    fn alias<T: Field>(&mut self, _key: &'static str, _value: &mut T) {}

    fn maybe_table<T>(
        &mut self,
        key: &'static str,
        _value: &mut Option<T>,
        new: fn() -> T,
        visit: impl FnOnce(&mut T, &mut Self),
    ) {
        let schema = self.within(key, |v| visit(&mut new(), v));
        self.put(key, nullable(schema), "");
    }

    fn tables<T>(
        &mut self,
        key: &'static str,
        _values: &mut Vec<T>,
        new: fn() -> T,
        visit: impl Fn(&mut T, &mut Self),
    ) {
        let items = self.within(key, |v| visit(&mut new(), v));
        self.put(key, json!({"type": "array", "items": items}), "");
    }

    fn password(&mut self, _password: &mut Secret) {
        self.put("password", String::schema(), "Never shown");
        self.put(
            "password_stored",
            bool::schema(),
            "Keep the one that is stored",
        );
    }

    fn secret(&mut self, keys: &'static [&'static str; 4], _secret: &mut Option<Secret>) {
        let [clear, _, _, stored] = keys;
        self.put(clear, String::schema(), "Never shown");
        self.put(stored, bool::schema(), "Keep the one that is stored");
    }

    fn steps(&mut self, key: &'static str, _steps: &mut Vec<FlowValue>) {
        self.put(
            key,
            json!({"type": "array", "items": crate::checks::flows::step_schema()}),
            "",
        );
    }

    fn report(&mut self, _key: &'static str, _diagnostic: Diagnostic) {}
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Asserts that a value matches a schema, for the subset of JSON Schema that is used here.
    fn fits(schema: &Value, value: &Value, at: &str) {
        if let Some(several) = schema.get("anyOf").and_then(Value::as_array) {
            return if value.is_null() {
                assert_eq!(several[1]["type"], "null")
            } else {
                fits(&several[0], value, at)
            };
        }
        let kinds = schema.get("type").cloned().unwrap_or_default();
        let is = match value {
            Value::Null => "null",
            Value::Bool(_) => "boolean",
            Value::Number(_) => "integer",
            Value::String(_) => "string",
            Value::Array(_) => "array",
            Value::Object(_) => "object",
        };
        let is_it = kinds == is
            || kinds
                .as_array()
                .is_some_and(|kinds| kinds.iter().any(|kind| kind == is));
        assert!(kinds.is_null() || is_it, "{at}: {value} is not {kinds}");
        for (index, item) in value.as_array().into_iter().flatten().enumerate() {
            fits(&schema["items"], item, &format!("{at}[{index}]"));
        }
        for (key, value) in value.as_object().into_iter().flatten() {
            let below = schema["properties"]
                .get(key)
                .or_else(|| schema.get("additionalProperties"));
            fits(
                below.unwrap_or_else(|| panic!("{at}.{key} is not described")),
                value,
                &format!("{at}.{key}"),
            );
        }
    }

    #[test]
    fn every_resource_matches_its_schema() {
        for kind in Kind::ALL {
            fits(
                &resource_schema(*kind),
                &crate::resource_to_json(&empty_resource(*kind)),
                kind.word(),
            );
        }
        let file = crate::Source {
            path: "a.toml".to_owned(),
            text: FILE.to_owned(),
        };
        let set = crate::read_resources(&[file], crate::Notation::Toml, &crate::Passwords::Refuse)
            .unwrap();
        assert_eq!(set.resources.len(), 3);
        for resource in &set.resources {
            fits(
                &resource_schema(resource.kind()),
                &crate::resource_to_json(resource),
                resource.name(),
            );
        }
    }

    const FILE: &str = r#"
        [[trunk]]
        name = "t"
        profile = "kwebbl"
        limits = { concurrent = 5 }
        identity = { dial_prefixes = { "00" = "+" } }
        headers = { add = { "X-A" = "b" } }
        delivery = { targets = ["account:1"], failover_on = ["408", "5xx"] }
        account = [{ username = "u", password = "p" }]

        [[gateway]]
        name = "g"
        targets = ["sip:127.0.0.1"]

        [[tariff]]
        name = "n"
        currency = "EUR"
        increments = [60, 1]
        rates = [{ prefix = "+31", per_minute = "0.01", setup = "0" }]
    "#;
}
