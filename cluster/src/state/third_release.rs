//! How the release 36e41f07 reads resources that earlier releases stored: it gives each newer setting its default, and not
//! its `older` value.
//!
//! A cluster reaches version 14 only with that release as a member. Its operator has had that meaning since, and some
//! replicas have it in their snapshots, while others still replay the positional log. So at that version all adopt it.

use std::borrow::Cow;
use std::sync::Arc;

use trunk::{Draft, Kind, Resource, Row};

use super::{Delta, State};
use crate::command::{Batch, Encoding};
use crate::model::version::THIRD;

/// Converts the stored resources, if the cluster has just reached version 14. Their version stays the same.
pub(super) fn adopt(state: &mut State, deltas: &mut Vec<Delta>) {
    if state.apply_version != THIRD {
        return;
    }
    let mut draft = Draft::of(&state.resources);
    for resource in KINDS.into_iter().flat_map(|kind| state.resources.all(kind)) {
        let result = draft.put(Row::Resource(convert(resource)));
        debug_assert!(result.is_ok(), "a stored resource has its passwords");
    }
    state.resources = Arc::new(draft.into_unchecked());
    deltas.push(Delta::Resources(state.resources.clone()));
}

/// Converts the resources of a batch that was proposed before that moment, and is applied after it.
pub(super) fn read<'a>(state: &State, batch: &Batch, set: &'a [Resource]) -> Cow<'a, [Resource]> {
    if state.apply_version == THIRD && batch.encoding == Encoding::Positional {
        set.iter().cloned().map(convert).collect()
    } else {
        Cow::Borrowed(set)
    }
}

fn convert(mut resource: Resource) -> Resource {
    match &mut resource {
        Resource::Gateway(gateway) => gateway.takes_extensions = false,
        Resource::Route(route) => route.takes_extensions = false,
        _ => {}
    }
    resource
}

const KINDS: [Kind; 2] = [Kind::Gateway, Kind::Route];
