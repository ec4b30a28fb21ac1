//! One tree for both notations: values with the bytes that they stand at.

use std::ops::Range;

use trunk::{FieldPath, PathPart};

/// A value and where it stands.
#[derive(Debug, Clone)]
pub(crate) struct Node {
    pub(crate) span: Range<usize>,
    pub(crate) value: Value,
}

/// A value.
#[derive(Debug, Clone)]
pub(crate) enum Value {
    Text(String),
    Integer(i64),
    /// A number that is no whole one of 64 bits, as it is written.
    Float(String),
    Boolean(bool),
    /// TOML's dates and times, as they are written.
    Datetime(String),
    /// JSON's null: the same as leaving the key out.
    Null,
    List(Vec<Node>),
    Table(Table),
}

/// A table, in the order of its keys in the notation.
#[derive(Debug, Clone, Default)]
pub(crate) struct Table {
    pub(crate) entries: Vec<Entry>,
}

/// A key and its value.
#[derive(Debug, Clone)]
pub(crate) struct Entry {
    pub(crate) key: String,
    pub(crate) key_span: Range<usize>,
    pub(crate) node: Node,
}

/// Deepest nesting: flows are the deepest tables, and need less.
pub(crate) const DEPTH_MAX: usize = 32;

impl Node {
    /// What stands for a document that can't be read.
    pub(crate) fn empty() -> Node {
        Node {
            span: 0..0,
            value: Value::Table(Table::default()),
        }
    }

    /// The value's type, for error messages.
    pub(crate) fn kind(&self) -> &'static str {
        match &self.value {
            Value::Text(_) => "text",
            Value::Integer(_) => "a number",
            Value::Float(_) => "a decimal number",
            Value::Boolean(_) => "true or false",
            Value::Datetime(_) => "a date or time",
            Value::Null => "null",
            Value::List(_) => "a list",
            Value::Table(_) => "a table",
        }
    }

    /// The value of a key, if this is a table that has it.
    pub(crate) fn get(&self, key: &str) -> Option<&Node> {
        match &self.value {
            Value::Table(table) => table.get(key).map(|entry| &entry.node),
            _ => None,
        }
    }

    /// Whether a key is written as `[]`. A list with an invalid item is read as empty too, but has its own error.
    pub(crate) fn has_empty_list(&self, key: &str) -> bool {
        self.get(key)
            .is_some_and(|node| matches!(&node.value, Value::List(items) if items.is_empty()))
    }

    /// The span of the value at a path of keys, or of the nearest table above it.
    pub(crate) fn span_at(&self, path: &[&str], item: Option<usize>) -> Range<usize> {
        let mut node = self;
        let mut span = self.span.clone();
        for key in path {
            let Value::Table(table) = &node.value else {
                return span;
            };
            let Some(entry) = table.get(key) else {
                return span;
            };
            node = &entry.node;
            span = node.span.clone();
        }
        match (&node.value, item) {
            (Value::List(items), Some(item)) => {
                items.get(item).map_or(span, |node| node.span.clone())
            }
            _ => span,
        }
    }

    /// The span of a field, or of the nearest value above it that is written.
    pub(crate) fn span_of(&self, field: &FieldPath) -> Range<usize> {
        let mut node = self;
        for part in field.parts() {
            let below = match (&node.value, part) {
                (Value::Table(table), PathPart::Key(key)) => {
                    table.get(key).map(|entry| &entry.node)
                }
                (Value::List(items), PathPart::Item(position)) => items.get(*position),
                _ => None,
            };
            let Some(below) = below else { break };
            node = below;
        }
        node.span.clone()
    }

    /// The span of the key at the end of a path, if it is written.
    pub(crate) fn key_span_at(&self, path: &[&str]) -> Option<Range<usize>> {
        let (last, above) = path.split_last()?;
        let mut node = self;
        for key in above {
            let Value::Table(table) = &node.value else {
                return None;
            };
            node = &table.get(key)?.node;
        }
        let Value::Table(table) = &node.value else {
            return None;
        };
        table.get(last).map(|entry| entry.key_span.clone())
    }
}

impl Table {
    /// The entry of a key; null counts as absent.
    pub(crate) fn get(&self, key: &str) -> Option<&Entry> {
        self.entries
            .iter()
            .find(|entry| entry.key == key && !matches!(entry.node.value, Value::Null))
    }
}
