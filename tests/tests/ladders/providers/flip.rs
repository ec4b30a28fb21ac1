//! FL: an automation service behind or in front of a PBX.

use env::Law;
use tests::ladder::{HOME, Ladder, Peer, node_media, node_sip};

use super::{CALLER, assert_has, call, carrier, connect, refused, seconds};

pub(super) const SERVICE: &str = "+12025550100";
pub(super) const QUEUE: &str = "+12025550101";
const DRIVER: &str = "+12066418000";

/// Flip's SIP domain, one of its signalling addresses, the customer's PBX and the carrier.
pub(super) fn peers(ladder: &Ladder) -> [Peer<'_>; 4] {
    [
        ladder.udp("192.0.2.10"),
        ladder.udp("52.22.131.211"),
        ladder.udp("192.0.2.20"),
        carrier(ladder),
    ]
}

#[test]
fn fl1_fl19_flip_gets_the_dialled_number_and_the_caller() {
    let ladder = Ladder::example("flip");
    let [flip, _, pbx, carrier] = peers(&ladder);
    for from in [carrier, pbx] {
        let invite = call(
            from.invite(SERVICE).with("To: <sip:other@example.com>"),
            flip,
        );
        assert_eq!(
            [
                invite.user(),
                invite.user_in("From"),
                invite.user_in("P-Asserted-Identity")
            ],
            [SERVICE, CALLER, CALLER]
        );
    }
}

#[test]
fn fl2_the_queue_gets_the_call_when_flip_is_unavailable() {
    let ladder = Ladder::example("flip");
    let [flip, _, pbx, carrier] = peers(&ladder);
    let to_the_queue = |a, within| {
        let b = pbx.within(within).answers(a);
        assert_eq!(
            [b.first().user(), b.first().user_in("From")],
            [QUEUE, CALLER]
        );
        a.hangs_up_on(b);
    };
    let a = carrier.calls(SERVICE);
    flip.is_called().responds(503);
    to_the_queue(a, 1);

    let a = carrier.calls(SERVICE);
    flip.is_called();
    to_the_queue(a, 5);

    let a = carrier.calls(SERVICE);
    flip.is_called().responds(100);
    to_the_queue(a, 11);

    ladder.set("trunk flip", "probe = { interval = '1s', down_after = 1 }");
    flip.answers_by_itself(&[]);
    ladder.wait(seconds(40));
    to_the_queue(carrier.calls(SERVICE), 1);

    ladder.set("trunk flip", "delivery.targets = ['sip:gone.example.com']");
    to_the_queue(carrier.calls(SERVICE), 1);
}

#[test]
fn fl3_fl7_fl8_fl21_fallout_numbers_reach_the_queue_and_others_the_carrier() {
    let ladder = Ladder::example("flip");
    ladder.set(
        "trunk flip",
        &format!("destinations.fallout = ['{QUEUE}', '+12025550102', 'MainQueue', '4001']"),
    );
    let [_, flip, pbx, carrier] = peers(&ladder);
    for fallout in [QUEUE, "+12025550102", "MainQueue", "4001"] {
        let invite = call(flip.invite(fallout), pbx);
        assert_eq!([invite.user(), invite.user_in("From")], [fallout, CALLER]);
    }
    assert_eq!(call(flip.invite(DRIVER), carrier).user(), DRIVER);
    pbx.is_not_called();
}

#[test]
fn a_foreign_caller_reaches_a_carrier_only_while_that_caller_is_connected() {
    let ladder = Ladder::example("flip");
    let [domain, flip, _, carrier] = peers(&ladder);
    let shown = || {
        call(flip.invite(DRIVER), carrier)
            .user_in("From")
            .to_owned()
    };
    assert_eq!(shown(), SERVICE);
    let (a, b) = connect(carrier.invite(SERVICE), domain);
    assert_eq!(shown(), CALLER);
    ladder.take_over();
    assert_eq!(shown(), CALLER);
    a.hangs_up_on(b);
    ladder.wait(seconds(1));
    assert_eq!(shown(), SERVICE);
}

#[test]
fn fl9_the_pstn_is_called_through_the_customers_carrier_or_refused() {
    let ladder = Ladder::example("flip");
    ladder
        .add("[[gateway]]\nname = 'own'\ntenant = 'shuttle'\ntargets = ['sip:198.51.100.20:5060']");
    let [_, flip, ..] = peers(&ladder);
    let own = ladder.udp("198.51.100.20");
    call(flip.invite(DRIVER), own);
    ladder.set("trunk flip", "destinations.pstn = false");
    refused(flip.invite(DRIVER), 403);
    own.is_not_called();
}

#[test]
fn fl10_a_customer_is_served_at_its_own_domain_only() {
    let ladder = Ladder::example("flip");
    ladder.set("tenant shuttle", "domain = 'shuttle.example.net'");
    ladder.add("[[tenant]]\nname = 'other'\ndomain = 'other.example.net'");
    let [_, flip, pbx, _] = peers(&ladder);
    call(
        flip.invite(QUEUE)
            .uri(&format!("sip:{QUEUE}@shuttle.example.net")),
        pbx,
    );
    refused(
        flip.invite(QUEUE)
            .uri(&format!("sip:{QUEUE}@other.example.net")),
        403,
    );
}

#[test]
fn fl11_fl24_fl25_only_listed_sources_are_served_and_only_at_5060() {
    let ladder = Ladder::example("flip");
    let [_, flip, pbx, _] = peers(&ladder);
    let stranger = ladder.udp("192.0.2.99");
    flip.request("OPTIONS", "ping").send().receives(200);
    flip.to((HOME, 5160)).calls(QUEUE).receives_nothing(1);

    let ignored = stranger.calls(QUEUE);
    for _ in 0..30 {
        stranger.request("OPTIONS", "ping").send();
    }
    // Until the retransmissions have ended.
    ignored.receives_nothing(33);
    pbx.is_not_called();
    ladder.set("trunk flip", "access.networks = ['192.0.2.99/32']");
    stranger.request("OPTIONS", "ping").send().receives(200);
    call(stranger.invite(QUEUE), pbx);
}

#[test]
fn fl12_fl13_fl14_fl15_ports_codecs_and_events_are_those_of_the_document() {
    let ladder = Ladder::example("flip");
    let [domain, flip, pbx, carrier] = peers(&ladder);
    let offer = call(carrier.invite(SERVICE).audio("9 8 18 0"), domain);
    assert_eq!(
        offer.has("telephone-event/8000").formats(),
        "RTP/AVP 0 8 18 101"
    );
    let (a, _) = connect(flip.invite(QUEUE).audio("9 3 18"), pbx);
    assert_eq!(a.last().formats(), "RTP/AVP 18");
    assert!(
        [offer, a.last()]
            .iter()
            .all(|message| (10_000..=20_000).contains(&message.media().port()))
    );
    refused(flip.invite(QUEUE).audio("9 3"), 488);
}

#[test]
fn fl16_an_inband_trunk_gets_digits_as_tones() {
    let ladder = Ladder::example("flip");
    ladder.set("trunk flip", "media.dtmf = 'inband'");
    let [flip, _, _, carrier] = peers(&ladder);
    let (a, b) = connect(carrier.invite(SERVICE), flip);
    b.first().lacks("telephone-event");
    let silence = || vec![vec![0xff; 160]; 10];
    a.sends_audio(silence())
        .sends_event(7)
        .sends_audio(silence());
    let packets = b.packets();
    assert!(packets.iter().all(|packet| packet.format == 0));
    // ITU-T Q.23: 7 is 852 Hz and 1209 Hz.
    let samples: Vec<f64> = packets
        .iter()
        .flat_map(|packet| &packet.payload)
        .map(|byte| f64::from(media::decode(Law::Mu, *byte)))
        .collect();
    let level = |hertz: f64| {
        let part = |wave: fn(f64) -> f64| {
            (0..)
                .zip(&samples)
                .map(|(at, sample)| {
                    sample * wave(std::f64::consts::TAU * hertz * f64::from(at) / 8000.0)
                })
                .sum::<f64>()
        };
        part(f64::sin).hypot(part(f64::cos))
    };
    assert!(level(852.0).min(level(1209.0)) > 10.0 * level(770.0).max(level(1336.0)));
}

#[test]
fn fl17_fl18_signalling_and_media_stay_within_the_regions_addresses() {
    let ladder = Ladder::example("flip");
    let sip = [1, 2, 3].map(node_sip);
    let media = [1, 2, 3].map(node_media);
    let list = |all: [std::net::IpAddr; 3]| format!("{:?}", all.map(|ip| ip.to_string()));
    ladder.add(&format!(
        "[[region]]\nname = 'na'\nsignalling = {}\nmedia = {}",
        list(sip),
        list(media)
    ));
    ladder.set("trunk flip", "region = 'na'");
    let [flip, _, _, carrier] = peers(&ladder);
    let node = ladder.idle_node();
    let (a, b) = connect(carrier.to((node_sip(node), 5060)).invite(SERVICE), flip);
    assert_eq!(
        (b.first().source().ip(), b.first().media().ip()),
        (node_sip(node), node_media(node))
    );

    ladder.wait(seconds(1));
    ladder.kill(node);
    let moved = b.within(5).receives("INVITE").last();
    b.responds(200).receives("ACK");
    a.receives("INVITE").responds(200).receives("ACK");
    assert!(
        sip.contains(&moved.source().ip()) && media.contains(&moved.media().ip()),
        "{moved:?}"
    );
    assert_ne!(moved.source().ip(), node_sip(node));
    a.talks_with(b);
}

#[test]
fn fl20_the_hand_back_has_the_configured_text_in_to() {
    let ladder = Ladder::example("flip");
    ladder.add("[[flow]]\nname = 'bot'\nsteps = [{ fallout = {} }]");
    ladder.set(&format!("number {QUEUE}"), "delivery = ['flow:bot']");
    let [_, _, pbx, carrier] = peers(&ladder);
    for text in ["MainQueue7", "0041", "+12025550199"] {
        ladder.set("flow bot", &format!("fallout = '{text}'"));
        let invite = call(carrier.invite(QUEUE), pbx);
        assert_eq!(
            [invite.user_in("To"), invite.user(), invite.user_in("From")],
            [text, text, CALLER]
        );
    }
}

#[test]
fn fl22_a_declined_call_goes_back_through_the_carrier() {
    let ladder = Ladder::example("flip");
    ladder.add(
        "[[flow]]\nname = 'bot'\nfallout = '+12065550199'\nfallout_via = 'gateway:carrier'\n\
         steps = [{ connect = 'sip:192.0.2.10:5060' }]",
    );
    ladder.set(&format!("number {SERVICE}"), "delivery = ['flow:bot']");
    let [flip, _, _, carrier] = peers(&ladder);
    let a = carrier.calls(SERVICE);
    flip.is_called().responds(480);
    let invite = carrier.answers(a).first();
    assert_eq!(
        [invite.user(), invite.user_in("From")],
        ["+12065550199", CALLER]
    );
}

#[test]
fn fl23_a_hairpinned_call_takes_the_slots_that_the_trunk_defines() {
    let ladder = Ladder::example("flip");
    ladder.set(
        "trunk flip",
        "limits = { concurrent = 2, expected_peak = 1 }",
    );
    let [domain, flip, pbx, _] = peers(&ladder);
    let (a, b) = connect(flip.invite(SERVICE), domain);
    refused(flip.invite(QUEUE), 503);
    a.hangs_up_on(b);
    let record = ladder.record();
    assert_eq!(
        [&record["call_id_a"], &record["call_id_b"]],
        [a.last().header("Call-ID"), b.first().header("Call-ID")]
    );

    ladder.set("trunk flip", "limits.hairpin = 1");
    connect(flip.invite(SERVICE), domain);
    connect(flip.invite(QUEUE), pbx);
}

#[test]
fn fl26_an_unmatched_extension_gets_404_and_reaches_no_carrier() {
    let ladder = Ladder::example("flip");
    let [_, flip, pbx, carrier] = peers(&ladder);
    for (from, user) in [(carrier, "4711"), (pbx, "4711"), (flip, "ivr7")] {
        refused(from.invite(user), 404).has(user);
    }
    carrier.is_not_called();
    ladder.set("gateway carrier", "takes_extensions = true");
    assert_eq!(call(pbx.invite("4711"), carrier).user(), "4711");
}

#[test]
fn fl27_a_peer_behind_nat_is_reached_at_its_observed_address() {
    let ladder = Ladder::example("flip");
    let [_, flip, pbx, _] = peers(&ladder);
    let (a, b) = connect(
        flip.invite(QUEUE)
            .replace("52.22.131.211:", "192.168.1.5:")
            .replace("IP4 52.22.131.211", "IP4 192.168.1.5"),
        pbx,
    );
    a.talks_with(b);
    b.hangs_up_on(a);
    assert_has(&ladder.record()["events"], "private-address-from-caller");
}

#[test]
fn fl28_one_way_audio_is_recorded() {
    let ladder = Ladder::example("flip");
    let [flip, _, _, carrier] = peers(&ladder);
    let (a, b) = connect(carrier.invite(SERVICE), flip);
    a.sends_audio(vec![vec![0xff; 160]; 12 * 50]).hangs_up_on(b);
    let record = ladder.record();
    assert_has(&record["events"], "one-way-audio");
    assert_has(&record["events"], "no-audio-from-callee");
    assert_eq!(
        [record["packets_a"].as_u64(), record["packets_b"].as_u64()],
        [Some(600), None]
    );
}
