//! The options of an operator's drain, and the floating home that waits under them for its ringing calls.
//!
//! Homes wait one after another, so a caller that is diverted from one is admitted at any other.

use std::sync::Mutex;
use std::time::Duration;

use call::{HomeId, NodeId};
use cluster::{DrainOptions, State};
use machine::Instant;

use crate::lock;

/// How long a planned move waits for calls that ring over TCP or TLS. Many PBXs give these up with their connection.
pub const RINGING_WAIT: Duration = Duration::from_secs(15);

/// The wait of a drain that has options.
#[derive(Debug, Default)]
pub(crate) struct DrainWait(Mutex<Option<Drain>>);

#[derive(Debug)]
struct Drain {
    options: DrainOptions,
    /// The home that moves next, and the start of its wait.
    waiting: Option<(HomeId, Instant)>,
}

impl DrainWait {
    /// Sets the options. A wait that has begun continues under them.
    pub(crate) fn set(&self, options: DrainOptions) {
        let mut drain = lock(&self.0);
        let waiting = drain.as_ref().and_then(|drain| drain.waiting);
        *drain = (options != DrainOptions::default()).then_some(Drain { options, waiting });
    }

    /// Returns to the defaults.
    pub(crate) fn clear(&self) {
        *lock(&self.0) = None;
    }

    /// Begins or continues the wait of a home, and returns its deadline. `None` without options.
    pub(crate) fn begin(&self, now: Instant, home: HomeId) -> Option<Instant> {
        let mut drain = lock(&self.0);
        let drain = drain.as_mut()?;
        let since = match drain.waiting {
            Some((waiting, since)) if waiting == home => since,
            _ => now,
        };
        drain.waiting = Some((home, since));
        let wait_s = drain.options.ringing_wait_s.map(u64::from);
        Some(since + wait_s.map_or(RINGING_WAIT, Duration::from_secs))
    }

    /// Ends the wait: its home has moved, or stays.
    pub(crate) fn end(&self) {
        if let Some(drain) = lock(&self.0).as_mut() {
            drain.waiting = None;
        }
    }

    /// Whether new calls on this home's connections are to go elsewhere.
    pub(crate) fn diverts(&self, home: HomeId) -> bool {
        match &*lock(&self.0) {
            Some(Drain {
                options,
                waiting: Some((waiting, _)),
            }) => options.divert && *waiting == home,
            _ => false,
        }
    }
}

/// Whether another floating home admits the calls that `node` diverts from `home`. Those of another drained node
/// don't count, since it may divert too.
pub(crate) fn has_other_home(state: &State, node: NodeId, home: HomeId) -> bool {
    let holders = state
        .homes()
        .filter(|(id, other)| *id != home && other.floating().is_some())
        .filter_map(|(_, other)| other.holder);
    holders
        .filter_map(|holder| Some((holder, state.node(holder)?)))
        .any(|(holder, entry)| !entry.exhausted && (holder == node || entry.drained.is_none()))
}
