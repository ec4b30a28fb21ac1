//! I-43: each message goes to the right next hop (RFC 3261 §12.2.1.1, §18.2.2; RFC 3581): an in-dialog request by its
//! route set to its target, a response by its Via. Uses the peers' implementation of the rules, not the node's.

use std::collections::{BTreeMap, BTreeSet};
use std::net::{IpAddr, SocketAddr};
use std::sync::Arc;
use std::time::Duration;

use machine::Instant;
use peer::hop::{Hop, of_response};
use peer::{Message, Method, Start};

use super::{Invariant, Sent};
use crate::parties::agent::MAPPED_PORT;
use crate::world::fault::Effects;

/// I-43 on the wire, for datagrams only: a connection has a fixed destination.
#[derive(Debug)]
pub struct RightNextHop {
    effects: Arc<Effects>,
    /// The top Via and the source of each request of a peer, by its branch and the peer's address.
    requests: BTreeMap<(String, IpAddr), (String, SocketAddr)>,
    /// The peers' remote targets and route sets, by Call-ID and peer tag.
    dialogs: BTreeMap<(String, String), RemoteState>,
    /// Branches of the nodes' requests: a retransmission keeps its destination.
    sent: BTreeSet<String>,
    /// Dialogs that a node initiated: the peer's first response gives its target and routes.
    opened: BTreeSet<String>,
}

/// A peer's remote target and route set in a dialog.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
struct RemoteState {
    target: String,
    routes: Vec<String>,
    /// The previous target, and when it was replaced.
    before: Option<(String, Instant)>,
    /// A requested new target and the CSeq of that request; it applies once the request is accepted.
    pending_target: Option<(u32, String)>,
    /// Behind NAT, its public address, which gets the requests for its private one.
    mapping: Option<SocketAddr>,
}

impl RemoteState {
    fn set_target(&mut self, at: Instant, target: &str) {
        if self.target != target && !self.target.is_empty() {
            self.before = Some((std::mem::take(&mut self.target), at));
        }
        target.clone_into(&mut self.target);
    }

    /// Checks a request sent to `to` with these routes, and returns the violation, if any.
    fn check_request(
        &self,
        at: Instant,
        to: SocketAddr,
        uri: &str,
        routes: &[String],
    ) -> Option<String> {
        let recent = self
            .before
            .as_ref()
            .filter(|(_, until)| at.since(*until) < COMMITTED_WITHIN);
        let pending_target = self.pending_target.as_ref().map(|(_, target)| target);
        let targets = recent
            .map(|(target, _)| target)
            .into_iter()
            .chain(pending_target)
            .chain([&self.target]);
        let hops: Vec<Hop> = targets
            .map(|target| Hop::of(target, &self.routes))
            .collect();
        let fits = |hop: &Hop| {
            self.mapping.or(hop.to) == Some(to) && hop.uri == uri && hop.routes == routes
        };
        if hops.iter().any(fits) {
            return None;
        }
        let Hop {
            uri: expected,
            to: address,
            routes: by,
        } = hops.last()?;
        let address = self
            .mapping
            .or(*address)
            .map(|address| address.to_string())
            .unwrap_or_default();
        Some(format!(
            "for {uri} by {routes:?} goes to {to}; due is {address} for {expected} by {by:?}"
        ))
    }
}

impl RightNextHop {
    /// Skips calls whose bytes the network corrupted.
    pub fn new(effects: Arc<Effects>) -> RightNextHop {
        RightNextHop {
            effects,
            requests: BTreeMap::new(),
            dialogs: BTreeMap::new(),
            sent: BTreeSet::new(),
            opened: BTreeSet::new(),
        }
    }

    /// Observes a message from a peer.
    fn on_peer_message(&mut self, at: Instant, from: SocketAddr, message: &Message) {
        let id = &message.call_id;
        let sets_target = matches!(message.cseq.1, Method::Invite | Method::Update);
        let (tag, routes) = match message.start {
            Start::Request(..) => {
                let via = message.vias.first().cloned().unwrap_or_default();
                self.requests
                    .insert((message.branch.clone(), from.ip()), (via, from));
                (&message.from_tag, message.record_routes.clone())
            }
            // RFC 3261 §12.1.2: in reverse.
            Start::Response(101..300) => (
                &message.to_tag,
                message.record_routes.iter().rev().cloned().collect(),
            ),
            Start::Response(_) => return,
        };
        if !sets_target {
            return;
        }
        let Some(target) = message.contact.as_deref() else {
            return;
        };
        let is_mid_dialog = match message.status() {
            None => !message.to_tag.is_empty(),
            Some(_) => !self.opened.contains(id),
        };
        let key = (id.clone(), tag.clone());
        // rsip does not parse a header name that is followed by a space, so a dialog that began with one is unknown.
        if is_mid_dialog && !self.dialogs.contains_key(&key) {
            return;
        }
        let remote = self.dialogs.entry(key).or_default();
        remote.mapping = (from.port() == MAPPED_PORT).then_some(from);
        // Later requests and their answers change the target alone (§12.2).
        if remote.target.is_empty() {
            remote.routes = routes;
        }
        if is_mid_dialog && message.status().is_none() {
            remote.pending_target = Some((message.cseq.0, target.to_owned()));
        } else {
            remote.set_target(at, target);
        }
    }

    /// Checks a message from a node.
    fn on_node_message(
        &mut self,
        at: Instant,
        to: SocketAddr,
        message: &Message,
    ) -> Option<String> {
        match &message.start {
            Start::Response(status) => {
                let key = (message.call_id.clone(), message.from_tag.clone());
                if *status >= 200
                    && let Some(remote) = self.dialogs.get_mut(&key)
                    && let Some((_, target)) = remote
                        .pending_target
                        .take_if(|(cseq, _)| *cseq == message.cseq.0)
                    && *status < 300
                {
                    remote.set_target(at, &target);
                }
                let (via, source) = self.requests.get(&(message.branch.clone(), to.ip()))?;
                let expected = of_response(via, *source)?;
                (expected != to).then(|| {
                    format!(
                        "{status} to {} goes to {to}; due is {expected}",
                        message.cseq.1.as_str()
                    )
                })
            }
            Start::Request(method, uri) => {
                if message.to_tag.is_empty() {
                    self.opened.insert(message.call_id.clone());
                }
                // Retransmissions, and requests of an INVITE's own transaction, keep the original destination.
                if !self.sent.insert(message.branch.clone()) || message.to_tag.is_empty() {
                    return None;
                }
                let remote = self
                    .dialogs
                    .get(&(message.call_id.clone(), message.to_tag.clone()))?;
                remote
                    .check_request(at, to, uri, &message.routes)
                    .map(|found| format!("{} {found}", method.as_str()))
            }
        }
    }
}

impl Invariant for RightNextHop {
    fn sent(&mut self, sent: &Sent<'_>) -> Option<String> {
        if sent.connection.is_some() {
            return None;
        }
        let message = sent.message?;
        let number = message
            .number
            .filter(|number| !self.effects.is_corrupted(*number))?;
        let message = Message::read(sent.bytes).ok()?;
        if sent.process.node() == 0 {
            self.on_peer_message(sent.at, sent.from, &message);
            return None;
        }
        self.on_node_message(sent.at, sent.to, &message)
            .map(|found| format!("call #{number}: {found}"))
    }
}

/// Time for a node to receive and commit a peer's new target.
const COMMITTED_WITHIN: Duration = Duration::from_secs(1);

#[cfg(test)]
mod tests {
    use super::*;

    fn at(text: &str) -> SocketAddr {
        text.parse().expect("literal")
    }

    fn message(first: &str, port: u16, lines: &str) -> Message {
        let text = format!(
            "{first}\r\nVia: SIP/2.0/UDP 10.0.2.1:{port};branch=z9hG4bK{port}\r\nFrom: <sip:a@x>;tag=n\r\n\
             To: <sip:b@x>;tag=p\r\nCall-ID: c\r\n{lines}Content-Length: 0\r\n\r\n"
        );
        Message::read(text.as_bytes()).expect("valid")
    }

    #[test]
    fn i43_a_message_that_ignores_the_route_or_the_via_is_found() {
        let mut invariant = RightNextHop::new(Arc::default());
        let now = Instant::ZERO;
        let peer = at("10.0.2.1:5064");
        let mut first = message("INVITE sip:b@x SIP/2.0", 9, "CSeq: 1 INVITE\r\n");
        first.to_tag.clear();
        assert_eq!(invariant.on_node_message(now, peer, &first), None);
        let lines = "CSeq: 1 INVITE\r\nContact: <sip:b@10.0.2.1:5060>\r\nRecord-Route: <sip:10.0.2.1:5062;lr>\r\n";
        invariant.on_peer_message(now, peer, &message("SIP/2.0 200 OK", 1, lines));
        let route = "CSeq: 2 BYE\r\nRoute: <sip:10.0.2.1:5062;lr>\r\n";
        let bye = |branch, lines| message("BYE sip:b@10.0.2.1:5060 SIP/2.0", branch, lines);
        for (to, request, is_found, why) in [
            ("10.0.2.1:5062", bye(2, route), false, "by the proxy"),
            ("10.0.2.1:5060", bye(3, route), true, "past the proxy"),
            ("10.0.2.1:5062", bye(4, "CSeq: 2 BYE\r\n"), true, "no route"),
        ] {
            let found = invariant.on_node_message(now, at(to), &request);
            assert_eq!(found.is_some(), is_found, "{why}");
        }
        invariant.on_peer_message(
            now,
            peer,
            &message("BYE sip:n@10.0.9.1 SIP/2.0", 5060, "CSeq: 2 BYE\r\n"),
        );
        let ok = message("SIP/2.0 200 OK", 5060, "CSeq: 2 BYE\r\n");
        assert_eq!(
            invariant.on_node_message(now, at("10.0.2.1:5060"), &ok),
            None
        );
        assert!(
            invariant.on_node_message(now, peer, &ok).is_some(),
            "to where it came from, without rport"
        );
    }

    #[test]
    fn i43_a_new_remote_target_applies_after_a_delay() {
        let mut remote = RemoteState::default();
        let later = Instant::ZERO + COMMITTED_WITHIN;
        remote.set_target(Instant::ZERO, "sip:b@10.0.2.1:5060");
        remote.set_target(Instant::ZERO, "sip:b@10.0.2.1:5066");
        let goes = |at, port: u16| {
            remote
                .check_request(
                    at,
                    ([10, 0, 2, 1], port).into(),
                    &format!("sip:b@10.0.2.1:{port}"),
                    &[],
                )
                .is_none()
        };
        assert!(goes(Instant::ZERO, 5060) && goes(Instant::ZERO, 5066));
        assert!(goes(later, 5066) && !goes(later, 5060));
    }
}
