//! The difference between two versions of a table.

use imbl::OrdMap;
use imbl::ordmap::DiffItem;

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
