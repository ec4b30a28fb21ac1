//! FR: numbers, authentication, header fields, methods and routes of a carrier's customers.

use serde_json::json;
use tests::ladder::{DOMAIN, HOME, Ladder, Peer, node_sip};

use super::{CALLER, assert_has, call, carrier, connect, refused, seconds};

pub(super) const OWN: &str = "+12025550110";
const TOLL_FREE: &str = "+18335550110";
pub(super) const FAR: &str = "+12066418000";
pub(super) const PREFIXED: &str = "12345678*+12066418000";
pub(super) const ACCOUNT: &str = "account = [{ username = 'acme', password = 'secret' }]";

/// The customer's PBX and the carrier.
pub(super) fn peers(ladder: &Ladder) -> [Peer<'_>; 2] {
    [ladder.udp("192.0.2.30").named(OWN), carrier(ladder)]
}

#[test]
fn fr1_a_number_that_is_not_e164_is_refused() {
    let ladder = Ladder::example("flowroute");
    let [pbx, carrier] = peers(&ladder);
    for number in [
        "011442079460000",
        "4155551234",
        "6418000",
        "1206641800",
        "+120664180001",
    ] {
        refused(pbx.invite(&format!("12345678*{number}")), 484);
        assert_has(&ladder.record()["reason"], "identity.number_format");
    }
    carrier.is_not_called();
}

#[test]
fn fr2_fr3_fr6_fr7_the_prefix_admits_and_the_rest_of_the_request_uri_is_routed() {
    let ladder = Ladder::example("flowroute");
    let [pbx, carrier] = peers(&ladder);
    for user in [
        PREFIXED,
        "12345678*12066418000",
        "12345678#+12066418000",
        "12345678%2312066418000",
    ] {
        let invite = call(
            pbx.invite(user).with("To: <sip:+13125550100@example.com>"),
            carrier,
        );
        assert_eq!(invite.uri(), "sip:+12066418000@198.51.100.10:5060");
        assert_eq!(ladder.record()["trunk"], "acme");
    }
}

#[test]
fn fr4_digest_challenges_admits_and_refuses() {
    let ladder = Ladder::example("flowroute");
    ladder.set("trunk acme", ACCOUNT);
    let [pbx, carrier] = peers(&ladder);
    let [first, second] = [(); 2].map(|()| refused(pbx.invite(FAR), 407));
    assert_ne!(
        first.header("Proxy-Authenticate"),
        second.header("Proxy-Authenticate")
    );
    refused(pbx.named("acme").register(60), 401).has("WWW-Authenticate: Digest");
    carrier.is_not_called();

    let uri = format!("sip:{FAR}@{DOMAIN}");
    call(
        pbx.invite(FAR)
            .with(&first.credentials(("acme", "secret"), "INVITE", &uri)),
        carrier,
    );
    ladder.wait(auth::NONCE_LIFETIME);
    refused(
        pbx.invite(FAR)
            .with(&second.credentials(("acme", "secret"), "INVITE", &uri)),
        407,
    )
    .has("stale=true");

    // The second wrong password in a row is final.
    let wrong = |challenge: tests::ladder::Message| {
        pbx.invite(FAR)
            .with(&challenge.credentials(("acme", "wrong"), "INVITE", &uri))
    };
    refused(
        wrong(refused(wrong(refused(pbx.invite(FAR), 407)), 407)),
        403,
    );
    carrier.is_not_called();
}

#[test]
fn fr5_a_nonce_is_accepted_once_on_any_node() {
    let ladder = Ladder::example("flowroute");
    ladder.set("trunk acme", ACCOUNT);
    let [pbx, carrier] = peers(&ladder);
    let at = |node| pbx.to((node_sip(node), 5060)).invite(FAR);
    let credentials = refused(at(1), 407).credentials(
        ("acme", "secret"),
        "INVITE",
        &format!("sip:{FAR}@{DOMAIN}"),
    );
    call(at(2).with(&credentials), carrier);
    for node in 1..=3 {
        refused(at(node).with(&credentials), 407);
    }
    carrier.is_not_called();
}

#[test]
fn fr8_a_missing_or_wrong_prefix_does_not_authenticate() {
    let ladder = Ladder::example("flowroute");
    let [pbx, carrier] = peers(&ladder);
    for user in [FAR, "87654321*+12066418000", "1234567*+12066418000"] {
        refused(pbx.invite(user), 407);
    }
    ladder.set("trunk acme", "access.on_bad_prefix = 'reject'");
    refused(pbx.invite("87654321*+12066418000"), 403);
    carrier.is_not_called();
}

#[test]
fn fr9_two_trunks_at_one_address_are_distinguished_by_prefix() {
    let ladder = Ladder::example("flowroute");
    ladder.add(
        "[[trunk]]\nname = 'second'\nprofile = 'flowroute'\ndefault_caller_id = '+12025550111'\nlimits.concurrent = 1\n\
         access = { networks = ['192.0.2.30/32'], tech_prefix = '87654321' }",
    );
    let [pbx, carrier] = peers(&ladder);
    let (a, b) = connect(pbx.invite("87654321*+12066418000"), carrier);
    refused(pbx.invite("87654321*+12066418000"), 503);
    call(pbx.invite(PREFIXED), carrier);
    assert_eq!(ladder.record()["trunk"], "acme");
    a.hangs_up_on(b);
    assert_eq!(ladder.record()["trunk"], "second");
}

#[test]
fn fr11_fr13_an_incoming_call_has_the_number_and_the_looked_up_name() {
    let ladder = Ladder::example("flowroute");
    ladder.add("[cnam]\nurl = 'https://cnam.example.net/{number}'");
    ladder
        .outside()
        .page("https://cnam.example.net/%2B14155551234", "JANE DOE");
    let [pbx, carrier] = peers(&ladder);
    let shown = || {
        let invite = call(carrier.invite(OWN), pbx);
        ["From", "P-Asserted-Identity"]
            .map(|name| invite.header(name).split('@').next().unwrap().to_owned())
    };
    assert_eq!(shown(), ["<sip:+14155551234"; 2]);
    ladder.set(&format!("number {OWN}"), "cnam_lookup = true");
    assert_eq!(shown(), ["\"JANE DOE\" <sip:+14155551234"; 2]);
}

#[test]
fn fr12_the_caller_id_is_that_of_pai_then_rpid_then_from() {
    let ladder = Ladder::example("flowroute");
    ladder.set(
        "trunk acme",
        "caller_ids = ['+12025550110', '+12025550111', '+12025550112']",
    );
    let [pbx, carrier] = peers(&ladder);
    let rpid = || {
        pbx.invite(PREFIXED)
            .with("Remote-Party-ID: <sip:+12025550111@example.com>;party=calling")
    };
    let pai = rpid().with("P-Asserted-Identity: <sip:+12025550112@example.com>");
    for (invite, shown) in [
        (pai, "+12025550112"),
        (rpid(), "+12025550111"),
        (pbx.invite(PREFIXED), OWN),
    ] {
        assert_eq!(call(invite, carrier).user_in("From"), shown);
    }
}

#[test]
fn fr14_the_outgoing_name_is_the_stored_one() {
    let ladder = Ladder::example("flowroute");
    let [pbx, carrier] = peers(&ladder);
    let named = || {
        call(
            pbx.invite(PREFIXED).replace("From: ", "From: \"Mallory\" "),
            carrier,
        )
    };
    named().lacks("Mallory");
    ladder.set(&format!("number {OWN}"), "cnam = 'ACME INC'");
    named().lacks("Mallory").has("From: \"ACME INC\"");
}

#[test]
fn fr16_fr17_p_charge_info_names_the_billing_number() {
    let ladder = Ladder::example("flowroute");
    let [pbx, carrier] = peers(&ladder);
    let charged = |number: &str| {
        pbx.named(TOLL_FREE)
            .invite(PREFIXED)
            .with(&format!("P-Charge-Info: <sip:{number}@example.com>"))
    };
    assert_eq!(
        call(charged("12025550110"), carrier).user_in("From"),
        TOLL_FREE
    );
    let record = ladder.record();
    assert_eq!(
        (&record["billing_number"], &record["warnings"]),
        (&json!(OWN), &json!([]))
    );

    call(pbx.invite(PREFIXED), carrier);
    assert_has(&ladder.record()["warnings"], "P-Charge-Info");

    call(charged("+13125550100"), carrier).lacks("3125550100");
    assert_eq!(ladder.record()["billing_number"], TOLL_FREE);
}

#[test]
fn fr18_diversions_are_passed_and_recorded_in_order() {
    let ladder = Ladder::example("flowroute");
    let [pbx, carrier] = peers(&ladder);
    let diversions = [
        "<sip:+13125550101@example.com>;reason=no-answer",
        "<sip:+13125550102@example.com>;reason=user-busy",
    ];
    for (from, user, to) in [(carrier, OWN, pbx), (pbx, PREFIXED, carrier)] {
        let invite = diversions
            .iter()
            .fold(from.invite(user), |invite, diversion| {
                invite.and(&format!("Diversion: {diversion}"))
            });
        assert_eq!(call(invite, to).headers("Diversion"), diversions);
        let recorded = ladder.record()["diversion"].to_string();
        let places = ["+13125550101", "no-answer", "+13125550102", "user-busy"]
            .map(|text| recorded.find(text));
        assert!(places[0].is_some() && places.is_sorted(), "{recorded}");
    }
}

#[test]
fn fr19_a_session_that_is_not_refreshed_ends_on_both_legs() {
    let ladder = Ladder::example("flowroute");
    let [pbx, carrier] = peers(&ladder);
    let (plain, _) = connect(pbx.invite(PREFIXED), carrier);
    plain.last().lacks("Session-Expires");
    let (a, b) = connect(
        pbx.invite(PREFIXED)
            .with("Supported: timer")
            .with("Session-Expires: 90"),
        carrier,
    );
    a.with("Session-Expires: 90;refresher=uac")
        .receives_nothing(55);
    a.within(35).receives("BYE").responds(200);
    b.receives("BYE").responds(200);
    plain.receives_nothing(1);
}

#[test]
fn fr20_a_short_session_gets_422_and_a_peers_422_is_retried() {
    let ladder = Ladder::example("flowroute");
    let [pbx, carrier] = peers(&ladder);
    refused(
        pbx.invite(PREFIXED)
            .with("Supported: timer")
            .with("Session-Expires: 60"),
        422,
    )
    .has("Min-SE: 90");

    let a = carrier.calls(OWN);
    let b = pbx.is_called().response(422).with("Min-SE: 3600").send();
    b.receives("INVITE")
        .with("Session-Expires: 3600")
        .with("Min-SE: 3600")
        .answers(a);
}

#[test]
fn fr21_fr35_the_successor_refreshes_once_on_time_by_re_invite() {
    let ladder = Ladder::example("flowroute");
    let [pbx, carrier] = peers(&ladder);
    let invite = pbx
        .invite(PREFIXED)
        .with("Supported: timer")
        .with("Allow: INVITE, ACK, BYE, UPDATE");
    let (a, _) = connect(invite.with("Session-Expires: 90;refresher=uas"), carrier);
    ladder.take_over();
    // RFC 4028 §10: after half of the interval.
    a.receives_nothing(40)
        .within(3)
        .receives("INVITE")
        .with("Session-Expires: 90");
    a.response(200)
        .with("Session-Expires: 90;refresher=uac")
        .with("Require: timer")
        .send();
    a.receives("ACK").receives_nothing(40);
}

#[test]
fn fr22_line_information_is_passed_and_recorded_where_it_is_given() {
    let ladder = Ladder::example("flowroute");
    let [pbx, carrier] = peers(&ladder);
    let recorded = || {
        let record = ladder.record();
        json!([record["isup_oli"], record["jip"]])
    };
    call(carrier.invite(OWN), pbx).lacks("oli").lacks("JIP");
    assert_eq!(recorded(), json!([null, null]));
    call(
        carrier.invite(OWN).with("ISUP-OLI: 27").with("JIP: 206641"),
        pbx,
    )
    .has("ISUP-OLI: 27")
    .has("JIP: 206641");
    assert_eq!(recorded(), json!(["27", "206641"]));
    call(
        carrier.invite(OWN).with(&format!(
            "From: <sip:{CALLER}@example.com>;isup-oli=70;tag=1"
        )),
        pbx,
    )
    .has("isup-oli=70");
    assert_eq!(recorded(), json!(["70", null]));
}

#[test]
fn fr23_fr24_fr25_tags_are_recorded_and_long_ones_cut_and_flagged() {
    let ladder = Ladder::example("flowroute");
    let [pbx, carrier] = peers(&ladder);
    let long = "0123456789".repeat(4);
    let cut = "01234567890123456789012345678901";
    for (sent, kept, warnings) in [("campaign 7", "campaign 7", 0), (&*long, cut, 1)] {
        let field = format!("X-Tag: {sent}");
        call(pbx.invite(PREFIXED).with(&field), carrier);
        let record = ladder.record();
        assert_eq!(
            (&record["tag"], record["warnings"].as_array().unwrap().len()),
            (&json!(kept), warnings)
        );

        let a = carrier.calls(OWN);
        pbx.is_called()
            .response(200)
            .with(&field)
            .send()
            .is_acknowledged_by(a)
            .hangs_up_on(a);
        let record = ladder.record();
        assert_eq!(
            (
                &record["tag_answer"],
                record["warnings"].as_array().unwrap().len()
            ),
            (&json!(kept), warnings)
        );
    }
}

#[test]
fn fr30_hosts_are_tried_by_naptr_and_srv_within_one_call() {
    let ladder = Ladder::example("flowroute");
    let dns = ladder.outside();
    dns.naptr(
        "acme.example.com",
        (10, 10),
        "SIP+D2T",
        "_sip._tcp.acme.example.com",
    );
    dns.naptr(
        "acme.example.com",
        (10, 20),
        "SIP+D2U",
        "_sip._udp.acme.example.com",
    );
    for (service, priority, host) in [("_tcp", 1, 31), ("_udp", 2, 33), ("_udp", 1, 32)] {
        dns.srv(
            &format!("_sip.{service}.acme.example.com"),
            (priority, 0),
            &format!("h{host}.example.com"),
            5080,
        );
        dns.host(&format!("h{host}.example.com"), &format!("192.0.2.{host}"));
    }
    ladder.set("trunk acme", "delivery.targets = ['sip:acme.example.com']");
    let tcp = ladder.tcp("192.0.2.31:5080");
    let [busy, last] = ["192.0.2.32:5080", "192.0.2.33:5080"].map(|at| ladder.udp(at));
    let a = carrier(&ladder).calls(OWN);
    tcp.is_called();
    busy.within(5).is_called().responds(503);
    last.answers(a);
}

#[test]
fn fr31_fr32_fr40_the_six_methods_are_served_over_udp_and_tcp_on_ipv4() {
    let ladder = Ladder::example("flowroute");
    ladder.set(
        "trunk acme",
        &format!("{ACCOUNT}\naccess.networks = ['192.0.2.30/32', '2001:db8::30/128']"),
    );
    let [udp, carrier] = peers(&ladder);
    for pbx in [
        udp,
        ladder.udp("192.0.2.30:5160").to((HOME, 5160)),
        ladder.tcp("192.0.2.30"),
    ] {
        pbx.account("acme", "secret")
            .registered()
            .request("OPTIONS", "ping")
            .send()
            .receives(200);
        call(pbx.invite(PREFIXED), carrier);
        let a = pbx.calls(PREFIXED);
        let b = carrier.is_called().responds(180);
        a.receives(180).sends("CANCEL").receives(200);
        b.receives("CANCEL").responds(200).responds(487);
        a.receives(487);
    }
    ladder
        .udp("[2001:db8::30]:5060")
        .calls(PREFIXED)
        .receives_nothing(2);
    ladder
        .tls("192.0.2.30:5061")
        .calls(PREFIXED)
        .receives_nothing(2);
}

#[test]
fn fr33_fr34_other_methods_get_405_and_other_extensions_420() {
    let ladder = Ladder::example("flowroute");
    let [pbx, carrier] = peers(&ladder);
    let (a, b) = connect(pbx.invite(PREFIXED).with("Supported: 100rel"), carrier);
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
        for request in [a.request(method), pbx.request(method, PREFIXED)] {
            assert_eq!(
                refused(request, 405).header("Allow"),
                "INVITE, ACK, CANCEL, BYE, REGISTER, OPTIONS",
                "{method}"
            );
        }
    }
    b.receives_nothing(1);
    refused(pbx.invite(PREFIXED).with("Require: 100rel"), 420).has("Unsupported: 100rel");
}

#[test]
fn fr36_a_6xx_ends_the_search_and_retry_after_is_honoured() {
    let ladder = Ladder::example("flowroute");
    ladder.add("[[gateway]]\nname = 'second'\npriority = 20\ntargets = ['sip:198.51.100.20:5060']");
    let [pbx, first] = peers(&ladder);
    let second = ladder.udp("198.51.100.20");
    let a = pbx.calls(PREFIXED);
    first.is_called().responds(603);
    a.receives(603);
    second.is_not_called();

    let a = pbx.calls(PREFIXED);
    first
        .is_called()
        .response(503)
        .with("Retry-After: 5")
        .send();
    second.answers(a);
    call(pbx.invite(PREFIXED), second);
    ladder.wait(seconds(5));
    call(pbx.invite(PREFIXED), first);
}

#[test]
fn fr41_a_failover_host_uri_or_number_follows_the_configured_tries() {
    let ladder = Ladder::example("flowroute");
    let [pbx, carrier] = peers(&ladder);
    let spare = ladder.udp("192.0.2.31");
    let routes = [
        ("sip:192.0.2.31", spare, OWN),
        ("sip:desk@192.0.2.31", spare, "desk"),
        ("number:+12066418000", carrier, FAR),
    ];
    for (route, peer, user) in routes {
        ladder.set(
            "trunk acme",
            &format!("delivery = {{ tries = 2, failover = ['{route}'] }}"),
        );
        let a = carrier.calls(OWN);
        for _ in 0..2 {
            pbx.is_called().responds(500);
        }
        assert_eq!(peer.answers(a).first().user(), user);
    }
}

#[test]
fn fr42_a_host_without_a_port_is_found_by_srv_and_sips_means_tls() {
    let ladder = Ladder::example("flowroute");
    ladder.outside().host("pbx.example.com", "192.0.2.31");
    ladder
        .outside()
        .srv("_sip._udp.pbx.example.com", (1, 0), "pbx.example.com", 5080);
    ladder.outside().srv(
        "_sips._tcp.pbx.example.com",
        (1, 0),
        "pbx.example.com",
        5081,
    );
    let carrier = carrier(&ladder);
    let udp = ladder.udp("192.0.2.31:5080");
    let tls = ladder.tls("192.0.2.31:5081");
    ladder.set("trunk acme", "delivery.targets = ['sip:pbx.example.com']");
    call(carrier.invite(OWN), udp);
    ladder.set("trunk acme", "delivery.targets = ['sips:pbx.example.com']");
    call(carrier.invite(OWN), tls).has("Via: SIP/2.0/TLS");
}
