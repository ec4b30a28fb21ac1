//! A tenant with the name of a deleted one, or with its trunk, gets nothing of it.

use super::*;

/// The shop is prepaid, and records its calls. A call costs 1 EUR.
fn cluster(versions: [u32; 3]) -> Ladder {
    let ladder = traced_cluster(versions);
    ladder.add(&format!(
        "[[tariff]]\nname = 'flat'\ncurrency = 'EUR'\nrates = [{RATE}]"
    ));
    ladder.set("tenant shop", "credit = '0'");
    ladder.set("trunk shop-pbx", "tariff = 'flat'\nrecording.file = 'wav'");
    pay(&ladder, "INV-OLD");
    ladder
}

fn pay(ladder: &Ladder, id: &str) {
    ladder.api().post(
        "/v1/balances/shop",
        &json!({ "id": id, "amount": "10", "currency": "EUR" }),
    );
}

pub(super) fn delete_shop(ladder: &Ladder) {
    for path in [
        &format!("numbers/{SHOP}"),
        "trunks/shop-pbx",
        "tenants/shop",
    ] {
        assert_eq!(
            ladder
                .api()
                .request("DELETE", &format!("/v1/{path}"), "")
                .status,
            200,
            "{path}"
        );
    }
}

/// Creates the shop and its trunk again, with the PBX at another address. Returns the response.
fn create_shop(ladder: &Ladder) -> String {
    let file = format!(
        "[[tenant]]\nname = 'shop'\ncredit = '0'\n[[number]]\ne164 = '{SHOP}'\ntrunk = 'shop-pbx'\n[[trunk]]\nname = 'shop-pbx'\n\
         tenant = 'shop'\ntariff = 'flat'\nrecording.file = 'wav'\naccess.networks = ['{NEW_PBX}/32']"
    );
    let response = ladder.api().request("POST", "/v1/apply", &file);
    assert_eq!(response.status, 200, "{}", response.body);
    ladder.wait(Duration::from_secs(1));
    response.body
}

/// The legs of an answered call from a PBX to the mobile.
fn call_mobile<'a>(ladder: &'a Ladder, pbx: Peer<'a>, carrier: Peer<'a>) -> (String, [Leg<'a>; 2]) {
    let caller = pbx.calls(MOBILE);
    let callee = carrier.answers(caller);
    caller.sends_tone(440.0, 1_000);
    (
        ladder.api().of_calls("id").pop().expect("the call is up"),
        [caller, callee],
    )
}

fn keys(ladder: &Ladder, trunk: &str) -> [Value; 2] {
    ["lookup-key", "stream-key"]
        .map(|key| ladder.api().get(&format!("/v1/trunks/{trunk}/{key}"))["key"].clone())
}

/// The amounts of a statement's calls, and the ids of its payments.
fn statement(client: &Client<'_>, tenant: &str) -> Value {
    let statement = client.get(&format!("/v1/statements/{tenant}"));
    let payments = statement["payments"]
        .as_array()
        .into_iter()
        .flatten()
        .map(|payment| &payment["id"]);
    json!([
        statement["tenant_id"],
        statement["totals"][0]["calls"],
        payments.collect::<Vec<_>>()
    ])
}

const RATE: &str = "{ prefix = '+316', setup = '1', per_minute = '0' }";
const NEW_PBX: &str = "192.0.2.33";
#[test]
fn a_new_tenant_has_none_of_the_records_money_recordings_and_keys_of_the_deleted_one() {
    let ladder = cluster(LATEST);
    let [old_pbx, _, carrier] = peers(&ladder);
    let old_keys = keys(&ladder, "shop-pbx");
    let (ended, [caller, callee]) = call_mobile(&ladder, old_pbx, carrier);
    caller.hangs_up_on(callee);
    ladder.wait(Duration::from_secs(1));
    // This call outlasts its tenant, and a node.
    let (lasting, [caller, callee]) = call_mobile(&ladder, old_pbx, carrier);
    delete_shop(&ladder);
    assert_eq!(
        statement(&ladder.api(), "shop"),
        json!(["shop@1", "1", ["INV-OLD"]])
    );
    assert!(create_shop(&ladder).contains("This is a new one, shop@2"));
    pay(&ladder, "INV-NEW");
    ladder.take_over();
    let new = ladder.api().for_tenant("shop");
    assert_eq!(
        new.request("DELETE", &format!("/v1/calls/{lasting}"), "")
            .status,
        404
    );
    assert_eq!(new.get("/v1/overview")["calls"]["answered"], 0);
    assert_hidden(
        &new,
        "shop",
        &lasting,
        &[&lasting, &ended, MOBILE, SHOP_PBX, "INV-OLD"],
    );
    caller.hangs_up_on(callee);
    ladder.wait(Duration::from_secs(15));
    for id in [&ended, &lasting] {
        assert_hidden(
            &new,
            "shop",
            id,
            &[&lasting, &ended, MOBILE, SHOP_PBX, "INV-OLD"],
        );
    }
    assert_eq!(ladder.balance("shop"), ("10".to_owned(), "0".to_owned()));
    let new_keys = keys(&ladder, "shop-pbx");
    assert!(old_keys.iter().all(|key| !new_keys.contains(key)));

    let (own, [caller, callee]) = call_mobile(&ladder, ladder.udp(NEW_PBX).named(SHOP), carrier);
    caller.hangs_up_on(callee);
    assert_eq!(only_record(&ladder, &new)["id"], own);
    assert_eq!(statement(&new, "shop"), json!(["shop@2", "1", ["INV-NEW"]]));
    assert_eq!(
        statement(&ladder.api(), "shop@1"),
        json!(["shop@1", "2", ["INV-OLD"]])
    );
    assert_eq!(new.request("GET", "/v1/statements/shop@1", "").status, 404);
    assert_eq!(new.request("GET", "/v1/cdrs?tenant=shop@1", "").status, 403);
    assert_eq!(
        ["/shop/", "/shop@2/"].map(|folder| ladder.recordings(folder).len()),
        [2, 1]
    );
    let count = |tenant: &str| {
        ladder.api().get(&format!("/v1/cdrs?tenant={tenant}"))["items"]
            .as_array()
            .map(Vec::len)
    };
    assert_eq!(["shop", "shop@1", "shop@2"].map(count), [1, 2, 1].map(Some));
}

#[test]
fn a_tenant_that_an_earlier_release_has_deleted_keeps_its_id_after_the_upgrade() {
    let ladder = cluster([15, 16, 16]);
    let [old_pbx, _, carrier] = peers(&ladder);
    let bank_keys = keys(&ladder, "bank-pbx");
    let old_keys = keys(&ladder, "shop-pbx");
    let (id, [caller, callee]) = call_mobile(&ladder, old_pbx, carrier);
    caller.hangs_up_on(callee);
    ladder.wait(Duration::from_secs(1));
    delete_shop(&ladder);
    ladder.kill(1);
    ladder.restart_with_version(1, 16);
    ladder.wait(Duration::from_secs(10));
    assert_eq!(ladder.apply_version(), 16);
    create_shop(&ladder);
    assert_hidden(
        &ladder.api().for_tenant("shop"),
        "shop",
        &id,
        &[&id, MOBILE, "INV-OLD"],
    );
    assert_eq!(keys(&ladder, "bank-pbx"), bank_keys);
    assert!(
        keys(&ladder, "shop-pbx")
            .iter()
            .all(|key| !old_keys.contains(key))
    );
}

#[test]
fn a_trunk_that_moves_to_another_tenant_takes_no_calls_records_or_keys_along() {
    let ladder = traced_cluster(LATEST);
    ladder.add("[[tenant]]\nname = 'buyer'");
    let [_, bank] = clients(&ladder);
    let buyer = ladder.api().for_tenant("buyer");
    let old_keys = keys(&ladder, "bank-pbx");
    let [caller, callee] = connect(peers(&ladder));
    let id = bank.only_call();
    ladder.set("trunk bank-pbx", "tenant = 'buyer'\nrecording.file = 'wav'");
    ladder.take_over();
    assert_eq!(
        [bank.of_calls("id").len(), buyer.of_calls("id").len()],
        [1, 0]
    );
    caller.sends_tone(440.0, 1_000);
    caller.hangs_up_on(callee);
    assert_eq!(only_record(&ladder, &bank)["id"], id);
    assert_hidden(&buyer, "bank", &id, &[&id, SHOP]);
    assert!(ladder.recordings("").is_empty());
    let new_keys = keys(&ladder, "bank-pbx");
    assert!(old_keys.iter().all(|key| !new_keys.contains(key)));
    ladder.set("trunk bank-pbx", "tenant = 'bank'");
    assert_eq!(keys(&ladder, "bank-pbx"), old_keys);
}

#[test]
fn the_registration_of_a_trunk_ends_when_its_tenant_changes() {
    let ladder = traced_cluster(LATEST);
    let account = "account = [{ username = 'desk', password = 'wharf-83-quince' }]\ndelivery.targets = ['account:1']";
    ladder.set("trunk bank-pbx", account);
    let [_, bank_pbx, carrier] = peers(&ladder);
    bank_pbx.account("desk", "wharf-83-quince").registered();
    ladder.set("trunk bank-pbx", "tenant = 'shop'");
    carrier.calls(BANK).receives(480);
    bank_pbx.is_not_called();
}

#[test]
fn a_call_of_the_former_tenant_is_not_transferred_at_the_cost_of_the_new_one() {
    for is_taken_over in [false, true] {
        let ladder = traced_cluster(LATEST);
        ladder.add("[[tenant]]\nname = 'buyer'");
        ladder.set(
            "trunk bank-pbx",
            "access.methods = ['INVITE', 'BYE', 'REFER', 'NOTIFY']\ntransfer.mode = 'local'",
        );
        let all @ [_, _, carrier] = peers(&ladder);
        let [_, callee] = connect(all);
        ladder.set("trunk bank-pbx", "tenant = 'buyer'");
        if is_taken_over {
            ladder.take_over();
        }
        callee
            .request("REFER")
            .with(&format!("Refer-To: <sip:{MOBILE}@sim.example>"))
            .send()
            .receives(403);
        carrier.is_not_called();
    }
}

#[test]
fn a_change_of_tenant_warns_of_targets_that_still_join_both_tenants() {
    let ladder = traced_cluster(LATEST);
    let apply = |file: &str| {
        let response = ladder.api().request("POST", "/v1/apply", file);
        assert_eq!(response.status, 200, "{}", response.body);
        response.body
    };
    let owned_by = |tenant: &str| {
        format!(
            "[[trunk]]\nname = 'branch'\ntenant = '{tenant}'\n\
             [[flow]]\nname = 'night'\ntenant = '{tenant}'\nsteps = [{{ connect = 'number:{MOBILE}' }}]\n"
        )
    };
    apply(&format!(
        "{}[[number]]\ne164 = '{SHOP}'\ntrunk = 'shop-pbx'\ndelivery = ['trunk:branch:100']",
        owned_by("shop")
    ));
    let report = apply(&owned_by("bank"));
    assert!(
        report.contains(&format!("flow night keeps number:{MOBILE}")),
        "{report}"
    );
    assert!(
        report.contains(&format!(
            "number {SHOP} of tenant `shop` still sends calls to trunk branch"
        )),
        "{report}"
    );
}

#[test]
fn a_tenants_flow_has_at_most_a_hundred_steps() {
    let ladder = traced_cluster(LATEST);
    let [shop, _] = clients(&ladder);
    let flow = |steps: usize| {
        format!(
            "[[flow]]\nname = 'long'\ntenant = 'shop'\nsteps = [{}]",
            "{ connect = 'account:1' },".repeat(steps)
        )
    };
    ladder.add(&flow(1));
    assert_eq!(
        [101, 100].map(|steps| shop.request("POST", "/v1/apply", &flow(steps)).status),
        [403, 200]
    );
}
