//! The keys that a set of files leaves as they are stored.

use std::collections::BTreeMap;
use std::sync::{Arc, LazyLock};

use trunk::{Kind, Resource, Word};

use crate::load::Item;
use crate::load::profiles;

/// The kept keys that each resource of a set omits, by its position in the set.
#[derive(Debug, Clone, Default)]
pub(crate) struct Omitted(BTreeMap<usize, Arc<[&'static str]>>);

impl Omitted {
    pub(crate) fn of(items: &[Item]) -> Omitted {
        let mut omitted = BTreeMap::new();
        // Neighbours mostly omit the same keys, and share their list.
        let mut last: Arc<[&str]> = Arc::default();
        for (position, item) in items.iter().enumerate() {
            let keys = omitted_by(item);
            if *last != *keys {
                last = keys.into();
            }
            if !last.is_empty() {
                omitted.insert(position, last.clone());
            }
        }
        Omitted(omitted)
    }

    /// Those of one resource.
    pub(crate) fn keys(&self, position: usize) -> &[&'static str] {
        self.0.get(&position).map_or(&[], Arc::as_ref)
    }

    /// Forgets the keys that the resource at the same position of another set has.
    pub(crate) fn intersect(&mut self, other: &Omitted) {
        for (position, keys) in &mut self.0 {
            let others = other.keys(*position);
            if **keys != *others {
                *keys = keys
                    .iter()
                    .copied()
                    .filter(|key| others.contains(key))
                    .collect();
            }
        }
    }

    /// Fills in the omitted keys. Returns whether any resource now depends on its stored version.
    pub(crate) fn fill(
        &self,
        set: &mut [Resource],
        stored: impl Fn(Kind, &str) -> Option<Resource>,
        version: u32,
    ) -> bool {
        let mut depends = false;
        for (position, keys) in &self.0 {
            let Some(resource) = set.get_mut(*position) else {
                continue;
            };
            let stored = stored(resource.kind(), resource.name());
            let mut as_new = resource.clone();
            for key in keys.iter() {
                keep(resource, key, stored.as_ref(), version);
                keep(&mut as_new, key, None, version);
            }
            // An import may be about to give an empty tariff its rates.
            depends |= resource.kind() == Kind::Tariff || *resource != as_new;
        }
        depends
    }

    /// For a set that is filled in: a warning for each key whose kept value differs from that of a new resource.
    pub(crate) fn warnings(&self, set: &[Resource], version: u32) -> Vec<String> {
        let mut kept: BTreeMap<(Kind, &str), Vec<&str>> = BTreeMap::new();
        for (position, keys) in &self.0 {
            let Some(resource) = set.get(*position) else {
                continue;
            };
            for key in keys.iter() {
                let mut as_new = resource.clone();
                keep(&mut as_new, key, None, version);
                if as_new != *resource {
                    kept.entry((resource.kind(), *key))
                        .or_default()
                        .push(resource.name());
                }
            }
        }
        kept.into_iter()
            .map(|((kind, key), names)| warning(kind, key, &names))
            .collect()
    }
}

/// Gives a key its stored value, or that of a new resource.
fn keep(resource: &mut Resource, key: &str, stored: Option<&Resource>, version: u32) {
    if profiles::added_key(resource) == Some(key) {
        profiles::keep(resource, key, stored, version);
    } else {
        resource.keep(key, stored, version);
    }
}

fn warning(kind: Kind, key: &str, names: &[&str]) -> String {
    let listed: Vec<String> = names
        .iter()
        .take(NAMES_MAX)
        .map(|name| format!("`{name}`"))
        .collect();
    let more = match names.len() - listed.len() {
        0 => String::new(),
        count => format!(" and {count} more"),
    };
    format!(
        "{kind} {}{more}: `{key}` is omitted, so its stored value is kept; write the key to change it",
        listed.join(", ")
    )
}

/// [`Kind::kept_keys`], computed once, and the key that a trunk's profile has gained.
pub(crate) fn kept_keys(resource: &Resource) -> impl Iterator<Item = &'static str> {
    static KEYS: LazyLock<BTreeMap<Kind, Vec<String>>> = LazyLock::new(|| {
        Kind::ALL
            .iter()
            .map(|kind| (*kind, kind.kept_keys()))
            .collect()
    });
    KEYS.get(&resource.kind())
        .into_iter()
        .flatten()
        .map(String::as_str)
        .chain(profiles::added_key(resource))
}

fn omitted_by(item: &Item) -> Vec<&'static str> {
    let is_omitted = |key: &str| {
        item.node
            .key_span_at(&key.split('.').collect::<Vec<_>>())
            .is_none()
    };
    let mut keys: Vec<_> = kept_keys(&item.resource)
        .filter(|key| is_omitted(key))
        .collect();
    if keys.contains(&"rates") {
        keys.extend(PRICE_TERMS.into_iter().filter(|key| is_omitted(key)));
    }
    keys
}

/// The keys of a tariff that are part of its prices, and so stay with its rates.
const PRICE_TERMS: [&str; 9] = [
    "increments",
    "country_increments",
    "minimum",
    "origin_groups",
    "bands",
    "base",
    "margin_percent",
    "margin_per_minute",
    "inherit_incoming",
];

/// The most resources that one warning names.
const NAMES_MAX: usize = 10;
