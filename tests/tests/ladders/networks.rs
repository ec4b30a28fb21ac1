//! A home with several interfaces: each leg uses the one that reaches its peer, and the relay bridges them.

use std::collections::BTreeSet;
use std::net::{IpAddr, SocketAddr};

use node::{HomeNetwork, InterfaceConfig, NodeConfig};
use tests::ladder::{HOME, Ladder, Leg};
use trunk::{Name, Transport};

use super::NUMBER;

const HOME_6: &str = "[2001:db8::100]:5060";
const INSIDE: &str = "10.1.0.100:5060";

fn at(text: &str) -> SocketAddr {
    text.parse().expect("an address with a port")
}

fn resources(pbx: &str, gateway: &str) -> String {
    format!(
        "[[trunk]]\nname = 'pbx'\ncaller_ids = ['+14155551234']\naccess.networks = ['{pbx}']\n\
         [[gateway]]\nname = 'carrier'\ntargets = ['sip:198.51.100.1:5060']\n{gateway}"
    )
}

fn add_interface(mut config: NodeConfig, name: &str, listen: &str) -> NodeConfig {
    config.interfaces.push(InterfaceConfig {
        name: Name::new(name).ok(),
        home: Some(config.floating[0].name.clone()),
        listen: vec![(Transport::Udp, at(listen))],
        ..InterfaceConfig::default()
    });
    config
}

/// The host of Contact, and the address in the SDP, of the last message that a leg has received.
fn addresses(leg: Leg<'_>) -> (String, String) {
    let message = leg.last();
    let contact = message.uri_in("Contact").trim_start_matches("sip:");
    let host = contact
        .rsplit('@')
        .next()
        .and_then(|value| value.split(';').next())
        .unwrap_or_default();
    (
        host.trim_end_matches(":5060").to_owned(),
        message.media().ip().to_string(),
    )
}

fn both(host: &str, media: &str) -> (String, String) {
    (host.to_owned(), media.to_owned())
}

/// RFC 6157 §4: each side is offered and answered its own address family, also after a takeover.
#[test]
fn an_ipv6_pbx_talks_to_an_ipv4_carrier() {
    let ladder = Ladder::configured(1, &resources("2001:db8:1::/64", ""), |config| {
        add_interface(config, "six", HOME_6)
    });
    let pbx = ladder.udp("2001:db8:1::7").to(at(HOME_6));
    let carrier = ladder.udp("198.51.100.1");
    let a = pbx.calls(NUMBER);
    let b = carrier.is_called();
    assert_eq!(addresses(b), both("203.0.113.100", "203.0.113.100"));
    b.with("c=IN IP4 203.0.113.100").last().lacks("IP6");
    b.answers(a);
    assert_eq!(addresses(a), both("[2001:db8::100]", "2001:db8::100"));
    a.talks_with(b);

    ladder.take_over();
    a.talks_with(b).receives_nothing(0);
    b.hangs_up_on(a);
    ladder.all_is_over_and_recorded(1);
}

#[test]
fn an_ipv6_recorder_gets_an_ipv4_call_from_the_same_ports_after_a_takeover() {
    let resources = resources(
        "192.0.2.0/24",
        "recording.siprec = ['sip:[2001:db8:1::40];transport=udp']",
    );
    let ladder = Ladder::configured(1, &resources, |config| add_interface(config, "six", HOME_6));
    let recorder = ladder.udp("2001:db8:1::40").to(at(HOME_6));
    let carrier = ladder.udp("198.51.100.1");
    let a = ladder.udp("192.0.2.1").calls(NUMBER);
    let b = carrier.answers(a);
    let session = recorder.is_called().with("c=IN IP6 2001:db8::100");
    let invite = session.last();
    let offered: BTreeSet<SocketAddr> = invite
        .body()
        .lines()
        .filter_map(|line| line.strip_prefix("m=audio ")?.split(' ').next())
        .map(|port| at(&format!("[2001:db8::100]:{port}")))
        .collect();
    assert_eq!(offered.len(), 2);
    let streams = "m=audio PORT RTP/AVP 8\na=recvonly\n".repeat(2);
    session.response(200).media(&streams).send().receives("ACK");
    let sources = || -> BTreeSet<SocketAddr> {
        session.packets();
        a.talks_with(b);
        session
            .packets()
            .iter()
            .map(|packet| packet.source)
            .collect()
    };
    assert_eq!(sources(), offered);
    ladder.take_over();
    assert_eq!(sources(), offered);
}

#[test]
fn a_gateway_is_called_from_the_interface_that_it_names() {
    for (setting, expected) in [("", HOME), ("access.interface = 'inside'", at(INSIDE).ip())] {
        let resources = resources("192.0.2.0/24", setting);
        let ladder = Ladder::configured(1, &resources, |config| {
            add_interface(config, "inside", INSIDE)
        });
        let a = ladder.udp("192.0.2.1").calls(NUMBER);
        let b = ladder.udp("198.51.100.1").is_called();
        assert_eq!(
            (b.last().source().ip(), b.last().media().ip()),
            (expected, expected)
        );
        b.answers(a).talks_with(a);
        assert_eq!(
            a.last().media().ip(),
            HOME,
            "the caller keeps the address that it has called"
        );
    }
}

#[test]
fn only_peers_outside_the_local_networks_get_the_advertised_address() {
    let ladder = Ladder::configured(1, &resources("10.0.0.0/8", ""), |mut config| {
        let network = HomeNetwork {
            tls_name: None,
            advertise: Some("sip.example.net".to_owned()),
            media_advertise: Some(IpAddr::from([192, 0, 2, 200])),
            local_networks: vec!["10.0.0.0/8".parse().unwrap()],
            ..HomeNetwork::default()
        };
        config
            .home_networks
            .insert(config.floating[0].name.clone(), network);
        config
    });
    let a = ladder.udp("10.0.0.7").calls(NUMBER);
    let b = ladder.udp("198.51.100.1").is_called();
    assert_eq!(addresses(b), both("sip.example.net", "192.0.2.200"));
    assert!(
        b.last()
            .header("Via")
            .starts_with("SIP/2.0/UDP sip.example.net;")
    );
    b.last().lacks("203.0.113.100");
    b.responds(200);
    a.receives(200);
    assert_eq!(addresses(a), both("203.0.113.100", "203.0.113.100"));
}

#[test]
fn direct_media_is_relayed_between_address_families() {
    let ladder = Ladder::configured(1, &resources("2001:db8:1::/64", ""), |config| {
        add_interface(config, "six", HOME_6)
    });
    ladder.set("trunk pbx", "media.mode = 'direct'");
    let a = ladder.udp("2001:db8:1::7").to(at(HOME_6)).calls(NUMBER);
    let b = ladder.udp("198.51.100.1").is_called();
    assert_eq!(b.last().media().ip(), HOME);
    b.answers(a).talks_with(a);
}

#[test]
fn the_doctor_names_a_virtual_ip_that_is_silent_without_a_majority() {
    let resources = "[[trunk]]\nname = 'pbx'\naccess.networks = ['192.0.2.0/24']";
    let hour = std::time::Duration::from_secs(3_600);
    for (has_interface, keeps_floating, is_silent) in [
        (true, None, true),
        (true, Some(hour), false),
        (false, Some(hour), true),
    ] {
        let ladder = Ladder::configured(1, resources, move |mut config| {
            let network = HomeNetwork {
                advertise: Some("203.0.113.10".to_owned()),
                has_interface,
                ..HomeNetwork::default()
            };
            config
                .home_networks
                .insert(config.floating[0].name.clone(), network);
            config.cluster.as_mut().unwrap().keeps_floating = keeps_floating;
            config
        });
        let diagnosis = ladder.api().get("/v1/doctor/pbx");
        let mut findings = diagnosis["findings"].as_array().unwrap().iter();
        let finding = findings.find(|finding| finding["check"] == "majority");
        assert_eq!(finding.is_some(), is_silent, "{diagnosis}");
        if let Some(finding) = finding {
            let text = finding.to_string();
            // Only `failed` changes the exit code.
            assert_eq!(finding["result"], "todo");
            assert!(text.contains("203.0.113.10 is silent"), "{text}");
            assert_eq!(text.contains("keep-floating"), has_interface, "{text}");
        }
    }
}
