//! The steps of a `[[flow]]`.

use std::time::Duration;

use crate::value::target::{SipTarget, TargetSpec};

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
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Connect {
    /// In order, as in `delivery`.
    pub targets: Vec<TargetSpec>,
    /// The ring timeout of each; absent: that of its trunk or gateway.
    pub ring: Option<Duration>,
    /// The SIP targets among them that a tenant has written.
    pub restricted: Vec<SipTarget>,
}

/// A queue of callers.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Queue {
    /// What identifies it in its flow; absent: its position does.
    pub name: Option<crate::Name>,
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
    /// Whether callers overflow while all its targets are members that are logged out, paused or unreachable.
    pub overflows_when_empty: bool,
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

impl Step {
    /// The lists of targets that it may call.
    pub fn connects(&self) -> Vec<&Connect> {
        match self {
            Step::Connect(connect) => vec![connect],
            Step::Queue(queue) => std::iter::once(&queue.connect)
                .chain(&queue.overflow)
                .collect(),
            Step::Gather(gather) => {
                let choices = gather
                    .choices
                    .iter()
                    .map(|(_, choice)| choice)
                    .chain([&gather.default]);
                let connects = choices.filter_map(|choice| match choice {
                    Choice::Connect(connect) => Some(connect),
                    _ => None,
                });
                connects.collect()
            }
            Step::Answer | Step::Play(_) | Step::Fallout | Step::Hangup(_) => Vec::new(),
        }
    }
}

impl Default for Queue {
    fn default() -> Queue {
        Queue {
            name: None,
            connect: Connect::default(),
            music: None,
            announce: None,
            every: Duration::from_secs(30),
            retry: Duration::from_secs(5),
            max_wait: Duration::from_secs(600),
            max_length: None,
            overflows_when_empty: false,
            overflow: None,
        }
    }
}

impl Default for Gather {
    fn default() -> Gather {
        Gather {
            digits: 1,
            terminator: Some('#'),
            timeout: Duration::from_secs(5),
            between: Duration::from_secs(3),
            choices: Vec::new(),
            default: Choice::Next,
        }
    }
}
