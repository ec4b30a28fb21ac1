//! Parses the stored values of a flow into steps. It continues after a mistake, so that all are reported.

use std::ops::RangeInclusive;
use std::time::Duration;

use super::step::{Choice, Connect, Gather, Queue, Step};
use super::{Mistake, Outline, is_prompt_name};
use crate::model::resource::FlowValue;
use crate::value::field_path::FieldPath;
use crate::value::name::Name;
use crate::value::span;
use crate::value::target::TargetSpec;

/// Parses steps and collects their outline. A method that finds a mistake records it and returns a placeholder.
pub(super) struct Reader<'a> {
    /// The addresses that a tenant has written.
    restricted: &'a [TargetSpec],
    outline: Outline,
    queue_names: Vec<Name>,
}

impl<'a> Reader<'a> {
    pub(super) fn new(restricted: &'a [TargetSpec]) -> Reader<'a> {
        Reader {
            restricted,
            outline: Outline::default(),
            queue_names: Vec::new(),
        }
    }

    pub(super) fn finish(self) -> Outline {
        self.outline
    }

    /// Reads a table with one key, the name of the step. `None` if it has any mistake.
    pub(super) fn step(&mut self, position: usize, step: &FlowValue) -> Option<Step> {
        let at = FieldPath::of(&["steps"]).item(position);
        let FlowValue::Table(entries) = step else {
            self.report(
                &at,
                "a step must be a table",
                "such as { play = \"welcome.wav\" }",
            );
            return None;
        };
        let [(name, value)] = &entries[..] else {
            let names: Vec<_> = entries
                .iter()
                .map(|(name, _)| format!("`{}`", clip(name)))
                .collect();
            let found = if names.is_empty() {
                "nothing".to_owned()
            } else {
                names.join(" and ")
            };
            self.report(
                &at,
                &format!("a step must have exactly one key, but has {found}"),
                STEPS,
            );
            return None;
        };
        let mistakes_before = self.outline.mistakes.len();
        let at = at.key(name);
        let step = match name.as_str() {
            "answer" | "fallout" => {
                if !is_empty_table(value) && *value != FlowValue::Truth(true) {
                    self.report(
                        &at,
                        &format!("`{name}` takes nothing"),
                        &format!("write {{ {name} = {{}} }}"),
                    );
                }
                if name == "answer" {
                    Step::Answer
                } else {
                    Step::Fallout
                }
            }
            "play" => Step::Play(self.prompt(&at, name, value)?),
            "hangup" => Step::Hangup(self.status(&at, value)?),
            "connect" => Step::Connect(self.connect(&at, value)),
            "queue" => Step::Queue(Box::new(self.queue(&at, value)?)),
            "gather" => Step::Gather(Box::new(self.gather(&at, value)?)),
            _ => {
                self.report(&at, &format!("there is no step `{}`", clip(name)), STEPS);
                return None;
            }
        };
        (self.outline.mistakes.len() == mistakes_before).then_some(step)
    }

    fn prompt(&mut self, at: &FieldPath, key: &str, value: &FlowValue) -> Option<String> {
        let hint = "an uploaded prompt, or a file below media.prompts of the node file, such as \"welcome.wav\"";
        match value {
            FlowValue::Text(file) if is_prompt_name(file) => {
                self.outline.prompts.push((at.clone(), file.clone()));
                return Some(file.clone());
            }
            FlowValue::Text(file) if !file.is_empty() => {
                self.report(
                    at,
                    &format!("`{}` is not a valid file name", clip(file)),
                    hint,
                );
            }
            _ => self.report(at, &format!("`{key}` takes the name of a prompt"), hint),
        }
        None
    }

    fn status(&mut self, at: &FieldPath, value: &FlowValue) -> Option<u16> {
        let status = match value {
            FlowValue::Table(entries) => match &entries[..] {
                [] => Some(480),
                [(key, FlowValue::Number(status))] if key == "status" => Some(*status),
                _ => None,
            },
            FlowValue::Number(status) => Some(*status),
            _ => None,
        };
        let status = status.and_then(|status| u16::try_from(status).ok());
        let status = status.filter(|status| STATUSES.contains(status));
        if status.is_none() {
            let hint = "a number from 400 to 699, such as { hangup = 486 }, or { hangup = {} }";
            self.report(at, "`hangup` takes a status", hint);
        }
        status
    }

    fn queue(&mut self, at: &FieldPath, value: &FlowValue) -> Option<Queue> {
        let hint = "such as { queue = { targets = [\"account:1\"], music = \"hold.wav\", max_wait = \"5m\" } }";
        let FlowValue::Table(entries) = value else {
            self.report(at, "`queue` takes a table", hint);
            return None;
        };
        let mut queue = Queue::default();
        for (key, value) in entries {
            let at = at.key(key);
            match key.as_str() {
                "targets" => {
                    queue.connect = Connect {
                        ring: queue.connect.ring,
                        ..self.connect(&at, value)
                    };
                }
                "ring" => queue.connect.ring = Some(self.duration(&at, value)),
                "name" => queue.name = self.queue_name(&at, value),
                "music" => queue.music = self.prompt(&at, key, value),
                "announce" => queue.announce = self.prompt(&at, key, value),
                "every" => queue.every = self.duration(&at, value).max(Duration::from_secs(1)),
                "retry" => queue.retry = self.duration(&at, value),
                "max_wait" => queue.max_wait = self.duration(&at, value),
                "max_length" => match value {
                    FlowValue::Number(length @ 1..) => {
                        queue.max_length = Some(u32::try_from(*length).unwrap_or(u32::MAX));
                    }
                    _ => self.report(&at, "`max_length` takes a number of callers", "1 or more"),
                },
                "when_empty" => match value {
                    FlowValue::Text(word) if word == "wait" || word == "overflow" => {
                        queue.overflows_when_empty = word == "overflow";
                    }
                    _ => self.report(&at, "`when_empty` takes a word", "\"wait\" or \"overflow\""),
                },
                "overflow" => queue.overflow = Some(self.connect(&at, value)),
                _ => self.report_unknown_key(
                    &at,
                    key,
                    "targets, ring, music, announce, every, retry, max_wait, max_length, when_empty, overflow, name",
                ),
            }
        }
        if !entries.iter().any(|(key, _)| key == "targets") {
            self.report(at, "a queue needs `targets`", hint);
        }
        Some(queue)
    }

    fn queue_name(&mut self, at: &FieldPath, value: &FlowValue) -> Option<Name> {
        let name = match value {
            FlowValue::Text(text) => Name::new(text).ok(),
            _ => None,
        };
        match &name {
            None => self.report(
                at,
                "`name` takes up to 63 letters, digits, `.`, `_` and `-`",
                "such as \"sales\"",
            ),
            Some(name) if self.queue_names.contains(name) => {
                let message = format!("this flow has another queue named `{name}`");
                self.report(at, &message, "give each queue its own name");
            }
            Some(name) => self.queue_names.push(name.clone()),
        }
        name
    }

    fn gather(&mut self, at: &FieldPath, value: &FlowValue) -> Option<Gather> {
        let FlowValue::Table(entries) = value else {
            let hint = "such as { gather = { digits = 1, \"1\" = \"account:1\" } }";
            self.report(at, "`gather` takes a table", hint);
            return None;
        };
        let mut gather = Gather::default();
        let mut digits = None;
        for (key, value) in entries {
            let at = at.key(key);
            match (key.as_str(), value) {
                ("digits", FlowValue::Number(count)) if DIGIT_COUNTS.contains(count) => {
                    digits = usize::try_from(*count).ok();
                }
                ("digits", _) => self.report(&at, "`digits` takes a number", "from 1 to 32"),
                ("terminator", FlowValue::Text(digit))
                    if digit.is_empty() || is_digits(digit) && digit.len() == 1 =>
                {
                    gather.terminator = digit.chars().next();
                }
                ("terminator", _) => {
                    self.report(
                        &at,
                        "`terminator` takes a digit",
                        "\"#\" or \"*\"; \"\" for none",
                    );
                }
                ("timeout", _) => gather.timeout = self.duration(&at, value),
                ("between", _) => gather.between = self.duration(&at, value),
                ("default", _) => gather.default = self.choice(&at, value),
                (input, _) if is_digits(input) => {
                    gather.choices.push((key.clone(), self.choice(&at, value)))
                }
                _ => self.report_unknown_key(
                    &at,
                    key,
                    "digits, terminator, timeout, between, default, \"1\"",
                ),
            }
        }
        let longest = gather
            .choices
            .iter()
            .map(|(input, _)| input.len())
            .max()
            .unwrap_or_default();
        gather.digits = digits.unwrap_or(longest.max(1));
        if longest > gather.digits {
            let message = format!(
                "{} digit(s) are gathered, and a choice has {longest}",
                gather.digits
            );
            self.report(&at.key("digits"), &message, &format!("digits = {longest}"));
        }
        Some(gather)
    }

    fn choice(&mut self, at: &FieldPath, value: &FlowValue) -> Choice {
        match value {
            FlowValue::Text(word) if word == "next" => Choice::Next,
            FlowValue::Text(word) if word == "again" => Choice::Again,
            FlowValue::Text(word) if word == "fallout" => Choice::Fallout,
            FlowValue::Text(word) if word == "hangup" => Choice::Hangup,
            _ => {
                let mistakes_before = self.outline.mistakes.len();
                let connect = self.connect(at, value);
                for mistake in self.outline.mistakes.iter_mut().skip(mistakes_before) {
                    if mistake.field == *at {
                        mistake
                            .hint
                            .push_str("; or `next`, `again`, `fallout`, `hangup`");
                    }
                }
                Choice::Connect(connect)
            }
        }
    }

    /// A target, a list of them, or a table with `targets` and `ring`.
    fn connect(&mut self, at: &FieldPath, value: &FlowValue) -> Connect {
        let FlowValue::Table(entries) = value else {
            return self.targets(at, value);
        };
        let mut connect = Connect::default();
        for (key, value) in entries {
            let at = at.key(key);
            match key.as_str() {
                "targets" => {
                    connect = Connect {
                        ring: connect.ring,
                        ..self.targets(&at, value)
                    }
                }
                "ring" => connect.ring = Some(self.duration(&at, value)),
                _ => self.report_unknown_key(&at, key, "targets, ring"),
            }
        }
        if !entries.iter().any(|(key, _)| key == "targets") {
            self.report(at, NO_TARGET, CONNECT_HINT);
        }
        connect
    }

    fn targets(&mut self, at: &FieldPath, value: &FlowValue) -> Connect {
        let mut connect = Connect::default();
        match value {
            FlowValue::Text(_) => self.add_target(&mut connect, at, value),
            FlowValue::List(targets) if !targets.is_empty() => {
                for (position, target) in targets.iter().enumerate() {
                    self.add_target(&mut connect, &at.item(position), target);
                }
            }
            _ => self.report(at, NO_TARGET, CONNECT_HINT),
        }
        connect
    }

    fn add_target(&mut self, connect: &mut Connect, at: &FieldPath, value: &FlowValue) {
        let FlowValue::Text(text) = value else {
            return self.report(at, "a target must be a string", CONNECT_HINT);
        };
        let mut target = match TargetSpec::parse(text) {
            Ok(target) => target,
            Err(error) => {
                return self.report(
                    at,
                    &format!("`{}` is not a valid target", clip(text)),
                    &error.to_string(),
                );
            }
        };
        self.outline.targets.push((at.clone(), target.clone()));
        if self.restricted.contains(target.plain()) {
            connect.restricted.extend(target.sip_target());
            if let Some(url) = target.url_mut() {
                url.is_restricted = true;
            }
        }
        connect.targets.push(target);
    }

    fn duration(&mut self, at: &FieldPath, value: &FlowValue) -> Duration {
        let time = match value {
            FlowValue::Text(text) => span::parse(text).unwrap_or_default(),
            _ => Duration::ZERO,
        };
        if time.is_zero() {
            self.report(at, "expected a duration", "such as \"5s\" or \"500ms\"");
        }
        time
    }

    fn report_unknown_key(&mut self, at: &FieldPath, key: &str, known: &str) {
        self.report(
            at,
            &format!("unknown key `{}`", clip(key)),
            &format!("expected one of {known}"),
        );
    }

    fn report(&mut self, at: &FieldPath, message: &str, hint: &str) {
        let mistake = Mistake {
            field: at.clone(),
            message: message.to_owned(),
            hint: hint.to_owned(),
        };
        self.outline.mistakes.push(mistake);
    }
}

fn is_empty_table(value: &FlowValue) -> bool {
    matches!(value, FlowValue::Table(entries) if entries.is_empty())
}

fn is_digits(text: &str) -> bool {
    !text.is_empty()
        && text
            .bytes()
            .all(|byte| byte.is_ascii_digit() || b"*#ABCD".contains(&byte))
}

fn clip(text: &str) -> String {
    text.chars().take(40).collect()
}

const STEPS: &str = "one of answer, play, gather, connect, queue, fallout, hangup";
const NO_TARGET: &str = "the step has no target to call";
const CONNECT_HINT: &str =
    "such as \"account:1\", or { targets = [\"account:1\"], ring = \"20s\" }";
/// Statuses that an unanswered call may end with.
const STATUSES: RangeInclusive<u16> = 400..=699;
/// The upper bound exceeds the length of any telephone number.
const DIGIT_COUNTS: RangeInclusive<i64> = 1..=32;
