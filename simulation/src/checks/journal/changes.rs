//! What a commit has changed in a record.

use std::fmt::Debug;

use crate::checks::debug_text::{compare, shortened};

/// A line `path = new value` for each changed field.
pub(super) fn changes<T: Debug>(before: &T, after: &T) -> Vec<String> {
    let [before, after] = [before, after].map(|value| format!("{value:?}"));
    let mut lines = Vec::new();
    let mut visit = |path: &str, [_, new]: [&str; 2], is_leaf: bool| {
        let is_whole = is_leaf || new == "[]";
        if is_whole {
            let new = new
                .strip_prefix("Some(")
                .map_or(new, |rest| &rest[..rest.len() - 1]);
            lines.push(format!(
                "{} = {}",
                path.trim_start_matches('.'),
                shortened(new)
            ));
        }
        !is_whole
    };
    compare(&mut String::new(), [&before, &after], &mut visit);
    lines
}

/// The changes in one line. A long one is reduced to its outermost field, with the variant if all of that is new.
pub(super) fn outline(changes: &[String]) -> String {
    let mut parts = Vec::new();
    for change in changes {
        let end = match change.find(['.', '[', '{', '(']) {
            Some(end) if change.len() > SHORT_BYTES_MAX => end,
            _ => change.len(),
        };
        parts.push(change[..end].trim_end_matches([' ', '=']));
    }
    parts.dedup();
    parts.join(", ")
}

const SHORT_BYTES_MAX: usize = 26;
