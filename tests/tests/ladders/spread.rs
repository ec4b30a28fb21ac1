//! One SIP address whose calls other nodes carry. Node 3 never holds the address, and has nearly all the weight.

use std::num::NonZeroU32;
use std::time::Duration;

use call::NodeId;
use node::{NodeConfig, Spread};
use serde_json::json;
use tests::ladder::{HOME, Ladder, Leg, Peer, node_media, node_sip};

const OWN: &str = "+31201234567";
const FAR: &str = "+493012345678";
const CARRYING: u64 = 3;
const RESOURCES: &str = "
[emergency]
numbers = ['112']
gateways = ['carrier']
[[trunk]]
name = 'pbx'
default_caller_id = '+31201234567'
access.methods = ['INVITE', 'REGISTER', 'BYE', 'OPTIONS', 'REFER', 'NOTIFY']
account = [{ username = 'office', password = 'a long secret' }]
[[number]]
e164 = '+31201234567'
trunk = 'pbx'
[[gateway]]
name = 'carrier'
targets = ['sip:198.51.100.1:5060']
networks = ['198.51.100.0/24']
probe.interval = '0s'
";

fn spreading(mut config: NodeConfig) -> NodeConfig {
    let home = &mut config.floating[0];
    home.nodes = vec![NodeId(1), NodeId(2)];
    let network = config.home_networks.entry(home.name.clone()).or_default();
    network.spread = Spread::Nodes;
    if config.id.0 == CARRYING {
        config.seat.weight = NonZeroU32::new(1_000).expect("it is not zero");
    }
    config
}

fn cluster() -> Ladder {
    Ladder::configured(1, RESOURCES, spreading)
}

/// The PBX over each transport in turn, with the carrier.
fn over_each_transport(play: impl Fn(&Ladder, Peer<'_>, Peer<'_>)) {
    for connect in [Ladder::udp, Ladder::tcp, Ladder::tls] {
        let ladder = cluster();
        let pbx = connect(&ladder, "192.0.2.1").account("office", "a long secret");
        play(&ladder, pbx, ladder.udp("198.51.100.1"));
    }
}

fn peers(ladder: &Ladder) -> [Peer<'_>; 2] {
    [
        ladder.udp("192.0.2.1").account("office", "a long secret"),
        ladder.udp("198.51.100.1"),
    ]
}

fn ringing<'a>(pbx: Peer<'a>, carrier: Peer<'a>) -> (Leg<'a>, Leg<'a>) {
    let a = pbx.calls(FAR);
    let b = carrier.is_called().responds(180);
    (a.receives(180), b)
}

/// Each message of these legs has come from the one address, and has named only that.
#[track_caller]
fn assert_one_address(legs: &[Leg<'_>]) {
    for message in legs.iter().flat_map(|leg| leg.received()) {
        assert_eq!(message.source().ip(), HOME, "{}", message.text());
        for contact in message.headers("Contact") {
            assert!(contact.contains(&HOME.to_string()), "{contact}");
        }
    }
}

fn calls_by_node(ladder: &Ladder) -> [usize; 3] {
    [1, 2, 3].map(|node| ladder.node(node).calls())
}

#[test]
fn another_node_carries_the_media_and_sip_stays_at_the_address() {
    over_each_transport(|ladder, pbx, carrier| {
        let (a, b) = ringing(pbx, carrier);
        b.answers(a).talks_with(a);
        assert_eq!(b.first().media().ip(), node_media(CARRYING));
        assert_eq!(calls_by_node(ladder), [0, 0, 1]);
        b.hangs_up_on(a);
        assert_one_address(&[a, b]);
        ladder.all_is_over_and_recorded(1);
    });
}

#[test]
fn a_spread_call_costs_no_further_commit() {
    let [plain, spread] = [|config| config, spreading].map(|change: fn(_) -> _| {
        let ladder = Ladder::configured(1, RESOURCES, change);
        let [pbx, carrier] = peers(&ladder);
        let (a, b) = ringing(pbx, carrier);
        b.answers(a).talks_with(a).hangs_up_on(a);
        ladder.all_is_over_and_recorded(1);
        ladder.commands_of_calls()
    });
    assert_eq!(spread, plain);
}

#[test]
fn a_ringing_call_is_cancelled_through_the_entry() {
    over_each_transport(|ladder, pbx, carrier| {
        let (a, b) = ringing(pbx, carrier);
        a.sends("CANCEL");
        b.receives("CANCEL").responds(200).responds(487);
        a.receives(200).receives(487);
        assert_one_address(&[a, b]);
        ladder.all_is_over_and_recorded(1);
    });
}

#[test]
fn a_registered_pbx_behind_nat_is_called_over_its_flow() {
    over_each_transport(|ladder, pbx, carrier| {
        let pbx = pbx.behind_nat().registered();
        // Until all nodes have applied the binding.
        ladder.wait(Duration::from_millis(200));
        let a = carrier.calls(OWN);
        let b = pbx.answers(a);
        assert_eq!(calls_by_node(ladder), [0, 0, 1]);
        a.talks_with(b).hangs_up_on(b);
        assert!(pbx.not_admitted().is_empty());
    });
}

#[test]
fn the_ports_of_a_pbx_behind_a_nat_that_changes_them_are_checked_through_the_entry() {
    let ladder = cluster();
    let pbx = ladder
        .udp("203.0.113.21")
        .account("office", "a long secret");
    let pbx = pbx.behind_nat_with_public_address();
    let a = pbx.invite(FAR).media("m=audio 16384 RTP/AVP 8").send();
    let b = ladder.udp("198.51.100.1").answers(a);
    assert_eq!(calls_by_node(&ladder), [0, 0, 1]);
    for leg in [a, b] {
        leg.sends_audio(vec![vec![0xd5; 160]; 10]);
    }
    assert!(!a.packets().is_empty(), "audio goes to its source port");
    b.hangs_up_on(a);
}

#[test]
fn a_redirect_server_is_asked_from_the_entry() {
    let ladder = cluster();
    ladder.add(
        "[[route]]\nname = 'all'\ngateways = ['carrier']\nportability.servers = ['sip:198.51.100.8:5060']",
    );
    let [pbx, carrier] = peers(&ladder);
    let a = pbx.calls("+12025331234");
    let query = ladder.udp("198.51.100.8").is_called();
    let contact = "Contact: <sip:+12025331234;npdi;rn=+12025440000@198.51.100.8>";
    query.response(302).with(contact).send();
    assert_eq!(query.first().source().ip(), HOME);
    let b = carrier.answers(a);
    assert_eq!(calls_by_node(&ladder), [0, 0, 1]);
    b.hangs_up_on(a);
    assert_eq!(ladder.record()["routing_number"], "+12025440000");
}

#[test]
fn audio_has_no_gap_when_the_entry_dies() {
    let ladder = Ladder::configured(1, RESOURCES, |mut config| {
        // As `cluster init` writes it. Otherwise all media would pause for an election, if the entry is the leader.
        config.cluster.as_mut().unwrap().keeps = true;
        spreading(config)
    });
    let [pbx, carrier] = peers(&ladder);
    let (a, b) = ringing(pbx, carrier);
    b.answers(a).talks_with(a);
    b.packets();
    ladder.kill(ladder.holder());
    a.sends_audio(vec![vec![0xd5; 160]; 150]);
    ladder.wait(Duration::from_millis(100));
    assert_eq!(b.packets().len(), 150);
    a.receives_nothing(0).hangs_up_on(b);
    assert_one_address(&[a, b]);
    ladder.all_is_over_and_recorded(1);
}

#[test]
fn an_answered_call_is_adopted_by_reinvites_over_its_own_flows() {
    over_each_transport(|ladder, pbx, carrier| {
        let (a, b) = ringing(pbx, carrier);
        b.answers(a).talks_with(a);
        ladder.wait(Duration::from_millis(200));
        ladder.kill(CARRYING);
        for leg in [a, b] {
            let offer = leg.within(3).receives("INVITE").last();
            assert_ne!(offer.media().ip(), node_media(CARRYING));
        }
        for leg in [a, b] {
            leg.responds(200).receives("ACK");
        }
        a.talks_with(b).hangs_up_on(b);
        assert_one_address(&[a, b]);
        ladder.all_is_over_and_recorded(1);
    });
}

#[test]
fn a_ringing_callee_is_called_again_when_the_carrying_node_dies() {
    over_each_transport(|ladder, pbx, carrier| {
        let (a, first) = ringing(pbx, carrier);
        ladder.wait(Duration::from_millis(200));
        ladder.kill(CARRYING);
        first.within(3).receives("CANCEL");
        first.responds(200).responds(487);
        let second = carrier.answers(a);
        a.talks_with(second).hangs_up_on(second);
        assert_one_address(&[a, first, second]);
        ladder.all_is_over_and_recorded(1);
    });
}

#[test]
fn an_invite_for_a_node_that_has_just_died_goes_to_another() {
    over_each_transport(|ladder, pbx, carrier| {
        ladder.isolate(CARRYING);
        let a = pbx.calls(FAR);
        ladder.wait(Duration::from_secs(2));
        let b = carrier.answers(a);
        ladder.heal();
        ladder.wait(Duration::from_secs(3));
        carrier.is_not_called();
        a.talks_with(b).hangs_up_on(b);
        ladder.all_is_over_and_recorded(1);
    });
}

#[test]
fn a_second_invite_continues_the_call_only_once_the_first_connection_is_gone() {
    let ladder = cluster();
    let pbx = ladder.tcp("192.0.2.1").account("office", "a long secret");
    let carrier = ladder.udp("198.51.100.1");
    let (a, b) = ringing(pbx, carrier);
    pbx.disconnects();
    a.second_invite().send().receives(180);
    carrier.is_not_called();
    // On its open connection, a further INVITE is another call.
    a.second_invite().send();
    let other = carrier.is_called();
    assert_ne!(other.first().header("Call-ID"), b.first().header("Call-ID"));
}

#[test]
fn a_second_invite_waits_for_the_admission_of_the_first() {
    let ladder = cluster();
    ladder.set("trunk pbx", "access.networks = ['192.0.2.0/24']");
    ladder.set_round_trip(Duration::from_millis(60));
    let [pbx, carrier] = [ladder.tcp("192.0.2.1"), ladder.udp("198.51.100.1")];
    let a = pbx.calls(FAR);
    ladder.wait(Duration::from_millis(20));
    pbx.disconnects();
    a.second_invite().send();
    carrier.answers(a).hangs_up_on(a);
    carrier.is_not_called();
    assert_eq!(ladder.record()["sip_status"], 200);
}

#[test]
fn a_second_invite_that_waits_for_the_first_can_be_cancelled() {
    let ladder = cluster();
    ladder.set("trunk pbx", "access.networks = ['192.0.2.0/24']");
    ladder.set_round_trip(Duration::from_millis(60));
    let pbx = ladder.tcp("192.0.2.1");
    let a = pbx.calls(FAR);
    ladder.wait(Duration::from_millis(20));
    pbx.disconnects();
    a.second_invite().send().sends("CANCEL");
    a.receives(200).receives(487);
}

/// RFC 3261 §17.2.1: a retransmitted INVITE gets the same response.
#[test]
fn the_copy_of_a_refused_invite_gets_the_same_tag_from_any_node() {
    let ladder = cluster();
    ladder.set(
        "trunk pbx",
        "access.networks = ['192.0.2.0/24']\nlimits.concurrent = 1",
    );
    let [pbx, carrier] = [ladder.udp("192.0.2.1"), ladder.udp("198.51.100.1")];
    ringing(pbx, carrier);
    // One peer would ignore the second response as a retransmission, so a proxy at two addresses sends the copies.
    let refused = [1, 2].map(|node| {
        let proxy = ladder.udp(&format!("192.0.2.1{node}"));
        let copy = proxy.to((node_sip(node), 5060)).forked_invite(FAR, "full");
        let copy = copy.with("Via: SIP/2.0/UDP 192.0.2.1:5060;branch=z9hG4bKfull");
        let response = copy.send().next().expect("it is refused");
        (response.status(), response.header("To").to_owned())
    });
    assert_eq!(refused[0], refused[1]);
    assert_eq!(ladder.records().len(), 1);
}

#[test]
fn the_cluster_fills_all_its_nodes_and_then_refuses() {
    let ladder = Ladder::configured(1, RESOURCES, |mut config| {
        config.overload.calls = 2;
        spreading(config)
    });
    let [pbx, carrier] = peers(&ladder);
    let mut legs = Vec::new();
    for _ in 0..6 {
        let a = pbx.calls(FAR);
        legs.push((a, carrier.answers(a)));
    }
    assert_eq!(calls_by_node(&ladder), [2, 2, 2]);
    pbx.calls(FAR).receives(503);
    let (a, b) = legs[0];
    a.hangs_up_on(b);
    ladder.wait(Duration::from_secs(2));
    carrier.answers(pbx.calls(FAR));
}

#[test]
fn a_node_that_has_filled_since_its_report_returns_the_invite() {
    let ladder = Ladder::configured(1, RESOURCES, |mut config| {
        config.overload.unanswered_calls = 1;
        spreading(config)
    });
    let [pbx, carrier] = peers(&ladder);
    for _ in 0..2 {
        ringing(pbx, carrier);
    }
    assert_eq!(calls_by_node(&ladder)[2], 1);
    let metrics = ladder.node(ladder.holder()).metrics();
    assert!(metrics.contains("calls_spread_returned_total 1\n"));
}

#[test]
fn emergency_calls_and_parties_that_take_no_reinvite_stay_at_the_entry() {
    let cases = [
        ("112", "trunk pbx", "limits.concurrent = 9"),
        (FAR, "trunk pbx", "media.reinvite = 'never'"),
        (FAR, "gateway carrier", "media.reinvite = 'never'"),
    ];
    for (number, resource, keys) in cases {
        let ladder = cluster();
        ladder.set(resource, keys);
        let [pbx, carrier] = peers(&ladder);
        let b = carrier.answers(pbx.calls(number));
        assert_eq!(b.first().media().ip(), HOME, "{number} {resource}");
    }
}

#[test]
fn a_call_goes_only_to_a_media_address_of_its_trunks_region() {
    let ladder = cluster();
    let region = |media| {
        format!("[[region]]\nname = 'here'\nsignalling = ['{HOME}']\nmedia = ['{HOME}', '{media}']")
    };
    ladder.add(&region(node_media(9)));
    ladder.set("trunk pbx", "region = 'here'");
    let [pbx, carrier] = peers(&ladder);
    assert_eq!(carrier.answers(pbx.calls(FAR)).first().media().ip(), HOME);

    let allowed = node_media(CARRYING);
    ladder.set("region here", &format!("media = ['{HOME}', '{allowed}']"));
    let b = carrier.answers(pbx.calls(FAR));
    assert_eq!(b.first().media().ip(), allowed);
}

#[test]
fn the_call_of_a_transfer_keeps_the_address() {
    let ladder = cluster();
    let [pbx, carrier] = peers(&ladder);
    let (agent, customer) = ringing(pbx, carrier);
    customer.answers(agent);
    let target = "Refer-To: <sip:+493087654321@sip.example.net>";
    agent.request("REFER").with(target).send().receives(202);
    let target = carrier.is_called().responds(200).receives("ACK");
    ladder.wait(Duration::from_secs(1));
    assert_eq!(calls_by_node(&ladder), [0, 0, 2]);
    customer.talks_with(target).hangs_up_on(target);
    assert_one_address(&[agent, customer, target]);
}

#[test]
fn a_placed_call_is_spread_and_keeps_the_address() {
    for node in 1..=3 {
        let ladder = cluster();
        let carrier = ladder.udp("198.51.100.1");
        let wanted = json!({ "trunk": "pbx", "from": FAR, "to": "+493087654321" });
        let api = ladder.api().at(node).with_key("one");
        api.post("/v1/calls", &wanted);
        let first = carrier.is_called().responds(200).receives("ACK");
        let second = carrier.is_called().responds(200).receives("ACK");
        ladder.wait(Duration::from_secs(1));
        assert_eq!(calls_by_node(&ladder), [0, 0, 2]);
        first.talks_with(second).hangs_up_on(second);
        assert_one_address(&[first, second]);
    }
}

#[test]
fn nothing_is_spread_in_the_format_of_the_last_release() {
    let ladder = Ladder::configured(1, RESOURCES, |mut config| {
        config.supports = 17;
        spreading(config)
    });
    let [pbx, carrier] = peers(&ladder);
    assert_eq!(carrier.answers(pbx.calls(FAR)).first().media().ip(), HOME);
}

#[test]
fn an_emergency_callback_stays_at_the_entry_unless_that_is_full() {
    let ladder = Ladder::configured(1, RESOURCES, |mut config| {
        config.overload.calls = 1;
        spreading(config)
    });
    let [pbx, carrier] = peers(&ladder);
    let pbx = pbx.registered();
    ladder.wait(Duration::from_millis(200));
    for expected in [HOME, node_media(CARRYING)] {
        let a = carrier.invite(OWN).with("Priority: psap-callback").send();
        assert_eq!(pbx.answers(a).first().media().ip(), expected);
    }
}
