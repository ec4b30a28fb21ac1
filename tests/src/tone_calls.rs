//! Many calls with RTP, both ends on one thread. Each party sends another tone each second, so a recording shows what it lacks.

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::ops::Range;
use std::time::{Duration, Instant};

use codec::{Encoder, Rate};
use env::AudioCodec;
use simulation::parties::agent::{Agent, MediaPorts, Message};

use crate::peers::{self, Running};
use crate::record::Record;
use crate::{tone, wait};

/// The callers and the callees. Their thread ends when this is dropped.
pub struct ToneCalls(Running<Parties>);

/// The SIP addresses of the calls.
#[derive(Clone, Copy, Debug)]
pub struct Addresses {
    /// The callers, which are the trunk.
    pub caller: SocketAddr,
    /// The node or home.
    pub target: SocketAddr,
    /// The callees, which are the gateway.
    pub callee: SocketAddr,
}

/// The outcome of one call.
#[derive(Clone, Debug, Default)]
pub struct Outcome {
    /// Its position among the calls.
    pub index: usize,
    /// The time from its INVITE to the 200.
    pub setup: Option<Duration>,
    /// The time from the 200 to the caller's BYE.
    pub duration: Duration,
    /// The response that has refused the INVITE or the BYE, or the node's own BYE.
    pub failure: Option<String>,
    /// The packets of 20 ms that each party has sent in each second.
    sent: Vec<usize>,
    /// The packets of the caller and of the callee that have reached the other.
    relayed: [usize; 2],
}

impl ToneCalls {
    /// Places a call for each range: at its start, counted from now, and for its length. There may be up to 10,000.
    ///
    /// # Panics
    /// When a port is taken.
    pub fn start(addresses: Addresses, schedule: &[Range<Duration>]) -> ToneCalls {
        ToneCalls::start_with(AudioCodec::Pcma, addresses, schedule)
    }

    /// The same in another codec than PCMA. Each packet is encoded by itself, so only G.711 decodes to the tones.
    ///
    /// # Panics
    /// When a port is taken.
    pub fn start_with(
        codec: AudioCodec,
        addresses: Addresses,
        schedule: &[Range<Duration>],
    ) -> ToneCalls {
        let now = wait::now();
        let calls = schedule.iter().enumerate().map(|(index, times)| Call {
            outcome: Outcome {
                index,
                ..Outcome::default()
            },
            starts_at: now + times.start,
            length: times.end - times.start,
            state: State::Planned,
            dialogs: [None; 2],
        });
        let packet = |tone| {
            let rate = Rate::of(codec, None);
            let samples: Vec<i16> = tone::sine(hertz(tone), 20 * rate.per_ms() as u32).collect();
            let mut payload = Vec::new();
            Encoder::new(codec, rate).encode(&samples, &mut payload);
            payload
        };
        let agents = [addresses.caller, addresses.callee].map(|local| {
            let mut agent = peers::agent(local);
            agent.server = addresses.target;
            CALLER_ID.clone_into(&mut agent.user);
            agent.profile.codecs = vec![codec];
            agent.media_ports = MediaPorts::Any;
            agent.persist();
            agent
        });
        let parties = Parties {
            ends: Ends {
                agents,
                calls: Default::default(),
                codec,
                payloads: (0..TONES).map(packet).collect(),
            },
            calls: calls.collect(),
        };
        ToneCalls(Running::start(parties, Parties::step))
    }

    /// The number of calls that are answered and have not ended.
    pub fn talking(&self) -> usize {
        self.0
            .lock()
            .calls
            .iter()
            .filter(|call| matches!(call.state, State::Talking { .. }))
            .count()
    }

    /// The number of RTP packets that the callers have received.
    pub fn received_by_callers(&self) -> usize {
        let parties = self.0.lock();
        parties
            .calls
            .iter()
            .map(|call| call.outcome.relayed[CALLEE])
            .sum()
    }

    /// Ends these calls before their time.
    pub fn hang_up(&self, indices: Range<usize>) {
        for call in &mut self.0.lock().calls[indices] {
            call.length = Duration::ZERO;
        }
    }

    /// Waits until these calls have ended. Returns the outcomes of all calls so far.
    ///
    /// # Panics
    /// When they do not end.
    pub fn await_end(&self, indices: Range<usize>) -> Vec<Outcome> {
        wait::until("the calls have ended", || {
            self.0.lock().calls[indices.clone()]
                .iter()
                .all(|call| matches!(call.state, State::Ended))
        });
        self.0
            .lock()
            .calls
            .iter()
            .map(|call| call.outcome.clone())
            .collect()
    }
}

impl Addresses {
    /// A trunk with this `recording.file`, and a gateway, without limits that the calls could reach.
    pub fn resources(&self, format: &str) -> String {
        let is_required = format != "off";
        format!(
            "[[trunk]]\nname = 'office'\ndefault_caller_id = '{CALLER_ID}'\naccess.networks = ['{}/32']\n\
             recording = {{ file = '{format}', required = {is_required} }}\n\
             limits = {{ concurrent = 100000, per_minute = 100000, per_hour = 100000 }}\n\
             [[gateway]]\nname = 'carrier'\ntargets = ['sip:{}']\nconcurrent = 100000\n",
            self.caller.ip(),
            self.callee
        )
    }
}

impl Outcome {
    /// The call's record.
    pub fn record_in<'a>(&self, records: &'a [Record]) -> Option<&'a Record> {
        records
            .iter()
            .find(|record| record.text("to") == number(self.index))
    }

    /// How much of a party's audio is not in `samples`, or is more than a second from its place. Party 0 is the caller.
    /// The samples may have both parties.
    pub fn missing_in(&self, party: usize, samples: &[i16]) -> Duration {
        let mut missing = 0;
        for (second, sent) in self.sent.iter().enumerate() {
            let hertz = hertz(tone_of(self.index, party, second));
            let nearby = samples
                .chunks_exact(160)
                .take((second + 2) * 50)
                .skip(second.saturating_sub(1) * 50);
            let is_loud = |frame: &[i16]| frame.iter().any(|sample| sample.unsigned_abs() > 1_000);
            // A frame in which the tone begins or ends has only a part of it.
            let found = nearby
                .filter(|frame| is_loud(frame) && tone::share(frame, hertz) > 0.15)
                .count();
            missing += sent.saturating_sub(found);
        }
        PACKET_TIME * missing as u32
    }

    /// How much of a party's audio has not reached the other party, as during a takeover.
    pub fn not_relayed(&self, party: usize) -> Duration {
        PACKET_TIME
            * self
                .sent
                .iter()
                .sum::<usize>()
                .saturating_sub(self.relayed[party]) as u32
    }
}

struct Parties {
    ends: Ends,
    calls: Vec<Call>,
}

/// The callers and the callees.
struct Ends {
    agents: [Agent; 2],
    /// The call of each of their dialogs.
    calls: [BTreeMap<usize, usize>; 2],
    codec: AudioCodec,
    /// A packet of each tone. Each has whole periods.
    payloads: Vec<Vec<u8>>,
}

struct Call {
    outcome: Outcome,
    starts_at: Instant,
    length: Duration,
    state: State,
    /// The caller's and the callee's, while the call lasts.
    dialogs: [Option<usize>; 2],
}

#[derive(Clone, Copy)]
enum State {
    Planned,
    Inviting,
    Talking { since: Instant, frame: u32 },
    HangingUp,
    Ended,
}

impl Parties {
    fn step(&mut self) {
        let now = wait::now();
        let Parties { ends, calls } = self;
        for party in [CALLER, CALLEE] {
            peers::poll(&mut ends.agents[party]);
            while let Some((dialog, message)) = ends.agents[party].take() {
                peers::accept(&mut ends.agents[party], dialog, &message);
                if message.name() == "INVITE"
                    && !message.has_to_tag()
                    && let Some(call) = index_in(&message).and_then(|index| calls.get_mut(index))
                {
                    call.attach(ends, party, dialog);
                }
                if let Some(&index) = ends.calls[party].get(&dialog) {
                    calls[index].receive(now, ends, &message);
                }
            }
        }
        for call in calls {
            call.advance(now, ends);
        }
    }
}

impl Call {
    fn attach(&mut self, ends: &mut Ends, party: usize, dialog: usize) {
        self.dialogs[party] = Some(dialog);
        ends.calls[party].insert(dialog, self.outcome.index);
    }

    fn advance(&mut self, now: Instant, ends: &mut Ends) {
        match self.state {
            State::Planned if now >= self.starts_at => {
                let dialog = ends.agents[CALLER].begin(&number(self.outcome.index));
                ends.agents[CALLER].send_request(dialog, "INVITE");
                self.attach(ends, CALLER, dialog);
                self.starts_at = now;
                self.state = State::Inviting;
            }
            State::Talking { since, .. } if now - since >= self.length => {
                let dialog = self.dialogs[CALLER].expect("the call was placed");
                ends.agents[CALLER].send_request(dialog, "BYE");
                self.outcome.duration = now - since;
                self.state = State::HangingUp;
            }
            State::Talking { since, frame } if now >= since + PACKET_TIME * frame => {
                // After a stall of this thread, the audio that is long overdue is skipped and does not count as sent.
                let present = ((now - since).as_millis() / PACKET_TIME.as_millis()) as u32;
                let frame = frame.max(present.saturating_sub(4));
                self.send_audio(ends, frame);
                self.state = State::Talking {
                    since,
                    frame: frame + 1,
                };
            }
            _ => {} // Nothing is due.
        }
    }

    fn send_audio(&mut self, ends: &mut Ends, frame: u32) {
        let second = frame as usize / 50;
        self.outcome.sent.resize(second + 1, 0);
        self.outcome.sent[second] += 1;
        for (party, dialog) in self.dialogs.into_iter().enumerate() {
            let Some(dialog) = dialog else { continue };
            let audio = &mut ends.agents[party].dialogs[dialog].audio;
            let (payload_type, _) = audio.common_formats().next().expect("a codec is agreed");
            let payload = &ends.payloads[tone_of(self.outcome.index, party, second)];
            audio.send_packet(
                payload_type,
                frame * (ends.codec.clock_rate() / 50),
                payload,
            );
            if self.outcome.sent[second] % 10 == 1 {
                self.outcome.relayed[1 - party] += audio.receive().len();
            }
        }
    }

    fn receive(&mut self, now: Instant, ends: &mut Ends, message: &Message) {
        match (self.state, message.status(), message.cseq().1) {
            (State::Inviting, Some(200), _) => {
                self.outcome.setup = Some(now - self.starts_at);
                self.state = State::Talking {
                    since: now,
                    frame: 0,
                };
            }
            (State::HangingUp, Some(200), "BYE") => self.end(ends, None),
            (State::Inviting, Some(201..), _) | (State::HangingUp, Some(201..), "BYE") => {
                self.end(ends, Some(message.start().to_owned()));
            }
            (State::Talking { since, .. }, None, "BYE") => {
                let reason = message.header("Reason");
                self.end(ends, Some(format!("BYE after {:?}: {reason}", now - since)));
            }
            _ => {} // A provisional response, or a request that is simply accepted.
        }
    }

    fn end(&mut self, ends: &mut Ends, failure: Option<String>) {
        for (party, agent) in ends.agents.iter_mut().enumerate() {
            if let Some(dialog) = self.dialogs[party].take() {
                self.outcome.relayed[1 - party] += agent.dialogs[dialog].audio.receive().len();
                agent.close(dialog);
            }
        }
        self.outcome.failure = failure;
        self.state = State::Ended;
    }
}

/// The called number of a call, which ends with its index.
fn number(index: usize) -> String {
    format!("+4930123{index:04}")
}

/// The index of the call that an INVITE belongs to.
fn index_in(invite: &Message) -> Option<usize> {
    let user = invite.user_in("To");
    user.get(user.len().checked_sub(4)?..)?.parse().ok()
}

/// At any moment, neighbouring calls and the two parties of one call have different tones.
const fn tone_of(index: usize, party: usize, second: usize) -> usize {
    (second + 7 * index + 13 * party) % TONES
}

fn hertz(tone: usize) -> f64 {
    400.0 + 100.0 * tone as f64
}

const CALLER: usize = 0;
const CALLEE: usize = 1;
const CALLER_ID: &str = "+31201234567";
const TONES: usize = 27;
const PACKET_TIME: Duration = Duration::from_millis(20);

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn audio_that_is_silent_misplaced_or_of_another_party_is_missing() {
        let outcome = Outcome {
            index: 3,
            sent: vec![50; 10],
            ..Outcome::default()
        };
        let whole: Vec<i16> = (0..10)
            .flat_map(|second| tone::sine(hertz(tone_of(3, CALLER, second)), 8_000))
            .collect();
        let missing_ms = |samples: &[i16]| outcome.missing_in(CALLER, samples).as_millis();
        assert_eq!(missing_ms(&whole), 0);
        assert_eq!(missing_ms(&[&[0; 80], &whole[..], &[0; 80]].concat()), 0);
        assert_eq!(missing_ms(&whole[..60_000]), 2_500);
        assert_eq!(
            missing_ms(&[&whole[..20_000], &[0; 24_000], &whole[44_000..]].concat()),
            3_000
        );
        assert_eq!(missing_ms(&whole[24_000..]), 10_000);
        assert_eq!(outcome.missing_in(CALLEE, &whole).as_millis(), 10_000);
    }
}
