//! What an import assumes, and where it stops because a price could be wrong.

use super::decks::check_decided;
use super::*;

fn assumptions(old: Option<&Tariff>, file: &str, options: &RateOptions) -> Vec<String> {
    let all = reading(old, file, options).assumptions;
    all.iter()
        .map(|one| format!("{}: {} ({})", one.subject, one.value, one.source))
        .collect()
}

#[test]
fn unit_currency_and_increments_are_reported_with_their_sources() {
    let unaided = RateOptions {
        currency: None,
        ..options()
    };
    assert_eq!(
        assumptions(
            None,
            "Currency: CHF\nPrefix,Rate (ct/min),Billing\n41,2,60/1\n49,3,\n",
            &unaided
        ),
        [
            "unit: cents a minute (the heading `Rate (ct/min)`)",
            "currency: CHF (line 1)",
            "increments: 60/1 (column C (Billing))",
            "increments: 1/1 in rows without any (the default; --increments changes it)",
        ]
    );
    let old = Tariff {
        currency: "USD".to_owned(),
        increments: [6, 6],
        ..Tariff::default()
    };
    assert_eq!(
        assumptions(Some(&old), "Prefix,Rate\n1,$0.01\n", &unaided),
        [
            "unit: whole units a minute (the default; --unit changes it)",
            "currency: USD (the tariff)",
            "increments: 6/6 (the tariff)",
        ]
    );
}

#[test]
fn a_remark_that_only_mentions_a_state_decides_nothing() {
    let file = "Code,Rate,Comment\n447,0.2,Surcharge removed\n53,0.7,Block removed\n49,0.01,Invalid CLI blocked\n";
    assert_eq!(rates(file), "+447 0.2; +53 0.7; +49 0.01");
    assert_eq!(reading(None, file, &options()).warnings.len(), 3);
    assert_eq!(
        rates("Code,Rate,Comment\n53,0.7,Code blocked\n49,0.01,Not blocked\n"),
        "+53 blocked; +49 0.01"
    );
    check_decided(&[
        (
            "Code,Rate,Comment\n53,0.7,Blocked for fraud\n",
            "line 2: the remark `Blocked for fraud` may be a state: decide with --column status=C",
            |options| options.columns = some("status=C"),
            "+53 blocked",
        ),
        (
            "Code,Rate,Status\n53,0.7,Surcharge removed\n",
            "line 2: the status `Surcharge removed` is unclear",
            |options| options.columns = some("comment=C"),
            "+53 0.7",
        ),
    ]);
}

#[test]
fn a_note_that_contradicts_the_table_stops_the_import() {
    check_decided(&[
        (
            "Alle Preise in Euro-Cent pro Minute\nVorwahl;Preis\n49;0,9\n",
            "line 1, `Alle Preise in Euro-Cent pro Minute`, mentions cents: decide with --unit cents",
            |options| options.unit = some("cents"),
            "+49 0.009",
        ),
        (
            "Prefix,Rate\n49,0.001\nPrices are per second\n",
            "line 3, `Prices are per second`, says that prices are for a second",
            |options| options.unit = some("per-second"),
            "+49 0.06",
        ),
        (
            "Prefix,Rate\n49,0.01\nValid from 1 February 2027\n",
            "line 3, `Valid from 1 February 2027`, may say when the rates begin: decide with --effective",
            |options| options.effective = some("2027-02-01"),
            "+49 0.01 from 2027-02-01",
        ),
        (
            "Prefix,Rate\n49,0.01\nAll calls are billed 60/60.\n",
            "line 3 mentions the increments 60/60, and rows without their own would get 1/1",
            |options| options.increments = some("60/60"),
            "+49 0.01 60/60",
        ),
        (
            "Currency: TRY\nPrefix,Rate\n90,0.5\n",
            "the file's prices are in TRY, and --currency is EUR",
            |options| options.currency = None,
            "+90 0.5",
        ),
        (
            "Prefix,Rate\n49,0.01\nAll prices in USD\n",
            "the file's prices are in USD, and --currency is EUR",
            |options| options.currency = None,
            "+49 0.01",
        ),
    ]);
    let harmless = "Contact: Ron, Hartford CT\nPrefix,Rate\n49,0.01\nA reminder costs 50 cents\nValid from 1 February 2026\n\
                    Calls are billed per second (1/1)\n";
    assert_eq!(rates(harmless), "+49 0.01");
}

#[test]
fn an_unused_column_that_may_change_a_price_stops_the_import() {
    check_decided(&[
        (
            "Prefix,Rate,Extra\n49,0.01,0.05\n",
            "column C (Extra) may hold prices: give the column a role with --column per_minute=C, setup=C",
            |options| options.columns = some("setup=C"),
            "+49 0.01 setup 0.05",
        ),
        (
            "Prefix,Rate,Takt A,Takt B\n49,0.01,60,1\n",
            "column D (Takt B) may hold increments",
            |options| options.columns = some("first_increment=C,next_increment=D"),
            "+49 0.01 60/1",
        ),
        (
            "Prefix,Rate,Open\n49,0.01,yes\n53,0.7,no\n",
            "column C (Open) may hold states",
            |options| options.columns = some("enabled=C"),
            "+49 0.01",
        ),
        (
            "Prefix,Rate,Status\n49,0.01,0\n53,0.7,1\n",
            "column C (Status) has flags",
            |options| options.columns = some("blocked=C"),
            "+49 0.01; +53 blocked",
        ),
        (
            "Prefix,Rate,Origin Type\n49,0.01,Near\n49,0.2,Non-Near\n",
            "line 2: the origin `Near` is a name",
            |options| options.origin_groups = some("Near=31 32,Non-Near="),
            "+49 0.01 for +31,+32; +49 0.2",
        ),
        (
            "Prefix,Rate (ct/min),Setup\n49,1,5\n",
            "column C (Setup) may be in cents like the price",
            |options| options.unit = some("cents"),
            "+49 0.01 setup 0.05",
        ),
    ]);
}

#[test]
fn a_column_of_prices_is_offered_the_role_next_per_minute() {
    check_decided(&[(
        "Prefix,Rate,next_per_minute,Increments\n49,0.10,0.04,60/60\n",
        "column C (next_per_minute) may hold prices: give the column a role with --column \
         per_minute=C, setup=C, intrastate=C, indeterminate=C, next_per_minute=C or ignore=C",
        |options| options.columns = some("next_per_minute=C"),
        "+49 0.04 setup 0.06 60/60",
    )]);
}

#[test]
fn further_forms_of_such_columns_stop_it_too() {
    for (heading, value, expected) in [
        ("Min charge", "1", "may hold prices"),
        ("Last mile surcharge", "0.01", "may hold prices"),
        ("Steps", "60-1", "may hold increments"),
        ("First", "60.0", "may hold increments"),
        ("Allowed", "no", "may hold states"),
        ("Period", "off-peak", "may hold times of day"),
        ("Billing type", "per call", "may hold the units"),
        ("Expires on", "2027-01-05", "has dates"),
        ("Status", "B", "is unclear"),
    ] {
        let refusal = rates(format!(
            "Prefix,Rate,Effective,{heading}\n49,0.02,2026-01-01,{value}\n"
        ));
        assert!(refusal.contains(expected), "{heading}: {refusal}");
    }
}

#[test]
fn an_unused_column_that_changes_no_price_stops_nothing() {
    let file = "No,Prefix,Rate,Old rate,Change %,LATA,Wireless,Surcharge,Copy,ASR,Carrier\n\
                1,1201200,0.01,0.02,-50,224,x,0,0.01,0.61,A\n6,1201201,0.02,0.02,0,120,,0.00,0.02,0.5,B\n";
    assert_eq!(rates(file), "+1201200 0.01; +1201201 0.02");
}

#[test]
fn a_median_far_from_the_usual_or_the_old_one_stops_the_import() {
    check_decided(&[
        (
            "Prefix,Rate\n49,0.9\n53,70\n93,18\n",
            "the median price of a minute would be 18 EUR, and 0.004 to 0.1 is usual: decide with --unit",
            |options| options.unit = some("cents"),
            "+49 0.009; +53 0.7; +93 0.18",
        ),
        (
            "Prefix,Rate\n49,0.0001\n31,0.00015\n",
            "the median price of a minute would be 0.0001 EUR",
            |options| options.unit = some("whole"),
            "+49 0.0001; +31 0.00015",
        ),
    ]);
    assert_eq!(rates("Prefix,Rate\n870,6\n8816,7\n"), "+870 6; +8816 7");
    assert_eq!(
        rates_with(
            "Prefix,Rate\n49,9\n53,70\n",
            &RateOptions {
                currency: some("JPY"),
                ..options()
            }
        ),
        "+49 9; +53 70"
    );

    let (old, _) = import(None, b"Prefix,Rate\n49,0.01\n31,0.01\n", &options(), NOW).unwrap();
    let refusal = import(
        Some(&old),
        b"Prefix,Rate\n49,0.2\n31,0.2\n",
        &options(),
        NOW,
    )
    .unwrap_err();
    assert!(
        refusal.contains("0.2 EUR, and that of the same prefixes in the tariff is 0.01"),
        "{refusal}"
    );
    assert!(
        import(
            Some(&old),
            b"Prefix,Rate\n49,0.19\n31,0.19\n",
            &options(),
            NOW
        )
        .is_ok()
    );
}

#[test]
fn only_the_heading_of_a_former_value_exempts_a_column() {
    check_decided(&[
        (
            "Prefix,Rate,Change Status\n49,0.01,Increase\n53,0,Blocked\n",
            "column C (Change Status) may hold states",
            |options| options.columns = some("status=C"),
            "+49 0.01; +53 blocked",
        ),
        (
            "Prefix,Rate,Current Connection Fee\n49,0.01,0.05\n",
            "column C (Current Connection Fee) may hold prices",
            |options| options.columns = some("setup=C"),
            "+49 0.01 setup 0.05",
        ),
        (
            "Prefix,Rate,Minimum Call Length,Increment\n49,0.01,60,1\n",
            "column C (Minimum Call Length) may hold increments",
            |options| options.columns = some("first_increment=C"),
            "+49 0.01 60/1",
        ),
    ]);
    assert!(rates("Prefix,Rate,Package fee\n49,0.01,0.05\n").contains("may hold prices"));
    assert!(rates("Prefix,Rate,LCR state\n53,0,Blocked\n").contains("may hold states"));
    let harmless = "Prefix,Rate,Previous status,Old setup fee,Priority,Call limit,Number length\n49,0.01,Blocked,0.05,10,30,12\n";
    assert_eq!(rates(harmless), "+49 0.01");
}

#[test]
fn a_column_or_cell_keeps_its_own_unit() {
    assert_eq!(
        rates("Prefix,Rate,Unit,Connection fee (EUR)\n49,1.2,ct/min,0.05\n"),
        "+49 0.012 setup 0.05"
    );
    assert_eq!(
        rates("Prefix,Rate,Unit,Setup\n49,1.2,ct/min,€ 0.05\n"),
        "+49 0.012 setup 0.05"
    );
    let cents = RateOptions {
        unit: some("cents"),
        ..options()
    };
    assert_eq!(
        rates_with("Prefix,Rate\n49,€ 0.01\n31,2\n", &cents),
        "+49 0.01; +31 0.02"
    );
    assert_eq!(
        rates_with("Prefix,Inter (EUR),Intra (EUR)\n1201200,1,2\n", &cents),
        "+1201200 0.01 intra 0.02"
    );
    assert!(rates("Prefix,Rate (ct/min)\n49,€ 0.01\n").contains("its heading or row says cents"));
    check_decided(&[(
        "Prefix,Rate,Unit,Setup\n49,1.2,ct/min,0.05\n",
        "line 2: column D (Setup) may be in cents like the price",
        |options| options.unit = some("whole"),
        "+49 0.012 setup 0.05",
    )]);
}

#[test]
fn a_note_about_rounding_to_cents_stops_nothing() {
    let dollars = RateOptions {
        currency: None,
        ..options()
    };
    let with_note =
        |note: &str| rates_with(format!("Prefix,Rate (USD)\n49,0.01\n{note}\n"), &dollars);
    assert_eq!(
        with_note("Each call is rounded up to the nearest cent."),
        "+49 0.01"
    );
    assert_eq!(
        with_note("Beträge werden auf volle Cent aufgerundet."),
        "+49 0.01"
    );
    assert!(
        with_note("Rates are in US cents and rounded to the nearest cent.")
            .contains("mentions cents")
    );
}

#[test]
fn a_domestic_deck_in_cents_or_pence_is_not_read_as_whole_units() {
    check_decided(&[(
        "Prefix,Rate\n49,0.9\n4915,2.1\n4930,1.1\n",
        "the median price of a minute would be 1.1 EUR",
        |options| options.unit = some("cents"),
        "+49 0.009; +4915 0.021; +4930 0.011",
    )]);
    assert_eq!(
        rates("Prefix,Rate\n31,0.06\n316,0.7\n"),
        "+31 0.06; +316 0.7"
    );
    assert_eq!(
        rates("Prefix,Rate\n49,0.02\n49900,1.9\n49137,1\n"),
        "+49 0.02; +49900 1.9; +49137 1"
    );
    let euros = RateOptions {
        columns: some("per_minute=B"),
        ..options()
    };
    let pounds = RateOptions {
        currency: some("GBP"),
        ..euros.clone()
    };
    assert_eq!(
        rates_with("Code,Rate (p/min)\n44,1.5\n", &pounds),
        "+44 0.015"
    );
    assert_eq!(rates_with("Code,Rate P\n44,0.02\n", &pounds), "+44 0.02");
    assert_eq!(
        rates_with("Code,Tarief p/min\n31,0.02\n", &euros),
        "+31 0.02"
    );
    assert!(
        rates_with("Code,Rate (£ p/min)\n44,0.02\n", &pounds).contains("in pence or in pounds")
    );
}

fn last_deck() -> Tariff {
    import(None, b"Prefix,Rate\n31,0.01\n3712,0.019\n", &options(), NOW)
        .unwrap()
        .0
}

/// Whether a doubtful file is imported. It must then have a warning.
fn passes(old: Option<&Tariff>, file: &str, amend: bool) -> bool {
    let options = RateOptions { amend, ..options() };
    let is_imported = import(old, file.as_bytes(), &options, NOW).is_ok();
    let warnings = reading(old, file, &options).warnings;
    let has_warning = warnings.iter().any(|warning| warning.contains("although"));
    assert_eq!(is_imported, has_warning, "{file}");
    is_imported
}

#[test]
fn an_unused_column_for_information_only_warns() {
    let old = last_deck();
    for (heading, [first, second], expected) in [
        ("MOS", ["4.1", "3.9"], true),
        ("T.38", ["yes", "no"], true),
        ("Max calls", ["30", "60"], true),
        ("Max calls", ["0.5", "1.5"], false),
        ("Max channels", ["30", "60"], true),
        ("Max digits", ["12", "15"], true),
        ("Minimum digits", ["10", "12"], true),
        ("Max length", ["12", "15"], true),
        ("Min length", ["30", "60"], false),
        ("Max call duration (sec)", ["3600", "7200"], true),
        ("Sort order", ["10", "20"], true),
        ("Rate class", ["2", "3"], true),
        ("Gesprächsdauer", ["3.2", "2.4"], true),
        ("Quality surcharge", ["0.01", "0.02"], false),
        ("Rate incl. VAT", ["0.0121", "0.0242"], true),
        ("Exchange rate", ["1.08", "1.08"], true),
        ("Gold", ["0.05", "0.09"], false),
        ("Avgift", ["1.5", "1.5"], false),
        ("Blacklisted", ["yes", "no"], false),
        ("Scatto alla risposta", ["0.05", "0.06"], false),
        ("Setup incl. VAT", ["0.05", "0.06"], false),
        ("Weekend", ["0.005", "0.01"], false),
        ("Open", ["yes", "no"], false),
        ("First", ["30", "60"], false),
        ("Quality", ["good", "blocked"], false),
        ("Black list", ["yes", "no"], false),
        ("List price", ["0.02", "0.03"], true),
        ("Traffic", ["yes", "no"], false),
        ("Direct", ["0.02", "0.03"], false),
        ("Max", ["12", "15"], true),
        ("Max", ["2", "5"], false),
        ("Min,Max", ["10,12", "6,15"], true),
    ] {
        let file = format!("Prefix,Rate,{heading}\n31,0.01,{first}\n3712,0.02,{second}\n");
        for old in [None, Some(&old)] {
            assert_eq!(passes(old, &file, false), expected, "{heading}");
        }
    }
    let seconds = "Prefix,Rate,Min,Inc,Max\n31,0.01,30,6,12\n";
    assert_eq!(rates(seconds), "+31 0.01 30/6");
    let seconds_or_digits = rates("Prefix,Rate,Min,Inc,Max\n31,0.01,6,1,12\n");
    assert!(seconds_or_digits.contains("--column ignore=E"));
    let both_fees = "Prefix,Rate,Setup,Setup incl. VAT\n31,0.01,0.1,0.121\n";
    assert_eq!(rates(both_fees), "+31 0.01 setup 0.1");
}

#[test]
fn an_unusual_median_only_warns_if_a_wrong_unit_is_unlikely() {
    let old = last_deck();
    for (file, amend, expected) in [
        ("Prefix,Rate\n3712,0.45\n", true, true),
        ("Prefix,Rate\n3712,1.9\n", true, false),
        ("Prefix,Rate (EUR/min)\n3712,1.9\n", true, true),
        ("Prefix,Rate\n49900,2.99\n44909,3.6\n", false, true),
        ("Prefix,Rate\n49900,299\n44909,360\n", false, false),
        ("Prefix,Rate\n247,2.5\n690,3\n", true, true),
        ("Prefix,Rate\n49,2.5\n33,3\n", true, false),
        ("Prefix,Rate\n52,2.5\n55,3\n", true, false),
        ("Prefix,Rate\n31182,2.5\n44871,10\n", true, false),
        (
            "Prefix,Destination,Rate\n528,Mexico Special Services,4\n553,Brazil Special Services,9\n",
            true,
            false,
        ),
    ] {
        assert_eq!(passes(Some(&old), file, amend), expected, "{file}");
    }
    let (old, _) = import(None, b"Prefix,Rate\n3110-3129,0.01\n", &options(), NOW).unwrap();
    assert!(!passes(
        Some(&old),
        "Prefix,Rate (EUR/min)\n3110-3129,1\n",
        false
    ));
}

#[test]
fn a_stated_unit_does_not_excuse_the_median_of_a_whole_deck() {
    let (old, _) = import(None, b"Prefix,Rate\n3110-3129,0.01\n", &options(), NOW).unwrap();
    for (old, price) in [(Some(&old), "0.3"), (Some(&old), "3"), (None, "18")] {
        let file = format!("Prefix,Rate (EUR/min)\n3110-3129,{price}\n");
        assert!(!passes(old, &file, false), "{price}");
    }
}

#[test]
fn a_unit_that_is_named_once_is_not_lost_for_the_other_prices() {
    let pounds = RateOptions {
        currency: some("GBP"),
        columns: some("during:peak=B,per_minute=C"),
        ..options()
    };
    let pence = RateOptions {
        unit: some("cents"),
        ..pounds.clone()
    };
    for head in [
        "Code,Peak (ppm),Off-peak",
        "Code,Peak,Off-peak (p/min)",
        "Code,Peak (GBp),Off-peak (GBp)",
        "Code,Pence per minute,\n,Peak,Off-peak",
        "Code,Peak,Off-peak,Destination\n,ppm,ppm",
        "Code,Peak,Off-peak\n,p,p",
        ",p/min,\nCode,Peak,Off-peak",
        "All rates in ppm\nCode,Peak,Off-peak",
        "Rates (p)\nCode,Peak,Off-peak",
        "Price list 2027,Pence per minute\nCode,Peak,Off-peak",
    ] {
        let file = format!("{head}\n91,1.9,1.5\n");
        let refusal = rates_with(&file, &pounds);
        assert!(refusal.contains("--unit cents"), "{head}: {refusal}");
        assert_eq!(
            rates_with(&file, &pence),
            "+91 0.015; +91 0.019 during peak",
            "{head}"
        );
    }
    for (file, columns) in [
        (
            "Code,EEA (ct),Others\n90,0.9,1.8\n",
            "from:EEA=B,per_minute=C",
        ),
        (
            "Code,EEA,Others\n90,0.9 ct,1.8\n",
            "from:EEA=B,per_minute=C",
        ),
        (
            "Code,EEA,Others (ct)\n90,0.4,20\n",
            "from:EEA=B,per_minute=C",
        ),
        (
            "Prices c/min\nCode,EEA,Others\n90,0.9,1.8\n",
            "from:EEA=B,per_minute=C",
        ),
        ("Code,Rate,Extra (ct)\n90,0.9,15\n", "surcharge:non-EEA=C"),
        (
            "Code,Gold (ct),Silver\n90,1.8,0.9\n",
            "per_minute=C,ignore=B",
        ),
        (
            "Code,Interstate,Intrastate (cents)\n1201200,0.08,0.12\n",
            "",
        ),
        ("Code,Rate,Unit\n90,1.8,ct/min\n91,0.9,\n", ""),
        // One small price does not show the unit of its column.
        (
            "Code,Peak (ct),Off-peak\n441,0.8,0.09\n449,150,120\n",
            "during:peak=B,per_minute=C",
        ),
        (
            "Code,Peak,Off-peak (ct)\n441,0.05,0.5\n447,3.5,2.5\n",
            "during:peak=B,per_minute=C",
        ),
        (
            "Code,Peak (ct),Off-peak\n441,1.2,0.2\n443,2,0.4\n",
            "during:peak=B,per_minute=C",
        ),
        (
            "Code,Peak (ct),Off-peak\n441,0.8,0.09\n",
            "during:peak=B,per_minute=C",
        ),
        ("Code,Rate (ct),Setup\n49,1.2,0.05\n4915,8,5\n", ""),
        ("Code,Rate,Setup (ct)\n90,0.09,1\n91,2.5,1\n", ""),
        ("Code,Rate,Retail (ct)\n90,0.9,25\n", ""),
        ("Prices c/min\nCode,Rate\n1,0.09\n90,0.55\n91,0.4\n", ""),
        ("RATES (CT)\nCode,Rate\n90,0.55\n", ""),
        (
            "Code,Peak per second,Off-peak\n90,0.002,0.001\n",
            "during:peak=B,per_minute=C",
        ),
        (
            ",EUR/sec,\nCode,Peak,Off-peak\n90,0.002,0.001\n",
            "during:peak=B,per_minute=C",
        ),
    ] {
        let given = RateOptions {
            columns: some(columns),
            ..options()
        };
        let refusal = rates_with(file, &given);
        assert!(refusal.contains("decide with --unit"), "{file}: {refusal}");
    }
}

#[test]
fn prices_that_are_too_small_for_cents_need_no_unit_beside_cents() {
    for (file, expected) in [
        ("Code,Rate,Setup (ct)\n90,0.12,5\n", "+90 0.12 setup 0.05"),
        ("Code,Rate (ct),Setup\n90,12,0.05\n", "+90 0.12 setup 0.05"),
        (
            "Code,Rate (EUR),Setup (ct)\n53,0.7,5\n",
            "+53 0.7 setup 0.05",
        ),
        (
            "Code,Rate,Setup (ct)\n49,0.12,1\n53,0.65,1\n",
            "+49 0.12 setup 0.01; +53 0.65 setup 0.01",
        ),
        (
            "Code,Rate (EUR),Setup,Retail (ct)\n49,0.02,0.10,3\n",
            "+49 0.02 setup 0.1",
        ),
        (
            "Code,Rate,Setup,Old rate (ct)\n53,0.65,0.15,60\n",
            "+53 0.65 setup 0.15",
        ),
        ("Acme Inc, Stamford (CT)\nCode,Rate\n53,0.7\n", "+53 0.7"),
        ("Annex C per the agreement\nCode,Rate\n53,0.7\n", "+53 0.7"),
        ("Rates in C zone\nCode,Rate\n53,0.7\n", "+53 0.7"),
        (
            "Voice rates EUR / second quarter 2027\nCode,Rate\n53,0.7\n",
            "+53 0.7",
        ),
        ("(c) Acme\nCode,Rate\n53,0.7\n", "+53 0.7"),
        ("Rates in ppm\nCode,Rate\n53,0.7\n", "+53 0.7"),
    ] {
        assert_eq!(rates(file), expected, "{file}");
    }
    // A price by origin may be a hundred times the other.
    let given = RateOptions {
        columns: some("from:EEA=B,per_minute=C"),
        ..options()
    };
    assert_eq!(
        rates_with("Code,EEA,Others\n43,0.003,0.3\n", &given),
        "+43 0.3; +43 0.003 for EEA"
    );
}

#[test]
fn an_empty_price_of_a_band_gets_a_warning() {
    let given = RateOptions {
        columns: some("during:peak=B,per_minute=C"),
        ..options()
    };
    let warnings = reading(None, "Code,Peak,Off-peak\n43,n/a,0.01\n", &given).warnings;
    assert!(warnings[0].contains("column B is empty"), "{warnings:?}");
}

#[test]
fn short_forms_of_cents_never_give_whole_units() {
    assert_eq!(rates("Code,Rate €c\n49,1.2\n"), "+49 0.012");
    for title in ["Unit: ct", "Einheit: ct"] {
        let refusal = rates(format!("{title}\nCode,Rate\n49,1.2\n4915,8\n"));
        assert!(refusal.contains("--unit"), "{title}: {refusal}");
    }
}
