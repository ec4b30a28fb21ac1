//! A file that would remove the tariff's other rates, although it may be an amendment or incomplete.

use std::collections::BTreeSet;

use trunk::Tariff;

use super::assumptions::text;
use super::notes::{Note, Notes};
use super::{Deck, Target, is_dialled_form};
use crate::blocks::is_hand_made;
use crate::error::ReadError;
use crate::options::RateOptions;
use crate::reading::Reading;

/// Warns if most prefixes would go. Stops if the file also calls itself an amendment, or says that other codes stay.
pub(super) fn check(
    deck: &Deck,
    notes: &Notes,
    given: &RateOptions,
    target: Target<'_>,
    reading: &mut Reading,
) -> Result<(), ReadError> {
    let Some(tariff) = target.tariff else {
        return Ok(());
    };
    if given.amend {
        warn_of_lost_increments(deck, tariff, reading);
        return Ok(());
    }
    let listed: BTreeSet<&str> = deck
        .entries
        .iter()
        .map(|entry| entry.rate.prefix.as_str())
        .collect();
    let directions: BTreeSet<bool> = deck
        .entries
        .iter()
        .map(|entry| entry.rate.incoming)
        .collect();
    let old: BTreeSet<&str> = tariff
        .rates
        .iter()
        .filter(|rate| {
            directions.contains(&rate.incoming)
                && !is_hand_made(rate)
                && !is_dialled_form(&rate.prefix)
        })
        .filter(|rate| rate.effective_until.is_none_or(|end| end > target.now))
        .map(|rate| rate.prefix.as_str())
        .collect();
    let removed = old
        .difference(&listed)
        .filter(|prefix| !deck.skipped.contains(**prefix))
        .count();
    if removed == 0 {
        return Ok(());
    }
    let all = old.len();
    let is_most = removed * 2 > all;
    let title = notes.iter().find(|note| is_title_of_amendment(note));
    let claim = match notes.iter().find(|note| says_that_others_stay(note)) {
        None if is_most => title,
        other => other,
    };
    if let Some(note) = claim
        // A whole deck may say `other rates are unchanged` of its unmarked rows.
        && (is_most || note.has("not unlisted"))
        && !given.replace
        && !notes.iter().any(calls_it_whole)
    {
        return Err(ReadError::MayBeAmendment {
            note: note.describe(),
            removed,
            all,
        });
    }
    if is_most || title.or(claim).is_some() {
        reading.warn(&format!(
            "the deck removes {removed} of the tariff's {all} prefixes: check that the file is complete, or keep them with --amend"
        ));
    }
    Ok(())
}

/// A carrier may state its increments only on the cover of the whole deck.
fn warn_of_lost_increments(deck: &Deck, tariff: &Tariff, reading: &mut Reading) {
    for entry in &deck.entries {
        let rate = &entry.rate;
        if rate.increments.is_some() || rate.blocked || entry.is_removal() {
            continue;
        }
        let old = tariff.rates.get(&rate.prefix, rate.incoming);
        if let Some(pair) = old.and_then(|old| old.increments)
            && pair != tariff.increments
        {
            reading.warn(&format!(
                "prefixes such as {} had the increments {}, and now get the tariff's: keep them with --increments",
                rate.prefix,
                text(pair)
            ));
            return;
        }
    }
}

fn is_title_of_amendment(note: &Note) -> bool {
    let is_partial = note.has("amendment partial anderungsmitteilung avenant")
        || note.has_phrase(&[
            "changes only",
            "only changes",
            "only changed",
            "only the changed",
        ]);
    // Terms of a contract use these words too.
    is_partial
        && !note.has("subject any reserve reserves agreement contract payment payments")
        && !note.has_phrase(&["partial minute", "partial minutes"])
        && !note.is_possibility()
}

fn says_that_others_stay(note: &Note) -> bool {
    let are_others = note.has("unlisted")
        || note.has_phrase(&[
            "not listed",
            "not included",
            "not mentioned",
            "not shown",
            "other codes",
            "other rates",
            "other prices",
            "other destinations",
            "other prefixes",
            "ubrigen preise",
            "anderen preise",
            "ubrigen ziele",
        ]);
    are_others
        && note.has("unchanged unaffected same keep unverandert")
        && !note.has("terms conditions blocked")
}

fn calls_it_whole(note: &Note) -> bool {
    note.has_phrase(&[
        "full rate",
        "full deck",
        "full a z",
        "full price list",
        "full replacement",
        "complete price list",
        "replaces all",
    ]) && !note.has("not no last request partial unchanged")
}
