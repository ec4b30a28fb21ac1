//! The ends of calls whose BYE was received at a kept address (`on_quorum_loss = "keep-floating"`).
//!
//! The call proposes its end as usual. If the home has another epoch by the time of the next majority, that proposal is
//! refused, and the call has been restored from its record. So its holder is sent the time at which the call ended, and records that.

use std::collections::BTreeMap;
use std::sync::Mutex;

use call::{CallId, Input, Side};
use machine::WallTime;
use machine::museum::planted;

use crate::calls::actor::call::Msg;
use crate::calls::dispatcher::Dispatcher;
use crate::lock;
use crate::messages::forwarded::Forwarded;
use crate::site::Site;
use crate::site::place::Place;

/// The side that hung up and the time, for each such call until its end is committed.
#[derive(Debug, Default)]
pub(crate) struct KeptEnds(Mutex<BTreeMap<CallId, (Side, WallTime)>>);

impl KeptEnds {
    /// Notes the end of a call.
    pub(crate) fn note(&self, id: CallId, end: (Side, WallTime)) {
        lock(&self.0).insert(id, end);
    }

    /// Reports each end that is not committed to the call's holder. It is called periodically, since a frame may be
    /// lost or arrive before the call is restored.
    pub(crate) fn report(&self, site: &Site, calls: &Dispatcher) {
        if planted("kept-end-unreported") {
            return;
        }
        let mut ends = lock(&self.0);
        if ends.is_empty() || !site.cluster.may_send() {
            return;
        }
        ends.retain(|id, _| site.cluster.is_live(*id));
        for (&id, &(side, at)) in ends.iter() {
            if let Place::Live(holder) = site.cluster.locate(id) {
                let end = Forwarded::Ended(id, side, at);
                site.cluster.forward(holder, end.encode());
            } else {
                calls.send(id, Msg::Input(Input::HungUp(side, at)));
            }
        }
    }
}
