//! What a flow reports with its state, so that the call's steps need no command of their own.

use machine::WallTime;
use machine::museum::planted;
use serde::{Deserialize, Serialize};
use serde_indexed::{DeserializeIndexed, SerializeIndexed};

use crate::{AttemptEnd, Tried};

/// What has led to a state of a flow.
#[derive(Clone, Debug, PartialEq, Eq, SerializeIndexed, DeserializeIndexed)]
pub struct FlowNote {
    /// When the state was proposed. An attempt that follows begins then.
    #[serde(index = 1)]
    pub at: WallTime,
    /// The input that a menu has just decided on.
    #[serde(index = 2, skip_serializing_if = "Option::is_none")]
    pub input: Option<MenuInput>,
    /// The failure of the last attempt, if no other follows it yet.
    #[serde(index = 3, skip_serializing_if = "Option::is_none")]
    pub failure: Option<AttemptEnd>,
}

impl FlowNote {
    /// Writes it into the attempts of a call that is in `flow`.
    pub(crate) fn apply(&self, flow: &str, attempts: &mut [Tried]) {
        if let (Some(failure), Some(last)) = (self.failure, attempts.last_mut()) {
            last.ended = Some(failure);
        }
        let Some(input) = &self.input else { return };
        if planted("menu-key-forgotten") {
            return;
        }
        let key = MenuKey {
            at: self.at,
            input: input.clone(),
        };
        let is_flow = |tried: &&mut Tried| tried.uri.strip_prefix("flow:") == Some(flow);
        let Some(tried) = attempts.iter_mut().rfind(is_flow) else {
            return;
        };
        let mut keys = tried.keys.take().map(Vec::from).unwrap_or_default();
        // A change is proposed again when its call leaves a shard.
        if keys.len() < KEYS_MAX && !keys.contains(&key) {
            keys.push(key);
        }
        tried.keys = Some(keys.into_boxed_slice());
    }
}

/// A caller's input to a menu, with its time.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct MenuKey {
    /// When the menu decided on it.
    pub at: WallTime,
    /// The input.
    pub input: MenuInput,
}

/// A caller's input to a menu, without any digits that may be a secret.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum MenuInput {
    /// One of the menu's choices, with its keys unless they may be a PIN.
    Chosen(Option<String>),
    /// Digits that are none of its choices.
    Other,
    /// No digit came in time.
    Timeout,
}

impl MenuInput {
    /// The choice that has these keys in the flow.
    pub fn chosen(keys: &str) -> MenuInput {
        MenuInput::Chosen((keys.len() <= CHOICE_KEYS_MAX).then(|| keys.to_owned()))
    }

    /// The keys, if they are kept.
    pub fn keys(&self) -> Option<&str> {
        match self {
            MenuInput::Chosen(keys) => keys.as_deref(),
            MenuInput::Other | MenuInput::Timeout => None,
        }
    }

    /// Its name in records.
    pub const fn word(&self) -> &'static str {
        match self {
            MenuInput::Chosen(_) => "chosen",
            MenuInput::Other => "other",
            MenuInput::Timeout => "timeout",
        }
    }
}

/// The most inputs that are kept of one flow.
const KEYS_MAX: usize = 16;
/// A longer choice may be a PIN.
const CHOICE_KEYS_MAX: usize = 2;
