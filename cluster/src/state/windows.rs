//! The table of the rate windows of all trunks and gateways.

use std::collections::BTreeMap;

use imbl::OrdMap;
use imbl::ordmap::DiffItem;
use machine::ClusterTime;
use trunk::settings::Limits;
use trunk::{Name, Resources, Scope};

use crate::model::windows::Windows;

/// The windows of all trunks and gateways that had a call.
#[derive(Clone, Debug, Default)]
pub(super) struct AllWindows(OrdMap<Scope, Windows>);

impl AllWindows {
    pub(super) fn get(&self, scope: &Scope) -> Option<&Windows> {
        self.0.get(scope)
    }

    pub(super) fn put(&mut self, scope: Scope, windows: Windows) {
        self.0.insert(scope, windows);
    }

    pub(super) fn remove(&mut self, scope: &Scope) {
        self.0.remove(scope);
    }

    /// Forgets the gateways that a change of the resources has deleted.
    pub(super) fn follow_gateways(&mut self, before: &Resources, after: &Resources) {
        for item in before.gateways.diff(&after.gateways) {
            if let DiffItem::Remove(name, _) = item {
                self.remove(&Scope::Gateway(name.clone()));
            }
        }
    }

    /// Counts an admitted call.
    pub(super) fn count(&mut self, scope: &Scope, limits: &Limits, now: ClusterTime) {
        match self.0.get_mut(scope) {
            Some(windows) => windows.count(now, limits),
            None => self.0.entry(scope.clone()).or_default().count(now, limits),
        }
    }

    /// Counts the last calls of a scope at `now` instead.
    pub(super) fn recount(&mut self, scope: &Scope, limits: &Limits, calls: u32, now: ClusterTime) {
        let Some(windows) = self.0.get_mut(scope) else {
            return;
        };
        for _ in 0..calls {
            windows.remove_last();
        }
        for _ in 0..calls {
            windows.count(now, limits);
        }
    }

    pub(super) fn into_rows(self) -> impl Iterator<Item = (Scope, Windows)> {
        self.0.into_iter()
    }

    /// The form of releases before version 14, which count no calls of gateways.
    pub(super) fn into_trunks(self) -> BTreeMap<Name, Windows> {
        let trunks = self
            .into_rows()
            .filter(|(scope, _)| matches!(scope, Scope::Trunk(_)));
        trunks
            .map(|(scope, windows)| (scope.name().clone(), windows))
            .collect()
    }

    pub(super) fn of_trunks(rows: BTreeMap<Name, Windows>) -> AllWindows {
        AllWindows(
            rows.into_iter()
                .map(|(trunk, windows)| (Scope::Trunk(trunk), windows))
                .collect(),
        )
    }
}
