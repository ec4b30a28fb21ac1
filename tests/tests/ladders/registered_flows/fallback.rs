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
        let asked = ladder.idle_node();
        let order = json!({ "trunk": "desk", "from": "sip:a@192.0.2.2", "to": FAR });
        ladder
            .api()
            .at(asked)
            .with_key("one")
            .post("/v1/calls", &order);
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
