//! Call rating: in the state, in snapshots, and only once all nodes support it.

use std::sync::Arc;

use cluster::{Command, Outcome, State};
use trunk::{Money, Rate, Resource, Tariff};

use crate::support::{Bench, admit, confirm, end, gateway, name, trunk};

fn tariff() -> Resource {
    let money = |text| Money::parse(text).unwrap();
    let rate = Rate {
        incoming: false,
        prefix: "+31".into(),
        per_minute: money("0.06").into(),
        setup: money("0.1").into(),
        ..Default::default()
    };
    Resource::Tariff(Tariff {
        name: name("nl"),
        currency: "EUR".to_owned(),
        increments: [1, 1],
        rates: vec![rate].into(),
        ..Default::default()
    })
}

/// A call of 2.5 seconds, which began at its commit.
fn call(bench: &mut Bench, n: u64) {
    let mut admit = admit(n, "t", &["g"]);
    Arc::make_mut(&mut admit.facts).to = "+31201234567".into();
    bench.admit(admit);
    bench.call(n, confirm(1_800_000_001_000));
    bench.call(n, end(200, 1_800_000_003_500));
}

fn amount(state: &State, number: u64) -> Option<String> {
    let (_, cdr) = state.cdrs_from(number).next().unwrap();
    Some(cdr.price.as_ref()?.amount?.to_string())
}

#[test]
fn a_record_has_its_price_from_the_version_on_that_rates_and_a_snapshot_keeps_it() {
    let mut bench = Bench::new();
    bench.put(vec![
        tariff(),
        trunk("t", |t| t.tariff = Some(name("nl"))),
        gateway("g", None),
    ]);
    call(&mut bench, 1);
    assert_eq!(
        bench.apply(vec![Command::RaiseVersion(13)]),
        [Outcome::Done]
    );
    call(&mut bench, 2);
    assert_eq!(amount(&bench.state, 1), None);
    // 3 s × 0.06 / 60 + 0.1
    assert_eq!(amount(&bench.state, 2).as_deref(), Some("0.103"));
    let bytes: Vec<u8> = bench
        .state
        .clone()
        .into_snapshot(Vec::new())
        .flatten()
        .collect();
    let (_, copy) = State::from_snapshot(&bytes).unwrap();
    assert_eq!(
        (amount(&copy, 1), amount(&copy, 2)),
        (None, amount(&bench.state, 2))
    );
    assert_eq!(
        (copy.digest(), copy.full_digest()),
        (bench.state.digest(), bench.state.full_digest())
    );
}

#[test]
fn a_rate_in_dialled_form_comes_first_from_version_16_on() {
    let mut bench = Bench::new();
    bench.supports = 16;
    bench.boot(2);
    assert_eq!(
        bench.apply(vec![Command::RaiseVersion(15)]),
        [Outcome::Done]
    );
    let tariff = tariff_in_euros("nl", [60, 60], &[("06", "0.1", "0"), ("+3161", "0.2", "0")]);
    bench.put(vec![
        tariff,
        trunk("t", |t| t.tariff = Some(name("nl"))),
        gateway("g", None),
    ]);
    let call_mobile = |bench: &mut Bench, n| {
        let mut admit = admit(n, "t", &["g"]);
        Arc::make_mut(&mut admit.facts).to = "0612345678".into();
        Arc::make_mut(&mut admit.facts).rating = Some(Box::new(trunk::Rating::Canonical(
            "+31612345678".to_owned(),
        )));
        bench.admit(admit);
        bench.call(n, confirm(1_800_000_001_000));
        bench.call(n, end(200, 1_800_000_061_000));
        amount(&bench.state, n)
    };
    let restore = |bench: &mut Bench| {
        let bytes: Vec<u8> = bench
            .state
            .clone()
            .into_snapshot(Vec::new())
            .flatten()
            .collect();
        bench.state = State::from_snapshot(&bytes).unwrap().1;
    };

    assert_eq!(call_mobile(&mut bench, 1).as_deref(), Some("0.2"));
    restore(&mut bench);
    assert_eq!(call_mobile(&mut bench, 2).as_deref(), Some("0.2"));
    assert_eq!(
        bench.apply(vec![Command::RaiseVersion(16)]),
        [Outcome::Done]
    );
    assert_eq!(call_mobile(&mut bench, 3).as_deref(), Some("0.1"));
    restore(&mut bench);
    assert_eq!(call_mobile(&mut bench, 4).as_deref(), Some("0.1"));
}

/// Caller, called number, duration in milliseconds, the amount, and its calculation.
const AMOUNTS: [(&str, &str, i64, &str, &str); 20] = [
    (
        "seconds",
        "+31201234567",
        60_000,
        "0.012",
        "60 × 0.012 / 60",
    ),
    (
        "seconds",
        "+31201234567",
        90_000,
        "0.018",
        "90 × 0.012 / 60",
    ),
    (
        "seconds",
        "+31201234567",
        1,
        "0.0002",
        "1 × 0.012 / 60: a second that has begun",
    ),
    (
        "seconds",
        "+31612345678",
        30_000,
        "0.08",
        "30 × 0.06 / 60 + 0.05",
    ),
    (
        "seconds",
        "+31612345678",
        3_600_000,
        "3.65",
        "3600 × 0.06 / 60 + 0.05",
    ),
    (
        "seconds",
        "+12025550100",
        7_000,
        "0.001167",
        "7 × 0.01 / 60 = 0.0011666…",
    ),
    (
        "seconds",
        "+12025550100",
        125_500,
        "0.021",
        "126 × 0.01 / 60",
    ),
    ("minutes", "+31201234567", 1_000, "0.012", "1 × 0.012"),
    ("minutes", "+31201234567", 60_001, "0.024", "2 × 0.012"),
    ("minutes", "+31201234567", 600_000, "0.12", "10 × 0.012"),
    (
        "minutes",
        "+441632960000",
        119_000,
        "0.031",
        "2 × 0.015 + 0.001",
    ),
    (
        "minutes",
        "+441632960000",
        3_599_999,
        "0.901",
        "60 × 0.015 + 0.001",
    ),
    ("blocks", "+33123456789", 10_000, "0.01", "30 × 0.02 / 60"),
    (
        "blocks",
        "+33123456789",
        30_001,
        "0.012",
        "(30 + 6) × 0.02 / 60",
    ),
    (
        "blocks",
        "+33123456789",
        42_000,
        "0.014",
        "(30 + 2 × 6) × 0.02 / 60",
    ),
    (
        "blocks",
        "+33123456789",
        3_600_000,
        "1.2",
        "(30 + 595 × 6) × 0.02 / 60",
    ),
    (
        "blocks",
        "+33912345678",
        61_000,
        "0.8",
        "(30 + 6 × 6) × 0.5 / 60 + 0.25",
    ),
    ("seconds", "+31612345678", 0, "0", "nobody answered"),
    (
        "seconds",
        "+49301234567",
        60_000,
        "none",
        "no rate for the country",
    ),
    ("free", "+31201234567", 60_000, "none", "no tariff"),
];

/// The records of twenty calls, each with its amount as it is worked out by hand.
#[test]
fn ps7_the_amounts_of_twenty_calls_are_those_of_a_table_made_by_hand() {
    let tariff = tariff_in_euros;
    let with = |of: &str| trunk(of, |trunk| trunk.tariff = Some(name(of)));
    let mut bench = Bench::new();
    bench.apply(vec![Command::RaiseVersion(13)]);
    bench.put(vec![
        tariff(
            "seconds",
            [1, 1],
            &[
                ("+31", "0.012", "0"),
                ("+316", "0.06", "0.05"),
                ("+1", "0.01", "0"),
            ],
        ),
        tariff(
            "minutes",
            [60, 60],
            &[("+31", "0.012", "0"), ("+44", "0.015", "0.001")],
        ),
        tariff(
            "blocks",
            [30, 6],
            &[("+33", "0.02", "0"), ("+339", "0.5", "0.25")],
        ),
        with("seconds"),
        with("minutes"),
        with("blocks"),
        trunk("free", |_| {}),
        gateway("g", None),
    ]);
    let table = AMOUNTS;
    for ((from, to, ms, _, _), n) in table.iter().zip(1..) {
        let mut admit = admit(n, from, &["g"]);
        Arc::make_mut(&mut admit.facts).to = (*to).into();
        bench.admit(admit);
        let answered = 1_800_000_001_000;
        if *ms > 0 {
            bench.call(n, confirm(answered));
        }
        bench.call(n, end(if *ms > 0 { 200 } else { 486 }, answered + ms));
    }
    let mut sum = 0;
    for ((from, to, ms, expected, by_hand), n) in table.iter().zip(1..) {
        let amount = amount(&bench.state, n);
        sum += amount
            .as_deref()
            .and_then(Money::parse)
            .unwrap_or_default()
            .0;
        assert_eq!(
            amount.as_deref().unwrap_or("none"),
            *expected,
            "{from} to {to}, {ms} ms: {by_hand}"
        );
    }
    // 3.782367 by the second, 1.088 by the minute, 2.036 in blocks.
    assert_eq!(Money(sum).to_string(), "6.906367");
}

/// Each rate is a prefix, a price a minute and a set-up price.
fn tariff_in_euros(of: &str, increments: [u32; 2], rates: &[(&str, &str, &str)]) -> Resource {
    let money = |text| Money::parse(text).expect("an amount");
    let rates = rates.iter().map(|&(prefix, per_minute, setup)| Rate {
        incoming: false,
        prefix: (*prefix).into(),
        per_minute: money(per_minute).into(),
        setup: money(setup).into(),
        ..Default::default()
    });
    let rates = rates.collect();
    Resource::Tariff(Tariff {
        name: name(of),
        currency: "EUR".to_owned(),
        increments,
        rates,
        ..Default::default()
    })
}
