//! The ladder of a call: its messages with virtual times, and the faults between them.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::net::{IpAddr, SocketAddr};

use crate::Run;
use crate::checks::oracle::Violation;

/// The ladder of a call, or of none: what happened to the world.
pub struct Ladder {
    /// By time.
    pub rows: Vec<Row>,
}

/// A line of a ladder.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Row {
    /// When, in the world's nanoseconds.
    pub at: u64,
    /// Its number among the steps of the trace, from 1.
    pub step: u64,
    /// The event or message.
    pub what: Content,
}

/// The content of a ladder line.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Content {
    /// Something happened to the world.
    Event(String),
    /// A message of the call was sent.
    Message(Message),
}

/// A message of a call.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Message {
    /// From where.
    pub from: SocketAddr,
    /// To where.
    pub to: SocketAddr,
    /// The node whose machine sent it; 0 for a peer.
    pub by: u64,
    /// When it arrived, and on whose machine.
    pub arrived: Option<(u64, u64)>,
    /// Its delivery status.
    pub delivery: Delivery,
    /// Whether the same was sent before.
    pub is_retransmission: bool,
    /// Its first line.
    pub first: String,
    /// The digest of its bytes.
    pub digest: u64,
}

/// The delivery status of a message.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Delivery {
    /// It is on its way, or has arrived.
    Sent,
    /// The network lost it.
    Lost,
    /// It arrived at an address without a listener.
    NoReceiver,
    /// Its machine did not have the address any more.
    Unsent,
}

/// A line of the trace that is of a message.
struct Line<'a> {
    at: u64,
    what: &'a str,
    node: u64,
    from: &'a str,
    to: &'a str,
    digest: u64,
    call: &'a str,
    first: String,
}

impl Line<'_> {
    fn read(line: &str) -> Option<Line<'_>> {
        let mut words = line.split_whitespace();
        let at = words.next()?.parse().ok()?;
        let (what, node) = words.next()?.split_once('@')?;
        let from = words.next()?;
        let _arrow = words.next()?;
        let to = words.next()?;
        let _length = words.next()?;
        let digest = u64::from_str_radix(words.next()?, 16).ok()?;
        let call = words.next()?;
        let first = words.collect::<Vec<_>>().join(" ");
        Some(Line {
            at,
            what,
            node: node.parse().ok()?,
            from,
            to,
            digest,
            call,
            first,
        })
    }
}

/// The row indexes of the messages in transit, by source, destination and content.
type InFlight = BTreeMap<(String, String, u64), VecDeque<usize>>;

impl Ladder {
    /// The ladder of the call that the first violation names; else the world's own events.
    pub fn of_failure(run: &Run) -> Ladder {
        let call = failed_call(run).map(|number| format!("#{number}"));
        Ladder::of_call(&run.trace, call.as_deref())
    }

    /// The ladder of a call, or of none.
    pub fn of_call(trace: &str, call: Option<&str>) -> Ladder {
        Ladder::of_messages(trace, |named, _| Some(named) == call)
    }

    /// The ladder of the messages that are wanted for their call and their digest.
    pub(super) fn of_messages(trace: &str, is_wanted: impl Fn(&str, u64) -> bool) -> Ladder {
        let mut ladder = Ladder { rows: Vec::new() };
        let mut in_flight = InFlight::new();
        for (step, line) in (1..).zip(trace.lines()) {
            match Line::read(line) {
                Some(line) if is_wanted(line.call, line.digest) => {
                    ladder.message(step, &line, &mut in_flight)
                }
                Some(_) => {}
                None => ladder.event(step, line),
            }
        }
        ladder
    }

    /// The ladder of the first call for which more than one node has sent messages; else of the first call.
    pub fn of_takeover(trace: &str) -> Ladder {
        let mut senders: BTreeMap<u32, BTreeSet<u64>> = BTreeMap::new();
        for line in trace
            .lines()
            .filter_map(Line::read)
            .filter(|line| line.what == "put")
        {
            if let Some(call) = line
                .call
                .strip_prefix('#')
                .and_then(|call| call.parse().ok())
            {
                let nodes = senders.entry(call).or_default();
                if line.node > 0 {
                    nodes.insert(line.node);
                }
            }
        }
        let call = senders
            .iter()
            .find(|(_, nodes)| nodes.len() > 1)
            .or(senders.first_key_value());
        Ladder::of_call(trace, call.map(|(call, _)| format!("#{call}")).as_deref())
    }

    fn event(&mut self, step: u64, line: &str) {
        let Some((at, text)) = line.trim_start().split_once(' ') else {
            return;
        };
        // CDR export notes each batch, which would hide the call's messages.
        if text.starts_with("sink:") {
            return;
        }
        if let Ok(at) = at.parse() {
            self.rows.push(Row {
                at,
                step,
                what: Content::Event(text.trim().to_owned()),
            });
        }
    }

    fn message(&mut self, step: u64, line: &Line<'_>, in_flight: &mut InFlight) {
        let key = (line.from.to_owned(), line.to.to_owned(), line.digest);
        let delivery = match line.what {
            "put" | "tcp" => Delivery::Sent,
            "unsent" => Delivery::Unsent,
            outcome => {
                return self.record_arrival(outcome, line, in_flight.entry(key).or_default());
            }
        };
        let (Ok(from), Ok(to)) = (line.from.parse(), line.to.parse()) else {
            return;
        };
        let waiting = in_flight.entry(key);
        let is_retransmission = matches!(waiting, std::collections::btree_map::Entry::Occupied(_));
        if delivery == Delivery::Sent {
            waiting.or_default().push_back(self.rows.len());
        }
        let message = Message {
            from,
            to,
            by: line.node,
            arrived: None,
            delivery,
            is_retransmission,
            first: line.first.clone(),
            digest: line.digest,
        };
        self.rows.push(Row {
            at: line.at,
            step,
            what: Content::Message(message),
        });
    }

    /// Records that a message has arrived, or was lost.
    fn record_arrival(&mut self, outcome: &str, line: &Line<'_>, waiting: &mut VecDeque<usize>) {
        let index = if outcome == "lost" {
            waiting.pop_back()
        } else {
            waiting.pop_front()
        };
        let row = index.and_then(|index| self.rows.get_mut(index));
        let Some(Row {
            what: Content::Message(message),
            ..
        }) = row
        else {
            return;
        };
        match outcome {
            "got" => message.arrived = Some((line.at, line.node)),
            "void" => {
                message.arrived = Some((line.at, 0));
                message.delivery = Delivery::NoReceiver;
            }
            _ => message.delivery = Delivery::Lost,
        }
    }

    /// The ladder as text.
    pub fn text(&self) -> String {
        let lines = self.rows.iter().map(|row| {
            let at = format!("{:>9}.{:03} ms", row.at / 1_000_000, row.at / 1_000 % 1_000);
            match &row.what {
                Content::Event(text) => format!("{at}  --- {text}"),
                Content::Message(message) => format!("{at}  {}", message.text()),
            }
        });
        lines.collect::<Vec<_>>().join("\n")
    }
}

impl Message {
    fn text(&self) -> String {
        let to = self.arrived.map_or(0, |(_, machine)| machine);
        format!(
            "{:>10} -> {:10} {}{}",
            name_at(self.from, self.by),
            name_at(self.to, to),
            self.first,
            self.remarks()
        )
    }

    /// Whether it is repeated, and why it did not arrive.
    pub(super) fn remarks(&self) -> String {
        let delivery = match self.delivery {
            Delivery::Sent => "",
            Delivery::Lost => "   (lost)",
            Delivery::NoReceiver => "   (no receiver)",
            Delivery::Unsent => "   (not sent: the address is gone)",
        };
        let again = if self.is_retransmission {
            "   (again)"
        } else {
            ""
        };
        format!("{again}{delivery}")
    }
}

/// The number of the call that the first violation names.
pub(super) fn failed_call(run: &Run) -> Option<u32> {
    named_call(run.violations.first()?)
}

/// The number of the first call that a violation names.
pub(super) fn named_call(violation: &Violation) -> Option<u32> {
    let (_, rest) = violation.found.split_once('#')?;
    rest.split(|c: char| !c.is_ascii_digit())
        .next()?
        .parse()
        .ok()
}

/// The display name of an address on a node's machine, or with 0 on none.
pub(super) fn name_at(at: SocketAddr, machine: u64) -> String {
    match name(at) {
        name if machine > 0 && name.starts_with("home") => format!("{name} ({machine})"),
        name => name,
    }
}

/// The display name of a peer, home or node.
pub fn name(at: SocketAddr) -> String {
    let IpAddr::V4(ip) = at.ip() else {
        return at.to_string();
    };
    match ip.octets() {
        [10, 0, 0, node] => format!("node {node}"),
        [10, 0, 1, caller] => format!("caller {caller}"),
        [10, 0, 2, callee] => format!("callee {callee}"),
        [10, 0, 3, _] => "nobody".to_owned(),
        [10, 0, 9, home] => format!("home {home}"),
        _ => at.to_string(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const TRACE: &str = "\
        4000000 put@0 10.0.1.1:5060 > 10.0.9.1:5060 500 0123456789abcdef #3 INVITE sip:x SIP/2.0\n\
        4500000 got@1 10.0.1.1:5060 > 10.0.9.1:5060 500 0123456789abcdef #3 INVITE sip:x SIP/2.0\n\
        5000000 put@0 10.0.1.1:5060 > 10.0.9.1:5060 500 0123456789abcdee #4 INVITE sip:x SIP/2.0\n\
        6000000 node 1 dies in its life 1\n\
        7000000 put@2 10.0.9.1:5060 > 10.0.1.1:5060 90 1123456789abcdef #3 SIP/2.0 100 Trying\n\
        7000000 lost@2 10.0.9.1:5060 > 10.0.1.1:5060 90 1123456789abcdef #3 SIP/2.0 100 Trying\n\
        8000000 put@0 10.0.1.1:5060 > 10.0.9.1:5060 500 0123456789abcdef #3 INVITE sip:x SIP/2.0\n\
        8500000 void@0 10.0.1.1:5060 > 10.0.9.1:5060 500 0123456789abcdef #3 INVITE sip:x SIP/2.0\n";

    #[test]
    fn a_ladder_has_the_messages_of_its_call_and_the_world_s_events() {
        let ladder = Ladder::of_call(TRACE, Some("#3")).text();
        let lines: Vec<&str> = ladder.lines().map(str::trim_start).collect();
        assert_eq!(
            lines,
            [
                "4.000 ms    caller 1 -> home 1 (1) INVITE sip:x SIP/2.0",
                "6.000 ms  --- node 1 dies in its life 1",
                "7.000 ms  home 1 (2) -> caller 1   SIP/2.0 100 Trying   (lost)",
                "8.000 ms    caller 1 -> home 1     INVITE sip:x SIP/2.0   (again)   (no receiver)"
            ]
        );
    }

    #[test]
    fn the_ladder_of_a_takeover_is_of_a_call_that_two_nodes_have_served() {
        let trace = TRACE.replace("#4", "#2").replace("put@2", "put@1")
            + "9000000 put@2 10.0.9.1:5060 > 10.0.1.1:5060 90 1123456789abcdef #3 SIP/2.0 200 OK\n";
        assert!(Ladder::of_takeover(&trace).text().contains("200 OK"));
        assert!(
            Ladder::of_takeover(TRACE).text().contains("100 Trying"),
            "the first, where there is no other"
        );
    }

    #[test]
    fn a_ladder_of_no_call_has_the_world_s_events_only() {
        assert_eq!(Ladder::of_call(TRACE, None).rows.len(), 1);
    }

    #[test]
    fn a_ladder_omits_the_notes_of_sinks() {
        assert!(
            Ladder::of_call("  7000000 sink: 2 records of node 1: Stored", None)
                .rows
                .is_empty()
        );
    }
}
