//! The reserves for emergency calls and other customers when one customer uses all that it can.

use std::time::Duration;

use tests::ladder::{Ladder, Leg, Peer, node_sip};

use super::NUMBER;

const SHOP: &str = "+31201110001";
const CAFE: &str = "+31201110002";

/// A trunk whose callers wait for an account that is not registered.
fn customer(name: &str, number: &str, pbx: &str) -> String {
    format!(
        "[[trunk]]
         name = '{name}'
         access.networks = ['{pbx}']
         [[number]]
         e164 = '{number}'
         trunk = '{name}'
         delivery = ['flow:line']"
    )
}

/// The floating home has ports for 18 calls, and keeps 2 of them for emergency calls.
fn cluster() -> Ladder {
    let resources = format!(
        "flow = [{{ name = 'line', steps = [{{ queue = {{ targets = ['account:1'] }} }}] }}]
         gateway = [{{ name = 'carrier', targets = ['sip:198.51.100.1:5060'], networks = ['198.51.100.0/24'] }}]
         {}",
        customer("shop", SHOP, "192.0.2.1")
    );
    Ladder::configured(1, &resources, |mut config| {
        let ports = &mut config.floating[0].media_ports;
        ports.last = ports.first + 18 * 4 - 1;
        config
    })
}

/// Calls a number until a call is refused.
fn fill<'a>(carrier: Peer<'a>, number: &str) -> Vec<Leg<'a>> {
    let call = || {
        let caller = carrier.calls(number);
        let response = caller.next().expect("a final response");
        response
            .start()
            .contains(" 200 ")
            .then(|| caller.sends("ACK"))
    };
    std::iter::from_fn(call).collect()
}

#[test]
fn the_only_customer_may_use_all_ports_but_those_for_emergency_calls() {
    let ladder = cluster();
    let [pbx, carrier] = ["192.0.2.1", "198.51.100.1"].map(|at| ladder.udp(at));
    assert_eq!(fill(carrier, SHOP).len(), 16);
    pbx.calls(NUMBER).receives(503).with("media.ports");
    let first = pbx.calls("112");
    carrier.answers(first).talks_with(first);
    ladder.take_over();
    pbx.calls(NUMBER).receives(503).with("media.ports");
    let second = pbx.calls("112");
    carrier.answers(second).talks_with(second);
}

#[test]
fn a_home_without_ports_shows_no_room_although_its_node_has_other_ports() {
    let ladder = cluster();
    let [pbx, carrier] = ["192.0.2.1", "198.51.100.1"].map(|at| ladder.udp(at));
    let holder = ladder.holder();
    let reported = || {
        ladder.wait(std::time::Duration::from_secs(2));
        let reports = ladder.at(ladder.idle_node(), node::NodeHandle::reports);
        let (_, (report, _)) = reports.into_iter().find(|(id, _)| id.0 == holder).unwrap();
        (report.room, report.ports_room.into_values().min())
    };
    assert_eq!(reported(), (Some(16), Some(16)));
    fill(carrier, SHOP);
    assert_eq!(reported(), (Some(0), Some(0)));
    pbx.calls(NUMBER)
        .receives(503)
        .with("media_ports of its home");

    let (home, metrics) = ladder.at(holder, |node| {
        (node.config().floating[0].name.clone(), node.metrics())
    });
    for line in [
        format!("banyan_home_port_pairs_free{{home=\"{home}\"}} 0\n"),
        format!("banyan_home_port_pairs{{home=\"{home}\"}} 36\n"),
    ] {
        assert!(metrics.contains(&line), "{line} in {metrics}");
    }
}

#[test]
fn the_video_of_an_emergency_call_takes_no_reserved_ports() {
    const OFFER: &str = "m=audio PORT RTP/AVP 8\nm=video 5000 RTP/AVP 31";
    const ANSWER: &str = "m=audio PORT RTP/AVP 8\nm=video 0 RTP/AVP 31";
    let ladder = cluster();
    let [pbx, carrier] = ["192.0.2.1", "198.51.100.1"].map(|at| ladder.udp(at));
    pbx.invite("112").media(OFFER).send();
    let with_video = carrier.is_called().responds(180).first();
    assert!(with_video.body().contains("m=video") && !with_video.body().contains("m=video 0 "));
    assert_eq!(fill(carrier, SHOP).len(), 14);

    for _ in 0..2 {
        let caller = pbx.invite("112").media(OFFER).send();
        let callee = carrier.is_called().with("m=video 0 ");
        callee
            .response(200)
            .media(ANSWER)
            .send()
            .is_acknowledged_by(caller);
        caller
            .request("INVITE")
            .media(&OFFER.replace("AVP 8", "AVP 8 0"))
            .send();
        callee
            .receives("INVITE")
            .with("m=video 0 ")
            .response(200)
            .media(ANSWER)
            .send()
            .is_acknowledged_by(caller);
        caller.talks_with(callee);
    }
}

#[test]
fn new_connections_beyond_the_limit_spare_that_of_an_emergency_call() {
    let resources = "
        trunk = [{ name = 'shop', access.networks = ['192.0.2.0/24'], caller_ids = ['+14155551234'] }]
        gateway = [{ name = 'carrier', targets = ['sip:198.51.100.1:5060'] }]";
    let ladder = Ladder::configured(1, resources, |mut config| {
        config.streams.connections_max = 0;
        config
    });
    let flood = |first: u8| {
        for host in first..first + 70 {
            ladder
                .tcp(&format!("192.0.2.{host}"))
                .request("OPTIONS", "ping")
                .send()
                .receives(200);
        }
    };
    let pbx = ladder.tcp("192.0.2.1");
    let carrier = ladder.udp("198.51.100.1");
    let caller = pbx.calls("112");
    let callee = carrier.answers(caller);
    flood(10);
    assert!(caller.is_connected());

    ladder.take_over();
    pbx.disconnects();
    caller
        .request("INVITE")
        .media("m=audio PORT RTP/AVP 8\na=sendonly")
        .send();
    callee.receives("INVITE").answers(caller);
    flood(100);
    assert!(caller.is_connected());
}

#[test]
fn waiting_callers_leave_a_quarter_of_the_ports_to_other_customers() {
    let ladder = cluster();
    ladder.add(&customer("cafe", CAFE, "192.0.2.2"));
    let [cafe, carrier] = ["192.0.2.2", "198.51.100.1"].map(|at| ladder.udp(at));
    let waiting = fill(carrier, SHOP);
    assert_eq!(waiting.len(), 12);
    ladder.take_over();
    assert_eq!(
        fill(carrier, SHOP).len(),
        0,
        "the successor counts the callers that it has taken over"
    );
    waiting[0].sends("BYE").receives(200);
    assert_eq!(fill(carrier, SHOP).len(), 1);
    assert_eq!(fill(carrier, CAFE).len(), 3);
    let caller = cafe.calls(NUMBER);
    carrier.answers(caller).talks_with(caller);
}

#[test]
fn a_queues_max_length_holds_over_all_nodes() {
    let ladder = cluster();
    ladder.set("flow line", "steps = [{ queue = { targets = ['account:1'], max_length = 2, overflow = 'sip:mail@192.0.2.1:5060' } }]");
    let voicemail = ladder.udp("192.0.2.1");
    let carriers = [1, 2, 3].map(|node| {
        ladder
            .udp(&format!("198.51.100.{node}"))
            .to((node_sip(node), 5060))
    });
    let queued = || {
        ladder.wait(Duration::from_secs(1));
        ladder.node(1).cluster().read(|state| state.queued().len())
    };
    // All three join at the same moment.
    let callers = carriers
        .map(|carrier| carrier.calls(SHOP).receives(200))
        .map(|caller| caller.sends("ACK"));
    voicemail.is_called().responds(200).receives("ACK");
    assert_eq!(queued(), 2);
    voicemail.is_not_called();
    for caller in callers {
        caller.sends("BYE").receives(200);
    }
    let records = ladder.records();
    assert_eq!(
        records
            .iter()
            .filter(|record| record["events"].to_string().contains("queue-full"))
            .count(),
        1
    );
    carriers[0].calls(SHOP).receives(200).sends("ACK");
    assert_eq!(queued(), 1);
}

#[test]
fn an_emergency_invite_may_be_larger_than_others() {
    let ladder = cluster();
    ladder.set(
        "gateway carrier",
        "targets = ['sip:198.51.100.1:5060;transport=tcp']",
    );
    let [pbx, carrier] = ["192.0.2.1", "198.51.100.1"].map(|at| ladder.tcp(at));
    let location = format!("X-Location: {}", "x".repeat(3_000));
    let call = |number: &str| {
        pbx.invite(number)
            .and(&location)
            .and(&location)
            .and(&location)
            .send()
    };
    call(NUMBER).receives(513);
    carrier.answers(call("112"));
}

#[test]
fn every_example_reaches_its_emergency_numbers_and_refuses_unpriced_calls() {
    let deploy = tests::source::root().join("deploy");
    let examples = std::fs::read_dir(deploy.join("examples"))
        .unwrap()
        .map(|entry| entry.unwrap().path());
    for path in examples.chain([deploy.join("resources.toml")]) {
        let source = config::Source {
            path: path.display().to_string(),
            text: std::fs::read_to_string(&path).unwrap(),
        };
        let checked = config::check(&[source]);
        assert!(
            checked
                .problems
                .iter()
                .all(|problem| !problem.message.contains("emergency")),
            "{:?}",
            checked.problems
        );
        assert!(
            checked
                .resources
                .iter()
                .any(|resource| resource.kind() == trunk::Kind::Emergency),
            "{path:?}"
        );
        for resource in &checked.resources {
            if let trunk::Resource::Trunk(trunk) = resource {
                assert_eq!(trunk.refuse_unrated, trunk.tariff.is_some(), "{path:?}");
            }
        }
    }
}
