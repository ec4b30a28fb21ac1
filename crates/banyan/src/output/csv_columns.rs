//! The order of CSV columns. Scripts read them by position, so it does not follow the order in which fields are declared:
//! those of `csv_columns.txt` come first, and any others behind them.

use serde_json::Value;

use crate::output::Column;

/// The header of an output, by its first item. An empty list has the header that it would have with items.
fn header(output: &str, first: Option<&Value>, shown: &[Column]) -> Vec<String> {
    let mut names: Vec<String> = match (first.and_then(Value::as_object), resource_kind(output)) {
        (Some(item), _) => item.keys().cloned().collect(),
        (None, Some(kind)) => config::printed_keys(kind),
        (None, None) => listed(output)
            .filter(|(name, is_optional)| {
                !is_optional || shown.iter().any(|column| column.path == *name)
            })
            .map(|(name, _)| name.to_owned())
            .collect(),
    };
    sort(output, &mut names);
    names
}

fn sort(output: &str, names: &mut [String]) {
    names.sort_by_cached_key(|name| {
        listed(output)
            .position(|(known, _)| known == name)
            .unwrap_or(usize::MAX)
    });
}

/// The same with the fields that an item has only if they are set, which the first may lack.
pub fn full_header(output: &str, first: Option<&Value>, shown: &[Column]) -> Vec<String> {
    let sparse: &[&str] = match output {
        "cdrs" => &["band", "cost_band", "member_trunk", "transferred_at"],
        "presence" => &["reason"],
        "users" => &[
            "member",
            "second_factor_at",
            "locked_until",
            "invitation_expires_at",
        ],
        "tariffs" => &[
            "country_increments",
            "minimum",
            "origin_groups",
            "bands",
            "base",
            "margin_percent",
            "margin_per_minute",
            "inherit_incoming",
        ],
        _ => &[],
    };
    let mut names = header(output, first, shown);
    names.retain(|name| !sparse.contains(&name.as_str()));
    names.extend(sparse.iter().map(|name| (*name).to_owned()));
    sort(output, &mut names);
    names
}

fn resource_kind(output: &str) -> Option<trunk::Kind> {
    trunk::Kind::parse(output).filter(|kind| kind.plural() == output)
}

/// The listed columns of an output, each with whether only some items have it.
fn listed(output: &str) -> impl Iterator<Item = (&'static str, bool)> {
    let line = include_str!("csv_columns.txt")
        .lines()
        .find_map(|line| line.strip_prefix(output)?.strip_prefix(' '));
    line.into_iter()
        .flat_map(|line| line.split(','))
        .map(|name| (name.trim_end_matches('?'), name.ends_with('?')))
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Each output with its header in release 0.6.
    fn released() -> impl Iterator<Item = (&'static str, &'static str)> {
        include_str!("../../../../tests/data/csv-headers-0.6.txt")
            .lines()
            .filter_map(|line| line.split_once(' '))
    }

    #[test]
    fn a_new_field_follows_the_released_columns_wherever_it_is_declared() {
        for (output, expected) in released() {
            let mut keys: Vec<&str> = expected.rsplit(',').collect();
            keys.insert(keys.len() / 2, "new");
            let item: Value = keys.into_iter().map(|key| (key, 1)).collect();
            let header = full_header(output, Some(&item), &[]);
            // The columns that have been added since the release follow too.
            let (released, added) = header.split_at(expected.split(',').count());
            assert_eq!(released.join(","), expected);
            assert!(added.contains(&"new".to_owned()), "{output}: {added:?}");
        }
    }

    #[test]
    fn every_kind_has_its_released_columns_even_without_items() {
        for kind in crate::resources::kinds::KINDS {
            assert!(
                listed(kind.name).next().is_some(),
                "add {} to csv_columns.txt",
                kind.name
            );
            let Some((_, expected)) = released().find(|(output, _)| *output == kind.name) else {
                continue;
            };
            // Only a sink with a secret has that column.
            let expected = expected.replace("secret_stored,", "") + ",";
            let found = full_header(kind.name, None, &[]).join(",") + ",";
            assert!(found.starts_with(&expected), "{}: {found}", kind.name);
        }
    }
}
