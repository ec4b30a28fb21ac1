//! I-83: when all calls are over, no peer has a dialog or a transaction left. It is read from the messages alone, so it
//! is the same for plain callers, telephones and recorders.
//!
//! What is sent to a lost address never arrives, so this follows the legs at floating homes, in worlds in which one node
//! fails at a time and the network loses nothing.

use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;
use std::sync::Arc;

use machine::Instant;

use super::{Invariant, Sent, View};
use crate::world::World;
use crate::world::fault::{Effects, storm_start};
use crate::world::plan::numbers::conversation_of;
use crate::world::plan::{Plan, cuts, device_name, node_at};
use crate::world::sip_text::{SipText, Start};

struct NothingLeftOpen {
    /// The legs of all peers, by address and Call-ID.
    legs: BTreeMap<(IpAddr, String), Leg>,
    effects: Arc<Effects>,
    spreads: bool,
}

#[derive(Default)]
struct Leg {
    number: Option<u32>,
    uses_fixed_home: bool,
    /// The node that has sent a portability look-up, and when.
    asked_by: Option<(u64, Instant)>,
    /// The CSeq of the peer's last initial INVITE on a stream.
    last_invite: Option<u32>,
    /// All that was ever opened, and whether it still is. A retransmission opens nothing again.
    items: BTreeMap<Item, bool>,
    /// The items of re-INVITEs that the peer retransmits while they are open.
    retransmitted: BTreeSet<Item>,
}

#[derive(Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Item {
    /// A confirmed dialog, by the peer's tag.
    Dialog(String),
    /// A request of the peer without a final response, by its CSeq.
    Request(u32, String),
    /// An INVITE for which the peer rings.
    Ringing(u32),
    /// The peer's 2xx to an INVITE, without an ACK.
    Answer(u32),
    /// The same for another final response.
    Refusal(u32),
}

/// The check, if it applies to a plan.
pub(super) fn check(plan: &Plan, world: &World) -> Option<impl Invariant + use<>> {
    let applies = plan
        .faults
        .iter()
        .all(|fault| cuts::FAULTS.contains(&fault.kind))
        && storm_start(&plan.faults).is_none()
        && plan.outages.is_empty();
    applies.then(|| NothingLeftOpen {
        legs: BTreeMap::new(),
        effects: world.effects.clone(),
        spreads: !plan.spread.is_off(),
    })
}

impl Invariant for NothingLeftOpen {
    fn sent(&mut self, sent: &Sent<'_>) -> Option<String> {
        let message = sent.message.as_ref()?;
        let is_from_peer = sent.process.node() == 0;
        let (peer, home) = if is_from_peer {
            (sent.from, sent.to)
        } else {
            (sent.to, sent.from)
        };
        if peer.ip() == call::Flow::INTERNAL.ip() {
            return None;
        }
        let key = (peer.ip(), message.call_id.to_owned());
        let leg = self.legs.entry(key).or_default();
        leg.number = leg.number.or(message.number);
        leg.uses_fixed_home |= node_at(home.ip()).is_some();
        if sent.connection.is_none() {
            leg.note_reinvite(message, is_from_peer);
        }
        if is_from_peer && message.cseq.1 == "BYE" && self.effects.was_node_lost_near(sent.at) {
            leg.give_up_reinvites();
        }
        let has_lost_attempt =
            |number| self.effects.lost_with_fixed_home(number, sent.at).is_some();
        if is_from_peer
            && sent.connection.is_none()
            && message.is_final_to_invite() == Some(487)
            && leg.number.is_some_and(has_lost_attempt)
        {
            leg.give_up_updates();
        }
        if is_from_peer {
            leg.send(message, sent.connection.is_none());
        } else {
            leg.receive(message);
        }
        // The ACK of a late answer may be lost with the entry. Its BYE is repeated, and ends the dialog (RFC 3261 §15.1.2).
        if self.spreads
            && !is_from_peer
            && sent.connection.is_some()
            && message.start == Start::Request("BYE")
            && self.effects.was_node_lost_near(sent.at)
        {
            leg.items.retain(|item, _| !matches!(item, Item::Answer(_)));
        }
        // A look-up is in no record, so no successor knows of it. Its server's Timer H ends it (RFC 3261 §17.2.1).
        if !is_from_peer && device_name(peer.ip()).is_some_and(|name| name == "Portability") {
            leg.asked_by.get_or_insert((sent.process.node(), sent.at));
        }
        if let Some((node, at)) = leg.asked_by
            && self.effects.was_unavailable(node, at, sent.at)
        {
            leg.close(Item::Refusal(message.cseq.0));
        }
        None
    }

    fn end(&mut self, _: &View<'_>) -> Option<String> {
        let mut legs = self.legs.iter().filter(|(_, leg)| !leg.uses_fixed_home);
        legs.find_map(|((peer, _), leg)| {
            Some(format!(
                "call #{}: {peer} {}",
                leg.number?,
                leg.left().next()?
            ))
        })
    }
}

impl Leg {
    /// The peer sends a message.
    fn send(&mut self, message: &SipText<'_>, is_datagram: bool) {
        let (cseq, method) = message.cseq;
        match (message.start, method) {
            (Start::Request(_), "ACK") => {}
            (Start::Request(_), _) => {
                if method == "BYE" {
                    self.close(Item::Dialog(message.from_tag.to_owned()));
                }
                // A caller gives up an INVITE before it sends the next (RFC 3263 §4.3).
                if !is_datagram
                    && method == "INVITE"
                    && message.to_tag.is_empty()
                    && let Some(earlier) = self.last_invite.replace(cseq)
                    && earlier < cseq
                {
                    self.close(Item::Request(earlier, method.to_owned()));
                }
                // A request that is lost with its connection is not sent again (RFC 3261 §17.1.2.2), and an unknown
                // source gets no response. Both end by their timers.
                if is_datagram && !message.to_tag.is_empty() {
                    self.open(Item::Request(cseq, method.to_owned()));
                }
            }
            (Start::Response(..200), "INVITE") => self.open(Item::Ringing(cseq)),
            (Start::Response(status), "INVITE") => {
                self.close(Item::Ringing(cseq));
                if status < 300 {
                    self.open(Item::Dialog(message.to_tag.to_owned()));
                    self.open(Item::Answer(cseq));
                } else if is_datagram {
                    // Over a connection it is not retransmitted (§17.2.1), so no successor can acknowledge it.
                    self.open(Item::Refusal(cseq));
                }
            }
            // The 487 follows the INVITE's connection, so it never leaves if that has ended. I-44 asks a conversation's
            // telephone itself whether it has answered instead.
            (Start::Response(200), "CANCEL")
                if !is_datagram && self.number.and_then(conversation_of).is_some() =>
            {
                self.close(Item::Ringing(cseq))
            }
            (Start::Response(200..), "BYE") => self.close(Item::Dialog(message.to_tag.to_owned())),
            (Start::Response(_), _) => {}
        }
    }

    /// A node sends a message to the peer.
    fn receive(&mut self, message: &SipText<'_>) {
        let (cseq, method) = message.cseq;
        let request = Item::Request(cseq, method.to_owned());
        match message.start {
            Start::Request("ACK") => {
                self.close(Item::Answer(cseq));
                self.close(Item::Refusal(cseq));
            }
            // The telephones stop retransmitting a response when a later INVITE arrives.
            Start::Request("INVITE") => {
                for (item, is_open) in &mut self.items {
                    if let Item::Answer(earlier) | Item::Refusal(earlier) = item
                        && *earlier < cseq
                    {
                        *is_open = false;
                    }
                }
            }
            Start::Request(_) => {}
            // From now on an INVITE has no timer (§17.1.1.2).
            Start::Response(..200) => self.open(request),
            Start::Response(status) => {
                self.close(request);
                if status < 300 && method == "INVITE" {
                    self.open(Item::Dialog(message.from_tag.to_owned()));
                }
            }
        }
    }

    /// Notes what the peer retransmits after this datagram.
    fn note_reinvite(&mut self, message: &SipText<'_>, is_from_peer: bool) {
        let (cseq, method) = message.cseq;
        let request = || Item::Request(cseq, method.to_owned());
        match message.start {
            Start::Request("INVITE") if !message.to_tag.is_empty() => {
                self.retransmitted.insert(if is_from_peer {
                    request()
                } else {
                    Item::Answer(cseq)
                });
            }
            Start::Response(..200) if !is_from_peer => {
                self.retransmitted.remove(&request());
            }
            _ => {}
        }
    }

    /// A peer may stop retransmitting when its dialog ends, so that no successor gets a copy. A later copy opens its item
    /// again.
    fn give_up_reinvites(&mut self) {
        for item in std::mem::take(&mut self.retransmitted) {
            if self.items.get(&item) == Some(&true) {
                self.items.remove(&item);
            }
        }
    }

    /// The same for the UPDATE of an early dialog that has gone to the lost node of a spread call.
    fn give_up_updates(&mut self) {
        let is_update =
            |item: &Item| matches!(item, Item::Request(_, method) if method == "UPDATE");
        self.items
            .retain(|item, is_open| !(*is_open && is_update(item)));
    }

    fn open(&mut self, item: Item) {
        self.items.entry(item).or_insert(true);
    }

    fn close(&mut self, item: Item) {
        self.items.insert(item, false);
    }

    /// Describes the items that are still open.
    fn left(&self) -> impl Iterator<Item = String> {
        let open = self.items.iter().filter(|(_, is_open)| **is_open);
        open.map(|(item, _)| match item {
            Item::Dialog(_) if self.items.keys().next() != Some(item) => {
                "has a second fork without a BYE".to_owned()
            }
            Item::Dialog(_) => "has a dialog without a BYE".to_owned(),
            Item::Request(_, method) => format!("has no final response to its {method}"),
            Item::Ringing(_) => "still rings".to_owned(),
            Item::Answer(_) => "has no ACK for its 2xx".to_owned(),
            Item::Refusal(_) => "has no ACK for its refusal".to_owned(),
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// `>` is a datagram of the peer, `<` one of a node.
    fn check(messages: &str, expected: Option<&str>) {
        let mut leg = Leg::default();
        for word in messages.split(' ') {
            let (direction, name) = word.split_at(1);
            let (start, method) = match name.split_once('/') {
                Some((status, method)) => (Start::Response(status.parse().unwrap()), method),
                None => (Start::Request(name), name),
            };
            let message = SipText {
                from_tag: "t",
                ..SipText::sample(start, (1, method))
            };
            match direction {
                ">" => leg.send(&message, true),
                _ => leg.receive(&message),
            }
        }
        assert_eq!(leg.left().next().as_deref(), expected, "{messages}");
    }

    #[test]
    fn each_dialog_and_transaction_needs_its_end() {
        check(">INVITE <200/INVITE >ACK >BYE <200/BYE <200/INVITE", None);
        check("<INVITE >180/INVITE >487/INVITE <ACK", None);
        check(">200/INVITE <ACK <BYE", Some("has a dialog without a BYE"));
        check("<180/INVITE", Some("has no final response to its INVITE"));
        check("<200/INVITE >BYE", Some("has no final response to its BYE"));
        check("<INVITE >180/INVITE", Some("still rings"));
        check(">486/INVITE", Some("has no ACK for its refusal"));
        check(
            ">200/INVITE <INVITE >BYE <200/BYE",
            Some("has no ACK for its 2xx"),
        );
    }
}
