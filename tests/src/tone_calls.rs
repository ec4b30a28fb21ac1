//! Many calls with RTP, both ends on one thread. Each party sends another tone each second, so a recording shows what it lacks.

use std::net::{SocketAddr, UdpSocket};
use std::ops::Range;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::thread;
use std::time::{Duration, Instant};

use codec::{Encoder, Rate};
use env::AudioCodec;

use crate::plain_peer::{after, bind};
use crate::record::Record;
use crate::{tone, wait};

/// The callers and the callees. Their thread ends when this is dropped.
pub struct ToneCalls(Arc<Mutex<Parties>>);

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
            media: Vec::new(),
            to: format!("<sip:{}@{}>", number(index), addresses.target),
            uri: format!("sip:{}@{}", number(index), addresses.target),
        });
        let packet = |tone| {
            let rate = Rate::of(codec, None);
            let samples: Vec<i16> = tone::sine(hertz(tone), 20 * rate.per_ms() as u32).collect();
            let mut payload = Vec::new();
            Encoder::new(codec, rate).encode(&samples, &mut payload);
            payload
        };
        let parties = Arc::new(Mutex::new(Parties {
            sip: Sip {
                addresses,
                codec,
                sockets: [addresses.caller, addresses.callee].map(bind),
            },
            payloads: (0..TONES).map(packet).collect(),
            calls: calls.collect(),
        }));
        let running = Arc::downgrade(&parties);
        thread::spawn(move || {
            while let Some(parties) = running.upgrade() {
                lock(&parties).step(wait::now());
                wait::pass(STEP);
            }
        });
        ToneCalls(parties)
    }

    /// The number of calls that are answered and have not ended.
    pub fn talking(&self) -> usize {
        lock(&self.0)
            .calls
            .iter()
            .filter(|call| matches!(call.state, State::Talking { .. }))
            .count()
    }

    /// The number of RTP packets that the callers have received.
    pub fn received_by_callers(&self) -> usize {
        let parties = lock(&self.0);
        parties
            .calls
            .iter()
            .map(|call| call.outcome.relayed[CALLEE])
            .sum()
    }

    /// Ends these calls before their time.
    pub fn hang_up(&self, indices: Range<usize>) {
        for call in &mut lock(&self.0).calls[indices] {
            call.length = Duration::ZERO;
        }
    }

    /// Waits until these calls have ended. Returns the outcomes of all calls so far.
    ///
    /// # Panics
    /// When they do not end.
    pub fn await_end(&self, indices: Range<usize>) -> Vec<Outcome> {
        wait::until("the calls have ended", || {
            lock(&self.0).calls[indices.clone()]
                .iter()
                .all(|call| matches!(call.state, State::Ended))
        });
        lock(&self.0)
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
    sip: Sip,
    /// A packet of each tone. Each has whole periods.
    payloads: Vec<Vec<u8>>,
    calls: Vec<Call>,
}

struct Call {
    outcome: Outcome,
    starts_at: Instant,
    length: Duration,
    state: State,
    /// The caller's and the callee's, while the call lasts.
    media: Vec<Media>,
    /// The To and the Request-URI of the caller's requests.
    to: String,
    uri: String,
}

#[derive(Clone, Copy)]
enum State {
    Planned,
    Inviting {
        repeats_at: Instant,
    },
    Talking {
        since: Instant,
        frame: u32,
        sequence: u16,
    },
    HangingUp {
        repeats_at: Instant,
    },
    Ended,
}

struct Media {
    socket: UdpSocket,
    remote: Option<SocketAddr>,
}

/// The SIP sockets of the callers and of the callees.
struct Sip {
    addresses: Addresses,
    codec: AudioCodec,
    sockets: [UdpSocket; 2],
}

impl Parties {
    fn step(&mut self, now: Instant) {
        let mut buffer = [0; 4_096];
        for party in [CALLER, CALLEE] {
            while let Ok((length, source)) = self.sip.sockets[party].recv_from(&mut buffer) {
                let message = String::from_utf8_lossy(&buffer[..length]);
                let mut call =
                    index_in(party, &message).and_then(|index| self.calls.get_mut(index));
                if let Some(call) = &mut call {
                    call.receive(now, &self.sip, party, &message);
                }
                if !message.starts_with("SIP/") && !message.starts_with("ACK") {
                    self.sip.accept(
                        party,
                        &message,
                        call.and_then(|call| call.media.get(party)),
                        source,
                    );
                }
            }
        }
        for call in &mut self.calls {
            call.advance(now, &self.sip, &self.payloads);
        }
    }
}

impl Call {
    fn advance(&mut self, now: Instant, sip: &Sip, payloads: &[Vec<u8>]) {
        match self.state {
            State::Planned if now >= self.starts_at => {
                let open = |at: SocketAddr| Media {
                    socket: bind((at.ip(), 0).into()),
                    remote: None,
                };
                self.media = vec![open(sip.addresses.caller), open(sip.addresses.callee)];
                self.starts_at = now;
                self.state = State::Inviting { repeats_at: now };
                self.advance(now, sip, payloads);
            }
            State::Inviting { repeats_at } if now >= repeats_at => {
                sip.request(self, "INVITE");
                self.state = State::Inviting {
                    repeats_at: now + T1,
                };
            }
            State::Talking { since, .. } if now - since >= self.length => {
                self.outcome.duration = now - since;
                self.state = State::HangingUp { repeats_at: now };
            }
            State::Talking {
                since,
                frame,
                sequence,
            } if now >= since + PACKET_TIME * frame => {
                // After a stall of this thread, the audio that is long overdue is skipped and does not count as sent.
                let present = ((now - since).as_millis() / PACKET_TIME.as_millis()) as u32;
                let frame = frame.max(present.saturating_sub(4));
                self.send_audio(sip.codec, frame, sequence, payloads);
                self.state = State::Talking {
                    since,
                    frame: frame + 1,
                    sequence: sequence.wrapping_add(1),
                };
            }
            State::HangingUp { repeats_at } if now >= repeats_at => {
                sip.request(self, "BYE");
                self.state = State::HangingUp {
                    repeats_at: now + T1,
                };
            }
            _ => {} // Nothing is due.
        }
    }

    fn send_audio(&mut self, codec: AudioCodec, frame: u32, sequence: u16, payloads: &[Vec<u8>]) {
        let second = frame as usize / 50;
        self.outcome.sent.resize(second + 1, 0);
        self.outcome.sent[second] += 1;
        for (party, media) in self.media.iter().enumerate() {
            let payload = &payloads[tone_of(self.outcome.index, party, second)];
            let ssrc = [0, 0, 1, party as u8];
            let packet = [
                &[0x80, format_of(codec).0],
                &sequence.to_be_bytes()[..],
                &(frame * (codec.clock_rate() / 50)).to_be_bytes(),
                &ssrc,
                payload,
            ]
            .concat();
            if let Some(remote) = media.remote {
                media
                    .socket
                    .send_to(&packet, remote)
                    .expect("there is a route");
            }
        }
        if sequence.is_multiple_of(10) {
            self.count_relayed();
        }
    }

    fn count_relayed(&mut self) {
        for (party, media) in self.media.iter().enumerate() {
            while media.socket.recv(&mut [0; 256]).is_ok() {
                self.outcome.relayed[1 - party] += 1;
            }
        }
    }

    fn receive(&mut self, now: Instant, sip: &Sip, party: usize, message: &str) {
        let address = after(message, "\nc=IN IP4 ")
            .parse::<std::net::IpAddr>()
            .ok();
        let port = after(message, "\nm=audio ")
            .split(' ')
            .next()
            .and_then(|port| port.parse::<u16>().ok());
        if let (Some(media), Some(remote)) = (self.media.get_mut(party), address.zip(port)) {
            media.remote = Some(remote.into());
        }
        let first_line = message.lines().next().unwrap_or_default();
        let is_ok = first_line.starts_with("SIP/2.0 200");
        let is_final = first_line.starts_with("SIP/2.0 ") && !first_line.starts_with("SIP/2.0 1");
        let is_of_invite = after(message, "\nCSeq: ").ends_with("INVITE");
        match self.state {
            State::Inviting { .. } if is_ok => {
                after(message, "\nTo: ").clone_into(&mut self.to);
                after(message, "\nContact: <")
                    .split('>')
                    .next()
                    .unwrap_or_default()
                    .clone_into(&mut self.uri);
                self.outcome.setup = Some(now - self.starts_at);
                self.state = State::Talking {
                    since: now,
                    frame: 0,
                    sequence: 0,
                };
            }
            State::Inviting { .. } if is_final => self.end(Some(first_line)),
            State::Talking { since, .. } if first_line.starts_with("BYE") => {
                self.end(Some(&format!(
                    "BYE after {:?}: {}",
                    now - since,
                    after(message, "\nReason: ")
                )));
            }
            State::HangingUp { .. } if is_final && !is_of_invite => {
                self.end((!is_ok).then_some(first_line))
            }
            _ => {} // A provisional response, a repetition, or a request that is simply accepted.
        }
        if is_ok && is_of_invite {
            sip.request(self, "ACK");
        }
    }

    fn end(&mut self, failure: Option<&str>) {
        self.count_relayed();
        self.media.clear();
        self.outcome.failure = failure.map(str::to_owned);
        self.state = State::Ended;
    }
}

impl Sip {
    fn request(&self, call: &Call, method: &str) {
        let Call {
            to,
            uri,
            outcome: Outcome { index, .. },
            ..
        } = call;
        let at = self.addresses.caller;
        let cseq = if method == "BYE" { 2 } else { 1 };
        let head = format!(
            "{method} {uri} SIP/2.0\r\nVia: SIP/2.0/UDP {at};branch=z9hG4bK{index}{method}\r\nMax-Forwards: 70\r\n\
             From: <sip:{CALLER_ID}@{at}>;tag=caller\r\nTo: {to}\r\nCall-ID: tone-{index}\r\nCSeq: {cseq} {method}\r\n"
        );
        let media = if method == "INVITE" {
            call.media.first()
        } else {
            None
        };
        self.send(CALLER, &head, media, self.addresses.target);
    }

    /// Answers any request with 200.
    fn accept(&self, party: usize, request: &str, media: Option<&Media>, source: SocketAddr) {
        let to = after(request, "\nTo: ");
        let tag = if to.contains(";tag=") {
            ""
        } else {
            ";tag=callee"
        };
        let copy = |name: &str| format!("{name}: {}\r\n", after(request, &format!("\n{name}: ")));
        let copied = ["Via", "From", "Call-ID", "CSeq"].map(copy).concat();
        let media = if request.starts_with("INVITE") {
            media
        } else {
            None
        };
        self.send(
            party,
            &format!("SIP/2.0 200 OK\r\n{copied}To: {to}{tag}\r\n"),
            media,
            source,
        );
    }

    fn send(&self, party: usize, head: &str, media: Option<&Media>, to: SocketAddr) {
        let at = [self.addresses.caller, self.addresses.callee][party];
        let (content_type, body) = match media {
            Some(media) => {
                let ip = at.ip();
                let port = media.socket.local_addr().expect("it is bound").port();
                let (payload, attributes) = format_of(self.codec);
                let sdp = format!(
                    "v=0\r\no=- 1 1 IN IP4 {ip}\r\ns=-\r\nc=IN IP4 {ip}\r\nt=0 0\r\nm=audio {port} RTP/AVP {payload}\r\n{attributes}"
                );
                ("Content-Type: application/sdp\r\n", sdp)
            }
            None => ("", String::new()),
        };
        let message = format!(
            "{head}Contact: <sip:tone@{at}>\r\n{content_type}Content-Length: {}\r\n\r\n{body}",
            body.len()
        );
        self.sockets[party]
            .send_to(message.as_bytes(), to)
            .expect("there is a route");
    }
}

/// The payload type of a codec, and the attributes that it needs in SDP.
const fn format_of(codec: AudioCodec) -> (u8, &'static str) {
    match codec {
        AudioCodec::Pcmu => (0, ""),
        AudioCodec::Pcma => (8, ""),
        AudioCodec::G722 => (9, ""),
        AudioCodec::Opus => (111, "a=rtpmap:111 opus/48000/2\r\n"),
    }
}

/// The called number of a call, which ends with its index.
fn number(index: usize) -> String {
    format!("+4930123{index:04}")
}

/// The index of the call that a message belongs to.
fn index_in(party: usize, message: &str) -> Option<usize> {
    if party == CALLER {
        return after(message, "\nCall-ID: tone-").parse().ok();
    }
    let (user, _) = after(message, "\nTo: ").split_once('@')?;
    user.get(user.len().checked_sub(4)?..)?.parse().ok()
}

/// At any moment, neighbouring calls and the two parties of one call have different tones.
const fn tone_of(index: usize, party: usize, second: usize) -> usize {
    (second + 7 * index + 13 * party) % TONES
}

fn hertz(tone: usize) -> f64 {
    400.0 + 100.0 * tone as f64
}

fn lock(parties: &Mutex<Parties>) -> MutexGuard<'_, Parties> {
    parties.lock().unwrap_or_else(PoisonError::into_inner)
}

const CALLER: usize = 0;
const CALLEE: usize = 1;
const CALLER_ID: &str = "+31201234567";
const TONES: usize = 27;
const PACKET_TIME: Duration = Duration::from_millis(20);
const STEP: Duration = Duration::from_millis(2);
/// The interval between repetitions of a request.
const T1: Duration = Duration::from_millis(500);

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
