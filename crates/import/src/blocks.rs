//! Blocked rates that were not imported from a deck. An import keeps them, and unblocks no call that they reject.

use std::collections::BTreeMap;

use machine::WallTime;
use trunk::{Charged, Rate, Rated, Tariff};

use crate::copies::Copies;
use crate::deck::origins;

/// The hand-made blocks of a tariff.
pub(crate) struct Blocks<'a> {
    /// `None` if it has none.
    tariff: Option<&'a Tariff>,
    /// The file may replace these.
    copies: &'a Copies,
    now: WallTime,
}

impl<'a> Blocks<'a> {
    pub(crate) fn of(tariff: Option<&'a Tariff>, copies: &'a Copies, now: WallTime) -> Blocks<'a> {
        Blocks {
            tariff: tariff.filter(|tariff| tariff.rates.iter().any(is_hand_made)),
            copies,
            now,
        }
    }

    /// Whether an old rate is a hand-made block that refuses calls, now or from its start.
    pub(crate) fn contains(&self, old: &Rate) -> bool {
        is_hand_made(old) && origins(old).any(|origin| self.over(old, origin) == Some(old))
    }

    /// The hand-made block that a deck's rate only repeats.
    pub(crate) fn repeated_by(&self, rate: &Rate) -> Option<&'a Rate> {
        let old = self.tariff?.rates.same(rate)?;
        (self.contains(old)
            && *old
                == Rate {
                    imported: false,
                    ..rate.clone()
                })
        .then_some(old)
    }

    /// The remainder of a deck's rate: the origins that are not blocked, and the time after a block's end. `None` if no
    /// block concerns it. `is_superseded` says whether the deck has a later rate for an origin at a time.
    pub(crate) fn remainder(
        &self,
        rate: &Rate,
        is_superseded: impl Fn(&str, WallTime) -> bool,
    ) -> Option<Vec<Rate>> {
        let is_stored = self.tariff?.rates.same(rate) == Some(rate);
        if is_stored || origins(rate).all(|origin| self.over(rate, origin).is_none()) {
            return None;
        }
        let mut starts: BTreeMap<Option<WallTime>, Vec<String>> = BTreeMap::new();
        for origin in origins(rate) {
            let outlasts = |end| {
                rate.effective_until.is_none_or(|until| until > end) && !is_superseded(origin, end)
            };
            let start = match self.end_of_blocks(rate, origin) {
                _ if self.over(rate, origin).is_none() => rate.effective_from,
                Some(end) if outlasts(end) => Some(end),
                _ => continue,
            };
            let listed = starts.entry(start).or_default();
            if !origin.is_empty() {
                listed.push(origin.to_owned());
            }
        }
        Some(
            starts
                .into_iter()
                .map(|(effective_from, origins)| {
                    rate.with_origins(origins).with_start(effective_from)
                })
                .collect(),
        )
    }

    /// The block that refuses a rate's calls from an origin when the rate would begin.
    pub(crate) fn over(&self, rate: &Rate, origin: &str) -> Option<&'a Rate> {
        self.at(
            rate,
            origin,
            rate.effective_from
                .map_or(self.now, |from| from.max(self.now)),
        )
    }

    /// When that block and those that follow it end; `None`: never.
    fn end_of_blocks(&self, rate: &Rate, origin: &str) -> Option<WallTime> {
        let mut end = self.over(rate, origin)?.effective_until?;
        while let Some(next) = self.at(rate, origin, end) {
            end = next.effective_until?;
        }
        Some(end)
    }

    fn at(&self, rate: &Rate, origin: &str, time: WallTime) -> Option<&'a Rate> {
        let tariff = self.tariff?;
        // A look-up takes a caller and no name, and sees no schedule.
        if rate.band.is_some() || trunk::is_origin_name(origin) {
            let is_same_block = |old: &&Rate| {
                is_hand_made(old)
                    && !self.copies.contains(old)
                    && old.band == rate.band
                    && origins(old).any(|listed| listed == origin)
                    && old.effective_from <= Some(time)
                    && old.effective_until.is_none_or(|end| time < end)
            };
            if let Some(block) = tariff
                .rates
                .of_prefix(&rate.prefix, rate.incoming)
                .find(is_same_block)
            {
                return Some(block);
            }
        }
        match tariff.rate(Rated::outgoing(&rate.prefix, origin, time)) {
            Charged::Blocked(block)
                if is_hand_made(block) && !self.copies.contains(block) && !rate.incoming =>
            {
                Some(block)
            }
            _ => None,
        }
    }
}

pub(crate) fn is_hand_made(rate: &Rate) -> bool {
    rate.blocked && !rate.imported
}
