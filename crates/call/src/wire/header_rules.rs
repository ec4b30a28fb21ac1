//! Applies a party's header rules to a message. A rule writes only through `Writer::named`, so it adds no second line,
//! and never to a field that `HeaderRule::protection` names.

use std::borrow::Cow;

use sip::{Buffer, Framing, Message, Method, Name, OwnedMessage, Writer};
use trunk::is_same_header;
use trunk::settings::{HeaderRule, RuleAction, RuleDirection, RuleMessage, Settings};

/// The values of a call's placeholders.
pub(crate) type Placeholders<'a> = &'a dyn Fn(&str) -> Option<String>;

/// A message from a party, if its `in` rules change it.
pub(crate) fn received(from: Option<&Settings>, message: &Message<'_>) -> Option<OwnedMessage> {
    let changed = apply(&from?.headers.rule, RuleDirection::In, message, &|_| None)?;
    OwnedMessage::parse(changed.into(), Framing::Datagram).ok()
}

/// A message to a party, after its `out` rules.
pub(crate) fn sent(to: Option<&Settings>, bytes: Buffer, placeholders: Placeholders<'_>) -> Buffer {
    let Some(rules) = to
        .map(|settings| &settings.headers.rule)
        .filter(|rules| !rules.is_empty())
    else {
        return bytes;
    };
    let message = Message::parse(&bytes, Framing::Datagram).ok();
    let changed =
        message.and_then(|message| apply(rules, RuleDirection::Out, &message, placeholders));
    changed
        .filter(|bytes| Message::parse(bytes, Framing::Datagram).is_ok())
        .unwrap_or(bytes)
}

fn apply(
    rules: &[HeaderRule],
    direction: RuleDirection,
    message: &Message<'_>,
    placeholders: Placeholders<'_>,
) -> Option<Buffer> {
    if rules.is_empty() {
        return None;
    }
    let kind = kind(message)?;
    let applies = |rule: &&HeaderRule| {
        rule.direction == direction
            && rule.messages.contains(&kind)
            && HeaderRule::protection(&rule.header).is_none()
            && !rule.from.as_deref().is_some_and(HeaderRule::is_secret)
    };
    let mut rules = rules.iter().filter(applies).peekable();
    rules.peek()?;
    let mut fields = Fields::of(message);
    for rule in rules {
        fields.apply(rule, placeholders);
    }
    let mut out = Buffer::new();
    let mut writer = match message.status() {
        Some(status) => Writer::response(&mut out, status, message.reason_phrase()),
        None => Writer::request(&mut out, message.method()?, message.uri()?),
    };
    for line in &fields.lines {
        match line.raw {
            Some(raw) => writer.line(raw),
            None => writer.named(line.name.as_bytes(), &[line.value.as_bytes()]),
        };
    }
    writer.body_only(message.body());
    Some(out)
}

fn kind(message: &Message<'_>) -> Option<RuleMessage> {
    Some(match (message.cseq().ok()?.1, message.status()) {
        (Method::Invite, None) if message.to_tag().ok()?.is_none() => RuleMessage::Invite,
        (Method::Invite, None) => RuleMessage::Reinvite,
        (Method::Update, None) => RuleMessage::Update,
        (Method::Info, None) => RuleMessage::Info,
        (Method::Bye, None) => RuleMessage::Bye,
        (Method::Register, None) => RuleMessage::Register,
        (Method::Invite, Some(101..200)) => RuleMessage::Provisional,
        (Method::Invite, Some(200..300)) => RuleMessage::Success,
        (Method::Invite, Some(300..)) => RuleMessage::Failure,
        _ => return None,
    })
}

/// The header of a message while rules change it.
struct Fields<'a> {
    uri: Option<Cow<'a, str>>,
    lines: Vec<Line<'a>>,
    /// The bytes that rules may still write.
    room: usize,
}

struct Line<'a> {
    name: Cow<'a, str>,
    value: Cow<'a, str>,
    /// The line as it was, if no rule has written it.
    raw: Option<&'a [u8]>,
}

impl<'a> Fields<'a> {
    fn of(message: &Message<'a>) -> Fields<'a> {
        let text = String::from_utf8_lossy;
        let headers = message
            .headers()
            .filter(|header| header.id != Name::ContentLength);
        let lines = headers.map(|header| Line {
            name: text(header.name),
            value: text(header.value),
            raw: Some(header.line),
        });
        Fields {
            uri: message.uri().map(text),
            lines: lines.collect(),
            room: WRITTEN_BYTES_MAX,
        }
    }

    fn apply(&mut self, rule: &'a HeaderRule, placeholders: Placeholders<'_>) {
        let is_match = |line: &Line<'_>| is_same_header(&line.name, &rule.header);
        match (rule.action, &rule.from, &rule.matches) {
            (RuleAction::Remove, None, _) => self
                .lines
                .retain(|line| !(is_match(line) && rule.selects(&line.value))),
            (RuleAction::Remove, Some(_), _) => {
                if self.read(rule).any(|value| rule.selects(value)) {
                    self.lines.retain(|line| !is_match(line));
                }
            }
            (RuleAction::Set, None, Some(_)) => {
                for line in self.lines.iter_mut().filter(|line| is_match(line)) {
                    let value = rule.written(&line.value, placeholders);
                    if let Some(new) =
                        value.and_then(|value| Line::new(rule, value, &mut self.room))
                    {
                        *line = new;
                    }
                }
            }
            (action, from, matches) => {
                let count = if action == RuleAction::Copy {
                    COPIED_MAX
                } else {
                    1
                };
                let values: Vec<String> = if from.is_none() && matches.is_none() {
                    rule.written("", placeholders).into_iter().collect()
                } else {
                    self.read(rule)
                        .filter_map(|value| rule.written(value, placeholders))
                        .take(count)
                        .collect()
                };
                let new: Vec<_> = values
                    .into_iter()
                    .filter_map(|value| Line::new(rule, value, &mut self.room))
                    .collect();
                if action != RuleAction::Add && !new.is_empty() {
                    self.lines.retain(|line| !is_match(line));
                }
                self.lines.extend(new);
            }
        }
    }

    /// The values that a rule reads.
    fn read(&self, rule: &HeaderRule) -> impl Iterator<Item = &str> {
        let name = rule.from.as_deref().unwrap_or(&rule.header);
        let uri = if name.eq_ignore_ascii_case("Request-URI") {
            self.uri.as_deref()
        } else {
            None
        };
        let lines = self
            .lines
            .iter()
            .filter(move |line| is_same_header(&line.name, name));
        uri.into_iter().chain(lines.map(|line| &*line.value))
    }
}

impl<'a> Line<'a> {
    /// A line of a rule, unless it is empty or larger than `room`.
    fn new(rule: &'a HeaderRule, value: String, room: &mut usize) -> Option<Line<'a>> {
        let value = value.replace(char::is_control, " ").trim().to_owned();
        if value.is_empty() {
            return None;
        }
        *room = room.checked_sub(rule.header.len() + value.len() + 4)?;
        Some(Line {
            name: Cow::Borrowed(&rule.header),
            value: value.into(),
            raw: None,
        })
    }
}

/// The most bytes that the rules of one party write into one message.
const WRITTEN_BYTES_MAX: usize = 2_048;
/// The most lines that one rule copies.
const COPIED_MAX: usize = 16;
