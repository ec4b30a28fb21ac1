//! An emergency service's callback (RFC 7090) reaches a full trunk, and a forged mark gains little.

use cluster::APPLY_VERSION;
use tests::ladder::{Ladder, Leg, Peer};

const SHOP: &str = "+31201110001";
const CAFE: &str = "+31201110002";

/// Two trunks. This limit of the shop is 1.
fn cluster(limit: &str, version: u32) -> Ladder {
    let resources = format!(
        "gateway = [{{ name = 'carrier', targets = ['sip:198.51.100.1:5060'], networks = ['198.51.100.0/24'] }}]
         number = [{{ e164 = '{SHOP}', trunk = 'shop' }}, {{ e164 = '{CAFE}', trunk = 'cafe' }}]
         [[trunk]]
         name = 'shop'
         access.networks = ['192.0.2.1']
         delivery.targets = ['sip:192.0.2.1:5060']
         limits.{limit} = 1
         [[trunk]]
         name = 'cafe'
         access.networks = ['192.0.2.2']
         delivery.targets = ['sip:192.0.2.2:5060']"
    );
    Ladder::with_versions(1, &resources, [version; 3])
}

fn call_back(caller: Peer<'_>) -> Leg<'_> {
    caller.invite(SHOP).and("Priority: psap-callback").send()
}

#[track_caller]
fn assert_limited(caller: Leg<'_>) {
    caller.next().expect("a final response");
    caller.with("limits.");
}

#[test]
fn two_callbacks_exceed_the_limits_of_a_trunk_that_has_made_an_emergency_call() {
    for limit in ["concurrent", "per_hour"] {
        let ladder = cluster(limit, APPLY_VERSION);
        let [shop, cafe, carrier] =
            ["192.0.2.1", "192.0.2.2", "198.51.100.1"].map(|address| ladder.udp(address));
        shop.answers(carrier.calls(SHOP));
        let other = cafe.calls("112");
        carrier.answers(other).hangs_up_on(other);
        assert_limited(call_back(carrier));

        let emergency = shop.calls("112");
        carrier.answers(emergency).hangs_up_on(emergency);
        ladder.take_over();
        assert_limited(carrier.calls(SHOP));
        assert_limited(call_back(cafe));

        let first = call_back(carrier);
        let callee = shop
            .is_called()
            .with("Priority: psap-callback")
            .answers(first);
        shop.answers(call_back(carrier));
        assert_limited(call_back(carrier));
        first.talks_with(callee).hangs_up_on(callee);
        shop.answers(call_back(carrier));
    }
}

#[test]
fn two_callbacks_exceed_the_limit_of_a_pbx_in_a_group() {
    let ladder = cluster("concurrent", APPLY_VERSION);
    ladder.add("group = [{ name = 'all' }]
         member = [{ name = 'pbx', trunk = 'shop', target = 'sip:192.0.2.1', groups = ['all'], concurrent = 1 }]");
    ladder.set(
        "trunk shop",
        "limits.concurrent = 9\ndelivery.targets = ['group:all']",
    );
    let [shop, carrier] = ["192.0.2.1", "198.51.100.1"].map(|address| ladder.udp(address));
    shop.answers(carrier.calls(SHOP));
    call_back(carrier).receives(486);

    let emergency = shop.calls("112");
    carrier.answers(emergency).hangs_up_on(emergency);
    shop.answers(call_back(carrier));
    shop.answers(call_back(carrier));
    call_back(carrier).receives(486);
}

#[test]
fn a_callback_is_an_ordinary_call_until_every_node_has_version_16() {
    let ladder = cluster("concurrent", 15);
    let [shop, carrier] = ["192.0.2.1", "198.51.100.1"].map(|address| ladder.udp(address));
    carrier.answers(shop.calls("112"));
    assert_limited(call_back(carrier));
}
