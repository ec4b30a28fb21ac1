//! I-7 of machines: a floating address is on one machine at a time, for as long as its guard runs.
//! No takeover makes a holder report another machine's claim.

use std::sync::Arc;

use super::{Invariant, View};
use crate::world::guards::Guards;

/// I-7 on interfaces.
pub struct OneInterface(Arc<Guards>);

impl OneInterface {
    /// Watches these guards.
    pub const fn new(guards: Arc<Guards>) -> OneInterface {
        OneInterface(guards)
    }
}

impl Invariant for OneInterface {
    fn inspect(&mut self, _: &View<'_>) -> Option<String> {
        self.0.conflict().or_else(|| self.0.reported_claim())
    }
}
