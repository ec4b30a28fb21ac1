//! Number portability: a call to +1 202 533 1234, which is ported to the switch +1 202 544 0000 (RFC 4694 §6).

use std::time::Duration;

use serde_json::Value;
use tests::ladder::{Ladder, Leg, Peer};

const DIALLED: &str = "+12025331234";
const LRN: &str = "+12025440000";
const PORTED: &str = "+12025331234;npdi;rn=+12025440000";
const OURS: &str = "+12065550201";
const SERVER: &str = "servers = ['sip:198.51.100.8:5060']";

/// By the dialled number `first` is cheaper, by the routing number `second`.
const RESOURCES: &str = "
    [emergency]
    numbers = ['911']
    gateways = ['first']
    [[tenant]]
    name = 'acme'
    credit = '10'
    [[tariff]]
    name = 'retail'
    currency = 'USD'
    increments = [60, 60]
    rates = [{ prefix = '+1202533', per_minute = '0.01' }, { prefix = '+1202544', per_minute = '0.05' }]
    [[tariff]]
    name = 'first'
    currency = 'USD'
    increments = [60, 60]
    rates = [{ prefix = '+1202533', per_minute = '0.001' }, { prefix = '+1202544', per_minute = '0.04' }]
    [[tariff]]
    name = 'second'
    currency = 'USD'
    increments = [60, 60]
    rates = [{ prefix = '+1202533', per_minute = '0.002' }, { prefix = '+1202544', per_minute = '0.03' }]
    [[trunk]]
    name = 'pbx'
    tenant = 'acme'
    tariff = 'retail'
    access.networks = ['192.0.2.0/24']
    outbound.number_parameters = ['npdi', 'rn']
    [[number]]
    e164 = '+12065550201'
    trunk = 'pbx'
    delivery = ['number:+12025331234']
    [[gateway]]
    name = 'first'
    tariff = 'first'
    targets = ['sip:198.51.100.1:5060']
    networks = ['198.51.100.1/32']
    outbound.number_parameters = ['npdi', 'rn']
    [[gateway]]
    name = 'second'
    tariff = 'second'
    targets = ['sip:198.51.100.2:5060']
    outbound.number_parameters = ['npdi', 'rn']
    [[route]]
    name = 'us'
    gateways = ['first', 'second']
    order = 'price'
    [route.portability]
    ";

fn cluster(portability: &str) -> Ladder {
    Ladder::new(1, &format!("{RESOURCES}{portability}"))
}

/// The PBX, the two carriers and the redirect server.
fn peers(ladder: &Ladder) -> [Peer<'_>; 4] {
    ["192.0.2.1", "198.51.100.1", "198.51.100.2", "198.51.100.8"]
        .map(|at| ladder.udp(at).named(OURS))
}

/// The server is asked, and redirects to this user.
#[track_caller]
fn redirects<'a>(server: Peer<'a>, user: &str) -> Leg<'a> {
    server
        .is_called()
        .response(302)
        .with(&format!("Contact: <sip:{user}@198.51.100.8>"))
        .send()
}

/// The carrier is called with this user and answers; the caller hangs up within a minute.
#[track_caller]
fn completes(caller: Leg<'_>, carrier: Peer<'_>, user: &str) {
    let callee = carrier.answers(caller);
    assert!(
        callee.first().uri().starts_with(&format!("sip:{user}@")),
        "{}",
        callee.first().uri()
    );
    caller.hangs_up_on(callee);
}

/// `routing_number`, `amount` and `cost`.
fn rated(record: &Value) -> [&str; 3] {
    ["routing_number", "amount", "cost"].map(|key| record[key].as_str().unwrap_or("-"))
}

#[test]
fn a_ported_number_is_routed_reserved_and_rated_by_its_routing_number_across_a_takeover() {
    let ladder = cluster(SERVER);
    let [pbx, _, second, server] = peers(&ladder);
    let caller = pbx.calls(DIALLED);
    let query = redirects(server, PORTED);
    assert_eq!(query.first().user(), DIALLED);
    let callee = second.answers(caller);
    assert_eq!(
        callee.first().uri(),
        format!("sip:{PORTED}@198.51.100.2:5060;user=phone")
    );
    assert!(query.is_refusal_acknowledged());
    ladder.take_over();
    assert_eq!(
        ladder.balance("acme").1,
        "0.05",
        "the first minute is reserved"
    );
    caller.hangs_up_on(callee);
    let record = ladder.record();
    assert_eq!(
        (rated(&record), record["to"].as_str()),
        ([LRN, "0.05", "0.03"], Some(DIALLED))
    );
    assert_eq!(ladder.balance("acme").0, "-0.05");
}

#[test]
fn a_result_is_cached_for_its_time_and_a_customers_rn_does_not_count() {
    let ladder = cluster(&format!("{SERVER}\ncache = '10s'"));
    let [pbx, first, second, server] = peers(&ladder);
    let caller = pbx.calls(DIALLED);
    redirects(server, PORTED);
    completes(caller, second, PORTED);
    completes(
        pbx.calls("+12025331234;npdi;rn=+12025330000"),
        second,
        PORTED,
    );
    server.is_not_called();
    assert_eq!(rated(&ladder.record()), [LRN, "0.05", "0.03"]);

    ladder.wait(Duration::from_secs(10));
    let caller = pbx.calls(PORTED);
    redirects(server, "+12025331234;npdi");
    completes(caller, first, "+12025331234;npdi");
    assert_eq!(rated(&ladder.record()), ["-", "0.01", "0.001"]);
}

#[test]
fn the_carrier_gets_no_npdi_after_an_answer_without_a_routing_result() {
    for (parameters, warning) in [
        (";npdi=no", None),
        (";npdi;rn=0000000000", None),
        (
            ";cic=+1-6789",
            Some("portability: +12025331234: its carrier code (cic) is not passed on"),
        ),
    ] {
        let ladder = cluster(SERVER);
        let [pbx, first, _, server] = peers(&ladder);
        let caller = pbx.calls(DIALLED);
        redirects(server, &format!("{DIALLED}{parameters}"));
        completes(caller, first, DIALLED);
        assert_eq!(
            ladder.record()["warnings"][0].as_str(),
            warning,
            "{parameters}"
        );
    }
}

#[test]
fn credit_that_would_pay_for_the_dialled_number_only_is_refused() {
    let ladder = cluster(SERVER);
    ladder.set("tenant acme", "credit = '0.02'");
    let [pbx, _, _, server] = peers(&ladder);
    let caller = pbx.calls(DIALLED);
    redirects(server, PORTED);
    caller.receives(402);
}

#[test]
fn without_a_result_in_time_the_call_continues_by_the_dialled_number() {
    let ladder = cluster(SERVER);
    let [pbx, first, _, server] = peers(&ladder);
    let caller = pbx.calls(PORTED);
    let query = server.is_called().responds(100);
    ladder.wait(Duration::from_millis(900));
    assert!(!caller.is_trying());
    completes(caller, first, DIALLED);
    query.receives("CANCEL");
    let record = ladder.record();
    assert_eq!(rated(&record), ["-", "0.01", "0.001"]);
    assert_eq!(
        record["warnings"][0],
        "portability: +12025331234: no answer in time"
    );
}

#[test]
fn a_failure_can_refuse_the_call_but_never_an_emergency_call() {
    let ladder = cluster(&format!("{SERVER}\non_failure = 'refuse'"));
    let [pbx, first, second, server] = peers(&ladder);
    completes(pbx.calls("911"), first, "911");
    server.is_not_called();

    let caller = pbx.calls(DIALLED);
    server.is_called().responds(500);
    caller
        .receives(503)
        .with("portability.on_failure: the server answered 500");
    // A failure is not cached.
    let caller = pbx.calls(DIALLED);
    redirects(server, PORTED);
    completes(caller, second, PORTED);
}

#[test]
fn the_next_server_is_asked_and_one_that_answers_the_call_is_hung_up_on() {
    let ladder = cluster(
        "servers = ['sip:198.51.100.7:5060', 'sip:198.51.100.9:5060', 'sip:198.51.100.8:5060;transport=tcp']",
    );
    let [pbx, second, silent, wrong] =
        ["192.0.2.1", "198.51.100.2", "198.51.100.7", "198.51.100.9"]
            .map(|at| ladder.udp(at).named(OURS));
    let server = ladder.tcp("198.51.100.8");
    let caller = pbx.calls(DIALLED);
    silent.is_called();
    wrong
        .is_called()
        .responds(200)
        .receives("ACK")
        .receives("BYE")
        .responds(200);
    redirects(server, PORTED);
    completes(caller, second, PORTED);
}

#[test]
fn a_call_whose_node_dies_during_the_lookup_is_begun_again_by_its_retransmission() {
    let ladder = cluster(SERVER);
    let [pbx, _, second, server] = peers(&ladder);
    let caller = pbx.calls(DIALLED);
    server.is_called();
    ladder.kill(ladder.holder());
    redirects(server.within(10), PORTED);
    completes(caller, second, PORTED);
    ladder.all_is_over_and_recorded(1);
}

#[test]
fn a_forwarded_leg_is_rated_by_its_routing_number_in_its_own_record() {
    let ladder = cluster(SERVER);
    let [_, first, second, server] = peers(&ladder);
    let caller = first.named("+13035550100").calls(OURS);
    redirects(server, PORTED);
    completes(caller, second, PORTED);
    let records = ladder.records();
    let of = |direction: &str| {
        records
            .iter()
            .find(|entry| entry["direction"] == direction)
            .map(rated)
    };
    assert_eq!(
        [of("in"), of("forward")],
        [Some(["-"; 3]), Some([LRN, "0.05", "0.03"])]
    );
}

#[test]
fn enum_is_asked_and_kept_for_its_ttl_and_a_carrier_without_rn_gets_no_npdi() {
    const NAME: &str = "4.3.2.1.3.3.5.2.0.2.1.e164.example";
    let ladder = cluster("enum_domain = 'e164.example'");
    ladder.set("gateway second", "outbound.number_parameters = ['npdi']");
    let [pbx, first, second, _] = peers(&ladder);
    completes(pbx.calls(DIALLED), first, DIALLED);
    ladder
        .outside()
        .enum_record(NAME, r"!^(.*)$!tel:\1;npdi;rn=+1-202-544-0000!");
    completes(pbx.calls(DIALLED), first, DIALLED);
    ladder.wait(Duration::from_secs(2));
    completes(pbx.calls(DIALLED), second, DIALLED);
    assert_eq!(rated(&ladder.record()), [LRN, "0.05", "0.03"]);
}

/// RFC 3263 §4.3.
#[test]
fn the_next_host_of_a_server_is_asked_if_the_first_is_silent() {
    let ladder = cluster("servers = ['sip:lnp.example.com']");
    let dns = ladder.outside();
    for (priority, host, address) in [
        (1, "a.example.com", "198.51.100.9"),
        (2, "b.example.com", "198.51.100.8"),
    ] {
        dns.srv("_sip._udp.lnp.example.com", (priority, 0), host, 5060);
        dns.host(host, address);
    }
    let [pbx, _, second, server] = peers(&ladder);
    let silent = ladder.udp("198.51.100.9");
    let caller = pbx.calls(DIALLED);
    silent.is_called();
    redirects(server, PORTED);
    completes(caller, second, PORTED);
}

/// Our number is delivered to `target`. The flow `menu` has these steps, in which `TO` is the ported number.
fn delivering(target: &str, steps: &str) -> Ladder {
    let to = format!("'number:{DIALLED}'");
    let resources = RESOURCES.replace(&to, &format!("'{target}'"));
    let steps = steps.replace("TO", &to);
    let ladder = Ladder::new(
        1,
        &format!(
            "{resources}{SERVER}
        [[flow]]
        name = 'menu'
        steps = [{steps}]
        [[group]]
        name = 'mobiles'
        tenant = 'acme'
        [[member]]
        name = 'ann'
        trunk = 'pbx'
        target = {to}
        groups = ['mobiles']"
        ),
    );
    ladder.set(
        "trunk pbx",
        "redirect = { follow = true, untrusted = 'reauthorize' }",
    );
    let answer = format!(r#"{{"targets": ["number:{DIALLED}"]}}"#);
    ladder
        .services()
        .put_page("https://crm.example/route", &answer);
    ladder
}

#[track_caller]
fn assert_rated_as_ported(ladder: &Ladder) {
    let records = ladder.records();
    let leg = records.iter().rfind(|record| record["to"] == DIALLED);
    assert_eq!(leg.map(rated), Some([LRN, "0.05", "0.03"]), "{records:?}");
}

#[test]
fn a_number_that_is_named_after_admission_is_looked_up_also_by_a_successor() {
    for target in [
        "flow:menu",
        "group:mobiles",
        "lookup:https://crm.example/route",
        "sip:192.0.2.1",
    ] {
        let ladder = delivering(target, "{ connect = [TO] }");
        let [pbx, first, second, server] = peers(&ladder);
        let caller = first.calls(OURS);
        if target.starts_with("sip:") {
            redirects(pbx, &format!("{DIALLED};npdi;rn=+12025330000"));
        }
        server.is_called();
        ladder.wait(Duration::from_millis(200));
        ladder.kill(ladder.holder());
        redirects(server.within(5), PORTED);
        completes(caller, second, PORTED);
        assert_rated_as_ported(&ladder);
    }
}

#[test]
fn the_number_of_a_queue_a_later_step_or_an_order_is_looked_up() {
    for (way, steps) in [
        ("queue", "{ queue = { targets = [TO] } }"),
        (
            "step",
            "{ answer = {} }, { connect = ['sip:192.0.2.1'] }, { connect = [TO] }",
        ),
        ("order", "{ queue = { targets = ['sip:192.0.2.1'] } }"),
    ] {
        let ladder = delivering("flow:menu", steps);
        let [pbx, first, second, server] = peers(&ladder);
        let caller = first.calls(OURS).receives(200).sends("ACK");
        if way != "queue" {
            pbx.is_called().responds(486);
        }
        if way == "order" {
            // The order returns only after its look-up, so another call fills the cache.
            let other = pbx.calls(DIALLED);
            redirects(server, PORTED);
            second.is_called().responds(486);
            other.receives(486);
            let api = ladder.api();
            api.order(
                &api.only_call(),
                "transfer",
                &serde_json::json!({ "to": DIALLED }),
            );
        } else {
            redirects(server, PORTED);
        }
        let callee = second
            .is_called()
            .with(PORTED)
            .responds(200)
            .receives("ACK");
        caller.hangs_up_on(callee);
        assert_rated_as_ported(&ladder);
    }
}

/// The responses would go to the next holder, which could not acknowledge them.
#[test]
fn a_query_ends_when_its_node_loses_the_home() {
    let ladder = cluster(SERVER);
    let [pbx, .., server] = peers(&ladder);
    let former = ladder.holder();
    pbx.calls(DIALLED);
    server.is_called();
    ladder.isolate(former);
    ladder.wait(Duration::from_secs(3));
    ladder.heal();
    ladder.wait(Duration::from_secs(2));
    assert_ne!(ladder.holder(), former);
    let forwarded = ladder.forwarded();
    ladder.wait(Duration::from_secs(30));
    assert_eq!(ladder.forwarded(), forwarded);
}
