//! Checks of names across files: duplicates, and references to resources that the set lacks.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;

use trunk::{Kind, Resource};

use crate::load::{Item, Loaded};
use crate::schema::suggestion;
use crate::syntax::problem::{Problems, Severity};
use crate::syntax::tree::Node;

/// A reference to a resource that the set does not contain.
#[derive(Debug, Clone)]
pub(crate) struct Unresolved {
    pub(crate) file: usize,
    pub(crate) span: Range<usize>,
    pub(crate) kind: Kind,
    pub(crate) name: String,
}

/// Reports duplicate resource names and usernames.
pub(crate) fn duplicates(loaded: &Loaded, problems: &mut Problems<'_>) {
    let mut names: BTreeMap<(Kind, &str), &Item> = BTreeMap::new();
    let mut users: BTreeMap<&str, (&Item, Range<usize>)> = BTreeMap::new();
    for item in &loaded.items {
        if problems.is_full(Severity::Error) {
            return;
        }
        let kind = item.resource.kind();
        let name = item.resource.name();
        if let Some(first) = names.insert((kind, name), item) {
            let what = if kind.is_single() {
                format!("[{kind}]")
            } else {
                format!("{kind} `{name}`")
            };
            let location = problems.location(first.file, &first.name_span());
            problems.error(
                item.file,
                &item.name_span(),
                format!("{what} appears twice"),
                Some(format!("first at {location}")),
            );
            continue;
        }
        let accounts = match &item.resource {
            Resource::Trunk(trunk) => &trunk.accounts[..],
            Resource::Member(member) => member
                .account
                .as_deref()
                .map_or(&[][..], std::slice::from_ref),
            _ => continue,
        };
        for (at, account) in accounts.iter().enumerate() {
            let span = account_span(&item.node, at);
            if let Some((first, first_span)) = users.insert(&account.username, (item, span.clone()))
            {
                let location = problems.location(first.file, &first_span);
                let message = format!("two accounts have the username `{}`", account.username);
                problems.error(
                    item.file,
                    &span,
                    message,
                    Some(format!("first at {location}")),
                );
            }
        }
    }
}

fn account_span(node: &Node, at: usize) -> Range<usize> {
    node.span_at(&["account"], Some(at))
}

/// The references that the set itself does not resolve.
pub(crate) fn unresolved(loaded: &Loaded) -> Vec<Unresolved> {
    let mut known: BTreeSet<(Kind, &str)> = loaded
        .items
        .iter()
        .map(|item| (item.resource.kind(), item.resource.name()))
        .collect();
    known.extend(
        loaded
            .broken
            .iter()
            .map(|(kind, name)| (*kind, name.as_str())),
    );
    let mut found = Vec::new();
    for item in &loaded.items {
        for reference in item.resource.references() {
            if !known.contains(&(reference.kind, reference.name.as_str())) {
                let span = item.node.span_at(&reference.path, reference.item);
                found.push(Unresolved {
                    file: item.file,
                    span,
                    kind: reference.kind,
                    name: reference.name.to_string(),
                });
            }
        }
    }
    found
}

/// Reports references that must be met by the set.
pub(crate) fn report_unresolved<'a>(
    unresolved: impl Iterator<Item = &'a Unresolved>,
    set: &[Resource],
    problems: &mut Problems<'_>,
) {
    let mut names: BTreeMap<Kind, Vec<&str>> = BTreeMap::new();
    for reference in unresolved {
        if problems.is_full(Severity::Error) {
            return;
        }
        let of_kind = || {
            set.iter()
                .filter(|resource| resource.kind() == reference.kind)
                .map(Resource::name)
                .collect()
        };
        let hint = match suggestion::nearest(
            &reference.name,
            names.entry(reference.kind).or_insert_with(of_kind),
        ) {
            Some((best, true)) => format!("did you mean `{best}`?"),
            _ => format!("add a [[{}]] of this name", reference.kind),
        };
        problems.error(
            reference.file,
            &reference.span,
            format!("there is no {} `{}`", reference.kind, reference.name),
            Some(hint),
        );
    }
}
