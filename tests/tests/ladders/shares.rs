//! One tenant uses up its share of a pool of the node, and another is served.

use std::time::Duration;

use node::NodeConfig;
use simulation::world::services::{Health, Service};
use tests::ladder::{Ladder, Leg, Peer};

use super::NUMBER;

const SHOP: &str = "+31201110001";
const CAFE: &str = "+31201110002";

fn customer(name: &str, number: &str, pbx: &str) -> String {
    format!(
        "[[tenant]]
         name = '{name}'
         [[trunk]]
         name = '{name}'
         tenant = '{name}'
         access.networks = ['{pbx}']
         account = [{{ username = '{name}-1', password = 'canary' }}]
         [[number]]
         e164 = '{number}'
         trunk = '{name}'"
    )
}

/// A cluster whose only tenant is the shop.
fn cluster(change: fn(&mut NodeConfig)) -> Ladder {
    let resources = format!(
        "gateway = [{{ name = 'carrier', targets = ['sip:198.51.100.1:5060'], networks = ['198.51.100.0/24'] }}]
         {}",
        customer("shop", SHOP, "192.0.2.1")
    );
    Ladder::configured(1, &resources, |mut config| {
        change(&mut config);
        config
    })
}

fn add_cafe(ladder: &Ladder) {
    ladder.add(&customer("cafe", CAFE, "192.0.2.2"));
}

/// The PBXs of the shop and of the cafe, and the carrier.
fn peers(ladder: &Ladder) -> [Peer<'_>; 3] {
    ["192.0.2.1", "192.0.2.2", "198.51.100.1"].map(|at| ladder.udp(at))
}

/// Makes this many calls, each of which is answered.
fn connect<'a>(pbx: Peer<'a>, carrier: Peer<'a>, count: usize) -> Vec<[Leg<'a>; 2]> {
    let call = |_| {
        let caller = pbx.calls(NUMBER);
        [caller, carrier.answers(caller)]
    };
    (0..count).map(call).collect()
}

/// The floating home has ports for 20 calls, and for 2 emergency calls.
fn few_ports(config: &mut NodeConfig) {
    let ports = &mut config.floating[0].media_ports;
    ports.last = ports.first + 22 * 4 - 1;
}

#[test]
fn a_tenant_leaves_a_tenth_of_the_media_ports() {
    let ladder = cluster(few_ports);
    add_cafe(&ladder);
    let [shop, cafe, carrier] = peers(&ladder);
    let calls = connect(shop, carrier, 18);
    shop.calls(NUMBER)
        .receives(503)
        .with("media.ports: the tenant's share");

    ladder.take_over();
    shop.calls(NUMBER)
        .receives(503)
        .with("media.ports: the tenant's share");
    calls[0][0].hangs_up_on(calls[0][1]);
    connect(shop, carrier, 1);
    let [caller, callee] = connect(cafe, carrier, 1)[0];
    caller.talks_with(callee);
    carrier.answers(shop.calls("112"));
}

#[test]
fn a_tenant_gets_no_ports_for_further_streams_beyond_its_share() {
    let ladder = cluster(few_ports);
    add_cafe(&ladder);
    let [shop, cafe, carrier] = peers(&ladder);
    let [caller, callee] = connect(shop, carrier, 18)[0];
    caller
        .request("INVITE")
        .media("m=audio PORT RTP/AVP 8\nm=video 5000 RTP/AVP 31")
        .send();
    callee.receives("INVITE").with("m=video 0 ");
    connect(cafe, carrier, 1);
}

#[test]
fn the_only_tenant_may_use_all_ports_but_the_emergency_reserve() {
    let ladder = cluster(few_ports);
    let [shop, _, carrier] = peers(&ladder);
    connect(shop, carrier, 20);
    shop.calls(NUMBER)
        .receives(503)
        .with("media.ports: none is free");
}

#[test]
fn a_tenant_leaves_a_tenth_of_the_nodes_calls() {
    let ladder = cluster(|config| config.overload.calls = 10);
    add_cafe(&ladder);
    let [shop, cafe, carrier] = peers(&ladder);
    connect(shop, carrier, 9);
    shop.calls(NUMBER)
        .receives(503)
        .with("overload.calls: the tenant's share");
    ladder.wait(Duration::from_secs(1));
    connect(cafe, carrier, 1);
}

#[test]
fn a_tenant_leaves_a_tenth_of_the_nodes_unanswered_calls() {
    let ladder = cluster(|config| config.overload.unanswered_calls = 10);
    add_cafe(&ladder);
    let [shop, cafe, carrier] = peers(&ladder);
    connect(shop, carrier, 2);
    for _ in 0..9 {
        let caller = shop.calls(NUMBER);
        carrier.is_called().responds(180);
        caller.receives(180);
    }
    shop.calls(NUMBER)
        .receives(503)
        .with("overload.unanswered_calls: the tenant's share");
    connect(cafe, carrier, 1);
}

/// The simulated relay transcodes 50 calls. The PBXs have only G.722, and the carrier only PCMA.
#[test]
fn a_tenant_leaves_a_tenth_of_the_transcoded_calls_unless_it_is_the_only_one() {
    for (has_cafe, shop_calls) in [(true, 45), (false, 50)] {
        let ladder = cluster(|_| ());
        if has_cafe {
            add_cafe(&ladder);
        }
        ladder.set("gateway carrier", "media.codecs = ['PCMA']");
        let [shop, cafe, carrier] = peers(&ladder);
        let transcode = |pbx| {
            let caller = Peer::invite(pbx, NUMBER).audio("9 101").send();
            let callee = carrier
                .is_called()
                .with("RTP/AVP 8 ")
                .response(200)
                .audio("8 101")
                .send();
            [caller, callee.is_acknowledged_by(caller)]
        };
        let calls: Vec<_> = (0..shop_calls).map(|_| transcode(shop)).collect();
        shop.invite(NUMBER)
            .audio("9 101")
            .send()
            .receives(503)
            .with("media.transcoded_calls");
        calls[0][0].hangs_up_on(calls[0][1]);
        transcode(shop);
        if has_cafe {
            transcode(cafe);
        }
    }
}

#[test]
fn a_tenant_leaves_a_quarter_of_the_look_ups_at_a_host() {
    let ladder = cluster(|_| ());
    add_cafe(&ladder);
    for number in [SHOP, CAFE] {
        ladder.set(
            &format!("number {number}"),
            "delivery = ['lookup:https://crm.example/route']",
        );
    }
    ladder
        .services()
        .set_health(Service::Lookups, Health::Hanging);
    let [_, _, carrier] = peers(&ladder);
    for (number, calls, asked) in [(SHOP, 64, 48), (CAFE, 1, 1)] {
        for _ in 0..calls {
            carrier.calls(number);
        }
        ladder.wait(Duration::from_millis(500));
        assert_eq!(ladder.services().take_posted().len(), asked);
    }
}

/// The shop makes the calls, or gets them from the carrier. Nothing is committed while the other two nodes are paused.
#[test]
fn a_tenants_flood_is_shed_before_the_calls_of_others() {
    for is_inbound in [false, true] {
        let ladder = cluster(|config| config.overload.pending_commands = 100);
        add_cafe(&ladder);
        ladder.set("trunk shop", "delivery.targets = ['sip:192.0.2.1']");
        let [shop, cafe, carrier] = peers(&ladder);
        let others: Vec<u64> = (1..=3).filter(|node| *node != ladder.holder()).collect();
        let mut sent = Vec::new();
        ladder.while_halted(others[0], || {
            ladder.while_halted(others[1], || {
                for _ in 0..30 {
                    let invite = || {
                        if is_inbound {
                            carrier.invite(SHOP)
                        } else {
                            shop.invite(NUMBER)
                        }
                    };
                    sent.extend((0..5).map(|_| invite().send()));
                    ladder.wait(Duration::from_millis(2));
                }
                sent.push(cafe.invite(NUMBER).send());
                ladder.wait(Duration::from_millis(30));
            });
        });
        ladder.wait(Duration::from_millis(200));
        let is_shed = |call: &Leg<'_>| call.next().is_some_and(|response| response.name() == "503");
        let of_cafe = sent.pop().unwrap();
        assert!(!is_shed(&of_cafe) && of_cafe.is_trying());
        // About 50 reach half of the threshold, and 20 more show the flood.
        let shed = sent.iter().filter(|call| is_shed(call)).count();
        assert!((70..=90).contains(&shed), "{shed}");
    }
}

#[test]
fn a_tenants_calls_do_not_displace_the_trace_of_another_tenants_leg() {
    let ladder = cluster(|config| config.trace_bytes = 2 << 20);
    add_cafe(&ladder);
    let [shop, cafe, carrier] = peers(&ladder);
    let [caller, callee] = connect(cafe, carrier, 1)[0];
    let id = ladder.api().only_call();
    caller.hangs_up_on(callee);
    let trace = |id: &str| {
        ladder
            .api()
            .request("GET", &format!("/v1/trace/{id}"), "")
            .body
    };
    let client = ladder.api().for_tenant("cafe");
    let own_trace = || client.get(&format!("/v1/trace/{id}"))["messages"].clone();
    ladder.wait(Duration::from_secs(1));
    let before = own_trace();
    let mut first_of_flood = None;
    for round in 0..300 {
        let caller = shop
            .invite(NUMBER)
            .with(&format!("X-Padding: {}", "x".repeat(5_000)))
            .send();
        let callee = carrier.answers(caller);
        if round == 5 {
            first_of_flood = Some(ladder.api().only_call());
        }
        caller.hangs_up_on(callee);
    }
    assert!(
        !trace(&first_of_flood.unwrap()).contains("INVITE"),
        "the buffer has turned over"
    );
    assert!(before.to_string().contains("BYE"), "{before}");
    assert_eq!(own_trace(), before);
}

/// Nothing is committed while the other two nodes are paused, which is shorter than the lease.
#[test]
fn a_tenant_leaves_a_quarter_of_the_registers_that_wait_for_their_commit() {
    let ladder = cluster(|_| ());
    add_cafe(&ladder);
    let [shop, cafe] = [("192.0.2.1", "shop-1"), ("192.0.2.2", "cafe-1")]
        .map(|(at, account)| ladder.udp(at).account(account, "canary"));
    let others: Vec<u64> = (1..=3).filter(|node| *node != ladder.holder()).collect();
    let mut sent = Vec::new();
    ladder.while_halted(others[0], || {
        ladder.while_halted(others[1], || {
            for _ in 0..22 {
                sent.extend((0..50).map(|_| shop.register(600).send()));
                ladder.wait(Duration::from_millis(3));
            }
            sent.push(cafe.register(600).send());
            ladder.wait(Duration::from_millis(30));
        });
    });
    sent.pop().unwrap().receives(200);
    let refused = sent.iter().filter(|register| {
        register
            .next()
            .is_some_and(|response| response.name() == "503")
    });
    assert_eq!(refused.count(), 1_100 - 750);
}

#[test]
fn a_tenant_reads_no_name_of_the_staff_in_entries_from_before_an_upgrade() {
    let ladder = Ladder::with_versions(1, &customer("shop", SHOP, "192.0.2.1"), [15; 3]);
    let shop = ladder.api().for_tenant("shop");
    assert_eq!(
        shop.request("PUT", "/v1/blocklists/callers/+49*", "")
            .status,
        200
    );
    let audit = shop.get("/v1/audit");
    let authors: Vec<_> = audit["items"]
        .as_array()
        .unwrap()
        .iter()
        .map(|row| (row["who"] == "provider", row["from"].is_null()))
        .collect();
    assert_eq!(authors, [(true, true), (false, false)], "{audit}");
}
