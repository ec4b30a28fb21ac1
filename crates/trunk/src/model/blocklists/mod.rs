//! Block lists of callers and destinations, for the whole cluster and for each tenant.

mod pattern;

use std::borrow::Cow;

use imbl::{OrdMap, OrdSet};
use serde::{Deserialize, Serialize};

use crate::numbering::national::without_trunk_zero;
use crate::numbering::number::{international_readings, is_extension};
use crate::value::name::Name;
use crate::value::words::words;

pub use pattern::{Pattern, PatternError};

/// All block lists. Clones share their memory, and a change costs the logarithm of a list's length.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Blocklists(OrdMap<ListId, Blocklist>);

words! {
    /// The side of a call that a list is compared with.
    ListKind {
        /// Numbers that may not call.
        Callers = "callers",
        /// Numbers that may not be called.
        Destinations = "destinations",
    }
}

/// Names one list.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct ListId {
    /// The tenant whose list it is; `None` for the global one.
    pub tenant: Option<Name>,
    /// Whether it lists callers or destinations.
    pub kind: ListKind,
}

/// Adds entries to a list and removes others. Idempotent.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct ListChange {
    /// The list.
    pub list: ListId,
    /// Entries to add.
    pub add: Vec<Pattern>,
    /// Entries to remove.
    pub remove: Vec<Pattern>,
}

impl ListChange {
    /// The most entries of one command or stored row: a few milliseconds of work.
    pub const ENTRIES_MAX: usize = 4_000;
}

impl Blocklists {
    /// The most entries of all lists together.
    pub const ENTRIES_MAX: usize = 50_000_000;

    /// One list, which may be empty.
    pub fn list(&self, id: &ListId) -> Blocklist {
        self.0.get(id).cloned().unwrap_or_default()
    }

    /// The count of the entries of all lists.
    pub fn count(&self) -> usize {
        self.0.values().map(Blocklist::count).sum()
    }

    /// Applies a change.
    pub fn change(&mut self, change: &ListChange) {
        let Blocklist(entries) = self.0.entry(change.list.clone()).or_default();
        entries.extend(change.add.iter().copied());
        for entry in &change.remove {
            entries.remove(entry);
        }
        if entries.is_empty() {
            self.0.remove(&change.list);
        }
    }

    /// The entries that `base` lacks, as changes of bounded size.
    pub fn beyond(&self, base: Blocklists) -> impl Iterator<Item = ListChange> + Send + use<> {
        self.0.clone().into_iter().flat_map(move |(list, entries)| {
            let known = base.list(&list);
            let mut new = entries
                .page("", None)
                .filter(move |entry| !known.contains(*entry));
            std::iter::from_fn(move || {
                let add: Vec<Pattern> = new.by_ref().take(ListChange::ENTRIES_MAX).collect();
                (!add.is_empty()).then(|| ListChange {
                    list: list.clone(),
                    add,
                    remove: Vec::new(),
                })
            })
        })
    }

    /// Removes the lists of a tenant.
    pub(crate) fn remove_tenant(&mut self, tenant: &str) {
        let Ok(tenant) = Name::new(tenant) else {
            return;
        };
        for kind in [ListKind::Callers, ListKind::Destinations] {
            self.0.remove(&ListId {
                tenant: Some(tenant.clone()),
                kind,
            });
        }
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    pub(crate) fn blocks(&self, kind: ListKind, tenant: Option<&Name>, number: &str) -> bool {
        if self.0.is_empty() {
            return false;
        }
        let owners = std::iter::once(None).chain(tenant.cloned().map(Some));
        let mut lists = owners.filter_map(|tenant| self.0.get(&ListId { tenant, kind }));
        lists.any(|list| list.matches(number).next().is_some())
    }
}

/// The entries of one list.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Blocklist(OrdSet<Pattern>);

impl Blocklist {
    /// The count of its entries.
    pub fn count(&self) -> usize {
        self.0.len()
    }

    /// Whether it has exactly this entry.
    pub fn contains(&self, entry: Pattern) -> bool {
        self.0.contains(&entry)
    }

    /// The entries that begin with `prefix` and follow `after`, in order.
    pub fn page(
        self,
        prefix: &str,
        mut after: Option<Pattern>,
    ) -> impl Iterator<Item = Pattern> + Send + use<> {
        let (low, high) = Pattern::bounds(prefix.trim_start_matches('+'));
        let pages = std::iter::from_fn(move || {
            let rest = self
                .0
                .range(after.map_or(low, |after| after.max(low))..)
                .copied();
            let page: Vec<Pattern> = rest
                .skip_while(|entry| Some(*entry) == after)
                .take_while(|entry| *entry <= high)
                .take(PAGE)
                .collect();
            after = Some(*page.last()?);
            Some(page)
        });
        pages.flatten()
    }

    /// The entries that match a number, in any form that a carrier might accept: behind `00` or `011`, inside a service
    /// code, or with a 0 behind its country code. Extensions match none.
    pub fn matches<'a>(&'a self, number: &'a str) -> impl Iterator<Item = Pattern> + 'a {
        let parts = number.split(['*', '#']).filter(|part| !is_extension(part));
        let readings = parts.flat_map(international_readings);
        let readings = readings.flat_map(|digits| {
            std::iter::once(Cow::Borrowed(digits)).chain(without_trunk_zero(digits).map(Cow::Owned))
        });
        readings.flat_map(|digits| {
            Pattern::matching(&digits)
                .filter(|entry| self.contains(*entry))
                .collect::<Vec<_>>()
        })
    }
}

const PAGE: usize = 1_024;
