//! The node that carries a call is killed, and no peer notices.

use std::time::Duration;

use tests::ladder::{Ladder, node_media, node_sip};

use super::{NUMBER, cluster, peers};

/// RFC 3665 §3.1 through the cluster. The successor takes the call over without a SIP message.
#[test]
fn answered_then_the_node_dies() {
    let ladder = cluster(1);
    let [pbx, carrier] = peers(&ladder);
    let a = pbx.calls(NUMBER);
    let b = carrier.is_called().responds(180);
    a.receives(180);
    b.answers(a);

    ladder.take_over();
    a.receives_nothing(1);
    // These peers send no media, so each is probed once.
    a.within(3).receives("OPTIONS").responds(200);
    b.receives("OPTIONS").responds(200).receives_nothing(40);
    a.hangs_up_on(b);
    ladder.all_is_over_and_recorded(1);
}

/// The carrier's 200 is retransmitted until it reaches the successor: one ring, one answer, no second INVITE.
#[test]
fn ringing_then_the_node_dies() {
    let ladder = cluster(2);
    let [pbx, carrier] = peers(&ladder);
    let a = pbx.calls(NUMBER);
    let b = carrier.is_called().responds(180);
    a.receives(180);

    ladder.wait(Duration::from_secs(1));
    ladder.kill(ladder.holder());
    b.responds(200).within(5).receives("ACK");
    a.within(5).receives(200).sends("ACK");
    a.talks_with(b);
    b.hangs_up_on(a);
    carrier.is_not_called();
    ladder.all_is_over_and_recorded(1);
}

/// Under `keep-floating`, peers that answer no probe may be talking through the former holder, beyond a split link.
#[test]
fn a_silent_call_stays_counted_while_its_former_holder_may_keep_the_address() {
    let resources = "[[trunk]]\nname = 'pbx'\ncaller_ids = ['+14155551234']\naccess.networks = ['192.0.2.0/24']\n\
                     [[gateway]]\nname = 'carrier'\ntargets = ['sip:198.51.100.1:5060']";
    for (returns, limit) in [(true, 3_600), (false, 55)] {
        let ladder = Ladder::configured(1, resources, |mut config| {
            if let Some(cluster) = &mut config.cluster {
                cluster.keeps_floating = Some(Duration::from_secs(limit));
            }
            config
        });
        let [pbx, carrier] = ["192.0.2.1", "198.51.100.1"].map(|at| ladder.udp(at));
        let a = pbx.calls(NUMBER);
        a.talks_with(carrier.answers(a));
        for peer in [pbx, carrier] {
            peer.answers_by_itself(&["OPTIONS"]);
        }
        let first = ladder.holder();
        ladder.kill(first);
        // Without `keep-floating` it ends after 5 s and Timer F, 32 s.
        ladder.wait(Duration::from_secs(50));
        assert_eq!((ladder.channels("pbx"), ladder.records().len()), (1, 0));
        if returns {
            ladder.restart(first);
        }
        ladder.wait(Duration::from_secs(55));
        assert_eq!(
            (ladder.channels("pbx"), ladder.records().len()),
            (0, 1),
            "returns: {returns}"
        );
    }
}

/// The survivors have no lease for a moment of the election, which may be when a part of the file is complete.
#[test]
fn a_recording_on_a_survivor_has_no_gap_when_the_leader_dies() {
    let leader_of = |ladder: &Ladder| ladder.node(1).cluster().status().leader.unwrap().0;
    let is_survivor = |seed: &u64| {
        let ladder = cluster(*seed);
        leader_of(&ladder) != ladder.holder()
    };
    let seeds: Vec<u64> = (1..20).filter(is_survivor).collect();
    assert!(!seeds.is_empty());
    // A part has 20 packets, and only some elections are long enough.
    for seed in seeds {
        for packets in (20..40).step_by(4) {
            let ladder = cluster(seed);
            ladder.set("trunk pbx", "recording.file = 'wav'");
            let [pbx, carrier] = peers(&ladder);
            let a = pbx.calls(NUMBER);
            let b = carrier.answers(a);
            a.sends_audio(vec![vec![0x20; 160]; packets]);
            ladder.kill(leader_of(&ladder));
            a.sends_audio(vec![vec![0x20; 160]; 100]);
            a.hangs_up_on(b);
            assert_eq!(ladder.record()["events"], serde_json::json!(["recorded"]));
        }
    }
}

/// The NAT drops the first re-INVITE, which comes from the address of the adopting node.
#[test]
fn a_peer_that_has_missed_its_new_media_address_gets_it_from_the_next_owner() {
    let ladder = cluster(1);
    let first = ladder.idle_node();
    ladder.set(
        "trunk pbx",
        "account = [{ username = 'office', password = 'a long secret' }]",
    );
    let pbx = ladder.udp("192.0.2.1").behind_nat();
    let pbx = pbx.account("office", "a long secret");
    let pbx = pbx.to((node_sip(first), 5060)).registered();
    let carrier = ladder.udp("198.51.100.1");
    let caller = pbx.calls(NUMBER);
    let callee = carrier.answers(caller);
    ladder.wait(Duration::from_secs(1));
    ladder.kill(first);
    callee.within(5).receives("INVITE");
    let media = callee.last().media().ip();
    callee.responds(200).receives("ACK");
    let adopter = (1..=3).find(|node| node_media(*node) == media).unwrap();
    ladder.restart(first);
    ladder.wait(Duration::from_secs(2));
    ladder.kill(adopter);
    ladder.restart(adopter);
    caller.within(10).receives("INVITE");
    assert_eq!(caller.last().media().ip(), media);
    caller.responds(200).receives("ACK");
    caller.talks_with(callee);
}
