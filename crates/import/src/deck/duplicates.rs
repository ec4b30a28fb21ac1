//! Rows for the same prefix, origin and start: equal ones are merged, and others need the user's choice.

use std::collections::BTreeMap;

use super::{Entry, EntryKind, origins, terms};
use crate::error::{OptionError, RowError};
use crate::options::{self, RateOptions};
use crate::reading::Reading;

/// Which of two rows applies.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Keep {
    First,
    Last,
    Highest,
    Lowest,
}

impl Keep {
    pub(super) fn given(options: &RateOptions) -> Result<Option<Keep>, OptionError> {
        let words = [
            ("first", Keep::First),
            ("last", Keep::Last),
            ("highest", Keep::Highest),
            ("lowest", Keep::Lowest),
        ];
        options::choice("--duplicates", options.duplicates.as_deref(), &words)
    }
}

/// Leaves each origin of a prefix and start to one entry. The order of the entries stays.
pub(super) fn resolve(entries: &mut Vec<Entry>, keep: Option<Keep>, reading: &mut Reading) {
    let key = |at: &usize| {
        let entry = &entries[*at];
        (
            entry.rate.prefix.as_str(),
            entry.rate.incoming,
            entry.rate.band.as_ref(),
            entry.rate.effective_from,
            entry.is_removal(),
        )
    };
    let mut order: Vec<usize> = (0..entries.len()).collect();
    order.sort_by_key(key);
    // The origins that each entry loses, and one conflict of each line.
    let mut lost = BTreeMap::<usize, Vec<String>>::new();
    let mut conflicts = BTreeMap::new();
    for group in order
        .chunk_by(|a, b| key(a) == key(b))
        .filter(|group| group.len() > 1)
    {
        let mut holders: BTreeMap<&str, usize> = BTreeMap::new();
        for (at, origin) in group
            .iter()
            .flat_map(|at| origins(&entries[*at].rate).map(move |origin| (*at, origin)))
        {
            let holder = holders.entry(origin).or_insert(at);
            if *holder == at {
                continue;
            }
            let first = &entries[*holder];
            let second = &entries[at];
            let second_wins = second_wins(first, second, keep).unwrap_or_else(|| {
                conflicts
                    .entry(second.line)
                    .or_insert_with(|| conflict(first, origin));
                false
            });
            let loser = if second_wins {
                std::mem::replace(holder, at)
            } else {
                at
            };
            lost.entry(loser).or_default().push(origin.to_owned());
        }
    }
    for (line, why) in &conflicts {
        reading.refuse(*line, why);
    }
    let mut indexes = 0..;
    entries.retain_mut(|entry| {
        let Some(lost) = indexes.next().and_then(|at| lost.get(&at)) else {
            return true;
        };
        let lost: std::collections::BTreeSet<&String> = lost.iter().collect();
        entry.rate.origins.retain(|origin| !lost.contains(origin));
        !entry.rate.origins.is_empty()
    });
}

/// `None` if nothing decides.
fn second_wins(first: &Entry, second: &Entry, keep: Option<Keep>) -> Option<bool> {
    let price = |entry: &Entry| (entry.rate.blocked, entry.rate.per_minute, entry.rate.setup);
    match keep {
        _ if first.kind != second.kind && !first.is_removal() => {
            Some(second.kind == EntryKind::Local)
        }
        _ if first.is_removal() || terms(&first.rate) == terms(&second.rate) => Some(false),
        Some(Keep::First) => Some(false),
        Some(Keep::Last) => Some(true),
        Some(Keep::Highest) => Some(price(second) > price(first)),
        Some(Keep::Lowest) => Some(price(second) < price(first)),
        None => None,
    }
}

fn conflict(first: &Entry, origin: &str) -> RowError {
    let from = if origin.is_empty() {
        String::new()
    } else {
        format!(" from {origin}")
    };
    RowError::DuplicateRate {
        prefix: first.rate.prefix.to_string(),
        from,
        line: first.line,
    }
}
