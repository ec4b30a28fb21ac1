//! SIPREC recorders (RFC 7866).

use super::*;

#[test]
fn recorders_that_are_silent_refuse_or_send_nonsense_end_a_call_only_if_it_requires_one() {
    for is_required in [false, true] {
        let addresses = ["192.0.2.40", "192.0.2.41", "192.0.2.42"];
        let uris = addresses.map(|address| format!("sip:{address}"));
        let ladder = cluster(&format!(
            "recording = {{ siprec = {uris:?}, siprec_mode = 'fallback', required = {is_required} }}"
        ));
        let [silent, refusing, confused] = addresses.map(|address| ladder.udp(address));
        let [caller, agent] = connect(&ladder);
        silent.is_called();
        refusing.within(10).is_called().responds(420);
        confused
            .is_called()
            .response(200)
            .body("no session")
            .send()
            .receives("ACK")
            .receives("BYE")
            .responds(200);
        if is_required {
            caller.receives("BYE").responds(200);
            agent.receives("BYE").responds(200);
        } else {
            assert_two_way_audio(caller, agent);
            caller.hangs_up_on(agent);
        }
        assert_eq!(ladder.record()["hangup_by"] == "caller", !is_required);
        assert!(!events(&ladder, "siprec-failed:").is_empty());
        for why in ["no-answer", "refused", "unusable-answer"] {
            assert_eq!(
                metric(
                    &ladder,
                    &format!("banyan_siprec_failures_total{{reason=\"{why}\"}}")
                ),
                Some(1.0)
            );
        }
        assert_eq!(metric(&ladder, "banyan_siprec_failures_total"), Some(3.0));
    }
}

#[test]
fn a_call_that_ends_before_its_silent_recorder_times_out_has_the_event() {
    for (lasts_ms, has_event) in [(200, false), (2_000, true)] {
        let ladder = cluster("recording.siprec = ['sip:192.0.2.40;transport=udp']");
        let silent = ladder.udp("192.0.2.40");
        let [carrier, desk] = peers(&ladder);
        let caller = carrier.calls(NUMBER);
        let agent = desk.answers(caller);
        silent.is_called();
        ladder.wait(Duration::from_millis(lasts_ms));
        caller.hangs_up_on(agent);
        let failures = events(&ladder, "siprec-failed:no-answer");
        assert_eq!(!failures.is_empty(), has_event, "after {lasts_ms} ms");
    }
}

/// A metric of the node that holds the home.
fn metric(ladder: &Ladder, name: &str) -> Option<f64> {
    tests::metrics::sum(&ladder.at(ladder.holder(), |node| node.metrics()), name)
}

/// Accepts the open INVITE and any that follow, with both streams at one port.
fn accept(session: Leg<'_>) {
    let streams = "m=audio PORT RTP/AVP 8\na=recvonly\n".repeat(2);
    session.response(200).media(&streams).send().receives("ACK");
    accept_changes(session);
}

fn accept_changes(session: Leg<'_>) {
    if let Some(request) = session.next() {
        assert_eq!(request.name(), "INVITE");
        accept(session);
    }
}

#[test]
fn a_recorder_keeps_its_dialog_in_a_takeover_and_gets_nothing_of_a_pause() {
    let ladder = cluster("recording.siprec = ['sip:192.0.2.40']");
    let recorder = ladder.udp("192.0.2.40");
    let [caller, agent] = connect(&ladder);
    let session = recorder.is_called().with("Require: siprec");
    assert_eq!(metric(&ladder, "banyan_siprec_sessions"), Some(0.0));
    accept(session);
    assert_two_way_audio(caller, agent);
    assert_eq!(metric(&ladder, "banyan_siprec_sessions"), Some(1.0));
    session
        .received_audio()
        .has(CALLER_HERTZ, 900)
        .has(AGENT_HERTZ, 900);

    let api = ladder.api();
    api.order(&api.only_call(), "recording", &json!({ "action": "pause" }));
    caller.sends_tone(SECRET_HERTZ, 200);
    accept_changes(session);
    ladder.take_over();
    accept_changes(session);
    caller.sends_tone(SECRET_HERTZ, 200);
    api.order(
        &api.only_call(),
        "recording",
        &json!({ "action": "resume" }),
    );
    accept_changes(session);
    assert_two_way_audio(caller, agent);
    session
        .received_audio()
        .has(CALLER_HERTZ, 900)
        .has(AGENT_HERTZ, 900)
        .lacks(SECRET_HERTZ);

    recorder.is_not_called();
    assert_eq!(metric(&ladder, "banyan_siprec_sessions"), Some(1.0));
    caller.hangs_up_on(agent);
    session.receives("BYE").responds(200);
    ladder.wait(seconds(1));
    assert_eq!(metric(&ladder, "banyan_siprec_sessions"), Some(0.0));
}

#[test]
fn a_recorder_gets_the_ids_of_the_call_and_an_aware_caller_is_notified() {
    let ladder = cluster("recording.siprec = ['sip:192.0.2.40']");
    let recorder = ladder.udp("192.0.2.40");
    let [carrier, desk] = peers(&ladder);
    let caller = carrier
        .invite(NUMBER)
        .with("Supported: record-aware")
        .with("Session-ID: ab30317f1a784dc48ff824d0d3715d86")
        .send();
    let agent = desk.answers(caller);
    caller
        .receives("INVITE")
        .with("a=record:on")
        .responds(200)
        .receives("ACK");
    let session = recorder
        .is_called()
        .with("<sipSessionID>ab30317f1a784dc48ff824d0d3715d86<");
    session.with(&format!(">{}</callId>", agent.first().header("Call-ID")));
    accept(session);

    let api = ladder.api();
    api.order(&api.only_call(), "recording", &json!({ "action": "pause" }));
    caller
        .receives("INVITE")
        .with("a=record:paused")
        .responds(200)
        .receives("ACK");
    agent.receives_nothing(1);
}

#[test]
fn the_only_recorder_may_answer_slowly_and_is_called_again_after_its_bye() {
    let ladder = cluster("recording = { siprec = ['sip:192.0.2.40'], required = true }");
    let recorder = ladder.udp("192.0.2.40");
    let [caller, agent] = connect(&ladder);
    let first = recorder.is_called().responds(100).receives_nothing(10);
    accept(first);
    first.sends("BYE").receives(200);
    let second = recorder.within(4).is_called();
    accept(second);
    assert_two_way_audio(caller, agent);
    second
        .received_audio()
        .has(CALLER_HERTZ, 900)
        .has(AGENT_HERTZ, 900);
}

#[test]
fn probes_of_a_recorder_commit_nothing_and_a_successor_continues_above_them() {
    let ladder = cluster("recording.siprec = ['sip:192.0.2.40']");
    let recorder = ladder.udp("192.0.2.40").answers_by_itself(&[]);
    let [caller, agent] = connect(&ladder);
    let session = recorder.within(25).is_called();
    session
        .response(200)
        .media(&"m=audio PORT RTP/AVP 8\na=recvonly\n".repeat(2))
        .send()
        .receives("ACK");
    let cseq = |leg: Leg<'_>| {
        leg.last()
            .header("CSeq")
            .split(' ')
            .next()
            .unwrap()
            .parse::<u32>()
            .unwrap()
    };
    let record = || {
        ladder
            .node(1)
            .cluster()
            .read(|state| state.calls().next().unwrap().services.clone())
    };
    ladder.wait(seconds(1));
    let committed = record();
    for expected in [2, 3] {
        assert_eq!(
            cseq(session.within(25).receives("OPTIONS").responds(200)),
            expected
        );
    }
    assert_eq!(record(), committed);

    ladder.take_over();
    caller.hangs_up_on(agent);
    assert!(cseq(session.receives("BYE").responds(200)) > 3);
}

const WITH_ACCOUNT: &str = "recording = { siprec = ['sip:192.0.2.40'], required = true }
    siprec_credentials = { username = 'src', password = 'quince-71' }";

/// Challenges the open request, and checks the digest of its repetition.
#[track_caller]
fn challenge(session: Leg<'_>, status: u16, nonce: &str) {
    let (demand, answer) = match status {
        401 => ("WWW-Authenticate", "Authorization"),
        _ => ("Proxy-Authenticate", "Proxy-Authorization"),
    };
    let request = session.last();
    let field = format!(r#"{demand}: Digest realm="srs", nonce="{nonce}", qop="auth""#);
    let repeated = session
        .response(status)
        .with(&field)
        .send()
        .receives(request.name())
        .last();
    assert_eq!(repeated.cseq().0, request.cseq().0 + 1);
    assert!(simulation::parties::agent::is_authorized(
        &repeated,
        answer,
        nonce,
        "quince-71"
    ));
}

#[test]
fn a_recorder_redirects_challenges_and_moves_across_a_takeover() {
    let ladder = cluster(WITH_ACCOUNT);
    let [front, busy, member, moved] =
        [40, 41, 42, 43].map(|host| ladder.udp(&format!("192.0.2.{host}")));
    let [caller, agent] = connect(&ladder);
    let redirect = front
        .is_called()
        .response(302)
        .with("Contact: <sip:b@192.0.2.42;pool=7>;q=0.5, <sip:a@192.0.2.41>")
        .send();
    busy.is_called().responds(486);
    assert!(redirect.is_refusal_acknowledged());
    let session = member.is_called();
    assert_eq!(session.first().uri(), "sip:b@192.0.2.42;pool=7");
    challenge(session, 407, "proxy");
    challenge(session, 401, "first");
    session.with("nc=00000002");
    ladder.take_over();
    let streams = "m=audio PORT RTP/AVP 8\na=recvonly\n".repeat(2);
    session.response(200).media(&streams).send().receives("ACK");
    // The successor can't know which of the two bodies was accepted.
    challenge(session.receives("INVITE"), 401, "second");
    accept(session);
    assert_two_way_audio(caller, agent);
    session.received_audio().has(CALLER_HERTZ, 900);

    session
        .request("UPDATE")
        .with("Contact: <sip:c@192.0.2.43>")
        .send()
        .receives(200);
    caller.hangs_up_on(agent);
    let bye = moved.receives("BYE");
    challenge(bye, 401, "third");
    bye.responds(200);
}

#[test]
fn a_bye_answers_its_own_challenge_after_that_of_a_reinvite() {
    let ladder = cluster(WITH_ACCOUNT);
    let recorder = ladder.udp("192.0.2.40");
    let [caller, agent] = connect(&ladder);
    let session = recorder.is_called();
    accept(session);
    let api = ladder.api();
    api.order(&api.only_call(), "recording", &json!({ "action": "pause" }));
    session.receives("INVITE");
    // The call ends while the challenge is being committed, so the re-INVITE is not repeated.
    session
        .response(401)
        .with(r#"WWW-Authenticate: Digest realm="srs", nonce="invite", qop="auth""#)
        .send();
    caller.request("BYE").send();
    challenge(session.receives("BYE"), 401, "bye");
    session.responds(200);
    agent.receives("BYE").responds(200);
}

#[test]
fn host_names_in_a_recorders_redirect_and_contact_are_resolved_also_by_a_successor() {
    for has_takeover in [false, true] {
        let ladder = cluster("recording.siprec = ['sip:192.0.2.40']");
        ladder.outside().host("member.example.net", "192.0.2.41");
        ladder.outside().host("moved.example.net", "192.0.2.42");
        let [front, member, moved] =
            [40, 41, 42].map(|host| ladder.udp(&format!("192.0.2.{host}")));
        let [caller, agent] = connect(&ladder);
        front
            .is_called()
            .response(302)
            .with("Contact: <sip:a@member.example.net:5060>")
            .send();
        let session = member.is_called();
        accept(session);
        session
            .request("UPDATE")
            .with("Contact: <sip:b@moved.example.net:5060>")
            .send()
            .receives(200);
        if has_takeover {
            ladder.take_over();
        }
        // The look-up takes a moment.
        ladder.wait(seconds(1));
        caller.hangs_up_on(agent);
        moved.receives("BYE").responds(200);
    }
}

#[test]
fn a_recorder_fails_by_its_fourth_redirect_or_by_refusing_the_password() {
    for is_redirect in [true, false] {
        let ladder = cluster(WITH_ACCOUNT);
        let recorder = ladder.udp("192.0.2.40");
        let [caller, _] = connect(&ladder);
        let session = recorder.is_called();
        if is_redirect {
            let redirect = |user| {
                session
                    .response(302)
                    .with(&format!("Contact: <sip:{user}@192.0.2.40>"))
                    .send()
            };
            for user in 1..=3 {
                redirect(user).receives("INVITE");
            }
            redirect(4);
        } else {
            challenge(session, 401, "first");
            session
                .response(401)
                .with(r#"WWW-Authenticate: Digest realm="srs", nonce="next""#)
                .send();
        }
        caller.receives("BYE").responds(200);
        session.receives_nothing(1);
    }
}

#[test]
fn a_silent_recorder_goes_last_until_it_answers_a_probe() {
    let ladder = cluster("recording.siprec = ['sip:srs.example.net:5060', 'sip:192.0.2.41']");
    ladder.outside().host("srs.example.net", "192.0.2.40");
    let [first, spare] = ["192.0.2.40", "192.0.2.41"].map(|address| ladder.udp(address));
    let [carrier, desk] = peers(&ladder);
    desk.answers(carrier.calls(NUMBER));
    first.is_called();
    spare.within(5).is_called().responds(486);

    desk.answers(carrier.calls(NUMBER));
    let second_call = spare.is_called();
    first.is_not_called();
    second_call.responds(486);
    first.is_called().responds(100);

    ladder.wait(seconds(7));
    desk.answers(carrier.calls(NUMBER));
    first.is_called();
    spare.is_not_called();
}
