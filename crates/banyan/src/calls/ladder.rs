//! The messages of a call between three lines: the caller's, Banyan's and the callee's.

use api::response::{Record, Trace, TraceMessage, TraceNode};

use crate::output::duration;

/// No row is wider.
const WIDTH: usize = 100;
/// The columns of the three vertical lines.
const LINES: [usize; 3] = [12, 45, 78];
/// The column of a message's CSeq.
const CSEQ: usize = 81;

/// Draws the answer of `GET /v1/trace/{id}`.
pub fn draw(trace: &Trace) -> String {
    let calls: Vec<String> = trace.calls.iter().map(|call| plain(&call.id)).collect();
    let began = plain(trace.messages.first().map_or("", |first| &first.at));
    let mut out = format!("call {}, {began}\n\n", calls.join(", "));
    out += &Row::default()
        .put(6, "TIME")
        .put(LINES[0], "CALLER")
        .around(LINES[1], "BANYAN")
        .put(73, "CALLEE")
        .line();
    let mut names = [const { String::new() }; 3];
    for message in &trace.messages {
        let now = names_of(message, &trace.nodes);
        out += &changes(&names, &now);
        for (name, now) in names.iter_mut().zip(now).filter(|(_, now)| !now.is_empty()) {
            *name = now;
        }
        out += &arrow(message);
        if let Some(reason) = &message.reason {
            out += &Row::default().put(LINES[0] + 4, &plain(reason)).line();
        }
    }
    if trace.calls.iter().any(|call| call.lacks_beginning) {
        out += "\nthe beginning is missing: its node has crashed or restarted, or later calls have overwritten it; \
                `trace.file` keeps messages over a crash\n";
    }
    for call in &trace.calls {
        if let (None, Some(reason)) = (call.status, &call.reason) {
            out += &format!("\n{}\n", plain(reason));
        }
    }
    out + &gaps(&trace.nodes)
}

/// Notes on nodes whose trace is missing or truncated.
pub fn gaps(nodes: &[TraceNode]) -> String {
    let mut out = String::new();
    for node in nodes {
        let name = plain(&node.name);
        match node.state.as_str() {
            "silent" => {
                out += &format!("\n{name} does not answer: what it sent and received is missing\n")
            }
            "off" => out += &format!("\n{name} keeps no messages ([trace] bytes = 0)\n"),
            _ if node.cut => out += &format!("\n{name} has more than is shown\n"),
            _ => {}
        }
    }
    out
}

/// A call's ending from its CDR, with facts that no message shows, such as a rule of ours or missing audio.
pub fn ending(record: &Record) -> String {
    let by = match record.hangup_by.as_str() {
        "system" => "Banyan".to_owned(),
        side => plain(side),
    };
    let how = if record.answered_at.is_some() {
        format!("ended after {}", duration::of_ms(record.duration_ms))
    } else {
        format!("not answered, {}", record.sip_status)
    };
    let mut out = format!("\n{how}: {} ({by})\n", plain(&record.reason));
    if let Some((_, before)) = record.attempts.split_last() {
        for tried in before {
            let status = tried.status.unwrap_or_default();
            out += &format!("tried before: {}, {status}\n", plain(&tried.target));
        }
    }
    let events = record.events.iter();
    for pause in events.filter_map(|event| call::TakeoverPause::from_event(event)) {
        let length = duration::of_ms(pause.until_ms.saturating_sub(pause.from_ms));
        let after = duration::of_ms(pause.from_ms);
        out += &format!("taken over after {after}, with a pause of {length}\n");
    }
    let events = record.events.iter();
    for side in events.filter_map(|event| event.strip_prefix("no-audio-from-")) {
        out += &format!("for a while no audio came from the {}\n", plain(side));
    }
    out
}

/// The labels of the caller, the node and the callee; empty for a party that the message does not involve.
fn names_of(message: &TraceMessage, nodes: &[TraceNode]) -> [String; 3] {
    let node = nodes.iter().find(|node| node.node == message.node);
    let node = plain(node.map_or("", |node| &node.name));
    let peer = if message.direction == "in" {
        &message.source
    } else {
        &message.destination
    };
    let peer = plain(&format!("{peer} {}", message.transport));
    if message.leg == "egress" {
        [String::new(), node, peer]
    } else {
        [peer, node, String::new()]
    }
}

/// Header rows for the labels that have changed.
fn changes(before: &[String; 3], now: &[String; 3]) -> String {
    let [caller, node, callee] = [0, 1, 2]
        .map(|at| Some(&now[at]).filter(|label| !label.is_empty() && **label != before[at]));
    let mut row = Row::default();
    if let Some(caller) = caller {
        row = row.put(LINES[0], caller);
    }
    let mut out = String::new();
    if let Some(node) = node {
        if !row.is_free_around(LINES[1], node) {
            out += &std::mem::take(&mut row).line();
        }
        row = row.around(LINES[1], node);
    }
    if let Some(callee) = callee {
        let at = (LINES[2] + 1)
            .saturating_sub(callee.chars().count())
            .max(LINES[0]);
        if !row.is_free(at, callee.chars().count()) {
            out += &std::mem::take(&mut row).line();
        }
        row = row.put(at, callee);
    }
    if !row.0.is_empty() {
        out += &row.line();
    }
    out
}

fn arrow(message: &TraceMessage) -> String {
    let is_egress = message.leg == "egress";
    let is_in = message.direction == "in";
    let (left, right) = if is_egress {
        (LINES[1], LINES[2])
    } else {
        (LINES[0], LINES[1])
    };
    let method = plain(&message.method);
    let is_right = is_egress != is_in;
    let phrase = message.phrase.as_deref().unwrap_or_default();
    let mut label = match message.status {
        Some(status) => format!("{status} {}", plain(phrase)),
        None => method.clone(),
    };
    if message.sdp {
        label += " (SDP)";
    }
    let is_lost = !message.sent;
    if is_lost {
        label += " not sent";
    }
    let room = right - left - 6;
    let label: String = label.trim_end().chars().take(room).collect();
    let after_us = message.after_us;
    let time = format!("{:>4}.{:06}", after_us / 1_000_000, after_us % 1_000_000);
    let line = "-".repeat(right - left - 1);
    let row = LINES
        .iter()
        .fold(Row::default().put(0, &time), |row, at| row.put(*at, "|"))
        .put(left + 1, &line);
    let row = match (is_right, is_lost) {
        (true, false) => row.put(right - 1, ">"),
        (false, false) => row.put(left + 1, "<"),
        (true, true) => row.put(right - 1, "x"),
        (false, true) => row.put(left + 1, "x"),
    };
    let cseq = message.cseq.map(|number| format!("{number} {method}"));
    row.put(left + 3, &format!(" {label} "))
        .put(CSEQ, &cseq.unwrap_or_default())
        .line()
}

/// A terminal gets no control characters.
fn plain(text: &str) -> String {
    text.chars()
        .map(|c| if c.is_control() { '?' } else { c })
        .collect()
}

/// A row that is filled in at any place.
#[derive(Default)]
struct Row(Vec<char>);

impl Row {
    fn put(mut self, at: usize, text: &str) -> Row {
        for (at, c) in (at..WIDTH).zip(text.chars()) {
            if self.0.len() <= at {
                self.0.resize(at + 1, ' ');
            }
            if let Some(cell) = self.0.get_mut(at) {
                *cell = c;
            }
        }
        self
    }

    fn around(self, middle: usize, text: &str) -> Row {
        self.put(middle.saturating_sub(text.chars().count() / 2), text)
    }

    fn is_free(&self, at: usize, length: usize) -> bool {
        self.0
            .iter()
            .skip(at.saturating_sub(1))
            .take(length + 2)
            .all(|c| *c == ' ')
    }

    fn is_free_around(&self, middle: usize, text: &str) -> bool {
        let length = text.chars().count();
        self.is_free(middle.saturating_sub(length / 2), length)
    }

    fn line(self) -> String {
        let text: String = self.0.into_iter().collect();
        text.trim_end().to_owned() + "\n"
    }
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::*;
    use crate::client::typed;

    fn message(
        after_us: u64,
        way: (&str, &str, u64),
        what: (&str, Option<u64>, &str),
        reason: Option<&str>,
    ) -> Value {
        let (leg, direction, node) = way;
        let peer = if leg == "ingress" {
            "192.0.2.1:5060"
        } else {
            "198.51.100.7:5061"
        };
        json!({
            "at": "2026-12-20T02:00:00.000001Z", "after_us": after_us, "node": node, "direction": direction, "sent": true,
            "transport": if leg == "ingress" { "udp" } else { "tls" }, "source": peer, "destination": peer, "leg": leg,
            "method": what.0, "status": what.1, "phrase": what.2, "cseq": 1, "sdp": what.1.is_none(), "reason": reason,
        })
    }

    #[test]
    fn a_refused_call_reads_from_top_to_bottom() {
        let document = json!({
            "calls": [{"id": "0000010000000007"}],
            "nodes": [
                {"node": 1, "name": "node-1", "state": "kept"},
                {"node": 2, "name": "node-2", "state": "kept", "cut": false},
                {"node": 3, "name": "node-3", "state": "silent"},
            ],
            "messages": [
                message(0, ("ingress", "in", 1), ("INVITE", None, ""), None),
                message(1_500, ("egress", "out", 1), ("INVITE", None, ""), None),
                message(2_000_000, ("egress", "in", 2), ("INVITE", Some(486), "Busy\u{1b}[31m Here"), Some("Q.850;cause=17")),
                message(2_000_100, ("ingress", "out", 2), ("INVITE", Some(486), "Busy Here"), None),
            ],
        });
        let expected = "\
call 0000010000000007, 2026-12-20T02:00:00.000001Z

      TIME  CALLER                        BANYAN                         CALLEE
            192.0.2.1:5060 udp            node-1
   0.000000 |-- INVITE (SDP) --------------->|                                |  1 INVITE
                                                          198.51.100.7:5061 tls
   0.001500 |                                |-- INVITE (SDP) --------------->|  1 INVITE
                                          node-2
   2.000000 |                                |<- 486 Busy?[31m Here ----------|  1 INVITE
                Q.850;cause=17
   2.000100 |<- 486 Busy Here ---------------|                                |  1 INVITE

node-3 does not answer: what it sent and received is missing
";
        let drawn = draw(&typed(&document).unwrap());
        assert!(
            drawn.lines().all(|line| line.chars().count() <= WIDTH) && !drawn.contains('\u{1b}'),
            "{drawn}"
        );
        assert_eq!(drawn, expected);
    }

    #[test]
    fn the_ending_has_the_side_the_reason_and_missing_audio() {
        let mut record = json!({
            "hangup_by": "caller", "answered_at": "2026-12-20T02:00:00.000Z", "duration_ms": 13_352, "sip_status": 200,
            "reason": "BYE", "events": ["latched", "one-way-audio", "no-audio-from-callee"],
            "attempts": [
                {"target": "sip:+31301234567@192.0.2.1", "status": 408, "started_at": "2026-12-20T01:59:50.000Z"},
                {"target": "sip:+31301234567@192.0.2.2", "status": 200, "started_at": "2026-12-20T01:59:55.000Z"},
            ],
        });
        let expected = "\nended after 13.3s: BYE (caller)\ntried before: sip:+31301234567@192.0.2.1, 408\n\
                        for a while no audio came from the callee\n";
        assert_eq!(ending(&Record::of(&record).unwrap()), expected);
        record["answered_at"] = Value::Null;
        record["hangup_by"] = json!("system");
        record["sip_status"] = json!(503);
        record["events"] = json!([]);
        record["attempts"] = json!([]);
        record["reason"] = json!("limits.concurrent: office carries 30 calls already");
        let expected =
            "\nnot answered, 503: limits.concurrent: office carries 30 calls already (Banyan)\n";
        assert_eq!(ending(&Record::of(&record).unwrap()), expected);
    }

    #[test]
    fn an_unsent_message_is_marked() {
        let mut bye = message(0, ("egress", "out", 1), ("BYE", None, ""), None);
        bye["sent"] = json!(false);
        bye["sdp"] = json!(false);
        let document = json!({"calls": [{"id": "1"}], "nodes": [], "messages": [bye]});
        let drawn = draw(&typed(&document).unwrap());
        let expected = "   0.000000 |                                |-- BYE not sent ---------------x|  1 BYE";
        assert_eq!(drawn.lines().last(), Some(expected), "{drawn}");
    }
}
