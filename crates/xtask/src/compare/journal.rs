//! The results that one program has given, by the names of their inputs.

use std::collections::BTreeMap;
use std::fs;
use std::path::Path;

use serde_json::{Value, json};

use crate::shell::{Failure, Run};

/// Results by name. A name is a subject, a colon and the input.
#[derive(Debug, Default)]
pub struct Journal {
    results: BTreeMap<String, Value>,
    /// The hours in which this run takes place, in the form of RFC 3339.
    hours: Vec<String>,
}

impl Journal {
    /// An empty journal for a run that begins now.
    pub fn start() -> Result<Self, Failure> {
        let mut journal = Self::default();
        for time in ["1 hour ago", "now", "1 hour"] {
            let hour = Run::new("date")
                .args(["--utc", "--date", time, "+%FT%H:"])
                .read()?;
            journal.hours.push(hour.trim().to_owned());
        }
        Ok(journal)
    }

    /// Adds a result.
    pub fn record(&mut self, name: String, mut result: Value) {
        assert!(
            !self.results.contains_key(&name),
            "two inputs are named {name}"
        );
        self.mask(&mut result);
        self.results.insert(name, result);
    }

    /// The number of results.
    pub fn len(&self) -> usize {
        self.results.len()
    }

    /// The result of one input.
    pub fn get(&self, name: &str) -> Option<&Value> {
        self.results.get(name)
    }

    /// All names and results.
    pub fn iter(&self) -> impl Iterator<Item = (&String, &Value)> {
        self.results.iter()
    }

    /// Writes a line for each result.
    pub fn write(&self, path: &Path) -> Result<(), Failure> {
        let lines: String = self
            .iter()
            .map(|entry| format!("{}\n", json!(entry)))
            .collect();
        fs::write(path, lines).map_err(Failure::file(path))
    }

    /// Reads what [`Self::write`] has written.
    pub fn read(path: &Path) -> Result<Self, Failure> {
        let text = fs::read_to_string(path).map_err(Failure::file(path))?;
        let results = text
            .lines()
            .map(serde_json::from_str::<(String, Value)>)
            .collect::<Result<_, _>>()
            .map_err(|error| Failure::file(path)(error.into()))?;
        Ok(Self {
            results,
            hours: Vec::new(),
        })
    }

    /// Replaces the times and random ids of this run. Other times, such as the date of a rate, are results.
    fn mask(&self, value: &mut Value) {
        match value {
            Value::String(text) if self.hours.iter().any(|hour| text.starts_with(hour)) => {
                *text = "now".to_owned();
            }
            Value::String(text) if is_random(text) => *text = "random".to_owned(),
            Value::Array(items) => {
                for item in items {
                    self.mask(item);
                }
            }
            Value::Object(fields) => {
                for field in fields.values_mut() {
                    self.mask(field);
                }
            }
            _ => {}
        }
    }
}

/// Whether it is a call's id, or ends with a key.
fn is_random(text: &str) -> bool {
    let digits = text.bytes().rev().take_while(u8::is_ascii_hexdigit).count();
    digits == 64 || (digits == 16 && text.len() == 16)
}
