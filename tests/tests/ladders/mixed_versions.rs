//! Clusters whose nodes support different versions of the stored format, as in a rolling upgrade.

use std::time::Duration;

use cluster::APPLY_VERSION;
use tests::ladder::Ladder;

use super::NUMBER;

/// The `apply_version` of release 0.3.
const RELEASE_0_3: u32 = 14;
/// The `apply_version` of release 0.4.
const RELEASE_0_4: u32 = 15;
/// The `apply_version` of release 0.5.
const RELEASE_0_5: u32 = 16;

const RESOURCES: &str = "
    [[trunk]]
    name = 'pbx'
    caller_ids = ['+14155551234']
    access.networks = ['192.0.2.0/24']
    [[gateway]]
    name = 'carrier'
    targets = ['sip:198.51.100.1:5060']";

#[test]
fn the_version_rises_with_the_last_upgraded_node_and_a_call_stays_up() {
    let ladder = Ladder::with_versions(1, RESOURCES, [RELEASE_0_4; 3]);
    let [pbx, carrier] = ["192.0.2.1", "198.51.100.1"].map(|address| ladder.udp(address));
    let caller = pbx.calls(NUMBER);
    let callee = carrier.answers(caller);

    for node in 1..=3 {
        assert_eq!(
            ladder.apply_version(),
            RELEASE_0_4,
            "before node {node} is upgraded"
        );
        if node == ladder.holder() {
            ladder.take_over();
        } else {
            ladder.kill(node);
        }
        ladder.restart_with_version(node, APPLY_VERSION);
        ladder.wait(SETTLING);
        callee.talks_with(caller);
    }

    assert_eq!(ladder.apply_version(), APPLY_VERSION);
    callee.hangs_up_on(caller);
    ladder.all_is_over_and_recorded(1);
}

/// Release 0.5 counts such a leg, and all nodes must count alike. No country has the code +800.
#[test]
fn a_forward_to_an_assumed_emergency_number_passes_a_gateways_rate_after_the_upgrade() {
    let resources = "
        [[trunk]]
        name = 'pbx'
        [[number]]
        e164 = '+80012345678'
        trunk = 'pbx'
        delivery = ['number:999']
        [[gateway]]
        name = 'carrier'
        targets = ['sip:198.51.100.1:5060']
        access.networks = ['198.51.100.1/32']
        limits.per_day = 0";
    for version in [RELEASE_0_5, APPLY_VERSION] {
        let ladder = Ladder::with_versions(1, resources, [version; 3]);
        let carrier = ladder.udp("198.51.100.1").answers_by_itself(&["OPTIONS"]);
        let caller = carrier.calls("+80012345678");
        if version == RELEASE_0_5 {
            caller.receives(503);
        } else {
            carrier.answers(caller);
        }
    }
}

/// A queue's `max_length` came with version 15.
#[test]
fn a_setting_is_refused_until_every_node_supports_its_version() {
    let flow = r#"{ "name": "line", "steps": [{ "queue": { "targets": ["account:1"], "max_length": 2 } }] }"#;
    let ladder = Ladder::with_versions(2, RESOURCES, [APPLY_VERSION, RELEASE_0_3, APPLY_VERSION]);
    let put_flow = || ladder.api().at(1).request("PUT", "/v1/flows/line", flow);
    assert_eq!(ladder.apply_version(), RELEASE_0_3);
    let refused = put_flow();
    assert!(
        refused
            .body
            .contains("max_length, which not every node knows yet"),
        "{}",
        refused.body
    );

    ladder.kill(2);
    ladder.restart_with_version(2, RELEASE_0_4);
    ladder.wait(SETTLING);
    assert_eq!(ladder.apply_version(), RELEASE_0_4);
    let accepted = put_flow();
    assert_eq!(accepted.status, 200, "{}", accepted.body);
}

/// The time in which a restarted node has its lease again, and the homes have their holders.
const SETTLING: Duration = Duration::from_secs(5);
