//! The output tree, printed as TOML or JSON.

use serde_json::Value;

/// A value to be written.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum Output {
    /// Not there: left out of TOML, null in JSON.
    Absent,
    Text(String),
    Integer(i64),
    Boolean(bool),
    List(Vec<Output>),
    /// A table in one line.
    Inline(Vec<(String, Output)>),
    /// A table under a header of its own.
    Table(Vec<(String, Output)>),
    /// Tables under a double header each.
    Tables(Vec<Vec<(String, Output)>>),
}

impl Output {
    /// The same without everything that equals `base`: what an operator has to write.
    pub(crate) fn without(self, base: &Output) -> Output {
        let (Output::Table(entries), Output::Table(base)) = (self, base) else {
            return Output::Absent;
        };
        let kept = entries.into_iter().filter_map(|(key, value)| {
            let default = base
                .iter()
                .find(|(known, _)| *known == key)
                .map(|(_, default)| default);
            match default {
                Some(default) if *default == value => None,
                Some(default @ Output::Table(_)) if matches!(value, Output::Table(_)) => {
                    Some((key, value.without(default)))
                }
                _ => Some((key, value)),
            }
        });
        Output::Table(kept.collect())
    }

    /// Removes a key, which is written as `table.key`.
    pub(crate) fn remove(&mut self, key: &str) {
        let Output::Table(entries) = self else { return };
        let Some((table, rest)) = key.split_once('.') else {
            entries.retain(|(name, _)| name != key);
            return;
        };
        if let Some((_, below)) = entries.iter_mut().find(|(name, _)| name == table) {
            below.remove(rest);
        }
    }

    /// As JSON.
    pub(crate) fn to_json(&self) -> Value {
        let object = |entries: &[(String, Output)]| {
            Value::Object(
                entries
                    .iter()
                    .map(|(key, value)| (key.clone(), value.to_json()))
                    .collect(),
            )
        };
        match self {
            Output::Absent => Value::Null,
            Output::Text(text) => Value::String(text.clone()),
            Output::Integer(number) => Value::from(*number),
            Output::Boolean(flag) => Value::Bool(*flag),
            Output::List(items) => Value::Array(items.iter().map(Output::to_json).collect()),
            Output::Inline(entries) | Output::Table(entries) => object(entries),
            Output::Tables(tables) => {
                Value::Array(tables.iter().map(|entries| object(entries)).collect())
            }
        }
    }
}

/// The TOML style of a table.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum TableStyle {
    /// Under `[header]`, with the keys that have a value.
    Present,
    /// Under `[header]`, every key; those without a value as comments, since TOML has no null.
    WithAbsent,
    /// Under `[[header]]`.
    Repeated,
}

/// Writes a table as TOML: its own values, then the tables below it.
pub(crate) fn to_toml(
    header: &str,
    style: TableStyle,
    entries: &[(String, Output)],
    text: &mut String,
) {
    let (open, close) = if style == TableStyle::Repeated {
        ("[[", "]]")
    } else {
        ("[", "]")
    };
    let is_printed = |value: &Output| match value {
        Output::Table(_) => false,
        Output::Tables(tables) => tables.is_empty() && style != TableStyle::WithAbsent,
        Output::Absent => style == TableStyle::WithAbsent,
        _ => true,
    };
    let own: Vec<&(String, Output)> = entries
        .iter()
        .filter(|(_, value)| is_printed(value))
        .collect();
    if style == TableStyle::Repeated || !own.is_empty() {
        if !text.is_empty() {
            text.push('\n');
        }
        text.push_str(&format!("{open}{header}{close}\n"));
    }
    for (key, value) in own {
        if *value == Output::Absent {
            text.push_str(&format!("# {key} is not set\n"));
            continue;
        }
        text.push_str(&format!("{} = ", quoted_key(key)));
        inline(value, text);
        text.push('\n');
    }
    let below = if style == TableStyle::WithAbsent {
        style
    } else {
        TableStyle::Present
    };
    for (key, value) in entries {
        let header = format!("{header}.{}", quoted_key(key));
        match value {
            Output::Table(entries) => to_toml(&header, below, entries, text),
            Output::Tables(tables) => {
                for table in tables {
                    to_toml(&header, TableStyle::Repeated, table, text);
                }
            }
            _ => {}
        }
    }
}

/// A value in one line, as TOML.
pub(crate) fn inline(value: &Output, text: &mut String) {
    match value {
        Output::Absent => {}
        Output::Text(string) => quote(string, text),
        Output::Integer(number) => text.push_str(&number.to_string()),
        Output::Boolean(flag) => text.push_str(if *flag { "true" } else { "false" }),
        Output::List(items) => {
            text.push('[');
            for (index, item) in items.iter().enumerate() {
                text.push_str(if index == 0 { "" } else { ", " });
                inline(item, text);
            }
            text.push(']');
        }
        Output::Inline(entries) | Output::Table(entries) => inline_table(entries, text),
        Output::Tables(tables) => {
            text.push('[');
            for (index, entries) in tables.iter().enumerate() {
                text.push_str(if index == 0 { "" } else { ", " });
                inline_table(entries, text);
            }
            text.push(']');
        }
    }
}

fn inline_table(entries: &[(String, Output)], text: &mut String) {
    text.push('{');
    let written = entries.iter().filter(|(_, value)| *value != Output::Absent);
    for (index, (key, value)) in written.enumerate() {
        text.push_str(if index == 0 { " " } else { ", " });
        text.push_str(&quoted_key(key));
        text.push_str(" = ");
        inline(value, text);
    }
    text.push_str(if entries.is_empty() { "}" } else { " }" });
}

fn quoted_key(key: &str) -> String {
    let is_bare = |b: u8| b.is_ascii_alphanumeric() || matches!(b, b'_' | b'-');
    if !key.is_empty() && key.bytes().all(is_bare) {
        return key.to_owned();
    }
    let mut text = String::new();
    quote(key, &mut text);
    text
}

fn quote(string: &str, text: &mut String) {
    text.push('"');
    for c in string.chars() {
        match c {
            '"' => text.push_str("\\\""),
            '\\' => text.push_str("\\\\"),
            '\n' => text.push_str("\\n"),
            '\t' => text.push_str("\\t"),
            control if control.is_control() => {
                text.push_str(&format!("\\u{:04X}", u32::from(control)))
            }
            other => text.push(other),
        }
    }
    text.push('"');
}
