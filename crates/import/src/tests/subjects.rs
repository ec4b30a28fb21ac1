//! Which of a file's other sheets belong to its deck.

use super::files::zipped;
use super::terms::{DECK, PLAIN, with_sheet};
use super::*;

/// The rates and the warnings of a deck on the sheet `own`, which is chosen, beside one other sheet.
fn beside(own: &str, name: &str, sheet: &str) -> (String, String) {
    let own = format!("{own}.csv");
    let other = format!("{name}.csv");
    let file = zipped(&[(&other, sheet.as_bytes()), (&own, DECK.as_bytes())]);
    let given = RateOptions {
        sheet: Some(own),
        ..options()
    };
    let mut reading = Reading::default();
    let _ = read_deck(
        &file,
        &given,
        new_tariff(),
        &mut reading,
        &|_, _| {},
        &|_| Ok(()),
    );
    (rates_with(&file, &given), reading.warnings.join("\n"))
}

const PERU_BY_THE_MINUTE: &str = "Country,Increments\nPeru,60/60\n";

#[test]
fn a_sheet_whose_name_shows_another_subject_is_skipped_with_a_warning() {
    for (own, name, sheet) in [
        ("Gold", "Announcements", "Effective date: 15 March 2035\n"),
        ("Gold", "Inbound", "Billing increments: 60/60\n"),
        ("Gold", "Gold inbound", "Billing increments: 60/60\n"),
        ("Gold", "Numbers", "Currency: USD\n"),
        ("Gold", "Silver", "Billing increments: 60/60\n"),
        ("Gold", "Silver increments", PERU_BY_THE_MINUTE),
        ("Standard", "Premium increments", PERU_BY_THE_MINUTE),
        ("Retail", "Wholesale terms", PERU_BY_THE_MINUTE),
        ("Inbound", "Outbound increments", PERU_BY_THE_MINUTE),
        ("Rates", "History", "Code,Status\n436,Blocked\n"),
        ("Rates", "Promotion rates", "Billing increments: 60/60\n"),
        ("Rates", "Support pricing", "Prices in cents\n"),
        ("Rates", "Invoices", "Currency: USD\n"),
        ("Rates", "SMS terms", "Prices in cents\n"),
    ] {
        let (rates, warnings) = beside(own, name, sheet);
        assert_eq!(rates, PLAIN, "{name}");
        assert!(
            warnings.contains(&format!("`{name}.csv` is not read")),
            "{name}: {warnings}"
        );
    }
    let unchosen = with_sheet(DECK, "Inbound", "Billing increments: 60/60\n");
    assert_eq!(rates(unchosen), PLAIN);
}

#[test]
fn a_sheet_whose_name_shows_no_other_subject_applies() {
    for (own, name, has_warning) in [
        ("Gold", "Billing increments", false),
        ("Gold", "Sheet2", false),
        ("Gold", "Peru increments", false),
        ("Gold rates", "Gold increments", false),
        ("Gold", "Gold & Silver increments", false),
        ("Gold", "Terms and contacts", false),
        ("Inbound", "Inbound increments", false),
        ("Gold", "Acme Telecom", true),
        ("Rates", "Acme increments", true),
        ("Gold", "Country-specific increments", true),
        ("Gold", "Non-standard increments", true),
        ("Gold", "Call rounding policy", true),
        ("Gold", "Wholesale terms", true),
        ("Gold", "Premium numbers", true),
        ("Rates", "Payment terms", true),
        ("Rates", "Billing & Payment", true),
        ("Rates", "Invoicing", true),
        ("Rates", "Rate announcement", true),
        ("Acme A-Z", "Business terms", true),
        ("Acme A-Z", "Premium numbers", true),
    ] {
        let (rates, warnings) = beside(own, name, PERU_BY_THE_MINUTE);
        assert_eq!(rates, format!("{PLAIN} 60/60"), "{name}");
        assert_eq!(warnings.contains("--ignore"), has_warning, "{name}");
    }
}

#[test]
fn the_unit_on_a_skipped_sheet_stops_prices_that_may_have_it() {
    let cents = "Currency: EUR cents\n";
    let seconds = "Prices are per second\n";
    for (deck, name, sheet, expected) in [
        ("Code,Rate\n90,0.35\n", "Payment terms", cents, "+90 0.0035"),
        (
            "Code,Rate\n90,0.35\n",
            "Announcements",
            cents,
            "--unit cents",
        ),
        (
            "Code,Rate\n90,0.35\n",
            "Contacts",
            "Rates c/min\n",
            "--unit cents",
        ),
        (
            "Code,Rate\n90,0.002\n",
            "News",
            seconds,
            "--unit per-second",
        ),
        ("Code,Rate\n90,0.12\n", "Inbound", seconds, "+90 0.12"),
        ("Code,Rate\n90,0.12\n", "SMS", cents, "+90 0.12"),
        (
            "Code,Rate (EUR),Setup\n90,0.35,0.2\n",
            "SMS",
            cents,
            "+90 0.35 setup 0.2",
        ),
    ] {
        let outcome = rates(with_sheet(deck, name, sheet));
        assert!(outcome.contains(expected), "{name}: {outcome}");
    }
}

#[test]
fn cents_in_the_name_of_the_decks_sheet_raise_a_doubt() {
    let deck = b"Code,Rate\n49,1.2\n4915,8\n";
    let named = |name: &str| rates(zipped(&[(&format!("{name}.csv"), &deck[..])]));
    for name in [
        "Rates in cents",
        "Preise in Euro Cent",
        "Gold in ct",
        "Rates (cents)",
        "Gold (ct)",
    ] {
        let refusal = named(name);
        assert!(
            refusal.contains(&format!("the name `{name}.csv`")) && refusal.contains("--unit"),
            "{refusal}"
        );
    }
    for name in ["Cent Telecom", "Zone C", "CT", "Stamford (CT)"] {
        assert_eq!(named(name), rates(deck), "{name}");
    }
}
