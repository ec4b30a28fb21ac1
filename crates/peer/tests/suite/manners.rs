//! Callers and callees with every manner against each other, in virtual time and without a node: the peers must pass
//! the checks that they apply to the node.

#![allow(clippy::unwrap_used, clippy::panic)] // What fails here fails a test.

use std::collections::BTreeSet;
use std::net::SocketAddr;
use std::time::Duration;

use machine::{Instant, Rng};
use peer::{
    Agent, CallRef, Destination, Event, Flow, Guard, Local, Manner, Manners, MediaPorts, Mix,
    Outcome, Output, Transport,
};

const CALLER: &str = "192.0.2.1:5060";
const CALLEE: &str = "192.0.2.2:5060";
const CALLS: u32 = 24;

/// Gives each call its own pair of RTP ports.
struct Ports(SocketAddr);

impl MediaPorts for Ports {
    fn open(&mut self, call: CallRef) -> SocketAddr {
        SocketAddr::new(self.0.ip(), 10_000 + 2 * call.number as u16)
    }
}

struct End {
    at: SocketAddr,
    agent: Agent,
    ended: Vec<Outcome>,
    /// Each call's RTP destination, and whether media flows both ways.
    media: Vec<(CallRef, SocketAddr, bool)>,
}

fn end(at: &str, manners: Manners) -> End {
    let at: SocketAddr = at.parse().expect("literal");
    let mut local = Local::new(Transport::Udp, at, 1, true);
    let at_port = |port| SocketAddr::new(at.ip(), port);
    let lr = if manners.has(Manner::StrictRoute) {
        ""
    } else {
        ";lr"
    };
    local.record_routes = [5063, 5062]
        .map(|port| format!("<sip:{}{lr}>", at_port(port)))
        .into();
    local.extra_listeners = vec![at_port(5062), at_port(5063), at_port(5066)];
    let mix = Mix {
        hold: Duration::from_secs(2),
        answer: Duration::from_millis(300),
        manners,
        ..Mix::default()
    };
    End {
        at,
        agent: Agent::new(local, mix, Rng::from_u64(7), Box::new(Ports(at))),
        ended: vec![],
        media: vec![],
    }
}

impl End {
    /// Handles due timers and returns the messages to send.
    fn turn(&mut self, now: Instant) -> Vec<(SocketAddr, Vec<u8>)> {
        self.agent.handle_timeout(now);
        let mut sent = Vec::new();
        while let Some(output) = self.agent.poll_output() {
            match output {
                Output::Send {
                    flow: Flow::Datagram(to),
                    bytes,
                } => sent.push((to, bytes.to_vec())),
                Output::Event {
                    event: Event::Ended(outcome),
                    ..
                } => self.ended.push(outcome),
                Output::StartMedia {
                    call,
                    remote,
                    both_ways,
                    ..
                } => {
                    self.media.retain(|(known, ..)| *known != call);
                    self.media.push((call, remote, both_ways));
                }
                Output::Stray(violation) => {
                    panic!("{} received a stray message: {violation}", self.at)
                }
                _ => {}
            }
        }
        sent
    }
}

/// Runs some calls with these manners to completion.
fn run(manners: &[Manner]) -> [End; 2] {
    let manners = Manners::of(manners.iter().copied());
    let mut ends = [end(CALLER, manners), end(CALLEE, manners)];
    let mut now = Instant::ZERO;
    let callee = ends[1].at;
    for _ in 0..CALLS {
        let uri = format!("sip:+31201234567@{callee}");
        let flow = Flow::Datagram(callee);
        ends[0].agent.place(
            now,
            now,
            Destination {
                flow,
                uri,
                user: "alice".into(),
            },
        );
    }
    for _ in 0..12_000 {
        for from in [0, 1] {
            let source = ends[from].at;
            let sent = ends[from].turn(now);
            for (to, bytes) in sent {
                assert_eq!(
                    to.ip(),
                    ends[1 - from].at.ip(),
                    "{}",
                    String::from_utf8_lossy(&bytes)
                );
                ends[1 - from]
                    .agent
                    .receive(now, Flow::Datagram(source), &bytes);
            }
        }
        now += Duration::from_millis(1);
    }
    ends
}

/// The manners that work without a node. Through a node, a caller always gets one 2xx, with SDP.
fn tame() -> impl Iterator<Item = Manner> {
    Manner::ALL
        .into_iter()
        .filter(|manner| !matches!(manner, Manner::Fork | Manner::PlainAnswer))
}

#[test]
fn two_ends_with_any_manner_complete_their_calls_with_two_way_media() {
    for manner in tame() {
        let with = [manner, Manner::Reliable];
        for end in run(&with) {
            assert_eq!(
                end.ended.len(),
                CALLS as usize,
                "{manner:?} at {}: {:?}",
                end.at,
                end.ended
            );
            let outcomes: BTreeSet<&Outcome> = end.ended.iter().collect();
            assert_eq!(
                outcomes.into_iter().collect::<Vec<_>>(),
                [&Outcome::Completed],
                "{manner:?} at {}",
                end.at
            );
            // RFC 3264: in the end each side sends RTP to the other's port.
            for (call, remote, both_ways) in &end.media {
                assert!(
                    *both_ways && remote.port() == 10_000 + 2 * call.number as u16,
                    "{manner:?} {call:?} {remote}"
                );
            }
        }
    }
}

#[test]
fn a_slow_callee_sends_nothing_for_a_second() {
    let mut caller = end(CALLER, Manners::default());
    let mut callee = end(CALLEE, Manners::of([Manner::Slow]));
    let at = |ms| Instant::ZERO + Duration::from_millis(ms);
    for _ in 0..CALLS {
        let uri = format!("sip:+31201234567@{CALLEE}");
        let flow = Flow::Datagram(callee.at);
        caller.agent.place(
            at(0),
            at(0),
            Destination {
                flow,
                uri,
                user: "alice".into(),
            },
        );
    }
    for (_, bytes) in caller.turn(at(0)) {
        callee
            .agent
            .receive(at(0), Flow::Datagram(caller.at), &bytes);
    }
    let [quick, _, waiting, slow] = [0, 998, 999, 1_000].map(|ms| callee.turn(at(ms)).len());
    assert!(
        slow > 0 && waiting == 0,
        "{waiting} before the second is over, {slow} then"
    );
    assert_eq!(
        quick + slow,
        CALLS as usize,
        "each rings once, and none sends 100"
    );
}

#[test]
fn calls_complete_with_all_manners_at_once() {
    for end in run(&tame().collect::<Vec<_>>()) {
        assert!(
            end.ended
                .iter()
                .all(|outcome| *outcome == Outcome::Completed),
            "{}: {:?}",
            end.at,
            end.ended
        );
        assert_eq!(end.ended.len(), CALLS as usize);
    }
}

#[test]
fn a_caller_without_credentials_is_challenged() {
    let at: SocketAddr = CALLEE.parse().expect("literal");
    let mut local = Local::new(Transport::Udp, at, 1, true);
    local.guard = Some(Guard {
        realm: "r".into(),
        username: "u".into(),
        password: "p".into(),
    });
    let mix = Mix {
        manners: Manners::of([Manner::Challenge]),
        ..Mix::default()
    };
    let mut callee = Agent::new(local, mix, Rng::from_u64(1), Box::new(Ports(at)));
    let mut challenged = 0;
    for call in 0..20 {
        let invite = format!(
            "INVITE sip:a@{at} SIP/2.0\r\nVia: SIP/2.0/UDP {CALLER};branch=z9hG4bK{call}\r\nMax-Forwards: 70\r\n\
             From: <sip:b@x>;tag=1\r\nTo: <sip:a@x>\r\nCall-ID: {call}\r\nCSeq: 1 INVITE\r\n\
             Contact: <sip:b@{CALLER}>\r\nContent-Length: 0\r\n\r\n"
        );
        callee.receive(
            Instant::ZERO,
            Flow::Datagram(CALLER.parse().expect("literal")),
            invite.as_bytes(),
        );
        while let Some(output) = callee.poll_output() {
            if let Output::Send { bytes, .. } = output {
                let text = String::from_utf8_lossy(&bytes);
                challenged += usize::from(
                    text.starts_with("SIP/2.0 401")
                        && text.contains("WWW-Authenticate: Digest realm=\"r\""),
                );
            }
        }
    }
    assert!((5..20).contains(&challenged), "{challenged}");
}

#[test]
fn a_fork_that_answers_just_before_the_bye_has_time_for_its_own() {
    let outcomes = |releases_fork: bool| {
        let mut callee = end(CALLEE, Manners::of([Manner::Fork]));
        let request = |call: &str, method: &str, to: &str| {
            let cseq = if method == "BYE" { 2 } else { 1 };
            let sdp = "v=0\r\no=- 1 1 IN IP4 192.0.2.1\r\ns=-\r\nc=IN IP4 192.0.2.1\r\nt=0 0\r\nm=audio 4000 RTP/AVP 8\r\n";
            let body = if method == "INVITE" { sdp } else { "" };
            format!(
                "{method} sip:b@{CALLEE} SIP/2.0\r\nVia: SIP/2.0/UDP {CALLER};branch=z9hG4bK{call}{method}\r\n\
                 Max-Forwards: 70\r\nFrom: <sip:a@x>;tag=1\r\nTo: {to}\r\nCall-ID: {call}\r\nCSeq: {cseq} {method}\r\n\
                 Contact: <sip:a@{CALLER}>\r\nContent-Type: application/sdp\r\nContent-Length: {}\r\n\r\n{body}",
                body.len()
            )
        };
        let mut requests: Vec<String> = (0..CALLS)
            .map(|call| request(&call.to_string(), "INVITE", "<sip:b@x>"))
            .collect();
        for ms in 0..1_500 {
            let now = Instant::ZERO + Duration::from_millis(ms);
            for text in requests.drain(..) {
                callee.agent.receive(
                    now,
                    Flow::Datagram(CALLER.parse().unwrap()),
                    text.as_bytes(),
                );
            }
            for (_, bytes) in callee.turn(now) {
                let text = String::from_utf8(bytes).unwrap();
                if !text.starts_with("SIP/2.0 200") || !text.contains("1 INVITE") {
                    continue;
                }
                let [call, to] = ["Call-ID: ", "To: "].map(|name| {
                    text.lines()
                        .find_map(|line| line.strip_prefix(name))
                        .unwrap()
                });
                requests.push(request(call, "ACK", to));
                if let Some(first) = to.strip_suffix(".2") {
                    requests.push(request(call, "BYE", first));
                    requests.extend(releases_fork.then(|| request(call, "BYE", to)));
                }
            }
        }
        BTreeSet::from_iter(callee.ended)
    };
    assert_eq!(outcomes(true), [Outcome::Completed].into());
    assert_eq!(
        outcomes(false),
        [Outcome::Broken(peer::Violation::ForkLeft)].into()
    );
}
