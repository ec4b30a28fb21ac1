//! What a lagging node has accepted for a tenant does not reach the next tenant of its name, or the next owner of its trunk.

use tests::ladder::node_sip;

use super::name_reuse::delete_shop;
use super::*;

/// Cuts a follower off from the other nodes.
fn lag(ladder: &Ladder) -> u64 {
    ladder.wait(Duration::from_secs(1));
    let node = ladder.idle_node();
    ladder.isolate(node);
    // The ladder applies resources at the node that is furthest ahead, so the others need an entry.
    ladder.api().for_tenant("bank");
    node
}

/// Deletes the shop, creates one with the same settings, and lets the lagging node catch up.
fn replace_shop(ladder: &Ladder) {
    delete_shop(ladder);
    ladder.add("");
    ladder.heal();
}

#[test]
fn late_requests_change_nothing_of_the_next_tenant_of_the_name() {
    let ladder = traced_cluster(LATEST);
    let shop = ladder.api().for_tenant("shop");
    let node = lag(&ladder);
    let number = format!(
        "[[number]]\ne164 = '{SHOP}'\ntrunk = 'shop-pbx'\ndelivery = ['sip:former@{SHOP_PBX}']"
    );
    let prompt = tests::tone::wave_file(&[0; 800]);
    let own = [
        ("POST", "/v1/apply", number.as_bytes()),
        ("POST", "/v1/prompts/former.wav", &prompt),
        ("PUT", "/v1/blocklists/callers/+31612340099", b""),
    ]
    .map(|(method, path, body)| shop.at(node).begin(method, path, body));
    let provider = ladder.api().at(node);
    let providers = [
        ("POST", "/v1/apply", number.as_str()),
        (
            "POST",
            "/v1/balances/shop",
            r#"{"id": "former", "amount": "10", "currency": "EUR"}"#,
        ),
        (
            "POST",
            "/v1/tokens",
            r#"{"name": "former", "role": "admin", "tenant": "shop"}"#,
        ),
        ("POST", "/v1/tenants/shop/suspend", ""),
        ("DELETE", "/v1/numbers/+31201110001", ""),
    ]
    .map(|(method, path, body)| provider.begin(method, path, body.as_bytes()));
    replace_shop(&ladder);
    assert_eq!(own.map(|response| response().status), [401; 3]);
    assert_eq!(providers.map(|response| response().status), [409; 5]);

    let new = ladder.api().for_tenant("shop");
    for path in [
        "numbers",
        "prompts",
        "blocklists/callers",
        "balances/shop",
        "audit",
    ] {
        let body = new.get(&format!("/v1/{path}")).to_string();
        assert!(
            !body.contains("former") && !body.contains(MOBILE),
            "{path}: {body}"
        );
    }
    ladder.wait(Duration::from_secs(1));
    // The provider's audit log has the attempt, and the refused prompt has left the stage.
    assert!(ladder.api().get("/v1/audit").to_string().contains(MOBILE));
    assert!(
        ladder
            .node(node)
            .cluster()
            .read(|state| state.stage_progress().is_none())
    );
}

#[test]
fn a_late_request_places_no_call_for_the_next_tenant_of_the_name() {
    let ladder = traced_cluster(LATEST);
    let shop = ladder.api().for_tenant("shop");
    let [_, _, carrier] = peers(&ladder);
    let node = lag(&ladder);
    // Without its lease, the node sends the INVITE again and again.
    ladder.wait(Duration::from_secs(3));
    let call = json!({ "trunk": "shop-pbx", "from": format!("number:{MOBILE}"), "to": format!("number:{BANK}") });
    let response =
        shop.at(node)
            .with_key("1")
            .begin("POST", "/v1/calls", call.to_string().as_bytes());
    replace_shop(&ladder);
    let status = response().status;
    carrier.is_not_called();
    assert_eq!(status, 401);
}

#[test]
fn a_late_register_gets_no_calls_of_the_trunks_next_tenant() {
    let ladder = traced_cluster(LATEST);
    ladder.set("trunk bank-pbx", "account = [{ username = 'desk', password = 'wharf-83-quince' }]\ndelivery.targets = ['account:1']");
    let [_, bank_pbx, carrier] = peers(&ladder);
    let node = lag(&ladder);
    let register = bank_pbx
        .to((node_sip(node), 5060))
        .account("desk", "wharf-83-quince")
        .register(600)
        .send();
    ladder.wait(Duration::from_millis(50));
    ladder.set("trunk bank-pbx", "tenant = 'shop'");
    ladder.heal();
    ladder.wait(Duration::from_secs(2));
    register.receives(403);
    carrier.calls(BANK).receives(480);
}

#[test]
fn a_late_attempt_of_a_flow_does_not_reach_the_trunks_next_tenant() {
    let ladder = traced_cluster(LATEST);
    ladder.add("[[tenant]]\nname = 'buyer'\n[[flow]]\nname = 'menu'\nsteps = [{ gather = { timeout = '60s', '1' = 'trunk:bank-pbx:100' } }]");
    ladder.set("trunk shop-pbx", "delivery.targets = ['flow:menu']");
    let buyer = ladder.api().for_tenant("buyer");
    let [_, bank_pbx, carrier] = peers(&ladder);
    let node = ladder.idle_node();
    let caller = carrier
        .to((node_sip(node), 5060))
        .calls(SHOP)
        .receives(200)
        .sends("ACK");
    ladder.wait(Duration::from_secs(1));
    let id = ladder.api().only_call();
    assert_eq!(lag(&ladder), node);
    caller.sends_event(1);
    ladder.set("trunk bank-pbx", "tenant = 'buyer'");
    ladder.heal();
    ladder.wait(Duration::from_secs(3));
    assert_hidden(&buyer, "bank", &id, &[&id, MOBILE]);
    bank_pbx.is_not_called();
}
