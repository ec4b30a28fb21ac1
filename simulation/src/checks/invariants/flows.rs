//! I-19: once a peer has sent an in-dialog request on another connection, the node sends its requests there
//! (OpenSIPS/opensips#3903).

use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;
use std::sync::Arc;
use std::time::Duration;

use cluster::{LiveCall, State};
use machine::Instant;

use super::{Invariant, Sent, live_number};
use crate::world::fault::Effects;
use crate::world::sip_text::{SipText, Start};

/// I-19 on the wire.
#[derive(Debug)]
pub struct NewFlow {
    effects: Arc<Effects>,
    /// The connection of a peer's last in-dialog request, and since when, by Call-ID and our address: a
    /// connection to a lost home belongs to another node.
    newest: BTreeMap<(String, IpAddr), (u64, Instant)>,
    /// The Call-IDs of our INVITEs that no callee has answered yet.
    unanswered: BTreeSet<String>,
    /// When each connection carried its first message.
    first_used: BTreeMap<u64, Instant>,
}

impl NewFlow {
    /// Skips closed connections.
    pub fn new(effects: Arc<Effects>) -> NewFlow {
        NewFlow {
            effects,
            newest: BTreeMap::new(),
            unanswered: BTreeSet::new(),
            first_used: BTreeMap::new(),
        }
    }

    /// A callee's 2xx confirms its dialog on the connection that it takes, whichever one the early dialog has used.
    fn follow_answer(&mut self, sent: &Sent<'_>, message: &SipText<'_>) {
        let is_from_peer = sent.process.node() == 0;
        if !is_from_peer && message.start == Start::Request("INVITE") && message.to_tag.is_empty() {
            self.unanswered.insert(message.call_id.to_owned());
        }
        if is_from_peer
            && message.is_final_to_invite() == Some(200)
            && self.unanswered.remove(message.call_id)
        {
            self.newest
                .remove(&(message.call_id.to_owned(), sent.to.ip()));
        }
    }

    fn on_peer_request(
        &mut self,
        at: Instant,
        (connection, ours): (u64, IpAddr),
        message: &SipText<'_>,
    ) {
        let known = self
            .newest
            .entry((message.call_id.to_owned(), ours))
            .or_insert((connection, at));
        if connection != known.0 {
            *known = (connection, at);
        }
    }

    /// Checks a node's request on a connection. Returns the connection it should have used, if another.
    fn on_node_request(
        &self,
        at: Instant,
        (connection, ours): (u64, IpAddr),
        message: &SipText<'_>,
    ) -> Option<u64> {
        let (newest, since) = *self.newest.get(&(message.call_id.to_owned(), ours))?;
        let is_older = connection < newest && !self.were_opened_together(connection, newest);
        let stale = is_older && at.since(since) > READ_WITHIN && !self.effects.is_broken(newest);
        stale.then_some(newest)
    }

    /// Whether a connection was ready only just after one that began later. A node may count either as the newer.
    fn were_opened_together(&self, earlier: u64, later: u64) -> bool {
        let used = self
            .first_used
            .get(&earlier)
            .zip(self.first_used.get(&later));
        used.is_some_and(|(earlier, later)| (*later..*later + READ_WITHIN).contains(earlier))
    }
}

/// Whether a shard has yet to hand a call over; messages for it are dropped meanwhile.
fn is_in_transit(state: &State, number: Option<u32>) -> bool {
    state.live().iter().any(|call| {
        matches!(call, LiveCall::Summary(summary) if state.shards().claimed_at(summary.home).is_some())
            && live_number(call) == number
    })
}

/// Whether another node than the sender holds a call.
fn is_forwarded(sent: &Sent<'_>, number: u32) -> bool {
    let Some(sender) = sent.node(sent.process.node()) else {
        return false;
    };
    let cluster = sender.cluster();
    cluster.read(|state| {
        state.live().iter().any(|call| {
            let holder = state.home(call.home()).and_then(|home| home.holder);
            live_number(call) == Some(number) && holder.is_some_and(|node| node != cluster.node())
        })
    })
}

impl Invariant for NewFlow {
    fn sent(&mut self, sent: &Sent<'_>) -> Option<String> {
        let connection = sent.connection?;
        let message = sent.message?;
        self.first_used.entry(connection).or_insert(sent.at);
        self.follow_answer(sent, &message);
        let Start::Request(method) = message.start else {
            return None;
        };
        if message.to_tag.is_empty() || matches!(method, "ACK" | "CANCEL") {
            return None;
        }
        if sent.process.node() == 0 {
            if !sent.nodes.iter().any(|node| {
                node.cluster()
                    .read(|state| is_in_transit(state, message.number))
            }) {
                self.on_peer_request(sent.at, (connection, sent.to.ip()), &message);
            }
            return None;
        }
        let newest = self.on_node_request(sent.at, (connection, sent.from.ip()), &message)?;
        let node = sent.process.node();
        let number = message.number.unwrap_or_default();
        let (_, since) = *self
            .newest
            .get(&(message.call_id.to_owned(), sent.from.ip()))?;
        let was_held = self.effects.was_unavailable_at(node, since)
            && self.effects.was_unavailable_at(node, sent.at - READ_WITHIN);
        let detail = if was_held {
            "; the request had waited for a lease"
        } else if is_forwarded(sent, number) {
            "; it sends for another node's call"
        } else {
            ""
        };
        Some(format!(
            "call #{number}: node {node} sends {method} to {} on connection {connection}, and {newest} is newer{detail}",
            sent.to
        ))
    }
}

/// Time for a node to read a message that was sent.
const READ_WITHIN: Duration = Duration::from_millis(50);

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn i19_a_request_on_an_older_connection_is_found_unless_the_newer_is_over() {
        let bye = SipText::sample(Start::Request("BYE"), (2, "BYE"));
        let mut flows = NewFlow::new(Arc::default());
        let home = IpAddr::from([10, 0, 9, 1]);
        let at = |ms| Instant::ZERO + Duration::from_millis(ms);
        let other = IpAddr::from([10, 0, 9, 2]);
        let newer = |flows: &mut NewFlow, ms, flow| flows.on_node_request(at(ms), flow, &bye);
        assert_eq!(newer(&mut flows, 0, (1, home)), None, "no request yet");
        flows.on_peer_request(at(0), (2, home), &bye);
        assert_eq!(newer(&mut flows, 10, (1, home)), None, "not read yet");
        assert_eq!(newer(&mut flows, 100, (1, home)), Some(2));
        assert_eq!(newer(&mut flows, 100, (2, home)), None);
        assert_eq!(newer(&mut flows, 100, (1, other)), None, "another home");
        flows.effects.record_disconnect(2);
        assert_eq!(newer(&mut flows, 100, (1, home)), None);
    }
}
