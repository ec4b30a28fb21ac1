//! The members of a group are on other trunks than the called number.

use cluster::Presence;

use super::*;

const BOB: &str = "192.0.2.21";
const CARL: &str = "+12025550199";
const RECORDER: &str = "192.0.2.40";
/// Each way from the number to bob.
const DELIVERIES: [&str; 4] = ["group:support", "member:bob", "flow:queue", "flow:connect"];

/// The trunk `desk` has the number, at 0.06 a call. The trunk `desks` has bob, and carl on a mobile telephone.
const CENTRE: &str = "
    [[tenant]]
    name = 'shop'
    credit = '0'
    [[tariff]]
    name = 'freephone'
    currency = 'EUR'
    rates = [{ prefix = '+1', incoming = true, setup = '0.06', per_minute = '0' }]
    [[tariff]]
    name = 'dear'
    currency = 'EUR'
    rates = [
        { prefix = '+1', incoming = true, setup = '0.9', per_minute = '0' },
        { prefix = '+1', setup = '0.2', per_minute = '0' },
    ]
    [[trunk]]
    name = 'desks'
    tenant = 'shop'
    tariff = 'dear'
    access.networks = ['192.0.2.21/32']
    redirect = { follow = true, trusted = ['192.0.2.21/32'] }
    [[group]]
    name = 'support'
    tenant = 'shop'
    [[member]]
    name = 'bob'
    trunk = 'desks'
    target = 'sip:202@192.0.2.21'
    groups = ['support']
    agent = true
    [[member]]
    name = 'carl'
    trunk = 'desks'
    target = 'number:+12025550199'
    [[flow]]
    name = 'queue'
    tenant = 'shop'
    steps = [{ queue = { targets = ['group:support'] } }]
    [[flow]]
    name = 'connect'
    tenant = 'shop'
    steps = [{ connect = { targets = ['member:bob'] } }]";

fn centre(delivery: &str) -> Ladder {
    println!("{delivery}");
    with_centre(Ladder::new(1, RESOURCES), delivery)
}

fn with_centre(ladder: Ladder, delivery: &str) -> Ladder {
    ladder.add(CENTRE);
    ladder.set("trunk desk", "tenant = 'shop'\ntariff = 'freephone'");
    deliver_to(&ladder, &[delivery]);
    ladder.set_presence("bob", Presence::Ready);
    ladder
}

/// The legs of a caller and of bob.
#[track_caller]
fn reach_bob<'a>(ladder: &'a Ladder, delivery: &str) -> [Leg<'a>; 2] {
    let [carrier, _] = peers(ladder);
    let bob = ladder.udp(BOB);
    let caller = carrier.calls(NUMBER);
    if delivery != "flow:queue" {
        return [caller, bob.answers(caller)];
    }
    caller.receives(200).sends("ACK");
    [caller, bob.is_called().responds(200).receives("ACK")]
}

/// The fields of a CDR that say who pays, and how much.
fn bill(record: &serde_json::Value) -> [Option<&str>; 3] {
    ["trunk", "member_trunk", "amount"].map(|field| record[field].as_str())
}

#[test]
fn an_incoming_call_is_billed_on_the_trunk_of_its_number_whichever_member_answers() {
    for delivery in DELIVERIES {
        let ladder = centre(delivery);
        // That is too little for the rate of bob's trunk.
        ladder.pay("shop", "0.1");
        let [caller, bob] = reach_bob(&ladder, delivery);
        assert_eq!(ladder.balance("shop").1, "0.06", "the reservation");
        assert_eq!([ladder.channels("desk"), ladder.channels("desks")], [0, 1]);
        ladder.take_over();
        caller.hangs_up_on(bob);
        let expected = [Some("desk"), Some("desks"), Some("0.06")];
        assert_eq!(bill(&ladder.record()), expected);
        assert_eq!(ladder.balance("shop").0, "0.04");
    }
}

#[test]
fn a_call_to_a_member_keeps_its_rate_through_a_redirect_and_a_change_of_the_tariff() {
    let ladder = centre("member:bob");
    ladder.pay("shop", "1");
    let [carrier, _] = peers(&ladder);
    let bob = ladder.udp(BOB);
    let caller = carrier.calls(NUMBER);
    bob.is_called()
        .response(302)
        .with("Contact: <sip:203@192.0.2.21>")
        .send();
    let callee = bob.answers(caller);
    ladder.set("trunk desk", "tariff = 'dear'");
    caller.hangs_up_on(callee);
    let expected = [Some("desk"), Some("desks"), Some("0.06")];
    assert_eq!(bill(&ladder.record()), expected);
}

#[test]
fn the_trunk_of_a_member_on_a_mobile_pays_only_for_the_forwarded_leg() {
    let ladder = centre("member:carl");
    ladder.set("trunk desk", "recording.file = 'wav'");
    ladder.pay("shop", "0.3");
    let [carrier, _] = peers(&ladder);
    let caller = carrier.calls(NUMBER);
    let carl = carrier.answers(caller);
    assert_eq!(carl.first().user(), CARL);
    assert_two_way_audio(caller, carl);
    caller.hangs_up_on(carl);
    let records = ladder.records();
    let bills: Vec<_> = records.iter().map(bill).collect();
    let incoming = [Some("desk"), Some("desks"), Some("0.06")];
    assert_eq!(bills, [incoming, [Some("desks"), None, Some("0.2")]]);
    let [left, _] = ladder.recording(records[0]["id"].as_str().unwrap());
    left.has(CALLER_HERTZ, 900);
}

#[test]
fn a_trunk_that_forwards_its_call_by_a_redirect_pays_for_it_whichever_member_answers() {
    for delivery in ["group:support", "member:bob"] {
        let ladder = centre(AGENT);
        ladder.pay("shop", "5");
        ladder.add(&format!(
            "[[number]]\ne164 = '+12025550101'\ntrunk = 'desks'\ndelivery = ['{delivery}']"
        ));
        ladder.set(
            "trunk desk",
            "redirect = { follow = true, untrusted = 'reauthorize' }",
        );
        ladder.set(
            "tariff freephone",
            "rates = [{ prefix = '+1', incoming = true, setup = '0.06', per_minute = '0' }, { prefix = '+1', per_minute = '0' }]",
        );
        let [carrier, desk] = peers(&ladder);
        let caller = carrier.calls(NUMBER);
        desk.is_called()
            .response(302)
            .with("Contact: <sip:+12025550101@pbx.example.com>")
            .send();
        caller.hangs_up_on(ladder.udp(BOB).answers(caller));
        let expected = [Some("desk"), Some("desks"), Some("0.06")];
        assert_eq!(bill(&ladder.records()[0]), expected);
    }
}

#[test]
fn a_trunk_target_pays_for_the_call_that_it_takes() {
    let ladder = centre("trunk:desks:202");
    ladder.set("trunk desks", "delivery.targets = ['sip:192.0.2.21']");
    ladder.pay("shop", "1");
    let [caller, bob] = reach_bob(&ladder, "");
    caller.hangs_up_on(bob);
    assert_eq!(bill(&ladder.record()), [Some("desks"), None, Some("0.9")]);
}

#[test]
fn a_cluster_with_a_node_of_release_0_6_stores_nothing_new_for_a_member() {
    let old = Ladder::with_versions(1, RESOURCES, [17, 18, 18]);
    let ladder = with_centre(old, "group:support");
    ladder.pay("shop", "1");
    let [caller, bob] = reach_bob(&ladder, "");
    caller.hangs_up_on(bob);
    assert_eq!(bill(&ladder.record()), [Some("desks"), None, Some("0.9")]);
}

#[test]
fn either_trunk_records_a_call_to_a_member_into_one_file() {
    for delivery in ["group:support", "member:bob"] {
        for recording in [&["desk"][..], &["desks"], &["desk", "desks"]] {
            let ladder = centre(delivery);
            ladder.pay("shop", "1");
            ladder.set("trunk desks", "media.mode = 'direct'");
            for trunk in recording {
                ladder.set(&format!("trunk {trunk}"), "recording.file = 'wav'");
            }
            let [caller, bob] = reach_bob(&ladder, delivery);
            assert_two_way_audio(caller, bob);
            caller.hangs_up_on(bob);
            let [left, right] = ladder.recording(ladder.record()["id"].as_str().unwrap());
            left.has(CALLER_HERTZ, 900);
            right.has(AGENT_HERTZ, 900);
        }
    }
}

#[test]
fn a_recorder_that_both_trunks_name_is_called_once() {
    for recording in [&["desk"][..], &["desk", "desks"]] {
        let ladder = centre("group:support");
        ladder.pay("shop", "1");
        for trunk in recording {
            let keys = format!("recording.siprec = ['sip:{RECORDER};transport=udp']");
            ladder.set(&format!("trunk {trunk}"), &keys);
        }
        let recorder = ladder.udp(RECORDER);
        reach_bob(&ladder, "");
        recorder.is_called().responds(180);
        recorder.is_not_called();
    }
}

#[test]
fn a_suspension_of_the_trunk_that_pays_ends_a_call_to_a_member() {
    let ladder = centre("member:bob");
    ladder.pay("shop", "1");
    let legs = reach_bob(&ladder, "");
    ladder.set("trunk desk", "suspended = true\nhang_up = true");
    for leg in legs {
        leg.receives("BYE").responds(200);
    }
}
