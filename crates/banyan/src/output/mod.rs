//! Printing: tables for people, JSON, CSV and TOML for machines.

pub(crate) mod csv_columns;
pub(crate) mod duration;
pub(crate) mod report;

use std::io::{self, Write};

use comfy_table::{Table, presets};
use serde_json::Value;

use crate::cli::Format;
use crate::failure::{Failure, Result};
use crate::output::csv_columns::full_header;

/// A column of a table.
pub struct Column {
    /// Its heading.
    pub title: &'static str,
    /// The dotted path of its value. One that ends in `_ms` or `_s` is printed as a duration, with its unit.
    pub path: &'static str,
}

impl Column {
    /// Its cell in an item's row.
    fn cell(&self, item: &Value) -> String {
        let value = at(item, self.path);
        let duration = value.and_then(|value| duration::of_field(self.path, value));
        duration.unwrap_or_else(|| cell(value))
    }
}

/// A column with this heading and path.
pub const fn column(title: &'static str, path: &'static str) -> Column {
    Column { title, path }
}

/// Prints a list; `name` is that of its line in `csv_columns.txt`. A closed pipe is no failure.
pub fn list(name: &str, items: &[Value], format: Format, columns: &[Column]) -> Result {
    let text = match format {
        Format::Table => table(items, columns),
        Format::Json => json(&Value::Array(items.to_vec())),
        Format::Csv => csv(name, items, columns),
        Format::Toml => {
            return Err(Failure::Usage(
                "-o toml works for resources and profiles".to_owned(),
            ));
        }
    };
    print_text(&text);
    Ok(())
}

/// Prints one thing.
pub fn item(name: &str, item: &Value, format: Format, columns: &[Column]) -> Result {
    let text = match format {
        Format::Table => fields(item),
        Format::Json => json(item),
        Format::Csv => csv(name, std::slice::from_ref(item), columns),
        Format::Toml => {
            return Err(Failure::Usage(
                "-o toml works for resources and profiles".to_owned(),
            ));
        }
    };
    print_text(&text);
    Ok(())
}

/// Prints text.
pub fn print_text(text: &str) {
    let mut out = io::stdout().lock();
    // A closed pipe, as behind `| head`, is no failure.
    let _ = out.write_all(text.as_bytes()).and_then(|()| {
        if text.ends_with('\n') {
            Ok(())
        } else {
            out.write_all(b"\n")
        }
    });
}

fn json(value: &Value) -> String {
    serde_json::to_string_pretty(value).unwrap_or_default()
}

/// A table without lines, as `kubectl` prints it.
pub fn table(items: &[Value], columns: &[Column]) -> String {
    let mut table = Table::new();
    table.load_preset(presets::NOTHING);
    table.set_header(columns.iter().map(|column| column.title));
    for item in items {
        table.add_row(columns.iter().map(|column| column.cell(item)));
    }
    for column in table.column_iter_mut() {
        column.set_padding((0, 2));
    }
    table
        .lines()
        .map(|line| line.trim_end().to_owned() + "\n")
        .collect()
}

/// The same of typed rows.
pub fn table_of<T: serde::Serialize>(rows: &[T], columns: &[Column]) -> String {
    let list = serde_json::json!(rows);
    table(list.as_array().expect("a slice is a list"), columns)
}

/// Every field of an object on a line of its own, nested ones with dots.
fn fields(value: &Value) -> String {
    let mut rows = Vec::new();
    flatten("", value, &mut rows);
    let width = rows.iter().map(|(name, _)| name.len()).max().unwrap_or(0);
    rows.iter()
        .map(|(name, value)| format!("{name:width$}  {value}\n"))
        .collect()
}

fn flatten(prefix: &str, value: &Value, rows: &mut Vec<(String, String)>) {
    match value {
        Value::Object(map) => {
            for (key, value) in map {
                let name = if prefix.is_empty() {
                    key.clone()
                } else {
                    format!("{prefix}.{key}")
                };
                flatten(&name, value, rows);
            }
        }
        Value::Array(items) if items.iter().any(Value::is_object) => {
            for (index, value) in items.iter().enumerate() {
                flatten(&format!("{prefix}[{index}]"), value, rows);
            }
        }
        other => {
            // The field's name has the unit, so its number stays.
            let text = match duration::of_large_field(prefix, other) {
                Some(duration) => format!("{other} ({duration})"),
                None => cell(Some(other)),
            };
            rows.push((prefix.to_owned(), text));
        }
    }
}

fn csv(name: &str, items: &[Value], columns: &[Column]) -> String {
    let names = full_header(name, items.first(), columns);
    items.iter().fold(row(&names, quoted), |out, item| {
        out + &row(&names, |name| cell_csv(item.get(name)))
    })
}

fn row(names: &[String], cell: impl Fn(&str) -> String) -> String {
    names
        .iter()
        .map(|name| cell(name))
        .collect::<Vec<_>>()
        .join(",")
        + "\n"
}

/// A list that is printed as it comes.
pub struct Listing<'a> {
    name: &'a str,
    out: io::BufWriter<io::Stdout>,
    format: Format,
    columns: &'a [Column],
    /// The header, from the first item on.
    names: Vec<String>,
    /// The first items of a table, until they have given the columns their widths.
    first: Vec<Value>,
    widths: Vec<usize>,
    count: u64,
    is_closed: bool,
}

impl<'a> Listing<'a> {
    /// A list without items yet.
    pub fn new(name: &'a str, format: Format, columns: &'a [Column]) -> Result<Listing<'a>> {
        if format == Format::Toml {
            return Err(Failure::Usage(
                "-o toml works for resources and profiles".to_owned(),
            ));
        }
        let out = io::BufWriter::with_capacity(64 << 10, io::stdout());
        Ok(Listing {
            name,
            out,
            format,
            columns,
            names: Vec::new(),
            first: Vec::new(),
            widths: Vec::new(),
            count: 0,
            is_closed: false,
        })
    }

    /// Whether the reader has closed the pipe.
    pub fn is_closed(&self) -> bool {
        self.is_closed
    }

    /// Prints an item.
    pub fn push(&mut self, item: &Value) {
        let text = if self.format == Format::Table {
            self.table_row(item)
        } else if self.format == Format::Csv {
            let header = if self.count == 0 {
                self.names = full_header(self.name, Some(item), self.columns);
                row(&self.names, quoted)
            } else {
                String::new()
            };
            header + &row(&self.names, |name| cell_csv(item.get(name)))
        } else {
            let begin = if self.count == 0 { "[\n  " } else { ",\n  " };
            begin.to_owned() + &json(item).replace('\n', "\n  ")
        };
        self.count += 1;
        self.write(&text);
    }

    /// Prints what ends the list.
    pub fn end(mut self) {
        let text = match (self.format, self.count) {
            (Format::Table, _) if self.widths.is_empty() => table(&self.first, self.columns),
            (Format::Table, _) => String::new(),
            (Format::Csv, 0) => csv(self.name, &[], self.columns),
            (Format::Csv, _) => String::new(),
            (_, 0) => "[]\n".to_owned(),
            _ => "\n]\n".to_owned(),
        };
        self.write(&text);
        // A closed pipe, as behind `| head`, is no failure.
        let _ = self.out.flush();
    }

    fn table_row(&mut self, item: &Value) -> String {
        if !self.widths.is_empty() {
            let cells = self
                .columns
                .iter()
                .zip(&self.widths)
                .map(|(column, width)| format!("{:width$}  ", column.cell(item)));
            return cells.collect::<String>().trim_end().to_owned() + "\n";
        }
        self.first.push(item.clone());
        if self.first.len() < MEASURED_ROWS {
            return String::new();
        }
        let width = |column: &Column| {
            self.first
                .iter()
                .map(|item| column.cell(item).chars().count())
                .fold(column.title.len(), usize::max)
        };
        self.widths = self.columns.iter().map(width).collect();
        table(&self.first, self.columns)
    }

    fn write(&mut self, text: &str) {
        self.is_closed |= self.out.write_all(text.as_bytes()).is_err();
    }
}

/// A table takes the widths of its columns from so many rows.
const MEASURED_ROWS: usize = 1_000;

/// Quoted where needed (RFC 4180 §2). What a spreadsheet would run as a formula becomes text; a number is none, with or without
/// its sign.
fn quoted(text: &str) -> String {
    let is_number = |text: &str| {
        let digits = text
            .strip_prefix(['+', '-'])
            .unwrap_or(text)
            .replacen('.', "", 1);
        !digits.is_empty() && digits.bytes().all(|byte| byte.is_ascii_digit())
    };
    let is_formula = text.starts_with(['=', '+', '-', '@', '\t', '\r']) && !is_number(text);
    let text = if is_formula {
        format!("'{text}")
    } else {
        text.to_owned()
    };
    if text.contains([',', '"', '\n', '\r']) {
        format!("\"{}\"", text.replace('"', "\"\""))
    } else {
        text
    }
}

fn cell_csv(value: Option<&Value>) -> String {
    match value {
        None | Some(Value::Null) => String::new(),
        Some(Value::String(text)) => quoted(text),
        // Numbers, and what begins with a bracket, are no formulas.
        Some(other) => {
            let text = other.to_string();
            if text.contains([',', '"']) {
                format!("\"{}\"", text.replace('"', "\"\""))
            } else {
                text
            }
        }
    }
}

/// A value for people: control characters are shown, never sent to the terminal.
fn cell(value: Option<&Value>) -> String {
    match value {
        None | Some(Value::Null) => "-".to_owned(),
        Some(Value::String(text)) if text.is_empty() => "-".to_owned(),
        Some(Value::String(text)) => text.chars().flat_map(visible).collect(),
        Some(Value::Array(items)) if items.is_empty() => "-".to_owned(),
        Some(Value::Array(items)) => items
            .iter()
            .map(|item| cell(Some(item)))
            .collect::<Vec<_>>()
            .join(", "),
        Some(Value::Object(map)) => map
            .iter()
            .map(|(key, value)| format!("{key}={}", cell(Some(value))))
            .collect::<Vec<_>>()
            .join(" "),
        Some(other) => other.to_string(),
    }
}

fn visible(c: char) -> Vec<char> {
    if c.is_control() {
        c.escape_default().collect()
    } else {
        vec![c]
    }
}

fn at<'a>(item: &'a Value, path: &str) -> Option<&'a Value> {
    path.split('.')
        .try_fold(item, |value, name| value.get(name))
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::json;

    #[test]
    fn a_csv_cell_can_neither_run_nor_break_out() {
        // OWASP "CSV injection"; RFC 4180 §2.
        let items = [
            json!({"from": "=cmd()", "to": "+31201234567", "name": "a \"b\", c", "n": -5.5}),
            json!({"from": "+1+cmd()", "to": "-5", "name": "a\nb", "n": null}),
            json!({"from": "@a", "to": "+", "name": "\t=1", "n": ["a", "b"]}),
        ];
        let expected = "from,to,name,n\n'=cmd(),+31201234567,\"a \"\"b\"\", c\",-5.5\n'+1+cmd(),-5,\"a\nb\",\n\
                        '@a,'+,'\t=1,\"[\"\"a\"\",\"\"b\"\"]\"\n";
        assert_eq!(csv("", &items, &[]), expected);
    }

    #[test]
    fn an_empty_list_is_an_array_and_a_header() {
        let columns = [Column {
            title: "NAME",
            path: "name",
        }];
        assert_eq!(json(&Value::Array(Vec::new())), "[]");
        assert_eq!(csv("regions", &[], &columns), "name,signalling,media\n");
        assert_eq!(table(&[], &columns), "NAME\n");
    }

    #[test]
    fn a_duration_is_reworded_only_for_people() {
        let items = [json!({"away_ms": 1_728_001_889, "up_s": 59})];
        let columns = [column("AWAY", "away_ms")];
        assert_eq!(table(&items, &columns), "AWAY\n20d\n");
        assert_eq!(
            fields(&items[0]),
            "away_ms  1728001889 (20d)\nup_s     59\n"
        );
        assert_eq!(csv("", &items, &columns), "away_ms,up_s\n1728001889,59\n");
    }

    #[test]
    fn a_terminal_never_gets_control_characters() {
        let items = [json!({"name": "a\u{1b}[31mb\u{7}"})];
        let text = table(
            &items,
            &[Column {
                title: "NAME",
                path: "name",
            }],
        );
        assert!(!text.contains('\u{1b}') && !text.contains('\u{7}'));
    }
}
