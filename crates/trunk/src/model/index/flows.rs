//! What the steps of flows name, and which flows are broken.
//!
//! Earlier releases stored steps with mistakes and let what they name be deleted. So these names are no [`Reference`]s,
//! which never dangle.
//!
//! [`Reference`]: crate::Reference

use std::collections::BTreeSet;

use imbl::OrdSet;

use crate::model::resource::Resource;
use crate::value::kind::Kind;
use crate::value::name::Name;

#[derive(Debug, Clone, Default)]
pub(crate) struct Flows {
    /// Each named resource with a flow that names it.
    references: OrdSet<(Kind, Name, Name)>,
    /// The named resources that do not exist.
    missing: OrdSet<(Kind, Name)>,
    /// The flows that have a step which can't be read.
    unreadable: OrdSet<Name>,
}

impl Flows {
    /// The flows whose steps name a resource.
    pub(crate) fn naming<'a>(
        &'a self,
        kind: Kind,
        name: &'a Name,
    ) -> impl Iterator<Item = &'a Name> {
        let from = self.references.range((kind, name.clone(), Name::least())..);
        from.take_while(move |(named_kind, named, _)| *named_kind == kind && named == name)
            .map(|(_, _, flow)| flow)
    }

    pub(crate) fn broken(&self) -> BTreeSet<&Name> {
        let dangling = self
            .missing
            .iter()
            .flat_map(|(kind, name)| self.naming(*kind, name));
        self.unreadable.iter().chain(dangling).collect()
    }

    /// Adds a resource that has been put into its table.
    pub(crate) fn add(&mut self, resource: &Resource, exists: impl Fn(Kind, &str) -> bool) {
        if !self.missing.is_empty() {
            self.missing.remove(&(resource.kind(), resource.key()));
        }
        let Resource::Flow(flow) = resource else {
            return;
        };
        let outline = flow.outline();
        if !outline.mistakes.is_empty() {
            self.unreadable.insert(flow.name.clone());
        }
        for (_, kind, name) in outline.names() {
            self.references
                .insert((kind, name.clone(), flow.name.clone()));
            if !exists(kind, name) {
                self.missing.insert((kind, name.clone()));
            }
        }
    }

    /// Removes a resource that is replaced or deleted.
    pub(super) fn remove(&mut self, resource: &Resource) {
        if let Resource::Flow(flow) = resource {
            self.unreadable.remove(&flow.name);
            for (_, kind, name) in flow.outline().names() {
                self.references
                    .remove(&(kind, name.clone(), flow.name.clone()));
                if self.naming(kind, name).next().is_none() {
                    self.missing.remove(&(kind, name.clone()));
                }
            }
        }
        if !self.references.is_empty()
            && self
                .naming(resource.kind(), &resource.key())
                .next()
                .is_some()
        {
            self.missing.insert((resource.kind(), resource.key()));
        }
    }
}
