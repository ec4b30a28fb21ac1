//! Prices, alerts and forwarding headers of numbers that are not dialled in their canonical form.

use std::time::Duration;

use cluster::BillingWatch;
use serde_json::{Value, json};
use tests::ladder::Ladder;

use super::{cluster, peers};

/// The trunk has a number in the USA, and pays 0.60 a minute for the Netherlands.
fn with_tariff(tenant: &str) -> Ladder {
    let ladder = cluster(1);
    ladder.add(&format!(
        "tariff = [{{ name = 'nl', currency = 'EUR', rates = [{{ prefix = '+31', per_minute = '0.60' }}] }}]
         [[tenant]]
         name = 'house'
         {tenant}"
    ));
    ladder.set("trunk pbx", "tenant = 'house'\ntariff = 'nl'");
    ladder
}

/// 0.70 pay for 70 s, which is more than the first reservation.
#[test]
fn a_prepaid_call_keeps_its_canonical_rate_through_a_new_tariff_and_a_takeover() {
    let ladder = with_tariff("credit = '0'");
    ladder.pay("house", "0.70");
    let [pbx, carrier] = ["192.0.2.1", "198.51.100.1"].map(|at| ladder.udp(at));
    let caller = pbx.calls("01131301234567");
    let callee = carrier.answers(caller);
    assert_eq!(callee.first().user(), "01131301234567");
    ladder.set(
        "tariff nl",
        "rates = [{ prefix = '+31', per_minute = '0.01' }]",
    );
    ladder.take_over();
    caller
        .receives_nothing(63)
        .within(5)
        .receives("BYE")
        .responds(200);
    callee.receives("BYE").responds(200);
    let record = ladder.record();
    assert_eq!(
        [
            &record["to"],
            &record["canonical_number"],
            &record["amount"]
        ],
        ["01131301234567", "+31301234567", "0.7"]
    );
}

#[test]
fn a_helpline_needs_neither_a_rate_nor_credit() {
    let ladder = with_tariff("credit = '0'\ncountry = 'US'");
    ladder.set("trunk pbx", "refuse_unrated = true");
    let [pbx, carrier] = peers(&ladder);
    pbx.calls("411").receives(403);
    let caller = pbx.calls("988");
    carrier.answers(caller).hangs_up_on(caller);
    assert_eq!(alerts(&ladder), json!([]));
}

#[test]
fn an_answered_call_without_a_price_raises_one_alert_until_its_rate_is_added() {
    let ladder = with_tariff("");
    let [pbx, carrier] = peers(&ladder);
    let call = |number: &str| {
        let caller = pbx.calls(number);
        carrier.answers(caller).hangs_up_on(caller);
    };
    call("0031301234567");
    call("911");
    let busy = pbx.calls("+4930123456");
    carrier.is_called().responds(486);
    busy.receives(486);
    assert_eq!(alerts(&ladder), json!([]));

    call("004930123456");
    call("+4930123457");
    let raised = json!([
        "house",
        "pbx",
        "a call to +4930123456 had no price: add a rate to tariff nl, or set refuse_unrated"
    ]);
    assert_eq!(alerts(&ladder), json!([raised]));
    ladder.set(
        "tariff nl",
        "rates = [{ prefix = '+49', per_minute = '0.10' }]",
    );
    assert_eq!(
        alerts(&ladder),
        json!([raised, ["house", "pbx", "unpriced-call is over"]])
    );
}

/// The alerts that a webhook gets after the leader's next check.
fn alerts(ladder: &Ladder) -> Value {
    ladder.wait(Duration::from_secs(1));
    for node in 1..=3 {
        ladder.at(node, |node| {
            BillingWatch::default().check(node.cluster(), node.wall())
        });
    }
    ladder.wait(Duration::from_secs(2));
    let lines = ladder
        .node(1)
        .cluster()
        .read(|state| state.alerts_after(0, usize::MAX));
    let alerts = serde_json::Deserializer::from_slice(&lines)
        .into_iter::<Value>()
        .map(Result::unwrap);
    alerts
        .map(|alert| json!([alert["tenant"], alert["trunk"], alert["message"]]))
        .collect()
}

#[test]
fn a_carrier_gets_the_forwarding_number_in_canonical_form() {
    let ladder = cluster(1);
    let [pbx, carrier] = peers(&ladder);
    for (name, value) in [
        (
            "Diversion",
            "<sip:4155551234@pbx.example.com>;reason=unconditional",
        ),
        (
            "History-Info",
            "<sip:14155551234@pbx.example.com>;index=1, <sip:2025550100@pbx.example.com;cause=302>;index=1.1",
        ),
    ] {
        let caller = pbx
            .invite("2025550100")
            .with(&format!("{name}: {value}"))
            .send();
        let callee = carrier.answers(caller);
        assert_eq!(
            [callee.first().user(), callee.first().user_in(name)],
            ["2025550100", "+14155551234"]
        );
        callee.hangs_up_on(caller);
    }
}
