//! Records which keys of a resource its tenant has set, and finds those that the provider overwrites.

use std::collections::BTreeSet;

use trunk::{Kind, Name, Owners, Resource, Resources};

use super::checks::Stored;
use super::self_service::blank;
use crate::access::{Client, tenant_editable_keys};

/// Updates the tenant's keys of each resource of a set. Returns a warning for each resource that loses some.
pub(super) fn record(
    client: &Client,
    set: &mut [Resource],
    before: &[Stored],
    all: &Resources,
) -> Vec<String> {
    let owners_before = Owners::after(all, &[]);
    let owners_after = Owners::after(all, set);
    let mut warnings = Vec::new();
    for (new, old) in set.iter_mut().zip(before) {
        if let Some(tenant) = &client.tenant {
            add_keys(tenant, old.as_deref(), new);
        } else if let Some(old) = old
            && !old.tenant_keys().is_empty()
        {
            let tenant = owners_before.of(old);
            if tenant == owners_after.of(new) {
                let lost = remove_keys(old, new);
                if let Some(tenant) = tenant
                    && !lost.is_empty()
                {
                    warnings.push(format!(
                        "{} {}: this overwrites what tenant `{tenant}` has set: `{}`",
                        new.kind(),
                        new.name(),
                        lost.join("`, `")
                    ));
                }
            } else {
                new.set_tenant_keys(Box::default());
                warnings.extend(tenant.and_then(|tenant| taken_warning(new, tenant)));
            }
        }
    }
    warnings
}

/// Whether a tenant has set a key of one of these resources.
pub(super) fn are_in(before: &[Stored]) -> bool {
    let mut stored = before.iter().flatten();
    stored.any(|old| !old.tenant_keys().is_empty())
}

fn add_keys(tenant: &Name, old: Option<&Resource>, new: &mut Resource) {
    let blank = blank(new, Some(tenant));
    let Some(old) = old.or(blank.as_ref()) else {
        return;
    };
    let mut keys = changed_keys(old, new);
    keys.extend(old.tenant_keys().iter().cloned());
    new.set_tenant_keys(keys.into_iter().collect());
}

/// Keeps the tenant's keys whose values stay, and returns the others.
fn remove_keys(old: &Resource, new: &mut Resource) -> Vec<String> {
    let changed = changed_keys(old, new);
    let keys = old.tenant_keys().iter().cloned();
    let (lost, kept): (Vec<String>, Vec<String>) = keys.partition(|key| changed.contains(key));
    new.set_tenant_keys(kept.into());
    lost
}

/// The warning for a resource that leaves its tenant. [`trunk::hand_over`] has those for trunks and numbers.
fn taken_warning(new: &Resource, tenant: &Name) -> Option<String> {
    let kind = new.kind();
    if matches!(kind, Kind::Trunk | Kind::Number) {
        return None;
    }
    Some(format!(
        "{kind} {}: this takes it from tenant `{tenant}`, which has added or changed it",
        new.name()
    ))
}

fn changed_keys(old: &Resource, new: &Resource) -> BTreeSet<String> {
    config::diff(Some(old), new)
        .into_iter()
        .map(|difference| difference.key)
        .filter(|key| tenant_editable_keys(new.kind()).contains(&key.as_str()))
        // A password is also lost with its account.
        .map(|key| match key.split_once('.') {
            Some((table @ ("account" | "credentials"), _)) => table.to_owned(),
            _ => key,
        })
        .collect()
}
