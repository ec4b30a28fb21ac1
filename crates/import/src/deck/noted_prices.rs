//! Notes that may change the price of calls without naming a charge, such as `Germany costs 0.05 at weekends`.

use trunk::{Rate, UnitPrice};

use super::Deck;
use super::callers::Side;
use super::notes::Note;
use super::places::NAME_WORDS_MAX;
use crate::cell::{self, is_in};
use crate::{countries, money};

/// What a sentence does to the prices.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Effect {
    /// It plainly adds an amount for some origins.
    Surcharge,
    /// It plainly adds an amount to each call.
    Setup,
    /// It plainly gives some origins another price.
    PriceByOrigin,
    /// It plainly gives some times another price.
    PriceByTime,
    /// It has something like a price.
    Amount,
    /// It has no amount, but restricts the prices or the calls.
    Condition,
}

impl Effect {
    pub(super) fn of(note: &Note, deck: &Deck) -> Option<Effect> {
        let prices = prices(note);
        if prices.is_empty() {
            let has_percentage =
                note.text.contains('%') && note.has(CALLS) && !note.has("vat tax taxes asr acd");
            if has_percentage {
                return Some(Effect::Amount);
            }
            return is_condition(note).then_some(Effect::Condition);
        }
        let plain = match prices.as_slice() {
            [price] if is_definite(note) => plain_effect(note, price, deck),
            _ => None,
        };
        Some(plain.unwrap_or(Effect::Amount))
    }
}

/// The effect of a definite sentence with one price, if the deck's prices are surely wrong without it.
fn plain_effect(note: &Note, price: &str, deck: &Deck) -> Option<Effect> {
    let is_per_call = note.has("connect connecting connection")
        || note.has_phrase(&["per call", "each call", "every call"]);
    // A second number is a code, as in `Calls to 118`.
    let has_code = note.text.replacen(price, "", 1).contains(char::is_numeric);
    if is_per_call && !has_code && note.has("call calls") && note.has_only(PLAIN_SETUP) {
        return Some(Effect::Setup);
    }
    let codes = destination_codes(note);
    let has_rates = |code: &String| priced(deck).any(|rate| rate.prefix.starts_with(code.as_str()));
    let is_about_deck = if codes.is_empty() {
        note.has(CALLS)
    } else {
        codes.iter().any(has_rates)
    };
    if !is_about_deck || note.has_phrase(&["per call"]) || !is_understood(note) {
        return None;
    }
    let is_extra =
        note.has("extra additional more plus") || note.text.contains(&format!("+{price}"));
    let is_from_outside = is_from_outside(note);
    if is_extra && (is_from_outside || is_from_a_country(note)) {
        return Some(Effect::Surcharge);
    }
    if !is_extra && repeats_a_price(note, price, deck) {
        return None;
    }
    if is_from_outside {
        return Some(Effect::PriceByOrigin);
    }
    let is_for_some_times = note.has(TIMES) && !is_for_all_times(note);
    is_for_some_times.then_some(Effect::PriceByTime)
}

/// Whether it has no unknown word. That could limit it to calls which the deck does not price, as `toll-free` does.
fn is_understood(note: &Note) -> bool {
    let is_in_country = |at: usize| {
        (at.saturating_sub(NAME_WORDS_MAX - 1)..=at).any(|first| {
            (at..first + NAME_WORDS_MAX)
                .filter_map(|last| note.words.get(first..=last))
                .any(|name| countries::named(&name.concat()).is_some())
        })
    };
    note.words.iter().enumerate().all(|(at, word)| {
        [PLAIN_PRICE, CALLS, ORIGINS, TIMES]
            .iter()
            .any(|list| is_in(list, word))
            || cell::is_digits(word)
            || money::currency_word(word).is_some()
            || is_in_country(at)
    })
}

/// Whether it names times only to say that they make no difference, as `peak and off-peak` does.
fn is_for_all_times(note: &Note) -> bool {
    let peaks = note.words.iter().filter(|word| is_in("peak offpeak", word));
    peaks.count() > 1
        || note.has("same regardless")
        || note.has_phrase(&["all times", "including weekends"])
}

/// The numbers that look like prices: decimals below one, and those beside a currency.
fn prices(note: &Note) -> Vec<&str> {
    let is_money =
        |text: &str| money::common_currency(text).is_some() || money::names_hundredths(text);
    let parts: Vec<&str> = note.text.split_whitespace().collect();
    let mut prices = Vec::new();
    for (at, part) in parts.iter().enumerate() {
        let number = part.trim_matches(|c: char| !c.is_ascii_digit());
        let value = number.replace(',', ".").parse::<f64>().unwrap_or(0.0);
        if value <= 0.0 || part.contains('%') || parts.get(at + 1) == Some(&"%") {
            continue;
        }
        // `EUR, 4 decimals` has no price.
        let next = cell::words(parts.get(at + 1).copied().unwrap_or_default());
        if next.first().is_some_and(|word| is_in(OTHER_UNITS, word)) {
            continue;
        }
        let mut around = parts.iter().take(at + 2).skip(at.saturating_sub(1));
        let has_unit = around.any(|near| {
            is_money(near.trim_start_matches(|c: char| c.is_ascii_digit() || c == '.'))
        });
        // `January 2027 EUR` has a year.
        if value < 1.0 || (has_unit && value < PRICE_MAX) {
            prices.push(number);
        }
    }
    prices
}

/// Whether it states what calls cost, and neither a possibility, a limit, a change nor the price of something else.
fn is_definite(note: &Note) -> bool {
    // No tariff can price only the calls with a bad caller ID.
    let is_penalty =
        note.has("invalid valid missing manipulated") && note.has("cli") && !note.has("and or");
    !is_penalty
        && !note.is_possibility()
        && !note.has(INDEFINITE)
        && !note.has_phrase(&["up to", "from 0", "e g", "per hour", "per number"])
}

/// Whether it restricts the prices to some calls, or refuses calls.
fn is_condition(note: &Note) -> bool {
    let is_refusal = note.has("blocked barred")
        || note.has_phrase(&[
            "not allowed",
            "not permitted",
            "not supported",
            "not accepted",
        ]);
    let is_restriction = note.has("only")
        && note.has("price prices rate rates")
        && note.has("call calls traffic callers");
    let is_for_some = note.has("cost costs charged billed free double apply applies valid")
        && (note.has(TIMES)
            || is_from_outside(note)
            || (note.has(ORIGINS) && Side::of(&note.text).is_some()));
    (is_refusal || is_restriction || is_for_some)
        && (note.has(CALLS) || !destination_codes(note).is_empty())
}

/// Whether it is about callers outside the EEA or the EU, and not about such destinations.
fn is_from_outside(note: &Note) -> bool {
    let words: Vec<&str> = note
        .words
        .iter()
        .map(String::as_str)
        .filter(|word| !is_in("the a an of", word))
        .collect();
    words.windows(2).enumerate().any(|(at, two)| {
        if !matches!(two, ["outside" | "non", "eea" | "eu"]) {
            return false;
        }
        let before = words
            .iter()
            .take(at)
            .rfind(|word| is_in("to from", word) || is_in(ORIGINS, word));
        let is_before_origin = words.get(at + 2).is_some_and(|word| is_in(ORIGINS, word));
        is_before_origin || before.is_some_and(|word| *word != "to")
    })
}

fn is_from_a_country(note: &Note) -> bool {
    codes_behind(note, "from").next().is_some()
}

/// The calling codes of the countries that begin the note or follow `to`.
fn destination_codes(note: &Note) -> Vec<String> {
    leading_code(&note.words)
        .into_iter()
        .chain(codes_behind(note, "to"))
        .collect()
}

fn codes_behind(note: &Note, preposition: &str) -> impl Iterator<Item = String> {
    let parts = note.words.split(move |word| word == preposition);
    parts.skip(1).filter_map(leading_code)
}

/// The calling code of the country that the first words name.
fn leading_code(words: &[String]) -> Option<String> {
    let words = match words {
        [first, rest @ ..] if first == "the" => rest,
        _ => words,
    };
    // In `write to us`, that word is no country.
    let names = (1..=NAME_WORDS_MAX)
        .rev()
        .filter_map(|count| Some(words.get(..count)?.concat()));
    let country = names
        .filter(|name| name != "us")
        .find_map(|name| countries::named(&name))?;
    Some(format!("+{}", countries::calling_code(country)))
}

/// Whether the deck has this price for all calls, or for a destination that the note names.
fn repeats_a_price(note: &Note, price: &str, deck: &Deck) -> bool {
    let Some(price) = UnitPrice::parse(&price.replace(',', ".")) else {
        return false;
    };
    let mut equal = priced(deck)
        .filter(|rate| rate.per_minute == price)
        .take(COMPARED_MAX);
    priced(deck).all(|rate| rate.per_minute == price)
        || equal.any(|rate| note.has_phrase(&[cell::words(&rate.destination).join(" ").as_str()]))
}

fn priced(deck: &Deck) -> impl Iterator<Item = &Rate> {
    let entries = deck
        .entries
        .iter()
        .filter(|entry| !entry.is_removal() && !entry.rate.blocked);
    entries.map(|entry| &entry.rate)
}

const PRICE_MAX: f64 = 100.0;
/// Each note may be compared with the names of this many rates.
const COMPARED_MAX: usize = 500;
const CALLS: &str = "call calls caller callers traffic price prices rate rates origin origins destination destinations";
const ORIGINS: &str = "origin origins originated originating origination caller callers cli clis";
const TIMES: &str =
    "weekend weekends weekdays saturdays sundays peak offpeak night nights evening evenings";
const INDEFINITE: &str = "not no never can could might if unless example average maximum max cap capped was were previously \
    increase increased decrease decreased reduced included inclusive include includes waived support hotline helpdesk \
    inbound incoming sms noc exchange";
const OTHER_UNITS: &str = "decimal decimals digits percent seconds minutes hours days";
/// The further words of a note that gives some origins or times another price.
const PLAIN_PRICE: &str = "note a an the all of and from to at on in during outside non eea eu off cost costs is are will be charged \
    billed pay pays extra additional more plus per min minute cent cents ct mobile mobiles fixed landline landlines countries";
/// The words of a note that charges each call once.
const PLAIN_SETUP: &str = "note a an the all each every per call calls answered connected successful cost costs is are will be \
    charged billed incur incurs fee charge of to for on at connect connecting connection there cent cents ct";
