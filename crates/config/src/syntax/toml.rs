//! TOML into the tree.

use std::ops::Range;

use ::toml::de::{DeArray, DeTable, DeValue};

use crate::syntax::incomplete::Incomplete;
use crate::syntax::memory;
use crate::syntax::problem::{Problems, Severity};
use crate::syntax::text::lookalike;
use crate::syntax::tree::{DEPTH_MAX, Entry, Node, Table, Value};

/// Reads a TOML document; what can't be read is reported, the rest is returned.
pub(crate) fn read(text: &str, file: usize, problems: &mut Problems<'_>) -> Node {
    if !problems.reserve(file, memory::of_toml(text)) {
        return Node::empty();
    }
    let (document, errors) = match DeTable::parse(text) {
        Ok(document) => (Some(document), Vec::new()),
        Err(_)
            if text.len() <= RECOVERED_BYTES_MAX
                && problems.reserve(file, memory::of_toml_errors(text)) =>
        {
            let (document, errors) = DeTable::parse_recoverable(text);
            (Some(document), errors)
        }
        Err(first) => (None, vec![first]),
    };
    for error in errors {
        if problems.is_full(Severity::Error) {
            break;
        }
        let span = error.span().unwrap_or(0..0);
        if let Some(value) = Incomplete::at(text, span.start) {
            let hint = lookalike(text, span.start).or(Some(value.hint));
            let end = value.span.end..value.span.end;
            problems.incomplete_value(file, &end, value.span.start, value.message, hint);
            continue;
        }
        // The first line has the error; the rest repeats it for a terminal.
        let message = error
            .message()
            .lines()
            .next()
            .unwrap_or("not TOML")
            .to_owned();
        problems.error(file, &span, message, lookalike(text, span.start));
    }
    let Some(document) = document else {
        return Node::empty();
    };
    if let Some(span) = document
        .get_ref()
        .values()
        .find_map(|value| too_deep(value, 1))
    {
        problems.error(file, &span, "nested too deeply".to_owned(), None);
        return Node::empty();
    }
    let span = document.span();
    Node {
        span,
        value: Value::Table(table(document.get_ref())),
    }
}

/// The first value below the deepest nesting. The parser limits brackets and dotted keys, but not their product.
fn too_deep(value: &::toml::Spanned<DeValue<'_>>, depth: usize) -> Option<Range<usize>> {
    match value.get_ref() {
        _ if depth > DEPTH_MAX => Some(value.span()),
        DeValue::Array(items) => items.iter().find_map(|item| too_deep(item, depth + 1)),
        DeValue::Table(entries) => entries.values().find_map(|item| too_deep(item, depth + 1)),
        _ => None,
    }
}

fn table(source: &DeTable<'_>) -> Table {
    let entry = |(key, value): (&::toml::Spanned<_>, &::toml::Spanned<DeValue<'_>>)| {
        let key: &::toml::Spanned<std::borrow::Cow<'_, str>> = key;
        Entry {
            key: key.get_ref().to_string(),
            key_span: key.span(),
            node: node(value.span(), value.get_ref()),
        }
    };
    let mut entries: Vec<Entry> = source.iter().map(entry).collect();
    entries.sort_by_key(|entry| entry.key_span.start);
    Table { entries }
}

fn list(source: &DeArray<'_>) -> Vec<Node> {
    source
        .iter()
        .map(|item| node(item.span(), item.get_ref()))
        .collect()
}

fn node(span: Range<usize>, value: &DeValue<'_>) -> Node {
    let value = match value {
        DeValue::String(text) => Value::Text(text.to_string()),
        DeValue::Integer(number) => i64::from_str_radix(number.as_str(), number.radix())
            .map_or_else(|_| Value::Float(number.to_string()), Value::Integer),
        DeValue::Float(number) => Value::Float(number.as_str().to_owned()),
        DeValue::Boolean(flag) => Value::Boolean(*flag),
        DeValue::Datetime(moment) => Value::Datetime(moment.to_string()),
        DeValue::Array(items) => Value::List(list(items)),
        DeValue::Table(entries) => Value::Table(table(entries)),
    };
    Node { span, value }
}

/// Of a longer document only the first syntax error is reported, because the parser would collect all.
const RECOVERED_BYTES_MAX: usize = 256 << 10;
