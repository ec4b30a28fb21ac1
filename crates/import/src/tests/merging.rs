//! What replacing and amending do to a tariff's rates, and the way back through an export.

use trunk::{Charged, Direction, Rated, UnitPrice};

use super::*;

fn after(old: &Tariff, rows: &str, amend: bool, now: &str) -> (Tariff, RateChanges) {
    let file = format!("Prefix;Rate;Effective;Origins;Status\n{rows}");
    import(
        Some(old),
        file.as_bytes(),
        &RateOptions { amend, ..options() },
        now,
    )
    .expect("it is imported")
}

fn tariff(rows: &str) -> Tariff {
    after(&Tariff::default(), rows, false, NOW).0
}

fn price(tariff: &Tariff, to: &str, time: &str) -> Option<String> {
    match tariff.rate(Rated {
        direction: Direction::Out,
        to,
        canonical: None,
        caller: "",
        at: at(time),
        lasted_ms: None,
        matching: trunk::Matching::default(),
    }) {
        Charged::By(rate) => Some(rate.per_minute.to_string()),
        _ => None,
    }
}

#[test]
fn a_replacing_deck_is_summarised_against_the_old_rates() {
    let old = tariff("31;1\n32;1\n33;1\n34;1\n53;1\n");
    let (new, changes) = after(
        &old,
        "31;1\n32;2\n33;0.5\n39;1\n53;;;;blocked\n",
        false,
        NOW,
    );
    assert_eq!(listed(&new), "+31 1; +32 2; +33 0.5; +39 1; +53 blocked");
    assert_eq!(
        [
            changes.unchanged,
            changes.dearer,
            changes.cheaper,
            changes.new,
            changes.removed,
            changes.blocked,
            changes.changed
        ],
        [1, 1, 1, 1, 1, 1, 0]
    );
}

#[test]
fn old_rates_stay_in_force_until_a_future_deck_begins() {
    let deck = "31;2;2027-01-01\n3161;6;2027-01-08\n";
    let (new, changes) = after(&tariff("31;1\n316;5\n32;1\n"), deck, false, NOW);
    let expected = "+31 1 until 2027-01-01; +316 5 until 2027-01-08; +32 1 until 2027-01-01; +31 2 from 2027-01-01; +3161 6 from 2027-01-08";
    assert_eq!(listed(&new), expected);
    assert_eq!((changes.removed, changes.scheduled), (2, 2));
    let prices = |to: &str| {
        ["2026-12-31T23:59:59", "2027-01-01", "2027-01-08"].map(|time| price(&new, to, time))
    };
    assert_eq!(prices("+31201234567"), [some("1"), some("2"), some("2")]);
    assert_eq!(prices("+31612345678"), [some("5"), some("5"), some("6")]);
    assert_eq!(prices("+3221234567"), [some("1"), None, None]);
    // The same deck again changes nothing; after the old rates have ended, it drops them.
    let (again, changes) = after(&new, deck, false, NOW);
    assert_eq!(
        (again, changes.removed, changes.unchanged),
        (new.clone(), 0, 2)
    );
    assert_eq!(
        after(&new, deck, false, "2027-01-08T12:00:00")
            .0
            .rates
            .len(),
        3
    );
    assert_eq!(after(&new, deck, false, "2027-01-10").0.rates.len(), 2);
}

#[test]
fn an_amendment_changes_only_what_it_lists() {
    let old = tariff("31;1\n31;3;2027-02-01\n32;1\n33;1\n49;1;;31, 32\n");
    let rows = "31;2;2027-01-01\n33;1;2027-01-01;;deleted\n49;2;;32\n";
    let expected = "+31 1 until 2027-01-01; +31 3 from 2027-02-01; +32 1; +33 1 until 2027-01-01; +49 1 for +31; \
                    +31 2 from 2027-01-01; +49 2 for +32";
    assert_eq!(listed(&after(&old, rows, true, NOW).0), expected);
    // A replacing deck also withdraws what was scheduled.
    assert_eq!(listed(&after(&old, "31;2\n", false, NOW).0), "+31 2");
}

#[test]
fn a_skipped_row_keeps_its_old_rate() {
    let options = RateOptions {
        skip_bad_rows: true,
        ..options()
    };
    let (new, _) = import(
        Some(&tariff("31;1\n32;1\n33;1\n")),
        b"Prefix,Rate\n31,2\n32,#REF!\n",
        &options,
        NOW,
    )
    .unwrap();
    assert_eq!(listed(&new), "+32 1; +31 2");
}

#[test]
fn a_tariff_never_mixes_currencies() {
    let dollars = RateOptions {
        currency: some("USD"),
        ..options()
    };
    let merged = |file: &str| {
        import(Some(&tariff("31;1\n")), file.as_bytes(), &dollars, NOW)
            .map(|(tariff, _)| tariff.currency)
    };
    assert_eq!(merged("Prefix,Rate\n31,2\n").as_deref(), Ok("USD"));
    assert!(
        merged("Prefix,Rate,Effective\n31,2,2027-01-01\n")
            .unwrap_err()
            .starts_with("the deck is in USD, and the tariff in EUR")
    );
}

#[test]
fn an_export_is_imported_to_the_same_tariff() {
    let plain = Rate {
        prefix: "3120".into(),
        per_minute: UnitPrice(1_234_000_000),
        ..Rate::default()
    };
    let full = Rate {
        prefix: "+1201200".into(),
        destination: "=HYPERLINK(\"x\"), New Jersey".into(),
        per_minute: UnitPrice(1),
        setup: UnitPrice(50_000_000),
        rare: trunk::Rare::new(trunk::RareRateSettings {
            increments: Some([12, 6]),
            effective_from: Some(at("2020-01-01T00:00:00.5Z")),
            effective_until: Some(at("2027-01-31T23:59:00")),
            origins: vec!["+1".to_owned(), "+44".to_owned()],
            intrastate: Some(UnitPrice(0)),
            indeterminate: Some(UnitPrice(2_000_000)),
            band: None,
            minimum: None,
        }),
        ..Rate::default()
    };
    let blocked = Rate {
        prefix: "+53".into(),
        blocked: true,
        destination: "Total".into(),
        ..Rate::default()
    };
    let incoming = Rate {
        prefix: "+31800".into(),
        incoming: true,
        ..Rate::default()
    };
    let mut old = tariff("31;1\n");
    old.name = trunk::Name::new("t").unwrap();
    old.increments = [60, 1];
    old.rates = vec![plain, full, blocked, incoming].into();
    let file: String = crate::tariff_to_csv(&old).collect();
    assert!(
        file.contains("\"'=HYPERLINK(\"\"x\"\"), New Jersey\""),
        "{file}"
    );
    let options = RateOptions {
        currency: None,
        ..options()
    };
    for into in [None, Some(&old)] {
        assert_eq!(
            import(into, file.as_bytes(), &options, NOW).map(|(tariff, _)| tariff),
            Ok(old.clone()),
            "{file}"
        );
    }
}

fn block(prefix: &str) -> Rate {
    Rate {
        prefix: prefix.into(),
        blocked: true,
        ..Rate::default()
    }
}

fn by_hand(rows: &str, rate: Rate) -> Tariff {
    let mut tariff = tariff(rows);
    tariff.rates.extend([rate]);
    tariff
}

#[test]
fn a_deck_leaves_the_rates_of_the_other_direction() {
    let old = by_hand(
        "31;1\n32;1\n",
        Rate {
            prefix: "+31800".into(),
            incoming: true,
            ..Rate::default()
        },
    );
    let (new, changes) = after(&old, "31;2\n", false, NOW);
    assert_eq!(
        (listed(&new).as_str(), changes.kept, changes.removed),
        ("in +31800 0; +31 2", 1, 1)
    );
    let (new, _) = import(
        Some(&new),
        b"Prefix,Rate,Direction\n31900,3,inbound\n",
        &options(),
        NOW,
    )
    .unwrap();
    assert_eq!(listed(&new), "+31 2; in +31900 3");
}

#[test]
fn a_deck_leaves_the_rates_of_short_numbers_unless_it_has_some() {
    let old = by_hand(
        "31;1\n32;1\n",
        Rate {
            prefix: "118".into(),
            ..Rate::default()
        },
    );
    let (new, changes) = after(&old, "31;2\n", false, NOW);
    assert_eq!(
        (listed(&new).as_str(), changes.kept, changes.removed),
        ("118 0; +31 2", 1, 1)
    );
    let file = b"prefix,per_minute,exact_prefix\n+31,2,\n1888,3,true\n";
    assert_eq!(
        listed(&import(Some(&new), file, &options(), NOW).unwrap().0),
        "+31 2; 1888 3"
    );
}

/// A tariff with each kind of rate that a carrier's deck leaves, and its export.
fn exported_hand_made_rates() -> (Tariff, String) {
    let mut old = tariff("31;1\n");
    old.name = trunk::Name::new("t").unwrap();
    old.rates.extend([
        block("+53"),
        Rate {
            prefix: "+1800".into(),
            incoming: true,
            ..Rate::default()
        },
        Rate {
            prefix: "118".into(),
            ..Rate::default()
        },
    ]);
    let file = crate::tariff_to_csv(&old).collect();
    (old, file)
}

/// An export without the columns `imported_block` and `exported_tariff`.
fn as_of_release_0_3(export: &str) -> String {
    export
        .lines()
        .map(|line| line.rsplitn(3, ',').last().unwrap())
        .collect::<Vec<_>>()
        .join("\n")
}

#[test]
fn the_rows_that_are_deleted_from_an_export_are_removed() {
    let (old, export) = exported_hand_made_rates();
    for export in [as_of_release_0_3(&export), export] {
        let file = export.lines().take(2).collect::<Vec<_>>().join("\n");
        let (new, changes) = import(Some(&old), file.as_bytes(), &options(), NOW).unwrap();
        assert_eq!(
            (listed(&new).as_str(), changes.kept, changes.removed),
            ("+31 1", 0, 3)
        );
        let amend = RateOptions {
            amend: true,
            ..options()
        };
        assert_eq!(
            import(Some(&old), file.as_bytes(), &amend, NOW)
                .unwrap()
                .0
                .rates
                .len(),
            4
        );
    }
}

#[test]
fn a_block_in_an_export_stays_hand_made_until_its_row_is_changed() {
    let (old, export) = exported_hand_made_rates();
    for export in [as_of_release_0_3(&export), export] {
        assert_eq!(
            import(Some(&old), export.as_bytes(), &options(), NOW)
                .unwrap()
                .0
                .rates,
            old.rates
        );
        let opened = export.replace("+53,,0,0,,,,,,true", "+53,,2,0,,,,,,");
        let (new, changes) = import(Some(&old), opened.as_bytes(), &options(), NOW).unwrap();
        assert_eq!(
            (price(&new, "+5371234567", NOW), changes.withheld),
            (some("2"), 0),
            "{opened}"
        );
    }
}

#[test]
fn no_deck_opens_a_hand_made_block() {
    let mut tariff = by_hand("31;1\n", block("+53"));
    for (row, withheld) in [
        ("", 0),
        ("53;1", 1),
        ("53;1;2027-01-01", 1),
        ("53;1;;31", 1),
        ("53;;;;deleted", 0),
        ("53;;;;blocked", 0),
        ("535;;;;blocked", 0),
        ("535;1", 1),
    ] {
        for amend in [false, true] {
            let (new, changes) = after(&tariff, &format!("{row}\n31;2\n"), amend, NOW);
            assert_eq!(
                (listed(&new).as_str(), changes.withheld),
                ("+53 blocked; +31 2", withheld),
                "{row}"
            );
            // The block is named unless the deck has it too, or is an amendment that leaves it alone.
            let is_named =
                withheld == 1 || row.ends_with("deleted") || !(amend || row == "53;;;;blocked");
            let warnings: Vec<_> = changes
                .warnings
                .iter()
                .filter(|warning| warning.contains("--unblock"))
                .collect();
            assert_eq!(
                warnings.len(),
                usize::from(is_named),
                "{row}, amend: {amend}"
            );
            assert!(
                warnings
                    .iter()
                    .all(|warning| warning.starts_with("calls to +53 stay blocked")),
                "{warnings:?}"
            );
            tariff = new;
        }
    }
    let options = RateOptions {
        unblock: true,
        ..options()
    };
    assert_eq!(
        listed(
            &import(Some(&tariff), b"Prefix,Rate\n53,1\n", &options, NOW)
                .unwrap()
                .0
        ),
        "+53 1"
    );
}

#[test]
fn a_deck_prices_the_calls_that_a_hand_made_block_does_not_refuse() {
    let check = |old: Tariff, rows: &str, expected: &str| {
        let new = after(&old, rows, false, NOW).0;
        assert_eq!(listed(&new), expected);
        assert_eq!(after(&new, rows, false, NOW).0, new);
    };
    check(
        by_hand("535;1\n", block("+53")),
        "535;2\n",
        "+53 blocked; +535 2",
    );
    let for_some = block("+53").with_origins(vec!["+32".to_owned()]);
    check(
        by_hand("53;1\n", for_some),
        "53;2\n53;3;;31, 32\n",
        "+53 blocked for +32; +53 2; +53 3 for +31",
    );
    let mut for_a_time = block("+53");
    for_a_time.effective_until = Some(at("2027-02-01"));
    check(
        by_hand("31;1\n", for_a_time),
        "53;2\n53;3;2027-01-01\n",
        "+53 blocked until 2027-02-01; +53 3 from 2027-02-01",
    );
}

#[test]
fn the_next_deck_replaces_the_blocks_of_a_deck() {
    let old = tariff("31;1\n53;;;;blocked\n882;;;;blocked\n");
    let exported: String = crate::tariff_to_csv(&old).collect();
    for old in [
        old,
        import(None, exported.as_bytes(), &options(), NOW)
            .unwrap()
            .0,
    ] {
        assert_eq!(listed(&after(&old, "53;2\n", false, NOW).0), "+53 2");
    }
}

#[test]
fn an_export_begins_with_the_columns_of_release_0_3() {
    let released = "prefix,destination,per_minute,setup,first_increment,next_increment,effective_from,effective_until,origins,\
                    blocked,intrastate,indeterminate,direction,exact_prefix,currency,tariff_increments,";
    assert!(
        crate::tariff_to_csv(&Tariff::default())
            .collect::<String>()
            .starts_with(released)
    );
}

#[test]
fn the_export_of_another_tariff_lifts_a_block_only_with_unblock_or_without_its_name() {
    let (old, _) = exported_hand_made_rates();
    let mut master = tariff("31;1\n53;2\n");
    master.name = trunk::Name::new("master").unwrap();
    let export: String = crate::tariff_to_csv(&master).collect();
    for amend in [false, true] {
        let options = RateOptions { amend, ..options() };
        let (new, changes) = import(Some(&old), export.as_bytes(), &options, NOW).unwrap();
        assert_eq!((new.rates.len(), changes.withheld), (4, 1));
        assert!(listed(&new).contains("+53 blocked"));
        assert!(changes.warnings[0].starts_with("calls to +53 stay blocked"));
    }

    let unblock = RateOptions {
        unblock: true,
        ..options()
    };
    let (new, _) = import(Some(&old), export.as_bytes(), &unblock, NOW).unwrap();
    assert_eq!(listed(&new), "+31 1; +53 2");

    let pasted = export.replacen(",master", ",t", 1);
    assert_ne!(pasted, export);
    let (new, _) = import(Some(&old), pasted.as_bytes(), &options(), NOW).unwrap();
    assert!(listed(&new).contains("+53 blocked"));

    let unnamed = as_of_release_0_3(&export);
    let (new, changes) = import(Some(&old), unnamed.as_bytes(), &options(), NOW).unwrap();
    assert_eq!(listed(&new), "+31 1; +53 2");
    assert!(changes.warnings[0].starts_with("this export names no tariff"));
}

/// The tariff after the import of another one's export. That has a price for +31, and these rates.
fn after_export(old: &Tariff, source: &str, rates: &[Rate]) -> (Tariff, RateChanges) {
    let mut exported = tariff("31;1\n");
    exported.name = trunk::Name::new(source).unwrap();
    exported.rates.extend(rates.iter().cloned());
    let file: String = crate::tariff_to_csv(&exported).collect();
    import(Some(old), file.as_bytes(), &options(), NOW).unwrap()
}

#[test]
fn only_the_export_of_its_source_lifts_a_copied_block() {
    let mut old = tariff("31;2\n");
    old.rates.extend([block("+252")]);
    let short = Rate {
        prefix: "1888".into(),
        ..Rate::default()
    };
    let rates = [block("+252"), block("+53"), short];
    let (copy, _) = after_export(&old, "master", &rates);
    assert_eq!(after_export(&copy, "master", &rates).0, copy);

    let (copy, _) = after(&copy, "31;1\n53;2\n", false, NOW);
    let (mut copy, _) = after_export(&copy, "other", &[]);
    assert!(listed(&copy).contains("+53 blocked") && listed(&copy).contains("1888"));
    assert_eq!(
        listed(&after_export(&copy, "master", &[]).0),
        "+252 blocked; +31 1"
    );

    let edited = Rate {
        destination: "Fraud".into(),
        ..block("+53")
    };
    copy.rates = vec![edited].into();
    assert!(listed(&after_export(&copy, "master", &[]).0).contains("+53 blocked"));
}

#[test]
fn a_copy_that_an_earlier_release_has_made_is_recognised_by_its_prices() {
    let mut old = tariff("31;1\n");
    old.rates.extend([block("+252"), block("+53")]);
    let (copy, changes) = after_export(&old, "master", &[block("+53")]);
    assert!(
        changes
            .warnings
            .concat()
            .contains("1 hand-made block(s) are the same")
    );
    assert_eq!(
        listed(&after_export(&copy, "master", &[]).0),
        "+252 blocked; +31 1"
    );
}
