//! CDRs that too few nodes have on disk.

use std::collections::BTreeMap;
use std::sync::Arc;

use record::Cdr;
use trunk::Price;

use crate::model::skipped::Skipped;

/// CDRs by their `seq`.
#[derive(Clone, Debug, Default)]
pub(super) struct Cdrs {
    made: u64,
    kept: BTreeMap<u64, Arc<Cdr>>,
}

impl Cdrs {
    /// An empty table for a snapshot whose last CDR has the number `made`.
    pub(super) fn restored(made: u64) -> Cdrs {
        Cdrs {
            made,
            kept: BTreeMap::new(),
        }
    }

    /// Inserts a CDR from a snapshot.
    pub(super) fn restore(&mut self, number: u64, cdr: Arc<Cdr>) {
        self.kept.insert(number, cdr);
    }

    /// Sets the price of a CDR from a snapshot; `None` if there is no such record.
    pub(super) fn price(&mut self, number: u64, price: Box<Price>) -> Option<()> {
        Arc::make_mut(self.kept.get_mut(&number)?).price = Some(price);
        Some(())
    }

    /// Appends a new CDR, and returns its number.
    pub(super) fn keep(&mut self, cdr: Arc<Cdr>, skipped: &Skipped) -> u64 {
        self.made = skipped.next_after(self.made);
        self.kept.insert(self.made, cdr);
        self.made
    }

    /// Drops the CDRs up to a number.
    pub(super) fn release(&mut self, up_to: u64) {
        while let Some(first) = self
            .kept
            .first_entry()
            .filter(|first| *first.key() <= up_to)
        {
            first.remove();
        }
    }

    pub(super) fn made(&self) -> u64 {
        self.made
    }

    pub(super) fn iter(&self) -> impl ExactSizeIterator<Item = (u64, &Arc<Cdr>)> {
        self.kept.iter().map(|(number, cdr)| (*number, cdr))
    }

    pub(super) fn from(&self, number: u64) -> impl Iterator<Item = (u64, &Arc<Cdr>)> {
        self.kept
            .range(number..)
            .map(|(number, cdr)| (*number, cdr))
    }
}
