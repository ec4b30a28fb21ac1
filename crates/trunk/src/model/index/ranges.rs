//! Numbers that stand for more than one: blocks, and numbers with extension digits.

use std::sync::Arc;

use imbl::{OrdMap, OrdSet};

use crate::model::resource::Number;
use crate::model::resources::ApplyError;
use crate::value::name::Name;
use crate::value::table::Table;

/// The index of blocks. No E.164 number begins with 0, so its value also determines its length.
#[derive(Debug, Clone, Default)]
pub(crate) struct Ranges {
    /// The last value and the name of each block, by its first value.
    blocks: OrdMap<u64, (u64, Name)>,
    /// The names of blocks, by trunk.
    of_trunks: OrdSet<(Name, Name)>,
    /// Blocks that were added since the last check.
    unchecked: OrdSet<u64>,
    /// The count of numbers with extension digits.
    extended: usize,
}

impl Ranges {
    pub(super) fn add(&mut self, number: &Number) {
        self.extended += usize::from(number.extension_digits > 0);
        if let Some((first, last)) = span(number) {
            self.blocks.insert(first, (last, number.e164.clone()));
            self.unchecked.insert(first);
            if let Some(trunk) = &number.trunk {
                self.of_trunks.insert((trunk.clone(), number.e164.clone()));
            }
        }
    }

    pub(super) fn remove(&mut self, number: &Number) {
        self.extended -= usize::from(number.extension_digits > 0);
        if let Some((first, _)) = span(number) {
            self.blocks.remove(&first);
            self.unchecked.remove(&first);
            if let Some(trunk) = &number.trunk {
                self.of_trunks.remove(&(trunk.clone(), number.e164.clone()));
            }
        }
    }

    /// Refuses blocks that overlap.
    pub(crate) fn check(&self) -> Result<(), ApplyError> {
        for first in &self.unchecked {
            let before = self.blocks.range(..*first).next_back();
            let mut from = self.blocks.range(*first..);
            let own = from.next();
            let after = from.next();
            for ((_, (last, low)), (next, (_, high))) in
                [before.zip(own), own.zip(after)].into_iter().flatten()
            {
                if last >= next {
                    return Err(ApplyError::BlocksOverlap {
                        first: low.clone(),
                        second: high.clone(),
                    });
                }
            }
        }
        Ok(())
    }

    pub(super) fn clear_pending(&mut self) {
        self.unchecked.clear();
    }

    /// The block that has this number; else the longest number that it extends by no more than `extension_digits`.
    pub(crate) fn find<'a>(
        &self,
        numbers: &'a Table<Number>,
        e164: &str,
    ) -> Option<&'a Arc<Number>> {
        if self.blocks.is_empty() && self.extended == 0 {
            return None;
        }
        let whole = value(e164)?;
        let most = if self.extended == 0 {
            0
        } else {
            Number::EXTENSION_DIGITS_MAX
        };
        (0..=most).find_map(|extension| {
            let base = e164.get(..e164.len().checked_sub(extension.into())?)?;
            let block = || numbers.get(self.block(whole / 10u64.pow(extension.into()))?);
            numbers
                .get(base)
                .or_else(block)
                .filter(|number| number.extension_digits >= extension)
        })
    }

    /// The count of numbers in a trunk's blocks that have no entry of their own.
    pub(crate) fn count_within(&self, numbers: &Table<Number>, trunk: &Name) -> usize {
        let own = self
            .of_trunks
            .range((trunk.clone(), Name::least())..)
            .take_while(|(owner, _)| owner == trunk);
        let within = |block: &Arc<Number>| {
            let last = block.last.as_ref().filter(|last| **last >= block.e164)?;
            let entries = numbers
                .range(block.e164.clone()..=last.clone())
                .filter(|(e164, _)| e164.len() == last.len());
            usize::try_from(block.count())
                .ok()?
                .checked_sub(entries.count())
        };
        own.filter_map(|(_, block)| within(numbers.get(block)?))
            .sum()
    }

    /// The blocks that have the lowest number of some length with this prefix.
    pub(crate) fn reaching_into(&self, prefix: &str) -> impl Iterator<Item = &Name> {
        let lowest = std::iter::successors(value(prefix), |low| low.checked_mul(10));
        lowest.filter_map(|low| self.block(low))
    }

    fn block(&self, value: u64) -> Option<&Name> {
        let (_, (last, name)) = self.blocks.range(..=value).next_back()?;
        (value <= *last).then_some(name)
    }
}

/// The first and the last value of a block.
pub(crate) fn span(number: &Number) -> Option<(u64, u64)> {
    let last = value(number.last.as_ref()?)?;
    Some((value(&number.e164)?, last))
}

fn value(e164: &str) -> Option<u64> {
    let digits = e164
        .strip_prefix('+')
        .filter(|digits| digits.len() <= 15 && !digits.starts_with(['0', '+']))?;
    digits.parse().ok()
}
