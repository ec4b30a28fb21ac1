//! The options that stay with a tariff.

use super::*;

const FIRST: &str = "Prefix,Gold,Silver\n030,2,1\n";

fn first_import() -> Tariff {
    let options = RateOptions {
        columns: some("per_minute=C"),
        country_code: some("49"),
        unit: some("cents"),
        increments: some("60/1"),
        ..options()
    };
    import(None, FIRST.as_bytes(), &options, NOW)
        .expect("it is imported")
        .0
}

fn next(old: &Tariff, file: &str, options: &RateOptions) -> String {
    import(Some(old), file.as_bytes(), options, NOW)
        .map_or_else(|why| why, |(tariff, _)| listed(&tariff))
}

#[test]
fn the_next_deck_needs_no_option_also_if_its_columns_have_moved() {
    let old = first_import();
    assert_eq!(
        next(&old, "Prefix,Gold,Silver\n030,4,3\n", &options()),
        "+4930 0.03 60/1"
    );
    assert_eq!(
        next(
            &old,
            "Silver,Name,Prefix,Gold\n3,Berlin,030,4\n",
            &options()
        ),
        "+4930 0.03 60/1"
    );
    let used = &reading(Some(&old), FIRST, &options()).assumptions[0];
    assert_eq!(
        used.value,
        "--unit cents --increments 60/1 --country-code 49 --column per_minute=Silver"
    );
}

#[test]
fn a_given_option_overrides_a_kept_one() {
    let gold = RateOptions {
        columns: some("per_minute=Gold"),
        increments: some("1/1"),
        ..options()
    };
    assert_eq!(next(&first_import(), FIRST, &gold), "+4930 0.02 1/1");
}

#[test]
fn a_file_with_other_headings_is_read_without_them_and_leaves_them() {
    let old = first_import();
    let other = "Code,Rate\n4930,0.02\n";
    assert!(
        reading(Some(&old), other, &options()).warnings[0]
            .starts_with("the tariff's last options are not used")
    );
    let (new, _) = import(Some(&old), other.as_bytes(), &options(), NOW).unwrap();
    assert_eq!(listed(&new), "+4930 0.02");
    assert_eq!(next(&new, FIRST, &options()), "+4930 0.01 60/1");
    let export: String = crate::tariff_to_csv(&old).collect();
    assert_eq!(
        import(Some(&old), export.as_bytes(), &options(), NOW)
            .unwrap()
            .0,
        old
    );
}

#[test]
fn kept_options_can_be_cleared() {
    let forget = RateOptions {
        forget_options: true,
        ..options()
    };
    assert!(next(&first_import(), FIRST, &forget).starts_with("no column has the role per_minute"));
    let (new, _) = import(
        Some(&first_import()),
        b"Code,Rate\n4930,0.02\n",
        &forget,
        NOW,
    )
    .unwrap();
    assert_eq!(new.deck_options(), None);
}

#[test]
fn the_median_is_checked_despite_a_kept_unit() {
    let refusal = next(
        &first_import(),
        "Prefix,Gold,Silver\n030,0.02,0.01\n",
        &options(),
    );
    assert!(
        refusal.starts_with("the median price of a minute would be 0.0001 EUR"),
        "{refusal}"
    );
}

fn imported(old: Option<&Tariff>, file: &str, options: &RateOptions) -> Tariff {
    import(old, file.as_bytes(), options, NOW)
        .expect("it is imported")
        .0
}

#[test]
fn kept_increments_settle_only_the_columns_and_notes_of_the_earlier_file() {
    let given = RateOptions {
        increments: some("1/1"),
        ..options()
    };
    let old = imported(None, "Prefix,Rate\n49,0.01\n", &given);
    for (file, expected) in [
        (
            "Prefix,Rate,Min Sec,Incr Sec\n49,0.01,60,60\n",
            "may hold increments",
        ),
        (
            "All calls are now billed 60/60\nPrefix,Rate\n49,0.01\n",
            "line 1 mentions the increments 60/60",
        ),
    ] {
        let refusal = next(&old, file, &options());
        assert!(refusal.contains(expected), "{refusal}");
        let decided = imported(Some(&old), file, &given);
        let later = imported(Some(&decided), file, &options());
        assert_eq!(next(&later, file, &options()), "+49 0.01 1/1");
    }
}

#[test]
fn a_kept_price_column_settles_only_the_prices_of_the_earlier_file() {
    let given = RateOptions {
        columns: some("per_minute=C"),
        ..options()
    };
    let old = imported(None, "Prefix,Gold,Silver\n49,0.02,0.01\n", &given);
    assert_eq!(
        next(&old, "Prefix,Gold,Silver\n49,0.04,0.03\n", &options()),
        "+49 0.03"
    );
    let file = "Prefix,Gold,Silver,New Rate (EUR)\n49,0.02,0.01,0.05\n";
    let refusal = next(&old, file, &options());
    assert!(
        refusal.starts_with("column D (New Rate (EUR)) may hold prices"),
        "{refusal}"
    );
    assert_eq!(
        next(
            &old,
            file,
            &RateOptions {
                columns: some("per_minute=D"),
                ..options()
            }
        ),
        "+49 0.05"
    );
    assert_eq!(
        next(
            &old,
            file,
            &RateOptions {
                columns: some("ignore=D"),
                ..options()
            }
        ),
        "+49 0.01"
    );
}

#[test]
fn a_kept_unit_or_time_zone_does_not_settle_a_new_note() {
    let file = "Times in CET\nPrefix,Rate,Effective\n49,0.1,2027-01-08\n";
    let given = RateOptions {
        unit: some("whole"),
        time_zone: some("UTC+1"),
        ..options()
    };
    let old = imported(None, file, &given);
    assert_eq!(
        next(&old, file, &options()),
        "+49 0.1 from 2027-01-07T23:00:00Z"
    );
    assert!(next(&old, &format!("Prices in cents\n{file}"), &options()).contains("mentions cents"));
    assert!(next(&old, &file.replace("CET", "EST"), &options()).contains("names a time zone"));
}

#[test]
fn the_options_of_an_amendment_apply_only_to_later_amendments() {
    const DECK: &str = "Prefix,Rate\n31,0.06\n";
    const MEXICO: &str = "Prefix,Rate\n52,0.03\n";
    let with = |amend, increments: Option<&str>| RateOptions {
        amend,
        increments: increments.and_then(some),
        ..options()
    };
    for (increments, dutch) in [(None, "+31 0.06"), (Some("30/6"), "+31 0.06 30/6")] {
        let old = imported(None, DECK, &with(false, increments));
        assert_eq!(imported(Some(&old), DECK, &with(true, None)), old);

        let amended = imported(Some(&old), MEXICO, &with(true, Some("60/60")));
        let warnings = reading(Some(&amended), DECK, &options()).warnings;
        assert!(warnings[0].ends_with("for a whole deck: --increments 60/60"));
        let replaced = imported(Some(&amended), DECK, &options());
        assert_eq!(listed(&replaced), dutch);
        assert_eq!(
            next(&replaced, MEXICO, &with(true, None)),
            format!("{dutch}; +52 0.03 60/60")
        );

        let new_terms = imported(Some(&amended), DECK, &with(false, Some("6/6")));
        assert_eq!(
            next(&new_terms, MEXICO, &with(true, None)),
            "+31 0.06 6/6; +52 0.03 6/6"
        );
    }
}

#[test]
fn a_kept_option_that_changes_a_readable_file_is_named() {
    let file = "Prefix,Rate,Effective\n31,2,2027-01-08\n";
    let given = RateOptions {
        increments: some("60/60"),
        unit: some("cents"),
        country_code: some("49"),
        time_zone: some("UTC+1"),
        ..options()
    };
    let old = imported(None, file, &given);
    let warnings = |options| reading(Some(&old), file, &options).warnings.join("\n");
    for flag in [
        "--increments 60/60",
        "--unit cents",
        "--country-code 49",
        "--time-zone UTC+1",
    ] {
        assert!(warnings(options()).contains(flag), "{flag}");
    }
    assert!(!warnings(given).contains("saved option"));
}
