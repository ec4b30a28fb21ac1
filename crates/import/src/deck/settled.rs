//! The doubtful columns and notes that options have settled. A kept option settles only those of the earlier file.

use std::collections::BTreeSet;

use trunk::DeckOptions;

use super::notes::Note;
use crate::cell::{self, quoted};
use crate::reading::Reading;

/// The doubts of the tariff's last deck and of this one, each as a text that identifies it.
#[derive(Debug)]
pub(super) struct Settled {
    earlier: BTreeSet<String>,
    present: BTreeSet<String>,
}

impl Settled {
    pub(super) fn new(stored: Option<&DeckOptions>) -> Settled {
        let values = stored.into_iter().flat_map(|stored| &stored.values);
        let earlier = values
            .filter(|(name, _)| name == NAME)
            .map(|(_, doubt)| doubt.clone())
            .collect();
        Settled {
            earlier,
            present: BTreeSet::new(),
        }
    }

    /// Whether an option settles a doubt. `is_given`: it is an option of this import, and not a kept one.
    pub(super) fn settle(&mut self, doubt: String, is_given: bool) -> bool {
        if !is_given && !self.earlier.contains(&doubt) {
            return false;
        }
        self.present.insert(doubt);
        true
    }

    /// Adds this deck's doubts to the options that the tariff keeps.
    pub(super) fn store(self, kept: &mut DeckOptions) {
        for doubt in self.present {
            let value = (NAME.to_owned(), doubt);
            if !kept.values.contains(&value) {
                kept.values.push(value);
            }
        }
    }
}

/// The sheets and notes that `--ignore` leaves out. A later deck's note is recognised by its words, not by its line.
pub(super) struct Ignored<'a> {
    pub(super) given: Option<&'a str>,
    pub(super) settled: &'a mut Settled,
}

impl Ignored<'_> {
    pub(super) fn has_sheet(&mut self, name: &str, reading: &mut Reading) -> bool {
        let key = format!("ignored sheet {}", cell::words(name).join(" "));
        self.has(name, key, &format!("the sheet {}", quoted(name)), reading)
    }

    pub(super) fn has_note(&mut self, note: &Note, reading: &mut Reading) -> bool {
        self.has(
            &note.address(),
            format!("ignored {}", note.key()),
            &note.place(),
            reading,
        )
    }

    fn has(&mut self, address: &str, key: String, place: &str, reading: &mut Reading) -> bool {
        // A sheet's name may contain the comma.
        let enclosed = |text: &str| format!(",{},", text.trim().to_lowercase());
        let is_given = self
            .given
            .is_some_and(|list| enclosed(list).contains(&enclosed(address)));
        let is_ignored = self.settled.settle(key, is_given);
        if is_ignored {
            let source = if is_given {
                "--ignore"
            } else {
                "--ignore of the tariff's last import"
            };
            reading.assume("ignored", place, source);
        }
        is_ignored
    }
}

/// The option that leaves a sheet or a note out, as a shell takes it.
pub(super) fn ignore_option(address: &str) -> String {
    if cell::is_digits(address) {
        return format!("--ignore {address}");
    }
    format!("--ignore '{}'", address.replace('\'', r"'\''"))
}

/// The name of a doubt in [`DeckOptions::values`]. No option has it.
pub(super) const NAME: &str = "settled";
