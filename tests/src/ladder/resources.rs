//! The resource file of a ladder, which the ladder may extend and change.

use config::{Notation, Passwords, ResourceSet, Source};
use toml::{Table, Value};

#[derive(Default)]
pub(super) struct Resources(Table);

impl Resources {
    /// Appends the resources of a TOML text.
    pub(super) fn add(&mut self, text: &str) {
        for (kind, value) in parse(text) {
            match (self.0.get_mut(&kind), value) {
                (Some(Value::Array(all)), Value::Array(more)) => all.extend(more),
                (_, value) => {
                    self.0.insert(kind, value);
                }
            }
        }
    }

    /// Changes keys of the resource `KIND NAME`.
    pub(super) fn set(&mut self, resource: &str, keys: &str) {
        let (kind, name) = resource.split_once(' ').expect("a kind and a name");
        let all = self
            .0
            .get_mut(kind)
            .and_then(Value::as_array_mut)
            .into_iter()
            .flatten();
        let is_named = |table: &&mut Table| {
            table
                .get("name")
                .or(table.get("e164"))
                .and_then(Value::as_str)
                == Some(name)
        };
        let found = all.filter_map(Value::as_table_mut).find(is_named);
        merge(found.expect("there is such a resource"), parse(keys));
    }

    /// As `banyan apply` reads it.
    pub(super) fn read(&self) -> ResourceSet {
        let source = Source {
            path: "resources.toml".to_owned(),
            text: self.0.to_string(),
        };
        let read = config::read_resources(&[source], Notation::Toml, &Passwords::Refuse);
        read.map_err(|problems| problems.iter().map(ToString::to_string).collect::<Vec<_>>())
            .expect("a valid file")
    }
}

fn parse(text: &str) -> Table {
    text.parse().expect("TOML")
}

fn merge(into: &mut Table, from: Table) {
    for (key, value) in from {
        match (into.get_mut(&key), value) {
            (Some(Value::Table(inner)), Value::Table(more)) => merge(inner, more),
            (_, value) => {
                into.insert(key, value);
            }
        }
    }
}
