//! I-20, I-38: no node reveals to one side of a call the other side's addresses or network-internal headers.

use std::collections::{BTreeMap, BTreeSet};
use std::net::{IpAddr, SocketAddr};
use std::sync::Arc;

use super::{Invariant, Sent};
use crate::world::fault::Effects;
use crate::world::plan::{is_callee, is_caller, node_at};
use crate::world::sip_text::{Start, head, headers};

/// I-20 and I-38 on the wire.
#[derive(Debug)]
pub struct TopologyHidden {
    effects: Arc<Effects>,
    /// The Call-ID of each caller.
    callers: BTreeMap<u32, String>,
    /// The SIP addresses of the parties of conversations.
    parties: BTreeSet<SocketAddr>,
    /// The party that has chosen each Call-ID.
    call_ids: BTreeMap<String, IpAddr>,
}

impl TopologyHidden {
    /// Skips calls whose bytes the network corrupted.
    pub fn new(effects: Arc<Effects>) -> TopologyHidden {
        TopologyHidden {
            effects,
            callers: BTreeMap::new(),
            parties: BTreeSet::new(),
            call_ids: BTreeMap::new(),
        }
    }
}

/// Describes any topology that a message leaks. `far` is the address prefix of the other side.
fn find_leak(bytes: &[u8], far: &str) -> Option<String> {
    if let Some(line) = head(bytes).split("\r\n").find(|line| line.contains(INSIDE)) {
        return Some(format!("is sent {line:?}"));
    }
    let names = ["Contact", "Via", "Record-Route", "Route", "Path"];
    let mut values = names
        .into_iter()
        .flat_map(|name| headers(bytes, name).map(move |value| (name, value)));
    let (name, value) = values.find(|(_, value)| value.contains(far))?;
    Some(format!("is sent the other side's address: {name}: {value}"))
}

impl Invariant for TopologyHidden {
    fn sent(&mut self, sent: &Sent<'_>) -> Option<String> {
        let message = sent.message?;
        let number = message
            .number
            .filter(|number| !self.effects.is_corrupted(*number))?;
        let from = sent.from.ip();
        let to = sent.to.ip();
        if sent.process.node() == 0 {
            if sent.is_of_conversation() {
                self.parties.extend(
                    [5060, crate::world::deployment::TLS_PORT]
                        .map(|port| SocketAddr::new(from, port)),
                );
                if message.start == Start::Request("INVITE") && message.to_tag.is_empty() {
                    self.call_ids.insert(message.call_id.to_owned(), from);
                }
            }
            if is_caller(from) && message.start == Start::Request("INVITE") {
                self.callers
                    .entry(number)
                    .or_insert_with(|| message.call_id.to_owned());
            }
            return None;
        }
        if to == call::Flow::INTERNAL.ip() {
            return Some(format!("call #{number}: an internal message is broadcast"));
        }
        if node_at(to).is_some() {
            return None;
        }
        if sent.is_of_conversation() {
            if self
                .call_ids
                .get(message.call_id)
                .is_some_and(|caller| *caller != to)
            {
                return Some(format!("call #{number}: {to} has the caller's Call-ID"));
            }
            let mut others = self.parties.iter().filter(|party| party.ip() != to);
            let found = others.find_map(|party| find_leak(sent.bytes, &party.to_string()))?;
            return Some(format!("call #{number}: {to} {found}"));
        }
        let far = if is_caller(to) { "10.0.2." } else { "10.0.1." };
        let is_shared = is_callee(to)
            && self
                .callers
                .get(&number)
                .is_some_and(|id| id == message.call_id);
        let found = if is_shared {
            Some("has the caller's Call-ID".to_owned())
        } else {
            find_leak(sent.bytes, far)
        };
        found.map(|found| format!("call #{number}: {to} {found}"))
    }
}

/// The marker in every network-internal header (`peers::INSIDE`).
const INSIDE: &str = "inside";

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn i20_i38_a_leak_of_the_other_side_is_found() {
        let check_line = |line: &str| {
            find_leak(
                format!("INVITE sip:a@10.0.2.1 SIP/2.0\r\n{line}\r\n\r\no=- 10.0.1.1").as_bytes(),
                "10.0.1.",
            )
        };
        assert_eq!(
            check_line("Contact: <sip:10.0.9.1>\r\nFrom: <sip:a@sim.example>"),
            None
        );
        assert!(check_line("Contact: <sip:10.0.1.1>").is_some());
        assert!(check_line("Via: SIP/2.0/UDP 10.0.9.1\r\nVia: SIP/2.0/UDP 10.0.1.1").is_some());
        assert!(check_line("X-Banyan-Call: inside").is_some());
    }
}
