//! The mistakes in the steps of flows, each at its place in a file.

use std::collections::BTreeSet;
use std::ops::Range;

use trunk::{Kind, Mistake, Name, Owners, Resource, Resources, TargetSpec};

use crate::load::Loaded;
use crate::syntax::problem::{Problems, Severity};

/// A mistake that a set of files has on its own. The cluster may have the resource that it misses.
#[derive(Debug, Clone)]
pub(crate) struct Finding {
    pub(crate) flow: Name,
    pub(crate) mistake: Mistake,
    /// The resource that is named, if that is all that is wrong.
    pub(crate) missing: Option<(Kind, Name)>,
    file: usize,
    span: Range<usize>,
}

impl Finding {
    pub(crate) fn report(&self, severity: Severity, problems: &mut Problems<'_>) {
        let Mistake { message, hint, .. } = self.mistake.clone();
        problems.add(severity, self.file, &self.span, message, Some(hint));
    }
}

/// The steps that can't be read, and the names in steps that no resource of the set has.
pub(crate) fn findings(loaded: &Loaded) -> Vec<Finding> {
    let mut in_set = None;
    let mut found = Vec::new();
    for item in &loaded.items {
        let Resource::Flow(flow) = &item.resource else {
            continue;
        };
        let in_set: &BTreeSet<(Kind, &str)> = in_set.get_or_insert_with(|| {
            let resources = loaded
                .items
                .iter()
                .map(|item| (item.resource.kind(), item.resource.name()));
            resources
                .filter(|(kind, _)| *kind != Kind::Number)
                .collect()
        });
        let outline = flow.outline();
        let unreadable = outline
            .mistakes
            .iter()
            .map(|mistake| (mistake.clone(), None));
        let missing = outline
            .names()
            .filter(|(_, kind, name)| !in_set.contains(&(*kind, name.as_str())));
        let missing = missing.map(|(field, kind, name)| {
            (
                Mistake::missing(field, kind, name),
                Some((kind, name.clone())),
            )
        });
        for (mistake, missing) in unreadable.chain(missing) {
            let span = item.node.span_of(&mistake.field);
            found.push(Finding {
                flow: flow.name.clone(),
                mistake,
                missing,
                file: item.file,
                span,
            });
        }
    }
    found
}

/// Reports where the resources of a whole set mix a tenant's flow with those of others.
pub(crate) fn check_owners(loaded: &Loaded, problems: &mut Problems<'_>) {
    if !loaded
        .items
        .iter()
        .any(|item| is_for_one_tenant(&item.resource))
    {
        return;
    }
    let set: Vec<Resource> = loaded
        .items
        .iter()
        .map(|item| item.resource.clone())
        .collect();
    for foreign in Owners::after(&Resources::default(), &set).foreign_uses(&set) {
        let item = &loaded.items[foreign.position];
        let span = item.node.span_of(&foreign.field);
        problems.error(
            item.file,
            &span,
            foreign.message,
            Some(foreign.hint.to_owned()),
        );
    }
}

const fn is_for_one_tenant(resource: &Resource) -> bool {
    match resource {
        Resource::Flow(flow) => flow.tenant.is_some(),
        Resource::Group(_) | Resource::Member(_) => true,
        _ => false,
    }
}

/// Warns of each `number:` target with a letter. It is no error, since a route may carry any user part.
pub(crate) fn check_numbers(loaded: &Loaded, problems: &mut Problems<'_>) {
    for item in &loaded.items {
        let Resource::Flow(flow) = &item.resource else {
            continue;
        };
        for (field, target) in flow.outline().targets {
            if let TargetSpec::Number(number) = target.plain()
                && number.contains(|symbol: char| symbol.is_ascii_alphabetic())
            {
                let message = format!("`{number}` is not a telephone number");
                let hint =
                    "write its digits, or `trunk:NAME:USER` for a user of a trunk".to_owned();
                problems.warning(item.file, &item.node.span_of(&field), message, Some(hint));
            }
        }
    }
}

/// Reports what `check_file` finds wrong with each prompt that a flow plays.
pub(crate) fn check_prompts(
    loaded: &Loaded,
    check_file: &dyn Fn(&str) -> Option<(Severity, String)>,
    problems: &mut Problems<'_>,
) {
    for item in &loaded.items {
        let Resource::Flow(flow) = &item.resource else {
            continue;
        };
        for (field, name) in flow.outline().prompts {
            if let Some((severity, message)) = check_file(&name) {
                problems.add(
                    severity,
                    item.file,
                    &item.node.span_of(&field),
                    message,
                    None,
                );
            }
        }
    }
}

/// The JSON Schema of one step.
pub(crate) fn step_schema() -> serde_json::Value {
    use serde_json::json;
    let table = |properties| json!({"type": "object", "properties": properties, "additionalProperties": false});
    let text = |meaning: &str| json!({"type": "string", "description": meaning});
    let time = text("A time span, such as `20s`");
    let prompt = text("The name of a prompt");
    let target =
        text("A target, as in `delivery`. In `gather` also `next`, `again`, `fallout` or `hangup`");
    let targets = json!({"oneOf": [target, {"type": "array", "items": target, "minItems": 1}]});
    let connect = json!({"oneOf": [targets, table(json!({"targets": targets, "ring": time}))]});
    let status = json!({"type": "integer", "minimum": 400, "maximum": 699});
    let nothing = json!({"oneOf": [table(json!({})), {"const": true}]});
    let mut step = table(json!({
        "answer": nothing,
        "play": prompt,
        "gather": {
            "type": "object",
            "description": "Its other keys are the digits of choices",
            "properties": {
                "digits": {"type": "integer", "minimum": 1, "maximum": 32},
                "terminator": {"type": "string", "maxLength": 1},
                "timeout": time, "between": time, "default": connect,
            },
            "additionalProperties": connect,
        },
        "connect": connect,
        "queue": table(json!({
            "targets": connect, "ring": time, "music": prompt, "announce": prompt, "every": time, "retry": time,
            "max_wait": time, "max_length": {"type": "integer", "minimum": 1}, "overflow": connect, "name": {"type": "string"},
            "when_empty": {"enum": ["wait", "overflow"]},
        })),
        "fallout": nothing,
        "hangup": {"oneOf": [status, table(json!({"status": status}))]},
    }));
    step["minProperties"] = 1.into();
    step["maxProperties"] = 1.into();
    step
}
