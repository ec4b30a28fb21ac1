//! Changes that are too large for one step. Rows are added to a draft one by one, and the complete draft is checked.

use serde::{Deserialize, Serialize};

use crate::billing::tariff::history::RateHistory;
use crate::model::blocklists::ListChange;
use crate::model::resource::{Rate, Resource};
use crate::model::resources::{ApplyError, DeleteError, Resources};
use crate::value::kind::Kind;
use crate::value::name::Name;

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

    /// Removes a resource, unless others refer to it.
    pub fn delete(&mut self, kind: Kind, name: &str) -> Result<(), DeleteError> {
        self.0.remove_unless_named(kind, name)
    }

    /// The resources of the complete draft, if they are consistent.
    pub fn finish(&self) -> Result<Resources, ApplyError> {
        self.0.check()?;
        Ok(self.clone().into_unchecked())
    }

    /// The resources of a draft that was read from storage: they were checked when they were new.
    pub fn into_unchecked(mut self) -> Resources {
        self.0.settle();
        self.0
    }
}

const RATES_PER_ROW: usize = 500;
