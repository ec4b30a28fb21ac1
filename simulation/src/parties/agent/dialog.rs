//! A dialog of an agent (RFC 3261 §12), or one of its transactions outside a dialog.

use std::collections::BTreeSet;
use std::net::SocketAddr;

use super::audio::Audio;
use super::link::Remote;
use super::message::Message;
use super::text::Text;

/// The messages and the state of one Call-ID.
pub struct Dialog {
    /// Every message that it has received, without retransmissions.
    pub received: Vec<Message>,
    /// The number of them that the script has taken.
    pub taken: usize,
    /// Its requests that got no response, and its responses that got no ACK.
    pub timed_out: Vec<Message>,
    /// Whether the ACK of a refusal has come.
    pub is_refusal_acknowledged: bool,
    /// Whether a 100 has come.
    pub is_trying: bool,
    /// Whether it has responded to a second challenge.
    pub(super) has_renewed_nonce: bool,
    /// The branch of the INVITE that it has given up with its connection.
    pub(super) given_up: Option<String>,
    /// Its media.
    pub audio: Audio,
    call_id: String,
    local: String,
    remote: String,
    target: String,
    next_hop: Remote,
    cseq: u32,
    remote_cseq: u32,
    /// Every request that it has sent.
    sent: Vec<Message>,
    /// The CSeq fields of those that have a final response.
    completed: BTreeSet<String>,
    /// Requests that the script has taken and that have no final response yet.
    open: Vec<Message>,
}

impl Dialog {
    pub(super) fn new(
        call_id: String,
        [local, remote]: [String; 2],
        target: String,
        next_hop: Remote,
        audio: Audio,
    ) -> Dialog {
        Dialog {
            received: Vec::new(),
            taken: 0,
            timed_out: Vec::new(),
            is_refusal_acknowledged: false,
            is_trying: false,
            has_renewed_nonce: false,
            given_up: None,
            audio,
            call_id,
            local,
            remote,
            target,
            next_hop,
            cseq: 0,
            remote_cseq: 0,
            sent: Vec::new(),
            completed: BTreeSet::new(),
            open: Vec::new(),
        }
    }

    /// Its Call-ID.
    pub fn call_id(&self) -> &str {
        &self.call_id
    }

    /// The CSeq number of its last request.
    pub const fn cseq(&self) -> u32 {
        self.cseq
    }

    /// Skips this many CSeq numbers.
    pub const fn skip_cseq(&mut self, count: u32) {
        self.cseq += count;
    }

    /// Appends a text to its own tag, before its first response.
    pub fn extend_tag(&mut self, text: &str) {
        self.local += text;
    }

    /// The next hop of its requests.
    pub const fn next_hop(&self) -> SocketAddr {
        self.next_hop.address
    }

    /// Sends its further requests to another server.
    pub const fn set_next_hop(&mut self, address: SocketAddr) {
        self.next_hop.address = address;
    }

    /// The value of a Replaces that names this dialog to its other side (RFC 3891 §6.1).
    pub fn replaces(&self) -> String {
        let [to, from] = [&self.remote, &self.local]
            .map(|field| field.split_once(";tag=").unwrap_or_default().1);
        format!("{};to-tag={to};from-tag={from}", self.call_id)
    }

    /// Takes the next received message. A request is then open until its final response.
    pub fn take(&mut self) -> Option<Message> {
        let message = self.received.get(self.taken)?.clone();
        self.taken += 1;
        if message.status().is_none() && message.name() != "ACK" {
            self.open.push(message.clone());
        }
        Some(message)
    }

    /// Whether a response is for the last request of its method.
    pub fn is_current(&self, response: &Message) -> bool {
        self.last_sent(response.cseq().1)
            .is_some_and(|request| request.cseq() == response.cseq())
    }

    pub(super) const fn is_mapped(&self) -> bool {
        self.next_hop.is_mapped
    }

    /// The request with which the other side has begun it.
    pub(super) fn initial_request(&self) -> Option<&Message> {
        self.received
            .first()
            .filter(|first| !first.is_response() && !first.has_to_tag())
    }

    pub(super) fn has_remote_tag(&self) -> bool {
        self.remote.contains(";tag=")
    }

    pub(super) fn request(&mut self, method: &str, via: String, contact: String) -> Text {
        let number = match (method, self.last_sent("INVITE")) {
            ("CANCEL", Some(invite)) => {
                return Text::hop_by_hop("CANCEL", invite, invite.header("To"));
            }
            ("ACK", Some(invite)) => invite.cseq().0,
            _ => self.cseq + 1,
        };
        let mut text = Text::new(format!("{method} {} SIP/2.0", self.target));
        text.extend([via, "Max-Forwards: 70".to_owned()]);
        text.extend([
            format!("From: {}", self.local),
            format!("To: {}", self.remote),
        ]);
        text.extend([
            format!("Call-ID: {}", self.call_id),
            format!("CSeq: {number} {method}"),
        ]);
        if !["ACK", "BYE"].contains(&method) {
            text.extend([contact]);
        }
        if method == "INVITE" {
            text.set_body(&self.audio.offer());
        }
        text
    }

    /// Gives up its INVITE and its early dialog. Returns that INVITE for another server, with its old credentials.
    pub(super) fn restart(&mut self, server: SocketAddr, via: &str) -> Text {
        let first = self.last_sent("INVITE").expect("it has called").clone();
        self.given_up = Some(first.branch().to_owned());
        self.has_renewed_nonce = false;
        first.header("To").clone_into(&mut self.remote);
        first.uri().clone_into(&mut self.target);
        self.next_hop.address = server;
        self.next_hop.connection = None;
        let mut second = Text::of(&first);
        second.set(via);
        second.set(&format!("CSeq: {} INVITE", self.cseq + 1));
        second
    }

    /// Whether a response is for an INVITE that it has given up.
    pub(super) fn has_given_up(&self, response: &Message) -> bool {
        self.given_up.as_deref() == Some(response.branch())
    }

    /// Whether it has cancelled its INVITE.
    pub(super) fn has_cancelled(&self) -> bool {
        self.last_sent("CANCEL").is_some()
    }

    pub(super) fn response(&mut self, status: u16, contact: String) -> Text {
        let request = self
            .open
            .last()
            .expect("the script has taken a request that is still open");
        let to = if status == 100 || request.has_to_tag() {
            request.header("To")
        } else {
            &self.local
        };
        let mut text = Text::response(status, request, to);
        if may_offer(request) && (101..300).contains(&status) {
            text.extend([contact]);
            match request.body() {
                "" if request.name() == "UPDATE" => {}
                _ if status < 200 => {}
                "" => text.set_body(&self.audio.offer()),
                _ => text.set_body(&self.audio.answer(request)),
            }
        }
        text
    }

    /// Returns the message with its destination, and the received message that it replies to.
    pub(super) fn record_sent(&mut self, text: &Text) -> (Message, Option<Message>) {
        let mut message = Message {
            text: text.to_string(),
            hop: self.next_hop,
        };
        if let Some(status) = message.status() {
            let request = self.open.last().expect("a response has a request").clone();
            message.hop = request.hop;
            if may_offer(&request) && (200..300).contains(&status) {
                self.audio.learn(&request);
            }
            if status >= 200 {
                self.open.pop();
            }
            return (message, Some(request));
        }
        self.cseq = self.cseq.max(message.cseq().0);
        if self.sent.is_empty() && self.received.is_empty() {
            message.header("From").clone_into(&mut self.local);
            message.header("To").clone_into(&mut self.remote);
        }
        self.sent.push(message.clone());
        let is_acknowledged = |response: &&Message| {
            message.name() == "ACK"
                && response.status() == Some(200)
                && response.cseq() == (message.cseq().0, "INVITE")
        };
        let acknowledged = self.received.iter().rfind(is_acknowledged).cloned();
        (message, acknowledged)
    }

    /// A retransmission may have come over a new connection, which then gets the response.
    pub(super) fn follow_retransmission(&mut self, request: &Message) {
        for open in self
            .open
            .iter_mut()
            .filter(|open| open.text == request.text)
        {
            open.hop = request.hop;
        }
    }

    pub(super) fn receive_request(&mut self, request: Message) {
        if may_offer(&request) && request.cseq().0 >= self.remote_cseq {
            self.remote_cseq = request.cseq().0;
            self.retarget(&request);
        }
        // The ACK of a refusal has the branch of its INVITE (§17.1.1.3).
        let is_own_invite = |invite: &Message| {
            invite.name() == "INVITE" && invite.header("Via") == request.header("Via")
        };
        if request.name() == "ACK" && self.received.iter().any(is_own_invite) {
            self.is_refusal_acknowledged = true;
            return;
        }
        // A later offer applies once it is accepted (§14.2).
        if !may_offer(&request) || self.received.is_empty() {
            self.audio.learn(&request);
        }
        self.received.push(request);
    }

    pub(super) fn receive_response(&mut self, status: u16, response: Message) {
        if status == 100 {
            self.is_trying = true;
            return;
        }
        if status < 300 && !self.completed.contains(response.header("CSeq")) {
            if response.cseq().1 == "INVITE" && response.has_to_tag() {
                response.header("To").clone_into(&mut self.remote);
                self.retarget(&response);
            }
            self.audio.learn(&response);
        }
        if status >= 200 {
            self.complete(&response);
        }
        self.received.push(response);
    }

    /// Notes a final response. Returns whether it is the first for its request.
    pub(super) fn complete(&mut self, response: &Message) -> bool {
        self.completed.insert(response.header("CSeq").to_owned())
    }

    pub(super) fn request_of(&self, response: &Message) -> Option<&Message> {
        self.sent
            .iter()
            .rfind(|request| request.cseq() == response.cseq())
    }

    fn last_sent(&self, method: &str) -> Option<&Message> {
        self.sent.iter().rfind(|request| request.name() == method)
    }

    /// Takes the remote target from a message's Contact (§12.2).
    fn retarget(&mut self, message: &Message) {
        let contact = message.uri_in("Contact");
        if contact.is_empty() {
            return;
        }
        let host = contact.rsplit('@').next().unwrap_or_default();
        let host = host.trim_start_matches("sips:").trim_start_matches("sip:");
        let port = if contact.starts_with("sips:") || contact.contains("transport=tls") {
            5061
        } else {
            5060
        };
        let host = host.split(';').next().unwrap_or_default();
        let address = host
            .parse()
            .or_else(|_| format!("{host}:{port}").parse())
            .ok();
        contact.clone_into(&mut self.target);
        self.next_hop = Remote {
            address: address.unwrap_or(message.hop.address),
            connection: message.hop.connection,
            ..self.next_hop
        };
    }
}

fn may_offer(request: &Message) -> bool {
    ["INVITE", "UPDATE"].contains(&request.name())
}
