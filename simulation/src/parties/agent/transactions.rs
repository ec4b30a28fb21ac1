//! Retransmissions of an agent, sent and received (RFC 3261 §17). As in real stacks, a request over a stream is sent
//! once, even if its connection is lost.

use std::collections::BTreeMap;
use std::time::Duration;

use machine::Instant;

use super::link::Link;
use super::message::Message;

/// What an agent does with the copy of an INVITE, which may arrive on another connection.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum InviteCopies {
    /// The last response is repeated there, and later ones go there too.
    #[default]
    Followed,
    /// The last response is repeated there. Later ones go to the source of the first INVITE, as in Sofia-SIP.
    Answered,
    /// Nothing is sent there.
    Ignored,
}

#[derive(Default)]
pub(super) struct Transactions {
    /// The received messages, each with its last reply.
    seen: BTreeMap<String, Option<Message>>,
    pending: Vec<Pending>,
    pub(super) is_persistent: bool,
}

/// A request without a final response, or a final response to an INVITE without an ACK.
struct Pending {
    message: Message,
    connection: Option<usize>,
    /// Whether it is an INVITE that has got a provisional response.
    is_proceeding: bool,
    next: Instant,
    interval: Duration,
    end: Instant,
}

impl Transactions {
    pub(super) fn send(&mut self, now: Instant, link: &mut Link, message: Message) {
        let connection = link.send(message.hop, &message.text);
        let expects_reply = match message.status() {
            Some(status) => status >= 200 && message.cseq().1 == "INVITE",
            None => message.name() != "ACK",
        };
        if expects_reply {
            let end = now + T1 * 64;
            self.pending.push(Pending {
                message,
                connection,
                is_proceeding: false,
                next: now + T1,
                interval: T1,
                end,
            });
        }
    }

    /// Retransmits what is due. Returns the messages that have timed out.
    pub(super) fn poll(&mut self, now: Instant, link: &mut Link) -> Vec<Message> {
        if self.is_persistent {
            self.repeat_requests(now, link);
        }
        let expired = self
            .pending
            .extract_if(.., |pending| pending.end <= now && !pending.is_proceeding);
        let expired: Vec<Message> = expired.map(|pending| pending.message).collect();
        // The transaction of a response that was never acknowledged is over, and does not repeat it (§17.2.1).
        for response in expired.iter().filter(|message| message.is_response()) {
            for reply in self.seen.values_mut() {
                if reply
                    .as_ref()
                    .is_some_and(|reply| reply.text == response.text)
                {
                    *reply = None;
                }
            }
        }
        for pending in self
            .pending
            .iter_mut()
            .filter(|pending| pending.next <= now && now < pending.end)
        {
            pending.interval = (pending.interval * 2).min(T2);
            pending.next = now + pending.interval;
            let is_repeated = match pending.connection {
                _ if pending.message.is_response() => true,
                _ if pending.is_proceeding && pending.message.has_to_tag() => false,
                Some(_) => false,
                None => !pending.is_proceeding,
            };
            if is_repeated {
                pending.connection = link.send(pending.message.hop, &pending.message.text);
            }
        }
        expired
    }

    /// Repeats each request at intervals of T1, and postpones its timeout.
    fn repeat_requests(&mut self, now: Instant, link: &mut Link) {
        for pending in &mut self.pending {
            if pending.next <= now && !pending.message.is_response() {
                pending.next = now + T1;
                pending.end = now + T1 * 64;
                link.send(pending.message.hop, &pending.message.text);
            }
        }
    }

    /// The initial INVITEs whose connection has closed before their final response.
    pub(super) fn lost_invites(&self, link: &Link) -> Vec<Message> {
        let is_lost = |pending: &&Pending| {
            pending.message.name() == "INVITE"
                && !pending.message.has_to_tag()
                && pending
                    .connection
                    .is_some_and(|connection| !link.is_open(connection))
        };
        let lost = self.pending.iter().filter(is_lost);
        lost.map(|pending| pending.message.clone()).collect()
    }

    /// Ends the retransmissions of a dialog.
    pub(super) fn forget(&mut self, call_id: &str) {
        self.pending
            .retain(|pending| pending.message.header("Call-ID") != call_id);
    }

    /// Returns whether a message is a retransmission, and repeats its reply if so.
    pub(super) fn absorb(
        &mut self,
        link: &mut Link,
        message: &Message,
        copies: InviteCopies,
    ) -> bool {
        let key = key(message);
        let Some(reply) = self.seen.get(&key) else {
            self.seen.insert(key, None);
            return false;
        };
        if let Some(reply) = reply
            && copies != InviteCopies::Ignored
        {
            link.send(message.hop, &reply.text);
        }
        true
    }

    pub(super) fn set_reply(&mut self, received: &Message, reply: Message) {
        self.seen.insert(key(received), Some(reply));
    }

    /// Ends the retransmissions that a received message replies to.
    pub(super) fn complete(&mut self, link: &mut Link, received: &Message) {
        for completed in self
            .pending
            .extract_if(.., |pending| pending.receive(received))
        {
            // The reply may have come on a connection of the other side, while ours is still being established.
            if let Some(connection) = completed.connection {
                link.withdraw(connection, &completed.message.text);
            }
        }
    }
}

impl Pending {
    /// Returns whether a received message ends its retransmissions.
    fn receive(&mut self, received: &Message) -> bool {
        let sent = &self.message;
        if sent.header("Call-ID") != received.header("Call-ID") {
            return false;
        }
        let (number, method) = received.cseq();
        match (sent.status(), received.status()) {
            (Some(_), None) if method == "ACK" => sent.cseq().0 == number,
            // A later INVITE also shows that the response has arrived.
            (Some(_), None) if method == "INVITE" => sent.cseq().0 < number,
            (None, Some(status)) if sent.cseq() == received.cseq() => {
                self.is_proceeding = method == "INVITE";
                status >= 200
            }
            _ => false,
        }
    }
}

/// The key that matches the retransmissions of a message (§17.2.3).
fn key(message: &Message) -> String {
    if message
        .status()
        .is_some_and(|status| !(200..300).contains(&status))
    {
        return message.text.clone();
    }
    [
        message.name(),
        message.branch(),
        message.header("Call-ID"),
        message.header("CSeq"),
    ]
    .join(" ")
}

/// RFC 3261 §17.1.1.1.
const T1: Duration = Duration::from_millis(500);
const T2: Duration = Duration::from_secs(4);
