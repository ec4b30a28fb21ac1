//! Changes that are too large for one step. Rows are added to a draft one by one, and the complete draft is checked.

use serde::{Deserialize, Serialize};

use crate::billing::tariff::history::RateHistory;
use crate::model::blocklists::ListChange;
use crate::model::resource::{Rate, Resource};
use crate::model::resources::{ApplyError, DeleteError, Resources};
use crate::model::tariff_dependencies::changed_terms;
use crate::value::kind::Kind;
use crate::value::name::Name;
use crate::value::table::changed_keys;

/// A part of a change, of bounded size.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum Row {
    /// A resource. A tariff's rates follow it.
    Resource(Resource),
    /// More rates of a tariff.
    Rates(Name, Vec<Rate>),
    /// Entries of a block list.
    Blocklist(ListChange),
    /// More former rates of a tariff. Only a tariff of version 16 or later has any.
    History(Name, RateHistory),
}

impl Row {
    /// The rows of a resource.
    pub fn of(mut resource: Resource) -> impl Iterator<Item = Row> + Send {
        let mut rates = None;
        let mut history = None;
        if let Resource::Tariff(tariff) = &mut resource {
            let name = tariff.name.clone();
            let pages = std::mem::take(&mut tariff.rates).pages(RATES_PER_ROW);
            rates = Some(pages.map(move |page| Row::Rates(name.clone(), page)));
            if let Some(imports) = &mut tariff.imports {
                let name = tariff.name.clone();
                let pages = imports.history.take_pages(RATES_PER_ROW);
                history = Some(pages.map(move |page| Row::History(name.clone(), page)));
            }
        }
        let pages = rates
            .into_iter()
            .flatten()
            .chain(history.into_iter().flatten());
        std::iter::once(Row::Resource(resource)).chain(pages)
    }
}

/// Resources whose references may still dangle. Calls are never routed by a draft.
#[derive(Debug, Clone, Default)]
pub struct Draft(Resources);

impl Draft {
    /// A draft that begins as these resources.
    pub fn of(resources: &Resources) -> Draft {
        Draft(resources.clone())
    }

    /// The draft's current resources.
    pub fn resources(&self) -> &Resources {
        &self.0
    }

    /// Adds a row.
    pub fn put(&mut self, row: Row) -> Result<(), ApplyError> {
        match row {
            Row::Resource(resource) => {
                let resource = self.0.keep_stored(resource)?;
                self.0.insert(resource);
            }
            Row::Rates(tariff, rates) => self.0.add_rates(&tariff, rates),
            Row::Blocklist(change) => self.0.blocklists.change(&change),
            Row::History(tariff, page) => self.0.add_history(&tariff, &page),
        }
        Ok(())
    }

    /// Adds a row that was taken from a draft. Its resource has its passwords and its account's number already, and that
    /// number may be one that a later row gives up.
    pub fn restore(&mut self, row: Row) -> Result<(), ApplyError> {
        let Row::Resource(resource) = row else {
            return self.put(row);
        };
        self.0.insert(resource);
        Ok(())
    }

    /// Removes a resource, unless others refer to it.
    pub fn delete(&mut self, kind: Kind, name: &str) -> Result<(), DeleteError> {
        self.0.remove_unless_named(kind, name)
    }

    /// The resources of the complete draft, if they are consistent.
    pub fn finish(&self) -> Result<Resources, ApplyError> {
        self.0.check()?;
        Ok(self.clone().into_unchecked())
    }

    /// Like [`Draft::finish`], but checks the tariffs and routing that differ from `live`, whichever rows have led to the draft.
    /// Stored resources may fail a newer check, and a snapshot does not keep the rows that have changed nothing.
    pub fn finish_against(&self, live: &Resources) -> Result<Resources, ApplyError> {
        let mut draft = self.clone();
        let new = &self.0;
        let has_new_routing = changed_keys(&live.gateways, &new.gateways)
            .chain(changed_keys(&live.routes, &new.routes))
            .chain(changed_keys(&live.tariffs, &new.tariffs))
            .next()
            .is_some();
        draft.0.index.routing_changes.set_changed(has_new_routing);
        draft.0.index.unchecked_terms = changed_terms(live, new).collect();
        draft.finish()
    }

    /// The resources of a draft that was read from storage: they were checked when they were new.
    pub fn into_unchecked(mut self) -> Resources {
        self.0.settle();
        self.0
    }
}

const RATES_PER_ROW: usize = 500;
