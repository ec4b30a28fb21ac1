//! Columns whose role shows only in their values, and dates that need no decision.

use super::decks::check_decided;
use super::*;

#[test]
fn increments_after_free_seconds_are_read_or_stop_the_import() {
    for heading in ["Round Rules", "Terms"] {
        assert_eq!(
            rates(format!(
                "Prefix,Rate,{heading}\n52,0.01,0-60-60\n55,0.02,0-30-6\n"
            )),
            "+52 0.01 60/60; +55 0.02 30/6"
        );
    }
    assert!(rates("Prefix,Rate,Round Rules\n52,0.01,3-60-60\n").starts_with("line 2: `3-60-60`"));
    assert!(rates("Prefix,Rate,Terms\n52,0.01,3-60-60\n").contains("may hold increments"));
}

#[test]
fn area_codes_beside_a_column_of_prefixes_follow_it_or_repeat_it() {
    assert_eq!(
        rates("Prefix,Rate,City Code\n32,0.01,\n324,0.1,4\n"),
        "+32 0.01; +324 0.1"
    );
    assert_eq!(
        rates("Prefix,Rate,City Code\n3247,0.1,47| 48\n3248,0.1,47| 48\n"),
        "+3247 0.1; +3248 0.1"
    );
    assert_eq!(
        rates("Prefix,Rate,City Code\n32,0.1,47| 48\n1264,0.2,581\n"),
        "+3247 0.1; +3248 0.1; +1264581 0.2"
    );
    check_decided(&[(
        "Prefix,Rate,City Code\n324,0.1,77\n",
        "column C (City Code) may follow the codes in column A (Prefix), or be a part of them",
        |options| options.columns = some("country_code=A"),
        "+32477 0.1",
    )]);
}

#[test]
fn the_area_code_zero_is_a_digit_if_the_whole_country_has_another_row() {
    assert_eq!(
        rates("Country code,City code,Rate\n371,,0.02\n371,0,0.01\n32,0,0.03\n"),
        "+371 0.02; +3710 0.01; +32 0.03"
    );
    let later =
        rates("Country code,City code,Rate,Effective\n49,,0.02,2026-12-20\n49,0,0.03,2027-02-01\n");
    assert!(later.ends_with("; +49 0.03 from 2027-02-01"), "{later}");
}

#[test]
fn area_codes_in_brackets_follow_their_country_code() {
    assert_eq!(
        rates(
            "Prefix;Rate\n61 (15-16, 4);0.1\n7 (495-496), 380 (44);0.02\n374 (9);0.2\n(+1-264);0.3\n"
        ),
        "+6115 0.1; +6116 0.1; +614 0.1; +7495 0.02; +7496 0.02; +38044 0.02; +3749 0.2; +1264 0.3"
    );
    assert_eq!(rates("Prefix;Rate\n49 (30-1234);0.1\n"), "+49301234 0.1");
    assert_eq!(
        rates("Prefix;Rate\n1 (201-555);0.1\n"),
        "line 2: `1 (201-555)` may be a range or one prefix: write `1201 - 1555` or `1201555`"
    );
    for cell in [
        "49 (030, 040)",
        "49 (30, 40",
        "49 (30, 40) 1",
        "49 (30, (40))",
    ] {
        let refusal = rates(format!("Prefix;Rate\n{cell};0.1\n"));
        assert!(refusal.contains("is not a prefix"), "{cell}: {refusal}");
    }
}

#[test]
fn a_deck_without_headings_may_have_lists_area_codes_and_past_dates() {
    for (file, expected) in [
        (
            "Belgium;32;0,01\nMobile;\"3247;3248\";0,1\nCuba;53;0,7;;;\n",
            "+32 0.01; +3247 0.1; +3248 0.1; +53 0.7",
        ),
        (
            "Moscow;7;\"495; 499\";0,02\nKazan;7;843;0,03\n",
            "+7495 0.02; +7499 0.02; +7843 0.03",
        ),
        (
            "Belgium,32,32,0.01\nMobile,32,324,0.1\n",
            "+32 0.01; +324 0.1",
        ),
        (
            "Belgium|32|0.01|20260601\nCuba|53|0.7|20250401\n",
            "+32 0.01; +53 0.7",
        ),
        ("32;Belgium;0.01;01.12.2025;31.12.9999\n", "+32 0.01"),
    ] {
        assert_eq!(rates(file), expected, "{file}");
    }
}

#[test]
fn a_deck_without_headings_stops_where_a_column_has_two_readings() {
    for (file, refusal) in [
        (
            "32,1001,0.01\n53,1002,0.7\n",
            "no column has the role prefix",
        ),
        (
            "1,501,0.01\n1,502,0.01\n32,503,0.02\n",
            "no column has the role prefix",
        ),
        (
            "49;\"33, 34\";0.01\n49;1;0.2\n",
            "no column has the role prefix",
        ),
        ("32,0.01,2025-01-01,2025-12-31\n", "column C has dates"),
        ("32,1.22,1.00\n53,1.25,1.00\n", "column C may hold prices"),
        ("32,0.01,20270601\n53,0.7,20250401\n", "column C has dates"),
        ("32,0.01,2025-04-01\n53,0.7,\n", "column C has dates"),
        (
            "32,0.01,2025-04-01\n53,0.7,9999-12-31\n",
            "column C has dates",
        ),
    ] {
        assert!(rates(file).starts_with(refusal), "{file}: {}", rates(file));
    }
}

#[test]
fn the_only_price_or_prefix_is_found_under_an_unknown_heading() {
    for file in [
        "Prefix,Standard voice rate\n32,0.01\n",
        "Prefix,Day,Evening,Weekend\n32,0.01,0.01,0.01\n",
        "Called party prefix,Rate\n32,0.01\n",
    ] {
        assert_eq!(rates(file), "+32 0.01", "{file}");
    }
    assert!(
        rates("Prefix,Day,Evening\n32,0.02,0.01\n")
            .starts_with("column C (Evening) may hold prices")
    );
    for (file, role) in [
        ("Prefix,Preis je Anruf\n32,0.05\n", "per_minute"),
        ("Prefix,Rate per 30s\n32,0.05\n", "per_minute"),
        ("Prefix,SMS price\n32,0.05\n", "per_minute"),
        ("Prefix,Old rate\n32,0.05\n", "per_minute"),
        ("Prefix,ASR\n32,0.55\n", "per_minute"),
        ("Carrier code,Rate\n32,0.01\n", "prefix"),
    ] {
        let refusal = format!("no column has the role {role}");
        assert!(rates(file).starts_with(&refusal), "{file}: {}", rates(file));
    }
}

#[test]
fn a_heading_may_state_the_order_of_its_dates() {
    let file = |order: &str| format!("Prefix,Rate,Effective Date {order}\n32,0.01,02/03/2027\n");
    assert_eq!(rates(file("MM/DD/YYYY")), "+32 0.01 from 2027-02-03");
    assert_eq!(rates(file("(dd/mm/yyyy)")), "+32 0.01 from 2027-03-02");
    for (format, date, expected) in [
        ("YY/MM/DD", "27/01/08", "2027-01-08"),
        ("MM.DD.YYYY", "02.03.2027", "2027-02-03"),
        ("(MM/DD/YYYY)", "25/02/2027", "2027-02-25"),
        ("(MM/DD/YYYY)", "02.03.2027", "2027-03-02"),
    ] {
        assert_eq!(
            rates(format!(
                "Prefix,Rate,Effective date {format}\n32,0.01,{date}\n"
            )),
            format!("+32 0.01 from {expected}")
        );
    }
}

#[test]
fn past_dates_under_an_unknown_heading_may_be_ends() {
    assert!(rates("Prefix,Rate,Valid through\n32,0.01,2025-12-31\n").contains("has dates"));
    assert!(rates("Prefix,Rate,Begins\n32,0.01,20270601\n").contains("has dates"));
    assert_eq!(
        rates("Prefix,Rate,Batch\n32,0.01,20260601\n53,0.7,\n"),
        "+32 0.01; +53 0.7"
    );
}

#[test]
fn ambiguous_dates_stop_the_import_only_if_their_order_can_change_a_price() {
    let past = "Prefix,Rate,Effective\n32,0.01,02/03/2026\n53,0.7,04/05/2026\n";
    assert_eq!(rates(past), "+32 0.01; +53 0.7");
    assert!(reading(None, past, &options()).warnings[0].contains("have passed either way"));
    for file in [
        "Prefix,Rate,Effective\n32,0.01,02/03/2026\n53,0.7,01/02/2027\n",
        "Prefix,Rate,Effective\n32,0.01,02/03/2026\n32,0.02,03/02/2026\n",
        "Prefix,Rate,Status,Effective\n32,0.01,,02/03/2026\n53,,deleted,06/07/2027\n",
        "Prefix,Rate,Effective,Expires\n32,0.01,02/03/2026,2027-06-30\n",
    ] {
        assert!(
            rates(file).contains("--date-order"),
            "{file}: {}",
            rates(file)
        );
    }
}

#[test]
fn a_lone_pound_sign_in_a_legacy_encoding_is_no_letter() {
    let unaided = RateOptions {
        currency: None,
        ..options()
    };
    let file = b"Destination,Code,Price(\xa3)\nBelgium,32,0.01\n";
    let (tariff, _) = import(None, file, &unaided, NOW).unwrap();
    assert_eq!(tariff.currency, "GBP");
}

#[test]
fn a_price_is_for_the_time_in_its_heading() {
    let chosen = RateOptions {
        columns: some("per_minute=B"),
        ..options()
    };
    for (heading, price) in [
        ("Rate/30s", "0.025"),
        ("Rate per 6 sec (EUR)", "0.005"),
        ("Price per 100 min", "5"),
        ("Price per hour", "3"),
        ("Rate per 60 seconds", "0.05"),
        ("Rate 60/60", "0.05"),
        ("Rate (30/6s)", "0.05"),
        ("Rate (6s/6s)", "0.05"),
        ("Rate/30s excl. VAT", "0.025"),
        ("Rate/min (6/6s)", "0.05"),
    ] {
        assert_eq!(
            rates_with(format!("Prefix,{heading}\n32,{price}\n"), &chosen),
            "+32 0.05",
            "{heading}"
        );
    }
    let mixed = rates_with(
        "Prefix,Interstate per 6 sec,Intrastate\n1201200,0.001,0.01\n",
        &chosen,
    );
    assert!(mixed.contains("are for different times"), "{mixed}");
    let assumed = reading(None, "Prefix,Rate/30s\n32,0.025\n", &chosen).assumptions;
    assert_eq!(assumed[0].value, "whole units for 30 seconds");
}

#[test]
fn increments_may_be_in_minutes() {
    for (columns, cells, expected) in [
        ("Billing increment (minutes)", "1", "60/60"),
        ("Minimum (min),Increment (s)", "1,1", "60/1"),
        ("Minimum (min),Increment (s)", "0,6", "6/6"),
        ("Increment (minutes)", "5", "300/300"),
        ("Billing (Min/Inc)", "1/1", "1/1"),
        ("Min duration,Increment", "1,1", "1/1"),
        ("Increment (min)", "60", "60/60"),
    ] {
        assert_eq!(
            rates(format!("Prefix,Rate,{columns}\n32,0.01,{cells}\n")),
            format!("+32 0.01 {expected}"),
            "{columns}"
        );
    }
}

#[test]
fn further_notes_and_cells_that_may_change_a_price_stop_the_import() {
    check_decided(&[
        (
            "Prefix,Rate\n52,0.01\nMexico is billed in 60 second increments\n",
            "line 3 mentions increments of 60 seconds",
            |options| options.increments = some("60/60"),
            "+52 0.01 60/60",
        ),
        (
            "All calls are billed in full minutes\nPrefix,Rate\n52,0.01\n",
            "line 1 mentions increments of 60 seconds",
            |options| options.increments = some("60/60"),
            "+52 0.01 60/60",
        ),
        (
            "Prefix,Rate,Effective,Time Zone\n32,0.01,2027-02-01,Asia/Singapore\n",
            "`Asia/Singapore` names a time zone",
            |options| options.time_zone = some("UTC+8"),
            "+32 0.01 from 2027-01-31T16:00:00Z",
        ),
        (
            "Prefix,Rate,Effective\n32,0.01,2027-02-01\nAll times are in EST\n",
            "`All times are in EST` names a time zone",
            |options| options.time_zone = some("UTC-5"),
            "+32 0.01 from 2027-02-01T05:00:00Z",
        ),
        (
            "Prefix,Rate,Effective\n32,0.01,27-02-15\n53,0.7,27-02-26\n",
            "`27-02-15` may begin with its year",
            |options| options.date_order = some("ymd"),
            "+32 0.01 from 2027-02-15; +53 0.7 from 2027-02-26",
        ),
        (
            "Prefix,Rate,Comment\n32,0.01,\n53,0.7,Destination removed. No rate change\n",
            "line 3: the remark `Destination removed. No rate change` may be a state",
            |options| options.columns = some("status=C"),
            "+32 0.01",
        ),
    ]);
    assert!(
        rates("Prefix,Rate,Service\n32,0.01,Voice\n53,0.05,SMS\n").contains("prices of messages")
    );
    assert_eq!(
        rates("Prefix,Rate,Effective\n32,0.01,27-12-26\n"),
        "+32 0.01 from 2026-12-27"
    );
}

#[test]
fn similar_notes_and_cells_that_change_no_price_stop_nothing() {
    for (file, expected) in [
        (
            "Prefix,Rate\n32,0.01\nPrices per 60 seconds, billed per second\n",
            "+32 0.01",
        ),
        (
            "Prefix,Rate,Status\n32,0.01,\"Blocked 01.12.2026, no longer applies\"\n",
            "+32 0.01",
        ),
        (
            "Prefix,Rate,Effective\n32,0.01,26.03.24\n",
            "+32 0.01 from 2024-03-26",
        ),
        (
            "Prefix,Rate,Effective (DD/MM/YY)\n32,0.01,27/03/24\n",
            "+32 0.01 from 2024-03-27",
        ),
        (
            "Prefix,Rate,Effective\n32,0.01,2027-02-01\nSupport times 9-17 CET\n",
            "+32 0.01 from 2027-02-01",
        ),
        (
            "Prefix,Rate,Effective,Time Zone\n1201,0.01,2027-02-01T00:00:00Z,EST\n",
            "+1201 0.01 from 2027-02-01",
        ),
    ] {
        assert_eq!(rates(file), expected, "{file}");
    }
}
