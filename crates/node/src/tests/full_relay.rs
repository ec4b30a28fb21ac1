//! A node whose relay has no time to spare.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use env::Clock;
use machine::{Instant, WallTime};

use super::Bench;
use super::bench::{SDP, header, request};
use super::digest::{User, with};
use crate::SystemClock;
use crate::relay::SWEEP;

const RESOURCES: &str = "
    [[trunk]]
    name = 'shop'
    account = [{ username = 'shop-1', password = 'canary' }]
    [emergency]
    numbers = ['112']
    gateways = ['carrier']";

/// A clock that can make each round of the RTP thread take so long that its next sweep is due.
struct SlowClock {
    clock: SystemClock,
    is_slow: AtomicBool,
}

impl Clock for SlowClock {
    fn now(&self) -> Instant {
        if self.is_slow.load(Ordering::Relaxed) && std::thread::current().name() == Some("rtp-0") {
            std::thread::sleep(SWEEP);
        }
        self.clock.now()
    }

    fn wall(&self) -> WallTime {
        self.clock.wall()
    }
}

async fn start(relay_percent: u8) -> (Bench, Arc<SlowClock>) {
    let clock = Arc::new(SlowClock {
        clock: SystemClock::start(),
        is_slow: AtomicBool::new(false),
    });
    let bench = Bench::with_relay(clock.clone(), relay_percent).await;
    bench.apply(RESOURCES).await;
    (bench, clock)
}

async fn fill_relay(bench: &Bench, clock: &SlowClock) {
    clock.is_slow.store(true, Ordering::Relaxed);
    let relay = &bench.node.parts.site.world.relay;
    bench
        .until("the relay is full", || relay.usage().rtp_percent == 100)
        .await;
    bench.node.parts.overload.measure_relay();
}

async fn call(bench: &Bench, name: &str, number: &str) {
    let to = "<sip:+493012345678@127.0.0.1>";
    let invite = request("INVITE", name, 1, bench.caller.at, to, SDP);
    let invite = invite.replacen("+493012345678", number, 1);
    bench.caller.send(bench.sip, &invite).await;
}

#[tokio::test]
async fn a_full_relay_refuses_new_calls_until_it_has_time_again() {
    let (bench, clock) = start(90).await;
    let earlier = bench.answered("earlier").await;
    fill_relay(&bench, &clock).await;

    call(&bench, "refused", "+493011").await;
    let refusal = bench.caller.expect("SIP/2.0 503").await;
    assert!(refusal.contains("overload.relay_percent"), "{refusal}");
    assert!(refusal.contains("Retry-After"), "{refusal}");
    let metrics = bench.node.metrics();
    for line in [
        "banyan_invites_shed_total{reason=\"media\"} 1\n",
        "banyan_relay_load_percent{threads=\"rtp\"} 100\n",
        "banyan_room_calls 0\n",
    ] {
        assert!(metrics.contains(line), "{line} in {metrics}");
    }
    // A node that is not ready would be taken out of its load balancer, with the calls that it has.
    assert!(bench.node.is_ready());
    bench.hang_up(&earlier).await;

    clock.is_slow.store(false, Ordering::Relaxed);
    let reporter = &bench.node.parts.reporter;
    bench.until("there is room", || reporter.room() > 1).await;
    bench.answered("later").await;
}

#[tokio::test]
async fn a_full_relay_refuses_neither_emergency_calls_nor_registers() {
    let (bench, clock) = start(90).await;
    fill_relay(&bench, &clock).await;
    assert_eq!(bench.node.parts.reporter.room(), 0);

    call(&bench, "help", "112").await;
    bench.callee.expect("INVITE sip:112@").await;

    let phone = super::Peer::bind("127.0.0.5:0".parse().expect("literal")).await;
    let register = |cseq| {
        request(
            "REGISTER",
            "r",
            cseq,
            phone.at,
            "<sip:shop-1@localhost>",
            "",
        )
    };
    phone.send(bench.sip, &register(1)).await;
    let challenge = phone.expect("SIP/2.0 401").await;
    let user = User {
        name: "shop-1",
        password: "canary",
    };
    let line = user.answer_by(header(&challenge, "WWW-Authenticate"), "REGISTER", Some(1));
    phone.send(bench.sip, &with(&register(2), &line)).await;
    phone.expect("SIP/2.0 200").await;
}

#[tokio::test]
async fn with_a_threshold_of_zero_a_full_relay_refuses_no_call() {
    let (bench, clock) = start(0).await;
    fill_relay(&bench, &clock).await;
    bench.answered("admitted").await;
}
