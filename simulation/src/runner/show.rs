//! `banyan-sim show`: one call with its messages, its commits, what happened to the cluster meanwhile, and its CDRs.

use std::fmt::Write as _;
use std::net::SocketAddr;
use std::ops::RangeInclusive;

use serde_json::Value;

use super::arguments::Arguments;
use super::ladder::{self, Content, Ladder, Message};
use crate::checks::journal::{CallLog, Entries, Moment};
use crate::checks::oracle::Violation;
use crate::world::deployment;
use crate::world::fault::{Fault, Kind};
use crate::world::plan::device_name;
use crate::world::sip_text::{SipText, header};
use crate::{Plan, Run};

/// A line of the output. Lines are sorted by their time, and then by their place in the trace.
struct Line {
    at_ns: u64,
    step: u64,
    text: String,
}

impl Line {
    fn new(moment: Moment, text: String) -> Line {
        Line {
            at_ns: moment.at.as_nanos(),
            step: moment.step,
            text,
        }
    }
}

/// Shows the requested call, or else the first one that a violation or a known failure names.
///
/// # Errors
/// The number of the requested call, if the world has no such call.
pub(super) fn of(
    plan: &Plan,
    run: &Run,
    entries: &Entries,
    arguments: &Arguments,
) -> Result<String, u32> {
    let known = run.known.iter().map(|(_, violation)| violation);
    let violations: Vec<&Violation> = run.violations.iter().chain(known).collect();
    let named = |violation: &Violation| {
        ladder::named_call(violation).or_else(|| CallLog::number_by_id(entries, &violation.found))
    };
    let number = arguments.call.or_else(|| named(violations.first()?));
    let call = number.map(|number| CallLog::of(entries, number, arguments.fields));
    let legs = call.as_ref().map(|call| &call.legs);
    if let Some(number) = arguments.call
        && legs.is_some_and(|legs| legs.is_empty())
    {
        return Err(number);
    }
    let ladder = Ladder::of_messages(&run.trace, |_, digest| {
        let message = entries
            .messages
            .get(&digest)
            .and_then(|bytes| SipText::read(bytes));
        message
            .zip(legs)
            .is_some_and(|(message, legs)| legs.contains(message.call_id))
    });

    let mut call_ids = Vec::new();
    let mut lines = messages(&ladder, entries, &mut call_ids);
    for (moment, text) in call.iter().flat_map(|call| &call.commits) {
        lines.push(Line::new(*moment, format!("=== {text}")));
    }
    let has_lines = !lines.is_empty();
    for Violation {
        at,
        step,
        clause,
        found,
        ..
    } in violations
        .into_iter()
        .filter(|violation| named(violation) == number)
    {
        let moment = Moment {
            at: *at,
            step: *step,
        };
        lines.push(Line::new(moment, format!("!!! {clause}: {found}")));
    }
    let times = lines.iter().map(|line| line.at_ns);
    let window = match times.clone().min().zip(times.max()) {
        Some((first, last)) if has_lines => first.saturating_sub(BEFORE_NS)..=last,
        _ => 0..=u64::MAX,
    };
    lines.extend(events(plan, &ladder, entries, &window));
    lines.sort_by_key(|line| (line.at_ns, line.step));

    let mut text = match number {
        Some(number) => format!("\ncall #{number}\n"),
        None => {
            "\nNo failure names a call, so these are the world's events. --call N shows a call.\n"
                .to_owned()
        }
    };
    // Writing into a String can't fail.
    for (leg, call_id) in (1..).zip(call_ids) {
        let _ = writeln!(text, "leg {leg}: Call-ID {call_id}");
    }
    for line in lines {
        let indented = line.text.replace('\n', "\n                    ");
        let _ = writeln!(text, "{:>9} ms  {indented}", line.at_ns / 1_000_000);
    }
    if let Some(call) = call {
        text += &cdr_lines(call.cdrs);
    }
    Ok(text)
}

/// The lines of the messages. Legs are numbered as they appear, and their Call-IDs are added to `call_ids`.
fn messages<'a>(ladder: &Ladder, entries: &'a Entries, call_ids: &mut Vec<&'a str>) -> Vec<Line> {
    let mut lines = Vec::new();
    for row in &ladder.rows {
        let Content::Message(message) = &row.what else {
            continue;
        };
        let bytes = &entries.messages[&message.digest];
        let sip = SipText::read(bytes).expect("it was selected by its Call-ID");
        let earlier = call_ids.iter().take_while(|id| **id != sip.call_id).count();
        if earlier == call_ids.len() {
            call_ids.push(sip.call_id);
        }
        let text = format!(
            "leg {} {:>18} -> {:18} {}{}{}",
            earlier + 1,
            party(message.from, message.by),
            party(message.to, message.arrived.map_or(0, |(_, node)| node)),
            summary(&sip, bytes),
            message.remarks(),
            lateness(message, row.at),
        );
        lines.push(Line {
            at_ns: row.at,
            step: row.step,
            text,
        });
    }
    lines
}

/// The faults that took effect and the changes of the cluster, within a window of time.
fn events(
    plan: &Plan,
    ladder: &Ladder,
    entries: &Entries,
    window: &RangeInclusive<u64>,
) -> Vec<Line> {
    let mut lines = Vec::new();
    for row in &ladder.rows {
        let Content::Event(text) = &row.what else {
            continue;
        };
        let fault = plan
            .faults
            .iter()
            .find(|fault| text.ends_with(&format!(" {fault}")));
        let is_shown = match fault {
            Some(fault)
                if !entries.took_effect(fault, &plan.faults) && is_counted(fault, ladder) =>
            {
                false
            }
            // A fault that began before the call may still affect it.
            Some(fault) if row.at == fault.from.as_nanos() => {
                row.at <= *window.end() && fault.until.as_nanos() >= *window.start()
            }
            _ => window.contains(&row.at),
        };
        if is_shown {
            lines.push(Line {
                at_ns: row.at,
                step: row.step,
                text: format!("--- {text}"),
            });
        }
    }
    for (moment, text) in &entries.cluster {
        if window.contains(&moment.at.as_nanos()) {
            lines.push(Line::new(*moment, format!("*** {text}")));
        }
    }
    lines
}

/// Whether the effects of a fault are known. Many are counted at its end, which a stopped run may not reach, and by
/// which a failed disk may have been replaced.
fn is_counted(fault: &Fault, ladder: &Ladder) -> bool {
    let during = fault.from.as_nanos()..=fault.until.as_nanos();
    let has_event = |part: &str| {
        let mut rows = ladder.rows.iter().filter(|row| during.contains(&row.at));
        rows.any(|row| matches!(&row.what, Content::Event(text) if text.contains(part)))
    };
    let breaks_disk = matches!(
        fault.kind,
        Kind::FsyncError | Kind::ReadError | Kind::DiskFull
    );
    has_event(&format!("End {fault}")) && !(breaks_disk && has_event(" has failed: "))
}

/// The name of an address, with the node that serves it if it is a floating home.
fn party(mut address: SocketAddr, node: u64) -> String {
    if deployment::is_server(address.ip()) {
        address.set_ip(deployment::primary(address.ip()));
    }
    match device_name(address.ip()) {
        Some(device) => format!("{device}:{}", address.port()),
        None => ladder::name_at(address, node),
    }
}

/// The start line, CSeq, transport, Reason and SDP of a message.
fn summary(sip: &SipText<'_>, bytes: &[u8]) -> String {
    let message = String::from_utf8_lossy(bytes);
    let start = message.lines().next().unwrap_or_default();
    let (cseq, method) = sip.cseq;
    let mut parts = vec![match start.strip_prefix("SIP/2.0 ") {
        Some(status) => format!("{status}, CSeq {cseq} {method}"),
        None if sip.to_tag.is_empty() => {
            format!("{}, CSeq {cseq}", start.trim_end_matches(" SIP/2.0"))
        }
        None => format!("{method}, CSeq {cseq}"),
    }];
    let via = header(bytes, "Via").unwrap_or_default();
    if let Some(transport @ ("TCP" | "TLS")) = via.split(['/', ' ']).nth(2) {
        parts.push(transport.to_owned());
    }
    parts.extend(header(bytes, "Reason").map(str::to_owned));
    if let Some((_, body)) = message.split_once("\r\n\r\n") {
        parts.extend(sdp_summary(body));
    }
    parts.join(", ")
}

/// The version, addresses, ports, formats and directions of a session description, in its own order.
fn sdp_summary(body: &str) -> Option<String> {
    let mut parts = Vec::new();
    for line in body.lines() {
        let words: Vec<&str> = line.split(' ').collect();
        match (line.split_once('='), words.as_slice()) {
            (Some(("o", _)), [_, _, version, ..]) => parts.push(format!("SDP v{version}")),
            (Some(("c", _)), [_, _, address]) => parts.push((*address).to_owned()),
            (Some(("m", _)), [_, port, _, formats @ ..]) => {
                parts.push(format!("port {port} [{}]", formats.join(" ")));
            }
            (Some(("a", direction @ ("sendonly" | "recvonly" | "inactive"))), _) => {
                parts.push(direction.to_owned());
            }
            _ => {}
        }
    }
    (!parts.is_empty()).then(|| parts.join(" "))
}

fn lateness(message: &Message, sent_ns: u64) -> String {
    match message.arrived {
        Some((at_ns, _)) if at_ns > sent_ns + LATE_NS => {
            format!("   (arrives at {} ms)", at_ns / 1_000_000)
        }
        _ => String::new(),
    }
}

/// A line for each CDR, without its empty fields.
fn cdr_lines(cdrs: Vec<Value>) -> String {
    if cdrs.is_empty() {
        return "no CDR\n".to_owned();
    }
    let mut text = String::new();
    for mut cdr in cdrs {
        if let Some(fields) = cdr.as_object_mut() {
            fields.retain(|_, value| !value.is_null());
        }
        text += &format!("CDR {cdr}\n");
    }
    text
}

/// The time before a call whose events are shown: enough for a takeover.
const BEFORE_NS: u64 = 2_000_000_000;
/// Only a fault delays a message for longer.
const LATE_NS: u64 = 10_000_000;

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_message_shows_its_cseq_transport_and_sdp() {
        let bytes = b"SIP/2.0 200 OK\r\nVia: SIP/2.0/TCP 10.0.1.1;branch=z9hG4bKa\r\nCall-ID: c\r\nCSeq: 66 INVITE\r\n\r\n\
            v=0\r\no=- 7 3 IN IP4 10.0.0.1\r\nc=IN IP4 10.0.9.1\r\nm=audio 20002 RTP/AVP 8 101\r\na=recvonly\r\n";
        assert_eq!(
            summary(&SipText::read(bytes).unwrap(), bytes),
            "200 OK, CSeq 66 INVITE, TCP, SDP v3 10.0.9.1 port 20002 [8 101] recvonly"
        );
    }
}
