//! A peer may admit only the source that release 0.5 used: the call's own home, or the node that was asked to place it.

use serde_json::json;
use tests::ladder::HOME;

use super::*;

/// Runs a ladder with a PBX and with a carrier that are registered, and leave it to the ladder what they admit.
fn with_each_open_peer(run: impl Fn(&Site<'_>)) {
    for homes in Homes::BOTH {
        let ladder = homes.cluster();
        let addresses = homes.addresses();
        let site = Site {
            ladder: &ladder,
            desk: desk(&ladder),
            peer: pbx(&ladder).to(addresses[0]).registered(),
            number: PBX_NUMBER,
            registered: addresses[0],
            addresses,
        };
        let carrier = carrier(&ladder);
        ladder.set("gateway carrier", "register = true");
        let register = carrier.receives("REGISTER").responds(200);
        ladder.wait(seconds(1));
        run(&Site {
            peer: carrier,
            number: FAR,
            registered: register.first().source(),
            ..site
        });
        run(&site);
    }
}

/// The peer refuses an INVITE with this status, or ignores it. Returns the leg of the next INVITE.
#[track_caller]
fn is_called_again(peer: Peer<'_>, first_source: IpAddr, status: Option<u16>) -> Leg<'_> {
    let first = peer.is_called();
    assert_eq!(first.first().source().ip(), first_source);
    match status {
        Some(status) => {
            first.responds(status);
            peer.is_called()
        }
        None => peer.within(10).is_called(),
    }
}

#[test]
fn a_leg_that_gets_403_or_no_response_is_tried_again_from_the_home_of_its_call() {
    for status in [Some(403), None] {
        with_each_open_peer(|site| {
            let caller = site.desk.to(site.elsewhere()).calls(site.number);
            let callee = is_called_again(site.peer, site.registered.ip(), status).answers(caller);
            holds_and_resumes(callee, caller);
            caller.talks_with(callee).hangs_up_on(callee);
            for message in callee.received() {
                assert_eq!(message.source(), site.elsewhere(), "{message:?}");
            }
        });
    }
}

/// Adds a dearer carrier, which is tried after the first.
fn dearer_carrier(ladder: &Ladder) -> Peer<'_> {
    ladder.add(
        "[[gateway]]\nname = 'dearer'\npriority = 200\ntargets = ['sip:198.51.100.2:5060']\nprobe.interval = '0s'",
    );
    ladder.udp("198.51.100.2")
}

/// The API of a node without a virtual IP calls the desk, and then a far number. Returns that node.
fn place_call(ladder: &Ladder) -> u64 {
    let asked = ladder.idle_node();
    let order = json!({ "trunk": "desk", "from": "sip:a@192.0.2.2", "to": FAR });
    ladder
        .api()
        .at(asked)
        .with_key("one")
        .post("/v1/calls", &order);
    asked
}

#[test]
fn a_dead_carrier_is_tried_once_if_it_has_accepted_our_registration_at_that_address() {
    for homes in Homes::BOTH {
        let ladder = homes.cluster();
        let dearer = dearer_carrier(&ladder);
        let site = Site::new(&ladder, homes, Strict::Carrier);
        let caller = site.desk.to(site.elsewhere()).calls(FAR);
        site.peer.is_called();
        dearer.within(5).is_called().answers(caller);
        assert!(site.peer.not_admitted().is_empty());
    }
}

#[test]
fn the_second_try_precedes_a_dearer_carrier_unless_the_first_has_responded_at_the_virtual_ip() {
    for evidence in ["none", "refusal", "call", "probe"] {
        let ladder = Ladder::new(1, RESOURCES);
        let [desk, carrier] = [desk(&ladder), carrier(&ladder)];
        let dearer = dearer_carrier(&ladder);
        if evidence == "call" {
            let caller = desk.calls(FAR);
            caller.hangs_up_on(carrier.answers(caller));
        } else if evidence == "refusal" {
            let caller = desk.calls(FAR);
            carrier.is_called().responds(100).responds(403);
            caller.receives(403);
        } else if evidence == "probe" {
            ladder.set("gateway carrier", "probe.interval = '5s'");
            ladder.wait(seconds(6));
        }
        let asked = place_call(&ladder);
        desk.is_called().responds(200).receives("ACK");
        assert_eq!(carrier.is_called().first().source().ip(), HOME);
        if matches!(evidence, "none" | "refusal") {
            let second = carrier.within(5).is_called();
            assert_eq!(second.first().source().ip(), node_sip(asked));
            dearer.is_not_called();
        } else {
            dearer.within(5).is_called();
            carrier.is_not_called();
        }
    }
}

#[test]
fn a_challenge_gets_the_second_try_only_if_there_is_no_password_for_it() {
    const CHALLENGE: &str = "WWW-Authenticate: Digest realm=\"far\", nonce=\"n\"";
    let ladder = Ladder::new(1, RESOURCES);
    let [desk, carrier] = [desk(&ladder), carrier(&ladder)];
    let asked = place_call(&ladder);
    desk.is_called().response(401).with(CHALLENGE).send();
    let second = desk.is_called().responds(200).receives("ACK");
    assert_eq!(second.first().source().ip(), node_sip(asked));

    // The carrier refuses our password.
    let leg = carrier.is_called().response(401).with(CHALLENGE).send();
    leg.receives("INVITE").response(401).with(CHALLENGE).send();
    carrier.is_not_called();
}

#[test]
fn a_node_can_keep_the_calls_that_it_places_at_its_own_address() {
    let ladder = Ladder::configured(1, RESOURCES, |mut config| {
        config.places_calls_here = true;
        config
    });
    let peers = [desk(&ladder), carrier(&ladder)];
    let asked = place_call(&ladder);
    for peer in peers {
        let leg = peer.is_called().responds(200).receives("ACK");
        assert_eq!(leg.first().source().ip(), node_sip(asked));
    }
}

#[test]
fn no_other_failure_is_tried_again() {
    with_each_open_peer(|site| {
        for (address, statuses) in [
            (site.registered, &[403][..]),
            (site.elsewhere(), &[404]),
            (site.elsewhere(), &[403, 403]),
        ] {
            let caller = site.desk.to(address).calls(site.number);
            for status in statuses {
                site.peer.is_called().responds(*status);
            }
            caller.receives(statuses[0]);
            site.peer.is_not_called();
        }
    });
}

#[test]
fn each_leg_of_a_placed_call_is_tried_again_from_the_node_that_was_asked() {
    for status in [Some(403), None] {
        let ladder = Ladder::new(1, RESOURCES);
        let peers = [desk(&ladder), carrier(&ladder)];
        let asked = place_call(&ladder);
        let [first, second] = peers.map(|peer| {
            is_called_again(peer, HOME, status)
                .responds(200)
                .receives("ACK")
        });
        first
            .receives_nothing(1)
            .talks_with(second)
            .hangs_up_on(second);
        for message in [first, second].into_iter().flat_map(Leg::received) {
            assert_eq!(message.source().ip(), node_sip(asked), "{message:?}");
        }
    }
}

#[test]
fn the_first_failure_counts_if_the_second_source_is_not_admitted() {
    let ladder = Homes::Floating.cluster();
    let site = Site::new(&ladder, Homes::Floating, Strict::PbxBehindNat);
    let caller = site.desk.to(site.elsewhere()).calls(site.number);
    site.peer.is_called().responds(403);
    caller.within(6).receives(403);
    assert!(!site.peer.not_admitted().is_empty());
}

#[test]
fn a_successor_keeps_the_source_of_the_second_try() {
    let ladder = Homes::Floating.cluster();
    let [registered, elsewhere, _] = Homes::Floating.addresses();
    let pbx = pbx(&ladder).to(registered).registered();
    ladder.wait(seconds(1));
    let caller = desk(&ladder).to(elsewhere).calls(PBX_NUMBER);
    let callee = is_called_again(pbx, registered.ip(), Some(403)).answers(caller);
    ladder.wait(seconds(1));
    ladder.kill(ladder.node_at(elsewhere.ip()));
    ladder.wait(seconds(3));
    caller.hangs_up_on(callee);
    for message in callee.received() {
        assert_eq!(message.source(), elsewhere, "{message:?}");
    }
}
