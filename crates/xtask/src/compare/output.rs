//! The output of a command or a request, in a form that can be compared.

use serde_json::{Map, Value, json};

use crate::shell::Failure;

/// What a command has printed, or a response.
#[derive(Debug)]
pub struct Output {
    /// How it has ended.
    pub outcome: Outcome,
    /// The standard output, or the body.
    pub text: String,
    /// The standard error, of which only the warnings are compared.
    pub errors: String,
}

/// An exit code or an HTTP status.
#[derive(Debug, Clone, Copy)]
pub enum Outcome {
    /// `None` after a signal.
    Exit(Option<i32>),
    /// The status.
    Http(u16),
}

impl Output {
    /// Whether it has succeeded.
    pub fn is_success(&self) -> bool {
        matches!(
            self.outcome,
            Outcome::Exit(Some(0)) | Outcome::Http(200..300)
        )
    }

    /// For a step that prepares others. If both programs refused it, they would agree in all that follows.
    pub fn require(self, step: &str) -> Result<Self, Failure> {
        if self.is_success() {
            return Ok(self);
        }
        Err(Failure::Precondition {
            step: step.to_owned(),
            result: self.text + &self.errors,
        })
    }

    /// The text as JSON; null if it is something else.
    pub fn json(&self) -> Value {
        serde_json::from_str(&self.text).unwrap_or(Value::Null)
    }

    /// The text as JSON, or else its lines, each as JSON if it is that.
    pub fn json_or_lines(&self) -> Value {
        let parse = |line| serde_json::from_str::<Value>(line).unwrap_or_else(|_| json!(line));
        serde_json::from_str(&self.text).unwrap_or_else(|_| self.text.lines().map(parse).collect())
    }

    /// The text as CSV. A cell's key has its position and its heading, so columns may only be appended.
    pub fn csv(&self) -> Value {
        let rows: Vec<Vec<&str>> = self.text.lines().map(cells).collect();
        let mut table = Vec::new();
        for row in &rows {
            let mut fields = Map::new();
            for (index, (heading, cell)) in rows[0].iter().zip(row).enumerate() {
                fields.insert(format!("{index}.{heading}"), cell_value(cell));
            }
            table.push(fields);
        }
        json!(table)
    }

    /// The outcome with the JSON.
    pub fn result(&self) -> Value {
        self.result_with("body", self.json())
    }

    /// The outcome with another value, and the warnings that a command has printed.
    pub fn result_with(&self, key: &str, value: Value) -> Value {
        match self.outcome {
            Outcome::Exit(code) => {
                let lines = self.text.lines().chain(self.errors.lines());
                let warnings: Vec<&str> = lines.filter(|line| line.contains("warning: ")).collect();
                json!({"exit": code, "warnings": warnings, key: value})
            }
            Outcome::Http(status) => json!({"http": status, key: value}),
        }
    }
}

/// The items of a JSON array; none of another value.
pub fn items(list: &Value) -> &[Value] {
    list.as_array().map_or(&[], Vec::as_slice)
}

/// A JSON value, without quotes if it is a string.
pub fn plain(value: &Value) -> String {
    value
        .as_str()
        .map_or_else(|| value.to_string(), str::to_owned)
}

/// A cell with JSON may get further fields, like any JSON.
fn cell_value(cell: &str) -> Value {
    let text = cell.trim_matches('"').replace("\"\"", "\"");
    match serde_json::from_str(&text) {
        Ok(nested @ (Value::Array(_) | Value::Object(_))) => nested,
        _ => json!(text),
    }
}

fn cells(line: &str) -> Vec<&str> {
    let mut cells = Vec::new();
    let mut start = 0;
    let mut is_quoted = false;
    for (index, character) in line.char_indices() {
        if character == '"' {
            is_quoted = !is_quoted;
        } else if character == ',' && !is_quoted {
            cells.push(&line[start..index]);
            start = index + 1;
        }
    }
    cells.push(&line[start..]);
    cells
}
