//! The rates that were in force before later imports.

use trunk::{Charged, Draft, RateHistory, Rated, Resource, Resources, Row};

use super::*;

/// A tariff after decks, each with the day of its import.
fn imported(decks: &[(&str, &str)]) -> Tariff {
    let mut tariff = None;
    for (day, rows) in decks {
        let file = format!("Prefix,Rate,Effective\n{rows}");
        tariff = Some(
            import(tariff.as_ref(), file.as_bytes(), &options(), day)
                .expect("it is imported")
                .0,
        );
    }
    tariff.expect("there is a deck")
}

fn history(tariff: &Tariff) -> RateHistory {
    tariff.history().cloned().unwrap_or_default()
}

/// The price of a minute to a number on each of some days.
fn prices(tariff: &Tariff, number: &str, days: &[&str]) -> String {
    let timeline = history(tariff).timeline(tariff);
    let price = |day: &&str| match timeline.rate(Rated::outgoing(number, "", at(day))) {
        Charged::By(quote) => quote.per_minute.to_string(),
        _ => "none".to_owned(),
    };
    days.iter().map(price).collect::<Vec<_>>().join(" ")
}

const MID_MONTHS: [&str; 4] = ["2027-01-15", "2027-02-15", "2027-03-15", "2027-04-15"];

#[test]
fn a_deck_without_dates_changes_no_call_before_its_import() {
    let tariff = imported(&[
        ("2027-01-01", "31,0.1\n32,0.5\n"),
        ("2027-02-01", "31,0.2\n32,0.5\n"),
        ("2027-03-01", "31,0.2\n316,0.7\n"),
        ("2027-04-01", "31,0.3\n"),
    ]);
    assert_eq!(listed(&tariff), "+31 0.3");
    assert_eq!(
        prices(&tariff, "+31612345678", &MID_MONTHS),
        "0.1 0.2 0.7 0.3"
    );
    assert_eq!(
        prices(&tariff, "+3221234567", &MID_MONTHS),
        "0.5 0.5 none none"
    );
}

#[test]
fn a_date_in_the_past_corrects_the_time_since_then() {
    let mut decks = vec![
        ("2027-01-01", "31,0.1\n"),
        ("2027-02-20", "31,0.2,2027-02-01\n"),
        ("2027-04-01", "31,0.3\n"),
    ];
    assert_eq!(
        prices(&imported(&decks), "+31201234567", &MID_MONTHS),
        "0.1 0.2 0.2 0.3"
    );
    decks.push(("2027-05-01", "31,0.4,2027-01-20\n"));
    assert_eq!(
        prices(&imported(&decks), "+31201234567", &MID_MONTHS),
        "0.1 0.4 0.4 0.4"
    );
}

#[test]
fn the_history_grows_only_with_changed_prices() {
    let days: Vec<String> = (1..=28).map(|day| format!("2027-01-{day:02}")).collect();
    let undated: Vec<String> = (1..=28)
        .map(|day| format!("31000-31099,0.1\n32,0.{day:02}1\n"))
        .collect();
    let decks: Vec<(&str, &str)> = days
        .iter()
        .map(String::as_str)
        .zip(undated.iter().map(String::as_str))
        .collect();
    let kept = history(&imported(&decks));
    assert_eq!((kept.ended.len(), kept.starts.len()), (27, 1));
    // Each deck gives the same price a new date.
    let dated: Vec<String> = days.iter().map(|day| format!("31,0.1,{day}\n")).collect();
    let decks: Vec<(&str, &str)> = days
        .iter()
        .map(String::as_str)
        .zip(dated.iter().map(String::as_str))
        .collect();
    assert_eq!(history(&imported(&decks)).ended.len(), 1);
}

#[test]
fn history_beyond_the_age_or_size_limit_is_dropped() {
    // 1 April 2028 is 425 days after 1 February 2027.
    let old = history(&imported(&[
        ("2027-01-01", "31,0.1\n"),
        ("2027-02-01", "31,0.2\n"),
        ("2028-04-01", "31,0.3\n"),
    ]));
    assert_eq!(
        (old.known_from, old.ended.len()),
        (Some(at("2027-02-01")), 1)
    );
    // A tariff of one rate keeps 10,003 former ones.
    let large = history(&imported(&[
        ("2027-01-01", "310000-315999,0.1\n"),
        ("2027-02-01", "310000-315999,0.2\n"),
        ("2027-03-01", "32,0.3\n"),
    ]));
    assert_eq!(
        (large.known_from, large.ended.len()),
        (Some(at("2027-02-01")), 6_000)
    );
}

#[test]
fn rates_in_another_currency_are_not_kept() {
    let dollars = RateOptions {
        currency: some("USD"),
        ..options()
    };
    let old = imported(&[("2027-01-01", "31,0.1\n")]);
    let (new, _) = import(Some(&old), b"Prefix,Rate\n31,0.2\n", &dollars, "2027-02-01").unwrap();
    assert_eq!(
        history(&new),
        RateHistory {
            known_from: Some(at("2027-02-01")),
            ..RateHistory::default()
        }
    );
}

#[test]
fn the_history_is_stored_in_rows_and_survives_applying_a_tariff_file() {
    let tariff = imported(&[
        ("2027-01-01", "31000-31999,0.1\n"),
        ("2027-02-01", "31000-31999,0.2\n"),
    ]);
    let mut draft = Draft::of(&Resources::default());
    let from_a_file = Tariff {
        imports: None,
        ..tariff.clone()
    };
    for put in [&tariff, &tariff, &from_a_file] {
        for row in Row::of(Resource::Tariff(put.clone())) {
            draft.put(row).unwrap();
        }
        assert_eq!(*draft.resources().tariffs["t"], tariff);
    }
}
