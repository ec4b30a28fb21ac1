//! A call between two customers is a whole call for each, and shows neither the other's leg.

use super::*;

#[test]
fn each_sees_its_own_leg_while_the_call_is_up_and_afterwards() {
    let ladder = traced_cluster(LATEST);
    let [shop, bank] = clients(&ladder);
    let [caller, callee] = connect(peers(&ladder));
    let id = shop.only_call();
    let live = &bank.get("/v1/calls")["items"][0];
    assert_eq!(
        ["id", "tenant", "trunk", "direction", "from"].map(|key| &live[key]),
        [id.as_str(), "bank", "bank-pbx", "in", SHOP]
            .map(Value::from)
            .each_ref()
    );
    assert_eq!(bank.get("/v1/overview")["calls"]["answered"], 1);
    for is_up in [true, false] {
        assert_hidden(&shop, "shop", &id, OF_THE_BANK);
        assert_hidden(&bank, "bank", &id, OF_THE_SHOP);
        for (client, own) in [(&shop, SHOP_PBX), (&bank, BANK_PBX)] {
            assert!(
                client
                    .get(&format!("/v1/trace/{id}"))
                    .to_string()
                    .contains(own),
                "{own}"
            );
        }
        if is_up {
            caller.hangs_up_on(callee);
            ladder.wait(Duration::from_secs(1));
        }
    }
    assert_eq!(only_record(&ladder, &bank)["attempts"][0]["status"], 200);
    let usage = |client: &Client<'_>| {
        let items = client.get("/v1/usage?by=direction")["items"].clone();
        json!([
            items.as_array().map(Vec::len),
            items[0]["direction"],
            items[0]["answered"]
        ])
    };
    assert_eq!(
        [usage(&shop), usage(&bank)],
        [json!([1, "out", 1]), json!([1, "in", 1])]
    );
    assert_eq!(
        usage(&ladder.api()),
        json!([1, "out", 1]),
        "the provider counts it once"
    );
}

#[test]
fn the_callee_ends_the_call_and_each_transfers_its_own_leg() {
    let ladder = traced_cluster(LATEST);
    let [shop, bank] = clients(&ladder);
    let all @ [_, _, carrier] = peers(&ladder);
    let [caller, callee] = connect(all);
    let id = bank.only_call();
    assert_eq!(
        bank.request("DELETE", &format!("/v1/calls/{id}"), "")
            .status,
        200
    );
    caller.receives("BYE").responds(200);
    callee.receives("BYE").responds(200);
    assert!(
        bank.get("/v1/audit").to_string().contains(&id)
            && !shop.get("/v1/audit").to_string().contains(&id)
    );
    for (client, own, other) in [(&shop, 0, "callee"), (&bank, 1, "caller")] {
        let legs = connect(all);
        let id = client.only_call();
        let foreign = json!({ "to": MOBILE, "leg": other }).to_string();
        assert_eq!(
            client
                .request("POST", &format!("/v1/calls/{id}/transfer"), &foreign)
                .status,
            403
        );
        client.order(&id, "transfer", &json!({ "to": MOBILE }));
        let target = carrier.is_called().responds(200).receives("ACK");
        legs[own].receives("BYE").responds(200);
        legs[1 - own].hangs_up_on(target);
        ladder.wait(Duration::from_secs(1));
    }
}

#[test]
fn a_forward_and_a_redirect_of_the_callee_stay_its_own() {
    for is_redirect in [false, true] {
        let ladder = traced_cluster(LATEST);
        let [shop, bank] = clients(&ladder);
        let [shop_pbx, bank_pbx, carrier] = peers(&ladder);
        if is_redirect {
            ladder.set(
                "trunk bank-pbx",
                "redirect = { follow = true, untrusted = 'reauthorize' }",
            );
        } else {
            ladder.set(
                &format!("number {BANK}"),
                &format!("delivery = ['number:{MOBILE}']"),
            );
        }
        let caller = shop_pbx.calls(BANK);
        if is_redirect {
            bank_pbx
                .is_called()
                .response(302)
                .with(&format!("Contact: <sip:{MOBILE}@sim.example>"))
                .send();
        }
        let mobile = carrier.answers(caller);
        let id = shop.only_call();
        assert_eq!(bank.only_call(), id);
        assert_hidden(&shop, "shop", &id, OF_THE_BANK);
        caller.hangs_up_on(mobile);
        let attempts = only_record(&ladder, &shop)["attempts"].clone();
        assert_eq!(
            json!([attempts[0]["target"], attempts[0]["status"], attempts[1]]),
            json!([format!("number:{BANK}"), 200, null])
        );
        assert_hidden(&shop, "shop", &id, OF_THE_BANK);
        assert_hidden(&bank, "bank", &id, OF_THE_SHOP);
        assert!(
            bank.get("/v1/cdrs").to_string().contains(MOBILE),
            "the bank pays for that leg"
        );
    }
}

#[test]
fn a_number_that_is_forwarded_to_another_customer_shows_each_its_part() {
    let ladder = traced_cluster(LATEST);
    let [shop, bank] = clients(&ladder);
    let [_, bank_pbx, _] = peers(&ladder);
    ladder.set(
        &format!("number {SHOP}"),
        &format!("delivery = ['number:{BANK}']"),
    );
    let caller = ladder
        .udp(&format!("{CARRIER}:5070"))
        .named("+31687654321")
        .calls(SHOP);
    let callee = bank_pbx.answers(caller);
    let id = shop.only_call();
    assert_eq!(bank.only_call(), id);
    assert_hidden(&shop, "shop", &id, OF_THE_BANK);
    caller.hangs_up_on(callee);
    let record = only_record(&ladder, &bank);
    assert_eq!(
        [&record["trunk"], &record["from"]],
        ["bank-pbx", "+31687654321"]
    );
    assert_hidden(&shop, "shop", &id, OF_THE_BANK);
    assert_hidden(&bank, "bank", &id, OF_THE_SHOP);
}

#[test]
fn a_refusal_names_only_the_callers_own_limits() {
    let hidden = "limits.concurrent: the destination takes no more calls";
    let own = "limits.concurrent: shop-pbx carries 1 calls already";
    for (full, called, status, shown) in [
        ("trunk bank-pbx", BANK, 486, hidden),
        ("gateway wholesale", MOBILE, 486, hidden),
        ("trunk shop-pbx", BANK, 503, own),
    ] {
        let ladder = traced_cluster(LATEST);
        let [shop, _] = clients(&ladder);
        let [shop_pbx, bank_pbx, carrier] = peers(&ladder);
        ladder.set(full, "limits.concurrent = 1");
        (if called == BANK { bank_pbx } else { carrier }).answers(shop_pbx.calls(called));
        shop_pbx.calls(called).receives(status).with(shown);
        assert_eq!(only_record(&ladder, &shop)["reason"], shown);
        assert_hidden(&shop, "shop", &last_id(&ladder), &["bank", "wholesale"]);
        let (_, name) = full.split_once(' ').expect("a kind and a name");
        assert_eq!(
            ladder.record()["reason"],
            format!("limits.concurrent: {name} carries 1 calls already")
        );
    }
}

#[test]
fn the_callees_menu_and_unfollowed_redirect_are_not_the_callers_reason() {
    let ladder = traced_cluster(LATEST);
    let [shop, bank] = clients(&ladder);
    let [shop_pbx, bank_pbx, _] = peers(&ladder);
    ladder.set("trunk bank-pbx", "redirect.follow = true");
    let caller = shop_pbx.calls(BANK);
    bank_pbx
        .is_called()
        .response(302)
        .with(&format!("Contact: <sip:{MOBILE}@203.0.113.9>"))
        .send();
    caller.receives(480);
    assert!(
        only_record(&ladder, &bank)["reason"]
            .to_string()
            .contains(MOBILE)
    );
    assert_hidden(&shop, "shop", &last_id(&ladder), OF_THE_BANK);

    ladder.add("[[flow]]\nname = 'bank-closed'\nsteps = [{ hangup = 486 }]");
    ladder.set(&format!("number {BANK}"), "delivery = ['flow:bank-closed']");
    shop_pbx.calls(BANK).receives(486).last().lacks("bank");
    assert_hidden(&shop, "shop", &last_id(&ladder), OF_THE_BANK);
}

#[test]
fn no_route_shows_a_withheld_number() {
    let ladder = traced_cluster(LATEST);
    let [shop, bank] = clients(&ladder);
    let [shop_pbx, bank_pbx, carrier] = peers(&ladder);
    let hiding = |peer: Peer<'_>, number| {
        peer.always("Privacy: id")
            .always(&format!("P-Asserted-Identity: <sip:{number}@example.com>"));
    };
    hiding(carrier, MOBILE);
    hiding(shop_pbx, SHOP);
    for (from, number) in [(carrier, MOBILE), (shop_pbx, SHOP)] {
        let caller = from.calls(BANK);
        let callee = bank_pbx.answers(caller);
        let id = bank.only_call();
        assert_hidden(&bank, "bank", &id, &[&number[3..]]);
        caller.hangs_up_on(callee);
        ladder.wait(Duration::from_secs(1));
        assert_hidden(&bank, "bank", &id, &[&number[3..]]);
    }
    assert_eq!(only_record(&ladder, &shop)["from"], SHOP);
}

#[test]
fn a_tenant_that_another_only_tries_to_reach_has_a_missed_call_and_no_control() {
    let ladder = traced_cluster(LATEST);
    let [shop, bank] = clients(&ladder);
    let [shop_pbx, bank_pbx, carrier] = peers(&ladder);
    ladder.api().upload_prompt("hello.wav", &[0; 800]);
    let steps = format!(
        "{{ play = 'hello.wav' }}, {{ connect = 'number:{BANK}' }}, {{ connect = 'sip:{SHOP_PBX}' }}"
    );
    ladder.add(&format!("[[flow]]\nname = 'menu'\nsteps = [{steps}]"));
    ladder.set(&format!("number {SHOP}"), "delivery = ['flow:menu']");
    let caller = carrier.calls(SHOP).receives(200).sends("ACK");
    let ringing = bank_pbx.is_called().responds(180);
    let id = bank.only_call();
    let start = json!({ "action": "start" }).to_string();
    assert_eq!(
        bank.request("POST", &format!("/v1/calls/{id}/recording"), &start)
            .status,
        409
    );
    assert_eq!(
        bank.request("DELETE", &format!("/v1/calls/{id}"), "")
            .status,
        409
    );
    ringing.responds(486);
    let agent = shop_pbx.is_called().responds(200).receives("ACK");
    ladder.wait(Duration::from_secs(2));
    assert!(bank.of_calls("id").is_empty());
    caller.hangs_up_on(agent);
    let outcome = |client: &Client<'_>| {
        let record = only_record(&ladder, client);
        json!([
            record["sip_status"],
            record["duration_ms"] != 0,
            client.get("/v1/usage")["items"][0]["answered"]
        ])
    };
    assert_eq!(
        [outcome(&shop), outcome(&bank)],
        [json!([200, true, 1]), json!([486, false, 0])]
    );
    assert_hidden(&bank, "bank", &id, OF_THE_SHOP);
}

#[test]
fn a_caller_in_a_queue_is_in_the_overview_of_the_queues_tenant() {
    let ladder = traced_cluster(LATEST);
    let [shop, bank] = clients(&ladder);
    let [shop_pbx, _, _] = peers(&ladder);
    ladder.set("trunk bank-pbx", "limits.concurrent = 0");
    ladder.add(&format!(
        "flow = [{{ name = 'line', tenant = 'bank', steps = [{{ queue = {{ targets = ['sip:{BANK_PBX}'] }} }}] }}]"
    ));
    ladder.set(&format!("number {BANK}"), "delivery = ['flow:line']");
    shop_pbx.calls(BANK).receives(200).sends("ACK");
    ladder.wait(Duration::from_secs(1));
    let counts = |client: &Client<'_>| {
        let overview = client.get("/v1/overview");
        ["answered", "queued"].map(|key| overview["calls"][key].as_u64())
    };
    assert_eq!(counts(&bank), [Some(1), Some(1)]);
    assert_eq!(counts(&ladder.api()), [Some(1), Some(1)]);
    // The caller's tenant learns nothing of the other's queue.
    assert_eq!(counts(&shop), [Some(1), Some(0)]);
}

#[test]
fn a_tenants_queue_keeps_no_channel_of_another_tenant_free() {
    let ladder = traced_cluster(LATEST);
    let [_, bank_pbx, carrier] = peers(&ladder);
    ladder.set("trunk bank-pbx", "limits.concurrent = 1");
    let queue =
        format!("{{ queue = {{ targets = ['number:{BANK}'], retry = '1h', max_wait = '2h' }} }}");
    ladder.add(&format!(
        "[[flow]]\nname = 'line'\ntenant = 'shop'\nsteps = [{queue}]"
    ));
    ladder.set(&format!("number {SHOP}"), "delivery = ['flow:line']");
    carrier.calls(SHOP).receives(200).sends("ACK");
    bank_pbx.is_called().responds(486);
    ladder.wait(Duration::from_secs(2));
    bank_pbx.answers(carrier.calls(BANK));
}

#[test]
fn a_customer_does_not_end_the_hold_of_the_other() {
    let ladder = traced_cluster(LATEST);
    let [shop, bank] = clients(&ladder);
    let peers = peers(&ladder);
    let [caller, _] = connect(peers);
    let id = bank.only_call();
    bank.order(&id, "hold", &json!({ "action": "start" }));
    for action in ["start", "stop"] {
        let body = json!({ "action": action }).to_string();
        let response = shop.request("POST", &format!("/v1/calls/{id}/hold"), &body);
        assert_eq!(response.status, 409);
    }
    shop.order(&id, "transfer", &json!({ "to": MOBILE }));
    peers[2].is_called().responds(200).receives("ACK");
    caller.receives("BYE").responds(200);
    ladder.wait(Duration::from_secs(1));
    assert_eq!(bank.of_calls("on_hold"), ["caller"]);
    bank.order(&id, "hold", &json!({ "action": "stop" }));
}
