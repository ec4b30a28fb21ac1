//! Finds the column of prices or of prefixes under a heading that is not listed, by its words and its values.

use super::headings::PREFIX_ROLES;
use super::headless;
use crate::cell::{self, is_in};
use crate::money;
use crate::table::Table;

/// Gives a missing role to a column that fits it.
pub(super) fn infer_roles(table: &mut Table) {
    if table.column("per_minute").is_none() {
        infer_price(table);
    }
    if PREFIX_ROLES.iter().all(|role| table.column(role).is_none()) {
        infer_prefix(table);
    }
}

/// Takes the first. Any other that differs from it stays unused, which stops the import.
fn infer_price(table: &mut Table) {
    let is_price = |at: &usize| is_made_of(table.heading(*at), PRICE_WORDS, PRICE_QUALIFIERS);
    if let Some(at) = headless::decimal_columns(table).into_iter().find(is_price) {
        table.set(at, Some("per_minute"));
    }
}

fn infer_prefix(table: &mut Table) {
    let is_prefix = |text: &str| {
        let digits = text.trim_start_matches('+').trim_start_matches("00");
        cell::is_digits(digits) && trunk::calling_code_of(digits).is_some()
    };
    let mut columns = table.unused();
    columns.retain(|at| {
        is_made_of(table.heading(*at), PREFIX_WORDS, PREFIX_QUALIFIERS)
            && table.most_values_are(*at, is_prefix)
    });
    if let [at] = columns.as_slice() {
        table.set(*at, Some("prefix"));
    }
}

/// Whether a heading has one of `nouns`, and otherwise only currencies and words that don't change its meaning.
fn is_made_of(heading: &str, nouns: &str, qualifiers: &str) -> bool {
    let words = cell::words(heading);
    let is_known = |word: &String| {
        is_in(nouns, word) || is_in(qualifiers, word) || money::currency_word(word).is_some()
    };
    words.iter().any(|word| is_in(nouns, word)) && words.iter().all(is_known)
}

const PRICE_WORDS: &str =
    "rate rates price prices pricing cost tariff peak day daytime evening night weekend offpeak";
const PRICE_QUALIFIERS: &str = "min minute per in net off new your our voice outbound outgoing termination standard std \
    wholesale retail premium customer vendor supplier carrier selling buying";
const PREFIX_WORDS: &str = "prefix prefixes code codes";
const PREFIX_QUALIFIERS: &str = "called party dialed dialled dial dialing dialling destination phone telephone number \
    international intl full e164";
