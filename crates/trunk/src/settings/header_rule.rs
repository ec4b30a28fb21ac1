//! Header rules: their settings, their patterns, and the fields that they may not touch.

use serde::{Deserialize, Deserializer, Serialize, Serializer};

use crate::declare::{TextKind, settings};
use crate::settings::header_table::{fill, is_same_header};
use crate::value::words::words;

settings! {
    /// Changes of header fields, applied in order: [header rules](../connect/header-rules.md).
    HeaderRule {
        /// The field that is changed.
        1 header: String = String::new(), Text(TextKind::HeaderName);
        /// `set` replaces the field, `add` adds a line, `remove` deletes it, `copy` replaces it by the lines of `from`.
        2 action: RuleAction = RuleAction::Set, OneOf;
        /// The field that is read, or `Request-URI`. The rule applies only if it is there. None: `header` itself.
        3 from: Option<String> = None, Text(TextKind::HeaderName);
        /// A regular expression that the value which is read must match.
        4 matches: Option<Pattern> = None, Any;
        /// The new value. `{0}` is the text that matched, `{1}` to `{9}` its groups. In an `out` rule it may contain the
        /// placeholders of `headers.add`.
        5 value: Option<String> = None, Text(TextKind::NotEmpty);
        /// `out`: messages to it, as they are about to be sent. `in`: messages from it, before they are passed on.
        6 direction: RuleDirection = RuleDirection::Out, OneOf;
        /// The messages that it applies to. `18x`, `2xx` and `failure` are responses to INVITE.
        7 messages: Vec<RuleMessage> = vec![RuleMessage::Invite], SomeOf;
    }
}

impl HeaderRule {
    /// Whether the value of a line matches.
    pub fn selects(&self, read: &str) -> bool {
        let Some(pattern) = &self.matches else {
            return true;
        };
        pattern
            .compiled
            .as_ref()
            .is_some_and(|regex| regex.is_match(read))
    }

    /// The new value for one that was read. `None` if that does not match, or a placeholder has no value.
    pub fn written(
        &self,
        read: &str,
        placeholder: &dyn Fn(&str) -> Option<String>,
    ) -> Option<String> {
        let groups = match &self.matches {
            Some(pattern) => Some(pattern.compiled.as_ref()?.captures(read)?),
            None => None,
        };
        let Some(value) = &self.value else {
            return Some(read.to_owned());
        };
        fill(value, &|key| match (key.parse::<usize>(), &groups) {
            (Ok(group), Some(groups)) => {
                let text = groups.get(group).map_or("", |group| group.as_str());
                Some(text.to_owned())
            }
            (Ok(_), None) => Some(read.to_owned()),
            (Err(_), _) => placeholder(key),
        })
    }

    /// Why no rule may change a field, if that is so.
    pub fn protection(name: &str) -> Option<&'static str> {
        let row = PROTECTED.iter().find(|(names, _)| {
            names
                .split(' ')
                .any(|protected| is_same_header(protected, name))
        });
        row.map(|(_, why)| *why)
            .or_else(|| HeaderRule::is_secret(name).then_some("holds credentials"))
    }

    /// Whether no rule may read a field.
    pub fn is_secret(name: &str) -> bool {
        SECRET.split(' ').any(|secret| is_same_header(secret, name))
    }
}

words! {
    /// What a rule does.
    RuleAction {
        /// Replaces the field.
        Set = "set",
        /// Adds a line.
        Add = "add",
        /// Deletes the field.
        Remove = "remove",
        /// Replaces the field by the lines of another.
        Copy = "copy",
    }
}

words! {
    /// Whether a rule is for sent or for received messages.
    RuleDirection {
        /// Sent to the party.
        Out = "out",
        /// Received from the party.
        In = "in",
    }
}

words! {
    /// A kind of message.
    RuleMessage {
        /// The INVITE that begins a call.
        Invite = "invite",
        /// An INVITE inside a dialog.
        Reinvite = "re-invite",
        /// UPDATE.
        Update = "update",
        /// INFO.
        Info = "info",
        /// BYE.
        Bye = "bye",
        /// Our REGISTER at a gateway.
        Register = "register",
        /// A provisional response to INVITE, other than 100.
        Provisional = "18x",
        /// A 2xx to INVITE.
        Success = "2xx",
        /// A failure response to INVITE.
        Failure = "failure",
    }
}

/// A regular expression. A search takes time linear in the length of the text.
#[derive(Debug, Clone)]
pub struct Pattern {
    text: Box<str>,
    /// `None` if a stored pattern does not compile. It then matches nothing, so that the stored state still opens.
    compiled: Option<regex_lite::Regex>,
}

impl Pattern {
    /// Compiles a pattern.
    ///
    /// # Errors
    /// Its syntax is wrong, or it is too large.
    pub fn parse(text: &str) -> Result<Pattern, regex_lite::Error> {
        let compiled = regex_lite::RegexBuilder::new(text)
            .size_limit(COMPILED_BYTES_MAX)
            .build()?;
        Ok(Pattern {
            text: text.into(),
            compiled: Some(compiled),
        })
    }

    /// The pattern as it was written.
    pub fn as_str(&self) -> &str {
        &self.text
    }

    /// The number of its capturing groups.
    pub fn groups(&self) -> usize {
        self.compiled
            .as_ref()
            .map_or(0, |regex| regex.captures_len().saturating_sub(1))
    }
}

impl PartialEq for Pattern {
    fn eq(&self, other: &Pattern) -> bool {
        self.text == other.text
    }
}

impl Eq for Pattern {}

impl Serialize for Pattern {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.serialize_str(&self.text)
    }
}

impl<'de> Deserialize<'de> for Pattern {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Pattern, D::Error> {
        let text = String::deserialize(deserializer)?;
        Ok(Pattern::parse(&text).unwrap_or_else(|_| Pattern {
            text: text.into(),
            compiled: None,
        }))
    }
}

/// Bounds the work for each byte of a text: a few hundred states.
const COMPILED_BYTES_MAX: usize = 16 << 10;

const PROTECTED: &[(&str, &str)] = &[
    (
        "From To Call-ID CSeq Contact Replaces Join Target-Dialog",
        "identifies the dialog",
    ),
    (
        "Via Route Record-Route Max-Forwards Path Service-Route Request-URI",
        "routes the message",
    ),
    (
        "Content-Length Content-Type Content-Encoding Content-Disposition",
        "describes the body",
    ),
    (
        "Allow Supported Require Proxy-Require Unsupported Session-Expires Min-SE RSeq RAck Expires",
        "is negotiated with the peer",
    ),
    ("Identity Date", "is part of the call's signature"),
];

const SECRET: &str = "Authorization Proxy-Authorization WWW-Authenticate Proxy-Authenticate Authentication-Info \
    Proxy-Authentication-Info Banyan-Party";
