//! What counts as a difference between two results.

use std::collections::BTreeSet;
use std::fmt;
use std::mem::discriminant;

use serde_json::Value;

use super::journal::Journal;
use super::output::items;
use super::settings;

/// One value that the new program gives otherwise, or not at all.
#[derive(Debug)]
pub struct Difference {
    name: String,
    change: String,
}

impl Difference {
    /// The kind of input.
    pub fn subject(&self) -> &str {
        self.name
            .split_once(':')
            .map_or(&self.name, |(subject, _)| subject)
    }
}

impl fmt::Display for Difference {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}: {}", self.name, self.change)
    }
}

/// The differences in all results that the old program has given.
pub fn between(old: &Journal, new: &Journal) -> Vec<Difference> {
    let added = settings::added(old, new);
    let mut differences = Vec::new();
    for (name, result) in old.iter() {
        for change in changes("", Some(result), new.get(name), &added) {
            differences.push(Difference {
                name: name.clone(),
                change,
            });
        }
    }
    differences
}

/// `added` has the settings that the release lacks.
fn changes(
    path: &str,
    old: Option<&Value>,
    new: Option<&Value>,
    added: &BTreeSet<String>,
) -> Vec<String> {
    match (old, new) {
        _ if old == new => Vec::new(),
        (Some(old), Some(new)) if is_equivalent(path, old, new) => Vec::new(),
        (Some(Value::Object(old)), Some(Value::Object(new))) => {
            // If only one side has succeeded, the rest of the result says nothing more.
            let outcome = OUTCOMES
                .into_iter()
                .find(|key| old.contains_key(*key) && old.get(*key) != new.get(*key));
            let newly_set = new.keys().filter(|key| {
                !old.contains_key(*key) && is_released_setting(&format!("{path}.{key}"), added)
            });
            // Other added fields are not visited.
            old.keys()
                .chain(newly_set)
                .filter(|key| outcome.is_none_or(|outcome| outcome == *key))
                .flat_map(|key| {
                    changes(&format!("{path}.{key}"), old.get(key), new.get(key), added)
                })
                .collect()
        }
        (Some(Value::Array(old)), Some(Value::Array(new))) if !path.ends_with(".warnings") => (0
            ..old.len().max(new.len()))
            .flat_map(|index| {
                changes(
                    &format!("{path}[{index}]"),
                    old.get(index),
                    new.get(index),
                    added,
                )
            })
            .collect(),
        _ => {
            let change = format!("{path} {} -> {}", shown(old), shown(new));
            vec![change.trim_start_matches(['.', ' ']).to_owned()]
        }
    }
}

/// Whether a path leads into a stored resource, and not to one of the `added` settings.
fn is_released_setting(path: &str, added: &BTreeSet<String>) -> bool {
    let Some(path) = path.strip_prefix(".stored.") else {
        return false;
    };
    let without_indices: String = path.split(['[', ']']).step_by(2).collect();
    !added.contains(&without_indices)
}

/// Whether two unequal values mean the same to a program.
fn is_equivalent(path: &str, old: &Value, new: &Value) -> bool {
    let is_in = |keys: &[&str]| keys.iter().any(|key| path.ends_with(&format!(".{key}")));
    if is_in(MESSAGES) {
        // A single word is a code, which programs may depend on. A list may gain messages, but not lose any.
        return is_prose(old) && is_prose(new) && items(new).len() >= items(old).len();
    }
    is_in(VARYING) && discriminant(old) == discriminant(new)
}

fn is_prose(value: &Value) -> bool {
    match value {
        Value::String(text) => text.contains(' '),
        Value::Array(items) => items.iter().all(is_prose),
        _ => false,
    }
}

fn shown(value: Option<&Value>) -> String {
    let Some(value) = value else {
        return "absent".to_owned();
    };
    let text = value.to_string();
    match text.char_indices().nth(SHOWN_CHARS_MAX) {
        Some((end, _)) => format!("{}…", &text[..end]),
        None => text,
    }
}

const SHOWN_CHARS_MAX: usize = 200;

/// The keys of a command's exit code, a response's status and a call's outcome.
const OUTCOMES: [&str; 3] = ["exit", "http", "call"];

/// Fields with text for people.
const MESSAGES: &[&str] = &[
    "advice",
    "detail",
    "found",
    "kernel_off",
    "takes",
    "help",
    "message",
    "reason",
    "source",
    "title",
    "warnings",
    "why",
];

/// Fields that differ between two runs or builds of one program. Only their type is compared.
const VARYING: &[&str] = &[
    "acd_s",
    "after_us",
    "applied",
    "apply_version",
    "call_id",
    "call_id_a",
    "call_id_b",
    "commit_p50_ms",
    "commit_p99_ms",
    "duration_ms",
    "expires_s",
    "lag",
    "pdd_ms",
    "ports_room",
    "relay_percent",
    "room",
    "up_s",
    "version",
    "waiting",
];

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    fn check(old: Value, new: Value, expected: &[&str]) {
        let added = BTreeSet::from(["trunk.media.new".to_owned()]);
        assert_eq!(changes("", Some(&old), Some(&new), &added), expected);
    }

    #[test]
    fn a_stored_resource_may_gain_only_settings_that_the_release_lacks() {
        check(
            json!({"stored": {"trunk": [{"media": {}}]}}),
            json!({"stored": {"trunk": [{"media": {"new": 1, "old": 2}}], "flow": [3]}}),
            &[
                "stored.trunk[0].media.old absent -> 2",
                "stored.flow absent -> [3]",
            ],
        );
    }

    #[test]
    fn a_lost_warning_is_a_difference() {
        check(
            json!({"warnings": ["no rate"]}),
            json!({"warnings": []}),
            &[r#"warnings ["no rate"] -> []"#],
        );
    }

    #[test]
    fn a_field_may_be_added_but_not_removed_or_changed() {
        check(json!({"a": 1}), json!({"b": 2, "a": 1}), &[]);
        check(json!({"a": null}), json!({}), &["a null -> absent"]);
        check(
            json!({"a": [{"b": 1}]}),
            json!({"a": [{"b": "1"}]}),
            &[r#"a[0].b 1 -> "1""#],
        );
    }

    #[test]
    fn an_added_item_is_a_difference() {
        check(json!([1]), json!([1, 2]), &["[1] absent -> 2"]);
    }

    #[test]
    fn a_message_may_be_reworded_but_a_code_may_not() {
        check(
            json!({"reason": "no route"}),
            json!({"reason": "no gateway"}),
            &[],
        );
        check(
            json!({"warnings": []}),
            json!({"warnings": ["no rate"]}),
            &[],
        );
        check(
            json!({"reason": "BYE"}),
            json!({"reason": "bye"}),
            &[r#"reason "BYE" -> "bye""#],
        );
        check(
            json!({"party": "gateway a"}),
            json!({"party": "gateway b"}),
            &[r#"party "gateway a" -> "gateway b""#],
        );
    }

    #[test]
    fn a_varying_field_keeps_its_type() {
        check(json!({"duration_ms": 1}), json!({"duration_ms": 2}), &[]);
        check(
            json!({"duration_ms": 1}),
            json!({"duration_ms": null}),
            &["duration_ms 1 -> null"],
        );
    }

    #[test]
    fn another_exit_code_is_one_difference() {
        check(
            json!({"exit": 0, "body": 1}),
            json!({"exit": 1}),
            &["exit 0 -> 1"],
        );
    }
}
