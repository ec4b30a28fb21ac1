//! The call and its registration are on two nodes, and one of them dies or is drained.

use tests::ladder::Message;

use super::*;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Fault {
    CallNodeDies,
    CallNodeDrains,
    RegistrationNodeDies,
    RegistrationNodeDrains,
}

impl Fault {
    fn inject(self, site: &Site<'_>) {
        let ladder = site.ladder;
        let call_node = ladder.node_at(site.elsewhere().ip());
        let registration_node = ladder.node_at(site.registered.ip());
        assert_ne!(call_node, registration_node);
        ladder.wait(Duration::from_millis(300));
        match self {
            Fault::CallNodeDies => ladder.kill(call_node),
            Fault::CallNodeDrains => ladder.drain(call_node),
            Fault::RegistrationNodeDies => ladder.kill(registration_node),
            Fault::RegistrationNodeDrains => ladder.drain(registration_node),
        }
    }
}

/// Declares a module of ladders for each fault.
macro_rules! ladders {
    ($($name:ident: $fault:ident,)*) => {$(
        mod $name {
            use super::*;

            #[test]
            fn answered_calls_continue_at_virtual_ips() {
                with_each_peer(&[Homes::Floating], |site| answered_calls_continue(site, Fault::$fault));
            }

            #[test]
            fn ringing_calls_continue_at_virtual_ips() {
                with_each_peer(&[Homes::Floating], |site| ringing_calls_continue(site, Fault::$fault));
            }

            #[test]
            fn an_answered_call_leaves_nothing_behind_at_own_addresses() {
                with_each_peer(&[Homes::Fixed], |site| answered_call_ends(site, Fault::$fault));
            }

            #[test]
            fn a_ringing_call_leaves_nothing_behind_at_own_addresses() {
                with_each_peer(&[Homes::Fixed], |site| ringing_call_ends(site, Fault::$fault));
            }
        }
    )*};
}

ladders! {
    call_node_dies: CallNodeDies,
    call_node_drains: CallNodeDrains,
    registration_node_dies: RegistrationNodeDies,
    registration_node_drains: RegistrationNodeDrains,
}

#[test]
fn a_peer_that_keeps_a_lost_contact_is_checked_until_it_has_left() {
    let ladder = Homes::Fixed.cluster();
    ladder.set("gateway carrier", "media.reinvite = 'never'");
    let site = Site::new(&ladder, Homes::Fixed, Strict::Carrier);
    site.peer.answers_by_itself(&["OPTIONS"]);
    let [caller, callee] = site.answered(site.elsewhere());
    Fault::RegistrationNodeDies.inject(&site);
    callee.within(15).receives("OPTIONS").responds(200);
    callee.within(15).receives("OPTIONS").responds(481);
    caller.within(5).receives("BYE").responds(200);
}

#[test]
fn a_pbx_that_takes_no_reinvite_can_hang_up_after_the_node_of_its_registration_has_died() {
    let ladder = Ladder::new(1, RESOURCES);
    ladder.set("trunk pbx", "media.reinvite = 'never'");
    let lost = ladder.idle_node();
    let pbx = pbx(&ladder).to((node_sip(lost), 5060)).registered();
    ladder.wait(seconds(1));
    let caller = desk(&ladder).calls(PBX_NUMBER);
    let callee = pbx.answers(caller);
    assert_eq!(callee.first().source().ip(), node_sip(lost));
    ladder.kill(lost);
    ladder.wait(seconds(8));
    callee.hangs_up_on(caller);
}

#[test]
fn a_pbx_behind_nat_or_one_that_takes_a_reinvite_gets_the_contact_of_its_registration() {
    for is_behind_nat in [false, true] {
        let ladder = Ladder::new(1, RESOURCES);
        let registered = node_sip(ladder.idle_node());
        let mut pbx = pbx(&ladder);
        if is_behind_nat {
            ladder.set("trunk pbx", "media.reinvite = 'never'");
            pbx = pbx.behind_nat();
        }
        let pbx = pbx.to((registered, 5060)).registered();
        ladder.wait(seconds(1));
        desk(&ladder).calls(PBX_NUMBER);
        pbx.is_called().with(&format!("Contact: <sip:{registered}"));
    }
}

#[test]
fn a_restarted_node_keeps_a_leg_at_the_registration_of_another_node() {
    for node in 1..=3 {
        let ladder = Homes::Fixed.cluster();
        let site = Site::new(&ladder, Homes::Fixed, Strict::Carrier);
        let registrar = ladder.node_at(site.registered.ip());
        if node == registrar {
            continue;
        }
        let [caller, callee] = site.answered((node_sip(node), 5060).into());
        // Unless the registrar leads, its addresses come after the restarted node has its calls.
        ladder.set_round_trip_between(&[node], &[registrar], Duration::from_millis(80));
        ladder.kill(node);
        ladder.restart(node);
        accept_requests(&site, [caller, callee], 4);
        caller.hangs_up_on(callee);
        site.assert_flow(callee);
    }
}

#[test]
fn a_peer_that_accepts_a_reinvite_with_a_lost_contact_gets_another() {
    let ladder = Homes::Fixed.cluster();
    let lost = 2;
    let [registered, elsewhere] = [lost, 1].map(node_sip);
    let pbx = pbx(&ladder).to((registered, 5060)).registered();
    ladder.wait(seconds(1));
    let caller = desk(&ladder).to((elsewhere, 5060)).calls(PBX_NUMBER);
    let callee = pbx.answers(caller).receives_nothing(1);
    caller
        .request("INVITE")
        .media("m=audio PORT RTP/AVP 8\na=sendonly")
        .send();
    ladder.lose_datagrams_of("192.0.2.1", Duration::from_millis(200));
    ladder.kill(lost);
    callee
        .within(5)
        .receives("INVITE")
        .with(&format!("Contact: <sip:{registered}"));
    ladder.wait(seconds(1));
    callee.answers(caller);

    callee
        .within(5)
        .receives("INVITE")
        .with(&format!("Contact: <sip:{elsewhere}"));
    callee.responds(200).receives("ACK").hangs_up_on(caller);
}

#[test]
fn a_later_target_is_called_from_an_address_that_has_returned_since_the_call_began() {
    let ladder = Homes::Fixed.cluster();
    ladder.set(
        "trunk pbx",
        "delivery.targets = ['sip:192.0.2.3:5060', 'account:1']",
    );
    let first_target = ladder.udp("192.0.2.3");
    let site = Site::new(&ladder, Homes::Fixed, Strict::PbxBehindNat);
    let node = ladder.node_at(site.registered.ip());
    ladder.drain(node);
    ladder.wait(seconds(2));
    let caller = site.desk.to(site.elsewhere()).calls(PBX_NUMBER);
    let first = first_target.is_called().responds(100);
    ladder.resume(node);
    ladder.wait(seconds(1));
    first.responds(503);
    let callee = site.peer.answers(caller);
    assert_eq!(callee.first().source(), site.registered);
}

#[test]
fn a_later_target_is_called_from_the_address_to_which_its_registration_has_moved() {
    let ladder = Homes::Floating.cluster();
    ladder.set(
        "trunk pbx",
        "delivery.targets = ['sip:192.0.2.3:5060', 'account:1']",
    );
    let first_target = ladder.udp("192.0.2.3");
    let site = Site::new(&ladder, Homes::Floating, Strict::PbxBehindNat);
    let caller = site.desk.to(site.registered).calls(PBX_NUMBER);
    let first = first_target.is_called().responds(100);
    site.peer.to(site.elsewhere()).registered();
    ladder.wait(seconds(1));
    first.responds(503);
    let callee = site.peer.answers(caller);
    assert_eq!(callee.first().source(), site.elsewhere());
}

#[test]
fn a_pbx_behind_nat_gets_its_audio_back_by_a_request_to_its_restarted_node() {
    let ladder = Homes::Fixed.cluster();
    let lost = 3;
    let address = (node_sip(lost), 5060);
    let pbx = ladder.tcp("192.0.2.1").account("office", PASSWORD);
    pbx.behind_nat().to(address).registered();
    let caller = desk(&ladder).to(address).calls(PBX_NUMBER);
    let callee = pbx.answers(caller).receives_nothing(1);
    ladder.kill(lost);
    caller
        .within(5)
        .receives("INVITE")
        .responds(200)
        .receives("ACK");
    ladder.restart(lost);
    callee.receives_nothing(3).sends("INVITE").receives(491);
    callee.receives("INVITE").responds(200).receives("ACK");
    callee.talks_with(caller);
}

#[test]
fn a_pbx_that_had_no_binding_at_a_takeover_is_reached_through_its_next_one() {
    let ladder = Homes::Fixed.cluster();
    let lost = 3;
    let address = (node_sip(lost), 5060);
    let pbx = ladder.tcp("192.0.2.1").account("office", PASSWORD);
    pbx.behind_nat().to(address).registered();
    let caller = desk(&ladder).to(address).calls(PBX_NUMBER);
    let callee = pbx.answers(caller);
    pbx.register(0).send().receives(200);
    ladder.wait(seconds(1));
    ladder.kill(lost);
    caller
        .within(5)
        .receives("INVITE")
        .responds(200)
        .receives("ACK");
    ladder.restart(lost);
    callee.receives_nothing(3);
    pbx.registered();
    callee
        .within(10)
        .receives("INVITE")
        .responds(200)
        .receives("ACK");
    callee.talks_with(caller);
}

/// Its BYE may have gone into a connection that was too young to be recorded, and so was never reset.
#[test]
fn a_peer_on_a_stream_is_probed_when_its_audio_stops_long_after_a_takeover() {
    let [registered, elsewhere, _] = Homes::Floating.addresses();
    for lost in [elsewhere, registered] {
        let ladder = Homes::Floating.cluster();
        let pbx = ladder.tcp("192.0.2.1").account("office", PASSWORD);
        pbx.to(registered).registered();
        ladder.wait(seconds(1));
        let caller = desk(&ladder).to(elsewhere).calls(PBX_NUMBER);
        let callee = pbx.answers(caller).receives_nothing(1);
        ladder.kill(ladder.node_at(lost.ip()));
        for _ in 0..3 {
            ladder.wait(seconds(4));
            callee.talks_with(caller);
        }
        while let Some(repeated) = callee.within(0).next() {
            assert_eq!(repeated.name(), "ACK");
        }
        pbx.answers_by_itself(&["OPTIONS"]);
        callee.receives_nothing(8);
        callee.within(4).receives("OPTIONS").responds(481);
        caller.receives("BYE").responds(200);
    }
}

/// RFC 3261 §17.1.1.2, §17.2.2. The replies are lost, and so is the node that knew where the calls were.
#[test]
fn ended_calls_repeat_their_last_replies_through_a_new_holder() {
    let ladder = Homes::Floating.cluster();
    let site = Site::new(&ladder, Homes::Floating, Strict::PbxBehindNat);
    let [released, leaving] = site.answered(site.elsewhere());
    let [refused, busy] = site.ringing(site.elsewhere());
    leaving.sends("BYE");
    busy.responds(486);
    ladder.lose_datagrams_of("192.0.2.1", seconds(1));
    released.within(0).receives("BYE").responds(200);
    refused.within(0).receives(486);
    ladder.lose_datagrams_of("192.0.2.1", seconds(8));
    Fault::RegistrationNodeDies.inject(&site);
    assert!(!busy.is_refusal_acknowledged());

    leaving.within(10).receives(200);
    assert!(busy.receives_nothing(1).is_refusal_acknowledged());
}

fn answered_calls_continue(site: &Site<'_>, fault: Fault) {
    let [first, second, third] = [(); 3].map(|()| site.answered(site.elsewhere()));
    fault.inject(site);

    // This BYE meets the takeover.
    let [caller, callee] = first;
    caller.sends("BYE").within(8).receives(200);
    callee.within(8).receives("BYE").responds(200);
    site.ladder.wait(seconds(3));

    let [caller, callee] = second;
    callee.talks_with(caller).hangs_up_on(caller);

    let [caller, callee] = third;
    holds_and_resumes(caller, callee);
    holds_and_resumes(callee, caller);
    caller.talks_with(callee).hangs_up_on(callee);
    for [_, callee] in [first, second, third] {
        site.assert_flow(callee);
    }

    let [caller, callee] = site.answered(site.elsewhere());
    caller.hangs_up_on(callee);
    site.ladder.all_is_over_and_recorded(4);
}

fn ringing_calls_continue(site: &Site<'_>, fault: Fault) {
    let [first, second] = [(); 2].map(|()| site.ringing(site.elsewhere()));
    fault.inject(site);

    // This answer meets the takeover.
    let [caller, callee] = first;
    callee.responds(200);
    assert_eq!(final_response(caller.within(8)), 200);
    caller.sends("ACK");
    callee.within(8).receives("ACK");
    site.ladder.wait(seconds(3));
    callee.talks_with(caller).hangs_up_on(caller);
    site.assert_flow(callee);

    let [caller, callee] = second;
    assert_eq!(final_response(caller.sends("CANCEL")), 200);
    caller.receives(487);
    callee.receives("CANCEL").responds(200).responds(487);
    site.peer.is_not_called();
    assert!(callee.is_refusal_acknowledged());
    site.assert_flow(callee);
    site.ladder.all_is_over_and_recorded(2);
}

fn answered_call_ends(site: &Site<'_>, fault: Fault) {
    let [caller, callee] = site.answered(site.elsewhere());
    fault.inject(site);
    ends_after(site, fault, [caller, callee]);
    site.ladder.all_is_over_and_recorded(1);
    assert_eq!(site.ladder.channels("desk"), 0);
}

fn ends_after(site: &Site<'_>, fault: Fault, [caller, callee]: [Leg<'_>; 2]) {
    accept_requests(site, [caller, callee], 5);
    if matches!(
        fault,
        Fault::RegistrationNodeDies | Fault::RegistrationNodeDrains
    ) {
        // The BYE of a peer behind NAT goes to the closed address, so the cluster must end the call by itself.
        callee.sends("BYE");
        accept_requests(site, [caller, callee], 60);
        assert!(has_received(caller, "BYE"));
    } else {
        caller.talks_with(callee).hangs_up_on(callee);
        site.assert_flow(callee);
    }
}

fn ringing_call_ends(site: &Site<'_>, fault: Fault) {
    let [caller, callee] = site.ringing(site.elsewhere());
    fault.inject(site);
    match fault {
        Fault::CallNodeDies => {
            callee
                .within(8)
                .receives("CANCEL")
                .responds(200)
                .responds(487);
            assert_eq!(final_response(caller.within(8)), 503);
            site.assert_flow(callee);
        }
        Fault::RegistrationNodeDies => {
            // The answer goes to the dead address.
            callee.responds(200);
            assert!(final_response(caller.within(40)) >= 400);
        }
        Fault::CallNodeDrains | Fault::RegistrationNodeDrains => {
            site.ladder.wait(seconds(1));
            callee.answers(caller);
            ends_after(site, fault, [caller, callee]);
        }
    }
    site.ladder.all_is_over_and_recorded(1);
    assert_eq!(site.ladder.channels("desk"), 0);
}

/// The next final status. A successor may repeat the 180.
#[track_caller]
fn final_response(leg: Leg<'_>) -> u16 {
    loop {
        let status = leg
            .next()
            .as_ref()
            .and_then(Message::status)
            .expect("a response");
        if status >= 200 {
            return status;
        }
    }
}

/// For this many seconds, both legs respond to each request with 200.
fn accept_requests(site: &Site<'_>, legs: [Leg<'_>; 2], duration_s: u64) {
    for _ in 0..duration_s * 10 {
        site.ladder.wait(Duration::from_millis(100));
        for leg in legs {
            while let Some(message) = leg.within(0).next() {
                if !message.is_response() && message.name() != "ACK" {
                    leg.responds(200);
                }
            }
        }
    }
}

fn has_received(leg: Leg<'_>, method: &str) -> bool {
    leg.received()
        .iter()
        .any(|message| message.name() == method)
}
