//! A media port belongs to one call, although a party of an earlier call keeps sending to it.

use std::net::SocketAddr;

use tests::ladder::{Ladder, Leg, Peer};

use super::{NUMBER, RESOURCES, peers};

const EARLIER_AUDIO: [u8; 160] = [b'o'; 160];

/// A cluster whose floating home has this many port pairs. With two or three, it carries one call.
fn cluster(seed: u64, pairs: u16) -> Ladder {
    Ladder::configured(seed, RESOURCES, move |mut config| {
        let ports = &mut config.floating[0].media_ports;
        ports.last = ports.first + 2 * pairs - 1;
        config
    })
}

/// The two parties of an answered call.
#[derive(Clone, Copy)]
struct Parties<'a> {
    caller: Leg<'a>,
    callee: Leg<'a>,
    /// The relay's addresses towards them.
    ports: [SocketAddr; 2],
}

impl<'a> Parties<'a> {
    fn connect(pbx: Peer<'a>, carrier: Peer<'a>) -> Self {
        Self::answer(pbx.calls(NUMBER), carrier.is_called())
    }

    fn answer(caller: Leg<'a>, callee: Leg<'a>) -> Self {
        callee.answers(caller);
        let ports = [caller.last(), callee.first()].map(|sdp| sdp.media_address().expect("SDP"));
        Parties {
            caller,
            callee,
            ports,
        }
    }

    /// Both send, as if they had missed their BYEs.
    fn keep_sending(self, ms: u32) {
        for _ in 0..ms / 40 {
            self.caller.sends_packet(8, &EARLIER_AUDIO);
            self.callee.sends_packet(8, &EARLIER_AUDIO);
        }
    }

    /// The earlier parties send first, so the relay can't prefer the present ones for having begun.
    #[track_caller]
    fn are_apart_from(self, earlier: Parties<'_>) {
        earlier.keep_sending(400);
        assert_eq!(self.caller.packets().len() + self.callee.packets().len(), 0);
        self.caller.talks_with(self.callee);
        assert_eq!(
            earlier.caller.packets().len() + earlier.callee.packets().len(),
            0
        );
    }
}

#[test]
fn a_port_that_still_receives_is_used_last() {
    let ladder = cluster(1, 3);
    let [pbx, carrier] = peers(&ladder);
    let first = Parties::connect(pbx, carrier);
    first.callee.hangs_up_on(first.caller);
    for _ in 0..3 {
        first.caller.sends_audio(vec![EARLIER_AUDIO.to_vec(); 150]);
        let later = Parties::connect(pbx, carrier);
        assert!(!later.ports.contains(&first.ports[0]));
        later.callee.hangs_up_on(later.caller);
    }
}

#[test]
fn an_earlier_stream_stays_out_of_the_next_call_also_after_a_takeover() {
    let ladder = cluster(1, 2);
    let [pbx, carrier] = peers(&ladder);
    let first = Parties::connect(pbx, carrier);
    first
        .caller
        .talks_with(first.callee)
        .hangs_up_on(first.callee);
    first.keep_sending(3_000);

    let second = Parties::connect(pbx, carrier);
    assert_eq!(second.ports, first.ports);
    second.are_apart_from(first);
    ladder.take_over();
    second.are_apart_from(first);
}

#[test]
fn an_earlier_stream_stays_out_of_a_call_that_rings_through_a_takeover() {
    let ladder = cluster(1, 2);
    let [pbx, carrier] = peers(&ladder);
    let first = Parties::connect(pbx, carrier);
    first.caller.hangs_up_on(first.callee);
    first.keep_sending(3_000);

    let caller = pbx.calls(NUMBER);
    let callee = carrier.is_called().responds(180);
    caller.receives(180);
    first.keep_sending(400);
    ladder.take_over();
    let second = Parties::answer(caller, callee);
    assert_eq!(second.ports, first.ports);
    second.are_apart_from(first);
}

#[test]
fn an_earlier_stream_that_resumes_only_after_a_takeover_is_dropped() {
    let ladder = cluster(1, 2);
    let [pbx, carrier] = peers(&ladder);
    let first = Parties::connect(pbx, carrier);
    first.caller.hangs_up_on(first.callee);
    first.keep_sending(3_000);

    let second = Parties::connect(pbx, carrier);
    second.caller.talks_with(second.callee);
    ladder.take_over();
    second.are_apart_from(first);
}

#[test]
fn a_successor_watches_free_ports_before_its_first_call() {
    let mut reuses = 0;
    // A successor draws the order of its ports, and only one of the two gives a party its earlier port.
    for seed in 1..=6 {
        let ladder = cluster(seed, 2);
        let [pbx, carrier] = peers(&ladder);
        let first = Parties::connect(pbx, carrier);
        first.caller.hangs_up_on(first.callee);
        let holder = ladder.holder();
        ladder.kill(holder);
        while ladder.holder() == holder {
            first.keep_sending(40);
        }
        let caller = pbx.calls(NUMBER);
        first.keep_sending(1_000);
        let second = Parties::answer(caller, carrier.is_called());
        second.are_apart_from(first);
        reuses += usize::from(second.ports == first.ports);
    }
    assert!(reuses > 0);
}
