//! Terms on other sheets, in notes and in further columns of prices.

use super::decks::check_decided;
use super::files::zipped;
use super::*;

pub(super) const DECK: &str =
    "Destination,Code,Rate\nAustria,43,0.01\nAustria Mobile,436,0.02\nPeru,51,0.03\n";
pub(super) const PLAIN: &str = "+43 0.01; +436 0.02; +51 0.03";

pub(super) fn with_sheet(deck: &str, name: &str, sheet: &str) -> Vec<u8> {
    zipped(&[
        (format!("{name}.csv").as_str(), sheet.as_bytes()),
        ("Rates.csv", deck.as_bytes()),
    ])
}

fn tariff(file: &str, options: &RateOptions) -> Tariff {
    import(None, file.as_bytes(), options, NOW)
        .expect("it is imported")
        .0
}

fn amending() -> RateOptions {
    RateOptions {
        amend: true,
        ..options()
    }
}

fn next(old: &Tariff, file: impl AsRef<[u8]>, options: &RateOptions) -> String {
    import(Some(old), file.as_ref(), options, NOW).map_or_else(|why| why, |(new, _)| listed(&new))
}

#[test]
fn a_cover_gives_the_currency_the_start_and_the_increments() {
    let with = |cover: &str| rates(with_sheet("Code,Rate\n43,0.01\n", "Cover", cover));
    for cover in [
        "Currency:,EUR\nEffective date:,1 March 2027\nBilling increments:,30/6\n",
        "Currency,Effective date,Increments\nEUR,2027-03-01,30/6\n",
    ] {
        assert_eq!(with(cover), "+43 0.01 30/6 from 2027-03-01", "{cover}");
        assert!(with(&cover.replace("EUR", "USD")).contains("prices are in USD"));
    }
    assert_eq!(with("Valid from 15/03/2027\n"), "+43 0.01 from 2027-03-15");
    assert!(with("Minimum call duration 30 seconds\n").contains("--increments"));
    assert!(with("Each call costs an additional 0.05 EUR\n").contains("--setup 0.05"));
    assert!(with("Calls to 43900 are blocked\n").contains("withdraws codes"));
    assert!(with("Increases are effective 1 March 2027\n").contains("--effective"));
    assert!(with("Billed 60/60:\nPeru\n").contains("--increments"));
}

#[test]
fn a_sheet_that_changes_no_price_changes_no_rate() {
    for (name, sheet) in [
        (
            "Cover",
            "Effective date: 02/03/2026\nBilling: 1/1\nPage 1/1\n",
        ),
        (
            "Cover",
            "Billing cycle: 15/15\nInvoice currency: USD\nOur new address is valid from 1 March 2027\n",
        ),
        (
            "Cover",
            "Tonga is billed 60/60.\nA surcharge of 0.50 EUR applies to card payments.\n",
        ),
        ("Removed codes", "Code\n53\n"),
        ("Code changes", "Code,Status\n436,Removed\n436,New\n"),
        ("Steps", "Destination,Increments\nMexico Mobile,60/60\n"),
        (
            "SMS",
            "Country,Price per SMS,Carrier surcharge\nUSA,0.007,0.003\n",
        ),
    ] {
        assert_eq!(rates(with_sheet(DECK, name, sheet)), PLAIN, "{sheet}");
    }
}

#[test]
fn increments_by_country_are_read_from_a_note_a_sheet_or_an_option() {
    let expected = "+43 0.01 30/6; +436 0.02 30/6; +51 0.03 60/60";
    for note in [
        "Peru is billed 60/60 and Austria 30/6. All others are billed per second.",
        "Billing: 60/60 for Peru, 30/6 for all other destinations",
        "All calls are billed 30/6, except Peru and Tonga (60/60)",
    ] {
        assert_eq!(rates(format!("{DECK}\"{note}\"\n")), expected, "{note}");
    }
    for sheet in [
        "Country,Increments\nPeru,60/60\nAustria,30/6\n",
        "Code,Minimum,Increment\n51,60,60\n43,30,6\n",
    ] {
        assert_eq!(rates(with_sheet(DECK, "Steps", sheet)), expected, "{sheet}");
    }
    for note in [
        "Billed 60/60 except Peru",
        "Peru is not billed 60/60",
        "Lima is billed 60/60",
    ] {
        let file = format!("{DECK}{note}\n");
        assert!(rates(&file).contains("--country-increments"), "{note}");
        let given = RateOptions {
            country_increments: some("511=60/60"),
            ..options()
        };
        assert_eq!(
            rates_with(&file, &given),
            format!("{PLAIN}; +511 0.03 60/60")
        );
    }
}

#[test]
fn a_code_with_the_usual_increments_is_an_exception_to_those_of_its_country() {
    let with = |sheet: &str| rates(with_sheet(DECK, "Steps", sheet));
    assert_eq!(
        with("Code,Increments\n511,1/1\n51,60/60\n"),
        format!("{PLAIN} 60/60; +511 0.03")
    );
    assert_eq!(
        with("Code,Increments\n431,1/1\n51,60/60\n"),
        format!("{PLAIN} 60/60")
    );
}

#[test]
fn increments_for_a_country_come_before_those_that_the_tariff_has_for_it() {
    let mut old = tariff(DECK, &options());
    old.country_increments.insert("+51".to_owned(), [60, 60]);
    let given = RateOptions {
        country_increments: some("51=1/1"),
        ..options()
    };
    assert_eq!(next(&old, DECK, &given), format!("{PLAIN} 1/1"));
}

#[test]
fn a_sheet_of_surcharges_becomes_rates_for_its_origins_or_stops_the_import() {
    let sheet = "Destination,Origin,Surcharge\nAustria,Turkey,0.1\nAustria Mobile,Non-EEA,0.2\n";
    assert_eq!(
        rates(with_sheet(DECK, "Extra", sheet)),
        "+43 0.01; +436 0.22; +51 0.03; +43 0.11 for +90; +436 0.02 for EEA"
    );
    let unclear = with_sheet(
        DECK,
        "Extra",
        &sheet.replace("Surcharge", "Surcharge per call"),
    );
    assert!(rates(&unclear).ends_with("--ignore 'Extra.csv'"));
    let ignoring = RateOptions {
        ignore: some("Extra.csv"),
        ..options()
    };
    let (old, _) = import(None, &unclear, &ignoring, NOW).unwrap();
    assert_eq!(next(&old, &unclear, &options()), PLAIN);
}

#[test]
fn other_sheets_may_have_the_codes_the_origin_groups_or_the_removed_codes() {
    let codes = "Destination,Code\nPeru,51\nChile,562\nChile,563\n";
    assert_eq!(
        rates(with_sheet(
            "Destination,Rate\nPeru,0.03\nChile,0.04\n",
            "Codes",
            codes
        )),
        "+51 0.03; +562 0.04; +563 0.04"
    );
    let groups = "Origin group,Code\nZone 1,41\nZone 1,44\nZone 2,90\n";
    assert_eq!(
        rates(with_sheet(
            "Code,Rate,Origin\n43,0.01,Zone 1\n",
            "Groups",
            groups
        )),
        "+43 0.01 for +41,+44"
    );
    let file = with_sheet("Code,Rate\n51,0.04\n", "Removed codes", "Code\n436\n");
    let amend = RateOptions {
        amend: true,
        ..options()
    };
    assert_eq!(
        next(&tariff(DECK, &options()), file, &amend),
        "+43 0.01; +51 0.04"
    );
}

#[test]
fn a_charge_in_a_note_needs_its_option_again_when_it_changes() {
    let file = "Code,Rate\n43,0.01\nSurcharge for non-EEA callers: 0.15/min\n";
    assert!(rates(file).ends_with("--surcharge 'non-EEA=0.15', or leave it out with --ignore 3"));
    let old = tariff(
        file,
        &RateOptions {
            surcharges: some("non-EEA=0.15"),
            ..options()
        },
    );
    assert_eq!(next(&old, file, &options()), "+43 0.16; +43 0.01 for EEA");
    assert!(next(&old, file.replace("0.15", "0.18"), &options()).contains("non-EEA=0.18"));
    check_decided(&[
        (
            file,
            "line 3",
            |options| options.ignore = some("3"),
            "+43 0.01",
        ),
        (
            "Code,Rate\n43,0.01\n43800,0\nMinimum charge 0.02\n",
            "line 4, `Minimum charge 0.02`, names a charge: add it with --minimum 0.02",
            |options| options.minimum = some("0.02"),
            "+43 0.01 at least 0.02; +43800 0",
        ),
        (
            "Code,Rate\n43,0.01\nConnection fee 0.05\n",
            "line 3, `Connection fee 0.05`, names a charge: add it with --setup 0.05",
            |options| options.setup = some("0.05"),
            "+43 0.01 setup 0.05",
        ),
    ]);
}

#[test]
fn the_eea_needs_no_option() {
    for file in [
        "Code,Rate,Origin\n43,0.01,EEA\n43,0.2,Non-EEA\n",
        "Code,Rate,Destination\n43,0.01,Austria from EEA\n43,0.2,Austria\n",
        "Code,Rate,Destination\n43,0.01,Austria\n43,0.2,Austria (non-EEA)\n",
        "Code,Rate,Destination\n43,0.01,Austria\n43,0.2,Austria excl. EEA\n",
        "Code,Rate,Destination\n43,0.01,Austria Non-Geographic from EEA\n43,0.2,Austria Non-Geographic\n",
    ] {
        assert_eq!(rates(file), "+43 0.01 for EEA; +43 0.2", "{file}");
    }
    assert_eq!(
        rates("Code,Rate,Destination\n43,0.01,Austria (EEA)\n"),
        "+43 0.01"
    );
}

#[test]
fn the_proposed_roles_give_the_tariff_which_the_next_deck_and_an_export_keep() {
    for (file, expected) in [
        (
            "Code,Price EEA,Price non-EEA\n43,0.01,0.2\n",
            "+43 0.2; +43 0.01 for EEA",
        ),
        (
            "Code,Rate,Non-EEA surcharge\n43,0.01,0.2\n",
            "+43 0.21; +43 0.01 for EEA",
        ),
        (
            "Code,Day,Evening,Weekend\n43,0.03,0.02,0.01\n",
            "+43 0.02; +43 0.03 during day; +43 0.01 during weekend",
        ),
        (
            "Code,Cost by minute,Minimum charge\n43,0.01,0.05\n",
            "+43 0.01 at least 0.05",
        ),
    ] {
        let refusal = rates(file);
        let roles: Vec<&str> = refusal.split(" --column ").skip(1).collect();
        let old = tariff(
            file,
            &RateOptions {
                columns: Some(roles.join(",")),
                ..options()
            },
        );
        assert_eq!(listed(&old), expected, "{refusal}");
        for again in [file.to_owned(), crate::tariff_to_csv(&old).collect()] {
            let (new, changes) = import(Some(&old), again.as_bytes(), &options(), NOW).unwrap();
            assert_eq!(listed(&new), expected, "{again}");
            assert_eq!(changes.unchanged, old.rates.len(), "{again}");
        }
    }
}

#[test]
fn an_amendment_changes_only_the_bands_that_it_lists() {
    let given = RateOptions {
        columns: some("time_band=C"),
        amend: true,
        ..options()
    };
    let old = tariff("Code,Rate,When\n43,0.01,Off-peak\n43,0.03,Peak\n", &given);
    assert_eq!(old.bands, [trunk::Name::new("peak").unwrap()]);
    assert_eq!(
        next(&old, "Code,Rate,When\n43,0.04,Peak\n", &given),
        "+43 0.01; +43 0.04 during peak"
    );
}

#[test]
fn an_amendment_with_one_price_decides_on_those_by_origin_and_band() {
    let amend = |choice: Option<&str>| RateOptions {
        amend: true,
        other_prices: choice.map(str::to_owned),
        ..options()
    };
    for (role, calls) in [("from:EEA", "for EEA"), ("during:peak", "during peak")] {
        let given = RateOptions {
            columns: Some(format!("{role}=C")),
            ..options()
        };
        let old = tariff("Code,Rate,Other\n43,0.01,0.02\n", &given);
        let file = "Code,Rate\n43,0.03\n";
        for (choice, warnings) in [(None, 1), (Some("keep"), 0)] {
            assert_eq!(
                next(&old, file, &amend(choice)),
                format!("+43 0.02 {calls}; +43 0.03")
            );
            let all = reading(Some(&old), file, &amend(choice)).warnings;
            let left = all.iter().filter(|text| text.contains("0.02 for +43"));
            assert_eq!(left.count(), warnings, "{all:?}");
        }
        assert_eq!(next(&old, file, &amend(Some("remove"))), "+43 0.03");
        let dated = "Code,Rate,Effective date\n43,0.03,2027-03-01\n";
        assert_eq!(
            next(&old, dated, &amend(Some("remove"))),
            format!(
                "+43 0.01 until 2027-03-01; +43 0.02 {calls} until 2027-03-01; +43 0.03 from 2027-03-01"
            )
        );
        let block = "Code,Rate,Status\n43,0.01,blocked\n";
        assert_eq!(next(&old, block, &amend(None)), "+43 blocked");
    }
    // As in release 0.5.
    let old = tariff("Code,Rate,Origin\n43,0.01,\n43,0.02,41\n", &options());
    assert_eq!(
        next(&old, "Code,Rate\n43,0.03\n", &amend(None)),
        "+43 0.02 for +41; +43 0.03"
    );
}

#[test]
fn an_amendment_with_some_bands_or_origins_warns_of_the_old_prices_that_stay() {
    for (first, second, left) in [
        ("during:peak", "during:weekend", "in the band weekend"),
        ("from:EEA", "from:Turkey", "from the origin +90"),
    ] {
        let with = |columns: String| RateOptions {
            columns: Some(columns),
            ..amending()
        };
        let all = with(format!("{first}=C,{second}=D"));
        let whole = "Code,Rate,One,Two\n43,0.01,0.02,0.03\n51,0.01,0.02,0.03\n";
        let old = tariff(whole, &all);
        let some = with(format!("{first}=C"));
        let warnings = reading(Some(&old), "Code,Rate,One\n43,0.04,0.05\n", &some).warnings;
        let expected =
            format!("leaves 1 old price(s) of its prefixes, such as 0.03 for +43 {left}:");
        assert!(warnings.concat().contains(&expected), "{warnings:?}");
        assert_eq!(reading(Some(&old), whole, &all).warnings, [""; 0]);
    }
}

#[test]
fn naming_one_price_does_not_drop_another_that_applies_too() {
    let given = RateOptions {
        columns: some("per_minute=B"),
        ..options()
    };
    for file in [
        "Code,Price EEA,Price non-EEA\n43,0.01,0.2\n",
        "Code,Off-peak,Peak\n43,0.01,0.02\n",
        "Code,Minuutti,Aloitus\n43,0.01,0.1\n51,0.03,0.1\n",
    ] {
        assert!(
            rates_with(file, &given).contains("may hold prices"),
            "{file}"
        );
    }
}

#[test]
fn a_deck_that_removes_most_rates_stops_only_if_it_calls_itself_an_amendment() {
    let old = tariff(DECK, &options());
    let short = "Code,Rate\n51,0.04\n";
    assert_eq!(next(&old, short, &options()), "+51 0.04");
    assert!(
        reading(Some(&old), short, &options()).warnings[0].contains("removes 2 of the tariff's 3")
    );
    for title in [
        "Rate amendment",
        "Rate amendment of May 2026",
        "Rate amendment (EUR per minute)",
        "All other codes remain unchanged",
    ] {
        let file = format!("{title}\n{short}");
        assert!(next(&old, &file, &options()).ends_with("--amend or --replace"));
        assert_eq!(
            next(
                &old,
                &file,
                &RateOptions {
                    replace: true,
                    ..options()
                }
            ),
            "+51 0.04"
        );
        assert_eq!(next(&old, format!("{title}\n{DECK}"), &options()), PLAIN);
    }
}

#[test]
fn one_run_names_all_doubts() {
    let file = "Prices in cents\nCode,Cost by minute,Open\n201200,0.5,yes\n312555,0.6,no\nBilled 6/6\nValid from 1 March 2027\n";
    let refusal = rates_with(
        file,
        &RateOptions {
            currency: None,
            ..options()
        },
    );
    for option in [
        "per_minute=B",
        "enabled=C",
        "--country-code",
        "--unit",
        "--increments",
        "--effective",
        "--currency",
    ] {
        assert!(refusal.contains(option), "{option}: {refusal}");
    }
}

#[test]
fn a_prefix_with_only_terms_of_its_own_follows_amendments() {
    let file = with_sheet(
        "Code,Rate\n51,0.03\n519,0.05\n",
        "Steps",
        "Code,Increments\n511,60/60\n",
    );
    let (old, _) = import(None, &file, &options(), NOW).unwrap();
    assert_eq!(
        next(&old, "Code,Rate\n51,0.09\n", &amending()),
        "+519 0.05; +51 0.09; +511 0.09 60/60"
    );
    assert_eq!(
        next(&old, "Code,Rate,Status\n51,0.03,blocked\n", &amending()),
        "+519 0.05; +51 blocked; +511 blocked"
    );
    let own_row = "Code,Rate\n511,0.04\n";
    assert!(
        reading(Some(&old), own_row, &amending()).warnings[0]
            .contains("+511 had the increments 60/60")
    );
    let (old, _) = import(Some(&old), own_row.as_bytes(), &amending(), NOW).unwrap();
    assert_eq!(
        next(&old, "Code,Rate\n51,0.09\n", &amending()),
        "+519 0.05; +511 0.04; +51 0.09"
    );
}

#[test]
fn other_words_of_a_sentence_do_not_hide_its_charge() {
    for (note, option) in [
        (
            "Since 1 May a connection fee of 0.05 applies",
            "--setup 0.05",
        ),
        (
            "A connection fee of 0.05 per call is added to your invoice",
            "--setup 0.05",
        ),
        (
            "Non-EEA callers (includes UK) pay a surcharge of 0.15",
            "--surcharge",
        ),
        (
            "Minimum charge 0.02, connection fee included",
            "--minimum 0.02",
        ),
        (
            "Minimum charge 0.02, no connection fee, VAT included",
            "--minimum 0.02",
        ),
    ] {
        assert!(
            rates(format!("{DECK}\"{note}\"\n")).contains(option),
            "{note}"
        );
    }
    for note in [
        "Surcharges of 0.15, where they apply, are included",
        "A surcharge of 0.15 may apply",
        "Calls of 6 seconds or less incur a surcharge of 0.015 per call",
        "Calls under 6 seconds cost an additional 0.01 per call",
    ] {
        assert_eq!(rates(format!("{DECK}\"{note}\"\n")), PLAIN, "{note}");
    }
}

#[test]
fn the_title_of_a_sheet_applies_to_its_terms() {
    let sheet = "Destination,Origin,Surcharge\nAustria,Turkey,0.2\n";
    for (title, cause) in [
        ("All amounts in euro cents", "another unit"),
        ("Amounts per call", "another unit"),
        ("Amounts in USD", "is in USD"),
        ("Valid from 1 March 2027", "a start or an end"),
    ] {
        let refusal = rates(with_sheet(DECK, "Extra", &format!("{title}\n{sheet}")));
        assert!(refusal.contains(cause), "{title}: {refusal}");
    }
    let codes = "Effective 1 March 2027\nDestination,Code\nAustria Mobile,436\n";
    let file = with_sheet("Code,Rate\n51,0.04\n", "Removed codes", codes);
    assert_eq!(
        next(&tariff(DECK, &options()), file, &amending()),
        "+43 0.01; +436 0.02 until 2027-03-01; +51 0.04"
    );
}

#[test]
fn the_code_of_an_origin_is_not_taken_for_a_destination() {
    let file = with_sheet(DECK, "Extra", "Origin,Code,Surcharge\nTurkey,90,0.21\n");
    assert!(rates(file).contains("may be that of the origin"));
}

#[test]
fn terms_in_another_folder_of_an_archive_apply() {
    let sheet = "Destination,Origin,Surcharge\nPeru,Turkey,0.2\n";
    let file = zipped(&[
        ("terms/Extra.csv", sheet.as_bytes()),
        ("rates/Rates.csv", DECK.as_bytes()),
    ]);
    assert_eq!(rates(file), format!("{PLAIN}; +51 0.23 for +90"));
}

#[test]
fn increments_for_a_country_decide_neither_a_later_term_nor_other_countries() {
    let given = RateOptions {
        country_increments: some("51=60/60"),
        ..options()
    };
    let changed = format!("{DECK}Peru is billed 30/6\n");
    assert!(
        next(&tariff(DECK, &given), &changed, &options())
            .ends_with("decide with --country-increments")
    );
    assert_eq!(
        next(&tariff(&changed, &given), &changed, &options()),
        format!("{PLAIN} 60/60")
    );
    assert!(
        rates_with(format!("{DECK}Billing increments 30/6\n"), &given)
            .contains("decide with --increments")
    );
}

#[test]
fn callers_that_one_surcharge_leaves_out_pay_that_for_all() {
    let given = RateOptions {
        surcharges: some("all=0.01,non-EEA to 43=0.15"),
        ..options()
    };
    assert_eq!(
        rates_with("Code,Rate\n43,0.01\n51,0.03\n", &given),
        "+43 0.16; +51 0.04; +43 0.02 for EEA"
    );
}

fn with_cover(note: &str) -> Vec<u8> {
    with_sheet(DECK, "Cover", &format!("Acme\n\"{note}\"\n"))
}

/// The warnings of a file that a new tariff accepts.
fn warnings(file: &[u8]) -> String {
    let mut reading = Reading::default();
    read_deck(
        file,
        &options(),
        new_tariff(),
        &mut reading,
        &|_, _| {},
        &|_| Ok(()),
    )
    .expect("it is read");
    reading.warnings.join("\n")
}

#[test]
fn billing_in_minutes_stops_unless_it_may_be_the_unit() {
    let given = RateOptions {
        increments: some("60/60"),
        ..options()
    };
    for note in [
        "Billing increment: 1 minute",
        "Calls are billed per minute.",
        "Billing: per minute",
        "Per-minute billing",
        "Calls are rounded up to the next minute",
        "Prices are in EUR and billed in increments of one minute",
        "Minimum call duration: 1 minute",
    ] {
        let file = with_cover(note);
        assert!(rates(&file).contains("decide with --increments"), "{note}");
        let (old, _) = import(None, &file, &given, NOW).unwrap();
        assert_eq!(next(&old, &file, &options()), listed(&old), "{note}");
    }
    for note in [
        "Calls are charged per minute",
        "Rates are billed in EUR per minute",
        "Calls are billed per minute. Increments: 1/1",
        "We do not bill in 1 minute increments",
    ] {
        assert!(
            warnings(&with_cover(note)).contains("may mean whole minutes"),
            "{note}"
        );
    }
    for note in [
        "Prices are per minute",
        "Rates in EUR per minute",
        "Calls are billed per minute in 1 second increments",
        "CDRs are delivered in 15 minute intervals",
    ] {
        assert_eq!(warnings(&with_cover(note)), "", "{note}");
    }
}

#[test]
fn a_note_that_plainly_gives_calls_another_price_stops_with_its_option() {
    let ignoring = RateOptions {
        ignore: some("Cover.csv:2"),
        ..options()
    };
    for (note, option) in [
        (
            "Calls from non-EEA origins are charged 0.20 per minute.",
            "the difference with --surcharge",
        ),
        (
            "Non-EEA originated calls: +0.20 EUR/min",
            "--surcharge 'non-EEA=0.20'",
        ),
        (
            "Calls from outside the EU to Austria cost EUR 0.20 per minute extra",
            "--surcharge 'ORIGIN to PREFIXES=0.20'",
        ),
        ("Calls from Turkey cost 0.20 more", "--surcharge"),
        ("Each call costs 0.05 EUR to connect.", "--setup 0.05"),
        ("Austria Mobile costs 0.05 at weekends", "--column during:"),
        ("Off-peak calls cost 2 cents", "--column during:"),
    ] {
        let file = with_cover(note);
        let refusal = rates(&file);
        assert!(refusal.contains(option), "{note}: {refusal}");
        let (old, _) = import(None, &file, &ignoring, NOW).unwrap();
        assert_eq!(next(&old, &file, &options()), PLAIN, "{note}");
    }
}

#[test]
fn a_note_that_may_leave_the_prices_right_is_quoted_in_a_warning() {
    for note in [
        "Calls without a valid CLI are charged 0.25 per minute",
        "Prices apply only to calls from the EEA",
        "Calls to Peru are blocked",
        "Calls are free at weekends",
        "Calls at night cost 20% less",
        "Calls to non-EEA countries cost 0.03 per minute",
        "Calls from non-EEA origins may cost 0.20",
        "Calls from outside the EEA cost up to 0.20",
        "Austria Mobile costs 0.02 at weekends too",
        "Tonga costs 0.05 at weekends",
        "Weekend rates from 0.01 EUR",
        "Calls from non-EEA origins with an invalid CLI cost 0.25",
        "Calls to our hotline cost 0.14 EUR/min at weekends",
        "Calls to 118 cost 1.50 EUR per call",
        "Anrufe aus Drittstaaten kosten 0,20 je Minute",
    ] {
        let warnings = warnings(&with_cover(note));
        assert!(
            warnings.contains(&format!("`{note}`")),
            "{note}: {warnings}"
        );
    }
    let by_origin = "Code,Rate,Origin\n43,0.01,EEA\n43,0.2,Non-EEA\n51,0.3,\nCalls from outside the EEA cost 0.20\n";
    assert!(warnings(by_origin.as_bytes()).contains("is not applied"));
    for note in [
        "Payment terms 30/15 days net. Support 24/7.",
        "Price list 2026 EUR, version 4.2",
        "Prices exclude 19% VAT",
        "A payment by card costs 0.50 EUR",
    ] {
        assert_eq!(warnings(&with_cover(note)), "", "{note}");
    }
}

#[test]
fn a_note_that_leaves_the_prices_right_does_not_stop() {
    for note in [
        "Peak and off-peak rates are the same, to 0.0001 EUR",
        "Prices in EUR, 4 decimals, peak and off-peak",
        "Rates in EUR, 7 days a week including weekends",
        "Our NOC answers calls at weekends for 50 EUR per hour",
        "Calls are billed per minute, increments 1/1",
        "Rates per 1 minute, increments 1/1",
        "CDRs are delivered at 1 minute intervals",
        "Call-out at weekends: 90 EUR",
        "Off-peak rates apply from 18.00 to 0.30",
        "Toll-free calls from outside the EU cost 0.20",
        "Minimum duration of 1 minute applies to audiotext only",
    ] {
        assert_eq!(rates(with_cover(note)), PLAIN, "{note}");
    }
}

#[test]
fn a_long_list_of_fees_leaves_room_for_other_warnings() {
    let fees = "Service costs 0.50\n".repeat(150);
    let warnings = warnings(&with_sheet(DECK, "Cover", &fees));
    assert_eq!(warnings.lines().count(), 11, "{warnings}");
    assert!(warnings.contains("140 more"));
}

#[test]
fn a_surcharge_reaches_longer_prefixes_unless_it_names_its_destination() {
    let by_code = with_sheet(DECK, "Extra", "Code,Origin,Surcharge\n43,Turkey,0.1\n");
    assert_eq!(
        rates(&by_code),
        format!("{PLAIN}; +43 0.11 for +90; +436 0.12 for +90")
    );
    let mut reading = Reading::default();
    read_deck(
        &by_code,
        &options(),
        new_tariff(),
        &mut reading,
        &|_, _| {},
        &|_| Ok(()),
    )
    .unwrap();
    let mut values = reading.assumptions.iter().map(|assumed| &assumed.value);
    assert!(values.any(|value| value == "for each code and its longer prefixes"));
    assert!(reading.warnings.is_empty());

    let sheet = "Destination,Code,Origin,Surcharge\nAustria,43,Turkey,0.1\n";
    let with = |row: &str| with_sheet(DECK, "Extra", &format!("{sheet}{row}"));
    assert_eq!(rates(with("")), format!("{PLAIN}; +43 0.11 for +90"));
    for row in ["", "Austria Mobile,436,Serbia,0.2\n"] {
        assert!(warnings(&with(row)).contains("+436 below +43"), "{row}");
    }
    assert_eq!(warnings(&with("Austria Mobile,436,Turkey,0.2\n")), "");
}

#[test]
fn usual_increments_for_an_unknown_destination_stop_if_all_others_differ() {
    let with = |rows: &str| with_sheet(DECK, "Steps", &format!("Destination,Increments\n{rows}"));
    let given = RateOptions {
        country_increments: some("51=1/1"),
        ..options()
    };
    let expected = "+43 0.01 60/60; +436 0.02 60/60; +51 0.03";
    for rows in [
        "Andes,1/1\nAll others,60/60\n",
        "All others,60/60\nAndes,1/1\n",
    ] {
        let file = with(rows);
        let refusal = rates(&file);
        assert!(
            refusal.contains("`Andes`") && refusal.contains("--country-increments"),
            "{refusal}"
        );
        let (old, _) = import(None, &file, &given, NOW).unwrap();
        assert_eq!(listed(&old), expected);
        assert_eq!(next(&old, &file, &options()), expected);
    }
    assert!(warnings(&with("Andes,1/1\nPeru,60/60\n")).contains("`Andes`"));
    assert_eq!(warnings(&with("Andes,1/1\nAll others,1/1\n")), "");
}

#[test]
fn the_examples_of_changes_name_their_time_band() {
    let given = RateOptions {
        columns: some("during:peak=C"),
        ..options()
    };
    let (_, changes) = import(None, b"Code,Rate,Other\n43,0.01,0.02\n", &given, NOW).unwrap();
    let mut examples: Vec<_> = changes
        .examples
        .iter()
        .map(|example| (example.band.as_deref(), example.new.as_deref()))
        .collect();
    examples.sort_unstable();
    assert_eq!(
        examples,
        [(None, Some("0.01")), (Some("peak"), Some("0.02"))]
    );
}
