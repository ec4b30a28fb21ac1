//! The doubtful columns and notes that options have settled. A kept option settles only those of the earlier file.

use std::collections::BTreeSet;

use trunk::DeckOptions;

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

/// The name of a doubt in [`DeckOptions::values`]. No option has it.
pub(super) const NAME: &str = "settled";
