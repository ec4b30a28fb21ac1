//! Tables of resources, and the difference between two versions of one.

use std::sync::Arc;

use imbl::OrdMap;
use imbl::ordmap::DiffItem;

use crate::value::name::Name;

/// The resources of one kind, by name. Clones share their memory.
pub type Table<T> = OrdMap<Name, Arc<T>>;

/// The keys of the rows that were added, changed or removed. Rows that both versions share are not read.
pub fn changed_keys<'a, K: Ord, V: PartialEq>(
    before: &'a OrdMap<K, V>,
    after: &'a OrdMap<K, V>,
) -> impl Iterator<Item = &'a K> {
    before.diff(after).map(|item| match item {
        DiffItem::Add(key, _)
        | DiffItem::Update { new: (key, _), .. }
        | DiffItem::Remove(key, _) => key,
    })
}
