//! The steps of a `[[flow]]`, read from the values that are stored of them.

use std::time::Duration;

use crate::resource::FlowValue;
use crate::span;
use crate::target::TargetSpec;

/// One step of a flow.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Step {
    /// `answer`: the caller gets its 200.
    Answer,
    /// `play`: a sound file.
    Play(String),
    /// `gather`: digits that the caller types.
    Gather(Box<Gather>),
    /// `connect`: calls one or more targets.
    Connect(Connect),
    /// `queue`: the caller waits until a target has a free channel.
    Queue(Box<Queue>),
    /// `fallout`: the call is handed back.
    Fallout,
    /// `hangup`: the call ends, with this status where it was not answered.
    Hangup(u16),
}

/// The targets that a step calls.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Connect {
    /// In order, as in `delivery`.
    pub targets: Vec<TargetSpec>,
    /// The ring timeout of each; absent: that of its trunk or gateway.
    pub ring: Option<Duration>,
}

/// A queue of callers.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Queue {
    /// The targets that the callers wait for.
    pub connect: Connect,
    /// The prompt that is repeated meanwhile; absent: the ringing tone.
    pub music: Option<String>,
    /// The prompt that interrupts it.
    pub announce: Option<String>,
    /// The interval between announcements.
    pub every: Duration,
    /// The pause after no target has answered.
    pub retry: Duration,
    /// The longest wait.
    pub max_wait: Duration,
    /// The most callers; further ones overflow at once.
    pub max_length: Option<u32>,
    /// The targets of a caller that overflows; absent: the next step follows.
    pub overflow: Option<Connect>,
}

/// DTMF collection, and the action for each input.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Gather {
    /// Collection ends after this many digits.
    pub digits: usize,
    /// A digit that ends collection and is not part of the input.
    pub terminator: Option<char>,
    /// The timeout for the first digit.
    pub timeout: Duration,
    /// The inter-digit timeout.
    pub between: Duration,
    /// The action for each digit string.
    pub choices: Vec<(String, Choice)>,
    /// The action for any other input, or none.
    pub default: Choice,
}

/// The action after digits are collected.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Choice {
    /// Calls one or more targets.
    Connect(Connect),
    /// `next`: the next step.
    Next,
    /// `again`: the caller is asked once more.
    Again,
    /// `fallout`: the call is handed back.
    Fallout,
    /// `hangup`: the call ends.
    Hangup,
}

/// An invalid step.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct StepError {
    /// The keys that lead to what is wrong, from the step on.
    pub at: Vec<String>,
    /// The error message.
    pub message: String,
    /// A suggested fix.
    pub hint: String,
}

/// The names of all steps.
pub const STEPS: [&str; 7] = ["answer", "play", "gather", "connect", "queue", "fallout", "hangup"];

/// Statuses that an unanswered call may end with.
const STATUSES: std::ops::RangeInclusive<i64> = 400..=699;
/// More digits than any number has.
const DIGITS_MAX: i64 = 32;

impl Step {
    /// Reads a step: a table with one key, its name.
    ///
    /// # Errors
    /// It is none, and where.
    pub fn read(step: &FlowValue) -> Result<Step, StepError> {
        let FlowValue::Table(entries) = step else {
            return Err(wrong(&[], "a step is a table", "such as { play = \"welcome.wav\" }"));
        };
        let [(name, value)] = &entries[..] else {
            let names: Vec<_> = entries.iter().map(|(name, _)| format!("`{name}`")).collect();
            let said = if names.is_empty() { "nothing".to_owned() } else { names.join(" and ") };
            return Err(wrong(&[], &format!("a step has one name, and this has {said}"), &one_of_steps()));
        };
        match name.as_str() {
            "answer" => empty(name, value).map(|()| Step::Answer),
            "fallout" => empty(name, value).map(|()| Step::Fallout),
            "play" => prompt(&["play"], value).map(Step::Play),
            "hangup" => hangup(value),
            "connect" => connect(&["connect"], value).map(Step::Connect),
            "queue" => queue(value).map(Box::new).map(Step::Queue),
            "gather" => gather(value).map(Box::new).map(Step::Gather),
            _ => Err(wrong(&[name], &format!("there is no step `{}`", clip(name)), &one_of_steps())),
        }
    }

    /// The steps of a flow. One that can't be read hands the call back: it was stored before steps were read.
    pub fn read_all(steps: &[FlowValue]) -> Vec<Step> {
        steps.iter().map(|step| Step::read(step).unwrap_or(Step::Fallout)).collect()
    }

    /// Whether a flow with these steps has a queue.
    pub fn has_queue(steps: &[FlowValue]) -> bool {
        steps.iter().any(|step| matches!(step, FlowValue::Table(entries) if entries.iter().any(|(name, _)| name == "queue")))
    }

    /// The `max_length` of a step, if it is a queue that has one.
    pub fn max_length(step: &FlowValue) -> Option<u32> {
        match Step::read(step) {
            Ok(Step::Queue(queue)) => queue.max_length,
            _ => None,
        }
    }

    /// Every prompt that the step plays, with the keys that lead to it.
    pub fn prompts(&self) -> Vec<(&'static [&'static str], &String)> {
        match self {
            Step::Play(name) => vec![(&["play"], name)],
            Step::Queue(it) => {
                let all: [(&[&str], _); 2] =
                    [(&["queue", "music"], &it.music), (&["queue", "announce"], &it.announce)];
                all.into_iter().filter_map(|(keys, name)| Some((keys, name.as_ref()?))).collect()
            }
            _ => Vec::new(),
        }
    }

    /// Every target that the step may call, with the keys that lead to it.
    pub fn targets(&self) -> Vec<(Vec<String>, &TargetSpec)> {
        let mut found = Vec::new();
        match self {
            Step::Connect(connect) => add(&mut found, &["connect"], connect),
            Step::Queue(queue) => {
                add(&mut found, &["queue", "targets"], &queue.connect);
                queue.overflow.iter().for_each(|it| add(&mut found, &["queue", "overflow"], it));
            }
            Step::Gather(gather) => {
                let choices = gather.choices.iter().map(|(key, choice)| (key.as_str(), choice));
                for (key, choice) in choices.chain([("default", &gather.default)]) {
                    if let Choice::Connect(connect) = choice {
                        add(&mut found, &["gather", key], connect);
                    }
                }
            }
            Step::Answer | Step::Play(_) | Step::Fallout | Step::Hangup(_) => {}
        }
        found
    }
}

fn add<'a>(found: &mut Vec<(Vec<String>, &'a TargetSpec)>, at: &[&str], connect: &'a Connect) {
    let at: Vec<String> = at.iter().map(|key| (*key).to_owned()).collect();
    found.extend(connect.targets.iter().map(|target| (at.clone(), target)));
}

/// Whether a name is that of a file below the folder of prompts, and leads nowhere else.
pub fn is_prompt_name(file: &str) -> bool {
    let is_part = |part: &str| !part.is_empty() && part != "." && part != "..";
    file.split('/').all(is_part) && !file.contains(['\\', '\0'])
}

fn prompt(at: &[&str], value: &FlowValue) -> Result<String, StepError> {
    let hint = "an uploaded prompt, or a file below media.prompts of the node file, such as \"welcome.wav\"";
    match value {
        FlowValue::Text(file) if is_prompt_name(file) => Ok(file.clone()),
        FlowValue::Text(file) => Err(wrong(at, &format!("`{}` is no file's name", clip(file)), hint)),
        _ => Err(wrong(at, &format!("`{}` takes a file's name", at.last().unwrap_or(&"")), hint)),
    }
}

fn queue(value: &FlowValue) -> Result<Queue, StepError> {
    let hint = "such as { queue = { targets = [\"account:1\"], music = \"hold.wav\", max_wait = \"5m\" } }";
    let FlowValue::Table(entries) = value else {
        return Err(wrong(&["queue"], "`queue` takes a table", hint));
    };
    let [every, retry, max_wait] = [30, 5, 600].map(Duration::from_secs);
    let agents = Connect { targets: Vec::new(), ring: None };
    let mut queue = Queue {
        connect: agents,
        music: None,
        announce: None,
        every,
        retry,
        max_wait,
        max_length: None,
        overflow: None,
    };
    for (key, value) in entries {
        let at = ["queue", key.as_str()];
        match key.as_str() {
            "targets" => queue.connect.targets = connect(&at, value)?.targets,
            "ring" => queue.connect.ring = Some(time(&at, value)?),
            "music" => queue.music = Some(prompt(&at, value)?),
            "announce" => queue.announce = Some(prompt(&at, value)?),
            "every" => queue.every = time(&at, value)?.max(Duration::from_secs(1)),
            "retry" => queue.retry = time(&at, value)?,
            "max_wait" => queue.max_wait = time(&at, value)?,
            "max_length" => queue.max_length = Some(length(&at, value)?),
            "overflow" => queue.overflow = Some(connect(&at, value)?),
            _ => {
                let known = [
                    "targets",
                    "ring",
                    "music",
                    "announce",
                    "every",
                    "retry",
                    "max_wait",
                    "max_length",
                    "overflow",
                ];
                return Err(unknown(&["queue"], key, &known));
            }
        }
    }
    if queue.connect.targets.is_empty() {
        Err(wrong(&["queue"], "a queue needs `targets`", hint))
    } else {
        Ok(queue)
    }
}

fn length(at: &[&str], value: &FlowValue) -> Result<u32, StepError> {
    match value {
        FlowValue::Number(length @ 1..) => Ok(u32::try_from(*length).unwrap_or(u32::MAX)),
        _ => Err(wrong(at, "`max_length` takes a number of callers", "1 or more")),
    }
}

fn hangup(value: &FlowValue) -> Result<Step, StepError> {
    let hint = "a number from 400 to 699, such as { hangup = 486 }, or { hangup = {} }";
    let status = match value {
        FlowValue::Table(entries) if entries.is_empty() => Some(480),
        FlowValue::Table(entries) => match &entries[..] {
            [(key, FlowValue::Number(status))] if key == "status" => Some(*status),
            _ => None,
        },
        FlowValue::Number(status) => Some(*status),
        _ => None,
    };
    let status = status.filter(|status| STATUSES.contains(status)).and_then(|it| u16::try_from(it).ok());
    status.map(Step::Hangup).ok_or_else(|| wrong(&["hangup"], "`hangup` takes a status", hint))
}

/// A target, a list of them, or a table with `targets` and `ring`.
fn connect(at: &[&str], value: &FlowValue) -> Result<Connect, StepError> {
    let hint = "such as \"account:1\", or { targets = [\"account:1\"], ring = \"20s\" }";
    let (mut list, mut ring) = (Some(value), None);
    if let FlowValue::Table(entries) = value {
        list = None;
        for (key, value) in entries {
            match key.as_str() {
                "targets" => list = Some(value),
                "ring" => ring = Some(time(&[at, &["ring"]].concat(), value)?),
                _ => return Err(unknown(at, key, &["targets", "ring"])),
            }
        }
    }
    let targets = match list {
        Some(FlowValue::Text(target)) => vec![target_of(at, target)?],
        Some(FlowValue::List(all)) => {
            let one = |value: &FlowValue| match value {
                FlowValue::Text(target) => target_of(at, target),
                _ => Err(wrong(at, "a target is text", hint)),
            };
            all.iter().map(one).collect::<Result<_, _>>()?
        }
        _ => Vec::new(),
    };
    if targets.is_empty() {
        return Err(wrong(at, "nobody is named to call", hint));
    }
    Ok(Connect { targets, ring })
}

fn target_of(at: &[&str], text: &str) -> Result<TargetSpec, StepError> {
    TargetSpec::parse(text)
        .map_err(|error| wrong(at, &format!("`{}` is no target", clip(text)), &error.to_string()))
}

fn gather(value: &FlowValue) -> Result<Gather, StepError> {
    let at = ["gather"];
    let FlowValue::Table(entries) = value else {
        let hint = "such as { gather = { digits = 1, \"1\" = \"account:1\" } }";
        return Err(wrong(&at, "`gather` takes a table", hint));
    };
    let mut gather = Gather {
        digits: 0,
        terminator: Some('#'),
        timeout: Duration::from_secs(5),
        between: Duration::from_secs(3),
        choices: Vec::new(),
        default: Choice::Next,
    };
    for (key, value) in entries {
        let at = ["gather", key.as_str()];
        match (key.as_str(), value) {
            ("digits", FlowValue::Number(digits)) if (1..=DIGITS_MAX).contains(digits) => {
                gather.digits = usize::try_from(*digits).unwrap_or(1);
            }
            ("digits", _) => return Err(wrong(&at, "`digits` takes a number", "from 1 to 32")),
            ("terminator", FlowValue::Text(one)) if one.is_empty() || is_digits(one) && one.len() == 1 => {
                gather.terminator = one.chars().next();
            }
            ("terminator", _) => {
                return Err(wrong(&at, "`terminator` takes a digit", "\"#\" or \"*\"; \"\" for none"));
            }
            ("timeout", value) => gather.timeout = time(&at, value)?,
            ("between", value) => gather.between = time(&at, value)?,
            ("default", value) => gather.default = choice(&at, value)?,
            (digits, value) if is_digits(digits) => {
                gather.choices.push((digits.to_owned(), choice(&at, value)?));
            }
            _ => {
                let known = ["digits", "terminator", "timeout", "between", "default", "\"1\""];
                return Err(unknown(&["gather"], key, &known));
            }
        }
    }
    let longest = gather.choices.iter().map(|(digits, _)| digits.len()).max().unwrap_or_default();
    if gather.digits == 0 {
        gather.digits = longest.max(1);
    }
    if longest > gather.digits {
        let message = format!("{} digit(s) are gathered, and a choice has {longest}", gather.digits);
        return Err(wrong(&at, &message, &format!("digits = {longest}")));
    }
    Ok(gather)
}

fn choice(at: &[&str], value: &FlowValue) -> Result<Choice, StepError> {
    match value {
        FlowValue::Text(word) if word == "next" => Ok(Choice::Next),
        FlowValue::Text(word) if word == "again" => Ok(Choice::Again),
        FlowValue::Text(word) if word == "fallout" => Ok(Choice::Fallout),
        FlowValue::Text(word) if word == "hangup" => Ok(Choice::Hangup),
        value => connect(at, value).map(Choice::Connect).map_err(|error| StepError {
            hint: format!("{}; or `next`, `again`, `fallout`, `hangup`", error.hint),
            ..error
        }),
    }
}

fn time(at: &[&str], value: &FlowValue) -> Result<Duration, StepError> {
    let read = match value {
        FlowValue::Text(text) => span::parse(text).filter(|time| !time.is_zero()),
        _ => None,
    };
    read.ok_or_else(|| wrong(at, "this is no time span", "such as \"5s\" or \"500ms\""))
}

/// Steps that take nothing are written `{ answer = {} }`.
fn empty(name: &str, value: &FlowValue) -> Result<(), StepError> {
    match value {
        FlowValue::Table(entries) if entries.is_empty() => Ok(()),
        FlowValue::Truth(true) => Ok(()),
        _ => Err(wrong(&[name], &format!("`{name}` takes nothing"), &format!("write {{ {name} = {{}} }}"))),
    }
}

fn is_digits(text: &str) -> bool {
    !text.is_empty() && text.bytes().all(|byte| byte.is_ascii_digit() || b"*#ABCD".contains(&byte))
}

fn unknown(at: &[&str], key: &str, known: &[&str]) -> StepError {
    let message = format!("unknown key `{}`", clip(key));
    wrong(&[at, &[key]].concat(), &message, &format!("known are {}", known.join(", ")))
}

fn one_of_steps() -> String {
    format!("one of {}", STEPS.join(", "))
}

fn clip(text: &str) -> String {
    text.chars().take(40).collect()
}

fn wrong(at: &[&str], message: &str, hint: &str) -> StepError {
    let at = at.iter().map(|key| (*key).to_owned()).collect();
    StepError { at, message: message.to_owned(), hint: hint.to_owned() }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn text(text: &str) -> FlowValue {
        FlowValue::Text(text.to_owned())
    }

    fn table(entries: &[(&str, FlowValue)]) -> FlowValue {
        FlowValue::Table(entries.iter().map(|(key, value)| ((*key).to_owned(), value.clone())).collect())
    }

    fn step(name: &str, value: FlowValue) -> Result<Step, StepError> {
        Step::read(&table(&[(name, value)]))
    }

    fn account(number: u8) -> Connect {
        Connect { targets: vec![TargetSpec::Account(number)], ring: None }
    }

    #[test]
    fn steps_are_read_as_they_are_written() {
        let nothing = || table(&[]);
        assert_eq!(step("answer", nothing()), Ok(Step::Answer));
        assert_eq!(step("fallout", nothing()), Ok(Step::Fallout));
        assert_eq!(step("play", text("nl/welcome.wav")), Ok(Step::Play("nl/welcome.wav".into())));
        assert_eq!(step("hangup", nothing()), Ok(Step::Hangup(480)));
        assert_eq!(step("hangup", FlowValue::Number(486)), Ok(Step::Hangup(486)));
        assert_eq!(step("hangup", table(&[("status", FlowValue::Number(603))])), Ok(Step::Hangup(603)));
        assert_eq!(step("connect", text("account:1")), Ok(Step::Connect(account(1))));
        let both = FlowValue::List(vec![text("account:1"), text("account:2")]);
        let targets = vec![TargetSpec::Account(1), TargetSpec::Account(2)];
        assert_eq!(
            step("connect", table(&[("targets", both), ("ring", text("20s"))])),
            Ok(Step::Connect(Connect { targets, ring: Some(Duration::from_secs(20)) }))
        );
    }

    #[test]
    fn digits_lead_to_targets_and_to_words() {
        let read = step(
            "gather",
            table(&[
                ("digits", FlowValue::Number(2)),
                ("timeout", text("8s")),
                ("terminator", text("*")),
                ("1", text("account:1")),
                ("0#", text("again")),
                ("default", text("fallout")),
            ]),
        );
        let expected = Gather {
            digits: 2,
            terminator: Some('*'),
            timeout: Duration::from_secs(8),
            between: Duration::from_secs(3),
            choices: vec![("1".into(), Choice::Connect(account(1))), ("0#".into(), Choice::Again)],
            default: Choice::Fallout,
        };
        assert_eq!(read, Ok(Step::Gather(Box::new(expected))));
    }

    #[test]
    fn what_is_wrong_is_named_with_its_place() {
        let check = |name: &str, value: FlowValue, at: &[&str], message: &str| {
            let error = step(name, value).expect_err(name);
            assert_eq!(
                (error.at.iter().map(String::as_str).collect::<Vec<_>>(), &*error.message),
                (at.to_vec(), message)
            );
            assert!(!error.hint.is_empty(), "{message}");
        };
        check("pley", text("a.wav"), &["pley"], "there is no step `pley`");
        check("play", text("../secret.wav"), &["play"], "`../secret.wav` is no file's name");
        check("play", text("/etc/passwd"), &["play"], "`/etc/passwd` is no file's name");
        check("hangup", FlowValue::Number(200), &["hangup"], "`hangup` takes a status");
        check("connect", text("acount:1"), &["connect"], "`acount:1` is no target");
        check("connect", FlowValue::List(Vec::new()), &["connect"], "nobody is named to call");
        check("gather", table(&[("timeout", text("0s"))]), &["gather", "timeout"], "this is no time span");
        check("gather", table(&[("tries", text("2"))]), &["gather", "tries"], "unknown key `tries`");
        let long = table(&[("digits", FlowValue::Number(1)), ("101", text("account:1"))]);
        check("gather", long, &["gather"], "1 digit(s) are gathered, and a choice has 3");
    }

    #[test]
    fn a_step_that_was_stored_before_steps_were_read_hands_the_call_back() {
        let stored = [table(&[("answer", table(&[]))]), table(&[("say", text("hello"))]), text("answer")];
        assert_eq!(Step::read_all(&stored), [Step::Answer, Step::Fallout, Step::Fallout]);
    }
}
