//! Which resources name a resource.

use imbl::{OrdMap, OrdSet};

use crate::model::references::Reference;
use crate::model::resource::{Number, Resource};
use crate::model::resources::ResourceRef;
use crate::value::kind::Kind;
use crate::value::name::Name;

type Key = (Kind, Name);

/// References, by the resource that they name.
#[derive(Debug, Clone, Default)]
pub(crate) struct Links {
    /// The numbers of each trunk. Nearly all references are of this kind.
    numbers: OrdMap<Name, OrdSet<Name>>,
    /// All others: what is named, and what names it.
    others: OrdSet<(Key, Key)>,
    /// Names that did not exist when they were named, since the last check.
    unresolved: OrdSet<Key>,
}

impl Links {
    pub(super) fn add(&mut self, resource: &Resource) {
        if !self.unresolved.is_empty() {
            self.unresolved.remove(&(resource.kind(), resource.key()));
        }
        if let Resource::Number(Number {
            e164,
            trunk: Some(trunk),
            ..
        }) = resource
        {
            self.numbers
                .entry(trunk.clone())
                .or_default()
                .insert(e164.clone());
        }
        self.others.extend(others(resource));
    }

    pub(super) fn remove(&mut self, resource: &Resource) {
        if let Resource::Number(Number {
            e164,
            trunk: Some(trunk),
            ..
        }) = resource
            && let Some(numbers) = self.numbers.get_mut(trunk)
        {
            numbers.remove(e164);
            if numbers.is_empty() {
                self.numbers.remove(trunk);
            }
        }
        for link in others(resource) {
            self.others.remove(&link);
        }
    }

    /// Notes a reference to a resource that does not exist yet.
    pub(crate) fn note_unresolved(&mut self, reference: Reference) {
        self.unresolved.insert((reference.kind, reference.name));
    }

    /// A reference to a resource that does not exist.
    pub(crate) fn dangling(&self) -> Option<(ResourceRef, Kind, &Name)> {
        self.unresolved
            .iter()
            .find_map(|(kind, name)| Some((self.mentions(*kind, name).next()?, *kind, name)))
    }

    pub(super) fn clear_pending(&mut self) {
        self.unresolved.clear();
    }

    /// The resources that name one, other than itself.
    pub(crate) fn mentions<'a>(
        &'a self,
        kind: Kind,
        name: &'a Name,
    ) -> impl Iterator<Item = ResourceRef> + 'a {
        let others = self.users(kind, name);
        let numbers = if kind == Kind::Trunk {
            self.numbers_of(name)
        } else {
            None
        };
        let numbers = numbers.into_iter().flatten();
        let all = others.chain(numbers.map(|number| (Kind::Number, number)));
        all.map(|(kind, name)| ResourceRef {
            kind,
            name: name.to_string(),
        })
    }

    /// The resources of one kind, other than numbers, that name a resource.
    pub(crate) fn naming(&self, named: Key, by: Kind) -> impl Iterator<Item = &Name> {
        let from = self.others.range((named.clone(), (by, Name::least()))..);
        from.take_while(move |(key, (kind, _))| *key == named && *kind == by)
            .map(|(_, (_, name))| name)
    }

    /// The same without a trunk's own numbers.
    pub(crate) fn users<'a>(
        &'a self,
        kind: Kind,
        name: &'a Name,
    ) -> impl Iterator<Item = (Kind, &'a Name)> + 'a {
        let from = self
            .others
            .range(((kind, name.clone()), (Kind::Region, Name::least()))..);
        from.take_while(move |((of, named), _)| (*of, named) == (kind, name))
            .filter(|(named, by)| named != by)
            .map(|(_, (kind, name))| (*kind, name))
    }

    /// A trunk's own numbers, if it has any.
    pub(crate) fn numbers_of(&self, trunk: &str) -> Option<&OrdSet<Name>> {
        self.numbers.get(trunk)
    }
}

/// The references of a resource, other than that of a number to its own trunk.
fn others(resource: &Resource) -> impl Iterator<Item = (Key, Key)> {
    let own = match resource {
        Resource::Number(number) => number.trunk.as_ref().map(|trunk| (Kind::Trunk, trunk)),
        _ => None,
    };
    let references = resource
        .references()
        .into_iter()
        .filter(move |reference| own != Some((reference.kind, &reference.name)));
    references.map(|reference| {
        (
            (reference.kind, reference.name),
            (resource.kind(), resource.key()),
        )
    })
}
