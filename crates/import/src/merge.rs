//! A deck and a tariff become the new tariff. An old rate stays in force until the deck's rate for its calls begins.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Bound;

use machine::WallTime;
use serde::{Deserialize, Serialize};
use trunk::{Imports, Name, Rate, RateHistory, Rates, SmolStr, Tariff};
use utoipa::ToSchema;

use crate::blocks::{Blocks, is_hand_made};
use crate::copies::Copies;
use crate::deck::{Deck, Entry, EntryKind, Export, is_dialled_form, origins};
use crate::error::MergeError;
use crate::options::RateOptions;
use crate::{export, money};

/// What an import does to a tariff. Each rate of the deck is compared with the one that applied before it.
#[derive(Debug, Clone, Default, Serialize, Deserialize, ToSchema)]
pub struct RateChanges {
    /// The tariff's currency
    pub currency: String,
    /// The number of the tariff's rates afterwards
    pub rates: usize,
    /// Rates for prefixes and origins that had none
    pub new: usize,
    /// Rates with a higher price
    pub dearer: usize,
    /// Rates with a lower price
    pub cheaper: usize,
    /// Rates that block a prefix that was not blocked
    pub blocked: usize,
    /// Rates that differ in something else, such as increments or the name
    pub changed: usize,
    /// Rates that are as they were
    pub unchanged: usize,
    /// Old rates that end without a successor
    pub removed: usize,
    /// The deck's rates that begin in the future
    pub scheduled: usize,
    /// When the first of those begins
    pub first_scheduled: Option<String>,
    /// The first ten changes of each kind
    pub examples: Vec<RateChange>,
    /// Likely surprises
    pub warnings: Vec<String>,
    /// Old rates that stay: hand-made blocks, and the rates of a direction or in dialled form if a replacing deck has none
    pub kept: usize,
    /// The deck's prices that a hand-made block keeps out or delays
    pub withheld: usize,
}

/// The change of one rate.
#[derive(Debug, Clone, Serialize, Deserialize, ToSchema)]
pub struct RateChange {
    /// new, dearer, cheaper, blocked, changed, removed, kept or withheld
    pub change: String,
    /// Its prefix
    pub prefix: String,
    /// Its destination's name
    pub destination: String,
    /// The number of its origins
    pub origins: usize,
    /// The price of a minute before, or `blocked`
    pub old: Option<String>,
    /// The same afterwards
    pub new: Option<String>,
    /// When it takes effect; absent: at once
    pub effective: Option<String>,
    /// The schedule of its time band; absent: all other times
    pub band: Option<String>,
}

/// The tariff after the import of a deck at the time `now`.
///
/// # Errors
/// The currency is unknown or not the tariff's, or a prefix would have too many rates.
pub fn merge(
    old: Option<&Tariff>,
    deck: &Deck,
    options: &RateOptions,
    now: WallTime,
) -> Result<(Tariff, RateChanges), MergeError> {
    let name = Name::new(&options.tariff).map_err(|why| MergeError::InvalidName {
        name: crate::cell::quoted(&options.tariff),
        reason: why.to_string(),
    })?;
    let mut tariff = old.cloned().unwrap_or_else(|| Tariff {
        name,
        ..Tariff::default()
    });
    let before = std::mem::take(&mut tariff.rates);
    let copies = Copies::of(old, deck);
    let merger = Merger::new(old, deck, &copies, options, now);
    let mut changes = RateChanges::default();
    let mut rates = Vec::with_capacity(deck.entries.len());
    for rate in before.counted() {
        merger.keep(rate, &mut rates, &mut changes);
    }
    tariff.currency = currency(
        old,
        deck,
        options.currency.is_some() && rates.iter().all(|rate| rate.blocked),
    )?;
    if let Some(increments) = deck
        .increments
        .filter(|increments| *increments != tariff.increments)
    {
        for kept in &mut rates {
            kept.increments = kept.increments.or(Some(tariff.increments));
        }
        tariff.increments = increments;
    }
    let mut uncovered = 0;
    let mut has_plain = false;
    let mut kept_blocks: BTreeSet<SmolStr> = before
        .iter()
        .filter(|rate| merger.is_protected_block(rate))
        .map(|block| block.prefix.clone())
        .collect();
    for mut rate in deck
        .entries
        .iter()
        .filter_map(|entry| merger.rate(entry, &before))
    {
        // An export of release 0.3 does not say which of its blocks are hand-made.
        if deck.export.is_some() && !options.unblock && before.same(&rate).is_some_and(is_hand_made)
        {
            rate.imported = false;
        }
        for rate in merger.outside_blocks(rate, &mut changes, &mut kept_blocks) {
            let replaced = predecessor(&before, &rate, now);
            changes.count(replaced, &rate, now);
            if merger.is_first_and_later(&rate) && in_force(&before, &rate, now).is_none() {
                uncovered += 1;
            }
            has_plain |= rate.increments.is_none() && !rate.blocked;
            rates.push(rate);
        }
    }
    if !kept_blocks.is_empty() {
        changes
            .warnings
            .push(kept_blocks_warning(&kept_blocks, changes.withheld));
    }
    if old.is_some() {
        changes
            .warnings
            .extend(export_warning(deck, options, changes.kept));
        changes.warnings.extend(copies.warning());
        changes.warnings.extend(base_warning(&tariff));
    }
    if uncovered > 0 {
        changes.warnings.push(format!(
            "{uncovered} rate(s) begin in the future, and their prefixes have no rate until then"
        ));
    }
    if has_plain && old.is_none() && deck.increments.is_none() {
        changes.warnings.push(
            "rates without increments are charged by the second: --increments sets others"
                .to_owned(),
        );
    }
    add_bands(&mut tariff, deck);
    tariff.rates = rates.into();
    merger.check_rates_per_prefix(&tariff.rates)?;
    let imports = merger.imports(old, &tariff);
    // `None` would keep what the stored tariff has.
    if tariff.imports.is_some() || imports != Imports::default() {
        tariff.imports = Some(Box::new(imports));
    }
    changes.currency = tariff.currency.clone();
    changes.rates = tariff.rates.len();
    changes.first_scheduled = merger.first_scheduled().map(export::time);
    Ok((tariff, changes))
}

/// The tariff's own bands keep their order.
fn add_bands(tariff: &mut Tariff, deck: &Deck) {
    for band in &deck.bands {
        if !tariff.bands.contains(band) {
            tariff.bands.push(band.clone());
        }
    }
}

/// A deck for a tariff with a base is more often meant for that base.
fn base_warning(tariff: &Tariff) -> Option<String> {
    let base = tariff.base.as_ref()?;
    Some(format!(
        "these rates become the tariff's own: they get no margin, and no longer follow its base {base}"
    ))
}

/// Explains how an export is taken that may not be the tariff's own. `kept` counts the old rates that stay.
fn export_warning(deck: &Deck, options: &RateOptions, kept: usize) -> Option<String> {
    if options.unblock {
        return None;
    }
    match deck.export? {
        Export::Unnamed => Some(
            "this export names no tariff in a column `exported_tariff`, so it counts as this tariff's own and can lift \
             hand-made blocks: check them, or export it again".to_owned(),
        ),
        Export::Other if kept > 0 && !options.amend => Some(format!(
            "the export of another tariff is read as a deck, so {kept} old rate(s) stay: --unblock replaces all"
        )),
        Export::Own | Export::Other => None,
    }
}

/// Names the blocks that stay although the deck would replace or remove them.
fn kept_blocks_warning(prefixes: &BTreeSet<SmolStr>, withheld: usize) -> String {
    let listed: Vec<&str> = prefixes
        .iter()
        .take(EXAMPLES_MAX)
        .map(SmolStr::as_str)
        .collect();
    let more = match prefixes.len() - listed.len() {
        0 => String::new(),
        count => format!(" and {count} more"),
    };
    let prices = match withheld {
        0 => String::new(),
        count => format!(", so {count} price(s) of the deck are withheld"),
    };
    format!(
        "calls to {}{more} stay blocked by hand-made blocks (without `imported = true`){prices}: remove those blocks, or lift \
         all with --unblock",
        listed.join(", ")
    )
}

/// `may_change`: the user has named the currency, and no old price stays.
fn currency(old: Option<&Tariff>, deck: &Deck, may_change: bool) -> Result<String, MergeError> {
    match (
        deck.currency.as_deref(),
        old.map(|tariff| tariff.currency.as_str())
            .filter(|currency| !currency.is_empty()),
    ) {
        (Some(named), Some(old)) if money::is_compatible(named, old) => Ok(old.to_owned()),
        (Some(named), Some(old)) if !may_change => Err(MergeError::OtherCurrency {
            deck: named.to_owned(),
            tariff: old.to_owned(),
        }),
        (None, Some(old)) => Ok(old.to_owned()),
        (Some("$"), _) => Err(MergeError::AmbiguousDollar),
        (Some(named), _) => Ok(named.to_owned()),
        (None, None) => Err(MergeError::NoCurrency),
    }
}

struct Merger<'a> {
    deck: &'a Deck,
    blocks: Blocks<'a>,
    copies: &'a Copies,
    /// The entries of each direction and prefix.
    listed: BTreeMap<(bool, &'a str), Vec<&'a Entry>>,
    /// The directions in which the deck has a prefix in dialled form.
    dialled_directions: BTreeSet<bool>,
    /// When the deck begins; `None`: at once.
    start: Option<WallTime>,
    amends: bool,
    /// Whether the file stands for the whole tariff, with its hand-made blocks and both directions.
    replaces_all_kinds: bool,
    now: WallTime,
}

/// The outcome for an old rate for one origin.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Outcome {
    Stays,
    /// A rate of the deck follows it at this time; `None`: at once.
    Replaced(Option<WallTime>),
    Removed(Option<WallTime>),
}

impl<'a> Merger<'a> {
    fn new(
        old: Option<&'a Tariff>,
        deck: &'a Deck,
        copies: &'a Copies,
        options: &RateOptions,
        now: WallTime,
    ) -> Merger<'a> {
        let replaces_all_kinds = match deck.export {
            Some(Export::Own | Export::Unnamed) => true,
            Some(Export::Other) => options.unblock,
            None => false,
        };
        let keeps_blocks = !options.unblock && !replaces_all_kinds;
        let blocks = Blocks::of(if keeps_blocks { old } else { None }, copies, now);
        let mut listed: BTreeMap<(bool, &str), Vec<&Entry>> = BTreeMap::new();
        for entry in &deck.entries {
            let key = (entry.rate.incoming, entry.rate.prefix.as_str());
            listed.entry(key).or_default().push(entry);
        }
        let start = deck.start();
        let dialled_directions = listed
            .keys()
            .filter(|(_, prefix)| is_dialled_form(prefix))
            .map(|(incoming, _)| *incoming)
            .collect();
        Merger {
            deck,
            blocks,
            copies,
            listed,
            dialled_directions,
            start,
            amends: options.amend,
            replaces_all_kinds,
            now,
        }
    }

    /// What the new tariff stores for later imports.
    fn imports(&self, old: Option<&Tariff>, new: &Tariff) -> Imports {
        let is_taken = |rate: &Rate| {
            let mut entries = self.entries(rate, origins(rate).next().unwrap_or_default());
            // A block that the file only repeats stays the tariff's own.
            entries.any(|entry| entry.rate == *rate) && !self.blocks.contains(rate)
        };
        Imports {
            options: self.deck.options.decks.clone(),
            amendment_options: self.deck.options.amendments.clone(),
            history: old
                .map(|old| RateHistory::after_import(old, new, self.now))
                .unwrap_or_default(),
            copies: self
                .copies
                .after_import(old, self.deck, &new.rates, is_taken),
            derived_prefixes: self.derived_prefixes(old),
        }
    }

    fn derived_prefixes(&self, old: Option<&Tariff>) -> Option<Vec<String>> {
        let mut all: BTreeSet<&str> = self
            .deck
            .derived_prefixes
            .iter()
            .map(SmolStr::as_str)
            .collect();
        for prefix in old.into_iter().flat_map(Tariff::derived_prefixes) {
            // A row of the carrier gives the prefix a price of its own. The tariff's export has rows for all.
            let stays = if self.listed.contains_key(&(false, prefix.as_str())) {
                self.deck.export == Some(Export::Own)
            } else {
                self.amends
            };
            if stays {
                all.insert(prefix);
            }
        }
        let all: Vec<String> = all
            .into_iter()
            .take(DERIVED_MAX)
            .map(str::to_owned)
            .collect();
        (!all.is_empty()).then_some(all)
    }

    /// The deck's entries for the prefix and band of a rate, and one origin.
    fn entries<'s>(
        &'s self,
        rate: &'s Rate,
        origin: &'s str,
    ) -> impl Iterator<Item = &'s Entry> + Clone {
        let listed: &BTreeMap<(bool, &str), Vec<&Entry>> = &self.listed;
        let all = listed
            .get(&(rate.incoming, rate.prefix.as_str()))
            .into_iter()
            .flatten();
        all.copied()
            .filter(move |entry| entry.has_origin(origin) && entry.rate.band == rate.band)
    }

    /// Appends what stays of an old rate.
    fn keep(&self, old: &Rate, rates: &mut Vec<Rate>, changes: &mut RateChanges) {
        let is_block = self.blocks.contains(old);
        if is_block && self.repeats(old) {
            return;
        }
        if is_block || !(self.amends || self.replaces_kind_of(old) || self.is_expired(old)) {
            changes.kept += 1;
            changes.add_example("kept", changes.kept, Some(old), Some(old), None);
            rates.push(old.clone());
            return;
        }
        let mut outcomes: BTreeMap<Outcome, Vec<String>> = BTreeMap::new();
        let mut unlisted = None;
        for origin in origins(old) {
            let outcome = self
                .outcome(old, origin)
                .unwrap_or_else(|| *unlisted.get_or_insert_with(|| self.unlisted(old)));
            let listed = outcomes.entry(outcome).or_default();
            if !origin.is_empty() {
                listed.push(origin.to_owned());
            }
        }
        for (outcome, origins) in outcomes {
            let mut rate = old.with_origins(origins);
            let (Outcome::Replaced(end) | Outcome::Removed(end)) = outcome else {
                if !self.is_expired(&rate) {
                    rates.push(rate);
                }
                continue;
            };
            let outlives = old
                .effective_until
                .is_none_or(|until| Some(until) > end.max(Some(self.now)));
            if outcome == Outcome::Removed(end) && outlives {
                changes.removed += 1;
                changes.add_example(
                    "removed",
                    changes.removed,
                    Some(&rate),
                    None,
                    end.filter(|end| *end > self.now),
                );
            }
            if let Some(end) = end.filter(|end| old.effective_from < Some(*end)) {
                rate.effective_until =
                    Some(old.effective_until.map_or(end, |until| until.min(end)));
                if !self.is_expired(&rate) {
                    rates.push(rate);
                }
            }
        }
    }

    /// Whether a replacing deck stands for all rates of this one's direction and form of prefix.
    fn replaces_kind_of(&self, old: &Rate) -> bool {
        if self.replaces_all_kinds || self.copies.contains(old) {
            true
        } else if is_dialled_form(&old.prefix) {
            self.dialled_directions.contains(&old.incoming)
        } else {
            self.has_direction(old.incoming)
        }
    }

    /// Whether an old rate is a hand-made block that the deck would remove with `--unblock`.
    fn is_protected_block(&self, old: &Rate) -> bool {
        if !self.blocks.contains(old) {
            return false;
        }
        let is_removed = |origin: &str| match self.outcome(old, origin) {
            Some(outcome) => matches!(outcome, Outcome::Removed(_)),
            None => self.replaces_kind_of(old) && self.unlisted(old) != Outcome::Stays,
        };
        origins(old).any(is_removed)
    }

    fn has_direction(&self, incoming: bool) -> bool {
        self.listed
            .range((incoming, "")..)
            .next()
            .is_some_and(|(key, _)| key.0 == incoming)
    }

    /// Whether the deck has a hand-made block as it is. The block then takes the place of its row.
    fn repeats(&self, block: &Rate) -> bool {
        let mut entries = self.entries(block, origins(block).next().unwrap_or_default());
        !entries.clone().any(Entry::is_removal)
            && entries.any(|entry| self.blocks.repeated_by(&entry.rate) == Some(block))
    }

    /// The part of a deck's rate that hand-made blocks do not cover. The prefixes of blocks that withhold its price are added to `kept_blocks`.
    fn outside_blocks(
        &self,
        rate: Rate,
        changes: &mut RateChanges,
        kept_blocks: &mut BTreeSet<SmolStr>,
    ) -> Vec<Rate> {
        if let Some(block) = self.blocks.repeated_by(&rate) {
            return if self.repeats(block) {
                vec![block.clone()]
            } else {
                Vec::new()
            };
        }
        let is_superseded = |origin: &str, at: WallTime| {
            let mut starts = self
                .entries(&rate, origin)
                .map(|entry| entry.rate.effective_from);
            starts.any(|start| start > rate.effective_from && start <= Some(at))
        };
        let Some(remainder) = self.blocks.remainder(&rate, is_superseded) else {
            return vec![rate];
        };
        if !rate.blocked {
            let blocks = origins(&rate).filter_map(|origin| self.blocks.over(&rate, origin));
            kept_blocks.extend(blocks.map(|block| block.prefix.clone()));
            changes.withheld += 1;
            changes.add_example("withheld", changes.withheld, None, Some(&rate), None);
        }
        remainder
    }

    /// `None` if the deck does not list the origin for this prefix.
    fn outcome(&self, old: &Rate, origin: &str) -> Option<Outcome> {
        let entries = self.entries(old, origin);
        let starts = entries.clone().map(|entry| entry.rate.effective_from);
        let first = starts.clone().min()?;
        let last = starts.max()?;
        if entries.clone().all(Entry::is_removal) {
            return Some(Outcome::Removed(first));
        }
        // An amendment keeps a scheduled rate that begins after all of its own, unless it removes the prefix.
        let is_later = old.effective_from > last.max(Some(self.now));
        if self.amends && is_later && !entries.clone().any(Entry::is_removal) {
            return Some(Outcome::Stays);
        }
        Some(Outcome::Replaced(first))
    }

    /// A rate that a replacing deck does not list ends when the deck begins, but not before the rates that take over its
    /// calls: those of longer prefixes, and that of the next shorter one.
    fn unlisted(&self, old: &Rate) -> Outcome {
        let incoming = old.incoming;
        let prefix = old.prefix.as_str();
        let has_ended =
            self.start.is_some() && old.effective_until.is_some_and(|until| until <= self.now);
        if self.amends || has_ended || self.deck.skipped.contains(prefix) {
            return Outcome::Stays;
        }
        let listed: &BTreeMap<(bool, &str), Vec<&Entry>> = &self.listed;
        let longer = listed.range((Bound::Included((incoming, prefix)), Bound::Unbounded));
        let longer = longer
            .take_while(|(key, _)| key.0 == incoming && key.1.starts_with(prefix))
            .map(|(_, entries)| entries);
        let shorter = (1..prefix.len())
            .rev()
            .find_map(|length| listed.get(&(incoming, prefix.get(..length)?)));
        let first = |entries: &Vec<&Entry>| {
            entries
                .iter()
                .map(|entry| entry.rate.effective_from)
                .min()
                .flatten()
        };
        let last_start = longer
            .chain(shorter)
            .filter_map(first)
            .filter(|start| *start > self.now)
            .max();
        Outcome::Removed(last_start.max(self.start))
    }

    /// A rate stays for a day after its end, for the calls that were answered under it. Then only the
    /// tariff's history has it.
    fn is_expired(&self, rate: &Rate) -> bool {
        rate.effective_until
            .is_some_and(|until| until.0 < self.now.0 - ENDED_KEPT_MS)
    }

    /// The rate of an entry, which ends where the deck removes its prefix.
    fn rate(&self, entry: &Entry, before: &Rates) -> Option<Rate> {
        let mut rate = entry.rate.clone();
        let origin = origins(&entry.rate).next()?;
        let mut others = self.entries(&entry.rate, origin);
        if let EntryKind::Removal { has_price } = entry.kind {
            // A tariff that never had the prefix gets the row's price until the removal.
            let is_unknown =
                before.get(&rate.prefix, rate.incoming).is_none() && others.nth(1).is_none();
            let is_needed = has_price && is_unknown && rate.effective_from > Some(self.now);
            rate.effective_until = rate.effective_from.take();
            return is_needed.then_some(rate);
        }
        let removals = others
            .filter(|entry| entry.is_removal())
            .filter_map(|entry| entry.rate.effective_from);
        let end = removals
            .filter(|end| Some(*end) > entry.rate.effective_from)
            .chain(rate.effective_until)
            .min();
        rate.effective_until = end;
        Some(rate)
    }

    /// Whether a rate begins in the future, and the deck has no earlier one for its calls.
    fn is_first_and_later(&self, rate: &Rate) -> bool {
        let origin = origins(rate).next().unwrap_or_default();
        rate.effective_from > Some(self.now)
            && self
                .entries(rate, origin)
                .all(|entry| entry.rate.effective_from >= rate.effective_from)
    }

    /// Fails if a prefix of the deck has too many rates after the merge.
    fn check_rates_per_prefix(&self, rates: &Rates) -> Result<(), MergeError> {
        for (incoming, prefix) in self.listed.keys() {
            let excess = rates
                .of_prefix(prefix, *incoming)
                .nth(Rates::PER_PREFIX_MAX);
            if excess.is_some() {
                return Err(MergeError::TooManyRates {
                    prefix: prefix.to_string(),
                    max: Rates::PER_PREFIX_MAX,
                });
            }
        }
        Ok(())
    }

    fn first_scheduled(&self) -> Option<WallTime> {
        let rates = self.deck.entries.iter().filter(|entry| !entry.is_removal());
        rates
            .filter_map(|entry| entry.rate.effective_from)
            .filter(|start| *start > self.now)
            .min()
    }
}

/// The old rate that a new one is compared with.
pub(crate) fn predecessor<'a>(before: &'a Rates, rate: &Rate, now: WallTime) -> Option<&'a Rate> {
    before.same(rate).or_else(|| {
        in_force(
            before,
            rate,
            rate.effective_from.map_or(now, |from| from.max(now)),
        )
    })
}

/// The old rate for the prefix and the first origin of a new one, at a time.
fn in_force<'a>(before: &'a Rates, rate: &Rate, at: WallTime) -> Option<&'a Rate> {
    let origin = origins(rate).next()?;
    let applies = |old: &&Rate| {
        old.effective_from <= Some(at)
            && old.band == rate.band
            && old.effective_until.is_none_or(|end| at < end)
            && origins(old).any(|listed| listed == origin)
    };
    before
        .of_prefix(&rate.prefix, rate.incoming)
        .filter(applies)
        .max_by_key(|old| old.effective_from)
}

impl RateChanges {
    fn count(&mut self, old: Option<&Rate>, new: &Rate, now: WallTime) {
        let prices = |rate: &Rate| {
            [
                rate.per_minute,
                rate.intrastate.unwrap_or(rate.per_minute),
                rate.indeterminate.unwrap_or(rate.per_minute),
                rate.setup,
                rate.minimum.unwrap_or_default(),
            ]
        };
        let rest = |rate: &Rate| {
            (
                rate.increments,
                rate.effective_until,
                rate.destination.clone(),
                rate.origins.len(),
            )
        };
        let (change, count) = match old {
            _ if new.blocked && old.is_none_or(|old| !old.blocked) => {
                ("blocked", &mut self.blocked)
            }
            None => ("new", &mut self.new),
            Some(old) if old.blocked != new.blocked => ("new", &mut self.new),
            Some(old) if prices(new) > prices(old) => ("dearer", &mut self.dearer),
            Some(old) if prices(new) < prices(old) => ("cheaper", &mut self.cheaper),
            Some(old) if rest(new) != rest(old) => ("changed", &mut self.changed),
            Some(_) => ("unchanged", &mut self.unchanged),
        };
        *count += 1;
        let count = *count;
        let start = new.effective_from.filter(|from| *from > now);
        self.scheduled += usize::from(start.is_some());
        if change != "unchanged" {
            self.add_example(change, count, old, Some(new), start);
        }
    }

    /// `count` is the number of such changes, with this one.
    fn add_example(
        &mut self,
        change: &'static str,
        count: usize,
        old: Option<&Rate>,
        new: Option<&Rate>,
        at: Option<WallTime>,
    ) {
        if count > EXAMPLES_MAX {
            return;
        }
        let Some(rate) = new.or(old) else {
            return;
        };
        let price = |rate: &Rate| {
            if rate.blocked {
                "blocked".to_owned()
            } else {
                rate.per_minute.to_string()
            }
        };
        self.examples.push(RateChange {
            change: change.to_owned(),
            prefix: rate.prefix.to_string(),
            destination: rate.destination.to_string(),
            origins: rate.origins.len(),
            old: old.map(price),
            new: new.map(price),
            effective: at.map(export::time),
            band: rate.band.as_ref().map(ToString::to_string),
        });
    }
}

const ENDED_KEPT_MS: i64 = 24 * 3_600_000;
/// They are stored in one row.
const DERIVED_MAX: usize = 2_000;
const EXAMPLES_MAX: usize = 10;
