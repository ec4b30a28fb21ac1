//! Notes that name a charge or withdraw a code. A sentence is no safe source for either, so the import stops.

use super::assumptions::Assumptions;
use super::callers::Side;
use super::noted_prices::Effect;
use super::notes::Note;
use super::settled::Settled;
use super::{Deck, surcharges, unit};
use crate::cell::{is_digits, is_in};
use crate::doubts::Doubts;
use crate::error::ReadError;
use crate::money;
use crate::reading::Reading;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Charge {
    Surcharge,
    Minimum,
    Setup,
}

/// Stops at each note with a charge that the deck's rates lack, and that no option has settled.
pub(super) fn check(
    deck: &Deck,
    facts: &Assumptions<'_>,
    settled: &mut Settled,
    doubts: &mut Doubts,
    reading: &mut Reading,
) {
    let Assumptions {
        notes,
        given,
        options,
        target,
        ..
    } = *facts;
    let rates = || deck.entries.iter().map(|entry| &entry.rate);
    // What a saved option has added may be the amount of an earlier note.
    let has_origins = options.surcharges.is_none() && rates().any(|rate| !rate.origins.is_empty());
    let has_setup = options.setup.is_none() && rates().any(|rate| rate.setup.0 > 0);
    let has_minimum = options.minimum.is_none()
        && (rates().any(|rate| rate.minimum.is_some())
            || target.tariff.is_some_and(|tariff| tariff.minimum.is_some()));
    // An amendment leaves the tariff's prices by origin and by time.
    let amended = target.tariff.filter(|_| given.amend);
    let keeps_origins = options.surcharges.is_none()
        && amended.is_some_and(|old| old.rates.iter().any(|rate| !rate.origins.is_empty()));
    let has_bands = !deck.bands.is_empty() || amended.is_some_and(|old| !old.bands.is_empty());
    let mut unapplied = Vec::new();
    for note in notes.iter().flat_map(Note::sentences) {
        let is_discount = note.has("discount discounted")
            && note.has("peak offpeak weekend weekends night")
            && deck.bands.is_empty();
        if is_discount {
            reading.warn(&format!(
                "{} mentions a discount, which is not applied",
                note.describe()
            ));
        }
        let withdraws = withdraws_a_priced_code(&note, deck);
        if withdraws {
            doubts.add(ReadError::NoteWithdrawsCodes {
                note: note.describe(),
                ignore: note.ignore_option(),
            });
        }
        let mut charges = charges(&note);
        if charges.is_empty() && !is_discount && !withdraws && !is_about_other_subject(&note) {
            let lacks_origins = !has_origins && !keeps_origins;
            match Effect::of(&note, deck) {
                None => {}
                Some(Effect::Setup) => charges.push(Charge::Setup),
                Some(Effect::Surcharge) if lacks_origins => charges.push(Charge::Surcharge),
                Some(Effect::PriceByOrigin) if lacks_origins => {
                    let key = format!("price in {}", note.key());
                    if !settled.settle(key, given.surcharges.is_some()) {
                        doubts.add(other_price(&note, BY_ORIGIN));
                    }
                }
                Some(Effect::PriceByTime) if !has_bands => doubts.add(other_price(&note, BY_TIME)),
                Some(_) => unapplied.push(note.describe()),
            }
        }
        for charge in charges {
            let (option, is_held) = match charge {
                Charge::Surcharge => (&given.surcharges, has_origins),
                Charge::Setup => (&given.setup, has_setup),
                Charge::Minimum => (&given.minimum, has_minimum),
            };
            if settled.settle(format!("{charge:?} in {}", note.key()), option.is_some()) {
                continue;
            }
            let amounts = amounts(&note);
            // No tariff can hold a charge for calls of bad quality.
            let is_conditional = note.has(PENALTIES)
                || note.is_possibility()
                || (charge != Charge::Minimum && is_about_short_calls(&note));
            let is_penalty = is_conditional && Side::of(&note.text).is_none();
            let has_amount = !amounts.is_empty()
                || (note.text.contains('%') && note.has("eea destinations mobile"));
            if is_held || is_penalty || !has_amount {
                reading.warn(&format!(
                    "{} mentions a charge, which is not added to the prices",
                    note.describe()
                ));
                continue;
            }
            doubts.add(ReadError::NoteNamesCharge {
                note: note.describe(),
                option: proposal(charge, &note, &amounts),
                ignore: note.ignore_option(),
            });
        }
    }
    warn_of_unapplied(&unapplied, reading);
}

fn other_price(note: &Note, remedy: &'static str) -> ReadError {
    ReadError::NoteGivesOtherPrice {
        note: note.describe(),
        remedy,
        ignore: note.ignore_option(),
    }
}

/// Quotes only the first notes, so that a long list of fees leaves room for other warnings.
fn warn_of_unapplied(notes: &[String], reading: &mut Reading) {
    for note in notes.iter().take(QUOTED_MAX) {
        reading.warn(&format!(
            "{note} may be a price or a condition for calls, and is not applied"
        ));
    }
    if let more @ 1.. = notes.len().saturating_sub(QUOTED_MAX) {
        reading.warn(&format!(
            "{more} more note(s) with a price or a condition are not applied"
        ));
    }
}

/// Whether a note is about something like payments, and does not mention calls.
fn is_about_other_subject(note: &Note) -> bool {
    note.has(OTHER_SUBJECTS) && !note.has("call calls minute min")
}

/// Whether a note names calls by their greatest duration, as in `calls of 6 seconds or less`.
fn is_about_short_calls(note: &Note) -> bool {
    let has_limit = note.words.windows(4).any(|four| {
        let is_below = is_in("under below", &four[1])
            || (is_in("less shorter", &four[0]) && four[1] == "than");
        is_below && is_digits(&four[2]) && is_in(unit::SECOND, &four[3])
    });
    has_limit || note.has_phrase(&["seconds or less", "seconds or shorter"])
}

/// Whether a note plainly blocks or removes a code whose calls the deck prices.
fn withdraws_a_priced_code(note: &Note, deck: &Deck) -> bool {
    let blocks = note.has("blocked barred");
    let is_plain = note.has_only("note the calls to code codes prefix prefixes and is are now blocked barred removed deleted");
    // `Codes removed: 49` may be a count.
    if !(blocks || note.has("removed deleted")) || !is_plain || !note.has("is are") {
        return false;
    }
    note.words
        .iter()
        .filter(|word| is_digits(word))
        .any(|digits| {
            let code = format!("+{digits}");
            let covering = deck
                .entries
                .iter()
                .filter(|entry| code.starts_with(entry.rate.prefix.as_str()));
            let longest =
                covering.max_by_key(|entry| (entry.rate.prefix.len(), entry.rate.effective_from));
            longest.is_some_and(|entry| {
                !entry.rate.blocked
                    && !entry.is_removal()
                    && (blocks || entry.rate.prefix.len() == code.len())
            })
        })
}

/// The charges that a sentence adds to calls.
fn charges(note: &Note) -> Vec<Charge> {
    let is_for_calls = note.has_phrase(&["per call", "per minute", "each call", "every call"]);
    if note.has(OTHER_SUBJECTS) && !is_for_calls {
        return Vec::new();
    }
    if !is_denial(note) {
        return named_charges(note);
    }
    // `Minimum charge 0.02, connection fee included` denies only one of them.
    let (denials, others): (Vec<Note>, Vec<Note>) = note.clauses().into_iter().partition(is_denial);
    if denials
        .iter()
        .all(|clause| named_charges(clause).is_empty())
    {
        return Vec::new();
    }
    others.iter().flat_map(named_charges).collect()
}

/// Whether a note says that a charge is not added. `VAT included` and `(includes UK)` are about something else.
fn is_denial(note: &Note) -> bool {
    let is_in_prices = note.has("include includes") && !note.text.contains("(include");
    let is_free = is_in_prices || note.has("included inclusive waived removed keine kein");
    (is_free && !note.has("not don doesn vat tax taxes")) || note.has_phrase(&["no longer"])
}

fn named_charges(note: &Note) -> Vec<Charge> {
    let is_per_call = note.has_phrase(&["per call"])
        || (note.has("each every") && note.has("call") && !note.has("minute min"));
    let is_extra = note.has("extra additional more plus")
        && (Side::of(&note.text).is_some()
            || note.has("callers originating originated")
            || is_per_call);
    let is_surcharge = surcharges::is_named_in(&note.text) || is_extra;
    let is_minimum = note.has_phrase(&[
        "minimum charge",
        "minimum call charge",
        "min charge",
        "minimum cost",
        "minimum fee",
        "mindestentgelt",
    ]);
    let is_setup = note.has_phrase(&[
        "connection fee",
        "connection charge",
        "connect fee",
        "call setup",
        "call set up",
        "flagfall",
        "starttarief",
    ]) || (note.has("call calls") && note.has_phrase(&["setup", "set up"]));
    let is_surcharge = is_surcharge && !note.has_phrase(&["no surcharge", "no surcharges"]);
    let is_minimum = is_minimum && !note.has_phrase(&["no minimum"]);
    let is_setup = is_setup && !note.has_phrase(&["no connection", "no setup", "no set up"]);
    let all = [
        (is_surcharge && !is_per_call, Charge::Surcharge),
        (is_minimum, Charge::Minimum),
        (is_setup || (is_surcharge && is_per_call), Charge::Setup),
    ];
    all.into_iter()
        .filter_map(|(is_named, charge)| is_named.then_some(charge))
        .collect()
}

/// The amounts that a call may cost, as they are written: decimals below ten, and cents.
fn amounts(note: &Note) -> Vec<&str> {
    let has_cents = money::names_hundredths(&note.text);
    let parts = note
        .text
        .split_whitespace()
        .filter(|part| !part.contains('%'));
    let numbers = parts.map(|part| part.trim_matches(|c: char| !c.is_ascii_digit()));
    let is_amount = |number: &&str| {
        let value = number.replace(',', ".").parse::<f64>().unwrap_or(0.0);
        // `4.2` alone is more often a clause of a contract.
        let is_money =
            value < 1.0 || (value < 10.0 && money::common_currency(&note.text).is_some());
        value > 0.0 && (has_cents || is_money)
    };
    numbers.filter(is_amount).collect()
}

/// The option for a charge. It has placeholders for what the note does not say plainly.
fn proposal(charge: Charge, note: &Note, amounts: &[&str]) -> String {
    let amount = match amounts {
        [only] if !money::names_hundredths(&note.text) => only.replace(',', "."),
        _ => "AMOUNT".to_owned(),
    };
    match charge {
        Charge::Minimum => format!("--minimum {amount}"),
        Charge::Setup => format!("--setup {amount}"),
        Charge::Surcharge => {
            let callers = if Side::of(&note.text) == Some(Side::Outside) {
                "non-EEA"
            } else {
                "ORIGIN"
            };
            let is_for_all = note.has_only(PLAIN_SURCHARGE) && !note.text.starts_with('*');
            let places = if is_for_all { "" } else { " to PREFIXES" };
            format!("--surcharge '{callers}{places}={amount}'")
        }
    }
}

const QUOTED_MAX: usize = 10;
const BY_ORIGIN: &str =
    "add rows with their origins, or the difference with --surcharge 'ORIGIN to PREFIXES=AMOUNT'";
const BY_TIME: &str = "add a column of those prices and give it --column during:SCHEDULE=COLUMN";
const OTHER_SUBJECTS: &str =
    "invoice invoices payment payments month monthly card paypal sms porting installation account";
const PENALTIES: &str = "invalid missing manipulated short asr acd abandoned incomplete payphone";
/// The words of a note whose surcharge is for all destinations.
const PLAIN_SURCHARGE: &str = "note a an the all any call calls caller callers traffic from originating originated origin \
    origins with cli number numbers outside non not in eea countries surcharge surcharged of per minute min applies apply \
    applied to for on is are will be added charged subject carry incur pay cost extra additional more by at";
