//! A prepaid call ends when its money does.

use std::time::Duration;

use super::{NUMBER, cluster, peers};

/// At 0.60 a minute, 0.08 pay for eight seconds.
#[test]
fn a_call_ends_when_its_credit_is_spent_also_after_a_takeover() {
    let ladder = cluster(1);
    ladder.add(
        "tenant = [{ name = 'house', credit = '0' }]
         tariff = [{ name = 'nl', currency = 'EUR', rates = [{ prefix = '+31', per_minute = '0.60' }] }]",
    );
    ladder.set("trunk pbx", "tenant = 'house'\ntariff = 'nl'");
    ladder.pay("house", "0.08");
    let [pbx, carrier] = peers(&ladder);
    let caller = pbx.calls(NUMBER);
    let callee = carrier.answers(caller);
    assert_eq!(
        ladder.balance("house"),
        ("0.08".to_owned(), "0.08".to_owned())
    );

    ladder.wait(Duration::from_secs(2));
    ladder.take_over();
    caller.within(4).receives("BYE").responds(200);
    callee.receives("BYE").responds(200);

    let record = ladder.record();
    assert!(
        record["reason"]
            .as_str()
            .unwrap()
            .starts_with("tenant.credit"),
        "{record}"
    );
    assert!(
        (7_000..=8_000).contains(&record["duration_ms"].as_u64().unwrap()),
        "{record}"
    );
    assert_eq!(record["amount"], "0.08");
    assert_eq!(record["hangup_by"], "system");
    assert_eq!(ladder.balance("house"), ("0".to_owned(), "0".to_owned()));
    ladder.all_is_over_and_recorded(1);
}
