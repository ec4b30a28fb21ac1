//! A caller whose INVITE has lost its connection sends another to its next server (RFC 3263 §4.3), as Asterisk does.

use std::time::Duration;

use tests::ladder::{Ladder, Leg, Peer, node_sip};

const FAR: &str = "+493012345678";
const RESOURCES: &str = "
[[trunk]]
name = 'pbx'
default_caller_id = '+31201234567'
account = [{ username = 'office', password = 'a long secret' }, { username = 'standby', password = 'a long secret' }]
limits.concurrent = 1
[[gateway]]
name = 'carrier'
targets = ['sip:198.51.100.1:5060']
probe.interval = '0s'
";

fn peers(ladder: &Ladder) -> [Peer<'_>; 2] {
    [
        ladder.tcp("192.0.2.1").account("office", "a long secret"),
        ladder.udp("198.51.100.1"),
    ]
}

/// The legs of a call that rings.
fn ringing<'a>([pbx, carrier]: [Peer<'a>; 2]) -> (Leg<'a>, Leg<'a>) {
    let a = pbx.calls(FAR);
    let b = carrier.is_called().responds(180);
    (a.receives(180), b)
}

/// Takes over the home, and returns before the successor checks its callers.
fn take_over(ladder: &Ladder) {
    ladder.wait(Duration::from_millis(200));
    let first = ladder.holder();
    ladder.kill(first);
    while ladder.holder() == first {
        ladder.wait(Duration::from_millis(50));
    }
    ladder.wait(Duration::from_millis(500));
}

#[track_caller]
fn assert_one_answered_call(ladder: &Ladder) {
    ladder.all_is_over_and_recorded(1);
    let record = ladder.record();
    assert_eq!(record["sip_status"], 200);
    assert!(
        record["events"].to_string().contains("caller-retried"),
        "{record}"
    );
}

#[test]
fn a_second_invite_continues_the_ringing_call_on_a_full_trunk() {
    for is_takeover in [false, true] {
        let ladder = Ladder::new(1, RESOURCES);
        let [pbx, carrier] = peers(&ladder);
        let (a, b) = ringing([pbx, carrier]);
        if is_takeover {
            take_over(&ladder);
        } else {
            pbx.disconnects();
        }
        a.second_invite().send().receives(180).receives_nothing(10);
        carrier.is_not_called();
        b.answers(a).talks_with(a).hangs_up_on(a);
        assert_one_answered_call(&ladder);
    }
}

#[test]
fn a_second_invite_continues_a_call_that_still_waits_for_its_admission() {
    let ladder = Ladder::new(1, RESOURCES);
    ladder.set("trunk pbx", "access.networks = ['192.0.2.0/24']");
    ladder.set_round_trip(Duration::from_millis(100));
    let [pbx, carrier] = [ladder.tcp("192.0.2.1"), ladder.udp("198.51.100.1")];
    let a = pbx.calls(FAR);
    ladder.wait(Duration::from_millis(20));
    pbx.disconnects();
    a.second_invite().send();
    carrier.answers(a).hangs_up_on(a);
    assert_one_answered_call(&ladder);
}

/// This is what RFC 3263 §4.3 describes: only the branch differs.
#[test]
fn a_second_invite_with_the_same_cseq_continues_the_call_too() {
    let ladder = Ladder::new(1, RESOURCES);
    ladder.set("trunk pbx", "access.networks = ['192.0.2.0/24']");
    let [pbx, carrier] = [ladder.tcp("192.0.2.1"), ladder.udp("198.51.100.1")];
    let (a, b) = ringing([pbx, carrier]);
    pbx.disconnects();
    a.second_invite()
        .with("CSeq: 1 INVITE")
        .send()
        .receives(180);
    // The decision about the first INVITE would have expired by now.
    a.receives_nothing(40).sends("CANCEL");
    b.receives("CANCEL").responds(200).responds(487);
    a.receives(200).receives(487);
    ladder.all_is_over_and_recorded(1);
}

#[test]
fn a_second_invite_gets_the_early_media_again() {
    let ladder = Ladder::new(1, RESOURCES);
    let [pbx, carrier] = peers(&ladder);
    let a = pbx.calls(FAR);
    let b = carrier.is_called().response(183).audio("8").send();
    let first = a.receives(183).last();
    take_over(&ladder);
    a.second_invite().send().receives(183);
    assert_eq!(a.last().body(), first.body());
    b.answers(a).talks_with(a).hangs_up_on(a);
}

#[test]
fn a_second_invite_gets_an_answer_that_was_sent_into_the_lost_connection() {
    for is_takeover in [false, true] {
        let ladder = Ladder::new(1, RESOURCES);
        let [pbx, carrier] = peers(&ladder);
        let (a, b) = ringing([pbx, carrier]);
        pbx.disconnects();
        let second = a.second_invite();
        b.responds(200).receives("ACK");
        if is_takeover {
            take_over(&ladder);
        }
        second.send().receives(200).sends("ACK").talks_with(b);
        // The record has the new dialog.
        ladder.wait(Duration::from_secs(1));
        if !is_takeover {
            ladder.take_over();
        }
        a.talks_with(b).hangs_up_on(b);
        assert_one_answered_call(&ladder);
    }
}

#[test]
fn a_probe_of_the_first_dialog_does_not_end_the_continued_call() {
    let ladder = Ladder::new(1, RESOURCES);
    let [pbx, carrier] = peers(&ladder);
    let (a, b) = ringing([pbx.answers_by_itself(&[]), carrier]);
    pbx.disconnects();
    let second = a.second_invite();
    b.responds(200).receives("ACK");
    take_over(&ladder);
    a.receives_nothing(1).within(3).receives("OPTIONS");
    let late_refusal = a.response(481);
    second.send().receives(200).sends("ACK");
    late_refusal.send();
    pbx.answers_by_itself(&["OPTIONS in a dialog"]);
    b.receives_nothing(10).talks_with(a).hangs_up_on(a);
}

#[test]
fn an_emergency_call_with_a_long_invite_is_continued() {
    let ladder = Ladder::new(1, RESOURCES);
    ladder.set("trunk pbx", "country = 'NL'");
    let [pbx, carrier] = peers(&ladder);
    let location = format!("X-Location: {}", "x".repeat(3_000));
    let invite = pbx
        .invite("112")
        .and(&location)
        .and(&location)
        .and(&location);
    let a = invite.send();
    let b = carrier.within(5).is_called().responds(180);
    a.receives(180);
    pbx.disconnects();
    a.second_invite().send().receives(180);
    b.answers(a).hangs_up_on(a);
    assert_one_answered_call(&ladder);
}

#[test]
fn the_second_invite_can_be_cancelled_at_any_node() {
    for at_other_node in [false, true] {
        let ladder = Ladder::new(1, RESOURCES);
        let [pbx, carrier] = peers(&ladder);
        let (a, b) = ringing([pbx, carrier]);
        pbx.disconnects();
        if at_other_node {
            pbx.to((node_sip(ladder.idle_node()), 5060));
        }
        a.second_invite().send().receives(180).sends("CANCEL");
        b.receives("CANCEL").responds(200).responds(487);
        a.receives(200).receives(487);
        ladder.all_is_over_and_recorded(1);
    }
}

#[test]
fn a_second_invite_at_another_home_outlives_the_calls_node() {
    // The first death is not known yet where the INVITE arrives.
    for dies_first in [true, false] {
        let ladder = Ladder::new(1, RESOURCES);
        let [pbx, carrier] = peers(&ladder);
        let (a, b) = ringing([pbx, carrier]);
        ladder.wait(Duration::from_millis(200));
        pbx.to((node_sip(ladder.idle_node()), 5060));
        if dies_first {
            ladder.kill(ladder.holder());
            a.second_invite().send().within(4).receives(180);
        } else {
            pbx.disconnects();
            a.second_invite().send().receives(180);
            take_over(&ladder);
            a.receives_nothing(15);
        }
        carrier.is_not_called();
        b.answers(a).talks_with(a).hangs_up_on(a);
        assert_one_answered_call(&ladder);
    }
}

#[test]
fn a_second_invite_is_a_new_call_while_the_first_has_its_connection() {
    let ladder = Ladder::new(1, RESOURCES);
    ladder.set("trunk pbx", "limits.concurrent = 2");
    let [pbx, carrier] = peers(&ladder);
    let (a, first) = ringing([pbx, carrier]);
    a.second_invite().send();
    carrier.answers(a).hangs_up_on(a);
    first.receives_nothing(5);
}

/// RFC 3261 §8.2.2.2.
#[test]
fn a_copy_at_another_node_is_merged_while_the_first_has_its_connection() {
    let ladder = Ladder::new(1, RESOURCES);
    ladder.set("trunk pbx", "access.networks = ['192.0.2.0/24']");
    let [pbx, carrier] = [ladder.tcp("192.0.2.1"), ladder.udp("198.51.100.1")];
    let (a, first) = ringing([pbx, carrier]);
    pbx.to((node_sip(ladder.idle_node()), 5060));
    let copy = a.second_invite().with("CSeq: 1 INVITE");
    copy.send().receives(482);
    first.receives_nothing(5);
}

/// The first connection may be half-open.
#[test]
fn a_later_invite_on_another_connection_continues_the_call() {
    let ladder = Ladder::new(1, RESOURCES);
    let [pbx, carrier] = peers(&ladder);
    let (a, b) = ringing([pbx, carrier]);
    pbx.to((node_sip(ladder.idle_node()), 5060));
    a.second_invite().send().receives(180);
    carrier.is_not_called();
    b.answers(a).talks_with(a).hangs_up_on(a);
    assert_one_answered_call(&ladder);
}

#[test]
fn a_second_invite_for_another_number_or_of_another_account_is_a_new_call() {
    for is_other_account in [false, true] {
        let ladder = Ladder::new(1, RESOURCES);
        let [pbx, carrier] = peers(&ladder);
        let (a, _) = ringing([pbx, carrier]);
        pbx.disconnects();
        let second = a.second_invite().without("Proxy-Authorization");
        if is_other_account {
            pbx.account("standby", "a long secret");
            second.send();
        } else {
            second.uri("sip:+493012345679@sip.example.net").send();
        }
        a.receives(503).with("limits.concurrent");
    }
}

#[test]
fn a_second_invite_with_another_offer_ends_the_first_call_and_gets_its_channel() {
    let ladder = Ladder::new(1, RESOURCES);
    let [pbx, carrier] = peers(&ladder);
    let (a, first) = ringing([pbx, carrier]);
    pbx.disconnects();
    a.second_invite().audio("0").send();
    first.receives("CANCEL").responds(200).responds(487);
    carrier.answers(a).hangs_up_on(a);
    ladder.all_is_over_and_recorded(2);
}

#[test]
fn a_cluster_with_an_older_node_takes_a_second_invite_for_a_new_call() {
    let ladder = Ladder::with_versions(1, RESOURCES, [17, 18, 18]);
    let [pbx, carrier] = peers(&ladder);
    let (a, _) = ringing([pbx, carrier]);
    pbx.disconnects();
    a.second_invite().send().receives(503);
}
