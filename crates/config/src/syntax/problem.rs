//! Mistakes and warnings, each at a place in a file.

use std::fmt;
use std::ops::Range;
use std::path::Path;

use crate::syntax::memory::Reserve;

/// A file as it was read.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Source {
    /// The name under which mistakes are reported.
    pub path: String,
    /// Its text.
    pub text: String,
}

/// The severity of a problem.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Severity {
    /// Nothing is applied.
    Error,
    /// It works, but is probably a mistake.
    Warning,
}

/// A mistake or a warning: prints as `file:line:column: message (hint)`.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Problem {
    /// The file.
    pub path: String,
    /// The line, from one.
    pub line: usize,
    /// The column in characters, from one.
    pub column: usize,
    /// In a file whose name ends with `.json`: the path of its field, such as `trunk[0].delivery.targets[1]`.
    pub field: Option<String>,
    /// Error or warning.
    pub severity: Severity,
    /// The description of the problem.
    pub message: String,
    /// A suggested fix.
    pub hint: Option<String>,
}

impl fmt::Display for Problem {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}:{}:{}: ", self.path, self.line, self.column)?;
        if self.severity == Severity::Warning {
            f.write_str("warning: ")?;
        }
        f.write_str(&self.message)?;
        match &self.hint {
            Some(hint) => write!(f, " ({hint})"),
            None => Ok(()),
        }
    }
}

/// Collects the problems of a set of files.
pub(crate) struct Problems<'a> {
    sources: &'a [Source],
    found: Vec<(usize, usize, Problem)>,
    /// The indices in `found` of the syntax errors about incomplete values, each with the offset of its value.
    incomplete: Vec<(usize, usize)>,
    reserve: Reserve<'a>,
    is_out_of_memory: bool,
}

/// The maximum number of problems that are kept.
const PROBLEMS_MAX: usize = 100;

impl<'a> Problems<'a> {
    pub(crate) fn new(sources: &'a [Source]) -> Problems<'a> {
        Problems::within(sources, &|_| Ok(()))
    }

    pub(crate) fn within(sources: &'a [Source], reserve: Reserve<'a>) -> Problems<'a> {
        Problems {
            sources,
            found: Vec::new(),
            incomplete: Vec::new(),
            reserve,
            is_out_of_memory: false,
        }
    }

    /// Reserves memory for a part of a file. Returns whether reading goes on; if not, an error says why.
    pub(crate) fn reserve(&mut self, file: usize, bytes: usize) -> bool {
        if let Err(why) = (self.reserve)(bytes) {
            self.error(file, &(0..0), why, None);
            self.is_out_of_memory = true;
        }
        !self.is_full(Severity::Error)
    }

    pub(crate) fn error(
        &mut self,
        file: usize,
        span: &Range<usize>,
        message: String,
        hint: Option<String>,
    ) {
        self.add(Severity::Error, file, span, message, hint);
    }

    /// A syntax error about the value at `value_at`. Later problems of that value are left out of the result, because
    /// they are about what the parser has guessed.
    pub(crate) fn incomplete_value(
        &mut self,
        file: usize,
        span: &Range<usize>,
        value_at: usize,
        message: String,
        hint: Option<String>,
    ) {
        let index = self.found.len();
        self.error(file, span, message, hint);
        if self.found.len() > index {
            self.incomplete.push((index, value_at));
        }
    }

    pub(crate) fn warning(
        &mut self,
        file: usize,
        span: &Range<usize>,
        message: String,
        hint: Option<String>,
    ) {
        self.add(Severity::Warning, file, span, message, hint);
    }

    pub(crate) fn has_errors(&self) -> bool {
        self.found
            .iter()
            .any(|(_, _, problem)| problem.severity == Severity::Error)
    }

    /// Whether no more of this severity are kept. Warnings take no room from mistakes.
    pub(crate) fn is_full(&self, severity: Severity) -> bool {
        if self.is_out_of_memory {
            return true;
        }
        self.found.len() >= PROBLEMS_MAX
            && self
                .found
                .iter()
                .filter(|(_, _, problem)| problem.severity == severity)
                .count()
                >= PROBLEMS_MAX
    }

    pub(crate) fn count(&self) -> usize {
        self.found.len()
    }

    /// `file:line:column` of a place, for messages that point at a second one.
    pub(crate) fn location(&self, file: usize, span: &Range<usize>) -> String {
        let Some(source) = self.sources.get(file) else {
            return String::new();
        };
        let (line, column) = line_and_column(&source.text, span.start);
        format!("{}:{line}:{column}", source.path)
    }

    /// Every problem, in the order of files and lines.
    pub(crate) fn finish(mut self) -> Vec<Problem> {
        // From the last, so that the indices of the earlier ones stay valid.
        for &(index, value_at) in self.incomplete.iter().rev() {
            let file = self.found[index].0;
            let mut later = self.found.split_off(index + 1);
            later.retain(|(other, at, _)| (*other, *at) != (file, value_at));
            self.found.append(&mut later);
        }
        self.found.sort_by_key(|(file, at, _)| (*file, *at));
        self.found
            .into_iter()
            .map(|(_, _, problem)| problem)
            .collect()
    }

    pub(crate) fn add(
        &mut self,
        severity: Severity,
        file: usize,
        span: &Range<usize>,
        message: String,
        hint: Option<String>,
    ) {
        let Some(source) = self.sources.get(file) else {
            return;
        };
        if self.is_full(severity) {
            return;
        }
        let (line, column) = line_and_column(&source.text, span.start);
        let is_json = Path::new(&source.path)
            .extension()
            .is_some_and(|extension| extension == "json");
        let field = is_json.then(|| crate::syntax::json_path::at(&source.text, span.start));
        let problem = Problem {
            path: source.path.clone(),
            line,
            column,
            field,
            severity,
            message,
            hint,
        };
        let is_new = !self.found.iter().any(|(_, _, known)| *known == problem);
        if is_new {
            self.found.push((file, span.start, problem));
        }
    }
}

fn line_and_column(text: &str, at: usize) -> (usize, usize) {
    let mut at = at.min(text.len());
    while !text.is_char_boundary(at) {
        at -= 1;
    }
    let before = text.get(..at).unwrap_or_default();
    let line_start = before.rfind('\n').map_or(0, |newline| newline + 1);
    let line = before.bytes().filter(|b| *b == b'\n').count() + 1;
    let column = before.get(line_start..).unwrap_or_default().chars().count() + 1;
    (line, column)
}
