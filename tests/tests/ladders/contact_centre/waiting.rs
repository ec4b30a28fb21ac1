//! A caller that a flow has answered keeps a live dialog while a target rings, and each new leg obeys the present rules.

use tests::ladder::Message;

use super::*;

const MOBILE: &str = "+12025550199";
const PCMU: &str = "m=audio PORT RTP/AVP 0 101\na=rtpmap:101 telephone-event/8000";
const HOLD: &str = "m=audio PORT RTP/AVP 8 101\na=rtpmap:101 telephone-event/8000\na=sendonly";

/// A cluster whose number leads to a flow that answers and then runs these steps.
pub(super) fn with_flow(steps: &str) -> Ladder {
    let ladder = cluster("");
    ladder.add(&format!(
        "flow = [{{ name = 'line', steps = [{{ answer = {{}} }}, {steps}] }}]"
    ));
    deliver_to(&ladder, &["flow:line"]);
    ladder
}

fn with_queue() -> Ladder {
    with_flow(&format!(
        "{{ queue = {{ targets = ['{AGENT}'], ring = '30s' }} }}"
    ))
}

/// The caller's leg, and that of the agent whose telephone rings.
fn ringing([carrier, desk]: [Peer<'_>; 2]) -> [Leg<'_>; 2] {
    let caller = carrier.calls(NUMBER).receives(200).sends("ACK");
    [caller, desk.is_called().responds(180)]
}

fn post(ladder: &Ladder, method: &'static str, path: &str) {
    assert!(
        ladder.api().request(method, path, "").status < 300,
        "{method} {path}"
    );
    ladder.wait(seconds(1));
}

#[test]
fn the_caller_refreshes_while_an_agent_rings() {
    for is_taken_over in [false, true] {
        let ladder = with_queue();
        let [caller, agent] = ringing(peers(&ladder));
        if is_taken_over {
            ladder.take_over();
        }
        caller.sends("UPDATE").receives(200);
        agent.responds(200).receives("ACK");
        assert_two_way_audio(caller, agent);
        caller.hangs_up_on(agent);
    }
}

/// The agent answers the offer that it got, and then gets the caller's present session.
#[test]
fn a_hold_or_a_new_codec_while_an_agent_rings_reaches_that_agent() {
    for (media, expected) in [(HOLD, "a=sendonly"), (PCMU, "RTP/AVP 0 101")] {
        for is_taken_over in [false, true] {
            let ladder = with_queue();
            let [caller, agent] = ringing(peers(&ladder));
            caller
                .request("INVITE")
                .media(media)
                .send()
                .receives(200)
                .sends("ACK");
            if is_taken_over {
                ladder.take_over();
            }
            agent.responds(200).receives("ACK");
            agent
                .receives("INVITE")
                .with(expected)
                .responds(200)
                .receives("ACK");
            caller.hangs_up_on(agent);
        }
    }
}

#[test]
fn the_ringing_tone_follows_a_change_of_codec() {
    let ladder = with_queue();
    let [caller, _] = ringing(peers(&ladder));
    caller
        .request("INVITE")
        .media(PCMU)
        .send()
        .receives(200)
        .sends("ACK")
        .receives_nothing(1)
        .packets();
    let packets = caller.receives_nothing(1).packets();
    assert!(!packets.is_empty() && packets.iter().all(|packet| packet.format == 0));
}

#[test]
fn a_forward_obeys_a_suspension_or_block_that_came_during_the_call() {
    let bans = [
        ("POST", "/v1/trunks/desk/suspend"),
        ("PUT", "/v1/blocklists/destinations/%2B1202555019*"),
    ];
    // The number is planned with the agent, or after it.
    let flows = [
        (
            format!("{{ connect = ['{AGENT}', 'number:{MOBILE}'] }}"),
            "forward-refused",
        ),
        (
            format!("{{ connect = ['{AGENT}'] }}, {{ connect = ['number:{MOBILE}'] }}"),
            "flow-without-target",
        ),
    ];
    for (method, path) in bans {
        for (steps, event) in &flows {
            let ladder = with_flow(steps);
            let [carrier, desk] = peers(&ladder);
            let [caller, agent] = ringing([carrier, desk]);
            post(&ladder, method, path);
            agent.responds(486);
            caller.receives("BYE").responds(200);
            carrier.is_not_called();
            assert!(
                ladder
                    .records()
                    .iter()
                    .any(|record| record["events"].to_string().contains(event))
            );
        }
    }
}

#[test]
fn a_forward_is_called_once_its_block_is_lifted() {
    let ladder = with_flow(&format!(
        "{{ connect = ['{AGENT}'] }}, {{ connect = ['number:{MOBILE}'] }}"
    ));
    let block = "/v1/blocklists/destinations/%2B1202555019*";
    post(&ladder, "PUT", block);
    let [carrier, desk] = peers(&ladder);
    let [_, agent] = ringing([carrier, desk]);
    post(&ladder, "DELETE", block);
    agent.responds(486);
    carrier.is_called().with(&format!("INVITE sip:{MOBILE}"));
}

#[test]
fn an_event_from_before_a_takeover_is_in_the_record() {
    let ladder = with_flow(&format!(
        "{{ play = 'absent' }}, {{ connect = ['{AGENT}'] }}"
    ));
    let [caller, agent] = ringing(peers(&ladder));
    agent.responds(200).receives("ACK");
    ladder.take_over();
    caller.hangs_up_on(agent);
    assert_eq!(events(&ladder, "prompt-missing").len(), 1);
}

#[test]
fn a_limit_that_stops_a_step_is_in_the_record() {
    let ladder = with_flow("{ connect = ['number:+12025550101'] }");
    ladder.add(
        "trunk = [{ name = 'other', delivery.targets = ['sip:203.0.113.9'], limits.concurrent = 1 }]
        number = [{ e164 = '+12025550101', trunk = 'other' }]",
    );
    let [carrier, _] = peers(&ladder);
    ladder
        .udp("203.0.113.9")
        .answers(carrier.calls("+12025550101"));
    carrier
        .calls(NUMBER)
        .receives(200)
        .sends("ACK")
        .receives("BYE")
        .responds(200);
    assert!(
        ladder
            .records()
            .iter()
            .any(|record| record["events"].to_string().contains("flow-limited:"))
    );
}

#[test]
fn a_digit_by_info_reaches_a_bot() {
    let ladder = cluster("");
    deliver_to(&ladder, &["stream:ws://bot.example/"]);
    ladder.set("gateway carrier", "media.dtmf = 'info'");
    let caller = peers(&ladder)[0].calls(NUMBER).receives(200).sends("ACK");
    let bot = ladder.accept_stream();
    let info = caller
        .request("INFO")
        .body("Signal=7\r\nDuration=160\r\n")
        .with("Content-Type: application/dtmf-relay");
    info.send().receives(200).receives_nothing(1);
    assert!(bot.receive().contains(&env::AttachmentOutput::Digit('7')));
}

#[test]
fn a_successor_keeps_the_settings_of_a_deleted_trunk() {
    let ladder = cluster("");
    let [caller, agent] = connect(&ladder);
    post(
        &ladder,
        "DELETE",
        &format!("/v1/numbers/{}", NUMBER.replace('+', "%2B")),
    );
    post(&ladder, "DELETE", "/v1/trunks/desk");
    ladder.take_over();
    caller.sends("UPDATE").receives(200);
    agent.hangs_up_on(caller);
}

#[test]
fn a_target_whose_trunk_is_deleted_while_another_rings_is_skipped() {
    let ladder = cluster("");
    ladder.add("trunk = [{ name = 'other', delivery.targets = ['sip:203.0.113.9'] }]");
    deliver_to(
        &ladder,
        &[AGENT, "trunk:other:agent", "sip:last@192.0.2.21"],
    );
    let [carrier, desk] = peers(&ladder);
    let [other, last] = ["203.0.113.9", "192.0.2.21"].map(|address| ladder.udp(address));
    carrier.calls(NUMBER);
    let first = desk.is_called().responds(100);
    deliver_to(&ladder, &[AGENT]);
    post(&ladder, "DELETE", "/v1/trunks/other");
    first.responds(503);
    last.is_called();
    other.is_not_called();
}

#[test]
fn a_repeated_invite_with_other_codecs_has_a_higher_version() {
    let ladder = cluster("");
    let [carrier, desk] = peers(&ladder);
    carrier.calls(NUMBER);
    let version = |invite: &Message| {
        invite
            .sdp_line("o=")
            .split(' ')
            .nth(2)
            .unwrap()
            .parse::<u64>()
            .unwrap()
    };
    let agent = desk.is_called().responds(488);
    let first = agent.first();
    let second = agent.receives("INVITE").last();
    assert_ne!(first.formats(), second.formats());
    assert_eq!(version(&second), version(&first) + 1);
}
