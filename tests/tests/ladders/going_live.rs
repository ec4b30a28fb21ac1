//! `banyan doctor` without a trunk, as docs/start/going-live.md describes it.

use std::time::Duration;

use call::NodeId;
use node::Spread;
use serde_json::Value;
use tests::ladder::Ladder;
use trunk::Name;

const CAPPED: &str = "
    tenant = [{ name = 'bakery', country = 'NL', cap_per_day = '20' }]
    tariff = [{ name = 'retail', currency = 'EUR', rates = [{ prefix = '+31', per_minute = '0.01' }] }]
    gateway = [{ name = 'carrier', targets = ['sip:198.51.100.1:5060'] }]
    [[trunk]]
    name = 'pbx'
    tenant = 'bakery'
    tariff = 'retail'
    access.networks = ['192.0.2.0/24']
    limits.concurrent = 98";

const UNPREPARED: &str = "
    tenant = [{ name = 'bakery', cap_per_day = '20' }]
    trunk = [
        { name = 'open', access.networks = ['192.0.2.1/32'] },
        { name = 'narrow', access.networks = ['192.0.2.2/32'], limits.concurrent = 2 },
        { name = 'warm', access = { networks = ['192.0.2.4/32'], methods = ['INVITE', 'ACK', 'BYE', 'CANCEL', 'OPTIONS', 'REFER', 'NOTIFY'] }, limits.concurrent = 2 },
        { name = 'unpriced', access.networks = ['192.0.2.3/32'], tenant = 'bakery' },
    ]";

fn examine(ladder: &Ladder) -> Value {
    // Each node reports once a second, and is silent after three.
    ladder.wait(Duration::from_secs(4));
    ladder.api().get("/v1/doctor")
}

#[track_caller]
fn assert_found(diagnosis: &Value, result: &str, check: &str, text: &str) {
    let is_found = diagnosis["findings"]
        .as_array()
        .expect("a list")
        .iter()
        .any(|finding| {
            finding["result"] == result
                && finding["check"] == check
                && finding["found"].as_str().expect("a text").contains(text)
        });
    assert!(is_found, "{result} {check} {text}: {diagnosis:#}");
}

#[test]
fn a_prepared_cluster_is_well_until_a_node_dies() {
    let ladder = Ladder::configured(1, CAPPED, |mut config| {
        config.seat.zone = Name::new(&format!("rack-{}", config.id)).ok();
        if config.id == NodeId(2) {
            // Four ports a call, and two calls are reserved for emergencies.
            config.media_ports = 10_000..=10_399;
        }
        config
    });
    let diagnosis = examine(&ladder);
    assert_eq!(diagnosis["well"], true, "{diagnosis:#}");
    for check in [
        "majority",
        "nodes",
        "zones",
        "virtual-ip",
        "ports",
        "emergency",
        "spending",
        "sip-tls",
    ] {
        assert_found(&diagnosis, "ok", check, "");
    }
    assert_found(&diagnosis, "todo", "emergency", "is silent");

    ladder.set("trunk pbx", "limits.concurrent = 99");
    assert_found(&examine(&ladder), "todo", "ports", "for 98 calls");

    ladder.kill(3);
    let diagnosis = examine(&ladder);
    assert_eq!(diagnosis["well"], false);
    assert_found(&diagnosis, "failed", "majority", "2 of 3 voters");
    assert_found(&diagnosis, "failed", "nodes", "node 3");
}

/// What the check `spread` advises for a virtual IP with this setting.
fn spread_advice(spread: Spread) -> Option<String> {
    let ladder = Ladder::configured(1, CAPPED, |mut config| {
        let home = config.floating[0].name.clone();
        config.home_networks.entry(home).or_default().spread = spread;
        config
    });
    let diagnosis = examine(&ladder);
    assert_eq!(diagnosis["well"], true, "{diagnosis:#}");
    let mut findings = diagnosis["findings"].as_array().expect("a list").iter();
    let finding = findings.find(|finding| finding["check"] == "spread")?;
    assert_eq!(finding["result"], "todo");
    finding["advice"].as_str().map(str::to_owned)
}

#[test]
fn without_spread_the_doctor_asks_for_no_further_media_addresses() {
    assert_eq!(spread_advice(Spread::Off), None);
}

#[test]
fn spreading_over_nodes_needs_each_nodes_own_media_address() {
    assert_eq!(
        spread_advice(Spread::Nodes).as_deref(),
        Some(
            "give each node's file the same `spread`, and let PBXs and carriers admit RTP from and to 203.0.113.11, 203.0.113.12, 203.0.113.13, 203.0.113.100, UDP ports 10000-40000"
        )
    );
}

#[test]
fn spreading_over_homes_needs_only_the_virtual_ips() {
    assert_eq!(
        spread_advice(Spread::Homes).as_deref(),
        Some(
            "give each node's file the same `spread`, and let PBXs and carriers admit RTP from and to 203.0.113.100, UDP ports 10000-40000"
        )
    );
}

#[test]
fn each_fault_of_an_unprepared_cluster_is_named() {
    let ladder = Ladder::configured(1, UNPREPARED, |mut config| {
        let zone = if config.id == NodeId(3) { "b" } else { "a" };
        config.seat.zone = Name::new(zone).ok();
        config.floating[0].nodes = vec![NodeId(1)];
        config
    });
    let diagnosis = examine(&ladder);
    for (result, check, text) in [
        ("failed", "zones", "zone a of region here has 2 of 3 votes"),
        ("failed", "virtual-ip", "no second node"),
        ("todo", "ports", ": open, unpriced"),
        ("failed", "emergency", ": narrow, open, unpriced"),
        (
            "failed",
            "spending",
            "does not limit these trunks: unpriced",
        ),
        (
            "failed",
            "spending",
            "are limited for these trunks: open, warm",
        ),
        ("todo", "spending", ": narrow"),
    ] {
        assert_found(&diagnosis, result, check, text);
    }
}
