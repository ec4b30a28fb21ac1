//! Rebuilds calls from their records: those of a home that this node acquires, and those adopted from a lost home.

use std::sync::Arc;

use call::{CallRecord, HomeId, Phase};
use machine::museum::planted;

use super::HomeController;
use crate::calls::NewCall;
use crate::lock;
use crate::site::home::Home;

/// The number of calls rebuilt before yielding to other tasks.
const RESTORE_BURST: usize = 32;

impl HomeController {
    /// Queues a call of a lost home for rebuilding, if this node holds the home that adopted it.
    pub(crate) fn adopt(&self, record: &CallRecord) {
        if self.homes.get(record.home).is_some() {
            lock(&self.moves.adopted).push(record.id);
            self.wake();
        }
    }

    /// Queues all calls of this node's homes for rebuilding.
    pub(crate) fn adopt_all(&self) {
        for home in self.homes.all() {
            self.adopt_calls_of(home.id);
            self.adopt_closing(home.id);
        }
        self.wake();
    }

    /// Queues the closing calls of a home for rebuilding, if this node holds it.
    pub(crate) fn adopt_closing(&self, home: HomeId) {
        if self.homes.get(home).is_some() {
            lock(&self.moves.with_closing).insert(home);
            self.wake();
        }
    }

    /// Queues the calls of homes that were acquired before their frozen calls were read.
    pub(crate) fn adopt_frozen(&self) {
        let shards = self.site.cluster.cluster().shards();
        for home in self.homes.all() {
            if shards.has_read_frozen_calls(home.id) {
                self.adopt_calls_of(home.id);
            }
        }
        self.wake();
    }

    fn adopt_calls_of(&self, home: HomeId) {
        let records = self.site.cluster.records(home);
        lock(&self.moves.adopted).extend(records.iter().map(|record| record.id));
    }

    /// Rebuilds the calls that were adopted into homes which this node holds already. Those of a home that it enters
    /// are rebuilt with it.
    pub(crate) async fn rebuild_adopted(&self) {
        let adopted = std::mem::take(&mut *lock(&self.moves.adopted));
        let records = adopted
            .into_iter()
            .filter_map(|call| self.site.cluster.record(call))
            .collect();
        let RebuildOrder { relayed, direct } = RebuildOrder::of(records);
        let count = self.rebuild_all(relayed).await + self.rebuild_all(direct).await;
        if count > 0 {
            tracing::info!(calls = count, "calls of a lost home adopted");
        }
    }

    /// Rebuilds the closing calls that have come to homes which this node holds already.
    pub(super) async fn rebuild_adopted_closing(&self) {
        let homes = std::mem::take(&mut *lock(&self.moves.with_closing));
        for id in homes {
            if let Some(home) = self.homes.get(id) {
                self.rebuild_closing(&home).await;
            }
        }
    }

    /// Rebuilds the closing calls of a home that have no actor, in bursts.
    pub(super) async fn rebuild_closing(&self, home: &Arc<Home>) {
        let mut rows = self.site.cluster.closing().of_home(home.id);
        // A call that runs now may close between two bursts.
        rows.retain(|row| !self.calls.has(row.record.id));
        for (index, row) in rows.into_iter().enumerate() {
            if home.is_left() {
                return;
            }
            if !self.calls.has(row.record.id) {
                tracing::debug!(call = %row.record.id, "closing call restored");
                self.calls.begin(NewCall::closing(home.clone(), row));
            }
            if index % RESTORE_BURST == RESTORE_BURST - 1 {
                tokio::task::yield_now().await;
            }
        }
    }

    /// Frees a home's reserved ports once the shards have handed over all its calls.
    pub(crate) fn end_reservations(&self) {
        if !lock(&self.moves.adopted).is_empty() {
            return; // These calls have not claimed their ports yet.
        }
        for home in self.homes.all() {
            if self
                .site
                .cluster
                .read(|state| state.shards().claimed_at(home.id).is_none())
            {
                home.ports.end_reservations(self.site.now());
            }
        }
    }

    /// Reserves the ports that the peers of these calls send to. Their actors run in any order, also after those of new calls.
    fn reserve_ports(&self, records: &[Arc<CallRecord>]) {
        if planted("restored-ports-unreserved") {
            return;
        }
        for record in records {
            if !self.calls.has(record.id)
                && let Some(home) = self.homes.get(record.home)
                && let Some(ports) = call::advertised_ports(&home.context(), record)
            {
                home.ports.reserve(self.site.now(), record.id, ports);
            }
        }
    }

    /// Rebuilds the calls that have no actor yet, in bursts. Returns their number.
    pub(super) async fn rebuild_all(&self, mut records: Vec<Arc<CallRecord>>) -> usize {
        if planted("ringing-left-behind") {
            records.retain(|record| matches!(record.phase, Phase::Answered { .. }));
        }
        self.reserve_ports(&records);
        let mut count = 0;
        for record in records {
            // The home may be lost between two bursts.
            let Some(home) = self.homes.get(record.home) else {
                continue;
            };
            if self.calls.has(record.id) {
                continue;
            }
            self.calls.rebuild(home, record);
            count += 1;
            if count % RESTORE_BURST == RESTORE_BURST - 1 {
                tokio::task::yield_now().await;
            }
        }
        count
    }
}

/// Records in the order in which their calls suffer from a delay.
pub(super) struct RebuildOrder {
    /// With media ports. Answered calls come first, because they are silent meanwhile.
    pub(super) relayed: Vec<Arc<CallRecord>>,
    /// Without. Ringing calls come first, because the audio of the others does not pass this node.
    pub(super) direct: Vec<Arc<CallRecord>>,
}

impl RebuildOrder {
    pub(super) fn of(records: Vec<Arc<CallRecord>>) -> RebuildOrder {
        let is_answered = |record: &Arc<CallRecord>| matches!(record.phase, Phase::Answered { .. });
        let (mut relayed, mut direct): (Vec<_>, Vec<_>) = records
            .into_iter()
            .partition(|record| record.admit.ports.is_some());
        relayed.sort_by_key(|record| !is_answered(record));
        direct.sort_by_key(is_answered);
        RebuildOrder { relayed, direct }
    }
}
