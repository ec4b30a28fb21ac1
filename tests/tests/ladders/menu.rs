//! Requests of a caller whose far end is an IVR.

use tests::ladder::Ladder;

const RESOURCES: &str = "
    [[flow]]
    name = 'menu'
    steps = [{ gather = { timeout = '60s', '1' = 'sip:agent@192.0.2.2:5060' } }]
    [[trunk]]
    name = 'desk'
    access.networks = ['192.0.2.0/24']
    [[number]]
    e164 = '+31201234567'
    trunk = 'desk'
    delivery = ['flow:menu']
    [[gateway]]
    name = 'carrier'
    targets = ['sip:198.51.100.1:5060']
    networks = ['198.51.100.1/32']";

/// RFC 3261 §14.2: a re-INVITE without an offer gets one, and its ACK has the answer.
#[test]
fn a_caller_changes_its_session_and_is_connected_after_a_takeover() {
    let ladder = Ladder::new(1, RESOURCES);
    let agent = ladder.udp("192.0.2.2");
    let caller = ladder
        .udp("198.51.100.1")
        .calls("+31201234567")
        .receives(200)
        .sends("ACK");
    assert_eq!(caller.last().formats(), "RTP/AVP 8 101");

    caller.request("INVITE").audio("18").send().receives(488);
    assert_eq!(
        caller
            .request("INVITE")
            .body("")
            .send()
            .receives(200)
            .last()
            .formats(),
        "RTP/AVP 8 0 101"
    );
    caller.request("ACK").audio("0 101").send();
    caller.sends("OPTIONS").receives(200);
    caller
        .request("UPDATE")
        .audio("18 0 101")
        .send()
        .receives(200)
        .with("RTP/AVP 0 101");

    ladder.take_over();
    caller.sends_event(1);
    let agent = agent.is_called();
    assert_eq!(agent.first().formats(), "RTP/AVP 0 101");
    agent
        .responds(200)
        .receives("ACK")
        .talks_with(caller)
        .hangs_up_on(caller);
    ladder.all_is_over_and_recorded(1);
}

#[test]
fn an_ack_that_arrives_while_a_target_rings_completes_its_reinvite() {
    let ladder = Ladder::new(2, RESOURCES);
    let agent = ladder.udp("192.0.2.2");
    let caller = ladder
        .udp("198.51.100.1")
        .calls("+31201234567")
        .receives(200)
        .sends("ACK");
    caller
        .request("INVITE")
        .audio("0 101")
        .send()
        .receives(200)
        .sends_event(1);
    let agent = agent.is_called();
    caller.sends("ACK").receives_nothing(1);
    agent.responds(200).receives("ACK");

    agent
        .request("INVITE")
        .media("m=audio PORT RTP/AVP 0\na=sendonly")
        .send();
    caller.receives("INVITE").with("a=sendonly").answers(agent);
}

/// The caller has offered PCMU too, but the menu has answered with PCMA alone.
#[test]
fn a_call_to_an_agent_with_the_other_law_stays_transcoded_after_a_takeover() {
    let ladder = Ladder::new(3, RESOURCES);
    ladder.set("trunk desk", "media.codecs = ['PCMA', 'PCMU']");
    let agent = ladder.udp("192.0.2.2");
    let caller = ladder
        .udp("198.51.100.1")
        .invite("+31201234567")
        .audio("8 0 101")
        .send();
    caller
        .receives(200)
        .with("RTP/AVP 8 101")
        .sends("ACK")
        .sends_event(1);
    let agent = agent
        .is_called()
        .responds(488)
        .receives("INVITE")
        .response(200)
        .audio("0 101")
        .send()
        .receives("ACK");
    ladder.take_over();
    for _ in 0..10 {
        caller.sends_packet(8, &[0x11; 160]);
    }
    assert_eq!(agent.packets().pop().expect("audio arrives").format, 0);
}
