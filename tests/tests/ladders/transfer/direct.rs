//! Transfers of calls with direct media, which are anchored only if the new leg needs the relay.

use super::*;

/// The customer and the agent talk directly, in PCMA only.
fn direct_call(ladder: &Ladder) -> (Peers<'_>, Leg<'_>, Leg<'_>) {
    ladder.set("trunk pbx", "media.mode = 'direct'");
    let peers = Peers::of(ladder);
    let customer = peers.carrier.invite(OWN).audio("8 101").send();
    let agent = peers.pbx.answers(customer);
    ladder.wait(Duration::from_secs(1));
    (peers, customer, agent)
}

/// Another telephone asks for the agent's place, with these payload types.
fn replaces<'a>(pbx: Peer<'a>, agent: Leg<'_>, formats: &str) -> Leg<'a> {
    pbx.invite(CUSTOMER)
        .with(&format!("Replaces: {}", agent.replaces()))
        .audio(formats)
        .send()
}

/// RFC 3264 §8: all SDP that a leg has received has one origin, and each change has a higher version.
#[track_caller]
fn assert_one_session(leg: Leg<'_>) {
    let origin = |message: &Message| {
        let line = message.sdp_line("o=");
        let mut fields: Vec<String> = line.split(' ').map(str::to_owned).collect();
        let version: u64 = fields.remove(2).parse().expect("a version");
        (fields, version)
    };
    let mut described = leg.received();
    described.retain(|message| message.media_address().is_some());
    assert!(described.len() > 1, "{described:?}");
    for pair in described.windows(2) {
        let (before, after) = (origin(&pair[0]), origin(&pair[1]));
        assert_eq!(before.0, after.0);
        assert!(
            before.1 < after.1 || pair[0].body() == pair[1].body(),
            "{pair:?}"
        );
    }
}

/// The customer has noticed nothing, and its next offer passes unchanged.
#[track_caller]
fn assert_still_direct(customer: Leg<'_>, agent: Leg<'_>) {
    customer.receives_nothing(1).talks_with(agent);
    customer.request("INVITE").audio("8").send();
    let offer = agent.receives("INVITE").last();
    assert_eq!(offer.media_address(), Some(customer.media()));
    agent.answers(customer);
}

#[test]
fn the_transferor_gets_its_bye_right_after_the_last_notify() {
    let ladder = Ladder::new(1, RESOURCES);
    let (peers, _, agent) = direct_call(&ladder);
    refer(agent, TARGET).send().receives(202);
    peers.carrier.is_called().responds(200);
    is_notified(agent, 200);
    agent.within(1).receives("BYE");
}

#[test]
fn a_leg_with_a_common_codec_stays_direct() {
    let ladder = Ladder::new(2, RESOURCES);
    let (peers, customer, agent) = direct_call(&ladder);
    let colleague = replaces(peers.pbx, agent, "0 8 101").receives(200);
    assert_eq!(colleague.last().media_address(), Some(customer.media()));
    let offer = customer.receives("INVITE").last();
    assert_eq!(offer.media_address(), Some(colleague.media()));
}

#[test]
fn parties_that_keep_their_codecs_are_transcoded() {
    let ladder = Ladder::new(3, RESOURCES);
    let (peers, customer, agent) = direct_call(&ladder);
    let colleague = replaces(peers.pbx, agent, "0 101")
        .receives(200)
        .sends("ACK");
    agent.receives("BYE").responds(200);
    let moved = customer.receives("INVITE").last();
    assert_eq!(moved.formats(), "RTP/AVP 8 101");
    assert_eq!(moved.sdp_line("o="), "- 1 2 IN IP4 192.0.2.1");
    customer.responds(200).receives("ACK");
    for leg in [customer, colleague] {
        leg.receives("INVITE").responds(488);
    }

    customer.sends_tone(440.0, 500);
    colleague.received_audio().has(440.0, 300);
    colleague.sends_audio(vec![vec![0x55; 160]; 10]);
    assert_eq!(
        customer.packets().last().map(|packet| packet.format),
        Some(8)
    );
    assert_one_session(customer);
}

#[test]
fn the_remaining_party_keeps_srtp_with_a_key_of_the_relay() {
    let ladder = Ladder::new(4, RESOURCES);
    ladder.set("trunk pbx", "media.mode = 'direct'");
    ladder.set("gateway carrier", "networks = ['198.51.100.0/24']");
    let pbx = Peers::of(&ladder).pbx;
    let carrier = ladder.tls("198.51.100.2").named(CUSTOMER);
    let customer = carrier.invite(OWN).srtp().send();
    let agent = pbx.answers(customer);
    customer.talks_with(agent);

    let colleague = replaces(pbx, agent, "8 101").receives(200).sends("ACK");
    let [of_customer, ..] = settle(&ladder, [customer, agent, colleague], 1);
    of_customer[0].has("RTP/SAVP");
    customer.talks_with(colleague);
    assert_one_session(customer);
}

/// The relay's key would be sent in clear.
#[test]
fn srtp_without_tls_is_not_anchored() {
    let ladder = Ladder::new(5, RESOURCES);
    ladder.set("trunk pbx", "media.mode = 'direct'");
    let peers = Peers::of(&ladder);
    let customer = peers.carrier.invite(OWN).srtp().send();
    let agent = peers.pbx.answers(customer);
    customer.talks_with(agent);
    replaces(peers.pbx, agent, "8 101").receives(488);
    customer.receives_nothing(1).talks_with(agent);
}

#[test]
fn a_failed_transfer_leaves_the_call_direct_and_its_ports_free() {
    // The home has ports for one call.
    let ladder = Ladder::configured(6, RESOURCES, |mut config| {
        let ports = &mut config.floating[0].media_ports;
        ports.last = ports.first + 3;
        config
    });
    let (peers, customer, agent) = direct_call(&ladder);
    // The relay can't transcode G.729.
    replaces(peers.pbx, agent, "18 101").receives(488);
    assert_still_direct(customer, agent);
    ladder.wait(Duration::from_secs(3));

    let other_agent = peers.pbx.invite(TARGET).audio("8 101").send();
    let callee = peers.carrier.answers(other_agent);
    ladder.wait(Duration::from_secs(1));
    let colleague = replaces(peers.pbx, other_agent, "0 101")
        .receives(200)
        .sends("ACK");
    settle(&ladder, [callee, other_agent, colleague], 1);
    callee.talks_with(colleague);

    replaces(peers.pbx, agent, "0 101")
        .receives(503)
        .with("media.ports");
    customer
        .receives_nothing(1)
        .talks_with(agent)
        .hangs_up_on(agent);
}

#[test]
fn a_cluster_at_version_16_does_not_anchor() {
    let ladder = Ladder::with_versions(7, RESOURCES, [17, 17, 16]);
    let (peers, customer, agent) = direct_call(&ladder);
    replaces(peers.pbx, agent, "0 101").receives(488);
    assert_still_direct(customer, agent);
}

#[test]
fn a_join_of_two_codecs_survives_a_takeover() {
    for delay in [0, 4, 8, 12, 16, 20, 40, 300] {
        println!("the holder dies after {delay} ms");
        let ladder = Ladder::new(delay, RESOURCES);
        let (peers, customer, agent) = direct_call(&ladder);
        let consultation = peers.pbx.invite(TARGET).audio("0 101").send();
        let target = peers.carrier.answers(consultation);
        ladder.wait(Duration::from_secs(1));
        refer_replacing(agent, consultation).send();
        ladder.wait(Duration::from_millis(delay));
        ladder.kill(ladder.holder());

        settle(&ladder, [customer, agent, consultation, target], 12);
        assert_one_session(customer);
        assert_one_session(target);
        customer.talks_with(target).hangs_up_on(target);
        assert_charged(&ladder, &[(OWN, "0.01"), (TARGET, "0.6")], "-0.61");
    }
}
