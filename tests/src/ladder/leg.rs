//! One peer's side of a dialog.

use std::fmt::Display;
use std::net::SocketAddr;
use std::time::Duration;

use env::Law;
use simulation::parties::agent::{Agent, Dialog, Message, Packet};

use super::Runner;
use super::draft::Draft;

/// A dialog of a peer, or one of its transactions outside a dialog.
#[derive(Clone, Copy)]
pub struct Leg<'a> {
    runner: Runner<'a>,
    peer: usize,
    dialog: usize,
    patience: Duration,
}

impl<'a> Leg<'a> {
    pub(super) const fn new(runner: Runner<'a>, peer: usize, dialog: usize) -> Leg<'a> {
        Leg {
            runner,
            peer,
            dialog,
            patience: runner.patience(),
        }
    }

    pub(super) fn agent<T>(self, act: impl FnOnce(&mut Agent, usize) -> T) -> T {
        self.runner
            .with(|agents| act(&mut agents[self.peer], self.dialog))
    }

    pub(super) fn dialog<T>(self, act: impl FnOnce(&mut Dialog) -> T) -> T {
        self.agent(|agent, dialog| act(&mut agent.dialogs[dialog]))
    }

    /// Waits for this many seconds for the next message.
    #[must_use]
    pub const fn within(self, seconds: u64) -> Self {
        Leg {
            patience: Duration::from_secs(seconds),
            ..self
        }
    }

    /// The next request of the dialog. An INVITE has an offer.
    pub fn request(self, method: &str) -> Draft<'a> {
        Draft::new(
            self,
            self.agent(|agent, dialog| agent.request(dialog, method)),
        )
    }

    /// Gives up its INVITE, and makes the next for its peer's present server, as Asterisk does.
    pub fn second_invite(self) -> Draft<'a> {
        Draft::new(
            self,
            self.agent(|agent, dialog| agent.second_invite(dialog, agent.server)),
        )
    }

    /// A response to the newest open request. A 2xx to an offer has an answer.
    pub fn response(self, status: u16) -> Draft<'a> {
        Draft::new(
            self,
            self.agent(|agent, dialog| agent.response(dialog, status)),
        )
    }

    /// Sends that request.
    pub fn sends(self, method: &str) -> Self {
        self.request(method).send()
    }

    /// Sends that response.
    pub fn responds(self, status: u16) -> Self {
        self.response(status).send()
    }

    /// Receives this method or status next. 100 does not count.
    #[track_caller]
    pub fn receives(self, what: impl Display) -> Self {
        let next = self.next();
        assert_eq!(
            next.as_ref().map(Message::name),
            Some(&*what.to_string()),
            "within {:?}: {next:?}",
            self.patience
        );
        self
    }

    /// Receives nothing for this many seconds.
    #[track_caller]
    pub fn receives_nothing(self, seconds: u64) -> Self {
        let next = self.within(seconds).next();
        assert!(next.is_none(), "it receives {next:?}");
        self
    }

    /// The next message, if one comes in time.
    pub fn next(self) -> Option<Message> {
        self.runner.until(self.patience, |agents| {
            agents[self.peer].dialogs[self.dialog].take()
        })
    }

    /// The status of its first response, which may be 100, if that comes in time.
    pub fn first_status(self, limit: Duration) -> Option<u16> {
        self.runner.until(limit, |agents| {
            let dialog = &agents[self.peer].dialogs[self.dialog];
            if dialog.is_trying {
                return Some(100);
            }
            dialog.received.first()?.status()
        })
    }

    /// All messages that it has received.
    pub fn received(self) -> Vec<Message> {
        self.dialog(|dialog| dialog.received.clone())
    }

    /// The first message that it received.
    pub fn first(self) -> Message {
        self.dialog(|dialog| dialog.received.first().cloned())
            .expect("it has received a message")
    }

    /// The message that it received last.
    pub fn last(self) -> Message {
        self.dialog(|dialog| dialog.received[..dialog.taken].last().cloned())
            .expect("it has received a message")
    }

    /// Whether the ACK of a refusal that it sent has come. Such an ACK is not among the messages that it receives.
    pub fn is_refusal_acknowledged(self) -> bool {
        self.dialog(|dialog| dialog.is_refusal_acknowledged)
    }

    /// Whether the connection of its last received message is still open.
    pub fn is_connected(self) -> bool {
        let last = self.last();
        self.agent(|agent, _| agent.is_connected(&last))
    }

    /// Whether it has received a 100, which is not among its messages either.
    pub fn is_trying(self) -> bool {
        self.dialog(|dialog| dialog.is_trying)
    }

    /// Asserts that the last message contains a text.
    #[track_caller]
    pub fn with(self, text: &str) -> Self {
        self.last().has(text);
        self
    }

    /// Answers its open INVITE with 200, and the caller acknowledges.
    #[track_caller]
    pub fn answers(self, caller: Leg<'_>) -> Self {
        self.responds(200).is_acknowledged_by(caller)
    }

    /// The caller receives the 200 that this leg has sent, and each side's ACK passes.
    #[track_caller]
    pub fn is_acknowledged_by(self, caller: Leg<'_>) -> Self {
        caller.receives(200).sends("ACK");
        self.receives("ACK")
    }

    /// Sends BYE, which the other leg receives and answers.
    #[track_caller]
    pub fn hangs_up_on(self, other: Leg<'_>) {
        self.sends("BYE");
        other.receives("BYE").responds(200);
        self.receives(200);
    }

    /// The value of a Replaces that names this dialog to the cluster (RFC 3891 §6.1).
    pub fn replaces(self) -> String {
        self.dialog(|dialog| dialog.replaces())
    }

    /// Its own media address.
    pub fn media(self) -> SocketAddr {
        self.dialog(|dialog| dialog.audio.local())
    }

    /// Sends each payload as 20 ms of the negotiated codec.
    pub fn sends_audio(self, payloads: impl IntoIterator<Item = Vec<u8>>) -> Self {
        for payload in payloads {
            self.dialog(|dialog| dialog.audio.send(None, &payload, None));
            self.runner.wait(PACKET_TIME);
        }
        self
    }

    /// Lets the next 20 ms of audio get lost in transit.
    pub fn loses_packet(self) -> Self {
        self.dialog(|dialog| dialog.audio.skip_packet());
        self.runner.wait(PACKET_TIME);
        self
    }

    /// Sends one packet of this payload type.
    pub fn sends_packet(self, format: u8, payload: &[u8]) -> Self {
        self.dialog(|dialog| dialog.audio.send(Some(format), payload, None));
        self.runner.wait(PACKET_TIME);
        self
    }

    /// Sends 120 ms of two sine waves in G.711, with silence before and after.
    pub fn sends_tones(self, law: Law, hertz: [f64; 2]) -> Self {
        let sample = |at: u32| {
            let wave = |hertz: &f64| {
                (std::f64::consts::TAU * hertz * f64::from(at) / 8000.0).sin() * 7000.0
            };
            let is_on = (4 * 160..10 * 160).contains(&at);
            media::encode(
                law,
                if is_on {
                    hertz.iter().map(wave).sum::<f64>() as i16
                } else {
                    0
                },
            )
        };
        self.sends_audio(
            (0..20).map(|packet| (0..160).map(|at| sample(packet * 160 + at)).collect()),
        )
    }

    /// Sends a telephone event of 100 ms with payload type 101 (RFC 4733 §2.5.1).
    pub fn sends_event(self, event: u8) -> Self {
        let mut start = None;
        for (step, end) in [
            (1_u16, 0),
            (2, 0),
            (3, 0),
            (4, 0),
            (5, 0x80),
            (5, 0x80),
            (5, 0x80),
        ] {
            let [high, low] = (step * 160).to_be_bytes();
            let sequence = self.dialog(|dialog| {
                dialog
                    .audio
                    .send(Some(101), &[event, end | 10, high, low], start)
            });
            start.get_or_insert(sequence);
            self.runner.wait(PACKET_TIME);
        }
        self
    }

    /// The RTP packets that have arrived since the last call.
    pub fn packets(self) -> Vec<Packet> {
        self.dialog(|dialog| dialog.audio.receive())
    }

    /// Asserts that audio passes unchanged in both directions between two legs.
    #[track_caller]
    pub fn talks_with(self, other: Leg<'_>) -> Self {
        let payload = |leg: Leg<'_>| leg.media().port().to_be_bytes().repeat(80);
        let _earlier = (self.packets(), other.packets());
        for _ in 0..10 {
            other.dialog(|dialog| {
                dialog.audio.send(
                    None,
                    &dialog.audio.local().port().to_be_bytes().repeat(80),
                    None,
                )
            });
            self.sends_audio([payload(self)]);
        }
        let count = |to: Leg<'_>, from| {
            to.packets()
                .iter()
                .filter(|packet| packet.payload == payload(from))
                .count()
        };
        let counts = [count(self, other), count(other, self)];
        // The relay may need the first packets to learn an address.
        assert!(
            counts.iter().all(|count| *count >= 5),
            "of 10 packets each, {counts:?} arrive"
        );
        self
    }
}

const PACKET_TIME: Duration = Duration::from_millis(20);
