//! Reports the ended calls that owe nothing more, so that no successor repeats their last messages.

use std::sync::{Arc, Mutex};
use std::time::Duration;

use call::CallId;

use crate::lock;
use crate::site::Site;
use crate::site::home::Home;

/// The calls that have closed without a lease. Their last messages are held, and are lost if the home moves.
#[derive(Default)]
pub(crate) struct ClosedCalls(Mutex<Vec<(CallId, Arc<Home>)>>);

impl ClosedCalls {
    /// Notes that a call has delivered or given up all that it owed.
    pub(crate) fn note(&self, site: &Site, id: CallId, home: &Arc<Home>) {
        if home.is_left() {
            // Its last messages were dropped, so the next holder needs its row.
            return;
        }
        if site.cluster.may_send() {
            site.cluster.closing().note_closed(id);
        } else {
            lock(&self.0).push((id, home.clone()));
        }
    }

    /// Reports the calls that have waited for a lease or for a batch. It is called periodically.
    pub(crate) fn report(&self, site: &Site) {
        let cluster = &site.cluster;
        if !cluster.may_send() {
            return;
        }
        let waiting = std::mem::take(&mut *lock(&self.0));
        for (id, home) in waiting {
            if cluster.read(|state| state.holds(cluster.node(), home.id, home.epoch)) {
                self.note(site, id, &home);
            }
        }
        cluster.closing().flush(IDLE_MAX);
    }
}

/// The time without a batch after which closed calls get one of their own.
const IDLE_MAX: Duration = Duration::from_secs(2);
