//! The providers' requirements, by number (`tests/requirements.table`), tested with their profiles.

use std::net::SocketAddr;

use super::bench::{SDP, header, request};
use super::{Bench, Peer};
use crate::Drop;

const TO: &str = "<sip:+493012345678@127.0.0.1>";

/// A trunk at 127.0.0.8 with this profile, known by its address.
fn trunk(profile: &str, more: &str) -> String {
    format!(
        "\n[[tenant]]\nname = \"provider\"\naccount_sid = \"acc7\"\n\n[[trunk]]\nname = \"theirs\"\n\
         profile = \"{profile}\"\ntenant = \"provider\"\ncaller_ids = [\"+31201234567\"]\n\
         default_caller_id = \"+31201234567\"\n[trunk.access]\nnetworks = [\"127.0.0.8/32\"]\n\
         transports = [\"udp\"]\nauth = [\"address\"]\nports = []\n{more}"
    )
}

async fn peer() -> Peer {
    Peer::bind("127.0.0.8:0".parse().expect("literal")).await
}

/// A call as each provider's customers place it.
fn invite(name: &str, from: SocketAddr, lines: &str) -> String {
    let invite = request("INVITE", name, 1, from, TO, SDP);
    let always =
        "X-Exotel-AccountSid: acc7\r\nP-Asserted-Identity: <sip:+31201234567@127.0.0.8>\r\n";
    invite.replacen("Content-Type:", &format!("{always}{lines}Content-Type:"), 1)
}

/// EX13, KW19, FL13: what a PBX of each profile is offered by a caller with PCMA, PCMU and G.729.
#[tokio::test]
async fn fl13_ex13_kw19_the_profiles_prefer_their_own_codecs() {
    for (profile, formats) in [
        ("exotel", "8 0 101"),
        ("kwebbl", "8 0 101"),
        ("flip", "0 8 18 101"),
        ("generic", "8 0 18 101"),
    ] {
        let bench = Bench::start().await;
        let theirs = peer().await;
        let called = format!(
            "{}\n[trunk.delivery]\ntargets = [\"sip:{}\"]\n\n[[number]]\ne164 = \"+31207000001\"\n\
             trunk = \"theirs\"\n",
            trunk(profile, ""),
            theirs.at
        );
        bench.apply(&called).await;
        let call = request(
            "INVITE",
            profile,
            1,
            bench.caller.at,
            "<sip:+31207000001@127.0.0.1>",
            SDP,
        );
        let call = call.replacen("sip:+493012345678@", "sip:+31207000001@", 1);
        bench.caller.send(bench.sip, &call).await;
        let offered = theirs.expect("INVITE ").await;
        assert!(
            offered.contains(&format!("RTP/AVP {formats}\r\n")),
            "{profile}: {offered}"
        );
    }
}

/// KW24: sessions of one profile last half an hour and no less; elsewhere a minute and a half will do.
#[tokio::test]
async fn kw24_the_shortest_session_is_the_profiles() {
    for (profile, seconds, status) in [
        ("kwebbl", 1799, "422"),
        ("kwebbl", 1800, "100"),
        ("generic", 90, "100"),
    ] {
        let bench = Bench::with(&trunk(profile, "")).await;
        let theirs = peer().await;
        let timer = format!("Supported: timer\r\nSession-Expires: {seconds}\r\n");
        theirs
            .send(bench.sip, &invite("timer", theirs.at, &timer))
            .await;
        let answer = theirs.expect("SIP/2.0 ").await;
        assert!(
            answer.starts_with(&format!("SIP/2.0 {status}")),
            "{profile}: {answer}"
        );
        if status == "422" {
            assert_eq!(header(&answer, "Min-SE"), "1800");
        }
    }
}

/// FR32, FR33: the six methods of this profile are served, and any other gets 405 with their list.
#[tokio::test]
async fn fr32_fr33_a_method_outside_the_profile_gets_405_with_the_list() {
    let bench = Bench::with(&trunk("flowroute", "")).await;
    let theirs = peer().await;
    let allow = "INVITE, ACK, CANCEL, BYE, REGISTER, OPTIONS";
    for method in [
        "PRACK",
        "SUBSCRIBE",
        "NOTIFY",
        "PUBLISH",
        "INFO",
        "REFER",
        "MESSAGE",
        "UPDATE",
    ] {
        theirs
            .send(
                bench.sip,
                &request(method, method, 1, theirs.at, "<sip:127.0.0.1>", ""),
            )
            .await;
        assert_eq!(
            header(&theirs.expect("SIP/2.0 405").await, "Allow"),
            allow,
            "{method}"
        );
    }
    // OPTIONS; BYE and CANCEL of nothing; a REGISTER without an account; INVITE, and ACK, which has no answer.
    for (method, status) in [
        ("OPTIONS", 200),
        ("BYE", 481),
        ("CANCEL", 481),
        ("REGISTER", 403),
        ("INVITE", 100),
    ] {
        theirs
            .send(
                bench.sip,
                &request(method, method, 1, theirs.at, "<sip:127.0.0.1>", ""),
            )
            .await;
        let answer = theirs.expect("SIP/2.0 ").await;
        assert!(
            answer.starts_with(&format!("SIP/2.0 {status}")),
            "{method}: {answer}"
        );
        if method == "OPTIONS" {
            assert_eq!(
                (header(&answer, "Allow"), header(&answer, "Supported")),
                (allow, "timer")
            );
        }
    }
}

/// FR34: a required extension that is not supported is named in the response. KW18: an ignored method gets no response,
/// but CANCEL is still served.
#[tokio::test]
async fn fr34_kw18_unsupported_requirements_are_named_and_ignored_methods_get_no_response() {
    let bench = Bench::with(&trunk("kwebbl", "")).await;
    let theirs = peer().await;
    theirs
        .send(
            bench.sip,
            &invite("strict", theirs.at, "Require: 100rel\r\n"),
        )
        .await;
    assert_eq!(
        header(&theirs.expect("SIP/2.0 420").await, "Unsupported"),
        "100rel"
    );
    let drops = bench.node.counters();
    theirs
        .send(
            bench.sip,
            &request("MESSAGE", "text", 1, theirs.at, "<sip:127.0.0.1>", ""),
        )
        .await;
    bench
        .until("it is ignored", || drops.drops(Drop::Ignored) == 1)
        .await;
    assert!(theirs.is_silent());
    theirs.send(bench.sip, &invite("call", theirs.at, "")).await;
    bench.callee.expect("INVITE ").await;
    theirs
        .send(
            bench.sip,
            &invite("call", theirs.at, "").replace("INVITE", "CANCEL"),
        )
        .await;
    theirs.expect("SIP/2.0 487").await;
}

/// FR40: a customer whose first port is blocked is served at the second, and answered from there.
#[tokio::test]
async fn fr40_a_second_port_serves_as_the_first() {
    let bench = Bench::start().await;
    for (name, at) in [("first", bench.sip), ("second", bench.second)] {
        bench
            .caller
            .send(at, &request("INVITE", name, 1, bench.caller.at, TO, SDP))
            .await;
        let asked = bench.callee.expect("INVITE ").await;
        bench.callee.answer(bench.sip, &asked, "200 OK", SDP).await;
        let (answer, from) = bench.caller.expect_from("SIP/2.0 200").await;
        assert_eq!(from, at);
        assert!(
            header(&answer, "Contact").contains(&at.to_string()),
            "{answer}"
        );
        let to = header(&answer, "To").to_owned();
        bench
            .caller
            .send(at, &request("ACK", name, 1, bench.caller.at, &to, ""))
            .await;
    }
}

/// FR36: a host that sent Retry-After gets no calls during that time, as long as there is another.
#[tokio::test]
async fn fr36_a_host_that_sent_retry_after_is_tried_last_until_then() {
    for (lines, next) in [("Retry-After: 60\r\n", "other"), ("", "first")] {
        let bench = Bench::start().await;
        let first = Peer::bind("127.0.0.9:0".parse().expect("literal")).await;
        let gateway = format!(
            "\n[[gateway]]\nname = \"first\"\npriority = 1\ntargets = [\"sip:{}\"]\n[gateway.media]\n\
             mode = \"direct\"\n",
            first.at
        );
        bench.apply(&gateway).await;
        bench
            .caller
            .send(
                bench.sip,
                &request("INVITE", "one", 1, bench.caller.at, TO, SDP),
            )
            .await;
        let asked = first.expect("INVITE ").await;
        first
            .refuse(bench.sip, &asked, "503 Service Unavailable", lines)
            .await;
        bench.callee.expect("INVITE ").await;
        bench
            .caller
            .send(
                bench.sip,
                &request("INVITE", "two", 1, bench.caller.at, TO, SDP),
            )
            .await;
        match next {
            "first" => drop(first.expect("INVITE ").await),
            _ => drop(
                bench
                    .callee
                    .expect("INVITE sip:+493012345678@127.0.0.3")
                    .await,
            ),
        }
    }
}

/// EX8, PS10: a raised limit, and another list of trusted hosts, count from the next call on.
#[tokio::test]
async fn ex8_ps10_changes_apply_from_the_next_call() {
    let bench = Bench::start().await;
    let theirs = peer().await;
    let pbx = Peer::bind("127.0.0.9:0".parse().expect("literal")).await;
    let set = |per_minute: u32, trusted: &str| {
        let limits = format!("[trunk.limits]\nper_minute = {per_minute}\n");
        let server = format!(
            "\n[[gateway]]\nname = \"first\"\npriority = 1\ntargets = [\"sip:{}\"]\n[gateway.media]\n\
             mode = \"direct\"\n[gateway.redirect]\nfollow = true\ntrusted = [{trusted}]\n",
            pbx.at
        );
        trunk("generic", &format!("{limits}{server}"))
    };
    let moved = format!("Contact: <sip:1@127.0.0.9:{}>\r\n", pbx.at.port());
    bench.apply(&set(1, "\"127.0.0.7\"")).await;
    theirs.send(bench.sip, &invite("one", theirs.at, "")).await;
    let asked = pbx.expect("INVITE ").await;
    pbx.refuse(bench.sip, &asked, "302 Moved Temporarily", &moved)
        .await;
    // Not trusted: the next carrier is asked.
    bench.callee.expect("INVITE ").await;
    theirs.send(bench.sip, &invite("two", theirs.at, "")).await;
    assert!(
        header(&theirs.expect("SIP/2.0 503").await, "Retry-After")
            .parse::<u32>()
            .is_ok()
    );

    bench.apply(&set(3, "\"127.0.0.9\"")).await;
    theirs
        .send(bench.sip, &invite("three", theirs.at, ""))
        .await;
    let asked = pbx.expect("INVITE sip:+493012345678").await;
    pbx.refuse(bench.sip, &asked, "302 Moved Temporarily", &moved)
        .await;
    pbx.expect("INVITE sip:1@127.0.0.9").await;
}
