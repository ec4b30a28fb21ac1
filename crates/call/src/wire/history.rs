//! The forwarders of a call in Diversion (RFC 5806) and History-Info (RFC 7044), and the mapping between the two
//! (RFC 7544).

use std::str;

use sip::{Message, Name, NameAddr, Uri, Writer, decode};
use trunk::settings::{Forwarding, Identity, NumberFormat, Outbound, Settings};
use trunk::{DialPlan, Forward, NumberIn, Party, Resources};

use crate::wire::address::{ANONYMOUS, Addresses};
use crate::wire::context::settings;
use crate::wire::header_filter::{HeaderFilter, allows_header, asks_privacy};
use crate::wire::user::named;

/// One forwarding, as a header field has it.
pub(crate) struct Entry {
    pub forward: Forward,
    display: Option<String>,
    /// The host of a forwarder that is no telephone number.
    host: Option<String>,
    /// Diversion's parameters other than `reason`, each with its leading semicolon.
    parameters: String,
    /// Whether the number was written in another form than its canonical one.
    is_converted: bool,
}

/// The party that has sent a message, whose dial plan applies to its numbers.
#[derive(Clone, Copy)]
pub(crate) struct Sender<'a> {
    settings: Option<&'a Settings>,
    dial_plan: Option<DialPlan<'a>>,
}

impl<'a> Sender<'a> {
    /// `party` is `None` for the cluster itself.
    pub fn new(resources: &'a Resources, party: Option<&Party>) -> Sender<'a> {
        let trunk = party.and_then(|party| resources.trunks.get(party.trunk()?));
        Sender {
            settings: party.and_then(|party| settings(resources, party)),
            dial_plan: trunk.map(|trunk| DialPlan::new(resources, trunk)),
        }
    }

    /// The canonical number of an address, or its name.
    fn number(self, address: &NameAddr<'_>) -> String {
        let written = named(address);
        let number = match self.settings {
            Some(settings) => settings.identity.number(&written),
            None => Identity::default().number(&written),
        };
        self.dial_plan
            .and_then(|plan| plan.canonical(&number))
            .unwrap_or_else(|| number.into_owned())
    }
}

/// The forwarders that a message of a party names, oldest first. Diversion counts if it has both fields.
pub(crate) fn read(message: &Message<'_>, from: Sender<'_>) -> Vec<Entry> {
    let all = |name: Name| {
        // A field that the sender may not send is not read.
        let limit = if allows_header(from.settings, name.as_str()) {
            READ_MAX
        } else {
            0
        };
        message.addresses(name).filter_map(Result::ok).take(limit)
    };
    let mut entries: Vec<Entry> = all(Name::Diversion)
        .filter_map(|address| of_diversion(&address, from))
        .collect();
    entries.reverse();
    if entries.is_empty() {
        let history: Vec<NameAddr<'_>> = all(Name::HistoryInfo).collect();
        let is_private = asks_privacy(message, &["history"]);
        let read = |(at, address)| of_history(address, history.get(at + 1), is_private, from);
        entries.extend(history.iter().enumerate().filter_map(read));
    }
    entries
}

fn entry(address: &NameAddr<'_>, reason: &str, private: bool, from: Sender<'_>) -> Option<Entry> {
    let number = from.number(address);
    let is_converted = number.starts_with('+') && !named(address).starts_with(&number);
    let host = str::from_utf8(address.parse_uri().ok()?.host).ok();
    let host = host
        .filter(|host| !host.is_empty() && !trunk::is_number(&number))
        .map(str::to_owned);
    let display = String::from_utf8(address.display_text().into_owned())
        .ok()
        .filter(|name| !name.is_empty());
    let reason = if is_token(reason) {
        reason.to_ascii_lowercase()
    } else {
        UNKNOWN.to_owned()
    };
    if number.is_empty() {
        return None;
    }
    let forward = Forward {
        number,
        reason,
        private,
    };
    Some(Entry {
        display,
        host,
        is_converted,
        ..Entry::of(forward)
    })
}

fn of_diversion(address: &NameAddr<'_>, from: Sender<'_>) -> Option<Entry> {
    let value = |name: &str| {
        let value = str::from_utf8(address.params.get(name.as_bytes())?)
            .ok()?
            .trim_matches('"');
        is_token(value).then(|| value.to_ascii_lowercase())
    };
    let private = value("privacy").is_some_and(|privacy| privacy != "off");
    let kept = ["counter", "limit", "privacy", "screen"].into_iter();
    let parameters = kept
        .filter_map(|name| Some(format!(";{name}={}", value(name)?)))
        .collect();
    Some(Entry {
        parameters,
        ..entry(address, &value("reason").unwrap_or_default(), private, from)?
    })
}

/// An entry is a forwarder if the next one has a `cause` (RFC 4458) or another user, or if it has a Reason of its own.
fn of_history(
    address: &NameAddr<'_>,
    next: Option<&NameAddr<'_>>,
    is_private: bool,
    from: Sender<'_>,
) -> Option<Entry> {
    let uri = address.parse_uri().ok()?;
    let embedded =
        String::from_utf8_lossy(&decode(uri.headers.unwrap_or_default())).to_ascii_lowercase();
    let own_cause = embedded
        .split_once("reason=sip;cause=")
        .and_then(|(_, rest)| reason_of(rest.get(..3)?));
    let is_same =
        |next: &NameAddr<'_>| next.params.has(b"rc") || from.number(next) == from.number(address);
    let reason = match next.and_then(|next| cause(&next.parse_uri().ok()?)) {
        Some(reason) => reason,
        None if next.is_some_and(is_same) => return None,
        None => own_cause.or(next.map(|_| UNKNOWN))?,
    };
    entry(
        address,
        reason,
        is_private || embedded.contains("privacy=history"),
        from,
    )
}

/// The `reason` for the `cause` of a URI.
pub(crate) fn cause(uri: &Uri<'_>) -> Option<&'static str> {
    Some(reason_of(str::from_utf8(uri.param(b"cause")?).ok()?).unwrap_or(UNKNOWN))
}

fn reason_of(cause: &str) -> Option<&'static str> {
    CAUSES
        .iter()
        .find(|(known, _)| *known == cause)
        .map(|(_, reason)| *reason)
}

fn is_token(text: &str) -> bool {
    (1..=32).contains(&text.len()) && text.bytes().all(|b| b.is_ascii_alphanumeric() || b == b'-')
}

impl Entry {
    fn of(forward: Forward) -> Entry {
        let parameters = if forward.private {
            ";counter=1;privacy=full"
        } else {
            ";counter=1"
        }
        .to_owned();
        Entry {
            forward,
            display: None,
            host: None,
            parameters,
            is_converted: false,
        }
    }
}

/// The forwarders of an outgoing INVITE, where its received lines can't be passed on as they are.
pub(crate) struct History<'a> {
    entries: Vec<Entry>,
    diversion: bool,
    history_info: bool,
    outbound: &'a Outbound,
    is_carrier: bool,
}

impl<'a> History<'a> {
    /// `None` if the received lines, if any, are right for the callee. `own`: the forwardings in this cluster.
    pub fn of(
        invite: &Message<'_>,
        (from, to): (Sender<'_>, &'a Settings),
        own: &[Forward],
        (is_carrier, filter): (bool, &HeaderFilter<'_>),
    ) -> Option<History<'a>> {
        let [had_diversion, had_history] =
            [Name::Diversion, Name::HistoryInfo].map(|name| invite.get(name).is_some());
        if own.is_empty() && !had_diversion && !had_history {
            return None;
        }
        let outbound = &to.outbound;
        let mut entries = read(invite, from);
        if to.identity.number_format == NumberFormat::PlusE164 {
            for entry in entries
                .iter_mut()
                .filter(|entry| !entry.forward.number.starts_with('+'))
            {
                if let Some(number) = trunk::international(&entry.forward.number) {
                    entry.forward.number = number.into_owned();
                    entry.is_converted = true;
                }
            }
        }
        let has_form = outbound.forwarding != Forwarding::Auto
            || outbound.from_domain.is_some()
            || outbound.user_phone
            || entries.iter().any(|entry| entry.is_converted)
            || !(outbound.caller_prefixes.is_empty() && outbound.forwarder_prefixes.is_empty());
        // A carrier is not sent `Privacy: history`, so each entry must be marked.
        let hides = asks_privacy(invite, &["history"]) || (!is_carrier && names_private(invite));
        if own.is_empty() && !has_form && !hides {
            return None;
        }
        entries.extend(own.iter().cloned().map(Entry::of));
        if filter.hides_caller() {
            entries.retain(|entry| {
                !entry.forward.private && !filter.reveals(entry.forward.number.as_bytes())
            });
            for entry in &mut entries {
                entry.display = None;
            }
        }
        entries.drain(..entries.len().saturating_sub(Forward::CHAIN_MAX));
        let (diversion, history_info) = match outbound.forwarding {
            Forwarding::Auto => (had_diversion || !own.is_empty(), had_history),
            Forwarding::Diversion => (true, false),
            Forwarding::HistoryInfo => (false, true),
            Forwarding::Both => (true, true),
            Forwarding::None => (false, false),
        };
        let diversion = diversion && allows_header(Some(to), "Diversion");
        let history_info = history_info && allows_header(Some(to), "History-Info");
        Some(History {
            entries,
            diversion,
            history_info,
            outbound,
            is_carrier,
        })
    }

    /// Writes the lines. `called` is the URI in To.
    pub fn write(&self, writer: &mut Writer<'_>, addresses: Addresses<'_>, called: &str) {
        if self.diversion {
            for entry in self.entries.iter().rev() {
                let reason = entry.forward.reason.as_bytes();
                let parameters = entry.parameters.as_bytes();
                writer.header(
                    Name::Diversion,
                    &[
                        &self.address(entry, addresses, ""),
                        b";reason=",
                        reason,
                        parameters,
                    ],
                );
            }
        }
        if !self.history_info || self.entries.is_empty() {
            return;
        }
        // Each entry has the cause of the forwarding that led to it (RFC 7544 §5).
        let mut index = "1".to_owned();
        let mut parameters = ";index=1".to_owned();
        let mut cause = String::new();
        for entry in &self.entries {
            let privacy = if entry.forward.private && self.is_carrier {
                "?Privacy=history"
            } else {
                ""
            };
            let address = self.address(entry, addresses, &format!("{cause}{privacy}"));
            writer.header(Name::HistoryInfo, &[&address, parameters.as_bytes()]);
            let known = CAUSES
                .iter()
                .find(|(_, reason)| *reason == entry.forward.reason);
            cause = format!(";cause={}", known.map_or("404", |(cause, _)| *cause));
            parameters = format!(";index={index}.1;mp={index}");
            index += ".1";
        }
        let cause = if called.contains(";cause=") || trunk::split_uri(called).is_none() {
            ""
        } else {
            &cause
        };
        writer.header(
            Name::HistoryInfo,
            &[format!("<{called}{cause}>{parameters}").as_bytes()],
        );
    }

    fn address(&self, entry: &Entry, addresses: Addresses<'_>, rest: &str) -> Vec<u8> {
        if entry.forward.private && !self.is_carrier {
            return format!("<{ANONYMOUS}{rest}>").into_bytes();
        }
        let addresses = Addresses {
            domain: entry.host.as_deref().unwrap_or(addresses.domain),
            ..addresses
        };
        let mut out = Vec::new();
        let number = self
            .outbound
            .number(NumberIn::Forwarder, &entry.forward.number);
        addresses.push(&mut out, entry.display.as_deref(), &number, rest);
        out
    }
}

/// Whether a line of either field has a forwarder that withholds its identity.
fn names_private(invite: &Message<'_>) -> bool {
    let marks = [
        "privacy=full",
        "privacy=uri",
        "privacy=name",
        "privacy=history",
    ];
    invite
        .all(Name::Diversion)
        .chain(invite.all(Name::HistoryInfo))
        .any(|value| {
            let text = String::from_utf8_lossy(&decode(value))
                .to_ascii_lowercase()
                .replace(['"', ' '], "");
            marks.iter().any(|mark| text.contains(mark))
        })
}

const UNKNOWN: &str = "unknown";

/// The causes of RFC 4458 and their reasons (RFC 7544 §5, §6). Any other reason has the cause 404.
const CAUSES: [(&str, &str); 7] = [
    ("302", "unconditional"),
    ("486", "user-busy"),
    ("408", "no-answer"),
    ("480", "deflection"),
    ("487", "deflection"),
    ("503", "unavailable"),
    ("404", UNKNOWN),
];

/// The most entries of one field that are read.
const READ_MAX: usize = 32;
