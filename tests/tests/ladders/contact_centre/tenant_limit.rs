//! A tenant's limit on the channels of all its trunks.

use super::*;

const OUTSIDE: &str = "+12025550142";
const SHOP: &str = "192.0.2.77";

/// The tenant `centre` has the trunks `desk`, with these settings, and `shop`.
fn two_trunks(settings: &str) -> Ladder {
    let ladder = cluster(settings);
    ladder.add(&format!(
        "tenant = [{{ name = 'centre' }}, {{ name = 'other' }}]
        trunk = [{{ name = 'shop', tenant = 'centre', default_caller_id = '+12025550177', access.networks = ['{SHOP}/32'] }}]
        flow = [{{ name = 'line', steps = [{{ queue = {{ targets = ['{AGENT}'], retry = '1s' }} }}] }}]
        emergency = {{ numbers = ['911'], gateways = ['carrier'] }}"
    ));
    ladder.set("trunk desk", "tenant = 'centre'");
    ladder
}

#[test]
fn a_tenants_limit_counts_the_calls_of_all_its_trunks_and_spares_emergency_calls() {
    const FULL: &str = "tenant.concurrent: centre has 1 channels in use already";
    let ladder = two_trunks("answers.concurrent = 600");
    deliver_to(&ladder, &[AGENT]);
    let [carrier, desk] = peers(&ladder);
    let shop = ladder.udp(SHOP);
    let caller = carrier.calls(NUMBER);
    let agent = desk.answers(caller);
    ladder.set("tenant centre", "concurrent = 1");
    ladder.take_over();
    shop.calls(OUTSIDE).receives(503).with(FULL);
    assert_eq!(ladder.record()["reason"], FULL);
    carrier.calls(NUMBER).receives(600);

    let api = ladder.api().for_tenant("centre");
    assert_eq!(
        api.get("/v1/tenants/centre?describe=true")["in_use"]["slots"],
        1
    );
    let raised = api.request(
        "PUT",
        "/v1/tenants/centre",
        r#"{ "name": "centre", "concurrent": 9 }"#,
    );
    assert_eq!(raised.status, 403);
    let metrics = ladder.at(ladder.holder(), |node| node.metrics());
    assert!(metrics.contains("banyan_limit_used{tenant=\"centre\",limit=\"concurrent\"} 1\n"));

    let urgent = shop.calls("911");
    urgent.hangs_up_on(carrier.answers(urgent));
    caller.hangs_up_on(agent);
    carrier.answers(shop.calls(OUTSIDE));

    // A trunk takes its channels along to another tenant, which does not learn the limit.
    ladder.set("trunk shop", "tenant = 'other'");
    desk.answers(carrier.calls(NUMBER));
    shop.calls(NUMBER)
        .receives(600)
        .with("tenant.concurrent: the destination takes no more calls");
}

#[test]
fn a_queue_waits_for_its_tenants_limit_and_keeps_only_channels_that_it_can_use() {
    waits_and_keeps_a_channel(&two_trunks("limits.concurrent = 1"));
}

#[test]
fn a_queue_for_a_group_waits_for_its_tenants_limit_too() {
    let ladder = two_trunks("limits.concurrent = 9");
    ladder.add(&format!(
        "group = [{{ name = 'pbxs', tenant = 'centre' }}]
        member = [{{ name = 'pbx', trunk = 'desk', target = '{AGENT}', groups = ['pbxs'], concurrent = 1 }}]"
    ));
    ladder.set(
        "flow line",
        "tenant = 'centre'\nsteps = [{ queue = { targets = ['group:pbxs'], retry = '1s' } }]",
    );
    waits_and_keeps_a_channel(&ladder);
}

/// The queue's target takes one call.
fn waits_and_keeps_a_channel(ladder: &Ladder) {
    ladder.set("tenant centre", "concurrent = 2");
    deliver_to(ladder, &["flow:line"]);
    let [carrier, desk] = peers(ladder);
    let shop = ladder.udp(SHOP);
    let [first, second] = [(); 2].map(|()| {
        let caller = shop.calls(OUTSIDE);
        (caller, carrier.answers(caller))
    });
    for _ in 0..3 {
        carrier.calls(NUMBER).receives(200).sends("ACK");
    }
    ladder.wait(seconds(3));
    desk.is_not_called();

    // The freed channel is the first caller's, also between its attempts.
    first.0.hangs_up_on(first.1);
    desk.is_called().responds(486);
    ladder.wait(Duration::from_millis(300));
    shop.calls(OUTSIDE).receives(503).with("tenant.concurrent");
    desk.is_called().responds(200).receives("ACK");

    // The other callers wait for their target now.
    second.0.hangs_up_on(second.1);
    carrier.answers(shop.calls(OUTSIDE));
}

#[test]
fn a_queue_whose_pbx_is_away_does_not_block_the_other_trunks() {
    let ladder = two_trunks(
        "limits.concurrent = 9\naccount = [{ username = 'pbx', password = 'a-long-secret-4711' }]",
    );
    ladder.set("tenant centre", "concurrent = 2");
    ladder.set(
        "flow line",
        "steps = [{ queue = { targets = ['account:1'] } }]",
    );
    deliver_to(&ladder, &["flow:line"]);
    let [carrier, _] = peers(&ladder);
    for _ in 0..3 {
        carrier.calls(NUMBER).receives(200).sends("ACK");
    }
    ladder.wait(seconds(1));
    assert_eq!(ladder.api().get("/v1/queues")[0]["waiting"], 3);
    carrier.answers(ladder.udp(SHOP).calls(OUTSIDE));
}
