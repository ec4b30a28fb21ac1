//! I-54: one use of a nonce admits one call (RFC 7616 §3.4). An eavesdropper in the callers' network copies their
//! INVITEs. Once one is admitted, it replays the credentials to another node, which may not know of the call yet.

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::sync::Arc;

use bytes::Bytes;
use machine::Instant;

use crate::world::network::{Hop, Wire};
use crate::world::plan::variety::Variety;
use crate::world::plan::{self, Plan};
use crate::world::process::Process;
use crate::world::sip_text::{SipText, Start, header};

/// The captured INVITEs, and the nodes to replay them to.
pub(crate) struct Eavesdropper {
    wire: Arc<Wire>,
    nodes: u64,
    variety: Variety,
    /// Its copy of each INVITE with credentials, by its call and its CSeq; none once it is sent.
    copies: BTreeMap<(u32, u32), Option<Bytes>>,
}

impl Eavesdropper {
    pub(crate) fn new(plan: &Plan, wire: Arc<Wire>) -> Eavesdropper {
        Eavesdropper {
            wire,
            nodes: plan.nodes,
            variety: plan.variety,
            copies: BTreeMap::new(),
        }
    }

    /// Whether a message is its own, or for it. Those belong to no call of the plan.
    pub(crate) fn is_party(hop: Hop) -> bool {
        hop.from == address() || hop.to == address()
    }

    /// Observes a message sent by a node or a peer, and returns the violation, if any.
    pub(crate) fn observe(
        &mut self,
        at: Instant,
        sender: u64,
        hop: Hop,
        (message, bytes): (&SipText<'_>, &[u8]),
    ) -> Option<String> {
        // An emergency call is admitted regardless of its credentials (I-27).
        let number = message
            .number
            .filter(|number| !self.variety.is_emergency(*number) && message.cseq.1 == "INVITE")?;
        match message.start {
            Start::Response(..300) if hop.to == address() => {
                return Some(format!("node {sender} lets in a copy of call #{number}"));
            }
            Start::Response(..300) if plan::is_caller(hop.to.ip()) => {
                let copy = self.copies.get_mut(&(number, message.cseq.0))?.take()?;
                let other = (sender + u64::from(number) % self.nodes.saturating_sub(1).max(1))
                    % self.nodes
                    + 1;
                let wire = self.wire.clone();
                let server = plan::sip_of(plan::node(other));
                self.wire.schedule(
                    at,
                    Box::new(move || wire.send(&Process::of_peers(), address(), server, copy)),
                );
            }
            Start::Request(_) if plan::is_caller(hop.from.ip()) && hop.from != address() => {
                self.copies
                    .entry((number, message.cseq.0))
                    .or_insert_with(|| copy_of(number, bytes));
            }
            Start::Request(_) | Start::Response(_) => {}
        }
        None
    }
}

/// Another call with the same Request-URI and credentials.
fn copy_of(number: u32, invite: &[u8]) -> Option<Bytes> {
    let credentials = header(invite, "Proxy-Authorization")?;
    let to = header(invite, "To")?;
    let from = address();
    let request = std::str::from_utf8(invite).ok()?.lines().next()?;
    let copy = format!(
        "{request}\r\nVia: SIP/2.0/UDP {from};branch=z9hG4bKcopy{number}\r\nMax-Forwards: 70\r\n\
         From: <sip:+31201234567@{from}>;tag=copy\r\nTo: {to}\r\nCall-ID: copy-{number}\r\nCSeq: 1 INVITE\r\n\
         Contact: <sip:copy@{from}>\r\nProxy-Authorization: {credentials}\r\nContent-Length: 0\r\n\r\n"
    );
    Some(copy.into())
}

fn address() -> SocketAddr {
    plan::caller(65)
}
