//! The scriptable SIP user agent of ladders, scenarios and simulated conversations. It does not use the product's parser.
//!
//! By itself it retransmits (RFC 3261 §17), keeps dialog state (§12), and answers challenges (§22) and OPTIONS. Its script
//! takes all other messages, and decides what is sent.

mod audio;
mod dialog;
mod digest;
mod formats;
mod link;
mod message;
mod nat;
mod registrar;
mod text;
mod transactions;

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::net::{IpAddr, SocketAddr};
use std::sync::Arc;

use env::Network;
use machine::Instant;
use trunk::{Transport, Word as _};

pub use audio::{Audio, Packet, Profile};
pub use dialog::Dialog;
pub use digest::{credentials, is_authorized, is_right};
pub use formats::Format;
use link::{Link, Remote};
pub use message::Message;
pub(crate) use nat::MAPPED_PORT;
use nat::Nat;
pub use registrar::Registrar;
pub use text::Text;
pub use transactions::InviteCopies;
use transactions::Transactions;

/// A user agent at one address.
pub struct Agent {
    /// The next hop of its new requests.
    pub server: SocketAddr,
    /// The user in its From and Contact.
    pub user: String,
    /// Header fields of each of its initial INVITEs.
    pub usual: Vec<String>,
    /// A user name and its password.
    pub account: Option<(String, String)>,
    /// Methods that it answers with 200 by itself. OPTIONS is that outside a dialog, `OPTIONS in a dialog` inside.
    pub automatic: Vec<&'static str>,
    /// Whether a probe that it does not answer by itself begins a dialog. If not, it is ignored.
    pub keeps_probes: bool,
    /// What it does with the copy of an INVITE on a stream.
    pub invite_copies: InviteCopies,
    /// Whether it sends its INVITE anew if that loses its connection, as Asterisk does with a second SRV record.
    pub tries_again: bool,
    /// The media of its new dialogs.
    pub profile: Profile,
    /// The host of their media, if it is not that of its SIP.
    pub media_host: Option<IpAddr>,
    /// The ports of their media.
    pub media_ports: MediaPorts,
    /// The last OPTIONS outside a dialog.
    pub last_probe: Option<Message>,
    /// All its dialogs, also those that have ended.
    pub dialogs: Vec<Dialog>,
    /// Dialogs that others began and that the script has not taken yet.
    pub new: VecDeque<usize>,
    /// With one, it takes calls only from registered addresses.
    pub registrar: Option<Registrar>,
    /// The messages that its NAT has dropped, or that it has refused, because of their source.
    pub not_admitted: Vec<Message>,
    /// The domain of its own user, and of those that it calls.
    pub domain: &'static str,
    index: usize,
    by_call_id: BTreeMap<String, usize>,
    /// The dialogs that may have messages which the script has not taken.
    unread: BTreeSet<usize>,
    link: Link,
    transactions: Transactions,
    counter: u32,
    now: Instant,
    log: Vec<String>,
}

/// How an agent gets the media port of a dialog.
#[derive(Clone, Copy, Debug)]
pub enum MediaPorts {
    /// It binds this one, and then every second one.
    From(u16),
    /// It binds any free one.
    Any,
    /// It names this one in SDP, and binds none.
    Unbound(u16),
}

impl Agent {
    /// An agent that listens at `local`, and calls users of a domain at its server. Agents of one host differ in `index`.
    pub fn new(
        index: usize,
        network: Arc<dyn Network>,
        (transport, local): (Transport, SocketAddr),
        (domain, server): (&'static str, SocketAddr),
    ) -> Agent {
        Agent {
            server,
            user: "+14155551234".to_owned(),
            usual: Vec::new(),
            account: None,
            automatic: vec!["OPTIONS", "OPTIONS in a dialog"],
            keeps_probes: false,
            invite_copies: InviteCopies::default(),
            tries_again: false,
            profile: Profile::default(),
            last_probe: None,
            dialogs: Vec::new(),
            new: VecDeque::new(),
            registrar: None,
            not_admitted: Vec::new(),
            index,
            domain,
            link: Link::new(network, transport, local),
            transactions: Transactions::default(),
            media_host: None,
            counter: 0,
            media_ports: MediaPorts::From((41_000 + 1_000 * index) as u16),
            by_call_id: BTreeMap::new(),
            unread: BTreeSet::new(),
            now: Instant::ZERO,
            log: Vec::new(),
        }
    }

    /// Receives and retransmits. Returns a line for each message since the last call.
    pub fn poll(&mut self, now: Instant) -> Vec<String> {
        self.now = now;
        for message in self.link.poll() {
            self.receive(message);
        }
        for message in self.transactions.poll(now, &mut self.link) {
            if let Some(index) = self.find(&message) {
                self.dialogs[index].timed_out.push(message);
            }
        }
        if self.tries_again {
            for lost in self.transactions.lost_invites(&self.link) {
                let index = self.find(&lost).expect("it has sent this INVITE");
                // It has two servers, so it tries once more.
                if self.dialogs[index].given_up.is_none() && !self.dialogs[index].has_cancelled() {
                    let second = self.second_invite(index, lost.hop.address);
                    self.send(index, &second);
                }
            }
        }
        std::mem::take(&mut self.log)
    }

    /// Gives up a dialog's INVITE, and returns the one for the next server: it has another branch and CSeq.
    pub fn second_invite(&mut self, index: usize, server: SocketAddr) -> Text {
        self.transactions.forget(self.dialogs[index].call_id());
        let via = self.via(index);
        self.dialogs[index].restart(server, &via)
    }

    /// Takes the next message of any dialog, with the index of that.
    pub fn take(&mut self) -> Option<(usize, Message)> {
        while let Some(&index) = self.unread.first() {
            if let Some(message) = self.dialogs[index].take() {
                return Some((index, message));
            }
            self.unread.remove(&index);
        }
        None
    }

    /// Receives a datagram that was recorded earlier.
    pub fn replay(&mut self, source: SocketAddr, text: String) {
        let hop = Remote {
            address: source,
            connection: None,
            is_mapped: false,
        };
        self.receive(Message { text, hop });
    }

    /// Frees the media ports of a dialog, and ends its retransmissions.
    pub fn close(&mut self, index: usize) {
        self.dialogs[index].audio.socket = None;
        self.dialogs[index].audio.control = None;
        self.transactions.forget(self.dialogs[index].call_id());
    }

    /// Repeats each request twice a second until its final response, so that no back-off prolongs a measured outage.
    pub const fn persist(&mut self) {
        self.transactions.is_persistent = true;
    }

    /// Its SIP address.
    pub const fn address(&self) -> SocketAddr {
        self.link.at
    }

    /// The number of messages that it has sent and received, with retransmissions.
    pub const fn messages(&self) -> u64 {
        self.link.messages
    }

    /// Puts its SIP behind a NAT. The router takes its address, and forwards its port to it.
    pub fn move_behind_nat(&mut self) {
        self.link.nat = Some(Nat::new(self.link.network.as_ref(), self.link.at));
    }

    /// Lets it write its router's address with its own port, as a PBX does that has asked a STUN server.
    pub fn name_public_address(&mut self) {
        let nat = self.link.nat.as_mut().expect("it is behind NAT");
        nat.inside = self.link.at;
    }

    /// Lets it send from another port than the one at which it listens, and ignore requests there.
    pub fn send_from_another_port(&mut self) {
        self.move_behind_nat();
        self.name_public_address();
        let nat = self.link.nat.as_mut().expect("it is behind NAT");
        nat.passes_only_responses = true;
    }

    /// Removes that port forwarding.
    pub fn close_forwarded_port(&mut self) {
        self.link.close_port();
    }

    /// Whether a dialog's requests must come from a certain address.
    pub fn checks_source(&self, index: usize) -> bool {
        let dialog = &self.dialogs[index];
        dialog.is_mapped() || self.registrar.is_some() && dialog.initial_request().is_some()
    }

    /// Whether a dialog's INFO still waits for its connection, whose SYNs back off after an outage.
    pub fn has_unsent_info(&self, index: usize) -> bool {
        self.link.has_unsent_info(self.dialogs[index].call_id())
    }

    /// Closes its connections.
    pub fn disconnect(&mut self) {
        self.link.disconnect();
    }

    /// Whether the connection of a received message is still open. True for a datagram.
    pub fn is_connected(&self, message: &Message) -> bool {
        message
            .hop
            .connection
            .is_none_or(|connection| self.link.is_open(connection))
    }

    /// Begins a dialog towards a user, and returns its index.
    pub fn begin(&mut self, user: &str) -> usize {
        let id = self.unique();
        self.begin_with(user, &id, format!("{id}@{}", self.link.at.ip()))
    }

    /// The same with this Call-ID, and a From tag that follows from `id`.
    pub fn begin_with(&mut self, user: &str, id: &str, call_id: String) -> usize {
        let target = format!("sip:{user}@{}", self.domain);
        let local = format!("<sip:{}@{}>;tag=f{id}", self.user, self.domain);
        let next_hop = Remote {
            address: self.server,
            connection: None,
            is_mapped: self.link.nat.is_some(),
        };
        let dialog = Dialog::new(
            call_id,
            [local, format!("<{target}>")],
            target,
            next_hop,
            self.open_audio(),
        );
        self.add(dialog)
    }

    /// Binds a further media port.
    pub fn open_audio(&mut self) -> Audio {
        let host = self.media_host.unwrap_or(self.link.at.ip());
        let port = match self.media_ports {
            MediaPorts::From(port) => {
                self.media_ports = MediaPorts::From(port + 2);
                port
            }
            MediaPorts::Any => 0,
            MediaPorts::Unbound(port) => {
                return Audio::new((host, port).into(), None, self.profile.clone());
            }
        };
        let socket = self.link.network.bind((host, port).into());
        let socket = socket.expect("each dialog has a media port of its own");
        let mut audio = Audio::new(socket.local(), Some(socket), self.profile.clone());
        if self.profile.has_rtcp {
            audio.control = self.link.network.bind((host, port + 1).into()).ok();
        }
        audio
    }

    /// The next request of a dialog. An INVITE has an offer.
    pub fn request(&mut self, index: usize, method: &str) -> Text {
        let via = self.via(index);
        let contact = self.contact(index);
        let dialog = &mut self.dialogs[index];
        let mut text = dialog.request(method, via, contact);
        if method == "INVITE" && !dialog.has_remote_tag() {
            for field in &self.usual {
                text.set(field);
            }
        }
        text
    }

    /// Sends that request unchanged.
    pub fn send_request(&mut self, index: usize, method: &str) {
        let request = self.request(index, method);
        self.send(index, &request);
    }

    /// A response to the newest open request of a dialog. A 2xx to an offer has an answer.
    pub fn response(&mut self, index: usize, status: u16) -> Text {
        let contact = self.contact(index);
        self.dialogs[index].response(status, contact)
    }

    /// Sends that response unchanged.
    pub fn respond(&mut self, index: usize, status: u16) {
        let response = self.response(index, status);
        self.send(index, &response);
    }

    /// Sends a message of a dialog.
    pub fn send(&mut self, index: usize, text: &Text) {
        let (message, answered) = self.dialogs[index].record_sent(text);
        if let Some(received) = answered {
            self.transactions.set_reply(&received, message.clone());
        }
        self.log.push(format!(
            "{} -> {}  {}",
            self.link.at,
            message.hop.address,
            summary(&message)
        ));
        self.transactions.send(self.now, &mut self.link, message);
    }

    fn receive(&mut self, message: Message) {
        if self
            .link
            .is_filtered(message.hop, message.status().is_none())
        {
            return self.note_not_admitted(message);
        }
        let known = self.find(&message);
        if message.is_response()
            && known.is_some_and(|index| self.dialogs[index].has_given_up(&message))
        {
            return;
        }
        if self.is_unregistered(&message, known) {
            if message.name() != "ACK" {
                let refusal = Text::stateless_response(403, &message);
                self.link.send(message.hop, &refusal.to_string());
                self.note_not_admitted(message);
            }
            return;
        }
        let copies = if message.hop.connection.is_some() && message.name() == "INVITE" {
            self.invite_copies
        } else {
            InviteCopies::Followed
        };
        if self.transactions.absorb(&mut self.link, &message, copies) {
            if let Some(index) = known
                && copies == InviteCopies::Followed
            {
                self.dialogs[index].follow_retransmission(&message);
            }
            return;
        }
        let kind = match (known, message.name()) {
            (Some(_), "OPTIONS") => "OPTIONS in a dialog",
            (_, name) => name,
        };
        if kind == "OPTIONS" {
            self.last_probe = Some(message.clone());
        } else {
            self.log.push(format!(
                "{} <- {}  {}",
                self.link.at,
                message.hop.address,
                summary(&message)
            ));
        }
        if self.automatic.contains(&kind) {
            return self.reply(&message, &Text::stateless_response(200, &message));
        }
        if kind == "REGISTER"
            && let Some(registrar) = &mut self.registrar
        {
            let response = registrar.register(&message);
            return self.reply(&message, &response);
        }
        let index = match known {
            Some(index) => index,
            // An unanswered probe.
            None if message.is_response() || kind == "OPTIONS" && !self.keeps_probes => return,
            None => self.accept(&message),
        };
        self.unread.insert(index);
        self.transactions.complete(&mut self.link, &message);
        match message.status() {
            Some(status) => self.receive_response(index, status, message),
            None => self.dialogs[index].receive_request(message),
        }
    }

    /// Whether it is a request that needs a registration, and comes from an address without one.
    fn is_unregistered(&self, message: &Message, dialog: Option<usize>) -> bool {
        let Some(registrar) = &self.registrar else {
            return false;
        };
        if message.is_response() || message.name() == "REGISTER" {
            return false;
        }
        match dialog {
            Some(index) => {
                self.checks_source(index)
                    && !registrar.admits(message, self.dialogs[index].initial_request())
            }
            None => !registrar.admits(message, None),
        }
    }

    fn note_not_admitted(&mut self, message: Message) {
        self.log.push(format!(
            "{} <- {}  not admitted: {}",
            self.link.at,
            message.hop.address,
            summary(&message)
        ));
        self.not_admitted.push(message);
    }

    fn receive_response(&mut self, index: usize, status: u16, response: Message) {
        if let Some(request) = self.dialogs[index].request_of(&response).cloned() {
            if request.name() == "INVITE" && status >= 300 {
                self.reply(
                    &response,
                    &Text::hop_by_hop("ACK", &request, response.header("To")),
                );
            }
            let is_first = request.header("Authorization").is_empty()
                && request.header("Proxy-Authorization").is_empty();
            // RFC 7616 §3.3. A second INVITE has the nonce of the first. That of an INVITE with Replaces can be used up by
            // an attempt that a takeover has undone.
            let is_stale = response.header("Proxy-Authenticate").contains("stale=true")
                && (self.dialogs[index].given_up.is_some()
                    || !request.header("Replaces").is_empty())
                && !self.dialogs[index].has_renewed_nonce;
            if let (401 | 407, true, Some((user, password))) =
                (status, is_first || is_stale, self.account.clone())
            {
                // A retransmission may have got a challenge of its own.
                if self.dialogs[index].complete(&response) {
                    self.dialogs[index].has_renewed_nonce = !is_first;
                    let mut retry = Text::of(&request);
                    retry.set(&self.via(index));
                    retry.set(&format!(
                        "CSeq: {} {}",
                        self.dialogs[index].cseq() + 1,
                        request.name()
                    ));
                    retry.set(&response.credentials(
                        (&user, &password),
                        request.name(),
                        request.uri(),
                    ));
                    self.send(index, &retry);
                }
                return;
            }
        }
        self.dialogs[index].receive_response(status, response);
    }

    fn reply(&mut self, received: &Message, text: &Text) {
        let reply = Message {
            text: text.to_string(),
            hop: received.hop,
        };
        self.link.send(reply.hop, &reply.text);
        self.transactions.set_reply(received, reply);
    }

    /// Begins the dialog of a request that was received.
    fn accept(&mut self, request: &Message) -> usize {
        let ends = [
            format!("{};tag=t{}", request.header("To"), self.unique()),
            request.header("From").to_owned(),
        ];
        let call_id = request.header("Call-ID").to_owned();
        let dialog = Dialog::new(call_id, ends, String::new(), request.hop, self.open_audio());
        self.new.push_back(self.dialogs.len());
        self.add(dialog)
    }

    fn add(&mut self, dialog: Dialog) -> usize {
        let index = self.dialogs.len();
        let call_id = dialog.call_id().to_owned();
        self.by_call_id.entry(call_id).or_insert(index);
        self.dialogs.push(dialog);
        index
    }

    fn find(&self, message: &Message) -> Option<usize> {
        self.by_call_id.get(message.header("Call-ID")).copied()
    }

    fn unique(&mut self) -> String {
        self.counter += 1;
        format!("{}x{}", self.index, self.counter)
    }

    /// Its address in the Via and Contact of a dialog.
    fn signalled(&self, index: usize) -> SocketAddr {
        match &self.link.nat {
            Some(nat) if self.dialogs[index].is_mapped() => nat.inside,
            _ => self.link.at,
        }
    }

    fn via(&mut self, index: usize) -> String {
        let transport = self.link.transport.word().to_ascii_uppercase();
        let branch = self.unique();
        format!(
            "Via: SIP/2.0/{transport} {};rport;branch=z9hG4bK{branch}",
            self.signalled(index)
        )
    }

    fn contact(&self, index: usize) -> String {
        let at = self.signalled(index);
        match self.link.transport {
            Transport::Udp => format!("Contact: <sip:{}@{at}>", self.user),
            other => format!(
                "Contact: <sip:{}@{at};transport={}>",
                self.user,
                other.word()
            ),
        }
    }
}

/// A line for the log, with the call's number if it has one.
fn summary(message: &Message) -> String {
    let call = crate::world::sip_text::number_in(message.text.as_bytes())
        .map(|number| format!("#{number}"));
    let direction = ["sendonly", "recvonly", "inactive"]
        .into_iter()
        .find(|word| message.body().contains(word));
    let details = [
        message.formats(),
        direction.unwrap_or_default(),
        message.sdp_line("SIP/2.0 "),
        message.header("Warning"),
        message.header("Reason"),
        call.as_deref().unwrap_or_default(),
    ];
    let details: Vec<&str> = details
        .into_iter()
        .filter(|detail| !detail.is_empty())
        .collect();
    format!(
        "{} [{}] {}",
        message.start(),
        message.header("CSeq"),
        details.join(" ")
    )
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use env::Clock as _;

    use super::*;
    use crate::World;
    use crate::world::plan;

    /// Polls both agents for some seconds.
    async fn pass(world: &World, agents: [&mut Agent; 2], seconds: u32) {
        let [first, second] = agents;
        for _ in 0..seconds * 100 {
            tokio::time::sleep(Duration::from_millis(10)).await;
            first.poll(world.clock.now());
            second.poll(world.clock.now());
        }
    }

    /// RFC 3261 §18.2.2: a server whose connection has closed responds on a new one.
    #[tokio::test(start_paused = true)]
    async fn a_request_is_not_sent_after_its_final_response() {
        let world = World::new(1);
        let local = plan::caller(0);
        let server = plan::sip_of(plan::home(0));
        let agent_at = |index, address, other| {
            Agent::new(
                index,
                world.peers().network,
                (Transport::Tcp, address),
                (plan::DOMAIN, other),
            )
        };
        let mut caller = agent_at(0, local, server);
        let mut proxy = agent_at(1, plan::callee(0), local);
        let dialog = caller.begin("+31201234567");
        let invite = caller.request(dialog, "INVITE");
        caller.send(dialog, &invite);
        pass(&world, [&mut caller, &mut proxy], 2).await;

        let hop = Remote {
            address: local,
            connection: None,
            is_mapped: false,
        };
        let invite = Message {
            text: invite.to_string(),
            hop,
        };
        let refusal = Text::response(486, &invite, &format!("{};tag=1", invite.header("To")));
        proxy.link.send(hop, &refusal.to_string());
        pass(&world, [&mut caller, &mut proxy], 2).await;
        assert_eq!(
            caller.dialogs[dialog]
                .take()
                .and_then(|response| response.status()),
            Some(486)
        );

        // The SYN is sent again after 7 s.
        let mut callee = agent_at(2, server, local);
        pass(&world, [&mut caller, &mut callee], 5).await;
        assert!(callee.dialogs.is_empty(), "the INVITE has arrived");
    }
}
